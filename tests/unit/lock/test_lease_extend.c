/*
 * Extends and renewals: the counted set, the deadline, refilling missing keys, loss of the lock,
 * and imported leases.
 */
#include "lease_fixture.h"
#include "support.h"

/* ---- extending ---- */

START_TEST(test_successful_extend_moves_the_deadline)
{
    hold("ooo");
    extend(2 * TTL_MS, 500);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(0), TTL_MS, DRIFT_PPM));
    replies("ooo", 501);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(500), 2 * TTL_MS, DRIFT_PPM));
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE);
}
END_TEST

START_TEST(test_shorter_ttl_lowers_the_deadline_before_sending)
{
    hold("ooo");
    extend(100, 10);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(10), 100, DRIFT_PPM));
    replies("osses", 20);
    ck_assert_int_eq(lease->result, REDLOCK_NO_QUORUM);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(10), 100, DRIFT_PPM)); /* stays low */
}
END_TEST

/* The shorter extend waits for its round, so replies to the previous one still count. */
START_TEST(test_late_replies_do_not_undo_a_shorter_ttl)
{
    hold_all();
    extend(TTL_MS, 10);
    replies("ooo", 11);
    redlock__lease_start_extend(lease, 100);
    redlock__lease_apply_shorter_ttl(lease, DRIFT_PPM, at(12));
    replies("...oo", 13);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(12), 100, DRIFT_PPM));
}
END_TEST

START_TEST(test_keys_stay_until_the_latest_reported_deadline)
{
    int64_t reported_ns = redlock__deadline(at(0), TTL_MS, DRIFT_PPM);

    hold("ooo");
    extend(100, 10);
    replies("ooo", 11);
    redlock__lease_handle_deadline(lease, reported_ns - 1);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
    ck_assert_uint_eq(take_wants(), 0);
    redlock__lease_handle_deadline(lease, reported_ns);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_ABANDON);
}
END_TEST

START_TEST(test_failed_extend_keeps_the_deadline_and_keys)
{
    hold("ooooo");
    extend(5 * TTL_MS, 10);
    replies("ooess", 11);
    ck_assert_int_eq(lease->result, REDLOCK_NO_QUORUM);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(0), TTL_MS, DRIFT_PPM));
    ck_assert_uint_eq(take_wants(), 0);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE);
}
END_TEST

START_TEST(test_extend_needs_a_quorum_of_the_counted_set)
{
    hold("ooo");
    replies("...oo", 2); /* granted after the node timeout */
    extend(TTL_MS, 10);
    replies("ooess", 11);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->result, REDLOCK_NO_QUORUM);
    extend(TTL_MS, 20);
    replies("oo.oo", 21);
    ck_assert_int_eq(lease->op, REDLOCK__OP_EXTEND); /* four successes, but only two are counted */
    replies("..o", 22);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_uint_eq(lease->counted, 0x1f); /* known before the round began: now counted */
}
END_TEST

START_TEST(test_extend_fails_when_the_grant_that_it_awaits_is_late)
{
    struct redlock__lease_vote grant = {
        .nodes = 1 << 3, .command = REDLOCK__CMD_SET, .vote = REDLOCK_VOTE_OURS, .text = ""};

    hold("ooo.x");
    grant.round_no = lease->round_no;
    extend(TTL_MS, 1);
    replies("oos.x", 1);
    ck_assert_int_eq(lease->result, REDLOCK_PENDING);
    redlock__lease_handle_vote(lease, &grant, at(NODE_TIMEOUT_MS + 1));
    ck_assert_int_eq(lease->result, REDLOCK_NO_QUORUM);
}
END_TEST

START_TEST(test_newly_confirmed_node_joins_in_the_next_round)
{
    hold("ooo");
    ck_assert_uint_eq(claim->confirmed, 0x7);
    extend(TTL_MS, 10);
    replies("ooo", 11);
    replies("...o", 12); /* late, and not known when the round began */
    ck_assert_uint_eq(lease->counted, 0x7);
    ck_assert_uint_eq(claim->confirmed, 0xf);
    extend(TTL_MS, 20);
    ck_assert_uint_eq(lease->renewal.may_join, 0xf);
    replies("ooo", 21);
    ck_assert_uint_eq(lease->counted, 0x7);
    replies("...o", 22);
    ck_assert_uint_eq(lease->counted, 0xf);
}
END_TEST

START_TEST(test_node_without_the_key_leaves_the_counted_set)
{
    hold_all();
    extend(TTL_MS, 10);
    replies("fx", 11);
    ck_assert_uint_eq(lease->counted, 0x1c);
    replies("..ooo", 12);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_uint_eq(lease->counted, 0x1c);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_REFILL);
    ck_assert_uint_eq(lease->renewal.refill, 0x1); /* only the node without a key */
}
END_TEST

START_TEST(test_counted_set_below_quorum_loses_the_lease)
{
    hold("ooo");
    extend(TTL_MS, 10);
    replies(_i == 0 ? "f" : "x", 11);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
    ck_assert_int_eq(lease->result, REDLOCK_LOST);
    ck_assert(!redlock__lease_is_held(lease, at(11)));
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE | REDLOCK__EVENT_BIT_LOST);
    ck_assert_uint_eq(take_wants(), 0); /* nothing is set again, and nothing is deleted yet */
}
END_TEST

START_TEST(test_no_refill_after_a_failed_round)
{
    hold_all();
    extend(TTL_MS, 10);
    replies("fosss", 11);
    ck_assert_int_eq(lease->result, REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(take_wants() & REDLOCK__WANT_REFILL, 0);
}
END_TEST

START_TEST(test_no_refill_while_a_set_may_arrive)
{
    hold("ooo"); /* 3 and 4 have not answered their SET */
    extend(TTL_MS, 10);
    replies("ooo", 11);
    replies("...ff", 12);
    ck_assert_uint_eq(lease->renewal.refill, 0);
    ck_assert_uint_eq(take_wants() & REDLOCK__WANT_REFILL, 0);
}
END_TEST

START_TEST(test_extend_after_the_deadline_fails_as_expired)
{
    hold("ooo");
    extend(TTL_MS, 900);
    replies("oo", 950);
    int64_t end = redlock__held_until(lease->deadline_ns, 0);
    redlock__lease_handle_deadline(lease, end); /* timers run before replies */
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
    ck_assert_int_eq(lease->result, REDLOCK_EXPIRED);
    replies("..o", 990);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
    ck_assert_int_eq(lease->deadline_ns, 0); /* the loss is final */
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE | REDLOCK__EVENT_BIT_LOST);
}
END_TEST

START_TEST(test_extend_of_a_lost_lease_returns_the_reason)
{
    hold("ooo");
    redlock__lease_handle_deadline(lease, at(TTL_MS));
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_ABANDON);
    redlock__lease_start_extend(lease, TTL_MS);
    ck_assert_int_eq(lease->result, REDLOCK_EXPIRED);
    ck_assert_uint_eq(take_wants(), 0);
}
END_TEST

/* ---- renewing ---- */

START_TEST(test_renewal_due_soon_joins_a_batch)
{
    int64_t due_ns = t0 + TTL_MS * REDLOCK__MS / 3, early_ns = TTL_MS * REDLOCK__MS / 64;

    hold("ooo");
    ck_assert(!redlock__lease_join_renewal(lease, due_ns)); /* it doesn't renew */
    config.renew = true;
    hold("ooo");
    ck_assert(!redlock__lease_join_renewal(lease, due_ns - early_ns - 1));
    ck_assert_uint_eq(take_wants(), 0);
    ck_assert(redlock__lease_join_renewal(lease, due_ns - early_ns));
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_EXTEND);
    ck_assert(!redlock__lease_join_renewal(lease, due_ns)); /* once */
}
END_TEST

START_TEST(test_renewal_is_due_after_a_third_of_the_ttl)
{
    config.renew = true;
    hold("ooo");
    ck_assert_int_eq(redlock__lease_next_deadline(lease), t0 + TTL_MS * REDLOCK__MS / 3);
    tick(334);
    begin_extend(334);
    replies("ooo", 335);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_RENEWED);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(334), TTL_MS, DRIFT_PPM));
    ck_assert_int_eq(lease->renewal.due_ns, at(334) + TTL_MS * REDLOCK__MS / 3);
}
END_TEST

START_TEST(test_renewal_interval_excludes_the_minimum_validity)
{
    config.renew = true;
    config.min_validity_ms = 400;
    hold("ooo");
    ck_assert_int_eq(lease->renewal.due_ns, at(200));
}
END_TEST

START_TEST(test_retry_is_delayed_even_if_the_ttl_leaves_no_validity)
{
    config.renew = true;
    config.min_validity_ms = 400;
    hold("ooo");
    extend(400, 10);
    replies("eeeee", 10);
    ck_assert_int_eq(lease->renewal.due_ns, at(10) + REDLOCK__MS / 10);
}
END_TEST

START_TEST(test_failing_and_lost_are_each_reported_once)
{
    uint32_t events = 0, failing = 0, lost = 0;
    config.renew = true;
    hold("ooo");
    int64_t end = redlock__held_until(lease->deadline_ns, 0);
    for (int k = 0; k < 100 && lease->state != REDLOCK__LEASE_LOST; k++) {
        int64_t due = redlock__lease_next_deadline(lease);
        redlock__lease_handle_deadline(lease, due);
        if (lease->state == REDLOCK__LEASE_HELD) {
            begin_extend((due - t0) / REDLOCK__MS + 1);
            replies("sssss", (due - t0) / REDLOCK__MS + 2);
        }
        events = take_events();
        failing += (events & REDLOCK__EVENT_BIT_FAILING) != 0;
        lost += (events & REDLOCK__EVENT_BIT_LOST) != 0;
        ck_assert(lost == 0 || due <= end);
    }
    ck_assert_uint_eq(failing, 1);
    ck_assert_uint_eq(lost, 1);
    ck_assert_int_eq(redlock__lease_lost_reason(lease), REDLOCK_EXPIRED);
    tick(TTL_MS);
    abandon();
    ck_assert_int_eq(redlock__lease_next_deadline(lease), REDLOCK__NEVER);
}
END_TEST

START_TEST(test_successful_renewal_clears_the_failure)
{
    config.renew = true;
    hold("ooo");
    for (int k = 0; k < 2; k++) {
        tick(400 + 600 * k);
        begin_extend(400 + 600 * k);
        replies("oosss", 410 + 600 * k);
        ck_assert_uint_eq(take_events(),
                          REDLOCK__EVENT_BIT_FAILING); /* raised again after a recovery */
        tick(600 + 600 * k);
        begin_extend(600 + 600 * k);
        replies("ooo", 601 + 600 * k);
        ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_RENEWED);
        ck_assert(redlock__lease_is_held(lease, at(601 + 600 * k)));
    }
}
END_TEST

START_TEST(test_max_hold_ends_renewal_and_the_lease)
{
    config.renew = true;
    config.max_hold_ms = 1500;
    hold("ooo");
    tick(400);
    begin_extend(400);
    replies("ooo", 401);
    ck_assert_int_lt(lease->deadline_ns, at(1500));
    tick(800);
    begin_extend(800);
    replies("ooo", 801);
    ck_assert_int_eq(lease->deadline_ns, at(1500));
    ck_assert_int_eq(lease->renewal.due_ns, REDLOCK__NEVER);
    redlock__lease_handle_deadline(lease, at(1500));
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
}
END_TEST

START_TEST(test_manual_extend_waits_for_the_open_renewal)
{
    config.renew = true;
    hold("ooo");
    tick(400);
    begin_extend(400);
    redlock__lease_start_extend(lease, 5 * TTL_MS);
    ck_assert_int_eq(lease->renewal.round_ttl_ms, TTL_MS);
    replies("ooo", 401);
    ck_assert_int_eq(lease->op, REDLOCK__OP_EXTEND); /* the manual extend still needs a round */
    begin_extend(401);
    replies("ooo", 402);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(401), 5 * TTL_MS, DRIFT_PPM));
}
END_TEST

START_TEST(test_detach_stops_renewal)
{
    config.renew = true;
    hold("ooo");
    replies("...oo", 1);
    redlock__lease_start_detach(lease);
    ck_assert_int_eq(redlock__lease_next_deadline(lease),
                     redlock__held_until(lease->deadline_ns, 0));
}
END_TEST

START_TEST(test_detach_before_the_lock_is_held_arms_no_timer)
{
    start_acquire();
    attempt(0);
    redlock__lease_start_detach(lease);
    replies("ooo", 1);
    ck_assert_int_eq(redlock__lease_next_deadline(lease),
                     redlock__held_until(lease->deadline_ns, 0));
}
END_TEST

/* ---- imported ---- */

START_TEST(test_imported_lease_is_held_only_after_an_extend)
{
    config.renew = true;
    import_lease(0x7);
    ck_assert(!redlock__lease_is_held(lease, at(0)));
    ck_assert_int_eq(redlock__lease_next_deadline(lease), REDLOCK__NEVER);
    extend(TTL_MS, 10);
    replies("ooo", 11);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert(redlock__lease_is_held(lease, at(11)));
    ck_assert_int_ne(lease->renewal.due_ns, REDLOCK__NEVER);
}
END_TEST

START_TEST(test_imported_lease_never_refills)
{
    import_lease(0xf);
    extend(TTL_MS, 10);
    replies("ooof", 11);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    reply(3, REDLOCK_VOTE_FREE, 12);
    ck_assert_uint_eq(lease->counted, 0x7);
    ck_assert_uint_eq(take_wants() & REDLOCK__WANT_REFILL, 0);
    ck_assert_uint_eq(lease->renewal.refill, 0);
}
END_TEST

START_TEST(test_imported_lease_distinguishes_expired_from_lost)
{
    import_lease(0x7);
    extend(TTL_MS, 10);
    replies(_i == 0 ? "f" : "x", 11);
    ck_assert_int_eq(lease->result, _i == 0 ? REDLOCK_EXPIRED : REDLOCK_LOST);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
}
END_TEST

START_TEST(test_imported_lease_survives_a_failed_extend)
{
    import_lease(0x7);
    extend(TTL_MS, 10);
    replies("sss", 20);
    ck_assert_int_eq(lease->result, REDLOCK_NO_QUORUM);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_IMPORTED);
    ck_assert(!redlock__lease_is_held(lease, at(20)));
    extend(TTL_MS, 30);
    replies("ooo", 31);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
}
END_TEST

/* An imported lease has no deadline yet, so no timer ends it before the replies. */
START_TEST(test_first_extend_that_uses_up_its_validity_fails_as_expired)
{
    import_lease(0x7);
    extend(TTL_MS, 10);
    replies("ooo", 10 + TTL_MS);
    ck_assert_int_eq(lease->result, REDLOCK_EXPIRED);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
}
END_TEST

/* ---- main ---- */

static void add_extending(TCase *t)
{
    tcase_add_test(t, test_successful_extend_moves_the_deadline);
    tcase_add_test(t, test_shorter_ttl_lowers_the_deadline_before_sending);
    tcase_add_test(t, test_late_replies_do_not_undo_a_shorter_ttl);
    tcase_add_test(t, test_keys_stay_until_the_latest_reported_deadline);
    tcase_add_test(t, test_failed_extend_keeps_the_deadline_and_keys);
    tcase_add_test(t, test_extend_needs_a_quorum_of_the_counted_set);
    tcase_add_test(t, test_extend_fails_when_the_grant_that_it_awaits_is_late);
    tcase_add_test(t, test_newly_confirmed_node_joins_in_the_next_round);
    tcase_add_test(t, test_node_without_the_key_leaves_the_counted_set);
    tcase_add_loop_test(t, test_counted_set_below_quorum_loses_the_lease, 0, 2);
    tcase_add_test(t, test_no_refill_after_a_failed_round);
    tcase_add_test(t, test_no_refill_while_a_set_may_arrive);
    tcase_add_test(t, test_extend_after_the_deadline_fails_as_expired);
    tcase_add_test(t, test_extend_of_a_lost_lease_returns_the_reason);
}

static void add_renewing(TCase *t)
{
    tcase_add_test(t, test_renewal_is_due_after_a_third_of_the_ttl);
    tcase_add_test(t, test_renewal_interval_excludes_the_minimum_validity);
    tcase_add_test(t, test_retry_is_delayed_even_if_the_ttl_leaves_no_validity);
    tcase_add_test(t, test_renewal_due_soon_joins_a_batch);
    tcase_add_test(t, test_failing_and_lost_are_each_reported_once);
    tcase_add_test(t, test_successful_renewal_clears_the_failure);
    tcase_add_test(t, test_max_hold_ends_renewal_and_the_lease);
    tcase_add_test(t, test_manual_extend_waits_for_the_open_renewal);
    tcase_add_test(t, test_detach_stops_renewal);
    tcase_add_test(t, test_detach_before_the_lock_is_held_arms_no_timer);
}

static void add_imported(TCase *t)
{
    tcase_add_test(t, test_imported_lease_is_held_only_after_an_extend);
    tcase_add_test(t, test_imported_lease_never_refills);
    tcase_add_loop_test(t, test_imported_lease_distinguishes_expired_from_lost, 0, 2);
    tcase_add_test(t, test_imported_lease_survives_a_failed_extend);
    tcase_add_test(t, test_first_extend_that_uses_up_its_validity_fails_as_expired);
}

int main(void)
{
    Suite *suite = suite_create("lease_extend");
    add_extending(add_case(suite, "extending"));
    add_renewing(add_case(suite, "renewing"));
    add_imported(add_case(suite, "imported"));
    return test_run_suite(suite);
}
