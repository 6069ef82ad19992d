/* Evaluates the expectations and reduces all findings to one verdict. */
#include "chaos/checker/checker.h"

/* A machine that stalls for more than this fraction of a run distorts its measurements. */
#define OVERLOAD_FRACTION 0.05

static const struct {
    const char *name;
    int severity;
} verdicts[] = {
    [VERDICT_PASS] = {"pass", 0},
    [VERDICT_FAIL] = {"fail", 1},
    [VERDICT_INCONCLUSIVE] = {"inconclusive", 2},
    [VERDICT_UNSAFE] = {"unsafe", 3},
};

static const struct comparison {
    const char *op, *phrase;
    bool below, equal, above;
} comparisons[] = {
    {"eq", "", .equal = true},
    {"ne", "not ", .below = true, .above = true},
    {"ge", "at least ", .equal = true, .above = true},
    {"le", "at most ", .below = true, .equal = true},
    {"gt", "more than ", .above = true},
    {"lt", "less than ", .below = true},
};

/* The most severe verdict so far, its first reason and the number of reasons. */
struct findings {
    enum verdict verdict;
    const char *reason;
    size_t count;
};

const char *verdict_name(enum verdict verdict)
{
    return verdicts[verdict].name;
}

static void add_finding(struct findings *findings, enum verdict verdict, const char *reason)
{
    if (verdicts[verdict].severity > verdicts[findings->verdict].severity)
        *findings = (struct findings){verdict, reason, 1};
    else if (verdict == findings->verdict)
        findings->count++;
}

/* Look up an operator that the parser has validated. */
static const struct comparison *find_comparison(const char *op)
{
    const struct comparison *comparison = comparisons;

    while (strcmp(comparison->op, op) != 0)
        comparison++;
    return comparison;
}

static void set_actual(struct expectation *expectation, double actual)
{
    const struct comparison *comparison = find_comparison(expectation->op);

    expectation->known = true;
    expectation->actual = actual;
    if (actual < expectation->value)
        expectation->met = comparison->below;
    else
        expectation->met = actual > expectation->value ? comparison->above : comparison->equal;
}

static void evaluate_expectation(const struct analyzer *analyzer, struct expectation *expectation)
{
    const double *actual =
        analysis_metric(&analyzer->analysis, expectation->metric, expectation->phase);

    if (actual != NULL)
        set_actual(expectation, *actual);
    /* A repeated measurement must meet the expectation every time. */
    TABLE_FOREACH (measure, analyzer->model.measures)
        if (expectation->met && measure->name == expectation->metric &&
            strcmp(measure->phase, expectation->phase) == 0)
            set_actual(expectation, measure->value);
}

static void expect_violation(struct analyzer *analyzer, const struct declaration *declaration)
{
    struct checker *checker = &analyzer->analysis.checkers[declaration->checker];
    struct expectation expectation = {
        .metric = model_format(&analyzer->model, "%s.violations", checker->name),
        .phase = declaration->phase,
        .op = "ge",
        .value = 1,
        .text = checker->ran ? declaration->text : checker->note,
    };

    checker->expected = true;
    if (checker->ran)
        set_actual(&expectation, (double)declaration->matches);
    *TABLE_ADD(analyzer->model.expectations) = expectation;
}

static const char *describe_unmet(struct model *model, const struct expectation *expectation)
{
    const char *actual = expectation->known ? model_format(model, "is %.6g", expectation->actual)
                                            : "was not measured";

    return model_format(model, "%s %s%s%s, expected %s%.6g%s%s", expectation->metric, actual,
                        expectation->phase[0] != '\0' ? " in phase " : "", expectation->phase,
                        find_comparison(expectation->op)->phrase, expectation->value,
                        expectation->text[0] != '\0' ? ": " : "", expectation->text);
}

/* Return why the run cannot support a verdict, or NULL. */
static const char *find_run_problem(struct model *model)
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
    TABLE_FOREACH (fault, model->faults)
        if (!fault->verified)
            return model_format(model, "fault %" PRId64 " (%s) did not take effect", fault->number,
                                fault->action);
    TABLE_FOREACH (hold, model->holds)
        if (hold->lease.deadline_ns > hold->lease.acquired_ns)
            return NULL;
    return model->holds.count == 0 ? "no lock was acquired during the run"
                                   : "every lock had expired when its acquire returned";
}

/* Add one finding for each checker with undeclared violations. */
static void add_violation_findings(struct analyzer *analyzer, struct findings *findings)
{
    const struct checker *previous = NULL;

    TABLE_FOREACH (violation, analyzer->violations) {
        const struct checker *checker = &analyzer->analysis.checkers[violation->checker];

        if (violation->declared || checker == previous)
            continue;
        previous = checker;
        add_finding(findings, checker->safety ? VERDICT_UNSAFE : VERDICT_FAIL,
                    model_format(&analyzer->model, "%s: %s", checker->name, violation->text));
    }
}

static const char *append_overload_hint(struct model *model, const char *reason)
{
    double run_ms = to_ms(model->end_ns - model->begin_ns);
    double stalled_ms = to_ms(model_stalled_ns(model, "", model->begin_ns, model->end_ns));

    if (stalled_ms <= OVERLOAD_FRACTION * run_ms)
        return reason;
    return model_format(model,
                        "%s. The machine stalled for %.0f%% of the run; repeat it with less load",
                        reason, 100 * stalled_ms / run_ms);
}

void decide_verdict(struct analyzer *analyzer)
{
    struct analysis *analysis = &analyzer->analysis;
    struct model *model = &analyzer->model;
    struct findings findings = {VERDICT_PASS, "", 0};
    const char *problem = find_run_problem(model);

    TABLE_FOREACH (expectation, model->expectations)
        evaluate_expectation(analyzer, expectation);
    TABLE_FOREACH (declaration, model->declarations)
        if (declaration->expected)
            expect_violation(analyzer, declaration);
    analysis->expectations = model->expectations.rows;
    analysis->expectation_count = model->expectations.count;

    if (problem != NULL)
        add_finding(&findings, VERDICT_INCONCLUSIVE, problem);
    add_violation_findings(analyzer, &findings);
    TABLE_FOREACH (expectation, model->expectations)
        if (!expectation->met)
            add_finding(&findings, expectation->precondition ? VERDICT_INCONCLUSIVE : VERDICT_FAIL,
                        describe_unmet(model, expectation));
    analysis->verdict = findings.verdict;
    analysis->reason = findings.reason;
    if (findings.count > 1)
        analysis->reason =
            model_format(model, "%s (and %zu more)", findings.reason, findings.count - 1);
    if (findings.verdict == VERDICT_FAIL || findings.verdict == VERDICT_INCONCLUSIVE)
        analysis->reason = append_overload_hint(model, analysis->reason);
}
