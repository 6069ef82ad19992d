/*
 * A new client while two of five nodes are still in their handshake. The three connected nodes are
 * a quorum by number, but may be unable to grant the first operation or to restore fencing state.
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

static void initialize_nodes(void)
{
    for (uint32_t i = 0; i < N; i++)
        sim_init_fencing(sim, i, 0);
}

static void create_nodes(bool initialized)
{
    struct sim_config config = sim_defaults(N, 2, scenario_seed(1));

    config.max_ttl_ms = TTL_MS;
    sim = sim_new(&config);
    if (initialized)
        initialize_nodes();
    for (uint32_t i = 0; i < N && !initialized; i++)
        sim_write_marker(sim, i, false);
    scenario_connect(sim);
}

static void start_new_client(void)
{
    for (int i = FIRST_SLOW; i < N; i++)
        sim_latency(sim, NEW_CLIENT, i, LATENCY_MS * SIM_MS, LATENCY_MS * SIM_MS);
    sim_start_client(sim, NEW_CLIENT);
}

static struct sim_lock *acquire_fenced(void)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    config.fence = true;
    lock = sim_acquire(sim, NEW_CLIENT, "k", &config, NULL);
    (void)sim_wait(sim, lock);
    return lock;
}

static void teardown(void)
{
    sim_run(sim, 2 * TTL_MS * SIM_MS);
    scenario_end(sim);
}

START_TEST(test_acquire_does_not_wait_for_nodes_that_it_does_not_need)
{
    create_nodes(true);
    start_new_client();
    ck_assert_int_eq(acquire_fenced()->result, REDLOCK_OK);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), (1 << FIRST_SLOW) - 1);
}
END_TEST

START_TEST(test_fenced_acquire_waits_for_nodes_with_fencing_state)
{
    create_nodes(true);
    sim_delete_key(sim, 0, REDLOCK__HIGH_WATER_KEY);
    start_new_client();
    ck_assert_int_eq(acquire_fenced()->result, REDLOCK_OK);
}
END_TEST

/* Only the slow nodes still have fencing state. The error must advise a recovery. */
START_TEST(test_lost_fencing_state_is_not_reported_as_uninitialized)
{
    struct sim_lock *lock;

    create_nodes(true);
    for (uint32_t i = 0; i < FIRST_SLOW; i++)
        sim_delete_key(sim, i, REDLOCK__HIGH_WATER_KEY);
    start_new_client();
    lock = acquire_fenced();
    ck_assert_int_eq(lock->result, REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(lock->lease, 0), "--recover-fencing"));
}
END_TEST

START_TEST(test_refused_fencing_gives_the_reason_of_every_node)
{
    struct sim_lock *lock;

    create_nodes(false);
    start_new_client();
    lock = acquire_fenced();
    ck_assert_int_eq(lock->result, REDLOCK_ERR_MISCONFIGURED);
    for (uint32_t i = 0; i < N; i++)
        ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(lock->lease, i), "redlock init"));
}
END_TEST

/* The wait for the unresponsive node must not use up the time for reading the epochs again. */
START_TEST(test_idle_client_notices_initialization_despite_an_endless_handshake)
{
    create_nodes(false);
    sim_accept_silent(sim, NEW_CLIENT, 0, true);
    start_new_client();
    sim_run(sim, CONNECT_MS * SIM_MS);
    initialize_nodes();
    sim_run(sim, (int64_t)_i * 100 * SIM_MS);
    ck_assert_int_eq(acquire_fenced()->result, REDLOCK_OK);
}
END_TEST

START_TEST(test_timeout_before_the_first_attempt_names_the_lost_fencing_state)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *queued;

    create_nodes(true);
    for (uint32_t i = 0; i < FIRST_SLOW; i++)
        sim_delete_key(sim, i, REDLOCK__HIGH_WATER_KEY);
    sim_accept_silent(sim, NEW_CLIENT, N - 1, true);
    start_new_client();
    config.fence = true;
    (void)sim_acquire(sim, NEW_CLIENT, "k", &config, NULL);
    config.wait_ms = CONNECT_MS;
    queued = sim_acquire(sim, NEW_CLIENT, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, queued), REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(queued->lease, 0), "--recover-fencing"));
}
END_TEST

/* The calls fall into every phase of the client's attempts to reconnect to the silent node. */
START_TEST(test_acquire_does_not_await_a_reconnect_that_cannot_help)
{
    create_nodes(true);
    for (uint32_t i = 0; i < FIRST_SLOW; i++)
        sim_delete_key(sim, i, REDLOCK__HIGH_WATER_KEY);
    sim_accept_silent(sim, NEW_CLIENT, N - 1, true);
    start_new_client();
    sim_run(sim, 2 * SIM_S);
    for (int call = 0; call < 30; call++) {
        int64_t start_ns = sim->now_ns;

        ck_assert_int_eq(acquire_fenced()->result, REDLOCK_NO_QUORUM);
        ck_assert_int_le(sim->now_ns - start_ns, 2 * SIM_MS); /* to read the near nodes again */
        sim_run(sim, 100 * SIM_MS);
    }
}
END_TEST

START_TEST(test_fenced_acquire_skips_the_backoff_of_nodes_that_it_needs)
{
    create_nodes(true);
    sim_kill_client(sim, OTHER_CLIENT);
    sim_delete_key(sim, 0, REDLOCK__HIGH_WATER_KEY);
    for (int i = FIRST_SLOW; i < N; i++)
        sim_refuse(sim, NEW_CLIENT, i, true);
    start_new_client();
    sim_run(sim, 5 * SIM_S + (int64_t)_i * 250 * SIM_MS);
    sim_refuse(sim, NEW_CLIENT, SIM_ALL, false);
    ck_assert_int_eq(acquire_fenced()->result, REDLOCK_OK);
}
END_TEST

/* Start a client that finds node 0 without its fencing state. The slow nodes have run their
 * handshakes by then, so the high-water marks in their delayed replies are too old to use. */
static void delay_recovery_sources(void)
{
    create_nodes(true);
    sim_kill_client(sim, OTHER_CLIENT);
    sim_delete_key(sim, 0, REDLOCK__HIGH_WATER_KEY);
    sim_latency(sim, NEW_CLIENT, SIM_ALL, SIM_MS, SIM_MS);
    for (int i = FIRST_SLOW; i < N; i++)
        sim_trigger(sim, NEW_CLIENT, i, SIM_INFO_SERVER, 1, SIM_DELAY_REPLY);
    sim_start_client(sim, NEW_CLIENT);
    sim_run(sim, 10 * SIM_MS);
}

/* The client must not wait for its next periodic sample, because it may exit before then. */
START_TEST(test_fencing_state_is_restored_once_the_slow_nodes_reply)
{
    delay_recovery_sources();
    sim_deliver(sim, NEW_CLIENT, SIM_ALL);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_ptr_nonnull(sim_value(sim, 0, REDLOCK__HIGH_WATER_KEY));
}
END_TEST

START_TEST(test_failed_read_of_a_source_is_not_repeated_at_once)
{
    uint64_t reads;

    delay_recovery_sources();
    for (uint32_t i = FIRST_SLOW; i < N; i++)
        sim_set_error(sim, i, SIM_READ_EPOCH, "BUSY Redis is busy running a script");
    reads = sim_count(sim, FIRST_SLOW, SIM_READ_EPOCH);
    sim_deliver(sim, NEW_CLIENT, SIM_ALL);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_uint_eq(sim_count(sim, FIRST_SLOW, SIM_READ_EPOCH), reads + 1);
    ck_assert_ptr_null(sim_value(sim, 0, REDLOCK__HIGH_WATER_KEY));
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

    create_nodes(true);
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

    create_nodes(true);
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
    tcase_add_test(t, test_fenced_acquire_waits_for_nodes_with_fencing_state);
    tcase_add_test(t, test_lost_fencing_state_is_not_reported_as_uninitialized);
    tcase_add_test(t, test_refused_fencing_gives_the_reason_of_every_node);
    tcase_add_loop_test(t, test_idle_client_notices_initialization_despite_an_endless_handshake, 0,
                        10);
    tcase_add_test(t, test_timeout_before_the_first_attempt_names_the_lost_fencing_state);
    tcase_add_test(t, test_acquire_does_not_await_a_reconnect_that_cannot_help);
    tcase_add_loop_test(t, test_fenced_acquire_skips_the_backoff_of_nodes_that_it_needs, 0, 4);
    tcase_add_test(t, test_fencing_state_is_restored_once_the_slow_nodes_reply);
    tcase_add_test(t, test_failed_read_of_a_source_is_not_repeated_at_once);
    tcase_add_loop_test(t, test_imported_extend_waits_for_nodes_that_count, 0, EXCLUSIONS);
    tcase_add_loop_test(t, test_imported_release_waits_for_nodes_that_count, 0, EXCLUSIONS);
    tcase_add_test(t, test_imported_release_waits_for_nodes_to_reconnect);
    return test_run_suite(suite);
}
