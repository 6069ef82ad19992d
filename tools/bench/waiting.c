#include "bench/waiting.h"

#include <pthread.h>
#include <stdlib.h>

#include "bench/counters.h"
#include "common/clock.h"

struct waiter {
    struct trial *trial;
    pthread_t thread;
    redlock_client *client;
    int64_t longest_wait_ns;
};

struct trial {
    struct bench *bench;
    const struct crowd *crowd;
    char key[BENCH_KEY_SIZE];
    redlock_lock_options lock_options;
    atomic_size_t cycles;
    struct waiter waiters[];
};

static struct counters read_counters(struct bench *bench)
{
    return counters_read(bench, bench->db, bench->options.nodes);
}

/* Wait for the crowd's lock or for a permit, and record the time that this took. */
static int wait_for_turn(struct waiter *waiter, redlock_lock **lock, redlock_error *error)
{
    const struct trial *trial = waiter->trial;
    int64_t ttl_ms = trial->bench->options.ttl_ms + trial->crowd->hold_ms;
    int64_t start_ns = clock_now_ns(), wait_ns;
    int rc = redlock_acquire(waiter->client, trial->key, ttl_ms, &trial->lock_options, lock, error);

    wait_ns = clock_now_ns() - start_ns;
    if (wait_ns > waiter->longest_wait_ns)
        waiter->longest_wait_ns = wait_ns;
    return rc;
}

static void *run_waiter(void *context)
{
    struct waiter *waiter = context;
    struct trial *trial = waiter->trial;
    redlock_error error = {0};
    int rc = REDLOCK_OK;

    while (rc == REDLOCK_OK) {
        redlock_lock *lock;

        rc = wait_for_turn(waiter, &lock, &error);
        if (rc == REDLOCK_OK) {
            trial->cycles++;
            bench_sleep(trial->bench, trial->crowd->hold_ms);
            rc = redlock_release(lock, &error);
        }
    }
    if (rc != REDLOCK_CANCELLED)
        (void)bench_fail(trial->bench, "a lock operation failed: %s", error.message);
    return NULL;
}

static redlock_client *new_connected_client(struct bench *bench)
{
    redlock_options options = bench_client_options();
    redlock_error error = {0};
    redlock_client *client = bench_new_client(bench, bench->db, &options);

    if (client != NULL &&
        redlock_wait_ready(client, options.connect_timeout_ms, &error) != REDLOCK_OK)
        (void)bench_fail(bench, "%s", error.message);
    return client;
}

/* Start the crowd's threads on the first `clients` clients. Return the number that started. */
static unsigned start_waiters(struct trial *trial, unsigned clients)
{
    unsigned started = 0;

    while (started < trial->crowd->threads && !bench_is_stopping(trial->bench)) {
        struct waiter *waiter = &trial->waiters[started];

        waiter->trial = trial;
        waiter->client = trial->waiters[started % clients].client;
        if (pthread_create(&waiter->thread, NULL, run_waiter, waiter) == 0)
            started++;
        else
            (void)bench_fail(trial->bench, "cannot start thread %u of %u", started + 1,
                             trial->crowd->threads);
    }
    return started;
}

static struct crowd_measurement run_trial(struct trial *trial)
{
    struct bench *bench = trial->bench;
    unsigned clients = trial->crowd->shared_client ? 1 : trial->crowd->threads, started;
    struct counters idle = read_counters(bench), start, end;
    int64_t longest_wait_ns = 0;
    size_t cycles;
    struct load load;

    for (unsigned i = 0; i < clients && !bench_is_stopping(bench); i++)
        trial->waiters[i].client = new_connected_client(bench);
    started = start_waiters(trial, clients);
    bench_sleep(bench, trial->crowd->settle_ms);
    trial->cycles = 0;
    start = read_counters(bench);
    bench_sleep(bench, trial->crowd->measure_ms);
    cycles = trial->cycles;
    end = read_counters(bench);
    load = counters_subtract(end, start);

    redlock_cancel(trial->lock_options.cancel);
    for (unsigned i = 0; i < started; i++) {
        (void)pthread_join(trial->waiters[i].thread, NULL);
        if (trial->waiters[i].longest_wait_ns > longest_wait_ns)
            longest_wait_ns = trial->waiters[i].longest_wait_ns;
    }
    for (unsigned i = 0; i < clients; i++)
        redlock_client_free(trial->waiters[i].client);
    return (struct crowd_measurement){
        .cycles_per_s = (double)cycles / load.seconds,
        .commands = load.commands / (double)(cycles > 0 ? cycles : 1),
        .longest_wait_ms = (double)longest_wait_ns / 1e6,
        .extra_connections = (end.connections - idle.connections) / clients - bench->options.nodes};
}

struct crowd_measurement measure_crowd(struct bench *bench, const struct crowd *crowd)
{
    struct trial *trial = calloc(1, sizeof *trial + crowd->threads * sizeof trial->waiters[0]);
    struct crowd_measurement measurement = {0};
    redlock_cancel_handle *cancel = NULL;

    if (trial != NULL && redlock_cancel_new(&cancel) == REDLOCK_OK) {
        trial->bench = bench;
        trial->crowd = crowd;
        bench->id++; /* The previous trial may have left keys on a minority of the nodes. */
        bench_format_key(bench, 0, trial->key);
        trial->lock_options = (redlock_lock_options){0};
        trial->lock_options.wait_ms = REDLOCK_WAIT_FOREVER;
        trial->lock_options.cancel = cancel;
        trial->lock_options.permits = trial->crowd->permits;
        measurement = run_trial(trial);
    } else {
        (void)bench_fail(bench, "out of memory");
    }
    redlock_cancel_free(cancel);
    free(trial);
    return measurement;
}

double measure_busy_keys(struct bench *bench, unsigned keys, int64_t settle_ms, int64_t measure_ms)
{
    struct {
        redlock_lock *held, *awaited;
    } *locks = calloc(keys, sizeof *locks);

    if (locks == NULL) {
        (void)bench_fail(bench, "out of memory");
        return 0;
    }

    redlock_client *owner = new_connected_client(bench), *waiter = new_connected_client(bench);
    redlock_error error = {0};
    /* The owner sends nothing meanwhile. */
    int64_t ttl_ms = settle_ms + measure_ms + BENCH_WAIT_MS;
    redlock_lock_options options = {0};
    struct counters start;
    struct load load;

    options.wait_ms = REDLOCK_WAIT_FOREVER;
    for (unsigned i = 0; i < keys && !bench_is_stopping(bench); i++) {
        char key[BENCH_KEY_SIZE];

        bench_format_key(bench, i, key);
        if (redlock_acquire(owner, key, ttl_ms, NULL, &locks[i].held, &error) != REDLOCK_OK ||
            redlock_start_acquire(waiter, key, ttl_ms, &options, &locks[i].awaited, &error) !=
                REDLOCK_OK)
            (void)bench_fail(bench, "cannot acquire a lock: %s", error.message);
    }
    bench_sleep(bench, settle_ms);
    start = read_counters(bench);
    bench_sleep(bench, measure_ms);
    load = counters_subtract(read_counters(bench), start);
    for (unsigned i = 0; i < keys; i++) {
        if (locks[i].awaited != NULL &&
            redlock_poll_result(locks[i].awaited, NULL) != REDLOCK_PENDING)
            (void)bench_fail(bench, "the wait for busy key %u ended early; use fewer --waiters",
                             i + 1);
        (void)redlock_release(locks[i].awaited, NULL);
        (void)redlock_release(locks[i].held, NULL);
    }
    redlock_client_free(waiter);
    redlock_client_free(owner);
    free(locks);
    return load.commands / load.seconds;
}
