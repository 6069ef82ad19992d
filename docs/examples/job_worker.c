/*
 * A worker that must be the only consumer of a queue. Further instances wait as standbys.
 *
 * The library renews the lock in the background, and the worker stops when the lock is lost.
 * Standard input stands in for the queue, with one job per line.
 */
#include <errno.h>
#include <poll.h>
#include <redlock.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    TTL_MS = 10000,       /* a standby takes over at most this long after a crash */
    LONGEST_JOB_MS = 2000 /* a job starts only if it can finish before the lock ends */
};

static void log_events(redlock_lock *lock)
{
    redlock_error error = REDLOCK_ERROR_INIT;
    redlock_event event;

    while ((event = redlock_next_event(lock)) != REDLOCK_EVENT_NONE)
        if (event == REDLOCK_EVENT_LOST && redlock_loss(lock, &error) != REDLOCK_OK)
            printf("lock lost: %s\n", error.message);
}

/* Process jobs until the queue is closed or the lock is lost. Return the exit status. */
static int process_jobs(redlock_lock *lock)
{
    /* The second descriptor wakes an idle worker when the lock is lost. */
    struct pollfd fds[] = {{.fd = STDIN_FILENO, .events = POLLIN},
                           {.fd = redlock_event_fd(lock), .events = POLLIN}};
    char job[256];

    if (fds[1].fd < 0) {
        fprintf(stderr, "redlock_event_fd: %s\n", redlock_strerror(fds[1].fd));
        return EXIT_FAILURE;
    }
    while (poll(fds, 2, -1) >= 0 || errno == EINTR) {
        int has_job = fds[0].revents != 0;

        if (has_job && !fgets(job, sizeof job, stdin))
            return EXIT_SUCCESS;
        log_events(lock);
        /* An event can arrive late, so check the lock itself just before each job. */
        if (!redlock_is_held(lock)) {
            puts("stopping");
            return EXIT_FAILURE;
        }
        if (has_job)
            printf("processed %s", job); /* Do the work, and then acknowledge the job. */
    }
    perror("poll");
    return EXIT_FAILURE;
}

int main(void)
{
    redlock_error error = REDLOCK_ERROR_INIT;
    redlock_lock_options options;
    redlock_client *client;
    redlock_lock *lock;
    int status = EXIT_FAILURE;

    setvbuf(stdin, NULL, _IONBF, 0); /* poll() cannot see buffered lines */
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (redlock_client_new(getenv("REDLOCK_NODES"), NULL, &client, &error) != REDLOCK_OK) {
        fprintf(stderr, "REDLOCK_NODES: %s\n", error.message);
        return EXIT_FAILURE;
    }

    redlock_lock_options_init(&options);
    options.wait_ms = REDLOCK_WAIT_FOREVER;
    options.renew = 1;
    options.min_validity_ms = LONGEST_JOB_MS;
    if (redlock_acquire(client, "worker", TTL_MS, &options, &lock, &error) == REDLOCK_OK) {
        puts("lock acquired");
        status = process_jobs(lock);
        redlock_release(lock, NULL); /* A lost lock must be released too. */
    } else {
        fprintf(stderr, "%s\n", error.message);
    }
    redlock_client_free(client);
    return status;
}
