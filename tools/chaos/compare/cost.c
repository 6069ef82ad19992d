/*
 * Each round measures every deployment briefly, so a change in the machine's load affects them all
 * alike. The results are medians over the rounds.
 */
#include "chaos/compare/cost.h"

#include <pthread.h>
#include <redlock.h>
#include <redlock_admin.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/report/document.h"
#include "common/clock.h"
#include "common/stats.h"
#include "common/subprocess.h"
#include "testkit/db/db.h"
#include "testkit/uris.h"

enum {
    TTL_MS = 60000,
    TIMEOUT_MS = 10000,
    SLICE_MS = 60, /* Duration of one measurement. */
    STARTUP_MS = 300,
    MAX_SAMPLES = 4096
};

/* The servers, client and results of one deployment. */
struct subject {
    struct db *db;
    redlock_client *client;
    redlock_lock_options lock_options;
    int64_t latency_ns[COST_MAX_ROUNDS];
    int64_t locks_per_s[COST_MAX_ROUNDS];
    char error[REDLOCK_MESSAGE_LEN]; /* Empty unless something failed. */
};

/* One thread that acquires and releases a key of its own. */
struct worker {
    const struct subject *subject;
    pthread_t thread;
    char key[16];
    int64_t end_ns;
    int64_t locks;
    int rc;
    redlock_error error;
};

static bool fail(struct subject *subject, const char *reason)
{
    (void)snprintf(subject->error, sizeof subject->error, "%s", reason);
    return false;
}

static unsigned get_count(const json_t *object, const char *key)
{
    return (unsigned)json_integer_value(json_object_get(object, key));
}

static bool start_servers(struct subject *subject, const json_t *deployment, const char *server)
{
    const json_t *topology = json_object_get(deployment, "topology");
    unsigned nodes = get_count(topology, "nodes");
    bool durable = strcmp(doc_get_text(topology, "persistence"), "always") == 0;
    struct db_options options = {.kind = DB_PROCESS,
                                 .nodes = nodes + get_count(topology, "replicas"),
                                 .server = server,
                                 .tls = doc_get_flag(deployment, "tls"),
                                 .real_clocks = true};

    subject->db = db_new(&options, subject->error, sizeof subject->error);
    if (subject->db == NULL)
        return false;
    if (db_reset(subject->db, durable ? PERSIST_ALWAYS : PERSIST_NONE) != 0)
        return fail(subject, db_error(subject->db));
    for (unsigned replica = nodes + 1; replica <= options.nodes; replica++)
        if (db_replicate(subject->db, replica, 1) != 0)
            return fail(subject, db_error(subject->db));
    return true;
}

static void connect_client(struct subject *subject, const json_t *deployment)
{
    const json_t *lock = json_object_get(deployment, "lock");
    bool strict = strcmp(doc_get_text(lock, "mode"), "strict") == 0;
    bool tls = doc_get_flag(deployment, "tls");
    unsigned nodes = get_count(json_object_get(deployment, "topology"), "nodes");
    const char *uris[REDLOCK_MAX_NODES];
    redlock_error error = REDLOCK_ERROR_INIT;
    redlock_options options;

    redlock_options_init(&options);
    for (unsigned i = 0; i < nodes; i++)
        uris[i] = tls ? db_tls_uri(subject->db, i + 1) : db_uri(subject->db, i + 1);
    options.ca_file = tls ? db_tls_ca_file(subject->db) : NULL;
    options.max_ttl_ms = strict ? TTL_MS : 0;
    options.replicas = get_count(lock, "wait_replicas");
    options.connect_timeout_ms = TIMEOUT_MS;
    options.node_timeout_ms = TIMEOUT_MS;
    options.replica_timeout_ms = TIMEOUT_MS;
    redlock_lock_options_init(&subject->lock_options);
    subject->lock_options.fence = doc_get_flag(lock, "fencing");

    int rc = uris_new_client(uris, nodes, &options, &subject->client, &error);
    if (rc == REDLOCK_OK && strict)
        rc = redlock_initialize_nodes(subject->client, REDLOCK_ASSUME_NO_LOCKS, NULL, &error);
    if (rc == REDLOCK_OK)
        rc = redlock_wait_ready(subject->client, TIMEOUT_MS, &error);
    if (rc != REDLOCK_OK)
        fail(subject, error.message);
}

static void init_worker(struct worker *worker, const struct subject *subject, unsigned number)
{
    *worker = (struct worker){.subject = subject,
                              .end_ns = clock_now_ns() + clock_ms_to_ns(SLICE_MS),
                              .error = REDLOCK_ERROR_INIT};
    (void)snprintf(worker->key, sizeof worker->key, "cost-%u", number);
}

/* Acquire and release once. Returns false after an error or at the end of the measurement. */
static bool lock_once(struct worker *worker)
{
    const struct subject *subject = worker->subject;
    redlock_lock *lock;

    worker->rc = redlock_acquire(subject->client, worker->key, TTL_MS, &subject->lock_options,
                                 &lock, &worker->error);
    if (worker->rc == REDLOCK_OK)
        worker->rc = redlock_release(lock, &worker->error);
    worker->locks++;
    return worker->rc == REDLOCK_OK && clock_now_ns() < worker->end_ns;
}

static void *lock_repeatedly(void *worker)
{
    while (lock_once(worker))
        continue;
    return NULL;
}

static int64_t find_median(int64_t *values, size_t count)
{
    stats_sort(values, count);
    return stats_percentile(values, count, 0.5);
}

static int64_t measure_latency_ns(struct subject *subject)
{
    int64_t samples[MAX_SAMPLES];
    size_t count = 0;
    struct worker worker;
    bool running;

    init_worker(&worker, subject, 0);
    do {
        int64_t begin_ns = clock_now_ns();

        running = lock_once(&worker);
        samples[count++] = clock_now_ns() - begin_ns;
    } while (running && count < MAX_SAMPLES);
    if (worker.rc != REDLOCK_OK)
        fail(subject, worker.error.message);
    return find_median(samples, count);
}

static int64_t measure_locks_per_s(struct subject *subject)
{
    struct worker workers[COST_THREADS];
    int64_t begin_ns = clock_now_ns(), locks = 0;
    unsigned started;

    for (started = 0; started < COST_THREADS; started++) {
        struct worker *worker = &workers[started];

        init_worker(worker, subject, started);
        if (pthread_create(&worker->thread, NULL, lock_repeatedly, worker) != 0) {
            fail(subject, "cannot start a thread");
            break;
        }
    }
    for (unsigned i = 0; i < started; i++) {
        (void)pthread_join(workers[i].thread, NULL);
        locks += workers[i].locks;
        if (workers[i].rc != REDLOCK_OK)
            fail(subject, workers[i].error.message);
    }
    return locks * clock_ms_to_ns(1000) / (clock_now_ns() - begin_ns);
}

/* Return true if the upper quartile of the values is more than twice the lower one. */
static bool is_noisy(int64_t *values, size_t count)
{
    stats_sort(values, count);
    return stats_percentile(values, count, 0.75) > 2 * stats_percentile(values, count, 0.25);
}

static void add_cost(json_t *deployment, struct subject *subject, unsigned rounds)
{
    json_t *cost = doc_set(deployment, "cost", json_object());
    redlock_stats stats = {.size = sizeof stats};

    if (subject->error[0] != '\0') {
        doc_set(cost, "error", doc_format("%s", subject->error));
        return;
    }
    (void)redlock_stats_get(subject->client, &stats);
    doc_set(cost, "server", doc_format("%s", db_version(subject->db)));
    doc_set(cost, "latency_us", doc_round((double)find_median(subject->latency_ns, rounds) / 1000));
    doc_set(cost, "locks_per_s", json_integer(find_median(subject->locks_per_s, rounds)));
    doc_set(cost, "noisy", json_boolean(is_noisy(subject->latency_ns, rounds)));
    doc_set(cost, "commands_per_lock", doc_round((double)stats.requests / (double)stats.acquired));
}

int64_t cost_estimate_ms(const json_t *deployments, unsigned rounds)
{
    return (int64_t)json_array_size(deployments) * (STARTUP_MS + 2 * SLICE_MS * rounds);
}

void cost_measure(json_t *deployments, const char *server, unsigned rounds)
{
    size_t count = json_array_size(deployments);
    struct subject *subjects = calloc(count, sizeof *subjects);

    if (subjects == NULL)
        abort();
    for (size_t i = 0; i < count; i++)
        if (start_servers(&subjects[i], json_array_get(deployments, i), server))
            connect_client(&subjects[i], json_array_get(deployments, i));

    for (unsigned round = 0; round < rounds; round++) {
        for (size_t i = 0; i < count; i++) {
            struct subject *subject = &subjects[(i + round) % count];

            if (subprocess_interrupted())
                fail(subject, "interrupted");
            if (subject->error[0] == '\0')
                subject->latency_ns[round] = measure_latency_ns(subject);
            if (subject->error[0] == '\0')
                subject->locks_per_s[round] = measure_locks_per_s(subject);
        }
    }

    for (size_t i = 0; i < count; i++) {
        add_cost(json_array_get(deployments, i), &subjects[i], rounds);
        redlock_client_free(subjects[i].client);
        db_free(subjects[i].db);
    }
    free(subjects);
}
