/*
 * Redlock step 2 (fan-out): send the same key and random value to all nodes, each with a timeout
 * that is short compared with the TTL.
 *
 * Requests are queued on all connections before any reply is read, so the nodes work in parallel.
 * Extends and releases use the same path.
 */
#ifndef REDLOCK__FANOUT_H
#define REDLOCK__FANOUT_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/router.h"
#include "lock/claim.h"

/* Queue tag.command on `nodes`, with the claim's key and value and the other `args`. Each queued
 * request holds a reference to `claim`. Returns the nodes whose connection accepted it. */
uint32_t redlock__fanout_send(struct redlock__router *router, struct redlock__claim *claim,
                              struct redlock__tag tag, struct redlock__args args, uint32_t nodes,
                              int64_t deadline_ns, int64_t now_ns);

/* Do the same on one auxiliary connection. */
uint32_t redlock__fanout_send_aux(struct redlock__pool *pool, struct redlock__aux_conn *aux,
                                  struct redlock__claim *claim, struct redlock__tag tag,
                                  struct redlock__args args, int64_t deadline_ns, int64_t now_ns);

/* Queue "SET key value NX PX ttl", or the script that includes it, like redlock__fanout_send(),
 * with one node timeout for the reply. */
uint32_t redlock__fanout_set(struct redlock__router *router, struct redlock__claim *claim,
                             struct redlock__tag tag, struct redlock__args args, uint32_t nodes,
                             int64_t now_ns);

/* Return the reply deadline for a lock request: start_ns plus the node timeout for the lock's
 * current TTL. A manual extend may have to wait for a running renewal. If it begins after the
 * lease's start_deadline_ns, the timeout counts from that time instead, so that the wait does not
 * make the call take longer. */
int64_t redlock__fanout_deadline(const struct redlock__pool *pool,
                                 const struct redlock__claim *claim, int64_t start_ns);

#endif
