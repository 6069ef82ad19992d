/*
 * Recovery of the fencing state ("Fencing" in docs/protocol.md).
 *
 * Property: each token exceeds the previous one, although node 0 loses its data twice, by a flush
 * or a restart from a snapshot, and misconfigured clients try to restore it.
 *
 * The model has no time. An acquire is a single step, because fencing.pml covers its rounds and the
 * need for the quarantine. One client is slow: its reads and its write are separate steps, and it
 * goes on using the state that it wrote without reading the marker again.
 *
 * BROKEN_UNTIED_STATE    State is intact whichever marker it names.
 * BROKEN_NO_MARKER_CHECK The write of a recovery does not compare the marker.
 * BROKEN_ANY_QUORUM      A client with another node count or quorum uses the nodes as sources.
 * BROKEN_ANY_GROUP       A node from another init serves as a source.
 * BROKEN_USE_FOREIGN     A client uses a node that was restored from the nodes of another init.
 */
#include "common.inc"

#define MAX_TOKEN 4

mtype = {IDLE, READING_FIRST, READING_SECOND, WRITING};

byte high_water[NODES];
byte last_token;
byte losses_left = 2;

/* Node 0. An ID of 0 means that the key is missing. */
byte marker = 1;       /* the ID of its current marker */
byte last_id = 1;
byte state_marker = 1; /* the marker that its fencing state names */
bool foreign;          /* that state has another group, node count or quorum */
byte saved_state_marker;
byte saved_high_water;

/* The slow client. */
mtype step = IDLE;
byte seen_marker;
byte epoch;
byte cached_state;     /* the state that it passes to fence_acquire.lua, by its marker */

#ifdef BROKEN_UNTIED_STATE
#define INTACT (marker != 0 && state_marker != 0)
#else
#define INTACT (marker != 0 && state_marker == marker)
#endif
#define HIGHER_SOURCE (1 + (high_water[2] > high_water[1]))
#define LOST (marker != 0 && !INTACT)
#ifdef BROKEN_USE_FOREIGN
#define USABLE INTACT
#else
#define USABLE (INTACT && !foreign)
#endif
#define CACHE_MATCHES (cached_state != 0 && cached_state == state_marker && !foreign)
#ifdef BROKEN_NO_MARKER_CHECK
#define MARKER_MATCHES true
#else
#define MARKER_MATCHES (marker == seen_marker)
#endif

inline issue_token(i, j) {
    high_water[i] = MAX(high_water[i], high_water[j]) + 1;
    high_water[j] = high_water[i];
    assert(high_water[i] > last_token);
    last_token = high_water[i]
}

inline acquire() {
    last_token < MAX_TOKEN ->
    if
    :: issue_token(1, 2)
    :: USABLE || CACHE_MATCHES -> issue_token(0, 1)
    :: USABLE || CACHE_MATCHES -> issue_token(0, 2)
    fi
}

/* fence_recover.lua. */
inline write_state(marker_id, new_epoch, is_foreign) {
    state_marker = marker_id;
    high_water[0] = MAX(high_water[0], new_epoch);
    foreign = is_foreign
}

inline recover_at_once() {
    LOST ->
    if
    :: write_state(marker, high_water[HIGHER_SOURCE], false)
    :: write_state(marker, 0, true) /* The client's other nodes all belong to another init. */
#ifdef BROKEN_ANY_QUORUM
    :: write_state(marker, high_water[1], false) /* A quorum of all nodes needs one source. */
#endif
#ifdef BROKEN_ANY_GROUP
    :: write_state(marker, high_water[1], false) /* The other source has no tokens. */
#endif
    fi
}

inline end_recovery() {
    step = IDLE;
    seen_marker = 0;
    epoch = 0
}

inline recover_slowly() {
    if
    :: step == IDLE && LOST ->
        seen_marker = marker;
        step = READING_FIRST
    :: step == READING_FIRST ->
        epoch = high_water[1];
        step = READING_SECOND
    :: step == READING_SECOND ->
        epoch = MAX(epoch, high_water[2]);
        step = WRITING
    :: step == WRITING ->
        if
        :: MARKER_MATCHES && !INTACT ->
            write_state(seen_marker, epoch, false);
            cached_state = seen_marker
        :: else
        fi;
        end_recovery()
    fi
}

inline create_marker() {
    marker == 0 ->
    last_id++;
    marker = last_id
}

inline save_snapshot() {
    !foreign ->
    saved_state_marker = state_marker;
    saved_high_water = high_water[0]
}

/* The marker in a snapshot is from another run, so it counts as missing. */
inline lose_data() {
    losses_left > 0 ->
    losses_left--;
    marker = 0;
    foreign = false;
    if
    :: state_marker = 0; /* a flush */
        high_water[0] = 0
    :: state_marker = saved_state_marker; /* a restart, which closes the connections */
        high_water[0] = saved_high_water;
        cached_state = 0;
        end_recovery()
    fi
}

active proctype model() {
end: /* The tokens and losses are limited, so the model may run out of steps. */
    do
    :: atomic { acquire() }
    :: atomic { recover_at_once() }
    :: atomic { recover_slowly() }
    :: atomic { create_marker() }
    :: atomic { save_snapshot() }
    :: atomic { lose_data() }
    od
}
