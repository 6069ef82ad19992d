/*
 * Strict mode preserves mutual exclusion when nodes lose data. Negative controls show that the
 * same workload finds two holders when a rule is removed.
 *
 * REDLOCK_SIM_SEED runs a single seed. REDLOCK_SIM_SEEDS sets the number of seeds per test.
 */
#include <stdlib.h>

#include "data_loss.h"
#include "scenario.h"

enum {
    PARTS = 20,
    SEEDS = 200,
    CONTROL_SEEDS = 300 /* maximum seeds to search for a counterexample */
};

/* Run one part of the seeds and assert that no checker fires. */
static void assert_mutual_exclusion(int part, uint64_t first_seed,
                                    const struct data_loss_config *config)
{
    uint64_t count = getenv("REDLOCK_SIM_SEED") != NULL ? part == 0 : scenario_seeds(SEEDS) / PARTS;
    uint64_t acquired = 0, restarts = 0;

    for (uint64_t k = 0; k < count; k++) {
        uint64_t seed = scenario_seed(first_seed + k * PARTS + (uint64_t)part);
        struct data_loss_result result = data_loss_run(seed, config);
        if (result.violation[0] != '\0')
            ck_abort_msg("%s", result.violation);
        acquired += result.acquired;
        restarts += result.restarts;
    }
    if (count < 20)
        return;
    /* Check that the workload acquired locks and restarted nodes under them. */
    ck_assert_uint_gt(acquired, 4 * count);
    ck_assert_uint_gt(restarts, count / 4);
}

/* Assert that at least one seed produces two simultaneous holders. */
static void assert_second_holder(uint64_t first_seed, const struct data_loss_config *config)
{
    for (uint64_t k = 0; k < CONTROL_SEEDS; k++) {
        struct data_loss_result result = data_loss_run(first_seed + k, config);
        if (strstr(result.violation, "both hold") != NULL)
            return;
    }
    ck_abort_msg("no second holder in %d seeds", CONTROL_SEEDS);
}

/* ---- safe configurations ------------------------------------------------ */

static const struct data_loss_config sound[] = {
    {.kind = DATA_LOSS_EMPTY, .max_ttl_ms = 600, .initialized = true},
    {.kind = DATA_LOSS_EMPTY, .max_ttl_ms = 600, .initialized = false},
    {.kind = DATA_LOSS_DURABLE, .max_ttl_ms = 600, .initialized = true},
    {.kind = DATA_LOSS_PROMOTED, .max_ttl_ms = 600, .initialized = true},
    {.kind = DATA_LOSS_CORRECTED, .max_ttl_ms = 600, .initialized = true},
    {.kind = DATA_LOSS_CORRECTED, .max_ttl_ms = 600, .initialized = false},
};

enum {
    SOUND = sizeof(sound) / sizeof(sound[0])
};

START_TEST(test_data_loss_causes_no_second_holder)
{
    int kind = _i / PARTS, part = _i % PARTS;
    assert_mutual_exclusion(part, 5000000 + 100000 * (uint64_t)kind, &sound[kind]);
}
END_TEST

/* ---- negative controls -------------------------------------------------- */

static const struct data_loss_config broken[] = {
    /* standard mode, with similar and with very different TTLs */
    {.kind = DATA_LOSS_EMPTY, .max_ttl_ms = 600, .standard = true},
    {.kind = DATA_LOSS_EMPTY, .max_ttl_ms = 8000, .standard = true},
    /* standard mode, where a clock correction inflates the uptime */
    {.kind = DATA_LOSS_CORRECTED, .max_ttl_ms = 600, .standard = true},
    /* a promoted replica is trusted because it has a membership record */
    {.kind = DATA_LOSS_PROMOTED, .max_ttl_ms = 600, .initialized = true, .trust_records = true},
    /* a flush of an uninitialized node, which leaves no evidence */
    {.kind = DATA_LOSS_FLUSHED, .max_ttl_ms = 600, .initialized = false},
};

START_TEST(test_unsafe_configuration_allows_a_second_holder)
{
    assert_second_holder(6000000 + 1000 * (uint64_t)_i, &broken[_i]);
}
END_TEST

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
    TCase *t = scenario_case(suite, "safety", 250);
    tcase_add_loop_test(t, test_data_loss_causes_no_second_holder, 0, SOUND * PARTS);

    t = scenario_case(suite, "controls", 250);
    tcase_add_loop_test(t, test_unsafe_configuration_allows_a_second_holder, 0,
                        (int)(sizeof(broken) / sizeof(broken[0])));

    t = scenario_case(suite, "clocks", 250);
    tcase_add_loop_test(t, test_clock_correction_does_not_shorten_the_quarantine, 0, 20);

    t = scenario_case(suite, "uninitialized", 250);
    tcase_add_loop_test(t, test_strict_mode_quarantines_uninitialized_nodes_once, 0, 12);
    return scenario_main(suite);
}
