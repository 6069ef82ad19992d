/*
 * What the redlock command needs to know about a node, beyond its redlock_node_health. Unlike that
 * struct, this one may change in any version.
 */
#ifndef REDLOCK__NODE_DETAILS_H
#define REDLOCK__NODE_DETAILS_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock.h"

enum {
    REDLOCK__ANSWERS_LEN = 1024
};

struct redlock__node_details {
    bool uri_has_password; /* the `password` option does not apply to the node */
    bool can_wake;         /* it has not recently refused the commands that wake a waiter */
    bool syncs_writes;     /* its settings are durable, whether or not it replicates */
    char wait_failure[REDLOCK_TEXT_LEN]; /* why a WAIT connection is down, or "" */

    /* Numbers of its Sentinels. */
    uint32_t sentinels_pending;         /* have neither answered nor failed yet */
    uint32_t sentinels_agreeing;        /* name the primary that the client uses */
    uint32_t sentinels_without_primary; /* consider the primary down */
    uint32_t sentinels_without_quorum;  /* know too few other Sentinels for a failover */

    char sentinel_answers[REDLOCK__ANSWERS_LEN]; /* "HOST:PORT names HOST:PORT, ...", truncated */
};

#endif
