/*
 * Randomized exponential backoff between the attempts of an acquire.
 *
 * Random delays keep competing clients from splitting the vote repeatedly ("Distributed Locks with
 * Redis", section "Retry on Failure"). The upper bound of the delay starts at retry_base_ms and
 * doubles with each attempt, up to retry_cap_ms. `random` is the state of the generator in
 * util/random.h.
 */
#ifndef REDLOCK__BACKOFF_H
#define REDLOCK__BACKOFF_H

#include <stdbool.h>
#include <stdint.h>

#include "lock/lease.h"

/* Return the current upper bound of the lease's retry delay. */
int64_t redlock__backoff_max_delay_ms(const struct redlock__lease *lease);

/* Enter WAITING after a failed attempt, and set the retry time with randomized exponential backoff.
 * The delay is cut short so that a final attempt can finish before the wait ends. Returns false,
 * changing nothing, for a single-attempt acquire or if no time remains. */
bool redlock__backoff_begin(struct redlock__lease *lease, uint64_t *random, int64_t now_ns);

/* Double the backoff limit of a WAITING lease, up to retry_cap_ms, and draw a new retry time from
 * now_ns, which may fall after the acquire's timeout. If `upper_half` is true, the delay is at
 * least half of the limit. */
void redlock__backoff_prolong(struct redlock__lease *lease, bool upper_half, uint64_t *random,
                              int64_t now_ns);

/* Move the retry earlier, to a random 1 to retry_base_ms milliseconds after another owner's key
 * expires in pttl_ms (counted as 0 if it is -2, no key). Does nothing if the lease is not WAITING,
 * the retry is already earlier, or pttl_ms is -1 (no expiry). */
void redlock__backoff_limit_to_ttl(struct redlock__lease *lease, int64_t pttl_ms, uint64_t *random,
                                   int64_t now_ns);

#endif
