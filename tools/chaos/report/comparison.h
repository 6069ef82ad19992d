/*
 * The table of a comparison: faults down, modes across, both in the order in which chapters bring
 * them. A fault that a mode doesn't know has no chapter and leaves a hole.
 */
#ifndef CHAOS_REPORT_COMPARISON_H
#define CHAOS_REPORT_COMPARISON_H

#include <stdbool.h>
#include <stddef.h>

#include "chaos/report/report.h"

enum {
    COMPARISON_MEASURES = 8
};

/* What is put in each cell. */
struct comparison_measure {
    const char *title, *metric;
    bool harm; /* the metric counts violations */
};
extern const struct comparison_measure comparison_measures[COMPARISON_MEASURES];

/* The first chapter from `from` on that begins a new row (mode); report->count: no more. */
size_t comparison_next_row(const struct report *report, size_t from);
size_t comparison_next_mode(const struct report *report, size_t from);
/* Return the value for a matrix cell, or NULL if it was not measured. Violations cover the whole
 * run, as in the summary. Availability and latency cover the fault phase. The analysis owns the
 * result. */
const double *comparison_value(const struct chapter *chapter,
                               const struct comparison_measure *measure);
/* NULL: no such chapter */
const struct chapter *comparison_at(const struct report *report, const char *row, const char *mode);

#endif
