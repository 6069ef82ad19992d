/*
 * The dispatcher routes the engine's events to lock handles and runs the application's callbacks.
 */
#ifndef REDLOCK__DISPATCH_H
#define REDLOCK__DISPATCH_H

#include "api/driver.h"
#include "api/handle.h"

struct redlock__dispatcher {
    struct redlock__driver *driver;
    redlock_lock *head, *tail; /* queue of locks with a callback to run */
    uint32_t releasing;        /* handles in REDLOCK__HANDLE_RELEASING */

    redlock_log_fn *log; /* may be NULL */
    void *log_context;
    bool has_line; /* `line` is waiting for delivery */
    int line_level;
    char line[REDLOCK__LOG_LEN];

    pthread_t thread;
    pthread_cond_t callback_due; /* wakes the thread */
    bool closing;                /* the thread exits when it has no work left */
};

/* Initialize a dispatcher without starting its thread. `driver` must outlive it. */
void redlock__dispatcher_init(struct redlock__dispatcher *dispatcher,
                              struct redlock__driver *driver, redlock_log_fn *log,
                              void *log_context);

/* Free the resources of a dispatcher whose thread is not running. */
void redlock__dispatcher_destroy(struct redlock__dispatcher *dispatcher);

/* Start the dispatcher thread. Return 0 or an errno value. */
int redlock__dispatcher_start(struct redlock__dispatcher *dispatcher);

/* Join the thread, which first finishes the asynchronous releases and queued callbacks. */
void redlock__dispatcher_stop(struct redlock__dispatcher *dispatcher);

/* Take the engine's events and next log line, and wake the threads that consume them. This is the
 * driver's update callback, and `context` is the dispatcher. */
void redlock__collect_events_locked(void *context);

/* Queue the lock if it has an event to deliver. redlock__update_locked() wakes the dispatcher. */
void redlock__queue_callback_locked(redlock_lock *lock);

/* Return true if an event or a log line is waiting for delivery. */
bool redlock__has_callbacks_locked(const struct redlock__dispatcher *dispatcher);

/* Deliver one event for each lock that is queued now, then one log line. Events raised by these
 * callbacks wait for the next call. The mutex is released during each callback. */
void redlock__dispatch_locked(struct redlock__dispatcher *dispatcher);

/* Deliver events and log lines until none is left. */
void redlock__drain_callbacks_locked(struct redlock__dispatcher *dispatcher);

/* Take ownership of a handle, to call on_released and close it when its release ends. */
void redlock__close_after_release_locked(redlock_lock *lock);

/* Close a handle that has no lease, then call redlock__leave(). The handle is freed now, or after
 * its callback has received REDLOCK_EVENT_CLOSED. */
void redlock__close_handle_and_leave(redlock_lock *lock, int cancel_state);

#endif
