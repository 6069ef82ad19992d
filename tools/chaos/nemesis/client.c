/* Faults of worker processes. */
#include "chaos/nemesis/internal.h"
#include "chaos/workload/worker.h"
#include "testkit/faketime/clock_plan.h"

void client_inject(struct run *run, const struct step *step, struct process *process)
{
    if (step->action == ACTION_STOP_CLIENT) {
        process_stop(run, process);
    } else if (step->action == ACTION_KILL_CLIENT) {
        worker_kill(process->worker);
        process->worker = NULL;
    } else {
        worker_pause(process->worker);
    }
}

void client_undo(struct run *run, const struct active_fault *fault)
{
    if (fault->process->worker == NULL)
        return;
    if (fault->step.action == ACTION_SUSPEND_CLIENT) {
        /* CLOCK_MONOTONIC stands still while a machine is suspended. CLOCK_BOOTTIME does not. */
        struct clock_plan *plan = run->clocks[fault->process->group];
        int64_t offset_ns = clock_plan_settings(plan).word[CLOCK_MONOTONIC_OFFSET_NS];

        clock_plan_offsets(plan, offset_ns - (history_now() - fault->begin_ns), 0);
    }
    worker_resume(fault->process->worker);
}
