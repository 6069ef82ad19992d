#include "cluster.h"

#include <string.h>

#include "fuzz.h"

#define NS_PER_MS INT64_C(1000000)

enum {
    SETTLE_ROUND_TRIPS = 8,
    FIRST_PORT = 7000,
    SHARD_SLOTS = REDLOCK__HASH_SLOTS / CLUSTER_HOSTS + 1
};

static void fill_random(void *context, void *buffer, size_t len)
{
    struct cluster *cluster = context;

    for (size_t i = 0; i < len; i++) {
        cluster->random_state = cluster->random_state * UINT64_C(6364136223846793005) + 1;
        ((uint8_t *)buffer)[i] = (uint8_t)(cluster->random_state >> 56);
    }
}

static int64_t read_wall_clock(void *context)
{
    const struct cluster *cluster = context;

    return (SIM_START_WALL_NS + cluster->now_ns) / 1000 + cluster->clock_error_us;
}

/* Make `node` and its server a Sentinel service or a Redis Cluster. */
static void set_topology(struct cluster *cluster, struct redlock__conn_config *node,
                         enum topology topology)
{
    static const struct redlock__host seed = {"10.0.0.1", FIRST_PORT + 1, ""};

    cluster->topology = topology;
    cluster->sentinels =
        (struct redlock__sentinels){.service = "locks",
                                    .count = CLUSTER_HOSTS,
                                    .hosts = {{.name = "s", .port = FIRST_PORT},
                                              {.name = "s", .port = FIRST_PORT + 1},
                                              {.name = "::1", .port = FIRST_PORT + 2}}};
    cluster->owner = cluster->importer = CLUSTER_HOSTS - 1;
    cluster->servers[0].mode = topology >= TOPOLOGY_CLUSTER ? "cluster" : NULL;
    node->sentinels = topology == TOPOLOGY_SENTINEL ? &cluster->sentinels : NULL;
    node->seeds = &seed;
    node->seed_count = topology == TOPOLOGY_SEEDED_CLUSTER;
}

struct cluster *cluster_new(struct redlock__engine_config config, uint32_t server_kind,
                            enum topology topology)
{
    struct cluster *cluster = calloc(1, sizeof *cluster);
    struct redlock__conn_config nodes[CLUSTER_NODES];

    FUZZ_CHECK(cluster != NULL);
    cluster->node_count = config.node_count;
    cluster->now_ns = 100000 * NS_PER_MS;
    for (uint32_t i = 0; i < config.node_count; i++) {
        nodes[i] = (struct redlock__conn_config){.client_name = "fuzz",
                                                 .password = i == 1 ? "secret" : NULL,
                                                 .connect_timeout_ns = 1000 * NS_PER_MS,
                                                 .response_timeout_ns = 2000 * NS_PER_MS};
        (void)snprintf(nodes[i].address, sizeof nodes[i].address, "node%u:6379", i);
        sim_server_init(&cluster->servers[i], i);
        cluster->servers[i].password = nodes[i].password;
        cluster->servers[i].native = sim_server_kind(server_kind);
    }
    set_topology(cluster, &nodes[0], topology);
    config.nodes = nodes;
    config.entropy = fill_random;
    config.wall_clock_us = read_wall_clock;
    config.context = cluster;
    cluster->engine = redlock__engine_new(&config, cluster->now_ns);
    FUZZ_CHECK(cluster->engine != NULL);
    return cluster;
}

void cluster_free(struct cluster *cluster)
{
    redlock__engine_free(cluster->engine);
    for (uint32_t i = 0; i < cluster->node_count; i++)
        sim_server_destroy(&cluster->servers[i]);
    free(cluster);
}

static void deliver(struct cluster *cluster, uint32_t conn, const char *data, size_t len)
{
    if (len > 0)
        redlock__engine_receive(cluster->engine, conn, data, len, cluster->now_ns);
}

static void deliver_corrupted(struct cluster *cluster, uint32_t conn, const struct sim_reply *reply,
                              const struct corruption *corruption)
{
    const char *string = reply->data + (strncmp(reply->data, "*2\r\n", 4) == 0 ? 4 : 0);
    bool in_string = corruption->in_string && string[0] == '$' && string[1] != '-';
    const char *start = in_string ? strchr(string, '\n') + 1 : reply->data;
    const char *end = reply->data + reply->len;
    size_t len = in_string ? strtoul(string + 1, NULL, 10) : reply->len;
    size_t offset = corruption->offset % (len + 1);
    size_t removed = corruption->removed < len - offset ? corruption->removed : len - offset;
    const char *rest = start + offset + removed;

    cluster->faulty |= 1u << redlock__engine_conn_node(cluster->engine, conn);
    if (in_string) {
        char header[32];

        (void)snprintf(header, sizeof header, "$%zu\r\n", len - removed + corruption->text_len);
        deliver(cluster, conn, reply->data, (size_t)(string - reply->data));
        deliver(cluster, conn, header, strlen(header));
    }
    deliver(cluster, conn, start, offset);
    deliver(cluster, conn, corruption->text, corruption->text_len);
    deliver(cluster, conn, rest, (size_t)(end - rest));
}

/* Return the host that a connection leads to. Every address leads to one. */
static uint32_t find_host(const struct redlock__conn *conn)
{
    const struct redlock__host *host = redlock__conn_host(conn);

    return host != NULL && host->port >= FIRST_PORT
               ? (uint32_t)(host->port - FIRST_PORT) % CLUSTER_HOSTS
               : 0;
}

static uint32_t find_shard_owner(const struct cluster *cluster, uint32_t shard)
{
    return shard == CLUSTER_HOSTS - 1 ? cluster->owner : shard;
}

/* Reply to CLUSTER NODES. The IDs are short, so that a corruption's offset reaches every byte. */
static void reply_members(const struct cluster *cluster, uint32_t host, struct sim_reply *reply)
{
    char text[512];
    FILE *out = fmemopen(text, sizeof text, "w");

    FUZZ_CHECK(out != NULL);
    for (uint32_t i = 0; i < CLUSTER_HOSTS; i++) {
        (void)fprintf(out, "m%u 10.0.0.%u:%u@1%s %smaster%s - 0 0 1 connected", i, i,
                      FIRST_PORT + i, i == 2 ? ",name" : "", i == host ? "myself," : "",
                      (cluster->unreachable >> i & 1) != 0 ? ",fail" : "");
        for (uint32_t shard = 0; shard < CLUSTER_HOSTS; shard++)
            if (find_shard_owner(cluster, shard) == i)
                (void)fprintf(
                    out, " %u-%u", shard * SHARD_SLOTS,
                    (shard == CLUSTER_HOSTS - 1 ? REDLOCK__HASH_SLOTS : (shard + 1) * SHARD_SLOTS) -
                        1);
        (void)fputc('\n', out);
    }
    (void)fclose(out);
    sim_reply_bulk(reply, text);
}

/* Reply with MOVED or ASK, unless `host` serves the command's key. */
static void redirect(const struct cluster *cluster, uint32_t host, const struct sim_args *args,
                     struct sim_reply *reply)
{
    size_t key = sim_key_index(args);
    uint32_t slot = redlock__key_slot(args->data[key], args->len[key]), shard = slot / SHARD_SLOTS;
    uint32_t owner = find_shard_owner(cluster, shard);
    uint32_t server = shard == CLUSTER_HOSTS - 1 ? cluster->importer : owner;
    uint32_t next = host == owner ? server : owner;

    if (host != server)
        reply->len =
            (size_t)snprintf(reply->data, sizeof reply->data, "-%s %u 10.0.0.%u:%u\r\n",
                             host == owner ? "ASK" : "MOVED", slot, next, FIRST_PORT + next);
}

/* Reply as a Sentinel or a member of node 0. Leave `reply` empty if the model server is to. */
static void reply_as_host(const struct cluster *cluster, uint32_t host, const struct sim_args *args,
                          struct sim_reply *reply)
{
    enum sim_command command = sim_classify(args);

    if (command == SIM_CLUSTER_NODES)
        reply_members(cluster, host, reply);
    else if (command == SIM_ASKING)
        (void)strcpy(reply->data, "+OK\r\n");
    else if (command == SIM_SENTINEL_MASTER)
        (void)strcpy(reply->data, "*2\r\n$12\r\nconfig-epoch\r\n$1\r\n5\r\n");
    else if (command == SIM_SENTINEL_ADDRESS)
        (void)snprintf(reply->data, sizeof reply->data, "*2\r\n$8\r\n10.0.0.%u\r\n$4\r\n%u\r\n",
                       cluster->owner, FIRST_PORT + cluster->owner);
    else if (command == SIM_INFO_SENTINEL)
        sim_reply_bulk(reply, "master0:name=a,status=ok\r\nmaster1:name=b,status=ok\r\n");
    else if (cluster->topology >= TOPOLOGY_CLUSTER && sim_has_key(command))
        redirect(cluster, host, args, reply);
    reply->len = strlen(reply->data);
}

/* Execute the oldest command of connection `i`. Return false if there is none. */
static bool answer_command(struct cluster *cluster, uint32_t i)
{
    struct redlock__conn *conn = redlock__engine_conn(cluster->engine, i);
    uint32_t node = redlock__engine_conn_node(cluster->engine, i);
    struct sim_peer peer = {.authenticated = true};
    struct sim_reply reply = {0};
    struct sim_args args;
    size_t len;
    const char *output = redlock__conn_output(conn, &len);

    if (len == 0 || cluster->servers[node].paused)
        return false;
    len = sim_parse(output, len, &args);
    FUZZ_CHECK(len != 0 && len != SIZE_MAX); /* No reply may lead to a malformed command. */

    const struct corruption *corruption = &cluster->corruptions[sim_classify(&args)];

    if (node == 0)
        reply_as_host(cluster, find_host(conn), &args, &reply);
    if (reply.len == 0)
        sim_server_execute(&cluster->servers[node], &peer, &args, cluster->now_ns, &reply);
    redlock__conn_sent(conn, len);
    if ((corruption->nodes >> node & corruption->hosts >> find_host(conn) & 1) != 0)
        deliver_corrupted(cluster, i, &reply, corruption);
    else
        deliver(cluster, i, reply.data, reply.len);
    return true;
}

void cluster_round_trip(struct cluster *cluster)
{
    for (uint32_t i = 0; i < redlock__engine_conn_count(cluster->engine); i++) {
        struct redlock__conn *conn = redlock__engine_conn(cluster->engine, i);

        if (conn == NULL)
            continue;
        while (answer_command(cluster, i))
            continue;
        bool connects = redlock__conn_take_task(conn, cluster->now_ns) == REDLOCK__TASK_CONNECT;

        if (redlock__engine_conn_node(cluster->engine, i) == 0 &&
            redlock__conn_phase(conn) != REDLOCK__CONN_DOWN &&
            (cluster->unreachable >> find_host(conn) & 1) != 0)
            redlock__engine_conn_failed(cluster->engine, i, "connection refused", cluster->now_ns);
        else if (connects)
            redlock__engine_connected(cluster->engine, i, cluster->now_ns);
    }
    cluster->now_ns += NS_PER_MS;
    redlock__engine_step(cluster->engine, cluster->now_ns);
}

void cluster_settle(struct cluster *cluster)
{
    for (int i = 0; i < SETTLE_ROUND_TRIPS; i++)
        cluster_round_trip(cluster);
}

void cluster_restart(struct cluster *cluster, uint32_t node)
{
    cluster->faulty |= 1u << node;
    sim_server_flush(&cluster->servers[node]);
    sim_server_start(&cluster->servers[node], cluster->now_ns);
    redlock__engine_conn_failed(cluster->engine, node, "connection reset", cluster->now_ns);
}

void cluster_check_validity(struct cluster *cluster, const struct redlock__lease *lease)
{
    struct redlock__value value = redlock__claim_value(lease->claim);
    uint32_t count = 0;

    for (uint32_t i = 0; i < cluster->node_count; i++) {
        struct sim_server *server = &cluster->servers[i];
        const struct sim_entry *entry = sim_server_find(server, 0, "key", 3, cluster->now_ns);
        bool stored = entry != NULL && strcmp(entry->value, value.text) == 0 &&
                      entry->when_ms >= sim_server_wall_ms(server, lease->deadline_ns);

        count += stored || (cluster->faulty >> i & 1) != 0;
    }
    FUZZ_CHECK(count > cluster->node_count / 2);
}
