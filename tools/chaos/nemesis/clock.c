/* Faults of a server's wall clock. */
#include <stdlib.h>

#include "chaos/nemesis/internal.h"
#include "testkit/faketime/clock_plan.h"

void clock_record(struct run *run, unsigned server)
{
    const struct clock_plan *plan = db_clock(run->db, server);
    unsigned node = server_to_node(run, server);
    struct clock_settings settings;

    if (plan == NULL || node == 0)
        return;
    settings = clock_plan_settings(plan);
    run_record(run, "clock", "{s:i, s:I, s:I, s:I}", "node", (int)node, "mono_ns",
               (json_int_t)settings.word[CLOCK_BASE_MONO_NS], "wall_ns",
               (json_int_t)settings.word[CLOCK_BASE_WALL_NS], "rate_ppb",
               (json_int_t)settings.word[CLOCK_RATE_PPB]);
}

/* Return true if the server's TIME agrees with its fake clock. */
static bool server_follows_clock(struct run *run, unsigned server)
{
    const struct clock_plan *plan = db_clock(run->db, server);
    int64_t earliest_s = clock_plan_now(plan) / CLOCK_NS_PER_S;
    redisReply *reply = db_command(run->db, server, "TIME");
    int64_t actual_s = -1;

    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2)
        actual_s = strtoll(reply->element[0]->str, NULL, 10);
    freeReplyObject(reply);
    return actual_s >= earliest_s - 1 && actual_s <= clock_plan_now(plan) / CLOCK_NS_PER_S;
}

void clock_inject(struct run *run, const struct step *step, uint32_t servers)
{
    FOR_EACH_NODE(server, servers)
    {
        if (step->action == ACTION_CLOCK_RATE)
            clock_plan_rate(db_clock(run->db, server), (int64_t)step->ppm);
        else
            clock_plan_step(db_clock(run->db, server), step->by_ms * CLOCK_NS_PER_MS);
        clock_record(run, server);
    }
    FOR_EACH_NODE(server, servers)
    {
        if (db_state(run->db, server) == NODE_UP && !server_follows_clock(run, server))
            run_fail(run, "%s: server %u does not report the injected time", step->path, server);
    }
}

void clock_restore_rate(struct run *run, uint32_t servers)
{
    FOR_EACH_NODE(server, servers)
    {
        clock_plan_rate(db_clock(run->db, server), 0);
        clock_record(run, server);
    }
}

static void clock_strobe(struct run *run, struct active_fault *fault)
{
    int64_t forward_ns = fault->step.by_ms * CLOCK_NS_PER_MS;

    /* The clock gains 10% in each cycle. Otherwise half of all pairs of samples would agree. */
    FOR_EACH_NODE(server, fault->servers)
    {
        clock_plan_step(db_clock(run->db, server),
                        fault->behind ? forward_ns : -forward_ns / 10 * 9);
        clock_record(run, server);
    }
    fault->behind = !fault->behind;
}

void nemesis_tick(struct run *run)
{
    for (unsigned i = 0; i < run->nemesis->fault_count; i++)
        if (run->nemesis->faults[i].step.action == ACTION_CLOCK_STROBE)
            clock_strobe(run, &run->nemesis->faults[i]);
}
