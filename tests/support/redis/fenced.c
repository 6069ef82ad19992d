/*
 * Fixture for tests of fencing tokens on real servers.
 */
#include "fenced.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "locking.h"
#include "proto/fence.h"
#include "servers.h"

static int64_t last_token;

redlock_client *fenced_client(const char *const *uris, size_t n)
{
    redlock_options options = options_with_timeouts(TOLERANT_MS);

    options.response_timeout_ms = UNREACHED_MS;
    return new_client(uris, n, &options);
}

struct lock_request fenced_options(int64_t wait_ms)
{
    struct lock_request request = lock_request(FENCED_TTL_MS, wait_ms);

    request.options.fence = 1;
    return request;
}

redlock_lock *fenced_acquire(redlock_client *client)
{
    struct lock_request request = fenced_options(5000);
    redlock_lock *lock = acquire(client, &request);
    int64_t token = redlock_fencing_token(lock);

    ck_assert_int_gt(token, last_token);
    last_token = token;
    return lock;
}

int64_t fenced_cycle(redlock_client *client)
{
    ck_assert_int_eq(redlock_release(fenced_acquire(client), test_error()), 0);
    return last_token;
}

int64_t fenced_last(void)
{
    return last_token;
}

void fenced_reset(void)
{
    last_token = 0;
}

const char *fenced_counter_key(void)
{
    static char name[REDLOCK__COUNTER_KEY_LEN];

    redlock__counter_key("job", strlen("job"), name);
    return name;
}

int64_t fenced_counter(int i)
{
    const char *text = servers_command(i, "GET", fenced_counter_key(), NULL);

    return text != NULL ? strtoll(text, NULL, 10) : 0;
}
