/*
 * A program that has closed its standard descriptors. It may still print to them, or open them
 * again, so the library must not keep a descriptor under those numbers.
 */
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <sys/resource.h>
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

static int saved[STANDARD_FDS];

static void set_up(void)
{
    servers_start(1);
    for (int fd = 0; fd < STANDARD_FDS; fd++)
        saved[fd] = fcntl(fd, F_DUPFD_CLOEXEC, STANDARD_FDS);
}

static void tear_down(void)
{
    for (int fd = 0; fd < STANDARD_FDS; fd++) {
        (void)dup2(saved[fd], fd);
        (void)close(saved[fd]);
    }
    servers_stop();
}

static void close_standard_fds(int set)
{
    for (int fd = 0; fd < STANDARD_FDS; fd++)
        if (set & 1 << fd)
            (void)close(fd);
}

static void assert_closed(int set)
{
    for (int fd = 0; fd < STANDARD_FDS; fd++)
        if (set & 1 << fd)
            ck_assert_msg(fcntl(fd, F_GETFD) < 0, "descriptor %d is open", fd);
}

static redlock_client *new_ready_client(void)
{
    redlock_client *client = client_of(servers_uris(), 1, TOLERANT_MS);

    AWAIT(is_idle_with_nodes(client, 1));
    return client;
}

/* The loop covers every combination, because a pipe takes the two lowest numbers. */
START_TEST(test_new_client_leaves_them_closed)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client;

    close_standard_fds(_i);
    client = new_ready_client();
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    assert_closed(_i);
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
    close_standard_fds(1 << STDOUT_FILENO);
    freeReplyObject(redisCommand(admin, "CLIENT KILL TYPE normal"));
    AWAIT(stats_of(client).connects > connects && is_idle_with_nodes(client, 1));
    ck_assert_int_eq(write(STDOUT_FILENO, line, sizeof line - 1), -1);
    assert_rc(try_lock(client, &request), REDLOCK_BUSY);
    redlock_client_free(client);
    redisFree(admin);
}
END_TEST

START_TEST(test_external_loop_leaves_them_closed)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_options options = options_with_timeouts(TOLERANT_MS);
    redlock_client *client;
    redlock_lock *lock;

    options.external_loop = 1;
    close_standard_fds(ALL);
    client = new_client(servers_uris(), 1, &options);
    lock = start_acquire(client, "job", &request);
    assert_rc(run_until_done(client, lock), REDLOCK_OK);
    assert_closed(ALL);
    assert_rc(release_async(client, lock), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_event_descriptor_leaves_them_closed)
{
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_client *client = new_ready_client();
    redlock_lock *lock = acquire(client, &request);
    struct pollfd watched = {.events = POLLIN};

    (void)servers_command(0, "DEL", "job", NULL);
    close_standard_fds(ALL);
    watched.fd = redlock_event_fd(lock);
    assert_closed(ALL);
    ck_assert_int_eq(fcntl(watched.fd, F_GETFD), FD_CLOEXEC);
    ck_assert(fcntl(watched.fd, F_GETFL) & O_NONBLOCK);
    assert_rc(extend_with_results(lock, LONG_TTL_MS), REDLOCK_LOST);
    AWAIT(poll(&watched, 1, 0) == 1 && watched.revents == POLLIN);
    (void)redlock_release(lock, NULL);
    redlock_client_free(client);
}
END_TEST

/* Only a busy client with many connections opens this descriptor. */
START_TEST(test_watch_leaves_them_closed)
{
    int watch_fd;

    REQUIRE_LINUX("epoll");
    close_standard_fds(ALL);
    watch_fd = redlock__watch_open(NULL, 0);
    ck_assert_int_ge(watch_fd, STANDARD_FDS);
    assert_closed(ALL);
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
    close_standard_fds(ALL);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &lowered), 0);
    rc = redlock_client_new(servers_uri(0), NULL, &client, test_error());
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &original), 0);
    assert_rc(rc, REDLOCK_ERR_SYSTEM);
    ck_assert_str_eq(test_error()->message, "cannot open a file descriptor: too many open files");
    assert_closed(ALL);
    ck_assert_int_eq(fcntl(lowest_free, F_GETFD), -1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("standard descriptors");
    TCase *tcase = test_add_case(suite, "closed", set_up, tear_down);

    tcase_add_loop_test(tcase, test_new_client_leaves_them_closed, 1, ALL + 1);
    tcase_add_test(tcase, test_printing_does_not_reach_a_later_connection);
    tcase_add_test(tcase, test_external_loop_leaves_them_closed);
    tcase_add_test(tcase, test_event_descriptor_leaves_them_closed);
    tcase_add_test(tcase, test_watch_leaves_them_closed);
    tcase_add_loop_test(tcase, test_lack_of_a_higher_number_is_an_error, 0, 2);
    return test_run_suite(suite);
}
