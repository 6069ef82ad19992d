/*
 * State shared by the files of the proxy.
 *
 * A connection pairs a client socket with a server socket and has one stream per direction.
 * streams[d] reads from sides[d] and writes to sides[1 - d]. Positions are byte offsets from the
 * start of a stream.
 *
 * One mutex protects all state, and functions ending in _locked require it. Any thread that changes
 * a fault applies its consequences immediately. Only the proxy's thread frees connections, because
 * it may hold epoll events that point to them.
 */
#ifndef TESTKIT_PROXY_INTERNAL_H
#define TESTKIT_PROXY_INTERNAL_H

#include <pthread.h>
#include <sys/types.h>

#include "common/clock.h"
#include "common/rng.h"
#include "testkit/proxy/byte_queue.h"
#include "testkit/proxy/proxy.h"
#include "testkit/proxy/resp_scanner.h"

enum {
    PROXY_CONNECTIONS_MAX = 16384,        /* further connections are reset */
    PROXY_STREAM_BYTES = 8 * 1024 * 1024, /* reading pauses above this size */
    PROXY_EFFECTS_MAX = 8,                /* pending per connection; more cause a reset */
    PROXY_NAMES_MAX = 256                 /* distinct command names that are counted */
};

#define NO_POSITION UINT64_MAX

/* A descriptor and its epoll registration. */
struct poll_entry {
    enum {
        ENTRY_TIMER,
        ENTRY_LISTENER,
        ENTRY_CLIENT,
        ENTRY_SERVER
    } kind;
    int fd; /* -1 once closed */
    void *owner;
    bool registered; /* errors are reported even if `events` is 0 */
    uint32_t events;
};

enum ending {
    ENDING_NONE,
    ENDING_FIN,
    ENDING_RESET
};

struct stream {
    struct byte_queue queue;
    uint64_t counted_held;   /* earlier bytes are already counted as held */
    uint64_t hold_exempt;    /* FLOW_HOLD does not apply before this position */
    uint64_t hold_position;  /* a trigger holds the bytes from this position */
    uint64_t reset_position; /* reset after sending up to this position */
    enum ending ending;      /* forwarded after the last byte */
    int64_t ending_due;
    bool ending_sent;
    bool lost; /* data was dropped, so all later data is dropped too */
    bool lost_by_flow;
    bool blocked;      /* the destination's send buffer is full */
    int64_t next_send; /* earliest time allowed by slicing and bandwidth limits */
};

struct side {
    struct poll_entry entry;
    bool read_ended, write_ended;
};

/* A fault that waits for the reply to a command. */
struct effect {
    uint64_t index;  /* of the command on its connection, from 0 */
    uint64_t serial; /* of the trigger, or 0 for a random reset */
    enum trigger_action action;
    unsigned bytes;
};

enum connection_mode {
    CONN_NORMAL,
    CONN_BLACKHOLE, /* never connected to the server */
    CONN_HALF_OPEN  /* disconnected from the server */
};

struct connection {
    struct connection *next;
    struct connection *next_pending; /* valid while `pending` is set */
    struct link *link;
    uint64_t number; /* on its link, from 1 */
    struct side sides[2];
    struct stream streams[2];
    bool connecting, dead;
    bool pending; /* in its link's `pending` list */
    enum connection_mode mode;
    struct resp_commands commands;
    struct resp_replies replies;
    uint64_t commands_begun, replies_begun;
    struct effect effects[PROXY_EFFECTS_MAX];
    unsigned effects_count;
    struct effect reset_effect; /* the cause of the reply stream's reset position */
    int64_t drain_until;        /* deadline for flushing before a reset, or 0 */
    int64_t next_at;            /* time of the next scheduled work */
};

struct armed_trigger {
    bool armed, done;
    uint64_t serial;        /* incremented each time a trigger is armed */
    struct trigger trigger; /* without its strings */
    bool sets_flow;         /* replaces the action; see link_flow_at() */
    enum direction direction;
    enum flow flow;
    bool any_command, any_key;
    size_t key_len;
    char command[RESP_NAME_MAX + 1], key[RESP_KEY_MAX + 1];
};

struct name_count {
    char name[RESP_NAME_MAX + 1];
    uint64_t n;
};

struct link {
    struct link *next;
    struct proxy *proxy;
    char *name;
    int port;
    struct sockaddr_storage target;
    socklen_t target_size;
    int port_socket; /* reserves the port while the listener is shut down */
    struct poll_entry listener;
    int64_t accept_retry_at; /* set after running out of descriptors */
    struct connection *connections;
    struct connection *pending; /* those with scheduled work, and those that have just died */

    struct rng delays[2], resets;
    struct delay delay[2];
    enum flow flow[2];
    unsigned slice[2];
    int64_t gap_ns[2], bandwidth[2];
    double reset_chance;
    bool refuse, blackhole;

    struct armed_trigger trigger;
    link_tap_fn *tap;
    void *tap_context;
    struct link_count count;
    struct name_count *names;
    size_t names_count;
};

struct notification {
    const struct link *link;
    const char *event;
    uint64_t n;
};

struct notifications {
    struct notification *items;
    size_t count, size;
};

struct proxy {
    uint64_t seed;
    proxy_listener *listener;
    void *context;
    int epoll;
    struct poll_entry timer;
    pthread_t thread;
    pthread_mutex_t mutex; /* protects the fields below and the links */
    bool stopping;
    struct link *links;
    unsigned connections; /* including closed ones that are not yet freed */
    struct notifications notifications;
};

/* state.c */

int64_t proxy_now(void);
void proxy_lock(struct proxy *proxy);
void proxy_unlock(struct proxy *proxy);       /* also wakes the proxy's thread */
bool proxy_admit_locked(struct proxy *proxy); /* counts a connection; false at the limit */
/* Queue an event for the listener. */
void proxy_report_locked(struct link *link, const char *event, uint64_t n);
/* Set the epoll events of a descriptor. */
void poll_register_locked(struct proxy *proxy, struct poll_entry *entry, uint32_t events);
void poll_unregister_locked(struct proxy *proxy, struct poll_entry *entry);
void poll_close_locked(struct proxy *proxy, struct poll_entry *entry, bool reset);
/* Set the timer to an absolute time. 0 fires immediately and CLOCK_NEVER disarms it. */
void proxy_set_timer_locked(struct proxy *proxy, int64_t at);
/* Report the end of a connection and discard its data. An abort first resets both sides. */
void conn_mark_closed_locked(struct connection *conn, const char *event);
/* Make the event loop visit the connection, which it does not do for idle ones. */
void conn_mark_pending_locked(struct connection *conn);
void conn_abort_locked(struct connection *conn, const char *event);
void conn_reset_locked(struct connection *conn); /* an abort that counts as a fault */

/* link.c */

void link_accept_locked(struct link *link);
void link_update_listener_locked(struct link *link); /* polls it unless accepting is suspended */
/* Create a listening link that is not yet polled. Return NULL with errno set on failure. */
struct link *link_new(struct proxy *proxy, const char *name, uint64_t seed);
void link_free(struct link *link); /* only after the proxy's thread has exited */

/* connection.c */

void conn_open_locked(struct link *link, int client);
void conn_handle_event_locked(struct connection *conn, enum direction from, uint32_t events);
/* Send the data that is due and schedule the remainder. */
void conn_flush_locked(struct connection *conn);
void conn_close_side_locked(struct connection *conn, enum direction from);
bool conn_is_broken_locked(const struct connection *conn);

/* stream.c */

/* Queue or drop received data. Return false if the connection has no use for it. */
bool stream_receive_locked(struct connection *conn, enum direction direction, const char *data,
                           size_t n);
void stream_end_locked(struct connection *conn, enum direction direction, enum ending ending);
/* Return the position at which sending must stop, regardless of delays. */
uint64_t stream_send_limit_locked(const struct connection *conn, enum direction direction);
bool stream_is_held_locked(const struct connection *conn, enum direction direction);
void stream_count_held_locked(struct connection *conn, enum direction direction);
void stream_drop_locked(struct connection *conn, enum direction direction, uint64_t position);

/* trigger.c */

/* Find the commands or replies in received data, and apply the faults that wait for them. */
void trigger_scan_locked(struct connection *conn, enum direction direction, const char *data,
                         size_t n);
void trigger_done_locked(struct connection *conn, uint64_t serial);

#endif
