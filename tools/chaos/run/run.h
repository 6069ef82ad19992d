/* Runs one scenario and writes its history. The verdict is left to checker/analysis.h. */
#ifndef CHAOS_RUN_RUN_H
#define CHAOS_RUN_RUN_H

#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>

#include "chaos/scenario/scenario.h"
#include "testkit/db/db.h"

/* Counters for the progress display. Another process may read them through shared memory. */
struct run_progress {
    atomic_uint step, acquired;
};

struct run_options {
    struct db *db;         /* Needs a server for each node, replica and Sentinel. */
    const char *directory; /* For temporary files. */
    const char *history_path;
    uint64_t seed;
    char *const *client; /* The argv of an external client, or NULL for libredlock. */
    const volatile sig_atomic_t *interrupted;
    struct run_progress *progress;
};

/* Reset the servers and run the scenario. Call it on the main thread. Returns 0 if the history is
 * complete, whatever its verdict. Otherwise, prints the cause, removes the history and returns
 * EX_UNAVAILABLE or EX_SOFTWARE. An interruption is such a failure, but prints nothing. */
int run_scenario(const struct scenario *scenario, const struct run_options *options);

/* Let strict clients use fresh nodes at once. Returns false after printing an error. */
bool run_skip_quarantine(struct db *db, unsigned nodes);

/* Return "process", "docker" or "external". */
const char *runtime_name(enum db_kind kind);

#endif
