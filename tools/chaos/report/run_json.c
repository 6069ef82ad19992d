/*
 * Converts the analysis of one run to JSON. Leases and probes are aggregated, so the size of the
 * result does not depend on their number. The history has the individual operations.
 */
#include <math.h>
#include <string.h>

#include "chaos/checker/analysis.h"
#include "chaos/report/document.h"
#include "chaos/report/report.h"

enum {
    MAX_BUCKETS = 120,
    MIN_BUCKET_NS = 250000000,
    TIMELINE_RESOLUTION = 150, /* Gaps shorter than the duration divided by this are not shown. */
    MAX_EXAMPLES = 5           /* Violations listed for each checker. */
};

static void set_text(json_t *object, const char *key, const char *text)
{
    doc_set(object, key, doc_format("%s", text));
}

static void set_count(json_t *object, const char *key, size_t count)
{
    doc_set(object, key, json_integer((json_int_t)count));
}

/* Convert a timestamp to milliseconds since the start of the run. */
static json_t *build_time(const struct analysis *analysis, int64_t t)
{
    return doc_round(((double)t - (double)analysis->begin_ns) / 1e6);
}

/* Append an object with the fields begin_ms and end_ms, and return it. */
static json_t *append_period(json_t *array, const struct analysis *analysis, int64_t begin_ns,
                             int64_t end_ns)
{
    json_t *period = doc_append(array, json_object());

    doc_set(period, "begin_ms", build_time(analysis, begin_ns));
    doc_set(period, "end_ms", build_time(analysis, end_ns));
    return period;
}

/* ---- Results ---- */

static void add_verdict(json_t *run, const struct analysis *analysis)
{
    char names[CHECKER_COUNT * 32] = "";
    size_t length = 0;
    bool control = doc_get_flag(analysis->run, "control");

    for (size_t i = 0; i < CHECKER_COUNT; i++)
        control = control || analysis->checkers[i].expected;
    for (size_t i = 0; i < CHECKER_COUNT && length < sizeof names; i++) {
        const struct checker *checker = &analysis->checkers[i];

        if (checker->found > 0 && checker->expected == control)
            length += (size_t)snprintf(names + length, sizeof names - length, "%s%s",
                                       length > 0 ? ", " : "", checker->name);
    }

    set_text(run, "verdict", verdict_name(analysis->verdict));
    doc_set(run, "stalled", json_boolean(analysis->stalled));
    doc_set(run, "negative_control", json_boolean(control));
    if (analysis->verdict != VERDICT_PASS)
        set_text(run, "outcome", analysis->reason);
    else if (length > 0)
        doc_set(
            run, "outcome",
            doc_format("detected %s violations: %s", control ? "the expected" : "allowed", names));
    else if (control)
        set_text(run, "outcome", "detected the expected damage");
    else if (doc_get_flag(analysis->run, "expects_outage"))
        set_text(run, "outcome", "no violations; an outage was expected");
    else
        set_text(run, "outcome", "no violations");
}

static void add_checkers(json_t *run, const struct analysis *analysis)
{
    json_t *array = doc_set(run, "checkers", json_array());

    for (size_t i = 0; i < CHECKER_COUNT; i++) {
        const struct checker *checker = &analysis->checkers[i];
        json_t *object = doc_append(array, json_object());

        set_text(object, "name", checker->name);
        set_text(object, "title", checker->title);
        set_text(object, "note", checker->note);
        doc_set(object, "ran", json_boolean(checker->ran));
        doc_set(object, "expected", json_boolean(checker->expected));
        set_count(object, "checked", checker->checked);
        set_count(object, "violations", checker->found);
        set_count(object, "unexpected", checker->undeclared);
    }
}

static void add_expectations(json_t *run, const struct analysis *analysis)
{
    json_t *array = doc_set(run, "expectations", json_array());

    for (size_t i = 0; i < analysis->expectation_count; i++) {
        const struct expectation *expectation = &analysis->expectations[i];
        json_t *object = doc_append(array, json_object());

        set_text(object, "text", expectation->text);
        doc_set(object, "met", json_boolean(expectation->met));
    }
}

static void append_lease(json_t *array, const struct analysis *analysis, const struct lease *lease)
{
    json_t *object = append_period(array, analysis, lease->acquired_ns, lease->end_ns);
    bool measured = lease->actual_end_ns != INT64_MIN;

    set_text(object, "worker", analysis->workers[lease->worker]);
    set_text(object, "key", lease->key);
    doc_set(object, "deadline_ms", build_time(analysis, lease->deadline_ns));
    doc_set(object, "valid_until_ms",
            measured ? build_time(analysis, lease->actual_end_ns) : json_null());
}

static void add_violations(json_t *run, const struct analysis *analysis)
{
    json_t *array = doc_set(run, "violations", json_array());
    size_t examples[CHECKER_COUNT] = {0};

    for (size_t i = 0; i < analysis->violation_count; i++) {
        const struct violation *violation = &analysis->violations[i];
        const struct checker *checker = &analysis->checkers[violation->checker];

        /* Declared violations must not displace the ones that failed the run. */
        if (violation->declared && checker->undeclared > 0)
            continue;
        if (++examples[violation->checker] > MAX_EXAMPLES)
            continue;

        json_t *object = doc_append(array, json_object());
        set_text(object, "checker", checker->name);
        set_text(object, "text", violation->text);
        doc_set(object, "time_ms", build_time(analysis, violation->t));

        json_t *records = doc_set(object, "records", json_array());
        json_t *locks = doc_set(object, "locks", json_array());
        for (size_t k = 0; k < 2; k++) {
            if (violation->records[k] >= 0)
                doc_append(records, json_integer(violation->records[k]));
            if (violation->leases[k] >= 0)
                append_lease(locks, analysis, &analysis->leases[violation->leases[k]]);
        }
    }
}

static void add_metrics(json_t *run, const struct analysis *analysis)
{
    json_t *totals = doc_set(run, "metrics", json_object());
    json_t *phases = doc_set(run, "phase_metrics", json_object());

    for (size_t i = 0; i < analysis->metric_count; i++) {
        const struct metric *metric = &analysis->metrics[i];
        json_t *group = metric->phase[0] == '\0' ? totals : json_object_get(phases, metric->phase);

        if (group == NULL)
            group = doc_set(phases, metric->phase, json_object());
        if (isfinite(metric->value))
            doc_set(group, metric->name, json_real(metric->value));
    }
}

/* ---- Chart data ---- */

static void add_phases(json_t *run, const struct analysis *analysis)
{
    json_t *array = doc_set(run, "phases", json_array());

    for (size_t i = 0; i < analysis->phase_count; i++) {
        const struct phase *phase = &analysis->phases[i];
        json_t *object = append_period(array, analysis, phase->begin_ns, phase->end_ns);

        set_text(object, "name", phase->name);
    }
}

static void add_faults(json_t *run, const struct analysis *analysis)
{
    json_t *array = doc_set(run, "faults", json_array());

    for (size_t i = 0; i < analysis->fault_count; i++) {
        const struct fault *fault = &analysis->faults[i];
        json_t *object = append_period(array, analysis, fault->begin_ns, fault->end_ns);
        json_t *nodes = doc_set(object, "nodes", json_array());

        for (int bit = 0; bit < 64; bit++)
            if ((fault->nodes >> bit & 1) != 0)
                doc_append(nodes, json_integer(bit + 1));
        set_text(object, "action", fault->action);
        set_text(object, "text", fault->text);
        doc_set(object, "verified", json_boolean(fault->verified));
    }
}

static void add_node_states(json_t *run, const struct analysis *analysis)
{
    json_t *array = doc_set(run, "node_states", json_array());

    for (size_t i = 0; i < analysis->span_count; i++) {
        const struct span *span = &analysis->spans[i];
        json_t *object = append_period(array, analysis, span->begin_ns, span->end_ns);

        set_count(object, "node", span->node);
        set_text(object, "state", span->state);
    }
}

/* Return the [begin, end] pairs in which a worker held locks, merging leases that are close. */
static json_t *build_held_intervals(const struct analysis *analysis, size_t worker)
{
    int64_t min_gap_ns = (analysis->end_ns - analysis->begin_ns) / TIMELINE_RESOLUTION;
    json_t *intervals = json_array();
    json_t *current = NULL;
    int64_t end_ns = 0;

    for (size_t i = 0; i < analysis->lease_count; i++) {
        const struct lease *lease = &analysis->leases[i];

        if (lease->worker != worker)
            continue;
        if (current != NULL && lease->acquired_ns - end_ns > min_gap_ns) {
            doc_append(current, build_time(analysis, end_ns));
            current = NULL;
        }
        if (current == NULL) {
            current = doc_append(intervals, json_array());
            doc_append(current, build_time(analysis, lease->acquired_ns));
        }
        if (lease->end_ns > end_ns)
            end_ns = lease->end_ns;
    }
    if (current != NULL)
        doc_append(current, build_time(analysis, end_ns));
    return intervals;
}

static bool is_prober(const struct analysis *analysis, size_t worker)
{
    return strcmp(analysis->roles[worker], "prober") == 0;
}

static void add_owners(json_t *run, const struct analysis *analysis)
{
    json_t *array = doc_set(run, "owners", json_array());

    for (size_t i = 0; i < analysis->worker_count; i++) {
        if (is_prober(analysis, i))
            continue;

        json_t *object = doc_append(array, json_object());
        set_text(object, "worker", analysis->workers[i]);
        doc_set(object, "intervals_ms", build_held_intervals(analysis, i));
    }
}

/* Return the index of the bucket that contains time `t`, when the run has `count` equal buckets. */
static size_t find_bucket(const struct analysis *analysis, size_t count, int64_t t)
{
    double duration_ns = fmax(1, (double)(analysis->end_ns - analysis->begin_ns));
    double index = (double)(t - analysis->begin_ns) / duration_ns * (double)count;

    return (size_t)fmax(0, fmin(index, (double)count - 1));
}

static json_t *build_ratio(double numerator, double denominator)
{
    return denominator > 0 ? doc_round(numerator / denominator) : json_null();
}

/* Return a number of buckets that leaves each long enough to contain a probe. */
static size_t count_buckets(const struct analysis *analysis, double duration_ns)
{
    double bucket_ns = MIN_BUCKET_NS;

    for (size_t i = 0; i < analysis->probe_count; i++) {
        const struct probe *probe = &analysis->probes[i];

        bucket_ns = fmax(bucket_ns, (double)(probe->end_ns - probe->begin_ns));
    }
    return (size_t)fmax(1, fmin(duration_ns / bucket_ns, MAX_BUCKETS));
}

static void add_series(json_t *run, const struct analysis *analysis)
{
    struct bucket {
        double locks, probes, successes, probe_locks, latency_ms;
    } buckets[MAX_BUCKETS] = {{0}};
    double duration_ns = (double)(analysis->end_ns - analysis->begin_ns);
    size_t count = count_buckets(analysis, duration_ns);

    for (size_t i = 0; i < analysis->lease_count; i++) {
        const struct lease *lease = &analysis->leases[i];
        struct bucket *bucket = &buckets[find_bucket(analysis, count, lease->acquired_ns)];

        bucket->locks++;
        if (is_prober(analysis, lease->worker)) {
            bucket->probe_locks++;
            bucket->latency_ms += (double)(lease->acquired_ns - lease->invoked_ns) / 1e6;
        }
    }
    for (size_t i = 0; i < analysis->probe_count; i++) {
        const struct probe *probe = &analysis->probes[i];
        struct bucket *bucket = &buckets[find_bucket(analysis, count, probe->begin_ns)];

        bucket->probes++;
        bucket->successes += probe->ok;
    }

    json_t *series = doc_set(run, "series", json_object());
    json_t *availability = doc_set(series, "availability", json_array());
    json_t *latency = doc_set(series, "latency_ms", json_array());
    json_t *rate = doc_set(series, "locks_per_s", json_array());
    for (size_t i = 0; i < count; i++) {
        doc_append(availability, build_ratio(buckets[i].successes, buckets[i].probes));
        doc_append(latency, build_ratio(buckets[i].latency_ms, buckets[i].probe_locks));
        doc_append(rate, build_ratio(buckets[i].locks, duration_ns / 1e9 / (double)count));
    }
}

json_t *report_add_run(json_t *report, const struct analysis *analysis, const char *history,
                       const char *replay)
{
    json_t *run = doc_append(json_object_get(report, "runs"), json_object());

    set_text(run, "scenario", doc_get_text(analysis->run, "scenario"));
    set_text(run, "title", doc_get_text(analysis->run, "title"));
    add_verdict(run, analysis);
    set_text(run, "history", history);
    set_text(run, "replay", replay != NULL ? replay : "");
    doc_set(run, "settings", json_incref(analysis->run));
    doc_set(run, "duration_ms", build_time(analysis, analysis->end_ns));
    set_count(run, "locks", analysis->lease_count);
    add_checkers(run, analysis);
    add_expectations(run, analysis);
    add_violations(run, analysis);
    add_metrics(run, analysis);
    add_phases(run, analysis);
    add_faults(run, analysis);
    add_node_states(run, analysis);
    add_owners(run, analysis);
    add_series(run, analysis);
    return run;
}
