/*
 * Problems reported by users of other lock libraries: unreachable nodes, wall clock changes,
 * uninterruptible backoff, thread leaks, and finding the owner of a key.
 *
 * This program replaces clock_gettime() so that tests can shift CLOCK_REALTIME.
 */
#include <check.h>
#include <dirent.h>
#include <dlfcn.h>
#include <hiredis/hiredis.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "async.h"
#include "locking.h"
#include "redlock.h"
#include "redlock_admin.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    HOUR_S = 3600,
    HOUR_MS = 3600000,
    NODE_MS = 2000, /* node timeout, long enough for a loaded machine */
    LOCKS = 200
};

static atomic_int wall_step_s;

int clock_gettime(clockid_t id, struct timespec *now)
{
    static int (*_Atomic real)(clockid_t, struct timespec *);
    int rc;

    if (real == NULL) {
        void *found = dlsym(RTLD_NEXT, "clock_gettime");
        int (*function)(clockid_t, struct timespec *);
        memcpy(&function, &found, sizeof function);
        real = function;
    }
    rc = real(id, now);
    if (rc == 0 && id == CLOCK_REALTIME)
        now->tv_sec += atomic_load(&wall_step_s);
    return rc;
}

/* ---- helpers ------------------------------------------------------------ */

static void start_five(void)
{
    atomic_store(&wall_step_s, 0);
    servers_start(N);
}

static redlock_client *connected_client(void)
{
    redlock_client *client = client_of(servers_uris(), N, NODE_MS);

    AWAIT(is_idle_with_nodes(client, N));
    return client;
}

/* ---- unreachable nodes --------------------------------------------------- */

/* Assert that nodes 3 and 4 are reported as down, each with its own reason. */
static void assert_last_two_are_down(const redlock_node_result *nodes)
{
    for (int i = 3; i < N; i++) {
        ck_assert_int_eq(nodes[i].vote, REDLOCK_VOTE_DOWN);
        ck_assert_str_ne(nodes[i].text, "");
    }
    ck_assert_msg(strstr(nodes[4].text, "refused") != NULL, "%s", nodes[4].text);
    ck_assert_str_ne(nodes[3].text, nodes[4].text);
}

START_TEST(test_unresolvable_and_refusing_nodes_are_tolerated)
{
    const char *uris[N] = {servers_uri(0), servers_uri(1), servers_uri(2),
                           "redis://no.such.name.invalid", servers_refused()};
    redlock_client *client = client_of(uris, N, NODE_MS);
    struct lock_request request = lock_request(20000, 0);
    redlock_node_health health[N];
    redlock_lock *lock;

    for (int i = 3; i < N; i++) /* the DNS lookup may be slow */
        AWAIT(redlock_health(client, health, N) == N && health[i].text[0] != '\0');
    AWAIT(is_idle_with_nodes(client, 3));
    lock = acquire(client, &request);
    assert_last_two_are_down(results);
    AWAIT(servers_with_key("job") == 3);
    assert_rc(extend_with_results(lock, 30000), REDLOCK_OK);
    assert_last_two_are_down(results);
    ck_assert_int_gt(redlock_remaining_ms(lock), 20000);
    assert_rc(release_with_results(lock), REDLOCK_OK);
    assert_last_two_are_down(results);
    AWAIT(servers_with_key("job") == 0);
    redlock_client_free(client);
}
END_TEST

/* All nodes are killed (_i == 0) or paused (_i == 1). Three failures decide the result, so two
 * nodes may have no vote. */
START_TEST(test_release_returns_when_all_nodes_are_unreachable)
{
    redlock_client *client = connected_client();
    struct lock_request request = lock_request(20000, 0);
    redlock_lock *lock = acquire(client, &request);
    int unreachable = 0;

    for (int i = 0; i < N; i++) {
        if (_i == 0)
            servers_kill(i);
        else
            servers_suspend(i);
    }
    assert_rc(redlock_release(lock, test_error()), REDLOCK_NO_QUORUM);
    for (int i = 0; i < N; i++)
        unreachable += strstr(test_error()->message, servers_address(i)) != NULL;
    ck_assert_msg(unreachable >= 3, "%s", test_error()->message);
    redlock_client_free(client);
}
END_TEST

/* ---- the wall clock ----------------------------------------------------- */

static void set_wall_clock(int step_s)
{
    time_t before, after;
    struct timespec now;

    (void)clock_gettime(CLOCK_REALTIME, &now);
    before = now.tv_sec;
    atomic_store(&wall_step_s, step_s);
    (void)clock_gettime(CLOCK_REALTIME, &now);
    after = now.tv_sec;
    ck_assert_int_ge(llabs((long long)(after - before)), HOUR_S - 60);
}

/* The client's wall clock jumps an hour forward (_i == 0) or back (_i == 1). Renewal, expiry and
 * mutual exclusion are unaffected. */
START_TEST(test_setting_the_wall_clock_changes_nothing)
{
    redlock_options options = options_with_timeouts(UNREACHED_MS);
    redlock_client *client = new_client(servers_uris(), N, &options);
    redlock_client *other = new_client(servers_uris(), N, &options);
    struct lock_request renewing = lock_request(LONG_TTL_MS, 0);
    struct lock_request request = lock_request(LONG_TTL_MS * 2 / 3, 0);
    redlock_lock *renewed, *lock = NULL;
    int64_t deadline_ns;

    AWAIT(is_idle_with_nodes(client, N) && is_idle_with_nodes(other, N));
    renewing.options.renew = 1;
    renewed = acquire(client, &renewing);
    lock = acquire_key(client, "short", &request);
    deadline_ns = redlock_deadline_ns(lock);
    set_wall_clock(_i == 0 ? HOUR_S : -HOUR_S);
    ck_assert_int_eq(redlock_deadline_ns(lock), deadline_ns);
    ck_assert_int_le(redlock_remaining_ms(lock), request.ttl_ms);
    ck_assert_int_eq(redlock_is_held(lock), 1);
    ck_assert_int_eq(redlock_is_held(renewed), 1);
    await_renewal(renewed);
    await_renewal(renewed);
    ck_assert_int_eq(redlock_is_held(lock), 0); /* expires even if the clock went back */
    ck_assert_int_eq(redlock_release(lock, test_error()), REDLOCK_EXPIRED);
    assert_rc(try_lock(other, &request), REDLOCK_BUSY);
    ck_assert_int_eq(redlock_is_held(renewed), 1);
    ck_assert_uint_eq(stats_of(client).lost, 1); /* the lock that was not renewed */
    assert_rc(redlock_release(renewed, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    ck_assert_int_eq(servers_with_key("job"), 0);
    assert_rc(try_lock(other, &request), REDLOCK_OK);
    redlock_client_free(other);
    redlock_client_free(client);
}
END_TEST

/* ---- backoff ------------------------------------------------------------- */

START_TEST(test_cancel_interrupts_the_backoff)
{
    redlock_client *client = connected_client();
    struct waiter waiter = {client, lock_request(20000, REDLOCK_WAIT_FOREVER), 0};
    pthread_t id;

    waiter.request.options.poll_ms = HOUR_MS;
    ck_assert_int_eq(redlock_cancel_new(&waiter.request.options.cancel), 0);
    for (int i = 0; i < N; i++)
        (void)servers_command(i, "SET", "job", "other", NULL);
    ck_assert_int_eq(pthread_create(&id, NULL, run_waiter, &waiter), 0);
    AWAIT(stats_of(client).busy == 1 && is_idle_with_nodes(client, N));
    redlock_cancel(waiter.request.options.cancel);
    ck_assert_int_eq(pthread_join(id, NULL), 0);
    ck_assert_int_eq(waiter.rc, REDLOCK_CANCELLED);
    ck_assert_uint_eq(stats_of(client).attempts, 1);
    redlock_client_free(client);
    redlock_cancel_free(waiter.request.options.cancel);
}
END_TEST

/* ---- threads ------------------------------------------------------------ */

static int count_threads(void)
{
    DIR *folder = opendir("/proc/self/task");
    int count = 0;

    ck_assert_ptr_nonnull(folder);
    while (readdir(folder) != NULL)
        count++;
    (void)closedir(folder);
    return count;
}

START_TEST(test_renewal_creates_no_threads)
{
    redlock_client *client = connected_client();
    struct lock_request request = lock_request(6000, 0);
    static redlock_lock *locks[LOCKS];
    int before = count_threads();

    request.options.key_len = sizeof(uint32_t);
    request.options.renew = 1;
    for (uint32_t i = 0; i < LOCKS; i++)
        locks[i] = acquire_key(client, (const char *)&i, &request);
    ck_assert_int_eq(count_threads(), before);
    AWAIT(stats_of(client).extended >= 2 * LOCKS);
    ck_assert_int_eq(count_threads(), before);
    for (int i = 0; i < LOCKS; i++)
        assert_rc(redlock_release(locks[i], test_error()), REDLOCK_OK);
    ck_assert_int_eq(count_threads(), before);
    ck_assert_uint_eq(stats_of(client).lost, 0);
    redlock_client_free(client);
}
END_TEST

/* ---- inspection ---------------------------------------------------------- */

static void set_owner(int i, const char *owner, const char *ttl_ms)
{
    ck_assert_str_eq(servers_command(i, "SET", "job", owner, "PX", ttl_ms, NULL), "OK");
}

static void assert_remaining(int64_t left_ms, int64_t ttl_ms)
{
    ck_assert_int_le(left_ms, ttl_ms);
    ck_assert_int_gt(left_ms, ttl_ms - 100000); /* allowance for a loaded machine */
}

/* An owner of three keys holds the lock until the first one expires. A 2-2-1 split has no
 * owner. */
START_TEST(test_inspect_reports_each_node_and_the_majority)
{
    static const char *const owners[N] = {"anna", "anna", "ben", "anna", "ben"};
    static const char *const ttls[N] = {"3000000", "1000000", "5000000", "2000000", "4000000"};
    redlock_client *client = connected_client();
    redlock_node_result nodes[N];
    redlock_inspection inspection;

    for (int i = 0; i < N; i++)
        set_owner(i, owners[i], ttls[i]);
    ck_assert_int_eq(redlock_inspect(client, "job", 3, &inspection, nodes, N, NULL), 0);
    ck_assert_int_eq(inspection.state, REDLOCK_LOCK_HELD);
    ck_assert_uint_eq(inspection.votes, 3);
    ck_assert_str_eq(inspection.owner, "anna");
    assert_remaining(inspection.remaining_ms, 1000000);
    for (int i = 0; i < N; i++) {
        ck_assert_str_eq(nodes[i].owner, owners[i]);
        assert_remaining(nodes[i].remaining_ms, strtol(ttls[i], NULL, 10));
    }
    (void)servers_command(3, "SET", "job", "carl", NULL);
    ck_assert_int_eq(redlock_inspect(client, "job", 3, &inspection, nodes, N, NULL), 0);
    ck_assert_int_eq(inspection.state, REDLOCK_LOCK_FREE);
    ck_assert_str_eq(nodes[3].owner, "carl");
    ck_assert_int_eq(nodes[3].remaining_ms, -1);
    redlock_client_free(client);
}
END_TEST

/* ---- busy servers ------------------------------------------------------- */

static bool reports_busy(const redlock_client *client)
{
    redlock_node_health health;

    (void)redlock_health(client, &health, 1);
    return strstr(health.text, "BUSY") != NULL || strstr(health.eligibility_text, "BUSY") != NULL;
}

START_TEST(test_node_votes_after_a_busy_handshake)
{
    redlock_options options = default_options();
    struct lock_request waiting = lock_request(30000, 20000);
    redisContext *script = redisConnect("127.0.0.1", servers_port(0));
    redlock_client *client;
    int written = 0;

    ck_assert_str_eq(servers_command(0, "CONFIG", "SET", "lua-time-limit", "1", NULL), "OK");
    ck_assert_int_eq(redisAppendCommand(script, "EVAL %s 0", "while true do end"), REDIS_OK);
    while (!written)
        ck_assert_int_eq(redisBufferWrite(script, &written), REDIS_OK);
    AWAIT(strncmp(servers_command(0, "PING", NULL), "-BUSY", 5) == 0);

    client = new_client(servers_uris(), 1, &options);
    AWAIT(reports_busy(client));
    ck_assert_str_eq(servers_command(0, "SCRIPT", "KILL", NULL), "OK");
    assert_rc(try_lock(client, &waiting), REDLOCK_OK);
    redlock_client_free(client);
    redisFree(script);
}
END_TEST

/* ---- eviction ----------------------------------------------------------- */

START_TEST(test_node_that_may_evict_locks_is_rejected)
{
    struct lock_request request = lock_request(MAX_TTL_MS, 0);
    redlock_client *client;
    redlock_lock *lock;

    servers_skip_quarantine(N);
    (void)servers_command(2, "CONFIG", "SET", "maxmemory", "100mb", NULL);
    (void)servers_command(2, "CONFIG", "SET", "maxmemory-policy", "volatile-lru", NULL);
    client = new_strict_client();
    AWAIT(is_idle_with_nodes(client, N));
    lock = acquire(client, &request);
    assert_node_result(2, REDLOCK_VOTE_INELIGIBLE, "volatile-lru may evict locks");
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    redlock_client_free(client);
    (void)servers_command(2, "CONFIG", "SET", "maxmemory", "0", NULL); /* disables eviction */
    client = new_strict_client();
    AWAIT(all_can_vote(client));
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cases");
    TCase *five = test_add_case(suite, "five", start_five, servers_stop);
    TCase *recovery = test_add_case(suite, "recovery", start_five, servers_stop);

    tcase_add_test(five, test_unresolvable_and_refusing_nodes_are_tolerated);
    tcase_add_loop_test(five, test_release_returns_when_all_nodes_are_unreachable, 0, 2);
    tcase_add_loop_test(five, test_setting_the_wall_clock_changes_nothing, 0, 2);
    tcase_add_test(five, test_cancel_interrupts_the_backoff);
    tcase_add_test(five, test_renewal_creates_no_threads);
    tcase_add_test(five, test_node_that_may_evict_locks_is_rejected);
    tcase_add_test(five, test_inspect_reports_each_node_and_the_majority);

    tcase_add_test(recovery, test_node_votes_after_a_busy_handshake);
    return test_run_suite(suite);
}
