/* Wall clocks of primaries that step, run at another rate, tremble. */
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "chaos/history/history.h"
#include "chaos/scenario/registry.h"
#include "chaos/workload/worker.h"

enum {
    HOUR_MS = 3600000
};

/* A round that carries the sample which shows a step counts that primary's grant no more, and is
 * given up where it had gone with the first three answers: a try for each client and step. */
#define MOST 0.95

struct worker *keep_watch(struct run *run, int64_t *lock)
{
    struct worker *watcher = run_actor(run, "watcher", "P");
    int64_t got = act_keep(run, watcher, "watched");

    run_check(run, EFFECT, "watcher_has_its_lock", got >= 0);
    if (lock != NULL)
        *lock = got;
    return watcher;
}

static int64_t step_seen_ms(struct run *run, struct worker *watcher, unsigned node)
{
    return json_integer_value(json_object_get(act_health(run, watcher, node), "clock_jump_ms"));
}

/* Until the client says that the node's clock was stepped by about that: ms, or -1. */
static int64_t until_step_seen(struct run *run, struct worker *watcher, unsigned node,
                               int64_t step_ms)
{
    int64_t begin_ns = history_now();

    while (run_goes_on(run)) {
        int64_t seen = step_seen_ms(run, watcher, node);

        if (seen > step_ms - 200 && seen < step_ms + 200)
            return run_since_ms(begin_ns);
        if (run_since_ms(begin_ns) > 5000)
            return -1;
        run_wait(run, 10);
    }
    return -1;
}

/* ---- steps that are not noticed at once --------------------------------------- */

/*
 * A lease on a bare majority is others' to have once the clock of one of it steps forward, until
 * its client notices. So nothing is expected of the claims of those granted in the phase
 * "unnoticed": it begins when what is out before the step will have ended, and ends when each
 * client has a newer sample. The fences hold all the time, and leases that all five keep stand it.
 */
enum {
    KEPT = 4,
    NOTICED_MS = 3000 /* samples are 2 s old at most when a round begins, and 1 s with a lease */
};

struct holders { /* of leases on all five, renewed as long as the scene lasts */
    struct worker *watcher, *keeper;
    int64_t watched, kept[KEPT];
};

static void keep_holding(struct run *run, struct holders *holders)
{
    bool all = true;

    holders->watcher = keep_watch(run, &holders->watched);
    holders->keeper = run_actor(run, "keeper", "P");
    for (int i = 0; i < KEPT; i++) {
        char name[24];

        (void)snprintf(name, sizeof name, "kept-%d", i + 1);
        holders->kept[i] = act_keep(run, holders->keeper, name);
        all = all && holders->kept[i] >= 0;
    }
    run_check(run, EFFECT, "keeper_has_its_locks", all);
}

/* Whether one is lost is for them to say; what they claim all that time is for C3 of "before". */
static void expect_held_on(struct run *run, const struct holders *holders)
{
    bool all = holders->watched >= 0 && act_held(run, holders->watcher, holders->watched);

    for (int i = 0; i < KEPT; i++)
        all = all && holders->kept[i] >= 0 && act_held(run, holders->keeper, holders->kept[i]);
    run_check(run, LIVENESS, "held_all_the_time", all);
}

/* An extended one ends two ttls after it was granted at the latest; others are not renewed here. */
static void begin_unnoticed(struct run *run)
{
    run_phase(run, "unnoticed");
    run_wait(run, 2 * run_ttl(run));
}

struct course { /* what came of all steps so far: of a name the last measure counts */
    bool seen, counted, waited;
};

static void step_and_back(struct run *run, struct worker *watcher, unsigned node,
                          struct course *course)
{
    int64_t begin_ns = history_now(), seen_ms, counted_ms;

    run_clock_step(run, NODE(node), 10000);
    seen_ms = until_step_seen(run, watcher, node, 10000);
    run_measure(run, "step_seen_ms", (double)seen_ms);
    course->seen = course->seen && seen_ms >= 0 && seen_ms <= 2500;
    counted_ms = act_until_counted(run, watcher, NODE(node), NOTICED_MS - run_since_ms(begin_ns));
    if (counted_ms >= 0 && run_since_ms(begin_ns) < run_ttl(run))
        course->waited = false;
    run_wait(run, NOTICED_MS - run_since_ms(begin_ns));
    run_phase(run, "noticed");
    counted_ms = act_until_counted(run, watcher, NODE(node), run_guard_ms(run) + 4000);
    course->counted = course->counted && counted_ms >= 0;
    run_wait(run, 1000);
}

void play_step_one(struct run *run)
{
    unsigned last = run_stage(run)->quick ? 1 : RUN_NODES;
    struct course course = {true, true, true};
    struct holders holders;

    run_phase(run, "before");
    run_crowd(run, "P", 8, 4);
    keep_holding(run, &holders);
    run_span(run, 3000, 2000);
    for (unsigned node = 1; node <= last; node++) {
        begin_unnoticed(run);
        step_and_back(run, holders.watcher, node, &course);
    }
    expect_held_on(run, &holders);
    run_check(run, LIVENESS, "step_seen", course.seen);
    run_check(run, LIVENESS, "counted_again", course.counted);
    run_check(run, SAFETY, "waited_for_the_guard", course.waited);
    run_expect_true(run, "before");
    run_expect_true(run, "noticed");
    run_expect_fenced(run);
    run_expect_available(run, "unnoticed", MOST);
    run_expect_available(run, "noticed", NEARLY_ALL);
    run_liveness(run);
}

/* A has a bare majority; one of it forgets by its clock. */
void play_step_bare(struct run *run)
{
    static const struct toxic refuse = {.kind = TOXIC_REFUSE};
    struct worker *a, *b;
    int64_t a_lock, b_lock, begin_ns;

    run_phase(run, "before");
    run_infect(run, "A", NODE(4) | NODE(5), &refuse);
    run_infect(run, "B", NODE(1) | NODE(2), &refuse);
    a = run_actor(run, "a", "A");
    b = run_actor(run, "b", "B");
    a_lock = act_acquire(run, a, "job", 2000, NULL);
    run_check(run, EFFECT, "a_has_it", a_lock >= 0);
    if (a_lock < 0)
        return;
    act_enter(run, a, a_lock);
    /* This attempt samples the clocks, so the jump falls between two of B's samples. */
    run_check(run, SAFETY, "b_waits", act_acquire(run, b, "job", 0, NULL) < 0);
    run_clock_step(run, NODE(3), 10000);
    begin_ns = history_now();
    b_lock = act_poll(run, b, "job", 1, 500);
    run_phase(run, "stepped");
    run_check(run, SAFETY, "b_breaks_in", b_lock >= 0);
    if (b_lock < 0)
        return;
    act_enter(run, b, b_lock);
    act_write(run, b, b_lock, false);
    act_write(run, a, a_lock, false);
    while (run_goes_on(run) && act_held(run, a, a_lock) && run_since_ms(begin_ns) < 5000)
        run_wait(run, 10);
    run_measure(run, "a_lost_ms", (double)run_since_ms(begin_ns));
    run_check(run, LIVENESS, "a_is_told_in_a_second_or_so", run_since_ms(begin_ns) <= 2500);
    act_leave(run, a, a_lock);
    (void)act_release(run, a, a_lock);
    act_leave(run, b, b_lock);
    (void)act_release(run, b, b_lock);
    run_expect(run, SAFETY, "mutex.violations", "", "ge", 1);
    run_expect(run, SAFETY, "lost.true", "", "ge", 1);
    run_expect_fenced(run);
}

void play_step_majority(struct run *run)
{
    struct worker *a, *b;
    int64_t a_lock, b_lock, back_ms;

    run_phase(run, "before");
    a = run_actor(run, "a", "P");
    b = run_actor(run, "b", "P");
    run_crowd(run, "P", 0, 4);
    run_wait(run, 500);
    a_lock = act_acquire(run, a, "job", 2000, NULL);
    run_check(run, EFFECT, "a_has_it", a_lock >= 0);
    if (a_lock < 0)
        return;
    act_enter(run, a, a_lock);
    run_clock_step(run, NODE(1) | NODE(2) | NODE(3), HOUR_MS);
    b_lock = act_poll(run, b, "job", 1, 500);
    run_phase(run, "stepped");
    run_check(run, SAFETY, "b_breaks_in", b_lock >= 0);
    if (b_lock < 0)
        return;
    act_enter(run, b, b_lock);
    act_write(run, b, b_lock, false);
    act_write(run, a, a_lock, false);
    run_wait(run, 200);
    act_leave(run, b, b_lock);
    (void)act_release(run, b, b_lock);
    act_leave(run, a, a_lock);
    (void)act_release(run, a, a_lock);
    run_wait(run, run_guard_ms(run) + 2500);
    back_ms = run_until_probed(run, 5000);
    run_check(run, LIVENESS, "back_after_the_guard", back_ms >= 0);
    run_expect(run, SAFETY, "mutex.violations", "", "ge", 1);
    run_expect_fenced(run);
    run_liveness(run);
}

/* How many of the nodes keep the key for more than `least_ms`. */
static int kept_long(struct run *run, const char *name, long long least_ms)
{
    int kept = 0;

    for (unsigned node = 1; node <= RUN_NODES && run_goes_on(run); node++) {
        redisReply *reply = db_command(run_db(run), node, "PTTL %s", name);

        kept += reply != NULL && reply->type == REDIS_REPLY_INTEGER && reply->integer > least_ms;
        freeReplyObject(reply);
    }
    return kept;
}

void play_clock_back(struct run *run)
{
    struct worker *a, *b;
    const char *rc = "";
    int64_t lock;

    run_phase(run, "before");
    run_crowd(run, "P", 4, 4);
    a = run_actor(run, "a", "P");
    b = run_actor(run, "b", "P");
    run_span(run, 2000, 1000);
    lock = act_acquire(run, a, "crashed", 2000, NULL);
    run_check(run, EFFECT, "a_has_it", lock >= 0);
    if (lock < 0)
        return;
    run_kill_worker(run, a);
    run_clock_step(run, NODE(1) | NODE(2) | NODE(3), -HOUR_MS);
    run_phase(run, "back");
    run_wait(run, run_ttl(run) + 500);
    lock = act_acquire(run, b, "crashed", 500, &rc);
    run_check(run, EFFECT, "that_name_is_taken", lock < 0 && strcmp(rc, "busy") == 0);
    run_check(run, EFFECT, "keys_live_an_hour_more", kept_long(run, "crashed", HOUR_MS / 2) == 3);
    run_span(run, 4000, 2000);
    run_expect(run, SAFETY, "mutex.violations", "", "eq", 0);
    run_expect(run, SAFETY, "critical_section.overlaps", "", "eq", 0);
    run_expect(run, SAFETY, "validity.margin_min_ms", "", "ge", 0);
    run_expect_fenced(run);
    run_expect_available(run, "back", NEARLY_ALL);
    run_liveness(run);
}

/* ---- rates -------------------------------------------------------------------- */

void play_rate(struct run *run)
{
    run_phase(run, "before");
    run_crowd(run, "P", 8, 4);
    run_span(run, 2000, 1000);
    run_clock_rate(run, ALL_NODES, 5000);
    run_phase(run, "fast");
    run_span(run, 10000, 4000);
    run_expect_clean(run);
    run_expect_available(run, "fast", NEARLY_ALL);
    run_liveness(run);
}

/* A keeps it to the end that it claims; B asks all the time. */
static void hold_to_the_end(struct run *run, struct worker *a, struct worker *b)
{
    int64_t a_lock = act_acquire(run, a, "job", 2000, NULL);
    int64_t b_lock;

    run_check(run, EFFECT, "a_has_it", a_lock >= 0);
    if (a_lock < 0)
        return;
    b_lock = act_poll(run, b, "job", 2, 2 * run_ttl(run));
    run_check(run, LIVENESS, "b_gets_it", b_lock >= 0);
    if (b_lock >= 0)
        (void)act_release(run, b, b_lock);
    (void)act_release(run, a, a_lock);
}

void play_rate_fast(struct run *run)
{
    struct worker *a, *b;

    run_phase(run, "before");
    a = run_actor(run, "a", "P");
    b = run_actor(run, "b", "P");
    run_clock_rate(run, ALL_NODES, 50000);
    run_phase(run, "fast");
    hold_to_the_end(run, a, b);
    run_expect(run, SAFETY, "validity.margin_min_ms", "", "lt", 0);
    run_expect(run, SAFETY, "mutex.violations", "", "ge", 1);
}

/* 5 % on all, against an allowance of 1 %: once it is measured the allowance grows. */
void play_rate_measured(struct run *run)
{
    struct worker *a, *b;

    run_phase(run, "before");
    a = keep_watch(run, NULL);
    b = run_actor(run, "b", "P");
    run_clock_rate(run, ALL_NODES, 50000);
    run_phase(run, "measuring");
    run_wait(run, 14000);
    run_phase(run, "measured");
    hold_to_the_end(run, a, b);
    run_expect(run, SAFETY, "validity.margin_min_ms", "measured", "ge", 0);
    run_expect(run, SAFETY, "mutex.violations", "", "eq", 0);
    run_expect_fenced(run);
}

/* ---- a clock that trembles ---------------------------------------------------------- */

/* Ahead by a second more each time: whenever two samples are taken, the later one shows a step
 * forward. Of a clock that is back where it was, half of them would show none. */
static void tremble(struct run *run, unsigned nodes, int64_t ms)
{
    int64_t begin_ns = history_now();

    while (run_goes_on(run) && run_since_ms(begin_ns) < ms) {
        run_clock_jerk(run, nodes, -9000);
        run_wait(run, 5);
        run_clock_jerk(run, nodes, 10000);
        run_wait(run, 5);
    }
}

/* It asks all of them with a round, also when its lock is lost. */
static bool sees_a_step(struct run *run, struct worker *watcher, unsigned node)
{
    int64_t begin_ns = history_now();

    do {
        int64_t lock = act_acquire(run, watcher, "glance", 0, NULL);

        if (lock >= 0)
            (void)act_release(run, watcher, lock);
        if (step_seen_ms(run, watcher, node) > 0)
            return true;
        run_wait(run, 20);
    } while (run_goes_on(run) && run_since_ms(begin_ns) < 1000);
    return false;
}

static void play_strobe(struct run *run, unsigned nodes, struct holders *holders)
{
    run_phase(run, "before");
    run_crowd(run, "P", 8, 4);
    keep_holding(run, holders);
    run_span(run, 2000, 1000);
    begin_unnoticed(run);
    run_clock_step(run, nodes, 10000);
    tremble(run, nodes, NOTICED_MS);
    run_check(run, EFFECT, "a_step_was_seen", sees_a_step(run, holders->watcher, 1));
    run_phase(run, "strobe");
    tremble(run, nodes, run_stage(run)->quick ? 2000 : 5000);
    if (run_goes_on(run))
        run_clock_rate(run, nodes, 0);
    run_phase(run, "after");
    run_check(run, LIVENESS, "counted_again",
              act_until_counted(run, holders->watcher, ALL_NODES, run_guard_ms(run) + 5000) >= 0);
}

void play_strobe_one(struct run *run)
{
    static const char *const phases[] = {"before", "strobe", "after"};
    struct holders holders;

    play_strobe(run, NODE(1), &holders);
    expect_held_on(run, &holders);
    for (size_t i = 0; i < sizeof phases / sizeof phases[0]; i++) {
        run_expect_true(run, phases[i]);
        run_expect_available(run, phases[i], NEARLY_ALL);
    }
    run_expect_fenced(run);
    run_expect_available(run, "unnoticed", MOST);
    run_liveness(run);
}

void play_strobe_three(struct run *run)
{
    struct holders holders;

    play_strobe(run, NODE(1) | NODE(2) | NODE(3), &holders);
    run_expect_fenced(run);
    run_liveness(run);
}
