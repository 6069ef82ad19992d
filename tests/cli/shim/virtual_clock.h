/* The clock state that a test shares with the CLI through a memory-mapped file. */
#ifndef VIRTUAL_CLOCK_H
#define VIRTUAL_CLOCK_H

#include <stdint.h>

/* The environment variable that holds the path of the file. */
#define VIRTUAL_CLOCK_VARIABLE "REDLOCK_TEST_CLOCK"

#ifdef __linux__
#define LEASE_CLOCK CLOCK_BOOTTIME
#define WATCHDOG_ERROR_NS 0
#else
#define LEASE_CLOCK CLOCK_MONOTONIC
#define WATCHDOG_ERROR_NS 1000000
#endif

struct virtual_clock {
    _Atomic int64_t offset_ns;   /* added to LEASE_CLOCK */
    _Atomic int64_t stopped_ns;  /* the time at which the clock is stopped, or 0 if it runs */
    _Atomic int64_t watchdog_ns; /* the time for which the watchdog last set its timer */
    _Atomic int hold_start;      /* nonzero: block the main thread after the "acquired" event */
};

static inline int64_t virtual_clock_read(const struct virtual_clock *clock, int64_t real_ns)
{
    int64_t stopped_ns = clock->stopped_ns;

    return stopped_ns != 0 ? stopped_ns : real_ns + clock->offset_ns;
}

#endif
