/*
 * A seeded workload of random operations under random faults. After the faults end, no orphaned
 * key may remain and every client must be able to acquire a lock.
 */
#ifndef SIM_SWARM_H
#define SIM_SWARM_H

#include "sim.h"

enum {
    SWARM_CUTS = 1,        /* connections are reset or refused */
    SWARM_DELAYS = 2,      /* traffic is delayed */
    SWARM_BLACK_HOLES = 4, /* traffic and connection attempts are dropped */
    SWARM_SERVERS = 8,     /* nodes pause, or restart with their data */
    SWARM_CLIENTS = 16,    /* clients pause */
    SWARM_ERRORS = 32,     /* nodes reply with errors */
    SWARM_LATE = 64,       /* requests arrive after their connection has closed */
    SWARM_SLOW = 128,      /* latencies rise to as much as 600 ms */
    SWARM_KILLS = 256,     /* one client dies */
    SWARM_ALL = 511
};

struct swarm_result {
    char violation[256]; /* empty if no checker fired */
    uint64_t hash;
    uint64_t steps;
    uint64_t acquired, extended, lost, released; /* totals of the surviving clients */
};

/* Run the workload with one seed, which selects a subset of the SWARM_* mask `faults`. */
struct swarm_result swarm_run(uint64_t seed, uint32_t faults);

#endif
