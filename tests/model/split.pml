/*
 * A split vote among acquires without a wait ("Split votes" in docs/design.md).
 *
 * Property: the clients of a free lock do not all report it busy, unless one has used its repeats.
 *
 * One node may be down. A client counts every reply to its attempt. The model assumes that its
 * release then reaches all nodes before its probe reaches any. The library only makes that likely,
 * with a short delay. A repeat is an ordinary attempt, so mutex.pml covers its safety.
 *
 * BROKEN_NO_REPEAT      A client that gets too few grants reports a busy lock at once.
 * BROKEN_EARLY_PROBE    A probe can overtake the release on another node.
 */
#include "common.inc"

#define CLIENTS 3
#define REPEATS 1
#define NOBODY CLIENTS

mtype = {ACQUIRING, PROBING, HOLDING, BUSY, EXHAUSTED};

typedef Client {
    mtype state = ACQUIRING;
    byte repeats;
    byte found; /* nodes on which the probe has found a key */
    bool asked[NODES]
};

byte owner[NODES] = NOBODY;
byte voters = NODES; /* the nodes from this number on are down */
Client client[CLIENTS];

#define OURS(i) (owner[i] == c)
#define ASKED(i) client[c].asked[i]
#ifdef BROKEN_EARLY_PROBE
#define MAY_PROBE(i) !OURS(i)
#else
#define MAY_PROBE(i) (COUNT(OURS) == 0)
#endif

inline forget_reply(c, i) {
    client[c].asked[i] = false
}

inline enter(c, next) {
    client[c].state = next;
    client[c].found = 0;
    EACH_NODE_OF(c, forget_reply)
}

inline execute_set(c, i) {
    client[c].state == ACQUIRING && i < voters && !ASKED(i) ->
    client[c].asked[i] = true;
    owner[i] = (owner[i] == NOBODY -> c : owner[i])
}

inline execute_release(c, i) {
    client[c].state != ACQUIRING && client[c].state != HOLDING && OURS(i) -> owner[i] = NOBODY
}

inline execute_probe(c, i) {
    client[c].state == PROBING && i < voters && !ASKED(i) && MAY_PROBE(i) ->
    client[c].asked[i] = true;
    client[c].found = client[c].found + (owner[i] != NOBODY)
}

inline finish_attempt(c) {
    if
    :: COUNT(OURS) >= QUORUM -> enter(c, HOLDING)
#ifndef BROKEN_NO_REPEAT
    :: COUNT(OURS) > 0 && COUNT(OURS) < QUORUM -> enter(c, PROBING)
#endif
    :: else -> enter(c, BUSY)
    fi
}

inline finish_probe(c) {
    if
    :: client[c].found > voters - QUORUM -> enter(c, BUSY)
    :: client[c].found <= voters - QUORUM && client[c].repeats < REPEATS ->
        client[c].repeats++;
        enter(c, ACQUIRING)
    :: else -> enter(c, EXHAUSTED)
    fi
}

inline client_step(c) {
    if
    :: ANY_NODE_OF(c, execute_set)
    :: ANY_NODE_OF(c, execute_release)
    :: ANY_NODE_OF(c, execute_probe)
    :: client[c].state == ACQUIRING && COUNT(ASKED) == voters -> finish_attempt(c)
    :: client[c].state == PROBING && COUNT(ASKED) == voters -> finish_probe(c)
    fi;
    assert(client[0].state != BUSY || client[1].state != BUSY || client[2].state != BUSY)
}

active proctype model() {
    if
    :: voters--
    :: skip
    fi;
end:
    do
    :: atomic { client_step(0) }
    :: atomic { client_step(1) }
    :: atomic { client_step(2) }
    od
}
