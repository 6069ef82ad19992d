/*
 * The watchdog is a child process. A thread or a signal handler would interfere with the tests of
 * threads and signals, and ThreadSanitizer may never run a handler in a thread that hangs.
 */
#include "watchdog.h"

#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    TICK_MS = 100
};

/* The latest test, in shared memory. */
static struct progress {
    _Atomic(const char *) function;
    atomic_int iteration;
    atomic_long elapsed_ms;
} * progress;

static pid_t watchdog;

/* Abort `program` when its timeout has passed. Return early if it has ended. */
static void watch(pid_t program, double timeout_s)
{
    while ((double)atomic_fetch_add(&progress->elapsed_ms, TICK_MS) < timeout_s * 1000) {
        (void)poll(NULL, 0, TICK_MS);
        if (getppid() != program)
            return;
    }
    (void)fprintf(stderr, "%s (iteration %d) or a fixture after it did not finish in %g s.\n",
                  progress->function, progress->iteration, timeout_s);
    (void)kill(program, SIGABRT);
}

void watchdog_start(double timeout_s)
{
    pid_t program = getpid();

    if (timeout_s <= 0)
        return;
    progress =
        mmap(NULL, sizeof *progress, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    (void)fflush(NULL); /* The child must not inherit buffered output. */
    if (progress == MAP_FAILED || (watchdog = fork()) < 0) {
        perror("cannot start the watchdog");
        exit(EXIT_FAILURE);
    }
    if (watchdog == 0) {
        watch(program, timeout_s);
        _exit(EXIT_SUCCESS);
    }
    watchdog_restart("main", 0);
}

void watchdog_restart(const char *function, int iteration)
{
    if (watchdog == 0)
        return;
    progress->elapsed_ms = 0;
    progress->function = function;
    progress->iteration = iteration;
}

void watchdog_stop(void)
{
    if (watchdog == 0)
        return;
    (void)kill(watchdog, SIGKILL);
    (void)waitpid(watchdog, NULL, 0);
    watchdog = 0;
}
