/*
 * A readers-writer lock, built from a semaphore and one ordinary lock, the gate.
 *
 * A reader holds one permit of the semaphore, and a writer holds all of them. Only the owner of the
 * gate may collect permits. New readers therefore queue behind a waiting writer instead of taking
 * the permits that it waits for, and two writers cannot deadlock with half of the permits each.
 */
#include <poll.h>
#include <redlock.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
    /* The most readers at once. Every process must use the same number, because a writer that
     * collects too few permits misses the readers that hold the others. */
    PERMITS = 8,
    TTL_MS = 10000, /* a crashed process blocks the others for at most this long */
    STOP_MS = 2000, /* a process that cannot renew stops this long before its permits expire */
    TICK_MS = 100
};

struct rwlock {
    redlock_lock *permits[PERMITS];
    size_t count;
};

static int64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Return REDLOCK_OK if every permit is still held. Otherwise describe the loss in `error`. */
static int rwlock_check(const struct rwlock *lock, redlock_error *error)
{
    int rc = REDLOCK_OK;

    for (size_t i = 0; rc == REDLOCK_OK && i < lock->count; i++)
        rc = redlock_loss(lock->permits[i], error);
    return rc;
}

/* Release all permits, including lost ones. Return the result of redlock_release_all(). */
static int rwlock_release(struct rwlock *lock, redlock_error *error)
{
    size_t count = lock->count;

    lock->count = 0;
    return redlock_release_all(lock->permits, count, error);
}

/* Acquire `name` for reading or writing, and wait for at most `wait_ms` in total. Return
 * REDLOCK_OK, or a failure after which nothing is held. The wait must be positive and finite: if a
 * writer loses the gate, it and the next writer can wait for each other's permits until one of them
 * gives up. */
static int rwlock_acquire(struct rwlock *lock, redlock_client *client, const char *name,
                          bool writer, int64_t wait_ms, redlock_error *error)
{
    size_t needed = writer ? PERMITS : 1;
    int64_t give_up_ms = now_ms() + wait_ms;
    redlock_lock_options options = {
        .wait_ms = wait_ms,
        .renew = 1, /* this also keeps the gate and the first permits during the wait */
        .min_validity_ms = STOP_MS,
    };
    redlock_lock *gate;
    int rc;

    lock->count = 0;

    /* The gate can use the same name, because the keys of the permits have a suffix. */
    rc = redlock_acquire(client, name, TTL_MS, &options, &gate, error);
    options.permits = PERMITS;
    while (rc == REDLOCK_OK && lock->count < needed) {
        int64_t left_ms = give_up_ms - now_ms();

        options.wait_ms = left_ms > 0 ? left_ms : 0; /* with no time left, take only a free one */
        rc = redlock_acquire(client, name, TTL_MS, &options, &lock->permits[lock->count], error);
        if (rc == REDLOCK_OK) {
            lock->count++;
            rc = rwlock_check(lock, error); /* an earlier permit may have been lost meanwhile */
        }
    }
    if (rc != REDLOCK_OK)
        rwlock_release(lock, NULL);
    /* The permits alone exclude others, so it does not matter whether the gate was still held. */
    redlock_release(gate, NULL);
    return rc;
}

/* Work until Enter is pressed, or until the lock is lost. */
static int work(const struct rwlock *lock, redlock_error *error)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    int rc = REDLOCK_OK;

    while (rc == REDLOCK_OK && poll(&input, 1, TICK_MS) <= 0)
        rc = rwlock_check(lock, error); /* Check before each short step of real work. */
    return rc;
}

int main(int argc, char **argv)
{
    bool writer = argc == 3 && strcmp(argv[1], "write") == 0;
    int64_t wait_ms = argc == 3 ? (int64_t)atoi(argv[2]) * 1000 : 0;
    redlock_error error;
    redlock_client *client;
    struct rwlock lock;
    int rc;

    if (wait_ms <= 0 || (!writer && strcmp(argv[1], "read") != 0)) {
        fputs("usage: rwlock read|write SECONDS_TO_WAIT\n", stderr);
        return EXIT_FAILURE;
    }
    rc = redlock_client_new(getenv("REDLOCK_NODES"), NULL, &client, &error);
    if (rc == REDLOCK_OK)
        rc = rwlock_acquire(&lock, client, "catalog", writer, wait_ms, &error);
    if (rc == REDLOCK_OK) {
        fputs(writer ? "writing\n" : "reading\n", stderr);
        rc = work(&lock, &error);
        if (rc == REDLOCK_OK)
            rc = rwlock_release(&lock, &error);
        else
            rwlock_release(&lock, NULL); /* Keep the description of the loss. */
    }
    if (rc != REDLOCK_OK)
        fprintf(stderr, "%s\n", error.message);
    redlock_client_free(client);
    return rc == REDLOCK_OK ? EXIT_SUCCESS : EXIT_FAILURE;
}
