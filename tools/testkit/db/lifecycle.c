/* Starting, killing, pausing and resetting nodes, independently of the backend. */
#include "testkit/db/internal.h"

#include "common/fs.h"
#include "common/subprocess.h"
#include "testkit/faketime/clock_plan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

enum {
    CLOCK_TEST_STEP_S = 3600
};

enum node_state db_state(struct db *db, unsigned node)
{
    if (db->kind == DB_EXTERNAL)
        return NODE_UP;
    return db->nodes[node].started ? db->backend->get_state(db, node) : NODE_DOWN;
}

static int require_state(struct db *db, unsigned node, enum node_state required, const char *action)
{
    static const char *const names[] = {
        [NODE_DOWN] = "down", [NODE_UP] = "running", [NODE_PAUSED] = "paused"};
    enum node_state state = db_state(db, node);

    if (db_require_managed(db) != 0)
        return -1;
    if (state != required)
        return db_fail(db, "cannot %s node %u because it is %s", action, node, names[state]);
    return 0;
}

static int start_nodes(struct db *db, uint32_t set)
{
    for (unsigned node = 1; node <= db->node_count; node++)
        if (set & db_node_bit(node))
            db->nodes[node].started = true;
    return db->backend->start(db, set);
}

static int kill_nodes(struct db *db, uint32_t set)
{
    if (subprocess_interrupted())
        return db_fail(db, "interrupted");
    for (unsigned node = 1; node <= db->node_count; node++)
        if (!db->nodes[node].started)
            set &= ~db_node_bit(node);
    if (db->backend->kill(db, set) != 0)
        return -1;
    for (unsigned node = 1; node <= db->node_count; node++) {
        if (!(set & db_node_bit(node)))
            continue;
        db->nodes[node].started = false;
        db_close_connection(db, node);
        if (db->nodes[node].dropping && db_drop(db, node, false) != 0)
            return -1;
    }
    return 0;
}

int db_kill(struct db *db, unsigned node)
{
    if (db_require_managed(db) != 0)
        return -1;
    return kill_nodes(db, db_node_bit(node));
}

int db_pause(struct db *db, unsigned node)
{
    if (require_state(db, node, NODE_UP, "pause") != 0)
        return -1;
    return db->backend->set_paused(db, node, true);
}

int db_resume(struct db *db, unsigned node)
{
    if (require_state(db, node, NODE_PAUSED, "resume") != 0)
        return -1;
    return db->backend->set_paused(db, node, false);
}

int db_snapshot(struct db *db, unsigned node)
{
    char path[DB_PATH_SIZE];

    if (db_require_managed(db) != 0)
        return -1;
    db_node_path(db, node, "snapshot", path);
    if (fs_remove(path) != 0 || fs_make(path, 0755) != 0 ||
        fs_copy(db_data_directory(db, node), path) != 0)
        return db_fail(db, "cannot create %s: %s", path, strerror(errno));
    return 0;
}

static int prepare_data(struct db *db, unsigned node, enum restart_data data)
{
    const char *directory = db_data_directory(db, node);
    char snapshot[DB_PATH_SIZE];

    db_node_path(db, node, "snapshot", snapshot);
    if (data == RESTART_FROM_SNAPSHOT && access(snapshot, F_OK) != 0)
        return db_fail(db, "node %u has no snapshot to restore; take a snapshot first", node);
    if (data != RESTART_WITH_DATA && fs_empty(directory) != 0)
        return db_fail(db, "cannot empty %s: %s", directory, strerror(errno));
    if (data == RESTART_FROM_SNAPSHOT && fs_copy(snapshot, directory) != 0)
        return db_fail(db, "cannot restore %s: %s", snapshot, strerror(errno));
    return 0;
}

int db_restart(struct db *db, unsigned node, enum restart_data data)
{
    /* db_kill() cleans up after a server that exited by itself. */
    if (require_state(db, node, NODE_DOWN, "restart") != 0 || db_kill(db, node) != 0 ||
        prepare_data(db, node, data) != 0 || db_write_config(db, node) != 0 ||
        start_nodes(db, db_node_bit(node)) != 0)
        return -1;
    return db_await_ping(db, node, DB_TIMEOUT_MS);
}

/* Restore the node's initial network, clock, data and configuration for its next start. */
static int restore_defaults(struct db *db, unsigned node)
{
    struct db_node *server = &db->nodes[node];
    char snapshot[DB_PATH_SIZE];

    if (server->host_network && docker_remove_container(db, node) != 0)
        return -1;
    server->host_network = server->sentinel = server->cluster = false;
    if (server->clock != NULL)
        clock_plan_reset(server->clock);
    if (fs_remove(db_node_path(db, node, "snapshot", snapshot)) != 0)
        return db_fail(db, "cannot remove %s: %s", snapshot, strerror(errno));
    if (prepare_data(db, node, RESTART_EMPTY) != 0)
        return -1;
    return db_write_config(db, node);
}

/* Make a containerized server execute itself again, which is much faster than restarting the
 * container. Return false if the node needs an ordinary restart. */
static bool reset_in_place(struct db *db, unsigned node)
{
    const struct db_node *server = &db->nodes[node];
    redisContext *connection;
    redisReply *reply;
    bool closed;

    if (db->kind != DB_DOCKER || !server->started || server->host_network ||
        db_ping(db, node) != PING_OK || restore_defaults(db, node) != 0)
        return false;
    db_close_connection(db, node);
    connection = db_connect(db, node, DB_COMMAND_TIMEOUT_MS);
    if (connection == NULL)
        return false;
    reply = redisCommand(connection, "DEBUG CRASH-AND-RECOVER 0");
    closed = reply == NULL && connection->err == REDIS_ERR_EOF;
    freeReplyObject(reply);
    redisFree(connection);
    return closed;
}

static int await_nodes(struct db *db, unsigned count)
{
    int timeout_ms = db->kind == DB_EXTERNAL ? DB_COMMAND_TIMEOUT_MS : DB_TIMEOUT_MS;

    for (unsigned node = 1; node <= count; node++)
        if (db_await_ping(db, node, timeout_ms) != 0)
            return -1;
    return 0;
}

static int reset_nodes(struct db *db, unsigned count)
{
    uint32_t set = 0;

    for (unsigned node = 1; node <= count; node++)
        if (!reset_in_place(db, node))
            set |= db_node_bit(node);
    if (kill_nodes(db, set) != 0)
        return -1;
    for (unsigned node = 1; node <= count; node++)
        if ((set & db_node_bit(node)) && restore_defaults(db, node) != 0)
            return -1;
    if (start_nodes(db, set) != 0)
        return -1;
    return await_nodes(db, count);
}

/* Check that clock faults take effect, using node 1, and then reset that node. */
static int verify_clocks(struct db *db)
{
    redisReply *reply;
    bool stepped;

    clock_plan_step(db_clock(db, 1), CLOCK_TEST_STEP_S * CLOCK_NS_PER_S);
    reply = db_command(db, 1, "TIME");
    if (reply == NULL)
        return -1;
    stepped = reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 &&
              strtoll(reply->element[0]->str, NULL, 10) > time(NULL) + CLOCK_TEST_STEP_S / 2;
    freeReplyObject(reply);
    if (!stepped && db->kind == DB_DOCKER)
        return db_fail(db,
                       "cannot control the clock in the image %s; set REDLOCK_IMAGE to an image "
                       "with glibc, such as redis:8, or use --runtime process",
                       db->image);
    if (!stepped)
        return db_fail(
            db, "cannot control the clock of %s; select a dynamically linked server with --server",
            db->server);
    db->clocks_verified = true;
    return reset_nodes(db, 1);
}

int db_reset_first(struct db *db, unsigned count, enum persistence persistence)
{
    uint32_t unused = 0;

    if (count < 1 || count > db->node_count)
        return db_fail(db, "cannot use %u of %u nodes", count, db->node_count);
    if (db->kind == DB_EXTERNAL)
        return await_nodes(db, count);
    for (unsigned node = count + 1; node <= db->node_count; node++)
        unused |= db_node_bit(node);
    db->persistence = persistence;
    if (kill_nodes(db, unused) != 0 || reset_nodes(db, count) != 0)
        return -1;
    return db->clocks_verified || db_clock(db, 1) == NULL ? 0 : verify_clocks(db);
}

int db_reset(struct db *db, enum persistence persistence)
{
    return db_reset_first(db, db->node_count, persistence);
}
