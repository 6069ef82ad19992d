/*
 * Refusals under contention. When the random faults have ended, threads of every client compete for
 * one lock or semaphore, and each client is near some of the nodes. The links to a minority fail,
 * then those to more nodes, and finally all recover.
 *
 * A call is judged by the state of the links alone, if that has lasted from before the call until
 * its end. With a quorum, it must not report an outage. Without one, it must not report a busy
 * lock, unless its own client has held that lock meanwhile.
 */
#include "swarm.h"
#include "util/arith.h"

enum {
    THREADS = 10,
    TTL_MS = 3000,
    BURST_CALLS = 20,
    /* A shorter wait can end before any answer. It may have to yield after a release, follow
     * another thread's attempt, and then make a fenced attempt of its own. */
    ANSWER_ROUND_TRIPS = 6,
    CONNECT_ROUND_TRIPS = 6 /* further ones, if it needs a connection or a slot map first */
};

struct thread {
    struct sim_lock *lock; /* NULL between calls */
    int64_t start_ns, wait_ms;
    bool may_ask_hung_node;
    int64_t free_ns; /* when the thread frees a lock that it has acquired */
};

struct swarm_contention {
    struct thread threads[THREADS];
    struct redlock__lease_config config;
    const char *key;
    int64_t round_trip_ns;
    uint32_t failed_nodes;
    int64_t settled_ns;                     /* calls that begin earlier are not judged */
    int64_t held_ns[SWARM_MAX_CLIENTS];     /* when each client was last seen to hold the lock */
    int64_t leftover_ns[SWARM_MAX_CLIENTS]; /* or to have one that it will release late */
};

static bool has_quorum(const struct swarm *swarm)
{
    return swarm->sim->config.n - redlock__count_nodes(swarm->contention->failed_nodes) >=
           sim_quorum(swarm->sim);
}

/* Return true if a client still has an established connection to a node that hangs. */
static bool is_connected_to_hung_node(const struct swarm *swarm, uint32_t client)
{
    for (const struct sim_conn *conn = swarm->sim->conns; conn != NULL; conn = conn->next)
        if (conn->client == client && conn->client_open && conn->connected && conn->up.held)
            return true;
    return false;
}

/* Return true if the thread's wait may end before a healthy quorum can give it an answer. */
static bool is_wait_too_short(const struct swarm *swarm, const struct thread *thread)
{
    const struct swarm_contention *contention = swarm->contention;
    const struct sim *sim = swarm->sim;
    int64_t needed_ns = ANSWER_ROUND_TRIPS * contention->round_trip_ns;

    if (sim_has_hosts(sim) || sim->config.replicas != 0)
        needed_ns += CONNECT_ROUND_TRIPS * contention->round_trip_ns;
    if (thread->may_ask_hung_node) /* A close vote needs its reply or its timeout. */
        needed_ns += sim_client_duration_ns(sim, sim_node_timeout_ms(sim, TTL_MS));
    /* A client gives up a failed server, but keeps asking a cluster or the Sentinels. */
    if (sim_has_hosts(sim) && redlock__has_node(contention->failed_nodes, 0))
        needed_ns += sim_client_duration_ns(sim, sim->config.connect_timeout_ms +
                                                     sim_node_timeout_ms(sim, TTL_MS));
    return thread->wait_ms > 0 && thread->wait_ms * SIM_MS < needed_ns;
}

static void judge_call(struct swarm *swarm, const struct thread *thread)
{
    const struct sim_lock *lock = thread->lock;
    uint32_t check = has_quorum(swarm) ? SIM_CHECK_OUTAGE : SIM_CHECK_BUSY;
    redlock_error error = {0};
    bool is_wrong, is_excused;

    if (thread->start_ns < swarm->contention->settled_ns)
        return;
    (void)sim_explain_acquire(swarm->sim, lock, &error);
    if (has_quorum(swarm)) {
        is_wrong = error.cause != REDLOCK_OK && error.cause != REDLOCK_BUSY;
        is_excused = is_wait_too_short(swarm, thread) ||
                     swarm->contention->leftover_ns[lock->client] >= thread->start_ns;
    } else {
        is_wrong = error.cause == REDLOCK_BUSY;
        is_excused = swarm->contention->held_ns[lock->client] >= thread->start_ns;
    }
    if (!is_wrong)
        swarm->sim->applied |= check;
    else if (is_excused)
        swarm->result.waived |= check;
    else
        sim_violate(swarm->sim, check, "client %u, %s, wait %lld ms, failed nodes %#x: %s",
                    lock->client, swarm->contention->key, (long long)thread->wait_ms,
                    swarm->contention->failed_nodes, error.message);
}

static void free_lock(struct swarm *swarm, struct thread *thread)
{
    swarm_record_release(swarm, thread->lock);
    sim_free_lock(swarm->sim, thread->lock, false);
    thread->lock = NULL;
}

static void record_owner(struct swarm *swarm, const struct sim_lock *lock)
{
    struct sim *sim = swarm->sim;
    bool held = sim_held(sim, lock);

    if (held)
        swarm->contention->held_ns[lock->client] = sim->now_ns;
    /* The next attempt overtakes the release of a lost lock, and one whose script is refused. The
     * keys of a provisional lock are no owner's, so a wait that ends then reports them as such. */
    if (swarm->contention->config.provisional && (!held || !swarm_allows_scripts(sim)))
        swarm->contention->leftover_ns[lock->client] = sim->now_ns;
}

/* Judge the calls that have ended, and free the locks whose work is done. */
static void step_threads(struct swarm *swarm)
{
    struct swarm_contention *contention = swarm->contention;
    struct thread *threads = contention->threads;
    struct sim *sim = swarm->sim;

    for (struct thread *thread = threads; thread < threads + THREADS; thread++)
        if (thread->lock != NULL && thread->lock->acquired)
            record_owner(swarm, thread->lock);
    for (struct thread *thread = threads; thread < threads + THREADS; thread++) {
        if (thread->lock == NULL || thread->lock->running)
            continue;
        if (thread->free_ns == 0) {
            int64_t work_ns = contention->round_trip_ns * (swarm_chance(swarm, 85) ? 3 : 300);

            judge_call(swarm, thread);
            thread->free_ns = sim->now_ns + swarm_between(swarm, 0, work_ns);
        }
        if (!thread->lock->acquired || sim->now_ns >= thread->free_ns)
            free_lock(swarm, thread);
    }
}

static void run_threads(struct swarm *swarm, int64_t for_ns)
{
    int64_t until_ns = swarm->sim->now_ns + for_ns;

    do {
        step_threads(swarm);
    } while (sim_violation(swarm->sim) == NULL && sim_step(swarm->sim, until_ns));
}

static void start_call(struct swarm *swarm, struct thread *thread)
{
    struct redlock__lease_config config = swarm->contention->config;
    uint32_t client;

    if (swarm_chance(swarm, 40))
        config.wait_ms =
            1 + swarm_between(swarm, 0, 20 * swarm->contention->round_trip_ns) / SIM_MS;
    else if (swarm_chance(swarm, 10))
        config.wait_ms = swarm_between(swarm, 1, TTL_MS);
    client = swarm_pick(swarm, swarm->clients);
    /* The clocks keep drifting, and may since have come too far apart for a token. */
    config.fence = config.fence && swarm_can_fence(swarm, client, swarm->contention->key);
    *thread = (struct thread){.start_ns = swarm->sim->now_ns, .wait_ms = config.wait_ms};
    thread->lock = sim_acquire(swarm->sim, client, swarm->contention->key, &config, NULL);
    thread->may_ask_hung_node = is_connected_to_hung_node(swarm, thread->lock->client);
}

/* Start calls that overlap, many of them at the same instant. */
static void run_burst(struct swarm *swarm)
{
    for (uint32_t i = 0; i < BURST_CALLS; i++) {
        struct thread *thread = &swarm->contention->threads[i % THREADS];
        int64_t pause_ns = swarm_chance(swarm, 50) ? 0 : 2 * swarm->contention->round_trip_ns;

        if (thread->lock == NULL)
            start_call(swarm, thread);
        run_threads(swarm, swarm_between(swarm, 0, pause_ns));
    }
}

/* Compete while the clients learn the new state of the links, and again when they must know it. */
static void run_period(struct swarm *swarm, int64_t settle_ms)
{
    struct sim *sim = swarm->sim;

    sim_trace(sim, "the links to the nodes %#x have failed", swarm->contention->failed_nodes);
    swarm->contention->settled_ns = INT64_MAX;
    run_burst(swarm);
    run_threads(swarm, sim_client_duration_ns(sim, settle_ms));
    swarm->contention->settled_ns = sim->now_ns;
    run_burst(swarm);
    run_threads(swarm, swarm_between(swarm, 0, 2 * sim->config.connect_timeout_ms * SIM_MS));
}

/* Make one more node hang or refuse connections. */
static void fail_node(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    uint32_t node = swarm_pick(swarm, sim->config.n);
    bool hangs = swarm_chance(swarm, 50);

    while (redlock__has_node(swarm->contention->failed_nodes, node))
        node = (node + 1) % sim->config.n;
    swarm->contention->failed_nodes |= redlock__node_bit(node);
    for (uint32_t client = 0; client < swarm->clients; client++)
        swarm->disturbed_until_ns[client][node] = INT64_MAX;
    sim_trace(sim, "fault: node %u %s", node, hangs ? "hangs" : "refuses connections");
    for (int server = 0; server < (int)sim->server_count; server++) {
        if (sim_node_of((uint32_t)server) != node)
            continue;
        if (hangs) {
            sim_delay(sim, SIM_ALL, server, SIM_BOTH);
        } else {
            sim_refuse(sim, SIM_ALL, server, true);
            sim_cut(sim, SIM_ALL, server, false);
        }
    }
}

/* Draw the lock's options, and put each client near different servers. */
static void draw_contention(struct swarm *swarm)
{
    struct swarm_contention *contention = swarm->contention;
    struct redlock__lease_config *config = &contention->config;
    struct sim *sim = swarm->sim;
    int64_t far_ns = sim->config.latency_max_ns;

    *config = sim_lock_config(TTL_MS);
    if (swarm->mode != SWARM_STANDARD)
        config->ttl_ms = redlock__min(swarm->max_ttl_ms, TTL_MS);
    config->permits = swarm_chance(swarm, 25) ? 1 + swarm_pick(swarm, 2) : 0;
    config->provisional = config->permits == 0 && swarm_chance(swarm, 15);
    config->fence = swarm_chance(swarm, swarm->fence_percent);
    contention->key = config->permits != 0 ? SWARM_SEMAPHORE : "a";
    contention->round_trip_ns = 2 * far_ns + sim->config.lateness_ns;
    for (uint32_t client = 0; client < swarm->clients; client++) {
        config->fence = config->fence && swarm_can_fence(swarm, client, contention->key);
        for (uint32_t server = 0; server < sim->server_count; server++) {
            int64_t latency_ns = server % swarm->clients == client ? far_ns / 10 : far_ns;

            sim_latency(sim, (int)client, (int)server, latency_ns * 3 / 4, latency_ns);
        }
    }
}

void swarm_check_refusals(struct swarm *swarm)
{
    struct swarm_contention contention = {0};
    struct sim *sim = swarm->sim;
    uint32_t applied = sim->applied, spare = sim->config.n - sim_quorum(sim);
    /* A client gives up a silent connection after this time. */
    int64_t notice_ms = sim->config.response_timeout_ms + sim_node_timeout_ms(sim, TTL_MS);

    swarm->contention = &contention;
    draw_contention(swarm);
    /* The check of the recovery may have revealed a clock jump, which starts a quarantine. */
    run_period(swarm, notice_ms + 2 * sim->config.max_ttl_ms);
    if (spare != 0) {
        for (uint32_t count = 1 + swarm_pick(swarm, spare); count > 0; count--)
            fail_node(swarm);
        run_period(swarm, notice_ms);
    }
    while (has_quorum(swarm))
        fail_node(swarm);
    run_period(swarm, notice_ms);

    contention.failed_nodes = 0;
    sim_refuse(sim, SIM_ALL, SIM_ALL, false);
    sim_deliver(sim, SIM_ALL, SIM_ALL);
    run_period(swarm, SWARM_RECONNECT_MS);
    swarm->contention = NULL;
    sim->applied = applied | (sim->applied & (SIM_CHECK_OUTAGE | SIM_CHECK_BUSY));
}
