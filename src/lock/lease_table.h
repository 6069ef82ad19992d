#ifndef REDLOCK__LEASE_TABLE_H
#define REDLOCK__LEASE_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "lock/key_table.h"
#include "lock/lease.h"
#include "util/timers.h"

struct redlock__lease_table {
    struct redlock__timers timers; /* of all leases */
    struct redlock__key_table names;
    uint32_t count;
    uint32_t max_locks;
    struct redlock__lease *events_head;
    struct redlock__lease *events_tail;
    struct redlock__lease *work_head;
    struct redlock__lease *work_tail;
    int64_t look_ns;   /* of the lease being served: what it waits for may be there then */
    uint32_t rounds;   /* see redlock__engine_open_rounds() */
    uint32_t renewing; /* extends under way */
    redlock_stats stats;
    bool began;      /* a lock was held: from then on a misfit only loses its vote */
    uint64_t random; /* state of random.h's generator */
};

void redlock__lease_table_destroy(struct redlock__lease_table *leases);

int redlock__lease_table_add(struct redlock__lease_table *leases, const void *key, size_t key_len,
                             const struct redlock__lease_config *config, uint32_t node_count,
                             const uint32_t *node_ppm, struct redlock__lease **created);

void redlock__lease_table_remove(struct redlock__lease_table *leases, struct redlock__lease *lease);

struct redlock__lease *redlock__lease_table_at(const struct redlock__lease_table *leases,
                                               uint32_t i);

/* Puts a lease on the work list, once. NULL is accepted. */
void redlock__lease_table_schedule(struct redlock__lease_table *leases,
                                   struct redlock__lease *lease);

struct redlock__lease *redlock__lease_table_next_runnable(struct redlock__lease_table *leases);

void redlock__lease_table_schedule_waiting(struct redlock__lease_table *leases);

/* The lease being served is looked at again then. */
void redlock__lease_table_recheck_at(struct redlock__lease_table *leases, int64_t then_ns);

void redlock__lease_table_post_events(struct redlock__lease_table *leases,
                                      struct redlock__lease *lease);

redlock_event redlock__lease_table_pull_event(struct redlock__lease_table *leases,
                                              struct redlock__lease **which);

void redlock__lease_table_update_counters(struct redlock__lease_table *leases,
                                          struct redlock__lease *lease);

#endif
