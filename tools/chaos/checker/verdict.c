/*
 * Evaluates the expectations and reduces all findings to one verdict.
 *
 * A client that gets no CPU time misses deadlines through no fault of its own. A failure that the
 * recorded stalls of the machine can explain is therefore inconclusive. A safety violation never
 * is.
 */
#include <math.h>

#include "chaos/checker/checker.h"
#include "chaos/checker/metrics.h"

/* Stalls for more than this fraction of a run distort its availability and latency. */
#define OVERLOAD_FRACTION 0.05
/* A request and its reply pass through about this many threads, and each of them can stall. */
#define HOPS_PER_REQUEST 10

/* The kinds of findings, in order of precedence. */
enum severity {
    NO_FINDING,
    EXPLAINED_BY_STALLS,
    FAILURE,
    INVALID_RUN,
    SAFETY_VIOLATION
};

static const struct comparison {
    const char *op, *phrase;
    bool below, equal, above;
} comparisons[] = {
    {"eq", "", .equal = true},
    {"ne", "other than ", .below = true, .above = true},
    {"ge", "at least ", .equal = true, .above = true},
    {"le", "at most ", .below = true, .equal = true},
    {"gt", "more than ", .above = true},
    {"lt", "less than ", .below = true},
};

struct findings {
    enum severity severity; /* The highest so far. */
    const char *reason;     /* The first with that severity. */
    size_t count;

    int64_t longest_stall_ns;
    bool long_stall; /* It was long enough to make a request time out or a lock expire. */
};

const char *verdict_name(enum verdict verdict)
{
    static const char *const names[] = {
        [VERDICT_PASS] = "pass",
        [VERDICT_UNSAFE] = "unsafe",
        [VERDICT_INCONCLUSIVE] = "inconclusive",
        [VERDICT_FAIL] = "fail",
    };

    return names[verdict];
}

static double measure_fraction(const struct model *model, int64_t begin_ns, int64_t end_ns)
{
    return to_ms(model_stalled_ns(model, "", begin_ns, end_ns)) / to_ms(end_ns - begin_ns + 1);
}

static void measure_stalls(const struct model *model, struct findings *findings)
{
    int64_t time_limit_ns = MIN(model->node_timeout_ms, model->ttl_ms) * MS;

    TABLE_FOREACH (stall, model->stalls)
        if (stall->worker[0] == '\0')
            findings->longest_stall_ns =
                MAX(findings->longest_stall_ns, stall->end_ns - stall->begin_ns);
    findings->long_stall = findings->longest_stall_ns > time_limit_ns / HOPS_PER_REQUEST;
}

static void add_finding(struct findings *findings, enum severity severity, bool explained,
                        const char *reason)
{
    if (explained)
        severity = EXPLAINED_BY_STALLS;
    if (severity > findings->severity) {
        findings->severity = severity;
        findings->reason = reason;
        findings->count = 0;
    }
    findings->count += severity == findings->severity;
}

/* Look up an operator that the parser has validated. */
static const struct comparison *find_comparison(const char *op)
{
    const struct comparison *comparison = comparisons;

    while (strcmp(comparison->op, op) != 0)
        comparison++;
    return comparison;
}

static const char *format_phase(struct model *model, const char *phase)
{
    return phase[0] != '\0' ? model_format(model, "in phase \"%s\", ", phase) : "";
}

static const char *format_value(struct model *model, const struct metric_info *info, double value)
{
    return model_format(model, "%.6g%s", round(value * (info->unit[0] == '%' ? 1000 : 10)) / 10,
                        info->unit);
}

static void evaluate_metric(struct analyzer *analyzer, struct expectation *expectation)
{
    struct model *model = &analyzer->model;
    const struct comparison *comparison = find_comparison(expectation->op);
    const struct metric_info *info = metric_find(expectation->metric);
    const char *wildcard = strchr(info->pattern, '*');
    const double *actual =
        analysis_metric(&analyzer->analysis, expectation->metric, expectation->phase);

    if (actual != NULL && *actual < expectation->value)
        expectation->met = comparison->below;
    else if (actual != NULL)
        expectation->met = *actual > expectation->value ? comparison->above : comparison->equal;
    expectation->text = model_format(
        model, "%sthe %s%s was %s, %s must be %s%s", format_phase(model, expectation->phase),
        info->meaning, wildcard != NULL ? expectation->metric + (wildcard - info->pattern) : "",
        actual != NULL ? format_value(model, info, *actual) : "not measured",
        expectation->met ? "and" : "but", comparison->phrase,
        format_value(model, info, expectation->value));
}

static void expect_violation(struct analyzer *analyzer, const struct declaration *declaration)
{
    struct model *model = &analyzer->model;
    struct checker *checker = &analyzer->analysis.checkers[declaration->checker];
    bool met = declaration->matches > 0;

    checker->expected = true;
    *TABLE_ADD(model->expectations) = (struct expectation){
        .metric = "",
        .phase = declaration->phase,
        .met = met,
        .text = model_format(model, "%sthe %s checker %s the expected violation%s%s",
                             format_phase(model, declaration->phase), checker->name,
                             met ? "found" : "did not find", checker->ran ? "" : ", because ",
                             checker->ran ? "" : checker->note),
    };
}

/* Return why the history is not that of a complete run, or NULL. */
static const char *find_history_problem(struct model *model)
{
    if (model->harness_error != NULL)
        return model_format(model, "the run was aborted: %s", model->harness_error);
    if (model->truncated)
        return model_format(model, "the history is truncated in line %zu", model->records + 1);
    if (!model->ended)
        return "the run was interrupted";
    if ((int64_t)model->records != model->highest_record + 1)
        return model_format(model, "the history has %zu records, but %" PRId64 " were written",
                            model->records, model->highest_record + 1);
    return NULL;
}

/* Return why the run tested nothing, or NULL. A failed step cuts the run short, so what is missing
 * after it is a consequence and not a problem. */
static const char *find_run_problem(struct model *model, const struct expectation *failed_step)
{
    TABLE_FOREACH (fault, model->faults)
        if (!fault->verified && (failed_step == NULL || fault->end_ns < failed_step->t))
            return model_format(model, "fault %" PRId64 " (%s) did not take effect", fault->number,
                                fault->action);
    if (failed_step != NULL)
        return NULL;
    TABLE_FOREACH (hold, model->holds)
        if (hold->lease.deadline_ns > hold->lease.acquired_ns)
            return NULL;
    return model->holds.count == 0 ? "no lock was acquired during the run"
                                   : "every lock had expired when its acquire returned";
}

/* Return the highest share of stalls in the run or in one of the phases with this name. */
static double find_stalled_fraction(const struct model *model, const char *name)
{
    double fraction = measure_fraction(model, model->begin_ns, model->end_ns);

    TABLE_FOREACH (phase, model->phases)
        if (phase->name == name)
            fraction = fmax(fraction, measure_fraction(model, phase->begin_ns, phase->end_ns));
    return fraction;
}

static bool stalls_explain(const struct analyzer *analyzer, const struct findings *findings,
                           const struct expectation *expectation)
{
    const struct metric_info *info = metric_find(expectation->metric);
    const double *actual =
        analysis_metric(&analyzer->analysis, expectation->metric, expectation->phase);
    double fraction = find_stalled_fraction(&analyzer->model, expectation->phase);

    if (info == NULL || !info->needs_speed)
        return findings->long_stall && !expectation->any_speed;
    /* Unless it makes requests time out, a stall costs only the probes around it. */
    if (info->unit[0] == '%' && actual != NULL &&
        findings->longest_stall_ns < analyzer->model.node_timeout_ms * MS &&
        expectation->value - *actual > HOPS_PER_REQUEST * fraction)
        return false;
    return findings->long_stall || fraction > OVERLOAD_FRACTION;
}

static void add_expectation_findings(struct analyzer *analyzer, struct findings *findings)
{
    struct model *model = &analyzer->model;
    const struct expectation *failed_step = NULL;
    const char *problem;

    TABLE_FOREACH (expectation, model->expectations)
        if (!expectation->met && expectation->t != 0 && failed_step == NULL)
            failed_step = expectation;
    problem = find_run_problem(model, failed_step);
    if (problem != NULL)
        add_finding(findings, INVALID_RUN, findings->long_stall, problem);
    TABLE_FOREACH (expectation, model->expectations)
        if (!expectation->met && (failed_step == NULL || expectation->t != 0))
            add_finding(findings, expectation->precondition ? INVALID_RUN : FAILURE,
                        stalls_explain(analyzer, findings, expectation), expectation->text);
}

/* Add one finding for each checker with undeclared violations. */
static void add_violation_findings(struct analyzer *analyzer, struct findings *findings)
{
    const struct checker *previous = NULL;

    TABLE_FOREACH (violation, analyzer->violations) {
        const struct checker *checker = &analyzer->analysis.checkers[violation->checker];
        /* A machine stall can mislead only these two. The rest allow for it or ignore time. */
        bool needs_speed =
            violation->checker == CHECKER_RECOVERY || violation->checker == CHECKER_ERRORS;

        if (violation->declared || checker == previous)
            continue;
        previous = checker;
        add_finding(findings, checker->safety ? SAFETY_VIOLATION : FAILURE,
                    needs_speed && findings->long_stall,
                    model_format(&analyzer->model, "%s: %s", checker->name, violation->text));
    }
}

void decide_verdict(struct analyzer *analyzer)
{
    static const enum verdict verdicts[] = {
        [NO_FINDING] = VERDICT_PASS,
        [EXPLAINED_BY_STALLS] = VERDICT_INCONCLUSIVE,
        [FAILURE] = VERDICT_FAIL,
        [INVALID_RUN] = VERDICT_INCONCLUSIVE,
        [SAFETY_VIOLATION] = VERDICT_UNSAFE,
    };
    struct analysis *analysis = &analyzer->analysis;
    struct model *model = &analyzer->model;
    struct findings findings = {.reason = ""};
    const char *problem = find_history_problem(model);

    TABLE_FOREACH (expectation, model->expectations)
        if (expectation->metric[0] != '\0')
            evaluate_metric(analyzer, expectation);
    TABLE_FOREACH (declaration, model->declarations)
        if (declaration->expected)
            expect_violation(analyzer, declaration);
    analysis->expectations = model->expectations.rows;
    analysis->expectation_count = model->expectations.count;

    measure_stalls(model, &findings);
    if (problem != NULL)
        add_finding(&findings, INVALID_RUN, false, problem);
    else
        add_expectation_findings(analyzer, &findings);
    add_violation_findings(analyzer, &findings);

    analysis->verdict = verdicts[findings.severity];
    analysis->stalled = findings.severity == EXPLAINED_BY_STALLS;
    analysis->reason = findings.reason;
    if (findings.count > 1)
        analysis->reason =
            model_format(model, "%s (and %zu more)", findings.reason, findings.count - 1);
    if (analysis->stalled)
        analysis->reason = model_format(
            model,
            "the machine stalled for %.0f%% of the run and up to %.0f ms at a time, which can "
            "explain this: %s. Repeat the run with less load",
            100 * find_stalled_fraction(model, ""), to_ms(findings.longest_stall_ns),
            analysis->reason);
}
