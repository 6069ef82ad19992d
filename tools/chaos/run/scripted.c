/* Actors: one command, one answer. */
#include <stdio.h>
#include <string.h>

#include "chaos/run/internal.h"
#include "chaos/workload/worker.h"

enum {
    ANSWER_MS = 30000
};

const json_t *run_do(struct run *run, struct worker *actor, json_t *command)
{
    const char *error;
    char verb[16];

    json_decref(run->answer);
    run->answer = NULL;
    if (!run__goes_on(run) || actor == NULL) {
        json_decref(command);
        return NULL;
    }
    (void)snprintf(verb, sizeof verb, "%s", json_string_value(json_object_get(command, "op")));
    run->answer = worker_call(actor, command, ANSWER_MS);
    if (run->answer == NULL && run__goes_on(run))
        run_fail(run, "actor %s gave no answer", worker_name(actor));
    error = json_string_value(json_object_get(run->answer, "error"));
    if (error != NULL)
        run_fail(run, "actor %s can't %s: %s", worker_name(actor), verb, error);
    return error == NULL ? run->answer : NULL;
}

static const char *code_of(const json_t *answer)
{
    const char *rc = json_string_value(json_object_get(answer, "rc"));

    return rc != NULL ? rc : "none";
}

static int64_t number_of(const json_t *answer, const char *field)
{
    return json_integer_value(json_object_get(answer, field));
}

static int64_t lock_of(const json_t *answer, const char **rc)
{
    const char *code = code_of(answer);

    if (rc != NULL)
        *rc = code;
    return strcmp(code, "ok") == 0 ? number_of(answer, "try") : -1;
}

int64_t act_acquire(struct run *run, struct worker *actor, const char *name, int64_t wait_ms,
                    const char **rc)
{
    return lock_of(run_do(run, actor,
                          json_pack("{s:s, s:s, s:I}", "op", "acquire", "key", name, "wait_ms",
                                    (json_int_t)wait_ms)),
                   rc);
}

int64_t act_keep(struct run *run, struct worker *actor, const char *name)
{
    return lock_of(run_do(run, actor,
                          json_pack("{s:s, s:s, s:i, s:b}", "op", "acquire", "key", name, "wait_ms",
                                    2000, "renew", 1)),
                   NULL);
}

int64_t act_poll(struct run *run, struct worker *actor, const char *name, int64_t every_ms,
                 int64_t limit_ms)
{
    return lock_of(
        run_do(run, actor,
               json_pack("{s:s, s:s, s:I, s:I}", "op", "poll", "key", name, "interval_ms",
                         (json_int_t)every_ms, "timeout_ms", (json_int_t)limit_ms)),
        NULL);
}

static const json_t *do_lock(struct run *run, struct worker *actor, const char *verb, int64_t lock)
{
    return run_do(run, actor, json_pack("{s:s, s:I}", "op", verb, "lock", (json_int_t)lock));
}

const char *act_extend(struct run *run, struct worker *actor, int64_t lock)
{
    return code_of(do_lock(run, actor, "extend", lock));
}

const char *act_release(struct run *run, struct worker *actor, int64_t lock)
{
    return code_of(do_lock(run, actor, "release", lock));
}

bool act_held(struct run *run, struct worker *actor, int64_t lock)
{
    return json_is_true(json_object_get(do_lock(run, actor, "check", lock), "held"));
}

int64_t act_remaining(struct run *run, struct worker *actor, int64_t lock)
{
    return number_of(do_lock(run, actor, "check", lock), "remaining_ms");
}

void act_enter(struct run *run, struct worker *actor, int64_t lock)
{
    run->entered = true;
    (void)do_lock(run, actor, "enter", lock);
}

void act_leave(struct run *run, struct worker *actor, int64_t lock)
{
    (void)do_lock(run, actor, "leave", lock);
}

void act_write(struct run *run, struct worker *actor, int64_t lock, bool blind)
{
    run->wrote = true;
    (void)run_do(
        run, actor,
        json_pack("{s:s, s:I, s:b}", "op", "write", "lock", (json_int_t)lock, "unchecked", blind));
}

const json_t *act_health(struct run *run, struct worker *actor, unsigned node)
{
    const json_t *nodes =
        json_object_get(run_do(run, actor, json_pack("{s:s}", "op", "health")), "nodes");

    return json_array_get(nodes, node - 1);
}

int64_t act_until_counted(struct run *run, struct worker *actor, unsigned nodes, int64_t limit_ms)
{
    int64_t begin_ns = history_now();

    for (unsigned node = 1; node <= run_nodes(run); node++) {
        while ((nodes & NODE(node)) && run__goes_on(run)) {
            const json_t *health = act_health(run, actor, node);

            if (json_is_true(json_object_get(health, "ready")) &&
                json_is_true(json_object_get(health, "can_vote")))
                break;
            if (run_since_ms(begin_ns) > limit_ms)
                return -1;
            run_wait(run, 20);
        }
    }
    return run->over ? -1 : run_since_ms(begin_ns);
}
