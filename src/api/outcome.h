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
#include "redlock.h"

struct redlock__node_outcome {
    redlock_node_result result;
    int64_t quarantine_ms; /* time until the node can vote, if positive */
    bool connecting;       /* its first connection attempt has not finished */
};

struct redlock__outcome {
    int code;       /* the engine's result */
    bool acquiring; /* the operation was an acquire */
    bool waited;    /* the operation was an acquire with a wait */
    bool fenced;
    int64_t ttl_ms;
    redlock_membership membership;
    uint32_t node_count;
    const struct redlock__node_outcome *nodes;
};

/* Fill `error`, which may be NULL, and return the result for the application. */
int redlock__outcome_report(const struct redlock__outcome *outcome, redlock_error *error);

/* Explain why a TTL was refused, and return ERR_TTL or ERR_TTL_TOO_LONG. `max_ttl_ms` is 0 in
 * standard mode. */
int redlock__fail_ttl(redlock_error *error, int64_t ttl_ms, int64_t max_ttl_ms);

/* Complete `outcome` with the engine's state and one result per node, and fill `error`. Return the
 * result for the application. */
int redlock__report_locked(const struct redlock__driver *driver,
                           const struct redlock__settings *settings,
                           struct redlock__outcome outcome, const redlock_node_result *results,
                           redlock_error *error);

/* Add the addresses to `nodes`, and fill `error` from them and `rc`. Return the result for the
 * application. The mutex must be held. */
int redlock__report_nodes(const struct redlock__driver *driver,
                          const struct redlock__settings *settings, redlock_node_result *nodes,
                          int rc, redlock_error *error);

#endif
