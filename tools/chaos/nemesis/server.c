/* Faults of server processes, their data and their replication. */
#include "chaos/history/observer.h"
#include "chaos/nemesis/internal.h"
#include "common/info.h"

enum {
    COMMAND_TIMEOUT_MS = 10000,
    START_TIME_MS = 1000,       /* A server starts in about 10 ms, unless the machine stalls. */
    SENTINEL_TIMEOUT_MS = 60000 /* allows for elections with a split vote */
};

void server_record_state(struct run *run, uint32_t servers, const char *state, bool kept_data)
{
    FOR_EACH_NODE(server, servers)
    {
        unsigned node = server_to_node(run, server);

        if (node != 0)
            run_record(run, "node", "{s:i, s:s, s:b}", "node", (int)node, "state", state, "kept",
                       kept_data);
    }
}

/* Return true if `rc` from a db call is 0. Otherwise, fail the run. */
static bool check_db(struct run *run, const struct step *step, int rc)
{
    if (rc != 0)
        run_fail(run, "%s: %s failed: %s", step->path, actions[step->action].name,
                 db_error(run->db));
    return rc == 0;
}

static void disconnect(redisContext **connection)
{
    redisFree(*connection);
    *connection = NULL;
}

/* Send a command without waiting for its reply. The connection is kept, so that it can undo a
 * command that locks out new clients. */
static void send_command(struct run *run, unsigned server, const json_t *words)
{
    redisContext **connection = &run->connections[server - 1];
    const char *argv[SCENARIO_MAX_WORDS];

    for (size_t i = 0; i < json_array_size(words); i++)
        argv[i] = json_string_value(json_array_get(words, i));
    if (*connection == NULL)
        *connection = db_connect(run->db, server, COMMAND_TIMEOUT_MS);
    if (*connection != NULL &&
        redisAppendCommandArgv(*connection, (int)json_array_size(words), argv, NULL) == REDIS_OK)
        (void)redisBufferWrite(*connection, NULL);
}

/* Return the reply to send_command(), or NULL. */
static redisReply *receive_reply(struct run *run, unsigned server)
{
    redisContext **connection = &run->connections[server - 1];
    void *reply = NULL;

    /* Sentinels close the connections of a server when they change its role. */
    if (*connection == NULL || redisGetReply(*connection, &reply) != REDIS_OK ||
        run->scenario->sentinels > 0)
        disconnect(connection);
    return reply;
}

redisReply *server_command(struct run *run, unsigned server, const json_t *words)
{
    send_command(run, server, words);
    return receive_reply(run, server);
}

static void execute_command(struct run *run, const struct step *step, uint32_t servers,
                            const json_t *words)
{
    FOR_EACH_NODE(server, servers)
    {
        send_command(run, server, words);
    }
    FOR_EACH_NODE(server, servers)
    {
        redisReply *reply = receive_reply(run, server);

        if (reply == NULL || reply->type == REDIS_REPLY_ERROR)
            run_fail(run, "%s: %s failed on server %u: %s", step->path,
                     json_string_value(json_array_get(words, 0)), server,
                     reply != NULL ? reply->str : "no reply");
        freeReplyObject(reply);
    }
}

static void kill_servers(struct run *run, const struct step *step, uint32_t servers)
{
    FOR_EACH_NODE(server, servers)
    {
        disconnect(&run->connections[server - 1]);
        if (db_state(run->db, server) == NODE_DOWN)
            servers &= ~NODE(server);
    }
    if (check_db(run, step, db_kill_set(run->db, servers)))
        server_record_state(run, servers, "down", false);
}

/* Make the running replicas among `servers` replicate the primary, if that is up. */
static void attach_replicas(struct run *run, const struct step *step, uint32_t servers)
{
    FOR_EACH_NODE(server, servers & FIRST_NODES(1 + run->scenario->replicas))
    {
        if (server_to_node(run, server) == 0 && db_state(run->db, server) == NODE_UP &&
            db_state(run->db, run->primary) == NODE_UP)
            (void)check_db(run, step, db_replicate(run->db, server, run->primary));
    }
}

/* Return the mask of the replicas that a cut-replica fault still affects. */
static uint32_t find_cut_replicas(const struct nemesis *nemesis)
{
    uint32_t servers = 0;

    for (unsigned i = 0; i < nemesis->fault_count; i++)
        if (nemesis->faults[i].step.action == ACTION_CUT_REPLICA)
            servers |= nemesis->faults[i].servers;
    return servers;
}

static void restart_servers(struct run *run, const struct step *step, uint32_t servers)
{
    /* Replication leaves an RDB file behind even without persistence. */
    enum restart_data data =
        run->scenario->persistence == PERSIST_NONE ? RESTART_EMPTY : step->data;
    json_int_t due_ns = history_now() + START_TIME_MS * CLOCK_NS_PER_MS;

    kill_servers(run, step, servers);
    if (!check_db(run, step, db_restart_set(run->db, servers, data)))
        return;
    if (history_now() > due_ns) /* The observer does not notice a slow disk. */
        run_record(run, "stall", "{s:I}", "since_ns", due_ns);
    server_record_state(run, servers, "up", data == RESTART_WITH_DATA);
    if ((servers & NODE(run->primary)) != 0)
        servers |= ~find_cut_replicas(run->nemesis);
    attach_replicas(run, step, servers);
}

static void set_paused(struct run *run, const struct step *step, uint32_t servers, bool paused)
{
    if (check_db(run, step, db_set_paused(run->db, servers, paused)))
        server_record_state(run, servers, paused ? "paused" : "resumed", true);
}

static void flush_servers(struct run *run, const struct step *step, uint32_t servers)
{
    json_t *words = json_pack("[s]", "FLUSHALL");

    execute_command(run, step, servers, words);
    server_record_state(run, servers, "up", false);
    json_decref(words);
}

void server_inject(struct run *run, const struct step *step, uint32_t servers)
{
    switch (step->action) {
    case ACTION_KILL:
        kill_servers(run, step, servers);
        break;
    case ACTION_RESTART:
        restart_servers(run, step, servers);
        break;
    case ACTION_PAUSE:
        set_paused(run, step, servers, true);
        break;
    case ACTION_FLUSH:
        flush_servers(run, step, servers);
        break;
    case ACTION_COMMAND:
        execute_command(run, step, servers, step->command);
        break;
    case ACTION_BREAK_BGSAVE:
        FOR_EACH_NODE(server, servers)
        {
            (void)check_db(run, step, db_break_bgsave(run->db, server));
        }
        break;
    case ACTION_SNAPSHOT:
        FOR_EACH_NODE(server, servers)
        {
            (void)check_db(run, step, db_snapshot(run->db, server));
        }
        break;
    case ACTION_DROP_PACKETS:
        FOR_EACH_NODE(server, servers)
        {
            (void)check_db(run, step, db_drop(run->db, server, true));
        }
        break;
    case ACTION_CUT_REPLICA:
        FOR_EACH_NODE(server, servers)
        {
            (void)check_db(run, step, db_cut_replica(run->db, server));
        }
        break;
    default:
        clock_inject(run, step, servers);
        break;
    }
}

void server_undo(struct run *run, const struct step *step, uint32_t servers)
{
    switch (step->action) {
    case ACTION_KILL:
        restart_servers(run, step, servers);
        break;
    case ACTION_PAUSE:
        set_paused(run, step, servers, false);
        break;
    case ACTION_COMMAND:
        execute_command(run, step, servers, step->undo);
        break;
    case ACTION_DROP_PACKETS:
        FOR_EACH_NODE(server, servers)
        {
            (void)check_db(run, step, db_drop(run->db, server, false));
        }
        break;
    case ACTION_CUT_REPLICA:
        attach_replicas(run, step, servers);
        break;
    case ACTION_CLOCK_RATE:
        clock_restore_rate(run, servers);
        break;
    default:
        break;
    }
}

/* Return the running replica with the highest replication offset, or 0 if there is none. */
static unsigned find_freshest_replica(struct run *run)
{
    int64_t best_offset = -1;
    unsigned best = 0;

    for (unsigned server = 1; server <= 1 + run->scenario->replicas; server++) {
        redisReply *reply;
        int64_t offset;

        if (server == run->primary || db_state(run->db, server) != NODE_UP)
            continue;
        reply = db_command(run->db, server, "INFO replication");
        offset = reply != NULL && reply->str != NULL
                     ? info_get_number(reply->str, "slave_repl_offset")
                     : -1;
        freeReplyObject(reply);
        if (offset > best_offset) {
            best_offset = offset;
            best = server;
        }
    }
    return best;
}

static void follow_primary(struct run *run, unsigned server)
{
    run->primary = server;
    clock_record(run, server);
    server_record_state(run, NODE(server), "up", true);
    observer_follow(run->observer, 1, server);
}

/* Wait for the Sentinels, which promote a replica and redirect the clients and servers. */
static void await_sentinels(struct run *run, const struct step *step)
{
    int64_t begin_ns = history_now();

    do {
        unsigned server = db_ask_sentinel(run->db, run_first_sentinel(run));

        if (server != 0 && server != run->primary) {
            follow_primary(run, server);
            return;
        }
    } while (run_keep_waiting(run, begin_ns, SENTINEL_TIMEOUT_MS));
    run_fail(
        run,
        "%s: the Sentinels did not replace the primary; kill it or send SENTINEL FAILOVER first",
        step->path);
}

static void promote_replica(struct run *run, const struct step *step)
{
    unsigned server = step->replica != 0 ? 1 + step->replica : find_freshest_replica(run);

    if (server == 0 || server == run->primary) {
        run_fail(run, "%s: there is no running replica to promote", step->path);
        return;
    }
    if (!check_db(run, step, db_promote(run->db, server)))
        return;
    follow_primary(run, server);
    for (unsigned g = 0; g < run->scenario->group_count; g++)
        link_target(run->links[g][0], db_port(run->db, server));
    attach_replicas(run, step, UINT32_MAX);
}

void server_fail_over(struct run *run, const struct step *step)
{
    if (run->scenario->sentinels > 0)
        await_sentinels(run, step);
    else
        promote_replica(run, step);
}
