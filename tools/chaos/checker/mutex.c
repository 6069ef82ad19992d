/*
 * Checks that the leases of a key do not overlap, using the times that the clients reported.
 *
 * Every acquisition during another lease is a violation, so that count grows with contention.
 * mutex.locks_lost and mutex.overlap_ms describe the damage without this multiplication.
 */
#include "chaos/checker/checker.h"

/* Allows for converting a deadline from the client's clock to the history's. */
#define CLOCK_TOLERANCE_NS MS

/* A period in which a key had several owners. */
struct overlap {
    const char *key;
    int64_t begin_ns, end_ns;
};

typedef TABLE(struct overlap) overlap_table;

/* Return when another lease of the key first began during `hold`, or NEVER. */
static int64_t find_intrusion(const struct model *model, const struct hold *hold)
{
    const struct hold *end = model->holds.rows + model->holds.count;

    for (const struct hold *next = hold + 1;
         next < end && next->lease.acquired_ns < hold->lease.end_ns; next++)
        if (next->lease.key == hold->lease.key && next->lease.end_ns > next->lease.acquired_ns)
            return next->lease.acquired_ns;
    return NEVER;
}

/* Add a period to a union of periods. Periods must arrive in order of their start. */
static void merge_overlap(overlap_table *overlaps, struct overlap overlap)
{
    for (size_t i = overlaps->count; i > 0; i--) {
        struct overlap *last = &overlaps->rows[i - 1];

        if (last->key != overlap.key)
            continue;
        if (last->end_ns < overlap.begin_ns)
            break;
        last->end_ns = MAX(last->end_ns, overlap.end_ns);
        return;
    }
    *TABLE_ADD(*overlaps) = overlap;
}

static void check_overlap(struct analyzer *analyzer, const struct hold *hold,
                          overlap_table *overlaps)
{
    const struct lease *first = &hold->previous->lease, *second = &hold->lease;
    struct overlap overlap = {second->key, second->acquired_ns, MIN(first->end_ns, second->end_ns)};

    if (overlap.end_ns <= overlap.begin_ns)
        return;
    merge_overlap(overlaps, overlap);
    add_violation(analyzer,
                  (struct evidence){.t = overlap.begin_ns, .holds = {hold->previous, hold}},
                  "%s and %s both held \"%s\" for %.3f ms",
                  model_worker_name(&analyzer->model, first->worker),
                  model_worker_name(&analyzer->model, second->worker), second->key,
                  to_ms(overlap.end_ns - overlap.begin_ns));
}

/* The overlap check relies on deadlines, so a client must not hold a lock beyond its own. */
static void check_held_after_deadline(struct analyzer *analyzer, const struct hold *hold)
{
    int64_t excess_ns = hold->last_held_ns - hold->lease.deadline_ns;

    if (excess_ns > CLOCK_TOLERANCE_NS)
        add_violation(analyzer, (struct evidence){.t = hold->last_held_ns, .holds = {hold}},
                      "%s reported holding \"%s\" %.3f ms after its deadline",
                      model_worker_name(&analyzer->model, hold->lease.worker), hold->lease.key,
                      to_ms(excess_ns));
}

static void measure_damage(struct analyzer *analyzer, const char *phase,
                           const overlap_table *overlaps)
{
    const struct model *model = &analyzer->model;
    double locks_lost = 0, total_ms = 0, longest_ms = 0;

    TABLE_FOREACH (hold, model->holds) {
        int64_t t = find_intrusion(model, hold);

        locks_lost += t != NEVER && model_in_phase(model, phase, t);
    }
    TABLE_FOREACH (overlap, *overlaps) {
        double ms = to_ms(overlap->end_ns - overlap->begin_ns);

        if (model_in_phase(model, phase, overlap->begin_ns)) {
            total_ms += ms;
            longest_ms = MAX(longest_ms, ms);
        }
    }
    add_metric(analyzer, "mutex.locks_lost", phase, locks_lost);
    add_metric(analyzer, "mutex.overlap_ms", phase, total_ms);
    add_metric(analyzer, "mutex.longest_ms", phase, longest_ms);
}

void check_mutex(struct analyzer *analyzer)
{
    overlap_table overlaps = {0};

    TABLE_FOREACH (hold, analyzer->model.holds) {
        analyzer->checker->checked++;
        check_held_after_deadline(analyzer, hold);
        if (hold->previous != NULL)
            check_overlap(analyzer, hold, &overlaps);
    }
    TABLE_FOREACH (scope, analyzer->scopes)
        measure_damage(analyzer, *scope, &overlaps);
    free(overlaps.rows);
}
