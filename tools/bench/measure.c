#include "bench/measure.h"

#include <pthread.h>
#include <stdlib.h>

#include "bench/baseline.h"
#include "bench/network.h"
#include "bench/redsync.h"
#include "common/clock.h"
#include "common/stats.h"
#include "testkit/db/db.h"

enum {
    MAX_SAMPLES = 1 << 22, /* later cycles count for the throughput, but not for percentiles */
    WARM_UP_CYCLES = 3,
    SLOW_REPLY_MS = 100
};

struct worker {
    struct trial *trial;
    pthread_t thread;
    redlock_client *client;
    struct baseline *baseline;
    char key[BENCH_KEY_SIZE];
    size_t cycles;
};

struct trial {
    struct bench *bench;
    const struct subject *subject;
    struct db *db; /* owned if there is a proxy */
    redlock_options client_options;
    redlock_lock_options lock_options;
    struct proxy *proxy;
    unsigned worker_count;
    struct worker workers[MAX_WORKERS];
    int64_t end_ns;
    atomic_size_t cycles, late_cycles; /* all cycles, and those that ended after end_ns */
    atomic_uint next_key;
    int64_t samples_ns[MAX_SAMPLES];
};

static bool run_cycle(struct worker *worker)
{
    /* The message buffer is large, so it is not initialized for every cycle. */
    static _Thread_local redlock_error error = {0};
    struct trial *trial = worker->trial;
    struct bench *bench = trial->bench;
    redlock_lock *lock;

    if (worker->baseline != NULL)
        return baseline_acquire(worker->baseline) && baseline_release(worker->baseline);
    if (trial->subject->new_keys)
        bench_format_key(bench, trial->next_key++, worker->key);
    if (redlock_acquire(worker->client, worker->key, bench->options.ttl_ms, &trial->lock_options,
                        &lock, &error) != REDLOCK_OK)
        return bench_fail(bench, "cannot acquire a lock: %s", error.message);
    if (trial->subject->contended)
        clock_sleep_ns(CLOCK_NS_PER_MS);
    if (redlock_release(lock, &error) != REDLOCK_OK)
        return bench_fail(bench, "cannot release a lock: %s", error.message);
    return true;
}

static void record_cycle(struct worker *worker, int64_t start_ns, int64_t end_ns)
{
    struct trial *trial = worker->trial;
    size_t index = trial->cycles++;

    if (index < MAX_SAMPLES)
        trial->samples_ns[index] = end_ns - start_ns;
    if (end_ns > trial->end_ns)
        trial->late_cycles++;
    worker->cycles++;
}

static void *run_worker(void *context)
{
    struct worker *worker = context;
    struct trial *trial = worker->trial;
    int64_t start_ns = clock_now_ns();

    while (!bench_is_stopping(trial->bench) && run_cycle(worker)) {
        int64_t now_ns = clock_now_ns();

        record_cycle(worker, start_ns, now_ns);
        if (now_ns >= trial->end_ns)
            break;
        start_ns = now_ns;
    }
    return NULL;
}

/* Route every node through the proxy, and apply the subject's fault to a minority. */
static void start_proxy(struct trial *trial)
{
    struct bench *bench = trial->bench;
    struct delay slow = {.base_ns = SLOW_REPLY_MS * CLOCK_NS_PER_MS};
    struct link *links[REDLOCK_MAX_NODES];
    int ports[REDLOCK_MAX_NODES];

    trial->proxy = proxy_start(bench->id, NULL, NULL);
    trial->db = network_link(bench, bench->db, trial->proxy, links, ports)
                    ? network_open(bench, bench->db, ports)
                    : NULL;
    for (unsigned i = 0; trial->db != NULL && i < (bench->options.nodes - 1) / 2; i++) {
        if (trial->subject->fault == FAULT_UNREACHABLE)
            link_refuse(links[i], true);
        if (trial->subject->fault == FAULT_SLOW)
            link_delay(links[i], REPLIES, slow);
    }
}

static unsigned keys_per_worker(const struct trial *trial)
{
    return trial->subject->pipelined ? trial->bench->options.workers : 1;
}

static bool owns_client(const struct trial *trial, unsigned i)
{
    return i == 0 || trial->subject->separate_clients;
}

/* Connect worker `i`, and run a few cycles that are not measured. */
static void prepare_worker(struct trial *trial, unsigned i)
{
    struct worker *worker = &trial->workers[i];
    const struct subject *subject = trial->subject;
    struct bench *bench = trial->bench;

    worker->trial = trial;
    bench_format_key(bench, subject->contended ? 0 : i, worker->key);
    if (subject->raw_sockets)
        worker->baseline =
            baseline_new(bench, trial->db, bench->options.nodes, i, keys_per_worker(trial));
    else if (owns_client(trial, i))
        worker->client = bench_new_client(bench, trial->db, &trial->client_options);
    else
        worker->client = trial->workers[0].client;
    for (int cycle = 0; cycle < WARM_UP_CYCLES && !bench_is_stopping(bench); cycle++)
        (void)run_cycle(worker);
}

static void prepare_trial(struct trial *trial)
{
    const struct subject *subject = trial->subject;

    trial->client_options = bench_client_options();
    trial->lock_options = (redlock_lock_options){0};
    trial->lock_options.fence = subject->fenced;
    trial->lock_options.wait_ms = subject->contended ? BENCH_WAIT_MS : 0;
    if (subject->fault != FAULT_NONE)
        start_proxy(trial);
    for (unsigned i = 0; i < trial->worker_count && !bench_is_stopping(trial->bench); i++)
        prepare_worker(trial, i);
}

/* Run the workers for the configured duration. Return the CPU time that this took. */
static int64_t run_workers(struct trial *trial)
{
    int64_t start_cpu_ns = bench_cpu_ns();
    unsigned started = 0;

    trial->end_ns = clock_now_ns() + clock_ms_to_ns(trial->bench->options.duration_ms);
    while (started < trial->worker_count && !bench_is_stopping(trial->bench)) {
        struct worker *worker = &trial->workers[started];

        if (pthread_create(&worker->thread, NULL, run_worker, worker) == 0)
            started++;
        else
            (void)bench_fail(trial->bench, "cannot start thread %u; use fewer --workers",
                             started + 1);
    }
    for (unsigned i = 0; i < started; i++)
        (void)pthread_join(trial->workers[i].thread, NULL);
    return bench_cpu_ns() - start_cpu_ns;
}

/* Run the workload in the redsync process and record its cycles. Return its CPU time. */
static int64_t run_redsync(struct trial *trial)
{
    const struct subject *subject = trial->subject;
    const char *contended = subject->eager ? "eager" : "contended";
    struct redsync redsync = redsync_start(trial->bench);
    int64_t cpu_ns;

    trial->end_ns = clock_ms_to_ns(trial->bench->options.duration_ms);
    redsync_send(&redsync, "measure %s %u %" PRId64 "\n", subject->contended ? contended : "free",
                 trial->worker_count, trial->end_ns);
    cpu_ns = redsync_read(&redsync);
    for (unsigned i = 0; i < trial->worker_count; i++) {
        int64_t start_ns = 0;

        trial->workers[i].trial = trial;
        for (int64_t left = redsync_read(&redsync); left > 0; left--) {
            int64_t end_ns = redsync_read(&redsync);

            record_cycle(&trial->workers[i], start_ns, end_ns);
            start_ns = end_ns;
        }
    }
    redsync_stop(&redsync);
    return cpu_ns;
}

static struct measurement summarize_trial(struct trial *trial, int64_t cpu_ns)
{
    size_t samples = trial->cycles < MAX_SAMPLES ? trial->cycles : MAX_SAMPLES;
    double cycles = (double)trial->cycles * keys_per_worker(trial);
    /* Waiters can take long to finish their last cycle, so that time does not count. */
    double timely = (double)(trial->cycles - trial->late_cycles) * keys_per_worker(trial);
    size_t shares[MAX_WORKERS];

    for (unsigned i = 0; i < MAX_WORKERS; i++)
        shares[i] = trial->workers[i].cycles;
    stats_sort(trial->samples_ns, samples);
    return (struct measurement){
        .cycles_per_s = timely * 1e3 / (double)trial->bench->options.duration_ms,
        .cpu_us = (double)cpu_ns / 1e3 / cycles,
        .p50_us = (double)stats_percentile(trial->samples_ns, samples, 0.5) / 1e3,
        .p99_us = (double)stats_percentile(trial->samples_ns, samples, 0.99) / 1e3,
        .max_us = (double)stats_percentile(trial->samples_ns, samples, 1) / 1e3,
        .fairness = stats_jain(shares, trial->worker_count)};
}

static void free_trial(struct trial *trial)
{
    for (unsigned i = 0; i < trial->worker_count; i++) {
        baseline_free(trial->workers[i].baseline);
        if (owns_client(trial, i))
            redlock_client_free(trial->workers[i].client);
    }
    if (trial->db != trial->bench->db)
        db_free(trial->db);
    proxy_stop(trial->proxy);
    free(trial);
}

static struct measurement measure_on_all_nodes(struct bench *bench, const struct subject *subject)
{
    struct measurement measurement = {0};

    if (subject->pipelined && !subject->raw_sockets)
        return (struct measurement){.cycles_per_s = measure_event_loop(bench)};

    struct trial *trial = calloc(1, sizeof *trial);

    if (trial == NULL) {
        (void)bench_fail(bench, "out of memory");
        return measurement;
    }
    trial->bench = bench;
    trial->subject = subject;
    trial->db = bench->db;
    trial->worker_count = subject->threads != 0 ? subject->threads : 1;
    bench->id++; /* The previous trial may have left keys on a minority of the nodes. */
    if (!subject->redsync)
        prepare_trial(trial);

    int64_t cpu_ns = subject->redsync ? run_redsync(trial) : run_workers(trial);

    if (!bench_is_stopping(bench))
        measurement = summarize_trial(trial, cpu_ns);
    free_trial(trial);
    return measurement;
}

struct measurement measure_subject(struct bench *bench, const struct subject *subject)
{
    if (subject->node == 0)
        return measure_on_all_nodes(bench, subject);

    char message[REDLOCK_MESSAGE_LEN];
    struct db *all = bench->db;
    unsigned count = bench->options.nodes;
    const char *uri = db_uri(all, subject->node);
    struct db_options one = {.kind = DB_EXTERNAL, .uris = &uri, .nodes = 1};
    struct measurement measurement = {0};

    bench->db = db_new(&one, message, sizeof message);
    bench->options.nodes = 1;
    if (bench->db != NULL)
        measurement = measure_on_all_nodes(bench, subject);
    else
        (void)bench_fail(bench, "%s", message);
    db_free(bench->db);
    bench->db = all;
    bench->options.nodes = count;
    return measurement;
}
