/*
 * A program that has closed its standard descriptors. It may still print to them, or open them
 * again, so the library must not use those numbers. The linker redirects the library's calls that
 * open a descriptor to wrappers.
 */
#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "async.h"
#include "locking.h"
#include "os/system.h"
#include "servers.h"
#include "support.h"

enum {
    STANDARD_FDS = 3,
    ALL = (1 << STANDARD_FDS) - 1 /* A set of descriptors has one bit for each. */
};

/* When the program closes its descriptors. Most tests loop over these cases. */
enum {
    BEFOREHAND,
    AT_THE_LAST_MOMENT, /* just before each call that opens a descriptor */
    MOMENTS
};

static int saved[STANDARD_FDS];
static atomic_int closed_late; /* the set that the wrappers close */
static atomic_bool took_standard_fd;

static void close_set(int set)
{
    for (int fd = 0; fd < STANDARD_FDS; fd++)
        if (set & 1 << fd)
            (void)close(fd);
}

/* `new_fd` is the lowest descriptor that the call has opened. */
#define WRAP(name, parameters, arguments, new_fd)                                                  \
    int __real_##name parameters;                                                                  \
    int __wrap_##name parameters;                                                                  \
    int __wrap_##name parameters                                                                   \
    {                                                                                              \
        close_set(closed_late);                                                                    \
        int result = __real_##name arguments;                                                      \
        if (result >= 0 && (new_fd) < STANDARD_FDS)                                                \
            took_standard_fd = true;                                                               \
        return result;                                                                             \
    }

WRAP(socket, (int family, int type, int protocol), (family, type, protocol), result)
WRAP(epoll_create1, (int flags), (flags), result)
WRAP(pipe, (int *fds), (fds), fds[0])
WRAP(pipe2, (int *fds, int flags), (fds, flags), fds[0])

static void set_up(void)
{
    servers_start(1);
    for (int fd = 0; fd < STANDARD_FDS; fd++)
        saved[fd] = fcntl(fd, F_DUPFD_CLOEXEC, STANDARD_FDS);
    took_standard_fd = false;
}

static void tear_down(void)
{
    closed_late = 0;
    for (int fd = 0; fd < STANDARD_FDS; fd++) {
        (void)dup2(saved[fd], fd);
        (void)close(saved[fd]);
    }
    servers_stop();
}

static void close_standard_fds(int set, int moment)
{
    if (moment == BEFOREHAND)
        close_set(set);
    else
        closed_late = set;
}

/* Assert that the descriptors still act as closed. If they were closed beforehand, the library must
 * not have used them even briefly, because a write in that moment would reach its socket. */
static void assert_unused(int set, int moment)
{
    ck_assert_int_eq(took_standard_fd, moment == AT_THE_LAST_MOMENT);
    for (int fd = 0; fd < STANDARD_FDS; fd++) {
        struct stat status;
        char byte = 0;

        if (!(set & 1 << fd) || fstat(fd, &status) != 0)
            continue;
        ck_assert_msg(S_ISCHR(status.st_mode), "descriptor %d is in use", fd);
        ck_assert_int_eq(fcntl(fd, F_GETFD), FD_CLOEXEC);
        ck_assert((fd == STDIN_FILENO ? read(fd, &byte, 1) : write(fd, &byte, 1)) < 0 &&
                  errno == EBADF);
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
    int set = 1 + _i % ALL, moment = _i / ALL;
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client;

    close_standard_fds(set, moment);
    client = new_ready_client();
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    assert_unused(set, moment);
    redlock_client_free(client);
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
    ck_assert(!TEST_ON_LINUX || redlock_fd(client) >= STANDARD_FDS);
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

/* The limit leaves room for neither end of a pipe, or in case 1 for one of them. */
START_TEST(test_lack_of_a_higher_number_is_an_error)
{
    int lowest_free = dup(saved[0]), rc;
    struct rlimit original, lowered;
    redlock_client *client;

    (void)close(lowest_free);
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &original), 0);
    lowered = (struct rlimit){(rlim_t)(lowest_free + _i), original.rlim_max};
    close_standard_fds(ALL, AT_THE_LAST_MOMENT);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &lowered), 0);
    rc = redlock_client_new(servers_uri(0), NULL, &client, test_error());
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &original), 0);
    assert_rc(rc, REDLOCK_ERR_SYSTEM);
    ck_assert_str_eq(test_error()->message, "cannot open a file descriptor: too many open files");
    assert_unused(ALL, AT_THE_LAST_MOMENT);
    ck_assert_int_eq(fcntl(lowest_free, F_GETFD), -1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("standard descriptors");
    TCase *tcase = test_add_case(suite, "closed", set_up, tear_down);

    tcase_add_loop_test(tcase, test_new_client_avoids_them, 0, MOMENTS * ALL);
    tcase_add_loop_test(tcase, test_printing_does_not_reach_a_later_connection, 0, MOMENTS);
    tcase_add_loop_test(tcase, test_external_loop_avoids_them, 0, MOMENTS);
    tcase_add_loop_test(tcase, test_event_descriptor_avoids_them, 0, MOMENTS);
    tcase_add_loop_test(tcase, test_watch_avoids_them, 0, MOMENTS);
    tcase_add_loop_test(tcase, test_lack_of_a_higher_number_is_an_error, 0, 2);
    return test_run_suite(suite);
}
