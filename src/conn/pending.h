/*
 * The FIFO queue of a connection's requests that await a reply.
 *
 * The queue caches a lower bound of the earliest deadline. When that time passes, a scan finds the
 * overdue requests and the new bound. An overdue request stays queued, so that its reply is not
 * mistaken for the next request's. A slow node can have thousands of entries, so the scan skips the
 * timed-out prefix and stops early where the deadlines are sorted.
 */
#ifndef REDLOCK__PENDING_H
#define REDLOCK__PENDING_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "proto/command.h"
#include "util/arith.h"

enum {
    REDLOCK__MAX_REDIRECTIONS = 16, /* of one request; a further one counts as an error */
    REDLOCK__NO_ROUND = 0           /* a request that runs in the background and does not vote */
};

/* The caller's identification of a request, returned with each of its events. */
struct redlock__tag {
    void *owner; /* the object that sent the request */
    enum redlock__command command;
    union {
        uint32_t round;    /* a claim's request: its round, or REDLOCK__NO_ROUND */
        uint32_t probe_no; /* a probe's request: the number of that probe */
    };
    uint32_t redirections; /* how often a cluster has redirected the request */
    int64_t ttl_ms;        /* the requested TTL, for an extension or a minimum hold */
};

struct redlock__pending {
    struct redlock__tag tag;
    struct redlock__bytes copy; /* owned; empty unless a cluster node may redirect the request */
    int64_t queued_ns;
    int64_t deadline_ns; /* REDLOCK__NEVER for a handshake command */
    uint64_t offset;     /* offset in the output of its connection */
    bool timed_out;      /* the timeout has been reported */
    bool written;        /* at least one byte was sent; set when the request is dropped */
};

/* Positions in the queue are sequence numbers, which increase with each push. */
struct redlock__pending_queue {
    struct redlock__pending *entries; /* ring buffer whose capacity is a power of two */
    uint32_t capacity, count;
    uint64_t head;              /* position of the oldest entry */
    int64_t min_deadline_ns;    /* lower bound for the entries that have not timed out */
    int64_t newest_deadline_ns; /* deadline of the last entry pushed */
    uint64_t sorted_from;       /* deadlines do not decrease from this position on */
    uint64_t timed_out_end;     /* all entries before this position have timed out */
    bool scanning;
    uint64_t scan_next;  /* position at which the scan continues */
    int64_t scan_min_ns; /* earliest remaining deadline that the scan has found */
};

/* Initialize an empty queue without allocating. */
void redlock__pending_init(struct redlock__pending_queue *queue);

/* Free the queue's memory and leave it empty. */
void redlock__pending_destroy(struct redlock__pending_queue *queue);

/* Return entry `i`, where 0 is the oldest. Growing the queue invalidates the pointer. */
static inline struct redlock__pending *
redlock__pending_at(const struct redlock__pending_queue *queue, uint32_t i)
{
    return &queue->entries[(queue->head + i) & (queue->capacity - 1)];
}

/* Double the capacity. Return false, changing nothing, if out of memory. */
bool redlock__pending_grow(struct redlock__pending_queue *queue);

/* Make room for one more request. Return false if out of memory. */
static inline bool redlock__pending_reserve(struct redlock__pending_queue *queue)
{
    return queue->count < queue->capacity || redlock__pending_grow(queue);
}

/* Append and return an entry in the reserved room. The caller sets tag, queued_ns and offset. */
static inline struct redlock__pending *redlock__pending_push(struct redlock__pending_queue *queue,
                                                             int64_t deadline_ns)
{
    struct redlock__pending *pending = redlock__pending_at(queue, queue->count);

    assert(queue->count < queue->capacity);
    if (deadline_ns < queue->newest_deadline_ns)
        queue->sorted_from = queue->head + queue->count;
    queue->newest_deadline_ns = deadline_ns;
    queue->count++;
    pending->deadline_ns = deadline_ns;
    pending->timed_out = pending->written = false;
    queue->min_deadline_ns = redlock__min(queue->min_deadline_ns, deadline_ns);
    return pending;
}

/* Remove the oldest entry. It stays readable until the next reserve or push. */
static inline void redlock__pending_pop(struct redlock__pending_queue *queue)
{
    assert(queue->count > 0);
    queue->head++;
    queue->count--;
}

/* Start the timeouts of the entries from index `first` on again, as if they were queued now. */
void redlock__pending_restart(struct redlock__pending_queue *queue, uint32_t first, int64_t now_ns);

/* Cancel all timeouts, after the connection has failed. */
void redlock__pending_disarm(struct redlock__pending_queue *queue);

/* Return the next request that is due at `now_ns` and mark it as timed out, or return NULL if
 * there is none. Each request is returned once and stays queued. */
struct redlock__pending *redlock__pending_next_overdue(struct redlock__pending_queue *queue,
                                                       int64_t now_ns);

#endif
