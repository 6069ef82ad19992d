/*
 * See wake.h. One struct for each name waited for:
 *
 *   free -> waiting: connecting -> blocked -> (popped: the head asks) -> blocked ... -> idle ->
 * free
 *
 * redlock__wake_settle() looks at the name's queue and brings its struct in line; everything that
 * changes a queue ends there. A wait that ends while the connection is blocked closes it, so that
 * the server gives the next element to somebody else; else it is kept for a while, and so is what
 * is known of the name.
 *
 * Crowded. PEXPIRE behind the push finds no list where the element went to somebody who was
 * blocked. So a client knows that others stand in line; for a second it leaves the name to them
 * after a release, stands in line itself before it asks, and polls at long intervals.
 */
/*
 * Looking whether a name that was busy may be free, before it is asked for again. See
 * engine_state.h.
 *
 * An attempt writes, and what it wrote has to be removed: two requests to each primary, in which
 * others' attempts may get entangled. So a poll begins with a look: how long the key still lives,
 * on just so many primaries that the answer is as good as an attempt's. Of c that are connected and
 * count, q would have to be free. If it is there on c - q + 1 of them, then at most q - 1 are, and
 * an attempt would be in vain. Anything else, a silent primary or an error too, leads to one at
 * once. So a lock that was given back is found as soon as by attempts alone, and what they say of
 * each primary stays as it is only while nothing has changed.
 */
#include "engine/waiter.h"

#include <stdio.h>

#include "lock/backoff.h"
#include "lock/fanout.h"
#include "lock/key_table.h"
#include "util/arith.h"
#include "util/hash.h"
#include "util/random.h"

enum {
    BLOCK_S = 3,        /* then the key is renewed */
    WAITING_MS = 5000,  /* how long that key outlives a waiter */
    SAID_MS = 1000,     /* who blocks again so soon after, does so without renewing it */
    PUSHED_MS = 1000,   /* how long an element waits for somebody between two attempts */
    IDLE_MS = 3000,     /* a connection is kept after its wait */
    SPARED = 8,         /* of so many gaps for others one is kept where nobody is known to wait */
    SHORTER = 4,        /* and that one takes this part of the time */
    CROWDED_MS = 1000,  /* what is known of others is believed */
    REFUSED_MS = 10000, /* backoff after a permanent error */
    RETRY_MS = 1000,    /* backoff after any other error */
    PARTS = 3           /* of a push */
};

static bool is_free(const struct redlock__wait_slot *wake)
{
    return wake->name == NULL;
}

void redlock__waiter_greeted(struct redlock__waiter *waiter, uint32_t i)
{
    const char *id = redlock__conn_server_info(waiter->conns->nodes[i])->run_id;

    if (id[0] == '\0')
        id = redlock__conn_address(waiter->conns->nodes[i]);
    waiter->hashes[i] = redlock__hash_text(id);
    if (!redlock__conn_supports(waiter->conns->nodes[i], REDLOCK__CMD_BLOCK))
        waiter->no_block_until_ns[i] = REDLOCK__NEVER;
}

/* The first of `nodes`; n: none. */
static uint32_t first_of(const struct redlock__waiter *waiter, const struct redlock__key *name,
                         uint32_t nodes)
{
    uint32_t best = waiter->conns->n;
    uint64_t most = 0;

    for (uint32_t i = 0; i < waiter->conns->n; i++) {
        uint64_t weight = (name->hash ^ waiter->hashes[i]) * UINT64_C(0x9e3779b97f4a7c15);

        if (weight >= most && (nodes >> i & 1) != 0) {
            best = i;
            most = weight;
        }
    }
    return best;
}

static uint32_t primary_of(const struct redlock__waiter *waiter, const struct redlock__key *name)
{
    return first_of(waiter, name, redlock__conn_set_ready(waiter->conns));
}

/* Suspend a wake-up command on a node after the error `why`. Waiters poll in the meantime.
 * Log the first permanent error and the first other error. */
static void back_off(struct redlock__waiter *waiter, int64_t until_ns[], uint32_t primary,
                     const char *why, int64_t now_ns)
{
    char error[REDLOCK_TEXT_LEN], text[2 * REDLOCK_TEXT_LEN];
    bool permanent = redlock__error_is_permanent(why);
    bool *logged = permanent ? &waiter->logged_permanent : &waiter->logged_other;

    until_ns[primary] = redlock__add(now_ns, redlock__ms_to_ns(permanent ? REFUSED_MS : RETRY_MS));
    if (*logged)
        return;
    *logged = true;
    (void)snprintf(
        text, sizeof text, "wake-ups failed, so waiters poll: %s",
        redlock__explain_error(error, why, "+blpop +lpush +pexpire +del +set on ~libredlock:*"));
    redlock__log_write(waiter->log, REDLOCK_LOG_WARNING,
                       redlock__conn_address(waiter->conns->nodes[primary]), text);
}

/* The list never holds more than one: a second would be a wake-up from a release long past. The
 * three commands leave in one buffer. Where the last doesn't arrive, or is refused, an element
 * stays without a ttl until somebody waits for the name again, who then asks once in vain. To have
 * it go by itself would take a script, and with that nobody could be told from the one who was
 * woken. */
void redlock__waiter_push(struct redlock__waiter *waiter, struct redlock__key *name,
                          uint32_t primary, int64_t now_ns)
{
    int64_t deadline_ns =
        redlock__conn_set_node_deadline(waiter->conns, waiter->monitor->fleet.max_ttl_ms, now_ns);

    const struct redlock__wait_slot *wake = redlock__key_contention(name)->wake;
    uint32_t in_line = wake != NULL && wake->blocked; /* so it may be ours */

    if (now_ns < waiter->no_push_until_ns[primary])
        return;
    for (uint32_t part = 0; part < PARTS; part++) {
        bool last = part + 1 == PARTS;
        struct redlock__tag tag = {.owner = last ? name : NULL,
                                   .command = last ? REDLOCK__CMD_PUSHED : REDLOCK__CMD_PUSH,
                                   .round = in_line};
        struct redlock__bytes bytes;
        bool sent = redlock__conn_set_request(
            waiter->conns, primary, &tag,
            redlock__encode_push(&bytes, name->key, name->len, part, PUSHED_MS), deadline_ns,
            now_ns);

        redlock__bytes_free(&bytes);
        if (!sent)
            return;
        name->refs += last;
    }
}

/* The struct is for this name; `others` are the name's. */
static void set_up(struct redlock__wait_slot *wake, struct redlock__key *name,
                   struct redlock__contention *others)
{
    *wake = (struct redlock__wait_slot){.name = name};
    name->refs++;
    others->wake = wake;
}

/* Others stand in line. What is known of the name outlives the present call, in a free struct. */
static void note_crowd(struct redlock__waiter *waiter, struct redlock__key *name, int64_t now_ns)
{
    struct redlock__contention *others = redlock__key_ensure_contention(name);
    int64_t until_ns = redlock__add(now_ns, redlock__ms_to_ns(CROWDED_MS));

    if (others == NULL)
        return;
    others->crowded_ns = until_ns;
    if (others->wake != NULL)
        return;
    for (uint32_t i = 0; i < REDLOCK__WAKES; i++) {
        struct redlock__wait_slot *wake = &waiter->wakes[i];

        if (!is_free(wake))
            continue;
        set_up(wake, name, others);
        wake->idle_until_ns = until_ns;
        redlock__alarm_schedule(waiter->alarm, until_ns);
        return;
    }
}

/* When the gap for others that has begun is over, if nobody stands in line: those who can't, other
 * clients and users without the rights, still get one now and then, and not a long one. */
static int64_t gap_end(struct redlock__key *name, int64_t now_ns)
{
    const struct redlock__lease *head = redlock__queue_head(name);
    int64_t gap_ns, end_ns = name->others->not_before_ns;

    if (head == NULL || end_ns <= now_ns || ++name->spared % SPARED != 0)
        return 0;
    gap_ns = redlock__ms_to_ns(head->retry_base_ms) / SHORTER;
    return redlock__min(end_ns, redlock__add(now_ns, gap_ns));
}

/* Nobody does: who stood back for them needs not. */
static void no_crowd(struct redlock__waiter *waiter, struct redlock__key *name, int64_t now_ns)
{
    struct redlock__lease *head = redlock__queue_head(name);

    if (name->others != NULL) {
        name->others->crowded_ns = 0;
        name->others->not_before_ns = gap_end(name, now_ns);
    }
    if (head != NULL && head->last_reason == REDLOCK_PENDING)
        head->retry_ns = redlock__min(head->retry_ns, now_ns);
    redlock__lease_table_schedule(waiter->leases, head);
}

void redlock__waiter_pushed(struct redlock__waiter *waiter, uint32_t node,
                            const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__key *name = event->tag.owner;

    if (event->result == REDLOCK__RESULT_TIMEOUT)
        return;
    if (event->result != REDLOCK__RESULT_DROPPED && event->answer.vote == REDLOCK_VOTE_ERROR)
        back_off(waiter, waiter->no_push_until_ns, node, event->answer.text, now_ns);
    if (name == NULL)
        return;
    if (event->result == REDLOCK__RESULT_REPLY && event->answer.vote == REDLOCK_VOTE_OURS) {
        if (event->answer.value != 0)
            no_crowd(waiter, name, now_ns);
        else if (event->tag.round == 0)
            note_crowd(waiter, name, now_ns);
        redlock__waiter_settle(waiter, name, now_ns);
    }
    redlock__key_unref(&waiter->leases->names, name);
}

/* Others stand in line at that primary, as far as is known, and with these removals it is free. */
static bool has_line(const struct redlock__waiter *waiter, const struct redlock__claim *grant,
                     uint32_t primary, uint32_t nodes, int64_t now_ns)
{
    uint32_t left = grant->owed & ~nodes;

    return now_ns < redlock__key_contention(grant->name)->crowded_ns &&
           (nodes >> primary & 1) != 0 &&
           waiter->conns->n - redlock__count(left) >= waiter->monitor->fleet.quorum &&
           primary_of(waiter, grant->name) == primary;
}

uint32_t redlock__waiter_removing(const struct redlock__waiter *waiter,
                                  struct redlock__claim *grant, uint32_t nodes, bool first,
                                  int64_t now_ns)
{
    uint32_t primary;

    if (!grant->held || redlock__queue_follows(grant->name, grant->lease, now_ns))
        return waiter->conns->n;
    primary =
        first_of(waiter, grant->name, grant->written & redlock__conn_set_ready(waiter->conns));
    if (primary == waiter->conns->n)
        return waiter->conns->n;
    if (first && has_line(waiter, grant, primary, nodes, now_ns))
        return primary;
    grant->asked_at = (uint8_t)(primary + 1);
    return waiter->conns->n;
}

/* Where that is not the first connected one, those who wait may be at the first. */
void redlock__waiter_released(struct redlock__waiter *waiter, struct redlock__claim *grant,
                              uint32_t nodes, enum redlock__waits waits, int64_t now_ns)
{
    bool asked = grant->asked_at != 0 && (nodes >> (grant->asked_at - 1) & 1) != 0;

    if (waits == REDLOCK__WAITS_SOMEBODY)
        grant->waits_at = (uint8_t)(redlock__first(nodes) + 1);
    else if (waits == REDLOCK__WAITS_NOBODY && asked &&
             (grant->name->others != NULL || grant->name->last != NULL) &&
             primary_of(waiter, grant->name) + 1 == grant->asked_at)
        no_crowd(waiter, grant->name, now_ns);
    if (grant->waits_at == 0 ||
        redlock__count(waiter->conns->every & ~grant->owed) < waiter->monitor->fleet.quorum)
        return;
    redlock__waiter_push(waiter, grant->name, grant->waits_at - 1, now_ns);
    grant->waits_at = 0;
}

/* What only others' wake-ups can make better: they came lately, and one is waited for. */
static bool trusted(const struct redlock__key *name, int64_t now_ns)
{
    const struct redlock__contention *others = redlock__key_contention(name);

    return now_ns < others->crowded_ns && others->wake != NULL && others->wake->blocked &&
           !others->wake->eager;
}

static bool is_wanted(const struct redlock__key *name, int64_t now_ns)
{
    const struct redlock__contention *others = redlock__key_contention(name);
    const struct redlock__lease *head = redlock__queue_head(name);
    bool already = others->wake != NULL && others->wake->waiting;

    if (name->owner != NULL)
        return already && name->owner->state == REDLOCK__LEASE_ACQUIRING;
    if (head == NULL || head->state != REDLOCK__LEASE_WAITING || head->once)
        return false;
    return head->last_reason == REDLOCK_BUSY ||
           (head->last_reason == REDLOCK_PENDING && (already || now_ns < others->crowded_ns));
}

static void leave_side(struct redlock__waiter *waiter, struct redlock__wait_slot *wake,
                       int64_t now_ns)
{
    if (wake->side != NULL)
        redlock__conn_set_close_aux(waiter->conns, wake->side, now_ns);
    wake->side = NULL;
    wake->blocked = false;
    wake->said_ns = 0;
}

static void forget(struct redlock__waiter *waiter, struct redlock__wait_slot *wake, int64_t now_ns)
{
    struct redlock__key *name = wake->name;

    leave_side(waiter, wake, now_ns);
    *wake = (struct redlock__wait_slot){0};
    name->others->wake = NULL;
    redlock__key_unref(&waiter->leases->names, name);
}

/* A struct for the name: a free one, or that of the name whose wait is over longest. */
static struct redlock__wait_slot *take(struct redlock__waiter *waiter, struct redlock__key *name,
                                       int64_t now_ns)
{
    struct redlock__contention *others = redlock__key_ensure_contention(name);
    struct redlock__wait_slot *best = NULL;

    for (uint32_t i = 0; i < REDLOCK__WAKES; i++) {
        struct redlock__wait_slot *wake = &waiter->wakes[i];

        if (is_free(wake)) {
            best = wake;
            break;
        }
        if (!wake->waiting && (best == NULL || wake->idle_until_ns < best->idle_until_ns))
            best = wake;
    }
    if (best == NULL || others == NULL)
        return NULL;
    if (!is_free(best))
        forget(waiter, best, now_ns);
    set_up(best, name, others);
    return best;
}

/* A wake-up the name's waiters had no use for is somebody else's. */
static void end_wait(struct redlock__waiter *waiter, struct redlock__wait_slot *wake,
                     int64_t now_ns)
{
    struct redlock__key *name = wake->name;
    bool used = name->owner != NULL && name->owner->state != REDLOCK__LEASE_ACQUIRING;

    if (wake->got && !used && wake->side != NULL)
        redlock__waiter_push(waiter, name, wake->side->primary, now_ns);
    wake->waiting = wake->got = wake->eager = false;
    if (wake->side != NULL &&
        (wake->blocked || redlock__conn_phase(wake->side->node) != REDLOCK__CONN_READY))
        leave_side(waiter, wake, now_ns);
    wake->idle_until_ns = redlock__add(now_ns, redlock__ms_to_ns(IDLE_MS));
    redlock__alarm_schedule(waiter->alarm, wake->idle_until_ns);
}

/* A wake-up may have been sent along with the removals (redlock__wake_removing()), and have
 * overtaken some of them. So the pauses begin anew; as long as they are short nothing else makes
 * them longer, nor is what was found free by a look somebody else's. */
static void begin_anew(struct redlock__waiter *waiter, struct redlock__wait_slot *wake,
                       int64_t now_ns)
{
    struct redlock__lease *head = redlock__queue_head(wake->name);
    int64_t before_ns = head->retry_ns;

    wake->got = false;
    wake->eager = true;
    head->tries = 0;
    redlock__backoff_prolong(head, false, &waiter->leases->random, now_ns);
    head->retry_ns = redlock__min(head->retry_ns, before_ns);
    redlock__lease_table_schedule(waiter->leases, head);
}

/* The head asks at once. An attempt that began later and found it busy has used the wake-up. */
static void use(struct redlock__waiter *waiter, struct redlock__wait_slot *wake, int64_t now_ns)
{
    struct redlock__key *name = wake->name;
    struct redlock__lease *head = redlock__queue_head(name);

    if (!wake->got || name->owner != NULL)
        return;
    if (head->last_reason == REDLOCK_BUSY && head->round.start_ns >= wake->got_ns) {
        begin_anew(waiter, wake, now_ns);
        return;
    }
    if (redlock__queue_due(name) <= now_ns)
        return;
    name->others->not_before_ns = redlock__min(name->others->not_before_ns, now_ns);
    head->retry_ns = redlock__min(head->retry_ns, now_ns);
    redlock__lease_table_schedule(waiter->leases, head);
}

static bool ask_side(struct redlock__waiter *waiter, struct redlock__wait_slot *wake,
                     enum redlock__command command, struct redlock__bytes *bytes,
                     int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__tag tag = {.command = command};
    bool sent = bytes->len != 0 && redlock__conn_set_request_aux(waiter->conns, wake->side, &tag,
                                                                 bytes, deadline_ns, now_ns);

    redlock__bytes_free(bytes);
    return sent;
}

/* Asks the server to wake us; behind the key that says so, which must be there first. */
static void block(struct redlock__waiter *waiter, struct redlock__wait_slot *wake, int64_t now_ns)
{
    struct redlock__key *name = wake->name;
    int64_t deadline_ns =
        redlock__conn_set_node_deadline(waiter->conns, waiter->monitor->fleet.max_ttl_ms, now_ns);
    struct redlock__bytes bytes;

    if (now_ns >= wake->said_ns) {
        redlock__encode_waiting(&bytes, name->key, name->len, WAITING_MS);
        if (!ask_side(waiter, wake, REDLOCK__CMD_WAITING, &bytes, deadline_ns, now_ns))
            return;
        wake->said_ns = redlock__add(now_ns, redlock__ms_to_ns(SAID_MS));
    }
    wake->blocked = ask_side(waiter, wake, REDLOCK__CMD_BLOCK,
                             redlock__encode_block(&bytes, name->key, name->len, BLOCK_S),
                             REDLOCK__NEVER, now_ns);
}

/* A connection to the right primary, and blocked there, unless it is our turn to ask. */
static void stand_in_line(struct redlock__waiter *waiter, struct redlock__wait_slot *wake,
                          int64_t now_ns)
{
    uint32_t primary = primary_of(waiter, wake->name);
    int64_t block_ns = redlock__ms_to_ns(INT64_C(1000) * BLOCK_S);

    if (wake->side != NULL && wake->side->primary != primary)
        leave_side(waiter, wake, now_ns);
    if (primary == waiter->conns->n || now_ns < waiter->no_block_until_ns[primary])
        return;
    if (wake->side == NULL)
        wake->side = redlock__conn_set_open_aux(waiter->conns, primary, false, block_ns);
    if (wake->side != NULL && !wake->blocked && !wake->got && wake->name->owner == NULL &&
        redlock__conn_phase(wake->side->node) == REDLOCK__CONN_READY)
        block(waiter, wake, now_ns);
}

/* Lengthen the backoff while wake-ups arrive, because polling only has to cover a lost one. */
static void poll_less(struct redlock__waiter *waiter, struct redlock__wait_slot *wake,
                      int64_t now_ns)
{
    struct redlock__lease *head = redlock__queue_head(wake->name);
    int64_t part_ms, last_ns, next_ns;

    part_ms = redlock__max(head->retry_cap_ms / 2, head->retry_base_ms);
    if (redlock__backoff_longest_ms(head) > part_ms)
        wake->eager = false;
    if (!trusted(wake->name, now_ns) || wake->got || head->retry_ns <= now_ns || head->slowed)
        return;
    head->slowed = true; /* once a round, or news would put it off for ever */
    last_ns = redlock__add(now_ns, redlock__ms_to_ns(part_ms));
    if (head->retry_ns >= last_ns)
        return;
    next_ns = redlock__add(last_ns, (int64_t)(redlock__random(&waiter->leases->random) %
                                              (uint64_t)redlock__ms_to_ns(part_ms)));
    if (head->wait_until_ns != REDLOCK__NEVER)
        next_ns = redlock__min(next_ns, head->wait_until_ns - (head->wait_until_ns - now_ns) / 4);
    head->retry_ns = redlock__max(head->retry_ns, next_ns);
}

void redlock__waiter_settle(struct redlock__waiter *waiter, struct redlock__key *name,
                            int64_t now_ns)
{
    struct redlock__wait_slot *wake = redlock__key_contention(name)->wake;

    if (!is_wanted(name, now_ns)) {
        if (wake != NULL && wake->waiting)
            end_wait(waiter, wake, now_ns);
        return;
    }
    if (wake == NULL)
        wake = take(waiter, name, now_ns);
    if (wake == NULL)
        return;
    wake->waiting = true;
    use(waiter, wake, now_ns);
    stand_in_line(waiter, wake, now_ns);
    if (name->owner == NULL)
        poll_less(waiter, wake, now_ns);
}

void redlock__waiter_arrive(struct redlock__waiter *waiter, struct redlock__lease *lease,
                            int64_t now_ns)
{
    const struct redlock__key *name = lease->name;
    const struct redlock__contention *others = redlock__key_contention(name);

    if (lease->once || now_ns >= others->crowded_ns || others->wake == NULL ||
        name->owner != NULL || name->last != NULL)
        return;
    lease->retry_ns = redlock__add(now_ns, redlock__ms_to_ns(lease->retry_base_ms));
    if (lease->wait_until_ns != REDLOCK__NEVER)
        lease->retry_ns = redlock__min(lease->retry_ns,
                                       lease->wait_until_ns - (lease->wait_until_ns - now_ns) / 4);
    redlock__alarm_schedule(waiter->alarm, lease->retry_ns);
}

static void take_news(struct redlock__waiter *waiter, struct redlock__wait_slot *wake,
                      const struct redlock__conn_event *event, int64_t now_ns)
{
    bool answered = event->result == REDLOCK__RESULT_REPLY || event->result == REDLOCK__RESULT_LATE;

    if (answered && event->answer.vote == REDLOCK_VOTE_ERROR)
        back_off(waiter, waiter->no_block_until_ns, wake->side->primary, event->answer.text,
                 now_ns);
    if (event->tag.command != REDLOCK__CMD_BLOCK || event->result == REDLOCK__RESULT_TIMEOUT)
        return;
    wake->blocked = false;
    if (answered && event->answer.vote == REDLOCK_VOTE_OURS) {
        wake->got = true;
        wake->got_ns = now_ns;
    }
}

static bool pump(struct redlock__waiter *waiter, struct redlock__wait_slot *wake, int64_t now_ns)
{
    struct redlock__aux_conn *side = wake->side;
    struct redlock__conn_event event;
    enum redlock__conn_phase phase;
    bool news = false;

    while (redlock__conn_pull(side->node, now_ns, &event)) {
        take_news(waiter, wake, &event, now_ns);
        news = true;
    }
    phase = redlock__conn_phase(side->node);
    news = news || phase != side->phase;
    side->phase = phase;
    if (!news)
        return false;
    if (wake->waiting)
        redlock__waiter_settle(waiter, wake->name, now_ns);
    else if (phase != REDLOCK__CONN_READY)
        leave_side(waiter, wake, now_ns);
    return true;
}

bool redlock__waiter_pump(struct redlock__waiter *waiter, int64_t now_ns)
{
    bool news = false;

    for (uint32_t i = 0; i < REDLOCK__WAKES; i++)
        if (waiter->wakes[i].side != NULL)
            news |= pump(waiter, &waiter->wakes[i], now_ns);
    redlock__conn_set_reap_aux(waiter->conns, now_ns);
    return news;
}

void redlock__waiter_handle_deadline(struct redlock__waiter *waiter, int64_t now_ns)
{
    for (uint32_t i = 0; i < REDLOCK__WAKES; i++) {
        struct redlock__wait_slot *wake = &waiter->wakes[i];

        if (is_free(wake) || wake->waiting)
            continue;
        if (now_ns >= wake->idle_until_ns)
            forget(waiter, wake, now_ns);
        else
            redlock__alarm_schedule(waiter->alarm, wake->idle_until_ns);
    }
}

/* So few pauses before the wait ends each poll is an attempt, whose reason is the wait's result. */
static bool ends_soon(const struct redlock__lease *lease, int64_t now_ns)
{
    return lease->wait_until_ns != REDLOCK__NEVER &&
           lease->wait_until_ns - now_ns < 2 * redlock__ms_to_ns(lease->retry_cap_ms);
}

static uint32_t nth(const struct redlock__waiter *waiter, const struct redlock__key *name,
                    uint32_t k)
{
    return (uint32_t)((name->hash + k) % waiter->conns->n);
}

/* Those that were seen to have the key come first: others may never have got it. */
static uint32_t choose(const struct redlock__waiter *waiter, const struct redlock__lease *lease)
{
    uint32_t able = redlock__monitor_voters(waiter->monitor), chosen = 0;
    uint32_t count = redlock__count(able), wanted;

    if (count < waiter->monitor->fleet.quorum)
        return 0; /* an attempt will say so */
    wanted = count - waiter->monitor->fleet.quorum + 1;
    for (uint32_t k = 0; k < 2 * waiter->conns->n && redlock__count(chosen) < wanted; k++) {
        uint32_t i = nth(waiter, lease->name, k),
                 from = k < waiter->conns->n ? able & lease->busy_at : able;

        chosen |= from & UINT32_C(1) << i;
    }
    return chosen;
}

/* False: not all of them could be asked. */
static bool ask(struct redlock__waiter *waiter, struct redlock__lease *lease, uint32_t nodes,
                int64_t now_ns)
{
    struct redlock__key *name = lease->name;
    struct redlock__wait_slot *wake = name->others->wake;
    struct redlock__tag tag = {
        .owner = name, .command = REDLOCK__CMD_PROBE, .round = wake->probe_no};
    struct redlock__bytes bytes;
    int64_t deadline_ns = redlock__conn_set_node_deadline(waiter->conns, lease->ttl_ms, now_ns);

    redlock__encode_pttl(&bytes, name->key, name->len);
    for (uint32_t i = 0; i < waiter->conns->n && bytes.len != 0; i++) {
        if ((nodes >> i & 1) == 0 ||
            !redlock__conn_set_request(waiter->conns, i, &tag, &bytes, deadline_ns, now_ns))
            continue;
        wake->probing |= UINT32_C(1) << i;
        name->refs++;
    }
    redlock__bytes_free(&bytes);
    return nodes != 0 && wake->probing == nodes;
}

/* Where it isn't there, or won't be before the pause is over, it is asked for then. */
static void take_in(struct redlock__waiter *waiter, struct redlock__lease *head,
                    const struct redlock__conn_event *event, int64_t now_ns)
{
    int64_t planned_ns = head->retry_ns;
    bool there =
        event->result == REDLOCK__RESULT_REPLY && event->answer.vote == REDLOCK_VOTE_OTHER_OWNER;

    if (there)
        redlock__backoff_cut(head, event->answer.value, &waiter->leases->random, now_ns);
    else
        head->retry_ns = redlock__min(head->retry_ns, now_ns);
    if (!there || head->retry_ns < planned_ns)
        head->name->others->wake->doubted = true;
    redlock__lease_table_schedule(waiter->leases, head);
}

void redlock__waiter_handle_ttl_hint(struct redlock__waiter *waiter,
                                     const struct redlock__claim *grant,
                                     const struct redlock__reply *answer, int64_t now_ns)
{
    struct redlock__lease *head = redlock__queue_head(grant->name);

    if (answer->vote == REDLOCK_VOTE_FREE && trusted(grant->name, now_ns))
        return; /* it is somebody else's turn */
    if (head == NULL ||
        (answer->vote != REDLOCK_VOTE_FREE && answer->vote != REDLOCK_VOTE_OTHER_OWNER))
        return;
    redlock__backoff_cut(head, answer->vote == REDLOCK_VOTE_FREE ? 0 : answer->value,
                         &waiter->leases->random, now_ns);
    redlock__lease_table_schedule(waiter->leases, head);
}

void redlock__waiter_request_ttl_hint(struct redlock__waiter *waiter, struct redlock__claim *grant,
                                      uint32_t nodes, int64_t now_ns)
{
    struct redlock__tag tag = {.owner = grant, .command = REDLOCK__CMD_HINT};
    int64_t deadline_ns = redlock__conn_set_node_deadline(waiter->conns, grant->ttl_ms, now_ns);
    struct redlock__bytes bytes;

    redlock__encode_pttl(&bytes, grant->name->key, grant->name->len);
    (void)redlock__fanout_send(waiter->conns, grant, &tag, &bytes, nodes, deadline_ns, now_ns);
}

bool redlock__waiter_can_wake(const struct redlock__waiter *waiter, uint32_t i, int64_t now_ns)
{
    return now_ns >= waiter->no_push_until_ns[i] && now_ns >= waiter->no_block_until_ns[i];
}

bool redlock__waiter_probe(struct redlock__waiter *waiter, struct redlock__lease *lease,
                           int64_t now_ns)
{
    struct redlock__wait_slot *wake = redlock__key_contention(lease->name)->wake;
    bool attempt;

    if (wake == NULL)
        return false;
    attempt = !wake->waiting || wake->got || wake->doubted || wake->probing != 0 ||
              lease->last_reason != REDLOCK_BUSY || ends_soon(lease, now_ns);
    wake->probe_no = ++waiter->probes;
    wake->probing = 0;
    wake->doubted = false;
    if (attempt || !ask(waiter, lease, choose(waiter, lease), now_ns))
        return false;
    lease->slowed = false;
    redlock__backoff_prolong(lease, wake->blocked, &waiter->leases->random, now_ns);
    return true;
}

void redlock__waiter_handle_probe_event(struct redlock__waiter *waiter, uint32_t node,
                                        const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__key *name = event->tag.owner;
    struct redlock__lease *head = redlock__queue_head(name);
    struct redlock__wait_slot *wake = redlock__key_contention(name)->wake;
    uint32_t bit = UINT32_C(1) << node;

    if (wake != NULL && wake->probe_no == event->tag.round && (wake->probing & bit) != 0) {
        wake->probing &= ~bit;
        if (head != NULL && head->state == REDLOCK__LEASE_WAITING)
            take_in(waiter, head, event, now_ns);
    }
    if (event->result != REDLOCK__RESULT_TIMEOUT)
        redlock__key_unref(&waiter->leases->names, name);
}
