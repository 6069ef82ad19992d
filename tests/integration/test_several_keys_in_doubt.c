/*
 * redlock_acquire_all() when an earlier key may be gone by the time that the last one is granted.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "cluster_fixture.h"
#include "proxy.h"
#include "strict_mode.h"
#include "support.h"

enum {
    SHARD_A = 2, /* the shards of the keys "a" and "b" */
    SHARD_B = 0,
    A = 1, /* their positions in the set */
    B = 0,
    TTL_MS = 100 * UNREACHED_MS, /* no regular renewal is due in the time that a test skips */
    SAMPLE_MS = 1100
};

static const char *const set[] = {"b", "a", "c"};

/* The first keeps renewing after the call, and the others do not. */
static const redlock_lock_options renewals[] = {
    {.renew = 1}, {.renew = 0}, {.renew = 1, .max_hold_ms = TTL_MS / 2}};

static struct call {
    pthread_t thread;
    size_t count;
    redlock_lock_options options;
    redlock_lock *locks[SHARDS];
    redlock_error error;
    atomic_int result;
    atomic_int checks; /* those that the call itself has begun */
} call;

typedef int extend_fn(redlock_lock *lock, int64_t ttl_ms, bool wait);
extend_fn __real_redlock__extend_locked, __wrap_redlock__extend_locked;

int __wrap_redlock__extend_locked(redlock_lock *lock, int64_t ttl_ms, bool wait)
{
    call.checks++;
    return __real_redlock__extend_locked(lock, ttl_ms, wait);
}

static void *run_call(void *unused)
{
    call.result = redlock_acquire_all(client, set, call.count, TTL_MS, &call.options, call.locks,
                                      &call.error);
    return unused;
}

/* Start to acquire `count` keys of the set, and return once all but the last are granted. */
static void start_call(size_t count, int64_t wait_ms, redlock_lock_options lock_options)
{
    call = (struct call){.count = count, .options = lock_options, .result = REDLOCK_PENDING};
    call.options.wait_ms = wait_ms;
    ck_assert_int_eq(pthread_create(&call.thread, NULL, run_call, NULL), 0);
    AWAIT(stats_of(client).acquired == count - 1);
}

static void expect_result(int wanted)
{
    AWAIT_WITHIN(SLOW_MS, call.result != REDLOCK_PENDING);
    ck_assert_int_eq(pthread_join(call.thread, NULL), 0);
    *test_error() = call.error;
    assert_rc(call.result, wanted);
    ck_assert_int_eq(call.error.code, wanted);
    if (wanted == REDLOCK_OK)
        ck_assert_int_gt(redlock_remaining_all_ms(call.locks, call.count), 0);
    else
        ck_assert_uint_eq(stats_of(client).locks, 0);
}

/* Release the lock for which the call waits, and return once the call checks a key or has ended. */
static void grant_last_key(redlock_lock *blocker)
{
    assert_rc(redlock_release(blocker, test_error()), REDLOCK_OK);
    AWAIT(call.checks > 0 || call.result != REDLOCK_PENDING);
}

/* ---- Clusters ----------------------------------------------------------- */

static void set_up_cluster(void)
{
    set_up();
    start_and_connect(0);
}

/* Make the client reconnect to the shard, and leave the check of its key there unanswered. */
static void hold_up_check(int shard)
{
    EXPECT_OK(shard, "CLIENT", "PAUSE", "600000", "WRITE");
    servers_command(shard, "CLIENT", "KILL", "TYPE", "normal", NULL);
    AWAIT(servers_blocked(shard) > 0);
}

START_TEST(test_undisturbed_set_is_not_checked)
{
    redlock_lock *blocker = acquire_key(other, "b", &request);

    start_call(2, UNREACHED_MS, request.options);
    grant_last_key(blocker);
    expect_result(REDLOCK_OK);
    ck_assert_uint_eq(stats_of(client).extended, 0);
}
END_TEST

START_TEST(test_set_with_a_wait_survives_a_reconnect)
{
    redlock_lock *blocker = acquire_key(other, "b", &request);

    REQUIRE_WRITE_PAUSE(SHARD_A);
    start_call(2, UNREACHED_MS, request.options);
    hold_up_check(SHARD_A);
    grant_last_key(blocker);
    EXPECT_OK(SHARD_A, "CLIENT", "UNPAUSE");
    expect_result(REDLOCK_OK);
    ck_assert_uint_eq(stats_of(client).acquired, 2); /* It has not started again. */
    assert_rc(redlock_release_all(call.locks, 2, test_error()), REDLOCK_OK);
}
END_TEST

START_TEST(test_set_without_a_wait_survives_a_reconnect)
{
    REQUIRE_WRITE_PAUSE(SHARD_A);
    EXPECT_OK(SHARD_B, "CLIENT", "PAUSE", "600000", "WRITE");
    start_call(2, 0, renewals[_i]);
    hold_up_check(SHARD_A);
    EXPECT_OK(SHARD_B, "CLIENT", "UNPAUSE");
    expect_result(REDLOCK_OK);

    skip_client_time(SAMPLE_MS); /* The next sample must not end the lock either. */
    assert_rc(redlock_verify(call.locks[B], test_error()), REDLOCK_OK);
    EXPECT_OK(SHARD_A, "CLIENT", "UNPAUSE");
    assert_rc(redlock_release_all(call.locks, 2, test_error()), REDLOCK_OK);
}
END_TEST

/* For two seconds, the restarted shard answers the check with CLUSTERDOWN. */
START_TEST(test_set_starts_again_after_a_shard_has_restarted_empty)
{
    redlock_lock *blocker = acquire_key(other, "b", &request);

    start_call(2, UNREACHED_MS, renewals[_i]);
    crash_and_restart(SHARD_A);
    AWAIT(strstr(servers_command(SHARD_A, "CLIENT", "LIST", NULL), "cmd=eval") != NULL);
    grant_last_key(blocker);
    expect_result(REDLOCK_OK);
    ck_assert(stores_key(SHARD_A, "a"));
    assert_rc(redlock_release_all(call.locks, 2, test_error()), REDLOCK_OK);
}
END_TEST

/* The client reaches the first shard by its main connection, and the second by an auxiliary one. */
START_TEST(test_set_waits_for_a_shard_that_is_down)
{
    int shard = _i == 0 ? SEED : SHARD_A;
    redlock_lock *blocker = acquire_key(other, "c", &request);

    start_call(3, UNREACHED_MS, request.options);
    servers_kill(shard);
    AWAIT(stats_of(client).extend_failed > 0);
    grant_last_key(blocker);
    servers_restart(shard);
    expect_result(REDLOCK_OK);
    assert_rc(redlock_release_all(call.locks, 3, test_error()), REDLOCK_OK);
}
END_TEST

START_TEST(test_confirmed_lock_is_not_checked_while_its_shard_is_down)
{
    assert_rc(redlock_acquire_all(client, set, 2, TTL_MS, &renewals[0], call.locks, test_error()),
              REDLOCK_OK);
    servers_kill(SHARD_A);
    for (int i = 0; i < 3; i++) {
        skip_client_time(SAMPLE_MS);
        assert_rc(redlock_verify(call.locks[A], test_error()), REDLOCK_NO_QUORUM);
    }
    ck_assert_uint_eq(stats_of(client).extend_failed, 0);
}
END_TEST

START_TEST(test_key_that_falls_into_doubt_during_a_check_is_checked_too)
{
    redlock_lock *blocker = acquire_key(other, "c", &request);

    REQUIRE_WRITE_PAUSE(SHARD_A);
    start_call(3, UNREACHED_MS, request.options);
    hold_up_check(SHARD_B);
    grant_last_key(blocker);
    EXPECT_OK(SHARD_A, "FLUSHALL");
    hold_up_check(SHARD_A);
    EXPECT_OK(SHARD_B, "CLIENT", "UNPAUSE");
    AWAIT(call.checks == 2);
    EXPECT_OK(SHARD_A, "CLIENT", "UNPAUSE");
    expect_result(REDLOCK_OK);
    assert_rc(redlock_release_all(call.locks, 3, test_error()), REDLOCK_OK);
}
END_TEST

/* If the checks went on, connections that keep closing could block the call for ever. */
START_TEST(test_key_that_is_still_in_doubt_after_the_wait_fails_the_set)
{
    redlock_lock *blocker = acquire_key(other, "c", &request);

    REQUIRE_WRITE_PAUSE(SHARD_A);
    start_call(3, LONG_TTL_MS, request.options);
    hold_up_check(SHARD_B);
    grant_last_key(blocker);
    hold_up_check(SHARD_A);
    skip_client_time(LONG_TTL_MS);
    EXPECT_OK(SHARD_B, "CLIENT", "UNPAUSE");
    expect_result(REDLOCK_TIMED_OUT);
    ck_assert_uint_eq(call.error.key_index, A);
    EXPECT_OK(SHARD_A, "CLIENT", "UNPAUSE");
}
END_TEST

START_TEST(test_key_that_is_found_missing_after_the_wait_fails_the_set)
{
    redlock_lock *blocker = acquire_key(other, "b", &request);

    REQUIRE_WRITE_PAUSE(SHARD_A);
    start_call(2, LONG_TTL_MS, request.options);
    EXPECT_OK(SHARD_A, "FLUSHALL");
    hold_up_check(SHARD_A);
    grant_last_key(blocker);
    skip_client_time(LONG_TTL_MS);
    EXPECT_OK(SHARD_A, "CLIENT", "UNPAUSE");
    expect_result(REDLOCK_TIMED_OUT);
    ck_assert_int_eq(call.error.cause, REDLOCK_EXPIRED);
    ck_assert_uint_eq(call.error.key_index, A);
}
END_TEST

/* Expect that "b" is deleted at once, and "a" as soon as its shard answers. */
static void expect_rollback(void)
{
    AWAIT(!stores_key(SHARD_B, "b"));
    EXPECT_OK(SHARD_A, "CLIENT", "UNPAUSE");
    AWAIT(!stores_key(SHARD_A, "a"));
}

START_TEST(test_cancel_ends_an_unanswered_check)
{
    redlock_lock *blocker = acquire_key(other, "b", &request);
    redlock_lock_options cancellable = {.min_hold_ms = TTL_MS};

    REQUIRE_WRITE_PAUSE(SHARD_A);
    assert_rc(redlock_cancel_new(&cancellable.cancel), REDLOCK_OK);
    start_call(2, REDLOCK_WAIT_FOREVER, cancellable);
    hold_up_check(SHARD_A);
    grant_last_key(blocker);
    redlock_cancel(cancellable.cancel);
    expect_result(REDLOCK_CANCELLED);
    expect_rollback();
    redlock_cancel_free(cancellable.cancel);
}
END_TEST

/* The wait ends during the check, or just before the last key is granted. */
START_TEST(test_wait_that_ends_with_an_unanswered_check_names_the_shard)
{
    redlock_lock *blocker = acquire_key(other, "b", &request);
    redlock_lock_options reported = {
        .min_hold_ms = TTL_MS, .node_results = results, .node_count = 1};

    REQUIRE_WRITE_PAUSE(SHARD_A);
    start_call(2, LONG_TTL_MS, reported);
    hold_up_check(SHARD_A);
    if (_i == 0)
        grant_last_key(blocker);
    else
        servers_command(SHARD_B, "DEL", "b", NULL); /* This wakes nobody. */
    skip_client_time(LONG_TTL_MS);
    AWAIT(call.checks > 0);
    AWAIT((skip_client_time(UNREACHED_MS / 20), stats_of(client).locks == 0));
    expect_result(REDLOCK_TIMED_OUT);
    ck_assert_int_eq(call.error.cause, REDLOCK_NO_QUORUM);
    ck_assert_uint_eq(call.error.key_index, A);
    ck_assert_ptr_nonnull(strstr(call.error.message, "cannot lock 'a'"));
    ck_assert_ptr_nonnull(strstr(call.error.message, servers_address(SHARD_A)));
    ck_assert_str_eq(results[0].address, servers_address(SHARD_A));
    expect_rollback();
}
END_TEST

/* ---- Three independent nodes -------------------------------------------- */

/* Restart node 0 empty, and return once it has refused the check of its key. */
static void restart_refusing(void)
{
    static const char *const arguments[] = {"--user", "default",     "on",   "nopass", "~*",
                                            "+@all",  "-@scripting", "-set", NULL};

    servers_kill(0);
    servers_restart_with(0, arguments);
    AWAIT(strstr(servers_command(0, "ACL", "LOG", NULL), "eval") != NULL);
}

/* The proxy holds back the grant that completes the quorum of "b". */
START_TEST(test_restarted_node_fails_a_set_only_if_its_quorum_needs_that_node)
{
    bool is_needed = _i % 2 == 0;
    const redlock_lock_options *renewal = &renewals[_i / 2];
    struct proxy *proxy;

    servers_start(3);
    proxy = proxy_new(servers_port(2));
    client =
        new_client((const char *[]){servers_uri(0), servers_uri(1), proxy_uri(proxy)}, 3, &options);
    AWAIT(is_idle_with_nodes(client, 3));
    EXPECT_OK(0, "SET", "b", "other owner");
    if (is_needed)
        EXPECT_OK(1, "SET", "a", "other owner");
    proxy_set_at(proxy, "SET", 2, PROXY_REQUESTS, PROXY_HOLD);
    start_call(2, is_needed ? 0 : UNREACHED_MS, *renewal);
    AWAIT(servers_with_key("a") == 3 && stores_key(1, "b"));
    restart_refusing();
    proxy_set(proxy, PROXY_REQUESTS, PROXY_PASS);
    expect_result(is_needed ? REDLOCK_EXPIRED : REDLOCK_OK);
    ck_assert_uint_eq(stats_of(client).acquired, 2);
    proxy_free(proxy);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("several keys in doubt");
    TCase *cluster = test_add_case(suite, "cluster", set_up_cluster, tear_down);
    TCase *nodes = test_add_case(suite, "nodes", set_up, tear_down);
    const int n = sizeof renewals / sizeof renewals[0];

    tcase_add_test(cluster, test_undisturbed_set_is_not_checked);
    tcase_add_test(cluster, test_set_with_a_wait_survives_a_reconnect);
    tcase_add_loop_test(cluster, test_set_without_a_wait_survives_a_reconnect, 0, n);
    tcase_add_loop_test(cluster, test_set_starts_again_after_a_shard_has_restarted_empty, 0, 2);
    tcase_add_loop_test(cluster, test_set_waits_for_a_shard_that_is_down, 0, 2);
    tcase_add_test(cluster, test_confirmed_lock_is_not_checked_while_its_shard_is_down);
    tcase_add_test(cluster, test_key_that_falls_into_doubt_during_a_check_is_checked_too);
    tcase_add_test(cluster, test_key_that_is_still_in_doubt_after_the_wait_fails_the_set);
    tcase_add_test(cluster, test_key_that_is_found_missing_after_the_wait_fails_the_set);
    tcase_add_test(cluster, test_cancel_ends_an_unanswered_check);
    tcase_add_loop_test(cluster, test_wait_that_ends_with_an_unanswered_check_names_the_shard, 0,
                        2);
    tcase_add_loop_test(nodes, test_restarted_node_fails_a_set_only_if_its_quorum_needs_that_node,
                        0, 2 * n);
    return test_run_suite(suite);
}
