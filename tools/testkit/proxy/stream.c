/* Queues or drops received data. A command stays queued until its name and key are known, so that a
 * trigger can act on the whole command. */
#include "testkit/proxy/internal.h"

#include "testkit/proxy/latency.h"

bool stream_is_held_locked(const struct connection *conn, enum direction direction)
{
    return conn->link->flow[direction] == FLOW_HOLD ||
           conn->streams[direction].hold_position != NO_POSITION;
}

uint64_t stream_send_limit_locked(const struct connection *conn, enum direction direction)
{
    const struct stream *stream = &conn->streams[direction];
    uint64_t limit = stream->hold_position < stream->reset_position ? stream->hold_position
                                                                    : stream->reset_position;

    if (conn->link->flow[direction] == FLOW_HOLD)
        return stream->hold_exempt < limit ? stream->hold_exempt : limit;
    if (direction == REQUESTS && stream->ending == ENDING_NONE && resp_undecided(&conn->commands) &&
        conn->commands.resp.start < limit)
        return conn->commands.resp.start;
    return limit;
}

void stream_count_held_locked(struct connection *conn, enum direction direction)
{
    struct stream *stream = &conn->streams[direction];
    uint64_t from = stream->queue.out;

    if (conn->link->flow[direction] != FLOW_HOLD && stream->hold_position > from)
        from = stream->hold_position;
    if (from < stream->counted_held)
        from = stream->counted_held;
    if (from >= stream->queue.in)
        return;
    conn->link->count.held[direction] += stream->queue.in - from;
    stream->counted_held = stream->queue.in;
}

/* Drop all current and future data from `position` onwards. */
void stream_drop_locked(struct connection *conn, enum direction direction, uint64_t position)
{
    struct stream *stream = &conn->streams[direction];

    if (!stream->lost)
        conn->link->count.dropped[direction] += byte_queue_truncate(&stream->queue, position);
    stream->lost = true;
}

/* Mark the stream as lost if the link drops its data. Return true if the stream is lost. */
static bool update_lost(struct connection *conn, enum direction direction)
{
    struct stream *stream = &conn->streams[direction];

    if (conn->link->flow[direction] == FLOW_DROP && !stream->lost)
        stream->lost = stream->lost_by_flow = true;
    return stream->lost;
}

static int64_t sample_due_time(struct connection *conn, enum direction direction, size_t n)
{
    struct link *link = conn->link;
    int64_t delay_ns = delay_sample(&link->delays[direction], link->delay[direction]);

    if (delay_ns > 0)
        link->count.delayed[direction] += n;
    return proxy_now() + delay_ns;
}

bool stream_receive_locked(struct connection *conn, enum direction direction, const char *data,
                           size_t n)
{
    struct link *link = conn->link;
    struct stream *stream = &conn->streams[direction];

    link->count.bytes[direction] += n;
    if (conn->mode != CONN_NORMAL) {
        link->count.dropped[direction] += n;
        return false;
    }
    if (conn->sides[1 - direction].entry.fd < 0)
        return false; /* the destination is closed */
    if (update_lost(conn, direction)) {
        link->count.dropped[direction] += n;
    } else if (!byte_queue_put(&stream->queue, data, n, sample_due_time(conn, direction, n))) {
        conn_reset_locked(conn);
        return false;
    }
    return true;
}

/* A client's reset discards its held requests. Held bytes model data that awaits retransmission,
 * which a kernel abandons on reset. Delayed bytes are already in the network and still arrive, as
 * do bytes that precede a FIN. */
void stream_end_locked(struct connection *conn, enum direction direction, enum ending ending)
{
    struct stream *stream = &conn->streams[direction];
    uint64_t from = stream->queue.out;

    if (update_lost(conn, direction))
        return;
    if (stream->ending == ENDING_NONE) {
        stream->ending = ending;
        stream->ending_due = sample_due_time(conn, direction, 0);
        if (stream->ending_due < stream->queue.latest)
            stream->ending_due = stream->queue.latest;
        if (direction != REQUESTS || ending != ENDING_RESET ||
            !stream_is_held_locked(conn, direction))
            return;
        if (conn->link->flow[direction] != FLOW_HOLD && stream->hold_position > from)
            from = stream->hold_position;
        (void)byte_queue_truncate(&stream->queue, from);
    } else if (stream->ending_sent && ending == ENDING_RESET) {
        stream->ending = ENDING_RESET;
        stream->ending_due = 0;
        stream->ending_sent = false;
    }
}
