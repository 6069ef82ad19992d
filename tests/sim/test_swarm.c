/*
 * Runs the swarm on standalone servers. swarm.h explains how to select and trace seeds.
 */
#include <stdlib.h>

#include "support.h"
#include "swarm.h"

static const struct swarm_control no_control;

START_TEST(test_guarantees_hold_under_random_faults)
{
    swarm_assert_guarantees(&no_control, SIM_CHECK_ALL & ~SIM_CHECK_FAILOVER);
}
END_TEST

START_TEST(test_same_seed_gives_the_same_run)
{
    swarm_assert_deterministic(&no_control);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("swarm");

    TCase *guarantees = test_add_case(suite, "guarantees", NULL, NULL);

    tcase_set_timeout(guarantees, 0); /* the number of seeds has no limit */
    tcase_add_test(guarantees, test_guarantees_hold_under_random_faults);
    if (getenv("REDLOCK_SIM_SEED") == NULL)
        tcase_add_test(test_add_case(suite, "determinism", NULL, NULL),
                       test_same_seed_gives_the_same_run);
    return test_run_suite(suite);
}
