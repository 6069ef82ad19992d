/*
 * A node's address and credentials, parsed from a URI. This module does no I/O.
 */
#ifndef REDLOCK__URI_H
#define REDLOCK__URI_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/topology.h"
#include "redlock_monitor.h"

enum {
    REDLOCK__DEFAULT_PORT = 6379,
    REDLOCK__DEFAULT_SENTINEL_PORT = 26379,
    REDLOCK__MAX_FURTHER_SEEDS = 15,
    REDLOCK__MAX_IPV6_LEN = 45,
    REDLOCK__MAX_PATH_LEN = 103, /* fits sun_path on every platform */
};

struct redlock__endpoint {
    /* Canonical address without credentials: host:port, [v6]:port or the socket path, followed by
     * any Sentinel service, and by the database unless it is 0. */
    char address[REDLOCK_ADDRESS_LEN];
    char host[REDLOCK__MAX_HOST_LEN + 1]; /* lower case; without brackets; or the path */
    bool unix_socket;                     /* host is the path of a unix socket */
    bool numeric;                         /* host is an IPv4 or IPv6 address */
    bool tls;                             /* rediss:// */
    bool proxy;                           /* the URI ends with ?proxy=1 */
    bool uri_has_password;                /* otherwise `password` comes from the options */
    uint16_t port;
    uint32_t database;
    char *user;                           /* NULL: none */
    char *password;                       /* NULL: no AUTH */
    struct redlock__sentinels *sentinels; /* NULL unless `host` is a Sentinel */
    struct redlock__host *seeds;          /* further members of a cluster, from ?addr= */
    uint32_t seed_count;
};

/* Parse a node URI. Return 0, after which the caller must clear
 * *endpoint, or else ERR_ARGUMENT, ERR_UNSUPPORTED or ERR_MEMORY with a static message in
 * *reason. */
int redlock__endpoint_parse(const char *uri, struct redlock__endpoint *endpoint,
                            const char **reason);
/* Return true if both URIs list the same server, or the same Sentinel and service. The database is
 * ignored, because a server has only one vote. */
bool redlock__endpoints_overlap(const struct redlock__endpoint *a,
                                const struct redlock__endpoint *b);
/* Write the address that the endpoint would have if its URI listed the Sentinels or cluster members
 * in sorted order, so that their order does not change a node's identity. */
void redlock__endpoint_sorted_address(const struct redlock__endpoint *endpoint,
                                      char address[REDLOCK_ADDRESS_LEN]);
/* Return true if `uri`, which need not be valid, has a parameter such as sentinel_password. */
bool redlock__has_password_parameter(const char *uri);
/* Point *name into `uri` at its first unknown query parameter, and return the length of that name.
 * Return 0 if there is none, or if a password precedes it, so that it could be a part of one. */
size_t redlock__find_unknown_parameter(const char *uri, const char **name);
/* Wipe the endpoint's password, and free everything that it owns. */
void redlock__endpoint_clear(struct redlock__endpoint *endpoint);

#endif
