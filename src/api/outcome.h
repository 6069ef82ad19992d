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

struct redlock__outcome {
    int code;            /* the engine's result */
    bool acquiring;      /* the operation was an acquire, and has ended */
    bool waited;         /* the operation was an acquire with a wait */
    bool held_here;      /* another lock of this client holds the key */
    uint32_t permits;    /* of the semaphore that was to be acquired, or 0 */
    const char *summary; /* replaces the generic text of the cause; may be NULL */
    uint32_t node_count;
    const redlock_node_result *nodes;
};

/* Explain in `error` that a client with external_loop cannot block. Return ERR_STATE. */
int redlock__fail_blocking(redlock_error *error);

/* Start the message of `error`, unless it is NULL, with "cannot VERB 'KEY': ". The key is
 * shortened if the message needs the room. */
void redlock__name_key(redlock_error *error, const char *verb, const void *key, size_t key_len);

/* Return an operation's code for the application: TIMED_OUT if its wait ran out, or else the most
 * specific cause. Fill `error`, which may be NULL, with a message. */
int redlock__report_locked(const struct redlock__driver *driver,
                           const struct redlock__outcome *outcome, redlock_error *error);

/* Add the missing addresses to `nodes`, then report as above. The client's mutex must be held. */
int redlock__report_nodes(const struct redlock__driver *driver,
                          const struct redlock__settings *settings, redlock_node_result *nodes,
                          int rc, redlock_error *error);

#endif
