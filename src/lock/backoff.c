/*
 * Retry delays for acquires.
 */
#include "lock/backoff.h"

#include <assert.h>

#include "util/arith.h"
#include "util/random.h"

enum {
    TIMER_SLACK_MS = 5, /* allowance for a timer that fires late */
    MAX_TRIES = 40      /* enough doublings to reach any cap from 1 ms */
};

int64_t redlock__backoff_max_delay_ms(const struct redlock__lease *lease)
{
    int64_t cap = lease->retry_cap_ms, delay_ms = lease->retry_base_ms;

    for (uint32_t i = 0; i < lease->tries && delay_ms < cap; i++)
        delay_ms = redlock__min(cap, delay_ms > cap / 2 ? cap : 2 * delay_ms);
    return delay_ms;
}

/* Return a random retry delay between min_ms and the lease's current exponential backoff limit. */
static int64_t draw_delay_ns(const struct redlock__lease *lease, int64_t min_ms, uint64_t *random)
{
    int64_t spread = redlock__max(redlock__backoff_max_delay_ms(lease) - min_ms, 0) + 1;

    return redlock__ms_to_ns(min_ms + (int64_t)(redlock__random(random) % (uint64_t)spread));
}

/* Count a failed attempt, which doubles the upper bound of the retry delay up to retry_cap_ms. */
static void increase_backoff(struct redlock__lease *lease)
{
    if (lease->tries < MAX_TRIES)
        lease->tries++;
}

bool redlock__backoff_begin(struct redlock__lease *lease, uint64_t *random, int64_t now_ns)
{
    int64_t base = lease->retry_base_ms;
    int64_t round_trip = redlock__add_saturating(now_ns, -lease->round.start_ns);
    int64_t last_start_ns = lease->wait_until_ns;

    if (last_start_ns != REDLOCK__NEVER)
        last_start_ns -= 2 * round_trip + redlock__ms_to_ns(TIMER_SLACK_MS);
    if (lease->single_attempt || last_start_ns <= now_ns)
        return false;
    increase_backoff(lease);
    lease->state = REDLOCK__LEASE_WAITING;
    lease->retry_ns = redlock__add_saturating(now_ns, draw_delay_ns(lease, base, random));
    lease->retry_ns = redlock__min(lease->retry_ns, last_start_ns);
    return true;
}

void redlock__backoff_prolong(struct redlock__lease *lease, bool upper_half, uint64_t *random,
                              int64_t now_ns)
{
    int64_t min_ms = lease->retry_base_ms;

    assert(lease->state == REDLOCK__LEASE_WAITING);
    increase_backoff(lease);
    if (upper_half)
        min_ms = redlock__max(min_ms, redlock__backoff_max_delay_ms(lease) / 2);
    lease->retry_ns = redlock__add_saturating(now_ns, draw_delay_ns(lease, min_ms, random));
}

void redlock__backoff_limit_to_ttl(struct redlock__lease *lease, int64_t pttl_ms, uint64_t *random,
                                   int64_t now_ns)
{
    uint64_t base = (uint64_t)lease->retry_base_ms;
    int64_t retry;

    if (lease->state != REDLOCK__LEASE_WAITING || pttl_ms == -1)
        return;
    retry = redlock__add_saturating(redlock__max(pttl_ms, 0),
                                    1 + (int64_t)(redlock__random(random) % base));
    retry = redlock__add_saturating(now_ns, redlock__ms_to_ns(retry));
    lease->retry_ns = redlock__min(lease->retry_ns, retry);
}
