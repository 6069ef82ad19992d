/* Messages between the supervisor and the watchdog. */
#ifndef CLI_SUPERVISOR_IPC_H
#define CLI_SUPERVISOR_IPC_H

#include <stdint.h>

#include "redlock.h"

enum ipc_kind {
    /* supervisor to watchdog */
    IPC_LOCK = 1,       /* value: index of a key; text: its value; fence, permit */
    IPC_START,          /* fork the command: deadline_ns */
    IPC_GO,             /* the terminal is ready, so exec the command */
    IPC_DEADLINE,       /* the deadline changed: deadline_ns */
    IPC_LOST,           /* the lock is gone */
    IPC_SIGNAL,         /* value: signal to forward to the command */
    IPC_IGNORED_SIGNAL, /* the same for a signal that was ignored at startup */
    /* watchdog to supervisor */
    IPC_STARTED,              /* value: the command's process and group */
    IPC_NOT_STARTED,          /* value: errno of fork */
    IPC_NO_EXEC,              /* value: errno of exec */
    IPC_STOPPED,              /* value: the signal that stopped the command */
    IPC_LINGERING,            /* descendants outlive the command; value: as in IPC_EXITED */
    IPC_LEFTOVERS_TERMINATED, /* TERM was sent to what the command left; value: as above */
    IPC_LEFTOVERS_KILLED,     /* KILL was sent to what the command left */
    IPC_DAEMONS,     /* value: number of processes that are left running; text: their names */
    IPC_REFUSED,     /* value: a process that the watchdog may not signal */
    IPC_TERMINATING, /* TERM was sent: deadline_ns in force */
    IPC_KILLED,      /* KILL was sent: deadline_ns in force */
    IPC_EXITED       /* value: exit status, or the negated signal number */
};

struct ipc_message {
    int32_t kind;
    int32_t value;
    int64_t deadline_ns;
    int64_t fence;  /* fencing token, or 0 */
    int64_t permit; /* number of the permit, or 0 */
    char text[REDLOCK_OWNER_LEN];
};

/* Create a close-on-exec socket pair. Return 0, or -1 and set errno. */
int ipc_open(int ends[2]);

/* Send without blocking. Return 0, or -1 if the socket is full or closed. */
int ipc_send(int fd, const struct ipc_message *message);

/* Read one message from a readable socket. Return 1, or 0 if the peer has died. */
int ipc_receive(int fd, struct ipc_message *message);

#endif
