/*
 * A command to run under a lock that writes a heartbeat to memory shared with the test.
 *
 * It is the test program itself, started again: "test --worker BOARD FLAGS [FLAGS...]". Each FLAGS
 * describes one process, which is the parent of the next:
 *
 *   - s: ignore TERM, INT, HUP and QUIT
 *   - c: count SIGTERM and keep working
 *   - r: record the signals that `run` forwards in `received`, and keep working
 *   - g: leave the process group, as timeout(1) does
 *   - d: leave the session, as a daemon does
 *   - o: exit as soon as the child runs, which makes it an orphan
 *   - t: work in a second thread and end the main thread
 *   - "-": none of these
 *
 * With REDLOCK_FORCE_POSIX, the CLI controls only one process group, so g and d have no effect.
 */
#ifndef WORKER_H
#define WORKER_H

#include <check.h>
#include <stdatomic.h>
#include <stdint.h>

enum {
    WORKER_MAX = 4,
    WORKER_SIGNAL_LIMIT = 32 /* exceeds the number of every signal that `run` forwards */
};

struct worker {
    _Atomic int pid;
    _Atomic int signal;   /* the last signal received */
    _Atomic int terms;    /* with the flag c, the number of SIGTERMs */
    _Atomic int64_t beat; /* time of the last heartbeat */

    /* With the flag r, the number of times that each signal has arrived. */
    _Atomic int received[WORKER_SIGNAL_LIMIT];
};

struct worker_board {
    struct worker workers[WORKER_MAX];
    _Atomic int stop; /* set to 1 + an exit status to end the workers */
};

/* Run the suite, or act as a worker if the arguments start with --worker. */
int worker_main(int argc, char **argv, const char *cli_path, Suite *(*suite)(void));

/* Create the memory that the test shares with its workers. */
struct worker_board *worker_board_new(void);
void worker_board_free(struct worker_board *board);
const char *worker_board_path(void);
const char *worker_program(void);

/* Wait until the first `count` workers have started. */
void worker_wait(const struct worker_board *board, int count);

/* Return the time of the latest heartbeat of any worker. */
int64_t worker_last_beat(const struct worker_board *board);

/* Wait until all workers have exited. */
void worker_wait_dead(const struct worker_board *board);

#endif
