/*
 * Offline analysis of a history (history.h): checkers, metrics (metrics.h) and the verdict. It
 * reads only the file, so it gives the same result during a run and afterwards.
 */
#ifndef CHAOS_CHECKER_ANALYSIS_H
#define CHAOS_CHECKER_ANALYSIS_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum checker_id {
    CHECKER_MUTEX,
    CHECKER_CRITICAL_SECTION,
    CHECKER_VALIDITY,
    CHECKER_FENCING_ORDER,
    CHECKER_FENCED_WRITES,
    CHECKER_ORPHANS,
    CHECKER_DEADLINE,
    CHECKER_RECOVERY,
    CHECKER_ERRORS,
    CHECKER_LEAKS,
    CHECKER_COUNT
};

/* The values are exit codes. */
enum verdict {
    VERDICT_PASS = 0,
    VERDICT_UNSAFE = 1,       /* A safety checker found an undeclared violation. */
    VERDICT_INCONCLUSIVE = 2, /* A fault, a precondition, the harness or the machine failed. */
    VERDICT_FAIL = 3          /* Any other undeclared violation, or an unmet expectation. */
};

struct phase {
    const char *name;
    int64_t begin_ns, end_ns;
};

struct fault {
    int64_t number;
    const char *action;
    const char *text;   /* The parameters in words, or "". */
    const char *worker; /* The affected worker, or "". */
    uint64_t nodes;     /* Bit 0 is node 1. */
    int64_t begin_ns, end_ns;
    bool verified;
};

struct lease {
    unsigned worker; /* Index into analysis.workers. */
    const char *key;
    char owner[17];
    int64_t fence; /* Fencing token, or 0. */
    int64_t invoked_ns, acquired_ns;
    int64_t deadline_ns;   /* The last deadline that the client claimed. */
    int64_t end_ns;        /* The earliest of deadline, release, reported loss and worker exit. */
    int64_t actual_end_ns; /* When other clients could reach a quorum. INT64_MIN if unknown. */
    bool released, lost;
    int64_t record; /* Number of the acquire's "return" record. */
};

/* One scheduled availability probe. It ends when the prober's next one is due. */
struct probe {
    unsigned worker;
    int64_t begin_ns, end_ns;
    bool ok;
    bool missed; /* The client was still busy with an earlier probe. */
};

/* A period in which a node could not vote. */
struct span {
    unsigned node;
    const char *state; /* "down", "paused" or "quarantined" */
    int64_t begin_ns, end_ns;
};

struct violation {
    enum checker_id checker;
    bool declared; /* The history expects or allows it. */
    int64_t t;
    int64_t records[2]; /* Record numbers, or -1. */
    long leases[2];     /* Indexes into analysis.leases, or -1. */
    const char *text;
    const char *excuse; /* The delay of its server that can explain it, or NULL. */
};

struct metric {
    const char *name, *phase;
    double value;
};

/* An "expect" or "step" record, or an expected violation. */
struct expectation {
    const char *metric; /* "" unless a metric is compared with `value`. */
    const char *phase, *op;
    double value;
    const char *text;  /* A sentence that says what happened. */
    int64_t t;         /* When a step ended, or 0. */
    int64_t since_ns;  /* When the time limit of a step began to run. */
    int64_t limit_ms;  /* That limit, or 0 if no stall of the machine can explain a failure. */
    bool precondition; /* If it is not met, the run is inconclusive. */
    bool unresolved;   /* It is not met only because the probes were too far apart to tell. */
    bool met;
};

struct checker {
    const char *name;  /* For example "mutex". */
    const char *title; /* The property that it checks. */
    const char *note;  /* Why it did not run or ran only in part, or "". */
    bool safety;       /* An undeclared violation makes the run unsafe. */
    bool ran;
    bool expected;     /* The history expects a violation, as in a negative control. */
    size_t checked;    /* Items examined. */
    size_t found;      /* Violations. */
    size_t undeclared; /* Violations that were neither expected nor allowed. */
    size_t excused;    /* Undeclared violations that come with an excuse. */
};

/* Owns every array and string that it refers to. */
struct analysis {
    json_t *run; /* The "run" record. */
    int64_t begin_ns, end_ns;

    const char **workers;
    const char **roles;
    size_t worker_count;

    struct phase *phases;
    size_t phase_count;
    struct fault *faults;
    size_t fault_count;
    struct lease *leases; /* Sorted by acquired_ns. */
    size_t lease_count;
    struct probe *probes;
    size_t probe_count;
    struct span *spans;
    size_t span_count;
    struct violation *violations; /* Per checker, up to 100 each: declared, excused and others. */
    size_t violation_count;
    struct metric *metrics;
    size_t metric_count;
    struct expectation *expectations;
    size_t expectation_count;
    struct checker checkers[CHECKER_COUNT];

    enum verdict verdict;
    const char *reason; /* One line that explains the verdict, or "" for a pass. */
    bool stalled;       /* The run is inconclusive only because of stalls. */
};

/* Analyze the history at `path`. The caller frees the result with analysis_free(). Returns NULL and
 * fills `error` if the file is unreadable or malformed. Aborts if memory runs out. */
struct analysis *analyze_history(const char *path, char *error, size_t error_size);
void analysis_free(struct analysis *analysis);

/* Return a metric, or NULL if it is absent. Results that never occurred are 0. */
const double *analysis_metric(const struct analysis *analysis, const char *name, const char *phase);

/* Return "pass", "unsafe", "inconclusive" or "fail". */
const char *verdict_name(enum verdict verdict);

/* Return the checker_id for a name such as "mutex", or -1. */
int checker_find(const char *name);
const char *checker_name(enum checker_id checker);

#endif
