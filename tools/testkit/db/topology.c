/* Sentinels and clusters. Nodes are restarted in these roles, and lose them at the next reset. */
#include "testkit/db/internal.h"

#include "common/clock.h"
#include "common/subprocess.h"

#include <stdlib.h>
#include <string.h>

enum {
    SLOTS = 16384,
    POLL_MS = 10
};

typedef bool ready_fn(struct db *db, unsigned node, unsigned expected);

static int await_ready(struct db *db, unsigned node, ready_fn *is_ready, unsigned expected)
{
    int64_t deadline_ms = clock_now_ms() + DB_TIMEOUT_MS;

    while (!is_ready(db, node, expected)) {
        if (clock_now_ms() >= deadline_ms)
            return db_fail(db, "node %u did not discover the other nodes within %d s", node,
                           DB_TIMEOUT_MS / 1000);
        if (!subprocess_pause(POLL_MS))
            return db_fail(db, "interrupted");
    }
    return 0;
}

static int require_processes(struct db *db)
{
    if (db->kind == DB_PROCESS)
        return 0;
    return db_fail(db, "Sentinels and clusters need local processes; use --runtime process");
}

static int replication_port(const struct db *db, unsigned node)
{
    return db->nodes[node].tls_port != 0 ? db->nodes[node].tls_port : db_port(db, node);
}

/* ---- Sentinel ---- */

/* Append to the ordinary configuration. Naming the other Sentinels saves 2 s of discovery. */
static int write_sentinel_config(struct db *db, unsigned node, const struct db_sentinels *group)
{
    char path[DB_PATH_SIZE];
    FILE *file = fopen(db_node_path(db, node, "redis.conf", path), "ae");

    if (file == NULL)
        return db_fail(db, "cannot open %s", path);
    if (db->nodes[node].tls_port != 0)
        (void)fputs("tls-replication yes\n", file);
    (void)fprintf(file,
                  "sentinel myid %040u\n"
                  "sentinel announce-ip 127.0.0.1\n"
                  "sentinel monitor " DB_SERVICE " 127.0.0.1 %d %u\n"
                  "sentinel down-after-milliseconds " DB_SERVICE " %d\n"
                  "sentinel failover-timeout " DB_SERVICE " %d\n",
                  node, replication_port(db, group->primary), group->count / 2 + 1,
                  group->down_after_ms, 5 * group->down_after_ms);
    (void)fprintf(file, "sentinel config-epoch " DB_SERVICE " %u\nsentinel current-epoch %u\n",
                  group->epoch, group->epoch);
    for (unsigned other = group->first; other < group->first + group->count; other++)
        if (other != node)
            (void)fprintf(file, "sentinel known-sentinel " DB_SERVICE " 127.0.0.1 %d %040u\n",
                          replication_port(db, other), other);
    return fclose(file) == 0 ? 0 : db_fail(db, "cannot write %s", path);
}

static bool has_field(const redisReply *fields, const char *name, const char *value)
{
    for (size_t i = 0; i + 1 < fields->elements; i += 2)
        if (strcmp(fields->element[i]->str, name) == 0)
            return strcmp(fields->element[i + 1]->str, value) == 0;
    return false;
}

/* Return true if the Sentinel could promote any of the `expected` replicas. */
static bool knows_replicas(struct db *db, unsigned node, unsigned expected)
{
    redisReply *reply = db_command(db, node, "SENTINEL REPLICAS " DB_SERVICE);
    unsigned found = 0;

    for (size_t i = 0; reply != NULL && i < reply->elements; i++)
        found += has_field(reply->element[i], "flags", "slave") &&
                 has_field(reply->element[i], "master-link-status", "ok");
    freeReplyObject(reply);
    return found >= expected;
}

int db_start_sentinels(struct db *db, const struct db_sentinels *group)
{
    unsigned end = group->first + group->count;

    if (require_processes(db) != 0)
        return -1;
    for (unsigned node = group->first; node < end; node++) {
        db->nodes[node].sentinel = false; /* discards the configuration of an earlier group */
        if (db_kill(db, node) != 0 || db_write_config(db, node) != 0 ||
            write_sentinel_config(db, node, group) != 0)
            return -1;
        db->nodes[node].sentinel = true;
        if (db_restart(db, node, RESTART_EMPTY) != 0)
            return -1;
    }
    for (unsigned node = group->first; node < end; node++)
        if (await_ready(db, node, knows_replicas, group->replicas) != 0)
            return -1;
    return 0;
}

unsigned db_ask_sentinel(struct db *db, unsigned sentinel)
{
    redisReply *reply = db_command(db, sentinel, "SENTINEL GET-MASTER-ADDR-BY-NAME " DB_SERVICE);
    long port =
        reply != NULL && reply->elements == 2 ? strtol(reply->element[1]->str, NULL, 10) : 0;

    freeReplyObject(reply);
    for (unsigned node = 1; node <= db->node_count; node++)
        if (replication_port(db, node) == port)
            return node;
    return 0;
}

/* ---- Cluster ---- */

static unsigned count_matches(struct db *db, unsigned node, const char *command, const char *text)
{
    redisReply *reply = db_command(db, node, command);
    unsigned count = 0;

    for (const char *at = reply != NULL ? reply->str : NULL;
         at != NULL && (at = strstr(at, text)) != NULL; at++)
        count++;
    freeReplyObject(reply);
    return count;
}

static bool knows_primaries(struct db *db, unsigned node, unsigned expected)
{
    return count_matches(db, node, "CLUSTER NODES", "master -") == expected;
}

/* With cluster-require-full-coverage off, the state is ok before the node knows every slot. */
static bool is_serving(struct db *db, unsigned node, unsigned replicas)
{
    return count_matches(db, node, "CLUSTER NODES", "slave ") == replicas &&
           count_matches(db, node, "CLUSTER NODES", ",fail") == 0 &&
           count_matches(db, node, "CLUSTER INFO", "cluster_state:ok") == 1 &&
           count_matches(db, node, "CLUSTER INFO", "cluster_slots_assigned:16384") == 1 &&
           count_matches(db, node, "INFO replication", "master_link_status:down") == 0;
}

static bool knows_member(struct db *db, unsigned node, unsigned member)
{
    redisReply *id = db_command(db, member, "CLUSTER MYID");
    bool known = id != NULL && count_matches(db, node, "CLUSTER NODES", id->str) != 0;

    freeReplyObject(id);
    return known;
}

/* Restart the node in cluster mode. Distinct epochs save the nodes from resolving collisions. */
static int enable_cluster(struct db *db, unsigned node)
{
    db->nodes[node].cluster = true;
    if (db_kill(db, node) != 0 || db_restart(db, node, RESTART_EMPTY) != 0)
        return -1;
    return db_execute(db, node, "CLUSTER SET-CONFIG-EPOCH %u", node);
}

/* Introduce the node to the nodes from `first` up to, but not including, `end`. */
static int meet_nodes(struct db *db, unsigned node, unsigned first, unsigned end)
{
    for (unsigned other = first; other < end; other++)
        if (db_execute(db, node, "CLUSTER MEET 127.0.0.1 %d", replication_port(db, other)) != 0)
            return -1;
    return 0;
}

/* A short timeout is needed until the cluster has formed, because it also speeds up the gossip. */
static int disable_failover(struct db *db, unsigned node)
{
    return db_execute(db, node, "CONFIG SET cluster-node-timeout %d", DB_NO_FAILOVER_MS);
}

static unsigned end_of(const struct db_cluster *cluster)
{
    return cluster->first + cluster->shards * (1 + cluster->replicas);
}

static int join_shard(struct db *db, unsigned node, unsigned primary)
{
    redisReply *id = db_command(db, primary, "CLUSTER MYID");
    int rc = id == NULL ? -1 : db_execute(db, node, "CLUSTER REPLICATE %s", id->str);

    freeReplyObject(id);
    return rc;
}

/* Wait until the nodes serve requests, and cannot stop doing so because one of them is slow. */
static int settle_nodes(struct db *db, const struct db_cluster *cluster, unsigned first,
                        unsigned end)
{
    unsigned replicas = cluster->shards * cluster->replicas;

    for (unsigned node = first; node < end; node++)
        if (await_ready(db, node, is_serving, replicas) != 0)
            return -1;
    for (unsigned node = first; node < end; node++)
        if (disable_failover(db, node) != 0)
            return -1;
    for (unsigned node = first; node < end; node++)
        if (await_ready(db, node, is_serving, replicas) != 0)
            return -1;
    return 0;
}

/* Redis 6 lacks ADDSLOTSRANGE. */
int db_add_slots(struct db *db, unsigned node, unsigned first, unsigned end)
{
    for (unsigned slot = first; slot < end;) {
        char command[8192] = "CLUSTER ADDSLOTS";
        size_t length = strlen(command);

        while (slot < end && length + sizeof " 16383" <= sizeof command)
            length += (size_t)snprintf(command + length, sizeof command - length, " %u", slot++);
        if (db_execute(db, node, command) != 0)
            return -1;
    }
    return 0;
}

int db_start_cluster(struct db *db, const struct db_cluster *cluster)
{
    unsigned first = cluster->first, shards = cluster->shards, end = end_of(cluster);

    if (require_processes(db) != 0)
        return -1;
    for (unsigned node = first, i = 0; node < end; node++, i++) {
        if (enable_cluster(db, node) != 0)
            return -1;
        if (i < shards && db_add_slots(db, node, i * SLOTS / shards, (i + 1) * SLOTS / shards) != 0)
            return -1;
        if (meet_nodes(db, node, first, node) != 0)
            return -1;
    }
    for (unsigned node = first; node < end; node++)
        if (await_ready(db, node, knows_primaries, end - first) != 0)
            return -1;
    for (unsigned node = first + shards; node < end; node++)
        if (join_shard(db, node, first + (node - first) % shards) != 0)
            return -1;
    return settle_nodes(db, cluster, first, end);
}

int db_join_cluster(struct db *db, const struct db_cluster *cluster, unsigned node)
{
    if (!db->nodes[node].cluster && enable_cluster(db, node) != 0)
        return -1;
    if (db_execute(db, node, "CONFIG SET cluster-node-timeout %d", DB_CLUSTER_TIMEOUT_MS) != 0 ||
        meet_nodes(db, node, cluster->first, end_of(cluster)) != 0)
        return -1;
    for (unsigned member = cluster->first; member < end_of(cluster); member++)
        if (await_ready(db, member, knows_member, node) != 0)
            return -1;
    return settle_nodes(db, cluster, node, node + 1);
}
