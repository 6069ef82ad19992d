/*
 * Derives leases from calls and events. A lease begins when its acquire returns. It ends at its
 * last deadline, or earlier if the worker starts to release it, learns that it is lost, or exits.
 * A paused worker keeps its lease until the deadline.
 */
#include "chaos/history/model.h"

static void add_hold(struct model *model, const struct call *call)
{
    struct lease lease = {
        .worker = call->at.worker,
        .key = call->key,
        .fence = call->result.fence,
        .invoked_ns = call->at.t,
        .acquired_ns = call->result.at.t,
        .end_ns = NEVER,
        .actual_end_ns = INT64_MIN,
        .record = call->result.at.record,
    };

    (void)snprintf(lease.owner, sizeof lease.owner, "%s", call->result.owner);
    *TABLE_ADD(model->holds) = (struct hold){
        .lease = lease,
        .acquire = call,
        .ttl_ms = call->ttl_ms > 0 ? call->ttl_ms : model->ttl_ms,
        .release_ns = NEVER,
        .lost_ns = NEVER,
    };
}

static void apply_deadline(struct hold *hold, int64_t t, int64_t deadline_ns)
{
    hold->max_validity_ns = MAX(hold->max_validity_ns, deadline_ns - t);
    if (t >= hold->claimed_ns) {
        hold->claimed_ns = t;
        hold->lease.deadline_ns = deadline_ns;
    }
}

static void apply_call(struct hold *hold, const struct call *call)
{
    const struct call_result *result = &call->result;

    hold->last_call_ns = result->at.t != NEVER ? result->at.t : call->at.t;
    hold->ttl_ms = MAX(hold->ttl_ms, call->ttl_ms);
    if (call->op == CALL_RELEASE)
        hold->release_ns = MIN(hold->release_ns, call->at.t);
    else if (result->ok)
        apply_deadline(hold, result->at.t, result->deadline_ns);
    else if (strcmp(result->rc, "lost") == 0 || strcmp(result->rc, "expired") == 0)
        hold->lease.end_ns = MIN(hold->lease.end_ns, result->at.t);
}

static void apply_event(struct hold *hold, const struct lease_event *event)
{
    switch (event->kind) {
    case EVENT_RENEWED:
    case EVENT_SHORTENED:
        apply_deadline(hold, event->at.t, event->deadline_ns);
        break;
    case EVENT_FAILING:
        break;
    case EVENT_LOST:
        hold->lost_ns = MIN(hold->lost_ns, event->at.t);
        break;
    case EVENT_HELD:
        hold->last_held_ns = event->at.t;
        break;
    case EVENT_NOT_HELD:
        hold->lease.end_ns = MIN(hold->lease.end_ns, event->at.t);
        break;
    case EVENT_ENTER:
        hold->left_ns = NEVER;
        hold->entry_refused = !event->ok;
        break;
    case EVENT_LEAVE:
        hold->left_ns = event->at.t;
        break;
    }
}

static void close_hold(struct hold *hold, const struct worker_info *worker)
{
    struct lease *lease = &hold->lease;
    int64_t end_ns = MIN(lease->end_ns, lease->deadline_ns);

    end_ns = MIN(end_ns, hold->release_ns);
    end_ns = MIN(end_ns, hold->lost_ns);
    lease->released = hold->release_ns != NEVER;
    lease->lost = hold->lost_ns != NEVER;
    end_ns = MIN(end_ns, worker->exit_ns);
    /* A lease can expire before its acquire returns. */
    lease->end_ns = MAX(end_ns, lease->acquired_ns);
    hold->left_ns = MIN(hold->left_ns, worker->exit_ns);
}

static void link_previous(const struct model *model, struct hold *hold)
{
    for (const struct hold *other = hold; other > model->holds.rows;) {
        other--;
        if (other->lease.key == hold->lease.key) {
            bool outlasted =
                other->previous != NULL && other->previous->lease.end_ns > other->lease.end_ns;

            hold->previous = outlasted ? other->previous : other;
            return;
        }
    }
}

static int compare_holds(const void *a, const void *b)
{
    const struct hold *x = a, *y = b;
    int order = compare_int64(x->lease.acquired_ns, y->lease.acquired_ns);

    return order != 0 ? order : compare_int64(x->lease.record, y->lease.record);
}

void model_build_leases(struct model *model)
{
    TABLE_FOREACH (call, model->calls)
        if (call->op == CALL_ACQUIRE && call->result.ok)
            add_hold(model, call);
    TABLE_SORT(model->holds, compare_holds);
    TABLE_FOREACH (hold, model->holds)
        model->calls.rows[hold->acquire - model->calls.rows].hold = hold;

    TABLE_FOREACH (call, model->calls) {
        struct hold *hold = call->hold != NULL ? call->hold : model_find_hold(model, &call->at);

        if (hold != NULL)
            apply_call(hold, call);
    }
    TABLE_FOREACH (event, model->events) {
        struct hold *hold = model_find_hold(model, &event->at);

        if (hold != NULL)
            apply_event(hold, event);
    }
    TABLE_FOREACH (hold, model->holds) {
        close_hold(hold, &model->workers.rows[hold->lease.worker]);
        link_previous(model, hold);
    }
}
