/*
 * The command line of redlock-bench.
 */
#ifndef BENCH_OPTIONS_H
#define BENCH_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock.h"

enum {
    DEFAULT_NODES = 5,
    DEFAULT_WORKERS = 16,
    DEFAULT_WAITERS = 1000,
    DEFAULT_SHARDS = 3,
    MAX_SHARDS = 30,
    MAX_WORKERS = 128,
    MAX_WAITERS = 2000,
    MAX_ROUNDS = 1000,
    OPTIONS_CONTINUE = -1
};

struct options {
    char *uris[REDLOCK_MAX_NODES]; /* the user's servers; owned */
    unsigned uri_count;
    unsigned nodes, shards, workers, waiters, locks, rounds;
    int64_t duration_ms, ttl_ms;
    int64_t rtt_ms;      /* delay that a proxy adds to each round trip, or 0 for no proxy */
    unsigned selected;   /* bit i selects workloads[i] */
    const char *redsync; /* the program that runs redsync, or NULL */
    bool json, check, quiet;
};

/* Parse the command line, and erase the URIs in `argv` to hide passwords from ps. Return
 * OPTIONS_CONTINUE, or an exit status after printing the help or an error. The caller must call
 * options_clear() in either case. */
int options_parse(int argc, char **argv, struct options *options);

/* Return true for the setup in which the thresholds for speed were measured. */
static inline bool options_have_thresholds(const struct options *options)
{
    return options->nodes == DEFAULT_NODES && options->workers == DEFAULT_WORKERS &&
           options->waiters == DEFAULT_WAITERS && options->rtt_ms == 0;
}

/* Return true if a workload may start a cluster, which would ignore --node and --rtt. */
static inline bool options_allow_cluster(const struct options *options)
{
    return options->uri_count == 0 && options->rtt_ms == 0;
}

/* Free the URIs. */
void options_clear(struct options *options);

#endif
