/* Faults of worker processes. */
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "chaos/nemesis/internal.h"
#include "chaos/workload/worker.h"
#include "testkit/faketime/clock_plan.h"

/* Return true if the worker takes its time from a clock plan. The loader only warns about a library
 * that it cannot preload, but a loaded one maps the plan when the worker first reads a clock. */
static bool follows_clock_plan(const struct worker *worker)
{
    char path[64], line[PATH_MAX + 128];
    bool mapped = false;
    FILE *maps;

    (void)snprintf(path, sizeof path, "/proc/%ld/maps", (long)worker_pid(worker));
    maps = fopen(path, "re");
    if (maps == NULL)
        return false;
    while (!mapped && fgets(line, sizeof line, maps) != NULL)
        mapped = strstr(line, RUN_CLOCK_SUFFIX "\n") != NULL;
    (void)fclose(maps);
    return mapped;
}

void client_inject(struct run *run, const struct step *step, struct process *process)
{
    if (step->action == ACTION_STOP_CLIENT) {
        process_stop(run, process);
    } else if (step->action == ACTION_KILL_CLIENT) {
        worker_kill(process->worker);
        process->worker = NULL;
    } else if (step->action == ACTION_SUSPEND_CLIENT && !follows_clock_plan(process->worker)) {
        run_fail(run,
                 "%s: cannot suspend %s, because it has not loaded libredlock_clock_preload.so; "
                 "rebuild or reinstall libredlock",
                 step->path, process->name);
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
