/*
 * The requests of one connection that wait for an answer, in the order written. Pure.
 *
 * Deadlines. The earliest deadline is cached and only ever too early (its request may have been
 * answered since). Once it is due, a sweep over the ring finds what is late, one entry a call, and
 * the next earliest on its way. A late entry stays where it is, so that its answer is consumed
 * there and never taken for the next one's. Where requests have as much time as those in front of
 * them, or more, as most have, a sweep looks only at those that are late: of a primary that
 * answers late there are thousands.
 */
#ifndef REDLOCK__PENDING_H
#define REDLOCK__PENDING_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/command.h"
#include "util/arith.h"

/* Carried by a request, given back with each of its results. */
struct redlock__tag {
    void *owner;
    enum redlock__command command;
    uint32_t round;
    int64_t ttl_ms; /* of an extend: what it asks for */
};

struct redlock__pending {
    struct redlock__tag tag;
    int64_t queued_ns;
    int64_t deadline_ns; /* NEVER: greeting */
    uint64_t begin;      /* offset in the output of its connection */
    bool timed_out;
    bool written; /* of a dropped entry */
};

struct redlock__pending_queue {
    struct redlock__pending *entries; /* size of them, a power of two */
    uint32_t size, count;
    uint64_t head;           /* the oldest one's number; all are numbered as they come */
    int64_t min_deadline_ns; /* of those not timed out, or earlier */
    int64_t newest_ns;       /* deadline of the newest */
    uint64_t ordered;        /* from here on none is due before the one in front of it */
    uint64_t late;           /* in front of this all are timed out */
    bool sweeping;
    uint64_t sweep;       /* next entry to look at */
    int64_t sweep_min_ns; /* earliest deadline among those looked at */
};

void redlock__pending_init(struct redlock__pending_queue *ring);
void redlock__pending_destroy(struct redlock__pending_queue *ring);

/* i < count, 0: the oldest */
static inline struct redlock__pending *
redlock__pending_at(const struct redlock__pending_queue *ring, uint32_t i)
{
    return &ring->entries[(ring->head + i) & (ring->size - 1)];
}

/* Makes room for one more; false: out of memory. */
bool redlock__pending_grow(struct redlock__pending_queue *ring);
static inline bool redlock__pending_reserve(struct redlock__pending_queue *ring)
{
    return ring->count < ring->size || redlock__pending_grow(ring);
}

/* The new last one, with that deadline; the rest of it is the caller's to fill in. */
static inline struct redlock__pending *redlock__pending_push(struct redlock__pending_queue *ring,
                                                             int64_t deadline_ns)
{
    struct redlock__pending *pending = redlock__pending_at(ring, ring->count);

    if (deadline_ns < ring->newest_ns)
        ring->ordered = ring->head + ring->count;
    ring->newest_ns = deadline_ns;
    ring->count++;
    pending->deadline_ns = deadline_ns;
    pending->timed_out = pending->written = false;
    ring->min_deadline_ns = redlock__min(ring->min_deadline_ns, deadline_ns);
    return pending;
}

/* Drops the oldest; what it pointed to stays readable until the next push. */
static inline void redlock__pending_pop(struct redlock__pending_queue *ring)
{
    ring->head++;
    ring->count--;
}

/* No entry is due any more: their connection is gone. */
void redlock__pending_disarm(struct redlock__pending_queue *ring);

/* The next entry that was due at now_ns and isn't marked timed_out; it is marked now. NULL: none.
 */
struct redlock__pending *redlock__pending_overdue(struct redlock__pending_queue *ring,
                                                  int64_t now_ns);

#endif
