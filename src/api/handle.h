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
    bool async;                    /* a redlock_start_*() operation is running */
};

/* Create a lock handle with the event callback and cancel handle of `options`, and register it for
 * cancellation. It keeps pointers to `settings`, `driver` and `dispatcher`. Return NULL if out of
 * memory. The client's mutex must not be held. Close the handle with
 * redlock__close_handle_and_leave(). */
redlock_lock *redlock__handle_new(const struct redlock__settings *settings,
                                  struct redlock__driver *driver,
                                  struct redlock__dispatcher *dispatcher,
                                  const redlock_lock_options *options);

/* Free a lock handle's memory only. This does not release the lock, close its event descriptor or
 * unregister it from its cancel handle. */
void redlock__handle_free(redlock_lock *lock);

/* Allocate the lock handle's state for callbacks, cancellation and the event descriptor, if it has
 * none. Return false if out of memory. */
bool redlock__ensure_extras(redlock_lock *lock);

/* Unregister the lock from its cancel handle, close its event descriptor and discard its unread
 * events. Callbacks stay set. Unregistering releases the mutex temporarily and may run I/O. */
void redlock__close_extras_locked(redlock_lock *lock);

/* If the lock has an asynchronous operation, clear its flag and decrement the client's count of
 * such operations. This does not stop the operation. */
void redlock__end_async_locked(redlock_lock *lock);

/* End any running operation, free the lock's lease (its protocol state) and set lock->lease to
 * NULL. Unless `leave_keys` is set, the engine deletes the remaining keys from the nodes in the
 * background. */
void redlock__drop_lease_locked(redlock_lock *lock, bool leave_keys);

/* Append an event. An older event of the same kind is dropped, so the list stays bounded and its
 * last entry describes the current state. */
void redlock__push_event(struct redlock__events *events, redlock_event event);

/* Remove and return the oldest event, or return REDLOCK_EVENT_NONE. */
redlock_event redlock__pop_event(struct redlock__events *events);

/* Return node i's address with its vote, latency and error text for the lease's latest request. If
 * `lease` is NULL, the vote is REDLOCK_VOTE_NONE. */
redlock_node_result redlock__node_result_locked(const redlock_lock *lock,
                                                const struct redlock__lease *lease, uint32_t i);

/* Refine `rc`, the result of the lock's latest operation, to the code for the application (for
 * example NO_QUORUM to ERR_AUTH) and return it. Fill `error`, which may be NULL, with the message
 * and per-node results. */
int redlock__report_operation_locked(const redlock_lock *lock, int rc, redlock_error *error);

#endif
