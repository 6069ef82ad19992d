/*
 * Checks that every call returns within its wait time and timeouts. Time in which the worker was
 * paused, or in which the observer recorded a stall of the machine, does not count.
 */
#include "chaos/checker/checker.h"

enum {
    CONNECT_TIMEOUT_MS = 1000,
    SLACK_MS = 1500 /* Covers further rounds, and delays too short to be recorded as stalls. */
};

void check_deadline(struct analyzer *analyzer)
{
    const struct model *model = &analyzer->model;
    int64_t grace_ms = CONNECT_TIMEOUT_MS + model->node_timeout_ms + SLACK_MS;
    int64_t worst_ns = INT64_MIN;

    TABLE_FOREACH (call, model->calls) {
        const struct worker_info *worker = &model->workers.rows[call->at.worker];
        bool returned = call->result.at.t != NEVER;
        int64_t end_ns = returned ? call->result.at.t : MIN(worker->exit_ns, model->end_ns);
        int64_t elapsed_ns = end_ns - call->at.t;

        if (!returned && !model->ended)
            continue; /* The result may be in the missing part of the history. */
        analyzer->checker->checked++;
        if (elapsed_ns - call->wait_ms * MS <= MIN(worst_ns, grace_ms * MS))
            continue; /* Searching the stalls for every call would be slow in a long run. */
        elapsed_ns -= model_stalled_ns(model, worker->name, call->at.t, end_ns);
        worst_ns = MAX(worst_ns, elapsed_ns - call->wait_ms * MS);
        if (elapsed_ns > (call->wait_ms + grace_ms) * MS)
            add_violation(analyzer, (struct evidence){.t = call->at.t, .record = call->at.record},
                          "%s of \"%s\" by %s %s %.0f ms (limit %" PRId64 " ms)",
                          call_op_names[call->op], call->key, worker->name,
                          returned ? "took" : "had not returned after", to_ms(elapsed_ns),
                          call->wait_ms + grace_ms);
    }
    add_metric(analyzer, "deadline.worst_ms", "", to_ms(worst_ns));
}
