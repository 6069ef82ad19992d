/*
 * The kinds of server errors. An error is classified once, when its reply is parsed. Everything
 * else decides by the resulting redlock_refusal, and uses the text only for messages.
 */
#ifndef REDLOCK__REFUSAL_H
#define REDLOCK__REFUSAL_H

#include <stdbool.h>

#include "redlock_monitor.h"

struct redisReply;

/* Return the kind of an error reply, or REDLOCK_REFUSAL_NONE for any other reply. */
redlock_refusal redlock__classify_reply(const struct redisReply *reply);

/* Return true if the server rejected the credentials, or requires some. */
bool redlock__refusal_is_auth(redlock_refusal refusal);

/* Return true if an ACL rule denies the command or its key. */
bool redlock__refusal_is_acl(redlock_refusal refusal);

/* Return true if the server lacks the command, rejects its syntax or denies it to this user, also
 * inside a script. An ACL rule about a key does not count. */
bool redlock__refusal_rejects_command(redlock_refusal refusal);

/* Return true if the server denies access to the command or its key, or lacks the command.
 * Only such an error may disable a feature. */
bool redlock__refusal_is_permanent(redlock_refusal refusal);

/* Return true for a temporary condition: BUSY, LOADING, MISCONF, MASTERDOWN, NOREPLICAS, READONLY
 * or OOM. An unrecognized error is neither permanent nor transient. */
bool redlock__refusal_is_transient(redlock_refusal refusal);

/* Return true for an error that only a Redis Cluster node sends. */
bool redlock__refusal_is_from_cluster(redlock_refusal refusal);

/* Return true if a healthy server sends `error`, because the key has another type or its hash slot
 * is moving. This needs the text, because TRYAGAIN has no redlock_refusal of its own. */
bool redlock__refusal_is_about_key(redlock_refusal refusal, const char *error);

/* Write the server's `error` to `text`, followed by "; grant `permissions`" if an ACL rule caused
 * it. Return `text`. */
const char *redlock__explain_error(char text[REDLOCK_TEXT_LEN], redlock_refusal refusal,
                                   const char *error, const char *permissions);

#endif
