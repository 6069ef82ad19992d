/* The functions of redlock_admin.h: argument checks and error reports around provision.c. */
#include "redlock_admin.h"

#include <stdio.h>

#include "api/client.h"
#include "api/outcome.h"
#include "membership/provision.h"
#include "util/error.h"

/* Check that the client is not forked or driven by an external loop, and that the administrative
 * operation has the maximum TTL or node index that it needs. Return 0, or an error that is
 * explained in `error`. */
static int check_request(const redlock_client *client, const struct redlock__admin_config *config,
                         redlock_error *error)
{
    int rc = redlock__client_check_blocking(client, error);

    if (rc != 0)
        return rc;
    if (config->operation == REDLOCK__CHANGE_MAX_TTL && client->settings->max_ttl_ms == 0)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the client has no max_ttl_ms; set it to the new maximum TTL");
    if (config->operation != REDLOCK__RETIRE_NODE && config->operation != REDLOCK__REPLACE_NODE)
        return REDLOCK_OK;
    if (config->node >= client->settings->node_count)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "node index %zu is not in the range 0 to %u", config->node,
                             (unsigned)client->settings->node_count - 1);
    /* A replacement learns the maximum TTL and the fencing state from the other nodes. */
    if (client->settings->node_count == 1)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "cannot retire or replace the only node; see docs/operations.md");
    return REDLOCK_OK;
}

/* Return the static text that begins the message for an administrative result. */
static const char *describe_result(int code)
{
    switch (code) {
    case REDLOCK_OK:
        return "";
    case REDLOCK_PENDING:
        return "waiting for earlier leases to expire";
    case REDLOCK_NO_QUORUM:
        return "the operation needs all nodes";
    case REDLOCK_ERR_ARGUMENT:
        return "new nodes need a maximum TTL; set max_ttl_ms";
    default:
        return redlock_strerror(code);
    }
}

/* Fill `error` with a finished administrative operation's result, each node's result and the
 * reasons of the nodes that failed. Return the result code. */
static int report_outcome(const redlock_client *client, const struct redlock__admin_call *admin,
                          redlock_error *error)
{
    char reasons[REDLOCK_MESSAGE_LEN] = "";
    size_t used = 0;
    int rc = admin->result;

    for (uint32_t i = 0; i < client->settings->node_count && used < sizeof reasons; i++) {
        const redlock_node_result *node = &admin->results[i];

        if (rc == REDLOCK_NO_QUORUM && redlock__failed_authentication(node))
            rc = REDLOCK_ERR_AUTH;
        if (node->vote != REDLOCK_VOTE_NONE && node->vote != REDLOCK_VOTE_OURS)
            used += (size_t)snprintf(reasons + used, sizeof reasons - used, "; %s: %s",
                                     node->address, node->text);
    }
    (void)redlock__fail(error, rc, "%s%s", describe_result(rc), reasons);
    for (uint32_t i = 0; i < client->settings->node_count; i++)
        redlock__error_add_node(error, &admin->results[i]);
    return rc;
}

/* Validate and run an administrative operation, such as initializing the nodes, and block until it
 * ends. Fill `error` and return the result. After PENDING, *wait_ms is the time until the call
 * should be repeated; otherwise it is 0. */
static int run_operation(redlock_client *client, enum redlock__admin_operation operation,
                         size_t node, unsigned flags, int64_t *wait_ms, redlock_error *error)
{
    struct redlock__admin_config config = {.operation = operation,
                                           .node = node,
                                           .assume_no_locks = (flags & REDLOCK_ASSUME_NO_LOCKS) != 0};
    struct redlock__admin_call *admin;
    int cancel_state, rc;

    if (wait_ms != NULL)
        *wait_ms = 0;
    if ((flags & ~REDLOCK_ASSUME_NO_LOCKS) != 0)
        return redlock__fail(error, REDLOCK_ERR_UNSUPPORTED, "unknown flag in 0x%x", flags);
    rc = check_request(client, &config, error);
    if (rc != REDLOCK_OK)
        return rc;

    cancel_state = redlock__enter(&client->driver);
    admin = redlock__engine_start_admin(client->driver.engine, &config, redlock__clock_ns(), &rc);
    if (admin == NULL) {
        rc = redlock__result(error, rc);
    } else {
        struct redlock__call call = {.admin = admin};

        redlock__wait_locked(&client->driver, &call);
        rc = report_outcome(client, admin, error);
        if (rc == REDLOCK_PENDING && wait_ms != NULL)
            *wait_ms = admin->wait_ms;
        redlock__engine_free_admin(client->driver.engine, admin);
    }
    redlock__leave(&client->driver, cancel_state);
    return rc;
}

int redlock_initialize_nodes(redlock_client *client, unsigned flags, int64_t *wait_ms,
                             redlock_error *error)
{
    return run_operation(client, REDLOCK__INITIALIZE_NODES, 0, flags, wait_ms, error);
}

int redlock_change_max_ttl(redlock_client *client, unsigned flags, int64_t *wait_ms,
                           redlock_error *error)
{
    return run_operation(client, REDLOCK__CHANGE_MAX_TTL, 0, flags, wait_ms, error);
}

int redlock_retire_node(redlock_client *client, size_t index, redlock_error *error)
{
    return run_operation(client, REDLOCK__RETIRE_NODE, index, 0, NULL, error);
}

int redlock_replace_node(redlock_client *client, size_t index, unsigned flags, int64_t *wait_ms,
                         redlock_error *error)
{
    return run_operation(client, REDLOCK__REPLACE_NODE, index, flags, wait_ms, error);
}

int redlock_recover_fencing(redlock_client *client, int64_t *wait_ms, redlock_error *error)
{
    return run_operation(client, REDLOCK__RECOVER_FENCING, 0, 0, wait_ms, error);
}
