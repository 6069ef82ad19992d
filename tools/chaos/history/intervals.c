/*
 * Sorts the model's rows by time and pairs beginnings with ends. Records arrive from several
 * processes, so the file is not in time order. An open interval ends with the history.
 */
#include <inttypes.h>

#include "chaos/history/model.h"
#include "chaos/scenario/actions.h"

/* Ineligible votes that are at most this far apart belong to one quarantine. */
#define QUARANTINE_GAP_NS (500 * MS)

static int compare_phases(const void *a, const void *b)
{
    const struct phase *x = a, *y = b;

    return compare_int64(x->begin_ns, y->begin_ns);
}

static int compare_probes(const void *a, const void *b)
{
    const struct probe *x = a, *y = b;

    return compare_int64(x->begin_ns, y->begin_ns);
}

static int compare_stalls(const void *a, const void *b)
{
    const struct stall *x = a, *y = b;

    return compare_int64(x->begin_ns, y->begin_ns);
}

static int compare_slow_reads(const void *a, const void *b)
{
    const struct slow_read *x = a, *y = b;

    return compare_int64(x->since_ns, y->since_ns);
}

static int compare_spans(const void *a, const void *b)
{
    const struct span *x = a, *y = b;

    return compare_int64(x->begin_ns, y->begin_ns);
}

static int compare_samples(const void *a, const void *b)
{
    const struct sample *x = a, *y = b;

    return compare_int64(x->since_ns, y->since_ns);
}

/* Attach each result to the last call before it. The calls of one try never overlap. */
static bool pair_calls(struct model *model, char *error, size_t error_size)
{
    struct call *call = NULL;
    size_t next = 0;

    TABLE_SORT(model->calls, compare_origins);
    TABLE_SORT(model->results, compare_origins);
    TABLE_FOREACH (result, model->results) {
        while (next < model->calls.count && compare_origins(&model->calls.rows[next], result) < 0)
            call = &model->calls.rows[next++];
        if (call == NULL || call->at.worker != result->at.worker ||
            call->at.number != result->at.number || call->op != result->op ||
            call->result.at.t != NEVER) {
            (void)snprintf(error, error_size,
                           "record %" PRId64 ": return without a matching invoke",
                           result->at.record);
            return false;
        }
        call->result = *result;
    }
    return true;
}

static void close_phases(struct model *model)
{
    struct phase *phases = model->phases.rows;

    TABLE_SORT(model->phases, compare_phases);
    for (size_t i = 0; i < model->phases.count; i++)
        phases[i].end_ns = i + 1 < model->phases.count ? phases[i + 1].begin_ns : model->end_ns;
}

static void close_faults(struct model *model)
{
    TABLE_FOREACH (fault, model->faults) {
        fault->end_ns = MIN(fault->end_ns, model->end_ns);
        if (strcmp(fault->action, "pause-client") == 0 ||
            strcmp(fault->action, "suspend-client") == 0)
            *TABLE_ADD(model->stalls) =
                (struct stall){fault->worker, fault->begin_ns, fault->end_ns};
    }
}

static bool acts_on_servers(const struct fault *fault)
{
    for (enum action action = 0; action < ACTION_COUNT; action++)
        if (strcmp(actions[action].name, fault->action) == 0)
            return actions[action].kind == KIND_SERVER;
    return false;
}

/* Add a slow read of a node, unless a fault of its server can be the cause. */
static void add_slow_read(struct model *model, unsigned node, int64_t begin_ns, int64_t end_ns)
{
    TABLE_FOREACH (fault, model->faults) {
        /* A fault of a replica lists no node, but the replica may have become the primary. */
        bool on_node = fault->nodes == 0 || (fault->nodes & NODE_BIT(node)) != 0;
        /* The effect of a command such as CLIENT PAUSE outlasts its step. */
        bool ended = fault->end_ns < begin_ns && strcmp(fault->action, "command") != 0;

        if (on_node && fault->begin_ns <= end_ns && !ended && acts_on_servers(fault))
            return;
    }
    *TABLE_ADD(model->slow_reads) = (struct slow_read){node, begin_ns, end_ns};
}

/* Find the periods in which a server got no CPU time. The observer bypasses the proxy and the
 * client, so their delays are not part of its reads. */
static void find_slow_reads(struct model *model)
{
    TABLE_FOREACH (sample, model->samples)
        if (sample->t - sample->since_ns > model->node_timeout_ms * MS / 2)
            add_slow_read(model, sample->node, sample->since_ns, sample->t);
    TABLE_FOREACH (timeout, model->read_timeouts)
        add_slow_read(model, timeout->node, timeout->since_ns, timeout->t);
    TABLE_SORT(model->slow_reads, compare_slow_reads);
}

static bool has_quorum_without(const struct model *model, uint64_t nodes)
{
    return (unsigned)__builtin_popcountll(nodes) + model->quorum <= model->nodes;
}

/* Return the nodes with a fault throughout a period, or none if they leave no quorum anyway. */
static uint64_t find_faulty_minority(const struct model *model, int64_t begin_ns, int64_t end_ns)
{
    uint64_t nodes = 0;

    TABLE_FOREACH (fault, model->faults)
        if (fault->begin_ns <= begin_ns && end_ns <= fault->end_ns)
            nodes |= fault->nodes;
    return has_quorum_without(model, nodes) ? nodes : 0;
}

/* Add the periods in which slow servers cost the quorum. A client must tolerate all others. Each
 * such period lasts from the beginning of a slow read to the end of one that is under way. */
static void add_server_stalls(struct model *model)
{
    int64_t slow_until_ns[MAX_NODES + 1] = {0};

    TABLE_FOREACH (slow, model->slow_reads) {
        int64_t end_ns = slow->since_ns;

        slow_until_ns[slow->node] = MAX(slow_until_ns[slow->node], slow->t);
        for (unsigned node = 1; node <= model->nodes; node++) {
            uint64_t missing = find_faulty_minority(model, slow->since_ns, slow_until_ns[node]);

            for (unsigned other = 1; other <= model->nodes; other++)
                if (slow_until_ns[other] >= slow_until_ns[node])
                    missing |= NODE_BIT(other);
            if (!has_quorum_without(model, missing))
                end_ns = MAX(end_ns, slow_until_ns[node]);
        }
        if (end_ns > slow->since_ns)
            *TABLE_ADD(model->stalls) = (struct stall){any_server, slow->since_ns, end_ns};
    }
}

static void close_probes(struct model *model)
{
    struct probe **last = allocate_array(model->workers.count, sizeof(struct probe *));

    TABLE_SORT(model->probes, compare_probes);
    TABLE_FOREACH (probe, model->probes) {
        if (last[probe->worker] != NULL)
            last[probe->worker]->end_ns = probe->begin_ns;
        last[probe->worker] = probe;
    }
    free(last);
}

/* Remove the probes that a client missed because it had no chance to run. */
static void remove_stalled_probes(struct model *model)
{
    size_t kept = 0;

    TABLE_FOREACH (probe, model->probes) {
        const char *worker = model_worker_name(model, probe->worker);
        int64_t t = probe->begin_ns;

        if (!probe->missed || model_stalled_ns(model, worker, t, t + 1) == 0)
            model->probes.rows[kept++] = *probe;
    }
    model->probes.count = kept;
}

static void add_downtime_spans(struct model *model)
{
    TABLE_FOREACH (event, model->node_events) {
        struct span span = {event->node, event->state, event->t, model->end_ns};

        if (strcmp(event->state, "down") != 0 && strcmp(event->state, "paused") != 0)
            continue;
        TABLE_FOREACH (next, model->node_events)
            if (next->node == event->node && next->t > event->t)
                span.end_ns = MIN(span.end_ns, next->t);
        *TABLE_ADD(model->spans) = span;
    }
}

/* Infer a node's quarantines from the calls that found it ineligible. */
static void add_quarantine_spans(struct model *model, unsigned node)
{
    TABLE(struct span) calls = {0};
    struct span *last = NULL;

    TABLE_FOREACH (call, model->calls) {
        for (size_t i = 0; i < call->result.vote_count; i++) {
            const struct vote *vote = &model->votes.rows[call->result.first_vote + i];

            if (vote->node == node && strcmp(vote->name, "ineligible") == 0)
                *TABLE_ADD(calls) =
                    (struct span){node, "quarantined", call->at.t, call->result.at.t};
        }
    }
    TABLE_SORT(calls, compare_spans);
    TABLE_FOREACH (span, calls) {
        if (last == NULL || span->begin_ns > last->end_ns + QUARANTINE_GAP_NS) {
            last = TABLE_ADD(model->spans);
            *last = *span;
        }
        last->end_ns = MAX(last->end_ns, span->end_ns);
    }
    free(calls.rows);
}

bool model_build_intervals(struct model *model, char *error, size_t error_size)
{
    if (!pair_calls(model, error, error_size))
        return false;
    TABLE_SORT(model->events, compare_origins);
    TABLE_SORT(model->samples, compare_samples);
    close_phases(model);
    close_faults(model);
    find_slow_reads(model);
    add_server_stalls(model);
    TABLE_SORT(model->stalls, compare_stalls);
    close_probes(model);
    remove_stalled_probes(model);
    add_downtime_spans(model);
    for (unsigned node = 1; node <= model->nodes; node++)
        add_quarantine_spans(model, node);
    return true;
}
