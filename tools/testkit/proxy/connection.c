/* Socket I/O for one connection. A side is closed when both of its directions have ended or its
 * peer resets it. A forwarded reset waits until earlier data has been sent, because the kernel
 * would discard that data. */
#include "testkit/proxy/internal.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

enum {
    BLOCK = 64 * 1024,
    DRAIN_RETRY_NS = 1000 * 1000,
    DRAIN_MAX_NS = 100 * 1000 * 1000,
    BANDWIDTH_PIECES = 100, /* writes per second under a bandwidth limit */
};

/* Close one side without a reset, and discard the data queued for it. */
void conn_close_side_locked(struct connection *conn, enum direction from)
{
    struct stream *outgoing = &conn->streams[1 - from];

    poll_close_locked(conn->link->proxy, &conn->sides[from].entry, false);
    conn->sides[from].read_ended = conn->sides[from].write_ended = true;
    (void)byte_queue_truncate(&outgoing->queue, outgoing->queue.out);
    outgoing->blocked = false;
    if (from == REPLIES)
        conn->connecting = false;
}

bool conn_is_broken_locked(const struct connection *conn)
{
    return conn->mode != CONN_NORMAL || conn->streams[REQUESTS].lost || conn->streams[REPLIES].lost;
}

static void handle_peer_reset(struct connection *conn, enum direction from)
{
    conn_close_side_locked(conn, from);
    stream_end_locked(conn, from, ENDING_RESET);
}

static void schedule_flush(struct connection *conn, int64_t at)
{
    if (at < conn->next_at)
        conn->next_at = at;
    conn_mark_pending_locked(conn);
}

/* Return the number of contiguous bytes at `*data` that may be sent now. */
static size_t count_sendable(struct connection *conn, enum direction direction, int64_t now,
                             const char **data)
{
    struct stream *stream = &conn->streams[direction];
    struct link *link = conn->link;
    uint64_t limit = stream_send_limit_locked(conn, direction);
    size_t n;

    if (limit <= stream->queue.out || stream->queue.first == NULL)
        return 0;
    n = byte_queue_due(&stream->queue, now, data);
    if (n == 0 || stream->next_send > now) {
        schedule_flush(conn, n == 0 ? byte_queue_next(&stream->queue) : stream->next_send);
        return 0;
    }
    if (n > limit - stream->queue.out)
        n = (size_t)(limit - stream->queue.out);
    if (link->slice[direction] > 0 && n > link->slice[direction])
        n = link->slice[direction];
    if (link->bandwidth[direction] > 0) {
        size_t piece = (size_t)(link->bandwidth[direction] / BANDWIDTH_PIECES) + 1;
        n = n < piece ? n : piece;
    }
    return n;
}

static void record_sent(struct connection *conn, enum direction direction, int64_t now, size_t n)
{
    struct stream *stream = &conn->streams[direction];
    struct link *link = conn->link;
    int64_t pause = link->slice[direction] > 0 ? link->gap_ns[direction] : 0;

    byte_queue_consume(&stream->queue, n);
    if (link->bandwidth[direction] > 0) {
        int64_t needed = (int64_t)((double)n * CLOCK_NS_PER_S / (double)link->bandwidth[direction]);
        pause = pause > needed ? pause : needed;
    }
    if (pause > 0)
        stream->next_send = now + pause;
}

/* Send all data that is due. Return false if the destination has failed. */
static bool send_due(struct connection *conn, enum direction direction, int64_t now)
{
    struct stream *stream = &conn->streams[direction];
    int fd = conn->sides[1 - direction].entry.fd;
    const char *data = NULL;
    size_t n;

    stream->blocked = false;
    while ((n = count_sendable(conn, direction, now, &data)) > 0) {
        ssize_t written = send(fd, data, n, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (written >= 0)
            record_sent(conn, direction, now, (size_t)written);
        else if (errno == EAGAIN)
            stream->blocked = true;
        else if (errno != EINTR)
            return false;
        if (stream->blocked)
            break;
    }
    return true;
}

/* Return true once the kernel has sent all written data, or the wait has timed out. */
static bool poll_drained(struct connection *conn, enum direction direction, int64_t now)
{
    int left = 0;

    if (ioctl(conn->sides[1 - direction].entry.fd, SIOCOUTQNSD, &left) != 0 || left == 0)
        return true;
    if (conn->drain_until == 0)
        conn->drain_until = now + DRAIN_MAX_NS;
    schedule_flush(conn, now + DRAIN_RETRY_NS);
    return now >= conn->drain_until;
}

/* Return true if the FIN or reset is the next thing to send. */
static bool ending_is_next(const struct connection *conn, enum direction direction)
{
    const struct stream *stream = &conn->streams[direction];

    if (stream->lost)
        return false;
    return stream->ending != ENDING_NONE && !stream->ending_sent && stream->queue.first == NULL &&
           stream->reset_position == NO_POSITION && !stream_is_held_locked(conn, direction);
}

static void send_ending(struct connection *conn, enum direction direction, int64_t now)
{
    struct stream *stream = &conn->streams[direction];
    struct side *to = &conn->sides[1 - direction];

    if (stream->ending_due > now) {
        schedule_flush(conn, stream->ending_due);
    } else if (stream->ending == ENDING_FIN) {
        (void)shutdown(to->entry.fd, SHUT_WR);
        to->write_ended = stream->ending_sent = true;
    } else if (poll_drained(conn, direction, now)) {
        conn_abort_locked(conn, "closed");
    }
}

static void flush_stream(struct connection *conn, enum direction direction)
{
    struct stream *stream = &conn->streams[direction];
    int64_t now = proxy_now();

    if (conn->sides[1 - direction].entry.fd < 0 || (direction == REQUESTS && conn->connecting))
        return;
    if (!send_due(conn, direction, now)) {
        conn_handle_event_locked(conn, 1 - direction, EPOLLERR); /* reads its remaining data */
        return;
    }
    if (stream->queue.out == stream->reset_position && poll_drained(conn, direction, now)) {
        trigger_done_locked(conn, conn->reset_effect.serial);
        conn_reset_locked(conn);
    } else if (ending_is_next(conn, direction)) {
        send_ending(conn, direction, now);
    }
}

static void close_finished_sides(struct connection *conn)
{
    bool open = false;

    for (enum direction from = REQUESTS; from <= REPLIES; from++) {
        struct side *side = &conn->sides[from];
        if (side->entry.fd < 0)
            continue;
        if (side->read_ended && (side->write_ended || conn->mode != CONN_NORMAL))
            conn_close_side_locked(conn, from);
        else
            open = true;
    }
    if (!open)
        conn_mark_closed_locked(conn, "closed");
}

static uint32_t get_poll_events(const struct connection *conn, enum direction from)
{
    uint32_t events = 0;

    if (from == REPLIES && conn->connecting)
        return EPOLLOUT;
    if (!conn->sides[from].read_ended && conn->streams[from].queue.memory < PROXY_STREAM_BYTES)
        events |= EPOLLIN;
    if (conn->streams[1 - from].blocked)
        events |= EPOLLOUT;
    return events;
}

void conn_flush_locked(struct connection *conn)
{
    if (conn->dead)
        return;
    conn->next_at = CLOCK_NEVER;
    for (enum direction direction = REQUESTS; direction <= REPLIES && !conn->dead; direction++)
        flush_stream(conn, direction);
    if (!conn->dead)
        close_finished_sides(conn);
    if (conn->dead)
        return;
    for (enum direction from = REQUESTS; from <= REPLIES; from++)
        if (conn->sides[from].entry.fd >= 0)
            poll_register_locked(conn->link->proxy, &conn->sides[from].entry,
                                 get_poll_events(conn, from));
}

/* Read one block. Return true if more data may be available. */
static bool read_block(struct connection *conn, enum direction from)
{
    static _Thread_local char block[BLOCK];
    ssize_t n = recv(conn->sides[from].entry.fd, block, sizeof block, MSG_DONTWAIT);

    if (n > 0) {
        if (stream_receive_locked(conn, from, block, (size_t)n))
            trigger_scan_locked(conn, from, block, (size_t)n);
        return !conn->dead;
    }
    if (n < 0 && errno == EINTR)
        return true;
    if (n == 0) {
        conn->sides[from].read_ended = true;
        stream_end_locked(conn, from, ENDING_FIN);
    } else if (errno != EAGAIN) {
        handle_peer_reset(conn, from);
    }
    return false;
}

static void finish_connect(struct connection *conn)
{
    struct link *link = conn->link;
    int error = 0;
    socklen_t len = sizeof error;

    conn->connecting = false;
    (void)getsockopt(conn->sides[REPLIES].entry.fd, SOL_SOCKET, SO_ERROR, &error, &len);
    if (error == 0)
        return;
    link->count.refused++;
    proxy_report_locked(link, "refused", conn->number);
    handle_peer_reset(conn, REPLIES);
}

/* Read the remaining data of a failed socket and close it. */
static void handle_socket_error(struct connection *conn, enum direction from)
{
    while (!conn->sides[from].read_ended && read_block(conn, from))
        ;
    if (!conn->dead && conn->sides[from].entry.fd >= 0)
        handle_peer_reset(conn, from);
}

void conn_handle_event_locked(struct connection *conn, enum direction from, uint32_t events)
{
    if (conn->dead || conn->sides[from].entry.fd < 0)
        return;
    if (from == REPLIES && conn->connecting)
        finish_connect(conn);
    else if ((events & (EPOLLERR | EPOLLHUP)) != 0)
        handle_socket_error(conn, from);
    else if ((events & EPOLLIN) != 0 && !conn->sides[from].read_ended)
        (void)read_block(conn, from);
    conn_flush_locked(conn);
}

static void connect_to_server(struct connection *conn)
{
    const struct link *link = conn->link;
    int fd = socket(link->target.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), one = 1;

    conn->sides[REPLIES].entry.fd = fd;
    if (fd >= 0)
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    if (fd >= 0 && connect(fd, (const struct sockaddr *)&link->target, link->target_size) == 0)
        return;
    if (fd >= 0 && errno == EINPROGRESS) {
        conn->connecting = true;
        return;
    }
    conn->link->count.refused++;
    proxy_report_locked(conn->link, "refused", conn->number);
    handle_peer_reset(conn, REPLIES);
}

static struct connection *create_connection(struct link *link, int client)
{
    struct connection *conn = calloc(1, sizeof *conn);

    if (conn == NULL)
        return NULL;
    conn->link = link;
    conn->number = link->count.accepted;
    conn->next_at = CLOCK_NEVER;
    conn->mode = link->blackhole ? CONN_BLACKHOLE : CONN_NORMAL;
    for (enum direction from = REQUESTS; from <= REPLIES; from++) {
        conn->streams[from].hold_position = conn->streams[from].reset_position = NO_POSITION;
        conn->sides[from].entry = (struct poll_entry){.fd = -1, .owner = conn};
    }
    conn->sides[REQUESTS].entry.kind = ENTRY_CLIENT;
    conn->sides[REPLIES].entry.kind = ENTRY_SERVER;
    conn->sides[REQUESTS].entry.fd = client;
    conn->next = link->connections;
    link->connections = conn;
    return conn;
}

void conn_open_locked(struct link *link, int client)
{
    struct poll_entry unused = {.fd = client};
    struct connection *conn;
    int one = 1;

    (void)setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    link->count.accepted++;
    conn = proxy_admit_locked(link->proxy) ? create_connection(link, client) : NULL;
    if (conn == NULL) {
        link->count.resets++;
        poll_close_locked(link->proxy, &unused, true);
        proxy_report_locked(link, "reset", link->count.accepted);
        return;
    }
    link->count.open++;
    proxy_report_locked(link, "connected", conn->number);
    if (conn->mode == CONN_NORMAL)
        connect_to_server(conn);
    conn_flush_locked(conn);
}
