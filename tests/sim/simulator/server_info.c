/*
 * Models of INFO, TIME, CONFIG GET and the marker script.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/server_info.h"
#include "server.h"

/* Return the INFO version lines that match the server's native commands. */
static const char *version_of(const struct sim_server *server)
{
    if ((server->native & REDLOCK__CAN_DELIFEQ) != 0)
        return "redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:9.0.1\r\n";
    if ((server->native & REDLOCK__CAN_DELEX) != 0)
        return "redis_version:8.4.0\r\n";
    if ((server->native & REDLOCK__CAN_SET_IFEQ) != 0)
        return "redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:8.1.3\r\n";
    return "redis_version:7.0.15\r\n";
}

void sim_reply_info(const struct sim_server *server, enum sim_command command, int64_t now_ns,
                    struct sim_reply *reply)
{
    char text[256], run_id[41];

    sim_server_run_id(server, run_id);
    if (command == SIM_INFO_SERVER)
        (void)snprintf(text, sizeof(text),
                       "# Server\r\n%sredis_mode:%s\r\nrun_id:%s\r\nuptime_in_seconds:%" PRId64
                       "\r\n",
                       version_of(server), server->mode != NULL ? server->mode : "standalone",
                       run_id, sim_server_wall_ms(server, now_ns) / 1000 - server->started_wall_s);
    else if (command == SIM_INFO_MEMORY)
        (void)snprintf(text, sizeof(text),
                       "# Memory\r\nmaxmemory:1048576\r\nmaxmemory_policy:%s\r\n",
                       server->evicting ? "volatile-lru" : "noeviction");
    else if (server->role_only)
        (void)snprintf(text, sizeof(text), "# Replication\r\nrole:master\r\n");
    else
        (void)snprintf(text, sizeof(text),
                       "# Replication\r\nrole:%s\r\nconnected_slaves:%" PRId64
                       "\r\nmaster_replid2:%040x\r\nsecond_repl_offset:%" PRId64 "\r\n",
                       server->replica ? "slave" : "master", server->replicas,
                       (unsigned)server->replid2, server->second_offset);
    sim_reply_bulk(reply, text);
}

void sim_reply_time(const struct sim_server *server, int64_t now_ns, struct sim_reply *reply)
{
    char seconds[24], micros[24];
    int64_t us = sim_server_wall_us(server, now_ns);

    (void)snprintf(seconds, sizeof(seconds), "%" PRId64, us / 1000000);
    (void)snprintf(micros, sizeof(micros), "%" PRId64, us % 1000000);
    reply->len =
        (size_t)snprintf(reply->data, sizeof(reply->data), "*2\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n",
                         strlen(seconds), seconds, strlen(micros), micros);
}

void sim_reply_config(const struct sim_server *server, struct sim_reply *reply)
{
    const char *aof = server->durable ? "$3\r\nyes" : "$2\r\nno";

    reply->len = (size_t)snprintf(reply->data, sizeof(reply->data),
                                  "*6\r\n$10\r\nappendonly\r\n%s\r\n$11\r\nappendfsync\r\n"
                                  "$6\r\nalways\r\n$25\r\nno-appendfsync-on-rewrite\r\n%s\r\n",
                                  aof, server->skips_fsync ? "$3\r\nyes" : "$2\r\nno");
}

/* Keys: 3 marker. Optional arguments: 4 expected marker, 5 new marker without its time, 6 time. */
void sim_execute_marker(struct sim_server *server, struct sim_peer *peer,
                        const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    struct sim_entry *entry =
        sim_server_find(server, peer->database, args->data[3], args->len[3], now_ns);
    int64_t now_us = sim_server_wall_us(server, now_ns);
    char now[24], marker[256];

    (void)snprintf(now, sizeof(now), "%" PRId64, now_us);
    (void)snprintf(marker, sizeof(marker), "%s", entry == NULL ? "" : entry->value);
    if (sim_arg_equals(args, 4, marker)) {
        (void)snprintf(marker, sizeof(marker), "%.*s%" PRId64, (int)args->len[5], args->data[5],
                       now_us);
        sim_server_remove(server, args->data[3], args->len[3]);
        sim_server_add(server, peer->database, args->data[3], args->len[3], marker, strlen(marker),
                       now_ns);
    }
    reply->len =
        (size_t)snprintf(reply->data, sizeof(reply->data), "*2\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n",
                         strlen(marker), marker, strlen(now), now);
}
