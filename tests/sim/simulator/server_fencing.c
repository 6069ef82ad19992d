/*
 * Models of the fencing scripts, including faulty variants for negative controls.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/fence.h"
#include "server.h"
#include "util/arith.h"

/* Return the entry whose key is argument `i`, or NULL. */
static struct sim_entry *arg_entry(struct sim_server *server, const struct sim_peer *peer,
                                   const struct sim_args *args, size_t i, int64_t now_ns)
{
    return sim_server_find(server, peer->database, args->data[i], args->len[i], now_ns);
}

/* Set the score of the sorted set named by argument `i`. Create it with `member` if missing. */
static void write_score(struct sim_server *server, const struct sim_peer *peer,
                        const struct sim_args *args, size_t i, const char *member, int64_t score,
                        int64_t now_ns)
{
    struct sim_entry *set = arg_entry(server, peer, args, i, now_ns);

    if (set == NULL) {
        sim_server_remove(server, args->data[i], args->len[i]);
        set = sim_server_add(server, peer->database, args->data[i], args->len[i], member,
                             strlen(member), now_ns);
    }
    set->other_type = set->sorted = true;
    set->score = score;
}

/* Return the score of argument `member` in the sorted set named by argument `i`, or -1. */
static int64_t score_of(struct sim_server *server, const struct sim_peer *peer,
                        const struct sim_args *args, size_t i, size_t member, int64_t now_ns)
{
    struct sim_entry *set = arg_entry(server, peer, args, i, now_ns);

    return set != NULL && set->sorted && sim_arg_equals(args, member, set->value) ? set->score : -1;
}

void sim_reply_scores(const struct sim_entry *entry, struct sim_reply *reply)
{
    char score[24];

    if (entry == NULL) {
        reply->len = (size_t)snprintf(reply->data, sizeof(reply->data), "*0\r\n");
        return;
    }
    (void)snprintf(score, sizeof(score), "%" PRId64, entry->score);
    reply->len =
        (size_t)snprintf(reply->data, sizeof(reply->data), "*2\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n",
                         strlen(entry->value), entry->value, strlen(score), score);
}

/*
 * Keys: 3 lock, 4 counter, 5 high-water mark. Arguments: 6 value, 7 TTL, 8 minimum token, 9
 * epoch.
 */
void sim_execute_grant(struct sim_server *server, struct sim_peer *peer,
                       const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    struct sim_entry *counter = arg_entry(server, peer, args, 4, now_ns), *lock;
    int64_t high_water = score_of(server, peer, args, 5, 9, now_ns), proposal;
    char epoch[REDLOCK__EPOCH_LEN];

    if (high_water < 0) {
        sim_reply_integer(reply, -2);
        return;
    }
    if (arg_entry(server, peer, args, 3, now_ns) != NULL) {
        sim_reply_integer(reply, -1);
        return;
    }
    proposal = server->commit_mode == SIM_COMMIT_NO_HIGH_WATER ? 0 : high_water;
    if (counter != NULL)
        proposal = counter->score;
    proposal = redlock__max(proposal + 1, sim_arg_integer(args, 8));
    (void)snprintf(epoch, sizeof(epoch), "%.*s", (int)args->len[9], args->data[9]);
    sim_server_remove(server, args->data[3], args->len[3]);
    lock = sim_server_add(server, peer->database, args->data[3], args->len[3], args->data[6],
                          args->len[6], now_ns);
    lock->when_ms = sim_server_wall_ms(server, now_ns) + sim_arg_integer(args, 7);
    lock->late = peer->late;
    write_score(server, peer, args, 4, "n", proposal, now_ns);
    write_score(server, peer, args, 5, epoch, redlock__max(high_water, proposal), now_ns);
    sim_reply_integer(reply, proposal);
}

/* Keys: 3 lock, 4 counter, 5 high-water mark. Arguments: 6 value, 7 token, 8 epoch. */
void sim_execute_commit(struct sim_server *server, struct sim_peer *peer,
                        const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    struct sim_entry *counter = arg_entry(server, peer, args, 4, now_ns);
    struct sim_entry *lock = arg_entry(server, peer, args, 3, now_ns);
    int64_t high_water = score_of(server, peer, args, 5, 8, now_ns);
    int64_t token = sim_arg_integer(args, 7), current;
    bool ours = lock != NULL && sim_arg_equals(args, 6, lock->value);

    if (high_water < 0 || (!ours && server->commit_mode != SIM_COMMIT_NO_OWNER_CHECK)) {
        sim_reply_integer(reply, 0);
        return;
    }
    current = counter != NULL ? counter->score : high_water;
    if (current > token && server->commit_mode != SIM_COMMIT_LOWERS &&
        server->commit_mode != SIM_COMMIT_NO_WRITE) {
        sim_reply_integer(reply, -1);
        return;
    }
    if (server->commit_mode != SIM_COMMIT_NO_WRITE) {
        write_score(server, peer, args, 4, "n", token, now_ns);
        write_score(server, peer, args, 5, "", redlock__max(high_water, token),
                    now_ns); /* the set exists */
    }
    sim_reply_integer(reply, 1);
}

/*
 * Keys: 3 high-water mark, 4 marker. Arguments: 5 expected epoch, 6 new epoch, 7
 * minimum high-water mark, 8 expected marker.
 */
void sim_execute_recover(struct sim_server *server, struct sim_peer *peer,
                         const struct sim_args *args, int64_t now_ns, struct sim_reply *reply)
{
    struct sim_entry *stored = arg_entry(server, peer, args, 3, now_ns);
    struct sim_entry *marker = arg_entry(server, peer, args, 4, now_ns);
    int64_t high_water = redlock__max(stored == NULL ? 0 : stored->score, sim_arg_integer(args, 7));
    char epoch[REDLOCK__EPOCH_LEN];

    if (!sim_arg_equals(args, 8, marker == NULL ? "" : marker->value)) {
        sim_reply_scores(NULL, reply);
        return;
    }
    if (sim_arg_equals(args, 5, stored == NULL ? "" : stored->value)) {
        (void)snprintf(epoch, sizeof(epoch), "%.*s", (int)args->len[6], args->data[6]);
        sim_server_remove(server, args->data[3], args->len[3]);
        write_score(server, peer, args, 3, epoch, high_water, now_ns);
        stored = arg_entry(server, peer, args, 3, now_ns);
    }
    sim_reply_scores(stored, reply);
}
