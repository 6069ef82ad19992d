/*
 * Checks that the fencing tokens of a key are unique, and that an acquire gets a larger token than
 * every acquire that returned before it started. Concurrent calls may get theirs in any order.
 */
#include "chaos/checker/checker.h"

/* Order by key, then by descending token, then by acquisition. */
static int compare_tokens(const void *a, const void *b)
{
    const struct lease *x = &(*(const struct hold *const *)a)->lease;
    const struct lease *y = &(*(const struct hold *const *)b)->lease;

    if (x->key != y->key)
        return strcmp(x->key, y->key);
    if (x->fence != y->fence)
        return compare_int64(y->fence, x->fence);
    return compare_int64(x->acquired_ns, y->acquired_ns);
}

static void report_pair(struct analyzer *analyzer, const struct hold *first,
                        const struct hold *second)
{
    add_violation(analyzer,
                  (struct evidence){.t = second->lease.acquired_ns, .holds = {first, second}},
                  "%s got fencing token %" PRId64 " for \"%s\" after %s got %" PRId64,
                  model_worker_name(&analyzer->model, second->lease.worker), second->lease.fence,
                  second->lease.key, model_worker_name(&analyzer->model, first->lease.worker),
                  first->lease.fence);
}

void check_fencing_order(struct analyzer *analyzer)
{
    TABLE(const struct hold *) fenced = {0};
    const struct hold *earliest = NULL; /* Among the key's leases with larger tokens. */

    TABLE_FOREACH (hold, analyzer->model.holds) {
        /* Fencing is optional in the external client protocol. */
        bool required = hold->acquire->fence && !analyzer->model.external_client;

        analyzer->checker->checked += hold->lease.fence > 0 || required;
        if (hold->lease.fence > 0)
            *TABLE_ADD(fenced) = hold;
        else if (required)
            add_violation(analyzer,
                          (struct evidence){.t = hold->lease.acquired_ns, .holds = {hold}},
                          "%s acquired \"%s\" without the requested fencing token",
                          model_worker_name(&analyzer->model, hold->lease.worker), hold->lease.key);
    }
    TABLE_SORT(fenced, compare_tokens);
    for (size_t i = 0; i < fenced.count; i++) {
        const struct hold *hold = fenced.rows[i];

        if (earliest == NULL || earliest->lease.key != hold->lease.key)
            earliest = hold;
        else if (fenced.rows[i - 1]->lease.fence == hold->lease.fence)
            report_pair(analyzer, fenced.rows[i - 1], hold);
        else if (earliest->lease.acquired_ns < hold->lease.invoked_ns)
            report_pair(analyzer, earliest, hold);
        if (hold->lease.acquired_ns < earliest->lease.acquired_ns)
            earliest = hold;
    }
    add_metric(analyzer, "fencing_order.tokens", "", (double)fenced.count);
    free(fenced.rows);
}
