/*
 * Measures the load on servers with their own counters. These cover every client, and the commands
 * inside scripts.
 */
#ifndef BENCH_COUNTERS_H
#define BENCH_COUNTERS_H

#include "bench/bench.h"

/* The sums over several servers at one time. */
struct counters {
    int64_t at_ns;
    double commands, bytes, connections;
    double own_commands, own_bytes; /* what this reading adds to the next one */
};

struct load {
    double seconds, commands;
    double bytes; /* of requests and replies, without TCP's overhead */
};

/* Read the first `servers` servers of `db`. The result is invalid after bench_fail(). */
struct counters counters_read(struct bench *bench, const struct db *db, unsigned servers);

/* Return the load between two consecutive readings, without their own INFO commands. */
struct load counters_subtract(struct counters end, struct counters start);

#endif
