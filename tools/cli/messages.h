/* Messages on standard error, and the JSON fields that commands share. */
#ifndef CLI_MESSAGES_H
#define CLI_MESSAGES_H

#include "cli/client.h"
#include "cli/format.h"
#include "redlock_monitor.h"

#define MESSAGE_LOCK_LEN (FORMAT_QUOTED_LEN + 192)
#define MESSAGE_FAILURE_LEN (FORMAT_QUOTED_LEN + REDLOCK_ADDRESS_LEN + 32)

/* Return the message for REDLOCK_ERR_AUTH, which names the credentials or permissions to check. */
const char *message_auth_failed(const struct client *client);

/* Report errno after a failed write to standard output. `more` is a consequence, or NULL. */
void message_output_failed(const struct cli_args *args, const char *more);

/* Print a command's JSON result on standard output and free it. Return `status`, or CLI_INTERNAL
 * after reporting a write error. */
int message_print_json(const struct cli_args *args, json_t *json, int status);

/* Explain why a lock operation failed with `rc`. An outage is printed even with --quiet. */
void message_failure(const struct client *client, int rc);

/* Explain why redlock_list() failed with `rc`, even with --quiet. */
void message_list_failure(const struct client *client, int rc);

/* Warn about each node that cannot vote until the operator corrects it, such as a replica. */
void message_unsuitable_nodes(const struct client *client);

/* Print each node's vote and latency if --verbose is set. */
void message_votes(const struct client *client);

/* Return the JSON name of a result or lock state, such as "no_quorum". */
const char *message_result_name(int rc);
const char *message_state_name(redlock_lock_state state);

/* Return the JSON name of a vote, such as "other_owner". */
const char *message_vote_name(redlock_vote vote);

/* Return "held by", or the words for a released lock that stays for its minimum hold. */
const char *message_held_by(const char *owner);

/* Format the escaped label of a lock's value, or else the value's start. Return `text`. */
const char *message_format_owner(const char *owner, char text[FORMAT_QUOTED_LEN]);

/* Format "held by web1:4242 on 3 of 5 nodes, 7.9 s left". Return `text`. */
const char *message_format_lock(const struct client *client, const redlock_inspection *found,
                                char text[MESSAGE_LOCK_LEN]);

/* Add fields to a JSON object, as format_set() does. */
void message_add_owner(json_t **json, const char *owner, int64_t remaining_ms);
void message_add_result(json_t **json, const struct client *client, int rc, int status);
void message_add_key(json_t **json, const struct client *client);
void message_add_nodes(json_t **json, const redlock_node_result *results, size_t count);

/* Like message_add_nodes(), for a command that locks nothing: each node has a result, not a vote.
 */
void message_add_node_results(json_t **json, const redlock_node_result *results, size_t count);

/* Format the failure of a deployment's only node, such as "cannot reach redis-a:6379: connection
 * refused". Return `text`. */
const char *message_format_failure(const redlock_node_result *node, char text[MESSAGE_FAILURE_LEN]);

/* Return the number of nodes whose result is `vote`. */
size_t message_count_votes(const redlock_node_result *results, size_t count, redlock_vote vote);

/* Format the nodes that failed on one line, such as "redis-a:6379 timeout; redis-b:6379 down". */
void message_summarize_nodes(const redlock_node_result *results, size_t count, char *text,
                             size_t size);

#endif
