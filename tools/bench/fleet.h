/*
 * Measures the load of many clients on independent nodes, behind Sentinel and on a cluster.
 */
#ifndef BENCH_FLEET_H
#define BENCH_FLEET_H

#include "bench/bench.h"

/* Measure clients that hold one renewing lock each, and then the same clients when they are idle.
 * Add the figures to the results. */
void fleet_run(struct bench *bench);

#endif
