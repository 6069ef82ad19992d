/*
 * Passes each reply, timeout and dropped request to the owner of the request.
 */
#include <assert.h>

#include "engine_state.h"
#include "pause.h"
#include "validity.h"

/* ---- of grants ----------------------------------------------------------- */

static void removal_news(struct redlock__engine *engine, struct redlock__grant *grant,
                         uint32_t nodes, const struct redlock__node_event *event, int64_t now_ns)
{
    bool passes =
        event->answer.vote == REDLOCK_VOTE_ERROR && redlock__error_is_transient(event->answer.text);

    if (redlock__grant_removed(grant, nodes, event->answer.vote, passes) != 0)
        grant->again_ns = redlock__engine_node_deadline(engine, grant->ttl_ms, now_ns);
    if (grant->asked_at != 0)
        redlock__wake_released(engine, grant, nodes, event->answer.waits, now_ns);
}

static void grant_answer(struct redlock__engine *engine, struct redlock__grant *grant,
                         uint32_t nodes, const struct redlock__node_event *event, int64_t now_ns)
{
    redlock_vote vote = event->answer.vote;

    switch (event->tag.command) {
    case REDLOCK__CMD_GRANT:
        redlock__fenced_answer(grant, &event->answer);
        if (event->answer.value == REDLOCK__GRANT_FORGOT)
            redlock__watch_doubt(engine, redlock__first(nodes), now_ns);
        redlock__grant_set_answer(grant, nodes, vote);
        break;
    case REDLOCK__CMD_SET:
        redlock__grant_set_answer(grant, nodes, vote);
        break;
    case REDLOCK__CMD_SETTLE:
        redlock__grant_settle_answer(grant, nodes, vote);
        break;
    case REDLOCK__CMD_EXTEND:
        redlock__grant_extend_answer(grant, nodes, vote);
        break;
    default:
        removal_news(engine, grant, nodes, event, now_ns);
        break;
    }
    /* Of an answer that removed it there and is not the last, the timer needs not know. */
    if (grant->abandoned && (grant->owed == 0 || grant->again != 0))
        redlock__engine_arm_grant(engine, grant, now_ns);
}

static void grant_news(struct redlock__engine *engine, struct redlock__grant *grant, uint32_t nodes,
                       const struct redlock__node_event *event, int64_t now_ns)
{
    bool set = event->tag.command == REDLOCK__CMD_SET || event->tag.command == REDLOCK__CMD_GRANT;

    switch (event->result) {
    case REDLOCK__RESULT_ANSWER:
    case REDLOCK__RESULT_LATE:
        grant_answer(engine, grant, nodes, event, now_ns);
        break;
    case REDLOCK__RESULT_DROPPED:
        redlock__grant_dropped(grant, redlock__first(nodes), set, event->written);
        break;
    case REDLOCK__RESULT_TIMEOUT:
        break;
    }
}

/* Warn once if another client's lock would outlast a quarantine. */
static void note_longer_ttl(struct redlock__engine *engine, uint32_t node,
                            const struct redlock__answer *answer)
{
    if (answer->vote != REDLOCK_VOTE_OTHER_OWNER || answer->value <= engine->fleet.longest_ttl_ms ||
        engine->longer_told || !engine->fleet.strict)
        return;
    engine->longer_told = true;
    redlock__engine_say(engine, REDLOCK_LOG_WARNING, redlock__node_address(engine->nodes[node]),
                        "somebody's lease is longer than max_ttl: the restart guard does not cover "
                        "it. Use one max_ttl everywhere, see 'redlock init'");
}

static void hint(struct redlock__engine *engine, const struct redlock__grant *grant,
                 const struct redlock__answer *answer, int64_t now_ns)
{
    struct redlock__lease *head = redlock__queue_head(grant->name);

    if (answer->vote == REDLOCK_VOTE_FREE && redlock__wake_trusted(grant->name, now_ns))
        return; /* it is somebody else's turn */
    if (head == NULL ||
        (answer->vote != REDLOCK_VOTE_FREE && answer->vote != REDLOCK_VOTE_OTHER_OWNER))
        return;
    redlock__pause_cut(head, answer->vote == REDLOCK_VOTE_FREE ? 0 : answer->value, &engine->random,
                       now_ns);
    redlock__engine_work_on(engine, head);
}

/* Pass a reply to a lease. Reject the grant of a node that lost its vote after the request was
 * sent, which usually happens because of the sample queued just before it. */
static void report_vote(const struct redlock__engine *engine, struct redlock__lease *lease,
                        struct redlock__lease_news news, int64_t now_ns)
{
    bool granted = news.vote == REDLOCK_VOTE_OURS &&
                   (news.command == REDLOCK__CMD_SET || news.command == REDLOCK__CMD_GRANT);

    /* The same sample may have revealed that the maximum TTL was lowered. */
    if (granted && lease->op == REDLOCK__OP_ACQUIRE && lease->ttl_ms > engine->fleet.max_ttl_ms) {
        redlock__lease_stop(lease, REDLOCK_ERR_TTL);
        return;
    }
    if (granted && (news.nodes & engine->counting) == 0) {
        news.vote = REDLOCK_VOTE_INELIGIBLE;
        news.text = engine->standings[redlock__first(news.nodes)].text;
    }
    redlock__lease_answer(lease, &news, now_ns);
}

void redlock__engine_deliver(struct redlock__engine *engine, uint32_t node,
                             const struct redlock__node_event *event, int64_t now_ns)
{
    struct redlock__grant *grant = event->tag.owner;
    struct redlock__lease *lease = grant->lease;
    uint32_t nodes = UINT32_C(1) << node;
    bool told = event->result == REDLOCK__RESULT_DROPPED && event->timed_out;

    if (event->result != REDLOCK__RESULT_TIMEOUT)
        grant->requests--;
    if (event->tag.command == REDLOCK__CMD_HINT) {
        note_longer_ttl(engine, node, &event->answer);
        hint(engine, grant, &event->answer, now_ns);
    } else {
        grant_news(engine, grant, nodes, event, now_ns);
        if (lease != NULL && !told) {
            struct redlock__lease_news news = {.nodes = nodes,
                                               .command = event->tag.command,
                                               .round_no = event->tag.round,
                                               .vote = event->answer.vote,
                                               .number = event->answer.value,
                                               .text = event->answer.text,
                                               .random = &engine->random};
            report_vote(engine, lease, news, now_ns);
            redlock__engine_work_on(engine, lease);
        }
    }
    redlock__grant_free_if_done(engine, grant);
}

/* ---- inspections --------------------------------------------------------- */

static void deliver_inspection(struct redlock__engine *engine, uint32_t node,
                               const struct redlock__node_event *event, int64_t now_ns)
{
    struct redlock__inspection *inspection = event->tag.owner;

    if (event->result != REDLOCK__RESULT_TIMEOUT)
        inspection->requests--;
    if (event->tag.command == REDLOCK__CMD_PTTL)
        note_longer_ttl(engine, node, &event->answer);
    redlock__inspection_answer(inspection, node, event->tag.command, &event->answer, now_ns);
    redlock__engine_free_inspection_if_done(engine, inspection);
}

/* ---- of nodes ------------------------------------------------------------ */

static void note_pace(struct redlock__engine *engine, uint32_t i, enum redlock__node_result result)
{
    uint32_t bit = UINT32_C(1) << i;

    if (result == REDLOCK__RESULT_TIMEOUT)
        engine->behind |= bit;
    else if (result == REDLOCK__RESULT_ANSWER)
        engine->behind &= ~bit;
}

/* Deliver all events of node i. Returns false if there were none. */
static bool pump(struct redlock__engine *engine, uint32_t i, int64_t now_ns)
{
    struct redlock__node *node = engine->nodes[i];
    struct redlock__node_event event;
    bool news = false;

    engine->news &= ~(UINT32_C(1) << i);
    while (redlock__node_pull(node, now_ns, &event)) {
        news = true;
        engine->owed -= event.result != REDLOCK__RESULT_TIMEOUT;
        note_pace(engine, i, event.result);
        if (event.result == REDLOCK__RESULT_LATE)
            engine->stats.late_replies++;
        if (event.tag.command >= REDLOCK__CMD_INFO_SERVER)
            redlock__watch_news(engine, i, &event, now_ns);
        else if (event.tag.command == REDLOCK__CMD_GET || event.tag.command == REDLOCK__CMD_PTTL)
            deliver_inspection(engine, i, &event, now_ns);
        else if (event.tag.command == REDLOCK__CMD_PUSH || event.tag.command == REDLOCK__CMD_PUSHED)
            redlock__wake_pushed(engine, i, &event, now_ns);
        else if (event.tag.command == REDLOCK__CMD_PROBE)
            redlock__probe_answered(engine, i, &event, now_ns);
        else if (!redlock__native_news(engine, i, &event, now_ns))
            redlock__engine_deliver(engine, i, &event, now_ns);
    }
    if (redlock__node_changes(node) != engine->changes[i]) {
        redlock__engine_phase_changed(engine, i, now_ns);
        news = true;
    }
    return news;
}

bool redlock__news_take(struct redlock__engine *engine, int64_t now_ns)
{
    bool any = false;

    while (engine->news != 0)
        any |= pump(engine, redlock__first(engine->news), now_ns);
    return any;
}
