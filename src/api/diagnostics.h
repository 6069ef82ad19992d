/*
 * Functions for the redlock command, which links the library statically. They are not exported, and
 * may change in any version. All are thread-safe, and do not block unless they say so.
 */
#ifndef REDLOCK__DIAGNOSTICS_H
#define REDLOCK__DIAGNOSTICS_H

#include <stdbool.h>

#include "engine/node_details.h"
#include "redlock_monitor.h"

/* Like redlock_health(), with the details of each node at the same moment. */
size_t redlock__diagnostics_health(const redlock_client *client,
                                   redlock_node_health nodes[REDLOCK_MAX_NODES],
                                   struct redlock__node_details details[REDLOCK_MAX_NODES]);

/* Return the client's node timeout for a lock with this TTL. */
int64_t redlock__diagnostics_node_timeout_ms(const redlock_client *client, int64_t ttl_ms);

/* Return the TTL minus its allowance for clock drift, or 0 if that leaves nothing. */
int64_t redlock__diagnostics_max_validity_ms(int64_t ttl_ms, uint32_t drift_ppm);

/* Return true if `owner` is the value of a released lock that stays for its minimum hold. */
bool redlock__diagnostics_is_released(const char *owner);

/* Return true if `text` starts like a ticket, even a truncated one. */
bool redlock__diagnostics_is_ticket(const char *text);

/* Write the address of the member that has `key` if `node` is a cluster, and otherwise "". Return
 * false if the key is invalid. */
bool redlock__diagnostics_find_shard(redlock_client *client, uint32_t node, const char *key,
                                     char address[REDLOCK_ADDRESS_LEN]);

/* Return the result that an acquire would give for a missing quorum: REDLOCK_ERR_MISCONFIGURED,
 * REDLOCK_ERR_AUTH, REDLOCK_QUARANTINED or REDLOCK_NO_QUORUM. A node counts as failed if it has
 * failed in `results` or cannot vote now. Return REDLOCK_OK if the others form a quorum. */
int redlock__diagnostics_classify(redlock_client *client, const redlock_node_result *results);

/* Return the mask of the nodes on which a lock that was held is still being released in the
 * background. While the caller polls, a client without a quorum reconnects without its backoff. */
uint32_t redlock__diagnostics_poll_releases(redlock_client *client);

/* Return true if an attempt of this client has written `owner`, which may be any text. */
bool redlock__diagnostics_is_own_value(redlock_client *client, const char *owner);

/* The highest fencing counter that was found on a node. */
struct redlock__diagnostics_counter {
    char key[32];     /* "" if there is none */
    int64_t value_us; /* INT64_MAX if it is not a valid number */
    bool is_too_high; /* a fenced acquire would refuse it */
    bool is_unread;   /* the node failed to answer for some counter */
    bool is_denied;   /* an ACL rule denied some counter */
};

/* Read the fencing counters of some hash slots from *slot on, advance *slot, and raise `highest`,
 * which has an entry for each node. Return false after the last slot, or if a node has timed out
 * or refused. Blocks like redlock_inspect(). */
bool redlock__diagnostics_read_counters(redlock_client *client, uint32_t *slot,
                                        struct redlock__diagnostics_counter *highest);

#endif
