/*
 * Drives another lock client through an adapter (adapters/README.md). The adapter stays in the
 * worker's process group, so that the two are paused and killed together.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "chaos/client/client.h"
#include "chaos/history/history.h"
#include "chaos/workload/lines.h"
#include "common/clock.h"
#include "common/duration.h"
#include "common/subprocess.h"

enum {
    REPLY_TIMEOUT_MS = 5000, /* in addition to the wait and the node timeouts */
    START_WAIT_MS = 15000,
    EXIT_TIMEOUT_MS = 1000,
    POLL_SLICE_MS = 100,
    RETRY_INTERVAL_MS = 15,
    MAX_RENEWALS_PER_TTL = 20, /* that are recorded */
    MAX_VALIDITY_MS = INT32_MAX
};

struct external_client {
    struct client base;
    const struct worker_spec *spec;
    struct client_info info;
    client_event_fn *on_event;
    void *context;
    int input_fd;
    struct line_reader output;
};

struct external_lock {
    struct client_lock base;
    int64_t ttl_ms;
    int64_t deadline_ns; /* 0 once the lock is lost */
};

/* Mark the client as failed, keeping the first cause. Returns the result for the current call. */
__attribute__((format(printf, 2, 3))) static struct call_result
fail_client(struct external_client *client, const char *format, ...)
{
    struct call_result result = {.rc = "error"};
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(result.text, sizeof result.text, format, arguments);
    va_end(arguments);
    if (client->base.failure[0] == '\0')
        (void)snprintf(client->base.failure, sizeof client->base.failure, "client %.128s %.256s",
                       client->spec->client.items[0], result.text);
    return result;
}

/* Remove the first field from *text and return it. Returns "" if there is none. */
static const char *take_field(char **text)
{
    char *field = *text + strspn(*text, " ");
    char *end = field + strcspn(field, " ");

    *text = *end != '\0' ? end + 1 : end;
    *end = '\0';
    return field;
}

/* Read a line as printable ASCII. Returns NULL if the adapter exits or the timeout expires. */
static char *read_line(struct external_client *client, int64_t timeout_ms)
{
    char *line = NULL;

    /* Counting slices excludes the time for which the worker and its adapter are paused. */
    for (; line == NULL && !client->output.closed && timeout_ms > 0; timeout_ms -= POLL_SLICE_MS)
        line = lines_read(&client->output, history_now() + clock_ms_to_ns(POLL_SLICE_MS));
    for (char *c = line; c != NULL && *c != '\0'; c++)
        if (*c < ' ' || *c > '~')
            *c = ' ';
    return line;
}

/* Wait for the reply to a command. The result's text holds the fields that follow the ID. */
static struct call_result read_reply(struct external_client *client, const char *command,
                                     int64_t id, int64_t wait_ms)
{
    static const char *const statuses[] = {"ok", "busy", "lost", "unknown", "error"};
    /* A client may contact the nodes in sequence, and then again to undo a failed attempt. */
    int64_t nodes_ms = 2 * (int64_t)client->spec->nodes.count * client->spec->node_timeout_ms;
    int64_t timeout_ms = wait_ms + nodes_ms + REPLY_TIMEOUT_MS;
    char *line = client->base.failure[0] == '\0' ? read_line(client, timeout_ms) : NULL;
    struct call_result result = {.attempts = 1};
    const char *status, *id_text;
    int64_t reply_id;

    if (line == NULL && client->output.end - client->output.start == LINES_BUFFER_SIZE)
        return fail_client(client,
                           "replied to \"%s\" with %d bytes without a newline. "
                           "Write logs to standard error.",
                           command, LINES_BUFFER_SIZE);
    if (line == NULL && client->output.closed)
        return fail_client(client, "exited without replying to \"%s\"", command);
    if (line == NULL)
        return fail_client(client,
                           "did not reply to \"%s\" within %" PRId64 " ms. "
                           "Set socket timeouts, and flush standard output after each reply.",
                           command, timeout_ms);
    status = take_field(&line);
    id_text = take_field(&line);
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++)
        if (strcmp(status, statuses[i]) == 0)
            result.rc = statuses[i];
    if (result.rc == NULL || number_parse(id_text, id, id, &reply_id) != 0 ||
        (strcmp(status, "unknown") == 0 && strcmp(command, "release") != 0))
        return fail_client(client,
                           "sent an invalid reply to \"%s\", starting with \"%.40s\". "
                           "Expected ok, busy, lost or error, followed by the ID %" PRId64 ".",
                           command, status, id);
    (void)snprintf(result.text, sizeof result.text, "%s", line);
    return result;
}

/* Apply "VALIDITY_MS [VALUE [FENCE]]" from a successful reply to a command sent at sent_ns. */
static struct call_result apply_grant(struct external_lock *lock, char *fields, int64_t sent_ns)
{
    struct external_client *client = (struct external_client *)lock->base.client;
    const char *validity = take_field(&fields);
    const char *value = take_field(&fields);
    const char *fence = take_field(&fields);
    /* Without a validity, an application relies on the TTL. If the client renews, the age of its
     * last renewal is unknown, so it vouches only for the moment at which it was asked. */
    int64_t validity_ms = client->info.renews ? 0 : lock->ttl_ms;

    if (client->info.no_validity ? strcmp(validity, "-") != 0
                                 : number_parse(validity, 0, MAX_VALIDITY_MS, &validity_ms) != 0)
        return fail_client(client,
                           "sent the invalid validity \"%.40s\". Expected whole milliseconds, "
                           "or \"-\" with the trait no-validity.",
                           validity);
    if (fence[0] != '\0' && number_parse(fence, 1, INT64_MAX, &lock->base.fence) != 0)
        return fail_client(
            client, "sent the invalid fencing token \"%.40s\". Expected 1 to 2^63 - 1.", fence);
    if (value[0] != '\0')
        (void)snprintf(lock->base.owner, sizeof lock->base.owner, "%.*s", CLIENT_OWNER_LENGTH,
                       value);
    /* The adapter read the command after sent_ns, so this never overstates the client's claim. */
    lock->deadline_ns = sent_ns + clock_ms_to_ns(validity_ms);
    return (struct call_result){.rc = "ok", .attempts = 1};
}

static struct call_result acquire_lock(struct client *base, const struct lock_request *request,
                                       struct client_lock **acquired)
{
    struct external_client *client = (struct external_client *)base;
    struct external_lock *lock;
    int64_t sent_ns, end_ns = history_now() + clock_ms_to_ns(request->wait_ms);
    /* The TTL counts from the successful attempt. Only a validity reveals when that began. */
    bool retry_here = client->info.no_validity && !client->info.renews;
    int64_t wait_ms = retry_here ? 0 : request->wait_ms;
    struct call_result result;

    if (strpbrk(request->key, " \t\r\n") != NULL)
        return fail_client(client, "cannot use the key \"%s\", which contains whitespace",
                           request->key);
    lock = calloc(1, sizeof *lock);
    if (lock == NULL)
        return (struct call_result){.rc = "error", .text = "out of memory"};
    lock->base = (struct client_lock){.client = base, .id = request->id};
    lock->ttl_ms = request->ttl_ms;
    for (;;) {
        sent_ns = history_now();
        (void)dprintf(client->input_fd, "acquire %" PRId64 " %s %" PRId64 " %" PRId64 "\n",
                      request->id, request->key, request->ttl_ms, wait_ms);
        result = read_reply(client, "acquire", request->id, wait_ms);
        if (!retry_here || strcmp(result.rc, "ok") == 0 || base->failure[0] != '\0' ||
            history_now() >= end_ns)
            break;
        (void)poll(NULL, 0, RETRY_INTERVAL_MS);
    }
    if (strcmp(result.rc, "ok") == 0)
        result = apply_grant(lock, result.text, sent_ns);
    if (strcmp(result.rc, "ok") == 0)
        *acquired = &lock->base;
    else
        free(lock);
    return result;
}

/* Read the reply to "extend" or "check", and update the lock's deadline. */
static struct call_result read_update(struct external_lock *lock, const char *command,
                                      int64_t sent_ns)
{
    struct external_client *client = (struct external_client *)lock->base.client;
    struct call_result result = read_reply(client, command, lock->base.id, 0);

    if (strcmp(result.rc, "ok") == 0)
        return apply_grant(lock, result.text, sent_ns);
    if (strcmp(result.rc, "lost") == 0)
        lock->deadline_ns = 0;
    return result;
}

static struct call_result extend_lock(struct client_lock *base, int64_t ttl_ms)
{
    struct external_client *client = (struct external_client *)base->client;
    struct external_lock *lock = (struct external_lock *)base;
    int64_t sent_ns = history_now();

    lock->ttl_ms = ttl_ms;
    (void)dprintf(client->input_fd, "extend %" PRId64 " %" PRId64 "\n", base->id, ttl_ms);
    return read_update(lock, "extend", sent_ns);
}

static struct call_result release_lock(struct client_lock *lock)
{
    struct external_client *client = (struct external_client *)lock->client;
    int64_t id = lock->id;

    free(lock);
    (void)dprintf(client->input_fd, "release %" PRId64 "\n", id);
    return read_reply(client, "release", id, 0);
}

/* Ask a client that renews by itself whether it holds the lock, and record its new claim. */
static bool check_renewal(struct external_client *client, struct external_lock *lock)
{
    int64_t sent_ns = history_now(), previous_ns = lock->deadline_ns;

    (void)dprintf(client->input_fd, "check %" PRId64 "\n", lock->base.id);
    if (strcmp(read_update(lock, "check", sent_ns).rc, "ok") != 0)
        return false;
    /* Rounding and the reply's delay move the deadline a little. That is not a new claim, and the
     * validity checker can use only the samples that follow the last one. */
    if (!client->info.no_validity &&
        previous_ns <= lock->deadline_ns + (history_now() - sent_ns) + CLOCK_NS_PER_MS &&
        lock->deadline_ns < previous_ns + clock_ms_to_ns(lock->ttl_ms) / MAX_RENEWALS_PER_TTL)
        lock->deadline_ns = previous_ns;
    else
        client->on_event(client->context, lock->base.id, "renewed", lock->deadline_ns);
    return true;
}

static struct lock_status get_status(struct client_lock *base)
{
    struct external_client *client = (struct external_client *)base->client;
    struct external_lock *lock = (struct external_lock *)base;
    bool confirmed = client->info.renews && lock->deadline_ns != 0 && check_renewal(client, lock);
    int64_t remaining_ns = confirmed && client->info.no_validity
                               ? clock_ms_to_ns(lock->ttl_ms)
                               : lock->deadline_ns - history_now();

    return (struct lock_status){
        .held = remaining_ns > 0,
        .remaining_ms = remaining_ns > 0 ? remaining_ns / CLOCK_NS_PER_MS : 0,
        .deadline_ns = lock->deadline_ns,
    };
}

static void free_client(struct client *base)
{
    struct external_client *client = (struct external_client *)base;

    (void)close(client->input_fd);
    if (base->pid > 0) {
        (void)read_line(client, EXIT_TIMEOUT_MS); /* returns when the adapter exits */
        (void)kill(base->pid, SIGKILL);
        (void)waitpid(base->pid, NULL, 0);
    }
    (void)close(client->output.fd);
    free(client);
}

static const struct client_ops external_ops = {
    .acquire = acquire_lock,
    .extend = extend_lock,
    .release = release_lock,
    .get_status = get_status,
    .free = free_client,
};

static void start_adapter(struct external_client *client)
{
    int input[2] = {-1, -1}, output[2] = {-1, -1};
    char timeout[64];
    const char *env[] = {timeout, NULL};

    (void)snprintf(timeout, sizeof timeout, "REDLOCK_CHAOS_NODE_TIMEOUT_MS=%" PRId64,
                   client->spec->node_timeout_ms);
    /* The first command is written in advance, so that an early exit cannot raise SIGPIPE. */
    if (pipe2(input, O_CLOEXEC) == 0 && pipe2(output, O_CLOEXEC) == 0 &&
        dprintf(input[1], "hello\n") > 0)
        client->base.pid = subprocess_spawn(&(struct subprocess_options){
            .argv = client->spec->client.items,
            .env = env,
            .stdin_fd = input[0],
            .stdout_fd = output[1],
            .stderr_fd = STDERR_FILENO,
            .keep_process_group = true,
        });
    if (client->base.pid <= 0)
        (void)fail_client(client, "cannot be started: %s", strerror(errno));
    (void)close(input[0]);
    (void)close(output[1]);
    client->input_fd = input[1];
    client->output.fd = output[0];
}

/* Read "NAME VERSION [TRAIT...]" from the reply to "hello". */
static void read_description(struct external_client *client)
{
    struct call_result result = read_reply(client, "hello", 0, START_WAIT_MS);
    struct client_info *info = &client->info;
    char *fields = result.text;

    (void)snprintf(info->name, sizeof info->name, "%s", take_field(&fields));
    (void)snprintf(info->version, sizeof info->version, "%s", take_field(&fields));
    if (strcmp(result.rc, "ok") != 0 || info->version[0] == '\0')
        (void)fail_client(client, "must reply to \"hello\" with \"ok 0 NAME VERSION [TRAIT...]\"");
    for (const char *trait; (trait = take_field(&fields))[0] != '\0';) {
        if (strcmp(trait, "one-node") == 0)
            info->one_node = true;
        else if (strcmp(trait, "renews") == 0)
            info->renews = info->no_extend = true;
        else if (strcmp(trait, "no-extend") == 0)
            info->no_extend = true;
        else if (strcmp(trait, "no-validity") == 0)
            info->no_validity = true;
        else
            (void)fail_client(client,
                              "declared the unknown trait \"%.40s\". "
                              "Expected one-node, renews, no-extend or no-validity.",
                              trait);
    }
    client->base.can_renew = info->renews;
    client->base.can_extend = !info->no_extend;
}

static void send_nodes(struct external_client *client)
{
    struct call_result result;

    (void)dprintf(client->input_fd, "nodes");
    for (size_t i = 0; i < client->spec->nodes.count; i++)
        (void)dprintf(client->input_fd, " %s", client->spec->nodes.items[i]);
    (void)dprintf(client->input_fd, "\n");
    result = read_reply(client, "nodes", 0, START_WAIT_MS);
    if (strcmp(result.rc, "ok") != 0)
        (void)fail_client(client, "rejected the nodes: %s", result.text);
}

struct client *external_client_new(const struct worker_spec *spec, client_event_fn *on_event,
                                   void *context, char error[CLIENT_ERROR_SIZE])
{
    struct external_client *client = calloc(1, sizeof *client);

    if (client == NULL) {
        (void)snprintf(error, CLIENT_ERROR_SIZE, "out of memory");
        return NULL;
    }
    client->base.ops = &external_ops;
    client->spec = spec;
    client->on_event = on_event;
    client->context = context;
    start_adapter(client);
    read_description(client);
    if (spec->nodes.count > 0)
        send_nodes(client);
    if (client->base.failure[0] == '\0')
        return &client->base;
    memcpy(error, client->base.failure, CLIENT_ERROR_SIZE);
    free_client(&client->base);
    return NULL;
}

bool external_client_describe(char *const *argv, struct client_info *info,
                              char error[CLIENT_ERROR_SIZE])
{
    struct worker_spec spec = {.node_timeout_ms = 1};
    struct client *client;

    for (; *argv != NULL && spec.client.count < SPEC_MAX_LIST; argv++)
        spec.client.items[spec.client.count++] = *argv;
    client = external_client_new(&spec, NULL, NULL, error);
    if (client == NULL)
        return false;
    *info = ((struct external_client *)client)->info;
    free_client(client);
    return true;
}
