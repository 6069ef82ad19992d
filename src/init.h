/*
 * The state of one call from redlock_admin.h. The engine advances it through the stages below as
 * replies arrive.
 */
#ifndef REDLOCK__INIT_H
#define REDLOCK__INIT_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock.h"

enum redlock__admin_operation {
    REDLOCK__INITIALIZE_NODES,
    REDLOCK__CHANGE_MAX_TTL,
    REDLOCK__RETIRE_NODE,
    REDLOCK__REPLACE_NODE,
    REDLOCK__RECOVER_FENCING
};

struct redlock__init_config {
    enum redlock__admin_operation operation;
    size_t node; /* index of the node to retire or replace */
    bool no_leases_out;
};

enum redlock__init_stage {
    REDLOCK__INIT_CONNECTING,
    REDLOCK__INIT_READING,
    REDLOCK__INIT_WRITING_RECORDS,
    REDLOCK__INIT_READING_AGAIN,
    REDLOCK__INIT_WRITING_EPOCHS
};

struct redlock__init {
    struct redlock__init_config config;
    enum redlock__init_stage stage;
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

#endif
