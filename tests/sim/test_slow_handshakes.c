/*
 * A new client while two of five nodes are still in their handshake. The three connected nodes are
 * a quorum by number, but may be unable to grant the first operation.
 */
#include <string.h>

#include "scenario.h"
#include "support.h"

enum {
    N = 5,
    FIRST_SLOW = 3,   /* this node and the next are far from NEW_CLIENT */
    LATENCY_MS = 60,  /* one way; a handshake outlasts the brief wait for slow nodes */
    TTL_MS = 10000,   /* gives a node timeout of 500 ms */
    CONNECT_MS = 500, /* enough for the slow handshakes, and below the connect timeout */
    NEW_CLIENT = 0,
    OTHER_CLIENT = 1
};

static struct sim *sim;

static void create_nodes(void)
{
    sim = scenario_strict(sim_defaults(N, 2, scenario_seed(1)), TTL_MS, false);
}

/* Quarantine the first `count` nodes. */
static void flush_nodes(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        sim_server_flush(&sim->servers[i]);
}

static void start_new_client(void)
{
    for (int i = FIRST_SLOW; i < N; i++)
        sim_latency(sim, NEW_CLIENT, i, LATENCY_MS * SIM_MS, LATENCY_MS * SIM_MS);
    sim_start_client(sim, NEW_CLIENT);
}

static struct sim_lock *acquire(void)
{
    return sim_lock_now(sim, NEW_CLIENT, "k", TTL_MS);
}

static void teardown(void)
{
    sim_run(sim, 2 * TTL_MS * SIM_MS);
    scenario_end(sim);
}

START_TEST(test_acquire_does_not_wait_for_nodes_that_it_does_not_need)
{
    create_nodes();
    start_new_client();
    ck_assert_int_eq(acquire()->result, REDLOCK_OK);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), (1 << FIRST_SLOW) - 1);
}
END_TEST

START_TEST(test_acquire_waits_for_nodes_that_can_vote)
{
    create_nodes();
    flush_nodes(1);
    start_new_client();
    ck_assert_int_eq(acquire()->result, REDLOCK_OK);
}
END_TEST

START_TEST(test_timeout_before_the_first_attempt_names_the_quarantine)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *queued;

    create_nodes();
    flush_nodes(FIRST_SLOW);
    sim_accept_silent(sim, NEW_CLIENT, N - 1, true);
    start_new_client();
    (void)sim_acquire(sim, NEW_CLIENT, "k", &config, NULL);
    config.wait_ms = CONNECT_MS;
    queued = sim_acquire(sim, NEW_CLIENT, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, queued), REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(queued->lease, 0), "can vote in"));
}
END_TEST

/* The calls fall into every phase of the client's attempts to reconnect to the silent node. */
START_TEST(test_acquire_does_not_await_a_reconnect_that_cannot_help)
{
    create_nodes();
    flush_nodes(FIRST_SLOW);
    sim_accept_silent(sim, NEW_CLIENT, N - 1, true);
    start_new_client();
    sim_run(sim, 2 * SIM_S);
    for (int call = 0; call < 30; call++) {
        int64_t start_ns = sim->now_ns;

        ck_assert_int_eq(acquire()->result, REDLOCK_NO_QUORUM);
        ck_assert_int_le(sim->now_ns - start_ns, 2 * SIM_MS);
        sim_run(sim, 100 * SIM_MS);
    }
}
END_TEST

START_TEST(test_acquire_skips_the_backoff_of_nodes_that_it_needs)
{
    create_nodes();
    sim_kill_client(sim, OTHER_CLIENT);
    flush_nodes(1);
    for (int i = FIRST_SLOW; i < N; i++)
        sim_refuse(sim, NEW_CLIENT, i, true);
    start_new_client();
    sim_run(sim, 5 * SIM_S + (int64_t)_i * 250 * SIM_MS);
    sim_refuse(sim, NEW_CLIENT, SIM_ALL, false);
    ck_assert_int_eq(acquire()->result, REDLOCK_OK);
}
END_TEST

/* The reasons why a connected node cannot vote to extend an imported lock. */
enum exclusion {
    RESTARTED,
    NOT_GRANTED,
    EXCLUSIONS
};

/* Detach a lock, make node 0 unable to vote for it, and import it into a new client. */
static struct sim_lock *import_without_first_node(enum exclusion exclusion)
{
    struct redlock__ticket ticket;

    create_nodes();
    ticket = sim_detach(sim, scenario_hold_all(sim, TTL_MS));
    if (exclusion == RESTARTED) {
        sim_restart_server(sim, 0, false);
    } else {
        ticket.counted &= ~UINT32_C(1);
        sim_delete_key(sim, 0, "k");
    }
    start_new_client();
    return sim_import(sim, NEW_CLIENT, "k", &ticket, TTL_MS);
}

START_TEST(test_imported_extend_waits_for_nodes_that_count)
{
    struct sim_lock *lock = import_without_first_node((enum exclusion)_i);

    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
}
END_TEST

START_TEST(test_imported_release_waits_for_nodes_that_count)
{
    struct sim_lock *lock = import_without_first_node((enum exclusion)_i);

    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
}
END_TEST

START_TEST(test_imported_release_waits_for_nodes_to_reconnect)
{
    struct redlock__ticket ticket;
    struct sim_lock *lock;

    create_nodes();
    ticket = sim_detach(sim, scenario_hold_all(sim, TTL_MS));
    sim_refuse(sim, OTHER_CLIENT, SIM_ALL, true);
    sim_cut(sim, OTHER_CLIENT, SIM_ALL, false);
    sim_run(sim, CONNECT_MS * SIM_MS);
    sim_refuse(sim, OTHER_CLIENT, SIM_ALL, false);
    lock = sim_import(sim, OTHER_CLIENT, "k", &ticket, TTL_MS);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slow handshakes");
    TCase *t = test_add_case(suite, "new client", NULL, teardown);

    tcase_add_test(t, test_acquire_does_not_wait_for_nodes_that_it_does_not_need);
    tcase_add_test(t, test_acquire_waits_for_nodes_that_can_vote);
    tcase_add_test(t, test_timeout_before_the_first_attempt_names_the_quarantine);
    tcase_add_test(t, test_acquire_does_not_await_a_reconnect_that_cannot_help);
    tcase_add_loop_test(t, test_acquire_skips_the_backoff_of_nodes_that_it_needs, 0, 4);
    tcase_add_loop_test(t, test_imported_extend_waits_for_nodes_that_count, 0, EXCLUSIONS);
    tcase_add_loop_test(t, test_imported_release_waits_for_nodes_that_count, 0, EXCLUSIONS);
    tcase_add_test(t, test_imported_release_waits_for_nodes_to_reconnect);
    return test_run_suite(suite);
}
