/*
 * The keys that a client uses, each with a FIFO queue of the leases that wait for it.
 *
 * Only the head of a queue contacts the nodes, because parallel attempts would split the vote. The
 * owner of a key is the local lease that is acquiring or holding it. The head waits while the key
 * has an owner. After REDLOCK__MAX_HANDOVERS consecutive local handovers, the head waits for
 * retry_base_ms so that other clients get a chance. This is the fairness delay.
 */
#ifndef REDLOCK__KEY_TABLE_H
#define REDLOCK__KEY_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lock/lease.h"

enum {
    REDLOCK__MAX_HANDOVERS = 8
};

/* State related to other clients of a key. It is allocated on demand, since most keys need none. */
struct redlock__contention {
    /* Written by lock/key_table.c. */
    int64_t not_before_ns; /* end of the fairness delay */

    /* Written by engine/waiter.c. */
    int64_t contended_until_ns; /* other clients are assumed to be waiting until this time */
    struct redlock__listener *listener; /* wake-up state (engine/waiter.h), or NULL */

    /* Written by engine/sender.c. */
    int64_t max_fence; /* highest fencing token seen for the key, or 0 */
};

/* A reference-counted Redis key, shared by leases, claims and inspections. Each group of fields has
 * one owner, which tests/scripts/check_owners.sh enforces. */
struct redlock__key {
    /* Written by lock/key_table.c. */
    struct redlock__key *next; /* next key in the hash bucket */
    uint64_t hash;
    struct redlock__lease *owner;           /* local lease that is acquiring or holding, or NULL */
    struct redlock__list queue;             /* the local leases that wait for the key */
    struct redlock__contention *contention; /* owned; NULL until needed */
    uint32_t refs;
    uint16_t len;
    uint8_t handovers; /* local handovers since the last fairness delay */

    /* Written by engine/waiter.c. */
    uint8_t uncontended_delays; /* fairness delays that found no waiter; wraps around */

    /* Written by lock/key_table.c. */
    char bytes[]; /* len bytes, not NUL-terminated */
};

/* A hash table that grows by one bucket at a time (linear hashing). A zeroed table is empty. */
struct redlock__key_table {
    struct redlock__key **buckets;
    uint32_t size;  /* buckets allocated; a power of two */
    uint32_t used;  /* buckets in use */
    uint32_t count; /* keys stored */
};

/* Find the table entry for a Redis key, or create it with a copy of `bytes`, and return it with a
 * new reference. Returns NULL if out of memory. */
struct redlock__key *redlock__key_ref(struct redlock__key_table *keys, const void *bytes,
                                      size_t len);

/* Add `count` references to a key that has one already. */
void redlock__key_retain(struct redlock__key *key, uint32_t count);

/* Drop a reference to a key, and free the key if it was the last. */
void redlock__key_unref(struct redlock__key_table *keys, struct redlock__key *key);

/* Free the buckets and all keys, regardless of their reference counts. */
void redlock__key_table_destroy(struct redlock__key_table *keys);

/* Return the key's contention state, allocating it if necessary. Returns NULL if out of memory. */
struct redlock__contention *redlock__key_ensure_contention(struct redlock__key *key);

/* The all-zero state of a key without contention. */
extern const struct redlock__contention redlock__no_contention;

/* Return the key's contention state for reading. */
static inline const struct redlock__contention *
redlock__key_contention(const struct redlock__key *key)
{
    return key->contention != NULL ? key->contention : &redlock__no_contention;
}

/* Return the first lease in the key's queue, or NULL if the queue is empty. */
static inline struct redlock__lease *redlock__queue_head(const struct redlock__key *key)
{
    return REDLOCK__CONTAINER(key->queue.first, struct redlock__lease, queue_link);
}

/* Remove a lease from its key's queue. Does nothing if it is not queued. */
void redlock__queue_leave(struct redlock__lease *lease);

/* Remove a lease from its key's queue and make it the owner. The key must have none. */
void redlock__queue_take_ownership(struct redlock__lease *lease);

/* Give up ownership of the key, if the lease has it. The fairness delay starts after too many
 * handovers, or if only other clients are waiting. */
void redlock__queue_yield(struct redlock__lease *lease, int64_t now_ns);

/* End the key's fairness delay no later than end_ns. The key must have contention state. */
void redlock__queue_end_delay(struct redlock__key *key, int64_t end_ns);

/* Return true if another local lease has taken over the key from `lease`, or will do so without
 * delay. `lease` may be NULL. */
bool redlock__queue_has_successor(const struct redlock__key *key,
                                  const struct redlock__lease *lease, int64_t now_ns);

/* Add a lease to its key's queue, unless it is already queued. An owner gives up that role. */
void redlock__queue_join(struct redlock__lease *lease, bool at_head);

/* If `lease` is behind another local acquire whose last attempt found no quorum, report that outage
 * as its own and return true. An outage must not look like a busy lock. */
bool redlock__queue_inherit_outage(struct redlock__lease *lease);

/* Return when the head of the key's queue may start an attempt. Returns REDLOCK__NEVER if the queue
 * is empty or the key has an owner. */
int64_t redlock__queue_next_attempt(const struct redlock__key *key);

#endif
