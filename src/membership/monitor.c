/*
 * Whom the engine trusts: takes in what the primaries say about themselves, samples their clocks,
 * and keeps what follows from it: whose votes count, what drift to allow for, which leases lost a
 * vote. See engine_state.h; what is decided is decided in member.c, fleet.c and clock.c.
 *
 * A sample reads the server info that can change. Samples are taken once a second while a lease is
 * held or a node is waiting to regain its vote, and with a round if the last one is a second old.
 * All nodes are sampled together, which distinguishes a local clock stall from a server clock jump.
 */
/*
 * What the engine knows of its primaries, for whoever asks: read from the members, never asked for.
 */
#include "membership/monitor.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lock/token.h"
#include "lock/validity.h"

enum {
    PERIOD_MS = 1000,
    SEEN_MS = 604800000, /* a week: the key of a run outlives guard and last question by that */
    RECENT_MS = 5000,    /* steps this far apart may be one stop of our own clock */
};

bool redlock__monitor_init(struct redlock__monitor *monitor,
                           const struct redlock__membership *settings)
{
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

static uint32_t bit_of(uint32_t i)
{
    return UINT32_C(1) << i;
}

/* Sends a monitoring request to node i and frees `bytes`. Returns false if it was not queued. */
static bool ask(struct redlock__monitor *monitor, uint32_t i, enum redlock__command command,
                struct redlock__bytes *bytes, int64_t now_ns)
{
    struct redlock__tag tag = {.command = command};
    int64_t deadline_ns =
        redlock__conn_set_node_deadline(monitor->conns, monitor->fleet.max_ttl_ms, now_ns);
    bool sent = bytes->len != 0 && redlock__conn_supports(monitor->conns->nodes[i], command) &&
                redlock__conn_set_request(monitor->conns, i, &tag, bytes, deadline_ns, now_ns);

    redlock__bytes_free(bytes);
    monitor->probes[i] += sent;
    return sent;
}

static void ask_since_when(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[i];
    int64_t life_ms = SEEN_MS + monitor->fleet.guard_ns / REDLOCK__MS;
    struct redlock__bytes bytes;

    if (redlock__member_on_probation(member, &monitor->fleet, now_ns) &&
        ask(monitor, i, REDLOCK__CMD_SEEN,
            redlock__encode_seen(&bytes, member->facts.run_id, life_ms, member->stepped_us),
            now_ns) &&
        member->seen[0] == '\0' && !monitor->standings[i].counts)
        member->seen_owed = true;
}

/* Queue a command without arguments that reads server info. Return false if it was not queued. */
static bool request_info(struct redlock__monitor *monitor, uint32_t i,
                         enum redlock__command command, int64_t now_ns)
{
    struct redlock__bytes bytes;

    return ask(monitor, i, command, redlock__encode_fact(&bytes, command), now_ns);
}

/* Return true if the last attempt to read `fact` failed and another attempt may succeed. */
static bool should_retry(const struct redlock__server_info *facts, enum redlock__info_kind fact)
{
    return !facts->given[fact] && !redlock__error_is_permanent(facts->refusal[fact]);
}

/* Request the server info that can change, and any that the handshake failed to read. */
static void sample_node(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    const struct redlock__member *member = &monitor->members[i];

    monitor->sampled_ns[i] = now_ns;
    if (request_info(monitor, i, REDLOCK__CMD_TIME, now_ns))
        monitor->times_owed |= bit_of(i);
    (void)request_info(monitor, i, REDLOCK__CMD_MARKER, now_ns);
    (void)request_info(monitor, i, REDLOCK__CMD_INFO_REPLICATION, now_ns);
    (void)request_info(monitor, i, REDLOCK__CMD_INFO_MEMORY, now_ns);
    ask_since_when(monitor, i, now_ns);
    if (member->marker.durable || member->facts.durable ||
        should_retry(&member->facts, REDLOCK__FACT_SETTINGS))
        (void)request_info(monitor, i, REDLOCK__CMD_SETTINGS, now_ns);
    /* Another client may have restored lost fencing state. */
    if (monitor->oblivion || should_retry(&member->facts, REDLOCK__FACT_FLOOR))
        (void)request_info(monitor, i, REDLOCK__CMD_FLOOR, now_ns);
    /* Last, because its reply completes the handshake and uses the replies above. */
    if (!member->facts.given[REDLOCK__FACT_SERVER])
        (void)request_info(monitor, i, REDLOCK__CMD_INFO_SERVER, now_ns);
}

/* Sample every connected node that has answered its previous sample or is in the mask `forced`. */
static void sample(struct redlock__monitor *monitor, uint32_t forced, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);

    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if ((ready & bit_of(i)) != 0 && (monitor->probes[i] == 0 || (forced & bit_of(i)) != 0))
            sample_node(monitor, i, now_ns);
}

bool redlock__monitor_mark(struct redlock__monitor *monitor, uint32_t i,
                           const struct redlock__record *marker, const char *seen, int64_t now_ns)
{
    const struct redlock__server_info *facts = &monitor->members[i].facts;
    char text[REDLOCK__RECORD_LEN];
    struct redlock__bytes bytes;

    redlock__record_format(marker, text);
    if (!ask(monitor, i, REDLOCK__CMD_MARK,
             redlock__encode_mark(&bytes, facts->run_id, facts->marker_text, seen, text), now_ns))
        return false;
    monitor->marks_owed |= bit_of(i);
    return true;
}

static void arm(struct redlock__monitor *monitor, int64_t now_ns)
{
    if (monitor->sample_ns == REDLOCK__NEVER)
        monitor->sample_ns = redlock__add(now_ns, PERIOD_MS * REDLOCK__MS);
    redlock__alarm_schedule(monitor->alarm, monitor->sample_ns);
}

/* Withdraw node i's vote from every lease after a restart or flush, unless it kept its data. */
static void forget(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    struct redlock__lease *lease;

    if (redlock__member_kept_data(&monitor->members[i], &monitor->fleet))
        return;
    for (uint32_t k = 0; (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++) {
        if (lease->grant != NULL)
            redlock__claim_forgotten(lease->grant, i);
        redlock__lease_forgotten(lease, i, &monitor->leases->random, now_ns);
        redlock__lease_table_schedule(monitor->leases, lease);
    }
}

static void shorten(struct redlock__monitor *monitor, uint32_t i, int64_t by_ns, int64_t now_ns)
{
    struct redlock__lease *lease;

    for (uint32_t k = 0; (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++) {
        redlock__lease_stepped(lease, i, by_ns, now_ns);
        redlock__lease_table_schedule(monitor->leases, lease);
    }
}

/* A primary is proven to run faster than what was allowed for. */
static void allow(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    uint32_t ppm = redlock__drift_proven_ppm(&monitor->members[i].clock);
    uint32_t was = monitor->node_ppm[i];
    struct redlock__lease *lease;

    if (ppm < monitor->fleet.drift_ppm)
        ppm = monitor->fleet.drift_ppm;
    monitor->node_ppm[i] = ppm > REDLOCK_MAX_DRIFT_PPM ? REDLOCK_MAX_DRIFT_PPM : ppm;
    for (uint32_t k = 0; ppm > was && (lease = redlock__lease_table_at(monitor->leases, k)) != NULL;
         k++) {
        int64_t ttl_ms = redlock__lease_longest_ttl_ms(lease);
        int64_t more_ms = redlock__drift_ms(ttl_ms, ppm) - redlock__drift_ms(ttl_ms, was);

        redlock__lease_stepped(lease, i, redlock__ms_to_ns(more_ms), now_ns);
        redlock__lease_table_schedule(monitor->leases, lease);
    }
}

/* All clocks at once by the same time: that was ours. */
static void excuse(struct redlock__monitor *monitor, int64_t now_ns)
{
    int64_t recent_ns = redlock__ms_to_ns(RECENT_MS);

    if (monitor->times_owed != 0 || !redlock__membership_local_clock_stalled(
                                        &monitor->fleet, monitor->members,
                                        redlock__conn_set_ready(monitor->conns), recent_ns, now_ns))
        return;
    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if (now_ns - monitor->members[i].barred_since_ns <= recent_ns)
            redlock__member_unbar(&monitor->members[i]);
}

static void take_sample(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[i];

    if (redlock__drift_add_sample(&member->clock, &member->facts.sample)) {
        if (member->clock.step_least_ns > 0) {
            redlock__member_bar(member, now_ns);
            ask_since_when(monitor, i, now_ns); /* its key seems older than it is, to everybody */
            shorten(monitor, i, member->clock.step_most_ns, now_ns);
        }
        redlock__log_write(monitor->log, REDLOCK_LOG_WARNING, member->address, "its clock jumped");
    }
    allow(monitor, i, now_ns);
    excuse(monitor, now_ns);
}

bool redlock__monitor_remembers(const struct redlock__monitor *monitor, uint32_t i)
{
    return redlock__member_remembers(&monitor->members[i]);
}

const char *redlock__monitor_oblivion(const struct redlock__monitor *monitor, uint32_t i,
                                      char text[REDLOCK_TEXT_LEN])
{
    const struct redlock__server_info *facts = &monitor->members[i].facts;
    uint32_t knowing = 0;

    if (!monitor->fleet.marked)
        return "fencing needs initialized nodes: run 'redlock init --max-ttl DURATION'";
    if (!facts->given[REDLOCK__FACT_FLOOR])
        return redlock__explain_error(text, facts->refusal[REDLOCK__FACT_FLOOR],
                                      "+eval +zadd +zscore +zrange ~libredlock:*");
    if (!monitor->fleet.based && !facts->given[REDLOCK__FACT_CLOCK])
        return redlock__explain_error(text, facts->refusal[REDLOCK__FACT_CLOCK],
                                      REDLOCK__FENCE_TIME_PERMISSION);
    if (!monitor->fleet.based)
        return "fencing is not initialized: run 'redlock init'";
    if (facts->recover_error[0] != '\0')
        return redlock__explain_error(text, facts->recover_error,
                                      "+eval +zadd +zrange +get +set +del ~libredlock:*");
    if (facts->mark_error[0] != '\0' && !redlock__member_is_marked(&monitor->members[i]))
        return redlock__explain_error(text, facts->mark_error,
                                      "+eval +get +set +del ~libredlock:*");
    for (uint32_t j = 0; j < monitor->conns->n; j++)
        knowing += j != i && redlock__monitor_remembers(monitor, j);
    if (knowing < monitor->fleet.quorum)
        return "its fencing state is lost and too few other nodes have theirs; if this persists, "
               "run "
               "redlock init --recover-fencing";
    return "its fencing state is lost and is being restored from the other nodes";
}

/* The marker first: if that is gone as well, it doesn't count before the base is seen to be gone,
 * and takes nothing over until its guard is over. */
bool redlock__monitor_reread(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    static const enum redlock__command questions[] = {REDLOCK__CMD_MARKER, REDLOCK__CMD_FLOOR};
    struct redlock__bytes bytes;
    bool sent = false;

    for (size_t k = 0; k < sizeof questions / sizeof questions[0]; k++)
        sent = ask(monitor, i, questions[k], redlock__encode_fact(&bytes, questions[k]), now_ns) ||
               sent;
    return sent;
}

void redlock__monitor_doubt(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    if ((monitor->doubted & bit_of(i)) == 0 && redlock__monitor_reread(monitor, i, now_ns))
        monitor->doubted |= bit_of(i);
}

void redlock__monitor_read_clock(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    struct redlock__bytes bytes;

    if (ask(monitor, i, REDLOCK__CMD_TIME, redlock__encode_fact(&bytes, REDLOCK__CMD_TIME), now_ns))
        monitor->times_owed |= bit_of(i);
}

bool redlock__monitor_base(struct redlock__monitor *monitor, uint32_t i,
                           const struct redlock__epoch *base, int64_t now_ns)
{
    const struct redlock__server_info *facts = &monitor->members[i].facts;
    char text[REDLOCK__EPOCH_LEN];
    struct redlock__bytes bytes;

    redlock__epoch_format(base, text);
    if (!ask(monitor, i, REDLOCK__CMD_RECOVER,
             redlock__encode_recover(&bytes, facts->base_text, text, base->number,
                                     facts->marker_text),
             now_ns))
        return false;
    monitor->bases_owed |= bit_of(i);
    return true;
}

/* Those that forgot get their base, as soon as the others have told what is needed for it. */
static bool rebase(struct redlock__monitor *monitor, uint32_t ready, int64_t now_ns)
{
    bool wanted = false;

    for (uint32_t i = 0; i < monitor->conns->n; i++) {
        const struct redlock__member *member = &monitor->members[i];
        struct redlock__epoch base;

        if ((ready & bit_of(i)) == 0 || member->counts_since_ns == REDLOCK__NEVER ||
            (monitor->bases_owed & bit_of(i)) != 0 || !monitor->fleet.based ||
            redlock__member_remembers(member))
            continue;
        if (now_ns < monitor->base_ns[i])
            wanted = true;
        else if (redlock__member_wants_base(monitor->members, i, &monitor->fleet, ready, &base)) {
            monitor->base_ns[i] = redlock__add(now_ns, PERIOD_MS * REDLOCK__MS);
            (void)redlock__monitor_base(monitor, i, &base, now_ns);
        } else
            wanted = wanted || !member->facts.recover_refused;
    }
    return wanted;
}

static bool in_force(redlock_eligibility kind)
{
    return kind == REDLOCK_ELIGIBILITY_REPLICA || kind == REDLOCK_ELIGIBILITY_DUPLICATE ||
           kind == REDLOCK_ELIGIBILITY_CONFIG_MISMATCH || kind == REDLOCK_ELIGIBILITY_EVICTING ||
           kind == REDLOCK_ELIGIBILITY_UNSUPPORTED;
}

/* Return true if a connected node needs samples to regain its vote, even on an idle client. */
static bool needs_samples(const struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    redlock_eligibility kind = monitor->standings[i].kind;

    return kind == REDLOCK_ELIGIBILITY_UNREADABLE || in_force(kind) ||
           redlock__member_is_lapsed(&monitor->members[i]) ||
           redlock__member_on_probation(&monitor->members[i], &monitor->fleet, now_ns);
}

static void note_standing(struct redlock__monitor *monitor, uint32_t i,
                          const struct redlock__eligibility *is, bool ready)
{
    struct redlock__eligibility *was = &monitor->standings[i];
    bool changed = was->kind != is->kind;

    *was = *is;
    if (changed && ready)
        redlock__log_write(monitor->log,
                           is->kind == REDLOCK_ELIGIBILITY_CAN_VOTE ? REDLOCK_LOG_INFO
                           : in_force(is->kind)                     ? REDLOCK_LOG_ERROR
                                                                    : REDLOCK_LOG_WARNING,
                           monitor->members[i].address, is->text);
}

/* A standing that changes by time alone; or with an answer that is due, and there is one a second.
 */
static void note_time(struct redlock__monitor *monitor, const struct redlock__eligibility *standing,
                      int64_t now_ns)
{
    int64_t then_ns = standing->counts_at_ns;

    if (standing->kind == REDLOCK_ELIGIBILITY_QUARANTINED && then_ns <= redlock__add(now_ns, 1))
        then_ns = redlock__add(now_ns, PERIOD_MS * REDLOCK__MS);
    if ((standing->kind == REDLOCK_ELIGIBILITY_CLOCK_JUMP ||
         standing->kind == REDLOCK_ELIGIBILITY_QUARANTINED) &&
        then_ns > now_ns)
        monitor->standing_ns = redlock__min(monitor->standing_ns, then_ns);
}

/* The votes of those that are no members of their own, or wouldn't remember, are taken back. */
static void drop_votes(struct redlock__monitor *monitor, uint32_t of, int64_t now_ns)
{
    struct redlock__lease *lease;

    for (uint32_t i = 0; i < monitor->conns->n; i++)
        for (uint32_t k = 0;
             (of & bit_of(i)) != 0 && (lease = redlock__lease_table_at(monitor->leases, k)) != NULL;
             k++)
            if (((lease->counted | lease->awaited) & bit_of(i)) != 0) {
                redlock__lease_forgotten(lease, i, &monitor->leases->random, now_ns);
                redlock__lease_table_schedule(monitor->leases, lease);
            }
}

static void remark(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[i];
    struct redlock__record marker;

    if ((monitor->marks_owed & bit_of(i)) != 0 || now_ns < monitor->mark_ns[i] ||
        !redlock__member_wants_mark(member, &monitor->fleet, now_ns, &marker))
        return;
    /* If it comes back unchanged, there is something new to read first. */
    monitor->mark_ns[i] = redlock__add(now_ns, PERIOD_MS * REDLOCK__MS);
    (void)redlock__monitor_mark(monitor, i, &marker, member->waived ? "" : member->seen, now_ns);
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
static void warn_about_eviction(struct redlock__monitor *monitor, uint32_t i)
{
    const struct redlock__member *member = &monitor->members[i];
    char text[REDLOCK__LOG_LEN];

    if (member->facts.policy[0] == '\0' || !monitor->standings[i].counts ||
        (monitor->eviction_warned & bit_of(i)) != 0)
        return;
    monitor->eviction_warned |= bit_of(i);
    (void)snprintf(text, sizeof text,
                   "maxmemory-policy %s may evict locks when memory is full; set noeviction",
                   member->facts.policy);
    redlock__log_write(monitor->log, REDLOCK_LOG_WARNING, member->address, text);
}

void redlock__monitor_settle(struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns), counting = 0, strangers = 0,
             lapsed = 0;
    uint32_t demoted = 0;
    bool was_strict = monitor->fleet.strict, sampling = false, oblivion;

    redlock__membership_update(&monitor->fleet, monitor->members, ready);
    warn_about_missing_max_ttl(monitor);
    monitor->standing_ns = REDLOCK__NEVER;
    for (uint32_t i = 0; i < monitor->conns->n; i++) {
        struct redlock__member *member = &monitor->members[i];
        struct redlock__eligibility standing =
            redlock__member_standing(member, &monitor->fleet, now_ns);
        bool is_ready = (ready & bit_of(i)) != 0;

        counting |= standing.counts ? bit_of(i) : 0;
        if (!standing.counts)
            member->counts_since_ns = REDLOCK__NEVER;
        else if (member->counts_since_ns == REDLOCK__NEVER)
            member->counts_since_ns = now_ns;
        strangers |= in_force(standing.kind) && is_ready ? bit_of(i) : 0;
        if (standing.kind == REDLOCK_ELIGIBILITY_REPLICA && member->was_primary)
            demoted |= bit_of(i);
        lapsed |= redlock__member_is_lapsed(member) && !standing.counts ? bit_of(i) : 0;
        note_standing(monitor, i, &standing, is_ready);
        warn_about_eviction(monitor, i);
        note_time(monitor, &standing, now_ns);
        if (!is_ready)
            continue;
        sampling = sampling || needs_samples(monitor, i, now_ns);
        if (monitor->fleet.strict && !was_strict) /* Its handshake did not start the quarantine. */
            ask_since_when(monitor, i, now_ns);
        remark(monitor, i, now_ns);
    }
    redlock__alarm_schedule(monitor->alarm, monitor->standing_ns);
    /* A demoted primary is a failover in progress, not a mistake in the node list. */
    monitor->misfit = (strangers & ~demoted) != 0;
    if ((strangers | lapsed) != 0)
        drop_votes(monitor, strangers | lapsed, now_ns);
    if ((counting & ~monitor->counting) != 0)
        redlock__lease_table_schedule_waiting(monitor->leases);
    monitor->counting = counting;
    oblivion = rebase(monitor, ready, now_ns);
    if (oblivion && !monitor->oblivion)
        monitor->sample_ns = now_ns; /* ask the others at once */
    monitor->oblivion = oblivion;
    if (sampling || oblivion)
        arm(monitor, now_ns);
}

void redlock__monitor_greeted(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[i];
    const struct redlock__server_info *facts = redlock__conn_server_info(monitor->conns->nodes[i]);

    monitor->probes[i] = 0;
    monitor->times_owed &= ~bit_of(i);
    monitor->marks_owed &= ~bit_of(i);
    monitor->mark_ns[i] = monitor->base_ns[i] = INT64_MIN;
    monitor->bases_owed &= ~bit_of(i);
    monitor->doubted &= ~bit_of(i);
    if (redlock__member_greeted(member, facts, now_ns))
        forget(monitor, i, now_ns);
    monitor->sampled_ns[i] = now_ns;
    if (facts->given[REDLOCK__FACT_CLOCK])
        take_sample(monitor, i, now_ns);
    redlock__monitor_settle(monitor, now_ns);
    ask_since_when(monitor, i, now_ns);
}

void redlock__monitor_news(struct redlock__monitor *monitor, uint32_t i,
                           const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__member *member = &monitor->members[i];
    enum redlock__command command = event->tag.command;
    const struct redlock__server_info *facts = redlock__conn_server_info(monitor->conns->nodes[i]);

    if (command == REDLOCK__CMD_TIME)
        monitor->times_owed &= ~bit_of(i);
    if (command == REDLOCK__CMD_MARK)
        monitor->marks_owed &= ~bit_of(i);
    if (command == REDLOCK__CMD_RECOVER)
        monitor->bases_owed &= ~bit_of(i);
    if (event->result == REDLOCK__RESULT_TIMEOUT)
        return;
    monitor->probes[i] -= monitor->probes[i] > 0;
    if (event->result == REDLOCK__RESULT_DROPPED) {
        member->seen_owed = false;
        return;
    }
    if (command == REDLOCK__CMD_FLOOR)
        monitor->doubted &= ~bit_of(i);
    if (redlock__member_told(member, command, facts, now_ns)) {
        forget(monitor, i, now_ns);
        redlock__monitor_doubt(monitor, i, now_ns); /* its numbers may be gone as well */
    }
    if (command == REDLOCK__CMD_TIME && facts->given[REDLOCK__FACT_CLOCK])
        take_sample(monitor, i, now_ns);
    redlock__monitor_settle(monitor, now_ns);
    if (command == REDLOCK__CMD_SEEN || redlock__info_kind_of(command) == REDLOCK__FACT_FLOOR)
        redlock__lease_table_schedule_waiting(monitor->leases);
}

void redlock__monitor_round(struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t overdue = 0;

    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if (redlock__add(monitor->sampled_ns[i], PERIOD_MS * REDLOCK__MS) <= now_ns)
            overdue |= bit_of(i);
    /* An old sample that is still unanswered may have been executed before a flush. */
    if ((overdue & redlock__conn_set_ready(monitor->conns)) != 0)
        sample(monitor, overdue, now_ns);
}

void redlock__monitor_hold(struct redlock__monitor *monitor, int64_t now_ns)
{
    arm(monitor, now_ns);
}

static bool is_wanted(const struct redlock__monitor *monitor, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);
    const struct redlock__lease *lease;

    if (monitor->oblivion)
        return true;
    for (uint32_t k = 0; (lease = redlock__lease_table_at(monitor->leases, k)) != NULL; k++)
        if (lease->deadline_ns != 0)
            return true;
    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if ((ready & bit_of(i)) != 0 && needs_samples(monitor, i, now_ns))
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
        if (is_wanted(monitor, now_ns)) {
            sample(monitor, 0, now_ns);
            arm(monitor, now_ns);
        }
    }
    redlock__alarm_schedule(monitor->alarm, monitor->sample_ns);
}

void redlock__monitor_describe_membership(const struct redlock__monitor *monitor,
                                          redlock_membership *fleet)
{
    fleet->initialized = monitor->fleet.marked;
    fleet->quorum = monitor->fleet.quorum;
    fleet->node_max_ttl_ms = monitor->fleet.recorded_ttl_ms;
    fleet->max_ttl_ms = monitor->fleet.strict ? monitor->fleet.max_ttl_ms : 0;
    fleet->quarantine_ms = monitor->fleet.guard_ns / REDLOCK__MS;
}

static int64_t middle_us(int64_t least_ns, int64_t most_ns)
{
    return (least_ns / 2 + most_ns / 2) / 1000;
}

static void describe_clock(const struct redlock__drift *clock, redlock_node_health *health,
                           int64_t now_ns)
{
    health->offset_bound_us = health->rate_bound_ppm = -1;
    health->clock_jump_age_ms = -1;
    if (clock->samples > 0) {
        health->offset_us = middle_us(clock->last.least_ns, clock->last.most_ns);
        health->offset_bound_us = (clock->last.most_ns - clock->last.least_ns) / 2000 + 1;
    }
    if (clock->step_seen_ns != 0) {
        health->clock_jump_us = middle_us(clock->step_least_ns, clock->step_most_ns);
        health->clock_jump_age_ms = (now_ns - clock->step_seen_ns) / REDLOCK__MS;
    }
    if (clock->rated) {
        health->rate_ppm = clock->slowest_ppm / 2 + clock->fastest_ppm / 2;
        health->rate_bound_ppm = (clock->fastest_ppm - clock->slowest_ppm) / 2 + 2;
    }
}

void redlock__monitor_describe_node(const struct redlock__monitor *monitor, uint32_t i,
                                    redlock_node_health *health, int64_t now_ns)
{
    const struct redlock__member *member = &monitor->members[i];
    const struct redlock__server_info *facts = &member->facts;
    struct redlock__eligibility standing =
        redlock__member_standing(member, &monitor->fleet, now_ns);

    memset(health, 0, sizeof *health);
    health->eligibility = standing.kind;
    health->can_vote = standing.counts;
    health->can_vote_in_ms = -1;
    if (standing.counts_at_ns != REDLOCK__NEVER)
        health->can_vote_in_ms = redlock__max(
            (redlock__max(standing.counts_at_ns, now_ns) - now_ns + REDLOCK__MS - 1) / REDLOCK__MS,
            0);
    memcpy(health->eligibility_text, standing.text, sizeof health->eligibility_text);
    memcpy(health->run_id, facts->run_id, sizeof health->run_id);
    memcpy(health->server, facts->server, sizeof health->server);
    memcpy(health->eviction_policy, facts->policy, sizeof health->eviction_policy);
    health->durable =
        facts->given[REDLOCK__FACT_SETTINGS] ? redlock__member_is_durable(member) : -1;
    health->replicas = facts->given[REDLOCK__FACT_REPLICATION]
                           ? (int)redlock__min(redlock__max(facts->replicas, -1), INT32_MAX)
                           : -1;
    describe_clock(&member->clock, health, now_ns);
}

/* Of those, the ones whose votes count for new locks. */
uint32_t redlock__monitor_voters(const struct redlock__monitor *monitor)
{
    return monitor->conns->all.ready & monitor->counting;
}

/* Somebody wants a quorum of `nodes`: if too few are connected, the same. */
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

/* Warn once if another client's lock would outlast a quarantine. */
void redlock__monitor_check_foreign_ttl(struct redlock__monitor *monitor, uint32_t node,
                                        const struct redlock__reply *answer)
{
    if (answer->vote != REDLOCK_VOTE_OTHER_OWNER ||
        answer->value <= monitor->fleet.longest_ttl_ms || monitor->longer_told ||
        !monitor->fleet.strict)
        return;
    monitor->longer_told = true;
    redlock__log_write(monitor->log, REDLOCK_LOG_WARNING,
                       redlock__conn_address(monitor->conns->nodes[node]),
                       "another client's TTL is longer than max_ttl_ms, so its lock can outlast "
                       "a quarantine; set the same maximum TTL on every client");
}

/* Some primary that is connected has been prepared for fencing by `redlock init`. */
bool redlock__monitor_supports_fencing(const struct redlock__monitor *monitor)
{
    uint32_t ready = redlock__conn_set_ready(monitor->conns);

    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if ((ready >> i & 1) != 0 && monitor->members[i].based)
            return monitor->fleet.strict;
    return redlock__count(ready) < monitor->fleet.quorum; /* too few to say so */
}

/* Those whose grants count, of a fenced lock or a plain one. */
uint32_t redlock__monitor_acquire_voters(const struct redlock__monitor *monitor, bool fence)
{
    uint32_t counting = redlock__monitor_voters(monitor);

    for (uint32_t i = 0; fence && i < monitor->conns->n; i++)
        if (!redlock__monitor_remembers(monitor, i))
            counting &= ~(UINT32_C(1) << i);
    return counting;
}

/* Return the nodes that started less than ttl_ms ago. Strict mode has the quarantine instead. */
uint32_t redlock__monitor_young_nodes(const struct redlock__monitor *monitor, int64_t ttl_ms,
                                      int64_t now_ns)
{
    uint32_t young = 0;

    if (monitor->fleet.strict)
        return 0;
    for (uint32_t i = 0; i < monitor->conns->n; i++)
        if (redlock__member_is_young(&monitor->members[i], ttl_ms, now_ns))
            young |= UINT32_C(1) << i;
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
            restarted |= UINT32_C(1) << i;
    }
    return restarted & redlock__conn_set_ready(monitor->conns);
}
