/*
 * Redlock step 3 (quorum): count the votes on one command sent to all nodes, and reach a verdict.
 *
 * Votes are masks over the nodes. The verdict is WON if a quorum of counted nodes succeeds. If that
 * is impossible, it is BUSY if a quorum reports the state of the key, and NO_QUORUM otherwise.
 * A majority that depends on young nodes is BUSY if a quorum of older nodes answers and one of them
 * reports another owner (docs/protocol.md, "Young nodes").
 * A majority that depends on a node whose clock jumped waits while the other nodes can form one.
 *
 * The verdict is sealed as soon as no outstanding reply can change it, so it does not depend on the
 * order of replies. Later replies are only recorded.
 */
#ifndef REDLOCK__ROUND_H
#define REDLOCK__ROUND_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock_monitor.h"

enum redlock__verdict {
    REDLOCK__ROUND_OPEN,
    REDLOCK__ROUND_WON,
    REDLOCK__ROUND_BUSY,
    REDLOCK__ROUND_NO_QUORUM
};

struct redlock__round {
    int64_t start_ns; /* time before the first request was queued (Redlock step 1) */
    uint32_t counted; /* nodes whose success counts towards the quorum */
    uint32_t young;   /* may have lost the key in a restart; set before any vote */
    uint32_t jumped;  /* a clock jump has shortened the validity of their votes */
    uint32_t pending; /* nodes that have not voted yet */
    uint32_t ours, free, other_owner; /* nodes by vote; a node in none of the masks failed */
    uint32_t quorum;
    enum redlock__verdict verdict;
};

/* Reset `round` to collect votes from the `pending` nodes on one command, which must succeed on
 * `quorum` of the `counted` nodes. With too few pending nodes, the outcome is NO_QUORUM at once. */
void redlock__round_begin(struct redlock__round *round, uint32_t quorum, uint32_t counted,
                          uint32_t pending, int64_t start_ns);

/* Record the vote of `nodes`, replacing any earlier vote. Returns true only if this call decides
 * the outcome, which later votes cannot change. */
bool redlock__round_vote(struct redlock__round *round, uint32_t nodes, redlock_vote vote);

/* Stop counting successes of `nodes` towards the quorum of this vote. Returns true if that decides
 * the outcome. An outcome that is already decided does not change. */
bool redlock__round_exclude(struct redlock__round *round, uint32_t nodes);

/* Treat the nodes that have not replied as failed, and decide an open round as BUSY or NO_QUORUM,
 * never WON. Returns false if it was already decided. */
bool redlock__round_give_up(struct redlock__round *round);

#endif
