/*
 * Runs the swarm with `replicas` and with so many simultaneous calls that their writes share a
 * WAIT. swarm.h explains how to select and trace seeds.
 */
#include "support.h"
#include "swarm.h"

static const uint32_t checks = SIM_CHECK_EXCLUSIVE | SIM_CHECK_VALIDITY | SIM_CHECK_BOUNDS;

START_TEST(test_guarantees_hold_on_a_standalone_server)
{
    struct swarm_control control = {.batches = true, .topology = SWARM_STANDALONE};

    swarm_assert_guarantees(&control, checks);
}
END_TEST

START_TEST(test_guarantees_hold_with_sentinel_or_a_cluster)
{
    struct swarm_control control = {.batches = true, .topology = SWARM_SENTINEL_OR_CLUSTER};

    swarm_assert_guarantees(&control, checks);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("swarm_batches");
    TCase *guarantees = test_add_case(suite, "guarantees", NULL, NULL);

    tcase_set_timeout(guarantees, 0); /* the number of seeds has no limit */
    tcase_add_test(guarantees, test_guarantees_hold_on_a_standalone_server);
    tcase_add_test(guarantees, test_guarantees_hold_with_sentinel_or_a_cluster);
    return test_run_suite(suite);
}
