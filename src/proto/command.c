/*
 * Builds the argument list of each request. hiredis encodes the list, and reply.c decodes replies.
 *
 * Scripts are sent with EVAL rather than EVALSHA. They are short, and a node that has restarted or
 * flushed its script cache then needs no retry.
 */
#include "proto/command.h"

#include <assert.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/fence.h"
#include "proto/marker.h"
#include "proto/value.h"
#include "util/arith.h"

enum {
    MAX_ARGS = 12,
    MAX_NUMBER_LEN = 24,
    MAX_AFFIX_LEN = 32, /* prefix and suffix of a derived key */
};

#define WAKE_PREFIX "libredlock:wake:"

/* ---- argument lists ----------------------------------------------------- */

/* The arguments of one request, with storage for the arguments that are generated. */
struct args {
    int count;
    const char *values[MAX_ARGS];
    size_t lengths[MAX_ARGS];
    char numbers[MAX_ARGS][MAX_NUMBER_LEN];
    char derived_key[REDLOCK_MAX_KEY_LEN + MAX_AFFIX_LEN];
    bool invalid; /* the request must not be sent */
};

/* Append an argument without copying it. */
static void add_bytes(struct args *args, const void *data, size_t len)
{
    assert(args->count < MAX_ARGS);
    args->values[args->count] = data;
    args->lengths[args->count] = len;
    args->count++;
}

/* Append a NUL-terminated argument without copying it. */
static void add_text(struct args *args, const char *text)
{
    add_bytes(args, text, strlen(text));
}

/* Append a non-negative integer argument in decimal. */
static void add_number(struct args *args, int64_t value)
{
    assert(args->count < MAX_ARGS && value >= 0);
    (void)snprintf(args->numbers[args->count], MAX_NUMBER_LEN, "%" PRId64, value);
    add_text(args, args->numbers[args->count]);
}

/* Append prefix + key + suffix as one argument. Call this at most once per request, because `args`
 * has one buffer for the result. A key longer than REDLOCK_MAX_KEY_LEN makes the request fail to
 * encode. */
static void add_derived_key(struct args *args, const char *prefix, const void *key, size_t key_len,
                            const char *suffix)
{
    size_t prefix_len = strlen(prefix), suffix_len = strlen(suffix);

    assert(prefix_len + suffix_len <= MAX_AFFIX_LEN);
    if (key_len > REDLOCK_MAX_KEY_LEN) {
        args->invalid = true;
        return;
    }
    memcpy(args->derived_key, prefix, prefix_len);
    memcpy(args->derived_key + prefix_len, key, key_len);
    memcpy(args->derived_key + prefix_len + key_len, suffix, suffix_len);
    add_bytes(args, args->derived_key, prefix_len + key_len + suffix_len);
}

/* Initialize `args` with the command name as its only argument. */
static void begin_command(struct args *args, const char *name)
{
    args->count = 0;
    args->invalid = false;
    add_text(args, name);
}

/* Initialize `args` with "EVAL script key_count". The caller appends the keys and arguments. */
static void begin_script(struct args *args, const char *script, int key_count)
{
    begin_command(args, "EVAL");
    add_text(args, script);
    add_number(args, key_count);
}

/* Encode `args` as a RESP command into `bytes` and return `bytes`, which the caller frees. It is
 * empty if the arguments are invalid or memory runs out. */
static struct redlock__bytes *encode_args(struct redlock__bytes *bytes, struct args *args)
{
    char *data;
    long long len;

    *bytes = (struct redlock__bytes){0};
    if (args->invalid)
        return bytes;
    len = redisFormatCommandArgv(&data, args->count, args->values, args->lengths);
    if (len > 0)
        *bytes = (struct redlock__bytes){.data = data, .len = (size_t)len};
    return bytes;
}

void redlock__bytes_free(struct redlock__bytes *bytes)
{
    redisFreeCommand(bytes->data);
    *bytes = (struct redlock__bytes){0};
}

/* ---- requests ----------------------------------------------------------- */

struct redlock__bytes *redlock__encode_auth(struct redlock__bytes *bytes, const char *user,
                                            const char *password)
{
    struct args args;

    begin_command(&args, "AUTH");
    if (user != NULL)
        add_text(&args, user);
    add_text(&args, password);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_select(struct redlock__bytes *bytes, uint32_t database)
{
    struct args args;

    begin_command(&args, "SELECT");
    add_number(&args, database);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_setname(struct redlock__bytes *bytes, const char *name)
{
    struct args args;

    begin_command(&args, "CLIENT");
    add_text(&args, "SETNAME");
    add_text(&args, name);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_set(struct redlock__bytes *bytes, const void *key,
                                           size_t key_len, const char *value, int64_t ttl_ms)
{
    struct args args;

    begin_command(&args, "SET");
    add_bytes(&args, key, key_len);
    add_text(&args, value);
    add_text(&args, "NX");
    add_text(&args, "PX");
    add_number(&args, ttl_ms);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_extend(struct redlock__bytes *bytes, const void *key,
                                              size_t key_len, const char *value, int64_t ttl_ms)
{
    struct args args;

    begin_script(&args, redlock__extend_script, 1);
    add_bytes(&args, key, key_len);
    add_text(&args, value);
    add_number(&args, ttl_ms);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_extend_for_wait(struct redlock__bytes *bytes,
                                                       const void *key, size_t key_len,
                                                       const char *value, int64_t ttl_ms)
{
    struct args args;

    begin_script(&args, redlock__extend_script, 1);
    add_bytes(&args, key, key_len);
    add_text(&args, value);
    add_number(&args, ttl_ms);
    add_text(&args, "write");
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_wait(struct redlock__bytes *bytes, uint32_t replicas,
                                            int64_t timeout_ms)
{
    struct args args;

    begin_command(&args, "WAIT");
    add_number(&args, replicas);
    add_number(&args, timeout_ms);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_release(struct redlock__bytes *bytes, const void *key,
                                               size_t key_len, const char *value)
{
    struct args args;

    begin_script(&args, redlock__release_script, 1);
    add_bytes(&args, key, key_len);
    add_text(&args, value);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_extend_native(struct redlock__bytes *bytes, const void *key,
                                                     size_t key_len, const char *value,
                                                     int64_t ttl_ms)
{
    struct args args;

    begin_command(&args, "SET");
    add_bytes(&args, key, key_len);
    add_text(&args, value);
    add_text(&args, "IFEQ");
    add_text(&args, value);
    add_text(&args, "GET");
    add_text(&args, "PX");
    add_number(&args, ttl_ms);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_release_hold(struct redlock__bytes *bytes, const void *key,
                                                    size_t key_len, const char *value,
                                                    int64_t hold_ms)
{
    struct redlock__value released = redlock__value_released(value);
    struct args args;

    begin_script(&args, redlock__release_hold_script, 1);
    add_bytes(&args, key, key_len);
    add_text(&args, value);
    add_text(&args, released.text);
    add_number(&args, hold_ms);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_replace_native(struct redlock__bytes *bytes, const void *key,
                                                      size_t key_len, const char *old_value,
                                                      const char *new_value, int64_t ttl_ms)
{
    struct args args;

    begin_command(&args, "SET");
    add_bytes(&args, key, key_len);
    add_text(&args, new_value);
    add_text(&args, "IFEQ");
    add_text(&args, old_value);
    add_text(&args, "PX");
    add_number(&args, ttl_ms);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_delifeq(struct redlock__bytes *bytes, const void *key,
                                               size_t key_len, const char *value)
{
    struct args args;

    begin_command(&args, "DELIFEQ");
    add_bytes(&args, key, key_len);
    add_text(&args, value);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_delex(struct redlock__bytes *bytes, const void *key,
                                             size_t key_len, const char *value)
{
    struct args args;

    begin_command(&args, "DELEX");
    add_bytes(&args, key, key_len);
    add_text(&args, "IFEQ");
    add_text(&args, value);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_release_check_waiters(struct redlock__bytes *bytes,
                                                             const void *key, size_t key_len,
                                                             const char *value)
{
    struct args args;

    begin_script(&args, redlock__release_check_waiters_script, 1);
    add_bytes(&args, key, key_len);
    add_text(&args, value);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_set_waiting(struct redlock__bytes *bytes, const void *key,
                                                   size_t key_len, int64_t ttl_ms)
{
    struct args args;

    begin_command(&args, "SET");
    add_derived_key(&args, REDLOCK__WAITING_PREFIX, key, key_len, "");
    add_text(&args, "1");
    add_text(&args, "PX");
    add_number(&args, ttl_ms);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_wake_pop(struct redlock__bytes *bytes, const void *key,
                                                size_t key_len, int64_t seconds)
{
    struct args args;

    begin_command(&args, "BLPOP");
    add_derived_key(&args, WAKE_PREFIX, key, key_len, "");
    add_number(&args, seconds);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_wake_push(struct redlock__bytes *bytes, const void *key,
                                                 size_t key_len, uint32_t part, int64_t ttl_ms)
{
    static const char *const names[] = {"DEL", "LPUSH", "PEXPIRE"};
    struct args args;

    begin_command(&args, names[part]);
    add_derived_key(&args, WAKE_PREFIX, key, key_len, "");
    if (part == 1)
        add_text(&args, "1");
    if (part == 2)
        add_number(&args, ttl_ms);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_pttl(struct redlock__bytes *bytes, const void *key,
                                            size_t key_len)
{
    struct args args;

    begin_command(&args, "PTTL");
    add_bytes(&args, key, key_len);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_scan(struct redlock__bytes *bytes, const void *pattern,
                                            size_t pattern_len, uint64_t cursor)
{
    char cursor_text[MAX_NUMBER_LEN];
    struct args args;

    (void)snprintf(cursor_text, sizeof cursor_text, "%" PRIu64, cursor);
    begin_script(&args, redlock__scan_script, 0);
    add_text(&args, cursor_text);
    add_bytes(&args, pattern, pattern_len);
    add_number(&args, REDLOCK_MAX_KEY_LEN);
    add_number(&args, REDLOCK_OWNER_LEN - 1);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_get(struct redlock__bytes *bytes, const void *key,
                                           size_t key_len)
{
    struct args args;

    begin_command(&args, "GET");
    add_bytes(&args, key, key_len);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_info_query(struct redlock__bytes *bytes,
                                                  enum redlock__command command)
{
    static const struct {
        enum redlock__command command;
        unsigned count;
        const char *words[5];
    } queries[] = {
        {REDLOCK__CMD_INFO_SERVER, 2, {"INFO", "server"}},
        {REDLOCK__CMD_INFO_REPLICATION, 2, {"INFO", "replication"}},
        {REDLOCK__CMD_INFO_MEMORY, 2, {"INFO", "memory"}},
        {REDLOCK__CMD_SETTINGS, 3, {"CONFIG", "GET", REDLOCK__SETTINGS_PATTERN}},
        {REDLOCK__CMD_READ_MARKER, 4, {"EVAL", redlock__marker_script, "1", REDLOCK__MARKER_KEY}},
        {REDLOCK__CMD_TIME, 1, {"TIME"}},
        {REDLOCK__CMD_FENCE_STATE,
         5,
         {"ZRANGE", REDLOCK__HIGH_WATER_KEY, "0", "-1", "WITHSCORES"}}};
    struct args args;
    size_t row = 0;

    while (queries[row].command != command && row + 1 < sizeof queries / sizeof queries[0])
        row++;
    assert(queries[row].command == command);
    begin_command(&args, queries[row].words[0]);
    for (unsigned i = 1; i < queries[row].count; i++)
        add_text(&args, queries[row].words[i]);
    return encode_args(bytes, &args);
}

/* Append the keys of a fenced lock: the lock, its token counter and the key that holds the node's
 * highest token. */
static void add_fencing_keys(struct args *args, const void *key, size_t key_len)
{
    add_bytes(args, key, key_len);
    add_derived_key(args, "libredlock:fence:{", key, key_len, "}");
    add_text(args, REDLOCK__HIGH_WATER_KEY);
}

/* Return the lowest fencing token that exceeds both `highest_token` and the base number in
 * `epoch_text` ("run=ID base=N"), or 0 if that text is malformed. */
static int64_t min_fencing_token(int64_t highest_token, const char *epoch_text)
{
    struct redlock__epoch epoch;

    if (!redlock__epoch_parse(epoch_text, &epoch))
        return 0;
    return redlock__max(highest_token, epoch.number) + 1;
}

struct redlock__bytes *redlock__encode_fence_acquire(struct redlock__bytes *bytes, const void *key,
                                                     size_t key_len, const char *value,
                                                     int64_t ttl_ms, int64_t highest_token,
                                                     const char *epoch_text)
{
    int64_t number = min_fencing_token(highest_token, epoch_text);
    struct args args;

    begin_script(&args, redlock__fence_acquire_script, 3);
    add_fencing_keys(&args, key, key_len);
    add_text(&args, value);
    add_number(&args, ttl_ms);
    add_number(&args, number);
    add_text(&args, epoch_text);
    if (number == 0)
        args.invalid = true;
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_fence_commit(struct redlock__bytes *bytes, const void *key,
                                                    size_t key_len, const char *value,
                                                    int64_t fence, const char *epoch_text)
{
    struct args args;

    begin_script(&args, redlock__fence_commit_script, 3);
    add_fencing_keys(&args, key, key_len);
    add_text(&args, value);
    add_number(&args, fence);
    add_text(&args, epoch_text);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_fence_recover(struct redlock__bytes *bytes,
                                                     const char *expected, const char *epoch_text,
                                                     int64_t number, const char *marker)
{
    struct args args;

    begin_script(&args, redlock__fence_recover_script, 2);
    add_text(&args, REDLOCK__HIGH_WATER_KEY);
    add_text(&args, REDLOCK__MARKER_KEY);
    add_text(&args, expected);
    add_text(&args, epoch_text);
    add_number(&args, number);
    add_text(&args, marker);
    return encode_args(bytes, &args);
}

struct redlock__bytes *redlock__encode_write_marker(struct redlock__bytes *bytes,
                                                    const char *expected,
                                                    const struct redlock__marker *marker)
{
    char head[REDLOCK__MARKER_LEN];
    struct args args;

    redlock__marker_format_head(marker, head);
    begin_script(&args, redlock__marker_script, 1);
    add_text(&args, REDLOCK__MARKER_KEY);
    add_text(&args, expected);
    add_text(&args, head);
    if (marker->since_us >= 0)
        add_number(&args, marker->since_us);
    return encode_args(bytes, &args);
}
