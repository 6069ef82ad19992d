/* Strict mode from the command line. Each test follows the remedy that the CLI prints. */
#include <check.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

enum {
    N = 3
};

static struct driver driver;

static void set_up(void)
{
    servers_start_with_clocks(N);
    driver_set_nodes(servers_uris(), N);
}

static void expect_run(int status, const char *text, const char *const *args)
{
    int actual = driver_run(&driver, args);

    ck_assert_msg(actual == status, "%s exited with %d:\n%.1500s%.1500s", args[0], actual,
                  driver.out.bytes, driver.err.bytes);
    driver_assert_output(&driver, text);
}

static void expect_no_finding(const char *id)
{
    expect_run(0, "\"findings\"", ARGS("doctor", "--json"));
    ck_assert_ptr_null(strstr(driver.out.bytes, id));
}

static void restart_nodes(int count)
{
    for (int i = 0; i < count; i++) {
        servers_kill(i);
        servers_restart(i);
    }
}

static void advance_clocks(int count, int64_t ms)
{
    for (int i = 0; i < count; i++)
        servers_clock_step(i, ms);
}

START_TEST(test_the_maximum_ttl_selects_strict_mode)
{
    expect_run(0, "standard mode, no maximum TTL\n", ARGS("show"));
    expect_no_finding("cannot_vote");
    expect_run(NO_QUORUM, "run 'redlock wait-ready'", ARGS("doctor", "--max-ttl", "90s"));
    servers_skip_quarantine(N);
    expect_run(0, "standard mode", ARGS("show"));
    setenv("REDLOCK_MAX_TTL", "90s", 1);
    expect_run(0, "strict mode, maximum TTL 90s\n", ARGS("show"));
    expect_no_finding("cannot_vote");
}
END_TEST

START_TEST(test_an_invalid_environment_setting_is_refused)
{
    setenv("REDLOCK_MAX_TTL", "0", 1);
    expect_run(USAGE, "REDLOCK_MAX_TTL must be", ARGS("show"));
    setenv("REDLOCK_MAX_TTL", "long", 1);
    expect_run(USAGE, "REDLOCK_MAX_TTL: ", ARGS("show"));
}
END_TEST

START_TEST(test_raising_the_maximum_allows_a_longer_ttl)
{
    const char *const *job = ARGS("run", "-n", "--ttl", "10m", "k", "--", "true");

    driver_use_strict_mode(N, "1m");
    expect_run(USAGE, "set --max-ttl 10m on every client", job);
    setenv("REDLOCK_MAX_TTL", "10m", 1);
    expect_run(0, "", job);
}
END_TEST

START_TEST(test_default_ttl_is_never_refused)
{
    char ticket[REDLOCK_TICKET_LEN];

    driver_use_strict_mode(N, "3s");
    expect_run(0, "\"ttl_ms\":10000", ARGS("run", "--json", "--max-ttl", "1m", "k", "true"));
    expect_run(0, "\"ttl_ms\":9000", ARGS("run", "--json", "--max-ttl", "9s", "k", "true"));
    setenv("REDLOCK_MAX_TTL", "8s", 1);
    expect_run(0, "\"ttl_ms\":8000", ARGS("acquire", "--json", "other"));
    expect_run(0, "", ARGS("acquire", "--max-ttl", "2h", "--ttl", "2h", "k"));
    driver_copy_ticket(&driver, ticket);
    expect_run(0, "", ARGS("extend", "--max-ttl", "1m", "k", ticket));
}
END_TEST

START_TEST(test_quarantine_lasts_for_the_maximum_ttl)
{
    driver_use_strict_mode(N, "1h");
    expect_run(0, "", ARGS("acquire", "--ttl", "1h", "k"));
    servers_kill(2);
    restart_nodes(2);
    expect_run(NO_QUORUM, "a quorum can vote in 1 h", ARGS("show"));
    advance_clocks(2, 1800000);
    expect_run(NO_QUORUM, "", ARGS("acquire", "k"));
    advance_clocks(2, 1900000);
    expect_run(0, "", ARGS("acquire", "k"));
}
END_TEST

START_TEST(test_eviction_is_a_warning_unless_the_mode_is_strict)
{
    servers_command(0, "CONFIG", "SET", "maxmemory", "100mb", NULL);
    servers_command(0, "CONFIG", "SET", "maxmemory-policy", "volatile-lru", NULL);
    expect_run(0, "volatile-lru may evict locks", ARGS("doctor"));
    driver_use_strict_mode(N, "1m");
    expect_run(0, "--allow-eviction", ARGS("show"));
    expect_run(0, "2 of 3 nodes can vote", ARGS("show"));
    expect_run(MISCONFIGURED, "volatile-lru", ARGS("acquire", "--quorum", "3", "k"));
    expect_run(0, "", ARGS("acquire", "--quorum", "3", "--allow-eviction", "k"));
    servers_command(0, "CONFIG", "SET", "maxmemory-policy", "noeviction", NULL);
    expect_no_finding("eviction");
}
END_TEST

START_TEST(test_only_nonblocking_run_waits_for_a_quarantine)
{
    driver_use_strict_mode(N, "1h");
    restart_nodes(2);
    expect_run(NO_QUORUM, "", ARGS("run", "--wait", "0", "k", "--", "true"));
    expect_run(NO_QUORUM, "", ARGS("acquire", "-n", "k"));
    expect_run(NO_QUORUM, "", ARGS("run", "-n", "--wait", "0", "k", "--", "true"));
    for (int i = 0; i < DRIVER_TERMINATING_SIGNALS; i++) {
        START(&driver, "run", "-n", "k", "--", "true");
        driver_expect(&driver, "for quarantined nodes");
        kill(driver.pid, driver_signals[i]);
        ck_assert_int_eq(driver_wait(&driver), 128 + driver_signals[i]);
    }
}
END_TEST

START_TEST(test_nonblocking_run_tries_once_after_the_quarantine)
{
    int held = _i;

    driver_use_strict_mode(N, "1m");
    restart_nodes(2);
    for (int i = 0; i < N && held; i++)
        servers_command(i, "SET", "k", "other", "EX", "3600", NULL);
    expect_run(NO_QUORUM, "", ARGS("show"));
    advance_clocks(N, 61500); /* leaves about one second of the quarantine */
    expect_run(held ? BUSY : 0, "", ARGS("run", "-n", "--ttl", "1m", "k", "--", "true"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli strict");
    TCase *tests = test_add_case(suite, "strict", set_up, servers_stop);

    tcase_add_test(tests, test_the_maximum_ttl_selects_strict_mode);
    tcase_add_test(tests, test_an_invalid_environment_setting_is_refused);
    tcase_add_test(tests, test_raising_the_maximum_allows_a_longer_ttl);
    tcase_add_test(tests, test_default_ttl_is_never_refused);
    tcase_add_test(tests, test_quarantine_lasts_for_the_maximum_ttl);
    tcase_add_test(tests, test_eviction_is_a_warning_unless_the_mode_is_strict);
    tcase_add_test(tests, test_only_nonblocking_run_waits_for_a_quarantine);
    tcase_add_loop_test(tests, test_nonblocking_run_tries_once_after_the_quarantine, 0, 2);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
