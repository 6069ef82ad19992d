/*
 * A held lock regains its nodes. When the random faults have ended, a client takes a renewed lock
 * during new faults of a minority. Once those have ended too, the lock must count every node.
 */
#include "swarm.h"
#include "util/arith.h"

enum {
    CLIENT = 1,
    FAULTS_MS = 4000,
    DROPPED_SET_MS = 120000, /* assumption A15 */
    WAIT_MS = 20000
};

static bool counts_every_node(struct sim *sim, void *context)
{
    const struct sim_lock *lock = context;
    int64_t clock_ns = sim_clock(&sim->clients[CLIENT], sim->now_ns);

    return redlock__lease_spare_nodes(lock->lease, clock_ns) ==
               (int)(sim->config.n - sim_quorum(sim)) &&
           redlock__count_nodes(sim_lock_nodes(sim, lock)) == sim->config.n;
}

/* Acquire the lock just as a minority fails. Further faults strike the same nodes, where they can
 * meet the SET that restores the key. Return when all of them have ended. */
static struct sim_lock *acquire_during_faults(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    struct redlock__lease_config config = sim_lock_config(swarm->max_ttl_ms);
    uint32_t n = sim->config.n, first = swarm_pick(swarm, n);
    uint32_t count = 1 + swarm_pick(swarm, n - sim_quorum(sim));
    struct sim_lock *lock;

    config.renew = true;
    config.wait_ms = WAIT_MS;
    config.fence = swarm_chance(swarm, swarm->fence_percent) && swarm_can_fence(swarm, CLIENT, "r");
    for (uint32_t i = 0; i < count; i++)
        swarm_inject_fault(swarm, CLIENT, (first + i) % n, FAULTS_MS * SIM_MS);
    lock = sim_acquire(sim, CLIENT, "r", &config, NULL);
    (void)sim_wait(sim, lock);
    for (uint32_t left = swarm_pick(swarm, SWARM_LATE_FAULTS - count); left > 0; left--) {
        sim_run(sim, swarm_between(swarm, 2 * sim->config.latency_max_ns, SIM_S));
        swarm_inject_fault(swarm, CLIENT, (first + swarm_pick(swarm, count)) % n,
                           FAULTS_MS * SIM_MS);
    }
    sim_run(sim, FAULTS_MS * SIM_MS);
    return lock;
}

struct sim_lock *swarm_check_rejoin(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    int64_t limit_ms = sim->config.response_timeout_ms + DROPPED_SET_MS + SWARM_RECONNECT_MS;
    uint32_t applied = sim->applied;
    struct sim_lock *lock;
    int64_t start_ns;

    /* The check of the recovery may have revealed a clock jump, which starts a quarantine. */
    sim_run(sim, 2 * sim->config.max_ttl_ms * SIM_MS);
    start_ns = sim->now_ns;
    lock = acquire_during_faults(swarm);
    /* Only a key that has been renewed since the faults shows that its node is back. This is also
     * the wait that docs/operations.md requires between a clock jump and a rolling restart. */
    sim_run(sim, sim_client_duration_ns(sim, swarm->max_ttl_ms));
    limit_ms -= swarm->max_ttl_ms;
    if (!sim_run_until(sim, counts_every_node, lock, sim_client_duration_ns(sim, limit_ms)))
        sim_violate(sim, SIM_CHECK_REJOIN, "the lock is %s, and counts the nodes %#x of %u",
                    sim_held(sim, lock) ? "held" : "not held", lock->lease->counted, sim->config.n);
    swarm->result.outwaited_set = sim_clock(&sim->clients[CLIENT], sim->now_ns) -
                                      sim_clock(&sim->clients[CLIENT], start_ns) >=
                                  DROPPED_SET_MS * SIM_MS;
    sim->applied = applied | SIM_CHECK_REJOIN;
    return lock;
}
