/*
 * The data loss workload. Nodes usually stay down for a while before they restart. A lock
 * acquired meanwhile has few spare votes, so without a quarantine one more restart allows a
 * second holder.
 */
#include "data_loss.h"

#include <stdio.h>
#include <string.h>

#include "proto/record.h"

enum {
    LONG_LIVED = 2,
    CLIENTS = 4,
    SPAN_MS = 5000,
    HOLD_MS = 600 /* mean hold time, in addition to the maximum TTL */
};

struct data_loss {
    struct sim *sim;
    const struct data_loss_config *config;
    struct sim_random random;
    struct sim_lock *locks[CLIENTS];
    int64_t longest_pause_ms;
    struct data_loss_result result;
};

/* The running workload, for callbacks. */
static struct data_loss *current;

void sim_write_record(struct sim *sim, uint32_t node, bool durable)
{
    struct redlock__record record = {.membership_id = 7,
                                     .member = node + 1,
                                     .node_count = sim->config.n,
                                     .quorum = sim->config.n / 2 + 1,
                                     .max_ttl_ms = sim->config.max_ttl_ms,
                                     .durable = durable,
                                     .second_offset = sim->servers[node].second_offset};
    char text[REDLOCK__RECORD_LEN];

    sim_server_run_id(&sim->servers[node], record.run_id);
    redlock__record_format(&record, text);
    (void)sim_server_set(&sim->servers[node], REDLOCK__RECORD_KEY, text, 0, sim->now_ns);
}

/* ---- clients ------------------------------------------------------------ */

/* Start an acquire with a random TTL. Only long-lived clients wait. */
static void start_acquire(struct data_loss *workload, uint32_t client)
{
    struct redlock__lease_config config = sim_lock_config(
        sim_between(&workload->random, client % 2 == 0 ? 300 : 40, workload->config->max_ttl_ms));

    config.wait_ms = client < LONG_LIVED ? 200 : 0;
    config.renew = sim_chance(&workload->random, 20);
    workload->locks[client] = sim_acquire(workload->sim, client, "k", &config, NULL);
}

/* Count a lock's outcome and free it, with or without releasing its keys. */
static void drop_lock(struct data_loss *workload, uint32_t client)
{
    struct sim_lock *lock = workload->locks[client];

    workload->result.acquired += lock->acquired;
    workload->result.lost += lock->lost > 0;
    workload->locks[client] = NULL;
    if (lock->acquired && sim_chance(&workload->random, 60))
        sim_free_lock(workload->sim, lock, true); /* leave the keys to expire */
    else
        sim_free_lock(workload->sim, lock, false);
}

/* Decide at random whether to end a hold. Holds last longer with a higher maximum TTL. */
static bool should_end_hold(struct data_loss *workload, int64_t pause_ms)
{
    return sim_between(&workload->random, 0, HOLD_MS + workload->config->max_ttl_ms) < pause_ms;
}

/* Perform a client's next action and schedule the following one. */
static void step_client(struct sim *sim, void *context)
{
    struct data_loss *workload = current;
    uint32_t client = (uint32_t)(uintptr_t)context;
    struct sim_lock *lock = workload->locks[client];
    int64_t pause_ms = sim_between(&workload->random, 5, client < LONG_LIVED ? 60 : 100);

    if (lock == NULL && client >= LONG_LIVED)
        sim_start_client(sim, client);
    if (lock == NULL)
        start_acquire(workload, client);
    else if (!lock->running && (!sim_held(sim, lock) || should_end_hold(workload, pause_ms)))
        drop_lock(workload, client);
    sim_at(sim, pause_ms * SIM_MS, step_client, context);
}

/* ---- faults ------------------------------------------------------------- */

/* Start a stopped node with the configured kind of data loss. */
static void restart_node(struct sim *sim, void *context)
{
    struct data_loss *workload = current;
    uint32_t i = (uint32_t)(uintptr_t)context;
    struct sim_server *server = &sim->servers[i];
    enum data_loss_kind kind = workload->config->kind;

    if (!server->down)
        return;
    if (kind == DATA_LOSS_CORRECTED) /* boot with a wrong clock, then correct it */
        sim_server_jump_clock(server, -300 * SIM_S);
    sim_start_server(sim, i, kind == DATA_LOSS_DURABLE || kind == DATA_LOSS_PROMOTED);
    if (kind == DATA_LOSS_CORRECTED)
        sim_server_jump_clock(server, 300 * SIM_S);
    if (kind == DATA_LOSS_PROMOTED) {
        (void)sim_server_delete(server, "k");
        server->replicas = 0;
        server->second_offset = sim_chance(&workload->random, 50) ? 1000 : -1; /* -1: restarted */
    }
    if (workload->config->trust_records)
        sim_write_record(sim, i, false);
}

static bool any_lock_is_held(const struct data_loss *workload)
{
    for (uint32_t c = 0; c < CLIENTS; c++)
        if (workload->locks[c] != NULL && sim_held(workload->sim, workload->locks[c]))
            return true;
    return false;
}

/* Stop or flush a random node and schedule the next fault. */
static void inject_fault(struct sim *sim, void *context)
{
    struct data_loss *workload = context;
    uint32_t i = (uint32_t)sim_between(&workload->random, 0, sim->config.n - 1);

    sim_at(sim, sim_between(&workload->random, 10, workload->longest_pause_ms) * SIM_MS,
           inject_fault, workload);
    if (sim->servers[i].down)
        return;
    workload->result.restarts += any_lock_is_held(workload);
    if (workload->config->kind == DATA_LOSS_FLUSHED) {
        sim_server_flush(&sim->servers[i]);
        return;
    }
    sim_stop_server(sim, i);
    sim_at(sim, sim_between(&workload->random, 0, 200) * SIM_MS, restart_node,
           (void *)(uintptr_t)i);
}

/* ---- entry point -------------------------------------------------------- */

struct data_loss_result data_loss_run(uint64_t seed, const struct data_loss_config *config)
{
    struct data_loss workload = {.config = config, .random = {.state = seed ^ UINT64_C(0x5eed)}};
    struct sim_config simulation =
        sim_defaults(sim_chance(&workload.random, 60) ? 3 : 5, CLIENTS, seed);

    simulation.max_ttl_ms = config->standard ? 0 : config->max_ttl_ms;
    simulation.lateness_ns = 0;
    workload.sim = sim_new(&simulation);
    /* Nodes lose the holder's key on purpose, so the checkers that count keys are disabled. */
    workload.sim->checks = SIM_CHECK_ALL & ~(uint32_t)(SIM_CHECK_VALIDITY | SIM_CHECK_ORPHANS);
    workload.longest_pause_ms = sim_between(&workload.random, 300, 3000);
    current = &workload;
    for (uint32_t i = 0; i < simulation.n; i++) {
        workload.sim->servers[i].durable =
            config->kind == DATA_LOSS_DURABLE || config->kind == DATA_LOSS_PROMOTED;
        workload.sim->servers[i].replicas = config->kind == DATA_LOSS_PROMOTED;
        workload.sim->servers[i].started_wall_s -= 1000;
        if (config->initialized)
            sim_write_record(workload.sim, i, workload.sim->servers[i].durable);
    }
    for (uint32_t c = 0; c < CLIENTS; c++)
        sim_at(workload.sim, (20 + c) * SIM_MS, step_client, (void *)(uintptr_t)c);
    sim_at(workload.sim, 100 * SIM_MS, inject_fault, &workload);
    sim_run(workload.sim, (SPAN_MS + config->max_ttl_ms) * SIM_MS);
    if (sim_violation(workload.sim) != NULL)
        (void)snprintf(workload.result.violation, sizeof(workload.result.violation), "%s",
                       sim_violation(workload.sim));
    sim_free(workload.sim);
    return workload.result;
}
