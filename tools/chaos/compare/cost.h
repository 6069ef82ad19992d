/* Measures the cost of an uncontended lock on each deployment, without faults or a proxy. */
#ifndef CHAOS_COMPARE_COST_H
#define CHAOS_COMPARE_COST_H

#include <jansson.h>
#include <stdint.h>

enum {
    COST_THREADS = 8, /* Threads that measure throughput. */
    COST_MAX_ROUNDS = 25
};

/* Return the approximate time for which cost_measure() blocks. */
int64_t cost_estimate_ms(const json_t *deployments, unsigned rounds);

/* Start local servers for all `deployments`, and add a "cost" object to each. The cost has only an
 * "error" field if it could not be measured. `server` is the server program, or NULL for the
 * default. Returns early after subprocess_interrupt(). */
void cost_measure(json_t *deployments, const char *server, unsigned rounds);

#endif
