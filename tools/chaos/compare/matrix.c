#include "chaos/compare/matrix.h"

#include <math.h>
#include <string.h>

#include "chaos/compare/latency.h"
#include "chaos/compare/plan.h"
#include "chaos/compare/summary.h"
#include "chaos/report/document.h"

/* A restart takes at least 1 s, so a shorter gap than this is a slow probe and not an outage. */
#define MIN_OUTAGE_MS 700
/* A latency that exceeds the simulated delay by this factor says more about this machine. */
#define MAX_LATENCY_FACTOR 1.5

/* Return a new object with those of the space-separated `keys` that `from` has. */
static json_t *copy_fields(const json_t *from, const char *keys)
{
    json_t *copy = json_object();
    char key[32];

    for (int length; sscanf(keys, "%31s%n", key, &length) == 1; keys += length)
        if (json_object_get(from, key) != NULL)
            doc_set(copy, key, json_incref(json_object_get(from, key)));
    return copy;
}

/* ---- Cells ---- */

static double get_phase_metric(const json_t *run, const char *phase, const char *name)
{
    return doc_get_number(json_object_get(json_object_get(run, "phase_metrics"), phase), name);
}

/* Return a total of the whole run. It is absent if there was nothing to count. */
static double get_total(const json_t *run, const char *name)
{
    return json_number_value(json_object_get(json_object_get(run, "metrics"), name));
}

/* Record one thing that happened in a cell. The first is its outcome, and the next is a note. */
static void add_outcome(json_t *cell, const json_t *plan, const char *name, double duration_ms)
{
    const char *title = doc_get_text(plan_find(json_object_get(plan, "outcomes"), name), "title");
    bool first = json_object_get(cell, "outcome") == NULL;

    if (first)
        doc_set(cell, "outcome", json_string(name));
    if (json_object_get(cell, "note") == NULL)
        doc_set(cell, first ? "text" : "note",
                duration_ms > 0 ? doc_format("%s for %.1f s", title, fmax(duration_ms / 1000, 0.1))
                                : json_string(title));
}

/* Record the damage in a cell before its outage. */
static void add_results(json_t *cell, const json_t *plan, const json_t *run, bool fencing)
{
    double outage_ms = get_phase_metric(run, "fault", "probe.outage_ms");
    bool late = get_total(run, fencing ? "fenced_writes.violations" : "writes.stale_accepted") > 0;

    if (isnan(outage_ms))
        return;
    if (late && fencing)
        add_outcome(cell, plan, "fallen", 0);
    else if (get_total(run, "writes.stale_rejected") > 0)
        add_outcome(cell, plan, "fenced", 0);
    /* The overlap ends when the rival gives up its lock, but the former owner stays a danger to
     * later owners. Its length would therefore understate the damage. */
    if (get_total(run, "mutex.locks_lost") > 0)
        add_outcome(cell, plan, "two", 0);
    else if (late && !fencing)
        add_outcome(cell, plan, "late", 0);

    /* Slow probes are not an outage. A probe must have failed, or none may succeed any more. */
    if (isnan(get_phase_metric(run, "settled", "probe.p50_ms"))) {
        add_outcome(cell, plan, "down", 0);
    } else if (outage_ms >= MIN_OUTAGE_MS && get_phase_metric(run, "fault", "rc.no_quorum") > 0) {
        add_outcome(cell, plan, "pause", outage_ms);
        doc_set(cell, "outage_ms", json_integer(llround(outage_ms)));
    } else if (json_object_get(cell, "outcome") == NULL) {
        add_outcome(cell, plan, "ok", 0);
    }
}

static json_t *build_cell(const json_t *plan, const json_t *runs, const json_t *fault,
                          const json_t *deployment)
{
    bool fencing = doc_get_flag(json_object_get(deployment, "lock"), "fencing");
    json_t *cell = json_object();
    json_t *name = plan_build_name(fault, deployment);

    for (size_t i = 0; i < json_array_size(runs); i++) {
        json_t *run = json_array_get(runs, i);

        if (!json_equal(json_object_get(run, "scenario"), name))
            continue;
        doc_set(cell, "run", json_integer((json_int_t)i));
        if (strcmp(doc_get_text(run, "verdict"), "pass") == 0)
            add_results(cell, plan, run, fencing);
        /* These would double the size of the report. `check` recalculates them from the history. */
        doc_set(run, "phase_metrics", json_object());
    }
    if (json_object_get(cell, "outcome") == NULL)
        add_outcome(cell, plan, "unknown", 0);
    json_decref(name);
    return cell;
}

static json_t *build_row(const json_t *plan, const json_t *runs, const json_t *fault)
{
    const json_t *deployments = json_object_get(plan, "deployments");
    json_t *row = copy_fields(fault, "name title description headline");
    json_t *cells = doc_set(row, "cells", json_object());

    for (size_t i = 0; i < json_array_size(deployments); i++) {
        const json_t *deployment = json_array_get(deployments, i);

        doc_set(cells, doc_get_text(deployment, "name"), build_cell(plan, runs, fault, deployment));
    }
    return row;
}

/* Add a warning if any cell has no result. */
static void add_gaps(json_t *comparison)
{
    size_t missing = 0, total = 0, i;
    json_t *names = json_string("");
    const json_t *fault;

    json_array_foreach(json_object_get(comparison, "faults"), i, fault)
    {
        size_t missing_before = missing;
        const char *deployment;
        json_t *cell;

        json_object_foreach(json_object_get(fault, "cells"), deployment, cell)
        {
            missing += strcmp(doc_get_text(cell, "outcome"), "unknown") == 0;
            total++;
        }
        if (missing > missing_before) {
            json_t *longer =
                doc_format("%s%s%s", json_string_value(names), missing_before > 0 ? ", " : "",
                           doc_get_text(fault, "name"));

            json_decref(names);
            names = longer;
        }
    }
    if (missing > 0)
        doc_set(comparison, "gaps",
                doc_format("There is no result for %zu of %zu runs, under these faults: %s. A slow "
                           "machine needs fewer --jobs or a longer --ttl.",
                           missing, total, json_string_value(names)));
    json_decref(names);
}

/* ---- Latency ---- */

static json_t *build_network(const json_t *measured)
{
    static const struct {
        const char *title;
        size_t deciding_node; /* The node whose reply completes the majority, from the nearest. */
    } cases[LATENCY_CASES] = {{"One node", 0}, {"Five nodes", 2}, {"Five nodes, nearest down", 3}};
    json_t *network = copy_fields(measured, "title rtt_ms");
    json_t *bars = doc_set(network, "cases", json_array());
    double median_ms[LATENCY_CASES];
    bool noisy[LATENCY_CASES];

    for (size_t i = 0; i < LATENCY_CASES; i++) {
        json_t *median = json_array_get(json_object_get(measured, "median_ms"), i);
        json_t *rtt = json_array_get(json_object_get(measured, "rtt_ms"), cases[i].deciding_node);

        median_ms[i] = json_number_value(median);
        noisy[i] = median_ms[i] > MAX_LATENCY_FACTOR * json_number_value(rtt);
        doc_append(bars, json_pack("{s:s, s:O, s:O, s:o}", "title", cases[i].title, "median_ms",
                                   median, "rtt_ms", rtt, "text",
                                   doc_format("%.*f ms", median_ms[i] < 10, median_ms[i])));
    }
    if (!noisy[LATENCY_ONE_NODE] && !noisy[LATENCY_FIVE_NODES])
        doc_set(network, "ratio",
                doc_round(median_ms[LATENCY_FIVE_NODES] / median_ms[LATENCY_ONE_NODE]));
    return network;
}

void matrix_add(json_t *report, const json_t *plan)
{
    const json_t *runs = json_object_get(report, "runs");
    const json_t *settings = json_object_get(json_array_get(runs, 0), "settings");
    json_t *comparison = doc_set(report, "comparison", copy_fields(plan, "outcomes terms"));
    json_t *columns = doc_set(comparison, "deployments", json_array());
    json_t *rows = doc_set(comparison, "faults", json_array());
    json_t *networks = doc_set(comparison, "networks", json_array());
    const json_t *item;
    size_t i;

    doc_set(comparison, "settings", copy_fields(settings, "server ttl_ms"));
    json_array_foreach(json_object_get(plan, "deployments"), i, item)
    {
        doc_append(columns, copy_fields(item, "name group title"));
    }
    json_array_foreach(json_object_get(plan, "faults"), i, item)
    {
        doc_append(rows, build_row(plan, runs, item));
    }
    json_array_foreach(json_object_get(plan, "networks"), i, item)
    {
        if (json_object_get(item, "median_ms") != NULL)
            doc_append(networks, build_network(item));
    }
    add_gaps(comparison);
    summary_add(comparison);
}
