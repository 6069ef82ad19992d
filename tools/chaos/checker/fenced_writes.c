/*
 * Checks that fencing tokens protect the shared resource. The resource compares only tokens, so its
 * decisions are checked against the real order of the leases. It must reject an earlier owner
 * once a later one has written, and must never reject a later owner in favour of an earlier one.
 */
#include "chaos/checker/checker.h"

static int compare_writes(const void *a, const void *b)
{
    const struct resource_write *x = a, *y = b;

    return x->key != y->key ? strcmp(x->key, y->key) : compare_int64(x->sequence, y->sequence);
}

static bool acquired_before(const struct hold *first, const struct hold *second)
{
    return first != NULL && second != NULL && first->lease.acquired_ns < second->lease.invoked_ns;
}

/* Check a write against the last one that the resource accepted. A write gets its sequence number
 * after it takes effect, so the numbers alone do not prove the order of concurrent writes. */
static void check_write(struct analyzer *analyzer, const struct resource_write *write,
                        const struct resource_write *last)
{
    const struct model *model = &analyzer->model;
    const struct hold *writer = model_find_hold(model, &write->at);
    const struct hold *last_writer = model_find_hold(model, &last->at);
    bool wrong = write->accepted
                     ? write->stale
                     : write->fence < last->fence && acquired_before(last_writer, writer);

    if (wrong)
        add_violation(
            analyzer, (struct evidence){write->at.t, {last_writer, writer}, write->at.record, NULL},
            "a write to \"%s\" by %s with token %" PRId64 " was %s owner wrote with token %" PRId64,
            write->key, model_worker_name(model, write->at.worker), write->fence,
            write->accepted ? "accepted after a later" : "rejected because an earlier",
            last->fence);
}

void check_fenced_writes(struct analyzer *analyzer)
{
    const struct resource_write *last = NULL;

    TABLE_SORT(analyzer->model.writes, compare_writes);
    TABLE_FOREACH (write, analyzer->model.writes) {
        if (!write->fenced)
            continue;
        analyzer->checker->checked++;
        if (last != NULL && last->key == write->key)
            check_write(analyzer, write, last);
        if (write->accepted)
            last = write;
    }
}
