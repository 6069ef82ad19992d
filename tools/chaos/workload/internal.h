/*
 * The state of a worker process.
 *
 * Standard input is a socket. It carries the spec, the commands and the replies, and the harness
 * shuts it down to request a stop. Standard output is the pipe for history records.
 */
#ifndef CHAOS_WORKLOAD_INTERNAL_H
#define CHAOS_WORKLOAD_INTERNAL_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "chaos/client/client.h"
#include "chaos/workload/lines.h"
#include "chaos/workload/resource.h"
#include "chaos/workload/spec.h"
#include "common/rng.h"

struct worker_state {
    struct worker_spec spec;
    struct resource_table *resources;
    struct client *client;
    struct rng rng;
    int64_t acquire_count;
    struct line_reader control;
};

/* Append a record to the history and take ownership of it. Adds "worker", and "t" if it is missing.
 * Thread-safe. */
void worker_record(const struct worker_state *self, json_t *record);

/* Record the descriptors, threads and memory of the client. `when` is "begin" or "end". */
void worker_record_usage(const struct worker_state *self, const char *when);

/* Return true if the harness requests a stop before the deadline. */
bool worker_wait_for_stop(int64_t deadline_ns);

/* Sleep until history_now() reaches the deadline. Returns false as soon as the worker must stop. */
bool worker_sleep_until(const struct worker_state *self, int64_t deadline_ns);

/* Perform a role until the worker must stop, and release all locks. Renewers run as contenders. */
void contender_run(struct worker_state *self);
void prober_run(struct worker_state *self);
void scripted_run(struct worker_state *self);

#endif
