/*
 * The steps of creating a lock handle, which api/acquire_all.c shares with api/lock.c.
 */
#ifndef REDLOCK__LOCK_H
#define REDLOCK__LOCK_H

#include "api/client.h"
#include "api/handle.h"

/* Validated arguments of an acquire or import. */
struct redlock__lock_request {
    redlock_lock_options options;
    struct redlock__lease_config config;
    const struct redlock__ticket *ticket; /* NULL unless the lock is imported */
    bool blocking;                        /* wait for the result of the acquire */
    size_t key_index;                     /* position of the key in redlock_acquire_all() */
    struct redlock__full_key key;
};

/* Validate the arguments of an acquire or import, and fill `request` with the TTL, options and
 * prefixed key. Fail in a forked child. Return 0, or an error that is explained in `error`. */
int redlock__check_lock_request(redlock_client *client, const char *key, int64_t ttl_ms,
                                const redlock_lock_options *options, redlock_lock *const *lock,
                                struct redlock__lock_request *request, redlock_error *error);

/* Create a handle and run a validated acquire or import. Return 0 with the handle in *lock. On
 * failure, free the handle, delete any written keys in the background and fill `error`. */
int redlock__create_lock(redlock_client *client, const struct redlock__lock_request *request,
                         redlock_lock **lock, redlock_error *error);

/* Store NULL in `count` handles if `rc` is a failure and `locks` is not NULL. Return `rc`. The
 * handles are not cleared in advance, because a thread that waits for a lock may have passed the
 * variable in which the current owner keeps its handle. */
int redlock__clear_after_failure(int rc, redlock_lock **locks, size_t count);

/* Block until the lock's asynchronous operation has ended, and return the engine's result. */
int redlock__await_result(redlock_lock *lock);

/* Extend a lock that has no running operation to `ttl_ms`, or to its current TTL if 0. If `wait` is
 * set, block with the mutex released, and return the engine's result. */
int redlock__extend_locked(redlock_lock *lock, int64_t ttl_ms, bool wait);

/* Run the first half of redlock_release(), which sends the requests. If it returns 0, the caller
 * must call redlock__finish_release(). */
int redlock__begin_release(redlock_lock *lock);

/* Run the second half of redlock_release(): wait for the result and free the handle. */
int redlock__finish_release(redlock_lock *lock, redlock_error *error);

/* Open the handle of a held provisional lock, without the events that it has had so far. */
void redlock__confirm_lock_locked(redlock_lock *lock, bool renew);

/* Free a provisional handle, and delete its keys in the background. */
void redlock__discard_lock(redlock_lock *lock);

#endif
