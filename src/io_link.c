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
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "io_state.h"
#include "validity.h"

/* ---- opening ------------------------------------------------------------ */

static void set_state(struct redlock__io *io, struct link *link, enum link_state state)
{
    io->changes++;
    link->state = state;
    link->generation++;
}

void redlock__link_break(struct redlock__io *io, uint32_t i, const char *what, const char *why,
                         int number)
{
    char text[REDLOCK_TEXT_LEN], room[REDLOCK__ERRNO_LEN];

    if (why == NULL)
        why = redlock__errno_text(number, room);
    (void)snprintf(text, sizeof text, "%s%s", what, why);
    set_state(io, &io->links[i], LINK_BROKEN);
    io->news |= REDLOCK__STIRRED;
    redlock__engine_node_failed(io->engine, i, text, redlock__clock_ns());
}

void redlock__link_lose(struct redlock__io *io, uint32_t i, const char *what, int number)
{
    const struct link *link = &io->links[i];
    const struct redlock__node *node = redlock__engine_node(io->engine, i);
    bool greeting = redlock__node_phase(node) == REDLOCK__NODE_PHASE_GREETING;
    bool ended = number == 0 || number == ECONNRESET || number == EPIPE;
    const char *guess = link->tls != NULL ? redlock__tls_guess(link->tls) : NULL;

    if (guess != NULL && ended)
        redlock__link_break(io, i, "TLS: ", guess, 0);
    else if (ended && greeting)
        redlock__link_break(
            io, i, "connection closed during the handshake; check the URI's scheme and port",
            link->endpoint->proxy ? "" : ", or append ?proxy=1 to it for a proxy such as twemproxy",
            0);
    else
        redlock__link_break(io, i, what, number == 0 ? "closed by the primary" : NULL, number);
}

void redlock__link_connected(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];

    link->first = (link->first + link->tried - 1) % link->addresses.count;
    set_state(io, link, LINK_OPEN);
    io->news |= REDLOCK__STIRRED;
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
    redlock__link_break(io, i, "connect: ", NULL, number);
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
        redlock__link_break(io, i, "name: ", error, 0);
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
    redlock__node_start_lookup_timer(redlock__engine_node(io->engine, i));
}

/* Apply the result of the running lookup, or stop waiting for it if it is overdue. */
static void check_lookup(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];
    struct redlock__addresses found;
    const char *error = NULL;

    if (!redlock__lookup_result(link->lookup, &found, &error)) {
        if (link->state == LINK_RESOLVING && link->addresses.count != 0 &&
            redlock__node_lookup_is_overdue(redlock__engine_node(io->engine, i)))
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
        redlock__link_break(io, i, "", "the host name has a new address; reconnecting", 0);
    }
}

static void start_tls(struct redlock__io *io, uint32_t i)
{
    struct link *link = &io->links[i];

    link->tls = redlock__tls_open(io->tls, link->endpoint->host);
    if (link->tls == NULL)
        redlock__link_break(io, i, "TLS: ", "out of memory", 0);
    else
        set_state(io, link, LINK_SECURING);
    redlock__node_securing(redlock__engine_node(io->engine, i));
}

void redlock__link_finish_connect(struct redlock__io *io, uint32_t i)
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
        redlock__link_connected(io, i);
    else if (link->tried < link->addresses.count)
        try_addresses(io, i);
    else
        redlock__link_break(io, i, "connect: ", NULL, number);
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
    const struct redlock__node *node =
        redlock__engine_node(io->engine, (uint32_t)(link - io->links));

    return redlock__node_facts(node)->demotion[0] != '\0';
}

void redlock__link_close(struct redlock__io *io, struct link *link, bool abort_it)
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

void redlock__link_do_tasks(struct redlock__io *io, uint32_t i)
{
    struct redlock__node *node = redlock__engine_node(io->engine, i);
    int64_t now_ns = redlock__clock_ns();
    enum redlock__node_task task;

    while (redlock__node_has_task(node, now_ns)) {
        task = redlock__node_take_task(node, now_ns);
        if (task == REDLOCK__TASK_CONNECT)
            start_connect(io, i);
        else
            redlock__link_close(io, &io->links[i], task == REDLOCK__TASK_ABORT);
    }
    if (io->links[i].lookup != NULL)
        check_lookup(io, i);
}
