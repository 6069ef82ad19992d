/*
 * A lock in a worker's hands, and all that is told about it: each call goes into the history before
 * and after, with times taken right there.
 */
#ifndef CHAOS_WORKLOAD_OPS_H
#define CHAOS_WORKLOAD_OPS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "chaos/workload/internal.h"

struct handle {
    struct worker_self *self;
    struct hold *hold;
    char name[SPEC_NAME_LEN];
    int slot; /* of the name, in shared memory */
    uint64_t session;
    bool held;        /* as last seen */
    int64_t asked_ns; /* when */
    bool inside;
    bool counting; /* the counter was read as `counted`, and not written back yet */
    bool lost_update;
    uint64_t counted;
};

/* NULL: not held. record: NULL, or gets a new reference to the return record, as these three all
 * do. wish->number is given here. */
struct handle *op_acquire(struct worker_self *self, struct wish *wish, json_t **record);
bool op_extend(struct handle *handle, int64_t ttl_ms, json_t **record);
/* Leaves first, if it is still inside. Frees the grip. */
void op_release(struct handle *handle, json_t **record);

/* is_held(), now. Told if that has changed, if the last time it was asked is so long ago that the
 * process must have been stopped, or if `tell`. */
bool op_check(struct handle *handle, bool tell);

/* Takes the witness and reads the counter. */
struct entry op_enter(struct handle *handle);

/* Writes the counter back, once; op_leave() tells whether an update was lost. */
void op_count(struct handle *handle);

struct left {
    bool ok, lost_update;
};
/* Writes the counter back if that isn't done yet and the lock is still held, or `blind`. */
struct left op_leave(struct handle *handle, bool blind);

/* To one cell of the guarded resource. False: not written, since it isn't held, and not `blind`; or
 * since the fenced cell wants a fence. */
bool op_write(struct handle *handle, bool fenced, bool blind, struct written *written);

#endif
