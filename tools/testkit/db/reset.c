/*
 * All nodes afresh; see db_reset(). Where starting takes long, as containers do, a server that
 * answers is told to execute itself again instead (DEBUG CRASH-AND-RECOVER): with an emptied
 * directory and its first configuration it is as new, and has a new run id. If it can't be asked,
 * or won't, it is killed and started.
 */
#include "common/fs.h"
#include "testkit/db/internal.h"
#include "testkit/faketime/clock_plan.h"

#include <stdlib.h>
#include <string.h>

enum {
    RENEW_MS = 2000
};

/* ---- emptying --------------------------------------------------------------------------- */

static void right_clock(struct clock_plan *plan)
{
    clock_plan_rate(plan, 0);
    clock_plan_step(plan, clock_real_ns(CLOCK_REALTIME) - clock_plan_now(plan));
    clock_plan_offsets(plan, 0, 0);
}

static int empty_node(struct db *db, unsigned node)
{
    if (db_at(db, node)->on_host && db->ops->reach_host(db, node, false) != 0)
        return -1;
    right_clock(db_clock(db, node));
    if (db_on_path(db, node, "data", fs_empty) != 0 ||
        db_on_path(db, node, "older", fs_remove) != 0)
        return -1;
    return config_write(db, node, NULL);
}

/* ---- starting --------------------------------------------------------------------------- */

/* Whether it began anew; then its connections were closed without an answer. */
static bool renew(struct db *db, unsigned node)
{
    const struct db_node *at = db_at(db, node);
    redisReply *reply;
    redisContext *context;
    bool closed;

    if (!at->made || at->on_host || at->dropping || db_probe(db, node) != PONGS ||
        empty_node(db, node) != 0)
        return false;
    context = db_connect(db, node, RENEW_MS);
    if (context == NULL)
        return false;
    reply = redisCommand(context, "DEBUG CRASH-AND-RECOVER 0");
    closed = reply == NULL && context->err != REDIS_ERR_IO;
    freeReplyObject(reply);
    redisFree(context);
    return closed;
}

/* Those of the set that have to be killed and started. */
static uint32_t renew_all(struct db *db, uint32_t set)
{
    for (unsigned i = 1; db->ops->slow && i <= db->nodes; i++)
        if ((set & db_set(i)) != 0 && renew(db, i))
            set &= ~db_set(i);
    return set;
}

static int start_again(struct db *db, uint32_t set)
{
    if (set == 0)
        return 0;
    if (db_end(db, set) != 0)
        return -1;
    for (unsigned i = 1; i <= db->nodes; i++)
        if ((set & db_set(i)) != 0 && empty_node(db, i) != 0)
            return -1;
    return db->ops->launch(db, set);
}

static int start_afresh(struct db *db, uint32_t set)
{
    if (start_again(db, renew_all(db, set)) != 0)
        return -1;
    for (unsigned i = 1; i <= db->nodes; i++)
        if ((set & db_set(i)) != 0 && db_await(db, i, SERVER_READY_MS) != 0)
            return -1;
    return 0;
}

/* ---- clocks ----------------------------------------------------------------------------- */

/* Whether its wall clock, in seconds, is within one of the plan's; -1: it doesn't tell. */
static int follows_plan(struct db *db, unsigned node)
{
    redisReply *reply = db_command(db, node, "TIME");
    int64_t plan_s = clock_plan_now(db_clock(db, node)) / CLOCK_NS_PER_S;
    int rc = -1;

    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2)
        rc = llabs(strtoll(reply->element[0]->str, NULL, 10) - plan_s) <= 1;
    freeReplyObject(reply);
    return rc;
}

/* On node 1, which is started again afterwards: a server should not have seen that. */
static int prove_clocks(struct db *db)
{
    int follows;

    clock_plan_step(db_clock(db, 1), 3600 * CLOCK_NS_PER_S);
    follows = follows_plan(db, 1);
    if (follows < 0)
        return db_fail(db, "node 1 does not tell the time");
    if (follows == 0 && db->kind == DB_DOCKER)
        return db_fail(db,
                       "the servers in %s do not follow the harness's clocks: an image that "
                       "does not use glibc (Alpine's)? Name one based on Debian, as redis:8 "
                       "is, with REDLOCK_IMAGE, or use --runtime process",
                       db->image);
    if (follows == 0)
        return db_fail(db,
                       "%s does not follow the harness's clocks: is it linked statically? Name "
                       "another with --server",
                       db->server);
    db->clocks_proven = true;
    return start_afresh(db, db_set(1));
}

int db_reset(struct db *db, enum persistence persistence)
{
    db->persistence = persistence;
    if (start_afresh(db, db_all(db)) != 0)
        return -1;
    return db->clocks_proven ? 0 : prove_clocks(db);
}
