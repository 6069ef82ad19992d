/*
 * Waiting for a lock: order within a client, fairness between clients, and the cost of polling.
 */
#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

static struct sim_lock *start_waiter(struct sim *sim, uint32_t client, const char *key,
                                     int64_t wait_ms)
{
    struct redlock__lease_config config = sim_lock_config(10000);
    config.wait_ms = wait_ms;
    struct sim_lock *lock = sim_acquire(sim, client, key, &config, NULL);
    ck_assert_ptr_nonnull(lock);
    return lock;
}

START_TEST(test_waiters_of_one_client_are_served_in_order)
{
    enum {
        WAITERS = 6
    };
    struct sim *sim = scenario_new(5, 1, 1200 + (uint64_t)_i);
    struct sim_lock *locks[WAITERS];
    for (int k = 0; k < WAITERS; k++) {
        locks[k] = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
        sim_run(sim, SIM_MS);
    }
    for (int k = 0; k < WAITERS; k++) {
        ck_assert_int_eq(sim_wait(sim, locks[k]), REDLOCK_OK);
        for (int j = k + 1; j < WAITERS; j++)
            ck_assert(locks[j]->running);
        sim_run(sim, 100 * SIM_MS);
        ck_assert_int_eq(sim_release_now(sim, locks[k]), REDLOCK_OK);
    }
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, WAITERS); /* every attempt succeeded */
    sim_run(sim, 20 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_single_attempt_behind_a_local_holder_is_busy_immediately)
{
    struct sim *sim = scenario_new(5, 1, 1220);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 10000);
    sim_run(sim, 20 * SIM_MS); /* let the SET reach every node */
    uint64_t before = sim_count(sim, SIM_ALL, SIM_ANY);
    int64_t start_ns = sim->now_ns;
    ck_assert_int_eq(sim_try(sim, 0, "k", 1000), REDLOCK_BUSY);
    ck_assert_int_eq(sim->now_ns, start_ns);
    struct sim_lock *waiter = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
    ck_assert_int_eq(sim_try(sim, 0, "k", 1000), REDLOCK_BUSY);
    ck_assert_int_eq(sim_try(sim, 0, "another", 1000), REDLOCK_OK);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_ANY),
                      before + 10); /* only the cycle on "another" */
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, waiter), REDLOCK_OK);
    scenario_release_and_end(sim, waiter);
}
END_TEST

START_TEST(test_wait_behind_a_local_holder_times_out)
{
    struct sim *sim = scenario_new(5, 1, 1230);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 10000);
    int64_t start_ns = sim->now_ns;
    struct sim_lock *waiter = start_waiter(sim, 0, "k", 300);
    ck_assert_int_eq(sim_wait(sim, waiter), REDLOCK_BUSY);
    ck_assert_int_le(sim->now_ns - start_ns, 301 * SIM_MS);
    sim_free_lock(sim, waiter, false);
    scenario_release_and_end(sim, held);
}
END_TEST

/* The lost lock's last timer is due at its former deadline. */
START_TEST(test_outage_does_not_replace_the_results_of_a_lost_lock)
{
    struct sim *sim = scenario_new(1, 1, 1235);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 1000);

    sim_set_other_owner(sim, 0, "k", 0);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_LOST);
    sim_stop_server(sim, 0);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(lock->lease->nodes[0].vote, REDLOCK_VOTE_OTHER_OWNER);
    sim_free(sim);
}
END_TEST

START_TEST(test_cancelled_waiter_leaves_the_queue)
{
    struct sim *sim = scenario_new(5, 1, 1240);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 10000);
    struct sim_lock *first = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
    struct sim_lock *second = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
    struct sim_lock *third = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
    sim_cancel(sim, second);
    ck_assert_int_eq(second->result, REDLOCK_CANCELLED);
    sim_free_lock(sim, first, false);
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, third), REDLOCK_OK);
    sim_free_lock(sim, second, false);
    scenario_release_and_end(sim, third);
}
END_TEST

START_TEST(test_local_handovers_yield_to_another_client)
{
    enum {
        WAITERS = 30
    };
    struct sim *sim = scenario_new(5, 2, 1250 + (uint64_t)_i);
    struct sim_lock *locks[WAITERS];
    struct sim_lock *other = NULL;
    for (int k = 0; k < WAITERS; k++)
        locks[k] = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
    ck_assert_int_eq(sim_wait(sim, locks[0]), REDLOCK_OK);
    struct redlock__lease_config config = sim_lock_config(10000);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    config.poll_ms = 6;
    other = sim_acquire(sim, 1, "k", &config, NULL);
    sim_run(sim, 20 * SIM_MS);
    int turns = 0;
    for (; turns < WAITERS && other->running; turns++) {
        while (locks[turns]->running && other->running)
            sim_run(sim, 100 * SIM_US);
        if (other->running)
            ck_assert_int_eq(sim_release_now(sim, locks[turns]), REDLOCK_OK);
    }
    ck_assert_int_eq(other->result, REDLOCK_OK);
    ck_assert_int_le(turns, 2); /* The first owner cannot know of it before its release. */
    ck_assert_int_eq(sim_release_now(sim, other), REDLOCK_OK);
    for (; turns < WAITERS; turns++) {
        ck_assert_int_eq(sim_wait(sim, locks[turns]), REDLOCK_OK);
        ck_assert_int_eq(sim_release_now(sim, locks[turns]), REDLOCK_OK);
    }
    sim_run(sim, 50 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_first_waiter_moves_to_the_back_after_no_quorum)
{
    struct sim *sim = scenario_new(5, 1, 1270 + (uint64_t)_i);
    for (uint32_t i = 0; i < 3; i++)
        sim_set_error(sim, i, SIM_SET, "LOADING Redis is loading the dataset in memory");
    struct sim_lock *first = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
    struct sim_lock *second = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
    while (first->lease->acquire.last_reason == REDLOCK_PENDING)
        sim_run(sim, 100 * SIM_US);
    ck_assert_int_eq(first->lease->acquire.last_reason, REDLOCK_NO_QUORUM);
    ck_assert_int_eq(second->lease->acquire.last_reason, REDLOCK_PENDING);
    sim_set_error(sim, 0, SIM_SET, NULL);
    sim_set_error(sim, 1, SIM_SET, NULL);
    for (int k = 0; k < 2000 && first->running && second->running; k++)
        sim_run(sim, 100 * SIM_US);
    ck_assert(first->running);
    ck_assert_int_eq(sim_wait(sim, second), REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, second), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, first), REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, first), REDLOCK_OK);
    sim_run(sim, SIM_S);
    scenario_end(sim);
}
END_TEST

START_TEST(test_first_waiter_stays_first_after_busy)
{
    struct sim *sim = scenario_new(5, 1, 1280 + (uint64_t)_i);
    for (uint32_t i = 0; i < 5; i++)
        sim_set_other_owner(sim, i, "k", 0);
    struct sim_lock *first = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
    struct sim_lock *second = start_waiter(sim, 0, "k", REDLOCK_WAIT_FOREVER);
    for (int k = 0; k < 20; k++) { /* probes find a free node, but the attempts fail */
        sim_delete_key(sim, (uint32_t)k % 5, "k");
        sim_run(sim, SCENARIO_POLL_NS);
        sim_set_other_owner(sim, (uint32_t)k % 5, "k", 0);
    }
    ck_assert_uint_gt(sim_stats(sim, 0).busy, 3);
    ck_assert_int_eq(second->lease->acquire.last_reason, REDLOCK_PENDING);
    for (uint32_t i = 0; i < 5; i++)
        sim_delete_key(sim, i, "k");
    ck_assert_int_eq(sim_wait(sim, first), REDLOCK_OK);
    ck_assert(second->running);
    ck_assert_int_eq(sim_release_now(sim, first), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, second), REDLOCK_OK);
    scenario_release_and_end(sim, second);
}
END_TEST

START_TEST(test_unlimited_wait_has_bounded_traffic_and_state)
{
    struct sim *sim = scenario_new(5, 1, 1290);
    struct redlock__lease_config config = sim_lock_config(10000);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    config.poll_ms = 1000;
    for (uint32_t i = 0; i < 5; i++)
        sim_set_other_owner(sim, i, "k", 0); /* no expiry */
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, 10 * SIM_S);
    uint64_t before = sim_count(sim, 0, SIM_ANY);
    for (int k = 0; k < 600; k++) {
        sim_run(sim, SIM_S);
        ck_assert_uint_le(sim_stats(sim, 0).cleanups, 2);
        ck_assert_uint_eq(sim_stats(sim, 0).locks, 1);
    }
    ck_assert(lock->running);
    ck_assert_uint_le(sim_count(sim, 0, SIM_ANY) - before, 600 * 9);
    ck_assert_uint_ge(sim_count(sim, SIM_ALL, SIM_PTTL), 3 * 600); /* probes */
    for (uint32_t i = 0; i < 5; i++)
        sim_delete_key(sim, i, "k");
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_lock_of_a_dead_holder_is_acquired_at_its_expiry)
{
    struct sim *sim = scenario_new(5, 2, 1300 + (uint64_t)_i);
    ck_assert_int_eq(sim_lock_now(sim, 0, "k", 3000)->result, REDLOCK_OK);
    int64_t granted_ns = sim->now_ns;
    sim_kill_client(sim, 0);
    struct redlock__lease_config config = sim_lock_config(1000);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    config.poll_ms = 5000; /* the waiter must use PTTL to retry on time */
    struct sim_lock *lock = sim_acquire(sim, 1, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    ck_assert_int_ge(sim->now_ns - granted_ns, 2990 * SIM_MS);
    ck_assert_int_le(sim->now_ns - granted_ns, 3050 * SIM_MS);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_single_attempt_sends_no_pttl)
{
    struct sim *sim = scenario_new(5, 1, 1320);
    for (uint32_t i = 0; i < 5; i++)
        sim_set_other_owner(sim, i, "k", 5000);
    ck_assert_int_eq(sim_try(sim, 0, "k", 1000), REDLOCK_BUSY);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_PTTL), 0);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_SET), 5);
    scenario_end(sim);
}
END_TEST

/* Each worker takes the lock briefly, about 35 times per second. */
enum {
    WORKERS = 6
};

struct workers {
    struct sim_random random;
    struct sim_lock *locks[WORKERS];
    int64_t rest_until_ns[WORKERS];
    uint32_t turns[WORKERS];
};

/* Start an acquire for each rested worker and free each acquired lock. Repeat every 1 ms. */
static void step_workers(struct sim *sim, void *context)
{
    struct workers *workers = context;
    for (uint32_t c = 0; c < WORKERS; c++) {
        struct sim_lock *lock = workers->locks[c];
        if (lock == NULL && sim->now_ns >= workers->rest_until_ns[c])
            workers->locks[c] = start_waiter(sim, c, "k", REDLOCK_WAIT_FOREVER);
        if (lock == NULL || lock->running)
            continue;
        workers->turns[c] += lock->result == REDLOCK_OK;
        sim_free_lock(sim, lock, false);
        workers->locks[c] = NULL;
        workers->rest_until_ns[c] = sim->now_ns + sim_between(&workers->random, 0, 50 * SIM_MS);
    }
    sim_at(sim, SIM_MS, step_workers, workers);
}

START_TEST(test_no_client_starves_under_contention)
{
    struct sim *sim = scenario_new(5, WORKERS, 1330 + (uint64_t)_i);
    struct workers workers = {.random = {.state = sim->config.seed}};
    uint32_t sum = 0, min = UINT32_MAX;
    sim_at(sim, 0, step_workers, &workers);
    sim_run(sim, 30 * SIM_S);
    for (uint32_t c = 0; c < WORKERS; c++) {
        sum += workers.turns[c];
        min = workers.turns[c] < min ? workers.turns[c] : min;
    }
    ck_assert_uint_ge(sum, 30 * 30); /* overall progress */
    ck_assert_uint_ge(min, sum / WORKERS / 2);
    ck_assert_ptr_null(sim_violation(sim));
    sim_free(sim);
}
END_TEST

/* The second acquire has no wait, or one that ends before the first acquire tries again. */
START_TEST(test_outage_is_not_reported_as_busy_behind_a_local_waiter)
{
    struct sim *sim = scenario_new(1, 1, 1);
    struct redlock__lease_config config = sim_lock_config(10000);
    struct sim_lock *second;

    sim_set_error(sim, 0, SIM_SET, "OOM command not allowed");
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    config.poll_ms = 1000;
    (void)sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, 10 * SIM_MS);
    config.wait_ms = 100 * _i;
    second = sim_acquire(sim, 0, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, second), REDLOCK_NO_QUORUM);
    ck_assert_str_eq(redlock__lease_vote_text(second->lease, 0), "OOM command not allowed");
    scenario_end(sim);
}
END_TEST

/* The first attempt lasts 500 ms, whether it times out or is refused late. */
START_TEST(test_stalled_attempt_does_not_end_the_wait_early)
{
    struct sim *sim = scenario_new(5, 1, 1390);
    for (uint32_t i = 0; i < 3; i++) {
        sim_set_other_owner(sim, i, "k", 900);
        sim_pause_server(sim, i);
    }
    struct sim_lock *lock = start_waiter(sim, 0, "k", 1400);
    sim_run(sim, (_i == 0 ? 700 : 499) * SIM_MS);
    sim_heal(sim);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, SIM_S);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("waiting");
    TCase *t = test_add_case(suite, "one client", NULL, NULL);
    tcase_add_loop_test(t, test_waiters_of_one_client_are_served_in_order, 0, 10);
    tcase_add_test(t, test_single_attempt_behind_a_local_holder_is_busy_immediately);
    tcase_add_test(t, test_wait_behind_a_local_holder_times_out);
    tcase_add_test(t, test_outage_does_not_replace_the_results_of_a_lost_lock);
    tcase_add_loop_test(t, test_stalled_attempt_does_not_end_the_wait_early, 0, 2);
    tcase_add_test(t, test_cancelled_waiter_leaves_the_queue);
    tcase_add_loop_test(t, test_first_waiter_moves_to_the_back_after_no_quorum, 0, 10);
    tcase_add_loop_test(t, test_first_waiter_stays_first_after_busy, 0, 10);

    t = test_add_case(suite, "many clients", NULL, NULL);
    tcase_add_loop_test(t, test_local_handovers_yield_to_another_client, 0, 20);
    tcase_add_test(t, test_unlimited_wait_has_bounded_traffic_and_state);
    tcase_add_loop_test(t, test_lock_of_a_dead_holder_is_acquired_at_its_expiry, 0, 10);
    tcase_add_test(t, test_single_attempt_sends_no_pttl);
    tcase_add_loop_test(t, test_no_client_starves_under_contention, 0, 5);
    tcase_add_loop_test(t, test_outage_is_not_reported_as_busy_behind_a_local_waiter, 0, 2);
    return test_run_suite(suite);
}
