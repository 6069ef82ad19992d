#include "bench/counters.h"

#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/info.h"
#include "testkit/db/db.h"

enum {
    INFO_TIMEOUT_MS = 30000
};

static void add_reply(struct counters *counters, const redisReply *info)
{
    size_t framing =
        strlen("*1\r\n$4\r\nINFO\r\n") + (size_t)snprintf(NULL, 0, "$%zu\r\n\r\n", info->len);

    counters->commands += (double)info_get_number(info->str, "total_commands_processed");
    counters->bytes += (double)(info_get_number(info->str, "total_net_input_bytes") +
                                info_get_number(info->str, "total_net_output_bytes"));
    counters->connections += (double)info_get_number(info->str, "connected_clients");
    counters->own_commands++;
    counters->own_bytes += (double)(framing + info->len);
}

struct counters counters_read(struct bench *bench, const struct db *db, unsigned servers)
{
    struct counters counters = {.at_ns = clock_now_ns()};

    for (unsigned node = 1; node <= servers; node++) {
        redisContext *connection = db_connect(db, node, INFO_TIMEOUT_MS);
        redisReply *reply = connection != NULL ? redisCommand(connection, "INFO") : NULL;

        if (reply != NULL && reply->type == REDIS_REPLY_STRING)
            add_reply(&counters, reply);
        else
            (void)bench_fail(bench, "cannot read INFO from %s", db_address(db, node));
        freeReplyObject(reply);
        redisFree(connection);
    }
    return counters;
}

struct load counters_subtract(struct counters end, struct counters start)
{
    return (struct load){.seconds = (double)(end.at_ns - start.at_ns) / 1e9,
                         .commands = end.commands - start.commands - start.own_commands,
                         .bytes = end.bytes - start.bytes - start.own_bytes};
}
