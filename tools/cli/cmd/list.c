/* The list command: print the locks whose keys match a pattern. */
#include <stdio.h>

#include "cli/cmd/commands.h"
#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/print.h"
#include "common/duration.h"
#include "redlock_admin.h"

#define ROW_FORMAT "%-30s  %-24s  %-5s  %s%s\n"
#define FAILURES_LEN 4096

struct listing {
    const struct client *client;
    size_t rows;
    json_t *locks; /* with --json */
};

static const char *describe_state(const redlock_inspection *lock)
{
    if (lock->state == REDLOCK_LOCK_UNKNOWN)
        return " (unknown, may be held)";
    if (lock->state == REDLOCK_LOCK_FREE)
        return " (below quorum)";
    return redlock__diagnostics_is_released(lock->owner) ? " (released, minimum hold)" : "";
}

static void print_row(void *context, const char *key, size_t key_len,
                      const redlock_inspection *lock)
{
    struct listing *listing = context;
    char name[FORMAT_QUOTED_LEN], owner[FORMAT_QUOTED_LEN], nodes[32], left[DURATION_TEXT_LEN];

    if (listing->rows++ == 0 && !listing->client->args->quiet)
        printf(ROW_FORMAT, "KEY", "OWNER", "NODES", "REMAINING", "");
    snprintf(nodes, sizeof nodes, "%u/%zu", (unsigned)lock->votes, listing->client->node_count);
    printf(ROW_FORMAT, format_escape(key, key_len, name), message_format_owner(lock->owner, owner),
           nodes, lock->remaining_ms >= 0 ? duration_text(lock->remaining_ms, left) : "no expiry",
           describe_state(lock));
}

static void add_json_entry(void *context, const char *key, size_t key_len,
                           const redlock_inspection *lock)
{
    struct listing *listing = context;
    json_t *entry = json_object();

    format_set_key(&entry, key, key_len);
    format_set_text(&entry, "state", message_state_name(lock->state));
    format_set(&entry, "votes", json_integer(lock->votes));
    message_add_owner(&entry, lock->owner, lock->remaining_ms);
    format_append(&listing->locks, entry);
}

static int list_locks(struct client *client, redlock_list_fn *on_lock, struct listing *listing)
{
    int rc = redlock_list(client->handle, client->args->pattern, on_lock, listing, client->results,
                          client->node_count, &client->error);

    return client_refine_result(client, rc);
}

static int list_as_json(struct client *client)
{
    struct listing listing = {.locks = json_array()};
    int rc = list_locks(client, add_json_entry, &listing);
    int status = exit_status_for(client->args, rc);
    json_t *json = json_object();

    format_set_text(&json, "command", client->args->name);
    message_add_result(&json, client, rc, status);
    if (rc == REDLOCK_OK)
        format_set(&json, "locks", listing.locks);
    else /* An empty array would say that no lock is held. */
        json_decref(listing.locks);
    message_add_node_results(&json, client->results, client->node_count);
    return message_print_json(client->args, json, status);
}

static int list_as_table(struct client *client)
{
    struct listing listing = {.client = client};
    int rc = list_locks(client, print_row, &listing);
    char failures[FAILURES_LEN];

    message_summarize_nodes(client->results, client->node_count, failures, sizeof failures);
    if (rc != REDLOCK_OK)
        message_list_failure(client, rc);
    else if (failures[0])
        print_message(client->args, "warning: some nodes were not scanned or cannot vote: %s",
                      failures);
    return exit_status_for(client->args, rc);
}

int command_list(const struct cli_args *args)
{
    struct client client;
    int status = client_open(&client, args);

    if (status == CLI_CONTINUE)
        status = args->json ? list_as_json(&client) : list_as_table(&client);
    client_close(&client);
    return status;
}
