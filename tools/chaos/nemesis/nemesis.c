/* Keeps track of the active faults and writes their history records. */
#include <stdlib.h>
#include <string.h>

#include "chaos/nemesis/internal.h"
#include "common/duration.h"

/* Return a new string with the parameters of a fault. */
static json_t *describe_fault(const struct run *run, const struct active_fault *fault)
{
    static const char *const data[] = {"from its files", "empty", "from the snapshot"};
    static const char *const directions[] = {"", ", requests only", ", replies only"};
    const struct step *step = &fault->step;
    const char *client = step->names_client
                             ? run->scenario->groups[__builtin_ctz(step->groups)].name
                             : "all clients";
    char by[DURATION_TEXT_LEN];

    (void)duration_text(llabs(step->by_ms), by);
    switch (step->action) {
    case ACTION_RESTART:
        return json_string(
            data[run->scenario->persistence == PERSIST_NONE ? RESTART_EMPTY : step->data]);
    case ACTION_COMMAND:
        return json_incref(json_array_get(step->command, 0));
    case ACTION_CLOCK_JUMP:
    case ACTION_CLOCK_STROBE:
        return json_sprintf("%c%s", step->by_ms < 0 ? '-' : '+', by);
    case ACTION_CLOCK_RATE:
        return json_sprintf("%+.0f ppm", step->ppm);
    case ACTION_DELAY:
        return json_sprintf("%s for %s%s", by, client, directions[step->direction]);
    default:
        if (actions[step->action].kind == KIND_NETWORK)
            return json_sprintf("%s%s", client, directions[step->direction]);
        return json_string(fault->process != NULL ? fault->process->name : "");
    }
}

static void record_fault(struct run *run, const struct active_fault *fault, const char *state,
                         int64_t t, bool verified)
{
    uint32_t affected = fault->step.nodes & FIRST_NODES(run->scenario->nodes);
    json_t *nodes = json_array();

    FOR_EACH_NODE(node, affected)
    {
        (void)json_array_append_new(nodes, json_integer(node));
    }
    run_record(run, "fault", "{s:I, s:i, s:s, s:s, s:o, s:{s:s*}, s:b, s:o}", "t", (json_int_t)t,
               "fault", fault->number, "action", actions[fault->step.action].name, "state", state,
               "nodes", nodes, "params", "worker",
               fault->process != NULL ? fault->process->name : NULL, "verified", verified, "text",
               describe_fault(run, fault));
}

static bool fault_lasts(const struct step *step)
{
    switch (step->action) {
    case ACTION_RESTART:
    case ACTION_SNAPSHOT:
    case ACTION_FLUSH:
    case ACTION_BREAK_BGSAVE:
    case ACTION_FAILOVER:
    case ACTION_CLOCK_JUMP:
    case ACTION_KILL_CLIENT:
    case ACTION_STOP_CLIENT:
        return false;
    case ACTION_COMMAND:
        return step->undo != NULL;
    case ACTION_RESET:
        return step->probability > 0;
    default:
        return true;
    }
}

/* Record a fault that has been applied, starting at `begin_ns` with its first target. Returns its
 * number if it lasts, or 0. */
static int add_fault(struct run *run, struct active_fault *fault, int64_t begin_ns)
{
    struct nemesis *nemesis = run->nemesis;

    fault->number = ++nemesis->last_number;
    record_fault(run, fault, "start", begin_ns, true);
    if (!fault_lasts(&fault->step)) {
        record_fault(run, fault, "stop", history_now(), true);
        return 0;
    }
    if (nemesis->fault_count == MAX_ACTIVE_FAULTS) {
        run_fail(run, "more than %d faults are active; add a heal step", MAX_ACTIVE_FAULTS);
        return 0;
    }
    nemesis->faults[nemesis->fault_count++] = *fault;
    return fault->number;
}

/* Return false if a network fault should have met traffic and did not. Only libredlock's workload
 * is known to use every link, and the proxy cannot count connections that the kernel refuses. */
static bool fault_took_effect(const struct run *run, const struct active_fault *fault)
{
    const struct step *step = &fault->step;
    uint32_t workload = (1U << run->scenario->workload_groups) - 1;

    if (actions[step->action].kind != KIND_NETWORK || step->action == ACTION_REFUSE ||
        (step->groups & workload) == 0 || run->options->client != NULL || run->nemesis->random)
        return true;
    return network_count_affected(run, step) > fault->traffic;
}

/* Record the end of each fault that has no target left, and forget it. */
static void remove_ended_faults(struct run *run)
{
    struct nemesis *nemesis = run->nemesis;
    unsigned kept = 0;

    for (unsigned i = 0; i < nemesis->fault_count; i++) {
        const struct active_fault *fault = &nemesis->faults[i];
        bool active = fault->servers != 0 || fault->process != NULL;

        for (unsigned g = 0; g < SCENARIO_MAX_GROUPS; g++)
            active = active || fault->links[g] != 0;
        if (active)
            nemesis->faults[kept++] = *fault;
        else
            record_fault(run, fault, "stop", history_now(), fault_took_effect(run, fault));
    }
    nemesis->fault_count = kept;
}

/* Undo a network fault on a link that has been removed from its targets. */
static void undo_on_link(struct run *run, const struct step *step, unsigned group, unsigned node)
{
    const struct step *others[MAX_ACTIVE_FAULTS];
    unsigned count = 0;

    for (unsigned i = 0; i < run->nemesis->fault_count; i++)
        if ((run->nemesis->faults[i].links[group] & NODE(node)) != 0)
            others[count++] = &run->nemesis->faults[i].step;
    network_undo(step, run->links[group][node - 1], others, count);
}

/* Return the latest other fault that has the same action and still affects the server, or NULL. */
static const struct step *find_same_fault(const struct run *run, const struct active_fault *fault,
                                          unsigned server)
{
    for (unsigned i = run->nemesis->fault_count; i-- > 0;) {
        const struct active_fault *other = &run->nemesis->faults[i];

        if (other != fault && other->step.action == fault->step.action &&
            (other->servers & NODE(server)) != 0)
            return &other->step;
    }
    return NULL;
}

/* Undo a fault on the servers where no other fault of its kind remains. */
static void undo_on_servers(struct run *run, const struct active_fault *fault, uint32_t servers)
{
    FOR_EACH_NODE(server, servers)
    {
        const struct step *same = find_same_fault(run, fault, server);

        if (same == NULL || same->action == ACTION_COMMAND) /* Each command has its own undo. */
            continue;
        if (same->action == ACTION_CLOCK_RATE)
            clock_inject(run, same, NODE(server));
        servers &= ~NODE(server);
    }
    if (servers != 0)
        server_undo(run, &fault->step, servers);
}

/* Undo a fault on those of its targets that belong to the given nodes and groups. */
static void undo_fault(struct run *run, struct active_fault *fault, uint32_t nodes, uint32_t groups)
{
    if (!run_is_active(run))
        return;
    undo_on_servers(run, fault, fault->servers & nodes);
    fault->servers &= ~nodes;
    for (unsigned g = 0; g < SCENARIO_MAX_GROUPS; g++) {
        uint32_t healed = (groups >> g & 1) != 0 ? fault->links[g] & nodes : 0;

        fault->links[g] &= ~healed;
        FOR_EACH_NODE(node, healed)
        {
            undo_on_link(run, &fault->step, g, node);
        }
    }
    if (fault->process != NULL && (groups >> fault->process->group & 1) != 0) {
        client_undo(run, fault);
        fault->process = NULL;
    }
}

/* Return true if a heal, resume or resume-client step applies to the fault. */
static bool step_undoes(const struct step *step, const struct active_fault *fault)
{
    enum action action = fault->step.action;

    if (actions[action].kind == KIND_PROCESS)
        return step->action == ACTION_RESUME_CLIENT;
    if (action == ACTION_PAUSE)
        return step->action == ACTION_RESUME;
    return step->action == ACTION_HEAL && action != ACTION_KILL &&
           (actions[action].kind == KIND_NETWORK || !step->names_client);
}

static void undo_matching_faults(struct run *run, const struct step *step)
{
    for (unsigned i = run->nemesis->fault_count; i-- > 0;)
        if (step_undoes(step, &run->nemesis->faults[i]))
            undo_fault(run, &run->nemesis->faults[i], step->nodes, step->groups);
    remove_ended_faults(run);
}

void nemesis_undo(struct run *run, int number)
{
    for (unsigned i = run->nemesis->fault_count; i-- > 0;)
        if (run->nemesis->faults[i].number >= number)
            undo_fault(run, &run->nemesis->faults[i], UINT32_MAX, UINT32_MAX);
    remove_ended_faults(run);
}

void nemesis_undo_all(struct run *run)
{
    nemesis_undo(run, 1);
}

/* End the server faults of processes that have been replaced. */
static void forget_server_faults(struct run *run, uint32_t servers)
{
    for (unsigned i = 0; i < run->nemesis->fault_count; i++)
        if (actions[run->nemesis->faults[i].step.action].kind == KIND_SERVER)
            run->nemesis->faults[i].servers &= ~servers;
    remove_ended_faults(run);
}

static int inject_server_fault(struct run *run, const struct step *step)
{
    struct active_fault fault = {.step = *step, .servers = step->nodes};

    if (step->action == ACTION_CUT_REPLICA) {
        fault.servers = step->replica != 0 ? NODE(1 + step->replica) : UINT32_MAX;
        fault.servers &= FIRST_NODES(1 + run->scenario->replicas) & ~NODE(run->primary);
    }
    if (fault.servers == 0)
        return 0;
    server_inject(run, step, fault.servers);
    if (step->action == ACTION_KILL || step->action == ACTION_RESTART)
        forget_server_faults(run, step->nodes);
    return add_fault(run, &fault, run->last_fault_ns);
}

static int inject_failover(struct run *run, const struct step *step)
{
    unsigned old_primary = run->primary;

    server_fail_over(run, step);
    if (run->primary == old_primary)
        return 0;
    forget_server_faults(run, NODE(old_primary) | NODE(run->primary));
    return add_fault(run, &(struct active_fault){.step = *step}, run->last_fault_ns);
}

static int inject_network_fault(struct run *run, const struct step *step)
{
    struct active_fault fault = {.step = *step, .traffic = network_count_affected(run, step)};

    if (step->nodes == 0)
        return 0;
    for (unsigned g = 0; g < run->scenario->group_count; g++) {
        if ((step->groups >> g & 1) != 0)
            fault.links[g] = step->nodes & FIRST_NODES(run->scenario->groups[g].node_count);
        FOR_EACH_NODE(node, fault.links[g])
        {
            network_inject(run, step, run->links[g][node - 1]);
        }
    }
    return add_fault(run, &fault, run->last_fault_ns);
}

int nemesis_inject_process(struct run *run, const struct step *step, struct process *process)
{
    struct active_fault fault = {.step = *step, .process = process};

    if (process->worker == NULL)
        return 0;
    client_inject(run, step, process);
    fault.step.nodes = 0;
    fault.begin_ns = history_now();
    return add_fault(run, &fault, fault.begin_ns);
}

/* Inject one fault for each process in the step's group. Return the first fault's number. */
static int inject_process_faults(struct run *run, const struct step *step)
{
    int first = run->nemesis->last_number + 1;

    for (unsigned i = 0; i < run->process_count; i++)
        if ((step->groups >> run->processes[i].group & 1) != 0)
            (void)nemesis_inject_process(run, step, &run->processes[i]);
    return fault_lasts(step) ? first : 0;
}

int nemesis_inject(struct run *run, const struct step *step)
{
    enum action action = step->action;

    if (action == ACTION_HEAL || action == ACTION_RESUME || action == ACTION_RESUME_CLIENT) {
        undo_matching_faults(run, step);
        return 0;
    }
    run->last_fault_ns = history_now();
    if (action == ACTION_FAILOVER)
        return inject_failover(run, step);
    if (actions[action].kind == KIND_NETWORK)
        return inject_network_fault(run, step);
    if (actions[action].kind == KIND_PROCESS)
        return inject_process_faults(run, step);
    return inject_server_fault(run, step);
}

bool nemesis_start(struct run *run)
{
    const struct scenario *scenario = run->scenario;

    run->nemesis = calloc(1, sizeof *run->nemesis);
    if (run->nemesis == NULL)
        return false;
    run->nemesis->rng = rng_from_name(run->options->seed, scenario->name);
    for (unsigned node = 1; node <= scenario->nodes; node++) {
        clock_record(run, node);
        server_record_state(run, NODE(node), "up", true);
    }
    for (unsigned g = 0; g < scenario->group_count; g++) {
        struct step step = {.action = ACTION_REFUSE,
                            .nodes = FIRST_NODES(scenario->nodes) & ~scenario->groups[g].reaches,
                            .groups = 1U << g,
                            .names_client = true};

        (void)nemesis_inject(run, &step);
    }
    return true;
}

void nemesis_free(struct run *run)
{
    for (unsigned i = 0; i < SCENARIO_MAX_NODES; i++)
        redisFree(run->connections[i]);
    free(run->nemesis);
}
