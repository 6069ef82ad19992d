/*
 * Turns the engine's result for a lock operation into the code and message for the application.
 *
 * The engine only distinguishes results that it handles differently. This module refines them, for
 * example from "no quorum" to "authentication failed".
 */
#ifndef REDLOCK__OUTCOME_H
#define REDLOCK__OUTCOME_H

#include <stdbool.h>
#include <stdint.h>

#include "api/driver.h"
#include "config/options.h"
#include "redlock_monitor.h"

struct redlock__node_outcome {
    redlock_node_result result;
    int64_t quarantine_ms; /* time until the node can vote, if positive */
    bool connecting;       /* its first connection attempt has not finished */
    bool auth_failed;      /* it is down because it rejected the credentials */
};

struct redlock__outcome {
    int code;       /* the engine's result */
    bool acquiring; /* the operation was an acquire */
    bool waited;    /* the operation was an acquire with a wait */
    uint32_t quorum;
    uint32_t node_count;
    const struct redlock__node_outcome *nodes;
};

/* Explain in `error` that a client with external_loop cannot block. Return ERR_STATE. */
int redlock__fail_blocking(redlock_error *error);

/* Refine an operation's result code (for example NO_QUORUM to ERR_AUTH) from the per-node `results`
 * and the nodes' current state, and return it. Fill `error`, which may be NULL, with the message
 * and per-node results. */
int redlock__report_locked(const struct redlock__driver *driver,
                           const struct redlock__settings *settings,
                           struct redlock__outcome outcome, const redlock_node_result *results,
                           redlock_error *error);

/* Add the addresses to the per-node results `nodes`, and fill `error` from them. Return `rc` or a
 * more specific code, such as ERR_AUTH for NO_QUORUM. The client's mutex must be held. */
int redlock__report_nodes(const struct redlock__driver *driver,
                          const struct redlock__settings *settings, redlock_node_result *nodes,
                          int rc, redlock_error *error);

#endif
