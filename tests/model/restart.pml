/*
 * Surviving a restart or failover ("Restarts while a lock is held" in docs/protocol.md).
 *
 * Properties: a rival never has a quorum while the owner considers the lock valid, and the owner's
 * extend never succeeds after the rival has held the lock. Standard mode promises the first only
 * once the owner has checked the restarted node.
 *
 * A node restarts empty, or from a snapshot in which the key has an older expiry. Standard mode has
 * one restart, and strict mode any number. A flush stands for every loss after which other clients
 * may still count the node: the owner notices it at once, and the node is not quarantined.
 *
 * BROKEN_CHECK_BY_GET    The check reads the key instead of extending it.
 * BROKEN_SHIELD_CONFIRMS A quarantined node without the key confirms an extend.
 * BROKEN_SHIELD_FLUSH    A flush leaves the vote standing, like a restart.
 * BROKEN_SHIELD_STANDARD Standard mode keeps the vote of a node without the key.
 * BROKEN_SECOND_RESTART  A standard node restarts twice. This breaks an assumption instead of a
 *                        rule, and shows why that mode is best effort.
 */
#include "common.inc"

#define TTL 2
#define QUARANTINE (TTL + 1)

#ifdef BROKEN_SECOND_RESTART
#define STANDARD_RESTARTS 2
#else
#define STANDARD_RESTARTS 1
#endif
#ifdef BROKEN_SHIELD_STANDARD
#define SHIELDS true
#else
#define SHIELDS strict
#endif

typedef Node {
    /* The server. Times are in ticks. */
    byte ttl = TTL; /* of the owner's key, or 0 without it */
    byte snapshot_ttl;
    byte quarantine;

    /* The owner's knowledge. */
    byte expiry = TTL;
    bool counted = true;
    bool shielded; /* the quarantine keeps rivals away until `expiry` */
    bool unchecked;
    bool confirmed /* in the current extend */
};

Node node[NODES];
bool strict;
byte restarts; /* in standard mode */
bool rival_held;

#define VALID(i) ((node[i].counted || node[i].shielded) && node[i].expiry > 0)
#define HELD (COUNT(VALID) >= QUORUM)
#define GRANTS_RIVAL(i) (node[i].ttl == 0 && node[i].quarantine == 0)
#define UNCHECKED(i) node[i].unchecked
#ifdef BROKEN_SHIELD_CONFIRMS
#define CONFIRMS(i) (node[i].confirmed || node[i].shielded)
#else
#define CONFIRMS(i) node[i].confirmed
#endif

#define LESS(ticks) (ticks > 0 -> ticks - 1 : 0)

inline tick_node(i) {
    node[i].ttl = LESS(node[i].ttl);
    node[i].snapshot_ttl = LESS(node[i].snapshot_ttl);
    node[i].quarantine = LESS(node[i].quarantine);
    node[i].expiry = LESS(node[i].expiry)
}

inline save_snapshot(i) {
    node[i].ttl > 0 -> node[i].snapshot_ttl = node[i].ttl
}

inline restart(i) {
    strict || restarts < STANDARD_RESTARTS ->
    restarts = (strict -> 0 : restarts + 1);
    if
    :: node[i].ttl = 0
    :: node[i].ttl = node[i].snapshot_ttl
    fi;
    node[i].quarantine = (strict -> QUARANTINE : 0);
    node[i].unchecked = !strict;
    node[i].shielded = SHIELDS && (node[i].counted || node[i].shielded)
}

inline flush(i) {
    strict ->
    node[i].ttl = 0;
    node[i].snapshot_ttl = 0;
    node[i].quarantine = 0;
#ifdef BROKEN_SHIELD_FLUSH
    node[i].shielded = node[i].counted;
#else
    node[i].shielded = false;
#endif
    node[i].counted = false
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
        node[i].counted = false;
        node[i].unchecked = false
    :: skip /* The request is lost. */
    fi
}

inline finish_extend(i) {
    if
    :: succeeded && CONFIRMS(i) ->
        node[i].expiry = TTL;
        node[i].shielded = node[i].shielded && !node[i].confirmed
    :: else
    fi;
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
    :: atomic { ANY_NODE(save_snapshot) }
    :: atomic { ANY_NODE(restart) }
    :: atomic { ANY_NODE(flush) }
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
        assert(!HELD || COUNT(UNCHECKED) > 0);
        rival_held = true
    }
    od
}
