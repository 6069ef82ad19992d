/* Looks at the primaries while they are at work, with locks nobody else asks for. */
#ifndef CLI_TRIAL_H
#define CLI_TRIAL_H

#include "notes.h"
#include "redlock.h"
#include "session.h"
#include "signals.h"

#define TRIAL_KEY_LEN (REDLOCK_MAX_KEY_LEN / 2 + 64)

/* A signal that ends a process ends its waits, and cancels what runs. */
struct trial {
    struct session *session;
    int64_t ttl_ms; /* chosen by the last trial_acquire() */
    struct signals signals;
    struct notes notes;
    int number; /* that signal; 0: none */
};

/* Returns CLI_CONTINUE, or an exit status: everything is said. */
int trial_begin(struct trial *trial, struct session *session);
/* Returns CLI_CONTINUE, or the exit status after a signal. */
int trial_end(struct trial *trial);

void trial_sleep(struct trial *trial, int64_t ms);

/* A name that no other trial has: that of the session's key, if there is one, `what`, a number. */
void trial_name(const struct session *session, const char *what, char name[TRIAL_KEY_LEN]);

/* Takes the lock, with a ttl of 10 s, or the longest below it that the primaries are marked for,
 * which is in the options then. `said` gets what each of them said, also those that answer after
 * the verdict. Returns the library's result; *lock is to be released whatever that is. */
int trial_acquire(struct trial *trial, const char *name, redlock_lock_options *options,
                  redlock_node_result said[REDLOCK_MAX_NODES], redlock_lock **lock);

/* Waits for an operation that was started, and for what each of them says. */
int trial_finish(struct trial *trial, const redlock_lock *lock,
                 redlock_node_result said[REDLOCK_MAX_NODES]);

/* Holds a lock for --sample, since the library looks at the primaries' clocks meanwhile. */
void trial_sample(struct trial *trial);

/* Release the lock, free its handle and store every node's reply in `results`. */
void trial_release(struct trial *trial, redlock_lock *lock,
                   redlock_node_result results[REDLOCK_MAX_NODES]);

#endif
