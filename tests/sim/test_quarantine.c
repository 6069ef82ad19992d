/*
 * The start and length of the quarantine in strict mode.
 */
#include "scenario.h"

/* ---- clock correction after a restart ----------------------------------- */

/*
 * Client 0 holds the lock on nodes 0 and 1. Node 1 restarts empty with its clock 300 s behind,
 * while client 1 is connected. After the correction, a new client reads an uptime 300 s too
 * high.
 */
START_TEST(test_clock_correction_does_not_shorten_the_quarantine)
{
    struct sim_config config = sim_defaults(3, 3, scenario_seed(8000000 + (uint64_t)_i));
    config.max_ttl_ms = 60000;
    struct sim *sim = sim_new(&config);
    sim->checks = SIM_CHECK_ALL & ~(uint32_t)(SIM_CHECK_VALIDITY | SIM_CHECK_ORPHANS);
    for (uint32_t i = 0; i < config.n; i++)
        sim_write_record(sim, i, false);
    sim_refuse(sim, 0, 2, true);
    scenario_connect(sim);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 50000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_black_hole(sim, 0, 1, true); /* hide the restart from the holder */
    sim_stop_server(sim, 1);
    sim_server_jump_clock(&sim->servers[1], -300 * SIM_S);
    sim_start_server(sim, 1, false);
    sim_run(sim, 3 * SIM_S);
    sim_server_jump_clock(&sim->servers[1], 300 * SIM_S);
    sim_run(sim, 1100 * SIM_MS); /* a sampling period */
    sim_start_client(sim, 2);
    ck_assert_int_eq(sim_try(sim, 2, "k", 5000), REDLOCK_BUSY);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 2, "k", 5000), REDLOCK_BUSY);
    ck_assert(sim_held(sim, lock));
    scenario_end(sim);
}
END_TEST

/* ---- uninitialized nodes ------------------------------------------------ */

/* Create uninitialized nodes with an uptime of one day. Only client 0 is running. */
static struct sim *create_uninitialized(uint64_t seed)
{
    struct sim_config config = sim_defaults(3, 2, scenario_seed(seed));
    config.max_ttl_ms = 60000;
    struct sim *sim = sim_new(&config);
    for (uint32_t i = 0; i < config.n; i++)
        sim->servers[i].started_wall_s -= 86400;
    sim_kill_client(sim, 1);
    scenario_connect(sim);
    return sim;
}

START_TEST(test_strict_mode_quarantines_uninitialized_nodes_once)
{
    int64_t after_s = _i % 2 == 0 ? 1 : 70;
    int expected = after_s == 1 ? REDLOCK_NO_QUORUM : REDLOCK_OK;
    struct sim *sim = create_uninitialized(7000000 + (uint64_t)_i);

    sim_run(sim, after_s * SIM_S);
    sim_stop_server(sim, (uint32_t)_i % 3);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_int_eq(sim_try(sim, 0, "b", 5000), expected);
    sim_start_client(sim, 1);
    ck_assert_int_eq(sim_try(sim, 1, "c", 5000), expected);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("quarantine");
    TCase *t = scenario_case(suite, "clocks", 250);
    tcase_add_loop_test(t, test_clock_correction_does_not_shorten_the_quarantine, 0, 20);

    t = scenario_case(suite, "uninitialized", 250);
    tcase_add_loop_test(t, test_strict_mode_quarantines_uninitialized_nodes_once, 0, 12);
    return scenario_main(suite);
}
