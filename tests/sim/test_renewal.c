/*
 * Automatic renewal and loss of a lock: the events that the holder receives, and their timing.
 */
#include "lock/validity.h"
#include "scenario.h"
#include "support.h"

static void pause_majority(struct sim *sim)
{
    for (uint32_t i = 2; i < 5; i++)
        sim_pause_server(sim, i);
}

static void resume_majority(struct sim *sim)
{
    for (uint32_t i = 2; i < 5; i++)
        sim_resume_server(sim, i);
}

START_TEST(test_renewal_is_off_by_default)
{
    struct sim *sim = scenario_new(5, 1, 600);
    struct sim_lock *lock = sim_lock_now(sim, 0, "k", 300);
    sim_run(sim, 290 * SIM_MS);
    ck_assert(sim_held(sim, lock));
    sim_run(sim, 20 * SIM_MS);
    ck_assert(!sim_held(sim, lock));
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_EXTEND), 0);
    ck_assert_uint_eq(lock->lost, 1);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_EXPIRED);
    scenario_end(sim);
}
END_TEST

/* The second renewal is due 5 ms or 20 ms after the first. */
START_TEST(test_renewals_due_close_together_are_batched)
{
    struct sim *sim = scenario_new(5, 1, 608 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(3000);
    struct sim_lock *first, *second;
    config.renew = true;
    sim_latency(sim, 0, SIM_ALL, SIM_US, SIM_US);
    sim_run(sim, 100 * SIM_MS);
    first = sim_acquire(sim, 0, "a", &config, NULL);
    sim_run(sim, (_i == 0 ? 5 : 20) * SIM_MS);
    second = sim_acquire(sim, 0, "b", &config, NULL);
    sim_run(sim, (_i == 0 ? 997 : 982) * SIM_MS); /* 2 ms after the first is due */
    ck_assert_uint_eq(first->renewed, 1);
    ck_assert_uint_eq(second->renewed, _i == 0 ? 1 : 0);
    sim_run(sim, 30 * SIM_MS);
    ck_assert_uint_eq(second->renewed, 1);
    ck_assert_int_eq(sim_release_now(sim, first), REDLOCK_OK);
    scenario_release_and_end(sim, second);
}
END_TEST

START_TEST(test_renewal_sends_one_command_per_node_every_third_of_the_ttl)
{
    struct sim *sim = scenario_new(5, 1, 610 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 900);
    sim_run(sim, 5 * SIM_MS); /* the last SETs arrive */
    uint64_t before = sim_count(sim, SIM_ALL, SIM_ANY);
    sim_run(sim, 30 * SIM_S);
    ck_assert(sim_held(sim, lock));
    ck_assert_uint_ge(lock->renewed, 98);
    ck_assert_uint_le(lock->renewed, 100);
    ck_assert_uint_le(sim_count(sim, SIM_ALL, SIM_ANY) - before, 5 * (lock->renewed + 1));
    ck_assert_uint_eq(lock->failing, 0);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

START_TEST(test_long_outage_reports_failing_then_lost)
{
    struct sim *sim = scenario_new(5, 1, 620 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 1000);
    sim_run(sim, 500 * SIM_MS + _i * SIM_MS * 17);
    pause_majority(sim);
    int64_t deadline_ns = lock->deadline_ns;
    sim_run(sim, 2 * SIM_S);
    ck_assert_uint_eq(lock->failing, 1);
    ck_assert_uint_eq(lock->lost, 1);
    deadline_ns = redlock__max(deadline_ns, lock->deadline_ns);
    ck_assert_int_le(lock->lost_ns, deadline_ns);
    ck_assert_int_le(lock->failing_ns, deadline_ns - 200 * SIM_MS);
    ck_assert(!sim_held(sim, lock));
    resume_majority(sim);
    sim_run(sim, 100 * SIM_MS);
    ck_assert(!sim_held(sim, lock)); /* late replies do not undo the loss */
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_EXPIRED);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_EXPIRED);
    scenario_end(sim);
}
END_TEST

START_TEST(test_lock_survives_a_short_outage)
{
    struct sim *sim = scenario_new(5, 1, 640 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 1000);
    sim_run(sim, 500 * SIM_MS + _i * SIM_MS * 17);
    pause_majority(sim);
    sim_run(sim, 300 * SIM_MS);
    resume_majority(sim);
    sim_run(sim, 5 * SIM_S);
    ck_assert_uint_le(lock->failing, 1);
    ck_assert_uint_eq(lock->lost, 0);
    ck_assert(sim_held(sim, lock));
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_renewal_restores_keys_during_a_rolling_restart)
{
    struct sim *sim = scenario_new(5, 1, 660 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 900);
    sim_run(sim, 700 * SIM_MS);
    for (uint32_t i = 0; i < 10; i++) {
        sim_restart_server(sim, i % 5, false);
        sim_run(sim, SIM_S);
        ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x1f);
    }
    ck_assert_uint_eq(lock->lost, 0);
    ck_assert_uint_eq(lock->failing, 0);
    scenario_release_and_end(sim, lock);
}
END_TEST

/* Acquire a renewed lock while nodes 3 and 4 are down, then start them. */
static struct sim_lock *hold_bare_majority(struct sim *sim)
{
    sim_stop_server(sim, 3);
    sim_stop_server(sim, 4);
    sim_run(sim, 5 * SIM_MS);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 900);
    sim_start_server(sim, 3, true);
    sim_start_server(sim, 4, true);
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x07);
    return lock;
}

START_TEST(test_renewal_widens_a_bare_majority)
{
    struct sim *sim = scenario_new(5, 1, 680 + (uint64_t)_i);
    struct sim_lock *lock = hold_bare_majority(sim);
    sim_run(sim, 280 * SIM_MS); /* before the first regular renewal */
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x1f);
    ck_assert_uint_eq(lock->lease->counted, 0x1f);
    sim_restart_server(sim, 0, false);
    sim_stop_server(sim, 1);
    sim_run(sim, 3 * SIM_S);
    ck_assert_uint_eq(lock->lost, 0);
    ck_assert_uint_eq(lock->failing, 0);
    ck_assert(sim_held(sim, lock));
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_bare_majority_is_lost_if_a_node_fails_before_renewal)
{
    struct sim *sim = scenario_new(5, 1, 700 + (uint64_t)_i);
    struct sim_lock *lock = hold_bare_majority(sim);
    uint64_t sets = sim_count(sim, SIM_ALL, SIM_SET);
    int64_t deadline_ns = lock->deadline_ns;
    bool loses_data = _i % 2 == 0;
    if (loses_data) {
        sim->checks &= ~(uint32_t)SIM_CHECK_VALIDITY;
        sim_restart_server(sim, 0, false);
    } else {
        sim_stop_server(sim, 0);
    }
    sim_run(sim, SIM_S);
    ck_assert_uint_eq(lock->lost, 1);
    ck_assert_int_le(lock->lost_ns, deadline_ns);
    ck_assert_uint_eq(lock->failing, loses_data ? 0 : 1);
    ck_assert_uint_eq(sim_count(sim, SIM_ALL, SIM_SET), sets);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    ck_assert_int_eq(sim_release_now(sim, lock), loses_data ? REDLOCK_LOST : REDLOCK_EXPIRED);
    scenario_end(sim);
}
END_TEST

enum {
    RELEASES = 1000,
    PART = 100 /* releases per test iteration */
};

START_TEST(test_release_during_a_renewal_leaves_no_key_and_reports_no_loss)
{
    for (uint64_t k = 0; k < PART; k++) {
        struct sim *sim = scenario_new(5, 1, 100000 + PART * (uint64_t)_i + k);
        struct sim_random random = {.state = sim->config.seed};
        struct sim_lock *lock = scenario_hold_renewed(sim, 0, 3000);
        struct sim_client *client = &sim->clients[0];
        int64_t renew_ns = sim_instant(client, lock->lease->renewal.due_ns);
        int64_t near_ns = k % 3 == 0 ? 0 : sim_between(&random, -50 * SIM_US, 2 * SIM_MS);
        sim_run(sim, renew_ns + near_ns - sim->now_ns);
        ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
        sim_run(sim, 20 * SIM_MS);
        if (sim_key_nodes(sim, "k") != 0 || sim_stats(sim, 0).lost != 0)
            ck_abort_msg("seed %llu: keys %#x, lost %llu", (unsigned long long)sim->config.seed,
                         sim_key_nodes(sim, "k"), (unsigned long long)sim_stats(sim, 0).lost);
        scenario_end(sim);
    }
}
END_TEST

START_TEST(test_max_hold_ends_the_lock_and_deletes_its_keys)
{
    struct sim *sim = scenario_new(5, 1, 720);
    struct redlock__lease_config config = sim_lock_config(900);
    config.renew = true;
    config.max_hold_ms = 5000;
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    int64_t start_ns = sim->now_ns;
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    sim_run(sim, start_ns + 4990 * SIM_MS - sim->now_ns);
    ck_assert(sim_held(sim, lock));
    sim_run(sim, 12 * SIM_MS);
    ck_assert(!sim_held(sim, lock));
    ck_assert_uint_eq(lock->lost, 1);
    ck_assert_uint_eq(lock->failing, 0);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0); /* deleted before the TTL ends */
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_EXPIRED);
    scenario_end(sim);
}
END_TEST

START_TEST(test_shorter_ttl_applies_even_if_the_extend_fails)
{
    struct sim *sim = scenario_new(5, 2, 730 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 5000);
    for (int i = 2; i < 5; i++) /* all nodes extend, but three replies are lost */
        sim_trigger(sim, 0, i, SIM_EXTEND, 1, SIM_DROP_REPLY);
    ck_assert_int_eq(sim_extend_now(sim, lock, 300), REDLOCK_NO_QUORUM);
    /* The node timeout has used 250 ms of the 300 ms. */
    ck_assert_int_le(
        redlock__remaining_ms(lock->deadline_ns, sim_clock(&sim->clients[0], sim->now_ns)), 50);
    sim_run(sim, 60 * SIM_MS);
    ck_assert_uint_eq(lock->lost, 1);
    ck_assert_int_eq(sim_try(sim, 1, "k", 1000), REDLOCK_BUSY);
    sim_free_lock(sim, lock, false);
    sim_run(sim, 10 * SIM_MS);
    ck_assert_int_eq(sim_lock_now(sim, 1, "k", 1000)->result, REDLOCK_OK);
    scenario_end(sim);
}
END_TEST

static struct sim_lock *hold_with_renewal(struct sim *sim,
                                          const struct redlock__lease_config *config)
{
    struct redlock__lease_config renewed = *config;
    struct sim_lock *lock;

    renewed.renew = true;
    lock = sim_acquire(sim, 0, "k", &renewed, NULL);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_OK);
    return lock;
}

/* The retry interval depends on the lock's current TTL, not on the requested TTL. */
START_TEST(test_failed_long_extend_does_not_delay_renewal)
{
    struct sim *sim = scenario_new(5, 1, 745 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(5000);
    struct sim_lock *lock = hold_with_renewal(sim, &config);

    sim_run(sim, SIM_S);
    pause_majority(sim);
    ck_assert_int_eq(sim_extend_now(sim, lock, 60000), REDLOCK_NO_QUORUM);
    resume_majority(sim);
    sim_run(sim, 10 * SIM_S);
    ck_assert(sim_held(sim, lock));
    ck_assert_uint_eq(lock->lost, 0);
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_renewal_follows_a_shorter_ttl)
{
    struct sim *sim = scenario_new(3, 1, 1);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 30000);

    ck_assert_int_eq(sim_extend_now(sim, lock, 3000), REDLOCK_OK);
    sim_run(sim, 20 * SIM_S);
    ck_assert(sim_held(sim, lock));
    sim_free(sim);
}
END_TEST

START_TEST(test_renewal_precedes_the_minimum_validity)
{
    struct sim *sim = scenario_new(5, 1, 755 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(10000);
    struct sim_lock *lock;

    config.min_validity_ms = _i % 2 == 0 ? 7000 : 9000;
    lock = hold_with_renewal(sim, &config);
    sim_run(sim, 20 * SIM_S);
    ck_assert(sim_held(sim, lock));
    ck_assert_uint_eq(lock->lost, 0);
    scenario_release_and_end(sim, lock);
}
END_TEST

static void disconnect_majority(struct sim *sim)
{
    for (int i = 2; i < 5; i++) {
        sim_cut(sim, 0, i, false);
        sim_black_hole(sim, 0, i, true); /* reconnects hang */
    }
    sim_run(sim, 10 * SIM_MS);
}

/* The extend has to wait for connections or for a renewal in flight. */
START_TEST(test_shorter_ttl_applies_before_the_round_begins)
{
    struct sim *sim = scenario_new(5, 1, 740 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 9000);
    const struct sim_client *client = &sim->clients[0];
    bool renewing = _i % 2 == 1;

    sim_run(sim, 50 * SIM_MS); /* let the remaining grants arrive */
    if (renewing)
        sim_run(sim, sim_instant(client, lock->lease->renewal.due_ns) + 10 * SIM_US - sim->now_ns);
    else
        disconnect_majority(sim);
    ck_assert_int_eq(lock->lease->state, renewing ? REDLOCK__LEASE_RENEWING : REDLOCK__LEASE_HELD);
    ck_assert_int_eq(sim_extend(sim, lock, 50), REDLOCK_OK);
    ck_assert_int_le(lock->lease->deadline_ns, sim_clock(client, sim->now_ns) + 50 * SIM_MS);
    ck_assert(sim_held(sim, lock));
    sim_run(sim, 5 * SIM_MS); /* the renewal completes with the old, longer TTL */
    ck_assert_int_le(lock->lease->deadline_ns, sim_clock(client, sim->now_ns) + 50 * SIM_MS);
    ck_assert_int_eq(sim_wait(sim, lock), renewing ? REDLOCK_OK : REDLOCK_EXPIRED);
    sim_free_lock(sim, lock, false);
    sim_heal(sim);
    sim_run(sim, SIM_S);
    scenario_end(sim);
}
END_TEST

START_TEST(test_release_ends_the_hold_before_its_round_begins)
{
    struct sim *sim = scenario_new(5, 1, 748 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 9000);

    sim_run(sim, 50 * SIM_MS);
    disconnect_majority(sim);
    ck_assert_int_eq(sim_release(sim, lock), REDLOCK_OK);
    ck_assert_int_eq(lock->lease->deadline_ns, 0);
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x1f);
    sim_heal(sim);
    ck_assert_int_eq(sim_wait(sim, lock), REDLOCK_NO_QUORUM);
    sim_free_lock(sim, lock, false);
    sim_run(sim, 2 * SIM_S); /* the release reaches the nodes that reconnect */
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    scenario_end(sim);
}
END_TEST

/* The original TTL applies again, but its renewal was due after the shortened deadline. */
START_TEST(test_cancelled_shorter_extend_reschedules_renewal)
{
    struct sim *sim = scenario_new(5, 1, 745 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 9000);

    sim_run(sim, 50 * SIM_MS);
    disconnect_majority(sim);
    ck_assert_int_eq(sim_extend(sim, lock, 2000), REDLOCK_OK);
    sim_run(sim, 50 * SIM_MS);
    sim_cancel(sim, lock);
    sim_heal(sim);
    sim_run(sim, 2 * SIM_S);
    ck_assert(sim_held(sim, lock));
    scenario_release_and_end(sim, lock);
}
END_TEST

START_TEST(test_failed_extend_does_not_release_a_valid_lease)
{
    struct sim *sim = scenario_new(5, 1, 750 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_all(sim, 1000);
    pause_majority(sim);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_NO_QUORUM);
    ck_assert(sim_held(sim, lock));
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x1f);
    ck_assert_uint_eq(lock->failing, 0); /* the extend's result reported the failure */
    resume_majority(sim);
    ck_assert_int_eq(sim_extend_now(sim, lock, 0), REDLOCK_OK);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_OK);
    sim_run(sim, 100 * SIM_MS);
    scenario_end(sim);
}
END_TEST

/* ---- paused holders ----------------------------------------------------- */

START_TEST(test_resumed_holder_sees_the_expiry_and_leaves_other_keys_intact)
{
    struct sim *sim = scenario_new(5, 2, 760 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(20000);
    struct sim_lock *a = scenario_hold_renewed(sim, 0, 1000);
    config.wait_ms = 3000;
    sim_run(sim, 100 * SIM_MS + _i * 31 * SIM_MS);
    sim_pause_client(sim, 0);
    struct sim_lock *b = sim_acquire(sim, 1, "k", &config, NULL);
    ck_assert_int_eq(sim_wait(sim, b), REDLOCK_OK);
    bool still_there = _i % 2 == 0;
    if (!still_there)
        ck_assert_int_eq(sim_release(sim, b), REDLOCK_OK);
    sim_run(sim, 2 * SIM_S - sim->now_ns % SIM_S);
    ck_assert(!sim_held(sim, a)); /* the clock alone shows the expiry */
    uint32_t where = still_there ? sim_lock_nodes(sim, b) : 0;
    sim_resume_client(sim, 0);
    ck_assert(!sim_held(sim, a));
    ck_assert_int_eq(sim_extend_now(sim, a, 0), REDLOCK_EXPIRED);
    ck_assert_int_eq(sim_release_now(sim, a), REDLOCK_EXPIRED);
    sim_run(sim, 20 * SIM_MS);
    if (still_there) {
        ck_assert(sim_held(sim, b));
        ck_assert_uint_eq(sim_lock_nodes(sim, b), where);
        ck_assert_uint_ge(redlock__count_nodes(where), 3);
        ck_assert_int_ge(sim_pttl(sim, (uint32_t)redlock__first_node(where), "k"), 17000);
        ck_assert_int_eq(sim_release(sim, b), REDLOCK_OK);
    }
    sim_run(sim, 20 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    sim_free_lock(sim, b, false);
    scenario_end(sim);
}
END_TEST

START_TEST(test_renewal_reply_after_the_old_deadline_does_not_undo_the_loss)
{
    struct sim_config config = sim_defaults(5, 1, scenario_seed(790 + (uint64_t)_i));
    config.node_timeout_ms = 2000; /* the lease ends before the replies time out */
    struct sim *sim = scenario_with(&config);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 1000);
    sim_run(sim, 50 * SIM_MS); /* let the remaining grants arrive */
    uint32_t renewed = (uint32_t)lock->renewed;
    sim_run(sim,
            sim_instant(&sim->clients[0], lock->lease->renewal.due_ns) + 10 * SIM_US - sim->now_ns);
    sim_pause_client(sim, 0);
    sim_run(sim, 660 * SIM_MS + _i * 10 * SIM_MS); /* the renewed keys have not expired */
    ck_assert_uint_eq(sim_lock_nodes(sim, lock), 0x1f);
    sim_resume_client(sim, 0);
    ck_assert(!sim_held(sim, lock));
    ck_assert_uint_eq(lock->lost, 1);
    ck_assert_uint_eq(lock->renewed, renewed);
    sim_run(sim, 50 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    ck_assert_int_eq(sim_release_now(sim, lock), REDLOCK_EXPIRED);
    scenario_end(sim);
}
END_TEST

START_TEST(test_acquire_fails_if_the_client_pauses_beyond_the_ttl)
{
    struct sim *sim = scenario_new(5, 1, 800 + (uint64_t)_i);
    struct redlock__lease_config config = sim_lock_config(1000);
    struct sim_lock *lock = sim_acquire(sim, 0, "k", &config, NULL);
    sim_pause_client(sim, 0);
    sim_run(sim, 1500 * SIM_MS);
    sim_resume_client(sim, 0);
    sim_wait(sim, lock);
    ck_assert_int_ne(lock->result, REDLOCK_OK);
    ck_assert(!sim_held(sim, lock));
    sim_run(sim, 50 * SIM_MS);
    ck_assert_uint_eq(sim_key_nodes(sim, "k"), 0);
    sim_free_lock(sim, lock, false);
    scenario_end(sim);
}
END_TEST

static void add_holds(TCase *t)
{
    tcase_add_test(t, test_renewal_is_off_by_default);
    tcase_add_loop_test(t, test_renewals_due_close_together_are_batched, 0, 2);
    tcase_add_loop_test(t, test_renewal_sends_one_command_per_node_every_third_of_the_ttl, 0, 4);
    tcase_add_loop_test(t, test_long_outage_reports_failing_then_lost, 0, 20);
    tcase_add_loop_test(t, test_lock_survives_a_short_outage, 0, 20);
    tcase_add_loop_test(t, test_renewal_restores_keys_during_a_rolling_restart, 0, 10);
    tcase_add_loop_test(t, test_renewal_widens_a_bare_majority, 0, 10);
    tcase_add_loop_test(t, test_bare_majority_is_lost_if_a_node_fails_before_renewal, 0, 10);
    tcase_add_test(t, test_max_hold_ends_the_lock_and_deletes_its_keys);
    tcase_add_loop_test(t, test_shorter_ttl_applies_even_if_the_extend_fails, 0, 10);
    tcase_add_loop_test(t, test_shorter_ttl_applies_before_the_round_begins, 0, 10);
    tcase_add_loop_test(t, test_release_ends_the_hold_before_its_round_begins, 0, 5);
    tcase_add_loop_test(t, test_cancelled_shorter_extend_reschedules_renewal, 0, 5);
    tcase_add_loop_test(t, test_failed_extend_does_not_release_a_valid_lease, 0, 10);
    tcase_add_loop_test(t, test_failed_long_extend_does_not_delay_renewal, 0, 10);
    tcase_add_test(t, test_renewal_follows_a_shorter_ttl);
    tcase_add_loop_test(t, test_renewal_precedes_the_minimum_validity, 0, 10);
}

/* A renewal that becomes due during an extend is merged into it. */
START_TEST(test_cancelling_an_extend_does_not_cancel_renewal)
{
    struct sim *sim = scenario_new(3, 1, 990 + (uint64_t)_i);
    struct sim_lock *lock = scenario_hold_renewed(sim, 0, 3000);

    sim_run(sim, 500 * SIM_MS);
    for (int i = 0; i < 3; i++) {
        sim_cut(sim, 0, i, false);
        sim_black_hole(sim, 0, i, true); /* reconnects hang */
    }
    sim_run(sim, 450 * SIM_MS);
    (void)sim_extend(sim, lock, 0);
    sim_run(sim, 100 * SIM_MS); /* the renewal becomes due */
    sim_cancel(sim, lock);
    sim_heal(sim);
    sim_run(sim, 6 * SIM_S);
    ck_assert(sim_held(sim, lock));
    scenario_release_and_end(sim, lock);
}
END_TEST

/* Each failure increases the reconnect backoff, whose maximum exceeds the remaining validity. */
START_TEST(test_lock_survives_flapping_connections)
{
    struct sim *sim = scenario_new(3, 1, 1010 + (uint64_t)_i);

    scenario_outlive_flaps(sim);
}
END_TEST

/* The outage ends 300 ms before the lock would, or 1.4 s if the client has to reconnect. The
 * regular retries are 4 s apart, and each case shifts them against that time. */
START_TEST(test_failing_renewal_is_retried_when_the_node_is_back)
{
    static const char busy[] = "BUSY Redis is busy running a script.";
    struct sim_config config = sim_defaults(1, 1, scenario_seed(1));
    int fault = _i % 4;
    struct sim *sim;
    struct sim_lock *lock;

    config.response_timeout_ms = fault == 0 ? 60000 : 2000;
    config.topology.shards = fault == 0 ? 1 : 0; /* A cluster is not sampled. */
    sim = scenario_with(&config);
    lock = scenario_hold_renewed(sim, 0, 40000 + _i / 4 * 3000);
    if (fault <= 1)
        sim_pause_server(sim, fault == 0 ? SIM_MEMBER : 0);
    if (fault == 2) {
        sim_refuse(sim, 0, 0, true);
        sim_cut(sim, 0, 0, false);
    }
    for (int command = 0; fault == 3 && command < SIM_COMMANDS; command++)
        sim_set_error(sim, 0, (enum sim_command)command, busy);
    sim_run(sim, sim_instant(&sim->clients[0], lock->deadline_ns) - sim->now_ns -
                     (fault == 0 ? 300 : 1400) * SIM_MS);
    ck_assert_uint_eq(lock->failing, 1);
    sim_heal(sim);
    sim_run(sim, 5 * SIM_S);
    ck_assert(sim_held(sim, lock));
    scenario_release_and_end(sim, lock);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("renewal");
    add_holds(test_add_case(suite, "holds", NULL, NULL));

    TCase *t = test_add_case(suite, "pauses", NULL, NULL);
    tcase_add_loop_test(t, test_resumed_holder_sees_the_expiry_and_leaves_other_keys_intact, 0, 20);
    tcase_add_loop_test(t, test_renewal_reply_after_the_old_deadline_does_not_undo_the_loss, 0, 20);
    tcase_add_loop_test(t, test_acquire_fails_if_the_client_pauses_beyond_the_ttl, 0, 20);

    t = test_add_case(suite, "flaps", NULL, NULL);
    tcase_add_loop_test(t, test_lock_survives_flapping_connections, 0, 60);

    t = test_add_case(suite, "races", NULL, NULL);
    tcase_add_loop_test(t, test_release_during_a_renewal_leaves_no_key_and_reports_no_loss, 0,
                        (int)(scenario_seeds(RELEASES) + PART - 1) / PART);
    tcase_add_loop_test(t, test_cancelling_an_extend_does_not_cancel_renewal, 0, 20);
    tcase_add_loop_test(t, test_failing_renewal_is_retried_when_the_node_is_back, 0, 16);
    return test_run_suite(suite);
}
