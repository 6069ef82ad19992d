/*
 * The I/O layer moves bytes between the engine and its sockets, and opens and closes connections
 * when the engine requests it. One iteration is:
 *
 *   1. redlock__io_flush()
 *   2. redlock__io_prepare_poll()
 *   3. redlock__io_poll(), without the client's mutex
 *   4. redlock__io_read()
 *
 * Other threads may open and close sockets during step 3. Each poller therefore has its own
 * snapshot, and events for a socket that has since changed are ignored.
 */
#ifndef REDLOCK__IO_H
#define REDLOCK__IO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "config/options.h"
#include "engine/engine.h"
#include "os/system.h"

enum redlock__poller {
    REDLOCK__POLLER_LEADER,     /* a blocked caller */
    REDLOCK__POLLER_BACKGROUND, /* the background thread or an external loop */
    REDLOCK__POLLER_IMMEDIATE,  /* a non-blocking poll under the mutex */
    REDLOCK__POLLER_COUNT
};

enum redlock__poll_scope {
    REDLOCK__POLL_ALL,
    /* Poll connections that are being established or cannot write. Watch the others only for
     * disconnects, so that replies do not wake the poller. */
    REDLOCK__POLL_EXCEPT_REPLIES
};

struct redlock__io;

/* Create the I/O layer without connecting. `settings` and `engine` must outlive it. Return 0,
 * ERR_MEMORY, or an error that is explained in `error`. */
int redlock__io_new(const struct redlock__settings *settings, struct redlock__engine *engine,
                    struct redlock__io **io, redlock_error *error);
/* Close all connections, dropping their pending requests, and free `io`, which may be NULL. */
void redlock__io_free(struct redlock__io *io);

/* Send as much queued output as possible without blocking, run due connects and closes, and update
 * the external event loop's epoll set, if any. */
void redlock__io_flush(struct redlock__io *io);

/* Record the descriptors and deadline for the next poll by `poller`, the calling thread's role.
 * `scope` selects whether replies end the wait. An `until_ns` of 0 does not block, and
 * REDLOCK__NEVER sets no deadline. The poller counts as polling until redlock__io_read(). */
void redlock__io_prepare_poll(struct redlock__io *io, enum redlock__poller poller,
                              enum redlock__poll_scope scope, int64_t until_ns, int64_t now_ns);
/* Block on the descriptors recorded by redlock__io_prepare_poll() until an event, a wakeup or the
 * deadline. A finite wait lasts at most one second, so that a system suspend is noticed. This needs
 * no mutex. */
void redlock__io_poll(struct redlock__io *io, enum redlock__poller poller);
/* Handle the events of a finished poll, then run the engine's due timers. Return the time after
 * reading. */
int64_t redlock__io_read(struct redlock__io *io, enum redlock__poller poller);
/* Poll all sockets without blocking, and handle their events and the due timers. */
void redlock__io_read_now(struct redlock__io *io);
/* Return the time at which all sockets were last checked for input. */
int64_t redlock__io_last_read_ns(const struct redlock__io *io);

/* Collect the engine's changed connections. Return true if redlock__io_flush() has work. */
bool redlock__io_needs_flush(struct redlock__io *io);
/* Return true if `poller` has prepared a poll and has not yet read its results. */
bool redlock__io_is_polling(const struct redlock__io *io, enum redlock__poller poller);
/* Return true if `poller` is in a poll that lasts beyond `until_ns` or omits events that are now
 * needed. */
bool redlock__io_poll_is_stale(const struct redlock__io *io, enum redlock__poller poller,
                               int64_t until_ns);
/* Make the current or next poll of `poller` return at once. */
void redlock__io_wake(struct redlock__io *io, enum redlock__poller poller);
/* Wake the background thread or external event loop. This needs no mutex and is async-signal-safe,
 * but may change errno. */
void redlock__io_wake_unlocked(const struct redlock__io *io);

/* Return the epoll descriptor for the application's event loop, or ERR_UNSUPPORTED if there is
 * none. It is readable when a socket is ready or a wakeup is pending. `io` owns it. */
int redlock__io_loop_fd(const struct redlock__io *io);

#endif
