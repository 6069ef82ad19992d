/*
 * Models of the fencing scripts, including faulty variants for negative controls.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/fence.h"
#include "server.h"
#include "util/arith.h"

/* The arguments of both scripts. */
enum {
    LOCK = 3,
    COUNTER,
    VALUE,
    TTL,
    TOKEN = TTL,
    MAX_TOKEN,
    CLIENT_TIME,
    MAX_SKEW
};

/* Return the entry whose key is argument `i`, or NULL. */
static struct sim_entry *find_entry(struct sim_server *server, const struct sim_peer *peer,
                                    const struct sim_args *args, size_t i, int64_t now_ns)
{
    return sim_server_find(server, peer->database, args->data[i], args->len[i], now_ns);
}

/* Return the number in a counter, 0 if `entry` is NULL, or -1 if it has something else. */
static int64_t parse_counter(const struct sim_entry *entry)
{
    size_t digits;

    if (entry == NULL)
        return 0;
    digits = strspn(entry->value, "0123456789");
    if (digits == 0 || digits > 18 || entry->value[digits] != '\0')
        return -1;
    return strtoll(entry->value, NULL, 10);
}

static void write_counter(struct sim_server *server, uint32_t database, const char *name,
                          size_t name_len, int64_t counter, int64_t now_ns)
{
    char text[24];
    size_t len = (size_t)snprintf(text, sizeof text, "%" PRId64, counter);

    sim_server_remove(server, name, name_len);
    (void)sim_server_add(server, database, name, name_len, text, len, now_ns);
}

int64_t sim_server_counter(struct sim_server *server, uint32_t database, const char *key)
{
    char name[REDLOCK__COUNTER_KEY_LEN];

    redlock__counter_key(key, strlen(key), name);
    return parse_counter(sim_server_find(server, database, name, strlen(name), 0));
}

void sim_server_set_counter(struct sim_server *server, uint32_t database, const char *key,
                            int64_t counter, int64_t now_ns)
{
    char name[REDLOCK__COUNTER_KEY_LEN];

    redlock__counter_key(key, strlen(key), name);
    if (counter == 0)
        sim_server_remove(server, name, strlen(name));
    else
        write_counter(server, database, name, strlen(name), counter, now_ns);
}

void sim_execute_grant(struct sim_server *server, struct sim_peer *peer,
                       const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    const struct sim_entry *counter = find_entry(server, peer, args, COUNTER, now_ns);
    int64_t now_us = sim_server_wall_us(server, now_ns);
    int64_t client_us = sim_arg_integer(args, CLIENT_TIME);
    int64_t previous = server->script_defect == SIM_GRANT_NO_COUNTER ? 0 : parse_counter(counter);
    int64_t proposal =
        redlock__max(previous + 1, server->script_defect == SIM_GRANT_NO_CLOCK ? 0 : now_us);
    struct sim_entry *lock;
    int len;

    if (args->count > CLIENT_TIME && llabs(now_us - client_us) > sim_arg_integer(args, MAX_SKEW)) {
        len = snprintf(
            reply->data, sizeof reply->data, "-CLOCKSKEW the node is %.3f s %s the client\r\n",
            (double)llabs(now_us - client_us) / 1e6, now_us < client_us ? "behind" : "ahead of");
    } else if (previous < 0 || proposal > sim_arg_integer(args, MAX_TOKEN)) {
        len = snprintf(reply->data, sizeof reply->data, "-BADCOUNTER %.*s is %.20s\r\n",
                       (int)args->len[COUNTER], args->data[COUNTER],
                       counter == NULL ? "0" : counter->value);
    } else if (find_entry(server, peer, args, LOCK, now_ns) != NULL) {
        len = snprintf(reply->data, sizeof reply->data, "$-1\r\n");
    } else {
        lock = sim_server_add(server, peer->database, args->data[LOCK], args->len[LOCK],
                              args->data[VALUE], args->len[VALUE], now_ns);
        lock->when_ms = sim_server_wall_ms(server, now_ns) + sim_arg_integer(args, TTL);
        lock->late = peer->late;
        write_counter(server, peer->database, args->data[COUNTER], args->len[COUNTER], proposal,
                      now_ns);
        len = snprintf(reply->data, sizeof reply->data, "*2\r\n:%" PRId64 "\r\n:%" PRId64 "\r\n",
                       proposal, previous);
    }
    reply->len = (size_t)len;
}

void sim_execute_commit(struct sim_server *server, struct sim_peer *peer,
                        const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    enum sim_script_defect defect = server->script_defect;
    int64_t token = sim_arg_integer(args, TOKEN);
    bool raises = parse_counter(find_entry(server, peer, args, COUNTER, now_ns)) < token;
    const struct sim_entry *lock;

    if ((raises || defect == SIM_COMMIT_LOWERS) && defect != SIM_COMMIT_NO_WRITE)
        write_counter(server, peer->database, args->data[COUNTER], args->len[COUNTER], token,
                      now_ns);
    lock = find_entry(server, peer, args, LOCK, now_ns);
    if (defect == SIM_COMMIT_NO_OWNER_CHECK ||
        (lock != NULL && sim_arg_equals(args, VALUE, lock->value)))
        sim_reply_integer(reply, 1);
    else
        sim_reply_integer(reply, lock == NULL ? 0 : -1);
}
