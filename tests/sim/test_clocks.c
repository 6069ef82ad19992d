/*
 * The effect of clock jumps, drift and local clock stalls on votes and validity. All nodes can vote
 * from the start.
 */
#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

enum {
    MAX_TTL_MS = 30000
};

static struct sim *create_strict(uint32_t n, uint32_t clients, uint64_t seed)
{
    return scenario_strict(sim_defaults(n, clients, scenario_seed(seed)), MAX_TTL_MS, false);
}

static uint32_t count_voters(struct sim *sim, uint32_t client)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < sim->config.n; i++)
        count += scenario_health(sim, client, i).can_vote != 0;
    return count;
}

static int spare_votes(struct sim *sim, const struct sim_lock *lock)
{
    return redlock__lease_spare_nodes(lock->lease,
                                      sim_clock(&sim->clients[lock->client], sim->now_ns));
}

/* ---- jumps -------------------------------------------------------------- */

START_TEST(test_forward_jump_costs_one_vote)
{
    struct sim *sim = create_strict(5, 2, 7000 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 20000);
    int64_t deadline_ns = lock->lease->deadline_ns;

    ck_assert_int_eq(spare_votes(sim, lock), 2);
    sim_server_jump_clock(&sim->servers[2], 30 * SIM_S);
    sim_run(sim, 2 * SIM_S);
    ck_assert(sim_held(sim, lock));
    ck_assert_int_eq(lock->lease->deadline_ns, deadline_ns);
    ck_assert_int_eq(spare_votes(sim, lock), 1);
    ck_assert_int_eq(scenario_health(sim, 0, 2).can_vote, 0);
    ck_assert_ptr_nonnull(strstr(scenario_health(sim, 0, 2).eligibility_text, "jumped"));
    ck_assert_uint_eq(count_voters(sim, 0), 4);

    /* The node gets no SET until every lease that it may have dropped early has expired. */
    uint64_t sets = sim_count(sim, 2, SIM_SET);
    ck_assert_int_eq(sim_try(sim, 0, "other", 1000), REDLOCK_OK);
    ck_assert_uint_eq(sim_count(sim, 2, SIM_SET), sets);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, (MAX_TTL_MS + MAX_TTL_MS / 100 + 2000) * SIM_MS);
    ck_assert_int_eq(sim_try(sim, 0, "other", 1000), REDLOCK_OK);
    ck_assert_uint_eq(sim_count(sim, 2, SIM_SET), sets + 1);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* In standard mode the node still votes. It replies first, and the jump exceeds the TTL or not. */
START_TEST(test_jump_on_one_node_does_not_affect_an_acquire)
{
    struct sim *sim = scenario_new(5, 1, 7050);
    struct sim_lock *lock;

    for (int i = 1; i < 5; i++)
        sim_latency(sim, 0, i, i * SIM_MS, i * SIM_MS);
    sim_run(sim, 2 * SIM_S);
    sim_server_jump_clock(&sim->servers[0], (_i == 0 ? 30 : 9) * SIM_S);
    lock = sim_lock_now(sim, 0, "k", 10000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_run(sim, 9 * SIM_S);
    ck_assert(sim_held(sim, lock));
    scenario_end(sim);
}
END_TEST

START_TEST(test_backward_jump_costs_no_vote)
{
    struct sim *sim = create_strict(5, 1, 7100 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 20000);

    sim_server_jump_clock(&sim->servers[0], -30 * SIM_S);
    sim_run(sim, 2 * SIM_S);
    ck_assert(sim_held(sim, lock));
    ck_assert_int_eq(spare_votes(sim, lock), 2);
    ck_assert_uint_eq(count_voters(sim, 0), 5);
    redlock_node_health report = scenario_health(sim, 0, 0);
    ck_assert_int_lt(report.clock_jump_us, -29000000);
    ck_assert_int_gt(report.clock_jump_us, -31000000);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* Without a spare vote, the holder must get a LOST event. */
START_TEST(test_forward_jump_ends_a_lock_with_a_bare_quorum)
{
    struct sim *sim = create_strict(5, 2, 7200 + (uint64_t)_i);

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* not guaranteed until the next sample */
    sim_refuse(sim, 0, 3, true);
    sim_refuse(sim, 0, 4, true);
    sim_cut(sim, 0, 3, false);
    sim_cut(sim, 0, 4, false);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 20000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    ck_assert_int_eq(spare_votes(sim, lock), 0);
    sim_server_jump_clock(&sim->servers[1], 30 * SIM_S);
    sim_run(sim, 2 * SIM_S);
    ck_assert(!sim_held(sim, lock));
    ck_assert_uint_eq(lock->lost, 1);
    sim_free_lock(sim, lock, false);
    sim_heal(sim);
    sim_run(sim, 2 * SIM_S);
    scenario_end(sim);
}
END_TEST

/* Pause a client and its clock for `for_ns`. */
static void pause_machine(struct sim *sim, uint32_t client, int64_t for_ns)
{
    sim_pause_client(sim, client);
    sim_run(sim, for_ns);
    sim->clients[client].clock_ns -= for_ns;
    sim_resume_client(sim, client);
}

/* After a VM pause that stops the local clock, all nodes appear to have jumped. */
START_TEST(test_local_clock_stall_shortens_validity_and_keeps_the_lock)
{
    struct sim *sim = create_strict(5, 1, 7300 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 20000);
    int64_t deadline_ns = lock->lease->deadline_ns;

    sim_run(sim, sim_between(&sim->random, 0, 1000) * SIM_MS);
    pause_machine(sim, 0, 3 * SIM_S);
    sim_run(sim, 2500 * SIM_MS);
    ck_assert(sim_held(sim, lock));
    ck_assert_int_le(lock->lease->deadline_ns, deadline_ns - 3 * SIM_S);
    ck_assert_int_gt(lock->lease->deadline_ns, deadline_ns - 3 * SIM_S - 400 * SIM_MS);
    ck_assert_int_eq(spare_votes(sim, lock), 2);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_local_clock_stall_beyond_the_ttl_ends_the_lock)
{
    struct sim *sim = create_strict(3, 2, 7400 + (uint64_t)_i);

    sim->checks &= ~(uint32_t)(SIM_CHECK_VALIDITY | SIM_CHECK_EXCLUSIVE);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 5000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    pause_machine(sim, 0, 6 * SIM_S);
    sim_run(sim, 1500 * SIM_MS);
    ck_assert(!sim_held(sim, lock));
    ck_assert_uint_eq(lock->lost, 1);
    sim_free_lock(sim, lock, false);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* A jump of every node cannot be told from a local stall. Both end a quarantine early. */
START_TEST(test_equal_jumps_on_all_nodes_restart_their_quarantine)
{
    uint32_t n = _i == 0 ? 1 : 3;
    struct sim *sim = create_strict(n, 2, 7450);

    for (uint32_t node = 0; node < n; node++)
        sim_restart_server(sim, node, false);
    sim_kill_client(sim, 1);
    sim_run(sim, 3 * SIM_S);
    for (uint32_t node = 0; node < n; node++)
        sim_server_jump_clock(&sim->servers[node], 120 * SIM_S);
    sim_run(sim, 2 * SIM_S);
    sim_start_client(sim, 1);
    for (uint32_t client = 0; client < 2; client++)
        ck_assert_int_eq(sim_try(sim, client, "k", 1000), REDLOCK_NO_QUORUM);
    sim_run(sim, (MAX_TTL_MS + 2000) * SIM_MS);
    for (uint32_t client = 0; client < 2; client++)
        ck_assert_uint_eq(count_voters(sim, client), n);
    scenario_end(sim);
}
END_TEST

/* ---- rates -------------------------------------------------------------- */

static const int64_t rates[] = {-90000, -20000, -5000, 5000, 20000, 50000, 90000};

START_TEST(test_drift_is_measured_and_not_mistaken_for_a_jump)
{
    struct sim *sim = create_strict(3, 1, 7500 + (uint64_t)_i);

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY;
    sim_server_set_rate(&sim->servers[1], rates[_i], sim->now_ns);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 5000);
    sim_run(sim, 25 * SIM_S);
    redlock_node_health report = scenario_health(sim, 0, 1);
    ck_assert_int_eq(report.clock_jump_age_ms, -1);
    ck_assert_int_ge(report.rate_bound_ppm, 0);
    ck_assert_int_lt(report.rate_bound_ppm, 1000);
    ck_assert_int_le(report.rate_ppm - report.rate_bound_ppm, rates[_i]);
    ck_assert_int_ge(report.rate_ppm + report.rate_bound_ppm, rates[_i]);
    ck_assert_uint_eq(count_voters(sim, 0), 3);
    ck_assert(sim_held(sim, lock));
    scenario_release_and_end(sim, lock);
}
END_TEST

/* All nodes exceed the drift allowance. Validity is correct again once the rate is measured. */
START_TEST(test_measured_drift_corrects_the_validity)
{
    struct sim *sim = create_strict(3, 1, 7600 + (uint64_t)_i);

    for (uint32_t i = 0; i < 3; i++)
        sim_server_set_rate(&sim->servers[i], 20000 + 30000 * (_i % 2), sim->now_ns);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 9000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim->checks = SIM_CHECK_ALL & ~(uint32_t)SIM_CHECK_VALIDITY;
    sim_run(sim, 12 * SIM_S);
    sim_free_lock(sim, lock, false);
    lock = scenario_hold_renewed(sim, 0, 5000);
    sim_run(sim, 15 * SIM_S);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);

    sim->checks = SIM_CHECK_ALL;
    lock = sim_lock_now(sim, 0, "k", 20000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    ck_assert_int_lt(lock->lease->deadline_ns - lock->lease->round.start_ns, 19800 * SIM_MS);
    sim_run(sim, 21 * SIM_S);
    ck_assert(!sim_held(sim, lock));
    sim_free_lock(sim, lock, false);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_measured_drift_shortens_a_held_lock)
{
    struct sim *sim = create_strict(3, 1, 7800 + (uint64_t)_i);

    for (uint32_t i = 0; i < 3; i++)
        sim_server_set_rate(&sim->servers[i], 50000, sim->now_ns);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", MAX_TTL_MS);
    int64_t deadline_ns = lock->lease->deadline_ns;

    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_run(sim, 12 * SIM_S);
    ck_assert_int_lt(lock->lease->deadline_ns, deadline_ns - MAX_TTL_MS * SIM_MS * 35 / 1000);
    sim_run(sim, 20 * SIM_S); /* the validity checker covers the expiry */
    ck_assert(!sim_held(sim, lock));
    sim_free_lock(sim, lock, false);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* ---- TTLs above the maximum --------------------------------------------- */

/* In iteration 0, the other client follows the advice and keeps to the same maximum. */
START_TEST(test_key_above_the_maximum_ttl_is_logged_once)
{
    struct sim *sim = create_strict(3, 1, 7900 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(1000);

    sim->log_pattern = "set the same maximum TTL on every client";
    config.wait_ms = 300;
    for (uint32_t i = 0; i < 3; i++)
        sim_set_other_owner(sim, i, "k", _i == 0 ? MAX_TTL_MS : 2 * MAX_TTL_MS);
    for (int times = 0; times < 2; times++) {
        struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
        ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_BUSY);
        sim_free_lock(sim, lock, false);
    }
    ck_assert_uint_eq(sim->log_matches, _i == 0 ? 0 : 1);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("clocks");
    TCase *t = test_add_case(suite, "jumps", NULL, NULL);
    tcase_add_loop_test(t, test_forward_jump_costs_one_vote, 0, 20);
    tcase_add_loop_test(t, test_jump_on_one_node_does_not_affect_an_acquire, 0, 2);
    tcase_add_loop_test(t, test_backward_jump_costs_no_vote, 0, 20);
    tcase_add_loop_test(t, test_forward_jump_ends_a_lock_with_a_bare_quorum, 0, 20);
    tcase_add_loop_test(t, test_local_clock_stall_shortens_validity_and_keeps_the_lock, 0, 50);
    tcase_add_loop_test(t, test_local_clock_stall_beyond_the_ttl_ends_the_lock, 0, 20);
    tcase_add_loop_test(t, test_equal_jumps_on_all_nodes_restart_their_quarantine, 0, 2);

    t = test_add_case(suite, "rates", NULL, NULL);
    tcase_add_loop_test(t, test_drift_is_measured_and_not_mistaken_for_a_jump, 0,
                        (int)(sizeof(rates) / sizeof(rates[0])));
    tcase_add_loop_test(t, test_measured_drift_corrects_the_validity, 0, 10);
    tcase_add_loop_test(t, test_measured_drift_shortens_a_held_lock, 0, 10);

    t = test_add_case(suite, "ttls", NULL, NULL);
    tcase_add_loop_test(t, test_key_above_the_maximum_ttl_is_logged_once, 0, 2);
    return test_run_suite(suite);
}
