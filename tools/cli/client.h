/* The library's client, configured from the command line. */
#ifndef CLI_CLIENT_H
#define CLI_CLIENT_H

#include <stdbool.h>

#include "api/diagnostics.h"
#include "cli/args.h"
#include "cli/supervisor/self_pipe.h"
#include "redlock_monitor.h"

#define CLIENT_NOT_A_LOCK "holds data that is not a lock"
#define CLIENT_REPLY_POLL_NS 200000 /* about one round trip in a local network */
#define CLIENT_BRIEF_OUTAGE_MS 3000 /* `run -n` and a final release outlast such an outage */

struct client {
    const struct cli_args *args;
    const char *key; /* the key that messages refer to, or NULL */
    redlock_client *handle;
    struct password_file *password_file; /* NULL without a password file */
    redlock_cancel_handle *cancel;
    redlock_error error;                            /* of the last operation */
    redlock_node_result results[REDLOCK_MAX_NODES]; /* of the last operation */
    size_t node_count, quorum;
    redlock_inspection conflict; /* the state of `key` after REDLOCK_BUSY */
    const char *key_problem;     /* the data at `key` that made the operation fail, or NULL */
    bool nested;                 /* redlock_acquire() was not called: an outer run has the lock */
};

/* Create the client. Return CLI_CONTINUE, or print an error and return an exit status. Call
 * client_close() in both cases. */
int client_open(struct client *client, const struct cli_args *args);

/* Like client_open(), but create a client that never writes to the nodes. */
int client_open_read_only(struct client *client, const struct cli_args *args);

/* Free the client. Blocks for at most one node timeout while keys are being deleted. */
void client_close(struct client *client);

/* Call `command` with an open client, while signals are posted to `events` for client_sleep().
 * Return the exit status. */
int client_run(const struct cli_args *args,
               int (*command)(struct client *client, const struct self_pipe *events));

/* Initialize lock options from the command line. */
void client_lock_options(struct client *client, redlock_lock_options *options);

/* Like redlock_release(), but store the details in client->error and client->results. */
int client_release(struct client *client, redlock_lock *lock);

/* Let the library retry the releases that began at start_ns, until they no longer keep the next
 * owner from a quorum or CLIENT_BRIEF_OUTAGE_MS have passed. The exit would end those retries, and
 * leave the keys for their TTL. The nodes in the mask `refusing` will keep a key anyway. */
void client_await_releases(const struct client *client, uint32_t refusing, int64_t start_ns);

/* Return the time within which a connected node replies or times out, whatever the TTL. */
static inline int64_t client_reply_timeout_ms(const struct client *client)
{
    const int64_t slack_ms = 100;

    return redlock__diagnostics_node_timeout_ms(client->handle, REDLOCK_MAX_TTL_MS) + slack_ms;
}

/* Wait up to timeout_ms for the replies that follow the quorum, and store all node results. */
void client_await_replies(const struct client *client, const redlock_lock *lock,
                          redlock_node_result results[REDLOCK_MAX_NODES], int64_t timeout_ms);

/* Wait up to timeout_ms in total for late grants, so that the report names every node that has
 * the key. A node that does not reply ends its wait at the node timeout. */
void client_await_grants(struct client *client, redlock_lock *const *locks, size_t count,
                         int64_t timeout_ms);

/* Return true if the inspected `nodes` show that other data at the key prevents a quorum. SET NX
 * cannot tell such data from a held lock. */
bool client_is_other_data(const struct client *client, const redlock_node_result *nodes);

/* Set client->key_problem, and describe the data of the inspected `nodes` in client->results. */
void client_record_other_data(struct client *client, const redlock_node_result *nodes);

/* Sleep until until_ns and return 0, or return the number of an earlier terminating signal.
 * Requires signals_catch(). */
int client_sleep(const struct self_pipe *events, int64_t until_ns);

/* Return true if the result means that too few nodes could vote, for any reason. */
bool client_lacks_quorum(int rc);

/* Return true if an ACL rule has caused a node's refusal. */
bool client_is_denial(redlock_refusal refusal);

/* Return true if ACL rules have denied the latest operation on too many nodes for a quorum. */
bool client_lacks_permission(const struct client *client);

/* Return REDLOCK_ERR_MISCONFIGURED or REDLOCK_ERR_AUTH if an acquire would, given the state of the
 * nodes and their `results` in some operation. Otherwise return REDLOCK_OK. Every command tells a
 * wrong setting from an outage in this way. */
int client_find_wrong_setting(const struct client *client, const redlock_node_result *results);

/* Return `rc`, the result of the latest operation, or the wrong setting that cost it its quorum. */
int client_refine_result(const struct client *client, int rc);

#endif
