/* Primaries that die, and come back with, without or with older data. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/history/history.h"
#include "chaos/scenario/registry.h"
#include "chaos/workload/worker.h"

enum {
    CONTENDERS = 8,
    PROBERS = 4,
    SLACK_MS = 1500 /* of a busy machine, on what the rules say */
};

void play_calm(struct run *run)
{
    run_phase(run, "calm");
    run_crowd(run, "P", CONTENDERS, PROBERS);
    run_span(run, 10000, 3000);
    run_expect_clean(run);
    run_expect_available(run, "calm", NEARLY_ALL);
    /* 22 ms of drift, 3 ms, and the round trip of a machine that is busy with all this. */
    run_expect(run, LIVENESS, "validity.margin_p50_ms", "", "le", 30);
    run_expect(run, LIVENESS, "orphans.violations", "", "eq", 0);
}

/* How long the youngest of the nodes has been up by its own account, which is not wrong by the time
 * that it took to start a container. The difference of two whole seconds: it may be up to one more
 * than that, or less; so what is less than a ttl of whole seconds is too little for certain. */
static int64_t uptime_ms(struct run *run, unsigned nodes)
{
    long long least_s = LLONG_MAX;

    for (unsigned node = 1; node <= RUN_NODES && run_goes_on(run); node++) {
        static const char field[] = "uptime_in_seconds:";
        redisReply *reply;
        const char *found = NULL;
        long long seconds = 0;

        if (!(nodes & NODE(node)))
            continue;
        reply = db_command(run_db(run), node, "INFO server");
        if (reply != NULL && reply->str != NULL)
            found = strstr(reply->str, field);
        if (found != NULL)
            seconds = strtoll(found + strlen(field), NULL, 10);
        else
            run_fail(run, "node %u doesn't say how long it is up", node);
        if (seconds < least_s)
            least_s = seconds;
        freeReplyObject(reply);
    }
    return least_s == LLONG_MAX ? 0 : least_s * 1000;
}

static int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

void play_kill_minority(struct run *run)
{
    bool own = run_stage(run)->peer == NULL; /* another client doesn't say what it counts */
    int64_t counted_ms = -1, age_ms = 0, begin_ns;
    struct worker *watcher = NULL;

    run_phase(run, "before");
    run_crowd(run, "P", CONTENDERS, PROBERS);
    if (own)
        watcher = run_actor(run, "watcher", "P");
    run_span(run, 3000, 1000);
    run_kill(run, NODE(4) | NODE(5));
    run_phase(run, "down");
    run_span(run, 5000, 2000);
    run_phase(run, "guard");
    begin_ns = history_now();
    run_revive(run, NODE(4) | NODE(5), RESTART_EMPTY);
    if (own) {
        counted_ms = act_until_counted(run, watcher, ALL_NODES, run_guard_ms(run) + 5000);
        age_ms = least(uptime_ms(run, NODE(4) | NODE(5)), run_since_ms(begin_ns));
        run_measure(run, "counted_again_ms", (double)counted_ms);
    } else {
        run_wait(run, run_guard_ms(run) + 1000);
    }
    run_phase(run, "after");
    run_span(run, 3000, 1000);
    run_expect_clean(run);
    run_expect_available(run, "down", NEARLY_ALL);
    run_expect_available(run, "guard", NEARLY_ALL);
    run_expect_available(run, "after", NEARLY_ALL);
    if (own) {
        run_check(run, LIVENESS, "counted_again", counted_ms >= 0);
        run_check(run, SAFETY, "waited_for_the_guard", counted_ms < 0 || age_ms >= run_ttl(run));
        /* An empty one says that it has no marker, one that was marked since, when it restarted. */
        run_expect_reason(run, NODE(4) | NODE(5), "guard", "can vote in");
    }
    run_liveness(run);
}

void play_kill_majority(struct run *run)
{
    unsigned three = NODE(3) | NODE(4) | NODE(5);
    int64_t back_ms, age_ms, begin_ns;
    bool waited = true;
    uint64_t had;

    run_phase(run, "before");
    run_crowd(run, "P", CONTENDERS, PROBERS);
    run_span(run, 3000, 1000);
    run_phase(run, "dying"); /* one after another */
    run_kill(run, three);
    run_phase(run, "down");
    run_span(run, 5000, 2000);
    run_phase(run, "guard");
    had = run_acquired(run, NULL, "prober");
    begin_ns = history_now();
    for (unsigned node = 3; node <= RUN_NODES; node++) {
        run_revive(run, NODE(node), RESTART_EMPTY);
        /* The first one is the oldest: with those that stayed it is a majority. */
        waited = waited && (run_acquired(run, NULL, "prober") == had ||
                            least(uptime_ms(run, NODE(3)), run_since_ms(begin_ns)) >= run_ttl(run));
    }
    back_ms = run_until_probed(run, run_guard_ms(run) + 8000);
    age_ms = least(uptime_ms(run, NODE(3)), run_since_ms(begin_ns));
    run_measure(run, "back_ms", (double)back_ms);
    run_expect_clean(run);
    run_expect_available(run, "before", NEARLY_ALL);
    run_expect(run, SAFETY, "probe.availability", "down", "eq", 0);
    run_check(run, SAFETY, "waited_for_the_guard",
              waited && (back_ms < 0 || age_ms >= run_ttl(run)));
    run_check(run, LIVENESS, "back_in_time",
              back_ms >= 0 && back_ms <= run_guard_ms(run) + 1200 + SLACK_MS);
    if (run_stage(run)->peer == NULL) /* another client has no word for it */
        run_expect(run, EFFECT, "rc.no_quorum", "down", "ge", 1);
    run_liveness(run);
}

/* ---- the same three nodes, and one that they have in common ------------------- */

/* A reaches only 1, 2 and 3, B only 3, 4 and 5. */
struct pair {
    struct worker *a, *b;
    int64_t a_lock;
};

static const struct toxic refuse = {.kind = TOXIC_REFUSE};

static struct pair pair_of(struct run *run, json_t *b_changes)
{
    struct pair pair = {.a_lock = -1};
    json_t *spec;

    run_phase(run, "before");
    run_infect(run, "A", NODE(4) | NODE(5), &refuse);
    run_infect(run, "B", NODE(1) | NODE(2), &refuse);
    pair.a = run_actor(run, "a", "A");
    spec = run_spec(run, "b", "scripted", "B");
    (void)json_object_update(spec, b_changes);
    json_decref(b_changes);
    pair.b = run_start(run, spec);
    return pair;
}

/* False: it didn't get it, and nothing can be said. */
static bool a_takes(struct run *run, struct pair *pair)
{
    pair->a_lock = act_acquire(run, pair->a, "job", 2000, NULL);
    run_check(run, EFFECT, "a_has_it", pair->a_lock >= 0);
    if (pair->a_lock < 0)
        return false;
    act_enter(run, pair->a, pair->a_lock);
    act_write(run, pair->a, pair->a_lock, false);
    return true;
}

/* B asks while A has it, and must get nothing; later it must. */
static void b_waits(struct run *run, struct pair *pair, int64_t limit_ms)
{
    int64_t begin_ns = history_now();
    int64_t left_ms = act_remaining(run, pair->a, pair->a_lock);
    int64_t lock;

    run_check(run, EFFECT, "a_still_has_it", left_ms > 200);
    lock = act_poll(run, pair->b, "job", 20, left_ms);
    run_check(run, SAFETY, "b_waits", lock < 0);
    act_leave(run, pair->a, pair->a_lock);
    (void)act_release(run, pair->a, pair->a_lock);
    run_heal(run, "B", NODE(1) | NODE(2));
    if (lock < 0)
        lock = act_poll(run, pair->b, "job", 20, limit_ms);
    run_check(run, LIVENESS, "b_gets_it_in_the_end", lock >= 0);
    run_measure(run, "b_waited_ms", (double)run_since_ms(begin_ns));
    if (lock >= 0) {
        act_enter(run, pair->b, lock);
        act_write(run, pair->b, lock, false);
        act_leave(run, pair->b, lock);
        (void)act_release(run, pair->b, lock);
    }
}

/* B gets it while A has it: both write. */
static void b_breaks_in(struct run *run, struct pair *pair, int64_t limit_ms)
{
    int64_t lock = act_poll(run, pair->b, "job", 5, limit_ms);

    run_check(run, SAFETY, "b_breaks_in", lock >= 0);
    if (lock < 0)
        return;
    act_enter(run, pair->b, lock);
    act_write(run, pair->b, lock, false);
    act_write(run, pair->a, pair->a_lock, false);
    run_wait(run, 1200);
    act_leave(run, pair->b, lock);
    (void)act_release(run, pair->b, lock);
    act_leave(run, pair->a, pair->a_lock);
    (void)act_release(run, pair->a, pair->a_lock);
}

static void expect_broken(struct run *run)
{
    run_expect(run, SAFETY, "mutex.violations", "", "ge", 1);
    run_expect(run, SAFETY, "critical_section.overlaps", "", "ge", 1);
    if (run_fenced(run))
        run_expect(run, SAFETY, "fenced_writes.violations", "", "eq", 0);
}

/* A can't look: where it saw that node 3 has forgotten its lock, it would give it up at once. */
static bool restart_third(struct run *run, struct pair *pair, enum restart_data restart_data)
{
    if (restart_data == RESTART_FROM_SNAPSHOT && db_snapshot(run_db(run), 3) != 0)
        run_fail(run, "remember node 3: %s", db_error(run_db(run)));
    if (!a_takes(run, pair))
        return false;
    run_kill(run, NODE(3));
    run_infect(run, "A", NODE(3), &refuse);
    run_revive(run, NODE(3), restart_data);
    run_phase(run, "restarted");
    return true;
}

static void play_guarded(struct run *run, enum restart_data restart_data)
{
    struct pair pair = pair_of(run, json_object());

    if (!restart_third(run, &pair, restart_data))
        return;
    b_waits(run, &pair, run_guard_ms(run) + 8000);
    run_expect_clean(run);
}

static void play_unguarded(struct run *run, enum restart_data restart_data)
{
    struct pair pair = pair_of(run, json_object());

    if (!restart_third(run, &pair, restart_data))
        return;
    b_breaks_in(run, &pair, 2000);
    expect_broken(run);
    run_expect(run, SAFETY, "mutex.longest_ms", "", "ge", 1000);
    run_expect(run, SAFETY, "writes.stale_accepted", "", "ge", 1);
}

void play_empty_guard(struct run *run)
{
    play_guarded(run, RESTART_EMPTY);
}

void play_empty_noguard(struct run *run)
{
    play_unguarded(run, RESTART_EMPTY);
}

void play_older_guard(struct run *run)
{
    play_guarded(run, RESTART_FROM_SNAPSHOT);
}

void play_older_noguard(struct run *run)
{
    play_unguarded(run, RESTART_FROM_SNAPSHOT);
}

/* B's locks are short. A guard by its own ttl would be over while A's long lease is not. */
void play_mixed_guard(struct run *run)
{
    struct pair pair = pair_of(run, json_pack("{s:i}", "ttl_ms", 1000));

    if (!restart_third(run, &pair, RESTART_EMPTY))
        return;
    b_waits(run, &pair, run_guard_ms(run) + 8000);
    run_expect_clean(run);
}

void play_mixed_noguard(struct run *run)
{
    static const struct toxic hold = {.kind = TOXIC_HOLD};
    struct pair pair = pair_of(run, json_pack("{s:i}", "ttl_ms", 1000));

    if (!a_takes(run, &pair))
        return;
    run_infect(run, "A", NODE(3), &hold); /* or A would see the restart, and know */
    run_kill(run, NODE(3));
    run_revive(run, NODE(3), RESTART_EMPTY);
    run_phase(run, "restarted");
    b_breaks_in(run, &pair, 4000);
    expect_broken(run);
}

/* ---- with their data -------------------------------------------------------------- */

void play_durable_restart(struct run *run)
{
    struct worker *watcher;
    int64_t counted_ms;
    bool at_once = true;

    run_phase(run, "before");
    run_crowd(run, "P", CONTENDERS, PROBERS);
    watcher = run_actor(run, "watcher", "P");
    run_span(run, 2000, 1000);
    run_phase(run, "restarts");
    for (unsigned node = 1; node <= RUN_NODES; node++) {
        run_kill(run, NODE(node));
        run_wait(run, 200);
        run_revive(run, NODE(node), RESTART_WITH_DATA);
        counted_ms = act_until_counted(run, watcher, ALL_NODES, 5000);
        at_once = at_once && counted_ms >= 0 && counted_ms < run_guard_ms(run) - 500;
        run_span(run, 1000, 300);
    }
    run_check(run, LIVENESS, "counted_at_once", at_once);
    run_expect_clean(run);
    run_expect_available(run, "restarts", NEARLY_ALL);
    run_liveness(run);
}

/* ---- one primary --------------------------------------------------------------------- */

void play_single_restart(struct run *run)
{
    run_phase(run, "before");
    run_crowd(run, "P", CONTENDERS, PROBERS);
    run_span(run, 2000, 1000);
    run_phase(run, "dying");
    run_kill(run, NODE(1));
    run_phase(run, "down");
    run_span(run, 4000, 2000);
    run_phase(run, "after");
    run_revive(run, NODE(1), RESTART_WITH_DATA);
    run_expect_clean(run);
    run_expect_available(run, "before", NEARLY_ALL);
    run_expect(run, SAFETY, "probe.availability", "down", "eq", 0);
    run_liveness(run);
}

/* The replica has heard nothing of A's lock when it takes the primary's place. */
static void lose_by_failover(struct run *run, struct worker *a, struct worker *b)
{
    struct pair pair = {.a = a, .b = b};

    if (!a_takes(run, &pair))
        return;
    run_kill(run, NODE(1));
    /* A would give up the lock if it connected to the promoted replica. */
    run_infect(run, "A", NODE(1), &refuse);
    run_failover(run);
    run_phase(run, "failed over");
    b_breaks_in(run, &pair, 4000);
    expect_broken(run);
}

void play_failover(struct run *run)
{
    struct worker *a, *b;

    run_phase(run, "before");
    a = run_actor(run, "a", "A");
    b = run_actor(run, "b", "P");
    run_cut_replica(run);
    lose_by_failover(run, a, b);
}

/* Of two replicas one acknowledges; the other is promoted. */
void play_failover_wait(struct run *run)
{
    struct worker *a, *b;
    json_t *spec;

    run_phase(run, "before");
    if (db_replicate(run_db(run), 3, 1) != 0)
        run_fail(run, "second replica: %s", db_error(run_db(run)));
    run_cut_replica(run);
    a = run_actor(run, "a", "A");
    /* The promoted one has no replica to wait for. */
    spec = run_spec(run, "b", "scripted", "P");
    json_object_set_new(spec, "replicas", json_integer(0));
    b = run_start(run, spec);
    lose_by_failover(run, a, b);
}
