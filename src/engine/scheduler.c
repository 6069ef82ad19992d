/*
 * What leases and grants want sent. See engine_state.h.
 *
 * A lease leaves its wishes in `wants`; redlock__serve_lease() grants them one after the
 * other until none is left that can be granted now. Each round goes out the same
 * way: encode once, queue on every primary it is for, and tell the lease at once about those
 * it could not be sent to.
 */
#include "engine/scheduler.h"

#include <stddef.h>

#include "lock/fanout.h"
#include "lock/key_table.h"
#include "util/arith.h"

enum {
    LOOK_MS = 1000
};

enum {
    GRACE_LEAST_MS = 25,
    TOGETHER_MS = 10 /* renewals due within it begin together */
};

_Static_assert(offsetof(struct redlock__lease, timer) == 0 &&
                   offsetof(struct redlock__claim, timer) == 0,
               "a timer is found by its owner's address");

static uint32_t send_set(struct redlock__scheduler *scheduler, struct redlock__claim *grant,
                         uint32_t round_no, uint32_t nodes, int64_t ttl_ms, int64_t now_ns)
{
    if (nodes == 0)
        return 0;
    if (scheduler->replicas->wanted != 0)
        return redlock__replica_wait_send(scheduler->replicas, grant, REDLOCK__CMD_SET, round_no,
                                          ttl_ms, now_ns);
    return redlock__fanout_set(scheduler->conns, grant, round_no, nodes, ttl_ms, now_ns);
}

static uint32_t send_extend(struct redlock__scheduler *scheduler, struct redlock__claim *grant,
                            uint32_t round_no, uint32_t nodes, int64_t ttl_ms, int64_t now_ns)
{
    if (nodes == 0)
        return 0;
    return scheduler->replicas->wanted != 0
               ? redlock__replica_wait_send(scheduler->replicas, grant, REDLOCK__CMD_EXTEND,
                                            round_no, ttl_ms, now_ns)
               : redlock__sender_send(scheduler->sender, grant, REDLOCK__CMD_EXTEND, round_no,
                                      nodes, ttl_ms, now_ns);
}

/* Return why a round's command was not sent to node i. The result may be stored in `text`. */
static const char *unsent_text(const struct redlock__scheduler *scheduler, uint32_t i,
                               enum redlock__command command, redlock_vote vote,
                               char text[REDLOCK_TEXT_LEN])
{
    if (vote == REDLOCK_VOTE_DOWN)
        return redlock__conn_set_down_reason(scheduler->conns->nodes[i]);
    if (vote == REDLOCK_VOTE_INELIGIBLE)
        return (scheduler->monitor->counting >> i & 1) != 0
                   ? redlock__monitor_oblivion(scheduler->monitor, i, text)
                   : scheduler->monitor->standings[i].text;
    if (command == REDLOCK__CMD_SETTLE)
        return "not asked: the node cannot hold this lock";
    if (scheduler->replicas->wanted != 0 && command != REDLOCK__CMD_RELEASE)
        return "not asked: no connection was available for WAIT";
    if (command == REDLOCK__CMD_RELEASE)
        return "not asked: the key was never sent to this node";
    return command == REDLOCK__CMD_EXTEND
               ? "not asked: too few of the nodes that hold the lock are available"
               : "not asked: too few nodes are available for a quorum";
}

static redlock_vote unsent_vote(const struct redlock__scheduler *scheduler, uint32_t i,
                                enum redlock__command command)
{
    if (redlock__conn_phase(scheduler->conns->nodes[i]) != REDLOCK__CONN_READY)
        return REDLOCK_VOTE_DOWN;
    if ((command == REDLOCK__CMD_SET || command == REDLOCK__CMD_GRANT) &&
        (scheduler->monitor->counting >> i & 1) == 0)
        return REDLOCK_VOTE_INELIGIBLE;
    if (command == REDLOCK__CMD_GRANT && !redlock__monitor_remembers(scheduler->monitor, i))
        return REDLOCK_VOTE_INELIGIBLE;
    return REDLOCK_VOTE_NONE;
}

/* Tells the lease of every node the round's command was not sent to. */
static void report_unsent(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                          uint32_t sent, int64_t now_ns)
{
    uint32_t unsent = scheduler->conns->every & ~sent;

    if (unsent == 0)
        return;
    struct redlock__lease_vote news = {.command = lease->round_command,
                                       .round_no = lease->round_no,
                                       .random = &scheduler->leases->random};
    uint32_t cut = 0; /* asked of the grant now: an answer may end the lease */

    if (news.command == REDLOCK__CMD_EXTEND)
        cut = redlock__claim_cut(lease->grant, lease->extend_ttl_ms);
    for (; unsent != 0; unsent &= unsent - 1) {
        uint32_t i = redlock__first(unsent);
        char text[REDLOCK_TEXT_LEN];

        news.nodes = UINT32_C(1) << i;
        news.vote = unsent_vote(scheduler, i, news.command);
        news.text = unsent_text(scheduler, i, news.command, news.vote, text);
        if (news.vote == REDLOCK_VOTE_NONE && (cut >> i & 1) != 0)
            news.text = "not asked: a delayed extend may still shorten the TTL on this node";
        redlock__lease_answer(lease, &news, now_ns);
    }
}

/* Why a command wasn't sent to those not in `sent`, into the lease's votes. */
static void explain_unsent(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                           enum redlock__command command, uint32_t sent)
{
    for (uint32_t i = 0; i < scheduler->conns->n; i++) {
        redlock_vote vote = unsent_vote(scheduler, i, command);
        char text[REDLOCK_TEXT_LEN];

        if ((sent >> i & 1) == 0)
            redlock__lease_record(lease, UINT32_C(1) << i, vote,
                                  unsent_text(scheduler, i, command, vote, text), 0);
    }
}

/* What only the primaries could tell: whether they go together, and how long a ttl may be. False:
 * the operation has ended with what is wrong. */
static bool may_begin(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                      int64_t ttl_ms)
{
    lease->quorum = scheduler->monitor->fleet.quorum;
    if (scheduler->monitor->misfit && !scheduler->leases->began) {
        explain_unsent(scheduler, lease, REDLOCK__CMD_SET, 0);
        redlock__lease_stop(lease, REDLOCK_ERR_MISCONFIGURED);
        return false;
    }
    if (lease->fenced && lease->op == REDLOCK__OP_ACQUIRE &&
        !redlock__monitor_supports_fencing(scheduler->monitor)) {
        explain_unsent(scheduler, lease, REDLOCK__CMD_GRANT, 0);
        redlock__lease_stop(lease, REDLOCK_ERR_MISCONFIGURED);
        return false;
    }
    if (ttl_ms > scheduler->monitor->fleet.max_ttl_ms) {
        redlock__lease_stop(lease, REDLOCK_ERR_TTL);
        return false;
    }
    return true;
}

/* Send a new token to every node that can vote. */
static void begin_attempt(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                          int64_t now_ns)
{
    uint32_t counting, sent;
    struct redlock__claim *grant = NULL;

    if (!may_begin(scheduler, lease, lease->ttl_ms))
        return;
    if (scheduler->claims->count < scheduler->leases->max_locks)
        grant = redlock__claim_table_add(scheduler->claims, lease, NULL, now_ns);
    if (grant == NULL) {
        redlock__lease_stop(lease, scheduler->claims->count < scheduler->leases->max_locks
                                       ? REDLOCK_ERR_MEMORY
                                       : REDLOCK_ERR_LIMIT);
        return;
    }
    scheduler->leases->stats.attempts++;
    redlock__queue_take(lease);
    redlock__lease_begin_attempt(
        lease, grant, redlock__conn_set_node_deadline(scheduler->conns, lease->ttl_ms, now_ns),
        now_ns);
    lease->round.young = redlock__monitor_young_nodes(scheduler->monitor, lease->ttl_ms, now_ns);
    redlock__lease_table_update_counters(scheduler->leases, lease);
    grant->ttl_ms = lease->ttl_ms;
    redlock__monitor_round(scheduler->monitor, now_ns);
    counting = redlock__monitor_acquire_voters(scheduler->monitor, lease->fenced);
    /* Where no quorum can answer, no key is left behind either. */
    if (redlock__count(counting) < scheduler->monitor->fleet.quorum)
        counting = 0;
    sent = lease->fenced
               ? redlock__sender_send_fenced(scheduler->sender, lease, REDLOCK__CMD_GRANT,
                                             lease->round_no, counting, now_ns)
               : send_set(scheduler, grant, lease->round_no, counting, lease->ttl_ms, now_ns);
    redlock__claim_set(grant, sent, lease->ttl_ms, now_ns);
    report_unsent(scheduler, lease, sent, now_ns);
}

/* Vote for the distrusted nodes in the extend round, as if they had no key. */
static void report_distrusted(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                              int64_t now_ns)
{
    struct redlock__lease_vote news = {.nodes = lease->grant->distrusted,
                                       .command = REDLOCK__CMD_EXTEND,
                                       .round_no = lease->round_no,
                                       .vote = REDLOCK_VOTE_FREE,
                                       .text = "the node restarted after it granted the lock",
                                       .random = &scheduler->leases->random};

    if (news.nodes != 0)
        redlock__lease_answer(lease, &news, now_ns);
}

static void begin_extend(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                         int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(scheduler->conns), sent;

    lease->wants &= ~(uint32_t)REDLOCK__WANT_EXTEND;
    if (lease->op == REDLOCK__OP_EXTEND && !may_begin(scheduler, lease, lease->wanted_ttl_ms))
        return;
    if (lease->ttl_ms >
        scheduler->monitor->fleet.max_ttl_ms) { /* the primaries were marked since, for less */
        lease->ttl_ms = scheduler->monitor->fleet.max_ttl_ms;
        redlock__lease_lower(lease, scheduler->monitor->fleet.drift_ppm, now_ns);
    }
    redlock__lease_begin_extend(lease, scheduler->monitor->counting, now_ns);
    redlock__lease_table_update_counters(scheduler->leases, lease);
    if (lease->adopted)
        lease->grant->distrusted |= redlock__monitor_restarted_nodes(scheduler->monitor, lease);
    ready &= ~lease->grant->distrusted;
    ready &= ~redlock__claim_cut(lease->grant, lease->extend_ttl_ms);
    if (redlock__count(ready & lease->round.counted) < scheduler->monitor->fleet.quorum)
        ready = 0;
    sent =
        send_extend(scheduler, lease->grant, lease->round_no, ready, lease->extend_ttl_ms, now_ns);
    redlock__monitor_round(scheduler->monitor, now_ns);
    if (sent != 0)
        redlock__claim_extended(lease->grant, lease->extend_ttl_ms, now_ns);
    report_distrusted(scheduler, lease, now_ns);
    report_unsent(scheduler, lease, sent | lease->grant->distrusted, now_ns);
}

static void begin_release(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                          int64_t now_ns)
{
    struct redlock__claim *grant = lease->grant;
    uint32_t sent;

    lease->wants = 0;
    redlock__lease_begin_release(lease, now_ns);
    redlock__lease_table_update_counters(scheduler->leases, lease);
    redlock__claim_table_abandon(scheduler->claims, grant);
    sent = redlock__claim_table_send_release(scheduler->claims, grant, lease->round_no,
                                             redlock__claim_to_remove(grant, now_ns) &
                                                 redlock__conn_set_ready(scheduler->conns),
                                             now_ns);
    redlock__claim_table_arm_timer(scheduler->claims, grant, now_ns);
    report_unsent(scheduler, lease, sent, now_ns);
}

/* Whoever has the same token may have extended, or counts other primaries: that this hold is over
 * says nothing of theirs. Only a release is meant for all of them. */
static bool others_may_hold(const struct redlock__lease *lease, const struct redlock__claim *grant)
{
    return grant->shared && lease->state == REDLOCK__LEASE_LOST;
}

static void abandon(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                    int64_t now_ns)
{
    struct redlock__claim *grant = lease->grant;

    lease->grant = NULL;
    if (grant == NULL)
        return;
    grant->lease = NULL;
    if (!others_may_hold(lease, grant)) {
        if (!grant->abandoned)
            redlock__claim_table_abandon(scheduler->claims, grant);
        redlock__claim_table_send_due_releases(scheduler->claims, grant, now_ns);
    }
    if ((lease->wants & REDLOCK__WANT_PTTL) != 0)
        redlock__waiter_request_ttl_hint(scheduler->waiter, grant,
                                         lease->busy_at & redlock__conn_set_ready(scheduler->conns),
                                         now_ns);
    redlock__claim_table_free_if_done(scheduler->claims, grant);
}

static void refill(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                   int64_t now_ns)
{
    uint32_t nodes =
        lease->refill & redlock__monitor_voters(scheduler->monitor) & ~lease->grant->unanswered;
    uint32_t sent = send_set(scheduler, lease->grant, 0, nodes, lease->ttl_ms, now_ns);
    redlock__claim_set(lease->grant, sent, lease->ttl_ms, now_ns);
    lease->refill = 0;
}

/* The second round of an attempt; or, for a lock that is held, whatever is left to settle. */
static void settle(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                   int64_t now_ns)
{
    bool acquiring = lease->state == REDLOCK__LEASE_ACQUIRING;
    uint32_t may_be_ours = acquiring ? lease->grant->written : lease->grant->known;
    uint32_t nodes = lease->unsettled & may_be_ours & redlock__conn_set_ready(scheduler->conns),
             sent;

    if (acquiring)
        redlock__lease_begin_settle(lease);
    sent = redlock__sender_send_fenced(scheduler->sender, lease, REDLOCK__CMD_SETTLE,
                                       acquiring ? lease->round_no : 0, nodes, now_ns);
    if (acquiring)
        report_unsent(scheduler, lease, sent | ~lease->unsettled, now_ns);
    lease->unsettled &= ~sent; /* one try each: afterwards it is a help, not a promise */
}

/* Where replicas are to acknowledge, a round needs a connection of its own. */
static bool has_link(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                     int64_t now_ns)
{
    return scheduler->replicas->wanted == 0 ||
           redlock__replica_wait_gate(scheduler->replicas, lease, now_ns);
}

/* Whether a round of the lease being served, which waits for connections, may begin, at gate_ns at
 * the latest: a quorum of those that count is ready and the slower ones had their time, or no
 * connection is being set up any more. If not, the engine looks again when a connection changes its
 * phase, or in time. */
static bool can_start_round(struct redlock__scheduler *scheduler, uint32_t counted, int64_t gate_ns,
                            int64_t now_ns)
{
    bool quorum = redlock__count(redlock__conn_set_ready(scheduler->conns) & counted) >=
                  scheduler->monitor->fleet.quorum;

    if (now_ns >= gate_ns || (quorum && now_ns >= scheduler->grace_ns) ||
        redlock__monitor_handshakes_done(scheduler->monitor, now_ns))
        return true;
    redlock__lease_table_recheck_at(scheduler->leases,
                                    quorum ? redlock__min(gate_ns, scheduler->grace_ns) : gate_ns);
    return false;
}

/* The rounds a lease wishes wait, as its first attempt does, for connections being set up. */
static bool serve_round(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                        int64_t now_ns)
{
    bool release = (lease->wants & REDLOCK__WANT_RELEASE) != 0;
    bool extend = (lease->wants & REDLOCK__WANT_EXTEND) != 0 &&
                  (lease->state == REDLOCK__LEASE_HELD || lease->state == REDLOCK__LEASE_IMPORTED);

    uint32_t counted = release ? UINT32_MAX : lease->counted | lease->awaited;

    if ((lease->wants & REDLOCK__WANT_EXTEND) != 0) /* also before it may begin */
        redlock__lease_lower(lease, scheduler->monitor->fleet.drift_ppm, now_ns);
    if ((!release && !extend) || !can_start_round(scheduler, counted, lease->gate_ns, now_ns) ||
        (extend && !release &&
         (!has_link(scheduler, lease, now_ns) ||
          !redlock__throttle_renewal(scheduler->throttle, lease, now_ns))))
        return false;
    if (release)
        begin_release(scheduler, lease, now_ns);
    else
        begin_extend(scheduler, lease, now_ns);
    return true;
}

/* One wish of the lease; false: none can be granted now. */
static bool serve_wish(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                       int64_t now_ns)
{
    if (lease->wants == 0)
        return false;
    if ((lease->wants & (REDLOCK__WANT_ABANDON | REDLOCK__WANT_PTTL)) != 0) {
        abandon(scheduler, lease, now_ns);
        lease->wants &= ~(uint32_t)(REDLOCK__WANT_ABANDON | REDLOCK__WANT_PTTL);
        return true;
    }
    if ((lease->wants & REDLOCK__WANT_REFILL) != 0) {
        lease->wants &= ~(uint32_t)REDLOCK__WANT_REFILL;
        refill(scheduler, lease, now_ns);
        return true;
    }
    if ((lease->wants & REDLOCK__WANT_SETTLE) != 0) {
        lease->wants &= ~(uint32_t)REDLOCK__WANT_SETTLE;
        settle(scheduler, lease, now_ns);
        return true;
    }
    return serve_round(scheduler, lease, now_ns);
}

/* Before an acquire is refused because of the membership records, read them again: an idle client
 * does not notice `redlock init`. Return true while the lease must wait for the replies. */
static bool await_fresh_records(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                                int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(scheduler->conns);
    bool refused = lease->ttl_ms > scheduler->monitor->fleet.max_ttl_ms ||
                   (lease->fenced && !redlock__monitor_supports_fencing(scheduler->monitor));

    if (refused && !lease->reread) {
        lease->reread = true;
        for (uint32_t rest = ready; rest != 0; rest &= rest - 1)
            redlock__monitor_doubt(scheduler->monitor, redlock__first(rest), now_ns);
    }
    if (!lease->reread || (scheduler->monitor->doubted & ready) == 0 || now_ns >= lease->gate_ns)
        return false;
    redlock__lease_table_recheck_at(scheduler->leases, lease->gate_ns);
    return true;
}

/* True if a waiting lease's turn has come. */
static bool may_attempt(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                        int64_t now_ns)
{
    int64_t due_ns;

    if (lease->state != REDLOCK__LEASE_WAITING || lease->wants != 0 ||
        redlock__queue_head(lease->name) != lease)
        return false;
    due_ns = redlock__queue_due(lease->name);
    if (lease->once && due_ns != REDLOCK__NEVER) /* The blocking bound limits the fairness delay. */
        due_ns = redlock__min(due_ns, lease->gate_ns);
    if (due_ns > now_ns) {
        redlock__lease_table_recheck_at(scheduler->leases, due_ns);
        return false;
    }
    return can_start_round(scheduler, scheduler->monitor->counting, lease->gate_ns, now_ns) &&
           !await_fresh_records(scheduler, lease, now_ns) && has_link(scheduler, lease, now_ns);
}

static void queue_up(struct redlock__scheduler *scheduler, struct redlock__lease *lease,
                     int64_t now_ns)
{
    struct redlock__lease *head;

    switch (lease->state) {
    case REDLOCK__LEASE_WAITING:
        redlock__queue_rejoin(lease, lease->last_reason == REDLOCK_BUSY);
        break;
    case REDLOCK__LEASE_RELEASING:
    case REDLOCK__LEASE_LOST:
    case REDLOCK__LEASE_ENDED:
        redlock__queue_leave(lease);
        if (lease->name->owner == lease)
            redlock__queue_yield(lease, now_ns);
        break;
    case REDLOCK__LEASE_ACQUIRING:
    case REDLOCK__LEASE_HELD:
    case REDLOCK__LEASE_IMPORTED:
    case REDLOCK__LEASE_RENEWING:
        break;
    }
    head = redlock__queue_head(lease->name);
    if (head != lease)
        redlock__lease_table_schedule(scheduler->leases, head);
}

/* Who waits for something else than time, a side link that another name uses, say, isn't always
 * told when it is there, and looks every now and then. */
static void arm(struct redlock__scheduler *scheduler, struct redlock__lease *lease, int64_t now_ns)
{
    bool waits =
        lease->state == REDLOCK__LEASE_WAITING && redlock__queue_head(lease->name) == lease;
    int64_t due_ns = redlock__min(redlock__lease_next_deadline(lease), scheduler->leases->look_ns);

    if (waits || lease->wants != 0)
        due_ns = redlock__min(due_ns, redlock__add(now_ns, redlock__ms_to_ns(LOOK_MS)));
    redlock__timers_set(&scheduler->leases->timers, &lease->timer, due_ns);
}

/* The first quorum is there: slower primaries get as much time again as it took, and not less
 * than GRACE_LEAST_MS, since a busy machine may just not have run them yet. */
void redlock__scheduler_start_grace(struct redlock__scheduler *scheduler, int64_t now_ns)
{
    int64_t grace_ns =
        redlock__max(now_ns - scheduler->created_ns, redlock__ms_to_ns(GRACE_LEAST_MS));

    if (scheduler->grace_ns == REDLOCK__NEVER &&
        redlock__count(redlock__conn_set_ready(scheduler->conns)) >=
            scheduler->monitor->fleet.quorum)
        scheduler->grace_ns =
            redlock__min(redlock__add(now_ns, grace_ns),
                         redlock__conn_set_node_deadline(
                             scheduler->conns, scheduler->monitor->fleet.max_ttl_ms, now_ns));
}

/* The wait of a lease is over that only waited for connections: that is no quorum, and
 * each primary has its reason. */
static void explain_wait(struct redlock__scheduler *scheduler, struct redlock__lease *lease)
{
    uint32_t counting = redlock__monitor_voters(scheduler->monitor);

    if (lease->state != REDLOCK__LEASE_WAITING || lease->last_reason != REDLOCK_PENDING ||
        lease->name->owner != NULL || redlock__queue_head(lease->name) != lease ||
        redlock__count(counting) >= scheduler->monitor->fleet.quorum)
        return;
    lease->last_reason = REDLOCK_NO_QUORUM;
    explain_unsent(scheduler, lease, REDLOCK__CMD_SET, 0);
}

/* Renewals that are due at nearly the same time begin at the same, and leave together. */
static void join_renewals(struct redlock__scheduler *scheduler, int64_t now_ns)
{
    int64_t soon_ns = redlock__add(now_ns, redlock__ms_to_ns(TOGETHER_MS));
    struct redlock__timer *timer;
    bool joined = true;

    while (joined && (timer = redlock__timers_due(&scheduler->leases->timers, soon_ns)) != NULL) {
        struct redlock__lease *lease = (struct redlock__lease *)timer;

        redlock__timers_set(&scheduler->leases->timers, timer, REDLOCK__NEVER);
        joined = redlock__lease_join_renewal(lease, now_ns);
        redlock__lease_table_schedule(scheduler->leases, lease);
    }
}

/* Let a renewal wait one node timeout for connections. If it merges with a waiting manual extend,
 * it must not postpone that call. */
static void set_renewal_start_deadline(const struct redlock__scheduler *scheduler,
                                       struct redlock__lease *lease, int64_t now_ns)
{
    int64_t start_by_ns = redlock__conn_set_node_deadline(scheduler->conns, lease->ttl_ms, now_ns);

    if (lease->op != REDLOCK__OP_EXTEND || start_by_ns < lease->gate_ns)
        lease->gate_ns = start_by_ns;
}

/* Handle the lease timers that are due. Each timer is re-armed when its lease is served. */
void redlock__scheduler_handle_deadline(struct redlock__scheduler *scheduler, int64_t now_ns)
{
    struct redlock__timer *timer;
    uint32_t renewals = 0;

    while ((timer = redlock__timers_due(&scheduler->leases->timers, now_ns)) != NULL) {
        struct redlock__lease *lease = (struct redlock__lease *)timer;

        redlock__timers_set(&scheduler->leases->timers, timer, REDLOCK__NEVER);
        if (now_ns >= redlock__lease_next_deadline(lease)) {
            explain_wait(scheduler, lease);
            set_renewal_start_deadline(scheduler, lease, now_ns);
        }
        redlock__lease_handle_deadline(lease, &scheduler->leases->random, now_ns);
        redlock__lease_table_schedule(scheduler->leases, lease);
        if (lease->state == REDLOCK__LEASE_HELD && lease->wants == REDLOCK__WANT_EXTEND) {
            redlock__monitor_reconnect_for_quorum(scheduler->monitor, lease->counted, now_ns);
            renewals++;
        }
    }
    if (renewals > 0)
        join_renewals(scheduler, now_ns);
}

void redlock__scheduler_run_lease(struct redlock__scheduler *scheduler,
                                  struct redlock__lease *lease, int64_t now_ns)
{
    scheduler->leases->look_ns = REDLOCK__NEVER;
    redlock__throttle_cancel(scheduler->throttle, lease);
    for (;;) {
        redlock__lease_table_update_counters(scheduler->leases, lease);
        if (serve_wish(scheduler, lease, now_ns))
            continue;
        queue_up(scheduler, lease, now_ns);
        if (!may_attempt(scheduler, lease, now_ns))
            break;
        if (redlock__waiter_probe(scheduler->waiter, lease, now_ns))
            continue;
        begin_attempt(scheduler, lease, now_ns);
    }
    if (redlock__wake_concerned(lease->name))
        redlock__waiter_settle(scheduler->waiter, lease->name, now_ns);
    redlock__lease_table_post_events(scheduler->leases, lease);
    if (lease->deadline_ns != 0)
        redlock__monitor_hold(scheduler->monitor, now_ns);
    arm(scheduler, lease, now_ns);
    redlock__throttle_next(scheduler->throttle, now_ns);
}
