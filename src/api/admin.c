/* redlock_initialize_nodes(): argument checks and error reports around provision.c. */
#include "redlock_admin.h"

#include <stdio.h>

#include "api/client.h"
#include "membership/provision.h"
#include "util/error.h"

/* Return 0 if the client can initialize nodes with `flags`, or an error that is explained in
 * `error`. */
static int check_request(const redlock_client *client, unsigned flags, redlock_error *error)
{
    int rc = redlock__client_check_blocking(client, error);

    if (rc != 0)
        return rc;
    if ((flags & ~(REDLOCK_ASSUME_NO_LOCKS | REDLOCK_RECOVER_FENCING)) != 0)
        return redlock__fail(error, REDLOCK_ERR_UNSUPPORTED, "unknown flag in 0x%x", flags);
    if (client->settings->max_ttl_ms == 0)
        return redlock__fail(
            error, REDLOCK_ERR_ARGUMENT,
            "only strict mode needs initialized nodes. Set max_ttl_ms to select it.");
    return redlock__client_check_writable(client, error);
}

/* Return the static text that begins the message for an administrative result. */
static const char *describe_result(int code)
{
    switch (code) {
    case REDLOCK_OK:
        return "";
    case REDLOCK_PENDING:
        return "some nodes are not ready yet";
    case REDLOCK_NO_QUORUM:
        return "the operation needs all nodes";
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

        if (rc == REDLOCK_NO_QUORUM && redlock__engine_auth_failed(client->driver.engine, i))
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

int redlock_initialize_nodes(redlock_client *client, unsigned flags, int64_t *wait_ms,
                             redlock_error *error)
{
    struct redlock__admin_call *admin;
    int cancel_state, rc;

    if (wait_ms != NULL)
        *wait_ms = 0;
    rc = check_request(client, flags, error);
    if (rc != REDLOCK_OK)
        return rc;

    cancel_state = redlock__enter(&client->driver);
    admin = redlock__engine_start_admin(client->driver.engine, flags, redlock__clock_ns(), &rc);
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
