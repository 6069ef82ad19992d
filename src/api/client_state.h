/*
 * State behind the public API, shared by client.c (client lifetime and queries), handle.c and
 * lock.c (locks), drive.c (polling and waiting), dispatch.c (callbacks) and cancel.c.
 *
 * Functions whose names end in _locked require the client's mutex.
 */
#ifndef REDLOCK__CLIENT_STATE_H
#define REDLOCK__CLIENT_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "api/batch.h"
#include "api/outcome.h"
#include "config/options.h"
#include "engine/engine.h"
#include "os/io.h"
#include "redlock.h"
#include "util/error.h"

/* Events of one lock, in order, each kind once. */
struct redlock__events {
    uint8_t count;
    uint8_t kinds[REDLOCK_EVENT_CLOSED]; /* of redlock_event */
};

enum {
    REDLOCK__SIGNALS = 32 /* sleepers woken together */
};

/* Where a caller sleeps. The client keeps it: it may be signalled a moment after the call. */
struct redlock__seat {
    struct redlock__seat *next; /* of those that are free */
    struct redlock__semaphore verdict;
    bool rung; /* and who sleeps there hasn't come yet */
};

/* What somebody waits for, on the waiter's stack. */
struct redlock__call {
    const struct redlock__lease *lease;           /* may be freed once `over` is set */
    const struct redlock__inspection *inspection; /* if lease is NULL */
    const struct redlock__admin_call *init;       /* if both are NULL */
    int64_t ready_by_ns;                          /* if all are NULL: deadline for a quorum */
    bool detaching;                               /* waits for a renewal to end */
    bool over;                                    /* of an operation of a lease: it has ended... */
    int result;                                   /* ...with this */
    bool asleep;                                  /* in the client's list, on its condition */
    bool woken;                                   /* signalled, since its verdict is there */
    bool prompt;                                  /* what it asks was sent at once */
    int64_t won_round_ns;                         /* start of the successful round, or 0 */
    struct redlock__call *next, *prev;
    struct redlock__seat *seat;
};

struct redlock_client {
    struct redlock__settings *settings;
    struct redlock__origin *origin;
    atomic_uint arriving; /* callers on their way to the mutex */

    pthread_mutex_t mutex; /* guards all that follows */
    struct redlock__engine *engine;
    struct redlock__io *io;
    struct redlock__call *driver;
    int64_t now_ns; /* the newest reading of the clock: the mutex was taken then, or sockets read */
    uint32_t drives, drives_seen; /* how many drove; when the background thread last looked */
    struct redlock__call *asleep_head, *asleep_tail;
    struct redlock__seat *seats;                       /* that are free */
    struct redlock__seat *to_signal[REDLOCK__SIGNALS]; /* as soon as the mutex is free */
    uint32_t signals;                                  /* of those */
    uint32_t woken;  /* sleepers whose verdict is there, and who have not come yet */
    uint32_t unsent; /* callers who wait, and left it to others to send what they ask */
    bool left;       /* something is to be sent, and was left to others */
    int64_t left_ns; /* since then */
    bool asking;     /* who has the mutex now is about to wait as well */
    bool brief;      /* the driver polls for DEFER_MS at most, and then sends */
    bool late;       /* the driver has missed a deadline, and not come since */
    struct redlock__load load;
    uint32_t unannounced; /* calls that end without an event of a lock */
    uint32_t started;     /* operations of redlock_start_* without a verdict */

    redlock_lock *to_call_head, *to_call_tail; /* whose callbacks are due */
    pthread_cond_t callback_due;               /* wakes the dispatcher thread */
    bool line_waits;
    int line_level;
    char line[REDLOCK__LOG_LEN];

    pthread_t background, dispatcher;
    uint32_t releasing; /* handles in REDLOCK__HANDLE_RELEASING */
    bool threaded;
    bool closing;    /* the dispatcher exits when it has no work left */
    bool stopping;   /* the background thread exits */
    bool processing; /* in redlock_process() */
};

/* What a lock has only if it is asked for: a callback, a cancel handle, a descriptor. */
struct redlock__lock_extras {
    redlock_event_fn *on_event; /* NULL: none */
    void *event_context;
    redlock_release_fn *on_released; /* NULL: none */
    void *release_context;
    struct redlock__events to_call;
    bool queued; /* in the client's callback queue */
    redlock_lock *next_call;

    redlock_cancel_handle *cancel;
    redlock_lock *next_carrier, *prev_carrier;

    struct redlock__signal signal; /* raised while `unread` has some */
};

enum redlock__handle_phase {
    REDLOCK__HANDLE_NEW,       /* not returned to the application yet; events are held back */
    REDLOCK__HANDLE_OPEN,      /* owned by the application */
    REDLOCK__HANDLE_CLOSING,   /* inside release or detach; events are held back */
    REDLOCK__HANDLE_RELEASING, /* owned by the library until its asynchronous release ends */
    REDLOCK__HANDLE_CLOSED     /* kept only until REDLOCK_EVENT_CLOSED has been delivered */
};

struct redlock_lock {
    redlock_client *client;
    struct redlock__lease *lease;        /* NULL before it begins and after it is forgotten */
    struct redlock__call *call;          /* who waits for the operation that runs; else NULL */
    struct redlock__lock_extras *extras; /* NULL: none */
    int64_t requested_ttl_ms;            /* of the latest acquire or extend, for error messages */
    bool waiting;                        /* its acquire was allowed to wait */
    enum redlock__handle_phase phase;
    struct redlock__events unread;
    bool started; /* its operation was begun by redlock_start_* */
};

struct redlock_cancel_handle {
    struct redlock__origin *origin;
    atomic_bool cancelled;
    pthread_mutex_t mutex; /* guards the list */
    redlock_lock *carriers;
};

/* False in a forked child. */
static inline bool redlock__client_here(const redlock_client *client)
{
    return redlock__origin_here(client->origin);
}

/* ---- drive.c ---- */

/* Takes the mutex for an operation, with cancellation of the thread disabled; _leave wants
 * what it returns. */
int redlock__enter(redlock_client *client);
void redlock__leave(redlock_client *client, int cancel_state);
/* The same where nothing has changed since redlock__wait_locked(). */
void redlock__leave_settled(redlock_client *client, int cancel_state);

/* Lets the mutex go, and then wakes whom redlock__settle_locked() found the verdict of: they want
 * the mutex. Before any wait that lets it go, redlock__signal_locked() does the same. */
void redlock__unlock(redlock_client *client);
void redlock__signal_locked(redlock_client *client);
void redlock__free_seats(redlock_client *client);

/* Send queued requests, route events, and wake each thread that now has work. Call this after
 * every change to the engine. */
void redlock__settle_locked(redlock_client *client);

/* Drives, or sleeps while somebody else does, until the call has its verdict. All is settled then.
 */
void redlock__wait_locked(redlock_client *client, struct redlock__call *call);

/* Wakes a party that is in poll and would miss something, or wake after until_ns. */
void redlock__wake_party_locked(redlock_client *client, enum redlock__poller party,
                                int64_t until_ns);

void redlock__end_start_locked(redlock_lock *lock);

/* The background thread; the argument is the client. */
void *redlock__run_background(void *client);

/* ---- dispatch.c ---- */

/* Append an event. An older event of the same kind is dropped, so the list stays bounded and its
 * last entry describes the current state. */
void redlock__push_event(struct redlock__events *events, redlock_event event);
/* Remove and return the oldest event, or return REDLOCK_EVENT_NONE. */
redlock_event redlock__pop_event(struct redlock__events *events);

/* Queue the lock if it has an event to deliver. redlock__settle_locked() wakes the dispatcher. */
void redlock__queue_callback_locked(redlock_lock *lock);
/* Return true if an event or a log line is waiting for delivery. */
bool redlock__owes_callback_locked(const redlock_client *client);
/* Deliver one event for each lock that is queued now, then one log line. Events raised by these
 * callbacks wait for the next call. The mutex is released during each callback. */
void redlock__dispatch_locked(redlock_client *client);
/* Deliver events and log lines until none is left. */
void redlock__drain_callbacks_locked(redlock_client *client);
/* Run the dispatcher thread until the client is closing and all callbacks are delivered. */
void *redlock__run_dispatcher(void *client);

/* ---- handle.c ---- */

/* What a caller of acquire or adopt wants, checked. */
struct redlock__request {
    int64_t ttl_ms;
    redlock_lock_options options;
    struct redlock__full_key key;
};

/* Validate the arguments and fill `request`. Return 0, or an error that is explained in `error`. */
int redlock__request_check(redlock_client *client, const char *key, int64_t ttl_ms,
                           const redlock_lock_options *options, redlock_lock *const *lock,
                           struct redlock__request *request, redlock_error *error);

/* redlock__enter(), with a new handle that has no lease yet; NULL: out of memory. */
redlock_lock *redlock__enter_with_lock(redlock_client *client, const redlock_lock_options *options,
                                       int *cancel_state);
/* Return the handle's memory to the client. */
void redlock__lock_free_locked(redlock_lock *lock);
/* Drop the cancel handle and the event descriptor. This may release the mutex temporarily. */
void redlock__close_extras_locked(redlock_lock *lock);
/* Close a handle that has no lease, then call redlock__leave(). The handle must not be used again.
 */
void redlock__leave_without_lock(redlock_lock *lock, int cancel_state);
/* The handle is gone, in a forked child: FORKED. */
int redlock__lock_discard(redlock_lock *lock);
/* NULL: out of memory. */
struct redlock__lock_extras *redlock__extras_new(void);

/* Complete `outcome` with the client's state and one result per node, and fill `error`. Return the
 * result for the application. */
int redlock__report_locked(const redlock_client *client, struct redlock__outcome outcome,
                           const redlock_node_result *results, redlock_error *error);
/* Add the addresses to `nodes`, and call redlock__report_locked() for the plain result `rc`. */
int redlock__report_nodes(const redlock_client *client, redlock_node_result *nodes, int rc,
                          redlock_error *error);

/* ---- cancel.c ---- */

void redlock__register_carrier(redlock_lock *lock);
void redlock__unregister_carrier(redlock_lock *lock);
bool redlock__is_cancelled(const redlock_lock *lock);
/* Ends the operation that runs, if its handle was cancelled. */
void redlock__stop_if_cancelled_locked(redlock_lock *lock);

#endif
