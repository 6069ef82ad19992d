/*
 * The keys that a client uses, each with a FIFO queue of the leases that wait for it.
 *
 * Only the head of a queue contacts the nodes, because parallel attempts would split the vote. The
 * owner of a key is the local lease that is acquiring or holding it. The head waits while the key
 * has an owner.
 *
 * What the head learns of an owner answers the acquires behind it, but only those that had begun by
 * then. Acquires without a wait are in a list of their own, because that answer ends them all.
 *
 * A semaphore has an entry too, which never has an owner. A lease waits in its queue, and moves to
 * the entry of a permit for each attempt.
 */
#ifndef REDLOCK__KEY_TABLE_H
#define REDLOCK__KEY_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lock/lease.h"

enum redlock__key_kind {
    REDLOCK__KEY_LOCK,
    REDLOCK__KEY_SEMAPHORE, /* the bytes are a semaphore's name (proto/permits.h) */
    REDLOCK__KEY_SEARCH     /* a semaphore's name too, in a private entry for one acquire without a
                               wait, which must not queue behind the client's other waiters */
};

struct redlock__wait;

/* A reference-counted Redis key, shared by leases, claims and inspections. Each group of fields has
 * one owner, which tests/scripts/check_owners.sh enforces. */
struct redlock__key {
    /* Written by lock/key_table.c. */
    struct redlock__key *next; /* next key in the hash bucket */
    uint64_t hash;
    struct redlock__lease *owner; /* local lease that is acquiring or holding, or NULL */
    struct redlock__list queue;   /* the local leases that wait for the key */
    struct redlock__list tries;   /* those that try a lock without a wait, and are not in `queue` */
    struct redlock__list claims;  /* oldest first; freed with the table */
    uint32_t refs;
    uint16_t len;
    uint8_t kind; /* an enum redlock__key_kind */

    /* Written by engine/waiter.c. */
    uint8_t handovers;      /* local handovers since the last pause for other clients */
    int64_t yield_until_ns; /* until then, new acquires leave the key to other clients */
    int64_t busy_ns;        /* when the key was last seen to have an owner; 0 after an outage */
    int64_t ask_by_ns; /* a queued acquire needs the nodes to be asked by then; 0 if none does */
    struct redlock__wait *wait; /* NULL until needed; freed with the key */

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

/* Return the entry of a lock without taking a reference, or NULL if there is none. */
struct redlock__key *redlock__key_find(const struct redlock__key_table *keys, const void *bytes,
                                       size_t len);

/* Find the table entry for a Redis key, or create it with a copy of `bytes`, and return it with a
 * new reference. Returns NULL if out of memory. */
struct redlock__key *redlock__key_ref(struct redlock__key_table *keys, enum redlock__key_kind kind,
                                      const void *bytes, size_t len);

/* Add `count` references to a key that has one already. */
void redlock__key_retain(struct redlock__key *key, uint32_t count);

/* Drop a reference to a key, and free the key if it was the last. */
void redlock__key_unref(struct redlock__key_table *keys, struct redlock__key *key);

/* List a claim under `key`, and take a reference for it. */
void redlock__key_add_claim(struct redlock__key *key, struct redlock__link *claim);

/* Remove a claim from the list of `key`. The caller then drops its reference. */
void redlock__key_remove_claim(struct redlock__key *key, struct redlock__link *claim);

/* Return the nodes on which an acquire of this client may have failed and left the key behind. Only
 * the key's oldest claims are considered, because a hung node can leave it thousands. */
uint32_t redlock__key_leftovers(const struct redlock__key *key);

/* Free the buckets and all keys with their claims, regardless of their reference counts. */
void redlock__key_table_destroy(struct redlock__key_table *keys);

/* Return the key in whose queue the lease waits, or has waited. */
static inline struct redlock__key *redlock__queue_key(const struct redlock__lease *lease)
{
    return lease->semaphore != NULL ? lease->semaphore : lease->key;
}

/* Return the first lease that tries the lock without a wait, or NULL. */
static inline struct redlock__lease *redlock__queue_first_try(const struct redlock__key *key)
{
    return REDLOCK__CONTAINER(key->tries.first, struct redlock__lease, queue_link);
}

/* Return the queued lease that acts next, or NULL if there is none. That is the first waiter. An
 * acquire without a wait goes before it only to repeat its attempt, or if the waiter is backing off
 * from an outage that may still last. */
struct redlock__lease *redlock__queue_head(const struct redlock__key *key);

/* Remove a lease from its queue, or end its ownership of its key. It may have neither. */
void redlock__queue_leave(struct redlock__lease *lease);

/* Remove a lease from its key's queue and make it the owner. The key must have none. */
void redlock__queue_take_ownership(struct redlock__lease *lease);

/* Add a lease to its key's queue, unless it is already queued. An owner gives up that role. */
void redlock__queue_join(struct redlock__lease *lease, bool at_head);

#endif
