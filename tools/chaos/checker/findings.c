/* Collects the violations and metrics that the checkers find. */
#include <stdarg.h>

#include "chaos/checker/checker.h"
#include "common/stats.h"

enum {
    MAX_LISTED_VIOLATIONS = 100
};

void add_metric(struct analyzer *analyzer, const char *name, const char *phase, double value)
{
    *TABLE_ADD(analyzer->metrics) =
        (struct metric){model_intern(&analyzer->model, name), phase, value};
}

void add_percentile(struct analyzer *analyzer, const char *name, const char *phase,
                    duration_table *durations, double fraction)
{
    if (durations->count == 0)
        return;
    stats_sort(durations->rows, durations->count);
    add_metric(analyzer, name, phase,
               to_ms(stats_percentile(durations->rows, durations->count, fraction)));
}

static bool phase_covers(const struct model *model, const char *phase,
                         const struct evidence *evidence)
{
    for (int i = 0; i < 2; i++)
        if (evidence->holds[i] != NULL &&
            model_in_phase(model, phase, evidence->holds[i]->lease.acquired_ns))
            return true;
    return model_in_phase(model, phase, evidence->t);
}

/* Count a violation for each declaration that covers it. Returns false if there is none. */
static bool match_declarations(struct model *model, enum checker_id id,
                               const struct evidence *evidence)
{
    bool declared = false;

    TABLE_FOREACH (declaration, model->declarations) {
        if (declaration->checker == id && phase_covers(model, declaration->phase, evidence)) {
            declaration->matches++;
            declared = true;
        }
    }
    return declared;
}

/* Return the first fault with this action that is active at time t, or NULL. */
static const struct fault *find_active_fault(const struct model *model, const char *action,
                                             int64_t t)
{
    TABLE_FOREACH (fault, model->faults)
        if (fault->action == action && fault->begin_ns <= t && t <= fault->end_ns)
            return fault;
    return NULL;
}

static const char *append_active_faults(struct model *model, const char *message, int64_t t)
{
    const char *text = model_format(model, "%s", message);
    const char *separator = ", during ";

    TABLE_FOREACH (fault, model->faults) {
        if (fault == find_active_fault(model, fault->action, t)) {
            text = model_format(model, "%s%s%s", text, separator, fault->action);
            separator = ", ";
        }
    }
    return text;
}

/* Count a violation, and return how many of its kind the checker has found. The verdict reads only
 * the listed ones, so those that are declared or excused must not use up the others' limit. */
static size_t count_violation(struct checker *checker, const struct violation *violation)
{
    checker->found++;
    if (violation->declared)
        return checker->found - checker->undeclared;
    checker->undeclared++;
    if (violation->excuse != NULL)
        return ++checker->excused;
    return checker->undeclared - checker->excused;
}

void add_violation(struct analyzer *analyzer, struct evidence evidence, const char *format, ...)
{
    struct model *model = &analyzer->model;
    struct checker *checker = analyzer->checker;
    enum checker_id id = (enum checker_id)(checker - analyzer->analysis.checkers);
    bool declared = match_declarations(model, id, &evidence);
    struct violation violation = {
        .checker = id, .declared = declared, .t = evidence.t, .excuse = evidence.excuse};
    va_list arguments;
    char *message;

    *TABLE_ADD(analyzer->violation_times) = evidence.t;
    if (count_violation(checker, &violation) > MAX_LISTED_VIOLATIONS)
        return;

    for (int i = 0; i < 2; i++) {
        const struct hold *hold = evidence.holds[i];

        violation.leases[i] = hold != NULL ? hold - model->holds.rows : -1;
        violation.records[i] = hold != NULL ? hold->lease.record : -1;
    }
    if (evidence.record > 0)
        violation.records[evidence.holds[0] != NULL ? 1 : 0] = evidence.record;
    va_start(arguments, format);
    if (vasprintf(&message, format, arguments) < 0)
        message = NULL;
    va_end(arguments);
    violation.text = append_active_faults(model, require_memory(message), evidence.t);
    free(message);
    *TABLE_ADD(analyzer->violations) = violation;
}

static const double *find_metric(const struct analysis *analysis, const char *name,
                                 const char *phase)
{
    /* Search backwards, because a scenario may repeat a measurement. */
    for (size_t i = analysis->metric_count; i > 0; i--) {
        const struct metric *metric = &analysis->metrics[i - 1];

        if (strcmp(metric->name, name) == 0 && strcmp(metric->phase, phase) == 0)
            return &metric->value;
    }
    return NULL;
}

const double *analysis_metric(const struct analysis *analysis, const char *name, const char *phase)
{
    static const double zero = 0;
    const double *value = find_metric(analysis, name, phase);
    bool is_counter = strncmp(name, "rc.", 3) == 0;

    if (value == NULL && is_counter && find_metric(analysis, "acquire.returned", phase) != NULL)
        return &zero;
    return value;
}
