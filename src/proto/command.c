/*
 * The table of requests, and the code that fills in their arguments. hiredis encodes the result,
 * and reply.c decodes replies. Each script documents its arguments in src/proto/scripts/.
 *
 * Scripts are sent with EVAL rather than EVALSHA. They are short, and a node that has restarted or
 * flushed its script cache then needs no retry.
 */
#include "proto/command.h"

#include <assert.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lua_scripts.h"
#include "proto/fence.h"
#include "proto/marker.h"
#include "proto/topology.h"

enum {
    MAX_NUMBER_LEN = 24,
    MAX_AFFIX_LEN = 32 /* prefix and suffix of a derived key */
};

const char redlock__extend_script[] = REDLOCK__LUA_EXTEND;
const char redlock__release_script[] = REDLOCK__LUA_RELEASE;
const char redlock__release_wake_script[] = REDLOCK__LUA_RELEASE_WAKE;
const char redlock__release_hold_script[] = REDLOCK__LUA_RELEASE_HOLD;
const char redlock__scan_script[] = REDLOCK__LUA_SCAN;
const char redlock__marker_script[] = REDLOCK__LUA_MARKER;
const char redlock__fence_acquire_script[] = REDLOCK__LUA_FENCE_ACQUIRE;
const char redlock__fence_commit_script[] = REDLOCK__LUA_FENCE_COMMIT;

/* Placeholders for the fields of struct redlock__args, and for the counter of its key. They are
 * recognized by their address. */
static const char KEY[] = "key", VALUE[] = "value", TEXT[] = "text", NUMBER[] = "number",
                  COUNTER_KEY[] = "counter";

/* Placeholders for the keys that belong to a lock. The lock's key replaces the asterisk, with a
 * hash tag added if it has none, so that the result is in the lock's hash slot. For example, the
 * lock "job" has "libredlock:wake:{job}". KEY_SUFFIX is only the part that replaces the asterisk,
 * from which release_wake.lua builds the names itself. */
static const char WAITING_KEY[] = "libredlock:waiting:*", WAKE_KEY[] = "libredlock:wake:*",
                  TURN_KEY[] = "libredlock:turn:*", KEY_SUFFIX[] = "*";

/* clang-format off */
const struct redlock__command_spec redlock__commands[REDLOCK__COMMANDS] = {
    [REDLOCK__CMD_AUTH] = {
        .words = {"AUTH", TEXT, TEXT},
        .decoder = REDLOCK__DECODE_OK, .handler = REDLOCK__HANDLER_CONN},
    [REDLOCK__CMD_SELECT] = {
        .words = {"SELECT", NUMBER},
        .decoder = REDLOCK__DECODE_OK, .handler = REDLOCK__HANDLER_CONN},
    [REDLOCK__CMD_SETNAME] = {
        .words = {"CLIENT", "SETNAME", TEXT},
        .decoder = REDLOCK__DECODE_OPTIONAL, .handler = REDLOCK__HANDLER_CONN, .direct_only = true},

    [REDLOCK__CMD_SET] = {
        .words = {"SET", KEY, VALUE, "NX", "PX", NUMBER},
        .decoder = REDLOCK__DECODE_SET_NX, .handler = REDLOCK__HANDLER_CLAIMS},
    [REDLOCK__CMD_FENCE_ACQUIRE] = {
        .words = {"EVAL", redlock__fence_acquire_script, "2", KEY, COUNTER_KEY,
                  VALUE, NUMBER, NUMBER, NUMBER, NUMBER},
        .decoder = REDLOCK__DECODE_PROPOSAL, .handler = REDLOCK__HANDLER_CLAIMS},
    [REDLOCK__CMD_FENCE_COMMIT] = {
        .words = {"EVAL", redlock__fence_commit_script, "2", KEY, COUNTER_KEY, VALUE, NUMBER},
        .decoder = REDLOCK__DECODE_EXTEND, .handler = REDLOCK__HANDLER_CLAIMS},
    [REDLOCK__CMD_EXTEND] = {
        .words = {"EVAL", redlock__extend_script, "1", KEY, VALUE, NUMBER},
        .decoder = REDLOCK__DECODE_EXTEND, .handler = REDLOCK__HANDLER_CLAIMS,
        .needs = REDLOCK__CAN_EVAL},
    [REDLOCK__CMD_RELEASE] = {
        .words = {"EVAL", redlock__release_script, "1", KEY, VALUE},
        .decoder = REDLOCK__DECODE_RELEASE, .handler = REDLOCK__HANDLER_CLAIMS,
        .needs = REDLOCK__CAN_EVAL},

    [REDLOCK__CMD_EXTEND_NATIVE] = {
        .words = {"SET", KEY, VALUE, "IFEQ", VALUE, "GET", "PX", NUMBER},
        .decoder = REDLOCK__DECODE_VALUE, .handler = REDLOCK__HANDLER_CLAIMS,
        .needs = REDLOCK__CAN_SET_IFEQ},
    [REDLOCK__CMD_RELEASE_WAKE] = {
        .words = {"EVAL", redlock__release_wake_script, "1", KEY, VALUE,
                  KEY_SUFFIX, NUMBER, NUMBER},
        .decoder = REDLOCK__DECODE_RELEASE, .handler = REDLOCK__HANDLER_CLAIMS,
        .needs = REDLOCK__CAN_EVAL},
    [REDLOCK__CMD_DELIFEQ] = {
        .words = {"DELIFEQ", KEY, VALUE},
        .decoder = REDLOCK__DECODE_DELETED, .handler = REDLOCK__HANDLER_CLAIMS,
        .needs = REDLOCK__CAN_DELIFEQ | REDLOCK__CAN_DELEX},
    [REDLOCK__CMD_DELEX] = {
        .words = {"DELEX", KEY, "IFEQ", VALUE},
        .decoder = REDLOCK__DECODE_DELETED, .handler = REDLOCK__HANDLER_CLAIMS,
        .needs = REDLOCK__CAN_DELIFEQ | REDLOCK__CAN_DELEX},
    [REDLOCK__CMD_HOLD] = {
        .words = {"EVAL", redlock__release_hold_script, "1", KEY, VALUE, TEXT, NUMBER},
        .decoder = REDLOCK__DECODE_RELEASE, .handler = REDLOCK__HANDLER_CLAIMS,
        .needs = REDLOCK__CAN_EVAL},
    [REDLOCK__CMD_HOLD_NATIVE] = {
        .words = {"SET", KEY, TEXT, "IFEQ", VALUE, "PX", NUMBER},
        .decoder = REDLOCK__DECODE_SET_IFEQ, .handler = REDLOCK__HANDLER_CLAIMS,
        .needs = REDLOCK__CAN_SET_IFEQ},
    [REDLOCK__CMD_CHECK_OWNER] = {
        .words = {"GET", KEY},
        .decoder = REDLOCK__DECODE_VALUE, .handler = REDLOCK__HANDLER_CLAIMS},

    [REDLOCK__CMD_WAIT_REPLICAS] = {
        .words = {"WAIT", NUMBER, NUMBER},
        .decoder = REDLOCK__DECODE_INTEGER, .handler = REDLOCK__HANDLER_CONN},

    [REDLOCK__CMD_GET] = {
        .words = {"GET", KEY},
        .decoder = REDLOCK__DECODE_VALUE, .handler = REDLOCK__HANDLER_INSPECTOR},
    [REDLOCK__CMD_PTTL] = {
        .words = {"PTTL", KEY},
        .decoder = REDLOCK__DECODE_TTL, .handler = REDLOCK__HANDLER_INSPECTOR},
    [REDLOCK__CMD_SCAN] = {
        .words = {"EVAL", redlock__scan_script, "0", TEXT, KEY, NUMBER, NUMBER},
        .decoder = REDLOCK__DECODE_PAGE, .handler = REDLOCK__HANDLER_INSPECTOR,
        .direct_only = true},

    [REDLOCK__CMD_PROBE] = {
        .words = {"PTTL", KEY},
        .decoder = REDLOCK__DECODE_TTL, .handler = REDLOCK__HANDLER_PROBES},
    [REDLOCK__CMD_PROBE_TURN] = {
        .words = {"PTTL", TURN_KEY},
        .decoder = REDLOCK__DECODE_TTL, .handler = REDLOCK__HANDLER_PROBES},
    [REDLOCK__CMD_PROBE_PERMITS] = {
        .words = {"MGET", KEY},
        .decoder = REDLOCK__DECODE_PRESENT, .handler = REDLOCK__HANDLER_PROBES},
    [REDLOCK__CMD_PROBE_PERMIT_TURNS] = {
        .words = {"MGET", TURN_KEY},
        .decoder = REDLOCK__DECODE_PRESENT, .handler = REDLOCK__HANDLER_PROBES},
    [REDLOCK__CMD_PROBE_WAKEUP] = {
        .words = {"PTTL", WAKE_KEY},
        .decoder = REDLOCK__DECODE_TTL, .handler = REDLOCK__HANDLER_PROBES},
    [REDLOCK__CMD_SET_WAITING] = {
        .words = {"SET", WAITING_KEY, "1", "PX", NUMBER},
        .decoder = REDLOCK__DECODE_OK, .handler = REDLOCK__HANDLER_WAKEUPS},
    [REDLOCK__CMD_WAKE_POP] = {
        .words = {"BLPOP", WAKE_KEY, "0"},
        .decoder = REDLOCK__DECODE_POPPED, .handler = REDLOCK__HANDLER_CONN, .direct_only = true},
    [REDLOCK__CMD_WAKE_PUSH] = {
        .words = {"LPUSH", WAKE_KEY, NUMBER},
        .decoder = REDLOCK__DECODE_INTEGER, .handler = REDLOCK__HANDLER_WAKEUPS},
    [REDLOCK__CMD_WAKE_EXPIRE] = {
        .words = {"PEXPIRE", WAKE_KEY, NUMBER},
        .decoder = REDLOCK__DECODE_INTEGER, .handler = REDLOCK__HANDLER_WAKEUPS},

    [REDLOCK__CMD_SENTINEL_EPOCH] = {
        .words = {"SENTINEL", "MASTER", TEXT},
        .decoder = REDLOCK__DECODE_EPOCH, .handler = REDLOCK__HANDLER_CONN},
    [REDLOCK__CMD_SENTINEL_ADDRESS] = {
        .words = {"SENTINEL", "GET-MASTER-ADDR-BY-NAME", TEXT},
        .decoder = REDLOCK__DECODE_ADDRESS, .handler = REDLOCK__HANDLER_CONN},
    [REDLOCK__CMD_SENTINEL_SERVICES] = {
        .words = {"INFO", "sentinel"},
        .decoder = REDLOCK__DECODE_PAGE, .handler = REDLOCK__HANDLER_CONN},
    [REDLOCK__CMD_CLUSTER_NODES] = {
        .words = {"CLUSTER", "NODES"},
        .decoder = REDLOCK__DECODE_PAGE, .handler = REDLOCK__HANDLER_CONN},
    [REDLOCK__CMD_ASKING] = {
        .words = {"ASKING"},
        .decoder = REDLOCK__DECODE_OK, .handler = REDLOCK__HANDLER_CONN},

    [REDLOCK__CMD_INFO_SERVER] = {
        .words = {"INFO", "server"},
        .decoder = REDLOCK__DECODE_OPTIONAL, .handler = REDLOCK__HANDLER_MONITOR,
        .info = REDLOCK__INFO_SERVER, .direct_only = true},
    [REDLOCK__CMD_INFO_REPLICATION] = {
        .words = {"INFO", "replication"},
        .decoder = REDLOCK__DECODE_OPTIONAL, .handler = REDLOCK__HANDLER_MONITOR,
        .info = REDLOCK__INFO_REPLICATION, .direct_only = true},
    [REDLOCK__CMD_INFO_MEMORY] = {
        .words = {"INFO", "memory"},
        .decoder = REDLOCK__DECODE_OPTIONAL, .handler = REDLOCK__HANDLER_MONITOR,
        .info = REDLOCK__INFO_MEMORY, .direct_only = true},
    [REDLOCK__CMD_SETTINGS] = {
        .words = {"CONFIG", "GET", REDLOCK__SETTINGS_PATTERN},
        .decoder = REDLOCK__DECODE_OPTIONAL, .handler = REDLOCK__HANDLER_MONITOR,
        .info = REDLOCK__INFO_SETTINGS, .direct_only = true},
    [REDLOCK__CMD_READ_KEY] = {
        .words = {"GET", "libredlock:unused"},
        .decoder = REDLOCK__DECODE_OPTIONAL, .handler = REDLOCK__HANDLER_MONITOR,
        .info = REDLOCK__INFO_KEYSPACE},
    [REDLOCK__CMD_TIME] = {
        .words = {"TIME"},
        .decoder = REDLOCK__DECODE_OPTIONAL, .handler = REDLOCK__HANDLER_MONITOR,
        .info = REDLOCK__INFO_CLOCK, .direct_only = true},
    [REDLOCK__CMD_READ_MARKER] = {
        .words = {"EVAL", redlock__marker_script, "1", REDLOCK__MARKER_KEY},
        .decoder = REDLOCK__DECODE_OPTIONAL, .handler = REDLOCK__HANDLER_MONITOR,
        .info = REDLOCK__INFO_MARKER, .direct_only = true},
    [REDLOCK__CMD_WRITE_MARKER] = {
        .words = {"EVAL", redlock__marker_script, "1", REDLOCK__MARKER_KEY, TEXT, TEXT},
        .decoder = REDLOCK__DECODE_OPTIONAL, .handler = REDLOCK__HANDLER_MONITOR,
        .info = REDLOCK__INFO_MARKER, .direct_only = true},
};
/* clang-format on */

/* The arguments of one request, with storage for those that are generated. */
struct argv {
    int count;
    const char *values[REDLOCK__MAX_WORDS];
    size_t lengths[REDLOCK__MAX_WORDS];
    char numbers[REDLOCK__MAX_WORDS][MAX_NUMBER_LEN];
    char derived_key[REDLOCK_MAX_KEY_LEN + MAX_AFFIX_LEN];
};

/* Append an argument without copying it. */
static void add_bytes(struct argv *argv, const void *data, size_t len)
{
    argv->values[argv->count] = data;
    argv->lengths[argv->count] = len;
    argv->count++;
}

/* Append a NUL-terminated argument without copying it, unless it is NULL. */
static void add_text(struct argv *argv, const char *text)
{
    if (text != NULL)
        add_bytes(argv, text, strlen(text));
}

/* Append an integer argument in decimal, unless it is negative. */
static void add_number(struct argv *argv, int64_t value)
{
    if (value < 0)
        return;
    (void)snprintf(argv->numbers[argv->count], MAX_NUMBER_LEN, "%" PRId64, value);
    add_text(argv, argv->numbers[argv->count]);
}

/* Append `pattern` with the key in place of its asterisk. A request has at most one such key. */
static void add_derived_key(struct argv *argv, const char *pattern, const void *key, size_t key_len)
{
    size_t used = strcspn(pattern, "*");
    const char *suffix = pattern + used + 1;
    char *name = argv->derived_key;

    assert(strlen(pattern) + strlen("{000000}") <= MAX_AFFIX_LEN && key_len <= REDLOCK_MAX_KEY_LEN);
    memcpy(name, pattern, used);
    /* Give a key without a hash tag one that selects the same hash slot. Usually the key itself is
     * the tag, so "job" becomes "{job}". A closing brace in the key would end that tag too early.
     * Such a key is therefore appended to a six-digit tag that hashes to its slot. */
    if (redlock__hash_tag(key, key_len, &(size_t){0}) == NULL) {
        name[used++] = '{';
        if (memchr(key, '}', key_len) == NULL) {
            suffix = "}";
        } else {
            redlock__slot_tag(redlock__key_slot(key, key_len), name + used);
            used += REDLOCK__SLOT_TAG_LEN - 1;
            name[used++] = '}';
        }
    }
    memcpy(name + used, key, key_len);
    memcpy(name + used + key_len, suffix, strlen(suffix));
    add_bytes(argv, name, used + key_len + strlen(suffix));
}

/* Append the name of the key's fencing counter, which takes the place of a derived key. */
static void add_counter_key(struct argv *argv, const void *key, size_t key_len)
{
    redlock__counter_key(key, key_len, argv->derived_key);
    add_text(argv, argv->derived_key);
}

/* Encode a command whose one argument is a semaphore's name, or is derived from it, with that
 * argument once for each of `count` permits. Return the length, or -1 if out of memory. */
static long long format_for_permits(char **data, const struct argv *argv, uint32_t count)
{
    const char *values[1 + REDLOCK_MAX_PERMITS] = {argv->values[0]};
    size_t lengths[1 + REDLOCK_MAX_PERMITS] = {argv->lengths[0]};
    size_t name_len = argv->lengths[1], size = name_len + MAX_NUMBER_LEN;
    char *keys = malloc(count * size);
    long long len;

    assert(count <= REDLOCK_MAX_PERMITS);
    if (keys == NULL)
        return -1;
    for (uint32_t number = 1; number <= count; number++) {
        char *key = memcpy(keys + (number - 1) * size, argv->values[1], name_len);

        values[number] = key;
        lengths[number] =
            name_len + (size_t)snprintf(key + name_len, MAX_NUMBER_LEN, "%" PRIu32, number);
    }
    len = redisFormatCommandArgv(data, (int)count + 1, values, lengths);
    free(keys);
    return len;
}

struct redlock__bytes *redlock__encode(struct redlock__bytes *bytes, enum redlock__command command,
                                       const struct redlock__args *args)
{
    const char *const *words = redlock__commands[command].words;
    size_t texts = 0, numbers = 0;
    struct argv argv;
    char *data = NULL;
    long long len;

    argv.count = 0;
    for (size_t i = 0; i < REDLOCK__MAX_WORDS && words[i] != NULL; i++) {
        if (words[i] == KEY)
            add_bytes(&argv, args->key, args->key_len);
        else if (words[i] == VALUE)
            add_text(&argv, args->value);
        else if (words[i] == TEXT)
            add_text(&argv, args->texts[texts++]);
        else if (words[i] == NUMBER)
            add_number(&argv, args->numbers[numbers++]);
        else if (words[i] == COUNTER_KEY)
            add_counter_key(&argv, args->key, args->key_len);
        else if (words[i] == WAITING_KEY || words[i] == WAKE_KEY || words[i] == TURN_KEY ||
                 words[i] == KEY_SUFFIX)
            add_derived_key(&argv, words[i], args->key,
                            args->name_len != 0 ? args->name_len : args->key_len);
        else
            add_text(&argv, words[i]);
    }
    if (argv.count == 2 && args != NULL && args->permits != 0)
        len = format_for_permits(&data, &argv, args->permits);
    else
        len = redisFormatCommandArgv(&data, argv.count, argv.values, argv.lengths);
    *bytes = (struct redlock__bytes){0};
    if (len > 0)
        *bytes = (struct redlock__bytes){.data = data, .len = (size_t)len};
    return bytes;
}

struct redlock__bytes redlock__bytes_copy(const struct redlock__bytes *bytes)
{
    char *data = bytes->len > 0 ? malloc(bytes->len) : NULL;

    if (data == NULL)
        return (struct redlock__bytes){0};
    return (struct redlock__bytes){
        .data = memcpy(data, bytes->data, bytes->len), .len = bytes->len, .is_copy = true};
}

void redlock__bytes_free(struct redlock__bytes *bytes)
{
    if (bytes->is_copy || bytes->data == NULL)
        free(bytes->data);
    else
        redisFreeCommand(bytes->data);
    *bytes = (struct redlock__bytes){0};
}
