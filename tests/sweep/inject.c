#include "inject.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>

static const struct injection *_Atomic active;
static atomic_long calls_left, live_blocks;

void inject_start(const struct injection *injection, long call)
{
    calls_left = call;
    live_blocks = 0;
    active = injection;
}

bool inject_stop(void)
{
    active = NULL;
    return calls_left <= 0;
}

long inject_live_blocks(void)
{
    return live_blocks;
}

/* Count a call of `function`. Return true, with errno set, if it must fail. */
static bool must_fail(const char *function)
{
    const struct injection *injection = active;

    if (injection == NULL || strcmp(injection->function, function) != 0)
        return false;

    long left = --calls_left;

    if (left > 0 || (left < 0 && !injection->persistent))
        return false;
    errno = injection->errnum;
    return true;
}

#define WRAPPER(type, name, parameters)                                                            \
    type __real_##name parameters;                                                                 \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters

/* Wrap a function that allocates `blocks` new blocks. */
#define ALLOCATOR(name, blocks, parameters, arguments)                                             \
    WRAPPER(void *, name, parameters)                                                              \
    {                                                                                              \
        if (must_fail("malloc"))                                                                   \
            return NULL;                                                                           \
        live_blocks += (blocks);                                                                   \
        return __real_##name arguments;                                                            \
    }

/* Wrap a function that reports an error by returning `failure`. */
#define FALLIBLE(type, name, failure, parameters, arguments)                                       \
    WRAPPER(type, name, parameters)                                                                \
    {                                                                                              \
        return must_fail(#name) ? (failure) : __real_##name arguments;                             \
    }

ALLOCATOR(malloc, 1, (size_t size), (size))
ALLOCATOR(calloc, 1, (size_t count, size_t size), (count, size))
ALLOCATOR(realloc, block == NULL, (void *block, size_t size), (block, size))
ALLOCATOR(strdup, 1, (const char *text), (text))
ALLOCATOR(strndup, 1, (const char *text, size_t len), (text, len))

WRAPPER(void, free, (void *block))
{
    live_blocks -= block != NULL;
    __real_free(block);
}

WRAPPER(void *, mmap64, (void *at, size_t len, int access, int flags, int fd, off64_t offset))
{
    if (must_fail("mmap64"))
        return MAP_FAILED;
    live_blocks++;
    return __real_mmap64(at, len, access, flags, fd, offset);
}

WRAPPER(int, munmap, (void *at, size_t len))
{
    live_blocks--;
    return __real_munmap(at, len);
}

WRAPPER(int, getaddrinfo,
        (const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **list))
{
    int rc = must_fail("getaddrinfo") ? EAI_MEMORY : __real_getaddrinfo(host, port, hints, list);

    live_blocks += rc == 0;
    return rc;
}

WRAPPER(void, freeaddrinfo, (struct addrinfo * list))
{
    live_blocks--;
    __real_freeaddrinfo(list);
}

FALLIBLE(int, madvise, -1, (void *at, size_t len, int advice), (at, len, advice))
FALLIBLE(int, getentropy, -1, (void *data, size_t len), (data, len))
FALLIBLE(int, pthread_create, errno,
         (pthread_t * thread, const pthread_attr_t *attributes, void *(*run)(void *),
          void *context),
         (thread, attributes, run, context))
FALLIBLE(int, pthread_sigmask, errno, (int how, const sigset_t *set, sigset_t *old),
         (how, set, old))
FALLIBLE(int, pipe2, -1, (int *fds, int flags), (fds, flags))
FALLIBLE(int, epoll_create1, -1, (int flags), (flags))
FALLIBLE(int, epoll_ctl, -1, (int set, int how, int fd, struct epoll_event *event),
         (set, how, fd, event))
FALLIBLE(int, ppoll, -1,
         (struct pollfd * fds, nfds_t count, const struct timespec *timeout, const sigset_t *mask),
         (fds, count, timeout, mask))
FALLIBLE(int, socket, -1, (int family, int type, int protocol), (family, type, protocol))
FALLIBLE(int, connect, -1, (int fd, const void *address, socklen_t len), (fd, address, len))
FALLIBLE(int, getsockname, -1, (int fd, void *address, socklen_t *len), (fd, address, len))
FALLIBLE(int, getpeername, -1, (int fd, void *address, socklen_t *len), (fd, address, len))
FALLIBLE(int, setsockopt, -1, (int fd, int level, int name, const void *value, socklen_t len),
         (fd, level, name, value, len))
FALLIBLE(int, getsockopt, -1, (int fd, int level, int name, void *value, socklen_t *len),
         (fd, level, name, value, len))
FALLIBLE(ssize_t, send, -1, (int fd, const void *data, size_t len, int flags),
         (fd, data, len, flags))
FALLIBLE(ssize_t, recv, -1, (int fd, void *data, size_t len, int flags), (fd, data, len, flags))
FALLIBLE(ssize_t, write, -1, (int fd, const void *data, size_t len), (fd, data, len))
FALLIBLE(ssize_t, read, -1, (int fd, void *data, size_t len), (fd, data, len))
FALLIBLE(int, shutdown, -1, (int fd, int how), (fd, how))

/* Linux closes the descriptor even when close() reports an error. */
WRAPPER(int, close, (int fd))
{
    int rc = __real_close(fd);

    return must_fail("close") ? -1 : rc;
}
