/*
 * Acquiring several keys at once.
 */
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "locking.h"
#include "proxy.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

enum {
    NODES = 3,
    TTL_MS = 600000,
    ROUNDS = 1000,
    MANY = 500
};

static const char *const sorted[] = {"a", "b"};
static const char *const reversed[] = {"b", "a"};

static redlock_client *client;
static struct lock_request request;
static redlock_lock *locks[MANY];
static atomic_int events;

static void set_up(void)
{
    servers_start(NODES);
    client = client_of(servers_uris(), NODES, UNREACHED_MS);
    AWAIT(is_idle_with_nodes(client, NODES));
    request = lock_request(TTL_MS, 0);
    locks[0] = locks[1] = NULL;
    events = 0;
}

static void tear_down(void)
{
    redlock_client_free(client);
    servers_stop();
}

static void count_event(void *context, redlock_lock *lock, redlock_event event)
{
    (void)context;
    (void)lock;
    (void)event;
    events++;
}

static int acquire_pair(const char *const *keys)
{
    return redlock_acquire_all(client, keys, 2, request.ttl_ms, &request.options, locks,
                               test_error());
}

static void *acquire_in_thread(void *result)
{
    *(int *)result = acquire_pair(reversed);
    return NULL;
}

static void occupy_key(const char *key)
{
    for (int i = 0; i < NODES; i++)
        servers_command(i, "SET", key, "other owner", NULL);
}

static void free_key(const char *key)
{
    for (int i = 0; i < NODES; i++)
        servers_command(i, "DEL", key, NULL);
}

/* Call acquire_pair(reversed) in a thread, and return once it waits for the key "a" or "b". */
static pthread_t start_waiting(int *result, char key)
{
    char waiting_key[32];
    pthread_t thread;

    (void)snprintf(waiting_key, sizeof waiting_key, "libredlock:waiting:{%c}", key);
    ck_assert_int_eq(pthread_create(&thread, NULL, acquire_in_thread, result), 0);
    AWAIT(servers_with_key(waiting_key) > 0);
    return thread;
}

START_TEST(test_invalid_sets_send_nothing)
{
    assert_rc(acquire_pair((const char *[]){"a", "a"}), REDLOCK_ERR_ARGUMENT);
    assert_rc(acquire_pair((const char *[]){"a", "libredlock:b"}), REDLOCK_ERR_ARGUMENT);
    ck_assert_uint_eq(test_error()->key_index, 1);
    assert_rc(acquire_pair((const char *[]){"a", NULL}), REDLOCK_ERR_ARGUMENT);
    assert_rc(acquire_pair(NULL), REDLOCK_ERR_ARGUMENT);
    assert_rc(redlock_acquire_all(client, sorted, 0, TTL_MS, NULL, locks, NULL),
              REDLOCK_ERR_ARGUMENT);
    ck_assert_int_eq(redlock_remaining_all_ms(locks, 0), 0);
    ck_assert_uint_eq(stats_of(client).attempts, 0);
}
END_TEST

START_TEST(test_set_is_as_valid_as_its_weakest_key)
{
    assert_rc(acquire_pair(reversed), REDLOCK_OK);
    ck_assert_int_gt(redlock_remaining_all_ms(locks, 2), TTL_MS / 2);
    assert_rc(redlock_extend(locks[1], TTL_MS / 2, test_error()), REDLOCK_OK);
    ck_assert_int_lt(redlock_remaining_all_ms(locks, 2), TTL_MS / 2);
    occupy_key("b");
    assert_rc(redlock_extend(locks[0], 0, test_error()), REDLOCK_LOST);
    ck_assert_int_eq(redlock_remaining_all_ms(locks, 2), 0);
    assert_rc(redlock_release_all(locks, 2, test_error()), REDLOCK_LOST);
    AWAIT(servers_with_key("a") == 0);
}
END_TEST

START_TEST(test_hold_limits_apply_after_success)
{
    request.options.min_hold_ms = request.options.max_hold_ms = TTL_MS / 2;
    assert_rc(acquire_pair(sorted), REDLOCK_OK);
    ck_assert_int_le(redlock_remaining_all_ms(locks, 2), TTL_MS / 2);
    assert_rc(redlock_release_all(locks, 2, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, NODES));
    ck_assert_int_eq(servers_with_key("a") + servers_with_key("b"), 2 * NODES);
}
END_TEST

START_TEST(test_rollback_ignores_the_minimum_hold_and_runs_no_callback)
{
    occupy_key("b");
    request.options.min_hold_ms = TTL_MS;
    request.options.on_event = count_event;
    assert_rc(acquire_pair(reversed), REDLOCK_BUSY);
    ck_assert_ptr_nonnull(strstr(test_error()->message, "cannot lock 'b': the lock is held"));
    ck_assert_uint_eq(test_error()->key_index, 0);
    ck_assert_uint_eq(stats_of(client).acquired, 1);
    assert_rc(acquire_pair(sorted), REDLOCK_BUSY);
    ck_assert_uint_eq(test_error()->key_index, 1);
    request.options.wait_ms = 50;
    assert_rc(acquire_pair(reversed), REDLOCK_TIMED_OUT);
    AWAIT(servers_with_key("a") == 0);
    ck_assert(locks[0] == NULL && locks[1] == NULL);
    ck_assert_uint_eq(stats_of(client).locks, 0);
    ck_assert_int_eq(events, 0);
}
END_TEST

START_TEST(test_earlier_key_is_renewed_and_reacquired_during_the_wait)
{
    pthread_t thread;
    int result;

    occupy_key("b");
    request = lock_request(TOLERANT_MS, REDLOCK_WAIT_FOREVER);
    ck_assert_int_eq(pthread_create(&thread, NULL, acquire_in_thread, &result), 0);
    AWAIT(stats_of(client).extended > 0);
    occupy_key("a");
    AWAIT(stats_of(client).lost > 0);
    for (int i = 0; i < NODES; i++)
        servers_command(i, "DEL", "a", "b", NULL);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, REDLOCK_OK);
    assert_rc(redlock_verify(locks[1], test_error()), REDLOCK_OK);
    AWAIT(stats_of(client).lost == 3); /* Renewal ended with the wait, so both keys expire. */
    assert_rc(redlock_release_all(locks, 2, test_error()), REDLOCK_EXPIRED);
}
END_TEST

/* Free "b" only when "a" has expired and the wait has ended. */
static void outlast_the_first_key(void *context, const redlock_error *reason)
{
    (void)context;
    (void)reason;
    skip_client_time(request.ttl_ms);
    free_key("b");
}

START_TEST(test_set_with_an_expired_key_times_out)
{
    occupy_key("b");
    request = lock_request(LONG_TTL_MS, LONG_TTL_MS / 2);
    request.options.on_wait = outlast_the_first_key;
    assert_rc(acquire_pair(reversed), REDLOCK_TIMED_OUT);
    ck_assert_int_eq(test_error()->cause, REDLOCK_EXPIRED);
    ck_assert_uint_eq(test_error()->key_index, 1);
    AWAIT(servers_with_key("b") == 0);
}
END_TEST

START_TEST(test_the_wait_covers_all_keys_together)
{
    enum {
        WAIT_MS = 100000,
        FIRST_WAIT_MS = 55000
    };
    pthread_t thread;
    int result;

    occupy_key("a");
    occupy_key("b");
    request.options.wait_ms = WAIT_MS;
    thread = start_waiting(&result, 'a');
    skip_client_time(FIRST_WAIT_MS);
    free_key("a");
    AWAIT(servers_with_key("libredlock:waiting:{b}") > 0);
    skip_client_time(WAIT_MS - FIRST_WAIT_MS);
    AWAIT(stats_of(client).locks == 0);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, REDLOCK_TIMED_OUT);
}
END_TEST

START_TEST(test_hold_limits_count_from_the_last_grant)
{
    enum {
        HOLD_MS = 50000
    };
    pthread_t thread;
    int result;

    occupy_key("b");
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    request.options.min_hold_ms = request.options.max_hold_ms = HOLD_MS;
    thread = start_waiting(&result, 'b');
    skip_client_time(HOLD_MS);
    free_key("b");
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, REDLOCK_OK);
    ck_assert_uint_eq(stats_of(client).lost, 0);
    ck_assert_int_gt(redlock_remaining_ms(locks[1]), HOLD_MS / 2);
    ck_assert_int_le(redlock_remaining_ms(locks[1]), HOLD_MS);
    assert_rc(redlock_release_all(locks, 2, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, NODES));
    ck_assert_int_eq(servers_with_key("a"), NODES);
}
END_TEST

START_TEST(test_cancelled_wait_gives_back_the_earlier_keys)
{
    pthread_t thread;
    int result;

    occupy_key("b");
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    assert_rc(redlock_cancel_new(&request.options.cancel), REDLOCK_OK);
    thread = start_waiting(&result, 'b');
    redlock_cancel(request.options.cancel);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, REDLOCK_CANCELLED);
    AWAIT(servers_with_key("a") == 0);
    redlock_cancel_free(request.options.cancel);
}
END_TEST

START_TEST(test_each_key_is_renewed_and_reports_its_events)
{
    request = lock_request(LONG_TTL_MS, 0);
    request.options.renew = 1;
    request.options.on_event = count_event;
    assert_rc(acquire_pair(sorted), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, NODES));
    skip_to_renewal();
    AWAIT(stats_of(client).extended == 2 && events == 2);
}
END_TEST

/* Every client must choose the same order, or two of them could deadlock. */
START_TEST(test_keys_are_taken_in_byte_order)
{
    static const char *const keys[] = {"\xff", "ab", "a", "B"}; /* in descending order */

    for (size_t i = 0; i < 4; i++) {
        occupy_key(keys[i]);
        assert_rc(redlock_acquire_all(client, keys, 4, TTL_MS, NULL, locks, test_error()),
                  REDLOCK_BUSY);
        ck_assert_uint_eq(test_error()->key_index, i);
    }
}
END_TEST

START_TEST(test_key_length_applies_to_every_key)
{
    static const char *const keys[] = {"k\0b", "k\0a"};
    char key[4];

    request.options.key_len = 3;
    assert_rc(acquire_pair(keys), REDLOCK_OK);
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(redlock_key(locks[i], key, sizeof key), 3);
        ck_assert_mem_eq(key, keys[i], 3);
    }
}
END_TEST

START_TEST(test_release_of_several_batches_reports_the_first_failure_and_frees_all)
{
    enum {
        COUNT = 600
    };
    static redlock_lock *all[COUNT];

    acquire_all(client, all, COUNT, 100, &request);
    assert_rc(redlock_release(all[1], test_error()), REDLOCK_OK);
    all[1] = acquire_key(client, "a", &request);
    occupy_key("a");
    assert_rc(redlock_release_all(all, COUNT, test_error()), REDLOCK_LOST);
    ck_assert_int_ne(test_error()->message[0], 0);
    ck_assert_uint_eq(stats_of(client).locks, 0);
    AWAIT(strcmp(servers_command(0, "DBSIZE", NULL), "1") == 0);
}
END_TEST

/* Acquire the keys "000" to "499" into `locks`, and store the result. */
static void *acquire_many(void *result)
{
    char names[MANY][4];
    const char *keys[MANY];

    for (unsigned i = 0; i < MANY; i++) {
        (void)snprintf(names[i], sizeof names[i], "%03u", i);
        keys[i] = names[i];
    }
    *(int *)result = redlock_acquire_all(client, keys, MANY, TTL_MS, &request.options, locks, NULL);
    return NULL;
}

static void *release_many(void *result)
{
    *(int *)result = redlock_release_all(locks, MANY, NULL);
    return NULL;
}

/* The proxy holds back the replies until all requests of a round trip have arrived. */
START_TEST(test_many_free_keys_take_four_round_trips_and_their_release_one)
{
    static const long sent_by_round_trip[] = {1, 9, 73, MANY};
    struct proxy *proxy = proxy_new(servers_port(0));
    pthread_t thread;
    int result;

    redlock_client_free(client);
    client = client_of((const char *[]){proxy_uri(proxy)}, 1, UNREACHED_MS);
    AWAIT(is_idle_with_nodes(client, 1));
    proxy_set_at(proxy, "SET", 1, PROXY_REPLIES, PROXY_HOLD);
    ck_assert_int_eq(pthread_create(&thread, NULL, acquire_many, &result), 0);
    for (int i = 0; i < 4; i++) {
        proxy_await_command(proxy, "SET", sent_by_round_trip[i]);
        proxy_set_at(proxy, "SET", 1, PROXY_REPLIES, PROXY_HOLD);
        proxy_set(proxy, PROXY_REPLIES, PROXY_PASS);
    }
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, REDLOCK_OK);

    proxy_set(proxy, PROXY_REPLIES, PROXY_HOLD);
    ck_assert_int_eq(pthread_create(&thread, NULL, release_many, &result), 0);
    AWAIT(strcmp(servers_command(0, "DBSIZE", NULL), "0") == 0);
    proxy_set(proxy, PROXY_REPLIES, PROXY_PASS);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, REDLOCK_OK);
    proxy_free(proxy);
}
END_TEST

/* Keeping a later key during the wait could deadlock with the owner of the busy one. */
/* The busy key is the first of the set, or the first, a middle or the last one of a batch. */
START_TEST(test_busy_key_leaves_no_handle_behind)
{
    static const char *const keys[] = {"a", "b", "c", "d"};

    occupy_key(keys[_i]);
    assert_rc(redlock_acquire_all(client, keys, 4, TTL_MS, NULL, locks, test_error()),
              REDLOCK_BUSY);
    ck_assert_uint_eq(stats_of(client).locks, 0);
}
END_TEST

START_TEST(test_only_the_keys_before_a_busy_one_are_kept_during_the_wait)
{
    pthread_t thread;
    int result;

    occupy_key("020");
    request.options.wait_ms = REDLOCK_WAIT_FOREVER;
    ck_assert_int_eq(pthread_create(&thread, NULL, acquire_many, &result), 0);
    AWAIT(servers_with_key("libredlock:waiting:{020}") > 0);
    for (int i = 0; i < NODES; i++)
        AWAIT(strcmp(servers_command(i, "EVAL", "return #redis.call('KEYS', '[0-9]*')", "0", NULL),
                     "21") == 0);
    for (int i = 0; i < NODES; i++)
        servers_command(i, "DEL", "020", NULL);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    assert_rc(result, REDLOCK_OK);
    ck_assert_uint_eq(stats_of(client).locks, MANY); /* none is left from the failed attempt */
    assert_rc(redlock_release_all(locks, MANY, test_error()), REDLOCK_OK);
}
END_TEST

/* Take the keys ROUNDS times with a new client. Return false after a failure or an overlap. */
static bool run_contender(const char *const *keys, atomic_int *holders)
{
    bool ok = true;

    client = client_of(servers_uris(), NODES, UNREACHED_MS);
    for (int round = 0; ok && round < ROUNDS; round++) {
        if (acquire_pair(keys) != REDLOCK_OK || atomic_fetch_add(holders, 1) != 0)
            return false;
        (void)sched_yield();
        atomic_fetch_sub(holders, 1);
        ok = redlock_release_all(locks, 2, NULL) == REDLOCK_OK;
    }
    redlock_client_free(client);
    client = NULL;
    return ok;
}

START_TEST(test_opposite_orders_neither_deadlock_nor_overlap)
{
    atomic_int *holders =
        mmap(NULL, sizeof *holders, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t child;
    int status;

    ck_assert(holders != MAP_FAILED);
    redlock_client_free(client);           /* Fork without threads. */
    request.options.wait_ms = TTL_MS / 10; /* Expiry cannot resolve a deadlock. */
    child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0)
        _exit(run_contender(reversed, holders) ? EXIT_SUCCESS : EXIT_FAILURE);
    ck_assert(run_contender(sorted, holders));
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    ck_assert_int_eq(servers_with_key("a") + servers_with_key("b"), 0);
    ck_assert_int_eq(munmap(holders, sizeof *holders), 0);
}
END_TEST

START_TEST(test_release_all_needs_an_array_unless_it_is_empty)
{
    assert_rc(redlock_release_all(NULL, 0, test_error()), REDLOCK_OK);
    assert_rc(redlock_release_all(NULL, 1, test_error()), REDLOCK_ERR_ARGUMENT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("several keys");
    TCase *tcase = test_add_case(suite, "several keys", set_up, tear_down);

    tcase_set_timeout(tcase, 300);
    tcase_add_test(tcase, test_invalid_sets_send_nothing);
    tcase_add_test(tcase, test_set_is_as_valid_as_its_weakest_key);
    tcase_add_test(tcase, test_hold_limits_apply_after_success);
    tcase_add_test(tcase, test_rollback_ignores_the_minimum_hold_and_runs_no_callback);
    tcase_add_test(tcase, test_earlier_key_is_renewed_and_reacquired_during_the_wait);
    tcase_add_test(tcase, test_many_free_keys_take_four_round_trips_and_their_release_one);
    tcase_add_loop_test(tcase, test_busy_key_leaves_no_handle_behind, 0, 4);
    tcase_add_test(tcase, test_only_the_keys_before_a_busy_one_are_kept_during_the_wait);
    tcase_add_test(tcase, test_opposite_orders_neither_deadlock_nor_overlap);
    tcase_add_test(tcase, test_set_with_an_expired_key_times_out);
    tcase_add_test(tcase, test_the_wait_covers_all_keys_together);
    tcase_add_test(tcase, test_hold_limits_count_from_the_last_grant);
    tcase_add_test(tcase, test_cancelled_wait_gives_back_the_earlier_keys);
    tcase_add_test(tcase, test_each_key_is_renewed_and_reports_its_events);
    tcase_add_test(tcase, test_keys_are_taken_in_byte_order);
    tcase_add_test(tcase, test_key_length_applies_to_every_key);
    tcase_add_test(tcase, test_release_of_several_batches_reports_the_first_failure_and_frees_all);
    tcase_add_test(test_add_case(suite, "no servers", NULL, NULL),
                   test_release_all_needs_an_array_unless_it_is_empty);
    return test_run_suite(suite);
}
