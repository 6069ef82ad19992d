/*
 * The first call after the faults. A new client and an idle one each make one acquire without a
 * wait, which must succeed if the key is free and return REDLOCK_BUSY if it is held. In some seeds,
 * a minority refuses writes during the call, and the nodes are at unequal distances.
 *
 * The idle client has connected and become idle before the first fault, and makes no call until
 * this one. The faults of a server, and those of all links to it, affect it like any other client.
 */
#include <stdio.h>

#include "lock/validity.h"
#include "scenario.h"
#include "swarm.h"

enum {
    TTL_MS = 1000,
    DISTANT_TTL_MS = 10000,  /* its default node timeout allows for distant nodes */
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

static int64_t limit_ttl_ms(const struct swarm *swarm, int64_t ttl_ms)
{
    return swarm->mode == SWARM_STANDARD ? ttl_ms : redlock__min(ttl_ms, swarm->max_ttl_ms);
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
        (void)sim_try(sim, client, key, limit_ttl_ms(swarm, TTL_MS));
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

/* Make every server of a node answer lock requests with `error`, or accept them if it is NULL. */
static void set_write_error(struct sim *sim, uint32_t node, const char *error)
{
    static const enum sim_command writes[] = {SIM_SET, SIM_GRANT, SIM_COMMIT, SIM_RELEASE};

    for (uint32_t server = 0; server < sim->server_count; server++)
        for (size_t i = 0; i < sizeof writes / sizeof writes[0]; i++)
            if (sim_node_of(server) == node)
                sim_set_error(sim, server, writes[i], error);
}

/* Move some standalone nodes away from the client, within the limits of "Distant nodes" in
 * docs/operations.md. */
static void draw_distances(struct swarm *swarm, uint32_t client, int64_t ttl_ms)
{
    struct sim *sim = swarm->sim;
    int64_t reply_ms =
        redlock__min(sim_node_timeout_ms(sim, ttl_ms), sim->config.response_timeout_ms);
    int64_t round_trip_ns =
        redlock__min(reply_ms * SIM_MS / 3, sim->config.connect_timeout_ms * SIM_MS / 10);

    for (uint32_t i = sim_has_hosts(sim) ? 1 : 0; i < sim->config.n; i++) {
        int64_t latency_ns = swarm_between(swarm, round_trip_ns / 3, round_trip_ns / 2);

        if (swarm_chance(swarm, 40))
            sim_latency(sim, (int)client, (int)i, latency_ns, latency_ns);
    }
}

/* In some seeds, let a minority refuse writes until the client's call has ended. Return the TTL for
 * that call. */
static int64_t draw_refusing_minority(struct swarm *swarm, uint32_t client)
{
    static const char *const errors[] = {"MISCONF unable to persist to disk",
                                         "OOM command not allowed",
                                         "NOREPLICAS Not enough good replicas to write.",
                                         "ERR an error that the library does not know"};
    struct sim *sim = swarm->sim;
    int64_t ttl_ms = limit_ttl_ms(swarm, DISTANT_TTL_MS);

    /* The operator may have stopped a node. */
    if (sim->config.n == sim_quorum(sim) || swarm->operator_busy || swarm_chance(swarm, 50))
        return limit_ttl_ms(swarm, TTL_MS);
    for (uint32_t spare = sim->config.n - sim_quorum(sim); spare > 0; spare--) {
        uint32_t node = swarm_pick(swarm, sim->config.n);

        sim_trace(sim, "fault: node %u refuses writes", node);
        set_write_error(sim, node, errors[swarm_pick(swarm, sizeof errors / sizeof errors[0])]);
    }
    draw_distances(swarm, client, ttl_ms);
    return ttl_ms;
}

/* Return true if a node refused the attempt, and another was left out for a quarantine that has
 * ended since. The call then reports an outage instead of the quarantine. */
static bool outlasted_quarantine(struct sim *sim, const struct sim_lock *lock)
{
    bool was_refused = false, has_ended = false;

    for (uint32_t i = 0; i < sim->config.n; i++) {
        redlock_vote vote = lock->lease->nodes[i].vote;

        was_refused |= vote == REDLOCK_VOTE_ERROR;
        has_ended |= vote == REDLOCK_VOTE_INELIGIBLE &&
                     scenario_health(sim, lock->client, i).can_vote_in_ms == 0;
    }
    return was_refused && has_ended;
}

static void check_first_call(struct swarm *swarm, uint32_t client, uint32_t check, int64_t ttl_ms)
{
    struct sim *sim = swarm->sim;
    struct redlock__lease_config config = sim_lock_config(ttl_ms);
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
    may_fail |= swarm->mode != SWARM_STANDARD && outlasted_quarantine(sim, lock);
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
    for (uint32_t i = 0; i < sim->config.n; i++)
        set_write_error(sim, i, NULL);
}

static void check_idle_client(struct swarm *swarm)
{
    uint32_t client = get_idle_client(swarm);

    if (swarm->sim->clients[client].engine != NULL)
        check_first_call(swarm, client, SIM_CHECK_IDLE_CLIENT,
                         draw_refusing_minority(swarm, client));
}

static void check_new_client(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    uint32_t client = get_new_client(swarm);
    int64_t ttl_ms;

    if (!swarm_has_working_seed(swarm))
        return;
    ttl_ms = draw_refusing_minority(swarm, client);
    sim_trace(sim, "the new client %u starts", client);
    sim->clients[client].lists_old_server = false;
    sim_start_client(sim, client);
    if (swarm_chance(swarm, 30)) /* The call finds the connections in any phase. */
        sim_run(sim, swarm_between(swarm, 0, 10 * sim->config.latency_max_ns));
    check_first_call(swarm, client, SIM_CHECK_NEW_CLIENT, ttl_ms);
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
