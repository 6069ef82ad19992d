/*
 * Throttling of renewals and releases. With 1/16 of the leases renewing at a time, all are renewed
 * within TTL / 3 as long as a round trip takes at most TTL / 48.
 */
#include "engine/throttle.h"

#include "lock/validity.h"

enum {
    MIN_RENEWAL_LIMIT = 4096,
    MAX_RENEWAL_LIMIT = 32768,
    RENEWAL_DIVISOR = 16, /* the limit is the number of leases divided by this */
    MAX_BACKLOG = 16384   /* pending requests at which background releases are deferred */
};

void redlock__throttle_destroy(struct redlock__throttle *throttle)
{
    redlock__timers_destroy(&throttle->deferred);
}

/* Return true if another renewal may start. */
static bool has_renewal_capacity(const struct redlock__throttle *throttle)
{
    uint32_t share = throttle->leases->count / RENEWAL_DIVISOR;

    return throttle->leases->renewing < MIN_RENEWAL_LIMIT ||
           (throttle->leases->renewing < share && throttle->leases->renewing < MAX_RENEWAL_LIMIT);
}

bool redlock__throttle_admit_renewal(struct redlock__throttle *throttle,
                                     struct redlock__lease *lease, int64_t now_ns)
{
    int64_t round_ns = redlock__pool_node_deadline(throttle->pool, lease->ttl_ms, now_ns) - now_ns;
    int64_t end_ns = redlock__held_until(lease->deadline_ns, lease->min_validity_ms);
    int64_t last_start_ns = redlock__add_saturating(end_ns, -2 * round_ns);

    if (lease->op == REDLOCK__OP_EXTEND || has_renewal_capacity(throttle) ||
        now_ns >= last_start_ns ||
        !redlock__timers_reserve(&throttle->deferred, throttle->deferred.count + 1))
        return true;
    redlock__timers_set(&throttle->deferred, &lease->throttle_timer, end_ns);
    redlock__lease_table_recheck_at(throttle->leases, last_start_ns);
    return false;
}

struct redlock__lease *redlock__throttle_take_next(struct redlock__throttle *throttle)
{
    if (throttle->deferred.count == 0 || !has_renewal_capacity(throttle))
        return NULL;
    return REDLOCK__CONTAINER(redlock__timers_pop_due(&throttle->deferred, REDLOCK__NEVER),
                              struct redlock__lease, throttle_timer);
}

uint32_t redlock__throttle_release_nodes(const struct redlock__throttle *throttle)
{
    uint32_t nodes = redlock__pool_ready(throttle->pool);

    for (uint32_t i = 0; i < throttle->pool->node_count; i++)
        if (redlock__conn_pending_count(throttle->pool->conns[i]) +
                redlock__router_pending(throttle->router, i) >=
            MAX_BACKLOG)
            nodes &= ~redlock__node_bit(i);
    return nodes;
}

void redlock__throttle_cancel(struct redlock__throttle *throttle, struct redlock__lease *lease)
{
    redlock__timers_stop(&throttle->deferred, &lease->throttle_timer);
}
