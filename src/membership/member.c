/*
 * Tracks the evidence about one node and decides whether the node can vote.
 *
 * The quarantine is the delayed restart of "Distributed Locks with Redis" (redis.io), enforced by
 * the client. "Quarantine" in docs/safety.md explains when it can be skipped.
 */
#include "membership/member.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "util/arith.h"

void redlock__member_init(struct redlock__member *member, uint32_t number, const char *address)
{
    *member = (struct redlock__member){.number = number,
                                       .clock_jump_ns = REDLOCK__NEVER,
                                       .first_seen_ns = REDLOCK__NEVER,
                                       .voter_since_ns = REDLOCK__NEVER,
                                       .fencing_lost_ns = INT64_MIN};
    (void)snprintf(member->address, sizeof member->address, "%s", address);
}

/* ---- evidence ----------------------------------------------------------- */

/* Restart, at now_ns, the quarantine during which a node that may have lost locks cannot vote.
 * Forget the start time that was read from the node. */
static void restart_observation(struct redlock__member *member, int64_t now_ns)
{
    member->observed_since_ns = member->confirmed_ns = now_ns;
    member->first_seen_ns = REDLOCK__NEVER;
    member->first_seen[0] = '\0';
}

/* Return true if the node was promoted from replica after its second_repl_offset was
 * `second_offset`. Promotion changes that offset but not the run ID. An offset of -1 means no
 * promotion within repl-backlog-ttl, by which time any lost lock has expired. */
static bool was_promoted_since(const struct redlock__server_info *info, int64_t second_offset)
{
    return info->second_offset != -1 && info->second_offset != second_offset;
}

bool redlock__member_has_current_record(const struct redlock__member *member)
{
    return member->has_record && !member->record.retired &&
           member->info.known[REDLOCK__INFO_REPLICATION] &&
           !was_promoted_since(&member->info, member->record.second_offset) &&
           strcmp(member->record.run_id, member->info.run_id) == 0;
}

bool redlock__member_is_retired(const struct redlock__member *member)
{
    return member->has_record && member->record.retired;
}

/* A promoted replica may lack recent locks, and INFO stops showing the promotion after a restart.
 * Replication seen at any earlier time therefore also rules out durability. */
bool redlock__member_is_durable(const struct redlock__member *member)
{
    const struct redlock__server_info *info = &member->info;

    return (!member->has_record || member->record.durable) && info->known[REDLOCK__INFO_SETTINGS] &&
           info->durable && info->known[REDLOCK__INFO_REPLICATION] && !info->replica &&
           info->replicas == 0 && info->second_offset == -1 && !member->replicas_seen;
}

bool redlock__member_lost_durability(const struct redlock__member *member)
{
    return (member->quarantine_waived || redlock__member_has_current_record(member)) &&
           member->record.durable && member->info.known[REDLOCK__INFO_SETTINGS] &&
           member->info.aof_disabled;
}

bool redlock__member_kept_data(const struct redlock__member *member,
                               const struct redlock__membership *membership)
{
    return membership->strict ? member->quarantine_waived : member->started_durable;
}

bool redlock__member_is_young(const struct redlock__member *member, int64_t ttl_ms, int64_t now_ns)
{
    const struct redlock__server_info *info = &member->info;

    if (!info->known[REDLOCK__INFO_SERVER] || info->uptime_s < 0)
        return false;
    return 1000 * info->uptime_s + (now_ns - info->uptime_read_ns) / REDLOCK__MS < ttl_ms;
}

/* Parse the node's membership record from the cached server info. If it is valid for the running
 * server process, forget the cached quarantine start time, which the node deletes when a record is
 * written. */
static void update_record(struct redlock__member *member)
{
    member->has_record = member->info.known[REDLOCK__INFO_RECORD] && member->info.has_record &&
                         redlock__record_parse(member->info.record_text, &member->record);
    if (!redlock__member_has_current_record(member))
        return;
    member->first_seen[0] = '\0';
    member->first_seen_ns = REDLOCK__NEVER;
}

/* Parse the node's fencing epoch (the number above which it issues tokens) from the cached server
 * info. Clear has_epoch if it is missing or malformed. */
static void update_epoch(struct redlock__member *member)
{
    member->has_epoch = member->info.known[REDLOCK__INFO_FENCE_STATE] &&
                        redlock__epoch_parse(member->info.epoch_text, &member->epoch);
    member->fencing_may_be_old =
        redlock__member_is_retired(member) || !member->info.known[REDLOCK__INFO_RECORD];
}

/* Record whether the node has ever been a primary or used replication. If it is a replica, or has
 * been one since its role was last read, its data was replaced: stop trusting its persistence,
 * restart its quarantine and return true. Do nothing if its role is unknown. */
static bool update_replication(struct redlock__member *member, int64_t now_ns)
{
    const struct redlock__server_info *info = &member->info;
    bool promoted;

    if (!info->known[REDLOCK__INFO_REPLICATION])
        return false;
    promoted = member->has_offset && was_promoted_since(info, member->last_offset);
    member->has_offset = true;
    member->last_offset = info->second_offset;
    member->was_primary |= !info->replica;
    if (info->replicas != 0 || info->replica) /* an unknown count may hide replicas */
        member->replicas_seen = true;
    if (!info->replica && !promoted)
        return false;
    member->started_durable = member->quarantine_waived = false;
    restart_observation(member, now_ns);
    return true;
}

/* Return true if the node's membership record (the key libredlock:nodes) has changed since it was
 * last read, and is now missing, retired or out of date. Its locks may then be gone too, so stop
 * trusting its persistence and restart its quarantine (the wait before it can vote). */
static bool detect_lost_record(struct redlock__member *member, int64_t now_ns)
{
    const struct redlock__server_info *info = &member->info;

    if (!info->known[REDLOCK__INFO_RECORD] || strcmp(member->last_record, info->record_text) == 0)
        return false;
    memcpy(member->last_record, info->record_text, sizeof member->last_record);
    if (redlock__member_has_current_record(member))
        return false;
    member->started_durable = member->quarantine_waived = false;
    restart_observation(member, now_ns);
    return true;
}

/* Return true if a read that shows whether the node kept its data failed and will be repeated. */
static bool awaits_durability_reads(const struct redlock__server_info *info)
{
    return redlock__server_info_should_retry(info, REDLOCK__INFO_RECORD) ||
           redlock__server_info_should_retry(info, REDLOCK__INFO_REPLICATION) ||
           redlock__server_info_should_retry(info, REDLOCK__INFO_SETTINGS);
}

/* Return false if a successful read shows that the node is not durable, has lost or retired its
 * membership record, or has not restarted since that record was written. */
static bool may_deserve_waiver(const struct redlock__member *member)
{
    const struct redlock__server_info *info = &member->info;

    if (info->known[REDLOCK__INFO_SETTINGS] && !info->durable)
        return false;
    if (member->replicas_seen ||
        (info->known[REDLOCK__INFO_REPLICATION] && info->second_offset != -1))
        return false;
    return !info->known[REDLOCK__INFO_RECORD] ||
           (member->has_record && member->record.durable && !member->record.retired &&
            !redlock__member_has_current_record(member));
}

/* Waive the quarantine of a durable node if this handshake completed the reads that failed in an
 * earlier one. Periodic samples cannot decide this, because a fresh record and an older role could
 * hide a promotion between the two reads. */
static void decide_pending_waiver(struct redlock__member *member)
{
    member->waiver_pending = member->waiver_pending && may_deserve_waiver(member);
    if (!redlock__member_needs_handshake(member))
        return;
    member->waiver_pending = false;
    if (member->has_record && redlock__member_is_durable(member))
        member->started_durable = member->quarantine_waived = true;
}

bool redlock__member_needs_handshake(const struct redlock__member *member)
{
    return member->waiver_pending && !awaits_durability_reads(&member->info);
}

bool redlock__member_handle_handshake(struct redlock__member *member,
                                      const struct redlock__server_info *info, int64_t now_ns)
{
    bool new_run = strcmp(member->info.run_id, info->run_id) != 0;
    bool reconnected = member->handshake_done;
    bool had_fencing_state = redlock__member_has_fencing_state(member);
    bool was_volatile = member->info.known[REDLOCK__INFO_SETTINGS] && !member->info.durable;
    bool data_replaced;

    member->info = *info;
    member->handshake_done = true;
    member->first_seen_pending = false;
    update_record(member);
    update_epoch(member);
    data_replaced = update_replication(member, now_ns);
    if (had_fencing_state && !redlock__member_has_fencing_state(member))
        member->fencing_lost_ns = now_ns;
    member->confirmed_ns = member->observed_since_ns;
    if (new_run || !reconnected) {
        memcpy(member->last_record, info->record_text, sizeof member->last_record);
        member->started_durable =
            redlock__member_is_durable(member) && (member->has_record || !was_volatile);
        member->quarantine_waived = member->started_durable && member->has_record;
        member->waiver_pending = awaits_durability_reads(info) && may_deserve_waiver(member);
        /* Keys that survive a restart are affected by a clock jump during it. */
        if (!member->started_durable && !member->waiver_pending) {
            redlock__drift_reset(&member->clock);
            redlock__member_clear_clock_jump(member);
        }
        restart_observation(member, now_ns);
        member->voter_since_ns = REDLOCK__NEVER;
        return reconnected && !member->quarantine_waived;
    }
    data_replaced = detect_lost_record(member, now_ns) || data_replaced;
    decide_pending_waiver(member);
    return data_replaced;
}

/* Return true if two values of the key that stores a node's quarantine start have the same creation
 * time (the first field). A clock jump changes only the second field. */
static bool is_same_first_seen(const char *a, const char *b)
{
    size_t len = strcspn(a, " ");

    return strcspn(b, " ") == len && memcmp(a, b, len) == 0;
}

/* Process a read of the key that stores when any client first saw this server process, and clear
 * the pending flag. On success, update when the node's quarantine (its wait before voting) began
 * and was last confirmed. If the key was created again, the node was flushed: restart the
 * quarantine and return true. */
static bool update_first_seen(struct redlock__member *member, int64_t now_ns)
{
    const struct redlock__server_info *info = &member->info;
    int64_t age_ns = redlock__max(info->first_seen_age_us, 0);
    bool flushed =
        member->first_seen[0] != '\0' && !is_same_first_seen(member->first_seen, info->first_seen);
    int64_t since_ns;

    member->first_seen_pending = false;
    if (!info->known[REDLOCK__INFO_FIRST_SEEN] || redlock__member_has_current_record(member))
        return false;
    if (flushed)
        restart_observation(member, now_ns);
    age_ns = age_ns > INT64_MAX / 1000 ? INT64_MAX : age_ns * 1000;
    since_ns = redlock__add_saturating(info->first_seen_sent_ns, -age_ns);
    if (member->first_seen[0] == '\0') /* A flush before the key was created would go unnoticed. */
        member->observed_since_ns = redlock__max(member->observed_since_ns, since_ns);
    memcpy(member->first_seen, info->first_seen, sizeof member->first_seen);
    member->first_seen_ns = since_ns;
    member->confirmed_ns = info->first_seen_sent_ns;
    return flushed;
}

/* Cache `info` and update the node state that depends on the reply to `command`. If the node may
 * have lost locks, restart its quarantine and return true. If the node cannot store its quarantine
 * start, a membership record reply counts as confirmation that it has kept its data until
 * now_ns. */
static bool update_info(struct redlock__member *member, enum redlock__command command,
                        const struct redlock__server_info *info, int64_t now_ns)
{
    member->info = *info;
    switch (redlock__info_kind_of(command)) {
    case REDLOCK__INFO_RECORD:
        update_record(member);
        if (info->errors[REDLOCK__INFO_FIRST_SEEN][0] != '\0') /* the only evidence available */
            member->confirmed_ns = now_ns;
        break;
    case REDLOCK__INFO_REPLICATION:
        return update_replication(member, now_ns);
    case REDLOCK__INFO_FIRST_SEEN:
        return update_first_seen(member, now_ns);
    case REDLOCK__INFO_FENCE_STATE:
        update_epoch(member);
        break;
    case REDLOCK__INFO_SERVER:
    case REDLOCK__INFO_MEMORY:
    case REDLOCK__INFO_SETTINGS:
    case REDLOCK__INFO_CLOCK:
    case REDLOCK__INFO_KINDS:
        break;
    }
    return detect_lost_record(member, now_ns);
}

bool redlock__member_handle_reply(struct redlock__member *member, enum redlock__command command,
                                  const struct redlock__server_info *info, int64_t now_ns)
{
    bool had_fencing_state = redlock__member_has_fencing_state(member), lost_data;

    if (command == REDLOCK__CMD_INFO_SERVER) { /* repeated because it failed in the handshake */
        /* The run ID is new to the client, but a restart would have closed the connection. */
        (void)redlock__member_handle_handshake(member, info, now_ns);
        return false;
    }
    if (strcmp(member->info.run_id, info->run_id) != 0)
        return false; /* the handshake of this run has not been handled yet */
    lost_data = update_info(member, command, info, now_ns);
    member->waiver_pending = member->waiver_pending && may_deserve_waiver(member);
    if (had_fencing_state && !redlock__member_has_fencing_state(member))
        member->fencing_lost_ns = now_ns;
    return lost_data;
}

void redlock__member_record_clock_jump(struct redlock__member *member, int64_t now_ns)
{
    member->clock_jump_ns = now_ns;
    member->clock_jump_server_us = member->info.sample.server_us;
}

void redlock__member_clear_clock_jump(struct redlock__member *member)
{
    member->clock_jump_ns = REDLOCK__NEVER;
    member->clock_jump_server_us = 0;
}

/* ---- eligibility -------------------------------------------------------- */

/* Return a verdict on whether and when a node can vote, with a printf-style reason. */
__attribute__((format(printf, 4, 5))) static struct redlock__eligibility
make_eligibility(redlock_eligibility kind, bool can_vote, int64_t can_vote_at_ns,
                 const char *format, ...)
{
    struct redlock__eligibility eligibility = {
        .kind = kind, .can_vote = can_vote, .can_vote_at_ns = can_vote_at_ns};
    va_list arguments;

    assert(can_vote == (kind == REDLOCK_ELIGIBILITY_CAN_VOTE));
    va_start(arguments, format);
    (void)vsnprintf(eligibility.text, sizeof eligibility.text, format, arguments);
    va_end(arguments);
    return eligibility;
}

/* Convert nanoseconds to seconds, rounding up. Return 0 for a negative duration. */
static int64_t ceil_seconds(int64_t ns)
{
    return ns <= 0 ? 0 : (ns - 1) / (1000 * REDLOCK__MS) + 1;
}

/* Return when the node's quarantine (its wait before voting) ends, timed by this client or by a
 * timestamp key on the node, whichever is earlier. The key relies on the node's clock, so it gets
 * an extra second of margin. */
static int64_t quarantine_end_ns(const struct redlock__member *member,
                                 const struct redlock__membership *membership)
{
    int64_t end = redlock__add_saturating(member->observed_since_ns, membership->quarantine_ns);

    if (member->first_seen_ns != REDLOCK__NEVER)
        end = redlock__min(
            end, redlock__add_saturating(
                     redlock__add_saturating(member->first_seen_ns, membership->quarantine_ns),
                     1000 * REDLOCK__MS));
    return end;
}

/* Return a "cannot vote until end_ns" verdict for a node that refused to store the start of its
 * quarantine, so that each client times its own. The reason quotes the node's error. */
static struct redlock__eligibility describe_local_quarantine(const struct redlock__member *member,
                                                             int64_t end_ns, int64_t now_ns)
{
    const char *refusal = member->info.errors[REDLOCK__INFO_FIRST_SEEN];
    char error[REDLOCK_TEXT_LEN];

    return make_eligibility(
        REDLOCK_ELIGIBILITY_QUARANTINED, false, end_ns,
        "may have lost a lock; must be observed by this client for %" PRId64 " s more: %s",
        ceil_seconds(end_ns - now_ns),
        redlock__explain_error(error, refusal, "+eval +set +time ~libredlock:*"));
}

/* Return whether and when a node can vote in strict mode (a maximum TTL is set). It can if its
 * membership record shows no restart, it restarted with durable data, or it has been observed until
 * any lost lock has expired. A node recorded as durable cannot vote while appendonly is off. */
static struct redlock__eligibility check_quarantine(const struct redlock__member *member,
                                                    const struct redlock__membership *membership,
                                                    int64_t now_ns)
{
    int64_t end_ns = quarantine_end_ns(member, membership);

    assert(membership->strict);
    assert(!member->quarantine_waived || member->started_durable);
    if (redlock__member_lost_durability(member))
        return make_eligibility(
            REDLOCK_ELIGIBILITY_QUARANTINED, false, REDLOCK__NEVER,
            "initialized as durable, but appendonly is off, so a restart would lose locks; "
            "set appendonly yes");
    if (redlock__member_has_current_record(member))
        return make_eligibility(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                                "its membership record is current");
    if (member->quarantine_waived)
        return make_eligibility(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                                "restarted, but is durable and kept its data");
    if (member->confirmed_ns >= end_ns)
        return make_eligibility(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                                "its quarantine has ended");
    end_ns = redlock__max(end_ns, redlock__add_saturating(now_ns, 1));
    if (!membership->initialized)
        return make_eligibility(
            REDLOCK_ELIGIBILITY_QUARANTINED, false, end_ns,
            "not initialized, can vote in %" PRId64
            " s; if no lock is held, run redlock init --assume-no-locks --max-ttl %" PRId64 "ms",
            ceil_seconds(end_ns - now_ns), membership->max_ttl_ms);
    if (member->info.errors[REDLOCK__INFO_FIRST_SEEN][0] != '\0')
        return describe_local_quarantine(member, end_ns, now_ns);
    if (!member->info.has_record)
        return make_eligibility(
            REDLOCK_ELIGIBILITY_QUARANTINED, false, end_ns,
            "has no membership record, so it is new or lost its data; can vote in %" PRId64 " s",
            ceil_seconds(end_ns - now_ns));
    return make_eligibility(REDLOCK_ELIGIBILITY_QUARANTINED, false, end_ns,
                            "restarted and may have lost a lock; can vote in %" PRId64 " s",
                            ceil_seconds(end_ns - now_ns));
}

/* Return the eligibility of a node whose server info `kind` could not be read. It can vote only in
 * standard mode (no maximum TTL is set). `permission` is the ACL rule to suggest. */
static struct redlock__eligibility check_unreadable(const struct redlock__member *member,
                                                    const struct redlock__membership *membership,
                                                    enum redlock__info_kind kind,
                                                    const char *permission, int64_t now_ns)
{
    char error[REDLOCK_TEXT_LEN];

    (void)redlock__explain_error(error, member->info.errors[kind], permission);
    if (membership->strict)
        return make_eligibility(REDLOCK_ELIGIBILITY_UNREADABLE, false, REDLOCK__NEVER,
                                "strict mode needs server info: %s", error);
    return make_eligibility(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                            "standard mode needs no server info: %s", error);
}

/* Return a "cannot vote" verdict for a node whose clock jumped, with the size of the jump and the
 * time at which it can vote again. */
static struct redlock__eligibility describe_clock_jump(const struct redlock__member *member,
                                                       const struct redlock__membership *membership,
                                                       int64_t now_ns)
{
    const struct redlock__drift *clock = &member->clock;
    int64_t end_ns = redlock__add_saturating(member->clock_jump_ns, membership->quarantine_ns);
    int64_t middle_ms = (clock->jump_min_ns / 2 + clock->jump_max_ns / 2) / REDLOCK__MS;

    return make_eligibility(
        REDLOCK_ELIGIBILITY_CLOCK_JUMP, false, end_ns,
        "its clock jumped by %+" PRId64 " ms %" PRId64 " s ago, can vote in %" PRId64 " s",
        middle_ms, ceil_seconds(now_ns - member->clock_jump_ns), ceil_seconds(end_ns - now_ns));
}

/* Fill *eligibility and return true if the node has never connected, is a Sentinel, cluster node,
 * replica or duplicate, has a conflicting or retired membership record, may evict locks without
 * permission, or has unreadable server info. Such a node cannot vote, except that the last two
 * conditions are tolerated if no maximum TTL is set. Otherwise return false. */
static bool check_configuration(const struct redlock__member *member,
                                const struct redlock__membership *membership, int64_t now_ns,
                                struct redlock__eligibility *eligibility)
{
    const struct redlock__server_info *info = &member->info;
    const char *cluster_error = redlock__server_info_cluster_error(info);

    if (!member->handshake_done)
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_UNKNOWN, false, REDLOCK__NEVER,
                                        "not connected yet");
    else if (info->mode == REDLOCK__SERVER_SENTINEL)
        *eligibility = make_eligibility(
            REDLOCK_ELIGIBILITY_UNSUPPORTED, false, REDLOCK__NEVER,
            "this is a Redis Sentinel, which stores no keys; list the Redis server "
            "that it monitors");
    else if (info->mode == REDLOCK__SERVER_CLUSTER || cluster_error != NULL)
        *eligibility = make_eligibility(
            REDLOCK_ELIGIBILITY_UNSUPPORTED, false, REDLOCK__NEVER,
            "%s; Redis Cluster is not supported, so list servers with cluster-enabled no",
            cluster_error != NULL ? cluster_error : "the server is in cluster mode");
    else if (info->replica)
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_REPLICA, false, REDLOCK__NEVER,
                                        "a replica of another server; list its primary instead");
    else if (member->duplicate_of != NULL)
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_DUPLICATE, false, REDLOCK__NEVER,
                                        "the same server as %.64s (run id %.12s...)",
                                        member->duplicate_of->address, info->run_id);
    else if (member->mismatch[0] != '\0')
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_CONFIG_MISMATCH, false, REDLOCK__NEVER,
                                        "%s", member->mismatch);
    else if (info->eviction_policy[0] != '\0' && membership->strict && !membership->allow_eviction)
        *eligibility =
            make_eligibility(REDLOCK_ELIGIBILITY_EVICTING, false, REDLOCK__NEVER,
                             "maxmemory-policy %s may evict locks: set noeviction, or use "
                             "allow_eviction (--allow-eviction)",
                             info->eviction_policy);
    else if (redlock__member_is_retired(member))
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_RETIRED, false, REDLOCK__NEVER,
                                        "retired by 'redlock init': list its replacement instead");
    else if (!info->known[REDLOCK__INFO_SERVER])
        *eligibility = check_unreadable(member, membership, REDLOCK__INFO_SERVER, "+info", now_ns);
    else if (info->run_id[0] == '\0' && membership->strict)
        *eligibility = make_eligibility(
            REDLOCK_ELIGIBILITY_UNREADABLE, false, REDLOCK__NEVER,
            "INFO reports no run_id, so restarts cannot be detected; use standard mode");
    else if (!info->known[REDLOCK__INFO_REPLICATION])
        *eligibility =
            check_unreadable(member, membership, REDLOCK__INFO_REPLICATION, "+info", now_ns);
    else if (!info->known[REDLOCK__INFO_RECORD])
        *eligibility = check_unreadable(member, membership, REDLOCK__INFO_RECORD,
                                        "+get ~libredlock:*", now_ns);
    else
        return false;
    return true;
}

struct redlock__eligibility
redlock__member_eligibility(const struct redlock__member *member,
                            const struct redlock__membership *membership, int64_t now_ns)
{
    struct redlock__eligibility eligibility;

    if (check_configuration(member, membership, now_ns, &eligibility))
        return eligibility;
    if (!membership->strict)
        return make_eligibility(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                                "standard mode has no quarantine");
    if (member->clock_jump_ns != REDLOCK__NEVER &&
        now_ns < redlock__add_saturating(member->clock_jump_ns, membership->quarantine_ns))
        return describe_clock_jump(member, membership, now_ns);
    return check_quarantine(member, membership, now_ns);
}

bool redlock__member_needs_observation(const struct redlock__member *member,
                                       const struct redlock__membership *membership, int64_t now_ns)
{
    struct redlock__eligibility eligibility;

    if (!membership->strict || member->quarantine_waived ||
        redlock__member_has_current_record(member) ||
        check_configuration(member, membership, now_ns, &eligibility))
        return false;
    return membership->initialized ||
           redlock__member_eligibility(member, membership, now_ns).kind !=
               REDLOCK_ELIGIBILITY_CAN_VOTE;
}

bool redlock__member_needs_record(const struct redlock__member *member,
                                  const struct redlock__membership *membership, int64_t now_ns,
                                  struct redlock__record *record)
{
    bool clear_durable = member->has_record && member->record.durable &&
                         (member->replicas_seen ||
                          (member->info.known[REDLOCK__INFO_SETTINGS] && !member->info.durable));

    if (!membership->initialized ||
        !redlock__member_eligibility(member, membership, now_ns).can_vote ||
        member->info.record_write_denied ||
        (redlock__member_has_current_record(member) && !clear_durable))
        return false;
    *record = membership->record;
    record->member = member->has_record ? member->record.member : member->number;
    record->durable = member->info.known[REDLOCK__INFO_SETTINGS] && member->info.durable &&
                      !member->replicas_seen;
    if (member->has_record && !member->record.durable && !member->quarantine_waived)
        record->durable = false; /* only initialization can set this again */
    record->second_offset = member->info.second_offset;
    memcpy(record->run_id, member->info.run_id, sizeof record->run_id);
    return true;
}

/* ---- fencing ------------------------------------------------------------ */

bool redlock__member_has_fencing_state(const struct redlock__member *member)
{
    return member->has_epoch && strcmp(member->epoch.run_id, member->info.run_id) == 0;
}

/* Return the time from which reads of other nodes can restore the voter's fencing state. */
static int64_t recovery_start_ns(const struct redlock__member *member)
{
    return redlock__max(member->voter_since_ns, member->fencing_lost_ns);
}

bool redlock__member_is_unread_source(const struct redlock__member *source,
                                      const struct redlock__member *recovering)
{
    int64_t read_ns =
        redlock__max(source->info.high_water_sent_ns, source->info.fence_read_error_sent_ns);

    return redlock__member_has_fencing_state(source) && read_ns < recovery_start_ns(recovering);
}

/* Set *number to the largest fencing number known to the other connected voters, or to the node's
 * old epoch if that is larger. Return true if enough of them were read after `node` lost its
 * fencing state and regained its vote. */
static bool find_recovery_epoch(const struct redlock__member *members, uint32_t node,
                                const struct redlock__membership *membership, uint32_t ready,
                                int64_t *number)
{
    int64_t since_ns = recovery_start_ns(&members[node]);
    uint32_t sources = 0;

    *number = members[node].has_epoch ? members[node].epoch.number : 0;
    for (uint32_t i = 0; i < membership->node_count; i++) {
        const struct redlock__member *other = &members[i];

        if (i == node || (ready >> i & 1) == 0 || other->voter_since_ns == REDLOCK__NEVER ||
            other->fencing_may_be_old || !redlock__member_has_fencing_state(other) ||
            other->info.high_water_sent_ns < since_ns)
            continue;
        sources++;
        *number = redlock__max(*number, redlock__max(other->info.high_water, other->epoch.number));
    }
    return sources >= redlock__membership_recovery_sources(membership);
}

bool redlock__member_needs_epoch(const struct redlock__member *members, uint32_t node,
                                 const struct redlock__membership *membership, uint32_t ready,
                                 struct redlock__epoch *epoch)
{
    const struct redlock__member *member = &members[node];

    assert(node < membership->node_count);
    if (!membership->initialized || member->voter_since_ns == REDLOCK__NEVER ||
        !member->info.known[REDLOCK__INFO_FENCE_STATE] ||
        !redlock__member_has_current_record(
            member) || /* the write needs the record to detect a flush */
        member->info.recover_denied ||
        redlock__member_has_fencing_state(member) ||
        (member->info.epoch_text[0] != '\0' && !member->has_epoch)) /* possibly a newer format */
        return false;
    memcpy(epoch->run_id, member->info.run_id, sizeof epoch->run_id);
    epoch->number = member->epoch.number;
    if (member->quarantine_waived && member->has_epoch)
        return true;
    return find_recovery_epoch(members, node, membership, ready, &epoch->number);
}
