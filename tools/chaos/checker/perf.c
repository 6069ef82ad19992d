/*
 * Measures availability, latency and throughput. A call belongs to the phase in which it started.
 * Phases with the same name are measured together.
 */
#include "chaos/checker/checker.h"
#include "common/stats.h"

/* A client may give a lease up this long before its deadline, in addition to the drift. */
#define GIVE_UP_MARGIN_NS (100 * MS)

struct probe_stats {
    size_t scheduled, succeeded;
    size_t slow; /* Missed because the previous probe succeeded slowly. */
    int64_t longest_outage_ns;
};

/* Count one prober's probes, from last to first. */
static void count_probes(const struct model *model, const char *phase, unsigned worker,
                         struct probe_stats *stats)
{
    int64_t outage_ns = 0, next_start_ns = 0;
    size_t missed = 0;

    for (size_t i = model->probes.count; i > 0; i--) {
        const struct probe *probe = &model->probes.rows[i - 1];
        int64_t t = probe->begin_ns, finished_ns = t;

        if (probe->worker != worker)
            continue;
        if (!probe->missed) {
            finished_ns = MAX(t, next_start_ns - 1);
            next_start_ns = t;
            stats->slow += probe->ok ? missed : 0;
            missed = 0;
        }
        if (probe->ok || !model_in_phase(model, phase, t))
            outage_ns = 0;
        else
            outage_ns += probe->end_ns - t;
        stats->longest_outage_ns = MAX(stats->longest_outage_ns, outage_ns);
        /* A probe that may have run into the next phase describes neither phase. */
        if (model_in_phase(model, phase, t) && model_in_phase(model, phase, finished_ns)) {
            stats->scheduled++;
            stats->succeeded += probe->ok;
            missed += probe->missed;
        }
    }
}

static void measure_availability(struct analyzer *analyzer, const char *phase)
{
    struct probe_stats stats = {0};

    for (unsigned worker = 0; worker < analyzer->model.workers.count; worker++)
        count_probes(&analyzer->model, phase, worker, &stats);
    if (stats.scheduled == 0)
        return;
    add_metric(analyzer, "probe.count", phase, (double)stats.scheduled);
    add_metric(analyzer, "probe.availability", phase,
               (double)stats.succeeded / (double)stats.scheduled);
    add_metric(analyzer, "probe.high", phase, stats_wilson(stats.succeeded, stats.scheduled).high);
    add_metric(analyzer, "probe.slow", phase, (double)stats.slow / (double)stats.scheduled);
    add_metric(analyzer, "probe.outage_ms", phase, to_ms(stats.longest_outage_ns));
}

/* Return the duration of an acquire, excluding the wait for the previous lease to end. */
static int64_t acquire_latency_ns(const struct hold *hold)
{
    int64_t start_ns = hold->lease.invoked_ns;

    if (hold->previous != NULL && hold->previous->lease.end_ns <= hold->lease.acquired_ns)
        start_ns = MAX(start_ns, hold->previous->lease.end_ns);
    return hold->lease.acquired_ns - start_ns;
}

static void measure_latency(struct analyzer *analyzer, const char *phase)
{
    const struct model *model = &analyzer->model;
    duration_table probes = {0}, others = {0};

    TABLE_FOREACH (hold, model->holds) {
        if (!model_in_phase(model, phase, hold->lease.invoked_ns))
            continue;
        if (!model_has_role(model, hold->lease.worker, "prober"))
            *TABLE_ADD(others) = acquire_latency_ns(hold);
        else if (model_in_phase(model, phase, hold->lease.acquired_ns))
            *TABLE_ADD(probes) = acquire_latency_ns(hold);
    }
    add_percentile(analyzer, "probe.p50_ms", phase, &probes, 0.5);
    add_percentile(analyzer, "probe.p99_ms", phase, &probes, 0.99);
    add_percentile(analyzer, "acquire.p50_ms", phase, &others, 0.5);
    add_percentile(analyzer, "acquire.p99_ms", phase, &others, 0.99);
    add_percentile(analyzer, "acquire.max_ms", phase, &others, 1);
    free(probes.rows);
    free(others.rows);
}

static double phase_seconds(const struct model *model, const char *name)
{
    int64_t total_ns = name[0] == '\0' ? model->end_ns - model->begin_ns : 0;

    TABLE_FOREACH (phase, model->phases)
        if (phase->name == name)
            total_ns += phase->end_ns - phase->begin_ns;
    return (double)total_ns / 1e9;
}

/* Return the time between two probes, or the length of the run if no prober made a second one. */
static int64_t find_probe_interval_ns(const struct model *model)
{
    TABLE_FOREACH (probe, model->probes)
        if (probe->end_ns > probe->begin_ns)
            return probe->end_ns - probe->begin_ns;
    return model->end_ns - model->begin_ns;
}

/* Return the total length of the phases that fell between two probes. "" selects any name. */
static int64_t sum_unprobed_ns(const struct model *model, const char *name)
{
    int64_t total_ns = 0;

    TABLE_FOREACH (phase, model->phases) {
        bool probed = false;

        TABLE_FOREACH (probe, model->probes)
            probed |= probe->begin_ns >= phase->begin_ns && probe->begin_ns < phase->end_ns;
        if (!probed && (name[0] == '\0' || phase->name == name))
            total_ns += MIN(phase->end_ns - phase->begin_ns, find_probe_interval_ns(model));
    }
    return total_ns;
}

double find_probe_resolution(const struct model *model, const char *metric, const char *phase)
{
    double interval_ms = to_ms(find_probe_interval_ns(model));

    if (strcmp(metric, "probe.outage_ms") == 0)
        return interval_ms;
    if (strcmp(metric, "probe.availability") == 0)
        return MIN(1, MAX(interval_ms, to_ms(sum_unprobed_ns(model, phase))) / 1000 /
                          phase_seconds(model, phase));
    return 0;
}

/* Count acquisitions in the phase in which they succeeded, since a call may outwait a fault. */
static void measure_throughput(struct analyzer *analyzer, const char *phase)
{
    const struct model *model = &analyzer->model;
    size_t *shares = allocate_array(model->workers.count, sizeof *shares);
    size_t contenders = 0;
    double acquired = 0, handovers = 0, seconds = phase_seconds(model, phase);

    TABLE_FOREACH (hold, model->holds) {
        unsigned worker = hold->lease.worker;

        if (model_has_role(model, worker, "prober") ||
            !model_in_phase(model, phase, hold->lease.acquired_ns))
            continue;
        acquired++;
        handovers += hold->previous != NULL && hold->previous->lease.worker != worker;
        shares[worker]++;
    }
    for (unsigned worker = 0; worker < model->workers.count; worker++)
        if (model_has_role(model, worker, "contender"))
            shares[contenders++] = shares[worker];
    add_metric(analyzer, "acquire.ok", phase, acquired);
    add_metric(analyzer, "acquire.handovers", phase, handovers);
    if (seconds > 0)
        add_metric(analyzer, "acquire.per_s", phase, acquired / seconds);
    if (acquired > 0 && contenders > 0)
        add_metric(analyzer, "acquire.jain", phase, stats_jain(shares, contenders));
    free(shares);
}

/* Add one to a counter of the current phase, whose metrics are at the end of the table. */
static void add_to_counter(struct analyzer *analyzer, const char *name, const char *phase)
{
    struct metric *metrics = analyzer->metrics.rows;

    for (size_t i = analyzer->metrics.count; i > 0 && metrics[i - 1].phase == phase; i--) {
        if (strcmp(metrics[i - 1].name, name) == 0) {
            metrics[i - 1].value++;
            return;
        }
    }
    add_metric(analyzer, name, phase, 1);
}

static void count_results(struct analyzer *analyzer, const char *phase)
{
    struct model *model = &analyzer->model;
    double extended = 0, failed = 0;

    TABLE_FOREACH (call, model->calls) {
        if (call->result.at.t == NEVER || !model_in_phase(model, phase, call->at.t))
            continue;
        if (call->op == CALL_ACQUIRE) {
            add_to_counter(analyzer, "acquire.returned", phase);
            add_to_counter(analyzer, model_format(model, "rc.%s", call->result.rc), phase);
        }
        extended += call->op == CALL_EXTEND && call->result.ok;
        failed += call->op == CALL_EXTEND && !call->result.ok;
    }
    TABLE_FOREACH (event, model->events) {
        extended += event->kind == EVENT_RENEWED && model_in_phase(model, phase, event->at.t);
        failed += event->kind == EVENT_FAILING && model_in_phase(model, phase, event->at.t);
    }
    add_metric(analyzer, "extend.ok", phase, extended);
    add_metric(analyzer, "extend.failed", phase, failed);
}

static void count_losses(struct analyzer *analyzer)
{
    double losses = 0, false_alarms = 0;

    if (analyzer->model.holds.count == 0)
        return;
    TABLE_FOREACH (hold, analyzer->model.holds) {
        int64_t drift_ns = hold->ttl_ms * analyzer->model.drift_ppm;
        int64_t valid_until_ns = MIN(hold->lease.actual_end_ns, hold->lease.deadline_ns);

        if (hold->lease.lost) {
            losses++;
            false_alarms += valid_until_ns > hold->lost_ns + drift_ns + GIVE_UP_MARGIN_NS;
        }
    }
    add_metric(analyzer, "lost.true", "", losses - false_alarms);
    add_metric(analyzer, "lost.false", "", false_alarms);
}

static void count_writes(struct analyzer *analyzer)
{
    double plain = 0, fenced = 0, stale_accepted = 0, rejected = 0;

    if (analyzer->model.writes.count == 0)
        return;
    TABLE_FOREACH (write, analyzer->model.writes) {
        plain += !write->fenced;
        fenced += write->fenced;
        stale_accepted += !write->fenced && write->stale && write->accepted;
        rejected += write->fenced && !write->accepted;
    }
    add_metric(analyzer, "writes.plain", "", plain);
    add_metric(analyzer, "writes.fenced", "", fenced);
    add_metric(analyzer, "writes.stale_accepted", "", stale_accepted);
    add_metric(analyzer, "writes.stale_rejected", "", rejected);
}

void measure_performance(struct analyzer *analyzer)
{
    const struct model *model = &analyzer->model;
    double unverified = 0;

    TABLE_FOREACH (scope, analyzer->scopes) {
        measure_availability(analyzer, *scope);
        if (model->calls.count == 0)
            continue;
        measure_latency(analyzer, *scope);
        measure_throughput(analyzer, *scope);
        count_results(analyzer, *scope);
    }
    count_losses(analyzer);
    count_writes(analyzer);
    TABLE_FOREACH (fault, model->faults)
        unverified += !fault->verified;
    add_metric(analyzer, "fault.unverified", "", unverified);
    add_metric(analyzer, "machine.stalled_ms", "",
               to_ms(model_stalled_ns(model, "", model->begin_ns, model->end_ns)));
    TABLE_FOREACH (measure, model->measures)
        add_metric(analyzer, measure->name, measure->phase, measure->value);
}
