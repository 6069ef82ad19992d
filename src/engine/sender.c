/*
 * Extend and release requests.
 *
 * The server version determines which native compare-and-set commands are available. If an ACL or a
 * proxy refuses a command, the request is repeated with another one in the same round. The
 * refused command is then avoided for a minute, unless all of its alternatives are refused too.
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
#include "lock/lease.h"
#include "util/arith.h"

/* An extend or release, independent of the command that implements it. */
struct request {
    struct redlock__sender *sender;
    struct redlock__aux_conn *aux; /* the connection on which WAIT will follow, or NULL */
    struct redlock__claim *claim;
    enum redlock__command command; /* EXTEND or RELEASE */
    uint32_t round_no;
    int64_t ttl_ms; /* for a release, the remainder of the minimum hold, or 0 to delete the key */
    int64_t now_ns;
};

/* Return what the connection that takes the request knows about `node`. */
static const struct redlock__server_info *server_info(const struct request *request, uint32_t node)
{
    return redlock__conn_server_info(request->aux != NULL ? request->aux->conn
                                                          : request->sender->pool->conns[node]);
}

/* Return the REDLOCK__CAN_* flags of the server's compare-and-set commands that can implement the
 * request. An imported lock is never extended with SET IFEQ. That command overwrites the TTL, and
 * the importer does not know the longest TTL that the lock has had, so it could shorten the key. */
static uint32_t native_commands(const struct request *request,
                                const struct redlock__server_info *info)
{
    if (request->command == REDLOCK__CMD_EXTEND && request->claim->imported_value != NULL)
        return 0;
    /* Only the main connection repeats an INFO that has failed. */
    if (request->aux != NULL && !info->known[REDLOCK__INFO_SERVER])
        info = redlock__conn_server_info(request->sender->pool->conns[request->aux->node]);
    return info->native_commands &
           (request->ttl_ms > 0 ? REDLOCK__CAN_SET_IFEQ
                                : REDLOCK__CAN_DELIFEQ | REDLOCK__CAN_DELEX);
}

/* Return the command that implements the request with one of the `native` commands. */
static enum redlock__command native_command(const struct request *request, uint32_t native)
{
    if (request->command == REDLOCK__CMD_EXTEND)
        return REDLOCK__CMD_EXTEND_NATIVE;
    if (request->ttl_ms > 0)
        return REDLOCK__CMD_HOLD_NATIVE;
    return (native & REDLOCK__CAN_DELIFEQ) != 0 ? REDLOCK__CMD_DELIFEQ : REDLOCK__CMD_DELEX;
}

/* Return the command that implements the request on `node`. Where scripts are permitted, only a
 * release that wakes no client is native. */
static enum redlock__command choose_command(const struct request *request, uint32_t node)
{
    const struct redlock__server_info *info = server_info(request, node);
    uint32_t rejected = redlock__server_info_rejected(info, request->now_ns);
    uint32_t native = native_commands(request, info) & ~rejected;

    if (native != 0 && (rejected & REDLOCK__CAN_EVAL) != 0)
        return native_command(request, native);
    if (request->command == REDLOCK__CMD_EXTEND)
        return REDLOCK__CMD_EXTEND;
    if (request->ttl_ms == 0 && redlock__has_node(request->claim->wakeup.nodes, node))
        return REDLOCK__CMD_RELEASE_WAKE;
    if (native != 0)
        return native_command(request, native);
    return request->ttl_ms > 0 ? REDLOCK__CMD_HOLD : REDLOCK__CMD_RELEASE;
}

/* Return the reply deadline for a request to `nodes`: one node timeout from the start of the
 * lease's current round if it awaits their votes, otherwise from now. */
static int64_t request_deadline(const struct request *request, uint32_t nodes)
{
    const struct redlock__lease *lease = request->claim->lease;
    int64_t start_ns = request->now_ns;

    if (lease != NULL && lease->round_no == request->round_no &&
        (lease->round.pending & nodes) != 0)
        start_ns = lease->round.start_ns;
    return redlock__fanout_deadline(request->sender->pool, request->claim, start_ns);
}

/* Queue the request on `nodes` as `command`, and record it in the claim. Return the nodes on which
 * it was queued. */
static uint32_t send_as(const struct request *request, enum redlock__command command,
                        uint32_t nodes)
{
    struct redlock__claim *claim = request->claim;
    struct redlock__tag tag = {
        .command = command, .round = request->round_no, .ttl_ms = request->ttl_ms};
    struct redlock__args args = {.numbers = {request->ttl_ms}};
    int64_t deadline_ns = request_deadline(request, nodes);
    struct redlock__value released;
    uint32_t sent;

    if (command == REDLOCK__CMD_EXTEND_NATIVE)
        args.numbers[0] = redlock__claim_pin_ttl(claim, request->ttl_ms);
    if (command == REDLOCK__CMD_HOLD || command == REDLOCK__CMD_HOLD_NATIVE) {
        released = redlock__value_released(redlock__claim_value(claim).text);
        args.texts[0] = released.text;
    }
    if (command == REDLOCK__CMD_RELEASE_WAKE) {
        args.name_len = claim->wakeup.key->len;
        args.numbers[0] = claim->wakeup.permit != 0 ? claim->wakeup.permit : -1;
        args.numbers[1] = claim->wakeup.permit != 0 ? claim->wakeup.permits : -1;
    }
    if (request->aux == NULL) {
        sent = redlock__fanout_send(request->sender->router, claim, tag, args, nodes, deadline_ns,
                                    request->now_ns);
    } else {
        sent = redlock__fanout_send_aux(request->sender->pool, request->aux, claim, tag, args,
                                        deadline_ns, request->now_ns);
    }
    if (request->command == REDLOCK__CMD_RELEASE)
        redlock__claim_release_sent(claim, sent);
    else if (sent != 0)
        redlock__claim_extend_sent(claim, request->ttl_ms, request->now_ns);
    return sent;
}

/* Return true if the request was not sent for the latest round of a lease. */
static bool is_stale(const struct request *request)
{
    return request->claim->lease == NULL || request->claim->lease->round_no != request->round_no;
}

/* Replace a request that `node` has answered with `command`. Return false if that could not be
 * queued. */
static bool resend_as(const struct request *request, enum redlock__command command, uint32_t node)
{
    if (send_as(request, command, redlock__node_bit(node)) == 0)
        return false;
    redlock__claim_end_request(request->claim);
    return true;
}

/* Append a remedy (enable EVAL, or the ACL rules to grant) to the error text when the server
 * refuses every usable way to extend or release. */
static void append_remedy(const struct request *request, uint32_t native,
                          struct redlock__reply *reply)
{
    const char *script =
        request->command == REDLOCK__CMD_EXTEND ? "+eval +get +pttl +pexpire" : "+eval +get +del";
    const char *other = (native & REDLOCK__CAN_SET_IFEQ) != 0  ? "+set +get"
                        : (native & REDLOCK__CAN_DELIFEQ) != 0 ? "+delifeq"
                                                               : "+delex";
    size_t used = strlen(reply->text), room = sizeof reply->text - used;

    if (!redlock__refusal_is_acl(reply->refusal))
        (void)snprintf(reply->text + used, room, "; use a server that runs EVAL");
    else if (native == 0)
        (void)snprintf(reply->text + used, room, "; grant %s", script);
    else
        (void)snprintf(reply->text + used, room, "; grant %s, or %s", script, other);
}

/* Resend an extend or release as another command or script if the server refused its command,
 * unless it is an outdated extend. Return true if it was resent. If no alternative remains, append
 * a remedy to the error text. */
static bool try_fallback(const struct request *request, uint32_t node, bool was_script,
                         struct redlock__reply *reply)
{
    const struct redlock__server_info *info = server_info(request, node);
    enum redlock__command command = choose_command(request, node);
    uint32_t native = native_commands(request, info);

    if (reply->vote != REDLOCK_VOTE_ERROR || !redlock__refusal_rejects_command(reply->refusal))
        return false;
    /* If everything has been refused, each request still tries the script and then one native
     * command, because the permissions may be back before the lock's deadline. */
    if ((redlock__commands[command].needs & redlock__server_info_rejected(info, request->now_ns)) !=
        0) {
        if (!was_script || native == 0) {
            append_remedy(request, native, reply);
            return false;
        }
        command = native_command(request, native);
    }
    if (request->command == REDLOCK__CMD_EXTEND && is_stale(request))
        return false;
    /* The server has refused this release, so the key still exists. Another lease of this client
     * may already have sent its SET for the key. That SET runs before the repeated release, and
     * fails. Let that attempt be repeated, or an acquire without a wait would report a lock as busy
     * that this client has just released. */
    if (request->command == REDLOCK__CMD_RELEASE && request->claim->key->owner != NULL)
        redlock__lease_interrupt_attempt(request->claim->key->owner);
    return resend_as(request, command, node);
}

/* If `reply` holds a key's value, remove it, as the scripts return none. Return true if it is the
 * claim's own. */
static bool take_value(const struct redlock__claim *claim, struct redlock__reply *reply)
{
    bool ours;

    if (reply->vote != REDLOCK_VOTE_OTHER_OWNER)
        return false;
    ours = strcmp(reply->text, redlock__claim_value(claim).text) == 0;
    reply->text[0] = '\0';
    return ours;
}

/* Return true if the request repeats a release within the minimum hold, whose lease still collects
 * the nodes' results. The first one may have run and lost only its reply. */
static bool is_repeated_hold(const struct request *request)
{
    return request->command == REDLOCK__CMD_RELEASE && request->ttl_ms > 0 &&
           request->round_no == REDLOCK__NO_ROUND && request->claim->lease != NULL;
}

/* Return true if `reply` holds the value that a release of the claim stores for the minimum hold.
 */
static bool has_released_value(const struct redlock__claim *claim,
                               const struct redlock__reply *reply)
{
    return reply->vote == REDLOCK_VOTE_OTHER_OWNER &&
           strcmp(reply->text, redlock__value_released(redlock__claim_value(claim).text).text) == 0;
}

/* Return true if the reply to a release says too little, and the key's value must be read. A native
 * command does not tell a missing key from another value. */
static bool needs_owner_check(const struct request *request, bool is_script, redlock_vote vote)
{
    if (is_script)
        return vote == REDLOCK_VOTE_OTHER_OWNER && is_repeated_hold(request);
    return vote == REDLOCK_VOTE_FREE && (!is_stale(request) || is_repeated_hold(request));
}

/* Turn a reply into an error with the given text. */
static void fail_reply(struct redlock__reply *reply, const char *text)
{
    reply->vote = REDLOCK_VOTE_ERROR;
    (void)snprintf(reply->text, sizeof reply->text, "%s", text);
}

/* Make the reply to `command`, which implemented the request, look like that of the script. Return
 * true if another request has replaced it. */
static bool translate_reply(const struct request *request, enum redlock__command command,
                            uint32_t node, struct redlock__reply *reply)
{
    bool is_script = (redlock__commands[command].needs & REDLOCK__CAN_EVAL) != 0;

    if (command == REDLOCK__CMD_CHECK_OWNER) {
        bool was_released = is_repeated_hold(request) && has_released_value(request->claim, reply);

        if (take_value(request->claim, reply)) /* The error makes the claim repeat the release. */
            fail_reply(reply, "a late SET recreated the key after the release");
        else if (was_released)
            reply->vote = REDLOCK_VOTE_OURS;
        return false;
    }
    if (command == REDLOCK__CMD_EXTEND_NATIVE) {
        if (take_value(request->claim, reply))
            reply->vote = REDLOCK_VOTE_OURS;
    } else if (needs_owner_check(request, is_script, reply->vote)) {
        if (resend_as(request, REDLOCK__CMD_CHECK_OWNER, node))
            return true;
        fail_reply(reply, "the release deleted no key, and the owner could not be queried");
    }
    return try_fallback(request, node, is_script, reply);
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
                              .now_ns = now_ns};
    uint32_t by_command[REDLOCK__COMMANDS] = {0}, sent = 0;

    /* Group the nodes, so that each command is encoded once. */
    for (uint32_t rest = nodes; rest != 0; rest &= rest - 1) {
        uint32_t node = redlock__first_node(rest);

        by_command[choose_command(&request, node)] |= redlock__node_bit(node);
    }
    for (uint32_t i = 0; nodes != 0; nodes &= ~by_command[i++])
        if (by_command[i] != 0)
            sent |= send_as(&request, (enum redlock__command)i, by_command[i]);
    return sent;
}

bool redlock__sender_extend_on(struct redlock__sender *sender, struct redlock__aux_conn *aux,
                               struct redlock__claim *claim, uint32_t round_no, int64_t ttl_ms,
                               int64_t now_ns)
{
    struct request request = {.sender = sender,
                              .aux = aux,
                              .claim = claim,
                              .command = REDLOCK__CMD_EXTEND,
                              .round_no = round_no,
                              .ttl_ms = ttl_ms,
                              .now_ns = now_ns};

    return send_as(&request, choose_command(&request, aux->node), redlock__node_bit(aux->node)) !=
           0;
}

/* If the server refused a fencing script, append a remedy to its error text. */
static void append_fencing_remedy(struct redlock__reply *reply)
{
    size_t used = strlen(reply->text);
    const char *remedy = NULL;

    if (redlock__refusal_is_acl(reply->refusal))
        remedy = "grant +eval +get +set +time ~libredlock:token:*";
    else if (redlock__refusal_rejects_command(reply->refusal))
        remedy = "fencing needs a server that runs EVAL";
    else if (reply->refusal == REDLOCK_REFUSAL_CLOCK_SKEW)
        remedy =
            "either clock may be wrong, so check both, but set a node's only while no lock is held";
    else if (reply->refusal == REDLOCK_REFUSAL_BAD_COUNTER)
        remedy =
            "the counter or the clocks may be wrong; only if the date is right on both machines, "
            "delete the key on this node";
    if (remedy != NULL)
        (void)snprintf(reply->text + used, sizeof reply->text - used, "; %s", remedy);
}

bool redlock__sender_translate_event(struct redlock__sender *sender, uint32_t node,
                                     struct redlock__aux_conn *aux,
                                     struct redlock__conn_event *event, int64_t now_ns)
{
    bool replied = event->result == REDLOCK__RESULT_REPLY || event->result == REDLOCK__RESULT_LATE;
    enum redlock__command command = event->tag.command;
    struct request request = {.sender = sender,
                              .aux = aux,
                              .claim = event->tag.owner,
                              .round_no = event->tag.round,
                              .ttl_ms = event->tag.ttl_ms,
                              .now_ns = now_ns};

    switch (command) {
    case REDLOCK__CMD_SET:
        return false;
    case REDLOCK__CMD_FENCE_ACQUIRE:
    case REDLOCK__CMD_FENCE_COMMIT:
        if (replied && event->reply.vote == REDLOCK_VOTE_ERROR)
            append_fencing_remedy(&event->reply);
        return false;
    case REDLOCK__CMD_EXTEND:
    case REDLOCK__CMD_EXTEND_NATIVE:
        request.command = REDLOCK__CMD_EXTEND;
        break;
    default:
        request.command = REDLOCK__CMD_RELEASE;
        break;
    }
    event->tag.command = request.command;
    return replied && translate_reply(&request, command, node, &event->reply);
}
