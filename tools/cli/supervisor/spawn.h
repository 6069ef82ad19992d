/* Process creation for the command of `redlock run`. */
#ifndef CLI_SUPERVISOR_SPAWN_H
#define CLI_SUPERVISOR_SPAWN_H

#include <sys/types.h>

#include "cli/supervisor/ipc.h"
#include "cli/supervisor/watchdog.h"

/* Fork the command into a new process group, where it waits for a byte on *channel. If exec fails,
 * the child sends its errno there as an int. Return the process ID, or -1 and set errno. */
pid_t spawn_command(const struct watchdog_config *config, const struct ipc_message *locks,
                    int *channel);

#endif
