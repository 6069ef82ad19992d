/*
 * The effect of clock jumps, fast clocks, restarts and flushes on a lease's deadline and margin.
 */
#include "lease_fixture.h"
#include "support.h"

enum {
    DRIFT_MS = 12 /* drift allowance for TTL_MS at 1% */
};

static const int64_t jump_ns = 100 * REDLOCK__MS;

/* Return the deadline for a round that began at start_ms. */
static int64_t deadline_from(int64_t start_ms)
{
    return redlock__deadline(at(start_ms), TTL_MS, DRIFT_PPM);
}

/* Report that the clocks of `nodes` jumped forward by by_ns. */
static void jump_clocks(uint32_t nodes, int64_t by_ns, int64_t ms)
{
    for (uint32_t i = 0; i < lease->node_count; i++)
        if ((nodes >> i & 1) != 0)
            redlock__lease_handle_clock_jump(lease, i, by_ns, at(ms));
}

/* Report that `node` restarted or was flushed. */
static void lose_data(uint32_t node, int64_t ms)
{
    redlock__lease_withdraw_vote(lease, node, &random_state, at(ms));
}

static void acquire(const char *votes)
{
    start_acquire();
    attempt(0);
    replies(votes, 1);
}

static void assert_lost(int reason)
{
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
    ck_assert_int_eq(redlock__lease_lost_reason(lease), reason);
    ck_assert_int_eq(lease->deadline_ns, 0);
    ck_assert_uint_ne(take_events() & REDLOCK__EVENT_BIT_LOST, 0);
    redlock__lease_handle_deadline(lease, lease->promised_ns);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_ABANDON);
}

/* ---- clock jumps ---- */

START_TEST(test_minority_clock_jump_keeps_the_deadline)
{
    static const uint32_t minorities[] = {0x01, 0x10, 0x03, 0x18, 0x11};
    hold_all();
    jump_clocks(minorities[_i], jump_ns, 10);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2));
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_uint_eq(lease->counted, 0x1f); /* the nodes remain counted */
    ck_assert_uint_eq(take_events(), 0);
}
END_TEST

START_TEST(test_majority_clock_jump_lowers_the_deadline)
{
    static const uint32_t majorities[] = {0x07, 0x1c, 0x15, 0x0f, 0x1f};
    hold_all();
    jump_clocks(majorities[_i], jump_ns, 10);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2) - jump_ns);
    ck_assert_int_eq(redlock__lease_next_deadline(lease),
                     redlock__held_until(deadline_from(2) - jump_ns, 0));
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
}
END_TEST

static void assert_renewal_is_due(int64_t ms)
{
    tick(ms);
    ck_assert_uint_eq(lease->wants, REDLOCK__WANT_EXTEND);
}

START_TEST(test_clock_jump_is_reported_and_triggers_renewal)
{
    config.renew = true;
    hold_all();
    jump_clocks(0x07, jump_ns, 10);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_SHORTENED);
    assert_renewal_is_due(10);
    begin_extend(10);
    replies("ooooo", 11);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_RENEWED);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(10));
    ck_assert_int_eq(lease->renewal.due_ns, at(10) + TTL_MS * REDLOCK__MS / 3);
}
END_TEST

START_TEST(test_clock_jump_during_acquire_triggers_renewal)
{
    config.renew = true;
    acquire("oo");
    jump_clocks(0x07, jump_ns, 2);
    replies("..o", 3);
    assert_renewal_is_due(3);
}
END_TEST

START_TEST(test_clock_jump_during_extend_triggers_renewal)
{
    config.renew = true;
    hold_all();
    extend(TTL_MS, 10);
    jump_clocks(0x1f, jump_ns, 11);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_SHORTENED);
    replies(_i == 0 ? "ooooo" : "eeeee", 12);
    assert_renewal_is_due(12);
}
END_TEST

START_TEST(test_restart_that_lowers_the_deadline_triggers_renewal)
{
    config.renew = true;
    hold_all();
    extend(TTL_MS, 500);
    replies("oooss", 501);
    (void)take_events();
    lose_data(0, 502);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2));
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_SHORTENED);
    assert_renewal_is_due(502);
}
END_TEST

START_TEST(test_shorter_ttl_is_reported)
{
    hold_all();
    extend(TTL_MS / 2, 10);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_SHORTENED);
}
END_TEST

START_TEST(test_unequal_clock_jumps_use_the_quorum_expiry)
{
    hold_all();
    for (uint32_t i = 0; i < MAX_N; i++)
        redlock__lease_handle_clock_jump(lease, i, (int64_t)(i + 1) * jump_ns, at(10));
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2) - 3 * jump_ns);
}
END_TEST

START_TEST(test_clock_jumps_accumulate)
{
    hold_all();
    jump_clocks(0x1f, jump_ns, 10);
    jump_clocks(0x0f, jump_ns, 11);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2) - 2 * jump_ns);
}
END_TEST

START_TEST(test_any_clock_jump_shortens_a_bare_quorum)
{
    hold("ooo");
    jump_clocks(0x18, jump_ns, 10); /* not counted */
    ck_assert_int_eq(lease->deadline_ns, deadline_from(0));
    jump_clocks(0x02, jump_ns, 10);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(0) - jump_ns);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert(redlock__lease_is_held(lease, at(TTL_MS - DRIFT_MS - 101)));
    ck_assert(!redlock__lease_is_held(lease, at(TTL_MS - DRIFT_MS - 100)));
}
END_TEST

START_TEST(test_clock_jump_past_the_deadline_loses_the_lease)
{
    hold("ooo");
    jump_clocks(0x01, (TTL_MS - DRIFT_MS - 10 + _i) * REDLOCK__MS, 9);
    if (_i == 0) {
        ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
        return;
    }
    assert_lost(REDLOCK_LOST);
    jump_clocks(0x07, jump_ns, 10); /* the loss is reported only once */
    ck_assert_uint_eq(take_events(), 0);
}
END_TEST

START_TEST(test_clock_jump_below_min_validity_loses_the_lease)
{
    config.min_validity_ms = 500;
    hold("ooo");
    jump_clocks(0x01, 500 * REDLOCK__MS, 10);
    assert_lost(REDLOCK_LOST);
}
END_TEST

START_TEST(test_clock_jump_during_acquire_shortens_validity)
{
    start_acquire();
    attempt(0);
    if (_i == 0)
        jump_clocks(0x02, jump_ns, 1); /* before the node's reply */
    replies("oo", 2);
    if (_i == 1)
        jump_clocks(0x02, jump_ns, 3); /* after the node's reply */
    replies("..oss", 4);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(0) - jump_ns);
}
END_TEST

START_TEST(test_clock_jump_of_a_full_ttl_fails_the_acquire)
{
    start_acquire();
    attempt(0);
    jump_clocks(0x01, TTL_MS * REDLOCK__MS, 1);
    replies("oooss", 2);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert_int_eq(lease->result, REDLOCK_EXPIRED);
}
END_TEST

START_TEST(test_retry_ignores_earlier_clock_jumps)
{
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    start_acquire();
    attempt(0);
    jump_clocks(0x01, jump_ns, 1);
    replies("xxx", 2);
    abandon();
    jump_clocks(0x01, jump_ns, 3); /* no effect between attempts */
    attempt(200);
    replies("ooo", 201);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(200));
}
END_TEST

START_TEST(test_clock_jump_during_extend_lowers_both_deadlines)
{
    hold("ooo");
    extend(TTL_MS, 100);
    jump_clocks(0x04, jump_ns, 101);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(0) - jump_ns);
    replies("ooo", 102);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(100) - jump_ns);
    extend(TTL_MS, 200);
    replies("ooo", 201);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(200)); /* this round began after the jump */
}
END_TEST

START_TEST(test_clock_jump_applies_to_late_replies)
{
    hold_all();
    extend(TTL_MS, 100);
    replies("ooo", 101);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(100));
    jump_clocks(0x1f, jump_ns, 102);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(100) - jump_ns);
    replies("...oo", 103);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(100) - jump_ns);
}
END_TEST

START_TEST(test_clock_jump_shortens_the_first_imported_extend)
{
    import_lease(0x07);
    jump_clocks(0x07, jump_ns, 1);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_IMPORTED);
    extend(TTL_MS, 10);
    jump_clocks(0x07, 2 * jump_ns, 11);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_RENEWING);
    replies("ooo", 12);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(10) - 2 * jump_ns);
}
END_TEST

START_TEST(test_clock_jump_after_release_is_ignored)
{
    hold("ooo");
    redlock__lease_start_release(lease);
    (void)take_wants();
    redlock__lease_begin_release(lease, at(1));
    jump_clocks(0x1f, jump_ns, 2);
    replies("ooo", 3);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    jump_clocks(0x1f, jump_ns, 4);
    ck_assert_uint_eq(take_events() & REDLOCK__EVENT_BIT_LOST, 0);
}
END_TEST

START_TEST(test_huge_clock_jumps_do_not_overflow)
{
    hold_all();
    jump_clocks(0x03, INT64_MAX, 10);
    jump_clocks(0x03, INT64_MAX, 10);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2));
    jump_clocks(0x04, INT64_MAX, 10);
    assert_lost(REDLOCK_LOST);
}
END_TEST

/* ---- clocks that run fast ---- */

START_TEST(test_each_node_has_its_own_drift_allowance)
{
    node_ppm[0] = 50000;
    node_ppm[2] = 90000;
    node_ppm[3] = 20000;
    hold("ooo");
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(0), TTL_MS, 90000));
    replies("...oo", 1);
    extend(TTL_MS, 2);
    replies("ooooo", 3);
    ck_assert_uint_eq(lease->counted, 0x1f);
    /* Node 3 has the third-smallest allowance, so it determines the deadline. */
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(2), TTL_MS, 20000));
}
END_TEST

START_TEST(test_new_drift_allowance_applies_to_the_next_round)
{
    hold("ooo");
    node_ppm[0] = 50000;
    ck_assert_int_eq(lease->deadline_ns, deadline_from(0));
    extend(TTL_MS, 100);
    replies("ooo", 101);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(100), TTL_MS, 50000));
}
END_TEST

/* Newly measured drift shortens a vote in proportion to this TTL. */
START_TEST(test_longest_ttl_includes_an_open_extend)
{
    hold("ooo");
    extend(_i == 0 ? TTL_MS / 2 : 2 * TTL_MS, 10);
    ck_assert_int_eq(redlock__lease_longest_ttl_ms(lease), _i == 0 ? TTL_MS : 2 * TTL_MS);
}
END_TEST

/* ---- restarts and flushes ---- */

START_TEST(test_data_loss_withdraws_a_grant)
{
    acquire("oo");
    lose_data(0, 2);
    ck_assert_int_eq(lease->nodes[0].vote, REDLOCK_VOTE_DOWN);
    ck_assert_str_eq(redlock__lease_vote_text(lease, 0),
                     "the node restarted, was flushed or was reconfigured");
    replies("..o", 3);
    ck_assert_int_eq(lease->state,
                     REDLOCK__LEASE_ACQUIRING); /* only two of the three grants remain */
    replies("...o", 4);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_uint_eq(lease->counted, 0x0e);
}
END_TEST

START_TEST(test_withdrawn_grant_can_fail_the_attempt)
{
    acquire(_i == 0 ? "ooss" : "ooxx");
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    lose_data(1, 2);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert_int_eq(lease->result, _i == 0 ? REDLOCK_NO_QUORUM : REDLOCK_BUSY);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_ABANDON);
}
END_TEST

START_TEST(test_data_loss_marks_a_pending_node_as_down)
{
    acquire("oo");
    lose_data(4, 2);
    ck_assert_int_eq(lease->nodes[4].vote, REDLOCK_VOTE_DOWN);
    replies("..o", 3);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
}
END_TEST

START_TEST(test_data_loss_shrinks_the_counted_set)
{
    hold_all();
    lose_data(1, 10);
    ck_assert_uint_eq(lease->counted, 0x1d);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2));
    lose_data(1, 11); /* a repeated report has no effect */
    ck_assert_uint_eq(lease->counted, 0x1d);
    lose_data(4, 12);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_uint_eq(take_events(), 0);
    lose_data(0, 13);
    assert_lost(REDLOCK_LOST);
    lose_data(2, 14);
    ck_assert_uint_eq(take_events(), 0);
}
END_TEST

START_TEST(test_data_loss_on_an_uncounted_node_is_harmless)
{
    hold("ooo");
    lose_data(4, 10);
    ck_assert_uint_eq(lease->counted, 0x07);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    lose_data(0, 11);
    assert_lost(REDLOCK_LOST);
}
END_TEST

/* The remaining nodes may have earlier expiry times. */
START_TEST(test_data_loss_can_lower_the_deadline)
{
    hold_all();
    jump_clocks(0x03, jump_ns, 10);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2));
    lose_data(4, 11);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2) - jump_ns);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
}
END_TEST

START_TEST(test_data_loss_can_end_the_validity)
{
    hold_all();
    jump_clocks(0x03, TTL_MS * REDLOCK__MS, 10);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    lose_data(4, 11);
    assert_lost(REDLOCK_LOST);
}
END_TEST

START_TEST(test_node_cannot_rejoin_in_the_round_of_its_data_loss)
{
    hold_all();
    extend(TTL_MS, 10);
    if (_i == 0)
        replies("o", 11);
    lose_data(0, 12);
    ck_assert_uint_eq(lease->counted, 0x1e);
    replies(".ooo", 13);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_uint_eq(lease->counted, 0x1e);
    replies("o", 14); /* late, or set again meanwhile */
    ck_assert_uint_eq(lease->counted, 0x1e);
    extend(TTL_MS, 20);
    replies("ooooo", 21);
    ck_assert_uint_eq(lease->counted, 0x1f); /* the key was confirmed before this round */
}
END_TEST

START_TEST(test_data_loss_can_fail_an_open_extend)
{
    hold_all();
    extend(TTL_MS, 10);
    replies("oosss", 11);
    ck_assert_int_eq(lease->result, REDLOCK_NO_QUORUM);
    extend(TTL_MS, 20);
    replies("oos", 21);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_RENEWING);
    replies("...s", 22);
    lose_data(0, 23); /* it can't be won any more */
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->result, REDLOCK_NO_QUORUM);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(2));
}
END_TEST

START_TEST(test_data_loss_ends_an_imported_lease)
{
    import_lease(0x07);
    lose_data(0, 1);
    assert_lost(REDLOCK_EXPIRED);
}
END_TEST

START_TEST(test_data_loss_is_ignored_between_attempts)
{
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    acquire("xxx");
    lose_data(0, 2);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_WAITING);
    ck_assert_int_eq(lease->nodes[0].vote, REDLOCK_VOTE_OTHER_OWNER);
}
END_TEST

/* A node that cannot vote does not join the counted set, even if it has the key. */
START_TEST(test_only_voters_join_the_counted_set)
{
    hold("ooo");
    replies("...oo", NODE_TIMEOUT_MS + 1);
    voters = 0x0f;
    extend(TTL_MS, 2);
    replies("ooooo", 3);
    ck_assert_uint_eq(lease->counted, 0x0f);
    voters = 0x11;
    extend(TTL_MS, 4);
    replies("ooooo", 5);
    ck_assert_uint_eq(lease->counted, 0x1f); /* counted nodes stay counted */
}
END_TEST

/* ---- margin ---- */

static int margin(int64_t ms)
{
    return redlock__lease_spare_nodes(lease, at(ms));
}

START_TEST(test_margin_counts_spare_nodes)
{
    ck_assert_int_eq(margin(0), -1);
    start_acquire();
    attempt(0);
    replies("oo", 1);
    ck_assert_int_eq(margin(1), -1);
    replies("..o", 2);
    ck_assert_int_eq(margin(2), 0);
    replies("...oo", 3);
    ck_assert_int_eq(margin(3), 0); /* grants after the node timeout are not counted */
    (void)take_events();
    extend(TTL_MS, 4);
    ck_assert_int_eq(margin(4), 0);
    replies("ooooo", 5);
    ck_assert_int_eq(margin(5), 2);
    lose_data(3, 6);
    ck_assert_int_eq(margin(6), 1);
    lose_data(4, 6);
    ck_assert_int_eq(margin(6), 0);
    lose_data(0, 6);
    ck_assert_int_eq(margin(6), -1);
}
END_TEST

START_TEST(test_margin_excludes_expired_nodes)
{
    hold_all();
    ck_assert_int_eq(margin(10), 2);
    jump_clocks(0x01, TTL_MS * REDLOCK__MS, 10);
    ck_assert_int_eq(margin(10), 1);
    jump_clocks(0x02, TTL_MS * REDLOCK__MS, 10);
    ck_assert_int_eq(margin(10), 0);
    jump_clocks(0x04, TTL_MS * REDLOCK__MS, 10);
    ck_assert_int_eq(margin(10), -1);
}
END_TEST

START_TEST(test_margin_is_negative_after_expiry)
{
    hold_all();
    int64_t end = redlock__held_until(lease->deadline_ns, 0);
    ck_assert_int_eq(redlock__lease_spare_nodes(lease, end - 1), 2);
    ck_assert_int_eq(redlock__lease_spare_nodes(lease, end), -1);
}
END_TEST

static void assert_cause(enum redlock__loss cause, int64_t ms)
{
    ck_assert_int_eq(redlock__lease_loss(lease, at(ms)), cause);
    tick(ms);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
    redlock__lease_start_release(lease);
    ck_assert_int_eq(redlock__lease_loss(lease, at(10 * ms)), cause);
}

static void restart_majority(void)
{
    for (uint32_t i = 0; i < 3; i++)
        redlock__lease_handle_data_loss(lease, i, REDLOCK__LOSS_RESTART, &random_state, at(10));
}

START_TEST(test_cause_of_an_expiry)
{
    hold_all();
    jump_clocks(ALL_NODES, REDLOCK__MS, 10);
    ck_assert_int_eq(redlock__lease_loss(lease, at(10)), REDLOCK__LOSS_NONE);
    assert_cause(REDLOCK__LOSS_UNRENEWED, TTL_MS);

    config.renew = true;
    hold_all();
    assert_cause(REDLOCK__LOSS_STALL, TTL_MS);

    hold_all();
    tick(TTL_MS / 2);
    begin_extend(TTL_MS / 2);
    replies("eeeee", TTL_MS / 2);
    assert_cause(REDLOCK__LOSS_NO_QUORUM, TTL_MS);

    config.max_hold_ms = TTL_MS / 2;
    hold_all();
    assert_cause(REDLOCK__LOSS_MAX_HOLD, TTL_MS);
}
END_TEST

START_TEST(test_clock_jump_is_the_cause_until_an_extend_succeeds)
{
    hold_all();
    jump_clocks(ALL_NODES, 20 * jump_ns, 10);
    assert_cause(REDLOCK__LOSS_CLOCK_JUMP, 10);

    hold_all();
    jump_clocks(ALL_NODES, 5 * jump_ns, 10);
    assert_cause(REDLOCK__LOSS_CLOCK_JUMP, TTL_MS);

    hold_all();
    jump_clocks(ALL_NODES, 5 * jump_ns, 10);
    extend(TTL_MS, 20);
    replies("ooooo", 21);
    assert_cause(REDLOCK__LOSS_UNRENEWED, 2 * TTL_MS);
}
END_TEST

START_TEST(test_cause_of_a_missing_key)
{
    hold_all();
    extend(TTL_MS, 10);
    replies(_i == 0 ? "fff" : "xxx", 11);
    assert_cause(_i == 0 ? REDLOCK__LOSS_MISSING_KEY : REDLOCK__LOSS_OTHER_OWNER, 11);

    hold_all();
    for (uint32_t i = 0; i < 3; i++)
        lose_data(i, 10);
    assert_cause(REDLOCK__LOSS_DATA, 10);

    hold_all();
    restart_majority();
    assert_cause(REDLOCK__LOSS_RESTART, 10);

    config.renew = true;
    hold_all();
    restart_majority();
    extend(TTL_MS, 20);
    replies("fffoo", 21);
    assert_cause(REDLOCK__LOSS_KEY_GONE, TTL_MS);
}
END_TEST

/* ---- main ---- */

static void add_clocks(TCase *t)
{
    tcase_add_loop_test(t, test_minority_clock_jump_keeps_the_deadline, 0, 5);
    tcase_add_loop_test(t, test_majority_clock_jump_lowers_the_deadline, 0, 5);
    tcase_add_test(t, test_unequal_clock_jumps_use_the_quorum_expiry);
    tcase_add_test(t, test_clock_jump_is_reported_and_triggers_renewal);
    tcase_add_test(t, test_clock_jump_during_acquire_triggers_renewal);
    tcase_add_loop_test(t, test_clock_jump_during_extend_triggers_renewal, 0, 2);
    tcase_add_test(t, test_restart_that_lowers_the_deadline_triggers_renewal);
    tcase_add_test(t, test_shorter_ttl_is_reported);
    tcase_add_test(t, test_clock_jumps_accumulate);
    tcase_add_test(t, test_any_clock_jump_shortens_a_bare_quorum);
    tcase_add_loop_test(t, test_clock_jump_past_the_deadline_loses_the_lease, 0, 2);
    tcase_add_test(t, test_clock_jump_below_min_validity_loses_the_lease);
    tcase_add_loop_test(t, test_clock_jump_during_acquire_shortens_validity, 0, 2);
    tcase_add_test(t, test_clock_jump_of_a_full_ttl_fails_the_acquire);
    tcase_add_test(t, test_retry_ignores_earlier_clock_jumps);
    tcase_add_test(t, test_clock_jump_during_extend_lowers_both_deadlines);
    tcase_add_test(t, test_clock_jump_applies_to_late_replies);
    tcase_add_test(t, test_clock_jump_shortens_the_first_imported_extend);
    tcase_add_test(t, test_clock_jump_after_release_is_ignored);
    tcase_add_test(t, test_huge_clock_jumps_do_not_overflow);
    tcase_add_test(t, test_each_node_has_its_own_drift_allowance);
    tcase_add_test(t, test_new_drift_allowance_applies_to_the_next_round);
    tcase_add_loop_test(t, test_longest_ttl_includes_an_open_extend, 0, 2);
}

static void add_data_loss(TCase *t)
{
    tcase_add_test(t, test_data_loss_withdraws_a_grant);
    tcase_add_loop_test(t, test_withdrawn_grant_can_fail_the_attempt, 0, 2);
    tcase_add_test(t, test_data_loss_marks_a_pending_node_as_down);
    tcase_add_test(t, test_data_loss_shrinks_the_counted_set);
    tcase_add_test(t, test_data_loss_on_an_uncounted_node_is_harmless);
    tcase_add_test(t, test_data_loss_can_lower_the_deadline);
    tcase_add_test(t, test_data_loss_can_end_the_validity);
    tcase_add_loop_test(t, test_node_cannot_rejoin_in_the_round_of_its_data_loss, 0, 2);
    tcase_add_test(t, test_data_loss_can_fail_an_open_extend);
    tcase_add_test(t, test_data_loss_ends_an_imported_lease);
    tcase_add_test(t, test_data_loss_is_ignored_between_attempts);
    tcase_add_test(t, test_cause_of_an_expiry);
    tcase_add_test(t, test_clock_jump_is_the_cause_until_an_extend_succeeds);
    tcase_add_loop_test(t, test_cause_of_a_missing_key, 0, 2);
    tcase_add_test(t, test_only_voters_join_the_counted_set);
}

static void add_margin(TCase *t)
{
    tcase_add_test(t, test_margin_counts_spare_nodes);
    tcase_add_test(t, test_margin_excludes_expired_nodes);
    tcase_add_test(t, test_margin_is_negative_after_expiry);
}

int main(void)
{
    Suite *suite = suite_create("lease_losses");
    add_clocks(add_case(suite, "clocks"));
    add_data_loss(add_case(suite, "data loss"));
    add_margin(add_case(suite, "margin"));
    return test_run_suite(suite);
}
