/* Replication between nodes; see runtime.h. Always over ports of 127.0.0.1. */
#include "common/subprocess.h"
#include "testkit/db/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    SYNC_MS = 15000,
    SYNC_PAUSE_MS = 10,
    VALUE_SIZE = 64
};

/* A field of INFO replication. -1: no answer, or no such field. */
static int get_field(struct db *db, unsigned node, const char *name, char value[VALUE_SIZE])
{
    redisReply *reply = db_command(db, node, "INFO replication");
    const char *at;
    char wanted[VALUE_SIZE];
    int rc = -1;

    (void)snprintf(wanted, sizeof wanted, "\n%s:", name);
    if (reply != NULL && reply->type == REDIS_REPLY_STRING &&
        (at = strstr(reply->str, wanted)) != NULL) {
        at += strlen(wanted);
        (void)snprintf(value, VALUE_SIZE, "%.*s", (int)strcspn(at, "\r\n"), at);
        rc = 0;
    }
    freeReplyObject(reply);
    return rc;
}

static bool has_link(struct db *db, unsigned node)
{
    char value[VALUE_SIZE];

    return get_field(db, node, "master_link_status", value) == 0 && strcmp(value, "up") == 0;
}

/* -1: unknown. */
static long long offset_of(struct db *db, unsigned node, const char *name)
{
    char value[VALUE_SIZE];

    return get_field(db, node, name, value) == 0 ? strtoll(value, NULL, 10) : -1;
}

/* Has all that its primary had at some time after the link was up. */
static int await_sync(struct db *db, unsigned node, unsigned of)
{
    int64_t until_ms = subprocess_now_ms() + SYNC_MS;
    long long wanted = -1;

    while (wanted < 0 || offset_of(db, node, "slave_repl_offset") < wanted) {
        if (subprocess_now_ms() >= until_ms)
            return db_fail(db, "node %u does not become a replica of node %u within %d s", node, of,
                           SYNC_MS / 1000);
        if (wanted < 0 && has_link(db, node))
            wanted = offset_of(db, of, "master_repl_offset");
        else if (!subprocess_pause(SYNC_PAUSE_MS))
            return db_fail(db, "interrupted");
    }
    return 0;
}

/* Starts it again, if that is what it takes to reach other nodes' ports. */
static int reach_host(struct db *db, unsigned node)
{
    if (db->ops->reach_host == NULL || db_at(db, node)->on_host)
        return 0;
    if (db_kill(db, node) != 0 || db->ops->reach_host(db, node, true) != 0)
        return -1;
    return db_restart(db, node, RESTART_WITH_DATA, NULL);
}

int db_replicate(struct db *db, unsigned node, unsigned of)
{
    if (node == of)
        return db_fail(db, "node %u cannot be a replica of itself", node);
    if (reach_host(db, node) != 0 ||
        db_execute(db, node, "REPLICAOF 127.0.0.1 %d", db_port(db, of)) != 0)
        return -1;
    return await_sync(db, node, of);
}

/* It looks for a primary where there is none, and remains a replica with the data it has. */
int db_cut_replica(struct db *db, unsigned node)
{
    return db_execute(db, node, "REPLICAOF 127.0.0.1 %d", db->nowhere_port);
}

int db_promote(struct db *db, unsigned node)
{
    return db_execute(db, node, "REPLICAOF NO ONE");
}
