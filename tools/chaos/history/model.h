/*
 * A history in memory, in the form that the checkers read. parser.c turns records into rows,
 * intervals.c sorts the rows and pairs beginnings with ends, and leases.c derives the leases.
 *
 * Strings are interned, so equal strings of one model have equal addresses. The parser bounds all
 * times and durations, so their sums and differences cannot overflow.
 */
#ifndef CHAOS_HISTORY_MODEL_H
#define CHAOS_HISTORY_MODEL_H

#include <string.h>
#include <sys/param.h>

#include "chaos/checker/analysis.h"
#include "chaos/history/table.h"

#define MS INT64_C(1000000) /* One millisecond in nanoseconds. */
#define NEVER INT64_MAX
#define MAX_NODES 64
#define NODE_BIT(node) (UINT64_C(1) << ((node)-1))

struct worker_info {
    const char *name;
    const char *role; /* NULL until its "worker" record has been read. */
    int64_t exit_ns;  /* NEVER if it did not exit. */
};

enum call_op {
    CALL_ACQUIRE,
    CALL_EXTEND,
    CALL_RELEASE
};

/* The fields that all records about a lease share. */
struct origin {
    unsigned worker;
    int64_t number; /* The "try" field. */
    int64_t t, record;
};

struct vote {
    unsigned node;
    const char *name, *text;
};

struct call_result {
    struct origin at; /* at.t is NEVER if the call did not return. */
    enum call_op op;
    bool ok;
    const char *rc, *owner;
    int64_t fence, deadline_ns;
    size_t first_vote, vote_count; /* A range of model.votes. */
    unsigned grants;
};

struct call {
    struct origin at;
    enum call_op op;
    const char *key;
    int64_t ttl_ms, wait_ms;
    bool fence, renew;
    struct call_result result;
    struct hold *hold; /* Set for a successful acquire. */
};

enum event_kind {
    EVENT_RENEWED,
    EVENT_SHORTENED,
    EVENT_FAILING,
    EVENT_LOST,
    EVENT_HELD,
    EVENT_NOT_HELD,
    EVENT_ENTER,
    EVENT_LEAVE
};

/* An "event", "check", "enter" or "leave" record. */
struct lease_event {
    struct origin at;
    enum event_kind kind;
    int64_t deadline_ns;
    const char *key;
    bool ok, lost_update;
};

/* A lease with the details that only the checkers need. */
struct hold {
    struct lease lease;
    const struct call *acquire;
    const struct hold *previous; /* Of the key's earlier leases, the one that ends last. */
    int64_t ttl_ms;              /* The longest TTL requested. */
    int64_t claimed_ns;          /* When the client reported its last deadline. */
    int64_t max_validity_ns;     /* The longest validity that it reported. */
    int64_t last_held_ns;        /* When it last reported holding the lock, or 0. */
    int64_t last_call_ns;        /* When its last call returned. */
    int64_t release_ns, lost_ns; /* NEVER if it was not released, or not reported lost. */
    int64_t left_ns;             /* When it left the critical section. 0 if it never entered. */
    bool entry_refused;
};

struct resource_write {
    struct origin at;
    const char *key;
    int64_t fence, sequence;
    bool fenced, accepted, stale;
};

struct process_usage {
    const char *process;
    int64_t t, record, fds, threads, rss_kb;
    bool final;
};

struct sampled_key {
    const char *name, *owner;
    int64_t ttl_ms; /* -1 if the key does not expire. */
};

struct sample {
    unsigned node;
    int64_t since_ns, t, record;
    TABLE(struct sampled_key) keys;
};

/* A "timeout" record, or a sample that took long. */
struct slow_read {
    unsigned node;
    int64_t since_ns, t;
};

struct node_event {
    unsigned node;
    int64_t t;
    const char *state;
};

/* A period in which a worker could not run. The worker is "" if the period applies to all, and
 * `any_server` if slow servers left no quorum. */
struct stall {
    const char *worker;
    int64_t begin_ns, end_ns;
};

struct expected_error {
    unsigned node;
    int64_t t, record;
    const char *phase, *text;
};

/* A "violations" record. */
struct declaration {
    enum checker_id checker;
    bool expected;
    const char *phase;
    size_t matches; /* Counted by the checkers. */
};

struct model {
    json_t *strings; /* The member names are the interned strings. */
    json_t *run;
    unsigned nodes, quorum;
    int64_t ttl_ms, node_timeout_ms, drift_ppm;
    bool external_client;
    bool control;           /* The scenario is marked as a negative control. */
    const char *overridden; /* A setting that differs from the scenario's own, or "". */

    int64_t begin_ns, end_ns;
    size_t records;
    int64_t highest_record; /* The highest record number. */
    bool ended, truncated;
    const char *harness_error;  /* The first one, or NULL. */
    const char *observer_error; /* The first one, or NULL. */
    uint64_t skewed_nodes;      /* Nodes with a clock fault at any time. */

    TABLE(struct worker_info) workers;
    TABLE(struct call) calls; /* Calls, results and events are sorted by origin. */
    TABLE(struct call_result) results;
    TABLE(struct lease_event) events;
    TABLE(struct vote) votes;
    TABLE(struct hold) holds; /* Sorted by acquisition time. */
    TABLE(struct resource_write) writes;
    TABLE(struct process_usage) usages;
    TABLE(struct probe) probes; /* Probes, samples, stalls and phases are sorted by start time. */
    TABLE(struct sample) samples;
    TABLE(struct slow_read) read_timeouts;
    TABLE(struct slow_read) slow_reads; /* Those that no fault explains, sorted by start time. */
    TABLE(struct stall) stalls;
    TABLE(struct phase) phases;
    TABLE(struct fault) faults;
    TABLE(struct node_event) node_events;
    TABLE(struct span) spans;
    TABLE(struct metric) measures;
    TABLE(struct expectation) expectations;
    TABLE(struct expected_error) expected_errors;
    TABLE(struct declaration) declarations;
};

/* The names of enum call_op, terminated by NULL. */
extern const char *const call_op_names[];

/* Takes the place of a worker's name to select the stalls of the servers. Only the verdict may use
 * it, because slow servers must never turn a violation into a pass. */
extern const char any_server[];

/* Fill a zeroed model in three steps. A step that fails returns false and fills `error`. Call
 * model_destroy() in either case. */
bool model_parse(struct model *model, const char *path, char *error, size_t error_size);
bool model_build_intervals(struct model *model, char *error, size_t error_size);
void model_build_leases(struct model *model);
void model_destroy(struct model *model);

/* Return an interned string, which the model owns. model_format() replaces control characters. */
const char *model_intern(struct model *model, const char *text);
const char *model_format(struct model *model, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Return the lease to which a record belongs, or NULL. */
struct hold *model_find_hold(const struct model *model, const struct origin *origin);

/* Return true if `t` is in a phase with this name. The name "" covers the whole run. */
bool model_in_phase(const struct model *model, const char *phase, int64_t t);

/* Return for how long the machine stalled or `worker` was paused between two times. */
int64_t model_stalled_ns(const struct model *model, const char *worker, int64_t from_ns,
                         int64_t to_ns);

/* Return the highest model_stalled_ns() of any period of `length_ns` between two times. */
int64_t model_most_stalled_ns(const struct model *model, const char *worker, int64_t length_ns,
                              int64_t from_ns, int64_t to_ns);

/* Order two structs that begin with a struct origin by worker, try and time. */
int compare_origins(const void *a, const void *b);

static inline int compare_int64(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

static inline const char *model_worker_name(const struct model *model, unsigned worker)
{
    return model->workers.rows[worker].name;
}

static inline bool model_has_role(const struct model *model, unsigned worker, const char *role)
{
    return strcmp(model->workers.rows[worker].role, role) == 0;
}

#endif
