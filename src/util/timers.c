/*
 * A 4-ary min-heap of timers. Each entry stores its deadline, so comparisons do not need to access
 * the timers' owners.
 */
#include "util/timers.h"

#include <assert.h>
#include <stdlib.h>

#include "util/arith.h"

enum {
    INITIAL_CAPACITY = 64,
    CHILDREN = 4
};

struct redlock__timer_entry {
    int64_t due_ns;
    struct redlock__timer *timer;
};

bool redlock__timers_reserve(struct redlock__timers *timers, uint32_t count)
{
    uint32_t capacity =
        timers->capacity == 0 ? INITIAL_CAPACITY : timers->capacity + timers->capacity / 2;
    struct redlock__timer_entry *entries;

    if (count <= timers->capacity)
        return true;
    capacity = capacity < count ? count : capacity;
    entries = realloc(timers->entries, capacity * sizeof *entries);
    if (entries == NULL)
        return false;
    timers->entries = entries;
    timers->capacity = capacity;
    return true;
}

void redlock__timers_destroy(struct redlock__timers *timers)
{
    free(timers->entries);
    *timers = (struct redlock__timers){0};
}

/* Store `entry` at heap index `i` and record that position in its timer. */
static void store_entry(struct redlock__timers *timers, uint32_t i,
                        struct redlock__timer_entry entry)
{
    timers->entries[i] = entry;
    entry.timer->position = i + 1;
}

/* Insert `entry` at the vacant timer heap index `i` or above it, moving later ancestors down. */
static void sift_up(struct redlock__timers *timers, uint32_t i, struct redlock__timer_entry entry)
{
    while (i > 0) {
        uint32_t parent = (i - 1) / CHILDREN;

        if (timers->entries[parent].due_ns <= entry.due_ns)
            break;
        store_entry(timers, i, timers->entries[parent]);
        i = parent;
    }
    store_entry(timers, i, entry);
}

/* Insert `entry` at the vacant timer heap index `i` or below it, moving earlier descendants up. */
static void sift_down(struct redlock__timers *timers, uint32_t i, struct redlock__timer_entry entry)
{
    for (;;) {
        uint32_t first = i * CHILDREN + 1, earliest = first;

        if (first >= timers->count)
            break;
        for (uint32_t k = first + 1; k < first + CHILDREN && k < timers->count; k++)
            if (timers->entries[k].due_ns < timers->entries[earliest].due_ns)
                earliest = k;
        if (entry.due_ns <= timers->entries[earliest].due_ns)
            break;
        store_entry(timers, i, timers->entries[earliest]);
        i = earliest;
    }
    store_entry(timers, i, entry);
}

/* Replace the entry at index `i`, which was due at `old_due_ns`, and restore the heap order. */
static void replace_entry(struct redlock__timers *timers, uint32_t i,
                          struct redlock__timer_entry entry, int64_t old_due_ns)
{
    if (entry.due_ns < old_due_ns)
        sift_up(timers, i, entry);
    else
        sift_down(timers, i, entry);
}

void redlock__timers_stop(struct redlock__timers *timers, struct redlock__timer *timer)
{
    uint32_t i = timer->position - 1;
    struct redlock__timer_entry last;

    if (timer->position == 0)
        return;
    assert(i < timers->count && timers->entries[i].timer == timer);
    timer->position = 0;
    last = timers->entries[--timers->count];
    if (i < timers->count)
        replace_entry(timers, i, last, timers->entries[i].due_ns);
}

void redlock__timers_set(struct redlock__timers *timers, struct redlock__timer *timer,
                         int64_t due_ns)
{
    struct redlock__timer_entry entry = {.due_ns = due_ns, .timer = timer};
    uint32_t i = timer->position - 1;

    if (timer->position != 0) {
        assert(i < timers->count && timers->entries[i].timer == timer);
        if (due_ns != timers->entries[i].due_ns)
            replace_entry(timers, i, entry, timers->entries[i].due_ns);
    } else {
        assert(timers->count < timers->capacity);
        sift_up(timers, timers->count++, entry);
    }
}

int64_t redlock__timers_deadline(const struct redlock__timers *timers,
                                 const struct redlock__timer *timer)
{
    return timer->position == 0 ? REDLOCK__NEVER : timers->entries[timer->position - 1].due_ns;
}

int64_t redlock__timers_next_deadline(const struct redlock__timers *timers)
{
    return timers->count == 0 ? REDLOCK__NEVER : timers->entries[0].due_ns;
}

struct redlock__timer *redlock__timers_peek_due(const struct redlock__timers *timers,
                                                int64_t now_ns)
{
    return timers->count == 0 || timers->entries[0].due_ns > now_ns ? NULL
                                                                    : timers->entries[0].timer;
}

struct redlock__timer *redlock__timers_pop_due(struct redlock__timers *timers, int64_t now_ns)
{
    struct redlock__timer *first = redlock__timers_peek_due(timers, now_ns);

    if (first != NULL)
        redlock__timers_stop(timers, first);
    return first;
}

struct redlock__timer *redlock__timers_at(const struct redlock__timers *timers, uint32_t i)
{
    return i < timers->count ? timers->entries[i].timer : NULL;
}

void redlock__timers_cap_deadlines(struct redlock__timers *timers, int64_t due_ns)
{
    /* Applying one cap to every deadline preserves the heap order. */
    for (uint32_t i = 0; i < timers->count; i++)
        timers->entries[i].due_ns = redlock__min(timers->entries[i].due_ns, due_ns);
}
