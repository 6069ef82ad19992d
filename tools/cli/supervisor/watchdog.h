/* The process that starts the command and enforces its deadline. */
#ifndef CLI_SUPERVISOR_WATCHDOG_H
#define CLI_SUPERVISOR_WATCHDOG_H

#include <stdint.h>
#include <sys/types.h>

#include "cli/args.h"
#include "cli/supervisor/signals.h"

struct watchdog_config {
    const struct cli_args *args;
    int64_t grace_ns, margin_ns;
    const struct signals *signals; /* the signal state that the command inherits */
};

/* Fork the watchdog. Call this with all signals blocked and before starting any thread. Return its
 * process ID and set *channel to the supervisor's socket, or return -1. */
pid_t watchdog_start(const struct watchdog_config *config, int *channel);

#endif
