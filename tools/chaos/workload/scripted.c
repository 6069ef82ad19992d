/* Executes the commands of a scripted worker, which worker.h lists. */
#include <string.h>
#include <unistd.h>

#include "chaos/history/history.h"
#include "chaos/workload/ops.h"
#include "common/clock.h"

enum {
    MAX_LOCKS = 64,
    DEFAULT_POLL_TIMEOUT_MS = 10000
};

static json_t *create_error(const char *text)
{
    return json_pack("{s:s}", "error", text);
}

/* Acquire a lock into an unused handle, and repeat failed calls until the timeout. */
static json_t *execute_acquire(struct worker_state *self, struct lock_handle handles[MAX_LOCKS],
                               const json_t *command, int64_t timeout_ms)
{
    const json_t *fence = json_object_get(command, "fence");
    struct lock_request request = {
        .key = json_string_value(json_object_get(command, "key")),
        .ttl_ms = spec_get_integer(command, "ttl_ms", self->spec.ttl_ms),
        .wait_ms = spec_get_integer(command, "wait_ms", 0),
        .renew = json_is_true(json_object_get(command, "renew")),
        .fence = fence != NULL ? json_is_true(fence) : self->spec.fence,
    };
    int64_t interval_ms = spec_get_integer(command, "interval_ms", self->spec.interval_ms);
    int64_t next_ns = history_now(), end_ns = next_ns + clock_ms_to_ns(timeout_ms);
    json_t *reply = NULL;
    size_t i = 0;

    if (request.key == NULL || interval_ms <= 0)
        return create_error("the command needs a key and a positive interval");
    if (request.renew && !self->client->can_renew)
        return create_error("the client does not renew locks automatically");
    while (i < MAX_LOCKS && handles[i].lock != NULL)
        i++;
    if (i == MAX_LOCKS)
        return create_error("the client holds too many locks");

    while (!op_acquire(self, request, &handles[i], &reply)) {
        next_ns += clock_ms_to_ns(interval_ms);
        if (next_ns >= end_ns || history_now() >= end_ns || !worker_sleep_until(self, next_ns))
            return reply;
        json_decref(reply);
    }
    (void)json_object_set_new(reply, "lock", json_integer(handles[i].id));
    return reply;
}

static json_t *execute_on_lock(struct lock_handle *handle, const char *op, const json_t *command)
{
    bool unchecked = json_is_true(json_object_get(command, "unchecked"));
    json_t *reply = NULL;

    if (strcmp(op, "extend") == 0) {
        int64_t ttl_ms = spec_get_integer(command, "ttl_ms", handle->worker->spec.ttl_ms);

        (void)op_extend(handle, ttl_ms, &reply);
    } else if (strcmp(op, "release") == 0) {
        op_release(handle, &reply);
    } else if (strcmp(op, "check") == 0) {
        struct lock_status status = op_check(handle, true);

        reply = json_pack("{s:b, s:I, s:I}", "held", status.held, "remaining_ms",
                          (json_int_t)status.remaining_ms, "deadline_ns",
                          (json_int_t)status.deadline_ns);
    } else if (strcmp(op, "write") == 0) {
        json_t *plain = json_null(), *fenced = json_null();

        op_write(handle, false, unchecked, &plain);
        op_write(handle, true, unchecked, &fenced);
        reply = json_pack("{s:o, s:o}", "plain", plain, "fenced", fenced);
    } else if (strcmp(op, "enter") == 0) {
        if (handle->inside)
            return create_error("already in the critical section");
        op_enter(handle, &reply);
    } else {
        reply = create_error("unknown command");
    }
    return reply;
}

static json_t *execute_command(struct worker_state *self, struct lock_handle handles[MAX_LOCKS],
                               const json_t *command)
{
    const char *op = json_string_value(json_object_get(command, "op"));
    int64_t id = spec_get_integer(command, "lock", 0);

    if (op == NULL)
        return create_error("the command has no op");
    if (strcmp(op, "acquire") == 0)
        return execute_acquire(self, handles, command, 0);
    if (strcmp(op, "poll") == 0)
        return execute_acquire(self, handles, command,
                               spec_get_integer(command, "timeout_ms", DEFAULT_POLL_TIMEOUT_MS));
    if (strcmp(op, "health") == 0) {
        if (self->client->ops->get_health == NULL)
            return create_error("only libredlock reports the health of nodes");
        return self->client->ops->get_health(self->client);
    }
    for (size_t i = 0; i < MAX_LOCKS; i++)
        if (handles[i].lock != NULL && handles[i].id == id)
            return execute_on_lock(&handles[i], op, command);
    return create_error("no such lock");
}

void scripted_run(struct worker_state *self)
{
    struct lock_handle handles[MAX_LOCKS] = {0};
    json_t *command;

    while (worker_sleep_until(self, 0) &&
           (command = lines_read_json(&self->control, CLOCK_NEVER)) != NULL) {
        (void)lines_send_json(STDIN_FILENO, execute_command(self, handles, command));
        json_decref(command);
    }
    for (size_t i = 0; i < MAX_LOCKS; i++)
        if (handles[i].lock != NULL)
            op_release(&handles[i], NULL);
}
