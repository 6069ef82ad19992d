/*
 * The state machine behind redlock_initialize_nodes().
 *
 * The monitor creates the markers, as it does for any strict client. This module starts fencing,
 * and may backdate the markers. A node that has lost its data looks like a new one, so both writes
 * depend on the fencing state of all nodes. That state is read after the markers, and the writes
 * apply only under those markers. A later loss of data therefore makes them fail.
 */
#include "membership/provision.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "membership/recovery.h"
#include "redlock_admin.h"
#include "util/arith.h"

enum {
    MIN_WAIT_MS = 250 /* allows for the few round trips of a fencing recovery */
};

/* Store the node's result, and make `rc` the call's result unless that is more serious. */
static void set_result(struct redlock__admin_call *call, uint32_t node, int rc, redlock_vote vote,
                       const char *text)
{
    _Static_assert(REDLOCK_ERR_MISCONFIGURED < REDLOCK_NO_QUORUM &&
                       REDLOCK_NO_QUORUM < REDLOCK_PENDING,
                   "more serious results must be lower");
    call->result = rc < call->result ? rc : call->result;
    call->results[node].vote = vote;
    (void)snprintf(call->results[node].text, sizeof call->results[node].text, "%s", text);
}

/* Fail the call if the node did not complete the stage, or if waiting cannot make it usable. */
static void check_node(const struct redlock__provision *provision, struct redlock__admin_call *call,
                       uint32_t node)
{
    const struct redlock__eligibility *eligibility = &provision->monitor->eligibility[node];
    redlock_fencing_state fencing = provision->monitor->members[node].fencing;
    const struct redlock__conn *conn = provision->pool->conns[node];
    bool reconnected = redlock__conn_phase(conn) == REDLOCK__CONN_READY;
    char text[REDLOCK_TEXT_LEN];

    /* The client keeps reconnecting to a replica, so its connection may not be ready. */
    if (redlock__has_node(call->disconnected, node) &&
        eligibility->kind != REDLOCK_ELIGIBILITY_REPLICA)
        set_result(call, node, REDLOCK_NO_QUORUM, REDLOCK_VOTE_DOWN,
                   reconnected ? redlock__conn_last_error(conn) : redlock__pool_down_reason(conn));
    else if (eligibility->kind == REDLOCK_ELIGIBILITY_UNREADABLE)
        set_result(call, node, REDLOCK_NO_QUORUM, REDLOCK_VOTE_ERROR, eligibility->text);
    else if (eligibility->can_vote_at_ns == REDLOCK__NEVER)
        set_result(call, node, REDLOCK_ERR_MISCONFIGURED, REDLOCK_VOTE_INELIGIBLE,
                   eligibility->text);
    else if (redlock__has_node(call->awaited, node))
        set_result(call, node, REDLOCK_NO_QUORUM, REDLOCK_VOTE_TIMEOUT,
                   "the node did not reply within the node timeout");
    else if (fencing == REDLOCK_FENCING_UNKNOWN)
        set_result(call, node, REDLOCK_NO_QUORUM, REDLOCK_VOTE_ERROR,
                   redlock__recovery_explain(provision->monitor, node, text));
    else if (fencing == REDLOCK_FENCING_FOREIGN)
        set_result(call, node, REDLOCK_ERR_MISCONFIGURED, REDLOCK_VOTE_INELIGIBLE,
                   redlock__recovery_explain(provision->monitor, node, text));
}

/* Store the final result of a node that has passed check_node(). */
static void report_node(const struct redlock__provision *provision,
                        struct redlock__admin_call *call, uint32_t node, int64_t now_ns)
{
    const struct redlock__monitor *monitor = provision->monitor;
    const struct redlock__member *member = &monitor->members[node];
    const struct redlock__eligibility *eligibility = &monitor->eligibility[node];
    bool missing = member->fencing == REDLOCK_FENCING_MISSING;
    char text[REDLOCK_TEXT_LEN];
    const char *reason = redlock__recovery_explain(monitor, node, text);

    /* Nothing is written during a quarantine, so an error from before it may be out of date. */
    if (missing && member->info.epoch_write_error.text[0] != '\0' &&
        (eligibility->can_vote || call->skip_quarantine))
        set_result(call, node, REDLOCK_NO_QUORUM, REDLOCK_VOTE_ERROR, reason);
    else if (missing && !call->starts_fencing && !redlock__recovery_is_possible(monitor))
        set_result(call, node, REDLOCK_ERR_MISCONFIGURED, REDLOCK_VOTE_INELIGIBLE, reason);
    else if (missing || !eligibility->can_vote)
        set_result(call, node, REDLOCK_PENDING, REDLOCK_VOTE_INELIGIBLE,
                   eligibility->can_vote ? reason : eligibility->text);
    else
        set_result(call, node, REDLOCK_OK, REDLOCK_VOTE_OURS, "ready");
    call->wait_ms =
        redlock__max(call->wait_ms, redlock__remaining_ms(eligibility->can_vote_at_ns, now_ns) + 1);
}

/* Return true if every node still has the marker that was read before the fencing state. */
static bool has_same_markers(const struct redlock__provision *provision,
                             const struct redlock__admin_call *call)
{
    for (uint32_t i = 0; i < provision->pool->node_count; i++)
        if (call->marker_ids[i] == 0 ||
            provision->monitor->members[i].intact.id != call->marker_ids[i])
            return false;
    return true;
}

/* Return the group for new fencing state. Concurrent calls agree on it, and it changes whenever a
 * node loses data. */
static uint64_t derive_group(const struct redlock__provision *provision,
                             const struct redlock__admin_call *call)
{
    uint64_t group = 0;

    for (uint32_t i = 0; i < provision->pool->node_count; i++)
        group += call->marker_ids[i];
    return group;
}

/* Return true if no node has fencing state, other than from an interrupted call for `group`. */
static bool is_first_initialization(const struct redlock__monitor *monitor, uint64_t group)
{
    for (uint32_t i = 0; i < monitor->pool->node_count; i++)
        if (monitor->members[i].info.epoch_text[0] != '\0' &&
            monitor->members[i].epoch.group != group)
            return false;
    return true;
}

/* Return the number above which new tokens start: the maximum of all clocks, in microseconds, and
 * of all high-water marks. */
static int64_t choose_base(const struct redlock__monitor *monitor)
{
    int64_t base = 0;

    for (uint32_t i = 0; i < monitor->pool->node_count; i++) {
        const struct redlock__server_info *info = &monitor->members[i].info;

        base = redlock__max(base, redlock__max(info->marker_clock.server_us, info->high_water));
    }
    return base;
}

/* Give fencing state to the nodes that lack it, if this is the first initialization or a manual
 * recovery, and their quarantine has ended or is skipped. */
static void write_epochs(struct redlock__provision *provision, struct redlock__admin_call *call,
                         int64_t now_ns)
{
    struct redlock__monitor *monitor = provision->monitor;
    uint64_t group = derive_group(provision, call);
    int64_t base = choose_base(monitor);

    call->starts_fencing =
        (call->flags & REDLOCK_RECOVER_FENCING) != 0 || is_first_initialization(monitor, group);
    call->skip_quarantine =
        (call->flags & REDLOCK_ASSUME_NO_LOCKS) != 0 && !monitor->membership.initialized;
    if (!call->starts_fencing || !(call->all_voted || call->skip_quarantine) ||
        !has_same_markers(provision, call))
        return;
    if (monitor->fenced != 0)
        group = monitor->membership.group;
    for (uint32_t i = 0; i < provision->pool->node_count; i++) {
        if (monitor->members[i].fencing != REDLOCK_FENCING_MISSING)
            continue;
        if (base < REDLOCK__FENCE_MAX)
            redlock__monitor_write_epoch(monitor, i, group, base, now_ns);
        else
            set_result(call, i, REDLOCK_ERR_MISCONFIGURED, REDLOCK_VOTE_ERROR,
                       "fencing tokens would exceed 2^52: correct any node clock that is past the "
                       "year 2112");
    }
}

/* End the first quarantine. This comes last, because only the fencing state keeps a repeated call
 * from skipping a later quarantine too. */
static void backdate_markers(struct redlock__provision *provision,
                             const struct redlock__admin_call *call, int64_t now_ns)
{
    struct redlock__monitor *monitor = provision->monitor;

    if (!call->skip_quarantine || monitor->fenced != provision->pool->all_nodes ||
        !has_same_markers(provision, call))
        return;
    for (uint32_t i = 0; i < provision->pool->node_count; i++) {
        struct redlock__marker marker = monitor->members[i].marker;

        marker.since_us = 0;
        redlock__monitor_write_marker(monitor, i, &marker, now_ns);
    }
}

/* Return true if the stage's handshakes or requests have ended or timed out. */
static bool is_stage_over(struct redlock__provision *provision, struct redlock__admin_call *call,
                          int64_t now_ns)
{
    uint32_t ready = redlock__pool_ready(provision->pool);
    bool waiting;

    if (call->stage == REDLOCK__ADMIN_CONNECTING) {
        waiting = now_ns < redlock__monitor_handshake_deadline(
                               provision->monitor, ready, provision->pool->all_nodes,
                               REDLOCK__NEVER, call->deadline_ns, now_ns);
        call->disconnected = ~ready;
    } else {
        call->awaited &= redlock__monitor_pending_nodes(provision->monitor);
        waiting = call->awaited != 0 && now_ns < call->deadline_ns;
        call->disconnected |= ~ready;
    }
    if (!waiting)
        return true;
    redlock__alarm_schedule(provision->alarm, call->deadline_ns);
    return false;
}

/* Queue the requests of the next stage, or store the final results. */
static void start_next_stage(struct redlock__provision *provision, struct redlock__admin_call *call,
                             int64_t now_ns)
{
    struct redlock__monitor *monitor = provision->monitor;
    int64_t ttl_ms = monitor->membership.max_ttl_ms;

    call->deadline_ns = redlock__pool_node_deadline(provision->pool, ttl_ms, now_ns);
    call->awaited = provision->pool->all_nodes;
    switch (call->stage++) {
    case REDLOCK__ADMIN_CONNECTING:
        redlock__monitor_refresh(monitor, call->awaited, REDLOCK__NEVER, now_ns);
        /* The sample may be followed by a write of the marker. */
        call->deadline_ns = redlock__pool_node_deadline(provision->pool, ttl_ms, call->deadline_ns);
        break;
    case REDLOCK__ADMIN_READING_MARKERS:
        for (uint32_t i = 0; i < provision->pool->node_count; i++)
            call->marker_ids[i] = monitor->members[i].intact.id;
        call->all_voted = monitor->eligible == provision->pool->all_nodes;
        redlock__monitor_refresh(monitor, call->awaited, REDLOCK__NEVER, now_ns);
        break;
    case REDLOCK__ADMIN_READING_EPOCHS:
        write_epochs(provision, call, now_ns);
        break;
    case REDLOCK__ADMIN_WRITING_EPOCHS:
        backdate_markers(provision, call, now_ns);
        break;
    case REDLOCK__ADMIN_BACKDATING:
        for (uint32_t i = 0; i < provision->pool->node_count; i++)
            report_node(provision, call, i, now_ns);
        call->done = true;
        break;
    }
}

struct redlock__admin_call *redlock__provision_start(struct redlock__provision *provision,
                                                     unsigned flags, int64_t now_ns, int *rc)
{
    struct redlock__admin_call *call;

    assert(provision->monitor->membership.strict);
    *rc = provision->call != NULL ? REDLOCK_ERR_STATE : REDLOCK_ERR_MEMORY;
    if (provision->call != NULL)
        return NULL;
    call = calloc(1, sizeof *call + provision->pool->node_count * sizeof call->results[0]);
    if (call == NULL)
        return NULL;
    for (uint32_t i = 0; i < provision->pool->node_count; i++) {
        call->results[i].elapsed_us = -1;
        memcpy(call->results[i].address, provision->monitor->members[i].address,
               REDLOCK_ADDRESS_LEN);
    }
    redlock__pool_reconnect_now(provision->pool, now_ns);
    *rc = 0;
    call->flags = flags;
    call->wait_ms = MIN_WAIT_MS;
    call->deadline_ns = redlock__add_saturating(now_ns, provision->pool->connect_timeout_ns);
    provision->call = call;
    redlock__monitor_update(provision->monitor, now_ns);
    redlock__provision_advance(provision, now_ns);
    return call;
}

void redlock__provision_finish(struct redlock__provision *provision,
                               struct redlock__admin_call *call)
{
    if (provision->call == call)
        provision->call = NULL;
    free(call);
}

void redlock__provision_advance(struct redlock__provision *provision, int64_t now_ns)
{
    struct redlock__admin_call *call = provision->call;

    while (call != NULL && !call->done && is_stage_over(provision, call, now_ns)) {
        for (uint32_t i = 0;
             i < provision->pool->node_count && call->stage != REDLOCK__ADMIN_CONNECTING; i++)
            check_node(provision, call, i);
        if (call->result == REDLOCK_OK)
            start_next_stage(provision, call, now_ns);
        else
            call->done = true;
    }
}
