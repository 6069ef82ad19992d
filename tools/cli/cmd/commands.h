/* The commands: each returns the exit status. */
#ifndef CLI_CMD_COMMANDS_H
#define CLI_CMD_COMMANDS_H

#include "cli/args.h"
#include "cli/client.h"

int command_run(const struct cli_args *args);
int command_acquire(const struct cli_args *args);
int command_extend_or_release(const struct cli_args *args);
int command_show(const struct cli_args *args);
int command_list(const struct cli_args *args);
int command_doctor(const struct cli_args *args);
int command_wait_ready(const struct cli_args *args);

/* Report a failed operation as text or JSON, and return its exit status. */
int command_fail(const struct client *client, int rc);

#endif
