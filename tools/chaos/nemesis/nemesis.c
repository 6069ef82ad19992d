/*
 * Faults, each with its records: when it was asked for, when it was in effect, whether it took.
 * A fault of a node is seen in the node's state or clock; one of a link in what the link counted
 * until it was healed.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/run/internal.h"
#include "testkit/faketime/clock_plan.h"

#define NS_PER_MS INT64_C(1000000)

json_t *run__nodes(unsigned nodes)
{
    json_t *array = json_array();

    for (int node = 1; nodes >> (node - 1) != 0; node++)
        if (nodes & NODE(node))
            json_array_append_new(array, json_integer(node));
    return array;
}

static void tell(struct run *run, const struct active *fault, const char *state,
                 int64_t requested_ns, bool verified, const char *text)
{
    json_t *links = json_array();

    for (int node = 1; fault->group >= 0 && node <= RUN_NODES; node++)
        if (fault->nodes & NODE(node))
            json_array_append_new(links,
                                  json_sprintf("%s:%d", run->groups[fault->group].name, node));
    history_append(run->history,
                   json_pack("{s:s, s:i, s:s, s:s, s:o, s:o, s:I, s:b, s:s}", "type", "fault",
                             "fault", fault->number, "action", fault->action, "state", state,
                             "nodes", run__nodes(fault->nodes), "links", links, "requested_ns",
                             (json_int_t)requested_ns, "verified", verified, "text", text));
}

/* Keeps it in mind until it stops. */
static struct active *begin(struct run *run, const char *action, unsigned nodes, int group)
{
    static struct active none; /* where there are too many: the scene is over anyway */
    struct active *fault;

    if (run->fault_count == FAULTS_MAX) {
        run_fail(run, "more than %d faults at once", FAULTS_MAX);
        return &none;
    }
    fault = &run->faults[run->fault_count++];
    *fault = (struct active){.number = ++run->fault_number, .nodes = nodes, .group = group};
    (void)snprintf(fault->action, sizeof fault->action, "%s", action);
    return fault;
}

static void drop(struct run *run, struct active *fault)
{
    *fault = run->faults[--run->fault_count];
}

/* A fault of one instant: begun and over. */
static void tell_once(struct run *run, const char *action, unsigned nodes, int64_t requested_ns,
                      bool verified, const char *text)
{
    struct active fault = {.number = ++run->fault_number, .nodes = nodes, .group = -1};

    (void)snprintf(fault.action, sizeof fault.action, "%s", action);
    tell(run, &fault, "start", requested_ns, verified, text);
    tell(run, &fault, "stop", requested_ns, true, "");
}

static void stop_node_fault(struct run *run, const char *action, unsigned nodes,
                            int64_t requested_ns)
{
    for (unsigned i = run->fault_count; i-- > 0;) {
        struct active *fault = &run->faults[i];
        struct active part = *fault;

        if (fault->group >= 0 || strcmp(fault->action, action) != 0 || !(fault->nodes & nodes))
            continue;
        fault->nodes &= ~nodes;
        if (fault->nodes != 0)
            continue; /* others of it are still so */
        tell(run, &part, "stop", requested_ns, true, "");
        drop(run, fault);
    }
}

typedef int node_verb(struct db *db, unsigned node);

/* What is done to nodes, and what they are then. */
struct deed {
    const char *verb;
    node_verb *act;
    const char *state;
    bool kept;
};

/* True if it was done to all. Told of each at once: with containers it takes a while. */
static bool each(struct run *run, unsigned nodes, const struct deed *deed)
{
    for (unsigned node = 1; node <= RUN_NODES; node++) {
        if (!(nodes & NODE(node)))
            continue;
        if (deed->act(run->db, node) != 0) {
            run_fail(run, "%s node %u: %s", deed->verb, node, db_error(run->db));
            return false;
        }
        run__tell_node(run, node, deed->state, deed->kept);
    }
    return true;
}

static bool all_are(struct run *run, unsigned nodes, enum node_state state)
{
    for (unsigned node = 1; node <= RUN_NODES; node++)
        if ((nodes & NODE(node)) && db_state(run->db, node) != state)
            return false;
    return true;
}

/* The modes with one primary have only node 1, and its replica as node 2. A fault of nodes that
 * aren't there at all would not be one. */
static unsigned there(struct run *run, unsigned nodes)
{
    unsigned found = run->mode == MODE_REDLOCK ? nodes : nodes & NODE(1);

    if (nodes != 0 && found == 0)
        run_fail(run, "this mode has no such node");
    return found;
}

/* ---- nodes ---------------------------------------------------------------- */

void run_kill(struct run *run, unsigned nodes)
{
    static const struct deed kill = {"kill", db_kill, "down", false};
    int64_t requested_ns = history_now();
    struct active *fault;

    nodes = there(run, nodes);
    if (nodes == 0 || !run__goes_on(run) || !each(run, nodes, &kill))
        return;
    fault = begin(run, "kill", nodes, -1);
    tell(run, fault, "start", requested_ns, all_are(run, nodes, NODE_DOWN), "SIGKILL");
}

void run_revive(struct run *run, unsigned nodes, enum restart_data restart_data)
{
    static const char *const words[] = {"with its data", "empty", "with older data"};
    int64_t requested_ns = history_now();

    nodes = there(run, nodes);
    for (unsigned node = 1; node <= RUN_NODES && run__goes_on(run); node++) {
        if (!(nodes & NODE(node)))
            continue;
        if (db_restart(run->db, node, restart_data, NULL) != 0) {
            run_fail(run, "revive node %u: %s", node, db_error(run->db));
            return;
        }
        run__tell_node(run, node, "up", restart_data == RESTART_WITH_DATA);
    }
    if (nodes == 0 || run->over)
        return;
    stop_node_fault(run, "kill", nodes, requested_ns);
    tell_once(run, "restart", nodes, requested_ns, all_are(run, nodes, NODE_UP),
              words[restart_data]);
}

void run_freeze(struct run *run, unsigned nodes)
{
    static const struct deed freeze = {"freeze", db_pause, "paused", true};
    int64_t requested_ns = history_now();

    nodes = there(run, nodes);
    if (nodes == 0 || !run__goes_on(run) || !each(run, nodes, &freeze))
        return;
    tell(run, begin(run, "freeze", nodes, -1), "start", requested_ns,
         all_are(run, nodes, NODE_PAUSED), "");
}

void run_thaw(struct run *run, unsigned nodes)
{
    static const struct deed thaw = {"thaw", db_resume, "resumed", true};
    int64_t requested_ns = history_now();

    nodes = there(run, nodes);
    if (nodes == 0 || !run__goes_on(run) || !each(run, nodes, &thaw))
        return;
    stop_node_fault(run, "freeze", nodes, requested_ns);
}

/* ---- clocks ---------------------------------------------------------------- */

/* What the server itself says is what the plan says, within a second. */
static bool clock_took(struct run *run, unsigned node)
{
    redisReply *reply = db_command(run->db, node, "TIME");
    int64_t wanted_ns = clock_plan_now(db_clock(run->db, node));
    int64_t shown_ns = 0;

    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements == 2)
        shown_ns = strtoll(reply->element[0]->str, NULL, 10) * CLOCK_NS_PER_S +
                   strtoll(reply->element[1]->str, NULL, 10) * 1000;
    freeReplyObject(reply);
    return llabs(wanted_ns - shown_ns) < 1000 * NS_PER_MS;
}

struct bend {
    const char *action;
    int64_t amount;
    bool silent;
};

static void bend_clocks(struct run *run, unsigned nodes, const struct bend *bend)
{
    int64_t requested_ns = history_now();
    bool took = true;
    char text[64];

    nodes = there(run, nodes);
    for (unsigned node = 1; node <= RUN_NODES && run__goes_on(run); node++) {
        struct clock_plan *plan = db_clock(run->db, node);

        if (!(nodes & NODE(node)))
            continue;
        if (plan == NULL) {
            run_fail(run, "node %u has no clock of its own here", node);
            return;
        }
        if (strcmp(bend->action, "clock-step") == 0)
            clock_plan_step(plan, bend->amount * NS_PER_MS);
        else
            clock_plan_rate(plan, bend->amount);
        run__tell_clock(run, node);
        if (!bend->silent)
            took = took && clock_took(run, node);
    }
    if (bend->silent || nodes == 0 || run->over)
        return;
    (void)snprintf(text, sizeof text, "%+lld %s", (long long)bend->amount,
                   strcmp(bend->action, "clock-step") == 0 ? "ms" : "ppm");
    tell_once(run, bend->action, nodes, requested_ns, took, text);
}

void run_clock_step(struct run *run, unsigned nodes, int64_t ms)
{
    bend_clocks(run, nodes, &(struct bend){"clock-step", ms, false});
}

void run_clock_jerk(struct run *run, unsigned nodes, int64_t ms)
{
    bend_clocks(run, nodes, &(struct bend){"clock-step", ms, true});
}

void run_clock_rate(struct run *run, unsigned nodes, int64_t ppm)
{
    bend_clocks(run, nodes, &(struct bend){"clock-rate", ppm, false});
}

/* ---- what nodes hold and answer ------------------------------------------------ */

/* Words at blanks; what follows a | is the last one, blanks and all. */
static int run_command(struct run *run, unsigned node, const char *command)
{
    const char *last = strchr(command, '|');
    char format[128];

    if (last == NULL)
        return db_execute(run->db, node, command);
    (void)snprintf(format, sizeof format, "%.*s%%s", (int)(last - command), command);
    return db_execute(run->db, node, format, last + 1);
}

static bool run_commands(struct run *run, unsigned nodes, const char *const *commands)
{
    for (unsigned node = 1; node <= RUN_NODES; node++) {
        for (const char *const *command = commands; (nodes & NODE(node)) && *command != NULL;
             command++) {
            if (run_command(run, node, *command) != 0) {
                run_fail(run, "node %u, %s: %s", node, *command, db_error(run->db));
                return false;
            }
        }
    }
    return true;
}

void run_drop(struct run *run, unsigned nodes, bool on)
{
    int64_t requested_ns = history_now();

    nodes = there(run, nodes);
    for (unsigned node = 1; node <= RUN_NODES && run__goes_on(run); node++) {
        if ((nodes & NODE(node)) && db_drop(run->db, node, on) != 0) {
            run_fail(run, "drop packets to node %u: %s", node, db_error(run->db));
            return;
        }
    }
    if (run->over)
        return;
    if (on)
        tell(run, begin(run, "drop", nodes, -1), "start", requested_ns, true, "in the kernel");
    else
        stop_node_fault(run, "drop", nodes, requested_ns);
}

void run_flush(struct run *run, unsigned nodes)
{
    static const char *const commands[] = {"FLUSHALL", NULL};
    int64_t requested_ns = history_now();

    nodes = there(run, nodes);
    if (nodes == 0 || !run__goes_on(run) || !run_commands(run, nodes, commands))
        return;
    for (unsigned node = 1; node <= RUN_NODES; node++)
        if (nodes & NODE(node))
            run__tell_node(run, node, "up", false);
    tell_once(run, "flush", nodes, requested_ns, true, "FLUSHALL");
}

void run_ail(struct run *run, unsigned nodes, const char *action, const char *const *commands)
{
    int64_t requested_ns = history_now();

    nodes = there(run, nodes);
    if (nodes == 0 || !run__goes_on(run) || !run_commands(run, nodes, commands))
        return;
    tell(run, begin(run, action, nodes, -1), "start", requested_ns, true, commands[0]);
}

void run_cure(struct run *run, unsigned nodes, const char *const *commands)
{
    int64_t requested_ns = history_now();

    nodes = there(run, nodes);
    if (nodes == 0 || !run__goes_on(run) || !run_commands(run, nodes, commands))
        return;
    for (unsigned i = run->fault_count; i-- > 0;) {
        struct active *fault = &run->faults[i];

        if (fault->group >= 0 || fault->nodes != nodes || strcmp(fault->action, "kill") == 0 ||
            strcmp(fault->action, "freeze") == 0)
            continue;
        tell(run, fault, "stop", requested_ns, true, "");
        drop(run, fault);
    }
}

/* ---- one primary and its replica ------------------------------------------------- */

void run_cut_replica(struct run *run)
{
    int64_t requested_ns = history_now();

    if (!run__goes_on(run) || run->mode < MODE_REPLICA)
        return;
    if (db_cut_replica(run->db, 2) != 0) {
        run_fail(run, "cut the replica: %s", db_error(run->db));
        return;
    }
    tell_once(run, "cut-replica", NODE(1), requested_ns, true, "the replica hears nothing more");
}

void run_failover(struct run *run)
{
    int64_t requested_ns = history_now();

    if (!run__goes_on(run) || run->mode < MODE_REPLICA)
        return;
    if (db_promote(run->db, 2) != 0) {
        run_fail(run, "promote the replica: %s", db_error(run->db));
        return;
    }
    for (unsigned i = 0; i < run->group_count; i++)
        link_target(run->groups[i].links[0], db_port(run->db, 2));
    tell_once(run, "failover", NODE(1), requested_ns, true, "the replica is the primary now");
}

/* ---- links -------------------------------------------------------------------------------- */

static const char *const toxics[] = {"delay",     "hold",  "swallow", "refuse",     "silent",
                                     "half-open", "slice", "trickle", "reset-storm"};

static void infect(struct link *link, const struct toxic *toxic, enum direction way)
{
    switch (toxic->kind) {
    case TOXIC_DELAY:
        link_delay(link, way, toxic->delay);
        break;
    case TOXIC_HOLD:
        link_flow(link, way, FLOW_HOLD);
        break;
    case TOXIC_SWALLOW:
        link_flow(link, way, FLOW_DROP);
        break;
    case TOXIC_SLICE:
        link_slice(link, way, (unsigned)toxic->amount, 0);
        break;
    case TOXIC_TRICKLE:
        link_bandwidth(link, way, (int64_t)toxic->amount);
        break;
    case TOXIC_REFUSE:
    case TOXIC_SILENT:
    case TOXIC_HALF_OPEN:
    case TOXIC_RESETS:
        break;
    }
}

static void infect_link(struct link *link, const struct toxic *toxic)
{
    int ways = toxic->ways == 0 ? BOTH_WAYS : toxic->ways;

    if (toxic->kind == TOXIC_REFUSE || toxic->kind == TOXIC_SILENT) {
        if (toxic->kind == TOXIC_REFUSE)
            link_refuse(link, true);
        else
            link_blackhole(link, true);
        link_reset(link);
    } else if (toxic->kind == TOXIC_HALF_OPEN) {
        link_half_open(link);
    } else if (toxic->kind == TOXIC_RESETS) {
        link_reset_chance(link, toxic->amount);
    }
    if (ways & ONLY_REQUESTS)
        infect(link, toxic, REQUESTS);
    if (ways & ONLY_REPLIES)
        infect(link, toxic, REPLIES);
}

/* What grows only if the toxic works. A refusal is the kernel's, in force at once and not counted.
 */
static uint64_t evidence(struct link *link, enum toxic_kind kind)
{
    struct link_count count = link_count(link);

    switch (kind) {
    case TOXIC_DELAY:
        return count.delayed[REQUESTS] + count.delayed[REPLIES];
    case TOXIC_HOLD:
        return count.held[REQUESTS] + count.held[REPLIES];
    case TOXIC_SWALLOW:
    case TOXIC_HALF_OPEN:
        return count.dropped[REQUESTS] + count.dropped[REPLIES];
    case TOXIC_SILENT:
        return count.accepted + count.resets;
    case TOXIC_REFUSE:
    case TOXIC_RESETS:
        return count.resets + count.refused;
    case TOXIC_SLICE:
    case TOXIC_TRICKLE:
        break;
    }
    return count.bytes[REQUESTS] + count.bytes[REPLIES];
}

void run_infect(struct run *run, const char *group, unsigned nodes, const struct toxic *toxic)
{
    int64_t requested_ns = history_now();
    int g = run__group(run, group);
    struct active *fault;
    char text[64] = "";

    nodes = there(run, nodes);
    if (nodes == 0 || g < 0 || !run__goes_on(run))
        return;
    fault = begin(run, toxics[toxic->kind], nodes, g);
    fault->kind = toxic->kind;
    for (unsigned node = 0; node < run_nodes(run); node++) {
        if (!(nodes & NODE(node + 1)))
            continue;
        fault->seen[node] = evidence(run->groups[g].links[node], toxic->kind);
        infect_link(run->groups[g].links[node], toxic);
    }
    if (toxic->kind == TOXIC_DELAY)
        (void)snprintf(text, sizeof text, "%lld \xc2\xb1 %lld ms each way",
                       (long long)(toxic->delay.base_ns / NS_PER_MS),
                       (long long)(toxic->delay.spread_ns / NS_PER_MS));
    else if (toxic->ways == ONLY_REQUESTS || toxic->ways == ONLY_REPLIES)
        (void)snprintf(text, sizeof text, "%s only",
                       toxic->ways == ONLY_REQUESTS ? "requests" : "replies");
    tell(run, fault, "start", requested_ns, true, text);
}

void run_many_faults(struct run *run)
{
    run->many_faults = true;
}

void run_heal(struct run *run, const char *group, unsigned nodes)
{
    int64_t requested_ns = history_now();
    int g = run__group(run, group);

    nodes = there(run, nodes);
    if (g < 0 || !run__goes_on(run))
        return;
    for (unsigned i = run->fault_count; i-- > 0;) {
        struct active *fault = &run->faults[i];
        bool took = true;

        if (fault->group != g || (fault->nodes & nodes) == 0)
            continue;
        for (unsigned node = 0; node < run_nodes(run); node++)
            if (fault->kind != TOXIC_REFUSE && (fault->nodes & NODE(node + 1)))
                took =
                    took && evidence(run->groups[g].links[node], fault->kind) > fault->seen[node];
        tell(run, fault, "stop", requested_ns, took || run->many_faults,
             took ? "" : "nothing came by");
        drop(run, fault);
    }
    for (unsigned node = 0; node < run_nodes(run); node++)
        if (nodes & NODE(node + 1))
            link_heal(run->groups[g].links[node]);
}

void run_trigger(struct run *run, const char *group, unsigned node, const struct trigger *trigger)
{
    static const char *const actions[] = {"drop-reply",   "hold-reply", "drop-request",
                                          "hold-request", "cut",        "cut-reply"};
    struct link *link = run_link(run, group, node);
    struct active fault = {.number = ++run->fault_number, .nodes = NODE(node)};

    if (link == NULL)
        (void)there(run, NODE(node));
    if (link == NULL || !run__goes_on(run))
        return;
    fault.group = run__group(run, group);
    (void)snprintf(fault.action, sizeof fault.action, "%s", actions[trigger->action]);
    tell(run, &fault, "start", history_now(), true,
         trigger->command != NULL ? trigger->command : "any command");
    link_trigger(link, trigger);
}

bool run_await_trigger(struct run *run, const char *group, unsigned node)
{
    struct link *link = run_link(run, group, node);

    if (link == NULL || !run__goes_on(run))
        return false;
    if (link_await_trigger(link, 5000 * NS_PER_MS))
        return true;
    run_fail(run, "the trigger at %s was never pulled", link_name(link));
    return false;
}
