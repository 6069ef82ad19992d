/*
 * See hold.h. Each counted primary has an end of its own; the hold ends with the quorum-th latest.
 */
#include "hold.h"

#include "validity.h"

static bool has(uint32_t nodes, uint32_t i)
{
    return (nodes >> i & 1) != 0;
}

void redlock__hold_finish(struct redlock__lease *lease, int result)
{
    if (lease->op == REDLOCK__OP_NONE)
        return;
    lease->op = REDLOCK__OP_NONE;
    lease->result = result;
    lease->events |= REDLOCK__EVENT_BIT_DONE;
}

void redlock__hold_lose(struct redlock__lease *lease, int reason)
{
    lease->state = REDLOCK__LEASE_LOST;
    lease->outlived = reason == REDLOCK_EXPIRED;
    lease->deadline_ns = 0;
    lease->renew_ns = REDLOCK__NEVER;
    lease->events &= ~(uint32_t)REDLOCK__EVENT_BIT_SHORTENED; /* LOST supersedes it */
    /* The application may rely on a deadline that it read earlier, so the keys stay until
     * promised_ns. An exported token is dropped at once, because dropping it deletes nothing. */
    lease->wants = lease->grant->shared ? REDLOCK__WANT_ABANDON : 0;
    lease->events |= REDLOCK__EVENT_BIT_LOST;
    redlock__hold_finish(lease, reason);
}

int redlock__hold_missing_reason(const struct redlock__lease *lease, bool other_owner)
{
    return lease->promised_ns != 0 || other_owner ? REDLOCK_LOST : REDLOCK_EXPIRED;
}

bool redlock__hold_exists(const struct redlock__lease *lease)
{
    return (lease->state == REDLOCK__LEASE_RENEWING || lease->state == REDLOCK__LEASE_HELD ||
            lease->state == REDLOCK__LEASE_ADOPTED) &&
           lease->op != REDLOCK__OP_RELEASE;
}

int64_t redlock__lease_longest_ttl_ms(const struct redlock__lease *lease)
{
    return redlock__hold_exists(lease) ? redlock__max(lease->ttl_ms, lease->extend_ttl_ms)
                                       : lease->ttl_ms;
}

bool redlock__lease_held(const struct redlock__lease *lease, int64_t now_ns)
{
    return redlock__is_held(lease->deadline_ns, now_ns, lease->min_validity_ms);
}

/* ---- until when --------------------------------------------------------- */

void redlock__hold_keep(struct redlock__lease *lease, uint32_t nodes, int64_t ttl_ms)
{
    for (; nodes != 0; nodes &= nodes - 1) {
        uint32_t i = redlock__first(nodes);
        int64_t end_ns = redlock__deadline(lease->round.start_ns, ttl_ms, lease->node_ppm[i]);

        lease->nodes[i].end_ns = redlock__add(end_ns, -lease->nodes[i].shift_ns);
    }
}

/* How many of those counted keep the key until then, or longer. */
static uint32_t keep_until(const struct redlock__lease *lease, int64_t end_ns)
{
    uint32_t keep = 0;

    for (uint32_t rest = lease->counted; rest != 0; rest &= rest - 1)
        keep += lease->nodes[redlock__first(rest)].end_ns >= end_ns;
    return keep;
}

/* Return the latest time at which a quorum of counted nodes still has the key, or 0 if too few
 * nodes are counted. */
static int64_t quorum_end(const struct redlock__lease *lease)
{
    int64_t best_ns = INT64_MIN;

    if (redlock__count(lease->counted) < lease->quorum)
        return 0;
    for (uint32_t rest = lease->counted; rest != 0; rest &= rest - 1) {
        int64_t end_ns = lease->nodes[redlock__first(rest)].end_ns;

        if (end_ns > best_ns && keep_until(lease, end_ns) >= lease->quorum)
            best_ns = end_ns;
    }
    return best_ns;
}

/* Change the deadline, and notify the application if it moves earlier. */
static void move_deadline(struct redlock__lease *lease, int64_t deadline_ns)
{
    if (deadline_ns < lease->deadline_ns)
        lease->events |= REDLOCK__EVENT_BIT_SHORTENED;
    lease->deadline_ns = deadline_ns;
}

void redlock__hold_set_deadline(struct redlock__lease *lease)
{
    move_deadline(lease, redlock__min(quorum_end(lease), lease->cap_ns));
    lease->promised_ns = redlock__max(lease->promised_ns, lease->deadline_ns);
}

void redlock__hold_lower(struct redlock__lease *lease, int64_t deadline_ns)
{
    for (uint32_t i = 0; i < lease->n; i++)
        lease->nodes[i].end_ns = redlock__min(lease->nodes[i].end_ns, deadline_ns);
    move_deadline(lease, redlock__min(lease->deadline_ns, deadline_ns));
}

/* Lower the deadline after a node lost the key or its clock jumped. The scheduled renewal may now
 * be too late, so renew immediately. A running extend round schedules its own successor. */
static void recount(struct redlock__lease *lease, int64_t now_ns)
{
    int64_t end_ns = quorum_end(lease);

    if (lease->deadline_ns == 0)
        return;
    if (end_ns < lease->deadline_ns) {
        move_deadline(lease, end_ns);
        if (lease->renews && lease->state == REDLOCK__LEASE_HELD)
            lease->renew_ns = now_ns;
    }
    if (!redlock__lease_held(lease, now_ns))
        redlock__hold_lose(lease, REDLOCK_LOST);
}

/* ---- what takes primaries away ------------------------------------------ */

/* A lease without a quorum to count on can't ever be extended. */
void redlock__hold_uncount(struct redlock__lease *lease, uint32_t nodes, int64_t now_ns)
{
    lease->counted &= ~nodes;
    lease->awaited &= ~nodes;
    if (!redlock__hold_exists(lease))
        return;
    lease->may_join &= ~nodes;
    if (redlock__count(lease->counted) < lease->quorum)
        redlock__hold_lose(lease, redlock__hold_missing_reason(lease, lease->seen_foreign));
    else
        recount(lease, now_ns);
}

void redlock__lease_stepped(struct redlock__lease *lease, uint32_t node, int64_t step_ns,
                            int64_t now_ns)
{
    if (!redlock__hold_exists(lease) && lease->state != REDLOCK__LEASE_ACQUIRING)
        return;
    lease->nodes[node].end_ns = redlock__add(lease->nodes[node].end_ns, -step_ns);
    lease->nodes[node].shift_ns = redlock__add(lease->nodes[node].shift_ns, step_ns);
    if (redlock__hold_exists(lease))
        recount(lease, now_ns);
}

int redlock__lease_margin(const struct redlock__lease *lease, int64_t now_ns)
{
    uint32_t keep = 0;

    if (!redlock__lease_held(lease, now_ns))
        return -1;
    for (uint32_t i = 0; i < lease->n; i++)
        keep += has(lease->counted, i) && lease->nodes[i].end_ns > now_ns;
    return (int)keep - (int)lease->quorum;
}
