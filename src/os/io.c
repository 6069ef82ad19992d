/*
 * How links come and go: the part of io.h that opens and closes. A link is one primary's
 * descriptor:
 *
 *   CLOSED -> RESOLVING -> CONNECTING -> [SECURING ->] OPEN
 *     ^           |            |             |          |
 *     +--CLOSE----+---------- BROKEN <-------+----------+
 *
 * SECURING is the handshake of a rediss:// endpoint; the node is connected when it is over.
 *
 * The node decides when to connect and when to give up; the link only follows its tasks. A failure
 * is reported to the engine and leaves the link BROKEN, neither polled nor read, until the node's
 * task says how to close it: in order, or with a reset where a SET may still lie in the
 * kernel's send queue, which would otherwise be delivered long after its owner gave up.
 * TCP_USER_TIMEOUT bounds that for links nobody gave up.
 *
 * A name's addresses are tried one after the other within the node's connect timeout; if that runs
 * out, the next connect begins with the next one.
 *
 * A name is resolved for every connection. If the lookup fails or is slow, the previous addresses
 * are used. The connection is replaced if the slow lookup then shows that the name has moved.
 */
/*
 * Who looks at which descriptors, until when, and whether what they look at is outdated: the part
 * of io.h that reads nothing and sends nothing.
 */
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
#include "os/io.h"

#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "os/resolver.h"
#include "os/tls.h"
#include "util/arith.h"

#if !defined(MSG_NOSIGNAL) /* SO_NOSIGPIPE does it */
#define MSG_NOSIGNAL 0
#endif

enum {
    REDLOCK__IO_BUFFER = 64 * 1024
};

enum link_state {
    LINK_CLOSED,
    LINK_RESOLVING,
    LINK_CONNECTING,
    LINK_SECURING,
    LINK_OPEN,
    LINK_BROKEN
};

struct link {
    enum link_state state;
    int fd;              /* -1: none */
    uint32_t generation; /* changes with fd and with state */
    bool blocked;        /* the kernel took no more */
    uint32_t registered; /* with epoll; 0: not */
    const struct redlock__endpoint *endpoint;
    struct redlock__tls_stream *tls;     /* NULL: none, or not yet */
    struct redlock__lookup *lookup;      /* NULL: none running */
    uint32_t first, tried;               /* addresses: where to begin, how many were tried */
    struct redlock__addresses addresses; /* from the last successful lookup */
    struct redlock__address peer;        /* of the current or last connection */
    bool skip_lookup;                    /* `addresses` is fresh enough for the next connection */
};

struct watch {
    bool in_poll;
    enum redlock__scope scope;
    int64_t until_ns, timeout_ns;
    uint32_t changes; /* of links, as far as it knows */
    struct redlock__signal signal;
    uint32_t count;                            /* of links */
    struct pollfd fds[1 + REDLOCK__MAX_CONNS]; /* the signal, then the links */
    uint32_t generation[REDLOCK__MAX_CONNS];
};

struct redlock__io {
    struct redlock__engine *engine;
    struct redlock__tls *tls; /* NULL: no endpoint wants it */
    uint32_t n;
    int64_t user_timeout_ms;
    int64_t looked_ns;
    int loop_fd;
    uint32_t changes;    /* of what links are polled for, so far */
    uint32_t registered; /* those that the external loop knows */
    /* As redlock__engine_stirred(), and STIRRED if something happened to a link but that it was
     * read: there may be more to do, also for others. */
    uint32_t news;
    struct link links[REDLOCK__MAX_CONNS];
    struct watch watches[REDLOCK__PARTIES];
    char buffer[REDLOCK__IO_BUFFER]; /* receives from every socket */
};

/* What poll is asked for. */
static inline uint32_t poll_events(const struct link *link)
{
    if (link->state == LINK_CONNECTING)
        return POLLOUT;
    if (link->state == LINK_OPEN || link->state == LINK_SECURING)
        return (uint32_t)(POLLIN | (link->blocked ? POLLOUT : 0));
    return 0;
}

/* ---- opening ------------------------------------------------------------ */

static void set_state(struct redlock__io *io, struct link *link, enum link_state state)
{
    io->changes++;
    link->state = state;
    link->generation++;
}

static void break_socket(struct redlock__io *io, uint32_t i, const char *what, const char *why,
                         int number)
{
    char text[REDLOCK_TEXT_LEN], room[REDLOCK__ERRNO_LEN];

    if (why == NULL)
        why = redlock__errno_text(number, room);
    (void)snprintf(text, sizeof text, "%s%s", what, why);
    set_state(io, &io->links[i], LINK_BROKEN);
    io->news |= REDLOCK__ALL_DIRTY;
    redlock__engine_node_failed(io->engine, i, text, redlock__clock_ns());
}

static void report_disconnect(struct redlock__io *io, uint32_t i, const char *what, int number)
{
    const struct link *link = &io->links[i];
    const struct redlock__conn *node = redlock__engine_node(io->engine, i);
    bool greeting = redlock__conn_phase(node) == REDLOCK__CONN_HANDSHAKE;
    bool ended = number == 0 || number == ECONNRESET || number == EPIPE;
    const char *guess = link->tls != NULL ? redlock__tls_guess(link->tls) : NULL;

    if (guess != NULL && ended)
        break_socket(io, i, "TLS: ", guess, 0);
    else if (ended && greeting)
        break_socket(
            io, i, "connection closed during the handshake; check the URI's scheme and port",
            link->endpoint->proxy ? "" : ", or append ?proxy=1 to it for a proxy such as twemproxy",
            0);
    else
        break_socket(io, i, what, number == 0 ? "closed by the server" : NULL, number);
}

static void report_connected(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];

    link->first = (link->first + link->tried - 1) % link->addresses.count;
    set_state(io, link, LINK_OPEN);
    io->news |= REDLOCK__ALL_DIRTY;
    redlock__engine_connected(io->engine, i, redlock__clock_ns());
}

/* A forked child may still have the descriptor: so shutdown() is what ends the connection. */
static void close_descriptor(struct redlock__io *io, struct link *link)
{
    if (link->fd < 0)
        return;
    (void)redlock__loop_change(io->loop_fd, link->fd, link->registered, 0);
    link->registered = 0;
    redlock__tls_close(link->tls);
    link->tls = NULL;
    (void)shutdown(link->fd, SHUT_RDWR);
    (void)close(link->fd);
    link->fd = -1;
    link->blocked = false;
}

/* Connects to the next address that can be tried; the last error breaks the link. */
static void try_addresses(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];
    int number = ECONNREFUSED;

    while (link->tried < link->addresses.count) {
        const struct redlock__address *address =
            &link->addresses.list[(link->first + link->tried++) % link->addresses.count];
        close_descriptor(io, link);
        link->peer = *address;
        link->fd = redlock__open_socket(address->storage.ss_family, io->user_timeout_ms);
        if (link->fd < 0) {
            number = errno;
            continue;
        }
        if (connect(link->fd, (const struct sockaddr *)&address->storage, address->len) == 0 ||
            errno == EINPROGRESS) {
            set_state(io, link, LINK_CONNECTING);
            return;
        }
        number = errno;
    }
    break_socket(io, i, "connect: ", NULL, number);
}

/* Point an auxiliary connection at the address of its node's main connection. */
static void bind_side(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];
    const struct link *primary = &io->links[redlock__engine_primary(io->engine, i)];

    link->endpoint = primary->endpoint;
    link->addresses.list[0] = primary->peer;
    link->addresses.count = 1;
    link->skip_lookup = true;
}

/* Connect to the known addresses. If there are none, fail with the lookup's `error`. */
static void finish_resolving(struct redlock__io *io, uint32_t i, const char *error)
{
    if (io->links[i].addresses.count == 0)
        break_socket(io, i, "name: ", error, 0);
    else
        try_addresses(io, i);
}

static void start_connect(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];

    if (i >= io->n)
        bind_side(io, i);
    link->tried = 0;
    if (link->endpoint->numeric || link->skip_lookup) {
        link->skip_lookup = false;
        try_addresses(io, i);
        return;
    }
    if (link->lookup == NULL)
        link->lookup =
            redlock__lookup_new(link->endpoint, io->watches[REDLOCK__BACKGROUND].signal.fds[1]);
    if (link->lookup == NULL) {
        finish_resolving(io, i, "cannot start a resolver thread");
        return;
    }
    set_state(io, link, LINK_RESOLVING);
    redlock__conn_start_lookup_timer(redlock__engine_node(io->engine, i));
}

/* Apply the result of the running lookup, or stop waiting for it if it is overdue. */
static void check_lookup(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];
    struct redlock__addresses found;
    const char *error = NULL;

    if (!redlock__lookup_result(link->lookup, &found, &error)) {
        if (link->state == LINK_RESOLVING && link->addresses.count != 0 &&
            redlock__conn_lookup_is_overdue(redlock__engine_node(io->engine, i)))
            try_addresses(io, i);
        return;
    }
    redlock__lookup_free(link->lookup);
    link->lookup = NULL;
    if (found.count != 0)
        link->addresses = found;
    if (link->state == LINK_RESOLVING) {
        finish_resolving(io, i, error);
    } else if (link->fd >= 0 && !redlock__addresses_contain(&link->addresses, &link->peer)) {
        link->skip_lookup = true;
        break_socket(io, i, "", "the host name has a new address; reconnecting", 0);
    }
}

static void start_tls(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];

    link->tls = redlock__tls_open(io->tls, link->endpoint->host);
    if (link->tls == NULL)
        break_socket(io, i, "TLS: ", "out of memory", 0);
    else
        set_state(io, link, LINK_SECURING);
    redlock__conn_securing(redlock__engine_node(io->engine, i));
}

static void finish_connect(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];
    int number = 0;
    socklen_t len = sizeof number;

    if (getsockopt(link->fd, SOL_SOCKET, SO_ERROR, &number, &len) != 0)
        number = errno;
    if (number == 0 && redlock__is_itself(link->fd))
        number = ELOOP;
    if (number == 0 && link->endpoint->tls)
        start_tls(io, i);
    else if (number == 0)
        report_connected(io, i);
    else if (link->tried < link->addresses.count)
        try_addresses(io, i);
    else
        break_socket(io, i, "connect: ", NULL, number);
}

/* What the kernel still has to send is never delivered. Linux resets a TCP connection at once that
 * is told to lead nowhere, whoever else has it open; elsewhere the last close() does. */
static void reset_connection(int fd)
{
    struct linger linger = {.l_onoff = 1, .l_linger = 0};
    struct sockaddr nowhere = {.sa_family = AF_UNSPEC};

    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
    (void)connect(fd, &nowhere, sizeof nowhere);
}

static bool leads_to_replica(const struct redlock__io *io, const struct link *link)
{
    const struct redlock__conn *node =
        redlock__engine_node(io->engine, (uint32_t)(link - io->links));

    return redlock__conn_server_info(node)->demotion[0] != '\0';
}

static void close_connection(struct redlock__io *io, struct link *link, bool abort_it)
{
    if (abort_it && link->fd >= 0) {
        reset_connection(link->fd);
    } else if (link->tls != NULL && !link->blocked) { /* its last words, if there is room */
        const char *data;
        size_t len;
        redlock__tls_goodbye(link->tls);
        data = redlock__tls_output(link->tls, &len);
        (void)send(link->fd, data, len, MSG_NOSIGNAL);
    }
    /* Start with the next address if this one timed out or led to a replica. */
    if (link->state == LINK_CONNECTING || link->state == LINK_SECURING)
        link->first += link->tried;
    else if (link->state == LINK_OPEN && leads_to_replica(io, link))
        link->first++;
    close_descriptor(io, link);
    set_state(io, link, LINK_CLOSED);
}

/* ---- tasks --------------------------------------------------------------- */

static void run_tasks(struct redlock__io *io, uint32_t i)
{
    struct redlock__conn *node = redlock__engine_node(io->engine, i);
    int64_t now_ns = redlock__clock_ns();
    enum redlock__conn_task task;

    while (redlock__conn_has_task(node, now_ns)) {
        task = redlock__conn_take_task(node, now_ns);
        if (task == REDLOCK__TASK_CONNECT)
            start_connect(io, i);
        else
            close_connection(io, &io->links[i], task == REDLOCK__TASK_ABORT);
    }
    if (io->links[i].lookup != NULL)
        check_lookup(io, i);
}

enum {
    LONGEST_POLL_MS = 1000 /* poll's clock stops in suspend, ours doesn't */
};

/* Being set up, or with output that waits. */
static bool is_unsettled(const struct redlock__io *io, uint32_t i)
{
    const struct link *link = &io->links[i];

    if (link->state == LINK_OPEN)
        return link->blocked ||
               redlock__conn_phase(redlock__engine_node(io->engine, i)) != REDLOCK__CONN_READY;
    return link->state == LINK_CONNECTING || link->state == LINK_SECURING;
}

void redlock__io_watch(struct redlock__io *io, enum redlock__poller party,
                       enum redlock__scope scope, int64_t until_ns, int64_t now_ns)
{
    struct watch *watch = &io->watches[party];
    int64_t longest_ns = redlock__ms_to_ns(LONGEST_POLL_MS);

    watch->until_ns = until_ns;
    watch->timeout_ns = until_ns == REDLOCK__NEVER ? -1 : 0;
    if (until_ns > 0 && until_ns != REDLOCK__NEVER)
        watch->timeout_ns =
            redlock__max(0, redlock__min(longest_ns, redlock__add(until_ns, -now_ns)));
    watch->in_poll = true;
    if (scope == REDLOCK__WATCH_ALL && watch->scope == scope && watch->changes == io->changes &&
        watch->count == redlock__engine_links(io->engine))
        return; /* as last time */
    watch->scope = scope;
    watch->changes = io->changes;
    watch->fds[0] = (struct pollfd){.fd = watch->signal.fds[0], .events = POLLIN};
    watch->count = redlock__engine_links(io->engine);
    for (uint32_t i = 0; i < watch->count; i++) {
        const struct link *link = &io->links[i];
        uint32_t events = poll_events(link);
        int fd = events == 0 ? -1 : link->fd;
        if (scope == REDLOCK__WATCH_UNSETTLED && !is_unsettled(io, i))
            events = REDLOCK__POLL_CLOSED;
        watch->fds[1 + i] = (struct pollfd){.fd = fd, .events = (short)events};
        watch->generation[i] = link->generation;
    }
}

void redlock__io_poll(struct redlock__io *io, enum redlock__poller party)
{
    redlock__poll(io->watches[party].fds, 1 + io->watches[party].count,
                  io->watches[party].timeout_ns);
}

void redlock__io_look(struct redlock__io *io)
{
    redlock__io_watch(io, REDLOCK__LOOK, REDLOCK__WATCH_ALL, 0, 0);
    redlock__io_poll(io, REDLOCK__LOOK);
    (void)redlock__io_read(io, REDLOCK__LOOK);
}

int64_t redlock__io_looked_ns(const struct redlock__io *io)
{
    return io->looked_ns;
}

bool redlock__io_in_poll(const struct redlock__io *io, enum redlock__poller party)
{
    return io->watches[party].in_poll;
}

bool redlock__io_stale(const struct redlock__io *io, enum redlock__poller party, int64_t until_ns)
{
    const struct watch *watch = &io->watches[party];

    if (!watch->in_poll)
        return false;
    if (watch->until_ns > until_ns)
        return true;
    if (watch->changes == io->changes)
        return false;
    for (uint32_t i = 0; i < redlock__engine_links(io->engine); i++) {
        uint32_t wanted = poll_events(&io->links[i]);
        bool known = i < watch->count && watch->generation[i] == io->links[i].generation;
        if (wanted == 0 || (watch->scope == REDLOCK__WATCH_UNSETTLED && !is_unsettled(io, i)))
            continue;
        if (!known || (wanted & ~(uint32_t)watch->fds[1 + i].events) != 0)
            return true;
    }
    return false;
}

void redlock__io_wake(struct redlock__io *io, enum redlock__poller party)
{
    redlock__signal_raise(&io->watches[party].signal);
}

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
        break_socket(io, i, "TLS: ", redlock__tls_text(tls), 0);
    else if (state == REDLOCK__TLS_ENDED)
        report_disconnect(io, i, "", 0);
}

/* Decrypt the first `len` bytes of the buffer and pass the plaintext to the engine. */
static void decrypt(struct redlock__io *io, uint32_t i, size_t len, int64_t now_ns)
{
    struct redlock__tls_stream *tls = io->links[i].tls;
    size_t n;

    redlock__tls_take(tls, io->buffer, len);
    if (io->links[i].state == LINK_SECURING && redlock__tls_state(tls) == REDLOCK__TLS_OPEN)
        report_connected(io, i);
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
        report_disconnect(io, i, "", 0);
    else if (status != 0)
        report_disconnect(io, i, "receive: ", status);
    else if (io->links[i].tls != NULL)
        check_tls(io, i);
}

/* Ciphertext that waits, or if there is none, the node's next output as such. */
static const char *encrypt_output(struct redlock__conn *node, struct redlock__tls_stream *tls,
                                  size_t *len)
{
    const char *data = redlock__tls_output(tls, len);

    if (*len > 0)
        return data;
    data = redlock__conn_output(node, len);
    redlock__conn_sent(node, redlock__tls_write(tls, data, *len));
    return redlock__tls_output(tls, len);
}

/* What the peer said before it hung up tells more than that it did. */
static void end_sending(struct redlock__io *io, uint32_t i, int number)
{
    check_receive(io, i, receive(io, i, redlock__clock_ns()));
    if (io->links[i].state != LINK_BROKEN)
        report_disconnect(io, i, "send: ", number);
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
    struct redlock__conn *node = redlock__engine_node(io->engine, i);
    struct link *link = &io->links[i];

    while ((link->state == LINK_OPEN || link->state == LINK_SECURING) && !link->blocked) {
        struct redlock__tls_stream *tls = link->tls;
        size_t len;
        const char *data =
            tls != NULL ? encrypt_output(node, tls, &len) : redlock__conn_output(node, &len);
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
            redlock__conn_sent(node, (size_t)sent);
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
    for (uint32_t i = 0; i < REDLOCK__MAX_CONNS; i++) {
        struct link *link = &io->links[i];
        uint32_t wanted = poll_events(link);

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
    io->news &= ~REDLOCK__ALL_DIRTY;
    for (uint32_t i = 0; i < redlock__engine_links(io->engine); i++) {
        struct redlock__conn *node = redlock__engine_node(io->engine, i);

        if (node == NULL)
            continue;
        run_tasks(io, i);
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
        uint32_t primaries = io->news & ~REDLOCK__ALL_DIRTY;

        io->news &= REDLOCK__ALL_DIRTY;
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
        redlock__conn_has_task(redlock__engine_node(io->engine, i), now_ns))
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
        io->news |= REDLOCK__ALL_DIRTY;
    if ((ready & POLLOUT) != 0 && link->blocked)
        link->blocked = false, io->changes++;
    if (link->state == LINK_CONNECTING)
        finish_connect(io, i);
    else if ((ready & ~POLLOUT) != 0)
        check_receive(io, i, link->state == LINK_OPEN ? status : receive(io, i, now_ns));
}

int64_t redlock__io_read(struct redlock__io *io, enum redlock__poller party)
{
    struct watch *watch = &io->watches[party];
    int64_t now_ns = redlock__clock_ns();
    int status[REDLOCK__MAX_CONNS] = {0};

    watch->in_poll = false;
    if (watch->signal.raised || watch->fds[0].revents != 0) {
        redlock__signal_lower(&watch->signal);
        io->news |= REDLOCK__ALL_DIRTY; /* a lookup may have ended */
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
                (void)snprintf(text, text_size, "node %u, %s: invalid IP address", (unsigned)i + 1,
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
    made->news = REDLOCK__ALL_DIRTY;
    for (uint32_t i = 0; i < REDLOCK__MAX_CONNS; i++)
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
        struct redlock__conn *node = redlock__engine_node(io->engine, i);
        int64_t now_ns = redlock__clock_ns();
        enum redlock__conn_task task;
        if (node == NULL)
            continue;
        redlock__engine_node_failed(io->engine, i, "the client is closed", now_ns);
        task = redlock__conn_take_task(node, now_ns);
        if (task == REDLOCK__TASK_CLOSE || task == REDLOCK__TASK_ABORT)
            close_connection(io, &io->links[i], task == REDLOCK__TASK_ABORT);
    }
}

void redlock__io_free(struct redlock__io *io, bool here)
{
    if (io == NULL)
        return;
    if (here)
        shut_links(io);
    for (uint32_t i = 0; i < REDLOCK__MAX_CONNS; i++) {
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
