/*
 * The wait-ready command: wait until the next node may be restarted.
 *
 * The command waits until every node grants locks, and then until the nodes agree on every lock.
 * The nodes cannot show whether an owner counts a key yet, so it finally waits for as long as a
 * renewing owner needs to confirm one. Connecting in strict mode starts the quarantine of a
 * new node, as it does in every other client.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cmd/commands.h"
#include "cli/exit_codes.h"
#include "cli/messages.h"
#include "cli/node_status.h"
#include "cli/print.h"
#include "common/clock.h"
#include "common/duration.h"
#include "redlock_admin.h"

#define POLL_MS 100
#define KEY_SHOWN 128 /* bytes of a key in a message */
#define PROBE_KEY "redlock-wait-ready"
#define PROBE_TTL_MS 600000 /* in standard mode; long enough for any node timeout */
#define RETRY_MS 1250       /* an owner's longest pause before it reconnects or writes again */
#define RESTORE_ROUNDS 3    /* extend, SET and extend */
#define ROUND_PAUSE_MS 100  /* an owner's longest pause before each of them */
#define RETRY_GROWTH 16     /* an owner retries this many times more locks in each second */

enum obstacle {
    OBSTACLE_NONE,
    OBSTACLE_CLUSTER,
    OBSTACLE_NO_REPLY,
    OBSTACLE_NO_VOTE,
    OBSTACLE_NO_GRANT,
    OBSTACLE_NO_SCAN,
    OBSTACLE_KEY
};

/* A key on which the nodes have not been seen to agree. */
struct awaited_key {
    struct awaited_key *next;
    size_t len;
    char bytes[];
};

struct readiness {
    struct client *client;
    struct node_status health;
    enum obstacle obstacles[REDLOCK_MAX_NODES];
    bool scanned;                    /* `keys` comes from a scan since all nodes became ready */
    size_t lock_count;               /* locks in that scan */
    bool out_of_memory;              /* a key could not be added */
    struct awaited_key *keys;        /* owned */
    char key_text[REDLOCK_TEXT_LEN]; /* describes OBSTACLE_KEY */
    int64_t end_ns;                  /* of the owners' time; CLOCK_NEVER if not ready */
};

/* Return the time that a renewing owner needs to restore and confirm its keys on a node that can
 * vote. One owner may hold all the locks, and after a failure it retries only one of them at first.
 */
static int64_t restore_ms(const struct readiness *readiness)
{
    const struct client *client = readiness->client;
    int64_t node_ms = redlock__diagnostics_node_timeout_ms(client->handle, REDLOCK_MAX_TTL_MS);
    int64_t ms =
        RETRY_MS + client->args->connect_timeout_ms + RESTORE_ROUNDS * (ROUND_PAUSE_MS + node_ms);

    for (uint64_t retried = 1; retried < readiness->lock_count; retried *= RETRY_GROWTH)
        ms += 1000;
    return ms;
}

/* Return true if the node answered the read. The test lock reports a missing permission. */
static bool has_replied(const redlock_node_result *result)
{
    if (result->vote == REDLOCK_VOTE_ERROR)
        return client_is_denial(result->refusal);
    return result->vote != REDLOCK_VOTE_DOWN && result->vote != REDLOCK_VOTE_TIMEOUT;
}

static enum obstacle find_obstacle(const struct readiness *readiness, size_t i)
{
    const redlock_node_health *node = &readiness->health.nodes[i];

    if (node->topology == REDLOCK_TOPOLOGY_CLUSTER)
        return OBSTACLE_CLUSTER;
    if (node_status_is_unsuitable(node))
        return OBSTACLE_NO_VOTE;
    if (node->state != REDLOCK_NODE_READY || !has_replied(&readiness->client->results[i]))
        return OBSTACLE_NO_REPLY;
    if (!node->can_vote)
        return OBSTACLE_NO_VOTE;
    return OBSTACLE_NONE;
}

/* Return the reason why node i is not ready, or "". It may contain server text. */
static const char *describe_obstacle(const struct readiness *readiness, size_t i)
{
    const redlock_node_health *node = &readiness->health.nodes[i];
    const redlock_node_result *result = &readiness->client->results[i];

    switch (readiness->obstacles[i]) {
    case OBSTACLE_CLUSTER:
        return "it is a member of a Redis Cluster";
    case OBSTACLE_NO_REPLY:
        return result->text[0] ? result->text : "it is not connected";
    case OBSTACLE_NO_VOTE:
        return node->eligibility_text;
    case OBSTACLE_NO_GRANT:
        return result->text[0] ? result->text : "it did not grant a test lock";
    case OBSTACLE_NO_SCAN:
        return result->text;
    case OBSTACLE_KEY:
        return readiness->key_text;
    case OBSTACLE_NONE:
        break;
    }
    return "";
}

static void print_obstacle(const struct readiness *readiness, size_t i, const char *prefix)
{
    const char *reason = describe_obstacle(readiness, i);
    char text[FORMAT_QUOTED_LEN];

    print_message(readiness->client->args, "%s%s: %s", prefix, readiness->health.nodes[i].peer,
                  format_escape(reason, strlen(reason), text));
}

static size_t count_obstacles(const struct readiness *readiness, enum obstacle kind)
{
    size_t count = 0;

    for (size_t i = 0; i < readiness->client->node_count; i++)
        count += readiness->obstacles[i] == kind;
    return count;
}

static bool all_ready(const struct readiness *readiness)
{
    return count_obstacles(readiness, OBSTACLE_NONE) == readiness->client->node_count;
}

/* Take a test lock, because a node that can vote may still refuse writes, as with NOREPLICAS or
 * OOM. Record the nodes that do not grant it, and return the library's result. */
static int probe_grants(struct readiness *readiness)
{
    struct client *client = readiness->client;
    int64_t ttl_ms = client->args->max_ttl_ms != 0 ? client->args->max_ttl_ms : PROBE_TTL_MS;
    redlock_lock_options options = {.node_results = client->results,
                                    .node_count = client->node_count};
    redlock_lock *lock = NULL;
    char key[64];
    int rc;

    snprintf(key, sizeof key, PROBE_KEY "-%ld-%" PRId64, (long)getpid(), clock_now_ns());
    rc = redlock_acquire(client->handle, key, ttl_ms, &options, &lock, &client->error);
    if (rc == REDLOCK_OK) {
        client_await_replies(client, lock, client->results, client_reply_timeout_ms(client));
        redlock_release(lock, NULL);
    }
    for (size_t i = 0; i < client->node_count; i++) {
        redlock_vote vote = client->results[i].vote;

        /* A failed acquire does not wait for every reply. */
        if (vote != REDLOCK_VOTE_OURS && (vote != REDLOCK_VOTE_NONE || rc == REDLOCK_OK))
            readiness->obstacles[i] = OBSTACLE_NO_GRANT;
    }
    return rc;
}

static void add_key_if_partial(void *context, const char *key, size_t key_len,
                               const redlock_inspection *lock)
{
    struct readiness *readiness = context;
    struct awaited_key *awaited;

    readiness->lock_count++;
    if (lock->votes == readiness->client->node_count)
        return;
    awaited = malloc(sizeof *awaited + key_len);
    if (awaited == NULL) {
        readiness->out_of_memory = true;
        return;
    }
    awaited->next = readiness->keys;
    awaited->len = key_len;
    memcpy(awaited->bytes, key, key_len);
    readiness->keys = awaited;
}

static void drop_first_key(struct readiness *readiness)
{
    struct awaited_key *first = readiness->keys;

    readiness->keys = first->next;
    free(first);
}

static void forget_scan(struct readiness *readiness)
{
    while (readiness->keys != NULL)
        drop_first_key(readiness);
    readiness->scanned = false;
    readiness->lock_count = 0;
}

/* Collect the locks that are not on every node, and record the nodes that could not be scanned.
 * Return REDLOCK_OK unless waiting will not help. */
static int scan_keys(struct readiness *readiness)
{
    struct client *client = readiness->client;
    int rc = redlock_list(client->handle, NULL, add_key_if_partial, readiness, client->results,
                          client->node_count, &client->error);

    if (rc == REDLOCK_ERR_MEMORY || readiness->out_of_memory)
        return REDLOCK_ERR_MEMORY;
    for (size_t i = 0; i < client->node_count; i++) {
        if (client->results[i].vote == REDLOCK_VOTE_ERROR)
            readiness->obstacles[i] = OBSTACLE_NO_SCAN;
        else if (client->results[i].vote != REDLOCK_VOTE_OURS)
            readiness->obstacles[i] = OBSTACLE_NO_REPLY;
    }
    readiness->scanned = all_ready(readiness);
    if (!readiness->scanned)
        forget_scan(readiness);
    return count_obstacles(readiness, OBSTACLE_NO_SCAN) > 0 ? REDLOCK_ERR_MISCONFIGURED
                                                            : REDLOCK_OK;
}

/* Record the nodes that lack a held lock, or have a key that could keep its next owner off them.
 * Each key has to agree only once, because busy nodes never agree on all keys at the same moment.
 * Return REDLOCK_OK unless waiting will not help. */
static int compare_keys(struct readiness *readiness)
{
    struct client *client = readiness->client;
    int rc = readiness->scanned ? REDLOCK_OK : scan_keys(readiness);

    while (rc == REDLOCK_OK && readiness->keys != NULL) {
        const struct awaited_key *key = readiness->keys;
        redlock_inspection lock;
        bool held;

        rc = redlock_inspect(client->handle, key->bytes, key->len, &lock, client->results,
                             client->node_count, NULL);
        if (rc != REDLOCK_OK)
            break;
        held = lock.state == REDLOCK_LOCK_HELD;
        for (size_t i = 0; i < client->node_count; i++) {
            const redlock_node_result *node = &client->results[i];

            if (held ? strcmp(node->owner, lock.owner) != 0 : node->vote != REDLOCK_VOTE_FREE)
                readiness->obstacles[i] = OBSTACLE_KEY;
        }
        if (!all_ready(readiness)) {
            snprintf(readiness->key_text, sizeof readiness->key_text,
                     held ? "it lacks the lock '%.*s', which must first be restored or end"
                          : "it has a leftover key '%.*s', which must first expire",
                     (int)(key->len < KEY_SHOWN ? key->len : KEY_SHOWN), key->bytes);
            break;
        }
        drop_first_key(readiness);
    }
    return rc;
}

/* Return REDLOCK_OK, or an error if the nodes will not become ready with the current settings. */
static int check_settings(const struct readiness *readiness)
{
    const struct client *client = readiness->client;

    for (size_t i = 0; i < client->node_count; i++)
        if (readiness->obstacles[i] == OBSTACLE_NO_GRANT &&
            client_is_denial(client->results[i].refusal))
            return REDLOCK_ERR_AUTH;
    return client_find_wrong_setting(client, client->results);
}

/* Read the state of the nodes, print what has changed and update end_ns. Return the library's
 * result. */
static int poll_nodes(struct readiness *readiness)
{
    struct client *client = readiness->client;
    struct readiness before = *readiness;
    redlock_inspection unused;
    char wait[DURATION_TEXT_LEN];
    bool granted = false, reconnected = false;
    /* An idle client would notice neither a flush nor a node that hangs. */
    int rc = redlock_inspect(client->handle, PROBE_KEY, 0, &unused, client->results,
                             client->node_count, NULL);

    if (rc != REDLOCK_OK)
        return rc;
    node_status_read(client, &readiness->health);
    for (size_t i = 0; i < client->node_count; i++) {
        readiness->obstacles[i] = find_obstacle(readiness, i);
        /* A new connection reveals a restart, even where the run ID cannot be read. */
        reconnected |= readiness->health.nodes[i].connects != before.health.nodes[i].connects;
    }
    if (count_obstacles(readiness, OBSTACLE_CLUSTER) > 0)
        return REDLOCK_ERR_MISCONFIGURED;
    if (all_ready(readiness)) {
        rc = probe_grants(readiness);
        if (rc == REDLOCK_ERR_ARGUMENT || rc == REDLOCK_ERR_MISCONFIGURED)
            return rc;
        granted = rc == REDLOCK_OK && all_ready(readiness);
    }
    if (!granted || reconnected) {
        forget_scan(readiness);
        readiness->end_ns = CLOCK_NEVER;
    }
    /* A single node always agrees with itself. */
    rc = granted && client->node_count > 1 ? compare_keys(readiness) : REDLOCK_OK;
    if (rc != REDLOCK_OK)
        return rc;
    for (size_t i = 0; i < client->node_count; i++)
        if (readiness->obstacles[i] != OBSTACLE_NONE &&
            readiness->obstacles[i] != before.obstacles[i])
            print_obstacle(readiness, i, "waiting for ");
    if (granted && all_ready(readiness) && readiness->end_ns == CLOCK_NEVER) {
        readiness->end_ns = clock_now_ns() + clock_ms_to_ns(restore_ms(readiness));
        print_message(client->args,
                      "all nodes grant locks and have the same ones; waiting %s for owners to "
                      "confirm their keys",
                      duration_text(restore_ms(readiness), wait));
    }
    return check_settings(readiness);
}

/* Wait until the nodes have stayed ready until end_ns, and return the result. A terminating signal
 * ends the wait with REDLOCK_CANCELLED and is stored in *signal_number. */
static int await_readiness(struct readiness *readiness, const struct self_pipe *events,
                           int *signal_number)
{
    int64_t wait_ms = readiness->client->args->wait_ms;
    int64_t give_up_ns =
        wait_ms == REDLOCK_WAIT_FOREVER ? CLOCK_NEVER : clock_now_ns() + clock_ms_to_ns(wait_ms);

    for (;;) {
        int64_t checked_ns = clock_now_ns();
        int rc = poll_nodes(readiness);

        if (rc != REDLOCK_OK || checked_ns >= readiness->end_ns)
            return rc;
        if (clock_now_ns() >= give_up_ns)
            return REDLOCK_TIMED_OUT;
        *signal_number = client_sleep(events, clock_now_ns() + clock_ms_to_ns(POLL_MS));
        if (*signal_number != 0)
            return REDLOCK_CANCELLED;
    }
}

/* ---- output ------------------------------------------------------------- */

static const char *describe_result(const struct readiness *readiness, int rc)
{
    if (count_obstacles(readiness, OBSTACLE_CLUSTER) > 0)
        return "cannot judge the health of a cluster; see \"Restarting a cluster\" in "
               "docs/sentinel-and-cluster.md";
    if (count_obstacles(readiness, OBSTACLE_NO_SCAN) > 0)
        return "cannot check the locks; allow the scan, or wait for the longest TTL and a few "
               "seconds more before the next restart";
    switch (rc) {
    case REDLOCK_OK:
        return "all nodes are ready; the next node may be restarted";
    case REDLOCK_CANCELLED:
        return "interrupted; do not restart another node yet";
    case REDLOCK_TIMED_OUT:
        return readiness->end_ns == CLOCK_NEVER
                   ? "timed out; do not restart another node, because these are not ready:"
                   : "timed out before owners had time to confirm their keys; raise --timeout";
    case REDLOCK_ERR_AUTH:
        return message_auth_failed(readiness->client);
    default:
        return redlock_strerror(rc);
    }
}

static int print_json(const struct readiness *readiness, int rc, int status)
{
    const struct cli_args *args = readiness->client->args;
    json_t *node_array = json_array();
    json_t *json = json_object();

    format_set_text(&json, "command", args->name);
    format_set_text(&json, "result", message_result_name(rc));
    format_set_text(&json, "text", describe_result(readiness, rc));
    format_set(&json, "status", json_integer(status));
    node_status_add_mode_json(&json, args);
    for (size_t i = 0; i < readiness->health.count; i++) {
        json_t *entry = json_object();

        format_set_text(&entry, "address", readiness->health.nodes[i].address);
        format_set(&entry, "ready", json_boolean(readiness->obstacles[i] == OBSTACLE_NONE));
        format_set_text(&entry, "text", describe_obstacle(readiness, i));
        node_status_add_json(&entry, &readiness->health.nodes[i]);
        format_append(&node_array, entry);
    }
    format_set(&json, "nodes", node_array);
    return message_print_json(args, json, status);
}

/* Wait for the nodes, print the result and return the exit status. */
static int run_wait_ready(struct client *client, const struct self_pipe *events)
{
    struct readiness readiness = {.client = client, .end_ns = CLOCK_NEVER};
    int signal_number = 0;
    int rc = await_readiness(&readiness, events, &signal_number);
    int status =
        signal_number != 0 ? CLI_SIGNAL_BASE + signal_number : exit_status_for(client->args, rc);

    forget_scan(&readiness);
    if (client->args->json)
        return print_json(&readiness, rc, status);
    if (rc != REDLOCK_OK)
        print_message(client->args, "%s", describe_result(&readiness, rc));
    else if (!client->args->quiet)
        puts(describe_result(&readiness, rc));
    for (size_t i = 0; i < client->node_count; i++)
        if (readiness.obstacles[i] != OBSTACLE_NONE)
            print_obstacle(&readiness, i, "  ");
    return status;
}

int command_wait_ready(const struct cli_args *args)
{
    return client_run(args, run_wait_ready);
}
