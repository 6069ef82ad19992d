/*
 * Tracks the evidence about one node and decides whether the node can vote.
 *
 * The quarantine is the delayed restart of "Distributed Locks with Redis" (redis.io), enforced by
 * the client. See "Quarantine" in docs/protocol.md.
 */
#include "eligibility/node_record.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lock/validity.h"

enum {
    STANDARD_CLEANUP_MS = 60000, /* standard mode has no maximum TTL to bound release retries */
    MIN_QUARANTINE_PPM = 10000,  /* the default drift allowance, which other clients may use */
    QUARANTINE_MARGIN_MS = 1000
};

#define MARKER_PERMISSIONS "+eval +time +get +set ~libredlock:*"

void redlock__node_record_init(struct redlock__node_record *record, const char *address)
{
    *record = (struct redlock__node_record){.clock_jump_ns = REDLOCK__NEVER};
    (void)snprintf(record->address, sizeof record->address, "%s", address);
}

/* ---- evidence ----------------------------------------------------------- */

/* A node that replicates is not durable, because a restart may put its replica in its place. That
 * may lack recent locks, and INFO stops showing the promotion after a restart. */
bool redlock__node_record_is_durable(const struct redlock__node_record *record)
{
    return record->info.known[REDLOCK__INFO_SETTINGS] && record->info.durable &&
           record->info.known[REDLOCK__INFO_REPLICATION] && !record->replicates;
}

bool redlock__node_record_is_young(const struct redlock__node_record *record, int64_t ttl_ms,
                                   int64_t now_ns)
{
    const struct redlock__server_info *info = &record->info;

    if (!info->known[REDLOCK__INFO_SERVER] || info->uptime_s < 0)
        return false;
    return 1000 * info->uptime_s + (now_ns - info->uptime_read_ns) / REDLOCK__MS < ttl_ms;
}

static bool shows_replication(const struct redlock__server_info *info)
{
    /* An unknown number of replicas is negative, and may hide some. */
    return info->replica || info->replicas != 0 ||
           strcmp(info->promotion, REDLOCK__NO_PROMOTION) != 0;
}

/* Record the node's use of replication. Return true if it is a replica, or has been one since its
 * role was last read, so that its data was replaced. */
static bool update_replication(struct redlock__node_record *record)
{
    const struct redlock__server_info *info = &record->info;
    bool has_promotion = strcmp(info->promotion, REDLOCK__NO_PROMOTION) != 0, promoted;

    if (!info->known[REDLOCK__INFO_REPLICATION])
        return false;
    promoted = has_promotion && record->last_promotion[0] != '\0' &&
               strcmp(record->last_promotion, info->promotion) != 0;
    memcpy(record->last_promotion, info->promotion, sizeof record->last_promotion);
    record->replicates |= shows_replication(info);
    return info->replica || promoted;
}

static enum redlock__marker_status classify_marker(const struct redlock__node_record *record)
{
    const struct redlock__server_info *info = &record->info;

    if (info->run_id[0] == '\0' || !info->known[REDLOCK__INFO_MARKER] ||
        !info->known[REDLOCK__INFO_REPLICATION])
        return REDLOCK__MARKER_UNKNOWN;
    if (!record->has_marker || info->replica ||
        !redlock__marker_is_current(&record->marker, info->run_id, info->promotion))
        return REDLOCK__MARKER_LOST;
    return REDLOCK__MARKER_CURRENT;
}

/* Parse and classify the node's marker. Return true if one that proved its data intact is gone. */
static bool update_marker(struct redlock__node_record *record)
{
    const struct redlock__server_info *info = &record->info;
    uint64_t previous_id = record->intact.id;

    record->has_marker = info->known[REDLOCK__INFO_MARKER] &&
                         redlock__marker_parse(info->marker_text, &record->marker);
    record->marker_status = classify_marker(record);
    if (record->marker_status == REDLOCK__MARKER_UNKNOWN)
        return false;
    if (record->marker_status == REDLOCK__MARKER_LOST) {
        record->intact.id = 0;
    } else if (record->marker.id != previous_id ||
               record->marker.since_us != record->intact.since_us) {
        /* Convert the time only once, so that later changes of the server's clock do not count. */
        int64_t age_us = redlock__max(info->marker_clock.server_us - record->marker.since_us, 0);

        record->intact.id = record->marker.id;
        record->intact.since_us = record->marker.since_us;
        record->intact.since_ns =
            redlock__add_saturating(info->marker_clock.read_ns, -age_us * 1000);
    }
    return previous_id != 0 && record->intact.id != previous_id;
}

/* Cache `info`, and return true if it shows that the node's data was lost or replaced. */
static bool update_info(struct redlock__node_record *record,
                        const struct redlock__server_info *info)
{
    bool lost;

    record->info = *info;
    lost = update_replication(record);
    lost = update_marker(record) || lost;
    record->kept_data &= !lost;
    return lost;
}

bool redlock__node_record_handle_handshake(struct redlock__node_record *record,
                                           const struct redlock__voting_rules *rules,
                                           const struct redlock__server_info *info)
{
    bool reconnected = record->handshake_done;
    bool new_run = !reconnected || strcmp(record->info.run_id, info->run_id) != 0;
    bool ended_volatile = record->info.known[REDLOCK__INFO_SETTINGS] && !record->info.durable;
    bool lost;

    record->run_changed |= new_run && record->info.run_id[0] != '\0';
    record->handshake_done = true;
    lost = update_info(record, info);
    if (!new_run)
        return lost;
    /* Strict mode trusts no restart, because a durable node can start from an older disk. */
    record->kept_data =
        !rules->strict && !lost && !ended_volatile && redlock__node_record_is_durable(record);
    /* If the node has kept its keys, keep its clock measurements too. The next sample then reveals
     * a clock jump during the restart, which has made those keys expire earlier. Otherwise no key
     * relies on the old measurements, so discard them. */
    if (!record->kept_data) {
        redlock__drift_reset(&record->clock);
        record->clock_jump_ns = REDLOCK__NEVER;
    }
    return reconnected && !record->kept_data;
}

void redlock__node_record_join_cluster(struct redlock__node_record *record,
                                       const struct redlock__server_info *info,
                                       const char *cluster_id)
{
    record->handshake_done = true;
    record->cluster_id = cluster_id;
    record->info = (struct redlock__server_info){
        .known = {[REDLOCK__INFO_SERVER] = true, [REDLOCK__INFO_REPLICATION] = true},
        .mode = REDLOCK__SERVER_CLUSTER,
        .uptime_s = -1,
        .replicas = -1,
        .promotion = REDLOCK__NO_PROMOTION};
    memcpy(record->info.server, info->server, sizeof info->server);
    memcpy(record->info.eviction_policy, info->eviction_policy, sizeof info->eviction_policy);
}

bool redlock__node_record_handle_reply(struct redlock__node_record *record,
                                       const struct redlock__voting_rules *rules,
                                       enum redlock__command command,
                                       const struct redlock__server_info *info)
{
    if (command == REDLOCK__CMD_INFO_SERVER) { /* repeated because it failed in the handshake */
        /* The run ID is new to the client, but a restart would have closed the connection. */
        (void)redlock__node_record_handle_handshake(record, rules, info);
        return false;
    }
    if (strcmp(record->info.run_id, info->run_id) != 0)
        return false; /* the handshake of this run has not been handled yet */
    return update_info(record, info);
}

void redlock__node_record_handle_clock_jump(struct redlock__node_record *record, int64_t now_ns)
{
    record->clock_jump_ns = now_ns;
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

int64_t redlock__quarantine_ms(const struct redlock__voting_rules *rules)
{
    uint32_t ppm = (uint32_t)redlock__max(rules->drift_ppm, MIN_QUARANTINE_PPM);

    return rules->max_ttl_ms + redlock__drift_ms(rules->max_ttl_ms, ppm) + QUARANTINE_MARGIN_MS;
}

/* Return the time at which every lock that the node may have lost has expired. */
static int64_t quarantine_end_ns(const struct redlock__node_record *record,
                                 const struct redlock__voting_rules *rules, int64_t now_ns)
{
    int64_t start_ns = record->intact.since_ns;

    if (record->marker_status == REDLOCK__MARKER_LOST)
        start_ns = now_ns;
    return redlock__after_ms(start_ns, redlock__quarantine_ms(rules));
}

/* Return the verdict on a node that answered a request of strict mode with `error`. */
static struct redlock__eligibility describe_refusal(const char *problem,
                                                    const struct redlock__info_error *error,
                                                    const char *permissions)
{
    char text[REDLOCK_TEXT_LEN];
    struct redlock__eligibility eligibility =
        make_eligibility(REDLOCK_ELIGIBILITY_UNREADABLE, false, REDLOCK__NEVER, "%s: %s", problem,
                         redlock__explain_error(text, error->refusal, error->text, permissions));

    if (error->refusal == REDLOCK_REFUSAL_WRONG_TYPE)
        return make_eligibility(
            REDLOCK_ELIGIBILITY_UNREADABLE, false, REDLOCK__NEVER,
            "its marker is not a string; run DEL libredlock:marker on this node");
    eligibility.denied = redlock__refusal_is_acl(error->refusal);
    return eligibility;
}

/* Return whether and when the node's marker lets it vote. */
static struct redlock__eligibility check_quarantine(const struct redlock__node_record *record,
                                                    const struct redlock__voting_rules *rules,
                                                    int64_t now_ns)
{
    int64_t end_ns = quarantine_end_ns(record, rules, now_ns);
    int64_t seconds = ceil_seconds(end_ns - now_ns);

    assert(record->marker_status != REDLOCK__MARKER_UNKNOWN);
    if (now_ns >= end_ns)
        return make_eligibility(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                                "it has lost no lock that could still be held");
    if (record->marker_status == REDLOCK__MARKER_LOST &&
        record->info.marker_write_error.text[0] != '\0')
        return describe_refusal("strict mode cannot write the marker",
                                &record->info.marker_write_error, MARKER_PERMISSIONS);
    /* A new node looks like one that has lost its data. */
    return make_eligibility(
        REDLOCK_ELIGIBILITY_QUARANTINED, false, end_ns,
        "is new, or may have lost a lock in a restart, failover or flush; can vote in %" PRId64
        " s",
        seconds);
}

/* Return the verdict on a node whose server info `kind` is unreadable without `permission`. */
static struct redlock__eligibility check_unreadable(const struct redlock__node_record *record,
                                                    const struct redlock__voting_rules *rules,
                                                    enum redlock__info_kind kind,
                                                    const char *permission, int64_t now_ns)
{
    const struct redlock__info_error *error = &record->info.errors[kind];
    char text[REDLOCK_TEXT_LEN];

    if (rules->strict)
        return describe_refusal("strict mode needs INFO, TIME and scripts", error, permission);
    (void)redlock__explain_error(text, error->refusal, error->text, permission);
    return make_eligibility(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                            "standard mode needs no server info: %s", text);
}

/* Return the verdict on a node that cannot vote until end_ns because its clock jumped. */
static struct redlock__eligibility describe_clock_jump(const struct redlock__node_record *record,
                                                       int64_t end_ns, int64_t now_ns)
{
    const struct redlock__drift *clock = &record->clock;
    int64_t middle_ms = (clock->jump_min_ns / 2 + clock->jump_max_ns / 2) / REDLOCK__MS;

    return make_eligibility(
        REDLOCK_ELIGIBILITY_CLOCK_JUMP, false, end_ns,
        "its clock jumped by %+" PRId64 " ms %" PRId64 " s ago, can vote in %" PRId64 " s",
        middle_ms, ceil_seconds(now_ns - record->clock_jump_ns), ceil_seconds(end_ns - now_ns));
}

/* Fill *eligibility and return true if the server's role, settings or permissions decide it. */
static bool check_configuration(const struct redlock__node_record *record,
                                const struct redlock__voting_rules *rules, int64_t now_ns,
                                struct redlock__eligibility *eligibility)
{
    const struct redlock__server_info *info = &record->info;
    const char *cluster_error = redlock__server_info_cluster_error(info);

    if (!record->handshake_done)
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_UNKNOWN, false, REDLOCK__NEVER,
                                        "not connected yet");
    else if (info->mode == REDLOCK__SERVER_SENTINEL)
        *eligibility = make_eligibility(
            REDLOCK_ELIGIBILITY_UNSUPPORTED, false, REDLOCK__NEVER,
            "this is a Redis Sentinel, which stores no keys; use "
            "redis+sentinel://HOST:PORT/SERVICE, and add further Sentinels as ?addr=HOST:PORT");
    else if ((info->mode == REDLOCK__SERVER_CLUSTER || cluster_error != NULL) && rules->strict)
        *eligibility =
            make_eligibility(REDLOCK_ELIGIBILITY_UNSUPPORTED, false, REDLOCK__NEVER,
                             "strict mode does not support Redis Cluster; set no maximum TTL");
    else if (cluster_error != NULL && redlock__server_info_should_retry(info, REDLOCK__INFO_SERVER))
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_UNREADABLE, false, REDLOCK__NEVER,
                                        "this is a member of a cluster, but INFO failed: %.200s",
                                        info->errors[REDLOCK__INFO_SERVER].text);
    else if (info->mode != REDLOCK__SERVER_CLUSTER && cluster_error != NULL)
        *eligibility = make_eligibility(
            REDLOCK_ELIGIBILITY_UNSUPPORTED, false, REDLOCK__NEVER,
            "%s; to use Redis Cluster, grant +info +cluster|nodes +asking", cluster_error);
    else if (info->replica)
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_REPLICA, false, REDLOCK__NEVER,
                                        "a replica of another server; unless a failover is in "
                                        "progress, list its primary instead");
    else if (record->duplicate_of != NULL && record->cluster_id != NULL)
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_DUPLICATE, false, REDLOCK__NEVER,
                                        "the same cluster as %.64s, which is one node; list "
                                        "further members in its URI with ?addr=",
                                        record->duplicate_of->address);
    else if (record->duplicate_of != NULL)
        *eligibility = make_eligibility(REDLOCK_ELIGIBILITY_DUPLICATE, false, REDLOCK__NEVER,
                                        "the same server as %.64s (run id %.12s...)",
                                        record->duplicate_of->address, info->run_id);
    else if (info->eviction_policy[0] != '\0' && rules->strict && !rules->allow_eviction)
        *eligibility =
            make_eligibility(REDLOCK_ELIGIBILITY_EVICTING, false, REDLOCK__NEVER,
                             "maxmemory-policy %s may evict locks: disable eviction (on Redis, set "
                             "noeviction), or use allow_eviction (--allow-eviction)",
                             info->eviction_policy);
    else if (!info->known[REDLOCK__INFO_SERVER])
        *eligibility = check_unreadable(record, rules, REDLOCK__INFO_SERVER, "+info", now_ns);
    else if (info->run_id[0] == '\0' && rules->strict)
        *eligibility = make_eligibility(
            REDLOCK_ELIGIBILITY_UNREADABLE, false, REDLOCK__NEVER,
            "INFO reports no run_id, so restarts cannot be detected; use standard mode");
    else if (!info->known[REDLOCK__INFO_REPLICATION])
        *eligibility = check_unreadable(record, rules, REDLOCK__INFO_REPLICATION, "+info", now_ns);
    else if (rules->strict && !info->known[REDLOCK__INFO_MARKER])
        *eligibility =
            check_unreadable(record, rules, REDLOCK__INFO_MARKER, MARKER_PERMISSIONS, now_ns);
    else if (rules->strict && info->marker_text[0] != '\0' && !record->has_marker)
        *eligibility = make_eligibility(
            REDLOCK_ELIGIBILITY_UNREADABLE, false, REDLOCK__NEVER,
            "the key " REDLOCK__MARKER_KEY
            " is malformed; stop the clients of other libredlock versions, and delete it");
    else
        return false;
    return true;
}

struct redlock__eligibility
redlock__node_record_eligibility(const struct redlock__node_record *record,
                                 const struct redlock__voting_rules *rules, int64_t now_ns)
{
    struct redlock__eligibility eligibility;
    int64_t jump_end_ns;

    if (check_configuration(record, rules, now_ns, &eligibility))
        return eligibility;
    if (!rules->strict)
        return make_eligibility(REDLOCK_ELIGIBILITY_CAN_VOTE, true, now_ns,
                                "it passed the checks of standard mode");
    jump_end_ns = redlock__after_ms(record->clock_jump_ns, redlock__quarantine_ms(rules));
    if (record->clock_jump_ns != REDLOCK__NEVER && now_ns < jump_end_ns)
        return describe_clock_jump(record, jump_end_ns, now_ns);
    return check_quarantine(record, rules, now_ns);
}

/* ---- writing the marker ------------------------------------------------- */

/* Return true if the server's clock has changed since the marker's time, so that other clients
 * would misjudge its age. */
static bool has_wrong_age(const struct redlock__node_record *record)
{
    return record->marker.since_us > record->info.marker_clock.server_us ||
           (record->clock_jump_ns != REDLOCK__NEVER &&
            record->clock_jump_ns > record->intact.since_ns);
}

bool redlock__node_record_plan_marker(const struct redlock__node_record *record,
                                      const struct redlock__voting_rules *rules, uint64_t new_id,
                                      int64_t now_ns, struct redlock__marker *marker)
{
    struct redlock__eligibility unsuitable;

    if (!rules->strict || rules->read_only ||
        check_configuration(record, rules, now_ns, &unsuitable))
        return false;
    if (record->marker_status == REDLOCK__MARKER_LOST) {
        marker->id = new_id;
    } else if (now_ns < quarantine_end_ns(record, rules, now_ns) && has_wrong_age(record)) {
        marker->id = record->marker.id; /* Only its time moves. */
    } else {
        /* Leave the marker alone if its age is right or its quarantine has ended. A client whose
         * own clock stalls sees a jump on every node. If it then moved the markers' times, it would
         * put all nodes back into quarantine for every client. */
        return false;
    }
    memcpy(marker->run_id, record->info.run_id, sizeof marker->run_id);
    memcpy(marker->promotion, record->info.promotion, sizeof marker->promotion);
    return true;
}

/* ---- comparing the nodes ------------------------------------------------ */

/* Return what identifies the node's server or cluster, or "" if that is unknown. */
static const char *get_identity(const struct redlock__node_record *record)
{
    return record->cluster_id != NULL ? record->cluster_id : record->info.run_id;
}

void redlock__find_duplicate_nodes(const struct redlock__voting_rules *rules,
                                   struct redlock__node_record *records, uint32_t ready)
{
    for (uint32_t i = 0; i < rules->node_count; i++) {
        const char *id = get_identity(&records[i]);

        records[i].duplicate_of = NULL;
        for (uint32_t j = 0; j < i && records[i].duplicate_of == NULL; j++)
            if (redlock__has_node(ready, i) && redlock__has_node(ready, j) && id[0] != '\0' &&
                strcmp(id, get_identity(&records[j])) == 0)
                records[i].duplicate_of = &records[j];
    }
}

int64_t redlock__cleanup_ms(const struct redlock__voting_rules *rules)
{
    return rules->strict ? rules->max_ttl_ms : STANDARD_CLEANUP_MS;
}
