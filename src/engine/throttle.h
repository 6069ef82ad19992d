#ifndef REDLOCK__THROTTLE_H
#define REDLOCK__THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "lock/lease_table.h"

struct redlock__throttle {
    struct redlock__conn_set *conns;
    struct redlock__lease_table *leases;

    struct redlock__timers deferred; /* renewals that wait, by the ends of their holds (pace.c) */
};

void redlock__throttle_destroy(struct redlock__throttle *throttle);

/* Whether the lease being served may begin its renewal now. If not, it is put to work when it
 * may. */
bool redlock__throttle_renewal(struct redlock__throttle *throttle, struct redlock__lease *lease,
                               int64_t now_ns);

/* Puts the next renewal that waits to work, if it may begin. */
void redlock__throttle_next(struct redlock__throttle *throttle, int64_t now_ns);

/* Ready primaries that take more removals now. */
uint32_t redlock__throttle_removals(const struct redlock__throttle *throttle);

void redlock__throttle_cancel(struct redlock__throttle *throttle, struct redlock__lease *lease);

#endif
