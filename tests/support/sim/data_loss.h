/*
 * A seeded workload that checks mutual exclusion while nodes restart and lose data. Long-lived
 * and short-lived clients compete for one key with different TTLs, and let some locks expire.
 */
#ifndef SIM_DATA_LOSS_H
#define SIM_DATA_LOSS_H

#include "sim.h"

enum data_loss_kind {
    DATA_LOSS_EMPTY,    /* the node restarts without data */
    DATA_LOSS_FLUSHED,  /* the node is flushed without a restart */
    DATA_LOSS_DURABLE,  /* the node restarts with all its data */
    DATA_LOSS_PROMOTED, /* a replica takes over, with the record but without the lock */
    DATA_LOSS_CORRECTED /* the node restarts empty, and its clock then jumps 300 s ahead */
};

struct data_loss_config {
    enum data_loss_kind kind;
    int64_t max_ttl_ms;
    bool standard; /* the clients do not state max_ttl_ms */
    bool initialized;
    bool trust_records; /* negative control: trust any node that has a membership record */
};

struct data_loss_result {
    char violation[256];     /* empty if no checker fired */
    uint64_t acquired, lost; /* numbers of locks */
    uint64_t restarts;       /* restarts while a lock was held */
};

/* Run the workload with one seed. */
struct data_loss_result data_loss_run(uint64_t seed, const struct data_loss_config *config);

/* Write a membership record that names the node's current run ID. */
void sim_write_record(struct sim *sim, uint32_t node, bool durable);

#endif
