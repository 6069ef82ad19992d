/* A worker's side of its channels to the harness: the history records and the stop request. */
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "chaos/history/history.h"
#include "chaos/workload/internal.h"
#include "chaos/workload/usage.h"
#include "common/clock.h"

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

bool worker_wait_for_stop(int64_t deadline_ns)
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
    return self->client->failure[0] == '\0' && !worker_wait_for_stop(deadline_ns);
}
