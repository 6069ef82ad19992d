/*
 * Measures the steady state of many waiters. A measurement starts after the waiters have had time
 * to queue, and ends by cancelling them, so it is bounded even if nobody gets a turn.
 */
#ifndef BENCH_WAITING_H
#define BENCH_WAITING_H

#include "bench/bench.h"

/* Threads that repeatedly wait for one lock or semaphore, hold it and release it. */
struct crowd {
    unsigned threads;
    bool shared_client; /* otherwise each thread has a client, as separate processes have */
    unsigned permits;   /* the limit of a semaphore, or 0 for a lock */
    int64_t hold_ms;
    int64_t settle_ms, measure_ms;
};

struct crowd_measurement {
    double cycles_per_s;
    double commands;          /* per cycle */
    double longest_wait_ms;   /* includes the time to settle, and the cancelled waits */
    double extra_connections; /* per client, beyond one for each node */
};

/* Take one measurement. The result is invalid if bench_is_stopping() afterwards. */
struct crowd_measurement measure_crowd(struct bench *bench, const struct crowd *crowd);

/* Return the commands per second that one client causes while it waits for `keys` busy keys. */
double measure_busy_keys(struct bench *bench, unsigned keys, int64_t settle_ms, int64_t measure_ms);

#endif
