/*
 * The replacement procedure ("Replacing a node" in docs/protocol.md).
 *
 * Property: a client with the old list and a client with the new list never hold the lock together.
 *
 * Entry 0 of the two lists names different servers. The model has no time. A key expires only after
 * its owner has given up the lock, and a quarantine outlasts every attempt that had a grant from
 * the old server when the new one started. An extend without the old server is a new attempt.
 *
 * BROKEN_OLD_STAYS_ON The old server still answers after the new one has started.
 * BROKEN_NOT_EMPTY    The new server has a mature marker, so it votes at once.
 */
#include "common.inc"

#define OLD_SERVER 0
#define NEW_SERVER 3
#define NOBODY 2
#define SERVER(c, i) (c == 1 && i == 0 -> NEW_SERVER : i)

mtype = {OLD_RUNS, OLD_STOPPED, NEW_QUARANTINED, NEW_VOTES};

typedef Client {
    bool holding;
    bool granted[NODES]
};

mtype stage = OLD_RUNS;
byte owner[NODES + 1] = NOBODY;
Client client[2];
bool must_outlast; /* client 0's attempt had its grant when the new server started */

#ifdef BROKEN_OLD_STAYS_ON
#define OLD_ANSWERS true
#else
#define OLD_ANSWERS (stage == OLD_RUNS)
#endif
#define CAN_VOTE(s) ((s != OLD_SERVER || OLD_ANSWERS) && (s != NEW_SERVER || stage == NEW_VOTES))
#define GRANTED(i) client[c].granted[i]

inline execute_set(c, i) {
    CAN_VOTE(SERVER(c, i)) && owner[SERVER(c, i)] == NOBODY ->
    owner[SERVER(c, i)] = c;
    client[c].granted[i] = true
}

inline expire_key(c, i) {
    owner[SERVER(c, i)] == c && !GRANTED(i) -> owner[SERVER(c, i)] = NOBODY
}

inline forget_grant(c, i) {
    client[c].granted[i] = false
}

inline use_lock(c) {
    if
    :: ANY_NODE_OF(c, execute_set)
    :: ANY_NODE_OF(c, expire_key)
    :: COUNT(GRANTED) >= QUORUM ->
        assert(!client[1 - c].holding);
        client[c].holding = true
    :: client[c].holding = false;
        EACH_NODE_OF(c, forget_grant);
        must_outlast = must_outlast && c != 0
    fi
}

inline operate() {
    if
    :: stage == OLD_RUNS -> stage = OLD_STOPPED
    :: stage == OLD_STOPPED ->
#ifndef BROKEN_NOT_EMPTY
        must_outlast = client[0].granted[0];
#endif
        stage = NEW_QUARANTINED
    :: stage == NEW_QUARANTINED && !must_outlast -> stage = NEW_VOTES
    fi
}

active proctype model() {
    do
    :: atomic { use_lock(0) }
    :: atomic { use_lock(1) }
    :: atomic { operate() }
    od
}
