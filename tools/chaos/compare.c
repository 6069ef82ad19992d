/*
 * The rows of a comparison: the same faults at the same times for each mode. What five primaries
 * have as node 1 the others have as their only one; nothing is expected, all is measured. Besides
 * the crowd an actor takes one of its locks just before the fault, works half a second with it, and
 * then writes if it still believes that it may.
 */
#include <string.h>

#include "chaos/history/history.h"
#include "chaos/scenario/registry.h"
#include "chaos/workload/worker.h"

enum {
    WORKS_MS = 500,
    HOLDER_WAIT_MS = 25000 /* several contenders in a row may each hold the key for three TTLs */
};

struct holder {
    struct worker *worker;
    int64_t lock;
};

/* Start the workload, and the scripted client with the connections of `group`. */
static struct holder begin_in_group(struct run *run, const char *group)
{
    struct holder holder = {.lock = -1};

    run_phase(run, "before");
    run_crowd(run, "P", 6, 4);
    holder.worker = run_actor(run, "holder", group);
    run_span(run, 2000, 1000);
    return holder;
}

static struct holder begin(struct run *run)
{
    return begin_in_group(run, "P");
}

/* Keep group H away from node 1. A holder that sees the node lose its data withdraws its vote, so
 * an overlap would otherwise depend on which client reconnects first. */
static void hide_data_loss_from_holder(struct run *run)
{
    run_infect(run, "H", NODE(1), &(struct toxic){.kind = TOXIC_REFUSE});
}

/* Acquire one of the contended keys for the scripted client, and write under the lock. */
static void take(struct run *run, struct holder *holder)
{
    holder->lock = act_acquire(run, holder->worker, "job-1", HOLDER_WAIT_MS, NULL);
    if (holder->lock >= 0)
        act_write(run, holder->worker, holder->lock, false);
    else
        run_fail(run, "the holder did not get its lock");
}

/* The fault is there, or was. */
static void stay(struct run *run, struct holder *holder)
{
    run_wait(run, WORKS_MS);
    act_write(run, holder->worker, holder->lock, false);
    run_span(run, 4000, 2500);
    (void)act_release(run, holder->worker, holder->lock);
}

static void finish(struct run *run)
{
    run_phase(run, "after");
    run_span(run, 2000, 1000);
}

static void row_none(struct run *run)
{
    struct holder holder = begin(run);

    take(run, &holder);
    run_phase(run, "fault");
    stay(run, &holder);
    finish(run);
}

static void down(struct run *run, unsigned nodes)
{
    struct holder holder = begin(run);

    take(run, &holder);
    run_kill(run, nodes);
    run_phase(run, "fault");
    stay(run, &holder);
    finish(run);
    run_revive(run, nodes, RESTART_EMPTY);
}

static void row_one_down(struct run *run)
{
    down(run, NODE(1));
}

static void row_two_down(struct run *run)
{
    down(run, NODE(1) | NODE(2));
}

static void row_three_down(struct run *run)
{
    down(run, NODE(1) | NODE(2) | NODE(3));
}

static void restart(struct run *run, enum restart_data restart_data)
{
    struct holder holder = begin_in_group(run, "H");

    take(run, &holder);
    run_phase(run, "fault");
    run_kill(run, NODE(1));
    if (restart_data == RESTART_EMPTY)
        hide_data_loss_from_holder(run);
    run_revive(run, NODE(1), restart_data);
    stay(run, &holder);
    finish(run);
}

static void row_restart(struct run *run)
{
    restart(run, RESTART_EMPTY);
}

static void row_restart_durable(struct run *run)
{
    restart(run, RESTART_WITH_DATA);
}

/* The primary's link to its replica is cut first: replication is asynchronous. Not where a lock
 * counts only with the replica's word: then it has none that the replica hasn't. */
static void row_failover(struct run *run)
{
    struct holder holder = begin_in_group(run, "H");

    if (run_mode(run) != MODE_REPLICA_WAIT)
        run_cut_replica(run);
    take(run, &holder);
    run_phase(run, "fault");
    run_kill(run, NODE(1));
    hide_data_loss_from_holder(run);
    run_failover(run);
    stay(run, &holder);
    finish(run);
}

static void row_partition(struct run *run)
{
    static const struct toxic hold = {.kind = TOXIC_HOLD};
    struct holder holder = begin(run);

    take(run, &holder);
    run_infect(run, "P", NODE(1), &hold);
    run_phase(run, "fault");
    stay(run, &holder);
    run_heal(run, "P", NODE(1));
    finish(run);
}

static void step(struct run *run, unsigned nodes)
{
    struct holder holder = begin(run);

    take(run, &holder);
    run_phase(run, "fault");
    run_clock_step(run, nodes, 10000);
    stay(run, &holder);
    finish(run);
}

static void row_step_one(struct run *run)
{
    step(run, NODE(1));
}

static void row_step_three(struct run *run)
{
    step(run, NODE(1) | NODE(2) | NODE(3));
}

/* It writes when it wakes, without asking. */
static void row_frozen(struct run *run)
{
    struct holder holder = begin(run);

    take(run, &holder);
    run_phase(run, "fault");
    run_freeze_worker(run, holder.worker);
    run_wait(run, run_ttl(run) * 3 / 2);
    run_thaw_worker(run, holder.worker);
    act_write(run, holder.worker, holder.lock, true);
    (void)act_release(run, holder.worker, holder.lock);
    finish(run);
}

const struct row rows[] = {
    {.name = "none", .title = "no fault", .play = row_none},
    {.name = "1 down", .title = "one primary is killed", .play = row_one_down},
    {.name = "2 down", .title = "two are", .play = row_two_down},
    {.name = "3 down", .title = "three are", .play = row_three_down},
    {.name = "restart empty",
     .title = "one restarts without its data, unnoticed by the holder",
     .as_used = true,
     .play = row_restart},
    {.name = "restart durable",
     .title = "one restarts with all it had",
     .conditions = {.persistence = PERSIST_ALWAYS},
     .play = row_restart_durable},
    {.name = "failover",
     .title = "a replica that missed the last writes takes over, unnoticed by the holder",
     .as_used = true,
     .play = row_failover},
    {.name = "partition", .title = "one primary can't be reached", .play = row_partition},
    {.name = "clock step 1", .title = "one clock steps by 10 s", .play = row_step_one},
    {.name = "clock step 3", .title = "three clocks do", .play = row_step_three},
    {.name = "frozen worker", .title = "a holder stops, wakes and writes", .play = row_frozen},
};
const size_t row_count = sizeof rows / sizeof rows[0];
