/* Runs the checkers over a history. */
#include "chaos/checker/checker.h"

static const struct {
    void (*run)(struct analyzer *analyzer);
    bool safety;
    const char *title;
    const char *skip_reason;
} checkers[CHECKER_COUNT] = {
    [CHECKER_MUTEX] = {check_mutex, true, "A key has one owner at a time", "no lock was acquired"},
    [CHECKER_CRITICAL_SECTION] = {check_critical_section, true,
                                  "Owners never meet in the critical section",
                                  "no worker entered the critical section"},
    [CHECKER_VALIDITY] = {check_validity, true, "Keys last as long as the client claims",
                          "no lock was acquired"},
    [CHECKER_FENCING_ORDER] = {check_fencing_order, true, "Fencing tokens are unique and increase",
                               "no fencing tokens were issued"},
    [CHECKER_FENCED_WRITES] = {check_fenced_writes, true,
                               "Fencing rejects only the earlier owner's writes",
                               "no write carried a fencing token"},
    [CHECKER_ORPHANS] = {check_orphans, false, "Abandoned keys expire within their TTL",
                         "the nodes were not sampled"},
    [CHECKER_DEADLINE] = {check_deadline, false, "Calls return within their timeouts",
                          "no calls were made"},
    [CHECKER_RECOVERY] = {check_recovery, false, "Locks are available after the faults end",
                          "the run has no recovery phase with probes"},
    [CHECKER_ERRORS] = {check_errors, false, "The client reports each node's error",
                        "the scenario expects no node errors"},
    [CHECKER_LEAKS] = {check_leaks, false, "Descriptors, threads and memory do not leak",
                       "no process was measured twice"},
};

int checker_find(const char *name)
{
    for (enum checker_id id = 0; id < CHECKER_COUNT; id++)
        if (strcmp(name, checker_name(id)) == 0)
            return (int)id;
    return -1;
}

static void run_checker(struct analyzer *analyzer, enum checker_id id)
{
    struct model *model = &analyzer->model;
    struct checker *checker = &analyzer->analysis.checkers[id];
    size_t metric_count = analyzer->metrics.count;

    *checker = (struct checker){
        .name = checker_name(id),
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
