/*
 * Links and their faults. Pending connections are accepted before a fault changes, so a client that
 * has connected is always treated as an existing connection.
 *
 * To refuse connections, the listener is shut down instead of closed. This takes effect even while
 * a forked child has a copy of the descriptor.
 */
#include "testkit/proxy/internal.h"

#include "testkit/loopback.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    BACKLOG = 512,
    ACCEPT_RETRY_NS = 10 * 1000 * 1000
};

void link_update_listener_locked(struct link *link)
{
    bool suspended = link->accept_retry_at > proxy_now();

    if (!suspended)
        link->accept_retry_at = 0;
    if (link->refuse || suspended)
        poll_unregister_locked(link->proxy, &link->listener);
    else
        poll_register_locked(link->proxy, &link->listener, EPOLLIN);
}

void link_accept_locked(struct link *link)
{
    while (!link->refuse) {
        int client = accept4(link->listener.fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);

        if (client >= 0) {
            conn_open_locked(link, client);
        } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            link->accept_retry_at = proxy_now() + ACCEPT_RETRY_NS;
            link_update_listener_locked(link);
            return;
        } else if (errno != ECONNABORTED && errno != EINTR) {
            return;
        }
    }
}

static void set_refusing(struct link *link, bool refuse)
{
    if (refuse == link->refuse)
        return;
    if (refuse) {
        link_accept_locked(link);
        (void)shutdown(link->listener.fd, SHUT_RDWR);
    } else if (listen(link->listener.fd, BACKLOG) != 0) {
        proxy_report_locked(link, "cannot listen", (uint64_t)errno);
    }
    link->refuse = refuse;
    link_update_listener_locked(link);
}

static void seed_generators(struct link *link, uint64_t seed)
{
    static const char *const kinds[] = {"requests", "replies", "resets"};
    struct rng *const generators[] = {&link->delays[REQUESTS], &link->delays[REPLIES],
                                      &link->resets};
    char name[128];

    for (int i = 0; i < 3; i++) {
        (void)snprintf(name, sizeof name, "link %s of %.96s", kinds[i], link->name);
        *generators[i] = rng_from_name(seed, name);
    }
}

void link_free(struct link *link)
{
    struct connection *conn, *next;

    for (conn = link->connections; conn != NULL; conn = next) {
        next = conn->next;
        conn_reset_locked(conn);
        free(conn);
    }
    if (link->listener.fd >= 0)
        (void)close(link->listener.fd);
    if (link->port_socket >= 0)
        (void)close(link->port_socket);
    free(link->names);
    free(link->name);
    free(link);
}

struct link *link_new(struct proxy *proxy, const char *name, uint64_t seed)
{
    struct link *link = calloc(1, sizeof *link);
    int error;

    if (link == NULL)
        return NULL;
    link->proxy = proxy;
    link->port_socket = -1;
    link->listener = (struct poll_entry){.kind = ENTRY_LISTENER, .fd = -1, .owner = link};
    link->name = strdup(name);
    link->names = calloc(PROXY_NAMES_MAX, sizeof *link->names);
    if (link->name != NULL && link->names != NULL) {
        link->port_socket = loopback_bind(&link->port);
        link->listener.fd = link->port_socket >= 0 ? loopback_bind(&link->port) : -1;
        if (link->listener.fd >= 0 && listen(link->listener.fd, BACKLOG) == 0) {
            seed_generators(link, seed);
            return link;
        }
    }
    error = errno;
    link_free(link);
    errno = error;
    return NULL;
}

int link_port(const struct link *link)
{
    return link->port;
}

static void flush_connections(struct link *link)
{
    for (struct connection *conn = link->connections; conn != NULL; conn = conn->next)
        conn_flush_locked(conn);
}

void link_delay(struct link *link, enum direction direction, struct delay delay)
{
    proxy_lock(link->proxy);
    link->delay[direction] = delay;
    proxy_unlock(link->proxy);
}

/* Apply a change of flow to the queued data of a connection. */
static void apply_flow(struct connection *conn, enum direction direction, enum flow flow)
{
    struct stream *stream = &conn->streams[direction];

    if (flow == FLOW_DROP && !stream->lost &&
        (stream->queue.first != NULL || (stream->ending != ENDING_NONE && !stream->ending_sent))) {
        stream->lost_by_flow = true;
        stream_drop_locked(conn, direction, stream->queue.out);
    } else if (flow == FLOW_HOLD) { /* TCP does not retransmit after a reset */
        if (direction == REQUESTS && stream->ending == ENDING_RESET)
            (void)byte_queue_truncate(&stream->queue, stream->queue.out);
        stream_count_held_locked(conn, direction);
    } else if (flow == FLOW_PASS && stream->lost_by_flow) {
        conn_reset_locked(conn);
    }
}

void link_flow(struct link *link, enum direction direction, enum flow flow)
{
    proxy_lock(link->proxy);
    link_accept_locked(link);
    link->flow[direction] = flow;
    for (struct connection *conn = link->connections; conn != NULL; conn = conn->next)
        if (!conn->dead)
            apply_flow(conn, direction, flow);
    flush_connections(link);
    proxy_unlock(link->proxy);
}

void link_slice(struct link *link, enum direction direction, unsigned max_bytes, int64_t gap_ns)
{
    proxy_lock(link->proxy);
    link->slice[direction] = max_bytes;
    link->gap_ns[direction] = gap_ns;
    proxy_unlock(link->proxy);
}

void link_bandwidth(struct link *link, enum direction direction, int64_t bytes_per_s)
{
    proxy_lock(link->proxy);
    link->bandwidth[direction] = bytes_per_s;
    proxy_unlock(link->proxy);
}

void link_reset_chance(struct link *link, double chance)
{
    proxy_lock(link->proxy);
    link->reset_chance = chance;
    proxy_unlock(link->proxy);
}

void link_refuse(struct link *link, bool refuse)
{
    proxy_lock(link->proxy);
    set_refusing(link, refuse);
    proxy_unlock(link->proxy);
}

static void set_blackhole(struct link *link, bool blackhole)
{
    link_accept_locked(link);
    link->blackhole = blackhole;
    for (struct connection *conn = link->connections; conn != NULL && !blackhole; conn = conn->next)
        if (conn->mode == CONN_BLACKHOLE)
            conn_reset_locked(conn);
}

void link_blackhole(struct link *link, bool blackhole)
{
    proxy_lock(link->proxy);
    set_blackhole(link, blackhole);
    proxy_unlock(link->proxy);
}

static void clear_connection_faults(struct connection *conn)
{
    for (enum direction direction = REQUESTS; direction <= REPLIES; direction++) {
        struct stream *stream = &conn->streams[direction];
        stream->hold_position = stream->reset_position = NO_POSITION;
        stream->next_send = stream->ending_due = 0;
        byte_queue_clear_delays(&stream->queue);
    }
    conn->effects_count = 0;
    conn_flush_locked(conn);
}

void link_heal(struct link *link)
{
    proxy_lock(link->proxy);
    set_blackhole(link, false);
    set_refusing(link, false);
    for (enum direction direction = REQUESTS; direction <= REPLIES; direction++) {
        link->delay[direction] = (struct delay){0};
        link->flow[direction] = FLOW_PASS;
        link->slice[direction] = 0;
        link->bandwidth[direction] = 0;
    }
    link->reset_chance = 0;
    link->trigger.armed = false;
    for (struct connection *conn = link->connections; conn != NULL; conn = conn->next) {
        if (conn_is_broken_locked(conn))
            conn_reset_locked(conn);
        else if (!conn->dead)
            clear_connection_faults(conn);
    }
    proxy_unlock(link->proxy);
}

static void reset_all_locked(struct link *link)
{
    link_accept_locked(link);
    for (struct connection *conn = link->connections; conn != NULL; conn = conn->next)
        conn_reset_locked(conn);
}

void link_reset(struct link *link)
{
    proxy_lock(link->proxy);
    reset_all_locked(link);
    proxy_unlock(link->proxy);
}

static void half_open_locked(struct connection *conn)
{
    conn->mode = CONN_HALF_OPEN;
    stream_drop_locked(conn, REQUESTS, conn->streams[REQUESTS].queue.out);
    stream_drop_locked(conn, REPLIES, conn->streams[REPLIES].queue.out);
    conn_close_side_locked(conn, REPLIES);
    conn_flush_locked(conn);
}

void link_half_open(struct link *link)
{
    proxy_lock(link->proxy);
    link_accept_locked(link);
    for (struct connection *conn = link->connections; conn != NULL; conn = conn->next)
        if (!conn->dead && conn->mode == CONN_NORMAL)
            half_open_locked(conn);
    proxy_unlock(link->proxy);
}

static void detach_client(struct connection *conn)
{
    struct stream *requests = &conn->streams[REQUESTS];

    conn->link->count.resets++;
    if (stream_is_held_locked(conn, REQUESTS) && requests->queue.first != NULL)
        requests->hold_position = requests->queue.out;
    /* After a FIN, the server executes the remaining requests and then closes its side. */
    requests->ending = ENDING_FIN;
    poll_close_locked(conn->link->proxy, &conn->sides[REQUESTS].entry, true);
    conn_close_side_locked(conn, REQUESTS);
}

void link_disconnect_clients(struct link *link)
{
    proxy_lock(link->proxy);
    link_accept_locked(link);
    for (struct connection *conn = link->connections; conn != NULL; conn = conn->next) {
        conn_handle_event_locked(conn, REQUESTS,
                                 EPOLLIN); /* include requests that have just arrived */
        if (conn->streams[REQUESTS].lost)
            conn_reset_locked(conn);
        else if (!conn->dead)
            detach_client(conn);
    }
    link->flow[REQUESTS] = link->flow[REPLIES] = FLOW_PASS;
    link->trigger.armed = false;
    flush_connections(link);
    proxy_unlock(link->proxy);
}

static void set_target(struct link *link, int port)
{
    struct sockaddr_in address = loopback_address(port);

    memcpy(&link->target, &address, sizeof address);
    link->target_size = sizeof address;
}

void link_redirect(struct link *link, int port)
{
    proxy_lock(link->proxy);
    link_accept_locked(link);
    set_target(link, port);
    proxy_unlock(link->proxy);
}

void link_target(struct link *link, int port)
{
    proxy_lock(link->proxy);
    reset_all_locked(link);
    set_target(link, port);
    proxy_unlock(link->proxy);
}

static void arm_trigger(struct armed_trigger *armed, const struct trigger *trigger)
{
    *armed = (struct armed_trigger){.armed = true,
                                    .serial = armed->serial + 1,
                                    .trigger = *trigger,
                                    .any_command = trigger->command == NULL,
                                    .any_key = trigger->key == NULL};
    if (trigger->command != NULL)
        (void)snprintf(armed->command, sizeof armed->command, "%s", trigger->command);
    if (trigger->key != NULL) {
        armed->key_len = strlen(trigger->key); /* an overlong key never matches */
        (void)snprintf(armed->key, sizeof armed->key, "%s", trigger->key);
    }
    armed->trigger.command = armed->trigger.key = NULL;
}

void link_trigger(struct link *link, const struct trigger *trigger)
{
    proxy_lock(link->proxy);
    arm_trigger(&link->trigger, trigger);
    proxy_unlock(link->proxy);
}

void link_flow_at(struct link *link, const char *command, long k, enum direction direction,
                  enum flow flow)
{
    proxy_lock(link->proxy);
    arm_trigger(&link->trigger, &(struct trigger){.command = command, .k = k});
    link->trigger.sets_flow = true;
    link->trigger.direction = direction;
    link->trigger.flow = flow;
    proxy_unlock(link->proxy);
}

static void clear_trigger_effects(struct connection *conn)
{
    for (enum direction direction = REQUESTS; direction <= REPLIES; direction++) {
        struct stream *stream = &conn->streams[direction];

        stream->hold_position = stream->reset_position = NO_POSITION;
        if (stream->lost && !stream->lost_by_flow && conn->mode == CONN_NORMAL)
            conn_reset_locked(conn);
    }
    conn->effects_count = 0;
    conn_flush_locked(conn);
}

void link_heal_trigger(struct link *link)
{
    proxy_lock(link->proxy);
    link->trigger.armed = false;
    for (struct connection *conn = link->connections; conn != NULL; conn = conn->next)
        clear_trigger_effects(conn);
    proxy_unlock(link->proxy);
}

bool link_trigger_fired(struct link *link)
{
    bool done;

    proxy_lock(link->proxy);
    done = link->trigger.done;
    proxy_unlock(link->proxy);
    return done;
}

void link_release(struct link *link)
{
    proxy_lock(link->proxy);
    for (struct connection *conn = link->connections; conn != NULL; conn = conn->next) {
        for (enum direction direction = REQUESTS; direction <= REPLIES; direction++)
            conn->streams[direction].hold_position = NO_POSITION;
        conn_flush_locked(conn);
    }
    proxy_unlock(link->proxy);
}

void link_tap(struct link *link, link_tap_fn *tap, void *context)
{
    proxy_lock(link->proxy);
    link->tap = tap;
    link->tap_context = context;
    proxy_unlock(link->proxy);
}

struct link_count link_count(struct link *link)
{
    struct link_count count;

    proxy_lock(link->proxy);
    count = link->count;
    for (struct connection *conn = link->connections; conn != NULL; conn = conn->next) {
        count.detached += !conn->dead && conn->sides[REQUESTS].entry.fd < 0;
        for (enum direction direction = REQUESTS; direction <= REPLIES; direction++)
            count.queued[direction] +=
                conn->streams[direction].queue.in - conn->streams[direction].queue.out;
    }
    proxy_unlock(link->proxy);
    return count;
}

uint64_t link_commands(struct link *link, const char *command)
{
    uint64_t n = 0;

    proxy_lock(link->proxy);
    for (size_t i = 0; i < link->names_count; i++)
        if (strcmp(link->names[i].name, command) == 0)
            n = link->names[i].n;
    proxy_unlock(link->proxy);
    return n;
}
