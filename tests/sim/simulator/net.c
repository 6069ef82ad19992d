/*
 * Simulated TCP connections. Bytes arrive in order, but they can be delayed, cut off by a reset,
 * or dropped for the rest of the connection.
 *
 * Requests are split into whole commands so that triggers can match them. Each reply is one
 * segment, or two if the link has `slice` set.
 *
 * After a graceful close, the client's requests are still delivered, so a SET can reach a node
 * after its connection has ended. An abort discards them unless the link models a proxy.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net.h"
#include "sim.h"
#include "util/arith.h"

#define FOREVER_NS (1000000 * SIM_S) /* outlasts every test */

enum {
    NO_ACTION = -1
};

struct sim_segment {
    struct sim_segment *next;
    int64_t due_ns;
    bool barrier; /* delivery stops here until sim_deliver() */
    bool end;     /* the peer closed or died */
    size_t len;
    char data[];
};

void sim_buffer_add(struct sim_buffer *buffer, const char *data, size_t len)
{
    if (len == 0)
        return;
    if (buffer->len + len > buffer->size) {
        buffer->size = (buffer->len + len) * 2;
        buffer->data = realloc(buffer->data, buffer->size);
        if (buffer->data == NULL)
            abort();
    }
    memcpy(buffer->data + buffer->len, data, len);
    buffer->len += len;
}

void sim_buffer_drop(struct sim_buffer *buffer, size_t len)
{
    buffer->len -= len;
    memmove(buffer->data, buffer->data + len, buffer->len);
}

/* ---- pipes -------------------------------------------------------------- */

static struct sim_link *link_of(struct sim *sim, const struct sim_conn *conn)
{
    return &sim->links[conn->client][conn->node];
}

static int64_t random_latency(struct sim *sim, const struct sim_conn *conn)
{
    const struct sim_link *link = link_of(sim, conn);
    return sim_between(&sim->random, link->min_ns, link->max_ns);
}

static void drop_segments(struct sim_pipe *pipe)
{
    while (pipe->first != NULL) {
        struct sim_segment *next = pipe->first->next;
        free(pipe->first);
        pipe->first = next;
    }
    pipe->last = NULL;
}

static void schedule_event(struct sim *sim, const struct sim_conn *conn, enum sim_event_kind kind,
                           int64_t at_ns)
{
    sim_heap_push(&sim->heap, (struct sim_event){.at_ns = at_ns, .kind = kind, .id = conn->id});
}

/* Queue bytes for delivery after the link latency. Return NULL if the pipe drops them. */
static struct sim_segment *queue_segment(struct sim *sim, struct sim_conn *conn,
                                         struct sim_pipe *pipe, const char *data, size_t len)
{
    if (pipe->dropping)
        return NULL;
    struct sim_segment *segment = malloc(sizeof(*segment) + len);
    if (segment == NULL)
        abort();
    *segment = (struct sim_segment){.len = len, .due_ns = sim->now_ns + random_latency(sim, conn)};
    if (segment->due_ns < pipe->last_due_ns)
        segment->due_ns = pipe->last_due_ns;
    pipe->last_due_ns = segment->due_ns;
    if (len > 0)
        memcpy(segment->data, data, len);
    if (pipe->last == NULL || pipe->last->due_ns != segment->due_ns)
        schedule_event(sim, conn, pipe == &conn->up ? SIM_EV_UP : SIM_EV_DOWN, segment->due_ns);
    if (pipe->last != NULL)
        pipe->last->next = segment;
    else
        pipe->first = segment;
    pipe->last = segment;
    return segment;
}

/* Move the bytes that are due into `to`. Return true at end-of-file. */
static bool take_due(struct sim *sim, struct sim_pipe *pipe, struct sim_buffer *to)
{
    bool end = false;
    while (pipe->first != NULL && !pipe->held && pipe->first->due_ns <= sim->now_ns) {
        struct sim_segment *segment = pipe->first;
        if (segment->barrier) {
            pipe->held = true;
            break;
        }
        end = end || segment->end;
        sim_buffer_add(to, segment->data, segment->len);
        pipe->first = segment->next;
        if (pipe->first == NULL)
            pipe->last = NULL;
        free(segment);
    }
    return end;
}

/* ---- opening and closing ------------------------------------------------ */

void sim_net_reap(struct sim *sim)
{
    struct sim_conn **at = &sim->conns;
    while (*at != NULL) {
        struct sim_conn *conn = *at;
        if (!conn->client_open && conn->server_open && conn->up.first == NULL &&
            (conn->at_server.len == 0 || !conn->connected || conn->blocked != 0))
            conn->server_open = false;
        if (conn->client_open || conn->server_open) {
            at = &conn->next;
            continue;
        }
        *at = conn->next;
        drop_segments(&conn->up);
        drop_segments(&conn->down);
        free(conn->entering.data);
        free(conn->at_server.data);
        free(conn->at_client.data);
        free(conn->blocked_on.data);
        free(conn);
    }
}

struct sim_conn *sim_conn_of(struct sim *sim, uint32_t client, uint32_t link)
{
    return sim->clients[client].conns[link];
}

static struct sim_conn *conn_by_id(struct sim *sim, uint64_t id)
{
    struct sim_conn *conn = sim->conns;
    while (conn != NULL && conn->id != id)
        conn = conn->next;
    return conn;
}

void sim_net_connect(struct sim *sim, uint32_t client, uint32_t link_no)
{
    uint32_t node = redlock__engine_conn_node(sim->clients[client].engine, link_no);
    struct sim_conn *conn = calloc(1, sizeof(*conn));
    if (conn == NULL)
        abort();
    if (node == 0 && sim_has_hosts(sim))
        node = sim_topology_resolve(sim, client, link_no);
    struct sim_link *link = &sim->links[client][node];
    conn->id = ++sim->next_id;
    conn->client = client;
    conn->node = node;
    conn->server = sim_server_of(sim, client, node);
    conn->link = link_no;
    conn->client_open = true;
    conn->demoted = (sim->demoted_nodes >> node & 1) != 0;
    conn->peer.restricted = sim->clients[client].restricted;
    conn->up.held = link->hold_up;
    conn->down.held = link->hold_down;
    conn->up.dropping = conn->down.dropping = link->black_hole || link->accept_silent;
    conn->next = sim->conns;
    sim->conns = conn;
    sim->clients[client].conns[link_no] = conn;
    if (sim_node_of(node) == 0 && sim_has_hosts(sim))
        sim_check_connect(sim, conn);
    if (!link->black_hole)
        schedule_event(sim, conn, SIM_EV_CONNECT,
                       sim->now_ns + random_latency(sim, conn) + random_latency(sim, conn));
}

/* Accept or refuse a connection attempt, unless the link delays traffic. */
static void complete_connect(struct sim *sim, struct sim_conn *conn)
{
    struct sim_link *link = link_of(sim, conn);
    if (!conn->client_open || conn->connected || conn->server_open || conn->end_at_client)
        return;
    if (link->hold_up || link->hold_down) /* the TCP handshake is delayed too */
        return;
    if (conn->server->down || link->refuse || (conn->node == SIM_NO_HOST && sim_has_hosts(sim))) {
        conn->end_at_client = true;
    } else {
        conn->server_open = true;
        conn->connected = true;
    }
    if (!sim->clients[conn->client].paused)
        sim_client_connected(sim, conn);
}

void sim_net_end_server_side(struct sim *sim, struct sim_conn *conn)
{
    if (!conn->server_open)
        return;
    conn->server_open = false;
    drop_segments(&conn->up);
    conn->at_server.len = 0;
    if (!conn->client_open)
        return;
    struct sim_segment *segment = queue_segment(sim, conn, &conn->down, NULL, 0);
    if (segment != NULL)
        segment->end = true;
}

/* Reset the client's end immediately, discarding replies in flight. */
static void reset_client_side(struct sim *sim, struct sim_conn *conn)
{
    if (!conn->client_open || conn->end_at_client)
        return;
    drop_segments(&conn->down);
    conn->end_at_client = true;
    if (!sim->clients[conn->client].paused)
        sim_client_readable(sim, conn);
}

void sim_net_close(struct sim *sim, struct sim_conn *conn, bool abort_it)
{
    conn->client_open = false;
    sim->clients[conn->client].conns[conn->link] = NULL;
    conn->peer.late = true;
    drop_segments(&conn->down);
    if (abort_it && !link_of(sim, conn)->proxy && !conn->survives)
        drop_segments(&conn->up);
    sim_net_reap(sim);
}

/* ---- triggers ----------------------------------------------------------- */

/* Match a request or reply against the triggers. Return the action that fires, or NO_ACTION. */
static int match_trigger(struct sim_link *link, enum sim_command command, bool reply)
{
    for (size_t i = 0; i < SIM_MAX_TRIGGERS; i++) {
        struct sim_trigger *trigger = &link->triggers[i];
        bool at_reply = trigger->action == SIM_DELAY_REPLY || trigger->action == SIM_DROP_REPLY ||
                        trigger->action == SIM_CUT_AT_REPLY;
        if (!trigger->armed || at_reply != reply ||
            (trigger->command != SIM_ANY && trigger->command != command))
            continue;
        if (trigger->skip > 0) {
            trigger->skip--;
            continue;
        }
        trigger->armed = false;
        return (int)trigger->action;
    }
    return NO_ACTION;
}

/* Reset the client's end of the connection whose ID is `context`. */
static void on_client_reset(struct sim *sim, void *context)
{
    struct sim_conn *conn = conn_by_id(sim, (uint64_t)(uintptr_t)context);
    if (conn != NULL)
        reset_client_side(sim, conn);
    sim_net_reap(sim);
}

void sim_net_lose_requests(struct sim_conn *conn)
{
    conn->server_open = false;
    conn->at_server.len = 0;
    drop_segments(&conn->up);
}

/* Reset both ends of the connection whose ID is `context`. */
static void on_full_reset(struct sim *sim, void *context)
{
    struct sim_conn *conn = conn_by_id(sim, (uint64_t)(uintptr_t)context);
    if (conn != NULL)
        sim_net_lose_requests(conn);
    on_client_reset(sim, context);
}

void sim_net_reset_soon(struct sim *sim, const struct sim_conn *conn)
{
    sim_at(sim, 0, on_client_reset, (void *)(uintptr_t)conn->id);
}

void sim_net_drop_traffic(struct sim_conn *conn)
{
    conn->up.dropping = conn->down.dropping = true;
    drop_segments(&conn->up);
    drop_segments(&conn->down);
}

/* Resume a delayed pipe and schedule the delivery of its segments. */
static void open_pipe(struct sim *sim, struct sim_conn *conn, struct sim_pipe *pipe,
                      enum sim_event_kind kind)
{
    pipe->held = false;
    for (struct sim_segment *segment = pipe->first; segment != NULL; segment = segment->next) {
        segment->barrier = false;
        schedule_event(sim, conn, kind,
                       segment->due_ns > sim->now_ns ? segment->due_ns : sim->now_ns);
    }
}

void sim_net_open(struct sim *sim, struct sim_conn *conn)
{
    open_pipe(sim, conn, &conn->up, SIM_EV_UP);
    open_pipe(sim, conn, &conn->down, SIM_EV_DOWN);
    if (!conn->connected && conn->client_open && !link_of(sim, conn)->black_hole)
        schedule_event(sim, conn, SIM_EV_CONNECT, sim->now_ns + random_latency(sim, conn));
}

/* Queue a request and apply a matching trigger. */
static void queue_command(struct sim *sim, struct sim_conn *conn, const char *data, size_t len,
                          enum sim_command command)
{
    int action = match_trigger(link_of(sim, conn), command, false);
    void *id = (void *)(uintptr_t)conn->id;
    if (action == (int)SIM_DROP_REQUEST)
        conn->up.dropping = true;
    struct sim_segment *segment = queue_segment(sim, conn, &conn->up, data, len);
    if (segment == NULL)
        return;
    if (action == (int)SIM_DELAY_REQUEST || action == (int)SIM_CUT_LATE)
        segment->barrier = true;
    if (action == (int)SIM_CUT_LATE) {
        conn->survives = true;
        sim_at(sim, 0, on_client_reset, id);
    }
    if (action == (int)SIM_CUT_AT_REQUEST)
        sim_at(sim, 0, on_full_reset, id);
}

/* Queue a reply and apply a matching trigger. */
static void queue_reply(struct sim *sim, struct sim_conn *conn, const struct sim_reply *reply,
                        enum sim_command command)
{
    struct sim_link *link = link_of(sim, conn);
    int action = match_trigger(link, command, true);
    size_t cut = 0;
    if (!conn->client_open)
        return;
    if (action == (int)SIM_DROP_REPLY)
        conn->down.dropping = true;
    if (action == (int)SIM_CUT_AT_REPLY) {
        sim_at(sim, 0, on_full_reset, (void *)(uintptr_t)conn->id);
        return;
    }
    if (link->slice)
        cut = (size_t)sim_between(&sim->random, 0, (int64_t)reply->len - 1);
    struct sim_segment *head = NULL;
    if (cut > 0)
        head = queue_segment(sim, conn, &conn->down, reply->data, cut);
    struct sim_segment *tail =
        queue_segment(sim, conn, &conn->down, reply->data + cut, reply->len - cut);
    head = head != NULL ? head : tail;
    if (head != NULL && action == (int)SIM_DELAY_REPLY)
        head->barrier = true;
}

/* ---- moving bytes ------------------------------------------------------- */

void sim_net_send(struct sim *sim, struct sim_conn *conn, const char *data, size_t len)
{
    struct sim_args args;
    sim_buffer_add(&conn->entering, data, len);
    for (;;) {
        size_t used = sim_parse(conn->entering.data, conn->entering.len, &args);
        if (used == SIZE_MAX)
            sim_violate(sim, SIM_CHECK_WIRE, "client %u sent a malformed command", conn->client);
        if (used == 0 || used == SIZE_MAX)
            return;
        enum sim_command command = sim_classify(&args);
        if (sim->config.proxy && (!sim_has_key(command) || command == SIM_BLPOP) &&
            command != SIM_AUTH && command != SIM_PING)
            sim_violate(sim, SIM_CHECK_WIRE, "a proxy received %s", sim_command_name(command));
        if (sim->on_command != NULL)
            sim->on_command(sim, conn, command, &args, NULL);
        queue_command(sim, conn, conn->entering.data, used, command);
        sim_buffer_drop(&conn->entering, used);
    }
}

/* ---- blocked connections ------------------------------------------------ */

void sim_net_unblock(struct sim *sim, struct sim_conn *conn, const struct sim_reply *reply)
{
    conn->blocked = 0;
    queue_reply(sim, conn, reply, SIM_BLPOP);
    sim_net_serve(sim, conn);
}

/* Block a connection in BLPOP. */
static void block_conn(struct sim *sim, struct sim_conn *conn, const struct sim_args *args)
{
    conn->blocked = ++sim->next_id;
    conn->blocked_on.len = 0;
    sim_buffer_add(&conn->blocked_on, args->data[1], args->len[1]);
}

/* Give list elements to blocked connections, longest-waiting first. */
static void serve_blocked(struct sim *sim, struct sim_server *server)
{
    struct sim_reply reply = {0};
    for (;;) {
        struct sim_conn *first = NULL;
        for (struct sim_conn *conn = sim->conns; conn != NULL; conn = conn->next)
            if (conn->server == server && conn->server_open && conn->blocked != 0 &&
                (first == NULL || conn->blocked < first->blocked) &&
                sim_server_find(server, conn->peer.database, conn->blocked_on.data,
                                conn->blocked_on.len, sim->now_ns) != NULL)
                first = conn;
        if (first == NULL || !sim_server_pop(server, first->peer.database, first->blocked_on.data,
                                             first->blocked_on.len, sim->now_ns, &reply))
            return;
        sim_net_unblock(sim, first, &reply);
    }
}

/* Answer a command as a replica that has all the data of the connection's server. */
static enum sim_command execute_on_replica(struct sim *sim, struct sim_conn *conn,
                                           const struct sim_args *args, struct sim_reply *reply)
{
    enum sim_command command = sim_classify(args);

    if (command == SIM_WAIT || command == SIM_WRITE_MARKER || sim_writes_key(command)) {
        reply->len = (size_t)snprintf(reply->data, sizeof reply->data, "%s",
                                      command == SIM_WAIT ? SIM_NO_WAIT : SIM_READONLY);
        return command;
    }
    conn->server->replica = true;
    (void)sim_server_execute(conn->server, &conn->peer, args, sim->now_ns, reply);
    conn->server->replica = false;
    return command;
}

/* Let a host answer a command in its role, or else let the server model execute it. */
static enum sim_command execute(struct sim *sim, struct sim_conn *conn, const struct sim_args *args,
                                struct sim_reply *reply)
{
    if (conn->demoted)
        return execute_on_replica(sim, conn, args, reply);
    if (conn->node >= SIM_MEMBER) {
        enum sim_command command = sim_classify(args);

        if (sim_topology_answer(sim, conn, command, args, reply)) {
            conn->server->count[command]++;
            return command;
        }
    }
    return sim_server_execute(conn->server, &conn->peer, args, sim->now_ns, reply);
}

/* Apply the arguments of WAIT to a reply that counts all working replicas. WAIT returns as soon as
 * enough of them have acknowledged. Otherwise it blocks the connection until its timeout. */
static void apply_wait_arguments(struct sim *sim, struct sim_conn *conn,
                                 const struct sim_args *args, struct sim_reply *reply)
{
    int64_t required = sim_arg_integer(args, 1), timeout_ms = sim_arg_integer(args, 2);

    if (strtoll(reply->data + 1, NULL, 10) < required) {
        conn->wait_end_ns = sim->now_ns + (timeout_ms != 0 ? timeout_ms * SIM_MS : FOREVER_NS);
        conn->down.last_due_ns =
            redlock__max(conn->down.last_due_ns, conn->wait_end_ns + random_latency(sim, conn));
        schedule_event(sim, conn, SIM_EV_UP, conn->wait_end_ns);
    } else if (!conn->server->replicas_in_step) {
        sim_reply_integer(reply, required);
    }
}

static void count_unconfirmed_writes(struct sim_conn *conn, enum sim_command command,
                                     const struct sim_reply *reply)
{
    bool writes = command == SIM_SET || command == SIM_GRANT || command == SIM_EXTEND;
    bool failed = reply->data[0] == '-' || reply->data[1] == '-' || reply->data[1] == '0';

    if (command == SIM_WAIT)
        conn->unconfirmed_writes = 0;
    else if (writes && !failed)
        conn->unconfirmed_writes++;
}

void sim_net_serve(struct sim *sim, struct sim_conn *conn)
{
    struct sim_server *server = conn->server;
    while (conn->server_open && !server->paused && conn->blocked == 0 &&
           sim->now_ns >= conn->wait_end_ns && conn->at_server.len > 0) {
        struct sim_args args;
        struct sim_reply reply;
        reply.len = 0; /* Clearing the whole buffer would slow the swarm down. */
        reply.blocks = false;
        memset(reply.data, 0, 2); /* The digest includes the second byte. */
        size_t used = sim_parse(conn->at_server.data, conn->at_server.len, &args);
        if (used == 0 || used == SIZE_MAX)
            return;
        enum sim_command command = execute(sim, conn, &args, &reply);
        if (command == SIM_WAIT && reply.data[0] == ':')
            apply_wait_arguments(sim, conn, &args, &reply);
        sim_hash_event(sim, (uint64_t)command, conn->node,
                       reply.len > 1 ? (uint64_t)(unsigned char)reply.data[1] : 0);
        sim_trace_command(sim, conn, &args, &reply);
        if (sim->on_command != NULL)
            sim->on_command(sim, conn, command, &args, &reply);
        count_unconfirmed_writes(conn, command, &reply);
        sim->applied |= SIM_CHECK_WIRE;
        if (server->violation != NULL)
            sim_violate(sim, SIM_CHECK_WIRE, "client %u: %s", conn->client, server->violation);
        if (reply.blocks)
            block_conn(sim, conn, &args);
        sim_buffer_drop(&conn->at_server, used);
        if (!reply.blocks)
            queue_reply(sim, conn, &reply, command);
        if (command == SIM_LPUSH || command == SIM_RELEASE)
            serve_blocked(sim, server);
    }
}

static void deliver_requests(struct sim *sim, struct sim_conn *conn)
{
    if (!conn->server_open)
        return;
    take_due(sim, &conn->up, &conn->at_server);
    sim_net_serve(sim, conn);
    if (!conn->client_open)
        sim_net_reap(sim);
}

static void deliver_replies(struct sim *sim, struct sim_conn *conn)
{
    if (!conn->client_open)
        return;
    if (take_due(sim, &conn->down, &conn->at_client))
        conn->end_at_client = true;
    if (!sim->clients[conn->client].paused && (conn->at_client.len > 0 || conn->end_at_client))
        sim_client_readable(sim, conn);
}

void sim_net_event(struct sim *sim, const struct sim_event *event)
{
    struct sim_conn *conn = conn_by_id(sim, event->id);
    if (conn == NULL)
        return;
    if (event->kind == SIM_EV_CONNECT)
        complete_connect(sim, conn);
    else if (event->kind == SIM_EV_UP)
        deliver_requests(sim, conn);
    else
        deliver_replies(sim, conn);
}

void sim_net_free(struct sim *sim)
{
    for (struct sim_conn *conn = sim->conns; conn != NULL; conn = conn->next)
        conn->client_open = conn->server_open = false;
    sim_net_reap(sim);
}
