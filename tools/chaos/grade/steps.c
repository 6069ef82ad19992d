#include "chaos/grade/steps.h"

#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/grade/checks.h"
#include "chaos/history/history.h"
#include "chaos/report/document.h"
#include "chaos/scenario/values.h"
#include "common/duration.h"
#include "testkit/faketime/clock_plan.h"

enum {
    DEFAULT_TTL_MS = 60000,
    SETTLE_MS = 1000,    /* for commands that a call sends after it has returned */
    SLOW_CALL_MS = 2500, /* A longer call may have met one of the client's timeouts. */
    MAX_POSITION = 8,
    MAX_MEASUREMENTS = 5
};

static void perform_step(struct trial *trial, const char *name, uint32_t nodes);

/* ---- Calls ---- */

/* A call runs on its own thread, so that the harness can act between its commands. */
struct call {
    const char *name;
    struct client *client;
    struct client_lock *lock;
    struct lock_request request;
    struct call_result result;
    int64_t end_ns;
    atomic_bool done;
};

static void *perform_call(void *context)
{
    struct call *call = context;
    const struct client_ops *ops = call->client->ops;

    if (strcmp(call->name, "acquire") == 0) {
        call->result = ops->acquire(call->client, &call->request, &call->lock);
    } else if (strcmp(call->name, "extend") == 0) {
        call->result = ops->extend(call->lock, call->request.ttl_ms);
    } else {
        call->result = ops->release(call->lock);
        call->lock = NULL;
    }
    json_decref(call->result.nodes);
    call->end_ns = history_now();
    call->done = true;
    return NULL;
}

/* Return true if each node within reach has answered all commands of the call, and at least
 * `minimum` of them. */
static bool has_answered(struct trial *trial, uint32_t nodes, unsigned minimum)
{
    FOR_EACH_NODE(node, nodes & ~trial->unreachable)
    {
        struct traffic traffic = transcript_traffic(trial->transcript, node);

        if (traffic.answered < minimum || traffic.answered < traffic.sent)
            return false;
    }
    return true;
}

/* Perform the step's "between" on each of `nodes` that has executed the call's earlier commands and
 * whose next command is being held. Returns the other nodes. */
static uint32_t act_between_commands(struct trial *trial, uint32_t nodes)
{
    uint32_t remaining = nodes;

    FOR_EACH_NODE(node, nodes)
    {
        if (!link_trigger_fired(trial->links[node - 1]) ||
            transcript_traffic(trial->transcript, node).answered + 1 < trial->position)
            continue;
        perform_step(trial, doc_get_text(trial->step, "between"), NODE(node));
        link_release(trial->links[node - 1]);
        trial->intercepted = true;
        remaining &= ~NODE(node);
    }
    return remaining;
}

static void arm_triggers(struct trial *trial, uint32_t nodes, enum trigger_action action, long k)
{
    FOR_EACH_NODE(node, nodes)
    {
        link_trigger(trial->links[node - 1],
                     &(struct trigger){.key = trial->keys[node - 1], .k = k, .action = action});
    }
}

/* Run a call until it has returned and its commands have taken effect, or the trial ends. */
static void await_call(struct trial *trial, struct call *call, uint32_t nodes)
{
    int64_t limit_ms = trial_get_ms(trial->step, "within", INT64_MAX), remaining_ms = limit_ms;
    int64_t settle_ms = SETTLE_MS;
    uint32_t armed = json_object_get(trial->step, "between") != NULL ? nodes : 0;
    char duration[DURATION_TEXT_LEN];
    pthread_t thread;

    arm_triggers(trial, armed, TRIGGER_HOLD_REQUEST, trial->position);
    if (pthread_create(&thread, NULL, perform_call, call) != 0)
        abort();
    while (!call->done && trial_keep_waiting(trial, &remaining_ms))
        armed = act_between_commands(trial, armed);
    if (!call->done) {
        trial->stalled = trial->stalled || !has_answered(trial, nodes, 0);
        trial_fail(trial, OBSERVED_TIMEOUT, nodes, duration_text(limit_ms, duration));
        trial_heal(trial);
        trial->killed = trial->candidate->argv != NULL;
        if (trial->killed)
            (void)kill(call->client->pid, SIGKILL);
    }
    (void)pthread_join(thread, NULL);
    /* A release may run in the background, so its next command can come at any time. */
    while ((!has_answered(trial, nodes, 1) || (armed != 0 && strcmp(call->name, "release") == 0)) &&
           trial_keep_waiting(trial, &settle_ms))
        armed = act_between_commands(trial, armed);
    FOR_EACH_NODE(node, armed)
    {
        link_heal_trigger(trial->links[node - 1]);
    }
}

/* Add a finished call to the transcript, and describe its result in `text`. */
static void record_call(struct trial *trial, const struct call *call, char *text, size_t size)
{
    const struct client_info *info = &trial->candidate->info;
    bool granted = call->lock != NULL && strcmp(call->result.rc, "ok") == 0;
    char name[RESP_TEXT_MAX], duration[DURATION_TEXT_LEN];

    if (granted && !info->no_validity && !info->renews)
        (void)snprintf(text, size, "ok, valid for another %lld ms",
                       (long long)call->client->ops->get_status(call->lock).remaining_ms);
    else
        (void)snprintf(text, size, "%s%s%s", call->result.rc,
                       call->result.text[0] != '\0' ? ": " : "", call->result.text);
    if (strcmp(call->name, "release") == 0)
        (void)snprintf(name, sizeof name, "release");
    else
        (void)snprintf(name, sizeof name, "%s for %s", call->name,
                       duration_argument(trial->ttl_ms, duration));
    transcript_add(trial->transcript, 0, name, text);
}

/* Return true if the latest call took long, and no fault explains that. A client may spend its
 * whole timeout on a faulty node, so then only the other nodes show the speed of the machine. */
static bool was_slow(struct trial *trial, int64_t wait_ms)
{
    if (trial->end_ns - trial->begin_ns <= clock_ms_to_ns(wait_ms + SLOW_CALL_MS))
        return false;
    FOR_EACH_NODE(node, FIRST_NODES(trial->node_count) & ~trial->faulty)
    {
        struct traffic traffic = transcript_traffic(trial->transcript, node);
        int64_t reply_ns = traffic.answered > 0 ? traffic.first_reply_ns : trial->end_ns;

        if (traffic.sent > 0 && reply_ns - traffic.first_ns > clock_ms_to_ns(SLOW_CALL_MS))
            return true;
    }
    return trial->faulty == 0;
}

/* A release is judged only by its effects, so its result does not matter. */
static void call_client(struct trial *trial, uint32_t nodes)
{
    const char *expected = doc_get_text(trial->step, "result");
    struct call call = {
        .name = doc_get_text(trial->step, "do"),
        .client = trial->client,
        .lock = trial->lock,
        .request = {.id = ++trial->calls,
                    .key = trial->lock_name,
                    .ttl_ms = trial_get_ms(trial->step, "ttl",
                                           trial_get_ms(trial->rule, "ttl", DEFAULT_TTL_MS)),
                    .wait_ms = trial_get_ms(trial->step, "wait", 0),
                    .fence = trial->candidate->strict,
                    .renew = doc_get_flag(trial->step, "renew")},
    };
    char text[2 * CLIENT_ERROR_SIZE];

    transcript_begin_call(trial->transcript);
    trial->ttl_ms = call.request.ttl_ms;
    trial->begin_ns = history_now();
    await_call(trial, &call, nodes);
    trial->lock = call.lock;
    trial->end_ns = call.end_ns;
    if (was_slow(trial, call.request.wait_ms))
        trial->stalled = true;
    record_call(trial, &call, text, sizeof text);

    trial->succeeded = strcmp(call.result.rc, "ok") == 0;
    trial_end_if_broken(trial);
    if (strcmp(call.name, "release") == 0 || strcmp(expected, "any") == 0)
        return;
    if (trial->succeeded == (strcmp(expected, "fail") == 0))
        trial_fail(trial, trial->succeeded ? OBSERVED_EVENT : OBSERVED_TIMEOUT, nodes, text);
}

/* ---- Faults ---- */

static void record_fault(struct trial *trial, uint32_t nodes, const char *action)
{
    const char *amount = doc_get_text(trial->step, "by");
    char text[RESP_TEXT_MAX];

    if (nodes == 0) /* One node has no minority. */
        return;
    (void)snprintf(text, sizeof text, "%s%s%s", action, amount[0] != '\0' ? " by " : "", amount);
    transcript_add(trial->transcript, nodes, text, "");
    trial->faulty |= nodes;
}

static void refuse(struct trial *trial, uint32_t nodes)
{
    FOR_EACH_NODE(node, nodes)
    {
        link_refuse(trial->links[node - 1], true);
        link_reset(trial->links[node - 1]);
    }
    trial->unreachable |= nodes;
    record_fault(trial, nodes, "refuses connections");
}

static void partition(struct trial *trial, uint32_t nodes)
{
    FOR_EACH_NODE(node, nodes)
    {
        link_flow(trial->links[node - 1], REQUESTS, FLOW_HOLD);
        link_flow(trial->links[node - 1], REPLIES, FLOW_HOLD);
    }
    trial->unreachable |= nodes;
    record_fault(trial, nodes, "holds all traffic");
}

static void delay_replies(struct trial *trial, uint32_t nodes)
{
    struct delay delay = {.base_ns = clock_ms_to_ns(trial_get_ms(trial->step, "by", 0))};

    FOR_EACH_NODE(node, nodes)
    {
        link_delay(trial->links[node - 1], REPLIES, delay);
    }
    record_fault(trial, nodes, "delays the replies");
}

static void reset(struct trial *trial, uint32_t nodes)
{
    FOR_EACH_NODE(node, nodes)
    {
        link_reset(trial->links[node - 1]);
    }
    record_fault(trial, nodes, "resets the connections");
}

static void lose_reply(struct trial *trial, uint32_t nodes)
{
    arm_triggers(trial, nodes, TRIGGER_CUT_REPLY, 1);
    record_fault(trial, nodes, "replaces the next reply with a reset");
}

static void heal(struct trial *trial, uint32_t nodes)
{
    trial_heal(trial);
    transcript_add(trial->transcript, nodes, "ends the network faults", "");
}

static void execute(struct trial *trial, uint32_t nodes, const char *command)
{
    FOR_EACH_NODE(node, nodes)
    {
        if (db_execute(trial->candidate->db, node, command) != 0)
            trial_give_up(trial, "%s", db_error(trial->candidate->db));
    }
}

static void send_command(struct trial *trial, uint32_t nodes)
{
    execute(trial, nodes, doc_get_text(trial->step, "command"));
    transcript_add(trial->transcript, nodes, doc_get_text(trial->step, "command"), "OK");
    trial->faulty |= nodes;
}

static void restart_empty(struct trial *trial, uint32_t nodes)
{
    struct db *db = trial->candidate->db;

    FOR_EACH_NODE(node, nodes)
    {
        if (db_kill(db, node) != 0 || db_restart(db, node, RESTART_EMPTY) != 0)
            trial_give_up(trial, "%s", db_error(db));
    }
    record_fault(trial, nodes, "restarts the node without its data");
}

static void jump_clock(struct trial *trial, uint32_t nodes)
{
    FOR_EACH_NODE(node, nodes)
    {
        clock_plan_step(db_clock(trial->candidate->db, node),
                        clock_ms_to_ns(trial_get_ms(trial->step, "by", 0)));
    }
    record_fault(trial, nodes, "sets the clock forward");
}

static void restart_client(struct trial *trial, uint32_t nodes)
{
    (void)nodes;
    trial_restart_client(trial);
    transcript_add(trial->transcript, 0, "start a new client", "");
}

/* ---- The sequence ---- */

static const struct step_type {
    const char *name;
    void (*perform)(struct trial *trial, uint32_t nodes);
    bool needs_lock;
} step_types[] = {
    {"acquire", call_client, false},
    {"extend", call_client, true},
    {"release", call_client, true},
    {"rival", place_rival, false},
    {"remove-keys", remove_keys, false},
    {"refuse", refuse, false},
    {"partition", partition, false},
    {"delay-replies", delay_replies, false},
    {"reset", reset, false},
    {"lose-reply", lose_reply, false},
    {"heal", heal, false},
    {"command", send_command, false},
    {"restart-empty", restart_empty, false},
    {"clock-jump", jump_clock, false},
    {"restart-client", restart_client, false},
    {"check-rival", check_rival, false},
    {"check-granted", check_granted, false},
    {"check-released", check_released, false},
    {"check-expires", check_expires, false},
    {"check-ttl", check_ttl, false},
    {"check-new-value", check_new_value, false},
    {"check-validity", check_lock_validity, true},
    {"check-fresh", check_fresh, true},
    {"check-renewed", check_renewed, true},
    {"check-lost", check_lost, true},
    {"check-fence", check_fence, true},
    {NULL, NULL, false},
};

const char *steps_list_names(char names[STEP_NAMES_SIZE], bool with_calls)
{
    size_t length = 0;

    for (const struct step_type *type = step_types; type->name != NULL; type++) {
        if (with_calls || type->perform != call_client)
            length += (size_t)snprintf(names + length, STEP_NAMES_SIZE - length, "%s%s",
                                       length > 0 ? " " : "", type->name);
        assert(length < STEP_NAMES_SIZE);
    }
    return names;
}

static void perform_step(struct trial *trial, const char *name, uint32_t nodes)
{
    const struct step_type *type = step_types;

    while (strcmp(type->name, name) != 0) /* rules_load() has checked that it exists. */
        type++;
    if (type->needs_lock && trial->lock == NULL)
        trial_give_up(trial, "The rule was not tested, because its step \"%s\" needs a lock.",
                      name);
    else if ((nodes & ~FIRST_NODES(trial->node_count)) != 0)
        trial_give_up(trial, "The rule uses several nodes, so its \"needs\" must include quorum.");
    else
        type->perform(trial, nodes);
}

static uint32_t get_nodes(const struct trial *trial, const json_t *step)
{
    const json_t *list = json_object_get(step, "nodes");
    uint32_t nodes = list == NULL ? FIRST_NODES(trial->node_count) : 0;

    for (size_t i = 0; i < json_array_size(list); i++)
        nodes |= NODE(json_integer_value(json_array_get(list, i)));
    if (json_is_string(list))
        (void)parse_node_selector(json_string_value(list), trial->node_count, &nodes);
    return nodes;
}

static void run_sequence(struct trial *trial, const json_t *steps)
{
    size_t count = 0;

    while (count < json_array_size(steps) && trial_is_active(trial)) {
        trial->step = json_array_get(steps, count++);
        perform_step(trial, doc_get_text(trial->step, "do"), get_nodes(trial, trial->step));
        trial_end_if_broken(trial);
    }
    while (count-- > 0) {
        const json_t *step = json_array_get(steps, count);

        if (json_object_get(step, "undo") != NULL)
            execute(trial, get_nodes(trial, step), doc_get_text(step, "undo"));
    }
}

/* Copy `key`, with `name` in place of each occurrence of the current lock's name. */
static void rename_key(const struct trial *trial, const char *key, const char *name, char *renamed)
{
    size_t length = 0, size = sizeof trial->keys[0];

    for (const char *at; (at = strstr(key, trial->lock_name)) != NULL;
         key = at + strlen(trial->lock_name))
        length += (size_t)snprintf(renamed + length, size - length, "%.*s%s", (int)(at - key), key,
                                   name); /* `name` is the shorter one. */
    (void)snprintf(renamed + length, size - length, "%s", key);
}

/* Derive the keys of the lock `name` from those of the call that has just ended, and return false
 * if that is impossible. A client that stops at a majority is assumed to use the same key on the
 * other nodes. */
static bool learn_keys(struct trial *trial, const char *name)
{
    uint32_t all = FIRST_NODES(trial->node_count), known = 0;
    const char *common = NULL;
    bool differ = false;

    FOR_EACH_NODE(node, all)
    {
        struct traffic traffic = transcript_traffic(trial->transcript, node);
        char *key = trial->keys[node - 1];

        if (traffic.key[0] == '\0')
            continue;
        rename_key(trial, traffic.key, name, key);
        differ = differ || (common != NULL && strcmp(common, key) != 0);
        common = key;
        known |= NODE(node);
    }
    if (common == NULL || (differ && known != all))
        return false;
    FOR_EACH_NODE(node, all & ~known)
    {
        memcpy(trial->keys[node - 1], common, sizeof trial->keys[0]);
    }
    return true;
}

/* Perform steps that are not part of the rule, and free them. */
static void run_setup(struct trial *trial, json_t *steps)
{
    run_sequence(trial, steps);
    json_decref(steps);
}

static void acquire_for_setup(struct trial *trial)
{
    run_setup(trial, json_pack("[{s:s, s:s, s:s}]", "do", "acquire", "ttl", "1m", "wait", "5s"));
}

static void release_for_setup(struct trial *trial)
{
    run_setup(trial, json_pack("[{s:s}]", "do", "release"));
}

/* Lock and unlock once. That opens the connections, and shows what the client adds to the name of
 * a lock on each node. Then choose a lock that no earlier step has used. The release's key takes
 * precedence, because an acquire may begin with another key, such as a fencing counter. */
static void warm_up(struct trial *trial)
{
    char name[TRIAL_NAME_SIZE];

    (void)snprintf(name, sizeof name, "job-%u", ++trial->candidate->locks);
    (void)snprintf(trial->lock_name, sizeof trial->lock_name, "warm-up-%u",
                   trial->candidate->locks);
    transcript_follow(trial->transcript, trial->lock_name);
    acquire_for_setup(trial);
    bool known = learn_keys(trial, name);
    release_for_setup(trial);
    if (!learn_keys(trial, name) && !known)
        trial_give_up(trial, "The rule was not tested, because the lock's key is unknown. The key "
                             "must contain the lock's name, and be a command's first key.");
    memcpy(trial->lock_name, name, sizeof name);
    transcript_follow(trial->transcript, name);
}

/* This takes a second lock, because the warm-up knows the key only after its release. */
static void check_key_type(struct trial *trial)
{
    warm_up(trial);
    acquire_for_setup(trial);
    require_string_key(trial, FIRST_NODES(trial->node_count));
    release_for_setup(trial);
}

bool steps_need_rival(const json_t *rule)
{
    json_t *step;
    size_t i;

    json_array_foreach(json_object_get(rule, "steps"), i, step)
    {
        if (strcmp(doc_get_text(step, "do"), "rival") == 0 ||
            strcmp(doc_get_text(step, "between"), "rival") == 0)
            return true;
    }
    return false;
}

void steps_run(struct candidate *candidate, const json_t *rule, json_t *result)
{
    struct trial trial;
    int measurements = 0;

    trial_start(&trial, candidate, rule, result);
    if (trial_is_active(&trial) && steps_need_rival(rule))
        check_key_type(&trial);
    /* A rule with "between" is repeated for each gap between two commands of its call. Any rule is
     * repeated after an imprecise measurement, but a failure ends the trial. */
    trial.position = 2;
    while (trial_is_active(&trial)) {
        trial.intercepted = false;
        trial.imprecise = false;
        trial.rivals = 0;
        warm_up(&trial);
        run_sequence(&trial, json_object_get(rule, "steps"));
        if (trial.imprecise ? ++measurements == MAX_MEASUREMENTS
                            : !trial.intercepted || ++trial.position > MAX_POSITION)
            break;
        trial_heal(&trial);
        trial_release(&trial);
    }
    trial_finish(&trial);
}
