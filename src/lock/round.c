/*
 * Quorum counting: step 3 of "Distributed Locks with Redis". The verdict is derived from four
 * disjoint node masks: pending, ours, free and other_owner.
 */
#include "lock/round.h"

#include <assert.h>

#include "util/arith.h"

/* Return the verdict of a round in which a quorum succeeded. Young nodes may have lost another
 * owner's key, so the older nodes decide if a quorum of them replies. */
static enum redlock__verdict check_majority(const struct redlock__round *round)
{
    uint32_t older = round->counted & ~round->young;
    uint32_t replied = (round->ours | round->other_owner) & older;

    if (redlock__count_nodes(round->ours & older) >= round->quorum ||
        redlock__count_nodes(replied | (round->pending & older)) < round->quorum)
        return REDLOCK__ROUND_WON;
    /* The older nodes may still form a majority by themselves, or too few of them may answer. */
    if (redlock__count_nodes((round->ours | round->pending) & older) >= round->quorum ||
        redlock__count_nodes(replied) < round->quorum)
        return REDLOCK__ROUND_OPEN;
    return REDLOCK__ROUND_BUSY;
}

/* Return true if the nodes without a clock jump lack a quorum that pending replies can complete. */
static bool can_replace_jumped_nodes(const struct redlock__round *round)
{
    uint32_t steady = round->counted & ~round->jumped;

    return redlock__count_nodes(round->ours & steady) < round->quorum &&
           redlock__count_nodes((round->ours | round->pending) & steady) >= round->quorum;
}

/* Return the verdict of the votes so far, or OPEN if pending replies could change it. */
static enum redlock__verdict compute_verdict(const struct redlock__round *round)
{
    uint32_t replies;

    if (redlock__count_nodes(round->ours & round->counted) >= round->quorum)
        return can_replace_jumped_nodes(round) ? REDLOCK__ROUND_OPEN : check_majority(round);
    if (redlock__count_nodes((round->ours | round->pending) & round->counted) >= round->quorum)
        return REDLOCK__ROUND_OPEN;
    replies = redlock__count_nodes(round->ours | round->free | round->other_owner);
    if (replies >= round->quorum)
        return REDLOCK__ROUND_BUSY;
    if (replies + redlock__count_nodes(round->pending) < round->quorum)
        return REDLOCK__ROUND_NO_QUORUM;
    return REDLOCK__ROUND_OPEN;
}

/* Store the verdict if the votes now decide it. Return true only if this call decided it. */
static bool seal_verdict(struct redlock__round *round)
{
    assert((round->pending & (round->ours | round->free | round->other_owner)) == 0);
    if (round->verdict != REDLOCK__ROUND_OPEN)
        return false;
    round->verdict = compute_verdict(round);
    return round->verdict != REDLOCK__ROUND_OPEN;
}

void redlock__round_begin(struct redlock__round *round, uint32_t quorum, uint32_t counted,
                          uint32_t pending, int64_t start_ns)
{
    *round = (struct redlock__round){
        .quorum = quorum, .counted = counted, .pending = pending, .start_ns = start_ns};
    round->verdict = compute_verdict(round);
}

bool redlock__round_vote(struct redlock__round *round, uint32_t nodes, redlock_vote vote)
{
    round->pending &= ~nodes;
    round->ours &= ~nodes;
    round->free &= ~nodes;
    round->other_owner &= ~nodes;
    if (vote == REDLOCK_VOTE_OURS)
        round->ours |= nodes;
    else if (vote == REDLOCK_VOTE_FREE)
        round->free |= nodes;
    else if (vote == REDLOCK_VOTE_OTHER_OWNER)
        round->other_owner |= nodes;
    return seal_verdict(round);
}

bool redlock__round_exclude(struct redlock__round *round, uint32_t nodes)
{
    round->counted &= ~nodes;
    return seal_verdict(round);
}

bool redlock__round_give_up(struct redlock__round *round)
{
    round->pending = 0;
    if (!seal_verdict(round))
        return false;
    if (round->verdict == REDLOCK__ROUND_WON) /* The round was waiting for more reliable votes. */
        round->verdict = REDLOCK__ROUND_NO_QUORUM;
    return true;
}
