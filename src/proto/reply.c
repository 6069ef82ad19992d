/*
 * Decodes replies. The functions are declared in command.h.
 *
 * enum redlock__decoder lists the expected replies. Any other reply is an error, including
 * a reply of the wrong type and an integer that the script cannot return.
 */
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/command.h"
#include "proto/topology.h"
#include "util/hash.h"

enum {
    MAX_ERROR_CODE_LEN = 16
};

void redlock__copy_printable(char *to, size_t size, const char *from, size_t len)
{
    size_t n = 0;
    if (size == 0)
        return;
    for (; n < len && n < size - 1; n++)
        to[n] = from[n] >= ' ' && from[n] <= '~' ? from[n] : '?';
    to[n] = '\0';
}

void redlock__copy_value(char to[REDLOCK_OWNER_LEN], const char *from, size_t len)
{
    size_t used;

    redlock__copy_printable(to, REDLOCK_OWNER_LEN, from, len);
    if (len < REDLOCK_OWNER_LEN && memcmp(to, from, len) == 0)
        return;
    /* The hash comes first, so that the text cannot equal the value of a lock. */
    used = (size_t)snprintf(to, REDLOCK_OWNER_LEN, "#%016" PRIx64 " ",
                            redlock__hash_add(REDLOCK__HASH_INIT, from, len));
    redlock__copy_printable(to + used, REDLOCK_OWNER_LEN - used, from, len);
}

/* Return true if this error in reply to an optional command must fail the handshake. That is so if
 * the server will not serve the connection at all, or if the error is transient, such as LOADING. A
 * handshake that continued after a transient error could lack the run ID, and the client would take
 * that for a restart. Other errors are tolerated, so that a user who may not run INFO or CONFIG can
 * still lock. */
static bool fails_handshake(redlock_refusal refusal)
{
    return refusal == REDLOCK_REFUSAL_NEEDS_PASSWORD || refusal == REDLOCK_REFUSAL_PROTECTED_MODE ||
           refusal == REDLOCK_REFUSAL_MAX_CLIENTS || redlock__refusal_is_transient(refusal);
}

/* Return the vote OURS (success) for the status reply +OK, and ERROR for any other reply. */
static redlock_vote decode_ok(const struct redisReply *reply)
{
    bool ok =
        reply->type == REDIS_REPLY_STATUS && reply->len == 2 && memcmp(reply->str, "OK", 2) == 0;

    return ok ? REDLOCK_VOTE_OURS : REDLOCK_VOTE_ERROR;
}

/* Return votes[N - first] for the integer reply N, or ERROR for any other reply. */
static redlock_vote decode_integer(const struct redisReply *reply, const redlock_vote *votes,
                                   unsigned long long count, long long first)
{
    unsigned long long i = (unsigned long long)reply->integer - (unsigned long long)first;

    return reply->type == REDIS_REPLY_INTEGER && i < count ? votes[i] : REDLOCK_VOTE_ERROR;
}

/* Return the vote for a reply from fence_acquire.lua. */
static redlock_vote decode_proposal(const struct redisReply *reply)
{
    const struct redisReply *token, *previous;

    if (reply->type == REDIS_REPLY_NIL)
        return REDLOCK_VOTE_OTHER_OWNER;
    if (reply->type != REDIS_REPLY_ARRAY || reply->elements != 2)
        return REDLOCK_VOTE_ERROR;
    token = reply->element[0];
    previous = reply->element[1];
    if (token->type != REDIS_REPLY_INTEGER || previous->type != REDIS_REPLY_INTEGER)
        return REDLOCK_VOTE_ERROR;
    return previous->integer >= 0 && previous->integer < token->integer ? REDLOCK_VOTE_OURS
                                                                        : REDLOCK_VOTE_ERROR;
}

/* Return FREE for a nil reply, `vote` for a reply of the given type, and otherwise ERROR. */
static redlock_vote decode_nullable(const struct redisReply *reply, int type, redlock_vote vote)
{
    if (reply->type == REDIS_REPLY_NIL)
        return REDLOCK_VOTE_FREE;
    return reply->type == type ? vote : REDLOCK_VOTE_ERROR;
}

#define DECODE_INTEGER(votes, first)                                                               \
    decode_integer(reply, votes, sizeof(votes) / sizeof((votes)[0]), first)

/* Return the vote for `reply`, as enum redlock__decoder describes it. */
static redlock_vote decode_vote(enum redlock__decoder decoder, const struct redisReply *reply,
                                redlock_refusal refusal)
{
    static const redlock_vote release[] = {
        REDLOCK_VOTE_OTHER_OWNER, REDLOCK_VOTE_FREE, REDLOCK_VOTE_OURS,
        REDLOCK_VOTE_OTHER_OWNER, REDLOCK_VOTE_FREE, REDLOCK_VOTE_OURS,
        REDLOCK_VOTE_OTHER_OWNER, REDLOCK_VOTE_FREE, REDLOCK_VOTE_OURS};
    static const redlock_vote extend[] = {REDLOCK_VOTE_OTHER_OWNER, REDLOCK_VOTE_FREE,
                                          REDLOCK_VOTE_OURS};
    static const redlock_vote native[] = {REDLOCK_VOTE_FREE, REDLOCK_VOTE_OURS};

    switch (decoder) {
    case REDLOCK__DECODE_OK:
        return decode_ok(reply);
    case REDLOCK__DECODE_SET_NX:
        return reply->type == REDIS_REPLY_NIL ? REDLOCK_VOTE_OTHER_OWNER : decode_ok(reply);
    case REDLOCK__DECODE_SET_IFEQ:
        return reply->type == REDIS_REPLY_NIL ? REDLOCK_VOTE_FREE : decode_ok(reply);
    case REDLOCK__DECODE_DELETED:
        return DECODE_INTEGER(native, 0);
    case REDLOCK__DECODE_EXTEND:
        return DECODE_INTEGER(extend, -1);
    case REDLOCK__DECODE_RELEASE:
        return DECODE_INTEGER(release, -1);
    case REDLOCK__DECODE_PROPOSAL:
        return decode_proposal(reply);
    case REDLOCK__DECODE_TTL:
        if (reply->type == REDIS_REPLY_INTEGER && reply->integer == -2)
            return REDLOCK_VOTE_FREE;
        return reply->type == REDIS_REPLY_INTEGER ? REDLOCK_VOTE_OTHER_OWNER : REDLOCK_VOTE_ERROR;
    case REDLOCK__DECODE_VALUE:
        return decode_nullable(reply, REDIS_REPLY_STRING, REDLOCK_VOTE_OTHER_OWNER);
    case REDLOCK__DECODE_PAGE:
        return reply->type == REDIS_REPLY_STRING ? REDLOCK_VOTE_OURS : REDLOCK_VOTE_ERROR;
    case REDLOCK__DECODE_PRESENT:
        return reply->type == REDIS_REPLY_ARRAY ? REDLOCK_VOTE_OURS : REDLOCK_VOTE_ERROR;
    case REDLOCK__DECODE_POPPED:
    case REDLOCK__DECODE_ADDRESS:
    case REDLOCK__DECODE_EPOCH:
        return decode_nullable(reply, REDIS_REPLY_ARRAY, REDLOCK_VOTE_OURS);
    case REDLOCK__DECODE_INTEGER:
        return reply->type == REDIS_REPLY_INTEGER ? REDLOCK_VOTE_OURS : REDLOCK_VOTE_ERROR;
    case REDLOCK__DECODE_OPTIONAL:
        if (!fails_handshake(refusal))
            return REDLOCK_VOTE_OURS;
        break;
    }
    return REDLOCK_VOTE_ERROR;
}

/* Copy the reply's string, if it has one, to decoded->text in printable form. */
static void copy_text(struct redlock__reply *decoded, const struct redisReply *reply)
{
    if (reply->str != NULL)
        redlock__copy_printable(decoded->text, sizeof(decoded->text), reply->str, reply->len);
}

/* Return the name of a hiredis reply type, for error messages. */
static const char *reply_type_name(int type)
{
    switch (type) {
    case REDIS_REPLY_STRING:
        return "string";
    case REDIS_REPLY_ARRAY:
        return "array";
    case REDIS_REPLY_NIL:
        return "nil";
    default:
        return "unknown";
    }
}

/* A server repeats the arguments of an unknown command, which would leave no room for a remedy. */
static void remove_echoed_arguments(char *text)
{
    char *echo = strstr(text, ", with args beginning with:");

    if (echo != NULL)
        *echo = '\0';
}

/* Set decoded->text to the server's error, or to a description of the unexpected reply. */
static void describe_error(struct redlock__reply *decoded, const struct redisReply *reply)
{
    char *text = decoded->text;
    size_t size = sizeof(decoded->text);
    char status[REDLOCK_TEXT_LEN / 2] = "";

    switch (reply->type) {
    case REDIS_REPLY_ERROR:
        copy_text(decoded, reply);
        remove_echoed_arguments(text);
        if (text[0] == '\0')
            (void)snprintf(text, size, "empty error reply");
        break;
    case REDIS_REPLY_STATUS:
        if (reply->str != NULL)
            redlock__copy_printable(status, sizeof(status), reply->str, reply->len);
        (void)snprintf(text, size, "unexpected reply status %s", status);
        break;
    case REDIS_REPLY_INTEGER:
        (void)snprintf(text, size, "unexpected reply integer %lld", reply->integer);
        break;
    default:
        (void)snprintf(text, size, "unexpected reply type %s", reply_type_name(reply->type));
        break;
    }
}

/* Return the meaning of an error in reply to AUTH. */
static const char *explain_login_failure(redlock_refusal refusal)
{
    switch (refusal) {
    case REDLOCK_REFUSAL_WRONG_PASSWORD:
        return "the user name or password is wrong, or the user is disabled";
    case REDLOCK_REFUSAL_UNWANTED_PASSWORD:
        return "a password was sent, but the server has none";
    case REDLOCK_REFUSAL_UNKNOWN_COMMAND:
        return "a password was sent, but the server does not know AUTH";
    case REDLOCK_REFUSAL_PROTECTED_MODE:
        return "the server is in protected mode and accepts only local clients";
    case REDLOCK_REFUSAL_MAX_CLIENTS:
        return "max number of clients reached";
    default:
        return "in reply to AUTH; the rest is hidden because it may repeat the password";
    }
}

/* Set decoded->text for a failed AUTH. Some servers and proxies repeat the arguments of a command
 * that they refuse, shortened or escaped, so nothing is quoted but an error code such as ERR. */
static void describe_login_failure(struct redlock__reply *decoded, const struct redisReply *reply)
{
    const char *error = reply->type == REDIS_REPLY_ERROR && reply->str != NULL ? reply->str : "";
    size_t len = strspn(error, "ABCDEFGHIJKLMNOPQRSTUVWXYZ");

    if (len == 0 || len > MAX_ERROR_CODE_LEN || error[len] != ' ')
        (void)snprintf(decoded->text, sizeof decoded->text, "unexpected reply to AUTH");
    else
        (void)snprintf(decoded->text, sizeof decoded->text, "%.*s %s", (int)len, error,
                       explain_login_failure(decoded->refusal));
}

/* Return the string at `index` in an array reply, or "" if there is none. */
static const char *element_text(const struct redisReply *reply, size_t index)
{
    return index < reply->elements && reply->element[index]->type == REDIS_REPLY_STRING
               ? reply->element[index]->str
               : "";
}

/* Return the value of the field `name` in an array of fields and values, or "" if it has none. */
static const char *find_field(const struct redisReply *reply, const char *name)
{
    for (size_t i = 0; i < reply->elements; i += 2)
        if (strcmp(element_text(reply, i), name) == 0)
            return element_text(reply, i + 1);
    return "";
}

void redlock__decode_reply(enum redlock__command command, const struct redisReply *reply,
                           struct redlock__reply *decoded)
{
    enum redlock__decoder decoder = redlock__commands[command].decoder;

    decoded->vote = REDLOCK_VOTE_ERROR;
    decoded->refusal = REDLOCK_REFUSAL_NONE;
    decoded->value = 0;
    decoded->proposal = (struct redlock__proposal){0};
    decoded->page = NULL;
    decoded->page_len = 0;
    decoded->wakeup = REDLOCK__WAKEUP_NONE;
    decoded->primary_down = decoded->lacks_quorum = false;
    decoded->text[0] = decoded->peer[0] = '\0';
    if (reply == NULL) {
        (void)snprintf(decoded->text, sizeof(decoded->text), "no reply");
        return;
    }
    decoded->refusal = redlock__classify_reply(reply);
    decoded->vote = decode_vote(decoder, reply, decoded->refusal);
    if (decoded->vote == REDLOCK_VOTE_ERROR && command == REDLOCK__CMD_AUTH) {
        describe_login_failure(decoded, reply);
    } else if (decoded->vote == REDLOCK_VOTE_ERROR) {
        describe_error(decoded, reply);
    } else if (command == REDLOCK__CMD_CLUSTER_NODES && reply->str != NULL &&
               redlock__map_is_oversized(reply->str)) {
        decoded->vote = REDLOCK_VOTE_ERROR;
        (void)snprintf(decoded->text, sizeof decoded->text,
                       "CLUSTER NODES lists more than %d members or %d hash slots",
                       REDLOCK__MAX_CLUSTER_SIZE, REDLOCK__HASH_SLOTS);
    } else if (decoder == REDLOCK__DECODE_PAGE) {
        decoded->page = reply->str;
        decoded->page_len = reply->len;
    } else if (decoder == REDLOCK__DECODE_PROPOSAL && decoded->vote == REDLOCK_VOTE_OURS) {
        decoded->proposal.token = reply->element[0]->integer;
        decoded->proposal.previous = reply->element[1]->integer;
    } else if (decoder == REDLOCK__DECODE_RELEASE) {
        decoded->wakeup = (enum redlock__wakeup)((reply->integer + 1) / 3);
    } else if (decoder == REDLOCK__DECODE_POPPED && decoded->vote == REDLOCK_VOTE_OURS) {
        decoded->value = strtoll(element_text(reply, 1), NULL, 10);
        if (decoded->value < 1 || decoded->value > REDLOCK_MAX_PERMITS)
            decoded->value = 1;
    } else if (decoder == REDLOCK__DECODE_PRESENT) {
        decoded->present = (struct redlock__permits){0};
        for (uint32_t i = 0; i < reply->elements && i < REDLOCK_MAX_PERMITS; i++)
            if (reply->element[i]->type == REDIS_REPLY_STRING)
                redlock__permits_add(&decoded->present, i + 1);
    } else if (decoder == REDLOCK__DECODE_ADDRESS && reply->elements > 0) {
        (void)snprintf(decoded->text, sizeof decoded->text, "%s:%s", element_text(reply, 0),
                       element_text(reply, 1));
    } else if (decoder == REDLOCK__DECODE_EPOCH) {
        long long quorum = strtoll(find_field(reply, "quorum"), NULL, 10);

        decoded->value = strtoll(find_field(reply, "config-epoch"), NULL, 10);
        decoded->primary_down = strstr(find_field(reply, "flags"), "s_down") != NULL;
        decoded->lacks_quorum =
            quorum > 0 && strtoll(find_field(reply, "num-other-sentinels"), NULL, 10) < quorum - 1;
    } else if (decoder == REDLOCK__DECODE_VALUE && reply->str != NULL) {
        redlock__copy_value(decoded->text, reply->str, reply->len);
    } else if (reply->type == REDIS_REPLY_INTEGER) {
        decoded->value = reply->integer;
    }
}
