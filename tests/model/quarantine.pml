/*
 * The quarantine of strict mode ("Quarantine" in docs/safety.md).
 *
 * Property: two clients never consider the lock valid at the same time, although a node loses its
 * data twice, by an empty restart or a flush.
 *
 * Node 0 is the one that loses data. Client 0 uses the maximum TTL and client 1 a shorter one. An
 * idle client may be replaced by a new process. Drift is always at its worst: a lease lasts its
 * whole TTL, and a quarantine ends DRIFT ticks early. A client reads the membership record together
 * with its SET, so the model omits the documented risk in the second after a flush.
 *
 * BROKEN_NO_QUARANTINE    The node votes as soon as a client sees it.
 * BROKEN_OWN_TTL          Each client derives the quarantine from its own TTL.
 * BROKEN_BLIND_RECORD     The record is restored without a compare-and-set.
 * BROKEN_KEEP_OBSERVATION A second loss of data does not restart the quarantine.
 */
#include "common.inc"

#define MAX_TTL 4
#define DRIFT 1
#define TTL(c) (c == 0 -> MAX_TTL : 1)
#define FULL_QUARANTINE (MAX_TTL + DRIFT + 1)

#if defined(BROKEN_NO_QUARANTINE)
#define QUARANTINE(c) 0
#elif defined(BROKEN_OWN_TTL)
#define QUARANTINE(c) (TTL(c) + DRIFT + 1)
#else
#define QUARANTINE(c) FULL_QUARANTINE
#endif

mtype = {IDLE, ACQUIRING, HOLDING};

typedef Node {
    byte ttl; /* ticks until the key expires, or 0 without a key */
    bit owner
};

typedef Client {
    mtype state = IDLE;
    byte validity;
    bool granted[NODES];
    byte observed /* stopwatch since this process saw node 0 without a record */
};

Node node[NODES];
Client client[2];

/* The membership state of node 0. A stopwatch is 0 when stopped, and otherwise 1 + its ticks. */
bool has_record = true;
bool record_in_flight;
byte first_seen; /* stopwatch of the libredlock:seen key */
byte losses_left = 2;

#define WAITED(c) \
    (client[c].observed > 0 && MAX(client[c].observed, first_seen) - 1 + DRIFT >= QUARANTINE(c))
#define CAN_VOTE(c, i) (i != 0 || has_record || WAITED(c))
#define GRANTED(i) client[c].granted[i]
#define CONFIRMS(i) (client[c].granted[i] && node[i].ttl > 0 && node[i].owner == c)

inline delete_key(i) {
    node[i].ttl = 0;
    node[i].owner = 0
}

inline forget_grant(c, i) {
    client[c].granted[i] = false
}

inline end_lease(c) {
    client[c].state = IDLE;
    client[c].validity = 0;
    EACH_NODE_OF(c, forget_grant)
}

inline tick_stopwatch(stopwatch) {
    if
    :: stopwatch > 0 && stopwatch < FULL_QUARANTINE -> stopwatch++
    :: else
    fi
}

inline tick_node(i) {
    if
    :: node[i].ttl > 1 -> node[i].ttl--
    :: else -> delete_key(i)
    fi
}

inline tick_client(c) {
    tick_stopwatch(client[c].observed);
    if
    :: client[c].validity > 1 -> client[c].validity--
    :: else -> end_lease(c)
    fi
}

inline tick() {
    true -> /* Without a guard, the first "else" would compete with all other steps. */
    EACH_NODE(tick_node);
    tick_stopwatch(first_seen);
    tick_client(0);
    tick_client(1)
}

inline execute_set(c, i) {
    client[c].state == ACQUIRING && !GRANTED(i) && node[i].ttl == 0 && CAN_VOTE(c, i) ->
    node[i].ttl = TTL(c);
    node[i].owner = c;
    client[c].granted[i] = true
}

inline execute_extend(c, i) {
    if
    :: CONFIRMS(i) -> node[i].ttl = TTL(c)
    :: else
    fi
}

inline execute_release(c, i) {
    client[c].state == IDLE && node[i].owner == c -> delete_key(i)
}

inline use_lock(c) {
    if
    :: client[c].state == IDLE ->
        client[c].state = ACQUIRING;
        client[c].validity = TTL(c)
    :: ANY_NODE_OF(c, execute_set)
    :: client[c].state == ACQUIRING && COUNT(GRANTED) >= QUORUM ->
        assert(client[1 - c].state != HOLDING);
        client[c].state = HOLDING
    :: client[c].state == HOLDING && COUNT(CONFIRMS) >= QUORUM ->
        client[c].validity = TTL(c);
        EACH_NODE_OF(c, execute_extend)
    :: client[c].state != IDLE -> end_lease(c)
    :: ANY_NODE_OF(c, execute_release)
    fi
}

inline monitor_node(c) {
    if
    :: !has_record && client[c].observed == 0 ->
        client[c].observed = 1;
        first_seen = MAX(first_seen, 1)
    :: !has_record && WAITED(c) -> record_in_flight = true
    :: client[c].state == IDLE -> client[c].observed = 0 /* A new process starts. */
    fi
}

inline write_record() {
    record_in_flight ->
    record_in_flight = false;
    has_record = true;
    first_seen = 0;
    client[0].observed = 0;
    client[1].observed = 0
}

inline lose_data() {
    losses_left > 0 ->
    losses_left--;
    delete_key(0);
    has_record = false;
    first_seen = 0;
#ifndef BROKEN_BLIND_RECORD
    record_in_flight = false; /* The compare-and-set will fail. */
#endif
#ifndef BROKEN_KEEP_OBSERVATION
    client[0].observed = 0;
    client[1].observed = 0
#endif
}

active proctype model() {
    do
    :: atomic { use_lock(0) }
    :: atomic { use_lock(1) }
    :: atomic { monitor_node(0) }
    :: atomic { monitor_node(1) }
    :: atomic { write_record() }
    :: atomic { lose_data() }
    :: atomic { tick() }
    od
}
