/*
 * An LD_PRELOAD library that lets a test control the lease clock of the CLI.
 *
 * The kernel knows nothing about virtual time, so every poll timeout is shortened. The CLI reads
 * the clock after each wakeup and therefore notices a jump promptly.
 */
#undef _FORTIFY_SOURCE /* it replaces poll() with an inline function */

#include "virtual_clock.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

enum {
    NS_PER_MS = 1000000,
    NS_PER_S = 1000000000,
    MAX_SLEEP_NS = 10 * NS_PER_MS
};

static struct virtual_clock *shared;
static pid_t loader_pid; /* any other process with this library was forked, as the watchdog is */
static _Thread_local int64_t last_read_ns;

__attribute__((constructor)) static void map_clock(void)
{
    const char *path = getenv(VIRTUAL_CLOCK_VARIABLE);
    int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;

    if (fd < 0)
        abort();
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (shared == MAP_FAILED)
        abort();
    close(fd);
    loader_pid = getpid();
}

static int64_t to_ns(const struct timespec *time)
{
    return (int64_t)time->tv_sec * NS_PER_S + time->tv_nsec;
}

static struct timespec to_timespec(int64_t ns)
{
    return (struct timespec){.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
}

EXPORTED int clock_gettime(clockid_t clock, struct timespec *now)
{
    int rc = (int)syscall(SYS_clock_gettime, clock, now);

    if (rc == 0 && clock == LEASE_CLOCK && shared) {
        last_read_ns = virtual_clock_read(shared, to_ns(now));
        *now = to_timespec(last_read_ns);
    }
    return rc;
}

EXPORTED int ppoll(struct pollfd *fds, nfds_t count, const struct timespec *timeout,
                   const sigset_t *mask)
{
    struct timespec shorter = to_timespec(MAX_SLEEP_NS);

    if (timeout && to_ns(timeout) < MAX_SLEEP_NS)
        shorter = *timeout;
    return (int)syscall(SYS_ppoll, fds, count, timeout ? &shorter : NULL, mask, (size_t)NSIG / 8);
}

EXPORTED int poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    struct timespec timeout = to_timespec((int64_t)timeout_ms * NS_PER_MS);
    int64_t at_ns = last_read_ns + to_ns(&timeout);

    /* Without timerfd, the watchdog's timer is a rounded poll timeout. Ignore its jitter. */
    if (WATCHDOG_ERROR_NS > 0 && shared && count > 1 && getpid() != loader_pid &&
        llabs(at_ns - shared->watchdog_ns) > WATCHDOG_ERROR_NS)
        shared->watchdog_ns = timeout_ms < 0 ? 0 : at_ns;
    return ppoll(fds, count, timeout_ms < 0 ? NULL : &timeout, NULL);
}

/* On request, block `run` after it reports the acquire, until the test lets it continue. */
EXPORTED ssize_t write(int fd, const void *bytes, size_t length)
{
    static const char acquired[] = "acquired";
    ssize_t written = syscall(SYS_write, fd, bytes, length);

    if (!shared || !shared->hold_start)
        return written;
    if (memmem(bytes, length, acquired, strlen(acquired)) != NULL)
        while (shared->hold_start)
            poll(NULL, 0, 1);
    return written;
}

/* Publish the timer of the watchdog, so that a test can wait until a deadline has reached it. */
EXPORTED int timerfd_settime(int fd, int flags, const struct itimerspec *when,
                             struct itimerspec *old)
{
    shared->watchdog_ns = to_ns(&when->it_value);
    return (int)syscall(SYS_timerfd_settime, fd, flags, when, old);
}
