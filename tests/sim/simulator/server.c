/*
 * The keyspace, clock and lock commands of the server model. Scripts are reimplemented in C. The
 * native and scripted forms of a command both count as SIM_EXTEND or SIM_RELEASE.
 */
#include "server.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/command.h"
#include "proto/server_info.h"

/* ---- clock -------------------------------------------------------------- */

int64_t sim_server_wall_ms(const struct sim_server *server, int64_t now_ns)
{
    return (server->wall_ns + sim_scale(now_ns, server->rate_ppm)) / 1000000;
}

int64_t sim_server_wall_us(const struct sim_server *server, int64_t now_ns)
{
    return (server->wall_ns + sim_scale(now_ns, server->rate_ppm)) / 1000;
}

void sim_server_jump_clock(struct sim_server *server, int64_t step_ns)
{
    server->wall_ns += step_ns;
}

void sim_server_set_rate(struct sim_server *server, int64_t ppm, int64_t now_ns)
{
    int64_t before_ns = sim_scale(now_ns, server->rate_ppm);
    server->rate_ppm = ppm;
    server->wall_ns += before_ns - sim_scale(now_ns, ppm);
}

/* ---- keys --------------------------------------------------------------- */

static void drop_entry(struct sim_server *server, size_t i)
{
    free(server->entries[i].key);
    free(server->entries[i].value);
    server->entries[i] = server->entries[--server->entry_count];
}

void sim_server_flush(struct sim_server *server)
{
    while (server->entry_count > 0)
        drop_entry(server, 0);
}

static bool is_expired(const struct sim_server *server, const struct sim_entry *entry,
                       int64_t wall_ms)
{
    if (entry->when_ms == INT64_MAX)
        return false;
    return server->early ? wall_ms >= entry->when_ms : wall_ms > entry->when_ms;
}

struct sim_entry *sim_server_find(struct sim_server *server, uint32_t database, const char *key,
                                  size_t key_len, int64_t now_ns)
{
    int64_t wall_ms = sim_server_wall_ms(server, now_ns);
    for (size_t i = 0; i < server->entry_count; i++) {
        struct sim_entry *e = &server->entries[i];
        if (e->database != database || e->key_len != key_len || memcmp(e->key, key, key_len) != 0)
            continue;
        return is_expired(server, e, wall_ms) ? NULL : e;
    }
    return NULL;
}

static char *copy_bytes(const char *data, size_t len)
{
    char *copy = malloc(len + 1);
    if (copy == NULL)
        abort();
    memcpy(copy, data, len);
    copy[len] = '\0';
    return copy;
}

void sim_server_copy_keys(struct sim_server *to, const struct sim_server *from)
{
    sim_server_flush(to);
    for (size_t i = 0; i < from->entry_count; i++) {
        struct sim_entry *e = &to->entries[to->entry_count++];
        *e = from->entries[i];
        e->key = copy_bytes(e->key, e->key_len);
        e->value = copy_bytes(e->value, strlen(e->value));
    }
}

void sim_server_move(struct sim_server *from, size_t i, struct sim_server *to)
{
    if (to == NULL) {
        drop_entry(from, i);
        return;
    }
    sim_server_remove(to, from->entries[i].key, from->entries[i].key_len);
    if (to->entry_count == SIM_MAX_ENTRIES)
        abort();
    to->entries[to->entry_count++] = from->entries[i];
    from->entries[i] = from->entries[--from->entry_count];
}

void sim_server_expire(struct sim_server *server, int64_t now_ns)
{
    int64_t wall_ms = sim_server_wall_ms(server, now_ns);
    for (size_t i = server->entry_count; i-- > 0;)
        if (is_expired(server, &server->entries[i], wall_ms))
            drop_entry(server, i);
}

struct sim_entry *sim_server_add(struct sim_server *server, uint32_t database, const char *key,
                                 size_t key_len, const char *value, size_t value_len,
                                 int64_t now_ns)
{
    sim_server_expire(server, now_ns);
    if (server->entry_count == SIM_MAX_ENTRIES)
        abort();
    struct sim_entry *e = &server->entries[server->entry_count++];
    *e = (struct sim_entry){.key = copy_bytes(key, key_len),
                            .value = copy_bytes(value, value_len),
                            .key_len = key_len,
                            .database = database,
                            .when_ms = INT64_MAX};
    return e;
}

void sim_server_remove(struct sim_server *server, const char *key, size_t len)
{
    for (size_t i = server->entry_count; i-- > 0;)
        if (server->entries[i].key_len == len && memcmp(server->entries[i].key, key, len) == 0)
            drop_entry(server, i);
}

bool sim_server_delete(struct sim_server *server, const char *key)
{
    for (size_t i = 0; i < server->entry_count; i++)
        if (server->entries[i].key_len == strlen(key) &&
            memcmp(server->entries[i].key, key, strlen(key)) == 0) {
            drop_entry(server, i);
            return true;
        }
    return false;
}

struct sim_entry *sim_server_set(struct sim_server *server, const char *key, const char *value,
                                 int64_t ttl_ms, int64_t now_ns)
{
    sim_server_delete(server, key);
    struct sim_entry *e = sim_server_add(server, 0, key, strlen(key), value, strlen(value), now_ns);
    if (ttl_ms > 0)
        e->when_ms = sim_server_wall_ms(server, now_ns) + ttl_ms;
    e->set_by_test = true;
    return e;
}

void sim_server_init(struct sim_server *server, uint32_t number)
{
    memset(server, 0, sizeof(*server));
    server->wall_ns = SIM_START_WALL_NS;
    server->number = number;
    sim_server_start(server, 0);
}

void sim_server_start(struct sim_server *server, int64_t now_ns)
{
    server->run = ++server->starts;
    server->second_offset = -1;
    server->replid2 = 0;
    server->started_wall_s = sim_server_wall_ms(server, now_ns) / 1000;
}

void sim_server_promote(struct sim_server *server)
{
    server->second_offset = 1000;
    server->replid2 = ++server->promotions;
}

void sim_server_run_id(const struct sim_server *server, char run_id[41])
{
    (void)snprintf(run_id, 41, "%020x%020x", (unsigned)server->number, (unsigned)server->run);
}

void sim_server_destroy(struct sim_server *server)
{
    sim_server_flush(server);
}

/* ---- commands ----------------------------------------------------------- */

static void reply_line(struct sim_reply *reply, const char *text)
{
    reply->len = (size_t)snprintf(reply->data, sizeof(reply->data), "%s\r\n", text);
}

void sim_reply_integer(struct sim_reply *reply, int64_t value)
{
    reply->len = (size_t)snprintf(reply->data, sizeof(reply->data), ":%" PRId64 "\r\n", value);
}

void sim_reply_bulk(struct sim_reply *reply, const char *text)
{
    reply->len =
        (size_t)snprintf(reply->data, sizeof(reply->data), "$%zu\r\n%s\r\n", strlen(text), text);
}

static void execute_auth(struct sim_server *server, struct sim_peer *peer,
                         const struct sim_args *args, struct sim_reply *reply)
{
    if (server->password == NULL) {
        reply_line(reply, "-ERR AUTH <password> called without any password configured");
    } else if (sim_arg_equals(args, args->count - 1, server->password)) {
        peer->authenticated = true;
        reply_line(reply, "+OK");
    } else {
        reply_line(reply, "-WRONGPASS invalid username-password pair or user is disabled.");
    }
}

/* Execute SET NX PX. Any other form is a violation. */
static void execute_set(struct sim_server *server, struct sim_peer *peer,
                        const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    int64_t ttl_ms = sim_arg_integer(args, 5);
    if (args->count != 6 || !sim_arg_is_keyword(args, 3, "NX") ||
        !sim_arg_is_keyword(args, 4, "PX")) {
        server->violation = "SET without NX PX";
        reply_line(reply, "-ERR syntax error");
        return;
    }
    if (ttl_ms <= 0) {
        server->violation = "SET with a ttl of 0 or less";
        reply_line(reply, "-ERR invalid expire time in 'set' command");
        return;
    }
    if (sim_server_find(server, peer->database, args->data[1], args->len[1], now_ns) != NULL) {
        reply_line(reply, "$-1");
        return;
    }
    struct sim_entry *e = sim_server_add(server, peer->database, args->data[1], args->len[1],
                                         args->data[2], args->len[2], now_ns);
    e->when_ms = sim_server_wall_ms(server, now_ns) + ttl_ms;
    e->late = peer->late;
    reply_line(reply, "+OK");
}

/* Set an entry's expiry without shortening an existing TTL, as the extend script does. */
static void extend_entry(struct sim_entry *entry, int64_t when_ms)
{
    if (entry->when_ms == INT64_MAX || when_ms > entry->when_ms)
        entry->when_ms = when_ms;
}

/* Replace an entry's value with argument `value`, and its TTL with the last argument. */
static void replace_value(struct sim_server *server, struct sim_entry *entry,
                          const struct sim_args *args, size_t value, int64_t now_ns)
{
    free(entry->value);
    entry->value = copy_bytes(args->data[value], args->len[value]);
    entry->when_ms = sim_server_wall_ms(server, now_ns) + sim_arg_integer(args, args->count - 1);
}

/* ---- native extend and release ------------------------------------------ */

uint32_t sim_server_kind(uint32_t kind)
{
    static const uint32_t kinds[] = {0, REDLOCK__CAN_SET_IFEQ,
                                     REDLOCK__CAN_SET_IFEQ | REDLOCK__CAN_DELIFEQ,
                                     REDLOCK__CAN_SET_IFEQ | REDLOCK__CAN_DELEX};
    return kinds[kind % (sizeof(kinds) / sizeof(kinds[0]))];
}

/* Write an error reply and return true if the user may not run the command. */
static bool reject_if_forbidden(struct sim_server *server, const struct sim_args *args,
                                struct sim_reply *reply)
{
    uint32_t need = sim_required_capability(args);

    if ((need & (server->native | REDLOCK__CAN_EVAL)) != need)
        server->violation = "a command its version doesn't have";
    if ((need & server->forbidden) == 0)
        return false;
    reply->len =
        (size_t)snprintf(reply->data, sizeof(reply->data),
                         server->unknown ? "-ERR unknown command '%.*s', with args\r\n"
                                         : "-NOPERM User u has no permissions to run the '%.*s' "
                                           "command\r\n",
                         (int)args->len[0], args->data[0]);
    return true;
}

/* Return true if a native extend or release has the expected arguments. */
static bool is_well_formed(const struct sim_args *args)
{
    if (sim_arg_is_keyword(args, 0, "SET") && args->count == 7)
        return sim_arg_is_keyword(args, 5, "PX") && sim_arg_integer(args, 6) > 0;
    if (sim_arg_is_keyword(args, 0, "SET"))
        return args->count == 8 && args->len[2] == args->len[4] &&
               memcmp(args->data[2], args->data[4], args->len[2]) == 0 &&
               sim_arg_is_keyword(args, 5, "GET") && sim_arg_is_keyword(args, 6, "PX");
    return sim_arg_is_keyword(args, 0, "DELEX")
               ? args->count == 4 && sim_arg_is_keyword(args, 2, "IFEQ")
               : args->count == 3;
}

/* Execute SET IFEQ, DELIFEQ or DELEX. Unlike the script, SET can shorten the TTL. */
static void execute_native(struct sim_server *server, struct sim_peer *peer,
                           enum sim_command command, const struct sim_args *args, int64_t now_ns,
                           struct sim_reply *reply)
{
    struct sim_entry *e =
        sim_server_find(server, peer->database, args->data[1], args->len[1], now_ns);
    size_t token = sim_value_index(args);
    bool ours;

    if (!is_well_formed(args)) {
        server->violation = "a native command of another form";
        reply_line(reply, "-ERR syntax error");
        return;
    }
    ours = e != NULL && !e->other_type && sim_arg_equals(args, token, e->value);
    if (command == SIM_EXTEND)
        server->last_extend = e == NULL ? 0 : ours ? 1 : -1;
    if (e != NULL && e->other_type) {
        reply_line(reply, "-WRONGTYPE Operation against a key holding the wrong kind of value");
    } else if (command == SIM_EXTEND) {
        if (e == NULL)
            reply_line(reply, "$-1");
        else
            reply->len = (size_t)snprintf(reply->data, sizeof(reply->data), "$%zu\r\n%.400s\r\n",
                                          strlen(e->value), e->value);
        if (ours)
            e->when_ms = sim_server_wall_ms(server, now_ns) + sim_arg_integer(args, 7);
    } else if (sim_arg_is_keyword(args, 0, "SET")) {
        if (ours)
            replace_value(server, e, args, 2, now_ns);
        reply_line(reply, ours ? "+OK" : "$-1");
    } else {
        if (ours)
            drop_entry(server, (size_t)(e - server->entries));
        sim_reply_integer(reply, ours);
    }
}

/* ---- scripted extend and release ---------------------------------------- */

/* Replace `key` with a string that expires after ttl_ms. */
static void set_flag(struct sim_server *server, uint32_t database, const char *key, size_t key_len,
                     int64_t ttl_ms, int64_t now_ns)
{
    sim_server_remove(server, key, key_len);
    sim_server_add(server, database, key, key_len, "1", 1, now_ns)->when_ms =
        sim_server_wall_ms(server, now_ns) + ttl_ms;
}

/* Push a permit's number onto a list, keep at most `limit` elements, and return the list. */
static struct sim_entry *push_permit(struct sim_server *server, uint32_t database, const char *key,
                                     size_t key_len, int64_t number, int64_t limit, int64_t now_ns)
{
    struct sim_entry *e = sim_server_find(server, database, key, key_len, now_ns);
    char permits[REDLOCK_MAX_PERMITS + 1];

    if (e == NULL)
        e = sim_server_add(server, database, key, key_len, "", 0, now_ns);
    (void)snprintf(permits, (size_t)limit + 1, "%c%s", (int)number, e->value);
    free(e->value);
    e->value = copy_bytes(permits, strlen(permits));
    e->other_type = true;
    return e;
}

/* Return the release script's reply: `status`, plus 3 if it wakes a client or 6 if that fails. */
static int64_t release_result(struct sim_server *server, struct sim_peer *peer,
                              const struct sim_args *args, int64_t status, int64_t now_ns)
{
    bool is_permit = args->count == 8;
    char key[128];
    size_t len;

    if (!sim_arg_equals(args, 1, redlock__release_wake_script) ||
        server->error[SIM_WAITING] != NULL)
        return status;
    server->script_commands++;
    len = (size_t)snprintf(key, sizeof key, "libredlock:waiting:%.*s", (int)args->len[5],
                           args->data[5]);
    if (sim_server_find(server, peer->database, key, len, now_ns) == NULL)
        return status;
    len = (size_t)snprintf(key, sizeof key, "libredlock:turn:%.*s%.*s", (int)args->len[5],
                           args->data[5], is_permit ? (int)args->len[6] : 0,
                           is_permit ? args->data[6] : "");
    if (!server->no_turns)
        set_flag(server, peer->database, key, len, 250, now_ns);
    if (server->error[SIM_LPUSH] != NULL || server->error[SIM_PEXPIRE] != NULL)
        return status + 6;
    len =
        (size_t)snprintf(key, sizeof key, "libredlock:wake:%.*s", (int)args->len[5], args->data[5]);
    push_permit(server, peer->database, key, len, is_permit ? sim_arg_integer(args, 6) : 1,
                is_permit ? sim_arg_integer(args, 7) : 1, now_ns)
        ->when_ms = sim_server_wall_ms(server, now_ns) + 1000;
    server->script_commands += 4;
    server->wakeups++;
    return status + 3;
}

/* Execute the extend or release script. */
static void execute_script(struct sim_server *server, struct sim_peer *peer,
                           enum sim_command command, const struct sim_args *args, int64_t now_ns,
                           struct sim_reply *reply)
{
    struct sim_entry *e =
        sim_server_find(server, peer->database, args->data[3], args->len[3], now_ns);
    if (command == SIM_EXTEND)
        server->last_extend = e == NULL ? 0 : sim_arg_equals(args, 4, e->value) ? 1 : -1;
    bool release = command == SIM_RELEASE;
    server->script_commands += 1 + (uint64_t)(e != NULL && sim_arg_equals(args, 4, e->value));
    if (e == NULL) {
        sim_reply_integer(reply, release ? release_result(server, peer, args, 0, now_ns) : 0);
        return;
    }
    if (e->other_type) {
        reply_line(reply, "-WRONGTYPE Operation against a key holding the wrong kind of value "
                          "script: f, on @user_script:1.");
        return;
    }
    if (!sim_arg_equals(args, 4, e->value)) {
        sim_reply_integer(reply, release ? release_result(server, peer, args, -1, now_ns) : -1);
        return;
    }
    if (sim_arg_equals(args, 1, redlock__release_hold_script)) {
        replace_value(server, e, args, 5, now_ns);
        sim_reply_integer(reply, 1);
        return;
    }
    if (release)
        drop_entry(server, (size_t)(e - server->entries));
    else if (server->script_lowers_ttl)
        e->when_ms = sim_server_wall_ms(server, now_ns) + sim_arg_integer(args, 5);
    else
        extend_entry(e, sim_server_wall_ms(server, now_ns) + sim_arg_integer(args, 5));
    sim_reply_integer(reply, release ? release_result(server, peer, args, 1, now_ns) : 1);
}

/* Execute GET or PTTL. */
static void execute_read(struct sim_server *server, struct sim_peer *peer, enum sim_command command,
                         const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    struct sim_entry *e = args->count < 2 ? NULL
                                          : sim_server_find(server, peer->database, args->data[1],
                                                            args->len[1], now_ns);
    if (command == SIM_PTTL) {
        int64_t left_ms = e == NULL ? -2
                          : e->when_ms == INT64_MAX
                              ? -1
                              : e->when_ms - sim_server_wall_ms(server, now_ns);
        sim_reply_integer(reply, left_ms);
    } else if (e == NULL) {
        reply_line(reply, "$-1");
    } else if (e->other_type) {
        reply_line(reply, "-WRONGTYPE Operation against a key holding the wrong kind of value");
    } else {
        reply->len = (size_t)snprintf(reply->data, sizeof(reply->data), "$%zu\r\n%.400s\r\n",
                                      strlen(e->value), e->value);
    }
}

/* Execute MGET. The reply abbreviates the values, which the library ignores. */
static void execute_mget(struct sim_server *server, struct sim_peer *peer,
                         const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    reply->len = (size_t)snprintf(reply->data, sizeof(reply->data), "*%zu\r\n", args->count - 1);
    for (size_t i = 1; i < args->count; i++) {
        const struct sim_entry *e =
            sim_server_find(server, peer->database, args->data[i], args->len[i], now_ns);

        reply->len += (size_t)snprintf(reply->data + reply->len, sizeof(reply->data) - reply->len,
                                       e == NULL || e->other_type ? "$-1\r\n" : "$1\r\nv\r\n");
    }
}

/* ---- wake-ups ----------------------------------------------------------- */

bool sim_server_pop(struct sim_server *server, uint32_t database, const char *key, size_t key_len,
                    int64_t now_ns, struct sim_reply *reply)
{
    struct sim_entry *e = sim_server_find(server, database, key, key_len, now_ns);
    char number[8];

    if (e == NULL || !e->other_type)
        return false;
    (void)snprintf(number, sizeof number, "%d", e->value[0]);
    memmove(e->value, e->value + 1, strlen(e->value));
    if (e->value[0] == '\0')
        drop_entry(server, (size_t)(e - server->entries));
    reply->len =
        (size_t)snprintf(reply->data, sizeof(reply->data), "*2\r\n$%zu\r\n%.*s\r\n$%zu\r\n%s\r\n",
                         key_len, (int)key_len, key, strlen(number), number);
    return true;
}

/* Execute a wake-up command. It is a violation to use one on any other kind of key. */
static void execute_wake(struct sim_server *server, struct sim_peer *peer, enum sim_command command,
                         const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    struct sim_entry *e =
        sim_server_find(server, peer->database, args->data[1], args->len[1], now_ns);
    bool own = sim_arg_starts_with(args, 1, "libredlock:w");

    if (!own)
        server->violation = "a command that could touch another owner's key";
    if (command == SIM_BLPOP &&
        !sim_server_pop(server, peer->database, args->data[1], args->len[1], now_ns, reply)) {
        reply->blocks = true;
        if (sim_arg_integer(args, 2) != 0)
            server->violation = "a BLPOP whose timeout would cost its place in the queue";
    } else if (command == SIM_LPUSH) {
        e = push_permit(server, peer->database, args->data[1], args->len[1],
                        sim_arg_integer(args, 2), REDLOCK_MAX_PERMITS, now_ns);
        sim_reply_integer(reply, (int64_t)strlen(e->value));
    } else if (command == SIM_PEXPIRE) {
        if (e != NULL)
            e->when_ms = sim_server_wall_ms(server, now_ns) + sim_arg_integer(args, 2);
        sim_reply_integer(reply, e != NULL);
    } else if (command == SIM_WAITING) {
        set_flag(server, peer->database, args->data[1], args->len[1], sim_arg_integer(args, 4),
                 now_ns);
        reply_line(reply, "+OK");
    }
}

/* Exempt a key from the orphan check because the server refused its release. */
static void mark_refused(struct sim_server *server, struct sim_peer *peer,
                         const struct sim_args *args, int64_t now_ns)
{
    size_t key = sim_key_index(args);
    struct sim_entry *e =
        sim_server_find(server, peer->database, args->data[key], args->len[key], now_ns);
    if (e != NULL && sim_arg_equals(args, sim_value_index(args), e->value))
        e->refused = true;
}

/* Reply with an injected error, NOAUTH or NOPERM and return true, if one of them applies. */
static bool reject_command(struct sim_server *server, struct sim_peer *peer,
                           enum sim_command command, const struct sim_args *args, int64_t now_ns,
                           struct sim_reply *reply)
{
    if (server->error[command] != NULL) {
        reply->len =
            (size_t)snprintf(reply->data, sizeof(reply->data), "-%s\r\n", server->error[command]);
        if (command == SIM_RELEASE)
            mark_refused(server, peer, args, now_ns);
        return true;
    }
    if (server->password != NULL && !peer->authenticated && command != SIM_AUTH) {
        reply_line(reply, "-NOAUTH Authentication required.");
        return true;
    }
    return reject_if_forbidden(server, args, reply);
}

static void execute_extend_or_release(struct sim_server *server, struct sim_peer *peer,
                                      enum sim_command command, const struct sim_args *args,
                                      int64_t now_ns, struct sim_reply *reply)
{
    bool native = !sim_arg_is_keyword(args, 0, "EVAL");

    server->natives += native;
    server->scripts += !native;
    if (native)
        execute_native(server, peer, command, args, now_ns, reply);
    else
        execute_script(server, peer, command, args, now_ns, reply);
}

static void execute_command(struct sim_server *server, struct sim_peer *peer,
                            enum sim_command command, const struct sim_args *args, int64_t now_ns,
                            struct sim_reply *reply)
{
    switch (command) {
    case SIM_AUTH:
        execute_auth(server, peer, args, reply);
        break;
    case SIM_SELECT:
        peer->database = (uint32_t)sim_arg_integer(args, 1);
        reply_line(reply, "+OK");
        break;
    case SIM_SETNAME:
        reply_line(reply, "+OK");
        break;
    case SIM_PING:
        reply_line(reply, "+PONG");
        break;
    case SIM_SET:
        execute_set(server, peer, args, now_ns, reply);
        break;
    case SIM_GET:
    case SIM_PTTL:
        execute_read(server, peer, command, args, now_ns, reply);
        break;
    case SIM_MGET:
        execute_mget(server, peer, args, now_ns, reply);
        break;
    case SIM_EXTEND:
    case SIM_RELEASE:
        execute_extend_or_release(server, peer, command, args, now_ns, reply);
        break;
    case SIM_INFO_SERVER:
    case SIM_INFO_REPLICATION:
    case SIM_INFO_MEMORY:
        sim_reply_info(server, command, now_ns, reply);
        break;
    case SIM_CONFIG_GET:
        if (peer->restricted)
            reply_line(reply, "-NOPERM User u has no permissions to run the 'config|get' command");
        else
            sim_reply_config(server, reply);
        break;
    case SIM_TIME:
        sim_reply_time(server, now_ns, reply);
        break;
    case SIM_READ_MARKER:
    case SIM_WRITE_MARKER:
        sim_execute_marker(server, peer, args, now_ns, reply);
        break;
    case SIM_GRANT:
        sim_execute_grant(server, peer, args, now_ns, reply);
        break;
    case SIM_COMMIT:
        sim_execute_commit(server, peer, args, now_ns, reply);
        break;
    case SIM_WAITING:
    case SIM_BLPOP:
    case SIM_LPUSH:
    case SIM_PEXPIRE:
        execute_wake(server, peer, command, args, now_ns, reply);
        break;
    case SIM_WAIT:
        sim_reply_integer(reply, server->replicas);
        break;
    case SIM_CLUSTER_NODES:
    case SIM_ASKING:
    case SIM_SENTINEL_MASTER:
    case SIM_SENTINEL_ADDRESS:
    case SIM_INFO_SENTINEL:
    case SIM_DEL:
    case SIM_FLUSHALL:
    case SIM_UNKNOWN:
    case SIM_COMMANDS:
        server->violation = "a command that could touch another owner's key, or an unknown one";
        reply_line(reply, "-ERR unknown command");
        break;
    }
}

enum sim_command sim_server_execute(struct sim_server *server, struct sim_peer *peer,
                                    const struct sim_args *args, int64_t now_ns,
                                    struct sim_reply *reply)
{
    enum sim_command command = sim_classify(args);
    server->count[command]++;
    if (command < SIM_INFO_SERVER || command > SIM_WRITE_MARKER) /* lock traffic only */
        server->commands++;
    if (!reject_command(server, peer, command, args, now_ns, reply))
        execute_command(server, peer, command, args, now_ns, reply);
    return command;
}
