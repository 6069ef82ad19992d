/*
 * The output buffer of a connection.
 */
/*
 * What is said first on a connection, and what comes of it: who we are, and what is to be known of
 * the primary before the first vote. See node_state.h.
 */
/*
 * One connection as a machine without I/O.
 *
 * Queue. Every request without an answer has an entry in one ring, in the order written, and a
 * reply belongs to the oldest entry. Greeting commands are entries too, in front, never shown to
 * the caller. When the link fails all its requests become `dropped`: they stay at the head until
 * pulled, and those of the next link queue up behind them. So nothing needs memory then.
 *
 * Written. Each entry knows at which byte of the connection's output it begins; the driver says how
 * many it took (node_output.c). A reply to a request of which no byte was taken was unasked, and
 * fails the link.
 *
 * Pauses. Each failure but the first after a link that served for a while doubles them.
 */
#include "conn/conn.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "conn/pending.h"
#include "lock/validity.h"
#include "proto/reader.h"
#include "util/random.h"

struct redlock__conn {
    enum redlock__conn_phase phase;
    uint32_t changes;                /* number of phase changes */
    enum redlock__conn_task closing; /* CLOSE or ABORT until the driver takes it, otherwise NONE */
    int64_t retry_ns;                /* time of the next connect, while DOWN */
    int64_t deadline_ns;             /* lower bound of the next deadline */
    struct redlock__conn_config config;
    char text[REDLOCK_TEXT_LEN];

    struct redlock__pending_queue ring; /* dropped ones included */
    uint32_t dropped;                   /* at the head */
    uint32_t greeting;                  /* greeting commands owed: behind the dropped */
    bool uneven;        /* requests may be dropped or overdue, which is told before answers */
    int64_t overdue_ns; /* deadlines up to here are missed: as last told */
    struct redlock__server_info facts;
    char select_error[REDLOCK_TEXT_LEN];    /* reported at the end of the handshake, or "" */
    char handshake_error[REDLOCK_TEXT_LEN]; /* the latest handshake reply if it was an error, or ""
                                             */

    char *out; /* the bytes from out_head to out_tail are unsent */
    size_t out_size, out_head, out_tail;
    uint64_t end;  /* bytes of this connection's output so far */
    uint64_t sent; /* of those, taken by the driver */

    struct redlock__reader replies; /* of this connection */
    int64_t received_ns;            /* when the last byte came */

    int64_t connecting_since_ns; /* of the present or last connect */
    bool securing;               /* in it: only the handshake of TLS is missing */
    int64_t lookup_deadline_ns;  /* REDLOCK__NEVER unless the lookup timer is running */
    int64_t ready_since_ns;
    int64_t pause_ms; /* before the connect after the next failure; 0: at once */
    uint64_t random;
    uint64_t connects, disconnects;
};

#define FIRST_OUT ((size_t)4096)

/* Make room for `len` more bytes. Returns false if out of memory. */
static bool reserve_output(struct redlock__conn *node, size_t len)
{
    size_t size = node->out_size == 0 ? FIRST_OUT : node->out_size;
    char *out;

    while (size - node->out_tail < len)
        size *= 2;
    if (size == node->out_size)
        return true;
    out = realloc(node->out, size);
    if (out == NULL)
        return false;
    node->out = out;
    node->out_size = size;
    return true;
}

static bool append_request(struct redlock__conn *node, const struct redlock__tag *tag,
                           const struct redlock__bytes *bytes, int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__pending *pending;

    if (bytes->len == 0 || !redlock__pending_reserve(&node->ring) ||
        !reserve_output(node, bytes->len))
        return false;
    pending = redlock__pending_push(&node->ring, deadline_ns);
    pending->tag = *tag;
    pending->queued_ns = now_ns;
    pending->begin = node->end;
    memcpy(node->out + node->out_tail, bytes->data, bytes->len);
    node->out_tail += bytes->len;
    node->end += bytes->len;
    return true;
}

const char *redlock__conn_output(const struct redlock__conn *node, size_t *len)
{
    *len = node->out_tail - node->out_head;
    return *len > 0 ? node->out + node->out_head : "";
}

void redlock__conn_sent(struct redlock__conn *node, size_t len)
{
    size_t rest = node->out_tail - node->out_head - len;

    assert(len <= node->out_tail - node->out_head);
    node->sent += len;
    node->out_head += len;
    /* Compact only after more than half has been sent, so that copying takes linear time. */
    if (rest >= node->out_head)
        return;
    memcpy(node->out, node->out + node->out_head, rest);
    node->out_head = 0;
    node->out_tail = rest;
}

/* Queue a handshake command if the node supports it, and free `bytes`. Return false if out of
 * memory. */
static bool greet(struct redlock__conn *node, enum redlock__command command,
                  struct redlock__bytes *bytes, int64_t now_ns)
{
    struct redlock__tag tag = {.command = command};
    bool queued;

    if (!redlock__conn_supports(node, command)) {
        redlock__server_info_skip(&node->facts, command, "disabled by ?proxy=1");
        redlock__bytes_free(bytes);
        return true;
    }
    queued = append_request(node, &tag, bytes, REDLOCK__NEVER, now_ns);
    node->greeting += queued ? 1 : 0;
    redlock__bytes_free(bytes);
    return queued;
}

/* What we want to know before the first vote. The clock comes last: nothing slow in between. */
static const enum redlock__command introduction[] = {
    REDLOCK__CMD_INFO_SERVER, REDLOCK__CMD_INFO_REPLICATION, REDLOCK__CMD_INFO_MEMORY,
    REDLOCK__CMD_SETTINGS,    REDLOCK__CMD_MARKER,           REDLOCK__CMD_FLOOR,
    REDLOCK__CMD_TIME};

static bool send_handshake(struct redlock__conn *node, int64_t now_ns)
{
    const struct redlock__conn_config *c = &node->config;
    const char *name = c->client_name != NULL ? c->client_name : "";
    struct redlock__bytes bytes;
    if (c->password != NULL &&
        !greet(node, REDLOCK__CMD_AUTH, redlock__encode_auth(&bytes, c->user, c->password), now_ns))
        return false;
    if (c->database != 0 &&
        !greet(node, REDLOCK__CMD_SELECT, redlock__encode_select(&bytes, c->database), now_ns))
        return false;
    if (!greet(node, REDLOCK__CMD_SETNAME, redlock__encode_setname(&bytes, name), now_ns))
        return false;
    for (size_t i = 0; !c->plain && i < sizeof(introduction) / sizeof(introduction[0]); i++)
        if (!greet(node, introduction[i], redlock__encode_fact(&bytes, introduction[i]), now_ns))
            return false;
    return true;
}

static bool read_handshake_reply(struct redlock__conn *node, const struct redisReply *reply,
                                 int64_t now_ns, struct redlock__reply *answer)
{
    const struct redlock__pending asked = *redlock__pending_at(&node->ring, 0);

    redlock__pending_pop(&node->ring);
    redlock__decode(asked.tag.command, reply, answer);
    redlock__server_info_update(&node->facts, asked.tag.command, reply, asked.queued_ns, now_ns);
    node->handshake_error[0] = '\0';
    if (reply->type == REDIS_REPLY_ERROR) {
        redlock__printable(node->handshake_error, sizeof node->handshake_error, reply->str,
                           reply->len);
        redlock__redact(node->handshake_error, sizeof node->handshake_error, node->config.password);
    }
    node->greeting--;
    /* Cluster nodes and Sentinels have no SELECT. Let INFO identify them, so that they are reported
     * as misconfigured rather than unreachable. They never vote. */
    if (asked.tag.command == REDLOCK__CMD_SELECT &&
        (redlock__error_is_from_cluster(answer->text) || redlock__is_refusal(answer->text))) {
        memcpy(node->select_error, answer->text, sizeof node->select_error);
        return true;
    }
    if (node->greeting == 0 && node->select_error[0] != '\0' &&
        node->facts.mode == REDLOCK__SERVER_STANDALONE) {
        memcpy(answer->text, node->select_error, sizeof answer->text);
        return false;
    }
    return answer->vote == REDLOCK_VOTE_OURS;
}

/* ---- queue and output --------------------------------------------------- */

static uint32_t owed(const struct redlock__conn *node)
{
    return node->ring.count - node->dropped;
}

/* ---- deadlines ----------------------------------------------------------- */

static int64_t connect_deadline(const struct redlock__conn *node)
{
    return redlock__add(node->connecting_since_ns, node->config.connect_timeout_ns);
}

static int64_t silence_deadline(const struct redlock__conn *node)
{
    if (owed(node) == 0)
        return REDLOCK__NEVER;
    int64_t since_ns =
        redlock__max(node->received_ns, redlock__pending_at(&node->ring, node->dropped)->queued_ns);
    return redlock__add(since_ns, node->config.silence_limit_ns);
}

/* Return when to close a connection to a replica. After a failover, only a new connection follows
 * the DNS name or load balancer to the new primary. */
static int64_t failover_deadline(const struct redlock__conn *node)
{
    if (node->facts.demotion[0] == '\0')
        return REDLOCK__NEVER;
    return redlock__add(node->ready_since_ns, REDLOCK__REPLICA_RETRY_MS * REDLOCK__MS);
}

/* Return the exact next deadline. The published deadline may be earlier. */
static int64_t next_deadline(const struct redlock__conn *node)
{
    if (node->phase == REDLOCK__CONN_DOWN)
        return node->retry_ns;
    if (node->phase != REDLOCK__CONN_READY)
        return redlock__min(connect_deadline(node), node->lookup_deadline_ns);
    return redlock__min(node->ring.min_deadline_ns,
                        redlock__min(silence_deadline(node), failover_deadline(node)));
}

static void set_deadline(struct redlock__conn *node, int64_t deadline_ns)
{
    node->deadline_ns = deadline_ns;
    if (node->config.all != NULL)
        node->config.all->deadline_ns = redlock__min(node->config.all->deadline_ns, deadline_ns);
}

/* ---- phases ------------------------------------------------------------- */

static void note_ready(struct redlock__conn *node)
{
    struct redlock__conn_summary *all = node->config.all;

    if (all == NULL)
        return;
    all->ready &= ~node->config.bit;
    if (node->phase == REDLOCK__CONN_READY)
        all->ready |= node->config.bit;
}

/* A quarter less to a quarter more, so that clients do not come back in step. */
static int64_t jittered_ns(struct redlock__conn *node, int64_t pause_ms)
{
    int64_t pause_ns = redlock__ms_to_ns(pause_ms);
    uint64_t part = redlock__random(&node->random) % ((uint64_t)pause_ns / 2 + 1);

    return pause_ns - pause_ns / 4 + (int64_t)part;
}

static void schedule_retry(struct redlock__conn *node, int64_t now_ns)
{
    bool was_ready = node->phase == REDLOCK__CONN_READY;
    if (was_ready && now_ns - node->ready_since_ns >= REDLOCK__BACKOFF_CAP_MS * REDLOCK__MS)
        node->pause_ms = 0;
    if (!was_ready)
        node->pause_ms = redlock__max(node->pause_ms, REDLOCK__BACKOFF_BASE_MS);
    node->retry_ns = redlock__add(now_ns, jittered_ns(node, node->pause_ms));
    node->pause_ms = redlock__min(redlock__max(node->pause_ms * 2, REDLOCK__BACKOFF_BASE_MS),
                                  REDLOCK__BACKOFF_CAP_MS);
}

/* The one place where the phase changes. */
static void enter(struct redlock__conn *node, enum redlock__conn_phase next, int64_t now_ns)
{
    assert(next == REDLOCK__CONN_DOWN ? node->phase != next : node->phase + 1 == next);
    switch (next) {
    case REDLOCK__CONN_DOWN:
        if (node->phase == REDLOCK__CONN_READY)
            node->disconnects++;
        schedule_retry(node, now_ns);
        break;
    case REDLOCK__CONN_CONNECTING:
        node->connecting_since_ns = now_ns;
        node->securing = false;
        node->lookup_deadline_ns = REDLOCK__NEVER;
        break;
    case REDLOCK__CONN_HANDSHAKE:
        node->sent = node->end = 0;
        node->handshake_error[0] = node->select_error[0] = '\0';
        break;
    case REDLOCK__CONN_READY:
        node->connects++;
        node->ready_since_ns = now_ns;
        node->received_ns = now_ns;
        break;
    }
    node->phase = next;
    node->changes++;
    note_ready(node);
    set_deadline(node, next_deadline(node));
}

/* Marks what the failed link owed, and says whether a SET may still be on its way. */
static bool drop_requests(struct redlock__conn *node)
{
    bool set_in_flight = false;
    node->ring.count -= node->greeting; /* nothing queues behind a greeting */
    node->greeting = 0;
    for (uint32_t i = node->dropped; i < node->ring.count; i++) {
        struct redlock__pending *e = redlock__pending_at(&node->ring, i);
        e->written = node->sent > e->begin;
        if (e->written &&
            (e->tag.command == REDLOCK__CMD_SET || e->tag.command == REDLOCK__CMD_GRANT ||
             e->tag.command == REDLOCK__CMD_EXTEND_NATIVE))
            set_in_flight = true;
    }
    node->dropped = node->ring.count;
    node->uneven = true;
    redlock__pending_disarm(&node->ring);
    return set_in_flight;
}

/* The one way down. */
__attribute__((format(printf, 3, 4))) static void fail(struct redlock__conn *node, int64_t now_ns,
                                                       const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(node->text, sizeof(node->text), format, arguments);
    va_end(arguments);
    redlock__printable(node->text, sizeof(node->text), node->text, strlen(node->text));

    node->closing = drop_requests(node) ? REDLOCK__TASK_ABORT : REDLOCK__TASK_CLOSE;
    free(node->out);
    node->out = NULL;
    node->out_size = node->out_head = node->out_tail = 0;
    redlock__reader_close(&node->replies);
    enter(node, REDLOCK__CONN_DOWN, now_ns);
}

/* ---- greeting ----------------------------------------------------------- */

static void fail_refused(struct redlock__conn *node, struct redlock__reply *answer, int64_t now_ns)
{
    /* Some servers and proxies repeat the arguments of a command they refuse. */
    redlock__redact(answer->text, sizeof(answer->text), node->config.password);
    fail(node, now_ns, "%s", answer->text);
}

static void greeting_answered(struct redlock__conn *node, const struct redisReply *reply,
                              int64_t now_ns)
{
    struct redlock__reply answer;

    if (!read_handshake_reply(node, reply, now_ns, &answer))
        fail_refused(node, &answer, now_ns);
    else if (node->greeting == 0)
        enter(node, REDLOCK__CONN_READY, now_ns);
}

/* ---- replies ------------------------------------------------------------ */

/* A primary that is full says so unasked and hangs up. */
static void fail_unasked(struct redlock__conn *node, const redisReply *reply, int64_t now_ns)
{
    struct redlock__reply answer;
    redlock__decode(REDLOCK__CMD_AUTH, reply, &answer);
    if (reply->type == REDIS_REPLY_ERROR)
        fail_refused(node, &answer, now_ns);
    else
        fail(node, now_ns, "protocol error: an answer to nothing asked");
}

/* Return true if the server rejects every command until the client logs in again. */
static bool requires_login(const redisReply *reply)
{
    return reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, "NOAUTH", 6) == 0;
}

/* Return the reply to the oldest request, or NULL if there is none or the connection failed. */
static redisReply *next_reply(struct redlock__conn *node, int64_t now_ns)
{
    const char *problem;
    struct redlock__pending *e = node->ring.count > 0 ? redlock__pending_at(&node->ring, 0) : NULL;
    bool asked = e != NULL && node->sent > e->begin;
    redisReply *reply = redlock__reader_next(&node->replies, &problem);
    if (reply == NULL && problem != NULL)
        fail(node, now_ns, "%s", problem);
    if (reply == NULL)
        return NULL;
    if (!asked || requires_login(reply)) {
        fail_unasked(node, reply, now_ns);
        freeReplyObject(reply);
        return NULL;
    }
    return reply;
}

/* Consumes the greeting's answers received so far, and nothing behind them. */
static void settle_greeting(struct redlock__conn *node, int64_t now_ns)
{
    while (node->phase == REDLOCK__CONN_HANDSHAKE && node->dropped == 0) {
        redisReply *reply = next_reply(node, now_ns);
        if (reply == NULL)
            return;
        greeting_answered(node, reply, now_ns);
        freeReplyObject(reply);
    }
}

/* Decode the reply to request `e`, record any server info in it, and free the reply. */
static void take_answer(struct redlock__conn *node, const struct redlock__pending *e,
                        redisReply *reply, int64_t now_ns, struct redlock__reply *answer)
{
    redlock__decode(e->tag.command, reply, answer);
    if (reply->type == REDIS_REPLY_ERROR || e->tag.command >= REDLOCK__CMD_INFO_SERVER)
        redlock__server_info_update(&node->facts, e->tag.command, reply, e->queued_ns, now_ns);
    if (failover_deadline(node) < node->deadline_ns)
        set_deadline(node, redlock__max(failover_deadline(node), now_ns));
    freeReplyObject(reply);
}

static bool pull_answer(struct redlock__conn *node, int64_t now_ns,
                        struct redlock__conn_event *event)
{
    const struct redlock__pending *e;
    redisReply *reply;

    if (node->phase != REDLOCK__CONN_READY)
        return false;
    reply = next_reply(node, now_ns);
    if (reply == NULL)
        return false;
    e = redlock__pending_at(&node->ring, 0);
    event->result = e->timed_out ? REDLOCK__RESULT_LATE : REDLOCK__RESULT_REPLY;
    event->tag = e->tag;
    event->written = event->timed_out = false;
    take_answer(node, e, reply, now_ns, &event->answer);
    redlock__pending_pop(&node->ring);
    return true;
}

/* ---- timeouts and drops ------------------------------------------------- */

static bool pull_timeout(struct redlock__conn *node, struct redlock__conn_event *event)
{
    const struct redlock__pending *e = redlock__pending_overdue(&node->ring, node->overdue_ns);
    if (e == NULL && node->deadline_ns <= node->overdue_ns)
        set_deadline(node, next_deadline(node));
    if (e == NULL)
        return false;
    *event = (struct redlock__conn_event){.result = REDLOCK__RESULT_TIMEOUT, .tag = e->tag};
    event->answer.vote = REDLOCK_VOTE_TIMEOUT;
    snprintf(event->answer.text, sizeof(event->answer.text), "no answer within %" PRId64 " ms",
             redlock__remaining_ms(e->deadline_ns, e->queued_ns));
    return true;
}

static bool pull_dropped(struct redlock__conn *node, struct redlock__conn_event *event)
{
    if (node->dropped == 0)
        return false;
    node->dropped--;
    const struct redlock__pending *e = redlock__pending_at(&node->ring, 0);
    *event = (struct redlock__conn_event){.result = REDLOCK__RESULT_DROPPED, .tag = e->tag};
    event->answer.vote = REDLOCK_VOTE_DOWN;
    memcpy(event->answer.text, node->text, sizeof(event->answer.text));
    event->written = e->written;
    event->timed_out = e->timed_out;
    redlock__pending_pop(&node->ring);
    return true;
}

/* ---- for the engine ----------------------------------------------------- */

struct redlock__conn *redlock__conn_new(const struct redlock__conn_config *config)
{
    struct redlock__conn *node = calloc(1, sizeof(*node));
    if (node == NULL)
        return NULL;
    node->config = *config;
    node->random = config->seed;
    node->connecting_since_ns = INT64_MIN;
    set_deadline(node, next_deadline(node));
    redlock__pending_init(&node->ring);
    return node;
}

void redlock__conn_free(struct redlock__conn *node)
{
    if (node == NULL)
        return;
    redlock__reader_close(&node->replies);
    free(node->out);
    redlock__pending_destroy(&node->ring);
    free(node);
}

enum redlock__conn_phase redlock__conn_phase(const struct redlock__conn *node)
{
    return node->phase;
}

uint32_t redlock__conn_changes(const struct redlock__conn *node)
{
    return node->changes;
}

int64_t redlock__conn_next_deadline(const struct redlock__conn *node)
{
    return node->deadline_ns;
}

const char *redlock__conn_address(const struct redlock__conn *node)
{
    return node->config.address;
}

const char *redlock__conn_text(const struct redlock__conn *node)
{
    return node->text;
}

uint32_t redlock__conn_pending(const struct redlock__conn *node)
{
    return owed(node) - node->greeting;
}

uint64_t redlock__conn_connects(const struct redlock__conn *node)
{
    return node->connects;
}

uint64_t redlock__conn_disconnects(const struct redlock__conn *node)
{
    return node->disconnects;
}

const struct redlock__server_info *redlock__conn_server_info(const struct redlock__conn *node)
{
    return &node->facts;
}

bool redlock__conn_supports(const struct redlock__conn *node, enum redlock__command command)
{
    switch (command) {
    case REDLOCK__CMD_SETNAME:
    case REDLOCK__CMD_INFO_SERVER:
    case REDLOCK__CMD_INFO_REPLICATION:
    case REDLOCK__CMD_INFO_MEMORY:
    case REDLOCK__CMD_SETTINGS:
    case REDLOCK__CMD_TIME:
    case REDLOCK__CMD_BLOCK:
        return !node->config.proxy;
    default:
        return true;
    }
}

bool redlock__conn_owes(const struct redlock__conn *node)
{
    return owed(node) > 0;
}

bool redlock__conn_request(struct redlock__conn *node, const struct redlock__tag *tag,
                           const struct redlock__bytes *bytes, int64_t deadline_ns, int64_t now_ns)
{
    if (node->phase != REDLOCK__CONN_READY)
        return false;
    if (owed(node) >= REDLOCK__CONN_MAX_PENDING) {
        fail(node, now_ns, "more than %d requests without an answer", REDLOCK__CONN_MAX_PENDING);
        return false;
    }
    if (node->out_tail - node->out_head + bytes->len > REDLOCK__CONN_MAX_OUT) {
        fail(node, now_ns, "more than %d bytes waiting to be sent", REDLOCK__CONN_MAX_OUT);
        return false;
    }
    if (!append_request(node, tag, bytes, deadline_ns, now_ns))
        return false;
    set_deadline(node, next_deadline(node));
    return true;
}

bool redlock__conn_pull(struct redlock__conn *node, int64_t now_ns,
                        struct redlock__conn_event *event)
{
    if (node->uneven && (pull_dropped(node, event) || pull_timeout(node, event)))
        return true;
    node->uneven = false;
    settle_greeting(node, now_ns);
    /* Reading may fail the link, and then there is something dropped to tell. */
    return pull_answer(node, now_ns, event) || pull_dropped(node, event);
}

void redlock__conn_hurry(struct redlock__conn *node, int64_t now_ns)
{
    int64_t since_ns = redlock__add(node->connecting_since_ns, REDLOCK__HURRY_MS * REDLOCK__MS);
    if (node->phase == REDLOCK__CONN_DOWN && now_ns > since_ns) {
        node->retry_ns = redlock__min(node->retry_ns, now_ns);
        set_deadline(node, node->retry_ns);
    }
}

bool redlock__conn_retry_due(const struct redlock__conn *node, int64_t now_ns)
{
    return node->phase == REDLOCK__CONN_DOWN && now_ns >= node->retry_ns;
}

void redlock__conn_set_credentials(struct redlock__conn *node, const char *user,
                                   const char *password, int64_t now_ns)
{
    node->config.user = user;
    node->config.password = password;
    /* The reply to AUTH may quote the old password, which can no longer be redacted. */
    if (node->phase == REDLOCK__CONN_HANDSHAKE)
        fail(node, now_ns, "the credentials changed during the handshake");
}

void redlock__conn_rest(struct redlock__conn *node, int64_t now_ns)
{
    if (node->phase != REDLOCK__CONN_DOWN)
        fail(node, now_ns, "not needed any more");
    node->deadline_ns = node->retry_ns = REDLOCK__NEVER;
}

void redlock__conn_handle_deadline(struct redlock__conn *node, int64_t now_ns)
{
    settle_greeting(node, now_ns);
    if (now_ns >= node->lookup_deadline_ns)
        node->lookup_deadline_ns = REDLOCK__NEVER;
    node->overdue_ns = now_ns;
    node->uneven = true;
    bool ready = node->phase == REDLOCK__CONN_READY;
    bool greeting = node->phase == REDLOCK__CONN_HANDSHAKE;
    if (ready && now_ns >= failover_deadline(node))
        fail(node, now_ns, "%s; reconnecting to find the primary", node->facts.demotion);
    else if (ready && now_ns >= silence_deadline(node))
        fail(node, now_ns, "silent for %" PRId64 " ms",
             node->config.silence_limit_ns / REDLOCK__MS);
    if ((greeting || node->phase == REDLOCK__CONN_CONNECTING) && now_ns >= connect_deadline(node))
        fail(node, now_ns, "%s within %" PRId64 " ms%s",
             greeting ? "no answer to the greeting" : "no connection",
             node->config.connect_timeout_ns / REDLOCK__MS,
             node->securing && !greeting ? ": no reply to the TLS handshake" : "");
}

/* ---- for the driver ----------------------------------------------------- */

bool redlock__conn_has_task(const struct redlock__conn *node, int64_t now_ns)
{
    return node->closing != REDLOCK__TASK_NONE || redlock__conn_retry_due(node, now_ns);
}

enum redlock__conn_task redlock__conn_take_task(struct redlock__conn *node, int64_t now_ns)
{
    enum redlock__conn_task task = node->closing;
    node->closing = REDLOCK__TASK_NONE;
    if (task != REDLOCK__TASK_NONE || !redlock__conn_has_task(node, now_ns))
        return task;
    enter(node, REDLOCK__CONN_CONNECTING, now_ns);
    return REDLOCK__TASK_CONNECT;
}

void redlock__conn_start_lookup_timer(struct redlock__conn *node)
{
    int64_t wait_ns =
        redlock__min(REDLOCK__LOOKUP_WAIT_MS * REDLOCK__MS, node->config.connect_timeout_ns / 2);

    node->lookup_deadline_ns = redlock__add(node->connecting_since_ns, wait_ns);
    set_deadline(node, next_deadline(node));
}

bool redlock__conn_lookup_is_overdue(const struct redlock__conn *node)
{
    return node->lookup_deadline_ns == REDLOCK__NEVER;
}

void redlock__conn_securing(struct redlock__conn *node)
{
    node->securing = node->phase == REDLOCK__CONN_CONNECTING;
}

void redlock__conn_connected(struct redlock__conn *node, int64_t now_ns)
{
    if (node->phase != REDLOCK__CONN_CONNECTING)
        return;
    enter(node, REDLOCK__CONN_HANDSHAKE, now_ns);
    node->facts = (struct redlock__server_info){0};
    if (!redlock__reader_open(&node->replies) || !send_handshake(node, now_ns))
        fail(node, now_ns, "out of memory");
}

void redlock__conn_fail(struct redlock__conn *node, const char *text, int64_t now_ns)
{
    /* The server may have sent an error that explains why it closed the connection. */
    settle_greeting(node, now_ns);
    if (node->phase == REDLOCK__CONN_HANDSHAKE && node->handshake_error[0] != '\0')
        fail(node, now_ns, "%s; %s", node->handshake_error, text);
    else if (node->phase != REDLOCK__CONN_DOWN)
        fail(node, now_ns, "%s", text);
}

void redlock__conn_receive(struct redlock__conn *node, const char *data, size_t len, int64_t now_ns)
{
    node->received_ns = now_ns;
    if (!redlock__reader_feed(&node->replies, data, len))
        fail(node, now_ns, "out of memory");
}
