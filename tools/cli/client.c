/* Create the library's client from the command-line options. */
#include "cli/client.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/exit_codes.h"
#include "cli/password_file.h"
#include "cli/print.h"
#include "cli/supervisor/signals.h"
#include "common/clock.h"
#include "common/redact.h"

#define RELEASE_POLL_NS (10 * CLOCK_NS_PER_MS)

static void log_line(void *context, int level, const char *line)
{
    const struct cli_args *args = context;
    char text[REDLOCK_MESSAGE_LEN];

    (void)level;
    snprintf(text, sizeof text, "%s", line);
    redact_credentials(text); /* A URI may have been given as the key. */
    print_log(args, "%s", text);
}

static int create_handle(struct client *client, bool read_only)
{
    const struct cli_args *args = client->args;
    redlock_options options = {0};

    options.read_only = read_only;
    options.password = args->nodes.password;
    options.sentinel_password = args->nodes.sentinel_password;
    options.quorum = (uint32_t)args->quorum;
    options.drift_ppm = args->drift_ppm == 0 ? -1 : (int32_t)args->drift_ppm;
    options.max_clock_skew_ms = args->max_clock_skew_ms;
    options.max_ttl_ms = args->max_ttl_ms;
    options.allow_eviction = args->allow_eviction > 0;
    options.node_timeout_ms = args->node_timeout_ms;
    options.connect_timeout_ms = args->connect_timeout_ms;
    options.replicas = (uint32_t)args->replicas;
    options.replica_timeout_ms = args->replica_timeout_ms;
    options.prefix = args->prefix;
    options.label = args->label;
    options.client_name = "redlock-cli";
    options.ca_file = args->ca_file;
    options.cert_file = args->cert_file;
    options.key_file = args->key_file;
    options.server_name = args->server_name;
    if (args->verbose) {
        options.log = log_line;
        options.log_level = args->verbose > 1 ? REDLOCK_LOG_DEBUG : REDLOCK_LOG_INFO;
        options.log_context = (void *)(uintptr_t)args;
    }
    return redlock_client_new(args->nodes.list, &options, &client->handle, &client->error);
}

/* Return CLI_CONTINUE, or report the failure and return an exit status. */
static int start_password_reload(struct client *client)
{
    if (client->args->password_file == NULL && client->args->sentinel_password_file == NULL)
        return CLI_CONTINUE;
    client->password_file = password_file_watch(client->args, client->handle);
    if (client->password_file)
        return CLI_CONTINUE;
    print_always("cannot watch the password file: %s", strerror(errno));
    return CLI_INTERNAL;
}

static int open_client(struct client *client, const struct cli_args *args, bool read_only)
{
    const char *reason;
    int rc, status;

    memset(client, 0, sizeof *client);
    client->args = args;
    client->key = args->keys[0];
    rc = redlock_cancel_new(&client->cancel);
    if (rc == REDLOCK_OK)
        rc = create_handle(client, read_only);
    if (rc == REDLOCK_OK) {
        client->node_count = redlock_health(client->handle, NULL, 0);
        client->quorum = (size_t)redlock_quorum(client->handle);
        return start_password_reload(client);
    }
    status = exit_status_for(client->args, rc);
    reason = client->error.message;
    if (status == CLI_USAGE || !args->quiet)
        print_always("%s", reason[0] ? reason : redlock_strerror(rc));
    return status;
}

int client_open(struct client *client, const struct cli_args *args)
{
    return open_client(client, args, false);
}

int client_open_read_only(struct client *client, const struct cli_args *args)
{
    return open_client(client, args, true);
}

void client_close(struct client *client)
{
    password_file_close(client->password_file);
    client->password_file = NULL;
    redlock_client_free(client->handle);
    redlock_cancel_free(client->cancel);
    client->handle = NULL;
    client->cancel = NULL;
}

int client_run(const struct cli_args *args,
               int (*command)(struct client *client, const struct self_pipe *events))
{
    struct client client;
    struct signals signals;
    struct self_pipe events;
    int status;

    if (self_pipe_open(&events) != 0) {
        print_message(args, "out of file descriptors");
        return CLI_INTERNAL;
    }
    signals_save(&signals);
    signals_catch(&signals, &events);
    status = client_open(&client, args);
    if (status == CLI_CONTINUE)
        status = command(&client, &events);
    client_close(&client);
    signals_restore(&signals);
    self_pipe_close(&events);
    return status;
}

void client_lock_options(struct client *client, redlock_lock_options *options)
{
    *options = (redlock_lock_options){0};
    options->wait_ms = client->args->wait_ms;
    options->min_hold_ms = client->args->min_hold_ms;
    options->cancel = client->cancel;
    options->fence = client->args->fence > 0;
}

struct release {
    struct client *client;
    atomic_int result;
};

static void on_released(void *context, const redlock_lock *lock, int result)
{
    struct release *release = context;

    (void)redlock_poll_result(lock, &release->client->error);
    redlock_node_results(lock, release->client->results, REDLOCK_MAX_NODES);
    atomic_store(&release->result, result);
}

int client_release(struct client *client, redlock_lock *lock)
{
    struct release release = {.client = client, .result = REDLOCK_PENDING};
    int rc = redlock_start_release(lock, on_released, &release);

    if (rc != REDLOCK_OK)
        return rc;
    while ((rc = atomic_load(&release.result)) == REDLOCK_PENDING)
        clock_sleep_ns(CLIENT_REPLY_POLL_NS);
    return rc;
}

static bool is_quorum(const struct client *client, uint32_t nodes)
{
    size_t count = 0;

    for (size_t i = 0; i < client->node_count; i++)
        count += nodes >> i & 1;
    return count >= client->quorum;
}

static uint32_t find_connected_nodes(const struct client *client)
{
    redlock_node_health health[REDLOCK_MAX_NODES];
    uint32_t nodes = 0;

    redlock_health(client->handle, health, client->node_count);
    for (size_t i = 0; i < client->node_count; i++)
        if (health[i].state == REDLOCK_NODE_READY)
            nodes |= UINT32_C(1) << i;
    return nodes;
}

void client_await_releases(const struct client *client, uint32_t refusing, int64_t start_ns)
{
    int64_t end_ns = start_ns + clock_ms_to_ns(CLIENT_BRIEF_OUTAGE_MS);

    for (;;) {
        uint32_t pending = redlock__diagnostics_poll_releases(client->handle);
        uint32_t cleared = find_connected_nodes(client) & ~pending & ~refusing;

        if (is_quorum(client, cleared) || pending == 0 || !is_quorum(client, ~refusing) ||
            clock_now_ns() >= end_ns)
            return;
        clock_sleep_ns(RELEASE_POLL_NS);
    }
}

void client_await_replies(const struct client *client, const redlock_lock *lock,
                          redlock_node_result results[REDLOCK_MAX_NODES], int64_t timeout_ms)
{
    int64_t end_ns = clock_now_ns() + clock_ms_to_ns(timeout_ms);

    for (;;) {
        size_t pending = 0;

        memset(results, 0, REDLOCK_MAX_NODES * sizeof results[0]);
        redlock_node_results(lock, results, REDLOCK_MAX_NODES);
        for (size_t i = 0; i < client->node_count; i++)
            pending += results[i].vote == REDLOCK_VOTE_NONE;
        if (pending == 0 || clock_now_ns() >= end_ns)
            return;
        clock_sleep_ns(CLIENT_REPLY_POLL_NS);
    }
}

void client_await_grants(struct client *client, redlock_lock *const *locks, size_t count,
                         int64_t timeout_ms)
{
    int64_t end_ns = clock_now_ns() + clock_ms_to_ns(timeout_ms);

    for (size_t i = 0; i < count && clock_now_ns() < end_ns; i++)
        client_await_replies(client, locks[i], client->results,
                             (end_ns - clock_now_ns()) / CLOCK_NS_PER_MS);
}

/* Return the reason why an inspected key cannot be a lock, or NULL if it can. */
static const char *find_key_problem(const redlock_node_result *node)
{
    if (node->vote == REDLOCK_VOTE_ERROR && node->refusal == REDLOCK_REFUSAL_WRONG_TYPE)
        return "the key is not a string (WRONGTYPE)";
    if (node->vote == REDLOCK_VOTE_OTHER_OWNER && node->remaining_ms < 0)
        return "the key has no TTL and will never expire";
    return NULL;
}

bool client_is_other_data(const struct client *client, const redlock_node_result *nodes)
{
    size_t usable = 0, blocked = 0;

    for (size_t i = 0; i < client->node_count; i++) {
        if (find_key_problem(&nodes[i]))
            blocked++;
        else if (nodes[i].vote == REDLOCK_VOTE_FREE || nodes[i].vote == REDLOCK_VOTE_OTHER_OWNER)
            usable++;
    }
    return usable < client->quorum && usable + blocked >= client->quorum;
}

void client_record_other_data(struct client *client, const redlock_node_result *nodes)
{
    client->key_problem = CLIENT_NOT_A_LOCK;
    for (size_t i = 0; i < client->node_count; i++) {
        const char *problem = find_key_problem(&nodes[i]);
        redlock_node_result *result = &client->results[i];

        *result = nodes[i];
        if (problem && nodes[i].vote == REDLOCK_VOTE_OTHER_OWNER) /* It may be a lock after all. */
            client->key_problem = "holds other data or a lock that never expires";
        if (problem) {
            result->vote = REDLOCK_VOTE_ERROR;
            snprintf(result->text, sizeof result->text, "%s", problem);
        }
    }
}

bool client_lacks_quorum(int rc)
{
    return rc == REDLOCK_NO_QUORUM || rc == REDLOCK_QUARANTINED || rc == REDLOCK_ERR_AUTH;
}

bool client_is_denial(redlock_refusal refusal)
{
    return refusal == REDLOCK_REFUSAL_DENIED_COMMAND || refusal == REDLOCK_REFUSAL_DENIED_KEY;
}

bool client_lacks_permission(const struct client *client)
{
    size_t denied = 0;

    for (size_t i = 0; i < client->node_count; i++)
        denied += client->results[i].vote == REDLOCK_VOTE_ERROR &&
                  client_is_denial(client->results[i].refusal);
    return client->node_count - denied < client->quorum;
}

int client_find_wrong_setting(const struct client *client, const redlock_node_result *results)
{
    int rc = redlock__diagnostics_classify(client->handle, results);

    return rc == REDLOCK_ERR_MISCONFIGURED || rc == REDLOCK_ERR_AUTH ? rc : REDLOCK_OK;
}

int client_refine_result(const struct client *client, int rc)
{
    int cause;

    if (!client_lacks_quorum(rc))
        return rc;
    cause = client_find_wrong_setting(client, client->results);
    return cause != REDLOCK_OK ? cause : rc;
}

int client_sleep(const struct self_pipe *events, int64_t until_ns)
{
    struct pollfd fd = {.fd = events->read_fd, .events = POLLIN};
    struct event event;

    for (;;) {
        int64_t now_ns = clock_now_ns();

        while (self_pipe_next(events, &event)) {
            if (event.kind != EVENT_SIGNAL)
                continue;
            if (event.value == SIGTSTP)
                signals_stop(SIGTSTP, 0);
            else if (signals_is_terminating(event.value))
                return event.value;
        }
        if (now_ns >= until_ns)
            return 0;
        poll(&fd, 1, clock_poll_timeout(until_ns, now_ns));
    }
}
