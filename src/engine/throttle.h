/*
 * Limits the number of concurrent renewals and background releases.
 *
 * After a process pause, all renewals or releases can be due together. Sent at once, they would
 * overflow the request queues or time out behind each other. Excess renewals are deferred and
 * resume in order of expiry. Background releases are deferred while a connection has a long
 * backlog.
 */
#ifndef REDLOCK__THROTTLE_H
#define REDLOCK__THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/pool.h"
#include "conn/router.h"
#include "lock/lease_table.h"

struct redlock__throttle {
    struct redlock__pool *pool;
    struct redlock__router *router;
    struct redlock__lease_table *leases;

    struct redlock__timers deferred; /* deferred renewals, ordered by lease expiry */
};

/* Free the queue of deferred renewals, but not their leases. */
void redlock__throttle_destroy(struct redlock__throttle *throttle);

/* Return true if the limit on concurrent renewals lets the lease extend now. Otherwise defer it
 * until there is capacity or only two node timeouts of validity remain, and schedule a recheck for
 * that time. Always returns true for a manual extend, or if out of memory. */
bool redlock__throttle_admit_renewal(struct redlock__throttle *throttle,
                                     struct redlock__lease *lease, int64_t now_ns);

/* Dequeue and return the deferred renewal whose lock expires first. Return NULL if there is none,
 * or if the limit on concurrent renewals is reached. */
struct redlock__lease *redlock__throttle_take_next(struct redlock__throttle *throttle);

/* Return the connected nodes whose backlog allows more background releases. */
uint32_t redlock__throttle_release_nodes(const struct redlock__throttle *throttle);

/* Remove a lease from the deferred renewals, if it is among them. */
void redlock__throttle_cancel(struct redlock__throttle *throttle, struct redlock__lease *lease);

#endif
