#include "engine/claim_table.h"

#include <stdlib.h>
#include <string.h>

#include "lock/key_table.h"
#include "util/arith.h"

void redlock__claim_table_destroy(struct redlock__claim_table *claims)
{
    while (claims->list != NULL) {
        struct redlock__claim *grant = claims->list;

        claims->list = grant->next;
        free(grant);
    }
    redlock__timers_destroy(&claims->timers);
}

/* A copy of the whole process, from a snapshot of its machine, goes on with the same entropy; not
 * at the same nanosecond. */
static void make_token(struct redlock__claim_table *claims, struct redlock__claim *grant,
                       int64_t now_ns)
{
    uint64_t part;

    claims->entropy(claims->entropy_context, grant->token, sizeof grant->token);
    memcpy(&part, grant->token, sizeof part);
    part ^= (uint64_t)now_ns;
    memcpy(grant->token, &part, sizeof part);
}

struct redlock__claim *redlock__claim_table_add(struct redlock__claim_table *claims,
                                                struct redlock__lease *lease, const char *value,
                                                int64_t now_ns)
{
    struct redlock__claim *grant = NULL;

    if (redlock__timers_reserve(&claims->timers, claims->count + 1))
        grant = calloc(1, sizeof *grant);
    if (grant == NULL)
        return NULL;
    if (value != NULL)
        redlock__claim_take_token(grant, value);
    else
        make_token(claims, grant, now_ns);
    grant->name = lease->name;
    grant->name->refs++;
    grant->lease = lease;
    grant->next = claims->list;
    if (grant->next != NULL)
        grant->next->prev = grant;
    claims->list = grant;
    claims->count++;
    return grant;
}

void redlock__claim_table_free_if_done(struct redlock__claim_table *claims,
                                       struct redlock__claim *grant)
{
    if (grant->requests > 0 || !redlock__claim_done(grant))
        return;
    if (grant->prev != NULL)
        grant->prev->next = grant->next;
    else
        claims->list = grant->next;
    if (grant->next != NULL)
        grant->next->prev = grant->prev;
    claims->count--;
    redlock__timers_stop(&claims->timers, &grant->timer);
    redlock__key_unref(&claims->leases->names, grant->name);
    free(grant);
}

/* Of the grants of which something is left to remove. */
struct redlock__claim *redlock__claim_table_releasing_at(const struct redlock__claim_table *claims,
                                                         uint32_t i)
{
    return (struct redlock__claim *)redlock__timers_at(&claims->timers, i);
}

/* What should be on its way and isn't, since there was no memory, is tried again. */
void redlock__claim_table_arm_timer(struct redlock__claim_table *claims,
                                    struct redlock__claim *grant, int64_t now_ns)
{
    int64_t due_ns;

    if (!grant->abandoned || grant->owed == 0) {
        redlock__timers_stop(&claims->timers, &grant->timer);
        return;
    }
    due_ns = redlock__claim_next_deadline(grant);
    if ((redlock__claim_to_remove(grant, now_ns) & redlock__conn_set_ready(claims->conns)) != 0)
        due_ns = redlock__min(
            due_ns, redlock__conn_set_node_deadline(claims->conns, grant->ttl_ms, now_ns));
    redlock__timers_set(&claims->timers, &grant->timer, due_ns);
}

/* Start removing a grant's keys. Another process may have extended an exported lock. */
void redlock__claim_table_abandon(struct redlock__claim_table *claims, struct redlock__claim *grant)
{
    int64_t cleanup_ms = redlock__membership_cleanup_ms(&claims->monitor->fleet);

    if (grant->shared)
        grant->ttl_ms = redlock__max(grant->ttl_ms, cleanup_ms);
    redlock__claim_abandon(grant, cleanup_ms);
}

/* round_no 0: of no round. */
uint32_t redlock__claim_table_send_release(struct redlock__claim_table *claims,
                                           struct redlock__claim *grant, uint32_t round_no,
                                           uint32_t nodes, int64_t now_ns)
{
    uint32_t woken, sent;

    if (nodes == 0)
        return 0;
    woken = redlock__waiter_removing(claims->waiter, grant, nodes, round_no != 0, now_ns);
    sent = redlock__sender_send(claims->sender, grant, REDLOCK__CMD_RELEASE, round_no, nodes, 0,
                                now_ns);
    if (woken < claims->conns->n && (sent >> woken & 1) != 0)
        redlock__waiter_push(claims->waiter, grant->name, woken, now_ns);
    return sent;
}

void redlock__claim_table_send_due_releases(struct redlock__claim_table *claims,
                                            struct redlock__claim *grant, int64_t now_ns)
{
    uint32_t nodes =
        redlock__claim_to_remove(grant, now_ns) & redlock__throttle_removals(claims->throttle);

    (void)redlock__claim_table_send_release(claims, grant, 0, nodes, now_ns);
    redlock__claim_table_arm_timer(claims, grant, now_ns);
}

void redlock__claim_table_handle_deadline(struct redlock__claim_table *claims, int64_t now_ns)
{
    struct redlock__timer *timer;

    while ((timer = redlock__timers_take(&claims->timers, now_ns)) != NULL) {
        struct redlock__claim *grant = (struct redlock__claim *)timer;

        redlock__claim_handle_deadline(grant, now_ns);
        if (grant->abandoned)
            redlock__claim_table_send_due_releases(claims, grant, now_ns);
        redlock__claim_table_free_if_done(claims, grant);
    }
}

void redlock__claim_table_retry_releases(struct redlock__claim_table *claims, int64_t now_ns)
{
    redlock__timers_hasten(&claims->timers, now_ns);
    redlock__claim_table_handle_deadline(claims, now_ns);
}

/* Primaries that were not reached yet and are owed a removal. */
uint32_t redlock__claim_table_unreleased_nodes(const struct redlock__claim_table *claims)
{
    const struct redlock__claim *grant;
    uint32_t owed = 0;

    for (uint32_t k = 0; (grant = redlock__claim_table_releasing_at(claims, k)) != NULL; k++)
        owed |= grant->owed & ~grant->again;
    return owed;
}

static void removal_news(struct redlock__claim_table *claims, struct redlock__claim *grant,
                         uint32_t nodes, const struct redlock__conn_event *event, int64_t now_ns)
{
    bool passes =
        event->answer.vote == REDLOCK_VOTE_ERROR && redlock__error_is_transient(event->answer.text);

    if (redlock__claim_removed(grant, nodes, event->answer.vote, passes) != 0)
        grant->again_ns = redlock__conn_set_node_deadline(claims->conns, grant->ttl_ms, now_ns);
    if (grant->asked_at != 0)
        redlock__waiter_released(claims->waiter, grant, nodes, event->answer.waits, now_ns);
}

static void grant_answer(struct redlock__claim_table *claims, struct redlock__claim *grant,
                         uint32_t nodes, const struct redlock__conn_event *event, int64_t now_ns)
{
    redlock_vote vote = event->answer.vote;

    switch (event->tag.command) {
    case REDLOCK__CMD_GRANT:
        redlock__sender_record_fence(grant, &event->answer);
        if (event->answer.value == REDLOCK__GRANT_FORGOT)
            redlock__monitor_doubt(claims->monitor, redlock__first(nodes), now_ns);
        redlock__claim_set_answer(grant, nodes, vote);
        break;
    case REDLOCK__CMD_SET:
        redlock__claim_set_answer(grant, nodes, vote);
        break;
    case REDLOCK__CMD_SETTLE:
        redlock__claim_settle_answer(grant, nodes, vote);
        break;
    case REDLOCK__CMD_EXTEND:
        redlock__claim_extend_answer(grant, nodes, vote);
        break;
    default:
        removal_news(claims, grant, nodes, event, now_ns);
        break;
    }
    /* Of an answer that removed it there and is not the last, the timer needs not know. */
    if (grant->abandoned && (grant->owed == 0 || grant->again != 0))
        redlock__claim_table_arm_timer(claims, grant, now_ns);
}

static void grant_news(struct redlock__claim_table *claims, struct redlock__claim *grant,
                       uint32_t nodes, const struct redlock__conn_event *event, int64_t now_ns)
{
    bool set = event->tag.command == REDLOCK__CMD_SET || event->tag.command == REDLOCK__CMD_GRANT;

    switch (event->result) {
    case REDLOCK__RESULT_REPLY:
    case REDLOCK__RESULT_LATE:
        grant_answer(claims, grant, nodes, event, now_ns);
        break;
    case REDLOCK__RESULT_DROPPED:
        redlock__claim_dropped(grant, redlock__first(nodes), set, event->written);
        break;
    case REDLOCK__RESULT_TIMEOUT:
        break;
    }
}

/* Pass a reply to a lease. Reject the grant of a node that lost its vote after the request was
 * sent, which usually happens because of the sample queued just before it. */
static void report_vote(const struct redlock__claim_table *claims, struct redlock__lease *lease,
                        struct redlock__lease_vote news, int64_t now_ns)
{
    bool granted = news.vote == REDLOCK_VOTE_OURS &&
                   (news.command == REDLOCK__CMD_SET || news.command == REDLOCK__CMD_GRANT);

    /* The same sample may have revealed that the maximum TTL was lowered. */
    if (granted && lease->op == REDLOCK__OP_ACQUIRE &&
        lease->ttl_ms > claims->monitor->fleet.max_ttl_ms) {
        redlock__lease_stop(lease, REDLOCK_ERR_TTL);
        return;
    }
    if (granted && (news.nodes & claims->monitor->counting) == 0) {
        news.vote = REDLOCK_VOTE_INELIGIBLE;
        news.text = claims->monitor->standings[redlock__first(news.nodes)].text;
    }
    redlock__lease_answer(lease, &news, now_ns);
}

void redlock__claim_table_handle_event(struct redlock__claim_table *claims, uint32_t node,
                                       const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__claim *grant = event->tag.owner;
    struct redlock__lease *lease = grant->lease;
    uint32_t nodes = UINT32_C(1) << node;
    bool told = event->result == REDLOCK__RESULT_DROPPED && event->timed_out;

    if (event->result != REDLOCK__RESULT_TIMEOUT)
        grant->requests--;
    if (event->tag.command == REDLOCK__CMD_HINT) {
        redlock__monitor_check_foreign_ttl(claims->monitor, node, &event->answer);
        redlock__waiter_handle_ttl_hint(claims->waiter, grant, &event->answer, now_ns);
    } else {
        grant_news(claims, grant, nodes, event, now_ns);
        if (lease != NULL && !told) {
            struct redlock__lease_vote news = {.nodes = nodes,
                                               .command = event->tag.command,
                                               .round_no = event->tag.round,
                                               .vote = event->answer.vote,
                                               .number = event->answer.value,
                                               .text = event->answer.text,
                                               .random = &claims->leases->random};
            report_vote(claims, lease, news, now_ns);
            redlock__lease_table_schedule(claims->leases, lease);
        }
    }
    redlock__claim_table_free_if_done(claims, grant);
}
