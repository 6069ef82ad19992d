/* Strict mode with new, misconfigured and restarted nodes. The tests end a quarantine by moving the
 * server clocks. */
#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "driver.h"
#include "servers.h"
#include "support.h"

enum {
    N = 5
};

static struct driver driver, other;

static void set_up(void)
{
    servers_start_with_clocks(N);
    driver_set_nodes(servers_uris(), N);
    setenv("REDLOCK_MAX_TTL", "1m", 1);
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

/* ---- new nodes ----------------------------------------------------------- */

START_TEST(test_new_nodes_cannot_vote)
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

/* "Changing the maximum TTL" in docs/strict-mode.md, on nodes with new markers. */
START_TEST(test_a_longer_maximum_ttl_extends_the_first_quarantine)
{
    ck_assert_int_eq(RUN(&driver, "acquire", "held"), 69); /* writes the markers */
    skip_quarantine();
    ck_assert_int_eq(RUN(&driver, "acquire", "--ttl", "1m", "held"), 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--max-ttl", "2m", "--ttl", "2m", "k"), 69);
    skip_quarantine();
    ck_assert_int_eq(RUN(&driver, "acquire", "--max-ttl", "2m", "--ttl", "2m", "k"), 0);
}
END_TEST

/* ---- misconfiguration ---------------------------------------------------- */

/* Expect acquire and show to exit with 78 and print both texts. The quorum must need a
 * misconfigured node, because acquire does not wait long for the handshakes of other nodes. */
static void expect_misconfigured(const char *const *args, const char *text, const char *more)
{
    const char *const commands[][3] = {{"acquire", "k"}, {"show"}};

    for (size_t i = 0; i < 2; i++) {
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
}
END_TEST

START_TEST(test_replica_is_an_outage_but_doctor_calls_it_a_mistake)
{
    servers_replicate(1, 0);
    ck_assert_int_eq(RUN(&driver, "acquire", "--quorum", "5", "k"), NO_QUORUM);
    driver_assert_output(&driver, "replica");
    driver_assert_output(&driver, servers_address(1));
    ck_assert_int_eq(RUN(&driver, "show", "--quorum", "5"), NO_QUORUM);
    driver_assert_output(&driver, "replica");
    ck_assert_int_eq(RUN(&driver, "doctor", "--quorum", "5"), MISCONFIGURED);
    driver_assert_output(&driver, "a replica of another server");
}
END_TEST

/* ---- restarts ------------------------------------------------------------------- */

START_TEST(test_empty_restart_is_quarantined_and_reported)
{
    driver_use_strict_mode(N, "1m");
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
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote': false}"), 1);
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote': true, 'can_vote_in_ms': 0}"), 4);
    ck_assert_int_eq(driver_count(driver.out.bytes, "\"can_vote_in_ms\":"), N);
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote_in_ms': 0}"), 4);
    ck_assert_int_eq(driver_count_json(&driver, "{'can_vote_in_ms': -1}"), 0);
}
END_TEST

START_TEST(test_flush_restarts_the_quarantine)
{
    driver_use_strict_mode(N, "1m");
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
    Suite *suite = suite_create("cli eligibility");
    TCase *eligibility = test_add_case(suite, "eligibility", set_up, servers_stop);

    tcase_add_test(eligibility, test_new_nodes_cannot_vote);
    tcase_add_test(eligibility, test_a_longer_maximum_ttl_extends_the_first_quarantine);
    tcase_add_test(eligibility, test_duplicate_node_is_misconfigured);
    tcase_add_test(eligibility, test_replica_is_an_outage_but_doctor_calls_it_a_mistake);
    tcase_add_test(eligibility, test_empty_restart_is_quarantined_and_reported);
    tcase_add_test(eligibility, test_flush_restarts_the_quarantine);
    driver_use(REDLOCK_CLI_PATH);
    return test_run_suite(suite);
}
