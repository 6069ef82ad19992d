/*
 * The dispatcher routes the engine's events to lock handles and runs the application's callbacks.
 */
#ifndef REDLOCK__DISPATCH_H
#define REDLOCK__DISPATCH_H

#include "api/driver.h"
#include "api/handle.h"

struct redlock__dispatcher {
    struct redlock__driver *driver;
    struct redlock__list queue; /* the extras of locks with a callback to run */
    uint32_t releasing;         /* handles in REDLOCK__HANDLE_RELEASING */

    redlock_log_fn *log; /* may be NULL */
    void *log_context;
    bool has_line; /* `line` is waiting for delivery */
    int line_level;
    char line[REDLOCK__LOG_LEN];

    pthread_t thread;
    pthread_cond_t callback_due; /* wakes the thread */
    bool closing;                /* no new events; the thread exits when it is idle */
};

/* Initialize a dispatcher without starting its thread. `driver` and `log_context` must outlive
 * it. */
void redlock__dispatcher_init(struct redlock__dispatcher *dispatcher,
                              struct redlock__driver *driver, redlock_log_fn *log,
                              void *log_context);

/* Destroy a dispatcher whose thread is not running. */
void redlock__dispatcher_destroy(struct redlock__dispatcher *dispatcher);

/* Start the thread that runs the application's callbacks. Return 0 or an errno value. */
int redlock__dispatcher_start(struct redlock__dispatcher *dispatcher);

/* Stop the renewals and queue no more events or log lines, so that the callbacks come to an end.
 * Releases still complete. The mutex must not be held. */
void redlock__dispatcher_close(struct redlock__dispatcher *dispatcher);

/* Stop and join the callback thread, which first finishes the asynchronous releases and queued
 * callbacks. The client's mutex must not be held. */
void redlock__dispatcher_stop(struct redlock__dispatcher *dispatcher);

/* Route the engine's events to their handles and blocked calls, and arrange for the callbacks to
 * run. `context` is the dispatcher. */
void redlock__collect_events_locked(void *context);

/* Append the lock to the callback queue if it has a callback due and is not queued already. The
 * callback thread is woken later, by redlock__update_locked(). */
void redlock__queue_callback_locked(redlock_lock *lock);

/* Return true if an event or a log line is waiting for delivery. */
bool redlock__has_callbacks_locked(const struct redlock__dispatcher *dispatcher);

/* Run one callback for each lock that is queued now, then the log callback for one line. The mutex
 * is released during each callback. */
void redlock__dispatch_locked(struct redlock__dispatcher *dispatcher);

/* Repeat redlock__dispatch_locked() until no callback is due. */
void redlock__drain_callbacks_locked(struct redlock__dispatcher *dispatcher);

/* Give a lock handle to the callback dispatcher, which calls on_released and closes the handle once
 * its release has ended. This does not block. */
void redlock__close_after_release_locked(redlock_lock *lock);

/* Close a lock handle that has no lease, with its event descriptor and cancel registration, then
 * end the API call and release the mutex. If the application has received the handle and set an
 * event callback, it is freed after REDLOCK_EVENT_CLOSED. Otherwise it is freed now. */
void redlock__close_handle_and_leave(redlock_lock *lock, int cancel_state);

#endif
