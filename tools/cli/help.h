/* --help. */
#ifndef CLI_HELP_H
#define CLI_HELP_H

#include <stdio.h>

#include "cli/args.h"

/* Print the help of a command, or the overview for COMMAND_NONE. */
void help_print(FILE *stream, enum cli_command command);

#endif
