#include "bench/fleet.h"

#include <stdio.h>

#include "bench/counters.h"
#include "bench/results.h"
#include "testkit/db/db.h"

enum {
    SCALED_CLIENTS = 1000,
    FLEETS = 3,
    SENTINELS = 3,
    HOLD_SETTLE_MS = 500, /* puts the ends of the measurement between two health samples */
    IDLE_SETTLE_MS = 5000,
    MEASURED_DURATIONS = 10, /* by default one TTL, which has a whole number of renewals */
    GOSSIP_PERIOD_MS = 24 * 3600 * 1000,
    TEXT_SIZE = 128
};

/* The --workers clients of one deployment. */
struct fleet {
    const char *name;
    struct db *db;
    unsigned servers;
    char uri[TEXT_SIZE]; /* empty if each server is a node */
    redlock_client *clients[MAX_WORKERS];
    redlock_lock *locks[MAX_WORKERS];
};

/* Server 1 is the primary. The counters cannot tell the Sentinels' own commands from those of the
 * clients, so the Sentinels are told to send none. A cluster gossips on a bus that is not counted.
 */
static void start_sentinels(struct bench *bench, struct fleet *fleet)
{
    struct db_sentinels group = {
        .first = 2, .count = SENTINELS, .primary = 1, .down_after_ms = GOSSIP_PERIOD_MS};
    struct db *db = fleet->db = bench_start_servers(bench, fleet->servers);
    int rc;

    if (db == NULL)
        return;
    rc = db_start_sentinels(db, &group);
    for (unsigned node = group.first; node <= fleet->servers && rc == 0; node++)
        rc = db_execute(db, node, "SENTINEL DEBUG PING-PERIOD %d INFO-PERIOD %d PUBLISH-PERIOD %d",
                        GOSSIP_PERIOD_MS, GOSSIP_PERIOD_MS, GOSSIP_PERIOD_MS);
    if (rc != 0)
        (void)bench_fail(bench, "%s", db_error(db));
    (void)snprintf(fleet->uri, sizeof fleet->uri,
                   "redis+sentinel://%s/" DB_SERVICE "?addr=%s&addr=%s", db_address(db, 2),
                   db_address(db, 3), db_address(db, 4));
}

static void start_cluster(struct bench *bench, struct fleet *fleet)
{
    fleet->db = bench_start_cluster(bench, 1);
    if (fleet->db != NULL)
        (void)snprintf(fleet->uri, sizeof fleet->uri, "%s", db_uri(fleet->db, 1));
}

static void connect_clients(struct bench *bench, struct fleet *fleet)
{
    redlock_options options = bench_client_options();
    redlock_error error = {0};

    for (unsigned i = 0; i < bench->options.workers && !bench_is_stopping(bench); i++) {
        if (fleet->uri[0] == '\0')
            fleet->clients[i] = bench_new_client(bench, fleet->db, &options);
        else if (redlock_client_new(fleet->uri, &options, &fleet->clients[i], &error) != REDLOCK_OK)
            (void)bench_fail(bench, "%s", error.message);
        if (fleet->clients[i] != NULL &&
            redlock_wait_ready(fleet->clients[i], options.connect_timeout_ms, &error) != REDLOCK_OK)
            (void)bench_fail(bench, "%s", error.message);
    }
}

static void acquire_locks(struct bench *bench, struct fleet *fleet)
{
    redlock_error error = {0};
    redlock_lock_options options = {0};

    options.renew = 1;
    for (unsigned i = 0; i < bench->options.workers && !bench_is_stopping(bench); i++) {
        char key[BENCH_KEY_SIZE];

        bench_format_key(bench, i, key);
        if (redlock_acquire(fleet->clients[i], key, bench->options.ttl_ms, &options,
                            &fleet->locks[i], &error) != REDLOCK_OK)
            (void)bench_fail(bench, "cannot acquire a lock: %s", error.message);
    }
}

static void release_locks(struct bench *bench, struct fleet *fleet)
{
    redlock_error error = {0};

    for (unsigned i = 0; i < bench->options.workers && fleet->locks[i] != NULL; i++)
        if (redlock_release(fleet->locks[i], &error) != REDLOCK_OK)
            (void)bench_fail(bench, "cannot release a lock: %s", error.message);
}

static void record_rate(struct bench *bench, const struct fleet *fleet, bool idle, const char *unit,
                        double rate)
{
    char metric[TEXT_SIZE];

    (void)snprintf(metric, sizeof metric, "%s: %s, %s", idle ? "idle" : "holding", fleet->name,
                   unit);
    if (!bench_is_stopping(bench))
        results_add(bench->results, bench->workload,
                    (struct sample){metric, rate * SCALED_CLIENTS / bench->options.workers,
                                    .must_be_zero = idle});
}

static void measure_fleets(struct bench *bench, const struct fleet *fleets, bool idle)
{
    struct counters start[FLEETS];

    bench_sleep(bench, idle ? IDLE_SETTLE_MS : HOLD_SETTLE_MS);
    if (bench_is_stopping(bench))
        return;
    for (unsigned i = 0; i < FLEETS; i++)
        start[i] = counters_read(bench, fleets[i].db, fleets[i].servers);
    bench_sleep(bench, MEASURED_DURATIONS * bench->options.duration_ms);
    for (unsigned i = 0; i < FLEETS; i++) {
        struct load load =
            counters_subtract(counters_read(bench, fleets[i].db, fleets[i].servers), start[i]);

        record_rate(bench, &fleets[i], idle, "cmd/s", load.commands / load.seconds);
        record_rate(bench, &fleets[i], idle, "B/s", load.bytes / load.seconds);
    }
}

void fleet_run(struct bench *bench)
{
    struct fleet fleets[FLEETS] = {{"nodes", bench->db, .servers = bench->options.nodes},
                                   {"Sentinel", .servers = 1 + SENTINELS},
                                   {"cluster", .servers = bench->options.shards}};

    start_sentinels(bench, &fleets[1]);
    start_cluster(bench, &fleets[2]);
    for (unsigned i = 0; i < FLEETS; i++)
        connect_clients(bench, &fleets[i]);
    for (unsigned i = 0; i < FLEETS; i++)
        acquire_locks(bench, &fleets[i]);
    measure_fleets(bench, fleets, false);
    for (unsigned i = 0; i < FLEETS; i++)
        release_locks(bench, &fleets[i]);
    measure_fleets(bench, fleets, true);
    for (unsigned i = 0; i < FLEETS; i++)
        for (unsigned k = 0; k < bench->options.workers; k++)
            redlock_client_free(fleets[i].clients[k]);
    db_free(fleets[1].db);
    db_free(fleets[2].db);
}
