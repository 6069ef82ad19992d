/* Summaries and output of redlock_health(). This module sends no requests. */
#include "cli/node_status.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "common/clock.h"
#include "common/duration.h"

#define REPLY_TIMEOUT_MS 600 /* slightly more than the largest default node timeout */
#define POLL_MS 2
#define INDENT "      "

void members_read(const struct session *session, struct members *members)
{
    memset(members, 0, sizeof *members);
    members->count = redlock_health(session->client, members->nodes, REDLOCK_MAX_NODES);
}

/* Return 1 if the node has replied to all requests or its connection has failed. */
static int is_settled(const redlock_node_health *node)
{
    return node->state == REDLOCK_NODE_READY ? node->pending == 0 : node->text[0] != '\0';
}

void members_wait(const struct session *session, struct members *members)
{
    int64_t reply_ms = REPLY_TIMEOUT_MS, end_ns;

    if (session->args->node_timeout_ms > reply_ms)
        reply_ms = session->args->node_timeout_ms;
    end_ns = clock_now_ns() + clock_ms_to_ns(session->args->connect_timeout_ms + reply_ms);
    for (;;) {
        size_t settled = 0;

        members_read(session, members);
        for (size_t i = 0; i < members->count; i++)
            settled += (size_t)is_settled(&members->nodes[i]);
        if (settled == members->count || clock_now_ns() >= end_ns)
            return;
        poll(NULL, 0, POLL_MS);
    }
}

/* ---- quorum -------------------------------------------------------------- */

redlock_membership members_settings(const struct session *session)
{
    redlock_membership settings = {.size = sizeof settings};

    (void)redlock_membership_get(session->client, &settings); /* cannot fail in an open session */
    return settings;
}

size_t members_quorum(const struct session *session)
{
    return members_settings(session).quorum;
}

size_t members_count_voters(const struct members *members)
{
    size_t voters = 0;

    for (size_t i = 0; i < members->count; i++)
        voters += members->nodes[i].state == REDLOCK_NODE_READY && members->nodes[i].can_vote;
    return voters;
}

/* Return the number of connected nodes that can vote within `ms`. */
static size_t count_voters_within(const struct members *members, int64_t ms)
{
    size_t voters = 0;

    for (size_t i = 0; i < members->count; i++) {
        const redlock_node_health *node = &members->nodes[i];

        voters += node->state == REDLOCK_NODE_READY &&
                  (node->can_vote || (node->can_vote_in_ms >= 0 && node->can_vote_in_ms <= ms));
    }
    return voters;
}

int64_t members_wait_ms(const struct members *members, size_t quorum)
{
    int64_t min_ms = -1;

    if (members_count_voters(members) >= quorum)
        return 0;
    for (size_t i = 0; i < members->count; i++) {
        int64_t ms = members->nodes[i].can_vote_in_ms;

        if (ms >= 0 && (min_ms < 0 || ms < min_ms) && count_voters_within(members, ms) >= quorum)
            min_ms = ms;
    }
    return min_ms;
}

static int is_misconfigured(const redlock_node_health *node)
{
    /* The connection to a replica is replaced every second, so it may not be ready. */
    return node->eligibility == REDLOCK_ELIGIBILITY_REPLICA ||
           (node->state == REDLOCK_NODE_READY && node->eligibility > REDLOCK_ELIGIBILITY_REPLICA);
}

int members_misconfigured(const struct members *members)
{
    int count = 0;

    for (size_t i = 0; i < members->count; i++)
        count += is_misconfigured(&members->nodes[i]);
    return count > 0;
}

/* ---- output -------------------------------------------------------------- */

/* Format the absolute value of `us` as "1.250 ms". Return `text`. */
static const char *format_milliseconds(int64_t us, char text[DURATION_TEXT_LEN])
{
    us = us < 0 ? -us : us;
    snprintf(text, DURATION_TEXT_LEN, "%" PRId64 ".%03" PRId64 " ms", us / 1000, us % 1000);
    return text;
}

static void print_clock(FILE *stream, const redlock_node_health *node)
{
    char offset[DURATION_TEXT_LEN], bound[DURATION_TEXT_LEN], ago[DURATION_TEXT_LEN];

    if (node->offset_bound_us < 0) {
        fputs(INDENT "clock: never measured\n", stream);
        return;
    }
    fprintf(stream, INDENT "clock: %s %s, +-%s", format_milliseconds(node->offset_us, offset),
            node->offset_us < 0 ? "behind" : "ahead",
            format_milliseconds(node->offset_bound_us, bound));
    if (node->clock_jump_age_ms >= 0)
        fprintf(stream, "; jumped %s by %s, %s ago", node->clock_jump_us < 0 ? "back" : "forward",
                format_milliseconds(node->clock_jump_us, offset),
                duration_text(node->clock_jump_age_ms, ago));
    if (node->rate_bound_ppm >= 0)
        fprintf(stream, "; rate %+" PRId32 " ppm, +-%" PRId32, node->rate_ppm,
                node->rate_bound_ppm);
    else
        fputs("; rate not measured", stream);
    putc('\n', stream);
}

void members_print_reinstate_hint(FILE *stream, const struct members *members, size_t i)
{
    if (members->nodes[i].state == REDLOCK_NODE_READY &&
        members->nodes[i].eligibility == REDLOCK_ELIGIBILITY_RETIRED)
        fprintf(stream, INDENT "to reinstate the node: redlock init --replace %zu\n", i + 1);
}

void members_print(FILE *stream, const struct cli_args *args, const struct members *members,
                   size_t i)
{
    const redlock_node_health *node = &members->nodes[i];
    char text[TEXT_QUOTED_LEN];

    if (node->state != REDLOCK_NODE_READY)
        return;
    text_quote(node->eligibility_text, strlen(node->eligibility_text),
               text); /* may contain server text */
    text[strlen(text) - 1] = '\0';
    fprintf(stream, INDENT "%s: %s\n", node->can_vote ? "can vote" : "cannot vote", text + 1);
    members_print_reinstate_hint(stream, members, i);
    print_clock(stream, node);
    if (args->verbose)
        fprintf(stream, INDENT "run ID: %s\n", node->run_id[0] ? node->run_id : "unknown");
}

static const char *state_name(redlock_node_state state)
{
    switch (state) {
    case REDLOCK_NODE_READY:
        return "ready";
    case REDLOCK_NODE_CONNECTING:
        return "connecting";
    case REDLOCK_NODE_DOWN:
        break;
    }
    return "down";
}

void members_json(struct json *json, const redlock_node_health *node)
{
    json_text(json, "state", state_name(node->state));
    json_integer(json, "can_vote", node->state == REDLOCK_NODE_READY && node->can_vote);
    json_integer(json, "can_vote_in_ms", node->can_vote_in_ms);
    json_text(json, "eligibility", node->eligibility_text);
    json_text(json, "run_id", node->run_id);
    json_integer(json, "offset_us", node->offset_us);
    json_integer(json, "offset_bound_us", node->offset_bound_us);
    json_integer(json, "clock_jump_us", node->clock_jump_us);
    json_integer(json, "clock_jump_age_ms", node->clock_jump_age_ms);
    json_integer(json, "rate_ppm", node->rate_ppm);
    json_integer(json, "rate_bound_ppm", node->rate_bound_ppm);
}

void members_print_mode(FILE *stream, const redlock_membership *settings)
{
    char max_ttl[DURATION_TEXT_LEN], quarantine[DURATION_TEXT_LEN];

    if (settings->max_ttl_ms == 0)
        fputs("standard mode, no maximum TTL\n", stream);
    else
        fprintf(stream, "strict mode, maximum TTL %s, quarantine %s\n",
                duration_argument(settings->max_ttl_ms, max_ttl),
                duration_text(settings->quarantine_ms, quarantine));
}

void members_mode_json(struct json *json, const redlock_membership *settings)
{
    json_text(json, "mode", settings->max_ttl_ms == 0 ? "standard" : "strict");
    json_integer(json, "initialized", settings->initialized);
    json_integer(json, "max_ttl_ms", settings->max_ttl_ms);
    json_integer(json, "quarantine_ms", settings->quarantine_ms);
}
