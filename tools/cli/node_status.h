/* Node health for the CLI: eligibility to vote, quorum and clocks. */
#ifndef CLI_NODE_STATUS_H
#define CLI_NODE_STATUS_H

#include <stdio.h>

#include "cli/client.h"
#include "cli/format.h"
#include "redlock_monitor.h"

struct node_status {
    redlock_node_health nodes[REDLOCK_MAX_NODES];
    struct redlock__node_details details[REDLOCK_MAX_NODES];
    size_t count;
};

/* Read the current health of every node without blocking. */
void node_status_read(const struct client *client, struct node_status *health);

/* Like node_status_read(), but first wait until every node has replied or failed. Blocks for at
 * most the connect timeout plus about one node timeout. */
void node_status_wait(const struct client *client, struct node_status *health);

/* Return the number of connected nodes that can vote. */
size_t node_status_count_voters(const struct node_status *health);

/* Return the milliseconds until `quorum` connected nodes can vote, or -1 if waiting cannot help. */
int64_t node_status_wait_ms(const struct node_status *health, size_t quorum);

/* Return true if a node has rejected the credentials, or requires some. */
bool node_status_is_refused_login(redlock_refusal refusal);

/* Return 1 if the node cannot vote because of the kind of server that it is, such as a replica. */
int node_status_is_unsuitable(const redlock_node_health *node);

/* Return 1 if a server is listed twice, or if unsuitable nodes by themselves rule out a quorum.
 * Unlike client_find_wrong_setting(), this counts replicas, which doctor reports as a mistake. */
int node_status_misconfigured(const struct node_status *health, size_t quorum);

/* Print the eligibility and clock of node i if it is connected. --verbose adds the run ID. */
void node_status_print(FILE *stream, const struct cli_args *args, const struct node_status *health,
                       size_t i);

/* Add the health of a node to an open JSON object. */
void node_status_add_json(json_t **json, const redlock_node_health *node);

/* Print one line with the mode and the maximum TTL. */
void node_status_print_mode(FILE *stream, const struct cli_args *args);

/* Add the mode and the maximum TTL to an open JSON object. */
void node_status_add_mode_json(json_t **json, const struct cli_args *args);

#endif
