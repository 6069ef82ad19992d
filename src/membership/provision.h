/*
 * The state of one redlock_initialize_nodes(). The engine advances it as replies arrive.
 */
#ifndef REDLOCK__PROVISION_H
#define REDLOCK__PROVISION_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/pool.h"
#include "membership/monitor.h"
#include "util/alarm.h"

/* A call passes through the stages in this order, unless a node fails. */
enum redlock__admin_stage {
    REDLOCK__ADMIN_CONNECTING,
    REDLOCK__ADMIN_READING_MARKERS,
    REDLOCK__ADMIN_READING_EPOCHS,
    REDLOCK__ADMIN_WRITING_EPOCHS,
    REDLOCK__ADMIN_BACKDATING
};

/* The progress and outcome of one call. */
struct redlock__admin_call {
    unsigned flags; /* from redlock_admin.h */
    enum redlock__admin_stage stage;
    int64_t deadline_ns;   /* end of the stage */
    uint32_t awaited;      /* nodes that have not answered the stage's requests */
    uint32_t disconnected; /* nodes that have been down since the first read */

    uint64_t marker_ids[REDLOCK_MAX_NODES]; /* as read before the fencing state */
    bool all_voted;                         /* every node could vote at that time */
    bool skip_quarantine;                   /* those markers are to be backdated */
    bool starts_fencing;                    /* this call or a repetition writes missing epochs */

    bool done;                     /* the following fields are final */
    int result;                    /* 0, REDLOCK_PENDING or an error code */
    int64_t wait_ms;               /* valid if the result is REDLOCK_PENDING */
    redlock_node_result results[]; /* one for each node */
};

/* Runs one call at a time. The engine owns the alarm, the connections and the monitor. */
struct redlock__provision {
    struct redlock__alarm *alarm;
    struct redlock__pool *pool;
    struct redlock__monitor *monitor;

    struct redlock__admin_call *call; /* the running call, or NULL */
};

/* Start initializing the nodes of a strict client, and return the state of the call. The caller
 * waits for `done` and frees it with redlock__provision_finish(). On failure, return NULL and set
 * *rc to REDLOCK_ERR_STATE if another call is running, or to REDLOCK_ERR_MEMORY. */
struct redlock__admin_call *redlock__provision_start(struct redlock__provision *provision,
                                                     unsigned flags, int64_t now_ns, int *rc);

/* Free a call, abandoning it if it is not done. Writes that were already queued still execute. */
void redlock__provision_finish(struct redlock__provision *provision,
                               struct redlock__admin_call *call);

/* Advance the running call, if any, as far as the replies allow. */
void redlock__provision_advance(struct redlock__provision *provision, int64_t now_ns);

#endif
