/*
 * Fixture for the tests of strict mode on real servers. The maximum TTL outlasts AWAIT, so the
 * speed of the machine ends neither a lock nor a quarantine. Tests skip time to end them.
 */
#ifndef STRICT_MODE_H
#define STRICT_MODE_H

#include <check.h>
#include <stdbool.h>

#include "redlock_admin.h"

enum {
    MAX_TTL_MS = 60000,
    QUARANTINE_MS = MAX_TTL_MS + 600 + 2 + 1000,
    /* A test that checks when a period ends skips all but this much of it. Clients take up to a
     * second to notice a skip. */
    UNSKIPPED_MS = 1500
};

/* Start N servers on which time can be skipped. */
void start_with_clocks(void);
/* Start N durable servers, and a spare one to use as a replica. */
void start_durable(void);

/* Return options with long timeouts. A `max_ttl_ms` of 0 selects standard mode. */
redlock_options strict_options(int64_t max_ttl_ms);

/* Create a client for `n` nodes with a maximum TTL of MAX_TTL_MS. The caller frees it. */
redlock_client *strict_client_of(const char *const *uris, size_t n);

/* Create a strict-mode client for all N servers. The caller frees it. */
redlock_client *new_strict_client(void);

/* Return whether the marker of server `i` contains the server's current run ID. */
bool marker_is_current(int i);

/* Return whether node `i` is connected and can vote. */
bool node_can_vote(const redlock_client *client, int i);

/* Return whether node `i` is connected but cannot vote, for a reason that contains `words`. */
bool is_ineligible(const redlock_client *client, int i, const char *words);

/* Return whether node `i` is connected and in quarantine. */
bool is_quarantined(const redlock_client *client, int i);

/* Return whether all N nodes are connected and can vote. */
bool all_can_vote(const redlock_client *client);

/* Assert that node `i` has `vote` in `results`, with a message that contains `words`. */
void assert_node_result(int i, redlock_vote vote, const char *words);

/* Acquire `key` without waiting and release it. Returns the first failure, or REDLOCK_OK. */
int try_lock_key(redlock_client *client, const char *key);

/* Set the key "job" on server `i` to another owner's value. */
void set_other_owner(int i);

/* Acquire "job" on nodes 0 to 2 and leave it free on the others. The caller releases the lock. */
redlock_lock *hold_three(redlock_client *client);

/* Acquire "job" on all five nodes, with automatic renewal. The caller releases the lock. */
redlock_lock *hold_five(redlock_client *client);

/* Kill server `i` and start it again on the same port. */
void crash_and_restart(int i);

/* Return how often this process's clients have polled their sockets. The count shows a busy loop.
 * Unlike CPU time, it does not grow on a slow machine or with a sanitizer. */
int64_t library_poll_count(void);

/* Return the time on the library's clock, which includes skipped time. */
int64_t library_clock_ms(void);
/* Advance the clocks of all clients and servers, as if the machine were suspended. */
void skip_time(int64_t ms);
/* Advance only the clock of this process's clients. */
void skip_client_time(int64_t ms);
/* Advance only the clients' clock until the lock's renewal is due, and wait for that renewal. The
 * lock's TTL must be LONG_TTL_MS, and its client's timeouts must be as long. */
void await_renewal(const redlock_lock *lock);
/* Advance only the clients' clock, so that a lock with LONG_TTL_MS is due for renewal. */
void skip_to_renewal(void);
/* Skip time in steps, and extend the client's lock after each step. */
void skip_time_holding(redlock_client *client, redlock_lock *lock, int64_t ms);
/* Wait until the client has read the marker that starts the quarantine of node `i`. Time that is
 * skipped before then may not count. */
void await_quarantine_start(const redlock_client *client, int i);
/* Wait until the client has quarantined all N nodes, and skip time until they can vote. */
void outlast_quarantines(const redlock_client *client);
/* Extend the lock until all N nodes are in its counted set. */
void restore_margin(redlock_lock *lock);

#endif
