/*
 * The lock handle: the application's reference to a lease in the engine.
 */
#ifndef REDLOCK__HANDLE_H
#define REDLOCK__HANDLE_H

#include "api/cancel.h"
#include "api/driver.h"
#include "config/options.h"

struct redlock__dispatcher;

/* Events of one lock, oldest first. Each kind appears at most once. */
struct redlock__events {
    uint8_t count;
    uint8_t kinds[REDLOCK_EVENT_CLOSED]; /* redlock_event values */
};

/* State that is allocated only for a lock with a callback, cancel handle or event descriptor. */
struct redlock__lock_extras {
    redlock_event_fn *on_event; /* may be NULL */
    void *event_context;
    redlock_release_fn *on_released; /* may be NULL */
    void *release_context;
    struct redlock__events undelivered; /* events for on_event */
    redlock_lock *lock;                 /* the handle that owns this struct */
    struct redlock__link link;          /* in the dispatcher's queue */
    struct redlock__cancel_target target;
    struct redlock__notifier notifier; /* readable while the lock has unread events */
};

enum redlock__handle_phase {
    REDLOCK__HANDLE_NEW,       /* not returned to the application yet; events are held back */
    REDLOCK__HANDLE_OPEN,      /* owned by the application */
    REDLOCK__HANDLE_CLOSING,   /* inside release or detach; events are held back */
    REDLOCK__HANDLE_RELEASING, /* owned by the library until its asynchronous release ends */
    REDLOCK__HANDLE_CLOSED     /* kept only until REDLOCK_EVENT_CLOSED has been delivered */
};

struct redlock_lock {
    const struct redlock__settings *settings;
    struct redlock__driver *driver;
    struct redlock__dispatcher *dispatcher;
    struct redlock__lease *lease;        /* NULL before the acquire and after closing */
    struct redlock__call *call;          /* blocked on the running operation, or NULL */
    struct redlock__lock_extras *extras; /* may be NULL */
    enum redlock__handle_phase phase;
    struct redlock__events unread; /* events for redlock_next_event() */
    bool waiting;                  /* its acquire was allowed to wait */
    bool failing;                  /* a failed renewal has been logged */
    bool async;                    /* a redlock_start_*() operation is running */
};

/* Create a handle, or return NULL if out of memory. Close it with
 * redlock__close_handle_and_leave(). */
redlock_lock *redlock__handle_new(const struct redlock__settings *settings,
                                  struct redlock__driver *driver,
                                  struct redlock__dispatcher *dispatcher,
                                  const redlock_lock_options *options);

/* Free a lock handle's memory only. This does not release the lock, close its event descriptor or
 * unregister it from its cancel handle. */
void redlock__handle_free(redlock_lock *lock);

/* Allocate lock->extras if it is NULL. Return false if out of memory. */
bool redlock__ensure_extras(redlock_lock *lock);

/* Unregister the lock from its cancel handle, close its event descriptor and discard its unread
 * events. Callbacks stay set. */
void redlock__close_extras_locked(redlock_lock *lock);

/* Stop counting the lock's asynchronous operation, if any. This does not stop the operation. */
void redlock__end_async_locked(redlock_lock *lock);

/* End any running operation and free the lease. Unless `leave_keys` is set, the engine deletes the
 * remaining keys in the background. */
void redlock__drop_lease_locked(redlock_lock *lock, bool leave_keys);

/* Append an event. An older event of the same kind is dropped, so the list stays bounded and its
 * last entry describes the current state. */
void redlock__push_event(struct redlock__events *events, redlock_event event);

/* Remove and return the oldest event, or return REDLOCK_EVENT_NONE. */
redlock_event redlock__pop_event(struct redlock__events *events);

/* Copy up to `count` per-node results of the latest request of `lease` to `results`, unless that is
 * NULL. If `lease` is NULL, the results have no votes. */
void redlock__copy_node_results_locked(const redlock_lock *lock, const struct redlock__lease *lease,
                                       redlock_node_result *results, size_t count);

/* Return true if a lease's replies explain `rc`. Otherwise they may belong to an earlier call. */
bool redlock__result_has_votes(int rc);

/* Call redlock__report_locked() for `rc`, the result of the lock's latest operation. The message of
 * a failure names the key, unless the handle has no lease. */
int redlock__report_operation_locked(const redlock_lock *lock, int rc, redlock_error *error);

/* Call redlock__name_key() with the lock's key, unless the handle has no lease. */
void redlock__name_handle_key_locked(const redlock_lock *lock, const char *verb,
                                     redlock_error *error);

/* Log a loss, a failed renewal, or the first successful one after that. Ignore other events. */
void redlock__log_event_locked(redlock_lock *lock, redlock_event event);

#endif
