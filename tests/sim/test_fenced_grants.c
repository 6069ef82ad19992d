/*
 * Single fenced acquisitions with expired counters, flushed nodes and lost messages.
 */
#include <string.h>

#include "scenario.h"
#include "support.h"

enum {
    N = 3,
    CLIENT = 0
};

#define COUNTER "libredlock:fence:{k}"

static struct sim *sim;

static void setup(void)
{
    struct sim_config config = sim_defaults(N, 1, scenario_seed(2100));

    config.node_timeout_ms = 400;
    sim = scenario_initialized(config, 600, false);
}

static void teardown(void)
{
    scenario_end(sim);
}

static struct sim_lock *start_acquire(uint32_t client)
{
    struct redlock__lease_config config = sim_lock_config(500);

    config.fence = true;
    return sim_acquire(sim, client, "k", &config, NULL);
}

/* Acquire and release a fenced lock. Return its fencing token. */
static int64_t run_cycle(uint32_t client)
{
    int64_t token = scenario_take_token(sim, client);

    ck_assert_int_gt(token, 0);
    return token;
}

/* Return a node's fencing counter for "k", or -1 if it is missing. */
static int64_t counter_of(uint32_t node)
{
    const struct sim_entry *counter =
        sim_server_find(&sim->servers[node], 0, COUNTER, strlen(COUNTER), sim->now_ns);

    return counter == NULL ? -1 : counter->score;
}

START_TEST(test_expired_counter_resumes_from_the_high_water_mark)
{
    int64_t token;

    (void)run_cycle(CLIENT);
    token = run_cycle(CLIENT);
    for (uint32_t i = 0; i < N; i++)
        if (i >= (uint32_t)_i)
            (void)sim_server_delete(&sim->servers[i], COUNTER);
    ck_assert_int_eq(run_cycle(CLIENT), token + 1);
    for (uint32_t i = 0; i < N; i++)
        ck_assert_int_eq(counter_of(i), token + 1);
    ck_assert_int_eq(run_cycle(CLIENT), token + 2);
}
END_TEST

/* Give every node a counter that is older than its epoch. */
static void write_old_counters(void)
{
    for (uint32_t i = 0; i < N; i++) {
        struct sim_entry *counter;

        (void)sim_server_delete(&sim->servers[i], COUNTER);
        counter =
            sim_server_add(&sim->servers[i], 0, COUNTER, strlen(COUNTER), "n", 1, sim->now_ns);
        counter->other_type = counter->sorted = true;
        counter->score = 1;
    }
}

START_TEST(test_proposal_exceeds_the_epoch_and_the_known_token)
{
    struct redlock__lease_config config = sim_lock_config(500);
    struct sim_lock *first, *second;
    int64_t base;

    /* Unlike the fixture's epochs, those of an initialization are far above 0. */
    for (uint32_t i = 0; i < N; i++)
        (void)sim_server_delete(&sim->servers[i], REDLOCK__HIGH_WATER_KEY);
    scenario_await_init(sim, CLIENT, 0);
    base = scenario_epoch(sim, 0).number;
    write_old_counters();
    first = start_acquire(CLIENT);
    ck_assert_int_eq(sim_wait(sim, first), REDLOCK_OK);
    ck_assert_int_eq(first->lease->fencing.token, base + 1);

    /* The waiter keeps the client's record of the key. */
    config.fence = true;
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    second = sim_acquire(sim, CLIENT, "k", &config, NULL);
    sim_run(sim, 5 * SIM_MS);
    write_old_counters();
    ck_assert_int_eq(sim_release_now(sim, first), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, second), REDLOCK_OK);
    ck_assert_int_eq(second->lease->fencing.token, base + 2);
}
END_TEST

START_TEST(test_flushed_node_refuses_the_grant)
{
    struct sim_lock *lock;

    (void)run_cycle(CLIENT);
    sim_server_flush(&sim->servers[0]);
    lock = start_acquire(CLIENT);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_int_ne(lock->lease->nodes[0].vote, REDLOCK_VOTE_OURS);
    ck_assert_uint_eq(lock->lease->counted & 1, 0);
    ck_assert_int_eq(counter_of(0), -1); /* no counter was created */
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
}
END_TEST

START_TEST(test_unfenced_holder_blocks_a_fenced_acquire)
{
    struct sim_lock *lock;

    (void)run_cycle(CLIENT);
    for (uint32_t i = 0; i < N; i++)
        (void)sim_server_set(&sim->servers[i], "k", "other-owner", 300, sim->now_ns);
    lock = start_acquire(CLIENT);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_BUSY);
    sim_free_lock(sim, lock, false);
    for (uint32_t i = 0; i < N; i++)
        ck_assert_str_eq(sim_value(sim, i, "k"), "other-owner");
    sim_run(sim, 400 * SIM_MS);
    (void)run_cycle(CLIENT);
}
END_TEST

START_TEST(test_error_reply_costs_one_vote)
{
    struct sim_lock *lock;

    (void)run_cycle(CLIENT);
    sim_set_error(sim, 0, SIM_GRANT, "MISCONF Errors writing to the AOF file");
    lock = start_acquire(CLIENT);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_str_eq(redlock__lease_vote_text(lock->lease, 0),
                     "MISCONF Errors writing to the AOF file");
    ck_assert(!sim_node_has_lock(sim, 0, lock));
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
}
END_TEST

static const enum sim_action losses[] = {SIM_DROP_REPLY, SIM_CUT_AT_REPLY, SIM_DELAY_REPLY,
                                         SIM_DELAY_REQUEST, SIM_CUT_AT_REQUEST};

/* The other nodes form the quorum, and no key is left behind. */
START_TEST(test_lost_request_or_reply_costs_one_vote)
{
    enum sim_action action = losses[_i];
    int64_t token, before;

    (void)run_cycle(CLIENT);
    before = run_cycle(CLIENT);
    sim_trigger(sim, CLIENT, 0, SIM_GRANT, 1, action);
    token = run_cycle(CLIENT);
    ck_assert_int_eq(token, before + 1);
    sim_run(sim, 500 * SIM_MS);
    sim_deliver(sim, SIM_ALL, SIM_ALL);
    sim_run(sim, 3000 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    for (int k = 0; k < 5; k++) {
        before = token;
        token = run_cycle(CLIENT);
        ck_assert_int_gt(token, before);
    }
    ck_assert_int_eq(counter_of(0), token);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fenced_grants");
    TCase *t = test_add_case(suite, "fenced_grants", setup, teardown);

    tcase_add_loop_test(t, test_expired_counter_resumes_from_the_high_water_mark, 0, N);
    tcase_add_test(t, test_proposal_exceeds_the_epoch_and_the_known_token);
    tcase_add_test(t, test_flushed_node_refuses_the_grant);
    tcase_add_test(t, test_unfenced_holder_blocks_a_fenced_acquire);
    tcase_add_test(t, test_error_reply_costs_one_vote);
    tcase_add_loop_test(t, test_lost_request_or_reply_costs_one_vote, 0, 5);
    return test_run_suite(suite);
}
