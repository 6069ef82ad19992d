/*
 * The resources that the locks protect: one per key, in memory that all workers share.
 *
 * A resource has a critical section that detects a second occupant, a counter that detects lost
 * updates, and two registers. The plain register accepts every write, like a file. The fenced
 * register rejects a fencing token that is lower than one it has accepted.
 *
 * All operations are lock-free, because a worker may be paused or killed at any instruction.
 */
#ifndef CHAOS_WORKLOAD_RESOURCE_H
#define CHAOS_WORKLOAD_RESOURCE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    RESOURCE_MAX_KEYS = 512
};

struct resource_table;
struct resource;

/* Identifies a lock owner by its acquire call. */
struct resource_writer {
    int64_t invoked_ns, returned_ns;
    int64_t fence; /* 0 without a fencing token */
};

struct resource_write {
    uint64_t sequence; /* counts the writes to the register, including rejected ones */
    bool accepted;
    bool stale; /* A later owner has already written. This does not depend on fencing tokens. */
};

/* Create the shared memory. Returns a descriptor that the caller closes, or -1 and sets errno. */
int resource_table_create(void);

/* Map the shared memory. Returns NULL and sets errno on failure. */
struct resource_table *resource_table_map(int fd);
void resource_table_unmap(struct resource_table *table);

/* Remove a dead worker from all critical sections. */
void resource_table_evict(struct resource_table *table, uint32_t worker);

/* Find or add the resource of a key. Returns NULL if the table is full. */
struct resource *resource_find(struct resource_table *table, const char *key);

/* Enter the critical section. Returns 0, or the number of the worker that already occupies it. */
uint32_t resource_enter(struct resource *resource, uint32_t worker);

/* Leave the critical section. Returns false if the worker was not its occupant. */
bool resource_leave(struct resource *resource, uint32_t worker);

uint64_t resource_read_counter(struct resource *resource);

/* Set the counter to `previous` + 1. Returns false if that overwrote another update. */
bool resource_update_counter(struct resource *resource, uint64_t previous);

/* Write to the plain or the fenced register. */
struct resource_write resource_write(struct resource *resource, bool fenced,
                                     const struct resource_writer *writer);

#endif
