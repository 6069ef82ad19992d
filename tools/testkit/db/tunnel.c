/* One thread accepts connections. Each connection has its own thread and TLS context. */
#include "testkit/db/tunnel.h"

#include "config/uri.h"
#include "os/tls.h"
#include "testkit/loopback.h"

#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    RECORD_SIZE = 16384, /* the most that redlock__tls_write() accepts at once */
    ACCEPT_RETRY_MS = 10
};

static const struct timeval timeout = {.tv_sec = 5}; /* for connecting and for each send */

struct tunnel {
    char host[REDLOCK__MAX_HOST_LEN + 1], ca_file[PATH_MAX];
    int remote_port, local_port;
    struct redlock__tls_settings settings;
    int listener; /* Every thread polls it, and exits when it is shut down. */
    pthread_t thread;

    pthread_mutex_t mutex; /* protects the following fields */
    pthread_cond_t relay_ended;
    unsigned relay_count;
    char error[REDLOCK_TEXT_LEN];
};

/* One connection through the tunnel. */
struct relay {
    struct tunnel *tunnel;
    int client;
    redisContext *server; /* Only its socket is used. */
    struct redlock__tls *tls;
    struct redlock__tls_stream *stream;
};

/* Store the tunnel's latest error, unless `error` is NULL. Return false. */
static bool fail_relay(const struct relay *relay, const char *error)
{
    struct tunnel *tunnel = relay->tunnel;

    pthread_mutex_lock(&tunnel->mutex);
    if (error != NULL)
        (void)snprintf(tunnel->error, sizeof tunnel->error, "%s", error);
    pthread_mutex_unlock(&tunnel->mutex);
    return false;
}

static bool connect_relay(struct relay *relay)
{
    const struct tunnel *tunnel = relay->tunnel;
    redlock_error error = {.message = "cannot set up TLS"};
    int on = 1;

    (void)setsockopt(relay->client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    (void)setsockopt(relay->client, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    if (redlock__tls_new(&tunnel->settings, &relay->tls, &error) != 0)
        return fail_relay(relay, error.message);
    relay->stream = redlock__tls_open(relay->tls, tunnel->host);
    relay->server = redisConnectWithTimeout(tunnel->host, tunnel->remote_port, timeout);
    if (relay->stream == NULL || relay->server == NULL)
        return fail_relay(relay, error.message);
    if (relay->server->err != 0 || redisSetTimeout(relay->server, timeout) != REDIS_OK)
        return fail_relay(relay, relay->server->errstr);
    (void)fcntl(relay->server->fd, F_SETFD, FD_CLOEXEC);
    return true;
}

static bool send_all(int fd, const char *data, size_t size)
{
    return size == 0 || send(fd, data, size, MSG_NOSIGNAL) == (ssize_t)size;
}

static bool encrypt_requests(const struct relay *relay)
{
    char data[RECORD_SIZE];
    ssize_t size = recv(relay->client, data, sizeof data, 0);

    return size > 0 && redlock__tls_write(relay->stream, data, (size_t)size) == (size_t)size;
}

static bool forward_replies(const struct relay *relay)
{
    char data[RECORD_SIZE];
    ssize_t received = recv(relay->server->fd, data, sizeof data, 0);
    size_t size;

    if (received <= 0)
        return fail_relay(relay, redlock__tls_explain_disconnect(relay->stream));
    redlock__tls_feed(relay->stream, data, (size_t)received);
    while ((size = redlock__tls_read(relay->stream, data, sizeof data)) > 0)
        if (!send_all(relay->client, data, size))
            return false;
    if (redlock__tls_state(relay->stream) == REDLOCK__TLS_FAILED)
        return fail_relay(relay, redlock__tls_error(relay->stream));
    return redlock__tls_state(relay->stream) != REDLOCK__TLS_ENDED;
}

/* Send pending ciphertext, then wait for input and process it. Return false when the relay ends. */
static bool advance_relay(const struct relay *relay)
{
    bool is_open = redlock__tls_state(relay->stream) == REDLOCK__TLS_OPEN;
    struct pollfd fds[] = {{.fd = relay->tunnel->listener},
                           {.fd = relay->server->fd, .events = POLLIN},
                           {.fd = is_open ? relay->client : -1, .events = POLLIN}};
    size_t size;
    const char *ciphertext = redlock__tls_output(relay->stream, &size);

    if (!send_all(relay->server->fd, ciphertext, size))
        return fail_relay(relay, redlock__tls_explain_disconnect(relay->stream));
    redlock__tls_sent(relay->stream, size);
    if (poll(fds, 3, is_open ? -1 : (int)timeout.tv_sec * 1000) == 0)
        return fail_relay(relay, "the TLS handshake timed out, so the port may need redis://");
    if (fds[0].revents != 0 || (fds[1].revents != 0 && !forward_replies(relay)))
        return false;
    return fds[2].revents == 0 || encrypt_requests(relay);
}

static void *run_relay(void *context)
{
    struct relay *relay = context;
    struct tunnel *tunnel = relay->tunnel;

    if (connect_relay(relay))
        while (advance_relay(relay))
            continue;
    redlock__tls_close(relay->stream);
    redlock__tls_free(relay->tls);
    redisFree(relay->server);
    (void)close(relay->client);
    free(relay);

    pthread_mutex_lock(&tunnel->mutex);
    tunnel->relay_count--;
    pthread_cond_signal(&tunnel->relay_ended);
    pthread_mutex_unlock(&tunnel->mutex);
    return NULL;
}

/* Serve an accepted socket on a new thread, or close it if that is impossible. */
static void start_relay(struct tunnel *tunnel, int client)
{
    struct relay *relay = malloc(sizeof *relay);
    pthread_t thread;

    if (relay != NULL)
        *relay = (struct relay){.tunnel = tunnel, .client = client};
    pthread_mutex_lock(&tunnel->mutex);
    if (relay != NULL && pthread_create(&thread, NULL, run_relay, relay) == 0) {
        tunnel->relay_count++;
        (void)pthread_detach(thread);
    } else {
        (void)close(client);
        free(relay);
    }
    pthread_mutex_unlock(&tunnel->mutex);
}

static void *accept_clients(void *context)
{
    struct tunnel *tunnel = context;
    struct pollfd fd = {.fd = tunnel->listener, .events = POLLIN};

    while (poll(&fd, 1, -1) < 0 || (fd.revents & POLLHUP) == 0) {
        int client = accept4(tunnel->listener, NULL, NULL, SOCK_CLOEXEC);

        if (client >= 0)
            start_relay(tunnel, client);
        else
            (void)poll(NULL, 0, ACCEPT_RETRY_MS);
    }
    return NULL;
}

struct tunnel *tunnel_start(const char *host, int port, const char *ca_file)
{
    struct tunnel *tunnel = malloc(sizeof *tunnel);
    int error;

    if (tunnel == NULL)
        return NULL;
    *tunnel = (struct tunnel){.remote_port = port,
                              .settings = {.enabled = true},
                              .mutex = PTHREAD_MUTEX_INITIALIZER,
                              .relay_ended = PTHREAD_COND_INITIALIZER};
    (void)snprintf(tunnel->host, sizeof tunnel->host, "%s", host);
    if (ca_file != NULL) {
        (void)snprintf(tunnel->ca_file, sizeof tunnel->ca_file, "%s", ca_file);
        tunnel->settings.ca_file = tunnel->ca_file;
    }
    tunnel->listener = loopback_bind(&tunnel->local_port);
    if (tunnel->listener < 0 || listen(tunnel->listener, SOMAXCONN) != 0)
        error = errno;
    else
        error = pthread_create(&tunnel->thread, NULL, accept_clients, tunnel);
    if (error == 0)
        return tunnel;
    if (tunnel->listener >= 0)
        (void)close(tunnel->listener);
    free(tunnel);
    errno = error;
    return NULL;
}

void tunnel_stop(struct tunnel *tunnel)
{
    if (tunnel == NULL)
        return;
    (void)shutdown(tunnel->listener, SHUT_RDWR);
    (void)pthread_join(tunnel->thread, NULL);
    pthread_mutex_lock(&tunnel->mutex);
    while (tunnel->relay_count > 0)
        pthread_cond_wait(&tunnel->relay_ended, &tunnel->mutex);
    pthread_mutex_unlock(&tunnel->mutex);
    (void)close(tunnel->listener);
    free(tunnel);
}

int tunnel_port(const struct tunnel *tunnel)
{
    return tunnel->local_port;
}

void tunnel_get_error(struct tunnel *tunnel, char *text, size_t size)
{
    pthread_mutex_lock(&tunnel->mutex);
    if (tunnel->error[0] != '\0')
        (void)snprintf(text, size, "%s", tunnel->error);
    pthread_mutex_unlock(&tunnel->mutex);
}
