/*
 * See round.h. Everything is derived from four disjoint masks; the only state that
 * is kept besides is the sealed verdict.
 */
#include "lock/round.h"

#include "util/arith.h"

/* Decide a round that has a majority, which may depend on young nodes. */
static enum redlock__verdict check_majority(const struct redlock__round *round)
{
    uint32_t older = round->counted & ~round->young;
    uint32_t answered = (round->ours | round->foreign) & older;

    if (redlock__count(round->ours & older) >= round->quorum ||
        redlock__count(answered | (round->owed & older)) < round->quorum)
        return REDLOCK__ROUND_WON;
    /* The older nodes may still form a majority by themselves, or too few of them may answer. */
    if (redlock__count((round->ours | round->owed) & older) >= round->quorum ||
        redlock__count(answered) < round->quorum)
        return REDLOCK__ROUND_OPEN;
    return REDLOCK__ROUND_BUSY;
}

static enum redlock__verdict verdict(const struct redlock__round *round)
{
    uint32_t answers;

    if (redlock__count(round->ours & round->counted) >= round->quorum)
        return check_majority(round);
    if (redlock__count((round->ours | round->owed) & round->counted) >= round->quorum)
        return REDLOCK__ROUND_OPEN;
    answers = redlock__count(round->ours | round->free | round->foreign);
    if (answers >= round->quorum)
        return REDLOCK__ROUND_BUSY;
    if (answers + redlock__count(round->owed) < round->quorum)
        return REDLOCK__ROUND_NO_QUORUM;
    return REDLOCK__ROUND_OPEN;
}

static bool seal(struct redlock__round *round)
{
    if (round->verdict != REDLOCK__ROUND_OPEN)
        return false;
    round->verdict = verdict(round);
    return round->verdict != REDLOCK__ROUND_OPEN;
}

void redlock__round_begin(struct redlock__round *round, uint32_t quorum, uint32_t counted,
                          uint32_t asked, int64_t start_ns)
{
    *round = (struct redlock__round){
        .quorum = quorum, .counted = counted, .owed = asked, .start_ns = start_ns};
    round->verdict = verdict(round);
}

bool redlock__round_answer(struct redlock__round *round, uint32_t nodes, redlock_vote vote)
{
    round->owed &= ~nodes;
    round->ours &= ~nodes;
    round->free &= ~nodes;
    round->foreign &= ~nodes;
    switch (vote) {
    case REDLOCK_VOTE_OURS:
        round->ours |= nodes;
        break;
    case REDLOCK_VOTE_FREE:
        round->free |= nodes;
        break;
    case REDLOCK_VOTE_OTHER_OWNER:
        round->foreign |= nodes;
        break;
    case REDLOCK_VOTE_NONE:
    case REDLOCK_VOTE_ERROR:
    case REDLOCK_VOTE_TIMEOUT:
    case REDLOCK_VOTE_DOWN:
    case REDLOCK_VOTE_INELIGIBLE:
        break;
    }
    return seal(round);
}

bool redlock__round_exclude(struct redlock__round *round, uint32_t nodes)
{
    round->counted &= ~nodes;
    return seal(round);
}

bool redlock__round_give_up(struct redlock__round *round)
{
    round->owed = 0;
    if (!seal(round))
        return false;
    if (round->verdict == REDLOCK__ROUND_WON) /* The older nodes had too little time to answer. */
        round->verdict = REDLOCK__ROUND_NO_QUORUM;
    return true;
}
