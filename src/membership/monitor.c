/*
 * Samples the nodes and applies the results to eligibility and leases.
 *
 * A sample reads the server info that can change. Samples are taken once a second while a lease is
 * held or a node is waiting to regain its vote, and with a round if the last one is a second old.
 * All nodes are sampled together, which distinguishes a local clock stall from a server clock jump.
 */
#include "membership/monitor.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lock/ticket.h"
#include "lock/validity.h"

enum {
    SAMPLE_PERIOD_MS = 1000,
    FIRST_SEEN_TTL_MS = 604800000, /* one week, in addition to the quarantine */
    STALL_WINDOW_MS = 5000,        /* jumps this close together may be one local clock stall */
};

bool redlock__monitor_init(struct redlock__monitor *monitor,
                           const struct redlock__membership *settings)
{
    assert(settings->node_count == monitor->conns->node_count);
    monitor->membership = *settings;
    monitor->next_sample_ns = monitor->next_update_ns = REDLOCK__NEVER;
    monitor->members = calloc(monitor->conns->node_count, sizeof monitor->members[0]);
    monitor->eligibility = calloc(monitor->conns->node_count, sizeof monitor->eligibility[0]);
    if (monitor->members == NULL || monitor->eligibility == NULL)
        return false;
    for (uint32_t i = 0; i < monitor->conns->node_count; i++) {
        redlock__member_init(&monitor->members[i], i + 1,
                             redlock__conn_address(monitor->conns->slots[i]));
        monitor->node_ppm[i] = settings->drift_ppm;
    }
    redlock__membership_update(&monitor->membership, monitor->members, 0);
    return true;
}

void redlock__monitor_destroy(struct redlock__monitor *monitor)
{
    free(monitor->members);
    free(monitor->eligibility);
}

/* Return the mask that contains only `node`. */
static uint32_t node_bit(uint32_t node)
{
    assert(node < REDLOCK_MAX_NODES);
    return UINT32_C(1) << node;
}

/* Queue a monitoring request with the per-node timeout and count it as pending. Always free
 * `bytes`. Return false if the node is a proxy that lacks the command, or is not connected
 * afterwards: a full queue or a lack of memory fails the connection. */
static bool send_request(struct redlock__monitor *monitor, uint32_t node,
                         enum redlock__command command, struct redlock__bytes *bytes,
                         int64_t now_ns)
{
    struct redlock__tag tag = {.command = command};
    int64_t deadline_ns =
        redlock__conn_set_node_deadline(monitor->conns, monitor->membership.max_ttl_ms, now_ns);
    struct redlock__conn *conn = monitor->conns->slots[node];
    bool supported = redlock__conn_supports(conn, command);
    bool sent = supported &&
                redlock__conn_set_request(monitor->conns, node, &tag, bytes, deadline_ns, now_ns);

    /* A skipped read could hide a flush or a clock jump. The next handshake reads everything. */
    if (supported && !sent && redlock__conn_phase(conn) == REDLOCK__CONN_READY)
        redlock__conn_fail(conn, "out of memory", now_ns);
    redlock__bytes_free(bytes);
    monitor->pending_requests[node] += sent;
    return sent;
}

/* If no record proves that the node kept its locks, queue the script that creates or reads the key
 * in which all clients share the start of its quarantine. The script also stores any clock jump.
 * Until the first reply, a node that cannot vote counts as still in its handshake. */
static void request_first_seen(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];
    int64_t ttl_ms = FIRST_SEEN_TTL_MS + monitor->membership.quarantine_ns / REDLOCK__MS;
    /* Until the client has read a record from a voter, only this key reveals a flush. */
    bool lacks_record = monitor->eligibility[node].can_vote && member->first_seen[0] != '\0';
    struct redlock__bytes bytes;

    if ((lacks_record || redlock__member_needs_observation(member, &monitor->membership, now_ns)) &&
        send_request(monitor, node, REDLOCK__CMD_FIRST_SEEN,
                     redlock__encode_first_seen(&bytes, member->info.run_id, ttl_ms,
                                                member->clock_jump_server_us),
                     now_ns) &&
        member->first_seen[0] == '\0' && !monitor->eligibility[node].can_vote)
        member->first_seen_pending = true;
}

/* Queue a command without arguments that reads server info. Return false if it was not queued. */
static bool request_info(struct redlock__monitor *monitor, uint32_t node,
                         enum redlock__command command, int64_t now_ns)
{
    struct redlock__bytes bytes;

    return send_request(monitor, node, command, redlock__encode_info_query(&bytes, command),
                        now_ns);
}

bool redlock__monitor_awaits_version(const struct redlock__monitor *monitor, uint32_t node)
{
    return redlock__conn_supports(monitor->conns->slots[node], REDLOCK__CMD_INFO_SERVER) &&
           redlock__server_info_should_retry(&monitor->members[node].info, REDLOCK__INFO_SERVER);
}

/* Queue reads of the node's clock, membership record, role and eviction policy. Where needed, also
 * read its quarantine start, AOF settings, fencing state and identity. */
static void sample_node(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    const struct redlock__member *member = &monitor->members[node];

    monitor->sampled_ns[node] = now_ns;
    redlock__monitor_read_clock(monitor, node, now_ns);
    (void)request_info(monitor, node, REDLOCK__CMD_READ_RECORD, now_ns);
    (void)request_info(monitor, node, REDLOCK__CMD_INFO_REPLICATION, now_ns);
    (void)request_info(monitor, node, REDLOCK__CMD_INFO_MEMORY, now_ns);
    request_first_seen(monitor, node, now_ns);
    if (member->record.durable || member->info.durable ||
        redlock__server_info_should_retry(&member->info, REDLOCK__INFO_SETTINGS))
        (void)request_info(monitor, node, REDLOCK__CMD_SETTINGS, now_ns);
    /* Another client may have restored lost fencing state. */
    if (monitor->recovering_fencing ||
        redlock__server_info_should_retry(&member->info, REDLOCK__INFO_FENCE_STATE))
        (void)request_info(monitor, node, REDLOCK__CMD_FENCE_STATE, now_ns);
    /* Last, because its reply completes the handshake and uses the replies above. */
    if (!member->info.known[REDLOCK__INFO_SERVER])
        (void)request_info(monitor, node, REDLOCK__CMD_INFO_SERVER, now_ns);
}

/* Queue clock and server info queries on every connected node that has no monitoring request
 * pending or is in the mask `forced`. */
static void sample_nodes(struct redlock__monitor *monitor, uint32_t forced, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);

    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        if ((ready & node_bit(i)) != 0 &&
            (monitor->pending_requests[i] == 0 || (forced & node_bit(i)) != 0))
            sample_node(monitor, i, now_ns);
}

bool redlock__monitor_write_record(struct redlock__monitor *monitor, uint32_t node,
                                   const struct redlock__record *record, const char *first_seen,
                                   bool reset_fencing, int64_t now_ns)
{
    const struct redlock__server_info *info = &monitor->members[node].info;
    char text[REDLOCK__RECORD_LEN];
    struct redlock__bytes bytes;

    redlock__record_format(record, text);
    if (!send_request(monitor, node, REDLOCK__CMD_WRITE_RECORD,
                      redlock__encode_write_record(&bytes, info->run_id, info->record_text,
                                                   first_seen, text, reset_fencing),
                      now_ns))
        return false;
    monitor->records_pending |= node_bit(node);
    return true;
}

void redlock__monitor_schedule_sample(struct redlock__monitor *monitor, int64_t now_ns)
{
    if (monitor->next_sample_ns == REDLOCK__NEVER)
        monitor->next_sample_ns = redlock__add_saturating(now_ns, SAMPLE_PERIOD_MS * REDLOCK__MS);
    redlock__alarm_schedule(monitor->alarm, monitor->next_sample_ns);
}

/* Withdraw the node's vote from every lease after a restart or flush, and mark its lock keys as
 * unconfirmed, unless it kept its data. A lease that is left without a quorum is lost. */
static void handle_data_loss(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    struct redlock__lease *lease;

    if (redlock__member_kept_data(&monitor->members[node], &monitor->membership))
        return;
    for (uint32_t k = 0; (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++) {
        if (lease->claim != NULL)
            redlock__claim_handle_data_loss(lease->claim, node);
        redlock__lease_handle_data_loss(lease, node, &monitor->leases->random, now_ns);
        redlock__lease_table_schedule(monitor->leases, lease);
    }
}

/* Move the node's expiry time by_ns earlier in every lease. This may shorten or end leases. */
static void shorten_votes(struct redlock__monitor *monitor, uint32_t node, int64_t by_ns,
                          int64_t now_ns)
{
    struct redlock__lease *lease;

    for (uint32_t k = 0; (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++) {
        redlock__lease_handle_clock_jump(lease, node, by_ns, now_ns);
        redlock__lease_table_schedule(monitor->leases, lease);
    }
}

/* Set the node's drift allowance to the larger of the configured and the measured drift, capped at
 * REDLOCK_MAX_DRIFT_PPM. If the drift exceeds the previous allowance, move the node's expiry time
 * earlier in every lease, which may end leases. */
static void update_drift_allowance(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    uint32_t ppm = redlock__drift_proven_ppm(&monitor->members[node].clock);
    uint32_t previous = monitor->node_ppm[node];
    struct redlock__lease *lease;

    if (ppm < monitor->membership.drift_ppm)
        ppm = monitor->membership.drift_ppm;
    monitor->node_ppm[node] = ppm > REDLOCK_MAX_DRIFT_PPM ? REDLOCK_MAX_DRIFT_PPM : ppm;
    for (uint32_t k = 0;
         ppm > previous && (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++) {
        int64_t ttl_ms = redlock__lease_longest_ttl_ms(lease);
        int64_t extra_ms = redlock__drift_ms(ttl_ms, ppm) - redlock__drift_ms(ttl_ms, previous);

        redlock__lease_handle_clock_jump(lease, node, redlock__ms_to_ns(extra_ms), now_ns);
        redlock__lease_table_schedule(monitor->leases, lease);
    }
}

/* Restore the votes that nodes lost through recent clock jumps if all connected nodes have replied
 * to TIME and appear to have jumped equally, which means that the local clock stalled. Leases stay
 * shortened. */
static void handle_local_clock_stall(struct redlock__monitor *monitor, int64_t now_ns)
{
    int64_t recent_ns = redlock__ms_to_ns(STALL_WINDOW_MS);

    if (monitor->times_pending != 0 ||
        !redlock__membership_local_clock_stalled(&monitor->membership, monitor->members,
                                                 redlock__conn_set_ready(monitor->conns), recent_ns,
                                                 now_ns))
        return;
    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        if (now_ns - monitor->members[i].clock_jump_ns <= recent_ns)
            redlock__member_clear_clock_jump(&monitor->members[i]);
}

/* Process the node's latest TIME reply, update its drift allowance and log any jump. After a
 * forward jump or faster drift, move the node's expiry time earlier in every lease. If a maximum
 * TTL is set, a forward jump also suspends the node's vote and is stored on a quarantined node for
 * other clients. Equal jumps on all nodes indicate a local clock stall and lift their
 * suspensions. */
static void handle_clock_sample(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];

    if (redlock__drift_add_sample(&member->clock, &member->info.sample)) {
        if (member->clock.jump_min_ns > 0) {
            redlock__member_record_clock_jump(member, now_ns);
            request_first_seen(monitor, node, now_ns); /* record the jump for other clients */
            shorten_votes(monitor, node, member->clock.jump_max_ns, now_ns);
        }
        redlock__log_write(monitor->log, REDLOCK_LOG_WARNING, member->address, "its clock jumped");
    }
    update_drift_allowance(monitor, node, now_ns);
    handle_local_clock_stall(monitor, now_ns);
}

bool redlock__monitor_has_fencing_state(const struct redlock__monitor *monitor, uint32_t node)
{
    return redlock__member_has_fencing_state(&monitor->members[node]);
}

const char *redlock__monitor_explain_fencing_error(const struct redlock__monitor *monitor,
                                                   uint32_t node, char text[REDLOCK_TEXT_LEN])
{
    const struct redlock__server_info *info = &monitor->members[node].info;
    uint32_t sources = 0;

    if (!monitor->membership.initialized)
        return "fencing needs initialized nodes: run 'redlock init --max-ttl DURATION'";
    if (!info->known[REDLOCK__INFO_FENCE_STATE])
        return redlock__explain_error(text, info->errors[REDLOCK__INFO_FENCE_STATE],
                                      "+eval +zadd +zscore +zrange ~libredlock:*");
    if (!monitor->membership.fencing_initialized && !info->known[REDLOCK__INFO_CLOCK])
        return redlock__explain_error(text, info->errors[REDLOCK__INFO_CLOCK],
                                      REDLOCK__FENCE_TIME_PERMISSION);
    if (!monitor->membership.fencing_initialized)
        return "fencing is not initialized: run 'redlock init'";
    if (info->recover_error[0] != '\0')
        return redlock__explain_error(text, info->recover_error,
                                      "+eval +zadd +zrange +get +set +del ~libredlock:*");
    if (info->record_write_error[0] != '\0' &&
        !redlock__member_has_current_record(&monitor->members[node]))
        return redlock__explain_error(text, info->record_write_error,
                                      "+eval +get +set +del ~libredlock:*");
    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        sources += i != node && redlock__monitor_has_fencing_state(monitor, i);
    if (sources < redlock__membership_recovery_sources(&monitor->membership))
        return "its fencing state is lost and too few other nodes have theirs; if this persists, "
               "run redlock init --recover-fencing";
    return "its fencing state is lost and is being restored from the other nodes";
}

bool redlock__monitor_read_state(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    /* The record is read first, so that a flushed node is quarantined before its missing epoch
     * can start a recovery. */
    bool record_sent = request_info(monitor, node, REDLOCK__CMD_READ_RECORD, now_ns);

    request_first_seen(monitor, node, now_ns);
    return request_info(monitor, node, REDLOCK__CMD_FENCE_STATE, now_ns) || record_sent;
}

void redlock__monitor_recheck_state(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    if ((monitor->rechecks_pending & node_bit(node)) == 0 &&
        redlock__monitor_read_state(monitor, node, now_ns))
        monitor->rechecks_pending |= node_bit(node);
}

void redlock__monitor_read_clock(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    if (request_info(monitor, node, REDLOCK__CMD_TIME, now_ns))
        monitor->times_pending |= node_bit(node);
}

bool redlock__monitor_write_epoch(struct redlock__monitor *monitor, uint32_t node,
                                  const struct redlock__epoch *epoch, int64_t now_ns)
{
    const struct redlock__server_info *info = &monitor->members[node].info;
    char text[REDLOCK__EPOCH_LEN];
    struct redlock__bytes bytes;

    redlock__epoch_format(epoch, text);
    if (!send_request(monitor, node, REDLOCK__CMD_FENCE_RECOVER,
                      redlock__encode_fence_recover(&bytes, info->epoch_text, text, epoch->number,
                                                    info->record_text),
                      now_ns))
        return false;
    monitor->epochs_pending |= node_bit(node);
    return true;
}

/* Read the high-water mark of each node in the mask `ready` whose last read is too old to restore
 * the fencing state of `node`. A short-lived client would exit before the next periodic sample. */
static void read_recovery_sources(struct redlock__monitor *monitor, uint32_t node, uint32_t ready,
                                  int64_t now_ns)
{
    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        if ((ready & node_bit(i)) != 0 &&
            redlock__member_is_unread_source(&monitor->members[i], &monitor->members[node]))
            redlock__monitor_recheck_state(monitor, i, now_ns);
}

/* Queue writes that restore the fencing token state of voting nodes in the mask `ready` that have
 * lost it, at most once a second per node. Do nothing if fencing was never set up. Return true if
 * polling is needed because a node awaits a retry, its membership record or the other nodes'
 * highest tokens. */
static bool restore_epochs(struct redlock__monitor *monitor, uint32_t ready, int64_t now_ns)
{
    bool waiting = false;

    for (uint32_t i = 0; i < monitor->conns->node_count; i++) {
        const struct redlock__member *member = &monitor->members[i];
        struct redlock__epoch epoch;

        if ((ready & node_bit(i)) == 0 || member->voter_since_ns == REDLOCK__NEVER ||
            (monitor->epochs_pending & node_bit(i)) != 0 ||
            !monitor->membership.fencing_initialized || redlock__member_has_fencing_state(member))
            continue;
        if (now_ns < monitor->next_epoch_write_ns[i]) {
            waiting = true;
        } else if (redlock__member_needs_epoch(monitor->members, i, &monitor->membership,
                                               ready & ~monitor->replacements, &epoch)) {
            monitor->next_epoch_write_ns[i] =
                redlock__add_saturating(now_ns, SAMPLE_PERIOD_MS * REDLOCK__MS);
            (void)redlock__monitor_write_epoch(monitor, i, &epoch, now_ns);
        } else if (!member->info.recover_denied) {
            read_recovery_sources(monitor, i, ready, now_ns);
            waiting = true;
        }
    }
    return waiting;
}

/* Return true if `kind` means that the node list or a server's configuration must be corrected. */
static bool is_misconfigured(redlock_eligibility kind)
{
    return kind == REDLOCK_ELIGIBILITY_REPLICA || kind == REDLOCK_ELIGIBILITY_DUPLICATE ||
           kind == REDLOCK_ELIGIBILITY_CONFIG_MISMATCH || kind == REDLOCK_ELIGIBILITY_EVICTING ||
           kind == REDLOCK_ELIGIBILITY_UNSUPPORTED;
}

/* Return true if a connected node must be polled even on an idle client, because it is unreadable,
 * misconfigured, no longer durable or being observed after a possible data loss. */
static bool needs_samples(const struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    redlock_eligibility kind = monitor->eligibility[node].kind;

    return kind == REDLOCK_ELIGIBILITY_UNREADABLE || is_misconfigured(kind) ||
           redlock__member_lost_durability(&monitor->members[node]) ||
           redlock__member_needs_observation(&monitor->members[node], &monitor->membership, now_ns);
}

/* Store the verdict on whether the node can vote. Log the reason if its kind has changed and the
 * node is connected (`ready`). */
static void set_eligibility(struct redlock__monitor *monitor, uint32_t node,
                            const struct redlock__eligibility *current, bool ready)
{
    struct redlock__eligibility *previous = &monitor->eligibility[node];
    bool changed = previous->kind != current->kind;

    *previous = *current;
    if (changed && ready)
        redlock__log_write(monitor->log,
                           current->kind == REDLOCK_ELIGIBILITY_CAN_VOTE ? REDLOCK_LOG_INFO
                           : is_misconfigured(current->kind)             ? REDLOCK_LOG_ERROR
                                                                         : REDLOCK_LOG_WARNING,
                           monitor->members[node].address, current->text);
}

/* Schedule the next check of which nodes can vote no later than the end of the quarantine in
 * `eligibility`, if any. If the time is up but no reply has confirmed it yet, check again in a
 * second. */
static void schedule_quarantine_end(struct redlock__monitor *monitor,
                                    const struct redlock__eligibility *eligibility, int64_t now_ns)
{
    int64_t end_ns = eligibility->can_vote_at_ns;

    if (eligibility->kind == REDLOCK_ELIGIBILITY_QUARANTINED &&
        end_ns <= redlock__add_saturating(now_ns, 1))
        end_ns = redlock__add_saturating(now_ns, SAMPLE_PERIOD_MS * REDLOCK__MS);
    if ((eligibility->kind == REDLOCK_ELIGIBILITY_CLOCK_JUMP ||
         eligibility->kind == REDLOCK_ELIGIBILITY_QUARANTINED) &&
        end_ns > now_ns)
        monitor->next_update_ns = redlock__min(monitor->next_update_ns, end_ns);
}

/* Remove `nodes` from every lease that counts them or awaits their grants. A lease that is left
 * without a quorum is lost. */
static void withdraw_votes(struct redlock__monitor *monitor, uint32_t nodes, int64_t now_ns)
{
    struct redlock__lease *lease;

    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        for (uint32_t k = 0; (nodes & node_bit(i)) != 0 &&
                             (lease = redlock__lease_table_at(monitor->leases, k)) != NULL;
             k++)
            if (((lease->counted | lease->awaited) & node_bit(i)) != 0) {
                redlock__lease_handle_data_loss(lease, i, &monitor->leases->random, now_ns);
                redlock__lease_table_schedule(monitor->leases, lease);
            }
}

/* Queue a rewrite of a voting node's membership record if it is missing, predates a restart or
 * wrongly says durable. Try at most once a second, and not while a write is pending. */
static void restore_record(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];
    struct redlock__record record;

    if ((monitor->records_pending & node_bit(node)) != 0 ||
        now_ns < monitor->next_record_write_ns[node] ||
        !redlock__member_needs_record(member, &monitor->membership, now_ns, &record))
        return;
    /* The compare-and-set may fail, so allow time for a new sample before retrying. */
    monitor->next_record_write_ns[node] =
        redlock__add_saturating(now_ns, SAMPLE_PERIOD_MS * REDLOCK__MS);
    (void)redlock__monitor_write_record(
        monitor, node, &record, member->quarantine_waived ? "" : member->first_seen, false, now_ns);
}

/* Log a warning once if the nodes store a maximum TTL but the client's options set none. Restart
 * protection then depends on data that the nodes can lose. */
static void warn_about_missing_max_ttl(struct redlock__monitor *monitor)
{
    char text[REDLOCK__LOG_LEN];

    if (!monitor->membership.strict || monitor->membership.configured_max_ttl_ms != 0 ||
        monitor->max_ttl_warned)
        return;
    monitor->max_ttl_warned = true;
    (void)snprintf(text, sizeof text,
                   "following the initialized nodes; for the full guarantee, set max_ttl_ms "
                   "(--max-ttl) to %" PRId64 " ms on this client",
                   monitor->membership.max_ttl_ms);
    redlock__log_write(monitor->log, REDLOCK_LOG_WARNING, "strict mode", text);
}

/* Warn once per node if it votes although it may evict locks. */
static void warn_about_eviction(struct redlock__monitor *monitor, uint32_t node)
{
    const struct redlock__member *member = &monitor->members[node];
    char text[REDLOCK__LOG_LEN];

    if (member->info.eviction_policy[0] == '\0' || !monitor->eligibility[node].can_vote ||
        (monitor->eviction_warned & node_bit(node)) != 0)
        return;
    monitor->eviction_warned |= node_bit(node);
    (void)snprintf(text, sizeof text,
                   "maxmemory-policy %s may evict locks when memory is full; set noeviction",
                   member->info.eviction_policy);
    redlock__log_write(monitor->log, REDLOCK_LOG_WARNING, member->address, text);
}

void redlock__monitor_update(struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);
    uint32_t eligible = 0, misconfigured = 0, lost_durability = 0, demoted = 0;
    bool was_strict = monitor->membership.strict, sampling = false;

    redlock__membership_update(&monitor->membership, monitor->members, ready);
    warn_about_missing_max_ttl(monitor);
    monitor->next_update_ns = REDLOCK__NEVER;
    for (uint32_t i = 0; i < monitor->conns->node_count; i++) {
        struct redlock__member *member = &monitor->members[i];
        struct redlock__eligibility eligibility =
            redlock__member_eligibility(member, &monitor->membership, now_ns);
        bool is_ready = (ready & node_bit(i)) != 0;

        eligible |= eligibility.can_vote ? node_bit(i) : 0;
        if (!eligibility.can_vote)
            member->voter_since_ns = REDLOCK__NEVER;
        else if (member->voter_since_ns == REDLOCK__NEVER)
            member->voter_since_ns = now_ns;
        misconfigured |= is_misconfigured(eligibility.kind) && is_ready ? node_bit(i) : 0;
        if (eligibility.kind == REDLOCK_ELIGIBILITY_REPLICA && member->was_primary)
            demoted |= node_bit(i);
        lost_durability |=
            redlock__member_lost_durability(member) && !eligibility.can_vote ? node_bit(i) : 0;
        set_eligibility(monitor, i, &eligibility, is_ready);
        warn_about_eviction(monitor, i);
        schedule_quarantine_end(monitor, &eligibility, now_ns);
        if (!is_ready)
            continue;
        sampling = sampling || needs_samples(monitor, i, now_ns);
        if (monitor->membership.strict &&
            !was_strict) /* Its handshake did not start the quarantine. */
            request_first_seen(monitor, i, now_ns);
        restore_record(monitor, i, now_ns);
    }
    redlock__alarm_schedule(monitor->alarm, monitor->next_update_ns);
    /* A demoted primary is a failover in progress, not a mistake in the node list. */
    monitor->misconfigured = (misconfigured & ~demoted) != 0;
    if ((misconfigured | lost_durability) != 0)
        withdraw_votes(monitor, misconfigured | lost_durability, now_ns);
    if ((eligible & ~monitor->eligible) != 0)
        redlock__lease_table_schedule_waiting(monitor->leases);
    assert((eligible & (misconfigured | lost_durability)) == 0);
    monitor->eligible = eligible;
    monitor->recovering_fencing = restore_epochs(monitor, ready, now_ns);
    if (sampling || monitor->recovering_fencing)
        redlock__monitor_schedule_sample(monitor, now_ns);
}

void redlock__monitor_handle_handshake(struct redlock__monitor *monitor, uint32_t node,
                                       int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];
    const struct redlock__server_info *info =
        redlock__conn_server_info(monitor->conns->slots[node]);

    monitor->next_record_write_ns[node] = monitor->next_epoch_write_ns[node] = INT64_MIN;
    monitor->rechecks_pending &= ~node_bit(node);
    if (redlock__member_handle_handshake(member, info, now_ns))
        handle_data_loss(monitor, node, now_ns);
    /* The replies may have waited in the network or in the socket of a paused process. */
    monitor->sampled_ns[node] = info->known[REDLOCK__INFO_RECORD] ? info->record_sent_ns : now_ns;
    if (info->known[REDLOCK__INFO_CLOCK])
        handle_clock_sample(monitor, node, now_ns);
    redlock__monitor_update(monitor, now_ns);
    request_first_seen(monitor, node, now_ns);
}

void redlock__monitor_handle_event(struct redlock__monitor *monitor, uint32_t node,
                                   const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];
    enum redlock__command command = event->tag.command;
    const struct redlock__server_info *info =
        redlock__conn_server_info(monitor->conns->slots[node]);

    assert(node < monitor->conns->node_count);
    if (command == REDLOCK__CMD_TIME)
        monitor->times_pending &= ~node_bit(node);
    if (command == REDLOCK__CMD_WRITE_RECORD)
        monitor->records_pending &= ~node_bit(node);
    if (command == REDLOCK__CMD_FENCE_RECOVER)
        monitor->epochs_pending &= ~node_bit(node);
    if (event->result == REDLOCK__RESULT_TIMEOUT)
        return;
    monitor->pending_requests[node] -= monitor->pending_requests[node] > 0;
    if (event->result == REDLOCK__RESULT_DROPPED) {
        member->first_seen_pending = false;
        return;
    }
    if (command == REDLOCK__CMD_FENCE_STATE)
        monitor->rechecks_pending &= ~node_bit(node);
    if (redlock__member_handle_reply(member, command, info, now_ns)) {
        handle_data_loss(monitor, node, now_ns);
        redlock__monitor_recheck_state(monitor, node,
                                       now_ns); /* the fencing state may be lost too */
    }
    if (command == REDLOCK__CMD_TIME && info->known[REDLOCK__INFO_CLOCK])
        handle_clock_sample(monitor, node, now_ns);
    redlock__monitor_update(monitor, now_ns);
    if (redlock__member_needs_handshake(member))
        redlock__conn_fail(monitor->conns->slots[node],
                           "reconnecting to check whether the node kept its data", now_ns);
    if (command == REDLOCK__CMD_FIRST_SEEN ||
        redlock__info_kind_of(command) == REDLOCK__INFO_FENCE_STATE)
        redlock__lease_table_schedule_waiting(monitor->leases);
}

void redlock__monitor_sample_if_overdue(struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t overdue = 0;

    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        if (redlock__add_saturating(monitor->sampled_ns[i], SAMPLE_PERIOD_MS * REDLOCK__MS) <=
            now_ns)
            overdue |= node_bit(i);
    /* An old sample that is still unanswered may have been executed before a flush. */
    if ((overdue & redlock__conn_set_ready(monitor->conns)) != 0)
        sample_nodes(monitor, overdue, now_ns);
}

/* Return true if periodic polling of the nodes must continue: a lease is held, or a node is waiting
 * to regain its vote or fencing state. */
static bool should_keep_sampling(const struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);
    const struct redlock__lease *lease;

    if (monitor->recovering_fencing)
        return true;
    for (uint32_t k = 0; (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++)
        if (lease->deadline_ns != 0)
            return true;
    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        if ((ready & node_bit(i)) != 0 && needs_samples(monitor, i, now_ns))
            return true;
    return false;
}

void redlock__monitor_handle_deadline(struct redlock__monitor *monitor, int64_t now_ns)
{
    if (now_ns >= monitor->next_update_ns)
        redlock__monitor_update(monitor, now_ns);
    redlock__alarm_schedule(monitor->alarm, monitor->next_update_ns);
    if (now_ns >= monitor->next_sample_ns) {
        monitor->next_sample_ns = REDLOCK__NEVER;
        if (should_keep_sampling(monitor, now_ns)) {
            sample_nodes(monitor, 0, now_ns);
            redlock__monitor_schedule_sample(monitor, now_ns);
        }
    }
    redlock__alarm_schedule(monitor->alarm, monitor->next_sample_ns);
}

void redlock__monitor_describe_membership(const struct redlock__monitor *monitor,
                                          redlock_membership *membership)
{
    membership->initialized = monitor->membership.initialized;
    membership->quorum = monitor->membership.quorum;
    membership->node_max_ttl_ms = monitor->membership.recorded_ttl_ms;
    membership->max_ttl_ms = monitor->membership.strict ? monitor->membership.max_ttl_ms : 0;
    membership->quarantine_ms = monitor->membership.quarantine_ns / REDLOCK__MS;
}

/* Return the midpoint of a nanosecond interval, in microseconds. */
static int64_t midpoint_us(int64_t min_ns, int64_t max_ns)
{
    return (min_ns / 2 + max_ns / 2) / 1000;
}

/* Fill the clock offset, jump and drift in *health. Unknown bounds and ages are set to -1. */
static void describe_clock(const struct redlock__drift *clock, redlock_node_health *health,
                           int64_t now_ns)
{
    health->offset_bound_us = health->rate_bound_ppm = -1;
    health->clock_jump_age_ms = -1;
    if (clock->samples > 0) {
        health->offset_us = midpoint_us(clock->last.min_ns, clock->last.max_ns);
        health->offset_bound_us = (clock->last.max_ns - clock->last.min_ns) / 2000 + 1;
    }
    if (clock->jump_detected_ns != 0) {
        health->clock_jump_us = midpoint_us(clock->jump_min_ns, clock->jump_max_ns);
        health->clock_jump_age_ms = (now_ns - clock->jump_detected_ns) / REDLOCK__MS;
    }
    if (clock->has_rate) {
        health->rate_ppm = clock->slowest_ppm / 2 + clock->fastest_ppm / 2;
        health->rate_bound_ppm = (clock->fastest_ppm - clock->slowest_ppm) / 2 + 2;
    }
}

void redlock__monitor_describe_node(const struct redlock__monitor *monitor, uint32_t node,
                                    redlock_node_health *health, int64_t now_ns)
{
    const struct redlock__member *member = &monitor->members[node];
    const struct redlock__server_info *info = &member->info;
    struct redlock__eligibility eligibility =
        redlock__member_eligibility(member, &monitor->membership, now_ns);

    memset(health, 0, sizeof *health);
    health->eligibility = eligibility.kind;
    health->can_vote = eligibility.can_vote;
    health->can_vote_in_ms = -1;
    if (eligibility.can_vote_at_ns != REDLOCK__NEVER)
        health->can_vote_in_ms =
            (redlock__max(eligibility.can_vote_at_ns, now_ns) - now_ns + REDLOCK__MS - 1) /
            REDLOCK__MS;
    memcpy(health->eligibility_text, eligibility.text, sizeof health->eligibility_text);
    memcpy(health->run_id, info->run_id, sizeof health->run_id);
    memcpy(health->server, info->server, sizeof health->server);
    memcpy(health->eviction_policy, info->eviction_policy, sizeof health->eviction_policy);
    health->durable = info->known[REDLOCK__INFO_SETTINGS] ? redlock__member_is_durable(member) : -1;
    health->replicas = info->known[REDLOCK__INFO_REPLICATION]
                           ? (int)redlock__min(redlock__max(info->replicas, -1), INT32_MAX)
                           : -1;
    describe_clock(&member->clock, health, now_ns);
}

uint32_t redlock__monitor_voters(const struct redlock__monitor *monitor)
{
    return monitor->conns->summary.ready & monitor->eligible;
}

uint32_t redlock__monitor_retired_nodes(const struct redlock__monitor *monitor)
{
    uint32_t retired = 0;

    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        if (redlock__member_is_retired(&monitor->members[i]))
            retired |= node_bit(i);
    return retired;
}

bool redlock__monitor_may_be_retired(const struct redlock__monitor *monitor, uint32_t node)
{
    const struct redlock__member *member = &monitor->members[node];

    return redlock__member_is_retired(member) ||
           (monitor->membership.strict && !member->info.known[REDLOCK__INFO_RECORD]);
}

void redlock__monitor_reconnect_for_quorum(struct redlock__monitor *monitor, uint32_t nodes,
                                           int64_t now_ns)
{
    if (redlock__count_nodes(redlock__conn_set_ready(monitor->conns) & nodes) <
        monitor->membership.quorum)
        redlock__conn_set_reconnect_now(monitor->conns, now_ns);
}

/* Return true if the node is connecting, due to reconnect, in its handshake, or waiting for the
 * first read of its stored quarantine start time. */
static bool handshake_is_pending(const struct redlock__monitor *monitor, uint32_t node,
                                 int64_t now_ns)
{
    switch (redlock__conn_phase(monitor->conns->slots[node])) {
    case REDLOCK__CONN_READY:
        return monitor->members[node].first_seen_pending;
    case REDLOCK__CONN_DOWN:
        /* Wait only for a reconnect that is due, not for the old socket to be closed. */
        return redlock__conn_retry_due(monitor->conns->slots[node], now_ns);
    case REDLOCK__CONN_CONNECTING:
    case REDLOCK__CONN_HANDSHAKE:
        break;
    }
    return true;
}

uint32_t redlock__monitor_pending_handshakes(const struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t pending = 0;

    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        if (handshake_is_pending(monitor, i, now_ns))
            pending |= node_bit(i);
    return pending;
}

void redlock__monitor_check_other_owner_ttl(struct redlock__monitor *monitor, uint32_t node,
                                            const struct redlock__reply *reply)
{
    if (reply->vote != REDLOCK_VOTE_OTHER_OWNER ||
        reply->value <= monitor->membership.longest_ttl_ms || monitor->long_ttl_warned ||
        !monitor->membership.strict)
        return;
    monitor->long_ttl_warned = true;
    redlock__log_write(monitor->log, REDLOCK_LOG_WARNING,
                       redlock__conn_address(monitor->conns->slots[node]),
                       "another client's TTL is longer than max_ttl_ms, so its lock can outlast "
                       "a quarantine; set the same maximum TTL on every client");
}

bool redlock__monitor_supports_fencing(const struct redlock__monitor *monitor)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);

    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        if ((ready >> i & 1) != 0 && monitor->members[i].has_epoch)
            return monitor->membership.strict;
    return redlock__count_nodes(ready) < monitor->membership.quorum; /* too few to tell */
}

uint32_t redlock__monitor_acquire_voters(const struct redlock__monitor *monitor, bool fence)
{
    uint32_t eligible = redlock__monitor_voters(monitor);

    for (uint32_t i = 0; fence && i < monitor->conns->node_count; i++)
        if (!redlock__monitor_has_fencing_state(monitor, i))
            eligible &= ~node_bit(i);
    return eligible;
}

uint32_t redlock__monitor_young_nodes(const struct redlock__monitor *monitor, int64_t ttl_ms,
                                      int64_t now_ns)
{
    uint32_t young = 0;

    if (monitor->membership.strict)
        return 0;
    for (uint32_t i = 0; i < monitor->conns->node_count; i++)
        if (redlock__member_is_young(&monitor->members[i], ttl_ms, now_ns))
            young |= node_bit(i);
    return young;
}

uint32_t redlock__monitor_restarted_nodes(const struct redlock__monitor *monitor,
                                          const struct redlock__lease *lease)
{
    uint32_t restarted = 0;

    for (uint32_t i = 0; i < monitor->conns->node_count; i++) {
        const struct redlock__member *member = &monitor->members[i];
        uint32_t run = redlock__ticket_run(member->info.run_id);

        if (run != 0 && lease->imported_runs[i] != 0 && run != lease->imported_runs[i] &&
            !redlock__member_kept_data(member, &monitor->membership))
            restarted |= node_bit(i);
    }
    return restarted & redlock__conn_set_ready(monitor->conns);
}
