/*
 * Classifies server errors. No other file searches their text.
 */
#include "proto/refusal.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

/* The first entry that matches decides. */
static const struct {
    const char *prefix, *infix;
    redlock_refusal refusal;
} patterns[] = {
    {"NOAUTH", "", REDLOCK_REFUSAL_NEEDS_PASSWORD},
    {"WRONGPASS", "", REDLOCK_REFUSAL_WRONG_PASSWORD},
    {"ERR invalid password", "", REDLOCK_REFUSAL_WRONG_PASSWORD},
    {"ERR AUTH", "", REDLOCK_REFUSAL_UNWANTED_PASSWORD},
    {"ERR Client sent AUTH", "", REDLOCK_REFUSAL_UNWANTED_PASSWORD},
    {"NOPERM", " to run the ", REDLOCK_REFUSAL_DENIED_COMMAND},
    {"NOPERM", "", REDLOCK_REFUSAL_DENIED_KEY},
    {"ERR ACL failure in script", " to run the ", REDLOCK_REFUSAL_DENIED_COMMAND},
    {"ERR ACL failure in script", "", REDLOCK_REFUSAL_DENIED_KEY},
    {"ERR The user executing the script", "", REDLOCK_REFUSAL_DENIED_COMMAND},
    {"ERR unknown command", "", REDLOCK_REFUSAL_UNKNOWN_COMMAND},
    {"ERR syntax error", "", REDLOCK_REFUSAL_UNKNOWN_COMMAND},
    {"ERR DB index is out of range", "", REDLOCK_REFUSAL_NO_DATABASE},
    {"ERR SELECT is not allowed", "", REDLOCK_REFUSAL_NO_DATABASE},
    {"WRONGTYPE ", "", REDLOCK_REFUSAL_WRONG_TYPE},
    {"DENIED", "", REDLOCK_REFUSAL_PROTECTED_MODE},
    {"ERR max number of clients", "", REDLOCK_REFUSAL_MAX_CLIENTS},
    {"BUSY ", "", REDLOCK_REFUSAL_BUSY},
    {"LOADING ", "", REDLOCK_REFUSAL_LOADING},
    {"MISCONF ", "", REDLOCK_REFUSAL_CANNOT_PERSIST},
    {"OOM ", "", REDLOCK_REFUSAL_OUT_OF_MEMORY},
    {"NOREPLICAS ", "", REDLOCK_REFUSAL_NO_REPLICAS},
    {"READONLY ", "", REDLOCK_REFUSAL_REPLICA},
    {"MASTERDOWN ", "", REDLOCK_REFUSAL_REPLICA},
    {"MOVED ", "", REDLOCK_REFUSAL_MOVED},
    {"ASK ", "", REDLOCK_REFUSAL_ASK},
    {"CLUSTERDOWN ", "", REDLOCK_REFUSAL_CLUSTER_DOWN},
    {"CLOCKSKEW ", "", REDLOCK_REFUSAL_CLOCK_SKEW},
    {"BADCOUNTER ", "", REDLOCK_REFUSAL_BAD_COUNTER},
    /* Before Redis 7, an error inside a script is wrapped in "ERR Error running script". */
    {"", ": WRONGTYPE ", REDLOCK_REFUSAL_WRONG_TYPE},
    {"", ": The user executing the script ", REDLOCK_REFUSAL_DENIED_COMMAND},
    {"", "-READONLY ", REDLOCK_REFUSAL_REPLICA},
};

redlock_refusal redlock__classify_reply(const struct redisReply *reply)
{
    if (reply->type != REDIS_REPLY_ERROR)
        return REDLOCK_REFUSAL_NONE;
    for (size_t i = 0; reply->str != NULL && i < sizeof patterns / sizeof patterns[0]; i++)
        if (strncmp(reply->str, patterns[i].prefix, strlen(patterns[i].prefix)) == 0 &&
            strstr(reply->str, patterns[i].infix) != NULL)
            return patterns[i].refusal;
    return REDLOCK_REFUSAL_OTHER;
}

bool redlock__refusal_is_auth(redlock_refusal refusal)
{
    return refusal == REDLOCK_REFUSAL_NEEDS_PASSWORD || refusal == REDLOCK_REFUSAL_WRONG_PASSWORD ||
           refusal == REDLOCK_REFUSAL_UNWANTED_PASSWORD;
}

bool redlock__refusal_is_acl(redlock_refusal refusal)
{
    return refusal == REDLOCK_REFUSAL_DENIED_COMMAND || refusal == REDLOCK_REFUSAL_DENIED_KEY;
}

bool redlock__refusal_rejects_command(redlock_refusal refusal)
{
    return refusal == REDLOCK_REFUSAL_DENIED_COMMAND || refusal == REDLOCK_REFUSAL_UNKNOWN_COMMAND;
}

bool redlock__refusal_is_permanent(redlock_refusal refusal)
{
    return redlock__refusal_is_acl(refusal) || redlock__refusal_rejects_command(refusal);
}

bool redlock__refusal_is_transient(redlock_refusal refusal)
{
    return refusal == REDLOCK_REFUSAL_BUSY || refusal == REDLOCK_REFUSAL_LOADING ||
           refusal == REDLOCK_REFUSAL_CANNOT_PERSIST || refusal == REDLOCK_REFUSAL_OUT_OF_MEMORY ||
           refusal == REDLOCK_REFUSAL_NO_REPLICAS || refusal == REDLOCK_REFUSAL_REPLICA;
}

bool redlock__refusal_is_from_cluster(redlock_refusal refusal)
{
    return refusal == REDLOCK_REFUSAL_MOVED || refusal == REDLOCK_REFUSAL_ASK ||
           refusal == REDLOCK_REFUSAL_CLUSTER_DOWN;
}

bool redlock__refusal_is_about_key(redlock_refusal refusal, const char *error)
{
    return refusal == REDLOCK_REFUSAL_WRONG_TYPE || refusal == REDLOCK_REFUSAL_MOVED ||
           refusal == REDLOCK_REFUSAL_ASK || strstr(error, "TRYAGAIN ") == error;
}

const char *redlock__explain_error(char text[REDLOCK_TEXT_LEN], redlock_refusal refusal,
                                   const char *error, const char *permissions)
{
    if (redlock__refusal_is_acl(refusal))
        (void)snprintf(text, REDLOCK_TEXT_LEN, "%s; grant %s", error, permissions);
    else
        (void)snprintf(text, REDLOCK_TEXT_LEN, "%s", error);
    return text;
}
