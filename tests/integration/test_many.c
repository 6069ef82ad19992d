/*
 * Many locks and many threads of one client, on real servers.
 */
#include <check.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "support.h"

enum {
    MAX_LEASES = 10000,
    AT_ONCE = 500, /* batch size */
    THREADS = 1000,
    STACK = 256 * 1024
};

/* Every lock is renewed twice, at a third of its TTL each time. */
START_TEST(test_many_leases_are_renewed)
{
    static redlock_lock *locks[MAX_LEASES];
    uint32_t count = test_tier() == TEST_TIER_FULL ? MAX_LEASES : MAX_LEASES / 10;
    struct lock_request request = lock_request(9000, 0);
    redlock_client *client = client_of(servers_uris(), N, UNREACHED_MS);
    uint32_t held = 0;

    request.options.renew = 1;
    AWAIT(is_idle_with_nodes(client, N));
    acquire_all(client, locks, count, AT_ONCE, &request);
    AWAIT(stats_of(client).extended >= count);
    AWAIT(stats_of(client).extended >= 2 * (uint64_t)count);
    for (uint32_t i = 0; i < count; i++)
        held += redlock_is_held(locks[i]) != 0;
    ck_assert_uint_eq(held, count);
    ck_assert_uint_eq(stats_of(client).lost, 0);
    ck_assert_uint_eq(stats_of(client).disconnects, 0);
    release_all(locks, count, AT_ONCE);
    for (int i = 0; i < N; i++)
        AWAIT(strcmp(servers_command(i, "DBSIZE", NULL), "0") == 0);
    ck_assert_uint_eq(stats_of(client).locks, 0);
    redlock_client_free(client);
}
END_TEST

/* ---- threads -------------------------------------------------------------- */

struct thread {
    pthread_t id;
    uint32_t number;
    int rc; /* the first failure, or REDLOCK_OK */
};

static struct {
    redlock_client *client;
    pthread_barrier_t all_hold;
} threads;

/* Acquire this thread's own key, wait until all threads have done so, and release it. */
static void *hold_one(void *argument)
{
    struct thread *thread = argument;
    struct lock_request request = lock_request(600000, 600000); /* outlasts starting all threads */
    redlock_lock *lock = NULL;
    int released;

    request.options.key_len = sizeof(int);
    thread->rc = redlock_acquire(threads.client, (const char *)&thread->number, request.ttl_ms,
                                 &request.options, &lock, test_error());
    (void)pthread_barrier_wait(&threads.all_hold);
    if (thread->rc != REDLOCK_OK)
        return NULL;
    if (!redlock_is_held(lock))
        thread->rc = REDLOCK_EXPIRED;
    released = redlock_release(lock, test_error());
    if (thread->rc == REDLOCK_OK)
        thread->rc = released;
    return NULL;
}

START_TEST(test_a_thousand_threads_share_a_client)
{
    static struct thread all[THREADS];
    redlock_options slow = options_with_timeouts(UNREACHED_MS);
    pthread_attr_t attributes;

    threads.client = new_client(servers_uris(), N, &slow);
    AWAIT(is_idle_with_nodes(threads.client, N));
    ck_assert_int_eq(pthread_barrier_init(&threads.all_hold, NULL, THREADS), 0);
    ck_assert_int_eq(pthread_attr_init(&attributes), 0);
    ck_assert_int_eq(pthread_attr_setstacksize(&attributes, STACK), 0);
    for (uint32_t i = 0; i < THREADS; i++) {
        all[i].number = i;
        ck_assert_int_eq(pthread_create(&all[i].id, &attributes, hold_one, &all[i]), 0);
    }
    for (uint32_t i = 0; i < THREADS; i++) {
        ck_assert_int_eq(pthread_join(all[i].id, NULL), 0);
        ck_assert_int_eq(all[i].rc, REDLOCK_OK);
    }
    ck_assert_uint_eq(stats_of(threads.client).acquired, THREADS);
    ck_assert_uint_eq(stats_of(threads.client).attempts, THREADS);
    ck_assert_uint_eq(stats_of(threads.client).disconnects, 0);
    for (int i = 0; i < N; i++)
        AWAIT(strcmp(servers_command(i, "DBSIZE", NULL), "0") == 0);
    ck_assert_uint_eq(stats_of(threads.client).connects, N); /* one per node */
    ck_assert_uint_eq(stats_of(threads.client).locks, 0);
    redlock_client_free(threads.client);
    (void)pthread_attr_destroy(&attributes);
    (void)pthread_barrier_destroy(&threads.all_hold);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("many");
    TCase *tcase = test_add_case(suite, "many", start_five_servers, servers_stop);

    tcase_add_test(tcase, test_many_leases_are_renewed);
    tcase_add_test(tcase, test_a_thousand_threads_share_a_client);
    return test_run_suite(suite);
}
