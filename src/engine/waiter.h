/*
 * Waking those who wait elsewhere: what a client does so that a lock that was released goes to the
 * next who waits for it, in any process, at once and in order.
 *
 * Polling stays: each head of a queue asks the primaries again after growing pauses, and whatever
 * of what follows is lost costs no more than such a pause. But while it waits, having found the
 * lock busy, its client also sits in BLPOP libredlock:wake:NAME on one primary, over a side link,
 * and keeps libredlock:waiting:NAME there. The script that releases tells whether that key exists;
 * if so, and once a quorum of the removals is confirmed, the releaser pushes one element. The
 * server gives it to whoever has been blocked longest. So nobody pushes where nobody waits. Where
 * others are known to stand in line the element goes right behind the removal, and a round trip is
 * saved; it may then overtake removals on other primaries.
 *
 * The primary is the first connected one in an order that all clients share: by a hash of the name
 * and of the primary's run id (its address where it doesn't tell).
 *
 * A wake-up is a chance to ask, never a lock. Whoever got one and doesn't ask, or couldn't for
 * another reason than that it was busy, pushes it on.
 */
#ifndef REDLOCK__WAITER_H
#define REDLOCK__WAITER_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "lock/lease_table.h"
#include "membership/monitor.h"
#include "util/alarm.h"
#include "util/log.h"

enum {
    REDLOCK__WAKES = 16 /* names of one client that can be woken for; the others only poll */
};

struct redlock__conn_event;

/* A name this client waits for, or did a moment ago. */
struct redlock__wait_slot {
    struct redlock__key *name;      /* referenced; NULL: free */
    struct redlock__aux_conn *side; /* NULL: none could be had, or none is needed */
    bool waiting;                   /* somebody of this client waits */
    bool blocked;                   /* BLPOP is unanswered */
    bool got;                       /* a wake-up that hasn't been used */
    bool eager;                     /* one came, and it was busy still: asks again soon */
    bool doubted; /* it may be free: no more looking before the next attempt (probe.c) */
    uint32_t probing, probe_no; /* primaries that owe an answer to the newest look */
    int64_t got_ns;
    int64_t said_ns;       /* that somebody waits: until then it need not be said again */
    int64_t idle_until_ns; /* not waiting: forgotten then */
};

/* Somebody waits for the name, or did a moment ago: else there is nothing to settle. */
static inline bool redlock__wake_concerned(const struct redlock__key *name)
{
    return name->last != NULL || redlock__key_contention(name)->wake != NULL;
}

struct redlock__waiter {
    struct redlock__log *log;
    struct redlock__alarm *alarm;
    struct redlock__conn_set *conns;
    struct redlock__lease_table *leases;
    struct redlock__monitor *monitor;

    struct redlock__wait_slot wakes[REDLOCK__WAKES];
    uint64_t hashes[REDLOCK_MAX_NODES];           /* of the primaries */
    int64_t no_block_until_ns[REDLOCK_MAX_NODES]; /* it was refused */
    int64_t no_push_until_ns[REDLOCK_MAX_NODES];
    uint32_t probes;                     /* looks so far (probe.c) */
    bool logged_permanent, logged_other; /* kinds of error already logged */
};

/* A primary's connection is READY: it has told who it is. */
void redlock__waiter_greeted(struct redlock__waiter *waiter, uint32_t i);

void redlock__waiter_push(struct redlock__waiter *waiter, struct redlock__key *name,
                          uint32_t primary, int64_t now_ns);

/* An answer to what was pushed. */
void redlock__waiter_pushed(struct redlock__waiter *waiter, uint32_t node,
                            const struct redlock__conn_event *event, int64_t now_ns);

/* Removals of the grant are about to go to `nodes`. One primary is to be asked whether somebody
 * waits (grant->asked_at), of those that may have the key, since no other gets a removal. Or, where
 * that is known and the removals are the first ones, it is told to wake somebody right behind its
 * own: which one; n: none. */
uint32_t redlock__waiter_removing(const struct redlock__waiter *waiter,
                                  struct redlock__claim *grant, uint32_t nodes, bool first,
                                  int64_t now_ns);

/* A removal of the grant was answered. Where a primary released by a command that can't tell
 * whether somebody waits, or refused, that is not known, and what was known stays. */
void redlock__waiter_released(struct redlock__waiter *waiter, struct redlock__claim *grant,
                              uint32_t nodes, enum redlock__waits waits, int64_t now_ns);

/* After anything about the name's queue has changed. */
void redlock__waiter_settle(struct redlock__waiter *waiter, struct redlock__key *name,
                            int64_t now_ns);

/* A lease begins to acquire. Where others are known to wait, it queues behind them instead of
 * asking first. */
void redlock__waiter_arrive(struct redlock__waiter *waiter, struct redlock__lease *lease,
                            int64_t now_ns);

/* Takes in what the side links of those that wait have to tell; false if nothing. */
bool redlock__waiter_pump(struct redlock__waiter *waiter, int64_t now_ns);

void redlock__waiter_handle_deadline(struct redlock__waiter *waiter, int64_t now_ns);

void redlock__waiter_handle_ttl_hint(struct redlock__waiter *waiter,
                                     const struct redlock__claim *grant,
                                     const struct redlock__reply *answer, int64_t now_ns);

void redlock__waiter_request_ttl_hint(struct redlock__waiter *waiter, struct redlock__claim *grant,
                                      uint32_t nodes, int64_t now_ns);

bool redlock__waiter_can_wake(const struct redlock__waiter *waiter, uint32_t i, int64_t now_ns);

/* It is the turn of a lease that waits. True: primaries are asked whether an attempt would be in
 * vain, and it waits on. */
bool redlock__waiter_probe(struct redlock__waiter *waiter, struct redlock__lease *lease,
                           int64_t now_ns);

void redlock__waiter_handle_probe_event(struct redlock__waiter *waiter, uint32_t node,
                                        const struct redlock__conn_event *event, int64_t now_ns);

#endif
