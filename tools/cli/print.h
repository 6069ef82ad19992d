/* Lines on standard error. messages.h has the texts that commands share. */
#ifndef CLI_PRINT_H
#define CLI_PRINT_H

#include "cli/args.h"

/* Print "redlock: " and a line, unless --quiet or --json is set. */
void print_message(const struct cli_args *args, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Print a line if --verbose is set. */
void print_verbose(const struct cli_args *args, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Print a line if --verbose is set, without waiting for a full standard error. */
void print_log(const struct cli_args *args, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Print a line regardless of the options. */
void print_always(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
