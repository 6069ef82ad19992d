/* The main program of a worker process. pool.c is the harness's side. */
#include "chaos/workload/worker.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "chaos/history/history.h"
#include "chaos/workload/internal.h"
#include "chaos/workload/usage.h"
#include "common/clock.h"

enum {
    RESOURCE_FD = 3
};

static pthread_barrier_t usage_recorded;

/* Halve the length of the per-node messages in a record. Returns false if none was shortened. */
static bool shorten_node_messages(json_t *record)
{
    json_t *nodes = json_object_get(record, "node");
    bool shortened = false;

    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *text = json_object_get(json_array_get(nodes, i), "text");
        size_t length = json_string_length(text);

        if (length > 0 && json_string_setn(text, json_string_value(text), length / 2) == 0)
            shortened = true;
    }
    return shortened;
}

void worker_record(const struct worker_state *self, json_t *record)
{
    char line[PIPE_BUF]; /* All workers share the pipe, so each write must be atomic. */
    size_t length;

    (void)json_object_set_new(record, "worker", json_string(self->spec.worker));
    if (json_object_get(record, "t") == NULL)
        (void)json_object_set_new(record, "t", json_integer(history_now()));
    do
        length = json_dumpb(record, line, sizeof line, JSON_COMPACT);
    while (length >= sizeof line && shorten_node_messages(record));
    json_decref(record);
    if (length == 0 || length >= sizeof line)
        length = (size_t)snprintf(line, sizeof line,
                                  "{\"type\":\"error\",\"text\":\"cannot encode a record\"}");
    line[length++] = '\n';
    while (write(STDOUT_FILENO, line, length) < 0 && errno == EINTR)
        continue;
}

void worker_record_usage(const struct worker_state *self, const char *when)
{
    struct process_usage usage = usage_measure(self->client->pid);

    if (usage.fds == 0)
        return; /* The client has exited, or no descriptor is left for reading /proc. */
    worker_record(self, json_pack("{s:s, s:s, s:I, s:I, s:I}", "type", "usage", "when", when, "fds",
                                  (json_int_t)usage.fds, "threads", (json_int_t)usage.threads,
                                  "rss_kb", (json_int_t)usage.rss_kb));
}

static void record_lock_event(void *context, int64_t id, const char *event, int64_t deadline_ns)
{
    worker_record(context, json_pack("{s:s, s:I, s:s, s:I}", "type", "event", "try", (json_int_t)id,
                                     "event", event, "deadline_ns", (json_int_t)deadline_ns));
}

/* Return true if the harness requests a stop before the deadline. */
static bool wait_for_stop(int64_t deadline_ns)
{
    struct pollfd control = {.fd = STDIN_FILENO, .events = POLLRDHUP};
    int rc;

    do
        rc = poll(&control, 1, clock_poll_timeout(deadline_ns, history_now()));
    while (rc < 0 && errno == EINTR);
    return rc != 0;
}

bool worker_sleep_until(const struct worker_state *self, int64_t deadline_ns)
{
    return self->client->failure[0] == '\0' && !wait_for_stop(deadline_ns);
}

static void *cancel_on_stop(void *context)
{
    struct client *client = context;

    if (client->ops->cancel != NULL && wait_for_stop(CLOCK_NEVER))
        client->ops->cancel(client);
    /* Outlive the final usage sample, in which a missing thread would hide a leaked one. */
    (void)pthread_barrier_wait(&usage_recorded);
    return NULL;
}

/* Apply the spec and create the client. Returns NULL, or a message that may be in `error`. */
static const char *set_up(struct worker_state *self, json_t *json, char error[CLIENT_ERROR_SIZE])
{
    const char *invalid = spec_parse(json, &self->spec);
    struct rlimit limit = {(rlim_t)self->spec.max_fds, (rlim_t)self->spec.max_fds};

    if (invalid != NULL)
        return invalid;
    self->rng = rng_from_name(self->spec.seed, self->spec.worker);
    self->resources = resource_table_map(RESOURCE_FD);
    if (self->resources == NULL)
        return "cannot map the shared resources";
    (void)close(RESOURCE_FD);
#ifdef SYS_close_range
    /* The harness's hiredis sockets are not close-on-exec, and would count towards max_fds. */
    (void)syscall(SYS_close_range, RESOURCE_FD, UINT_MAX, 0);
#endif
    if (self->spec.max_fds > 0 && setrlimit(RLIMIT_NOFILE, &limit) != 0)
        return "max_fds exceeds the hard limit (ulimit -Hn)";
    if (self->spec.client.count > 0)
        self->client = external_client_new(&self->spec, record_lock_event, self, error);
    else
        self->client = libredlock_client_new(&self->spec, record_lock_event, self, error);
    return self->client == NULL ? error : NULL;
}

/* Report readiness and perform the role. Returns false if the client failed. */
static bool run_role(struct worker_state *self)
{
    const struct worker_spec *spec = &self->spec;
    struct client *client = self->client;
    pthread_t canceller;

    (void)pthread_barrier_init(&usage_recorded, NULL, 2);
    if (pthread_create(&canceller, NULL, cancel_on_stop, client) != 0)
        return false;
    worker_record(self, json_pack("{s:s, s:s, s:I, s:s, s:i}", "type", "worker", "role",
                                  spec_role_name(spec->role), "number", (json_int_t)spec->number,
                                  "group", spec->group, "pid", (int)getpid()));
    (void)lines_send_json(STDIN_FILENO, json_object());

    if (spec->role == WORKER_SCRIPTED)
        scripted_run(self);
    else if (spec->role == WORKER_PROBER)
        prober_run(self);
    else
        contender_run(self);

    if (self->acquire_count > 0)
        worker_record_usage(self, "end");
    (void)shutdown(STDIN_FILENO, SHUT_RD); /* wakes the thread after a client failure */
    (void)pthread_barrier_wait(&usage_recorded);
    (void)pthread_join(canceller, NULL);
    if (client->failure[0] != '\0') {
        worker_record(self, json_pack("{s:s, s:s}", "type", "error", "text", client->failure));
        return false;
    }
    return true;
}

int worker_main(const char *name)
{
    struct worker_state self = {.control.fd = STDIN_FILENO};
    char buffer[CLIENT_ERROR_SIZE];
    json_t *json = lines_read_json(&self.control, CLOCK_NEVER);
    const char *error;
    bool ok = false;

    (void)signal(SIGPIPE, SIG_IGN);
    error = set_up(&self, json, buffer);
    if (error == NULL) {
        ok = run_role(&self);
        self.client->ops->free(self.client);
    } else if (lines_send_json(STDIN_FILENO, json_pack("{s:s}", "error", error))) {
        ok = true; /* The harness reports the error. */
    } else {
        (void)fprintf(stderr, "worker %s: %s\n", name, error);
    }
    resource_table_unmap(self.resources);
    json_decref(json);
    return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}
