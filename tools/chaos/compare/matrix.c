#include "chaos/compare/matrix.h"

#include <math.h>
#include <string.h>

#include "chaos/compare/cost.h"
#include "chaos/compare/plan.h"
#include "chaos/report/document.h"

/* The settings for which outages are calculated: the CLI's default TTL, and the quarantine that
 * follows from the maximum TTL in the README (1 minute, plus 1% drift, 2 ms and 1 s). */
#define DEFAULT_TTL_MS 10000.0
#define DEFAULT_QUARANTINE_MS 61602.0

enum {
    MIN_OUTAGE_MS = 150, /* A single late or failed probe is not an outage. */
    MAX_SUMMARIES = 4    /* Deployments that the conclusion describes. */
};

static void copy_field(json_t *to, const json_t *from, const char *key)
{
    json_t *value = json_object_get(from, key);

    if (value != NULL)
        doc_set(to, key, json_incref(value));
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

/* Calculate an outage at the default settings. Probes use a free key, so only a quarantine depends
 * on those settings. No other finite outage in the plan comes close to the length of the
 * quarantine. */
static double scale_outage_ms(double outage_ms, double quarantine_ms)
{
    bool quarantined = quarantine_ms > 0 && outage_ms >= 0.75 * quarantine_ms;

    return quarantined ? outage_ms - quarantine_ms + DEFAULT_QUARANTINE_MS : outage_ms;
}

static void add_results(json_t *cell, const json_t *run, bool fencing)
{
    double quarantine_ms = doc_get_number(json_object_get(run, "settings"), "quarantine_ms");
    double outage_ms = get_phase_metric(run, "fault", "probe.outage_ms");
    double final_availability = get_phase_metric(run, "settled", "probe.availability");
    double lost = get_total(run, "mutex.locks_lost");
    double stale = get_total(run, fencing ? "fenced_writes.violations" : "writes.stale_accepted");

    if (isnan(outage_ms) || isnan(final_availability))
        return;
    doc_set(cell, "safe", json_boolean(lost == 0 && stale == 0));
    doc_set(cell, "locks_lost", json_integer(llround(lost)));
    doc_set(cell, "overlap_ms", json_integer(llround(get_total(run, "mutex.overlap_ms"))));
    doc_set(cell, "stale_writes", json_integer(llround(stale)));
    /* The last probe of the phase can still be running when the harness repairs the fault. */
    doc_set(cell, "needs_repair", json_boolean(final_availability < 0.25));
    if (doc_get_flag(cell, "needs_repair"))
        return;
    if (outage_ms < MIN_OUTAGE_MS)
        outage_ms = 0;
    doc_set(cell, "outage_ms", json_integer(llround(outage_ms)));
    doc_set(cell, "default_outage_ms",
            json_integer(llround(scale_outage_ms(outage_ms, quarantine_ms))));
}

static json_t *build_cell(const json_t *runs, const json_t *fault, const json_t *deployment)
{
    json_t *cell = json_object();
    json_t *name = plan_build_name(fault, deployment);

    for (size_t i = 0; i < json_array_size(runs); i++) {
        json_t *run = json_array_get(runs, i);

        if (!json_equal(json_object_get(run, "scenario"), name))
            continue;
        doc_set(cell, "run", json_integer((json_int_t)i));
        if (strcmp(doc_get_text(run, "verdict"), "pass") == 0)
            add_results(cell, run, doc_get_flag(json_object_get(deployment, "lock"), "fencing"));
        /* These would double the size of the report. `check` recalculates them from the history. */
        doc_set(run, "phase_metrics", json_object());
    }
    json_decref(name);
    return cell;
}

static bool has_results(const json_t *cell)
{
    return json_object_get(cell, "safe") != NULL;
}

/* ---- Rows and columns ---- */

static json_t *build_row(const json_t *runs, const json_t *fault, const json_t *deployments)
{
    json_t *row = json_object();

    copy_field(row, fault, "name");
    copy_field(row, fault, "title");
    copy_field(row, fault, "description");

    json_t *cells = doc_set(row, "cells", json_object());
    for (size_t i = 0; i < json_array_size(deployments); i++) {
        const json_t *deployment = json_array_get(deployments, i);

        if (plan_is_column(deployment))
            doc_set(cells, doc_get_text(deployment, "name"), build_cell(runs, fault, deployment));
    }
    return row;
}

/* Count the outcomes in one column, excluding the row without a fault. */
static json_t *build_totals(const json_t *rows, const char *column)
{
    int measured = 0, unsafe = 0, stale = 0, repairs = 0, outages = 0;

    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const json_t *cell = json_object_get(json_object_get(row, "cells"), column);

        if (!has_results(cell) || strcmp(doc_get_text(row, "name"), "none") == 0)
            continue;
        measured++;
        unsafe += !doc_get_flag(cell, "safe");
        stale += doc_get_number(cell, "stale_writes") > 0;
        repairs += doc_get_flag(cell, "needs_repair");
        outages += doc_get_number(cell, "outage_ms") > 0;
    }
    return json_pack("{s:i, s:i, s:i, s:i, s:i}", "faults", measured, "unsafe", unsafe,
                     "stale_writes", stale, "needs_repair", repairs, "temporary_outages", outages);
}

static double get_latency_us(const json_t *deployment)
{
    return doc_get_number(json_object_get(deployment, "cost"), "latency_us");
}

static json_t *build_column(const json_t *rows, const json_t *deployment, const json_t *deployments)
{
    const json_t *baseline = plan_find(deployments, doc_get_text(deployment, "baseline"));
    double ratio = get_latency_us(deployment) / get_latency_us(baseline);
    json_t *column = json_object();

    copy_field(column, deployment, "name");
    copy_field(column, deployment, "title");
    copy_field(column, deployment, "cost");
    if (isfinite(ratio)) {
        doc_set(column, "baseline", json_incref(json_object_get(baseline, "title")));
        doc_set(column, "latency_ratio", doc_round(ratio));
    }
    if (plan_is_column(deployment))
        doc_set(column, "totals", build_totals(rows, doc_get_text(deployment, "name")));
    return column;
}

/* ---- Conclusion and method ---- */

/* A list of titles that are separated by semicolons, since the titles contain commas. */
struct titles {
    char text[1024];
};

static void append_title(struct titles *titles, const json_t *item)
{
    size_t length = strlen(titles->text);

    (void)snprintf(titles->text + length, sizeof titles->text - length, "%s%s",
                   length > 0 ? "; " : "", doc_get_text(item, "title"));
}

static void summarize_column(json_t *conclusion, const json_t *column)
{
    const json_t *totals = json_object_get(column, "totals");
    double ratio = doc_get_number(column, "latency_ratio");
    char cost[128] = "";

    if (isfinite(ratio))
        (void)snprintf(cost, sizeof cost, ", at %.1f times the latency of %s", ratio,
                       doc_get_text(column, "baseline"));
    if (doc_get_number(totals, "faults") > 0)
        doc_append(conclusion,
                   doc_format("%s: not safe in %.0f of %.0f faults, down until repair in %.0f and "
                              "temporarily in %.0f%s.",
                              doc_get_text(column, "title"), doc_get_number(totals, "unsafe"),
                              doc_get_number(totals, "faults"),
                              doc_get_number(totals, "needs_repair"),
                              doc_get_number(totals, "temporary_outages"), cost));
}

/* Name the faults that defeated every deployment. Returns the number of cells without results. */
static size_t summarize_rows(json_t *conclusion, const json_t *rows)
{
    struct titles titles = {""};
    size_t missing = 0;

    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        json_t *cells = json_object_get(row, "cells"), *cell;
        const char *column;
        bool all_unsafe = true;

        json_object_foreach(cells, column, cell)
        {
            missing += !has_results(cell);
            all_unsafe = all_unsafe && json_is_false(json_object_get(cell, "safe"));
        }
        if (all_unsafe)
            append_title(&titles, row);
    }
    if (titles.text[0] != '\0')
        doc_append(conclusion, doc_format("Not safe on any deployment: %s.", titles.text));
    return missing;
}

static json_t *build_conclusion(const json_t *rows, const json_t *columns,
                                const json_t *deployments)
{
    json_t *conclusion = json_array();
    struct titles intact = {""};
    bool noisy = false;

    for (size_t i = 0; i < json_array_size(columns); i++) {
        const json_t *column = json_array_get(columns, i);
        const json_t *totals = json_object_get(column, "totals");

        if (json_array_size(columns) <= MAX_SUMMARIES ||
            doc_get_flag(json_array_get(deployments, i), "headline"))
            summarize_column(conclusion, column);
        if (doc_get_number(totals, "stale_writes") == 0)
            append_title(&intact, column);
        noisy = noisy || doc_get_flag(json_object_get(column, "cost"), "noisy");
    }

    size_t missing = summarize_rows(conclusion, rows);
    if (missing > 0)
        doc_append(conclusion,
                   doc_format("The comparison is incomplete. Cells without a result, "
                              "which are not counted: %zu. A slow machine needs a longer --ttl.",
                              missing));
    else if (intact.text[0] != '\0')
        doc_append(conclusion, doc_format("Never accepted a stale write: %s.", intact.text));
    doc_append(
        conclusion,
        json_string("The counts are not a score: on one node, several faults are the same event."));
    if (noisy)
        doc_append(conclusion, json_string("Latency varied widely between rounds. Measure the "
                                           "costs again on an idle machine."));
    return conclusion;
}

static double find_max_setting(const json_t *runs, const char *key)
{
    double max = 0;

    for (size_t i = 0; i < json_array_size(runs); i++)
        max = fmax(max, doc_get_number(json_object_get(json_array_get(runs, i), "settings"), key));
    return max;
}

static json_t *build_settings(const json_t *runs, const json_t *plan)
{
    json_t *settings = json_object();

    doc_set(settings, "ttl_ms", doc_round(find_max_setting(runs, "ttl_ms")));
    doc_set(settings, "quarantine_ms", doc_round(find_max_setting(runs, "quarantine_ms")));
    doc_set(settings, "default_ttl_ms", doc_round(DEFAULT_TTL_MS));
    doc_set(settings, "default_quarantine_ms", doc_round(DEFAULT_QUARANTINE_MS));
    doc_set(settings, "cost_threads", json_integer(COST_THREADS));
    copy_field(settings, plan, "total_faults");
    return settings;
}

/* Describe the subset and the settings that apply to the matrix. */
static json_t *build_caption(const json_t *rows, const json_t *settings)
{
    double quarantine_ms = doc_get_number(settings, "quarantine_ms");
    char quarantine[256] = "";

    if (quarantine_ms > 0)
        (void)snprintf(quarantine, sizeof quarantine,
                       " Quarantine in strict mode: %.1f s.\n* Calculated for the default %g s "
                       "TTL and a %.0f s quarantine (maximum TTL 1 min).",
                       quarantine_ms / 1000, DEFAULT_TTL_MS / 1000, DEFAULT_QUARANTINE_MS / 1000);
    return doc_format("%zu of %.0f rows. TTL: %g s.%s", json_array_size(rows),
                      doc_get_number(settings, "total_faults"),
                      doc_get_number(settings, "ttl_ms") / 1000, quarantine);
}

void matrix_add(json_t *report, const json_t *plan)
{
    const json_t *runs = json_object_get(report, "runs");
    const json_t *faults = json_object_get(plan, "faults");
    const json_t *deployments = json_object_get(plan, "deployments");
    json_t *comparison = doc_set(report, "comparison", json_object());
    json_t *settings = doc_set(comparison, "settings", build_settings(runs, plan));
    json_t *columns = doc_set(comparison, "deployments", json_array());
    json_t *rows = doc_set(comparison, "faults", json_array());

    for (size_t i = 0; i < json_array_size(faults); i++)
        doc_append(rows, build_row(runs, json_array_get(faults, i), deployments));
    for (size_t i = 0; i < json_array_size(deployments); i++)
        doc_append(columns, build_column(rows, json_array_get(deployments, i), deployments));
    doc_set(comparison, "caption", build_caption(rows, settings));
    doc_set(comparison, "conclusion", build_conclusion(rows, columns, deployments));
}
