/*
 * The state machine behind redlock_admin.h.
 *
 * The membership ID is derived from the nodes' run IDs, so concurrent initializations write the
 * same records. Every write is a compare-and-set, which preserves a record that another client
 * wrote in the meantime.
 *
 * Except in an explicit recovery, fencing is set up only if no node has fencing state. A flushed
 * node looks like a new one, so all nodes are read again after the last record has been written. A
 * later flush removes the record, and the node then refuses the new epoch.
 */
#include "membership/provision.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "util/arith.h"
#include "util/hash.h"

enum {
    MIN_WAIT_MS = 250 /* a node's record is written within a second after its quarantine */
};

static const char timed_out[] = "the node did not reply within the node timeout";
static const char in_quarantine[] = "the quarantine of the new node has not ended";

/* Return true if the mask `nodes` contains `node`. */
static bool has_node(uint32_t nodes, uint32_t node)
{
    return (nodes >> node & 1) != 0;
}

/* Set the vote and text that the admin call reports for the node. The text is copied. */
static void set_result(struct redlock__admin_call *call, uint32_t node, redlock_vote vote,
                       const char *text)
{
    call->results[node].vote = vote;
    (void)snprintf(call->results[node].text, sizeof call->results[node].text, "%s", text);
}

/* Report the server's error for a membership record write as the node's result, with a remedy if
 * known. */
static void report_write_error(struct redlock__admin_call *call, uint32_t node, const char *error)
{
    call->results[node].vote = REDLOCK_VOTE_ERROR;
    (void)redlock__explain_error(call->results[node].text, error,
                                 "+eval +set +get +del ~libredlock:*");
}

/* Return true if the admin call is `operation` (retire or replace) and names this node. */
static bool is_target(const struct redlock__admin_call *call,
                      enum redlock__admin_operation operation, uint32_t node)
{
    return call->config.operation == operation && call->config.node == node;
}

/* Return an ID for this set of nodes: the sum of the FNV-1a hashes of the run IDs, which is
 * independent of the node order. */
static uint64_t derive_membership_id(const struct redlock__provision *provision)
{
    uint64_t id = 0;

    for (uint32_t i = 0; i < provision->conns->node_count; i++)
        id += redlock__hash_text(provision->monitor->members[i].info.run_id);
    return id;
}

/* Build the membership record to store on the node: its run ID and durability, plus the shared
 * group ID, node count, quorum and maximum TTL. The shared fields come from the initialized nodes,
 * or from this client if there are none. */
static struct redlock__record make_record(const struct redlock__provision *provision, uint32_t node)
{
    const struct redlock__member *member = &provision->monitor->members[node];
    const struct redlock__server_info *info = &member->info;
    struct redlock__record record = provision->monitor->membership.record;

    if (!provision->monitor->membership.initialized)
        record = (struct redlock__record){.membership_id = derive_membership_id(provision),
                                          .node_count = provision->conns->node_count,
                                          .quorum = provision->monitor->membership.quorum,
                                          .max_ttl_ms = provision->monitor->membership.max_ttl_ms};
    record.member = node + 1;
    record.durable = info->known[REDLOCK__INFO_SETTINGS] && info->durable &&
                     !member->replicas_seen && info->second_offset == -1;
    record.second_offset = info->second_offset;
    memcpy(record.run_id, info->run_id, sizeof record.run_id);
    return record;
}

/* Queue reads of every connected node's clock, membership record and fencing state, and start their
 * timeout. The cached values may date from the handshake. */
static void read_nodes(struct redlock__provision *provision, struct redlock__admin_call *call,
                       int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(provision->conns);

    call->read_started_ns = now_ns;
    call->read_deadline_ns = redlock__conn_set_node_deadline(
        provision->conns, provision->monitor->membership.max_ttl_ms, now_ns);
    for (uint32_t i = 0; i < provision->conns->node_count; i++)
        if (has_node(ready, i)) {
            redlock__monitor_read_clock(provision->monitor, i, now_ns);
            (void)redlock__monitor_read_state(provision->monitor, i, now_ns);
        }
}

/* Return true if the node has answered the admin call's latest batch of state reads, which ends
 * with the fencing state. A transient error does not count, because it leaves a stale value. */
static bool has_replied(const struct redlock__provision *provision,
                        const struct redlock__admin_call *call, uint32_t node)
{
    return provision->monitor->members[node].info.high_water_sent_ns >= call->read_started_ns;
}

/* Return true if the node answered the admin call's latest fencing state read with an error. */
static bool has_refused_read(const struct redlock__provision *provision,
                             const struct redlock__admin_call *call, uint32_t node)
{
    const struct redlock__server_info *info = &provision->monitor->members[node].info;

    return info->fence_read_error[0] != '\0' &&
           info->fence_read_error_sent_ns >= call->read_started_ns;
}

/* Return true if a write to the node may have been dropped with its connection or has timed out. */
static bool may_lack_reply(const struct redlock__provision *provision,
                           const struct redlock__admin_call *call, uint32_t node)
{
    return has_node(call->disconnected, node) || provision->monitor->pending_requests[node] > 0;
}

/* Report why a request to the node had no reply: a connection failure, or else a timeout. */
static void report_missing_reply(const struct redlock__provision *provision,
                                 struct redlock__admin_call *call, uint32_t node)
{
    set_result(call, node, REDLOCK_VOTE_DOWN,
               has_node(call->disconnected, node)
                   ? redlock__conn_last_error(provision->conns->slots[node])
                   : timed_out);
}

/* Report why the node's state was not read: the server's error, or else a missing reply. */
static void report_failed_read(const struct redlock__provision *provision,
                               struct redlock__admin_call *call, uint32_t node)
{
    if (has_refused_read(provision, call, node))
        set_result(call, node, REDLOCK_VOTE_ERROR,
                   provision->monitor->members[node].info.fence_read_error);
    else
        report_missing_reply(provision, call, node);
}

/* Return true if every connected node has answered or dropped the admin call's state reads, or they
 * have timed out. Otherwise schedule a wake-up for the timeout. */
static bool read_is_complete(struct redlock__provision *provision,
                             const struct redlock__admin_call *call, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(provision->conns);

    for (uint32_t i = 0; i < provision->conns->node_count && now_ns < call->read_deadline_ns; i++)
        if (has_node(ready, i) && provision->monitor->pending_requests[i] > 0 &&
            !has_replied(provision, call, i) && !has_refused_read(provision, call, i)) {
            redlock__alarm_schedule(provision->alarm, call->read_deadline_ns);
            return false;
        }
    return true;
}

/* Return 0 if every node is usable for the admin call. Otherwise store per-node reasons and return
 * REDLOCK_ERR_MISCONFIGURED if a node is misconfigured, or else REDLOCK_NO_QUORUM (down, timed out,
 * unreadable or access denied). A node being replaced may have a conflicting membership record. */
static int check_nodes(struct redlock__provision *provision, struct redlock__admin_call *call)
{
    uint32_t ready = redlock__conn_set_ready(provision->conns);
    int rc = 0;

    for (uint32_t i = 0; i < provision->conns->node_count; i++) {
        const struct redlock__member *member = &provision->monitor->members[i];
        redlock_eligibility kind = provision->monitor->eligibility[i].kind;
        bool compatible = kind != REDLOCK_ELIGIBILITY_DUPLICATE &&
                          kind != REDLOCK_ELIGIBILITY_EVICTING &&
                          kind != REDLOCK_ELIGIBILITY_UNSUPPORTED &&
                          (kind != REDLOCK_ELIGIBILITY_CONFIG_MISMATCH ||
                           is_target(call, REDLOCK__REPLACE_NODE, i));

        /* The client keeps reconnecting to a replica, so its connection may not be ready. */
        if (kind == REDLOCK_ELIGIBILITY_REPLICA || (has_node(ready, i) && !compatible)) {
            set_result(call, i, REDLOCK_VOTE_INELIGIBLE, provision->monitor->eligibility[i].text);
            rc = REDLOCK_ERR_MISCONFIGURED;
        } else if (!has_node(ready, i)) {
            set_result(call, i, REDLOCK_VOTE_DOWN,
                       redlock__conn_set_down_reason(provision->conns->slots[i]));
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        } else if (!has_replied(provision, call, i)) {
            report_failed_read(provision, call, i);
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        } else if (member->info.record_write_denied) {
            report_write_error(call, i, member->info.record_write_error);
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        } else if (kind == REDLOCK_ELIGIBILITY_UNREADABLE) {
            set_result(call, i, REDLOCK_VOTE_ERROR, provision->monitor->eligibility[i].text);
            rc = rc == 0 ? REDLOCK_NO_QUORUM : rc;
        }
    }
    return rc;
}

/* Return 0 if the nodes are initialized, or the admin call initializes them with a maximum TTL.
 * Return REDLOCK_ERR_ARGUMENT if that TTL is missing, and REDLOCK_ERR_MISCONFIGURED for any other
 * operation. */
static int check_mode(const struct redlock__membership *membership,
                      const struct redlock__admin_call *call)
{
    if (membership->initialized)
        return 0;
    if (call->config.operation != REDLOCK__INITIALIZE_NODES)
        return REDLOCK_ERR_MISCONFIGURED;
    /* A default could be shorter than a lease that these nodes have lost. */
    return membership->strict ? 0 : REDLOCK_ERR_ARGUMENT;
}

/* Make the admin call return REDLOCK_PENDING, telling its caller to retry after at least `wait_ns`.
 * An earlier error takes precedence. Does not block. */
static void require_wait(struct redlock__admin_call *call, int64_t wait_ns)
{
    assert(wait_ns > 0);
    if (call->result != 0 && call->result != REDLOCK_PENDING)
        return;
    call->result = REDLOCK_PENDING;
    call->wait_ms = redlock__max(call->wait_ms, (wait_ns - 1) / REDLOCK__MS + 1);
}

/* Return true if the admin call takes the node out of service. A replacement is retired for its
 * quarantine. Otherwise it could vote too early, because it was in a node list before. */
static bool should_retire(const struct redlock__provision *provision,
                          const struct redlock__admin_call *call, uint32_t node)
{
    const struct redlock__member *member = &provision->monitor->members[node];

    return is_target(call, REDLOCK__RETIRE_NODE, node) ||
           (is_target(call, REDLOCK__REPLACE_NODE, node) && !call->config.assume_no_locks &&
            !redlock__member_is_retired(member));
}

/* Set the admin call's provisional result for the node. Return true if its membership record should
 * be written now, to initialize, replace or retire it. If locks that the node may have lost must
 * expire first, make the call return REDLOCK_PENDING. assume_no_locks skips that wait only in a first
 * initialization or for the node being replaced. If waiting will not help, make the call return
 * REDLOCK_ERR_MISCONFIGURED. */
static bool plan_node(const struct redlock__provision *provision, struct redlock__admin_call *call,
                      uint32_t node, int64_t now_ns)
{
    const struct redlock__member *member = &provision->monitor->members[node];
    struct redlock__eligibility eligibility =
        redlock__member_eligibility(member, &provision->monitor->membership, now_ns);
    int64_t quarantine_end_ns = redlock__add_saturating(
        member->observed_since_ns, provision->monitor->membership.quarantine_ns);

    set_result(call, node, REDLOCK_VOTE_OURS, eligibility.text);
    if (call->config.operation == REDLOCK__RETIRE_NODE)
        return call->config.node == node;
    if (should_retire(provision, call, node)) {
        set_result(call, node, REDLOCK_VOTE_INELIGIBLE, in_quarantine);
        require_wait(call, provision->monitor->membership.quarantine_ns);
        return true;
    }
    if (redlock__member_has_current_record(member) && member->mismatch[0] == '\0' &&
        !is_target(call, REDLOCK__REPLACE_NODE, node)) {
        if (eligibility.can_vote)
            set_result(call, node, REDLOCK_VOTE_OURS, "already initialized");
        return false;
    }
    if (!provision->monitor->membership.initialized ||
        is_target(call, REDLOCK__REPLACE_NODE, node)) {
        if (call->config.assume_no_locks || now_ns >= quarantine_end_ns)
            return true;
        set_result(call, node, REDLOCK_VOTE_INELIGIBLE, in_quarantine);
        require_wait(call, quarantine_end_ns - now_ns);
    } else if (eligibility.kind != REDLOCK_ELIGIBILITY_RETIRED) {
        call->results[node].vote = REDLOCK_VOTE_INELIGIBLE;
        if (eligibility.can_vote_at_ns == REDLOCK__NEVER) {
            call->result = REDLOCK_ERR_MISCONFIGURED;
            call->wait_ms = 0;
            return false;
        }
        /* Like any client, this one restores the record after the quarantine (monitor.c). */
        require_wait(call,
                     redlock__max(eligibility.can_vote_at_ns - now_ns, MIN_WAIT_MS * REDLOCK__MS));
    }
    return false;
}

/* Queue a compare-and-set of the node's membership record and add the node to call->records_sent.
 * If it cannot be queued, report the node as down and fail the admin call with
 * REDLOCK_NO_QUORUM. */
static void write_record(struct redlock__provision *provision, struct redlock__admin_call *call,
                         uint32_t node, const struct redlock__record *record, int64_t now_ns)
{
    /* On a node without a record, only the first-seen key reveals a flush since the quarantine. */
    const char *first_seen =
        call->config.assume_no_locks ? "" : provision->monitor->members[node].first_seen;
    /* A replacement has missed the tokens that its predecessor issued. */
    bool reset_fencing = is_target(call, REDLOCK__REPLACE_NODE, node) && !record->retired;

    if (redlock__monitor_write_record(provision->monitor, node, record, first_seen, reset_fencing,
                                      now_ns)) {
        call->records_sent |= UINT32_C(1) << node;
        return;
    }
    set_result(call, node, REDLOCK_VOTE_DOWN,
               redlock__conn_set_down_reason(provision->conns->slots[node]));
    call->result = REDLOCK_NO_QUORUM;
}

/* Return the nanoseconds left to wait for leases that exceed a lowered maximum TTL, or 0 if none
 * can be running. Once every node has the new maximum, start a timer of two quarantine periods,
 * which persists across admin calls. Until then, reset the timer and return a short retry delay. */
static int64_t time_old_leases(struct redlock__provision *provision, int64_t now_ns)
{
    const struct redlock__membership *membership = &provision->monitor->membership;
    /* A holder that was paused can extend its lease once more before it reads the new limit. */
    int64_t drain_ns =
        redlock__add_saturating(membership->quarantine_ns, membership->quarantine_ns);

    if (membership->recorded_ttl_ms <= membership->configured_max_ttl_ms)
        return 0;
    /* The wait starts only after the new limit has been read back from every node. */
    for (uint32_t i = 0; i < provision->conns->node_count; i++) {
        const struct redlock__record *record = &provision->monitor->members[i].record;

        if (!record->retired && record->max_ttl_ms > membership->configured_max_ttl_ms) {
            provision->old_leases_end_ns = 0;
            return MIN_WAIT_MS * REDLOCK__MS;
        }
    }
    if (provision->old_leases_end_ns == 0)
        provision->old_leases_end_ns = redlock__add_saturating(now_ns, drain_ns);
    return redlock__max(provision->old_leases_end_ns - now_ns, 0);
}

/* Return true if the node's membership record already has the new and previous maximum TTL that the
 * admin call writes. */
static bool has_new_max_ttl(const struct redlock__provision *provision,
                            const struct redlock__admin_call *call, uint32_t node)
{
    const struct redlock__member *member = &provision->monitor->members[node];

    return member->has_record &&
           member->record.max_ttl_ms == provision->monitor->membership.configured_max_ttl_ms &&
           member->record.previous_max_ttl_ms == call->previous_max_ttl_ms;
}

/* Queue a write of the client's maximum TTL to every membership record that lacks it, except on
 * retired nodes. While longer leases may be running, the call returns REDLOCK_PENDING and the
 * records keep the previous maximum, so an interrupted change never shortens a quarantine.
 * assume_no_locks skips that wait. */
static void change_max_ttl(struct redlock__provision *provision, struct redlock__admin_call *call,
                           int64_t now_ns)
{
    int64_t wait_ns = call->config.assume_no_locks ? 0 : time_old_leases(provision, now_ns);

    if (wait_ns > 0) {
        call->previous_max_ttl_ms = provision->monitor->membership.recorded_ttl_ms;
        require_wait(call, wait_ns);
    } else {
        provision->old_leases_end_ns = 0;
    }
    for (uint32_t i = 0; i < provision->conns->node_count; i++) {
        struct redlock__record record = provision->monitor->members[i].record;

        if (record.retired || has_new_max_ttl(provision, call, i))
            continue;
        record.max_ttl_ms = provision->monitor->membership.configured_max_ttl_ms;
        record.previous_max_ttl_ms = call->previous_max_ttl_ms;
        write_record(provision, call, i, &record, now_ns);
    }
}

/* Return the number above which new fencing tokens start: the maximum of all clocks, in
 * microseconds, and the highest token on each readable node. Return 0 if no clock is readable. */
static int64_t choose_epoch(const struct redlock__provision *provision)
{
    int64_t time_us = 0, high_water = 0;

    for (uint32_t i = 0; i < provision->conns->node_count; i++) {
        const struct redlock__server_info *info = &provision->monitor->members[i].info;

        if (info->known[REDLOCK__INFO_CLOCK])
            time_us = redlock__max(time_us, info->sample.server_us);
        if (info->known[REDLOCK__INFO_FENCE_STATE])
            high_water = redlock__max(high_water, info->high_water);
    }
    return time_us == 0 ? 0 : redlock__max(time_us, high_water);
}

/* Queue writes of a new starting number for fencing tokens to the voters that lack fencing state,
 * if fencing was never set up or the caller asked to recover lost fencing state. Write nothing
 * unless every node has replied. Set call->fence_error if the number is too large, or if a recovery
 * has no server time to start from. */
static void write_epochs(struct redlock__provision *provision, struct redlock__admin_call *call,
                         int64_t now_ns)
{
    struct redlock__epoch epoch = {.number = choose_epoch(provision)};

    assert(call->stage == REDLOCK__ADMIN_READING_AGAIN);
    assert(call->result == 0 && call->epochs_sent == 0);
    if (provision->monitor->membership.fencing_initialized &&
        call->config.operation != REDLOCK__RECOVER_FENCING)
        return;
    for (uint32_t i = 0; i < provision->conns->node_count; i++)
        if (!has_replied(provision, call, i))
            return; /* the node may have fencing state */
    if (epoch.number == 0) {
        /* Plain locks work without TIME, so this is an error only if fencing was requested. */
        if (call->config.operation == REDLOCK__RECOVER_FENCING)
            call->fence_error = "fencing starts from the server time, which no node has reported";
        return;
    }
    if (epoch.number >= REDLOCK__FENCE_MAX) {
        call->fence_error =
            "fencing tokens would exceed 2^52: correct any node clock that is past the year 2112";
        return;
    }
    for (uint32_t i = 0; i < provision->conns->node_count; i++) {
        const struct redlock__member *member = &provision->monitor->members[i];
        if (!provision->monitor->eligibility[i].can_vote ||
            !redlock__member_has_current_record(member) ||
            redlock__monitor_has_fencing_state(provision->monitor, i) ||
            !member->info.known[REDLOCK__INFO_FENCE_STATE])
            continue;
        memcpy(epoch.run_id, member->info.run_id, sizeof epoch.run_id);
        /* A write that cannot be queued fails the connection, which report_epochs() reports. */
        (void)redlock__monitor_write_epoch(provision->monitor, i, &epoch, now_ns);
        call->epochs_sent |= UINT32_C(1) << i;
    }
}

/* Queue the membership record writes that initialize, replace or retire nodes or change the maximum
 * TTL. Write nothing if any node is unusable, the operation is invalid, or a first initialization
 * must still wait for any node. Set the admin call's provisional results and decide whether fencing
 * is set up afterwards. */
static void write_records(struct redlock__provision *provision, struct redlock__admin_call *call,
                          int64_t now_ns)
{
    uint32_t writable = 0;

    call->result = check_nodes(provision, call);
    if (call->result == 0)
        call->result = check_mode(&provision->monitor->membership, call);
    if (call->result != 0)
        return;
    for (uint32_t i = 0; i < provision->conns->node_count; i++)
        if (plan_node(provision, call, i, now_ns))
            writable |= UINT32_C(1) << i;
    if (call->result == REDLOCK_ERR_MISCONFIGURED)
        return;
    if (call->result == REDLOCK_PENDING && !provision->monitor->membership.initialized)
        return; /* new nodes are initialized together */
    if (!provision->monitor->membership.initialized)
        call->new_id = derive_membership_id(provision);
    for (uint32_t i = 0; i < provision->conns->node_count; i++) {
        struct redlock__record record = make_record(provision, i);

        record.retired = should_retire(provision, call, i);
        /* A replacement joins last, because repeating the call would retire it again. */
        if (is_target(call, REDLOCK__REPLACE_NODE, i) && !record.retired && call->result != 0)
            continue;
        if (has_node(writable, i))
            write_record(provision, call, i, &record, now_ns);
    }
    if (call->result == 0 && call->config.operation == REDLOCK__CHANGE_MAX_TTL)
        change_max_ttl(provision, call, now_ns);
    call->set_up_fencing = call->result == 0 && call->config.operation != REDLOCK__RETIRE_NODE;
}

/* Give all nodes the call's new membership ID if only some of them accepted it. After every node
 * has lost its data, a running client may restore the previous ID while the call writes its own. */
static void unify_membership_ids(struct redlock__provision *provision,
                                 struct redlock__admin_call *call, int64_t now_ns)
{
    const struct redlock__member *members = provision->monitor->members;
    bool accepted = false;

    for (uint32_t i = 0; i < provision->conns->node_count; i++)
        accepted |= members[i].has_record && members[i].record.membership_id == call->new_id;
    for (uint32_t i = 0; accepted && i < provision->conns->node_count; i++) {
        struct redlock__record record = members[i].record;

        if (!members[i].has_record || record.membership_id == call->new_id ||
            record.node_count != provision->conns->node_count)
            continue;
        record.membership_id = call->new_id;
        write_record(provision, call, i, &record, now_ns);
    }
    call->set_up_fencing &= call->result == 0;
}

/* Add the outcome of fencing setup to the admin call's results. Fail the call if call->fence_error
 * is set or a write had no reply. A node that refused the write still serves plain locks, so a
 * refusal fails only an explicit recovery. */
static void report_epochs(struct redlock__provision *provision, struct redlock__admin_call *call)
{
    if (call->fence_error != NULL) {
        for (uint32_t i = 0; i < provision->conns->node_count; i++) {
            char error[REDLOCK_TEXT_LEN];

            (void)redlock__explain_error(
                error, provision->monitor->members[i].info.errors[REDLOCK__INFO_CLOCK],
                REDLOCK__FENCE_TIME_PERMISSION);
            set_result(call, i, REDLOCK_VOTE_ERROR, error[0] != '\0' ? error : call->fence_error);
        }
        call->result = REDLOCK_NO_QUORUM;
        return;
    }
    for (uint32_t i = 0; i < provision->conns->node_count; i++) {
        redlock_node_result *result = &call->results[i];
        bool has_state = redlock__monitor_has_fencing_state(provision->monitor, i);
        char text[REDLOCK_TEXT_LEN];

        if (!has_node(call->epochs_sent, i) || result->vote != REDLOCK_VOTE_OURS)
            continue;
        if (!has_state && may_lack_reply(provision, call, i)) {
            report_missing_reply(provision, call, i);
            call->result = REDLOCK_NO_QUORUM;
            continue;
        }
        if (call->config.operation != REDLOCK__RECOVER_FENCING)
            continue;
        if (has_state) {
            (void)snprintf(result->text, sizeof result->text,
                           "fencing tokens continue above %" PRId64,
                           provision->monitor->members[i].epoch.number);
            continue;
        }
        set_result(call, i, REDLOCK_VOTE_ERROR,
                   redlock__monitor_explain_fencing_error(provision->monitor, i, text));
        call->result = REDLOCK_NO_QUORUM;
    }
}

/* Set the final result of each node whose membership record was written. Fail the call if a write
 * was not confirmed, or if a node did not reply to the read that fencing setup needs. */
static void report_records(struct redlock__provision *provision, struct redlock__admin_call *call)
{
    for (uint32_t i = 0; i < provision->conns->node_count; i++) {
        const struct redlock__member *member = &provision->monitor->members[i];
        bool retire = is_target(call, REDLOCK__RETIRE_NODE, i);
        bool change = call->config.operation == REDLOCK__CHANGE_MAX_TTL;

        if (!has_node(call->records_sent, i))
            continue;
        if (member->info.record_write_error[0] != '\0')
            report_write_error(call, i, member->info.record_write_error);
        else if (redlock__conn_phase(provision->conns->slots[i]) != REDLOCK__CONN_READY)
            set_result(call, i, REDLOCK_VOTE_DOWN,
                       redlock__conn_set_down_reason(provision->conns->slots[i]));
        else if (call->results[i].vote == REDLOCK_VOTE_INELIGIBLE)
            continue; /* A replacement was retired. The next call checks its record. */
        else if (change && has_new_max_ttl(provision, call, i))
            set_result(call, i, REDLOCK_VOTE_OURS, "maximum TTL changed");
        else if (retire && redlock__member_is_retired(member))
            set_result(call, i, REDLOCK_VOTE_OURS, "retired");
        else if (!change && !retire && member->has_record &&
                 provision->monitor->eligibility[i].can_vote)
            set_result(call, i, REDLOCK_VOTE_OURS, "initialized");
        else if (has_node(call->disconnected, i))
            report_missing_reply(provision, call, i);
        else if (change)
            set_result(call, i, REDLOCK_VOTE_ERROR, "the node did not confirm the new maximum TTL");
        else
            set_result(call, i, REDLOCK_VOTE_INELIGIBLE, provision->monitor->eligibility[i].text);
        if (call->results[i].vote != REDLOCK_VOTE_OURS)
            call->result = REDLOCK_NO_QUORUM;
    }
    for (uint32_t i = 0; i < provision->conns->node_count && call->set_up_fencing; i++) {
        if (has_replied(provision, call, i) || call->results[i].vote != REDLOCK_VOTE_OURS)
            continue;
        report_failed_read(provision, call, i);
        call->result = REDLOCK_NO_QUORUM;
    }
}

/* Start the admin call's next stage (read the nodes, write membership records, read again, set up
 * fencing) and return true. Return false if it has to wait, or after storing the final results and
 * setting call->done. */
static bool advance_stage(struct redlock__provision *provision, struct redlock__admin_call *call,
                          int64_t now_ns)
{
    assert(!call->done);
    if (call->stage != REDLOCK__ADMIN_CONNECTING)
        call->disconnected |= ~redlock__conn_set_ready(provision->conns);
    switch (call->stage) {
    case REDLOCK__ADMIN_CONNECTING:
        if (now_ns < call->connect_deadline_ns &&
            redlock__monitor_pending_handshakes(provision->monitor, now_ns) != 0) {
            redlock__alarm_schedule(provision->alarm, call->connect_deadline_ns);
            return false;
        }
        read_nodes(provision, call, now_ns);
        break;
    case REDLOCK__ADMIN_READING:
        if (!read_is_complete(provision, call, now_ns))
            return false;
        write_records(provision, call, now_ns);
        break;
    case REDLOCK__ADMIN_WRITING_RECORDS:
        if ((call->records_sent & provision->monitor->records_pending) != 0)
            return false;
        if (call->new_id != 0)
            unify_membership_ids(provision, call, now_ns);
        if (call->set_up_fencing && call->records_sent != 0)
            read_nodes(provision, call, now_ns);
        break;
    case REDLOCK__ADMIN_READING_AGAIN:
        if (!read_is_complete(provision, call, now_ns))
            return false;
        if (call->set_up_fencing)
            write_epochs(provision, call, now_ns);
        break;
    case REDLOCK__ADMIN_WRITING_EPOCHS:
        if ((call->epochs_sent & provision->monitor->epochs_pending) != 0)
            return false;
        report_records(provision, call);
        report_epochs(provision, call);
        if (call->config.operation == REDLOCK__REPLACE_NODE && call->result == 0)
            provision->monitor->replacements &= ~(UINT32_C(1) << call->config.node);
        call->done = true;
        return false;
    }
    call->stage++;
    return true;
}

struct redlock__admin_call *redlock__provision_start(struct redlock__provision *provision,
                                                     const struct redlock__admin_config *config,
                                                     int64_t now_ns, int *rc)
{
    struct redlock__admin_call *call;

    *rc = provision->call != NULL ? REDLOCK_ERR_STATE : REDLOCK_ERR_MEMORY;
    if (provision->call != NULL)
        return NULL;
    call = calloc(1, sizeof *call + provision->conns->node_count * sizeof call->results[0]);
    if (call == NULL)
        return NULL;
    for (uint32_t i = 0; i < provision->conns->node_count; i++) {
        call->results[i].elapsed_us = -1;
        memcpy(call->results[i].address, provision->monitor->members[i].address,
               REDLOCK_ADDRESS_LEN);
    }
    redlock__conn_set_reconnect_now(provision->conns, now_ns);
    *rc = 0;
    call->config = *config;
    call->connect_deadline_ns =
        redlock__add_saturating(now_ns, provision->conns->connect_timeout_ns);
    provision->call = call;
    if (config->operation == REDLOCK__REPLACE_NODE)
        provision->monitor->replacements |= UINT32_C(1) << config->node;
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

    while (call != NULL && !call->done && advance_stage(provision, call, now_ns))
        continue;
}
