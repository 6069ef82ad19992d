/*
 * The show command: print the holder of a lock, or the mode and the state of the nodes.
 *
 * Like any strict client, show may record the start or the end of a quarantine on a node. With
 * --sample it also holds a temporary lock.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/cmd/commands.h"
#include "cli/cmd/doctor_probe.h"
#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/node_status.h"
#include "common/duration.h"

#define OWNER_SHOWN 8 /* enough characters to compare owners, but too few to release a lock */

static const int holder_statuses[] = {CLI_NO_QUORUM, CLI_FREE, CLI_OK};

/* ---- with a key ---------------------------------------------------------- */

static void print_key_state(const redlock_node_result *node)
{
    char left[DURATION_TEXT_LEN], text[FORMAT_QUOTED_LEN];

    printf("  %s: ", node->address);
    if (node->vote == REDLOCK_VOTE_OTHER_OWNER && node->remaining_ms >= 0)
        printf("held, %.*s..., %s left\n", OWNER_SHOWN, node->owner,
               duration_text(node->remaining_ms, left));
    else if (node->vote == REDLOCK_VOTE_OTHER_OWNER)
        printf("held, %.*s..., no expiry\n", OWNER_SHOWN, node->owner);
    else if (node->text[0] != '\0')
        printf("%s, %s\n", redlock_vote_name(node->vote),
               format_quote(node->text, strlen(node->text), text));
    else
        printf("%s\n", redlock_vote_name(node->vote));
}

static void print_holder(const struct client *client, const redlock_inspection *found,
                         const redlock_node_result *nodes, const struct node_status *health)
{
    char key[FORMAT_QUOTED_LEN], left[DURATION_TEXT_LEN];
    size_t keys = 0;

    for (size_t i = 0; i < client->node_count; i++)
        keys += nodes[i].vote == REDLOCK_VOTE_OTHER_OWNER;
    format_quote(client->args->key, client->key_len, key);
    if (found->holder == REDLOCK_HOLDER_UNKNOWN)
        printf("%s: unknown, too few nodes replied\n", key);
    else if (found->holder == REDLOCK_HOLDER_NONE && keys > 0)
        printf("%s: no owner has a quorum, but the key exists on %zu of %zu nodes and may block an "
               "acquire\n",
               key, keys, client->node_count);
    else if (found->holder == REDLOCK_HOLDER_NONE)
        printf("%s: free\n", key);
    else if (found->remaining_ms >= 0)
        printf("%s: held by %.*s... on %u of %zu, %s left\n", key, OWNER_SHOWN, found->owner,
               (unsigned)found->votes, client->node_count,
               duration_text(found->remaining_ms, left));
    else
        printf("%s: held by %.*s... on %u of %zu, no expiry\n", key, OWNER_SHOWN, found->owner,
               (unsigned)found->votes, client->node_count);
    for (size_t i = 0; i < client->node_count; i++) {
        print_key_state(&nodes[i]);
        node_status_print(stdout, client->args, health, i);
    }
}

static void add_owner_json(struct json *json, const char *owner, int64_t remaining_ms)
{
    char cut[OWNER_SHOWN + 1];

    snprintf(cut, sizeof cut, "%.*s", OWNER_SHOWN, owner);
    json_text(json, "owner", cut);
    json_integer(json, "remaining_ms", remaining_ms);
}

static int print_holder_json(const struct client *client, const redlock_inspection *found,
                             const redlock_node_result *nodes, const struct node_status *health)
{
    struct json json;

    json_begin(&json);
    json_text(&json, "command", client->args->name);
    message_add_key(&json, client);
    json_text(&json, "holder", message_holder_name(found->holder));
    json_integer(&json, "status", holder_statuses[found->holder]);
    json_integer(&json, "votes", found->votes);
    if (found->holder == REDLOCK_HOLDER_ONE)
        add_owner_json(&json, found->owner, found->remaining_ms);
    json_begin_array(&json, "nodes");
    for (size_t i = 0; i < client->node_count; i++) {
        json_begin_object(&json);
        json_text(&json, "address", nodes[i].address);
        json_text(&json, "vote", redlock_vote_name(nodes[i].vote));
        if (nodes[i].vote == REDLOCK_VOTE_OTHER_OWNER)
            add_owner_json(&json, nodes[i].owner, nodes[i].remaining_ms);
        json_text(&json, "text", nodes[i].text);
        node_status_add_json(&json, &health->nodes[i]);
        json_end_object(&json);
    }
    json_end_array(&json);
    return json_end(&json, STDOUT_FILENO);
}

static int show_key(struct client *client)
{
    const struct cli_args *args = client->args;
    redlock_inspection found;
    redlock_node_result nodes[REDLOCK_MAX_NODES];
    struct node_status health;
    int rc;

    memset(&found, 0, sizeof found);
    memset(nodes, 0, sizeof nodes);
    rc = redlock_inspect(client->handle, args->key, client->key_len, &found, nodes,
                         client->node_count, NULL);
    if (rc != REDLOCK_OK)
        return command_fail(client, rc);
    if (args->json || !args->quiet)
        node_status_wait(client, &health);
    if (!args->json && !args->quiet)
        print_holder(client, &found, nodes, &health);
    if (args->json && print_holder_json(client, &found, nodes, &health) != 0) {
        message_output_failed(args, NULL);
        return CLI_INTERNAL;
    }
    return holder_statuses[found.holder];
}

/* ---- without a key ------------------------------------------------------- */

static void print_nodes(const struct client *client, const struct node_status *health)
{
    redlock_membership settings = node_status_settings(client);
    char text[FORMAT_QUOTED_LEN], left[DURATION_TEXT_LEN];
    int64_t ms = node_status_wait_ms(health, node_status_quorum(client));

    node_status_print_mode(stdout, &settings);
    printf("%zu of %zu nodes can vote, quorum is %zu", node_status_count_voters(health),
           health->count, node_status_quorum(client));
    if (node_status_misconfigured(health))
        printf("; the nodes are misconfigured");
    else if (ms > 0)
        printf("; a quorum can vote in %s", duration_text(ms, left));
    putchar('\n');
    for (size_t i = 0; i < health->count; i++) {
        const redlock_node_health *node = &health->nodes[i];

        if (node->state == REDLOCK_NODE_READY)
            printf("  %s: up\n", node->address);
        else
            printf("  %s: down, %s\n", node->address,
                   node->text[0] ? format_quote(node->text, strlen(node->text), text)
                                 : "connection timed out");
        node_status_print(stdout, client->args, health, i);
    }
}

static int print_nodes_json(const struct client *client, const struct node_status *health,
                            int status)
{
    redlock_membership settings = node_status_settings(client);
    struct json json;

    json_begin(&json);
    json_text(&json, "command", client->args->name);
    json_integer(&json, "status", status);
    node_status_add_mode_json(&json, &settings);
    json_integer(&json, "voters", (int64_t)node_status_count_voters(health));
    json_integer(&json, "quorum", (int64_t)node_status_quorum(client));
    json_begin_array(&json, "nodes");
    for (size_t i = 0; i < health->count; i++) {
        json_begin_object(&json);
        json_text(&json, "address", health->nodes[i].address);
        json_text(&json, "text", health->nodes[i].text);
        node_status_add_json(&json, &health->nodes[i]);
        json_end_object(&json);
    }
    json_end_array(&json);
    return json_end(&json, STDOUT_FILENO);
}

static int show_nodes(const struct client *client)
{
    const struct cli_args *args = client->args;
    struct node_status health;
    int status = CLI_OK;

    node_status_wait(client, &health);
    if (node_status_misconfigured(&health))
        status = CLI_MISCONFIGURED;
    else if (node_status_count_voters(&health) < node_status_quorum(client))
        status = CLI_NO_QUORUM;
    if (!args->json && !args->quiet)
        print_nodes(client, &health);
    if (args->json && print_nodes_json(client, &health, status) != 0) {
        message_output_failed(args, NULL);
        return CLI_INTERNAL;
    }
    return status;
}

static int sample_clocks(struct client *client)
{
    struct probe probe;
    int status = probe_begin(&probe, client);

    if (status != CLI_CONTINUE)
        return status;
    probe_sample(&probe);
    return probe_end(&probe);
}

int command_show(const struct cli_args *args)
{
    struct client client;
    int status = client_open(&client, args);

    if (status == CLI_CONTINUE && args->sample_ms > 0)
        status = sample_clocks(&client);
    if (status == CLI_CONTINUE)
        status = args->key ? show_key(&client) : show_nodes(&client);
    client_close(&client);
    return status;
}
