/*
 * A semaphore is one ordinary lock per permit, so it needs no protocol of its own. An acquire of a
 * permit is an ordinary acquire too, except that engine/waiter.c chooses the key of each attempt.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "api/lock.h"
#include "proto/permits.h"
#include "util/error.h"

/* Check the limit and the permits' keys, and make a validated request name the semaphore. Return 0,
 * or an error that is explained in `error`. */
static int select_semaphore(const redlock_client *client, const char *name, uint32_t limit,
                            struct redlock__lock_request *request, redlock_error *error)
{
    struct redlock__full_key *key = &request->key;
    size_t name_len = key->len - client->settings->prefix_len;
    char last[REDLOCK__PERMIT_KEY_LEN + sizeof REDLOCK_PERMIT_INFIX];
    const char *brace;
    size_t len;
    int rc;

    if (limit == 0 || limit > REDLOCK_MAX_PERMITS)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the limit is %" PRIu32 "; it must be from 1 to %d", limit,
                             REDLOCK_MAX_PERMITS);
    memcpy(last, name, name_len);
    len = name_len + (size_t)snprintf(last + name_len, sizeof last - name_len,
                                      REDLOCK_PERMIT_INFIX "%" PRIu32, limit);
    rc = redlock__full_key(client->settings, last, len, key, error); /* the longest key */
    if (rc != 0)
        return rc;
    (void)redlock__permit_number(key->text, key->len, &key->len);
    request->config.limit = limit;

    /* Redis Cluster hashes the whole key if its first tag is empty. */
    brace = memchr(key->text, '{', key->len);
    if (brace != NULL && brace[1] == '}')
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the first hash tag of the prefix and the name is empty, so the "
                             "permits would not share a hash slot. Remove the \"{}\".");
    return 0;
}

int redlock_acquire_permit(redlock_client *client, const char *name, uint32_t limit, int64_t ttl_ms,
                           const redlock_lock_options *options, redlock_lock **lock,
                           redlock_error *error)
{
    struct redlock__lock_request request;
    int rc = redlock__check_lock_request(client, name, ttl_ms, options, lock, &request, error);

    if (rc == 0)
        rc = select_semaphore(client, name, limit, &request, error);
    if (rc != 0)
        return rc;
    request.blocking = true;
    rc = redlock__create_lock(client, &request, lock, error);
    if (rc != 0 && error != NULL && error->cause == REDLOCK_BUSY)
        redlock__error_append(error, ". No permit is free (limit %" PRIu32 ")", limit);
    return rc;
}
