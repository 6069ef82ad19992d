/* The main program of a worker process. pool.c is the harness's side. */
#include "chaos/workload/worker.h"

#include <limits.h>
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
#include "common/clock.h"

enum {
    RESOURCE_FD = 3
};

static pthread_barrier_t usage_recorded;

static void record_lock_event(void *context, int64_t id, const char *event, int64_t deadline_ns)
{
    worker_record(context, json_pack("{s:s, s:I, s:s, s:I}", "type", "event", "try", (json_int_t)id,
                                     "event", event, "deadline_ns", (json_int_t)deadline_ns));
}

static void *cancel_on_stop(void *context)
{
    struct client *client = context;

    if (client->ops->cancel != NULL && worker_wait_for_stop(CLOCK_NEVER))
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
