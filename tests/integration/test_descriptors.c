/*
 * A program that has closed its standard descriptors. It may still print to them, or open them
 * again, so the library must not use those numbers. The linker redirects the library's calls that
 * open a descriptor to wrappers.
 */
#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <netdb.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "async.h"
#include "locking.h"
#include "os/resolver.h"
#include "os/system.h"
#include "os/tls.h"
#include "servers.h"
#include "support.h"

enum {
    STANDARD_FDS = 3,
    ALL = (1 << STANDARD_FDS) - 1 /* A set of descriptors has one bit for each. */
};

/* Most tests loop over these cases. In the second, the program closes the placeholders too. */
enum {
    WITH_PLACEHOLDERS,
    WITHOUT_PLACEHOLDERS,
    CASES
};

static int saved[STANDARD_FDS];
static atomic_int unprotected; /* the set from which the wrappers remove the placeholders */
static atomic_bool took_standard_fd;
static atomic_bool lacks_dev_null;
static atomic_int stalled_output; /* what a write to descriptor 1 could still refer to, or -1 */

static bool is_placeholder(int fd)
{
    struct stat status;

    return fstat(fd, &status) == 0 && S_ISCHR(status.st_mode);
}

static void remove_placeholders(void)
{
    for (int fd = 0; fd < STANDARD_FDS; fd++)
        if ((unprotected & 1 << fd) && is_placeholder(fd))
            (void)close(fd);
}

static void record_new_fd(int fd)
{
    if (fd < STANDARD_FDS)
        took_standard_fd = true;
    if (fd == STDOUT_FILENO && stalled_output < 0)
        stalled_output = fcntl(fd, F_DUPFD_CLOEXEC, STANDARD_FDS);
}

/* `new_fd` is the lowest descriptor that the call has opened. */
#define WRAP(name, parameters, arguments, new_fd)                                                  \
    int __real_##name parameters;                                                                  \
    int __wrap_##name parameters;                                                                  \
    int __wrap_##name parameters                                                                   \
    {                                                                                              \
        remove_placeholders();                                                                     \
        int result = __real_##name arguments;                                                      \
        if (result >= 0)                                                                           \
            record_new_fd(new_fd);                                                                 \
        return result;                                                                             \
    }

WRAP(socket, (int family, int type, int protocol), (family, type, protocol), result)
WRAP(epoll_create1, (int flags), (flags), result)
WRAP(pipe, (int *fds), (fds), fds[0])
WRAP(pipe2, (int *fds, int flags), (fds, flags), fds[0])

/* Return the number that the next descriptor will get. */
static int find_lowest_free_fd(void)
{
    int fd = 0;

    while (fcntl(fd, F_GETFD) >= 0)
        fd++;
    return fd;
}

/* The C library and OpenSSL open descriptors inside these calls, and close them again. */
WRAP(getaddrinfo,
     (const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found),
     (host, port, hints, found), find_lowest_free_fd())
WRAP(redlock__tls_new,
     (const struct redlock__tls_settings *settings, struct redlock__tls **tls,
      redlock_error *error),
     (settings, tls, error), find_lowest_free_fd())

int __wrap_open(const char *path, int flags, ...);
int __wrap_open64(const char *path, int flags, ...) __attribute__((alias("__wrap_open")));

int __wrap_open(const char *path, int flags, ...)
{
    if (lacks_dev_null && strcmp(path, "/dev/null") == 0)
        path = "/dev/null/missing";
    return openat(AT_FDCWD, path, flags, 0600);
}

static void set_up(void)
{
    servers_start(1);
    for (int fd = 0; fd < STANDARD_FDS; fd++)
        saved[fd] = fcntl(fd, F_DUPFD_CLOEXEC, STANDARD_FDS);
    took_standard_fd = false;
    stalled_output = -1;
}

static void tear_down(void)
{
    unprotected = 0;
    lacks_dev_null = false;
    if (stalled_output >= 0)
        (void)close(stalled_output);
    for (int fd = 0; fd < STANDARD_FDS; fd++) {
        (void)dup2(saved[fd], fd);
        (void)close(saved[fd]);
    }
    servers_stop();
}

static void close_standard_fds(int set, int variant)
{
    for (int fd = 0; fd < STANDARD_FDS; fd++)
        if (set & 1 << fd)
            (void)close(fd);
    unprotected = variant == WITHOUT_PLACEHOLDERS ? set : 0;
}

/* Assert that each descriptor is closed or a placeholder. With placeholders, the library must not
 * have used one even briefly, because a write in that moment could raise SIGPIPE. */
static void assert_unused(int set, int variant)
{
    ck_assert_int_eq(took_standard_fd, variant == WITHOUT_PLACEHOLDERS);
    for (int fd = 0; fd < STANDARD_FDS; fd++) {
        if (!(set & 1 << fd) || fcntl(fd, F_GETFD) < 0)
            continue;
        ck_assert_msg(is_placeholder(fd), "descriptor %d is in use", fd);
        ck_assert_int_eq(fcntl(fd, F_GETFD), FD_CLOEXEC);
        ck_assert(write(fd, "", 1) < 0 && errno == EBADF);
    }
}

static redlock_client *new_ready_client(void)
{
    redlock_client *client = client_of(servers_uris(), 1, TOLERANT_MS);

    AWAIT(is_idle_with_nodes(client, 1));
    return client;
}

/* The loop covers every combination, because a pipe takes the two lowest numbers. */
START_TEST(test_new_client_avoids_them)
{
    int set = 1 + _i % ALL, variant = _i / ALL;
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client;

    close_standard_fds(set, variant);
    client = new_ready_client();
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    assert_unused(set, variant);
    redlock_client_free(client);
}
END_TEST

/* As in a chroot. The placeholders must behave like a read-only /dev/null. */
START_TEST(test_placeholders_do_not_need_dev_null)
{
    int set = _i;
    char byte = 0;

    lacks_dev_null = true;
    close_standard_fds(set, WITH_PLACEHOLDERS);
    redlock_client_free(new_ready_client());
    for (int fd = 0; fd < STANDARD_FDS; fd++) {
        if (!(set & 1 << fd))
            continue;
        ck_assert_int_eq(fcntl(fd, F_GETFD), FD_CLOEXEC);
        ck_assert(write(fd, &byte, 1) < 0 && errno == EBADF);
        ck_assert_int_eq(read(fd, &byte, 1), 0);
    }
}
END_TEST

START_TEST(test_resolver_avoids_them)
{
    struct redlock__endpoint endpoint = {.host = "localhost", .port = 6379};
    struct redlock__addresses found;
    struct redlock__lookup *lookup;
    const char *error;

    close_standard_fds(ALL, WITH_PLACEHOLDERS);
    lookup = redlock__lookup_new(&endpoint, -1);
    AWAIT(redlock__lookup_result(lookup, &found, &error));
    ck_assert_uint_gt(found.count, 0);
    assert_unused(ALL, WITH_PLACEHOLDERS);
    redlock__lookup_free(lookup);
}
END_TEST

START_TEST(test_openssl_avoids_them)
{
    const char *uri = "rediss://127.0.0.1:1";

    if (!REDLOCK__HAS_TLS)
        SKIP("built without TLS");
    close_standard_fds(ALL, WITH_PLACEHOLDERS);
    redlock_client_free(client_of(&uri, 1, TOLERANT_MS));
    assert_unused(ALL, WITH_PLACEHOLDERS);
}
END_TEST

/* If the server got this line, its "OK" could pass for the grant of the next acquire. */
START_TEST(test_printing_does_not_reach_a_later_connection)
{
    static const char line[] = "SET printed 1\n";
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client = new_ready_client();
    redisContext *admin = servers_connect(0);
    uint64_t connects = stats_of(client).connects;

    freeReplyObject(redisCommand(admin, "SET job another-owner"));
    close_standard_fds(1 << STDOUT_FILENO, _i);
    freeReplyObject(redisCommand(admin, "CLIENT KILL TYPE normal"));
    AWAIT(stats_of(client).connects > connects && is_idle_with_nodes(client, 1));
    ck_assert_int_eq(write(STDOUT_FILENO, line, sizeof line - 1), -1);
    ck_assert_int_eq(send(stalled_output, line, sizeof line - 1, MSG_NOSIGNAL), -1);
    assert_rc(try_lock(client, &request), REDLOCK_BUSY);
    assert_unused(1 << STDOUT_FILENO, _i);
    redlock_client_free(client);
    redisFree(admin);
}
END_TEST

START_TEST(test_external_loop_avoids_them)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_options options = options_with_timeouts(TOLERANT_MS);
    redlock_client *client;
    redlock_lock *lock;

    options.external_loop = 1;
    close_standard_fds(ALL, _i);
    client = new_client(servers_uris(), 1, &options);
    lock = start_acquire(client, "job", &request);
    assert_rc(run_until_done(client, lock), REDLOCK_OK);
    assert_unused(ALL, _i);
    assert_rc(release_async(client, lock), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_event_descriptor_avoids_them)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client = new_ready_client();
    redlock_lock *lock = acquire(client, &request);
    struct pollfd watched = {.events = POLLIN};

    (void)servers_command(0, "DEL", "job", NULL);
    close_standard_fds(ALL, _i);
    watched.fd = redlock_event_fd(lock);
    assert_unused(ALL, _i);
    ck_assert_int_eq(fcntl(watched.fd, F_GETFD), FD_CLOEXEC);
    ck_assert(fcntl(watched.fd, F_GETFL) & O_NONBLOCK);
    assert_rc(extend_with_results(lock, LONG_TTL_MS), REDLOCK_LOST);
    AWAIT(poll(&watched, 1, 0) == 1 && watched.revents == POLLIN);
    (void)redlock_release(lock, NULL);
    redlock_client_free(client);
}
END_TEST

/* Only a busy client with many connections opens this descriptor. */
START_TEST(test_watch_avoids_them)
{
    int watch_fd;

    REQUIRE_LINUX("epoll");
    close_standard_fds(ALL, _i);
    watch_fd = redlock__watch_open(NULL, 0);
    ck_assert_int_ge(watch_fd, STANDARD_FDS);
    assert_unused(ALL, _i);
    (void)close(watch_fd);
}
END_TEST

/* Above 2, the limit leaves room for neither end of a pipe, or in case 1 for one of them. */
START_TEST(test_lack_of_a_higher_number_is_an_error)
{
    int lowest_free = find_lowest_free_fd(), rc;
    struct rlimit original, lowered;
    redlock_client *client;

    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &original), 0);
    lowered = (struct rlimit){(rlim_t)(lowest_free + _i), original.rlim_max};
    close_standard_fds(ALL, WITHOUT_PLACEHOLDERS);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &lowered), 0);
    rc = redlock_client_new(servers_uri(0), NULL, &client, test_error());
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &original), 0);
    assert_rc(rc, REDLOCK_ERR_SYSTEM);
    ck_assert_str_eq(test_error()->message, "cannot open a file descriptor: too many open files");
    assert_unused(ALL, WITHOUT_PLACEHOLDERS);
    ck_assert_int_eq(fcntl(lowest_free, F_GETFD), -1);
}
END_TEST

/* Imitate a program that closes its standard output again and again. */
static bool open_as_output(int fds[2], int source)
{
    fds[0] = dup2(source, STDOUT_FILENO);
    return true;
}

START_TEST(test_tries_are_limited)
{
    int fds[2];

    ck_assert(!redlock__open_fds(open_as_output, saved[STDOUT_FILENO], fds));
    ck_assert_int_eq(fds[0], -1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("standard descriptors");
    TCase *tcase = test_add_case(suite, "closed", set_up, tear_down);

    tcase_add_loop_test(tcase, test_new_client_avoids_them, 0, CASES * ALL);
    tcase_add_loop_test(tcase, test_placeholders_do_not_need_dev_null, 1, ALL + 1);
    tcase_add_test(tcase, test_resolver_avoids_them);
    tcase_add_test(tcase, test_openssl_avoids_them);
    tcase_add_loop_test(tcase, test_printing_does_not_reach_a_later_connection, 0, CASES);
    tcase_add_loop_test(tcase, test_external_loop_avoids_them, 0, CASES);
    tcase_add_loop_test(tcase, test_event_descriptor_avoids_them, 0, CASES);
    tcase_add_loop_test(tcase, test_watch_avoids_them, 0, CASES);
    tcase_add_loop_test(tcase, test_lack_of_a_higher_number_is_an_error, 0, 2);
    tcase_add_test(tcase, test_tries_are_limited);
    return test_run_suite(suite);
}
