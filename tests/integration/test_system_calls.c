/*
 * Counts the system calls that send requests and that wake callers. The linker redirects the
 * library's send() and syscall() to counting wrappers.
 */
#include <check.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/types.h>

#include "api/client.h"
#include "locking.h"
#include "servers.h"
#include "support.h"

enum {
    CYCLES = 200,
    SENDS_PER_CYCLE = 2 * N,
    BACKGROUND_SENDS = CYCLES / 2, /* allowance for periodic health checks */
    FUTEXES = 3,
    SLEEPERS_PER_FUTEX = 32,
    SLEEPERS = FUTEXES * SLEEPERS_PER_FUTEX,
    WAKE_BITSET_PRIVATE = 138 /* an operation of futex(2) */
};

static atomic_int sends;
static _Thread_local int futex_wakes;

ssize_t __real_send(int fd, const void *data, size_t length, int flags);
ssize_t __wrap_send(int fd, const void *data, size_t length, int flags);

ssize_t __wrap_send(int fd, const void *data, size_t length, int flags)
{
    (void)atomic_fetch_add(&sends, 1);
    return __real_send(fd, data, length, flags);
}

long __real_syscall(long number, long futex, long operation, long a, long b, long c, long d);
long __wrap_syscall(long number, long futex, long operation, long a, long b, long c, long d);

/* The library uses syscall() only for futexes. */
long __wrap_syscall(long number, long futex, long operation, long a, long b, long c, long d)
{
    futex_wakes += (int)operation == WAKE_BITSET_PRIVATE;
    return __real_syscall(number, futex, operation, a, b, c, d);
}

START_TEST(test_each_request_is_one_send_per_node)
{
    struct lock_request request = lock_request(30000, 0);
    redlock_client *client;

    servers_start(N);
    client = new_connected_client();
    atomic_store(&sends, 0);
    for (int i = 0; i < CYCLES; i++)
        assert_rc(try_lock(client, &request), REDLOCK_OK);
    ck_assert_int_ge(atomic_load(&sends), CYCLES);
    ck_assert_int_le(atomic_load(&sends), CYCLES * SENDS_PER_CYCLE + BACKGROUND_SENDS);
    redlock_client_free(client);
}
END_TEST

START_TEST(test_posts_in_any_order_take_one_call_per_futex)
{
    struct redlock__parker parkers[SLEEPERS], *chosen[SLEEPERS];

    REQUIRE_LINUX("futexes");
    for (int i = 0; i < SLEEPERS; i++) {
        redlock__parker_init(&parkers[i], i > 0 ? &parkers[i - 1] : NULL);
        chosen[i] = &parkers[i % FUTEXES * SLEEPERS_PER_FUTEX + i / FUTEXES];
    }
    futex_wakes = 0;
    redlock__parker_unpark(chosen, SLEEPERS);
    ck_assert_int_eq(futex_wakes, FUTEXES);
    for (int i = 0; i < SLEEPERS; i++)
        redlock__parker_park(&parkers[i]); /* This hangs if a parker was left out. */
}
END_TEST

/* A thread that is about to sleep misses the wake call. Only the new value keeps it awake. */
START_TEST(test_unpark_changes_the_futex)
{
    REQUIRE_LINUX("futexes");
#if defined(__linux__)
    struct redlock__parker parker, *chosen = &parker;
    unsigned before;

    redlock__parker_init(&parker, NULL);
    before = atomic_load(parker.futex);
    redlock__parker_unpark(&chosen, 1);
    ck_assert_uint_ne(atomic_load(parker.futex), before);
    redlock__parker_destroy(&parker);
#endif
}
END_TEST

struct crowd {
    redlock_client *client;
    struct lock_request request;
};

static void *wait_until_cancelled(void *context)
{
    const struct crowd *crowd = context;

    assert_rc(try_lock(crowd->client, &crowd->request), REDLOCK_CANCELLED);
    return NULL;
}

static int count_followers(struct redlock__driver *driver)
{
    int count = 0, cancel_state = redlock__enter(driver);

    for (const struct redlock__link *at = driver->followers.first; at != NULL;
         at = redlock__list_next(&driver->followers, at))
        count++;
    redlock__leave(driver, cancel_state);
    return count;
}

/* One thread polls and the others sleep. A cancellation ends all of their calls in one update. */
START_TEST(test_callers_are_woken_only_after_the_mutex_is_released)
{
    struct crowd crowd = {.request = lock_request(UNREACHED_MS, REDLOCK_WAIT_FOREVER)};
    struct redlock__driver *driver;
    pthread_t threads[SLEEPERS + 1];
    int cancel_state;

    REQUIRE_LINUX("futexes");
    servers_start(1);
    crowd.client = client_of(servers_uris(), 1, UNREACHED_MS);
    driver = &crowd.client->driver;
    (void)acquire(crowd.client, &crowd.request);
    assert_rc(redlock_cancel_new(&crowd.request.options.cancel), REDLOCK_OK);
    for (int i = 0; i < SLEEPERS + 1; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, wait_until_cancelled, &crowd), 0);
    AWAIT(count_followers(driver) == SLEEPERS);

    cancel_state = redlock__enter(driver);
    futex_wakes = 0;
    redlock_cancel(crowd.request.options.cancel);
    redlock__update_locked(driver);
    ck_assert_int_eq(futex_wakes, 0);
    redlock__leave(driver, cancel_state);
    ck_assert_int_eq(futex_wakes, FUTEXES);

    for (int i = 0; i < SLEEPERS + 1; i++)
        (void)pthread_join(threads[i], NULL);
    redlock_client_free(crowd.client);
    redlock_cancel_free(crowd.request.options.cancel);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("system_calls");
    TCase *tcase = test_add_case(suite, "system_calls", NULL, servers_stop);

    tcase_add_test(tcase, test_each_request_is_one_send_per_node);
    tcase_add_test(tcase, test_posts_in_any_order_take_one_call_per_futex);
    tcase_add_test(tcase, test_unpark_changes_the_futex);
    tcase_add_test(tcase, test_callers_are_woken_only_after_the_mutex_is_released);
    return test_run_suite(suite);
}
