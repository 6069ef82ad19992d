/*
 * Fencing tokens ("Fencing" in docs/protocol.md).
 *
 * Property: tokens are distinct, and exceed every token that was returned before the acquire began.
 *
 * The model has no time. Two clients make one attempt each, on counters that start unequal. Keys
 * disappear at any moment, messages are delayed or lost, and node 0 may lose all its data once.
 * Recovery is a single step here. recovery.pml divides it into its reads and its write.
 *
 * BROKEN_NO_COMMIT        The largest proposal is returned without the second round.
 * BROKEN_NO_OWNER_CHECK   A node commits although it no longer has the client's key.
 * BROKEN_NO_COUNTER_CHECK A node commits although its counter is above the token.
 * BROKEN_NO_RECOVERY      A node that lost its data counts from zero again.
 * BROKEN_NO_QUARANTINE    It recovers while an attempt that it served is still running.
 */
#include "common.inc"

#define NOBODY 2

mtype = {IDLE, ACQUIRING, COMMITTING, DONE};

typedef Node {
    byte owner = NOBODY;
    byte counter;
    bool has_epoch = true
};

typedef Client {
    mtype state = IDLE;
    byte earlier_token;   /* the other client's token, if it was returned before this one began */
    byte token;
    bool asked[NODES];
    byte proposal[NODES]; /* 0 until a grant is received */
    bool committed[NODES]
};

Node node[NODES];
Client client[2];
bool data_was_lost;

#define PROPOSED(i) (client[c].proposal[i] > 0)
#define COMMITTED(i) client[c].committed[i]
#define RETURNED_TOKEN(c) (client[c].state == DONE -> client[c].token : 0)

#ifdef BROKEN_NO_OWNER_CHECK
#define OWNS_KEY(c, i) true
#else
#define OWNS_KEY(c, i) (node[i].owner == c)
#endif
#ifdef BROKEN_NO_COUNTER_CHECK
#define COUNTER_FITS(c, i) true
#else
#define COUNTER_FITS(c, i) (node[i].counter <= client[c].token)
#endif

/* A quarantine outlasts the validity of every attempt that reached the node before the loss. */
#ifdef BROKEN_NO_QUARANTINE
#define OUTLASTED(c) true
#else
#define OUTLASTED(c) (client[c].state == DONE || !client[c].asked[0])
#endif

/* fence_acquire.lua. It may execute after the client has chosen its token. */
inline execute_grant(c, i) {
    client[c].state != IDLE && !client[c].asked[i] && node[i].has_epoch && node[i].owner == NOBODY ->
    client[c].asked[i] = true;
    node[i].owner = c;
    node[i].counter++;
    if
    :: client[c].state == ACQUIRING ->
        client[c].proposal[i] = node[i].counter;
        client[c].token = MAX(client[c].token, node[i].counter)
    :: skip /* The reply is late or lost. */
    fi
}

/* fence_commit.lua. */
inline execute_commit(c, i) {
    client[c].state == COMMITTING && node[i].has_epoch && OWNS_KEY(c, i) && COUNTER_FITS(c, i) ->
    node[i].counter = MAX(node[i].counter, client[c].token);
    client[c].committed[i] = true
}

inline compare_proposal(c, i) {
#ifdef BROKEN_NO_COMMIT
    client[c].committed[i] = PROPOSED(i);
#else
    client[c].committed[i] = client[c].proposal[i] == client[c].token;
#endif
    client[c].proposal[i] = 0
}

inline client_step(c) {
    if
    :: client[c].state == IDLE ->
        client[c].earlier_token = RETURNED_TOKEN(1 - c);
        client[c].state = ACQUIRING
    :: ANY_NODE_OF(c, execute_grant)
    :: client[c].state == ACQUIRING && COUNT(PROPOSED) >= QUORUM ->
        EACH_NODE_OF(c, compare_proposal);
        client[c].state = COMMITTING
    :: ANY_NODE_OF(c, execute_commit)
    :: client[c].state == COMMITTING && COUNT(COMMITTED) >= QUORUM ->
        assert(client[c].token > client[c].earlier_token);
        assert(client[c].token != RETURNED_TOKEN(1 - c));
        client[c].state = DONE
    fi
}

inline choose_counter(i) {
    if
    :: node[i].counter = 0
    :: node[i].counter = 1
    :: node[i].counter = 2
    fi
}

inline delete_key(i) {
    node[i].owner = NOBODY
}

inline lose_data() {
    !data_was_lost ->
    data_was_lost = true;
    delete_key(0);
    node[0].counter = 0;
    node[0].has_epoch = false
}

/* fence_recover.lua, with the high-water marks of the other two nodes. */
inline recover_epoch() {
    !node[0].has_epoch && OUTLASTED(0) && OUTLASTED(1) ->
    node[0].has_epoch = true;
#ifndef BROKEN_NO_RECOVERY
    node[0].counter = MAX(node[1].counter, node[2].counter)
#endif
}

active proctype model() {
    atomic { EACH_NODE(choose_counter) };
    do
    :: atomic { client_step(0) }
    :: atomic { client_step(1) }
    :: atomic { ANY_NODE(delete_key) }
    :: atomic { lose_data() }
    :: atomic { recover_epoch() }
    od
}
