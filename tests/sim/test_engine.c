/*
 * Acquire and extend in scripted scenarios: the counted set, quorums and node errors.
 */
#include <string.h>

#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

/*
 * Count the nodes whose last extend returned `reply` or `other_reply`. A naive client without a
 * counted set would compare this number with the quorum.
 */
static uint32_t naive_count(const struct sim *sim, int64_t reply, int64_t other_reply)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < sim->config.n; i++)
        count += sim->servers[i].last_extend == reply || sim->servers[i].last_extend == other_reply;
    return count;
}

/* ---- the counted set ---------------------------------------------------- */

START_TEST(test_extend_reports_lost_after_an_intervening_holder)
{
    struct sim *sim = scenario_new(5, 2, 100 + (uint64_t)_i);
    sim->checks &= ~(uint32_t)SIM_CHECK_EXCLUSIVE; /* a node loses the key */
    for (int i = 3; i < 5; i++) {
        sim_cut(sim, 0, i, false);
        sim_refuse(sim, 0, i, true);
    }
    sim_run(sim, 5 * SIM_MS);
    struct sim_lock *a = sim_lock_now(sim, 0, "k", 2000);
    ck_assert_int_eq(a->result, REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_lock_nodes(sim, a), 0x07);
    sim_delete_key(sim, 0, "k");
    sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY;
    struct sim_lock *b = sim_lock_now(sim, 1, "k", 2000);
    ck_assert_int_eq(b->result, REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_lock_nodes(sim, b), 0x19);
    ck_assert_int_eq(sim_release_now(sim, b), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    sim_refuse(sim, 0, SIM_ALL, false);
    sim_run(sim, 2 * SIM_S / 10);

    ck_assert_int_eq(sim_extend_now(sim, a, 0), REDLOCK_LOST);
    ck_assert(!sim_held(sim, a));
    ck_assert_uint_eq(a->lost, 1);
    sim_run(sim, 20 * SIM_MS);
    /* A client that restored the missing keys and counted them would have kept the lock. */
    ck_assert_uint_ge(naive_count(sim, 1, 0), 3);
    sim_free_lock(sim, a, false);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_grant_discovered_during_a_round_is_not_counted)
{
    struct sim *sim = scenario_new(3, 2, 200 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(2000);
    sim->checks &= ~(uint32_t)(SIM_CHECK_EXCLUSIVE | SIM_CHECK_VALIDITY);
    sim_trigger(sim, 0, 0, SIM_SET, 1, SIM_DELAY_REQUEST);
    struct sim_lock *a = sim_lock_now(sim, 0, "k", 2000);
    ck_assert_int_eq(a->result, REDLOCK_OK);
    ck_assert_uint_eq(a->lease->counted, 0x6);
    sim_run(sim, 101 * SIM_MS); /* the SET to node 0 times out */

    sim_delay(sim, 1, 2, SIM_UP); /* delay B's SET to node 2 */
    struct sim_lock *b = sim_acquire(sim, 1, "k", &config, NULL);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_lock_nodes(sim, b), 0x1);
    sim_trigger(sim, 0, 2, SIM_EXTEND, 1, SIM_DELAY_REPLY);
    ck_assert_int_eq(sim_extend(sim, a, 0), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert(a->running);
    sim_delete_key(sim, 2, "k");
    sim_deliver(sim, 1, 2);
    ck_assert_int_eq(sim_wait(sim, b), REDLOCK_OK);
    ck_assert_uint_eq(sim_lock_nodes(sim, b), 0x5);
    sim_delay(sim, 1, 2, SIM_UP);
    ck_assert_int_eq(sim_release(sim, b), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x6);

    sim_deliver(sim, 0, 0); /* A's SET arrives, followed by its extend */
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_lock_nodes(sim, a), 0x3);
    ck_assert(a->running);
    ck_assert_uint_eq(a->lease->claim->confirmed & 0x1, 0x1);
    sim_deliver(sim, 0, 2);
    ck_assert_int_eq(sim_wait(sim, a), REDLOCK_OK);
    ck_assert_uint_eq(a->lease->counted, 0x6); /* node 0's grant was unknown at the start */

    ck_assert_int_eq(sim_extend_now(sim, a, 0), REDLOCK_LOST);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_ge(naive_count(sim, 1, 1), 2);
    ck_assert(!sim_held(sim, a));
    sim_deliver(sim, 1, 2);
    sim_run(sim, 300 * SIM_MS);
    sim_free_lock(sim, a, false);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    sim_free_lock(sim, b, false);
    scenario_end(sim);
}
END_TEST

START_TEST(test_key_is_not_restored_while_a_set_may_still_arrive)
{
    struct sim *sim = scenario_new(5, 1, 220 + (uint64_t)_i);
    sim_trigger(sim, 0, 0, SIM_SET, 1, SIM_CUT_LATE);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 5000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_run(sim, 50 * SIM_MS); /* connected again */
    for (int k = 0; k < 3; k++) {
        ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
        sim_run(sim, 5 * SIM_MS);
        ck_assert_int_eq(sim->servers[0].last_extend, 0);
        ck_assert_uint_eq(sim_count(sim, 0, SIM_SET), 0);
    }
    sim_deliver(sim, 0, 0);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x1f);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(lock->lease->counted & 0x1, 0); /* counted from the next round on */
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(lock->lease->counted & 0x1, 1);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 500 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

/* ---- acquiring ---------------------------------------------------------- */

START_TEST(test_uncontended_acquire_sends_one_set_per_node)
{
    struct sim *sim = scenario_new(5, 1, 300 + (uint64_t)_i);
    uint64_t before = sim_count(sim, SIM_ALL, SIM_ANY);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 1000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_run(sim, 500 * SIM_MS);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_ANY) - before, 5);
    for (int i = 0; i < 5; i++)
        ck_assert_uint_eq(sim_count(sim, i, SIM_SET), 1);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 500 * SIM_MS);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_ANY) - before, 10);
    ck_assert_uint_eq(sim_stats(sim, 0).requests, 10);
    scenario_end(sim);
}
END_TEST

START_TEST(test_first_acquire_waits_for_connections)
{
    struct sim_config config = sim_defaults(5, 1, scenario_seed(320 + (uint64_t)_i));
    config.latency_max_ns = 40 * SIM_MS;
    struct sim *sim = sim_new(&config);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 10000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, SIM_S);
    scenario_end(sim);
}
END_TEST

START_TEST(test_quorum_includes_nodes_that_were_down_at_startup)
{
    struct sim_config config = sim_defaults(5, 1, scenario_seed(340));
    struct sim *sim = sim_new(&config);
    struct redlock__lease_config lock_config = sim_lock_config(5000);
    lock_config.wait_ms = 3000;
    for (uint32_t i = 2; i < 5; i++) {
        sim_stop_server(sim, i);
        sim_set_other_owner(sim, i, "k", 60000);
    }
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &lock_config, NULL);
    sim_run(sim, 500 * SIM_MS);
    ck_assert(lock->running);
    for (uint32_t i = 2; i < 5; i++)
        sim_start_server(sim, i, true);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_BUSY);
    sim_run(sim, 50 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x1c);
    for (uint32_t i = 2; i < 5; i++)
        ck_assert_str_eq(sim_value(sim, i, "k"), "other-owner");
    sim_free_lock(sim, lock, false);
    scenario_end(sim);
}
END_TEST

START_TEST(test_nothing_is_sent_without_a_reachable_quorum)
{
    struct sim_config config = sim_defaults(5, 1, scenario_seed(345));
    struct sim *sim = sim_new(&config);
    for (uint32_t i = 2; i < 5; i++)
        sim->servers[i].durable = true;
    scenario_connect(sim);
    struct sim_lock *lock = scenario_hold_all(sim, 5000);
    for (uint32_t i = 2; i < 5; i++)
        sim_stop_server(sim, i);
    sim_run(sim, 200 * SIM_MS);
    uint64_t before = sim_count(sim, SIM_ALL, SIM_ANY);
    ck_assert_int_eq(sim_try(sim, 0, "another", 1000), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_NO_QUORUM);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_ANY), before);
    ck_assert_uint_eq(sim_key_nodes(sim, "another"), 0);
    for (uint32_t i = 2; i < 5; i++)
        sim_start_server(sim, i, true);
    sim_run(sim, 1500 * SIM_MS);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_two_failed_nodes_are_tolerated_and_reported)
{
    struct sim *sim = scenario_new(5, 1, 350 + (uint64_t)_i);
    sim_stop_server(sim, 3);
    sim_black_hole(sim, 0, 4, true);
    sim_run(sim, 5 * SIM_MS);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 1000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_run(sim, 60 * SIM_MS);
    ck_assert_int_eq(lock->lease->nodes[3].vote, REDLOCK_VOTE_DOWN);
    ck_assert_str_ne(redlock__lease_vote_text(lock->lease, 3), "");
    ck_assert_int_eq(lock->lease->nodes[4].vote, REDLOCK_VOTE_TIMEOUT);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 50 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k") & 0x7, 0);
    scenario_end(sim);
}
END_TEST

/* A slow node gets its requests after the other nodes. */
START_TEST(test_node_is_slow_until_it_replies_in_time)
{
    struct sim *sim = scenario_new(5, 1, 360 + (uint64_t)_i);
    const struct redlock__engine *engine;
    struct sim_lock *lock;

    sim_run(sim, 5 * SIM_MS);
    engine = sim->clients[0].engine;
    lock = sim_lock_now(sim, 0, "k", 1000);
    ck_assert_uint_eq(redlock__engine_slow_nodes(engine), 0);
    sim_latency(sim, 0, 3, 400 * SIM_MS, 400 * SIM_MS);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    ck_assert_uint_eq(redlock__engine_slow_nodes(engine), 0); /* not timed out yet */
    sim_run(sim, 100 * SIM_MS);
    ck_assert_uint_eq(redlock__engine_slow_nodes(engine), 1 << 3);
    sim_run(sim, SIM_S); /* a late reply does not clear the flag */
    ck_assert_uint_eq(redlock__engine_slow_nodes(engine), 1 << 3);
    sim_latency(sim, 0, 3, SIM_MS / 10, SIM_MS / 2);
    lock = sim_lock_now(sim, 0, "k", 1000);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(redlock__engine_slow_nodes(engine), 0);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_quorum_after_the_ttl_expires_and_is_released)
{
    struct sim_config config = sim_defaults(5, 1, scenario_seed(360 + (uint64_t)_i));
    config.node_timeout_ms = 1000;
    struct sim *sim = scenario_with(&config);
    for (int i = 0; i < 3; i++)
        sim_latency(sim, 0, i, 60 * SIM_MS, 60 * SIM_MS);
    struct redlock__lease_config lock_config = sim_lock_config(100);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &lock_config, NULL);
    while (lock->running) {
        sim_run(sim, SIM_MS);
        ck_assert(!redlock__lease_is_held(lock->lease, sim_clock(&sim->clients[0], sim->now_ns)));
    }
    ck_assert_int_eq(lock->result, REDLOCK_EXPIRED);
    sim_run(sim, 100 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_RELEASE), 5);
    sim_free_lock(sim, lock, false);
    scenario_end(sim);
}
END_TEST

START_TEST(test_validity_counts_from_the_winning_attempt)
{
    struct sim *sim = scenario_new(5, 1, 370 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(300);
    config.wait_ms = 5000;
    for (uint32_t i = 0; i < 5; i++)
        sim_set_other_owner(sim, i, "k", 1000);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    ck_assert_int_ge(sim->now_ns, SIM_S);
    int64_t left_ms =
        redlock__remaining_ms(lock->deadline_ns, sim_clock(&sim->clients[0], sim->now_ns));
    ck_assert_int_ge(left_ms, 300 - redlock__drift_ms(300, 10000) - 2);
    ck_assert_int_eq(lock->deadline_ns, redlock__deadline(lock->lease->round.start_ns, 300, 10000));
    ck_assert_uint_gt(sim_stats(sim, 0).attempts, 1);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_failed_attempt_does_not_block_the_next)
{
    struct sim *sim = scenario_new(5, 1, 380 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(20000);
    config.wait_ms = 2000;
    for (uint32_t i = 2; i < 5; i++)
        sim_set_error(sim, i, SIM_SET, "OOM command not allowed when used memory > 'maxmemory'.");
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, 100 * SIM_MS);
    ck_assert(lock->running);
    ck_assert_int_eq(lock->lease->acquire.last_reason, REDLOCK_NO_QUORUM);
    for (uint32_t i = 2; i < 5; i++)
        sim_set_error(sim, i, SIM_SET, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    ck_assert_uint_eq(sim_lock_nodes(sim, lock) & 0x3, 0x3);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_late_reply_is_not_matched_to_the_next_command)
{
    struct sim *sim = scenario_new(1, 1, 390 + (uint64_t)_i);
    sim_trigger(sim, 0, 0, SIM_SET, 1, SIM_DELAY_REPLY);
    ck_assert_int_eq(sim_try(sim, 0, "k", 1000), REDLOCK_NO_QUORUM); /* the +OK is delayed */
    sim_run(sim, 5 * SIM_MS);
    sim_set_other_owner(sim, 0, "k", 60000);
    struct redlock__lease_config config = sim_lock_config(1000);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, 10 * SIM_MS);
    ck_assert(lock->running);
    sim_deliver(sim, 0, 0); /* +OK, the reply to the release, then nil */
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_BUSY);
    ck_assert_uint_eq(sim_stats(sim, 0).late_replies,
                      1 + (uint64_t)(sim_count(sim, 0, SIM_RELEASE) > 2));
    sim_free_lock(sim, lock, false);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_str_eq(sim_value(sim, 0, "k"), "other-owner");
    scenario_end(sim);
}
END_TEST

START_TEST(test_even_split_is_busy_and_leaves_no_keys)
{
    uint32_t n = _i % 2 == 0 ? 2 : 4;
    struct sim *sim = scenario_new(n, 1, 400 + (uint64_t)_i);
    for (uint32_t i = 0; i < n / 2; i++)
        sim_set_other_owner(sim, i, "k", 60000);
    ck_assert_int_eq(sim_try(sim, 0, "k", 1000), REDLOCK_BUSY);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), (UINT32_C(1) << (n / 2)) - 1);
    scenario_end(sim);
}
END_TEST

START_TEST(test_higher_quorum_is_honoured)
{
    struct sim_config config = sim_defaults(5, 1, scenario_seed(410));
    config.quorum = 4;
    struct sim *sim = scenario_with(&config);
    sim_set_other_owner(sim, 0, "k", 60000);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 1000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_set_other_owner(sim, 1, "k", 60000);
    ck_assert_int_eq(sim_try(sim, 0, "k", 1000), REDLOCK_BUSY);
    sim_run(sim, 50 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* ---- node errors -------------------------------------------------------- */

static const char *const error_replies[] = {
    "MISCONF Errors writing to the AOF file: No space left on device",
    "OOM command not allowed when used memory > 'maxmemory'.",
    "LOADING Redis is loading the dataset in memory",
    "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
    "READONLY You can't write against a read only replica.",
    "NOAUTH Authentication required.",
    "NOPERM this user has no permissions to run the 'set' command",
    "WRONGTYPE Operation against a key holding the wrong kind of value",
    "MOVED 3999 127.0.0.1:6381",
    "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
    "NOREPLICAS Not enough good replicas to write.",
    "ERR max number of clients reached",
    "OK", /* "-OK" is still an error */
};
enum {
    ERROR_REPLIES = sizeof(error_replies) / sizeof(error_replies[0])
};

START_TEST(test_errors_from_a_minority_are_tolerated_and_reported)
{
    struct sim *sim = scenario_new(5, 1, 500 + (uint64_t)_i);
    for (uint32_t i = 0; i < 2; i++)
        for (int c = (int)SIM_SET; c <= (int)SIM_RELEASE; c++)
            sim_set_error(sim, i, (enum sim_command)c, error_replies[_i]);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 1000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    sim_run(sim, 5 * SIM_MS);
    for (uint32_t i = 0; i < 2; i++) {
        bool reconnects = strncmp(error_replies[_i], "NOAUTH", 6) == 0;

        ck_assert_int_eq(lock->lease->nodes[i].vote,
                         reconnects ? REDLOCK_VOTE_DOWN : REDLOCK_VOTE_ERROR);
        ck_assert_str_eq(redlock__lease_vote_text(lock->lease, i), error_replies[_i]);
    }
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_errors_from_a_majority_give_no_quorum)
{
    struct sim *sim = scenario_new(5, 1, 520 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 2000);
    for (uint32_t i = 0; i < 3; i++)
        for (int c = (int)SIM_SET; c <= (int)SIM_RELEASE; c++)
            sim_set_error(sim, i, (enum sim_command)c, error_replies[_i]);
    ck_assert_int_eq(sim_try(sim, 0, "other", 1000), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_NO_QUORUM);
    ck_assert(sim_held(sim, lock));
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_NO_QUORUM);
    for (uint32_t i = 0; i < 3; i++)
        sim_set_error(sim, i, SIM_ANY, NULL);
    sim_run(sim, 500 * SIM_MS); /* the refused release is retried */
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_handshake_error_is_reported_with_the_server_text)
{
    struct sim_config config = sim_defaults(3, 1, scenario_seed(540));
    struct sim *sim = sim_new(&config);
    sim_set_error(sim, 0, SIM_ANY, "ERR max number of clients reached");
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 1000);
    ck_assert_int_eq(lock->result, REDLOCK_OK);
    ck_assert_int_eq(lock->lease->nodes[0].vote, REDLOCK_VOTE_DOWN);
    ck_assert_ptr_nonnull(
        strstr(redlock__lease_vote_text(lock->lease, 0), "max number of clients"));
    sim_run(sim, 700 * SIM_MS);
    ck_assert_uint_lt(sim_count(sim, 0, SIM_SETNAME), 12); /* reconnects back off */
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

START_TEST(test_wrong_password_is_reported_for_each_node)
{
    struct sim_config config = sim_defaults(3, 1, scenario_seed(550));
    config.password = "secret";
    struct sim *sim = sim_new(&config);
    for (uint32_t i = 0; i < 3; i++)
        sim->servers[i].password = "another";
    struct redlock__lease_config lock_config = sim_lock_config(1000);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &lock_config, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(lock->lease, i), "WRONGPASS"));
    sim_free_lock(sim, lock, false);
    scenario_end(sim);
}
END_TEST

START_TEST(test_key_of_another_type_is_busy)
{
    struct sim *sim = scenario_new(5, 1, 560);
    for (uint32_t i = 0; i < 5; i++)
        sim_server_set(&sim->servers[i], "k", "list", 0, sim->now_ns)->other_type = true;
    ck_assert_int_eq(sim_try(sim, 0, "k", 1000), REDLOCK_BUSY);
    sim_run(sim, 200 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0x1f);
    scenario_end(sim);
}
END_TEST

/*
 * An extend with a short TTL is delayed and its connections fail. A longer extend succeeds on
 * new connections. When the first extend finally arrives, it must not shorten the keys' TTL.
 */
START_TEST(test_late_extend_does_not_shorten_the_ttl)
{
    struct sim *sim = scenario_new(3, 2, (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 5000), *other;
    for (int i = 0; i < 3; i++)
        sim_trigger(sim, 0, i, SIM_EXTEND, 1, SIM_CUT_LATE);
    ck_assert_int_eq(sim_extend_now(sim, lock, 500), REDLOCK_OK); /* repeated after the reset */
    sim_run(sim, 100 * SIM_MS);
    ck_assert_int_eq(sim_extend_now(sim, lock, 5000), REDLOCK_OK);
    for (uint32_t i = 0; i < 3; i++)
        sim->servers[i].last_extend = 0;
    sim_deliver(sim, 0, SIM_ALL);
    sim_run(sim, SIM_S);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_int_eq(sim->servers[i].last_extend, 1); /* the late extend found the key */
    ck_assert(sim_held(sim, lock));
    other = sim_lock_now(sim, 1, "k", 1000);
    ck_assert_int_eq(other->result, REDLOCK_BUSY);
    scenario_end(sim);
}
END_TEST

START_TEST(test_statistics_add_up_waits_and_holds)
{
    struct sim *sim = scenario_new(1, 1, 395);
    struct redlock__lease_config config = sim_lock_config(60000);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 60000);

    config.wait_ms = 2000;
    (void)sim_wait(sim, sim_acquire(sim, 0, "k", &config, NULL));
    sim_run(sim, 3000 * SIM_MS);
    ck_assert_uint_eq(sim_stats(sim, 0).holds, 0);
    ck_assert_int_eq(sim_try(sim, 0, "k", 60000), REDLOCK_BUSY); /* ends without a request */
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    ck_assert_uint_eq(sim_stats(sim, 0).waits, 3);
    ck_assert_uint_eq(sim_stats(sim, 0).wait_us / 100000, 20);
    ck_assert_uint_eq(sim_stats(sim, 0).holds, 1);
    ck_assert_uint_eq(sim_stats(sim, 0).hold_us / 100000, 50);
    scenario_end(sim);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("engine");
    TCase *t = test_add_case(suite, "counted set", NULL, NULL);
    tcase_add_loop_test(t, test_extend_reports_lost_after_an_intervening_holder, 0, 20);
    tcase_add_loop_test(t, test_grant_discovered_during_a_round_is_not_counted, 0, 20);

    tcase_add_loop_test(t, test_late_extend_does_not_shorten_the_ttl, 0, 10);
    tcase_add_loop_test(t, test_key_is_not_restored_while_a_set_may_still_arrive, 0, 10);

    t = test_add_case(suite, "acquiring", NULL, NULL);
    tcase_add_loop_test(t, test_uncontended_acquire_sends_one_set_per_node, 0, 10);
    tcase_add_test(t, test_statistics_add_up_waits_and_holds);
    tcase_add_loop_test(t, test_first_acquire_waits_for_connections, 0, 20);
    tcase_add_test(t, test_quorum_includes_nodes_that_were_down_at_startup);
    tcase_add_test(t, test_nothing_is_sent_without_a_reachable_quorum);
    tcase_add_loop_test(t, test_two_failed_nodes_are_tolerated_and_reported, 0, 10);
    tcase_add_loop_test(t, test_node_is_slow_until_it_replies_in_time, 0, 10);
    tcase_add_loop_test(t, test_quorum_after_the_ttl_expires_and_is_released, 0, 10);
    tcase_add_loop_test(t, test_validity_counts_from_the_winning_attempt, 0, 10);
    tcase_add_loop_test(t, test_failed_attempt_does_not_block_the_next, 0, 10);
    tcase_add_loop_test(t, test_late_reply_is_not_matched_to_the_next_command, 0, 10);
    tcase_add_loop_test(t, test_even_split_is_busy_and_leaves_no_keys, 0, 10);
    tcase_add_test(t, test_higher_quorum_is_honoured);

    t = test_add_case(suite, "node errors", NULL, NULL);
    tcase_add_loop_test(t, test_errors_from_a_minority_are_tolerated_and_reported, 0,
                        ERROR_REPLIES);
    tcase_add_loop_test(t, test_errors_from_a_majority_give_no_quorum, 0, ERROR_REPLIES);
    tcase_add_test(t, test_handshake_error_is_reported_with_the_server_text);
    tcase_add_test(t, test_wrong_password_is_reported_for_each_node);
    tcase_add_test(t, test_key_of_another_type_is_busy);
    return test_run_suite(suite);
}
