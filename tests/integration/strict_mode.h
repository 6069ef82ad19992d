/*
 * Fixture for the tests of strict mode on real servers. Tests that wait for a quarantine to end
 * use SHORT_TTL_MS. Tests in which it must not end use LONG_TTL_MS, which outlasts AWAIT.
 */
#ifndef STRICT_MODE_H
#define STRICT_MODE_H

#include <check.h>
#include <stdbool.h>

#include "redlock.h"

enum {
    SHORT_TTL_MS = 1500,
    QUARANTINE_MS = SHORT_TTL_MS + 15 + 2 + 1000, /* the quarantine for that maximum TTL */
    LONG_TTL_MS = 60000,
    NODE_MS = 1000 /* node timeout, long enough for a loaded machine */
};

/* Start N durable servers, and a spare one to use as a replica. */
void start_durable(void);

/* Add a test case to `suite` that calls `start` before each test and stops the servers after it. */
TCase *add_server_case(Suite *suite, const char *name, void start(void));

/* Return options for `n` nodes with long timeouts. A `max_ttl_ms` of 0 leaves it unset. */
redlock_options strict_options(const char *const *uris, size_t n, int64_t max_ttl_ms);

/* Create a strict-mode client for all N servers. The caller frees it. */
redlock_client *new_strict_client(int64_t max_ttl_ms);

/* Call redlock_initialize_nodes() and return its result. Fills `results`. */
int initialize_nodes(redlock_client *client, int no_leases_out, int64_t *wait_ms);

/* Initialize the nodes in `options` immediately, using a temporary client. */
void initialize_with(const redlock_options *options);

/* Initialize all N servers immediately with the given maximum TTL. */
void initialize_all(int64_t max_ttl_ms);

/* Return the membership record of server `i`, or "". Valid until the next servers_command(). */
const char *membership_record(int i);

/* Return whether the membership record of server `i` contains the server's current run ID. */
bool record_is_current(int i);

/* Return whether server `i` has neither a membership record nor the key "job". */
bool is_untouched(int i);

/* Return whether node `i` is connected and can vote. */
bool node_can_vote(const redlock_client *client, int i);

/* Return whether node `i` is connected but cannot vote, for a reason that contains `words`. */
bool is_ineligible(const redlock_client *client, int i, const char *words);

/* Return whether all N nodes are connected and can vote. */
bool all_can_vote(const redlock_client *client);

/* Assert that node `i` returned `vote` in the last call, with a message that contains `words`. */
void assert_node_result(int i, redlock_vote vote, const char *words);

/* Acquire `key` without waiting and release it. Returns the first failure, or REDLOCK_OK. */
int try_lock_key(redlock_client *client, const char *key);

/* Set the key "job" on server `i` to another owner's value. */
void set_other_owner(int i);

/* Acquire "job" on nodes 0 to 2 and leave it free on the others. The caller releases the lock. */
redlock_lock *hold_three(redlock_client *client, int64_t ttl_ms);

/* Acquire "job" on all five nodes, with automatic renewal. The caller releases the lock. */
redlock_lock *hold_five(redlock_client *client, int64_t ttl_ms);

/* Kill server `i` and start it again on the same port. */
void crash_and_restart(int i);

#endif
