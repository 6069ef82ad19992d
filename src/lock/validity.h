/*
 * Redlock step 4 (validity), from "Distributed Locks with Redis":
 *
 *     validity = TTL - elapsed time - clock drift
 *
 * The result is kept as a deadline relative to the start of the round, which accounts for the
 * elapsed time. Rounding always shortens the validity. Sums saturate, so a large TTL cannot
 * overflow.
 */
#ifndef REDLOCK__VALIDITY_H
#define REDLOCK__VALIDITY_H

#include <stdbool.h>
#include <stdint.h>

#include "util/arith.h"

/* Return the smallest majority of node_count nodes (Redlock step 3). */
static inline uint32_t redlock__majority(uint32_t node_count)
{
    return node_count / 2 + 1;
}

/* Return the drift allowance for a non-negative TTL: `ppm` parts per million, rounded up, plus 2
 * ms. One millisecond covers early expiry in Redis 8 and later, and one covers local rounding. */
static inline int64_t redlock__drift_ms(int64_t ttl_ms, uint32_t ppm)
{
    const int64_t max_product = INT64_MAX - 999999;

    if (ppm != 0 && ttl_ms > max_product / (int64_t)ppm)
        return ttl_ms;
    return redlock__add_saturating((ttl_ms * (int64_t)ppm + 999999) / 1000000, 2);
}

/* Return a non-negative TTL minus its drift allowance. The result may be negative. */
static inline int64_t redlock__usable_ms(int64_t ttl_ms, uint32_t ppm)
{
    return ttl_ms - redlock__drift_ms(ttl_ms, ppm);
}

/* Return the end of a lock's validity: start_ns plus the TTL, minus the clock drift allowance.
 * Returns start_ns if drift consumes the whole TTL. */
static inline int64_t redlock__deadline(int64_t start_ns, int64_t ttl_ms, uint32_t ppm)
{
    int64_t usable = redlock__usable_ms(ttl_ms, ppm);
    return usable <= 0 ? start_ns : redlock__after_ms(start_ns, usable);
}

/* Return true if more than min_validity_ms whole milliseconds remain until deadline_ns. */
static inline bool redlock__is_held(int64_t deadline_ns, int64_t now_ns, int64_t min_validity_ms)
{
    return redlock__remaining_ms(deadline_ns, now_ns) > min_validity_ms;
}

/* Return the first time at which at most min_validity_ms whole milliseconds remain until
 * deadline_ns, so that the lock no longer counts as held. */
static inline int64_t redlock__held_until(int64_t deadline_ns, int64_t min_validity_ms)
{
    int64_t margin = redlock__ms_to_ns(redlock__add_saturating(min_validity_ms, 1));
    return redlock__add_saturating(redlock__add_saturating(deadline_ns, -margin), 1);
}

#endif
