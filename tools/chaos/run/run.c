/*
 * Setting a scene and bringing it to its end; its time, and what is expected of it.
 */
#include "chaos/run/run.h"

#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/history/observer.h"
#include "chaos/run/internal.h"
#include "chaos/workload/worker.h"
#include "redlock.h"
#include "redlock_admin.h"
#include "testkit/faketime/clock_plan.h"

#define NS_PER_MS INT64_C(1000000)

static const char *const modes[] = {"redlock", "single", "single-replica", "single-replica-wait"};

const char *mode_name(enum mode mode)
{
    return modes[mode];
}

bool run__goes_on(struct run *run)
{
    int error;

    if (run->over)
        return false;
    if (*run->stage->interrupted) {
        run->over = true;
        return false;
    }
    error = history_error(run->history);
    if (error != 0)
        run->over = true;
    return !run->over;
}

bool run_goes_on(const struct run *run)
{
    return !run->over;
}

const struct stage *run_stage(const struct run *run)
{
    return run->stage;
}

struct db *run_db(const struct run *run)
{
    return run->db;
}

enum mode run_mode(const struct run *run)
{
    return run->mode;
}

const char *run_name(const struct run *run)
{
    return run->name;
}

struct rng *run_stream(struct run *run)
{
    return &run->schedule;
}

int64_t run_ttl(const struct run *run)
{
    return run->conditions.ttl_ms;
}

bool run_fenced(const struct run *run)
{
    return !run->conditions.unfenced && run->stage->peer == NULL;
}

unsigned run_nodes(const struct run *run)
{
    return run->mode == MODE_REDLOCK ? RUN_NODES : 1;
}

int64_t run_guard_ms(const struct run *run)
{
    int64_t max = run->conditions.max_ttl_ms;

    return max + max / 100 + 2 + 1000;
}

void run_fail(struct run *run, const char *format, ...)
{
    char text[512];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (!run->over)
        history_append(run->history, json_pack("{s:s, s:s}", "type", "error", "text", text));
    run->over = true;
}

/* ---- what is heard while it runs -------------------------------------------- */

static const char *text_of(const json_t *record, const char *field)
{
    const char *text = json_string_value(json_object_get(record, field));

    return text != NULL ? text : "";
}

/* Update the progress of a worker from an "invoke" or "return" record. */
static void track_acquire(struct run *run, const json_t *record)
{
    const char *worker = text_of(record, "worker");
    int64_t t = json_integer_value(json_object_get(record, "t"));

    if (strcmp(text_of(record, "op"), "acquire") != 0)
        return;
    for (unsigned i = 0; i < run->member_count; i++) {
        struct member *member = &run->members[i];

        if (strcmp(member->name, worker) != 0)
            continue;
        if (strcmp(text_of(record, "type"), "invoke") == 0) {
            member->invoked_ns = t;
            continue;
        }
        member->tried++;
        if (strcmp(text_of(record, "rc"), "ok") == 0) {
            member->acquired++;
            member->acquire_began_ns = member->invoked_ns;
        }
    }
}

static void heard(void *context, const json_t *record)
{
    struct run *run = context;
    const char *type = text_of(record, "type");

    pthread_mutex_lock(&run->mutex);
    if (strcmp(type, "invoke") == 0 || strcmp(type, "return") == 0)
        track_acquire(run, record);
    else if (strcmp(type, "enter") == 0 && json_is_false(json_object_get(record, "ok")))
        run->violations++;
    pthread_mutex_unlock(&run->mutex);
}

static void heard_link(void *context, const char *link, const char *what, int64_t n)
{
    struct run *run = context;

    history_append(run->history, json_pack("{s:s, s:s, s:s, s:I}", "type", "link", "link", link,
                                           "what", what, "n", (json_int_t)n));
}

/* ---- beginning ------------------------------------------------------------------ */

static json_t *texts(int count, char **values)
{
    json_t *array = json_array();

    for (int i = 0; i < count; i++)
        json_array_append_new(array, json_string_nocheck(values[i]));
    return array;
}

static void tell_run(struct run *run, const char *title)
{
    const struct conditions *c = &run->conditions;
    unsigned nodes = run_nodes(run);
    char seed[24];

    (void)snprintf(seed, sizeof seed, "%llu", (unsigned long long)run->stage->seed);
    history_append(
        run->history,
        json_pack(
            "{s:s, s:I, s:s, s:s, s:o, s:s, s:s, s:s, s:s, s:s, s:i, s:i, s:i, s:I, s:I, s:i, "
            "s:I, s:I, s:s, s:b}",
            "type", "run", "wall_ns", (json_int_t)clock_real_ns(CLOCK_REALTIME), "seed", seed,
            "version", CHAOS_VERSION, "args", texts(run->stage->argc, run->stage->argv), "scenario",
            run->name, "title", title, "mode", mode_name(run->mode), "runtime",
            db_kind(run->db) == DB_DOCKER ? "docker" : "process", "server", db_version(run->db),
            "nodes", (int)nodes, "quorum", (int)(nodes / 2 + 1), "replicas",
            run->mode == MODE_REPLICA_WAIT ? 1 : 0, "ttl_ms", (json_int_t)c->ttl_ms, "max_ttl_ms",
            (json_int_t)c->max_ttl_ms, "drift_ppm", c->no_drift ? 0 : 10000, "guard_ms",
            (json_int_t)(c->no_guard ? 0 : run_guard_ms(run)), "node_timeout_ms",
            (json_int_t)c->node_timeout_ms, "control", c->control != NULL ? c->control : "",
            "fenced", !c->unfenced));
}

void run__tell_node(struct run *run, unsigned node, const char *state, bool kept)
{
    char run_id[64] = "";

    if (strcmp(state, "up") == 0) {
        redisReply *reply = db_command(run->db, node, "INFO server");
        const char *found =
            reply != NULL && reply->str != NULL ? strstr(reply->str, "run_id:") : NULL;

        if (found != NULL)
            (void)sscanf(found, "run_id:%60[0-9a-f]", run_id);
        freeReplyObject(reply);
    }
    history_append(run->history,
                   json_pack("{s:s, s:i, s:s, s:s, s:b}", "type", "node", "node", (int)node,
                             "state", state, "run_id", run_id, "kept", kept));
}

void run__tell_clock(struct run *run, unsigned node)
{
    const struct clock_plan *plan = db_clock(run->db, node);
    struct clock_settings settings;

    if (plan == NULL)
        return;
    settings = clock_plan_settings(plan);
    history_append(run->history,
                   json_pack("{s:s, s:i, s:I, s:I, s:I}", "type", "clock", "node", (int)node,
                             "mono_ns", (json_int_t)settings.word[CLOCK_BASE_MONO_NS], "wall_ns",
                             (json_int_t)settings.word[CLOCK_BASE_WALL_NS], "rate_ppb",
                             (json_int_t)settings.word[CLOCK_RATE_PPB]));
}

/* Marks the primaries, as an operator would; nothing is out, they are new. */
static bool mark(struct run *run, char *text, size_t text_size)
{
    char uris[RUN_NODES][48];
    const char *nodes[RUN_NODES];
    redlock_options options;
    redlock_error error = REDLOCK_ERROR_INIT;
    redlock_client *client;
    int64_t wait_ms = 0;
    int rc;

    redlock_options_init(&options);
    for (unsigned i = 0; i < run_nodes(run); i++) {
        (void)snprintf(uris[i], sizeof uris[i], "redis://127.0.0.1:%d", db_port(run->db, i + 1));
        nodes[i] = uris[i];
    }
    options.nodes = nodes;
    options.node_count = run_nodes(run);
    options.max_ttl_ms = run->conditions.max_ttl_ms;
    options.connect_timeout_ms = options.node_timeout_ms = 5000; /* nothing is tested here yet */
    if (redlock_client_new(NULL, &options, &client, &error) != 0) {
        (void)snprintf(text, text_size, "%.*s", (int)text_size - 1, error.message);
        return false;
    }
    rc = redlock_initialize_nodes(client, REDLOCK_NO_LEASES_OUT, &wait_ms, NULL);
    redlock_client_free(client);
    if (rc != 0)
        (void)snprintf(text, text_size, "the primaries could not be marked: %s",
                       redlock_strerror(rc));
    return rc == 0;
}

static void default_conditions(struct run *run, const struct conditions *given)
{
    struct conditions *c = &run->conditions;

    *c = *given;
    if (db_is_slow(run->db) && c->slow_ttl_ms != 0)
        c->ttl_ms = c->slow_ttl_ms;
    if (db_is_slow(run->db) && c->slow_node_timeout_ms != 0)
        c->node_timeout_ms = c->slow_node_timeout_ms;
    if (c->ttl_ms == 0)
        c->ttl_ms = 2000;
    if (c->max_ttl_ms == 0)
        c->max_ttl_ms = c->ttl_ms;
    if (c->node_timeout_ms == 0)
        c->node_timeout_ms = 100;
    if (c->renew == 0)
        c->renew = 0.01;
    if (c->renew < 0)
        c->renew = 0;
    if (run->mode == MODE_REPLICA_WAIT || c->no_guard)
        c->unfenced = true; /* the library refuses: it could not keep the promise */
}

static bool open_all(struct run *run, const char *history_path, char *text, size_t text_size)
{
    run->history = history_create(history_path);
    if (run->history == NULL) {
        (void)snprintf(text, text_size, "%s: %s", history_path, strerror(errno));
        return false;
    }
    if (db_reset(run->db, run->conditions.persistence) != 0) {
        (void)snprintf(text, text_size, "%s", db_error(run->db));
        return false;
    }
    if (run->mode >= MODE_REPLICA && db_replicate(run->db, 2, 1) != 0) {
        (void)snprintf(text, text_size, "%s", db_error(run->db));
        return false;
    }
    if (!run->conditions.no_guard && !mark(run, text, text_size))
        return false;
    history_listen(run->history, heard, run);
    run->proxy = proxy_start(run->stage->seed, heard_link, run);
    if (run->proxy != NULL)
        run->workers = workers_new(run->history);
    if (run->workers == NULL)
        (void)snprintf(text, text_size, "links and workers: %s", strerror(errno));
    return run->workers != NULL;
}

struct run *run_new(const struct stage *stage, const char *name, const char *title, enum mode mode,
                    const struct conditions *conditions, const char *history_path, char *text,
                    size_t text_size)
{
    struct run *run = calloc(1, sizeof *run);

    if (run == NULL) {
        (void)snprintf(text, text_size, "out of memory");
        return NULL;
    }
    run->stage = stage;
    run->db = stage->db;
    run->name = name;
    run->mode = mode;
    run->schedule = rng_from_name(stage->seed, name);
    (void)pthread_mutex_init(&run->mutex, NULL);
    default_conditions(run, conditions);
    if (!open_all(run, history_path, text, text_size)) {
        (void)run_free(run);
        return NULL;
    }
    run->begin_ns = history_now();
    tell_run(run, title);
    for (unsigned node = 1; node <= run_nodes(run); node++) {
        run__tell_clock(run, node);
        run__tell_node(run, node, "up", true);
    }
    run->observer = observer_new(run->db, run_nodes(run), NULL, run->history);
    if (run->observer == NULL)
        run_fail(run, "observer: %s", strerror(errno));
    return run;
}

/* ---- ending ------------------------------------------------------------------------ */

static void stop_workers(struct run *run)
{
    for (unsigned i = 0; i < run->member_count; i++)
        if (run->members[i].running &&
            worker_stop(run->members[i].worker, run->over ? 0 : 5000) != 0)
            run_fail(run, "worker %s did not end in order", run->members[i].name);
}

int run_free(struct run *run)
{
    int error = 0;

    if (run->workers != NULL) {
        bool interrupted = *run->stage->interrupted != 0;

        for (unsigned i = 0; i < run->group_count && !run->over; i++)
            for (unsigned node = 0; node < run_nodes(run); node++)
                link_heal(run->groups[i].links[node]);
        stop_workers(run);
        workers_free(run->workers);
        observer_free(run->observer);
        history_append(run->history,
                       json_pack("{s:s, s:b}", "type", "end", "interrupted", interrupted));
    }
    proxy_stop(run->proxy);
    if (run->history != NULL)
        error = history_close(run->history);
    json_decref(run->answer);
    (void)pthread_mutex_destroy(&run->mutex);
    free(run);
    return error;
}

/* ---- time ---------------------------------------------------------------------------- */

void run_phase(struct run *run, const char *name)
{
    if (!run__goes_on(run))
        return;
    (void)snprintf(run->phase, sizeof run->phase, "%s", name);
    history_append(run->history, json_pack("{s:s, s:s}", "type", "phase", "name", name));
}

int64_t run_since_ms(int64_t t_ns)
{
    return (history_now() - t_ns) / NS_PER_MS;
}

void run_wait(struct run *run, int64_t ms)
{
    int64_t end_ns = history_now() + ms * NS_PER_MS;
    int64_t left_ms;

    while (run__goes_on(run) && (left_ms = (end_ns - history_now()) / NS_PER_MS) > 0) {
        (void)poll(NULL, 0, left_ms < 100 ? (int)left_ms : 100);
        if (run->stage->progress != NULL)
            run->stage->progress(run->stage->progress_context, run);
    }
}

void run_span(struct run *run, int64_t long_ms, int64_t quick_ms)
{
    run_wait(run, run->stage->quick ? quick_ms : long_ms);
}

/* ---- what must come out ---------------------------------------------------------------- */

void run_expect(struct run *run, enum kind kind, const char *metric, const char *phase,
                const char *op, double value)
{
    static const char *const kinds[] = {"safety", "liveness", "effect"};
    /* Another client need not say which keys are its own: then there is nothing to measure. */
    bool measured = run->stage->peer == NULL || strncmp(metric, "c3.", 3) != 0;

    if (!run->over && measured)
        history_append(run->history, json_pack("{s:s, s:s, s:s, s:s, s:f, s:s}", "type", "expect",
                                               "metric", metric, "phase", phase, "op", op, "value",
                                               value, "kind", kinds[kind]));
}

void run_expect_fenced(struct run *run)
{
    if (run_fenced(run)) {
        run_expect(run, EFFECT, "fencing_order.tokens", "", "ge", 1);
        run_expect(run, SAFETY, "fencing_order.violations", "", "eq", 0);
    }
    if (run->wrote && run_fenced(run))
        run_expect(run, SAFETY, "fenced_writes.violations", "", "eq", 0);
    run_expect(run, LIVENESS, "deadline.violations", "", "eq", 0);
    run_expect(run, LIVENESS, "leaks.fds", "", "le", 8); /* links for waiting are kept */
    run_expect(run, LIVENESS, "leaks.threads", "", "le", 0);
}

void run_expect_true(struct run *run, const char *phase)
{
    run_expect(run, SAFETY, "mutex.violations", phase, "eq", 0);
    if (run->entered) {
        run_expect(run, SAFETY, "critical_section.overlaps", phase, "eq", 0);
        run_expect(run, SAFETY, "critical_section.lost_updates", phase, "eq", 0);
    }
    run_expect(run, EFFECT, "validity.leases", phase, "ge", 1);
    run_expect(run, SAFETY, "validity.margin_min_ms", phase, "ge", 0);
    run_expect(run, SAFETY, "validity.violations", phase, "eq", 0);
}

void run_expect_clean(struct run *run)
{
    run_expect_true(run, "");
    run_expect_fenced(run);
}

void run_expect_available(struct run *run, const char *phase, double least)
{
    run_expect(run, EFFECT, "probe.count", phase, "ge", 4);
    /* Not met only where the probes contradict it: a stall of a busy machine hits all at once. */
    run_expect(run, LIVENESS, "probe.high", phase, "ge", least);
}

void run_expect_reason(struct run *run, unsigned nodes, const char *phase, const char *word)
{
    if (!run->reasons)
        run_expect(run, LIVENESS, "errors.violations", "", "eq", 0);
    run->reasons = true;
    for (unsigned node = 1; node <= run_nodes(run) && !run->over; node++)
        if (nodes & NODE(node))
            history_append(run->history, json_pack("{s:s, s:i, s:s, s:s}", "type", "expect_error", "node",
                                                   (int)node, "phase", phase, "text", word));
}

void run_measure(struct run *run, const char *name, double value)
{
    if (!run->over)
        history_append(run->history, json_pack("{s:s, s:s, s:s, s:f}", "type", "measure", "name",
                                               name, "phase", "", "value", value));
}

void run_check(struct run *run, enum kind kind, const char *name, bool holds)
{
    run_measure(run, name, holds);
    run_expect(run, kind, name, "", "eq", 1);
}

/* ---- at a glance -------------------------------------------------------------------------- */

struct glance run_glance(const struct run *run)
{
    struct run *locked = (struct run *)run; /* for its mutex */
    struct glance glance = {
        .phase = run->phase, .elapsed_ms = run_since_ms(run->begin_ns), .faults = run->fault_count};

    pthread_mutex_lock(&locked->mutex);
    for (unsigned i = 0; i < run->member_count; i++) {
        const struct member *member = &run->members[i];

        if (strcmp(member->role, "prober") == 0) {
            glance.probes += member->tried;
            glance.probed += member->acquired;
        } else {
            glance.acquired += member->acquired;
        }
    }
    glance.violations = run->violations;
    pthread_mutex_unlock(&locked->mutex);
    return glance;
}
