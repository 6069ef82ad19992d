/*
 * Read-only inspection of a key: send GET and PTTL to every node, and determine whether one owner
 * has a quorum. An inspection can instead scan the nodes for all locks that match a pattern.
 */
#ifndef REDLOCK__INSPECTOR_H
#define REDLOCK__INSPECTOR_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/pool.h"
#include "conn/router.h"
#include "eligibility/monitor.h"
#include "lock/lease_table.h"
#include "proto/scan.h"
#include "util/alarm.h"

struct redlock__inspection {
    struct redlock__link link;  /* in the inspector's list */
    struct redlock__key *key;   /* the pattern, for a scan */
    struct redlock__scan *scan; /* borrowed until no node is pending; NULL for a single key */
    uint32_t node_count;
    uint32_t requests;   /* number of pending requests that refer to this inspection */
    uint32_t pending;    /* nodes without a complete result */
    uint32_t unasked;    /* nodes that are yet to be asked, or asked again after a reconnect */
    uint32_t ineligible; /* nodes that could not vote when they replied */
    bool started;        /* the requests have been queued */
    bool abandoned;      /* the caller gave it up; freed after the last request */
    int64_t grace_ns;    /* latest start if a quorum is connected */
    int64_t start_deadline_ns; /* latest start otherwise */
    int64_t start_ns;
    redlock_node_result nodes[]; /* node_count entries; the API layer fills in empty addresses */
};

/* Fill *summary with the most common owner and its remaining time. The lock is free only if the
 * nodes that did not reply or cannot vote could not complete any owner's quorum. */
void redlock__inspection_summarize(const struct redlock__inspection *inspection, uint32_t quorum,
                                   redlock_inspection *summary);

/* Check that `quorum` of the `counted` nodes store `owner`, and mark these nodes as OURS. Return
 * REDLOCK_OK, REDLOCK_LOST, or REDLOCK_NO_QUORUM if too few replied to decide. Other nodes that
 * store `owner` are marked as INELIGIBLE. A `demoted` node counts as if it had not replied, because
 * its new primary may have the key. */
int redlock__inspection_verify(struct redlock__inspection *inspection, const char *owner,
                               uint32_t counted, uint32_t demoted, uint32_t quorum);

struct redlock__inspector {
    struct redlock__alarm *alarm;
    struct redlock__pool *pool;
    struct redlock__router *router;
    struct redlock__lease_table *leases;
    struct redlock__monitor *monitor;

    struct redlock__list inspections;
};

/* Free all inspections, including unfinished ones, without dropping their key references. */
void redlock__inspector_destroy(struct redlock__inspector *inspector);

/* Free an inspection if it is abandoned and has no pending request. */
void redlock__inspector_free_if_done(struct redlock__inspector *inspector,
                                     struct redlock__inspection *inspection);

/* Create an inspection, which starts once the handshakes finish or time out. If `scan` is not NULL,
 * `key` is a pattern, and the matching locks are added to `scan`. Return 0 or ERR_MEMORY. */
int redlock__inspector_add(struct redlock__inspector *inspector, const void *key, size_t key_len,
                           struct redlock__scan *scan, int64_t now_ns,
                           struct redlock__inspection **created);

/* Return true if a call is waiting for an inspection. */
bool redlock__inspector_is_busy(const struct redlock__inspector *inspector);

/* Start the inspections that no longer need to wait for connections. */
void redlock__inspector_start_waiting(struct redlock__inspector *inspector, int64_t now_ns);

/* Record the outcome of a request on `node`. This may free an abandoned inspection. */
void redlock__inspector_handle_event(struct redlock__inspector *inspector, uint32_t node,
                                     const struct redlock__conn_event *event, int64_t now_ns);

#endif
