/* Summaries and output of redlock_health(). */
#include "cli/node_status.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "common/clock.h"
#include "common/duration.h"

#define POLL_MS 2
#define INDENT "      "

void node_status_read(const struct client *client, struct node_status *health)
{
    memset(health, 0, sizeof *health);
    health->count = redlock__diagnostics_health(client->handle, health->nodes, health->details);
}

/* Return 1 if the node has replied to all requests or its connection has failed. */
static int has_replied_or_failed(const redlock_node_health *node)
{
    return node->state == REDLOCK_NODE_READY ? node->pending == 0 : node->text[0] != '\0';
}

void node_status_wait(const struct client *client, struct node_status *health)
{
    int64_t timeout_ms = client->args->connect_timeout_ms + client_reply_timeout_ms(client);
    int64_t end_ns = clock_now_ns() + clock_ms_to_ns(timeout_ms);

    for (;;) {
        size_t finished = 0;

        node_status_read(client, health);
        for (size_t i = 0; i < health->count; i++)
            finished += (size_t)has_replied_or_failed(&health->nodes[i]);
        if (finished == health->count || clock_now_ns() >= end_ns)
            return;
        poll(NULL, 0, POLL_MS);
    }
}

/* ---- quorum -------------------------------------------------------------- */

size_t node_status_count_voters(const struct node_status *health)
{
    size_t voters = 0;

    for (size_t i = 0; i < health->count; i++)
        voters += health->nodes[i].state == REDLOCK_NODE_READY && health->nodes[i].can_vote;
    return voters;
}

/* Return the number of connected nodes that can vote within `ms`. */
static size_t count_voters_within(const struct node_status *health, int64_t ms)
{
    size_t voters = 0;

    for (size_t i = 0; i < health->count; i++) {
        const redlock_node_health *node = &health->nodes[i];

        voters += node->state == REDLOCK_NODE_READY &&
                  (node->can_vote || (node->can_vote_in_ms >= 0 && node->can_vote_in_ms <= ms));
    }
    return voters;
}

int64_t node_status_wait_ms(const struct node_status *health, size_t quorum)
{
    int64_t min_ms = -1;

    if (node_status_count_voters(health) >= quorum)
        return 0;
    for (size_t i = 0; i < health->count; i++) {
        int64_t ms = health->nodes[i].can_vote_in_ms;

        if (ms >= 0 && (min_ms < 0 || ms < min_ms) && count_voters_within(health, ms) >= quorum)
            min_ms = ms;
    }
    return min_ms;
}

bool node_status_is_refused_login(redlock_refusal refusal)
{
    return refusal == REDLOCK_REFUSAL_NEEDS_PASSWORD || refusal == REDLOCK_REFUSAL_WRONG_PASSWORD ||
           refusal == REDLOCK_REFUSAL_UNWANTED_PASSWORD;
}

int node_status_is_unsuitable(const redlock_node_health *node)
{
    switch (node->eligibility) {
    case REDLOCK_ELIGIBILITY_REPLICA: /* Its connection is replaced every second. */
        return 1;
    case REDLOCK_ELIGIBILITY_DUPLICATE:
    case REDLOCK_ELIGIBILITY_EVICTING:
    case REDLOCK_ELIGIBILITY_UNSUPPORTED:
        return node->state == REDLOCK_NODE_READY;
    default:
        return 0;
    }
}

int node_status_misconfigured(const struct node_status *health, size_t quorum)
{
    size_t suitable = health->count;

    for (size_t i = 0; i < health->count; i++) {
        if (!node_status_is_unsuitable(&health->nodes[i]))
            continue;
        if (health->nodes[i].eligibility == REDLOCK_ELIGIBILITY_DUPLICATE)
            return 1;
        suitable--;
    }
    return suitable < quorum;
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
    putc('\n', stream);
}

void node_status_print(FILE *stream, const struct cli_args *args, const struct node_status *health,
                       size_t i)
{
    const redlock_node_health *node = &health->nodes[i];
    char text[FORMAT_QUOTED_LEN];

    if (node->state != REDLOCK_NODE_READY)
        return;
    format_escape(node->eligibility_text, strlen(node->eligibility_text),
                  text); /* may contain server text */
    fprintf(stream, INDENT "%s: %s\n", node->can_vote ? "can vote" : "cannot vote", text);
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

static const char *eligibility_name(const redlock_node_health *node)
{
    switch (node->eligibility) {
    case REDLOCK_ELIGIBILITY_CAN_VOTE: /* The verdict outlasts the connection that it was about. */
        return node->state == REDLOCK_NODE_READY ? "can_vote" : "unknown";
    case REDLOCK_ELIGIBILITY_QUARANTINED:
        return "quarantined";
    case REDLOCK_ELIGIBILITY_CLOCK_JUMP:
        return "clock_jump";
    case REDLOCK_ELIGIBILITY_UNREADABLE:
        return "unreadable";
    case REDLOCK_ELIGIBILITY_REPLICA:
        return "replica";
    case REDLOCK_ELIGIBILITY_DUPLICATE:
        return "duplicate";
    case REDLOCK_ELIGIBILITY_EVICTING:
        return "evicting";
    case REDLOCK_ELIGIBILITY_UNSUPPORTED:
        return "unsupported";
    case REDLOCK_ELIGIBILITY_UNKNOWN:
        break;
    }
    return "unknown";
}

void node_status_add_json(json_t **json, const redlock_node_health *node)
{
    format_set_text(json, "state", state_name(node->state));
    format_set(json, "can_vote", json_boolean(node->state == REDLOCK_NODE_READY && node->can_vote));
    format_set(json, "can_vote_in_ms", json_integer(node->can_vote_in_ms));
    format_set_text(json, "eligibility", eligibility_name(node));
    format_set_text(json, "eligibility_text", node->eligibility_text);
    format_set_text(json, "run_id", node->run_id);
    format_set(json, "offset_us", json_integer(node->offset_us));
    format_set(json, "offset_bound_us", json_integer(node->offset_bound_us));
    format_set(json, "clock_jump_us", json_integer(node->clock_jump_us));
    format_set(json, "clock_jump_age_ms", json_integer(node->clock_jump_age_ms));
    format_set(json, "rate_ppm", json_integer(node->rate_ppm));
    format_set(json, "rate_bound_ppm", json_integer(node->rate_bound_ppm));
    format_set_text(json, "peer", node->peer);
}

void node_status_print_mode(FILE *stream, const struct cli_args *args)
{
    char max_ttl[DURATION_TEXT_LEN];

    if (args->max_ttl_ms == 0)
        fputs("standard mode, no maximum TTL\n", stream);
    else
        fprintf(stream, "strict mode, maximum TTL %s\n",
                duration_argument(args->max_ttl_ms, max_ttl));
}

void node_status_add_mode_json(json_t **json, const struct cli_args *args)
{
    format_set_text(json, "mode", args->max_ttl_ms == 0 ? "standard" : "strict");
    format_set(json, "max_ttl_ms", json_integer(args->max_ttl_ms));
}
