/*
 * Measures cycles of one acquire and one release for the configured duration.
 */
#ifndef BENCH_MEASURE_H
#define BENCH_MEASURE_H

#include "bench/bench.h"

enum fault {
    FAULT_NONE,        /* direct connections */
    FAULT_PROXY_ONLY,  /* connections through the proxy, for comparison with the faults below */
    FAULT_UNREACHABLE, /* a minority of the nodes refuses connections */
    FAULT_SLOW         /* a minority of the nodes replies after 100 ms */
};

/* The subject of a measurement. All zeros mean one thread that uses the library. */
struct subject {
    unsigned threads;      /* at most MAX_WORKERS; 0 means 1 */
    unsigned node;         /* use only this node, or 0 for all */
    bool raw_sockets;      /* use baseline.h instead of the library */
    bool redsync;          /* use redsync.h instead of the library */
    bool eager;            /* with redsync: retry after 1 to 10 ms, instead of 50 to 250 ms */
    bool pipelined;        /* keep --workers operations in flight on one thread */
    bool separate_clients; /* give each thread its own client, as separate processes have */
    bool contended;        /* use one key for all threads, and hold it for 1 ms */
    bool new_keys;         /* use another key for each cycle, as uncontended redsync does */
    bool fenced;           /* request a fencing token */
    enum fault fault;
};

/* Only cycles_per_s is meaningful for a pipelined subject. */
struct measurement {
    double cycles_per_s;
    double cpu_us;                 /* CPU time of the client per cycle */
    double p50_us, p99_us, max_us; /* duration of a cycle, including any wait for the lock */
    double fairness; /* Jain's index of the threads' cycle counts: 1 if all are equal */
};

/* Take one measurement. The result is invalid if bench_is_stopping() afterwards. */
struct measurement measure_subject(struct bench *bench, const struct subject *subject);

/* Return the cycles per second of the library in an external event loop. */
double measure_event_loop(struct bench *bench);

/* Return the mean milliseconds from a release until a waiter has the lock. */
double measure_handover(struct bench *bench, bool redsync_owner, bool redsync_waiter);

#endif
