/*
 * Fencing tokens ("Fencing" in docs/protocol.md).
 *
 * Property: a token exceeds every token that was returned before its acquire began. If no data is
 * lost, tokens are also distinct.
 *
 * Two clients make one attempt each. Keys disappear at any moment, and messages are delayed or lost.
 * In one kind of run, the nodes keep their data and their clocks show anything. In the other, nodes
 * lose their data at any moment, and the clocks are past the tokens that have been returned.
 *
 * BROKEN_NO_CLOCK          A node proposes its counter plus one.
 * BROKEN_NO_COUNTER        A node proposes its time.
 * BROKEN_NO_COMMIT         The highest proposal is returned without the second round.
 * BROKEN_NO_OWNER_CHECK    A commit counts although the node no longer has the client's key.
 * BROKEN_NO_GRANT_CHECK    A commit counts although the client has not read the node's grant.
 * BROKEN_NO_PREVIOUS_CHECK A commit counts although the counter had reached the token before.
 * BROKEN_BOTH_FAULTS       Nodes lose their data while the clocks show anything. This is the limit
 *                          of the design, not a bug.
 */
#include "common.inc"

#define NOBODY 2
#define MAX_CLOCK_ERROR 2

mtype = {IDLE, ACQUIRING, COMMITTING, DONE};

/* What a client knows about its request to one node. */
mtype = {
    UNSENT,
    UNREAD,    /* the node has granted the lock, but its reply is lost */
    TOO_LATE,  /* the reply shows that the node's counter had already reached the token */
    READ,
    COMMITTED
};

typedef Node {
    byte owner = NOBODY;
    byte counter
};

typedef Client {
    mtype state = IDLE;
    mtype grant[NODES] = UNSENT;
    byte token;
    byte earlier_token /* the other client's token, if it was returned before this one began */
};

Node node[NODES];
Client client[2];
bool loses_data;

#define HAS_PROPOSED(i) (client[c].grant[i] == READ || client[c].grant[i] == COMMITTED)
#define HAS_COMMITTED(i) (client[c].grant[i] == COMMITTED)
/* The nodes are alike, so it is enough to let them receive their first grants in order. */
#define WAS_ASKED(i) (client[0].grant[i] != UNSENT || client[1].grant[i] != UNSENT)
#define RETURNED(c) (client[c].state == DONE -> client[c].token : 0)

#ifdef BROKEN_BOTH_FAULTS
#define EARLIEST_TIME 0
#else
#define EARLIEST_TIME (loses_data -> MAX(RETURNED(0), RETURNED(1)) + 1 : 0)
#endif

#if defined(BROKEN_NO_CLOCK)
#define PROPOSAL(i, time) (node[i].counter + 1)
#elif defined(BROKEN_NO_COUNTER)
#define PROPOSAL(i, time) MAX(1, time)
#else
#define PROPOSAL(i, time) MAX(node[i].counter + 1, time)
#endif

/* The three conditions under which a commit counts. */
#ifdef BROKEN_NO_OWNER_CHECK
#define HAS_KEY(c, i) true
#else
#define HAS_KEY(c, i) (node[i].owner == c)
#endif
#ifdef BROKEN_NO_GRANT_CHECK
#define WAS_READ(c, i) (client[c].grant[i] != UNSENT)
#else
#define WAS_READ(c, i) (client[c].grant[i] != UNSENT && client[c].grant[i] != UNREAD)
#endif
#ifdef BROKEN_NO_PREVIOUS_CHECK
#define WAS_BELOW(c, i) true
#else
#define WAS_BELOW(c, i) (client[c].grant[i] != TOO_LATE)
#endif

#ifdef BROKEN_NO_COMMIT
#define MAY_RETURN true
#else
#define MAY_RETURN (COUNT(HAS_COMMITTED) >= QUORUM)
#endif

byte proposal; /* local to execute_grant() */

inline outbid(c, j) {
    client[c].grant[j] = (client[c].grant[j] == COMMITTED -> READ : client[c].grant[j])
}

/* fence_acquire.lua, and what the client does with its reply. */
inline execute_grant(c, i) {
    client[c].state != IDLE && client[c].grant[i] == UNSENT && node[i].owner == NOBODY &&
    (i == 0 || WAS_ASKED(MAX(i, 1) - 1)) ->
    if
    :: proposal = PROPOSAL(i, EARLIEST_TIME)
    :: proposal = PROPOSAL(i, EARLIEST_TIME + MAX_CLOCK_ERROR)
    fi;
    if
    :: client[c].state == ACQUIRING ->
        if
        :: proposal > client[c].token -> EACH_NODE_OF(c, outbid); client[c].token = proposal
        :: else
        fi;
        client[c].grant[i] = (proposal == client[c].token -> COMMITTED : READ);
        client[c].state = (COUNT(HAS_PROPOSED) >= QUORUM -> COMMITTING : ACQUIRING)
    :: client[c].state == COMMITTING ->
        client[c].grant[i] = (node[i].counter < client[c].token -> READ : TOO_LATE)
    :: client[c].grant[i] = UNREAD
    fi;
    node[i].owner = c;
    node[i].counter = MAX(node[i].counter, proposal);
    proposal = 0
}

/* fence_commit.lua, and what the client does with its reply. */
inline execute_commit(c, i) {
    client[c].state == COMMITTING && client[c].grant[i] != COMMITTED ->
    node[i].counter = MAX(node[i].counter, client[c].token);
    if
    :: HAS_KEY(c, i) && WAS_READ(c, i) && WAS_BELOW(c, i) -> client[c].grant[i] = COMMITTED
    :: else
    fi
}

/* Forget what no longer matters, which keeps the state space small. */
inline forget_grant(c, i) {
    client[c].grant[i] = (client[c].grant[i] == UNSENT -> UNSENT : UNREAD)
}

inline client_step(c) {
    if
    :: client[c].state == IDLE && (c == 0 || client[0].state != IDLE) ->
        client[c].earlier_token = RETURNED(1 - c);
        client[c].state = ACQUIRING
    :: ANY_NODE_OF(c, execute_grant)
    :: ANY_NODE_OF(c, execute_commit)
    :: client[c].state == COMMITTING && MAY_RETURN ->
        assert(client[c].token > client[c].earlier_token);
        assert(loses_data || client[c].token != RETURNED(1 - c));
        client[c].state = DONE;
        EACH_NODE_OF(c, forget_grant)
    fi
}

inline delete_key(i) {
    node[i].owner = NOBODY
}

inline lose_data(i) {
    loses_data ->
    node[i].owner = NOBODY;
    node[i].counter = 0
}

active proctype model() {
    if
    :: loses_data = true
    :: loses_data = false
    fi;
    do
    :: atomic { client_step(0) }
    :: atomic { client_step(1) }
    :: atomic { ANY_NODE(delete_key) }
    :: atomic { ANY_NODE(lose_data) }
    od
}
