/*
 * A renewing lock stays held while other threads flood its client with calls. The simulator has no
 * threads, so only these tests cover the driver under saturation.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "locking.h"
#include "servers.h"
#include "support.h"

enum {
    THREADS = 16,
    TTL_MS = 3000
};

static redlock_client *client;
static redlock_lock *job;
static atomic_bool stopping;

/* An overloaded client may fail these calls. Only the renewing lock matters. */
static void ignore(int result)
{
    (void)result;
}

static void acquire_and_release(const char *key, int64_t wait_ms)
{
    struct lock_request request = lock_request(LONG_TTL_MS, wait_ms);
    redlock_lock *lock;

    if (redlock_acquire(client, key, request.ttl_ms, &request.options, &lock, NULL) == REDLOCK_OK)
        (void)redlock_release(lock, NULL);
}

/* This fails without I/O, so the threads never wait for anything but the client's mutex. */
static void try_the_held_key(const char *own_key)
{
    (void)own_key;
    acquire_and_release("job", 0);
}

static void take_turns(const char *own_key)
{
    (void)own_key;
    acquire_and_release("shared", 1);
}

static void acquire_extend_and_release(const char *own_key)
{
    redlock_lock *lock;

    if (redlock_acquire(client, own_key, LONG_TTL_MS, NULL, &lock, NULL) != REDLOCK_OK)
        return;
    ignore(redlock_extend(lock, 0, NULL));
    (void)redlock_release(lock, NULL);
}

static void start_and_abandon(const char *own_key)
{
    redlock_lock *lock;

    if (redlock_start_acquire(client, own_key, LONG_TTL_MS, NULL, &lock, NULL) == REDLOCK_OK)
        (void)redlock_release(lock, NULL);
}

static void verify(const char *own_key)
{
    (void)own_key;
    ignore(redlock_verify(job, NULL));
}

static void query(const char *own_key)
{
    redlock_node_health health;
    redlock_stats stats;

    (void)own_key;
    (void)redlock_is_held(job);
    (void)redlock_node_results(job, NULL, 0);
    (void)redlock_health(client, &health, 1);
    (void)redlock_stats_get(client, &stats);
    ignore(redlock_wait_ready(client, 0, NULL));
}

typedef void call_fn(const char *own_key);

static call_fn *const calls[] = {try_the_held_key,  take_turns, acquire_extend_and_release,
                                 start_and_abandon, verify,     query};
static call_fn *call;

static void *flood(void *own_key)
{
    while (!atomic_load(&stopping))
        call(own_key);
    return NULL;
}

START_TEST(test_renewing_lock_outlasts_a_flood_of_calls)
{
    struct lock_request request = lock_request(TTL_MS, 0);
    pthread_t threads[THREADS];
    char keys[THREADS][16];
    int64_t end_ms;

    servers_start(1);
    client = client_of(servers_uris(), 1, TOLERANT_MS);
    AWAIT(is_idle_with_nodes(client, 1));
    request.options.renew = 1;
    job = acquire(client, &request);
    call = calls[_i];
    atomic_store(&stopping, false);
    for (int i = 0; i < THREADS; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "key-%d", i);
        ck_assert_int_eq(pthread_create(&threads[i], NULL, flood, keys[i]), 0);
    }
    end_ms = servers_now_ms() + TTL_MS;
    AWAIT(servers_now_ms() > end_ms);
    atomic_store(&stopping, true);
    for (int i = 0; i < THREADS; i++)
        (void)pthread_join(threads[i], NULL);
    assert_rc(redlock_release(job, test_error()), REDLOCK_OK);
    redlock_client_free(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("saturation");
    TCase *tcase = test_add_case(suite, "saturation", NULL, servers_stop);

    tcase_add_loop_test(tcase, test_renewing_lock_outlasts_a_flood_of_calls, 0,
                        sizeof calls / sizeof calls[0]);
    return test_run_suite(suite);
}
