/*
 * Waiting for a lock held by another Redlock library. Such a holder sends no wake-up, so the waiter
 * has to notice the release by polling.
 */
#include "scenario.h"
#include "support.h"
#include "util/arith.h"

enum {
    NODES = 5,
    TTL_MS = 60000,
    RUNS = 100
};

/* Create a simulation in which another library holds "k". Timers fire up to 2 ms late. */
static struct sim *create_held_lock(uint64_t seed)
{
    struct sim_config config = sim_defaults(NODES, 1, seed);
    struct sim *sim;

    config.lateness_ns = 2 * SIM_MS;
    sim = scenario_with(&config);
    for (uint32_t i = 0; i < NODES; i++)
        sim_set_other_owner(sim, i, "k", TTL_MS);
    return sim;
}

static struct redlock__lease_config default_wait(int64_t wait_ms)
{
    struct redlock__lease_config config = sim_lock_config(10000);

    config.wait_ms = wait_ms;
    config.poll_ms = 150;
    return config;
}

/* Release the other library's lock after `hold_ms`. Return the waiter's delay in nanoseconds. */
static int64_t measure_handover(uint64_t seed, const struct redlock__lease_config *config,
                                int64_t hold_ms)
{
    struct sim *sim = create_held_lock(seed);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", config, NULL);
    int64_t released_ns, delay_ns;

    sim_run(sim, hold_ms * SIM_MS);
    for (uint32_t i = 0; i < NODES; i++)
        sim_delete_key(sim, i, "k");
    released_ns = sim->now_ns;
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    delay_ns = sim->now_ns - released_ns;
    scenario_release_and_end(sim, lock);
    return delay_ns;
}

/* A release is noticed within the longest backoff or half of the wait, and within a second. */
START_TEST(test_handover_delay_grows_with_the_wait_up_to_a_second)
{
    struct redlock__lease_config config = default_wait(REDLOCK_WAIT_FOREVER);

    for (int64_t run = 0; run < RUNS; run++) {
        int64_t hold_ms = 5 + run * run;
        int64_t poll_ms = redlock__max(config.poll_ms, redlock__min(hold_ms / 2, 1000));

        ck_assert_int_lt(measure_handover((uint64_t)run, &config, hold_ms),
                         (poll_ms + 10) * SIM_MS);
    }
}
END_TEST

/* The first poll also finds a release that came before the waiter had joined the queue. */
START_TEST(test_first_polls_are_early_whatever_the_longest_delay)
{
    struct redlock__lease_config config = default_wait(REDLOCK_WAIT_FOREVER);

    config.poll_ms = 60000;
    ck_assert_int_lt(measure_handover(1, &config, 5), 30 * SIM_MS);
    ck_assert_int_lt(measure_handover(1, &config, 300), 330 * SIM_MS);
}
END_TEST

START_TEST(test_final_attempt_survives_a_late_timer)
{
    struct redlock__lease_config config = default_wait(3000);

    for (uint64_t run = 0; run < RUNS; run++)
        (void)measure_handover(run, &config, config.wait_ms - 15);
}
END_TEST

START_TEST(test_final_attempt_cuts_a_long_backoff_short)
{
    struct redlock__lease_config config = default_wait(3000);

    config.poll_ms = 2000;
    (void)measure_handover(1, &config, config.wait_ms - 15);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("other_libraries");
    TCase *tcase = test_add_case(suite, "waiting", NULL, NULL);

    tcase_add_test(tcase, test_handover_delay_grows_with_the_wait_up_to_a_second);
    tcase_add_test(tcase, test_first_polls_are_early_whatever_the_longest_delay);
    tcase_add_test(tcase, test_final_attempt_survives_a_late_timer);
    tcase_add_test(tcase, test_final_attempt_cuts_a_long_backoff_short);
    return test_run_suite(suite);
}
