/* Runs the checkers over a history and collects their violations and metrics. */
#include <fnmatch.h>
#include <stdarg.h>

#include "chaos/checker/checker.h"
#include "common/stats.h"

enum {
    MAX_LISTED_VIOLATIONS = 100
};

/* In the order of enum checker_id. */
static const struct {
    const char *name;
    void (*run)(struct analyzer *analyzer);
    bool safety;
    const char *title;
    const char *skip_reason;
} checkers[CHECKER_COUNT] = {
    {"mutex", check_mutex, true, "A key has one owner at a time", "no lock was acquired"},
    {"critical_section", check_critical_section, true, "Owners never meet in the critical section",
     "no worker entered the critical section"},
    {"validity", check_validity, true, "Keys last as long as the client claims",
     "no lock was acquired"},
    {"fencing_order", check_fencing_order, true, "Fencing tokens are unique and increase",
     "no fencing tokens were issued"},
    {"fenced_writes", check_fenced_writes, true, "Fencing rejects only the earlier owner's writes",
     "no write carried a fencing token"},
    {"orphans", check_orphans, false, "Abandoned keys expire within their TTL",
     "the nodes were not sampled"},
    {"deadline", check_deadline, false, "Calls return within their timeouts", "no calls were made"},
    {"recovery", check_recovery, false, "Locks are available after the faults end",
     "the run has no recovery phase with probes"},
    {"errors", check_errors, false, "The client reports each node's error",
     "the scenario expects no node errors"},
    {"leaks", check_leaks, false, "Descriptors, threads and memory do not leak",
     "no process was measured twice"},
};

/* Patterns for all metrics except <checker>.violations. */
static const char *const metric_patterns[] = {"acquire.attempts",
                                              "acquire.handovers",
                                              "acquire.jain",
                                              "acquire.max_ms",
                                              "acquire.ok",
                                              "acquire.p50_ms",
                                              "acquire.p90_ms",
                                              "acquire.p999_ms",
                                              "acquire.p99_ms",
                                              "acquire.per_s",
                                              "acquire.returned",
                                              "acquire.split",
                                              "critical_section.after_expiry",
                                              "critical_section.lost_updates",
                                              "critical_section.overlaps",
                                              "deadline.worst_ms",
                                              "extend.failed",
                                              "extend.ok",
                                              "fault.unverified",
                                              "fencing_order.tokens",
                                              "leaks.fds",
                                              "leaks.rss_kb",
                                              "leaks.threads",
                                              "lost.false",
                                              "lost.true",
                                              "machine.stalled_ms",
                                              "mutex.locks_lost",
                                              "mutex.longest_ms",
                                              "mutex.overlap_ms",
                                              "orphans.excused",
                                              "orphans.late_sets",
                                              "orphans.lingering",
                                              "orphans.lingering_p99_ms",
                                              "probe.availability",
                                              "probe.count",
                                              "probe.high",
                                              "probe.low",
                                              "probe.outage_ms",
                                              "probe.p50_ms",
                                              "probe.p99_ms",
                                              "recovery.worst_ms",
                                              "validity.claimed_min_ms",
                                              "validity.claimed_p50_ms",
                                              "validity.locks",
                                              "validity.margin_min_ms",
                                              "validity.margin_p1_ms",
                                              "validity.margin_p50_ms",
                                              "validity.unmeasured",
                                              "writes.fenced",
                                              "writes.plain",
                                              "writes.stale_accepted",
                                              "writes.stale_rejected",
                                              "rc.?*",
                                              "vote.[1-9]*.?*"};

bool metric_exists(const char *name)
{
    for (size_t i = 0; i < sizeof metric_patterns / sizeof metric_patterns[0]; i++)
        if (fnmatch(metric_patterns[i], name, 0) == 0)
            return true;
    for (int id = 0; id < CHECKER_COUNT; id++) {
        size_t length = strlen(checkers[id].name);

        if (strncmp(name, checkers[id].name, length) == 0 &&
            strcmp(name + length, ".violations") == 0)
            return true;
    }
    return false;
}

const char *checker_name(enum checker_id checker)
{
    return checkers[checker].name;
}

int checker_find(const char *name)
{
    for (int id = 0; id < CHECKER_COUNT; id++)
        if (strcmp(name, checkers[id].name) == 0)
            return id;
    return -1;
}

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

void add_violation(struct analyzer *analyzer, struct evidence evidence, const char *format, ...)
{
    struct model *model = &analyzer->model;
    struct checker *checker = analyzer->checker;
    enum checker_id id = (enum checker_id)(checker - analyzer->analysis.checkers);
    bool declared = match_declarations(model, id, &evidence);
    struct violation violation = {.checker = id, .declared = declared, .t = evidence.t};
    va_list arguments;
    char *message;

    *TABLE_ADD(analyzer->violation_times) = evidence.t;
    checker->found++;
    checker->undeclared += !declared;
    if ((declared ? checker->found - checker->undeclared : checker->undeclared) >
        MAX_LISTED_VIOLATIONS)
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

static void run_checker(struct analyzer *analyzer, enum checker_id id)
{
    struct model *model = &analyzer->model;
    struct checker *checker = &analyzer->analysis.checkers[id];
    size_t metric_count = analyzer->metrics.count;

    *checker = (struct checker){
        .name = checkers[id].name,
        .title = checkers[id].title,
        .note = "",
        .safety = checkers[id].safety,
    };
    analyzer->checker = checker;
    analyzer->violation_times.count = 0;
    checkers[id].run(analyzer);
    checker->ran = checker->checked > 0;
    if (!checker->ran) {
        analyzer->metrics.count = metric_count;
        if (checker->note[0] == '\0')
            checker->note = checkers[id].skip_reason;
        return;
    }
    TABLE_FOREACH (scope, analyzer->scopes) {
        double count = 0;

        TABLE_FOREACH (t, analyzer->violation_times)
            count += model_in_phase(model, *scope, *t);
        add_metric(analyzer, model_format(model, "%s.violations", checker->name), *scope, count);
    }
}

static void add_scope(struct analyzer *analyzer, const char *name)
{
    TABLE_FOREACH (scope, analyzer->scopes)
        if (strcmp(*scope, name) == 0)
            return;
    *TABLE_ADD(analyzer->scopes) = name;
}

static void publish_results(struct analyzer *analyzer)
{
    struct analysis *analysis = &analyzer->analysis;
    const struct model *model = &analyzer->model;

    analysis->run = model->run;
    analysis->begin_ns = model->begin_ns;
    analysis->end_ns = model->end_ns;

    analysis->workers = allocate_array(model->workers.count, sizeof(const char *));
    analysis->roles = allocate_array(model->workers.count, sizeof(const char *));
    TABLE_FOREACH (worker, model->workers) {
        analysis->workers[analysis->worker_count] = worker->name;
        analysis->roles[analysis->worker_count++] = worker->role;
    }
    analysis->leases = allocate_array(model->holds.count, sizeof(struct lease));
    TABLE_FOREACH (hold, model->holds)
        analysis->leases[analysis->lease_count++] = hold->lease;

    analysis->phases = model->phases.rows;
    analysis->phase_count = model->phases.count;
    analysis->faults = model->faults.rows;
    analysis->fault_count = model->faults.count;
    analysis->probes = model->probes.rows;
    analysis->probe_count = model->probes.count;
    analysis->spans = model->spans.rows;
    analysis->span_count = model->spans.count;
    analysis->violations = analyzer->violations.rows;
    analysis->violation_count = analyzer->violations.count;
    analysis->metrics = analyzer->metrics.rows;
    analysis->metric_count = analyzer->metrics.count;
}

struct analysis *analyze_history(const char *path, char *error, size_t error_size)
{
    struct analyzer *analyzer = allocate_array(1, sizeof *analyzer);
    struct model *model = &analyzer->model;

    if (!model_parse(model, path, error, error_size) ||
        !model_build_intervals(model, error, error_size)) {
        analysis_free(&analyzer->analysis);
        return NULL;
    }
    model_build_leases(model);
    add_scope(analyzer, "");
    TABLE_FOREACH (phase, model->phases)
        add_scope(analyzer, phase->name);
    for (enum checker_id id = 0; id < CHECKER_COUNT; id++)
        run_checker(analyzer, id);
    measure_performance(analyzer);
    publish_results(analyzer);
    decide_verdict(analyzer);
    return &analyzer->analysis;
}

void analysis_free(struct analysis *analysis)
{
    struct analyzer *analyzer = (struct analyzer *)analysis;

    if (analysis == NULL)
        return;
    free(analysis->workers);
    free(analysis->roles);
    free(analysis->leases);
    free(analyzer->scopes.rows);
    free(analyzer->violations.rows);
    free(analyzer->metrics.rows);
    free(analyzer->violation_times.rows);
    model_destroy(&analyzer->model);
    free(analyzer);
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
    bool is_counter = strncmp(name, "rc.", 3) == 0 || strncmp(name, "vote.", 5) == 0;

    if (value == NULL && is_counter && find_metric(analysis, "acquire.returned", phase) != NULL)
        return &zero;
    return value;
}
