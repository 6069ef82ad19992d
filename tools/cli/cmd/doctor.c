/*
 * The doctor command: collect information about the nodes and print the findings.
 *
 * The handshake provides most of the information. Test locks cover acquiring, extending, releasing
 * and waking a second client. They use standard mode, and a read-only client adds the view of
 * strict mode, so doctor never starts a quarantine. A fenced lock leaves a counter behind, and
 * reading all counters takes 32,768 commands, so fencing is checked only on request.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cmd/commands.h"
#include "cli/cmd/doctor_probe.h"
#include "cli/cmd/doctor_rules.h"
#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/print.h"
#include "common/clock.h"
#include "common/duration.h"

#define LATENCY_SAMPLES 7  /* requests for the median latency */
#define ATTEMPTS 5         /* to collect an error from every node */
#define WAKE_KEYS 16       /* each key tests wake-ups on one node */
#define WAIT_MS 3000       /* timeout of the waiting client */
#define BLOCK_DELAY_MS 500 /* time for the waiter to connect and block, excluding latency */
#define SHARD_TAGS 200000  /* tags to try; enough to find a shard with a single hash slot */
#define ADDRESSES_SHOWN 3  /* for a finding that several nodes share */
#define SHOWN_LEN (ADDRESSES_SHOWN * (REDLOCK_ADDRESS_LEN + 2) + 32)

/* ---- tests --------------------------------------------------------------- */

/* Measure the median latency of each node. Stop early if a node times out. */
static void measure_latency(const struct probe *probe, struct doctor_data *data)
{
    const struct client *client = probe->client;
    int64_t times[REDLOCK_MAX_NODES][LATENCY_SAMPLES];
    size_t replies[REDLOCK_MAX_NODES] = {0}, timeouts = 0;
    char key[PROBE_KEY_LEN];

    probe_make_key(probe, key);
    for (int sample = 0; sample < LATENCY_SAMPLES && timeouts == 0; sample++) {
        redlock_node_result *nodes = data->results[PROBE_READ];
        redlock_inspection found;

        if (redlock_inspect(client->handle, key, strlen(key), &found, nodes, client->node_count,
                            NULL) != REDLOCK_OK)
            return;
        for (size_t i = 0; i < client->node_count; i++) {
            if (nodes[i].elapsed_us >= 0) /* An error is a reply too. */
                times[i][replies[i]++] = nodes[i].elapsed_us;
            timeouts += nodes[i].vote == REDLOCK_VOTE_TIMEOUT;
        }
    }
    for (size_t i = 0; i < client->node_count; i++)
        if (replies[i] > 0)
            data->latency_us[i] = doctor_median(times[i], replies[i]);
}

static int64_t slowest_ms(const struct doctor_data *data)
{
    int64_t max_us = 0;

    for (size_t i = 0; i < data->health.count; i++)
        if (data->latency_us[i] > max_us)
            max_us = data->latency_us[i];
    return max_us / 1000;
}

/* Acquire a test lock. A failed attempt may end before all nodes reply, so repeat it until
 * `results` is complete. */
static int acquire_test_lock(struct probe *probe, const char *key, redlock_lock_options *options,
                             redlock_node_result results[REDLOCK_MAX_NODES], redlock_lock **lock)
{
    for (int attempt = 1;; attempt++) {
        redlock_node_result replies[REDLOCK_MAX_NODES] = {0};
        size_t missing = 0;
        int rc = probe_acquire(probe, key, options, replies, lock);

        for (size_t i = 0; i < probe->client->node_count; i++) {
            if (results[i].vote == REDLOCK_VOTE_NONE)
                results[i] = replies[i];
            missing += results[i].vote == REDLOCK_VOTE_NONE;
        }
        if (rc == REDLOCK_OK || missing == 0 || attempt == ATTEMPTS || probe->signal_number != 0)
            return rc;
        redlock_release(*lock, NULL);
    }
}

/* Take a test lock on the shard of node i that has `key`. Return false, and record the reason, if
 * that fails. */
static bool try_shard(struct probe *probe, size_t i, const char *key, struct shard_results *shards)
{
    redlock_node_result results[REDLOCK_MAX_NODES] = {0};
    redlock_lock_options options;
    redlock_lock *lock;

    client_lock_options(probe->client, &options);
    (void)acquire_test_lock(probe, key, &options, results, &lock);
    redlock_release(lock, NULL);
    /* Without a result, other nodes have made the attempt fail first. */
    shards->unanswered += results[i].vote == REDLOCK_VOTE_NONE;
    if (results[i].vote == REDLOCK_VOTE_OURS || results[i].vote == REDLOCK_VOTE_NONE)
        return true;
    if (shards->failed < SHARD_FAILURES_MAX)
        shards->failures[shards->failed] = results[i];
    shards->failed++;
    return false;
}

/* Take a test lock on each of the `count` shards of node i that the prefix can reach. If one fails,
 * direct the later tests to one that works, so that their results do not depend on chance. */
static void try_shards(struct probe *probe, size_t i, uint32_t count, struct shard_results *shards)
{
    char(*tried)[REDLOCK_ADDRESS_LEN] = calloc(count, sizeof *tried);
    struct probe tagged = *probe;
    char working[PROBE_PREFIX_LEN] = "";

    if (tried == NULL)
        return;
    shards->known = count;
    for (int tag = 0; tag < SHARD_TAGS && shards->tried < count && probe->signal_number == 0;
         tag++) {
        char key[PROBE_KEY_LEN], *shard = tried[shards->tried];
        uint32_t k = 0;

        snprintf(tagged.key_prefix, sizeof tagged.key_prefix, "redlock-doctor-{%d}-", tag);
        probe_make_key(&tagged, key);
        if (!redlock__diagnostics_find_shard(probe->client->handle, (uint32_t)i, key, shard) ||
            shard[0] == '\0')
            continue;
        while (k < shards->tried && strcmp(tried[k], shard) != 0)
            k++;
        if (k < shards->tried)
            continue;
        shards->tried++;
        if (try_shard(probe, i, key, shards))
            memcpy(working, tagged.key_prefix, sizeof working);
    }
    if (shards->failed > 0 && working[0] != '\0')
        memcpy(probe->key_prefix, working, sizeof working);
    free(tried);
}

/* Wait until every Sentinel has answered or failed, because a majority suffices to connect. */
static void await_sentinels(struct probe *probe, struct node_status *health)
{
    const struct client *client = probe->client;
    int64_t end_ns = clock_now_ns() + clock_ms_to_ns(client->args->connect_timeout_ms +
                                                     client_reply_timeout_ms(client));

    for (size_t i = 0; i < health->count; i++) {
        while (health->details[i].sentinels_pending > 0 && probe->signal_number == 0 &&
               clock_now_ns() < end_ns) {
            probe_sleep(probe, 1);
            node_status_read(client, health);
        }
    }
    node_status_wait(client, health); /* The last answer may have changed the primary. */
}

/* Pass a lock on and extend it, as `redlock acquire` and `redlock extend` do. Return the handle
 * that now owns the lock, or NULL. */
static redlock_lock *try_import(struct probe *probe, const char *key, redlock_lock *lock,
                                struct doctor_data *data)
{
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock_options options;

    client_lock_options(probe->client, &options);
    if (redlock_detach(lock, ticket, sizeof ticket, NULL) != REDLOCK_OK)
        return lock;
    if (redlock_import(probe->client->handle, key, ticket, &options, &lock, NULL) != REDLOCK_OK)
        return NULL;
    if (redlock_start_extend(lock, 0, NULL) == REDLOCK_OK)
        probe_finish(probe, lock, data->results[PROBE_IMPORT]);
    return lock;
}

static void try_lock(struct probe *probe, struct doctor_data *data)
{
    char key[PROBE_KEY_LEN];
    redlock_lock_options options;
    redlock_lock *lock;

    probe_make_key(probe, key);
    client_lock_options(probe->client, &options);
    if (acquire_test_lock(probe, key, &options, data->results[PROBE_LOCK], &lock) != REDLOCK_OK) {
        redlock_release(lock, NULL);
        return;
    }
    if (redlock_start_extend(lock, 0, NULL) == REDLOCK_OK &&
        probe_finish(probe, lock, data->results[PROBE_EXTEND]) == REDLOCK_OK)
        lock = try_import(probe, key, lock, data);
    if (lock)
        probe_release(probe, lock, data->results[PROBE_RELEASE]);
}

/* Hold and release locks while `other` waits for them. The keys are fixed, because a node with
 * incomplete permissions may be left with a wake-up list for each key. */
static void try_waking(struct probe *probe, struct client *other, int64_t pause_ms)
{
    redlock_lock *locks[WAKE_KEYS] = {0}, *waiting[WAKE_KEYS] = {0};
    redlock_node_result results[REDLOCK_MAX_NODES];
    redlock_lock_options options;

    client_lock_options(probe->client, &options);
    options.fence = 0;
    for (int i = 0; i < WAKE_KEYS && probe->signal_number == 0; i++) {
        char key[PROBE_KEY_LEN];

        snprintf(key, sizeof key, "%s%d", probe->key_prefix, i);
        options.wait_ms = 0;
        if (probe_acquire(probe, key, &options, results, &locks[i]) != REDLOCK_OK)
            continue;
        options.wait_ms = WAIT_MS;
        if (redlock_start_acquire(other->handle, key, PROBE_TTL_MS, &options, &waiting[i], NULL) !=
            REDLOCK_OK)
            waiting[i] = NULL;
    }
    probe_sleep(probe, pause_ms);
    for (int i = 0; i < WAKE_KEYS; i++)
        redlock_release(locks[i], NULL);
    for (int i = 0; i < WAKE_KEYS; i++) {
        while (waiting[i] && redlock_poll_result(waiting[i], NULL) == REDLOCK_PENDING)
            probe_sleep(probe, 1);
        redlock_release(waiting[i], NULL);
    }
}

static void record_wake_failures(const struct client *client, struct doctor_data *data)
{
    struct node_status health;

    node_status_read(client, &health);
    for (size_t i = 0; i < health.count; i++)
        data->cannot_wake[i] |=
            health.nodes[i].state == REDLOCK_NODE_READY && !health.details[i].can_wake;
}

/* Acquire a lock with a client that has not connected yet, as every short command does. Doctor's
 * own client proves less, because it has had time to connect again after a timeout. */
static void try_first_acquire(struct probe *probe, struct client *other, redlock_error *error)
{
    char key[PROBE_KEY_LEN];
    redlock_lock_options options;
    redlock_lock *lock;

    probe_make_key(probe, key);
    client_lock_options(probe->client, &options);
    options.fence = 0;
    if (redlock_start_acquire(other->handle, key, PROBE_TTL_MS, &options, &lock, error) !=
        REDLOCK_OK)
        return;
    while (redlock_poll_result(lock, NULL) == REDLOCK_PENDING)
        probe_sleep(probe, 1);
    (void)redlock_poll_result(lock, error);
    redlock_release(lock, NULL);
}

/* Wait until `other` is connected to every node that can vote, but at most until end_ns. */
static void await_new_client(struct probe *probe, const struct client *other, int64_t end_ns,
                             struct doctor_data *data)
{
    node_status_read(other, &data->new_client);
    for (size_t i = 0; i < data->health.count; i++) {
        while (doctor_lacks_new_client(data, i) && probe->signal_number == 0 &&
               clock_now_ns() < end_ns) {
            probe_sleep(probe, 1);
            node_status_read(other, &data->new_client);
        }
    }
}

/* Test the first acquire of a new client, and then let that client wait for locks. */
static void try_new_client(struct probe *probe, struct doctor_data *data)
{
    const struct cli_args *args = probe->client->args;
    int64_t start_ns = clock_now_ns(), connect_ms;
    struct client other;

    if (client_open(&other, args) != CLI_CONTINUE) {
        data->first_acquire = (redlock_error){.code = REDLOCK_ERR_SYSTEM,
                                              .message = "the client could not be created"};
        client_close(&other);
        return;
    }
    try_first_acquire(probe, &other, &data->first_acquire);
    await_new_client(probe, &other, start_ns + clock_ms_to_ns(args->connect_timeout_ms), data);
    /* A waiter opens another connection, which takes about as long as the first one did. */
    connect_ms = (clock_now_ns() - start_ns) / CLOCK_NS_PER_MS;
    if (data->first_acquire.code == REDLOCK_OK) {
        try_waking(probe, &other, BLOCK_DELAY_MS + connect_ms + 8 * slowest_ms(data));
        record_wake_failures(probe->client, data);
        record_wake_failures(&other, data);
    }
    client_close(&other);
}

/* Read the nodes' health again, but keep an earlier clock offset if it is more precise. */
static void refresh_health(const struct client *client, struct doctor_data *data)
{
    struct node_status before = data->health;

    node_status_read(client, &data->health);
    for (size_t i = 0; i < before.count; i++) {
        redlock_node_health *node = &data->health.nodes[i];

        if (before.nodes[i].offset_bound_us >= 0 && node->clock_jump_age_ms < 0 &&
            before.nodes[i].offset_bound_us < node->offset_bound_us) {
            node->offset_us = before.nodes[i].offset_us;
            node->offset_bound_us = before.nodes[i].offset_bound_us;
        }
    }
}

static void read_counters(struct probe *probe, struct doctor_data *data)
{
    uint32_t slot = 0;

    while (probe->signal_number == 0 &&
           redlock__diagnostics_read_counters(probe->client->handle, &slot, data->counters))
        probe_sleep(probe, 0);
    data->wall_us = clock_read_ns(CLOCK_REALTIME) / 1000;
}

static bool can_lock(const struct doctor_data *data)
{
    return !node_status_misconfigured(&data->health, data->quorum) &&
           node_status_count_voters(&data->health) >= data->quorum;
}

static void test_clusters(struct probe *probe, struct doctor_data *data)
{
    for (size_t i = 0; i < data->health.count && can_lock(data); i++) {
        const redlock_node_health *node = &data->health.nodes[i];

        if (node->can_vote && node->shards > 0)
            try_shards(probe, i, node->shards, &data->shards[i]);
    }
}

static void test_nodes(struct probe *probe, struct doctor_data *data)
{
    const struct client *client = probe->client;

    for (size_t i = 0; i < REDLOCK_MAX_NODES; i++)
        data->latency_us[i] = -1;
    measure_latency(probe, data);
    refresh_health(client, data);
    if (!can_lock(data))
        return;
    data->tried = 1;
    try_lock(probe, data);
    try_new_client(probe, data);
    refresh_health(client, data);
    if (data->args->fence)
        read_counters(probe, data);
}

/* Add what a strict client sees to the health of the nodes that can vote in standard mode. Return
 * CLI_CONTINUE or an exit status. */
static int add_strict_view(struct doctor_data *data)
{
    struct node_status view = {0};
    struct client observer;
    int status = client_open_read_only(&observer, data->args);

    if (status == CLI_CONTINUE) {
        node_status_wait(&observer, &view);
        data->wrong_setting = client_find_wrong_setting(&observer, data->results[PROBE_LOCK]);
    }
    client_close(&observer);
    for (size_t i = 0; i < view.count; i++) {
        const redlock_node_health *strict = &view.nodes[i];
        redlock_node_health *node = &data->health.nodes[i];

        if (node->state != REDLOCK_NODE_READY || !node->can_vote)
            continue;
        node->state = strict->state;
        node->eligibility = strict->eligibility;
        node->can_vote = strict->can_vote;
        node->can_vote_in_ms = strict->can_vote_in_ms;
        memcpy(node->text, strict->text, sizeof node->text);
        memcpy(node->eligibility_text, strict->eligibility_text, sizeof node->eligibility_text);
    }
    return status;
}

/* ---- output -------------------------------------------------------------- */

static const char *durable_text(const redlock_node_health *node)
{
    return node->durable < 0 ? "" : node->durable ? "durable" : "not durable";
}

static const char *const topology_names[] = {[REDLOCK_TOPOLOGY_STANDALONE] = "standalone",
                                             [REDLOCK_TOPOLOGY_SENTINEL] = "sentinel",
                                             [REDLOCK_TOPOLOGY_CLUSTER] = "cluster"};

/* Print the size of a cluster, or what the Sentinels say. */
static void print_topology(const struct node_status *health, size_t i)
{
    const redlock_node_health *node = &health->nodes[i];
    const char *answer = health->details[i].sentinel_answers;
    char text[FORMAT_QUOTED_LEN];

    if (node->topology == REDLOCK_TOPOLOGY_CLUSTER) {
        printf("    cluster with %" PRIu32 " known shard%s\n", node->shards,
               node->shards == 1 ? "" : "s");
        return;
    }
    printf("    %" PRIu32 " of %" PRIu32 " Sentinels answer, primary %s\n",
           node->sentinels_answering, node->sentinels,
           node->primary[0] != '\0' ? format_escape(node->primary, strlen(node->primary), text)
                                    : "unknown");
    while (doctor_sentinels_disagree(health, i) && *answer != '\0') {
        size_t length = strcspn(answer, ",");

        printf("      %s\n", format_escape(answer, length, text));
        answer += length + strspn(answer + length, ", ");
    }
}

static void print_node(const struct doctor_data *data, size_t i, int width)
{
    const redlock_node_health *node = &data->health.nodes[i];
    char latency[48] = "";

    if (node->state != REDLOCK_NODE_READY) {
        printf("  %-*s  down\n", width, node->address);
        if (node->sentinels_answering > 0)
            print_topology(&data->health, i);
        return;
    }
    if (data->latency_us[i] >= 0)
        snprintf(latency, sizeof latency, "latency %" PRId64 ".%02" PRId64 " ms",
                 data->latency_us[i] / 1000, data->latency_us[i] % 1000 / 10);
    printf("  %-*s  %-11s  %-14s  %-16s  %-11s  ", width, node->address,
           node->can_vote ? "can vote" : "cannot vote", node->server, latency, durable_text(node));
    if (node->offset_bound_us >= 0)
        printf("clock offset %+.1f +-%.1f ms", (double)node->offset_us / 1000,
               (double)node->offset_bound_us / 1000);
    if (node->rate_bound_ppm >= 0)
        printf(", rate %+" PRId32 " +-%" PRId32 " ppm", node->rate_ppm, node->rate_bound_ppm);
    putchar('\n');
    if (node->topology != REDLOCK_TOPOLOGY_STANDALONE)
        print_topology(&data->health, i);
}

static void print_nodes(const struct doctor_data *data)
{
    const struct node_status *health = &data->health;
    int width = 0;

    node_status_print_mode(stdout, data->args);
    printf("%zu of %zu nodes can vote, quorum is %zu\n", node_status_count_voters(health),
           health->count, data->quorum);
    for (size_t i = 0; i < health->count; i++)
        if ((int)strlen(health->nodes[i].address) > width)
            width = (int)strlen(health->nodes[i].address);
    for (size_t i = 0; i < health->count; i++)
        print_node(data, i, width);
}

static int findings_match(const struct finding *one, const struct finding *other)
{
    return one->level == other->level && one->advice == other->advice &&
           one->node != REDLOCK_MAX_NODES && other->node != REDLOCK_MAX_NODES &&
           strcmp(one->text, other->text) == 0;
}

static int was_printed(const struct findings *findings, size_t i)
{
    for (size_t k = 0; k < i; k++)
        if (findings_match(&findings->list[k], &findings->list[i]))
            return 1;
    return 0;
}

/* Return the address with which a finding starts, or "". */
static const char *get_subject(const struct doctor_data *data, const struct finding *finding)
{
    if (finding->node == REDLOCK_MAX_NODES)
        return "";
    return finding->subject != NULL ? finding->subject : data->health.nodes[finding->node].peer;
}

/* Format the addresses that share finding i as "redis-a:6379, redis-b:6379: ". The result is empty
 * for a finding without a subject. */
static void format_addresses(const struct doctor_data *data, const struct findings *findings,
                             size_t i, char names[SHOWN_LEN])
{
    size_t used = 0, count = 0;

    names[0] = '\0';
    if (get_subject(data, &findings->list[i])[0] == '\0')
        return;
    for (size_t k = i; k < findings->count; k++)
        if ((k == i || findings_match(&findings->list[i], &findings->list[k])) &&
            count++ < ADDRESSES_SHOWN)
            used += (size_t)snprintf(names + used, SHOWN_LEN - used, "%s%s", used ? ", " : "",
                                     get_subject(data, &findings->list[k]));
    if (count > ADDRESSES_SHOWN)
        used += (size_t)snprintf(names + used, SHOWN_LEN - used, " and %zu more",
                                 count - ADDRESSES_SHOWN);
    snprintf(names + used, SHOWN_LEN - used, ": ");
}

static void print_findings(const struct doctor_data *data, const struct findings *findings,
                           enum finding_level level)
{
    char names[SHOWN_LEN], text[FORMAT_QUOTED_LEN];

    for (size_t i = 0; i < findings->count; i++) {
        const struct finding *finding = &findings->list[i];

        if (finding->level != level || was_printed(findings, i))
            continue;
        format_addresses(data, findings, i, names);
        format_escape(finding->text, strlen(finding->text), text); /* may contain server text */
        printf("%s  %s%s\n", level == FINDING_ERROR ? "\nerror  " : "\nwarning", names, text);
        if (finding->advice)
            printf("         -> %s\n", finding->advice);
    }
}

static void print_report(const struct doctor_data *data, const struct findings *findings)
{
    size_t errors = findings_count_errors(findings);

    print_nodes(data);
    print_findings(data, findings, FINDING_ERROR);
    print_findings(data, findings, FINDING_WARNING);
    printf("\n%s\n", errors ? "Errors found." : "No errors found.");
}

static int print_report_json(const struct doctor_data *data, const struct findings *findings,
                             int status)
{
    json_t *finding_array = json_array();
    json_t *node_array = json_array();
    const struct node_status *health = &data->health;
    json_t *json = json_object();

    format_set_text(&json, "command", data->args->name);
    format_set(&json, "status", json_integer(status));
    format_set(&json, "voters", json_integer((int64_t)node_status_count_voters(health)));
    format_set(&json, "quorum", json_integer((int64_t)data->quorum));
    node_status_add_mode_json(&json, data->args);
    for (size_t i = 0; i < health->count; i++) {
        json_t *entry = json_object();

        format_set_text(&entry, "address", health->nodes[i].address);
        format_set_text(&entry, "text", health->nodes[i].text);
        format_set_text(&entry, "server", health->nodes[i].server);
        format_set_text(&entry, "topology", topology_names[health->nodes[i].topology]);
        format_set_text(&entry, "primary", doctor_primary(&health->nodes[i]));
        format_set_text(&entry, "sentinel_answers", health->details[i].sentinel_answers);
        format_set(&entry, "shards", json_integer(health->nodes[i].shards));
        if (health->nodes[i].durable >= 0)
            format_set(&entry, "durable", json_boolean(health->nodes[i].durable));
        format_set(&entry, "replicas", json_integer(health->nodes[i].replicas));
        format_set(&entry, "latency_us", json_integer(data->latency_us[i]));
        node_status_add_json(&entry, &health->nodes[i]);
        format_append(&node_array, entry);
    }
    format_set(&json, "nodes", node_array);
    for (size_t i = 0; i < findings->count; i++) {
        const struct finding *finding = &findings->list[i];
        json_t *entry = json_object();

        format_set_text(&entry, "level", finding->level == FINDING_ERROR ? "error" : "warning");
        format_set_text(&entry, "id", finding->id);
        if (finding->node != REDLOCK_MAX_NODES)
            format_set_text(&entry, "address", health->nodes[finding->node].address);
        if (get_subject(data, finding)[0] != '\0')
            format_set_text(&entry, "subject", get_subject(data, finding));
        format_set_text(&entry, "text", finding->text);
        format_set_text(&entry, "advice", finding->advice ? finding->advice : "");
        format_append(&finding_array, entry);
    }
    format_set(&json, "findings", finding_array);
    return message_print_json(data->args, json, status);
}

static int choose_exit_status(const struct doctor_data *data, const struct findings *findings)
{
    if (data->wrong_setting != REDLOCK_OK || node_status_misconfigured(&data->health, data->quorum))
        return CLI_MISCONFIGURED;
    if (!doctor_grants_locks(data))
        return CLI_NO_QUORUM;
    return findings_count_errors(findings) > 0 ? CLI_ERRORS_FOUND : CLI_OK;
}

static int report_findings(const struct doctor_data *data)
{
    struct findings *findings = malloc(sizeof *findings);
    int status;

    if (!findings) {
        print_message(data->args, "out of memory");
        return CLI_INTERNAL;
    }
    doctor_evaluate(data, findings);
    status = choose_exit_status(data, findings);
    if (data->args->json)
        status = print_report_json(data, findings, status);
    else if (!data->args->quiet)
        print_report(data, findings);
    free(findings);
    return status;
}

int command_doctor(const struct cli_args *args)
{
    struct doctor_data data = {.args = args};
    struct cli_args standard = *args;
    struct client client;
    struct probe probe;
    int status;

    standard.max_ttl_ms = 0;
    status = client_open(&client, &standard);
    data.quorum = client.quorum;
    if (status == CLI_CONTINUE)
        status = probe_begin(&probe, &client);
    if (status == CLI_CONTINUE) {
        data.node_timeout_ms = redlock__diagnostics_node_timeout_ms(client.handle, PROBE_TTL_MS);
        node_status_wait(&client, &data.health);
        await_sentinels(&probe, &data.health);
        test_clusters(&probe, &data);
        if (args->sample_ms > 0)
            data.sample_failed = !probe_sample(&probe);
        if (probe.signal_number == 0)
            test_nodes(&probe, &data);
        data.wrong_setting = client_find_wrong_setting(&client, data.results[PROBE_LOCK]);
        status = probe_end(&probe);
    }
    if (status == CLI_CONTINUE && args->max_ttl_ms > 0)
        status = add_strict_view(&data);
    if (status == CLI_CONTINUE)
        status = report_findings(&data);
    client_close(&client);
    return status;
}
