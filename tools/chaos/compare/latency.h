/* Measures an uncontended acquire on networks that the proxy simulates. */
#ifndef CHAOS_COMPARE_LATENCY_H
#define CHAOS_COMPARE_LATENCY_H

#include <jansson.h>

enum {
    LATENCY_ESTIMATE_MS = 10000
};

enum latency_case {
    LATENCY_ONE_NODE, /* the nearest one */
    LATENCY_FIVE_NODES,
    LATENCY_NEAREST_DOWN,
    LATENCY_CASES
};

/* Start local servers, and add "median_ms" to each of the `networks`, with a number for each case.
 * Their "rtt_ms" must be sorted. `server` is the server program, or NULL for the default. Stops at
 * the first error and prints it. */
void latency_measure(json_t *networks, const char *server);

#endif
