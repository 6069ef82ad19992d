#ifndef REDLOCK__SCHEDULER_H
#define REDLOCK__SCHEDULER_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "engine/claim_table.h"
#include "engine/replica_wait.h"
#include "engine/sender.h"
#include "engine/throttle.h"
#include "engine/waiter.h"
#include "lock/lease_table.h"
#include "membership/monitor.h"

struct redlock__scheduler {
    struct redlock__conn_set *conns;
    struct redlock__lease_table *leases;
    struct redlock__monitor *monitor;
    struct redlock__sender *sender;
    struct redlock__waiter *waiter;
    struct redlock__throttle *throttle;
    struct redlock__claim_table *claims;
    struct redlock__replica_wait *replicas;

    int64_t created_ns;
    int64_t grace_ns; /* late connections are waited for until then; NEVER: no quorum yet */
};

void redlock__scheduler_start_grace(struct redlock__scheduler *scheduler, int64_t now_ns);

void redlock__scheduler_handle_deadline(struct redlock__scheduler *scheduler, int64_t now_ns);

/* Does what the lease wants, begins its attempt if it is its turn, posts its events, sets its
 * timer. */
void redlock__scheduler_run_lease(struct redlock__scheduler *scheduler,
                                  struct redlock__lease *lease, int64_t now_ns);

#endif
