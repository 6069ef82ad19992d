/* redlock wait-ready in virtual time. With the tests' timeouts, the owners get 40 minutes. */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"
#include "virtual_time.h"

enum {
    N = 3
};

#define OWNER "0123456789abcdef0123456789abcdef:redlock:owner"
#define PREVIOUS_OWNER "fedcba9876543210fedcba9876543210:redlock:previous"
#define OWNERS_NOTICE "for owners to confirm"

static struct driver driver, other;

static void set_up(void)
{
    servers_start(N);
    virtual_time_set_up();
}

/* Wait until the command has sent `count` more reads, at most two for each check, or has ended. */
static void await_reads(long count)
{
    long before = servers_count(N - 1, "pttl");

    WAIT_UNTIL(servers_count(N - 1, "pttl") >= before + count || !driver_is_alive(driver.pid));
}

/* Move the clock in steps that are shorter than the timeouts, and expect the command to keep
 * checking the nodes. */
static void keep_waiting_for(int minutes)
{
    for (; minutes > 0; minutes -= 8) {
        virtual_time_advance(8 * MINUTE_NS);
        await_reads(2);
    }
    await_reads(2);
    ck_assert_msg(driver_is_alive(driver.pid), "wait-ready ended too early");
}

/* Expect the command to report `reason`, and to outwait the owners' time because of it. */
static void expect_obstacle(const char *reason)
{
    driver_expect(&driver, reason);
    keep_waiting_for(48);
}

/* Expect the command to announce the owners' time `notices` times, and to succeed at its end. */
static void expect_success(int notices)
{
    driver_expect_times(&driver, OWNERS_NOTICE, notices);
    keep_waiting_for(32);
    virtual_time_advance(9 * MINUTE_NS);
    ck_assert_int_eq(driver_wait(&driver), 0);
}

static void set_key(int i, const char *key, const char *value)
{
    ck_assert_str_eq(servers_command(i, "SET", key, value, "EX", "600", NULL), "OK");
}

START_TEST(test_a_restart_starts_the_wait_for_owners_again)
{
    unsetenv("REDLOCK_MAX_TTL");
    START(&driver, "wait-ready");
    driver_expect(&driver, OWNERS_NOTICE);
    keep_waiting_for(16);
    driver_stop_process(driver.pid); /* so that it never sees the node down */
    servers_kill(0);
    servers_restart(0);
    kill(driver.pid, SIGCONT);
    expect_success(2);
    driver_assert_output(&driver, "the next node may be restarted");
    WAIT_UNTIL(strcmp(servers_command(0, "KEYS", "redlock-wait-ready*", NULL), "") == 0);
}
END_TEST

/* The last iteration is a new deployment. */
START_TEST(test_quarantine_is_started_and_awaited)
{
    for (int i = 0; i < _i; i++) {
        servers_kill(i);
        servers_restart(i);
    }
    START(&driver, "wait-ready");
    for (int i = 0; i < _i; i++)
        WAIT_UNTIL(servers_marker(i)[0] != '\0');
    driver_expect(&driver, "waiting for 127.0.0.1");
    keep_waiting_for(8);
    ck_assert_int_eq(driver_count(driver.err.bytes, OWNERS_NOTICE), 0);
    keep_waiting_for(16);
    driver_expect(&driver, OWNERS_NOTICE);
    kill(driver.pid, SIGINT);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    driver_assert_output(&driver, "do not restart another node");
}
END_TEST

START_TEST(test_timeout_names_the_nodes_that_are_not_ready)
{
    ck_assert_int_eq(RUN(&driver, "wait-ready", "--timeout", "0"), NO_QUORUM);
    driver_assert_output(&driver, "raise --timeout");
    servers_kill(0);
    ck_assert_int_eq(RUN(&driver, "wait-ready", "--timeout", "0", "--json"), NO_QUORUM);
    driver_assert_output(&driver, "\"result\":\"timed_out\"");
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"ready\":false"), 1);
    driver_assert_output(&driver, "refused");
}
END_TEST

/* The faults affect the first `count` nodes, and begin before or during the owners' time. */
static const struct {
    const char *setting, *reason;
    int count;
    bool is_late;
} refusals[] = {{"min-replicas-to-write", "NOREPLICAS", 1, false},
                {"maxmemory", "OOM", 1, true},
                {"maxmemory", "OOM", N, false}};

START_TEST(test_a_node_that_refuses_writes_is_not_ready)
{
    if (refusals[_i].is_late) {
        START(&driver, "wait-ready");
        driver_expect(&driver, OWNERS_NOTICE);
    }
    for (int i = 0; i < refusals[_i].count; i++)
        servers_command(i, "CONFIG", "SET", refusals[_i].setting, "1", NULL);
    if (!refusals[_i].is_late)
        START(&driver, "wait-ready");
    expect_obstacle(refusals[_i].reason);
    for (int i = 0; i < refusals[_i].count; i++)
        servers_command(i, "CONFIG", "SET", refusals[_i].setting, "0", NULL);
    expect_success(refusals[_i].is_late ? 2 : 1);
}
END_TEST

/* The loop covers a rule on one node, and on all of them. */
START_TEST(test_a_denied_test_lock_ends_the_wait)
{
    for (int i = 0; i < (_i == 0 ? 1 : N); i++)
        servers_command(i, "ACL", "SETUSER", "default", "resetkeys", "~libredlock:*", NULL);
    ck_assert_int_eq(RUN(&driver, "wait-ready"), MISCONFIGURED);
    driver_assert_output(&driver, "permission denied");
    driver_assert_output(&driver, "NOPERM");
}
END_TEST

START_TEST(test_a_node_that_is_down_or_a_replica_is_not_ready)
{
    if (_i == 0)
        servers_kill(0);
    else
        servers_command(0, "REPLICAOF", "127.0.0.1", "1", NULL);
    START(&driver, "wait-ready");
    expect_obstacle(_i == 0 ? "refused" : "replica");
}
END_TEST

START_TEST(test_a_flush_during_the_owners_time_is_noticed)
{
    START(&driver, "wait-ready");
    driver_expect(&driver, OWNERS_NOTICE);
    servers_command(0, "FLUSHALL", NULL);
    driver_expect(&driver, "may have lost a lock");
    WAIT_UNTIL(servers_marker(0)[0] != '\0');
    await_reads(3); /* The quarantine starts when the command has read the marker. */
    keep_waiting_for(16);
    expect_success(2);
}
END_TEST

/* Node 0 came back empty, or from a snapshot. */
START_TEST(test_a_node_that_lacks_a_held_lock_is_not_ready)
{
    for (int i = 0; i < N; i++) {
        set_key(i, "app:whole", OWNER);
        if (i > 0 || _i == 1)
            set_key(i, "app:k", i > 0 ? OWNER : PREVIOUS_OWNER);
    }
    set_key(0, "outside the prefix", OWNER);
    START(&driver, "wait-ready", "--prefix", "app:");
    expect_obstacle("it lacks the lock 'k'");
    driver_assert_output(&driver, servers_address(0));
    ck_assert_ptr_null(strstr(driver.err.bytes, servers_address(1)));
    set_key(0, "app:k", OWNER);
    expect_success(1);
}
END_TEST

START_TEST(test_two_nodes_are_compared)
{
    char address[128];

    unsetenv("REDLOCK_MAX_TTL");
    driver_set_nodes(ARGS(servers_uri(0), servers_uri(1)), 2);
    set_key(1, "k", OWNER);
    ck_assert_int_eq(RUN(&driver, "wait-ready", "--timeout", "0", "--json"), NO_QUORUM);
    driver_assert_output(&driver, "it has a leftover key 'k'");
    (void)snprintf(address, sizeof address, "\"address\":\"%s\"", servers_address(1));
    driver_assert_output(&driver, address);
}
END_TEST

/* The sum of the reconnect backoff, the connect timeout, and three rounds with their pauses. */
START_TEST(test_owners_get_time_for_the_pauses_between_rounds)
{
    ck_assert_int_eq(RUN(&driver, "wait-ready", "--timeout", "0", "--connect-timeout", "10s",
                         "--node-timeout", "10s"),
                     NO_QUORUM);
    driver_assert_output(&driver, "waiting 41.5 s for owners");
}
END_TEST

/* An owner confirms one key in the first second, 16 more in the next, and so on. */
static const struct {
    const char *count, *notice;
} lock_counts[] = {{"1", "waiting 40 m 1 s for owners"},
                   {"16", "waiting 40 m 2 s for owners"},
                   {"17", "waiting 40 m 3 s for owners"},
                   {"5000", "waiting 40 m 5 s for owners"}};

START_TEST(test_owners_of_many_locks_get_more_time)
{
    for (int i = 0; i < N; i++)
        servers_command(i, "EVAL",
                        "for i = 1, ARGV[1] do redis.call('SET', i, ARGV[2], 'EX', 600) end", "0",
                        lock_counts[_i].count, OWNER, NULL);
    ck_assert_int_eq(RUN(&driver, "wait-ready", "--timeout", "0"), NO_QUORUM);
    driver_assert_output(&driver, lock_counts[_i].notice);
}
END_TEST

/* The next owner of either key would get only the other two nodes. */
START_TEST(test_every_leftover_key_is_awaited)
{
    set_key(0, "a", PREVIOUS_OWNER);
    set_key(0, "b", PREVIOUS_OWNER);
    START(&driver, "wait-ready");
    expect_obstacle("it has a leftover key 'b'");
    servers_command(0, "DEL", "b", NULL);
    keep_waiting_for(48);
    servers_command(0, "DEL", "a", NULL);
    expect_success(1);
}
END_TEST

START_TEST(test_a_restart_repeats_the_scan)
{
    unsetenv("REDLOCK_MAX_TTL");
    for (int i = 0; i < N; i++)
        set_key(i, "k", OWNER);
    START(&driver, "wait-ready");
    driver_expect(&driver, OWNERS_NOTICE);
    driver_stop_process(driver.pid);
    servers_kill(0);
    servers_restart(0);
    kill(driver.pid, SIGCONT);
    expect_obstacle("it lacks the lock 'k'");
}
END_TEST

START_TEST(test_a_refused_scan_is_no_success)
{
    servers_command(0, "ACL", "SETUSER", "default", "-scan", NULL);
    ck_assert_int_eq(RUN(&driver, "wait-ready"), MISCONFIGURED);
    driver_assert_output(&driver, "cannot check the locks");
    driver_assert_output(&driver, "+scan");
    unsetenv("REDLOCK_MAX_TTL");
    START(&driver, "wait-ready", "--node", servers_uri(0)); /* needs no scan */
    driver_expect(&driver, OWNERS_NOTICE);
}
END_TEST

START_TEST(test_the_test_lock_uses_the_prefix)
{
    for (int i = 0; i < N; i++)
        servers_command(i, "ACL", "SETUSER", "default", "resetkeys", "~app:*", "~libredlock:*",
                        NULL);
    ck_assert_int_eq(RUN(&driver, "wait-ready"), MISCONFIGURED);
    driver_assert_output(&driver, "NOPERM");
    START(&driver, "wait-ready", "--prefix", "app:");
    expect_success(1);
}
END_TEST

/* ---- the procedures of docs/operations.md, while a job runs -------------- */

static void start_job(void)
{
    virtual_time_acquire(
        &other, ARGS("run", "--ttl", VIRTUAL_TTL, "k", "-c", "echo started; exec sleep 600"), N);
    driver_expect(&other, "started");
}

/* Run wait-ready to its end, and let the job renew its lock meanwhile. */
static void wait_ready_beside_job(void)
{
    START(&driver, "wait-ready");
    driver_expect(&driver, "waiting ");
    while (driver_is_alive(driver.pid)) {
        virtual_time_renew();
        await_reads(1);
    }
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_int_eq(servers_with_key("k"), N);
}

static void expect_job_to_hold_its_lock(void)
{
    kill(other.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&other), 128 + SIGTERM);
}

START_TEST(test_a_job_survives_a_rolling_restart)
{
    if (_i == 0)
        unsetenv("REDLOCK_MAX_TTL");
    start_job();
    for (int i = 0; i < N; i++) {
        servers_kill(i);
        servers_restart(i);
        wait_ready_beside_job();
    }
    expect_job_to_hold_its_lock();
}
END_TEST

START_TEST(test_a_wrong_password_ends_the_wait)
{
    setenv("REDLOCK_PASSWORD", DRIVER_PASSWORD, 1);
    for (int i = 0; i < N; i++)
        servers_command(i, "CONFIG", "SET", "requirepass", "another", NULL);
    ck_assert_int_eq(RUN(&driver, "wait-ready"), MISCONFIGURED);
    driver_assert_output(&driver, "authentication failed");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli wait-ready");
    TCase *tests = test_add_case(suite, "wait-ready", set_up, virtual_time_tear_down);

    tcase_add_test(tests, test_a_restart_starts_the_wait_for_owners_again);
    tcase_add_loop_test(tests, test_quarantine_is_started_and_awaited, 1, N + 1);
    tcase_add_test(tests, test_timeout_names_the_nodes_that_are_not_ready);
    tcase_add_loop_test(tests, test_a_node_that_refuses_writes_is_not_ready, 0,
                        sizeof refusals / sizeof refusals[0]);
    tcase_add_loop_test(tests, test_a_denied_test_lock_ends_the_wait, 0, 2);
    tcase_add_loop_test(tests, test_a_node_that_is_down_or_a_replica_is_not_ready, 0, 2);
    tcase_add_test(tests, test_a_flush_during_the_owners_time_is_noticed);
    tcase_add_loop_test(tests, test_a_node_that_lacks_a_held_lock_is_not_ready, 0, 2);
    tcase_add_test(tests, test_two_nodes_are_compared);
    tcase_add_test(tests, test_owners_get_time_for_the_pauses_between_rounds);
    tcase_add_loop_test(tests, test_owners_of_many_locks_get_more_time, 0, 4);
    tcase_add_test(tests, test_every_leftover_key_is_awaited);
    tcase_add_test(tests, test_a_restart_repeats_the_scan);
    tcase_add_test(tests, test_a_refused_scan_is_no_success);
    tcase_add_test(tests, test_the_test_lock_uses_the_prefix);
    tcase_add_loop_test(tests, test_a_job_survives_a_rolling_restart, 0, 2);
    tcase_add_test(tests, test_a_wrong_password_ends_the_wait);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
