/*
 * Operations on a lock and its resource. Each operation records itself in the history. If `reply`
 * is not NULL, it receives a reference to the final record, which the caller must drop.
 */
#ifndef CHAOS_WORKLOAD_OPS_H
#define CHAOS_WORKLOAD_OPS_H

#include "chaos/workload/internal.h"

struct lock_handle {
    struct worker_state *worker;
    struct client_lock *lock;
    int64_t id; /* the number of the acquire call */
    char key[SPEC_KEY_SIZE];
    struct resource *resource;
    struct resource_writer writer;
    bool held;          /* the result of the last check */
    int64_t checked_ns; /* the time of the last check */
    bool inside;        /* in the critical section */
    uint64_t counter;   /* read on entering the critical section */
};

/* Acquire a lock into *handle. Assigns the request's ID and adds the key prefix. Returns false and
 * leaves handle->lock NULL on failure. */
bool op_acquire(struct worker_state *self, struct lock_request request, struct lock_handle *handle,
                json_t **reply);

/* Extend the lock. Returns true on success. */
bool op_extend(struct lock_handle *handle, int64_t ttl_ms, json_t **reply);

/* Leave the critical section if necessary, release the lock and set handle->lock to NULL. */
void op_release(struct lock_handle *handle, json_t **reply);

/* Return the client's view of the lock. Unless `always_record` is set, the check is recorded only
 * after a change or a pause. */
struct lock_status op_check(struct lock_handle *handle, bool always_record);

/* Enter the critical section and read the counter. */
void op_enter(struct lock_handle *handle, json_t **reply);

/* Write to a register if the lock is held or `unchecked` is set. A fenced write also needs a
 * fencing token. Leaves *reply unchanged if nothing was written. */
void op_write(struct lock_handle *handle, bool fenced, bool unchecked, json_t **reply);

#endif
