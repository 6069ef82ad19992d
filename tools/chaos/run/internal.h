/* The state of a running scenario, shared by run/ and nemesis/. Main thread only, unless noted. */
#ifndef CHAOS_RUN_INTERNAL_H
#define CHAOS_RUN_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "chaos/history/history.h"
#include "chaos/run/run.h"
#include "common/clock.h"
#include "testkit/proxy/proxy.h"

#define RUN_CLOCK_SUFFIX ".clock" /* of the file with a group's clock plan */

enum {
    RUN_MAX_PROCESSES = SCENARIO_MAX_WORKERS + 3 * SCENARIO_MAX_GROUPS,
    RUN_POLL_MS = 10
};

/* The wait, timeout or TTL that a step depends on. Stalls of the machine excuse a failed step only
 * if they used up this limit. It is zero if a slow machine cannot be the cause. */
struct time_limit {
    int64_t since_ns, ms;
};

struct process {
    char name[SCENARIO_MAX_NAME + 1];
    unsigned group;
    bool prober;
    struct worker *worker;    /* NULL once the process has exited. */
    json_t *locks;            /* Maps each key that a scripted client holds to its lock number. */
    struct time_limit call;   /* Of a scripted client's latest call. */
    int64_t holding_since_ns; /* When it requested the first of its locks. */

    /* The start times of acquire calls, guarded by run.mutex. */
    int64_t last_call_ns, last_success_ns, last_failure_ns;
};

struct run {
    const struct scenario *scenario;
    const struct run_options *options;
    struct db *db;
    struct history *history;
    struct proxy *proxy;
    struct workers *workers;
    struct observer *observer;
    struct nemesis *nemesis;
    int64_t probe_interval_ms;
    char key_prefix[40]; /* Empty unless the servers are the user's. */
    atomic_bool failed;  /* An error makes the run inconclusive. Any thread may set this. */
    bool step_failed;    /* A step had an unexpected result, so later steps are meaningless. */

    const char *phase;  /* The last phase that was named, never "transition". */
    bool phase_expired; /* Its time is up, and the next action starts a transition. */
    int64_t last_fault_ns;

    unsigned primary; /* The server that acts as node 1. A failover changes it. */
    redisContext *connections[SCENARIO_MAX_NODES];
    struct link *links[SCENARIO_MAX_GROUPS][SCENARIO_MAX_NODES];
    struct clock_plan *clocks[SCENARIO_MAX_GROUPS]; /* For suspendable groups. */

    pthread_mutex_t mutex; /* The history listener uses the following fields on other threads. */
    struct process processes[RUN_MAX_PROCESSES];
    unsigned process_count;
    json_t *last_owners; /* Maps each key to the name of its latest owner. */
    int64_t phase_begin_ns;
    unsigned handovers; /* Since phase_begin_ns. */
};

/* ---- state.c ---- */

/* Return false after a failure of the harness or an interruption. */
bool run_is_active(struct run *run);

/* Record a failure of the harness, which makes the run inconclusive. */
void run_fail(struct run *run, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Append a record to the history. The arguments after `type` are those of json_pack(). */
void run_record(struct run *run, const char *type, const char *format, ...);

/* Return the server number of the Sentinel that the clients ask, if there are Sentinels. */
unsigned run_first_sentinel(const struct run *run);

/* Return the node that clients know the server as, or 0 for a replica or Sentinel. */
unsigned server_to_node(const struct run *run, unsigned server);

int64_t elapsed_ms(int64_t begin_ns);

/* Record a step's outcome, with a clause that says what happened. */
void run_check(struct run *run, const struct step *step, bool met, struct time_limit limit,
               const char *format, ...) __attribute__((format(printf, 5, 6)));

/* ---- wait.c ---- */

/* Sleep for `ms`, or until the run becomes inactive. */
void run_sleep(struct run *run, int64_t ms);

/* Sleep between two tests of a condition. Returns false instead if the run is inactive or if
 * `timeout_ms` has passed since `begin_ns`. */
bool run_keep_waiting(struct run *run, int64_t begin_ns, int64_t timeout_ms);

/* ---- steps.c ---- */

/* Start the workers, and run the warm-up, the steps and the recovery. */
void run_steps(struct run *run);

/* ---- processes.c ---- */

void processes_start(struct run *run);
void processes_stop(struct run *run);
void process_stop(struct run *run, struct process *process);

/* Update the counters from a history record. This is a history_listener, and is thread-safe. */
void processes_track(void *context, const json_t *record);

/* Return true if a process in one of the groups acquired a lock in a call made after `since_ns`. */
bool processes_acquired(struct run *run, uint32_t groups, int64_t since_ns);

/* Return true if every prober in the groups has completed a call made after `since_ns`. With
 * `successfully`, failed calls do not count. */
bool processes_probed(struct run *run, uint32_t groups, int64_t since_ns, bool successfully);

/* Return the number of times that a lock has changed hands in the current phase. */
unsigned processes_handovers(struct run *run);

/* ---- scripted.c ---- */

void scripted_perform(struct run *run, const struct step *step);

/* Return true if the step's client believes that it holds the step's key. */
bool scripted_holds(struct run *run, const struct step *step);

/* Return the TTL of the oldest lock that a scripted client has on the step's key, or zero. */
struct time_limit scripted_lock_limit(const struct run *run, const struct step *step);

/* Return the client's view of the nodes for the caller to free, or NULL after a failure. */
json_t *scripted_health(struct run *run, const struct step *step);

/* ---- conditions.c ---- */

/* Wait for the condition of a check or await step, and record the outcome. */
void condition_await(struct run *run, const struct step *step);

#endif
