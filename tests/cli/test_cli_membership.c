/*
 * Membership: initializing and restarting nodes.
 *
 * Tests in which init waits for a quarantine use a maximum TTL of one second. The others use one
 * minute, and move the server clocks if the quarantine has to end.
 */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

enum {
    N = 5,
    TEXT_LEN = 256
};

#define EPOCH_KEY "libredlock:epoch"

static struct driver driver, other;

static void set_up(void)
{
    servers_start_with_clocks(N + 1);
    driver_set_nodes(servers_uris(), N);
    setenv("REDLOCK_MAX_TTL", "1m", 1);
}

static int count_epochs(void)
{
    return servers_with_key(EPOCH_KEY);
}

/* The servers time a quarantine, so moving their clocks between two commands ends it. */
static void skip_quarantine(void)
{
    for (int i = 0; i < N; i++)
        servers_clock_step(i, 70000);
}

static void restart_empty(int i)
{
    servers_kill(i);
    servers_restart(i);
}

/* Return the number of nodes that can vote for a new client. */
static int64_t count_voters(void)
{
    const char *at;

    RUN(&other, "show", "--json");
    at = strstr(other.out.bytes, "\"voters\":");
    ck_assert_ptr_nonnull(at);
    return strtoll(at + strlen("\"voters\":"), NULL, 10);
}

/* ---- initialization ------------------------------------------------------ */

START_TEST(test_uninitialized_nodes_cannot_vote)
{
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 69);
    driver_assert_output(&driver, "no quorum for 'k': it needs 3 of 5 nodes, but 5 cannot vote");
    for (int i = 0; i < N; i++)
        driver_assert_output(&driver, servers_address(i));
    driver_assert_output(&driver, "can vote in ");
    driver_assert_output(&driver, "a quorum can vote in ");
    ck_assert_int_eq(RUN(&driver, "acquire", "--json", "k"), 69);
    driver_assert_output(&driver, "\"vote\":\"ineligible\"");
    ck_assert_int_eq(RUN(&driver, "show"), 69);
    driver_assert_output(&driver, "0 of 5 nodes can vote, quorum is 3; a quorum can vote in ");
    START(&driver, "run", "k", "--", "true");
    driver_expect(&driver, "waiting for 'k': too few nodes can vote (");
    kill(driver.pid, SIGTERM);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGTERM);
}
END_TEST

START_TEST(test_init_is_idempotent)
{
    char before[N][TEXT_LEN];

    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks"), 0);
    driver_assert_output(&driver, "5 of 5 nodes can vote and issue fencing tokens");
    ck_assert_str_eq(driver.err.bytes, "");
    for (int i = 0; i < N; i++)
        ck_assert_int_gt(snprintf(before[i], TEXT_LEN, "%s", servers_marker(i)), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "k"), 0);
    ck_assert_int_eq(RUN(&driver, "show"), 0);
    driver_assert_output(&driver, "5 of 5 nodes can vote, quorum is 3\n");

    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--json"), 0);
    driver_expect_json(&driver, "{'command': 'init', 'result': 'ok'}");
    ck_assert_int_eq(RUN(&driver, "init", "-q"), 0);
    ck_assert_str_eq(driver.out.bytes, "");
    for (int i = 0; i < N; i++)
        ck_assert_str_eq(servers_marker(i), before[i]);
}
END_TEST

START_TEST(test_init_waits_for_earlier_locks)
{
    ck_assert_int_eq(RUN(&driver, "init", "--max-ttl", "1s"), 0);
    driver_assert_output(&driver, " s for 5 quarantined nodes\n");
    ck_assert_int_eq(count_epochs(), N);
}
END_TEST

/* A startup script might pass --assume-no-locks again after a crash. */
START_TEST(test_assume_no_locks_does_not_skip_a_quarantine)
{
    int empty = _i;

    driver_init_nodes("1m");
    for (int i = 0; i < empty; i++)
        restart_empty(i);
    START(&driver, "init", "--assume-no-locks", "--max-ttl", "1m");
    if (empty <= N / 2) {
        driver_expect(&driver, " quarantined node");
        kill(driver.pid, SIGINT);
    }
    ck_assert_int_eq(driver_wait(&driver), empty <= N / 2 ? 128 + SIGINT : MISCONFIGURED);
    ck_assert_int_eq(count_voters(), N - empty);
    ck_assert_int_eq(count_epochs(), N - empty);
}
END_TEST

START_TEST(test_init_waits_for_quarantined_nodes)
{
    driver_init_nodes("1s");
    restart_empty(0);
    ck_assert_int_eq(RUN(&driver, "init"), 0);
    driver_assert_output(&driver, "waiting "); /* the time varies */
    driver_assert_output(&driver, " s for 1 quarantined node\n");
    ck_assert_int_eq(count_epochs(), N);
}
END_TEST

/* "Changing the maximum TTL" in docs/strict-mode.md, on nodes with new markers. */
START_TEST(test_init_prepares_for_a_longer_maximum_ttl)
{
    ck_assert_int_eq(RUN(&driver, "acquire", "held"), 69); /* writes the markers */
    skip_quarantine();
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "held"), 0);
    ck_assert_int_eq(RUN(&driver, "init", "--max-ttl", "70s"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--max-ttl", "70s", "--ttl", "70s", "k"), 0);
    ck_assert_int_eq(servers_with_key("held"), N);
}
END_TEST

START_TEST(test_signal_ends_the_wait_of_init)
{
    START(&driver, "init", "--max-ttl", "1m");
    driver_expect(&driver, " s for 5 quarantined nodes");
    kill(driver.pid, SIGINT);
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    ck_assert_int_eq(count_epochs(), 0);

    driver_start_program(&driver, ARGS(REDLOCK_CLI_PATH, "init", "--max-ttl", "1m"), 1);
    driver_expect_times(&driver, " s \x1b[K", 2); /* it counts down */
    driver_type(&driver, "\x03");
    ck_assert_int_eq(driver_wait(&driver), 128 + SIGINT);
    ck_assert_int_eq(count_epochs(), 0);
}
END_TEST

START_TEST(test_init_with_one_down_does_not_start_fencing)
{
    servers_kill(3);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1m"), 69);
    driver_assert_output(&driver, "init needs all nodes");
    driver_assert_output(&driver, servers_address(3));
    ck_assert_ptr_null(strstr(driver.err.bytes, servers_address(2)));
    ck_assert_int_eq(count_epochs(), 0);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1m", "--json"), 69);
    driver_assert_output(&driver, "\"result\":\"no_quorum\"");
    ck_assert_str_eq(driver.err.bytes, "");
}
END_TEST

START_TEST(test_init_names_a_missing_permission)
{
    const char *deny = _i == 0 ? "-eval" : "-zadd", *allow = _i == 0 ? "+eval" : "+zadd";

    servers_command(2, "ACL", "SETUSER", "default", deny, NULL);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1s"), 69);
    driver_assert_output(&driver, "init needs all nodes");
    driver_assert_output(&driver, servers_address(2));
    driver_assert_output(&driver, allow);
    servers_command(2, "ACL", "SETUSER", "default", allow, NULL);
    ck_assert_int_eq(RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1s"), 0);
    ck_assert_int_eq(count_epochs(), N);
}
END_TEST

/* ---- misconfiguration ---------------------------------------------------- */

/* Expect acquire, init and show to exit with 78 and print both texts. The quorum must need a
 * misconfigured node, because acquire does not wait long for the handshakes of other nodes. */
static void expect_misconfigured(const char *const *args, const char *text, const char *more)
{
    const char *const commands[][3] = {{"acquire", "k"}, {"init", "--assume-no-locks"}, {"show"}};

    for (size_t i = 0; i < 3; i++) {
        const char *all[DRIVER_MAX_ARGS] = {commands[i][0]};
        size_t count = 1;

        if (commands[i][1])
            all[count++] = commands[i][1];
        for (size_t j = 0; args && args[j]; j++)
            all[count++] = args[j];
        ck_assert_int_eq(driver_run(&driver, all), 78);
        driver_assert_output(&driver, text);
        driver_assert_output(&driver, more);
    }
}

START_TEST(test_duplicate_node_is_misconfigured)
{
    char name[64];

    snprintf(name, sizeof name, "redis://localhost:%d", servers_port(0));
    driver_set_nodes((const char *const[]){servers_uri(0), name, servers_uri(2)}, 3);
    expect_misconfigured(ARGS("--quorum", "3"), "the same server as 127.0.0.1",
                         name + strlen("redis://"));
    ck_assert_int_eq(count_epochs(), 0);
}
END_TEST

START_TEST(test_replica_that_the_quorum_needs_is_misconfigured)
{
    servers_replicate(1, 0);
    expect_misconfigured(ARGS("--quorum", "5"), "a replica of another server", servers_address(1));
    ck_assert_int_eq(count_epochs(), 0);
}
END_TEST

/* Expect fencing to be refused for another node list or quorum, while plain locks work. */
static void expect_foreign(const char *quorum)
{
    ck_assert_int_eq(RUN(&driver, "init", "--quorum", quorum), 78);
    ck_assert_int_eq(RUN(&driver, "acquire", "--quorum", quorum, "--fence", "k"), 78);
    ck_assert_int_eq(RUN(&driver, "doctor", "--quorum", quorum, "--json"), 1);
    driver_assert_output(&driver, "\"id\":\"foreign_fencing\"");
    driver_assert_output(&driver, "\"fencing\":\"foreign\"");
    ck_assert_int_eq(RUN(&driver, "run", "--quorum", quorum, "k", "true"), 0);
}

START_TEST(test_fencing_needs_the_node_count_and_quorum_of_init)
{
    driver_init_nodes("1m");
    expect_foreign("4");
    driver_set_nodes(servers_uris(), 3);
    expect_foreign("3");
}
END_TEST

START_TEST(test_fencing_needs_nodes_from_one_init)
{
    for (int first = 0; first <= 3; first += 3) {
        driver_set_nodes(servers_uris() + first, 3);
        ck_assert_int_eq(
            RUN(&driver, "init", "--assume-no-locks", "--max-ttl", "1m", "--quorum", "3"), 0);
    }
    driver_set_nodes(servers_uris() + 1, 3);
    expect_foreign("3");
}
END_TEST

/* ---- restarts ------------------------------------------------------------------- */

START_TEST(test_empty_restart_is_quarantined_and_reported)
{
    driver_init_nodes("1m");
    restart_empty(0);
    ck_assert_int_eq(RUN(&driver, "run", "k", "--", "sh", "-c", "exit 5"), 5);
    ck_assert_int_eq(RUN(&driver, "acquire", "-v", "k"), 0);
    ck_assert_ptr_null(servers_command(0, "GET", "k", NULL));
    ck_assert_int_eq(RUN(&driver, "show", "-v", "k"), 0);
    driver_assert_output(&driver, "cannot vote: ");
    driver_assert_output(&driver, "; can vote in ");
    ck_assert_int_eq(RUN(&driver, "show"), 0);
    driver_assert_output(&driver, "4 of 5 nodes can vote, quorum is 3\n");
    ck_assert_int_eq(RUN(&driver, "show", "--json", "k"), 0);
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote': 0}"), 1);
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote': 1, 'can_vote_in_ms': 0}"), 4);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"can_vote_in_ms\":"), N);
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote_in_ms': 0}"), 4);
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote_in_ms': -1}"), 0);
}
END_TEST

START_TEST(test_flush_restarts_the_quarantine)
{
    driver_init_nodes("1m");
    for (int i = 0; i < 2; i++) {
        servers_command(0, "FLUSHALL", NULL);
        ck_assert_int_eq(count_voters(), N - 1);
        servers_clock_step(0, 40000);
        ck_assert_int_eq(count_voters(), N - 1);
    }
    servers_clock_step(0, 40000);
    ck_assert_int_eq(count_voters(), N);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cli membership");
    TCase *membership = test_add_case(suite, "membership", set_up, servers_stop);

    tcase_add_test(membership, test_uninitialized_nodes_cannot_vote);
    tcase_add_test(membership, test_init_is_idempotent);
    tcase_add_test(membership, test_init_waits_for_earlier_locks);
    tcase_add_loop_test(membership, test_assume_no_locks_does_not_skip_a_quarantine, 1, 4);
    tcase_add_test(membership, test_init_waits_for_quarantined_nodes);
    tcase_add_test(membership, test_init_prepares_for_a_longer_maximum_ttl);
    tcase_add_test(membership, test_signal_ends_the_wait_of_init);
    tcase_add_test(membership, test_init_with_one_down_does_not_start_fencing);
    tcase_add_loop_test(membership, test_init_names_a_missing_permission, 0, 2);
    tcase_add_test(membership, test_duplicate_node_is_misconfigured);
    tcase_add_test(membership, test_replica_that_the_quorum_needs_is_misconfigured);
    tcase_add_test(membership, test_fencing_needs_the_node_count_and_quorum_of_init);
    tcase_add_test(membership, test_fencing_needs_nodes_from_one_init);
    tcase_add_test(membership, test_empty_restart_is_quarantined_and_reported);
    tcase_add_test(membership, test_flush_restarts_the_quarantine);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
