/*
 * Fencing tokens on real servers: their cost, and their order despite lost data, wrong clocks and
 * damaged counters. fenced_acquire() and fenced_cycle() assert that each token exceeds the last.
 */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fenced.h"
#include "locking.h"
#include "proto/fence.h"
#include "servers.h"
#include "strict_mode.h"
#include "support.h"

#define HOUR_US INT64_C(3600000000)

static redlock_client *client, *other;

static void start_nodes_and_clients(int n)
{
    servers_start_with_clocks(n);
    client = fenced_client(servers_uris(), (size_t)n);
    other = fenced_client(servers_uris(), (size_t)n);
    AWAIT(is_idle_with_nodes(client, (size_t)n) && is_idle_with_nodes(other, (size_t)n));
}

static void set_up_five(void)
{
    start_nodes_and_clients(N);
}

static void set_up_one(void)
{
    start_nodes_and_clients(1);
}

static void tear_down(void)
{
    redlock_client_free(client);
    redlock_client_free(other);
    client = other = NULL;
    fenced_reset();
    servers_stop();
}

static void set_counter(int i, int64_t number)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%lld", (long long)number);
    ck_assert_str_eq(servers_command(i, "SET", fenced_counter_key(), text, NULL), "OK");
}

/* Return how often server `i` ran the grant or commit script. Each release script deletes a key. */
static long count_fenced_requests(int i)
{
    return servers_count(i, "eval") - servers_count(i, "del");
}

/* Acquire and release the lock, and wait until all N nodes have replied. */
static void cycle_on_all_nodes(redlock_client *holder)
{
    (void)fenced_cycle(holder);
    AWAIT(is_idle_with_nodes(holder, N));
}

/* Acquire and release the lock, and return the reply of node `i` to the acquire. */
static redlock_node_result cycle_and_get_result(int i)
{
    redlock_lock *lock = fenced_acquire(client);

    AWAIT(is_idle_with_nodes(client, N));
    (void)redlock_node_results(lock, results, N);
    assert_rc(redlock_release(lock, test_error()), REDLOCK_OK);
    AWAIT(is_idle_with_nodes(client, N));
    return results[i];
}

/* ---- round trips --------------------------------------------------------- */

START_TEST(test_single_node_needs_one_round_trip)
{
    servers_reset_counts();
    for (int k = 0; k < 20; k++) {
        int64_t token = fenced_cycle(k % 2 == 0 ? client : other);

        ck_assert_int_eq(fenced_counter(0), token);
    }
    ck_assert_int_eq(count_fenced_requests(0), 20);
}
END_TEST

/* The counters are ahead of the clocks. They are raised at random, and two may be deleted. */
START_TEST(test_skewed_counters_need_at_most_one_commit)
{
    unsigned seed = (unsigned)_i;

    cycle_on_all_nodes(client);
    for (int i = 0; i < N; i++)
        set_counter(i, fenced_last() + HOUR_US);
    for (int k = 0; k < 40; k++) {
        for (int i = 0; i < N; i++) {
            int action = rand_r(&seed) % 4;

            if (action < 2)
                set_counter(i, fenced_counter(i) + rand_r(&seed) % (action == 0 ? 3 : 1000));
            else if (action == 2 && i < N / 2)
                (void)servers_command(i, "DEL", fenced_counter_key(), NULL);
        }
        servers_reset_counts();
        cycle_on_all_nodes(k % 2 == 0 ? client : other);
        for (int i = 0; i < N; i++)
            ck_assert_int_le(count_fenced_requests(i), 2);
    }
}
END_TEST

/* ---- the token of a lock ------------------------------------------------- */

static void store_fencing_token(void *context, const redlock_lock *lock, int result)
{
    *(_Atomic int64_t *)context = result == 0 ? redlock_fencing_token(lock) : result;
}

START_TEST(test_extend_keeps_the_token)
{
    _Atomic int64_t released_token = 0;
    redlock_lock *lock = fenced_acquire(client);
    int64_t token = redlock_fencing_token(lock);

    for (int k = 0; k < 5; k++) {
        ck_assert_int_eq(redlock_extend(lock, 0, test_error()), 0);
        ck_assert_int_eq(redlock_fencing_token(lock), token);
    }
    ck_assert_int_eq(redlock_start_release(lock, store_fencing_token, &released_token), 0);
    AWAIT(released_token == token);
}
END_TEST

/* ---- several clients ----------------------------------------------------- */

START_TEST(test_fenced_and_plain_locks_exclude_each_other)
{
    struct lock_request plain = lock_request(FENCED_TTL_MS, 0), fenced = fenced_options(0);
    redlock_lock *lock = fenced_acquire(client);

    assert_rc(try_lock(other, &plain), REDLOCK_BUSY);
    assert_rc(try_lock(other, &fenced), REDLOCK_BUSY);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    AWAIT(servers_with_key("job") == 0);
    lock = acquire(other, &plain);
    ck_assert_int_eq(redlock_fencing_token(lock), 0);
    assert_rc(try_lock(client, &fenced), REDLOCK_BUSY);
    ck_assert_int_eq(redlock_release(lock, test_error()), 0);
    AWAIT(servers_with_key("job") == 0);
    (void)fenced_cycle(client);
}
END_TEST

START_TEST(test_expired_holder_keeps_its_lower_token)
{
    redlock_lock *stale = fenced_acquire(client), *next;
    int64_t old = redlock_fencing_token(stale);

    AWAIT(is_idle_with_nodes(client, N));
    skip_time(FENCED_TTL_MS);
    next = fenced_acquire(other);
    ck_assert_int_gt(redlock_fencing_token(next), old);
    ck_assert_int_eq(redlock_fencing_token(stale), old);
    ck_assert_int_eq(redlock_release(next, test_error()), 0);
    ck_assert_int_eq(redlock_release(stale, test_error()), REDLOCK_EXPIRED);
}
END_TEST

/* ---- damaged state ------------------------------------------------------ */

START_TEST(test_counter_of_the_wrong_type_is_reported)
{
    (void)servers_command(0, "LPUSH", fenced_counter_key(), "7", NULL);
    ck_assert_int_eq(cycle_and_get_result(0).refusal, REDLOCK_REFUSAL_WRONG_TYPE);
    assert_node_result(0, REDLOCK_VOTE_ERROR, "WRONGTYPE");
    ck_assert_int_eq(servers_with_key("job"), 0);
    ck_assert_str_eq(servers_command(0, "LPOP", fenced_counter_key(), NULL), "7");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fencing");
    TCase *five = test_add_case(suite, "five", set_up_five, tear_down);
    TCase *one = test_add_case(suite, "one", set_up_one, tear_down);

    tcase_add_test(one, test_single_node_needs_one_round_trip);
    tcase_add_loop_test(five, test_skewed_counters_need_at_most_one_commit, 1, 4);
    tcase_add_test(five, test_extend_keeps_the_token);
    tcase_add_test(five, test_fenced_and_plain_locks_exclude_each_other);
    tcase_add_test(five, test_expired_holder_keeps_its_lower_token);
    tcase_add_test(five, test_counter_of_the_wrong_type_is_reported);
    return test_run_suite(suite);
}
