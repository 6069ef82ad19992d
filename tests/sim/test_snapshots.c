/*
 * Nodes that restart from a snapshot. Another client may have held the lock since the snapshot
 * was taken, so a restored key must not support an extend.
 */
#include "scenario.h"
#include "support.h"

enum {
    NODES = 3,
    TTL_MS = 2000,
    QUARANTINE_MS = 6000 /* longer than the quarantine for this maximum TTL */
};

static bool strict;

static void use_strict_mode(void)
{
    strict = true;
}

static struct sim *create_nodes(bool durable)
{
    struct sim_config config = sim_defaults(NODES, 3, scenario_seed(1));
    struct sim *sim;

    config.max_ttl_ms = strict ? TTL_MS : 0;
    sim = sim_new(&config);
    sim->checks &= ~(uint32_t)SIM_CHECK_ORPHANS; /* restored keys have no owner */
    for (uint32_t i = 0; i < NODES; i++) {
        sim->servers[i].durable = durable;
        if (strict)
            sim_write_marker(sim, i);
    }
    scenario_connect(sim);
    return sim;
}

/* Restart a node with `value` at the key, and with a TTL that outlasts the test. */
static void restore_snapshot(struct sim *sim, uint32_t node, const char *value)
{
    sim_restart_server(sim, node, true);
    sim_server_set(&sim->servers[node], "k", value, 60000, sim->now_ns);
}

START_TEST(test_released_ticket_stays_invalid_after_a_restore)
{
    struct sim *sim = create_nodes(false);
    struct sim_lock *lock = scenario_hold_all(sim, TTL_MS);
    struct redlock__ticket ticket = sim_detach(sim, lock);

    ck_assert_int_eq(sim_release_now(sim, sim_import(sim, 0, "k", &ticket, TTL_MS)), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
    for (uint32_t i = 0; i < 2 && _i < 3; i++)
        restore_snapshot(sim, i, ticket.value);
    for (uint32_t i = 0; i < 2 && _i == 3; i++) { /* A failback keeps the run ID. */
        sim_server_promote(&sim->servers[i]);
        sim_server_set(&sim->servers[i], "k", ticket.value, 60000, sim->now_ns);
    }
    sim_run(sim, (_i == 1 ? QUARANTINE_MS : 1) * SIM_MS);
    sim_start_client(sim, 2);
    lock = sim_import(sim, 2, "k", &ticket, TTL_MS);
    if (_i == 2) { /* Detaching the lock again must not adopt the new runs. */
        scenario_connect(sim);
        ticket = sim_write_ticket(sim, lock);
        sim_free_lock(sim, lock, true);
        lock = sim_import(sim, 2, "k", &ticket, TTL_MS);
    }
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_EXPIRED);
    scenario_end(sim);
}
END_TEST

START_TEST(test_ticket_survives_restarts_of_a_minority_or_of_durable_nodes)
{
    bool durable = _i == 1;
    bool trusted = durable && !strict;
    struct sim *sim = create_nodes(durable);
    struct sim_lock *lock = scenario_hold_all(sim, TTL_MS);
    struct redlock__ticket ticket = sim_detach(sim, lock);

    for (uint32_t i = 0; i < (trusted ? NODES : 1); i++)
        sim_restart_server(sim, i, true);
    sim_start_client(sim, 2);
    lock = sim_import(sim, 2, "k", &ticket, TTL_MS);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(lock->lease->counted, trusted ? 0x7 : 0x6);
    scenario_end(sim);
}
END_TEST

START_TEST(test_restored_key_is_not_taken_for_an_abandoned_set)
{
    struct sim *sim = create_nodes(false);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, TTL_MS);

    sim->checks &= ~(uint32_t)(SIM_CHECK_EXCLUSIVE | SIM_CHECK_VALIDITY); /* keys disappear */
    sim_run(sim, 5 * SIM_MS);
    /* The holder sets a missing key again, and the connection dies before the SET arrives. */
    sim_delete_key(sim, 0, "k");
    sim_trigger(sim, 0, 0, SIM_SET, 1, SIM_CUT_AT_REQUEST);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(lock->lease->claim->set_pending, 0x1);
    restore_snapshot(sim, 0, sim_lock_value(lock));
    sim_run(sim, QUARANTINE_MS * SIM_MS);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);

    /* Another client holds the lock for a moment, and a proxy then delivers the abandoned SET. */
    sim_delete_key(sim, 0, "k");
    sim_delete_key(sim, 1, "k");
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
    sim_server_set(&sim->servers[0], "k", sim_lock_value(lock), TTL_MS, sim->now_ns);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_LOST);
    scenario_end(sim);
}
END_TEST

static void add_tests(TCase *tcase)
{
    tcase_add_loop_test(tcase, test_released_ticket_stays_invalid_after_a_restore, 0, 4);
    tcase_add_loop_test(tcase, test_ticket_survives_restarts_of_a_minority_or_of_durable_nodes, 0,
                        2);
    tcase_add_test(tcase, test_restored_key_is_not_taken_for_an_abandoned_set);
}

int main(void)
{
    Suite *suite = suite_create("snapshots");
    TCase *standard_case = test_add_case(suite, "standard", NULL, NULL);
    TCase *strict_case = test_add_case(suite, "strict", use_strict_mode, NULL);

    add_tests(standard_case);
    add_tests(strict_case);
    return test_run_suite(suite);
}
