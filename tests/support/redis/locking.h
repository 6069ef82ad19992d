/*
 * Helpers for tests of a client on five servers.
 */
#ifndef TESTS_LOCKING_H
#define TESTS_LOCKING_H

#include <stddef.h>
#include <stdint.h>

#include "redlock_monitor.h"

enum {
    N = 5,
    TOLERANT_MS = 5000,  /* a timeout that a healthy node meets on an overloaded machine */
    LONG_TTL_MS = 60000, /* outlasts AWAIT, so a key that disappears was deleted */
    UNREACHED_MS =
        600000 /* longer than any test: a call that waits for this timeout fails the test */
};

/* The TTL and options of an acquire. */
struct lock_request {
    int64_t ttl_ms;
    redlock_lock_options options;
};

/* Per-node results of this thread's last acquire, extend or release through this fixture. */
#define results (test_results())

redlock_node_result *test_results(void);
/* Return this thread's error object. */
redlock_error *test_error(void);

/* Return the default options, which select standard mode. */
redlock_options default_options(void);
/* Return default_options() with the node, connect and response timeouts set to `timeout_ms`. */
redlock_options options_with_timeouts(int64_t timeout_ms);
/* Return `n` URIs as one node list, which is valid until this thread's next call. */
const char *join_uris(const char *const *uris, size_t n);
/* Create a client for `n` nodes or fail the test. The caller frees it. */
redlock_client *new_client(const char *const *uris, size_t n, const redlock_options *options);
/* Create a client with the given node timeout that keeps unresponsive connections for a minute. */
redlock_client *client_of(const char *const *uris, size_t n, int64_t node_timeout_ms);
/* Return a request with the given TTL and wait, and otherwise default options. */
struct lock_request lock_request(int64_t ttl_ms, int64_t wait_ms);
/* Assert that `rc` equals `wanted`. A failure prints the message in test_error(). */
void assert_rc(int rc, int wanted);
/* Acquire `key` or fail the test. The caller releases the lock. */
redlock_lock *acquire_key(redlock_client *client, const char *key,
                          const struct lock_request *request);
/* Start to acquire `key` asynchronously, or fail the test. The caller releases the lock. */
redlock_lock *start_acquire(redlock_client *client, const char *key,
                            const struct lock_request *request);
/* Acquire and release `key`. Returns the first failure, or REDLOCK_OK. */
int try_key(redlock_client *client, const char *key, const struct lock_request *request);
/* Call acquire_key() or try_key() with the key "job". */
redlock_lock *acquire(redlock_client *client, const struct lock_request *request);
int try_lock(redlock_client *client, const struct lock_request *request);
/* Extend a lock, fill `results` and test_error(), and return the result. */
int extend_with_results(redlock_lock *lock, int64_t ttl_ms);
/* Release a lock with redlock_start_release(), wait for it, fill `results`, and return the result.
 */
int release_with_results(redlock_lock *lock);
/* Return whether the key "job" exists on server `i`. */
int has_key(int i);
/* Acquire `count` distinct keys into `locks` in batches of `at_once`, or fail the test. `count`
 * must be a multiple of `at_once`. */
void acquire_all(redlock_client *client, redlock_lock **locks, uint32_t count, uint32_t at_once,
                 const struct lock_request *request);
/* Release `count` locks in batches of `at_once`. Fails the test unless every release succeeds. */
void release_all(redlock_lock **locks, uint32_t count, uint32_t at_once);
/* Create a client with long timeouts and wait until it is connected to all five servers. */
redlock_client *new_connected_client(void);
/* Return whether the client is connected to exactly `n` nodes and has no pending requests. */
int is_idle_with_nodes(const redlock_client *client, size_t n);

/* Return the number of nodes to which the client is connected. */
size_t count_ready_nodes(const redlock_client *client);
/* Return the number of connected nodes that can vote. */
int count_voters(const redlock_client *client);
/* Return the client's health report for node `i`. */
redlock_node_health node_health(const redlock_client *client, int i);
/* Return the client's counters. */
redlock_stats stats_of(const redlock_client *client);

/* Start N servers without persistence. */
void start_five_servers(void);

#endif
