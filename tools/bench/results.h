/*
 * The results of a run, kept as the JSON array that --json prints. redlock-bench(1) lists the
 * fields.
 */
#ifndef BENCH_RESULTS_H
#define BENCH_RESULTS_H

#include <jansson.h>
#include <stdbool.h>

struct sample {
    const char *metric; /* a name that includes the unit */
    double value;
    double baseline;          /* 0 if the metric has no baseline */
    double at_least, at_most; /* thresholds for value / baseline, or 0 */
    double limit;             /* upper threshold for a value without a baseline, or 0 */
    bool must_be_zero;        /* makes a `limit` of 0 a threshold */
};

/* Add one round's sample of a metric, and update the metric's medians and verdict. */
void results_add(json_t *results, const char *workload, struct sample sample);

/* Return true if any metric misses its threshold. */
bool results_miss_threshold(const json_t *results);

/* Return true if any metric has a threshold. */
bool results_have_threshold(const json_t *results);

/* Print the metrics of one workload as a table. Print nothing if it has none. */
void results_print(const json_t *results, const char *workload, const char *description);

#endif
