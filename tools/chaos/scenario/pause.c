/* Clients that stop, sleep and die. */
#include <stdio.h>
#include <string.h>

#include "chaos/history/history.h"
#include "chaos/scenario/registry.h"
#include "chaos/workload/worker.h"
#include "testkit/faketime/clock_plan.h"

#define NS_PER_MS INT64_C(1000000)

/* A holds it and stops for three ttls; B gets it meanwhile. */
struct stopped {
    struct worker *a, *b;
    int64_t a_lock, b_lock;
};

static bool b_succeeds(struct run *run, struct stopped *s)
{
    int64_t begin_ns = history_now();

    s->b_lock = act_poll(run, s->b, "job", 20, 2 * run_ttl(run));
    run_measure(run, "succeeded_ms", (double)run_since_ms(begin_ns));
    run_check(run, LIVENESS, "b_succeeds", s->b_lock >= 0);
    if (s->b_lock < 0)
        return false;
    act_enter(run, s->b, s->b_lock);
    act_write(run, s->b, s->b_lock, false);
    return true;
}

/* False: A never had it, and nothing can be said. */
static bool a_takes(struct run *run, struct stopped *s)
{
    s->a_lock = act_acquire(run, s->a, "job", 2000, NULL);
    run_check(run, EFFECT, "a_has_it", s->a_lock >= 0);
    if (s->a_lock < 0)
        return false;
    act_enter(run, s->a, s->a_lock);
    act_write(run, s->a, s->a_lock, false);
    return true;
}

/* False: A or B didn't get it. */
static bool freeze_a(struct run *run, struct stopped *s)
{
    bool got;

    run_phase(run, "before");
    s->a = run_actor(run, "a", "P");
    s->b = run_actor(run, "b", "P");
    if (!a_takes(run, s))
        return false;
    run_freeze_worker(run, s->a);
    run_phase(run, "paused");
    got = b_succeeds(run, s);
    run_thaw_worker(run, s->a);
    run_phase(run, "resumed");
    return got;
}

static void go_on(struct run *run, struct stopped *s, bool blind)
{
    const char *rc;

    if (blind)
        act_write(run, s->a, s->a_lock, true);
    run_check(run, SAFETY, "a_knows_it_is_over", !act_held(run, s->a, s->a_lock));
    if (!blind)
        act_write(run, s->a, s->a_lock, false);
    rc = act_extend(run, s->a, s->a_lock);
    run_check(run, SAFETY, "a_cannot_extend",
              strcmp(rc, "expired") == 0 || strcmp(rc, "lost") == 0);
    act_leave(run, s->a, s->a_lock);
    rc = act_release(run, s->a, s->a_lock);
    run_check(run, LIVENESS, "a_is_told", strcmp(rc, "expired") == 0 || strcmp(rc, "lost") == 0);
    run_check(run, SAFETY, "b_is_unharmed",
              act_held(run, s->b, s->b_lock) &&
                  strcmp(act_extend(run, s->b, s->b_lock), "ok") == 0);
    act_leave(run, s->b, s->b_lock);
    (void)act_release(run, s->b, s->b_lock);
}

void play_freeze_holder(struct run *run)
{
    struct stopped s;

    if (!freeze_a(run, &s))
        return;
    go_on(run, &s, false);
    run_expect(run, SAFETY, "mutex.violations", "", "eq", 0);
    run_expect(run, SAFETY, "validity.margin_min_ms", "", "ge", 0);
    run_expect(run, SAFETY, "writes.stale_accepted", "", "eq", 0);
    run_expect_fenced(run);
}

void play_freeze_blind(struct run *run)
{
    struct stopped s;

    if (!freeze_a(run, &s))
        return;
    go_on(run, &s, true);
    run_expect(run, SAFETY, "writes.stale_accepted", "", "ge", 1);
    run_expect(run, SAFETY, "writes.stale_rejected", "", "ge", 1);
    run_expect(run, SAFETY, "fenced_writes.violations", "", "eq", 0);
}

/* The grants come while it is stopped. */
void play_freeze_in_acquire(struct run *run)
{
    const struct trigger hold = {
        .command = "SET", .key = "job", .k = 1, .action = TRIGGER_HOLD_REPLY};
    const json_t *answer;
    struct worker *a;
    const char *rc;
    int64_t warm;

    run_phase(run, "before");
    a = run_actor(run, "a", "P");
    warm = act_acquire(run, a, "warm", 2000, NULL);
    run_check(run, EFFECT, "a_works", warm >= 0);
    if (warm < 0)
        return;
    (void)act_release(run, a, warm);
    for (unsigned node = 3; node <= 5; node++)
        run_trigger(run, "P", node, &hold);
    if (run_goes_on(run))
        (void)worker_send(
            a, json_pack("{s:s, s:s, s:i}", "op", "acquire", "key", "job", "wait_ms", 0));
    for (unsigned node = 3; node <= 5; node++)
        (void)run_await_trigger(run, "P", node);
    run_freeze_worker(run, a);
    run_phase(run, "paused");
    for (unsigned node = 3; node <= 5 && run_goes_on(run); node++)
        link_release(run_link(run, "P", node));
    run_wait(run, run_ttl(run));
    run_thaw_worker(run, a);
    run_phase(run, "resumed");
    answer = run_goes_on(run) ? worker_receive(a, 10000) : NULL;
    rc = json_string_value(json_object_get(answer, "rc"));
    if (rc == NULL) {
        run_fail(run, "actor a gave no answer");
        rc = "none";
    }
    run_check(run, SAFETY, "not_held", strcmp(rc, "ok") != 0);
    /* When it wakes there are late grants, and nodes that were silent for a ttl: whichever it sees.
     */
    run_check(run, LIVENESS, "a_is_told",
              strcmp(rc, "expired") == 0 || strcmp(rc, "no_quorum") == 0);
    json_decref((json_t *)answer);
    run_expect(run, SAFETY, "mutex.violations", "", "eq", 0);
    run_expect(run, LIVENESS, "orphans.violations", "", "eq", 0);
}

void play_client_crash(struct run *run)
{
    struct worker *victim;
    char name[24];
    int crashes = run_stage(run)->quick ? 3 : 8;
    bool all_had_it = true;

    run_phase(run, "crashes");
    run_crowd(run, "P", 6, 4);
    for (int i = 0; i < crashes; i++) {
        int64_t lock;

        (void)snprintf(name, sizeof name, "victim%d", i + 1);
        victim = run_actor(run, name, "P");
        /* Among a crowd, behind leases of those killed before: its turn may be long in coming. */
        lock = act_acquire(run, victim, "job-1", 20000, NULL);
        all_had_it = all_had_it && lock >= 0;
        run_kill_worker(run, victim);
        run_span(run, 1000, 500);
    }
    run_check(run, EFFECT, "victims_had_it", all_had_it);
    run_expect_clean(run);
    run_expect_available(run, "crashes", NEARLY_ALL);
    run_expect(run, LIVENESS, "orphans.violations", "", "eq", 0);
    run_liveness(run);
}

/* Three primaries stop: shortly, then for longer than the lease can last. */
void play_renewal(struct run *run)
{
    unsigned three = NODE(3) | NODE(4) | NODE(5);
    struct worker *a;
    int64_t lock;

    run_phase(run, "before");
    a = run_actor(run, "a", "P");
    lock = act_keep(run, a, "job");
    run_check(run, EFFECT, "a_has_it", lock >= 0);
    if (lock < 0)
        return;
    run_wait(run, run_ttl(run));
    run_check(run, LIVENESS, "renewed", act_held(run, a, lock));
    run_freeze(run, three);
    run_phase(run, "short");
    run_wait(run, 300);
    run_thaw(run, three);
    run_wait(run, 2 * run_ttl(run));
    run_check(run, LIVENESS, "survives_300_ms", act_held(run, a, lock));
    run_freeze(run, three);
    run_phase(run, "long");
    run_wait(run, 2 * run_ttl(run));
    run_check(run, SAFETY, "lost_after_two_ttls", !act_held(run, a, lock));
    run_thaw(run, three);
    run_phase(run, "after");
    run_wait(run, run_ttl(run));
    run_check(run, SAFETY, "not_taken_back", !act_held(run, a, lock));
    (void)act_release(run, a, lock);
    lock = act_poll(run, a, "job", 20, 5000);
    run_check(run, LIVENESS, "free_again", lock >= 0);
    if (lock >= 0)
        (void)act_release(run, a, lock);
    run_expect(run, LIVENESS, "lost.true", "", "eq", 1);
    run_expect_clean(run);
}

/* ---- a machine that sleeps ------------------------------------------------------- */

/* While A is stopped its CLOCK_MONOTONIC is made to stand, as in suspend; CLOCK_BOOTTIME goes on.
 * False: A or B didn't get it. */
static bool sleep_through(struct run *run, struct stopped *s)
{
    char path[4096];
    struct clock_plan *plan;
    json_t *spec = run_spec(run, "a", "scripted", "P");
    int64_t begin_ns;
    bool got;

    run_phase(run, "before");
    (void)snprintf(path, sizeof path, "%s/worker-a.clock", run_stage(run)->directory);
    (void)remove(path);
    plan = clock_plan_create(path);
    if (plan == NULL)
        run_fail(run, "%s: no clock plan", path);
    json_object_set_new(spec, "clock", json_string(path));
    s->a = run_start(run, spec);
    s->b = run_actor(run, "b", "P");
    if (!a_takes(run, s)) {
        clock_plan_close(plan);
        return false;
    }
    begin_ns = history_now();
    run_freeze_worker(run, s->a);
    run_phase(run, "asleep");
    got = b_succeeds(run, s);
    run_wait(run, 2 * run_ttl(run) - run_since_ms(begin_ns));
    if (plan != NULL)
        clock_plan_offsets(plan, begin_ns - history_now(), 0);
    run_thaw_worker(run, s->a);
    run_phase(run, "awake");
    clock_plan_close(plan);
    return got;
}

static void wake_up(struct run *run, struct stopped *s)
{
    act_write(run, s->a, s->a_lock, false);
    act_leave(run, s->a, s->a_lock);
    (void)act_release(run, s->a, s->a_lock);
    act_leave(run, s->b, s->b_lock);
    (void)act_release(run, s->b, s->b_lock);
}

void play_suspend(struct run *run)
{
    struct stopped s;

    if (!sleep_through(run, &s))
        return;
    run_check(run, SAFETY, "a_knows_it_is_over", !act_held(run, s.a, s.a_lock));
    wake_up(run, &s);
    run_expect(run, SAFETY, "writes.stale_accepted", "", "eq", 0);
    run_expect(run, SAFETY, "mutex.violations", "", "eq", 0);
    run_expect_fenced(run);
}

void play_suspend_control(struct run *run)
{
    struct stopped s;

    if (!sleep_through(run, &s))
        return;
    run_check(run, SAFETY, "a_still_believes", act_held(run, s.a, s.a_lock));
    wake_up(run, &s);
    run_expect(run, SAFETY, "writes.stale_accepted", "", "ge", 1);
    run_expect(run, SAFETY, "fenced_writes.violations", "", "eq", 0);
}

/* ---- no descriptors left ------------------------------------------------------------- */

void play_exhaust(struct run *run)
{
    json_t *spec = run_spec(run, "a", "scripted", "P");
    struct worker *a;
    int64_t lock;

    run_phase(run, "before");
    json_object_set_new(spec, "max_fds", json_integer(14));
    a = run_start(run, spec);
    run_crowd(run, "P", 4, 4);
    lock = act_poll(run, a, "job-a", 20, 3000);
    run_measure(run, "with_few_descriptors", lock >= 0);
    if (lock >= 0)
        run_check(run, LIVENESS, "released", strcmp(act_release(run, a, lock), "ok") == 0);
    run_phase(run, "resets");
    for (unsigned node = 1; node <= run_nodes(run) && run_goes_on(run); node++)
        link_reset(run_link(run, "P", node));
    run_span(run, 3000, 1500);
    lock = act_poll(run, a, "job-a", 20, 3000);
    run_check(run, LIVENESS, "recovers", lock >= 0);
    if (lock >= 0)
        (void)act_release(run, a, lock);
    run_expect_clean(run);
    run_liveness(run);
}
