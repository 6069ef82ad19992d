/*
 * Writes that share a WAIT (src/engine/replica_wait.c).
 *
 * Property: a write counts only if the replica has it.
 *
 * One writer sends batches, with or without their WAIT. The primary runs the requests in order. It
 * may refuse a write, which the client then repeats as another command. The replica may lag, and
 * the connection may fail at any moment. WAIT covers only the writes of its own connection.
 *
 * BROKEN_NO_SECOND_WAIT  A repeated write relies on the WAIT of its batch.
 * BROKEN_GRANTS_SURVIVE  Grants outlive their connection, so the next WAIT confirms them.
 * BROKEN_COUNT_IGNORED   Any reply to WAIT confirms the grants.
 */
#define WRITES 3

mtype = {WRITE, WAIT};

/* Each write is a bit, and each set of writes is a mask. */
chan requests = [WRITES + 1] of {mtype, byte};
chan replies = [WRITES + 1] of {mtype, byte, bool};

/* The servers. */
byte on_primary, on_replica;
byte on_connection; /* written through the current connection */

/* The client. */
byte next = 1;
byte pending_writes, grants, counted;
bool collecting, wait_pending;
bool acknowledged; /* a WAIT of this batch has succeeded */

/* The message that is being handled. */
hidden byte id, ok;

inline send_wait() {
    if
    :: !wait_pending -> requests!WAIT, 0; wait_pending = true
    :: else
    fi
}

inline add_to_batch() {
    next < (1 << WRITES) && (collecting || (pending_writes == 0 && !wait_pending)) ->
    requests!WRITE, next;
    next = next << 1;
    pending_writes++;
    collecting = true;
    acknowledged = false
}

inline close_batch() {
    collecting -> collecting = false;
    if
    :: send_wait()
    :: skip /* The first grant sends it. */
    fi
}

inline run_write(succeeds) {
    requests?WRITE, id;
    on_primary = on_primary | (succeeds -> id : 0);
    on_connection = on_connection | (succeeds -> id : 0);
    replies!WRITE, id, succeeds
}

inline run_wait() {
    requests?WAIT, _;
    replies!WAIT, 0, (on_connection & ~on_replica) == 0
}

inline handle_write_reply() {
    !collecting && replies?[WRITE, _, _] -> replies?WRITE, id, ok;
    if
    :: !ok -> requests!WRITE, id
#ifdef BROKEN_NO_SECOND_WAIT
    :: ok && acknowledged -> pending_writes--; counted = counted | id
#endif
    :: else -> pending_writes--; send_wait(); grants = grants | id
    fi
}

inline handle_wait_reply() {
    replies?WAIT, _, acknowledged;
#ifdef BROKEN_COUNT_IGNORED
    acknowledged = true;
#endif
    counted = counted | (acknowledged -> grants : 0);
    grants = 0;
    wait_pending = false
}

inline reconnect() {
    !collecting ->
    do
    :: requests?_, _
    :: replies?_, _, _
    :: empty(requests) && empty(replies) -> break
    od;
#ifndef BROKEN_GRANTS_SURVIVE
    grants = 0;
#endif
    on_connection = 0;
    pending_writes = 0;
    wait_pending = false
}

active proctype model() {
    do
    :: atomic { add_to_batch() }
    :: atomic { close_batch() }
    :: d_step { run_write(true) }
    :: d_step { run_write(false) }
    :: d_step { run_wait() }
    :: d_step { handle_write_reply() }
    :: d_step { handle_wait_reply() }
    :: atomic { reconnect() }
    :: on_replica = on_primary
    :: assert((counted & ~on_replica) == 0)
    od
}
