/*
 * The show command: print the owner of a lock, or the mode and the state of the nodes.
 *
 * Like any strict client, show starts the quarantine of a node that has no current marker.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/cmd/commands.h"
#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/node_status.h"
#include "cli/permits.h"
#include "common/duration.h"

/* ---- with a key ---------------------------------------------------------- */

static int lock_status(const struct client *client, const redlock_inspection *found)
{
    if (found->state == REDLOCK_LOCK_UNKNOWN)
        return exit_status_for(client->args, client_refine_result(client, REDLOCK_NO_QUORUM));
    return found->state == REDLOCK_LOCK_HELD ? CLI_OK : CLI_FREE;
}

/* Return true if the key, which is not held, names a semaphore whose first permit is. That includes
 * every full semaphore, whatever its limit. */
static bool is_busy_semaphore(const struct client *client, const redlock_inspection *found)
{
    char key[PERMIT_KEY_LEN];
    redlock_inspection permit;

    return found->state == REDLOCK_LOCK_FREE && client->args->limit == 0 &&
           redlock_inspect(client->handle, permit_key(client->args, 1, key), 0, &permit, NULL, 0,
                           NULL) == REDLOCK_OK &&
           permit.state == REDLOCK_LOCK_HELD;
}

static void print_key_state(const redlock_node_result *node)
{
    char left[DURATION_TEXT_LEN], text[FORMAT_QUOTED_LEN];

    printf("  %s: ", node->address);
    if (node->vote == REDLOCK_VOTE_OTHER_OWNER && node->remaining_ms >= 0)
        printf("%s %s, %s left\n", message_held_by(node->owner),
               message_format_owner(node->owner, text), duration_text(node->remaining_ms, left));
    else if (node->vote == REDLOCK_VOTE_OTHER_OWNER)
        printf("held by %s, no expiry\n", message_format_owner(node->owner, text));
    else if (node->vote == REDLOCK_VOTE_INELIGIBLE) /* The reason follows with the node's state. */
        puts("no key");
    else if (node->text[0] != '\0')
        printf("%s, %s\n", redlock_vote_name(node->vote), format_quote(node->text, text));
    else
        printf("%s\n", redlock_vote_name(node->vote));
}

/* Return true if a node stores a value that `redlock release --force` can take. */
static bool has_value(const redlock_inspection *found)
{
    return found->votes > 0 && found->owner[0] != '\0';
}

static void print_lock(const struct client *client, const redlock_inspection *found,
                       const redlock_node_result *nodes)
{
    struct node_status health;
    char key[FORMAT_QUOTED_LEN], held[MESSAGE_LOCK_LEN], value[FORMAT_QUOTED_LEN];
    size_t keys = 0;

    for (size_t i = 0; i < client->node_count; i++)
        keys += nodes[i].vote == REDLOCK_VOTE_OTHER_OWNER;
    format_quote(client->key, key);
    if (found->state == REDLOCK_LOCK_UNKNOWN &&
        (message_count_votes(nodes, client->node_count, REDLOCK_VOTE_ERROR) > 0 ||
         client_find_wrong_setting(client, nodes) != REDLOCK_OK))
        printf("%s: unknown, the key could not be read, so an owner may be running\n", key);
    else if (found->state == REDLOCK_LOCK_UNKNOWN && client->node_count == 1)
        printf("%s: unknown, the node did not reply or cannot vote, so an owner may be running\n",
               key);
    else if (found->state == REDLOCK_LOCK_UNKNOWN)
        printf("%s: unknown, too few nodes replied and can vote, so an owner may be running\n",
               key);
    else if (found->state == REDLOCK_LOCK_FREE && keys > 0)
        printf("%s: no owner has a quorum, but the key exists on %zu of %zu nodes and may block an "
               "acquire\n",
               key, keys, client->node_count);
    else if (is_busy_semaphore(client, found))
        printf("%s: no lock, but a semaphore of this name is in use; pass its --limit to show the "
               "permits\n",
               key);
    else if (found->state == REDLOCK_LOCK_FREE)
        printf("%s: free\n", key);
    else
        printf("%s: %s\n", key, message_format_lock(client, found, held));
    if (has_value(found))
        printf("value: %s\n", format_escape(found->owner, strlen(found->owner), value));
    if (!client->args->verbose && found->state != REDLOCK_LOCK_UNKNOWN) {
        message_unsuitable_nodes(client);
        return;
    }
    node_status_wait(client, &health);
    for (size_t i = 0; i < client->node_count; i++) {
        print_key_state(&nodes[i]);
        if (nodes[i].vote != REDLOCK_VOTE_DOWN) /* A cluster is up without the key's shard. */
            node_status_print(stdout, client->args, &health, i);
    }
}

static int print_lock_json(const struct client *client, const redlock_inspection *found,
                           const redlock_node_result *nodes)
{
    int status = lock_status(client, found);
    struct node_status health;
    json_t *node_array = json_array();
    json_t *json = json_object();

    node_status_wait(client, &health);
    format_set_text(&json, "command", client->args->name);
    message_add_key(&json, client);
    format_set_text(&json, "state", message_state_name(found->state));
    format_set(&json, "status", json_integer(status));
    format_set(&json, "votes", json_integer(found->votes));
    format_set(&json, "semaphore", json_boolean(is_busy_semaphore(client, found)));
    if (found->state == REDLOCK_LOCK_HELD)
        message_add_owner(&json, found->owner, found->remaining_ms);
    if (has_value(found))
        format_set_text(&json, "value", found->owner);
    for (size_t i = 0; i < client->node_count; i++) {
        json_t *entry = json_object();

        format_set_text(&entry, "address", nodes[i].address);
        format_set_text(&entry, "vote", message_vote_name(nodes[i].vote));
        if (nodes[i].vote == REDLOCK_VOTE_OTHER_OWNER)
            message_add_owner(&entry, nodes[i].owner, nodes[i].remaining_ms);
        format_set_text(&entry, "text", nodes[i].text);
        node_status_add_json(&entry, &health.nodes[i]);
        format_append(&node_array, entry);
    }
    format_set(&json, "nodes", node_array);
    return message_print_json(client->args, json, status);
}

static int show_key(struct client *client)
{
    const struct cli_args *args = client->args;
    redlock_inspection found;
    redlock_node_result *nodes = client->results;
    int rc;

    memset(&found, 0, sizeof found);
    memset(client->results, 0, sizeof client->results);
    rc = redlock_inspect(client->handle, client->key, strlen(client->key), &found, nodes,
                         client->node_count, NULL);
    if (rc != REDLOCK_OK)
        return command_fail(client, rc);
    if (client_is_other_data(client, nodes)) {
        client_record_other_data(client, nodes);
        return command_fail(client, REDLOCK_ERR_MISCONFIGURED);
    }
    /* With a wrong setting, "free" would promise a lock that no acquire can get. */
    rc = client_find_wrong_setting(client, nodes);
    if (rc != REDLOCK_OK && found.state == REDLOCK_LOCK_FREE)
        return command_fail(client, rc);
    if (args->json)
        return print_lock_json(client, &found, nodes);
    if (!args->quiet)
        print_lock(client, &found, nodes);
    return lock_status(client, &found);
}

/* Show each permit as a lock, and stop at a failure. Return CLI_OK if any of them is held. */
static int show_permits(struct client *client)
{
    char key[PERMIT_KEY_LEN];
    int status = CLI_FREE, held = 0;

    for (int number = 1; number <= client->args->limit && (status == CLI_OK || status == CLI_FREE);
         number++) {
        client->key = permit_key(client->args, number, key);
        status = show_key(client);
        held |= status == CLI_OK;
    }
    client->key = client->args->keys[0];
    return held && status == CLI_FREE ? CLI_OK : status;
}

/* ---- without a key ------------------------------------------------------- */

static void print_nodes(const struct client *client, const struct node_status *health)
{
    char text[FORMAT_QUOTED_LEN], left[DURATION_TEXT_LEN];
    int64_t ms = node_status_wait_ms(health, client->quorum);

    node_status_print_mode(stdout, client->args);
    printf("%zu of %zu nodes can vote, quorum is %zu", node_status_count_voters(health),
           health->count, client->quorum);
    if (client_find_wrong_setting(client, client->results) == REDLOCK_ERR_MISCONFIGURED)
        printf("; the nodes are misconfigured");
    else if (ms > 0)
        printf("; a quorum can vote in %s", duration_text(ms, left));
    putchar('\n');
    for (size_t i = 0; i < health->count; i++) {
        const redlock_node_health *node = &health->nodes[i];

        if (node->state == REDLOCK_NODE_READY)
            printf("  %s: up\n", node->address);
        else
            printf("  %s: down, %s\n", node->peer,
                   node->text[0] ? format_quote(node->text, text) : "connection timed out");
        node_status_print(stdout, client->args, health, i);
    }
}

static int print_nodes_json(const struct client *client, const struct node_status *health,
                            int status)
{
    json_t *node_array = json_array();
    json_t *json = json_object();

    format_set_text(&json, "command", client->args->name);
    format_set(&json, "status", json_integer(status));
    node_status_add_mode_json(&json, client->args);
    format_set(&json, "voters", json_integer((int64_t)node_status_count_voters(health)));
    format_set(&json, "quorum", json_integer((int64_t)client->quorum));
    for (size_t i = 0; i < health->count; i++) {
        json_t *entry = json_object();

        format_set_text(&entry, "address", health->nodes[i].address);
        format_set_text(&entry, "text", health->nodes[i].text);
        node_status_add_json(&entry, &health->nodes[i]);
        format_append(&node_array, entry);
    }
    format_set(&json, "nodes", node_array);
    return message_print_json(client->args, json, status);
}

static int show_nodes(const struct client *client)
{
    const struct cli_args *args = client->args;
    struct node_status health;
    int status = CLI_OK;

    node_status_wait(client, &health);
    if (client_find_wrong_setting(client, client->results) != REDLOCK_OK)
        status = CLI_MISCONFIGURED;
    else if (node_status_count_voters(&health) < client->quorum)
        status = CLI_NO_QUORUM;
    if (args->json)
        return print_nodes_json(client, &health, status);
    if (!args->quiet)
        print_nodes(client, &health);
    return status;
}

int command_show(const struct cli_args *args)
{
    struct client client;
    int status = client_open(&client, args);

    if (status == CLI_CONTINUE && args->limit > 0)
        status = show_permits(&client);
    else if (status == CLI_CONTINUE)
        status = client.key ? show_key(&client) : show_nodes(&client);
    client_close(&client);
    return status;
}
