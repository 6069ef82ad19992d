/*
 * Allocation, event lists and result reporting for lock handles.
 */
#include "api/handle.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/outcome.h"
#include "util/error.h"

bool redlock__ensure_extras(redlock_lock *lock)
{
    if (lock->extras != NULL)
        return true;
    lock->extras = malloc(sizeof *lock->extras);
    if (lock->extras == NULL)
        return false;
    *lock->extras = (struct redlock__lock_extras){
        .lock = lock,
        .target = {.driver = lock->driver, .interrupt.lease = &lock->lease},
        .notifier = {.fds = {-1, -1}}};
    return true;
}

redlock_lock *redlock__handle_new(const struct redlock__settings *settings,
                                  struct redlock__driver *driver,
                                  struct redlock__dispatcher *dispatcher,
                                  const redlock_lock_options *options)
{
    redlock_lock *lock = malloc(sizeof *lock);

    if (lock == NULL)
        return NULL;
    *lock = (redlock_lock){.settings = settings, .driver = driver, .dispatcher = dispatcher};
    if (options->on_event == NULL && options->cancel == NULL)
        return lock;
    if (!redlock__ensure_extras(lock)) {
        free(lock);
        return NULL;
    }
    lock->extras->on_event = options->on_event;
    lock->extras->event_context = options->event_context;
    lock->extras->target.cancel = options->cancel;
    return lock;
}

void redlock__handle_free(redlock_lock *lock)
{
    free(lock->extras);
    free(lock);
}

void redlock__close_extras_locked(redlock_lock *lock)
{
    struct redlock__lock_extras *extras = lock->extras;

    redlock__cancel_unregister(&extras->target);
    redlock__apply_interrupts_locked(lock->driver); /* One of them may point to this handle. */
    extras->target.cancel = NULL;
    redlock__notifier_close(&extras->notifier);
    lock->unread.count = 0;
}

/* Remove the event at `index`, keeping the order of the others. */
static void remove_event(struct redlock__events *events, unsigned index)
{
    events->count--;
    memmove(&events->kinds[index], &events->kinds[index + 1],
            (events->count - index) * sizeof events->kinds[0]);
}

void redlock__push_event(struct redlock__events *events, redlock_event event)
{
    for (unsigned i = 0; i < events->count; i++) {
        if (events->kinds[i] == event) {
            remove_event(events, i);
            break;
        }
    }
    assert(events->count < sizeof events->kinds / sizeof events->kinds[0]);
    events->kinds[events->count++] = (uint8_t)event;
}

redlock_event redlock__pop_event(struct redlock__events *events)
{
    redlock_event oldest;

    if (events->count == 0)
        return REDLOCK_EVENT_NONE;
    oldest = (redlock_event)events->kinds[0];
    remove_event(events, 0);
    return oldest;
}

void redlock__end_async_locked(redlock_lock *lock)
{
    assert(!lock->async || lock->driver->async_count > 0);
    if (lock->async)
        lock->driver->async_count--;
    lock->async = false;
}

void redlock__drop_lease_locked(redlock_lock *lock, bool leave_keys)
{
    redlock__end_async_locked(lock);
    if (lock->lease != NULL)
        redlock__engine_free_lease(lock->driver->engine, lock->lease, leave_keys,
                                   lock->driver->now_ns);
    lock->lease = NULL;
}

/* Write the address of the server that has voted for node i. Without such a record, write that of
 * the server that has the key. */
static void find_peer(const redlock_lock *lock, const struct redlock__lease *lease, uint32_t i,
                      char address[REDLOCK_ADDRESS_LEN])
{
    const struct redlock__engine *engine = lock->driver->engine;
    const char *peer = lease->nodes[i].peer;

    if (peer == NULL)
        redlock__engine_find_shard(engine, i, lease->key->bytes, lease->key->len, address);
    if (peer != NULL || address[0] == '\0')
        (void)snprintf(address, REDLOCK_ADDRESS_LEN, "%s",
                       peer != NULL ? peer : redlock__conn_peer(redlock__engine_conn(engine, i)));
}

/* Return node i's result for the latest request of `lease`, or no vote if `lease` is NULL. */
static redlock_node_result get_node_result(const redlock_lock *lock,
                                           const struct redlock__lease *lease, uint32_t i)
{
    redlock_node_result result = {.vote = REDLOCK_VOTE_NONE, .elapsed_us = -1};

    memcpy(result.address, lock->settings->endpoints[i].address, sizeof result.address);
    if (lease == NULL)
        return result;
    find_peer(lock, lease, i, result.address);
    result.vote = lease->nodes[i].vote;
    result.refusal = lease->nodes[i].refusal;
    result.elapsed_us = lease->nodes[i].elapsed_us;
    (void)snprintf(result.text, sizeof result.text, "%s", redlock__lease_vote_text(lease, i));
    return result;
}

void redlock__copy_node_results_locked(const redlock_lock *lock, const struct redlock__lease *lease,
                                       redlock_node_result *results, size_t count)
{
    for (uint32_t i = 0; results != NULL && i < lock->settings->node_count && i < count; i++)
        results[i] = get_node_result(lock, lease, i);
}

/* Write the printable key of the lock, without the client's prefix. */
static void format_key(const redlock_lock *lock, char text[REDLOCK_TEXT_LEN])
{
    const struct redlock__key *key = lock->lease->key;
    size_t skip = lock->settings->prefix_len;

    redlock__copy_printable(text, REDLOCK_TEXT_LEN, key->bytes + skip, key->len - skip);
}

/* Write a sentence that names the lock and explains `rc`, which is LOST or EXPIRED. Return `text`,
 * or NULL if the lease knows no cause. */
static const char *describe_loss(const redlock_lock *lock, int rc, char text[REDLOCK__LOG_LEN])
{
    static const char *const causes[] = {
        [REDLOCK__LOSS_UNRENEWED] = "it was not extended within its TTL",
        [REDLOCK__LOSS_MAX_HOLD] = "it reached its maximum hold time",
        [REDLOCK__LOSS_NO_QUORUM] = "no renewal reached a quorum in time",
        [REDLOCK__LOSS_STALL] = "this process was stopped, or too slow to renew it",
        [REDLOCK__LOSS_CLOCK_JUMP] = "a node's clock jumped forward",
        [REDLOCK__LOSS_RESTART] = "a node that granted it has restarted or failed over",
        [REDLOCK__LOSS_NO_INFO] =
            "a node refused INFO during a reconnect, so a restart cannot be ruled out; grant +info",
        [REDLOCK__LOSS_KEY_GONE] =
            "its key is gone after a node restarted, failed over or was flushed",
        [REDLOCK__LOSS_DATA] = "a node was flushed, demoted, promoted or reconfigured",
        [REDLOCK__LOSS_MISSING_KEY] = "its key was deleted or has expired on the nodes",
        [REDLOCK__LOSS_OTHER_OWNER] = "another owner has its key"};
    const struct redlock__lease *lease = lock->lease;
    enum redlock__loss loss = redlock__lease_loss(lease, redlock__clock_ns());
    char key[REDLOCK_TEXT_LEN], limit[sizeof " of -9223372036854775808 ms"] = "";

    format_key(lock, key);
    if (rc == REDLOCK_EXPIRED && !lease->was_held && !lease->ticket.imported) {
        (void)snprintf(text, REDLOCK__LOG_LEN,
                       "the lock '%s' was granted too late for its TTL of %" PRId64 " ms", key,
                       lease->ttl_ms);
        return text;
    }
    if (loss == REDLOCK__LOSS_NONE)
        return NULL;
    if (loss == REDLOCK__LOSS_UNRENEWED || loss == REDLOCK__LOSS_MAX_HOLD)
        (void)snprintf(limit, sizeof limit, " of %" PRId64 " ms",
                       loss == REDLOCK__LOSS_MAX_HOLD ? lease->max_hold_ms : lease->ttl_ms);
    (void)snprintf(text, REDLOCK__LOG_LEN, "the lock '%s' %s: %s%s", key,
                   rc == REDLOCK_LOST ? "was lost" : "has expired", causes[loss], limit);
    return text;
}

bool redlock__result_has_votes(int rc)
{
    if (rc == REDLOCK_CANCELLED || rc == REDLOCK_PENDING)
        return false;
    return rc > REDLOCK_ERR_ARGUMENT || rc == REDLOCK_ERR_MISCONFIGURED || rc == REDLOCK_ERR_AUTH;
}

/* Return true if another lease of this client has been granted the lease's key. */
static bool is_held_by_sibling(const struct redlock__lease *lease)
{
    const struct redlock__lease *owner = lease->key->owner;

    return lease->semaphore == NULL && owner != NULL && owner != lease && owner->was_held;
}

/* Report `rc` with the votes of the lock's latest operation. `summary` may be NULL. */
static int report_votes_locked(const redlock_lock *lock, int rc, const char *summary,
                               redlock_error *error)
{
    const struct redlock__lease *lease = redlock__result_has_votes(rc) ? lock->lease : NULL;
    bool acquiring = lease != NULL && !lease->was_held && lease->op != REDLOCK__OP_ACQUIRE;
    struct redlock__outcome outcome = {.code = rc,
                                       .acquiring = acquiring,
                                       .waited = acquiring && lock->waiting,
                                       .held_here = acquiring && is_held_by_sibling(lease),
                                       .permits = acquiring ? lease->permits : 0,
                                       .summary = summary,
                                       .node_count = lock->settings->node_count,
                                       .nodes = lock->driver->results};

    /* The engine refuses only one argument: an extend to a TTL above the pin. The claim has that
     * limit, unless the lease has been lost since the refusal and has given up its claim. */
    if (rc == REDLOCK_ERR_ARGUMENT && lock->lease->claim != NULL)
        return redlock__fail(
            error, rc,
            "the TTL cannot exceed %" PRId64
            " ms, because a node denies scripts and the lock was extended "
            "without them. Acquire it with a longer TTL, or grant +eval on every node.",
            lock->lease->claim->pinned_ttl_ms);
    redlock__copy_node_results_locked(lock, lease, lock->driver->results, REDLOCK_MAX_NODES);
    return redlock__report_locked(lock->driver, &outcome, error);
}

void redlock__name_handle_key_locked(const redlock_lock *lock, const char *verb,
                                     redlock_error *error)
{
    const struct redlock__lease *lease = lock->lease;
    size_t skip = lock->settings->prefix_len, len;

    if (lease == NULL)
        return;
    len = lease->key->len;
    if (lease->semaphore != NULL && !lease->was_held) /* The caller has named only the semaphore. */
        len = lease->semaphore->len - strlen(REDLOCK_PERMIT_INFIX);
    redlock__name_key(error, verb, lease->key->bytes + skip, len - skip);
}

/* Return the verb for the operation that failed with `rc`. A release cancels other operations, but
 * is never cancelled itself. */
static const char *name_operation(const redlock_lock *lock, int rc)
{
    if (lock->phase >= REDLOCK__HANDLE_CLOSING && rc != REDLOCK_CANCELLED)
        return "release";
    if (lock->lease->provisional)
        return "lock";
    return lock->lease->was_held || lock->lease->ticket.imported ? "extend" : "lock";
}

int redlock__report_operation_locked(const redlock_lock *lock, int rc, redlock_error *error)
{
    const struct redlock__lease *lease = lock->lease;
    char text[REDLOCK__LOG_LEN];
    const char *loss = NULL;
    int code;

    if (rc == REDLOCK_OK)
        return redlock__result(error, rc);
    if (error != NULL && lease != NULL && (rc == REDLOCK_LOST || rc == REDLOCK_EXPIRED))
        loss = describe_loss(lock, rc, text);
    code = report_votes_locked(lock, rc, loss, error);
    if (rc != REDLOCK_OK && rc != REDLOCK_PENDING && lease != NULL && loss == NULL)
        redlock__name_handle_key_locked(lock, name_operation(lock, rc), error);
    return code;
}

void redlock__log_event_locked(redlock_lock *lock, redlock_event event)
{
    struct redlock__log *log = redlock__engine_log(lock->driver->engine);
    bool recovered = event == REDLOCK_EVENT_RENEWED && lock->failing;
    char key[REDLOCK_TEXT_LEN], subject[REDLOCK__LOG_LEN];
    redlock_error error;

    if (!redlock__log_wants(log, REDLOCK_LOG_WARNING) ||
        (!recovered && event != REDLOCK_EVENT_RENEWAL_FAILING && event != REDLOCK_EVENT_LOST))
        return;
    lock->failing = event == REDLOCK_EVENT_RENEWAL_FAILING;
    if (event == REDLOCK_EVENT_LOST) {
        (void)redlock__report_operation_locked(lock, redlock__lease_lost_reason(lock->lease),
                                               &error);
        redlock__log_write(log, REDLOCK_LOG_WARNING, NULL, error.message);
        return;
    }
    format_key(lock, key);
    (void)snprintf(subject, sizeof subject, "the lock '%s' %s", key,
                   recovered ? "is being renewed again" : "could not be renewed");
    if (recovered) {
        redlock__log_write(log, REDLOCK_LOG_INFO, NULL, subject);
    } else {
        (void)report_votes_locked(lock, REDLOCK_NO_QUORUM, NULL, &error);
        redlock__log_write(log, REDLOCK_LOG_WARNING, subject, error.message);
    }
}
