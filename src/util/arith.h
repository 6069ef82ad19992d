/*
 * Saturating time arithmetic, and helpers for sets of nodes.
 */
#ifndef REDLOCK__ARITH_H
#define REDLOCK__ARITH_H

#include <stdbool.h>
#include <stdint.h>

/* No deadline. Compares greater than every time. */
#define REDLOCK__NEVER INT64_MAX

#define REDLOCK__MS INT64_C(1000000) /* nanoseconds in a millisecond */

/* Return a + b, clamped to the range of int64_t. */
static inline int64_t redlock__add_saturating(int64_t a, int64_t b)
{
    int64_t sum;

    if (__builtin_add_overflow(a, b, &sum))
        return b > 0 ? INT64_MAX : INT64_MIN;
    return sum;
}

/* Convert non-negative milliseconds to nanoseconds. Return REDLOCK__NEVER on overflow. */
static inline int64_t redlock__ms_to_ns(int64_t ms)
{
    return ms > INT64_MAX / REDLOCK__MS ? INT64_MAX : ms * REDLOCK__MS;
}

/* Return the time that is `ms` non-negative milliseconds after `time_ns`. */
static inline int64_t redlock__after_ms(int64_t time_ns, int64_t ms)
{
    return redlock__add_saturating(time_ns, redlock__ms_to_ns(ms));
}

/* Return the mask that contains only `node`. */
static inline uint32_t redlock__node_bit(uint32_t node)
{
    return UINT32_C(1) << node;
}

/* Return true if `mask` contains `node`. */
static inline bool redlock__has_node(uint32_t mask, uint32_t node)
{
    return (mask >> node & 1) != 0;
}

/* Return the number of nodes in a mask. */
static inline uint32_t redlock__count_nodes(uint32_t mask)
{
    return (uint32_t)__builtin_popcount(mask);
}

/* Return the index of the lowest node in a non-empty mask. */
static inline uint32_t redlock__first_node(uint32_t mask)
{
    return (uint32_t)__builtin_ctz(mask);
}

/* Return the smaller of two values. */
static inline int64_t redlock__min(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* Return the larger of two values. */
static inline int64_t redlock__max(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* Return the whole milliseconds until deadline_ns, or 0 if it has passed. */
static inline int64_t redlock__remaining_ms(int64_t deadline_ns, int64_t now_ns)
{
    return deadline_ns <= now_ns ? 0 : redlock__add_saturating(deadline_ns, -now_ns) / REDLOCK__MS;
}

#endif
