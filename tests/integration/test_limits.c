/*
 * Timeouts, size limits, argument validation and the supported kinds of endpoint.
 *
 * This program replaces getaddrinfo(). Lookups of names that end in ".hang" block forever.
 * "moving.test" resolves to 127.0.0.1 or to an address that refuses connections.
 */
#include <arpa/inet.h>
#include <check.h>
#include <dlfcn.h>
#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "locking.h"
#include "proxy.h"
#include "redlock.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    CYCLES = 200
};

static atomic_bool moved_away;
static atomic_int lookups;

int getaddrinfo(const char *restrict name, const char *restrict port,
                const struct addrinfo *restrict hints, struct addrinfo **restrict found)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    size_t len = strlen(name);

    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    while (len > 5 && strcmp(name + len - 5, ".hang") == 0)
        (void)pause();
    if (strcmp(name, "moving.test") != 0)
        return real(name, port, hints, found);
    (void)atomic_fetch_add(&lookups, 1);
    return real(atomic_load(&moved_away) ? "127.0.0.3" : "127.0.0.1", port, hints, found);
}

/* ---- helpers ------------------------------------------------------------ */

static redlock_client *tolerant_client(const char *const *uris, size_t n)
{
    redlock_options options = options_with_timeouts(TOLERANT_MS);
    return new_client(uris, n, &options);
}

static int try_binary_key(redlock_client *client, const void *key, size_t len)
{
    struct lock_request request = lock_request(10000, 0);

    request.options.key_len = len;
    return try_key(client, key, &request);
}

/* ---- timeouts ------------------------------------------------------------ */

/* Return a client whose calls hang if they wait for an unresponsive node. */
static redlock_client *client_without_timeouts(const char *const *uris)
{
    redlock_options options = options_with_timeouts(UNREACHED_MS);

    return new_client(uris, N, &options);
}

static void run_cycles(redlock_client *client)
{
    struct lock_request request = lock_request(30000, 0);

    for (int i = 0; i < CYCLES; i++)
        assert_rc(try_lock(client, &request), REDLOCK_OK);
}

/* One node accepts connections but never replies, and the name of another never resolves. */
START_TEST(test_two_unreachable_nodes_do_not_block)
{
    const char *uris[N] = {servers_uri(0), servers_black_hole(), servers_uri(2), "redis://x.hang",
                           servers_uri(4)};
    redlock_client *client = client_without_timeouts(uris);

    run_cycles(client);
    redlock_client_free(client);
}
END_TEST

/* Two nodes stop replying after the client has connected to them. */
START_TEST(test_two_paused_nodes_do_not_block)
{
    redlock_client *client = client_without_timeouts(servers_uris());

    AWAIT(count_ready_nodes(client) == N);
    servers_suspend(1);
    servers_suspend(3);
    run_cycles(client);
    servers_resume(1);
    servers_resume(3);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* Imitate a TLS port that receives plaintext: send each client a fatal alert and close. */
static void *serve_tls_alerts(void *argument)
{
    static const char alert[] = {0x15, 0x03, 0x03, 0x00, 0x02, 0x02, 0x46};
    const int *listener = argument;
    char bytes[64];
    int fd;

    while ((fd = accept(*listener, NULL, NULL)) >= 0) {
        (void)!recv(fd, bytes, sizeof bytes, 0);
        (void)send(fd, alert, sizeof alert, MSG_NOSIGNAL);
        (void)close(fd);
    }
    return NULL;
}

static int listen_anywhere(char *uri, size_t size)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t len = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(listen(fd, 16), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    (void)snprintf(uri, size, "redis://127.0.0.1:%d", ntohs(address.sin_port));
    return fd;
}

/* Only one node works. Two never reply, one never resolves, and one expects TLS. */
START_TEST(test_wait_times_out_with_a_reason_per_node)
{
    struct proxy *hole = proxy_new(servers_port(1));
    char tls_uri[64];
    int listener = listen_anywhere(tls_uri, sizeof tls_uri);
    const char *uris[N] = {servers_uri(0), servers_black_hole(), proxy_uri(hole), "redis://x.hang",
                           tls_uri};
    struct lock_request request = lock_request(10000, 200);
    redlock_client *client;
    redlock_node_health health[N];
    pthread_t tls;

    proxy_set(hole, PROXY_REQUESTS, PROXY_HOLD);
    ck_assert_int_eq(pthread_create(&tls, NULL, serve_tls_alerts, &listener), 0);
    for (int round = 0; round < 3; round++) {
        client = client_without_timeouts(uris);
        AWAIT(redlock_health(client, health, N) == N && health[4].text[0] != '\0');
        assert_rc(try_lock(client, &request), REDLOCK_TIMED_OUT);
        assert_rc(test_error()->cause, REDLOCK_NO_QUORUM);
        for (int i = 1; i < N; i++) {
            ck_assert_int_eq(results[i].vote, REDLOCK_VOTE_DOWN);
            ck_assert_str_ne(results[i].text, "");
        }
        ck_assert_msg(strstr(results[4].text, "0x15") != NULL, "%s", results[4].text);
        redlock_client_free(client);
    }
    ck_assert_str_eq(servers_command(0, "EXISTS", "job", NULL), "0");
    (void)shutdown(listener, SHUT_RDWR);
    ck_assert_int_eq(pthread_join(tls, NULL), 0);
    (void)close(listener);
    proxy_free(hole);
}
END_TEST

/* The default node timeout grows with the TTL, but is capped. */
START_TEST(test_long_ttl_has_a_short_node_timeout)
{
    redlock_options options = default_options();
    struct lock_request request = lock_request(36000000, 0);
    redlock_client *client;

    client = new_client(servers_uris(), N, &options);
    AWAIT(count_ready_nodes(client) == N);
    for (int i = 0; i < 3; i++)
        servers_suspend(i);
    assert_rc(try_lock(client, &request), REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(strstr(results[0].text, "500 ms"));
    redlock_client_free(client);
}
END_TEST

/* No node has timed out when the wait ends, so the cause is REDLOCK_BUSY from the first attempt. */
START_TEST(test_wait_ending_mid_attempt_reports_the_previous_cause)
{
    struct proxy *proxies[3];
    const char *uris[N] = {servers_uri(0), servers_uri(1)};
    redlock_options options = options_with_timeouts(60000);
    struct lock_request request = lock_request(10000, 2000);
    redlock_client *client;

    for (int i = 0; i < N; i++)
        (void)servers_command(i, "SET", "job", "other", NULL);
    for (int i = 0; i < 3; i++) {
        proxies[i] = proxy_new(servers_port(2 + i));
        uris[2 + i] = proxy_uri(proxies[i]);
    }
    client = new_client(uris, N, &options);
    AWAIT(is_idle_with_nodes(client, N)); /* the first attempt must reach every node */
    for (int i = 0; i < 3; i++)           /* hold replies from the first release onwards */
        proxy_set_at(proxies[i], servers_release_command(0), 1, PROXY_REPLIES, PROXY_HOLD);
    assert_rc(try_lock(client, &request), REDLOCK_TIMED_OUT);
    assert_rc(test_error()->cause, REDLOCK_BUSY);
    ck_assert_uint_eq(stats_of(client).attempts, 2);
    for (int i = 0; i < 3; i++)
        proxy_cut(proxies[i]);
    redlock_client_free(client);
    for (int i = 0; i < 3; i++)
        proxy_free(proxies[i]);
}
END_TEST

/* ---- sizes and counts ---------------------------------------------------- */

START_TEST(test_bad_arguments_are_refused_before_anything_is_sent)
{
    static char key[REDLOCK_MAX_KEY_LEN + 1];
    redlock_client *client = tolerant_client(servers_uris(), N);
    struct lock_request request;
    static const int64_t bad_ttls[] = {0, -1, INT64_MIN, 2, REDLOCK_MAX_TTL_MS + 1, INT64_MAX};
    redlock_lock *lock = NULL;

    AWAIT(count_ready_nodes(client) == N);
    servers_reset_counts();
    ck_assert_int_eq(try_binary_key(client, key, sizeof key), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(try_binary_key(client, "", 0), REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(try_binary_key(client, "libredlock:marker", 17), REDLOCK_ERR_ARGUMENT);
    for (size_t i = 0; i < sizeof bad_ttls / sizeof bad_ttls[0]; i++) {
        request = lock_request(bad_ttls[i], 0);
        ck_assert_int_eq(
            redlock_acquire(client, "job", request.ttl_ms, &request.options, &lock, test_error()),
            REDLOCK_ERR_ARGUMENT);
    }
    request = lock_request(10000, REDLOCK_MAX_WAIT_MS + 1);
    ck_assert_int_eq(try_lock(client, &request), REDLOCK_ERR_ARGUMENT);
    request = lock_request(10000, -2);
    ck_assert_int_eq(try_lock(client, &request), REDLOCK_ERR_ARGUMENT);
    request = lock_request(10000, 0);
    request.options.min_validity_ms = 10000;
    ck_assert_int_lt(try_lock(client, &request), 0);
    ck_assert_ptr_null(lock);
    for (int i = 0; i < N; i++)
        ck_assert_int_eq(servers_count(i, "set") + servers_count(i, "eval"), 0);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_shortest_and_longest_keys_work)
{
    static char key[REDLOCK_MAX_KEY_LEN], prefix[REDLOCK_MAX_PREFIX_LEN + 1];
    redlock_options options = options_with_timeouts(TOLERANT_MS);
    redlock_client *client = tolerant_client(servers_uris(), N), *prefixed;
    redlock_lock_options binary = {0};
    redlock_lock *lock = NULL;

    for (size_t i = 0; i < sizeof key; i++)
        key[i] = (char)i;
    memset(prefix, '{', sizeof prefix - 1);
    options.prefix = prefix;
    prefixed = new_client(servers_uris(), N, &options);
    for (size_t len = 1; len <= sizeof key; len += sizeof key - 1)
        ck_assert_int_eq(try_binary_key(client, key, len), REDLOCK_OK);
    ck_assert_int_eq(try_binary_key(prefixed, key, sizeof key - sizeof prefix + 1), REDLOCK_OK);
    ck_assert_int_eq(try_binary_key(prefixed, key, sizeof key - sizeof prefix + 2),
                     REDLOCK_ERR_ARGUMENT);
    binary.key_len = 1;
    ck_assert_int_eq(redlock_acquire(client, key, 10000, &binary, &lock, test_error()), REDLOCK_OK);
    ck_assert_int_eq(try_binary_key(client, key, 2),
                     REDLOCK_OK); /* the key is not truncated at a NUL */
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(prefixed);
    redlock_client_free(client);
}
END_TEST

/* Processes lower this limit when they enter a sandbox. */
START_TEST(test_lock_survives_a_lowered_descriptor_limit)
{
    redlock_client *client = client_of(servers_uris(), N, LONG_TTL_MS);
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    struct rlimit before, lowest = {.rlim_cur = 1};
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, N));
    request.options.renew = 1;
    lock = acquire(client, &request);
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &before), 0);
    lowest.rlim_max = before.rlim_max;
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &lowest), 0);
    for (int i = 0; i < 4; i++)
        await_renewal(lock);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    ck_assert_int_eq(try_lock(client, &request), 0);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &before), 0);
    redlock_client_free(client);
}
END_TEST

/* ---- endpoints ---------------------------------------------------------- */

START_TEST(test_user_password_and_database)
{
    char uri[128];
    const char *const uris[] = {uri};
    redlock_client *client;
    struct lock_request request = lock_request(10000, 0);
    redlock_lock *lock;
    const char *clients;

    (void)servers_command(0, "ACL", "SETUSER", "al:ice@x", "on", ">p@ss/w:rd%", "~*", "+@all",
                          NULL);
    (void)snprintf(uri, sizeof uri, "redis://al%%3Aice%%40x:p%%40ss%%2Fw%%3Ard%%25@127.0.0.1:%d/3",
                   servers_port(0));
    client = tolerant_client(uris, 1);
    lock = acquire(client, &request);
    ck_assert_str_eq(servers_command(0, "EVAL",
                                     "redis.call('SELECT', 3) return redis.call('EXISTS', 'job')",
                                     "0", NULL),
                     "1");
    ck_assert_str_eq(servers_command(0, "EXISTS", "job", NULL), "0");
    clients = servers_command(0, "CLIENT", "LIST", NULL);
    ck_assert_ptr_nonnull(strstr(clients, "user=al:ice@x"));
    ck_assert_ptr_nonnull(strstr(clients, "name=libredlock"));
    ck_assert_ptr_null(strstr(results[0].address, "p@ss"));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

/* An IPv6 address and a unix socket; skipped without IPv6. */
START_TEST(test_ipv6_and_unix_socket)
{
    char path[64], uris[2][128];
    const char *arguments[] = {"--bind", "127.0.0.1", "::1", "--unixsocket", path, NULL};
    struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    struct lock_request request = lock_request(10000, 0);
    int probe = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0), available;

    available = probe >= 0 && bind(probe, (struct sockaddr *)&address, sizeof address) == 0;
    (void)close(probe);
    if (!available)
        arguments[2] = "127.0.0.2";
    (void)snprintf(path, sizeof path, "/tmp/redlock test-%ld.sock", (long)getpid());
    servers_start_with(1, arguments);
    (void)snprintf(uris[0], sizeof uris[0], "unix:///tmp/redlock%%20test-%ld.sock?db=2",
                   (long)getpid());
    (void)snprintf(uris[1], sizeof uris[1], "redis://[::1]:%d", servers_port(0));
    for (int i = 0; i < 1 + available; i++) {
        const char *uri = uris[i];
        redlock_client *client = tolerant_client(&uri, 1);

        assert_rc(try_lock(client, &request), REDLOCK_OK);
        redlock_client_free(client);
    }
    (void)unlink(path);
    if (!available)
        SKIP("no IPv6 loopback address; only the Unix socket was tested");
}
END_TEST

/* Each reconnect repeats the lookup, so the client follows a changed address. */
START_TEST(test_names_are_resolved_again)
{
    char uri[64];
    const char *const uris[] = {uri};
    redlock_client *client;
    struct lock_request request = lock_request(10000, 0), waiting = lock_request(10000, 10000);
    int before;

    (void)snprintf(uri, sizeof uri, "redis://moving.test:%d", servers_port(0));
    atomic_store(&moved_away, true);
    client = tolerant_client(uris, 1);
    assert_rc(try_lock(client, &request), REDLOCK_NO_QUORUM);
    ck_assert_msg(strstr(results[0].text, "refused") != NULL, "%s", results[0].text);
    atomic_store(&moved_away, false);
    assert_rc(try_lock(client, &waiting), REDLOCK_OK);
    before = atomic_load(&lookups);
    (void)servers_command(0, "CLIENT", "KILL", "TYPE", "normal", NULL);
    AWAIT(stats_of(client).connects == 2);
    ck_assert_int_gt(atomic_load(&lookups), before);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("limits");
    TCase *time = test_add_case(suite, "time", start_five_servers, servers_stop);
    TCase *sizes = test_add_case(suite, "sizes", start_five_servers, servers_stop);
    TCase *endpoints = test_add_case(suite, "endpoints", start_five_servers, servers_stop);

    tcase_add_test(time, test_two_unreachable_nodes_do_not_block);
    tcase_add_test(time, test_two_paused_nodes_do_not_block);
    tcase_add_test(time, test_wait_times_out_with_a_reason_per_node);
    tcase_add_test(time, test_long_ttl_has_a_short_node_timeout);
    tcase_add_test(time, test_wait_ending_mid_attempt_reports_the_previous_cause);
    tcase_add_test(sizes, test_bad_arguments_are_refused_before_anything_is_sent);
    tcase_add_test(sizes, test_shortest_and_longest_keys_work);
    tcase_add_test(sizes, test_lock_survives_a_lowered_descriptor_limit);
    tcase_add_test(endpoints, test_user_password_and_database);
    tcase_add_test(endpoints, test_ipv6_and_unix_socket);
    tcase_add_test(endpoints, test_names_are_resolved_again);
    return test_run_suite(suite);
}
