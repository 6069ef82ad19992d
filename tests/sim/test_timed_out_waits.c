/*
 * The cause and the per-node results of a wait that runs out, mostly during an attempt.
 */
#include <string.h>

#include "scenario.h"
#include "support.h"

enum {
    TTL_MS = 10000 /* gives a node timeout of 500 ms */
};

#define OOM "OOM command not allowed"
#define MISCONF "MISCONF unable to persist to disk"

static struct sim_lock *start_waiter(struct sim *sim, int64_t wait_ms)
{
    struct redlock__lease_config config = sim_lock_config(TTL_MS);

    config.wait_ms = wait_ms;
    return sim_acquire(sim, 0, "k", &config, NULL);
}

/* Run until the wait ends, which must be in the lease state `state`, and return its cause. */
static int await_timeout(struct sim *sim, struct sim_lock *lock, enum redlock__lease_state state)
{
    enum redlock__lease_state last_state = REDLOCK__LEASE_ENDED;
    redlock_error error;

    while (lock->running) {
        last_state = lock->lease->state;
        ck_assert(sim_step(sim, sim->now_ns + 10 * SIM_S));
    }
    ck_assert_int_eq(last_state, state);
    ck_assert_int_eq(sim_explain_acquire(sim, lock, &error), REDLOCK_TIMED_OUT);
    return error.cause;
}

/* Run until an attempt of the waiter has begun and failed. */
static void await_failed_attempt(struct sim *sim, const struct sim_lock *lock)
{
    uint32_t round_no = lock->lease->round_no;

    while (lock->lease->round_no == round_no || lock->lease->state != REDLOCK__LEASE_WAITING)
        ck_assert(lock->running && sim_step(sim, sim->now_ns + SIM_S));
}

static void heal_and_end(struct sim *sim)
{
    sim_heal(sim);
    sim_run(sim, 2 * TTL_MS * SIM_MS);
    scenario_end(sim);
}

/* The server changes its error, and then hangs. In case 1 that leaves no time for an attempt. */
START_TEST(test_wait_reports_the_latest_complete_attempt)
{
    struct sim *sim = scenario_new(1, 1, 1);
    struct sim_lock *lock;

    sim_set_error(sim, 0, SIM_SET, MISCONF);
    lock = start_waiter(sim, 400);
    await_failed_attempt(sim, lock);
    sim_set_error(sim, 0, SIM_SET, OOM);
    await_failed_attempt(sim, lock);
    sim_pause_server(sim, 0);
    if (_i == 1) {
        sim_pause_client(sim, 0);
        sim_run(sim, SIM_S);
        sim_resume_client(sim, 0);
        ck_assert_int_eq(lock->result, REDLOCK_NO_QUORUM);
    } else {
        ck_assert_int_eq(await_timeout(sim, lock, REDLOCK__LEASE_ACQUIRING), REDLOCK_NO_QUORUM);
    }
    ck_assert_int_eq(lock->lease->nodes[0].vote, REDLOCK_VOTE_ERROR);
    ck_assert_int_eq(lock->lease->nodes[0].refusal, REDLOCK_REFUSAL_OUT_OF_MEMORY);
    ck_assert_int_gt(lock->lease->nodes[0].elapsed_us, 0);
    ck_assert_str_eq(redlock__lease_vote_text(lock->lease, 0), OOM);
    heal_and_end(sim);
}
END_TEST

/* One of five nodes denies the key. Its permission would complete a quorum while two nodes hang,
 * but not while three do. */
START_TEST(test_hung_nodes_do_not_look_healthy_in_an_interrupted_attempt)
{
    struct sim *sim = scenario_new(5, 1, 2);
    struct sim_lock *lock;

    sim_set_error(sim, 0, SIM_SET, "NOPERM no permissions to access a key");
    for (int i = 1; i <= _i; i++)
        sim_pause_server(sim, (uint32_t)i);
    lock = start_waiter(sim, 900);
    ck_assert_int_eq(await_timeout(sim, lock, REDLOCK__LEASE_ACQUIRING),
                     _i == 2 ? REDLOCK_ERR_AUTH : REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, 2);
    ck_assert_int_eq(lock->lease->nodes[1].vote, REDLOCK_VOTE_TIMEOUT);
    heal_and_end(sim);
}
END_TEST

/* The waiter meets an outage and then an owner. Its last attempt gets no reply. */
START_TEST(test_outage_is_forgotten_once_an_owner_is_seen)
{
    struct sim *sim = scenario_new(1, 1, 3);
    struct sim_lock *lock;

    sim_set_error(sim, 0, SIM_SET, OOM);
    lock = start_waiter(sim, 400);
    await_failed_attempt(sim, lock);
    sim_heal(sim);
    sim_set_other_owner(sim, 0, "k", 200);
    await_failed_attempt(sim, lock);
    sim_trigger(sim, 0, 0, SIM_SET, 1, SIM_DELAY_REQUEST);
    ck_assert_int_eq(await_timeout(sim, lock, REDLOCK__LEASE_ACQUIRING), REDLOCK_BUSY);
    ck_assert_int_eq(lock->lease->nodes[0].vote, REDLOCK_VOTE_NONE);
    heal_and_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("timed-out waits");
    TCase *t = test_add_case(suite, "outages", NULL, NULL);

    tcase_add_loop_test(t, test_wait_reports_the_latest_complete_attempt, 0, 2);
    tcase_add_loop_test(t, test_hung_nodes_do_not_look_healthy_in_an_interrupted_attempt, 2, 4);
    tcase_add_test(t, test_outage_is_forgotten_once_an_owner_is_seen);
    return test_run_suite(suite);
}
