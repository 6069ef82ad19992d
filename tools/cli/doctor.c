/*
 * doctor: whether locks on these primaries work, and go on working when something breaks.
 *
 * The library knows most of it from connecting. The rest is tried, with locks on names nobody else
 * asks for: a lock, an extend, a release, a fencing token, and a second client that waits for a
 * lock and is to be woken. checkup.c judges; here things are found out and shown.
 */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "checkup.h"
#include "clock.h"
#include "commands.h"
#include "duration.h"
#include "report.h"
#include "status.h"
#include "trial.h"

#define LOOKS 7           /* of which the median is how fast a primary answers */
#define ATTEMPTS 5        /* until all have said why they refuse */
#define LINES 16          /* names that somebody waits for: each is looked after by one primary */
#define WAIT_MS 3000      /* of who waits for locks that are given back at once */
#define IN_LINE_MS 50     /* until he stands in line, where answers take no time */
#define ADDRESSES_SHOWN 3 /* of those that share a finding */
#define SHOWN_LEN (ADDRESSES_SHOWN * (REDLOCK_ADDRESS_LEN + 2) + 32)

/* ---- finding out ------------------------------------------------------------ */

/* An inspection waits for all of them; once is enough where some don't answer. */
static void measure(const struct session *session, struct checkup *checkup)
{
    int64_t times[REDLOCK_MAX_NODES][LOOKS];
    size_t answers[REDLOCK_MAX_NODES] = {0}, silent = 0;
    char name[TRIAL_KEY_LEN];

    trial_name(session, "redlock-doctor", name);
    for (int look = 0; look < LOOKS && silent == 0; look++) {
        redlock_node_result nodes[REDLOCK_MAX_NODES];
        redlock_inspection found;

        memset(nodes, 0, sizeof nodes);
        if (redlock_inspect(session->client, name, strlen(name), &found, nodes, session->node_count,
                            NULL) != REDLOCK_OK)
            return;
        for (size_t i = 0; i < session->node_count; i++) {
            if (nodes[i].vote == REDLOCK_VOTE_FREE && nodes[i].elapsed_us >= 0)
                times[i][answers[i]++] = nodes[i].elapsed_us;
            silent += nodes[i].vote == REDLOCK_VOTE_TIMEOUT;
        }
    }
    for (size_t i = 0; i < session->node_count; i++)
        if (answers[i] > 0)
            checkup->latency_us[i] = checkup_median(times[i], answers[i]);
}

static int64_t slowest_ms(const struct checkup *checkup)
{
    int64_t most_us = 0;

    for (size_t i = 0; i < checkup->members.count; i++)
        if (checkup->latency_us[i] > most_us)
            most_us = checkup->latency_us[i];
    return most_us / 1000;
}

/* A failed attempt doesn't hear all of them: what `said` lacks is asked for again. */
static int ask(struct trial *trial, const char *name, redlock_lock_options *options,
               redlock_node_result said[REDLOCK_MAX_NODES], redlock_lock **lock)
{
    for (int attempt = 1;; attempt++) {
        redlock_node_result heard[REDLOCK_MAX_NODES] = {0};
        size_t owed = 0;
        int rc = trial_acquire(trial, name, options, heard, lock);

        for (size_t i = 0; i < trial->session->node_count; i++) {
            if (said[i].vote == REDLOCK_VOTE_NONE)
                said[i] = heard[i];
            owed += said[i].vote == REDLOCK_VOTE_NONE;
        }
        if (rc == REDLOCK_OK || owed == 0 || attempt == ATTEMPTS || trial->number != 0)
            return rc;
        redlock_release(*lock, NULL);
    }
}

static void try_lock(struct trial *trial, struct checkup *checkup)
{
    char name[TRIAL_KEY_LEN];
    redlock_lock_options options;
    redlock_lock *lock;

    trial_name(trial->session, "redlock-doctor", name);
    session_lock_options(trial->session, &options);
    if (ask(trial, name, &options, checkup->said[TRIAL_LOCK], &lock) == REDLOCK_OK) {
        if (redlock_start_extend(lock, 0, NULL) == REDLOCK_OK)
            trial_finish(trial, lock, checkup->said[TRIAL_EXTEND]);
        trial_release(trial, lock, checkup->said[TRIAL_RELEASE]);
        return;
    }
    redlock_release(lock, NULL);
}

/* Tries a fenced lock on a fixed key. BUSY only means that another doctor is running. */
static void try_fence(struct trial *trial, struct checkup *checkup)
{
    redlock_lock_options options;
    redlock_lock *lock;

    session_lock_options(trial->session, &options);
    options.fence = 1;
    ask(trial, "redlock-doctor", &options, checkup->said[TRIAL_FENCE], &lock);
    redlock_release(lock, NULL);
}

/* One client has locks, another one waits for them and is to be woken. Always the same names, since
 * a primary that refuses half of what that takes may keep a key for each. */
static void try_waking(struct trial *trial, struct session *other, int64_t pause_ms)
{
    redlock_lock *locks[LINES] = {0}, *waiting[LINES] = {0};
    redlock_node_result said[REDLOCK_MAX_NODES];
    redlock_lock_options options;

    session_lock_options(trial->session, &options);
    for (int i = 0; i < LINES && trial->number == 0; i++) {
        char name[32];

        snprintf(name, sizeof name, "redlock-doctor-%d", i);
        options.wait_ms = 0;
        if (trial_acquire(trial, name, &options, said, &locks[i]) != REDLOCK_OK)
            continue;
        options.wait_ms = WAIT_MS;
        if (redlock_start_acquire(other->client, name, trial->ttl_ms, &options, &waiting[i],
                                  NULL) != REDLOCK_OK)
            waiting[i] = NULL;
    }
    trial_sleep(trial, pause_ms);
    for (int i = 0; i < LINES; i++)
        redlock_release(locks[i], NULL);
    for (int i = 0; i < LINES; i++) {
        while (waiting[i] && redlock_poll_result(waiting[i], NULL) == REDLOCK_PENDING)
            trial_sleep(trial, 1);
        redlock_release(waiting[i], NULL);
    }
}

static void note_wakes(const struct session *session, struct checkup *checkup)
{
    struct members members;

    members_read(session, &members);
    for (size_t i = 0; i < members.count; i++)
        checkup->cannot_wake[i] |=
            members.nodes[i].state == REDLOCK_NODE_READY && members.nodes[i].can_wake == 0;
}

static void try_waiting(struct trial *trial, struct checkup *checkup)
{
    struct session other;

    if (session_open(&other, trial->session->args) == CLI_CONTINUE) {
        try_waking(trial, &other, IN_LINE_MS + 8 * slowest_ms(checkup));
        note_wakes(trial->session, checkup);
        note_wakes(&other, checkup);
    }
    session_close(&other);
}

/* Answers read while nobody waits for them say less of a clock: then the earlier look stands. */
static void read_again(const struct session *session, struct checkup *checkup)
{
    struct members before = checkup->members;

    members_read(session, &checkup->members);
    for (size_t i = 0; i < before.count; i++) {
        redlock_node_health *node = &checkup->members.nodes[i];

        if (before.nodes[i].offset_bound_us >= 0 && node->clock_jump_age_ms < 0 &&
            before.nodes[i].offset_bound_us < node->offset_bound_us) {
            node->offset_us = before.nodes[i].offset_us;
            node->offset_bound_us = before.nodes[i].offset_bound_us;
        }
    }
}

static void examine(struct trial *trial, struct checkup *checkup)
{
    const struct session *session = trial->session;

    checkup->args = session->args;
    checkup->fleet.size = sizeof checkup->fleet;
    for (size_t i = 0; i < REDLOCK_MAX_NODES; i++)
        checkup->latency_us[i] = -1;
    measure(session, checkup);
    read_again(session, checkup);
    redlock_membership_get(session->client, &checkup->fleet);
    if (members_misfit(&checkup->members) ||
        members_counting(&checkup->members) < checkup->fleet.quorum)
        return;
    checkup->tried = 1;
    try_lock(trial, checkup);
    if (checkup->fleet.initialized && checkup->fleet.quarantine_ms > 0 &&
        session->args->replicas == 0)
        try_fence(trial, checkup);
    try_waiting(trial, checkup);
    read_again(session, checkup);
}

/* ---- showing ------------------------------------------------------------------ */

static const char *durable_text(const redlock_node_health *node)
{
    return node->durable < 0 ? "" : node->durable ? "durable" : "not durable";
}

static void print_primary(const struct checkup *checkup, size_t i, int width)
{
    const redlock_node_health *node = &checkup->members.nodes[i];
    char latency[DURATION_TEXT_LEN] = "", clock[48] = "", rate[48] = "";

    if (node->state != REDLOCK_NODE_READY) {
        printf("  %-*s  down\n", width, node->address);
        return;
    }
    if (checkup->latency_us[i] >= 0)
        snprintf(latency, sizeof latency, "%.2f ms", (double)checkup->latency_us[i] / 1000);
    if (node->offset_bound_us >= 0)
        snprintf(clock, sizeof clock, "clock %+.1f +-%.1f ms", (double)node->offset_us / 1000,
                 (double)node->offset_bound_us / 1000);
    if (node->rate_bound_ppm >= 0)
        snprintf(rate, sizeof rate, ", rate %+" PRId32 " +-%" PRId32 " ppm", node->rate_ppm,
                 node->rate_bound_ppm);
    printf("  %-*s  %-13s  %-14s  %9s  %-11s  %s%s\n", width, node->address,
           node->can_vote ? "counts" : "doesn't count", node->server, latency, durable_text(node),
           clock, rate);
}

static void print_primaries(const struct checkup *checkup)
{
    const struct members *members = &checkup->members;
    char ttl[DURATION_TEXT_LEN], guard[DURATION_TEXT_LEN];
    int width = 0;

    printf("%zu of %zu primaries count, %u are needed; leases of at most %s, restart guard %s\n",
           members_counting(members), members->count, (unsigned)checkup->fleet.quorum,
           duration_text(checkup->fleet.max_ttl_ms, ttl),
           duration_text(checkup->fleet.quarantine_ms, guard));
    for (size_t i = 0; i < members->count; i++)
        if ((int)strlen(members->nodes[i].address) > width)
            width = (int)strlen(members->nodes[i].address);
    for (size_t i = 0; i < members->count; i++)
        print_primary(checkup, i, width);
}

static int is_same(const struct finding *one, const struct finding *other)
{
    return one->wrong == other->wrong && one->advice == other->advice &&
           one->node != REDLOCK_MAX_NODES && other->node != REDLOCK_MAX_NODES &&
           strcmp(one->text, other->text) == 0;
}

static int was_printed(const struct findings *findings, size_t i)
{
    for (size_t k = 0; k < i; k++)
        if (is_same(&findings->list[k], &findings->list[i]))
            return 1;
    return 0;
}

/* "redis-a:6379, redis-b:6379: ", or how many there are more; "" if it is all of them together. */
static void name_primaries(const struct checkup *checkup, const struct findings *findings, size_t i,
                           char names[SHOWN_LEN])
{
    size_t used = 0, count = 0;

    names[0] = '\0';
    if (findings->list[i].node == REDLOCK_MAX_NODES)
        return;
    for (size_t k = i; k < findings->count; k++)
        if ((k == i || is_same(&findings->list[i], &findings->list[k])) &&
            count++ < ADDRESSES_SHOWN)
            used += (size_t)snprintf(names + used, SHOWN_LEN - used, "%s%s", used ? ", " : "",
                                     checkup->members.nodes[findings->list[k].node].address);
    if (count > ADDRESSES_SHOWN)
        used += (size_t)snprintf(names + used, SHOWN_LEN - used, " and %zu more",
                                 count - ADDRESSES_SHOWN);
    snprintf(names + used, SHOWN_LEN - used, ": ");
}

static void print_findings(const struct checkup *checkup, const struct findings *findings,
                           int wrong)
{
    char names[SHOWN_LEN], text[TEXT_QUOTED_LEN];

    for (size_t i = 0; i < findings->count; i++) {
        const struct finding *finding = &findings->list[i];

        if (finding->wrong != wrong || was_printed(findings, i))
            continue;
        name_primaries(checkup, findings, i, names);
        text_quote(finding->text, strlen(finding->text), text); /* a primary's words may be in it */
        text[strlen(text) - 1] = '\0';
        printf("%s  %s%s\n", wrong ? "\nwrong" : "\nnote ", names, text + 1);
        if (finding->advice)
            printf("       -> %s\n", finding->advice);
    }
}

static void print_checkup(const struct checkup *checkup, const struct findings *findings)
{
    size_t wrong = findings_wrong(findings);

    print_primaries(checkup);
    print_findings(checkup, findings, 1);
    print_findings(checkup, findings, 0);
    printf("\n%s\n", wrong ? "Something is wrong: see above." : "Nothing is wrong.");
}

static int put_checkup(const struct checkup *checkup, const struct findings *findings, int status)
{
    const struct members *members = &checkup->members;
    struct json json;

    json_begin(&json);
    json_text(&json, "command", checkup->args->name);
    json_integer(&json, "status", status);
    json_integer(&json, "counting", (int64_t)members_counting(members));
    json_integer(&json, "needed", checkup->fleet.quorum);
    json_integer(&json, "max_ttl_ms", checkup->fleet.max_ttl_ms);
    json_integer(&json, "guard_ms", checkup->fleet.quarantine_ms);
    json_begin_array(&json, "nodes");
    for (size_t i = 0; i < members->count; i++) {
        json_begin_object(&json);
        json_text(&json, "address", members->nodes[i].address);
        json_text(&json, "text", members->nodes[i].text);
        json_text(&json, "server", members->nodes[i].server);
        json_integer(&json, "durable", members->nodes[i].durable);
        json_integer(&json, "replicas", members->nodes[i].replicas);
        json_integer(&json, "latency_us", checkup->latency_us[i]);
        members_json(&json, &members->nodes[i]);
        json_end_object(&json);
    }
    json_end_array(&json);
    json_begin_array(&json, "findings");
    for (size_t i = 0; i < findings->count; i++) {
        const struct finding *finding = &findings->list[i];

        json_begin_object(&json);
        json_text(&json, "level", finding->wrong ? "wrong" : "note");
        json_text(&json, "what", finding->what);
        if (finding->node != REDLOCK_MAX_NODES)
            json_text(&json, "address", members->nodes[finding->node].address);
        json_text(&json, "text", finding->text);
        json_text(&json, "advice", finding->advice ? finding->advice : "");
        json_end_object(&json);
    }
    json_end_array(&json);
    return json_end(&json, STDOUT_FILENO);
}

static int status_of(const struct checkup *checkup, const struct findings *findings)
{
    if (members_misfit(&checkup->members))
        return CLI_MISCONFIGURED;
    if (checkup_granting(checkup) < checkup->fleet.quorum)
        return CLI_NO_QUORUM;
    return findings_wrong(findings) > 0 ? CLI_WRONG : CLI_OK;
}

static int report(const struct checkup *checkup)
{
    struct findings *findings = malloc(sizeof *findings);
    int status;

    if (!findings) {
        report_say(checkup->args, "out of memory");
        return CLI_INTERNAL;
    }
    checkup_judge(checkup, findings);
    status = status_of(checkup, findings);
    if (checkup->args->json && put_checkup(checkup, findings, status) != 0) {
        report_output_failed(checkup->args, NULL);
        status = CLI_INTERNAL;
    } else if (!checkup->args->json && !checkup->args->quiet) {
        print_checkup(checkup, findings);
    }
    free(findings);
    return status;
}

int command_doctor(const struct cli_args *args)
{
    struct checkup checkup = {0};
    struct session session;
    struct trial trial;
    int status = session_open(&session, args);

    if (status == CLI_CONTINUE)
        status = trial_begin(&trial, &session);
    if (status == CLI_CONTINUE) {
        members_wait(&session, &checkup.members);
        if (args->sample_ms > 0)
            trial_sample(&trial);
        if (trial.number == 0)
            examine(&trial, &checkup);
        status = trial_end(&trial);
    }
    if (status == CLI_CONTINUE)
        status = report(&checkup);
    session_close(&session);
    return status;
}
