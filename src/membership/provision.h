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

enum redlock__admin_operation {
    REDLOCK__INITIALIZE_NODES,
    REDLOCK__CHANGE_MAX_TTL,
    REDLOCK__RETIRE_NODE,
    REDLOCK__REPLACE_NODE,
    REDLOCK__RECOVER_FENCING
};

struct redlock__admin_config {
    enum redlock__admin_operation operation;
    size_t node; /* index of the node to retire or replace */
    bool no_leases_out;
};

enum redlock__admin_stage {
    REDLOCK__INIT_CONNECTING,
    REDLOCK__INIT_READING,
    REDLOCK__INIT_WRITING_RECORDS,
    REDLOCK__INIT_READING_AGAIN,
    REDLOCK__INIT_WRITING_EPOCHS
};

struct redlock__admin_call {
    struct redlock__admin_config config;
    enum redlock__admin_stage stage;
    bool done;
    bool set_up_fencing;
    int64_t connect_deadline_ns;
    int64_t read_started_ns, read_deadline_ns;
    int64_t previous_max_ttl_ms; /* the value being written to the membership records */
    const char *fence_error;     /* why no fencing epoch could be chosen, or NULL */
    int result;
    int64_t wait_ms;                    /* valid if the result is REDLOCK_PENDING */
    uint32_t records_sent, epochs_sent; /* masks of nodes */
    redlock_node_result results[];      /* one for each node */
};

struct redlock__provision {
    struct redlock__alarm *alarm;
    struct redlock__conn_set *conns;
    struct redlock__monitor *monitor;

    struct redlock__admin_call *init; /* NULL: none runs */
    int64_t old_leases_end_ns;        /* while this client lowers the maximum TTL, else 0 */
};

struct redlock__admin_call *redlock__provision_start(struct redlock__provision *provision,
                                                     const struct redlock__admin_config *config,
                                                     int64_t now_ns, int *rc);

void redlock__provision_finish(struct redlock__provision *provision,
                               struct redlock__admin_call *init);

void redlock__provision_advance(struct redlock__provision *provision, int64_t now_ns);

#endif
