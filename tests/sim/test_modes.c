/*
 * Standard mode, its best-effort restart protection, and its independence of strict mode.
 */
#include <string.h>

#include "scenario.h"
#include "support.h"

enum {
    NODES = 5,
    ALL = (1 << NODES) - 1,
    TTL_MS = 10000,
    NODE_TIMEOUT_MS = TTL_MS / 20,
    HOUR_MS = 3600000
};

/* Create two standard-mode clients. Nodes in the mask `old` have been up for a day. */
static struct sim *create_nodes(uint32_t old, int seed)
{
    struct sim_config config = sim_defaults(NODES, 2, scenario_seed(1 + (uint64_t)seed));
    struct sim *sim = sim_new(&config);

    for (uint32_t i = 0; i < NODES; i++)
        if ((old >> i & 1) != 0)
            sim->servers[i].started_wall_s -= 86400;
    return sim;
}

/* Let client 0 hold "k" on nodes 0 to 2. Then restart node 2 empty, unnoticed by the holder. */
static void hold_three_and_restart_one(struct sim *sim)
{
    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the holder loses its majority */
    sim_refuse(sim, 0, 3, true);
    sim_refuse(sim, 0, 4, true);
    ck_assert_uint_eq(sim_lock_nodes(sim, sim_lock_now(sim, 0, "k", TTL_MS)), 0x7);
    sim_refuse(sim, 0, 2, true);
    sim_restart_server(sim, 2, false);
}

/* Make nodes 0 and 1 answer client 1 after all other nodes. */
static void delay_first_two_nodes(struct sim *sim, int64_t one_way_ms)
{
    for (int i = 0; i < 2; i++)
        sim_latency(sim, 1, i, one_way_ms * SIM_MS, one_way_ms * SIM_MS);
}

/* Let pending releases complete, then check and free the simulation. */
static void finish(struct sim *sim)
{
    sim_run(sim, SIM_S);
    scenario_end(sim);
}

/* ---- defaults ----------------------------------------------------------- */

START_TEST(test_new_process_locks_with_a_minority_down)
{
    struct sim *sim = create_nodes(_i == 0 ? 0 : ALL, _i);

    sim_stop_server(sim, 0);
    sim_stop_server(sim, 3);
    ck_assert_int_eq(sim_try(sim, 0, "k", _i == 0 ? REDLOCK_MAX_TTL_MS : HOUR_MS), REDLOCK_OK);
    finish(sim);
}
END_TEST

START_TEST(test_eviction_policy_is_logged_once)
{
    struct sim *sim = create_nodes(0, 0);

    sim->servers[1].evicting = true;
    sim->log_pattern = "node1: maxmemory-policy volatile-lru";
    (void)scenario_hold_all(sim, TTL_MS);
    sim_run(sim, 5 * SIM_S);
    ck_assert_uint_eq(sim->log_matches, sim->config.clients);
    finish(sim);
}
END_TEST

START_TEST(test_restart_withdraws_a_vote_unless_both_runs_are_durable)
{
    bool durable_before = (_i & 1) != 0, durable_after = (_i & 2) != 0;
    struct sim *sim = create_nodes(ALL, _i);
    struct sim_lock *lock;

    sim->servers[0].durable = durable_before;
    lock = scenario_hold_all(sim, TTL_MS);
    sim->servers[0].durable = durable_after;
    sim_restart_server(sim, 0, true);
    sim_run(sim, 2 * SIM_S);
    ck_assert_uint_eq(lock->lease->counted, durable_before && durable_after ? ALL : ALL - 1);
    finish(sim);
}
END_TEST

START_TEST(test_held_lock_loses_the_vote_of_a_duplicate)
{
    struct sim *sim = create_nodes(ALL, 0);
    struct sim_lock *lock;

    /* Nodes 0 and 4 report the same run ID, which the client learns when node 0 connects. */
    sim->servers[0].number = sim->servers[4].number;
    sim_refuse(sim, 0, 0, true);
    scenario_connect(sim);
    lock = sim_lock_now(sim, 0, "k", HOUR_MS);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(lock->lease->counted, 0x1e);
    sim_refuse(sim, 0, 0, false);
    sim_run(sim, 10 * SIM_S);
    ck_assert_uint_eq(lock->lease->counted, 0x0e);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    finish(sim);
}
END_TEST

/* ---- unsuitable nodes --------------------------------------------------- */

/* The first `_i` nodes are replicas. */
START_TEST(test_replicas_are_an_outage_and_no_mistake_in_the_list)
{
    struct sim *sim = create_nodes(ALL, 0);

    sim->log_pattern = "node0: a replica";
    for (int i = 0; i < _i; i++)
        sim->servers[i].replica = true;
    scenario_connect(sim);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), _i < 3 ? REDLOCK_OK : REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(sim_count(sim, 0, SIM_SET), 0);
    ck_assert_uint_ge(sim->log_matches, 1);
    sim_run(sim, 5 * SIM_S);
    finish(sim);
}
END_TEST

START_TEST(test_demoted_primaries_are_not_a_mistake_in_the_list)
{
    struct sim *sim = create_nodes(ALL, 0);

    scenario_connect(sim);
    for (uint32_t i = 0; i < 3; i++)
        sim->servers[i].replica = true;
    for (int call = 0; call < 3; call++) {
        sim_run(sim, 2 * SIM_S);
        ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_NO_QUORUM);
    }
    sim_run(sim, TTL_MS * SIM_MS);
    finish(sim);
}
END_TEST

START_TEST(test_idle_client_notices_demotions_before_it_verifies)
{
    struct sim *sim = create_nodes(ALL, 0);
    struct redlock__ticket ticket = sim_detach(sim, scenario_hold_all(sim, TTL_MS));
    struct sim_lock *lock = sim_import(sim, 1, "k", &ticket, TTL_MS);
    struct sim_client *client = &sim->clients[1];
    struct redlock__inspection *inspection;

    for (uint32_t i = 0; i < 3; i++)
        sim->servers[i].replica = true;
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(redlock__engine_inspect(client->engine, "k", 1, sim_clock(client, sim->now_ns),
                                             &inspection),
                     REDLOCK_OK);
    sim_drive(sim, 1);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_int_eq(lock->lease->state, REDLOCK__LEASE_LOST);
    sim_run(sim, TTL_MS * SIM_MS);
    finish(sim);
}
END_TEST

/* In iteration 1, the first address has led to another server before. */
START_TEST(test_server_that_is_listed_twice_is_a_mistake_in_the_list)
{
    struct sim *sim = create_nodes(ALL, 0);

    if (_i == 1)
        scenario_connect(sim);
    sim->servers[0].number = sim->servers[4].number;
    sim_cut(sim, SIM_ALL, 0, false);
    sim_run(sim, SIM_S);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS),
                     _i == 0 ? REDLOCK_ERR_MISCONFIGURED : REDLOCK_OK);
    ck_assert_uint_eq(sim_count(sim, 4, SIM_SET), 0);
    finish(sim);
}
END_TEST

/* ---- young nodes -------------------------------------------------------- */

START_TEST(test_restarted_node_does_not_complete_a_second_majority)
{
    struct sim *sim = create_nodes(ALL, _i);

    hold_three_and_restart_one(sim);
    delay_first_two_nodes(sim, 3);
    sim_start_client(sim, 1);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_BUSY);
    sim_run(sim, TTL_MS * SIM_MS - 2 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_BUSY);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
    finish(sim);
}
END_TEST

START_TEST(test_restarted_node_does_not_complete_the_majority_of_a_retry)
{
    struct redlock__lease_config waiting = sim_lock_config(10000);
    struct sim_config config = sim_defaults(5, 2, 1);
    struct sim *sim = sim_new(&config);
    struct sim_lock *owner;
    int result;

    for (uint32_t i = 0; i < 5; i++)
        sim->servers[i].started_wall_s -= 86400;
    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the owner loses its majority */
    sim_refuse(sim, 0, 3, true);
    sim_refuse(sim, 0, 4, true);
    owner = sim_lock_now(sim, 0, "k", 10000);
    sim_refuse(sim, 0, 2, true);
    sim_restart_server(sim, 2, false);
    sim_run(sim, 2 * SIM_S);
    waiting.wait_ms = 1000;
    result = sim_wait(sim, sim_acquire(sim, 1, "k", &waiting, NULL));
    ck_assert(sim_held(sim, owner));
    ck_assert_int_eq(result, REDLOCK_BUSY);
    sim_free(sim);
}
END_TEST

START_TEST(test_end_of_the_wait_does_not_grant_a_young_majority)
{
    struct sim *sim = create_nodes(ALL, 0);
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    hold_three_and_restart_one(sim);
    sim_run(sim, 2 * SIM_S);
    delay_first_two_nodes(sim, 100);
    config.wait_ms = 50;
    lock = sim_acquire(sim, 1, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    ck_assert(!sim_held(sim, lock));
    finish(sim);
}
END_TEST

START_TEST(test_holder_with_a_longer_ttl_is_not_protected)
{
    struct sim *sim = create_nodes(ALL, 0);

    sim->checks &= ~(uint32_t)SIM_CHECK_EXCLUSIVE;
    hold_three_and_restart_one(sim);
    sim_run(sim, 4 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 1, "k", 6000), REDLOCK_BUSY);
    ck_assert_int_eq(sim_try(sim, 1, "k", 2000), REDLOCK_OK);
    finish(sim);
}
END_TEST

/* All fields but the last two are masks of nodes. */
static const struct {
    uint32_t old, other_owner, paused, down, without_info;
    int result;
    bool waits; /* for the node timeout */
} attempts[] = {
    /* A majority of older nodes needs no further answers. */
    {.old = 0x0f, .other_owner = 0x01, .result = REDLOCK_OK},
    {.old = 0x0f, .paused = 0x01, .result = REDLOCK_OK},
    /* A quorum of older nodes answers. Only their reports of another owner matter. */
    {.old = 0x07, .other_owner = 0x01, .result = REDLOCK_BUSY},
    {.old = 0x0f, .other_owner = 0x01, .down = 0x02, .result = REDLOCK_BUSY},
    {.old = 0x1c, .other_owner = 0x04, .result = REDLOCK_BUSY},
    {.old = 0x07, .other_owner = 0x18, .result = REDLOCK_OK},
    /* A quorum of older nodes is connected, but one of them does not answer. */
    {.old = 0x07, .paused = 0x01, .result = REDLOCK_OK, .waits = true},
    {.old = 0x07, .other_owner = 0x02, .paused = 0x01, .result = REDLOCK_OK, .waits = true},
    {.old = 0x0f, .other_owner = 0x02, .paused = 0x01, .result = REDLOCK_BUSY, .waits = true},
    /* Too few older nodes are connected. */
    {.old = 0x00, .other_owner = 0x03, .result = REDLOCK_OK},
    {.old = 0x03, .other_owner = 0x01, .paused = 0x02, .result = REDLOCK_OK},
    {.old = 0x07, .paused = 0x01, .down = 0x02, .result = REDLOCK_OK},
    /* A node with an unknown uptime is not young. */
    {.old = 0x0f, .other_owner = 0x03, .without_info = 0x10, .result = REDLOCK_OK},
    {.old = 0x03, .other_owner = 0x01, .without_info = 0x04, .result = REDLOCK_BUSY},
};

enum {
    ATTEMPTS = sizeof attempts / sizeof attempts[0],
    REPLY_ORDERS = 8
};

START_TEST(test_result_and_duration_of_an_attempt)
{
    int row = _i % ATTEMPTS;
    struct sim *sim = create_nodes(attempts[row].old, _i);
    int64_t start_ns;

    for (uint32_t i = 0; i < NODES; i++)
        if ((attempts[row].without_info >> i & 1) != 0)
            sim_set_error(sim, i, SIM_INFO_SERVER, "ERR unknown command 'INFO'");
    scenario_connect(sim);
    for (uint32_t i = 0; i < NODES; i++) {
        if ((attempts[row].other_owner >> i & 1) != 0)
            sim_set_other_owner(sim, i, "k", 1000);
        if ((attempts[row].paused >> i & 1) != 0)
            sim_pause_server(sim, i);
        if ((attempts[row].down >> i & 1) != 0)
            sim_stop_server(sim, i);
    }
    sim_run(sim, 100 * SIM_MS);
    start_ns = sim->now_ns;
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", TTL_MS)->result, attempts[row].result);
    ck_assert_int_eq((sim->now_ns - start_ns) / (10 * SIM_MS),
                     attempts[row].waits ? NODE_TIMEOUT_MS / 10 : 0);
    sim_heal(sim);
    finish(sim);
}
END_TEST

START_TEST(test_young_nodes_count_once_the_lock_is_held)
{
    struct sim *sim = create_nodes(0x07, 0);
    struct sim_lock *lock = scenario_hold_all(sim, TTL_MS);

    for (uint32_t i = 0; i < 2; i++) {
        sim_delete_key(sim, i, "k");
        sim_set_other_owner(sim, i, "k", 500);
    }
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    ck_assert_uint_eq(sim_stats(sim, 0).extended, 2); /* one by scenario_hold_all() */
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    finish(sim);
}
END_TEST

/* ---- nodes that strict clients also use --------------------------------- */

START_TEST(test_standard_client_ignores_markers)
{
    struct sim *sim = create_nodes(ALL, 0);

    sim->config.max_ttl_ms = TTL_MS;
    sim_start_client(sim, 1);
    scenario_connect(sim);
    ck_assert_uint_eq(sim_key_nodes(sim, REDLOCK__MARKER_KEY), (1 << NODES) - 1);
    sim_kill_client(sim, 1);
    sim_run(sim, SIM_S);
    for (uint32_t i = 0; i < NODES; i++) {
        sim_restart_server(sim, i, true);
        memset(sim->servers[i].count, 0, sizeof sim->servers[i].count);
    }
    sim_run(sim, SIM_S);
    (void)scenario_hold_all(sim, HOUR_MS);
    sim_run(sim, 5 * SIM_S);
    for (enum sim_command command = SIM_READ_MARKER; command <= SIM_WRITE_MARKER; command++)
        ck_assert_uint_eq(sim_count(sim, SIM_ALL, command), 0);
    finish(sim);
}
END_TEST

START_TEST(test_importer_with_a_lower_maximum_does_not_shorten_the_lock)
{
    struct sim *sim = create_nodes(ALL, 0);
    struct redlock__ticket ticket = sim_detach(sim, scenario_hold_all(sim, HOUR_MS));

    sim->config.max_ttl_ms = TTL_MS;
    sim_start_client(sim, 1);
    ck_assert_int_eq(sim_extend_now(sim, sim_import(sim, 1, "k", &ticket, HOUR_MS), 0), REDLOCK_OK);
    sim_run(sim, SIM_S);
    for (uint32_t i = 0; i < NODES; i++)
        ck_assert_int_gt(sim_pttl(sim, i, "k"), HOUR_MS - 5000);
    finish(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("modes");
    TCase *tcase = test_add_case(suite, "modes", NULL, NULL);

    tcase_add_loop_test(tcase, test_new_process_locks_with_a_minority_down, 0, 2);
    tcase_add_test(tcase, test_eviction_policy_is_logged_once);
    tcase_add_loop_test(tcase, test_restart_withdraws_a_vote_unless_both_runs_are_durable, 0, 4);
    tcase_add_test(tcase, test_held_lock_loses_the_vote_of_a_duplicate);
    tcase_add_loop_test(tcase, test_replicas_are_an_outage_and_no_mistake_in_the_list, 1, 4);
    tcase_add_test(tcase, test_demoted_primaries_are_not_a_mistake_in_the_list);
    tcase_add_test(tcase, test_idle_client_notices_demotions_before_it_verifies);
    tcase_add_loop_test(tcase, test_server_that_is_listed_twice_is_a_mistake_in_the_list, 0, 2);
    tcase_add_loop_test(tcase, test_restarted_node_does_not_complete_a_second_majority, 0,
                        REPLY_ORDERS);
    tcase_add_test(tcase, test_restarted_node_does_not_complete_the_majority_of_a_retry);
    tcase_add_test(tcase, test_end_of_the_wait_does_not_grant_a_young_majority);
    tcase_add_test(tcase, test_holder_with_a_longer_ttl_is_not_protected);
    tcase_add_loop_test(tcase, test_result_and_duration_of_an_attempt, 0, ATTEMPTS * REPLY_ORDERS);
    tcase_add_test(tcase, test_young_nodes_count_once_the_lock_is_held);
    tcase_add_test(tcase, test_standard_client_ignores_markers);
    tcase_add_test(tcase, test_importer_with_a_lower_maximum_does_not_shorten_the_lock);
    return test_run_suite(suite);
}
