/*
 * Derives the settings that apply to all nodes, and finds nodes that conflict with them. The
 * functions are declared in member.h.
 *
 * Each membership record is compared with the one that most nodes share, so an error names the one
 * misplaced node instead of all the others.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lock/validity.h"
#include "membership/member.h"

enum {
    STANDARD_CLEANUP_MS = 60000, /* standard mode has no maximum TTL to bound release retries */
    DEFAULT_DRIFT_PPM = 10000
};

/* Return true if two membership records have the same membership ID, node count and quorum. Their
 * maximum TTLs may differ while a change is rolled out. */
static bool records_agree(const struct redlock__record *a, const struct redlock__record *b)
{
    return a->membership_id == b->membership_id && a->node_count == b->node_count &&
           a->quorum == b->quorum;
}

/* Return true if the node has a valid membership record and has not been retired (taken out of
 * service by an administrator). */
static bool has_active_record(const struct redlock__member *member)
{
    return member->has_record && !member->record.retired;
}

/* Return the node whose membership record most nodes agree with, preferring the first in a tie.
 * Return NULL if no node has an active record. */
static const struct redlock__member *find_reference(const struct redlock__member *members,
                                                    uint32_t node_count)
{
    const struct redlock__member *best = NULL;
    uint32_t best_count = 0;

    for (uint32_t i = 0; i < node_count; i++) {
        uint32_t count = 0;

        if (!has_active_record(&members[i]))
            continue;
        for (uint32_t j = 0; j < node_count; j++)
            count += has_active_record(&members[j]) &&
                     records_agree(&members[i].record, &members[j].record);
        if (count > best_count) {
            best_count = count;
            best = &members[i];
        }
    }
    return best;
}

/* Flag the node's membership record (its stored group ID, node count and quorum) as incompatible,
 * with a printf-style reason. The node cannot vote while it is flagged. */
__attribute__((format(printf, 2, 3))) static void set_mismatch(struct redlock__member *member,
                                                               const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(member->mismatch, sizeof member->mismatch, format, arguments);
    va_end(arguments);
}

/* Flag a mismatch, which prevents voting, if the node count or quorum in the node's membership
 * record is invalid or conflicts with the client's options. */
static void compare_with_options(const struct redlock__membership *membership,
                                 struct redlock__member *member)
{
    const struct redlock__record *record = &member->record;

    if (record->node_count != membership->node_count)
        set_mismatch(member, "initialized as one of %" PRIu32 " nodes, but this list has %" PRIu32,
                     record->node_count, membership->node_count);
    else if (membership->configured_quorum != 0 && record->quorum != membership->configured_quorum)
        set_mismatch(member,
                     "initialized for a quorum of %" PRIu32 ", but this client asks for %" PRIu32,
                     record->quorum, membership->configured_quorum);
    else if (record->quorum < redlock__majority(record->node_count) ||
             record->quorum > record->node_count)
        set_mismatch(member,
                     "its membership record has an invalid quorum of %" PRIu32 " of %" PRIu32,
                     record->quorum, record->node_count);
}

/* Flag a mismatch, which prevents voting, if the node's stored membership ID, node count or quorum
 * differs from that of the node `reference`. */
static void compare_with_reference(struct redlock__member *member,
                                   const struct redlock__member *reference)
{
    const struct redlock__record *expected = &reference->record, *actual = &member->record;

    if (actual->membership_id != expected->membership_id)
        set_mismatch(member, "belongs to membership %08" PRIx64 ", but %.48s belongs to %08" PRIx64,
                     actual->membership_id >> 32, reference->address,
                     expected->membership_id >> 32);
    else if (actual->node_count != expected->node_count)
        set_mismatch(member, "initialized as one of %" PRIu32 " nodes, %.48s as one of %" PRIu32,
                     actual->node_count, reference->address, expected->node_count);
    else if (actual->quorum != expected->quorum)
        set_mismatch(member, "initialized for a quorum of %" PRIu32 ", %.48s for %" PRIu32,
                     actual->quorum, reference->address, expected->quorum);
}

/* Set or clear every node's mismatch by checking its membership record against the client's options
 * and against the node `reference`, which may be NULL. An unparsable record is also a mismatch. A
 * mismatched node cannot vote. */
static void find_mismatches(struct redlock__membership *membership, struct redlock__member *members,
                            const struct redlock__member *reference)
{
    for (uint32_t i = 0; i < membership->node_count; i++) {
        struct redlock__member *member = &members[i];

        member->mismatch[0] = '\0';
        if (member->info.known[REDLOCK__INFO_RECORD] && member->info.has_record &&
            !member->has_record)
            set_mismatch(member,
                         "its key libredlock:nodes cannot be parsed; a newer libredlock may have "
                         "written it");
        if (!has_active_record(member))
            continue;
        compare_with_options(membership, member);
        if (member->mismatch[0] == '\0' && reference != NULL)
            compare_with_reference(member, reference);
    }
}

/* Flag each connected node that has the run ID of an earlier connected node as its duplicate, so
 * that one server gets one vote. */
static void find_duplicates(struct redlock__membership *membership, struct redlock__member *members,
                            uint32_t ready)
{
    for (uint32_t i = 0; i < membership->node_count; i++) {
        const char *run_id = members[i].info.run_id;

        members[i].duplicate_of = NULL;
        for (uint32_t j = 0; j < i && members[i].duplicate_of == NULL; j++)
            if ((ready >> i & ready >> j & 1) != 0 && run_id[0] != '\0' &&
                strcmp(run_id, members[j].info.run_id) == 0)
                members[i].duplicate_of = &members[j];
    }
}

/* Return how long a node that may have lost locks must not vote: the largest maximum TTL plus drift
 * plus 1 s. The drift is at least the default, which other clients may use. */
static int64_t quarantine_ms(const struct redlock__membership *membership)
{
    uint32_t ppm =
        membership->drift_ppm > DEFAULT_DRIFT_PPM ? membership->drift_ppm : DEFAULT_DRIFT_PPM;
    int64_t ttl_ms = membership->longest_ttl_ms;

    return redlock__add_saturating(redlock__add_saturating(ttl_ms, redlock__drift_ms(ttl_ms, ppm)),
                                   1000);
}

/* Raise recorded_ttl_ms to cover the current and previous maximum TTL in a node's membership
 * record. If `limits`, also lower the client's TTL limit to the record's current maximum. */
static void apply_recorded_ttl(struct redlock__membership *membership,
                               const struct redlock__record *record, bool limits)
{
    int64_t longest_ms = redlock__max(record->max_ttl_ms, record->previous_max_ttl_ms);

    if (limits)
        membership->max_ttl_ms = redlock__min(membership->max_ttl_ms, record->max_ttl_ms);
    membership->recorded_ttl_ms = redlock__max(membership->recorded_ttl_ms, longest_ms);
}

/* Mark the nodes as initialized, and cache the membership record of the first connected node that
 * agrees with `reference`. If there is none, keep a cached record that agrees, or else cache
 * `reference`. */
static void adopt_record(struct redlock__membership *membership,
                         const struct redlock__member *members,
                         const struct redlock__record *reference, uint32_t ready)
{
    if (!membership->initialized || !records_agree(&membership->record, reference))
        membership->record = *reference;
    membership->initialized = true;
    for (uint32_t i = 0; i < membership->node_count; i++)
        if ((ready >> i & 1) != 0 && has_active_record(&members[i]) &&
            records_agree(&members[i].record, reference)) {
            membership->record = members[i].record;
            return;
        }
}

/* Select strict mode if the client's options or a membership record set a maximum TTL, and standard
 * mode otherwise. The smallest maximum limits TTLs. The largest determines the quarantine, during
 * which a node that may have lost keys cannot vote. The record of a disconnected node may predate a
 * raise, so it only affects the quarantine. */
static void choose_mode(struct redlock__membership *membership,
                        const struct redlock__member *members, uint32_t ready)
{
    membership->max_ttl_ms = REDLOCK_MAX_TTL_MS;
    membership->recorded_ttl_ms = 0;
    if (membership->configured_max_ttl_ms != 0)
        membership->max_ttl_ms = membership->configured_max_ttl_ms;
    if (membership->initialized) /* This copy remains when every node has lost its record. */
        apply_recorded_ttl(membership, &membership->record, true);
    for (uint32_t i = 0; i < membership->node_count; i++)
        if (has_active_record(&members[i]) &&
            records_agree(&members[i].record, &membership->record))
            apply_recorded_ttl(membership, &members[i].record, (ready >> i & 1) != 0);
    membership->longest_ttl_ms =
        redlock__max(membership->configured_max_ttl_ms, membership->recorded_ttl_ms);
    membership->strict = membership->longest_ttl_ms != 0;
    membership->quarantine_ns =
        membership->strict ? redlock__ms_to_ns(quarantine_ms(membership)) : 0;
}

int64_t redlock__membership_cleanup_ms(const struct redlock__membership *membership)
{
    return membership->strict ? membership->longest_ttl_ms : STANDARD_CLEANUP_MS;
}

uint32_t redlock__membership_recovery_sources(const struct redlock__membership *membership)
{
    return membership->node_count - membership->quorum + 1;
}

void redlock__membership_update(struct redlock__membership *membership,
                                struct redlock__member *members, uint32_t ready)
{
    const struct redlock__member *reference = find_reference(members, membership->node_count);

    if (reference != NULL)
        adopt_record(membership, members, &reference->record, ready);
    for (uint32_t i = 0; i < membership->node_count; i++)
        membership->fencing_initialized = membership->fencing_initialized || members[i].has_epoch;
    find_mismatches(membership, members, reference);
    find_duplicates(membership, members, ready);
    membership->quorum = membership->configured_quorum;
    if (membership->quorum == 0)
        membership->quorum = redlock__majority(membership->node_count);
    if (membership->initialized && membership->record.node_count == membership->node_count &&
        membership->configured_quorum == 0 && membership->record.quorum > membership->quorum &&
        membership->record.quorum <= membership->node_count)
        membership->quorum = membership->record.quorum;
    choose_mode(membership, members, ready);
    assert(membership->quorum >= 1 && membership->quorum <= membership->node_count);
    assert(!membership->strict || membership->max_ttl_ms <= membership->longest_ttl_ms);
}

bool redlock__membership_local_clock_stalled(const struct redlock__membership *membership,
                                             const struct redlock__member *members, uint32_t ready,
                                             int64_t recent_ns, int64_t now_ns)
{
    int64_t min_ns = INT64_MIN, max_ns = INT64_MAX;
    uint32_t jumped = 0;

    for (uint32_t i = 0; i < membership->node_count; i++) {
        const struct redlock__drift *clock = &members[i].clock;

        if ((ready >> i & 1) == 0 || clock->samples < 2)
            continue;
        if (clock->jump_detected_ns == 0 || now_ns - clock->jump_detected_ns > recent_ns)
            return false;
        min_ns = redlock__max(min_ns, clock->jump_min_ns);
        max_ns = redlock__min(max_ns, clock->jump_max_ns);
        jumped++;
    }
    return jumped >= membership->quorum && min_ns > 0 && min_ns <= max_ns;
}
