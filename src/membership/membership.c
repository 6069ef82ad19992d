/*
 * What the members have in common, and what about them doesn't go together. See member.h.
 *
 * The reference is what most of the marked members share, the first of equals; so one primary of
 * another fleet is the odd one, not all others.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lock/validity.h"
#include "membership/member.h"

enum {
    STANDARD_CLEANUP_MS = 60000,
    DEFAULT_DRIFT_PPM = 10000
};

/* Compare two membership records. Their maximum TTLs may differ while a change is rolled out. */
static bool agree(const struct redlock__record *a, const struct redlock__record *b)
{
    return a->fleet == b->fleet && a->n == b->n && a->quorum == b->quorum;
}

static bool has_say(const struct redlock__member *member)
{
    return member->parsed && !member->marker.retired;
}

/* The member whose marker most agree with; NULL: there is none. */
static const struct redlock__member *find_reference(const struct redlock__member *members,
                                                    uint32_t n)
{
    const struct redlock__member *best = NULL;
    uint32_t most = 0;

    for (uint32_t i = 0; i < n; i++) {
        uint32_t with = 0;

        if (!has_say(&members[i]))
            continue;
        for (uint32_t j = 0; j < n; j++)
            with += has_say(&members[j]) && agree(&members[i].marker, &members[j].marker);
        if (with > most) {
            most = with;
            best = &members[i];
        }
    }
    return best;
}

__attribute__((format(printf, 2, 3))) static void misfit(struct redlock__member *member,
                                                         const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(member->misfit, sizeof member->misfit, format, arguments);
    va_end(arguments);
}

/* Against what this client was told to use. */
static void compare_with_options(const struct redlock__membership *fleet,
                                 struct redlock__member *member)
{
    const struct redlock__record *marker = &member->marker;

    if (marker->n != fleet->n)
        misfit(member, "initialized as one of %" PRIu32 " nodes, but this list has %" PRIu32,
               marker->n, fleet->n);
    else if (fleet->asked_quorum != 0 && marker->quorum != fleet->asked_quorum)
        misfit(member, "initialized for a quorum of %" PRIu32 ", but this client asks for %" PRIu32,
               marker->quorum, fleet->asked_quorum);
    else if (marker->quorum < redlock__majority(marker->n) || marker->quorum > marker->n)
        misfit(member, "its membership record has an invalid quorum of %" PRIu32 " of %" PRIu32,
               marker->quorum, marker->n);
}

static void compare_with_reference(struct redlock__member *member,
                                   const struct redlock__member *reference)
{
    const struct redlock__record *ours = &reference->marker, *its = &member->marker;

    if (its->fleet != ours->fleet)
        misfit(member, "belongs to membership %08" PRIx64 ", but %.48s belongs to %08" PRIx64,
               its->fleet >> 32, reference->address, ours->fleet >> 32);
    else if (its->n != ours->n)
        misfit(member, "initialized as one of %" PRIu32 " nodes, %.48s as one of %" PRIu32, its->n,
               reference->address, ours->n);
    else if (its->quorum != ours->quorum)
        misfit(member, "initialized for a quorum of %" PRIu32 ", %.48s for %" PRIu32, its->quorum,
               reference->address, ours->quorum);
}

static void find_misfits(struct redlock__membership *fleet, struct redlock__member *members,
                         const struct redlock__member *reference)
{
    for (uint32_t i = 0; i < fleet->n; i++) {
        struct redlock__member *member = &members[i];

        member->misfit[0] = '\0';
        if (member->facts.given[REDLOCK__FACT_MARKER] && member->facts.marked && !member->parsed)
            misfit(member, "its key libredlock:fleet cannot be parsed; a newer libredlock may have "
                           "written it");
        if (!has_say(member))
            continue;
        compare_with_options(fleet, member);
        if (member->misfit[0] == '\0' && reference != NULL)
            compare_with_reference(member, reference);
    }
}

/* One vote for one server: the first of those connected that say they are the same run. */
static void find_twins(struct redlock__membership *fleet, struct redlock__member *members,
                       uint32_t ready)
{
    for (uint32_t i = 0; i < fleet->n; i++) {
        const char *run_id = members[i].facts.run_id;

        members[i].twin = NULL;
        for (uint32_t j = 0; j < i && members[i].twin == NULL; j++)
            if ((ready >> i & ready >> j & 1) != 0 && run_id[0] != '\0' &&
                strcmp(run_id, members[j].facts.run_id) == 0)
                members[i].twin = &members[j];
    }
}

/* Return the longest TTL plus drift plus 1 s. Other clients may allow for the default drift. */
static int64_t quarantine_ms(const struct redlock__membership *fleet)
{
    uint32_t ppm = fleet->drift_ppm > DEFAULT_DRIFT_PPM ? fleet->drift_ppm : DEFAULT_DRIFT_PPM;
    int64_t ttl_ms = fleet->longest_ttl_ms;

    return redlock__add(redlock__add(ttl_ms, redlock__drift_ms(ttl_ms, ppm)), 1000);
}

static void include_record(struct redlock__membership *fleet, const struct redlock__record *record)
{
    int64_t longest_ms = redlock__max(record->max_ttl_ms, record->previous_max_ttl_ms);

    fleet->max_ttl_ms = redlock__min(fleet->max_ttl_ms, record->max_ttl_ms);
    fleet->recorded_ttl_ms = redlock__max(fleet->recorded_ttl_ms, longest_ms);
}

/* Derive the mode, the TTL limit and the quarantine from every stated maximum TTL. */
static void choose_mode(struct redlock__membership *fleet, const struct redlock__member *members)
{
    fleet->max_ttl_ms = REDLOCK_MAX_TTL_MS;
    fleet->recorded_ttl_ms = 0;
    if (fleet->asked_max_ttl_ms != 0)
        fleet->max_ttl_ms = fleet->asked_max_ttl_ms;
    if (fleet->marked) /* This copy remains when every node has lost its record. */
        include_record(fleet, &fleet->marker);
    for (uint32_t i = 0; i < fleet->n; i++)
        if (has_say(&members[i]) && agree(&members[i].marker, &fleet->marker))
            include_record(fleet, &members[i].marker);
    fleet->longest_ttl_ms = redlock__max(fleet->asked_max_ttl_ms, fleet->recorded_ttl_ms);
    fleet->strict = fleet->longest_ttl_ms != 0;
    fleet->guard_ns = fleet->strict ? redlock__ms_to_ns(quarantine_ms(fleet)) : 0;
}

int64_t redlock__membership_cleanup_ms(const struct redlock__membership *fleet)
{
    return fleet->strict ? fleet->longest_ttl_ms : STANDARD_CLEANUP_MS;
}

void redlock__membership_update(struct redlock__membership *fleet, struct redlock__member *members,
                                uint32_t ready)
{
    const struct redlock__member *reference = find_reference(members, fleet->n);

    if (reference != NULL) {
        fleet->marked = true;
        fleet->marker = reference->marker;
    }
    for (uint32_t i = 0; i < fleet->n; i++)
        fleet->based = fleet->based || members[i].based;
    find_misfits(fleet, members, reference);
    find_twins(fleet, members, ready);
    fleet->quorum = fleet->asked_quorum;
    if (fleet->quorum == 0)
        fleet->quorum = redlock__majority(fleet->n);
    if (fleet->marked && fleet->marker.n == fleet->n && fleet->asked_quorum == 0 &&
        fleet->marker.quorum > fleet->quorum && fleet->marker.quorum <= fleet->n)
        fleet->quorum = fleet->marker.quorum;
    choose_mode(fleet, members);
}

bool redlock__membership_local_clock_stalled(const struct redlock__membership *fleet,
                                             const struct redlock__member *members, uint32_t ready,
                                             int64_t recent_ns, int64_t now_ns)
{
    int64_t least = INT64_MIN, most = INT64_MAX;
    uint32_t stepped = 0;

    for (uint32_t i = 0; i < fleet->n; i++) {
        const struct redlock__drift *clock = &members[i].clock;

        if ((ready >> i & 1) == 0 || clock->samples < 2)
            continue;
        if (clock->step_seen_ns == 0 || now_ns - clock->step_seen_ns > recent_ns)
            return false;
        least = redlock__max(least, clock->step_least_ns);
        most = redlock__min(most, clock->step_most_ns);
        stepped++;
    }
    return stepped >= fleet->quorum && least > 0 && least <= most;
}
