/*
 * The automatic recovery of fencing state, state that belongs to other clients, and the replacement
 * of a node. Fencing tokens must keep increasing.
 */
#include <string.h>

#include "redlock_admin.h"
#include "scenario.h"
#include "support.h"

enum {
    MAX_TTL_MS = 3000,
    QUARANTINE_MS = 4032,
    RECOVERY_MS = QUARANTINE_MS + 2000,
    CLIENT = 0,
    OTHER = 1
};

static struct sim *sim;

/* Create initialized nodes. Client OTHER is not running. */
static void create_nodes(uint32_t n)
{
    sim = scenario_initialized(sim_defaults(n, 2, scenario_seed(2100)), MAX_TTL_MS, false);
    sim_kill_client(sim, OTHER);
}

/* Restart a client that can reach only `nodes`. */
static void connect_to(uint32_t client, uint32_t nodes)
{
    for (uint32_t i = 0; i < sim->config.n; i++)
        sim_refuse(sim, (int)client, (int)i, !redlock__has_node(nodes, i));
    sim_start_client(sim, client);
    scenario_connect(sim);
}

/* Return the token that a new client gets from `nodes` alone, and stop the client. */
static int64_t take_token_from(uint32_t nodes)
{
    connect_to(CLIENT, nodes);
    int64_t token = scenario_take_token(sim, CLIENT);
    ck_assert_int_gt(token, 0);
    sim_kill_client(sim, CLIENT);
    return token;
}

static bool has_epoch(uint32_t node)
{
    return sim_value(sim, node, REDLOCK__HIGH_WATER_KEY) != NULL;
}

static void teardown(void)
{
    scenario_end(sim);
}

/* ---- recovery ----------------------------------------------------------- */

/* Node 0 loses a token that only node 1 also has. It restarts empty, or from an older snapshot. */
START_TEST(test_node_is_restored_from_enough_others_after_its_quarantine)
{
    struct sim_server snapshot = {0};
    int64_t issued;

    create_nodes(3);
    if (_i == 1)
        sim_server_copy_keys(&snapshot, &sim->servers[0]);
    issued = take_token_from(0x3);
    sim_restart_server(sim, 0, false);
    sim_server_copy_keys(&sim->servers[0], &snapshot);
    sim_server_destroy(&snapshot);

    connect_to(CLIENT, 0x7);
    sim_run(sim, (QUARANTINE_MS - 100) * SIM_MS);
    sim_black_hole(sim, CLIENT, 1, true); /* What node 1 has said so far is too old. */
    sim_run(sim, 10 * SIM_S);
    ck_assert_uint_eq(sim_count(sim, 0, SIM_RECOVER), 0);
    sim_heal(sim);
    sim_run(sim, 5 * SIM_S);
    ck_assert_int_gt(take_token_from(0x5), issued);
}
END_TEST

/* While a client's write is delayed, another restores the node, uses it, and it is flushed again.
 */
START_TEST(test_second_flush_during_a_recovery_does_not_lower_tokens)
{
    int64_t issued;

    create_nodes(3);
    sim_kill_client(sim, CLIENT);
    sim_server_flush(&sim->servers[0]);
    sim_trigger(sim, OTHER, 0, SIM_RECOVER, 1, SIM_CUT_LATE);
    connect_to(OTHER, 0x7);
    sim_refuse(sim, OTHER, 0, true);
    sim_run(sim, RECOVERY_MS * SIM_MS);
    connect_to(CLIENT, 0x7);
    issued = take_token_from(0x3);

    sim_server_flush(&sim->servers[0]);
    connect_to(CLIENT, 0x1); /* This creates a new marker. */
    sim_run(sim, RECOVERY_MS * SIM_MS);
    sim_deliver(sim, OTHER, 0);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_count(sim, 0, SIM_RECOVER), 2);
    ck_assert(!has_epoch(0));
    connect_to(CLIENT, 0x7);
    ck_assert_int_gt(take_token_from(0x5), issued);
}
END_TEST

/* A client has read the sources, and its write has failed. It sees the second flush only when the
 * new marker is already old. */
START_TEST(test_sources_are_read_again_for_a_new_marker)
{
    int64_t issued;

    create_nodes(3);
    sim_kill_client(sim, CLIENT);
    sim_delete_key(sim, 0, REDLOCK__HIGH_WATER_KEY);
    sim_set_error(sim, 0, SIM_RECOVER, "OOM command not allowed");
    connect_to(OTHER, 0x7);
    sim_pause_client(sim, OTHER);
    sim_heal(sim);
    connect_to(CLIENT, 0x7);
    issued = take_token_from(0x3);
    sim_server_flush(&sim->servers[0]);
    sim_write_marker(sim, 0, false);

    sim_delay(sim, OTHER, 1, SIM_UP);
    sim_resume_client(sim, OTHER);
    sim_run(sim, 1500 * SIM_MS);
    ck_assert(!has_epoch(0));
    sim_deliver(sim, OTHER, 1);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_ge(scenario_epoch(sim, 0).number, issued);
}
END_TEST

/* The write fails once through a reset, or for a while with an error. */
START_TEST(test_idle_client_repeats_a_failed_write)
{
    enum sim_command command = _i / 2 == 0 ? SIM_WRITE_MARKER : SIM_RECOVER;

    create_nodes(3);
    if (_i % 2 == 0)
        sim_trigger(sim, CLIENT, 0, command, 1, SIM_CUT_AT_REQUEST);
    else
        sim_set_error(sim, 0, command, "OOM command not allowed");
    sim_restart_server(sim, 0, false);
    sim_run(sim, 10 * SIM_S);
    ck_assert(!sim->links[CLIENT][0].triggers[0].armed);
    ck_assert_uint_gt(sim_count(sim, 0, command), 0);
    ck_assert_uint_le(sim_count(sim, 0, command), 11); /* once a second */
    sim_heal(sim);
    sim_run(sim, RECOVERY_MS * SIM_MS);
    ck_assert_int_eq(scenario_health(sim, CLIENT, 0).fencing, REDLOCK_FENCING_READY);
}
END_TEST

/* ---- foreign state ------------------------------------------------------ */

/*
 * Of five nodes, only 0, 3 and 4 have the last token, and node 0 loses it. A client with four
 * nodes, or with a quorum of four, would take nodes 1 and 2 for enough sources.
 */
START_TEST(test_client_with_another_count_or_quorum_neither_restores_nor_issues)
{
    int64_t issued;

    create_nodes(5);
    issued = take_token_from(0x19);
    sim_server_flush(&sim->servers[0]);
    sim->config.n = _i == 0 ? 4 : 5;
    sim->config.quorum = _i == 0 ? 0 : 4;
    connect_to(OTHER, 0x07);
    sim->config.n = 5;
    sim->config.quorum = 0;
    sim_run(sim, RECOVERY_MS * SIM_MS);
    sim_heal(sim);
    sim_run(sim, 5 * SIM_S);

    ck_assert_int_eq(scenario_health(sim, OTHER, 1).fencing, REDLOCK_FENCING_FOREIGN);
    ck_assert_int_eq(scenario_take_token(sim, OTHER), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_int_eq(scenario_init(sim, OTHER, REDLOCK_RECOVER_FENCING), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_RECOVER), 0);
    ck_assert_int_eq(sim_try(sim, OTHER, "k", MAX_TTL_MS), REDLOCK_OK);
    connect_to(CLIENT, 0x1f);
    ck_assert_int_gt(take_token_from(0x07), issued);
}
END_TEST

/* Give a node the intact fencing state of another initialization. */
static void join_other_group(uint32_t node)
{
    struct redlock__epoch epoch = scenario_epoch(sim, node);
    char text[REDLOCK__EPOCH_LEN];

    epoch.group++;
    redlock__epoch_format(&epoch, text);
    sim_server_set_score(&sim->servers[node], REDLOCK__HIGH_WATER_KEY, text, 0, sim->now_ns);
}

START_TEST(test_node_of_another_group_is_not_used_until_its_state_is_deleted)
{
    int64_t issued;

    create_nodes(3);
    join_other_group(0);
    issued = take_token_from(0x7);
    ck_assert_uint_eq(sim_count(sim, 0, SIM_GRANT), 0);
    connect_to(CLIENT, 0x7);
    ck_assert_int_eq(scenario_init(sim, CLIENT, REDLOCK_RECOVER_FENCING),
                     REDLOCK_ERR_MISCONFIGURED);
    ck_assert_uint_eq(sim_count(sim, 0, SIM_RECOVER), 0);
    sim_delete_key(sim, 0, REDLOCK__HIGH_WATER_KEY);
    scenario_await_init(sim, CLIENT, 0);
    ck_assert_int_ge(scenario_epoch(sim, 0).number, issued);
}
END_TEST

/* The client lists a stranger in place of the node that has the last token. */
START_TEST(test_node_of_another_group_is_no_source)
{
    create_nodes(3);
    sim_kill_client(sim, CLIENT);
    join_other_group(1 + (uint32_t)_i);
    sim_server_flush(&sim->servers[0]);
    connect_to(CLIENT, 0x7);
    sim_run(sim, RECOVERY_MS * SIM_MS);
    ck_assert(!has_epoch(0));
    ck_assert_int_lt(scenario_take_token(sim, CLIENT), 0);
}
END_TEST

/* ---- replacement -------------------------------------------------------- */

/*
 * Two nodes are replaced as docs/operations.md describes. Each time, a client with the old list
 * holds a lock on the old server and node 2 only, while one with the new list competes for it.
 */
START_TEST(test_replacement_keeps_locks_exclusive_and_tokens_increasing)
{
    struct redlock__lease_config config = sim_lock_config(MAX_TTL_MS);
    int64_t issued = 0;

    create_nodes(3);
    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the old server takes a key with it */
    config.fence = true;
    for (uint32_t node = 0; node < 2; node++) {
        sim->clients[CLIENT].lists_old_server = false;
        connect_to(CLIENT, redlock__node_bit(node) | 0x4);
        struct sim_lock *lock = sim_acquire(sim, CLIENT, "k", &config, NULL);
        ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
        ck_assert_int_gt(lock->lease->fencing.token, issued);
        issued = lock->lease->fencing.token;

        sim_stop_server(sim, node);
        sim_replace_server(sim, node);
        sim->clients[OTHER].lists_old_server = false;
        connect_to(OTHER, 0x7);
        for (; sim_held(sim, lock); sim_run(sim, 100 * SIM_MS))
            ck_assert(sim_try(sim, OTHER, "k", MAX_TTL_MS) != REDLOCK_OK || !sim_held(sim, lock));
        scenario_await_init(sim, OTHER, REDLOCK_ASSUME_NO_LOCKS);
        connect_to(OTHER, 0x3);
        ck_assert_int_gt(scenario_take_token(sim, OTHER), issued++);
    }
}
END_TEST

START_TEST(test_replaced_single_node_needs_another_initialization)
{
    int64_t issued;

    create_nodes(1);
    issued = take_token_from(0x1);
    sim_restart_server(sim, 0, false);
    connect_to(CLIENT, 0x1);
    sim_run(sim, RECOVERY_MS * SIM_MS);
    ck_assert_int_eq(scenario_take_token(sim, CLIENT), REDLOCK_ERR_MISCONFIGURED);
    ck_assert_int_eq(scenario_init(sim, CLIENT, 0), REDLOCK_OK);
    ck_assert_int_gt(scenario_take_token(sim, CLIENT), issued);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fencing state");
    TCase *t = test_add_case(suite, "fencing state", NULL, teardown);

    tcase_add_loop_test(t, test_node_is_restored_from_enough_others_after_its_quarantine, 0, 2);
    tcase_add_test(t, test_second_flush_during_a_recovery_does_not_lower_tokens);
    tcase_add_test(t, test_sources_are_read_again_for_a_new_marker);
    tcase_add_loop_test(t, test_idle_client_repeats_a_failed_write, 0, 4);
    tcase_add_loop_test(t, test_client_with_another_count_or_quorum_neither_restores_nor_issues, 0,
                        2);
    tcase_add_test(t, test_node_of_another_group_is_not_used_until_its_state_is_deleted);
    tcase_add_loop_test(t, test_node_of_another_group_is_no_source, 0, 2);
    tcase_add_test(t, test_replacement_keeps_locks_exclusive_and_tokens_increasing);
    tcase_add_test(t, test_replaced_single_node_needs_another_initialization);
    return test_run_suite(suite);
}
