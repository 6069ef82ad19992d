/*
 * From what is known of the primaries to findings: what is wrong, or worth knowing, and what to do.
 *
 * Wrong is what takes a vote away, makes operations fail, or lets a lease end before its time. What
 * only costs something in an accident that has not happened is worth knowing. A primary's own
 * words, and the library's about it, are passed on as they are: most say already what to do.
 */
#include "checkup.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "duration.h"

#define CLOCK_APART_US 1000000 /* no clock that somebody looks after is */
#define ALL_NODES REDLOCK_MAX_NODES

static void add(struct findings *findings, int wrong, const char *what, size_t node,
                const char *advice, const char *format, ...) __attribute__((format(printf, 6, 7)));

static void add(struct findings *findings, int wrong, const char *what, size_t node,
                const char *advice, const char *format, ...)
{
    struct finding *finding = &findings->list[findings->count];
    va_list list;

    if (findings->count == FINDINGS_MAX)
        return;
    *finding = (struct finding){.wrong = wrong, .what = what, .node = node, .advice = advice};
    va_start(list, format);
    vsnprintf(finding->text, sizeof finding->text, format, list);
    va_end(list);
    findings->count++;
}

size_t findings_wrong(const struct findings *findings)
{
    size_t wrong = 0;

    for (size_t i = 0; i < findings->count; i++)
        wrong += findings->list[i].wrong != 0;
    return wrong;
}

static int64_t magnitude(int64_t number)
{
    return number < 0 ? -number : number;
}

static int is_ready(const struct checkup *checkup, size_t i)
{
    return checkup->members.nodes[i].state == REDLOCK_NODE_READY;
}

/* ---- what a primary's words ask for ------------------------------------------ */

struct remedy {
    const char *begins;
    const char *advice;
};

static const char *remedy_for(const char *text)
{
    static const struct remedy remedies[] = {
        {"ERR The user executing the script",
         "grant its user the rights that docs/operations.md lists under \"Access control\""},
        {"ERR AUTH", "it has no password: leave that out of the URI"},
        {"ERR Client sent AUTH", "it has no password: leave that out of the URI"},
        {"NOPERM",
         "grant its user the rights that docs/operations.md lists under \"Access control\""},
        {"NOAUTH", "name user and password in the URI, or give --password-file"},
        {"WRONGPASS", "mend user and password in the URI, or in the --password-file"},
        {"MISCONF", "it can't write its data: look at its log and its disk"},
        {"OOM", "raise its maxmemory, or remove what else it keeps"},
        {"READONLY", "list the primary it copies, and no replicas"},
        {"NOREPLICAS", "set min-replicas-to-write 0: the primaries of a lock need no replicas"},
        {"BUSY ", "it runs a script that doesn't end: redis-cli SCRIPT KILL"},
        {"LOADING", "it reads its data; ask again in a moment"},
        {"MOVED", "list primaries that are no members of a Cluster"},
        {"ERR max number of clients", "raise its maxclients, or close what else is connected"},
    };

    if (strstr(text, "grant +")) /* the library's own words */
        return NULL;
    for (size_t i = 0; i < sizeof remedies / sizeof remedies[0]; i++)
        if (strncmp(text, remedies[i].begins, strlen(remedies[i].begins)) == 0)
            return remedies[i].advice;
    return NULL;
}

/* ---- one primary -------------------------------------------------------------- */

static void judge_standing(const struct checkup *checkup, size_t i, struct findings *findings)
{
    const redlock_node_health *node = &checkup->members.nodes[i];
    const char *advice = NULL, *what = "not_counting";

    switch (node->eligibility) {
    case REDLOCK_ELIGIBILITY_CAN_VOTE:
        return;
    case REDLOCK_ELIGIBILITY_UNKNOWN:
    case REDLOCK_ELIGIBILITY_UNREADABLE:
    case REDLOCK_ELIGIBILITY_EVICTING:
        break;
    case REDLOCK_ELIGIBILITY_QUARANTINED:
        /* Who can't keep the time of its restart says why: then waiting alone doesn't help. */
        if (checkup->fleet.initialized && node->can_vote_in_ms >= 0 &&
            !strstr(node->eligibility_text, "watched by this client"))
            advice = "nothing is to be done but wait; one that is durable would count at once";
        break;
    case REDLOCK_ELIGIBILITY_CLOCK_JUMP:
        advice =
            "let its time service correct it slowly, by less than the drift allowance (chrony: "
            "maxslewrate), and never in steps";
        break;
    case REDLOCK_ELIGIBILITY_RETIRED:
        advice = "put the new primary's URI in its place in this list, or take this one back: "
                 "redlock init --replace N, where it is the N-th of the list";
        break;
    case REDLOCK_ELIGIBILITY_REPLICA:
        what = "replica";
        break;
    case REDLOCK_ELIGIBILITY_UNSUPPORTED:
        what = "unsupported";
        break;
    case REDLOCK_ELIGIBILITY_DUPLICATE:
        what = "same_server";
        advice = "name each server once: one that votes twice makes no majority";
        break;
    case REDLOCK_ELIGIBILITY_CONFIG_MISMATCH:
        what = "misfit";
        advice = "use the same list, quorum and longest ttl everywhere; to change them see "
                 "docs/operations.md";
        break;
    }
    add(findings, 1, what, i, advice, "%s", node->eligibility_text);
}

static void judge_data(const struct checkup *checkup, size_t i, struct findings *findings)
{
    const redlock_node_health *node = &checkup->members.nodes[i];
    char guard[DURATION_TEXT_LEN];

    if (node->eligibility >= REDLOCK_ELIGIBILITY_UNREADABLE)
        return;
    if (node->durable < 0)
        add(findings, 0, "durability_unknown", i, "grant +config|get",
            "it doesn't say whether it is durable, so it counts as one that isn't");
    else if (node->replicas < 0 && checkup->fleet.quarantine_ms > 0)
        add(findings, 0, "durability_unknown", i, NULL,
            "INFO replication is incomplete, so the node is quarantined for %s after a restart",
            duration_text(checkup->fleet.quarantine_ms, guard));
    else if (node->durable == 0 && node->replicas == 0 && checkup->fleet.quarantine_ms > 0)
        add(findings, 0, "not_durable", i,
            "appendonly yes, appendfsync always, no-appendfsync-on-rewrite no; then, if marked, "
            "'redis-cli DEL libredlock:fleet' on it and 'redlock init': one primary after the "
            "other",
            "it isn't durable, or marked as not: after a restart its vote doesn't count for %s",
            duration_text(checkup->fleet.quarantine_ms, guard));
    if (node->replicas > 0 && checkup->members.count > 1)
        add(findings, 0, "replicas", i,
            "the primaries of a lock need no replicas; never promote one that lags behind",
            "it has replicas, so it doesn't count as durable");
}

/* As the library has it, for the ttl of the trials. */
static int64_t node_timeout_ms(const struct checkup *checkup)
{
    int64_t ttl_ms = checkup->fleet.max_ttl_ms < 10000 ? checkup->fleet.max_ttl_ms : 10000;
    int64_t ms = ttl_ms / 20;

    if (checkup->args->node_timeout_ms != 0)
        return checkup->args->node_timeout_ms;
    return ms < 20 ? 20 : ms > 500 ? 500 : ms;
}

static int is_silent(const struct checkup *checkup, size_t i)
{
    int silent = 0;

    for (size_t step = 0; step < TRIAL_STEPS; step++)
        silent |= checkup->said[step][i].vote == REDLOCK_VOTE_TIMEOUT;
    return silent;
}

static void judge_speed(const struct checkup *checkup, size_t i, struct findings *findings)
{
    static const char advice[] = "give --node-timeout, or see what keeps it busy";
    int64_t ms = node_timeout_ms(checkup), us = checkup->latency_us[i];

    if (us > ms * 1000 / 2)
        add(findings, 1, "slow", i, advice,
            "it takes %" PRId64 " ms to answer, and has %" PRId64 " ms", us / 1000, ms);
    else if (us < 0 ? checkup->members.nodes[i].pending > 0 : is_silent(checkup, i))
        add(findings, 1, "silent", i, advice, "it doesn't answer within %" PRId64 " ms", ms);
}

/* The trial's keys have no prefix, unless one is given: a user that is limited to one may have all
 * the rights it needs. */
static const char *remedy_for_trial(const struct checkup *checkup, const char *text)
{
    if (!checkup->args->prefix && strncmp(text, "NOPERM", 6) == 0 && strstr(text, " key"))
        return "ask again with --prefix, if its user is limited to keys that begin with one "
               "(~app:*); else grant what docs/operations.md lists under \"Access control\"";
    return remedy_for(text);
}

/* What it refused of the steps of a lock, each reason once. */
static void judge_trials(const struct checkup *checkup, size_t i, struct findings *findings)
{
    static const char *const steps[] = {"lock", "extend a lock", "release a lock",
                                        "give a fencing token"};

    for (size_t step = 0; step < TRIAL_STEPS; step++) {
        const redlock_node_result *result = &checkup->said[step][i];
        int barred = step == TRIAL_FENCE && result->vote == REDLOCK_VOTE_INELIGIBLE &&
                     checkup->said[TRIAL_LOCK][i].vote == REDLOCK_VOTE_OURS;

        if (result->vote == REDLOCK_VOTE_ERROR || barred)
            add(findings, step != TRIAL_FENCE, step == TRIAL_FENCE ? "no_fencing" : "refuses", i,
                remedy_for_trial(checkup, result->text), "it can't %s: %s", steps[step],
                result->text);
    }
    if (checkup->cannot_wake[i] && checkup->said[TRIAL_LOCK][i].vote == REDLOCK_VOTE_OURS)
        add(findings, 0, "no_waking", i, "grant +blpop +lpush +pexpire +del +set on ~libredlock:*",
            "it refuses what wakes waiters when a lock is released: they ask again and again");
}

static void judge_primary(const struct checkup *checkup, size_t i, struct findings *findings)
{
    const redlock_node_health *node = &checkup->members.nodes[i];
    const char *remedy = remedy_for(node->text);

    if (!is_ready(checkup, i) && node->eligibility != REDLOCK_ELIGIBILITY_REPLICA) {
        add(findings, 1, "unreachable", i,
            remedy ? remedy : "see that it runs and can be reached from here, or mend its URI",
            "no connection: %s", node->text[0] ? node->text : "none in time");
        return;
    }
    judge_standing(checkup, i, findings);
    judge_data(checkup, i, findings);
    judge_speed(checkup, i, findings);
    judge_trials(checkup, i, findings);
}

/* ---- clocks ------------------------------------------------------------------- */

static int compare(const void *left, const void *right)
{
    int64_t a = *(const int64_t *)left, b = *(const int64_t *)right;

    return (a > b) - (a < b);
}

int64_t checkup_median(int64_t *numbers, size_t count)
{
    qsort(numbers, count, sizeof numbers[0], compare);
    return numbers[(count - 1) / 2];
}

/* What most clocks show, this machine's among them, as microseconds ahead of that. */
static int64_t common_offset(const struct checkup *checkup)
{
    int64_t offsets[REDLOCK_MAX_NODES + 1] = {0};
    size_t count = 1;

    for (size_t i = 0; i < checkup->members.count; i++)
        if (is_ready(checkup, i) && checkup->members.nodes[i].offset_bound_us >= 0)
            offsets[count++] = checkup->members.nodes[i].offset_us;
    return checkup_median(offsets, count);
}

static int is_apart(int64_t us, int64_t bound_us)
{
    return magnitude(us) - bound_us > CLOCK_APART_US;
}

static void judge_clock(const struct checkup *checkup, size_t i, int64_t common_us,
                        struct findings *findings)
{
    const redlock_node_health *node = &checkup->members.nodes[i];
    int64_t offset_us = node->offset_us - common_us, ppm = magnitude(node->rate_ppm);
    char text[DURATION_TEXT_LEN];

    if (node->offset_bound_us < 0) {
        if (node->eligibility < REDLOCK_ELIGIBILITY_UNREADABLE)
            add(findings, 0, "clock_unknown", i, "grant +time",
                "it doesn't tell the time, so a step of its clock goes unseen");
        return;
    }
    if (is_apart(offset_us, node->offset_bound_us))
        add(findings, 1, "clock_apart", i,
            "let a time service keep it; set it once while no lock is held, since a step forward "
            "ends locks early",
            "its clock is %s %s the others", duration_text(magnitude(offset_us) / 1000, text),
            offset_us < 0 ? "behind" : "ahead of");
    if (node->rate_bound_ppm >= 0 && ppm - node->rate_bound_ppm > checkup->args->drift_ppm)
        add(findings, 1, "clock_rate", i,
            "its time service corrects it too fast (chrony: maxslewrate 5000); or raise "
            "--drift-ppm everywhere",
            "its clock runs %" PRId64 " ppm %s, +-%" PRId32 ": the allowance is %" PRId64, ppm,
            node->rate_ppm < 0 ? "slow" : "fast", node->rate_bound_ppm, checkup->args->drift_ppm);
    if (node->clock_jump_age_ms >= 0 && node->eligibility != REDLOCK_ELIGIBILITY_CLOCK_JUMP)
        add(findings, 0, "clock_stepped", i, "let its time service correct it slowly",
            "its clock was stepped %s by %" PRId64 " ms",
            node->clock_jump_us < 0 ? "back" : "forward", magnitude(node->clock_jump_us) / 1000);
}

static void judge_clocks(const struct checkup *checkup, struct findings *findings)
{
    int64_t common_us = common_offset(checkup);
    char text[DURATION_TEXT_LEN];

    for (size_t i = 0; i < checkup->members.count; i++)
        if (is_ready(checkup, i))
            judge_clock(checkup, i, common_us, findings);
    if (is_apart(common_us, 0))
        add(findings, 0, "own_clock_apart", ALL_NODES,
            "let a time service keep it; locks don't depend on it",
            "this machine's clock is %s %s the primaries'",
            duration_text(magnitude(common_us) / 1000, text),
            common_us < 0 ? "ahead of" : "behind");
}

/* ---- all together --------------------------------------------------------------- */

size_t checkup_granting(const struct checkup *checkup)
{
    size_t granting = 0;

    if (!checkup->tried)
        return members_counting(&checkup->members);
    for (size_t i = 0; i < checkup->members.count; i++)
        granting += checkup->said[TRIAL_LOCK][i].vote == REDLOCK_VOTE_OURS;
    return granting;
}

static void judge_quorum(const struct checkup *checkup, struct findings *findings)
{
    size_t granting = checkup_granting(checkup), n = checkup->members.count;
    unsigned needed = checkup->fleet.quorum;
    int64_t ms = members_wait_ms(&checkup->members, needed);
    char left[DURATION_TEXT_LEN];

    if (members_misfit(&checkup->members))
        add(findings, 1, "no_lock", ALL_NODES, "see to those above",
            "no lock can be had while they don't go together");
    else if (granting < needed && !checkup->tried && ms > 0)
        add(findings, 1, "no_quorum", ALL_NODES, "wait, or see to those above",
            "%zu of %zu count and %u are needed: no lock can be had for %s", granting, n, needed,
            duration_text(ms, left));
    else if (granting < needed)
        add(findings, 1, "no_quorum", ALL_NODES, "see to those above",
            "%zu of %zu %s and %u are needed: no lock can be had", granting, n,
            checkup->tried ? "give locks" : "count", needed);
}

/* Not where none could be asked for its marker. */
static void judge_marks(const struct checkup *checkup, struct findings *findings)
{
    size_t readable = 0;

    for (size_t i = 0; i < checkup->members.count; i++)
        readable += is_ready(checkup, i) &&
                    checkup->members.nodes[i].eligibility != REDLOCK_ELIGIBILITY_UNREADABLE;
    if (readable > 0 && !checkup->fleet.initialized)
        add(findings, 1, "unmarked", ALL_NODES,
            "redlock init; if nobody can hold a lock, redlock init --no-leases-out",
            "the primaries aren't marked, so one that restarts without its data is told by its "
            "uptime alone");
}

static void judge_number(const struct checkup *checkup, struct findings *findings)
{
    size_t n = checkup->members.count;

    if (n == 1 && checkup->args->replicas == 0)
        add(findings, 0, "single", ALL_NODES,
            "use five on five machines; or a replica, and --replicas 1",
            "there is one primary: while it is away nobody gets a lock");
    else if (n > 1 && n % 2 == 0 && checkup->fleet.quorum == n / 2 + 1)
        add(findings, 0, "even", ALL_NODES, "add one, or leave one out",
            "%zu primaries bear the loss of %zu, as %zu would", n, n / 2 - 1, n - 1);
}

/* "redis-a" of "redis-a:6379/2". */
static size_t host_of(const char *address, const char **host)
{
    static const char *const here[] = {"/", "localhost:", "127.", "[::1]:"};
    const char *colon = strrchr(address, ':');

    for (size_t i = 0; i < sizeof here / sizeof here[0]; i++)
        if (strncmp(address, here[i], strlen(here[i])) == 0)
            colon = NULL;
    *host = colon ? address : "this machine";
    return colon ? (size_t)(colon - address) : strlen(*host);
}

static size_t count_on(const struct members *members, const char *host, size_t length)
{
    size_t count = 0;

    for (size_t i = 0; i < members->count; i++) {
        const char *other;

        count += host_of(members->nodes[i].address, &other) == length &&
                 memcmp(other, host, length) == 0;
    }
    return count;
}

/* One machine whose end takes the quorum along. */
static void judge_machines(const struct checkup *checkup, struct findings *findings)
{
    const struct members *members = &checkup->members;

    for (size_t i = 0; i < members->count && members->count > 1; i++) {
        const char *host;
        size_t length = host_of(members->nodes[i].address, &host);
        size_t count = count_on(members, host, length);

        if (count == 1 || members->count - count >= checkup->fleet.quorum)
            continue;
        add(findings, 0, "same_machine", ALL_NODES, "for more than trying it out: one machine each",
            "%zu of %zu are on %.*s, and fail together", count, members->count, (int)length, host);
        return;
    }
}

void checkup_judge(const struct checkup *checkup, struct findings *findings)
{
    findings->count = 0;
    for (size_t i = 0; i < checkup->members.count; i++)
        judge_primary(checkup, i, findings);
    judge_clocks(checkup, findings);
    judge_quorum(checkup, findings);
    judge_marks(checkup, findings);
    judge_number(checkup, findings);
    judge_machines(checkup, findings);
    if (!checkup->tried)
        add(findings, 0, "untried", ALL_NODES, "see to what is wrong, and ask again",
            "whether they allow all that a lock needs could not be tried");
}
