/*
 * Fenced leases: which token is chosen, which votes count, and how the commit round can fail.
 */
#include <string.h>

#include "lease_fixture.h"
#include "support.h"

enum {
    MAX_TOKEN = 100
};

static uint32_t grant_round;

static void begin_grant_round(int64_t ms)
{
    attempt(ms);
    redlock__lease_limit_token(lease, MAX_TOKEN);
    ck_assert_int_eq(lease->round_command, REDLOCK__CMD_FENCE_ACQUIRE);
    grant_round = lease->round_no;
}

static void fenced_attempt(void)
{
    config.fence = true;
    start_acquire();
    begin_grant_round(0);
}

/* Deliver a node's grant for the first round, with its token and its counter before the grant. */
static void deliver_proposal(uint32_t node, int64_t token, int64_t previous, int64_t ms)
{
    struct redlock__lease_vote outcome = {.nodes = UINT32_C(1) << node,
                                          .command = REDLOCK__CMD_FENCE_ACQUIRE,
                                          .round_no = grant_round,
                                          .vote = REDLOCK_VOTE_OURS,
                                          .proposal = {token, previous},
                                          .text = "",
                                          .random = &random_state};
    redlock__claim_handle_set_reply(claim, UINT32_C(1) << node, REDLOCK_VOTE_OURS);
    redlock__lease_handle_vote(lease, &outcome, at(ms));
}

/* Deliver the grant of a node that had no counter. */
static void deliver_grant(uint32_t node, int64_t token, int64_t ms)
{
    deliver_proposal(node, token, 0, ms);
}

/* Check that the lease requested a commit round, and begin it. */
static void begin_commit(void)
{
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_COMMIT);
    redlock__lease_begin_commit(lease);
    ck_assert_int_eq(lease->round_command, REDLOCK__CMD_FENCE_COMMIT);
}

/* Deliver the proposals 7, 7 and 8 at 10 ms and begin the commit round. Only node 2 has the chosen
 * token. */
static void reach_commit_round(void)
{
    fenced_attempt();
    deliver_grant(0, 7, 10);
    deliver_grant(1, 7, 10);
    deliver_grant(2, 8, 10);
    ck_assert_int_eq(lease->fencing.token, 8);
    ck_assert_uint_eq(lease->fencing.uncommitted, 0x1b);
    ck_assert_uint_eq(take_events(), 0);
    ck_assert_int_eq(lease->op, REDLOCK__OP_ACQUIRE);
    begin_commit();
}

static void assert_failed(int result)
{
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert_int_eq(lease->result, result);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_ABANDON);
    ck_assert_uint_eq(take_events(), REDLOCK__EVENT_BIT_DONE);
    ck_assert_int_eq(lease->deadline_ns, 0);
    ck_assert_int_eq(lease->fencing.token, 0); /* an uncommitted token must not be exposed */
}

/* Return the deadline for a round that began at `ms`. */
static int64_t deadline_from(int64_t ms)
{
    return redlock__deadline(at(ms), TTL_MS, DRIFT_PPM);
}

static void assert_refused(uint32_t node, const char *reason)
{
    ck_assert_int_eq(lease->nodes[node].vote, REDLOCK_VOTE_ERROR);
    ck_assert_ptr_nonnull(strstr(redlock__lease_vote_text(lease, node), reason));
}

/* ---- the choice of the token ---- */

/* Cover every quorum of five nodes with proposals from 1 to 3. */
START_TEST(test_token_is_the_highest_proposal_of_the_first_quorum)
{
    for (uint32_t quorum = 0; quorum <= ALL_NODES; quorum++)
        for (int code = 0; redlock__count_nodes(quorum) == 3 && code < 3 * 3 * 3; code++) {
            int64_t tokens[MAX_N] = {0}, highest = 0;
            int rest = code;

            fenced_attempt();
            for (uint32_t i = 0; i < MAX_N; i++)
                if (redlock__has_node(quorum, i)) {
                    tokens[i] = rest % 3 + 1;
                    rest /= 3;
                    highest = redlock__max(highest, tokens[i]);
                    deliver_grant(i, tokens[i], 10);
                }
            ck_assert_int_eq(lease->fencing.token, highest);
            for (uint32_t i = 0; i < MAX_N; i++)
                ck_assert(redlock__has_node(lease->fencing.uncommitted, i) ==
                          (tokens[i] != highest));
            ck_assert((lease->state == REDLOCK__LEASE_HELD) ==
                      (lease->fencing.uncommitted == (ALL_NODES & ~quorum)));
        }
}
END_TEST

START_TEST(test_proposal_above_the_limit_is_neither_counted_nor_chosen)
{
    fenced_attempt();
    deliver_grant(0, MAX_TOKEN + 1, 1);
    assert_refused(0, "far ahead of the clock");
    deliver_grant(1, MAX_TOKEN, 1);
    deliver_grant(2, MAX_TOKEN, 1);
    ck_assert_int_eq(lease->fencing.token, 0);
    deliver_grant(3, MAX_TOKEN, 1);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->fencing.token, MAX_TOKEN);
    ck_assert_uint_eq(lease->counted, 0xe);
}
END_TEST

/* ---- commit round ---- */

START_TEST(test_equal_proposals_need_no_commit_round)
{
    fenced_attempt();
    for (uint32_t i = 0; i < 3; i++)
        deliver_grant(i, 7, 10);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_int_eq(lease->fencing.token, 7);
    ck_assert_uint_eq(lease->fencing.uncommitted, 0x18);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(0));
}
END_TEST

START_TEST(test_commit_round_completes_the_acquire)
{
    reach_commit_round();
    replies("o", 20);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    replies(".o", 30);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->result, REDLOCK_OK);
    ck_assert_int_eq(lease->fencing.token, 8);
    ck_assert_uint_eq(lease->counted, 0x7);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(0)); /* by the first round's start */
}
END_TEST

/* Nodes whose grant comes after the choice can replace nodes that hang between the rounds. */
START_TEST(test_commit_counts_after_a_late_grant)
{
    reach_commit_round();
    replies("ss", 20);
    deliver_grant(3, 7, 25);
    deliver_grant(4, 9, 25);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    replies("...oo", 30);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_uint_eq(lease->counted, 0x1c);
    ck_assert_int_eq(lease->fencing.token, 8);
}
END_TEST

START_TEST(test_commit_does_not_count_without_the_grant)
{
    reach_commit_round();
    replies("o..o", 20);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    assert_refused(3, "reply to the acquire is missing");
}
END_TEST

START_TEST(test_commit_does_not_count_after_a_refused_grant)
{
    reach_commit_round();
    deliver_grant(3, MAX_TOKEN + 1, 15);
    replies("o..o", 20);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
}
END_TEST

/* The refusal is read before (_i == 0) or after the commit round has begun. */
START_TEST(test_commit_does_not_hide_why_a_grant_was_refused)
{
    struct redlock__lease_vote refusal = {.nodes = 0x10,
                                          .command = REDLOCK__CMD_FENCE_ACQUIRE,
                                          .vote = REDLOCK_VOTE_ERROR,
                                          .refusal = REDLOCK_REFUSAL_CLOCK_SKEW,
                                          .text = "CLOCKSKEW",
                                          .random = &random_state};
    struct redlock__lease_vote commit = {.nodes = 0x10,
                                         .command = REDLOCK__CMD_FENCE_COMMIT,
                                         .vote = REDLOCK_VOTE_FREE,
                                         .text = "",
                                         .random = &random_state};

    fenced_attempt();
    refusal.round_no = grant_round;
    if (_i == 0)
        redlock__lease_handle_vote(lease, &refusal, at(5));
    for (uint32_t node = 0; node < 3; node++)
        deliver_grant(node, 7 + node, 10);
    begin_commit();
    if (_i == 1)
        redlock__lease_handle_vote(lease, &refusal, at(15));
    commit.round_no = lease->round_no;
    redlock__lease_handle_vote(lease, &commit, at(20));
    assert_refused(4, "CLOCKSKEW");
    ck_assert_int_eq(lease->nodes[4].refusal, REDLOCK_REFUSAL_CLOCK_SKEW);
}
END_TEST

/* The token is 8, and the node's counter was 7, 8 or 9. */
START_TEST(test_commit_counts_only_if_the_counter_was_below_the_token)
{
    reach_commit_round();
    deliver_proposal(3, 12, 7 + _i, 15);
    replies("o..o", 20);
    ck_assert_int_eq(lease->state, _i == 0 ? REDLOCK__LEASE_HELD : REDLOCK__LEASE_ACQUIRING);
    if (_i != 0)
        assert_refused(3, "had already reached the fencing token");
}
END_TEST

START_TEST(test_commit_counts_only_if_the_node_has_the_lock)
{
    reach_commit_round();
    replies(_i == 0 ? "of.f" : "ox.x", 20);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    ck_assert_int_eq(lease->nodes[3].vote, _i == 0 ? REDLOCK_VOTE_FREE : REDLOCK_VOTE_OTHER_OWNER);
}
END_TEST

START_TEST(test_commit_without_a_quorum_fails_the_attempt)
{
    static const struct {
        const char *votes;
        int result;
    } cases[] = {{"ff.f", REDLOCK_BUSY},
                 {"ss.s", REDLOCK_NO_QUORUM},
                 {"ee.e", REDLOCK_NO_QUORUM},
                 {"of.ss", REDLOCK_BUSY}};
    reach_commit_round();
    replies(cases[_i].votes, 20);
    assert_failed(cases[_i].result);
}
END_TEST

START_TEST(test_retry_discards_earlier_proposals)
{
    config.wait_ms = REDLOCK_WAIT_FOREVER;
    reach_commit_round();
    replies("ff.f", 20);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_WAITING);
    ck_assert_int_eq(lease->fencing.token, 0);
    abandon();
    begin_grant_round(900);
    deliver_grant(2, 5, 910);
    deliver_grant(3, 5, 910);
    deliver_grant(4, 6, 910);
    begin_commit();
    replies("oo", 920); /* These nodes granted only the first attempt. */
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    replies("..oo", 920);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->fencing.token, 6);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(900));
}
END_TEST

/* ---- events during the commit round ---- */

START_TEST(test_late_proposal_does_not_change_the_token)
{
    reach_commit_round();
    deliver_grant(3, 12, 15);
    ck_assert_int_eq(lease->fencing.token, 8);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    ck_assert_uint_eq(take_wants(), 0);
    replies("o..f", 20);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    replies(".o", 20);
    ck_assert_int_eq(lease->fencing.token, 8);
    ck_assert_uint_eq(lease->counted, 0x7);
}
END_TEST

START_TEST(test_clock_jump_in_either_round_shortens_validity)
{
    fenced_attempt();
    deliver_grant(0, 7, 10);
    if (_i == 0)
        redlock__lease_handle_clock_jump(lease, 0, 300 * REDLOCK__MS, at(10));
    deliver_grant(1, 7, 10);
    replies("...ss", 10);
    deliver_grant(2, 8, 10);
    begin_commit();
    if (_i == 1)
        redlock__lease_handle_clock_jump(lease, 0, 300 * REDLOCK__MS, at(15));
    replies("oo.ss", 20);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(-300));
}
END_TEST

START_TEST(test_commit_round_waits_for_a_quorum_without_clock_jumps)
{
    fenced_attempt();
    redlock__lease_handle_clock_jump(lease, 0, 300 * REDLOCK__MS, at(5));
    for (uint32_t i = 0; i < 4; i++)
        deliver_grant(i, i == 2 ? 8 : 7, 10);
    begin_commit();
    replies("oo", 20);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    replies("...o", 21);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(0));
}
END_TEST

START_TEST(test_data_loss_withdraws_a_commit)
{
    reach_commit_round();
    redlock__lease_withdraw_vote(lease, 2, &random_state, at(15));
    replies("oo", 20);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ACQUIRING);
    deliver_grant(3, 7, 30);
    replies("...o", 30);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_uint_eq(lease->counted, 0xb);
}
END_TEST

START_TEST(test_slow_commit_fails_as_expired)
{
    config.min_validity_ms = 500;
    reach_commit_round();
    replies("oo", _i == 0 ? 480 : 500);
    if (_i == 0)
        ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    else
        assert_failed(REDLOCK_EXPIRED);
}
END_TEST

START_TEST(test_cancel_aborts_the_commit_round)
{
    reach_commit_round();
    redlock__lease_stop(lease, REDLOCK_CANCELLED);
    assert_failed(REDLOCK_CANCELLED);
    replies("oo", 20);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_ENDED);
    ck_assert_int_eq(lease->result, REDLOCK_CANCELLED);
    ck_assert_uint_eq(take_events(), 0);
}
END_TEST

START_TEST(test_cancel_before_the_commit_skips_it)
{
    fenced_attempt();
    deliver_grant(0, 7, 10);
    deliver_grant(1, 7, 10);
    deliver_grant(2, 8, 10);
    redlock__lease_stop(lease, REDLOCK_CANCELLED);
    assert_failed(REDLOCK_CANCELLED);
}
END_TEST

START_TEST(test_wait_timeout_aborts_the_commit_round)
{
    config.wait_ms = 50;
    reach_commit_round();
    replies("o", 20);
    ck_assert_int_eq(redlock__lease_next_deadline(lease), at(50));
    tick(50);
    assert_failed(REDLOCK_NO_QUORUM);
}
END_TEST

START_TEST(test_wait_timeout_before_the_commit_skips_it)
{
    config.wait_ms = 50;
    fenced_attempt();
    deliver_grant(0, 7, 10);
    deliver_grant(1, 7, 10);
    deliver_grant(2, 8, 10);
    tick(50);
    assert_failed(REDLOCK_NO_QUORUM);
}
END_TEST

/* ---- after the acquire ---- */

START_TEST(test_proposal_after_the_acquire_does_not_change_the_token)
{
    fenced_attempt();
    for (uint32_t i = 0; i < 3; i++)
        deliver_grant(i, 7, 10);
    ck_assert_uint_eq(take_wants(), REDLOCK__WANT_COMMIT); /* for the other two nodes */
    deliver_grant(3, 6, 20);
    deliver_grant(4, 8, 20);
    ck_assert_uint_eq(take_wants(), 0);
    ck_assert_int_eq(lease->fencing.token, 7);
}
END_TEST

START_TEST(test_extend_keeps_the_fencing_token)
{
    reach_commit_round();
    replies("oo", 20);
    (void)take_wants();
    extend(TTL_MS, 100);
    replies("ooo", 110);
    ck_assert_int_eq(lease->state, REDLOCK__LEASE_HELD);
    ck_assert_int_eq(lease->fencing.token, 8);
    ck_assert_int_eq(lease->deadline_ns, deadline_from(100));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lease, fenced");
    TCase *t = add_case(suite, "choice");
    tcase_add_test(t, test_token_is_the_highest_proposal_of_the_first_quorum);
    tcase_add_test(t, test_proposal_above_the_limit_is_neither_counted_nor_chosen);

    t = add_case(suite, "commit");
    tcase_add_test(t, test_equal_proposals_need_no_commit_round);
    tcase_add_test(t, test_commit_round_completes_the_acquire);
    tcase_add_test(t, test_commit_counts_after_a_late_grant);
    tcase_add_test(t, test_commit_does_not_count_without_the_grant);
    tcase_add_test(t, test_commit_does_not_count_after_a_refused_grant);
    tcase_add_loop_test(t, test_commit_does_not_hide_why_a_grant_was_refused, 0, 2);
    tcase_add_loop_test(t, test_commit_counts_only_if_the_counter_was_below_the_token, 0, 3);
    tcase_add_loop_test(t, test_commit_counts_only_if_the_node_has_the_lock, 0, 2);
    tcase_add_loop_test(t, test_commit_without_a_quorum_fails_the_attempt, 0, 4);
    tcase_add_test(t, test_retry_discards_earlier_proposals);

    t = add_case(suite, "during commit");
    tcase_add_test(t, test_late_proposal_does_not_change_the_token);
    tcase_add_loop_test(t, test_clock_jump_in_either_round_shortens_validity, 0, 2);
    tcase_add_test(t, test_commit_round_waits_for_a_quorum_without_clock_jumps);
    tcase_add_test(t, test_data_loss_withdraws_a_commit);
    tcase_add_loop_test(t, test_slow_commit_fails_as_expired, 0, 2);
    tcase_add_test(t, test_cancel_aborts_the_commit_round);
    tcase_add_test(t, test_cancel_before_the_commit_skips_it);
    tcase_add_test(t, test_wait_timeout_before_the_commit_skips_it);
    tcase_add_test(t, test_wait_timeout_aborts_the_commit_round);

    t = add_case(suite, "after acquire");
    tcase_add_test(t, test_proposal_after_the_acquire_does_not_change_the_token);
    tcase_add_test(t, test_extend_keeps_the_fencing_token);
    return test_run_suite(suite);
}
