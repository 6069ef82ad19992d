/*
 * An event loop stalls while its primaries are replaced but stay up. Unlike the simulator in
 * sim/test_paused_replies.c, the real driver can leave a request unsent during the stall, and then
 * restarts its timeout. Each test runs on one Sentinel service and on three.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "locking.h"
#include "proxy.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

/* Only skipped time reaches a timeout. */
enum {
    IDLE_MS = 3000,
    STALL_MS = 2 * UNREACHED_MS,
    TTL_MS = 10 * STALL_MS,
    MAX_NODES = 3
};

static const char *const services[MAX_NODES] = {"a", "b", "c"};

/* The servers are the old primaries, then the new ones, then one Sentinel for all services. */
static int nodes, sentinel;
static struct proxy *to_sentinel;
static redlock_client *client;

/* Run the event loop until `condition` is true. */
#define PROCESS_UNTIL(condition)                                                                   \
    AWAIT_WITHIN(LONG_TTL_MS, redlock_process(client) == REDLOCK_OK && (condition))

static void name_primary(int node, int server)
{
    char port[16];

    (void)snprintf(port, sizeof port, "%d", servers_port(server));
    ck_assert_str_eq(servers_command(sentinel, "SENTINEL", "MONITOR", services[node], "127.0.0.1",
                                     port, "2", NULL),
                     "OK");
}

static void start_and_connect(int count)
{
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    char texts[MAX_NODES][64];
    const char *uris[MAX_NODES];

    nodes = count;
    sentinel = 2 * nodes;
    servers_start(sentinel + 1);
    servers_make_sentinels(sentinel, 1, 0, 0);
    to_sentinel = proxy_new(servers_port(sentinel));
    for (int i = 0; i < count; i++) {
        name_primary(i, i);
        (void)snprintf(texts[i], sizeof texts[i], "redis+sentinel%s/%s",
                       proxy_uri(to_sentinel) + strlen("redis"), services[i]);
        uris[i] = texts[i];
    }
    options.external_loop = 1;
    client = new_client(uris, (size_t)nodes, &options);
    PROCESS_UNTIL(is_idle_with_nodes(client, (size_t)nodes));
}

static void tear_down(void)
{
    redlock_client_free(client);
    client = NULL;
    proxy_free(to_sentinel);
    to_sentinel = NULL;
    servers_stop();
}

/* Acquire and detach "job", and return a handle for its ticket. */
static redlock_lock *import_new_ticket(void)
{
    struct lock_request request = lock_request(TTL_MS / 2, 0);
    redlock_lock *lock = start_acquire(client, "job", &request);
    char ticket[REDLOCK_TICKET_LEN];

    PROCESS_UNTIL(redlock_is_held(lock) && is_idle_with_nodes(client, (size_t)nodes));
    assert_rc(redlock_detach(lock, ticket, sizeof ticket, test_error()), REDLOCK_OK);
    assert_rc(redlock_import(client, "job", ticket, NULL, &lock, test_error()), REDLOCK_OK);
    return lock;
}

/* Name new primaries, on which the lock has another owner, and hold back the Sentinel's answers. */
static void fail_over(void)
{
    proxy_set(to_sentinel, PROXY_REQUESTS, PROXY_HOLD);
    for (int i = 0; i < nodes; i++) {
        ck_assert_str_eq(servers_command(sentinel, "SENTINEL", "REMOVE", services[i], NULL), "OK");
        name_primary(i, nodes + i);
        set_other_owner(nodes + i);
    }
}

/* Run the event loop until the old primaries have replied to a write of TTL_MS. */
static void await_old_primaries(void)
{
    for (int i = 0; i < nodes; i++) {
        PROCESS_UNTIL(strtol(servers_command(i, "PTTL", "job", NULL), NULL, 10) > TTL_MS / 2);
        /* The server sends its pending replies before it reads another command. */
        ck_assert_str_eq(servers_command(i, "PING", NULL), "PONG");
    }
}

/* Let the client read those replies first and the Sentinel's answers afterwards. */
static void assert_refused(redlock_lock *lock)
{
    assert_rc(redlock_process(client), REDLOCK_OK);
    ck_assert(!redlock_is_held(lock));
    proxy_set(to_sentinel, PROXY_REQUESTS, PROXY_PASS);
    PROCESS_UNTIL(redlock_poll_result(lock, NULL) != REDLOCK_PENDING);
    ck_assert_int_ne(redlock_poll_result(lock, NULL), REDLOCK_OK);
}

START_TEST(test_grant_in_flight_during_a_stall_does_not_count)
{
    struct lock_request request = lock_request(TTL_MS, 0);
    redlock_lock *lock;

    start_and_connect(_i == 0 ? 1 : MAX_NODES);
    lock = start_acquire(client, "job", &request);
    skip_client_time(STALL_MS);
    fail_over();
    await_old_primaries();
    assert_refused(lock);
}
END_TEST

/* The client replaces its silent connections to the Sentinel, and must ask on the new ones. */
START_TEST(test_client_that_stalls_during_the_vote_extends_no_ticket)
{
    redlock_lock *lock;

    start_and_connect(_i == 0 ? 1 : MAX_NODES);
    lock = import_new_ticket();
    skip_client_time(IDLE_MS);
    fail_over();
    assert_rc(redlock_start_extend(lock, TTL_MS, test_error()), REDLOCK_OK);
    await_old_primaries();
    skip_client_time(STALL_MS);
    assert_refused(lock);
}
END_TEST

START_TEST(test_extend_of_a_ticket_in_flight_during_a_stall_does_not_count)
{
    redlock_lock *lock;

    start_and_connect(_i == 0 ? 1 : MAX_NODES);
    lock = import_new_ticket();
    assert_rc(redlock_start_extend(lock, TTL_MS, test_error()), REDLOCK_OK);
    skip_client_time(STALL_MS);
    fail_over();
    await_old_primaries();
    assert_refused(lock);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("stalls");
    TCase *t = test_add_case(suite, "stalls", NULL, tear_down);

    tcase_add_loop_test(t, test_grant_in_flight_during_a_stall_does_not_count, 0, 2);
    tcase_add_loop_test(t, test_client_that_stalls_during_the_vote_extends_no_ticket, 0, 2);
    tcase_add_loop_test(t, test_extend_of_a_ticket_in_flight_during_a_stall_does_not_count, 0, 2);
    return test_run_suite(suite);
}
