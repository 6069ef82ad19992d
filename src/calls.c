/*
 * The engine's life, and the calls of the facade: acquire, adopt, extend, release, detach,
 * inspect. Each takes the time, handles what is due, changes one lease, and lets
 * the engine run. See engine.h.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine_state.h"
#include "validity.h"

/* ---- life --------------------------------------------------------------- */

struct redlock__engine *redlock__engine_new(const struct redlock__engine_config *config,
                                            int64_t now_ns)
{
    struct redlock__engine *engine = calloc(1, sizeof *engine);

    if (engine == NULL)
        return NULL;
    engine->stirred |= REDLOCK__STIRRED;
    engine->drift_ppm = config->drift_ppm;
    engine->node_timeout_ms = config->node_timeout_ms;
    engine->replicas.wanted = config->replicas;
    engine->replicas.timeout_ms = config->replica_timeout_ms;
    engine->muted_log_levels = config->muted_log_levels;
    engine->entropy = config->entropy;
    engine->entropy_context = config->entropy_context;
    engine->entropy(engine->entropy_context, &engine->random, sizeof engine->random);
    engine->max_locks = config->max_locks != 0 ? config->max_locks : REDLOCK_MAX_LOCKS;
    engine->created_ns = now_ns;
    engine->grace_ns = engine->earliest_ns = REDLOCK__NEVER;
    for (engine->n = 0; engine->n < config->n; engine->n++) {
        struct redlock__node_config node = config->nodes[engine->n];

        node.all = &engine->all;
        node.bit = UINT32_C(1) << engine->n;
        engine->nodes[engine->n] = redlock__node_new(&node);
        engine->links = engine->n + 1;
        if (engine->nodes[engine->n] == NULL) {
            redlock__engine_free(engine);
            return NULL;
        }
        engine->every |= node.bit;
        engine->connect_timeout_ns =
            redlock__max(engine->connect_timeout_ns, node.connect_timeout_ns);
    }
    if (!redlock__watch_new(engine, config) || !redlock__side_new(engine, config->nodes)) {
        redlock__engine_free(engine);
        return NULL;
    }
    return engine;
}

void redlock__engine_free(struct redlock__engine *engine)
{
    struct redlock__lease *lease;

    if (engine == NULL)
        return;
    for (uint32_t k = 0; (lease = redlock__engine_lease(engine, k)) != NULL; k++)
        redlock__lease_free(lease);
    while (engine->grants != NULL) {
        struct redlock__grant *grant = engine->grants;
        engine->grants = grant->next;
        free(grant);
    }
    while (engine->inspections != NULL) {
        struct redlock__inspection *inspection = engine->inspections;
        engine->inspections = inspection->next;
        free(inspection);
    }
    for (uint32_t i = 0; i < engine->n; i++)
        redlock__node_free(engine->nodes[i]);
    redlock__side_free(engine);
    redlock__names_free(&engine->names);
    redlock__timers_destroy(&engine->lease_timers);
    redlock__timers_destroy(&engine->grant_timers);
    redlock__timers_destroy(&engine->paced);
    redlock__watch_free(engine);
    free(engine->init);
    free(engine);
}

/* ---- leases ------------------------------------------------------------- */

static int lease_new(struct redlock__engine *engine, const void *key, size_t key_len,
                     const struct redlock__lease_config *config, int64_t now_ns,
                     struct redlock__lease **created)
{
    struct redlock__lease *lease;

    if (engine->lease_count >= engine->max_locks)
        return REDLOCK_ERR_LIMIT;
    if (!redlock__timers_reserve(&engine->lease_timers, engine->lease_count + 1))
        return REDLOCK_ERR_MEMORY;
    lease = redlock__lease_new(engine->n, config, engine->node_ppm);
    if (lease == NULL)
        return REDLOCK_ERR_MEMORY;
    lease->name = redlock__name_ref(&engine->names, key, key_len);
    if (lease->name == NULL) {
        redlock__lease_free(lease);
        return REDLOCK_ERR_MEMORY;
    }
    lease->quorum = engine->fleet.quorum;
    lease->gate_ns = redlock__add(now_ns, engine->connect_timeout_ns);
    engine->lease_count++;
    *created = lease;
    return REDLOCK_OK;
}

/* A wait shorter than the connect timeout still ends with an attempt, and so with a reason
 * per primary: the last moment to begin it. */
static int64_t last_start(const struct redlock__engine *engine, const struct redlock__lease *lease,
                          int64_t now_ns)
{
    int64_t round_ns = redlock__engine_node_deadline(engine, lease->ttl_ms, now_ns) - now_ns;

    if (lease->wait_until_ns == REDLOCK__NEVER)
        return REDLOCK__NEVER;
    return lease->wait_until_ns - redlock__min(round_ns, (lease->wait_until_ns - now_ns) / 4);
}

int redlock__engine_acquire(struct redlock__engine *engine, const void *key, size_t key_len,
                            const struct redlock__lease_config *config, int64_t now_ns,
                            struct redlock__lease **created)
{
    struct redlock__lease *lease;
    int rc;

    redlock__engine_handle_deadline(engine, now_ns);
    rc = lease_new(engine, key, key_len, config, now_ns, &lease);
    if (rc != REDLOCK_OK)
        return rc;
    redlock__engine_want(engine, engine->every, now_ns);
    redlock__lease_start_acquire(lease, config->wait_ms, now_ns);
    redlock__wake_arrive(engine, lease, now_ns);
    lease->gate_ns = redlock__min(lease->gate_ns, last_start(engine, lease, now_ns));
    if (config->wait_ms == 0 && (lease->name->owner != NULL || lease->name->last != NULL))
        redlock__lease_stop(lease, REDLOCK_BUSY);
    redlock__engine_work_on(engine, lease);
    redlock__engine_run(engine, now_ns);
    *created = lease;
    return REDLOCK_OK;
}

int redlock__engine_adopt(struct redlock__engine *engine, const void *key, size_t key_len,
                          const struct redlock__token *token,
                          const struct redlock__lease_config *config, int64_t now_ns,
                          struct redlock__lease **created)
{
    struct redlock__lease_config imported = *config;
    struct redlock__lease *lease;
    int rc;

    imported.fence = token->fence != 0;
    redlock__engine_handle_deadline(engine, now_ns);
    imported.ttl_ms = redlock__min(config->ttl_ms, engine->fleet.max_ttl_ms);
    rc = lease_new(engine, key, key_len, &imported, now_ns, &lease);
    if (rc != REDLOCK_OK)
        return rc;
    lease->fence = token->fence;
    redlock__timers_set(&engine->lease_timers, &lease->timer, REDLOCK__NEVER);
    redlock__lease_start_adopted(lease, token->counted);
    lease->counted_state = lease->state;
    lease->grant = redlock__grant_new(engine, lease, token->value, now_ns);
    lease->adopted_runs = malloc(sizeof token->runs);
    if (lease->grant == NULL || lease->adopted_runs == NULL) {
        redlock__engine_forget(engine, lease, true, now_ns);
        return REDLOCK_ERR_MEMORY;
    }
    memcpy(lease->adopted_runs, token->runs, sizeof token->runs);
    lease->grant->distrusted = token->distrusted;
    redlock__grant_warn(lease->grant, token->cut, token->cut_ms);
    /* Nobody here knows where the other process wrote to: remove everywhere. */
    lease->grant->written = engine->every;
    redlock__grant_extended(lease->grant, redlock__fleet_cleanup_ms(&engine->fleet), now_ns);
    lease->grant->shared = true; /* for as long as anybody may have promised: native.c */
    *created = lease;
    return REDLOCK_OK;
}

void redlock__engine_export(const struct redlock__engine *engine,
                            const struct redlock__lease *lease, struct redlock__token *token)
{
    int64_t cut_ms;
    uint32_t cut = redlock__grant_share(lease->grant, &cut_ms);

    *token = (struct redlock__token){.ttl_ms = lease->ttl_ms,
                                     .fence = lease->fence,
                                     .counted = lease->counted,
                                     .distrusted = lease->grant->distrusted};
    memcpy(token->value, redlock__grant_token(lease->grant).hex, sizeof token->value);
    if (cut != 0) {
        token->cut = cut;
        token->cut_ms = cut_ms;
    }
    for (uint32_t i = 0; i < engine->n; i++)
        token->runs[i] = lease->adopted ? lease->adopted_runs[i]
                                        : redlock__token_run(engine->members[i].facts.run_id);
}

int redlock__engine_extend(struct redlock__engine *engine, struct redlock__lease *lease,
                           int64_t ttl_ms, int64_t now_ns)
{
    redlock__engine_handle_deadline(engine, now_ns);
    if (lease->op != REDLOCK__OP_NONE || lease->state == REDLOCK__LEASE_ENDED ||
        lease->state == REDLOCK__LEASE_RELEASING)
        return REDLOCK_ERR_STATE;
    if (ttl_ms == 0)
        ttl_ms = lease->ttl_ms;
    redlock__engine_want(engine, lease->counted, now_ns);
    lease->gate_ns = redlock__add(now_ns, engine->connect_timeout_ns);
    redlock__lease_start_extend(lease, ttl_ms);
    redlock__engine_work_on(engine, lease);
    redlock__engine_run(engine, now_ns);
    return REDLOCK_OK;
}

int redlock__engine_release(struct redlock__engine *engine, struct redlock__lease *lease,
                            int64_t now_ns)
{
    redlock__engine_handle_deadline(engine, now_ns);
    if (lease->op != REDLOCK__OP_NONE)
        redlock__lease_stop(lease, REDLOCK_CANCELLED);
    if (lease->state == REDLOCK__LEASE_ENDED || lease->state == REDLOCK__LEASE_RELEASING)
        return REDLOCK_ERR_STATE;
    redlock__engine_want(engine, engine->every, now_ns);
    lease->gate_ns = redlock__engine_node_deadline(engine, lease->ttl_ms, now_ns);
    if (lease->state == REDLOCK__LEASE_ADOPTED)
        lease->gate_ns = redlock__add(now_ns, engine->connect_timeout_ns);
    redlock__lease_start_release(lease);
    redlock__engine_work_on(engine, lease);
    redlock__engine_run(engine, now_ns);
    return REDLOCK_OK;
}

void redlock__engine_stop(struct redlock__engine *engine, struct redlock__lease *lease, int reason,
                          int64_t now_ns)
{
    redlock__engine_handle_deadline(engine, now_ns);
    redlock__lease_stop(lease, reason);
    redlock__engine_work_on(engine, lease);
    redlock__engine_run(engine, now_ns);
}

bool redlock__engine_detach(struct redlock__engine *engine, struct redlock__lease *lease,
                            int64_t now_ns)
{
    redlock__lease_start_detach(lease); /* First, so that an overdue renewal does not start. */
    redlock__engine_handle_deadline(engine, now_ns);
    redlock__engine_work_on(engine, lease);
    redlock__engine_run(engine, now_ns);
    return !redlock__engine_handing_on(lease);
}

/* Out of the engine's timers, and out of the work and event lists, which are short. */
static void unlink_lease(struct redlock__engine *engine, struct redlock__lease *lease)
{
    struct redlock__lease **link, *last = NULL;

    for (link = &engine->work_head; lease->in_work && *link != lease; link = &(*link)->next_work)
        last = *link;
    if (lease->in_work) {
        *link = lease->next_work;
        if (engine->work_tail == lease)
            engine->work_tail = last;
    }
    last = NULL;
    for (link = &engine->events_head; lease->in_events && *link != lease;
         link = &(*link)->next_event)
        last = *link;
    if (lease->in_events) {
        *link = lease->next_event;
        if (engine->events_tail == lease)
            engine->events_tail = last;
    }
    redlock__timers_stop(&engine->lease_timers, &lease->timer);
    redlock__timers_stop(&engine->paced, &lease->pace);
    engine->renewing -= lease->counted_state == REDLOCK__LEASE_RENEWING;
    engine->rounds -= redlock__lease_in_round(lease->counted_state);
    engine->lease_count--;
    assert(engine->lease_count > 0 || engine->rounds == 0);
}

void redlock__engine_forget(struct redlock__engine *engine, struct redlock__lease *lease,
                            bool leave_keys, int64_t now_ns)
{
    struct redlock__grant *grant;

    redlock__engine_handle_deadline(engine, now_ns);
    if (!leave_keys && lease->op != REDLOCK__OP_NONE)
        redlock__engine_stop(engine, lease, REDLOCK_CANCELLED, now_ns);
    grant = lease->grant;
    if (grant != NULL) {
        grant->lease = NULL;
        if (!leave_keys && !grant->abandoned) {
            redlock__engine_abandon(engine, grant);
            redlock__serve_removals(engine, grant, now_ns);
        }
        redlock__grant_free_if_done(engine, grant);
    }
    lease->grant = NULL;
    redlock__queue_leave(lease);
    redlock__queue_yield(lease, now_ns);
    redlock__engine_work_on(engine, redlock__queue_head(lease->name));
    unlink_lease(engine, lease);
    if (redlock__wake_concerned(lease->name))
        redlock__wake_settle(engine, lease->name, now_ns);
    redlock__name_unref(&engine->names, lease->name);
    redlock__lease_free(lease);
    redlock__pace_next(engine, now_ns);
    redlock__engine_run(engine, now_ns);
}

/* ---- events, logs, counters --------------------------------------------- */

redlock_event redlock__engine_pull_event(struct redlock__engine *engine,
                                         struct redlock__lease **which)
{
    static const redlock_event events[] = {REDLOCK_EVENT_SHORTENED, REDLOCK_EVENT_RENEWAL_FAILING,
                                           REDLOCK_EVENT_RENEWED, REDLOCK_EVENT_LOST,
                                           REDLOCK_EVENT_DONE};
    struct redlock__lease *lease;

    while ((lease = engine->events_head) != NULL) {
        if (lease->events != 0) {
            uint32_t first = redlock__first(lease->events);

            lease->events &= lease->events - 1;
            *which = lease;
            return events[first];
        }
        engine->events_head = lease->next_event;
        lease->in_events = false;
    }
    return REDLOCK_EVENT_NONE;
}

bool redlock__engine_pull_log(struct redlock__engine *engine, int *level,
                              char line[REDLOCK__LOG_LEN])
{
    const struct redlock__log_line *first = &engine->log[engine->log_first];

    if (engine->log_count == 0)
        return false;
    *level = first->level;
    memcpy(line, first->text, sizeof first->text);
    engine->log_first = (engine->log_first + 1) % REDLOCK__LOG_LINES;
    engine->log_count--;
    return true;
}

void redlock__engine_stats(const struct redlock__engine *engine, redlock_stats *stats)
{
    const struct redlock__grant *grant;
    size_t size = stats->size;

    *stats = engine->stats;
    stats->size = size;
    stats->leases = engine->lease_count;
    for (uint32_t k = 0; (grant = redlock__engine_remains(engine, k)) != NULL; k++)
        stats->cleanups += grant->owed != 0;
    for (uint32_t i = 0; i < engine->n; i++) {
        stats->connects += redlock__node_connects(engine->nodes[i]);
        stats->disconnects += redlock__node_disconnects(engine->nodes[i]);
    }
}

uint32_t redlock__engine_quorum(const struct redlock__engine *engine)
{
    return engine->fleet.quorum;
}

/* ---- inspections -------------------------------------------------------- */

int redlock__engine_inspect(struct redlock__engine *engine, const void *key, size_t key_len,
                            int64_t now_ns, struct redlock__inspection **created)
{
    struct redlock__inspection *inspection;

    redlock__engine_handle_deadline(engine, now_ns);
    inspection = calloc(1, sizeof *inspection + engine->n * sizeof inspection->nodes[0]);
    if (inspection == NULL)
        return REDLOCK_ERR_MEMORY;
    inspection->name = redlock__name_ref(&engine->names, key, key_len);
    if (inspection->name == NULL) {
        free(inspection);
        return REDLOCK_ERR_MEMORY;
    }
    redlock__engine_want(engine, engine->every, now_ns);
    inspection->n = engine->n;
    inspection->gate_ns =
        redlock__min(redlock__engine_node_deadline(engine, engine->fleet.max_ttl_ms, now_ns),
                     redlock__add(now_ns, engine->connect_timeout_ns));
    inspection->next = engine->inspections;
    engine->inspections = inspection;
    redlock__engine_start_inspection(engine, inspection, now_ns);
    redlock__engine_run(engine, now_ns);
    *created = inspection;
    return REDLOCK_OK;
}

void redlock__engine_forget_inspection(struct redlock__engine *engine,
                                       struct redlock__inspection *inspection)
{
    inspection->forgotten = true;
    redlock__engine_free_inspection_if_done(engine, inspection);
}

int redlock__engine_verify(const struct redlock__engine *engine, const struct redlock__lease *lease,
                           struct redlock__inspection *inspection)
{
    uint32_t counted = lease->counted & ~lease->grant->distrusted;

    if (lease->adopted)
        counted &= ~redlock__find_restarted_nodes(engine, lease);
    return redlock__inspection_verify(inspection, redlock__grant_token(lease->grant).hex, counted,
                                      engine->fleet.quorum);
}

/* ---- readiness ---------------------------------------------------------- */

int redlock__engine_poll_ready(struct redlock__engine *engine, int64_t until_ns, int64_t now_ns)
{
    if (engine->misfit && !engine->began)
        return REDLOCK_ERR_MISCONFIGURED;
    if (redlock__count(redlock__engine_counting(engine)) >= engine->fleet.quorum)
        return REDLOCK_OK;
    if (now_ns >= until_ns)
        return REDLOCK_TIMED_OUT;
    redlock__engine_touch(engine, until_ns);
    return REDLOCK_PENDING;
}

redlock_node_result redlock__engine_readiness(const struct redlock__engine *engine, uint32_t i)
{
    redlock_node_result result = {.vote = REDLOCK_VOTE_NONE, .elapsed_us = -1};
    const char *reason = "";

    if ((redlock__engine_ready(engine) >> i & 1) == 0) {
        result.vote = REDLOCK_VOTE_DOWN;
        reason = redlock__engine_absence(engine->nodes[i]);
    } else if ((engine->counting >> i & 1) == 0) {
        result.vote = REDLOCK_VOTE_INELIGIBLE;
        reason = engine->standings[i].text;
    }
    (void)snprintf(result.text, sizeof result.text, "%s", reason);
    return result;
}
