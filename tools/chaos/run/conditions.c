/* Steps that wait until a condition holds. */
#include <stdlib.h>
#include <string.h>

#include "chaos/nemesis/nemesis.h"
#include "chaos/run/internal.h"
#include "common/duration.h"

enum {
    CLOCK_JUMP_TOLERANCE_MS = 200
};

static bool node_health_matches(const struct step *step, const json_t *node)
{
    bool can_vote = json_is_true(json_object_get(node, "can_vote"));
    int64_t jump_ms = json_integer_value(json_object_get(node, "clock_jump_ms"));

    if (step->clock_jump_ms != 0 && llabs(jump_ms - step->clock_jump_ms) > CLOCK_JUMP_TOLERANCE_MS)
        return false;
    return step->can_vote ? can_vote && json_is_true(json_object_get(node, "ready")) : !can_vote;
}

static bool votes_match(struct run *run, const struct step *step)
{
    json_t *health = scripted_health(run, step);
    bool match = true;

    FOR_EACH_NODE(node, step->nodes)
    {
        if (!node_health_matches(step, json_array_get(json_object_get(health, "nodes"), node - 1)))
            match = false;
    }
    json_decref(health);
    return match;
}

/* Return true if an integer reply equals `expected`, or a string or error contains it. */
static bool reply_matches(const redisReply *reply, const char *expected)
{
    char number[24];

    if (reply->type != REDIS_REPLY_INTEGER)
        return reply->str != NULL && strstr(reply->str, expected) != NULL;
    (void)snprintf(number, sizeof number, "%lld", reply->integer);
    return strcmp(number, expected) == 0;
}

static bool replies_match(struct run *run, const struct step *step)
{
    FOR_EACH_NODE(node, step->nodes)
    {
        redisReply *reply = server_command(run, node == 1 ? run->primary : node, step->command);
        bool match = reply != NULL && reply_matches(reply, step->reply);

        freeReplyObject(reply);
        if (!match)
            return false;
    }
    return true;
}

static bool intercepts_fired(struct run *run, const struct step *step)
{
    FOR_EACH_NODE(node, step->nodes)
    {
        struct link *link = run->links[__builtin_ctz(step->groups)][node - 1];

        if (link == NULL || !link_trigger_fired(link))
            return false;
    }
    return true;
}

static bool condition_holds(struct run *run, const struct step *step, int64_t begin_ns)
{
    switch (step->action) {
    case ACTION_CHECK:
        return scripted_holds(run, step) == step->held;
    case ACTION_AWAIT_VOTES:
        return votes_match(run, step);
    case ACTION_AWAIT_REPLY:
        return replies_match(run, step);
    case ACTION_AWAIT_INTERCEPT:
        return intercepts_fired(run, step);
    default:
        return processes_probed(run, step->groups, begin_ns, true);
    }
}

/* Store the outcome of the condition as a clause for the report. */
static void describe_condition(const struct run *run, const struct step *step, bool holds,
                               char *text, size_t size)
{
    const char *client = run->scenario->groups[__builtin_ctz(step->groups)].name;

    switch (step->action) {
    case ACTION_CHECK:
        (void)snprintf(text, size, "client %s %s \"%s\"%s", client,
                       step->held == holds ? "reported that it held"
                                           : "reported that it did not hold",
                       step->key, holds ? "" : ", which was not expected");
        break;
    case ACTION_AWAIT_VOTES:
        (void)snprintf(text, size, "client %s %s %s the votes of the nodes", client,
                       holds ? "began to" : "did not", step->can_vote ? "count" : "ignore");
        break;
    case ACTION_AWAIT_REPLY:
        (void)snprintf(text, size, "%s answered %s with \"%s\"",
                       holds ? "the nodes" : "not every node",
                       json_string_value(json_array_get(step->command, 0)), step->reply);
        break;
    case ACTION_AWAIT_INTERCEPT:
        (void)snprintf(text, size, "the proxy intercepted %s request from client %s",
                       holds ? "a" : "no", client);
        break;
    default:
        (void)snprintf(text, size, "locking %s", holds ? "recovered" : "did not recover");
        break;
    }
}

void condition_await(struct run *run, const struct step *step)
{
    struct time_limit limit = {history_now(), step->within_ms};
    char text[256], expected[DURATION_TEXT_LEN], actual[DURATION_TEXT_LEN];
    bool met;

    do
        met = condition_holds(run, step, limit.since_ns);
    while (!met && run_keep_waiting(run, limit.since_ns, step->within_ms));

    if (step->action == ACTION_CHECK && step->held)
        limit = scripted_lock_limit(run, step);
    describe_condition(run, step, met, text, sizeof text);
    if (met && elapsed_ms(run->last_fault_ns) < step->not_before_ms)
        run_check(run, step, false, (struct time_limit){0},
                  "%s %s after the fault, but must wait for %s", text,
                  duration_text(elapsed_ms(run->last_fault_ns), actual),
                  duration_text(step->not_before_ms, expected));
    else if (step->within_ms > 0)
        run_check(run, step, met, limit, "within %s, %s", duration_text(step->within_ms, expected),
                  text);
    else
        run_check(run, step, met, limit, "%s", text);
}
