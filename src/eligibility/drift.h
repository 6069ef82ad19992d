/*
 * Compares a node's wall clock with the local clock to measure drift and detect jumps.
 *
 * If TIME is queued at local time a, and its reply s is read at b, the offset between the clocks
 * lies in [s - b, s - a]. A change of offset is a jump if no kernel could slew that fast, and drift
 * otherwise. Only the lower bound of the drift is used, so asymmetric network delay never makes a
 * clock look fast.
 */
#ifndef REDLOCK__DRIFT_H
#define REDLOCK__DRIFT_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/server_info.h"

enum {
    REDLOCK__DRIFT_MAX_SLEW_PPM = 100000, /* the fastest slew on Linux; anything faster is a jump */
    REDLOCK__DRIFT_WINDOW_MS = 10000      /* minimum period over which drift is measured */
};

/* The clock offset measured by one sample. */
struct redlock__offset {
    int64_t min_ns, max_ns;   /* bounds of server time minus local time */
    int64_t sent_ns, read_ns; /* local times of the request and the reply */
};

/* The measurements of one node's clock. */
struct redlock__drift {
    uint32_t samples;                    /* number of samples, saturating */
    struct redlock__offset last;         /* the latest sample */
    struct redlock__offset older, newer; /* first samples of the two overlapping windows */
    bool has_rate;                       /* slowest_ppm and fastest_ppm are valid */
    int32_t slowest_ppm, fastest_ppm;    /* bounds of the drift; positive if the node is fast */
    int64_t jump_min_ns, jump_max_ns;    /* bounds of the last jump; positive if forward */
    int64_t jump_detected_ns;            /* when the last jump was detected, or 0 */
};

/* Discard all offset, drift and jump measurements of a node's clock. */
void redlock__drift_reset(struct redlock__drift *clock);

/* Update the measurements with a TIME reply. Return true if the clock has jumped in either
 * direction, which discards the drift estimate. */
bool redlock__drift_add_sample(struct redlock__drift *clock,
                               const struct redlock__clock_sample *sample);

/* Return a lower bound of how much faster than the local clock the node's clock runs, in parts per
 * million. Return 0 if it is not known to be fast. */
uint32_t redlock__drift_proven_ppm(const struct redlock__drift *clock);

#endif
