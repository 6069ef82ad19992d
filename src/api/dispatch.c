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
#include "api/dispatch.h"

#include <assert.h>

/* Return true if a callback is due for the handle. */
static bool has_deliverable_event(const redlock_lock *lock)
{
    if (lock->phase == REDLOCK__HANDLE_CLOSED)
        return true;
    if (lock->phase == REDLOCK__HANDLE_RELEASING)
        return !lock->async;
    return lock->phase == REDLOCK__HANDLE_OPEN && lock->extras->undelivered.count > 0;
}

void redlock__queue_callback_locked(redlock_lock *lock)
{
    if (lock->extras != NULL && has_deliverable_event(lock))
        redlock__list_append(&lock->dispatcher->queue, &lock->extras->link);
}

bool redlock__has_callbacks_locked(const struct redlock__dispatcher *dispatcher)
{
    return !redlock__list_is_empty(&dispatcher->queue) || dispatcher->has_line;
}

/* Pass an event to the lock's blocked call, callback, unread list and descriptor, as each needs. */
static void route_event_locked(redlock_lock *lock, redlock_event event)
{
    struct redlock__lock_extras *extras = lock->extras;

    if (event == REDLOCK_EVENT_DONE) {
        if (lock->call != NULL && lock->lease->op == REDLOCK__OP_NONE) {
            redlock__complete_call_locked(lock->driver, lock->call);
            lock->call = NULL;
        }
        if (!lock->async)
            return;
        redlock__end_async_locked(lock);
    }
    if (lock->phase == REDLOCK__HANDLE_RELEASING) {
        redlock__queue_callback_locked(lock);
        return;
    }
    if (event != REDLOCK_EVENT_RENEWED) {
        redlock__push_event(&lock->unread, event);
        if (extras != NULL && extras->notifier.fds[0] >= 0)
            redlock__notifier_raise(&extras->notifier);
    }
    if (extras != NULL && extras->on_event != NULL && !lock->dispatcher->closing) {
        redlock__push_event(&extras->undelivered, event);
        redlock__queue_callback_locked(lock);
    }
}

void redlock__collect_events_locked(void *context)
{
    struct redlock__dispatcher *dispatcher = context;
    struct redlock__lease *lease;
    redlock_event event;

    while ((event = redlock__engine_pull_event(dispatcher->driver->engine, &lease)) !=
           REDLOCK_EVENT_NONE) {
        redlock__log_event_locked(lease->user, event);
        route_event_locked(lease->user, event);
    }
    if (dispatcher->log != NULL && !dispatcher->has_line)
        dispatcher->has_line = redlock__engine_pull_log(dispatcher->driver->engine,
                                                        &dispatcher->line_level, dispatcher->line);
    if (!redlock__has_callbacks_locked(dispatcher))
        return;
    if (dispatcher->driver->threaded)
        (void)pthread_cond_signal(&dispatcher->callback_due);
    else
        redlock__wake_loop_locked(dispatcher->driver);
}

void redlock__close_after_release_locked(redlock_lock *lock)
{
    assert(lock->phase == REDLOCK__HANDLE_CLOSING && lock->extras != NULL);
    lock->phase = REDLOCK__HANDLE_RELEASING;
    lock->dispatcher->releasing++;
    redlock__queue_callback_locked(lock);
}

void redlock__close_handle_and_leave(redlock_lock *lock, int cancel_state)
{
    struct redlock__dispatcher *dispatcher = lock->dispatcher;
    bool has_callback = lock->extras != NULL && lock->extras->on_event != NULL;

    assert(lock->lease == NULL);
    if (lock->extras != NULL)
        redlock__close_extras_locked(lock);
    if (has_callback && lock->phase != REDLOCK__HANDLE_NEW) {
        lock->phase = REDLOCK__HANDLE_CLOSED;
        redlock__queue_callback_locked(lock);
    } else {
        redlock__handle_free(lock);
    }
    redlock__leave(dispatcher->driver, cancel_state);
}

/* Pass the result of an asynchronous release to on_released, and close the handle. */
static void finish_release_locked(redlock_lock *lock)
{
    struct redlock__dispatcher *dispatcher = lock->dispatcher;
    struct redlock__lock_extras *extras = lock->extras;
    int result = redlock__report_operation_locked(lock, lock->lease->result, NULL);

    assert(dispatcher->releasing > 0 && lock->lease->op == REDLOCK__OP_NONE);
    lock->phase = REDLOCK__HANDLE_CLOSING;
    redlock__unlock(dispatcher->driver);
    if (extras->on_released != NULL)
        extras->on_released(extras->release_context, lock, result);

    int cancel_state = redlock__enter(dispatcher->driver);
    redlock__drop_lease_locked(lock, false);
    dispatcher->releasing--;
    redlock__close_handle_and_leave(lock, cancel_state);
    (void)pthread_mutex_lock(&dispatcher->driver->mutex);
}

/* Run the due callback of the first queued lock, with the mutex released. This may free it. */
static void deliver_event_locked(struct redlock__dispatcher *dispatcher)
{
    struct redlock__lock_extras *extras = REDLOCK__CONTAINER(redlock__list_pop(&dispatcher->queue),
                                                             struct redlock__lock_extras, link);
    redlock_lock *lock = extras->lock;
    redlock_event event = REDLOCK_EVENT_CLOSED;

    if (!has_deliverable_event(lock))
        return; /* A release or detach is in progress and will queue the lock again. */
    if (lock->phase == REDLOCK__HANDLE_RELEASING) {
        finish_release_locked(lock);
        return;
    }
    if (lock->phase == REDLOCK__HANDLE_OPEN)
        event = redlock__pop_event(&extras->undelivered);

    redlock__unlock(dispatcher->driver);
    extras->on_event(extras->event_context, lock, event);
    (void)pthread_mutex_lock(&dispatcher->driver->mutex);

    if (event == REDLOCK_EVENT_CLOSED)
        redlock__handle_free(lock);
    else
        redlock__queue_callback_locked(lock);
}

/* Call the log callback with the mutex released, then fetch the next line from the engine. */
static void deliver_log_line_locked(struct redlock__dispatcher *dispatcher)
{
    redlock__unlock(dispatcher->driver);
    dispatcher->log(dispatcher->log_context, dispatcher->line_level, dispatcher->line);
    (void)pthread_mutex_lock(&dispatcher->driver->mutex);
    dispatcher->has_line = redlock__engine_pull_log(dispatcher->driver->engine,
                                                    &dispatcher->line_level, dispatcher->line);
}

void redlock__dispatch_locked(struct redlock__dispatcher *dispatcher)
{
    bool done = redlock__list_is_empty(&dispatcher->queue);
    const struct redlock__link *last = done ? NULL : dispatcher->queue.first->prev;

    while (!done) {
        done = dispatcher->queue.first == last;
        deliver_event_locked(dispatcher);
    }
    if (dispatcher->has_line)
        deliver_log_line_locked(dispatcher);
}

void redlock__drain_callbacks_locked(struct redlock__dispatcher *dispatcher)
{
    while (redlock__has_callbacks_locked(dispatcher))
        redlock__dispatch_locked(dispatcher);
}

/* Run callbacks until a stop is requested and no callback or asynchronous release remains. */
static void *run_dispatcher(void *argument)
{
    struct redlock__dispatcher *dispatcher = argument;

    redlock__name_thread("redlock-events");
    (void)pthread_mutex_lock(&dispatcher->driver->mutex);
    for (;;) {
        redlock__drain_callbacks_locked(dispatcher);
        if (dispatcher->closing && dispatcher->releasing == 0)
            break;
        (void)pthread_cond_wait(&dispatcher->callback_due, &dispatcher->driver->mutex);
    }
    redlock__unlock(dispatcher->driver);
    return NULL;
}

int redlock__dispatcher_start(struct redlock__dispatcher *dispatcher)
{
    return redlock__start_thread(&dispatcher->thread, false, run_dispatcher, dispatcher);
}

void redlock__dispatcher_close(struct redlock__dispatcher *dispatcher)
{
    struct redlock__driver *driver = dispatcher->driver;
    int cancel_state = redlock__enter(driver);

    dispatcher->closing = true;
    redlock__engine_begin_shutdown(driver->engine, driver->now_ns);
    (void)pthread_cond_signal(&dispatcher->callback_due);
    redlock__leave(driver, cancel_state);
}

void redlock__dispatcher_stop(struct redlock__dispatcher *dispatcher)
{
    redlock__dispatcher_close(dispatcher);
    (void)pthread_join(dispatcher->thread, NULL);
}

void redlock__dispatcher_init(struct redlock__dispatcher *dispatcher,
                              struct redlock__driver *driver, redlock_log_fn *log,
                              void *log_context)
{
    *dispatcher =
        (struct redlock__dispatcher){.driver = driver, .log = log, .log_context = log_context};
    (void)pthread_cond_init(&dispatcher->callback_due, NULL);
}

void redlock__dispatcher_destroy(struct redlock__dispatcher *dispatcher)
{
    (void)pthread_cond_destroy(&dispatcher->callback_due);
}
