/* Test locks on temporary keys, for doctor. */
#ifndef CLI_CMD_DOCTOR_PROBE_H
#define CLI_CMD_DOCTOR_PROBE_H

#include "cli/client.h"
#include "cli/supervisor/self_pipe.h"
#include "cli/supervisor/signals.h"
#include "redlock_monitor.h"

#define PROBE_PREFIX_LEN 32
#define PROBE_KEY_LEN (PROBE_PREFIX_LEN + 48)
#define PROBE_TTL_MS 10000

/* A terminating signal ends the probe's waits and cancels its operations. */
struct probe {
    struct client *client;
    struct signals signals;
    struct self_pipe events;
    char key_prefix[PROBE_PREFIX_LEN]; /* of the test keys; a hash tag selects their shard */
    int signal_number;                 /* the terminating signal, or 0 */
};

/* Start catching signals. Return CLI_CONTINUE, or print an error and return an exit status. */
int probe_begin(struct probe *probe, struct client *client);
/* Restore the signal handlers. Return CLI_CONTINUE, or the exit status after a signal. */
int probe_end(struct probe *probe);

void probe_sleep(struct probe *probe, int64_t ms);

/* Build a unique key from the process ID and the time. */
void probe_make_key(const struct probe *probe, char key[PROBE_KEY_LEN]);

/* Acquire a lock for PROBE_TTL_MS. `results` includes late replies. Return the library's result.
 * The caller releases *lock even after a failure. */
int probe_acquire(struct probe *probe, const char *key, redlock_lock_options *options,
                  redlock_node_result results[REDLOCK_MAX_NODES], redlock_lock **lock);

/* Wait for a started operation and for late replies. Return the operation's result. */
int probe_finish(struct probe *probe, const redlock_lock *lock,
                 redlock_node_result results[REDLOCK_MAX_NODES]);

/* Hold a lock for the --sample duration, which makes the library sample the nodes' clocks.
 * Return false if the lock could not be acquired. */
bool probe_sample(struct probe *probe);

/* Release the lock, free its handle and store every node's reply in `results`. */
void probe_release(struct probe *probe, redlock_lock *lock,
                   redlock_node_result results[REDLOCK_MAX_NODES]);

#endif
