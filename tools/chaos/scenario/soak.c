/*
 * Everything at once, drawn from the seed, within what the lock promises to stand: at most two
 * primaries are out of service at a time, those in their guard among them, and clocks step by what
 * it allows for.
 */
#include <stdio.h>

#include "chaos/history/history.h"
#include "chaos/scenario/registry.h"
#include "chaos/workload/worker.h"

#define NS_PER_MS INT64_C(1000000)

enum {
    VICTIMS = 4,
    KINDS = 9
};

/* Two nodes at most that don't count now. */
struct out {
    unsigned nodes;
    int64_t until_ns[RUN_NODES];
};

static void let_back(struct out *out)
{
    for (unsigned i = 0; i < RUN_NODES; i++)
        if (history_now() >= out->until_ns[i])
            out->nodes &= ~NODE(i + 1);
}

/* A node that may go out now, or 0. */
static unsigned draw(struct run *run, struct out *out, int64_t out_ms)
{
    unsigned node = 1 + (unsigned)rng_below(run_stream(run), run_nodes(run));

    let_back(out);
    if ((out->nodes & NODE(node)) || __builtin_popcount(out->nodes) >= 2)
        return 0;
    out->nodes |= NODE(node);
    out->until_ns[node - 1] = history_now() + out_ms * NS_PER_MS;
    return node;
}

static void restart(struct run *run, struct out *out, int64_t ms)
{
    unsigned node = draw(run, out, ms + run_guard_ms(run) + 2000);

    if (node == 0)
        return;
    run_kill(run, NODE(node));
    run_wait(run, ms);
    run_revive(run, NODE(node), RESTART_EMPTY);
}

static void pause_node(struct run *run, struct out *out, int64_t ms)
{
    unsigned node = draw(run, out, ms + 1000);

    if (node == 0)
        return;
    run_freeze(run, NODE(node));
    run_wait(run, ms);
    run_thaw(run, NODE(node));
}

/* Back, or forward within the drift that is allowed for. A larger step forward may end a lease that
 * a bare majority keeps, until it's noticed: that is what clock-step-bare shows. */
static void step(struct run *run)
{
    unsigned node = 1 + (unsigned)rng_below(run_stream(run), run_nodes(run));

    run_clock_step(run, NODE(node), rng_between(run_stream(run), -1500, 15));
}

static void infect_one(struct run *run, struct out *out, const struct toxic *toxic, int64_t ms)
{
    unsigned node = draw(run, out, ms + 1000);

    if (node == 0)
        return;
    run_infect(run, "P", NODE(node), toxic);
    run_wait(run, ms);
    run_heal(run, "P", NODE(node));
}

static void infect_all(struct run *run, const struct toxic *toxic, int64_t ms)
{
    run_infect(run, "P", ALL_NODES, toxic);
    run_wait(run, ms);
    run_heal(run, "P", ALL_NODES);
}

static void one_fault(struct run *run, struct out *out, struct worker **victims)
{
    static const struct toxic kinds[] = {
        {.kind = TOXIC_HOLD},
        {.kind = TOXIC_SWALLOW, .ways = ONLY_REPLIES},
        {.kind = TOXIC_SWALLOW, .ways = ONLY_REQUESTS},
        {.kind = TOXIC_REFUSE},
        {.kind = TOXIC_SILENT},
        {.kind = TOXIC_HALF_OPEN},
        {.kind = TOXIC_DELAY, .delay = {DELAY_PARETO, 20 * NS_PER_MS, 40 * NS_PER_MS}}};
    static const struct toxic mild[] = {
        {.kind = TOXIC_DELAY, .delay = {DELAY_EXPONENTIAL, 0, 5 * NS_PER_MS}},
        {.kind = TOXIC_SLICE, .amount = 3},
        {.kind = TOXIC_RESETS, .amount = 0.01}};
    struct rng *stream = run_stream(run);
    int64_t ms = rng_between(stream, 300, 2500);
    struct worker *victim = victims[rng_below(stream, VICTIMS)];

    switch (rng_below(stream, KINDS)) {
    case 0:
        restart(run, out, ms);
        break;
    case 1:
        pause_node(run, out, ms);
        break;
    case 2:
        step(run);
        break;
    case 3:
        run_freeze_worker(run, victim);
        run_wait(run, ms);
        run_thaw_worker(run, victim);
        break;
    case 4:
        infect_all(run, &mild[rng_below(stream, sizeof mild / sizeof mild[0])], ms);
        break;
    default:
        infect_one(run, out, &kinds[rng_below(stream, sizeof kinds / sizeof kinds[0])], ms);
        break;
    }
}

void play_storm(struct run *run)
{
    int64_t begin_ns, limit_ms = run_stage(run)->storm_ms;
    struct out out = {0};
    struct worker *victims[VICTIMS];

    run_many_faults(run);
    run_phase(run, "before");
    run_crowd(run, "P", 16 - VICTIMS, 8);
    for (int i = 0; i < VICTIMS; i++) {
        char name[16];
        json_t *spec;

        (void)snprintf(name, sizeof name, "v%d", i + 1);
        spec = run_spec(run, name, "contender", "P");
        json_object_set_new(spec, "keys", json_pack("[s, s]", "job-1", "job-2"));
        victims[i] = run_start(run, spec);
    }
    run_wait(run, 2000);
    run_phase(run, "storm");
    for (begin_ns = history_now(); run_goes_on(run) && run_since_ms(begin_ns) < limit_ms;
         run_wait(run, rng_between(run_stream(run), 0, 1000)))
        one_fault(run, &out, victims);
    if (limit_ms >= 600000) {
        run_expect(run, EFFECT, "acquire.ok", "", "ge", 10000);
        run_expect(run, EFFECT, "probe.count", "", "ge", 10000);
    }
    run_expect_clean(run);
    run_liveness(run);
}
