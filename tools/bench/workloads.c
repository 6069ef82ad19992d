#include "bench/workloads.h"

#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>

#include "bench/fleet.h"
#include "bench/measure.h"
#include "bench/results.h"
#include "bench/waiting.h"
#include "common/clock.h"

enum {
    HELD_TTLS = 3,
    METRIC_SIZE = 40,
    SEMAPHORE_PERMITS = 64,
    SEMAPHORE_THREADS = 200,
    PERMIT_HOLD_MS = 10,
    HANDOVER_RTT_MS = 10 /* long enough to outweigh the time that the CPUs take */
};

struct pair {
    struct measurement subject, baseline;
};

/* Measure both sides. Their order alternates, so that neither always meets warmer caches. */
static struct pair measure_pair(struct bench *bench, struct subject subject,
                                struct subject baseline)
{
    struct pair pair;

    if (bench->round % 2 == 0) {
        pair.subject = measure_subject(bench, &subject);
        pair.baseline = measure_subject(bench, &baseline);
    } else {
        pair.baseline = measure_subject(bench, &baseline);
        pair.subject = measure_subject(bench, &subject);
    }
    return pair;
}

/* Add a sample, unless its round was cut short. Thresholds hold only for the default setup.
 * They leave a margin for noise; docs/performance.md names the regressions that they detect. */
static void record_sample(struct bench *bench, struct sample sample)
{
    if (!options_have_thresholds(&bench->options))
        sample.at_least = sample.at_most = sample.limit = 0;
    if (!bench_is_stopping(bench))
        results_add(bench->results, bench->workload, sample);
}

static void record_value(struct bench *bench, const char *metric, double value)
{
    record_sample(bench, (struct sample){.metric = metric, .value = value});
}

static void record_latency(struct bench *bench, struct pair pair, double at_most)
{
    record_sample(bench, (struct sample){"median cycle (us)", pair.subject.p50_us,
                                         pair.baseline.p50_us, .at_most = at_most});
    record_sample(bench, (struct sample){"p99 cycle (us)", pair.subject.p99_us,
                                         .baseline = pair.baseline.p99_us});
}

static void record_throughput(struct bench *bench, struct pair pair, double at_least)
{
    record_sample(bench, (struct sample){"cycles per second", pair.subject.cycles_per_s,
                                         pair.baseline.cycles_per_s, .at_least = at_least});
}

static void record_cpu(struct bench *bench, struct pair pair, double at_most)
{
    record_sample(bench, (struct sample){"CPU per cycle (us)", pair.subject.cpu_us,
                                         pair.baseline.cpu_us, .at_most = at_most});
}

static void record_fairness(struct bench *bench, struct pair pair, double at_least)
{
    record_sample(bench, (struct sample){"fairness (1 is equal)", pair.subject.fairness,
                                         pair.baseline.fairness, .at_least = at_least});
}

static void run_cycle(struct bench *bench)
{
    struct pair pair =
        measure_pair(bench, (struct subject){0}, (struct subject){.raw_sockets = true});

    record_latency(bench, pair, 1.4);
    record_cpu(bench, pair, 1.7);
}

static void run_single_node(struct bench *bench)
{
    struct subject baseline = {.raw_sockets = true, .node = 1};

    record_latency(bench, measure_pair(bench, (struct subject){0}, baseline), 0);
}

static void run_threads(struct bench *bench)
{
    struct subject library = {.threads = bench->options.workers},
                   baseline = {.threads = bench->options.workers, .raw_sockets = true};

    record_throughput(bench, measure_pair(bench, library, baseline), 1.4);
}

static void run_event_loop(struct bench *bench)
{
    struct subject library = {.pipelined = true},
                   baseline = {.pipelined = true, .raw_sockets = true};

    record_throughput(bench, measure_pair(bench, library, baseline), 0.45);
}

/* A fenced cycle has three round trips instead of two, for a ratio of about 1.55. A fourth would
 * exceed the threshold. */
static void run_fenced(struct bench *bench)
{
    struct pair pair = measure_pair(bench, (struct subject){.fenced = true}, (struct subject){0});

    record_latency(bench, pair, 1.9);
}

/* Fencing counters never expire, and the benchmark must leave the user's servers as they were. */
static const char *require_own_servers(struct bench *bench)
{
    return bench->options.uri_count != 0 ? "it would leave fencing counters on your servers" : NULL;
}

/* A lone thread never waits for a handover, so its throughput is the upper bound. */
static void run_contention(struct bench *bench, bool separate_clients)
{
    struct subject workers = {
        .contended = true, .threads = bench->options.workers, .separate_clients = separate_clients};
    struct pair pair = measure_pair(bench, workers, (struct subject){.contended = true});

    record_throughput(bench, pair, 0.5);
    record_value(bench, "p99 cycle (ms)", pair.subject.p99_us / 1e3);
    record_fairness(bench, pair, 0.8);
}

static void run_one_key_threads(struct bench *bench)
{
    run_contention(bench, false);
}

static void run_one_key_clients(struct bench *bench)
{
    run_contention(bench, true);
}

/* Return a crowd of separate clients that is measured for two durations, after as many to settle.
 */
static struct crowd make_crowd(const struct bench *bench, unsigned threads, int64_t hold_ms)
{
    return (struct crowd){.threads = threads,
                          .hold_ms = hold_ms,
                          .settle_ms = 2 * bench->options.duration_ms,
                          .measure_ms = 2 * bench->options.duration_ms};
}

static void run_waiters(struct bench *bench)
{
    const struct {
        unsigned clients;
        double max_commands, min_rate; /* The rate is relative to that of the first crowd. */
    } sizes[] = {{bench->options.workers, 32, 0},
                 {(bench->options.waiters + 9) / 10, 35, 0},
                 {bench->options.waiters, 60, 0.5}};
    double first_rate = 0;

    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        struct crowd crowd = make_crowd(bench, sizes[i].clients, 1);
        struct crowd_measurement result = measure_crowd(bench, &crowd);
        char metric[METRIC_SIZE];

        (void)snprintf(metric, sizeof metric, "commands, %u clients", crowd.threads);
        record_sample(bench,
                      (struct sample){metric, result.commands, .limit = sizes[i].max_commands});
        (void)snprintf(metric, sizeof metric, "cycles/s, %u clients", crowd.threads);
        record_sample(bench, (struct sample){metric, result.cycles_per_s, first_rate,
                                             .at_least = sizes[i].min_rate});
        if (i == 0)
            first_rate = result.cycles_per_s;
    }
}

/* Clients that are served in order wait for one hold of each other client. The threshold allows two
 * more, and the run lasts for two turns of every client. */
static void run_long_holds(struct bench *bench)
{
    unsigned clients = bench->options.workers;
    int64_t hold_ms = (bench->options.duration_ms + 1) / 2;
    struct crowd crowd = {
        .threads = clients, .hold_ms = hold_ms, .measure_ms = 2 * hold_ms * clients};

    record_sample(bench,
                  (struct sample){"longest wait (ms)", measure_crowd(bench, &crowd).longest_wait_ms,
                                  (double)(hold_ms * (clients - 1)), .at_most = 8.5 / 7.5});
}

static void run_busy_keys(struct bench *bench)
{
    int64_t ms = 3 * bench->options.duration_ms;

    record_sample(bench, (struct sample){"commands per second",
                                         measure_busy_keys(bench, bench->options.waiters, ms, ms),
                                         .limit = 30000});
}

/* The holds grow with the limit, so that the possible rate is the same and no CPU is saturated. */
static void run_semaphore(struct bench *bench)
{
    double most_connections = 0;

    for (unsigned permits = 4; permits <= SEMAPHORE_PERMITS; permits *= 4) {
        struct crowd crowd =
            make_crowd(bench, permits + bench->options.workers, PERMIT_HOLD_MS * permits / 4);
        struct crowd_measurement result;
        char metric[METRIC_SIZE];

        crowd.permits = permits;
        result = measure_crowd(bench, &crowd);
        (void)snprintf(metric, sizeof metric, "commands, %u permits", permits);
        record_sample(bench, (struct sample){metric, result.commands, .limit = 38});
        if (result.extra_connections > most_connections)
            most_connections = result.extra_connections;
    }
    record_sample(bench, (struct sample){"extra connections", most_connections, .limit = 1});
}

static void run_semaphore_threads(struct bench *bench)
{
    struct crowd crowd = make_crowd(bench, SEMAPHORE_THREADS, PERMIT_HOLD_MS);
    unsigned nodes = bench->options.nodes;
    double rate;

    crowd.permits = SEMAPHORE_PERMITS;
    crowd.shared_client = true;
    bench->options.nodes = 1;
    rate = measure_crowd(bench, &crowd).cycles_per_s;
    bench->options.nodes = nodes;
    record_sample(bench,
                  (struct sample){"cycles per second", rate,
                                  SEMAPHORE_PERMITS * 1e3 / PERMIT_HOLD_MS, .at_least = 0.5});
}

/* The threshold lies between two round trips and three. */
static void run_handover(struct bench *bench)
{
    int64_t rtt_ms = bench->options.rtt_ms != 0 ? bench->options.rtt_ms : HANDOVER_RTT_MS;

    record_sample(bench, (struct sample){"round trips",
                                         measure_handover(bench, false, false) / (double)rtt_ms,
                                         .limit = 2.5});
}

static const char *require_minority(struct bench *bench)
{
    return bench->options.nodes >= 3 ? NULL : "tolerating a faulty node takes at least three nodes";
}

static void run_fault(struct bench *bench, enum fault fault)
{
    struct subject faulty = {.fault = fault}, healthy = {.fault = FAULT_PROXY_ONLY};

    record_latency(bench, measure_pair(bench, faulty, healthy), 3);
}

static void run_minority_down(struct bench *bench)
{
    run_fault(bench, FAULT_UNREACHABLE);
}

static void run_minority_slow(struct bench *bench)
{
    run_fault(bench, FAULT_SLOW);
}

static void run_minority_slow_raw(struct bench *bench)
{
    struct subject faulty = {.raw_sockets = true, .fault = FAULT_SLOW},
                   healthy = {.raw_sockets = true, .fault = FAULT_PROXY_ONLY};

    record_latency(bench, measure_pair(bench, faulty, healthy), 0);
}

static const char *require_own_cluster(struct bench *bench)
{
    return options_allow_cluster(&bench->options)
               ? NULL
               : "it starts its own cluster, so omit --node and --rtt";
}

static void run_cluster(struct bench *bench)
{
    struct subject cluster = {.node = FIRST_SHARD_NODE, .new_keys = true},
                   standalone = {.node = STANDALONE_NODE, .new_keys = true};
    struct pair pair = measure_pair(bench, cluster, standalone);

    record_latency(bench, pair, 0);
    record_cpu(bench, pair, bench->options.shards <= DEFAULT_SHARDS ? 1.2 : 2);
}

static struct pair measure_against_redsync(struct bench *bench, struct subject library)
{
    struct subject redsync = library;

    redsync.redsync = true;
    return measure_pair(bench, library, redsync);
}

static void run_redsync_cycle(struct bench *bench)
{
    struct pair pair = measure_against_redsync(bench, (struct subject){.new_keys = true});

    record_latency(bench, pair, 0);
    record_cpu(bench, pair, 0);
}

static void run_redsync_threads(struct bench *bench)
{
    struct subject threads = {.threads = bench->options.workers, .new_keys = true};
    struct pair pair = measure_against_redsync(bench, threads);

    record_throughput(bench, pair, 0);
    record_cpu(bench, pair, 0);
}

static void run_redsync_cluster(struct bench *bench)
{
    struct subject threads = {
        .threads = bench->options.workers, .node = FIRST_SHARD_NODE, .new_keys = true};
    struct pair pair = measure_against_redsync(bench, threads);

    record_throughput(bench, pair, 1);
    record_cpu(bench, pair, 0);
}

static void run_redsync_contention(struct bench *bench, bool eager)
{
    struct subject clients = {.threads = bench->options.workers,
                              .contended = true,
                              .separate_clients = true,
                              .eager = eager};
    struct pair pair = measure_against_redsync(bench, clients);

    record_throughput(bench, pair, 0);
    record_sample(bench, (struct sample){"longest cycle (ms)", pair.subject.max_us / 1e3,
                                         .baseline = pair.baseline.max_us / 1e3});
    record_fairness(bench, pair, 0);
}

static void run_redsync_one_key(struct bench *bench)
{
    run_redsync_contention(bench, false);
}

static void run_redsync_eager(struct bench *bench)
{
    run_redsync_contention(bench, true);
}

static void run_redsync_handover(struct bench *bench)
{
    double ms[3]; /* by the number of sides that use redsync; the owner is the first to do so */

    for (unsigned i = 0; i < 3; i++) {
        unsigned sides = (i + bench->round) % 3;

        ms[sides] = measure_handover(bench, sides >= 1, sides == 2);
    }
    record_sample(bench, (struct sample){"mean handover (ms)", ms[0], .baseline = ms[2]});
    record_sample(bench, (struct sample){"from redsync (ms)", ms[1], .baseline = ms[2]});
}

static double heap_bytes(void)
{
    struct mallinfo2 heap = mallinfo2();

    return (double)(heap.uordblks + heap.hblkhd);
}

/* Acquire the configured number of renewed locks. Return the number that were acquired. */
static unsigned acquire_locks(struct bench *bench, redlock_client *client, redlock_lock **locks)
{
    redlock_error error = {0};
    redlock_lock_options options = {0};
    unsigned count = 0;

    options.renew = 1;
    while (count < bench->options.locks && !bench_is_stopping(bench)) {
        char key[BENCH_KEY_SIZE];

        bench_format_key(bench, count, key);
        if (redlock_acquire(client, key, bench->options.ttl_ms, &options, &locks[count], &error) ==
            REDLOCK_OK)
            count++;
        else
            (void)bench_fail(bench, "cannot acquire lock %u: %s", count + 1, error.message);
    }
    return count;
}

/* Let the client renew its locks for HELD_TTLS. Return the CPU usage in percent of one core. */
static double hold_locks(const struct bench *bench)
{
    int64_t duration_ms = HELD_TTLS * bench->options.ttl_ms, start_cpu_ns = bench_cpu_ns();

    bench_sleep(bench, duration_ms);
    return 100.0 * (double)(bench_cpu_ns() - start_cpu_ns) / (double)clock_ms_to_ns(duration_ms);
}

static void run_renewal(struct bench *bench)
{
    redlock_options options = bench_client_options();
    redlock_lock **locks = calloc(bench->options.locks, sizeof *locks);

    if (locks == NULL) {
        (void)bench_fail(bench, "out of memory");
        return;
    }

    redlock_client *client = bench_new_client(bench, bench->db, &options);
    double heap_before = heap_bytes();
    unsigned count = acquire_locks(bench, client, locks), kept = 0;

    record_value(bench, "memory per lock (bytes)",
                 (heap_bytes() - heap_before) / bench->options.locks);
    record_value(bench, "CPU (% of one core)", hold_locks(bench));
    for (unsigned i = 0; i < count; i++)
        kept += redlock_release(locks[i], NULL) == REDLOCK_OK;
    /* Unlike a ratio of speeds, this threshold holds for any number of nodes. */
    if (!bench_is_stopping(bench))
        results_add(bench->results, bench->workload,
                    (struct sample){"locks kept", kept, count, .at_least = 1});
    redlock_client_free(client);
    free(locks);
}

const struct workload workloads[] = {
    {"cycle", "one thread, against raw sockets", .run_round = run_cycle},
    {"single-node", "one thread, against a plain lock on the first node",
     .run_round = run_single_node},
    {"threads", "threads that share a client, against sockets per thread",
     .run_round = run_threads},
    {"event-loop", "the asynchronous API, against pipelined raw sockets",
     .run_round = run_event_loop},
    {"fenced", "locks with fencing tokens, against locks without", .run_round = run_fenced,
     .prepare = require_own_servers},
    {"one-key-threads", "threads that compete for a key, against one thread",
     .run_round = run_one_key_threads},
    {"one-key-clients", "clients that compete for a key, against one client",
     .run_round = run_one_key_clients},
    {"waiters", "up to 1000 clients that compete for a key, against 16", .run_round = run_waiters,
     .single_round = true},
    {"long-holds", "clients that hold a key for 500 ms, against strict order",
     .run_round = run_long_holds, .single_round = true},
    {"busy-keys", "one client that waits for 1000 keys", .run_round = run_busy_keys,
     .single_round = true},
    {"semaphore", "clients that compete for 4 to 64 permits", .run_round = run_semaphore,
     .single_round = true},
    {"semaphore-threads", "200 threads and 64 permits on one node, against the ideal",
     .run_round = run_semaphore_threads, .single_round = true},
    {"handover", "from a release to the first waiter's acquire", .run_round = run_handover,
     .default_rtt_ms = HANDOVER_RTT_MS, .single_round = true},
    {"minority-down", "a minority is unreachable, against no fault", .run_round = run_minority_down,
     .prepare = require_minority},
    {"minority-slow", "a minority replies after 100 ms, against no fault",
     .run_round = run_minority_slow, .prepare = require_minority},
    {"minority-slow-raw", "the same for raw sockets, to show what the fault itself costs",
     .run_round = run_minority_slow_raw, .prepare = require_minority},
    {"cluster", "one thread on a cluster, against a standalone server", .run_round = run_cluster,
     .prepare = require_own_cluster, .needs_cluster = true},
    {"renewal", "many locks that are renewed for three TTLs", .run_round = run_renewal,
     .single_round = true},
    {"fleet", "the load of 1000 clients that hold a lock, or are idle", .run_round = fleet_run,
     .prepare = require_own_cluster, .single_round = true},
    {"redsync-cycle", "one thread, against redsync", .run_round = run_redsync_cycle,
     .needs_redsync = true},
    {"redsync-threads", "threads that share a client, against goroutines",
     .run_round = run_redsync_threads, .needs_redsync = true},
    {"redsync-cluster", "the same on a cluster", .run_round = run_redsync_cluster,
     .prepare = require_own_cluster, .needs_redsync = true, .needs_cluster = true},
    {"redsync-one-key", "clients that compete for a key, against redsync",
     .run_round = run_redsync_one_key, .needs_redsync = true},
    {"redsync-eager", "the same, but redsync retries after 1 to 10 ms",
     .run_round = run_redsync_eager, .needs_redsync = true},
    {"redsync-handover", "from a release to a waiter's acquire, against redsync",
     .run_round = run_redsync_handover, .needs_redsync = true},
    {0},
};
