/*
 * Evaluates the expectations and reduces all findings to one verdict.
 *
 * If a client or its servers get no CPU time, it misses deadlines through no fault of its own. A
 * failure that fits inside the recorded stalls is therefore inconclusive. A safety violation never
 * is.
 */
#include <math.h>

#include "chaos/checker/checker.h"
#include "chaos/checker/metrics.h"

/* A stall excuses this many times its length, because the observer records only the delays of its
 * own thread, and a request passes through several others. */
#define STALL_WEIGHT 2
/* A call that succeeds has waited for about this many threads in turn. Stalls that are too short to
 * make it fail therefore slow it down by this many times their share. */
#define HOPS_PER_CALL 10

/* The kinds of findings, in order of precedence. */
enum severity {
    NO_FINDING,
    EXPLAINED_BY_STALLS,
    MISSING_EVIDENCE, /* A checker had nothing to check, which casts no doubt on the others. */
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

struct cause {
    const char *text, *remedy;
};

static const struct cause slow_machine = {"the machine stalled", "Repeat the run with less load"};
static const struct cause slow_servers = {"the servers were slow",
                                          "Repeat the run with closer or less busy servers"};

/* The stalls that can explain a failure. */
struct excuse {
    const struct cause *cause; /* NULL if there are none. */
    const char *duration;
};

static const struct excuse no_excuse = {0};

struct findings {
    enum severity severity;    /* The highest so far. */
    const char *reason;        /* The first with that severity. */
    const struct cause *cause; /* Of its excuse, or NULL. */
    size_t count;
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

static void add_finding(struct model *model, struct findings *findings, enum severity severity,
                        struct excuse excuse, const char *reason)
{
    if (excuse.cause != NULL) {
        severity = EXPLAINED_BY_STALLS;
        reason = model_format(model, "%s for %s, which can explain this: %s", excuse.cause->text,
                              excuse.duration, reason);
    }
    if (severity > findings->severity) {
        findings->severity = severity;
        findings->reason = reason;
        findings->cause = excuse.cause;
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

/* Withdraw the pass of a metric that is so close to its limit that the probes cannot tell. */
static void require_resolution(struct model *model, struct expectation *expectation, double actual)
{
    double resolution = find_probe_resolution(model, expectation->metric, expectation->phase);

    if (fabs(actual - expectation->value) >= resolution)
        return;
    expectation->met = false;
    expectation->unresolved = true;
    expectation->text = model_format(
        model,
        "%s, but the probes measure it only to within %s. Leave that much room in the limit, or "
        "lower workload.probe_interval",
        expectation->text, format_value(model, metric_find(expectation->metric), resolution));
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
    if (actual != NULL && expectation->met)
        require_resolution(model, expectation, *actual);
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

static bool has_probed(const struct model *model, unsigned worker)
{
    TABLE_FOREACH (probe, model->probes)
        if (probe->worker == worker)
            return true;
    return false;
}

static bool acquired_before(const struct model *model, unsigned worker, int64_t t)
{
    TABLE_FOREACH (hold, model->holds)
        if (hold->lease.worker == worker && hold->lease.acquired_ns < t)
            return true;
    return false;
}

/* Return the name of a prober that acquired no lock before the first fault, or NULL. Locking did
 * not work for it anyway, so a later failure says nothing about how the client handles faults. */
static const char *find_prober_without_baseline(const struct model *model)
{
    int64_t first_fault_ns = NEVER;

    TABLE_FOREACH (fault, model->faults)
        first_fault_ns = MIN(first_fault_ns, fault->begin_ns);
    if (first_fault_ns == NEVER)
        return NULL;
    for (unsigned i = 0; i < model->workers.count; i++)
        if (has_probed(model, i) && !acquired_before(model, i, first_fault_ns))
            return model_worker_name(model, i);
    return NULL;
}

/* ---- Excuses ---- */

/* Return what caused most of `stalled_ns`. The time in which both were slow is part of
 * `machine_ns`, because a stalled machine also delays the observer's reads of the servers. */
static const struct cause *find_cause(int64_t machine_ns, int64_t stalled_ns)
{
    return machine_ns >= stalled_ns - machine_ns ? &slow_machine : &slow_servers;
}

static const struct cause *find_cause_in_run(const struct model *model)
{
    return find_cause(model_stalled_ns(model, "", model->begin_ns, model->end_ns),
                      model_stalled_ns(model, any_server, model->begin_ns, model->end_ns));
}

/* Look for stalls that account for `lost_ns` within one period of `length_ns` between two times. */
static struct excuse excuse_delay(struct model *model, int64_t lost_ns, int64_t length_ns,
                                  int64_t from_ns, int64_t to_ns)
{
    int64_t stalled_ns = model_most_stalled_ns(model, any_server, length_ns, from_ns, to_ns);
    int64_t machine_ns = model_most_stalled_ns(model, "", length_ns, from_ns, to_ns);

    if (stalled_ns == 0 || stalled_ns * STALL_WEIGHT < lost_ns)
        return no_excuse;
    return (struct excuse){
        find_cause(machine_ns, stalled_ns),
        model_format(model, "%.0f of %.0f ms", to_ms(stalled_ns), to_ms(length_ns))};
}

/* Do the same in the phases with this name, or in the whole run if it is "". */
static struct excuse excuse_delay_in_phase(struct model *model, int64_t lost_ns, int64_t length_ns,
                                           const char *name)
{
    struct excuse excuse = no_excuse;

    if (name[0] == '\0')
        return excuse_delay(model, lost_ns, length_ns, model->begin_ns, model->end_ns);
    TABLE_FOREACH (phase, model->phases)
        if (excuse.cause == NULL && phase->name == name)
            excuse = excuse_delay(model, lost_ns, length_ns, phase->begin_ns, phase->end_ns);
    return excuse;
}

/* Look for stalls that account for shares, from 0 to 1, of a phase or of the whole run: one that
 * was lost to failures, and one that was lost to calls that succeeded slowly. */
static struct excuse excuse_share(struct model *model, double failed, double slow, const char *name)
{
    double needed = failed / STALL_WEIGHT + slow / HOPS_PER_CALL;
    int64_t stalled_ns = 0, machine_ns = 0, total_ns = 0;

    if (name[0] == '\0') {
        stalled_ns = model_stalled_ns(model, any_server, model->begin_ns, model->end_ns);
        machine_ns = model_stalled_ns(model, "", model->begin_ns, model->end_ns);
        total_ns = model->end_ns - model->begin_ns;
    }
    TABLE_FOREACH (phase, model->phases) {
        if (name[0] != '\0' && phase->name == name) {
            stalled_ns += model_stalled_ns(model, any_server, phase->begin_ns, phase->end_ns);
            machine_ns += model_stalled_ns(model, "", phase->begin_ns, phase->end_ns);
            total_ns += phase->end_ns - phase->begin_ns;
        }
    }
    if (stalled_ns == 0 || to_ms(stalled_ns) < needed * to_ms(total_ns))
        return no_excuse;
    return (struct excuse){find_cause(machine_ns, stalled_ns),
                           model_format(model, "%.0f%% of the %s",
                                        100 * to_ms(stalled_ns) / to_ms(total_ns),
                                        name[0] == '\0' ? "run" : "phase")};
}

static struct excuse excuse_expectation(struct analyzer *analyzer,
                                        const struct expectation *expectation)
{
    struct model *model = &analyzer->model;
    const char *phase = expectation->phase;
    const struct metric_info *info = metric_find(expectation->metric);
    const double *actual = analysis_metric(&analyzer->analysis, expectation->metric, phase);
    int64_t request_ns = MIN(model->node_timeout_ms, model->ttl_ms) * MS;
    double miss;

    if (expectation->t != 0) /* a step */
        return excuse_delay(model, expectation->limit_ms * MS, expectation->limit_ms * MS,
                            expectation->since_ns, expectation->t);
    if (info == NULL || info->kind == METRIC_OUTCOME)
        return excuse_delay_in_phase(model, request_ns, request_ns, phase);
    if (actual == NULL || (*actual == 0 && info->unit[0] != '%'))
        return excuse_share(model, 1, 0, phase);

    miss = *actual - expectation->value;
    if (info->kind == METRIC_INCIDENTS && miss >= 0) {
        double run_ms = to_ms(model->end_ns - model->begin_ns);

        if (strcmp(info->unit, " ms") != 0)
            return excuse_delay_in_phase(model, request_ns, request_ns, phase);
        /* The limits keep any value in a history from overflowing. */
        return excuse_delay_in_phase(model, llround(fmin(miss, 2 * run_ms) * MS),
                                     llround(fmax(0, fmin(*actual, run_ms)) * MS), phase);
    }
    if (info->unit[0] == '%') {
        const double *slow = analysis_metric(&analyzer->analysis, "probe.slow", phase);
        double slow_miss = fmin(fabs(miss), slow != NULL ? *slow : 0);

        return excuse_share(model, fabs(miss) - slow_miss, slow_miss, phase);
    }
    return excuse_share(model, 0, fabs(miss) / fmax(fabs(*actual), fabs(expectation->value)),
                        phase);
}

/* The checkers "recovery" and "errors" wait for a whole phase in vain. The others allow for
 * stalls, supply their own excuse or ignore time. */
static struct excuse excuse_violation(struct model *model, const struct violation *violation)
{
    if (violation->excuse != NULL)
        return (struct excuse){&slow_servers, violation->excuse};
    if (violation->checker != CHECKER_RECOVERY && violation->checker != CHECKER_ERRORS)
        return no_excuse;
    TABLE_FOREACH (phase, model->phases)
        if (phase->begin_ns <= violation->t && violation->t < phase->end_ns)
            return excuse_share(model, 1, 0, phase->name);
    return no_excuse;
}

/* ---- The verdict ---- */

/* Return true if the expectation asks for the damage of a negative control that ran with other
 * settings than its own. The damage may be impossible then, as when a lock expires before the
 * fault. It is stated as an expected violation or as the minimum of a metric, never as a step. */
static bool needs_own_settings(const struct model *model, const struct expectation *expectation)
{
    if (model->overridden[0] == '\0' || expectation->t != 0)
        return false;
    if (expectation->metric[0] == '\0')
        return true;
    return model->control && find_comparison(expectation->op)->above;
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
        add_finding(model, findings, INVALID_RUN, no_excuse, problem);
    TABLE_FOREACH (expectation, model->expectations) {
        bool is_step = expectation->t != 0;
        enum severity severity = FAILURE;
        const char *reason = expectation->text;

        if (expectation->met || (failed_step != NULL && !is_step))
            continue;
        if (expectation->unresolved) {
            add_finding(model, findings, MISSING_EVIDENCE, no_excuse, reason);
            continue;
        }
        if (needs_own_settings(model, expectation)) {
            severity = MISSING_EVIDENCE;
            reason = model_format(model, "this negative control may need its own %s: %s",
                                  model->overridden, reason);
        }
        if (expectation->precondition)
            severity = is_step ? INVALID_RUN : MISSING_EVIDENCE;
        add_finding(model, findings, severity, excuse_expectation(analyzer, expectation), reason);
    }
}

/* Add the undeclared violations of each checker, up to the first that has no excuse. */
static void add_violation_findings(struct analyzer *analyzer, struct findings *findings)
{
    struct model *model = &analyzer->model;
    const struct checker *failed = NULL;

    TABLE_FOREACH (violation, analyzer->violations) {
        const struct checker *checker = &analyzer->analysis.checkers[violation->checker];
        struct excuse excuse;

        if (violation->declared || checker == failed)
            continue;
        excuse = excuse_violation(model, violation);
        if (excuse.cause == NULL)
            failed = checker;
        add_finding(model, findings, checker->safety ? SAFETY_VIOLATION : FAILURE, excuse,
                    model_format(model, "%s: %s", checker->name, violation->text));
    }
}

void decide_verdict(struct analyzer *analyzer)
{
    static const enum verdict verdicts[] = {
        [NO_FINDING] = VERDICT_PASS,
        [EXPLAINED_BY_STALLS] = VERDICT_INCONCLUSIVE,
        [MISSING_EVIDENCE] = VERDICT_INCONCLUSIVE,
        [FAILURE] = VERDICT_FAIL,
        [INVALID_RUN] = VERDICT_INCONCLUSIVE,
        [SAFETY_VIOLATION] = VERDICT_UNSAFE,
    };
    struct analysis *analysis = &analyzer->analysis;
    struct model *model = &analyzer->model;
    struct findings findings = {.reason = ""};
    const char *problem = find_history_problem(model);
    const char *prober = find_prober_without_baseline(model);

    TABLE_FOREACH (expectation, model->expectations)
        if (expectation->metric[0] != '\0')
            evaluate_metric(analyzer, expectation);
    TABLE_FOREACH (declaration, model->declarations)
        if (declaration->expected)
            expect_violation(analyzer, declaration);
    analysis->expectations = model->expectations.rows;
    analysis->expectation_count = model->expectations.count;

    if (problem != NULL)
        add_finding(model, &findings, INVALID_RUN, no_excuse, problem);
    else
        add_expectation_findings(analyzer, &findings);
    add_violation_findings(analyzer, &findings);
    if (findings.severity == FAILURE && prober != NULL)
        add_finding(model, &findings, INVALID_RUN, no_excuse,
                    model_format(model,
                                 "%s acquired no lock before the first fault, so this proves "
                                 "nothing: %s. %s",
                                 prober, findings.reason, find_cause_in_run(model)->remedy));

    analysis->verdict = verdicts[findings.severity];
    analysis->stalled = findings.severity == EXPLAINED_BY_STALLS;
    analysis->reason = findings.reason;
    if (findings.count > 1)
        analysis->reason =
            model_format(model, "%s (and %zu more)", findings.reason, findings.count - 1);
    if (findings.cause != NULL)
        analysis->reason = model_format(model, "%s. %s", analysis->reason, findings.cause->remedy);
}
