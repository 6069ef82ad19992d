/*
 * How much a client sends by itself at once. See engine_state.h.
 *
 * A process that was stopped for a while finds all its renewals due, or all its leases lost.
 * Thousands of requests at once would wait behind each other for longer than their time, here and
 * at the primaries, and no connection takes any number of them. So of the renewals only some are
 * under way at a time, enough for all to be renewed within a third of their ttl over round trips of
 * a 48th of it. The others wait, the one whose hold ends first is the next; and where
 * there is time for two more rounds only, it waits no longer. Removals are put off while a
 * connection has many requests on their way already.
 */
#include "engine/throttle.h"

#include <stddef.h>

#include "lock/validity.h"

enum {
    LEAST = 4096,
    MOST = 32768,
    SHARE = 16, /* a part of all leases */
    REMOVALS = 16384
};

void redlock__throttle_destroy(struct redlock__throttle *throttle)
{
    redlock__timers_destroy(&throttle->deferred);
}

static bool has_room(const struct redlock__throttle *throttle)
{
    uint32_t share = throttle->leases->count / SHARE;

    return throttle->leases->renewing < LEAST ||
           (throttle->leases->renewing < share && throttle->leases->renewing < MOST);
}

bool redlock__throttle_renewal(struct redlock__throttle *throttle, struct redlock__lease *lease,
                               int64_t now_ns)
{
    int64_t round_ns =
        redlock__conn_set_node_deadline(throttle->conns, lease->ttl_ms, now_ns) - now_ns;
    int64_t end_ns = redlock__held_until(lease->deadline_ns, lease->min_validity_ms);
    int64_t last_ns = redlock__add(end_ns, -2 * round_ns);

    if (lease->op == REDLOCK__OP_EXTEND || has_room(throttle) || now_ns >= last_ns ||
        !redlock__timers_reserve(&throttle->deferred, throttle->deferred.count + 1))
        return true;
    redlock__timers_set(&throttle->deferred, &lease->pace, end_ns);
    redlock__lease_table_recheck_at(throttle->leases, last_ns);
    return false;
}

/* It hasn't waited for connections yet: as when it came due. */
void redlock__throttle_next(struct redlock__throttle *throttle, int64_t now_ns)
{
    struct redlock__timer *timer;
    struct redlock__lease *lease;

    if (throttle->deferred.count == 0 || !has_room(throttle))
        return;
    timer = redlock__timers_take(&throttle->deferred, REDLOCK__NEVER);
    lease = (struct redlock__lease *)((char *)timer - offsetof(struct redlock__lease, pace));
    lease->gate_ns = redlock__conn_set_node_deadline(throttle->conns, lease->ttl_ms, now_ns);
    redlock__lease_table_schedule(throttle->leases, lease);
}

uint32_t redlock__throttle_removals(const struct redlock__throttle *throttle)
{
    uint32_t nodes = redlock__conn_set_ready(throttle->conns);

    for (uint32_t i = 0; i < throttle->conns->n; i++)
        if (redlock__conn_pending(throttle->conns->nodes[i]) >= REMOVALS)
            nodes &= ~(UINT32_C(1) << i);
    return nodes;
}

void redlock__throttle_cancel(struct redlock__throttle *throttle, struct redlock__lease *lease)
{
    redlock__timers_stop(&throttle->deferred, &lease->pace);
}
