/* A Check fixture for tools/testkit/db. A failed test may leave its directory behind. */
#include "servers.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/fs.h"
#include "common/info.h"
#include "common/subprocess.h"
#include "support.h"
#include "testkit/db/db.h"
#include "testkit/faketime/clock_plan.h"
#include "testkit/loopback.h"

#define NODE(i) ((unsigned)(i) + 1)
#define ASSERT_DB(call) ck_assert_msg((call) == 0, "%s", db_error(db))

enum {
    FIRST_PAUSE_NS = 50000,
    LONGEST_PAUSE_NS = 20000000,
    TIMEOUT_MS = 60000,
    ARGUMENTS_MAX = 48,
    REPLY_MAX = 256 * 1024
};

/* An endpoint without a server. The socket reserves its port. */
struct endpoint {
    int fd;
    char uri[64];
};

static struct db *db;
static pid_t owner;
static int count;
static struct db_cluster cluster;
static bool is_sentinel[SERVERS_MAX];
static const char *uris[SERVERS_MAX];
static const char *server_arguments[ARGUMENTS_MAX]; /* read whenever a server starts */
static char directory[64];
static char program[4096] = "redis-server";
static struct endpoint black_hole = {.fd = -1}, refused = {.fd = -1};

int64_t servers_now_ms(void)
{
    return clock_read_ns(CLOCK_MONOTONIC) / CLOCK_NS_PER_MS;
}

void servers_backoff(int64_t *pause_ns)
{
    *pause_ns = *pause_ns == 0 ? FIRST_PAUSE_NS : *pause_ns * 2;
    if (*pause_ns > LONGEST_PAUSE_NS)
        *pause_ns = LONGEST_PAUSE_NS;
    clock_sleep_ns(*pause_ns);
}

bool servers_use(const char *flavour)
{
    const char *path = REDLOCK_SOURCE_DIR "/tools/scripts/fetch-servers.sh";
    struct subprocess script = {.output = "redis-server"};

    if (flavour != NULL &&
        subprocess_run(&script, TIMEOUT_MS, SUBPROCESS_ARGS(path, "path", flavour)) != 0)
        return false;
    (void)snprintf(program, sizeof program, "%.*s", (int)strcspn(script.output, "\n"),
                   script.output);
    return true;
}

bool servers_require(const char *flavour)
{
    if (flavour != NULL && !test_require_tier(TEST_TIER_FULL))
        return false;
    if (servers_use(flavour))
        return true;
    test_report_skip("%s is not installed; run tools/scripts/fetch-servers.sh get", flavour);
    return false;
}

bool servers_require_version(int version)
{
    static const char *const flavours[SERVERS_VERSIONS] = {NULL, "redis-8.6", "valkey-9.1",
                                                           "redis-6.0"};

    return servers_require(flavours[version]);
}

/* Prefer a directory in memory, because the data only has to survive process restarts. */
static void create_directory(void)
{
    (void)snprintf(directory, sizeof directory, "%s/redlock-servers-XXXXXX",
                   access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(directory));
}

static void set_arguments(const char *const *arguments)
{
    int n = 0;

    for (; arguments != NULL && arguments[n] != NULL; n++) {
        ck_assert_int_lt(n + 1, ARGUMENTS_MAX);
        server_arguments[n] = arguments[n];
    }
    server_arguments[n] = NULL;
}

static void start_servers(int n, struct db_options options, enum persistence persistence)
{
    char error[1024];

    servers_stop();
    ck_assert_int_le(n, SERVERS_MAX);
    if (owner == 0)
        (void)atexit(servers_stop);
    owner = getpid();
    create_directory();
    set_arguments(options.arguments);
    options.arguments = server_arguments;
    options.kind = DB_PROCESS;
    options.nodes = (unsigned)n;
    options.directory = directory;
    options.server = program;
    options.no_version = true;
    db = db_new(&options, error, sizeof error);
    ck_assert_msg(db != NULL, "%s", error);
    ASSERT_DB(db_reset(db, persistence));
    for (count = 0; count < n; count++)
        uris[count] = servers_uri(count);
}

void servers_start(int n)
{
    servers_start_with(n, NULL);
}

void servers_start_with(int n, const char *const *arguments)
{
    start_servers(n, (struct db_options){.real_clocks = true, .arguments = arguments},
                  PERSIST_NONE);
}

const struct db *servers_start_with_tls(int n, const char *const *arguments)
{
    struct db_options options = {.real_clocks = true, .tls = true, .arguments = arguments};

    start_servers(n, options, PERSIST_NONE);
    return db;
}

void servers_start_durable(int n)
{
    start_servers(n, (struct db_options){.real_clocks = true}, PERSIST_ALWAYS);
}

void servers_start_with_clocks(int n)
{
    start_servers(n, (struct db_options){0}, PERSIST_NONE);
}

static void make_sentinels(int first, int n, int primary, int replicas, int epoch)
{
    struct db_sentinels group = {.first = NODE(first),
                                 .count = (unsigned)n,
                                 .primary = NODE(primary),
                                 .replicas = (unsigned)replicas,
                                 .down_after_ms = DB_NO_FAILOVER_MS,
                                 .epoch = (unsigned)epoch};

    ASSERT_DB(db_start_sentinels(db, &group));
    for (int i = first; i < first + n; i++)
        is_sentinel[i] = true;
}

void servers_make_sentinels(int first, int n, int primary, int epoch)
{
    make_sentinels(first, n, primary, 0, epoch);
}

void servers_start_sentinel(int replicas, int sentinels)
{
    servers_start(1 + replicas + sentinels);
    for (int i = 1; i <= replicas; i++)
        servers_replicate(i, 0);
    make_sentinels(1 + replicas, sentinels, 0, replicas, 0);
}

const char *servers_sentinel_uri(void)
{
    static char uri[512];
    char *end = uri;

    for (int i = 0, listed = 0; i < count; i++) {
        if (!is_sentinel[i])
            continue;
        if (listed++ == 0)
            end += sprintf(end, "redis+sentinel://%s/" DB_SERVICE, servers_address(i));
        else
            end += sprintf(end, "%caddr=%s", listed == 2 ? '?' : '&', servers_address(i));
    }
    return uri;
}

int servers_ask_sentinel(int i)
{
    return (int)db_ask_sentinel(db, NODE(i)) - 1;
}

int servers_fail_over_sentinel(int i)
{
    int before = servers_ask_sentinel(i);

    /* A Sentinel refuses while its information about the replicas is old. */
    AWAIT_WITHIN(TIMEOUT_MS,
                 strcmp(servers_command(i, "SENTINEL", "FAILOVER", DB_SERVICE, NULL), "OK") == 0);
    for (int other = 0; other < count; other++) /* The other servers name no primary. */
        AWAIT_WITHIN(TIMEOUT_MS, servers_ask_sentinel(other) != before);
    return servers_ask_sentinel(i);
}

void servers_make_cluster(int first, int shards, int replicas)
{
    cluster = (struct db_cluster){NODE(first), (unsigned)shards, (unsigned)replicas};
    ASSERT_DB(db_start_cluster(db, &cluster));
}

void servers_start_cluster(int shards, int replicas)
{
    servers_start(shards * (1 + replicas));
    servers_make_cluster(0, shards, replicas);
}

void servers_add_slots(int i, int first, int end)
{
    ASSERT_DB(db_add_slots(db, NODE(i), (unsigned)first, (unsigned)end));
}

void servers_join_cluster(int i)
{
    ASSERT_DB(db_join_cluster(db, &cluster, NODE(i)));
}

void servers_reset_member(int i, int observer)
{
    ASSERT_DB(db_execute(db, NODE(i), "CLUSTER RESET HARD"));
    /* Valkey waits for a fraction of the node timeout before it connects to a member again. */
    servers_configure(observer, "cluster-node-timeout", "15000");
    AWAIT_WITHIN(TIMEOUT_MS,
                 strstr(servers_command(observer, "CLUSTER", "NODES", NULL), "noaddr") != NULL);
    ASSERT_DB(
        db_execute(db, NODE(observer), "CONFIG SET cluster-node-timeout %d", DB_NO_FAILOVER_MS));
}

void servers_fail_over_cluster(int i)
{
    const char *mode = servers_is_running(i % (int)cluster.shards) ? NULL : "TAKEOVER";
    int64_t give_up_ms = servers_now_ms() + TIMEOUT_MS, again_ms = 0, pause_ns = 0;

    while (strstr(servers_command(i, "INFO", "replication", NULL), "role:master") == NULL) {
        ck_assert_msg(servers_now_ms() < give_up_ms, "server %d was not promoted", i);
        if (servers_now_ms() >= again_ms) { /* Redis abandons a planned failover after 5 s. */
            (void)servers_command(i, "CLUSTER", "FAILOVER", mode, NULL);
            again_ms = servers_now_ms() + 6000;
        }
        servers_backoff(&pause_ns);
    }
}

/* Return the endpoint's URI, binding its socket on first use. */
static const char *open_endpoint(struct endpoint *endpoint, bool listening)
{
    int port = 0;

    if (endpoint->fd >= 0)
        return endpoint->uri;
    endpoint->fd = loopback_bind(&port);
    ck_assert_int_ge(endpoint->fd, 0);
    if (listening)
        ck_assert_int_eq(listen(endpoint->fd, 128), 0);
    (void)snprintf(endpoint->uri, sizeof endpoint->uri, "redis://127.0.0.1:%d", port);
    return endpoint->uri;
}

static void close_endpoint(struct endpoint *endpoint)
{
    if (endpoint->fd >= 0)
        (void)close(endpoint->fd);
    endpoint->fd = -1;
}

void servers_stop(void)
{
    if (owner != getpid()) /* a forked child must not stop its parent's servers */
        return;
    db_free(db);
    db = NULL;
    count = 0;
    memset(is_sentinel, 0, sizeof is_sentinel);
    db_remove_directory(directory);
    directory[0] = '\0';
    close_endpoint(&black_hole);
    close_endpoint(&refused);
}

const char *servers_black_hole(void)
{
    return open_endpoint(&black_hole, true);
}

const char *servers_refused(void)
{
    return open_endpoint(&refused, false);
}

int servers_total(void)
{
    return count;
}

void servers_skip_quarantine(int n)
{
    for (int i = 0; i < n; i++)
        ASSERT_DB(db_skip_quarantine(db, NODE(i)));
}

int servers_port(int i)
{
    return db_port(db, NODE(i));
}

const char *servers_uri(int i)
{
    return db_uri(db, NODE(i));
}

const char *servers_address(int i)
{
    return db_address(db, NODE(i));
}

const char *const *servers_uris(void)
{
    return uris;
}

const char *servers_directory(int i)
{
    return db_data_directory(db, NODE(i));
}

void servers_kill(int i)
{
    ASSERT_DB(db_kill(db, NODE(i)));
}

void servers_restart(int i)
{
    ASSERT_DB(db_restart(db, NODE(i), RESTART_WITH_DATA));
}

void servers_restart_with(int i, const char *const *arguments)
{
    const char *usual[ARGUMENTS_MAX];

    memcpy(usual, server_arguments, sizeof usual);
    set_arguments(arguments);
    servers_restart(i);
    set_arguments(usual);
}

void servers_slow_down_loading(int i)
{
    if (servers_has_setting(i, "enable-debug-command")) {
        servers_kill(i);
        servers_restart_with(i, SUBPROCESS_ARGS("--enable-debug-command", "local"));
    }
    /* Each value fills an interval, so the server replies after each key. */
    ck_assert_str_eq(servers_command(i, "DEBUG", "POPULATE", "3000", "key", "1024", NULL), "OK");
    servers_configure(i, SERVERS_LOADING_INTERVAL, "1024");
    servers_configure(i, "rdbcompression", "no");
    servers_configure(i, "key-load-delay", "20000");
}

void servers_suspend(int i)
{
    ASSERT_DB(db_pause(db, NODE(i)));
}

void servers_resume(int i)
{
    if (db_state(db, NODE(i)) != NODE_UP)
        ASSERT_DB(db_resume(db, NODE(i)));
}

bool servers_is_running(int i)
{
    return db_pid(db, NODE(i)) != 0;
}

void servers_erase_data(int i)
{
    ck_assert_int_eq(db_state(db, NODE(i)), NODE_DOWN);
    ck_assert_int_eq(fs_empty(servers_directory(i)), 0);
}

void servers_clock_step(int i, int64_t ms)
{
    ck_assert_ptr_nonnull(db_clock(db, NODE(i)));
    db_step_clock(db, NODE(i), ms * CLOCK_NS_PER_MS);
}

void servers_clock_rate(int i, int64_t ppm)
{
    ck_assert_ptr_nonnull(db_clock(db, NODE(i)));
    clock_plan_rate(db_clock(db, NODE(i)), ppm);
    /* Valkey 9.1 adds less than a millisecond to a reading, so stop at the start of one. */
    if (ppm == CLOCK_STOPPED_PPM)
        db_step_clock(db, NODE(i),
                      CLOCK_NS_PER_MS - clock_plan_now(db_clock(db, NODE(i))) % CLOCK_NS_PER_MS);
}

void servers_replicate(int i, int of)
{
    ASSERT_DB(db_replicate(db, NODE(i), NODE(of)));
}

void servers_promote(int i)
{
    ASSERT_DB(db_promote(db, NODE(i)));
}

static void print_reply(FILE *file, const redisReply *reply)
{
    if (reply->type == REDIS_REPLY_ERROR)
        (void)fputc('-', file);
    if (reply->type == REDIS_REPLY_INTEGER)
        (void)fprintf(file, "%lld", reply->integer);
    if (reply->str != NULL)
        (void)fwrite(reply->str, 1, reply->len, file);
    for (size_t i = 0; i < reply->elements; i++) {
        print_reply(file, reply->element[i]);
        (void)fputc('\n', file);
    }
}

static const char *format_reply(const redisReply *reply)
{
    static char text[REPLY_MAX];
    FILE *file;

    if (reply == NULL)
        return "-closed";
    if (reply->type == REDIS_REPLY_NIL)
        return NULL;
    file = fmemopen(text, sizeof text, "w");
    ck_assert_ptr_nonnull(file);
    print_reply(file, reply);
    (void)fputc('\0', file);
    ck_assert_int_eq(ferror(file), 0);
    ck_assert_int_eq(fclose(file), 0);
    return text;
}

redisContext *servers_connect(int i)
{
    redisContext *connection = db_connect(db, NODE(i), TIMEOUT_MS);

    ck_assert_msg(connection != NULL, "cannot connect to server %d", i);
    return connection;
}

const char *servers_command(int i, const char *first, ...)
{
    redisContext *connection = servers_connect(i);
    const char *argv[ARGUMENTS_MAX], *text;
    redisReply *reply;
    va_list rest;
    int argc = 0;

    va_start(rest, first);
    for (const char *argument = first; argument != NULL; argument = va_arg(rest, const char *)) {
        ck_assert_int_lt(argc, ARGUMENTS_MAX);
        argv[argc++] = argument;
    }
    va_end(rest);
    reply = redisCommandArgv(connection, argc, argv, NULL);
    text = format_reply(reply);
    freeReplyObject(reply);
    redisFree(connection);
    return text;
}

bool servers_has_native_extend(int i)
{
    return servers_command(i, "SET", "no such key", "a", "IFEQ", "b", NULL) == NULL;
}

const char *servers_release_command(int i)
{
    if (strstr(servers_command(i, "COMMAND", "INFO", "delifeq", NULL), "delifeq") != NULL)
        return "DELIFEQ";
    if (strstr(servers_command(i, "COMMAND", "INFO", "delex", NULL), "delex") != NULL)
        return "DELEX";
    return "EVAL";
}

void servers_deny_native_release(int i)
{
    (void)servers_command(i, "ACL", "SETUSER", "default", "-delifeq", NULL);
    (void)servers_command(i, "ACL", "SETUSER", "default", "-delex", NULL);
}

bool servers_has_setting(int i, const char *setting)
{
    return servers_command(i, "CONFIG", "GET", setting, NULL)[0] != '\0';
}

void servers_configure(int i, const char *setting, const char *value)
{
    ck_assert_str_eq(servers_command(i, "CONFIG", "SET", setting, value, NULL), "OK");
}

long servers_count(int i, const char *command)
{
    const char *at = servers_command(i, "INFO", "commandstats", NULL);
    char name[64];
    long calls = 0;

    ck_assert_msg(strchr(command, '|') == NULL, "Redis 6 does not count subcommands separately");
    (void)snprintf(name, sizeof name, "cmdstat_%s", command);
    while ((at = strstr(at, name)) != NULL) {
        at += strlen(name);
        if (*at == ':' || *at == '|')
            calls += strtol(strchr(at, '=') + 1, NULL, 10);
    }
    return calls;
}

void servers_assert_only_optional_denials(int i)
{
    const char *log = servers_command(i, "ACL", "LOG", NULL);

    ck_assert_msg(strstr(log, "reason\nkey") == NULL, "%.900s", log);
    for (const char *at = log; (at = strstr(at, "reason\ncommand")) != NULL;) {
        at = strstr(at, "object\n") + strlen("object\n");
        ck_assert_msg(at == strstr(at, "config") || at == strstr(at, "delex\n") ||
                          at == strstr(at, "delifeq\n"),
                      "%.900s", at);
    }
}

long servers_count_all(const char *command)
{
    long sum = 0;

    for (int i = 0; i < count; i++)
        sum += servers_count(i, command);
    return sum;
}

void servers_reset_counts(void)
{
    for (int i = 0; i < count; i++)
        (void)servers_command(i, "CONFIG", "RESETSTAT", NULL);
}

long servers_blocked(int i)
{
    return info_get_number(servers_command(i, "INFO", "clients", NULL), "blocked_clients");
}

long servers_blocked_all(void)
{
    long sum = 0;

    for (int i = 0; i < count; i++)
        sum += servers_blocked(i);
    return sum;
}

const char *servers_marker(int i)
{
    const char *text = servers_command(i, "GET", "libredlock:marker", NULL);

    return text != NULL ? text : "";
}

int servers_with_key(const char *key)
{
    int found = 0;

    for (int i = 0; i < count; i++)
        if (servers_is_running(i))
            found += strcmp(servers_command(i, "EXISTS", key, NULL), "1") == 0;
    return found;
}
