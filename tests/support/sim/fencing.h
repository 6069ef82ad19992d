/*
 * A seeded workload that checks that fencing tokens increase. Several clients take fenced locks
 * on one key while messages are lost or delayed and lock keys and counters disappear.
 */
#ifndef SIM_FENCING_H
#define SIM_FENCING_H

#include "sim.h"

struct fencing_config {
    enum sim_commit_mode commit_mode; /* how the nodes commit a token */
    bool lose_data;                   /* nodes also restart empty */
    bool rebase;                      /* nodes restart with their data and a higher epoch */
    bool unsafe_recovery;             /* negative control: trust a node that lost its counters */
};

struct fencing_result {
    char violation[256]; /* empty if no checker fired */
    uint64_t acquired, committed;
    uint64_t restarts, recovered; /* restarts; restarted nodes that got a new epoch */
};

/* Run the workload with one seed. */
struct fencing_result fencing_run(uint64_t seed, const struct fencing_config *config);

/* Write a node's membership record and epoch `number`, as redlock_initialize_nodes() does. */
void sim_init_fencing(struct sim *sim, uint32_t node, int64_t number);

#endif
