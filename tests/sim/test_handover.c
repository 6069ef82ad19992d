/*
 * Handover of a contended lock. The release itself pushes the wake-up, and its client then
 * queues behind the others. Early and unnecessary wake-ups must be cheap.
 */
#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

enum {
    WAITERS = 3 /* clients 1 to 3 */
};

static struct sim_lock *start_waiter(struct sim *sim, uint32_t client, int64_t poll_ms)
{
    struct redlock__lease_config config = sim_lock_config(30000);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    config.poll_ms = poll_ms;
    struct sim_lock *lock = sim_acquire(sim, client, "k", &config, NULL);
    ck_assert_ptr_nonnull(lock);
    return lock;
}

/* Client 0 holds "k" and knows that it is contended. The other clients wait in order. */
struct queue {
    struct sim *sim;
    struct sim_lock *held, *locks[1 + WAITERS];
    uint32_t node;
};

/* Create a queue of waiters. */
static struct queue queue_new(uint64_t seed)
{
    struct queue queue = {.sim = scenario_new(5, 1 + WAITERS, seed)};
    struct sim *sim = queue.sim;
    queue.held = sim_lock_now(sim, 0, "k", 30000);
    for (uint32_t k = 1; k <= WAITERS; k++) {
        queue.locks[k] = start_waiter(sim, k, 6000);
        sim_run(sim, 5 * SIM_MS);
        ck_assert_uint_eq(scenario_count_blocked(sim), k);
    }
    queue.node = scenario_wake_node(sim);
    ck_assert_int_eq(sim_release_now(sim, queue.held), REDLOCK_OK);
    for (uint32_t k = 1; k <= WAITERS; k++) { /* each client takes a turn and queues again */
        ck_assert_int_eq(sim_wait(sim, queue.locks[k]), REDLOCK_OK);
        if (k == 1)
            queue.locks[0] = start_waiter(sim, 0, 6000);
        sim_run(sim, 2 * SIM_MS);
        ck_assert_int_eq(sim_release_now(sim, queue.locks[k]), REDLOCK_OK);
        sim_run(sim, 2 * SIM_MS); /* the client learns that it woke a waiter */
        queue.locks[k] = start_waiter(sim, k, 6000);
    }
    ck_assert_int_eq(sim_wait(sim, queue.locks[0]), REDLOCK_OK);
    queue.held = queue.locks[0];
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(scenario_count_blocked(sim), WAITERS);
    return queue;
}

/* Assert that the waiters from `first` on acquire in order, and release each lock. */
static void queue_serve(struct queue *queue, uint32_t first)
{
    struct sim *sim = queue->sim;
    for (uint32_t k = first; k <= WAITERS; k++) {
        ck_assert_int_eq(sim_wait(sim, queue->locks[k]), REDLOCK_OK);
        for (uint32_t j = k + 1; j <= WAITERS; j++)
            ck_assert(queue->locks[j]->running);
        ck_assert_int_eq(sim_release_now(sim, queue->locks[k]), REDLOCK_OK);
    }
}

/* Cancel and free waiter `k`. */
static void queue_leave(struct queue *queue, uint32_t k)
{
    sim_cancel(queue->sim, queue->locks[k]);
    sim_free_lock(queue->sim, queue->locks[k], false);
}

/* Serve all waiters, check that no wake-up is left, and end the simulation. */
static void queue_end(struct queue *queue)
{
    struct sim *sim = queue->sim;
    queue_serve(queue, 1);
    sim_run(sim, 5 * SIM_S);
    ck_assert_uint_eq(sim_key_nodes(sim, "libredlock:wake:{k}"), 0);
    scenario_end(sim);
}

/* The replies to the release are delayed, so the wake-up cannot depend on them. */
START_TEST(test_wake_up_is_sent_with_the_release)
{
    struct queue queue = queue_new(1900 + (uint64_t)_i);
    struct sim *sim = queue.sim;
    uint64_t pushed = scenario_count_wakeups(sim);
    for (int i = 0; i < 5; i++)
        sim_trigger(sim, 0, i, SIM_RELEASE, 1, SIM_DELAY_REPLY);
    ck_assert_int_eq(sim_release(sim, queue.held), REDLOCK_OK);
    scenario_await_within(sim, queue.locks[1], 3 * SIM_MS);
    ck_assert(queue.held->running);
    sim_deliver(sim, 0, SIM_ALL);
    ck_assert_int_eq(sim_wait(sim, queue.held), REDLOCK_OK);
    sim_free_lock(sim, queue.held, false);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(scenario_count_wakeups(sim), pushed + 1);
    ck_assert(queue.locks[2]->running);
    queue_end(&queue);
}
END_TEST

/*
 * The release is delayed on a majority, so the woken client's attempt fails. It must retry soon,
 * although other clients are queued.
 */
START_TEST(test_wake_up_that_overtakes_the_release_is_not_lost)
{
    struct queue queue = queue_new(1920 + (uint64_t)_i);
    struct sim *sim = queue.sim;
    for (uint32_t k = 1; k <= WAITERS; k++)
        queue_leave(&queue, k);
    sim_start_client(sim, 1); /* A new client polls, so its backoff grows quickly. */
    queue.locks[1] = start_waiter(sim, 1, 4000);
    sim_run(sim, 800 * SIM_MS);
    for (uint32_t k = 2; k <= WAITERS; k++) {
        queue.locks[k] = start_waiter(sim, k, 6000);
        sim_run(sim, 5 * SIM_MS);
    }
    uint64_t attempts = sim_stats(sim, 1).attempts;
    int64_t late_ms = _i * 3;
    int64_t backoff_ms = INT64_C(10) << (1 + (3 + late_ms) / 10); /* maximum backoff by then */
    for (uint32_t i = 0; i < 5; i++)
        if (i != queue.node)
            sim_trigger(sim, 0, (int)i, SIM_RELEASE, 1, SIM_DELAY_REQUEST);
    ck_assert_int_eq(sim_release(sim, queue.held), REDLOCK_OK);
    sim_run(sim, 3 * SIM_MS + late_ms * SIM_MS);
    ck_assert_uint_eq(sim_stats(sim, 1).attempts, attempts + 1);
    ck_assert(queue.locks[1]->running);
    sim_deliver(sim, 0, SIM_ALL);
    scenario_await_within(sim, queue.locks[1],
                          (redlock__min(backoff_ms, 4 * late_ms + 10) + 12) * SIM_MS);
    ck_assert_int_eq(sim_wait(sim, queue.held), REDLOCK_OK);
    sim_free_lock(sim, queue.held, false);
    queue_end(&queue);
}
END_TEST

/* Count the probes of client 0 in the integer that `sim->user` points to. */
static void count_probes(struct sim *sim, const struct sim_conn *conn, enum sim_command command,
                         const struct sim_args *args, const struct sim_reply *reply)
{
    (void)args;
    *(uint64_t *)sim->user += conn->client == 0 && command == SIM_PTTL && reply != NULL;
}

START_TEST(test_client_that_woke_another_queues_without_an_attempt_and_rarely_polls)
{
    struct queue queue = queue_new(2010 + (uint64_t)_i);
    struct sim *sim = queue.sim;
    uint64_t attempts = sim_stats(sim, 0).attempts, probes = 0;
    ck_assert_int_eq(sim_release_now(sim, queue.held), REDLOCK_OK);
    queue.locks[0] = start_waiter(sim, 0, 150);
    ck_assert_int_eq(sim_wait(sim, queue.locks[1]), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(scenario_count_blocked(sim), WAITERS);
    sim->user = &probes;
    sim->on_command = count_probes;
    sim_run(sim, 490 * SIM_MS);
    ck_assert_uint_eq(probes, 0);
    sim_run(sim, 2 * SIM_S);
    ck_assert_uint_ge(probes, 1 + 3 * 3);
    ck_assert_uint_le(probes, 1 + 3 * 9);
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, attempts);
    queue_leave(&queue, 0);
    ck_assert_int_eq(sim_release_now(sim, queue.locks[1]), REDLOCK_OK);
    queue_serve(&queue, 2);
    sim_run(sim, 10 * SIM_S);
    scenario_end(sim);
}
END_TEST

/* The client knows that the key is contended, but may not run BLPOP. */
START_TEST(test_waiter_without_wake_ups_keeps_a_short_backoff)
{
    struct queue queue = queue_new(2120 + (uint64_t)_i);
    struct sim *sim = queue.sim;
    for (uint32_t i = 0; i < 5; i++)
        sim_set_error(sim, i, SIM_BLPOP, "NOPERM no permissions to run it");
    ck_assert_int_eq(sim_release_now(sim, queue.held), REDLOCK_OK);
    queue.locks[0] = start_waiter(sim, 0, 600);
    ck_assert_int_eq(sim_wait(sim, queue.locks[1]), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    uint64_t probes = 0;
    sim->user = &probes;
    sim->on_command = count_probes;
    sim_run(sim, 170 * SIM_MS); /* delays of at most 20, 20, 40 and 80 ms */
    ck_assert_uint_ge(probes, 4 * 3);
    for (uint32_t k = 0; k <= WAITERS; k++)
        if (k != 1)
            queue_leave(&queue, k);
    ck_assert_int_eq(sim_release_now(sim, queue.locks[1]), REDLOCK_OK);
    sim_heal(sim);
    sim_run(sim, 10 * SIM_S);
    scenario_end(sim);
}
END_TEST

/* A single attempt starts immediately, and a short wait makes an attempt before it ends. */
START_TEST(test_fairness_delay_respects_the_wait_deadline)
{
    struct queue queue = queue_new(2140 + (uint64_t)_i);
    struct sim *sim = queue.sim;
    struct redlock__lease_config config = sim_lock_config(30000);
    config.wait_ms = _i % 2 == 0 ? 0 : 200;
    config.poll_ms = 6000;
    ck_assert_int_eq(sim_release_now(sim, queue.held), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, queue.locks[1]), REDLOCK_OK);
    int64_t since_ns = sim->now_ns;
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    ck_assert_ptr_nonnull(lock);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_BUSY);
    ck_assert_int_le(sim->now_ns - since_ns, (redlock__max(config.wait_ms, 30) + 5) * SIM_MS);
    sim_free_lock(sim, lock, false);
    ck_assert_int_eq(sim_release_now(sim, queue.locks[1]), REDLOCK_OK);
    queue_serve(&queue, 2);
    sim_run(sim, 10 * SIM_S);
    scenario_end(sim);
}
END_TEST

/* Client 0 still assumes that others are queued, but they have finished. */
START_TEST(test_single_attempt_takes_a_free_lock_just_after_a_handover)
{
    struct queue queue = queue_new(2160);
    struct sim *sim = queue.sim;
    ck_assert_int_eq(sim_release_now(sim, queue.held), REDLOCK_OK);
    queue_serve(&queue, 1);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_int_eq(sim_try(sim, 0, "k", 30000), REDLOCK_OK);
    sim_run(sim, 10 * SIM_S);
    scenario_end(sim);
}
END_TEST

/* The release leaves the keys in place, so an attempt could only fail. */
START_TEST(test_permit_in_its_minimum_hold_is_not_offered_to_a_local_waiter)
{
    struct sim *sim = scenario_new(5, 1, 2170);
    struct redlock__lease_config config = sim_lock_config(30000);
    config.permits = 1;
    config.min_hold_ms = 1000;
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    struct sim_lock *held = sim_acquire(sim, 0, "s:{permit}:", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, held), REDLOCK_OK);
    struct sim_lock *lock = sim_acquire(sim, 0, "s:{permit}:", &config, NULL);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    sim_run(sim, 800 * SIM_MS);
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, 1);
    scenario_await_within(sim, lock, 100 * SIM_MS + SCENARIO_POLL_NS);
    sim_free(sim);
}
END_TEST

/* Make every poll see a handover to another client: a turn key, and no owner. */
static void run_with_turn_keys(struct sim *sim, int64_t duration_ms)
{
    for (int64_t ms = 0; ms < duration_ms; ms += 100) {
        for (uint32_t i = 0; i < 5; i++)
            sim_set_other_owner(sim, i, "libredlock:turn:{k}", 200);
        sim_run(sim, 100 * SIM_MS);
    }
}

START_TEST(test_poll_is_one_command_while_the_lock_changes_hands)
{
    struct sim *sim = scenario_new(5, 1, 2190);
    for (uint32_t i = 0; i < 5; i++)
        sim_set_other_owner(sim, i, "k", 30);
    struct sim_lock *lock = start_waiter(sim, 0, 150);
    run_with_turn_keys(sim, 1000);
    uint64_t probes = sim_count(sim, SIM_ALL, SIM_PTTL);
    run_with_turn_keys(sim, 10000);
    ck_assert_uint_le(sim_count(sim, SIM_ALL, SIM_PTTL), probes + 20); /* 500 ms or more apart */
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, 1);
    scenario_await_within(sim, lock, SCENARIO_POLL_NS);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* With several nodes, the listener also tries each of the others every two seconds. */
START_TEST(test_blpop_is_retried_once_a_second_after_a_temporary_error)
{
    struct sim *sim = scenario_new(_i == 0 ? 1 : 5, 1, 2180);
    for (uint32_t i = 0; i < sim->config.n; i++) {
        sim_set_other_owner(sim, i, "k", 0);
        sim_set_error(sim, i, SIM_BLPOP, "OOM command not allowed when used memory > 'maxmemory'");
    }
    (void)start_waiter(sim, 0, 150);
    sim_run(sim, 3 * SIM_S);
    ck_assert_uint_ge(sim_count(sim, SIM_ALL, SIM_BLPOP), 2);
    for (int i = 0; i < (int)sim->config.n; i++)
        ck_assert_uint_le(sim_count(sim, i, SIM_BLPOP), sim->config.n == 1 ? 3 : 5);
    sim_heal(sim);
    sim_run(sim, 2 * SIM_S);
    ck_assert_uint_eq(scenario_count_blocked(sim), 1);
    sim_free(sim);
}
END_TEST

/* The waiters have left. The unused wake-up expires, or costs the next waiter one attempt. */
START_TEST(test_unused_wake_up_leaves_no_keys)
{
    struct queue queue = queue_new(1950 + (uint64_t)_i);
    struct sim *sim = queue.sim;
    for (uint32_t k = 1; k <= WAITERS; k++)
        queue_leave(&queue, k);
    sim_run(sim, 2 * SIM_MS);
    ck_assert_uint_eq(scenario_count_blocked(sim), 0);
    ck_assert_int_eq(sim_release_now(sim, queue.held), REDLOCK_OK);
    sim_run(sim, 2 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "libredlock:wake:{k}"), UINT32_C(1) << queue.node);
    if (_i % 2 == 0) { /* no waiter is left, so there is no fairness delay */
        int64_t since_ns = sim->now_ns;
        struct sim_lock *lock = start_waiter(sim, 0, 1000);
        ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
        ck_assert_int_le(sim->now_ns - since_ns, 2 * SIM_MS);
        uint64_t attempts = sim_stats(sim, 1).attempts;
        queue.locks[1] = start_waiter(sim, 1, 6000);
        sim_run(sim, 100 * SIM_MS);
        ck_assert_uint_le(sim_stats(sim, 1).attempts, attempts + 2);
        ck_assert_uint_eq(scenario_count_blocked(sim), 1);
        ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
        ck_assert_int_eq(sim_wait(sim, queue.locks[1]), REDLOCK_OK);
        ck_assert_int_eq(sim_release_now(sim, queue.locks[1]), REDLOCK_OK);
    }
    sim_run(sim, 10 * SIM_S);
    ck_assert_uint_eq(sim_key_nodes(sim, "libredlock:wake:{k}"), 0);
    ck_assert_uint_eq(sim_key_nodes(sim, "libredlock:waiting:{k}"), 0);
    scenario_end(sim);
}
END_TEST

/* The client learns that its wake-up was unused either before or during its next acquire. */
START_TEST(test_unused_wake_up_cancels_the_fairness_delay)
{
    struct queue queue = queue_new(2060 + (uint64_t)_i);
    struct sim *sim = queue.sim;
    bool already = _i % 2 != 0;
    for (uint32_t k = 1; k <= WAITERS; k++)
        queue_leave(&queue, k);
    sim_run(sim, 2 * SIM_MS);
    ck_assert_uint_eq(scenario_count_blocked(sim), 0);
    for (uint32_t i = 0; i < 5; i++) /* keep the client from consuming its own wake-up */
        sim_set_error(sim, i, SIM_BLPOP, "NOPERM no permissions to run it");
    if (already)
        sim_delay(sim, 0, (int)queue.node, SIM_DOWN);
    ck_assert_int_eq(sim_release_now(sim, queue.held), REDLOCK_OK);
    if (!already)
        sim_run(sim, 2 * SIM_MS);
    int64_t since_ns = sim->now_ns;
    struct sim_lock *lock = start_waiter(sim, 0, 6000);
    if (already) {
        sim_run(sim, 20 * SIM_MS);
        ck_assert_int_eq(lock->lease->acquire.last_reason, REDLOCK_PENDING);
        ck_assert(lock->running);
        sim_deliver(sim, 0, SIM_ALL);
        since_ns = sim->now_ns;
    }
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    ck_assert_int_le(sim->now_ns - since_ns, 3 * SIM_MS);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_heal(sim);
    sim_run(sim, 10 * SIM_S);
    scenario_end(sim);
}
END_TEST

START_TEST(test_yield_ends_when_the_connection_of_its_release_fails)
{
    struct sim *sim = scenario_new(3, 1, 1);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 10000);
    int64_t start_ns;

    sim_run(sim, 4 * SIM_S);
    sim_pause_server(sim, (uint32_t)_i); /* One of them is the wake-up node. */
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_cut(sim, 0, _i, false);
    start_ns = sim->now_ns;
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 10000)->result, REDLOCK_OK);
    ck_assert_int_lt(sim->now_ns - start_ns, 10 * SIM_MS);
    sim_free(sim);
}
END_TEST

/* The release wakes nobody, so the client has no reason to yield. */
START_TEST(test_release_without_a_connection_causes_no_fairness_delay)
{
    struct sim *sim = scenario_new(5, 1, 2200);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 30000);
    sim_run(sim, 8 * SIM_S);
    sim_refuse(sim, 0, SIM_ALL, true);
    sim_cut(sim, 0, SIM_ALL, false);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_NO_QUORUM);
    struct sim_lock *lock = start_waiter(sim, 0, 150);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_int_eq(lock->lease->acquire.last_reason, REDLOCK_NO_QUORUM);
    sim_heal(sim);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* A client pauses after 64 local handovers, for 2.5 ms. */
START_TEST(test_uncontended_fairness_delays_are_rare_and_short)
{
    enum {
        TURNS = 8 * 16 + 4
    };
    struct sim *sim = scenario_new(5, 1, 2080 + (uint64_t)_i);
    struct sim_lock *locks[TURNS];
    uint32_t gaps = 0;
    for (int k = 0; k < TURNS; k++)
        locks[k] = start_waiter(sim, 0, 200);
    for (int k = 0; k < TURNS; k++) {
        int64_t since_ns = sim->now_ns;
        ck_assert_int_eq(sim_wait(sim, locks[k]), REDLOCK_OK);
        gaps += sim->now_ns - since_ns >= 1500 * SIM_US;
        ck_assert_int_le(sim->now_ns - since_ns, 4 * SIM_MS);
        ck_assert_int_eq(sim_release_now(sim, locks[k]), REDLOCK_OK);
    }
    ck_assert_uint_eq(gaps, 2);
    sim_run(sim, 5 * SIM_S);
    scenario_end(sim);
}
END_TEST

START_TEST(test_waiting_key_is_not_refreshed_at_every_turn)
{
    struct queue queue = queue_new(2000 + (uint64_t)_i);
    struct sim *sim = queue.sim;
    uint64_t refreshes = sim_count(sim, (int)queue.node, SIM_WAITING), turns = 0;
    uint64_t pops = sim_count(sim, (int)queue.node, SIM_BLPOP);
    int64_t end_ns = sim->now_ns + 4 * SIM_S;
    for (uint32_t k = 1; sim->now_ns < end_ns; k = (k + 1) % (1 + WAITERS), turns++) {
        struct sim_lock *next = queue.locks[k];
        uint32_t previous = queue.held->client;
        ck_assert_int_eq(sim_release_now(sim, queue.held), REDLOCK_OK);
        queue.locks[previous] = start_waiter(sim, previous, 1000);
        ck_assert_int_eq(sim_wait(sim, next), REDLOCK_OK);
        queue.held = next;
        sim_run(sim, 4 * SIM_MS);
        ck_assert_int_gt(sim_pttl(sim, queue.node, "libredlock:waiting:{k}"), 3000);
    }
    ck_assert_uint_ge(sim_count(sim, (int)queue.node, SIM_BLPOP) - pops, turns);
    ck_assert_uint_le(sim_count(sim, (int)queue.node, SIM_WAITING) - refreshes, 2 * (1 + WAITERS));
    ck_assert_uint_ge(turns, 600);
    queue.locks[queue.held->client] = NULL;
    ck_assert_int_eq(sim_release_now(sim, queue.held), REDLOCK_OK);
    for (uint32_t k = 0; k <= WAITERS; k++)
        if (queue.locks[k] != NULL) {
            queue_leave(&queue, k);
        }
    sim_run(sim, 10 * SIM_S);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("handover");
    TCase *t = test_add_case(suite, "queue", NULL, NULL);
    tcase_add_loop_test(t, test_wake_up_is_sent_with_the_release, 0, 20);
    tcase_add_loop_test(t, test_wake_up_that_overtakes_the_release_is_not_lost, 0, 20);
    tcase_add_loop_test(t, test_client_that_woke_another_queues_without_an_attempt_and_rarely_polls,
                        0, 20);
    tcase_add_loop_test(t, test_waiter_without_wake_ups_keeps_a_short_backoff, 0, 10);
    tcase_add_loop_test(t, test_fairness_delay_respects_the_wait_deadline, 0, 10);
    tcase_add_test(t, test_single_attempt_takes_a_free_lock_just_after_a_handover);
    tcase_add_test(t, test_permit_in_its_minimum_hold_is_not_offered_to_a_local_waiter);
    tcase_add_test(t, test_poll_is_one_command_while_the_lock_changes_hands);
    tcase_add_loop_test(t, test_blpop_is_retried_once_a_second_after_a_temporary_error, 0, 2);
    tcase_add_loop_test(t, test_unused_wake_up_leaves_no_keys, 0, 20);
    tcase_add_loop_test(t, test_unused_wake_up_cancels_the_fairness_delay, 0, 20);
    tcase_add_loop_test(t, test_yield_ends_when_the_connection_of_its_release_fails, 0, 3);
    tcase_add_test(t, test_release_without_a_connection_causes_no_fairness_delay);
    tcase_add_loop_test(t, test_uncontended_fairness_delays_are_rare_and_short, 0, 10);
    tcase_add_loop_test(t, test_waiting_key_is_not_refreshed_at_every_turn, 0, 5);
    return test_run_suite(suite);
}
