/*
 * The end of a lease: when its keys are deleted, and which reason the application gets.
 */
#include <string.h>

#include "scenario.h"
#include "support.h"

enum {
    ALL_NODES = 0x1f,
    TTL_MS = 4000
};

/* Acquire a lock and run until its minimum validity is reached, 3 s before the deadline. */
static struct sim_lock *run_below_min_validity(struct sim *sim)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    config.min_validity_ms = 3000;
    lock = sim_acquire(sim, 0, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(lock->lost, 1);
    return lock;
}

/* Check that `nodes` keep the key until the reported deadline and that the client then deletes it.
 */
static void assert_deleted_at_deadline(struct sim *sim, const struct sim_lock *lock, uint32_t nodes)
{
    sim_run(sim, sim_instant(&sim->clients[0], lock->deadline_ns) - sim->now_ns);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), nodes);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
}

static void delete_key_on_majority(struct sim *sim)
{
    for (uint32_t i = 0; i < 3; i++)
        sim_delete_key(sim, i, "k");
}

START_TEST(test_keys_outlive_the_minimum_validity)
{
    struct sim *sim = scenario_new(5, 2, 1);
    struct sim_lock *lock = run_below_min_validity(sim);

    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_BUSY);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_BUSY);
    assert_deleted_at_deadline(sim, lock, ALL_NODES);
    scenario_end(sim);
}
END_TEST

START_TEST(test_remaining_keys_outlive_the_loss_of_the_quorum)
{
    struct sim *sim = scenario_new(5, 1, 2);
    struct sim_lock *lock = scenario_hold_all(sim, TTL_MS);

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the test deletes keys */
    delete_key_on_majority(sim);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_LOST);
    assert_deleted_at_deadline(sim, lock, 0x18);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_LOST);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_of_a_lost_lock_deletes_its_keys_at_once)
{
    struct sim *sim = scenario_new(5, 2, 3);
    struct sim_lock *lock = run_below_min_validity(sim);

    ck_assert_int_eq(sim_release(sim, lock), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_EXPIRED);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_int_eq(sim_try(sim, 1, "k", TTL_MS), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* The two stopped nodes stay in the counted set after their keys have expired. */
START_TEST(test_missing_key_is_lost_even_if_expired_nodes_are_counted)
{
    struct sim *sim = scenario_new(5, 1, 5);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, TTL_MS);

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY;
    sim_run(sim, 100 * SIM_MS);
    sim_stop_server(sim, 0);
    sim_stop_server(sim, 1);
    sim_run(sim, 2 * TTL_MS * SIM_MS);
    sim_delete_key(sim, 2, "k");
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_LOST);
    sim_run(sim, 2 * TTL_MS * SIM_MS);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_LOST);
    scenario_end(sim);
}
END_TEST

/* Nodes 3 and 4 never granted the lock, so only the last reply can show that it was lost. */
START_TEST(test_release_reports_a_loss_only_if_a_granted_key_is_missing)
{
    bool key_is_missing = _i == 1;
    struct sim *sim = scenario_new(5, 1, 1);
    struct sim_lock *lock;

    sim_set_other_owner(sim, 3, "k", 1000);
    sim_set_other_owner(sim, 4, "k", 1000);
    lock = sim_lock_now(sim, 0, "k", 5000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    sim_refuse(sim, 0, 0, true);
    sim_cut(sim, 0, 0, false);
    sim_latency(sim, 0, 2, 10 * SIM_MS, 10 * SIM_MS);
    ck_assert_int_eq(sim_release(sim, lock), REDLOCK_OK);
    if (key_is_missing)
        sim_delete_key(sim, 2, "k");
    ck_assert_int_eq(sim_wait(sim, lock), key_is_missing ? REDLOCK_LOST : REDLOCK_NO_QUORUM);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_during_an_acquire_lets_the_next_waiter_proceed)
{
    struct sim *sim = scenario_new(5, 1, 1);
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);

    ck_assert_int_eq(sim_release(sim, lock), REDLOCK_ERR_STATE);
    ck_assert_int_eq(sim_try(sim, 0, "k", TTL_MS), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* Start acquiring "k" with renewal and a minimum hold, and wait for the result. */
static struct sim_lock *acquire_with_min_hold(struct sim *sim, int64_t min_hold_ms)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    struct sim_lock *lock;

    config.min_hold_ms = min_hold_ms;
    config.renew = true;
    lock = sim_acquire(sim, 0, "k", &config, NULL);
    (void)sim_wait(sim, lock);
    return lock;
}

/* Check that the key disappears from `nodes` within 10 ms after end_ns. */
static void assert_kept_until(struct sim *sim, int64_t end_ns, uint32_t nodes)
{
    sim_run(sim, end_ns - sim->now_ns);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), nodes);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
}

/* The minimum is below or above the TTL. Node 0 receives its release only after a reconnect. */
START_TEST(test_min_hold_counts_from_the_acquire)
{
    int64_t min_hold_ms = _i == 0 ? TTL_MS - 100 : 3 * TTL_MS;
    struct sim *sim = scenario_new(5, 1, 1);
    struct sim_lock *lock = acquire_with_min_hold(sim, min_hold_ms);
    int64_t end_ns = sim->now_ns + min_hold_ms * SIM_MS;

    sim_run(sim, TTL_MS / 2 * SIM_MS);
    sim_refuse(sim, 0, 0, true);
    sim_cut(sim, 0, 0, false);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 200 * SIM_MS);
    sim_refuse(sim, 0, 0, false);
    assert_kept_until(sim, end_ns, ALL_NODES);
    scenario_end(sim);
}
END_TEST

/* The server has native commands or not, and another owner has taken the key or not. */
START_TEST(test_repeated_release_recognizes_only_its_own_min_hold)
{
    struct sim_config config = sim_defaults(1, 1, 1);
    bool is_taken = _i / 2 != 0;
    struct sim_lock *lock;
    struct sim *sim;

    config.native = sim_server_kind(_i % 2 != 0 ? 3 : 0);
    sim = scenario_with(&config);
    lock = acquire_with_min_hold(sim, 1000);
    if (is_taken)
        sim_set_other_owner(sim, 0, "k", 0);
    sim_trigger(sim, 0, 0, SIM_ANY, 1, SIM_CUT_AT_REPLY);
    ck_assert_int_eq(sim_release(sim, lock), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(lock->lease->nodes[0].vote,
                     is_taken ? REDLOCK_VOTE_OTHER_OWNER : REDLOCK_VOTE_OURS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_min_hold_applies_to_a_lost_lock)
{
    struct sim *sim = scenario_new(5, 1, 1);
    struct sim_lock *lock = acquire_with_min_hold(sim, 1000);
    int64_t end_ns = sim->now_ns + SIM_S;

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY;
    sim_run(sim, 10 * SIM_MS);
    delete_key_on_majority(sim);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_LOST);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_LOST);
    assert_kept_until(sim, end_ns, 0x18);
    scenario_end(sim);
}
END_TEST

/* The waiter belongs to the holder's client or to another one. */
START_TEST(test_waiter_acquires_when_the_min_hold_ends)
{
    struct sim *sim = scenario_new(5, 2, 1);
    struct sim_lock *waiter, *lock = acquire_with_min_hold(sim, 1000);
    struct redlock__lease_config config = sim_lock_config(TTL_MS);
    int64_t end_ns = sim->now_ns + SIM_S;

    config.wait_ms = TTL_MS;
    waiter = sim_acquire(sim, (uint32_t)_i, "k", &config, NULL);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, waiter), REDLOCK_OK);
    ck_assert_int_ge(sim->now_ns, end_ns);
    ck_assert_int_le(sim->now_ns, end_ns + config.poll_ms * SIM_MS);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

START_TEST(test_late_release_and_failed_attempt_ignore_the_min_hold)
{
    struct sim *sim = scenario_new(5, 1, 1);
    struct sim_lock *lock = acquire_with_min_hold(sim, 1000);

    sim_run(sim, SIM_S);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    for (uint32_t i = 0; i < 3; i++)
        sim_set_other_owner(sim, i, "k", TTL_MS);
    ck_assert_int_eq(acquire_with_min_hold(sim, 1000)->result, REDLOCK_BUSY);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x07);
    scenario_end(sim);
}
END_TEST

/* Read a lock's key on every node, as redlock_verify() does first. */
static struct redlock__inspection *inspect_lock(struct sim *sim, struct sim_lock *lock)
{
    struct sim_client *client = &sim->clients[lock->client];
    struct redlock__inspection *inspection;
    int rc = redlock__engine_inspect(client->engine, lock->key, strlen(lock->key),
                                     sim_clock(client, sim->now_ns), &inspection);

    ck_assert_int_eq(rc, REDLOCK_OK);
    sim_drive(sim, lock->client);
    sim_run(sim, 600 * SIM_MS);
    ck_assert(inspection->started && inspection->pending == 0);
    return inspection;
}

/* Return the result of redlock_verify() for the replies in `inspection`, and free that. */
static int judge_lock(struct sim *sim, struct sim_lock *lock,
                      struct redlock__inspection *inspection)
{
    struct sim_client *client = &sim->clients[lock->client];
    int rc = redlock__engine_verify(client->engine, lock->lease, inspection,
                                    sim_clock(client, sim->now_ns));

    redlock__engine_free_inspection(client->engine, inspection);
    sim_drive(sim, lock->client);
    return rc;
}

static int verify_lock(struct sim *sim, struct sim_lock *lock)
{
    return judge_lock(sim, lock, inspect_lock(sim, lock));
}

START_TEST(test_verify_ends_the_lock_only_if_its_keys_are_gone)
{
    struct sim *sim = scenario_new(3, 1, 1);
    struct sim_lock *lock = scenario_hold_all(sim, 10000);

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the test deletes keys */
    sim_delete_key(sim, 0, "k");
    ck_assert_int_eq(verify_lock(sim, lock), REDLOCK_OK);
    sim_pause_server(sim, 1);
    ck_assert_int_eq(verify_lock(sim, lock), REDLOCK_NO_QUORUM);
    ck_assert(sim_held(sim, lock));
    sim_resume_server(sim, 1);
    sim_delete_key(sim, 1, "k");
    if (_i == 1)
        sim_set_other_owner(sim, 1, "k", 0);
    ck_assert_int_eq(verify_lock(sim, lock), REDLOCK_LOST);
    ck_assert(!sim_held(sim, lock));
    ck_assert_uint_eq(lock->lost, 1);
    ck_assert_int_eq(lock->lease->loss,
                     _i == 1 ? REDLOCK__LOSS_OTHER_OWNER : REDLOCK__LOSS_MISSING_KEY);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_LOST);
    sim_run(sim, 10 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* Two nodes have the key at every moment, but the replies show it on only one that still counts. */
START_TEST(test_verify_keeps_a_lock_that_was_renewed_after_the_replies)
{
    struct sim *sim = scenario_new(3, 1, 1);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 10000);
    struct redlock__inspection *inspection;

    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY; /* the test deletes keys */
    sim_run(sim, 10 * SIM_MS);
    sim_delete_key(sim, 0, "k");
    inspection = inspect_lock(sim, lock);
    sim_run(sim, 10000 * SIM_MS);
    sim_delete_key(sim, 1, "k");
    sim_set_other_owner(sim, 1, "k", 0);
    sim_run(sim, 5000 * SIM_MS);
    ck_assert_int_eq(judge_lock(sim, lock, inspection), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(verify_lock(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lease end");
    TCase *tcase = test_add_case(suite, "lease end", NULL, NULL);

    tcase_add_test(tcase, test_keys_outlive_the_minimum_validity);
    tcase_add_test(tcase, test_remaining_keys_outlive_the_loss_of_the_quorum);
    tcase_add_test(tcase, test_release_of_a_lost_lock_deletes_its_keys_at_once);
    tcase_add_test(tcase, test_missing_key_is_lost_even_if_expired_nodes_are_counted);
    tcase_add_loop_test(tcase, test_release_reports_a_loss_only_if_a_granted_key_is_missing, 0, 2);
    tcase_add_test(tcase, test_release_during_an_acquire_lets_the_next_waiter_proceed);
    tcase_add_loop_test(tcase, test_min_hold_counts_from_the_acquire, 0, 2);
    tcase_add_loop_test(tcase, test_repeated_release_recognizes_only_its_own_min_hold, 0, 4);
    tcase_add_test(tcase, test_min_hold_applies_to_a_lost_lock);
    tcase_add_loop_test(tcase, test_waiter_acquires_when_the_min_hold_ends, 0, 2);
    tcase_add_test(tcase, test_late_release_and_failed_attempt_ignore_the_min_hold);
    tcase_add_loop_test(tcase, test_verify_ends_the_lock_only_if_its_keys_are_gone, 0, 2);
    tcase_add_test(tcase, test_verify_keeps_a_lock_that_was_renewed_after_the_replies);
    return test_run_suite(suite);
}
