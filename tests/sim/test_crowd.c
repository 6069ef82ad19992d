/*
 * Many clients take turns with one key, on five nodes.
 */
#include "scenario.h"
#include "support.h"

enum {
    NODES = 5,
    CYCLES_PER_S = 200 /* a release, a wake-up, an acquire and a hold of 1 ms take 5 ms */
};

static uint64_t acquisitions;

static void start_turn(struct sim *sim, uint32_t client)
{
    struct redlock__lease_config config = sim_lock_config(10000);

    config.wait_ms = REDLOCK_WAIT_FOREVER;
    config.poll_ms = 150;
    ck_assert_ptr_nonnull(sim_acquire(sim, client, "k", &config, NULL));
}

static void end_turn(struct sim *sim, void *lock)
{
    ck_assert_int_eq(sim_release(sim, lock), REDLOCK_OK);
}

static void queue_again(struct sim *sim, void *context)
{
    struct sim_lock *lock = context;
    uint32_t client = lock->client;

    sim_free_lock(sim, lock, false);
    start_turn(sim, client);
}

static void on_event(struct sim *sim, struct sim_lock *lock, redlock_event event)
{
    ck_assert_int_eq(event, REDLOCK_EVENT_DONE);
    if (lock->releasing) {
        sim_at(sim, 0, queue_again, lock);
    } else {
        acquisitions++;
        sim_at(sim, SIM_MS, end_turn, lock);
    }
}

static struct sim *start_crowd(uint32_t clients, int64_t latency_ns, int64_t jitter_ns,
                               uint64_t seed)
{
    struct sim_config config = sim_defaults(NODES, clients, seed);
    struct sim *sim;

    config.latency_min_ns = latency_ns;
    config.latency_max_ns = latency_ns + jitter_ns;
    sim = scenario_with(&config);
    sim->on_event = on_event;
    for (uint32_t i = 0; i < clients; i++)
        start_turn(sim, i);
    return sim;
}

static void end_crowd(struct sim *sim)
{
    ck_assert_pstr_eq(sim_violation(sim), NULL);
    sim_free(sim);
}

/* With jitter, a turn takes long enough to come that the queued clients poll. */
START_TEST(test_acquisition_among_a_hundred_clients_costs_at_most_32_commands)
{
    struct sim *sim = start_crowd(100, SIM_MS, _i * SIM_MS, 1);
    uint64_t commands;

    sim_run(sim, SIM_S); /* The clients begin with an attempt each. */
    commands = scenario_count_commands(sim);
    acquisitions = 0;
    sim_run(sim, 5 * SIM_S);
    ck_assert_uint_le((scenario_count_commands(sim) - commands) / acquisitions, 32);
    if (_i == 0)
        ck_assert_uint_ge(acquisitions, 5 * CYCLES_PER_S - 5);
    end_crowd(sim);
}
END_TEST

/* An attempt outlasts the default backoff. Without a conflict, about 60 turns would fit. */
START_TEST(test_distant_clients_do_not_keep_splitting_the_vote)
{
    struct sim *sim = start_crowd(30, 50 * SIM_MS, 50 * SIM_MS, (uint64_t)_i);

    acquisitions = 0;
    sim_run(sim, 20 * SIM_S);
    ck_assert_uint_ge(acquisitions, 40);
    end_crowd(sim);
}
END_TEST

static bool key_is_free(struct sim *sim, void *context)
{
    (void)context;
    return sim_key_nodes(sim, "k") == 0;
}

static bool key_was_acquired(struct sim *sim, void *context)
{
    (void)sim;
    (void)context;
    return acquisitions > 0;
}

/* The other library overtakes a client that was woken, and sends no wake-up itself. */
START_TEST(test_handover_from_another_library_takes_one_ordinary_poll)
{
    struct sim *sim = start_crowd(4, SIM_MS, 0, (uint64_t)_i);

    sim_run(sim, 500 * SIM_MS);
    ck_assert(sim_run_until(sim, key_is_free, NULL, SIM_S));
    for (uint32_t i = 0; i < NODES; i++)
        sim_set_other_owner(sim, i, "k", 60000);
    sim_run(sim, (100 + 200 * _i) * SIM_MS);
    for (uint32_t i = 0; i < NODES; i++)
        sim_delete_key(sim, i, "k");
    acquisitions = 0;
    ck_assert(sim_run_until(sim, key_was_acquired, NULL, SCENARIO_POLL_NS));
    end_crowd(sim);
}
END_TEST

/* The two probes of a poll, and an attempt, take 70 ms each. */
START_TEST(test_distant_waiter_keeps_polling_for_another_library)
{
    struct sim *sim = start_crowd(1, 35 * SIM_MS, 0, (uint64_t)_i);

    for (uint32_t i = 0; i < NODES; i++)
        sim_set_other_owner(sim, i, "k", 60000);
    sim_run(sim, (5000 + 130 * _i) * SIM_MS);
    for (uint32_t i = 0; i < NODES; i++)
        sim_delete_key(sim, i, "k");
    acquisitions = 0;
    ck_assert(sim_run_until(sim, key_was_acquired, NULL, SCENARIO_POLL_NS + 7 * 35 * SIM_MS));
    end_crowd(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("crowd");
    TCase *tcase = test_add_case(suite, "one key", NULL, NULL);

    tcase_add_loop_test(tcase, test_acquisition_among_a_hundred_clients_costs_at_most_32_commands,
                        0, 2);
    tcase_add_loop_test(tcase, test_handover_from_another_library_takes_one_ordinary_poll, 0, 20);
    tcase_add_loop_test(tcase, test_distant_clients_do_not_keep_splitting_the_vote, 0, 3);
    tcase_add_loop_test(tcase, test_distant_waiter_keeps_polling_for_another_library, 0, 5);
    return test_run_suite(suite);
}
