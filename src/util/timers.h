/*
 * A priority queue of timers.
 *
 * Setting and stopping a timer take O(log n) time and cannot fail, because memory is reserved in
 * advance. Timers expire in deadline order. Ties are broken deterministically.
 */
#ifndef REDLOCK__TIMERS_H
#define REDLOCK__TIMERS_H

#include <stdbool.h>
#include <stdint.h>

/* A timer, embedded in its owner. A zeroed timer is stopped. */
struct redlock__timer {
    uint32_t position; /* heap index + 1, or 0 if stopped */
};

/* The heap. A zeroed struct is empty. */
struct redlock__timers {
    struct redlock__timer_entry *entries;
    uint32_t count, capacity;
};

/* Make room for a total of `count` timers. Return false if out of memory. */
bool redlock__timers_reserve(struct redlock__timers *timers, uint32_t count);

/* Free the heap's memory. The timers belong to their owners and are not changed. */
void redlock__timers_destroy(struct redlock__timers *timers);

/* Start `timer` or change its deadline. Room must have been reserved. The heap keeps a pointer to
 * the timer until it is stopped, even if the deadline is REDLOCK__NEVER. */
void redlock__timers_set(struct redlock__timers *timers, struct redlock__timer *timer,
                         int64_t due_ns);

/* Remove `timer` from the heap. Do nothing if it is already stopped. */
void redlock__timers_stop(struct redlock__timers *timers, struct redlock__timer *timer);

/* Return the deadline of `timer`, or REDLOCK__NEVER if it is stopped. */
int64_t redlock__timers_deadline(const struct redlock__timers *timers,
                                 const struct redlock__timer *timer);

/* Return the earliest deadline, or REDLOCK__NEVER if the heap is empty. */
int64_t redlock__timers_next_deadline(const struct redlock__timers *timers);
/* Return the earliest timer without stopping it, or NULL if no timer is due at `now_ns`. */
struct redlock__timer *redlock__timers_peek_due(const struct redlock__timers *timers,
                                                int64_t now_ns);
/* Stop and return the earliest timer, or return NULL if no timer is due at `now_ns`. */
struct redlock__timer *redlock__timers_pop_due(struct redlock__timers *timers, int64_t now_ns);

/* Return the timer at heap index `i`, or NULL past the end. The order is unspecified and changes
 * when a timer is set or stopped. */
struct redlock__timer *redlock__timers_at(const struct redlock__timers *timers, uint32_t i);
/* Move every deadline that is later than `due_ns` to `due_ns`. */
void redlock__timers_cap_deadlines(struct redlock__timers *timers, int64_t due_ns);

#endif
