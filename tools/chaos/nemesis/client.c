/* Faults of workers: they stop, go on, die; with their records, as those of nodes and links. */
#include "chaos/run/internal.h"
#include "chaos/workload/worker.h"

static void tell_worker(struct run *run, const struct member *member, const char *action,
                        const char *state, int64_t requested_ns)
{
    history_append(run->history,
                   json_pack("{s:s, s:i, s:s, s:s, s:[], s:{s:s}, s:I, s:b, s:s}", "type", "fault",
                             "fault", member->fault, "action", action, "state", state, "nodes",
                             "params", "worker", member->name, "requested_ns",
                             (json_int_t)requested_ns, "verified", 1, "text", member->name));
}

void run_freeze_worker(struct run *run, struct worker *worker)
{
    int64_t requested_ns = history_now();
    struct member *member = run__member(run, worker);

    if (!run__goes_on(run))
        return;
    worker_pause(worker);
    member->fault = ++run->fault_number;
    tell_worker(run, member, "pause-worker", "start", requested_ns);
}

void run_thaw_worker(struct run *run, struct worker *worker)
{
    int64_t requested_ns = history_now();
    struct member *member = run__member(run, worker);

    if (!run__goes_on(run))
        return;
    tell_worker(run, member, "pause-worker", "stop", requested_ns);
    worker_resume(worker);
}

void run_kill_worker(struct run *run, struct worker *worker)
{
    int64_t requested_ns = history_now();
    struct member *member = run__member(run, worker);

    if (!run__goes_on(run))
        return;
    worker_kill(worker);
    member->running = false;
    member->fault = ++run->fault_number;
    tell_worker(run, member, "kill-worker", "start", requested_ns);
    tell_worker(run, member, "kill-worker", "stop", requested_ns);
}

void run_stop_worker(struct run *run, struct worker *worker)
{
    struct member *member = run__member(run, worker);

    if (!run__goes_on(run))
        return;
    if (worker_stop(worker, 5000) != 0)
        run_fail(run, "worker %s did not end in order", worker_name(worker));
    member->running = false;
}
