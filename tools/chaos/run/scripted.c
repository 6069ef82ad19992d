/* Steps in which a scripted client calls the lock API. */
#include <string.h>
#include <sys/param.h>

#include "chaos/report/document.h"
#include "chaos/run/internal.h"
#include "chaos/workload/worker.h"

enum {
    CONNECT_TIMEOUT_MS = 1000, /* the library's default */
    REPLY_TIMEOUT_MS = 30000   /* in addition to the step's own wait */
};

/* Return the step's client. Scripted clients are the first processes, in the order of their groups.
 */
static struct process *find_client(struct run *run, const struct step *step)
{
    return &run->processes[(unsigned)__builtin_ctz(step->groups) - run->scenario->workload_groups];
}

/* Return the client's next reply for the caller to free, or NULL after a failure. */
static json_t *receive_reply(struct run *run, const struct step *step)
{
    struct process *client = find_client(run, step);
    int64_t begin_ns = history_now();
    json_t *reply;

    while ((reply = worker_receive(client->worker, RUN_POLL_MS)) == NULL) {
        if (!worker_is_running(client->worker) ||
            !run_keep_waiting(run, begin_ns, step->wait_ms + REPLY_TIMEOUT_MS)) {
            run_fail(run, "%s: client %s did not reply", step->path, client->name);
            return NULL;
        }
    }
    if (json_object_get(reply, "error") == NULL)
        return reply;
    run_fail(run, "%s: client %s: %s", step->path, client->name, doc_get_text(reply, "error"));
    json_decref(reply);
    return NULL;
}

/* Apply an operation to the lock on the step's key. Returns the reply for the caller to free, or
 * NULL if the client has no such lock. */
static json_t *call_with_lock(struct run *run, const struct step *step, const char *operation)
{
    struct process *client = find_client(run, step);
    json_t *lock = json_object_get(client->locks, step->key);

    if (lock == NULL)
        return NULL;
    (void)worker_send(client->worker, json_pack("{s:s, s:O, s:b}", "op", operation, "lock", lock,
                                                "unchecked", step->unchecked));
    return receive_reply(run, step);
}

/* Note when a call starts, and the soonest that it can fail for lack of time. */
static void start_call(struct run *run, const struct step *step, int64_t wait_ms)
{
    struct process *client = find_client(run, step);
    int64_t timeout_ms = MIN(run->scenario->node_timeout_ms, CONNECT_TIMEOUT_MS);
    int64_t attempt_ms = MIN(timeout_ms, run->scenario->groups[client->group].ttl_ms);

    client->call = (struct time_limit){history_now(), MAX(wait_ms, attempt_ms)};
}

struct time_limit scripted_lock_limit(const struct run *run, const struct step *step)
{
    struct time_limit limit = {0};

    for (unsigned i = 0; i < run->process_count; i++) {
        const struct process *owner = &run->processes[i];

        if (json_object_get(owner->locks, step->key) != NULL &&
            (limit.ms == 0 || owner->holding_since_ns < limit.since_ns))
            limit = (struct time_limit){owner->holding_since_ns,
                                        run->scenario->groups[owner->group].ttl_ms};
    }
    return limit;
}

/* Compare a reply with the step's expected results, and free the reply. */
static void check_result(struct run *run, const struct step *step, json_t *reply)
{
    const char *actual = reply != NULL ? doc_get_text(reply, "rc") : "no lock";
    bool matches = find_word(step->result, actual) >= 0 ||
                   (find_word(step->result, "fail") >= 0 && strcmp(actual, "ok") != 0);
    bool is_acquire = step->action == ACTION_ACQUIRE || step->action == ACTION_AWAIT_ACQUIRE;
    /* These results are what a step sees if an earlier lock has expired. */
    bool lock_ended = find_word(is_acquire ? "ok" : "expired lost", actual) >= 0;

    /* A client whose release returns nothing is judged only by the effects. */
    if (find_word(step->result, "any") < 0 && strcmp(actual, "unknown") != 0)
        run_check(run, step, matches,
                  lock_ended ? scripted_lock_limit(run, step) : find_client(run, step)->call,
                  "the %s of \"%s\" by client %s returned \"%s\"%s%s%s",
                  is_acquire ? "acquire" : actions[step->action].name, step->key,
                  find_client(run, step)->name, actual,
                  matches ? "" : ", but the scenario expects \"", matches ? "" : step->result,
                  matches ? "" : "\"");
    json_decref(reply);
}

static void begin_acquire(struct run *run, const struct step *step)
{
    json_t *command =
        json_pack("{s:s, s:s, s:b, s:b}", "op", step->poll_ms > 0 ? "poll" : "acquire", "key",
                  step->key, "renew", step->renew, "fence", run->scenario->fencing);

    if (step->poll_ms > 0)
        (void)json_object_set_new(command, "interval_ms", json_integer(step->poll_ms));
    (void)json_object_set_new(command, step->poll_ms > 0 ? "timeout_ms" : "wait_ms",
                              json_integer(step->wait_ms));
    start_call(run, step, step->wait_ms);
    (void)worker_send(find_client(run, step)->worker, command);
}

/* Wait for the result of an acquire. On success, enter the critical section and write. */
static void finish_acquire(struct run *run, const struct step *step)
{
    struct process *client = find_client(run, step);
    json_t *reply = receive_reply(run, step);
    json_t *lock = json_incref(json_object_get(reply, "lock"));

    check_result(run, step, reply);
    if (lock == NULL)
        return;
    if (json_object_size(client->locks) == 0)
        client->holding_since_ns = client->call.since_ns;
    (void)json_object_set_new(client->locks, step->key, lock);
    json_decref(call_with_lock(run, step, "enter"));
    json_decref(call_with_lock(run, step, "write"));
}

void scripted_perform(struct run *run, const struct step *step)
{
    switch (step->action) {
    case ACTION_ACQUIRE:
        begin_acquire(run, step);
        if (!step->async)
            finish_acquire(run, step);
        break;
    case ACTION_AWAIT_ACQUIRE:
        finish_acquire(run, step);
        break;
    case ACTION_EXTEND:
        start_call(run, step, 0);
        check_result(run, step, call_with_lock(run, step, "extend"));
        break;
    case ACTION_RELEASE:
        start_call(run, step, 0);
        check_result(run, step, call_with_lock(run, step, "release"));
        (void)json_object_del(find_client(run, step)->locks, step->key);
        break;
    case ACTION_WRITE:
        json_decref(call_with_lock(run, step, "write"));
        break;
    default:
        break;
    }
}

bool scripted_holds(struct run *run, const struct step *step)
{
    json_t *reply = call_with_lock(run, step, "check");
    bool held = json_is_true(json_object_get(reply, "held"));

    json_decref(reply);
    return held;
}

json_t *scripted_health(struct run *run, const struct step *step)
{
    (void)worker_send(find_client(run, step)->worker, json_pack("{s:s}", "op", "health"));
    return receive_reply(run, step);
}
