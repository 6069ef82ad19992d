/*
 * Runs redlock-bench briefly on real servers. The tests check its behaviour, never its timings.
 */
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/subprocess.h"
#include "locking.h"
#include "servers.h"
#include "support.h"

#define START(...)                                                                                 \
    subprocess_start(&bench,                                                                       \
                     SUBPROCESS_ARGS(BENCH_PATH, "--rounds=1", "--duration=5ms", __VA_ARGS__))
#define THREE_NODES "--node", servers_uri(0), "--node", servers_uri(1), "--node", servers_uri(2)
#define FIVE_NODES THREE_NODES, "--node", servers_uri(3), "--node", servers_uri(4)

static struct subprocess bench;

/* Wait for the program. Check its exit status, and that it prints no password. */
static void finish_with(int status)
{
    (void)subprocess_finish(&bench, 120000, false);
    ck_assert_msg(bench.status == status, "exit status %d: %s", bench.status, bench.errors);
    ck_assert_ptr_null(strstr(bench.output, "secret"));
    ck_assert_ptr_null(strstr(bench.errors, "secret"));
}

static void assert_contains(const char *text, const char *part)
{
    ck_assert_msg(strstr(text, part) != NULL, "'%s' is missing from: %.2000s", part, text);
}

static const char *uri_with_password(const char *password)
{
    static char uri[64];

    (void)snprintf(uri, sizeof uri, "redis://bench:%s@%s", password, servers_address(0));
    (void)servers_command(0, "ACL", "SETUSER", "bench", "on", ">secret", "+@all", "~*", NULL);
    return uri;
}

/* Read the start of one of the program's files in /proc. Return its length. */
static size_t read_proc_file(const char *name, char text[1024])
{
    char path[64];

    (void)snprintf(path, sizeof path, "/proc/%d/%s", bench.pid, name);

    FILE *file = fopen(path, "r");

    ck_assert_ptr_nonnull(file);

    size_t len = fread(text, 1, 1024, file);

    (void)fclose(file);
    return len;
}

static const char *three_node_list(void)
{
    static char list[256];

    (void)snprintf(list, sizeof list, "%s,%s %s", servers_uri(0), servers_uri(1), servers_uri(2));
    return list;
}

START_TEST(test_all_workloads_run_on_temporary_servers)
{
    char directory[] = "/tmp/redlock-bench-test.XXXXXX";
    struct subprocess find;

    REQUIRE_TIER(TEST_TIER_CI);
    ck_assert_int_eq(setenv("TMPDIR", mkdtemp(directory), 1), 0);
    START("--nodes=3", "--workers=3", "--waiters=20", "--locks=20", "--ttl=5s");
    finish_with(0);
    ck_assert_int_eq(unsetenv("TMPDIR"), 0);
    ck_assert_ptr_null(strstr(bench.errors, "skipped"));
    assert_contains(bench.output, "\nfenced: ");
    assert_contains(bench.output, "\ncluster: ");
    assert_contains(bench.output, "commands, 20 clients");
    assert_contains(bench.output, "extra connections");
    assert_contains(bench.output, "locks kept                    20.00      20.00");
    /* This removes the directory only if the run has left nothing but the launcher's lock file. */
    ck_assert_int_eq(subprocess_run(&find, 60000,
                                    SUBPROCESS_ARGS("find", directory, "(", "-type", "d", "-o",
                                                    "-name", "lock", ")", "-delete")),
                     0);
}
END_TEST

/* A measurement lasts 2.5 s, in which Sentinels would normally ping and publish. */
START_TEST(test_fleet_counts_only_what_its_clients_send)
{
    REQUIRE_TIER(TEST_TIER_CI);
    START("--json", "--workers=2", "--duration=250ms", "--ttl=1m", "fleet");
    finish_with(0);

    json_t *document = json_loads(bench.output, 0, NULL);
    json_t *metrics = json_object_get(document, "metrics");

    ck_assert_uint_eq(json_array_size(metrics), 12);
    for (size_t i = 0; i < json_array_size(metrics); i++) {
        const char *name;
        double value;

        ck_assert_int_eq(
            json_unpack(json_array_get(metrics, i), "{ss sf}", "metric", &name, "value", &value),
            0);
        if (strstr(name, "holding: nodes") != NULL) /* health samples, but no renewal yet */
            ck_assert_msg(value > 0, "%s is 0", name);
        if (strstr(name, "idle: ") != NULL)
            ck_assert_msg(value == 0, "%s is %g", name, value);
    }
    json_decref(document);
}
END_TEST

/* A delay is a lower bound on any machine. */
START_TEST(test_rtt_delays_the_library_and_the_baseline)
{
    double library_us, baseline_us;

    servers_start(1);
    START("--node", servers_uri(0), "--json", "--rtt=20ms", "cycle");
    finish_with(0);

    json_t *document = json_loads(bench.output, 0, NULL);

    ck_assert_int_eq(json_unpack(document, "{s[{sf sf}]}", "metrics", "value", &library_us,
                                 "baseline", &baseline_us),
                     0);
    ck_assert(library_us >= 40000 && baseline_us >= 40000);
    json_decref(document);
}
END_TEST

/* Return false after reporting a skip. */
static bool build_redsync(void)
{
    if (!test_require_tier(TEST_TIER_CI)) /* the default tier does not install Go */
        return false;
    if (subprocess_run(&bench, 60000,
                       SUBPROCESS_ARGS("go", "-C", REDSYNC_SOURCE, "mod", "download")) != 0) {
        test_report_skip("needs Go 1.26 and the modules of redsync");
        return false;
    }
    subprocess_start(&bench, SUBPROCESS_ARGS("go", "-C", REDSYNC_SOURCE, "build", "-buildvcs=false",
                                             "-o", REDSYNC_PATH));
    (void)subprocess_finish(&bench, 360000, false);
    ck_assert_msg(bench.status == 0, "go build exited with %d: %s", bench.status, bench.errors);
    return true;
}

START_TEST(test_redsync_runs_the_same_workloads)
{
    double redsync_us;

    REQUIRE_TIER(TEST_TIER_FULL);
    if (!build_redsync())
        return;
    START("--redsync", REDSYNC_PATH, "--nodes=1", "--workers=2", "redsync-cluster");
    finish_with(0);
    assert_contains(bench.output, "cycles per second");
    servers_start(1);
    START("--node", uri_with_password("secret"), "--redsync", REDSYNC_PATH, "--ttl=1m", "--json",
          "--rtt=20ms", "--workers=2", "redsync-cycle", "redsync-threads", "redsync-one-key",
          "redsync-eager", "redsync-handover");
    finish_with(0);

    json_t *document = json_loads(bench.output, 0, NULL);

    ck_assert_int_eq(json_unpack(document, "{s[{sf}]}", "metrics", "baseline", &redsync_us), 0);
    ck_assert(redsync_us >= 40000);
    json_decref(document);
    assert_contains(bench.output, "from redsync");
    assert_contains(servers_command(0, "INFO", "commandstats", NULL), "cmdstat_evalsha:");
}
END_TEST

/* tools/bench/redsync.h describes the requests. Both libraries lock the keys "shared:0" to
 * "shared:11". */
START_TEST(test_redsync_and_the_library_exclude_each_other_on_every_shard)
{
    enum {
        SHARDS = 3,
        KEYS = 12
    };
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    struct lock_request request = lock_request(UNREACHED_MS, 0);
    redlock_lock *locks[KEYS];
    redlock_client *client;
    char keys[KEYS][16], word[32];
    FILE *replies;
    int fds[2];
    pid_t pid;

    REQUIRE_VERSION(_i);
    if (!build_redsync())
        return;
    servers_start_cluster(SHARDS, 0);
    options.prefix = "shared:";
    client = new_client(servers_uris(), 1, &options);
    for (int i = 0; i < KEYS; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "%d", i);
        locks[i] = acquire_key(client, keys[i], &request);
    }
    for (int i = 0; i < SHARDS; i++)
        ck_assert_str_ne(servers_command(i, "DBSIZE", NULL), "0");

    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
    pid = subprocess_spawn(&(struct subprocess_options){.argv = SUBPROCESS_ARGS(REDSYNC_PATH),
                                                        .stdin_fd = fds[1],
                                                        .stdout_fd = fds[1],
                                                        .stderr_fd = STDERR_FILENO});
    ck_assert_int_gt(pid, 0);
    (void)close(fds[1]);
    replies = fdopen(fds[0], "r");
    servers_reset_counts();
    (void)dprintf(fds[0], "shared: 600000000000 1 %s acquire %d\n", servers_uri(1), KEYS);
    for (int i = 0; i < SHARDS; i++) /* redsync keeps trying */
        AWAIT_WITHIN(60000, servers_count(i, "set") > 2 * KEYS);
    assert_rc(redlock_release_all(locks, KEYS, test_error()), REDLOCK_OK);

    for (int i = 0; i < KEYS; i++)
        ck_assert_int_eq(fscanf(replies, "%31s", word), 1);
    for (int i = 0; i < KEYS; i++) {
        assert_rc(try_key(client, keys[i], &request), REDLOCK_BUSY);
        (void)dprintf(fds[0], "release %d\n", i);
        ck_assert_int_eq(fscanf(replies, "%31s", word), 1);
        assert_rc(try_key(client, keys[i], &request), REDLOCK_OK);
    }
    subprocess_kill(pid);
    (void)fclose(replies);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_unusable_redsync_program_is_reported)
{
    servers_start(1);
    START("--node", servers_uri(0), "--redsync=/nonexistent", "redsync-cycle");
    finish_with(69);
    assert_contains(bench.errors, "cannot start /nonexistent");
    START("--node", servers_uri(0), "--redsync=true", "redsync-handover");
    finish_with(69);
    assert_contains(bench.errors, "true ended without a reply");
    ck_assert_str_eq(bench.output, "");
}
END_TEST

START_TEST(test_own_servers_keep_their_data)
{
    servers_start(3);
    (void)servers_command(0, "SET", "cached", "value", NULL);
    START("--node", three_node_list(), "--json", "--workers=2", "cycle", "event-loop", "fenced",
          "minority-down", "cluster", "fleet");
    finish_with(0);

    json_t *document = json_loads(bench.output, 0, NULL);
    const char *reason;
    double ratio;
    int complete;

    ck_assert_int_eq(json_unpack(document, "{sb s{ss} s[{sf}]}", "complete", &complete, "skipped",
                                 "fenced", &reason, "metrics", "ratio", &ratio),
                     0);
    ck_assert(complete && ratio > 0);
    assert_contains(reason, "counters");
    assert_contains(bench.errors, "skipped cluster: it starts its own cluster");
    assert_contains(bench.errors, "skipped fleet: ");
    json_decref(document);
    ck_assert_str_eq(servers_command(0, "GET", "cached", NULL), "value");
    ck_assert_str_eq(servers_command(0, "DBSIZE", NULL), "1");
}
END_TEST

START_TEST(test_baseline_prefers_a_native_release)
{
    servers_start(1);
    /* UNLINK deletes the key and replies like DELIFEQ, which older servers lack. */
    if (servers_command(0, "DELIFEQ", "key", "value", NULL)[0] == '-')
        servers_start_with(1, SUBPROCESS_ARGS("--rename-command", "UNLINK", "DELIFEQ"));
    servers_reset_counts();
    START("--node", servers_uri(0), "cycle");
    finish_with(0);
    ck_assert_int_gt(servers_count(0, "unlink") + servers_count(0, "delifeq"), 1);
}
END_TEST

static long count_keys(void)
{
    long count = 0;

    for (int i = 0; i < servers_total(); i++)
        count += atol(servers_command(i, "DBSIZE", NULL));
    return count;
}

START_TEST(test_check_fails_when_a_threshold_is_missed)
{
    REQUIRE_TIER(TEST_TIER_CI);
    servers_start(5);
    START(FIVE_NODES, "renewal", "--locks=2", "--ttl=4s", "--check");
    AWAIT(count_keys() > 5 + 2); /* Both locks have a quorum. */
    for (int i = 0; i < 5; i++)
        (void)servers_command(i, "ACL", "SETUSER", "default", "resetkeys", NULL);
    finish_with(1);
    assert_contains(bench.output, "MISSED");
}
END_TEST

static const char *const without_thresholds[] = {"--nodes=3", "--workers=15", "--waiters=999",
                                                 "--rtt=1ms", "--node=redis://127.0.0.1:1"};

START_TEST(test_check_refuses_options_that_switch_thresholds_off)
{
    START("--check", without_thresholds[_i], "cycle");
    finish_with(64);
    assert_contains(
        bench.errors,
        "--check has thresholds only for 5 nodes, 16 workers, 1000 waiters and no --rtt");
}
END_TEST

START_TEST(test_check_does_not_pass_without_checking)
{
    servers_start(5);
    START(FIVE_NODES, "--check", "single-node");
    finish_with(64);
    assert_contains(bench.errors, "found no threshold");
    START(FIVE_NODES, "--check", "fenced");
    finish_with(69);
    assert_contains(bench.errors, "cannot check fenced: it would leave");
}
END_TEST

START_TEST(test_interrupt_releases_locks_and_prints_finished_rounds)
{
    char arguments[1024];

    servers_start(1);
    START("--node", uri_with_password("secret"), "--json", "--ttl=10m", "--locks=7", "cycle",
          "renewal");
    AWAIT(strcmp(servers_command(0, "DBSIZE", NULL), "7") == 0);
    ck_assert_ptr_null(memmem(arguments, read_proc_file("cmdline", arguments), "secret", 6));
    ck_assert_int_eq(kill(bench.pid, SIGINT), 0);
    finish_with(130);
    assert_contains(bench.output, "\"complete\": false");
    assert_contains(bench.output, "median cycle");
    ck_assert_ptr_null(strstr(bench.output, "locks kept"));
    ck_assert_str_eq(servers_command(0, "DBSIZE", NULL), "0");
}
END_TEST

START_TEST(test_unusable_servers_are_reported)
{
    servers_start(1);
    START("--node", uri_with_password("wrong-secret"));
    finish_with(69);
    assert_contains(bench.errors, "WRONGPASS");
    START("--node", servers_refused());
    finish_with(69);
    assert_contains(bench.errors, "refused");
    (void)servers_command(0, "CONFIG", "SET", "maxmemory", "1", NULL);
    START("--node", servers_uri(0), "event-loop");
    finish_with(69);
    assert_contains(bench.errors, "OOM");
    ck_assert_str_eq(bench.output, "");
}
END_TEST

static const char *const usage_errors[][2] = {
    {"redis://:secret@host", "unknown workload"},
    {"--password=secret", "unknown option '--password'"},
    {"--nodes=redis://:secret@host", "--nodes must be a number"},
    {"--workers=129", "from 1 to 128"},
    {"--duration=5", "such as 5s"},
    {"--ttl", "--ttl needs a value"},
    {"redsync-cycle", "need --redsync"},
};

START_TEST(test_usage_error_names_its_cause)
{
    START(usage_errors[_i][0]);
    finish_with(64);
    assert_contains(bench.errors, usage_errors[_i][1]);
}
END_TEST

START_TEST(test_help_lists_the_workloads)
{
    START("--help");
    finish_with(0);
    assert_contains(bench.output, "one-key-clients");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("program");
    TCase *tcase = tcase_create("program");

    tcase_add_checked_fixture(tcase, NULL, servers_stop);
    tcase_set_timeout(tcase, 480);
    tcase_add_test(tcase, test_all_workloads_run_on_temporary_servers);
    tcase_add_test(tcase, test_fleet_counts_only_what_its_clients_send);
    tcase_add_test(tcase, test_rtt_delays_the_library_and_the_baseline);
    tcase_add_test(tcase, test_redsync_runs_the_same_workloads);
    tcase_add_loop_test(tcase, test_redsync_and_the_library_exclude_each_other_on_every_shard, 0,
                        SERVERS_VERSIONS);
    tcase_add_test(tcase, test_unusable_redsync_program_is_reported);
    tcase_add_test(tcase, test_own_servers_keep_their_data);
    tcase_add_test(tcase, test_baseline_prefers_a_native_release);
    tcase_add_test(tcase, test_check_fails_when_a_threshold_is_missed);
    tcase_add_test(tcase, test_interrupt_releases_locks_and_prints_finished_rounds);
    tcase_add_test(tcase, test_unusable_servers_are_reported);
    tcase_add_loop_test(tcase, test_usage_error_names_its_cause, 0,
                        sizeof usage_errors / sizeof usage_errors[0]);
    tcase_add_test(tcase, test_help_lists_the_workloads);
    tcase_add_loop_test(tcase, test_check_refuses_options_that_switch_thresholds_off, 0,
                        sizeof without_thresholds / sizeof without_thresholds[0]);
    tcase_add_test(tcase, test_check_does_not_pass_without_checking);
    suite_add_tcase(suite, tcase);
    return test_run_suite(suite);
}
