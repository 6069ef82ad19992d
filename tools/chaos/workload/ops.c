#include "chaos/workload/ops.h"

#include <stdio.h>
#include <string.h>

#include "chaos/history/history.h"
#include "common/clock.h"

enum {
    PAUSE_THRESHOLD_MS = 250 /* A longer gap between two checks suggests a paused process. */
};

/* Record an event of a lock. Takes ownership of `fields`. */
static void record_event(const struct lock_handle *handle, const char *type, json_t *fields,
                         json_t **reply)
{
    (void)json_object_set_new(fields, "type", json_string(type));
    (void)json_object_set_new(fields, "try", json_integer(handle->id));
    (void)json_object_set_new(fields, "key", json_string(handle->key));
    if (reply != NULL)
        *reply = json_incref(fields);
    worker_record(handle->worker, fields);
}

static void record_invoke(const struct lock_handle *handle, const char *op,
                          const struct lock_request *request)
{
    json_t *fields = json_pack("{s:s, s:I, s:I, s:b, s:b}", "op", op, "ttl_ms",
                               (json_int_t)request->ttl_ms, "wait_ms", (json_int_t)request->wait_ms,
                               "fence", request->fence, "renew", request->renew);

    record_event(handle, "invoke", fields, NULL);
}

/* Record the result of a call and the state of its lock. Takes ownership of result->nodes. */
static void record_return(const struct lock_handle *handle, const char *op,
                          const struct call_result *result, json_t **reply)
{
    json_t *fields = json_pack("{s:I, s:s, s:s, s:I}", "t", (json_int_t)history_now(), "op", op,
                               "rc", result->rc, "attempts", (json_int_t)result->attempts);
    struct client_lock *lock = handle->lock;

    if (lock != NULL) {
        struct lock_status status = lock->client->ops->get_status(lock);

        (void)json_object_set_new(fields, "owner", json_string(lock->owner));
        (void)json_object_set_new(fields, "fence", json_integer(lock->fence));
        (void)json_object_set_new(fields, "validity_ms", json_integer(status.remaining_ms));
        (void)json_object_set_new(fields, "deadline_ns", json_integer(status.deadline_ns));
    }
    if (result->nodes != NULL)
        (void)json_object_set_new(fields, "node", result->nodes);
    if (result->text[0] != '\0')
        (void)json_object_set_new(fields, "text", json_string(result->text));
    record_event(handle, "return", fields, reply);
}

bool op_acquire(struct worker_state *self, struct lock_request request, struct lock_handle *handle,
                json_t **reply)
{
    struct client *client = self->client;
    struct call_result result = {.rc = "error"};
    int length;

    *handle = (struct lock_handle){.worker = self, .id = ++self->acquire_count, .held = true};
    length = snprintf(handle->key, sizeof handle->key, "%s%s", self->spec.key_prefix, request.key);
    handle->resource = resource_find(self->resources, handle->key);
    request.id = handle->id;
    request.key = handle->key;

    record_invoke(handle, "acquire", &request);
    handle->writer.invoked_ns = history_now();
    if (length < SPEC_KEY_SIZE && handle->resource != NULL)
        result = client->ops->acquire(client, &request, &handle->lock);
    else
        (void)snprintf(client->failure, sizeof client->failure,
                       "a run can use at most %d keys of at most %d bytes", RESOURCE_MAX_KEYS,
                       SPEC_KEY_SIZE - 1);
    handle->writer.returned_ns = handle->checked_ns = history_now();
    record_return(handle, "acquire", &result, reply);

    /* Many clients connect lazily, so the baseline for leaks follows the first call. */
    if (self->acquire_count == 1)
        worker_record_usage(self, "begin");
    if (handle->lock == NULL)
        return false;
    handle->writer.fence = handle->lock->fence;
    return true;
}

bool op_extend(struct lock_handle *handle, int64_t ttl_ms, json_t **reply)
{
    struct lock_request request = {.ttl_ms = ttl_ms, .fence = handle->lock->fence > 0};
    struct call_result result;

    record_invoke(handle, "extend", &request);
    result = handle->lock->client->ops->extend(handle->lock, ttl_ms);
    record_return(handle, "extend", &result, reply);
    return strcmp(result.rc, "ok") == 0;
}

/* Leave the critical section, and update its counter if the lock is still held. */
static void leave_critical_section(struct lock_handle *handle)
{
    bool ok, lost_update = false;

    if (op_check(handle, false).held)
        lost_update = !resource_update_counter(handle->resource, handle->counter);
    ok = resource_leave(handle->resource, handle->worker->spec.number);
    handle->inside = false;
    record_event(handle, "leave", json_pack("{s:b, s:b}", "ok", ok, "lost_update", lost_update),
                 NULL);
}

void op_release(struct lock_handle *handle, json_t **reply)
{
    struct lock_request request = {.fence = handle->lock->fence > 0};
    struct call_result result;

    if (handle->inside)
        leave_critical_section(handle);
    record_invoke(handle, "release", &request);
    result = handle->lock->client->ops->release(handle->lock);
    handle->lock = NULL;
    record_return(handle, "release", &result, reply);
}

struct lock_status op_check(struct lock_handle *handle, bool always_record)
{
    /* Read the time first. A lock that is held afterwards was also held at this time. */
    int64_t now_ns = history_now();
    struct lock_status status = handle->lock->client->ops->get_status(handle->lock);
    bool was_paused = now_ns - handle->checked_ns > clock_ms_to_ns(PAUSE_THRESHOLD_MS);

    if (always_record || was_paused || status.held != handle->held)
        record_event(handle, "check",
                     json_pack("{s:I, s:b}", "t", (json_int_t)now_ns, "held", status.held), NULL);
    handle->held = status.held;
    handle->checked_ns = now_ns;
    return status;
}

void op_enter(struct lock_handle *handle, json_t **reply)
{
    uint32_t other = resource_enter(handle->resource, handle->worker->spec.number);

    handle->inside = true;
    handle->counter = resource_read_counter(handle->resource);
    record_event(handle, "enter",
                 json_pack("{s:b, s:I}", "ok", other == 0, "other", (json_int_t)other), reply);
}

void op_write(struct lock_handle *handle, bool fenced, bool unchecked, json_t **reply)
{
    bool held = op_check(handle, false).held;
    struct resource_write result;
    json_t *fields;

    if ((!held && !unchecked) || (fenced && handle->writer.fence == 0))
        return;
    result = resource_write(handle->resource, fenced, &handle->writer);
    fields = json_pack("{s:b, s:I, s:I, s:b, s:b}", "fenced", fenced, "fence",
                       (json_int_t)handle->writer.fence, "sequence", (json_int_t)result.sequence,
                       "accepted", result.accepted, "stale", result.stale);
    record_event(handle, "write", fields, reply);
}
