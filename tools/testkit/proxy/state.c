/* The mutex, timer, epoll set and event queue that all parts of the proxy use. */
#include "testkit/proxy/internal.h"

#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

int64_t proxy_now(void)
{
    return clock_read_ns(CLOCK_MONOTONIC); /* the clock of the timer */
}

void poll_register_locked(struct proxy *proxy, struct poll_entry *entry, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.ptr = entry};
    int operation = entry->registered ? EPOLL_CTL_MOD : EPOLL_CTL_ADD;

    if (entry->registered && entry->events == events)
        return;
    entry->registered = epoll_ctl(proxy->epoll, operation, entry->fd, &event) == 0;
    entry->events = events;
}

void poll_unregister_locked(struct proxy *proxy, struct poll_entry *entry)
{
    struct epoll_event unused = {0};

    if (entry->registered)
        (void)epoll_ctl(proxy->epoll, EPOLL_CTL_DEL, entry->fd, &unused);
    entry->registered = false;
}

/* Unregister and disconnect explicitly, because a forked child may have a copy of the descriptor.
 */
void poll_close_locked(struct proxy *proxy, struct poll_entry *entry, bool reset)
{
    struct linger linger = {.l_onoff = 1, .l_linger = 0};
    struct sockaddr unspecified = {.sa_family = AF_UNSPEC};

    if (entry->fd < 0)
        return;
    poll_unregister_locked(proxy, entry);
    if (reset) {
        (void)setsockopt(entry->fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
        (void)connect(entry->fd, &unspecified, sizeof unspecified);
    }
    (void)close(entry->fd);
    entry->fd = -1;
}

void proxy_set_timer_locked(struct proxy *proxy, int64_t at)
{
    struct itimerspec when = {0};

    if (at != CLOCK_NEVER) {
        at = at > 0 ? at : 1; /* zero would disarm it */
        when.it_value =
            (struct timespec){.tv_sec = at / CLOCK_NS_PER_S, .tv_nsec = at % CLOCK_NS_PER_S};
    }
    (void)timerfd_settime(proxy->timer.fd, TFD_TIMER_ABSTIME, &when, NULL);
}

void proxy_lock(struct proxy *proxy)
{
    (void)pthread_mutex_lock(&proxy->mutex);
}

void proxy_unlock(struct proxy *proxy)
{
    proxy_set_timer_locked(proxy, 0);
    (void)pthread_mutex_unlock(&proxy->mutex);
}

bool proxy_admit_locked(struct proxy *proxy)
{
    if (proxy->connections == PROXY_CONNECTIONS_MAX)
        return false;
    proxy->connections++;
    return true;
}

/* Events are informational, so one is dropped if memory runs out. */
void proxy_report_locked(struct link *link, const char *event, uint64_t n)
{
    struct notifications *notifications = &link->proxy->notifications;

    if (link->proxy->listener == NULL)
        return;
    if (notifications->count == notifications->size) {
        size_t size = notifications->size == 0 ? 64 : 2 * notifications->size;
        struct notification *items = realloc(notifications->items, size * sizeof *items);
        if (items == NULL)
            return;
        notifications->items = items;
        notifications->size = size;
    }
    notifications->items[notifications->count++] =
        (struct notification){.link = link, .event = event, .n = n};
}

void conn_mark_pending_locked(struct connection *conn)
{
    if (conn->pending)
        return;
    conn->pending = true;
    conn->next_pending = conn->link->pending;
    conn->link->pending = conn;
}

void conn_mark_closed_locked(struct connection *conn, const char *event)
{
    if (conn->dead)
        return;
    conn->dead = true;
    conn->next_at = CLOCK_NEVER;
    conn_mark_pending_locked(conn);
    conn->link->count.open--;
    for (enum direction direction = REQUESTS; direction <= REPLIES; direction++)
        (void)byte_queue_truncate(&conn->streams[direction].queue,
                                  conn->streams[direction].queue.out);
    proxy_report_locked(conn->link, event, conn->number);
}

void conn_abort_locked(struct connection *conn, const char *event)
{
    for (enum direction from = REQUESTS; from <= REPLIES; from++)
        poll_close_locked(conn->link->proxy, &conn->sides[from].entry, true);
    conn_mark_closed_locked(conn, event);
}

void conn_reset_locked(struct connection *conn)
{
    if (conn->dead)
        return;
    conn->link->count.resets++;
    conn_abort_locked(conn, "reset");
}
