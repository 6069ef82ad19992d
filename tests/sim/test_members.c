/*
 * Primaries that forget (amnesia.c): nobody gets a lock that somebody else still holds, whatever
 * restarts, and each way to do without one of the rules fails in the same simulator.
 *
 * REDLOCK_SIM_SEED=s runs that seed alone; REDLOCK_SIM_SEEDS=n sets how many each test takes.
 */
#include <stdlib.h>

#include "amnesia.h"
#include "scenario.h"

enum {
    PARTS = 20,
    SEEDS = 200,
    CONTROL_SEEDS = 300 /* one of them is enough */
};

static void keep_promises(int part, uint64_t base, const struct amnesia_config *config)
{
    uint64_t count = getenv("REDLOCK_SIM_SEED") != NULL ? part == 0 : scenario_seeds(SEEDS) / PARTS;
    uint64_t acquired = 0, forgot = 0;

    for (uint64_t k = 0; k < count; k++) {
        uint64_t seed = scenario_seed(base + k * PARTS + (uint64_t)part);
        struct amnesia_result result = amnesia_run(seed, config);
        if (result.violation[0] != '\0')
            ck_abort_msg("%s", result.violation);
        acquired += result.acquired;
        forgot += result.forgot;
    }
    if (count < 20)
        return;
    /* Where nothing is held and nothing forgets, nothing is proven. */
    ck_assert_uint_gt(acquired, 4 * count);
    ck_assert_uint_gt(forgot, count / 4);
}

static void break_one(uint64_t base, const struct amnesia_config *config)
{
    for (uint64_t k = 0; k < CONTROL_SEEDS; k++) {
        struct amnesia_result result = amnesia_run(base + k, config);
        if (strstr(result.violation, "both hold") != NULL)
            return;
    }
    ck_abort_msg("no second holder in %d seeds", CONTROL_SEEDS);
}

/* ---- as it is meant to be ----------------------------------------------- */

static const struct amnesia_config sound[] = {
    {.kind = AMNESIA_EMPTY, .max_ttl_ms = 600, .marked = true},
    {.kind = AMNESIA_EMPTY, .max_ttl_ms = 600, .marked = false},
    {.kind = AMNESIA_DURABLE, .max_ttl_ms = 600, .marked = true},
    {.kind = AMNESIA_PROMOTED, .max_ttl_ms = 600, .marked = true},
    {.kind = AMNESIA_CORRECTED, .max_ttl_ms = 600, .marked = true},
    {.kind = AMNESIA_CORRECTED, .max_ttl_ms = 600, .marked = false},
};

enum {
    SOUND = sizeof(sound) / sizeof(sound[0])
};

START_TEST(primaries_that_forget_make_no_second_holder)
{
    int kind = _i / PARTS, part = _i % PARTS;
    keep_promises(part, 5000000 + 100000 * (uint64_t)kind, &sound[kind]);
}
END_TEST

/* ---- without one of the rules ------------------------------------------- */

static const struct amnesia_config broken[] = {
    /* standard mode, with similar and with very different TTLs */
    {.kind = AMNESIA_EMPTY, .max_ttl_ms = 600, .standard = true},
    {.kind = AMNESIA_EMPTY, .max_ttl_ms = 8000, .standard = true},
    /* standard mode, where a clock correction inflates the uptime */
    {.kind = AMNESIA_CORRECTED, .max_ttl_ms = 600, .standard = true},
    /* a marker taken as proof of memory on a promoted replica */
    {.kind = AMNESIA_PROMOTED, .max_ttl_ms = 600, .marked = true, .credulous = true},
    /* what no guard can see: keys that vanish while the process runs on */
    {.kind = AMNESIA_FLUSHED, .max_ttl_ms = 600, .marked = false},
};

START_TEST(without_the_rule_there_is_a_second_holder)
{
    break_one(6000000 + 1000 * (uint64_t)_i, &broken[_i]);
}
END_TEST

/* ---- a clock that is set after the restart ------------------------------ */

/* 0 and 1 have client 0's lease. 1 comes back empty, its clock 300 s behind, and client 1 watches
 * it. Then its clock is set, and who starts after that is told an age 300 s too high. */
START_TEST(a_clock_that_is_set_makes_no_guard_shorter)
{
    struct sim_config config = sim_defaults(3, 3, scenario_seed(8000000 + (uint64_t)_i));
    config.max_ttl_ms = 60000;
    struct sim *sim = sim_new(&config);
    sim->checks = SIM_CHECK_ALL & ~(uint32_t)(SIM_CHECK_VALIDITY | SIM_CHECK_ORPHANS);
    for (uint32_t i = 0; i < config.n; i++)
        amnesia_mark(sim, i, false);
    sim_refuse(sim, 0, 2, true);
    scenario_connect(sim);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 50000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_black_hole(sim, 0, 1, true); /* its holder hears nothing of it */
    sim_stop_server(sim, 1);
    sim_server_step(&sim->servers[1], -300 * SIM_S);
    sim_start_server(sim, 1, false);
    sim_run(sim, 3 * SIM_S);
    sim_server_step(&sim->servers[1], 300 * SIM_S);
    sim_run(sim, 1100 * SIM_MS); /* a sampling period */
    sim_start_client(sim, 2);
    ck_assert_int_eq(sim_try(sim, 2, "k", 5000), REDLOCK_BUSY);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 2, "k", 5000), REDLOCK_BUSY);
    ck_assert(sim_held(sim, lock));
    scenario_end(sim);
}
END_TEST

/* ---- a fleet without markers -------------------------------------------- */

/* Up for long; clients connect when they are started. */
static struct sim *unmarked_new(uint64_t seed)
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

START_TEST(strict_mode_quarantines_uninitialized_nodes_once)
{
    int64_t after_s = _i % 2 == 0 ? 1 : 70;
    int expected = after_s == 1 ? REDLOCK_NO_QUORUM : REDLOCK_OK;
    struct sim *sim = unmarked_new(7000000 + (uint64_t)_i);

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
    Suite *suite = suite_create("members");
    TCase *t = scenario_case(suite, "promises", 250);
    tcase_add_loop_test(t, primaries_that_forget_make_no_second_holder, 0, SOUND * PARTS);

    t = scenario_case(suite, "controls", 250);
    tcase_add_loop_test(t, without_the_rule_there_is_a_second_holder, 0,
                        (int)(sizeof(broken) / sizeof(broken[0])));

    t = scenario_case(suite, "clocks", 250);
    tcase_add_loop_test(t, a_clock_that_is_set_makes_no_guard_shorter, 0, 20);

    t = scenario_case(suite, "unmarked", 250);
    tcase_add_loop_test(t, strict_mode_quarantines_uninitialized_nodes_once, 0, 12);
    return scenario_main(suite);
}
