/*
 * Probing with PTTL. A waiter learns without writing that a lock is still held, and never misses
 * a lock that an attempt would have acquired.
 */
#include <stdio.h>

#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

static struct sim_lock *start_waiter(struct sim *sim, uint32_t client, int64_t wait_ms,
                                     int64_t cap_ms)
{
    struct redlock__lease_config config = sim_lock_config(10000);
    config.wait_ms = wait_ms;
    config.poll_ms = cap_ms;
    struct sim_lock *lock = sim_acquire(sim, client, "k", &config, NULL);
    ck_assert_ptr_nonnull(lock);
    return lock;
}

/* Give "k" to another owner on every node. A TTL of 0 means no expiry. */
static void set_everywhere(struct sim *sim, int64_t ttl_ms)
{
    for (uint32_t i = 0; i < sim->config.n; i++)
        sim_set_other_owner(sim, i, "k", ttl_ms);
}

static void delete_on_nodes(struct sim *sim, uint32_t mask)
{
    for (uint32_t i = 0; i < sim->config.n; i++)
        if ((mask >> i & 1) != 0)
            sim_delete_key(sim, i, "k");
}

START_TEST(test_probe_of_a_held_lock_writes_nothing)
{
    static const uint32_t sizes[] = {1, 2, 3, 4, 5, 7};
    uint32_t n = sizes[_i], probe_size = n - (n / 2 + 1) + 1;
    struct sim *sim = scenario_new(n, 1, 1700 + (uint64_t)_i);
    set_everywhere(sim, 0);
    struct sim_lock *lock = start_waiter(sim, 0, REDLOCK_WAIT_FOREVER, 1000);
    sim_run(sim, 10 * SIM_S);
    uint64_t sets = sim_count(sim, SIM_ALL, SIM_SET), queries = sim_count(sim, SIM_ALL, SIM_PTTL);
    uint64_t releases = sim_count(sim, SIM_ALL, SIM_RELEASE);
    uint64_t requests = sim_stats(sim, 0).requests, blocks = sim_count(sim, SIM_ALL, SIM_BLPOP);
    uint64_t waiting = sim_count(sim, SIM_ALL, SIM_WAITING);
    sim_run(sim, 60 * SIM_S);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_SET), sets);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_RELEASE), releases);
    queries = sim_count(sim, SIM_ALL, SIM_PTTL) - queries;
    ck_assert_uint_ge(queries, probe_size * 59); /* no backoff exceeds the cap */
    ck_assert_uint_le(queries, probe_size * 121);
    blocks = sim_count(sim, SIM_ALL, SIM_BLPOP) - blocks;
    waiting = sim_count(sim, SIM_ALL, SIM_WAITING) - waiting;
    requests = sim_stats(sim, 0).requests - requests; /* some may be in flight */
    ck_assert_uint_ge(requests + probe_size, queries + blocks + waiting);
    ck_assert_uint_le(requests, queries + blocks + waiting + probe_size);
    delete_on_nodes(sim, UINT32_MAX);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* Every set of at most two of five nodes. */
static const uint32_t minorities[16] = {0x00, 0x01, 0x02, 0x04, 0x08, 0x10, 0x03, 0x05,
                                        0x06, 0x09, 0x0a, 0x0c, 0x11, 0x12, 0x14, 0x18};

START_TEST(test_next_probe_finds_any_free_quorum)
{
    uint32_t mask = ~minorities[_i];
    struct sim *sim = scenario_new(5, 1, 1720 + (uint64_t)_i);
    set_everywhere(sim, 0);
    struct sim_lock *lock = start_waiter(sim, 0, REDLOCK_WAIT_FOREVER, 100);
    sim_run(sim, 2 * SIM_S);
    delete_on_nodes(sim, mask);
    scenario_await_within(sim, lock, SCENARIO_POLL_NS);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_free_minority_causes_at_most_one_attempt)
{
    uint32_t mask = minorities[_i];
    struct sim *sim = scenario_new(5, 1, 1760 + (uint64_t)_i);
    set_everywhere(sim, 0);
    struct sim_lock *lock = start_waiter(sim, 0, REDLOCK_WAIT_FOREVER, 100);
    sim_run(sim, 2 * SIM_S);
    uint64_t attempts = sim_stats(sim, 0).attempts;
    delete_on_nodes(sim, mask);
    sim_run(sim, 5 * SIM_S);
    ck_assert(lock->running);
    ck_assert_uint_le(sim_stats(sim, 0).attempts, attempts + 1);
    delete_on_nodes(sim, UINT32_MAX);
    scenario_await_within(sim, lock, SCENARIO_POLL_NS);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* Two nodes are paused or stopped, and the other three become free. */
START_TEST(test_unresponsive_minority_does_not_block_the_waiter)
{
    uint32_t first = (uint32_t)_i % 5, second = (first + 1 + (uint32_t)_i / 10) % 5;
    bool stopped = _i % 2 == 0;
    struct sim *sim = scenario_new(5, 1, 1800 + (uint64_t)_i);
    set_everywhere(sim, 0);
    struct sim_lock *lock = start_waiter(sim, 0, REDLOCK_WAIT_FOREVER, 100);
    sim_run(sim, 2 * SIM_S);
    for (uint32_t i = 0; i < 5; i++) {
        if (i != first && i != second)
            sim_delete_key(sim, i, "k");
        else if (stopped)
            sim_stop_server(sim, i);
        else
            sim_pause_server(sim, i);
    }
    scenario_await_within(sim, lock,
                          SCENARIO_POLL_NS + (stopped ? 0 : 500 * SIM_MS)); /* a timeout */
    sim_heal(sim);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 30 * SIM_S);
    scenario_end(sim);
}
END_TEST

/*
 * A probe must be answered before the next one starts. Otherwise each new probe would discard the
 * replies to the previous one, and the waiter would never make progress.
 */
START_TEST(test_replies_slower_than_the_backoff_do_not_block_the_waiter)
{
    struct sim *sim = scenario_new(5, 1, 1900 + (uint64_t)_i);
    set_everywhere(sim, 0);
    sim_latency(sim, SIM_ALL, SIM_ALL, 150 * SIM_MS, 160 * SIM_MS);
    struct sim_lock *lock = start_waiter(sim, 0, REDLOCK_WAIT_FOREVER, 100);
    sim_run(sim, 5 * SIM_S);
    delete_on_nodes(sim, UINT32_MAX);
    scenario_await_within(sim, lock, SCENARIO_POLL_NS + 7 * 160 * SIM_MS); /* and 3.5 round trips */
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 2 * SIM_S);
    scenario_end(sim);
}
END_TEST

/* One key blocks the quorum while two nodes are down, but not after they reconnect. */
START_TEST(test_reconnected_nodes_are_probed)
{
    uint32_t key_node = (uint32_t)_i % 5, first = (key_node + 1) % 5,
             second = (key_node + 2 + (uint32_t)_i / 5) % 5;
    struct sim *sim = scenario_new(5, 1, 1920 + (uint64_t)_i);
    sim_set_other_owner(sim, key_node, "k", 0);
    sim_refuse(sim, 0, (int)first, true);
    sim_refuse(sim, 0, (int)second, true);
    sim_cut(sim, 0, (int)first, false);
    sim_cut(sim, 0, (int)second, false);
    sim_run(sim, 5 * SIM_MS);
    struct sim_lock *lock = start_waiter(sim, 0, REDLOCK_WAIT_FOREVER, 100);
    sim_run(sim, 2 * SIM_S);
    ck_assert(lock->running);
    ck_assert_int_eq(lock->lease->acquire.last_reason, REDLOCK_BUSY);
    sim_refuse(sim, 0, SIM_ALL, false);
    scenario_await_within(sim, lock, 5 * SIM_S); /* includes the reconnect backoff */
    scenario_release_and_end(sim, lock);
}
END_TEST

/* If more nodes have the key than a probe needs, the key determines which of them are probed. */
START_TEST(test_probes_for_different_keys_are_spread_over_the_nodes)
{
    enum {
        KEYS = 12
    };
    struct sim *sim = scenario_new(5, 1, 1940);
    struct redlock__lease_config config = sim_lock_config(10000);
    struct sim_lock *locks[KEYS];
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    for (uint32_t k = 0; k < KEYS; k++) {
        char key[8];
        snprintf(key, sizeof key, "k%u", k);
        for (uint32_t i = 0; i < 5; i++)
            sim_set_other_owner(sim, i, key, 0);
        locks[k] = sim_acquire(sim, 0, key, &config, NULL);
    }
    sim_pause_client(sim, 0);
    sim_run(sim, 20 * SIM_MS);
    sim_resume_client(sim, 0); /* all replies are waiting, so nodes 0 to 2 decide */
    sim_run(sim, SIM_S);
    sim_refuse(sim, 0, 4, true);
    sim_cut(sim, 0, 4, false);
    sim_run(sim, 200 * SIM_MS); /* with four nodes up, a probe needs two */
    uint64_t attempts = sim_stats(sim, 0).attempts, all = 0, before[5], queries[5];
    for (uint32_t i = 0; i < 5; i++)
        before[i] = sim_count(sim, (int)i, SIM_PTTL);
    sim_run(sim, 20 * SIM_S);
    for (uint32_t i = 0; i < 5; i++)
        all += queries[i] = sim_count(sim, (int)i, SIM_PTTL) - before[i];
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, attempts);
    for (uint32_t i = 0; i < 3; i++)
        ck_assert_uint_ge(queries[i], all / 12); /* an even share would be a third */
    ck_assert_uint_eq(queries[3] + queries[4], 0);
    for (uint32_t k = 0; k < KEYS; k++) {
        sim_cancel(sim, locks[k]);
        sim_free_lock(sim, locks[k], false);
    }
    sim_heal(sim);
    sim_run(sim, 20 * SIM_S);
    scenario_end(sim);
}
END_TEST

/* The waiter makes attempts instead, which report NO_QUORUM. */
START_TEST(test_no_probe_is_sent_without_a_quorum)
{
    struct sim *sim = scenario_new(5, 1, 1950 + (uint64_t)_i);
    set_everywhere(sim, 0);
    struct sim_lock *lock = start_waiter(sim, 0, REDLOCK_WAIT_FOREVER, 100);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(lock->lease->acquire.last_reason, REDLOCK_BUSY);
    for (uint32_t k = 0; k < 3; k++) {
        sim_refuse(sim, 0, (int)((uint32_t)_i + k) % 5, true);
        sim_cut(sim, 0, (int)((uint32_t)_i + k) % 5, false);
    }
    sim_run(sim, SCENARIO_POLL_NS);
    uint64_t probes = sim_count(sim, SIM_ALL, SIM_PTTL);
    sim_run(sim, 2 * SIM_S);
    ck_assert_int_eq(lock->lease->acquire.last_reason, REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_PTTL), probes);
    sim_refuse(sim, 0, SIM_ALL, false);
    delete_on_nodes(sim, UINT32_MAX);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* A wake-up means that the lock is free, so a probe would waste a round trip. */
START_TEST(test_woken_waiter_skips_the_probe)
{
    struct sim *sim = scenario_new(5, 2, 1960 + (uint64_t)_i);
    struct sim_lock *held = sim_lock_now(sim, 0, "k", 30000);
    struct sim_lock *lock = start_waiter(sim, 1, REDLOCK_WAIT_FOREVER, 10000);
    sim_run(sim, 5 * SIM_S);
    ck_assert_int_eq(lock->lease->acquire.last_reason, REDLOCK_BUSY);
    uint64_t probes = sim_count(sim, SIM_ALL, SIM_PTTL), attempts = sim_stats(sim, 1).attempts;
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    ck_assert_uint_eq(sim_stats(sim, 1).attempts, attempts + 1);
    ck_assert_uint_le(sim_count(sim, SIM_ALL, SIM_PTTL), probes + 1); /* the owner's question */
    scenario_release_and_end(sim, lock);
}
END_TEST

/* Every poll finds the key about to expire, but the owner renews it in time. */
START_TEST(test_waiter_makes_no_attempt_at_an_expiry_that_was_postponed)
{
    struct sim *sim = scenario_new(5, 2, 1980);
    struct sim_lock *held = scenario_hold_renewed(sim, 0, 600);
    sim_run(sim, 5 * SIM_MS);
    struct sim_lock *lock = start_waiter(sim, 1, REDLOCK_WAIT_FOREVER, 2000);
    sim_run(sim, 20 * SIM_S);
    ck_assert_uint_eq(sim_stats(sim, 1).attempts, 1);
    ck_assert_int_eq(sim_release_now(sim, held), REDLOCK_OK);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* The delay is 75 to 150 ms without wake-ups, and 500 to 1000 ms with them. */
START_TEST(test_waiter_without_wake_ups_probes_more_often)
{
    struct sim *sim = scenario_new(5, 1, 2000 + (uint64_t)_i);
    for (uint32_t i = 0; i < 5 && _i == 0; i++)
        sim_set_error(sim, i, SIM_BLPOP,
                      "NOPERM this user has no permissions to run the 'blpop' command");
    set_everywhere(sim, 0);
    struct sim_lock *lock = start_waiter(sim, 0, REDLOCK_WAIT_FOREVER, 150);
    sim_run(sim, 10 * SIM_S);
    uint64_t probes = sim_count(sim, SIM_ALL, SIM_PTTL);
    sim_run(sim, 200 * SIM_S);
    probes = (sim_count(sim, SIM_ALL, SIM_PTTL) - probes) / 3;
    ck_assert_uint_ge(probes, _i == 0 ? 1700 : 250); /* the means are 1770 and 267 */
    ck_assert_uint_le(probes, _i == 0 ? 1840 : 285);
    delete_on_nodes(sim, UINT32_MAX);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_waiter_without_pttl_permission_polls_with_attempts)
{
    struct sim *sim = scenario_new(5, 1, 1830);
    for (uint32_t i = 0; i < 5; i++)
        sim_set_error(sim, i, SIM_PTTL,
                      "NOPERM this user has no permissions to run the 'pttl' command");
    set_everywhere(sim, 0);
    struct sim_lock *lock = start_waiter(sim, 0, REDLOCK_WAIT_FOREVER, 100);
    sim_run(sim, 2 * SIM_S);
    uint64_t attempts = sim_stats(sim, 0).attempts;
    sim_run(sim, 10 * SIM_S);
    ck_assert_uint_ge(sim_stats(sim, 0).attempts, attempts + 10);
    delete_on_nodes(sim, UINT32_MAX);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* The client sees the nodes stop, but is paused before it can make another attempt. */
START_TEST(test_wait_reports_its_last_attempt_and_not_a_later_outage)
{
    struct sim *sim = scenario_new(5, 1, 1839);
    struct redlock__lease_config config = sim_lock_config(10000);

    set_everywhere(sim, 0);
    config.wait_ms = config.poll_ms = 5000;
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, 4 * SIM_MS);
    for (uint32_t i = 0; i < 3; i++)
        sim_stop_server(sim, i);
    sim_run(sim, 4 * SIM_MS);
    sim_pause_client(sim, 0);
    sim_run(sim, 10 * SIM_S);
    sim_resume_client(sim, 0);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_BUSY);
    ck_assert_uint_eq(sim_stats(sim, 0).attempts, 1);
    scenario_end(sim);
}
END_TEST

/* The result of a wait must describe the nodes at its end. */
START_TEST(test_wait_ends_with_an_attempt)
{
    bool outage = _i % 2 == 0;
    struct sim *sim = scenario_new(5, 1, 1840 + (uint64_t)_i);
    set_everywhere(sim, 0);
    int64_t start_ns = sim->now_ns;
    struct sim_lock *lock = start_waiter(sim, 0, 5000, 500);
    sim_run(sim, 3 * SIM_S);
    uint64_t attempts = sim_stats(sim, 0).attempts;
    if (outage)
        for (uint32_t i = 0; i < 3; i++)
            sim_pause_server(sim, i);
    ck_assert_int_eq(sim_wait(sim, lock), outage ? REDLOCK_NO_QUORUM : REDLOCK_BUSY);
    ck_assert_int_le(sim->now_ns - start_ns, 5001 * SIM_MS);
    ck_assert_uint_gt(sim_stats(sim, 0).attempts, attempts);
    sim_free_lock(sim, lock, false);
    sim_heal(sim);
    sim_run(sim, 30 * SIM_S);
    scenario_end(sim);
}
END_TEST

/* Probing stops two backoffs before the deadline, so that an attempt has time to complete. */
START_TEST(test_last_two_polls_of_a_wait_are_attempts)
{
    struct sim *sim = scenario_new(5, 1, 1850 + (uint64_t)_i);
    set_everywhere(sim, 0);
    struct sim_lock *lock = start_waiter(sim, 0, 6000, 1000);
    sim_run(sim, 3900 * SIM_MS);
    uint64_t attempts = sim_stats(sim, 0).attempts;
    ck_assert_uint_le(attempts, 2);
    sim_run(sim, 1120 * SIM_MS); /* one backoff and a round trip */
    ck_assert_uint_gt(sim_stats(sim, 0).attempts, attempts);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_BUSY);
    sim_free_lock(sim, lock, false);
    sim_run(sim, 10 * SIM_S);
    scenario_end(sim);
}
END_TEST

/*
 * The holder renews and then dies. The backoff can exceed the TTL, so the waiter is on time only
 * if it uses the expiry from its probes.
 */
START_TEST(test_probe_tracks_the_expiry_of_a_dead_holder)
{
    struct sim *sim = scenario_new(5, 2, 1860 + (uint64_t)_i);
    scenario_hold_renewed(sim, 0, 3000);
    struct sim_lock *lock = start_waiter(sim, 1, REDLOCK_WAIT_FOREVER, 10000);
    sim_run(sim, 10 * SIM_S + _i * 100 * SIM_MS);
    ck_assert(lock->running);
    uint64_t attempts = sim_stats(sim, 1).attempts;
    int64_t left_ms = 0;
    for (uint32_t i = 0; i < 5; i++)
        left_ms = redlock__max(left_ms, sim_pttl(sim, i, "k"));
    sim_kill_client(sim, 0);
    scenario_await_within(sim, lock, (left_ms + 50) * SIM_MS);
    ck_assert_uint_le(sim_stats(sim, 1).attempts, attempts + 3);
    sim_run(sim, 3 * SIM_S); /* A last renewal may have reached only a minority of the nodes. */
    scenario_release_and_end(sim, lock);
}
END_TEST

/* One key is missing at a time, so probes and attempts see changing replies. */
START_TEST(test_waiter_tolerates_keys_that_disappear_and_return)
{
    struct sim *sim = scenario_new(5, 1, 1880 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(10000);
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    set_everywhere(sim, 60000);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_run(sim, 2 * SIM_S);
    for (int k = 0; k < 50; k++) {
        sim_delete_key(sim, (uint32_t)k % 5, "k");
        sim_run(sim, 37 * SIM_MS);
        sim_set_other_owner(sim, (uint32_t)k % 5, "k", 60000);
    }
    ck_assert(lock->running);
    delete_on_nodes(sim, UINT32_MAX);
    scenario_await_within(sim, lock, SCENARIO_POLL_NS);
    scenario_release_and_end(sim, lock);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("probe");
    TCase *t = test_add_case(suite, "probes", NULL, NULL);
    tcase_add_loop_test(t, test_probe_of_a_held_lock_writes_nothing, 0, 6);
    tcase_add_loop_test(t, test_next_probe_finds_any_free_quorum, 0, 16);
    tcase_add_loop_test(t, test_free_minority_causes_at_most_one_attempt, 0, 16);
    tcase_add_loop_test(t, test_unresponsive_minority_does_not_block_the_waiter, 0, 30);
    tcase_add_loop_test(t, test_replies_slower_than_the_backoff_do_not_block_the_waiter, 0, 10);
    tcase_add_loop_test(t, test_reconnected_nodes_are_probed, 0, 15);
    tcase_add_test(t, test_probes_for_different_keys_are_spread_over_the_nodes);
    tcase_add_loop_test(t, test_no_probe_is_sent_without_a_quorum, 0, 5);
    tcase_add_loop_test(t, test_woken_waiter_skips_the_probe, 0, 10);
    tcase_add_test(t, test_waiter_makes_no_attempt_at_an_expiry_that_was_postponed);
    tcase_add_loop_test(t, test_waiter_without_wake_ups_probes_more_often, 0, 2);
    tcase_add_test(t, test_waiter_without_pttl_permission_polls_with_attempts);
    tcase_add_loop_test(t, test_wait_ends_with_an_attempt, 0, 10);
    tcase_add_loop_test(t, test_last_two_polls_of_a_wait_are_attempts, 0, 10);
    tcase_add_loop_test(t, test_probe_tracks_the_expiry_of_a_dead_holder, 0, 20);
    tcase_add_loop_test(t, test_waiter_tolerates_keys_that_disappear_and_return, 0, 5);
    tcase_add_test(t, test_wait_reports_its_last_attempt_and_not_a_later_outage);
    return test_run_suite(suite);
}
