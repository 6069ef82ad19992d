/*
 * See member.h. Source of the restart guard: redis.io, "Distributed Locks with Redis", on
 * delayed restarts; what counts as evidence instead of waiting is our own and argued for in
 * docs/safety.md.
 */
#include "membership/member.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "util/arith.h"

void redlock__member_init(struct redlock__member *member, uint32_t number, const char *address)
{
    *member = (struct redlock__member){.number = number,
                                       .barred_since_ns = REDLOCK__NEVER,
                                       .seen_since_ns = REDLOCK__NEVER,
                                       .counts_since_ns = REDLOCK__NEVER,
                                       .forgot_ns = INT64_MIN};
    (void)snprintf(member->address, sizeof member->address, "%s", address);
}

/* ---- evidence ----------------------------------------------------------- */

static void begin_anew(struct redlock__member *member, int64_t now_ns)
{
    member->watched_ns = member->proven_ns = now_ns;
    member->seen_since_ns = REDLOCK__NEVER;
    member->seen[0] = '\0';
}

/* A primary that was a replica for a while keeps its run id, and has the other's data: its
 * second_repl_offset is another one from then on. -1 is none: it was no replica, or has had none of
 * its own for repl-backlog-ttl since. By then what it forgot is over. */
static bool has_others_data(const struct redlock__server_info *facts, int64_t second_offset)
{
    return facts->second_offset != -1 && facts->second_offset != second_offset;
}

bool redlock__member_is_marked(const struct redlock__member *member)
{
    return member->parsed && !member->marker.retired &&
           member->facts.given[REDLOCK__FACT_REPLICATION] &&
           !has_others_data(&member->facts, member->marker.second_offset) &&
           strcmp(member->marker.run_id, member->facts.run_id) == 0;
}

/* A promoted replica has another server's data, and lags behind it. What it says of its past is
 * lost when it restarts; so replicas seen earlier count as well, and the marker keeps that. */
bool redlock__member_is_durable(const struct redlock__member *member)
{
    const struct redlock__server_info *facts = &member->facts;

    return (!member->parsed || member->marker.durable) && facts->given[REDLOCK__FACT_SETTINGS] &&
           facts->durable && facts->given[REDLOCK__FACT_REPLICATION] && !facts->replica &&
           facts->replicas == 0 && facts->second_offset == -1 && !member->replicas_seen;
}

bool redlock__member_is_lapsed(const struct redlock__member *member)
{
    return (member->waived || redlock__member_is_marked(member)) && member->marker.durable &&
           member->facts.given[REDLOCK__FACT_SETTINGS] && member->facts.unlogged;
}

bool redlock__member_kept_data(const struct redlock__member *member,
                               const struct redlock__membership *fleet)
{
    return fleet->strict ? member->waived : member->started_durable;
}

bool redlock__member_is_young(const struct redlock__member *member, int64_t ttl_ms, int64_t now_ns)
{
    const struct redlock__server_info *facts = &member->facts;

    if (!facts->given[REDLOCK__FACT_SERVER] || facts->uptime_s < 0)
        return false;
    return 1000 * facts->uptime_s + (now_ns - facts->uptime_read_ns) / REDLOCK__MS < ttl_ms;
}

static void take_marker(struct redlock__member *member)
{
    member->parsed = member->facts.given[REDLOCK__FACT_MARKER] && member->facts.marked &&
                     redlock__record_parse(member->facts.marker_text, &member->marker);
    if (!redlock__member_is_marked(member))
        return;
    member->seen[0] = '\0'; /* that key went when the marker was written */
    member->seen_since_ns = REDLOCK__NEVER;
}

static void take_base(struct redlock__member *member)
{
    member->based = member->facts.given[REDLOCK__FACT_FLOOR] &&
                    redlock__epoch_parse(member->facts.base_text, &member->base);
}

/* True if it is, or since `before` was, another server's replica: its data were exchanged. */
static bool take_replication(struct redlock__member *member,
                             const struct redlock__server_info *before, int64_t now_ns)
{
    const struct redlock__server_info *facts = &member->facts;

    if (!facts->given[REDLOCK__FACT_REPLICATION])
        return false;
    member->was_primary |= !facts->replica;
    if (facts->replicas != 0 || facts->replica) /* an unknown count may hide replicas */
        member->replicas_seen = true;
    if (!facts->replica && (!before->given[REDLOCK__FACT_REPLICATION] ||
                            !has_others_data(facts, before->second_offset)))
        return false;
    member->started_durable = member->waived = false;
    begin_anew(member, now_ns);
    return true;
}

/* The marker is gone, or another one that doesn't name this run: the keys beside it are gone or
 * exchanged as well. */
static bool lost_marker(struct redlock__member *member, const char *before, int64_t now_ns)
{
    const struct redlock__server_info *facts = &member->facts;

    if (!facts->given[REDLOCK__FACT_MARKER] || strcmp(before, facts->marker_text) == 0 ||
        redlock__member_is_marked(member))
        return false;
    member->started_durable = member->waived = false;
    begin_anew(member, now_ns);
    return true;
}

bool redlock__member_greeted(struct redlock__member *member,
                             const struct redlock__server_info *facts, int64_t now_ns)
{
    bool another = strcmp(member->facts.run_id, facts->run_id) != 0;
    bool again = member->greeted;
    struct redlock__server_info before = member->facts;
    bool remembered = redlock__member_remembers(member);
    bool was_volatile = before.given[REDLOCK__FACT_SETTINGS] && !before.durable;
    bool exchanged;

    member->facts = *facts;
    member->greeted = true;
    member->seen_owed = false;
    take_marker(member);
    take_base(member);
    exchanged = take_replication(member, &before, now_ns);
    if (remembered && !redlock__member_remembers(member))
        member->forgot_ns = now_ns;
    member->proven_ns = member->watched_ns;
    if (another || !again) {
        member->started_durable =
            redlock__member_is_durable(member) && (member->parsed || !was_volatile);
        member->waived = member->started_durable && member->parsed;
        /* Keys that survive a restart are affected by a clock jump during it. */
        if (!member->started_durable) {
            redlock__drift_reset(&member->clock);
            redlock__member_unbar(member);
        }
        begin_anew(member, now_ns);
        member->counts_since_ns = REDLOCK__NEVER;
        return again && !member->waived;
    }
    return lost_marker(member, before.marker_text, now_ns) || exchanged;
}

/* By the first word: another one may follow when the primary's clock was set. */
static bool is_same_key(const char *a, const char *b)
{
    size_t len = strcspn(a, " ");

    return strcspn(b, " ") == len && memcmp(a, b, len) == 0;
}

/* The primary's own key for this run: gone or another one means that it was flushed. */
static bool take_seen(struct redlock__member *member, int64_t now_ns)
{
    const struct redlock__server_info *facts = &member->facts;
    int64_t age_ns = redlock__max(facts->seen_age_us, 0);

    bool flushed = member->seen[0] != '\0' && !is_same_key(member->seen, facts->seen);
    int64_t since_ns;

    member->seen_owed = false;
    if (!facts->given[REDLOCK__FACT_SEEN])
        return false;
    if (flushed)
        begin_anew(member, now_ns);
    age_ns = age_ns > INT64_MAX / 1000 ? INT64_MAX : age_ns * 1000;
    since_ns = redlock__add(facts->seen_asked_ns, -age_ns);
    if (member->seen[0] == '\0') /* what was before the key is not vouched for */
        member->watched_ns = redlock__max(member->watched_ns, since_ns);
    memcpy(member->seen, facts->seen, sizeof member->seen);
    member->seen_since_ns = since_ns;
    member->proven_ns = facts->seen_asked_ns;
    return flushed;
}

static bool take_in(struct redlock__member *member, enum redlock__command command,
                    const struct redlock__server_info *facts, int64_t now_ns)
{
    struct redlock__server_info before = member->facts;

    member->facts = *facts;
    switch (redlock__info_kind_of(command)) {
    case REDLOCK__FACT_MARKER:
        take_marker(member);
        if (facts->refusal[REDLOCK__FACT_SEEN][0] != '\0') /* the marker is all there is */
            member->proven_ns = now_ns;
        break;
    case REDLOCK__FACT_REPLICATION:
        return take_replication(member, &before, now_ns);
    case REDLOCK__FACT_SEEN:
        return take_seen(member, now_ns);
    case REDLOCK__FACT_FLOOR:
        take_base(member);
        break;
    case REDLOCK__FACT_SERVER:
    case REDLOCK__FACT_MEMORY:
    case REDLOCK__FACT_SETTINGS:
    case REDLOCK__FACT_CLOCK:
    case REDLOCK__FACTS:
        break;
    }
    return lost_marker(member, before.marker_text, now_ns);
}

bool redlock__member_told(struct redlock__member *member, enum redlock__command command,
                          const struct redlock__server_info *facts, int64_t now_ns)
{
    bool remembered = redlock__member_remembers(member), forgot;

    if (command == REDLOCK__CMD_INFO_SERVER) /* repeated because it failed in the handshake */
        return redlock__member_greeted(member, facts, now_ns);
    if (strcmp(member->facts.run_id, facts->run_id) != 0)
        return false; /* said before its greeting was taken in */
    forgot = take_in(member, command, facts, now_ns);
    if (remembered && !redlock__member_remembers(member))
        member->forgot_ns = now_ns;
    return forgot;
}

void redlock__member_bar(struct redlock__member *member, int64_t now_ns)
{
    member->barred_since_ns = now_ns;
    member->stepped_us = member->facts.sample.server_us;
}

void redlock__member_unbar(struct redlock__member *member)
{
    member->barred_since_ns = REDLOCK__NEVER;
    member->stepped_us = 0;
}

/* ---- standing ----------------------------------------------------------- */

__attribute__((format(printf, 4, 5))) static struct redlock__eligibility
stand(redlock_eligibility kind, bool counts, int64_t counts_at_ns, const char *format, ...)
{
    struct redlock__eligibility standing = {
        .kind = kind, .counts = counts, .counts_at_ns = counts_at_ns};
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(standing.text, sizeof standing.text, format, arguments);
    va_end(arguments);
    return standing;
}

/* Whole seconds, rounded up. */
static int64_t seconds(int64_t ns)
{
    return ns <= 0 ? 0 : (ns - 1) / (1000 * REDLOCK__MS) + 1;
}

/* When it will count in a fleet with markers, if its evidence doesn't break. The primary's own key
 * is a second worse, since what it is compared with is what another process saw. */
static int64_t probation_end(const struct redlock__member *member,
                             const struct redlock__membership *fleet)
{
    int64_t end = redlock__add(member->watched_ns, fleet->guard_ns);

    if (member->seen_since_ns != REDLOCK__NEVER)
        end = redlock__min(end, redlock__add(redlock__add(member->seen_since_ns, fleet->guard_ns),
                                             1000 * REDLOCK__MS));
    return end;
}

/* Describe a quarantine whose start cannot be stored on the node, so each client times its own. */
static struct redlock__eligibility stand_untimed(const struct redlock__member *member,
                                                 int64_t end_ns, int64_t now_ns)
{
    const char *why = member->facts.refusal[REDLOCK__FACT_SEEN];
    char error[REDLOCK_TEXT_LEN];

    return stand(REDLOCK_ELIGIBILITY_QUARANTINED, false, end_ns,
                 "may have lost a lock; must be observed by this client for %" PRId64 " s more: %s",
                 seconds(end_ns - now_ns),
                 redlock__explain_error(error, why, "+eval +set ~libredlock:*"));
}

/* Apply the restart rules of strict mode. */
static struct redlock__eligibility check_quarantine(const struct redlock__member *member,
                                                    const struct redlock__membership *fleet,
                                                    int64_t now_ns)
{
    int64_t end_ns = probation_end(member, fleet);

    if (redlock__member_is_lapsed(member))
        return stand(
            REDLOCK_ELIGIBILITY_QUARANTINED, false, REDLOCK__NEVER,
            "initialized as durable, but appendonly is off, so a restart would lose locks; "
            "set appendonly yes");
    if (redlock__member_is_marked(member))
        return stand(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                     "its membership record is current");
    if (member->waived)
        return stand(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                     "restarted, but is durable and kept its data");
    if (member->proven_ns >= end_ns)
        return stand(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns, "its quarantine has ended");
    end_ns = redlock__max(end_ns, redlock__add(now_ns, 1));
    if (!fleet->marked)
        return stand(REDLOCK_ELIGIBILITY_QUARANTINED, false, end_ns,
                     "not initialized, can vote in %" PRId64
                     " s; if no lock is held, run redlock init --no-leases-out --max-ttl %" PRId64
                     "ms",
                     seconds(end_ns - now_ns), fleet->max_ttl_ms);
    if (member->facts.refusal[REDLOCK__FACT_SEEN][0] != '\0')
        return stand_untimed(member, end_ns, now_ns);
    if (!member->facts.marked)
        return stand(REDLOCK_ELIGIBILITY_QUARANTINED, false, end_ns,
                     "has no membership record, so it is new or lost its data; can vote in %" PRId64
                     " s",
                     seconds(end_ns - now_ns));
    return stand(REDLOCK_ELIGIBILITY_QUARANTINED, false, end_ns,
                 "restarted and may have lost a lock; can vote in %" PRId64 " s",
                 seconds(end_ns - now_ns));
}

/* Decide on a node whose `fact` could not be read. Only strict mode needs it. */
static struct redlock__eligibility stand_refused(const struct redlock__member *member,
                                                 const struct redlock__membership *fleet,
                                                 enum redlock__info_kind fact, const char *right,
                                                 int64_t now_ns)
{
    char error[REDLOCK_TEXT_LEN];

    (void)redlock__explain_error(error, member->facts.refusal[fact], right);
    if (fleet->strict)
        return stand(REDLOCK_ELIGIBILITY_UNREADABLE, false, REDLOCK__NEVER,
                     "strict mode needs server info: %s", error);
    return stand(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns, "can vote without server info: %s",
                 error);
}

static struct redlock__eligibility stand_stepped(const struct redlock__member *member,
                                                 const struct redlock__membership *fleet,
                                                 int64_t now_ns)
{
    const struct redlock__drift *clock = &member->clock;
    int64_t end_ns = redlock__add(member->barred_since_ns, fleet->guard_ns);
    int64_t middle_ms = (clock->step_least_ns / 2 + clock->step_most_ns / 2) / REDLOCK__MS;

    return stand(REDLOCK_ELIGIBILITY_CLOCK_JUMP, false, end_ns,
                 "its clock jumped by %+" PRId64 " ms %" PRId64 " s ago, can vote in %" PRId64 " s",
                 middle_ms, seconds(now_ns - member->barred_since_ns), seconds(end_ns - now_ns));
}

/* Check the role, identity and settings of a node. Return true if they decide *standing. */
static bool stand_apart(const struct redlock__member *member,
                        const struct redlock__membership *fleet, int64_t now_ns,
                        struct redlock__eligibility *standing)
{
    const struct redlock__server_info *facts = &member->facts;
    const char *cluster_error = redlock__server_info_cluster_error(facts);

    if (!member->greeted)
        *standing = stand(REDLOCK_ELIGIBILITY_UNKNOWN, false, REDLOCK__NEVER, "not connected yet");
    else if (facts->mode == REDLOCK__SERVER_SENTINEL)
        *standing = stand(REDLOCK_ELIGIBILITY_UNSUPPORTED, false, REDLOCK__NEVER,
                          "this is a Redis Sentinel, which stores no keys; list the Redis server "
                          "that it monitors");
    else if (facts->mode == REDLOCK__SERVER_CLUSTER || cluster_error != NULL)
        *standing =
            stand(REDLOCK_ELIGIBILITY_UNSUPPORTED, false, REDLOCK__NEVER,
                  "%s; Redis Cluster is not supported, so list servers with cluster-enabled no",
                  cluster_error != NULL ? cluster_error : "the server is in cluster mode");
    else if (facts->replica)
        *standing = stand(REDLOCK_ELIGIBILITY_REPLICA, false, REDLOCK__NEVER,
                          "a replica of another server; list its primary instead");
    else if (member->twin != NULL)
        *standing = stand(REDLOCK_ELIGIBILITY_DUPLICATE, false, REDLOCK__NEVER,
                          "the same server as %.64s (run id %.12s...)", member->twin->address,
                          facts->run_id);
    else if (member->misfit[0] != '\0')
        *standing =
            stand(REDLOCK_ELIGIBILITY_CONFIG_MISMATCH, false, REDLOCK__NEVER, "%s", member->misfit);
    else if (facts->policy[0] != '\0' && fleet->strict && !fleet->allow_eviction)
        *standing = stand(REDLOCK_ELIGIBILITY_EVICTING, false, REDLOCK__NEVER,
                          "maxmemory-policy %s may evict locks: set noeviction, or use "
                          "allow_eviction (--allow-eviction)",
                          facts->policy);
    else if (member->parsed && member->marker.retired)
        *standing = stand(REDLOCK_ELIGIBILITY_RETIRED, false, REDLOCK__NEVER,
                          "retired by 'redlock init': list its replacement instead");
    else if (!facts->given[REDLOCK__FACT_SERVER])
        *standing = stand_refused(member, fleet, REDLOCK__FACT_SERVER, "+info", now_ns);
    else if (facts->run_id[0] == '\0' && fleet->strict)
        *standing =
            stand(REDLOCK_ELIGIBILITY_UNREADABLE, false, REDLOCK__NEVER,
                  "INFO reports no run_id, so restarts cannot be detected; use standard mode");
    else if (!facts->given[REDLOCK__FACT_REPLICATION])
        *standing = stand_refused(member, fleet, REDLOCK__FACT_REPLICATION, "+info", now_ns);
    else if (!facts->given[REDLOCK__FACT_MARKER])
        *standing =
            stand_refused(member, fleet, REDLOCK__FACT_MARKER, "+get ~libredlock:*", now_ns);
    else
        return false;
    return true;
}

struct redlock__eligibility redlock__member_standing(const struct redlock__member *member,
                                                     const struct redlock__membership *fleet,
                                                     int64_t now_ns)
{
    struct redlock__eligibility standing;

    if (stand_apart(member, fleet, now_ns, &standing))
        return standing;
    if (!fleet->strict)
        return stand(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns, "can vote (standard mode)");
    if (member->barred_since_ns != REDLOCK__NEVER &&
        now_ns < redlock__add(member->barred_since_ns, fleet->guard_ns))
        return stand_stepped(member, fleet, now_ns);
    return check_quarantine(member, fleet, now_ns);
}

bool redlock__member_on_probation(const struct redlock__member *member,
                                  const struct redlock__membership *fleet, int64_t now_ns)
{
    struct redlock__eligibility standing;

    if (!fleet->strict || member->waived || redlock__member_is_marked(member) ||
        stand_apart(member, fleet, now_ns, &standing))
        return false;
    return fleet->marked ||
           redlock__member_standing(member, fleet, now_ns).kind != REDLOCK_ELIGIBILITY_CAN_VOTE;
}

bool redlock__member_wants_mark(const struct redlock__member *member,
                                const struct redlock__membership *fleet, int64_t now_ns,
                                struct redlock__record *marker)
{
    bool demote = member->parsed && member->marker.durable &&
                  (member->replicas_seen ||
                   (member->facts.given[REDLOCK__FACT_SETTINGS] && !member->facts.durable));

    if (!fleet->marked || !redlock__member_standing(member, fleet, now_ns).counts ||
        member->facts.mark_refused || (redlock__member_is_marked(member) && !demote))
        return false;
    *marker = fleet->marker;
    marker->member = member->parsed ? member->marker.member : member->number;
    marker->durable = member->facts.given[REDLOCK__FACT_SETTINGS] && member->facts.durable &&
                      !member->replicas_seen;
    if (member->parsed && !member->marker.durable && !member->waived)
        marker->durable = false; /* init alone says that again */
    marker->second_offset = member->facts.second_offset;
    memcpy(marker->run_id, member->facts.run_id, sizeof marker->run_id);
    return true;
}

/* ---- fencing numbers ---------------------------------------------------- */

bool redlock__member_remembers(const struct redlock__member *member)
{
    return member->based && strcmp(member->base.run_id, member->facts.run_id) == 0;
}

/* The largest number known to those others that remember, if a quorum of them was asked since. */
static bool recover_from(const struct redlock__member *members, uint32_t i,
                         const struct redlock__membership *fleet, uint32_t ready, int64_t *number)
{
    int64_t since_ns = redlock__max(members[i].counts_since_ns, members[i].forgot_ns);
    uint32_t heard = 0;

    *number = members[i].based ? members[i].base.number : 0;
    for (uint32_t j = 0; j < fleet->n; j++) {
        const struct redlock__member *other = &members[j];

        if (j == i || (ready >> j & 1) == 0 || other->counts_since_ns == REDLOCK__NEVER ||
            !redlock__member_remembers(other) || other->facts.floor_asked_ns < since_ns)
            continue;
        heard++;
        *number = redlock__max(*number, redlock__max(other->facts.floor, other->base.number));
    }
    return heard >= fleet->quorum;
}

bool redlock__member_wants_base(const struct redlock__member *members, uint32_t i,
                                const struct redlock__membership *fleet, uint32_t ready,
                                struct redlock__epoch *base)
{
    const struct redlock__member *member = &members[i];

    if (!fleet->marked || member->counts_since_ns == REDLOCK__NEVER ||
        !member->facts.given[REDLOCK__FACT_FLOOR] ||
        !redlock__member_is_marked(member) || /* by whose marker a flush shows */
        member->facts.recover_refused || redlock__member_remembers(member) ||
        (member->facts.base_text[0] != '\0' && !member->based)) /* of a later version? */
        return false;
    memcpy(base->run_id, member->facts.run_id, sizeof base->run_id);
    base->number = member->base.number;
    if (member->waived && member->based)
        return true;
    return recover_from(members, i, fleet, ready, &base->number);
}
