/*
 * The key table and its wait queues.
 */
#include "lock/key_table.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "util/hash.h"

enum {
    INITIAL_BUCKETS = 256, /* must be a power of two */
    MAX_CHECKED_CLAIMS = 64
};

/* ---- Hash table ---- */

/* Return the bucket for a hash. If that bucket is not in use yet, return the one from which it will
 * be split. */
static struct redlock__key **find_bucket(const struct redlock__key_table *keys, uint64_t hash)
{
    uint32_t i = redlock__hash_fold(hash) & (keys->size - 1);

    return &keys->buckets[i < keys->used ? i : i - keys->size / 2];
}

/* Allocate or double the bucket array without initializing it. Return false if out of memory. */
static bool grow_bucket_array(struct redlock__key_table *keys)
{
    uint32_t size = keys->size == 0 ? INITIAL_BUCKETS : 2 * keys->size;
    struct redlock__key **buckets = realloc(keys->buckets, size * sizeof(*buckets));

    if (buckets == NULL)
        return false;
    keys->buckets = buckets;
    keys->size = size;
    return true;
}

/* Put one more bucket into use, and move its keys over from the bucket that held them so far. */
static void split_bucket(struct redlock__key_table *keys)
{
    uint32_t half = keys->size / 2;
    struct redlock__key **from = &keys->buckets[keys->used - half], *key;

    keys->buckets[keys->used++] = NULL;
    while ((key = *from) != NULL) {
        struct redlock__key **to = find_bucket(keys, key->hash);

        if (to == &keys->buckets[keys->used - 1]) {
            *from = key->next;
            key->next = *to;
            *to = key;
        } else {
            from = &key->next;
        }
    }
}

/* Make room for one more key, splitting a bucket if the table is full. Returns false only if the
 * first allocation fails. Later failures just lengthen the chains. */
static bool prepare_insert(struct redlock__key_table *keys)
{
    if (keys->used == 0) {
        if (!grow_bucket_array(keys))
            return false;
        while (keys->used < keys->size)
            keys->buckets[keys->used++] = NULL;
    }
    if (keys->count >= keys->used && (keys->used < keys->size || grow_bucket_array(keys)))
        split_bucket(keys);
    return true;
}

/* Return the entry of this kind with these bytes in the chain that starts at `key`, or NULL. */
static struct redlock__key *find_in_chain(struct redlock__key *key, enum redlock__key_kind kind,
                                          uint64_t hash, const void *bytes, size_t len)
{
    while (key != NULL && (key->hash != hash || key->len != len || key->kind != kind ||
                           memcmp(key->bytes, bytes, len) != 0))
        key = key->next;
    return key;
}

/* Free an entry without unlinking it. */
static void free_key(struct redlock__key *key)
{
    while (!redlock__list_is_empty(&key->claims))
        redlock__claim_free(
            REDLOCK__CONTAINER(redlock__list_pop(&key->claims), struct redlock__claim, link));
    free(key->wait);
    free(key);
}

struct redlock__key *redlock__key_find(const struct redlock__key_table *keys, const void *bytes,
                                       size_t len)
{
    uint64_t hash = redlock__hash_add(REDLOCK__HASH_INIT, bytes, len);

    if (keys->used == 0)
        return NULL;
    return find_in_chain(*find_bucket(keys, hash), REDLOCK__KEY_LOCK, hash, bytes, len);
}

struct redlock__key *redlock__key_ref(struct redlock__key_table *keys, enum redlock__key_kind kind,
                                      const void *bytes, size_t len)
{
    uint64_t hash = redlock__hash_add(REDLOCK__HASH_INIT, bytes, len);
    struct redlock__key *key, **bucket;

    if (!prepare_insert(keys))
        return NULL;
    bucket = find_bucket(keys, hash);
    key = kind != REDLOCK__KEY_SEARCH ? find_in_chain(*bucket, kind, hash, bytes, len) : NULL;
    if (key == NULL) {
        key = calloc(1, sizeof *key + len);
        if (key == NULL)
            return NULL;
        key->hash = hash;
        key->len = (uint16_t)len;
        key->kind = (uint8_t)kind;
        memcpy(key->bytes, bytes, len);
        key->next = *bucket;
        *bucket = key;
        keys->count++;
    }
    key->refs++;
    return key;
}

void redlock__key_retain(struct redlock__key *key, uint32_t count)
{
    assert(key->refs > 0);
    key->refs += count;
}

void redlock__key_unref(struct redlock__key_table *keys, struct redlock__key *key)
{
    struct redlock__key **link;

    assert(key->refs > 0);
    if (--key->refs > 0)
        return;
    for (link = find_bucket(keys, key->hash); *link != key;)
        link = &(*link)->next;
    *link = key->next;
    keys->count--;
    free_key(key);
}

void redlock__key_add_claim(struct redlock__key *key, struct redlock__link *claim)
{
    redlock__key_retain(key, 1);
    redlock__list_append(&key->claims, claim);
}

void redlock__key_remove_claim(struct redlock__key *key, struct redlock__link *claim)
{
    redlock__list_remove(&key->claims, claim);
}

uint32_t redlock__key_leftovers(const struct redlock__key *key)
{
    struct redlock__link *at = key->claims.first;
    uint32_t nodes = 0;

    for (uint32_t i = 0; at != NULL && i < MAX_CHECKED_CLAIMS; i++) {
        nodes |= redlock__claim_leftovers(REDLOCK__CONTAINER(at, struct redlock__claim, link));
        at = redlock__list_next(&key->claims, at);
    }
    return nodes;
}

void redlock__key_table_destroy(struct redlock__key_table *keys)
{
    for (uint32_t i = 0; i < keys->used; i++)
        while (keys->buckets[i] != NULL) {
            struct redlock__key *key = keys->buckets[i];
            keys->buckets[i] = key->next;
            free_key(key);
        }
    free(keys->buckets);
    *keys = (struct redlock__key_table){0};
}

/* ---- Wait queues ---- */

struct redlock__lease *redlock__queue_head(const struct redlock__key *key)
{
    struct redlock__lease *first_try = redlock__queue_first_try(key);
    struct redlock__lease *waiter =
        REDLOCK__CONTAINER(key->queue.first, struct redlock__lease, queue_link);

    if (first_try == NULL)
        return waiter;
    /* A waiter does not back off while a try is queued behind it. The scheduler's loop ends only
     * because record_failed_attempt() in engine/waiter.c clears `busy_ns` after an outage, which
     * makes the try the head. */
    if (waiter == NULL || (redlock__lease_has_outage(waiter) && key->busy_ns == 0))
        return first_try;
    return first_try->acquire.last_reason == REDLOCK_PENDING ? waiter : first_try;
}

/* Return the list in which the lease is while it is queued. */
static struct redlock__list *choose_list(const struct redlock__lease *lease)
{
    struct redlock__key *key = redlock__queue_key(lease);

    return lease->backoff.single_attempt && lease->permits == 0 ? &key->tries : &key->queue;
}

void redlock__queue_leave(struct redlock__lease *lease)
{
    redlock__list_remove(choose_list(lease), &lease->queue_link);
    if (lease->key->owner == lease)
        lease->key->owner = NULL;
}

void redlock__queue_take_ownership(struct redlock__lease *lease)
{
    assert(lease->key->owner == NULL);
    redlock__queue_leave(lease);
    lease->key->owner = lease;
}

void redlock__queue_join(struct redlock__lease *lease, bool at_head)
{
    if (lease->key->owner == lease)
        lease->key->owner = NULL;
    if (at_head && !redlock__is_linked(&lease->queue_link))
        redlock__list_prepend(choose_list(lease), &lease->queue_link);
    else
        redlock__list_append(choose_list(lease), &lease->queue_link);
}
