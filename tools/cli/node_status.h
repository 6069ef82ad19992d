/* Node health for the CLI: eligibility to vote, quorum and clocks. */
#ifndef CLI_NODE_STATUS_H
#define CLI_NODE_STATUS_H

#include <stdio.h>

#include "cli/client.h"
#include "cli/format.h"
#include "redlock.h"

struct members {
    redlock_node_health nodes[REDLOCK_MAX_NODES];
    size_t count;
};

/* Read the current health of every node without blocking. */
void members_read(const struct session *session, struct members *members);

/* Like members_read(), but first wait until every node has replied or failed. Blocks for at most
 * the connect timeout plus about one node timeout. */
void members_wait(const struct session *session, struct members *members);

/* Return the mode, quorum and maximum TTL that the client currently applies. */
redlock_membership members_settings(const struct session *session);

/* Return the number of votes that a lock needs. */
size_t members_quorum(const struct session *session);

/* Return the number of connected nodes that can vote. */
size_t members_count_voters(const struct members *members);

/* Return the milliseconds until `quorum` connected nodes can vote, or -1 if waiting cannot help. */
int64_t members_wait_ms(const struct members *members, size_t quorum);

/* Return 1 if a node is incompatible with the other nodes or with the client's options. */
int members_misconfigured(const struct members *members);

/* Print the command that reinstates node i, if the node is retired. */
void members_print_reinstate_hint(FILE *stream, const struct members *members, size_t i);

/* Print the eligibility and clock of node i if it is connected. --verbose adds the run ID. */
void members_print(FILE *stream, const struct cli_args *args, const struct members *members,
                   size_t i);

/* Add the health of a node to an open JSON object. */
void members_json(struct json *json, const redlock_node_health *node);

/* Print one line with the mode and the maximum TTL. */
void members_print_mode(FILE *stream, const redlock_membership *settings);

/* Add the mode and the maximum TTL to an open JSON object. */
void members_mode_json(struct json *json, const redlock_membership *settings);

#endif
