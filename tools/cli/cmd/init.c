/*
 * The init command: check the nodes, start fencing, and wait until every node is ready.
 *
 * A pending call is repeated every second, so a failed node is reported promptly. Signals are
 * handled between calls, and the command can be repeated after an interruption.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/cmd/commands.h"
#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "common/clock.h"
#include "common/duration.h"
#include "redlock_admin.h"

#define POLL_MS 1000
#define SILENT_WAIT_MS 250 /* waits up to this length are not announced */

static void announce_wait(const struct client *client, int64_t seconds)
{
    size_t count = 0;

    for (size_t i = 0; i < client->node_count; i++)
        count += client->results[i].vote != REDLOCK_VOTE_OURS;
    message_print(client->args, "waiting %" PRId64 " s for %zu quarantined %s", seconds, count,
                  count == 1 ? "node" : "nodes");
}

/* Repeat the call while it is pending, and return its result. A terminating signal ends the wait
 * with REDLOCK_CANCELLED and is stored in *signal_number. */
static int initialize_nodes(struct client *client, const struct self_pipe *events,
                            int *signal_number)
{
    const struct cli_args *args = client->args;
    unsigned flags = (args->assume_no_locks ? REDLOCK_ASSUME_NO_LOCKS : 0) |
                     (args->recover_fencing ? REDLOCK_RECOVER_FENCING : 0);
    bool counts_down = !args->quiet && !args->json && isatty(STDERR_FILENO), announced = false;
    int64_t wait_ms;
    int rc;

    while ((rc = redlock_initialize_nodes(client->handle, flags, &wait_ms, &client->error)) ==
           REDLOCK_PENDING) {
        int64_t seconds = (wait_ms + 999) / 1000;
        int64_t sleep_ms = wait_ms < POLL_MS ? wait_ms : POLL_MS;

        if (!announced && wait_ms > SILENT_WAIT_MS) {
            announce_wait(client, seconds);
            announced = true;
        }
        if (announced && counts_down)
            fprintf(stderr, "\r%" PRId64 " s \x1b[K", seconds);
        *signal_number = client_sleep(events, clock_now_ns() + clock_ms_to_ns(sleep_ms));
        if (*signal_number != 0)
            break;
    }
    if (announced && counts_down)
        fputs("\r\x1b[K", stderr);
    return *signal_number != 0 ? REDLOCK_CANCELLED : rc;
}

/* ---- output ------------------------------------------------------------- */

static const char *describe_result(const struct client *client, int rc)
{
    switch (rc) {
    case REDLOCK_CANCELLED:
        return "interrupted; run the command again to finish";
    case REDLOCK_NO_QUORUM:
        return "init needs all nodes; fix these errors and run the command again";
    case REDLOCK_ERR_AUTH:
        return message_auth_failed(client);
    case REDLOCK_ERR_MISCONFIGURED:
        return "init cannot use these nodes";
    default:
        return redlock_strerror(rc);
    }
}

static void print_failure(const struct client *client, int rc)
{
    char text[FORMAT_QUOTED_LEN];

    message_print(client->args, "%s", describe_result(client, rc));
    for (size_t i = 0; i < client->node_count; i++) {
        const redlock_node_result *result = &client->results[i];

        if (result->vote == REDLOCK_VOTE_NONE || result->vote == REDLOCK_VOTE_OURS)
            continue;
        format_escape(result->text, strlen(result->text), text);
        message_print(client->args, "  %s: %s%s", result->address,
                      result->vote == REDLOCK_VOTE_DOWN ? "down, " : "", text);
    }
}

static void print_success(const struct client *client)
{
    const struct cli_args *args = client->args;
    char max_ttl[DURATION_TEXT_LEN];

    printf("%zu of %zu nodes can vote and issue fencing tokens.\n", client->node_count,
           client->node_count);
    printf("Configure every client for strict mode (in C, options.max_ttl_ms = %" PRId64 "):\n",
           args->max_ttl_ms);
    printf("  export REDLOCK_MAX_TTL=%s\n", duration_argument(args->max_ttl_ms, max_ttl));
    if (args->quorum != 0)
        printf("Clients also need --quorum %zu (in C, options.quorum).\n", client->quorum);
    if (args->allow_eviction)
        puts("Clients also need --allow-eviction (in C, options.allow_eviction = 1).");
}

static int print_json(const struct client *client, int rc, int status)
{
    json_t *json = json_object();

    format_set_text(&json, "command", client->args->name);
    format_set_text(&json, "result", message_result_name(rc));
    format_set_text(&json, "text", describe_result(client, rc));
    format_set(&json, "status", json_integer(status));
    format_set(&json, "max_ttl_ms", json_integer(client->args->max_ttl_ms));
    message_add_node_results(&json, client->results, client->node_count);
    return message_print_json(client->args, json, status);
}

/* Initialize the nodes, print the result and return the exit status. */
static int run_init(struct client *client, const struct self_pipe *events)
{
    int signal_number = 0;
    int rc = initialize_nodes(client, events, &signal_number);
    int status =
        signal_number != 0 ? CLI_SIGNAL_BASE + signal_number : exit_status_for(client->args, rc);

    if (client->args->json)
        return print_json(client, rc, status);
    if (rc != REDLOCK_OK)
        print_failure(client, rc);
    else if (!client->args->quiet)
        print_success(client);
    return status;
}

int command_init(const struct cli_args *args)
{
    return client_run(args, run_init);
}
