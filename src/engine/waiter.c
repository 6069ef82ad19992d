/*
 * Wake-ups and probes. waiter.h describes the protocol. A listener passes through these states:
 *
 *   free -> connecting -> blocked <-> woken -> idle -> free
 *
 * A wait that ends during BLPOP closes its connection, so that the server gives the next element to
 * another client. Otherwise the idle listener keeps the connection for reuse.
 *
 * Contention: a key counts as contended for CONTENDED_MS after this client was woken, or after the
 * PEXPIRE behind its push found no list because a blocked client took the element. During that time
 * the client yields after a release and queues before its first attempt.
 *
 * A queued client rarely polls until its first BLPOP ends, because a client ahead of it owns the
 * lock and will push a wake-up. If another library takes the lock in between, the client that was
 * woken in vain polls at the usual rate, and resumes the wake-ups once it has had the lock.
 *
 * Probes: a failed attempt costs two writes per node and can split the vote, so a retry first
 * checks the key with PTTL. With v voters and quorum q, an attempt must fail if v - q + 1 nodes
 * have the key, so only that many are probed. An error, a timeout or a key that is missing twice in
 * a row triggers an attempt at once.
 */
#include "engine/waiter.h"

#include <assert.h>
#include <stdio.h>

#include "lock/backoff.h"
#include "lock/key_table.h"
#include "util/arith.h"
#include "util/hash.h"
#include "util/random.h"

enum {
    BLOCK_S = 3,           /* BLPOP timeout */
    WAITING_TTL_MS = 5000, /* TTL of the waiting key */
    ANNOUNCE_MS = 1000,    /* minimum interval between refreshes of the waiting key */
    WAKEUP_TTL_MS = 1000,  /* TTL of a wake-up that no client has taken */
    IDLE_MS = 3000,        /* how long a listener and its connection outlive the wait */
    FAIRNESS_PERIOD = 8,   /* without known waiters, one in this many fairness delays is kept */
    FAIRNESS_DIVISOR = 4,  /* a delay that is kept is divided by this */
    CONTENDED_MS = 1000,   /* how long a key counts as contended */
    QUEUED_POLL_MS = 500,  /* a queued waiter polls after one to two times this delay */
    REFUSED_MS = 10000,    /* backoff after a permanent error */
    RETRY_MS = 1000,       /* backoff after any other error */
};

/* Tags the PTTL that looks for a lost wake-up, so that its reply is not taken for a poll's. */
#define LOST_WAKEUP_PROBE UINT32_MAX

static bool listener_is_free(const struct redlock__listener *listener)
{
    return listener->key == NULL;
}

void redlock__waiter_handle_handshake(struct redlock__waiter *waiter, uint32_t node)
{
    const char *id = redlock__conn_server_info(waiter->pool->conns[node])->run_id;

    if (redlock__has_node(waiter->pool->clusters, node)) /* Clients reach different members. */
        id = "cluster";
    else if (id[0] == '\0')
        id = redlock__conn_address(waiter->pool->conns[node]);
    waiter->hashes[node] = redlock__hash_text(id);
    if (!redlock__conn_supports(waiter->pool->conns[node], REDLOCK__CMD_WAKE_POP))
        waiter->no_block_until_ns[node] = REDLOCK__NEVER;
}

/* Return the member of `nodes` with the highest rendezvous hash for the key, or the node count if
 * `nodes` is empty. */
static uint32_t highest_ranked_node(const struct redlock__waiter *waiter,
                                    const struct redlock__key *key, uint32_t nodes)
{
    uint32_t best = waiter->pool->node_count;
    uint64_t max_weight = 0;

    for (uint32_t i = 0; i < waiter->pool->node_count; i++) {
        uint64_t weight = (key->hash ^ waiter->hashes[i]) * UINT64_C(0x9e3779b97f4a7c15);

        if (weight >= max_weight && redlock__has_node(nodes, i)) {
            best = i;
            max_weight = weight;
        }
    }
    return best;
}

/* Return the node that carries the key's wake-ups, or the node count if none is connected. */
static uint32_t find_wakeup_node(const struct redlock__waiter *waiter,
                                 const struct redlock__key *key)
{
    return highest_ranked_node(waiter, key, redlock__pool_ready(waiter->pool));
}

/* Suspend pushes or BLPOP on a node by setting until_ns[node]. Waiters poll in the meantime. */
static void suspend_wakeups(struct redlock__waiter *waiter, int64_t until_ns[], uint32_t node,
                            const struct redlock__reply *reply, int64_t now_ns)
{
    char error[REDLOCK_TEXT_LEN], text[2 * REDLOCK_TEXT_LEN];
    bool permanent = redlock__refusal_is_permanent(reply->refusal);
    bool *logged = permanent ? &waiter->logged_permanent : &waiter->logged_other;

    until_ns[node] = redlock__after_ms(now_ns, permanent ? REFUSED_MS : RETRY_MS);
    if (*logged || reply->refusal == REDLOCK_REFUSAL_MOVED || reply->refusal == REDLOCK_REFUSAL_ASK)
        return;
    *logged = true;
    (void)snprintf(text, sizeof text, "wake-ups failed, so waiters poll: %s",
                   redlock__explain_error(error, reply->refusal, reply->text,
                                          "+blpop +lpush +pexpire +del +set on ~libredlock:*"));
    redlock__log_write(waiter->log, REDLOCK_LOG_WARNING,
                       redlock__conn_address(waiter->pool->conns[node]), text);
}

void redlock__waiter_send_wakeup(struct redlock__waiter *waiter, struct redlock__key *key,
                                 uint32_t node, int64_t now_ns)
{
    static const enum redlock__command commands[] = {
        REDLOCK__CMD_WAKE_CLEAR, REDLOCK__CMD_WAKE_PUSH, REDLOCK__CMD_WAKE_EXPIRE};
    const struct redlock__listener *listener = redlock__key_contention(key)->listener;
    struct redlock__tag tag = {.owner = key, .self_blocked = listener != NULL && listener->blocked};
    struct redlock__args args = {
        .key = key->bytes, .key_len = key->len, .numbers = {WAKEUP_TTL_MS}};
    int64_t deadline_ns =
        redlock__pool_node_deadline(waiter->pool, waiter->monitor->membership.max_ttl_ms, now_ns);

    if (now_ns < waiter->no_push_until_ns[node])
        return;
    /* DEL, LPUSH and PEXPIRE keep at most one element in the list. If PEXPIRE is lost, the stale
     * element costs a later waiter one extra attempt. A script would be atomic, but could not
     * observe whether a blocked client took the element. */
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        tag.command = commands[i];
        if (redlock__router_request(waiter->router, redlock__node_bit(node), &tag, &args,
                                    deadline_ns, now_ns) == 0)
            return;
    }
    redlock__key_retain(key, 1);
}

/* Assign a free listener to `key`, and take a reference to the key. */
static void assign_listener(struct redlock__listener *listener, struct redlock__key *key,
                            struct redlock__contention *contention)
{
    assert(listener_is_free(listener) && contention->listener == NULL);
    *listener = (struct redlock__listener){.key = key};
    redlock__key_retain(key, 1);
    contention->listener = listener;
}

/* Assume for CONTENDED_MS that other clients wait for the key. A free listener, if there is one,
 * makes this state outlive the key's leases. */
static void mark_contended(struct redlock__waiter *waiter, struct redlock__key *key, int64_t now_ns)
{
    struct redlock__contention *contention = redlock__key_ensure_contention(key);
    int64_t until_ns = redlock__after_ms(now_ns, CONTENDED_MS);

    if (contention == NULL)
        return;
    contention->contended_until_ns = until_ns;
    if (contention->listener != NULL)
        return;
    for (uint32_t i = 0; i < REDLOCK__MAX_LISTENERS; i++) {
        struct redlock__listener *listener = &waiter->listeners[i];

        if (!listener_is_free(listener))
            continue;
        assign_listener(listener, key, contention);
        listener->idle_until_ns = until_ns;
        redlock__alarm_schedule(waiter->alarm, until_ns);
        return;
    }
}

/* Return the new end of the delay that lets other clients take the key, now that none is known to
 * wait, or 0 to cancel it. Counts these delays in the key, and keeps one in FAIRNESS_PERIOD in
 * shortened form, for clients that can only poll. */
static int64_t shorten_fairness_delay(struct redlock__key *key, int64_t now_ns)
{
    const struct redlock__lease *head = redlock__queue_head(key);
    int64_t delay_ns, end_ns = key->contention->not_before_ns;

    if (head == NULL || end_ns <= now_ns || ++key->uncontended_delays % FAIRNESS_PERIOD != 0)
        return 0;
    delay_ns = redlock__ms_to_ns(head->backoff.base_ms) / FAIRNESS_DIVISOR;
    return redlock__min(end_ns, redlock__add_saturating(now_ns, delay_ns));
}

/* Record that no other client waits for the key, so that local waiters need not yield. */
static void clear_contention(struct redlock__waiter *waiter, struct redlock__key *key,
                             int64_t now_ns)
{
    struct redlock__lease *head = redlock__queue_head(key);

    if (key->contention != NULL) {
        key->contention->contended_until_ns = 0;
        if (key->contention->listener != NULL)
            key->contention->listener->queued = false;
        redlock__queue_end_delay(key, shorten_fairness_delay(key, now_ns));
    }
    if (head != NULL && head->acquire.last_reason == REDLOCK_PENDING)
        redlock__backoff_hasten(&head->backoff, now_ns);
    redlock__lease_table_schedule(waiter->leases, head);
}

void redlock__waiter_handle_push_event(struct redlock__waiter *waiter, uint32_t node,
                                       const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__key *key = event->tag.owner;

    if (event->result == REDLOCK__RESULT_TIMEOUT)
        return;
    if (event->result != REDLOCK__RESULT_DROPPED && event->reply.vote == REDLOCK_VOTE_ERROR)
        suspend_wakeups(waiter, waiter->no_push_until_ns, node, &event->reply, now_ns);
    if (event->tag.command != REDLOCK__CMD_WAKE_EXPIRE)
        return;
    if (event->result == REDLOCK__RESULT_REPLY && event->reply.vote == REDLOCK_VOTE_OURS) {
        if (event->reply.value != 0)
            clear_contention(waiter, key, now_ns);
        else if (!event->tag.self_blocked)
            mark_contended(waiter, key, now_ns);
        redlock__waiter_update(waiter, key, now_ns);
    }
    redlock__key_unref(&waiter->leases->keys, key);
}

/* Return true if a wake-up on `node` can directly follow a release on `nodes`. */
static bool can_wake_immediately(const struct redlock__waiter *waiter,
                                 const struct redlock__claim *claim, uint32_t node, uint32_t nodes,
                                 int64_t now_ns)
{
    uint32_t unreleased = claim->unreleased & ~nodes;

    return now_ns < redlock__key_contention(claim->key)->contended_until_ns &&
           redlock__has_node(nodes, node) &&
           waiter->pool->node_count - redlock__count_nodes(unreleased) >=
               waiter->monitor->membership.quorum &&
           find_wakeup_node(waiter, claim->key) == node;
}

uint32_t redlock__waiter_prepare_release(const struct redlock__waiter *waiter,
                                         struct redlock__claim *claim, uint32_t nodes,
                                         bool in_round, int64_t now_ns)
{
    uint32_t node;

    if (!claim->was_held || redlock__queue_has_successor(claim->key, claim->lease, now_ns))
        return waiter->pool->node_count;
    node =
        highest_ranked_node(waiter, claim->key, claim->written & redlock__pool_ready(waiter->pool));
    if (node == waiter->pool->node_count)
        return waiter->pool->node_count;
    if (in_round && can_wake_immediately(waiter, claim, node, nodes, now_ns))
        return node;
    claim->wakeup.check = redlock__node_bit(node);
    return waiter->pool->node_count;
}

void redlock__waiter_handle_release_reply(struct redlock__waiter *waiter,
                                          struct redlock__claim *claim, uint32_t nodes,
                                          enum redlock__waiter_report waits, int64_t now_ns)
{
    if (waits == REDLOCK__WAITERS_PRESENT)
        claim->wakeup.due = nodes;
    else if (waits == REDLOCK__WAITERS_NONE && nodes == claim->wakeup.check &&
             (claim->key->contention != NULL || !redlock__list_is_empty(&claim->key->queue)) &&
             find_wakeup_node(waiter, claim->key) == redlock__first_node(nodes))
        clear_contention(waiter, claim->key, now_ns);
    if (claim->wakeup.due == 0 ||
        !redlock__monitor_has_quorum(waiter->monitor, waiter->pool->all_nodes & ~claim->unreleased))
        return;
    redlock__waiter_send_wakeup(waiter, claim->key, redlock__first_node(claim->wakeup.due), now_ns);
    claim->wakeup.due = 0;
}

/* Return true if the client can rely on a wake-up instead of frequent polling. */
static bool expects_wakeup(const struct redlock__key *key)
{
    const struct redlock__listener *listener = redlock__key_contention(key)->listener;

    return listener != NULL && listener->queued && listener->blocked;
}

/* Return true if the client should listen with BLPOP for the key's release. */
static bool needs_wakeups(const struct redlock__key *key, int64_t now_ns)
{
    const struct redlock__contention *contention = redlock__key_contention(key);
    const struct redlock__lease *head = redlock__queue_head(key);
    bool was_waiting = contention->listener != NULL && contention->listener->waiting;

    if (key->owner != NULL)
        return was_waiting && key->owner->state == REDLOCK__LEASE_ACQUIRING;
    if (head == NULL || head->state != REDLOCK__LEASE_WAITING || head->backoff.single_attempt)
        return false;
    return head->acquire.last_reason == REDLOCK_BUSY ||
           (head->acquire.last_reason == REDLOCK_PENDING &&
            (was_waiting || now_ns < contention->contended_until_ns));
}

/* Close the listener's connection, if any, which cancels its BLPOP. */
static void close_listener_connection(struct redlock__waiter *waiter,
                                      struct redlock__listener *listener, int64_t now_ns)
{
    if (listener->aux != NULL)
        redlock__pool_close_aux(waiter->pool, listener->aux, now_ns);
    listener->aux = NULL;
    listener->blocked = false;
    listener->announce_ns = 0;
}

/* Free an idle listener, with its connection and its reference to the key. */
static void free_listener(struct redlock__waiter *waiter, struct redlock__listener *listener,
                          int64_t now_ns)
{
    struct redlock__key *key = listener->key;

    assert(!listener->waiting && key->contention->listener == listener);
    close_listener_connection(waiter, listener, now_ns);
    *listener = (struct redlock__listener){0};
    key->contention->listener = NULL;
    redlock__key_unref(&waiter->leases->keys, key);
}

/* Assign a listener to the key, evicting the idle listener that expires first if none is free.
 * Return NULL if all listeners have waiters or memory runs out. */
static struct redlock__listener *allocate_listener(struct redlock__waiter *waiter,
                                                   struct redlock__key *key, int64_t now_ns)
{
    struct redlock__contention *contention = redlock__key_ensure_contention(key);
    struct redlock__listener *best = NULL;

    for (uint32_t i = 0; i < REDLOCK__MAX_LISTENERS; i++) {
        struct redlock__listener *listener = &waiter->listeners[i];

        if (listener_is_free(listener)) {
            best = listener;
            break;
        }
        if (!listener->waiting && (best == NULL || listener->idle_until_ns < best->idle_until_ns))
            best = listener;
    }
    if (best == NULL || contention == NULL)
        return NULL;
    if (!listener_is_free(best))
        free_listener(waiter, best, now_ns);
    assign_listener(best, key, contention);
    return best;
}

/* Make a listener idle, and pass an unused wake-up on to another client. */
static void end_wait(struct redlock__waiter *waiter, struct redlock__listener *listener,
                     int64_t now_ns)
{
    struct redlock__key *key = listener->key;
    bool used = key->owner != NULL && key->owner->state != REDLOCK__LEASE_ACQUIRING;

    if (listener->woken && !used && listener->aux != NULL)
        redlock__waiter_send_wakeup(waiter, key, listener->aux->node, now_ns);
    listener->waiting = listener->woken = listener->overdue = false;
    if (listener->aux != NULL &&
        (listener->blocked || redlock__conn_phase(listener->aux->conn) != REDLOCK__CONN_READY))
        close_listener_connection(waiter, listener, now_ns);
    listener->idle_until_ns = redlock__after_ms(now_ns, IDLE_MS);
    redlock__alarm_schedule(waiter->alarm, listener->idle_until_ns);
}

/* Discard any wake-up, and restart the first local waiter's backoff from its shortest delay. */
static void restart_backoff(struct redlock__waiter *waiter, struct redlock__listener *listener,
                            int64_t now_ns)
{
    struct redlock__lease *head = redlock__queue_head(listener->key);

    listener->woken = false;
    redlock__backoff_restart(&head->backoff, &waiter->leases->random, now_ns);
    redlock__lease_table_schedule(waiter->leases, head);
}

/* Act on an unused wake-up, unless a local lease is acquiring or holding the key. */
static void apply_wakeup(struct redlock__waiter *waiter, struct redlock__listener *listener,
                         int64_t now_ns)
{
    struct redlock__key *key = listener->key;
    struct redlock__lease *head = redlock__queue_head(key);

    if (!listener->woken || key->owner != NULL)
        return;
    if (head->acquire.last_reason == REDLOCK_BUSY && head->round.start_ns >= listener->woken_ns) {
        restart_backoff(waiter, listener, now_ns);
        return;
    }
    if (redlock__queue_next_attempt(key) <= now_ns)
        return;
    redlock__queue_end_delay(key, now_ns);
    redlock__backoff_hasten(&head->backoff, now_ns);
    redlock__lease_table_schedule(waiter->leases, head);
}

/* Queue a command for the listener's key, with one number, on the listener's connection. Return
 * false if it could not be queued. */
static bool send_on_listener(struct redlock__waiter *waiter, struct redlock__listener *listener,
                             enum redlock__command command, int64_t number, int64_t deadline_ns,
                             int64_t now_ns)
{
    struct redlock__tag tag = {.command = command};
    struct redlock__args args = {
        .key = listener->key->bytes, .key_len = listener->key->len, .numbers = {number}};

    return redlock__pool_request_aux(waiter->pool, listener->aux, &tag, &args, deadline_ns, now_ns);
}

/* Queue BLPOP, after refreshing the waiting key if that is due. */
static void send_blpop(struct redlock__waiter *waiter, struct redlock__listener *listener,
                       int64_t now_ns)
{
    int64_t deadline_ns =
        redlock__pool_node_deadline(waiter->pool, waiter->monitor->membership.max_ttl_ms, now_ns);

    if (now_ns >= listener->announce_ns) {
        if (!send_on_listener(waiter, listener, REDLOCK__CMD_SET_WAITING, WAITING_TTL_MS,
                              deadline_ns, now_ns))
            return;
        listener->announce_ns = redlock__after_ms(now_ns, ANNOUNCE_MS);
    }
    listener->blocked =
        send_on_listener(waiter, listener, REDLOCK__CMD_WAKE_POP, BLOCK_S, REDLOCK__NEVER, now_ns);
}

/* Keep the listener connected to the key's wake-up node, and blocked while it needs a wake-up. */
static void listen_for_wakeup(struct redlock__waiter *waiter, struct redlock__listener *listener,
                              int64_t now_ns)
{
    const struct redlock__key *key = listener->key;
    uint32_t node = find_wakeup_node(waiter, key);
    int64_t block_ns = redlock__ms_to_ns(INT64_C(1000) * BLOCK_S);

    if (listener->aux != NULL &&
        (listener->aux->node != node ||
         !redlock__router_leads_to(waiter->router, listener->aux, key->bytes, key->len)))
        close_listener_connection(waiter, listener, now_ns);
    if (node == waiter->pool->node_count || now_ns < waiter->no_block_until_ns[node])
        return;
    if (listener->aux == NULL)
        listener->aux = redlock__pool_open_aux(waiter->pool, node, false, block_ns);
    if (listener->aux == NULL)
        return;
    redlock__router_aim(waiter->router, listener->aux, key->bytes, key->len, now_ns);
    if (!listener->blocked && !listener->woken && key->owner == NULL &&
        redlock__conn_phase(listener->aux->conn) == REDLOCK__CONN_READY)
        send_blpop(waiter, listener, now_ns);
}

/* Poll less often if a wake-up is expected, because polling then only has to cover a lost one. */
static void slow_polling(struct redlock__waiter *waiter, struct redlock__listener *listener,
                         int64_t now_ns)
{
    struct redlock__backoff *backoff = &redlock__queue_head(listener->key)->backoff;

    if (expects_wakeup(listener->key) && backoff->retry_ns > now_ns)
        redlock__backoff_slow_down(backoff, QUEUED_POLL_MS, &waiter->leases->random, now_ns);
}

/* Return true if a wait that begins now is behind other clients that pass wake-ups on. That is
 * doubtful if an attempt has lost the key to an unknown owner, or if pushes fail. */
static bool joins_queue(const struct redlock__waiter *waiter, const struct redlock__key *key,
                        int64_t now_ns)
{
    uint32_t node = find_wakeup_node(waiter, key);

    return now_ns < key->contention->contended_until_ns &&
           redlock__queue_head(key)->acquire.last_reason == REDLOCK_PENDING &&
           node < waiter->pool->node_count && redlock__waiter_can_wake(waiter, node, now_ns);
}

void redlock__waiter_update(struct redlock__waiter *waiter, struct redlock__key *key,
                            int64_t now_ns)
{
    struct redlock__listener *listener = redlock__key_contention(key)->listener;

    if (!needs_wakeups(key, now_ns)) {
        if (listener != NULL && listener->waiting)
            end_wait(waiter, listener, now_ns);
        return;
    }
    if (listener == NULL)
        listener = allocate_listener(waiter, key, now_ns);
    if (listener == NULL)
        return;
    if (!listener->waiting)
        listener->queued = joins_queue(waiter, key, now_ns);
    listener->waiting = true;
    apply_wakeup(waiter, listener, now_ns);
    listen_for_wakeup(waiter, listener, now_ns);
    if (key->owner == NULL)
        slow_polling(waiter, listener, now_ns);
}

void redlock__waiter_delay_if_contended(struct redlock__waiter *waiter,
                                        struct redlock__lease *lease, int64_t now_ns)
{
    const struct redlock__key *key = lease->key;
    const struct redlock__contention *contention = redlock__key_contention(key);

    if (lease->backoff.single_attempt || now_ns >= contention->contended_until_ns ||
        contention->listener == NULL || key->owner != NULL || !redlock__list_is_empty(&key->queue))
        return;
    redlock__backoff_postpone(&lease->backoff, redlock__after_ms(now_ns, lease->backoff.base_ms),
                              now_ns);
    redlock__alarm_schedule(waiter->alarm, lease->backoff.retry_ns);
}

/* Handle an event on a listener's connection. A wake-up counts even if it arrives late. */
static void handle_listener_event(struct redlock__waiter *waiter,
                                  struct redlock__listener *listener,
                                  const struct redlock__conn_event *event, int64_t now_ns)
{
    bool replied = event->result == REDLOCK__RESULT_REPLY || event->result == REDLOCK__RESULT_LATE;

    if (replied && event->reply.vote == REDLOCK_VOTE_ERROR) {
        (void)redlock__router_learn(waiter->router, listener->aux, &event->reply, now_ns);
        suspend_wakeups(waiter, waiter->no_block_until_ns, listener->aux->node, &event->reply,
                        now_ns);
        listener->overdue = true;
    }
    if (event->tag.command != REDLOCK__CMD_WAKE_POP || event->result == REDLOCK__RESULT_TIMEOUT)
        return;
    if (replied && event->reply.vote == REDLOCK_VOTE_OURS) {
        mark_contended(waiter, listener->key, now_ns);
        listener->woken = true;
        listener->woken_ns = now_ns;
    } else if (expects_wakeup(listener->key) && redlock__queue_head(listener->key) != NULL) {
        restart_backoff(waiter, listener, now_ns);
    }
    listener->blocked = listener->queued = false;
    listener->overdue = !listener->woken;
}

/* Process a listener's events. Return true after any event or change of phase. */
static bool dispatch_listener_events(struct redlock__waiter *waiter,
                                     struct redlock__listener *listener, int64_t now_ns)
{
    struct redlock__aux_conn *aux = listener->aux;
    struct redlock__conn_event event;
    enum redlock__conn_phase phase;
    bool progress = false;

    while (redlock__conn_pull(aux->conn, now_ns, &event)) {
        handle_listener_event(waiter, listener, &event, now_ns);
        progress = true;
    }
    phase = redlock__conn_phase(aux->conn);
    progress = progress || phase != aux->phase;
    aux->phase = phase;
    if (!progress)
        return false;
    if (listener->waiting)
        redlock__waiter_update(waiter, listener->key, now_ns);
    else if (phase != REDLOCK__CONN_READY)
        close_listener_connection(waiter, listener, now_ns);
    return true;
}

bool redlock__waiter_dispatch(struct redlock__waiter *waiter, int64_t now_ns)
{
    bool progress = false;

    for (uint32_t i = 0; i < REDLOCK__MAX_LISTENERS; i++)
        if (waiter->listeners[i].aux != NULL)
            progress |= dispatch_listener_events(waiter, &waiter->listeners[i], now_ns);
    redlock__pool_reap_aux(waiter->pool, now_ns);
    return progress;
}

void redlock__waiter_handle_deadline(struct redlock__waiter *waiter, int64_t now_ns)
{
    for (uint32_t i = 0; i < REDLOCK__MAX_LISTENERS; i++) {
        struct redlock__listener *listener = &waiter->listeners[i];

        if (listener_is_free(listener) || listener->waiting)
            continue;
        if (now_ns >= listener->idle_until_ns)
            free_listener(waiter, listener, now_ns);
        else
            redlock__alarm_schedule(waiter->alarm, listener->idle_until_ns);
    }
}

/* Return true if the acquire times out within two maximum retry delays. Retries then make real
 * attempts instead of PTTL checks, so that the final result is up to date. */
static bool wait_ends_soon(const struct redlock__lease *lease, int64_t now_ns)
{
    return lease->backoff.wait_until_ns != REDLOCK__NEVER &&
           lease->backoff.wait_until_ns - now_ns < 2 * redlock__ms_to_ns(lease->backoff.cap_ms);
}

/* Return the k-th node to consider for a PTTL check of the key. The order is rotated by the key's
 * hash to spread the load. */
static uint32_t nth_probe_node(const struct redlock__waiter *waiter, const struct redlock__key *key,
                               uint32_t k)
{
    assert(waiter->pool->node_count > 0);
    return (uint32_t)((key->hash + k) % waiter->pool->node_count);
}

/* Return the nodes for a PTTL check: just enough that no quorum is possible if all have the key,
 * preferring those that had it in the last attempt. Return 0 if less than a quorum can vote. */
static uint32_t choose_probe_nodes(const struct redlock__waiter *waiter,
                                   const struct redlock__lease *lease)
{
    uint32_t voters = redlock__monitor_voters(waiter->monitor, false), chosen = 0;
    uint32_t count = redlock__count_nodes(voters), wanted;

    if (count < waiter->monitor->membership.quorum)
        return 0; /* An attempt will report the missing quorum. */
    wanted = count - waiter->monitor->membership.quorum + 1;
    for (uint32_t k = 0; k < 2 * waiter->pool->node_count && redlock__count_nodes(chosen) < wanted;
         k++) {
        uint32_t i = nth_probe_node(waiter, lease->key, k),
                 from = k < waiter->pool->node_count ? voters & lease->acquire.busy_nodes : voters;

        chosen |= from & redlock__node_bit(i);
    }
    return chosen;
}

/* Queue PTTL for the lease's key on `nodes`, and return those that took it. Each request holds a
 * reference to the key. */
static uint32_t send_pttl(struct redlock__waiter *waiter, const struct redlock__lease *lease,
                          uint32_t nodes, uint32_t probe_no, int64_t now_ns)
{
    struct redlock__key *key = lease->key;
    struct redlock__tag tag = {.owner = key, .command = REDLOCK__CMD_PROBE, .probe_no = probe_no};
    struct redlock__args args = {.key = key->bytes, .key_len = key->len};
    int64_t deadline_ns = redlock__pool_node_deadline(waiter->pool, lease->ttl_ms, now_ns);
    uint32_t sent =
        redlock__router_request(waiter->router, nodes, &tag, &args, deadline_ns, now_ns);

    redlock__key_retain(key, redlock__count_nodes(sent));
    return sent;
}

/* Repeat a probe that found no key on `nodes`, once. The key is missing for one round trip while a
 * woken client takes over, and an attempt would race that client. An overdue waiter does race, or
 * another library's busy loop could starve it. Return true if the probe was queued. */
static bool recheck_missing_key(struct redlock__waiter *waiter, const struct redlock__lease *head,
                                uint32_t nodes, const struct redlock__conn_event *event,
                                int64_t now_ns)
{
    struct redlock__listener *listener = head->key->contention->listener;

    if (event->result != REDLOCK__RESULT_REPLY || event->reply.vote != REDLOCK_VOTE_FREE ||
        !listener->blocked || listener->overdue || (listener->rechecked & nodes) != 0)
        return false;
    listener->rechecked |= nodes;
    listener->probing |= send_pttl(waiter, head, nodes, listener->probe_no, now_ns);
    return (listener->probing & nodes) != 0;
}

/* Move the first waiter's retry earlier, and make it a real attempt, if a probe suggests that. */
static void apply_probe_result(struct redlock__waiter *waiter, struct redlock__lease *head,
                               const struct redlock__conn_event *event, int64_t now_ns)
{
    int64_t planned_ns = head->backoff.retry_ns;
    bool exists =
        event->result == REDLOCK__RESULT_REPLY && event->reply.vote == REDLOCK_VOTE_OTHER_OWNER;

    if (exists)
        redlock__backoff_limit_to_ttl(&head->backoff, event->reply.value, &waiter->leases->random,
                                      now_ns);
    else
        redlock__backoff_hasten(&head->backoff, now_ns);
    if (!exists || head->backoff.retry_ns < planned_ns)
        head->key->contention->listener->maybe_free = true;
    redlock__lease_table_schedule(waiter->leases, head);
}

/* Move the first local waiter's retry earlier, to the expiry of the other owner's key. A missing
 * key causes a prompt retry, unless the release has probably woken another client. */
static void apply_ttl_hint(struct redlock__waiter *waiter, struct redlock__lease *head,
                           const struct redlock__reply *reply, int64_t now_ns)
{
    bool is_free = reply->vote == REDLOCK_VOTE_FREE && !expects_wakeup(head->key);

    if (!is_free && reply->vote != REDLOCK_VOTE_OTHER_OWNER)
        return;
    redlock__backoff_limit_to_ttl(&head->backoff, reply->value, &waiter->leases->random, now_ns);
    redlock__lease_table_schedule(waiter->leases, head);
}

void redlock__waiter_request_ttl_hint(struct redlock__waiter *waiter,
                                      const struct redlock__lease *lease, int64_t now_ns)
{
    (void)send_pttl(waiter, lease, lease->acquire.busy_nodes & redlock__pool_ready(waiter->pool), 0,
                    now_ns);
}

void redlock__waiter_check_lost_wakeup(struct redlock__waiter *waiter,
                                       const struct redlock__lease *lease, int64_t now_ns)
{
    const struct redlock__listener *listener = redlock__key_contention(lease->key)->listener;

    if (listener != NULL && listener->blocked && redlock__queue_head(lease->key) == lease)
        (void)send_pttl(waiter, lease, redlock__node_bit(listener->aux->node), LOST_WAKEUP_PROBE,
                        now_ns);
}

bool redlock__waiter_can_wake(const struct redlock__waiter *waiter, uint32_t node, int64_t now_ns)
{
    return now_ns >= waiter->no_push_until_ns[node] && now_ns >= waiter->no_block_until_ns[node];
}

/* Return true if the lease's last attempt found the lock busy, or if it queued without one. */
static bool seems_busy(const struct redlock__lease *lease)
{
    return lease->acquire.last_reason == REDLOCK_BUSY ||
           (lease->acquire.last_reason == REDLOCK_PENDING && expects_wakeup(lease->key));
}

bool redlock__waiter_probe(struct redlock__waiter *waiter, struct redlock__lease *lease,
                           int64_t now_ns)
{
    struct redlock__listener *listener = redlock__key_contention(lease->key)->listener;
    uint32_t nodes;
    bool attempt;

    if (listener == NULL)
        return false;
    attempt = !listener->waiting || listener->woken || listener->maybe_free ||
              listener->probing != 0 || !seems_busy(lease) || wait_ends_soon(lease, now_ns);
    listener->probe_no = ++waiter->probes;
    listener->probing = 0;
    listener->maybe_free = false;
    listener->rechecked = 0;
    if (attempt)
        return false;
    nodes = choose_probe_nodes(waiter, lease);
    listener->probing = send_pttl(waiter, lease, nodes, listener->probe_no, now_ns);
    if (nodes == 0 || listener->probing != nodes)
        return false;
    redlock__backoff_prolong(&lease->backoff, listener->blocked, &waiter->leases->random, now_ns);
    return true;
}

void redlock__waiter_handle_probe_event(struct redlock__waiter *waiter, uint32_t node,
                                        const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__key *key = event->tag.owner;
    struct redlock__lease *head = redlock__queue_head(key);
    struct redlock__listener *listener = redlock__key_contention(key)->listener;
    uint32_t bit = redlock__node_bit(node);

    redlock__monitor_check_other_owner_ttl(waiter->monitor, node, &event->reply);
    if (event->tag.probe_no == 0) {
        if (head != NULL)
            apply_ttl_hint(waiter, head, &event->reply, now_ns);
    } else if (event->tag.probe_no == LOST_WAKEUP_PROBE) {
        if (event->result == REDLOCK__RESULT_REPLY && event->reply.vote == REDLOCK_VOTE_FREE &&
            key->owner == NULL && head == NULL)
            redlock__waiter_send_wakeup(waiter, key, node, now_ns);
    } else if (listener != NULL && listener->probe_no == event->tag.probe_no &&
               (listener->probing & bit) != 0) {
        listener->probing &= ~bit;
        if (head != NULL && head->state == REDLOCK__LEASE_WAITING &&
            !recheck_missing_key(waiter, head, bit, event, now_ns))
            apply_probe_result(waiter, head, event, now_ns);
    }
    if (event->result != REDLOCK__RESULT_TIMEOUT)
        redlock__key_unref(&waiter->leases->keys, key);
}
