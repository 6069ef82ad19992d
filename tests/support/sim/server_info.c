/*
 * Models of INFO, TIME, CONFIG GET and the membership scripts.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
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
                       "# Server\r\n%srun_id:%s\r\nuptime_in_seconds:%" PRId64 "\r\n",
                       version_of(server), run_id,
                       sim_server_wall_ms(server, now_ns) / 1000 - server->started_wall_s);
    else if (command == SIM_INFO_MEMORY)
        (void)snprintf(text, sizeof(text),
                       "# Memory\r\nmaxmemory:1048576\r\nmaxmemory_policy:%s\r\n",
                       server->evicting ? "volatile-lru" : "noeviction");
    else if (server->role_only)
        (void)snprintf(text, sizeof(text), "# Replication\r\nrole:master\r\n");
    else
        (void)snprintf(text, sizeof(text),
                       "# Replication\r\nrole:%s\r\nconnected_slaves:%" PRId64
                       "\r\nsecond_repl_offset:%" PRId64 "\r\n",
                       server->replica ? "slave" : "master", server->replicas,
                       server->second_offset);
    sim_reply_bulk(reply, text);
}

static int64_t wall_us(const struct sim_server *server, int64_t now_ns)
{
    return (server->wall_ns + sim_scale(now_ns, server->rate_ppm)) / 1000;
}

void sim_reply_time(const struct sim_server *server, int64_t now_ns, struct sim_reply *reply)
{
    char seconds[24], micros[24];
    int64_t us = wall_us(server, now_ns);

    (void)snprintf(seconds, sizeof(seconds), "%" PRId64, us / 1000000);
    (void)snprintf(micros, sizeof(micros), "%" PRId64, us % 1000000);
    reply->len =
        (size_t)snprintf(reply->data, sizeof(reply->data), "*2\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n",
                         strlen(seconds), seconds, strlen(micros), micros);
}

void sim_reply_config(const struct sim_server *server, struct sim_reply *reply)
{
    const char *aof = server->durable ? "$3\r\nyes" : "$2\r\nno";

    reply->len =
        (size_t)snprintf(reply->data, sizeof(reply->data),
                         "*6\r\n$10\r\nappendonly\r\n%s\r\n$11\r\nappendfsync\r\n"
                         "$6\r\nalways\r\n$25\r\nno-appendfsync-on-rewrite\r\n$2\r\nno\r\n",
                         aof);
}

/* Keys: 3 first-seen record. Arguments: 4 TTL, 5 earliest acceptable time. */
void sim_execute_first_seen(struct sim_server *server, struct sim_peer *peer,
                            const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    char now[24], text[80];
    const char *since;
    struct sim_entry *entry =
        sim_server_find(server, peer->database, args->data[3], args->len[3], now_ns);

    (void)snprintf(now, sizeof(now), "%" PRId64, wall_us(server, now_ns));
    if (entry == NULL)
        entry = sim_server_add(server, peer->database, args->data[3], args->len[3], now,
                               strlen(now), now_ns);
    since = strrchr(entry->value, ' ');
    if (strtoll(since == NULL ? entry->value : since, NULL, 10) < sim_arg_integer(args, 5)) {
        (void)snprintf(text, sizeof(text), "%.*s %s", (int)strcspn(entry->value, " "), entry->value,
                       now);
        sim_server_remove(server, args->data[3], args->len[3]);
        entry = sim_server_add(server, peer->database, args->data[3], args->len[3], text,
                               strlen(text), now_ns);
    }
    entry->when_ms = sim_server_wall_ms(server, now_ns) + sim_arg_integer(args, 4);
    (void)snprintf(text, sizeof(text), "%.40s %s", entry->value, now);
    sim_reply_bulk(reply, text);
}

/* Keys: 3 membership record, 4 first-seen record. Arguments: 5 and 6 their expected values, 7 new
 * membership record. */
void sim_execute_write_record(struct sim_server *server, struct sim_peer *peer,
                              const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    struct sim_entry *record =
        sim_server_find(server, peer->database, args->data[3], args->len[3], now_ns);
    struct sim_entry *first_seen =
        sim_server_find(server, peer->database, args->data[4], args->len[4], now_ns);
    const char *stored = record == NULL ? "" : record->value;
    size_t argv = args->count - 3; /* index of ARGV[1] */

    if (!sim_arg_equals(args, argv, stored) ||
        (args->len[argv + 1] != 0 &&
         (first_seen == NULL || !sim_arg_equals(args, argv + 1, first_seen->value)))) {
        sim_reply_bulk(reply, stored);
        return;
    }
    for (size_t key = 3; key < argv; key++)
        sim_server_remove(server, args->data[key], args->len[key]);
    record = sim_server_add(server, peer->database, args->data[3], args->len[3],
                            args->data[argv + 2], args->len[argv + 2], now_ns);
    sim_reply_bulk(reply, record->value);
}
