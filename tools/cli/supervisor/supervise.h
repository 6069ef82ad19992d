/* Supervision of a command that runs under a lock. */
#ifndef CLI_SUPERVISOR_SUPERVISE_H
#define CLI_SUPERVISOR_SUPERVISE_H

#include <pthread.h>
#include <stdint.h>
#include <sys/types.h>

#include "cli/client.h"
#include "cli/format.h"
#include "cli/supervisor/kill_timer.h"
#include "cli/supervisor/process_tree.h"
#include "cli/supervisor/signals.h"
#include "cli/supervisor/terminal.h"

#define SUPERVISE_REASON_LEN 1024

struct supervisor {
    struct client *client;
    const struct cli_args *args;
    const struct self_pipe *events;
    const struct signals *signals; /* the state at startup */
    redlock_lock *locks[MAX_KEYS]; /* in the order of args->keys */
    size_t lock_count;             /* 0 until all are acquired */
    int spare_nodes[MAX_KEYS];     /* the last number reported for each lock */
    int64_t wait_ms, acquired_ns;  /* the length and the end of the wait for the locks */
    struct terminal terminal;

    /* The mutex guards the fields that the library's callback thread uses. */
    pthread_mutex_t mutex;
    int channel;           /* to the watchdog; -1 once it is gone */
    int armed;             /* callbacks may read `locks` and update the watchdog */
    int64_t hold_until_ns; /* --max-hold; CLOCK_NEVER without */
    char reasons[MAX_KEYS][SUPERVISE_REASON_LEN]; /* why renewal is failing, or "" */

    struct process_tree tree;
    pid_t watchdog;
    pid_t group;              /* the command's process group, or 0 */
    struct kill_timer backup; /* applies if the watchdog fails */
    int shutting_down;        /* the command has been sent a signal that asks it to exit */
    int ended;                /* status is valid */
    int status;               /* exit status, or negated signal number */
    int had_terminal;         /* the command ended in the foreground */
    int lock_ended;           /* the lock ended before the release: exit 73 */
    int watchdog_failed;
};

/* Handle an event of a lock. `context` is the supervisor. */
void supervise_on_event(void *context, redlock_lock *lock, redlock_event event);

/* Return the earliest deadline of the locks, or the end of --max-hold if that is earlier. */
int64_t supervise_deadline_ns(const struct supervisor *supervisor);

/* Start the command under the held lock, and return when it has ended. */
void supervise(struct supervisor *supervisor);

/* Return a new JSON event about client->key, which the caller passes to format_print_json(). */
json_t *supervise_new_event(const struct supervisor *supervisor, const char *event);

#endif
