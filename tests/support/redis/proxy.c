/*
 * A fault-injecting TCP proxy for tests. A session pairs a client connection with a server
 * connection and has one buffer, called a flow, for each direction.
 *
 * The proxy thread holds the mutex except while it polls. Only that thread opens, closes or
 * moves sessions: the test sets a flag and waits for the thread to clear it. Modes change under
 * the mutex, so a new mode applies to all data received after the call.
 *
 * A session whose client disconnects while requests are held is an orphan. It keeps the requests
 * until proxy_deliver().
 */
#include "proxy.h"

#include <arpa/inet.h>
#include <check.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum {
    SESSIONS_MAX = 64,
    NAMES_MAX = 32,
    NAME_LEN = 16,
    BLOCK = 64 * 1024,
    TIMEOUT_S = 10
};

/* [0, open) may be sent, [open, whole) is held, and [whole, len) is an incomplete command. */
struct flow {
    char *data;
    size_t size, open, whole, len;
};

struct session {
    int client, server; /* sockets, or -1 once closed */
    bool delivering;
    struct flow flows[2];
};

struct name {
    char text[NAME_LEN];
    long count;
};

struct trigger {
    char command[NAME_LEN];
    long left; /* commands until the trigger fires, or 0 if it is inactive */
    enum proxy_way way;
    enum proxy_mode mode;
};

struct proxy {
    int port_fd; /* bound socket that reserves the port while the listener is closed */
    int wake, port, server_port;
    char uri[64];
    pthread_t thread;
    atomic_bool stopping;
    pthread_mutex_t mutex; /* protects the fields below */
    pthread_cond_t changed;
    int listener; /* -1 while connections are refused */
    bool cutting, delivering;
    enum proxy_mode modes[2];
    size_t bytes[2];
    struct name names[NAMES_MAX];
    struct trigger trigger;
    struct session sessions[SESSIONS_MAX];
    int count;
};

/* ---- commands ----------------------------------------------------------- */

/* Parse "<kind><number>\r\n" at `*at` and advance past it. Returns false if invalid or
 * incomplete. */
static bool read_number(const char *data, size_t len, size_t *at, char kind, size_t *number)
{
    const char *end = len > *at ? memchr(data + *at, '\n', len - *at) : NULL;

    if (end == NULL || data[*at] != kind)
        return false;
    *number = strtoul(data + *at + 1, NULL, 10);
    *at = (size_t)(end - data) + 1;
    return true;
}

/* Return the length of the first command in `data` and store its name, or return 0 if
 * incomplete. */
static size_t read_command(const char *data, size_t len, char name[NAME_LEN])
{
    size_t at = 0, arguments, size;

    if (!read_number(data, len, &at, '*', &arguments))
        return 0;
    for (size_t i = 0; i < arguments; i++) {
        if (!read_number(data, len, &at, '$', &size) || len - at < size + 2)
            return 0;
        if (i == 0)
            (void)snprintf(name, NAME_LEN, "%.*s", (int)size, data + at);
        at += size + 2;
    }
    return at;
}

/* Return the counter for the command `text`, creating it if `add` is set. Returns NULL if
 * absent. */
static struct name *find_name(struct proxy *proxy, const char *text, bool add)
{
    for (int i = 0; i < NAMES_MAX; i++) {
        struct name *name = &proxy->names[i];

        if (name->text[0] == '\0' && add)
            (void)snprintf(name->text, sizeof name->text, "%s", text);
        if (strcmp(name->text, text) == 0)
            return name;
    }
    return NULL;
}

/* Count `command` towards the trigger, and switch the mode when the trigger fires. */
static void advance_trigger(struct proxy *proxy, const char *command)
{
    struct trigger *trigger = &proxy->trigger;

    if (trigger->left > 0 && strcmp(trigger->command, command) == 0 && --trigger->left == 0)
        proxy->modes[trigger->way] = trigger->mode;
}

/* ---- flows -------------------------------------------------------------- */

/* Remove `n` bytes at offset `from` from the buffer. */
static void remove_bytes(struct flow *flow, size_t from, size_t n)
{
    memmove(flow->data + from, flow->data + from + n, flow->len - from - n);
    flow->len -= n;
}

/* Count each newly completed command, then pass, hold or discard it according to the mode. */
static void filter_requests(struct proxy *proxy, struct flow *flow)
{
    char name[NAME_LEN];
    size_t n;

    while ((n = read_command(flow->data + flow->whole, flow->len - flow->whole, name)) > 0) {
        struct name *known = find_name(proxy, name, true);

        if (known != NULL)
            known->count++;
        advance_trigger(proxy, name);
        if (proxy->modes[PROXY_REQUESTS] == PROXY_SWALLOW) {
            remove_bytes(flow, flow->whole, n);
            continue;
        }
        flow->whole += n;
        if (proxy->modes[PROXY_REQUESTS] == PROXY_PASS)
            flow->open = flow->whole;
    }
}

/* Pass, hold or discard newly received reply bytes according to the mode. */
static void filter_replies(struct proxy *proxy, struct flow *flow)
{
    if (proxy->modes[PROXY_REPLIES] == PROXY_SWALLOW)
        flow->len = flow->whole;
    flow->whole = flow->len;
    if (proxy->modes[PROXY_REPLIES] == PROXY_PASS)
        flow->open = flow->whole;
}

/* Read from the socket `from` into `flow`. Returns false on end of file or a fatal error. */
static bool receive_flow(struct proxy *proxy, struct flow *flow, enum proxy_way way, int from)
{
    ssize_t n;

    if (flow->size - flow->len < BLOCK) {
        flow->size = flow->len + 2 * (size_t)BLOCK;
        flow->data = realloc(flow->data, flow->size);
        if (flow->data == NULL)
            abort();
    }
    n = recv(from, flow->data + flow->len, BLOCK, MSG_DONTWAIT);
    if (n <= 0)
        return n < 0 && (errno == EAGAIN || errno == EINTR);
    flow->len += (size_t)n;
    proxy->bytes[way] += (size_t)n;
    if (way == PROXY_REQUESTS)
        filter_requests(proxy, flow);
    else
        filter_replies(proxy, flow);
    return true;
}

/* Send the bytes that are not held to the socket `to`, without blocking. */
static void send_flow(struct flow *flow, int to)
{
    ssize_t n = 0;

    if (to >= 0 && flow->open > 0)
        n = send(to, flow->data, flow->open, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n <= 0)
        return;
    remove_bytes(flow, 0, (size_t)n);
    flow->open -= (size_t)n;
    flow->whole -= (size_t)n;
}

/* ---- sessions ----------------------------------------------------------- */

/* Close `*fd` if it is open, with a TCP reset if `reset` is set, and store -1. */
static void close_socket(int *fd, bool reset)
{
    struct linger linger = {.l_onoff = 1, .l_linger = 0};

    if (*fd < 0)
        return;
    if (reset)
        (void)setsockopt(*fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
    (void)close(*fd);
    *fd = -1;
}

/* Free the buffer and reset the flow. */
static void clear_flow(struct flow *flow)
{
    free(flow->data);
    *flow = (struct flow){0};
}

static struct sockaddr_in loopback_address(int port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((in_port_t)port)};

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    return address;
}

/* Accept a client and connect it to the server. Resets the client's connection on failure. */
static void open_session(struct proxy *proxy)
{
    struct sockaddr_in address = loopback_address(proxy->server_port);
    struct session session = {.client = accept4(proxy->listener, NULL, NULL, SOCK_CLOEXEC)};

    if (session.client < 0)
        return;
    session.server = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (session.server < 0 || proxy->count == SESSIONS_MAX ||
        connect(session.server, (struct sockaddr *)&address, sizeof address) != 0) {
        close_socket(&session.client, true);
        close_socket(&session.server, false);
        return;
    }
    proxy->sessions[proxy->count++] = session;
}

/* Close the client's connection. The server's connection stays open while requests remain. */
static void close_client(struct session *session, bool reset)
{
    struct flow *requests = &session->flows[PROXY_REQUESTS];

    send_flow(requests, session->server);
    close_socket(&session->client, reset);
    clear_flow(&session->flows[PROXY_REPLIES]);
    if (requests->whole == 0)
        close_socket(&session->server, false);
}

/* Send an orphan's requests and half-close. The server closes its side after executing them. */
static void deliver_requests(struct session *session)
{
    struct flow *requests = &session->flows[PROXY_REQUESTS];

    session->delivering = true;
    requests->open = requests->whole;
    send_flow(requests, session->server);
    if (requests->open == 0)
        (void)shutdown(session->server, SHUT_WR);
}

/* Forward data in both directions. `client` and `server` are the poll events of the sockets. */
static void serve_session(struct proxy *proxy, struct session *session, short client, short server)
{
    struct flow *requests = &session->flows[PROXY_REQUESTS];
    struct flow *replies = &session->flows[PROXY_REPLIES];

    if (client != 0 && !receive_flow(proxy, requests, PROXY_REQUESTS, session->client))
        close_client(session, false);
    if (server != 0 && session->server >= 0 &&
        !receive_flow(proxy, replies, PROXY_REPLIES, session->server))
        close_socket(&session->server, false);
    if (proxy->cutting && session->client >= 0)
        close_client(session, true);
    if (session->client >= 0) {
        send_flow(requests, session->server);
        send_flow(replies, session->client);
    } else if (session->server >= 0) {
        replies->open = replies->whole = replies->len = 0;
        if ((proxy->delivering || session->delivering) && requests->whole > 0)
            deliver_requests(session);
    }
    if (session->server < 0 && replies->len == 0)
        close_socket(&session->client, false);
}

/* Free the sessions that have no open socket. */
static void remove_closed_sessions(struct proxy *proxy)
{
    int kept = 0;

    for (int i = 0; i < proxy->count; i++) {
        struct session *session = &proxy->sessions[i];

        if (session->client >= 0 || session->server >= 0) {
            proxy->sessions[kept++] = *session;
            continue;
        }
        clear_flow(&session->flows[PROXY_REQUESTS]);
        clear_flow(&session->flows[PROXY_REPLIES]);
    }
    proxy->count = kept;
}

/* ---- the thread --------------------------------------------------------- */

/* Store the eventfd, the listener and each session's sockets in `fds`. Returns their number. */
static nfds_t fill_poll_set(const struct proxy *proxy, struct pollfd *fds)
{
    nfds_t n = 0;

    fds[n++] = (struct pollfd){.fd = proxy->wake, .events = POLLIN};
    fds[n++] = (struct pollfd){.fd = proxy->listener, .events = POLLIN};
    for (int i = 0; i < proxy->count; i++) {
        const struct session *s = &proxy->sessions[i];
        short to_client = s->flows[PROXY_REPLIES].open > 0 ? POLLOUT : 0;
        short to_server = s->flows[PROXY_REQUESTS].open > 0 ? POLLOUT : 0;
        fds[n++] = (struct pollfd){.fd = s->client, .events = POLLIN | to_client};
        fds[n++] = (struct pollfd){.fd = s->server, .events = POLLIN | to_server};
    }
    return n;
}

static bool has_orphans(const struct proxy *proxy)
{
    bool any = false;
    for (int i = 0; i < proxy->count; i++)
        any |= proxy->sessions[i].client < 0;
    return any;
}

/* Handle the results of one poll, and any pending cut or delivery. */
static void handle_events(struct proxy *proxy, const struct pollfd *fds)
{
    int old = proxy->count;
    uint64_t woken;

    if (fds[0].revents != 0)
        (void)!read(proxy->wake, &woken, sizeof woken);
    if (fds[1].revents != 0)
        open_session(proxy);
    for (int i = 0; i < old; i++)
        serve_session(proxy, &proxy->sessions[i], fds[2 + 2 * i].revents, fds[3 + 2 * i].revents);
    remove_closed_sessions(proxy);
    proxy->cutting = false;
    if (!has_orphans(proxy))
        proxy->delivering = false;
}

static void *run_proxy_thread(void *argument)
{
    struct proxy *proxy = argument;
    struct pollfd fds[2 + 2 * SESSIONS_MAX];

    (void)pthread_mutex_lock(&proxy->mutex);
    while (!proxy->stopping) {
        nfds_t n = fill_poll_set(proxy, fds);
        (void)pthread_mutex_unlock(&proxy->mutex);
        (void)poll(fds, n, -1);
        (void)pthread_mutex_lock(&proxy->mutex);
        handle_events(proxy, fds);
        (void)pthread_cond_broadcast(&proxy->changed);
    }
    (void)pthread_mutex_unlock(&proxy->mutex);
    return NULL;
}

static void wake_thread(struct proxy *proxy)
{
    uint64_t one = 1;

    (void)!write(proxy->wake, &one, sizeof one);
}

/* ---- creation and destruction -------------------------------------------- */

/* Initialize the mutex and condition variable, and start the thread with all signals blocked. */
static void start_thread(struct proxy *proxy)
{
    sigset_t all, before;
    pthread_condattr_t monotonic;

    (void)pthread_mutex_init(&proxy->mutex, NULL);
    (void)pthread_condattr_init(&monotonic);
    (void)pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    (void)pthread_cond_init(&proxy->changed, &monotonic);
    (void)pthread_condattr_destroy(&monotonic);
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&proxy->thread, NULL, run_proxy_thread, proxy) != 0)
        ck_abort_msg("no thread");
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
}

/* Return a socket bound to the loopback `port`, or to any free port if it is 0. */
static int bind_to(int port)
{
    struct sockaddr_in address = loopback_address(port);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), one = 1;

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) != 0 ||
        bind(fd, (struct sockaddr *)&address, sizeof address) != 0)
        ck_abort_msg("no loopback port");
    return fd;
}

struct proxy *proxy_new(int port)
{
    struct sockaddr_in address;
    socklen_t len = sizeof address;
    struct proxy *proxy = calloc(1, sizeof *proxy);

    ck_assert_ptr_nonnull(proxy);
    proxy->server_port = port;
    proxy->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    proxy->port_fd = bind_to(0);
    ck_assert_int_eq(getsockname(proxy->port_fd, (struct sockaddr *)&address, &len), 0);
    proxy->port = ntohs(address.sin_port);
    (void)snprintf(proxy->uri, sizeof proxy->uri, "redis://127.0.0.1:%d", proxy->port);
    proxy->listener = bind_to(proxy->port);
    ck_assert_int_eq(listen(proxy->listener, SESSIONS_MAX), 0);
    start_thread(proxy);
    return proxy;
}

void proxy_free(struct proxy *proxy)
{
    if (proxy == NULL)
        return;
    proxy->stopping = true;
    wake_thread(proxy);
    (void)pthread_join(proxy->thread, NULL);
    for (int i = 0; i < proxy->count; i++) {
        close_socket(&proxy->sessions[i].client, true);
        close_socket(&proxy->sessions[i].server, false);
    }
    remove_closed_sessions(proxy);
    close_socket(&proxy->listener, false);
    (void)close(proxy->port_fd);
    (void)close(proxy->wake);
    (void)pthread_cond_destroy(&proxy->changed);
    (void)pthread_mutex_destroy(&proxy->mutex);
    free(proxy);
}

const char *proxy_uri(const struct proxy *proxy)
{
    return proxy->uri;
}

/* ---- control ------------------------------------------------------------ */

void proxy_set(struct proxy *proxy, enum proxy_way way, enum proxy_mode mode)
{
    (void)pthread_mutex_lock(&proxy->mutex);
    proxy->modes[way] = mode;
    for (int i = 0; i < proxy->count && mode == PROXY_PASS; i++)
        if (proxy->sessions[i].client >= 0)
            proxy->sessions[i].flows[way].open = proxy->sessions[i].flows[way].whole;
    (void)pthread_mutex_unlock(&proxy->mutex);
    wake_thread(proxy);
}

void proxy_set_at(struct proxy *proxy, const char *command, long k, enum proxy_way way,
                  enum proxy_mode mode)
{
    (void)pthread_mutex_lock(&proxy->mutex);
    proxy->trigger = (struct trigger){.left = k, .way = way, .mode = mode};
    (void)snprintf(proxy->trigger.command, NAME_LEN, "%s", command);
    (void)pthread_mutex_unlock(&proxy->mutex);
}

void proxy_refuse(struct proxy *proxy, int refuse)
{
    int rc = 0;

    (void)pthread_mutex_lock(&proxy->mutex);
    if (refuse) {
        close_socket(&proxy->listener, false);
    } else if (proxy->listener < 0) {
        proxy->listener = bind_to(proxy->port);
        rc = listen(proxy->listener, SESSIONS_MAX);
    }
    (void)pthread_mutex_unlock(&proxy->mutex);
    ck_assert_int_eq(rc, 0);
    wake_thread(proxy);
}

/* ---- counters and waiting ----------------------------------------------- */

/* Wait, with the mutex held, for one iteration of the proxy thread. Returns false on timeout.
 * Zero `*until` before the first call. */
static bool wait_locked(struct proxy *proxy, struct timespec *until)
{
    if (until->tv_sec == 0) {
        (void)clock_gettime(CLOCK_MONOTONIC, until);
        until->tv_sec += TIMEOUT_S;
    }
    return pthread_cond_timedwait(&proxy->changed, &proxy->mutex, until) != ETIMEDOUT;
}

/* Wake the proxy thread, wait until it clears `*flag`, and unlock the mutex. */
static void await_clear_and_unlock(struct proxy *proxy, const bool *flag, const char *action)
{
    struct timespec until = {0};
    bool in_time = true;

    wake_thread(proxy);
    while (*flag && in_time)
        in_time = wait_locked(proxy, &until);
    (void)pthread_mutex_unlock(&proxy->mutex);
    ck_assert_msg(in_time, "proxy: %s takes too long", action);
}

void proxy_cut(struct proxy *proxy)
{
    (void)pthread_mutex_lock(&proxy->mutex);
    proxy->modes[PROXY_REQUESTS] = proxy->modes[PROXY_REPLIES] = PROXY_PASS;
    proxy->trigger.left = 0;
    proxy->cutting = true;
    await_clear_and_unlock(proxy, &proxy->cutting, "cutting");
}

void proxy_deliver(struct proxy *proxy)
{
    (void)pthread_mutex_lock(&proxy->mutex);
    proxy->delivering = has_orphans(proxy);
    await_clear_and_unlock(proxy, &proxy->delivering, "delivering");
}

/* Selects a statistic: commands with one name, bytes received, or bytes held. */
struct counter {
    const char *command; /* NULL to count bytes */
    enum proxy_way way;
    bool held;
};

static size_t count_locked(struct proxy *proxy, const struct counter *counter)
{
    size_t sum = 0;

    if (counter->command != NULL) {
        const struct name *name = find_name(proxy, counter->command, false);
        return name == NULL ? 0 : (size_t)name->count;
    }
    if (!counter->held)
        return proxy->bytes[counter->way];
    for (int i = 0; i < proxy->count; i++) {
        const struct flow *flow = &proxy->sessions[i].flows[counter->way];
        sum += flow->whole - flow->open;
    }
    return sum;
}

/* Wait until the statistic reaches `n` and return its value. Fails the test on timeout. */
static size_t await_count(struct proxy *proxy, struct counter counter, size_t n)
{
    struct timespec until = {0};
    size_t found;

    (void)pthread_mutex_lock(&proxy->mutex);
    do
        found = count_locked(proxy, &counter);
    while (found < n && wait_locked(proxy, &until));
    (void)pthread_mutex_unlock(&proxy->mutex);
    ck_assert_msg(found >= n, "proxy: %zu %s, not %zu", found,
                  counter.command != NULL ? counter.command : "bytes", n);
    return found;
}

void proxy_redirect(struct proxy *proxy, int port)
{
    (void)pthread_mutex_lock(&proxy->mutex);
    proxy->server_port = port;
    (void)pthread_mutex_unlock(&proxy->mutex);
}

long proxy_count(struct proxy *proxy, const char *command)
{
    return (long)await_count(proxy, (struct counter){.command = command}, 0);
}

void proxy_await_command(struct proxy *proxy, const char *command, long k)
{
    (void)await_count(proxy, (struct counter){.command = command}, (size_t)k);
}

void proxy_await_bytes(struct proxy *proxy, enum proxy_way way, size_t n)
{
    (void)await_count(proxy, (struct counter){.way = way}, n);
}

void proxy_await_held(struct proxy *proxy, enum proxy_way way, size_t n)
{
    (void)await_count(proxy, (struct counter){.way = way, .held = true}, n);
}
