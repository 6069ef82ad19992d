/*
 * Surviving a restart, a promotion or a flush ("Restarts while a lock is held" in docs/protocol.md).
 *
 * Properties:
 * - A rival never has a quorum while the owner considers the lock valid, once the owner has checked
 *   the nodes that lost data. Strict mode promises this before the check too, unless a clock jump
 *   has ended a quarantine early.
 * - The owner's extend never succeeds after the rival has held the lock.
 * - The owner gives up a vote only if the node has lost the key.
 *
 * A node comes back empty, or with a copy in which the key has an older expiry. The copy is a
 * snapshot, a replica's data or an older copy of the disk. The last can happen to node 0 too,
 * although its settings are durable. Standard mode has one such loss, and strict mode any number.
 *
 * BROKEN_CHECK_BY_GET      The check reads the key instead of extending it.
 * BROKEN_TRUSTS_QUARANTINE A quarantined node keeps its vote although it lacks the key.
 * BROKEN_BLIND_WITHDRAWAL  The owner withdraws the vote of a promoted node without checking it.
 * BROKEN_TRUSTS_DURABLE    Strict mode does not quarantine a durable node that still has its marker.
 * BROKEN_SECOND_RESTART    A standard node loses data twice. This breaks an assumption instead of a
 *                          rule, and shows why that mode is best effort.
 */
#include "common.inc"

#define TTL 2
#define QUARANTINE (TTL + 1)

#ifdef BROKEN_SECOND_RESTART
#define STANDARD_LOSSES 2
#else
#define STANDARD_LOSSES 1
#endif

#ifdef BROKEN_TRUSTS_DURABLE
#define TRUSTED(i) (i == 0)
#else
#define TRUSTED(i) false
#endif

typedef Node {
    /* The server. Times are in ticks. */
    byte ttl = TTL; /* of the owner's key, or 0 without it */
    byte copy_ttl;
    byte quarantine;

    /* The owner's knowledge. */
    byte expiry = TTL;
    bool counted = true;
    bool unchecked;
    bool confirmed /* in the current extend */
};

Node node[NODES];
bool strict;
bool skipped; /* a quarantine has ended early */
byte losses;  /* in standard mode */
bool rival_held;

#define VALID(i) (node[i].counted && node[i].expiry > 0)
#define HELD (COUNT(VALID) >= QUORUM)
#define GRANTS_RIVAL(i) (node[i].ttl == 0 && node[i].quarantine == 0)
#define UNCHECKED(i) node[i].unchecked
#define CONFIRMS(i) node[i].confirmed

#define LESS(ticks) (ticks > 0 -> ticks - 1 : 0)

inline tick_node(i) {
    node[i].ttl = LESS(node[i].ttl);
    node[i].copy_ttl = LESS(node[i].copy_ttl);
    node[i].quarantine = LESS(node[i].quarantine);
    node[i].expiry = LESS(node[i].expiry)
}

inline save_copy(i) {
    node[i].ttl > 0 -> node[i].copy_ttl = node[i].ttl
}

inline withdraw_vote(i) {
    assert(node[i].ttl == 0);
    node[i].counted = false
}

inline lose_data(i) {
    (strict && !skipped) || (!strict && losses < STANDARD_LOSSES) ->
    losses = (strict -> 0 : losses + 1);
    if
    :: node[i].ttl = 0;
        node[i].quarantine = (strict -> QUARANTINE : 0)
    :: node[i].ttl = node[i].copy_ttl;
        node[i].quarantine = (strict && !TRUSTED(i) -> QUARANTINE : 0)
    fi;
#ifdef BROKEN_BLIND_WITHDRAWAL
    withdraw_vote(i);
#endif
    node[i].unchecked = true
}

/* A node's clock jumps forward during its quarantine, and no client sees the jump. */
inline skip_quarantine(i) {
    node[i].quarantine > 0 ->
    node[i].quarantine = 0;
    skipped = true
}

inline execute_extend(i) {
    if
    :: node[i].ttl > 0 ->
#ifdef BROKEN_CHECK_BY_GET
        node[i].ttl = (node[i].unchecked -> node[i].ttl : TTL);
        node[i].confirmed = node[i].counted && !node[i].unchecked;
#else
        node[i].ttl = TTL;
        node[i].confirmed = node[i].counted;
#endif
        node[i].unchecked = false
    :: node[i].ttl == 0 ->
#ifdef BROKEN_TRUSTS_QUARANTINE
        node[i].counted = node[i].counted && node[i].quarantine > 0;
#else
        withdraw_vote(i);
#endif
        node[i].unchecked = false
    :: skip /* The request is lost. */
    fi
}

inline finish_extend(i) {
    node[i].expiry = (succeeded && CONFIRMS(i) -> TTL : node[i].expiry);
    node[i].confirmed = false
}

active proctype model() {
    bool succeeded;

    if
    :: strict = true
    :: strict = false
    fi;
    do
    :: atomic { true -> EACH_NODE(tick_node) }
    :: atomic { ANY_NODE(save_copy) }
    :: atomic { ANY_NODE(lose_data) }
    :: atomic { ANY_NODE(skip_quarantine) }
    :: atomic {
        HELD ->
        EACH_NODE(execute_extend);
        succeeded = COUNT(CONFIRMS) >= QUORUM;
        assert(!(succeeded && rival_held));
        EACH_NODE(finish_extend);
        succeeded = false
    }
    :: atomic {
        COUNT(GRANTS_RIVAL) >= QUORUM ->
        assert(!HELD || (COUNT(UNCHECKED) > 0 && (!strict || skipped)));
        rival_held = true
    }
    od
}
