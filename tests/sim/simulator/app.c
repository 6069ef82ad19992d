/*
 * The simulated application. Each struct sim_lock records the results and events of one lock
 * handle, which the checkers compare with the state of the nodes.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/outcome.h"
#include "lock/validity.h"
#include "sim.h"

/* Return the current time on a client's clock. */
static int64_t clock_of(const struct sim *sim, uint32_t client)
{
    return sim_clock(&sim->clients[client], sim->now_ns);
}

int64_t sim_node_timeout_ms(const struct sim *sim, int64_t ttl_ms)
{
    if (sim->config.node_timeout_ms > 0)
        return sim->config.node_timeout_ms;
    return redlock__min(redlock__max(ttl_ms / 20, 20), 500);
}

/* Return the documented blocking bound of a single attempt or an extend. */
static int64_t blocking_bound_ms(const struct sim *sim, int64_t ttl_ms, bool fence)
{
    bool waits = sim->config.replicas != 0;

    return sim->config.connect_timeout_ms +
           (fence || waits ? 2 : 1) * sim_node_timeout_ms(sim, ttl_ms) +
           (waits ? SIM_REPLICA_TIMEOUT_MS : 0);
}

struct redlock__lease_config sim_lock_config(int64_t ttl_ms)
{
    return (struct redlock__lease_config){.ttl_ms = ttl_ms, .poll_ms = 100};
}

/* A round that starts late after a pause gets its full timeout. Wait deadlines do not move. */
void sim_locks_resumed(struct sim *sim, uint32_t client)
{
    for (struct sim_lock *lock = sim->locks; lock != NULL; lock = lock->next) {
        int64_t round_ns = sim_node_timeout_ms(sim, lock->longest_ttl_ms) * SIM_MS;
        if (sim->config.replicas != 0)
            round_ns += SIM_REPLICA_TIMEOUT_MS * SIM_MS;
        if (lock->client == client && lock->running && !lock->waits)
            lock->due_ns = redlock__max(lock->due_ns, clock_of(sim, client) + 2 * round_ns);
    }
}

void sim_locks_update(struct sim *sim, uint32_t client)
{
    for (struct sim_lock *lock = sim->locks; lock != NULL; lock = lock->next) {
        if (lock->client != client)
            continue;
        if (lock->running && lock->lease->op == REDLOCK__OP_NONE) {
            lock->running = false;
            lock->result = lock->lease->result;
            lock->acquired = lock->acquired || lock->result == REDLOCK_OK;
            sim_hash_event(sim, 200, client, (uint64_t)lock->result);
            sim_trace(sim, "client %u %s: result: %s", client, lock->key,
                      redlock_strerror(lock->result));
            if (lock->awaits_done)
                sim_violate(sim, SIM_CHECK_EVENTS, "a result without DONE");
        }
        if (lock->lease->permits != 0) /* Each attempt may choose another permit. */
            (void)snprintf(lock->key, sizeof lock->key, "%.*s", (int)lock->lease->key->len,
                           lock->lease->key->bytes);
        if (lock->lease->deadline_ns != 0)
            lock->deadline_ns = lock->lease->deadline_ns;
    }
}

/* Record the start of an operation that must end within `budget_ms` (negative: no limit). */
static void track_operation(struct sim *sim, struct sim_lock *lock, int64_t budget_ms)
{
    lock->running = true;
    lock->awaits_done = true;
    lock->result = REDLOCK_PENDING;
    lock->due_ns = REDLOCK__NEVER;
    if (budget_ms >= 0)
        lock->due_ns = clock_of(sim, lock->client) + budget_ms * SIM_MS;
}

/* Create the application's handle for `lease` and add it to the simulation. */
static struct sim_lock *lock_new(struct sim *sim, uint32_t client, const char *key,
                                 const struct redlock__lease_config *config,
                                 struct redlock__lease *lease)
{
    struct sim_lock *lock = calloc(1, sizeof(*lock));
    if (lock == NULL)
        abort();
    lock->client = client;
    strncpy(lock->key, key, sizeof(lock->key) - 1);
    lock->lease = lease;
    lock->min_validity_ms = config->min_validity_ms;
    lock->max_hold_ms = config->max_hold_ms;
    lock->longest_ttl_ms = config->ttl_ms;
    lock->next = sim->locks;
    sim->locks = lock;
    return lock;
}

struct sim_lock *sim_acquire(struct sim *sim, uint32_t client, const char *key,
                             const struct redlock__lease_config *config, int *rc)
{
    struct redlock__lease *lease = NULL;
    sim_trace(sim, "client %u %s: acquire, TTL %lld ms, wait %lld ms%s%s%s", client, key,
              (long long)config->ttl_ms, (long long)config->wait_ms,
              config->renew ? ", renewed" : "", config->fence ? ", fenced" : "",
              config->provisional ? ", provisional" : "");
    int result = redlock__engine_acquire(sim->clients[client].engine, key, strlen(key), config,
                                         clock_of(sim, client), &lease);
    if (rc != NULL)
        *rc = result;
    if (result != REDLOCK_OK)
        return NULL;
    struct sim_lock *lock = lock_new(sim, client, key, config, lease);
    lock->waits = config->wait_ms != 0;
    /* A search for a permit makes one attempt, one probe, and at most one attempt per permit. */
    int64_t rounds = config->permits != 0 ? config->permits + 2 : 1;
    track_operation(sim, lock,
                    config->wait_ms == REDLOCK_WAIT_FOREVER ? -1
                    : config->wait_ms > 0
                        ? config->wait_ms
                        : rounds * blocking_bound_ms(sim, config->ttl_ms, config->fence));
    sim_drive(sim, client);
    return lock;
}

bool sim_confirm(struct sim *sim, struct sim_lock *lock, bool renew)
{
    struct redlock__lease *lease = lock->lease;
    int64_t now_ns = clock_of(sim, lock->client);

    if (!redlock__lease_can_confirm(lease, now_ns))
        return false;
    sim_trace(sim, "client %u %s: confirm %.8s", lock->client, lock->key, sim_lock_value(lock));
    redlock__engine_confirm(sim->clients[lock->client].engine, lease, renew, now_ns);
    sim->applied |= SIM_CHECK_CONFIRM;
    if (!sim_held(sim, lock))
        sim_violate(sim, SIM_CHECK_CONFIRM, "confirming %s has lost it", lock->key);
    else if (!redlock__lease_can_restore(lease) &&
             (lease->counted & (lease->suspect | lease->renewal.restoring)) != 0)
        sim_violate(sim, SIM_CHECK_CONFIRM, "%s awaits a check that it will never make", lock->key);
    return true;
}

struct redlock__ticket sim_write_ticket(struct sim *sim, const struct sim_lock *lock)
{
    struct redlock__ticket ticket;

    sim_trace(sim, "client %u %s: detach %.8s", lock->client, lock->key, sim_lock_value(lock));
    redlock__engine_write_ticket(sim->clients[lock->client].engine, lock->lease, &ticket);
    return ticket;
}

static bool can_detach(struct sim *sim, void *context)
{
    struct sim_lock *lock = context;
    bool ready = redlock__engine_detach(sim->clients[lock->client].engine, lock->lease,
                                        clock_of(sim, lock->client));

    sim_drive(sim, lock->client);
    return ready;
}

struct redlock__ticket sim_detach(struct sim *sim, struct sim_lock *lock)
{
    if (!sim_run_until(sim, can_detach, lock, 3600 * SIM_S) || !sim_held(sim, lock))
        abort();
    struct redlock__ticket ticket = sim_write_ticket(sim, lock);
    sim_free_lock(sim, lock, true);
    return ticket;
}

struct sim_lock *sim_import(struct sim *sim, uint32_t client, const char *key,
                            const struct redlock__ticket *ticket, int64_t ttl_ms)
{
    struct redlock__lease_config config = sim_lock_config(ttl_ms);
    return sim_import_with(sim, client, key, ticket, &config);
}

struct sim_lock *sim_import_with(struct sim *sim, uint32_t client, const char *key,
                                 const struct redlock__ticket *ticket,
                                 const struct redlock__lease_config *config)
{
    struct sim_client *importer = &sim->clients[client];
    struct redlock__lease *lease = NULL;

    memcpy(importer->imports[importer->import_count++ % SIM_MAX_IMPORTS].text, ticket->value,
           sizeof ticket->value);
    sim_trace(sim, "client %u %s: import %.8s, counted set %#x", client, key, ticket->value,
              ticket->counted);
    if (redlock__engine_import(importer->engine, key, strlen(key), ticket, config,
                               clock_of(sim, client), &lease) != REDLOCK_OK)
        return NULL;
    sim_drive(sim, client);
    return lock_new(sim, client, key, config, lease);
}

int sim_extend(struct sim *sim, struct sim_lock *lock, int64_t ttl_ms)
{
    struct redlock__engine *engine = sim->clients[lock->client].engine;
    sim_trace(sim, "client %u %s: extend %.8s, TTL %lld ms", lock->client, lock->key,
              sim_lock_value(lock), (long long)(ttl_ms != 0 ? ttl_ms : lock->lease->ttl_ms));
    int rc = redlock__engine_extend(engine, lock->lease, ttl_ms, clock_of(sim, lock->client));
    if (rc != REDLOCK_OK)
        return rc;
    lock->waits = false;
    lock->longest_ttl_ms = redlock__max(lock->longest_ttl_ms, ttl_ms);
    track_operation(sim, lock, blocking_bound_ms(sim, lock->longest_ttl_ms, false));
    sim_drive(sim, lock->client);
    return REDLOCK_OK;
}

int sim_release(struct sim *sim, struct sim_lock *lock)
{
    struct redlock__engine *engine = sim->clients[lock->client].engine;
    int64_t timeout_ms = sim_node_timeout_ms(sim, lock->longest_ttl_ms);
    int64_t connect_ms = lock->lease->ticket.imported ? sim->config.connect_timeout_ms : timeout_ms;
    sim_trace(sim, "client %u %s: release %.8s", lock->client, lock->key, sim_lock_value(lock));
    lock->released_in_time = sim_held(sim, lock);
    lock->releasing = true;
    lock->interrupted = lock->running;
    lock->waits = false;
    int rc = redlock__engine_release(engine, lock->lease, clock_of(sim, lock->client));
    if (rc != REDLOCK_OK)
        return rc;
    track_operation(sim, lock, connect_ms + timeout_ms);
    sim_drive(sim, lock->client);
    return REDLOCK_OK;
}

void sim_cancel(struct sim *sim, struct sim_lock *lock)
{
    sim_trace(sim, "client %u %s: cancel", lock->client, lock->key);
    redlock__engine_stop(sim->clients[lock->client].engine, lock->lease, REDLOCK_CANCELLED,
                         clock_of(sim, lock->client));
    sim_drive(sim, lock->client);
}

void sim_free_lock(struct sim *sim, struct sim_lock *lock, bool leave_keys)
{
    uint32_t client = lock->client;
    struct sim_lock **at = &sim->locks;
    sim_trace(sim, "client %u %s: free %.8s%s", client, lock->key, sim_lock_value(lock),
              leave_keys ? ", leaving its keys" : "");
    redlock__engine_free_lease(sim->clients[client].engine, lock->lease, leave_keys,
                               clock_of(sim, client));
    while (*at != lock)
        at = &(*at)->next;
    *at = lock->next;
    free(lock);
    sim_drive(sim, client);
}

static bool operation_has_ended(struct sim *sim, void *context)
{
    const struct sim_lock *lock = context;
    (void)sim;
    return !lock->running;
}

int sim_wait(struct sim *sim, struct sim_lock *lock)
{
    if (!sim_run_until(sim, operation_has_ended, lock, 3600 * SIM_S))
        sim_violate(sim, SIM_CHECK_BOUNDS, "an operation did not end within an hour");
    return lock->result;
}

int sim_explain_acquire(struct sim *sim, const struct sim_lock *lock, redlock_error *error)
{
    const struct sim_client *client = &sim->clients[lock->client];
    struct redlock__driver driver = {.engine = client->engine,
                                     .now_ns = sim_clock(client, sim->now_ns)};
    struct redlock__outcome outcome = {.code = lock->result,
                                       .acquiring = true,
                                       .waited = lock->waits,
                                       .node_count = sim->config.n,
                                       .nodes = driver.results};

    for (uint32_t i = 0; i < sim->config.n; i++) {
        redlock_node_result *node = &driver.results[i];

        node->vote = lock->lease->nodes[i].vote;
        node->refusal = lock->lease->nodes[i].refusal;
        (void)snprintf(node->address, sizeof node->address, "node %u", i);
        (void)snprintf(node->text, sizeof node->text, "%s",
                       redlock__lease_vote_text(lock->lease, i));
    }
    return redlock__report_locked(&driver, &outcome, error);
}

bool sim_held(const struct sim *sim, const struct sim_lock *lock)
{
    return lock->acquired && !lock->releasing &&
           redlock__lease_is_held(lock->lease, clock_of(sim, lock->client));
}

const char *sim_lock_value(const struct sim_lock *lock)
{
    static struct redlock__value text;

    if (lock->lease->claim == NULL)
        return "";
    text = redlock__claim_value(lock->lease->claim);
    return text.text;
}

struct sim_lock *sim_lock_now(struct sim *sim, uint32_t client, const char *key, int64_t ttl_ms)
{
    struct redlock__lease_config config = sim_lock_config(ttl_ms);
    struct sim_lock *lock = sim_acquire(sim, client, key, &config, NULL);
    if (lock != NULL)
        sim_wait(sim, lock);
    return lock;
}

int sim_try(struct sim *sim, uint32_t client, const char *key, int64_t ttl_ms)
{
    struct redlock__lease_config config = sim_lock_config(ttl_ms);
    int result = REDLOCK_PENDING;
    struct sim_lock *lock = sim_acquire(sim, client, key, &config, &result);
    if (lock == NULL)
        return result;
    result = sim_wait(sim, lock);
    if (result == REDLOCK_OK)
        (void)sim_release_now(sim, lock);
    else
        sim_free_lock(sim, lock, false);
    return result;
}

int sim_extend_now(struct sim *sim, struct sim_lock *lock, int64_t ttl_ms)
{
    int rc = sim_extend(sim, lock, ttl_ms);
    return rc == REDLOCK_OK ? sim_wait(sim, lock) : rc;
}

int sim_release_now(struct sim *sim, struct sim_lock *lock)
{
    int rc = sim_release(sim, lock);
    if (rc == REDLOCK_OK)
        rc = sim_wait(sim, lock);
    sim_free_lock(sim, lock, false);
    return rc;
}
