/* Fault schedules drawn from the seed. They use planned time, so that a seed repeats exactly. */
#include "chaos/nemesis/internal.h"

#define PICK(rng, array) ((array)[rng_below(rng, sizeof(array) / sizeof((array)[0]))])

enum {
    RECONNECT_MS = 2000
};

struct schedule {
    struct run *run;
    const struct step *step;
    struct rng *rng;
    int64_t now_ms; /* The sum of all pauses so far. */
    int64_t unavailable_until_ms[SCENARIO_MAX_NODES];
};

/* Each of these takes one node out of service. */
static const struct step node_faults[] = {
    {.action = ACTION_KILL, .data = RESTART_EMPTY},
    {.action = ACTION_PAUSE},
    {.action = ACTION_PARTITION},
    {.action = ACTION_DISCARD, .direction = DIRECTION_REQUESTS},
    {.action = ACTION_DISCARD, .direction = DIRECTION_REPLIES},
    {.action = ACTION_REFUSE},
    {.action = ACTION_BLACKHOLE},
    {.action = ACTION_HALF_OPEN},
    {.action = ACTION_DELAY, .distribution = DELAY_PARETO, .by_ms = 20, .jitter_ms = 40},
};

/* These are mild enough for all nodes at once. */
static const struct step mild_faults[] = {
    {.action = ACTION_DELAY, .distribution = DELAY_EXPONENTIAL, .jitter_ms = 5},
    {.action = ACTION_SLICE, .bytes = 3},
    {.action = ACTION_RESET, .probability = 0.01},
};

static void sleep_between(struct schedule *schedule, int64_t min_ms, int64_t max_ms)
{
    int64_t ms = rng_between(schedule->rng, min_ms, max_ms);

    schedule->now_ms += ms;
    run_sleep(schedule->run, ms);
}

static unsigned pick_node(struct schedule *schedule)
{
    return 1 + (unsigned)rng_below(schedule->rng, schedule->run->scenario->nodes);
}

static int inject_on(struct schedule *schedule, struct step fault, uint32_t nodes)
{
    (void)snprintf(fault.path, sizeof fault.path, "%s", schedule->step->path);
    fault.nodes = nodes;
    fault.groups = schedule->step->groups;
    return nemesis_inject(schedule->run, &fault);
}

static void undo_after_pause(struct schedule *schedule, int fault)
{
    sleep_between(schedule, 300, 2500);
    if (fault != 0)
        nemesis_undo(schedule->run, fault);
}

/* Take a node out of service, unless that would leave no quorum. */
static void disrupt_node(struct schedule *schedule)
{
    const struct scenario *scenario = schedule->run->scenario;
    struct step fault = PICK(schedule->rng, node_faults);
    unsigned node = pick_node(schedule), unavailable = 0;
    int64_t *until_ms = schedule->unavailable_until_ms;

    for (unsigned i = 0; i < scenario->nodes; i++)
        unavailable += until_ms[i] > schedule->now_ms;
    if (until_ms[node - 1] > schedule->now_ms || unavailable >= (scenario->nodes - 1) / 2)
        return;
    /* Only strict mode promises to survive an empty restart. */
    if (fault.action == ACTION_KILL && !scenario->strict)
        fault.action = ACTION_PAUSE;
    undo_after_pause(schedule, inject_on(schedule, fault, NODE(node)));
    until_ms[node - 1] = schedule->now_ms + RECONNECT_MS +
                         (fault.action == ACTION_KILL ? scenario->quarantine_ms : 0);
}

/* Move a clock backward, or forward by half of the drift allowance. */
static void nudge_clock(struct schedule *schedule)
{
    const struct scenario *scenario = schedule->run->scenario;
    int64_t drift_ms = scenario->ttl_ms * scenario->drift_ppm / 1000000;
    struct step jump = {.action = ACTION_CLOCK_JUMP,
                        .by_ms = rng_between(schedule->rng, -1500, drift_ms / 2)};

    (void)inject_on(schedule, jump, NODE(pick_node(schedule)));
}

static void pause_worker(struct schedule *schedule)
{
    static const struct step pause = {.action = ACTION_PAUSE_CLIENT};
    struct run *run = schedule->run;
    struct process *process = &run->processes[rng_below(schedule->rng, run->process_count)];

    if (!process->prober && !run->scenario->groups[process->group].scripted)
        undo_after_pause(schedule, nemesis_inject_process(run, &pause, process));
}

static void inject_random_fault(struct schedule *schedule)
{
    switch (rng_below(schedule->rng, 9)) {
    case 0:
        nudge_clock(schedule);
        break;
    case 1:
        pause_worker(schedule);
        break;
    case 2:
        undo_after_pause(
            schedule, inject_on(schedule, PICK(schedule->rng, mild_faults), schedule->step->nodes));
        break;
    default:
        disrupt_node(schedule);
        break;
    }
    sleep_between(schedule, 1, 1000);
}

static void apply_in_random_order(struct schedule *schedule, enum action action, uint32_t nodes)
{
    while (nodes != 0) {
        uint32_t node = NODE(pick_node(schedule));

        if ((nodes & node) == 0)
            continue;
        nodes &= ~node;
        (void)inject_on(schedule, (struct step){.action = action}, node);
        sleep_between(schedule, 200, 800);
    }
}

/* Partition a random set of nodes one at a time, and heal them in a different order. */
static void inject_random_partitions(struct schedule *schedule)
{
    uint32_t nodes =
        1 + (uint32_t)rng_below(schedule->rng, FIRST_NODES(schedule->run->scenario->nodes));

    apply_in_random_order(schedule, ACTION_PARTITION, nodes);
    apply_in_random_order(schedule, ACTION_HEAL, nodes);
}

void nemesis_run_random(struct run *run, const struct step *step)
{
    struct schedule schedule = {.run = run, .step = step, .rng = &run->nemesis->rng};

    run->nemesis->random = true;
    while (schedule.now_ms < step->for_ms && run_is_active(run)) {
        if (step->action == ACTION_RANDOM_PARTITIONS)
            inject_random_partitions(&schedule);
        else
            inject_random_fault(&schedule);
    }
    run->nemesis->random = false;
}
