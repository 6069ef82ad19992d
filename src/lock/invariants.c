/*
 * Assertions about the state of a lock. None depends on the time, or on what a server has sent.
 */
#include "lock/invariants.h"

#ifdef REDLOCK__CHECK_INVARIANTS

#undef NDEBUG
#include <assert.h>

#include "util/arith.h"

#define IMPLIES(premise, conclusion) (!(premise) || (conclusion))

/* Return true if every node of `part` is in `whole`. */
static bool is_subset(uint32_t part, uint32_t whole)
{
    return (part & ~whole) == 0;
}

/* Return how many counted nodes keep the key until the lease's deadline. */
static uint32_t count_nodes_until_deadline(const struct redlock__lease *lease)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < lease->node_count; i++)
        count +=
            redlock__has_node(lease->counted, i) && lease->nodes[i].expiry_ns >= lease->deadline_ns;
    return count;
}

void redlock__lease_check(const struct redlock__lease *lease, const struct redlock__timers *timers)
{
    const struct redlock__claim *claim = lease->claim;
    bool waiting = lease->state == REDLOCK__LEASE_WAITING && lease->op == REDLOCK__OP_ACQUIRE;
    bool acquiring = lease->state == REDLOCK__LEASE_ACQUIRING;
    bool releasing = lease->state == REDLOCK__LEASE_RELEASING;
    bool in_use = redlock__lease_has_counted_set(lease);
    bool held = redlock__lease_has_deadline(lease);

    /* The operation matches the state, and has no result until it ends. */
    assert((lease->op == REDLOCK__OP_ACQUIRE) == (waiting || acquiring));
    assert(IMPLIES(lease->op == REDLOCK__OP_EXTEND, in_use));
    assert(IMPLIES(releasing, lease->op == REDLOCK__OP_RELEASE));
    assert((lease->op != REDLOCK__OP_NONE) == (lease->result == REDLOCK_PENDING));
    assert(IMPLIES(acquiring || (in_use && lease->state == REDLOCK__LEASE_RENEWING),
                   lease->round.verdict == REDLOCK__ROUND_OPEN));

    /* Every attempt has a new claim, whose keys are not released while the lease relies on them. */
    assert(IMPLIES(waiting, claim == NULL));
    assert(IMPLIES(acquiring || in_use, claim != NULL && !claim->abandoned));
    assert(IMPLIES(releasing, claim != NULL && claim->abandoned));
    assert(claim == NULL || (claim->lease == lease && claim->key == lease->key));

    /* The counted set has only nodes that were sent the key, and whose replies can be trusted. */
    assert((lease->counted & lease->awaited) == 0);
    assert(IMPLIES(in_use, is_subset(lease->counted, claim->written)));
    assert(IMPLIES(in_use && !lease->ticket.imported, (lease->counted & claim->distrusted) == 0));

    /* A lock is held only while a quorum stores it (Redlock steps 3 and 4). */
    assert(held == (lease->deadline_ns != 0));
    assert(IMPLIES(held, count_nodes_until_deadline(lease) >= lease->quorum));
    assert(lease->deadline_ns <= lease->hold_limit_ns);
    assert(IMPLIES(held, lease->deadline_ns <= lease->promised_ns));
    assert(IMPLIES(held && lease->fencing.enabled, lease->fencing.token > 0));
    assert(
        IMPLIES(held && !lease->ticket.imported, redlock__claim_allows_ttl(claim, lease->ttl_ms)));

    /* A loss is final, and has a cause. */
    assert(IMPLIES(in_use, lease->loss == REDLOCK__LOSS_NONE));
    assert(IMPLIES(lease->state == REDLOCK__LEASE_LOST, lease->loss != REDLOCK__LOSS_NONE));

    /* No expiry or renewal is forgotten. */
    assert(redlock__timers_deadline(timers, &lease->timer) <= redlock__lease_next_deadline(lease));
    assert(IMPLIES(lease->state == REDLOCK__LEASE_HELD && redlock__lease_can_restore(lease),
                   lease->renewal.due_ns != REDLOCK__NEVER ||
                       (lease->wants & REDLOCK__WANT_EXTEND) != 0));

    /* A lease waits in its key's queue, and then owns the key among this client's leases. */
    assert(waiting == redlock__is_linked(&lease->queue_link));
    assert(IMPLIES(waiting, lease->key == redlock__queue_key(lease)));
    assert(IMPLIES(claim != NULL, lease->key->kind == REDLOCK__KEY_LOCK));
    assert(IMPLIES(lease->attempt.permit != 0, acquiring));
    assert(IMPLIES(acquiring || (held && !lease->ticket.imported), lease->key->owner == lease));
}

void redlock__claim_check(const struct redlock__claim *claim, const struct redlock__timers *timers)
{
    assert(claim->lease == NULL || claim->lease->claim == claim);
    assert(!redlock__claim_is_done(claim)); /* It would have been freed. */

    /* Every node that may have the key will be sent a release (Redlock step 5). */
    assert(is_subset(claim->set_pending | claim->confirmed | claim->unreleased, claim->written));
    assert(IMPLIES(!claim->abandoned, (claim->unreleased | claim->in_flight | claim->retry) == 0));
    assert(IMPLIES(claim->in_flight != 0, claim->requests > 0));
    assert(IMPLIES(claim->unreleased != 0,
                   redlock__timers_deadline(timers, &claim->timer) <= claim->expired_ns));

    /* No request asks for more than the pinned TTL. An importer does not know the longest TTL. */
    assert(IMPLIES(claim->imported_value == NULL, redlock__claim_allows_ttl(claim, claim->ttl_ms)));
    assert(IMPLIES(claim->hold_until_ns != 0, claim->was_held));
}

void redlock__key_check(const struct redlock__key *key)
{
    const struct redlock__lease *owner = key->owner, *head = redlock__queue_head(key);

    assert(key->refs > 0 && key->refs >= (uint32_t)(owner != NULL) + (head != NULL));
    assert(IMPLIES(key->kind != REDLOCK__KEY_LOCK, owner == NULL));
    assert(head == NULL || (head->key == key && head->state == REDLOCK__LEASE_WAITING));
    assert(owner == NULL || (owner->key == key && !owner->ticket.imported));
    assert(owner == NULL || owner->state == REDLOCK__LEASE_ACQUIRING ||
           owner->state == REDLOCK__LEASE_HELD || owner->state == REDLOCK__LEASE_RENEWING);
}

#endif
