/*
 * See record.h.
 */
/*
 * See hold.h. Each counted primary has an end of its own; the hold ends with the quorum-th latest.
 */
/*
 * See lease.h. Source: redis.io, "Distributed Locks with Redis" for acquire and
 * release; the counted set of an extend, which that page leaves open, is our own and
 * argued for in docs/safety.md.
 *
 * Three kinds of function: start_* takes a call, begin_* opens a round the engine is
 * about to send, the rest takes news. A round that ends goes through one function per
 * kind: attempt_over(), extend_over(), release_over(). Whatever ends the hold goes
 * through lose().
 */
#include "lock/lease.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "lock/backoff.h"
#include "lock/validity.h"
#include "proto/fence.h"

static void clear_votes(struct redlock__lease *lease)
{
    for (uint32_t i = 0; i < lease->n; i++) {
        struct redlock__lease_node *node = &lease->nodes[i];

        free(node->text);
        *node = (struct redlock__lease_node){
            .end_ns = node->end_ns, .elapsed_us = -1, .vote = REDLOCK_VOTE_NONE};
    }
}

void redlock__lease_record(struct redlock__lease *lease, uint32_t nodes, redlock_vote vote,
                           const char *text, int64_t now_ns)
{
    int64_t elapsed_us = redlock__min((now_ns - lease->round.start_ns) / 1000, INT32_MAX);
    bool replied = vote == REDLOCK_VOTE_OURS || vote == REDLOCK_VOTE_FREE ||
                   vote == REDLOCK_VOTE_OTHER_OWNER || vote == REDLOCK_VOTE_ERROR;

    for (; nodes != 0; nodes &= nodes - 1) {
        struct redlock__lease_node *node = &lease->nodes[redlock__first(nodes)];

        free(node->text);
        node->text = text[0] != '\0' ? strndup(text, REDLOCK_TEXT_LEN - 1) : NULL;
        node->vote = vote;
        node->elapsed_us = replied ? (int32_t)elapsed_us : -1;
    }
}

const char *redlock__lease_text(const struct redlock__lease *lease, uint32_t node)
{
    if (lease->nodes[node].text != NULL)
        return lease->nodes[node].text;
    if (lease->round_no != 0 && lease->nodes[node].vote == REDLOCK_VOTE_NONE)
        return "no reply before the result was decided";
    return "";
}

static bool has(uint32_t nodes, uint32_t i)
{
    return (nodes >> i & 1) != 0;
}

static void finish_operation(struct redlock__lease *lease, int result)
{
    if (lease->op == REDLOCK__OP_NONE)
        return;
    lease->op = REDLOCK__OP_NONE;
    lease->result = result;
    lease->events |= REDLOCK__EVENT_BIT_DONE;
}

static void lose_lease(struct redlock__lease *lease, int reason)
{
    lease->state = REDLOCK__LEASE_LOST;
    lease->outlived = reason == REDLOCK_EXPIRED;
    lease->deadline_ns = 0;
    lease->renew_ns = REDLOCK__NEVER;
    lease->events &= ~(uint32_t)REDLOCK__EVENT_BIT_SHORTENED; /* LOST supersedes it */
    /* The application may rely on a deadline that it read earlier, so the keys stay until
     * promised_ns. An exported token is dropped at once, because dropping it deletes nothing. */
    lease->wants = lease->grant->shared ? REDLOCK__WANT_ABANDON : 0;
    lease->events |= REDLOCK__EVENT_BIT_LOST;
    finish_operation(lease, reason);
}

static int missing_key_reason(const struct redlock__lease *lease, bool other_owner)
{
    return lease->promised_ns != 0 || other_owner ? REDLOCK_LOST : REDLOCK_EXPIRED;
}

static bool has_counted_set(const struct redlock__lease *lease)
{
    return (lease->state == REDLOCK__LEASE_RENEWING || lease->state == REDLOCK__LEASE_HELD ||
            lease->state == REDLOCK__LEASE_IMPORTED) &&
           lease->op != REDLOCK__OP_RELEASE;
}

int64_t redlock__lease_longest_ttl_ms(const struct redlock__lease *lease)
{
    return has_counted_set(lease) ? redlock__max(lease->ttl_ms, lease->extend_ttl_ms)
                                  : lease->ttl_ms;
}

bool redlock__lease_held(const struct redlock__lease *lease, int64_t now_ns)
{
    return redlock__is_held(lease->deadline_ns, now_ns, lease->min_validity_ms);
}

/* ---- until when --------------------------------------------------------- */

static void set_node_expiry(struct redlock__lease *lease, uint32_t nodes, int64_t ttl_ms)
{
    for (; nodes != 0; nodes &= nodes - 1) {
        uint32_t i = redlock__first(nodes);
        int64_t end_ns = redlock__deadline(lease->round.start_ns, ttl_ms, lease->node_ppm[i]);

        lease->nodes[i].end_ns = redlock__add(end_ns, -lease->nodes[i].shift_ns);
    }
}

/* How many of those counted keep the key until then, or longer. */
static uint32_t keep_until(const struct redlock__lease *lease, int64_t end_ns)
{
    uint32_t keep = 0;

    for (uint32_t rest = lease->counted; rest != 0; rest &= rest - 1)
        keep += lease->nodes[redlock__first(rest)].end_ns >= end_ns;
    return keep;
}

/* Return the latest time at which a quorum of counted nodes still has the key, or 0 if too few
 * nodes are counted. */
static int64_t quorum_end(const struct redlock__lease *lease)
{
    int64_t best_ns = INT64_MIN;

    if (redlock__count(lease->counted) < lease->quorum)
        return 0;
    for (uint32_t rest = lease->counted; rest != 0; rest &= rest - 1) {
        int64_t end_ns = lease->nodes[redlock__first(rest)].end_ns;

        if (end_ns > best_ns && keep_until(lease, end_ns) >= lease->quorum)
            best_ns = end_ns;
    }
    return best_ns;
}

/* Change the deadline, and notify the application if it moves earlier. */
static void move_deadline(struct redlock__lease *lease, int64_t deadline_ns)
{
    if (deadline_ns < lease->deadline_ns)
        lease->events |= REDLOCK__EVENT_BIT_SHORTENED;
    lease->deadline_ns = deadline_ns;
}

static void update_deadline(struct redlock__lease *lease)
{
    move_deadline(lease, redlock__min(quorum_end(lease), lease->cap_ns));
    lease->promised_ns = redlock__max(lease->promised_ns, lease->deadline_ns);
}

static void lower_deadline(struct redlock__lease *lease, int64_t deadline_ns)
{
    for (uint32_t i = 0; i < lease->n; i++)
        lease->nodes[i].end_ns = redlock__min(lease->nodes[i].end_ns, deadline_ns);
    move_deadline(lease, redlock__min(lease->deadline_ns, deadline_ns));
}

/* Lower the deadline after a node lost the key or its clock jumped. The scheduled renewal may now
 * be too late, so renew immediately. A running extend round schedules its own successor. */
static void recount(struct redlock__lease *lease, int64_t now_ns)
{
    int64_t end_ns = quorum_end(lease);

    if (lease->deadline_ns == 0)
        return;
    if (end_ns < lease->deadline_ns) {
        move_deadline(lease, end_ns);
        if (lease->renews && lease->state == REDLOCK__LEASE_HELD)
            lease->renew_ns = now_ns;
    }
    if (!redlock__lease_held(lease, now_ns))
        lose_lease(lease, REDLOCK_LOST);
}

/* ---- what takes primaries away ------------------------------------------ */

/* A lease without a quorum to count on can't ever be extended. */
static void remove_from_counted_set(struct redlock__lease *lease, uint32_t nodes, int64_t now_ns)
{
    lease->counted &= ~nodes;
    lease->awaited &= ~nodes;
    if (!has_counted_set(lease))
        return;
    lease->may_join &= ~nodes;
    if (redlock__count(lease->counted) < lease->quorum)
        lose_lease(lease, missing_key_reason(lease, lease->seen_foreign));
    else
        recount(lease, now_ns);
}

void redlock__lease_stepped(struct redlock__lease *lease, uint32_t node, int64_t step_ns,
                            int64_t now_ns)
{
    if (!has_counted_set(lease) && lease->state != REDLOCK__LEASE_ACQUIRING)
        return;
    lease->nodes[node].end_ns = redlock__add(lease->nodes[node].end_ns, -step_ns);
    lease->nodes[node].shift_ns = redlock__add(lease->nodes[node].shift_ns, step_ns);
    if (has_counted_set(lease))
        recount(lease, now_ns);
}

int redlock__lease_margin(const struct redlock__lease *lease, int64_t now_ns)
{
    uint32_t keep = 0;

    if (!redlock__lease_held(lease, now_ns))
        return -1;
    for (uint32_t i = 0; i < lease->n; i++)
        keep += has(lease->counted, i) && lease->nodes[i].end_ns > now_ns;
    return (int)keep - (int)lease->quorum;
}

enum {
    JOIN_PARTS = 64 /* of a ttl: a renewal begins one of them early, to leave with another */
};

static uint32_t all_nodes(const struct redlock__lease *lease)
{
    return (UINT32_C(1) << lease->n) - 1; /* n < 32 */
}

/* ---- memory ------------------------------------------------------------- */

struct redlock__lease *redlock__lease_new(uint32_t n, const struct redlock__lease_config *config,
                                          const uint32_t *node_ppm)
{
    struct redlock__lease *lease = calloc(1, sizeof *lease + n * sizeof lease->nodes[0]);

    if (lease == NULL)
        return NULL;
    lease->n = n;
    lease->node_ppm = node_ppm;
    lease->min_validity_ms = config->min_validity_ms;
    lease->max_hold_ms = config->max_hold_ms;
    lease->retry_base_ms = config->retry_base_ms;
    lease->retry_cap_ms = config->retry_cap_ms;
    lease->cap_ns = REDLOCK__NEVER;
    lease->ttl_ms = config->ttl_ms;
    lease->renews = config->renew;
    lease->fenced = config->fence;
    for (uint32_t i = 0; i < n; i++)
        lease->nodes[i].elapsed_us = -1;
    return lease;
}

void redlock__lease_free(struct redlock__lease *lease)
{
    for (uint32_t i = 0; i < lease->n; i++)
        free(lease->nodes[i].text);
    free(lease->adopted_runs);
    free(lease);
}

/* ---- rounds ------------------------------------------------------------- */

static void begin_round(struct redlock__lease *lease, enum redlock__command command,
                        uint32_t counted, int64_t now_ns)
{
    lease->round_no++;
    lease->slowed = false;
    lease->round_command = command;
    redlock__round_begin(&lease->round, lease->quorum, counted, all_nodes(lease), now_ns);
    clear_votes(lease);
}

/* It goes on with the attempt: by its time, and with what steps took since then. */
void redlock__lease_begin_settle(struct redlock__lease *lease)
{
    uint32_t granted = lease->round.ours;
    uint32_t settled = granted & ~lease->unsettled;

    lease->wants &= ~(uint32_t)REDLOCK__WANT_SETTLE;
    lease->round_no++;
    lease->round_command = REDLOCK__CMD_SETTLE;
    redlock__round_begin(&lease->round, lease->quorum, lease->round.counted, all_nodes(lease),
                         lease->round.start_ns);
    (void)redlock__round_answer(&lease->round, settled, REDLOCK_VOTE_OURS);
}

/* A part of the time for which a lease of that ttl counts as held: not of what min_validity_ms
 * takes away from its end. */
static int64_t part_ns(const struct redlock__lease *lease, int64_t ttl_ms, int64_t parts)
{
    int64_t held_ms = redlock__max(ttl_ms - lease->min_validity_ms, 1);

    return redlock__ms_to_ns(held_ms) / parts;
}

/* Return true if a counted node's clock has jumped since the current round began. */
static bool clock_jumped_in_round(const struct redlock__lease *lease)
{
    for (uint32_t rest = lease->counted; rest != 0; rest &= rest - 1)
        if (lease->nodes[redlock__first(rest)].shift_ns > 0)
            return true;
    return false;
}

/* Schedule the next renewal for delay_ns after from_ns. Skip the delay after a clock jump, which
 * may have consumed most of the validity. */
static void schedule_renewal(struct redlock__lease *lease, int64_t from_ns, int64_t delay_ns)
{
    lease->renew_ns = REDLOCK__NEVER;
    if (lease->renews && lease->deadline_ns < lease->cap_ns)
        lease->renew_ns = redlock__add(from_ns, clock_jumped_in_round(lease) ? 0 : delay_ns);
}

/* ---- acquire ------------------------------------------------------------ */

void redlock__lease_start_acquire(struct redlock__lease *lease, int64_t wait_ms, int64_t now_ns)
{
    lease->state = REDLOCK__LEASE_WAITING;
    lease->op = REDLOCK__OP_ACQUIRE;
    lease->result = REDLOCK_PENDING;
    lease->last_reason = REDLOCK_PENDING;
    lease->retry_ns = now_ns;
    lease->once = wait_ms == 0;
    lease->wait_until_ns = REDLOCK__NEVER;
    if (wait_ms > 0)
        lease->wait_until_ns = redlock__add(now_ns, redlock__ms_to_ns(wait_ms));
}

void redlock__lease_begin_attempt(struct redlock__lease *lease, struct redlock__claim *grant,
                                  int64_t grant_timeout_ns, int64_t now_ns)
{
    assert(lease->state == REDLOCK__LEASE_WAITING && lease->grant == NULL);
    lease->grant = grant;
    lease->state = REDLOCK__LEASE_ACQUIRING;
    lease->counted = 0;
    lease->awaited = all_nodes(lease);
    lease->grant_timeout_ns = grant_timeout_ns;
    lease->fence = 0;
    begin_round(lease, lease->fenced ? REDLOCK__CMD_GRANT : REDLOCK__CMD_SET, all_nodes(lease),
                now_ns);
}

static void give_up_acquire(struct redlock__lease *lease, int reason)
{
    lease->state = REDLOCK__LEASE_ENDED;
    lease->fence = 0; /* which may not be settled */
    finish_operation(lease, reason);
}

static void pause_or_give_up(struct redlock__lease *lease, int reason, uint64_t *random,
                             int64_t now_ns)
{
    lease->last_reason = reason;
    if (!redlock__backoff_begin(lease, random, now_ns))
        give_up_acquire(lease, reason);
}

static void attempt_failed(struct redlock__lease *lease, int reason, uint64_t *random,
                           int64_t now_ns)
{
    lease->busy_at = lease->round.foreign;
    lease->counted = lease->awaited = 0;
    lease->fence = 0;
    lease->wants &= ~(uint32_t)REDLOCK__WANT_SETTLE;
    lease->wants |= REDLOCK__WANT_ABANDON;
    pause_or_give_up(lease, reason, random, now_ns);
    if (lease->state == REDLOCK__LEASE_WAITING && lease->busy_at != 0)
        lease->wants |= REDLOCK__WANT_PTTL;
}

/* A quorum of grants has been read. False: the token is still to be settled. */
static bool choose_fence(struct redlock__lease *lease)
{
    int64_t numbers[REDLOCK_MAX_NODES] = {0};
    uint32_t settled;

    for (uint32_t i = 0; i < lease->n; i++)
        numbers[i] = lease->nodes[i].fence;
    lease->fence = redlock__fence_choose(numbers, lease->round.ours, &settled);
    lease->unsettled = all_nodes(lease) & ~settled;
    lease->wants |= REDLOCK__WANT_SETTLE;
    return redlock__count(settled) >= lease->quorum;
}

/* The hold begins with the round. */
static void start_cap(struct redlock__lease *lease)
{
    int64_t max_hold_ns = redlock__ms_to_ns(lease->max_hold_ms);

    lease->cap_ns =
        max_hold_ns > 0 ? redlock__add(lease->round.start_ns, max_hold_ns) : REDLOCK__NEVER;
}

static void attempt_over(struct redlock__lease *lease, uint64_t *random, int64_t now_ns)
{
    const struct redlock__round *round = &lease->round;

    if (round->verdict != REDLOCK__ROUND_WON) {
        attempt_failed(lease,
                       round->verdict == REDLOCK__ROUND_BUSY ? REDLOCK_BUSY : REDLOCK_NO_QUORUM,
                       random, now_ns);
        return;
    }
    if (lease->round_command == REDLOCK__CMD_GRANT && !choose_fence(lease))
        return; /* still acquiring */
    start_cap(lease);
    lease->counted = (lease->counted | round->ours) & round->counted;
    lease->awaited &= round->counted;
    set_node_expiry(lease, lease->counted | lease->awaited, lease->ttl_ms);
    update_deadline(lease);
    if (!redlock__is_held(lease->deadline_ns, now_ns, lease->min_validity_ms)) {
        lease->deadline_ns = lease->promised_ns = 0;
        lease->cap_ns = REDLOCK__NEVER;
        attempt_failed(lease, REDLOCK_EXPIRED, random, now_ns);
        return;
    }
    lease->state = REDLOCK__LEASE_HELD;
    schedule_renewal(lease, lease->round.start_ns, part_ns(lease, lease->ttl_ms, 3));
    finish_operation(lease, REDLOCK_OK);
}

/* ---- extend ------------------------------------------------------------- */

void redlock__lease_start_adopted(struct redlock__lease *lease, uint32_t counted)
{
    lease->state = REDLOCK__LEASE_IMPORTED;
    lease->adopted = true;
    lease->result = REDLOCK_OK;
    lease->counted = counted;
    lease->renew_ns = REDLOCK__NEVER;
}

void redlock__lease_start_extend(struct redlock__lease *lease, int64_t ttl_ms)
{
    lease->op = REDLOCK__OP_EXTEND;
    lease->result = REDLOCK_PENDING;
    if (lease->state == REDLOCK__LEASE_LOST) {
        finish_operation(lease, redlock__lease_lost_reason(lease));
        return;
    }
    lease->wanted_ttl_ms = ttl_ms;
    lease->wants |= REDLOCK__WANT_EXTEND;
}

void redlock__lease_lower(struct redlock__lease *lease, uint32_t drift_ppm, int64_t now_ns)
{
    int64_t ttl_ms = lease->op == REDLOCK__OP_EXTEND ? lease->wanted_ttl_ms : lease->ttl_ms;

    lower_deadline(lease, redlock__deadline(now_ns, ttl_ms, drift_ppm));
}

void redlock__lease_begin_extend(struct redlock__lease *lease, uint32_t counting, int64_t now_ns)
{
    assert(lease->state == REDLOCK__LEASE_HELD || lease->state == REDLOCK__LEASE_IMPORTED);
    assert(lease->grant != NULL);
    lease->automatic = lease->op != REDLOCK__OP_EXTEND;
    lease->extend_ttl_ms = lease->automatic ? lease->ttl_ms : lease->wanted_ttl_ms;
    lease->may_join = lease->grant->known & counting;
    lease->renew_ns = REDLOCK__NEVER;
    lease->state = REDLOCK__LEASE_RENEWING;
    /* A node replies in order, so an awaited grant is decided before the node's vote arrives. */
    begin_round(lease, REDLOCK__CMD_EXTEND, lease->counted | lease->awaited, now_ns);
}

/* After a successful round, of the primaries that answered in it: who joins the set, and
 * who is to be set again. Not where an earlier SET may still arrive, and not by a process
 * that got the lease from another one, which may know of such a SET. */
static void take_in(struct redlock__lease *lease, uint32_t answered)
{
    lease->counted |= lease->round.ours & lease->may_join & answered;
    set_node_expiry(lease, lease->counted & lease->round.ours & answered, lease->extend_ttl_ms);
    update_deadline(lease);
    if (lease->adopted)
        return;
    lease->refill |= lease->round.free & answered & ~lease->grant->unanswered;
    if (lease->refill != 0)
        lease->wants |= REDLOCK__WANT_REFILL;
}

static void extend_failed(struct redlock__lease *lease, int64_t now_ns)
{
    bool was_held = lease->deadline_ns != 0;
    /* What was asked for in vain may be longer than what there is. */
    int64_t ttl_ms = redlock__min(lease->extend_ttl_ms, lease->ttl_ms);

    lease->state = was_held ? REDLOCK__LEASE_HELD : REDLOCK__LEASE_IMPORTED;
    if (was_held)
        schedule_renewal(lease, now_ns, part_ns(lease, ttl_ms, 10));
    if (!lease->automatic) {
        finish_operation(lease, REDLOCK_NO_QUORUM);
        return;
    }
    if (!lease->failing)
        lease->events |= REDLOCK__EVENT_BIT_FAILING;
    lease->failing = true;
}

static void extend_over(struct redlock__lease *lease, int64_t now_ns)
{
    if (lease->round.verdict != REDLOCK__ROUND_WON) {
        extend_failed(lease, now_ns);
        return;
    }
    if (lease->deadline_ns == 0)
        start_cap(lease);
    lease->ttl_ms = lease->extend_ttl_ms;
    take_in(lease, all_nodes(lease));
    schedule_renewal(lease, lease->round.start_ns, part_ns(lease, lease->ttl_ms, 3));
    if (!redlock__is_held(lease->deadline_ns, now_ns, lease->min_validity_ms)) {
        lose_lease(lease, REDLOCK_EXPIRED);
        return;
    }
    lease->state = REDLOCK__LEASE_HELD;
    lease->failing = false;
    if (lease->automatic)
        lease->events |= REDLOCK__EVENT_BIT_RENEWED;
    else
        finish_operation(lease, REDLOCK_OK);
}

/* An answer to any extend of this lease, also to an earlier round: a primary answers in
 * order, so what it says is newer than all it said before. */
static void note_extend_answer(struct redlock__lease *lease, uint32_t nodes, redlock_vote vote,
                               int64_t now_ns)
{
    if (!has_counted_set(lease))
        return;
    if (vote == REDLOCK_VOTE_OTHER_OWNER)
        lease->seen_foreign = true;
    if (vote == REDLOCK_VOTE_FREE || vote == REDLOCK_VOTE_OTHER_OWNER ||
        redlock__count(lease->counted) < lease->quorum)
        remove_from_counted_set(lease, nodes, now_ns);
}

/* ---- release ------------------------------------------------------------ */

void redlock__lease_start_release(struct redlock__lease *lease)
{
    lease->op = REDLOCK__OP_RELEASE;
    lease->result = REDLOCK_PENDING;
    lease->renew_ns = REDLOCK__NEVER;
    if (lease->state == REDLOCK__LEASE_LOST) {
        lease->state = REDLOCK__LEASE_ENDED;
        lease->wants = lease->grant != NULL ? REDLOCK__WANT_ABANDON : 0;
        finish_operation(lease, redlock__lease_lost_reason(lease));
        return;
    }
    lease->wants = REDLOCK__WANT_RELEASE;
    /* The hold is over, though the round may have to wait; nothing said before brings it back. */
    lease->deadline_ns = 0;
    lease->round_no++;
}

void redlock__lease_begin_release(struct redlock__lease *lease, int64_t now_ns)
{
    lease->state = REDLOCK__LEASE_RELEASING;
    begin_round(lease, REDLOCK__CMD_RELEASE, all_nodes(lease), now_ns);
}

/* Finish a release whose round has a verdict, unless a pending reply could still reveal a loss.
 * A missing key is evidence of a loss only on a node that the lease counted. */
static void release_over(struct redlock__lease *lease)
{
    const struct redlock__round *round = &lease->round;
    int result = round->verdict == REDLOCK__ROUND_WON ? REDLOCK_OK : REDLOCK_NO_QUORUM;

    if (round->verdict == REDLOCK__ROUND_BUSY) {
        if (((round->free | round->foreign) & lease->counted) != 0)
            result = missing_key_reason(lease, round->foreign != 0);
        else if ((round->owed & lease->counted) != 0)
            return;
    }
    lease->state = REDLOCK__LEASE_ENDED;
    finish_operation(lease, result);
}

/* ---- news --------------------------------------------------------------- */

static void round_over(struct redlock__lease *lease, uint64_t *random, int64_t now_ns)
{
    switch (lease->state) {
    case REDLOCK__LEASE_ACQUIRING:
        attempt_over(lease, random, now_ns);
        break;
    case REDLOCK__LEASE_RENEWING:
        extend_over(lease, now_ns);
        break;
    case REDLOCK__LEASE_RELEASING:
        release_over(lease);
        break;
    case REDLOCK__LEASE_WAITING:
    case REDLOCK__LEASE_HELD:
    case REDLOCK__LEASE_IMPORTED:
    case REDLOCK__LEASE_LOST:
    case REDLOCK__LEASE_ENDED:
        break;
    }
}

/* Also of a round that is over: what is left to settle is settled in the background. */
static void note_number(struct redlock__lease *lease, const struct redlock__lease_vote *news)
{
    if (news->command != REDLOCK__CMD_SETTLE && news->command != REDLOCK__CMD_GRANT)
        return;
    if (news->command == REDLOCK__CMD_SETTLE) {
        lease->unsettled &= ~news->nodes;
        return;
    }
    if (news->round_no == lease->round_no) {
        lease->nodes[redlock__first(news->nodes)].fence = news->number;
    }
    if (!has_counted_set(lease) || lease->fence == 0)
        return;
    /* It has the token already, or can't be lowered to it. */
    if (news->number >= lease->fence)
        lease->unsettled &= ~news->nodes;
    else
        lease->wants |= REDLOCK__WANT_SETTLE;
}

/* Count the grants of the acquire that are read within the node timeout, even after the verdict.
 * The clock is checked here because a paused process reads replies before it sees their timeouts.
 */
static void note_acquire_reply(struct redlock__lease *lease, const struct redlock__lease_vote *news,
                               int64_t now_ns)
{
    uint32_t nodes = news->nodes & lease->awaited;

    if (nodes == 0)
        return;
    lease->awaited &= ~nodes;
    if (news->vote == REDLOCK_VOTE_OURS && now_ns <= lease->grant_timeout_ns) {
        lease->counted |= nodes;
    } else if (has_counted_set(lease) && lease->state == REDLOCK__LEASE_RENEWING &&
               redlock__round_exclude(&lease->round, nodes)) {
        extend_over(lease, now_ns);
    }
}

void redlock__lease_answer(struct redlock__lease *lease, const struct redlock__lease_vote *news,
                           int64_t now_ns)
{
    if (news->vote == REDLOCK_VOTE_OURS && lease->fenced)
        note_number(lease, news);
    if (news->command == REDLOCK__CMD_SET || news->command == REDLOCK__CMD_GRANT)
        note_acquire_reply(lease, news, now_ns);
    if (news->command == REDLOCK__CMD_EXTEND)
        note_extend_answer(lease, news->nodes, news->vote, now_ns);
    if (news->round_no != lease->round_no)
        return;
    redlock__lease_record(lease, news->nodes, news->vote, news->text, now_ns);
    if (redlock__round_answer(&lease->round, news->nodes, news->vote))
        round_over(lease, news->random, now_ns);
    else if (lease->state == REDLOCK__LEASE_RELEASING &&
             lease->round.verdict == REDLOCK__ROUND_BUSY)
        release_over(lease);
    else if (lease->state == REDLOCK__LEASE_HELD && lease->round.verdict == REDLOCK__ROUND_WON &&
             news->command == REDLOCK__CMD_EXTEND)
        take_in(lease, news->nodes);
}

void redlock__lease_forgotten(struct redlock__lease *lease, uint32_t node, uint64_t *random,
                              int64_t now_ns)
{
    if (!has_counted_set(lease) && lease->state != REDLOCK__LEASE_ACQUIRING)
        return;
    if (lease->nodes[node].vote == REDLOCK_VOTE_OURS || (lease->round.owed >> node & 1) != 0)
        redlock__lease_record(lease, UINT32_C(1) << node, REDLOCK_VOTE_DOWN,
                              "the node restarted or was flushed after the request", now_ns);
    remove_from_counted_set(lease, UINT32_C(1) << node, now_ns);
    if (redlock__round_answer(&lease->round, UINT32_C(1) << node, REDLOCK_VOTE_DOWN))
        round_over(lease, random, now_ns);
}

/* ---- ends and timers ---------------------------------------------------- */

void redlock__lease_stop(struct redlock__lease *lease, int reason)
{
    switch (lease->op) {
    case REDLOCK__OP_NONE:
        break;
    case REDLOCK__OP_ACQUIRE:
        lease->wants = lease->grant != NULL ? REDLOCK__WANT_ABANDON : 0;
        give_up_acquire(lease, reason);
        break;
    case REDLOCK__OP_EXTEND:
        lease->wants &= ~(uint32_t)REDLOCK__WANT_EXTEND;
        /* A renewal that came due while it waited had joined it; and if its ttl was shorter, the
         * next one would come too late. */
        if (lease->renews && lease->state == REDLOCK__LEASE_HELD &&
            lease->deadline_ns < lease->cap_ns)
            lease->wants |= REDLOCK__WANT_EXTEND;
        lease->automatic = true;
        finish_operation(lease, reason);
        break;
    case REDLOCK__OP_RELEASE:
        if (lease->state != REDLOCK__LEASE_RELEASING)
            lease->wants = REDLOCK__WANT_ABANDON;
        lease->state = REDLOCK__LEASE_ENDED;
        finish_operation(lease, reason);
        break;
    }
}

/* When the hold ends by the clock; NEVER where there is none. */
static int64_t hold_end(const struct redlock__lease *lease)
{
    if (lease->deadline_ns == 0)
        return REDLOCK__NEVER;
    return redlock__held_until(lease->deadline_ns, lease->min_validity_ms);
}

void redlock__lease_start_detach(struct redlock__lease *lease)
{
    lease->renews = false;
    if (lease->op != REDLOCK__OP_EXTEND)
        lease->wants &= ~(uint32_t)REDLOCK__WANT_EXTEND;
    if (!has_counted_set(lease))
        return;
    lease->renew_ns = REDLOCK__NEVER;
    lease->detaching = true;
    lease->grant_timeout_ns =
        redlock__min(lease->grant_timeout_ns, hold_end(lease) - part_ns(lease, lease->ttl_ms, 2));
}

/* Return the time at which a detach stops waiting for outstanding grants, or NEVER. */
static int64_t detach_deadline(const struct redlock__lease *lease)
{
    bool waiting = lease->detaching && lease->state == REDLOCK__LEASE_HELD && lease->awaited != 0;

    return waiting ? lease->grant_timeout_ns : REDLOCK__NEVER;
}

int64_t redlock__lease_next_deadline(const struct redlock__lease *lease)
{
    switch (lease->state) {
    case REDLOCK__LEASE_WAITING:
    case REDLOCK__LEASE_ACQUIRING:
        return lease->wait_until_ns;
    case REDLOCK__LEASE_HELD:
        return redlock__min(hold_end(lease), redlock__min(lease->renew_ns, detach_deadline(lease)));
    case REDLOCK__LEASE_RENEWING:
        return hold_end(lease);
    case REDLOCK__LEASE_LOST:
        return lease->grant != NULL ? lease->promised_ns : REDLOCK__NEVER;
    case REDLOCK__LEASE_IMPORTED:
    case REDLOCK__LEASE_RELEASING:
    case REDLOCK__LEASE_ENDED:
        break;
    }
    return REDLOCK__NEVER;
}

/* An attempt that is cut short says less than the one before it. */
static void wait_is_over(struct redlock__lease *lease, uint64_t *random, int64_t now_ns)
{
    int before = lease->last_reason;

    if (lease->state == REDLOCK__LEASE_ACQUIRING) {
        if (redlock__round_give_up(&lease->round))
            attempt_over(lease, random, now_ns);
        if (before != REDLOCK_PENDING)
            lease->result = before;
        return;
    }
    give_up_acquire(lease,
                    lease->last_reason == REDLOCK_PENDING ? REDLOCK_TIMED_OUT : lease->last_reason);
}

bool redlock__lease_join_renewal(struct redlock__lease *lease, int64_t now_ns)
{
    int64_t early_ns = redlock__ms_to_ns(lease->ttl_ms) / JOIN_PARTS;

    if (lease->state != REDLOCK__LEASE_HELD || lease->renew_ns == REDLOCK__NEVER ||
        redlock__add(lease->renew_ns, -early_ns) > now_ns)
        return false;
    lease->renew_ns = REDLOCK__NEVER;
    lease->wants |= REDLOCK__WANT_EXTEND;
    return true;
}

void redlock__lease_handle_deadline(struct redlock__lease *lease, uint64_t *random, int64_t now_ns)
{
    if (now_ns >= detach_deadline(lease))
        lease->awaited = 0;
    if (now_ns < redlock__lease_next_deadline(lease))
        return;
    if (lease->state == REDLOCK__LEASE_WAITING || lease->state == REDLOCK__LEASE_ACQUIRING) {
        wait_is_over(lease, random, now_ns);
        return;
    }
    if (now_ns >= hold_end(lease))
        lose_lease(lease, REDLOCK_EXPIRED);
    if (lease->state == REDLOCK__LEASE_LOST) {
        if (now_ns >= lease->promised_ns)
            lease->wants = REDLOCK__WANT_ABANDON;
        return;
    }
    lease->renew_ns = REDLOCK__NEVER;
    lease->wants |= REDLOCK__WANT_EXTEND;
}
