/* Tests of the Redis launcher. Each backend check is a separate test with local processes. With
 * Docker they share one set of containers, which takes seconds to create. A private TMPDIR keeps
 * cleanup away from other runs. */
#include "testkit/db/db.h"

#include "common/fs.h"
#include "common/subprocess.h"
#include "testkit/db/owner.h"
#include "testkit/faketime/clock_plan.h"

#include <check.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "support.h"

enum {
    NODES = 3,
    PATH_SIZE = 512,
    HOUR_S = 3600
};

static char tmp[PATH_SIZE];       /* TMPDIR */
static char directory[PATH_SIZE]; /* of the run */
static struct db *db;

#define OK(call) ck_assert_msg((call) == 0, "%s: %s", #call, db_error(db))

static void make_directory(void)
{
    char text[512];

    ck_assert_msg(db_create_directory(directory, sizeof directory, text, sizeof text) == 0, "%s",
                  text);
}

static bool own_network;

static struct db *create_db(enum db_kind kind, unsigned nodes)
{
    struct db_options options = {
        .kind = kind, .nodes = nodes, .directory = directory, .own_network = own_network};
    char text[1024];
    struct db *created = db_new(&options, text, sizeof text);

    ck_assert_msg(created != NULL, "%s", text);
    return created;
}

static void setup(void)
{
    make_directory();
}

static void teardown(void)
{
    db_free(db);
    db = NULL;
    db_remove_directory(directory);
}

static long long query_integer(unsigned node, const char *command)
{
    redisReply *reply = db_command(db, node, command);
    long long value;

    ck_assert_msg(reply != NULL, "%s: %s", command, db_error(db));
    ck_assert_msg(reply->type == REDIS_REPLY_INTEGER, "%s: %s", command, reply->str);
    value = reply->integer;
    freeReplyObject(reply);
    return value;
}

static void assert_text(unsigned node, const char *command, const char *wanted)
{
    redisReply *reply = db_command(db, node, command);

    ck_assert_msg(reply != NULL, "%s: %s", command, db_error(db));
    ck_assert_ptr_nonnull(reply->str);
    ck_assert_msg(strstr(reply->str, wanted) != NULL, "%s: %s", command, reply->str);
    freeReplyObject(reply);
}

static long long query_time(unsigned node)
{
    redisReply *reply = db_command(db, node, "TIME");
    long long seconds;

    ck_assert_msg(reply != NULL, "%s", db_error(db));
    seconds = strtoll(reply->element[0]->str, NULL, 10);
    freeReplyObject(reply);
    return seconds;
}

/* Assert that the node's clock is offset_s ahead of ours, however long its reply takes. */
static void assert_clock_offset(unsigned node, long long offset_s)
{
    long long before_s = time(NULL);
    long long node_s = query_time(node) - offset_s;

    ck_assert_int_ge(node_s, before_s - 1);
    ck_assert_int_le(node_s, time(NULL) + 1);
}

static void query_run_id(unsigned node, char id[41])
{
    redisReply *reply = db_command(db, node, "INFO server");

    ck_assert_msg(reply != NULL, "%s", db_error(db));
    ck_assert_ptr_nonnull(strstr(reply->str, "run_id:"));
    (void)snprintf(id, 41, "%s", strstr(reply->str, "run_id:") + strlen("run_id:"));
    freeReplyObject(reply);
}

static bool is_responding(unsigned node)
{
    redisContext *context = db_connect(db, node, db_state(db, node) == NODE_UP ? 30000 : 200);
    redisReply *reply = context == NULL ? NULL : redisCommand(context, "PING");
    bool replied = reply != NULL;

    freeReplyObject(reply);
    redisFree(context);
    return replied;
}

static void assert_contains(const char *text, const char *wanted)
{
    ck_assert_msg(strstr(text, wanted) != NULL, "'%s' is not in: %s", wanted, text);
}

static void check_reset(void)
{
    char before[41], after[41];
    int ports[NODES];

    OK(db_reset(db, PERSIST_NONE));
    for (unsigned i = 1; i <= NODES; i++) {
        ports[i - 1] = db_port(db, i);
        OK(db_execute(db, i, "SET here %u", i));
        ck_assert_int_eq(db_state(db, i), NODE_UP);
    }
    db_step_clock(db, 2, -HOUR_S * CLOCK_NS_PER_S);
    OK(db_execute(db, 2, "CONFIG SET maxmemory-policy allkeys-lru"));
    query_run_id(2, before);
    OK(db_kill(db, 1));
    OK(db_pause(db, 3));
    OK(db_reset(db, PERSIST_NONE));
    for (unsigned i = 1; i <= NODES; i++) {
        ck_assert_int_eq(db_port(db, i), ports[i - 1]);
        ck_assert_int_eq(query_integer(i, "DBSIZE"), 0);
        assert_clock_offset(i, 0);
    }
    query_run_id(2, after);
    ck_assert_str_ne(before, after);
    assert_text(2, "INFO memory", "maxmemory_policy:noeviction");
    assert_contains(db_version(db), ".");
}

static void check_clients_cannot_reach_other_files(void)
{
    redisReply *setting;
    bool can_protect;

    OK(db_reset(db, PERSIST_NONE));
    setting = db_command(db, 1, "CONFIG GET enable-protected-configs");
    ck_assert_ptr_nonnull(setting);
    can_protect = setting->elements > 0;
    freeReplyObject(setting);
    if (!can_protect)
        SKIP("the server lacks enable-protected-configs");
    ck_assert_int_eq(db_execute(db, 1, "CONFIG SET dir /"), -1);
    assert_contains(db_error(db), "protected config");
    ck_assert_int_eq(db_execute(db, 1, "DEBUG SLEEP 0"), -1);
    assert_contains(db_error(db), "not allowed");
    ck_assert_int_eq(db_execute(db, 1, "MODULE LOAD /none"), -1);
    assert_contains(db_error(db), "not allowed");
    ck_assert_int_eq(db_execute(db, 1, "NO-SUCH-COMMAND"), -1);
    assert_contains(db_error(db), "NO-SUCH-COMMAND");
}

static void check_broken_bgsave(void)
{
    OK(db_reset(db, PERSIST_NONE));
    OK(db_execute(db, 1, "SAVE"));
    OK(db_break_bgsave(db, 1));
    ck_assert_int_eq(db_execute(db, 1, "SAVE"), -1);
    OK(db_reset(db, PERSIST_NONE));
    OK(db_execute(db, 1, "SAVE"));
}

static void check_kill(void)
{
    OK(db_reset(db, PERSIST_ALWAYS));
    OK(db_execute(db, 1, "SET key value"));
    OK(db_kill(db, 1));
    ck_assert_int_eq(db_state(db, 1), NODE_DOWN);
    ck_assert(!is_responding(1));
    ck_assert_int_eq(db_execute(db, 1, "PING"), -1);
    OK(db_kill(db, 1)); /* killing is idempotent */
    ck_assert_int_eq(db_pause(db, 1), -1);
    ck_assert(is_responding(2));
}

static void check_restart(void)
{
    OK(db_reset(db, PERSIST_EVERYSEC));
    OK(db_execute(db, 1, "SET key value"));
    ck_assert_int_eq(db_restart(db, 1, RESTART_WITH_DATA), -1); /* still running */
    OK(db_kill(db, 1));
    OK(db_restart(db, 1, RESTART_WITH_DATA));
    assert_text(1, "GET key", "value");
    OK(db_kill(db, 1));
    OK(db_restart(db, 1, RESTART_EMPTY));
    ck_assert_int_eq(query_integer(1, "DBSIZE"), 0);
    OK(db_execute(db, 1, "SET key other")); /* the emptied directory is writable */
}

static void check_restart_from_snapshot(void)
{
    OK(db_reset(db, PERSIST_ALWAYS));
    OK(db_execute(db, 2, "SET key old"));
    OK(db_kill(db, 2));
    ck_assert_int_eq(db_restart(db, 2, RESTART_FROM_SNAPSHOT), -1); /* there is no snapshot */
    OK(db_restart(db, 2, RESTART_WITH_DATA));
    OK(db_snapshot(db, 2));
    OK(db_execute(db, 2, "SET key new"));
    OK(db_kill(db, 2));
    for (int i = 0; i < 2; i++) { /* a snapshot can be restored repeatedly */
        OK(db_restart(db, 2, RESTART_FROM_SNAPSHOT));
        assert_text(2, "GET key", "old");
        OK(db_execute(db, 2, "SET key newer"));
        OK(db_kill(db, 2));
    }
    OK(db_restart(db, 2, RESTART_EMPTY));
    OK(db_execute(db, 2, "SET key other")); /* the emptied directory is writable */
    ck_assert_int_eq(query_integer(2, "DBSIZE"), 1);
}

static void check_pause(void)
{
    OK(db_reset(db, PERSIST_NONE));
    ck_assert_int_eq(db_resume(db, 1), -1); /* not paused */
    OK(db_pause(db, 1));
    ck_assert_int_eq(db_state(db, 1), NODE_PAUSED);
    ck_assert(!is_responding(1));
    OK(db_resume(db, 1));
    ck_assert_int_eq(db_state(db, 1), NODE_UP);
    ck_assert(is_responding(1));
    OK(db_pause(db, 1));
    OK(db_kill(db, 1)); /* while paused */
    ck_assert_int_eq(db_state(db, 1), NODE_DOWN);
    OK(db_restart(db, 1, RESTART_WITH_DATA));
}

/* A docker command can take longer than a lock's TTL, so a fault must not need one. */
static void check_faults_of_sets_run_no_program(void)
{
    uint32_t set = db_node_bit(1) | db_node_bit(3);
    char *path = strdup(getenv("PATH"));

    OK(db_reset(db, PERSIST_NONE));
    ck_assert_int_eq(setenv("PATH", tmp, 1), 0);
    OK(db_set_paused(db, set, true));
    ck_assert(db_state(db, 1) == NODE_PAUSED && db_state(db, 3) == NODE_PAUSED);
    OK(db_kill_set(db, set));
    ck_assert(!is_responding(1) && is_responding(2) && !is_responding(3));
    OK(db_restart_set(db, set, RESTART_EMPTY));
    OK(db_replicate(db, 3, 1));
    ck_assert_int_eq(setenv("PATH", path, 1), 0);
    free(path);
}

static void check_clock_step(void)
{
    OK(db_reset(db, PERSIST_NONE));
    OK(db_execute(db, 1, "SET key value PX 60000"));
    db_step_clock(db, 1, HOUR_S * CLOCK_NS_PER_S);
    assert_clock_offset(1, HOUR_S);
    assert_clock_offset(2, 0);
    ck_assert_int_eq(query_integer(1, "EXISTS key"), 0);
    OK(db_kill(db, 1)); /* a plan outlives the server */
    OK(db_restart(db, 1, RESTART_WITH_DATA));
    assert_clock_offset(1, HOUR_S);
}

static void check_replication(void)
{
    OK(db_reset(db, PERSIST_NONE));
    OK(db_execute(db, 1, "SET key value"));
    OK(db_replicate(db, 2, 1));
    assert_text(2, "GET key", "value");
    ck_assert_int_eq(db_execute(db, 2, "SET key other"), -1);
    assert_contains(db_error(db), "READONLY");
    ck_assert_int_eq(query_integer(1, "WAIT 1 5000"), 1);
    OK(db_cut_replica(db, 2));
    OK(db_execute(db, 1, "SET key later"));
    assert_text(2, "GET key", "value");
    OK(db_kill(db, 1));
    OK(db_promote(db, 2));
    OK(db_execute(db, 2, "SET key other"));
    OK(db_reset(db, PERSIST_NONE)); /* ends replication */
    ck_assert_int_eq(query_integer(2, "DBSIZE"), 0);
    OK(db_execute(db, 2, "SET key other"));
}

static void check_packet_drop(void)
{
    redisContext *context;
    redisReply *reply;

    OK(db_reset(db, PERSIST_NONE));
    if (!db_can_drop(db)) {
        ck_assert_int_eq(db_drop(db, 1, true), -1);
        assert_contains(db_error(db), "root");
        SKIP("dropping packets needs root and a network namespace; only the refusal was tested");
    }
    context = db_connect(db, 1, 300);
    ck_assert_ptr_nonnull(context);
    OK(db_drop(db, 1, true));
    ck_assert_ptr_null(redisCommand(context, "SET key value"));
    redisFree(context);
    OK(db_drop(db, 1, false));
    ck_assert(is_responding(1));
    for (int i = 0; i < 500 && query_integer(1, "EXISTS key") == 0; i++)
        ck_assert(subprocess_pause(10));
    reply = db_command(db, 1, "GET key"); /* TCP retransmitted the SET */
    ck_assert_str_eq(reply->str, "value");
    freeReplyObject(reply);
    OK(db_drop(db, 1, true));
    OK(db_reset(db, PERSIST_NONE)); /* ends the fault */
}

static void check_cleanup(void)
{
    if (db_kind(db) == DB_PROCESS)
        OK(db_reset(db, PERSIST_NONE));
    ck_assert_uint_eq(db_count_leftovers(db), 0);
    ck_assert(!is_responding(1));
    db_free(db);
    db = NULL;
    ck_assert_int_eq(access(directory, F_OK), 0); /* the caller owns the directory */
    db_remove_directory(directory);
    ck_assert_int_ne(access(directory, F_OK), 0);
}

static void (*const checks[])(void) = {
    check_reset,         check_clients_cannot_reach_other_files,
    check_broken_bgsave, check_kill,
    check_restart,       check_restart_from_snapshot,
    check_pause,         check_faults_of_sets_run_no_program,
    check_clock_step,    check_replication,
    check_packet_drop,   check_cleanup,
};
enum {
    CHECK_COUNT = sizeof checks / sizeof checks[0]
};

START_TEST(test_local_backend)
{
    /* Without fork, later tests would inherit the namespace. */
    own_network = checks[_i] == check_packet_drop && getenv("CK_FORK") == NULL;
    db = create_db(DB_PROCESS, NODES);
    checks[_i]();
}
END_TEST

/* Return true if the Docker daemon is running. */
static bool docker_is_running(void)
{
    struct subprocess program;

    return subprocess_run(&program, 120000, SUBPROCESS_ARGS("docker", "version")) == 0;
}

START_TEST(test_docker_backend)
{
    REQUIRE_TIER(TEST_TIER_FULL);
    if (!docker_is_running())
        SKIP("Docker is not running");
    db = create_db(DB_DOCKER, NODES);
    for (int i = 0; i < CHECK_COUNT; i++)
        checks[i]();
}
END_TEST

/* The loop index is the db_kind. */
START_TEST(test_node_count_and_replicas_vary_between_resets)
{
    if (_i == DB_DOCKER) {
        REQUIRE_TIER(TEST_TIER_FULL);
        if (!docker_is_running())
            SKIP("Docker is not running");
    }
    db = create_db((enum db_kind)_i, 9);
    OK(db_reset_first(db, 1, PERSIST_NONE));
    ck_assert(is_responding(1) && !is_responding(2));
    OK(db_reset(db, PERSIST_NONE));
    OK(db_execute(db, 9, "SET key first"));
    OK(db_replicate(db, 2, 9));
    OK(db_replicate(db, 3, 9));
    assert_text(3, "GET key", "first");
    OK(db_kill(db, 9));
    OK(db_promote(db, 2));
    OK(db_execute(db, 2, "SET key second"));
    OK(db_replicate(db, 3, 2));
    assert_text(3, "GET key", "second");
    OK(db_reset_first(db, 2, PERSIST_NONE));
    ck_assert(is_responding(2) && !is_responding(3));
}
END_TEST

START_TEST(test_tls_certificate_is_valid)
{
    struct db_options options = {.kind = DB_PROCESS, .nodes = 1, .tls = true, .real_clocks = true};
    struct subprocess openssl;
    char error[1024];
    int rc;

    db = db_new(&options, error, sizeof error);
    ck_assert_msg(db != NULL, "%s", error);
    OK(db_reset(db, PERSIST_NONE));
    rc = subprocess_run(&openssl, 60000,
                        SUBPROCESS_ARGS("openssl", "s_client", "-verify_return_error", "-verify_ip",
                                        "127.0.0.1", "-CAfile", db_tls_ca_file(db), "-connect",
                                        db_tls_uri(db, 1) + strlen("rediss://")));
    ck_assert_msg(rc == 0, "%s", openssl.errors);
}
END_TEST

START_TEST(test_concurrent_sets_are_independent)
{
    char first[PATH_SIZE];
    struct db *other;

    db = create_db(DB_PROCESS, NODES);
    (void)memcpy(first, directory, sizeof first);
    make_directory();
    other = create_db(DB_PROCESS, NODES);
    OK(db_reset(db, PERSIST_NONE));
    ck_assert_int_eq(db_reset(other, PERSIST_NONE), 0);
    OK(db_execute(db, 1, "SET key value"));
    ck_assert_uint_eq(db_clean_up_dead_runs(stderr), 0); /* both are alive */
    db_free(other);
    db_remove_directory(directory);
    (void)memcpy(directory, first, sizeof directory);
    assert_text(1, "GET key", "value");
    ck_assert_int_eq(db_state(db, NODES), NODE_UP);
}
END_TEST

/* Start servers in a child process and kill it. Store its run directory in `left`. */
static void create_dead_run(enum db_kind kind, char left[PATH_SIZE])
{
    int from[2];
    pid_t pid;

    ck_assert_int_eq(pipe(from), 0);
    pid = fork();
    if (pid == 0) {
        make_directory();
        db = create_db(kind, 2);
        if (db_reset(db, PERSIST_NONE) != 0 ||
            write(from[1], directory, sizeof directory) != (ssize_t)sizeof directory)
            _exit(1);
        (void)pause();
        _exit(0);
    }
    ck_assert_int_gt(pid, 0);
    (void)close(from[1]);
    ck_assert_int_eq(read(from[0], left, PATH_SIZE), PATH_SIZE);
    (void)close(from[0]);
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
}

/* Wait until `wanted` servers of the run remain. */
static void await_alive(const char *left, unsigned wanted)
{
    for (int i = 0; i < 500 && owner_count_servers(left) != wanted; i++)
        ck_assert(subprocess_pause(10));
    ck_assert_uint_eq(owner_count_servers(left), wanted);
}

static unsigned run_cleanup(char *log, size_t size)
{
    FILE *stream = fmemopen(log, size, "w");
    unsigned removed;

    ck_assert_ptr_nonnull(stream);
    log[0] = '\0';
    removed = db_clean_up_dead_runs(stream);
    (void)fclose(stream);
    return removed;
}

static pid_t start_sleeper(void)
{
    return subprocess_spawn(&(struct subprocess_options){.argv = SUBPROCESS_ARGS("sleep", "600")});
}

START_TEST(test_cleanup_removes_dead_runs)
{
    char left[PATH_SIZE], log[2048];
    pid_t sleeper = start_sleeper(), bystander = start_sleeper();
    int status;

    create_dead_run(DB_PROCESS, left);
    ck_assert_int_eq(access(left, F_OK), 0);
    ck_assert_int_eq(owner_record_server(left, sleeper), 0); /* simulates a surviving server */
    await_alive(left, 1);
    ck_assert_uint_eq(run_cleanup(log, sizeof log), 2);
    assert_contains(log, "removed the server process");
    assert_contains(log, left);
    ck_assert_int_ne(access(left, F_OK), 0);
    ck_assert_int_eq(access(directory, F_OK), 0); /* the live run is untouched */
    ck_assert_int_eq(waitpid(sleeper, &status, 0), sleeper);
    ck_assert(WIFSIGNALED(status));
    ck_assert_int_eq(waitpid(bystander, &status, WNOHANG), 0);
    ck_assert_int_eq(kill(bystander, SIGKILL), 0);
    ck_assert_int_eq(waitpid(bystander, NULL, 0), bystander);
    ck_assert_uint_eq(run_cleanup(log, sizeof log), 0);
}
END_TEST

START_TEST(test_cleanup_spares_a_reused_pid)
{
    char left[PATH_SIZE], line[PATH_SIZE], path[PATH_SIZE + 16], log[2048];
    pid_t bystander = start_sleeper();
    FILE *owner;

    create_dead_run(DB_PROCESS, left);
    (void)snprintf(path, sizeof path, "%s/owner", left);
    owner = fopen(path, "a");
    ck_assert_ptr_nonnull(owner);
    (void)snprintf(line, sizeof line, "server %ld 12345\n", (long)bystander);
    ck_assert_int_ge(fputs(line, owner), 0);
    (void)fclose(owner);
    await_alive(left, 0);
    ck_assert_uint_eq(run_cleanup(log, sizeof log), 1); /* the directory */
    ck_assert_int_eq(waitpid(bystander, NULL, WNOHANG), 0);
    ck_assert_int_eq(kill(bystander, SIGKILL), 0);
    ck_assert_int_eq(waitpid(bystander, NULL, 0), bystander);
}
END_TEST

START_TEST(test_cleanup_removes_containers)
{
    char left[PATH_SIZE], log[4096];

    REQUIRE_TIER(TEST_TIER_FULL);
    if (!docker_is_running())
        SKIP("Docker is not running");
    create_dead_run(DB_DOCKER, left);
    ck_assert_uint_ge(run_cleanup(log, sizeof log), 4); /* two containers, network, directory */
    assert_contains(log, "removed the container redlock-chaos-");
    assert_contains(log, "removed the network redlock-chaos-");
    ck_assert_int_ne(access(left, F_OK), 0);
    ck_assert_uint_eq(run_cleanup(log, sizeof log), 0);
}
END_TEST

START_TEST(test_shared_directory_is_rejected)
{
    char base[PATH_SIZE + 64], text[512] = "", path[PATH_SIZE];

    (void)snprintf(base, sizeof base, "%s/redlock-chaos-%ld", tmp, (long)geteuid());
    ck_assert_int_eq(chmod(base, 0777), 0);
    ck_assert_int_eq(db_create_directory(path, sizeof path, text, sizeof text), -1);
    assert_contains(text, "TMPDIR");
    ck_assert_int_eq(chmod(base, 0700), 0);
}
END_TEST

static void assert_refused(const struct db_options *options, const char *wanted)
{
    char text[1024] = "";

    ck_assert_ptr_null(db_new(options, text, sizeof text));
    assert_contains(text, wanted);
}

START_TEST(test_invalid_options_are_reported)
{
    struct db_options options = {
        .kind = DB_PROCESS, .nodes = 1, .directory = directory, .server = "/no/such/server"};

    assert_refused(&options, "/no/such/server");
    options.server = "true";
    assert_refused(&options, "not a Redis or Valkey server");
    options.server = NULL;
    options.nodes = 0;
    assert_refused(&options, "nodes");
    options.nodes = 1;
    options.directory = "/no/such/directory";
    assert_refused(&options, "/no/such/directory");
}
END_TEST

START_TEST(test_missing_programs_are_reported)
{
    struct db_options options = {.kind = DB_PROCESS, .nodes = 1, .directory = directory};
    char *path = strdup(getenv("PATH"));

    ck_assert_int_eq(setenv("PATH", tmp, 1), 0);
    assert_refused(&options, "tools/scripts/install-deps.sh");
    options.kind = DB_DOCKER;
    assert_refused(&options, "--runtime process");
    options.kind = DB_AUTO;
    assert_refused(&options, "Docker is not available");
    ck_assert_int_eq(setenv("PATH", path, 1), 0);
    free(path);
}
END_TEST

/* The wrapper simulates a statically linked server. */
START_TEST(test_uncontrollable_clock_is_reported)
{
    static const char script[] = "#!/bin/sh\nunset LD_PRELOAD\nexec redis-server \"$@\"\n";
    char path[PATH_SIZE + 16], text[512];
    struct db_options options = {
        .kind = DB_PROCESS, .nodes = 1, .directory = directory, .server = path};

    (void)snprintf(path, sizeof path, "%s/server", tmp);
    ck_assert_int_eq(fs_write(path, 0755, script, sizeof script - 1), 0);
    db = db_new(&options, text, sizeof text);
    ck_assert_msg(db != NULL, "%s", text);
    ck_assert_int_eq(db_reset(db, PERSIST_NONE), -1);
    assert_contains(db_error(db), "clock");
}
END_TEST

START_TEST(test_startup_failure_includes_the_log)
{
    static const char *const arguments[] = {"--no-such-option", "1", NULL};
    struct db_options options = {.kind = DB_PROCESS, .nodes = 1, .arguments = arguments};
    char error[1024];

    db = db_new(&options, error, sizeof error);
    ck_assert_msg(db != NULL, "%s", error);
    ck_assert_int_eq(db_reset(db, PERSIST_NONE), -1);
    assert_contains(db_error(db), "no-such-option");
}
END_TEST

static void on_alarm(int signal)
{
    (void)signal;
    subprocess_interrupt();
}

static int interrupted_child(void)
{
    struct sigaction action = {.sa_handler = on_alarm};

    db = create_db(DB_PROCESS, 2);
    if (db_reset(db, PERSIST_NONE) != 0 || db_kill(db, 1) != 0 ||
        sigaction(SIGALRM, &action, NULL) != 0 || ualarm(50000, 0) != 0)
        return 1;
    /* The primary is down, so only the interrupt ends the wait for the sync. */
    if (db_replicate(db, 2, 1) != -1 || strcmp(db_error(db), "interrupted") != 0)
        return 2;
    if (db_reset(db, PERSIST_NONE) != -1)
        return 3;
    if (db_count_leftovers(db) != 0)
        return 4;
    db_free(db);
    return 0;
}

/* An interrupt is permanent, so the test uses a child process. */
START_TEST(test_interrupt_ends_waits)
{
    pid_t pid = fork();
    int status = 0;

    if (pid == 0)
        _exit(interrupted_child());
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert(WIFEXITED(status));
    ck_assert_int_eq(WEXITSTATUS(status), 0);
}
END_TEST

static TCase *add_case(Suite *suite, const char *name, int seconds)
{
    TCase *tcase = tcase_create(name);

    tcase_set_timeout(tcase, seconds);
    tcase_add_checked_fixture(tcase, setup, teardown);
    suite_add_tcase(suite, tcase);
    return tcase;
}

int main(void)
{
    Suite *suite = suite_create("db");
    TCase *process = add_case(suite, "process", 120), *left = add_case(suite, "cleanup", 60);
    TCase *missing = add_case(suite, "missing", 120), *docker = add_case(suite, "docker", 500);
    int status;

    (void)snprintf(tmp, sizeof tmp, "/tmp/redlock-test-XXXXXX");
    if (mkdtemp(tmp) == NULL || setenv("TMPDIR", tmp, 1) != 0)
        return EXIT_FAILURE;
    tcase_add_loop_test(process, test_local_backend, 0, CHECK_COUNT);
    tcase_add_loop_test(process, test_node_count_and_replicas_vary_between_resets, DB_PROCESS,
                        DB_PROCESS + 1);
    tcase_add_loop_test(docker, test_node_count_and_replicas_vary_between_resets, DB_DOCKER,
                        DB_DOCKER + 1);
    tcase_add_test(process, test_tls_certificate_is_valid);
    tcase_add_test(process, test_concurrent_sets_are_independent);
    tcase_add_test(process, test_startup_failure_includes_the_log);
    tcase_add_test(process, test_interrupt_ends_waits);
    tcase_add_test(left, test_cleanup_removes_dead_runs);
    tcase_add_test(left, test_cleanup_spares_a_reused_pid);
    tcase_add_test(left, test_shared_directory_is_rejected);
    tcase_add_test(missing, test_invalid_options_are_reported);
    tcase_add_test(missing, test_missing_programs_are_reported);
    tcase_add_test(missing, test_uncontrollable_clock_is_reported);
    tcase_add_test(docker, test_docker_backend);
    tcase_add_test(docker, test_cleanup_removes_containers);
    status = test_run_suite(suite);
    (void)db_clean_up_dead_runs(stderr); /* left by failed tests */
    (void)fs_remove(tmp);
    return status;
}
