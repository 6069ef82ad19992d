/*
 * The metrics of an analysis. metrics.c lists them with their meaning.
 *
 * A metric has a name, a phase ("" for the whole run) and a value. A metric that could not be
 * measured is absent, and an expectation about an absent metric is not met.
 */
#ifndef CHAOS_CHECKER_METRICS_H
#define CHAOS_CHECKER_METRICS_H

/* How stalls of the machine change a metric. */
enum metric_kind {
    METRIC_OUTCOME,  /* Only by making a request time out or a lock expire. */
    METRIC_AVERAGE,  /* In proportion to their share of the time. */
    METRIC_INCIDENTS /* Like an average, but one stall is enough to raise it. */
};

struct metric_info {
    const char *pattern; /* For fnmatch(). */
    const char *meaning; /* A noun phrase. Any text that matched a final "*" is appended. */
    const char *unit;    /* "%" stands for a share from 0 to 1. */
    enum metric_kind kind;
};

/* Return the description of a metric, or NULL if the analysis cannot produce it. */
const struct metric_info *metric_find(const char *name);

#endif
