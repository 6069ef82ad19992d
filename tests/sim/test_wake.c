/*
 * Wake-ups between clients. Waiters are woken promptly and in order, and pass on a wake-up that
 * they no longer need. If wake-ups fail, waiters still acquire the lock by polling.
 */
#include <stdio.h>

#include "engine/listener.h"
#include "lock/validity.h"
#include "proto/server_info.h"
#include "scenario.h"
#include "support.h"

enum {
    WAITERS = 6 /* clients 1 to 6 */
};

/* Start a waiter whose polls are apart by half to all of the time that it has waited. */
static struct sim_lock *start_slow_waiter(struct sim *sim, uint32_t client, int64_t wait_ms)
{
    struct redlock__lease_config config = sim_lock_config(30000);
    config.wait_ms = wait_ms;
    config.poll_ms = 6000;
    struct sim_lock *lock = sim_acquire(sim, client, "k", &config, NULL);
    ck_assert_ptr_nonnull(lock);
    return lock;
}

static struct sim_lock *start_waiter(struct sim *sim, uint32_t client)
{
    struct redlock__lease_config config = sim_lock_config(30000);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    struct sim_lock *lock = sim_acquire(sim, client, "k", &config, NULL);
    ck_assert_ptr_nonnull(lock);
    return lock;
}

START_TEST(test_waiters_of_many_clients_are_served_in_order)
{
    struct sim *sim = scenario_new(5, 1 + WAITERS, 1400 + (uint64_t)_i);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 30000), *locks[WAITERS];
    for (uint32_t k = 0; k < WAITERS; k++) {
        locks[k] = start_slow_waiter(sim, k + 1, REDLOCK_WAIT_FOREVER);
        sim_run(sim, 10 * SIM_MS);
        ck_assert_uint_eq(scenario_count_blocked(sim), k + 1);
    }
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    for (uint32_t k = 0; k < WAITERS; k++) {
        scenario_await_within(sim, locks[k], 10 * SIM_MS);
        for (uint32_t j = k + 1; j < WAITERS; j++)
            ck_assert(locks[j]->running);
        ck_assert_uint_eq(sim_stats(sim, k + 1).attempts, 2); /* one busy, one after the wake-up */
        sim_run(sim, 2 * SIM_MS);
        ck_assert_int_eq(sim_release_now(sim, locks[k]), REDLOCK_OK);
    }
    sim_run(sim, 11 * SIM_S); /* the wake-up keys expire */
    ck_assert_uint_eq(sim_key_nodes(sim, "libredlock:waiting:{k}"), 0);
    ck_assert_uint_eq(sim_key_nodes(sim, "libredlock:wake:{k}"), 0);
    ck_assert_uint_eq(scenario_count_blocked(sim), 0);
    for (const struct sim_conn *conn = sim->conns; conn != NULL; conn = conn->next)
        ck_assert_uint_lt(conn->link, sim->config.n);
    scenario_end(sim);
}
END_TEST

START_TEST(test_uncontended_cycle_sends_two_commands_per_node)
{
    struct sim *sim = scenario_new(5, 1, 1420);
    uint64_t before = sim_count(sim, SIM_ALL, SIM_ANY);
    for (int k = 0; k < 20; k++) {
        ck_assert_int_eq(sim_try(sim, 0, "k", 1000), REDLOCK_OK);
        sim_run(sim, 5 * SIM_MS);
    }
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_ANY) - before, 20 * 10);
    scenario_end(sim);
}
END_TEST

START_TEST(test_lost_wake_up_costs_one_backoff)
{
    struct sim *sim = scenario_new(5, 2, 1430 + (uint64_t)_i);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 30000);
    struct sim_lock *lock = start_slow_waiter(sim, 1, REDLOCK_WAIT_FOREVER);
    sim_run(sim, 3 * SIM_S);
    scenario_await_poll(sim, SIM_PTTL);
    for (uint32_t i = 0; i < 5; i++)
        sim_set_error(sim, i, SIM_LPUSH, "OOM command not allowed when used memory > 'maxmemory'.");
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    sim_run(sim, SIM_S);
    ck_assert(lock->running);
    scenario_await_within(sim, lock, 6100 * SIM_MS);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_waiters_move_when_the_wake_node_fails)
{
    struct sim *sim = scenario_new(5, 3, 1450 + (uint64_t)_i);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 30000);
    struct sim_lock *first = start_slow_waiter(sim, 1, REDLOCK_WAIT_FOREVER);
    sim_run(sim, 50 * SIM_MS);
    struct sim_lock *second = start_slow_waiter(sim, 2, REDLOCK_WAIT_FOREVER);
    sim_run(sim, 50 * SIM_MS);
    uint32_t node = scenario_wake_node(sim);
    sim_stop_server(sim, node);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_uint_eq(scenario_count_blocked(sim), 2);
    ck_assert_uint_eq(redlock__count_nodes(sim_key_nodes(sim, "libredlock:waiting:{k}")),
                      2); /* old and new */
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    sim_run(sim, 20 * SIM_MS);
    struct sim_lock *next = first->running ? second : first; /* either may be first */
    ck_assert(!next->running);
    ck_assert_int_eq(next->result, REDLOCK_OK);
    sim_start_server(sim, node, false);
    sim_run(sim, 5 * SIM_S); /* the waiter returns to the preferred node */
    ck_assert_int_eq(sim_release_now(sim, next), REDLOCK_OK);
    sim_run(sim, 20 * SIM_MS);
    next = next == first ? second : first;
    ck_assert(!next->running);
    scenario_release_and_end(sim, next);
}
END_TEST

static const enum sim_command refused[] = {SIM_WAITING, SIM_BLPOP, SIM_LPUSH, SIM_PEXPIRE};

START_TEST(test_waiter_polls_without_wake_up_permissions)
{
    struct sim *sim = scenario_new(5, 2, 1470 + (uint64_t)_i);
    for (uint32_t i = 0; i < 5; i++)
        sim_set_error(sim, i, refused[_i], "NOPERM this user has no permissions to run it");
    for (int round = 0; round < 10; round++) {
        struct sim_lock *held = sim_lock_now(sim, 0, "k", 30000);
        struct sim_lock *lock = start_waiter(sim, 1);
        sim_run(sim, 300 * SIM_MS);
        ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
        /* A waiter that can block does not know that the owner cannot wake it. */
        scenario_await_within(sim, lock, _i < 2 ? 150 * SIM_MS : SCENARIO_POLL_NS);
        ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
        sim_run(sim, 5 * SIM_MS);
    }
    ck_assert_uint_le(sim_count(sim, SIM_ALL, refused[_i]), 10); /* the refusal is remembered */
    scenario_end(sim);
}
END_TEST

/* The wake-up node does not vote for the owner, which is strict, but is connected to it. */
START_TEST(test_release_wakes_on_a_node_that_never_had_the_key)
{
    struct sim *sim = scenario_strict(sim_defaults(5, 2, 1560 + (uint64_t)_i), 30000, false);
    uint32_t node = (uint32_t)_i % 5;

    sim_restart_server(sim, node, false);
    sim_run(sim, 3 * SIM_S);
    for (char name = 'a'; name < 'q'; name++) { /* The node carries the wake-ups of some keys. */
        struct redlock__lease_config config = sim_lock_config(30000);
        const char key[] = {name, '\0'};
        struct sim_lock *held = sim_lock_now(sim, 0, key, 30000), *lock;

        config.wait_ms = REDLOCK_WAIT_FOREVER;
        config.poll_ms = 3000;
        lock = sim_acquire(sim, 1, key, &config, NULL);
        sim_run(sim, 20 * SIM_MS);
        ck_assert(!sim_node_has_lock(sim, node, held));
        ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
        scenario_await_within(sim, lock, 20 * SIM_MS);
        ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    }
    ck_assert_uint_gt(sim->servers[node].wakeups, 0);
    sim_run(sim, 20 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* The waiter gives up just after it has consumed the wake-up. */
START_TEST(test_unneeded_wake_up_is_passed_on)
{
    struct sim *sim = scenario_new(5, 3, 1490 + (uint64_t)_i);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 30000);
    struct sim_lock *first = start_slow_waiter(sim, 1, REDLOCK_WAIT_FOREVER);
    sim_run(sim, 50 * SIM_MS);
    struct sim_lock *second = start_slow_waiter(sim, 2, REDLOCK_WAIT_FOREVER);
    sim_run(sim, 50 * SIM_MS);
    uint64_t attempts = sim_stats(sim, 1).attempts;
    ck_assert_int_eq(sim_release(sim, held), REDLOCK_OK);
    while (sim_stats(sim, 1).attempts == attempts) /* until its attempt starts */
        ck_assert(sim_step(sim, sim->now_ns + SIM_S));
    if (_i % 2 == 0) {
        sim_cancel(sim, first);
        ck_assert_int_eq(first->result, REDLOCK_CANCELLED);
    }
    sim_free_lock(sim, first, false);
    scenario_await_within(sim, second, 20 * SIM_MS);
    ck_assert_int_eq(sim_release_now(sim, second), REDLOCK_OK);
    sim_free_lock(sim, held, false);
    sim_run(sim, 20 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* A provisional lock is freed instead of being released. */
START_TEST(test_freed_lock_wakes_the_next_waiter)
{
    struct sim *sim = scenario_new(5, 2, 1700 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(30000);
    config.provisional = true;
    struct sim_lock *held = sim_acquire(sim, 0, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, held), REDLOCK_OK);
    struct sim_lock *lock = start_slow_waiter(sim, 1, REDLOCK_WAIT_FOREVER);
    sim_run(sim, 200 * SIM_MS);
    scenario_await_poll(sim, SIM_PTTL);
    sim_free_lock(sim, held, false);
    scenario_await_within(sim, lock, 20 * SIM_MS);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_timed_out_waiter_consumes_no_wake_up)
{
    struct sim *sim = scenario_new(5, 3, 1510 + (uint64_t)_i);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 30000);
    struct sim_lock *first = start_slow_waiter(sim, 1, 4000);
    sim_run(sim, 50 * SIM_MS);
    struct sim_lock *second = start_slow_waiter(sim, 2, REDLOCK_WAIT_FOREVER);
    ck_assert_int_eq(sim_wait(sim, first), REDLOCK_BUSY);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(scenario_count_blocked(sim), 1);
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    scenario_await_within(sim, second, 10 * SIM_MS);
    ck_assert_int_eq(sim_release_now(sim, second), REDLOCK_OK);
    sim_free_lock(sim, first, false);
    sim_run(sim, 20 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_without_a_wake_up_is_found_by_polling)
{
    struct sim *sim = scenario_new(5, 1, 1530 + (uint64_t)_i);
    for (uint32_t i = 0; i < 5; i++)
        sim_set_other_owner(sim, i, "k", 60000);
    struct sim_lock *lock = start_waiter(sim, 0);
    sim_run(sim, SIM_S);
    for (uint32_t i = 0; i < 5; i++)
        sim_delete_key(sim, i, "k");
    scenario_await_within(sim, lock, 510 * SIM_MS);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_blocked_waiter_sends_few_commands)
{
    struct sim *sim = scenario_new(5, 2, 1550);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 60000);
    struct sim_lock *lock = start_slow_waiter(sim, 1, REDLOCK_WAIT_FOREVER);
    sim_run(sim, 3 * SIM_S);
    uint32_t node = scenario_wake_node(sim);
    uint64_t blocks = sim_count(sim, SIM_ALL, SIM_BLPOP);
    sim_run(sim, 30 * SIM_S);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_BLPOP), blocks);
    ck_assert_uint_le(sim_count(sim, SIM_ALL, SIM_WAITING), 9);
    ck_assert_int_gt(sim_pttl(sim, node, "libredlock:waiting:{k}"), 6000); /* refreshed in time */
    ck_assert_uint_eq(scenario_count_wakeups(sim), 0);
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_keys_beyond_the_connection_limit_are_polled)
{
    enum {
        KEYS = 100
    };
    struct sim *sim = scenario_new(5, 2, 1560);
    struct sim_lock *held[KEYS], *locks[KEYS];
    struct redlock__lease_config config = sim_lock_config(30000);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    config.poll_ms = 150;
    for (int k = 0; k < KEYS; k++) {
        char key[8] = {(char)('a' + k / 26), (char)('a' + k % 26)};
        held[k] = sim_lock_now(sim, 0, key, 30000);
        locks[k] = sim_acquire(sim, 1, key, &config, NULL);
    }
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(scenario_count_blocked(sim), REDLOCK__MAX_LISTENERS);
    uint64_t attempts = sim_stats(sim, 1).attempts, commands = scenario_count_commands(sim);
    sim_run(sim, 2 * SIM_S);
    ck_assert_uint_eq(sim_stats(sim, 1).attempts, attempts);
    ck_assert_uint_le(scenario_count_commands(sim) - commands, 2 * 30 * KEYS);
    for (int k = 0; k < KEYS; k++) {
        ck_assert_int_eq(sim_release_now(sim, held[k]), REDLOCK_OK);
        ck_assert_int_eq(sim_wait(sim, locks[k]), REDLOCK_OK);
        ck_assert_int_eq(sim_release_now(sim, locks[k]), REDLOCK_OK);
    }
    sim_run(sim, 20 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* ---- contention --------------------------------------------------------- */

struct workers {
    uint32_t clients, threads; /* threads in client 0; other clients have one */
    struct sim_lock *locks[24];
    int64_t hold_until_ns[24];
    uint32_t turns[SIM_MAX_CLIENTS];
};

/* Advance each worker through its cycle of acquire, hold for 1 ms and release. */
static void step_workers(struct sim *sim, void *context)
{
    struct workers *workers = context;
    uint32_t count = workers->threads + workers->clients - 1;
    for (uint32_t k = 0; k < count; k++) {
        uint32_t client = k < workers->threads ? 0 : k - workers->threads + 1;
        struct sim_lock *lock = workers->locks[k];
        if (lock == NULL) {
            workers->locks[k] = start_waiter(sim, client);
        } else if (!lock->running && lock->result == REDLOCK_OK && !lock->releasing &&
                   workers->hold_until_ns[k] == 0) {
            workers->hold_until_ns[k] = sim->now_ns + SIM_MS;
            workers->turns[client]++;
        } else if (!lock->running && !lock->releasing && sim->now_ns >= workers->hold_until_ns[k]) {
            ck_assert_int_eq(sim_release(sim, lock), REDLOCK_OK);
        } else if (!lock->running && lock->releasing) {
            sim_free_lock(sim, lock, false);
            workers->locks[k] = NULL;
            workers->hold_until_ns[k] = 0;
        }
    }
    sim_at(sim, 100 * SIM_US, step_workers, workers);
}

static struct sim *run_workers(struct workers *workers, uint64_t seed)
{
    struct sim *sim = scenario_new(5, workers->clients, seed);
    sim_at(sim, 0, step_workers, workers);
    sim_run(sim, 10 * SIM_S);
    return sim;
}

START_TEST(test_single_waiter_gets_a_share_against_sixteen_threads)
{
    struct workers workers = {.clients = 2, .threads = 16};
    struct sim *sim = run_workers(&workers, 1600 + (uint64_t)_i);
    uint32_t all = workers.turns[0] + workers.turns[1];
    ck_assert_uint_ge(all, 1500);
    ck_assert_uint_ge(workers.turns[1], all / 40);
    ck_assert_ptr_null(sim_violation(sim));
    sim_free(sim);
}
END_TEST

/* The waiting key cannot be written, so the busy client never learns of the other one. */
START_TEST(test_polling_waiter_gets_a_share_against_sixteen_threads)
{
    struct workers workers = {.clients = 2, .threads = 16};
    struct sim *sim = scenario_new(5, workers.clients, 1640 + (uint64_t)_i);
    for (uint32_t i = 0; i < 5; i++)
        sim_set_error(sim, i, SIM_WAITING, "NOPERM this user has no permissions to run it");
    sim_at(sim, 0, step_workers, &workers);
    sim_run(sim, 30 * SIM_S);
    ck_assert_uint_ge(workers.turns[0] + workers.turns[1], 12000);
    ck_assert_uint_ge(workers.turns[0], workers.turns[1]);
    ck_assert_uint_ge(workers.turns[1], workers.turns[0] / 10);
    ck_assert_ptr_null(sim_violation(sim));
    sim_free(sim);
}
END_TEST

START_TEST(test_eight_clients_take_turns)
{
    struct workers workers = {.clients = 8, .threads = 1};
    struct sim *sim = run_workers(&workers, 1620 + (uint64_t)_i);
    uint32_t all = 0, min = UINT32_MAX;
    uint64_t attempts = 0;
    for (uint32_t c = 0; c < 8; c++) {
        all += workers.turns[c];
        min = workers.turns[c] < min ? workers.turns[c] : min;
        attempts += sim_stats(sim, c).attempts;
    }
    ck_assert_uint_ge(min, all / 8 / 2);
    ck_assert_msg(attempts <= 2 * all, "%u turns, %u attempts", all, (unsigned)attempts);
    ck_assert_uint_ge(all, 1500);
    ck_assert_ptr_null(sim_violation(sim));
    sim_free(sim);
}
END_TEST

START_TEST(test_waits_for_many_keys_reuse_their_connections)
{
    struct sim *sim = scenario_new(_i == 0 ? 1 : 5, 2, 1);
    struct redlock__lease_config config = sim_lock_config(30000);
    uint64_t handshakes = sim_count(sim, SIM_ALL, SIM_SETNAME);

    config.wait_ms = REDLOCK_WAIT_FOREVER;
    for (int i = 0; i < 100; i++) {
        struct sim_lock *held, *wanted;
        char key[32];

        (void)snprintf(key, sizeof key, "order:%d", i);
        held = sim_lock_now(sim, 0, key, 30000);
        wanted = sim_acquire(sim, 1, key, &config, NULL);
        sim_run(sim, 100 * SIM_MS);
        ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
        scenario_await_within(sim, wanted, 10 * SIM_MS);
        ck_assert_int_eq(sim_release_now(sim, wanted), REDLOCK_OK);
    }
    ck_assert_uint_le(sim_count(sim, SIM_ALL, SIM_SETNAME) - handshakes, 2 * sim->config.n);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    int runs = test_tier() == TEST_TIER_FULL ? 5 : 1; /* seeds for the slow fairness tests */
    Suite *suite = suite_create("wake");
    TCase *t = test_add_case(suite, "waking", NULL, NULL);
    tcase_add_loop_test(t, test_waiters_of_many_clients_are_served_in_order, 0, 20);
    tcase_add_test(t, test_uncontended_cycle_sends_two_commands_per_node);
    tcase_add_loop_test(t, test_unneeded_wake_up_is_passed_on, 0, 20);
    tcase_add_loop_test(t, test_freed_lock_wakes_the_next_waiter, 0, 20);
    tcase_add_loop_test(t, test_timed_out_waiter_consumes_no_wake_up, 0, 20);
    tcase_add_test(t, test_blocked_waiter_sends_few_commands);
    tcase_add_test(t, test_keys_beyond_the_connection_limit_are_polled);

    t = test_add_case(suite, "polling", NULL, NULL);
    tcase_add_loop_test(t, test_lost_wake_up_costs_one_backoff, 0, 10);
    tcase_add_loop_test(t, test_waiters_move_when_the_wake_node_fails, 0, 20);
    tcase_add_loop_test(t, test_release_wakes_on_a_node_that_never_had_the_key, 0, 10);
    tcase_add_loop_test(t, test_waiter_polls_without_wake_up_permissions, 0,
                        (int)(sizeof(refused) / sizeof(refused[0])));
    tcase_add_loop_test(t, test_release_without_a_wake_up_is_found_by_polling, 0, 10);

    t = test_add_case(suite, "contention", NULL, NULL);
    tcase_add_loop_test(t, test_polling_waiter_gets_a_share_against_sixteen_threads, 0, runs);
    tcase_add_loop_test(t, test_single_waiter_gets_a_share_against_sixteen_threads, 0, runs);
    tcase_add_loop_test(t, test_eight_clients_take_turns, 0, runs);
    tcase_add_loop_test(t, test_waits_for_many_keys_reuse_their_connections, 0, 2);
    return test_run_suite(suite);
}
