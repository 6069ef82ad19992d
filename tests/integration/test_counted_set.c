/*
 * The counted set of a lock, on real servers. Covers two scenarios in which a naive extend
 * would succeed after another client has held the lock (see docs/protocol.md), and renewal while
 * nodes fail and return.
 *
 * A key "vanishes" when the test deletes it. Per-client proxies and long node timeouts let the
 * test control the order of messages. Nodes are numbered from 0.
 */
#include <check.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "locking.h"
#include "proxy.h"
#include "redlock.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    WAIT_MS = 10000,
    NODE_MS = 20000, /* a node timeout that only skip_time() reaches */
    LONG_MS = 60000
};

/* ---- helpers ------------------------------------------------------------ */

/* Assert that server `i` stores the lock's value. */
static void assert_owner(int i, const redlock_lock *lock)
{
    char owner[REDLOCK_OWNER_LEN];

    assert_rc(redlock_owner(lock, owner, sizeof owner), REDLOCK_OK);
    ck_assert_pstr_eq(servers_command(i, "GET", "job", NULL), owner);
}

static redlock_event await_event(redlock_lock *lock)
{
    struct pollfd event = {.fd = redlock_event_fd(lock), .events = POLLIN};

    ck_assert_int_eq(poll(&event, 1, WAIT_MS), 1);
    return redlock_next_event(lock);
}

/* A blocking call in its own thread, so that the test can act while it is pending. */
struct call {
    pthread_t thread;
    redlock_client *client;
    struct lock_request request;
    redlock_lock *lock; /* the lock to extend, or NULL to acquire one */
    atomic_bool done;
    int rc;
};

static void *run_call(void *argument)
{
    struct call *call = argument;

    if (call->lock != NULL)
        call->rc = redlock_extend(call->lock, 0, test_error());
    else
        call->rc = redlock_acquire(call->client, "job", call->request.ttl_ms,
                                   &call->request.options, &call->lock, test_error());
    atomic_store(&call->done, true);
    return NULL;
}

static void start_call(struct call *call)
{
    ck_assert_int_eq(pthread_create(&call->thread, NULL, run_call, call), 0);
}

static int end_call(struct call *call)
{
    ck_assert_int_eq(pthread_join(call->thread, NULL), 0);
    return call->rc;
}

static void start_three(void)
{
    servers_start_with_clocks(3);
}

/* ---- a vanished key on five nodes ---------------------------------------- */

static struct proxy *late_proxies[2];

static void reach_late_nodes(void)
{
    for (int i = 0; i < 2; i++)
        proxy_refuse(late_proxies[i], 0);
}

/* Create `*client`, acquire on nodes {0,1,2} only, and then make nodes 3 and 4 reachable. A
 * renewing lock would renew at once, so its test calls reach_late_nodes() itself. */
static redlock_lock *hold_bare_majority(redlock_client **client, struct lock_request *request)
{
    const char *uris[N] = {servers_uri(0), servers_uri(1), servers_uri(2)};
    redlock_lock *lock;

    for (int i = 0; i < 2; i++) {
        late_proxies[i] = proxy_new(servers_port(3 + i));
        uris[3 + i] = proxy_uri(late_proxies[i]);
        proxy_refuse(late_proxies[i], 1);
    }
    *client = client_of(uris, N, 2000);
    lock = acquire(*client, request);
    ck_assert_int_eq(servers_with_key("job"), 3);
    if (!request->options.renew)
        reach_late_nodes();
    AWAIT(is_idle_with_nodes(*client, request->options.renew ? 3 : N));
    return lock;
}

static void free_bare_majority(redlock_client *client)
{
    redlock_client_free(client);
    proxy_free(late_proxies[0]);
    proxy_free(late_proxies[1]);
}

/* Let client B acquire and release while client A believes that it holds the lock. Returns A's
 * lock. */
static redlock_lock *interpose_second_holder(redlock_client **a, struct lock_request *request)
{
    redlock_client *b = client_of(servers_uris(), N, TOLERANT_MS);
    /* A holds {0,1,2}. */
    redlock_lock *lock_a = hold_bare_majority(a, request), *lock_b;

    /* A's key on node 0 vanishes. */
    ck_assert_str_eq(servers_command(0, "DEL", "job", NULL), "1");
    /* B acquires {0,3,4} and releases. */
    AWAIT(is_idle_with_nodes(b, N));
    lock_b = acquire(b, request);
    AWAIT(servers_with_key("job") == N);
    for (int i = 0; i < N; i++)
        assert_owner(i, i == 1 || i == 2 ? lock_a : lock_b);
    assert_rc(redlock_release(lock_b, test_error()), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 2);
    redlock_client_free(b);
    return lock_a;
}

START_TEST(test_extend_after_a_vanished_key_is_lost)
{
    redlock_client *client;
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = interpose_second_holder(&client, &request);

    servers_reset_counts();
    /* Only {1,2} remain in A's counted set. The free nodes must not make up the quorum. */
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_LOST);
    ck_assert_int_eq(redlock_is_held(lock), 0);
    ck_assert_int_eq(redlock_deadline_ns(lock), 0);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_LOST);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_LOST);
    AWAIT(servers_with_key("job") == 0);
    for (int i = 0; i < N; i++)
        ck_assert_int_eq(servers_count(i, "set"), 0);
    free_bare_majority(client);
}
END_TEST

START_TEST(test_renewal_after_a_vanished_key_reports_loss)
{
    redlock_client *client;
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_lock *lock;

    request.options.renew = 1;
    lock = interpose_second_holder(&client, &request);
    reach_late_nodes();
    ck_assert_int_eq(await_event(lock), REDLOCK_EVENT_LOST);
    ck_assert_int_eq(redlock_is_held(lock), 0);
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_LOST);
    AWAIT(servers_with_key("job") == 0);
    free_bare_majority(client);
}
END_TEST

/* ---- a delayed SET on three nodes ---------------------------------------- */

START_TEST(test_delayed_set_does_not_hide_another_holder)
{
    struct proxy *a1 = proxy_new(servers_port(0)), *a3 = proxy_new(servers_port(2));
    struct proxy *b3 = proxy_new(servers_port(2));
    const char *uris_a[] = {proxy_uri(a1), servers_uri(1), proxy_uri(a3)};
    const char *uris_b[] = {servers_uri(0), servers_uri(1), proxy_uri(b3)};
    redlock_client *a = client_of(uris_a, 3, NODE_MS), *b = client_of(uris_b, 3, LONG_MS);
    struct lock_request request = lock_request(LONG_MS, 0);
    redlock_node_result now[3];
    struct call extend = {0}, acquire_b = {.client = b, .request = request};

    AWAIT(is_idle_with_nodes(a, 3) && is_idle_with_nodes(b, 3));
    /* A's SET to node 0 is delayed. A holds {1,2}. */
    proxy_set(a1, PROXY_REQUESTS, PROXY_HOLD);
    extend.lock = acquire(a, &request);
    skip_time(NODE_MS + 1); /* the SET times out */
    proxy_await_command(a1, "SET", 1);
    AWAIT(has_key(1) && has_key(2));
    assert_owner(1, extend.lock);
    assert_owner(2, extend.lock);
    /* Node 0 grants B the key and node 1 refuses. B's SET to node 2 is delayed. */
    proxy_set_at(b3, "SET", 1, PROXY_REQUESTS, PROXY_HOLD);
    start_call(&acquire_b);
    proxy_await_command(b3, "SET", 1);
    AWAIT(has_key(0));
    /* A extends. Nodes 1 and 2 confirm, but the reply from node 2 is delayed. */
    proxy_set_at(a3, "EVAL", 1, PROXY_REPLIES, PROXY_HOLD);
    start_call(&extend);
    proxy_await_held(a3, PROXY_REPLIES, 4); /* ":1\r\n" */
    /* A's key on node 2 vanishes. B's SET arrives, so B holds {0,2}. */
    ck_assert_str_eq(servers_command(2, "DEL", "job", NULL), "1");
    proxy_set(b3, PROXY_REQUESTS, PROXY_PASS);
    ck_assert_int_eq(end_call(&acquire_b), REDLOCK_OK);
    assert_owner(0, acquire_b.lock);
    assert_owner(2, acquire_b.lock);
    /* B releases. */
    ck_assert_int_eq(redlock_release(acquire_b.lock, test_error()), REDLOCK_OK);
    AWAIT(!has_key(0) && !has_key(2));
    /* A's delayed SET reaches node 0, followed by the extend, which node 0 confirms. */
    proxy_set(a1, PROXY_REQUESTS, PROXY_PASS);
    AWAIT(redlock_node_results(extend.lock, now, 3) == 3 && now[0].vote == REDLOCK_VOTE_OURS);
    assert_owner(0, extend.lock);
    ck_assert_int_eq(atomic_load(&extend.done), false);
    /* The delayed reply arrives. The extend succeeds through {1,2}, not {0,1}. */
    proxy_set(a3, PROXY_REPLIES, PROXY_PASS);
    assert_rc(end_call(&extend), REDLOCK_OK);
    ck_assert(!has_key(2));
    /* Nodes 0 and 1 confirm the next extend. Node 0 is not counted, so the lock is lost. */
    assert_rc(redlock_extend(extend.lock, 0, test_error()), REDLOCK_LOST);
    ck_assert_int_eq(redlock_is_held(extend.lock), 0);
    ck_assert_int_eq(redlock_release(extend.lock, test_error()), REDLOCK_LOST);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(a);
    redlock_client_free(b);
    proxy_free(a1);
    proxy_free(a3);
    proxy_free(b3);
}
END_TEST

/* A grant that arrives after the quorum joins the counted set once it is safe to count. */
START_TEST(test_late_grant_is_counted)
{
    struct proxy *slow = proxy_new(servers_port(0));
    const char *uris[] = {proxy_uri(slow), servers_uri(1), servers_uri(2)};
    redlock_client *client = client_of(uris, 3, NODE_MS);
    struct lock_request request = lock_request(LONG_MS, 0);
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, 3));
    proxy_set(slow, PROXY_REQUESTS, PROXY_HOLD);
    lock = acquire(client, &request);
    if (_i == 1)
        skip_time(NODE_MS + 1);
    proxy_set(slow, PROXY_REQUESTS, PROXY_PASS);
    AWAIT(is_idle_with_nodes(client, 3));
    assert_owner(0, lock);
    ck_assert_int_eq(redlock_margin(lock), _i == 1 ? 0 : 1);
    if (_i == 1) /* A grant that timed out joins only after a successful extend. */
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, 3));
    ck_assert_str_eq(servers_command(2, "DEL", "job", NULL), "1");
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
    proxy_free(slow);
}
END_TEST

START_TEST(test_key_is_not_restored_while_a_set_may_be_in_flight)
{
    struct proxy *slow = proxy_new(servers_port(0));
    const char *uris[] = {proxy_uri(slow), servers_uri(1), servers_uri(2)};
    redlock_client *client = client_of(uris, 3, 2000);
    struct lock_request request = lock_request(LONG_MS, 0);
    redlock_lock *lock;

    AWAIT(is_idle_with_nodes(client, 3));
    servers_reset_counts();
    proxy_set(slow, PROXY_REQUESTS, PROXY_HOLD);
    lock = acquire(client, &request);
    proxy_await_command(slow, "SET", 1);
    proxy_cut(slow);
    for (int round = 0; round < 3; round++) {
        AWAIT(is_idle_with_nodes(client, 3));
        assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK); /* node 0 has no key */
        AWAIT(is_idle_with_nodes(client, 3));
        ck_assert_int_eq(servers_count(0, "set"), 0);
    }
    proxy_deliver(slow);
    assert_owner(0, lock);
    /* Observes that the SET arrived. */
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, 3));
    (void)servers_command(0, "DEL", "job", NULL);
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK); /* restores the key */
    AWAIT(has_key(0));
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
    proxy_free(slow);
}
END_TEST

/* ---- restoring keys ------------------------------------------------------ */

START_TEST(test_extend_restores_missing_keys)
{
    redlock_client *client;
    struct lock_request request = lock_request(30000, 0);
    redlock_lock *lock = hold_bare_majority(&client, &request);

    ck_assert_int_eq(redlock_margin(lock), 0);
    /* Sets the key on nodes 3 and 4. */
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    AWAIT(servers_with_key("job") == N);
    for (int i = 3; i < N; i++) {
        assert_owner(i, lock);
        ck_assert_int_gt(strtol(servers_command(i, "PTTL", "job", NULL), NULL, 10), 20000);
    }
    AWAIT(is_idle_with_nodes(client, N));
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK); /* adds them to the counted set */
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_int_eq(redlock_margin(lock), 2);
    servers_kill(0); /* the lock now survives two failures */
    servers_kill(1);
    AWAIT(is_idle_with_nodes(client, 3));
    assert_rc(redlock_extend(lock, 0, test_error()), REDLOCK_OK);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    for (int i = 2; i < N; i++)
        AWAIT(!has_key(i));
    free_bare_majority(client);
}
END_TEST

START_TEST(test_minimal_quorum_expires_after_a_node_failure)
{
    redlock_client *client;
    struct lock_request request = lock_request(LONG_TTL_MS, 0);
    redlock_lock *lock;
    int64_t deadline_ns;

    request.options.renew = 1;
    lock = hold_bare_majority(&client, &request);
    servers_reset_counts();
    servers_kill(0);
    deadline_ns = redlock_deadline_ns(lock);
    reach_late_nodes();
    ck_assert_int_eq(await_event(lock), REDLOCK_EVENT_RENEWAL_FAILING);
    AWAIT(count_ready_nodes(client) == N - 1);
    ck_assert_int_eq(redlock_is_held(lock), 1); /* valid until the old deadline */
    ck_assert_int_eq(redlock_deadline_ns(lock), deadline_ns);
    skip_time(redlock_remaining_ms(lock));
    ck_assert_int_eq(await_event(lock), REDLOCK_EVENT_LOST);
    ck_assert_int_eq(redlock_is_held(lock), 0);
    for (int i = 1; i < N; i++) {
        AWAIT(!has_key(i));
        ck_assert_int_eq(servers_count(i, "set"), 0); /* no key was restored */
    }
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_EXPIRED);
    free_bare_majority(client);
}
END_TEST

/* ---- renewal ------------------------------------------------------------ */

/* Renewals restore the key on each node before the next node restarts empty. */
START_TEST(test_lock_survives_a_rolling_restart)
{
    redlock_client *client = new_connected_client();
    struct lock_request request = lock_request(10 * LONG_TTL_MS, 0);
    redlock_lock *lock;

    request.options.renew = 1;
    lock = acquire(client, &request);
    AWAIT(redlock_margin(lock) == 2);
    for (int i = 2; i < N; i++) {
        servers_kill(i);
        servers_restart(i);
        AWAIT(has_key(i));
        assert_owner(i, lock);
        AWAIT(redlock_margin(lock) == 2);
    }
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_int_eq(servers_with_key("job"), 0);
    redlock_client_free(client);
}
END_TEST

/* A failed extend keeps the deadline, unless it requested a shorter TTL. */
START_TEST(test_failed_extend_keeps_the_lease)
{
    redlock_client *client = client_of(servers_uris(), N, 1500);
    struct lock_request request = lock_request(20000, 0);
    redlock_lock *lock;
    int64_t before_ns;

    AWAIT(is_idle_with_nodes(client, N));
    lock = acquire(client, &request);
    before_ns = redlock_deadline_ns(lock);
    AWAIT(servers_with_key("job") == N);
    for (int i = 2; i < N; i++)
        servers_suspend(i);
    assert_rc(redlock_extend(lock, 30000, test_error()), REDLOCK_NO_QUORUM);
    ck_assert_int_eq(redlock_deadline_ns(lock), before_ns);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    ck_assert(has_key(0) && has_key(1));
    assert_rc(redlock_extend(lock, 10000, test_error()), REDLOCK_NO_QUORUM);
    ck_assert_int_lt(redlock_deadline_ns(lock), before_ns);
    ck_assert_int_le(redlock_remaining_ms(lock), 10000 - 102);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    for (int i = 2; i < N; i++)
        servers_resume(i);
    assert_rc(redlock_extend(lock, 20000, test_error()), REDLOCK_OK);
    ck_assert_int_gt(redlock_remaining_ms(lock), 10000);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("counted_set");
    TCase *three = tcase_create("three"), *five = tcase_create("five");

    tcase_add_checked_fixture(three, start_three, servers_stop);
    tcase_set_timeout(three, 60);
    tcase_add_test(three, test_delayed_set_does_not_hide_another_holder);
    tcase_add_loop_test(three, test_late_grant_is_counted, 0, 2);
    tcase_add_test(three, test_key_is_not_restored_while_a_set_may_be_in_flight);
    suite_add_tcase(suite, three);
    tcase_add_checked_fixture(five, start_with_clocks, servers_stop);
    tcase_set_timeout(five, 60);
    tcase_add_test(five, test_extend_after_a_vanished_key_is_lost);
    tcase_add_test(five, test_renewal_after_a_vanished_key_reports_loss);
    tcase_add_test(five, test_extend_restores_missing_keys);
    tcase_add_test(five, test_minimal_quorum_expires_after_a_node_failure);
    tcase_add_test(five, test_lock_survives_a_rolling_restart);
    tcase_add_test(five, test_failed_extend_keeps_the_lease);
    suite_add_tcase(suite, five);
    return test_run_suite(suite);
}
