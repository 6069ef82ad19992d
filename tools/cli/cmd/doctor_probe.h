/* Test locks on temporary keys, for doctor and show. */
#ifndef CLI_CMD_DOCTOR_PROBE_H
#define CLI_CMD_DOCTOR_PROBE_H

#include "cli/client.h"
#include "cli/supervisor/self_pipe.h"
#include "cli/supervisor/signals.h"
#include "redlock.h"

#define TRIAL_KEY_LEN (REDLOCK_MAX_KEY_LEN / 2 + 64)

/* A terminating signal ends the trial's waits and cancels its operations. */
struct trial {
    struct session *session;
    int64_t ttl_ms; /* chosen by the last trial_acquire() */
    struct signals signals;
    struct notes notes;
    int signal_number; /* the terminating signal, or 0 */
};

/* Start catching signals. Return CLI_CONTINUE, or print an error and return an exit status. */
int trial_begin(struct trial *trial, struct session *session);
/* Restore the signal handlers. Return CLI_CONTINUE, or the exit status after a signal. */
int trial_end(struct trial *trial);

void trial_sleep(struct trial *trial, int64_t ms);

/* Build a unique key from the session's key (if any), `label`, the process ID and the time. */
void trial_make_key(const struct session *session, const char *label, char key[TRIAL_KEY_LEN]);

/* Acquire a lock with a TTL of 10 s, or less if the maximum TTL requires it. `results` includes
 * late replies. Return the library's result. The caller releases *lock even after a failure. */
int trial_acquire(struct trial *trial, const char *key, redlock_lock_options *options,
                  redlock_node_result results[REDLOCK_MAX_NODES], redlock_lock **lock);

/* Wait for a started operation and for late replies. Return the operation's result. */
int trial_finish(struct trial *trial, const redlock_lock *lock,
                 redlock_node_result results[REDLOCK_MAX_NODES]);

/* Hold a lock for the --sample duration, which makes the library sample the nodes' clocks. */
void trial_sample(struct trial *trial);

/* Release the lock, free its handle and store every node's reply in `results`. */
void trial_release(struct trial *trial, redlock_lock *lock,
                   redlock_node_result results[REDLOCK_MAX_NODES]);

#endif
