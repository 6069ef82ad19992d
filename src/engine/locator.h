/*
 * Finds the primary of a node that is behind Sentinels or is a Redis Cluster. Such a node has one
 * main connection and one vote like any other. The locator only chooses that connection's host, and
 * the I/O layer resolves host names.
 *
 * Both cases work alike. Several "directories", the Sentinels or a few members of the cluster, are
 * asked in parallel, and the answer with the highest configuration epoch wins. They are asked again
 * every second, because an isolated primary never says that it was replaced. See "Sentinel client
 * spec" and the Redis Cluster specification (redis.io).
 *
 * A client keeps its locks in one hash slot, that of its prefix or its first key. MOVED changes the
 * main connection's host. ASK repeats one request on a connection to the importing server.
 */
#ifndef REDLOCK__LOCATOR_H
#define REDLOCK__LOCATOR_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "util/alarm.h"

struct redlock__locator {
    struct redlock__alarm *alarm;
    struct redlock__conn_set *conns;

    struct redlock__location *locations[REDLOCK_MAX_NODES]; /* NULL for a standalone server */
    uint32_t located;                                       /* nodes that have a location */
    uint32_t sharded;                                       /* clusters with several shards */
    bool has_slot;
    uint32_t slot;
};

/* Start asking the Sentinels of the nodes that have some. Return false if out of memory. */
bool redlock__locator_init(struct redlock__locator *locator, int64_t now_ns);

/* Free the locator's memory. Its connections belong to the connection set. */
void redlock__locator_destroy(struct redlock__locator *locator);

/* Choose the hash slot of `key` for the client, unless it has one. */
void redlock__locator_bind_slot(struct redlock__locator *locator, const char *key, size_t key_len,
                                int64_t now_ns);

/* The explanation for a misplaced key. */
extern const char redlock__misplaced_text[];

/* Return the nodes that cannot store `key`, because it is not in the client's hash slot. */
uint32_t redlock__locator_misplaced(const struct redlock__locator *locator, const char *key,
                                    size_t key_len);

/* Choose the hash slot of the keys that match a SCAN pattern, if they share one. */
void redlock__locator_bind_pattern(struct redlock__locator *locator, const char *pattern,
                                   size_t len, int64_t now_ns);

/* Return the nodes on which a key that matches the pattern may be outside the client's slot. */
uint32_t redlock__locator_unscannable(const struct redlock__locator *locator, const char *pattern,
                                      size_t len);

/* Fill in the topology fields of a node's health. */
void redlock__locator_describe_node(const struct redlock__locator *locator, uint32_t node,
                                    redlock_node_health *health);

/* If the node's first handshake has revealed a cluster, close its connection and start locating.
 * After a later one, make its BLPOP and WAIT connections follow to the same server. */
void redlock__locator_handle_handshake(struct redlock__locator *locator, uint32_t node,
                                       int64_t now_ns);

/* Follow a redirection in the outcome of a request on the node's main connection. Return true if
 * the request is being repeated, so that the event must be discarded. */
bool redlock__locator_intercept(struct redlock__locator *locator, uint32_t node,
                                struct redlock__conn_event *event, int64_t now_ns);

/* Fill `event` with the outcome of a repeated request for `node`, or return false if there is none.
 */
bool redlock__locator_pull(struct redlock__locator *locator, uint32_t node, int64_t now_ns,
                           struct redlock__conn_event *event);

/* Process the directories' replies, ask them again if that is due, and move main connections. */
void redlock__locator_advance(struct redlock__locator *locator, int64_t now_ns);

/* Return true if a directory's reply is outstanding, or with `requests_only` a repeated request's.
 */
bool redlock__locator_has_pending(const struct redlock__locator *locator, bool requests_only);

#endif
