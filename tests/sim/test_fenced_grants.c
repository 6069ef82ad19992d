/*
 * Single fenced acquisitions with expired counters, flushed nodes and lost messages.
 */
#include <string.h>

#include "fencing.h"
#include "proto/fence.h"
#include "scenario.h"

enum {
    N = 3,
    CLIENT = 0
};

#define COUNTER "libredlock:fence:{k}"

static struct sim *sim;

static void setup(void)
{
    struct sim_config config = sim_defaults(N, 1, scenario_seed(2100));

    config.max_ttl_ms = 600;
    config.node_timeout_ms = 400;
    sim = sim_new(&config);
    for (uint32_t i = 0; i < N; i++)
        fencing_mark(sim, i, 0);
    scenario_connect(sim);
}

static void teardown(void)
{
    scenario_end(sim);
}

static struct sim_lock *start(uint32_t client)
{
    struct redlock__lease_config config = sim_lock_config(500);

    config.fence = true;
    return sim_acquire(sim, client, "k", &config, NULL);
}

static int64_t token_of(const struct sim_lock *lock)
{
    return lock->lease->fence;
}

static int64_t cycle(uint32_t client)
{
    struct sim_lock *lock = start(client);
    int64_t token;

    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS); /* the last answers */
    token = token_of(lock);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    return token;
}

static int64_t counter_of(uint32_t node)
{
    const struct sim_entry *counter =
        sim_server_find(&sim->servers[node], 0, COUNTER, strlen(COUNTER), sim->now_ns);

    return counter == NULL ? -1 : counter->score;
}

START_TEST(a_counter_that_expired_goes_on_from_the_floor)
{
    int64_t token;

    (void)cycle(CLIENT);
    token = cycle(CLIENT);
    for (uint32_t i = 0; i < N; i++)
        if (i >= (uint32_t)_i)
            (void)sim_server_vanish(&sim->servers[i], COUNTER);
    ck_assert_int_eq(cycle(CLIENT), token + 1);
    for (uint32_t i = 0; i < N; i++)
        ck_assert_int_eq(counter_of(i), token + 1);
    ck_assert_int_eq(cycle(CLIENT), token + 2);
}
END_TEST

START_TEST(a_flushed_node_refuses_the_grant)
{
    struct sim_lock *lock;

    (void)cycle(CLIENT);
    sim_server_flush(&sim->servers[0]);
    lock = start(CLIENT);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_int_ne(lock->lease->nodes[0].vote, REDLOCK_VOTE_OURS);
    ck_assert_uint_eq(lock->lease->counted & 1, 0);
    ck_assert_int_eq(counter_of(0), -1); /* nothing was made */
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_present(sim, "k"), 0);
}
END_TEST

START_TEST(a_plain_holder_keeps_it_busy)
{
    struct sim_lock *lock;

    (void)cycle(CLIENT);
    for (uint32_t i = 0; i < N; i++)
        (void)sim_server_plant(&sim->servers[i], "k", "somebody", 300, sim->now_ns);
    lock = start(CLIENT);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_BUSY);
    sim_forget(sim, lock, false);
    for (uint32_t i = 0; i < N; i++)
        ck_assert_str_eq(sim_value(sim, i, "k"), "somebody");
    sim_run(sim, 400 * SIM_MS);
    (void)cycle(CLIENT);
}
END_TEST

START_TEST(an_error_reply_costs_one_vote)
{
    struct sim_lock *lock;

    (void)cycle(CLIENT);
    sim_error(sim, 0, SIM_GRANT, "MISCONF Errors writing to the AOF file");
    lock = start(CLIENT);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_str_eq(redlock__lease_text(lock->lease, 0), "MISCONF Errors writing to the AOF file");
    ck_assert(!sim_has(sim, 0, lock));
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
}
END_TEST

static const enum sim_action losses[] = {SIM_SWALLOW_REPLY, SIM_CUT_AT_REPLY, SIM_HOLD_REPLY,
                                         SIM_HOLD_REQUEST, SIM_CUT_AT_REQUEST};

/* The other nodes form the quorum, and no key is left behind. */
START_TEST(a_lost_request_or_reply_costs_one_vote)
{
    enum sim_action action = losses[_i];
    int64_t token, before;

    (void)cycle(CLIENT);
    before = cycle(CLIENT);
    sim_trigger(sim, CLIENT, 0, SIM_GRANT, 1, action);
    token = cycle(CLIENT);
    ck_assert_int_eq(token, before + 1);
    sim_run(sim, 500 * SIM_MS);
    sim_deliver(sim, SIM_ALL, SIM_ALL);
    sim_run(sim, 3000 * SIM_MS);
    ck_assert_uint_eq(sim_present(sim, "k"), 0);
    for (int k = 0; k < 5; k++) {
        before = token;
        token = cycle(CLIENT);
        ck_assert_int_gt(token, before);
    }
    ck_assert_int_eq(counter_of(0), token);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fenced_grants");
    TCase *t = scenario_case(suite, "fenced_grants", 20);

    tcase_add_checked_fixture(t, setup, teardown);
    tcase_add_loop_test(t, a_counter_that_expired_goes_on_from_the_floor, 0, N);
    tcase_add_test(t, a_flushed_node_refuses_the_grant);
    tcase_add_test(t, a_plain_holder_keeps_it_busy);
    tcase_add_test(t, an_error_reply_costs_one_vote);
    tcase_add_loop_test(t, a_lost_request_or_reply_costs_one_vote, 0, 5);
    return scenario_main(suite);
}
