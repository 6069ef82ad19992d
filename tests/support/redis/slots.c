/* Commands for many slots are pipelined, which makes a reshard take about a second. */
#include "slots.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "servers.h"

enum {
    BATCH = 256,
    KEYS_PER_SLOT_MAX = 100000
};

int slots_of_key(const char *key)
{
    return atoi(servers_command(0, "CLUSTER", "KEYSLOT", key, NULL));
}

/* Return the next reply, which the caller frees. An error fails the test. */
static redisReply *read_reply(redisContext *connection)
{
    void *object = NULL;
    redisReply *reply;

    if (redisGetReply(connection, &object) != REDIS_OK)
        ck_abort_msg("%s", connection->errstr);
    reply = object;
    if (reply->type == REDIS_REPLY_ERROR)
        ck_abort_msg("%s", reply->str);
    return reply;
}

int slots_owner(int i, int slot)
{
    redisContext *connection = servers_connect(i);
    redisReply *ranges;
    long long port = 0;

    (void)redisAppendCommand(connection, "CLUSTER SLOTS");
    ranges = read_reply(connection);
    for (size_t k = 0; k < ranges->elements; k++) {
        redisReply **range = ranges->element[k]->element;

        if (range[0]->integer <= slot && slot <= range[1]->integer)
            port = range[2]->element[1]->integer;
    }
    freeReplyObject(ranges);
    redisFree(connection);
    for (int owner = 0; owner < servers_total(); owner++)
        if (servers_port(owner) == port)
            return owner;
    return -1;
}

static void set_slots(int i, int first, int count, const char *action, int other)
{
    const char *id = servers_command(other, "CLUSTER", "MYID", NULL);
    redisContext *connection = servers_connect(i);

    for (int slot = first; slot < first + count; slot++)
        (void)redisAppendCommand(connection, "CLUSTER SETSLOT %d %s %s", slot, action, id);
    for (int k = 0; k < count; k++)
        freeReplyObject(read_reply(connection));
    redisFree(connection);
}

void slots_set(int i, int slot, const char *action, int other)
{
    set_slots(i, slot, 1, action, other);
}

void slots_begin_migration(int first, int count, int from, int to)
{
    set_slots(to, first, count, "IMPORTING", from);
    set_slots(from, first, count, "MIGRATING", to);
}

/* One pass suffices, because a migrating slot accepts no new keys. */
void slots_move_keys(int first, int count, int from, int to)
{
    redisContext *lister = servers_connect(from), *mover = servers_connect(from);
    size_t moved = 0;

    for (int slot = first; slot < first + count; slot++)
        (void)redisAppendCommand(lister, "CLUSTER GETKEYSINSLOT %d %d", slot, KEYS_PER_SLOT_MAX);
    for (int k = 0; k < count; k++) {
        redisReply *keys = read_reply(lister);

        for (size_t n = 0; n < keys->elements; n++, moved++)
            (void)redisAppendCommand(mover, "MIGRATE 127.0.0.1 %d %b 0 60000 REPLACE",
                                     servers_port(to), keys->element[n]->str,
                                     keys->element[n]->len);
        freeReplyObject(keys);
    }
    while (moved-- > 0)
        freeReplyObject(read_reply(mover));
    redisFree(lister);
    redisFree(mover);
}

void slots_end_migration(int first, int count, int from, int to)
{
    set_slots(to, first, count, "NODE", to);
    set_slots(from, first, count, "NODE", to);
}

void slots_migrate(int first, int count, int from, int to)
{
    for (int end = first + count; first < end; first += BATCH) {
        int batch = end - first < BATCH ? end - first : BATCH;

        slots_begin_migration(first, batch, from, to);
        slots_move_keys(first, batch, from, to);
        slots_end_migration(first, batch, from, to);
    }
}
