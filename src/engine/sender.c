/*
 * Extend, release and fencing requests.
 *
 * The server version determines which native compare-and-set commands are available. If an ACL or a
 * proxy refuses a command, the request is repeated with another method in the same round. The
 * refused command is not used again on that connection.
 *
 * A native release that deletes nothing cannot distinguish a missing key from another owner. If a
 * lease waits for the result, a GET follows.
 *
 * The extend script never shortens a key's TTL, but SET IFEQ does. It is therefore used only where
 * scripts are refused, and only by the process that acquired the lock. lock/claim.h explains the
 * limit that it puts on later extends.
 */
#include "engine/sender.h"

#include <stdio.h>
#include <string.h>

#include "lock/fanout.h"
#include "lock/key_table.h"
#include "util/arith.h"

/* The commands that can implement an extend or release. */
enum method {
    BY_WAITER_SCRIPT, /* release script that also checks for waiters (waiter.h) */
    BY_SCRIPT,
    BY_SET_IFEQ,
    BY_DELIFEQ,
    BY_DELEX,
    METHOD_COUNT
};

/* The ACL rules that each method needs, for error messages. */
static const char *const permissions[METHOD_COUNT] = {"+eval", "+eval", "+set +get", "+delifeq",
                                                      "+delex"};

/* An extend or release, independent of the method that implements it. */
struct request {
    struct redlock__sender *sender;
    struct redlock__claim *claim;
    enum redlock__command command; /* EXTEND or RELEASE */
    uint32_t round_no;
    int64_t ttl_ms; /* for a release, the remainder of the minimum hold, or 0 to delete the key */
    int64_t deadline_ns, now_ns;
    struct redlock__value value;
};

/* Return the preferred way to set a TTL (SET IFEQ) or, if ttl_ms is 0, to delete the key (DELIFEQ,
 * then DELEX) among the `available` REDLOCK__CAN_* bits. Returns BY_SCRIPT if there is none. */
static enum method best_method(uint32_t available, int64_t ttl_ms)
{
    if (ttl_ms > 0)
        return (available & REDLOCK__CAN_SET_IFEQ) != 0 ? BY_SET_IFEQ : BY_SCRIPT;
    if ((available & REDLOCK__CAN_DELIFEQ) != 0)
        return BY_DELIFEQ;
    return (available & REDLOCK__CAN_DELEX) != 0 ? BY_DELEX : BY_SCRIPT;
}

/* Return the compare-and-set commands, as REDLOCK__CAN_* bits, that the server has and that may
 * implement `command`. An importer does not know the longest TTL that the lock has had. */
static uint32_t safe_commands(const struct redlock__claim *claim, enum redlock__command command,
                              const struct redlock__server_info *info)
{
    return command == REDLOCK__CMD_EXTEND && claim->imported_value != NULL ? 0
                                                                           : info->native_commands;
}

/* Return the mask of the node whose release must also check whether other clients wait for the
 * lock, or 0 if there is none or `command` is not a release. */
static uint32_t waiter_check_mask(const struct redlock__claim *claim, enum redlock__command command)
{
    if (command != REDLOCK__CMD_RELEASE || claim->waiter_check_node == 0)
        return 0;
    return UINT32_C(1) << (claim->waiter_check_node - 1);
}

/* Partition `nodes` in the zeroed array by_method by the command that will extend or release the
 * key. Where scripts are permitted, only a release that does not check for waiters is native. */
static void choose_methods(const struct redlock__sender *sender, const struct redlock__claim *claim,
                           enum redlock__command command, uint32_t nodes, int64_t ttl_ms,
                           uint32_t by_method[METHOD_COUNT])
{
    bool prefer_script = command == REDLOCK__CMD_EXTEND;
    uint32_t by_script = nodes, check_nodes = waiter_check_mask(claim, command);

    for (; nodes != 0; nodes &= nodes - 1) {
        uint32_t i = redlock__first_node(nodes), bit = UINT32_C(1) << i;
        const struct redlock__server_info *info =
            redlock__conn_server_info(sender->conns->slots[i]);
        enum method native =
            best_method(safe_commands(claim, command, info) & ~info->rejected_commands, ttl_ms);

        if (native == BY_SCRIPT || ((prefer_script || (check_nodes & bit) != 0) &&
                                    (info->rejected_commands & REDLOCK__CAN_EVAL) == 0))
            continue;
        by_method[native] |= bit;
        by_script &= ~bit;
    }
    by_method[BY_WAITER_SCRIPT] = by_script & check_nodes;
    by_method[BY_SCRIPT] = by_script & ~check_nodes;
}

/* Encode an extend or release as the script or Redis command that `method` selects. The caller must
 * free `bytes`. */
static void encode_request(struct redlock__bytes *bytes, const struct request *request,
                           enum method method)
{
    const struct redlock__key *key = request->claim->key;
    const char *value = request->value.text;

    switch (method) {
    case BY_WAITER_SCRIPT:
        redlock__encode_release_check_waiters(bytes, key->bytes, key->len, value);
        break;
    case BY_SET_IFEQ:
        if (request->command == REDLOCK__CMD_RELEASE)
            redlock__encode_replace_native(bytes, key->bytes, key->len, value,
                                           redlock__value_released(value).text, request->ttl_ms);
        else
            redlock__encode_extend_native(bytes, key->bytes, key->len, value,
                                          redlock__claim_pin_ttl(request->claim, request->ttl_ms));
        break;
    case BY_DELIFEQ:
        redlock__encode_delifeq(bytes, key->bytes, key->len, value);
        break;
    case BY_DELEX:
        redlock__encode_delex(bytes, key->bytes, key->len, value);
        break;
    default: /* BY_SCRIPT */
        if (request->command == REDLOCK__CMD_EXTEND)
            redlock__encode_extend(bytes, key->bytes, key->len, value, request->ttl_ms);
        else if (request->ttl_ms > 0)
            redlock__encode_release_hold(bytes, key->bytes, key->len, value, request->ttl_ms);
        else
            redlock__encode_release(bytes, key->bytes, key->len, value);
        break;
    }
}

/* Return the reply deadline for a request to `nodes`: one node timeout from the start of the
 * lease's current round if it awaits their votes, otherwise from now. The round must be waiting for
 * all of `nodes` or for none of them. */
static int64_t request_deadline(const struct redlock__sender *sender,
                                const struct redlock__claim *claim, uint32_t nodes,
                                uint32_t round_no, int64_t now_ns)
{
    const struct redlock__lease *lease = claim->lease;

    if (lease != NULL && lease->round_no == round_no && (lease->round.pending & nodes) != 0)
        now_ns = lease->round.start_ns;
    return redlock__fanout_deadline(sender->conns, claim, now_ns);
}

/* Queue an extend or release on `nodes` as the script or Redis command that `method` selects.
 * Record a release as in flight. Returns the nodes on which it was queued. */
static uint32_t send_with_method(const struct request *request, enum method method, uint32_t nodes)
{
    struct redlock__tag tag = {.owner = request->claim,
                               .command = request->command,
                               .round = request->round_no,
                               .ttl_ms = request->ttl_ms};
    uint32_t sent;
    struct redlock__bytes bytes;

    if (method == BY_SET_IFEQ && request->command == REDLOCK__CMD_RELEASE) {
        tag.command = REDLOCK__CMD_HOLD_NATIVE;
    } else if (method == BY_SET_IFEQ) {
        tag.command = REDLOCK__CMD_EXTEND_NATIVE;
    } else if (method == BY_DELIFEQ || method == BY_DELEX) {
        tag.command = REDLOCK__CMD_RELEASE_NATIVE;
    }
    encode_request(&bytes, request, method);
    sent = redlock__fanout_send(request->sender->conns, request->claim, &tag, &bytes, nodes,
                                request->deadline_ns, request->now_ns);
    if (tag.command == REDLOCK__CMD_EXTEND_NATIVE)
        redlock__claim_extend_sent(request->claim, request->ttl_ms, request->now_ns);
    else if (request->command == REDLOCK__CMD_RELEASE)
        redlock__claim_release_sent(request->claim, sent);
    return sent;
}

/* Return true if the event's request no longer has a lease, or was not sent for the lease's latest
 * attempt, extend or release. */
static bool event_is_stale(const struct redlock__conn_event *event)
{
    const struct redlock__claim *claim = event->tag.owner;

    return claim->lease == NULL || claim->lease->round_no != event->tag.round;
}

/* Queue the event's extend or release again on `node`, as the script or Redis command that `method`
 * selects. The new request replaces the old one. Returns false if it could not be queued. */
static bool resend_request(struct redlock__sender *sender, uint32_t node, enum method method,
                           enum redlock__command command, const struct redlock__conn_event *event,
                           int64_t now_ns)
{
    struct redlock__claim *claim = event->tag.owner;
    uint32_t bit = UINT32_C(1) << node;
    struct request request = {.sender = sender,
                              .claim = claim,
                              .command = command,
                              .round_no = event->tag.round,
                              .ttl_ms = event->tag.ttl_ms,
                              .deadline_ns =
                                  request_deadline(sender, claim, bit, event->tag.round, now_ns),
                              .now_ns = now_ns,
                              .value = redlock__claim_value(claim)};
    bool sent = send_with_method(&request, method, bit) != 0;

    claim->requests -= sent; /* The event's own request is complete. */
    return sent;
}

/* Queue GET after DELIFEQ or DELEX deleted nothing, to distinguish a missing key from another
 * owner. The GET replaces the event's request. Returns false if it could not be queued. */
static bool query_owner(struct redlock__sender *sender, uint32_t node,
                        const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__claim *claim = event->tag.owner;
    struct redlock__tag tag = {
        .owner = claim, .command = REDLOCK__CMD_CHECK_OWNER, .round = event->tag.round};
    uint32_t bit = UINT32_C(1) << node, sent;
    int64_t deadline_ns = request_deadline(sender, claim, bit, tag.round, now_ns);
    struct redlock__bytes bytes;

    redlock__encode_get(&bytes, claim->key->bytes, claim->key->len);
    sent = redlock__fanout_send(sender->conns, claim, &tag, &bytes, bit, deadline_ns, now_ns);
    redlock__claim_release_sent(claim, sent);
    claim->requests -= sent != 0;
    return sent != 0;
}

/* Append a remedy (enable EVAL, or the ACL rules to grant) to the error text when the server
 * refuses every usable way to extend or release. A connection keeps trying EVAL, but never retries
 * a refused compare-and-set command. */
static void append_remedy(uint32_t safe, enum redlock__command command, int64_t ttl_ms,
                          struct redlock__reply *reply)
{
    enum method native = best_method(safe, ttl_ms);
    const char *script =
        command == REDLOCK__CMD_EXTEND ? "+eval +get +pttl +pexpire" : "+eval +get +del";
    size_t used = strlen(reply->text), room = sizeof reply->text - used;

    if (!redlock__error_is_acl(reply->text))
        (void)snprintf(reply->text + used, room, "; enable EVAL on the server");
    else if (native == BY_SCRIPT)
        (void)snprintf(reply->text + used, room, "; grant %s", script);
    else
        (void)snprintf(reply->text + used, room, "; grant %s, or %s and restart the client", script,
                       permissions[native]);
}

/* Resend an extend or release as another command or script if the server refused its command,
 * unless it is an outdated extend. Returns true if it was resent. If no alternative remains, append
 * a remedy to the error text. */
static bool try_fallback(struct redlock__sender *sender, uint32_t node,
                         enum redlock__command command, struct redlock__conn_event *event,
                         int64_t now_ns)
{
    const struct redlock__server_info *info = redlock__conn_server_info(sender->conns->slots[node]);
    uint32_t safe = safe_commands(event->tag.owner, command, info);
    enum method method = best_method(safe & ~info->rejected_commands, event->tag.ttl_ms);

    if (event->reply.vote != REDLOCK_VOTE_ERROR ||
        !redlock__error_rejects_command(event->reply.text))
        return false;
    if (method == BY_SCRIPT && (info->rejected_commands & REDLOCK__CAN_EVAL) != 0) {
        append_remedy(safe, command, event->tag.ttl_ms, &event->reply);
        return false;
    }
    if (method == BY_SCRIPT && (waiter_check_mask(event->tag.owner, command) >> node & 1) != 0)
        method = BY_WAITER_SCRIPT;
    if (command == REDLOCK__CMD_EXTEND && event_is_stale(event))
        return false;
    return resend_request(sender, node, method, command, event, now_ns);
}

/* Change the vote of a SET IFEQ GET reply to OURS if the returned value is this lock's, and remove
 * any value from the reply text. Replies without a value are unchanged. */
static void interpret_extend_reply(struct redlock__conn_event *event)
{
    const struct redlock__claim *claim = event->tag.owner;

    if (event->reply.vote != REDLOCK_VOTE_OTHER_OWNER)
        return;
    if (strcmp(event->reply.text, redlock__claim_value(claim).text) == 0)
        event->reply.vote = REDLOCK_VOTE_OURS;
    event->reply.text[0] = '\0'; /* Match the script's reply, which has no text. */
}

/* Interpret the GET that follows an unsuccessful DELIFEQ or DELEX. This lock's own value means that
 * a late SET arrived, and becomes an error so that the release is retried. Another owner's value is
 * removed from the reply text. */
static void interpret_owner_reply(struct redlock__conn_event *event)
{
    const struct redlock__claim *claim = event->tag.owner;

    if (event->reply.vote != REDLOCK_VOTE_OTHER_OWNER)
        return;
    if (strcmp(event->reply.text, redlock__claim_value(claim).text) != 0) {
        event->reply.text[0] = '\0';
        return;
    }
    event->reply.vote = REDLOCK_VOTE_ERROR;
    (void)snprintf(event->reply.text, sizeof event->reply.text,
                   "a late SET recreated the key after the release");
}

/* Rewrite the outcome of a native release or its follow-up GET as a RELEASE event. Returns true if
 * another request replaced the event: a GET for the owner if nothing was deleted and a lease needs
 * the result, or a fallback if the command was refused. If the GET cannot be queued or finds this
 * lock's value, the event becomes an error. */
static bool translate_native_release(struct redlock__sender *sender, uint32_t node,
                                     struct redlock__conn_event *event, bool replied,
                                     int64_t now_ns)
{
    enum redlock__command command = event->tag.command;

    event->tag.command = REDLOCK__CMD_RELEASE;
    if (!replied)
        return false;
    if (command == REDLOCK__CMD_CHECK_OWNER) {
        interpret_owner_reply(event);
        return false;
    }
    if (event->reply.vote == REDLOCK_VOTE_FREE) {
        if (event_is_stale(event))
            return false;
        if (query_owner(sender, node, event, now_ns))
            return true;
        event->reply.vote = REDLOCK_VOTE_ERROR;
        (void)snprintf(event->reply.text, sizeof event->reply.text,
                       "the release deleted no key, and the owner could not be queried");
        return false;
    }
    return try_fallback(sender, node, REDLOCK__CMD_RELEASE, event, now_ns);
}

uint32_t redlock__sender_send(struct redlock__sender *sender, struct redlock__claim *claim,
                              enum redlock__command command, uint32_t round_no, uint32_t nodes,
                              int64_t ttl_ms, int64_t now_ns)
{
    struct request request = {.sender = sender,
                              .claim = claim,
                              .command = command,
                              .round_no = round_no,
                              .ttl_ms = ttl_ms,
                              .deadline_ns =
                                  request_deadline(sender, claim, nodes, round_no, now_ns),
                              .now_ns = now_ns,
                              .value = redlock__claim_value(claim)};
    uint32_t by_method[METHOD_COUNT] = {0}, sent = 0;

    choose_methods(sender, claim, command, nodes, ttl_ms, by_method);
    for (uint32_t method = 0; nodes != 0; nodes &= ~by_method[method++])
        if (by_method[method] != 0)
            sent |= send_with_method(&request, (enum method)method, by_method[method]);
    return sent;
}

/* If the server refused a fencing script, append advice to its error text: the ACL rules to grant,
 * or to enable EVAL. */
static void append_fencing_remedy(struct redlock__reply *reply)
{
    size_t used = strlen(reply->text), room = sizeof reply->text - used;

    if (redlock__error_is_acl(reply->text))
        (void)snprintf(reply->text + used, room,
                       "; grant +eval +get +set +pexpire +zadd +zscore ~libredlock:*");
    else if (redlock__error_rejects_command(reply->text))
        (void)snprintf(reply->text + used, room, "; enable EVAL on the server");
}

bool redlock__sender_translate_event(struct redlock__sender *sender, uint32_t node,
                                     struct redlock__conn_event *event, int64_t now_ns)
{
    bool replied = event->result == REDLOCK__RESULT_REPLY || event->result == REDLOCK__RESULT_LATE;

    switch (event->tag.command) {
    case REDLOCK__CMD_EXTEND:
    case REDLOCK__CMD_RELEASE:
        return event->reply.vote == REDLOCK_VOTE_ERROR && replied &&
               try_fallback(sender, node, event->tag.command, event, now_ns);
    case REDLOCK__CMD_EXTEND_NATIVE:
        event->tag.command = REDLOCK__CMD_EXTEND;
        interpret_extend_reply(event);
        return replied && try_fallback(sender, node, REDLOCK__CMD_EXTEND, event, now_ns);
    case REDLOCK__CMD_RELEASE_NATIVE:
    case REDLOCK__CMD_HOLD_NATIVE:
    case REDLOCK__CMD_CHECK_OWNER:
        return translate_native_release(sender, node, event, replied, now_ns);
    case REDLOCK__CMD_FENCE_ACQUIRE:
    case REDLOCK__CMD_FENCE_COMMIT:
        if (replied && event->reply.vote == REDLOCK_VOTE_ERROR)
            append_fencing_remedy(&event->reply);
        return false;
    default:
        return false;
    }
}

uint32_t redlock__sender_send_fenced(struct redlock__sender *sender, struct redlock__lease *lease,
                                     enum redlock__command command, uint32_t round_no,
                                     uint32_t nodes, int64_t now_ns)
{
    struct redlock__claim *claim = lease->claim;
    const struct redlock__key *key = claim->key;
    struct redlock__value value = redlock__claim_value(claim);
    struct redlock__tag tag = {.owner = claim, .command = command, .round = round_no};
    int64_t deadline_ns = redlock__conn_set_node_deadline(sender->conns, claim->ttl_ms, now_ns);
    uint32_t sent = 0;
    struct redlock__bytes bytes;

    for (uint32_t i = 0; i < sender->conns->node_count; i++) {
        const char *epoch = sender->monitor->members[i].info.epoch_text;

        if ((nodes >> i & 1) == 0)
            continue;
        if (command == REDLOCK__CMD_FENCE_ACQUIRE)
            redlock__encode_fence_acquire(&bytes, key->bytes, key->len, value.text, claim->ttl_ms,
                                          redlock__key_contention(key)->max_fence, epoch);
        else
            redlock__encode_fence_commit(&bytes, key->bytes, key->len, value.text, lease->fence,
                                         epoch);
        sent |= redlock__fanout_send(sender->conns, claim, &tag, &bytes, UINT32_C(1) << i,
                                     deadline_ns, now_ns);
    }
    return sent;
}

void redlock__sender_record_fence(const struct redlock__claim *claim,
                                  const struct redlock__reply *reply)
{
    struct redlock__contention *contention;

    if (reply->vote != REDLOCK_VOTE_OURS ||
        reply->value <= redlock__key_contention(claim->key)->max_fence)
        return;
    contention = redlock__key_ensure_contention(claim->key);
    if (contention != NULL)
        contention->max_fence = reply->value;
}
