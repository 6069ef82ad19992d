/*
 * Several keys at once. A call waits for a key only while it holds exactly the keys that precede it
 * in byte order, which rules out deadlock. To save round trips, it tries a batch of the following
 * keys without waiting, and gives back those behind the first failure. The leases are provisional
 * until the last one is granted.
 */
#include <stdlib.h>
#include <string.h>

#include "api/lock.h"
#include "api/outcome.h"
#include "util/error.h"

enum {
    MAX_BATCH = 512, /* keys whose requests are in flight together */
    BATCH_GROWTH = 8 /* batches grow by this factor, so that a busy key wastes few requests */
};

struct set_entry {
    const char *key;
    size_t len;
    redlock_lock *lock; /* provisional handle, or NULL */
    size_t index;       /* position in the caller's arrays */
};

/* The state of one redlock_acquire_all(). */
struct key_set {
    redlock_client *client;
    struct redlock__lock_request request; /* reused for each key */
    int64_t wait_until_ns;
    struct set_entry *entries; /* sorted by key */
    redlock_lock **locks;      /* the caller's array */
    size_t count;
};

/* Order two set entries by the bytes of their keys, for qsort(). */
static int compare_entries(const void *left, const void *right)
{
    const struct set_entry *a = left, *b = right;
    int order = memcmp(a->key, b->key, a->len < b->len ? a->len : b->len);

    return order != 0 ? order : (a->len > b->len) - (a->len < b->len);
}

/* Store the entry's index in `error`, and return `rc`. */
static int blame_entry(const struct set_entry *entry, int rc, redlock_error *error)
{
    if (error != NULL)
        error->key_index = entry->index;
    return rc;
}

/* Fill `error` with `rc`, the entry's key and index, and `reason`. Return `rc`. */
static int fail_entry(const struct set_entry *entry, int rc, const char *reason,
                      redlock_error *error)
{
    (void)redlock__fail(error, rc, "%s", reason);
    redlock__name_key(error, "lock", entry->key, entry->len);
    return blame_entry(entry, rc, error);
}

/* Validate the arguments of redlock_acquire_all(), and fill the request and the sorted entries of
 * `set`. Return 0, or an error that is explained in `error`. */
static int prepare_set(struct key_set *set, const char *const *keys, int64_t ttl_ms,
                       const redlock_lock_options *options, redlock_error *error)
{
    struct redlock__lease_config *config = &set->request.config;

    for (size_t i = 0; i < set->count; i++) {
        int rc = redlock__check_lock_request(set->client, keys[i], ttl_ms, options, set->locks,
                                             &set->request, error);

        set->entries[i].index = i;
        if (rc != 0)
            return blame_entry(&set->entries[i], rc, error);
        set->entries[i].key = keys[i];
        set->entries[i].len = set->request.key.len - set->client->settings->prefix_len;
    }
    qsort(set->entries, set->count, sizeof set->entries[0], compare_entries);
    for (size_t i = 1; i < set->count; i++)
        if (compare_entries(&set->entries[i - 1], &set->entries[i]) == 0)
            return fail_entry(&set->entries[i], REDLOCK_ERR_ARGUMENT,
                              "it is listed twice. List each key only once.", error);
    config->provisional = true;
    set->wait_until_ns = redlock__clock_ns() + redlock__ms_to_ns(redlock__max(0, config->wait_ms));
    return 0;
}

/* Return the unused part of the set's wait, or REDLOCK_WAIT_FOREVER. */
static int64_t remaining_wait_ms(const struct key_set *set)
{
    if (set->request.options.wait_ms == REDLOCK_WAIT_FOREVER)
        return REDLOCK_WAIT_FOREVER;
    return redlock__remaining_ms(set->wait_until_ns, redlock__clock_ns());
}

/* Create the entry's provisional handle. Return the result of its acquire if `blocking` is set,
 * and otherwise 0 once it has started. */
static int create_entry(struct key_set *set, struct set_entry *entry, int64_t wait_ms,
                        bool blocking, redlock_error *error)
{
    struct redlock__lock_request *request = &set->request;

    (void)redlock__full_key(set->client->settings, entry->key, entry->len, &request->key, NULL);
    request->config.wait_ms = wait_ms;
    request->blocking = blocking;
    request->key_index = entry->index;
    return redlock__create_lock(set->client, request, &entry->lock, error);
}

/* Free the provisional handles from entry `first` on, and delete their keys in the background. */
static void roll_back_entries(struct key_set *set, size_t first)
{
    for (size_t i = first; i < set->count && set->entries[i].lock != NULL; i++) {
        redlock__discard_lock(set->entries[i].lock);
        set->entries[i].lock = NULL;
    }
}

/* Acquire entry `i` within the set's wait. Return 0, or a failure that is explained in `error`. */
static int wait_for_entry(struct key_set *set, size_t i, redlock_error *error)
{
    struct set_entry *entry = &set->entries[i];
    int64_t wait_ms = remaining_wait_ms(set);
    int rc = create_entry(set, entry, wait_ms, true, error);

    /* The earlier keys may have left too little time for one complete attempt. */
    if (rc == REDLOCK_TIMED_OUT && i > 0 && wait_ms != 0)
        rc = create_entry(set, entry, 0, true, error);
    return rc != 0 ? blame_entry(entry, rc, error) : 0;
}

/* Make one attempt for each entry from `first` up to `end`, in parallel. Keep those before the
 * first failure, and return its index, or `end` if there is none. */
static size_t try_entries(struct key_set *set, size_t first, size_t end)
{
    size_t started = first, held = first;

    while (started < end && create_entry(set, &set->entries[started], 0, false, NULL) == 0)
        started++;
    while (held < started && redlock__await_result(set->entries[held].lock) == 0)
        held++;
    roll_back_entries(set, held);
    return held;
}

/* Acquire a provisional lock for each entry. Return 0 or the first failure. */
static int acquire_entries(struct key_set *set, redlock_error *error)
{
    size_t held = 0, batch = 1;

    while (held < set->count) {
        size_t end = set->count - held < batch ? set->count : held + batch;

        if (end == held + 1) {
            int rc = wait_for_entry(set, held++, error);

            if (rc != 0)
                return rc;
        } else {
            held = try_entries(set, held, end);
        }
        batch = held < end ? 1 : (size_t)redlock__min((int64_t)batch * BATCH_GROWTH, MAX_BATCH);
    }
    return 0;
}

/* Explain in `error` that the entry may no longer be held, and return the result for the set. */
static int fail_lost_entry(const struct key_set *set, const struct set_entry *entry,
                           redlock_error *error)
{
    int rc = fail_entry(
        entry, set->request.options.wait_ms != 0 ? REDLOCK_TIMED_OUT : REDLOCK_EXPIRED,
        "it expired or may have been lost before all keys were acquired. Use a longer TTL or wait.",
        error);

    if (error != NULL)
        error->cause = REDLOCK_EXPIRED;
    return rc;
}

/* Extend the entry to learn whether it still has its key. Return 0, or the result for a set whose
 * wait ends with this failure, explained in `error`. */
static int check_entry_locked(const struct key_set *set, const struct set_entry *entry,
                              redlock_error *error)
{
    const redlock_lock_options *options = &set->request.options;
    redlock_lock *lock = entry->lock;
    int rc = redlock__extend_locked(lock, 0, true);

    if (rc == 0)
        return 0;
    redlock__copy_node_results_locked(lock, redlock__result_has_votes(rc) ? lock->lease : NULL,
                                      options->node_results, options->node_count);
    if (rc == REDLOCK_LOST || rc == REDLOCK_EXPIRED)
        return fail_lost_entry(set, entry, error);
    if (rc == REDLOCK_NO_QUORUM)
        rc = REDLOCK_TIMED_OUT;
    return blame_entry(entry, redlock__report_operation_locked(lock, rc, error), error);
}

/* Check the entries until none is in doubt, and return 0 or the first failure. One at a time is
 * fast enough, because the renewals of the others check them meanwhile. An earlier key can fall
 * into doubt during a check. If the wait has ended by then, that fails the set. */
static int check_entries_locked(const struct key_set *set, redlock_error *error)
{
    const struct redlock__driver *driver = &set->client->driver;
    bool has_blocked, is_late = false;
    int rc = 0;

    do {
        has_blocked = false;
        for (size_t i = 0; rc == 0 && i < set->count; i++) {
            const struct set_entry *entry = &set->entries[i];

            if (!redlock__lease_needs_check(entry->lock->lease, driver->now_ns))
                continue;
            if (is_late)
                return fail_lost_entry(set, entry, error);
            rc = check_entry_locked(set, entry, error);
            has_blocked = true;
        }
        is_late = remaining_wait_ms(set) == 0;
    } while (rc == 0 && has_blocked);
    return rc;
}

/* If every entry is still held, pass all handles to the caller and return 0. Otherwise return a
 * failure that is explained in `error`. */
static int publish_entries(struct key_set *set, redlock_error *error)
{
    struct redlock__driver *driver = &set->client->driver;
    int cancel_state = redlock__enter(driver), rc = 0;

    redlock__update_locked(driver);
    if (set->request.options.wait_ms != 0) /* Without a wait, it could not start again. */
        rc = check_entries_locked(set, error);
    for (size_t i = 0; rc == 0 && i < set->count; i++)
        if (!redlock__lease_can_confirm(set->entries[i].lock->lease, redlock__clock_ns()))
            rc = fail_lost_entry(set, &set->entries[i], error);
    for (size_t i = 0; rc == 0 && i < set->count; i++) {
        redlock_lock *lock = set->entries[i].lock;

        set->locks[set->entries[i].index] = lock;
        redlock__confirm_lock_locked(lock, set->request.config.renew);
    }
    redlock__leave(driver, cancel_state);
    return rc;
}

/* Acquire all entries of a prepared set, starting again if one is lost or fails its check. Return
 * 0, or a failure after which none is held. */
static int acquire_set(struct key_set *set, redlock_error *error)
{
    for (;;) {
        int rc = acquire_entries(set, error);
        bool was_granted = rc == 0;

        if (was_granted)
            rc = publish_entries(set, error);
        if (rc == 0)
            return 0;
        roll_back_entries(set, 0);
        if (!was_granted || remaining_wait_ms(set) == 0)
            return rc;
    }
}

/* Run redlock_acquire_all(), which then clears `locks` after a failure. */
static int acquire_keys(redlock_client *client, const char *const *keys, size_t count,
                        int64_t ttl_ms, const redlock_lock_options *options, redlock_lock **locks,
                        redlock_error *error)
{
    struct key_set set = {.client = client, .locks = locks, .count = count};
    int rc;

    if (keys == NULL || count == 0)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "at least one key is required");
    if (count == 1)
        return redlock_acquire(client, keys[0], ttl_ms, options, locks, error);
    if (options != NULL && options->permits != 0)
        return redlock__fail(
            error, REDLOCK_ERR_ARGUMENT,
            "permits cannot be combined with several keys. Acquire each permit separately.");
    set.entries = calloc(count, sizeof set.entries[0]);
    if (set.entries == NULL)
        return redlock__result(error, REDLOCK_ERR_MEMORY);
    rc = prepare_set(&set, keys, ttl_ms, options, error);
    if (rc == 0)
        rc = acquire_set(&set, error);
    free(set.entries);
    return rc;
}

int redlock_acquire_all(redlock_client *client, const char *const *keys, size_t count,
                        int64_t ttl_ms, const redlock_lock_options *options, redlock_lock **locks,
                        redlock_error *error)
{
    int rc = acquire_keys(client, keys, count, ttl_ms, options, locks, error);

    return redlock__clear_after_failure(rc, locks, count);
}

int64_t redlock_remaining_all_ms(redlock_lock *const *locks, size_t count)
{
    int64_t deadline_ns = REDLOCK__NEVER;

    if (locks == NULL || count == 0)
        return 0;
    for (size_t i = 0; i < count; i++) {
        if (!redlock_is_held(locks[i]))
            return 0;
        deadline_ns = redlock__min(deadline_ns, redlock_deadline_ns(locks[i]));
    }
    return redlock__remaining_ms(deadline_ns, redlock__clock_ns());
}

int redlock_release_all(redlock_lock *const *locks, size_t count, redlock_error *error)
{
    int rc = redlock__result(error, locks == NULL && count > 0 ? REDLOCK_ERR_ARGUMENT : REDLOCK_OK);

    for (size_t first = 0; locks != NULL && first < count; first += MAX_BATCH) {
        size_t batch = count - first < MAX_BATCH ? count - first : MAX_BATCH;
        int results[MAX_BATCH];

        for (size_t i = 0; i < batch; i++)
            results[i] = redlock__begin_release(locks[first + i]);
        for (size_t i = 0; i < batch; i++) {
            redlock_error *report = rc == REDLOCK_OK ? error : NULL;
            int result = results[i] == 0 ? redlock__finish_release(locks[first + i], report)
                                         : redlock__result(report, results[i]);

            if (rc == REDLOCK_OK)
                rc = result;
        }
    }
    return rc;
}
