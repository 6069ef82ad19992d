/*
 * See facts.h. Replies come from many server versions, proxies and managed services. A reply that
 * lacks a required field is treated like an error. A missing optional field is recorded as unknown.
 */
#include "proto/server_info.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MAX_SECONDS INT64_C(8000000000) /* year 2223 */

enum redlock__info_kind redlock__info_kind_of(enum redlock__command command)
{
    switch (command) {
    case REDLOCK__CMD_INFO_SERVER:
        return REDLOCK__FACT_SERVER;
    case REDLOCK__CMD_INFO_REPLICATION:
        return REDLOCK__FACT_REPLICATION;
    case REDLOCK__CMD_INFO_MEMORY:
        return REDLOCK__FACT_MEMORY;
    case REDLOCK__CMD_SETTINGS:
        return REDLOCK__FACT_SETTINGS;
    case REDLOCK__CMD_MARKER:
    case REDLOCK__CMD_MARK:
        return REDLOCK__FACT_MARKER;
    case REDLOCK__CMD_SEEN:
        return REDLOCK__FACT_SEEN;
    case REDLOCK__CMD_TIME:
        return REDLOCK__FACT_CLOCK;
    case REDLOCK__CMD_FLOOR:
    case REDLOCK__CMD_RECOVER:
        return REDLOCK__FACT_FLOOR;
    case REDLOCK__CMD_AUTH:
    case REDLOCK__CMD_SELECT:
    case REDLOCK__CMD_SETNAME:
    case REDLOCK__CMD_SET:
    case REDLOCK__CMD_EXTEND:
    case REDLOCK__CMD_RELEASE:
    case REDLOCK__CMD_PTTL:
    case REDLOCK__CMD_HINT:
    case REDLOCK__CMD_GET:
    case REDLOCK__CMD_EXTEND_NATIVE:
    case REDLOCK__CMD_RELEASE_NATIVE:
    case REDLOCK__CMD_OWNER:
    case REDLOCK__CMD_GRANT:
    case REDLOCK__CMD_SETTLE:
    case REDLOCK__CMD_WAITING:
    case REDLOCK__CMD_BLOCK:
    case REDLOCK__CMD_PUSH:
    case REDLOCK__CMD_PUSHED:
    case REDLOCK__CMD_PROBE:
    case REDLOCK__CMD_REPLICAS:
        break;
    }
    return REDLOCK__FACTS;
}

/* ---- reading ------------------------------------------------------------ */

static bool is_string(const redisReply *reply)
{
    return reply->type == REDIS_REPLY_STRING && reply->str != NULL &&
           strlen(reply->str) == reply->len;
}

/* A whole number from least to most, up to `end`. */
static bool read_number(const char *text, char end, int64_t least, int64_t most, int64_t *number,
                        const char **rest)
{
    char *stop;

    *number = strtoll(text, &stop, 10);
    if (rest != NULL)
        *rest = stop;
    return stop != text && *stop == end && *number >= least && *number <= most;
}

/* The value of a line "name:value" of INFO, up to its end; NULL: none. */
static const char *info_line(const redisReply *reply, const char *name)
{
    size_t len = strlen(name);

    for (const char *line = reply->str; line != NULL; line = strchr(line, '\n')) {
        line += *line == '\n';
        if (strncmp(line, name, len) == 0 && line[len] == ':')
            return line + len + 1;
    }
    return NULL;
}

static bool info_number(const redisReply *reply, const char *name, int64_t *number)
{
    const char *text = info_line(reply, name);
    char *end;

    if (text == NULL)
        return false;
    *number = strtoll(text, &end, 10);
    return end != text && (*end == '\r' || *end == '\n' || *end == '\0');
}

/* "8.4.1" as 804; 0: there is no such line, or no such number. */
static long info_version(const redisReply *reply, const char *name)
{
    const char *text = info_line(reply, name);
    char *end;
    long major, minor;

    if (text == NULL)
        return 0;
    major = strtol(text, &end, 10);
    if (end == text || *end != '.' || major < 0 || major > 1000)
        return 0;
    text = end + 1;
    minor = strtol(text, &end, 10);
    return end == text || minor < 0 || minor > 99 ? 0 : 100 * major + minor;
}

/* A line "product_version:value" of a product that isn't Redis, but speaks of a Redis it is like;
 * NULL: it is Redis. */
static const char *other_product(const redisReply *reply)
{
    static const char ending[] = "_version";

    for (const char *line = reply->str; line != NULL; line = strchr(line, '\n')) {
        size_t len = strcspn(line += *line == '\n', ":\r\n");
        size_t least = sizeof ending - 1;

        if (line[len] == ':' && len > least && strncmp(line + len - least, ending, least) == 0 &&
            strncmp(line, "redis_", 6) != 0 && strncmp(line, "gcc_", 4) != 0)
            return line;
    }
    return NULL;
}

static enum redlock__server_mode read_mode(const redisReply *reply)
{
    const char *mode = info_line(reply, "redis_mode");

    if (mode == NULL)
        mode = info_line(reply, "server_mode"); /* Valkey */
    if (mode != NULL && strncmp(mode, "cluster", 7) == 0)
        return REDLOCK__SERVER_CLUSTER;
    if (mode != NULL && strncmp(mode, "sentinel", 8) == 0)
        return REDLOCK__SERVER_SENTINEL;
    return REDLOCK__SERVER_STANDALONE;
}

static void take_product(struct redlock__server_info *facts, const redisReply *reply)
{
    const char *line = other_product(reply), *redis = info_line(reply, "redis_version");
    char text[REDLOCK_SERVER_LEN] = "";

    if (line != NULL)
        (void)snprintf(text, sizeof text, "%.*s %.*s", (int)strcspn(line, "_"), line,
                       (int)strcspn(strchr(line, ':') + 1, "\r\n"), strchr(line, ':') + 1);
    else if (redis != NULL)
        (void)snprintf(text, sizeof text, "redis %.*s", (int)strcspn(redis, "\r\n"), redis);
    redlock__printable(facts->server, sizeof facts->server, text, strlen(text));
}

/* Valkey tells both versions, and means its own by its own. */
static uint32_t native_commands(const redisReply *reply)
{
    long valkey = info_version(reply, "valkey_version");
    long redis = info_version(reply, "redis_version");

    if (info_line(reply, "valkey_version") != NULL)
        return (valkey >= 801 ? REDLOCK__CAN_SET_IFEQ : 0u) |
               (valkey >= 900 ? REDLOCK__CAN_DELIFEQ : 0u) |
               (valkey >= 902 ? REDLOCK__CAN_DELEX : 0u);
    if (redis < 804 || other_product(reply) != NULL)
        return 0;
    return REDLOCK__CAN_SET_IFEQ | REDLOCK__CAN_DELEX;
}

/* Read INFO server. A missing or malformed field is recorded as unknown. */
static bool take_server(struct redlock__server_info *facts, const redisReply *reply,
                        int64_t read_ns)
{
    const char *run_id;
    size_t len;

    if (!is_string(reply))
        return false;
    run_id = info_line(reply, "run_id");
    len = run_id == NULL ? 0 : strcspn(run_id, "\r\n");
    memset(facts->run_id, 0, sizeof facts->run_id);
    if (len > 0 && len < sizeof facts->run_id && strspn(run_id, "0123456789abcdefABCDEF") == len)
        memcpy(facts->run_id, run_id, len);
    if (!info_number(reply, "uptime_in_seconds", &facts->uptime_s))
        facts->uptime_s = -1;
    else if (facts->uptime_s < 0) /* its clock was set back since it started */
        facts->uptime_s = 0;
    else if (facts->uptime_s > MAX_SECONDS)
        facts->uptime_s = MAX_SECONDS;
    facts->uptime_read_ns = read_ns;
    facts->native = native_commands(reply);
    facts->mode = read_mode(reply);
    take_product(facts, reply);
    return true;
}

/* Read INFO replication. If a field is missing, the node may have replicas or be a promoted one,
 * which is recorded as an unknown replica count. */
static bool take_replication(struct redlock__server_info *facts, const redisReply *reply)
{
    const char *role = is_string(reply) ? info_line(reply, "role") : NULL;

    if (!is_string(reply))
        return false;
    if (role == NULL || !info_number(reply, "connected_slaves", &facts->replicas))
        facts->replicas = -1;
    if (!info_number(reply, "second_repl_offset", &facts->second_offset))
        facts->replicas = facts->second_offset = -1;
    facts->replica = role != NULL && strncmp(role, "master", 6) != 0;
    if (role != NULL)
        (void)snprintf(facts->demotion, sizeof facts->demotion, "%s",
                       facts->replica ? "the server is a replica" : "");
    return true;
}

/* Record the eviction policy if the server may evict keys. A server that hides its memory limit
 * is assumed to have one. Return false if the reply names no policy. */
static bool take_memory(struct redlock__server_info *facts, const redisReply *reply)
{
    const char *policy = is_string(reply) ? info_line(reply, "maxmemory_policy") : NULL;
    int64_t limit;

    if (policy == NULL)
        return false;
    redlock__printable(facts->policy, sizeof facts->policy, policy, strcspn(policy, "\r\n"));
    if (strcmp(facts->policy, "noeviction") == 0 ||
        (info_number(reply, "maxmemory", &limit) && limit == 0))
        facts->policy[0] = '\0';
    return true;
}

/* NULL: it isn't there. */
static const char *setting(const redisReply *reply, const char *name)
{
    for (size_t i = 0; i + 1 < reply->elements; i += 2)
        if (is_string(reply->element[i]) && is_string(reply->element[i + 1]) &&
            strcmp(reply->element[i]->str, name) == 0)
            return reply->element[i + 1]->str;
    return NULL;
}

static bool setting_is(const redisReply *reply, const char *name, const char *value)
{
    const char *text = setting(reply, name);

    return text != NULL && strcmp(text, value) == 0;
}

static bool take_settings(struct redlock__server_info *facts, const redisReply *reply)
{
    if (reply->type != REDIS_REPLY_ARRAY || reply->elements == 0)
        return false;
    facts->durable = setting_is(reply, "appendonly", "yes") &&
                     setting_is(reply, "appendfsync", "always") &&
                     setting_is(reply, "no-appendfsync-on-rewrite", "no");
    facts->unlogged = setting_is(reply, "appendonly", "no");
    return true;
}

static bool take_marker(struct redlock__server_info *facts, const redisReply *reply)
{
    if (reply->type != REDIS_REPLY_NIL && !is_string(reply))
        return false;
    facts->marked = is_string(reply) && reply->str[0] != '\0';
    facts->marker_text[0] = '\0';
    if (facts->marked)
        (void)snprintf(facts->marker_text, sizeof facts->marker_text, "%s", reply->str);
    return true;
}

/* "since now", or "first since now" where its clock was set after it was first seen: all in
 * microseconds of the primary's clock. */
static bool take_seen(struct redlock__server_info *facts, const redisReply *reply, int64_t asked_ns)
{
    const char *rest;
    int64_t since, now, most = MAX_SECONDS * 1000000;

    if (!is_string(reply) || !read_number(reply->str, ' ', 1, most, &since, &rest) ||
        (strchr(rest + 1, ' ') != NULL && !read_number(rest + 1, ' ', 1, most, &since, &rest)) ||
        (size_t)(rest - reply->str) >= sizeof facts->seen ||
        !read_number(rest + 1, '\0', 1, most, &now, NULL))
        return false;
    memcpy(facts->seen, reply->str, (size_t)(rest - reply->str));
    facts->seen[rest - reply->str] = '\0';
    facts->seen_age_us = now - since;
    facts->seen_asked_ns = asked_ns;
    return true;
}

/* The base and its score. Several bases are nobody's we know. */
static bool take_floor(struct redlock__server_info *facts, const redisReply *reply,
                       int64_t asked_ns)
{
    facts->floor = -1;
    facts->floor_asked_ns = asked_ns;
    facts->base_text[0] = '\0';
    if (reply->type != REDIS_REPLY_ARRAY || (reply->elements != 0 && reply->elements != 2))
        return false;
    if (reply->elements == 0)
        return true;
    if (!is_string(reply->element[0]) || !is_string(reply->element[1]) ||
        !redlock__fence_parse(reply->element[1]->str, &facts->floor))
        return false;
    (void)snprintf(facts->base_text, sizeof facts->base_text, "%s", reply->element[0]->str);
    return true;
}

/* Two strings: seconds and microseconds. */
static bool take_time(struct redlock__server_info *facts, const redisReply *reply, int64_t asked_ns,
                      int64_t read_ns)
{
    int64_t seconds, micros;

    if (reply->type != REDIS_REPLY_ARRAY || reply->elements != 2 || !is_string(reply->element[0]) ||
        !is_string(reply->element[1]) ||
        !read_number(reply->element[0]->str, '\0', 0, MAX_SECONDS, &seconds, NULL) ||
        !read_number(reply->element[1]->str, '\0', 0, 999999, &micros, NULL))
        return false;
    facts->sample = (struct redlock__sample){
        .server_us = seconds * 1000000 + micros, .asked_ns = asked_ns, .read_ns = read_ns};
    return true;
}

static bool take(struct redlock__server_info *facts, enum redlock__info_kind fact,
                 const redisReply *reply, int64_t asked_ns, int64_t read_ns)
{
    switch (fact) {
    case REDLOCK__FACT_SERVER:
        return take_server(facts, reply, read_ns);
    case REDLOCK__FACT_REPLICATION:
        return take_replication(facts, reply);
    case REDLOCK__FACT_MEMORY:
        return take_memory(facts, reply);
    case REDLOCK__FACT_SETTINGS:
        return take_settings(facts, reply);
    case REDLOCK__FACT_MARKER:
        return take_marker(facts, reply);
    case REDLOCK__FACT_SEEN:
        return take_seen(facts, reply, asked_ns);
    case REDLOCK__FACT_CLOCK:
        return take_time(facts, reply, asked_ns, read_ns);
    case REDLOCK__FACT_FLOOR:
        return take_floor(facts, reply, asked_ns);
    case REDLOCK__FACTS:
        break;
    }
    return false;
}

static void note_refusal(struct redlock__server_info *facts, enum redlock__command command,
                         const redisReply *reply)
{
    char text[REDLOCK_TEXT_LEN];

    if (reply->type != REDIS_REPLY_ERROR || reply->str == NULL)
        return;
    redlock__printable(text, sizeof text, reply->str, reply->len);
    if (!redlock__is_refusal(text))
        return;
    if (command == REDLOCK__CMD_EXTEND || command == REDLOCK__CMD_RELEASE)
        facts->refused |= REDLOCK__CAN_EVAL;
    else if (command == REDLOCK__CMD_EXTEND_NATIVE)
        facts->refused |= REDLOCK__CAN_SET_IFEQ;
    else if (command == REDLOCK__CMD_RELEASE_NATIVE)
        facts->refused |= REDLOCK__CAN_DELIFEQ | REDLOCK__CAN_DELEX;
}

/* Return true if the last value read stays valid after `command` failed with `error`. */
static bool keeps_previous_value(enum redlock__command command, const char *error)
{
    switch (command) {
    case REDLOCK__CMD_MARK:
    case REDLOCK__CMD_RECOVER:
        return true; /* a failed write changes nothing */
    case REDLOCK__CMD_MARKER:
    case REDLOCK__CMD_SEEN:
    case REDLOCK__CMD_TIME:
        return false; /* only a fresh value rules out a flush or a clock jump */
    default:
        return redlock__error_is_transient(error);
    }
}

void redlock__server_info_update(struct redlock__server_info *facts, enum redlock__command command,
                                 const struct redisReply *reply, int64_t asked_ns, int64_t read_ns)
{
    enum redlock__info_kind fact = redlock__info_kind_of(command);
    char error[REDLOCK_TEXT_LEN] = "";

    if (reply->type == REDIS_REPLY_ERROR && reply->str != NULL)
        redlock__printable(error, sizeof error, reply->str, reply->len);
    if (redlock__error_is_from_replica(error))
        memcpy(facts->demotion, error, sizeof facts->demotion);
    if (fact >= REDLOCK__FACTS) {
        note_refusal(facts, command, reply);
        return;
    }
    if (command == REDLOCK__CMD_MARK) {
        facts->mark_refused = redlock__error_is_permanent(error);
        memcpy(facts->mark_error, error, sizeof facts->mark_error);
    }
    if (command == REDLOCK__CMD_RECOVER) {
        facts->recover_refused = redlock__error_is_permanent(error);
        memcpy(facts->recover_error, error, sizeof facts->recover_error);
    }
    if (reply->type == REDIS_REPLY_ERROR && keeps_previous_value(command, error))
        return;
    facts->given[fact] = take(facts, fact, reply, asked_ns, read_ns);
    facts->refusal[fact][0] = '\0';
    if (!facts->given[fact])
        (void)snprintf(facts->refusal[fact], sizeof facts->refusal[fact], "%s",
                       error[0] != '\0' ? error : "an answer that can't be understood");
}

void redlock__server_info_skip(struct redlock__server_info *facts, enum redlock__command command,
                               const char *reason)
{
    enum redlock__info_kind fact = redlock__info_kind_of(command);

    if (fact < REDLOCK__FACTS)
        (void)snprintf(facts->refusal[fact], sizeof facts->refusal[fact], "%s", reason);
}

const char *redlock__server_info_cluster_error(const struct redlock__server_info *facts)
{
    for (int fact = 0; fact < REDLOCK__FACTS; fact++)
        if (redlock__error_is_from_cluster(facts->refusal[fact]))
            return facts->refusal[fact];
    return NULL;
}
