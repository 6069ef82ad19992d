/*
 * Random operations under random faults (see swarm.h). No checker may fire.
 *
 * A failure prints its seed. REDLOCK_SIM_SEED runs that seed alone, and REDLOCK_SIM_TRACE=1
 * prints its events. REDLOCK_SIM_SEEDS sets the number of seeds per test.
 */
#include <stdlib.h>

#include "scenario.h"
#include "swarm.h"

enum {
    PARTS = 20,
    SEEDS = 1000
};

/* Run one part of the seeds under `faults`. Assert that no checker fires, and return the totals. */
static struct swarm_result run_part(int part, uint64_t seeds, uint32_t faults, uint64_t base)
{
    uint64_t count = seeds / PARTS + (seeds % PARTS > (uint64_t)part);
    struct swarm_result sum = {.violation = ""};
    if (getenv("REDLOCK_SIM_SEED") != NULL)
        count = part == 0;
    for (uint64_t k = 0; k < count; k++) {
        uint64_t seed = scenario_seed(base + k * PARTS + (uint64_t)part);
        struct swarm_result result = swarm_run(seed, faults);
        if (result.violation[0] != '\0')
            ck_abort_msg("%s (faults %#x)", result.violation, faults);
        sum.acquired += result.acquired;
        sum.extended += result.extended;
        sum.lost += result.lost;
    }
    return sum;
}

START_TEST(test_invariants_hold_without_faults)
{
    (void)run_part(_i, scenario_seeds(SEEDS) / 5, 0, 1000000);
}
END_TEST

START_TEST(test_invariants_hold_under_mixed_faults)
{
    struct swarm_result sum = run_part(_i, scenario_seeds(SEEDS), SWARM_ALL, 2000000);
    if (scenario_seeds(SEEDS) < SEEDS || getenv("REDLOCK_SIM_SEED") != NULL)
        return;
    /* Check that the workload acquired, extended and lost locks. */
    ck_assert_uint_gt(sum.acquired, 300);
    ck_assert_uint_gt(sum.extended, 150);
    ck_assert_uint_gt(sum.lost, 15);
}
END_TEST

START_TEST(test_invariants_hold_under_each_kind_of_fault)
{
    for (uint32_t kind = 1; kind < SWARM_ALL; kind *= 2)
        (void)run_part(_i, scenario_seeds(SEEDS) / 20, kind, 3000000 + 100000 * kind);
}
END_TEST

START_TEST(test_same_seed_gives_the_same_run)
{
    for (uint64_t k = 0; k < 10; k++) {
        uint64_t seed = scenario_seed(4000000 + 10 * (uint64_t)_i + k);
        struct swarm_result one = swarm_run(seed, SWARM_ALL);
        struct swarm_result two = swarm_run(seed, SWARM_ALL);
        struct swarm_result other = swarm_run(seed + 1, SWARM_ALL);
        ck_assert_uint_eq(one.hash, two.hash);
        ck_assert_uint_eq(one.steps, two.steps);
        ck_assert_uint_ne(one.hash, other.hash);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("swarm");
    TCase *t = scenario_case(suite, "invariants", 250);
    tcase_add_loop_test(t, test_invariants_hold_without_faults, 0, PARTS);
    tcase_add_loop_test(t, test_invariants_hold_under_mixed_faults, 0, PARTS);
    tcase_add_loop_test(t, test_invariants_hold_under_each_kind_of_fault, 0, PARTS);

    t = scenario_case(suite, "determinism", 60);
    tcase_add_loop_test(t, test_same_seed_gives_the_same_run, 0, 5);
    return scenario_main(suite);
}
