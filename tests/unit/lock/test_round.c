/*
 * Rounds on 1 to 9 nodes, compared with a reference model that sees all votes at once. The round
 * receives the votes in random order and must reach the same verdict exactly when it becomes
 * certain.
 */
#include <check.h>
#include <stdlib.h>

#include "lock/round.h"
#include "lock/validity.h"
#include "support.h"

static const redlock_vote vote_kinds[] = {REDLOCK_VOTE_OURS, REDLOCK_VOTE_FREE,
                                          REDLOCK_VOTE_OTHER_OWNER, REDLOCK_VOTE_ERROR};
enum {
    KINDS = 4,
    MAX_N = 9,
    MAX_EXHAUSTIVE_N = 7
};

static uint64_t state;

/* Return a pseudo-random number less than `below`. */
static uint32_t random_below(uint32_t below)
{
    state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t)(state >> 33) % below;
}

/* Return the mask of n nodes. */
static uint32_t all_nodes(uint32_t n)
{
    return (UINT32_C(1) << n) - 1;
}

/* Return the reference verdict for a complete set of votes. */
static enum redlock__verdict expected_verdict(uint32_t n, uint32_t quorum, uint32_t counted,
                                              const redlock_vote *votes)
{
    uint32_t ours = 0, replies = 0;
    for (uint32_t i = 0; i < n; i++) {
        if (votes[i] == REDLOCK_VOTE_OURS && (counted & (UINT32_C(1) << i)) != 0)
            ours++;
        if (votes[i] == REDLOCK_VOTE_OURS || votes[i] == REDLOCK_VOTE_FREE ||
            votes[i] == REDLOCK_VOTE_OTHER_OWNER)
            replies++;
    }
    if (ours >= quorum)
        return REDLOCK__ROUND_WON;
    return replies >= quorum ? REDLOCK__ROUND_BUSY : REDLOCK__ROUND_NO_QUORUM;
}

/* Decode n votes from the base-4 digits of `code`. */
static void decode_votes(uint32_t code, uint32_t n, redlock_vote *votes)
{
    for (uint32_t i = 0; i < n; i++, code /= KINDS)
        votes[i] = vote_kinds[code % KINDS];
}

static void shuffle(uint32_t *order, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        order[i] = i;
    for (uint32_t i = n; i > 1; i--) {
        uint32_t j = random_below(i), kept = order[i - 1];
        order[i - 1] = order[j];
        order[j] = kept;
    }
}

/* Return true if a round reaches the expected verdict, seals it once and keeps it. A Check
 * assertion for each combination would dominate the run time. */
static bool check_round(uint32_t n, uint32_t quorum, uint32_t counted, const redlock_vote *votes,
                        const uint32_t *order)
{
    struct redlock__round round;
    int seals = 0;
    bool kept = true;
    redlock__round_begin(&round, quorum, counted, all_nodes(n), 1);
    if (round.verdict != REDLOCK__ROUND_OPEN)
        seals++;
    for (uint32_t i = 0; i < n; i++) {
        enum redlock__verdict before = round.verdict;
        seals += redlock__round_vote(&round, UINT32_C(1) << order[i], votes[order[i]]);
        kept = kept && (before == REDLOCK__ROUND_OPEN || before == round.verdict);
    }
    return kept && seals == 1 && round.verdict == expected_verdict(n, quorum, counted, votes);
}

/* Return true if check_round() passes for every valid quorum in three random orders. */
static bool check_shuffled_rounds(uint32_t n, const redlock_vote *votes)
{
    uint32_t order[MAX_N];
    for (uint32_t quorum = redlock__majority(n); quorum <= n; quorum++)
        for (int k = 0; k < 3; k++) {
            shuffle(order, n);
            if (!check_round(n, quorum, all_nodes(n), votes, order))
                return false;
        }
    return true;
}

START_TEST(test_verdict_is_independent_of_vote_order)
{
    uint32_t n = (uint32_t)_i, codes = 1;
    redlock_vote votes[MAX_N];
    state = n;
    for (uint32_t i = 0; i < n; i++)
        codes *= KINDS;
    for (uint32_t code = 0; code < codes; code++) {
        decode_votes(code, n, votes);
        if (!check_shuffled_rounds(n, votes))
            ck_abort_msg("n %u, votes %u (base 4, first node last)", n, code);
    }
}
END_TEST

START_TEST(test_sampled_votes_on_eight_and_nine_nodes)
{
    redlock_vote votes[MAX_N];
    state = (uint64_t)_i;
    for (int k = 0; k < 20000; k++) {
        uint32_t code = random_below(UINT32_C(1) << (2 * MAX_N));
        decode_votes(code, (uint32_t)_i, votes);
        if (!check_shuffled_rounds((uint32_t)_i, votes))
            ck_abort_msg("n %d, votes %u (base 4, first node last)", _i, code);
    }
}
END_TEST

/* Return true if the first `given` votes determine the verdict. */
static bool verdict_is_certain(uint32_t n, uint32_t quorum, const redlock_vote *votes,
                               const uint32_t *order, uint32_t given)
{
    redlock_vote whole[MAX_N];
    uint32_t codes = 1;
    enum redlock__verdict first = REDLOCK__ROUND_OPEN;
    for (uint32_t i = given; i < n; i++)
        codes *= KINDS;
    for (uint32_t code = 0; code < codes; code++) {
        uint32_t rest = code;
        for (uint32_t i = 0; i < n; i++) {
            whole[order[i]] = i < given ? votes[order[i]] : vote_kinds[rest % KINDS];
            rest = i < given ? rest : rest / KINDS;
        }
        enum redlock__verdict verdict = expected_verdict(n, quorum, all_nodes(n), whole);
        if (code > 0 && verdict != first)
            return false;
        first = verdict;
    }
    return true;
}

START_TEST(test_verdict_is_sealed_exactly_when_certain)
{
    uint32_t n = (uint32_t)_i, order[MAX_N];
    redlock_vote votes[MAX_N];
    state = n;
    for (int k = 0; k < 2000; k++) {
        struct redlock__round round;
        uint32_t quorum = redlock__majority(n) + random_below(n - redlock__majority(n) + 1);
        decode_votes(random_below(UINT32_C(1) << (2 * n)), n, votes);
        shuffle(order, n);
        redlock__round_begin(&round, quorum, all_nodes(n), all_nodes(n), 1);
        for (uint32_t given = 0; given <= n; given++) {
            bool sealed = round.verdict != REDLOCK__ROUND_OPEN;
            if (sealed != verdict_is_certain(n, quorum, votes, order, given))
                ck_abort_msg("n %u, quorum %u, sample %d, after %u answers", n, quorum, k, given);
            if (given < n)
                redlock__round_vote(&round, UINT32_C(1) << order[given], votes[order[given]]);
        }
    }
}
END_TEST

START_TEST(test_only_counted_nodes_form_a_quorum)
{
    uint32_t n = (uint32_t)_i, order[MAX_N];
    redlock_vote votes[MAX_N];
    state = 100 + n;
    for (int k = 0; k < 20000; k++) {
        uint32_t counted = random_below(UINT32_C(1) << n), quorum = redlock__majority(n);
        decode_votes(random_below(UINT32_C(1) << (2 * n)), n, votes);
        shuffle(order, n);
        if (!check_round(n, quorum, counted, votes, order))
            ck_abort_msg("n %u, counted %#x, sample %d", n, counted, k);
    }
}
END_TEST

START_TEST(test_even_split_is_busy)
{
    for (uint32_t n = 2; n <= 8; n += 2) {
        struct redlock__round round;
        redlock__round_begin(&round, redlock__majority(n), all_nodes(n), all_nodes(n), 1);
        for (uint32_t i = 0; i < n; i++)
            redlock__round_vote(&round, UINT32_C(1) << i,
                                i % 2 == 0 ? REDLOCK_VOTE_OURS : REDLOCK_VOTE_OTHER_OWNER);
        ck_assert_int_eq(round.verdict, REDLOCK__ROUND_BUSY);
    }
}
END_TEST

START_TEST(test_late_replies_do_not_change_the_verdict)
{
    struct redlock__round round;
    redlock__round_begin(&round, 3, all_nodes(5), all_nodes(5), 1);
    for (uint32_t i = 0; i < 3; i++)
        redlock__round_vote(&round, UINT32_C(1) << i, REDLOCK_VOTE_TIMEOUT);
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_NO_QUORUM);
    for (uint32_t i = 0; i < 5; i++) {
        ck_assert(!redlock__round_vote(&round, UINT32_C(1) << i, REDLOCK_VOTE_OURS));
        ck_assert_int_eq(round.verdict, REDLOCK__ROUND_NO_QUORUM);
    }
    ck_assert_uint_eq(round.ours, all_nodes(5)); /* the votes are still recorded */
}
END_TEST

START_TEST(test_reply_after_a_timeout_counts_in_an_open_round)
{
    struct redlock__round round;
    redlock__round_begin(&round, 2, all_nodes(3), all_nodes(3), 1);
    redlock__round_vote(&round, 1 << 0, REDLOCK_VOTE_OURS);
    redlock__round_vote(&round, 1 << 1, REDLOCK_VOTE_TIMEOUT);
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_OPEN);
    ck_assert(redlock__round_vote(&round, 1 << 1, REDLOCK_VOTE_OURS));
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_WON);
}
END_TEST

/* A vote is withdrawn when its node restarts or is flushed. */
START_TEST(test_withdrawn_vote_does_not_count)
{
    struct redlock__round round;
    redlock__round_begin(&round, 2, all_nodes(3), all_nodes(3), 1);
    redlock__round_vote(&round, 1 << 0, REDLOCK_VOTE_OURS);
    ck_assert(!redlock__round_vote(&round, 1 << 0, REDLOCK_VOTE_DOWN));
    ck_assert_uint_eq(round.ours, 0);
    ck_assert_uint_eq(round.pending, 0x6);
    ck_assert(!redlock__round_vote(&round, 1 << 1, REDLOCK_VOTE_OURS));
    ck_assert(redlock__round_vote(&round, 1 << 2, REDLOCK_VOTE_OURS));
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_WON);
    ck_assert(!redlock__round_vote(&round, 1 << 2, REDLOCK_VOTE_DOWN)); /* sealed */
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_WON);
    ck_assert_uint_eq(round.ours, 2);
}
END_TEST

START_TEST(test_skipped_nodes_count_as_failed)
{
    struct redlock__round round;
    redlock__round_begin(&round, 2, all_nodes(3), 1, 1);
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_NO_QUORUM);
    redlock__round_begin(&round, 2, all_nodes(3), all_nodes(3), 1);
    redlock__round_vote(&round, 1 << 0, REDLOCK_VOTE_INELIGIBLE);
    ck_assert_uint_eq(round.pending, 0x6);
    ck_assert(redlock__round_vote(&round, 1 << 1, REDLOCK_VOTE_INELIGIBLE));
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_NO_QUORUM);
}
END_TEST

START_TEST(test_giving_up_seals_an_open_round)
{
    struct redlock__round round;
    redlock__round_begin(&round, 3, all_nodes(5), all_nodes(5), 1);
    redlock__round_vote(&round, 1 << 0, REDLOCK_VOTE_OURS);
    redlock__round_vote(&round, 1 << 1, REDLOCK_VOTE_OTHER_OWNER);
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_OPEN);
    ck_assert(redlock__round_give_up(&round));
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_NO_QUORUM);
    ck_assert(!redlock__round_give_up(&round));
    ck_assert_uint_eq(round.pending, 0);
}
END_TEST

/* Three nodes have replied, but one is young. In case 1, another has refused. */
START_TEST(test_giving_up_never_wins_but_keeps_a_refusal)
{
    struct redlock__round round;

    redlock__round_begin(&round, 3, all_nodes(5), all_nodes(5), 1);
    round.young = 0x01;
    ck_assert(!redlock__round_vote(&round, 0x03, REDLOCK_VOTE_OURS));
    ck_assert(
        !redlock__round_vote(&round, 0x04, _i == 1 ? REDLOCK_VOTE_OTHER_OWNER : REDLOCK_VOTE_OURS));
    ck_assert(redlock__round_give_up(&round));
    ck_assert_int_eq(round.verdict, _i == 1 ? REDLOCK__ROUND_BUSY : REDLOCK__ROUND_NO_QUORUM);
}
END_TEST

START_TEST(test_older_nodes_overrule_a_young_majority_as_soon_as_possible)
{
    struct redlock__round round;

    redlock__round_begin(&round, 3, all_nodes(5), all_nodes(5), 1);
    round.young = 0x03;
    ck_assert(!redlock__round_vote(&round, 0x07, REDLOCK_VOTE_OURS));
    ck_assert(!redlock__round_vote(&round, 0x08, REDLOCK_VOTE_OTHER_OWNER));
    ck_assert(redlock__round_vote(&round, 0x10, REDLOCK_VOTE_OTHER_OWNER));
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_BUSY);
}
END_TEST

START_TEST(test_too_few_pending_nodes_fail_immediately)
{
    struct redlock__round round;
    redlock__round_begin(&round, 3, all_nodes(5), 3, 1);
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_NO_QUORUM);
    redlock__round_begin(&round, 3, 3, all_nodes(5), 1);
    ck_assert_int_eq(round.verdict, REDLOCK__ROUND_OPEN); /* busy or no quorum, not known yet */
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("round");
    TCase *splits = test_add_case(suite, "splits", NULL, NULL);
    TCase *single = test_add_case(suite, "single", NULL, NULL);

    tcase_add_loop_test(splits, test_verdict_is_independent_of_vote_order, 1, MAX_EXHAUSTIVE_N + 1);
    tcase_add_loop_test(splits, test_sampled_votes_on_eight_and_nine_nodes, MAX_EXHAUSTIVE_N + 1,
                        MAX_N + 1);
    tcase_add_loop_test(splits, test_verdict_is_sealed_exactly_when_certain, 1, 6);
    tcase_add_loop_test(splits, test_only_counted_nodes_form_a_quorum, 1, MAX_N + 1);

    tcase_add_test(single, test_even_split_is_busy);
    tcase_add_test(single, test_late_replies_do_not_change_the_verdict);
    tcase_add_test(single, test_reply_after_a_timeout_counts_in_an_open_round);
    tcase_add_test(single, test_withdrawn_vote_does_not_count);
    tcase_add_test(single, test_skipped_nodes_count_as_failed);
    tcase_add_test(single, test_giving_up_seals_an_open_round);
    tcase_add_loop_test(single, test_giving_up_never_wins_but_keeps_a_refusal, 0, 2);
    tcase_add_test(single, test_older_nodes_overrule_a_young_majority_as_soon_as_possible);
    tcase_add_test(single, test_too_few_pending_nodes_fail_immediately);

    return test_run_suite(suite);
}
