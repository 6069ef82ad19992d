/*
 * See queue.h. A hash table of names, each with a circle of leases that wait: the last one knows
 * the first.
 */
#include "lock/key_table.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "util/arith.h"
#include "util/hash.h"

enum {
    FIRST_BUCKETS = 256 /* a power of two, as all sizes */
};

/* ---- the table ---------------------------------------------------------- */

/* More than half of the buckets there is room for are in use; what belongs in one that isn't yet is
 * in the one it will split. */
static struct redlock__key **bucket_of(const struct redlock__key_table *names, uint64_t hash)
{
    uint32_t i = redlock__hash_fold(hash) & (names->size - 1);

    return &names->buckets[i < names->used ? i : i - names->size / 2];
}

static bool make_room(struct redlock__key_table *names)
{
    uint32_t size = names->size == 0 ? FIRST_BUCKETS : 2 * names->size;
    struct redlock__key **buckets = realloc(names->buckets, size * sizeof(*buckets));

    if (buckets == NULL)
        return false;
    names->buckets = buckets;
    names->size = size;
    return true;
}

/* One bucket more: what belongs there leaves the one it was in till now. */
static void split(struct redlock__key_table *names)
{
    uint32_t half = names->size / 2;
    struct redlock__key **from = &names->buckets[names->used - half], *name;

    names->buckets[names->used++] = NULL;
    while ((name = *from) != NULL) {
        struct redlock__key **to = bucket_of(names, name->hash);

        if (to == &names->buckets[names->used - 1]) {
            *from = name->next;
            name->next = *to;
            *to = name;
        } else {
            from = &name->next;
        }
    }
}

static bool grow(struct redlock__key_table *names)
{
    if (names->used == 0) {
        if (!make_room(names))
            return false;
        while (names->used < names->size)
            names->buckets[names->used++] = NULL;
    }
    if (names->count >= names->used && (names->used < names->size || make_room(names)))
        split(names);
    return true;
}

static struct redlock__key *find(struct redlock__key *name, uint64_t hash, const void *key,
                                 size_t len)
{
    while (name != NULL &&
           (name->hash != hash || name->len != len || memcmp(name->key, key, len) != 0))
        name = name->next;
    return name;
}

static void name_free(struct redlock__key *name)
{
    free(name->others);
    free(name);
}

struct redlock__key *redlock__key_ref(struct redlock__key_table *names, const void *key, size_t len)
{
    uint64_t hash = redlock__hash_add(REDLOCK__HASH_INIT, key, len);
    struct redlock__key *name, **bucket;

    if (!grow(names))
        return NULL;
    bucket = bucket_of(names, hash);
    name = find(*bucket, hash, key, len);
    if (name == NULL) {
        name = calloc(1, sizeof *name + len);
        if (name == NULL)
            return NULL;
        name->hash = hash;
        name->len = (uint16_t)len;
        memcpy(name->key, key, len);
        name->next = *bucket;
        *bucket = name;
        names->count++;
    }
    name->refs++;
    return name;
}

void redlock__key_unref(struct redlock__key_table *names, struct redlock__key *name)
{
    struct redlock__key **link;

    if (--name->refs > 0)
        return;
    for (link = bucket_of(names, name->hash); *link != name;)
        link = &(*link)->next;
    *link = name->next;
    names->count--;
    name_free(name);
}

void redlock__key_table_destroy(struct redlock__key_table *names)
{
    for (uint32_t i = 0; i < names->used; i++)
        while (names->buckets[i] != NULL) {
            struct redlock__key *name = names->buckets[i];
            names->buckets[i] = name->next;
            name_free(name);
        }
    free(names->buckets);
    *names = (struct redlock__key_table){0};
}

/* ---- others --------------------------------------------------------------- */

const struct redlock__contention redlock__no_contention = {0};

struct redlock__contention *redlock__key_ensure_contention(struct redlock__key *name)
{
    if (name->others == NULL)
        name->others = calloc(1, sizeof *name->others);
    return name->others;
}

/* ---- the queue of a name ------------------------------------------------ */

static void insert(struct redlock__lease *lease, bool first)
{
    struct redlock__key *name = lease->name;

    lease->queued = true;
    if (name->last == NULL) {
        lease->next_waiting = name->last = lease;
        return;
    }
    lease->next_waiting = name->last->next_waiting;
    name->last->next_waiting = lease;
    if (!first)
        name->last = lease;
}

void redlock__queue_leave(struct redlock__lease *lease)
{
    struct redlock__key *name = lease->name;
    struct redlock__lease *before = name->last;

    if (!lease->queued)
        return;
    while (before->next_waiting != lease)
        before = before->next_waiting;
    before->next_waiting = lease->next_waiting;
    if (before == lease)
        name->last = NULL;
    else if (name->last == lease)
        name->last = before;
    lease->queued = false;
    lease->next_waiting = NULL;
}

void redlock__queue_take(struct redlock__lease *lease)
{
    redlock__queue_leave(lease);
    lease->name->owner = lease;
}

/* The name is left alone for this lease's base delay. */
static void leave_alone(struct redlock__key *name, const struct redlock__lease *lease,
                        int64_t now_ns)
{
    struct redlock__contention *others = redlock__key_ensure_contention(name);

    if (others != NULL)
        others->not_before_ns = redlock__add(now_ns, redlock__ms_to_ns(lease->retry_base_ms));
}

void redlock__queue_yield(struct redlock__lease *lease, int64_t now_ns)
{
    struct redlock__key *name = lease->name;

    if (name->owner != lease)
        return;
    name->owner = NULL;
    if (name->last == NULL) {
        name->handovers = 0;
        if (now_ns < redlock__key_contention(name)->crowded_ns)
            leave_alone(name, lease, now_ns); /* whoever comes next finds others before it */
        return;
    }
    if (++name->handovers < REDLOCK__HANDOVERS)
        return;
    name->handovers = 0;
    leave_alone(name, redlock__queue_head(name), now_ns);
}

bool redlock__queue_follows(const struct redlock__key *name, const struct redlock__lease *lease,
                            int64_t now_ns)
{
    const struct redlock__lease *head = redlock__queue_head(name);

    if (name->owner != NULL && name->owner != lease)
        return true;
    return head != NULL && head != lease && head->retry_ns <= now_ns &&
           (name->owner == NULL ? redlock__key_contention(name)->not_before_ns <= now_ns
                                : name->handovers + 1 < REDLOCK__HANDOVERS);
}

void redlock__queue_rejoin(struct redlock__lease *lease, bool first)
{
    if (lease->name->owner == lease)
        lease->name->owner = NULL;
    if (!lease->queued)
        insert(lease, first);
}

int64_t redlock__queue_due(const struct redlock__key *name)
{
    if (name->owner != NULL || name->last == NULL)
        return REDLOCK__NEVER;
    return redlock__max(redlock__queue_head(name)->retry_ns,
                        redlock__key_contention(name)->not_before_ns);
}
