/*
 * Virtual time for the CLI processes that a test starts.
 *
 * A test takes a lock of VIRTUAL_TTL, which no slow machine can use up, and then moves the clock
 * to the moment of interest. The clocks of the servers do not move with it.
 */
#ifndef VIRTUAL_TIME_H
#define VIRTUAL_TIME_H

#include <stdint.h>

#include "driver.h"

#define MILLISECOND_NS INT64_C(1000000)
#define MINUTE_NS (60000 * MILLISECOND_NS)

/* Renewal is due after 200 seconds, and the default grace period is 2 minutes. */
#define VIRTUAL_TTL "10m"

/* Put every process that is started later on virtual time. */
void virtual_time_start(void);

/* Make the running servers the CLI's nodes, use strict mode with VIRTUAL_TTL, and call
 * virtual_time_start(). */
void virtual_time_set_up(void);

/* Return to real time and stop the servers. */
void virtual_time_tear_down(void);

/* Move the clock forward and let it run on from there. */
void virtual_time_advance(int64_t ns);

/* Move the clock forward to at_ns and stop it until the next virtual_time_advance(). */
void virtual_time_stop_at(int64_t at_ns);

/* Stop the clock until the next virtual_time_advance(). */
void virtual_time_stop(void);

/* Move the clock forward by `ns` and stop it there. */
void virtual_time_step(int64_t ns);

/*
 * Start a command that acquires "k", and keep the clock stopped until node_count nodes have the
 * key. With a running clock, the CLI leaves out the nodes that are slow to connect.
 */
void virtual_time_acquire(struct driver *driver, const char *const *args, int node_count);

/* Return the time at which the watchdog will next signal the command. */
int64_t virtual_time_watchdog_ns(void);
int virtual_time_watchdog_is_at(int64_t at_ns);

/* Move the clock past the next renewal, and wait until the watchdog has the new deadline. */
void virtual_time_renew(void);

/* While `hold` is set, block `run -v` or `run --json` before it starts its command. */
void virtual_time_hold_start(int hold);

#endif
