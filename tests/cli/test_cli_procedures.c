/*
 * Procedures from the guides, followed in their printed order while a job holds a lock and a
 * standby waits for it. test_cli_maintenance.c has the restarts.
 */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "servers.h"
#include "support.h"
#include "worker.h"

#define KEY "app:{k}"
#define COUNTER "libredlock:token:{000627}" /* of the keys with that hash tag */
/* Its wait grows with the timeouts, which are otherwise ten minutes in these tests. */
#define WAIT_READY "wait-ready", "--node-timeout=1s", "--connect-timeout=2s"

static struct driver job, standby, driver;
static struct worker_board *board;

static void set_up(void)
{
    board = worker_board_new();
}

static void tear_down(void)
{
    worker_board_free(board);
    servers_stop();
}

static void start_nodes(int count)
{
    servers_start(count);
    driver_set_nodes(servers_uris(), (size_t)count);
}

/* Start the job with the flags of worker.h, and then the standby. Both get `option`. */
static void start_job(const char *option, const char *flags)
{
    START(&job, "run", "--ttl=10m", option, KEY, "--", worker_program(), "--worker",
          worker_board_path(), flags);
    worker_wait(board, 1);
    START(&standby, "run", "-v", "--ttl=10m", option, KEY, "--", "true");
    driver_expect(&standby, "waiting for");
}

/* Check that the job has kept its lock until now, and that the standby gets it next. */
static void finish_job(void)
{
    ck_assert_msg(driver_is_alive(standby.pid), "the standby got the lock, or gave up");
    board->stop = 1;
    ck_assert_msg(driver_wait(&job) == 0, "%.900s", job.err.bytes);
    ck_assert_msg(driver_wait(&standby) == 0, "%.900s", standby.err.bytes);
}

/* Run a shell script in which `redlock` is the command under test, and return its exit status. */
static int run_script(const char *script)
{
    setenv("CLI", REDLOCK_CLI_PATH, 1);
    setenv("DOCS", REDLOCK_SOURCE_DIR "/docs", 1);
    driver_start_program(
        &driver,
        ARGS("/bin/sh", "-ec", "redlock() { \"$CLI\" \"$@\"; }; eval \"$1\"", "sh", script), 0);
    return driver_wait(&driver);
}

/* ---- operations.md ------------------------------------------------------- */

START_TEST(test_monitoring_checks_find_one_failed_node)
{
    static const char check[] = "line=$(grep '^redlock show --json | jq' \"$DOCS/operations.md\"); "
                                "eval \"$line\"";

    REQUIRE_TIER(TEST_TIER_CI);
    start_nodes(3);
    start_job("--wait=forever", "-");
    ck_assert_int_eq(run_script(check), 0);
    ck_assert_int_eq(RUN(&driver, "doctor"), 0);
    servers_configure(0, "maxmemory", "1");
    ck_assert_int_eq(run_script(check), 0);
    ck_assert_int_eq(RUN(&driver, "doctor"), 1);
    ck_assert_int_eq(RUN(&driver, "run", "other", "--", "true"), 0);
    ck_assert_str_eq(driver.err.bytes, "");
    servers_configure(0, "maxmemory", "0");
    ck_assert_int_eq(RUN(&driver, "doctor"), 0);
    servers_kill(0);
    ck_assert_int_eq(run_script(check), 1);
    ck_assert_str_eq(driver.out.bytes, "false\n");
    ck_assert_int_eq(RUN(&driver, "doctor"), 1);
    finish_job();
}
END_TEST

/* The new server gets the old address, so the job's key must reach it before the next one fails. */
START_TEST(test_replacing_a_node_at_its_address)
{
    REQUIRE_TIER(TEST_TIER_CI);
    start_nodes(3);
    start_job("--ttl=30s", "-");
    servers_kill(0);
    sleep(30);
    servers_restart(0);
    ck_assert_int_eq(RUN(&driver, WAIT_READY), 0);
    servers_kill(1);
    ck_assert_int_eq(RUN(&driver, "acquire", KEY), BUSY);
    finish_job();
}
END_TEST

/* Servers 0 to 2 are the old list, and servers 1 to 3 the new one. */
START_TEST(test_replacing_a_node_with_a_new_list)
{
    REQUIRE_TIER(TEST_TIER_CI);
    servers_start(4);
    servers_kill(3);
    driver_set_nodes(servers_uris(), 3);
    start_job("--ttl=30s", "-");
    servers_kill(0);
    sleep(30);
    servers_restart(3);
    driver_set_nodes(servers_uris() + 1, 3);
    ck_assert_int_eq(RUN(&driver, "acquire", KEY), BUSY);
    finish_job();
    ck_assert_int_eq(RUN(&driver, WAIT_READY), 0);
}
END_TEST

/* ---- access-control.md --------------------------------------------------- */

/* Run an administrator's command and save the users. */
static void change_user(const char *rule)
{
    ck_assert_str_eq(servers_command(0, "ACL", "SETUSER", "locks", rule, NULL), "OK");
    ck_assert_str_eq(servers_command(0, "ACL", "SAVE", NULL), "OK");
}

START_TEST(test_rotating_the_password_of_the_documented_user)
{
    static char users[64];
    static const char *const arguments[] = {
        "--aclfile", users, "--appendonly", "yes", "--appendfsync", "always", NULL};
    char uri[128], path[64], replacement[64], option[128];

    driver_file("", users);
    servers_start_with(1, arguments);
    setenv("ADMIN", servers_uri(0), 1);
    ck_assert_int_eq(run_script("grep -m 1 '^ACL SETUSER locks on' \"$DOCS/access-control.md\" | "
                                "redis-cli -u $ADMIN"),
                     0);
    (void)snprintf(uri, sizeof uri, "redis://locks@%s", servers_address(0));
    driver_set_nodes(ARGS(uri), 1);
    (void)snprintf(option, sizeof option, "--password-file=%s", driver_file("password\n", path));
    start_job(option, "-");

    change_user(">new");
    ck_assert_int_eq(rename(driver_file("new\n", replacement), path), 0);
    change_user("<password");

    /* The job has to log in again, and then checks its key with a script. */
    servers_kill(0);
    servers_restart_with(0, arguments);
    WAIT_UNTIL(servers_count(0, "pexpire") > 0 || !driver_is_alive(job.pid));
    finish_job();
    unlink(path);
    unlink(users);
}
END_TEST

/* ---- strict-mode.md ------------------------------------------------------ */

START_TEST(test_raising_the_maximum_ttl)
{
    start_nodes(3);
    driver_use_strict_mode(3, "10m");
    start_job("--wait=forever", "-");
    ck_assert_int_eq(RUN(&driver, WAIT_READY, "--max-ttl", "20m"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--max-ttl", "20m", "--ttl", "10m", KEY), BUSY);
    finish_job();
    ck_assert_int_eq(RUN(&driver, "run", "--max-ttl", "20m", "--ttl", "20m", KEY, "true"), 0);
}
END_TEST

/* ---- troubleshooting.md and fencing.md ----------------------------------- */

START_TEST(test_killing_a_job_that_ignores_sigterm_frees_its_lock)
{
    start_nodes(3);
    start_job("--wait=forever", "c");
    ck_assert_int_eq(kill(job.pid, SIGTERM), 0);
    WAIT_UNTIL(board->workers[0].terms > 0);
    ck_assert_int_eq(RUN(&driver, "acquire", KEY), BUSY);
    ck_assert_int_eq(kill(board->workers[0].pid, SIGKILL), 0);
    ck_assert_int_eq(driver_wait(&job), 128 + SIGKILL);
    ck_assert_int_eq(driver_wait(&standby), 0);
}
END_TEST

START_TEST(test_deleting_a_malformed_marker_starts_a_quarantine)
{
    start_nodes(3);
    driver_use_strict_mode(3, "10m");
    start_job("--wait=forever", "-");
    servers_command(0, "SET", "libredlock:marker", "foreign", NULL);
    RUN(&driver, "show");
    driver_assert_output(&driver, "is malformed");
    servers_command(0, "DEL", "libredlock:marker", NULL);
    RUN(&driver, "show");
    driver_assert_output(&driver, "can vote in ");
    finish_job();
}
END_TEST

START_TEST(test_deleting_a_bad_counter_lets_the_standby_take_over)
{
    start_nodes(1);
    start_job("--fence", "-");
    servers_command(0, "SET", COUNTER, "garbage", NULL);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "other{k}"), NO_QUORUM);
    driver_assert_output(&driver, "BADCOUNTER " COUNTER);
    servers_command(0, "DEL", COUNTER, NULL);
    ck_assert_int_eq(RUN(&driver, "acquire", "--fence", "other{k}"), 0);
    finish_job();
}
END_TEST

static Suite *procedures_suite(void)
{
    Suite *suite = suite_create("cli procedures");
    TCase *tests = test_add_case(suite, "procedures", set_up, tear_down);

    tcase_set_timeout(tests, 200);
    tcase_add_test(tests, test_monitoring_checks_find_one_failed_node);
    tcase_add_test(tests, test_replacing_a_node_at_its_address);
    tcase_add_test(tests, test_replacing_a_node_with_a_new_list);
    tcase_add_test(tests, test_rotating_the_password_of_the_documented_user);
    tcase_add_test(tests, test_raising_the_maximum_ttl);
    tcase_add_test(tests, test_killing_a_job_that_ignores_sigterm_frees_its_lock);
    tcase_add_test(tests, test_deleting_a_malformed_marker_starts_a_quarantine);
    tcase_add_test(tests, test_deleting_a_bad_counter_lets_the_standby_take_over);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, procedures_suite);
}
