/*
 * Fuzzes the engine with corrupted server replies.
 *
 * Random bytes would rarely get past the handshake, so model servers produce correct replies and
 * the input edits them. Its first byte selects the configuration, and the rest is a sequence of
 * steps; see run_step(). Whatever the servers say, the engine must not crash, send a malformed
 * command, pass on control characters, leave a read unfinished or report validity that the correct
 * servers contradict.
 */
#include <string.h>

#include "cluster.h"
#include "fuzz.h"
#include "proto/fence.h"
#include "proto/scan.h"

enum {
    TTL_MS = 1000,
    MAX_STEPS = 64,
    MAX_READ_SECONDS = 100 /* for an inspection or a listing */
};

struct input {
    const uint8_t *data;
    size_t size;
};

struct application {
    struct redlock__lease *lease;
    struct redlock__inspection *inspection, *listing;
    struct redlock__scan scan;
};

bool fuzz_reached_goal;

/* Return the next byte of the input, or 0 at its end. */
static uint8_t take_byte(struct input *input)
{
    if (input->size == 0)
        return 0;
    input->size--;
    return *input->data++;
}

/* Read a command's name or a one-byte index. The stored corpus uses names, which keep their meaning
 * when the model gains a command. */
static enum sim_command take_command(struct input *input)
{
    for (enum sim_command command = 0; command < SIM_COMMANDS; command++) {
        const char *name = sim_command_name(command);
        size_t len = strlen(name);

        if (len < input->size && input->data[len] == ':' && memcmp(input->data, name, len) == 0) {
            input->data += len + 1;
            input->size -= len + 1;
            return command;
        }
    }
    return (enum sim_command)(take_byte(input) % SIM_COMMANDS);
}

static struct corruption take_corruption(struct input *input)
{
    uint8_t flags = take_byte(input);
    struct corruption corruption = {
        .nodes = flags & 7, .hosts = flags >> 4, .in_string = flags & 8};

    corruption.offset = take_byte(input);
    corruption.removed = take_byte(input);
    corruption.text = (const char *)input->data;
    while (input->size > 0 && take_byte(input) != '|')
        corruption.text_len++;
    return corruption;
}

static void start_acquire(struct cluster *cluster, struct application *app, uint8_t flags)
{
    struct redlock__lease_config config = {.ttl_ms = TTL_MS,
                                           .poll_ms = 150,
                                           .wait_ms = (flags & 1) ? 3 * TTL_MS : 0,
                                           .renew = flags & 2,
                                           .min_hold_ms = (flags & 64) ? TTL_MS / 2 : 0,
                                           .fence = flags & 4};
    bool leave_keys = flags & 8; /* The new lease then finds the lock busy. */

    if (app->lease != NULL)
        redlock__engine_free_lease(cluster->engine, app->lease, leave_keys, cluster->now_ns);
    FUZZ_CHECK(redlock__engine_acquire(cluster->engine, "key", 3, &config, cluster->now_ns,
                                       &app->lease) == 0);
}

static void start_inspection(struct cluster *cluster, struct application *app)
{
    if (app->inspection != NULL)
        redlock__engine_free_inspection(cluster->engine, app->inspection);
    FUZZ_CHECK(
        redlock__engine_inspect(cluster->engine, "key", 3, cluster->now_ns, &app->inspection) == 0);
}

/* Run one step, which is a letter followed by its arguments. Unknown letters are ignored. */
static void run_step(struct cluster *cluster, struct application *app, struct input *input)
{
    uint32_t node;

    switch (take_byte(input)) {
    case 'a':
        start_acquire(cluster, app, take_byte(input));
        break;
    case 'e':
        if (app->lease != NULL)
            (void)redlock__engine_extend(cluster->engine, app->lease, 0, cluster->now_ns);
        break;
    case 'r':
        if (app->lease != NULL)
            (void)redlock__engine_release(cluster->engine, app->lease, cluster->now_ns);
        break;
    case 'i':
        start_inspection(cluster, app);
        break;
    case 'l':
        if (app->listing == NULL)
            (void)redlock__engine_scan(cluster->engine, "*", 1, &app->scan, cluster->now_ns,
                                       &app->listing);
        break;
    case 'c': {
        enum sim_command command = take_command(input);

        cluster->corruptions[command] = take_corruption(input);
        break;
    }
    case 'd':
        redlock__engine_conn_failed(cluster->engine, take_byte(input) % cluster->node_count,
                                    "connection reset", cluster->now_ns);
        break;
    case 'k':
        cluster_restart(cluster, take_byte(input) % cluster->node_count);
        break;
    case 'b': /* a restart that keeps the data */
        node = take_byte(input) % cluster->node_count;
        sim_server_start(&cluster->servers[node], cluster->now_ns);
        redlock__engine_conn_failed(cluster->engine, node, "connection reset", cluster->now_ns);
        break;
    case 'p':
        sim_server_promote(&cluster->servers[take_byte(input) % cluster->node_count]);
        break;
    case 'o':
        cluster->owner = cluster->importer = take_byte(input) % CLUSTER_HOSTS;
        break;
    case 'g':
        cluster->importer = take_byte(input) % CLUSTER_HOSTS;
        break;
    case 'u':
        cluster->unreachable = take_byte(input);
        break;
    case 's': /* INFO starts or ceases to show a cluster */
        cluster->servers[0].mode = cluster->servers[0].mode == NULL ? "cluster" : NULL;
        break;
    case 't':
        cluster->now_ns += take_byte(input) * INT64_C(10000000);
        break;
    case 'w':
        cluster->clock_error_us = (int8_t)take_byte(input) * INT64_C(10000000);
        break;
    case '.':
        cluster_round_trip(cluster);
        break;
    case ' ':
        cluster_settle(cluster);
        break;
    default:
        break;
    }
}

static void check_printable(const char *text)
{
    for (; *text != '\0'; text++)
        FUZZ_CHECK(*text >= ' ' && *text <= '~');
}

static void check_lease(struct cluster *cluster, const struct redlock__lease *lease)
{
    for (uint32_t i = 0; i < cluster->node_count; i++)
        check_printable(redlock__lease_vote_text(lease, i));
    FUZZ_CHECK(lease->deadline_ns < cluster->now_ns + TTL_MS * INT64_C(1000000));
    if (redlock__lease_is_held(lease, cluster->now_ns)) {
        cluster_check_validity(cluster, lease);
        FUZZ_CHECK((lease->fencing.token > 0) == lease->fencing.enabled);
        FUZZ_CHECK(lease->fencing.token <= REDLOCK__FENCE_MAX);
        fuzz_reached_goal |= lease->fencing.enabled && cluster->faulty != 0;
    }
}

static void check_node_results(const struct cluster *cluster, const redlock_node_result *results)
{
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        check_printable(results[i].text);
        check_printable(results[i].owner);
    }
}

static void check_inspection(const struct cluster *cluster,
                             const struct redlock__inspection *inspection)
{
    uint32_t quorum = redlock__engine_quorum(cluster->engine);
    redlock_inspection summary;

    check_node_results(cluster, inspection->nodes);
    redlock__inspection_summarize(inspection, quorum, &summary);
    FUZZ_CHECK(summary.state != REDLOCK_LOCK_HELD || summary.votes >= quorum);
}

static void check_outputs(struct cluster *cluster, const struct application *app)
{
    struct redlock__lease *lease;
    char line[REDLOCK__LOG_LEN];
    int level;

    while (redlock__engine_pull_event(cluster->engine, &lease) != REDLOCK_EVENT_NONE)
        FUZZ_CHECK(lease == app->lease);
    while (redlock__engine_pull_log(cluster->engine, &level, line))
        check_printable(line);
    if (app->lease != NULL)
        check_lease(cluster, app->lease);
    if (app->inspection != NULL)
        check_inspection(cluster, app->inspection);
    if (app->listing != NULL)
        check_node_results(cluster, app->listing->nodes);
}

static void check_health(const struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        redlock_node_health health;
        struct redlock__node_details details;
        char shard[REDLOCK_ADDRESS_LEN];

        redlock__engine_find_shard(cluster->engine, i, "key", 3, shard);
        check_printable(shard);
        redlock__engine_health(cluster->engine, i, &health, &details, cluster->now_ns);
        check_printable(health.eligibility_text);
        check_printable(health.text);
        check_printable(health.primary);
        check_printable(details.sentinel_answers);
        check_printable(health.server);
        check_printable(health.run_id);
        check_printable(health.eviction_policy);
    }
}

static bool is_running(const struct redlock__inspection *inspection)
{
    return inspection != NULL && (!inspection->started || inspection->pending != 0);
}

/* Let the servers go on as they are, with a round trip per second, until the reads have ended. */
static void finish_reads(struct cluster *cluster, const struct application *app)
{
    for (int seconds = 0; is_running(app->inspection) || is_running(app->listing); seconds++) {
        FUZZ_CHECK(seconds < MAX_READ_SECONDS);
        cluster->now_ns += INT64_C(1000000000);
        cluster_round_trip(cluster);
        check_outputs(cluster, app);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct input input = {data, size};
    uint8_t flags = take_byte(&input);
    bool strict = flags & 1, replicated = flags & 2;
    struct redlock__engine_config config = {.node_count =
                                                replicated || (flags & 128) ? 1 : CLUSTER_NODES,
                                            .replicas = replicated,
                                            .replica_timeout_ms = 100,
                                            .max_ttl_ms = strict ? TTL_MS : 0,
                                            .max_clock_skew_ms = 300000,
                                            .drift_ppm = 10000};
    struct cluster *cluster =
        cluster_new(config, (flags >> 2) & 3, (enum topology)(~flags >> 4 & 3));
    struct application app = {0};

    for (uint32_t i = 0; i < cluster->node_count; i++)
        cluster->servers[i].durable = flags & 64;
    for (int step = 0; step < MAX_STEPS && input.size > 0; step++) {
        run_step(cluster, &app, &input);
        check_outputs(cluster, &app);
    }
    finish_reads(cluster, &app);
    check_health(cluster);
    for (size_t i = 0; i < app.scan.count; i++)
        check_printable(app.scan.entries[i].owner);
    cluster_free(cluster);
    redlock__scan_destroy(&app.scan);
    return 0;
}
