/*
 * The pool holds all connections of one client.
 *
 * Each node has one main connection, which all locks share. Blocking commands (BLPOP and WAIT)
 * would delay the requests behind them, so they use auxiliary connections that are opened on
 * demand. So do Sentinels and the members of a cluster (router.h). The driver addresses both kinds
 * by index. The index of a main connection is its node index, and the auxiliary connections follow.
 */
#ifndef REDLOCK__POOL_H
#define REDLOCK__POOL_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn.h"
#include "util/list.h"

enum {
    REDLOCK__MAX_AUX_CONNS = 256,  /* per client, including connections that are closing */
    REDLOCK__IDLE_CLIENT_MS = 2000 /* time without use after which a client is idle */
};

struct redlock__aux_conn {
    struct redlock__conn *conn;     /* NULL if the index is free */
    uint32_t node;                  /* index of the node */
    enum redlock__conn_phase phase; /* as last seen by the owner */
    bool to_sentinel;               /* it does not use the node's credentials */
    bool closing;                   /* released by its owner, but not yet freed */
    uint32_t member; /* its index in the cluster's slot map if the router owns it, or 0 */
    struct redlock__link readable_link, unsent_link;
};

enum {
    REDLOCK__MAX_CONNS = REDLOCK_MAX_NODES + REDLOCK__MAX_AUX_CONNS
};

/* A flag in the dirty mask: the driver must check every connection. */
#define REDLOCK__ALL_DIRTY (UINT32_C(1) << REDLOCK_MAX_NODES)

/* tests/scripts/check_owners.sh enforces the owner of the fields. */
struct redlock__pool {
    /* Written by conn/pool.c. */
    uint32_t node_count;
    uint32_t all_nodes;         /* mask with one bit per node */
    int64_t node_timeout_ms;    /* 0 to derive the timeout from the TTL */
    int64_t connect_timeout_ns; /* longest connect timeout of any node */
    int64_t used_ns;            /* when the client was last in use */
    uint32_t readable;          /* mask of the nodes that may have events to pull */
    uint32_t pending;    /* requests on main connections whose final event has not been pulled */
    uint32_t dirty;      /* mask of the nodes with new output, and REDLOCK__ALL_DIRTY */
    uint32_t slow_nodes; /* mask of the single servers with no timely reply since a timeout */
    uint32_t locating;   /* mask of the nodes whose address is being looked up */
    uint32_t paused;     /* mask of the nodes whose replies are paused */
    uint32_t clusters;   /* mask of the nodes whose requests are routed by key */
    uint32_t connected_clusters;           /* those of them that can take requests */
    struct redlock__list readable_members; /* the router's connections that may have events */
    struct redlock__list unsent_aux;       /* auxiliary connections with new output */
    struct redlock__conn *conns[REDLOCK__MAX_CONNS]; /* main connections, then auxiliary or NULL */
    uint32_t conn_count;                             /* highest index in use + 1 */
    struct redlock__conn_summary summary;
    struct redlock__conn_config *configs; /* one per node, copied by auxiliary connections */
    struct redlock__aux_conn aux[REDLOCK__MAX_AUX_CONNS];
    uint32_t closing;      /* auxiliary connections that have not been freed yet */
    uint64_t aux_opened;   /* total so far; varies the jitter seed */
    uint64_t requests;     /* total queued on all connections */
    uint64_t late_replies; /* total received on main connections */
};

/* Create one main connection per config in a zeroed pool. Return false if out of memory. The caller
 * must destroy the pool in either case. The connections point into the pool, so it must not move.
 * The configs are copied, but the strings that they point to are borrowed. With `strict`, each
 * handshake also reads the marker. */
bool redlock__pool_init(struct redlock__pool *pool, const struct redlock__conn_config *configs,
                        uint32_t count, int64_t node_timeout_ms, bool strict);

/* Free all connections of the pool. Their sockets are not closed. */
void redlock__pool_destroy(struct redlock__pool *pool);

/* Return the mask of the nodes that can take requests. Unless a node is a cluster, that means that
 * its main connection is READY. */
uint32_t redlock__pool_ready(const struct redlock__pool *pool);

/* Return the nodes that cannot connect because their database or service does not exist. */
uint32_t redlock__pool_wrong_uris(const struct redlock__pool *pool);

/* Skip the backoff of every main connection that is DOWN and has not tried to connect recently. */
void redlock__pool_reconnect_now(struct redlock__pool *pool, int64_t now_ns);

/* Call redlock__conn_start_afresh() on every connection. This is for the end of an idle period,
 * when the client's failures may be out of date, and so happens at most every
 * REDLOCK__IDLE_CLIENT_MS.
 */
void redlock__pool_start_afresh(struct redlock__pool *pool, int64_t now_ns);

/* Encode tag->command with `args` and queue it on the main connections of `nodes`. Return the nodes
 * that took it. A node does not if it is not READY, memory runs out or its queue is full. */
uint32_t redlock__pool_request(struct redlock__pool *pool, uint32_t nodes,
                               const struct redlock__tag *tag, const struct redlock__args *args,
                               int64_t deadline_ns, int64_t now_ns);

/* Queue an encoded request on connection `i`, like redlock__conn_request(). */
bool redlock__pool_send(struct redlock__pool *pool, uint32_t i, const struct redlock__tag *tag,
                        const struct redlock__bytes *bytes, int64_t deadline_ns, int64_t now_ns);

/* Queue ASKING on connection `i`, which admits the next request to a hash slot that is migrating.
 */
bool redlock__pool_send_asking(struct redlock__pool *pool, uint32_t i, int64_t now_ns);

/* Return a borrowed, non-empty text that explains why a connection took no request. */
const char *redlock__pool_down_reason(const struct redlock__conn *conn);

/* The same for a node. A cluster takes no request before it has been asked for its slot map. */
const char *redlock__pool_node_reason(const struct redlock__pool *pool, uint32_t node);

/* Return the node timeout: `configured_ms`, or if that is 0 the default for this TTL. */
int64_t redlock__node_timeout_ms(int64_t configured_ms, int64_t ttl_ms);

/* Return the reply deadline for a request that is sent at `now_ns` for a lock with this TTL. The
 * timeout is the configured one, or by default TTL / 20 clamped to 20..500 ms. */
int64_t redlock__pool_node_deadline(const struct redlock__pool *pool, int64_t ttl_ms,
                                    int64_t now_ns);

/* Note that connection `i` may have events. Auxiliary connections other than the router's are
 * ignored, because their owners poll them. */
void redlock__pool_mark_readable(struct redlock__pool *pool, uint32_t i);

/* Return the first node that may have events, of which there must be one, and clear its mark. */
uint32_t redlock__pool_take_readable(struct redlock__pool *pool);

/* Return one of the router's connections that may have events, or NULL if there is none. */
struct redlock__aux_conn *redlock__pool_readable_member(const struct redlock__pool *pool);

/* Record that all events of one of the router's connections have been pulled. */
void redlock__pool_mark_drained(struct redlock__pool *pool, struct redlock__aux_conn *aux);

/* Record that `node` is a cluster, and whether it can take requests. */
void redlock__pool_mark_cluster(struct redlock__pool *pool, uint32_t node, bool connected);

/* Return the index of an auxiliary connection with new output and clear its mark, or return
 * REDLOCK__MAX_CONNS if there is none. Such output also marks the connection's node as dirty. */
uint32_t redlock__pool_take_unsent(struct redlock__pool *pool);

/* Return the index of an auxiliary connection. */
uint32_t redlock__pool_aux_index(const struct redlock__pool *pool,
                                 const struct redlock__aux_conn *aux);

/* Make the driver check every connection for output, and for connect or close requests. */
void redlock__pool_mark_dirty(struct redlock__pool *pool);

/* Return and clear the dirty mask. */
uint32_t redlock__pool_take_dirty(struct redlock__pool *pool);

/* Record whether the address of `node` is being looked up. */
void redlock__pool_mark_locating(struct redlock__pool *pool, uint32_t node, bool locating);

/* Call redlock__conn_pause_replies() on the present and future connections to the server of `node`.
 */
void redlock__pool_pause_replies(struct redlock__pool *pool, uint32_t node, bool paused);

/* Record that the client is in use: it runs a call, holds or awaits a lock, or has a key to delete.
 */
void redlock__pool_mark_used(struct redlock__pool *pool, int64_t now_ns);

/* Return true if the client has not been in use lately. It must then leave healthy servers alone.
 */
bool redlock__pool_is_idle(const struct redlock__pool *pool, int64_t now_ns);

/* Record that the main connection of `node` has changed its phase. A new connection is not slow. */
void redlock__pool_handle_phase_change(struct redlock__pool *pool, uint32_t node);

/* Return true if any auxiliary connection is open or closing. */
bool redlock__pool_has_aux(const struct redlock__pool *pool);

/* Call redlock__conn_handle_deadline() on each connection that is due. Return true if any was. */
bool redlock__pool_handle_deadline(struct redlock__pool *pool, int64_t now_ns);

/* Call redlock__conn_pull() on node `i`'s main connection, and update the counters. */
bool redlock__pool_pull(struct redlock__pool *pool, uint32_t i, int64_t now_ns,
                        struct redlock__conn_event *event);

/* Call redlock__conn_set_credentials() on every connection to node `i`, and reconnect if it is
 * DOWN. Its Sentinels get the current credentials of their config instead. */
void redlock__pool_set_credentials(struct redlock__pool *pool, uint32_t i, const char *user,
                                   const char *password, int64_t now_ns);

/* Free the closing auxiliary connections whose sockets the driver has closed. */
void redlock__pool_reap_aux(struct redlock__pool *pool, int64_t now_ns);

/* Start an auxiliary connection to `node`, for blocking commands. If `votes` is true, its handshake
 * reads the server info. `extra_timeout_ns` lengthens the response timeout, to allow for blocking.
 * Release the result with redlock__pool_close_aux(). Return NULL if REDLOCK__MAX_AUX_CONNS are
 * in use or memory runs out. */
struct redlock__aux_conn *redlock__pool_open_aux(struct redlock__pool *pool, uint32_t node,
                                                 bool votes, int64_t extra_timeout_ns);

/* Like redlock__pool_open_aux(), but connect to `host`, which is one of the node's Sentinels.
 */
struct redlock__aux_conn *redlock__pool_open_sentinel(struct redlock__pool *pool, uint32_t node,
                                                      const struct redlock__host *host,
                                                      int64_t now_ns);

/* Like redlock__pool_open_aux(), but connect to a cluster's `member` at `host`, for the router.
 */
struct redlock__aux_conn *redlock__pool_open_member(struct redlock__pool *pool, uint32_t node,
                                                    uint32_t member,
                                                    const struct redlock__host *host,
                                                    int64_t now_ns);

/* Make the auxiliary connections that use the address of the node's main connection reconnect. */
void redlock__pool_reconnect_aux(struct redlock__pool *pool, uint32_t node, int64_t now_ns);

/* Start closing an auxiliary connection and abandon its requests. `aux` must not be used again. */
void redlock__pool_close_aux(struct redlock__pool *pool, struct redlock__aux_conn *aux,
                             int64_t now_ns);

/* Encode a request, and call redlock__conn_request() on an auxiliary connection. */
bool redlock__pool_request_aux(struct redlock__pool *pool, struct redlock__aux_conn *aux,
                               const struct redlock__tag *tag, const struct redlock__args *args,
                               int64_t deadline_ns, int64_t now_ns);

#endif
