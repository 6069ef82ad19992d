/* The proxy's event loop. Other threads wake it by setting its timer. It uses epoll because poll()
 * would keep a descriptor open after another thread has closed it. */
#include "testkit/proxy/internal.h"

#include "testkit/loopback.h"

#include <errno.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum {
    EVENTS = 64
};

/* Deliver and free the events. The mutex must be unlocked, so that the listener can call the proxy.
 */
static void notify_listener(const struct proxy *proxy, struct notifications *notifications)
{
    for (size_t i = 0; i < notifications->count; i++)
        proxy->listener(proxy->context, notifications->items[i].link->name,
                        notifications->items[i].event, (int64_t)notifications->items[i].n);
    free(notifications->items);
    *notifications = (struct notifications){0};
}

static void free_closed_connections(struct proxy *proxy, struct link *link)
{
    struct connection **at = &link->connections;

    while (*at != NULL) {
        struct connection *conn = *at;
        if (conn->dead) {
            *at = conn->next;
            free(conn);
            proxy->connections--;
        } else {
            at = &conn->next;
        }
    }
}

/* Run the link's scheduled work and return its next deadline. */
static int64_t serve_link(struct proxy *proxy, struct link *link)
{
    int64_t now = proxy_now(), next = CLOCK_NEVER;
    bool any_dead = false;

    if (link->accept_retry_at > 0)
        link_update_listener_locked(link);
    if (link->accept_retry_at > 0)
        next = link->accept_retry_at;
    for (struct connection *conn = link->pending; conn != NULL; conn = conn->next_pending)
        if (conn->next_at <= now)
            conn_flush_locked(conn);
    for (struct connection **at = &link->pending, *conn; (conn = *at) != NULL;) {
        any_dead |= conn->dead;
        if (conn->next_at < next)
            next = conn->next_at;
        conn->pending = !conn->dead && conn->next_at != CLOCK_NEVER;
        if (conn->pending)
            at = &conn->next_pending;
        else
            *at = conn->next_pending;
    }
    if (any_dead)
        free_closed_connections(proxy, link);
    return next;
}

static void serve_links(struct proxy *proxy)
{
    int64_t next = CLOCK_NEVER;

    for (struct link *link = proxy->links; link != NULL; link = link->next) {
        int64_t at = serve_link(proxy, link);
        next = at < next ? at : next;
    }
    proxy_set_timer_locked(proxy, next);
}

static void dispatch_event(const struct epoll_event *event)
{
    struct poll_entry *entry = event->data.ptr;
    uint64_t expirations;

    switch (entry->kind) {
    case ENTRY_TIMER:
        (void)!read(entry->fd, &expirations, sizeof expirations);
        break;
    case ENTRY_LISTENER:
        link_accept_locked(entry->owner);
        break;
    case ENTRY_CLIENT:
        conn_handle_event_locked(entry->owner, REQUESTS, event->events);
        break;
    case ENTRY_SERVER:
        conn_handle_event_locked(entry->owner, REPLIES, event->events);
        break;
    }
}

static void *run_event_loop(void *argument)
{
    struct proxy *proxy = argument;
    struct epoll_event events[EVENTS];

    proxy_lock(proxy);
    while (!proxy->stopping) {
        struct notifications notifications;
        int n;

        serve_links(proxy);
        notifications = proxy->notifications;
        proxy->notifications = (struct notifications){0};
        (void)pthread_mutex_unlock(&proxy->mutex);
        notify_listener(proxy, &notifications);
        n = epoll_wait(proxy->epoll, events, EVENTS, -1);
        proxy_lock(proxy);
        for (int i = 0; i < n; i++)
            dispatch_event(&events[i]);
    }
    (void)pthread_mutex_unlock(&proxy->mutex);
    return NULL;
}

static int start_thread(struct proxy *proxy)
{
    sigset_t all, before;
    int error;

    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    error = pthread_create(&proxy->thread, NULL, run_event_loop, proxy);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error;
}

/* Free a proxy whose thread is not running. */
static void free_proxy(struct proxy *proxy)
{
    struct link *next;

    for (struct link *link = proxy->links; link != NULL; link = next) {
        next = link->next;
        link_free(link);
    }
    if (proxy->timer.fd >= 0)
        (void)close(proxy->timer.fd);
    if (proxy->epoll >= 0)
        (void)close(proxy->epoll);
    (void)pthread_mutex_destroy(&proxy->mutex);
    free(proxy);
}

struct proxy *proxy_start(uint64_t seed, proxy_listener *listener, void *context)
{
    struct proxy *proxy = calloc(1, sizeof *proxy);
    int error;

    if (proxy == NULL)
        return NULL;
    proxy->seed = seed;
    proxy->listener = listener;
    proxy->context = context;
    (void)pthread_mutex_init(&proxy->mutex, NULL);
    proxy->epoll = epoll_create1(EPOLL_CLOEXEC);
    proxy->timer = (struct poll_entry){.kind = ENTRY_TIMER, .fd = -1};
    proxy->timer.fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (proxy->epoll < 0 || proxy->timer.fd < 0) {
        error = errno;
    } else {
        poll_register_locked(proxy, &proxy->timer, EPOLLIN);
        error = start_thread(proxy);
    }
    if (error == 0)
        return proxy;
    free_proxy(proxy);
    errno = error;
    return NULL;
}

void proxy_stop(struct proxy *proxy)
{
    if (proxy == NULL)
        return;
    proxy_lock(proxy);
    proxy->stopping = true;
    proxy_unlock(proxy);
    (void)pthread_join(proxy->thread, NULL);
    notify_listener(proxy, &proxy->notifications);
    proxy->listener = NULL;
    free_proxy(proxy);
}

void *proxy_context(const struct proxy *proxy)
{
    return proxy->context;
}

struct link *proxy_link(struct proxy *proxy, const char *name, int port)
{
    struct sockaddr_in address = loopback_address(port);

    return proxy_link_to(proxy, name, (struct sockaddr *)&address, sizeof address);
}

struct link *proxy_link_to(struct proxy *proxy, const char *name, const struct sockaddr *target,
                           socklen_t target_size)
{
    struct link *link = link_new(proxy, name, proxy->seed);

    if (link == NULL)
        return NULL;
    memcpy(&link->target, target, target_size);
    link->target_size = target_size;
    proxy_lock(proxy);
    link->next = proxy->links;
    proxy->links = link;
    link_update_listener_locked(link);
    proxy_unlock(proxy);
    return link;
}
