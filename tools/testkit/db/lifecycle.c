/* Starting, killing, pausing and resetting nodes, independently of the backend. */
#include "testkit/db/internal.h"

#include "common/clock.h"
#include "common/fs.h"
#include "common/subprocess.h"
#include "testkit/faketime/clock_plan.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

enum {
    CLOCK_CACHE_MS = 2, /* Valkey 9.1 may notice a step of its clock a millisecond late */
    CLOCK_TEST_STEP_S = 3600
};

static int require_state(struct db *db, uint32_t set, enum node_state required, const char *action)
{
    static const char *const names[] = {
        [NODE_DOWN] = "down", [NODE_UP] = "running", [NODE_PAUSED] = "paused"};

    if (db_require_managed(db) != 0)
        return -1;
    DB_FOR_EACH (db, node, set) {
        enum node_state state = db_state(db, node);

        if (state != required)
            return db_fail(db, "cannot %s node %u because it is %s", action, node, names[state]);
    }
    return 0;
}

int db_kill_set(struct db *db, uint32_t set)
{
    if (subprocess_interrupted())
        return db_fail(db, "interrupted");
    if (db_require_managed(db) != 0 || db->backend->signal(db, set, SIGKILL) != 0)
        return -1;
    DB_FOR_EACH (db, node, set) {
        db->nodes[node].started = false;
        db_close_connection(db, node);
        if (db->nodes[node].dropping && db_drop(db, node, false) != 0)
            return -1;
    }
    return 0;
}

int db_kill(struct db *db, unsigned node)
{
    return db_kill_set(db, db_node_bit(node));
}

/* A thread that waits for the disk stops only after its write. */
static int await_state(struct db *db, unsigned node, enum node_state wanted)
{
    int64_t deadline_ms = clock_now_ms() + DB_TIMEOUT_MS;
    enum node_state state;

    while ((state = db_state(db, node)) != wanted) {
        if (state == NODE_DOWN)
            return db_fail_with_log(db, node, "has exited");
        if (clock_now_ms() >= deadline_ms)
            return db_fail(db, "node %u ignored a signal for %d s", node, DB_TIMEOUT_MS / 1000);
        if (!subprocess_pause(1))
            return db_fail(db, "interrupted");
    }
    return 0;
}

int db_set_paused(struct db *db, uint32_t set, bool paused)
{
    if (require_state(db, set, paused ? NODE_UP : NODE_PAUSED, paused ? "pause" : "resume") != 0 ||
        db->backend->signal(db, set, paused ? SIGSTOP : SIGCONT) != 0)
        return -1;
    DB_FOR_EACH (db, node, set)
        if (await_state(db, node, paused ? NODE_PAUSED : NODE_UP) != 0)
            return -1;
    return 0;
}

int db_pause(struct db *db, unsigned node)
{
    return db_set_paused(db, db_node_bit(node), true);
}

int db_resume(struct db *db, unsigned node)
{
    return db_set_paused(db, db_node_bit(node), false);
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

/* Permissions do not stop root, but no user can rename a file over a directory. */
int db_break_bgsave(struct db *db, unsigned node)
{
    char path[DB_PATH_SIZE];

    if (db_require_managed(db) != 0)
        return -1;
    if (fs_remove(db_node_path(db, node, "data/dump.rdb", path)) != 0 || fs_make(path, 0755) != 0)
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

static int await_nodes(struct db *db, uint32_t set)
{
    int timeout_ms = db->kind == DB_EXTERNAL ? DB_COMMAND_TIMEOUT_MS : DB_TIMEOUT_MS;

    DB_FOR_EACH (db, node, set)
        if (db_await_ping(db, node, timeout_ms) != 0)
            return -1;
    return 0;
}

int db_restart_set(struct db *db, uint32_t set, enum restart_data data)
{
    /* Killing cleans up after a server that exited by itself. */
    if (require_state(db, set, NODE_DOWN, "restart") != 0 || db_kill_set(db, set) != 0)
        return -1;
    DB_FOR_EACH (db, node, set)
        if (prepare_data(db, node, data) != 0 || db_write_config(db, node) != 0)
            return -1;
    if (db->backend->start(db, set) != 0)
        return -1;
    DB_FOR_EACH (db, node, set)
        db->nodes[node].started = true;
    return await_nodes(db, set);
}

int db_restart(struct db *db, unsigned node, enum restart_data data)
{
    return db_restart_set(db, db_node_bit(node), data);
}

/* Restart nodes with their initial role, clock and data. */
static int reset_nodes(struct db *db, uint32_t set)
{
    char snapshot[DB_PATH_SIZE];

    if (db_kill_set(db, set) != 0)
        return -1;
    DB_FOR_EACH (db, node, set) {
        struct db_node *server = &db->nodes[node];

        server->sentinel = server->cluster = false;
        if (server->clock != NULL)
            clock_plan_reset(server->clock);
        if (fs_remove(db_node_path(db, node, "snapshot", snapshot)) != 0)
            return db_fail(db, "cannot remove %s: %s", snapshot, strerror(errno));
    }
    return db_restart_set(db, set, RESTART_EMPTY);
}

void db_step_clock(struct db *db, unsigned node, int64_t ns)
{
    clock_plan_step(db_clock(db, node), ns);
    clock_sleep_ns(CLOCK_CACHE_MS * CLOCK_NS_PER_MS);
}

/* Check that clock faults take effect, using node 1, and then reset that node. */
static int verify_clocks(struct db *db)
{
    redisReply *reply;
    bool stepped;

    db_step_clock(db, 1, CLOCK_TEST_STEP_S * CLOCK_NS_PER_S);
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
    return reset_nodes(db, db_node_bit(1));
}

int db_reset_first(struct db *db, unsigned count, enum persistence persistence)
{
    uint32_t set;

    if (count < 1 || count > db->node_count)
        return db_fail(db, "cannot use %u of %u nodes", count, db->node_count);
    set = db_node_bit(count + 1) - 1;
    if (db->kind == DB_EXTERNAL)
        return await_nodes(db, set);
    db->persistence = persistence;
    if (db_kill_set(db, ~set) != 0 || reset_nodes(db, set) != 0)
        return -1;
    return db->clocks_verified || db_clock(db, 1) == NULL ? 0 : verify_clocks(db);
}

int db_reset(struct db *db, enum persistence persistence)
{
    return db_reset_first(db, db->node_count, persistence);
}
