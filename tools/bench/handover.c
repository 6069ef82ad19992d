/*
 * Measures the time from the start of a release until a waiter has the lock. Many keys are released
 * one after another, so that the releases fall anywhere between the waiters' attempts.
 */
#include <pthread.h>

#include "bench/measure.h"
#include "bench/redsync.h"
#include "common/clock.h"

enum {
    KEYS = 32
};

/* The owner or waiter of one key in libredlock. Each has a client, as separate processes have. */
struct holder {
    struct bench *bench;
    redlock_client *client;
    char key[BENCH_KEY_SIZE];
    pthread_t thread;
    bool started;
    redlock_lock *lock;
    int64_t acquired_ns;
};

/* The owners or the waiters of all keys. */
struct side {
    bool is_redsync;
    struct redsync redsync;
    struct holder holders[KEYS];
};

static void *acquire_key(void *context)
{
    struct holder *holder = context;
    redlock_error error = {0};
    redlock_lock_options options = {0};

    options.wait_ms = holder->bench->options.duration_ms + BENCH_WAIT_MS;
    /* An owner holds its lock for as long as the waiters take to start. */
    if (redlock_acquire(holder->client, holder->key,
                        holder->bench->options.ttl_ms + options.wait_ms, &options, &holder->lock,
                        &error) != REDLOCK_OK)
        (void)bench_fail(holder->bench, "cannot acquire a lock: %s", error.message);
    holder->acquired_ns = clock_read_ns(CLOCK_REALTIME);
    return NULL;
}

static void start_acquiring(struct bench *bench, struct side *side)
{
    redlock_options options = bench_client_options();

    if (side->is_redsync) {
        side->redsync = redsync_start(bench);
        redsync_send(&side->redsync, "acquire %d\n", KEYS);
        return;
    }
    for (unsigned i = 0; i < KEYS && !bench_is_stopping(bench); i++) {
        struct holder *holder = &side->holders[i];

        holder->bench = bench;
        holder->client = bench_new_client(bench, bench->db, &options);
        bench_format_key(bench, i, holder->key);
        holder->started = pthread_create(&holder->thread, NULL, acquire_key, holder) == 0 ||
                          bench_fail(bench, "cannot start a thread");
    }
}

/* Wait until key `i` is acquired, and return the time of that. Call it for every key in order. */
static int64_t await_key(struct side *side, unsigned i)
{
    if (side->is_redsync)
        return redsync_read(&side->redsync);
    if (side->holders[i].started)
        (void)pthread_join(side->holders[i].thread, NULL);
    return side->holders[i].acquired_ns;
}

/* Release key `i`, and return the time at which the release started. */
static int64_t release_key(struct bench *bench, struct side *side, unsigned i)
{
    redlock_error error = {0};
    int64_t start_ns = clock_read_ns(CLOCK_REALTIME);

    if (side->is_redsync) {
        redsync_send(&side->redsync, "release %u\n", i);
        return redsync_read(&side->redsync);
    }
    if (side->holders[i].lock != NULL &&
        redlock_release(side->holders[i].lock, &error) != REDLOCK_OK)
        (void)bench_fail(bench, "cannot release a lock: %s", error.message);
    return start_ns;
}

double measure_handover(struct bench *bench, bool redsync_owner, bool redsync_waiter)
{
    struct side owners = {.is_redsync = redsync_owner}, waiters = {.is_redsync = redsync_waiter};
    int64_t half_ns = clock_ms_to_ns(bench->options.duration_ms) / 2, released_ns[KEYS];
    double total_ns = 0;

    bench->id++; /* The previous trial may have left keys on a minority of the nodes. */
    start_acquiring(bench, &owners);
    for (unsigned i = 0; i < KEYS; i++)
        (void)await_key(&owners, i);
    start_acquiring(bench, &waiters);
    for (unsigned i = 0; i < KEYS; i++) {
        /* The first pause lets the waiters' backoff reach its cap. */
        if (!bench_is_stopping(bench))
            clock_sleep_ns(i == 0 ? half_ns : half_ns / KEYS);
        released_ns[i] = release_key(bench, &owners, i);
    }
    for (unsigned i = 0; i < KEYS; i++)
        total_ns += (double)(await_key(&waiters, i) - released_ns[i]);
    for (unsigned i = 0; i < KEYS; i++) {
        (void)release_key(bench, &waiters, i);
        redlock_client_free(owners.holders[i].client);
        redlock_client_free(waiters.holders[i].client);
    }
    redsync_stop(&owners.redsync);
    redsync_stop(&waiters.redsync);
    return total_ns / KEYS / 1e6;
}
