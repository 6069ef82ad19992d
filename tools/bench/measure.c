#include "bench/measure.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "bench/baseline.h"
#include "common/clock.h"
#include "common/stats.h"
#include "testkit/db/db.h"

enum {
    MAX_SAMPLES = 1 << 22, /* later cycles count for the throughput, but not for percentiles */
    WARM_UP_CYCLES = 3,
    INFO_TIMEOUT_MS = 5000,
    SLOW_REPLY_MS = 100,
    CONTENDED_WAIT_MS = 30000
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
    const char *uris[REDLOCK_MAX_NODES];
    redlock_options client_options;
    redlock_lock_options lock_options;
    struct proxy *proxy;
    char proxy_uris[REDLOCK_MAX_NODES][BENCH_URI_SIZE];
    unsigned worker_count;
    struct worker workers[MAX_WORKERS];
    int64_t end_ns;
    atomic_size_t cycles;
    int64_t samples_ns[MAX_SAMPLES];
};

static bool run_cycle(const struct worker *worker)
{
    /* The message buffer is large, so it is not initialized for every cycle. */
    static _Thread_local redlock_error error = REDLOCK_ERROR_INIT;
    const struct trial *trial = worker->trial;
    struct bench *bench = trial->bench;
    redlock_lock *lock;

    if (worker->baseline != NULL)
        return baseline_acquire(worker->baseline) && baseline_release(worker->baseline);
    if (redlock_acquire(worker->client, worker->key, bench->options.ttl_ms, &trial->lock_options,
                        &lock, &error) != REDLOCK_OK)
        return bench_fail(bench, "cannot acquire a lock: %s", error.message);
    if (trial->subject->contended)
        clock_sleep_ns(CLOCK_NS_PER_MS);
    if (redlock_release(lock, &error) != REDLOCK_OK)
        return bench_fail(bench, "cannot release a lock: %s", error.message);
    return true;
}

static void *run_worker(void *context)
{
    struct worker *worker = context;
    struct trial *trial = worker->trial;
    int64_t start_ns = clock_now_ns();

    while (!bench_is_stopping(trial->bench) && run_cycle(worker)) {
        int64_t now_ns = clock_now_ns();
        size_t index = trial->cycles++;

        if (index < MAX_SAMPLES)
            trial->samples_ns[index] = now_ns - start_ns;
        worker->cycles++;
        if (now_ns >= trial->end_ns)
            break;
        start_ns = now_ns;
    }
    return NULL;
}

/* Route every node through the proxy, and apply the subject's fault to a minority. */
static bool start_proxy(struct trial *trial)
{
    struct bench *bench = trial->bench;
    unsigned minority = (bench->options.nodes - 1) / 2;

    trial->proxy = proxy_start(bench->id, NULL, NULL);
    for (unsigned i = 0; i < bench->options.nodes; i++) {
        struct link *link = bench_link(bench, bench->db, i, trial->proxy, trial->proxy_uris[i]);

        if (link == NULL)
            return false;
        trial->uris[i] = trial->proxy_uris[i];
        if (i < minority && trial->subject->fault == FAULT_UNREACHABLE)
            link_refuse(link, true);
        if (i < minority && trial->subject->fault == FAULT_SLOW)
            link_delay(link, REPLIES, (struct delay){.base_ns = SLOW_REPLY_MS * CLOCK_NS_PER_MS});
    }
    return true;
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
        worker->baseline = baseline_new(bench, subject->one_node ? 1 : bench->options.nodes, i,
                                        keys_per_worker(trial));
    else if (owns_client(trial, i))
        worker->client = bench_new_client(bench, trial->uris, &trial->client_options);
    else
        worker->client = trial->workers[0].client;
    for (int cycle = 0; cycle < WARM_UP_CYCLES && !bench_is_stopping(bench); cycle++)
        (void)run_cycle(worker);
}

static void prepare_trial(struct trial *trial)
{
    const struct subject *subject = trial->subject;

    trial->worker_count = subject->threads != 0 ? subject->threads : 1;
    memcpy(trial->uris, trial->bench->uris, sizeof trial->uris);
    trial->client_options = bench_client_options();
    trial->client_options.max_ttl_ms = subject->strict ? trial->bench->options.max_ttl_ms : 0;
    redlock_lock_options_init(&trial->lock_options);
    trial->lock_options.fence = subject->fenced;
    trial->lock_options.wait_ms = subject->contended ? CONTENDED_WAIT_MS : 0;
    if (subject->fault != FAULT_NONE && !start_proxy(trial))
        return;
    for (unsigned i = 0; i < trial->worker_count && !bench_is_stopping(trial->bench); i++)
        prepare_worker(trial, i);
}

static void run_workers(struct trial *trial)
{
    unsigned started = 0;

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
}

/* Return the number of commands that all nodes have run, including those inside scripts. */
static double count_server_commands(struct bench *bench)
{
    static const char field[] = "total_commands_processed:";
    double total = 0;

    for (unsigned node = 1; node <= bench->options.nodes; node++) {
        redisContext *connection = db_connect(bench->db, node, INFO_TIMEOUT_MS);
        redisReply *reply = connection != NULL ? redisCommand(connection, "INFO stats") : NULL;
        const char *line = reply != NULL && reply->str != NULL ? strstr(reply->str, field) : NULL;

        if (line != NULL)
            total += strtod(line + strlen(field), NULL);
        else
            (void)bench_fail(bench, "cannot read INFO stats from %s", db_address(bench->db, node));
        freeReplyObject(reply);
        redisFree(connection);
    }
    return total;
}

static struct measurement summarize_trial(struct trial *trial, int64_t elapsed_ns, int64_t cpu_ns)
{
    size_t samples = trial->cycles < MAX_SAMPLES ? trial->cycles : MAX_SAMPLES;
    double cycles = (double)trial->cycles * keys_per_worker(trial);
    size_t shares[MAX_WORKERS];

    for (unsigned i = 0; i < MAX_WORKERS; i++)
        shares[i] = trial->workers[i].cycles;
    stats_sort(trial->samples_ns, samples);
    return (struct measurement){
        .cycles_per_s = cycles * 1e9 / (double)elapsed_ns,
        .cpu_us = (double)cpu_ns / 1e3 / cycles,
        .p50_us = (double)stats_percentile(trial->samples_ns, samples, 0.5) / 1e3,
        .p99_us = (double)stats_percentile(trial->samples_ns, samples, 0.99) / 1e3,
        .fairness = stats_jain(shares, trial->worker_count)};
}

static void free_trial(struct trial *trial)
{
    for (unsigned i = 0; i < trial->worker_count; i++) {
        baseline_free(trial->workers[i].baseline);
        if (owns_client(trial, i))
            redlock_client_free(trial->workers[i].client);
    }
    if (trial->proxy != NULL)
        proxy_stop(trial->proxy);
    free(trial);
}

struct measurement measure_subject(struct bench *bench, const struct subject *subject)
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
    prepare_trial(trial);

    double commands = subject->count_commands ? count_server_commands(bench) : 0;
    int64_t start_ns = clock_now_ns(), start_cpu_ns = clock_read_ns(CLOCK_PROCESS_CPUTIME_ID);

    trial->end_ns = start_ns + clock_ms_to_ns(bench->options.duration_ms);
    run_workers(trial);
    if (!bench_is_stopping(bench))
        measurement = summarize_trial(trial, clock_now_ns() - start_ns,
                                      clock_read_ns(CLOCK_PROCESS_CPUTIME_ID) - start_cpu_ns);
    if (subject->count_commands)
        measurement.commands = (count_server_commands(bench) - commands) / (double)trial->cycles;
    free_trial(trial);
    return measurement;
}
