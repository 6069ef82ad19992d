/* redlock wait-ready in virtual time. With the tests' timeouts, the owners get 40 minutes. */
#include <check.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"
#include "virtual_time.h"

enum {
    N = 3
};

#define OWNERS_NOTICE "waiting 40 m 1 s for owners"

static struct driver driver;

static void set_up(void)
{
    servers_start(N);
    virtual_time_set_up();
}

/* Move the clock in steps that are shorter than the timeouts, and expect the command to keep
 * checking the nodes. */
static void keep_waiting_for(int minutes)
{
    for (; minutes > 0; minutes -= 8) {
        long checks;

        virtual_time_advance(8 * MINUTE_NS);
        checks = servers_count(N - 1, "pttl");
        WAIT_UNTIL(servers_count(N - 1, "pttl") > checks + 1);
    }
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
    driver_expect_times(&driver, OWNERS_NOTICE, 2);
    keep_waiting_for(32);
    virtual_time_advance(9 * MINUTE_NS);
    ck_assert_int_eq(driver_wait(&driver), 0);
    driver_assert_output(&driver, "the next node may be restarted");
}
END_TEST

START_TEST(test_quarantine_is_started_and_fencing_state_is_awaited)
{
    servers_kill(0);
    servers_restart(0);
    servers_command(0, "ACL", "SETUSER", "default", "-zadd", NULL);
    START(&driver, "wait-ready");
    WAIT_UNTIL(servers_marker(0)[0] != '\0');
    driver_expect(&driver, "waiting for 127.0.0.1");
    keep_waiting_for(24);
    driver_expect(&driver, "its fencing state is being restored");
    ck_assert_int_eq(driver_count(driver.err.bytes, OWNERS_NOTICE), 0);
    servers_command(0, "ACL", "SETUSER", "default", "+zadd", NULL);
    keep_waiting_for(8);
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
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"ready\":0"), 1);
    driver_assert_output(&driver, "refused");
}
END_TEST

START_TEST(test_a_node_that_refuses_writes_is_not_ready)
{
    servers_command(0, "CONFIG", "SET", "min-replicas-to-write", "1", NULL);
    START(&driver, "wait-ready");
    driver_expect(&driver, "waiting ");
    driver_expect(&driver, "\n");
    driver_assert_output(&driver, "NOREPLICAS");
    ck_assert_int_eq(driver_count(driver.err.bytes, OWNERS_NOTICE), 0);
    servers_command(0, "CONFIG", "SET", "min-replicas-to-write", "0", NULL);
    driver_expect(&driver, OWNERS_NOTICE);
}
END_TEST

START_TEST(test_lost_fencing_state_of_a_majority_has_a_remedy)
{
    for (int i = 0; i < 2; i++)
        servers_command(i, "DEL", "libredlock:epoch", NULL);
    ck_assert_int_eq(RUN(&driver, "wait-ready", "--timeout", "1"), NO_QUORUM);
    driver_assert_output(&driver, "init --recover-fencing");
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
    tcase_add_test(tests, test_quarantine_is_started_and_fencing_state_is_awaited);
    tcase_add_test(tests, test_timeout_names_the_nodes_that_are_not_ready);
    tcase_add_test(tests, test_a_node_that_refuses_writes_is_not_ready);
    tcase_add_test(tests, test_lost_fencing_state_of_a_majority_has_a_remedy);
    tcase_add_test(tests, test_a_wrong_password_ends_the_wait);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
