/* Fixed-size messages over a socket pair. Sending never blocks, because the peer may be stopped.
 * End of file means that the peer has died. */
#include "cli/supervisor/ipc.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <unistd.h>

#include "cli/supervisor/self_pipe.h"

#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0 /* SIGPIPE is ignored on both sides anyway */
#endif

int ipc_open(int ends[2])
{
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0)
        return -1;
    if (self_pipe_prepare_fd(ends[0], 0) < 0 || self_pipe_prepare_fd(ends[1], 0) < 0) {
        close(ends[0]);
        close(ends[1]);
        return -1;
    }
    return 0;
}

int ipc_send(int fd, const struct ipc_message *message)
{
    ssize_t n;

    do
        n = send(fd, message, sizeof *message, MSG_NOSIGNAL | MSG_DONTWAIT);
    while (n < 0 && errno == EINTR);
    return n == (ssize_t)sizeof *message ? 0 : -1;
}

int ipc_receive(int fd, struct ipc_message *message)
{
    char *at = (char *)message;
    size_t got = 0;

    while (got < sizeof *message) {
        ssize_t n = recv(fd, at + got, sizeof *message - got, MSG_WAITALL);

        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return 0;
        got += (size_t)n;
    }
    return 1;
}
