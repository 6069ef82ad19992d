/*
 * Helpers for tests of redlock_start_release().
 */
#ifndef TESTS_ASYNC_H
#define TESTS_ASYNC_H

#include <stdatomic.h>

#include "redlock.h"
#include "servers.h"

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

#endif
