/* Process information from /proc. All functions are thread-safe. */
#ifndef COMMON_PROC_H
#define COMMON_PROC_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct proc_stat {
    char name[16]; /* of the program, as in /proc/PID/comm */
    char state;    /* as in proc(5): 'T' is stopped and 'Z' is a zombie */
    pid_t parent, group, session;
    long threads;
    uint64_t start_ticks; /* since boot; distinguishes processes that had the same PID */
    long rss_pages;
};

/* Read the status of a process or thread without allocating. Return 0, or -1 with errno set. ENOENT
 * and ESRCH mean that it has exited. */
int proc_read_stat(pid_t pid, struct proc_stat *status);
/* Return true if the process with this PID and start time exists and is not a zombie. */
bool proc_is_alive(pid_t pid, uint64_t start_ticks);
/* Return true if the process exists and all of its threads are stopped. */
bool proc_is_stopped(pid_t pid);

#endif
