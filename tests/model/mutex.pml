/*
 * Mutual exclusion under clock drift ("Validity" in docs/protocol.md).
 *
 * Property: two clients never consider the lock valid at the same time.
 *
 * Time advances in ticks. During a TTL, the client's clock may lose one tick and each node's clock
 * may gain one. Requests and replies take any time or are lost. Clients try any number of times.
 *
 * BROKEN_NO_DRIFT         The validity ignores clock drift.
 * BROKEN_LATE_START       The validity counts from the quorum instead of the first request.
 * BROKEN_BLIND_RELEASE    A release deletes the key without comparing its value.
 */
#include "common.inc"

#define TTL 5
#ifdef BROKEN_NO_DRIFT
#define DRIFT 0
#else
#define DRIFT 2
#endif

mtype = {IDLE, ACQUIRING, HOLDING};

typedef Node {
    byte ttl;      /* ticks until the key expires, or 0 without a key */
    bit owner;     /* the client that set the key */
    bool may_gain  /* the clock has not yet gained its tick */
};

typedef Client {
    mtype state = IDLE;
    byte validity; /* ticks left by the client's clock */
    bool may_lose; /* the clock has not yet lost its tick */
    bool granted[NODES]
};

Node node[NODES];
Client client[2];

inline delete_key(i) {
    node[i].ttl = 0;
    node[i].owner = 0;
    node[i].may_gain = false
}

inline forget_grant(c, i) {
    client[c].granted[i] = false
}

inline end_lock(c) {
    client[c].state = IDLE;
    client[c].validity = 0;
    client[c].may_lose = false;
    EACH_NODE_OF(c, forget_grant)
}

inline tick_node(i) {
    if
    :: node[i].ttl > 1 && node[i].may_gain ->
        node[i].ttl--;
        node[i].may_gain = false
    :: skip
    fi;
    if
    :: node[i].ttl > 1 -> node[i].ttl--
    :: else -> delete_key(i)
    fi
}

inline tick_client(c) {
    if
    :: client[c].may_lose -> client[c].may_lose = false
    :: client[c].validity > 1 -> client[c].validity--
    :: client[c].validity <= 1 -> end_lock(c)
    fi
}

inline execute_set(c, i) {
    client[c].state == ACQUIRING && !client[c].granted[i] && node[i].ttl == 0 ->
    node[i].ttl = TTL;
    node[i].owner = c;
    node[i].may_gain = true;
    client[c].granted[i] = true
}

inline execute_release(c, i) {
#ifdef BROKEN_BLIND_RELEASE
    client[c].state == IDLE -> delete_key(i)
#else
    client[c].state == IDLE && node[i].owner == c -> delete_key(i)
#endif
}

#define GRANTED(i) client[c].granted[i]

inline client_step(c) {
    if
    :: client[c].state == IDLE ->
        client[c].state = ACQUIRING;
        client[c].validity = TTL - DRIFT;
        client[c].may_lose = true
    :: ANY_NODE_OF(c, execute_set)
    :: client[c].state == ACQUIRING && COUNT(GRANTED) >= QUORUM ->
        assert(client[1 - c].state != HOLDING);
        client[c].state = HOLDING;
#ifdef BROKEN_LATE_START
        client[c].validity = TTL - DRIFT;
#endif
        EACH_NODE_OF(c, forget_grant)
    :: client[c].state != IDLE -> end_lock(c)
    :: ANY_NODE_OF(c, execute_release)
    fi
}

active proctype model() {
    do
    :: atomic { client_step(0) }
    :: atomic { client_step(1) }
    :: atomic { EACH_NODE(tick_node); tick_client(0); tick_client(1) }
    od
}
