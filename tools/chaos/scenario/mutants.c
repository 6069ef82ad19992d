/* What the rules are for: exact schedules in which a client that breaks one of them goes wrong, and
 * a right one doesn't. */
#include <stdlib.h>
#include <string.h>

#include "chaos/history/history.h"
#include "chaos/scenario/registry.h"
#include "chaos/workload/worker.h"

#define NS_PER_MS INT64_C(1000000)

static const struct toxic refuse = {.kind = TOXIC_REFUSE};

/* K1: A reaches two nodes, B two others. */
void play_quorum_control(struct run *run)
{
    struct worker *a, *b;
    int64_t a_lock, b_lock;

    run_phase(run, "two each");
    run_infect(run, "A", NODE(3) | NODE(4) | NODE(5), &refuse);
    run_infect(run, "B", NODE(1) | NODE(2) | NODE(3), &refuse);
    a = run_actor(run, "a", "A");
    b = run_actor(run, "b", "B");
    a_lock = act_acquire(run, a, "job", 1000, NULL);
    act_enter(run, a, a_lock);
    b_lock = act_acquire(run, b, "job", 500, NULL);
    act_enter(run, b, b_lock);
    run_check(run, SAFETY, "both_have_it", a_lock >= 0 && b_lock >= 0);
    act_leave(run, b, b_lock);
    act_leave(run, a, a_lock);
    (void)act_release(run, b, b_lock);
    (void)act_release(run, a, a_lock);
    run_expect(run, SAFETY, "mutex.violations", "", "ge", 1);
    run_expect(run, SAFETY, "critical_section.overlaps", "", "ge", 1);
}

/* Returns the node's fencing high-water mark. Fails the run if it cannot be read. */
static long long read_high_water_mark(struct run *run, unsigned node)
{
    redisReply *reply;
    long long mark = 0;

    if (!run_goes_on(run))
        return 0;
    reply = db_command(run_db(run), node, "ZRANGE libredlock:epoch 0 -1 WITHSCORES");
    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2)
        mark = (long long)strtod(reply->element[1]->str, NULL);
    else
        run_fail(run, "node %u: cannot read libredlock:epoch", node);
    freeReplyObject(reply);
    return mark;
}

/* Counters differ: A comes by 3, 4 and 5, where 5 is far ahead; B by 1, 2 and 3. */
static void take_in_turn(struct run *run)
{
    struct worker *a, *b;
    int64_t lock;

    run_phase(run, "skewed");
    run_infect(run, "A", NODE(1) | NODE(2), &refuse);
    run_infect(run, "B", NODE(4) | NODE(5), &refuse);
    a = run_actor(run, "a", "A");
    b = run_actor(run, "b", "B");
    if (run_goes_on(run) && db_execute(run_db(run), 5, "ZADD libredlock:fence:{job} %lld n",
                                       read_high_water_mark(run, 5) + 10) != 0)
        run_fail(run, "%s", db_error(run_db(run)));
    lock = act_acquire(run, a, "job", 1000, NULL);
    run_check(run, EFFECT, "a_has_it", lock >= 0);
    act_write(run, a, lock, false);
    run_wait(run, 200); /* its keys are seen */
    (void)act_release(run, a, lock);
    lock = act_poll(run, b, "job", 20, 4000);
    run_check(run, EFFECT, "b_has_it", lock >= 0);
    act_write(run, b, lock, false);
    (void)act_release(run, b, lock);
}

void play_fence_skew(struct run *run)
{
    take_in_turn(run);
    run_expect_clean(run);
    run_expect(run, SAFETY, "writes.stale_rejected", "", "eq", 0);
}

void play_fence_skew_control(struct run *run)
{
    take_in_turn(run);
    run_expect(run, SAFETY, "fencing_order.violations", "", "ge", 1);
}

/* Until the command gives that number there. */
static void await_number(struct run *run, unsigned node, const char *command, long long number)
{
    int64_t begin_ns = history_now();

    while (run_goes_on(run)) {
        redisReply *reply = db_command(run_db(run), node, command);
        long long found = -1;

        if (reply != NULL && reply->type == REDIS_REPLY_INTEGER)
            found = reply->integer;
        else if (reply != NULL && reply->type == REDIS_REPLY_STRING)
            found = (long long)strtod(reply->str, NULL);
        freeReplyObject(reply);
        if (found == number)
            return;
        if (run_since_ms(begin_ns) > 4000)
            run_fail(run, "node %u, %s: %lld instead of %lld", node, command, found, number);
        run_wait(run, 5);
    }
}

static void vanish(struct run *run, unsigned node)
{
    if (run_goes_on(run) && db_execute(run_db(run), node, "DEL job") != 0)
        run_fail(run, "%s", db_error(run_db(run)));
}

static void ask(struct run *run, struct worker *actor)
{
    if (run_goes_on(run))
        (void)worker_send(
            actor, json_pack("{s:s, s:s, s:i}", "op", "acquire", "key", "job", "wait_ms", 0));
}

/* Of an acquire that was asked for: its fencing token; 0: none. */
static int64_t token_of(struct run *run, struct worker *actor)
{
    json_t *answer = run_goes_on(run) ? worker_receive(actor, 20000) : NULL;
    const char *rc = json_string_value(json_object_get(answer, "rc"));
    int64_t token = rc != NULL && strcmp(rc, "ok") == 0
                        ? json_integer_value(json_object_get(answer, "fence"))
                        : 0;

    json_decref(answer);
    return token;
}

static void release_link(struct run *run, const char *group, unsigned node)
{
    if (run_goes_on(run))
        link_release(run_link(run, group, node));
}

/*
 * K11. B has number 11 from node 3, and asks 4 late. Meanwhile its key vanishes from 3, where A is
 * granted 12 and doesn't hear of it yet; A has 11 from node 1, and settles it at 2 and, if it may,
 * at 3, though 3 has counted further. A's key vanishes from 4, and B settles its 11 at 4 and 5.
 * These numbers and the reported metrics are relative to the epoch.
 */
static void settle_twice(struct run *run, int64_t tokens[2])
{
    static const struct trigger late_request = {
        .command = "EVAL", .key = "job", .k = 1, .action = TRIGGER_HOLD_REQUEST};
    static const struct trigger late_settle = {
        .command = "EVAL", .key = "job", .k = 2, .action = TRIGGER_HOLD_REQUEST};
    static const struct trigger late_reply = {
        .command = "EVAL", .key = "job", .k = 1, .action = TRIGGER_HOLD_REPLY};
    struct worker *a, *b;
    int64_t lock;
    long long epoch = read_high_water_mark(run, 1);

    run_phase(run, "twice");
    run_infect(run, "A", NODE(5), &refuse);
    run_infect(run, "B", NODE(1) | NODE(2), &refuse);
    a = run_actor(run, "a", "A");
    b = run_actor(run, "b", "B");
    lock = act_acquire(run, a, "warm", 1000, NULL);
    (void)act_release(run, a, lock);
    for (unsigned node = 1; node <= 3 && run_goes_on(run); node += 2)
        if (db_execute(run_db(run), node, "ZADD libredlock:fence:{job} %lld n", epoch + 10) != 0)
            run_fail(run, "%s", db_error(run_db(run)));
    run_trigger(run, "B", 4, &late_request);
    ask(run, b);
    await_number(run, 3, "EXISTS job", 1);
    await_number(run, 5, "EXISTS job", 1);
    (void)run_await_trigger(run, "B", 4);
    vanish(run, 3);
    run_trigger(run, "A", 3, &late_reply);
    run_trigger(run, "A", 4, &late_settle);
    ask(run, a);
    (void)run_await_trigger(run, "A", 4);
    (void)run_await_trigger(run, "A", 3); /* or it would be held after it's let go */
    await_number(run, 2, "ZSCORE libredlock:fence:{job} n", epoch + 11);
    release_link(run, "A", 3);
    vanish(run, 4);
    release_link(run, "B", 4);
    tokens[1] = token_of(run, b);
    release_link(run, "A", 4);
    tokens[0] = token_of(run, a);
    run_measure(run, "token_a", tokens[0] > 0 ? (double)(tokens[0] - epoch) : 0);
    run_measure(run, "token_b", tokens[1] > 0 ? (double)(tokens[1] - epoch) : 0);
}

void play_fence_twice(struct run *run)
{
    int64_t tokens[2];

    settle_twice(run, tokens);
    run_check(run, EFFECT, "b_has_it", tokens[1] > 0);
    run_check(run, SAFETY, "no_token_comes_twice", tokens[0] != tokens[1]);
    run_expect(run, SAFETY, "fencing_order.violations", "", "eq", 0);
}

void play_fence_twice_control(struct run *run)
{
    int64_t tokens[2];

    settle_twice(run, tokens);
    run_check(run, SAFETY, "a_token_came_twice", tokens[0] > 0 && tokens[0] == tokens[1]);
    run_expect(run, SAFETY, "fencing_order.violations", "", "ge", 1);
}

/* K12: the answers of two nodes are lost, then it's let go. */
static void release_unseen(struct run *run)
{
    static const struct trigger drop = {
        .command = NULL, .key = "job", .k = 1, .action = TRIGGER_DROP_REPLY};
    struct worker *a;
    int64_t lock;

    run_phase(run, "unseen");
    a = run_actor(run, "a", "P");
    lock = act_acquire(run, a, "warm", 1000, NULL);
    run_wait(run, 200); /* its keys are seen */
    (void)act_release(run, a, lock);
    run_trigger(run, "P", 4, &drop);
    run_trigger(run, "P", 5, &drop);
    lock = act_acquire(run, a, "job", 1000, NULL);
    run_check(run, EFFECT, "a_has_it", lock >= 0);
    (void)act_release(run, a, lock);
    (void)run_await_trigger(run, "P", 4);
    (void)run_await_trigger(run, "P", 5);
    run_wait(run, run_ttl(run) + 500);
}

void play_release_unseen(struct run *run)
{
    release_unseen(run);
    run_expect_clean(run);
    run_expect(run, LIVENESS, "orphans.violations", "", "eq", 0);
    run_expect(run, LIVENESS, "orphans.lingering", "", "eq", 0);
}

void play_release_unseen_control(struct run *run)
{
    release_unseen(run);
    run_expect(run, SAFETY, "orphans.lingering", "", "ge", 2);
    run_expect(run, SAFETY, "orphans.lingering_p99_ms", "", "ge", 1000);
}

/* K13: requests take 300 ms; who starts to count when the first answer comes claims too much. */
void play_start_late_control(struct run *run)
{
    static const struct toxic slow = {
        .kind = TOXIC_DELAY, .ways = ONLY_REPLIES, .delay = {DELAY_CONSTANT, 300 * NS_PER_MS, 0}};
    struct worker *a, *b;
    int64_t a_lock, b_lock;

    run_phase(run, "slow");
    a = run_actor(run, "a", "A");
    b = run_actor(run, "b", "B");
    run_infect(run, "A", ALL_NODES, &slow);
    a_lock = act_acquire(run, a, "job", 3000, NULL);
    run_check(run, EFFECT, "a_has_it", a_lock >= 0);
    b_lock = act_poll(run, b, "job", 2, 2 * run_ttl(run));
    (void)act_release(run, b, b_lock);
    run_heal(run, "A", ALL_NODES);
    (void)act_release(run, a, a_lock);
    run_expect(run, SAFETY, "validity.margin_min_ms", "", "lt", 0);
    run_expect(run, SAFETY, "mutex.violations", "", "ge", 1);
}
