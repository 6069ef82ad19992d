/* The order in which waiting commands get a lock. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

enum {
    WAITERS = 5,
    ARRIVAL_GAP_MS = 1000
};

static struct driver driver, waiters[WAITERS];

/* The loop covers standalone nodes and a cluster. The commands arrive apart, so one that renewed
 * its request after a few seconds would fall behind a later one. */
START_TEST(test_commands_run_in_order_of_arrival_after_a_long_hold)
{
    char ticket[REDLOCK_TICKET_LEN], path[64], script[128];

    if (_i == 0)
        servers_start(5);
    else
        servers_start_cluster(3, 0);
    driver_set_nodes(servers_uris(), _i == 0 ? 5 : 1);
    unsetenv("REDLOCK_MAX_TTL");
    driver_file("", path);
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1h", "k"), 0);
    driver_copy_ticket(&driver, ticket);
    for (int i = 0; i < WAITERS; i++) {
        snprintf(script, sizeof script, "printf %d >>%s", i + 1, path);
        START(&waiters[i], "run", "--ttl", "1h", "--wait", i % 2 == 0 ? "forever" : "1h", "k", "sh",
              "-c", script);
        WAIT_UNTIL(servers_blocked_all() == i + 1);
        clock_sleep_ns(clock_ms_to_ns(ARRIVAL_GAP_MS));
    }
    ck_assert_int_eq(RUN(&driver, "release", "k", ticket), 0);
    for (int i = 0; i < WAITERS; i++)
        ck_assert_int_eq(driver_wait(&waiters[i]), 0);
    driver_start_program(&driver, ARGS("/bin/cat", path), 0);
    ck_assert_int_eq(driver_wait(&driver), 0);
    unlink(path);
    ck_assert_str_eq(driver.out.bytes, "12345");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli order");
    TCase *tcase = test_add_case(suite, "order", NULL, servers_stop);

    tcase_add_loop_test(tcase, test_commands_run_in_order_of_arrival_after_a_long_hold, 0, 2);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
