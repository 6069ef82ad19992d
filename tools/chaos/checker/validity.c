/*
 * Checks that a lease is exclusive for as long as its client claims, even if it is released early.
 *
 * Two rules need only the client's reports: the validity cannot exceed the TTL, and the reported
 * grants must form a quorum. The third rule uses the samples taken between the client's last claim
 * and the end of the lease. They give an upper bound on the life of the key on each node. A node
 * without such a sample is assumed to keep the key, so missing evidence never causes a violation.
 *
 * A node that was restarted or flushed is also assumed to keep the key, because clients may refuse
 * to count its vote. If they do count it, the mutex checker reports the resulting overlap.
 */
#include "chaos/checker/checker.h"
#include "common/stats.h"

/* Redis and the client protocol round times to milliseconds. */
#define ROUNDING_NS MS
/* A client may delete the keys of a lost lock this long before it reports the loss. */
#define LOSS_REPORT_DELAY_NS (100 * MS)
/* The runner may record a restart or flush this long after it took effect. */
#define NODE_RECORD_DELAY_NS (1000 * MS)

/* Return the nodes that were restarted, flushed or replaced during a lease. */
static uint64_t find_reset_nodes(const struct model *model, const struct lease *lease)
{
    uint64_t nodes = 0;

    TABLE_FOREACH (event, model->node_events)
        if (event->t > lease->invoked_ns && event->t <= lease->end_ns + NODE_RECORD_DELAY_NS &&
            (strcmp(event->state, "up") == 0 || strcmp(event->state, "down") == 0))
            nodes |= NODE_BIT(event->node);
    return nodes;
}

/* Return the nodes that were sampled and never had any lock key. */
static uint64_t find_unused_nodes(const struct model *model)
{
    uint64_t sampled = 0, used = 0;

    TABLE_FOREACH (sample, model->samples) {
        sampled |= NODE_BIT(sample->node);
        if (sample->keys.count > 0)
            used |= NODE_BIT(sample->node);
    }
    return sampled & ~used;
}

/* Return the latest time at which the lease's key can expire, or 0 if the sample lacks the key.
 * The client may have added a prefix. If it reports no value, any value counts as its own. */
static int64_t find_expiry(const struct sample *sample, const struct lease *lease)
{
    int64_t latest_ns = 0;

    TABLE_FOREACH (key, sample->keys) {
        int64_t expiry_ns = key->ttl_ms < 0 ? NEVER : sample->t + key->ttl_ms * MS + ROUNDING_NS;

        if (strstr(key->name, lease->key) != NULL &&
            (lease->owner[0] == '\0' || strcmp(key->owner, lease->owner) == 0))
            latest_ns = MAX(latest_ns, expiry_ns);
    }
    return latest_ns;
}

/* Return true if the client may have deleted its own keys by time t, before the lease's end. */
static bool may_have_given_up(const struct model *model, const struct hold *hold, int64_t t)
{
    const struct lease *lease = &hold->lease;
    const char *worker = model_worker_name(model, lease->worker);

    if (!lease->lost && (lease->end_ns == hold->release_ns || lease->end_ns == lease->deadline_ns))
        return false;
    return lease->end_ns - t - model_stalled_ns(model, worker, t, lease->end_ns) <
           LOSS_REPORT_DELAY_NS;
}

/* Return the time from which other clients could reach a quorum, or INT64_MIN if it is unknown.
 * `first_sample` is the first sample that started after the acquisition. */
static int64_t measure_actual_end(const struct model *model, const struct hold *hold,
                                  size_t first_sample, uint64_t unused_nodes)
{
    const struct lease *lease = &hold->lease;
    uint64_t reset_nodes = find_reset_nodes(model, lease), seen_nodes = 0;
    int64_t first_seen_ns = NEVER, end_ns = INT64_MIN;
    int64_t free_ns[MAX_NODES];

    for (unsigned i = 0; i < MAX_NODES; i++)
        free_ns[i] = NEVER;
    for (size_t i = first_sample;
         i < model->samples.count && model->samples.rows[i].since_ns < lease->end_ns; i++) {
        const struct sample *sample = &model->samples.rows[i];
        int64_t expiry_ns = find_expiry(sample, lease);
        int64_t *node_free_ns = &free_ns[sample->node - 1];

        if (sample->t >= lease->end_ns)
            continue;
        if (expiry_ns != 0) {
            seen_nodes |= NODE_BIT(sample->node);
            first_seen_ns = MIN(first_seen_ns, sample->t);
        }
        if (sample->since_ns < hold->claimed_ns || (reset_nodes & NODE_BIT(sample->node)) != 0)
            continue;
        /* Until the key has been seen somewhere, the observer may not know its name. */
        if (expiry_ns != 0)
            *node_free_ns = expiry_ns;
        else if (sample->since_ns >= first_seen_ns && !may_have_given_up(model, hold, sample->t))
            *node_free_ns = MIN(*node_free_ns, sample->t);
    }
    if (__builtin_popcountll(seen_nodes) >= (int)model->quorum) {
        stats_sort(free_ns, model->nodes);
        end_ns = free_ns[model->quorum - 1];
    } else if (seen_nodes != 0 && model->external_client) {
        /* The client may have a smaller quorum, but no lock outlasts its last key. */
        for (unsigned node = 1; node <= model->nodes; node++)
            if ((unused_nodes & NODE_BIT(node)) == 0)
                end_ns = MAX(end_ns, free_ns[node - 1]);
    }
    return end_ns != NEVER ? end_ns : INT64_MIN;
}

static void check_lease(struct analyzer *analyzer, const struct hold *hold)
{
    const struct model *model = &analyzer->model;
    const struct lease *lease = &hold->lease;
    const struct call_result *result = &hold->acquire->result;
    const char *worker = model_worker_name(model, lease->worker);
    struct evidence evidence = {.t = lease->acquired_ns, .holds = {hold}};
    /* With automatic renewal, the votes may already belong to the next round. */
    bool has_votes = result->vote_count > 0 && !hold->acquire->renew;

    if (hold->max_validity_ns > hold->ttl_ms * MS + ROUNDING_NS) {
        add_violation(analyzer, evidence,
                      "%s claimed %.0f ms of validity for \"%s\" with a TTL of %" PRId64 " ms",
                      worker, to_ms(hold->max_validity_ns), lease->key, hold->ttl_ms);
    } else if (has_votes && result->grants < model->quorum) {
        add_violation(analyzer, evidence, "%s acquired \"%s\" with %u of the %u required grants",
                      worker, lease->key, result->grants, model->quorum);
    } else if (lease->actual_end_ns != INT64_MIN && lease->actual_end_ns < lease->deadline_ns) {
        evidence.t = MIN(lease->actual_end_ns, lease->end_ns);
        add_violation(analyzer, evidence,
                      "%s claimed \"%s\" for %.3f ms longer than its keys last on the nodes",
                      worker, lease->key, to_ms(lease->deadline_ns - lease->actual_end_ns));
    }
}

static void measure_margins(struct analyzer *analyzer, const char *phase)
{
    duration_table margins = {0};

    TABLE_FOREACH (hold, analyzer->model.holds) {
        if (!model_in_phase(&analyzer->model, phase, hold->lease.acquired_ns))
            continue;
        if (hold->lease.actual_end_ns != INT64_MIN)
            *TABLE_ADD(margins) = hold->lease.actual_end_ns - hold->lease.deadline_ns;
    }
    add_metric(analyzer, "validity.locks", phase, (double)margins.count);
    add_percentile(analyzer, "validity.margin_min_ms", phase, &margins, 0);
    add_percentile(analyzer, "validity.margin_p50_ms", phase, &margins, 0.5);
    free(margins.rows);
}

void check_validity(struct analyzer *analyzer)
{
    struct model *model = &analyzer->model;
    uint64_t unused_nodes = find_unused_nodes(model);
    size_t sample = 0, unmeasured = 0;

    TABLE_FOREACH (hold, model->holds) {
        while (sample < model->samples.count &&
               model->samples.rows[sample].since_ns < hold->lease.acquired_ns)
            sample++;
        hold->lease.actual_end_ns = measure_actual_end(model, hold, sample, unused_nodes);
        unmeasured += hold->lease.actual_end_ns == INT64_MIN;
        analyzer->checker->checked++;
        check_lease(analyzer, hold);
    }
    if (unmeasured > 0 && unmeasured == model->holds.count)
        analyzer->checker->note =
            model_format(model, "compared with the TTL only (%s)",
                         model->observer_error != NULL ? model->observer_error
                                                       : "no lock was sampled on enough nodes");
    add_metric(analyzer, "validity.unmeasured", "", (double)unmeasured);
    TABLE_FOREACH (scope, analyzer->scopes)
        measure_margins(analyzer, *scope);
}
