/*
 * Grants that arrive after an acquire has returned. They count if the client reads them within the
 * node timeout, so a lock that all nodes granted survives the loss of any minority.
 */
#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

enum {
    NODES = 5,
    ALL_NODES = (1 << NODES) - 1,
    SLOWEST = NODES - 1,
    NODE_TIMEOUT_MS = 500,
    TTL_MS = 5000
};

/* Create nodes with round-trip times of 1, 2, 5, 10 and 20 ms. Their fencing counters are ahead of
 * the clocks, and differ by `counter_step`. Equal ones spare a fenced acquire its second round. */
static struct sim *create_unequal_nodes(int64_t counter_step)
{
    static const int64_t round_trip_ms[NODES] = {1, 2, 5, 10, 20};
    struct sim_config config = sim_defaults(NODES, 1, scenario_seed(1));
    struct sim *sim;

    config.node_timeout_ms = NODE_TIMEOUT_MS;
    config.max_ttl_ms = 60000;
    sim = sim_new(&config);
    for (uint32_t i = 0; i < NODES; i++) {
        int64_t one_way_ns = round_trip_ms[i] * SIM_MS / 2;

        sim_latency(sim, SIM_ALL, (int)i, one_way_ns, one_way_ns);
        sim_write_marker(sim, i);
        sim_set_counter(sim, i, "k",
                        (SIM_START_WALL_NS + 3600 * SIM_S) / SIM_US + i * counter_step);
    }
    sim_run(sim, 100 * SIM_MS);
    return sim;
}

/* Acquire, stop the nodes in `dead` after `delay_ms`, and assert that an extend succeeds. */
static void extend_after_failure(uint32_t dead, bool fence, int64_t counter_step, int64_t delay_ms)
{
    struct sim *sim = create_unequal_nodes(counter_step);
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    config.fence = fence;
    lock = sim_acquire(sim, 0, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, delay_ms * SIM_MS);
    for (uint32_t i = 0; i < NODES; i++)
        if ((dead >> i & 1) != 0)
            sim_stop_server(sim, i);
    ck_assert_msg(sim_extend_now(sim, lock, 0) == REDLOCK_OK, "dead nodes: %#x", dead);
    scenario_end(sim);
}

/* With the short delays, the extend begins while grants are still in flight. */
START_TEST(test_extend_succeeds_after_any_minority_dies)
{
    static const int64_t delay_ms[] = {0, 7, 100};

    for (uint32_t dead = 0; dead <= ALL_NODES; dead++) {
        if (redlock__count_nodes(dead) > 2)
            continue;
        extend_after_failure(dead, false, 0, delay_ms[_i]);
        extend_after_failure(dead, true, 0, delay_ms[_i]);
        extend_after_failure(dead, true, 10, delay_ms[_i]);
    }
}
END_TEST

START_TEST(test_grant_after_the_node_timeout_is_not_counted)
{
    struct sim *sim = create_unequal_nodes(0);
    struct sim_lock *lock;

    sim_delay(sim, 0, SLOWEST, SIM_UP);
    lock = sim_lock_now(sim, 0, "k", TTL_MS);
    sim_run(sim, 100 * SIM_MS);
    if (_i == 1) /* A paused client reads the grant before it notices the timeout. */
        sim_pause_client(sim, 0);
    sim_run(sim, NODE_TIMEOUT_MS * SIM_MS);
    sim_deliver(sim, 0, SLOWEST);
    sim_run(sim, 100 * SIM_MS);
    sim_resume_client(sim, 0);
    sim_run(sim, SIM_MS);
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), ALL_NODES);
    ck_assert_uint_eq(lock->lease->counted, ALL_NODES & ~(1u << SLOWEST));
    scenario_end(sim);
}
END_TEST

START_TEST(test_open_extend_does_not_count_a_grant_that_times_out)
{
    struct sim *sim = create_unequal_nodes(0);
    struct sim_lock *lock;

    sim_delay(sim, 0, SLOWEST, SIM_UP);
    lock = sim_lock_now(sim, 0, "k", TTL_MS);
    sim_stop_server(sim, 0);
    sim_stop_server(sim, 1);
    sim_run(sim, 300 * SIM_MS);
    ck_assert_int_eq(sim_extend(sim, lock, 0), REDLOCK_OK);
    sim_run(sim, 300 * SIM_MS);
    sim_deliver(sim, 0, SLOWEST); /* too late for the SET, but in time for the extend */
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    scenario_end(sim);
}
END_TEST

START_TEST(test_late_grants_need_no_confirmation_round)
{
    struct sim *sim = create_unequal_nodes(0);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, TTL_MS);

    sim_run(sim, SIM_S);
    ck_assert_uint_eq(lock->lease->counted, ALL_NODES);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_EXTEND), 0);
    scenario_end(sim);
}
END_TEST

static bool can_detach(struct sim *sim, void *context)
{
    const struct sim_lock *lock = context;

    (void)sim;
    return !redlock__engine_detach_pending(lock->lease);
}

START_TEST(test_detach_waits_for_late_grants)
{
    struct sim *sim = create_unequal_nodes(10);
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    config.fence = _i == 1;
    sim_latency(sim, SIM_ALL, SLOWEST - 1, 50 * SIM_MS, 50 * SIM_MS);
    sim_delay(sim, 0, SLOWEST, SIM_UP); /* This node delays the detach by one node timeout. */
    lock = sim_acquire(sim, 0, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    ck_assert(sim_run_until(sim, can_detach, lock, NODE_TIMEOUT_MS * SIM_MS));
    ck_assert_uint_eq(sim_write_ticket(sim, lock).counted, ALL_NODES & ~(1u << SLOWEST));
    scenario_end(sim);
}
END_TEST

/* Acquire, detach immediately, and check the counted set of the ticket. Ends the simulation. */
static void check_detach(struct sim *sim, int64_t ttl_ms, int64_t max_wait_ms, uint32_t counted)
{
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", ttl_ms);
    struct sim_client *client = &sim->clients[0];

    if (!redlock__engine_detach(client->engine, lock->lease, sim_clock(client, sim->now_ns))) {
        sim_drive(sim, 0);
        ck_assert(sim_run_until(sim, can_detach, lock, max_wait_ms * SIM_MS));
    }
    ck_assert_uint_eq(sim_write_ticket(sim, lock).counted, counted);
    ck_assert(sim_held(sim, lock));
    sim_heal(sim);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, SIM_S);
    scenario_end(sim);
}

START_TEST(test_detach_waits_for_outstanding_grants)
{
    check_detach(create_unequal_nodes(0), TTL_MS, 20, ALL_NODES);
}
END_TEST

/* The wait ends at the node timeout, or after half of the TTL if that is sooner. */
START_TEST(test_detach_gives_up_on_a_paused_node)
{
    struct sim *sim = create_unequal_nodes(0);
    int64_t ttl_ms = _i == 0 ? TTL_MS : NODE_TIMEOUT_MS / 2;

    sim_pause_server(sim, SLOWEST);
    check_detach(sim, ttl_ms, redlock__min(NODE_TIMEOUT_MS, ttl_ms / 2),
                 ALL_NODES & ~(1 << SLOWEST));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("late grants");
    TCase *tcase = test_add_case(suite, "late grants", NULL, NULL);

    tcase_add_loop_test(tcase, test_extend_succeeds_after_any_minority_dies, 0, 3);
    tcase_add_loop_test(tcase, test_grant_after_the_node_timeout_is_not_counted, 0, 2);
    tcase_add_test(tcase, test_open_extend_does_not_count_a_grant_that_times_out);
    tcase_add_test(tcase, test_detach_waits_for_outstanding_grants);
    tcase_add_loop_test(tcase, test_detach_gives_up_on_a_paused_node, 0, 2);
    tcase_add_test(tcase, test_late_grants_need_no_confirmation_round);
    tcase_add_loop_test(tcase, test_detach_waits_for_late_grants, 0, 2);
    return test_run_suite(suite);
}
