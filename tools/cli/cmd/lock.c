/*
 * The acquire, extend and release commands.
 *
 * A lock cannot be released without its token, so acquire releases the lock if printing fails.
 */
#include "cli/cmd/commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/supervisor/signals.h"
#include "cli/wait.h"
#include "common/clock.h"
#include "common/duration.h"

/* The details of an acquired or extended lock. */
struct grant {
    char token[REDLOCK_TOKEN_LEN];
    int64_t fence; /* fencing token, or 0 */
    int64_t validity_ms;
    int64_t deadline_ns;
};

static int print_object(const struct client *client, int rc, int status, const struct grant *grant)
{
    json_t *json = json_object();

    format_set_text(&json, "command", client->args->name);
    message_add_key(&json, client);
    format_set_text(&json, "result", message_result_name(rc));
    format_set_text(&json, "text", redlock_strerror(rc));
    format_set(&json, "status", json_integer(status));
    if (grant) {
        format_set_text(&json, "token", grant->token);
        if (grant->fence > 0)
            format_set(&json, "fence", json_integer(grant->fence));
        format_set(&json, "ttl_ms", json_integer(client->args->ttl_ms));
        format_set(&json, "validity_ms", json_integer(grant->validity_ms));
        format_set(&json, "deadline_ns", json_integer(grant->deadline_ns));
        format_set_text(&json, "clock", clock_name());
    }
    message_add_nodes(&json, client->results, client->node_count);
    return format_print_json(json, STDOUT_FILENO);
}

static int print_grant(const struct client *client, const struct grant *grant)
{
    char lines[REDLOCK_TOKEN_LEN + 24];
    int length;

    if (client->args->json)
        return print_object(client, REDLOCK_OK, CLI_OK, grant);
    length = snprintf(lines, sizeof lines, "%s\n", grant->token);
    if (client->args->fence)
        length +=
            snprintf(lines + length, sizeof lines - (size_t)length, "%" PRId64 "\n", grant->fence);
    return format_write(STDOUT_FILENO, lines, (size_t)length);
}

int command_fail(const struct client *client, int rc)
{
    int status = client_exit_status(client, rc);

    if (client->args->json)
        print_object(client, rc, status, NULL);
    else
        message_failure(client, rc);
    return status;
}

static int read_grant(redlock_lock *lock, struct grant *grant)
{
    grant->validity_ms = redlock_remaining_ms(lock);
    grant->deadline_ns = redlock_deadline_ns(lock);
    grant->fence = redlock_fencing_token(lock);
    if (grant->fence < 0) /* The lock has no fencing token. */
        grant->fence = 0;
    return redlock_export(lock, grant->token, sizeof grant->token, NULL);
}

static void report_grant(const struct client *client, const char *action, const struct grant *grant)
{
    char key[FORMAT_QUOTED_LEN], left[DURATION_TEXT_LEN];

    message_verbose(client->args, "%s %s, valid for %s", format_quote(client->args->key, key),
                    action, duration_text(grant->validity_ms, left));
    message_votes(client);
}

/* Wait for the replies that follow the verdict, so that the token names every node that has the
 * key. A node that does not reply ends the wait at its timeout. */
static void await_remaining_replies(const struct client *client, const redlock_lock *lock)
{
    redlock_node_result results[REDLOCK_MAX_NODES];

    client_await_replies(client, lock, results, redlock_remaining_ms(lock) / 2);
}

/* ---- acquire ------------------------------------------------------------- */

static int export_locks(struct client *client, redlock_lock *lock)
{
    struct grant grant;
    int rc;

    await_remaining_replies(client, lock);
    rc = read_grant(lock, &grant);
    if (rc != REDLOCK_OK) {
        int status = command_fail(client, rc);

        redlock_release(lock, NULL);
        return status;
    }
    if (print_grant(client, &grant) != 0) {
        message_output_failed(client->args, "releasing the lock");
        redlock_release(lock, NULL);
        return CLI_INTERNAL;
    }
    report_grant(client, "acquired", &grant);
    rc = redlock_detach(lock, grant.token, sizeof grant.token, NULL);
    if (rc != REDLOCK_OK) {
        message_verbose(client->args, "the lock is no longer held: %s", redlock_strerror(rc));
        redlock_release(lock, NULL);
    }
    return client_exit_status(client, rc);
}

int command_acquire(const struct cli_args *args)
{
    struct client client;
    struct signals signals;
    struct self_pipe events;
    redlock_lock_options options;
    redlock_lock *lock = NULL;
    int signal_number = 0, rc, status;

    if (self_pipe_open(&events) != 0) {
        message_print(args, "out of file descriptors");
        return CLI_INTERNAL;
    }
    signals_save(&signals);
    signals_catch(&signals, &events);
    status = client_open(&client, args);
    if (status != CLI_CONTINUE)
        goto out;
    client_lock_options(&client, &options);
    rc = wait_for_locks(&client, &options, &events, &lock, &signal_number);
    if (signal_number != 0) {
        if (rc == REDLOCK_OK)
            redlock_release(lock, NULL);
        status = CLI_SIGNAL_BASE + signal_number;
    } else if (rc == REDLOCK_OK) {
        status = export_locks(&client, lock);
    } else {
        status = command_fail(&client, rc);
    }
out:
    client_close(&client);
    self_pipe_close(&events);
    return status;
}

/* ---- extend, release ----------------------------------------------------- */

static int report_output_error(const struct cli_args *args)
{
    message_output_failed(args, NULL);
    return CLI_INTERNAL;
}

static int import_lock(struct client *client, redlock_lock **lock)
{
    const struct cli_args *args = client->args;
    redlock_lock_options options;

    client_lock_options(client, &options);
    return redlock_import(client->handle, args->key, args->token, &options, lock, &client->error);
}

/* Report a failed extend and return the exit status. The keys are deleted only if the lock has
 * ended. */
static int fail_extend(const struct client *client, redlock_lock *lock, int rc)
{
    char token[REDLOCK_TOKEN_LEN];
    int status = command_fail(client, rc);

    if (rc == REDLOCK_EXPIRED || rc == REDLOCK_LOST ||
        redlock_detach(lock, token, sizeof token, NULL))
        redlock_release(lock, NULL);
    return status;
}

/* Extend the lock in args->token. Without --ttl, store the token's TTL in `args` for reporting. */
static int extend_lock(struct client *client, struct cli_args *args)
{
    struct grant grant;
    redlock_lock *lock;
    int rc = import_lock(client, &lock);
    int status = CLI_OK;

    if (rc != REDLOCK_OK)
        return command_fail(client, rc);
    if (args->ttl_ms == 0)
        args->ttl_ms = redlock_ttl_ms(lock);
    rc = redlock_extend(lock, args->ttl_ms, &client->error);
    if (rc == REDLOCK_OK)
        await_remaining_replies(client, lock);
    if (rc == REDLOCK_OK)
        rc = read_grant(lock, &grant);
    if (rc != REDLOCK_OK)
        return fail_extend(client, lock, rc);
    if (print_grant(client, &grant) != 0) {
        message_output_failed(client->args, "the token is lost");
        status = CLI_INTERNAL;
    }
    report_grant(client, "extended", &grant);
    rc = redlock_detach(lock, grant.token, sizeof grant.token, NULL);
    return rc == REDLOCK_OK ? status : fail_extend(client, lock, rc);
}

int command_extend(const struct cli_args *args)
{
    struct client client;
    struct cli_args resolved = *args;
    int status = client_open(&client, &resolved);

    if (status == CLI_CONTINUE)
        status = extend_lock(&client, &resolved);
    client_close(&client);
    return status;
}

int command_release(const struct cli_args *args)
{
    struct client client;
    redlock_lock *lock;
    int status = client_open(&client, args);
    int rc;

    if (status == CLI_CONTINUE) {
        rc = import_lock(&client, &lock);
        if (rc == REDLOCK_OK)
            rc = redlock_release(lock, &client.error);
        status = client_exit_status(&client, rc);
        if (rc != REDLOCK_OK)
            status = command_fail(&client, rc);
        else if (args->json && print_object(&client, rc, status, NULL) != 0)
            status = report_output_error(args);
        if (rc == REDLOCK_OK)
            message_votes(&client);
    }
    client_close(&client);
    return status;
}
