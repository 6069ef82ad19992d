/*
 * Runs the swarm with a Sentinel service or a cluster as node 0, and its negative controls. swarm.h
 * explains how to select and trace seeds.
 */
#include <stdlib.h>

#include "support.h"
#include "swarm.h"

static const struct swarm_control topologies = {.topology = SWARM_SENTINEL_OR_CLUSTER};

START_TEST(test_guarantees_hold_under_random_faults)
{
    swarm_assert_guarantees(&topologies,
                            SIM_CHECK_ALL & ~(SIM_CHECK_QUARANTINE | SIM_CHECK_ROLLING));
}
END_TEST

START_TEST(test_same_seed_gives_the_same_run)
{
    swarm_assert_deterministic(&topologies);
}
END_TEST

/* ---- negative controls -------------------------------------------------- */

/* Make the library believe that a release cannot overtake a SET. It then neither repeats the
 * release nor reacts to a late grant. */
static bool assumes_order;

void __real_redlock__claim_allow_reordering(struct redlock__claim *claim, uint32_t nodes);
void __wrap_redlock__claim_allow_reordering(struct redlock__claim *claim, uint32_t nodes);

void __wrap_redlock__claim_allow_reordering(struct redlock__claim *claim, uint32_t nodes)
{
    if (!assumes_order)
        __real_redlock__claim_allow_reordering(claim, nodes);
}

START_TEST(test_finds_a_key_that_an_overtaking_release_leaves)
{
    struct swarm_control control = {.topology = SWARM_CLUSTER,
                                    .replicas = SWARM_NEVER,
                                    .overtaking = true,
                                    .faults = SWARM_BIT(SWARM_SLOW_MOVE)};
    struct swarm_result result;
    uint64_t seed;

    assumes_order = true;
    seed = swarm_assert_violation(SIM_CHECK_ORPHANS, control);
    assumes_order = false;
    result = swarm_run(seed, &control);
    ck_assert_str_eq(result.violation, "");
}
END_TEST

static const struct swarm_control unprotected[] = {
    {.topology = SWARM_SENTINEL, .faults = SWARM_BIT(SWARM_LOSSY_FAILOVER)},
    {.topology = SWARM_SENTINEL, .faults = SWARM_BIT(SWARM_SPLIT)},
    {.topology = SWARM_CLUSTER, .faults = SWARM_BIT(SWARM_LOSSY_FAILOVER)},
    {.topology = SWARM_CLUSTER, .faults = SWARM_BIT(SWARM_MIGRATION)},
};

START_TEST(test_finds_a_second_owner_without_the_assumptions)
{
    struct swarm_control control = unprotected[_i];

    control.ignore_assumptions = true;
    control.replicas = SWARM_NEVER;
    (void)swarm_assert_violation(SIM_CHECK_EXCLUSIVE, control);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("swarm_topologies");
    TCase *guarantees = test_add_case(suite, "guarantees", NULL, NULL);
    TCase *controls;

    tcase_set_timeout(guarantees, 0); /* the number of seeds has no limit */
    tcase_add_test(guarantees, test_guarantees_hold_under_random_faults);
    if (getenv("REDLOCK_SIM_SEED") != NULL)
        return test_run_suite(suite);
    controls = test_add_case(suite, "controls", NULL, NULL);
    tcase_set_timeout(controls, 600);
    tcase_add_test(controls, test_same_seed_gives_the_same_run);
    tcase_add_test(controls, test_finds_a_key_that_an_overtaking_release_leaves);
    tcase_add_loop_test(controls, test_finds_a_second_owner_without_the_assumptions, 0,
                        (int)(sizeof unprotected / sizeof unprotected[0]));
    return test_run_suite(suite);
}
