/*
 * Delivery of lock events and log lines to the application.
 *
 * Callbacks run one at a time with the client's mutex released, on the dispatcher thread or inside
 * redlock_process(). Only redlock_client_free() ever waits for a callback, so a slow callback
 * cannot delay a renewal or a release.
 *
 * A closed handle that has a callback is freed here, after REDLOCK_EVENT_CLOSED. The handle
 * therefore outlives its callbacks without a reference count.
 */
#include <assert.h>
#include <string.h>

#include "api/client_state.h"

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

static bool has_deliverable_event(const redlock_lock *lock)
{
    if (lock->phase == REDLOCK__HANDLE_CLOSED)
        return true;
    if (lock->phase == REDLOCK__HANDLE_RELEASING)
        return !lock->started;
    return lock->phase == REDLOCK__HANDLE_OPEN && lock->extras->to_call.count > 0;
}

void redlock__queue_callback_locked(redlock_lock *lock)
{
    redlock_client *client = lock->client;
    struct redlock__lock_extras *extras = lock->extras;

    if (extras == NULL || extras->queued || !has_deliverable_event(lock))
        return;
    extras->queued = true;
    extras->next_call = NULL;
    if (client->to_call_head == NULL)
        client->to_call_head = lock;
    else
        client->to_call_tail->extras->next_call = lock;
    client->to_call_tail = lock;
}

bool redlock__owes_callback_locked(const redlock_client *client)
{
    return client->to_call_head != NULL || client->line_waits;
}

/* Report the result of an asynchronous release, and close the handle. */
static void finish_release_locked(redlock_lock *lock)
{
    redlock_client *client = lock->client;
    struct redlock__lock_extras *extras = lock->extras;

    lock->phase = REDLOCK__HANDLE_CLOSING;
    redlock__unlock(client);
    if (extras->on_released != NULL)
        extras->on_released(extras->release_context, lock, redlock_poll_result(lock, NULL));

    int cancel_state = redlock__enter(client);
    redlock__engine_forget(client->engine, lock->lease, false, client->now_ns);
    lock->lease = NULL;
    client->releasing--;
    redlock__leave_without_lock(lock, cancel_state);
    (void)pthread_mutex_lock(&client->mutex);
}

/* Remove the first lock from the queue and deliver one of its events. */
static void deliver_event_locked(redlock_client *client)
{
    redlock_lock *lock = client->to_call_head;
    struct redlock__lock_extras *extras = lock->extras;
    redlock_event event = REDLOCK_EVENT_CLOSED;

    client->to_call_head = extras->next_call;
    extras->queued = false;
    if (!has_deliverable_event(lock))
        return; /* A release or detach is in progress and will queue the lock again. */
    if (lock->phase == REDLOCK__HANDLE_RELEASING) {
        finish_release_locked(lock);
        return;
    }
    if (lock->phase == REDLOCK__HANDLE_OPEN)
        event = redlock__pop_event(&extras->to_call);

    redlock__unlock(client);
    extras->on_event(extras->event_context, lock, event);
    (void)pthread_mutex_lock(&client->mutex);

    if (event == REDLOCK_EVENT_CLOSED)
        redlock__lock_free_locked(lock);
    else
        redlock__queue_callback_locked(lock);
}

static void deliver_log_line_locked(redlock_client *client)
{
    redlock__unlock(client);
    client->settings->log(client->settings->log_context, client->line_level, client->line);
    (void)pthread_mutex_lock(&client->mutex);
    client->line_waits =
        redlock__engine_pull_log(client->engine, &client->line_level, client->line);
}

void redlock__dispatch_locked(redlock_client *client)
{
    const redlock_lock *last = client->to_call_tail;
    bool done = client->to_call_head == NULL;

    while (!done) {
        done = client->to_call_head == last;
        deliver_event_locked(client);
    }
    if (client->line_waits)
        deliver_log_line_locked(client);
}

void redlock__drain_callbacks_locked(redlock_client *client)
{
    while (redlock__owes_callback_locked(client))
        redlock__dispatch_locked(client);
}

void *redlock__run_dispatcher(void *argument)
{
    redlock_client *client = argument;

    (void)pthread_mutex_lock(&client->mutex);
    for (;;) {
        redlock__drain_callbacks_locked(client);
        if (client->closing && client->releasing == 0)
            break;
        (void)pthread_cond_wait(&client->callback_due, &client->mutex);
    }
    redlock__unlock(client);
    return NULL;
}
