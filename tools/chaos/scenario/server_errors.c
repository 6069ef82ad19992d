/* Primaries that are there and refuse, forget, or aren't what they seem. */
#include <stdio.h>
#include <string.h>

#include "chaos/history/history.h"
#include "chaos/scenario/registry.h"
#include "chaos/workload/worker.h"

struct ailment {
    const char *name;
    const char *word; /* the reason starts with it, or has it */
    const char *const *commands, *const *cure;
    bool cuts; /* connections: a try then waits for the connect timeout */
};

#define LIST(...) ((const char *const[]){__VA_ARGS__, NULL})

static const struct ailment ailments[] = {
    {"oom", "OOM", LIST("CONFIG SET maxmemory 1"), LIST("CONFIG SET maxmemory 0"), false},
    {"misconf", "MISCONF", LIST("CONFIG SET save |3600 1", "CONFIG SET dir /proc", "BGSAVE"),
     LIST("CONFIG SET save |", "CONFIG SET dir /tmp"), false},
    {"noreplicas", "NOREPLICAS", LIST("CONFIG SET min-replicas-to-write 1"),
     LIST("CONFIG SET min-replicas-to-write 0"), false},
    {"noauth", "NOAUTH", LIST("CONFIG SET requirepass secret", "CLIENT KILL TYPE normal"),
     LIST("AUTH secret", "CONFIG SET requirepass |"), true},
    {"noperm", "NOPERM", LIST("ACL SETUSER default -set -eval"), LIST("ACL SETUSER default +@all"),
     false},
    {"maxclients", "max number of clients",
     LIST("CONFIG SET maxclients 1", "CLIENT KILL TYPE normal"),
     LIST("CONFIG SET maxclients 10000"), true},
};

/* "" if it was done; only until the next call. */
static const char *error_of(redisReply *reply)
{
    static char text[200];

    text[0] = '\0';
    if (reply != NULL && reply->type == REDIS_REPLY_ERROR)
        (void)snprintf(text, sizeof text, "%s", reply->str);
    freeReplyObject(reply);
    return text;
}

/* What a new client hears: the server may say it before it is asked anything, and hang up. */
static const char *error_of_new(struct run *run, unsigned node)
{
    redisContext *context = db_connect(run_db(run), node, 500);
    const char *error;
    void *reply = NULL;

    if (context == NULL)
        return "";
    (void)redisAppendCommand(context, "EXISTS chaos-probe");
    (void)redisGetReply(context, &reply);
    error = error_of(reply);
    redisFree(context);
    return error;
}

/* Until each of the nodes itself refuses for that reason; what would be written never is. */
static void await_refusals(struct run *run, const struct ailment *ailment, unsigned nodes)
{
    int64_t begin_ns = history_now();

    for (unsigned node = 1; node <= run_nodes(run); node++) {
        while ((nodes & NODE(node)) && run_goes_on(run)) {
            const char *error =
                ailment->cuts
                    ? error_of_new(run, node)
                    : error_of(db_command(run_db(run), node, "SET chaos-probe 1 XX PX 1"));

            if (strstr(error, ailment->word) != NULL)
                break;
            if (run_since_ms(begin_ns) > 3000)
                run_fail(run, "%s on node %u did not take: it says \"%s\"", ailment->name, node,
                         error);
            run_wait(run, 20);
        }
    }
}

static void ail(struct run *run, const struct ailment *ailment, unsigned nodes, const char *phase,
                double least)
{
    run_ail(run, nodes, ailment->name, ailment->commands);
    await_refusals(run, ailment, nodes);
    run_wait(run, 200); /* answers under way, connections that were killed */
    run_phase(run, phase);
    run_span(run, ailment->cuts ? 3500 : 1500, ailment->cuts ? 2500 : 1000);
    if (least > 0)
        run_expect_available(run, phase, least);
    else
        run_expect(run, SAFETY, "probe.availability", phase, "eq", 0);
    if (run_stage(run)->peer == NULL) /* another client gives no reasons */
        run_expect_reason(run, nodes, phase, ailment->word);
    run_phase(run, "cure");
    run_cure(run, nodes, ailment->cure);
    run_check(run, LIVENESS, "cured", run_until_probed(run, 5000) >= 0);
    run_wait(run, 300);
}

void play_server_errors(struct run *run)
{
    static const char *const flush[] = {"SCRIPT FLUSH", NULL};

    run_phase(run, "before");
    run_crowd(run, "P", 4, 4);
    run_span(run, 2000, 1000);
    for (size_t i = 0; i < sizeof ailments / sizeof ailments[0]; i++) {
        char phase[32];

        (void)snprintf(phase, sizeof phase, "%s on 2", ailments[i].name);
        ail(run, &ailments[i], NODE(4) | NODE(5), phase, 0.9);
        (void)snprintf(phase, sizeof phase, "%s on 3", ailments[i].name);
        ail(run, &ailments[i], NODE(3) | NODE(4) | NODE(5), phase, 0);
    }
    run_ail(run, ALL_NODES, "script-flush", flush);
    run_phase(run, "script flush");
    run_span(run, 1500, 1000);
    run_cure(run, ALL_NODES, flush);
    run_expect_available(run, "script flush", NEARLY_ALL);
    run_expect_clean(run);
    run_liveness(run);
}

/* ---- eviction ------------------------------------------------------------------- */

static const char *const may_evict[] = {"CONFIG SET maxmemory 200mb",
                                        "CONFIG SET maxmemory-policy allkeys-random",
                                        "CLIENT KILL TYPE normal", NULL};
static const char *const evicts[] = {"CONFIG SET maxmemory 1", NULL};
static const char *const evicts_no_more[] = {"CONFIG SET maxmemory 0",
                                             "CONFIG SET maxmemory-policy noeviction",
                                             "CLIENT KILL TYPE normal", NULL};

void play_evict(struct run *run)
{
    unsigned three = NODE(1) | NODE(2) | NODE(3);

    run_phase(run, "before");
    run_crowd(run, "P", 4, 4);
    run_span(run, 2000, 1000);
    run_ail(run, three, "may-evict", may_evict);
    run_wait(run, 1000); /* reconnected, told */
    run_phase(run, "evicting");
    run_ail(run, three, "evict", evicts);
    run_span(run, 3000, 1500);
    run_phase(run, "after");
    run_cure(run, three, evicts_no_more);
    run_expect(run, SAFETY, "probe.availability", "evicting", "eq", 0);
    if (run_stage(run)->peer == NULL)
        run_expect_reason(run, three, "evicting", "evict");
    run_expect(run, SAFETY, "mutex.violations", "", "eq", 0);
    run_expect(run, SAFETY, "critical_section.overlaps", "", "eq", 0);
}

static void b_takes(struct run *run, struct worker *a, int64_t a_lock, struct worker *b)
{
    int64_t lock = act_poll(run, b, "job", 5, 3000);

    run_check(run, SAFETY, "b_breaks_in", lock >= 0);
    if (lock < 0)
        return;
    act_enter(run, b, lock);
    act_write(run, b, lock, false);
    act_write(run, a, a_lock, false);
    act_leave(run, b, lock);
    act_leave(run, a, a_lock);
    (void)act_release(run, b, lock);
    (void)act_release(run, a, a_lock);
}

void play_evict_control(struct run *run)
{
    unsigned three = NODE(1) | NODE(2) | NODE(3);
    struct worker *a, *b;
    int64_t lock;

    run_phase(run, "before");
    run_ail(run, three, "may-evict", may_evict);
    a = run_actor(run, "a", "P");
    b = run_actor(run, "b", "P");
    lock = act_acquire(run, a, "job", 2000, NULL);
    run_check(run, EFFECT, "a_has_it", lock >= 0);
    if (lock < 0)
        return;
    act_enter(run, a, lock);
    run_ail(run, three, "evict", evicts);
    for (unsigned node = 1; node <= 3 && run_goes_on(run); node++)
        freeReplyObject(db_command(run_db(run), node, "SET filler 1"));
    run_cure(run, three, LIST("CONFIG SET maxmemory 200mb"));
    run_phase(run, "evicted");
    b_takes(run, a, lock, b);
    run_expect(run, SAFETY, "mutex.violations", "", "ge", 1);
    run_expect(run, SAFETY, "critical_section.overlaps", "", "ge", 1);
}

/* ---- FLUSHALL ------------------------------------------------------------------------ */

/* Until the client counts the node no more: ms, or -1. */
static int64_t until_out(struct run *run, struct worker *actor, unsigned node, int64_t limit_ms)
{
    int64_t begin_ns = history_now();

    while (run_goes_on(run)) {
        if (json_is_false(json_object_get(act_health(run, actor, node), "can_vote")))
            return run_since_ms(begin_ns);
        if (run_since_ms(begin_ns) > limit_ms)
            return -1;
        run_wait(run, 10);
    }
    return -1;
}

void play_flush_one(struct run *run)
{
    struct worker *watcher;
    int64_t lock, out_ms, counted_ms, again_ms, begin_ns;
    bool held;

    run_phase(run, "before");
    run_crowd(run, "P", 8, 4);
    watcher = keep_watch(run, &lock);
    if (lock < 0)
        return;
    run_span(run, 2000, 1000);
    begin_ns = history_now();
    run_flush(run, NODE(1));
    run_phase(run, "flushed");
    /* It is asked with each renewal, of which there is more than one in a ttl, or the lock is lost.
     */
    out_ms = until_out(run, watcher, 1, run_ttl(run));
    run_measure(run, "out_ms", (double)out_ms);
    counted_ms = act_until_counted(run, watcher, ALL_NODES, run_guard_ms(run) + 5000);
    again_ms = run_since_ms(begin_ns);
    run_measure(run, "counted_again_ms", (double)again_ms);
    held = act_held(run, watcher, lock);
    run_check(run, EFFECT, "watched_all_the_time", held);
    if (!held)
        return;
    run_check(run, SAFETY, "waited_for_the_guard",
              out_ms >= 0 && (counted_ms < 0 || again_ms >= run_ttl(run)));
    run_check(run, LIVENESS, "counted_again", counted_ms >= 0);
    run_expect_clean(run);
    run_expect_available(run, "flushed", NEARLY_ALL);
    run_liveness(run);
}

/* Nothing can keep A's lock; but no number comes twice, and A is told. */
void play_flush_three(struct run *run)
{
    struct worker *a, *b;
    int64_t lock, begin_ns;

    run_phase(run, "before");
    a = run_actor(run, "a", "P");
    b = run_actor(run, "b", "P");
    lock = act_acquire(run, b, "job", 2000, NULL);
    run_check(run, EFFECT, "b_had_it", lock >= 0);
    if (lock < 0)
        return;
    (void)act_release(run, b, lock);
    lock = act_keep(run, a, "job");
    run_check(run, EFFECT, "a_has_it", lock >= 0);
    if (lock < 0)
        return;
    run_flush(run, NODE(1) | NODE(2) | NODE(3));
    run_phase(run, "flushed");
    for (begin_ns = history_now();
         run_goes_on(run) && act_held(run, a, lock) && run_since_ms(begin_ns) < 5000;
         run_wait(run, 10))
        ;
    run_measure(run, "a_lost_ms", (double)run_since_ms(begin_ns));
    run_check(run, LIVENESS, "a_is_told", run_since_ms(begin_ns) <= run_ttl(run));
    (void)act_release(run, a, lock);
    /* What was counted is gone, and it may be refused; if not, its number is judged too. */
    lock = act_poll(run, b, "job", 100, run_guard_ms(run) + 1500);
    run_measure(run, "b_got_it", lock >= 0);
    if (lock >= 0)
        (void)act_release(run, b, lock);
    run_expect(run, EFFECT, "fencing_order.tokens", "", "ge", 2);
    run_expect_fenced(run);
}

/* ---- lists of primaries ------------------------------------------------------------------ */

/* Names 2 and 3 lead to one server. What the client says; NULL: it can't be asked. */
static const char *acquire_with_twins(struct run *run)
{
    const char *rc = "none";
    struct worker *right, *a;
    int64_t lock;

    run_phase(run, "before");
    right = run_actor(run, "right", "P");
    lock = act_acquire(run, right, "warm", 2000, NULL);
    run_check(run, EFFECT, "right_list_works", lock >= 0);
    if (lock < 0)
        return NULL;
    (void)act_release(run, right, lock);
    if (run_goes_on(run))
        link_target(run_link(run, "D", 3), db_port(run_db(run), 2));
    run_phase(run, "twins");
    a = run_actor(run, "a", "D");
    lock = act_acquire(run, a, "job", 500, &rc);
    if (lock < 0)
        return rc;
    (void)act_release(run, a, lock);
    return "ok"; /* rc was of an answer before the last */
}

void play_duplicates(struct run *run)
{
    const char *rc = acquire_with_twins(run);

    if (rc != NULL)
        run_check(run, SAFETY, "refused", strcmp(rc, "misconfigured") == 0);
}

void play_duplicates_control(struct run *run)
{
    const char *rc = acquire_with_twins(run);

    if (rc != NULL)
        run_check(run, SAFETY, "not_refused", strcmp(rc, "ok") == 0);
}

/* A client that knows only three of the five. */
void play_wrong_members(struct run *run)
{
    const char *rc = "";
    struct worker *right, *few;
    json_t *spec;
    int64_t lock;

    run_phase(run, "before");
    right = run_actor(run, "right", "P");
    lock = act_acquire(run, right, "warm", 2000, NULL);
    run_check(run, EFFECT, "right_list_works", lock >= 0);
    if (lock < 0)
        return;
    (void)act_release(run, right, lock);
    spec = run_spec(run, "few", "scripted", "P");
    while (json_array_size(json_object_get(spec, "nodes")) > 3)
        json_array_remove(json_object_get(spec, "nodes"), 3);
    few = run_start(run, spec);
    run_phase(run, "three of five");
    (void)act_acquire(run, few, "job", 500, &rc);
    run_check(run, SAFETY, "refused", strcmp(rc, "misconfigured") == 0);
}
