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
    uint32_t capacity = queue->capacity == 0 ? INITIAL_CAPACITY : queue->capacity * 2;
    struct redlock__pending *entries = calloc(capacity, sizeof(*entries));
    if (entries == NULL)
        return false;
    for (uint32_t i = 0; i < queue->count; i++)
        entries[(queue->head + i) & (capacity - 1)] = *redlock__pending_at(queue, i);
    free(queue->entries);
    queue->entries = entries;
    queue->capacity = capacity;
    return true;
}

void redlock__pending_disarm(struct redlock__pending_queue *queue)
{
    queue->min_deadline_ns = REDLOCK__NEVER;
    queue->scanning = false;
}

void redlock__pending_restart(struct redlock__pending_queue *queue, uint32_t first, int64_t now_ns)
{
    for (uint32_t i = first; i < queue->count; i++) {
        struct redlock__pending *request = redlock__pending_at(queue, i);

        request->deadline_ns =
            redlock__add_saturating(request->deadline_ns, now_ns - request->queued_ns);
        request->queued_ns = now_ns;
        if (i > 0 && request->deadline_ns < redlock__pending_at(queue, i - 1)->deadline_ns &&
            queue->sorted_from < queue->head + i)
            queue->sorted_from = queue->head + i;
        queue->newest_deadline_ns = request->deadline_ns;
    }
}

/* Start a scan for overdue requests, skipping the leading entries that have already timed out. */
static void begin_scan(struct redlock__pending_queue *queue)
{
    if (queue->timed_out_end < queue->head) /* the timed-out entries have been removed */
        queue->timed_out_end = queue->head;
    queue->scan_next = queue->timed_out_end;
    queue->scan_min_ns = REDLOCK__NEVER;
    queue->scanning = true;
}

/* Advance the scan to the next overdue request, mark it as timed out and return it. Track the
 * earliest deadline of the other requests. Return NULL when the scan is complete. */
static struct redlock__pending *continue_scan(struct redlock__pending_queue *queue, int64_t now_ns)
{
    while (queue->scan_next < queue->head + queue->count) {
        struct redlock__pending *request =
            redlock__pending_at(queue, (uint32_t)(queue->scan_next - queue->head));
        bool due = !request->timed_out && request->deadline_ns <= now_ns;

        request->timed_out |= due;
        if (request->timed_out && queue->scan_next == queue->timed_out_end)
            queue->timed_out_end++;
        queue->scan_next++;
        if (due)
            return request;
        if (request->timed_out)
            continue;
        queue->scan_min_ns = redlock__min(queue->scan_min_ns, request->deadline_ns);
        if (queue->scan_next > queue->sorted_from) /* no later entry has an earlier deadline */
            break;
    }
    return NULL;
}

struct redlock__pending *redlock__pending_next_overdue(struct redlock__pending_queue *queue,
                                                       int64_t now_ns)
{
    /* A second scan is needed if the time advanced during the first. */
    while (queue->min_deadline_ns <= now_ns) {
        struct redlock__pending *request;

        if (!queue->scanning || queue->scan_next < queue->head)
            begin_scan(queue);
        request = continue_scan(queue, now_ns);
        if (request != NULL)
            return request;
        queue->min_deadline_ns = queue->scan_min_ns;
        queue->scanning = false;
    }
    return NULL;
}
