/*
 * Probes. A lock is probed with PTTL, which also tells when it expires. All permits of a semaphore
 * are probed with one MGET.
 */
#include "engine/probe.h"

#include <string.h>

#include "util/arith.h"

/* Return `count` of the `voters`, preferring those that refused the lease's last attempt. The
 * choice is rotated by the key's hash to spread the load. */
static uint32_t choose_nodes(const struct redlock__lease *lease, uint32_t voters, uint32_t count)
{
    const uint32_t preferences[] = {voters & lease->acquire.busy_nodes, voters};
    uint32_t chosen = 0;

    for (size_t pass = 0; pass < 2; pass++)
        for (uint32_t k = 0; k < lease->node_count && redlock__count_nodes(chosen) < count; k++)
            chosen |= preferences[pass] &
                      redlock__node_bit((uint32_t)((lease->key->hash + k) % lease->node_count));
    return chosen;
}

/* End the probe and return true if some key is known to be absent, or all to be present. */
static bool try_conclude(struct redlock__probe *probe)
{
    uint32_t pending = redlock__count_nodes(probe->pending);
    bool undecided = false;

    if (probe->missing > 0 && pending >= probe->missing)
        return false;
    for (uint32_t number = 1; number <= probe->permits; number++) {
        uint32_t holders = probe->holders[number - 1];

        if (holders + pending < probe->needed || probe->missing > 0)
            redlock__permits_add(&probe->absent, number);
        undecided |= holders < probe->needed;
    }
    if (undecided && redlock__permits_is_empty(&probe->absent))
        return false;
    probe->pending = 0;
    return true;
}

/* Replace any running probe with `command` on `nodes`, of which `replies` must answer. */
static void start_probe(struct redlock__probe *probe, struct redlock__router *router,
                        const struct redlock__lease *lease, enum redlock__command command,
                        uint32_t nodes, uint32_t needed, uint32_t replies, int64_t now_ns)
{
    struct redlock__key *key = lease->key;
    struct redlock__tag tag = {.owner = key, .command = command, .probe_no = ++probe->number};
    struct redlock__args args = {.key = key->bytes, .key_len = key->len, .permits = lease->permits};
    int64_t deadline_ns = redlock__pool_node_deadline(router->pool, lease->ttl_ms, now_ns);

    probe->needed = needed;
    probe->missing = replies;
    probe->permits = lease->permits != 0 ? lease->permits : 1;
    memset(probe->holders, 0, probe->permits);
    probe->absent = (struct redlock__permits){0};
    probe->expiry_ns = REDLOCK__NEVER;
    probe->pending = redlock__router_request(router, nodes, &tag, &args, deadline_ns, now_ns);
    redlock__key_retain(key, redlock__count_nodes(probe->pending));
    (void)try_conclude(probe);
}

static enum redlock__command choose_command(const struct redlock__lease *lease)
{
    return lease->permits == 0 ? REDLOCK__CMD_PROBE : REDLOCK__CMD_PROBE_PERMITS;
}

void redlock__probe_locks(struct redlock__probe *probe, struct redlock__router *router,
                          const struct redlock__monitor *monitor,
                          const struct redlock__lease *lease, bool needs_quorum, int64_t now_ns)
{
    uint32_t voters = redlock__monitor_voters(monitor);
    uint32_t needed = redlock__count_nodes(voters) - lease->quorum + 1;

    if (!redlock__monitor_has_quorum(monitor, voters))
        start_probe(probe, router, lease, choose_command(lease), 0, 1, lease->quorum, now_ns);
    else if (needs_quorum)
        start_probe(probe, router, lease, choose_command(lease), voters, needed, lease->quorum,
                    now_ns);
    else
        start_probe(probe, router, lease, REDLOCK__CMD_PROBE, choose_nodes(lease, voters, needed),
                    needed, 0, now_ns);
}

void redlock__probe_split(struct redlock__probe *probe, struct redlock__router *router,
                          const struct redlock__monitor *monitor,
                          const struct redlock__lease *lease, int64_t now_ns)
{
    uint32_t voters = redlock__monitor_voters(monitor);
    uint32_t nodes = voters & (lease->acquire.busy_nodes | ~router->pool->slow_nodes);
    /* Fewer refusals than usual are enough while a node hangs, or is young. */
    int64_t needed = redlock__min((int64_t)redlock__count_nodes(voters) - lease->quorum + 1,
                                  redlock__count_nodes(lease->acquire.busy_nodes));

    if (needed <= 0)
        start_probe(probe, router, lease, choose_command(lease), 0, 1, lease->quorum, now_ns);
    else
        start_probe(probe, router, lease, choose_command(lease), nodes, (uint32_t)needed,
                    lease->quorum, now_ns);
}

void redlock__probe_turns(struct redlock__probe *probe, struct redlock__router *router,
                          uint32_t node, const struct redlock__lease *lease, int64_t now_ns)
{
    uint32_t responsive = redlock__pool_ready(router->pool) & ~router->pool->slow_nodes;

    start_probe(probe, router, lease,
                lease->permits == 0 ? REDLOCK__CMD_PROBE_TURN : REDLOCK__CMD_PROBE_PERMIT_TURNS,
                redlock__node_bit(node) & responsive, 1, 0, now_ns);
}

void redlock__probe_cancel(struct redlock__probe *probe)
{
    probe->pending = 0;
}

/* Return true if a turn key lasts longer than a turn, as it does after its node's clock has been
 * set back. It would keep the waiters from a free lock. */
static bool is_outdated_turn(const struct redlock__conn_event *event)
{
    return event->tag.command == REDLOCK__CMD_PROBE_TURN &&
           (event->reply.value < 0 || event->reply.value > REDLOCK__TURN_MS);
}

bool redlock__probe_handle_event(struct redlock__probe *probe, uint32_t node,
                                 const struct redlock__conn_event *event, int64_t now_ns)
{
    const struct redlock__reply *reply = &event->reply;

    if (event->tag.probe_no != probe->number || !redlock__has_node(probe->pending, node))
        return false;
    probe->pending &= ~redlock__node_bit(node);
    if (probe->missing > 0 && event->result == REDLOCK__RESULT_REPLY &&
        reply->vote != REDLOCK_VOTE_ERROR)
        probe->missing--;
    if (reply->vote == REDLOCK_VOTE_OURS) { /* MGET */
        for (uint32_t number = 1; number <= probe->permits; number++)
            if (redlock__permits_has(&reply->present, number))
                probe->holders[number - 1]++;
    } else if (reply->vote == REDLOCK_VOTE_OTHER_OWNER && !is_outdated_turn(event)) { /* PTTL */
        probe->holders[0]++;
        if (reply->value >= 0)
            probe->expiry_ns =
                redlock__min(probe->expiry_ns, redlock__after_ms(now_ns, reply->value));
    }
    return try_conclude(probe);
}
