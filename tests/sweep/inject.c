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
#include <unistd.h>
#if REDLOCK__HAS_TLS
#include <openssl/crypto.h>
#endif

static const struct injection *_Atomic active;
static atomic_long calls_left, live_blocks;
static _Atomic int64_t skipped_ns;
static atomic_bool paused;
static _Thread_local bool thread_is_exempt;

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

bool inject_is_persisting(void)
{
    const struct injection *injection = active;

    return injection != NULL && injection->persistent && calls_left <= 0;
}

void inject_pause(bool pause)
{
    paused = pause;
}

void inject_exempt_thread(bool exempt)
{
    thread_is_exempt = exempt;
}

void inject_skip_time(int64_t ms)
{
    skipped_ns += ms * 1000000;
}

long inject_live_blocks(void)
{
    return live_blocks;
}

/* Return the active injection if it applies to this thread's calls of `function`, or NULL. */
static const struct injection *find_injection(const char *function)
{
    const struct injection *injection = active;

    if (injection == NULL || paused || thread_is_exempt ||
        strcmp(injection->function, function) != 0)
        return NULL;
    return injection;
}

/* Count a call of `function`. Return true, with errno set, if it must fail. */
static bool must_fail(const char *function)
{
    const struct injection *injection = find_injection(function);

    if (injection == NULL)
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

WRAPPER(int64_t, redlock__clock_ns, (void))
{
    return __real_redlock__clock_ns() + skipped_ns;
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

/* The library uses syscall() only for futexes. A signal can interrupt a wait, but not a wake. */
WRAPPER(long, syscall, (long number, long futex, long operation, long a, long b, long c, long d))
{
    enum {
        WAKE_BITSET_PRIVATE = 138
    };

    if ((int)operation != WAKE_BITSET_PRIVATE && must_fail("syscall"))
        return -1;
    return __real_syscall(number, futex, operation, a, b, c, d);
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
FALLIBLE(int, poll, -1, (struct pollfd * fds, nfds_t count, int timeout_ms),
         (fds, count, timeout_ms))
FALLIBLE(int, nanosleep, -1, (const struct timespec *time, struct timespec *left), (time, left))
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

/* The library calls poll() and nanosleep() only after ppoll() has failed. */
WRAPPER(int, ppoll,
        (struct pollfd * fds, nfds_t count, const struct timespec *timeout, const sigset_t *mask))
{
    if (calls_left > 0 && (find_injection("poll") != NULL || find_injection("nanosleep") != NULL)) {
        errno = ENOMEM;
        return -1;
    }
    return must_fail("ppoll") ? -1 : __real_ppoll(fds, count, timeout, mask);
}

/* AddressSanitizer's runtime is linked statically, and needs the other values. */
WRAPPER(long, sysconf, (int name))
{
    return name == _SC_PAGESIZE && must_fail("sysconf") ? -1 : __real_sysconf(name);
}

/* Linux closes the descriptor even when close() reports an error. */
WRAPPER(int, close, (int fd))
{
    int rc = __real_close(fd);

    return must_fail("close") ? -1 : rc;
}

#if REDLOCK__HAS_TLS
static atomic_long openssl_blocks;

static void free_for_openssl(void *block, const char *file, int line)
{
    (void)file;
    (void)line;
    openssl_blocks -= block != NULL;
    __real_free(block);
}

static void *reallocate_for_openssl(void *block, size_t size, const char *file, int line)
{
    if (size == 0) {
        free_for_openssl(block, file, line);
        return NULL;
    }
    if (must_fail("CRYPTO_malloc"))
        return NULL;
    openssl_blocks += block == NULL;
    return __real_realloc(block, size);
}

static void *allocate_for_openssl(size_t size, const char *file, int line)
{
    return reallocate_for_openssl(NULL, size, file, line);
}

bool inject_into_openssl(void)
{
    return CRYPTO_set_mem_functions(allocate_for_openssl, reallocate_for_openssl,
                                    free_for_openssl) == 1;
}

long inject_clean_up_openssl(void)
{
    OPENSSL_cleanup();
    return openssl_blocks;
}
#else
bool inject_into_openssl(void)
{
    return false;
}

long inject_clean_up_openssl(void)
{
    return 0;
}
#endif
