/*
 * The simulated driver. It connects an engine to the simulated network and timers, using the
 * client's own clock.
 *
 * Input for a paused client waits in its sockets. When it resumes, it handles either the input
 * or its timers first, at random.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lock/validity.h"
#include "sim.h"

enum {
    MAX_TURNS = 1000,
    MAX_SPINS = 200
};

/* ---- clock -------------------------------------------------------------- */

int64_t sim_clock(const struct sim_client *client, int64_t now_ns)
{
    return client->clock_ns + sim_scale(now_ns, client->rate_ppm);
}

int64_t sim_wall_us(const struct sim_client *client)
{
    return (SIM_START_WALL_NS + client->sim->now_ns + client->wall_error_ns) / SIM_US;
}

int64_t sim_client_duration_ns(const struct sim *sim, int64_t duration_ms)
{
    return sim_scale(duration_ms * SIM_MS, 2 * (int64_t)sim->config.drift_ppm);
}

int64_t sim_instant(const struct sim_client *client, int64_t clock_ns)
{
    if (clock_ns == REDLOCK__NEVER)
        return INT64_MAX;
    int64_t guess =
        (int64_t)((double)(clock_ns - client->clock_ns) / (1.0 + (double)client->rate_ppm / 1e6));
    while (sim_clock(client, guess) >= clock_ns)
        guess -= 1 + (sim_clock(client, guess) - clock_ns) / 2;
    while (sim_clock(client, guess) < clock_ns)
        guess += 1 + (clock_ns - sim_clock(client, guess)) / 2;
    return guess;
}

/* Return the current time on a client's clock. */
static int64_t clock_of(const struct sim *sim, uint32_t client)
{
    return sim_clock(&sim->clients[client], sim->now_ns);
}

/* ---- lock events -------------------------------------------------------- */

/* Return the lock that wraps `lease`, or NULL. */
static struct sim_lock *lock_of(struct sim *sim, const struct redlock__lease *lease)
{
    struct sim_lock *lock = sim->locks;
    while (lock != NULL && lock->lease != lease)
        lock = lock->next;
    return lock;
}

/* Count a lock event and check that it is allowed in the lock's state. */
static void record_event(struct sim *sim, struct sim_lock *lock, redlock_event event)
{
    int64_t now_ns = clock_of(sim, lock->client);
    switch (event) {
    case REDLOCK_EVENT_DONE:
        lock->done_events++;
        if (!lock->awaits_done && !lock->interrupted)
            sim_violate(sim, SIM_CHECK_EVENTS, "DONE without an operation");
        /* A release and the operation that it interrupted may share one DONE event. */
        lock->awaits_done = lock->interrupted && lock->lease->op != REDLOCK__OP_NONE;
        lock->interrupted = false;
        break;
    case REDLOCK_EVENT_RENEWED:
        lock->renewed++;
        break;
    case REDLOCK_EVENT_RENEWAL_FAILING:
        lock->failing++;
        lock->failing_ns = now_ns;
        break;
    case REDLOCK_EVENT_LOST:
        lock->lost_ns = now_ns;
        if (++lock->lost > 1)
            sim_violate(sim, SIM_CHECK_LOST, "LOST was reported twice");
        if (lock->released_in_time)
            sim_violate(sim, SIM_CHECK_LOST, "LOST was reported after the release began");
        break;
    case REDLOCK_EVENT_SHORTENED:
    case REDLOCK_EVENT_CLOSED:
    case REDLOCK_EVENT_NONE:
        break;
    }
}

/* Print a lock event with the lock's remaining validity if tracing is on. */
static void trace_event(struct sim *sim, const struct sim_lock *lock, redlock_event event)
{
    static const char *const names[] = {"NONE", "DONE",      "RENEWED", "RENEWAL_FAILING",
                                        "LOST", "SHORTENED", "CLOSED"};
    const struct redlock__lease *lease = lock->lease;
    int64_t validity_ns = redlock__max(lease->deadline_ns - clock_of(sim, lock->client), 0);

    sim_trace(sim, "client %u %s: %s, value %.8s, valid for %lld ms, counted set %#x", lock->client,
              lock->key, names[event], sim_lock_value(lock), (long long)(validity_ns / SIM_MS),
              lease->counted);
}

/* Dispatch the engine's next event. Return false if there is none. */
static bool pull_event(struct sim *sim, uint32_t client)
{
    struct redlock__lease *lease = NULL;
    redlock_event event = redlock__engine_pull_event(sim->clients[client].engine, &lease);
    if (event == REDLOCK_EVENT_NONE)
        return false;
    struct sim_lock *lock = lock_of(sim, lease);
    sim_hash_event(sim, 100 + (uint64_t)event, client, 0);
    if (lock == NULL) {
        sim_violate(sim, SIM_CHECK_EVENTS, "an event for a freed lock");
        return true;
    }
    trace_event(sim, lock, event);
    sim->applied |= SIM_CHECK_EVENTS;
    record_event(sim, lock, event);
    if (sim->on_event != NULL)
        sim->on_event(sim, lock, event);
    return true;
}

/* ---- driving ------------------------------------------------------------ */

/* Open or close connection `i` as the engine requests. Return false if there is no request. */
static bool run_conn_task(struct sim *sim, uint32_t client, uint32_t i)
{
    struct redlock__conn *node = redlock__engine_conn(sim->clients[client].engine, i);
    enum redlock__conn_task task =
        node == NULL ? REDLOCK__TASK_NONE : redlock__conn_take_task(node, clock_of(sim, client));
    struct sim_conn *conn = sim_conn_of(sim, client, i);
    if (task == REDLOCK__TASK_NONE)
        return false;
    if (task == REDLOCK__TASK_CONNECT && conn != NULL)
        sim_violate(sim, SIM_CHECK_WIRE, "a second connection to one node");
    else if (task == REDLOCK__TASK_CONNECT)
        sim_net_connect(sim, client, i);
    else if (conn != NULL)
        sim_net_close(sim, conn, task == REDLOCK__TASK_ABORT);
    return true;
}

/* Send some of the output of connection `i`. Return false if nothing was sent. */
static bool send_output(struct sim *sim, uint32_t client, uint32_t i)
{
    struct redlock__conn *node = redlock__engine_conn(sim->clients[client].engine, i);
    struct sim_conn *conn = sim_conn_of(sim, client, i);
    size_t len = 0;
    const char *data = node == NULL ? "" : redlock__conn_output(node, &len);
    if (len == 0 || conn == NULL || !conn->reported || conn->end_at_client)
        return false;
    if (sim->links[client][conn->node].slice)
        len = (size_t)sim_between(&sim->clients[client].random, 1, (int64_t)len);
    sim_net_send(sim, conn, data, len);
    redlock__conn_sent(node, len);
    return true;
}

/* Drain the engine's log and count the lines that contain `log_pattern`. */
static void pull_log(struct sim *sim, uint32_t client)
{
    char line[REDLOCK__LOG_LEN];
    int level = 0;
    while (redlock__engine_pull_log(sim->clients[client].engine, &level, line)) {
        sim->log_matches += sim->log_pattern != NULL && strstr(line, sim->log_pattern) != NULL;
        sim_trace(sim, "client %u log %d: %s", client, level, line);
    }
}

/* Schedule the client's timer for the engine's next deadline, and detect busy loops. */
static void arm_timer(struct sim *sim, uint32_t client)
{
    struct sim_client *c = &sim->clients[client];
    int64_t at_ns = sim_instant(c, redlock__engine_next_deadline(c->engine));
    if (c->closing && c->close_by_ns < at_ns)
        at_ns = c->close_by_ns;
    if (at_ns <= sim->now_ns) {
        if (c->spin_ns != sim->now_ns)
            c->spins = 0;
        c->spin_ns = sim->now_ns;
        if (++c->spins > MAX_SPINS)
            sim_violate(sim, SIM_CHECK_SPIN, "client %u: a deadline stays due", client);
        at_ns = sim->now_ns + (c->spins > MAX_SPINS ? SIM_MS : 0);
    } else if (at_ns != INT64_MAX) {
        at_ns += sim_between(&c->random, 0, c->lateness_ns);
    }
    if (c->wake != 0 && c->wake_ns <= at_ns)
        return;
    c->wake_ns = at_ns;
    c->wake = ++sim->next_id;
    if (at_ns != INT64_MAX)
        sim_heap_push(&sim->heap,
                      (struct sim_event){
                          .at_ns = at_ns, .kind = SIM_EV_WAKE, .id = c->wake, .client = client});
}

/* Free a client's engine and locks, and close or abort its connections. */
static void end_client(struct sim *sim, uint32_t client, bool graceful)
{
    struct sim_client *c = &sim->clients[client];
    redlock__engine_free(c->engine);
    c->engine = NULL;
    c->closing = false;
    for (uint32_t i = 0; i < REDLOCK__MAX_CONNS; i++) {
        struct sim_conn *conn = sim_conn_of(sim, client, i);
        if (conn != NULL)
            sim_net_close(sim, conn, !graceful);
    }
    struct sim_lock **at = &sim->locks;
    while (*at != NULL) {
        struct sim_lock *lock = *at;
        if (lock->client != client) {
            at = &lock->next;
            continue;
        }
        *at = lock->next;
        free(lock);
    }
}

/* End a closing client once it has flushed its releases or run out of time. */
static void close_if_flushed(struct sim *sim, uint32_t client)
{
    struct sim_client *c = &sim->clients[client];
    if (c->closing && !c->driving &&
        (sim->now_ns >= c->close_by_ns || !redlock__engine_is_flushing(c->engine)))
        end_client(sim, client, true);
}

void sim_drive(struct sim *sim, uint32_t client)
{
    struct sim_client *c = &sim->clients[client];
    bool more = true;
    if (c->engine == NULL || c->paused || c->driving)
        return;
    c->driving = true;
    sim->applied |= SIM_CHECK_SPIN;
    for (uint32_t turns = 0; more; turns++) {
        /* Like the real driver, look at the connections only if the engine asks for it. */
        bool dirty = redlock__engine_take_dirty(c->engine) != 0 || turns > 0;
        uint32_t count = dirty ? redlock__engine_conn_count(c->engine) : 0;

        more = false;
        for (uint32_t i = 0; i < count; i++)
            more = run_conn_task(sim, client, i) || send_output(sim, client, i) || more;
        more = pull_event(sim, client) || more;
        if (turns == MAX_TURNS) {
            sim_violate(sim, SIM_CHECK_SPIN, "client %u is in a busy loop", client);
            break;
        }
    }
    pull_log(sim, client);
    c->driving = false;
    sim_locks_update(sim, client);
    arm_timer(sim, client);
    close_if_flushed(sim, client);
}

/* ---- input -------------------------------------------------------------- */

/* Report a finished connection attempt to the engine. */
static void report_connect_result(struct sim *sim, struct sim_conn *conn)
{
    struct sim_client *c = &sim->clients[conn->client];
    if (conn->reported || c->engine == NULL)
        return;
    if (conn->connected) {
        conn->reported = true;
        redlock__engine_connected(c->engine, conn->link, clock_of(sim, conn->client));
    } else if (conn->end_at_client) {
        redlock__engine_conn_failed(c->engine, conn->link, "connection refused",
                                    clock_of(sim, conn->client));
    }
}

/* Pass received bytes to the engine, followed by end-of-file if the connection has ended. */
static void deliver_input(struct sim *sim, struct sim_conn *conn)
{
    struct sim_client *c = &sim->clients[conn->client];
    int64_t now_ns = clock_of(sim, conn->client);
    size_t at = 0, len = conn->at_client.len;
    if (c->engine == NULL)
        return;
    while (at < len) {
        size_t part = len - at;
        if (sim->links[conn->client][conn->node].slice)
            part = (size_t)sim_between(&c->random, 1, (int64_t)part);
        redlock__engine_receive(c->engine, conn->link, conn->at_client.data + at, part, now_ns);
        at += part;
    }
    conn->at_client.len = 0;
    if (conn->end_at_client && conn->reported)
        redlock__engine_conn_failed(c->engine, conn->link, "connection closed", now_ns);
}

void sim_client_connected(struct sim *sim, struct sim_conn *conn)
{
    uint32_t client = conn->client;
    report_connect_result(sim, conn);
    sim_drive(sim, client);
}

void sim_client_readable(struct sim *sim, struct sim_conn *conn)
{
    uint32_t client = conn->client;
    report_connect_result(sim, conn);
    deliver_input(sim, conn);
    if (sim->clients[client].engine != NULL)
        redlock__engine_step(sim->clients[client].engine, clock_of(sim, client));
    sim_drive(sim, client);
}

void sim_client_wake(struct sim *sim, uint32_t client, uint64_t id)
{
    struct sim_client *c = &sim->clients[client];
    if (c->engine == NULL || c->paused || c->wake != id)
        return;
    c->wake = 0;
    redlock__engine_step(c->engine, clock_of(sim, client));
    sim_drive(sim, client);
}

/* ---- lifecycle ---------------------------------------------------------- */

void sim_pause_client(struct sim *sim, uint32_t client)
{
    sim->clients[client].paused = true;
}

void sim_read_input(struct sim *sim, uint32_t client)
{
    for (uint32_t i = 0; i < REDLOCK__MAX_CONNS; i++) {
        struct sim_conn *conn = sim_conn_of(sim, client, i);
        if (conn == NULL)
            continue;
        report_connect_result(sim, conn);
        deliver_input(sim, conn);
    }
}

void sim_resume_client(struct sim *sim, uint32_t client)
{
    struct sim_client *c = &sim->clients[client];
    if (!c->paused || c->engine == NULL)
        return;
    c->paused = false;
    c->wake = 0;
    sim_locks_resumed(sim, client);
    if (sim_chance(&c->random, 50))
        redlock__engine_step(c->engine, clock_of(sim, client));
    sim_read_input(sim, client);
    redlock__engine_step(c->engine, clock_of(sim, client));
    sim_drive(sim, client);
}

void sim_kill_client(struct sim *sim, uint32_t client)
{
    sim->clients[client].paused = false;
    end_client(sim, client, false);
}

void sim_close_client(struct sim *sim, uint32_t client)
{
    struct sim_client *c = &sim->clients[client];
    int64_t timeout_ms = sim->config.node_timeout_ms > 0 ? sim->config.node_timeout_ms : 500;
    c->closing = true;
    c->close_by_ns = sim_instant(c, clock_of(sim, client) + timeout_ms * SIM_MS);
    c->wake = 0;
    sim_drive(sim, client);
}

void sim_clients_free(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->config.clients; i++)
        if (sim->clients[i].engine != NULL)
            end_client(sim, i, true);
}
