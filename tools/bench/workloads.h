/*
 * The benchmark's workloads.
 */
#ifndef BENCH_WORKLOADS_H
#define BENCH_WORKLOADS_H

#include "bench/bench.h"

struct workload {
    const char *name;
    const char *description;
    /* Measure one round and add its samples to the results. */
    void (*run_round)(struct bench *bench);
    /* Optional. Prepare the servers. Return NULL, or the reason for skipping the workload. */
    const char *(*prepare)(struct bench *bench);
    bool single_round, needs_redsync;
};

/* The table ends with an entry whose name is NULL. */
extern const struct workload workloads[];

#endif
