/*
 * Locks: argument checks, and one call after the other into the engine, under the client's
 * mutex. The clock is read right before each, so that what the engine takes for the start lies
 * before the first byte.
 */
#include <stdio.h>
#include <string.h>

#include "api/client_state.h"
#include "lock/key_table.h"
#include "lock/validity.h"

/* ---- life -------------------------------------------------------- */

/* Allow operations on the handle, and deliver the events that were held back. */
static void open_handle_locked(redlock_lock *lock)
{
    lock->phase = REDLOCK__HANDLE_OPEN;
    redlock__queue_callback_locked(lock);
}

static void forget_locked(redlock_lock *lock, bool leave_keys)
{
    redlock__end_start_locked(lock);
    if (lock->lease != NULL)
        redlock__engine_forget(lock->client->engine, lock->lease, leave_keys, lock->client->now_ns);
    lock->lease = NULL;
}

/* ---- results ----------------------------------------------------- */

/* Return node i's result in the latest round of `lease`, or an empty vote if `lease` is NULL. */
static redlock_node_result node_result_locked(const redlock_client *client,
                                              const struct redlock__lease *lease, uint32_t i)
{
    redlock_node_result result = {.vote = REDLOCK_VOTE_NONE, .elapsed_us = -1};

    memcpy(result.address, client->settings->endpoints[i].address, sizeof result.address);
    if (lease == NULL)
        return result;
    result.vote = lease->nodes[i].vote;
    result.elapsed_us = lease->nodes[i].elapsed_us;
    (void)snprintf(result.text, sizeof result.text, "%s", redlock__lease_text(lease, i));
    return result;
}

/* Return true if the nodes' votes explain `rc`. After any other result, the latest round may belong
 * to an earlier call. */
static bool result_has_votes(int rc)
{
    if (rc == REDLOCK_CANCELLED || rc == REDLOCK_PENDING)
        return false;
    return redlock_is_outcome(rc) || rc == REDLOCK_ERR_MISCONFIGURED;
}

/* Fill `error` for the lock's latest operation, which the engine ended with `rc`. Return the result
 * for the application. */
static int report_locked(const redlock_lock *lock, int rc, redlock_error *error)
{
    const redlock_client *client = lock->client;
    const struct redlock__lease *lease = result_has_votes(rc) ? lock->lease : NULL;
    redlock_node_result nodes[REDLOCK_MAX_NODES];
    struct redlock__outcome outcome = {.code = rc,
                                       .waited = lock->waiting && lease != NULL &&
                                                 lease->promised_ns == 0,
                                       .fenced = lease != NULL && lease->fenced,
                                       .ttl_ms = lock->requested_ttl_ms};

    for (uint32_t i = 0; i < client->settings->n; i++)
        nodes[i] = node_result_locked(client, lease, i);
    return redlock__report_locked(client, outcome, nodes, error);
}

/* Wait for the running operation and return its result. */
static int wait_for_operation_locked(redlock_lock *lock)
{
    struct redlock__call call = {.lease = lock->lease};

    /* cppcheck-suppress autoVariables ; it is gone from there once the operation has ended */
    lock->call = &call;
    redlock__stop_if_cancelled_locked(lock);
    redlock__wait_locked(lock->client, &call);
    return call.result;
}

static void start_operation_locked(redlock_lock *lock)
{
    redlock_client *client = lock->client;

    lock->started = true;
    client->started++;
    redlock__stop_if_cancelled_locked(lock);
    redlock__wake_party_locked(client, REDLOCK__BACKGROUND,
                               INT64_MIN); /* it is to read the answers */
}

/* ---- operations -------------------------------------------------- */

static struct redlock__lease_config lease_config(const struct redlock__request *request)
{
    const redlock_lock_options *o = &request->options;

    return (struct redlock__lease_config){.ttl_ms = request->ttl_ms,
                                          .wait_ms = o->wait_ms,
                                          .retry_base_ms = o->retry_base_ms,
                                          .retry_cap_ms = o->retry_cap_ms,
                                          .min_validity_ms = o->min_validity_ms,
                                          .max_hold_ms = o->max_hold_ms,
                                          .renew = o->renew != 0,
                                          .fence = o->fence != 0};
}

/* The clock was read when the mutex was taken, before the first byte of the attempt is queued. */
static int begin_acquire_locked(redlock_lock *lock, const struct redlock__request *request)
{
    struct redlock__lease_config config = lease_config(request);
    int rc = redlock__engine_acquire(lock->client->engine, request->key.text, request->key.len,
                                     &config, lock->client->now_ns, &lock->lease);

    if (rc == 0)
        lock->lease->user = lock;
    return rc;
}

static int acquire_locked(redlock_lock *lock, const struct redlock__request *request, bool wait)
{
    int rc;

    lock->requested_ttl_ms = request->ttl_ms;
    lock->waiting = request->options.wait_ms != 0;
    if (wait && !lock->client->threaded)
        return REDLOCK_ERR_STATE;
    if (redlock__is_cancelled(lock))
        return REDLOCK_CANCELLED;
    rc = begin_acquire_locked(lock, request);
    if (rc == 0 && wait)
        return wait_for_operation_locked(lock);
    if (rc == 0)
        start_operation_locked(lock);
    return rc;
}

/* A callback may have the lock, and release it, as soon as the mutex is free. */
static void hand_out_locked(redlock_lock *made, redlock_lock **lock)
{
    *lock = made;
    open_handle_locked(made);
}

static int acquire(redlock_client *client, const char *key, int64_t ttl_ms,
                   const redlock_lock_options *options, redlock_lock **lock, bool wait,
                   redlock_error *error)
{
    struct redlock__request request;
    redlock_lock *made;
    int cancel_state,
        rc = redlock__request_check(client, key, ttl_ms, options, lock, &request, error);

    if (rc != 0)
        return rc;
    made = redlock__enter_with_lock(client, &request.options, &cancel_state);
    rc = made != NULL ? acquire_locked(made, &request, wait) : REDLOCK_ERR_MEMORY;
    rc = made != NULL ? report_locked(made, rc, error) : redlock__result(error, rc);
    if (rc != 0 && made != NULL) {
        forget_locked(made, false);
        redlock__leave_without_lock(made, cancel_state);
        return rc;
    }
    if (rc == 0)
        hand_out_locked(made, lock);
    if (rc == 0 && wait && !redlock__owes_callback_locked(client))
        redlock__leave_settled(client, cancel_state);
    else
        redlock__leave(client, cancel_state);
    return rc;
}

int redlock_acquire(redlock_client *client, const char *key, int64_t ttl_ms,
                    const redlock_lock_options *options, redlock_lock **lock, redlock_error *error)
{
    return acquire(client, key, ttl_ms, options, lock, true, error);
}

int redlock_start_acquire(redlock_client *client, const char *key, int64_t ttl_ms,
                          const redlock_lock_options *options, redlock_lock **lock,
                          redlock_error *error)
{
    return acquire(client, key, ttl_ms, options, lock, false, error);
}

static int adopt_locked(redlock_lock *lock, const struct redlock__request *request,
                        const struct redlock__token *token)
{
    struct redlock__lease_config config = lease_config(request);
    int rc = redlock__engine_adopt(lock->client->engine, request->key.text, request->key.len, token,
                                   &config, lock->client->now_ns, &lock->lease);

    if (rc != 0)
        return rc;
    lock->lease->user = lock;
    lock->requested_ttl_ms = request->ttl_ms;
    return 0;
}

int redlock_import(redlock_client *client, const char *key, const char *token,
                   const redlock_lock_options *options, redlock_lock **lock, redlock_error *error)
{
    struct redlock__request request;
    struct redlock__token parsed;
    int64_t ttl_ms;
    redlock_lock *made;
    int cancel_state, rc;

    if (client == NULL || token == NULL)
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    rc = redlock__token_parse(token, &client->settings->token_list, &parsed);
    if (rc != 0)
        return redlock__result(error, rc);
    ttl_ms = parsed.ttl_ms;
    /* A client with a lower maximum TTL must still be able to release the lock. */
    if (client->settings->max_ttl_ms != 0)
        ttl_ms = redlock__min(ttl_ms, client->settings->max_ttl_ms);
    rc = redlock__request_check(client, key, ttl_ms, options, lock, &request, error);
    if (rc != 0)
        return rc;
    made = redlock__enter_with_lock(client, &request.options, &cancel_state);
    rc = made != NULL ? adopt_locked(made, &request, &parsed) : REDLOCK_ERR_MEMORY;
    if (rc != 0 && made != NULL) {
        redlock__leave_without_lock(made, cancel_state);
        return redlock__result(error, rc);
    }
    if (rc == 0)
        hand_out_locked(made, lock);
    redlock__leave(client, cancel_state);
    return redlock__result(error, rc);
}

static int extend(redlock_lock *lock, int64_t ttl_ms, bool wait, redlock_error *error)
{
    redlock_client *client;
    int cancel_state, rc;

    if (lock == NULL)
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    client = lock->client;
    if (!redlock__client_here(client))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    cancel_state = redlock__enter(client);
    /* The previous operation counts as running until its result has been delivered. Otherwise its
     * DONE event would be attributed to this one. */
    if (lock->phase != REDLOCK__HANDLE_OPEN || lock->started || lock->call != NULL) {
        redlock__leave(client, cancel_state);
        return redlock__result(error, REDLOCK_ERR_STATE);
    }
    lock->requested_ttl_ms = ttl_ms != 0 ? ttl_ms : lock->lease->ttl_ms;
    if (ttl_ms != 0 &&
        redlock__ttl_check(client->settings, ttl_ms, lock->lease->min_validity_ms) != 0) {
        rc = REDLOCK_ERR_TTL;
    } else if (wait && !client->threaded) {
        rc = REDLOCK_ERR_STATE;
    } else if (redlock__is_cancelled(lock)) {
        rc = REDLOCK_CANCELLED;
    } else {
        /* What has been answered by now, a grant that came after the verdict, is to count. */
        if (client->driver == NULL)
            redlock__io_look(client->io);
        client->now_ns = redlock__clock_ns();
        rc = redlock__engine_extend(client->engine, lock->lease, ttl_ms, client->now_ns);
        if (rc == 0 && wait)
            rc = wait_for_operation_locked(lock);
        else if (rc == 0)
            start_operation_locked(lock);
    }
    rc = report_locked(lock, rc, error);
    redlock__leave(client, cancel_state);
    return rc;
}

int redlock_extend(redlock_lock *lock, int64_t ttl_ms, redlock_error *error)
{
    return extend(lock, ttl_ms, true, error);
}

int redlock_start_extend(redlock_lock *lock, int64_t ttl_ms, redlock_error *error)
{
    return extend(lock, ttl_ms, false, error);
}

/* Cancel the running operation and begin the release. Return true if it is in progress. Otherwise
 * lease->result is final; a lease that had already ended keeps its last result. */
static bool begin_release_locked(redlock_lock *lock)
{
    redlock_client *client = lock->client;
    struct redlock__lease *lease = lock->lease;

    if (lease->op != REDLOCK__OP_NONE)
        redlock__engine_stop(client->engine, lease, REDLOCK_CANCELLED, client->now_ns);
    if (lock->call != NULL || lock->started) /* Deliver the result of that operation first. */
        redlock__settle_locked(client);
    (void)redlock__engine_release(client->engine, lease, client->now_ns);
    return lease->op != REDLOCK__OP_NONE;
}

static int release_locked(redlock_lock *lock)
{
    if (!begin_release_locked(lock))
        return lock->lease->result;
    return lock->client->threaded ? wait_for_operation_locked(lock) : REDLOCK_PENDING;
}

int redlock_release(redlock_lock *lock, redlock_error *error)
{
    redlock_client *client;
    int cancel_state, rc;

    if (lock == NULL)
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    client = lock->client;
    if (!redlock__client_here(client))
        return redlock__result(error, redlock__lock_discard(lock));
    cancel_state = redlock__enter(client);
    if (lock->phase != REDLOCK__HANDLE_OPEN) {
        redlock__leave(client, cancel_state);
        return redlock__result(error, REDLOCK_ERR_STATE);
    }
    lock->phase = REDLOCK__HANDLE_CLOSING;
    rc = release_locked(lock);
    rc = report_locked(lock, rc, error);
    forget_locked(lock, false);
    redlock__leave_without_lock(lock, cancel_state);
    return rc;
}

/* Begin the release and pass the handle to the dispatcher, which closes it afterwards. */
static int start_release_locked(redlock_lock *lock, redlock_release_fn *on_released, void *context)
{
    if (lock->phase != REDLOCK__HANDLE_OPEN)
        return REDLOCK_ERR_STATE;
    if (lock->extras == NULL)
        lock->extras = redlock__extras_new();
    if (lock->extras == NULL)
        return REDLOCK_ERR_MEMORY;
    lock->phase = REDLOCK__HANDLE_CLOSING;
    lock->extras->on_released = on_released;
    lock->extras->release_context = context;
    redlock__close_extras_locked(lock);
    if (begin_release_locked(lock))
        start_operation_locked(lock);
    lock->phase = REDLOCK__HANDLE_RELEASING;
    lock->client->releasing++;
    redlock__queue_callback_locked(lock);
    return 0;
}

int redlock_start_release(redlock_lock *lock, redlock_release_fn *on_released, void *context)
{
    redlock_client *client;
    int cancel_state, rc;

    if (lock == NULL)
        return REDLOCK_ERR_ARGUMENT;
    client = lock->client;
    if (!redlock__client_here(client))
        return redlock__lock_discard(lock);
    cancel_state = redlock__enter(client);
    rc = start_release_locked(lock, on_released, context);
    redlock__leave(client, cancel_state);
    return rc;
}

/* 0 if the token of this lock is worth something to another process. */
static int check_handover(const redlock_lock *lock)
{
    const struct redlock__lease *lease = lock->lease;

    if (lease == NULL || lease->op != REDLOCK__OP_NONE)
        return REDLOCK_ERR_STATE;
    if (lease->state == REDLOCK__LEASE_LOST)
        return redlock__lease_lost_reason(lease);
    if (lease->grant == NULL || lease->state == REDLOCK__LEASE_ENDED)
        return REDLOCK_ERR_STATE;
    if (lease->deadline_ns != 0 && !redlock__lease_held(lease, redlock__clock_ns()))
        return REDLOCK_EXPIRED;
    return 0;
}

static void write_token(const redlock_client *client, const struct redlock__lease *lease,
                        char *token)
{
    struct redlock__token exported;

    redlock__engine_export(client->engine, lease, &exported);
    redlock__token_format(&exported, &client->settings->token_list, token);
}

/* Stop renewal and wait for the round in flight. Return 0 if the lock can then be handed over, or
 * PENDING if waiting would block an external loop. */
static int stop_renewal_locked(redlock_lock *lock)
{
    redlock_client *client = lock->client;
    struct redlock__call call = {.lease = lock->lease, .detaching = true};

    if (!redlock__engine_detach(client->engine, lock->lease, client->now_ns)) {
        if (!client->threaded)
            return REDLOCK_PENDING;
        client->unannounced++;
        redlock__wait_locked(client, &call);
        client->unannounced--;
    }
    return check_handover(lock);
}

static int detach_locked(redlock_lock *lock, char *token)
{
    redlock_client *client = lock->client;
    int rc = lock->phase == REDLOCK__HANDLE_OPEN ? check_handover(lock) : REDLOCK_ERR_STATE;

    if (rc != 0)
        return rc;
    lock->phase = REDLOCK__HANDLE_CLOSING;
    if (lock->call != NULL) /* A callback's redlock_extend() has just ended: deliver its result. */
        redlock__settle_locked(client);
    rc = stop_renewal_locked(lock);
    if (rc != 0) {
        open_handle_locked(lock);
        return rc;
    }
    write_token(client, lock->lease, token);
    forget_locked(lock, true);
    return 0;
}

int redlock_detach(redlock_lock *lock, char *token, size_t token_size, redlock_error *error)
{
    redlock_client *client;
    int cancel_state, rc;

    if (lock == NULL || token == NULL || token_size < REDLOCK_TOKEN_LEN)
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    client = lock->client;
    if (!redlock__client_here(client))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    cancel_state = redlock__enter(client);
    rc = detach_locked(lock, token);
    if (rc == 0)
        redlock__leave_without_lock(lock, cancel_state);
    else
        redlock__leave(client, cancel_state);
    return redlock__result(error, rc);
}

/* ---- questions --------------------------------------------------- */

/* The lease with the mutex held; NULL without it: none, or a forked child. */
static const struct redlock__lease *look_at(const redlock_lock *lock)
{
    if (lock == NULL || !redlock__client_here(lock->client))
        return NULL;
    (void)pthread_mutex_lock(&lock->client->mutex);
    if (lock->lease == NULL)
        (void)pthread_mutex_unlock(&lock->client->mutex);
    return lock->lease;
}

int64_t redlock_remaining_ms(const redlock_lock *lock)
{
    const struct redlock__lease *lease = look_at(lock);
    int64_t now_ns, remaining_ms;

    if (lease == NULL)
        return 0;
    now_ns = redlock__clock_ns();
    remaining_ms = redlock__remaining_ms(lease->deadline_ns, now_ns);
    if (!redlock__lease_held(lease, now_ns))
        remaining_ms = 0;
    (void)pthread_mutex_unlock(&lock->client->mutex);
    return remaining_ms;
}

int redlock_is_held(const redlock_lock *lock)
{
    return redlock_remaining_ms(lock) > 0;
}

int64_t redlock_deadline_ns(const redlock_lock *lock)
{
    const struct redlock__lease *lease = look_at(lock);
    int64_t deadline_ns;

    if (lease == NULL)
        return 0;
    deadline_ns = lease->deadline_ns;
    (void)pthread_mutex_unlock(&lock->client->mutex);
    return deadline_ns;
}

int64_t redlock_fencing_token(const redlock_lock *lock)
{
    const struct redlock__lease *lease;
    int64_t fence = REDLOCK_ERR_STATE;

    if (lock == NULL)
        return REDLOCK_ERR_ARGUMENT;
    if (!redlock__client_here(lock->client))
        return REDLOCK_ERR_FORKED;
    lease = look_at(lock);
    if (lease == NULL)
        return fence;
    if (lease->fenced && lease->fence != 0 && lease->state != REDLOCK__LEASE_ACQUIRING)
        fence = lease->fence;
    (void)pthread_mutex_unlock(&lock->client->mutex);
    return fence;
}

int redlock_margin(const redlock_lock *lock)
{
    const struct redlock__lease *lease = look_at(lock);
    int margin;

    if (lease == NULL)
        return -1;
    margin = redlock__lease_margin(lease, redlock__clock_ns());
    (void)pthread_mutex_unlock(&lock->client->mutex);
    return margin;
}

int64_t redlock_ttl_ms(const redlock_lock *lock)
{
    const struct redlock__lease *lease = look_at(lock);
    int64_t ttl_ms;

    if (lease == NULL)
        return 0;
    ttl_ms = lease->ttl_ms;
    (void)pthread_mutex_unlock(&lock->client->mutex);
    return ttl_ms;
}

/* Return true if the lease was acquired or imported, and is neither lost nor being released. */
static bool may_be_held(const struct redlock__lease *lease)
{
    return lease->op != REDLOCK__OP_RELEASE &&
           (lease->state == REDLOCK__LEASE_HELD || lease->state == REDLOCK__LEASE_RENEWING ||
            lease->state == REDLOCK__LEASE_IMPORTED);
}

int redlock_owner(const redlock_lock *lock, char *owner, size_t owner_size)
{
    const struct redlock__lease *lease;
    int rc = REDLOCK_ERR_STATE;

    if (lock == NULL || owner == NULL || owner_size < REDLOCK_OWNER_LEN)
        return REDLOCK_ERR_ARGUMENT;
    if (!redlock__client_here(lock->client))
        return REDLOCK_ERR_FORKED;
    lease = look_at(lock);
    if (lease == NULL)
        return rc;
    if (may_be_held(lease)) {
        (void)snprintf(owner, owner_size, "%s", redlock__claim_token(lease->grant).hex);
        rc = REDLOCK_OK;
    }
    (void)pthread_mutex_unlock(&lock->client->mutex);
    return rc;
}

/* Return 0 unless the client already knows that the lock is not held. */
static int check_verifiable_locked(const redlock_lock *lock)
{
    const struct redlock__lease *lease = lock->lease;

    if (lock->phase != REDLOCK__HANDLE_OPEN || !lock->client->threaded)
        return REDLOCK_ERR_STATE;
    if (lease->state == REDLOCK__LEASE_LOST)
        return redlock__lease_lost_reason(lease);
    if (!may_be_held(lease))
        return REDLOCK_ERR_STATE;
    if (lease->deadline_ns != 0 && !redlock__lease_held(lease, redlock__clock_ns()))
        return REDLOCK_EXPIRED;
    return 0;
}

static int verify_locked(const redlock_lock *lock, redlock_error *error)
{
    redlock_client *client = lock->client;
    struct redlock__inspection *inspection = NULL;
    struct redlock__call call = {0};
    int rc = check_verifiable_locked(lock);

    if (rc == 0)
        rc = redlock__engine_inspect(client->engine, lock->lease->name->key, lock->lease->name->len,
                                     client->now_ns, &inspection);
    if (rc != 0)
        return redlock__result(error, rc);
    call.inspection = inspection;
    client->unannounced++;
    redlock__wait_locked(client, &call);
    client->unannounced--;
    rc = check_verifiable_locked(lock); /* The lock may have ended during the wait. */
    if (rc == 0) {
        rc = redlock__engine_verify(client->engine, lock->lease, inspection);
        rc = redlock__report_nodes(client, inspection->nodes, rc, error);
    } else {
        rc = redlock__result(error, rc);
    }
    redlock__engine_forget_inspection(client->engine, inspection);
    return rc;
}

int redlock_verify(const redlock_lock *lock, redlock_error *error)
{
    redlock_client *client;
    int cancel_state, rc;

    if (lock == NULL)
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    client = lock->client;
    if (!redlock__client_here(client))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    cancel_state = redlock__enter(client);
    rc = verify_locked(lock, error);
    redlock__leave(client, cancel_state);
    return rc;
}

int redlock_export(redlock_lock *lock, char *token, size_t token_size, redlock_error *error)
{
    const struct redlock__lease *lease;
    int rc = REDLOCK_ERR_STATE;

    if (lock == NULL || token == NULL || token_size < REDLOCK_TOKEN_LEN)
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    if (!redlock__client_here(lock->client))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    lease = look_at(lock);
    if (lease == NULL)
        return redlock__result(error, rc);
    if (may_be_held(lease)) {
        write_token(lock->client, lease, token);
        rc = 0;
    }
    (void)pthread_mutex_unlock(&lock->client->mutex);
    return redlock__result(error, rc);
}

size_t redlock_node_results_sized(const redlock_lock *lock, redlock_node_result *results,
                                  size_t count, size_t result_size)
{
    if (lock == NULL || !redlock__client_here(lock->client))
        return 0;
    (void)pthread_mutex_lock(&lock->client->mutex);
    for (uint32_t i = 0; results != NULL && i < lock->client->settings->n && i < count; i++) {
        redlock_node_result result = node_result_locked(lock->client, lock->lease, i);

        redlock__copy_out((char *)results + i * result_size, result_size, &result, sizeof result);
    }
    (void)pthread_mutex_unlock(&lock->client->mutex);
    return lock->client->settings->n;
}

int redlock_poll_result(const redlock_lock *lock, redlock_error *error)
{
    const struct redlock__lease *lease;
    int rc;

    if (lock == NULL)
        return redlock__result(error, REDLOCK_ERR_ARGUMENT);
    if (!redlock__client_here(lock->client))
        return redlock__result(error, REDLOCK_ERR_FORKED);
    lease = look_at(lock);
    if (lease == NULL)
        return redlock__result(error, REDLOCK_ERR_STATE);
    rc = lease->op == REDLOCK__OP_NONE ? lease->result : REDLOCK_PENDING;
    rc = report_locked(lock, rc, error);
    (void)pthread_mutex_unlock(&lock->client->mutex);
    return rc;
}

/* Return the lock's event descriptor, opening it on first use, or return an error. */
static int open_event_fd_locked(redlock_lock *lock)
{
    struct redlock__signal *signal;

    if (lock->phase != REDLOCK__HANDLE_OPEN)
        return REDLOCK_ERR_STATE;
    if (lock->extras == NULL)
        lock->extras = redlock__extras_new();
    if (lock->extras == NULL)
        return REDLOCK_ERR_MEMORY;
    signal = &lock->extras->signal;
    if (signal->fds[0] < 0 && !redlock__signal_open(signal))
        return REDLOCK_ERR_SYSTEM;
    if (lock->unread.count > 0)
        redlock__signal_raise(signal);
    return signal->fds[0];
}

int redlock_event_fd(redlock_lock *lock)
{
    int cancel_state, rc;

    if (lock == NULL)
        return REDLOCK_ERR_ARGUMENT;
    if (!redlock__client_here(lock->client))
        return REDLOCK_ERR_FORKED;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    (void)pthread_mutex_lock(&lock->client->mutex);
    rc = open_event_fd_locked(lock);
    (void)pthread_mutex_unlock(&lock->client->mutex);
    (void)pthread_setcancelstate(cancel_state, NULL);
    return rc;
}

redlock_event redlock_next_event(redlock_lock *lock)
{
    redlock_event event;
    int cancel_state;

    if (lock == NULL || !redlock__client_here(lock->client))
        return REDLOCK_EVENT_NONE;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    (void)pthread_mutex_lock(&lock->client->mutex);
    event = redlock__pop_event(&lock->unread);
    if (lock->unread.count == 0 && lock->extras != NULL && lock->extras->signal.raised)
        redlock__signal_lower(&lock->extras->signal);
    (void)pthread_mutex_unlock(&lock->client->mutex);
    (void)pthread_setcancelstate(cancel_state, NULL);
    return event;
}
