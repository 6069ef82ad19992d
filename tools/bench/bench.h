/*
 * The state of a benchmark run, and the helpers that all workloads use.
 */
#ifndef BENCH_BENCH_H
#define BENCH_BENCH_H

#include <inttypes.h>
#include <jansson.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "bench/options.h"
#include "redlock.h"

#define BENCH_KEY_PREFIX "redlock-bench:%016" PRIx64 ":" /* takes bench->id */

enum {
    BENCH_KEY_SIZE = 64,
    BENCH_WAIT_MS = 30000 /* for a contended lock */
};

struct bench {
    struct options options;
    struct db *db;        /* the nodes as the workloads reach them, which includes --rtt */
    json_t *results;      /* see results.h */
    const char *workload; /* the name of the running workload */
    unsigned round;       /* counted from 0 */
    uint64_t id;          /* a random number that makes this run's keys unique */
    atomic_bool failed;
};

/* Print an error, unless the run is already stopping, and stop the run. Return false. Thread-safe.
 */
__attribute__((format(printf, 2, 3))) bool bench_fail(struct bench *bench, const char *format, ...);

/* Return true after an error or a signal. Thread-safe. */
bool bench_is_stopping(const struct bench *bench);

/* Write the name of this run's key number `index`. */
void bench_format_key(const struct bench *bench, unsigned index, char key[BENCH_KEY_SIZE]);

/* Sleep for `ms`, or until bench_is_stopping(). Thread-safe. */
void bench_sleep(const struct bench *bench, int64_t ms);

/* Return the CPU time of this process. */
int64_t bench_cpu_ns(void);

/* Start `count` temporary servers. Return them for db_free(), or NULL after bench_fail(). */
struct db *bench_start_servers(struct bench *bench, unsigned count);

/* Start servers as bench_start_servers() does: a cluster of --shards shards that begins at server
 * `first`, and standalone servers before it. */
struct db *bench_start_cluster(struct bench *bench, unsigned first);

/* Return the options that all clients of the benchmark share. */
redlock_options bench_client_options(void);

/* Create a client for `db`. The caller frees it. Return NULL after bench_fail(). */
redlock_client *bench_new_client(struct bench *bench, const struct db *db,
                                 const redlock_options *options);

#endif
