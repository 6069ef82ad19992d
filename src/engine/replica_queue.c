/*
 * The queue for the WAIT connections. Extends are sorted when they join it. Acquires stay in order
 * of arrival, and are taken from either end. "Sharing the WAIT connections" in docs/design.md lists
 * the rules.
 */
#include "engine/replica_queue.h"

#include "lock/key_table.h"
#include "lock/validity.h"
#include "util/arith.h"

enum {
    SORTED_EXTENDS = 64, /* limits the search for a place in a long list */
    CHECKED_LEASES = 64, /* limits the check of a long list */
    ONLY_NODE = 0
};

enum list_end {
    FRONT,
    BACK
};

enum redlock__write_kind redlock__write_kind_of(const struct redlock__lease *lease)
{
    /* The application has no provisional lock yet, so renewing one is part of an acquire. */
    if (lease != NULL && ((lease->was_held && !lease->provisional) || lease->ticket.imported))
        return REDLOCK__WRITE_EXTEND;
    return REDLOCK__WRITE_ACQUIRE;
}

static struct redlock__lease *lease_of(struct redlock__link *link)
{
    return REDLOCK__CONTAINER(link, struct redlock__lease, replica_link);
}

static struct redlock__list *list_of(struct redlock__replica_queue *queue,
                                     const struct redlock__lease *lease)
{
    return &queue->lists[redlock__write_kind_of(lease)][lease->replica_shard];
}

/* Return the index of the lists for `host`. */
static uint32_t find_shard(const struct redlock__replica_queue *queue,
                           const struct redlock__host *host)
{
    return redlock__router_find_shard(queue->router, ONLY_NODE, host) % REDLOCK__QUEUE_SHARDS;
}

/* ---- joining and leaving ------------------------------------------------ */

int64_t redlock__replica_queue_deadline(const struct redlock__lease *lease)
{
    bool has_wait = lease->op == REDLOCK__OP_ACQUIRE && !lease->backoff.single_attempt;
    bool is_renewal =
        lease->op == REDLOCK__OP_NONE && redlock__write_kind_of(lease) == REDLOCK__WRITE_EXTEND;

    /* A renewal gives up once, which warns the application. If its retries did too, renewals that
     * are due together would pause together, and their locks would expire while the connections
     * are idle. */
    if (has_wait || (is_renewal && lease->renewal.failing))
        return REDLOCK__NEVER;
    return lease->start_deadline_ns;
}

/* Return true if `lease` may overtake `other` among the extends. Manual ones are not retried, so
 * they go in order, before the renewals. Between two renewals, or if either lock is expiring, the
 * earlier to end wins, because a backlog can outlast a short TTL. */
static bool may_overtake(const struct redlock__lease *lease, const struct redlock__lease *other,
                         int64_t now_ns)
{
    bool any_manual = lease->op == REDLOCK__OP_EXTEND || other->op == REDLOCK__OP_EXTEND;

    if (any_manual && !redlock__lease_is_expiring(lease, now_ns) &&
        !redlock__lease_is_expiring(other, now_ns))
        return other->op != REDLOCK__OP_EXTEND;
    if (!lease->was_held || !other->was_held) /* An imported lock has no end yet. */
        return lease->was_held;
    return redlock__held_until(lease->deadline_ns, lease->min_validity_ms) <
           redlock__held_until(other->deadline_ns, other->min_validity_ms);
}

/* Move a queued extend before the first one that it may overtake, if that is near the front. */
static void advance_extend(struct redlock__list *list, struct redlock__lease *lease, int64_t now_ns)
{
    struct redlock__link *at = list->first;

    for (uint32_t i = 0; i < SORTED_EXTENDS && at != &lease->replica_link; i++) {
        if (may_overtake(lease, lease_of(at), now_ns)) {
            redlock__list_move_before(list, &lease->replica_link, at);
            return;
        }
        at = redlock__list_next(list, at);
    }
}

void redlock__replica_queue_join(struct redlock__replica_queue *queue, struct redlock__lease *lease,
                                 const struct redlock__host *host, int64_t now_ns)
{
    uint32_t shard = find_shard(queue, host);

    if (shard != lease->replica_shard)
        redlock__replica_queue_leave(queue, lease);
    if (shard >= queue->shard_count)
        queue->shard_count = shard + 1;
    lease->replica_shard = shard;
    redlock__list_append(list_of(queue, lease), &lease->replica_link);
    if (redlock__write_kind_of(lease) == REDLOCK__WRITE_EXTEND) {
        advance_extend(list_of(queue, lease), lease, now_ns);
        /* Run it again soon, to advance further and to hasten a reconnect. */
        redlock__lease_table_recheck_at(
            queue->leases, redlock__pool_node_deadline(queue->pool, lease->ttl_ms, now_ns));
    }
    redlock__lease_table_recheck_at(queue->leases, redlock__replica_queue_deadline(lease));
}

void redlock__replica_queue_leave(struct redlock__replica_queue *queue,
                                  struct redlock__lease *lease)
{
    redlock__list_remove(list_of(queue, lease), &lease->replica_link);
}

/* ---- choosing the next lease -------------------------------------------- */

/* Return true if only the lack of a WAIT connection delays the lease's attempt or extend. */
static bool needs_connection(const struct redlock__lease *lease)
{
    return (lease->wants & REDLOCK__WANT_EXTEND) != 0 ||
           (lease->state == REDLOCK__LEASE_WAITING && redlock__queue_head(lease->key) == lease &&
            lease->key->owner == NULL);
}

/* Return true if `aux` leads to the server that has `key`. The list of a lease does not prove
 * that, because hash slots move and shards can share a list. */
static bool serves_key(const struct redlock__replica_queue *queue,
                       const struct redlock__aux_conn *aux, const struct redlock__key *key)
{
    return redlock__router_leads_to(
        aux, redlock__router_find_host(queue->router, ONLY_NODE, key->bytes, key->len));
}

/* Return the lease nearest to `end` that can use `aux`, or any connection if that is NULL. Return
 * NULL if there is none. Leases that no longer need a connection leave the list. */
static struct redlock__lease *find_lease(const struct redlock__replica_queue *queue,
                                         struct redlock__list *list,
                                         const struct redlock__aux_conn *aux, enum list_end end)
{
    struct redlock__link *at = end == FRONT ? list->first : redlock__list_last(list);

    while (at != NULL) {
        struct redlock__lease *lease = lease_of(at);

        at = end == FRONT ? redlock__list_next(list, at) : redlock__list_previous(list, at);
        if (!needs_connection(lease))
            redlock__list_remove(list, &lease->replica_link);
        else if (aux == NULL || serves_key(queue, aux, lease->key))
            return lease;
    }
    return NULL;
}

/* Return true if the lease is an acquire whose wait could end during a round that starts now. */
static bool is_short_of_time(const struct redlock__replica_queue *queue,
                             const struct redlock__lease *lease, int64_t now_ns)
{
    int64_t end_ns = redlock__pool_node_deadline(queue->pool, lease->ttl_ms, now_ns);

    return lease->op == REDLOCK__OP_ACQUIRE &&
           lease->backoff.wait_until_ns < redlock__after_ms(end_ns, queue->replica_timeout_ms);
}

void redlock__replica_queue_schedule_next(struct redlock__replica_queue *queue,
                                          const struct redlock__aux_conn *aux,
                                          enum redlock__write_kind kind, int64_t now_ns)
{
    struct redlock__list *lists = queue->lists[kind];
    uint32_t own = aux != NULL ? find_shard(queue, redlock__conn_host(aux->conn)) : 0;
    struct redlock__lease *lease = find_lease(queue, &lists[own], aux, FRONT);

    /* Under overload, the oldest acquire is always about to time out, so in strict order none
     * would succeed. The newest then goes first. */
    if (lease != NULL && is_short_of_time(queue, lease, now_ns))
        lease = find_lease(queue, &lists[own], aux, BACK);
    /* A lease of another shard may open a connection, or take over this idle one. */
    for (uint32_t i = 0; lease == NULL && i < queue->shard_count; i++)
        lease = find_lease(queue, &lists[(own + i) % queue->shard_count], NULL, FRONT);
    /* A free connection goes to the first lease that runs, and timers may have scheduled others. */
    redlock__lease_table_schedule_first(queue->leases, lease);
}

void redlock__replica_queue_pass(struct redlock__replica_queue *queue, struct redlock__lease *lease)
{
    if (!redlock__is_linked(&lease->replica_link))
        return;
    redlock__replica_queue_leave(queue, lease);
    redlock__lease_table_schedule(queue->leases,
                                  find_lease(queue, list_of(queue, lease), NULL, FRONT));
}

bool redlock__replica_queue_is_empty(const struct redlock__replica_queue *queue)
{
    for (uint32_t i = 0; i < queue->shard_count; i++)
        if (!redlock__list_is_empty(&queue->lists[REDLOCK__WRITE_ACQUIRE][i]) ||
            !redlock__list_is_empty(&queue->lists[REDLOCK__WRITE_EXTEND][i]))
            return false;
    return true;
}

#ifdef REDLOCK__CHECK_INVARIANTS

#undef NDEBUG
#include <assert.h>

void redlock__replica_queue_check(const struct redlock__replica_queue *queue)
{
    for (enum redlock__write_kind kind = 0; kind < REDLOCK__WRITE_KINDS; kind++) {
        for (uint32_t shard = 0; shard < queue->shard_count; shard++) {
            const struct redlock__list *list = &queue->lists[kind][shard];
            struct redlock__link *at = list->first;

            for (uint32_t i = 0; i < CHECKED_LEASES && at != NULL; i++) {
                assert(redlock__write_kind_of(lease_of(at)) == kind);
                assert(lease_of(at)->replica_shard == shard);
                at = redlock__list_next(list, at);
            }
        }
    }
}

#endif
