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

#include "lock/token.h"
#include "lock/validity.h"

enum {
    SAMPLE_PERIOD_MS = 1000,
    FIRST_SEEN_TTL_MS = 604800000, /* one week, in addition to the quarantine */
    STALL_WINDOW_MS = 5000,        /* jumps this close together may be one local clock stall */
};

bool redlock__monitor_init(struct redlock__monitor *monitor,
                           const struct redlock__membership *settings)
{
    assert(settings->n == monitor->conns->n);
    monitor->fleet = *settings;
    monitor->sample_ns = monitor->standing_ns = REDLOCK__NEVER;
    monitor->members = calloc(monitor->conns->n, sizeof monitor->members[0]);
    monitor->standings = calloc(monitor->conns->n, sizeof monitor->standings[0]);
    if (monitor->members == NULL || monitor->standings == NULL)
        return false;
    for (uint32_t i = 0; i < monitor->conns->n; i++) {
        redlock__member_init(&monitor->members[i], i + 1,
                             redlock__conn_address(monitor->conns->nodes[i]));
        monitor->node_ppm[i] = settings->drift_ppm;
    }
    redlock__membership_update(&monitor->fleet, monitor->members, 0);
    return true;
}

void redlock__monitor_destroy(struct redlock__monitor *monitor)
{
    free(monitor->members);
    free(monitor->standings);
}

/* Return the mask that contains only `node`. */
static uint32_t node_bit(uint32_t node)
{
    assert(node < REDLOCK_MAX_NODES);
    return UINT32_C(1) << node;
}

/* Queue a monitoring request to the node and free `bytes`. Return false if it was not queued. */
static bool send_request(struct redlock__monitor *monitor, uint32_t node,
                         enum redlock__command command, struct redlock__bytes *bytes,
                         int64_t now_ns)
{
    struct redlock__tag tag = {.command = command};
    int64_t deadline_ns =
        redlock__conn_set_node_deadline(monitor->conns, monitor->fleet.max_ttl_ms, now_ns);
    bool sent = bytes->len != 0 && redlock__conn_supports(monitor->conns->nodes[node], command) &&
                redlock__conn_set_request(monitor->conns, node, &tag, bytes, deadline_ns, now_ns);

    redlock__bytes_free(bytes);
    monitor->probes[node] += sent;
    return sent;
}

/* Queue the script that creates or reads the first-seen key, if the node's quarantine needs
 * timing. */
static void request_first_seen(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];
    int64_t ttl_ms = FIRST_SEEN_TTL_MS + monitor->fleet.guard_ns / REDLOCK__MS;
    struct redlock__bytes bytes;

    if (redlock__member_on_probation(member, &monitor->fleet, now_ns) &&
        send_request(monitor, node, REDLOCK__CMD_SEEN,
                     redlock__encode_seen(&bytes, member->facts.run_id, ttl_ms, member->stepped_us),
                     now_ns) &&
        member->seen[0] == '\0' && !monitor->standings[node].counts)
        member->seen_owed = true;
}

/* Queue a command without arguments that reads server info. Return false if it was not queued. */
static bool request_info(struct redlock__monitor *monitor, uint32_t node,
                         enum redlock__command command, int64_t now_ns)
{
    struct redlock__bytes bytes;

    return send_request(monitor, node, command, redlock__encode_fact(&bytes, command), now_ns);
}

/* Return true if the last attempt to read `kind` failed and another attempt may succeed. */
static bool should_retry(const struct redlock__server_info *info, enum redlock__info_kind kind)
{
    return !info->given[kind] && !redlock__error_is_permanent(info->refusal[kind]);
}

/* Request the server info that can change, and any that the handshake failed to read. */
static void sample_node(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    const struct redlock__member *member = &monitor->members[node];

    monitor->sampled_ns[node] = now_ns;
    redlock__monitor_read_clock(monitor, node, now_ns);
    (void)request_info(monitor, node, REDLOCK__CMD_MARKER, now_ns);
    (void)request_info(monitor, node, REDLOCK__CMD_INFO_REPLICATION, now_ns);
    (void)request_info(monitor, node, REDLOCK__CMD_INFO_MEMORY, now_ns);
    request_first_seen(monitor, node, now_ns);
    if (member->marker.durable || member->facts.durable ||
        should_retry(&member->facts, REDLOCK__FACT_SETTINGS))
        (void)request_info(monitor, node, REDLOCK__CMD_SETTINGS, now_ns);
    /* Another client may have restored lost fencing state. */
    if (monitor->oblivion || should_retry(&member->facts, REDLOCK__FACT_FLOOR))
        (void)request_info(monitor, node, REDLOCK__CMD_FLOOR, now_ns);
    /* Last, because its reply completes the handshake and uses the replies above. */
    if (!member->facts.given[REDLOCK__FACT_SERVER])
        (void)request_info(monitor, node, REDLOCK__CMD_INFO_SERVER, now_ns);
}

/* Sample every connected node that has replied to its previous sample or is in `forced`. */
static void sample_nodes(struct redlock__monitor *monitor, uint32_t forced, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);

    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if ((ready & node_bit(i)) != 0 && (monitor->probes[i] == 0 || (forced & node_bit(i)) != 0))
            sample_node(monitor, i, now_ns);
}

bool redlock__monitor_mark(struct redlock__monitor *monitor, uint32_t node,
                           const struct redlock__record *record, const char *first_seen,
                           int64_t now_ns)
{
    const struct redlock__server_info *info = &monitor->members[node].facts;
    char text[REDLOCK__RECORD_LEN];
    struct redlock__bytes bytes;

    redlock__record_format(record, text);
    if (!send_request(
            monitor, node, REDLOCK__CMD_MARK,
            redlock__encode_mark(&bytes, info->run_id, info->marker_text, first_seen, text),
            now_ns))
        return false;
    monitor->marks_owed |= node_bit(node);
    return true;
}

void redlock__monitor_hold(struct redlock__monitor *monitor, int64_t now_ns)
{
    if (monitor->sample_ns == REDLOCK__NEVER)
        monitor->sample_ns = redlock__add(now_ns, SAMPLE_PERIOD_MS * REDLOCK__MS);
    redlock__alarm_schedule(monitor->alarm, monitor->sample_ns);
}

/* Withdraw the node's vote from every lease after a restart or flush, unless it kept its data. */
static void handle_data_loss(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    struct redlock__lease *lease;

    if (redlock__member_kept_data(&monitor->members[node], &monitor->fleet))
        return;
    for (uint32_t k = 0; (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++) {
        if (lease->grant != NULL)
            redlock__claim_forgotten(lease->grant, node);
        redlock__lease_forgotten(lease, node, &monitor->leases->random, now_ns);
        redlock__lease_table_schedule(monitor->leases, lease);
    }
}

/* Make the node's vote expire by_ns earlier in every lease. */
static void shorten_votes(struct redlock__monitor *monitor, uint32_t node, int64_t by_ns,
                          int64_t now_ns)
{
    struct redlock__lease *lease;

    for (uint32_t k = 0; (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++) {
        redlock__lease_stepped(lease, node, by_ns, now_ns);
        redlock__lease_table_schedule(monitor->leases, lease);
    }
}

/* Set the node's drift allowance to the larger of the configured and the measured drift. If it has
 * grown, shorten the node's vote in every lease accordingly. */
static void update_drift_allowance(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    uint32_t ppm = redlock__drift_proven_ppm(&monitor->members[node].clock);
    uint32_t previous = monitor->node_ppm[node];
    struct redlock__lease *lease;

    if (ppm < monitor->fleet.drift_ppm)
        ppm = monitor->fleet.drift_ppm;
    monitor->node_ppm[node] = ppm > REDLOCK_MAX_DRIFT_PPM ? REDLOCK_MAX_DRIFT_PPM : ppm;
    for (uint32_t k = 0;
         ppm > previous && (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++) {
        int64_t ttl_ms = redlock__lease_longest_ttl_ms(lease);
        int64_t extra_ms = redlock__drift_ms(ttl_ms, ppm) - redlock__drift_ms(ttl_ms, previous);

        redlock__lease_stepped(lease, node, redlock__ms_to_ns(extra_ms), now_ns);
        redlock__lease_table_schedule(monitor->leases, lease);
    }
}

/* Cancel recent clock jump quarantines if all nodes have replied and appear to have jumped equally,
 * which means that the local clock stalled. Leases stay shortened. */
static void handle_local_clock_stall(struct redlock__monitor *monitor, int64_t now_ns)
{
    int64_t recent_ns = redlock__ms_to_ns(STALL_WINDOW_MS);

    if (monitor->times_owed != 0 || !redlock__membership_local_clock_stalled(
                                        &monitor->fleet, monitor->members,
                                        redlock__conn_set_ready(monitor->conns), recent_ns, now_ns))
        return;
    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if (now_ns - monitor->members[i].barred_since_ns <= recent_ns)
            redlock__member_unbar(&monitor->members[i]);
}

/* Process the node's latest TIME reply and update its drift allowance. After a forward jump,
 * shorten its vote in every lease and, in strict mode, quarantine it. */
static void handle_clock_sample(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];

    if (redlock__drift_add_sample(&member->clock, &member->facts.sample)) {
        if (member->clock.step_least_ns > 0) {
            redlock__member_bar(member, now_ns);
            request_first_seen(monitor, node, now_ns); /* record the jump for other clients */
            shorten_votes(monitor, node, member->clock.step_most_ns, now_ns);
        }
        redlock__log_write(monitor->log, REDLOCK_LOG_WARNING, member->address, "its clock jumped");
    }
    update_drift_allowance(monitor, node, now_ns);
    handle_local_clock_stall(monitor, now_ns);
}

bool redlock__monitor_remembers(const struct redlock__monitor *monitor, uint32_t node)
{
    return redlock__member_remembers(&monitor->members[node]);
}

const char *redlock__monitor_oblivion(const struct redlock__monitor *monitor, uint32_t node,
                                      char text[REDLOCK_TEXT_LEN])
{
    const struct redlock__server_info *info = &monitor->members[node].facts;
    uint32_t sources = 0;

    if (!monitor->fleet.marked)
        return "fencing needs initialized nodes: run 'redlock init --max-ttl DURATION'";
    if (!info->given[REDLOCK__FACT_FLOOR])
        return redlock__explain_error(text, info->refusal[REDLOCK__FACT_FLOOR],
                                      "+eval +zadd +zscore +zrange ~libredlock:*");
    if (!monitor->fleet.based && !info->given[REDLOCK__FACT_CLOCK])
        return redlock__explain_error(text, info->refusal[REDLOCK__FACT_CLOCK],
                                      REDLOCK__FENCE_TIME_PERMISSION);
    if (!monitor->fleet.based)
        return "fencing is not initialized: run 'redlock init'";
    if (info->recover_error[0] != '\0')
        return redlock__explain_error(text, info->recover_error,
                                      "+eval +zadd +zrange +get +set +del ~libredlock:*");
    if (info->mark_error[0] != '\0' && !redlock__member_is_marked(&monitor->members[node]))
        return redlock__explain_error(text, info->mark_error, "+eval +get +set +del ~libredlock:*");
    for (uint32_t i = 0; i < monitor->conns->n; i++)
        sources += i != node && redlock__monitor_remembers(monitor, i);
    if (sources < monitor->fleet.quorum)
        return "its fencing state is lost and too few other nodes have theirs; if this persists, "
               "run "
               "redlock init --recover-fencing";
    return "its fencing state is lost and is being restored from the other nodes";
}

bool redlock__monitor_reread(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    /* The record is read first, so that a flushed node is quarantined before its missing epoch
     * can start a recovery. */
    bool record_sent = request_info(monitor, node, REDLOCK__CMD_MARKER, now_ns);
    bool fencing_sent = request_info(monitor, node, REDLOCK__CMD_FLOOR, now_ns);

    return record_sent || fencing_sent;
}

void redlock__monitor_doubt(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    if ((monitor->doubted & node_bit(node)) == 0 && redlock__monitor_reread(monitor, node, now_ns))
        monitor->doubted |= node_bit(node);
}

void redlock__monitor_read_clock(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    if (request_info(monitor, node, REDLOCK__CMD_TIME, now_ns))
        monitor->times_owed |= node_bit(node);
}

bool redlock__monitor_base(struct redlock__monitor *monitor, uint32_t node,
                           const struct redlock__epoch *epoch, int64_t now_ns)
{
    const struct redlock__server_info *info = &monitor->members[node].facts;
    char text[REDLOCK__EPOCH_LEN];
    struct redlock__bytes bytes;

    redlock__epoch_format(epoch, text);
    if (!send_request(monitor, node, REDLOCK__CMD_RECOVER,
                      redlock__encode_recover(&bytes, info->base_text, text, epoch->number,
                                              info->marker_text),
                      now_ns))
        return false;
    monitor->bases_owed |= node_bit(node);
    return true;
}

/* Write a fencing epoch to each connected voter that lacks one, at most once per sampling period.
 * Return true if a node has to wait for further samples. */
static bool restore_epochs(struct redlock__monitor *monitor, uint32_t ready, int64_t now_ns)
{
    bool waiting = false;

    for (uint32_t i = 0; i < monitor->conns->n; i++) {
        const struct redlock__member *member = &monitor->members[i];
        struct redlock__epoch epoch;

        if ((ready & node_bit(i)) == 0 || member->counts_since_ns == REDLOCK__NEVER ||
            (monitor->bases_owed & node_bit(i)) != 0 || !monitor->fleet.based ||
            redlock__member_remembers(member))
            continue;
        if (now_ns < monitor->base_ns[i])
            waiting = true;
        else if (redlock__member_wants_base(monitor->members, i, &monitor->fleet, ready, &epoch)) {
            monitor->base_ns[i] = redlock__add(now_ns, SAMPLE_PERIOD_MS * REDLOCK__MS);
            (void)redlock__monitor_base(monitor, i, &epoch, now_ns);
        } else
            waiting = waiting || !member->facts.recover_refused;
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

/* Return true if a connected node needs samples to regain its vote, even on an idle client. */
static bool needs_samples(const struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    redlock_eligibility kind = monitor->standings[node].kind;

    return kind == REDLOCK_ELIGIBILITY_UNREADABLE || is_misconfigured(kind) ||
           redlock__member_is_lapsed(&monitor->members[node]) ||
           redlock__member_on_probation(&monitor->members[node], &monitor->fleet, now_ns);
}

/* Store the node's eligibility. Log it if its kind has changed and the node is connected. */
static void set_eligibility(struct redlock__monitor *monitor, uint32_t node,
                            const struct redlock__eligibility *current, bool ready)
{
    struct redlock__eligibility *previous = &monitor->standings[node];
    bool changed = previous->kind != current->kind;

    *previous = *current;
    if (changed && ready)
        redlock__log_write(monitor->log,
                           current->kind == REDLOCK_ELIGIBILITY_CAN_VOTE ? REDLOCK_LOG_INFO
                           : is_misconfigured(current->kind)             ? REDLOCK_LOG_ERROR
                                                                         : REDLOCK_LOG_WARNING,
                           monitor->members[node].address, current->text);
}

/* Bring the next update forward to the end of the quarantine in `eligibility`, if any. If the time
 * is up but no sample has confirmed it yet, check again after one sampling period. */
static void schedule_quarantine_end(struct redlock__monitor *monitor,
                                    const struct redlock__eligibility *eligibility, int64_t now_ns)
{
    int64_t end_ns = eligibility->counts_at_ns;

    if (eligibility->kind == REDLOCK_ELIGIBILITY_QUARANTINED && end_ns <= redlock__add(now_ns, 1))
        end_ns = redlock__add(now_ns, SAMPLE_PERIOD_MS * REDLOCK__MS);
    if ((eligibility->kind == REDLOCK_ELIGIBILITY_CLOCK_JUMP ||
         eligibility->kind == REDLOCK_ELIGIBILITY_QUARANTINED) &&
        end_ns > now_ns)
        monitor->standing_ns = redlock__min(monitor->standing_ns, end_ns);
}

/* Remove `nodes` from every lease that counts them or awaits their grants. */
static void withdraw_votes(struct redlock__monitor *monitor, uint32_t nodes, int64_t now_ns)
{
    struct redlock__lease *lease;

    for (uint32_t i = 0; i < monitor->conns->n; i++)
        for (uint32_t k = 0; (nodes & node_bit(i)) != 0 &&
                             (lease = redlock__lease_table_at(monitor->leases, k)) != NULL;
             k++)
            if (((lease->counted | lease->awaited) & node_bit(i)) != 0) {
                redlock__lease_forgotten(lease, i, &monitor->leases->random, now_ns);
                redlock__lease_table_schedule(monitor->leases, lease);
            }
}

/* Rewrite the node's membership record if it needs that, at most once per sampling period. */
static void restore_record(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];
    struct redlock__record record;

    if ((monitor->marks_owed & node_bit(node)) != 0 || now_ns < monitor->mark_ns[node] ||
        !redlock__member_wants_mark(member, &monitor->fleet, now_ns, &record))
        return;
    /* The compare-and-set may fail, so allow time for a new sample before retrying. */
    monitor->mark_ns[node] = redlock__add(now_ns, SAMPLE_PERIOD_MS * REDLOCK__MS);
    (void)redlock__monitor_mark(monitor, node, &record, member->waived ? "" : member->seen, now_ns);
}

/* Warn once if strict mode depends on membership records, which the nodes can lose. */
static void warn_about_missing_max_ttl(struct redlock__monitor *monitor)
{
    char text[REDLOCK__LOG_LEN];

    if (!monitor->fleet.strict || monitor->fleet.asked_max_ttl_ms != 0 || monitor->max_ttl_warned)
        return;
    monitor->max_ttl_warned = true;
    (void)snprintf(text, sizeof text,
                   "following the initialized nodes; for the full guarantee, set max_ttl_ms "
                   "(--max-ttl) to %" PRId64 " ms on this client",
                   monitor->fleet.max_ttl_ms);
    redlock__log_write(monitor->log, REDLOCK_LOG_WARNING, "strict mode", text);
}

/* Warn once per node if it votes although it may evict locks. */
static void warn_about_eviction(struct redlock__monitor *monitor, uint32_t node)
{
    const struct redlock__member *member = &monitor->members[node];
    char text[REDLOCK__LOG_LEN];

    if (member->facts.policy[0] == '\0' || !monitor->standings[node].counts ||
        (monitor->eviction_warned & node_bit(node)) != 0)
        return;
    monitor->eviction_warned |= node_bit(node);
    (void)snprintf(text, sizeof text,
                   "maxmemory-policy %s may evict locks when memory is full; set noeviction",
                   member->facts.policy);
    redlock__log_write(monitor->log, REDLOCK_LOG_WARNING, member->address, text);
}

void redlock__monitor_settle(struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);
    uint32_t eligible = 0, misconfigured = 0, lost_durability = 0, demoted = 0;
    bool was_strict = monitor->fleet.strict, sampling = false, recovering;

    redlock__membership_update(&monitor->fleet, monitor->members, ready);
    warn_about_missing_max_ttl(monitor);
    monitor->standing_ns = REDLOCK__NEVER;
    for (uint32_t i = 0; i < monitor->conns->n; i++) {
        struct redlock__member *member = &monitor->members[i];
        struct redlock__eligibility eligibility =
            redlock__member_standing(member, &monitor->fleet, now_ns);
        bool is_ready = (ready & node_bit(i)) != 0;

        eligible |= eligibility.counts ? node_bit(i) : 0;
        if (!eligibility.counts)
            member->counts_since_ns = REDLOCK__NEVER;
        else if (member->counts_since_ns == REDLOCK__NEVER)
            member->counts_since_ns = now_ns;
        misconfigured |= is_misconfigured(eligibility.kind) && is_ready ? node_bit(i) : 0;
        if (eligibility.kind == REDLOCK_ELIGIBILITY_REPLICA && member->was_primary)
            demoted |= node_bit(i);
        lost_durability |=
            redlock__member_is_lapsed(member) && !eligibility.counts ? node_bit(i) : 0;
        set_eligibility(monitor, i, &eligibility, is_ready);
        warn_about_eviction(monitor, i);
        schedule_quarantine_end(monitor, &eligibility, now_ns);
        if (!is_ready)
            continue;
        sampling = sampling || needs_samples(monitor, i, now_ns);
        if (monitor->fleet.strict && !was_strict) /* Its handshake did not start the quarantine. */
            request_first_seen(monitor, i, now_ns);
        restore_record(monitor, i, now_ns);
    }
    redlock__alarm_schedule(monitor->alarm, monitor->standing_ns);
    /* A demoted primary is a failover in progress, not a mistake in the node list. */
    monitor->misfit = (misconfigured & ~demoted) != 0;
    if ((misconfigured | lost_durability) != 0)
        withdraw_votes(monitor, misconfigured | lost_durability, now_ns);
    if ((eligible & ~monitor->counting) != 0)
        redlock__lease_table_schedule_waiting(monitor->leases);
    assert((eligible & (misconfigured | lost_durability)) == 0);
    monitor->counting = eligible;
    recovering = restore_epochs(monitor, ready, now_ns);
    if (recovering && !monitor->oblivion)
        monitor->sample_ns = now_ns; /* read the high-water marks immediately */
    monitor->oblivion = recovering;
    if (sampling || recovering)
        redlock__monitor_hold(monitor, now_ns);
}

void redlock__monitor_greeted(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];
    const struct redlock__server_info *info =
        redlock__conn_server_info(monitor->conns->nodes[node]);

    monitor->probes[node] = 0;
    monitor->times_owed &= ~node_bit(node);
    monitor->marks_owed &= ~node_bit(node);
    monitor->mark_ns[node] = monitor->base_ns[node] = INT64_MIN;
    monitor->bases_owed &= ~node_bit(node);
    monitor->doubted &= ~node_bit(node);
    if (redlock__member_greeted(member, info, now_ns))
        handle_data_loss(monitor, node, now_ns);
    monitor->sampled_ns[node] = now_ns;
    if (info->given[REDLOCK__FACT_CLOCK])
        handle_clock_sample(monitor, node, now_ns);
    redlock__monitor_settle(monitor, now_ns);
    request_first_seen(monitor, node, now_ns);
}

void redlock__monitor_news(struct redlock__monitor *monitor, uint32_t node,
                           const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[node];
    enum redlock__command command = event->tag.command;
    const struct redlock__server_info *info =
        redlock__conn_server_info(monitor->conns->nodes[node]);

    assert(node < monitor->conns->n);
    if (command == REDLOCK__CMD_TIME)
        monitor->times_owed &= ~node_bit(node);
    if (command == REDLOCK__CMD_MARK)
        monitor->marks_owed &= ~node_bit(node);
    if (command == REDLOCK__CMD_RECOVER)
        monitor->bases_owed &= ~node_bit(node);
    if (event->result == REDLOCK__RESULT_TIMEOUT)
        return;
    monitor->probes[node] -= monitor->probes[node] > 0;
    if (event->result == REDLOCK__RESULT_DROPPED) {
        member->seen_owed = false;
        return;
    }
    if (command == REDLOCK__CMD_FLOOR)
        monitor->doubted &= ~node_bit(node);
    if (redlock__member_told(member, command, info, now_ns)) {
        handle_data_loss(monitor, node, now_ns);
        redlock__monitor_doubt(monitor, node, now_ns); /* the fencing state may be lost too */
    }
    if (command == REDLOCK__CMD_TIME && info->given[REDLOCK__FACT_CLOCK])
        handle_clock_sample(monitor, node, now_ns);
    redlock__monitor_settle(monitor, now_ns);
    if (command == REDLOCK__CMD_SEEN || redlock__info_kind_of(command) == REDLOCK__FACT_FLOOR)
        redlock__lease_table_schedule_waiting(monitor->leases);
}

void redlock__monitor_round(struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t overdue = 0;

    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if (redlock__add(monitor->sampled_ns[i], SAMPLE_PERIOD_MS * REDLOCK__MS) <= now_ns)
            overdue |= node_bit(i);
    /* An old sample that is still unanswered may have been executed before a flush. */
    if ((overdue & redlock__conn_set_ready(monitor->conns)) != 0)
        sample_nodes(monitor, overdue, now_ns);
}

/* Return true if a lease is held, or a node needs samples to regain its vote or fencing state. */
static bool should_keep_sampling(const struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);
    const struct redlock__lease *lease;

    if (monitor->oblivion)
        return true;
    for (uint32_t k = 0; (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++)
        if (lease->deadline_ns != 0)
            return true;
    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if ((ready & node_bit(i)) != 0 && needs_samples(monitor, i, now_ns))
            return true;
    return false;
}

void redlock__monitor_handle_deadline(struct redlock__monitor *monitor, int64_t now_ns)
{
    if (now_ns >= monitor->standing_ns)
        redlock__monitor_settle(monitor, now_ns);
    redlock__alarm_schedule(monitor->alarm, monitor->standing_ns);
    if (now_ns >= monitor->sample_ns) {
        monitor->sample_ns = REDLOCK__NEVER;
        if (should_keep_sampling(monitor, now_ns)) {
            sample_nodes(monitor, 0, now_ns);
            redlock__monitor_hold(monitor, now_ns);
        }
    }
    redlock__alarm_schedule(monitor->alarm, monitor->sample_ns);
}

void redlock__monitor_describe_membership(const struct redlock__monitor *monitor,
                                          redlock_membership *membership)
{
    membership->initialized = monitor->fleet.marked;
    membership->quorum = monitor->fleet.quorum;
    membership->node_max_ttl_ms = monitor->fleet.recorded_ttl_ms;
    membership->max_ttl_ms = monitor->fleet.strict ? monitor->fleet.max_ttl_ms : 0;
    membership->quarantine_ms = monitor->fleet.guard_ns / REDLOCK__MS;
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
        health->offset_us = midpoint_us(clock->last.least_ns, clock->last.most_ns);
        health->offset_bound_us = (clock->last.most_ns - clock->last.least_ns) / 2000 + 1;
    }
    if (clock->step_seen_ns != 0) {
        health->clock_jump_us = midpoint_us(clock->step_least_ns, clock->step_most_ns);
        health->clock_jump_age_ms = (now_ns - clock->step_seen_ns) / REDLOCK__MS;
    }
    if (clock->rated) {
        health->rate_ppm = clock->slowest_ppm / 2 + clock->fastest_ppm / 2;
        health->rate_bound_ppm = (clock->fastest_ppm - clock->slowest_ppm) / 2 + 2;
    }
}

void redlock__monitor_describe_node(const struct redlock__monitor *monitor, uint32_t node,
                                    redlock_node_health *health, int64_t now_ns)
{
    const struct redlock__member *member = &monitor->members[node];
    const struct redlock__server_info *info = &member->facts;
    struct redlock__eligibility eligibility =
        redlock__member_standing(member, &monitor->fleet, now_ns);

    memset(health, 0, sizeof *health);
    health->eligibility = eligibility.kind;
    health->can_vote = eligibility.counts;
    health->can_vote_in_ms = -1;
    if (eligibility.counts_at_ns != REDLOCK__NEVER)
        health->can_vote_in_ms = redlock__max(
            (redlock__max(eligibility.counts_at_ns, now_ns) - now_ns + REDLOCK__MS - 1) /
                REDLOCK__MS,
            0);
    memcpy(health->eligibility_text, eligibility.text, sizeof health->eligibility_text);
    memcpy(health->run_id, info->run_id, sizeof health->run_id);
    memcpy(health->server, info->server, sizeof health->server);
    memcpy(health->eviction_policy, info->policy, sizeof health->eviction_policy);
    health->durable = info->given[REDLOCK__FACT_SETTINGS] ? redlock__member_is_durable(member) : -1;
    health->replicas = info->given[REDLOCK__FACT_REPLICATION]
                           ? (int)redlock__min(redlock__max(info->replicas, -1), INT32_MAX)
                           : -1;
    describe_clock(&member->clock, health, now_ns);
}

uint32_t redlock__monitor_voters(const struct redlock__monitor *monitor)
{
    return monitor->conns->all.ready & monitor->counting;
}

void redlock__monitor_reconnect_for_quorum(struct redlock__monitor *monitor, uint32_t nodes,
                                           int64_t now_ns)
{
    if (redlock__count(redlock__conn_set_ready(monitor->conns) & nodes) < monitor->fleet.quorum)
        redlock__conn_set_reconnect_now(monitor->conns, now_ns);
}

bool redlock__monitor_handshakes_done(const struct redlock__monitor *monitor, int64_t now_ns)
{
    for (uint32_t i = 0; i < monitor->conns->n; i++) {
        switch (redlock__conn_phase(monitor->conns->nodes[i])) {
        case REDLOCK__CONN_READY:
            if (monitor->members[i].seen_owed)
                return false;
            break;
        case REDLOCK__CONN_DOWN:
            /* Wait only for a reconnect that is due, not for the old socket to be closed. */
            if (redlock__conn_retry_due(monitor->conns->nodes[i], now_ns))
                return false;
            break;
        case REDLOCK__CONN_CONNECTING:
        case REDLOCK__CONN_HANDSHAKE:
            return false;
        }
    }
    return true;
}

void redlock__monitor_check_foreign_ttl(struct redlock__monitor *monitor, uint32_t node,
                                        const struct redlock__reply *reply)
{
    if (reply->vote != REDLOCK_VOTE_OTHER_OWNER || reply->value <= monitor->fleet.longest_ttl_ms ||
        monitor->longer_told || !monitor->fleet.strict)
        return;
    monitor->longer_told = true;
    redlock__log_write(monitor->log, REDLOCK_LOG_WARNING,
                       redlock__conn_address(monitor->conns->nodes[node]),
                       "another client's TTL is longer than max_ttl_ms, so its lock can outlast "
                       "a quarantine; set the same maximum TTL on every client");
}

bool redlock__monitor_supports_fencing(const struct redlock__monitor *monitor)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);

    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if ((ready >> i & 1) != 0 && monitor->members[i].based)
            return monitor->fleet.strict;
    return redlock__count(ready) < monitor->fleet.quorum; /* too few to tell */
}

uint32_t redlock__monitor_acquire_voters(const struct redlock__monitor *monitor, bool fence)
{
    uint32_t eligible = redlock__monitor_voters(monitor);

    for (uint32_t i = 0; fence && i < monitor->conns->n; i++)
        if (!redlock__monitor_remembers(monitor, i))
            eligible &= ~node_bit(i);
    return eligible;
}

uint32_t redlock__monitor_young_nodes(const struct redlock__monitor *monitor, int64_t ttl_ms,
                                      int64_t now_ns)
{
    uint32_t young = 0;

    if (monitor->fleet.strict)
        return 0;
    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if (redlock__member_is_young(&monitor->members[i], ttl_ms, now_ns))
            young |= node_bit(i);
    return young;
}

uint32_t redlock__monitor_restarted_nodes(const struct redlock__monitor *monitor,
                                          const struct redlock__lease *lease)
{
    uint32_t restarted = 0;

    for (uint32_t i = 0; i < monitor->conns->n; i++) {
        const struct redlock__member *member = &monitor->members[i];
        uint32_t run = redlock__token_run(member->facts.run_id);

        if (run != 0 && lease->adopted_runs[i] != 0 && run != lease->adopted_runs[i] &&
            !redlock__member_kept_data(member, &monitor->fleet))
            restarted |= node_bit(i);
    }
    return restarted & redlock__conn_set_ready(monitor->conns);
}
