/*
 * The state of one call from redlock_admin.h. The engine advances it through the stages below as
 * replies arrive.
 */
#ifndef REDLOCK__PROVISION_H
#define REDLOCK__PROVISION_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "membership/monitor.h"
#include "util/alarm.h"

/* The function of redlock_admin.h that a call implements. */
enum redlock__admin_operation {
    REDLOCK__INITIALIZE_NODES,
    REDLOCK__CHANGE_MAX_TTL,
    REDLOCK__RETIRE_NODE,
    REDLOCK__REPLACE_NODE,
    REDLOCK__RECOVER_FENCING
};

/* The arguments of an admin call. */
struct redlock__admin_config {
    enum redlock__admin_operation operation;
    size_t node;        /* index of the node to retire or replace */
    bool assume_no_locks; /* the caller guarantees that no lock is held, so waits are skipped */
};

/* Every call passes through all stages in this order. A stage may have nothing to do. */
enum redlock__admin_stage {
    REDLOCK__ADMIN_CONNECTING,
    REDLOCK__ADMIN_READING,
    REDLOCK__ADMIN_WRITING_RECORDS,
    REDLOCK__ADMIN_READING_AGAIN,
    REDLOCK__ADMIN_WRITING_EPOCHS
};

/* The progress and outcome of one admin call. */
struct redlock__admin_call {
    struct redlock__admin_config config;
    enum redlock__admin_stage stage;
    bool done;           /* result, wait_ms and results are final */
    bool set_up_fencing; /* fencing epochs may be written after the records */
    uint64_t new_id;     /* the membership ID that this call introduced, or 0 */
    int64_t connect_deadline_ns;
    int64_t read_started_ns, read_deadline_ns;
    int64_t previous_max_ttl_ms;        /* the value being written to the membership records */
    const char *fence_error;            /* why no fencing epoch could be chosen, or NULL */
    int result;                         /* 0, REDLOCK_PENDING or an error code */
    int64_t wait_ms;                    /* valid if the result is REDLOCK_PENDING */
    uint32_t records_sent, epochs_sent; /* masks of nodes */
    uint32_t disconnected;              /* nodes that have been down since the first read */
    redlock_node_result results[];      /* one for each node */
};

/* Runs one admin call at a time. The engine owns the alarm, the connections and the monitor. */
struct redlock__provision {
    struct redlock__alarm *alarm;
    struct redlock__conn_set *conns;
    struct redlock__monitor *monitor;

    struct redlock__admin_call *call; /* the running call, or NULL */
    int64_t old_leases_end_ns;        /* end of the wait for a lower maximum TTL, or 0 */
};

/* Start an operation from redlock_admin.h, skipping any reconnect backoff, and return its state.
 * The caller waits for `done` and frees the call with redlock__provision_finish(). On failure,
 * return NULL and set *rc to REDLOCK_ERR_STATE if another call is running, or to
 * REDLOCK_ERR_MEMORY. */
struct redlock__admin_call *redlock__provision_start(struct redlock__provision *provision,
                                                     const struct redlock__admin_config *config,
                                                     int64_t now_ns, int *rc);

/* Free an admin call, abandoning it if it is not done. Writes that were already queued still
 * execute. */
void redlock__provision_finish(struct redlock__provision *provision,
                               struct redlock__admin_call *call);

/* Advance the running redlock_admin.h operation, if any, without blocking. This may queue reads and
 * writes on the nodes, schedule a wake-up, or store the results and set `done`. */
void redlock__provision_advance(struct redlock__provision *provision, int64_t now_ns);

#endif
