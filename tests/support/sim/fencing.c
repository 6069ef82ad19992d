/*
 * The fencing workload. If one acquire returns before another begins, the later one must get the
 * larger token, regardless of faults. No token may be issued twice.
 */
#include "fencing.h"

#include <stdio.h>
#include <string.h>

#include "data_loss.h"
#include "proto/fence.h"

enum {
    CLIENTS = 4,
    MAX_TTL_MS = 400,
    SPAN_MS = 1500,
    MAX_TOKENS = 2000
};

struct acquisition {
    int64_t token, held_ns;
};

struct fencing {
    struct sim *sim;
    const struct fencing_config *config;
    struct sim_random random;
    struct sim_lock *locks[CLIENTS];
    int64_t begun_ns[CLIENTS];
    bool recorded[CLIENTS];
    struct acquisition history[MAX_TOKENS];
    size_t count;
    struct fencing_result result;
};

/* The running workload, for callbacks. */
static struct fencing *current;

void sim_init_fencing(struct sim *sim, uint32_t node, int64_t number)
{
    struct redlock__epoch epoch = {.number = number};
    char text[REDLOCK__EPOCH_LEN];

    sim_write_record(sim, node, false);
    sim_server_run_id(&sim->servers[node], epoch.run_id);
    redlock__epoch_format(&epoch, text);
    (void)sim_server_set_score(&sim->servers[node], REDLOCK__HIGH_WATER_KEY, text, number,
                               sim->now_ns);
}

/* ---- clients ------------------------------------------------------------ */

/* Check a client's new token against the history, then append it. */
static void record_token(struct fencing *workload, uint32_t client)
{
    struct acquisition latest = {.token = workload->locks[client]->lease->fence,
                                 .held_ns = workload->sim->now_ns};

    if (latest.token <= 0 && workload->result.violation[0] == '\0')
        (void)snprintf(workload->result.violation, sizeof(workload->result.violation),
                       "held without a token");
    for (size_t i = 0; i < workload->count && workload->result.violation[0] == '\0'; i++) {
        const struct acquisition *earlier = &workload->history[i];
        bool before = earlier->held_ns <= workload->begun_ns[client];

        if (earlier->token == latest.token || (before && earlier->token > latest.token))
            (void)snprintf(workload->result.violation, sizeof(workload->result.violation),
                           "seed %#llx: token %lld after %lld",
                           (unsigned long long)workload->sim->config.seed, (long long)latest.token,
                           (long long)earlier->token);
    }
    if (workload->count < MAX_TOKENS)
        workload->history[workload->count++] = latest;
    workload->result.acquired++;
    workload->result.committed +=
        workload->locks[client]->lease->round_command == REDLOCK__CMD_FENCE_COMMIT;
}

/* Start a fenced acquire with random options and record its start time. */
static void start_acquire(struct fencing *workload, uint32_t client)
{
    struct redlock__lease_config config =
        sim_lock_config(sim_between(&workload->random, 40, MAX_TTL_MS));

    config.fence = true;
    config.wait_ms = sim_chance(&workload->random, 50) ? 0 : 100;
    workload->begun_ns[client] = workload->sim->now_ns;
    workload->recorded[client] = false;
    workload->locks[client] = sim_acquire(workload->sim, client, "k", &config, NULL);
}

/* Free a client's lock, sometimes leaving its keys to expire. */
static void drop_lock(struct fencing *workload, uint32_t client)
{
    sim_free_lock(workload->sim, workload->locks[client], sim_chance(&workload->random, 20));
    workload->locks[client] = NULL;
}

/* Check each token at the moment when the application receives it. */
static void on_event(struct sim *sim, struct sim_lock *lock, redlock_event event)
{
    struct fencing *workload = current;
    uint32_t client = lock->client;

    (void)sim;
    if (event == REDLOCK_EVENT_DONE && workload->locks[client] == lock &&
        !workload->recorded[client] && lock->lease->op == REDLOCK__OP_NONE &&
        lock->lease->result == REDLOCK_OK) {
        workload->recorded[client] = true;
        record_token(workload, client);
    }
}

/* Perform a client's next action and schedule the following one. */
static void step_client(struct sim *sim, void *context)
{
    struct fencing *workload = current;
    uint32_t client = (uint32_t)(uintptr_t)context;
    struct sim_lock *lock = workload->locks[client];

    if (lock == NULL)
        start_acquire(workload, client);
    else if (!lock->running && (!sim_held(sim, lock) || sim_chance(&workload->random, 40)))
        drop_lock(workload, client);
    else if (!lock->running && sim_chance(&workload->random, 20))
        (void)sim_extend(sim, lock, 0);
    sim_at(sim, sim_between(&workload->random, 0, 12) * SIM_MS, step_client, context);
}

/* ---- faults ------------------------------------------------------------- */

/* Arrange for a grant or commit on a random link to be delayed or lost. */
static void disrupt_message(struct fencing *workload)
{
    static const enum sim_action actions[] = {SIM_DROP_REPLY, SIM_CUT_AT_REPLY, SIM_DELAY_REPLY,
                                              SIM_DELAY_REQUEST, SIM_CUT_AT_REQUEST};
    int client = (int)sim_between(&workload->random, 0, CLIENTS - 1);
    int node = (int)sim_between(&workload->random, 0, workload->sim->config.n - 1);

    sim_disarm(workload->sim, client, node);
    sim_trigger(workload->sim, client, node,
                sim_chance(&workload->random, 30) ? SIM_COMMIT : SIM_GRANT,
                (uint32_t)sim_between(&workload->random, 1, 2),
                actions[sim_between(&workload->random, 0, 4)]);
}

/* Restart a node empty. With `unsafe_recovery`, reset its fencing state but let it vote. */
static void restart_with_data_loss(struct fencing *workload, uint32_t node)
{
    struct sim *sim = workload->sim;

    sim_restart_server(sim, node, workload->config->unsafe_recovery);
    workload->result.restarts++;
    if (!workload->config->unsafe_recovery)
        return;
    (void)sim_server_delete(&sim->servers[node], "libredlock:fence:{k}");
    sim_init_fencing(sim, node, 0);
}

/*
 * Restart a node with an epoch at or above every high-water mark, as `redlock init
 * --recover-fencing` does. Its counters may be far below the new epoch.
 */
static void restart_with_new_epoch(struct fencing *workload, uint32_t node)
{
    struct sim *sim = workload->sim;
    int64_t number = 0;

    for (uint32_t i = 0; i < sim->config.n; i++) {
        const struct sim_entry *high_water =
            sim_server_find(&sim->servers[i], 0, REDLOCK__HIGH_WATER_KEY,
                            strlen(REDLOCK__HIGH_WATER_KEY), sim->now_ns);
        if (high_water != NULL && high_water->score > number)
            number = high_water->score;
    }
    sim_restart_server(sim, node, true);
    sim_init_fencing(sim, node, number + sim_between(&workload->random, 0, 5));
}

/* Inject a random fault and schedule the next one. */
static void inject_fault(struct sim *sim, void *context)
{
    struct fencing *workload = context;
    uint32_t node = (uint32_t)sim_between(&workload->random, 0, sim->config.n - 1);

    sim_at(sim, sim_between(&workload->random, 0, 30) * SIM_MS, inject_fault, workload);
    switch (sim_between(&workload->random, 0, 5)) {
    case 0:
    case 1:
        (void)sim_server_delete(&sim->servers[node], "k");
        if (workload->config->commit_mode == SIM_COMMIT_NO_HIGH_WATER)
            (void)sim_server_delete(&sim->servers[node], "libredlock:fence:{k}");
        break;
    case 2:
    case 3:
        disrupt_message(workload);
        break;
    case 4:
        if (sim_chance(&workload->random, 20))
            (void)sim_server_delete(&sim->servers[node], "libredlock:fence:{k}");
        else if (workload->config->rebase && sim_chance(&workload->random, 10))
            restart_with_new_epoch(workload, node);
        break;
    default:
        if (sim_chance(&workload->random, 30))
            sim_deliver(sim, SIM_ALL, SIM_ALL);
        else if (workload->config->lose_data && sim_chance(&workload->random, 5))
            restart_with_data_loss(workload, node);
        break;
    }
}

/* Return true if a node has restarted and has an epoch for its current run. */
static bool has_recovered(struct sim *sim, uint32_t node)
{
    const char *text = sim_value(sim, node, REDLOCK__HIGH_WATER_KEY);
    struct redlock__epoch epoch;
    char run_id[41];

    sim_server_run_id(&sim->servers[node], run_id);
    return sim->servers[node].run > 1 && text != NULL && redlock__epoch_parse(text, &epoch) &&
           strcmp(epoch.run_id, run_id) == 0;
}

/* ---- entry point -------------------------------------------------------- */

struct fencing_result fencing_run(uint64_t seed, const struct fencing_config *config)
{
    static struct fencing workload;
    struct sim_config simulation;

    workload = (struct fencing){.config = config, .random = {.state = seed ^ UINT64_C(0xfe9ce)}};
    simulation = sim_defaults(sim_chance(&workload.random, 60) ? 3 : 5, CLIENTS, seed);
    simulation.max_ttl_ms = MAX_TTL_MS;
    simulation.node_timeout_ms = 20;
    simulation.lateness_ns = 0;
    simulation.latency_max_ns = 2 * SIM_MS;
    workload.sim = sim_new(&simulation);
    /* Deleted keys can break mutual exclusion, so the lock checkers are disabled. */
    workload.sim->checks = SIM_CHECK_SPIN;
    workload.sim->on_event = on_event;
    current = &workload;
    for (uint32_t i = 0; i < simulation.n; i++) {
        workload.sim->servers[i].commit_mode = config->commit_mode;
        sim_init_fencing(workload.sim, i, 0);
    }
    for (uint32_t c = 0; c < CLIENTS; c++)
        sim_at(workload.sim, (20 + c) * SIM_MS, step_client, (void *)(uintptr_t)c);
    sim_at(workload.sim, 30 * SIM_MS, inject_fault, &workload);
    sim_run(workload.sim, (config->lose_data ? 6 : 1) * SPAN_MS * SIM_MS);
    if (workload.result.violation[0] == '\0' && sim_violation(workload.sim) != NULL)
        (void)snprintf(workload.result.violation, sizeof(workload.result.violation), "%s",
                       sim_violation(workload.sim));
    for (uint32_t i = 0; i < simulation.n; i++)
        workload.result.recovered += has_recovered(workload.sim, i);
    sim_free(workload.sim);
    return workload.result;
}
