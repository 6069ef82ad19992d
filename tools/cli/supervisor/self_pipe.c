/* An event is smaller than PIPE_BUF, so writes from threads and signal handlers are atomic. */
#include "cli/supervisor/self_pipe.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

int self_pipe_prepare_fd(int fd, int nonblocking)
{
    int flags;

    if (fcntl(fd, F_SETFD, FD_CLOEXEC) < 0)
        return -1;
    if (!nonblocking)
        return 0;
    flags = fcntl(fd, F_GETFL);
    return flags < 0 ? -1 : fcntl(fd, F_SETFL, flags | O_NONBLOCK);
}

int self_pipe_open(struct self_pipe *events)
{
    int fds[2];

    if (pipe(fds) != 0)
        return -1;
    events->read_fd = fds[0];
    events->write_fd = fds[1];
    if (self_pipe_prepare_fd(fds[0], 1) < 0 || self_pipe_prepare_fd(fds[1], 1) < 0) {
        self_pipe_close(events);
        return -1;
    }
    return 0;
}

void self_pipe_close(struct self_pipe *events)
{
    close(events->read_fd);
    close(events->write_fd);
    events->read_fd = events->write_fd = -1;
}

void self_pipe_post(const struct self_pipe *events, enum event_kind kind, int value,
                    int64_t deadline_ns)
{
    struct event event = {.kind = (int32_t)kind, .value = value, .deadline_ns = deadline_ns};
    int saved = errno;
    ssize_t ignored = write(events->write_fd, &event, sizeof event);

    (void)ignored;
    errno = saved;
}

void self_pipe_post_blocking(const struct self_pipe *events, enum event_kind kind, int value)
{
    struct event event = {.kind = (int32_t)kind, .value = value};

    while (write(events->write_fd, &event, sizeof event) < 0 &&
           (errno == EAGAIN || errno == EINTR)) {
        struct pollfd writable = {.fd = events->write_fd, .events = POLLOUT};

        poll(&writable, 1, -1);
    }
}

int self_pipe_next(const struct self_pipe *events, struct event *event)
{
    ssize_t n;

    do
        n = read(events->read_fd, event, sizeof *event);
    while (n < 0 && errno == EINTR);
    return n == (ssize_t)sizeof *event;
}
