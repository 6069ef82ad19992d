/* Replication between nodes, over their loopback ports. */
#include "testkit/db/internal.h"

#include "common/clock.h"
#include "common/info.h"
#include "common/subprocess.h"

#include <string.h>

enum {
    SYNC_TIMEOUT_MS = 30000,
    SYNC_POLL_MS = 5
};

/* Return the node's replication offset, or -1 if it is unreachable or a disconnected replica. */
static int64_t read_offset(struct db *db, unsigned node)
{
    redisReply *reply = db_command(db, node, "INFO replication");
    const char *info = reply == NULL ? NULL : reply->str;
    int64_t offset = info_get_number(info, "master_repl_offset");
    char status[8];

    if (info_get_text(info, "master_link_status", status, sizeof status) &&
        strcmp(status, "up") != 0)
        offset = -1;
    freeReplyObject(reply);
    return offset;
}

/* Wait until the replica has connected and reached the offset that its primary had by then. */
static int await_sync(struct db *db, unsigned node, unsigned primary)
{
    int64_t deadline_ms = clock_now_ms() + SYNC_TIMEOUT_MS, target = -1;

    while (clock_now_ms() < deadline_ms) {
        int64_t offset = read_offset(db, node);

        if (offset >= 0 && target < 0)
            target = read_offset(db, primary);
        if (target >= 0 && offset >= target)
            return 0;
        if (!subprocess_pause(SYNC_POLL_MS))
            return db_fail(db, "interrupted");
    }
    return db_fail(db, "node %u did not sync with node %u within %d s", node, primary,
                   SYNC_TIMEOUT_MS / 1000);
}

int db_replicate(struct db *db, unsigned node, unsigned primary)
{
    if (node == primary)
        return db_fail(db, "node %u cannot be a replica of itself", node);
    /* Do not store an RDB file, which the node would load at its next start. Redis 5 lacks this
     * setting. */
    (void)db_execute(db, node, "CONFIG SET repl-diskless-load swapdb");
    if (db_execute(db, node, "REPLICAOF 127.0.0.1 %d", db_port(db, primary)) != 0)
        return -1;
    return await_sync(db, node, primary);
}

int db_cut_replica(struct db *db, unsigned node)
{
    return db_execute(db, node, "REPLICAOF 127.0.0.1 %d", db->closed_port);
}

int db_promote(struct db *db, unsigned node)
{
    return db_execute(db, node, "REPLICAOF NO ONE");
}
