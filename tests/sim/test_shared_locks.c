/*
 * An exporter that keeps extending its lock restores missing keys through a placeholder, because an
 * importer may still count those nodes.
 */
#include "scenario.h"

enum {
    NODES = 3,
    ALL_NODES = (1 << NODES) - 1,
    TTL_MS = 5000
};

static struct sim *sim;
static struct sim_lock *exporter;
static struct redlock__ticket token;

/* Export a lock that all nodes granted, and delete its key on node 0. */
static void export_and_lose_a_key(bool scripts)
{
    struct sim_config config = sim_defaults(NODES, 3, scenario_seed(1));

    config.max_ttl_ms = TTL_MS;
    config.native = REDLOCK__CAN_SET_IFEQ | REDLOCK__CAN_DELEX;
    sim = sim_new(&config);
    for (uint32_t i = 0; i < NODES; i++) {
        sim_write_record(sim, i, false);
        sim->servers[i].forbidden = scripts ? 0 : REDLOCK__CAN_EVAL;
    }
    scenario_connect(sim);
    exporter = scenario_hold_all(sim, TTL_MS);
    token = sim_export(sim, exporter);
    sim_delete_key(sim, 0, "k");
}

static void extend_exporter(int times)
{
    for (int i = 0; i < times; i++) {
        ck_assert_int_eq(sim_extend_now(sim, exporter, 0), REDLOCK_OK);
        sim_run(sim, 5 * SIM_MS);
    }
}

START_TEST(test_missing_key_is_restored_each_time)
{
    export_and_lose_a_key(_i == 0);
    for (int losses = 0; losses < 2; losses++) {
        extend_exporter(3);
        ck_assert_uint_eq(sim_lock_nodes(sim, exporter), ALL_NODES);
        ck_assert_uint_eq(exporter->lease->counted, ALL_NODES);
        sim_delete_key(sim, 0, "k");
    }
    scenario_end(sim);
}
END_TEST

/* The first or the second step of the restoration is delayed while client 1 holds the lock. */
START_TEST(test_delayed_restoration_does_not_hide_another_holder)
{
    export_and_lose_a_key(true);
    sim->checks &= ~(uint32_t)(SIM_CHECK_EXCLUSIVE | SIM_CHECK_VALIDITY); /* keys disappear */
    sim_trigger(sim, 0, 0, _i == 0 ? SIM_SET : SIM_RELEASE, 1, SIM_DELAY_REQUEST);
    extend_exporter(2);
    sim_delete_key(sim, 0, "k");
    sim_delete_key(sim, 1, "k");
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
    sim_deliver(sim, 0, 0);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_int_ne(sim_extend_now(sim, sim_import(sim, 2, "k", &token, TTL_MS), 0), REDLOCK_OK);
    ck_assert_int_eq(sim_extend_now(sim, exporter, 0), REDLOCK_LOST);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_ptr_null(sim_value(sim, 0, "k"));
    sim_run(sim, TTL_MS * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_and_detach_delete_the_placeholder)
{
    export_and_lose_a_key(true);
    extend_exporter(1);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), ALL_NODES);
    if (_i == 0)
        ck_assert_int_eq(sim_release(sim, exporter), REDLOCK_OK);
    else
        sim_free_lock(sim, exporter, true);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_ptr_null(sim_value(sim, 0, "k"));
    sim_run(sim, TTL_MS * SIM_MS);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shared locks");
    TCase *t = scenario_case(suite, "restoration", 20);

    tcase_add_loop_test(t, test_missing_key_is_restored_each_time, 0, 2);
    tcase_add_loop_test(t, test_delayed_restoration_does_not_hide_another_holder, 0, 2);
    tcase_add_loop_test(t, test_release_and_detach_delete_the_placeholder, 0, 2);
    return scenario_main(suite);
}
