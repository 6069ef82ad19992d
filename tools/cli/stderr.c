/*
 * Standard error may be a full pipe or a terminal paused with Ctrl-S. Blocking on it would delay
 * signal handling and the release of the lock.
 *
 * The descriptor is shared with the command, so it cannot be made non-blocking, and the command
 * could fill it between a poll and a write. Pipes and terminals are therefore reopened for each
 * line, and sockets use MSG_DONTWAIT. Polling is the fallback.
 *
 * After a line has been dropped, later lines do not wait until a write has succeeded again.
 */
#include "cli/stderr.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"

#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0
#endif

#define MAX_WAIT_NS (100 * CLOCK_NS_PER_MS)
#define CHUNK_SIZE 512 /* the smallest PIPE_BUF that POSIX allows */

static _Atomic int64_t dropped;
static _Atomic int full;      /* the last line did not fit */
static _Atomic int truncated; /* the last line was written in part */

enum kind {
    KIND_FILE,     /* never waits for a reader */
    KIND_REOPENED, /* opened for this line, non-blocking */
    KIND_SOCKET,
    KIND_SHARED
};

static int open_stderr(enum kind *kind)
{
    struct stat status;
    int fd;

    *kind = KIND_FILE;
    if (fstat(STDERR_FILENO, &status) != 0 || S_ISREG(status.st_mode))
        return STDERR_FILENO;
    *kind = KIND_SOCKET;
    if (S_ISSOCK(status.st_mode))
        return STDERR_FILENO;
    *kind = KIND_SHARED;
#ifdef __linux__
    fd = open("/proc/self/fd/2", O_WRONLY | O_NONBLOCK | O_CLOEXEC | O_NOCTTY);
#else
    fd = -1; /* /dev/fd/2 would only duplicate the descriptor */
#endif
    if (fd < 0)
        return STDERR_FILENO;
    *kind = KIND_REOPENED;
    return fd;
}

static ssize_t write_some(int fd, enum kind kind, const char *at, size_t length)
{
    struct pollfd writable = {.fd = fd, .events = POLLOUT};

    if (kind == KIND_SOCKET)
        return send(fd, at, length, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (kind != KIND_SHARED)
        return write(fd, at, length);
    if (poll(&writable, 1, 0) == 0) {
        errno = EAGAIN;
        return -1;
    }
    return write(fd, at, length < CHUNK_SIZE ? length : CHUNK_SIZE);
}

/* Write as much of the line as possible, and return the number of bytes written. */
static size_t write_all(int fd, enum kind kind, const char *line, size_t length, int may_wait)
{
    int64_t end_ns = !may_wait || atomic_load(&full) ? 0 : clock_now_ns() + MAX_WAIT_NS;
    struct pollfd writable = {.fd = fd, .events = POLLOUT};
    size_t done = 0;

    while (done < length) {
        ssize_t n = write_some(fd, kind, line + done, length - done);
        int64_t now_ns;

        if (n > 0) {
            done += (size_t)n;
            continue;
        }
        if (n < 0 && errno == EINTR)
            continue;
        if (n == 0 || (errno != EAGAIN && errno != EWOULDBLOCK))
            break;
        now_ns = clock_now_ns();
        if (now_ns >= end_ns)
            break;
        poll(&writable, 1, clock_poll_timeout(end_ns, now_ns));
    }
    return done;
}

int stderr_write_line(const char *line, size_t length, int may_wait)
{
    int saved = errno;
    enum kind kind;
    int fd = open_stderr(&kind);
    size_t done = 0;

    if (!atomic_load(&truncated) || write_all(fd, kind, "\n", 1, may_wait) == 1) {
        atomic_store(&truncated, 0);
        done = write_all(fd, kind, line, length, may_wait);
    }
    if (done > 0 && done < length)
        atomic_store(&truncated, 1);
    atomic_store(&full, done < length);
    atomic_store(&dropped, done < length ? atomic_load(&dropped) + 1 : 0);
    if (kind == KIND_REOPENED)
        close(fd);
    errno = saved;
    return done < length ? -1 : 0;
}

int64_t stderr_dropped_lines(void)
{
    return atomic_load(&dropped);
}
