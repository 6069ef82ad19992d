/*
 * See io.h. What links are, and how they come and go, is in io_link.c; here bytes move over those
 * that are open.
 *
 * A node's output becomes ciphertext only when what was made before is sent: what counts as sent is
 * at most one record ahead of the kernel.
 *
 * Answers are received without a loop, one buffer a turn and link: poll is level-triggered,
 * and no primary can keep the others waiting.
 */
#include "io.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "io_state.h"
#include "validity.h"

enum {
    USER_TIMEOUT_MS = 60000, /* TCP_USER_TIMEOUT of a client without a maximum TTL */
    PASSES = 8,              /* of one flush */
    END_OF_STREAM = -1
};

/* ---- moving bytes ------------------------------------------------------- */

/* It may have found an end or an error where none is of the socket. */
static void check_tls(struct redlock__io *io, uint32_t i)
{
    const struct redlock__tls_stream *tls = io->links[i].tls;
    enum redlock__tls_state state = redlock__tls_state(tls);

    if (state == REDLOCK__TLS_FAILED)
        redlock__link_break(io, i, "TLS: ", redlock__tls_text(tls), 0);
    else if (state == REDLOCK__TLS_ENDED)
        redlock__link_lose(io, i, "", 0);
}

/* Decrypt the first `len` bytes of the buffer and pass the plaintext to the engine. */
static void decrypt(struct redlock__io *io, uint32_t i, size_t len, int64_t now_ns)
{
    struct redlock__tls_stream *tls = io->links[i].tls;
    size_t n;

    redlock__tls_take(tls, io->buffer, len);
    if (io->links[i].state == LINK_SECURING && redlock__tls_state(tls) == REDLOCK__TLS_OPEN)
        redlock__link_connected(io, i);
    while ((n = redlock__tls_read(tls, io->buffer, REDLOCK__IO_BUFFER)) > 0)
        redlock__engine_receive(io->engine, i, io->buffer, n, now_ns);
}

/* Read from socket i once. Returns 0, END_OF_STREAM or an errno value for check_receive(). */
static int receive(struct redlock__io *io, uint32_t i, int64_t now_ns)
{
    ssize_t len = recv(io->links[i].fd, io->buffer, REDLOCK__IO_BUFFER, 0);

    if (len == 0)
        return END_OF_STREAM;
    if (len < 0)
        return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR ? 0 : errno;
    if (io->links[i].tls != NULL)
        decrypt(io, i, (size_t)len, now_ns);
    else
        redlock__engine_receive(io->engine, i, io->buffer, (size_t)len, now_ns);
    return 0;
}

/* Fail connection i if receive() met an error or the end of the stream. */
static void check_receive(struct redlock__io *io, uint32_t i, int status)
{
    if (status == END_OF_STREAM)
        redlock__link_lose(io, i, "", 0);
    else if (status != 0)
        redlock__link_lose(io, i, "receive: ", status);
    else if (io->links[i].tls != NULL)
        check_tls(io, i);
}

/* Ciphertext that waits, or if there is none, the node's next output as such. */
static const char *encrypt_output(struct redlock__node *node, struct redlock__tls_stream *tls,
                                  size_t *len)
{
    const char *data = redlock__tls_output(tls, len);

    if (*len > 0)
        return data;
    data = redlock__node_output(node, len);
    redlock__node_sent(node, redlock__tls_write(tls, data, *len));
    return redlock__tls_output(tls, len);
}

/* What the peer said before it hung up tells more than that it did. */
static void end_sending(struct redlock__io *io, uint32_t i, int number)
{
    check_receive(io, i, receive(io, i, redlock__clock_ns()));
    if (io->links[i].state != LINK_BROKEN)
        redlock__link_lose(io, i, "send: ", number);
}

/* The kernel took nothing. */
static void not_sent(struct redlock__io *io, uint32_t i, int number)
{
    if (number == EAGAIN || number == EWOULDBLOCK)
        io->links[i].blocked = true, io->changes++;
    else if (number != EINTR)
        end_sending(io, i, number);
}

/* Write the output of connection i until it is empty or the socket is full. */
static void send_output(struct redlock__io *io, uint32_t i)
{
    struct redlock__node *node = redlock__engine_node(io->engine, i);
    struct link *link = &io->links[i];

    while ((link->state == LINK_OPEN || link->state == LINK_SECURING) && !link->blocked) {
        struct redlock__tls_stream *tls = link->tls;
        size_t len;
        const char *data =
            tls != NULL ? encrypt_output(node, tls, &len) : redlock__node_output(node, &len);
        ssize_t sent;
        if (len == 0) {
            if (tls != NULL)
                check_tls(io, i);
            return;
        }
        sent = send(link->fd, data, len, MSG_NOSIGNAL);
        if (sent <= 0) {
            not_sent(io, i, errno);
        } else if (tls != NULL) {
            redlock__tls_sent(tls, (size_t)sent);
        } else {
            redlock__node_sent(node, (size_t)sent);
        }
    }
}

/* All that the primaries were given to send, or as much as goes out now. Those that are behind come
 * last: a round ends with the others. */
static void send_all(struct redlock__io *io, uint32_t primaries)
{
    uint32_t behind = primaries & redlock__engine_slow_nodes(io->engine);

    for (uint32_t rest = primaries & ~behind; rest != 0; rest &= rest - 1)
        send_output(io, redlock__first(rest));
    for (; behind != 0; behind &= behind - 1)
        send_output(io, redlock__first(behind));
}

/* Tells the external loop what changed; what it doesn't take is told again. */
static void register_links(struct redlock__io *io)
{
    io->registered = io->changes;
    for (uint32_t i = 0; i < REDLOCK__MAX_LINKS; i++) {
        struct link *link = &io->links[i];
        uint32_t wanted = redlock__link_interest(link);

        if (link->fd < 0)
            continue;
        link->registered = redlock__loop_change(io->loop_fd, link->fd, link->registered, wanted);
        if (link->registered != wanted)
            io->registered = io->changes - 1;
    }
}

/* Whatever nodes and links want: connections, closing them, and output that had to wait. */
static void serve_links(struct redlock__io *io)
{
    io->news &= ~REDLOCK__STIRRED;
    for (uint32_t i = 0; i < redlock__engine_links(io->engine); i++) {
        struct redlock__node *node = redlock__engine_node(io->engine, i);

        if (node == NULL)
            continue;
        redlock__link_do_tasks(io, i);
        send_output(io, i);
    }
}

bool redlock__io_has_news(struct redlock__io *io)
{
    io->news |= redlock__engine_stirred(io->engine);
    return io->news != 0;
}

void redlock__io_flush(struct redlock__io *io)
{
    for (int pass = 0; pass < PASSES && redlock__io_has_news(io); pass++) {
        uint32_t primaries = io->news & ~REDLOCK__STIRRED;

        io->news &= REDLOCK__STIRRED;
        send_all(io, primaries);
        if (io->news != 0)
            serve_links(io);
    }
    if (io->loop_fd >= 0 && io->registered != io->changes)
        register_links(io);
}

/* ---- reading ------------------------------------------------------------ */

/* Return the poll events of connection i, or 0 if it has changed or failed since the poll began. */
static int current_events(const struct redlock__io *io, const struct watch *watch, uint32_t i,
                          int64_t now_ns)
{
    int events = watch->fds[1 + i].revents;

    if (events == 0 || watch->generation[i] != io->links[i].generation ||
        redlock__node_has_task(redlock__engine_node(io->engine, i), now_ns))
        return 0;
    return events;
}

/* Advance connection i after the poll events `ready`. An open connection has already been read,
 * with the result `status`. */
static void handle_link(struct redlock__io *io, uint32_t i, int ready, int status, int64_t now_ns)
{
    struct link *link = &io->links[i];

    if (ready == 0)
        return;
    if ((ready & POLLOUT) != 0 || link->state != LINK_OPEN || link->tls != NULL)
        io->news |= REDLOCK__STIRRED;
    if ((ready & POLLOUT) != 0 && link->blocked)
        link->blocked = false, io->changes++;
    if (link->state == LINK_CONNECTING)
        redlock__link_finish_connect(io, i);
    else if ((ready & ~POLLOUT) != 0)
        check_receive(io, i, link->state == LINK_OPEN ? status : receive(io, i, now_ns));
}

int64_t redlock__io_read(struct redlock__io *io, enum redlock__party party)
{
    struct watch *watch = &io->watches[party];
    int64_t now_ns = redlock__clock_ns();
    int status[REDLOCK__MAX_LINKS] = {0};

    watch->in_poll = false;
    if (watch->signal.raised || watch->fds[0].revents != 0) {
        redlock__signal_lower(&watch->signal);
        io->news |= REDLOCK__STIRRED; /* a lookup may have ended */
    }
    if (watch->scope == REDLOCK__WATCH_ALL)
        io->looked_ns = now_ns;
    /* Read all replies first. A connection that changes state makes the engine check its timeouts,
     * and a reply that is waiting in another socket must not count as late. */
    for (uint32_t i = 0; i < watch->count; i++)
        if (io->links[i].state == LINK_OPEN &&
            (current_events(io, watch, i, now_ns) & ~POLLOUT) != 0)
            status[i] = receive(io, i, now_ns);
    for (uint32_t i = 0; i < watch->count; i++)
        handle_link(io, i, current_events(io, watch, i, now_ns), status[i], now_ns);
    now_ns = redlock__clock_ns();
    redlock__engine_handle_deadline(io->engine, now_ns);
    return now_ns;
}

int redlock__io_loop_fd(const struct redlock__io *io)
{
    return io->loop_fd >= 0 ? io->loop_fd : REDLOCK_ERR_UNSUPPORTED;
}

/* ---- life --------------------------------------------------------------- */

static int open_links(struct redlock__io *io, const struct redlock__settings *settings, char *text,
                      size_t text_size)
{
    for (uint32_t i = 0; i < io->n; i++) {
        struct link *link = &io->links[i];
        link->endpoint = &settings->endpoints[i];
        if (!link->endpoint->numeric)
            continue;
        if (!redlock__resolve_directly(link->endpoint, &link->addresses)) {
            if (text != NULL)
                (void)snprintf(text, text_size, "node %u, %s: not an address", (unsigned)i + 1,
                               link->endpoint->address);
            return REDLOCK_ERR_URI;
        }
    }
    return 0;
}

int redlock__io_new(const struct redlock__settings *settings, struct redlock__engine *engine,
                    struct redlock__io **io, char *text, size_t text_size)
{
    struct redlock__io *made = calloc(1, sizeof *made);
    int rc;

    if (made == NULL)
        return REDLOCK_ERR_MEMORY;
    made->engine = engine;
    made->n = settings->n;
    made->user_timeout_ms = settings->max_ttl_ms != 0 ? settings->max_ttl_ms : USER_TIMEOUT_MS;
    made->looked_ns = redlock__clock_ns();
    made->loop_fd = -1;
    made->news = REDLOCK__STIRRED;
    for (uint32_t i = 0; i < REDLOCK__MAX_LINKS; i++)
        made->links[i].fd = -1;
    for (int i = 0; i < REDLOCK__PARTIES; i++)
        made->watches[i].signal = (struct redlock__signal){.fds = {-1, -1}};
    rc = open_links(made, settings, text, text_size);
    if (rc == 0 && settings->tls.wanted)
        rc = redlock__tls_new(&settings->tls, &made->tls, text, text_size);
    if (rc == 0 &&
        (!redlock__signal_open(&made->watches[REDLOCK__DRIVER].signal) ||
         !redlock__signal_open(&made->watches[REDLOCK__BACKGROUND].signal) ||
         (settings->external_loop &&
          !redlock__loop_open(&made->loop_fd, made->watches[REDLOCK__BACKGROUND].signal.fds[0]))))
        rc = REDLOCK_ERR_SYSTEM;
    if (rc != 0)
        redlock__io_free(made, true);
    else
        *io = made;
    return rc;
}

/* Gives every link up, so that its node says how it is to be closed. */
static void shut_links(struct redlock__io *io)
{
    for (uint32_t i = 0; i < redlock__engine_links(io->engine); i++) {
        struct redlock__node *node = redlock__engine_node(io->engine, i);
        int64_t now_ns = redlock__clock_ns();
        enum redlock__node_task task;
        if (node == NULL)
            continue;
        redlock__engine_node_failed(io->engine, i, "the client is closed", now_ns);
        task = redlock__node_take_task(node, now_ns);
        if (task == REDLOCK__TASK_CLOSE || task == REDLOCK__TASK_ABORT)
            redlock__link_close(io, &io->links[i], task == REDLOCK__TASK_ABORT);
    }
}

void redlock__io_free(struct redlock__io *io, bool here)
{
    if (io == NULL)
        return;
    if (here)
        shut_links(io);
    for (uint32_t i = 0; i < REDLOCK__MAX_LINKS; i++) {
        struct link *link = &io->links[i];
        if (link->fd >= 0)
            (void)close(link->fd);
        if (!here)
            continue;
        redlock__lookup_free(link->lookup);
        redlock__tls_close(link->tls);
    }
    if (here)
        redlock__tls_free(io->tls);
    for (int i = 0; i < REDLOCK__PARTIES; i++)
        redlock__signal_close(&io->watches[i].signal);
    if (io->loop_fd >= 0)
        (void)close(io->loop_fd);
    free(io);
}
