/*
 * Helpers for tests of asynchronous calls, waiting threads and external event loops.
 */
#ifndef TESTS_ASYNC_H
#define TESTS_ASYNC_H

#include <poll.h>
#include <stdatomic.h>

#include "locking.h"
#include "redlock.h"
#include "servers.h"
#include "support.h"

/* Run one iteration of an external event loop, which has only a timer without epoll. */
static inline void run_loop_once(redlock_client *client)
{
    struct pollfd watched = {.fd = redlock_fd(client), .events = POLLIN};

    ck_assert(TEST_ON_LINUX ? watched.fd >= 0 : watched.fd == REDLOCK_ERR_UNSUPPORTED);
    (void)poll(&watched, 1, TEST_ON_LINUX ? (int)redlock_next_timeout_ms(client) : 1);
    ck_assert_int_eq(redlock_process(client), 0);
}

/* Run the external loop until the lock's operation completes, and return its result. */
static inline int run_until_done(redlock_client *client, redlock_lock *lock)
{
    int64_t give_up_ms = servers_now_ms() + 10000;

    while (redlock_poll_result(lock, NULL) == REDLOCK_PENDING) {
        run_loop_once(client);
        ck_assert_int_lt(servers_now_ms(), give_up_ms);
    }
    return redlock_poll_result(lock, NULL);
}

/* A release callback whose context is an atomic_int. */
static inline void store_release_result(void *context, const redlock_lock *lock, int result)
{
    (void)lock;
    atomic_store((atomic_int *)context, result);
}

/* Release asynchronously and return the result. Runs the client's loop if it is external. */
static inline int release_async(redlock_client *client, redlock_lock *lock)
{
    atomic_int result = REDLOCK_PENDING;

    ck_assert_int_eq(redlock_start_release(lock, store_release_result, &result), 0);
    AWAIT((redlock_process(client), atomic_load(&result) != REDLOCK_PENDING));
    return atomic_load(&result);
}

/* The arguments and the result of run_waiter(). */
struct waiter {
    redlock_client *client;
    struct lock_request request;
    int rc;
};

/* Acquire and release "job" for a struct waiter. This is a thread's entry point. */
static inline void *run_waiter(void *argument)
{
    struct waiter *waiter = argument;
    redlock_lock *lock;

    /* An assertion is a cancellation point, so this thread cannot use try_lock(). */
    waiter->rc = redlock_acquire(waiter->client, "job", waiter->request.ttl_ms,
                                 &waiter->request.options, &lock, NULL);
    if (waiter->rc == REDLOCK_OK)
        waiter->rc = redlock_release(lock, NULL);
    return NULL;
}

#endif
