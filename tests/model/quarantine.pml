/*
 * The marker and the quarantine of strict mode ("Quarantine" in docs/protocol.md).
 *
 * Property: two clients never consider the lock valid at the same time, although node 0 loses its
 * keys twice. Each loss is a flush, an empty restart, a restart from a snapshot or a failback. The
 * last two bring back an earlier marker, and a failback keeps the run ID.
 *
 * The clients have different maximum TTLs, and each maximum covers both clients' TTLs. One write of
 * a marker may be delayed without limit. Drift is always at its worst: a lock lasts its whole TTL,
 * and a quarantine ends DRIFT ticks early. A client reads the marker together with its SET, so the
 * model omits the documented risk in the second after a flush. The node's clock may jump forward
 * during a quarantine, while a client is sampling it.
 *
 * BROKEN_NO_QUARANTINE      The node votes as soon as it has a current marker.
 * BROKEN_UNCOVERED_TTL      One client's maximum TTL is below the TTL that the other uses.
 * BROKEN_NO_RUN_CHECK       A marker from another run is current.
 * BROKEN_NO_PROMOTION_CHECK A marker from before a promotion is current.
 * BROKEN_CLIENT_TIME        The client chooses the marker's time, instead of the script.
 * BROKEN_JUMP_IS_STALL      The client blames a jump on its own clock, and leaves the marker alone.
 */
#include "common.inc"

#define DRIFT 1
#define TTL(c) (c == 0 -> 4 : 1)
#ifdef BROKEN_UNCOVERED_TTL
#define MAX_TTL(c) TTL(c)
#else
#define MAX_TTL(c) (c == 0 -> 4 : 5)
#endif
#ifdef BROKEN_NO_QUARANTINE
#define QUARANTINE(c) 0
#else
#define QUARANTINE(c) (MAX_TTL(c) + DRIFT + 1)
#endif
#define OLD 6 /* an age that ends every client's quarantine */

mtype = {IDLE, ACQUIRING, HOLDING};

typedef Node {
    byte ttl; /* ticks until the key expires, or 0 without a key */
    bit owner
};

typedef Client {
    mtype state = IDLE;
    byte validity;
    bool granted[NODES]
};

typedef Marker {
    byte id; /* 0 if there is no marker */
    byte run_id;
    byte promotion;
    byte age
};

Node node[NODES];
Client client[2];

/* The server of node 0. */
byte server_run;
byte server_promotion;
Marker marker;
Marker saved; /* the copy in a snapshot or on a replica */
byte last_id;
byte losses_left = 2;

/* The compare-and-set that is in transit. */
Marker delayed;
byte expected_id;
bool may_delay = true;

#ifdef BROKEN_NO_RUN_CHECK
#define SAME_RUN true
#else
#define SAME_RUN (marker.run_id == server_run)
#endif
#ifdef BROKEN_NO_PROMOTION_CHECK
#define SAME_PROMOTION true
#else
#define SAME_PROMOTION (server_promotion == 0 || marker.promotion == server_promotion)
#endif
#define CURRENT (marker.id != 0 && SAME_RUN && SAME_PROMOTION)
#define CAN_VOTE(c, i) (i != 0 || (CURRENT && marker.age + DRIFT >= QUARANTINE(c)))
#define GRANTED(i) client[c].granted[i]
#define CONFIRMS(i) (client[c].granted[i] && node[i].ttl > 0 && node[i].owner == c)

inline set_marker(m, new_id, new_run, new_promotion, new_age) {
    m.id = new_id;
    m.run_id = new_run;
    m.promotion = new_promotion;
    m.age = new_age
}

inline delete_key(i) {
    node[i].ttl = 0;
    node[i].owner = 0
}

inline forget_grant(c, i) {
    client[c].granted[i] = false
}

inline end_lock(c) {
    client[c].state = IDLE;
    client[c].validity = 0;
    EACH_NODE_OF(c, forget_grant)
}

inline tick_marker(m) {
    if
    :: m.id != 0 && m.age < OLD -> m.age++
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
    if
    :: client[c].validity > 1 -> client[c].validity--
    :: else -> end_lock(c)
    fi
}

inline tick() {
    true -> /* Without a guard, the first "else" would compete with all other steps. */
    EACH_NODE(tick_node);
    tick_marker(marker);
#ifdef BROKEN_CLIENT_TIME
    tick_marker(delayed);
#endif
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
    :: client[c].state != IDLE -> end_lock(c)
    :: ANY_NODE_OF(c, execute_release)
    fi
}

inline create_marker(m) {
    last_id++;
    set_marker(m, last_id, server_run, server_promotion, 0)
}

inline drop_delayed_write() {
    set_marker(delayed, 0, 0, 0, 0);
    expected_id = 0
}

inline send_write() {
    if
    :: !CURRENT -> create_marker(marker)
    :: !CURRENT && may_delay ->
        may_delay = false;
        expected_id = marker.id;
        create_marker(delayed)
    fi
}

/* marker.lua. */
inline execute_delayed_write() {
    delayed.id != 0 ->
    if
    :: marker.id == expected_id ->
        set_marker(marker, delayed.id, delayed.run_id, delayed.promotion, delayed.age)
    :: else
    fi;
    drop_delayed_write()
}

/* The copy may come back at any later time, so it counts as old. */
inline save_marker() {
    marker.id != 0 && losses_left > 0 ->
    set_marker(saved, marker.id, marker.run_id, marker.promotion, OLD)
}

/* The jump makes the marker look old. The client that sees it moves the marker's time to now. */
inline jump_clock() {
    CURRENT && !CAN_VOTE(0, 0) ->
#ifdef BROKEN_JUMP_IS_STALL
    marker.age = OLD
#else
    marker.age = 0
#endif
}

inline lose_data() {
    losses_left > 0 ->
    losses_left--;
    delete_key(0);
    if
    :: set_marker(marker, 0, 0, 0, 0)
    :: set_marker(marker, saved.id, saved.run_id, saved.promotion, saved.age)
    fi;
    if
    :: marker.id == 0 /* a flush */
    :: server_promotion++ /* a failback */
    :: server_run++; /* a restart, which closes the connections */
        server_promotion = 0;
        drop_delayed_write()
    fi;
    if
    :: losses_left == 0 -> set_marker(saved, 0, 0, 0, 0) /* This only makes the search smaller. */
    :: else
    fi
}

active proctype model() {
    do
    :: atomic { use_lock(0) }
    :: atomic { use_lock(1) }
    :: atomic { send_write() }
    :: atomic { execute_delayed_write() }
    :: atomic { save_marker() }
    :: atomic { lose_data() }
    :: atomic { jump_clock() }
    :: atomic { tick() }
    od
}
