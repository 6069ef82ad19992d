/* See comparison.h. A report has some dozens of chapters, so they are simply looked through. */
#include "chaos/report/comparison.h"

#include <string.h>

#include "chaos/checker/analysis.h"

const struct comparison_measure comparison_measures[COMPARISON_MEASURES] = {
    {"available", "probe.availability", false},
    {"acquire p50", "acquire.p50_ms", false},
    {"acquire p99", "acquire.p99_ms", false},
    {"overlaps", "mutex.violations", true},
    {"stale, unfenced", "writes.stale_accepted", true},
    {"stale, fenced", "fenced_writes.violations", true},
    {"orphans", "orphans.violations", true},
    {"longest outage", "probe.outage_ms", false},
};

static bool is_first_row(const struct report *report, size_t which)
{
    if (report->chapters[which].row == NULL)
        return false;
    for (size_t i = 0; i < which; i++)
        if (report->chapters[i].row != NULL &&
            strcmp(report->chapters[i].row, report->chapters[which].row) == 0)
            return false;
    return true;
}

static bool is_first_mode(const struct report *report, size_t which)
{
    if (report->chapters[which].row == NULL)
        return false;
    for (size_t i = 0; i < which; i++)
        if (report->chapters[i].row != NULL &&
            strcmp(report->chapters[i].mode, report->chapters[which].mode) == 0)
            return false;
    return true;
}

size_t comparison_next_row(const struct report *report, size_t from)
{
    while (from < report->count && !is_first_row(report, from))
        from++;
    return from;
}

size_t comparison_next_mode(const struct report *report, size_t from)
{
    while (from < report->count && !is_first_mode(report, from))
        from++;
    return from;
}

const double *comparison_value(const struct chapter *chapter,
                               const struct comparison_measure *measure)
{
    /* A fault can break a lock that was granted before the fault phase, and the damage can appear
     * after it. Only the count for the whole run is complete. */
    const char *phase = measure->harm ? "" : "fault";

    return analysis_metric(chapter->analysis, measure->metric, phase);
}

const struct chapter *comparison_at(const struct report *report, const char *row, const char *mode)
{
    for (size_t i = 0; i < report->count; i++) {
        const struct chapter *chapter = &report->chapters[i];
        if (chapter->row != NULL && strcmp(chapter->row, row) == 0 &&
            strcmp(chapter->mode, mode) == 0)
            return chapter;
    }
    return NULL;
}
