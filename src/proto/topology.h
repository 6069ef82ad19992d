/*
 * Hash slots, and the replies that say where a primary is. See the Redis Cluster specification
 * (redis.io). Performs no I/O.
 */
#ifndef REDLOCK__TOPOLOGY_H
#define REDLOCK__TOPOLOGY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    REDLOCK__MAX_HOST_LEN = 238, /* so that host, port and database fit into an address text */
    REDLOCK__MAX_SERVICE_LEN = 128,
    REDLOCK__MAX_SENTINELS = 7, /* per node */
    REDLOCK__MAX_PEERS = 8,
    REDLOCK__HASH_SLOTS = 16384
};

/* A server's address. An empty name or a zero port stands for the one in the node's URI. */
struct redlock__host {
    char name[REDLOCK__MAX_HOST_LEN + 1];
    uint16_t port;
};

/* The Sentinels that know a node's primary. */
struct redlock__sentinels {
    char service[REDLOCK__MAX_SERVICE_LEN + 1];
    char *user, *password; /* for the Sentinels themselves; may be NULL */
    uint32_t count;
    struct redlock__host hosts[REDLOCK__MAX_SENTINELS];
};

/* Parse "name:port", in which an IPv6 name has no brackets. If the name is empty or unknown, keep
 * the one in *host. Return false, changing nothing, if the text is malformed. */
bool redlock__host_parse(const char *text, size_t len, struct redlock__host *host);

/* Return true if both addresses are spelled the same. */
bool redlock__host_equals(const struct redlock__host *a, const struct redlock__host *b);

/* Return the key's hash tag, the text in its first braces, and set *tag_len. Return NULL if it has
 * none. */
const char *redlock__hash_tag(const char *key, size_t len, size_t *tag_len);

/* Return the hash slot of a key. */
uint32_t redlock__key_slot(const char *key, size_t len);

/* Store in `tag` two bytes that can serve as a hash tag for `slot`. */
void redlock__slot_tag(uint32_t slot, char tag[2]);

/* Parse the text of a MOVED or ASK error: set *slot, and change *host from the server that sent it
 * to the one that it names. Return false if it is malformed. */
bool redlock__parse_redirect(const char *error, uint32_t *slot, struct redlock__host *host);

/* What CLUSTER NODES says about one hash slot. */
struct redlock__cluster_view {
    struct redlock__host primary;
    int64_t epoch;   /* the primary's configuration epoch; a newer claim has a higher one */
    bool serves_all; /* the primary has every slot */
    uint32_t peer_count;
    struct redlock__host peers[REDLOCK__MAX_PEERS]; /* some other working nodes */
};

/* Fill *view from the CLUSTER NODES reply of the server `source`. Return false if no node has
 * `slot`. The peers are valid in either case. */
bool redlock__parse_cluster_nodes(const char *text, const struct redlock__host *source,
                                  uint32_t slot, struct redlock__cluster_view *view);

/* Write the services in a reply to INFO sentinel to `names`, separated by commas. */
void redlock__list_services(const char *info, char *names, size_t size);

#endif
