/*
 * The swarm's operator, who runs the procedures of docs/operations.md with a separate client.
 */
#include "lock/validity.h"
#include "swarm.h"

static void call_admin(struct sim *sim, void *context);

/* Restart every application with the operator's maximum TTL, unless they state none. */
static void reconfigure_clients(struct swarm *swarm)
{
    swarm->max_ttl_ms = swarm->operator_max_ttl_ms;
    if (swarm->mode == SWARM_FOLLOWING)
        return;
    swarm->sim->config.max_ttl_ms = swarm->max_ttl_ms;
    for (uint32_t c = 0; c < swarm->clients; c++)
        swarm_restart_client(swarm, c);
}

/* Restart a client with the current node list. */
static void switch_node_list(struct swarm *swarm, uint32_t client)
{
    sim_trace(swarm->sim, "client %u gets the new node list", client);
    swarm->sim->clients[client].lists_standby = false;
    swarm_restart_client(swarm, client);
}

/* Give the new node list to some clients. The others keep the old one until the next replacement.
 */
static void finish_replacement(struct swarm *swarm)
{
    swarm->replacing = false;
    for (uint32_t c = 0; c < swarm->clients; c++)
        if (swarm_chance(swarm, 50))
            switch_node_list(swarm, c);
}

/* End the operator's client, and continue a successful procedure that has another step. */
static void finish_admin(struct swarm *swarm, bool succeeded)
{
    sim_kill_client(swarm->sim, swarm->clients);
    swarm->operator_busy = false;
    if (succeeded && swarm->operator_max_ttl_ms < swarm->max_ttl_ms) {
        swarm_check_lowered_max_ttl(swarm);
        reconfigure_clients(swarm);
    }
    if (succeeded && swarm->admin.operation == REDLOCK__RETIRE_NODE && swarm->replacing)
        swarm->standby_retired_ns = swarm->sim->now_ns;
    if (succeeded && swarm->admin.operation == REDLOCK__RETIRE_NODE)
        swarm_start_admin(swarm, REDLOCK__REPLACE_NODE, (uint32_t)swarm->admin.node);
    else if (succeeded && swarm->replacing)
        finish_replacement(swarm);
}

/* Return true if the faults explain why no node has an active membership record. */
static bool may_be_uninitialized(const struct swarm *swarm)
{
    return swarm->mode == SWARM_UNINITIALIZED ||
           redlock__count_nodes(swarm->emptied_nodes | swarm->retired_nodes) ==
               swarm->sim->config.n;
}

/* Start the operator's client, or replace it with a new process. */
static void start_operator_client(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    int64_t clients_max_ttl_ms = sim->config.max_ttl_ms;

    sim->config.max_ttl_ms = swarm->operator_max_ttl_ms;
    sim->clients[swarm->clients].lists_standby =
        swarm->replacing && swarm->admin.operation == REDLOCK__RETIRE_NODE;
    sim_start_client(sim, swarm->clients);
    sim->config.max_ttl_ms = clients_max_ttl_ms;
}

/* Collect the result of the operator's call, and repeat a call that is pending or failed. */
static void poll_admin(struct sim *sim, void *context)
{
    struct swarm *swarm = context;
    int result = swarm->admin_call->result;
    int64_t wait_ms = result == REDLOCK_PENDING ? swarm->admin_call->wait_ms : 500;

    if (sim->now_ns < swarm->end_ns && swarm_chance(swarm, 3)) {
        sim_trace(sim, "fault: the operator's process crashes, and the command is run again");
        start_operator_client(swarm);
        call_admin(sim, swarm);
        return;
    }
    if (!swarm->admin_call->done) {
        sim_at(sim, swarm_between(swarm, 1, 20) * SIM_MS, poll_admin, swarm);
        return;
    }
    sim_trace(sim, "operator: result: %s", redlock_strerror(result));
    redlock__engine_free_admin(sim->clients[swarm->clients].engine, swarm->admin_call);
    if (result == REDLOCK_ERR_MISCONFIGURED && !may_be_uninitialized(swarm))
        sim_violate(sim, SIM_CHECK_RECOVERY, "the operator finds no membership record");
    if (result == REDLOCK_OK || result == REDLOCK_ERR_MISCONFIGURED)
        finish_admin(swarm, result == REDLOCK_OK);
    else
        sim_at(sim, wait_ms * SIM_MS, call_admin, swarm);
}

static void call_admin(struct sim *sim, void *context)
{
    static const char *const names[] = {"initialize", "change the maximum TTL", "retire", "replace",
                                        "recover fencing"};
    struct swarm *swarm = context;

    sim_trace(sim, "operator (client %u): %s, node %zu, maximum TTL %lld ms", swarm->clients,
              names[swarm->admin.operation], swarm->admin.node,
              (long long)swarm->operator_max_ttl_ms);
    swarm->admin_call = sim_start_admin(sim, swarm->clients, swarm->admin);
    sim_at(sim, 0, poll_admin, swarm);
}

void swarm_start_admin(struct swarm *swarm, enum redlock__admin_operation operation, uint32_t node)
{
    swarm->operator_busy = true;
    swarm->admin = (struct redlock__admin_config){.operation = operation, .node = node};
    swarm->operator_max_ttl_ms = swarm->max_ttl_ms;
    if (operation == REDLOCK__CHANGE_MAX_TTL)
        swarm->operator_max_ttl_ms = swarm_between(swarm, 100, 3000);
    if (swarm->operator_max_ttl_ms > swarm->max_ttl_ms)
        reconfigure_clients(swarm);
    start_operator_client(swarm);
    call_admin(swarm->sim, swarm);
}

void swarm_start_replacement(struct swarm *swarm)
{
    swarm_distribute_node_list(swarm);
    sim_swap_standby(swarm->sim);
    swarm->standby_retired_ns = 0;
    swarm->replacing = true;
    swarm_start_admin(swarm, REDLOCK__RETIRE_NODE, swarm->sim->standby_node);
}

void swarm_distribute_node_list(struct swarm *swarm)
{
    swarm->replacing = false;
    for (uint32_t c = 0; c < swarm->clients; c++)
        if (swarm->sim->clients[c].lists_standby)
            switch_node_list(swarm, c);
}
