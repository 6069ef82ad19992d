/*
 * A probe finds out, without writing, which of some keys are absent.
 *
 * A failed attempt costs two writes per node and can split the vote, so a waiter probes first. With
 * v voters and the quorum q, an attempt must fail if v - q + 1 nodes have the key. A key counts as
 * absent as soon as the replies can no longer show that. An error or a timeout shows nothing, so a
 * probe never hides a lock that an attempt would acquire.
 *
 * A probe that can make an acquire report a busy lock must also be answered by a quorum.
 */
#ifndef REDLOCK__PROBE_H
#define REDLOCK__PROBE_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/router.h"
#include "eligibility/monitor.h"
#include "lock/key_table.h"
#include "proto/permits.h"

enum {
    REDLOCK__TURN_MS = 250 /* TTL of a turn key, as in release_wake.lua */
};

/* One probe at a time, for one key or semaphore. Each request holds a reference to that key. */
struct redlock__probe {
    uint32_t number;  /* identifies the replies to the latest probe */
    uint32_t pending; /* nodes that are yet to reply; 0 once the probe has its result */
    uint32_t needed;  /* nodes that must have a key for it to count as present */
    uint32_t missing; /* replies that it still lacks, if it needs a quorum */
    uint32_t permits; /* the permits from 1 to this number are probed */
    uint8_t holders[REDLOCK_MAX_PERMITS]; /* for each permit, the nodes that have its key */

    /* The result. */
    struct redlock__permits absent;
    int64_t expiry_ns; /* when a node's key expires first; REDLOCK__NEVER for permits */
};

/* Start a probe for the lock, or for all permits, that the queued `lease` waits for. If too few
 * nodes can vote, the result is known at once: all are absent, and an attempt reports the outage.
 * With `needs_quorum`, which permits require, it asks every voter, and otherwise as few as it can.
 */
void redlock__probe_locks(struct redlock__probe *probe, struct redlock__router *router,
                          const struct redlock__monitor *monitor,
                          const struct redlock__lease *lease, bool needs_quorum, int64_t now_ns);

/* Start a probe for the same locks after an attempt that may have split the vote. It asks every
 * responsive node, because the winner need not be the client whose keys refused that attempt. */
void redlock__probe_split(struct redlock__probe *probe, struct redlock__router *router,
                          const struct redlock__monitor *monitor,
                          const struct redlock__lease *lease, int64_t now_ns);

/* Start a probe for the turn keys of the same locks, on their wake-up `node`. All count as absent
 * at once if that node is disconnected, or has stopped replying in time. */
void redlock__probe_turns(struct redlock__probe *probe, struct redlock__router *router,
                          uint32_t node, const struct redlock__lease *lease, int64_t now_ns);

/* Ignore any further replies to the running probe. */
void redlock__probe_cancel(struct redlock__probe *probe);

/* Record the outcome of a probe's request on `node`. Return true if that completes the result. */
bool redlock__probe_handle_event(struct redlock__probe *probe, uint32_t node,
                                 const struct redlock__conn_event *event, int64_t now_ns);

#endif
