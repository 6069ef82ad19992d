/* Runs the steps of a scenario, and writes its phases and expectations to the history. */
#include <stdarg.h>

#include "chaos/checker/analysis.h"
#include "chaos/nemesis/nemesis.h"
#include "chaos/run/internal.h"

enum {
    /* A phase in which the lock is available continues until it has seen this many handovers. */
    MIN_HANDOVERS = 200,
    /* Records arrive slightly out of order, so the live count can exceed the checker's. */
    HANDOVER_MARGIN = 20,
    MAX_OVERTIME_MS = 60000,
    SHORT_OVERTIME_MS = 10000,
    RECOVERY_SLACK_MS = 10000
};

static void begin_phase(struct run *run, const char *name)
{
    run_record(run, "phase", "{s:s}", "name", name);
    run->phase = name;
    run->phase_expired = false;
    pthread_mutex_lock(&run->mutex);
    run->phase_begin_ns = history_now();
    run->handovers = 0;
    pthread_mutex_unlock(&run->mutex);
}

/* Keep the effects of the next action out of a phase whose time is up. */
static void end_expired_phase(struct run *run)
{
    if (run->phase_expired)
        run_record(run, "phase", "{s:s}", "name", "transition");
    run->phase_expired = false;
}

static void expect_at_least(struct run *run, const char *metric, const char *phase, double value,
                            bool precondition)
{
    run_record(run, "expect", "{s:s, s:s, s:s, s:f, s:b}", "metric", metric, "phase", phase, "op",
               "ge", "value", value, "precondition", precondition);
}

/* Declare the violations and metrics that the checkers must find in `phase`, or in the whole run
 * if it is "". */
static void declare_expectations(struct run *run, const struct expect *expect, const char *phase)
{
    const char *metric;
    json_t *comparison;

    for (enum checker_id checker = 0; checker < CHECKER_COUNT; checker++) {
        bool expected = (expect->violations >> checker & 1) != 0;

        if (expected || (expect->allowed >> checker & 1) != 0)
            run_record(run, "violations", "{s:s, s:s, s:s}", "checker", checker_name(checker),
                       "policy", expected ? "expected" : "allowed", "phase", phase);
    }
    json_object_foreach(expect->metrics, metric, comparison)
    {
        double value = 0;
        const char *op = parse_comparison(json_string_value(comparison), &value);

        run_record(run, "expect", "{s:s, s:s, s:s, s:f}", "metric", metric, "phase", phase, "op",
                   op, "value", value);
    }
}

/* Return true if the step's active groups have at least two contenders with short holds. */
static bool needs_handovers(const struct scenario *scenario, const struct step *step)
{
    unsigned contenders = 0;

    for (unsigned i = 0; i < scenario->workers; i++)
        contenders += step->expect.active_groups >> (i % scenario->workload_groups) & 1;
    return contenders >= 2 && scenario->hold_ms * MIN_HANDOVERS < MAX_OVERTIME_MS / 2;
}

/* Return true if a phase whose time ran out at `expired_ns` still lacks evidence. */
static bool needs_overtime(struct run *run, const struct step *step, int64_t expired_ns)
{
    uint32_t active = step->expect.active_groups;
    /* A probe counts for a phase only if the next one also starts in it. */
    int64_t second_probe_ns = run->phase_begin_ns + clock_ms_to_ns(run->probe_interval_ms);

    if (!processes_probed(run, active | step->expect.blocked_groups, second_probe_ns, false))
        return true;
    if (!needs_handovers(run->scenario, step))
        return false;
    /* A slow machine gets more time than a client that acquires nothing. */
    if (!processes_acquired(run, active, run->phase_begin_ns))
        return elapsed_ms(expired_ns) < SHORT_OVERTIME_MS;
    return processes_handovers(run) < MIN_HANDOVERS + HANDOVER_MARGIN;
}

static void check_groups(struct run *run, const struct step *step, uint32_t groups, bool connected)
{
    bool acquired = processes_acquired(run, groups, run->phase_begin_ns);
    struct time_limit limit = {run->phase_begin_ns,
                               connected ? elapsed_ms(run->phase_begin_ns) : 0};

    run_check(run, step, acquired == connected, limit,
              "in phase \"%s\", the workers that %s acquired %s", run->phase,
              connected ? "must be able to lock" : "must be unable to lock",
              acquired ? "locks" : "no lock");
}

/* Extend the phase until it has enough evidence, and then check which groups acquired locks. */
static void check_availability(struct run *run, const struct step *step)
{
    const struct expect *expect = &step->expect;
    int64_t begin_ns = history_now();

    while (needs_overtime(run, step, begin_ns) && run_keep_waiting(run, begin_ns, MAX_OVERTIME_MS))
        continue;

    if (expect->availability > 0)
        expect_at_least(run, "probe.high", run->phase, expect->availability, false);
    else if (expect->active_groups != 0)
        check_groups(run, step, expect->active_groups, true);
    if (expect->blocked_groups != 0)
        check_groups(run, step, expect->blocked_groups, false);
    if (needs_handovers(run->scenario, step))
        expect_at_least(run, "acquire.handovers", run->phase, MIN_HANDOVERS, false);
}

/* Return the mean number of connections that each process has made to each node. */
static double count_connections(const struct run *run)
{
    uint64_t total = 0;

    for (unsigned g = 0; g < run->scenario->group_count; g++)
        for (unsigned i = 0; i < run->scenario->groups[g].node_count; i++)
            total += link_count(run->links[g][i]).accepted;
    return (double)total / run->process_count / run->scenario->nodes;
}

/* Let the step's "for" time pass, and then undo its fault. */
static void run_timed_phase(struct run *run, const struct step *step, int fault)
{
    double connections = count_connections(run);
    int64_t begin_ns = history_now();

    if (actions[step->action].kind == KIND_RANDOM)
        nemesis_run_random(run, step);
    else
        run_sleep(run, step->for_ms);
    check_availability(run, step);
    run_record(run, "measure", "{s:s, s:s, s:f}", "name", "proxy.connects_per_s", "phase",
               run->phase, "value",
               (count_connections(run) - connections) * 1e9 /
                   (double)(history_now() - begin_ns + 1));
    if (step->phase != NULL)
        run->phase_expired = true;
    if (fault != 0) {
        end_expired_phase(run);
        nemesis_undo(run, fault);
    }
}

static void run_step(struct run *run, const struct step *step)
{
    enum action_kind kind = actions[step->action].kind;
    int fault = 0;

    if (kind != KIND_NONE)
        end_expired_phase(run);
    if (kind == KIND_SCRIPT)
        scripted_perform(run, step);
    else if (kind == KIND_CONDITION)
        condition_await(run, step);
    else if (kind != KIND_NONE && kind != KIND_RANDOM)
        fault = nemesis_inject(run, step);
    if (run->step_failed || !run_is_active(run))
        return;

    if (step->phase != NULL)
        begin_phase(run, step->phase);
    declare_expectations(run, &step->expect, run->phase);
    if (step->expect.error != NULL && run->options->client == NULL) {
        FOR_EACH_NODE(node, step->nodes & FIRST_NODES(run->scenario->nodes))
        {
            run_record(run, "expect_error", "{s:i, s:s, s:s}", "node", (int)node, "text",
                       step->expect.error, "phase", run->phase);
        }
    }
    if (step->for_ms > 0)
        run_timed_phase(run, step, fault);
    run_sleep(run, step->sleep_ms);
}

/* Wait until every prober has succeeded. The recovery checker reports any that has not. */
static void await_probes(struct run *run)
{
    int64_t timeout_ms = run->scenario->ttl_ms + run->scenario->quarantine_ms +
                         run->probe_interval_ms + RECOVERY_SLACK_MS;

    while (!processes_probed(run, UINT32_MAX, run->phase_begin_ns, true) &&
           run_keep_waiting(run, run->phase_begin_ns, timeout_ms))
        continue;
}

/* Make the run inconclusive if a checker that applies to it has nothing to check. */
static void require_evidence(struct run *run)
{
    bool has_deadlines = !run->scenario->client.renews || !run->scenario->client.no_validity;

    if (db_kind(run->db) != DB_EXTERNAL && run->scenario->workers > 0 && has_deadlines)
        expect_at_least(run, "validity.locks", "", 1, true);
    if (run->scenario->fencing && run->scenario->workers > 0)
        expect_at_least(run, "fencing_order.tokens", "", 1, true);
}

void run_steps(struct run *run)
{
    const struct scenario *scenario = run->scenario;

    declare_expectations(run, &scenario->expect, "");
    require_evidence(run);
    begin_phase(run, "before");
    processes_start(run);
    if (scenario->workload_groups > 0)
        run_sleep(run, SCENARIO_WARM_UP_MS);

    for (size_t i = 0; i < scenario->step_count && !run->step_failed && run_is_active(run); i++) {
        run->options->progress->step++;
        run_step(run, &scenario->steps[i]);
    }

    /* Repairs take time, and their effects must not count towards the last fault phase. */
    begin_phase(run, "transition");
    nemesis_undo_all(run);
    if (scenario->workload_groups > 0 && run_is_active(run)) {
        begin_phase(run, "recovery");
        await_probes(run);
    }
}
