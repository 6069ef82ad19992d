/* Skips the quarantine with which strict mode greets a new node. */
#include "testkit/db/internal.h"

#include "common/clock.h"
#include "proto/marker.h"
#include "redlock.h"

enum {
    MARKER_TIMEOUT_MS = 30000,
    MARKER_POLL_MS = 1
};

/* Moves the time of a marker of the current run back to 2001. Returns 0 if there is none yet. */
static const char backdate_script[] =
    "local marker = redis.call('GET', KEYS[1]) or '' "
    "if not marker:find(redis.call('INFO', 'server'):match('run_id:(%x+)'), 1, true) then "
    "return 0 end "
    "redis.call('SET', KEYS[1], (marker:gsub('since=%d+', 'since=1000000000000000'))) "
    "return 1";

/* Backdate the node's marker as soon as a client has written it. */
static int backdate_marker(struct db *db, unsigned node, redisContext *connection)
{
    int64_t give_up_ms = clock_now_ms() + MARKER_TIMEOUT_MS;

    while (clock_now_ms() < give_up_ms) {
        redisReply *reply =
            redisCommand(connection, "EVAL %s 1 " REDLOCK__MARKER_KEY, backdate_script);
        int rc = reply == NULL ? -1 : reply->type != REDIS_REPLY_INTEGER ? -1 : (int)reply->integer;

        if (rc < 0)
            (void)db_fail(db, "cannot backdate the marker of node %u: %s", node,
                          reply != NULL && reply->str != NULL ? reply->str : connection->errstr);
        freeReplyObject(reply);
        if (rc != 0)
            return rc < 0 ? -1 : 0;
        clock_sleep_ns(clock_ms_to_ns(MARKER_POLL_MS));
    }
    return db_fail(db, "node %u got no marker, so it is unsuitable for strict mode", node);
}

int db_skip_quarantine(struct db *db, unsigned node)
{
    redlock_options options = {.max_ttl_ms = 1000,
                               .allow_eviction = 1,
                               .node_timeout_ms = MARKER_TIMEOUT_MS,
                               .connect_timeout_ms = MARKER_TIMEOUT_MS};
    redisContext *connection;
    redlock_client *client;
    redlock_error error;
    int rc;

    if (redlock_client_new(db_uri(db, node), &options, &client, &error) != REDLOCK_OK)
        return db_fail(db, "node %u: %s", node, error.message);
    connection = db_connect(db, node, MARKER_TIMEOUT_MS);
    rc = connection != NULL ? backdate_marker(db, node, connection)
                            : db_fail(db, "cannot connect to node %u", node);
    redisFree(connection);
    redlock_client_free(client);
    return rc;
}
