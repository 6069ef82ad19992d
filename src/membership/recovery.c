/*
 * Automatic recovery of fencing state. recovery.h has the argument.
 */
#include "membership/recovery.h"

#include <inttypes.h>
#include <stdio.h>

#include "util/arith.h"

#define FENCING_PERMISSIONS "+eval +get +del +zadd +zscore +zrange ~libredlock:*"

/* Return true if `nodes` shares a node with every quorum. */
static bool meets_every_quorum(const struct redlock__monitor *monitor, uint32_t nodes)
{
    return !redlock__monitor_has_quorum(monitor, monitor->pool->all_nodes & ~nodes);
}

static bool is_majority(const struct redlock__monitor *monitor, uint32_t nodes)
{
    return redlock__count_nodes(nodes) > monitor->pool->node_count / 2;
}

/* Write the node's fencing state if enough other nodes have been read, and otherwise read them. */
static void restore_node(struct redlock__recovery *recovery, uint32_t node, int64_t now_ns)
{
    struct redlock__monitor *monitor = recovery->monitor;
    uint32_t sources = redlock__monitor_voters(monitor, true), read = 0;
    int64_t since_ns = recovery->nodes[node].since_ns, number = 0;

    for (uint32_t i = 0; i < monitor->pool->node_count; i++) {
        const struct redlock__member *source = &monitor->members[i];

        if (!redlock__has_node(sources, i) || source->checked_ns < since_ns)
            continue;
        read |= redlock__node_bit(i);
        number = redlock__max(number, redlock__max(source->info.high_water, source->epoch.number));
    }
    if (!is_majority(monitor, read)) {
        /* A short-lived client would exit before the next periodic sample. */
        redlock__monitor_refresh(monitor, sources, since_ns, now_ns);
        return;
    }
    recovery->nodes[node].next_write_ns = redlock__after_ms(now_ns, REDLOCK__SAMPLE_PERIOD_MS);
    redlock__monitor_write_epoch(monitor, node, monitor->membership.group, number, now_ns);
}

void redlock__recovery_advance(struct redlock__recovery *recovery, int64_t now_ns)
{
    const struct redlock__monitor *monitor = recovery->monitor;

    for (uint32_t i = 0; i < monitor->pool->node_count && !monitor->membership.read_only; i++) {
        const struct redlock__member *member = &monitor->members[i];

        if (!redlock__has_node(redlock__monitor_voters(monitor, false), i) ||
            member->fencing != REDLOCK_FENCING_MISSING) {
            recovery->nodes[i].marker_id = 0;
            continue;
        }
        if (recovery->nodes[i].marker_id != member->marker.id) {
            recovery->nodes[i].marker_id = member->marker.id;
            recovery->nodes[i].since_ns = recovery->nodes[i].next_write_ns = now_ns;
        }
        if (now_ns >= recovery->nodes[i].next_write_ns)
            restore_node(recovery, i, now_ns);
    }
}

bool redlock__recovery_is_possible(const struct redlock__monitor *monitor)
{
    return is_majority(monitor, monitor->fenced);
}

bool redlock__recovery_needs_init(const struct redlock__monitor *monitor)
{
    uint32_t ready = redlock__pool_ready(monitor->pool), foreign = 0, may_have_state = 0;

    for (uint32_t i = 0; i < monitor->pool->node_count; i++) {
        const struct redlock__member *member = &monitor->members[i];

        if (member->fencing == REDLOCK_FENCING_FOREIGN)
            foreign |= redlock__node_bit(i);
        else if (member->info.epoch_text[0] != '\0' ||
                 redlock__server_info_should_retry(&member->info, REDLOCK__INFO_FENCE_STATE))
            may_have_state |= redlock__node_bit(i);
    }
    return meets_every_quorum(monitor, foreign & ready) ||
           ((may_have_state & ready) == 0 && redlock__monitor_has_quorum(monitor, ready));
}

/* Describe in `text` how a node's intact fencing state differs from what this client expects. */
static const char *explain_foreign_state(const struct redlock__membership *membership,
                                         const struct redlock__member *member,
                                         char text[REDLOCK_TEXT_LEN])
{
    struct redlock__epoch epoch;

    if (!redlock__epoch_parse(member->info.epoch_text, &epoch))
        return "the key " REDLOCK__HIGH_WATER_KEY
               " is malformed; delete it, unless a newer libredlock wrote it";
    if (epoch.node_count == membership->node_count && epoch.quorum == membership->quorum)
        return "its fencing state belongs to other nodes; correct the node list, or "
               "delete " REDLOCK__HIGH_WATER_KEY " if the node has left them";
    (void)snprintf(text, REDLOCK_TEXT_LEN,
                   "fencing was initialized for a quorum of %" PRIu32 " of %" PRIu32
                   " nodes, but this client uses %" PRIu32 " of %" PRIu32
                   "; use the same nodes and quorum, or another database if this application "
                   "shares no locks with the others",
                   epoch.quorum, epoch.node_count, membership->quorum, membership->node_count);
    return text;
}

const char *redlock__recovery_explain(const struct redlock__monitor *monitor, uint32_t node,
                                      char text[REDLOCK_TEXT_LEN])
{
    const struct redlock__member *member = &monitor->members[node];
    const struct redlock__info_error *read_error = &member->info.errors[REDLOCK__INFO_FENCE_STATE];
    const struct redlock__info_error *write_error = &member->info.epoch_write_error;

    if (read_error->refusal == REDLOCK_REFUSAL_WRONG_TYPE)
        return "its fencing state is not a sorted set; run DEL libredlock:epoch on this node";
    if (!member->info.known[REDLOCK__INFO_FENCE_STATE])
        return redlock__explain_error(text, read_error->refusal, read_error->text,
                                      FENCING_PERMISSIONS);
    if (member->marker_status == REDLOCK__MARKER_UNVERIFIED)
        return "restarted, and this user cannot check that it kept its fencing state; run redlock "
               "init as a user with +config|get";
    if (member->fencing == REDLOCK_FENCING_FOREIGN)
        return explain_foreign_state(&monitor->membership, member, text);
    if (write_error->text[0] != '\0')
        return redlock__explain_error(text, write_error->refusal, write_error->text,
                                      FENCING_PERMISSIONS);
    if (!monitor->membership.initialized)
        return "fencing is not initialized, or all nodes lost their data; run redlock init";
    if (!redlock__recovery_is_possible(monitor))
        return "its fencing state is lost and too few other nodes have theirs; if this persists "
               "and "
               "no server clock was set back, run redlock init --recover-fencing";
    return "its fencing state is lost and is being restored from the other nodes";
}
