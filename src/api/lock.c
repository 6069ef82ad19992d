/*
 * The public lock functions. Each validates its arguments and calls the engine under the client's
 * mutex. The clock is read before a request is queued, so validity is never overestimated.
 */
#include "api/lock.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "api/outcome.h"
#include "lock/key_table.h"
#include "util/error.h"

/* Convert a TTL and validated options to the form that the engine takes. */
static struct redlock__lease_config make_lease_config(int64_t ttl_ms,
                                                      const redlock_lock_options *options)
{
    return (struct redlock__lease_config){.ttl_ms = ttl_ms,
                                          .wait_ms = options->wait_ms,
                                          .poll_ms = options->poll_ms,
                                          .permits = options->permits,
                                          .min_validity_ms = options->min_validity_ms,
                                          .min_hold_ms = options->min_hold_ms,
                                          .max_hold_ms = options->max_hold_ms,
                                          .renew = options->renew != 0,
                                          .fence = options->fence != 0};
}

/* Turn the full key of a request into the name of a semaphore, to which engine/waiter.c appends the
 * number of a permit for each attempt. Return 0, or an error that is explained in `error`. */
static int name_semaphore(struct redlock__full_key *key, uint32_t permits, redlock_error *error)
{
    size_t added = (size_t)snprintf(NULL, 0, REDLOCK_PERMIT_INFIX "%" PRIu32, permits);
    const char *brace;

    if (key->len + added > REDLOCK_MAX_KEY_LEN)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the key of a permit would have %zu bytes; it may have at most %d",
                             key->len + added, REDLOCK_MAX_KEY_LEN);
    memcpy(key->text + key->len, REDLOCK_PERMIT_INFIX, sizeof REDLOCK_PERMIT_INFIX - 1);
    key->len += sizeof REDLOCK_PERMIT_INFIX - 1;
    if (memcmp(key->text, REDLOCK_RESERVED_PREFIX, sizeof REDLOCK_RESERVED_PREFIX - 1) == 0)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the key of a permit must not start with \"" REDLOCK_RESERVED_PREFIX
                             "\"");

    /* Redis Cluster hashes the whole key if its first tag is empty. */
    brace = memchr(key->text, '{', key->len);
    if (brace != NULL && brace[1] == '}')
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the first hash tag of the prefix and the name is empty, so the "
                             "permits would not share a hash slot. Remove the \"{}\".");
    return 0;
}

int redlock__check_lock_request(redlock_client *client, const char *key, int64_t ttl_ms,
                                const redlock_lock_options *options, redlock_lock *const *lock,
                                struct redlock__lock_request *request, redlock_error *error)
{
    size_t key_len;
    int rc;

    if (client == NULL || key == NULL || lock == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "client, key and lock must not be NULL");
    if (redlock__is_forked(&client->driver))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    rc = redlock__client_check_writable(client, error);
    if (rc == 0)
        rc = redlock__lock_options_check(client->settings, options, &request->options, error);
    if (rc != 0)
        return rc;
    key_len = request->options.key_len != 0 ? request->options.key_len : strlen(key);
    rc = redlock__full_key(client->settings, key, key_len, &request->key, error);
    if (rc == 0 && request->options.permits != 0)
        rc = name_semaphore(&request->key, request->options.permits, error);
    if (rc == 0)
        rc = redlock__ttl_check(client->settings, ttl_ms, request->options.min_validity_ms, error);
    if (rc != 0)
        return rc;
    request->config = make_lease_config(ttl_ms, &request->options);
    request->ticket = NULL;
    request->blocking = false;
    request->key_index = 0;
    return 0;
}

/* Return 0 if this process may use the handle, or else ERR_ARGUMENT or ERR_FORKED. */
static int check_handle(const redlock_lock *lock)
{
    if (lock == NULL)
        return REDLOCK_ERR_ARGUMENT;
    return redlock__is_forked(lock->driver) ? REDLOCK_ERR_FORKED : 0;
}

/* Allow operations on the handle, and queue the callback for any events that were held back. */
static void open_handle_locked(redlock_lock *lock)
{
    lock->phase = REDLOCK__HANDLE_OPEN;
    redlock__queue_callback_locked(lock);
}

void redlock__confirm_lock_locked(redlock_lock *lock, bool renew)
{
    redlock__engine_confirm(lock->driver->engine, lock->lease, renew, lock->driver->now_ns);
    lock->unread.count = 0;
    if (lock->extras != NULL)
        lock->extras->undelivered.count = 0;
    open_handle_locked(lock);
}

void redlock__discard_lock(redlock_lock *lock)
{
    int cancel_state = redlock__enter(lock->driver);

    redlock__drop_lease_locked(lock, false);
    redlock__close_handle_and_leave(lock, cancel_state);
}

/* Return true if redlock_cancel() has been called on the lock's cancel handle. */
static bool is_cancelled(const redlock_lock *lock)
{
    return lock->extras != NULL && redlock__cancel_requested(&lock->extras->target);
}

/* Return 0 if the lock may still be held, judging by local state only. Otherwise return LOST,
 * EXPIRED, or ERR_STATE if it is not acquired or is released. */
static int check_held(const struct redlock__lease *lease)
{
    if (lease->state == REDLOCK__LEASE_LOST)
        return redlock__lease_lost_reason(lease);
    if (!redlock__lease_has_counted_set(lease))
        return REDLOCK_ERR_STATE;
    if (redlock__lease_has_deadline(lease) && !redlock__lease_is_held(lease, redlock__clock_ns()))
        return REDLOCK_EXPIRED;
    return 0;
}

/* Block with the mutex released until the running operation ends, and return its result. */
static int wait_for_operation_locked(redlock_lock *lock)
{
    struct redlock__call call = {.lease = lock->lease};

    /* cppcheck-suppress autoVariables ; the pointer is cleared when the operation ends */
    lock->call = &call;
    redlock__wait_locked(lock->driver, &call);
    return call.result;
}

/* A blocking acquire that has an `on_wait` callback. */
struct watched_acquire {
    const struct redlock__lease *lease;
    int reported; /* the latest reason that the callback received, or REDLOCK_PENDING */
};

/* Return true if the acquire has ended or has a new reason to wait. A running attempt has cleared
 * the votes that explain the reason, so it must end first. */
static bool has_progress_locked(const void *context)
{
    const struct watched_acquire *watched = context;
    const struct redlock__lease *lease = watched->lease;

    return lease->op == REDLOCK__OP_NONE || (lease->state == REDLOCK__LEASE_WAITING &&
                                             lease->acquire.last_reason != watched->reported);
}

/* Call `on_wait` with the mutex released, while another thread polls. */
static void call_on_wait_locked(const redlock_lock *lock,
                                const struct redlock__lock_request *request)
{
    redlock_error reason;

    (void)redlock__report_operation_locked(lock, lock->lease->acquire.last_reason, &reason);
    reason.key_index = request->key_index;
    redlock__copy_node_results_locked(lock, lock->lease, request->options.node_results,
                                      request->options.node_count);
    redlock__leave(lock->driver, PTHREAD_CANCEL_DISABLE);
    request->options.on_wait(request->options.wait_context, &reason);
    (void)redlock__enter(lock->driver);
}

/* Block until the acquire of a new handle ends, and return its result. Pass each new reason for the
 * wait to `on_wait`. No other thread has the handle, so the lease's result stays valid. */
static int wait_for_acquire_locked(redlock_lock *lock, const struct redlock__lock_request *request)
{
    struct watched_acquire watched = {.lease = lock->lease, .reported = REDLOCK_PENDING};

    if (request->options.on_wait == NULL || !lock->waiting)
        return wait_for_operation_locked(lock);
    for (;;) {
        struct redlock__call call = {.condition = has_progress_locked, .context = &watched};

        redlock__wait_locked(lock->driver, &call);
        if (lock->lease->op == REDLOCK__OP_NONE)
            return lock->lease->result;
        watched.reported = lock->lease->acquire.last_reason;
        call_on_wait_locked(lock, request);
    }
}

/* Return the result of the lock's latest operation, and block for it if it is still running. With
 * an external event loop, return PENDING instead of blocking. */
static int await_result_locked(redlock_lock *lock)
{
    if (lock->lease->op == REDLOCK__OP_NONE)
        return lock->lease->result;
    return lock->driver->threaded ? wait_for_operation_locked(lock) : REDLOCK_PENDING;
}

int redlock__await_result(redlock_lock *lock)
{
    int cancel_state = redlock__enter(lock->driver);
    int rc = await_result_locked(lock);

    redlock__leave(lock->driver, cancel_state);
    return rc;
}

/* Leave the running operation to the background thread or the external event loop. */
static void continue_async_locked(redlock_lock *lock)
{
    struct redlock__driver *driver = lock->driver;

    lock->async = true;
    driver->async_count++;
    redlock__wake_poller_locked(driver, REDLOCK__POLLER_BACKGROUND, INT64_MIN);
}

/* ---- operations -------------------------------------------------- */

/* Import or acquire the lease of a new handle. Return the result of a blocking acquire, or else 0
 * once the lease exists. */
static int start_lease_locked(redlock_lock *lock, const struct redlock__lock_request *request)
{
    struct redlock__driver *driver = lock->driver;
    struct redlock__lease_config config = request->config;
    int rc;

    config.user = lock;
    if (lock->extras != NULL)
        redlock__cancel_register(&lock->extras->target);
    lock->waiting = request->ticket == NULL && request->options.wait_ms != 0;
    if (request->ticket != NULL)
        rc = redlock__engine_import(driver->engine, request->key.text, request->key.len,
                                    request->ticket, &config, driver->now_ns, &lock->lease);
    else if (is_cancelled(lock))
        rc = REDLOCK_CANCELLED;
    else
        rc = redlock__engine_acquire(driver->engine, request->key.text, request->key.len, &config,
                                     driver->now_ns, &lock->lease);
    if (rc != 0)
        return rc;
    if (request->blocking)
        return wait_for_acquire_locked(lock, request);
    if (request->ticket == NULL)
        continue_async_locked(lock);
    return 0;
}

int redlock__create_lock(redlock_client *client, const struct redlock__lock_request *request,
                         redlock_lock **lock, redlock_error *error)
{
    redlock_lock *created;
    int cancel_state, rc;

    if (request->blocking && !client->driver.threaded) /* NOLINT: redlock__fail() is never 0 */
        return redlock__fail_blocking(error);
    created = redlock__handle_new(client->settings, &client->driver, &client->dispatcher,
                                  &request->options);
    if (created == NULL)
        return redlock__result(error, REDLOCK_ERR_MEMORY);
    cancel_state = redlock__enter(&client->driver);
    rc = start_lease_locked(created, request);
    if (request->blocking)
        redlock__copy_node_results_locked(
            created, redlock__result_has_votes(rc) ? created->lease : NULL,
            request->options.node_results, request->options.node_count);
    rc = redlock__report_operation_locked(created, rc, error);
    if (rc != 0) {
        size_t skip = client->settings->prefix_len;

        if (created->lease == NULL)
            redlock__name_key(error, request->ticket != NULL ? "import" : "lock",
                              request->key.text + skip, request->key.len - skip);
        redlock__drop_lease_locked(created, false);
        redlock__close_handle_and_leave(created, cancel_state);
        return rc;
    }
    *lock = created; /* A callback may release the handle as soon as the mutex is free. */
    if (!request->config.provisional)
        open_handle_locked(created);
    redlock__leave(&client->driver, cancel_state);
    return rc;
}

int redlock__clear_after_failure(int rc, redlock_lock **locks, size_t count)
{
    for (size_t i = 0; rc != 0 && locks != NULL && i < count; i++)
        locks[i] = NULL;
    return rc;
}

int redlock_acquire(redlock_client *client, const char *key, int64_t ttl_ms,
                    const redlock_lock_options *options, redlock_lock **lock, redlock_error *error)
{
    struct redlock__lock_request request;
    int rc = redlock__check_lock_request(client, key, ttl_ms, options, lock, &request, error);

    request.blocking = true;
    if (rc == 0)
        rc = redlock__create_lock(client, &request, lock, error);
    return redlock__clear_after_failure(rc, lock, 1);
}

int redlock_start_acquire(redlock_client *client, const char *key, int64_t ttl_ms,
                          const redlock_lock_options *options, redlock_lock **lock,
                          redlock_error *error)
{
    struct redlock__lock_request request;
    int rc = redlock__check_lock_request(client, key, ttl_ms, options, lock, &request, error);

    if (rc == 0)
        rc = redlock__create_lock(client, &request, lock, error);
    return redlock__clear_after_failure(rc, lock, 1);
}

/* Run redlock_import(), but leave *lock unchanged after a failure. */
static int import_lock(redlock_client *client, const char *key, const char *ticket,
                       const redlock_lock_options *options, redlock_lock **lock,
                       redlock_error *error)
{
    struct redlock__lock_request request;
    struct redlock__ticket parsed;
    int64_t ttl_ms;
    int rc;

    if (client == NULL || ticket == NULL)
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    if (options != NULL && options->permits != 0)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "permits must be 0 for an import. Pass the key of the permit, such as "
                             "'NAME" REDLOCK_PERMIT_INFIX "1'.");
    rc = redlock__ticket_parse(ticket, &client->settings->ticket_list, &parsed);
    if (rc == REDLOCK_ERR_MISCONFIGURED)
        return redlock__fail(error, rc,
                             "the ticket is for a different set of nodes. Use the same node "
                             "addresses as the process that detached the lock.");
    if (rc != 0)
        return redlock__fail(error, rc,
                             "the ticket is malformed. Pass the complete text that was written "
                             "when the lock was detached.");
    parsed.hold_ms -= redlock__max(0, redlock__wall_ns() / REDLOCK__MS - parsed.detached_ms);
    ttl_ms = parsed.ttl_ms;
    /* A client with a lower maximum TTL must still be able to release the lock. */
    if (client->settings->max_ttl_ms != 0)
        ttl_ms = redlock__min(ttl_ms, client->settings->max_ttl_ms);
    rc = redlock__check_lock_request(client, key, ttl_ms, options, lock, &request, error);
    request.ticket = &parsed;
    return rc != 0 ? rc : redlock__create_lock(client, &request, lock, error);
}

int redlock_import(redlock_client *client, const char *key, const char *ticket,
                   const redlock_lock_options *options, redlock_lock **lock, redlock_error *error)
{
    int rc = import_lock(client, key, ticket, options, lock, error);

    return redlock__clear_after_failure(rc, lock, 1);
}

int redlock__extend_locked(redlock_lock *lock, int64_t ttl_ms, bool wait)
{
    struct redlock__driver *driver = lock->driver;
    int rc;

    if (is_cancelled(lock))
        return REDLOCK_CANCELLED;
    /* Read first, so that grants that arrived after the quorum are counted. */
    if (driver->leader == NULL)
        redlock__io_read_now(driver->io);
    driver->now_ns = redlock__clock_ns();
    rc = redlock__engine_extend(driver->engine, lock->lease, ttl_ms, driver->now_ns);
    if (rc == 0 && wait)
        rc = wait_for_operation_locked(lock);
    else if (rc == 0)
        continue_async_locked(lock);
    return rc;
}

/* Run redlock_extend() if `wait` is set, and otherwise redlock_start_extend(). */
static int extend_lock(redlock_lock *lock, int64_t ttl_ms, bool wait, redlock_error *error)
{
    struct redlock__driver *driver;
    int cancel_state, rc = check_handle(lock);

    if (rc != 0)
        return redlock__result(error, rc);
    driver = lock->driver;
    if (wait && !driver->threaded)
        return redlock__fail_blocking(error);
    cancel_state = redlock__enter(driver);
    /* The previous operation counts as running until its result has been delivered. Otherwise its
     * DONE event would be attributed to this one. */
    if (lock->phase != REDLOCK__HANDLE_OPEN || lock->async || lock->call != NULL) {
        rc = redlock__result(error, REDLOCK_ERR_STATE);
        redlock__name_handle_key_locked(lock, "extend", error);
        redlock__leave(driver, cancel_state);
        return rc;
    }
    if (ttl_ms != 0 && (rc = redlock__ttl_check(lock->settings, ttl_ms,
                                                lock->lease->min_validity_ms, error)) != 0) {
        redlock__leave(driver, cancel_state);
        return rc;
    }
    rc = redlock__report_operation_locked(lock, redlock__extend_locked(lock, ttl_ms, wait), error);
    redlock__leave(driver, cancel_state);
    return rc;
}

int redlock_extend(redlock_lock *lock, int64_t ttl_ms, redlock_error *error)
{
    return extend_lock(lock, ttl_ms, true, error);
}

int redlock_start_extend(redlock_lock *lock, int64_t ttl_ms, redlock_error *error)
{
    return extend_lock(lock, ttl_ms, false, error);
}

/* Cancel any running operation, pass that result to its caller, and start deleting the lock's keys.
 * Return true if the release is in progress. Otherwise lease->result is final; a lease that had
 * already ended keeps its last result. */
static bool begin_release_locked(redlock_lock *lock)
{
    struct redlock__driver *driver = lock->driver;
    struct redlock__lease *lease = lock->lease;

    if (lease->op != REDLOCK__OP_NONE)
        redlock__engine_stop(driver->engine, lease, REDLOCK_CANCELLED, driver->now_ns);
    if (lock->call != NULL || lock->async) /* Deliver the result of that operation first. */
        redlock__update_locked(driver);
    (void)redlock__engine_release(driver->engine, lease, driver->now_ns);
    return lease->op != REDLOCK__OP_NONE;
}

/* Begin an API call and the lock's release, and return 0. After a failure the call has ended. */
static int enter_and_begin_release(redlock_lock *lock, int *cancel_state)
{
    int rc = check_handle(lock);

    if (rc != 0)
        return rc;
    *cancel_state = redlock__enter(lock->driver);
    if (lock->phase != REDLOCK__HANDLE_OPEN) {
        redlock__leave(lock->driver, *cancel_state);
        return REDLOCK_ERR_STATE;
    }
    lock->phase = REDLOCK__HANDLE_CLOSING;
    (void)begin_release_locked(lock);
    return 0;
}

int redlock__begin_release(redlock_lock *lock)
{
    int cancel_state, rc = enter_and_begin_release(lock, &cancel_state);

    if (rc == 0)
        redlock__leave(lock->driver, cancel_state);
    return rc;
}

/* Wait for a release that has begun, fill `error`, free the handle and end the API call. */
static int finish_release_and_leave(redlock_lock *lock, int cancel_state, redlock_error *error)
{
    int rc = redlock__report_operation_locked(lock, await_result_locked(lock), error);

    redlock__drop_lease_locked(lock, false);
    redlock__close_handle_and_leave(lock, cancel_state);
    return rc;
}

int redlock__finish_release(redlock_lock *lock, redlock_error *error)
{
    return finish_release_and_leave(lock, redlock__enter(lock->driver), error);
}

int redlock_release(redlock_lock *lock, redlock_error *error)
{
    int cancel_state, rc = enter_and_begin_release(lock, &cancel_state);

    return rc != 0 ? redlock__result(error, rc)
                   : finish_release_and_leave(lock, cancel_state, error);
}

/* Run redlock_start_release(). A failure changes nothing. */
static int start_release_locked(redlock_lock *lock, redlock_release_fn *on_released, void *context)
{
    if (lock->phase != REDLOCK__HANDLE_OPEN)
        return REDLOCK_ERR_STATE;
    if (!redlock__ensure_extras(lock))
        return REDLOCK_ERR_MEMORY;
    lock->phase = REDLOCK__HANDLE_CLOSING;
    lock->extras->on_released = on_released;
    lock->extras->release_context = context;
    redlock__close_extras_locked(lock);
    if (begin_release_locked(lock))
        continue_async_locked(lock);
    redlock__close_after_release_locked(lock);
    return 0;
}

int redlock_start_release(redlock_lock *lock, redlock_release_fn *on_released, void *context)
{
    struct redlock__driver *driver;
    int cancel_state, rc = check_handle(lock);

    if (rc != 0)
        return rc;
    driver = lock->driver;
    cancel_state = redlock__enter(driver);
    rc = start_release_locked(lock, on_released, context);
    redlock__leave(driver, cancel_state);
    return rc;
}

/* Return 0 if the lock is idle and may still be held, so that another process can take it over. */
static int check_handover(const redlock_lock *lock)
{
    if (lock->lease == NULL || lock->lease->op != REDLOCK__OP_NONE)
        return REDLOCK_ERR_STATE;
    return check_held(lock->lease);
}

/* Return 0 if `ticket` can hold a ticket, or else ERR_ARGUMENT, explained in `error`. */
static int check_ticket_buffer(const char *ticket, size_t ticket_size, redlock_error *error)
{
    if (ticket == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "ticket must not be NULL");
    if (ticket_size < REDLOCK_TICKET_LEN)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "ticket_size is %zu; it must be at least REDLOCK_TICKET_LEN (%d)",
                             ticket_size, REDLOCK_TICKET_LEN);
    return 0;
}

/* Write the text for redlock_import() to `ticket`, a buffer of REDLOCK_TICKET_LEN bytes. */
static void write_ticket(const redlock_lock *lock, char *ticket)
{
    struct redlock__ticket state;
    redlock_node_health first;

    redlock__engine_write_ticket(lock->driver->engine, lock->lease, &state);
    redlock__engine_health(lock->driver->engine, 0, &first, &(struct redlock__node_details){0},
                           lock->driver->now_ns);
    state.any_address =
        lock->settings->node_count == 1 && first.topology != REDLOCK_TOPOLOGY_STANDALONE;
    state.hold_ms = redlock__claim_remaining_hold_ms(lock->lease->claim, redlock__clock_ns());
    if (state.hold_ms > 0)
        state.detached_ms = redlock__wall_ns() / REDLOCK__MS;
    redlock__ticket_format(&state, &lock->settings->ticket_list, ticket);
}

/* Stop renewal, and wait with the mutex released for outstanding acquire or extend replies. Return
 * the result of check_handover(), or PENDING if an external event loop would block. */
static int stop_renewal_locked(redlock_lock *lock)
{
    struct redlock__driver *driver = lock->driver;
    struct redlock__call call = {.lease = lock->lease, .detaching = true};

    if (!redlock__engine_detach(driver->engine, lock->lease, driver->now_ns)) {
        if (!driver->threaded)
            return REDLOCK_PENDING;
        redlock__wait_locked(driver, &call);
    }
    return check_handover(lock);
}

/* Write the ticket and free the lease without deleting its keys. Return 0, or a failure that leaves
 * the handle open, possibly with renewal stopped. */
static int detach_locked(redlock_lock *lock, char *ticket)
{
    struct redlock__driver *driver = lock->driver;
    int rc = lock->phase == REDLOCK__HANDLE_OPEN ? check_handover(lock) : REDLOCK_ERR_STATE;

    if (rc != 0)
        return rc;
    lock->phase = REDLOCK__HANDLE_CLOSING;
    if (lock->call != NULL) /* A callback's redlock_extend() has just ended: deliver its result. */
        redlock__update_locked(driver);
    rc = stop_renewal_locked(lock);
    if (rc != 0) {
        open_handle_locked(lock);
        return rc;
    }
    write_ticket(lock, ticket);
    redlock__drop_lease_locked(lock, true);
    return 0;
}

int redlock_detach(redlock_lock *lock, char *ticket, size_t ticket_size, redlock_error *error)
{
    struct redlock__driver *driver;
    int cancel_state, rc = check_ticket_buffer(ticket, ticket_size, error);

    if (rc != 0)
        return rc;
    rc = check_handle(lock);
    if (rc != 0)
        return redlock__result(error, rc);
    driver = lock->driver;
    cancel_state = redlock__enter(driver);
    rc = redlock__result(error, detach_locked(lock, ticket));
    if (rc == 0) {
        redlock__close_handle_and_leave(lock, cancel_state);
        return rc;
    }
    if (rc != REDLOCK_PENDING)
        redlock__name_handle_key_locked(lock, "detach", error);
    redlock__leave(driver, cancel_state);
    return rc;
}

/* ---- queries ------------------------------------------------------ */

/* Take the client's mutex in order to read lock->lease, and return 0. The caller unlocks. Return
 * ERR_ARGUMENT, ERR_FORKED or, for a closed handle, ERR_STATE without holding the mutex. */
static int lock_lease(const redlock_lock *lock)
{
    int rc = check_handle(lock);

    if (rc != 0)
        return rc;
    (void)pthread_mutex_lock(&lock->driver->mutex);
    if (lock->lease != NULL)
        return 0;
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return REDLOCK_ERR_STATE;
}

int64_t redlock_remaining_ms(const redlock_lock *lock)
{
    int64_t now_ns, remaining_ms;

    if (lock_lease(lock) != 0)
        return 0;
    now_ns = redlock__clock_ns();
    remaining_ms = redlock__remaining_ms(lock->lease->deadline_ns, now_ns);
    if (!redlock__lease_is_held(lock->lease, now_ns))
        remaining_ms = 0;
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return remaining_ms;
}

int redlock_is_held(const redlock_lock *lock)
{
    return redlock_remaining_ms(lock) > 0;
}

int64_t redlock_deadline_ns(const redlock_lock *lock)
{
    int64_t deadline_ns;

    if (lock_lease(lock) != 0)
        return 0;
    deadline_ns = lock->lease->deadline_ns;
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return deadline_ns;
}

int redlock_loss(const redlock_lock *lock, redlock_error *error)
{
    const struct redlock__lease *lease;
    int rc = lock_lease(lock);

    if (rc != 0)
        return redlock__result(error, rc);
    lease = lock->lease;
    if (lease->loss != REDLOCK__LOSS_NONE)
        rc = redlock__report_operation_locked(lock, redlock__lease_lost_reason(lease), error);
    else if (check_held(lease) == REDLOCK_EXPIRED)
        rc = redlock__report_operation_locked(lock, REDLOCK_EXPIRED, error);
    else
        rc = redlock__result(error, REDLOCK_OK);
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return rc;
}

/* Copy `len` bytes and a NUL to `buffer` and return `len`, or return ERR_ARGUMENT if they do not
 * fit in `size` bytes. */
static int copy_string(char *buffer, size_t size, const void *bytes, size_t len)
{
    if (len >= size)
        return REDLOCK_ERR_ARGUMENT;
    memcpy(buffer, bytes, len);
    buffer[len] = '\0';
    return (int)len;
}

int redlock_key(const redlock_lock *lock, char *key, size_t key_size)
{
    size_t skip;
    int rc = key == NULL ? REDLOCK_ERR_ARGUMENT : lock_lease(lock);

    if (rc != 0)
        return rc;
    skip = lock->settings->prefix_len;
    rc = copy_string(key, key_size, lock->lease->key->bytes + skip, lock->lease->key->len - skip);
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return rc;
}

int64_t redlock_fencing_token(const redlock_lock *lock)
{
    const struct redlock__lease *lease;
    int64_t fence = 0;

    if (lock_lease(lock) != 0)
        return 0;
    lease = lock->lease;
    if (lease->state != REDLOCK__LEASE_ACQUIRING) /* The token may not be committed yet. */
        fence = lease->fencing.token;
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return fence;
}

int redlock_spare_nodes(const redlock_lock *lock)
{
    int count;

    if (lock_lease(lock) != 0)
        return -1;
    count = redlock__lease_spare_nodes(lock->lease, redlock__clock_ns());
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return count;
}

int redlock_owner(const redlock_lock *lock, char *owner, size_t owner_size)
{
    int rc = owner == NULL ? REDLOCK_ERR_ARGUMENT : lock_lease(lock);

    if (rc != 0)
        return rc;
    if (redlock__lease_has_counted_set(lock->lease)) {
        struct redlock__value value = redlock__claim_value(lock->lease->claim);

        rc = copy_string(owner, owner_size, value.text, strlen(value.text));
    } else {
        rc = REDLOCK_ERR_STATE;
    }
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return rc;
}

/* Return ERR_STATE if the handle is not open, and otherwise the result of check_held(). */
static int check_verifiable_locked(const redlock_lock *lock)
{
    if (lock->phase != REDLOCK__HANDLE_OPEN)
        return REDLOCK_ERR_STATE;
    return check_held(lock->lease);
}

/* Run redlock_verify(), with the mutex released while the nodes reply. */
static int verify_locked(redlock_lock *lock, redlock_error *error)
{
    struct redlock__driver *driver = lock->driver;
    struct redlock__inspection *inspection = NULL;
    struct redlock__call call = {0};
    int rc = check_verifiable_locked(lock);

    if (rc == 0)
        rc = redlock__engine_inspect(driver->engine, lock->lease->key->bytes, lock->lease->key->len,
                                     driver->now_ns, &inspection);
    if (rc != 0)
        return redlock__result(error, rc);
    call.inspection = inspection;
    redlock__wait_locked(driver, &call);
    rc = check_verifiable_locked(lock); /* The lock may have ended during the wait. */
    if (rc == 0) {
        rc = redlock__engine_verify(driver->engine, lock->lease, inspection, driver->now_ns);
        rc = redlock__report_nodes(driver, lock->settings, inspection->nodes, rc, error);
    } else {
        rc = redlock__result(error, rc);
    }
    redlock__engine_free_inspection(driver->engine, inspection);
    return rc;
}

int redlock_verify(redlock_lock *lock, redlock_error *error)
{
    struct redlock__driver *driver;
    int cancel_state, rc = check_handle(lock);

    if (rc != 0)
        return redlock__result(error, rc);
    driver = lock->driver;
    if (!driver->threaded)
        return redlock__fail_blocking(error);
    cancel_state = redlock__enter(driver);
    rc = verify_locked(lock, error);
    if (rc != 0)
        redlock__name_handle_key_locked(lock, "verify", error);
    redlock__leave(driver, cancel_state);
    return rc;
}

size_t redlock_node_results(const redlock_lock *lock, redlock_node_result *results, size_t count)
{
    if (check_handle(lock) != 0)
        return 0;
    redlock__read_late_replies(lock->driver);
    (void)pthread_mutex_lock(&lock->driver->mutex);
    redlock__copy_node_results_locked(lock, lock->lease, results, count);
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return lock->settings->node_count;
}

int redlock_poll_result(const redlock_lock *lock, redlock_error *error)
{
    int rc = lock_lease(lock);

    if (rc != 0)
        return redlock__result(error, rc);
    rc = lock->lease->op == REDLOCK__OP_NONE ? lock->lease->result : REDLOCK_PENDING;
    rc = redlock__report_operation_locked(lock, rc, error);
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    return rc;
}

/* Return a descriptor that is readable while the lock has unread events, creating it on first use.
 * Return a negative error if that fails or the handle is not open. */
static int open_event_fd_locked(redlock_lock *lock)
{
    struct redlock__notifier *signal;

    if (lock->phase != REDLOCK__HANDLE_OPEN)
        return REDLOCK_ERR_STATE;
    if (!redlock__ensure_extras(lock))
        return REDLOCK_ERR_MEMORY;
    signal = &lock->extras->notifier;
    if (signal->fds[0] < 0 && !redlock__notifier_open(signal))
        return REDLOCK_ERR_SYSTEM;
    if (lock->unread.count > 0)
        redlock__notifier_raise(signal);
    return signal->fds[0];
}

int redlock_event_fd(redlock_lock *lock)
{
    int cancel_state, rc = check_handle(lock);

    if (rc != 0)
        return rc;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    (void)pthread_mutex_lock(&lock->driver->mutex);
    rc = open_event_fd_locked(lock);
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    (void)pthread_setcancelstate(cancel_state, NULL);
    return rc;
}

redlock_event redlock_next_event(redlock_lock *lock)
{
    redlock_event event;
    int cancel_state;

    if (check_handle(lock) != 0)
        return REDLOCK_EVENT_NONE;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    (void)pthread_mutex_lock(&lock->driver->mutex);
    event = redlock__pop_event(&lock->unread);
    if (lock->unread.count == 0 && lock->extras != NULL && lock->extras->notifier.raised)
        redlock__notifier_clear(&lock->extras->notifier);
    (void)pthread_mutex_unlock(&lock->driver->mutex);
    (void)pthread_setcancelstate(cancel_state, NULL);
    return event;
}
