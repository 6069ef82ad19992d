/* The semaphore of run --limit and show --limit. */
#include <check.h>
#include <signal.h>
#include <stdlib.h>

#include "driver.h"
#include "servers.h"
#include "support.h"
#include "virtual_time.h"

#define JOB "echo \"has $REDLOCK_KEY as $REDLOCK_PERMIT\"; exec sleep 600"

static struct driver driver, first, second;

static void set_up(void)
{
    servers_start(1);
    driver_set_nodes(servers_uris(), 1);
    unsetenv("REDLOCK_MAX_TTL");
}

START_TEST(test_a_third_command_waits_for_one_of_two_permits)
{
    ck_assert_int_eq(RUN(&driver, "show", "--limit", "2", "s"), 1);
    START(&first, "run", "--limit", "1", "--label", "alice", "s", "sh", "-c", JOB);
    driver_expect(&first, "has s:{permit}:1 as 1");
    ck_assert_int_eq(RUN(&driver, "show", "--limit", "2", "s"), 0);
    driver_assert_output(&driver, "'s:{permit}:1': held by alice");
    driver_assert_output(&driver, "'s:{permit}:2': free");

    START(&second, "run", "--limit", "2", "--label", "bob", "--json", "s", "sh", "-c", JOB);
    driver_expect(&second, "has s:{permit}:2 as 2");
    ck_assert_int_eq(driver_last_number(&second, "permit"), 2);
    ck_assert_int_eq(RUN(&driver, "list", "s:*"), 0);
    driver_assert_output(&driver, "alice");
    driver_assert_output(&driver, "bob");
    ck_assert_int_eq(RUN(&driver, "run", "-n", "--limit", "2", "s", "true"), BUSY);
    driver_assert_output(&driver, "'s' is at its limit of 2");
    ck_assert_int_eq(RUN(&driver, "show", "s"), 1);
    driver_assert_output(&driver, "'s': no lock, but a semaphore of this name is in use");
    ck_assert_int_eq(RUN(&driver, "show", "--json", "s"), 1);
    driver_expect_json(&driver, "{'key': 's', 'semaphore': true}");

    START(&driver, "run", "-v", "--limit", "2", "s", "printenv", "REDLOCK_KEY");
    driver_expect(&driver, "every permit is in use");
    kill(second.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 0);
    driver_assert_output(&driver, "s:{permit}:2\n");
    kill(first.pid, SIGTERM);
    driver_wait(&first);
    driver_wait(&second);
}
END_TEST

START_TEST(test_a_permit_is_renewed_and_its_loss_ends_the_command)
{
    virtual_time_start();
    START(&first, "run", "--ttl", VIRTUAL_TTL, "--limit", "2", "s", "sh", "-c", JOB);
    driver_expect(&first, "has s:{permit}:");
    for (int i = 0; i < 3; i++) /* longer than the TTL */
        virtual_time_renew();
    servers_command(0, "MSET", "s:{permit}:1", "other", "s:{permit}:2", "other", NULL);
    virtual_time_advance(4 * MINUTE_NS);
    ck_assert_int_eq(driver_wait(&first), 73);
}
END_TEST

START_TEST(test_a_permit_is_released_after_the_command)
{
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(RUN(&driver, "run", "-n", "--ttl", "10m", "--limit", "1", "s", "true"), 0);
    ck_assert_int_eq(RUN(&driver, "run", "--limit", "257", "s", "true"), USAGE);
}
END_TEST

START_TEST(test_a_nested_run_fails_only_if_the_outer_runs_have_every_permit)
{
    ck_assert_int_eq(RUN(&driver, "run", "--limit", "1", "s", REDLOCK_CLI_PATH, "run", "--limit",
                         "2", "s", "true"),
                     0);
    ck_assert_int_eq(RUN(&driver, "run", "--limit", "1", "s", REDLOCK_CLI_PATH, "run", "--limit",
                         "1", "s", "true"),
                     BUSY);
}
END_TEST

START_TEST(test_other_data_at_a_permit_is_not_blamed_on_the_name)
{
    servers_command(0, "LPUSH", "s:{permit}:1", "x", NULL);
    ck_assert_int_eq(RUN(&driver, "run", "-n", "--limit", "1", "s", "true"), 78);
    driver_assert_output(&driver, "a permit of 's' holds data that is not a lock");
    ck_assert_int_eq(RUN(&driver, "run", "-n", "--json", "--limit", "1", "s", "true"), 78);
    driver_assert_output(&driver, "a permit holds data that is not a lock");
    ck_assert_int_eq(RUN(&driver, "show", "--limit", "1", "s"), 78);
    driver_assert_output(&driver, "'s:{permit}:1'");
}
END_TEST

START_TEST(test_a_limit_needs_one_key)
{
    ck_assert_int_eq(RUN(&driver, "show", "--limit", "2"), USAGE);
    ck_assert_int_eq(RUN(&driver, "run", "--limit", "2", "--key", "a", "--key", "b", "true"),
                     USAGE);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli limit");
    TCase *tests = test_add_case(suite, "limit", set_up, virtual_time_tear_down);

    tcase_add_test(tests, test_a_third_command_waits_for_one_of_two_permits);
    tcase_add_test(tests, test_other_data_at_a_permit_is_not_blamed_on_the_name);
    tcase_add_test(tests, test_a_nested_run_fails_only_if_the_outer_runs_have_every_permit);
    tcase_add_test(tests, test_a_limit_needs_one_key);
    tcase_add_test(tests, test_a_permit_is_renewed_and_its_loss_ends_the_command);
    tcase_add_test(tests, test_a_permit_is_released_after_the_command);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
