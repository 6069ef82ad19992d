/* Exit statuses of the command line. They are part of its contract: see redlock(1). */
#ifndef CLI_EXIT_CODES_H
#define CLI_EXIT_CODES_H

enum {
    CLI_OK = 0,
    CLI_FREE = 1,             /* show: the lock is not held */
    CLI_ERRORS_FOUND = 1,     /* doctor: at least one finding is an error */
    CLI_USAGE = 64,           /* the command line, or an option's value, is wrong */
    CLI_NO_QUORUM = 69,       /* too few nodes voted */
    CLI_INTERNAL = 70,        /* a resource ran out, or the watchdog failed */
    CLI_LOST = 73,            /* the lock expired or was lost */
    CLI_BUSY = 75,            /* another client holds the lock; see -E */
    CLI_MISCONFIGURED = 78,   /* unsuitable nodes or rejected credentials */
    CLI_NOT_EXECUTABLE = 126, /* as in the shell */
    CLI_NOT_FOUND = 127,
    CLI_SIGNAL_BASE = 128 /* 128 + n: ended by signal n */
};

/* Returned in place of an exit status when the command should proceed. */
#define CLI_CONTINUE (-1)

struct cli_args;

/* Return the exit status for a result of the library. */
int exit_status_for(const struct cli_args *args, int rc);

#endif
