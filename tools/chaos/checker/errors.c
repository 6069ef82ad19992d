/* Checks that the client reports the node errors that the scenario's faults must cause. */
#include "chaos/checker/checker.h"

static bool was_reported(const struct model *model, const struct expected_error *error)
{
    TABLE_FOREACH (call, model->calls) {
        if (!model_in_phase(model, error->phase, call->at.t) &&
            !model_in_phase(model, error->phase, call->result.at.t))
            continue;
        for (size_t i = 0; i < call->result.vote_count; i++) {
            const struct vote *vote = &model->votes.rows[call->result.first_vote + i];

            if (vote->node == error->node && strstr(vote->text, error->text) != NULL)
                return true;
        }
    }
    return false;
}

void check_errors(struct analyzer *analyzer)
{
    if (analyzer->model.external_client) {
        analyzer->checker->note = "external clients do not report errors per node";
        return;
    }
    TABLE_FOREACH (error, analyzer->model.expected_errors) {
        analyzer->checker->checked++;
        if (!was_reported(&analyzer->model, error))
            add_violation(analyzer, (struct evidence){.t = error->t, .record = error->record},
                          "no call reported \"%s\" for node %u%s%s", error->text, error->node,
                          error->phase[0] != '\0' ? " in phase " : "", error->phase);
    }
}
