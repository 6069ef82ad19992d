/*
 * Host names: failover, resolver outages and external event loops.
 *
 * This program replaces getaddrinfo(). Every name resolves to 127.0.0.1 and `target_port`,
 * after as many addresses at `silent_port` as `silent_count` says.
 */
#include <arpa/inet.h>
#include <check.h>
#include <dlfcn.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "async.h"
#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "support.h"

enum {
    OLD_PRIMARY,
    NEW_PRIMARY
};

enum {
    DNS_WORKS,
    DNS_FAILS,
    DNS_HANGS
};

enum {
    TTL_MS = 60000
};

static const char *const uris[] = {"redis://node.test"};
static atomic_int target_port, dns_state, silent_port, silent_count;

int getaddrinfo(const char *restrict name, const char *restrict port,
                const struct addrinfo *restrict hints, struct addrinfo **restrict found)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    char target[16];

    (void)name;
    (void)port;
    while (dns_state == DNS_HANGS)
        (void)poll(NULL, 0, 1);
    if (dns_state == DNS_FAILS)
        return EAI_AGAIN;
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    for (int i = 0; i < silent_count; i++, found = &(*found)->ai_next) {
        (void)snprintf(target, sizeof target, "%d", atomic_load(&silent_port));
        ck_assert_int_eq(real("127.0.0.1", target, hints, found), 0);
    }
    (void)snprintf(target, sizeof target, "%d", atomic_load(&target_port));
    return real("127.0.0.1", target, hints, found);
}

static void set_up(void)
{
    servers_start(2);
    target_port = servers_port(OLD_PRIMARY);
    dns_state = DNS_WORKS;
    silent_count = 0;
}

static redlock_client *connect_client(void)
{
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    redlock_client *client = new_client(uris, 1, &options);

    AWAIT(stats_of(client).connects == 1);
    return client;
}

static void force_reconnect(const redlock_client *client)
{
    (void)servers_command(OLD_PRIMARY, "CLIENT", "KILL", "TYPE", "normal", NULL);
    AWAIT(stats_of(client).connects >= 2);
}

static void expect_lock_on_new_primary(redlock_client *client)
{
    struct lock_request request = lock_request(TTL_MS, 20000);
    redlock_lock *lock = acquire(client, &request);

    ck_assert(has_key(NEW_PRIMARY));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}

START_TEST(test_readonly_error_triggers_a_new_lookup)
{
    redlock_client *client;

    (void)servers_command(OLD_PRIMARY, "ACL", "SETUSER", "default", "-info", NULL);
    client = connect_client();
    (void)servers_command(OLD_PRIMARY, "REPLICAOF", "127.0.0.1",
                          strrchr(servers_refused(), ':') + 1, NULL);
    target_port = servers_port(NEW_PRIMARY);
    expect_lock_on_new_primary(client);
}
END_TEST

START_TEST(test_replica_role_triggers_lookups_until_the_name_moves)
{
    redlock_client *client = connect_client();

    servers_replicate(OLD_PRIMARY, NEW_PRIMARY);
    force_reconnect(client);
    target_port = servers_port(NEW_PRIMARY);
    expect_lock_on_new_primary(client);
}
END_TEST

START_TEST(test_lease_survives_a_resolver_outage)
{
    struct lock_request request = lock_request(TTL_MS, 0);
    redlock_client *client = connect_client();
    redlock_lock *lock = acquire(client, &request);

    dns_state = _i;
    force_reconnect(client);
    assert_rc(redlock_extend(lock, TTL_MS, test_error()), REDLOCK_OK);
    dns_state = DNS_WORKS;
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_slow_lookup_replaces_an_outdated_address)
{
    redlock_client *client = connect_client();

    dns_state = DNS_HANGS;
    force_reconnect(client);
    target_port = servers_port(NEW_PRIMARY);
    dns_state = DNS_WORKS;
    AWAIT(stats_of(client).connects == 3);
    expect_lock_on_new_primary(client);
}
END_TEST

/* Listen without accepting. With a backlog of 0, the kernel drops further connection requests. */
static void open_silent_port(int fds[2], int backlog)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;

    fds[0] = socket(AF_INET, SOCK_STREAM, 0);
    fds[1] = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(bind(fds[0], (struct sockaddr *)&address, len), 0);
    ck_assert_int_eq(listen(fds[0], backlog), 0);
    ck_assert_int_eq(getsockname(fds[0], (struct sockaddr *)&address, &len), 0);
    ck_assert_int_eq(connect(fds[1], (struct sockaddr *)&address, len), 0);
    silent_port = ntohs(address.sin_port);
}

START_TEST(test_first_acquire_passes_over_addresses_that_drop_packets)
{
    struct lock_request request = lock_request(TTL_MS, 0);
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    redlock_client *client;
    int fds[2];

    open_silent_port(fds, 0);
    silent_count = _i;
    options.connect_timeout_ms = 4000 * _i; /* The last address gets two seconds. */
    client = new_client(uris, 1, &options);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    redlock_client_free(client);
    close(fds[0]);
    close(fds[1]);
}
END_TEST

START_TEST(test_wait_leaves_an_address_whose_server_hangs)
{
    struct lock_request request = lock_request(TTL_MS, 20000);
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    redlock_client *client;
    int fds[2];

    open_silent_port(fds, 100);
    silent_count = 1;
    options.connect_timeout_ms = 500;
    client = new_client(uris, 1, &options);
    assert_rc(try_lock(client, &request), REDLOCK_OK);
    redlock_client_free(client);
    close(fds[0]);
    close(fds[1]);
}
END_TEST

START_TEST(test_error_names_a_slow_lookup)
{
    struct lock_request request = lock_request(TTL_MS, 0);
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    redlock_client *client;

    dns_state = DNS_HANGS;
    options.connect_timeout_ms = 100;
    client = new_client(uris, 1, &options);
    AWAIT(node_health(client, 0).text[0] != '\0');
    assert_rc(try_lock(client, &request), REDLOCK_NO_QUORUM);
    ck_assert_ptr_nonnull(
        strstr(test_error()->message, "name lookup did not finish within 100 ms"));
    dns_state = DNS_WORKS;
    redlock_client_free(client);
}
END_TEST

START_TEST(test_lookup_wakes_an_external_loop)
{
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    redlock_client *client;
    redlock_lock *lock;

    dns_state = DNS_HANGS;
    options.external_loop = 1;
    client = new_client(uris, 1, &options);
    /* Let the short timers expire, so that only the descriptor can wake the loop. */
    AWAIT(redlock_process(client) == 0 && redlock_next_timeout_ms(client) > UNREACHED_MS / 2);
    dns_state = DNS_WORKS;
    while (stats_of(client).connects == 0)
        run_loop_once(client);
    assert_rc(redlock_start_acquire(client, "job", TTL_MS, NULL, &lock, test_error()), 0);
    assert_rc(run_until_done(client, lock), REDLOCK_OK);
    (void)redlock_release(lock, NULL);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("names");
    TCase *tcase = test_add_case(suite, "names", set_up, servers_stop);

    tcase_add_test(tcase, test_readonly_error_triggers_a_new_lookup);
    tcase_add_test(tcase, test_replica_role_triggers_lookups_until_the_name_moves);
    tcase_add_loop_test(tcase, test_lease_survives_a_resolver_outage, DNS_FAILS, DNS_HANGS + 1);
    tcase_add_test(tcase, test_slow_lookup_replaces_an_outdated_address);
    tcase_add_test(tcase, test_lookup_wakes_an_external_loop);
    tcase_add_loop_test(tcase, test_first_acquire_passes_over_addresses_that_drop_packets, 1, 3);
    tcase_add_test(tcase, test_error_names_a_slow_lookup);
    tcase_add_test(tcase, test_wait_leaves_an_address_whose_server_hangs);
    return test_run_suite(suite);
}
