/*
 * Fenced acquires with lost messages, lost data, wrong clocks and implausible counters.
 */
#include <stdio.h>
#include <string.h>

#include "proto/fence.h"
#include "scenario.h"
#include "support.h"

#define START_US (SIM_START_WALL_NS / SIM_US)
#define AHEAD_US (START_US + 3600 * INT64_C(1000000)) /* a counter that no clock reaches */

enum {
    TTL_MS = 10000,
    CLIENT = 0,
    OTHER = 1
};

static struct sim *sim;

static struct sim_config configure(uint32_t n)
{
    return sim_defaults(n, 2, scenario_seed(2100));
}

/* Create nodes whose clocks are exact. The replies of node i take 2 (i + 1) ms. */
static void create_nodes_with(struct sim_config config)
{
    sim = sim_new(&config);
    for (uint32_t i = 0; i < sim->server_count; i++) {
        sim->servers[i].wall_ns = SIM_START_WALL_NS;
        sim->servers[i].started_wall_s -= 1000;
    }
    for (uint32_t i = 0; i < config.n; i++)
        sim_latency(sim, SIM_ALL, (int)i, (i + 1) * SIM_MS, (i + 1) * SIM_MS);
    sim_run(sim, 100 * SIM_MS);
}

static void create_nodes(uint32_t n)
{
    create_nodes_with(configure(n));
}

static void teardown(void)
{
    sim_run(sim, 50 * SIM_MS);
    scenario_end(sim);
}

static struct sim_lock *start_acquire(uint32_t client)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);

    config.fence = true;
    return sim_acquire(sim, client, "k", &config, NULL);
}

/* Assert that a fenced acquire has the result `expected`, and let the remaining replies arrive. */
static struct sim_lock *acquire(uint32_t client, int expected)
{
    struct sim_lock *lock = start_acquire(client);

    ck_assert_int_eq(sim_wait(sim, lock), expected);
    sim_run(sim, 50 * SIM_MS);
    return lock;
}

/* Acquire and release a fenced lock. Return its token. */
static int64_t run_cycle(uint32_t client)
{
    struct sim_lock *lock = acquire(client, REDLOCK_OK);
    int64_t token = lock->lease->fencing.token;

    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 50 * SIM_MS);
    return token;
}

static void assert_reason(const struct sim_lock *lock, uint32_t node, const char *part)
{
    const char *text = redlock__lease_vote_text(lock->lease, node);

    ck_assert_msg(strstr(text, part) != NULL, "\"%s\" lacks \"%s\"", text, part);
}

/* ---- tokens ------------------------------------------------------------- */

START_TEST(test_token_is_the_highest_proposal_of_the_first_quorum)
{
    create_nodes(3);
    for (uint32_t i = 0; i < 3; i++)
        sim_set_counter(sim, i, "k", AHEAD_US + 10 * i);
    ck_assert_int_eq(run_cycle(CLIENT), AHEAD_US + 11);
    ck_assert_int_eq(sim_counter(sim, 0, "k"), AHEAD_US + 11);
    ck_assert_int_eq(sim_counter(sim, 2, "k"), AHEAD_US + 21);
}
END_TEST

START_TEST(test_tokens_increase_although_the_clocks_go_back)
{
    int64_t token;

    create_nodes(3);
    token = run_cycle(CLIENT);
    for (uint32_t i = 0; i < 3; i++)
        sim_server_jump_clock(&sim->servers[i], -60 * SIM_S);
    ck_assert_int_gt(run_cycle(OTHER), token);
}
END_TEST

START_TEST(test_tokens_continue_from_the_clocks_after_a_loss_of_data)
{
    uint32_t n = _i == 0 ? 1 : 3;
    int64_t token;

    create_nodes(n);
    token = run_cycle(CLIENT);
    for (uint32_t i = 0; i < n; i++)
        sim_restart_server(sim, i, false);
    sim_run(sim, SIM_S);
    ck_assert_int_gt(run_cycle(OTHER), token + 1000000);
}
END_TEST

START_TEST(test_unfenced_holder_blocks_a_fenced_acquire)
{
    create_nodes(3);
    for (uint32_t i = 0; i < 3; i++)
        sim_set_other_owner(sim, i, "k", 300);
    (void)acquire(CLIENT, REDLOCK_BUSY);
    for (uint32_t i = 0; i < 3; i++) {
        ck_assert_str_eq(sim_value(sim, i, "k"), "other-owner");
        ck_assert_int_eq(sim_counter(sim, i, "k"), 0);
    }
    sim_run(sim, 400 * SIM_MS);
    (void)run_cycle(CLIENT);
}
END_TEST

/* ---- clocks and counters ------------------------------------------------ */

START_TEST(test_node_with_a_wrong_clock_is_refused_with_the_difference)
{
    int64_t error_ns = (_i == 0 ? 301 : -301) * SIM_S;
    struct sim_lock *lock;

    create_nodes(3);
    sim_server_jump_clock(&sim->servers[0], error_ns);
    lock = start_acquire(CLIENT);
    sim_run(sim, 3 * SIM_MS);
    /* The request takes a millisecond to arrive. */
    assert_reason(lock, 0,
                  _i == 0 ? "301.001 s ahead of the client; either clock may be wrong"
                          : "300.999 s behind the client; either clock may be wrong");
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    ck_assert_int_le(lock->lease->fencing.token, sim_wall_us(&sim->clients[CLIENT]));
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x6);
}
END_TEST

START_TEST(test_clock_within_the_limit_is_accepted)
{
    create_nodes(1);
    sim_server_jump_clock(&sim->servers[0], (_i == 0 ? 299 : -299) * SIM_S);
    (void)run_cycle(CLIENT);
}
END_TEST

START_TEST(test_wait_succeeds_once_the_clock_of_the_client_is_corrected)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    create_nodes(3);
    sim->clients[CLIENT].wall_error_ns = 301 * SIM_S;
    lock = acquire(CLIENT, REDLOCK_NO_QUORUM);
    for (uint32_t i = 0; i < 2; i++)
        assert_reason(lock, i, "CLOCKSKEW");
    ck_assert_int_eq(sim_try(sim, CLIENT, "k", TTL_MS), REDLOCK_OK);
    config.fence = true;
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    lock = sim_acquire(sim, CLIENT, "k", &config, NULL);
    sim_run(sim, SIM_S);
    ck_assert(lock->running);
    sim->clients[CLIENT].wall_error_ns = 0;
    scenario_await_within(sim, lock, (config.poll_ms + 20) * SIM_MS);
}
END_TEST

/* The client's clock shows 1970, so the tokens are also more than 20 years ahead of it. */
START_TEST(test_client_without_a_limit_need_not_know_the_time)
{
    struct sim_config config = configure(3);

    config.max_clock_skew_ms = -1;
    create_nodes_with(config);
    sim->clients[CLIENT].wall_error_ns = -SIM_START_WALL_NS;
    ck_assert_int_gt(run_cycle(CLIENT), START_US);

    /* The absolute limit still applies. */
    for (uint32_t i = 0; i < 3; i++)
        sim_set_counter(sim, i, "k", REDLOCK__FENCE_MAX - 1);
    ck_assert_int_eq(run_cycle(CLIENT), REDLOCK__FENCE_MAX);
    assert_reason(acquire(CLIENT, REDLOCK_NO_QUORUM), 0, "BADCOUNTER");
}
END_TEST

START_TEST(test_huge_counter_neither_stops_nor_raises_the_others)
{
    struct sim_lock *lock;

    create_nodes(5);
    sim_set_counter(sim, 0, "k", REDLOCK__FENCE_MAX - 10);
    lock = start_acquire(CLIENT);
    sim_run(sim, 3 * SIM_MS);
    assert_reason(lock, 0, "BADCOUNTER libredlock:token:{");
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, 50 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x1e);
    for (uint32_t i = 1; i < 5; i++) {
        ck_assert_int_ge(sim_counter(sim, i, "k"), lock->lease->fencing.token);
        ck_assert_int_le(sim_counter(sim, i, "k"), sim_wall_us(&sim->clients[CLIENT]));
    }
}
END_TEST

/* ---- lost messages ------------------------------------------------------ */

START_TEST(test_error_reply_costs_one_vote)
{
    struct sim_lock *lock;

    create_nodes(3);
    sim_set_error(sim, 0, SIM_GRANT, "MISCONF Errors writing to the AOF file");
    lock = start_acquire(CLIENT);
    sim_run(sim, 3 * SIM_MS);
    assert_reason(lock, 0, "MISCONF Errors writing to the AOF file");
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x6);
}
END_TEST

static const enum sim_action losses[] = {SIM_DROP_REPLY, SIM_CUT_AT_REPLY, SIM_DELAY_REPLY,
                                         SIM_DELAY_REQUEST, SIM_CUT_AT_REQUEST};

/* The other nodes form the quorum, and no key is left behind. */
START_TEST(test_lost_request_or_reply_costs_one_vote)
{
    int64_t token, before;

    create_nodes(3);
    before = run_cycle(CLIENT);
    sim_trigger(sim, CLIENT, 0, SIM_GRANT, 1, losses[_i]);
    token = run_cycle(CLIENT);
    ck_assert_int_gt(token, before);
    sim_run(sim, 500 * SIM_MS);
    sim_deliver(sim, SIM_ALL, SIM_ALL);
    sim_run(sim, 3000 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    before = token;
    token = run_cycle(CLIENT);
    ck_assert_int_gt(token, before);
    ck_assert_int_eq(sim_counter(sim, 0, "k"), token);
}
END_TEST

START_TEST(test_commit_has_a_node_timeout)
{
    int64_t start_ns;

    create_nodes(3);
    start_ns = sim->now_ns;
    sim_trigger(sim, CLIENT, SIM_ALL, SIM_COMMIT, 1, SIM_DELAY_REPLY);
    ck_assert_int_eq(sim_wait(sim, start_acquire(CLIENT)), REDLOCK_NO_QUORUM);
    ck_assert_int_le(sim->now_ns - start_ns, TTL_MS / 10 * SIM_MS);
}
END_TEST

/* Node 1 proposes the token, and node 0 hangs before its commit. Node 2 can stand in, unless its
 * counter had already reached the token. */
START_TEST(test_later_node_stands_in_for_a_voter_that_hangs_between_the_rounds)
{
    bool can_stand_in = _i == 0;
    int64_t start_ns;
    struct sim_lock *lock;

    create_nodes(3);
    sim_set_counter(sim, 1, "k", AHEAD_US);
    sim_set_counter(sim, 2, "k", can_stand_in ? AHEAD_US : AHEAD_US + 1);
    start_ns = sim->now_ns;
    lock = start_acquire(CLIENT);
    sim_run(sim, 3 * SIM_MS);
    sim_pause_server(sim, 0);
    if (can_stand_in) {
        ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
        ck_assert_int_le(sim->now_ns - start_ns, 10 * SIM_MS);
        ck_assert_int_eq(lock->lease->fencing.token, AHEAD_US + 1);
    } else {
        ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
        ck_assert_int_eq(lock->lease->fencing.token, 0);
        assert_reason(lock, 2, "had already reached the fencing token");
    }
    sim_resume_server(sim, 0);
}
END_TEST

/* The grant arrives on the old connection after the release on the new one. */
START_TEST(test_release_that_overtakes_a_grant_leaves_no_key)
{
    struct sim_lock *lock;

    create_nodes(3);
    sim_trigger(sim, CLIENT, 0, SIM_GRANT, 1, SIM_CUT_LATE);
    lock = acquire(CLIENT, REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 50 * SIM_MS);
    ck_assert_uint_eq(sim_count(sim, 0, SIM_RELEASE), 1);
    sim_deliver(sim, CLIENT, 0);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x1);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
}
END_TEST

/* ---- replicas and clusters ---------------------------------------------- */

static void configure_topology(struct sim_config *config, int kind)
{
    config->topology.sentinels = kind == 1 ? 3 : 0;
    config->topology.shards = kind == 2 ? 1 : 0;
}

START_TEST(test_proposal_is_carried_across_wait)
{
    struct sim_config config = configure(1);

    config.replicas = 1;
    configure_topology(&config, _i);
    create_nodes_with(config);
    sim_set_counter(sim, 0, "k", AHEAD_US);
    ck_assert_int_eq(run_cycle(CLIENT), AHEAD_US + 1);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_WAIT), 1);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_COMMIT), 0);
    if (_i != 0) {
        sim_fail_over(sim, 0, SIM_LOSSY, 0);
        sim_run(sim, (TTL_MS + 1000) * SIM_MS); /* The replica has missed the release. */
    }
    ck_assert_int_eq(run_cycle(OTHER), AHEAD_US + 2);
}
END_TEST

START_TEST(test_grant_that_no_replica_acknowledges_yields_no_token)
{
    struct sim_config config = configure(1);

    config.replicas = 1;
    create_nodes_with(config);
    sim->servers[0].replicas = 0;
    ck_assert_int_eq(acquire(CLIENT, REDLOCK_NO_QUORUM)->lease->fencing.token, 0);
}
END_TEST

START_TEST(test_wait_outlasts_a_migration_and_continues_from_the_moved_counter)
{
    struct sim_config config = configure(1);
    struct redlock__lease_config options = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    config.topology.shards = 1;
    create_nodes_with(config);
    sim_set_counter(sim, 0, "k", AHEAD_US);
    sim_begin_migration(sim, sim_range_of("k", 1), 1);
    if (_i == 1)
        sim_migrate_keys(sim, sim_range_of("k", 1));
    options.fence = true;
    options.wait_ms = REDLOCK_WAIT_FOREVER;
    lock = sim_acquire(sim, CLIENT, "k", &options, NULL);
    sim_run(sim, SIM_S);
    ck_assert(lock->running);
    sim_finish_migration(sim, sim_range_of("k", 1), 0, 0);
    scenario_await_within(sim, lock, (options.poll_ms + 20) * SIM_MS);
    ck_assert_int_eq(lock->lease->fencing.token, AHEAD_US + 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fencing");
    TCase *t = test_add_case(suite, "fencing", NULL, teardown);

    tcase_add_test(t, test_token_is_the_highest_proposal_of_the_first_quorum);
    tcase_add_test(t, test_tokens_increase_although_the_clocks_go_back);
    tcase_add_loop_test(t, test_tokens_continue_from_the_clocks_after_a_loss_of_data, 0, 2);
    tcase_add_test(t, test_unfenced_holder_blocks_a_fenced_acquire);
    tcase_add_loop_test(t, test_node_with_a_wrong_clock_is_refused_with_the_difference, 0, 2);
    tcase_add_loop_test(t, test_clock_within_the_limit_is_accepted, 0, 2);
    tcase_add_test(t, test_wait_succeeds_once_the_clock_of_the_client_is_corrected);
    tcase_add_test(t, test_client_without_a_limit_need_not_know_the_time);
    tcase_add_test(t, test_huge_counter_neither_stops_nor_raises_the_others);
    tcase_add_test(t, test_error_reply_costs_one_vote);
    tcase_add_loop_test(t, test_lost_request_or_reply_costs_one_vote, 0, 5);
    tcase_add_test(t, test_commit_has_a_node_timeout);
    tcase_add_loop_test(t, test_later_node_stands_in_for_a_voter_that_hangs_between_the_rounds, 0,
                        2);
    tcase_add_test(t, test_release_that_overtakes_a_grant_leaves_no_key);
    tcase_add_loop_test(t, test_proposal_is_carried_across_wait, 0, 3);
    tcase_add_test(t, test_grant_that_no_replica_acknowledges_yields_no_token);
    tcase_add_loop_test(t, test_wait_outlasts_a_migration_and_continues_from_the_moved_counter, 0,
                        2);
    return test_run_suite(suite);
}
