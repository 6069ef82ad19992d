/*
 * Storage, work list, event list and statistics for the leases of a client.
 */
#include "lock/lease_table.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "proto/permits.h"
#include "util/arith.h"

void redlock__lease_table_destroy(struct redlock__lease_table *leases)
{
    struct redlock__lease *lease;

    for (uint32_t i = 0; (lease = redlock__lease_table_at(leases, i)) != NULL; i++)
        redlock__lease_free(lease);
    redlock__key_table_destroy(&leases->keys);
    redlock__timers_destroy(&leases->timers);
}

int redlock__lease_table_add(struct redlock__lease_table *leases, const void *key, size_t key_len,
                             const struct redlock__lease_config *config,
                             struct redlock__lease **created)
{
    enum redlock__key_kind kind = REDLOCK__KEY_LOCK;
    struct redlock__lease *lease;

    if (leases->count >= leases->max_locks)
        return REDLOCK_ERR_LIMIT;
    if (!redlock__timers_reserve(&leases->timers, leases->count + 1))
        return REDLOCK_ERR_MEMORY;
    lease = redlock__lease_new(leases->node_count, leases->quorum, config, leases->node_ppm);
    if (lease == NULL)
        return REDLOCK_ERR_MEMORY;
    if (config->permits != 0)
        kind = config->wait_ms != 0 ? REDLOCK__KEY_SEMAPHORE : REDLOCK__KEY_SEARCH;
    lease->key = redlock__key_ref(&leases->keys, kind, key, key_len);
    if (lease->key == NULL) {
        redlock__lease_free(lease);
        return REDLOCK_ERR_MEMORY;
    }
    if (config->permits != 0) {
        lease->semaphore = lease->key;
        redlock__key_retain(lease->semaphore, 1);
    }
    redlock__lease_table_set_timer(leases, lease, REDLOCK__NEVER);
    leases->count++;
    *created = lease;
    return REDLOCK_OK;
}

bool redlock__lease_table_select_permit(struct redlock__lease_table *leases,
                                        struct redlock__lease *lease, uint32_t number)
{
    char name[REDLOCK__PERMIT_KEY_LEN];
    size_t len = redlock__permit_key(name, lease->semaphore->bytes, lease->semaphore->len, number);
    struct redlock__key *key = redlock__key_ref(&leases->keys, REDLOCK__KEY_LOCK, name, len);

    assert(lease->key == lease->semaphore && lease->claim == NULL);
    if (key == NULL)
        return false;
    redlock__key_unref(&leases->keys, lease->key);
    lease->key = key;
    return true;
}

void redlock__lease_table_deselect_permit(struct redlock__lease_table *leases,
                                          struct redlock__lease *lease)
{
    if (lease->key == redlock__queue_key(lease))
        return;
    assert(lease->claim == NULL);
    redlock__queue_leave(lease);
    redlock__lease_table_schedule(leases, redlock__queue_head(lease->key));
    redlock__key_unref(&leases->keys, lease->key);
    lease->key = lease->semaphore;
    redlock__key_retain(lease->key, 1);
}

void redlock__lease_table_remove(struct redlock__lease_table *leases, struct redlock__lease *lease)
{
    redlock__list_remove(&leases->work, &lease->work_link);
    redlock__list_remove(&leases->events, &lease->event_link);
    redlock__timers_stop(&leases->timers, &lease->timer);
    leases->renewing -= lease->last_state == REDLOCK__LEASE_RENEWING;
    leases->count--;
    redlock__key_unref(&leases->keys, lease->key);
    if (lease->semaphore != NULL)
        redlock__key_unref(&leases->keys, lease->semaphore);
    redlock__lease_free(lease);
}

struct redlock__lease *redlock__lease_table_at(const struct redlock__lease_table *leases,
                                               uint32_t index)
{
    return (struct redlock__lease *)redlock__timers_at(&leases->timers, index);
}

void redlock__lease_table_set_timer(struct redlock__lease_table *leases,
                                    struct redlock__lease *lease, int64_t due_ns)
{
    redlock__timers_set(&leases->timers, &lease->timer, due_ns);
}

void redlock__lease_table_schedule(struct redlock__lease_table *leases,
                                   struct redlock__lease *lease)
{
    if (lease != NULL)
        redlock__list_append(&leases->work, &lease->work_link);
}

void redlock__lease_table_schedule_first(struct redlock__lease_table *leases,
                                         struct redlock__lease *lease)
{
    if (lease == NULL)
        return;
    redlock__list_remove(&leases->work, &lease->work_link);
    redlock__list_prepend(&leases->work, &lease->work_link);
}

struct redlock__lease *redlock__lease_table_next_runnable(struct redlock__lease_table *leases)
{
    return REDLOCK__CONTAINER(redlock__list_pop(&leases->work), struct redlock__lease, work_link);
}

void redlock__lease_table_schedule_waiting(struct redlock__lease_table *leases)
{
    struct redlock__lease *lease;

    for (uint32_t i = 0; (lease = redlock__lease_table_at(leases, i)) != NULL; i++)
        if (lease->state == REDLOCK__LEASE_WAITING || lease->wants != 0)
            redlock__lease_table_schedule(leases, lease);
}

void redlock__lease_table_recheck_at(struct redlock__lease_table *leases, int64_t time_ns)
{
    leases->recheck_ns = redlock__min(leases->recheck_ns, time_ns);
}

void redlock__lease_table_post_events(struct redlock__lease_table *leases,
                                      struct redlock__lease *lease)
{
    if (lease->events != 0)
        redlock__list_append(&leases->events, &lease->event_link);
}

redlock_event redlock__lease_table_pull_event(struct redlock__lease_table *leases,
                                              struct redlock__lease **source)
{
    struct redlock__lease *lease;

    while ((lease = REDLOCK__CONTAINER(leases->events.first, struct redlock__lease, event_link)) !=
           NULL) {
        if (lease->events != 0) {
            *source = lease;
            return redlock__lease_take_event(lease);
        }
        redlock__list_remove(&leases->events, &lease->event_link);
    }
    return REDLOCK_EVENT_NONE;
}

/* Add a failed attempt to the `busy` or `no_quorum` statistic, according to its verdict. */
static void count_failed_attempt(struct redlock__lease_table *leases,
                                 const struct redlock__lease *lease)
{
    if (lease->round.verdict == REDLOCK__ROUND_BUSY)
        leases->stats.busy++;
    else if (lease->round.verdict == REDLOCK__ROUND_NO_QUORUM)
        leases->stats.no_quorum++;
}

/* Log the verdict of the round that has just ended, and the votes in the order of the nodes. */
static void trace_round(struct redlock__log *log, const struct redlock__lease *lease,
                        const char *name)
{
    static const char *const verdicts[] = {[REDLOCK__ROUND_OPEN] = "was interrupted",
                                           [REDLOCK__ROUND_WON] = "succeeded",
                                           [REDLOCK__ROUND_BUSY] = "was refused",
                                           [REDLOCK__ROUND_NO_QUORUM] = "had no quorum"};
    char key[REDLOCK_TEXT_LEN], text[REDLOCK__LOG_LEN];
    size_t used = (size_t)snprintf(text, sizeof text, "%s round %" PRIu32 " %s", name,
                                   lease->round_no, verdicts[lease->round.verdict]);

    for (uint32_t i = 0; i < lease->node_count && used < sizeof text; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, "%s %s", i == 0 ? ":" : ",",
                                 redlock_vote_name(lease->nodes[i].vote));
    redlock__copy_printable(key, sizeof key, lease->key->bytes, lease->key->len);
    redlock__log_write(log, REDLOCK_LOG_DEBUG, key, text);
}

void redlock__lease_table_update_counters(struct redlock__lease_table *leases,
                                          struct redlock__lease *lease)
{
    enum redlock__lease_state old_state = lease->last_state, new_state = lease->state;
    static const char *const rounds[REDLOCK__LEASE_ENDED + 1] = {
        [REDLOCK__LEASE_ACQUIRING] = "acquire",
        [REDLOCK__LEASE_RENEWING] = "extend",
        [REDLOCK__LEASE_RELEASING] = "release"};

    if (old_state == new_state)
        return;
    if (leases->log != NULL && redlock__log_wants(leases->log, REDLOCK_LOG_DEBUG) &&
        rounds[old_state] != NULL)
        trace_round(leases->log, lease, rounds[old_state]);
    lease->last_state = new_state;
    if (old_state == REDLOCK__LEASE_ACQUIRING && new_state == REDLOCK__LEASE_HELD) {
        leases->stats.acquired++;
    } else if (old_state == REDLOCK__LEASE_ACQUIRING) {
        count_failed_attempt(leases, lease);
    } else if (old_state == REDLOCK__LEASE_RENEWING) {
        assert(leases->renewing > 0);
        leases->renewing--;
        if (lease->round.verdict == REDLOCK__ROUND_WON && new_state == REDLOCK__LEASE_HELD)
            leases->stats.extended++;
        else
            leases->stats.extend_failed++;
    }
    if (new_state == REDLOCK__LEASE_RENEWING)
        leases->renewing++;
    else if (new_state == REDLOCK__LEASE_LOST)
        leases->stats.lost++;
    else if (new_state == REDLOCK__LEASE_RELEASING)
        leases->stats.released++;
}

void redlock__lease_table_update_times(struct redlock__lease_table *leases,
                                       struct redlock__lease *lease, bool freed, int64_t now_ns)
{
    bool waiting = !freed && lease->op == REDLOCK__OP_ACQUIRE;
    bool holding = !freed && redlock__lease_has_deadline(lease);
    uint64_t elapsed_us;

    if (waiting == lease->waiting && holding == lease->holding)
        return;
    elapsed_us = (uint64_t)redlock__max(now_ns - lease->timed_since_ns, 0) / 1000;
    if (lease->waiting) {
        leases->stats.waits++;
        leases->stats.wait_us += elapsed_us;
    } else if (lease->holding) {
        leases->stats.holds++;
        leases->stats.hold_us += elapsed_us;
    }
    leases->active -= lease->waiting || lease->holding;
    leases->active += waiting || holding;
    lease->waiting = waiting;
    lease->holding = holding;
    lease->timed_since_ns = now_ns;
}
