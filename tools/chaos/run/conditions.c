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
        redisReply *reply = server_command(run, node == 1 ? run->primary : node, step->command,
                                           step->new_connection);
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

static void describe_condition(const struct run *run, const struct step *step, char *text,
                               size_t size)
{
    const char *client = run->scenario->groups[__builtin_ctz(step->groups)].name;

    switch (step->action) {
    case ACTION_CHECK:
        (void)snprintf(text, size, "%s must %s %s", client,
                       step->held ? "hold" : "know that it has lost", step->key);
        break;
    case ACTION_AWAIT_VOTES:
        (void)snprintf(text, size, "%s must %s the votes of the nodes", client,
                       step->can_vote ? "count" : "ignore");
        break;
    case ACTION_AWAIT_REPLY:
        (void)snprintf(text, size, "the nodes must give the expected reply");
        break;
    case ACTION_AWAIT_INTERCEPT:
        (void)snprintf(text, size, "the proxy must intercept a request from %s", client);
        break;
    default:
        (void)snprintf(text, size, "every probe must succeed again");
        break;
    }
}

void condition_await(struct run *run, const struct step *step)
{
    int64_t begin_ns = history_now();
    char text[160], duration[DURATION_TEXT_LEN];
    bool holds;

    do
        holds = condition_holds(run, step, begin_ns);
    while (!holds && run_keep_waiting(run, begin_ns, step->within_ms));

    describe_condition(run, step, text, sizeof text);
    if (holds && step->not_before_ms > 0)
        run_check(run, step, elapsed_ms(run->last_fault_ns) >= step->not_before_ms,
                  "%s, but not until %s after the fault", text,
                  duration_text(step->not_before_ms, duration));
    else if (step->within_ms > 0)
        run_check(run, step, holds, "%s within %s", text, duration_text(step->within_ms, duration));
    else
        run_check(run, step, holds, "%s", text);
}
