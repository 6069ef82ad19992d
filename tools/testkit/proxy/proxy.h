/*
 * A fault-injecting TCP proxy.
 *
 * One thread serves any number of links. A link forwards a loopback port to one server and has its
 * own faults, which can change at any time. Bytes are never reordered. Random decisions depend only
 * on the seed and the link's name.
 *
 * All functions are thread-safe. Only proxy_stop() blocks.
 */
#ifndef TESTKIT_PROXY_PROXY_H
#define TESTKIT_PROXY_PROXY_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

struct proxy;
struct link;

enum direction {
    REQUESTS, /* client to server */
    REPLIES   /* server to client */
};

/* Receives the events "connected", "refused", "trigger", "reset" (by a fault) and "closed" (by a
 * peer). Each link numbers its connections from 1. The listener runs in the proxy's thread and may
 * call any function except proxy_stop(). */
typedef void proxy_listener(void *context, const char *link, const char *event, int64_t connection);

/* Start a proxy. The listener is optional. Return NULL with errno set on failure. */
struct proxy *proxy_start(uint64_t seed, proxy_listener *listener, void *context);
/* Reset all connections and free the proxy and its links. The proxy may be NULL. */
void proxy_stop(struct proxy *proxy);
/* Return the context that was passed to proxy_start(). */
void *proxy_context(const struct proxy *proxy);

/* Add a link from a free loopback port to `target`. The name is copied. Return the link, which the
 * proxy owns, or NULL with errno set. */
struct link *proxy_link_to(struct proxy *proxy, const char *name, const struct sockaddr *target,
                           socklen_t target_size);
/* Add a link to 127.0.0.1:`port`, as proxy_link_to() does. */
struct link *proxy_link(struct proxy *proxy, const char *name, int port);
int link_port(const struct link *link);

/* ---- faults that last until they are changed or healed ---- */

enum distribution {
    DELAY_CONSTANT,    /* base */
    DELAY_UNIFORM,     /* from base - spread to base + spread */
    DELAY_EXPONENTIAL, /* base plus a variable whose mean is spread */
    DELAY_PARETO       /* base plus a variable with scale spread and shape 1.5 */
};

/* Each sample is clamped to between 0 and 60 s. A zeroed struct means no delay. */
struct delay {
    enum distribution distribution;
    int64_t base_ns, spread_ns;
};

enum flow {
    FLOW_PASS,
    FLOW_HOLD, /* buffer data, as in a partition that TCP survives */
    /* Discard queued data, new data and the end of the stream. A connection that has lost anything
     * is reset when the flow passes again. */
    FLOW_DROP
};

void link_delay(struct link *link, enum direction direction, struct delay delay);
void link_flow(struct link *link, enum direction direction, enum flow flow);
/* Send at most `max_bytes` at a time, `gap_ns` apart. A size of 0 removes the limit. */
void link_slice(struct link *link, enum direction direction, unsigned max_bytes, int64_t gap_ns);
/* Limit the rate of each connection. A rate of 0 removes the limit. */
void link_bandwidth(struct link *link, enum direction direction, int64_t bytes_per_s);
/* Set the probability of a reset per command. Half of the resets replace the request, and half
 * replace the reply. */
void link_reset_chance(struct link *link, double chance);
/* Refuse new connections. */
void link_refuse(struct link *link, bool refuse);
/* Accept new connections, but never forward their data. */
void link_blackhole(struct link *link, bool blackhole);
/* End all faults and triggers. Deliver queued data, and reset the connections that have lost data
 * or are half-open. */
void link_heal(struct link *link);

/* ---- immediate actions ---- */

/* Reset both sides of every connection. */
void link_reset(struct link *link);
/* Reset the client side of every connection, restore FLOW_PASS and disarm the trigger. Held
 * requests remain until link_release(), so requests on a new connection can overtake them. */
void link_disconnect_clients(struct link *link);
/* Close the server side of every connection without notifying the client. */
void link_half_open(struct link *link);
/* Forward new connections to 127.0.0.1:`port`. */
void link_redirect(struct link *link, int port);
/* Redirect the link and reset its existing connections. */
void link_target(struct link *link, int port);

/* ---- triggers, which inject a fault at a particular command ---- */

/* Dropping and holding also apply to later data in the same direction of that connection. */
enum trigger_action {
    TRIGGER_DROP_REPLY,
    TRIGGER_HOLD_REPLY,
    TRIGGER_DROP_REQUEST,
    TRIGGER_HOLD_REQUEST,
    TRIGGER_CUT_REPLY /* reset the connection after `bytes` bytes of the reply */
};

struct trigger {
    const char *command; /* the exact name in upper case, or NULL for any command */
    const char *key;     /* the first argument, KEYS[1] of a script, or NULL for any key */
    long k;              /* fire at the k-th match, counted from 1 */
    enum trigger_action action;
    unsigned bytes;
};

/* Arm a trigger, replacing the previous one. The strings are copied. */
void link_trigger(struct link *link, const struct trigger *trigger);
/* Arm a trigger that sets the flow of the whole link when the `k`-th `command` arrives. */
void link_flow_at(struct link *link, const char *command, long k, enum direction direction,
                  enum flow flow);
/* Disarm the trigger and undo its action, as link_heal() does, but leave the other faults. */
void link_heal_trigger(struct link *link);

/* Return true if the trigger has affected its request or reply. */
bool link_trigger_fired(struct link *link);
/* Deliver the data held by link_trigger() or link_disconnect_clients(). */
void link_release(struct link *link);

/* ---- observation ---- */

/* A complete command or reply that has reached the proxy. A reply has the connection and the index
 * of its command. The strings are valid only during the call of the tap. */
struct link_message {
    enum direction direction;
    uint64_t connection, index;
    const char *key;  /* of a command, as in struct trigger, or NULL */
    const char *text; /* abbreviated, in printable ASCII */
};

typedef void link_tap_fn(void *context, const struct link_message *message);

/* Pass every message to `tap`, which may run on any thread and must not call the proxy. */
void link_tap(struct link *link, link_tap_fn *tap, void *context);

/* ---- statistics ---- */

/* The arrays count bytes by direction. */
struct link_count {
    /* Totals since the link was created. */
    uint64_t accepted, refused, resets, commands, triggered;
    uint64_t bytes[2], dropped[2], held[2], delayed[2];
    /* Current values. A detached connection has lost its client but not yet its server. */
    uint64_t open, detached, queued[2];
};

struct link_count link_count(struct link *link);
/* Return how often clients have sent `command`, which must be in upper case. */
uint64_t link_commands(struct link *link, const char *command);

#endif
