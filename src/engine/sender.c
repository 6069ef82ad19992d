/*
 * The engine's fifth part: extend and release by the server's own compare-and-act commands where it
 * has them, else by script. See engine_state.h.
 *
 * What a server has is read off its version in the greeting (facts.c). A command it refuses all the
 * same, for a user's lack of rights or because a proxy doesn't know it, is asked again the other
 * way at once, in the same round, and isn't tried again on that connection.
 *
 * Release. Natively where it can be. A removal that removed nothing doesn't say whether the key is
 * gone or somebody else's: where a lease waits for that, one GET behind it does.
 *
 * Extend. A script never shortens a key's TTL, but SET does. A native extend therefore requests the
 * longest TTL that any holder of the token may rely on. If the caller wants less, a script is
 * preferred. For an exported lock that TTL is the maximum TTL. Standard mode has no maximum, so it
 * extends exported locks only by script. grant.c tracks the native extends that were left on closed
 * connections, and docs/safety.md has the argument.
 */
/*
 * Sends the GRANT and SETTLE requests of fenced locks. See "Fencing" in docs/safety.md.
 */
#include "engine/sender.h"

#include <stdio.h>
#include <string.h>

#include "lock/fanout.h"
#include "lock/key_table.h"
#include "util/arith.h"

enum way {
    BY_ASKING, /* by the script that tells whether somebody waits (wake.h) */
    BY_SCRIPT,
    BY_SET_IFEQ,
    BY_DELIFEQ,
    BY_DELEX,
    WAYS
};

static const char *const rights[WAYS] = {"+eval", "+eval", "+set +get", "+delifeq", "+delex"};

/* What is asked for, whichever way. */
struct question {
    struct redlock__sender *sender;
    struct redlock__claim *grant;
    enum redlock__command command; /* EXTEND or RELEASE */
    uint32_t round_no;
    int64_t ttl_ms;
    int64_t deadline_ns, now_ns;
    struct redlock__token_text token;
};

/* The best of `can`; BY_SCRIPT: none is native. */
static enum way native_way(uint32_t can, enum redlock__command command)
{
    if (command == REDLOCK__CMD_EXTEND)
        return (can & REDLOCK__CAN_SET_IFEQ) != 0 ? BY_SET_IFEQ : BY_SCRIPT;
    if ((can & REDLOCK__CAN_DELIFEQ) != 0)
        return BY_DELIFEQ;
    return (can & REDLOCK__CAN_DELEX) != 0 ? BY_DELEX : BY_SCRIPT;
}

/* Return the REDLOCK__CAN_* commands that a server has and that are safe to use for `grant`. */
static uint32_t safe_commands(const struct redlock__sender *sender,
                              const struct redlock__claim *grant,
                              const struct redlock__server_info *facts)
{
    if (grant->shared && !sender->monitor->fleet.strict)
        return facts->native & ~(uint32_t)REDLOCK__CAN_SET_IFEQ;
    return facts->native;
}

/* Return the longest TTL that any holder of the token may rely on. */
static int64_t longest(const struct redlock__sender *sender, const struct redlock__claim *grant)
{
    return grant->shared ? redlock__max(grant->ttl_ms, sender->monitor->fleet.longest_ttl_ms)
                         : grant->ttl_ms;
}

/* Return true if a native extend would keep the key for longer than the caller requested, or could
 * shorten it for another holder that has a larger maximum TTL. */
static bool script_is_better(const struct redlock__claim *grant, enum redlock__command command,
                             int64_t ttl_ms)
{
    return command == REDLOCK__CMD_EXTEND && (grant->shared || ttl_ms < grant->ttl_ms);
}

/* Mask: where the script for a release also tells whether somebody waits. */
static uint32_t asking(const struct redlock__claim *grant, enum redlock__command command)
{
    if (command != REDLOCK__CMD_RELEASE || grant->asked_at == 0)
        return 0;
    return UINT32_C(1) << (grant->asked_at - 1);
}

/* Masks of `nodes`, by way. scripts: they are preferred; where somebody is asked whether others
 * wait they are, too. */
static void choose(const struct redlock__sender *sender, const struct redlock__claim *grant,
                   enum redlock__command command, uint32_t nodes, bool scripts, uint32_t by[WAYS])
{
    uint32_t by_script = nodes, ask = asking(grant, command);

    for (; nodes != 0; nodes &= nodes - 1) {
        uint32_t i = redlock__first(nodes), bit = UINT32_C(1) << i;
        const struct redlock__server_info *facts =
            redlock__conn_server_info(sender->conns->nodes[i]);
        enum way native =
            native_way(safe_commands(sender, grant, facts) & ~facts->refused, command);

        if (native == BY_SCRIPT ||
            ((scripts || (ask & bit) != 0) && (facts->refused & REDLOCK__CAN_EVAL) == 0))
            continue;
        by[native] |= bit;
        by_script &= ~bit;
    }
    by[BY_ASKING] = by_script & ask;
    by[BY_SCRIPT] = by_script & ~ask;
}

/* What a native extend asks for. */
static int64_t native_ttl_ms(const struct question *q)
{
    return redlock__max(q->ttl_ms, longest(q->sender, q->grant));
}

static void encode(struct redlock__bytes *bytes, const struct question *q, enum way way)
{
    const struct redlock__key *name = q->grant->name;
    const char *token = q->token.hex;

    switch (way) {
    case BY_ASKING:
        redlock__encode_release_asking(bytes, name->key, name->len, token);
        break;
    case BY_SET_IFEQ:
        redlock__encode_extend_native(bytes, name->key, name->len, token, native_ttl_ms(q));
        break;
    case BY_DELIFEQ:
        redlock__encode_delifeq(bytes, name->key, name->len, token);
        break;
    case BY_DELEX:
        redlock__encode_delex(bytes, name->key, name->len, token);
        break;
    default: /* BY_SCRIPT */
        if (q->command == REDLOCK__CMD_EXTEND)
            redlock__encode_extend(bytes, name->key, name->len, token, q->ttl_ms);
        else
            redlock__encode_release(bytes, name->key, name->len, token);
        break;
    }
}

/* Return the deadline for a request to `nodes`. A follow-up request shares the deadline of its
 * round. The round must be waiting for all of `nodes` or for none of them. */
static int64_t deadline_for(const struct redlock__sender *sender,
                            const struct redlock__claim *grant, uint32_t nodes, uint32_t round_no,
                            int64_t now_ns)
{
    const struct redlock__lease *lease = grant->lease;

    if (lease != NULL && lease->round_no == round_no && (lease->round.owed & nodes) != 0)
        now_ns = lease->round.start_ns;
    return redlock__fanout_deadline(sender->conns, grant, now_ns);
}

/* To `nodes`, all the same bytes; returns those that took it. */
static uint32_t send_by(const struct question *q, enum way way, uint32_t nodes)
{
    struct redlock__tag tag = {
        .owner = q->grant, .command = q->command, .round = q->round_no, .ttl_ms = q->ttl_ms};
    uint32_t sent;
    struct redlock__bytes bytes;

    if (way == BY_SET_IFEQ) {
        tag.command = REDLOCK__CMD_EXTEND_NATIVE;
        tag.ttl_ms = native_ttl_ms(q);
    } else if (way == BY_DELIFEQ || way == BY_DELEX) {
        tag.command = REDLOCK__CMD_RELEASE_NATIVE;
    }
    encode(&bytes, q, way);
    sent = redlock__fanout_send(q->sender->conns, q->grant, &tag, &bytes, nodes, q->deadline_ns,
                                q->now_ns);
    if (way == BY_SET_IFEQ)
        redlock__claim_asked(q->grant, sent, q->round_no, tag.ttl_ms, q->now_ns);
    else if (q->command == REDLOCK__CMD_RELEASE)
        redlock__claim_removing(q->grant, sent);
    return sent;
}

/* Nobody waits for an answer any more, but that the key is gone. */
static bool is_stale(const struct redlock__conn_event *event)
{
    const struct redlock__claim *grant = event->tag.owner;

    return grant->lease == NULL || grant->lease->round_no != event->tag.round;
}

/* In place of the request whose answer this is. False: it could not be sent. */
static bool ask_again(struct redlock__sender *sender, uint32_t node, enum way way,
                      enum redlock__command command, const struct redlock__conn_event *event,
                      int64_t now_ns)
{
    struct redlock__claim *grant = event->tag.owner;
    uint32_t bit = UINT32_C(1) << node;
    struct question q = {.sender = sender,
                         .grant = grant,
                         .command = command,
                         .round_no = event->tag.round,
                         .ttl_ms = event->tag.ttl_ms,
                         .deadline_ns = deadline_for(sender, grant, bit, event->tag.round, now_ns),
                         .now_ns = now_ns,
                         .token = redlock__claim_token(grant)};
    bool sent = send_by(&q, way, bit) != 0;

    grant->requests -= sent; /* that of the event */
    return sent;
}

static bool ask_owner(struct redlock__sender *sender, uint32_t node,
                      const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__claim *grant = event->tag.owner;
    struct redlock__tag tag = {
        .owner = grant, .command = REDLOCK__CMD_OWNER, .round = event->tag.round};
    uint32_t bit = UINT32_C(1) << node, sent;
    int64_t deadline_ns = deadline_for(sender, grant, bit, tag.round, now_ns);
    struct redlock__bytes bytes;

    redlock__encode_get(&bytes, grant->name->key, grant->name->len);
    sent = redlock__fanout_send(sender->conns, grant, &tag, &bytes, bit, deadline_ns, now_ns);
    redlock__claim_removing(grant, sent);
    grant->requests -= sent != 0;
    return sent != 0;
}

/* Append a remedy to the server's error when scripts and all `safe` native commands are refused. */
static void append_remedy(const struct redlock__server_info *facts, uint32_t safe,
                          enum redlock__command command, struct redlock__reply *answer)
{
    enum way native = native_way(facts->native, command);
    const char *script =
        command == REDLOCK__CMD_EXTEND ? "+eval +get +pttl +pexpire" : "+eval +get +del";
    size_t used = strlen(answer->text), room = sizeof answer->text - used;

    if (!redlock__error_is_acl(answer->text))
        (void)snprintf(answer->text + used, room, "; enable EVAL on the server");
    else if (native == BY_SCRIPT)
        (void)snprintf(answer->text + used, room, "; grant %s", script);
    else if (native_way(safe, command) == BY_SCRIPT)
        (void)snprintf(answer->text + used, room,
                       "; grant %s, or use strict mode, to extend an exported lock", script);
    else
        (void)snprintf(answer->text + used, room, "; grant %s, or %s", script, rights[native]);
}

/* A command was refused. True: it was asked the other way. */
static bool go_round(struct redlock__sender *sender, uint32_t node, enum redlock__command command,
                     struct redlock__conn_event *event, int64_t now_ns)
{
    const struct redlock__server_info *facts =
        redlock__conn_server_info(sender->conns->nodes[node]);
    uint32_t safe = safe_commands(sender, event->tag.owner, facts);
    enum way way = native_way(safe & ~facts->refused, command);

    if (event->answer.vote != REDLOCK_VOTE_ERROR || !redlock__is_refusal(event->answer.text))
        return false;
    if (way == BY_SCRIPT && (facts->refused & REDLOCK__CAN_EVAL) != 0) {
        append_remedy(facts, safe, command, &event->answer);
        return false;
    }
    if (way == BY_SCRIPT && (asking(event->tag.owner, command) >> node & 1) != 0)
        way = BY_ASKING;
    if (command == REDLOCK__CMD_EXTEND && is_stale(event))
        return false;
    return ask_again(sender, node, way, command, event, now_ns);
}

/* What SET with GET gave is what was there before. */
static void judge_extend(struct redlock__conn_event *event)
{
    const struct redlock__claim *grant = event->tag.owner;

    if (event->answer.vote != REDLOCK_VOTE_OTHER_OWNER)
        return;
    if (strcmp(event->answer.text, redlock__claim_token(grant).hex) == 0)
        event->answer.vote = REDLOCK_VOTE_OURS;
    event->answer.text[0] = '\0'; /* as a script says it */
}

/* An earlier SET of ours may have arrived in between: it is removed once more, later. */
static void judge_owner(struct redlock__conn_event *event)
{
    const struct redlock__claim *grant = event->tag.owner;

    if (event->answer.vote != REDLOCK_VOTE_OTHER_OWNER)
        return;
    if (strcmp(event->answer.text, redlock__claim_token(grant).hex) != 0) {
        event->answer.text[0] = '\0';
        return;
    }
    event->answer.vote = REDLOCK_VOTE_ERROR;
    (void)snprintf(event->answer.text, sizeof event->answer.text,
                   "a late SET recreated the key after the release");
}

static bool extend_news(struct redlock__sender *sender, uint32_t node,
                        struct redlock__conn_event *event, bool answered, int64_t now_ns)
{
    struct redlock__claim *grant = event->tag.owner;

    event->tag.command = REDLOCK__CMD_EXTEND;
    if (event->result == REDLOCK__RESULT_DROPPED) {
        grant->asked &= ~(UINT32_C(1) << node);
        if (event->written)
            redlock__claim_left(grant, node, event->tag.ttl_ms);
    }
    if (!answered)
        return false;
    redlock__claim_told(grant, node, event->tag.round);
    judge_extend(event);
    return go_round(sender, node, REDLOCK__CMD_EXTEND, event, now_ns);
}

static bool release_news(struct redlock__sender *sender, uint32_t node,
                         struct redlock__conn_event *event, bool answered, int64_t now_ns)
{
    enum redlock__command command = event->tag.command;

    event->tag.command = REDLOCK__CMD_RELEASE;
    if (!answered)
        return false;
    if (command == REDLOCK__CMD_OWNER) {
        judge_owner(event);
        return false;
    }
    if (event->answer.vote == REDLOCK_VOTE_FREE) {
        if (is_stale(event))
            return false;
        if (ask_owner(sender, node, event, now_ns))
            return true;
        event->answer.vote = REDLOCK_VOTE_ERROR;
        (void)snprintf(event->answer.text, sizeof event->answer.text,
                       "the release deleted no key, and the owner could not be queried");
        return false;
    }
    return go_round(sender, node, REDLOCK__CMD_RELEASE, event, now_ns);
}

uint32_t redlock__sender_send(struct redlock__sender *sender, struct redlock__claim *grant,
                              enum redlock__command command, uint32_t round_no, uint32_t nodes,
                              int64_t ttl_ms, int64_t now_ns)
{
    struct question q = {.sender = sender,
                         .grant = grant,
                         .command = command,
                         .round_no = round_no,
                         .ttl_ms = ttl_ms,
                         .deadline_ns = deadline_for(sender, grant, nodes, round_no, now_ns),
                         .now_ns = now_ns,
                         .token = redlock__claim_token(grant)};
    bool scripts = script_is_better(grant, command, ttl_ms);
    uint32_t by[WAYS] = {0}, sent = 0;

    choose(sender, grant, command, nodes, scripts, by); /* before sending changes the longest ttl */
    for (uint32_t way = 0; nodes != 0; nodes &= ~by[way++])
        if (by[way] != 0)
            sent |= send_by(&q, (enum way)way, by[way]);
    return sent;
}

bool redlock__sender_translate_event(struct redlock__sender *sender, uint32_t node,
                                     struct redlock__conn_event *event, int64_t now_ns)
{
    bool answered = event->result == REDLOCK__RESULT_REPLY || event->result == REDLOCK__RESULT_LATE;

    switch (event->tag.command) {
    case REDLOCK__CMD_EXTEND:
    case REDLOCK__CMD_RELEASE:
        return event->answer.vote == REDLOCK_VOTE_ERROR && answered &&
               go_round(sender, node, event->tag.command, event, now_ns);
    case REDLOCK__CMD_EXTEND_NATIVE:
        return extend_news(sender, node, event, answered, now_ns);
    case REDLOCK__CMD_RELEASE_NATIVE:
    case REDLOCK__CMD_OWNER:
        return release_news(sender, node, event, answered, now_ns);
    default: /* as it is */
        return false;
    }
}

uint32_t redlock__sender_send_fenced(struct redlock__sender *sender, struct redlock__lease *lease,
                                     enum redlock__command command, uint32_t round_no,
                                     uint32_t nodes, int64_t now_ns)
{
    struct redlock__claim *grant = lease->grant;
    const struct redlock__key *name = grant->name;
    struct redlock__token_text token = redlock__claim_token(grant);
    struct redlock__tag tag = {.owner = grant, .command = command, .round = round_no};
    int64_t deadline_ns = redlock__conn_set_node_deadline(sender->conns, grant->ttl_ms, now_ns);
    uint32_t sent = 0;
    struct redlock__bytes bytes;

    for (uint32_t i = 0; i < sender->conns->n; i++) {
        const char *base = sender->monitor->members[i].facts.base_text;

        if ((nodes >> i & 1) == 0)
            continue;
        if (command == REDLOCK__CMD_GRANT)
            redlock__encode_grant(&bytes, name->key, name->len, token.hex, grant->ttl_ms,
                                  redlock__key_contention(name)->heard, base);
        else
            redlock__encode_settle(&bytes, name->key, name->len, token.hex, lease->fence, base);
        sent |= redlock__fanout_send(sender->conns, grant, &tag, &bytes, UINT32_C(1) << i,
                                     deadline_ns, now_ns);
    }
    return sent;
}

/* Records the highest token seen for the key, so that the next GRANT brings lagging nodes up to
 * date. This only saves a round trip, so an allocation failure is ignored. */
void redlock__sender_record_fence(const struct redlock__claim *grant,
                                  const struct redlock__reply *answer)
{
    struct redlock__contention *others;

    if (answer->vote != REDLOCK_VOTE_OURS ||
        answer->value <= redlock__key_contention(grant->name)->heard)
        return;
    others = redlock__key_ensure_contention(grant->name);
    if (others != NULL)
        others->heard = answer->value;
}
