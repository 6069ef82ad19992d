/*
 * Non-blocking address resolution and socket creation.
 *
 * getaddrinfo() has no timeout and cannot be cancelled, so each lookup runs on its own detached
 * thread. The thread and the caller each hold a reference. A lookup that hangs costs one sleeping
 * thread and blocks no caller.
 */
#ifndef REDLOCK__RESOLVER_H
#define REDLOCK__RESOLVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "config/uri.h"

enum {
    REDLOCK__MAX_ADDRESSES = 16 /* per host name; further addresses are ignored */
};

struct redlock__addresses {
    uint32_t count;
    struct redlock__address {
        struct sockaddr_storage storage;
        socklen_t len;
    } list[REDLOCK__MAX_ADDRESSES];
};

/* Replace *addresses with the endpoint's IP address and port or its Unix socket path, without a
 * lookup. Return false, leaving the list empty, if the address is invalid or the path too long. */
bool redlock__resolve_numeric(const struct redlock__endpoint *endpoint,
                              struct redlock__addresses *addresses);

/* Return true if `address` is in the list. */
bool redlock__addresses_contain(const struct redlock__addresses *addresses,
                                const struct redlock__address *address);

struct redlock__lookup;

/* Start resolving the endpoint's host on a detached thread, which writes one byte to the
 * non-blocking pipe `wake_fd` on completion. Return a lookup for the caller to free, or NULL with
 * errno set if memory or a thread is unavailable. */
struct redlock__lookup *redlock__lookup_new(const struct redlock__endpoint *endpoint, int wake_fd);

/* Return false if the name lookup is still running. Otherwise fill *addresses and return true; if
 * there are none, *error is a static message. */
bool redlock__lookup_result(struct redlock__lookup *lookup, struct redlock__addresses *addresses,
                            const char **error);

/* Free a name lookup, which may be NULL, without waiting. A running lookup is freed by its thread
 * when it ends, and does not use its wake_fd again. */
void redlock__lookup_free(struct redlock__lookup *lookup);

/* Return a non-blocking, close-on-exec stream socket, or -1 with errno set. TCP sockets get
 * TCP_NODELAY and keepalive. On Linux, they fail if data stays unacknowledged for
 * `user_timeout_ms`. */
int redlock__open_socket(int family, int64_t user_timeout_ms);

/* Return true if a TCP socket is connected to itself. This can happen when the target is a local
 * ephemeral port without a listener. */
bool redlock__is_self_connected(int fd);

#endif
