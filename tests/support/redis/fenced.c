/*
 * Fixture for tests of fencing tokens on real servers.
 */
#include "fenced.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "locking.h"
#include "proto/fence.h"
#include "redlock_admin.h"
#include "servers.h"

static int64_t last_token;

redlock_client *fenced_client(const char *const *uris, size_t n)
{
    redlock_options options = options_with_timeouts(TOLERANT_MS);

    options.max_ttl_ms = FENCED_MAX_TTL_MS;
    options.response_timeout_ms = UNREACHED_MS;
    return new_client(uris, n, &options);
}

void fenced_initialize_nodes(size_t n)
{
    redlock_client *client = fenced_client(servers_uris(), n);

    assert_rc(redlock_initialize_nodes(client, REDLOCK_ASSUME_NO_LOCKS, NULL, test_error()),
              REDLOCK_OK);
    redlock_client_free(client);
    last_token = fenced_epoch(0);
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

int64_t fenced_score(int i, const char *key)
{
    char line[200];
    int64_t number;
    const char *text = servers_command(i, "ZRANGE", key, "0", "-1", "WITHSCORES", NULL);
    const char *score = strchr(text, '\n');

    if (score == NULL)
        return -1;
    (void)snprintf(line, sizeof line, "%.*s", (int)strcspn(score + 1, "\n"), score + 1);
    return redlock__fence_parse(line, &number) ? number : -1;
}

int64_t fenced_epoch(int i)
{
    const char *state = servers_command(i, "ZRANGE", REDLOCK__HIGH_WATER_KEY, "0", "-1", NULL);
    char id[17];
    int64_t base;

    if (sscanf(state, "group=%*s n=%*u quorum=%*u marker=%16s base=%" SCNd64, id, &base) != 2)
        return -1;
    return strstr(servers_marker(i), id) != NULL ? base : -1;
}

int fenced_counters_agree(const redlock_client *client, size_t n)
{
    for (size_t i = 1; i < n; i++)
        if (fenced_score((int)i, FENCED_COUNTER) != fenced_score(0, FENCED_COUNTER))
            return 0;
    return is_idle_with_nodes(client, n);
}
