/*
 * The leases that wait for a WAIT connection (engine/replica_wait.h), and the order in which they
 * get one. The order decides which calls succeed under overload. Safety does not depend on it.
 */
#ifndef REDLOCK__REPLICA_QUEUE_H
#define REDLOCK__REPLICA_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/pool.h"
#include "conn/router.h"
#include "lock/lease_table.h"

enum {
    REDLOCK__QUEUE_SHARDS = 64 /* in a larger cluster, some shards share their lists */
};

/* Each kind has its own lists and its own room in a batch, so neither can crowd out the other. */
enum redlock__write_kind {
    REDLOCK__WRITE_ACQUIRE,
    REDLOCK__WRITE_EXTEND,
    REDLOCK__WRITE_KINDS
};

struct redlock__replica_queue {
    struct redlock__pool *pool;
    struct redlock__router *router;
    struct redlock__lease_table *leases;

    int64_t replica_timeout_ms;
    /* Each shard has its own lists, so that its backlog does not slow down the other shards. */
    struct redlock__list lists[REDLOCK__WRITE_KINDS][REDLOCK__QUEUE_SHARDS];
    uint32_t shard_count; /* the later lists have never been used */
};

/* Return the kind of the writes of `lease`, which may be NULL. A lease must leave the queue before
 * its kind changes. */
enum redlock__write_kind redlock__write_kind_of(const struct redlock__lease *lease);

/* Return when the lease stops waiting for a connection, or REDLOCK__NEVER if it waits for as long
 * as its call or its lock lasts. */
int64_t redlock__replica_queue_deadline(const struct redlock__lease *lease);

/* Queue the running lease for `host`, which is NULL outside a cluster, and schedule a recheck. If
 * it is queued there already, it does not lose its place. */
void redlock__replica_queue_join(struct redlock__replica_queue *queue, struct redlock__lease *lease,
                                 const struct redlock__host *host, int64_t now_ns);

/* Remove the lease from the queue, if it is in it. */
void redlock__replica_queue_leave(struct redlock__replica_queue *queue,
                                  struct redlock__lease *lease);

/* Remove a queued lease that does not need a connection after all, and schedule the next one. The
 * lease may have been chosen for a free connection, which would otherwise stay idle. */
void redlock__replica_queue_pass(struct redlock__replica_queue *queue,
                                 struct redlock__lease *lease);

/* Put the next lease of this kind at the front of the work list, but leave it queued. Prefer one
 * that can use the free connection `aux`, which may be NULL. */
void redlock__replica_queue_schedule_next(struct redlock__replica_queue *queue,
                                          const struct redlock__aux_conn *aux,
                                          enum redlock__write_kind kind, int64_t now_ns);

/* Return true if no lease is queued. */
bool redlock__replica_queue_is_empty(const struct redlock__replica_queue *queue);

/* Abort if a lease near the front of a list is not in the list that its kind and shard name, where
 * it would be looked for. Like those of lock/invariants.h, this function exists only in test
 * builds. */
void redlock__replica_queue_check(const struct redlock__replica_queue *queue);

#endif
