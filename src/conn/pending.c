/*
 * The ring buffer of pending requests, and the scan that finds overdue ones.
 */
#include "conn/pending.h"

#include <stdlib.h>

#include "util/arith.h"

#define INITIAL_CAPACITY 16u /* must be a power of two */

void redlock__pending_init(struct redlock__pending_queue *queue)
{
    *queue = (struct redlock__pending_queue){.min_deadline_ns = REDLOCK__NEVER};
}

void redlock__pending_destroy(struct redlock__pending_queue *queue)
{
    free(queue->entries);
    redlock__pending_init(queue);
}

bool redlock__pending_grow(struct redlock__pending_queue *queue)
{
    uint32_t capacity = queue->size == 0 ? INITIAL_CAPACITY : queue->size * 2;
    struct redlock__pending *entries = calloc(capacity, sizeof(*entries));
    if (entries == NULL)
        return false;
    for (uint32_t i = 0; i < queue->count; i++)
        entries[(queue->head + i) & (capacity - 1)] = *redlock__pending_at(queue, i);
    free(queue->entries);
    queue->entries = entries;
    queue->size = capacity;
    return true;
}

void redlock__pending_disarm(struct redlock__pending_queue *queue)
{
    queue->min_deadline_ns = REDLOCK__NEVER;
    queue->sweeping = false;
}

/* Start a scan for overdue requests, skipping the leading entries that have already timed out. */
static void begin_scan(struct redlock__pending_queue *queue)
{
    if (queue->late < queue->head) /* the timed-out entries have been removed */
        queue->late = queue->head;
    queue->sweep = queue->late;
    queue->sweep_min_ns = REDLOCK__NEVER;
    queue->sweeping = true;
}

/* Advance the scan to the next overdue request, mark it as timed out and return it. Track the
 * earliest deadline of the other requests. Return NULL when the scan is complete. */
static struct redlock__pending *continue_scan(struct redlock__pending_queue *queue, int64_t now_ns)
{
    while (queue->sweep < queue->head + queue->count) {
        struct redlock__pending *request =
            redlock__pending_at(queue, (uint32_t)(queue->sweep - queue->head));
        bool due = !request->timed_out && request->deadline_ns <= now_ns;

        request->timed_out |= due;
        if (request->timed_out && queue->sweep == queue->late)
            queue->late++;
        queue->sweep++;
        if (due)
            return request;
        if (request->timed_out)
            continue;
        queue->sweep_min_ns = redlock__min(queue->sweep_min_ns, request->deadline_ns);
        if (queue->sweep > queue->ordered) /* no later entry has an earlier deadline */
            break;
    }
    return NULL;
}

struct redlock__pending *redlock__pending_overdue(struct redlock__pending_queue *queue,
                                                  int64_t now_ns)
{
    /* A second scan is needed if the time advanced during the first. */
    while (queue->min_deadline_ns <= now_ns) {
        struct redlock__pending *request;

        if (!queue->sweeping || queue->sweep < queue->head)
            begin_scan(queue);
        request = continue_scan(queue, now_ns);
        if (request != NULL)
            return request;
        queue->min_deadline_ns = queue->sweep_min_ns;
        queue->sweeping = false;
    }
    return NULL;
}
