/* The --replicas option on a single node with one replica. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

enum {
    PRIMARY = 0,
    REPLICA = 1
};

static struct driver driver;

static const char *value_at(int i, const char *key)
{
    const char *value = servers_command(i, "GET", key, NULL);

    return value != NULL ? value : "";
}

static void set_up(void)
{
    servers_start(2);
    driver_set_nodes(servers_uris(), 1);
    driver_use_strict_mode(1, "1m");
    servers_replicate(REPLICA, PRIMARY);
    (void)servers_command(PRIMARY, "SET", "probe", "1", NULL); /* shows when replication is live */
    WAIT_UNTIL(strcmp(value_at(REPLICA, "probe"), "1") == 0);
}

START_TEST(test_acknowledged_lock_is_on_the_replica)
{
    char ticket[REDLOCK_TICKET_LEN];
    int64_t left_ms;

    ck_assert_int_eq(
        RUN(&driver, "acquire", "--ttl", "20s", "--replicas", "1", "--replica-timeout", "10s", "k"),
        0);
    driver_copy_ticket(&driver, ticket);
    ck_assert_int_eq(strncmp(ticket, value_at(REPLICA, "k"), 32), 0); /* without waiting */
    ck_assert_int_eq(RUN(&driver, "extend", "--ttl", "50s", "--replicas", "1", "--replica-timeout",
                         "10s", "k", ticket),
                     0);
    left_ms = atoll(servers_command(REPLICA, "PTTL", "k", NULL));
    ck_assert_int_gt(left_ms, 20000);
    ck_assert_int_eq(RUN(&driver, "release", "k", ticket), 0);
    WAIT_UNTIL(value_at(REPLICA, "k")[0] == '\0');
}
END_TEST

START_TEST(test_run_replicates_before_the_command_starts)
{
    char path[64], command[160];

    (void)driver_file("the command ends without it\n", path);
    (void)snprintf(command, sizeof command,
                   "echo \"$REDLOCK_OWNER inside\"; while [ -e %s ]; do sleep 0.02; done; exit 9",
                   path);
    START(&driver, "run", "--ttl", "1m", "--replicas", "1", "--replica-timeout", "10s", "k", "--",
          "sh", "-c", command);
    driver_expect(&driver, " inside");
    ck_assert_ptr_nonnull(strstr(value_at(REPLICA, "k"), ":redlock"));
    ck_assert_int_eq(strncmp(driver.out.bytes, value_at(REPLICA, "k"), 32), 0);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(driver_wait(&driver), 9);
    WAIT_UNTIL(value_at(REPLICA, "k")[0] == '\0' && value_at(PRIMARY, "k")[0] == '\0');
}
END_TEST

START_TEST(test_too_few_acknowledgments_fail)
{
    ck_assert_int_eq(
        RUN(&driver, "acquire", "--ttl", "1m", "--replicas", "2", "--replica-timeout", "50ms", "k"),
        NO_QUORUM);
    ck_assert_str_eq(driver.out.bytes, "");
    driver_assert_output(&driver, "2 replicas required, ");
    driver_assert_output(&driver, " acknowledged within 50 ms");
    WAIT_UNTIL(value_at(REPLICA, "k")[0] == '\0' && value_at(PRIMARY, "k")[0] == '\0');
    ck_assert_int_eq(
        RUN(&driver, "run", "--replicas", "2", "--wait", "0", "k", "--", "echo", "ran"), NO_QUORUM);
    ck_assert_ptr_null(strstr(driver.out.bytes, "ran"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli replicas");
    TCase *tcase = test_add_case(suite, "replicas", set_up, servers_stop);

    tcase_add_test(tcase, test_acknowledged_lock_is_on_the_replica);
    tcase_add_test(tcase, test_run_replicates_before_the_command_starts);
    tcase_add_test(tcase, test_too_few_acknowledgments_fail);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
