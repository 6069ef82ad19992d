/*
 * See replicas.h. The vote of a round is held back until WAIT has answered: to the grant the SET is
 * known at once, since it has to be removed; the lease hears of it as an answer of round 0, which
 * is none.
 */
#include "engine/replica_wait.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lock/fanout.h"
#include "lock/key_table.h"
#include "util/arith.h"

enum {
    IDLE_MS = 3000,
    THE_PRIMARY = 0
};

static bool is_ready(const struct redlock__replica_slot *turn)
{
    return turn->side != NULL && redlock__conn_phase(turn->side->node) == REDLOCK__CONN_READY;
}

static struct redlock__replica_slot *free_turn(struct redlock__replica_wait *replicas)
{
    for (uint32_t i = 0; i < REDLOCK__TURNS; i++)
        if (is_ready(&replicas->turns[i]) && !replicas->turns[i].busy)
            return &replicas->turns[i];
    return NULL;
}

static void set_idle(struct redlock__replica_wait *replicas, struct redlock__replica_slot *turn,
                     int64_t now_ns)
{
    turn->busy = false;
    turn->idle_until_ns = redlock__add(now_ns, redlock__ms_to_ns(IDLE_MS));
    redlock__alarm_schedule(replicas->alarm, turn->idle_until_ns);
}

/* One more connection, unless one is on its way; that one doesn't sit out the pauses of
 * reconnecting. */
static void open_turn(struct redlock__replica_wait *replicas, int64_t now_ns)
{
    int64_t wait_ns = redlock__ms_to_ns(replicas->timeout_ms);
    struct redlock__replica_slot *none = NULL;

    for (uint32_t i = 0; i < REDLOCK__TURNS; i++) {
        struct redlock__replica_slot *turn = &replicas->turns[i];

        if (turn->side != NULL && !turn->busy && !is_ready(turn)) {
            redlock__conn_hurry(turn->side->node, now_ns);
            replicas->conns->stirred |= REDLOCK__ALL_DIRTY;
            return;
        }
        if (turn->side == NULL && none == NULL)
            none = turn;
    }
    if (none == NULL)
        return;
    none->side = redlock__conn_set_open_aux(replicas->conns, THE_PRIMARY, true, wait_ns);
    if (none->side != NULL)
        set_idle(replicas, none, now_ns);
}

bool redlock__replica_wait_gate(struct redlock__replica_wait *replicas,
                                struct redlock__lease *lease, int64_t now_ns)
{
    bool patient = lease->op == REDLOCK__OP_ACQUIRE && !lease->once;

    if (replicas->wanted == 0 || redlock__conn_set_ready(replicas->conns) == 0 ||
        free_turn(replicas) != NULL || (!patient && now_ns >= lease->gate_ns)) {
        lease->turn = 0;
        return true;
    }
    open_turn(replicas, now_ns);
    if (lease->turn == 0)
        lease->turn = ++replicas->arrivals != 0 ? replicas->arrivals : ++replicas->arrivals;
    if (!patient)
        redlock__lease_table_recheck_at(replicas->leases, lease->gate_ns);
    return false;
}

static bool is_eligible(const struct redlock__lease *lease, int64_t now_ns)
{
    if (lease->turn == 0)
        return false;
    return (lease->wants & REDLOCK__WANT_EXTEND) != 0 ||
           (lease->state == REDLOCK__LEASE_WAITING && redlock__queue_head(lease->name) == lease &&
            redlock__queue_due(lease->name) <= now_ns);
}

/* A connection is free: whoever has waited longest for one. */
static void call_next(struct redlock__replica_wait *replicas, int64_t now_ns)
{
    struct redlock__lease *first = NULL, *lease;

    for (uint32_t k = 0; (lease = redlock__lease_table_at(replicas->leases, k)) != NULL; k++)
        if (is_eligible(lease, now_ns) &&
            (first == NULL || (int32_t)(lease->turn - first->turn) < 0))
            first = lease;
    redlock__lease_table_schedule(replicas->leases, first);
}

uint32_t redlock__replica_wait_send(struct redlock__replica_wait *replicas,
                                    struct redlock__claim *grant, enum redlock__command command,
                                    uint32_t round_no, int64_t ttl_ms, int64_t now_ns)
{
    struct redlock__replica_slot *turn = free_turn(replicas);
    const struct redlock__key *name = grant->name;
    struct redlock__tag tag = {.owner = grant, .command = command, .round = round_no};
    struct redlock__bytes bytes;
    bool sent;

    if (turn == NULL)
        return 0;
    if (command == REDLOCK__CMD_SET)
        redlock__encode_set(&bytes, name->key, name->len, redlock__claim_token(grant).hex, ttl_ms);
    else
        redlock__encode_extend_writing(&bytes, name->key, name->len,
                                       redlock__claim_token(grant).hex, ttl_ms);
    sent = bytes.len != 0 && redlock__conn_set_request_aux(
                                 replicas->conns, turn->side, &tag, &bytes,
                                 redlock__fanout_deadline(replicas->conns, grant, now_ns), now_ns);
    redlock__bytes_free(&bytes);
    if (!sent)
        return 0;
    turn->busy = true;
    turn->command = command;
    turn->round_no = round_no;
    grant->requests++;
    if (command == REDLOCK__CMD_SET) /* a removal over the other connection may overtake it */
        grant->moved |= UINT32_C(1) << THE_PRIMARY;
    return UINT32_C(1) << THE_PRIMARY;
}

static bool send_wait(struct redlock__replica_wait *replicas, struct redlock__replica_slot *turn,
                      struct redlock__claim *grant, int64_t now_ns)
{
    struct redlock__tag tag = {
        .owner = grant, .command = REDLOCK__CMD_REPLICAS, .round = turn->round_no};
    struct redlock__bytes bytes;
    int64_t until_ns = redlock__add(redlock__fanout_deadline(replicas->conns, grant, now_ns),
                                    redlock__ms_to_ns(replicas->timeout_ms));
    bool sent;

    redlock__encode_wait(&bytes, replicas->wanted, replicas->timeout_ms);
    sent = bytes.len != 0 && redlock__conn_set_request_aux(replicas->conns, turn->side, &tag,
                                                           &bytes, until_ns, now_ns);
    redlock__bytes_free(&bytes);
    grant->requests += sent;
    return sent;
}

/* Of WAIT: the vote that was held back. */
static void judge(struct redlock__replica_wait *replicas, const struct redlock__replica_slot *turn,
                  struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__claim *grant = event->tag.owner;
    struct redlock__reply *answer = &event->answer;
    struct redlock__lease_vote news = {.nodes = UINT32_C(1) << THE_PRIMARY,
                                       .command = turn->command,
                                       .round_no = event->tag.round,
                                       .vote = answer->vote,
                                       .text = answer->text,
                                       .random = &replicas->leases->random};

    if (answer->vote == REDLOCK_VOTE_OURS && answer->value < (int64_t)replicas->wanted) {
        news.vote = REDLOCK_VOTE_ERROR;
        (void)snprintf(answer->text, sizeof answer->text,
                       "%" PRIu32 " replica%s required, %" PRId64 " acknowledged within %" PRId64
                       " ms",
                       replicas->wanted, replicas->wanted == 1 ? "" : "s", answer->value,
                       replicas->timeout_ms);
    }
    redlock__lease_answer(grant->lease, &news, now_ns);
    redlock__lease_table_schedule(replicas->leases, grant->lease);
}

static void wait_news(struct redlock__replica_wait *replicas, struct redlock__replica_slot *turn,
                      struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__claim *grant = event->tag.owner;
    bool told = event->result == REDLOCK__RESULT_LATE || event->timed_out;

    if (event->result != REDLOCK__RESULT_TIMEOUT) {
        grant->requests--;
        set_idle(replicas, turn, now_ns);
    }
    if (grant->lease != NULL && !told)
        judge(replicas, turn, event, now_ns);
    redlock__claim_table_free_if_done(replicas->claims, grant);
}

static void round_news(struct redlock__replica_wait *replicas, struct redlock__replica_slot *turn,
                       struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__claim *grant = event->tag.owner;
    bool answered = event->result == REDLOCK__RESULT_REPLY || event->result == REDLOCK__RESULT_LATE;
    bool ours = answered && event->answer.vote == REDLOCK_VOTE_OURS;

    if (event->result != REDLOCK__RESULT_TIMEOUT)
        set_idle(replicas, turn, now_ns);
    if (ours && grant->lease != NULL && !grant->abandoned &&
        event->result == REDLOCK__RESULT_REPLY) {
        if (send_wait(replicas, turn, grant, now_ns)) {
            turn->busy = true;
            event->tag.round = 0;
        } else { /* nobody can acknowledge it: no lock */
            event->answer.vote = REDLOCK_VOTE_ERROR;
            (void)snprintf(event->answer.text, sizeof event->answer.text, "out of memory");
        }
    }
    grant->requests++; /* until we are through with it */
    redlock__claim_table_handle_event(replicas->claims, THE_PRIMARY, event, now_ns);
    if (ours && grant->abandoned && event->tag.command == REDLOCK__CMD_SET) {
        redlock__claim_landed(grant, THE_PRIMARY);
        redlock__claim_table_send_due_releases(replicas->claims, grant, now_ns);
    }
    grant->requests--;
    redlock__claim_table_free_if_done(replicas->claims, grant);
}

/* The primary's own connection may still lead to a server that has been replaced or restarted
 * since, and the side link to who is there now, or the other way round. Who was greeted last is
 * right; the other connection is made anew. Until then nothing is sent over either. */
static void compare(struct redlock__replica_wait *replicas,
                    const struct redlock__replica_slot *turn, int64_t now_ns)
{
    struct redlock__conn *own = replicas->conns->nodes[THE_PRIMARY], *side = turn->side->node;
    const struct redlock__server_info *first = redlock__conn_server_info(own);
    const struct redlock__server_info *second = redlock__conn_server_info(side);
    bool side_is_newer = first->uptime_read_ns < second->uptime_read_ns;

    if (redlock__conn_set_ready(replicas->conns) == 0 || !is_ready(turn) ||
        strcmp(first->run_id, second->run_id) == 0)
        return;
    redlock__conn_fail(side_is_newer ? own : side,
                       "the server at this address restarted or was replaced", now_ns);
    replicas->conns->news |= UINT32_C(1) << THE_PRIMARY;
    replicas->conns->stirred |= REDLOCK__ALL_DIRTY;
}

static bool pump(struct redlock__replica_wait *replicas, struct redlock__replica_slot *turn,
                 int64_t now_ns)
{
    struct redlock__aux_conn *side = turn->side;
    struct redlock__conn_event event;
    enum redlock__conn_phase phase;
    bool news = false;

    while (redlock__conn_pull(side->node, now_ns, &event)) {
        if (event.tag.command == REDLOCK__CMD_REPLICAS)
            wait_news(replicas, turn, &event, now_ns);
        else
            round_news(replicas, turn, &event, now_ns);
        news = true;
    }
    compare(replicas, turn, now_ns);
    phase = redlock__conn_phase(side->node);
    news = news || phase != side->phase;
    side->phase = phase;
    if (news && !turn->busy && is_ready(turn))
        call_next(replicas, now_ns);
    return news;
}

bool redlock__replica_wait_pump(struct redlock__replica_wait *replicas, int64_t now_ns)
{
    bool news = false;

    for (uint32_t i = 0; i < REDLOCK__TURNS; i++)
        if (replicas->turns[i].side != NULL)
            news |= pump(replicas, &replicas->turns[i], now_ns);
    return news;
}

bool redlock__replica_wait_owed(const struct redlock__replica_wait *replicas)
{
    for (uint32_t i = 0; i < REDLOCK__TURNS; i++)
        if (replicas->turns[i].busy)
            return true;
    return false;
}

void redlock__replica_wait_handle_deadline(struct redlock__replica_wait *replicas, int64_t now_ns)
{
    for (uint32_t i = 0; i < REDLOCK__TURNS; i++) {
        struct redlock__replica_slot *turn = &replicas->turns[i];

        if (turn->side == NULL || turn->busy)
            continue;
        if (now_ns >= turn->idle_until_ns) {
            redlock__conn_set_close_aux(replicas->conns, turn->side, now_ns);
            turn->side = NULL;
        } else {
            redlock__alarm_schedule(replicas->alarm, turn->idle_until_ns);
        }
    }
}
