/* See grip.h. */
#include "chaos/workload/ops.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/history/history.h"

enum {
    STOPPED_MS = 250 /* nobody who is running is that late */
};

/* ---- calls ---------------------------------------------------------------- */

static json_t *call_record(const char *type, int64_t t, const char *op, int64_t number,
                           const char *name)
{
    return json_pack("{s:s, s:I, s:s, s:I, s:s}", "type", type, "t", (json_int_t)t, "op", op, "try",
                     (json_int_t)number, "name", name);
}

static void tell_invoke(const struct worker_self *self, const char *op, const struct wish *wish)
{
    json_t *record = call_record("invoke", history_now(), op, wish->number, wish->name);

    (void)json_object_update_new(
        record, json_pack("{s:I, s:I, s:b, s:b}", "ttl_ms", (json_int_t)wish->ttl_ms, "wait_ms",
                          (json_int_t)wish->wait_ms, "fence", wish->fence, "renew", wish->renew));
    worker_tell(self, record);
}

static void tell_return(const struct worker_self *self, const char *op, const struct wish *wish,
                        int64_t t, struct outcome *outcome, json_t **kept)
{
    json_t *record = call_record("return", t, op, wish->number, wish->name);

    (void)json_object_update_new(record, json_pack("{s:s, s:s, s:I, s:I, s:I, s:I}", "rc",
                                                   outcome->rc, "owner", outcome->owner, "fence",
                                                   (json_int_t)outcome->fence, "validity_ms",
                                                   (json_int_t)outcome->validity_ms, "deadline_ns",
                                                   (json_int_t)outcome->deadline_ns, "attempts",
                                                   (json_int_t)outcome->attempts));
    if (outcome->nodes != NULL)
        (void)json_object_set_new(record, "node", outcome->nodes);
    if (outcome->text[0] != '\0')
        (void)json_object_set_new(record, "text", json_string(outcome->text));
    if (kept != NULL)
        *kept = json_incref(record);
    worker_tell(self, record);
}

struct handle *op_acquire(struct worker_self *self, struct wish *wish, json_t **record)
{
    struct outcome outcome = {.rc = "error"};
    struct handle *handle = calloc(1, sizeof *handle);
    struct hold *hold = NULL;
    int slot = shared_slot(self->shared, wish->name);
    int64_t t;

    wish->number = ++self->tries;
    tell_invoke(self, "acquire", wish);
    if (slot < 0)
        (void)snprintf(self->client->failure, LOCKER_TEXT_LEN, "more than %d names", SHARED_NAMES);
    else if (handle != NULL)
        self->client->kind->acquire(self->client, wish, &outcome, &hold);
    t = history_now();
    tell_return(self, "acquire", wish, t, &outcome, record);
    if (hold == NULL) {
        free(handle);
        return NULL;
    }
    *handle = (struct handle){.self = self,
                              .hold = hold,
                              .slot = slot,
                              .session = shared_session(self->shared),
                              .held = true,
                              .asked_ns = t};
    (void)snprintf(handle->name, sizeof handle->name, "%s", wish->name);
    return handle;
}

bool op_extend(struct handle *handle, int64_t ttl_ms, json_t **record)
{
    struct wish wish = {.name = handle->name,
                        .number = handle->hold->number,
                        .ttl_ms = ttl_ms,
                        .fence = handle->hold->fence > 0};
    struct outcome outcome;

    tell_invoke(handle->self, "extend", &wish);
    handle->self->client->kind->extend(handle->hold, ttl_ms, &outcome);
    tell_return(handle->self, "extend", &wish, history_now(), &outcome, record);
    return strcmp(outcome.rc, "ok") == 0;
}

void op_release(struct handle *handle, json_t **record)
{
    struct wish wish = {
        .name = handle->name, .number = handle->hold->number, .fence = handle->hold->fence > 0};
    struct outcome outcome;

    if (handle->inside)
        (void)op_leave(handle, false);
    tell_invoke(handle->self, "release", &wish);
    handle->self->client->kind->release(handle->hold, &outcome);
    tell_return(handle->self, "release", &wish, history_now(), &outcome, record);
    free(handle);
}

bool op_check(struct handle *handle, bool tell)
{
    const struct worker_self *self = handle->self;
    int64_t now_ns = history_now(); /* before: what is true afterwards was true then */
    bool held = self->client->kind->held(handle->hold);

    tell =
        tell || held != handle->held || now_ns - handle->asked_ns > STOPPED_MS * (int64_t)NS_PER_MS;
    handle->held = held;
    handle->asked_ns = now_ns;
    if (tell)
        worker_tell(self,
                    json_pack("{s:s, s:I, s:I, s:b}", "type", "check", "t", (json_int_t)now_ns,
                              "try", (json_int_t)handle->hold->number, "held", held));
    return held;
}

/* ---- what the lock guards ---------------------------------------------------- */

static json_t *inside_record(const struct handle *handle, const char *type)
{
    return json_pack("{s:s, s:I, s:I, s:s}", "type", type, "t", (json_int_t)history_now(), "try",
                     (json_int_t)handle->hold->number, "name", handle->name);
}

struct entry op_enter(struct handle *handle)
{
    const struct worker_self *self = handle->self;
    struct entry entry = shared_enter(self->shared, handle->slot, self->spec.number);
    json_t *record = inside_record(handle, "enter");

    handle->inside = true;
    handle->counting = true;
    handle->counted = shared_count_begin(self->shared, handle->slot);
    (void)json_object_update_new(
        record, json_pack("{s:b, s:I}", "ok", entry.ok, "other", (json_int_t)entry.other));
    worker_tell(self, record);
    return entry;
}

void op_count(struct handle *handle)
{
    if (handle->counting && !shared_count_end(handle->self->shared, handle->slot, handle->counted))
        handle->lost_update = true;
    handle->counting = false;
}

struct left op_leave(struct handle *handle, bool blind)
{
    const struct worker_self *self = handle->self;
    struct left left;
    json_t *record;

    if (blind || op_check(handle, false))
        op_count(handle);
    handle->counting = handle->inside = false;
    left.lost_update = handle->lost_update;
    left.ok = shared_leave(self->shared, handle->slot, self->spec.number);
    record = inside_record(handle, "leave");
    (void)json_object_update_new(
        record, json_pack("{s:b, s:b}", "ok", left.ok, "lost_update", left.lost_update));
    worker_tell(self, record);
    return left;
}

bool op_write(struct handle *handle, bool fenced, bool blind, struct written *written)
{
    const struct worker_self *self = handle->self;
    int64_t fence = handle->hold->fence;
    bool believed = op_check(handle, false);
    json_t *record;

    if ((!believed && !blind) || (fenced && fence == 0))
        return false;
    *written = shared_write(self->shared, handle->slot, fenced, fence, handle->session);
    record = inside_record(handle, "write");
    (void)json_object_update_new(
        record, json_pack("{s:b, s:I, s:I, s:b, s:b, s:b}", "fenced", fenced, "fence",
                          (json_int_t)fence, "sequence", (json_int_t)written->sequence, "accepted",
                          written->accepted, "stale", written->stale, "believed", believed));
    worker_tell(self, record);
    return true;
}
