/* Checks that every prober that has not exited acquires its lock in the phase "recovery". */
#include "chaos/checker/checker.h"

/* Return when the worker first acquired a lock with a call made in the phase, or NEVER. */
static int64_t find_first_success(const struct model *model, unsigned worker,
                                  const struct phase *phase)
{
    TABLE_FOREACH (hold, model->holds)
        if (hold->lease.worker == worker && hold->lease.invoked_ns >= phase->begin_ns &&
            hold->lease.acquired_ns <= phase->end_ns)
            return hold->lease.acquired_ns;
    return NEVER;
}

void check_recovery(struct analyzer *analyzer)
{
    const struct model *model = &analyzer->model;
    const struct phase *recovery = NULL;
    duration_table delays = {0};

    TABLE_FOREACH (phase, model->phases)
        if (strcmp(phase->name, "recovery") == 0)
            recovery = phase;
    if (recovery == NULL)
        return;
    for (unsigned i = 0; i < model->workers.count; i++) {
        const struct worker_info *worker = &model->workers.rows[i];
        int64_t success_ns;

        if (!model_has_role(model, i, "prober") || worker->exit_ns < recovery->begin_ns)
            continue;
        analyzer->checker->checked++;
        success_ns = find_first_success(model, i, recovery);
        if (success_ns != NEVER)
            *TABLE_ADD(delays) = success_ns - recovery->begin_ns;
        else
            add_violation(analyzer, (struct evidence){.t = recovery->begin_ns},
                          "%s acquired no lock in the %.0f ms after the faults ended", worker->name,
                          to_ms(recovery->end_ns - recovery->begin_ns));
    }
    add_percentile(analyzer, "recovery.worst_ms", "", &delays, 1);
    free(delays.rows);
}
