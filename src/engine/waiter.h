/*
 * Waiting for a lock or a permit that another client holds.
 *
 * The waiters of one client form a queue (lock/key_table.h), whose head acts for all of them. The
 * clients form a queue on one node, the wake-up node, which has three keys for it:
 *
 *   libredlock:wake:{KEY}     A list on which each waiting client blocks (listener.h).
 *   libredlock:waiting:{KEY}  Exists while clients wait. The release script then pushes a wake-up
 *                             onto the list, which the client that has waited longest receives.
 *   libredlock:turn:{KEY}     Exists for 250 ms after that push. The other waiters leave a free
 *                             lock alone during this time, because a handover is under way.
 *
 * A wake-up only triggers an attempt and never grants the lock. Waiters also poll (probe.h),
 * because a lock can expire, a wake-up can be lost, and other libraries send none. next_step() in
 * waiter.c decides when a waiter polls and when it attempts.
 *
 * A semaphore has one queue for all of its permits. Each wake-up names a permit, and each permit
 * has its own turn key. The head of the local queue leaves it for each attempt on a permit, so the
 * next waiter can attempt another at the same time.
 */
#ifndef REDLOCK__WAITER_H
#define REDLOCK__WAITER_H

#include <stdbool.h>
#include <stdint.h>

#include "eligibility/monitor.h"
#include "engine/listener.h"
#include "lock/lease_table.h"

struct redlock__waiter {
    struct redlock__pool *pool;
    struct redlock__router *router;
    struct redlock__lease_table *leases;
    struct redlock__monitor *monitor;
    struct redlock__listener_table *listeners;
};

/* ---- Answers for the whole queue ---- */

/* Make the head of the queue ask the nodes before the wait of a new acquire ends. */
void redlock__waiter_request_answer(const struct redlock__waiter *waiter,
                                    const struct redlock__lease *lease, int64_t now_ns);

/* If this client holds the key, record that it is busy, and end its acquires that have no wait. */
void redlock__waiter_check_local_owner(struct redlock__waiter *waiter, struct redlock__key *key,
                                       int64_t now_ns);

/* Return true if the client has seen an owner of the key since the acquire began, and no outage
 * after that. Older evidence would hide an outage. Also return true if it holds every permit. */
bool redlock__waiter_saw_owner(const struct redlock__waiter *waiter,
                               const struct redlock__lease *lease);

/* ---- Acquires ---- */

/* Act for the head of a queue whose key has no local owner. Return true if its attempt is due.
 * Otherwise poll if that is due, and arrange for the lease to be run again. The lease fails if it
 * has no wait and finds the winner of a vote or every permit held, or if memory runs out. */
bool redlock__waiter_advance(struct redlock__waiter *waiter, struct redlock__lease *lease,
                             int64_t now_ns);

/* Record that the attempt which redlock__waiter_advance() has just allowed begins. An acquire of a
 * permit receives that permit's key. Return false, changing nothing, if out of memory. */
bool redlock__waiter_begin_attempt(struct redlock__waiter *waiter, struct redlock__lease *lease);

/* Learn from the lease's attempt, if it has ended since the last call. */
void redlock__waiter_end_attempt(struct redlock__waiter *waiter, struct redlock__lease *lease,
                                 int64_t now_ns);

/* Continue or end the wait for a key, as its queue requires. Call this after every change to that
 * queue. A wait that ends passes its unused wake-ups on to other clients. */
void redlock__waiter_update(struct redlock__waiter *waiter, struct redlock__key *key,
                            int64_t now_ns);

/* ---- Releases ---- */

/* Make the coming release of a held lock wake the next client. Does nothing during a minimum hold,
 * for a lock that has been lost, or if out of memory. */
void redlock__waiter_prepare_release(struct redlock__waiter *waiter, struct redlock__lease *lease,
                                     int64_t now_ns);

/* Handle the reply to such a release from `node`, on which it has looked for waiters. */
void redlock__waiter_handle_release_reply(struct redlock__waiter *waiter,
                                          struct redlock__claim *claim, uint32_t node,
                                          const struct redlock__reply *reply, int64_t now_ns);

/* Stop waiting for that reply, because the connection to `node` has failed. */
void redlock__waiter_handle_dropped_release(struct redlock__waiter *waiter,
                                            struct redlock__claim *claim, uint32_t node,
                                            int64_t now_ns);

/* ---- Events ---- */

/* Handle the outcome of a probe on `node`. */
void redlock__waiter_handle_event(struct redlock__waiter *waiter, uint32_t node,
                                  const struct redlock__conn_event *event, int64_t now_ns);

/* Handle the outcome of a request that a listener has sent on the main connection to `node`. */
void redlock__waiter_handle_listener_event(struct redlock__waiter *waiter, uint32_t node,
                                           const struct redlock__conn_event *event, int64_t now_ns);

/* Process the events of all listeners, and free the auxiliary connections that have closed. Return
 * false if there were no events. */
bool redlock__waiter_dispatch(struct redlock__waiter *waiter, int64_t now_ns);

#endif
