/* The --replicas option on a single node with one replica. */
#include <check.h>
#include <hiredis/hiredis.h>
#include <poll.h>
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

static void start_waiter(struct driver *waiter, const char *replica_timeout)
{
    START(waiter, "run", "-v", "--ttl", "1m", "--replicas", "1", "--replica-timeout",
          replica_timeout, "k", "--", "true");
}

static void assert_no_client_blamed(const struct driver *waiter)
{
    ck_assert_msg(strstr(waiter->err.bytes, "held by") == NULL &&
                      strstr(waiter->err.bytes, "competing") == NULL,
                  "%.900s", waiter->err.bytes);
}

/* The first inspections find the key of the waiter's own attempt. */
START_TEST(test_waiter_names_a_missing_replica_instead_of_itself)
{
    servers_suspend(REPLICA);
    start_waiter(&driver, "1500ms");
    driver_expect(&driver, "1 replica required, 0 acknowledged");
    assert_no_client_blamed(&driver);
    servers_resume(REPLICA);
    ck_assert_int_eq(driver_wait(&driver), 0);
}
END_TEST

/* Each mostly finds the key of another's attempt. */
START_TEST(test_several_waiters_name_a_missing_replica)
{
    static struct driver waiters[4];

    servers_suspend(REPLICA);
    for (int i = 0; i < 4; i++)
        start_waiter(&waiters[i], "100ms");
    for (int i = 0; i < 4; i++)
        driver_expect(&waiters[i], "1 replica required, 0 acknowledged");
    servers_resume(REPLICA);
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(driver_wait(&waiters[i]), 0);
}
END_TEST

static void kill_replica(void)
{
    servers_kill(REPLICA);
    WAIT_UNTIL(strstr(servers_command(PRIMARY, "INFO", "replication", NULL), "connected_slaves:0"));
}

/* The wait ends during the waiter's own attempt, or in case 1 during one of another waiter, which
 * lasts so long that this one never gets a turn. */
START_TEST(test_timed_wait_ends_with_the_outage)
{
    static struct driver other;

    kill_replica();
    if (_i == 1) {
        start_waiter(&other, "50s");
        WAIT_UNTIL(value_at(PRIMARY, "k")[0] != '\0');
    }
    ck_assert_int_eq(RUN(&driver, "run", "-v", "-w", "4", "--ttl", "1m", "--replicas", "1",
                         "--replica-timeout", "50s", "--node-timeout", "5s", "k", "--", "true"),
                     NO_QUORUM);
    driver_expect_times(&driver, "1 replica required, 0 connected", 2);
    assert_no_client_blamed(&driver);
    ck_assert_ptr_null(strstr(driver.err.bytes, "did not reply"));
}
END_TEST

START_TEST(test_timed_wait_for_an_owner_is_busy_during_an_outage)
{
    kill_replica();
    (void)servers_command(PRIMARY, "SET", "k", "owner", "EX", "600", NULL);
    ck_assert_int_eq(RUN(&driver, "run", "-w", "4", "--replicas", "1", "k", "--", "true"), BUSY);
}
END_TEST

/* No value on the healthy server outlasts an attempt with this timeout. */
START_TEST(test_waiter_behind_short_jobs_says_that_it_waits)
{
    (void)servers_command(PRIMARY, "SET", "k", "owner", "EX", "600", NULL);
    start_waiter(&driver, "50s");
    driver_expect(&driver, "waiting for 'k'\n");
    (void)servers_command(PRIMARY, "DEL", "k", NULL);
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_ptr_null(strstr(driver.err.bytes, "required"));
}
END_TEST

/* The attempt that follows the reset fails, and the next one finds the owner again. */
START_TEST(test_reset_connection_is_no_outage_behind_an_owner)
{
    unsetenv("REDLOCK_MAX_TTL");
    (void)servers_command(PRIMARY, "SET", "k", "owner", "EX", "600", NULL);
    START(&driver, "run", "-v", "--replicas", "1", "--replica-timeout", "50s", "--connect-timeout",
          "5s", "k", "--", "true");
    driver_expect(&driver, "waiting for 'k'\n");
    (void)poll(NULL, 0, 5000); /* After the connect timeout, an attempt awaits no handshake. */
    (void)servers_command(PRIMARY, "CLIENT", "KILL", "TYPE", "normal", NULL);
    driver_expect(&driver, "connected again");
    (void)poll(NULL, 0, 500); /* time for an inspection, if the attempt has caused one */
    (void)servers_command(PRIMARY, "DEL", "k", NULL);
    ck_assert_int_eq(driver_wait(&driver), 0);
    ck_assert_msg(strstr(driver.err.bytes, "cannot reach") == NULL, "%.900s", driver.err.bytes);
}
END_TEST

/* The waiter is woken, meets the outage, and then only polls the key of a new owner. */
START_TEST(test_waiter_names_an_owner_before_and_after_an_outage)
{
    servers_suspend(REPLICA);
    (void)servers_command(PRIMARY, "SET", "k", "first", "EX", "600", NULL);
    start_waiter(&driver, "100ms");
    driver_expect(&driver, "waiting for 'k': held by ");
    ck_assert_ptr_null(strstr(driver.err.bytes, "replica required"));
    (void)servers_command(PRIMARY, "DEL", "k", NULL);
    driver_expect(&driver, "1 replica required, 0 acknowledged");
    (void)servers_command(PRIMARY, "SET", "k", "second", "EX", "600", NULL);
    driver_expect_times(&driver, "waiting for 'k': held by ", 2);
}
END_TEST

START_TEST(test_waiter_names_a_refused_wait_connection)
{
    redisContext *admin = servers_connect(PRIMARY);

    /* The replica, the test and the waiter's main connection take all places. */
    freeReplyObject(redisCommand(admin, "CLIENT KILL TYPE normal"));
    freeReplyObject(redisCommand(admin, "CONFIG SET maxclients 3"));
    start_waiter(&driver, "10s");
    driver_expect(&driver, "WAIT connection: ERR max number of clients");
    assert_no_client_blamed(&driver);
    freeReplyObject(redisCommand(admin, "CONFIG SET maxclients 100"));
    redisFree(admin);
    ck_assert_int_eq(driver_wait(&driver), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli replicas");
    TCase *tcase = test_add_case(suite, "replicas", set_up, servers_stop);

    tcase_add_test(tcase, test_acknowledged_lock_is_on_the_replica);
    tcase_add_test(tcase, test_run_replicates_before_the_command_starts);
    tcase_add_test(tcase, test_too_few_acknowledgments_fail);
    tcase_add_test(tcase, test_waiter_names_a_missing_replica_instead_of_itself);
    tcase_add_test(tcase, test_several_waiters_name_a_missing_replica);
    tcase_add_loop_test(tcase, test_timed_wait_ends_with_the_outage, 0, 2);
    tcase_add_test(tcase, test_timed_wait_for_an_owner_is_busy_during_an_outage);
    tcase_add_test(tcase, test_waiter_behind_short_jobs_says_that_it_waits);
    tcase_add_test(tcase, test_reset_connection_is_no_outage_behind_an_owner);
    tcase_add_test(tcase, test_waiter_names_an_owner_before_and_after_an_outage);
    tcase_add_test(tcase, test_waiter_names_a_refused_wait_connection);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
