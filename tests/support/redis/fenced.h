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
    FENCED_TTL_MS = 50000
};

/* Create a client with long timeouts for `n` nodes. The caller frees it. */
redlock_client *fenced_client(const char *const *uris, size_t n);
/* Return a request for a fenced lock with a TTL of FENCED_TTL_MS. */
struct lock_request fenced_options(int64_t wait_ms);
/* Acquire "job" and assert that its fencing token exceeds the last one. The caller releases it. */
redlock_lock *fenced_acquire(redlock_client *client);
/* Acquire and release "job", checking that the fencing token increased. Returns the token. */
int64_t fenced_cycle(redlock_client *client);
/* Return the last fencing token that this fixture obtained. */
int64_t fenced_last(void);
/* Forget that token, before a test with new servers. */
void fenced_reset(void);

/* Return the name of the counter of "job". */
const char *fenced_counter_key(void);
/* Return the counter of "job" on server `i`, or 0 if there is none. */
int64_t fenced_counter(int i);

#endif
