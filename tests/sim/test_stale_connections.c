/*
 * Connections that a proxy or firewall has dropped while they were idle. The client finds out only
 * when it sends a request.
 */
#include "scenario.h"
#include "support.h"

enum {
    TTL_MS = 60000
};

/* Create `n` nodes, and let the connections become idle. */
static struct sim *create_idle(uint32_t n)
{
    struct sim *sim = scenario_new(n, 2, scenario_seed(1));

    sim_run(sim, 2 * SIM_S);
    return sim;
}

/* Answer the next request of client 1 to each node with a reset. */
static void reset_at_next_request(struct sim *sim)
{
    sim_trigger(sim, 1, SIM_ALL, SIM_ANY, 1, SIM_CUT_AT_REQUEST);
}

/* In the later cases, the SET is executed, and must not block its own repetition. */
START_TEST(test_acquire_succeeds_after_a_reset)
{
    struct sim *sim = create_idle(_i % 2 == 0 ? 1 : 3);

    for (int time = 0; time < 5; time++) {
        if (_i < 2)
            reset_at_next_request(sim);
        else
            sim_trigger(sim, 1, SIM_ALL, SIM_SET, 1, SIM_CUT_AT_REPLY);
        ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
        sim_run(sim, 2 * SIM_S);
    }
    scenario_end(sim);
}
END_TEST

START_TEST(test_repeated_attempt_stays_ahead_of_a_later_waiter)
{
    struct sim *sim = create_idle(1);
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *first;

    sim_trigger(sim, 1, 0, SIM_SET, 1, SIM_CUT_AT_REPLY);
    first = sim_acquire(sim, 1, "k", &config, NULL);
    config.wait_ms = TTL_MS;
    (void)sim_acquire(sim, 1, "k", &config, NULL);
    scenario_await_within(sim, first, SIM_S);
    scenario_end(sim);
}
END_TEST

START_TEST(test_extend_succeeds_after_a_reset)
{
    struct sim *sim = create_idle(_i == 0 ? 1 : 3);
    struct redlock__ticket ticket = sim_detach(sim, scenario_hold_all(sim, TTL_MS));
    struct sim_lock *lock = sim_import(sim, 1, "k", &ticket, TTL_MS);

    reset_at_next_request(sim);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

static bool is_complete(struct sim *sim, void *context)
{
    const struct redlock__inspection *inspection = context;

    (void)sim;
    return inspection->started && inspection->pending == 0;
}

/* One, two or all of three connections are reset. */
START_TEST(test_inspection_succeeds_after_a_reset)
{
    struct sim *sim = create_idle(3);
    struct sim_client *client = &sim->clients[1];
    struct redlock__inspection *inspection;
    redlock_inspection summary;

    (void)scenario_hold_all(sim, TTL_MS);
    for (int node = 0; node <= _i; node++)
        sim_trigger(sim, 1, node, SIM_ANY, 1, SIM_CUT_AT_REQUEST);
    ck_assert_int_eq(redlock__engine_inspect(client->engine, "k", 1, sim_clock(client, sim->now_ns),
                                             &inspection),
                     0);
    sim_drive(sim, 1);
    ck_assert(sim_run_until(sim, is_complete, inspection, SIM_S));
    redlock__inspection_summarize(inspection, 2, &summary);
    ck_assert_uint_eq(summary.votes, 3);
    redlock__engine_free_inspection(client->engine, inspection);
    scenario_end(sim);
}
END_TEST

START_TEST(test_silent_drop_fails_one_call)
{
    struct sim *sim = create_idle(_i % 2 == 0 ? 1 : 3);
    int64_t ttl_ms = _i < 2 ? 1000 : TTL_MS; /* The SET times out before the sample, or with it. */

    sim_black_hole(sim, 1, SIM_ALL, true);
    sim_black_hole(sim, 1, SIM_ALL, false);
    ck_assert_int_eq(sim_try(sim, 1, "k", ttl_ms), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(sim_try(sim, 1, "k", ttl_ms), REDLOCK_OK);
    sim_run(sim, SIM_S);
    scenario_end(sim);
}
END_TEST

/* The connection is closed at the timeout, but a proxy still delivers the SET. */
START_TEST(test_set_that_is_late_by_less_than_the_response_timeout_is_released)
{
    struct sim *sim = create_idle(1);

    sim->links[1][0].proxy = true;
    sim_trigger(sim, 1, 0, SIM_ANY, 1, SIM_DELAY_REQUEST);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_NO_QUORUM);
    sim_run(sim, 1200 * SIM_MS);
    sim_deliver(sim, 1, 0);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 1);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_timeout_keeps_a_connection_that_is_in_use)
{
    struct sim *sim = create_idle(3);

    (void)scenario_hold_renewed(sim, 0, TTL_MS);
    sim_run(sim, 1900 * SIM_MS);
    sim_pause_server(sim, 0);
    sim_run(sim, SIM_S);
    sim_resume_server(sim, 0);
    sim_run(sim, SIM_S);
    ck_assert_uint_gt(sim_stats(sim, 0).late_replies, 0);
    ck_assert_uint_eq(sim_stats(sim, 0).disconnects, 0);
    scenario_end(sim);
}
END_TEST

/* BLPOP has no timeout, so the waiter would not notice that the idle connection is dead too. */
START_TEST(test_waiter_does_not_reuse_a_connection_from_before_a_reconnect)
{
    struct sim_config setup = sim_defaults(1, 2, scenario_seed(1));
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim *sim;

    setup.response_timeout_ms = 600;
    sim = scenario_with(&setup);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    for (int round = 0; round < 2; round++) {
        struct sim_lock *owner = sim_lock_now(sim, 0, "k", TTL_MS);
        struct sim_lock *waiter = sim_acquire(sim, 1, "k", &config, NULL);

        sim_run(sim, SIM_S);
        ck_assert_uint_eq(scenario_count_blocked(sim), 1);
        ck_assert_int_eq(sim_release_now(sim, owner), REDLOCK_OK);
        scenario_await_within(sim, waiter, 5 * SIM_MS);
        ck_assert_int_eq(sim_release_now(sim, waiter), REDLOCK_OK);
        sim_run(sim, 1100 * SIM_MS); /* The unused wake-up expires. */
        sim_black_hole(sim, 1, 0, true);
        sim_black_hole(sim, 1, 0, false);
    }
    scenario_end(sim);
}
END_TEST

/* The address leads to the new primary, but the old connection still ends at the demoted one. The
 * loop covers a sample that reveals the replica, and READONLY for a user without INFO. */
START_TEST(test_acquire_succeeds_after_a_planned_failover_behind_one_address)
{
    struct sim *sim = create_idle(1);
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    uint64_t disconnects = sim_stats(sim, 1).disconnects;
    struct sim_lock *lock;

    if (_i == 1)
        sim_set_error(sim, 0, SIM_INFO_REPLICATION, "NOPERM no permissions to run the command");
    sim->servers[0].replica = true;
    sim_set_error(sim, 0, SIM_SET, "READONLY You can't write against a read only replica.");
    lock = sim_acquire(sim, 1, "k", &config, NULL);
    for (int i = 0; i < 1000 && sim_stats(sim, 1).disconnects == disconnects; i++)
        sim_run(sim, 10 * SIM_US);
    sim->servers[0].replica = false;
    sim_heal(sim);
    scenario_await_within(sim, lock, 10 * SIM_MS);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* The node is down, drops packets or is a replica, and the loop varies when that ends. */
START_TEST(test_first_call_of_an_idle_client_succeeds_as_soon_as_an_outage_is_over)
{
    struct sim *sim = create_idle(1);

    sim_refuse(sim, 1, 0, _i % 3 == 0);
    sim->servers[0].replica = _i % 3 == 2;
    sim_cut(sim, 1, 0, false);
    sim_black_hole(sim, 1, 0, _i % 3 == 1);
    sim_run(sim, 10 * SIM_S + _i / 3 * 50 * SIM_MS);
    sim->servers[0].replica = false;
    sim_heal(sim);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

/* The client learns of the event from the sample that precedes its SET. */
START_TEST(test_first_call_succeeds_long_after_a_failback_or_a_clock_jump)
{
    struct sim *sim = create_idle(1);

    if (_i == 0)
        sim_server_promote(&sim->servers[0]);
    else
        sim_server_jump_clock(&sim->servers[0], 3600 * SIM_S);
    sim_run(sim, 60 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

/* The quorum needs every node, and the client learns of one failback after the other. */
START_TEST(test_first_call_survives_an_interruption_by_each_node)
{
    struct sim_config config = sim_defaults(7, 2, scenario_seed(1));
    struct sim *sim;

    config.quorum = config.n;
    sim = scenario_with(&config);
    for (uint32_t i = 0; i < config.n; i++) {
        sim_server_promote(&sim->servers[i]);
        sim_latency(sim, 1, (int)i, (i + 1) * SIM_MS, (i + 1) * SIM_MS);
    }
    sim_run(sim, 60 * SIM_S);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

START_TEST(test_regular_calls_do_not_keep_a_slow_handshake_from_finishing)
{
    struct sim_config config = sim_defaults(1, 1, scenario_seed(1));
    struct sim *sim;

    config.connect_timeout_ms = 10000;
    sim = scenario_with(&config);
    sim_latency(sim, 0, 0, SIM_S, SIM_S);
    sim_cut(sim, 0, 0, false);
    for (int call = 0; call < 5; call++) {
        sim_run(sim, 2500 * SIM_MS);
        redlock__engine_mark_used(sim->clients[0].engine, sim_clock(&sim->clients[0], sim->now_ns));
        sim_drive(sim, 0);
    }
    ck_assert_uint_eq(sim_stats(sim, 0).connects, 2);
    scenario_end(sim);
}
END_TEST

/* Node 2 never had the key, so the release would like to have the vote of node 0. */
START_TEST(test_lock_does_not_expire_while_its_release_waits_for_a_handshake)
{
    struct sim_config config = sim_defaults(3, 1, scenario_seed(1));
    struct sim_lock *lock;
    struct sim *sim;

    config.node_timeout_ms = 500;
    sim = scenario_with(&config);
    sim_set_other_owner(sim, 2, "k", 0);
    lock = sim_lock_now(sim, 0, "k", 2000);
    sim_run(sim, 1600 * SIM_MS);
    sim_accept_silent(sim, 0, 0, true);
    sim_cut(sim, 0, 0, false);
    sim_run(sim, 50 * SIM_MS);
    sim_release(sim, lock);
    sim_run(sim, SIM_S);
    ck_assert_int_eq(lock->result, REDLOCK_NO_QUORUM);
    sim_free(sim);
}
END_TEST

START_TEST(test_attempt_that_overtakes_the_fallback_of_a_release_is_repeated)
{
    struct sim_config config = sim_defaults(3, 1, scenario_seed(1));
    struct sim *sim;

    config.native = REDLOCK__CAN_DELEX;
    sim = scenario_with(&config);
    for (uint32_t i = 0; i < config.n; i++)
        sim->servers[i].forbidden = REDLOCK__CAN_DELEX;
    sim_free_lock(sim, scenario_hold_all(sim, TTL_MS), false);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

/* Do what redlock_health() does, ten times a second. */
static void poll_health(struct sim *sim, int seconds)
{
    for (int i = 0; i < 10 * seconds; i++) {
        redlock__engine_mark_used(sim->clients[0].engine, sim_clock(&sim->clients[0], sim->now_ns));
        sim_drive(sim, 0);
        sim_run(sim, 100 * SIM_MS);
    }
}

START_TEST(test_health_checks_reveal_hung_and_demoted_nodes)
{
    enum {
        HEALTHY,
        HUNG,
        HUNG_WITHOUT_INFO,
        DEMOTED,
        NODES
    };
    struct sim *sim = create_idle(NODES);
    const struct redlock__engine *engine = sim->clients[0].engine;
    uint64_t requests = sim_stats(sim, 0).requests;

    sim_set_error(sim, HUNG_WITHOUT_INFO, SIM_TIME, "NOPERM no permission");
    sim_set_error(sim, HUNG_WITHOUT_INFO, SIM_INFO_MEMORY, "NOPERM no permission");
    sim_set_error(sim, HUNG_WITHOUT_INFO, SIM_INFO_REPLICATION, "NOPERM no permission");
    poll_health(sim, 10);
    ck_assert_uint_le(sim_stats(sim, 0).requests - requests, 10 * 3 * NODES);

    requests = sim_stats(sim, 0).requests;
    sim_run(sim, 10 * SIM_S);
    ck_assert_uint_eq(sim_stats(sim, 0).requests, requests);

    sim_pause_server(sim, HUNG);
    sim_pause_server(sim, HUNG_WITHOUT_INFO);
    sim_begin_demotion(sim, DEMOTED);
    poll_health(sim, 4);
    for (uint32_t i = 0; i < NODES; i++)
        ck_assert_int_eq(redlock__engine_readiness(engine, i).vote == REDLOCK_VOTE_NONE,
                         i == HEALTHY);
    sim_free(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("stale_connections");
    TCase *t = test_add_case(suite, "stale_connections", NULL, NULL);

    tcase_add_loop_test(t, test_acquire_succeeds_after_a_reset, 0, 4);
    tcase_add_test(t, test_repeated_attempt_stays_ahead_of_a_later_waiter);
    tcase_add_loop_test(t, test_extend_succeeds_after_a_reset, 0, 2);
    tcase_add_loop_test(t, test_inspection_succeeds_after_a_reset, 0, 3);
    tcase_add_loop_test(t, test_silent_drop_fails_one_call, 0, 4);
    tcase_add_test(t, test_set_that_is_late_by_less_than_the_response_timeout_is_released);
    tcase_add_test(t, test_timeout_keeps_a_connection_that_is_in_use);
    tcase_add_test(t, test_waiter_does_not_reuse_a_connection_from_before_a_reconnect);
    tcase_add_loop_test(t, test_acquire_succeeds_after_a_planned_failover_behind_one_address, 0, 2);
    tcase_add_loop_test(t, test_first_call_of_an_idle_client_succeeds_as_soon_as_an_outage_is_over,
                        0, 3 * 40);
    tcase_add_loop_test(t, test_first_call_succeeds_long_after_a_failback_or_a_clock_jump, 0, 2);
    tcase_add_test(t, test_first_call_survives_an_interruption_by_each_node);
    tcase_add_test(t, test_regular_calls_do_not_keep_a_slow_handshake_from_finishing);
    tcase_add_test(t, test_lock_does_not_expire_while_its_release_waits_for_a_handshake);
    tcase_add_test(t, test_attempt_that_overtakes_the_fallback_of_a_release_is_repeated);
    tcase_add_test(t, test_health_checks_reveal_hung_and_demoted_nodes);
    return test_run_suite(suite);
}
