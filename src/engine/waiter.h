/*
 * Wake-ups and probes, which pass a released lock to the next waiting client quickly and in order.
 *
 * Waiters always poll, so a lost wake-up costs at most one delay between polls. A client that
 * finds a lock busy also sets libredlock:waiting:{KEY} on one node and blocks in BLPOP
 * libredlock:wake:{KEY} on an auxiliary connection. The release script reports whether the waiting
 * key exists. If it does, the releaser pushes one element once a quorum has confirmed the release.
 * The server gives it to the client that has been blocked longest. If waiters are already known,
 * the push directly follows the release. This saves a round trip, but may overtake the release on
 * other nodes.
 *
 * Clients agree on a key's wake-up node by rendezvous hashing over the connected nodes.
 *
 * A wake-up only triggers an attempt and never grants the lock. A client that stops waiting without
 * using its wake-up passes it on.
 */
#ifndef REDLOCK__WAITER_H
#define REDLOCK__WAITER_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/pool.h"
#include "conn/router.h"
#include "lock/lease_table.h"
#include "membership/monitor.h"
#include "util/alarm.h"
#include "util/log.h"

enum {
    REDLOCK__MAX_LISTENERS = 16 /* keys per client that can receive wake-ups; the rest only poll */
};

/* A listener: the BLPOP connection and wake-up state of a key that this client waits for, or
 * recently waited for. */
struct redlock__listener {
    struct redlock__key *key;      /* holds a reference; NULL if the listener is free */
    struct redlock__aux_conn *aux; /* connection for BLPOP, or NULL */
    bool waiting;                  /* a local lease waits for the key */
    bool blocked;                  /* a BLPOP is pending */
    bool woken;                    /* a wake-up has arrived and is still unused */
    bool queued;         /* the wait began on a contended key, and its first BLPOP has not ended */
    bool overdue;        /* a BLPOP has failed or timed out since the last wake-up */
    bool maybe_free;     /* a probe suggests a free lock, so make an attempt next */
    uint32_t probing;    /* nodes that have not replied to the latest probe */
    uint32_t rechecked;  /* nodes that were asked again in the latest probe */
    uint32_t probe_no;   /* sequence number of the latest probe */
    int64_t woken_ns;    /* arrival time of the wake-up */
    int64_t announce_ns; /* earliest time to refresh the waiting key */
    int64_t idle_until_ns; /* time at which an idle listener is freed */
};

/* Return true if redlock__waiter_update() may have work to do for the key. */
static inline bool redlock__waiter_needs_update(const struct redlock__key *key)
{
    return !redlock__list_is_empty(&key->queue) || redlock__key_contention(key)->listener != NULL;
}

struct redlock__waiter {
    struct redlock__log *log;
    struct redlock__alarm *alarm;
    struct redlock__pool *pool;
    struct redlock__router *router;
    struct redlock__lease_table *leases;
    struct redlock__monitor *monitor;

    struct redlock__listener listeners[REDLOCK__MAX_LISTENERS];
    uint64_t hashes[REDLOCK_MAX_NODES];           /* hash of each node's identity */
    int64_t no_block_until_ns[REDLOCK_MAX_NODES]; /* end of the backoff after a BLPOP error */
    int64_t no_push_until_ns[REDLOCK_MAX_NODES];  /* end of the backoff after a push error */
    uint32_t probes;                              /* last probe sequence number */
    bool logged_permanent, logged_other;          /* kinds of error already logged */
};

/* Record a node's identity for rendezvous hashing: its run ID, or else its address. Disable BLPOP
 * on the node if it is unsupported. */
void redlock__waiter_handle_handshake(struct redlock__waiter *waiter, uint32_t node);

/* Wake one client that waits for `key` by queuing DEL, LPUSH and PEXPIRE of its wake-up list on
 * `node`. The PEXPIRE request holds a reference to `key`. This is best effort, and is skipped after
 * a recent push error. */
void redlock__waiter_send_wakeup(struct redlock__waiter *waiter, struct redlock__key *key,
                                 uint32_t node, int64_t now_ns);

/* Handle the outcome of a push. The final PEXPIRE shows whether another client took the element. */
void redlock__waiter_handle_push_event(struct redlock__waiter *waiter, uint32_t node,
                                       const struct redlock__conn_event *event, int64_t now_ns);

/* Plan how a release on `nodes` wakes another client. Return the node on which to push right after
 * the release, if waiters are known and a foreground release (`in_round`) frees a quorum. Otherwise
 * returns the node count, after choosing a node whose release checks for waiters. No wake-up is
 * planned if the lock was never held or a local lease takes over. */
uint32_t redlock__waiter_prepare_release(const struct redlock__waiter *waiter,
                                         struct redlock__claim *claim, uint32_t nodes,
                                         bool in_round, int64_t now_ns);

/* Record whether a release reply reported waiting clients. If so, queue a wake-up once a quorum of
 * nodes no longer has the key. If the node that carries the wake-ups reports none, stop delaying
 * local acquires for other clients. */
void redlock__waiter_handle_release_reply(struct redlock__waiter *waiter,
                                          struct redlock__claim *claim, uint32_t nodes,
                                          enum redlock__waiter_report waits, int64_t now_ns);

/* Start, continue or end the BLPOP wait for a key's release, depending on whether a local acquire
 * waits for another client. This may open or close a connection and move the next retry. Call it
 * after every change to the key's queue. If the wake-up table is full, the acquire only polls. */
void redlock__waiter_update(struct redlock__waiter *waiter, struct redlock__key *key,
                            int64_t now_ns);

/* Delay the first attempt of a new acquire by up to retry_base_ms if other clients are known to
 * wait, so that it queues behind them, and arm a timer for the attempt. Does nothing for a single
 * attempt, or if another local lease holds or awaits the key. */
void redlock__waiter_delay_if_contended(struct redlock__waiter *waiter,
                                        struct redlock__lease *lease, int64_t now_ns);

/* Process the events of all BLPOP connections, and free the auxiliary connections that have closed.
 * Return false if there were no events. */
bool redlock__waiter_dispatch(struct redlock__waiter *waiter, int64_t now_ns);

/* Free the listeners that have been idle for too long. */
void redlock__waiter_handle_deadline(struct redlock__waiter *waiter, int64_t now_ns);

/* Send PTTL to the nodes that refused the lease's last attempt, to learn when the other owner's key
 * expires. A failure to queue it is ignored. */
void redlock__waiter_request_ttl_hint(struct redlock__waiter *waiter,
                                      const struct redlock__lease *lease, int64_t now_ns);

/* Call this before a waiting lease ends, if a wake-up is likely to be on its way to it. Closing the
 * BLPOP connection would discard that wake-up, so PTTL checks the key, and another client is woken
 * if it is free. A needless wake-up can change the order of the other waiters. */
void redlock__waiter_check_lost_wakeup(struct redlock__waiter *waiter,
                                       const struct redlock__lease *lease, int64_t now_ns);

/* Return true if wake-ups are supported on `node` and not suspended after an error. */
bool redlock__waiter_can_wake(const struct redlock__waiter *waiter, uint32_t node, int64_t now_ns);

/* Try to replace a retry on a busy lock with a cheaper probe, which invalidates any earlier one.
 * Return true if it was queued and the retry postponed, or false if the caller should attempt. */
bool redlock__waiter_probe(struct redlock__waiter *waiter, struct redlock__lease *lease,
                           int64_t now_ns);

/* Handle the outcome of a waiter's PTTL on `node`: move the next attempt earlier if the lock may be
 * free or expires sooner. */
void redlock__waiter_handle_probe_event(struct redlock__waiter *waiter, uint32_t node,
                                        const struct redlock__conn_event *event, int64_t now_ns);

#endif
