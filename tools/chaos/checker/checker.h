/* The interface between analysis.c and the checkers, each of which has its own file. */
#ifndef CHAOS_CHECKER_CHECKER_H
#define CHAOS_CHECKER_CHECKER_H

#include <inttypes.h>

#include "chaos/history/model.h"

struct analyzer {
    struct analysis analysis; /* Must be first, for analysis_free(). */
    struct model model;
    struct checker *checker;    /* The result of the running checker. */
    TABLE(const char *) scopes; /* "" for the whole run, then each distinct phase name. */
    TABLE(struct violation) violations;
    TABLE(struct metric) metrics;
    TABLE(int64_t) violation_times; /* Of the running checker. */
};

/* The time of a violation and, optionally, the leases and the record that show it. */
struct evidence {
    int64_t t;
    const struct hold *holds[2];
    int64_t record;     /* 0 for none. */
    const char *excuse; /* The delay of its server that can explain it, or NULL. */
};

/* Record a violation for the running checker. The active faults are appended to the message. */
void add_violation(struct analyzer *analyzer, struct evidence evidence, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

void add_metric(struct analyzer *analyzer, const char *name, const char *phase, double value);

/* Durations in nanoseconds. */
typedef TABLE(int64_t) duration_table;

/* Add a percentile (0 to 1) of `durations` in milliseconds, unless the table is empty. */
void add_percentile(struct analyzer *analyzer, const char *name, const char *phase,
                    duration_table *durations, double fraction);

static inline double to_ms(int64_t ns)
{
    return (double)ns / (double)MS;
}

/* A checker counts the items that it examines in analyzer->checker->checked. If the count stays 0,
 * the checker is reported as not run and its metrics are discarded. */
void check_mutex(struct analyzer *analyzer);
void check_critical_section(struct analyzer *analyzer);
void check_validity(struct analyzer *analyzer);
void check_fencing_order(struct analyzer *analyzer);
void check_fenced_writes(struct analyzer *analyzer);
void check_orphans(struct analyzer *analyzer);
void check_deadline(struct analyzer *analyzer);
void check_recovery(struct analyzer *analyzer);
void check_errors(struct analyzer *analyzer);
void check_leaks(struct analyzer *analyzer);

/* Add the metrics that belong to no checker. Requires the results of check_validity(). */
void measure_performance(struct analyzer *analyzer);

/* Evaluate the expectations and set the verdict. This is the last step. */
void decide_verdict(struct analyzer *analyzer);

/* Return by how much an outage between two probes can change a metric without being seen, in the
 * metric's unit. Returns 0 for a metric that does not estimate the time of outages. */
double find_probe_resolution(const struct model *model, const char *metric, const char *phase);

#endif
