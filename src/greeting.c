/*
 * What is said first on a connection, and what comes of it: who we are, and what is to be known of
 * the primary before the first vote. See node_state.h.
 */
#include "node_state.h"

/* Queue a handshake command if the node supports it, and free `bytes`. Return false if out of
 * memory. */
static bool greet(struct redlock__node *node, enum redlock__command command,
                  struct redlock__bytes *bytes, int64_t now_ns)
{
    struct redlock__tag tag = {.command = command};
    bool queued;

    if (!redlock__node_supports(node, command)) {
        redlock__facts_skip(&node->facts, command, "disabled by ?proxy=1");
        redlock__bytes_free(bytes);
        return true;
    }
    queued = redlock__node_append(node, &tag, bytes, REDLOCK__NEVER, now_ns);
    node->greeting += queued ? 1 : 0;
    redlock__bytes_free(bytes);
    return queued;
}

/* What we want to know before the first vote. The clock comes last: nothing slow in between. */
static const enum redlock__command introduction[] = {
    REDLOCK__CMD_INFO_SERVER, REDLOCK__CMD_INFO_REPLICATION, REDLOCK__CMD_INFO_MEMORY,
    REDLOCK__CMD_SETTINGS,    REDLOCK__CMD_MARKER,           REDLOCK__CMD_FLOOR,
    REDLOCK__CMD_TIME};

bool redlock__greeting_send(struct redlock__node *node, int64_t now_ns)
{
    const struct redlock__node_config *c = &node->config;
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

bool redlock__greeting_answered(struct redlock__node *node, const struct redisReply *reply,
                                int64_t now_ns, struct redlock__answer *answer)
{
    const struct redlock__pending asked = *redlock__ring_at(&node->ring, 0);

    redlock__ring_pop(&node->ring);
    redlock__decode(asked.tag.command, reply, answer);
    redlock__facts_take(&node->facts, asked.tag.command, reply, asked.queued_ns, now_ns);
    node->handshake_error[0] = '\0';
    if (reply->type == REDIS_REPLY_ERROR) {
        redlock__printable(node->handshake_error, sizeof node->handshake_error, reply->str,
                           reply->len);
        redlock__conceal(node->handshake_error, sizeof node->handshake_error,
                         node->config.password);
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
