/*
 * One primary with a replica, where connections fail: votes go over side links, all else over the
 * primary's own.
 */
#include "amnesia.h"
#include "scenario.h"

static struct sim *one_with_a_replica(uint32_t clients, int64_t max_ttl_ms, uint64_t seed)
{
    struct sim_config config = sim_defaults(1, clients, scenario_seed(seed));

    config.replicas = 1;
    config.max_ttl_ms = max_ttl_ms;
    return scenario_with(&config);
}

START_TEST(a_lock_is_held_renewed_and_released)
{
    struct sim *sim = one_with_a_replica(2, 0, 1 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 900);

    sim_run(sim, 10 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 1, "k", 900), REDLOCK_BUSY);
    ck_assert_uint_eq(lock->lost + lock->failing, 0);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    ck_assert_int_eq(sim_try(sim, 1, "k", 900), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* Nobody hears that the connections there are have died, and new ones find a primary that forgot
 * the lock. */
START_TEST(an_unnoticed_restart_has_its_guard_to_sit_out)
{
    struct sim *sim = one_with_a_replica(2, 60000, 20 + (uint64_t)_i);
    struct sim_lock *lock;

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the holder doesn't know either */
    amnesia_mark(sim, 0, false);
    sim_run(sim, 2 * SIM_S);
    lock = sim_lock_now(sim, 0, "k", 30000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_black_hole(sim, SIM_ALL, SIM_ALL, true);
    sim_restart_server(sim, 0, false);
    sim_black_hole(sim, SIM_ALL, SIM_ALL, false);
    ck_assert_int_eq(sim_try(sim, 1, "k", 5000), REDLOCK_NO_QUORUM);
    ck_assert(sim_held(sim, lock));
    (void)sim_release_now(sim, lock);
    sim_run(sim, 5 * SIM_S);
    scenario_end(sim);
}
END_TEST

/* Each time the pause before the next connect grows, that of side links as well. */
START_TEST(links_that_flap_cost_no_lease)
{
    struct sim *sim = one_with_a_replica(1, 0, 40 + (uint64_t)_i);

    scenario_outlive_flaps(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replicas");
    TCase *t = scenario_case(suite, "replicas", 20);

    tcase_add_loop_test(t, a_lock_is_held_renewed_and_released, 0, 10);
    tcase_add_loop_test(t, an_unnoticed_restart_has_its_guard_to_sit_out, 0, 10);
    tcase_add_loop_test(t, links_that_flap_cost_no_lease, 0, 60);
    return scenario_main(suite);
}
