/*
 * Acquiring and releasing a lease. test_lease_extend.c covers extends and renewals.
 */
#include "lease_fixture.h"
#include "support.h"

/* ---- acquiring ---- */

START_TEST(test_validity_counts_from_the_start_of_the_attempt)
{
    start_acquire();
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_WAITING);
    ck_assert_int_eq(lease->backoff.retry_ns, at(0));
    attempt(100);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    replies("oo", 110);
    ck_assert_int_eq(lease->op, REDLOCK__OP_ACQUIRE);
    replies("..o", 120);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_int_eq(lease->deadline_ns, redlock__deadline(at(100), TTL_MS, DRIFT_PPM));
    ck_assert_uint_eq(lease->counted, 0x7);
    ck_assert_uint_eq(take_wants(), 0);
    ck_assert_int_eq(lease->renewal.due_ns, REDLOCK__NEVER); /* renewal is off by default */
}
END_TEST

START_TEST(test_grant_after_the_node_timeout_is_not_counted)
{
    hold("ooo");
    reply(3, REDLOCK_VOTE_OURS, 5);
    ck_assert_uint_eq(lease->counted, 0x7);
    ck_assert_uint_eq(claim->confirmed, 0xf);
    ck_assert_int_eq(lease->nodes[3].vote, REDLOCK_VOTE_OURS); /* still reported */
}
END_TEST

START_TEST(test_only_nodes_that_replied_have_a_latency)
{
    ck_assert_int_eq(lease->nodes[0].elapsed_us, -1);
    ck_assert_str_eq(redlock__lease_vote_text(lease, 0), "");
    start_acquire();
    attempt(0);
    replies("oxes", 2);
    for (uint32_t i = 0; i < MAX_N; i++)
        ck_assert_int_eq(lease->nodes[i].elapsed_us, i < 3 ? 2000 : -1);
    ck_assert_str_eq(redlock__lease_vote_text(lease, 0), "");
    ck_assert_str_eq(redlock__lease_vote_text(lease, 4), "no reply before the result was decided");
}
END_TEST

START_TEST(test_minimum_hold_of_a_provisional_lease_starts_at_confirmation)
{
    config.provisional = true;
    config.min_hold_ms = 500;
    hold("ooo");
    ck_assert_int_eq(redlock__claim_remaining_hold_ms(claim, at(100)), 0);
    redlock__lease_confirm(lease, false, at(100));
    ck_assert_int_eq(redlock__claim_remaining_hold_ms(claim, at(100)), 500);
}
END_TEST

/* The nodes have either lost data, or only reconnected. */
START_TEST(test_provisional_lease_needs_a_check_once_its_quorum_is_in_doubt)
{
    bool lost_data = _i == 1;

    config.provisional = true;
    hold("oooo");
    for (uint32_t node = 0; node < 2; node++) {
        ck_assert(!redlock__lease_needs_check(lease, at(10)));
        ck_assert(redlock__lease_can_confirm(lease, at(10)));
        if (lost_data)
            redlock__lease_handle_data_loss(lease, node, REDLOCK__LOSS_DATA, &random_state, at(10));
        else
            redlock__lease_restore(lease, redlock__node_bit(node));
    }
    ck_assert(redlock__lease_needs_check(lease, at(10)));
    ck_assert(redlock__lease_can_confirm(lease, at(10)) == !lost_data);
    extend(TTL_MS, 20);
    replies(".ooo", 21);
    ck_assert(!redlock__lease_needs_check(lease, at(21)));
    ck_assert(redlock__lease_can_confirm(lease, at(21)));
    redlock__lease_handle_missing_keys(lease, false);
    ck_assert(!redlock__lease_can_confirm(lease, at(21)));
}
END_TEST

START_TEST(test_expiring_key_does_not_stand_in_for_a_suspect_one)
{
    config.provisional = true;
    config.min_validity_ms = 200;
    hold("ooooo");
    extend(TTL_MS, 500);
    replies("oooss", 501);
    redlock__lease_handle_data_loss(lease, 0, REDLOCK__LOSS_RESTART, &random_state, at(600));
    ck_assert(redlock__lease_can_confirm(lease, at(700)));
    ck_assert(redlock__lease_is_held(lease, at(800)));
    ck_assert(!redlock__lease_can_confirm(lease, at(800)));
}
END_TEST

START_TEST(test_single_attempt_returns_its_failure_reason)
{
    static const struct {
        const char *votes;
        int result;
    } cases[] = {{"xxx", REDLOCK_BUSY},        {"ooxxx", REDLOCK_BUSY},
                 {"oosxx", REDLOCK_BUSY},      {"ssse", REDLOCK_NO_QUORUM},
                 {"oosse", REDLOCK_NO_QUORUM}, {"eee", REDLOCK_NO_QUORUM}};
    start_acquire();
    attempt(0);
    replies(cases[_i].votes, 1);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert_int_eq(lease->result, cases[_i].result);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_ABANDON);
    ck_assert(!redlock__lease_is_held(lease, at(1)));
}
END_TEST

START_TEST(test_quorum_after_the_validity_fails_as_expired)
{
    int64_t last_ms = TTL_MS - redlock__drift_ms(TTL_MS, DRIFT_PPM) - 1;
    start_acquire();
    attempt(0);
    if (_i == 0) {
        replies("ooo", last_ms);
        ck_assert_int_eq(lease->result, REDLOCK_OK);
        return;
    }
    replies("o", 1);
    replies(".oo", last_ms + 1);
    ck_assert_int_eq(lease->result, REDLOCK_EXPIRED);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_ABANDON);
    ck_assert_int_eq(lease->deadline_ns, 0);
}
END_TEST

START_TEST(test_min_validity_ends_the_hold_early)
{
    config.min_validity_ms = 500;
    start_acquire();
    attempt(0);
    replies("ooo", 100);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    int64_t end = redlock__held_until(lease->deadline_ns, 500);
    ck_assert(redlock__lease_is_held(lease, end - 1));
    ck_assert(!redlock__lease_is_held(lease, end));
    ck_assert_int_eq(redlock__lease_next_deadline(lease), end);
    redlock__lease_handle_deadline(lease, end);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_LOST);
    ck_assert_int_eq(redlock__lease_lost_reason(lease), REDLOCK_EXPIRED);
}
END_TEST

START_TEST(test_acquire_below_min_validity_fails_as_expired)
{
    config.min_validity_ms = 900;
    start_acquire();
    attempt(0);
    replies("ooo", 100);
    ck_assert_int_eq(lease->result, REDLOCK_EXPIRED);
}
END_TEST

START_TEST(test_backoff_stays_within_its_doubling_bounds)
{
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    start_acquire();
    int64_t now_ms = 0;
    for (int k = 0; k < 30; k++) {
        int64_t upper = 10;
        for (int i = 0; i <= k && upper < 100; i++)
            upper *= 2;
        upper = redlock__min(upper, 100);
        attempt(now_ms);
        replies("xxx", now_ms);
        ck_assert_int_eq(lease->state, REDLOCK__LEASE_WAITING);
        int64_t delay_ms = (lease->backoff.retry_ns - at(now_ms)) / REDLOCK__MS;
        ck_assert_int_ge(delay_ms, 10);
        ck_assert_int_le(delay_ms, upper);
        abandon();
        now_ms += delay_ms;
    }
    ck_assert_int_eq(lease->op, REDLOCK__OP_ACQUIRE);
}
END_TEST

START_TEST(test_short_poll_interval_is_the_only_delay)
{
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    config.poll_ms = 3;
    start_acquire();
    for (int64_t now_ms = 0; now_ms < 30; now_ms += 3) {
        attempt(now_ms);
        replies("xxx", now_ms);
        ck_assert_int_eq(lease->backoff.retry_ns, at(now_ms + 3));
        abandon();
    }
}
END_TEST

START_TEST(test_no_retry_without_time_for_an_attempt)
{
    config.wait_ms = 15;
    start_acquire();
    attempt(0);
    replies("xxx", 7);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED); /* 7 + 10 > 15 */
    ck_assert_int_eq(lease->result, REDLOCK_BUSY);
}
END_TEST

START_TEST(test_wait_timeout_reports_the_last_reason)
{
    config.wait_ms = 50;
    start_acquire();
    if (_i == 1) {
        attempt(0);
        replies("xxx", 1);
        ck_assert_int_eq(lease->state, REDLOCK__LEASE_WAITING);
        abandon();
    }
    ck_assert_int_eq(redlock__lease_next_deadline(lease), at(50));
    redlock__lease_handle_deadline(lease, at(50) - 1);
    ck_assert_int_eq(lease->op, REDLOCK__OP_ACQUIRE);
    tick(50);
    ck_assert_int_eq(lease->result, _i == 1 ? REDLOCK_BUSY : REDLOCK_NO_QUORUM);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
}
END_TEST

START_TEST(test_wait_timeout_aborts_the_attempt)
{
    config.wait_ms = 50;
    start_acquire();
    attempt(40);
    replies("oo", 45);
    tick(50);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert_int_eq(lease->result, REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_ABANDON);
    replies("..ooo", 51); /* too late */
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert(!redlock__lease_is_held(lease, at(51)));
}
END_TEST

START_TEST(test_wait_timeout_during_a_retry_reports_the_complete_attempt)
{
    config.wait_ms = 50;
    start_acquire();
    attempt(0);
    replies("xxx", 1);
    abandon();
    attempt(40);
    tick(50);
    ck_assert_int_eq(lease->result, REDLOCK_BUSY);
}
END_TEST

START_TEST(test_failed_attempt_records_the_nodes_with_another_owner)
{
    config.wait_ms = 500;
    start_acquire();
    attempt(0);
    replies("oxx", 1);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING); /* nodes 0, 3 and 4 may still win */
    replies("...x", 1);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_ABANDON);
    ck_assert_uint_eq(lease->acquire.busy_nodes, 0xe);
}
END_TEST

START_TEST(test_cancelled_acquire_abandons_its_claim)
{
    start_acquire();
    if (_i == 1) {
        attempt(0);
        replies("oo", 1);
    }
    redlock__lease_stop(lease, REDLOCK_CANCELLED);
    ck_assert_int_eq(lease->result, REDLOCK_CANCELLED);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert_uint_eq(take_wants(), _i == 1 ? REDLOCK__WANT_ABANDON : 0);
}
END_TEST

START_TEST(test_replies_to_an_earlier_round_do_not_vote)
{
    config.wait_ms = 1000;
    start_acquire();
    attempt(0);
    uint32_t first = lease->round_no;
    replies("oosss", 1);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_WAITING);
    abandon();
    attempt(30);
    replies("oo", 31);
    reply_in_round(first, 2, REDLOCK_VOTE_OURS, 32);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
}
END_TEST

/* ---- releasing ---- */

START_TEST(test_release_result_follows_the_votes)
{
    static const struct {
        const char *votes;
        int result;
    } cases[] = {{"ooo", REDLOCK_OK},          {"oofff", REDLOCK_LOST}, {"ooxff", REDLOCK_LOST},
                 {"oosss", REDLOCK_NO_QUORUM}, {"fffss", REDLOCK_LOST}, {"xxxss", REDLOCK_LOST},
                 {"eeeoo", REDLOCK_NO_QUORUM}};
    hold("ooo");
    redlock__lease_start_release(lease);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_RELEASE);
    redlock__lease_begin_release(lease, at(10));
    ck_assert(!redlock__lease_is_held(lease, at(10)));
    replies(cases[_i].votes, 11);
    ck_assert_int_eq(lease->result, cases[_i].result);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE);
}
END_TEST

START_TEST(test_release_stops_renewal)
{
    config.renew = true;
    hold("ooo");
    if (_i == 1) { /* a renewal under way */
        tick(400);
        begin_extend(400);
    }
    redlock__lease_start_release(lease);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_RELEASE);
    redlock__lease_begin_release(lease, at(401));
    ck_assert_int_eq(redlock__lease_next_deadline(lease), REDLOCK__NEVER);
    replies("ooooo", 402);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_uint_eq(lease->wants & REDLOCK__WANT_EXTEND, 0);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE);
}
END_TEST

/* While the release round waits for connections, replies to an earlier renewal have no effect. */
START_TEST(test_validity_ends_before_the_release_round)
{
    config.renew = true;
    hold("ooo");
    if (_i > 0) {
        tick(400);
        begin_extend(400);
    }
    uint32_t before = lease->round_no;
    redlock__lease_start_release(lease);
    ck_assert(!redlock__lease_is_held(lease, at(401)));
    for (uint32_t i = 0; i < MAX_N; i++)
        reply_in_round(before, i, _i == 1 ? REDLOCK_VOTE_OURS : REDLOCK_VOTE_OTHER_OWNER, 402);
    redlock__lease_handle_clock_jump(lease, 0, 2 * TTL_MS * REDLOCK__MS, at(402));
    redlock__lease_withdraw_vote(lease, 1, &random_state, at(402));
    ck_assert(!redlock__lease_is_held(lease, at(402)));
    ck_assert_int_eq(redlock__lease_next_deadline(lease), REDLOCK__NEVER);
    ck_assert_int_eq(lease->result, REDLOCK_PENDING);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_RELEASE);
    redlock__lease_begin_release(lease, at(403));
    replies("ooo", 404);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE);
}
END_TEST

START_TEST(test_release_of_a_lost_lease_returns_the_reason)
{
    hold("ooo");
    redlock__lease_handle_deadline(lease, at(TTL_MS));
    abandon();
    redlock__lease_start_release(lease);
    ck_assert_int_eq(lease->result, REDLOCK_EXPIRED);
    ck_assert_uint_eq(take_wants(), 0);
}
END_TEST

START_TEST(test_cancelled_release_continues_in_the_background)
{
    hold("ooo");
    redlock__lease_start_release(lease);
    if (_i == 1) {
        (void)take_wants();
        redlock__lease_begin_release(lease, at(10));
    }
    redlock__lease_stop(lease, REDLOCK_CANCELLED);
    ck_assert_int_eq(lease->result, REDLOCK_CANCELLED);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert_uint_eq(take_wants(), _i == 1 ? 0 : REDLOCK__WANT_ABANDON);
    ck_assert(!redlock__lease_is_held(lease, at(11)));
}
END_TEST

/* ---- main ---- */

static void add_acquiring(TCase *t)
{
    tcase_add_test(t, test_validity_counts_from_the_start_of_the_attempt);
    tcase_add_test(t, test_grant_after_the_node_timeout_is_not_counted);
    tcase_add_test(t, test_only_nodes_that_replied_have_a_latency);
    tcase_add_test(t, test_minimum_hold_of_a_provisional_lease_starts_at_confirmation);
    tcase_add_loop_test(t, test_provisional_lease_needs_a_check_once_its_quorum_is_in_doubt, 0, 2);
    tcase_add_test(t, test_expiring_key_does_not_stand_in_for_a_suspect_one);
    tcase_add_loop_test(t, test_single_attempt_returns_its_failure_reason, 0, 6);
    tcase_add_loop_test(t, test_quorum_after_the_validity_fails_as_expired, 0, 2);
    tcase_add_test(t, test_min_validity_ends_the_hold_early);
    tcase_add_test(t, test_acquire_below_min_validity_fails_as_expired);
    tcase_add_test(t, test_backoff_stays_within_its_doubling_bounds);
    tcase_add_test(t, test_short_poll_interval_is_the_only_delay);
    tcase_add_test(t, test_no_retry_without_time_for_an_attempt);
    tcase_add_loop_test(t, test_wait_timeout_reports_the_last_reason, 0, 2);
    tcase_add_test(t, test_wait_timeout_aborts_the_attempt);
    tcase_add_test(t, test_wait_timeout_during_a_retry_reports_the_complete_attempt);
    tcase_add_test(t, test_failed_attempt_records_the_nodes_with_another_owner);
    tcase_add_loop_test(t, test_cancelled_acquire_abandons_its_claim, 0, 2);
    tcase_add_test(t, test_replies_to_an_earlier_round_do_not_vote);
}

static void add_releasing(TCase *t)
{
    tcase_add_loop_test(t, test_release_result_follows_the_votes, 0, 7);
    tcase_add_loop_test(t, test_release_stops_renewal, 0, 2);
    tcase_add_loop_test(t, test_validity_ends_before_the_release_round, 0, 3);
    tcase_add_test(t, test_release_of_a_lost_lease_returns_the_reason);
    tcase_add_loop_test(t, test_cancelled_release_continues_in_the_background, 0, 2);
}

int main(void)
{
    Suite *suite = suite_create("lease");
    add_acquiring(add_case(suite, "acquiring"));
    add_releasing(add_case(suite, "releasing"));
    return test_run_suite(suite);
}
