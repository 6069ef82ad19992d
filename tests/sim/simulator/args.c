/*
 * Parsing and classification of the commands that the server model receives.
 */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/command.h"
#include "proto/server_info.h"
#include "server.h"

/* Parse "<mark>number\r\n". Return its length, 0 if incomplete, or SIZE_MAX if malformed. */
static size_t parse_number(const char *data, size_t len, char mark, size_t *number)
{
    size_t i = 1;
    *number = 0;
    if (len == 0)
        return 0;
    if (data[0] != mark)
        return SIZE_MAX;
    for (; i < len && data[i] >= '0' && data[i] <= '9' && i < 12; i++)
        *number = *number * 10 + (size_t)(data[i] - '0');
    if (i < len && (data[i] != '\r' || i == 1))
        return SIZE_MAX;
    if (i + 1 >= len)
        return 0;
    return data[i + 1] == '\n' ? i + 2 : SIZE_MAX;
}

size_t sim_parse(const char *data, size_t len, struct sim_args *args)
{
    size_t count = 0;
    size_t at = parse_number(data, len, '*', &count);
    if (at == 0 || at == SIZE_MAX)
        return at;
    if (count == 0 || count > SIM_MAX_ARGS)
        return SIZE_MAX;
    args->count = count;
    for (size_t i = 0; i < count; i++) {
        size_t size = 0;
        size_t head = parse_number(data + at, len - at, '$', &size);
        if (head == 0 || head == SIZE_MAX)
            return head;
        at += head;
        if (len - at < size + 2)
            return 0;
        if (data[at + size] != '\r' || data[at + size + 1] != '\n')
            return SIZE_MAX;
        args->data[i] = data + at;
        args->len[i] = size;
        at += size + 2;
    }
    return at;
}

bool sim_arg_is_keyword(const struct sim_args *args, size_t i, const char *text)
{
    return i < args->count && (args->data[i][0] | ' ') == (text[0] | ' ') &&
           args->len[i] == strlen(text) && strncasecmp(args->data[i], text, args->len[i]) == 0;
}

bool sim_arg_equals(const struct sim_args *args, size_t i, const char *text)
{
    return i < args->count && args->len[i] == strlen(text) &&
           memcmp(args->data[i], text, args->len[i]) == 0;
}

bool sim_arg_starts_with(const struct sim_args *args, size_t i, const char *text)
{
    return i < args->count && args->len[i] >= strlen(text) &&
           memcmp(args->data[i], text, strlen(text)) == 0;
}

enum sim_command sim_classify(const struct sim_args *args)
{
    static const struct {
        const char *name;
        enum sim_command command;
    } names[] = {
        {"AUTH", SIM_AUTH},   {"SELECT", SIM_SELECT},     {"PING", SIM_PING},
        {"SET", SIM_SET},     {"GET", SIM_GET},           {"PTTL", SIM_PTTL},
        {"DEL", SIM_DEL},     {"FLUSHALL", SIM_FLUSHALL}, {"TIME", SIM_TIME},
        {"BLPOP", SIM_BLPOP}, {"LPUSH", SIM_LPUSH},       {"PEXPIRE", SIM_PEXPIRE},
        {"WAIT", SIM_WAIT},   {"ASKING", SIM_ASKING},     {"MGET", SIM_MGET},
    };
    if (sim_arg_is_keyword(args, 0, "SET") && sim_arg_starts_with(args, 1, "libredlock:waiting:"))
        return SIM_WAITING;
    if (sim_arg_is_keyword(args, 0, "SET") && sim_arg_is_keyword(args, 3, "IFEQ"))
        return sim_arg_is_keyword(args, 5, "GET") ? SIM_EXTEND : SIM_RELEASE;
    if (sim_arg_is_keyword(args, 0, "DELIFEQ") || sim_arg_is_keyword(args, 0, "DELEX"))
        return SIM_RELEASE;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (sim_arg_is_keyword(args, 0, names[i].name))
            return names[i].command;
    if (sim_arg_is_keyword(args, 0, "CLIENT") && sim_arg_is_keyword(args, 1, "SETNAME") &&
        args->count == 3)
        return SIM_SETNAME;
    if (sim_arg_is_keyword(args, 0, "INFO") && args->count == 2)
        return sim_arg_is_keyword(args, 1, "server")     ? SIM_INFO_SERVER
               : sim_arg_is_keyword(args, 1, "sentinel") ? SIM_INFO_SENTINEL
               : sim_arg_is_keyword(args, 1, "memory")   ? SIM_INFO_MEMORY
                                                         : SIM_INFO_REPLICATION;
    if (sim_arg_is_keyword(args, 0, "CONFIG") && sim_arg_is_keyword(args, 1, "GET") &&
        args->count == 3)
        return SIM_CONFIG_GET;
    if (sim_arg_is_keyword(args, 0, "EVAL") && sim_arg_equals(args, 1, redlock__marker_script))
        return args->count == 4 ? SIM_READ_MARKER : SIM_WRITE_MARKER;
    if (sim_arg_is_keyword(args, 0, "EVAL") &&
        sim_arg_equals(args, 1, redlock__fence_acquire_script) &&
        (args->count == 8 || args->count == 10))
        return SIM_GRANT;
    if (sim_arg_is_keyword(args, 0, "EVAL") &&
        sim_arg_equals(args, 1, redlock__fence_commit_script) && args->count == 7)
        return SIM_COMMIT;
    if (sim_arg_is_keyword(args, 0, "EVAL") && sim_arg_equals(args, 2, "1") && args->count >= 5) {
        if (sim_arg_equals(args, 1, redlock__extend_script) && args->count == 6)
            return SIM_EXTEND;
        if (sim_arg_equals(args, 1, redlock__release_hold_script) && args->count == 7)
            return SIM_RELEASE;
        if (sim_arg_equals(args, 1, redlock__release_script) && args->count == 5)
            return SIM_RELEASE;
        if (sim_arg_equals(args, 1, redlock__release_wake_script) &&
            (args->count == 6 || args->count == 8))
            return SIM_RELEASE;
    }
    if (sim_arg_is_keyword(args, 0, "CLUSTER") && sim_arg_is_keyword(args, 1, "NODES"))
        return SIM_CLUSTER_NODES;
    if (sim_arg_is_keyword(args, 0, "SENTINEL") && sim_arg_is_keyword(args, 1, "MASTER"))
        return SIM_SENTINEL_MASTER;
    if (sim_arg_is_keyword(args, 0, "SENTINEL") &&
        sim_arg_is_keyword(args, 1, "GET-MASTER-ADDR-BY-NAME"))
        return SIM_SENTINEL_ADDRESS;
    return SIM_UNKNOWN;
}

bool sim_has_key(enum sim_command command)
{
    return (command >= SIM_SET && command <= SIM_COMMIT) ||
           (command >= SIM_WAITING && command <= SIM_PEXPIRE);
}

const char *sim_command_name(enum sim_command command)
{
    static const char *const names[] = {[SIM_AUTH] = "auth",
                                        [SIM_SELECT] = "select",
                                        [SIM_SETNAME] = "setname",
                                        [SIM_PING] = "ping",
                                        [SIM_SET] = "set",
                                        [SIM_GET] = "get",
                                        [SIM_PTTL] = "pttl",
                                        [SIM_MGET] = "mget",
                                        [SIM_DEL] = "del",
                                        [SIM_EXTEND] = "extend",
                                        [SIM_RELEASE] = "release",
                                        [SIM_GRANT] = "grant",
                                        [SIM_COMMIT] = "commit",
                                        [SIM_FLUSHALL] = "flushall",
                                        [SIM_INFO_SERVER] = "info-server",
                                        [SIM_INFO_REPLICATION] = "info-replication",
                                        [SIM_INFO_MEMORY] = "info-memory",
                                        [SIM_CONFIG_GET] = "config-get",
                                        [SIM_TIME] = "time",
                                        [SIM_READ_MARKER] = "read-marker",
                                        [SIM_WRITE_MARKER] = "write-marker",
                                        [SIM_WAITING] = "waiting",
                                        [SIM_BLPOP] = "blpop",
                                        [SIM_LPUSH] = "lpush",
                                        [SIM_PEXPIRE] = "pexpire",
                                        [SIM_WAIT] = "wait",
                                        [SIM_CLUSTER_NODES] = "cluster-nodes",
                                        [SIM_ASKING] = "asking",
                                        [SIM_SENTINEL_MASTER] = "sentinel-master",
                                        [SIM_SENTINEL_ADDRESS] = "sentinel-address",
                                        [SIM_INFO_SENTINEL] = "info-sentinel",
                                        [SIM_UNKNOWN] = "unknown",
                                        [SIM_ANY] = "any command"};
    return names[command];
}

int64_t sim_arg_integer(const struct sim_args *args, size_t i)
{
    char text[24] = "";
    if (i < args->count && args->len[i] < sizeof(text))
        memcpy(text, args->data[i], args->len[i]);
    return strtoll(text, NULL, 10);
}

uint32_t sim_required_capability(const struct sim_args *args)
{
    if (sim_arg_is_keyword(args, 0, "EVAL"))
        return REDLOCK__CAN_EVAL;
    if (sim_arg_is_keyword(args, 0, "SET") && sim_arg_is_keyword(args, 3, "IFEQ"))
        return REDLOCK__CAN_SET_IFEQ;
    if (sim_arg_is_keyword(args, 0, "DELIFEQ"))
        return REDLOCK__CAN_DELIFEQ;
    return sim_arg_is_keyword(args, 0, "DELEX") ? REDLOCK__CAN_DELEX : 0;
}

size_t sim_value_index(const struct sim_args *args)
{
    if (sim_arg_is_keyword(args, 0, "EVAL"))
        return 3 + (size_t)sim_arg_integer(args, 2);
    if (sim_arg_is_keyword(args, 3, "IFEQ"))
        return 4;
    return sim_arg_is_keyword(args, 0, "DELEX") ? 3 : 2;
}

size_t sim_key_index(const struct sim_args *args)
{
    return sim_arg_is_keyword(args, 0, "EVAL") ? 3 : 1;
}
