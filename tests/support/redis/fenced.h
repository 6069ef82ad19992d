/*
 * Fixture for tests of fencing tokens on real servers. The fixture checks that the tokens of the
 * key "job" increase.
 */
#ifndef TESTS_FENCED_H
#define TESTS_FENCED_H

#include <stddef.h>
#include <stdint.h>

#include "locking.h"

enum {
    FENCED_MAX_TTL_MS = 60000,
    FENCED_TTL_MS = 50000
};

#define FENCED_COUNTER "libredlock:fence:{job}"
#define COUNTER_MEMBER "n"

/* Initialize the first `n` servers immediately, and reset the last token to their epoch. */
void fenced_initialize_nodes(size_t n);
/* Create a strict-mode client for `n` nodes. The caller frees it. */
redlock_client *fenced_client(const char *const *uris, size_t n);
/* Return a request for a fenced lock with a TTL of FENCED_TTL_MS. */
struct lock_request fenced_options(int64_t wait_ms);
/* Acquire "job" and assert that its fencing token exceeds the last one. The caller releases it. */
redlock_lock *fenced_acquire(redlock_client *client);
/* Acquire and release "job", checking that the fencing token increased. Returns the token. */
int64_t fenced_cycle(redlock_client *client);
/* Return the last fencing token that this fixture obtained. */
int64_t fenced_last(void);

/* Return the first score in the sorted set `key` on server `i`, or -1 if there is none. */
int64_t fenced_score(int i, const char *key);
/* Return the fencing epoch of server `i`, or -1 if it is missing or belongs to another marker. */
int64_t fenced_epoch(int i);
/* Return whether the counters of `n` servers are equal and the client has no pending requests. */
int fenced_counters_agree(const redlock_client *client, size_t n);

#endif
