/*
 * The first call after the faults. A new client and an idle one each make one acquire without a
 * wait, which must succeed if the key is free and return REDLOCK_BUSY if it is held.
 *
 * The idle client has connected and become idle before the first fault, and makes no call until
 * this one. The faults of a server, and those of all links to it, affect it like any other client.
 */
#include <stdio.h>

#include "lock/validity.h"
#include "swarm.h"

enum {
    TTL_MS = 1000,
    WARM_UP_ROUND_TRIPS = 10 /* to find the primary, connect to it and read the slot map */
};

/* The hash tags of the workload's keys, whose slots the faults prefer. */
static const char tags[] = "aaabcd";

static uint32_t get_idle_client(const struct swarm *swarm)
{
    return swarm->clients + 1;
}

static uint32_t get_new_client(const struct swarm *swarm)
{
    return swarm->clients + 2;
}

static int64_t get_ttl_ms(const struct swarm *swarm)
{
    return swarm->mode == SWARM_STANDARD ? TTL_MS : redlock__min(TTL_MS, swarm->max_ttl_ms);
}

void swarm_connect_idle_client(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    uint32_t client = get_idle_client(swarm);

    /* The applications wait, so that the first faults can still strike their handshakes. */
    for (uint32_t c = 0; c < swarm->clients; c++)
        sim_pause_client(sim, c);
    sim_trace(sim, "the idle client %u starts", client);
    sim_start_client(sim, client);
    sim_run(sim, WARM_UP_ROUND_TRIPS * 2 * sim->config.latency_max_ns);
    /* Earlier calls leave connections to further members, and for WAIT. */
    for (uint32_t calls = swarm_pick(swarm, 4); calls > 0; calls--) {
        char key[16];

        (void)snprintf(key, sizeof key, "{%c}early", tags[swarm_pick(swarm, sizeof tags - 1)]);
        (void)sim_try(sim, client, key, get_ttl_ms(swarm));
    }
    sim_run(sim, sim_client_duration_ns(sim, REDLOCK__IDLE_CLIENT_MS) + SIM_MS);
    sim->applied = 0;
    for (uint32_t c = 0; c < swarm->clients; c++) {
        swarm->started_ns[c] = sim->now_ns;
        sim_resume_client(sim, c);
    }
}

void swarm_stop_idle_client(struct swarm *swarm)
{
    if (swarm->sim->clients[get_idle_client(swarm)].engine != NULL)
        sim_kill_client(swarm->sim, get_idle_client(swarm));
}

void swarm_delay_recovery(struct swarm *swarm, int64_t for_ns)
{
    swarm->recovered_ns = redlock__max(swarm->recovered_ns, swarm->sim->now_ns + for_ns);
}

/* Give a key to another owner on a quorum of the nodes, or on more. */
static void occupy_key(struct swarm *swarm, const char *key)
{
    struct sim *sim = swarm->sim;
    int64_t count = swarm_between(swarm, sim_quorum(sim), sim->config.n);
    uint32_t first = swarm_pick(swarm, sim->config.n);

    for (uint32_t i = 0; i < count; i++)
        sim_set_other_owner(sim, (first + i) % sim->config.n, key, 0);
}

/* Return the number of a cluster's servers that are frozen. Each can cost a first call half of its
 * time. */
static uint32_t count_hung_members(const struct sim *sim)
{
    uint32_t count = 0;

    for (uint32_t host = SIM_MEMBER; host < SIM_FOREIGN && sim->config.topology.shards > 0; host++)
        count += sim->servers[host].paused;
    return count;
}

static void check_first_call(struct swarm *swarm, uint32_t client, uint32_t check)
{
    struct sim *sim = swarm->sim;
    struct redlock__lease_config config = sim_lock_config(get_ttl_ms(swarm));
    int expected = swarm_chance(swarm, 60) ? REDLOCK_OK : REDLOCK_BUSY, result;
    bool may_fail = sim_has_dead_connection(sim, client) || count_hung_members(sim) > 1;
    int64_t delay_ms = (sim->now_ns - swarm->recovered_ns) / SIM_MS;
    redlock_error error = {0};
    struct sim_lock *lock;
    char key[16];

    (void)snprintf(key, sizeof key, "{%c}first%u", tags[swarm_pick(swarm, sizeof tags - 1)],
                   client);
    if (expected == REDLOCK_BUSY)
        occupy_key(swarm, key);
    config.fence = swarm_chance(swarm, swarm->fence_percent) && swarm_can_fence(swarm, client, key);
    lock = sim_acquire(sim, client, key, &config, NULL);
    (void)sim_wait(sim, lock);
    result = sim_explain_acquire(sim, lock, &error);
    /* A node timeout can be longer than the TTL. */
    if ((result == REDLOCK_NO_QUORUM || result == REDLOCK_EXPIRED) && may_fail) {
        swarm->result.waived |= check;
    } else if (result == expected ||
               (result == REDLOCK_QUARANTINED && swarm->mode != SWARM_STANDARD)) {
        sim->applied |= check;
    } else {
        sim_violate(sim, check, "after %lld ms, client %u gets for a %s key: %s",
                    (long long)delay_ms, client, expected == REDLOCK_OK ? "free" : "held",
                    result == REDLOCK_OK ? "the lock" : error.message);
    }
    /* The client exits without cleaning up, which the other clients are checked for. */
    for (struct swarm_value *value = swarm->values; value != NULL; value = value->next)
        value->may_remain |= value->client == client;
    sim_kill_client(sim, client);
}

static void check_idle_client(struct swarm *swarm)
{
    if (swarm->sim->clients[get_idle_client(swarm)].engine != NULL)
        check_first_call(swarm, get_idle_client(swarm), SIM_CHECK_IDLE_CLIENT);
}

static void check_new_client(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    uint32_t client = get_new_client(swarm);

    if (!swarm_has_working_seed(swarm))
        return;
    sim_trace(sim, "the new client %u starts", client);
    sim->clients[client].lists_old_server = false;
    sim_start_client(sim, client);
    if (swarm_chance(swarm, 30)) /* The call finds the connections in any phase. */
        sim_run(sim, swarm_between(swarm, 0, 10 * sim->config.latency_max_ns));
    check_first_call(swarm, client, SIM_CHECK_NEW_CLIENT);
}

/* Let no time pass, or a few round trips, or a reconnect backoff, or several of them. */
static void pause_at_random(struct swarm *swarm)
{
    static const int64_t limits_ms[] = {0, 20, 1500, 6000};
    int64_t limit_ms = limits_ms[swarm_pick(swarm, sizeof limits_ms / sizeof limits_ms[0])];

    sim_run(swarm->sim, swarm_between(swarm, 0, limit_ms * SIM_MS));
}

void swarm_check_first_calls(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    bool idle_is_first = swarm_chance(swarm, 70);

    swarm_delay_recovery(swarm, 0);
    sim_run(sim, swarm->recovered_ns - sim->now_ns);
    sim_trace(sim, "every server answers correctly again, or has been replaced");
    pause_at_random(swarm);
    (idle_is_first ? check_idle_client : check_new_client)(swarm);
    if (swarm_chance(swarm, 30))
        pause_at_random(swarm);
    (idle_is_first ? check_new_client : check_idle_client)(swarm);
}
