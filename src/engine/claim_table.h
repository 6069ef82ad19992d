/*
 * The claims of a client (lock/claim.h). The table routes replies to claims and their leases, and
 * sends and retries the releases of abandoned claims.
 */
#ifndef REDLOCK__CLAIM_TABLE_H
#define REDLOCK__CLAIM_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "engine/sender.h"
#include "engine/throttle.h"
#include "engine/waiter.h"
#include "lock/lease_table.h"
#include "membership/monitor.h"

struct redlock__claim_table {
    struct redlock__conn_set *conns;
    struct redlock__lease_table *leases;
    struct redlock__monitor *monitor;
    struct redlock__sender *sender;
    struct redlock__waiter *waiter;
    struct redlock__throttle *throttle;

    struct redlock__claim *list;   /* all claims; owned */
    struct redlock__timers timers; /* one for each claim with outstanding releases */
    uint32_t count;
    void (*entropy)(void *context, void *buf, size_t len);
    void *entropy_context;
};

/* Free all claims without releasing their keys. */
void redlock__claim_table_destroy(struct redlock__claim_table *claims);

/* Create a claim for a lease with the hexadecimal `value`, or with a random value if that is NULL.
 * The table owns the claim. Returns NULL if out of memory. */
struct redlock__claim *redlock__claim_table_add(struct redlock__claim_table *claims,
                                                struct redlock__lease *lease, const char *value,
                                                int64_t now_ns);

/* Free a claim if it has no lease, pending request or outstanding release. */
void redlock__claim_table_free_if_done(struct redlock__claim_table *claims,
                                       struct redlock__claim *claim);

/* Return the claim at `index` among the claims with outstanding releases, or NULL after the last
 * one. */
struct redlock__claim *redlock__claim_table_releasing_at(const struct redlock__claim_table *claims,
                                                         uint32_t index);

/* Set a claim's timer for its next release retry or expiry, or stop it if no release is
 * outstanding. A due release that could not be queued is retried after one node timeout. */
void redlock__claim_table_arm_timer(struct redlock__claim_table *claims,
                                    struct redlock__claim *claim, int64_t now_ns);

/* Mark a claim's keys as needing a release, without sending it. An exported claim is kept for
 * longer, because another process may have extended the lock. */
void redlock__claim_table_abandon(struct redlock__claim_table *claims,
                                  struct redlock__claim *claim);

/* Queue a release on `nodes`, followed by a wake-up if other clients are known to wait. round_no is
 * 0 for a background release. Returns the nodes that accepted the request. */
uint32_t redlock__claim_table_send_release(struct redlock__claim_table *claims,
                                           struct redlock__claim *claim, uint32_t round_no,
                                           uint32_t nodes, int64_t now_ns);

/* Send a claim's due releases to the connected nodes that the throttle allows, and re-arm its
 * timer. */
void redlock__claim_table_send_due_releases(struct redlock__claim_table *claims,
                                            struct redlock__claim *claim, int64_t now_ns);

/* Handle the claim timers that are due: retry releases and free expired claims. */
void redlock__claim_table_handle_deadline(struct redlock__claim_table *claims, int64_t now_ns);

/* Send the due releases of all claims without waiting for their timers. Call this when a node
 * connects. */
void redlock__claim_table_retry_releases(struct redlock__claim_table *claims, int64_t now_ns);

/* Return the nodes that have yet to confirm a release, ignoring delayed retries. */
uint32_t redlock__claim_table_unreleased_nodes(const struct redlock__claim_table *claims);

/* Apply a reply, timeout or disconnect to the request's claim, and pass the vote to its lease. May
 * free the claim. */
void redlock__claim_table_handle_event(struct redlock__claim_table *claims, uint32_t node,
                                       const struct redlock__conn_event *event, int64_t now_ns);

#endif
