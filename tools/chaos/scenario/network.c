/* Links that lose, hold, delay, cut and mangle. */
#include <stdio.h>
#include <string.h>

#include "chaos/history/history.h"
#include "chaos/scenario/registry.h"
#include "chaos/workload/worker.h"

#define NS_PER_MS INT64_C(1000000)

static const struct toxic hold_all = {.kind = TOXIC_HOLD};
static const struct toxic lose_replies = {.kind = TOXIC_SWALLOW, .ways = ONLY_REPLIES};
static const struct toxic refuse = {.kind = TOXIC_REFUSE};

/* Until no node has the key: ms, or -1. */
static int64_t until_gone(struct run *run, const char *name, int64_t limit_ms)
{
    int64_t begin_ns = history_now();

    while (run_goes_on(run)) {
        int found = 0;

        for (unsigned node = 1; node <= run_nodes(run); node++) {
            redisReply *reply = db_command(run_db(run), node, "EXISTS %s", name);

            found += reply == NULL || reply->integer != 0;
            freeReplyObject(reply);
        }
        if (found == 0)
            return run_since_ms(begin_ns);
        if (run_since_ms(begin_ns) > limit_ms)
            return -1;
        run_wait(run, 20);
    }
    return -1;
}

/* SETs are carried out, their answers lost. */
void play_ghost_grant(struct run *run)
{
    unsigned two = NODE(4) | NODE(5), three = NODE(3) | two;
    int64_t back_ms;

    run_phase(run, "before");
    run_crowd(run, "P", 8, 4);
    run_span(run, 2000, 1000);
    run_infect(run, "P", two, &lose_replies);
    run_phase(run, "two");
    run_span(run, 5000, 2000);
    run_heal(run, "P", two);
    run_phase(run, "between");
    run_span(run, 2000, 1000);
    run_infect(run, "P", three, &lose_replies);
    run_wait(run, 300); /* rounds that were under way */
    run_phase(run, "three");
    run_span(run, 4000, 2000);
    run_phase(run, "after");
    run_heal(run, "P", three);
    back_ms = run_until_probed(run, 8000);
    run_measure(run, "back_ms", (double)back_ms);
    run_check(run, LIVENESS, "back_within_a_ttl", back_ms >= 0 && back_ms <= run_ttl(run) + 2000);
    run_expect_clean(run);
    run_expect_available(run, "two", NEARLY_ALL);
    run_expect(run, SAFETY, "probe.availability", "three", "eq", 0);
    run_expect(run, LIVENESS, "orphans.violations", "", "eq", 0);
    run_expect(run, LIVENESS, "orphans.late_sets", "", "eq", 0);
    run_liveness(run);
}

/* Partition the clients so that one group reaches two nodes and the other group reaches the
 * remaining three. Only the second group may acquire locks. */
static void partition_groups(struct run *run, const char *minority, const char *majority)
{
    enum {
        PROGRESS_TIMEOUT_MS = 10000
    };
    unsigned two = NODE(1) | NODE(2), three = ALL_NODES & ~two;
    int64_t begin_ns;
    char phase[16];

    run_infect(run, minority, three, &hold_all);
    run_infect(run, majority, two, &hold_all);
    (void)snprintf(phase, sizeof phase, "%s has three", majority);
    run_phase(run, phase);
    /* An acquire that began earlier may have its votes already, however late it returns. */
    begin_ns = history_now();
    run_span(run, 4500, 3000);
    while (run_goes_on(run) && !run_group_acquired(run, majority, begin_ns) &&
           run_since_ms(begin_ns) < PROGRESS_TIMEOUT_MS)
        run_wait(run, 20);
    run_check(run, SAFETY, "minority_acquires_nothing",
              !run_group_acquired(run, minority, begin_ns));
    run_check(run, LIVENESS, "majority_acquires", run_group_acquired(run, majority, begin_ns));
    run_heal(run, minority, three);
    run_heal(run, majority, two);
}

/* Put each of two groups of clients on the minority side of a partition in turn. */
void play_partition(struct run *run)
{
    int rounds = run_stage(run)->quick ? 1 : 2;

    run_phase(run, "before");
    run_crowd(run, "P", 3, 2);
    run_crowd(run, "Q", 3, 2);
    run_span(run, 2000, 1000);
    for (int i = 0; i < rounds; i++) {
        partition_groups(run, "P", "Q");
        partition_groups(run, "Q", "P");
    }
    run_expect_clean(run);
    run_liveness(run);
}

/* Each client has a majority of its own, no two the same. */
void play_ring(struct run *run)
{
    static const char *const groups[] = {"A", "B", "C", "D", "E"};
    uint64_t begun;

    run_phase(run, "ring");
    for (unsigned k = 0; k < 5; k++) {
        unsigned seen = NODE(k + 1) | NODE((k + 1) % 5 + 1) | NODE((k + 2) % 5 + 1);

        run_infect(run, groups[k], ALL_NODES & ~seen, &refuse);
        run_crowd(run, groups[k], 2, 0);
    }
    begun = run_acquired(run, NULL, "contender");
    run_span(run, 8000, 4000);
    run_check(run, LIVENESS, "progress", run_acquired(run, NULL, "contender") > begun + 4);
    run_expect_clean(run);
}

void play_delay(struct run *run)
{
    static const struct toxic some = {.kind = TOXIC_DELAY,
                                      .delay = {DELAY_UNIFORM, 15 * NS_PER_MS, 15 * NS_PER_MS}};
    static const struct toxic slow = {.kind = TOXIC_DELAY,
                                      .delay = {DELAY_CONSTANT, 75 * NS_PER_MS, 0}};

    run_phase(run, "before");
    run_crowd(run, "P", 8, 4);
    run_span(run, 2000, 1000);
    run_infect(run, "P", ALL_NODES, &some);
    run_phase(run, "delay");
    run_span(run, 5000, 3000);
    run_heal(run, "P", ALL_NODES);
    run_infect(run, "P", NODE(4) | NODE(5), &slow);
    run_phase(run, "two slow");
    run_span(run, 5000, 3000);
    run_heal(run, "P", NODE(4) | NODE(5));
    run_expect_clean(run);
    run_expect_available(run, "delay", 0.9);
    run_expect_available(run, "two slow", NEARLY_ALL);
    /* The third fastest round trip of five, each the sum of two that are even over 0 .. 30 ms. */
    run_expect(run, LIVENESS, "probe.p50_ms", "delay", "ge", 10);
    run_expect(run, LIVENESS, "probe.p50_ms", "delay", "le", 60);
    run_expect(run, LIVENESS, "probe.p50_ms", "two slow", "le", 60);
    run_liveness(run);
}

/* Answers come when the ttl is over. */
void play_slow_majority(struct run *run)
{
    struct toxic slow = {.kind = TOXIC_DELAY,
                         .ways = ONLY_REPLIES,
                         .delay = {DELAY_CONSTANT, run_ttl(run) * 12 / 10 * NS_PER_MS, 0}};
    unsigned three = NODE(3) | NODE(4) | NODE(5);
    const char *rc = "";
    struct worker *a;
    int64_t lock;

    run_phase(run, "before");
    a = run_actor(run, "a", "P");
    lock = act_acquire(run, a, "warm", 2000, NULL);
    run_check(run, EFFECT, "a_works", lock >= 0);
    if (lock < 0)
        return;
    run_wait(run, 200); /* its keys are seen */
    (void)act_release(run, a, lock);
    run_infect(run, "P", three, &slow);
    run_phase(run, "slow");
    lock = act_acquire(run, a, "job", 0, &rc);
    run_check(run, SAFETY, "not_held", lock < 0);
    if (lock >= 0)
        return;
    run_heal(run, "P", three);
    run_phase(run, "after");
    run_check(run, LIVENESS, "gone_within_a_ttl", until_gone(run, "job", run_ttl(run) + 2000) >= 0);
    lock = act_poll(run, a, "job", 20, 8000);
    run_check(run, LIVENESS, "free_again", lock >= 0);
    if (lock >= 0)
        (void)act_release(run, a, lock);
    run_expect_clean(run);
}

static const struct toxic silent = {.kind = TOXIC_SILENT};
static const struct toxic half_open = {.kind = TOXIC_HALF_OPEN};
static const struct toxic resets = {.kind = TOXIC_RESETS, .amount = 0.05};

void play_blackhole(struct run *run)
{
    run_phase(run, "before");
    run_crowd(run, "P", 8, 4);
    run_span(run, 2000, 1000);
    run_infect(run, "P", NODE(1) | NODE(2), &silent);
    run_phase(run, "black hole");
    run_span(run, 6000, 3000);
    run_heal(run, "P", NODE(1) | NODE(2));
    run_expect_clean(run);
    run_expect_available(run, "black hole", NEARLY_ALL);
    run_liveness(run);
}

void play_half_open(struct run *run)
{
    struct worker *watcher;
    uint64_t before = 0, accepted = 0;
    int64_t begin_ns;

    run_phase(run, "before");
    run_crowd(run, "P", 8, 4);
    watcher = run_actor(run, "watcher", "P");
    run_span(run, 2000, 1000);
    if (run_goes_on(run))
        before = link_count(run_link(run, "P", 1)).accepted;
    run_infect(run, "P", NODE(1), &half_open);
    run_phase(run, "half open");
    for (begin_ns = history_now(); run_goes_on(run) && run_since_ms(begin_ns) < 10000;
         run_wait(run, 50)) {
        accepted = link_count(run_link(run, "P", 1)).accepted;
        if (accepted >= before + 12)
            break;
    }
    run_measure(run, "replaced_ms", (double)run_since_ms(begin_ns));
    run_check(run, LIVENESS, "replaced", accepted >= before + 12);
    run_heal(run, "P", NODE(1));
    run_check(run, LIVENESS, "counted", act_until_counted(run, watcher, ALL_NODES, 8000) >= 0);
    run_expect_clean(run);
    run_expect_available(run, "half open", NEARLY_ALL);
    run_liveness(run);
}

void play_reset_storm(struct run *run)
{
    uint64_t before[RUN_NODES] = {0};
    double most = 0, seconds;
    int64_t begin_ns;

    run_phase(run, "before");
    run_crowd(run, "P", 8, 4);
    run_span(run, 2000, 1000);
    run_infect(run, "P", ALL_NODES, &resets);
    run_phase(run, "resets");
    begin_ns = history_now();
    for (unsigned i = 0; i < RUN_NODES && run_goes_on(run); i++)
        before[i] = link_count(run_link(run, "P", i + 1)).accepted;
    run_span(run, 6000, 3000);
    seconds = (double)run_since_ms(begin_ns) / 1000;
    for (unsigned i = 0; i < RUN_NODES && run_goes_on(run); i++) {
        double rate =
            (double)(link_count(run_link(run, "P", i + 1)).accepted - before[i]) / seconds / 12;

        most = rate > most ? rate : most;
    }
    run_measure(run, "reconnects_per_s_client_and_node", most);
    run_check(run, LIVENESS, "no_tight_reconnect", most < 20);
    run_heal(run, "P", ALL_NODES);
    run_expect_clean(run);
    run_expect_available(run, "resets", 0.9);
    run_liveness(run);
}

/* Each byte by itself, a thin line, an answer cut after each of its bytes. */
void play_slices(struct run *run)
{
    static const struct toxic bytes = {.kind = TOXIC_SLICE, .amount = 1};
    static const struct toxic thin = {.kind = TOXIC_TRICKLE, .amount = 4000};
    bool counted = true, held = true, gone = true;
    struct worker *a;

    run_phase(run, "slices");
    a = run_actor(run, "a", "A");
    run_crowd(run, "P", 2, 2); /* each byte is a packet of its own: few are enough */
    run_span(run, 1000, 500);
    run_infect(run, "P", ALL_NODES, &bytes);
    run_span(run, 4000, 2000);
    run_heal(run, "P", ALL_NODES);
    run_infect(run, "P", NODE(1) | NODE(2), &thin);
    run_phase(run, "trickle");
    run_span(run, 4000, 2000);
    run_heal(run, "P", NODE(1) | NODE(2));
    run_phase(run, "cuts");
    for (unsigned byte = 0; byte < 6; byte++) {
        struct trigger cut = {
            .command = "SET", .key = "job", .k = 1, .action = TRIGGER_CUT_REPLY, .bytes = byte};
        const json_t *got;

        counted = counted && act_until_counted(run, a, ALL_NODES, 5000) >= 0;
        run_trigger(run, "A", 1, &cut);
        got = json_object_get(run_do(run, a,
                                     json_pack("{s:s, s:s, s:i, s:b}", "op", "acquire", "key",
                                               "job", "wait_ms", 1000, "fence", 0)),
                              "lock");
        if (got != NULL) {
            int64_t lock = json_integer_value(got);

            held = held && act_held(run, a, lock);
            (void)act_release(run, a, lock);
        } else {
            held = false;
        }
        (void)run_await_trigger(run, "A", 1);
        gone = gone && until_gone(run, "job", run_ttl(run)) >= 0;
    }
    run_check(run, LIVENESS, "counted", counted);
    run_check(run, LIVENESS, "held_by_the_others", held);
    run_check(run, LIVENESS, "exit", gone);
    run_expect_clean(run);
    run_expect_available(run, "slices", 0.8);
    run_expect_available(run, "trickle", NEARLY_ALL);
    run_liveness(run);
}

/* Links clog one after another, and open in another order. */
void play_swizzle(struct run *run)
{
    int rounds = run_stage(run)->quick ? 1 : 6;

    run_phase(run, "swizzle");
    run_crowd(run, "P", 8, 4);
    run_span(run, 1000, 500);
    for (int i = 0; i < rounds; i++) {
        unsigned clogged = 0, open = (unsigned)rng_below(run_stream(run), 31) + 1;

        while ((clogged | open) != clogged) {
            unsigned node = NODE(1 + rng_below(run_stream(run), run_nodes(run)));

            if (!(open & node) || (clogged & node))
                continue;
            run_infect(run, "P", node, &hold_all);
            clogged |= node;
            run_wait(run, rng_between(run_stream(run), 200, 800));
        }
        while (clogged != 0) {
            unsigned node = NODE(1 + rng_below(run_stream(run), run_nodes(run)));

            if (!(clogged & node))
                continue;
            run_heal(run, "P", node);
            clogged &= ~node;
            run_wait(run, rng_between(run_stream(run), 200, 800));
        }
    }
    run_expect_clean(run);
    run_liveness(run);
}

/* ---- requests that the kernel keeps ----------------------------------------------- */

/* What the client asked the three has not reached them: it has no answer that says so. One that
 * lives on has given up meanwhile, and says that. */
static bool is_kept(struct run *run, struct worker *a, bool killed)
{
    json_t *answer = run_goes_on(run) ? worker_receive(a, 0) : NULL;
    const char *rc = json_string_value(json_object_get(answer, "rc"));
    bool kept = answer == NULL || (!killed && rc != NULL && strcmp(rc, "ok") != 0);

    json_decref(answer);
    return kept;
}

/* Three nodes' packets are dropped while the client asks, and pass again when it has long ended: in
 * order, or killed before it could take anything back. How many keys came then; -1: can't say. */
static int born_late(struct run *run, bool killed)
{
    unsigned three = NODE(3) | NODE(4) | NODE(5);
    struct worker *a;
    int64_t lock, begin_ns;
    int born = 0;

    run_phase(run, "before");
    a = run_actor(run, "a", "direct");
    lock = act_acquire(run, a, "warm", 2000, NULL);
    run_check(run, EFFECT, "a_works", lock >= 0);
    if (lock < 0)
        return -1;
    (void)act_release(run, a, lock);
    run_drop(run, three, true);
    run_phase(run, "dropped");
    if (run_goes_on(run))
        (void)worker_send(
            a, json_pack("{s:s, s:s, s:i}", "op", "acquire", "key", "job", "wait_ms", 0));
    run_wait(run, 400);
    run_check(run, EFFECT, "requests_are_kept", is_kept(run, a, killed));
    if (killed)
        run_kill_worker(run, a);
    else
        run_stop_worker(run, a);
    run_wait(run, 3 * run_ttl(run));
    run_drop(run, three, false);
    run_phase(run, "healed");
    for (begin_ns = history_now(); run_goes_on(run) && run_since_ms(begin_ns) < 8000;
         run_wait(run, 20)) {
        for (unsigned node = 3; node <= 5; node++) {
            redisReply *reply = db_command(run_db(run), node, "EXISTS job");

            if (reply == NULL || reply->type != REDIS_REPLY_INTEGER)
                run_fail(run, "node %u doesn't say whether it has the key", node);
            else
                born += reply->integer == 1;
            freeReplyObject(reply);
        }
        if (born > 0)
            break;
    }
    return born;
}

void play_late_set(struct run *run)
{
    int born = born_late(run, false);

    if (born < 0)
        return;
    run_check(run, SAFETY, "nothing_is_born_late", born == 0);
    run_expect(run, SAFETY, "orphans.late_sets", "", "eq", 0);
}

void play_late_set_control(struct run *run)
{
    int born = born_late(run, true);

    if (born < 0)
        return;
    run_check(run, SAFETY, "born_after_its_owner_died", born > 0);
    run_expect(run, SAFETY, "orphans.late_sets", "", "ge", 1);
}
