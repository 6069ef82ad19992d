/*
 * The benchmark's workloads.
 */
#ifndef BENCH_WORKLOADS_H
#define BENCH_WORKLOADS_H

#include "bench/bench.h"

/* The servers of a workload with `needs_cluster`. The other shards follow. */
enum {
    STANDALONE_NODE = 1,
    FIRST_SHARD_NODE
};

struct workload {
    const char *name;
    const char *description;
    /* Measure one round and add its samples to the results. */
    void (*run_round)(struct bench *bench);
    /* Optional. Prepare the servers. Return NULL, or the reason for skipping the workload. */
    const char *(*prepare)(struct bench *bench);
    int64_t default_rtt_ms; /* applies without --rtt */
    bool single_round, needs_redsync;
    bool needs_cluster; /* runs on a standalone server and a cluster instead of the nodes */
};

/* The table ends with an entry whose name is NULL. */
extern const struct workload workloads[];

#endif
