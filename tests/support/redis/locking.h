/*
 * Helpers for tests of a client on five servers.
 */
#ifndef TESTS_LOCKING_H
#define TESTS_LOCKING_H

#include <stddef.h>
#include <stdint.h>

#include "redlock.h"

enum {
    N = 5,
    TOLERANT_MS = 5000, /* a timeout that a healthy node meets on an overloaded machine */
    UNREACHED_MS =
        600000 /* longer than any test: a call that waits for this timeout fails the test */
};

/* The TTL and options of an acquire. */
struct lock_request {
    int64_t ttl_ms;
    redlock_lock_options options;
};

/* Per-node results of this thread's last call that was given test_error(). */
extern _Thread_local redlock_node_result results[N];

/* Returns this thread's error object, which fills `results`. */
redlock_error *test_error(void);

/* Returns the default options, which select standard mode. */
redlock_options options_for(const char *const *uris, size_t n);
/* Returns options_for() with the node, connect and silence timeouts set to `timeout_ms`. */
redlock_options options_with_timeouts(const char *const *uris, size_t n, int64_t timeout_ms);
redlock_client *new_client(const redlock_options *options);
/* With a node timeout of its own; never gives up a silent link. */
redlock_client *client_of(const char *const *uris, size_t n, int64_t node_timeout_ms);
struct lock_request lock_request(int64_t ttl_ms, int64_t wait_ms);
void assert_rc(int rc, int wanted);
/* "job"; the test fails if it is not held. */
redlock_lock *acquire(redlock_client *client, const struct lock_request *request);
/* Acquires "job" and releases it. */
int try_lock(redlock_client *client, const struct lock_request *request);
int has_key(int i);
/* Locks on as many names, `at_once` of them begun before they are waited for; `count` is a multiple
 * of that. The test fails if one is not held. */
void acquire_all(redlock_client *client, redlock_lock **locks, uint32_t count, uint32_t at_once,
                 const struct lock_request *request);
/* The test fails if one was not held till then. */
void release_all(redlock_lock **locks, uint32_t count, uint32_t at_once);
/* Of the five servers, connected to all of them, and patient on a busy machine. */
redlock_client *settled_five(void);
/* Connected to n, and nothing is owed: every answer so far has been read. */
int is_settled(const redlock_client *client, size_t n);

#endif
