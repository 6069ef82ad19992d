/* Sets up and tears down a run. steps.c does everything in between. */
#include "chaos/run/run.h"

#include <err.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <sysexits.h>
#include <unistd.h>

#include "chaos/history/observer.h"
#include "chaos/nemesis/nemesis.h"
#include "chaos/run/internal.h"
#include "chaos/workload/worker.h"
#include "common/rng.h"
#include "redlock.h"
#include "testkit/uris.h"

enum {
    SETUP_TIMEOUT_MS = 10000,
    ROUND_TRIP_SAMPLES = 3,
    SENTINEL_DOWN_AFTER_MS = 3000
};

const char *runtime_name(enum db_kind kind)
{
    if (kind == DB_EXTERNAL)
        return "external";
    return kind == DB_DOCKER ? "docker" : "process";
}

/* Create a client that bypasses the proxy. Returns the result of redlock_client_new(). */
static int connect_client(const struct db *db, unsigned nodes, int64_t max_ttl_ms,
                          redlock_client **client, redlock_error *error)
{
    const char *uris[SCENARIO_MAX_NODES];
    redlock_options options = {0};

    for (unsigned i = 0; i < nodes; i++)
        uris[i] = db_uri(db, i + 1);
    options.max_ttl_ms = max_ttl_ms;
    options.connect_timeout_ms = options.node_timeout_ms = SETUP_TIMEOUT_MS;
    return uris_new_client(uris, nodes, &options, client, error);
}

bool run_skip_quarantine(struct db *db, unsigned nodes)
{
    for (unsigned node = 1; node <= nodes; node++) {
        if (db_skip_quarantine(db, node) != 0) {
            warnx("%s", db_error(db));
            return false;
        }
    }
    return true;
}

/* Wait until a quorum can vote. Nodes that no strict client has used are quarantined first. */
static int await_quorum(const struct run *run, redlock_client *client, redlock_error *error)
{
    int64_t begin_ns = history_now(), timeout_ms = run->scenario->quarantine_ms + SETUP_TIMEOUT_MS;
    int rc;

    do
        rc = redlock_wait_ready(client, RUN_POLL_MS, error);
    while (rc == REDLOCK_TIMED_OUT && !*run->options->interrupted &&
           elapsed_ms(begin_ns) < timeout_ms);
    return rc;
}

/* Check that the user's nodes grant a lock. Returns false after printing an error. */
static bool check_external_nodes(const struct run *run)
{
    redlock_error error = {0};
    redlock_client *client = NULL;
    redlock_lock *lock;
    int rc =
        connect_client(run->db, run->scenario->nodes, run->scenario->max_ttl_ms, &client, &error);

    if (rc == REDLOCK_OK)
        rc = await_quorum(run, client, &error);
    if (rc == REDLOCK_OK)
        rc = redlock_acquire(client, run->key_prefix, run->scenario->ttl_ms, NULL, &lock, &error);
    if (rc == REDLOCK_OK)
        rc = redlock_release(lock, &error);
    redlock_client_free(client);

    if (rc != REDLOCK_OK && !*run->options->interrupted)
        warnx("cannot lock %s before any fault: %s", run->key_prefix, error.message);
    return rc == REDLOCK_OK;
}

/* Choose a prefix that ignores the seed, because concurrent runs must not share keys. */
static void choose_key_prefix(struct run *run)
{
    struct rng rng = {(uint64_t)clock_read_ns(CLOCK_REALTIME) ^ (uint64_t)getpid() << 40};

    (void)snprintf(run->key_prefix, sizeof run->key_prefix, "redlock-chaos:%012" PRIx64 ":",
                   rng_next(&rng) >> 16);
}

static bool prepare_servers(struct run *run)
{
    const struct scenario *scenario = run->scenario;
    struct db_sentinels sentinels = {.first = run_first_sentinel(run),
                                     .count = scenario->sentinels,
                                     .primary = 1,
                                     .replicas = scenario->replicas,
                                     .down_after_ms = SENTINEL_DOWN_AFTER_MS};
    int rc = db_reset_first(run->db, scenario_count_servers(scenario), scenario->persistence);

    for (unsigned replica = 1; rc == 0 && replica <= scenario->replicas; replica++)
        rc = db_replicate(run->db, 1 + replica, 1);
    if (rc == 0 && scenario->sentinels > 0)
        rc = db_start_sentinels(run->db, &sentinels);
    if (rc != 0) {
        if (!*run->options->interrupted)
            warnx("%s: %s", scenario->name, db_error(run->db));
        return false;
    }
    if (db_kind(run->db) != DB_EXTERNAL)
        return !scenario->strict || run_skip_quarantine(run->db, scenario->nodes);
    choose_key_prefix(run);
    return run->options->client != NULL || check_external_nodes(run);
}

/* Return a node's mean round trip, or 0 if it does not reply within the node timeout. */
static int64_t measure_round_trip_ms(const struct run *run, unsigned node)
{
    redisContext *redis = db_connect(run->db, node, (int)run->scenario->node_timeout_ms);
    int64_t begin_ns = history_now(), round_trip_ms = 0;

    if (redis == NULL)
        return 0;
    /* The command has a key, because a proxy may answer a PING itself. */
    for (int i = 0; i < ROUND_TRIP_SAMPLES; i++)
        freeReplyObject(redisCommand(redis, "PTTL %s", run->key_prefix));
    if (redis->err == 0)
        round_trip_ms = elapsed_ms(begin_ns) / ROUND_TRIP_SAMPLES;
    redisFree(redis);
    return round_trip_ms;
}

/* Allow for the most distant of the user's nodes, because a fault can make the quorum need it. The
 * harness's own servers are on this machine. */
static void choose_probe_interval(struct run *run)
{
    int64_t longest_ms = 0;

    if (db_kind(run->db) == DB_EXTERNAL) {
        for (unsigned node = 1; node <= run->scenario->nodes; node++) {
            int64_t round_trip_ms = measure_round_trip_ms(run, node);

            longest_ms = MAX(longest_ms, round_trip_ms);
        }
    }
    run->probe_interval_ms = scenario_choose_probe_interval_ms(run->scenario, longest_ms);
}

static json_t *describe_client(char *const *argv)
{
    json_t *text = json_string(argv != NULL ? *argv++ : "libredlock");

    for (; text != NULL && argv != NULL && *argv != NULL; argv++) {
        json_t *longer = json_sprintf("%s %s", json_string_value(text), *argv);

        json_decref(text);
        text = longer;
    }
    return text;
}

/* Return true if a step expects the lock to be unavailable to some of the workload. */
static bool expects_outage(const struct scenario *scenario)
{
    for (size_t i = 0; i < scenario->step_count; i++)
        if (scenario->steps[i].expect.blocked_groups != 0)
            return true;
    return false;
}

static void record_settings(struct run *run)
{
    const struct scenario *scenario = run->scenario;
    json_t *record =
        json_pack("{s:s, s:s, s:s, s:s, s:s, s:s}", "type", "run", "scenario", scenario->name,
                  "title", scenario->description, "version", CHAOS_VERSION, "runtime",
                  runtime_name(db_kind(run->db)), "server", db_version(run->db));

    (void)json_object_set_new(record, "wall_ns", json_integer(clock_read_ns(CLOCK_REALTIME)));
    (void)json_object_set_new(record, "seed", json_sprintf("%" PRIu64, run->options->seed));
    (void)json_object_set_new(record, "client", describe_client(run->options->client));
    (void)json_object_set_new(record, "mode",
                              json_string(scenario->strict ? "strict" : "standard"));
    (void)json_object_set_new(record, "nodes", json_integer(scenario->nodes));
    (void)json_object_set_new(record, "replicas", json_integer(scenario->replicas));
    (void)json_object_set_new(record, "wait_replicas", json_integer(scenario->wait_replicas));
    (void)json_object_set_new(record, "ttl_ms", json_integer(scenario->ttl_ms));
    (void)json_object_set_new(record, "quarantine_ms", json_integer(scenario->quarantine_ms));
    (void)json_object_set_new(record, "node_timeout_ms", json_integer(scenario->node_timeout_ms));
    (void)json_object_set_new(record, "drift_ppm", json_integer(scenario->drift_ppm));
    (void)json_object_set_new(record, "fenced", json_boolean(scenario->fencing));
    (void)json_object_set_new(record, "control", json_boolean(scenario->control));
    (void)json_object_set_new(record, "expects_outage", json_boolean(expects_outage(scenario)));
    if (scenario->strict)
        (void)json_object_set_new(record, "max_ttl_ms", json_integer(scenario->max_ttl_ms));
    if (scenario->overridden != NULL)
        (void)json_object_set_new(record, "overridden", json_string(scenario->overridden));
    if (scenario->mutant != NULL)
        (void)json_object_set_new(record, "mutant", json_string(scenario->mutant));
    history_append(run->history, record);
}

static void record_link_event(void *context, const char *link, const char *event, int64_t number)
{
    run_record(context, "link", "{s:s, s:s, s:I}", "link", link, "event", event, "connection",
               (json_int_t)number);
}

/* Give each group a proxy link for every entry of its node list. Returns false and sets errno on
 * failure. */
static bool open_links(struct run *run)
{
    run->proxy = proxy_start(run->options->seed, record_link_event, run);
    if (run->proxy == NULL)
        return false;
    for (unsigned g = 0; g < run->scenario->group_count; g++) {
        const struct group *group = &run->scenario->groups[g];

        for (unsigned i = 0; i < group->node_count; i++) {
            unsigned server =
                run->scenario->sentinels > 0 ? run_first_sentinel(run) : group->node_list[i];
            char name[SCENARIO_MAX_NAME + 16];

            (void)snprintf(name, sizeof name, "%s:%u", group->name, i + 1);
            run->links[g][i] = db_link(run->db, server, run->proxy, name);
            if (run->links[g][i] == NULL)
                return false;
        }
    }
    return true;
}

/* Start everything but the worker processes. Returns false and sets errno on failure. */
static bool set_up(struct run *run)
{
    bool external = db_kind(run->db) == DB_EXTERNAL;

    run->last_owners = json_object();
    history_listen(run->history, processes_track, run);
    record_settings(run);
    if (!open_links(run) || !nemesis_start(run))
        return false;
    run->observer = observer_new(run->db, run->scenario->nodes, external ? run->key_prefix : NULL,
                                 run->history);
    if (run->observer == NULL)
        return false;
    run->workers = workers_new(run->history);
    return run->workers != NULL;
}

static void tear_down(struct run *run)
{
    processes_stop(run);
    observer_free(run->observer);
    proxy_stop(run->proxy);
    nemesis_free(run);
    run_record(run, "end", "{}");
    json_decref(run->last_owners);
}

int run_scenario(const struct scenario *scenario, const struct run_options *options)
{
    struct run run = {.scenario = scenario,
                      .options = options,
                      .db = options->db,
                      .primary = 1,
                      .mutex = PTHREAD_MUTEX_INITIALIZER};
    int error;

    if (!prepare_servers(&run))
        return EX_UNAVAILABLE;
    choose_probe_interval(&run);
    run.history = history_create(options->history_path);
    if (run.history == NULL) {
        warn("%s", options->history_path);
        return EX_SOFTWARE;
    }
    if (set_up(&run))
        run_steps(&run);
    else
        run_fail(&run, "cannot start the proxy, observer or worker pool: %s", strerror(errno));
    tear_down(&run);

    error = history_close(run.history);
    if (error == 0 && !*options->interrupted)
        return 0;
    if (error != 0)
        warnx("%s: %s", options->history_path, strerror(error));
    (void)unlink(options->history_path);
    return EX_SOFTWARE;
}
