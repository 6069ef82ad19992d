/*
 * A scenario being played: its servers, links, workers and history, and the verbs in which
 * scenarios are written. A scenario is straight code; when something can't be done, or the user
 * interrupts, the scene is over: every verb then returns at once, and the record says why.
 *
 * Nodes are given as masks, bit 0 for node 1: NODE(1) | NODE(2). Main thread only.
 */
#ifndef CHAOS_RUN_RUN_H
#define CHAOS_RUN_RUN_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/rng.h"
#include "testkit/db/db.h"
#include "testkit/proxy/proxy.h"

struct history;
struct run;
struct worker;

enum {
    RUN_NODES = 5,
    RUN_NAMES = 4
};

#define NODE(n) (1u << ((n)-1))
#define ALL_NODES 31u

enum mode {
    MODE_REDLOCK,     /* five primaries */
    MODE_SINGLE,      /* one */
    MODE_REPLICA,     /* one with an asynchronous replica, which takes its place */
    MODE_REPLICA_WAIT /* the same, and WAIT 1 */
};
const char *mode_name(enum mode mode);

/* What a scenario is played with; 0 stands for the default in brackets. */
struct conditions {
    enum persistence persistence; /* none */
    int64_t ttl_ms;               /* [2000] */
    int64_t max_ttl_ms;           /* [ttl_ms] */
    int64_t node_timeout_ms;      /* [100] */
    /* The same where servers take seconds to start; 0: no others. A lease must outlast the restart
     * that it is to live through. */
    int64_t slow_ttl_ms, slow_node_timeout_ms;
    bool unfenced;       /* [fenced, where the mode can] */
    bool no_guard;       /* standard mode on uninitialized nodes [strict mode] */
    bool no_drift;       /* [10,000 ppm] */
    const char *control; /* a weakened client, see worker.h */
    double renew;        /* [0.01] of a contender's holds; below 0: none */
};

struct stage { /* what stays the same for all scenes of a command */
    struct db *db;
    uint64_t seed;
    const char *directory;   /* for what the run needs while it runs */
    bool quick;              /* short phases */
    int64_t storm_ms;        /* how long the storm lasts */
    const char *const *peer; /* another client's program; NULL: the library */
    int argc;
    char **argv;
    volatile int *interrupted;
    void (*progress)(void *context, const struct run *run); /* once a second */
    void *progress_context;
};

/* Makes the history, then brings up fresh servers. NULL: text; a history that was begun stays. */
struct run *run_new(const struct stage *stage, const char *name, const char *title, enum mode mode,
                    const struct conditions *conditions, const char *history_path, char *text,
                    size_t text_size);
/* Ends workers and links, closes the history; 0 or an errno of writing it. */
int run_free(struct run *run);

bool run_goes_on(const struct run *run);
const struct stage *run_stage(const struct run *run);
struct db *run_db(const struct run *run);
enum mode run_mode(const struct run *run);
const char *run_name(const struct run *run);
int64_t run_ttl(const struct run *run);
bool run_fenced(const struct run *run);
unsigned run_nodes(const struct run *run); /* how many the clients use */
/* Restart guard of clients of this scene: max_ttl + drift + 1 s. */
int64_t run_guard_ms(const struct run *run);
struct rng *run_stream(struct run *run); /* of the schedule */
/* The error record: the run proves nothing. */
void run_fail(struct run *run, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* ---- time ------------------------------------------------------------------ */

void run_phase(struct run *run, const char *name);
/* ms as they are; run_span(): `long_ms`, or `quick_ms` where the user wants it quick */
void run_wait(struct run *run, int64_t ms);
void run_span(struct run *run, int64_t long_ms, int64_t quick_ms);
int64_t run_since_ms(int64_t t_ns);

/* ---- what must come out ------------------------------------------------------ */

enum kind {
    SAFETY,
    LIVENESS,
    EFFECT /* else the run proves nothing */
};
void run_expect(struct run *run, enum kind kind, const char *metric, const char *phase,
                const char *op, double value);
/* The clean set: C1, C2, C4, C5 nothing, C3 never negative, C7 and C10 hold. */
void run_expect_clean(struct run *run);
/* Of it what C1, C2 and C3 say of the leases that were granted in this phase; "": of all. */
void run_expect_true(struct run *run, const char *phase);
/* The same without what clocks decide: fences only. */
void run_expect_fenced(struct run *run);
/* At least this part of the probes of the phase got their lock, by the upper end of the interval in
 * which their share lies with 95 %. */
void run_expect_available(struct run *run, const char *phase, double least);
void run_expect_reason(struct run *run, unsigned nodes, const char *phase, const char *word);
void run_measure(struct run *run, const char *name, double value);
/* A measure, and that it must be 1. */
void run_check(struct run *run, enum kind kind, const char *name, bool holds);

/* ---- workers ------------------------------------------------------------------- */

/* A link per node, made at the first use of the group's name. node from 1. */
struct link *run_link(struct run *run, const char *group, unsigned node);

/* A worker's spec with this scene's conditions; to be changed before it's started. Of the group
 * "direct" it goes past the links. */
json_t *run_spec(struct run *run, const char *worker, const char *role, const char *group);
/* NULL: the scene is over. Takes the spec over. */
struct worker *run_start(struct run *run, json_t *spec);
/* The usual crowd: contenders on four names, probers each on its own. */
void run_crowd(struct run *run, const char *group, unsigned contenders, unsigned probers);
struct worker *run_actor(struct run *run, const char *worker, const char *group);

/* Successful acquires of a worker (NULL: of all of that role) so far. */
uint64_t run_acquired(struct run *run, const char *worker, const char *role);
/* Return true if a worker of the group has succeeded with an acquire that began at since_ns or
 * later. */
bool run_group_acquired(struct run *run, const char *group, int64_t since_ns);
/* Until each prober has got its lock again, from now on: ms, or -1 after limit_ms. */
int64_t run_until_probed(struct run *run, int64_t limit_ms);
/* Ends the crowd in order, lets probers try once more: the last phase. */
void run_liveness(struct run *run);

/* ---- actors ------------------------------------------------------------------------ */

/* The answer lives until the scene's next answer; NULL: none came, or that it can't be done (the
 * scene is over). Takes the command over. */
const json_t *run_do(struct run *run, struct worker *actor, json_t *command);
/* These give the try's number, or -1 and *rc, if rc isn't NULL. */
int64_t act_acquire(struct run *run, struct worker *actor, const char *name, int64_t wait_ms,
                    const char **rc);
/* Waits for it as long as it takes a moment, and has its client renew it. */
int64_t act_keep(struct run *run, struct worker *actor, const char *name);
/* Tries every every_ms, until it has it or limit_ms are over. */
int64_t act_poll(struct run *run, struct worker *actor, const char *name, int64_t every_ms,
                 int64_t limit_ms);
const char *act_extend(struct run *run, struct worker *actor, int64_t lock);
const char *act_release(struct run *run, struct worker *actor, int64_t lock);
bool act_held(struct run *run, struct worker *actor, int64_t lock);
/* Milliseconds it claims to have. */
int64_t act_remaining(struct run *run, struct worker *actor, int64_t lock);
void act_enter(struct run *run, struct worker *actor, int64_t lock);
void act_leave(struct run *run, struct worker *actor, int64_t lock);
void act_write(struct run *run, struct worker *actor, int64_t lock, bool blind);
/* What its client says of a node: health's fields; NULL: no answer. */
const json_t *act_health(struct run *run, struct worker *actor, unsigned node);
/* Until the client counts all of these nodes: ms, or -1. */
int64_t act_until_counted(struct run *run, struct worker *actor, unsigned nodes, int64_t limit_ms);

/* ---- faults -------------------------------------------------------------------------- */

void run_kill(struct run *run, unsigned nodes);
void run_revive(struct run *run, unsigned nodes, enum restart_data restart_data);
void run_freeze(struct run *run, unsigned nodes);
void run_thaw(struct run *run, unsigned nodes);
void run_clock_step(struct run *run, unsigned nodes, int64_t ms);
void run_clock_rate(struct run *run, unsigned nodes, int64_t ppm);
/* A step that is one of very many: recorded as such, not verified. */
void run_clock_jerk(struct run *run, unsigned nodes, int64_t ms);
/* Packets with requests to these nodes are dropped in the kernel, or pass again. */
void run_drop(struct run *run, unsigned nodes, bool on);
void run_flush(struct run *run, unsigned nodes);
/* Commands that change how nodes answer, and those that undo it: NULL-terminated lists. What
 * follows a | is one last word, blanks and all. */
void run_ail(struct run *run, unsigned nodes, const char *action, const char *const *commands);
void run_cure(struct run *run, unsigned nodes, const char *const *commands);
/* The primary of a mode with a replica dies, its replica takes its place. */
void run_failover(struct run *run);
void run_cut_replica(struct run *run);

void run_freeze_worker(struct run *run, struct worker *worker);
void run_thaw_worker(struct run *run, struct worker *worker);
void run_kill_worker(struct run *run, struct worker *worker);
void run_stop_worker(struct run *run, struct worker *worker); /* in order; no fault */

enum toxic_kind {
    TOXIC_DELAY,
    TOXIC_HOLD,
    TOXIC_SWALLOW,
    TOXIC_REFUSE, /* new connections; those that are open are reset */
    TOXIC_SILENT, /* the same */
    TOXIC_HALF_OPEN,
    TOXIC_SLICE,
    TOXIC_TRICKLE,
    TOXIC_RESETS
};
enum {
    BOTH_WAYS = 3,
    ONLY_REQUESTS = 1,
    ONLY_REPLIES = 2
};
struct toxic {
    enum toxic_kind kind;
    int ways;           /* 0: both */
    struct delay delay; /* DELAY */
    double amount;      /* SLICE: bytes; TRICKLE: bytes a second; RESETS: chance */
};
void run_infect(struct run *run, const char *group, unsigned nodes, const struct toxic *toxic);
/* From now on a fault of links that nothing came by is none that did not take. */
void run_many_faults(struct run *run);
/* All of those links whole again. */
void run_heal(struct run *run, const char *group, unsigned nodes);
/* A trigger, told of in the history once it is pulled. */
void run_trigger(struct run *run, const char *group, unsigned node, const struct trigger *trigger);
bool run_await_trigger(struct run *run, const char *group, unsigned node);

/* ---- for the progress line --------------------------------------------------------------- */

struct glance {
    const char *phase;
    int64_t elapsed_ms;
    unsigned faults;
    uint64_t acquired, probes, probed, violations; /* violations: of the witness */
};
struct glance run_glance(const struct run *run);

#endif
