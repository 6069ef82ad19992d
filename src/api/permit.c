/*
 * A semaphore is one ordinary lock per permit, so it needs no protocol of its own.
 *
 * A call starts a provisional acquire, called a candidate, for one permit after another. The next
 * starts only when the previous one has found its permit busy or has queued for it, so that the
 * call does not occupy every free permit at once. With a wait, the candidates then wait side by
 * side. The first to succeed is kept. Dropping the others passes on their keys and wake-ups.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "api/lock.h"
#include "api/outcome.h"
#include "lock/key_table.h"
#include "util/error.h"
#include "util/random.h"

/* The state of one redlock_acquire_permit(). */
struct permit_search {
    redlock_client *client;
    struct redlock__lock_request request; /* reused for each permit */
    char key[REDLOCK_MAX_KEY_LEN + sizeof REDLOCK_PERMIT_INFIX "4294967295"];
    size_t name_len; /* the name is the start of `key` */
    uint32_t limit, started;
    redlock_lock *candidates[REDLOCK_MAX_PERMITS];
};

/* Make the request name the permit with `number`. Return 0, or an error if the key is too long. */
static int select_permit(struct permit_search *search, uint32_t number, redlock_error *error)
{
    int len = snprintf(search->key + search->name_len, sizeof search->key - search->name_len,
                       REDLOCK_PERMIT_INFIX "%" PRIu32, number);

    return redlock__full_key(search->client->settings, search->key, search->name_len + (size_t)len,
                             &search->request.key, error);
}

/* Check the limit and the permits' keys, and complete a search whose request is validated. Return
 * 0, or an error that is explained in `error`. */
static int prepare_search(struct permit_search *search, const char *name, redlock_error *error)
{
    const struct redlock__full_key *key = &search->request.key;
    const char *brace;
    int rc;

    if (!search->client->driver.threaded)
        return redlock__fail_blocking(error);
    if (search->limit == 0 || search->limit > REDLOCK_MAX_PERMITS)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the limit is %" PRIu32 "; it must be from 1 to %d", search->limit,
                             REDLOCK_MAX_PERMITS);
    search->request.config.provisional = true;
    search->name_len = key->len - search->client->settings->prefix_len;
    memcpy(search->key, name, search->name_len);
    rc = select_permit(search, search->limit, error); /* the longest key */
    if (rc != 0)
        return rc;
    /* Redis Cluster hashes the whole key if its first tag is empty. */
    brace = memchr(key->text, '{', key->len);
    if (brace != NULL && brace[1] == '}')
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the first hash tag of the prefix and the name is empty, so the "
                             "permits would not share a hash slot. Remove the \"{}\".");
    return 0;
}

/* Return true if the first attempt of an acquire is running, or waits only for connections. */
static bool is_trying(const struct redlock__lease *lease, int64_t now_ns)
{
    if (lease->op != REDLOCK__OP_ACQUIRE || lease->acquire.last_reason != REDLOCK_PENDING)
        return false;
    return lease->state == REDLOCK__LEASE_ACQUIRING || lease->backoff.single_attempt ||
           (redlock__queue_head(lease->key) == lease &&
            redlock__queue_next_attempt(lease->key) <= now_ns);
}

/* Return the candidate whose result is that of the search, or NULL if there is none yet. */
static redlock_lock *find_decisive_locked(const struct permit_search *search)
{
    redlock_lock *first = search->candidates[0], *failed = NULL;

    for (uint32_t i = 0; i < search->started; i++) {
        const struct redlock__lease *lease = search->candidates[i]->lease;

        if (lease->was_held)
            return search->candidates[i];
        /* REDLOCK_TIMED_OUT means that another thread of this client had the permit. */
        if (failed == NULL && lease->op == REDLOCK__OP_NONE && lease->result != REDLOCK_BUSY &&
            lease->result != REDLOCK_TIMED_OUT)
            failed = search->candidates[i];
    }
    if (failed != NULL || search->started < search->limit ||
        is_trying(search->candidates[search->started - 1]->lease, first->driver->now_ns))
        return failed;
    /* Every permit has been tried, and the wait of the first candidate is that of the call. */
    return first->lease->op == REDLOCK__OP_NONE ? first : NULL;
}

/* Return true if the search is decided, or the next candidate is due. */
static bool can_advance_locked(const void *context)
{
    const struct permit_search *search = context;
    const redlock_lock *last = search->candidates[search->started - 1];

    return find_decisive_locked(search) != NULL ||
           (search->started < search->limit && !is_trying(last->lease, last->driver->now_ns));
}

/* Pass a decisive candidate's lock to the caller and return 0, or else report its failure. Return
 * REDLOCK_LOST if it was granted, but has ended since. */
static int conclude_locked(struct permit_search *search, redlock_lock *decisive,
                           redlock_lock **lock, redlock_error *error)
{
    if (!decisive->lease->was_held)
        return redlock__report_operation_locked(decisive, decisive->lease->result, error);
    if (redlock__check_held(decisive->lease) != 0)
        return REDLOCK_LOST;
    (void)redlock__report_operation_locked(decisive, REDLOCK_OK, error);
    *lock = decisive;
    redlock__confirm_lock_locked(decisive, search->request.config.renew);
    for (uint32_t i = 0; i < search->started; i++)
        if (search->candidates[i] == decisive)
            search->candidates[i] = search->candidates[--search->started];
    return 0;
}

/* Block until the search can advance. Return the result of conclude_locked(), or REDLOCK_PENDING if
 * the next candidate is due. */
static int await_candidates(struct permit_search *search, redlock_lock **lock, redlock_error *error)
{
    struct redlock__driver *driver = &search->client->driver;
    struct redlock__call call = {.condition = can_advance_locked, .context = search};
    int cancel_state = redlock__enter(driver), rc = REDLOCK_PENDING;
    redlock_lock *decisive;

    redlock__wait_locked(driver, &call);
    decisive = find_decisive_locked(search);
    if (decisive != NULL)
        rc = conclude_locked(search, decisive, lock, error);
    /* Stop the others before the mutex is free, or they could go on to take further permits. */
    for (uint32_t i = 0; decisive != NULL && i < search->started; i++)
        redlock__drop_lease_locked(search->candidates[i], false);
    redlock__leave(driver, cancel_state);
    return rc;
}

/* Start candidates until one decides the search, and free all others. Return its result. */
static int run_search(struct permit_search *search, redlock_lock **lock, redlock_error *error)
{
    /* Clients that start with different permits rarely split a vote. */
    uint64_t offset = redlock__mix_bits((uint64_t)redlock__clock_ns()) % search->limit;
    int rc = REDLOCK_PENDING;

    while (rc == REDLOCK_PENDING) {
        (void)select_permit(search, (uint32_t)(offset++ % search->limit) + 1, NULL);
        rc = redlock__create_lock(search->client, &search->request,
                                  &search->candidates[search->started], error);
        if (rc != 0)
            break;
        search->started++;
        rc = await_candidates(search, lock, error);
    }
    while (search->started > 0)
        redlock__discard_lock(search->candidates[--search->started]);
    return rc;
}

int redlock_acquire_permit(redlock_client *client, const char *name, uint32_t limit, int64_t ttl_ms,
                           const redlock_lock_options *options, redlock_lock **lock,
                           redlock_error *error)
{
    struct permit_search search = {.client = client, .limit = limit};
    int64_t *wait_ms = &search.request.config.wait_ms, until_ns;
    int rc =
        redlock__check_lock_request(client, name, ttl_ms, options, lock, &search.request, error);

    if (rc == 0)
        rc = prepare_search(&search, name, error);
    if (rc != 0)
        return rc;
    until_ns = redlock__after_ms(redlock__clock_ns(), redlock__max(0, *wait_ms));
    while ((rc = run_search(&search, lock, error)) == REDLOCK_LOST) {
        if (*wait_ms > 0)
            *wait_ms = redlock__remaining_ms(until_ns, redlock__clock_ns());
        if (*wait_ms != 0)
            continue;
        rc = redlock__fail(
            error, search.request.options.wait_ms != 0 ? REDLOCK_TIMED_OUT : REDLOCK_EXPIRED,
            "the permit ended before the call could return it. Use a longer TTL.");
        if (error != NULL)
            error->cause = REDLOCK_EXPIRED;
        return rc;
    }
    if (error != NULL && error->cause == REDLOCK_BUSY)
        redlock__error_append(error, ". No permit is free (limit %" PRIu32 ")", limit);
    return rc;
}
