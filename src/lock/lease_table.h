/*
 * All leases of a client, with their timers and statistics.
 *
 * The work list holds the leases that the scheduler must run. The event list holds the leases with
 * events for the application. Both are FIFO, and a lease appears at most once in each.
 */
#ifndef REDLOCK__LEASE_TABLE_H
#define REDLOCK__LEASE_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "lock/key_table.h"
#include "lock/lease.h"
#include "util/log.h"
#include "util/timers.h"

struct redlock__lease_table {
    struct redlock__timers timers; /* one per lease; also used to enumerate the leases */
    struct redlock__key_table keys;
    struct redlock__log *log; /* borrowed; may be NULL */
    uint32_t count;
    uint32_t node_count, quorum;
    const uint32_t *node_ppm; /* drift allowance of each node; borrowed */
    uint32_t max_locks;       /* limit on `count` */
    struct redlock__list events, work;
    int64_t recheck_ns; /* when to run the scheduler's current lease again */
    uint32_t active;    /* leases that wait for their lock or hold it */
    uint32_t renewing;  /* open extend rounds */
    redlock_stats stats;
    uint64_t random; /* state of random.h's generator */
};

/* Free all leases, keys and timers without sending any request. */
void redlock__lease_table_destroy(struct redlock__lease_table *leases);

/* Create a lease for a copy of `key` and store it in *created. Returns REDLOCK_OK,
 * REDLOCK_ERR_LIMIT if max_locks leases exist, or REDLOCK_ERR_MEMORY. */
int redlock__lease_table_add(struct redlock__lease_table *leases, const void *key, size_t key_len,
                             const struct redlock__lease_config *config,
                             struct redlock__lease **created);

/* Make the key of a lease that waits for a semaphore that of the permit with `number`. Returns
 * false, changing nothing, if out of memory. */
bool redlock__lease_table_select_permit(struct redlock__lease_table *leases,
                                        struct redlock__lease *lease, uint32_t number);

/* Undo that after a failed attempt. Does nothing for any other lease. */
void redlock__lease_table_deselect_permit(struct redlock__lease_table *leases,
                                          struct redlock__lease *lease);

/* Remove a lease from the table and free it. It must have no claim, and must have left its key's
 * queue. */
void redlock__lease_table_remove(struct redlock__lease_table *leases, struct redlock__lease *lease);

/* Return the lease at `index` in the timer heap, or NULL after the last one. Changing a timer
 * changes the order. */
struct redlock__lease *redlock__lease_table_at(const struct redlock__lease_table *leases,
                                               uint32_t index);

/* Make the scheduler run a lease at due_ns, which may be REDLOCK__NEVER. */
void redlock__lease_table_set_timer(struct redlock__lease_table *leases,
                                    struct redlock__lease *lease, int64_t due_ns);

/* Queue a lease for the scheduler to run, unless it is NULL or already queued. */
void redlock__lease_table_schedule(struct redlock__lease_table *leases,
                                   struct redlock__lease *lease);

/* Queue a lease ahead of all others, unless it is NULL. */
void redlock__lease_table_schedule_first(struct redlock__lease_table *leases,
                                         struct redlock__lease *lease);

/* Remove and return the first lease of the work list, or NULL if it is empty. */
struct redlock__lease *redlock__lease_table_next_runnable(struct redlock__lease_table *leases);

/* Schedule every lease that waits to start an attempt or has a pending action. */
void redlock__lease_table_schedule_waiting(struct redlock__lease_table *leases);

/* Request that the lease that the scheduler is processing be run again no later than time_ns. */
void redlock__lease_table_recheck_at(struct redlock__lease_table *leases, int64_t time_ns);

/* Queue a lease for event delivery to the application, if it has events and is not queued yet. */
void redlock__lease_table_post_events(struct redlock__lease_table *leases,
                                      struct redlock__lease *lease);

/* Remove and return the next event for the application, and store its lease in *source. A lease's
 * events come in a fixed order, with DONE last. Returns REDLOCK_EVENT_NONE if there is none. */
redlock_event redlock__lease_table_pull_event(struct redlock__lease_table *leases,
                                              struct redlock__lease **source);

/* Update the statistics and the count of open extend rounds if the lease has changed state. */
void redlock__lease_table_update_counters(struct redlock__lease_table *leases,
                                          struct redlock__lease *lease);

/* Add a wait or hold that has ended to the statistics, and start timing the next one. `freed`
 * means that the lease is about to be freed. */
void redlock__lease_table_update_times(struct redlock__lease_table *leases,
                                       struct redlock__lease *lease, bool freed, int64_t now_ns);

#endif
