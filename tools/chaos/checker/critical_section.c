/*
 * Checks for collisions in the critical section, which the workers detect in shared memory without
 * using a clock.
 *
 * No lock can stop a paused worker from staying inside after its lease has ended. Collisions with
 * such a worker are counted in critical_section.after_expiry and are not violations.
 */
#include "chaos/checker/checker.h"

/* Return true if a worker was inside without a lease between the start of `hold` and time t. */
static bool involves_expired_lease(const struct model *model, const struct hold *hold, int64_t t)
{
    TABLE_FOREACH (other, model->holds)
        if (other->lease.key == hold->lease.key && other->left_ns > other->lease.end_ns &&
            other->lease.end_ns < t && other->left_ns >= hold->lease.acquired_ns)
            return true;
    return false;
}

static void report_collision(struct analyzer *analyzer, const struct lease_event *event,
                             const struct hold *hold, const char *problem)
{
    struct evidence evidence = {.t = event->at.t, .holds = {hold}, .record = event->at.record};

    if (hold != NULL && hold->previous != NULL &&
        hold->previous->lease.end_ns > hold->lease.acquired_ns) {
        evidence.holds[0] = hold->previous;
        evidence.holds[1] = hold;
    }
    add_violation(analyzer, evidence, "%s %s in the critical section of \"%s\"",
                  model_worker_name(&analyzer->model, event->at.worker), problem, event->key);
}

void check_critical_section(struct analyzer *analyzer)
{
    const struct model *model = &analyzer->model;
    double overlaps = 0, lost_updates = 0, after_expiry = 0;

    TABLE_FOREACH (event, model->events) {
        const struct hold *hold = model_find_hold(model, &event->at);
        bool entering = event->kind == EVENT_ENTER;
        /* A refused entry also makes the exit fail, which is the same collision. */
        bool collided = !event->ok && (entering || hold == NULL || !hold->entry_refused);

        if (!entering && event->kind != EVENT_LEAVE)
            continue;
        analyzer->checker->checked += entering;
        if (!collided && !event->lost_update)
            continue;
        if (hold != NULL && involves_expired_lease(model, hold, event->at.t)) {
            after_expiry++;
            continue;
        }
        if (collided) {
            overlaps++;
            report_collision(analyzer, event, hold, "met another worker");
        }
        if (event->lost_update) {
            lost_updates++;
            report_collision(analyzer, event, hold, "overwrote another worker's update");
        }
    }
    add_metric(analyzer, "critical_section.overlaps", "", overlaps);
    add_metric(analyzer, "critical_section.lost_updates", "", lost_updates);
    add_metric(analyzer, "critical_section.after_expiry", "", after_expiry);
}
