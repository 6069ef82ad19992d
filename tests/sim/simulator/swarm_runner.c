/*
 * Runs the seeds of a swarm and reports how many of them each check applied to.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "scenario.h"
#include "support.h"
#include "swarm.h"

enum {
    DEFAULT_SEEDS = 500,
    FULL_SEEDS = 100000,
    FULL_BATCH_SEEDS = 15000, /* one of these takes about six times as long */
    PROGRESS_SEEDS = 10000,
    MAX_FAILURES = 50,
    MAX_SEEDS = 200000 /* for a negative control */
};

struct totals {
    uint64_t seeds, failures, acquired, extended, faults, replacements, redirections, shared_waits;
    uint64_t outwaited_sets;
    uint64_t applied[SIM_CHECK_COUNT], waived[SIM_CHECK_COUNT];
};

static char abort_message[64];

/* Name the seed in which an assertion failed. */
static void on_abort(int signal_number)
{
    (void)signal_number;
    if (write(STDERR_FILENO, abort_message, strlen(abort_message)) < 0)
        _exit(EXIT_FAILURE);
}

static uint64_t count_seeds(const struct swarm_control *control)
{
    if (getenv("REDLOCK_SIM_SEEDS") != NULL)
        return scenario_seeds(0);
    if (getenv("REDLOCK_SIM_SEED") != NULL)
        return 1;
    if (test_tier() != TEST_TIER_FULL)
        return DEFAULT_SEEDS;
    return control->batches ? FULL_BATCH_SEEDS : FULL_SEEDS;
}

static void run_seed(uint64_t seed, const struct swarm_control *control, struct totals *totals)
{
    struct swarm_result result;

    (void)snprintf(abort_message, sizeof abort_message, "seed %" PRIu64 " aborted\n", seed);
    result = swarm_run(seed, control);
    if (result.violation[0] != '\0') {
        fprintf(stderr, "%s\n", result.violation);
        totals->failures++;
    }
    totals->seeds++;
    totals->acquired += result.acquired;
    totals->extended += result.extended;
    totals->faults += result.faults;
    totals->redirections += result.redirections;
    totals->shared_waits += result.shared_waits;
    totals->outwaited_sets += result.outwaited_set;
    totals->replacements += result.replacements;
    for (uint32_t i = 0; i < SIM_CHECK_COUNT; i++) {
        totals->applied[i] += result.applied >> i & 1;
        totals->waived[i] += result.waived >> i & 1;
    }
}

static void print_totals(const struct totals *totals)
{
    fprintf(stderr,
            "%" PRIu64 " seeds, %" PRIu64 " failed; %" PRIu64 " acquires, %" PRIu64
            " extends, %" PRIu64 " faults, %" PRIu64 " replacements, %" PRIu64
            " redirections, %" PRIu64 " shared WAITs, %" PRIu64 " waits for a dropped SET\n",
            totals->seeds, totals->failures, totals->acquired, totals->extended, totals->faults,
            totals->replacements, totals->redirections, totals->shared_waits,
            totals->outwaited_sets);
}

void swarm_assert_guarantees(const struct swarm_control *control, uint32_t checks)
{
    uint64_t first = scenario_seed(1), count = count_seeds(control);
    struct totals totals = {0};

    (void)signal(SIGABRT, on_abort);
    while (totals.seeds < count && totals.failures < MAX_FAILURES) {
        if (totals.seeds > 0 && totals.seeds % PROGRESS_SEEDS == 0)
            print_totals(&totals);
        run_seed(first + totals.seeds, control, &totals);
    }
    (void)signal(SIGABRT, SIG_DFL);
    print_totals(&totals);
    fprintf(stderr, "%-20s %14s %22s\n", "check", "seeds applied", "waived for some locks");
    for (uint32_t i = 0; i < SIM_CHECK_COUNT; i++)
        if ((checks >> i & 1) != 0)
            fprintf(stderr, "%-20s %14" PRIu64 " %22" PRIu64 "\n", sim_check_name(1u << i),
                    totals.applied[i], totals.waived[i]);
    ck_assert_msg(totals.failures == 0, "replay with REDLOCK_SIM_SEED=<seed> REDLOCK_SIM_TRACE=1");
    for (uint32_t i = 0; i < SIM_CHECK_COUNT && count >= DEFAULT_SEEDS; i++)
        ck_assert_msg((checks >> i & 1) == 0 || totals.applied[i] > count / 20, "%s rarely applies",
                      sim_check_name(1u << i));
    if (control->batches && count >= DEFAULT_SEEDS)
        ck_assert_msg(totals.shared_waits > count, "writes rarely share a WAIT");
}

void swarm_assert_deterministic(const struct swarm_control *control)
{
    uint64_t previous = 0;

    for (uint64_t seed = 1; seed <= 20; seed++) {
        uint64_t hash = swarm_run(seed, control).hash;

        ck_assert_uint_eq(swarm_run(seed, control).hash, hash);
        ck_assert_uint_ne(hash, previous);
        previous = hash;
    }
}

uint64_t swarm_assert_violation(uint32_t check, struct swarm_control control)
{
    control.checks = check;
    for (uint64_t seed = 1; seed <= MAX_SEEDS; seed++) {
        struct swarm_result result = swarm_run(seed, &control);

        if (result.violation[0] != '\0') {
            fprintf(stderr, "found as expected: %s\n", result.violation);
            return seed;
        }
    }
    ck_abort_msg("no violation of %s in %d seeds", sim_check_name(check), MAX_SEEDS);
    return 0;
}
