/* Signal handling for the supervisor, the watchdog and the command. */
#ifndef CLI_SUPERVISOR_SIGNALS_H
#define CLI_SUPERVISOR_SIGNALS_H

#include <signal.h>
#include <sys/types.h>

#include "cli/supervisor/self_pipe.h"

#define SIGNALS_COUNT 14

/* The dispositions and mask at startup, which the command inherits. */
struct signals {
    struct sigaction saved[SIGNALS_COUNT];
    sigset_t mask;
};

void signals_save(struct signals *signals);

/* Return 1 if the signal was ignored at startup. */
int signals_ignored(const struct signals *signals, int number);

/* Restore the saved dispositions and mask. */
void signals_restore(const struct signals *signals);

/* Block all signals, and store the previous mask for signals_unblock(). */
void signals_block(sigset_t *old);
void signals_unblock(const sigset_t *old);

/* Post terminating and job control signals to `events`, unless they were ignored at startup. Ignore
 * SIGPIPE and SIGTTOU. */
void signals_catch(const struct signals *signals, const struct self_pipe *events);

/* After signals_catch(), also post the signals that it left ignored. */
void signals_catch_ignored(void);

/* Reap the children that have exited, but not `child`. Its zombie can hide the others. */
void signals_reap_except(pid_t child);

/* Reap every child except `watchdog` as soon as it exits. A process inherits children through exec,
 * and as PID 1 it adopts all orphans of its container. */
void signals_start_reaping(pid_t watchdog);
void signals_stop_reaping(void);

/* Ignore the signals that would stop or terminate the watchdog, and post SIGCHLD to `events`. */
void signals_set_for_watchdog(const struct self_pipe *events);

/* Return 1 if the signal requests termination. */
int signals_is_terminating(int number);

/* Return 1 if the signal requests termination and is not commonly given another meaning. */
int signals_is_shutdown(int number);

/* Stop this process with a job control signal, and return when it continues. `whole_group` also
 * stops its process group, except with SIGSTOP. The kernel does not stop an orphaned group. */
void signals_stop(int number, int whole_group);

/* Terminate this process and its group with a signal. A shell leaves a loop only if
 * its child died of SIGINT, so an exit status is no substitute. */
void signals_die(int number);

#endif
