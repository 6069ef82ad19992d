/*
 * The acquire, extend and release commands.
 *
 * A lock cannot be released without its ticket, so acquire takes the lock back and releases it if
 * printing fails.
 */
#include "cli/cmd/commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/print.h"
#include "cli/supervisor/signals.h"
#include "cli/wait.h"
#include "common/clock.h"
#include "common/duration.h"
#include "redlock_admin.h"

/* The details of a detached lock. */
struct grant {
    char ticket[REDLOCK_TICKET_LEN];
    int64_t fence; /* fencing token, or 0 */
    int64_t validity_ms;
    int64_t deadline_ns;
};

/* Return a new JSON object with the result of an operation. `grant` may be NULL. */
static json_t *new_result(const struct client *client, int rc, int status,
                          const struct grant *grant)
{
    json_t *json = json_object();

    format_set_text(&json, "command", client->args->name);
    message_add_key(&json, client);
    message_add_result(&json, client, rc, status);
    if (grant) {
        format_set_text(&json, "ticket", grant->ticket);
        if (grant->fence > 0)
            format_set(&json, "fence", json_integer(grant->fence));
        if (client->args->ttl_ms > 0)
            format_set(&json, "ttl_ms", json_integer(client->args->ttl_ms));
        format_set(&json, "validity_ms", json_integer(grant->validity_ms));
        format_set(&json, "deadline_ns", json_integer(grant->deadline_ns));
        format_set_text(&json, "clock", clock_name());
    }
    message_add_nodes(&json, client->results, client->node_count);
    return json;
}

static int print_grant(const struct client *client, const struct grant *grant)
{
    char lines[REDLOCK_TICKET_LEN + 24];
    int length;

    if (client->args->json)
        return format_print_json(new_result(client, REDLOCK_OK, CLI_OK, grant), STDOUT_FILENO);
    length = snprintf(lines, sizeof lines, "%s\n", grant->ticket);
    if (client->args->fence)
        length +=
            snprintf(lines + length, sizeof lines - (size_t)length, "%" PRId64 "\n", grant->fence);
    return format_write(STDOUT_FILENO, lines, (size_t)length);
}

int command_fail(const struct client *client, int rc)
{
    int status;

    rc = client_refine_result(client, rc);
    status = exit_status_for(client->args, rc);
    if (client->args->json)
        return message_print_json(client->args, new_result(client, rc, status, NULL), status);
    message_failure(client, rc);
    return status;
}

/* Detach a held lock and describe it in `grant` and client->results. Return the library's result.
 * The handle is freed only on success. */
static int detach_lock(struct client *client, redlock_lock *lock, struct grant *grant)
{
    client_await_grants(client, &lock, 1, redlock_remaining_ms(lock) / 2);
    grant->validity_ms = redlock_remaining_ms(lock);
    grant->deadline_ns = redlock_deadline_ns(lock);
    grant->fence = redlock_fencing_token(lock);
    return redlock_detach(lock, grant->ticket, sizeof grant->ticket, &client->error);
}

static int import_lock(struct client *client, const char *ticket, redlock_lock **lock)
{
    redlock_lock_options options;

    client_lock_options(client, &options);
    return redlock_import(client->handle, client->key, ticket, &options, lock, &client->error);
}

static int release_ticket(struct client *client, const char *ticket)
{
    redlock_lock *lock;
    int rc = import_lock(client, ticket, &lock);

    return rc == REDLOCK_OK ? client_release(client, lock) : rc;
}

static void report_grant(const struct client *client, const char *action, const struct grant *grant)
{
    char key[FORMAT_QUOTED_LEN], left[DURATION_TEXT_LEN];

    print_verbose(client->args, "%s %s, valid for %s", format_quote(client->key, key), action,
                  duration_text(grant->validity_ms, left));
    message_votes(client);
}

/* ---- acquire ------------------------------------------------------------- */

/* Detach every lock and print its ticket. Set each detached handle to NULL. Return the exit
 * status. */
static int print_tickets(struct client *client, redlock_lock **locks, struct grant *grants)
{
    int64_t deadline_ns = CLOCK_NEVER;

    for (size_t i = 0; i < client->args->key_count; i++) {
        int rc;

        client->key = client->args->keys[i];
        rc = detach_lock(client, locks[i], &grants[i]);
        if (rc != REDLOCK_OK)
            return command_fail(client, rc);
        locks[i] = NULL;
        if (print_grant(client, &grants[i]) != 0) {
            message_output_failed(client->args, "releasing the lock");
            return CLI_INTERNAL;
        }
        report_grant(client, "acquired", &grants[i]);
        if (grants[i].deadline_ns < deadline_ns)
            deadline_ns = grants[i].deadline_ns;
    }
    if (clock_now_ns() < deadline_ns)
        return CLI_OK;
    print_message(client->args, "the lock expired while its ticket was printed; raise --ttl");
    return CLI_LOST;
}

/* Pass the locks to the caller, or release all of them after a failure. Return the exit status. */
static int hand_over_locks(struct client *client, redlock_lock **locks)
{
    struct grant grants[MAX_KEYS];
    int status = print_tickets(client, locks, grants);

    for (size_t i = 0; status != CLI_OK && i < client->args->key_count; i++) {
        client->key = client->args->keys[i];
        if (locks[i])
            redlock_release(locks[i], NULL);
        else
            release_ticket(client, grants[i].ticket);
    }
    return status;
}

int command_acquire(const struct cli_args *args)
{
    struct client client;
    struct signals signals;
    struct self_pipe events;
    redlock_lock_options options;
    redlock_lock *locks[MAX_KEYS];
    int signal_number = 0, rc, status;

    if (self_pipe_open(&events) != 0) {
        print_message(args, "out of file descriptors");
        return CLI_INTERNAL;
    }
    signals_save(&signals);
    signals_catch(&signals, &events);
    status = client_open(&client, args);
    if (status != CLI_CONTINUE)
        goto out;
    client_lock_options(&client, &options);
    rc = wait_for_locks(&client, &options, &events, locks, &signal_number);
    if (signal_number != 0) {
        if (rc == REDLOCK_OK)
            redlock_release_all(locks, args->key_count, NULL);
        status = CLI_SIGNAL_BASE + signal_number;
    } else if (rc == REDLOCK_OK) {
        status = hand_over_locks(&client, locks);
        message_unsuitable_nodes(&client);
    } else {
        status = command_fail(&client, rc);
    }
    if (status != CLI_OK) /* The caller has no ticket with which to repeat a release. */
        client_await_releases(&client, 0, clock_now_ns());
out:
    client_close(&client);
    self_pipe_close(&events);
    return status;
}

/* ---- extend, release ----------------------------------------------------- */

static int extend_lock(struct client *client, const char *ticket)
{
    struct grant grant;
    redlock_lock *lock = NULL;
    int rc;

    if (redlock_owner_label(ticket)) {
        print_always("extend needs the ticket that acquire printed, not the lock's value; "
                     "'redlock run' renews its own lock");
        return CLI_USAGE;
    }
    rc = import_lock(client, ticket, &lock);
    if (rc == REDLOCK_OK) {
        rc = redlock_extend(lock, client->args->ttl_ms, &client->error);
        redlock_node_results(lock, client->results, REDLOCK_MAX_NODES);
    }
    if (rc == REDLOCK_OK)
        rc = detach_lock(client, lock, &grant);
    /* After other failures the old ticket stays valid: client_close() leaves the keys alone. */
    if (rc == REDLOCK_EXPIRED || rc == REDLOCK_LOST)
        redlock_release(lock, NULL);
    if (rc != REDLOCK_OK)
        return command_fail(client, rc);
    if (print_grant(client, &grant) != 0) {
        message_output_failed(client->args, "the ticket is lost");
        return CLI_INTERNAL;
    }
    report_grant(client, "extended", &grant);
    return CLI_OK;
}

/* Report the result of a release, and return the exit status. */
static int report_release(const struct client *client, int rc)
{
    if (rc != REDLOCK_OK)
        return command_fail(client, rc);
    message_votes(client);
    if (client->args->json)
        return message_print_json(client->args, new_result(client, rc, CLI_OK, NULL), CLI_OK);
    return CLI_OK;
}

/* Release a lock by its ticket, or by the value that `run` passes as REDLOCK_OWNER. */
static int release_lock(struct client *client, const char *ticket)
{
    int rc;

    if (!redlock_owner_label(ticket))
        return report_release(client, release_ticket(client, ticket));
    rc = redlock_force_release(client->handle, client->key, 0, ticket, NULL, client->results,
                               client->node_count, &client->error);
    return report_release(client, rc == REDLOCK_BUSY ? REDLOCK_LOST : rc);
}

/* Warn that the owner of a deleted lock has not been stopped. */
static void warn_about_owner(const char *key, const redlock_inspection *found)
{
    char owner[FORMAT_QUOTED_LEN], left[DURATION_TEXT_LEN];

    message_format_owner(found->owner, owner);
    if (found->remaining_ms >= 0)
        print_always("warning: released %s, but its owner %s may keep running until its "
                     "deadline, in about %s",
                     key, owner, duration_text(found->remaining_ms, left));
    else
        print_always("warning: released %s, but its owner %s may keep running", key, owner);
}

/* Report a value that outlasted a forced release, such as another part of a split vote. */
static void report_next_owner(const struct client *client, const char *key)
{
    char held[MESSAGE_LOCK_LEN];
    redlock_inspection found;

    if (redlock_inspect(client->handle, client->key, 0, &found, NULL, 0, NULL) == REDLOCK_OK &&
        found.votes > 0)
        print_message(client->args, "%s is now %s", key, message_format_lock(client, &found, held));
}

/* Explain why a forced release refused the key, and return the exit status. */
static int report_refused_key(struct client *client, const char *key)
{
    redlock_inspection found;
    int rc = redlock_inspect(client->handle, client->key, 0, &found, client->results,
                             client->node_count, NULL);

    if (rc != REDLOCK_OK)
        return command_fail(client, rc);
    client->key_problem = found.votes == 0 ? CLIENT_NOT_A_LOCK : "is not a libredlock lock";
    if (found.votes == 0 || client->args->json) /* Only a string can be released by its value. */
        return command_fail(client, REDLOCK_ERR_MISCONFIGURED);
    print_message(
        client->args, "%s is not a libredlock lock and was not deleted%s", key,
        found.owner[0]
            ? ". For another library's lock, pass its value: redlock release --force KEY VALUE"
            : "");
    return CLI_MISCONFIGURED;
}

/* Delete another client's lock, and return the exit status. `value` may be NULL. */
static int force_release(struct client *client, const char *value)
{
    const struct cli_args *args = client->args;
    char key[FORMAT_QUOTED_LEN];
    redlock_inspection found;
    int rc = redlock_force_release(client->handle, client->key, 0, value, &found, client->results,
                                   client->node_count, &client->error);

    format_quote(client->key, key);
    if (rc == REDLOCK_ERR_ARGUMENT)
        return report_refused_key(client, key);
    if (rc == REDLOCK_OK && !args->quiet) {
        if (!redlock__diagnostics_is_released(found.owner))
            warn_about_owner(key, &found);
        report_next_owner(client, key);
    }
    if (args->json || (rc != REDLOCK_EXPIRED && rc != REDLOCK_BUSY))
        return report_release(client, rc);
    if (rc == REDLOCK_EXPIRED)
        print_message(args, "%s is not locked", key);
    else
        print_message(
            args, "%s was not released, because it has another value; see 'redlock show KEY'", key);
    return exit_status_for(client->args, rc);
}

/* Extend or release every key, even after a failure. Return the status of the first failure. */
static int update_locks(struct client *client)
{
    const struct cli_args *args = client->args;
    int first_failure = CLI_OK;

    for (size_t i = 0; i < args->key_count; i++) {
        int status;

        client->key = args->keys[i];
        client->key_problem = NULL;
        memset(client->results, 0, sizeof client->results);
        if (args->command == COMMAND_EXTEND)
            status = extend_lock(client, args->tickets[i]);
        else if (args->force)
            status = force_release(client, args->tickets[i]);
        else
            status = release_lock(client, args->tickets[i]);
        if (first_failure == CLI_OK)
            first_failure = status;
    }
    if (first_failure == CLI_OK)
        message_unsuitable_nodes(client);
    return first_failure;
}

int command_extend_or_release(const struct cli_args *args)
{
    struct client client;
    int status = client_open(&client, args);

    if (status == CLI_CONTINUE)
        status = update_locks(&client);
    client_close(&client);
    return status;
}
