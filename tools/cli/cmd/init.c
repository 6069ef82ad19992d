/*
 * The init command: initialize nodes, change the maximum TTL, replace a node or recover fencing.
 *
 * A pending operation is repeated every second, so a failed node is reported promptly. Signals are
 * handled between calls, and every step can be repeated after an interruption.
 *
 * A replacement uses three clients. The first checks the new node, the second retires the old node,
 * and the third initializes the new node. The first client cannot be reused, because the new node's
 * quarantine must start after the old node has stopped voting.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/cmd/commands.h"
#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/node_status.h"
#include "cli/nodes.h"
#include "cli/supervisor/signals.h"
#include "common/clock.h"
#include "common/duration.h"
#include "redlock_admin.h"

#define POLL_MS 1000
#define SILENT_WAIT_MS 250 /* waits up to this length are not announced */
#define LIST_LEN (REDLOCK_MAX_NODES * 320)

/* One step of the command, with its own client. */
struct step {
    struct client client;
    const struct cli_args *args;
    const struct self_pipe *events;
    uint32_t quarantined; /* mask of the nodes that this step waited for */
    int announced_wait;
    int signal_number; /* the signal that interrupted the step, or 0 */
};

static size_t replaced_index(const struct cli_args *args)
{
    return (size_t)args->replace - 1;
}

/* ---- running an operation ----------------------------------------------- */

/* Call the library function that the options select, and return its result. */
static int call_operation(struct client *client, int64_t *wait_ms)
{
    const struct cli_args *args = client->args;
    unsigned flags = args->assume_no_locks ? REDLOCK_ASSUME_NO_LOCKS : 0;
    int rc = REDLOCK_ERR_MISCONFIGURED;

    if (args->replace > 0)
        return redlock_replace_node(client->handle, replaced_index(args), flags, wait_ms,
                                    &client->error);
    /* REDLOCK_MAX_TTL never changes the nodes: during a rollout it differs from host to host. */
    if (args->recover_fencing)
        rc = redlock_recover_fencing(client->handle, wait_ms, &client->error);
    else if (args->has_max_ttl_option)
        rc = redlock_change_max_ttl(client->handle, flags, wait_ms, &client->error);
    if (rc == REDLOCK_ERR_MISCONFIGURED)
        rc = redlock_initialize_nodes(client->handle, flags, wait_ms, &client->error);
    return rc;
}

static int shows_progress(const struct cli_args *args)
{
    return !args->quiet && !args->json && isatty(STDERR_FILENO);
}

static void announce_wait(const struct client *client, int64_t seconds)
{
    const struct cli_args *args = client->args;
    size_t count = message_count_ineligible(client->results, client->node_count);
    const char *noun = count == 1 ? "node" : "nodes";

    if (count == 0)
        message_print(
            args, "the lower limit is in effect; waiting %" PRId64 " s for longer leases to expire",
            seconds);
    else if (args->assume_no_locks ||
             (args->replace == 0 && node_status_settings(client).initialized))
        message_print(args, "waiting %" PRId64 " s for %zu quarantined %s", seconds, count, noun);
    else
        message_print(args,
                      "observing %zu %s for %" PRId64
                      " s until earlier leases expire; if no lock is held, pass --assume-no-locks",
                      count, noun, seconds);
}

/* Repeat the operation while it is pending. Return its result, or CANCELLED after a signal. */
static int run_operation(struct step *step)
{
    struct client *client = &step->client;
    int64_t wait_ms;
    int rc;

    while ((rc = call_operation(client, &wait_ms)) == REDLOCK_PENDING) {
        int64_t seconds = (wait_ms + 999) / 1000;
        int64_t sleep_ms = wait_ms < POLL_MS ? wait_ms : POLL_MS;

        for (size_t i = 0; i < client->node_count; i++)
            if (client->results[i].vote == REDLOCK_VOTE_INELIGIBLE)
                step->quarantined |= UINT32_C(1) << i;
        if (!step->announced_wait && wait_ms > SILENT_WAIT_MS) {
            announce_wait(client, seconds);
            step->announced_wait = 1;
        }
        if (step->announced_wait && shows_progress(step->args))
            fprintf(stderr, "\r%" PRId64 " s \x1b[K", seconds);
        step->signal_number = client_sleep(step->events, clock_now_ns() + clock_ms_to_ns(sleep_ms));
        if (step->signal_number != 0)
            break;
    }
    if (step->announced_wait && shows_progress(step->args))
        fputs("\r\x1b[K", stderr);
    return step->signal_number != 0 ? REDLOCK_CANCELLED : rc;
}

/* ---- output ------------------------------------------------------------- */

/* Return the outcome for node i over the whole step, which may differ from the last call's. */
static const char *describe_node(const struct step *step, size_t i)
{
    const char *text = step->client.results[i].text;

    if ((step->quarantined >> i & 1) && strcmp(text, "already initialized") == 0)
        return "initialized";
    return text;
}

static const char *describe_result(int rc)
{
    switch (rc) {
    case REDLOCK_CANCELLED:
        return "interrupted; run the command again to finish";
    case REDLOCK_NO_QUORUM:
        return "init needs all nodes; fix these errors and run the command again";
    case REDLOCK_ERR_AUTH:
        return MESSAGE_AUTH_FAILED;
    case REDLOCK_ERR_MISCONFIGURED:
        return "init cannot use these nodes";
    case REDLOCK_ERR_ARGUMENT:
    case REDLOCK_ERR_MISCONFIGURED:
        return "the nodes are not initialized and need a maximum TTL, for example 'redlock init "
               "--max-ttl 1m'";
    default:
        return redlock_strerror(rc);
    }
}

static void print_failure(const struct client *client, int rc)
{
    char text[FORMAT_QUOTED_LEN];

    message_print(client->args, "%s", describe_result(rc));
    for (size_t i = 0; i < client->node_count; i++) {
        const redlock_node_result *result = &client->results[i];

        if (result->vote == REDLOCK_VOTE_NONE || result->vote == REDLOCK_VOTE_OURS)
            continue;
        format_escape(result->text, strlen(result->text), text);
        message_print(client->args, "  %s: %s%s", result->address,
                      result->vote == REDLOCK_VOTE_DOWN ? "down, " : "", text);
    }
}

static void print_success(const struct step *step, const char *list)
{
    const struct client *client = &step->client;
    int64_t max_ttl_ms = node_status_settings(client).node_max_ttl_ms;
    char max_ttl[DURATION_TEXT_LEN];
    struct node_status health;

    node_status_read(client, &health);
    for (size_t i = 0; i < client->node_count; i++) {
        printf("%s: %s\n", client->results[i].address, describe_node(step, i));
        node_status_print_reinstate_hint(stdout, &health, i);
    }
    printf("Configure every client for strict mode (in C, options.max_ttl_ms = %" PRId64 "):\n",
           max_ttl_ms);
    printf("  export REDLOCK_MAX_TTL=%s\n", duration_argument(max_ttl_ms, max_ttl));
    if (list[0] != '\0')
        printf("  export REDLOCK_NODES=\"%s\"\n", list);
    if (step->args->allow_eviction)
        puts("Clients also need --allow-eviction (in C, options.allow_eviction = 1).");
}

static int print_json(const struct step *step, int rc, int status, const char *list)
{
    json_t *node_array = json_array();
    const struct client *client = &step->client;
    json_t *json = json_object();

    format_set_text(&json, "command", step->args->name);
    format_set_text(&json, "result", message_result_name(rc));
    format_set_text(&json, "text", describe_result(rc));
    format_set(&json, "status", json_integer(status));
    format_set(&json, "max_ttl_ms", json_integer(node_status_settings(client).node_max_ttl_ms));
    if (list[0] != '\0')
        format_set_text(&json, "list", list);
    for (size_t i = 0; i < client->node_count; i++) {
        json_t *entry = json_object();

        format_set_text(&entry, "address", client->results[i].address);
        format_set_text(&entry, "vote", redlock_vote_name(client->results[i].vote));
        format_set_text(&entry, "text", describe_node(step, i));
        format_append(&node_array, entry);
    }
    format_set(&json, "nodes", node_array);
    return message_print_json(step->args, json, status);
}

/* Print the result of the command and return its exit status. `list` is the new node list or "". */
static int report_step(const struct step *step, int rc, const char *list)
{
    int status = step->signal_number != 0 ? CLI_SIGNAL_BASE + step->signal_number
                                          : client_exit_status(&step->client, rc);

    if (step->args->json)
        return print_json(step, rc, status, list);
    if (rc != REDLOCK_OK)
        print_failure(&step->client, rc);
    else if (!step->args->quiet)
        print_success(step, list);
    return status;
}

/* ---- steps -------------------------------------------------------------- */

/* Explain how to reuse the new node if it is the only node with a mismatching record. */
static void explain_mismatch(const struct client *client)
{
    struct node_status health;
    const redlock_node_health *node = &health.nodes[replaced_index(client->args)];
    int mismatches = 0;

    node_status_read(client, &health);
    for (size_t i = 0; i < health.count; i++)
        mismatches += health.nodes[i].eligibility == REDLOCK_ELIGIBILITY_CONFIG_MISMATCH;
    if (mismatches == 1 && node->eligibility == REDLOCK_ELIGIBILITY_CONFIG_MISMATCH)
        message_print(
            client->args,
            "the new node belongs to another node list; if that list is no longer in use, "
            "run DEL libredlock:nodes on %s and try again",
            node->address);
}

/* Check the new node while the old node can still vote. With `test_write`, also check permissions
 * by giving an uninitialized node a retired record. Return CLI_CONTINUE or an exit status. */
static int check_new_node(const struct cli_args *args, const struct self_pipe *events,
                          int test_write)
{
    struct step step = {.args = args, .events = events};
    struct client *client = &step.client;
    size_t index = replaced_index(args);
    int status = client_open(client, args);
    int rc;

    if (status != CLI_CONTINUE)
        goto out;
    rc = redlock_initialize_nodes(client->handle, 0, NULL, &client->error);
    if (test_write && rc == REDLOCK_PENDING &&
        client->results[index].vote == REDLOCK_VOTE_INELIGIBLE)
        rc = redlock_retire_node(client->handle, index, &client->error);
    step.signal_number = client_sleep(events, clock_now_ns());
    if (step.signal_number != 0)
        rc = REDLOCK_CANCELLED;
    if (rc != REDLOCK_OK && rc != REDLOCK_PENDING) {
        status = report_step(&step, rc, "");
        explain_mismatch(client);
        message_print(args, "no node was replaced");
    }
out:
    client_close(client);
    return status;
}

/* Return 1 if node `index` is unreachable, and no other node has failed. */
static int is_only_node_down(const struct client *client, size_t index)
{
    for (size_t i = 0; i < client->node_count; i++)
        if (i != index && (client->results[i].vote == REDLOCK_VOTE_DOWN ||
                           client->results[i].vote == REDLOCK_VOTE_ERROR))
            return 0;
    return client->results[index].vote == REDLOCK_VOTE_DOWN;
}

/* Retire the old node, which is allowed to be down. A node that replies with an error is running,
 * and may still vote. Set *retired on success. Return CLI_CONTINUE or an exit status. */
static int retire_old_node(const struct cli_args *args, const struct self_pipe *events,
                           int *retired)
{
    struct step step = {.args = args, .events = events};
    struct client *client = &step.client;
    const redlock_node_result *old = &client->results[replaced_index(args)];
    int status = client_open(client, args);
    int rc;

    if (status != CLI_CONTINUE)
        goto out;
    rc = redlock_retire_node(client->handle, replaced_index(args), &client->error);
    if (rc == REDLOCK_OK) {
        message_print(args, "%s: retired", old->address);
        *retired = 1;
    } else if (rc == REDLOCK_NO_QUORUM && is_only_node_down(client, replaced_index(args))) {
        message_print_always(
            "%s could not be retired (%s). It must stay off, because it would vote for "
            "clients that still have the old list",
            old->address, old->text);
    } else {
        status = report_step(&step, rc, "");
        if (old->vote != REDLOCK_VOTE_NONE && old->vote != REDLOCK_VOTE_OURS)
            message_print(args, "the old node could not be retired; repair it or shut it down, "
                                "and run the command again");
    }
out:
    client_close(client);
    return status;
}

/* Run the selected operation with a new client, and return the exit status. */
static int run_final_step(const struct cli_args *args, const struct self_pipe *events,
                          const char *list)
{
    struct step step = {.args = args, .events = events};
    int status = client_open(&step.client, args);

    if (status == CLI_CONTINUE)
        status = report_step(&step, run_operation(&step), list);
    client_close(&step.client);
    return status;
}

static int replace_node(const struct cli_args *args, const struct self_pipe *events)
{
    struct cli_args after = *args; /* a shallow copy with the new node list */
    size_t index = replaced_index(args);
    char list[LIST_LEN] = "";
    int status, has_old_node, retired = 0;

    if (args->replacement.count > 0) {
        after.nodes.uris[index] = args->replacement.uris[0];
        nodes_format(&after.nodes, list, sizeof list);
    }
    has_old_node = strcmp(args->nodes.uris[index], after.nodes.uris[index]) != 0;
    status = check_new_node(&after, events, has_old_node);
    if (status == CLI_CONTINUE && has_old_node)
        status = retire_old_node(args, events, &retired);
    if (status != CLI_CONTINUE)
        return status;
    status = run_final_step(&after, events, list);
    if (status != CLI_OK && retired)
        message_print(
            args,
            "the old node is retired; to reinstate it, run 'redlock init --replace %" PRId64
            "' with the old list",
            args->replace);
    else if (retired)
        message_print(args, "give the new node list to every client, and shut the old server down");
    return status;
}

int command_init(const struct cli_args *args)
{
    struct signals signals;
    struct self_pipe events;
    int status;

    if (self_pipe_open(&events) != 0) {
        message_print(args, "out of file descriptors");
        return CLI_INTERNAL;
    }
    signals_save(&signals);
    signals_catch(&signals, &events);
    status = args->replace > 0 ? replace_node(args, &events) : run_final_step(args, &events, "");
    signals_restore(&signals);
    self_pipe_close(&events);
    return status;
}
