/*
 * doctor on real servers: nothing where all is well, and for each thing that is wrong its finding,
 * with what to do.
 */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "worker.h"

enum {
    N = 5,
    SICK = 2 /* the primary that something is done to */
};

static struct driver driver;

static void set_up(void)
{
    servers_start_durable(N);
    setenv("REDLOCK_MAX_TTL", "1m", 1);
    driver_set_nodes(servers_uris(), N);
    driver_mark();
}

static void set_up_unmarked(void)
{
    servers_start(N);
    driver_set_nodes(servers_uris(), N);
}

static void set_up_clocks(void)
{
    servers_start_with_clocks(N);
    driver_set_nodes(servers_uris(), N);
    driver_mark();
}

static void tear_down(void)
{
    servers_stop();
}

/* In the object: that finding, of that primary. */
static void expect_finding(const char *level, const char *what, int i)
{
    char text[160];

    snprintf(text, sizeof text, "{\"level\":\"%s\",\"id\":\"%s\",\"address\":\"%s\"", level, what,
             servers_address(i));
    driver_expect_said(&driver, text);
}

static void expect_of_all(const char *level, const char *what)
{
    char text[160];

    snprintf(text, sizeof text, "{\"level\":\"%s\",\"id\":\"%s\",\"text\"", level, what);
    driver_expect_said(&driver, text);
}

static int count_errors(void)
{
    return driver_count(driver.out.bytes, "{\"level\":\"error\"");
}

static void change_rights(int i, const char *rule)
{
    ck_assert_str_eq(servers_command(i, "ACL", "SETUSER", "default", rule, NULL), "OK");
}

/* ---- nothing wrong ---------------------------------------------------------------- */

START_TEST(test_nothing_is_wrong_and_nothing_is_left)
{
    ck_assert_int_eq(RUN(&driver, "doctor"), 0);
    driver_expect_said(&driver, "5 of 5 nodes can vote, quorum is 3");
    ck_assert_int_eq(driver_count(driver.out.bytes, "  can vote "), N);
    ck_assert_int_eq(driver_count(driver.out.bytes, "  durable "), N);
    driver_expect_said(&driver, "\nNo errors found.\n");
    ck_assert_int_eq(driver_count(driver.out.bytes, "\nerror"), 0);
    driver_expect_said(&driver, "5 of 5 nodes run on this machine and can fail together");
    ck_assert_str_eq(driver.err.bytes, "");

    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"level\""), 1);
    expect_of_all("warning", "same_machine");
    ck_assert_int_eq(RUN(&driver, "doctor", "-q"), 0);
    ck_assert_str_eq(driver.out.bytes, "");
    for (int i = 0; i < N; i++) {
        ck_assert_str_eq(servers_command(i, "KEYS", "redlock-doctor*", NULL), "");
        ck_assert_str_eq(servers_command(i, "KEYS", "libredlock:fence:*", NULL),
                         "libredlock:fence:{redlock-doctor}\n");
    }
}
END_TEST

/* ---- one is ill --------------------------------------------------------------------- */

START_TEST(test_those_that_are_down)
{
    servers_kill(SICK);
    servers_kill(SICK + 1);
    ck_assert_int_eq(RUN(&driver, "doctor"), 1);
    driver_expect_said(&driver, "error  ");
    driver_expect_said(&driver,
                       ": no connection: connect: connection refused\n         -> check the URI");
    driver_expect_said(&driver, "Errors found.");
    ck_assert_int_eq(driver_count(driver.out.bytes, "no connection"), 1); /* of both in one */
    servers_kill(0);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 69);
    expect_finding("error", "unreachable", 0);
    expect_finding("error", "unreachable", SICK);
    expect_of_all("error", "no_quorum");
    expect_of_all("warning", "tests_skipped");
}
END_TEST

static const struct {
    const char *rule, *level, *what, *text;
    int status;
} rights[] = {
    {"-set", "error", "command_refused", "cannot acquire a lock: NOPERM", 1},
    {"-eval", "error", "command_refused", "'eval' command; grant +eval +get +pttl +pexpire", 1},
    {"-eval", "error", "command_refused", "'eval' command; grant +eval +get +del", 1},
    {"-pexpire", "error", "command_refused", "; grant +eval +get +pttl +pexpire", 1},
    {"-del", "error", "command_refused", "; grant +eval +get +del", 1},
    {"-zadd", "warning", "no_fencing", "cannot issue a fencing token: ", 0},
    {"-time", "warning", "clock_unknown", "TIME is unavailable", 0},
    {"-config", "warning", "durability_unknown", "grant +config|get", 0},
    {"-info", "error", "cannot_vote", "grant +info", 1},
};

START_TEST(test_a_right_that_is_missing)
{
    change_rights(SICK, rights[_i].rule);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), rights[_i].status);
    expect_finding(rights[_i].level, rights[_i].what, SICK);
    driver_expect_said(&driver, rights[_i].text);
}
END_TEST

START_TEST(test_a_user_that_is_limited_to_a_prefix)
{
    for (int i = 0; i < N; i++) {
        change_rights(i, "resetkeys");
        change_rights(i, "~app:*");
        change_rights(i, "~libredlock:*");
    }
    ck_assert_int_eq(RUN(&driver, "doctor"), 69);
    driver_expect_said(&driver, "-> pass --prefix");
    ck_assert_int_eq(RUN(&driver, "doctor", "--prefix", "app:"), 0);
}
END_TEST

START_TEST(test_no_lock_where_most_refuse)
{
    for (int i = 0; i < 3; i++)
        change_rights(i, "-set");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 69);
    for (int i = 0; i < 3; i++)
        expect_finding("error", "command_refused", i);
}
END_TEST

START_TEST(test_waiters_that_can_not_be_woken)
{
    for (int i = 0; i < N; i++)
        change_rights(i, "-blpop");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    ck_assert_int_gt(driver_count(driver.out.bytes, "no_wakeups"), 2); /* by chance not of all */
    for (int i = 0; i < N; i++)
        change_rights(i, "+blpop");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    ck_assert_ptr_null(strstr(driver.out.bytes, "no_wakeups"));
}
END_TEST

START_TEST(test_one_that_may_evict_locks)
{
    (void)servers_command(SICK, "CONFIG", "SET", "maxmemory", "100mb", NULL);
    (void)servers_command(SICK, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru", NULL);
    /* Managed services usually disable CONFIG. */
    ck_assert_str_eq(servers_command(SICK, "ACL", "SETUSER", "default", "-config", NULL), "OK");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 78);
    expect_finding("error", "cannot_vote", SICK);
    driver_expect_said(&driver, "maxmemory-policy allkeys-lru may evict locks");
}
END_TEST

START_TEST(test_one_that_copies_another)
{
    servers_replicate(SICK, 0);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 78);
    expect_finding("error", "replica", SICK);
    expect_of_all("error", "misconfigured");
    expect_finding("warning", "replicas", 0);
}
END_TEST

START_TEST(test_one_that_is_not_durable)
{
    (void)servers_command(SICK, "CONFIG", "SET", "appendfsync", "everysec", NULL);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    expect_finding("warning", "not_durable", SICK);
    ck_assert_int_eq(driver_count(driver.out.bytes, "not_durable"), 1);
}
END_TEST

START_TEST(test_one_that_restarted_without_its_data)
{
    servers_kill(SICK);
    servers_erase_data(SICK);
    servers_restart(SICK);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 1);
    expect_finding("error", "cannot_vote", SICK);
    ck_assert_int_eq(count_errors(), 1);
}
END_TEST

/* ---- all together -------------------------------------------------------------------- */

START_TEST(test_those_that_are_not_marked)
{
    ck_assert_int_eq(RUN(&driver, "doctor", "--max-ttl", "1m"), 69);
    driver_expect_said(&driver, "the nodes are not initialized");
    driver_expect_said(&driver, "redlock init --no-leases-out");
    driver_expect_said(&driver,
                       "0 of 5 nodes can vote and the quorum is 3, so locks are unavailable for ");
}
END_TEST

START_TEST(test_their_number)
{
    static const char *const notes[] = {NULL, "single", "even_node_count", NULL, "even_node_count"};

    driver_set_nodes(servers_uris(), (size_t)_i);
    driver_mark();
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    for (int i = 1; i < 5; i++)
        if (notes[i] != NULL)
            ck_assert_int_eq(strstr(driver.out.bytes, notes[i]) != NULL,
                             notes[_i] != NULL && strcmp(notes[i], notes[_i]) == 0);
}
END_TEST

/* ---- clocks ----------------------------------------------------------------------------- */

START_TEST(test_a_clock_that_is_apart)
{
    servers_clock_step(SICK, -5000);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 1);
    expect_finding("error", "clock_offset", SICK);
    driver_expect_said(&driver, "s behind the others");
    ck_assert_int_eq(count_errors(), 1);
    for (int i = 0; i < N; i++)
        servers_clock_step(i, i == SICK ? 15500 : 10500);
    ck_assert_int_eq(RUN(&driver, "doctor", "--json"), 0);
    expect_of_all("warning", "local_clock_offset");
    driver_expect_said(&driver, "this machine's clock is 10.");
}
END_TEST

START_TEST(test_a_clock_that_runs_too_fast)
{
    struct driver tolerant = {0};

    servers_clock_rate(SICK, 50000);
    /* Follow the remedy in parallel, because measuring a rate is slow. */
    START(&tolerant, "doctor", "--sample", "12s", "--drift-ppm", "100000");
    ck_assert_int_eq(RUN(&driver, "doctor", "--json", "--sample", "12s"), 1);
    expect_finding("error", "clock_rate", SICK);
    ck_assert_int_eq(count_errors(), 1);
    driver_expect_said(&driver, "raise --drift-ppm");
    ck_assert_int_eq(driver_wait(&tolerant), 0);
}
END_TEST

START_TEST(test_a_signal_ends_the_look_at_clocks)
{
    START(&driver, "doctor", "--sample", "1h");
    WAIT_UNTIL(strcmp(servers_command(0, "DBSIZE", NULL), "3") == 0);
    kill(driver.pid, SIGINT);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    ck_assert_str_eq(servers_command(0, "DBSIZE", NULL), "2");
}
END_TEST

static void add_case(Suite *suite, const char *name, void (*begin)(void), const TTest *const *tests)
{
    TCase *tcase = tcase_create(name);

    tcase_add_checked_fixture(tcase, begin, tear_down);
    tcase_set_timeout(tcase, 60);
    for (; *tests != NULL; tests++)
        tcase_add_test(tcase, *tests);
    suite_add_tcase(suite, tcase);
}

static Suite *doctor_suite(void)
{
    Suite *suite = suite_create("cli doctor");
    TCase *rights_case = tcase_create("rights"), *number = tcase_create("number");

    add_case(suite, "marked", set_up,
             (const TTest *const[]){
                 test_nothing_is_wrong_and_nothing_is_left, test_those_that_are_down,
                 test_a_user_that_is_limited_to_a_prefix, test_no_lock_where_most_refuse,
                 test_waiters_that_can_not_be_woken, test_one_that_may_evict_locks,
                 test_one_that_copies_another, test_one_that_is_not_durable,
                 test_one_that_restarted_without_its_data, NULL});
    add_case(suite, "unmarked", set_up_unmarked,
             (const TTest *const[]){test_those_that_are_not_marked, NULL});
    add_case(suite, "clocks", set_up_clocks,
             (const TTest *const[]){test_a_clock_that_is_apart, test_a_clock_that_runs_too_fast,
                                    test_a_signal_ends_the_look_at_clocks, NULL});
    tcase_add_checked_fixture(rights_case, set_up, tear_down);
    tcase_add_loop_test(rights_case, test_a_right_that_is_missing, 0,
                        (int)(sizeof rights / sizeof rights[0]));
    tcase_set_timeout(rights_case, 60);
    suite_add_tcase(suite, rights_case);
    tcase_add_checked_fixture(number, set_up_unmarked, tear_down);
    tcase_add_loop_test(number, test_their_number, 1, 5);
    tcase_set_timeout(number, 60);
    suite_add_tcase(suite, number);
    return suite;
}

int main(int argc, char **argv)
{
    return worker_main(argc, argv, REDLOCK_CLI_PATH, doctor_suite);
}
