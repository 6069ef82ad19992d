/*
 * A Check fixture for tools/testkit/proxy, with a single link to one server.
 *
 * Call these functions only from the test's main thread. They fail the test on an error or after
 * waiting for ten seconds.
 */
#ifndef PROXY_H
#define PROXY_H

#include <stddef.h>

struct proxy;

enum proxy_way {
    PROXY_REQUESTS, /* client to server */
    PROXY_REPLIES   /* server to client */
};

enum proxy_mode {
    PROXY_PASS,   /* forward data, starting with any held data */
    PROXY_HOLD,   /* buffer data until PROXY_PASS */
    PROXY_SWALLOW /* discard data; call proxy_cut() afterwards to resynchronize */
};

/* Start a proxy for 127.0.0.1:`port`. Free it with proxy_free(). */
struct proxy *proxy_new(int port);
void proxy_free(struct proxy *proxy);
/* Return the redis:// URI of the proxy. The proxy owns the string. */
const char *proxy_uri(const struct proxy *proxy);

/* Set the mode of one direction immediately. */
void proxy_set(struct proxy *proxy, enum proxy_way way, enum proxy_mode mode);

/* Set the mode when the `k`-th `command` (upper case) after this call arrives. The mode applies
 * to that command, or to the replies that follow it. Replaces any pending trigger. */
void proxy_set_at(struct proxy *proxy, const char *command, long k, enum proxy_way way,
                  enum proxy_mode mode);

/* Delay every reply by `ms`, as if the server were that far away. */
void proxy_delay(struct proxy *proxy, int ms);

/* Reset all client connections and restore PROXY_PASS. */
void proxy_cut(struct proxy *proxy);

/* Refuse new connections if `refuse` is nonzero, otherwise accept them. */
void proxy_refuse(struct proxy *proxy, int refuse);

/* Forward new connections to 127.0.0.1:`port`. Existing connections are unaffected. */
void proxy_redirect(struct proxy *proxy, int port);

/* Return how often `command` was received, including held and discarded commands. */
long proxy_count(struct proxy *proxy, const char *command);

/* Wait until `command` has been received `k` times. */
void proxy_await_command(struct proxy *proxy, const char *command, long k);
/* Wait until at least `n` bytes are held in one direction. */
void proxy_await_held(struct proxy *proxy, enum proxy_way way, size_t n);

#endif
