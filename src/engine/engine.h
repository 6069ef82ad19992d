/*
 * Nodes, leases, grants, timers and counters: the machine that both io.c and the
 * simulator drive.
 *
 * Data flow of one acquire. redlock__engine_acquire() makes a lease; when it is its
 * turn and enough connections are settled, an attempt begins: a new token, one SET
 * encoded once and queued on every ready node. The driver sends what
 * redlock__conn_output() holds and hands back what it received with
 * redlock__engine_receive(); the engine pulls the node's answers, gives each to its
 * grant and lease, and then serves what the lease wants next. The result is pulled as an
 * event.
 *
 * Time and entropy are arguments. Calls that take `now_ns` look at every lease's deadline up to
 * it before anything else, so a long pause is seen before any answer that was waiting behind it.
 * The engine calls nobody.
 */
#ifndef REDLOCK__ENGINE_H
#define REDLOCK__ENGINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "conn/conn.h"
#include "conn/conn_set.h"
#include "engine/inspector.h"
#include "lock/lease.h"
#include "lock/token.h"
#include "membership/provision.h"
#include "redlock.h"
#include "util/log.h"

struct redlock__engine_config {
    uint32_t n;
    const struct redlock__conn_config *nodes; /* n; strings must outlive the engine */
    uint32_t quorum;                          /* 0: as marked, or a majority */
    uint32_t drift_ppm;
    int64_t max_ttl_ms; /* nonzero turns strict mode on */
    bool allow_eviction;
    int64_t node_timeout_ms; /* 0: by ttl */
    uint32_t replicas;       /* of the one primary that must acknowledge; 0: none */
    int64_t replica_timeout_ms;
    uint32_t muted_log_levels; /* bit i discards lines of level i */
    uint32_t max_locks;        /* 0: REDLOCK_MAX_LOCKS */
    /* Fills buf; never fails (the driver has checked its source). */
    void (*entropy)(void *context, void *buf, size_t len);
    void *entropy_context;
};

struct redlock__engine;

/* NULL: out of memory. */
struct redlock__engine *redlock__engine_new(const struct redlock__engine_config *config,
                                            int64_t now_ns);
void redlock__engine_free(struct redlock__engine *engine);

/* ---- for the driver ---- */

/* Return the nodes whose latest request timed out. The driver writes to them last. */
uint32_t redlock__engine_slow_nodes(const struct redlock__engine *engine);
/* Return the number of acquire and release rounds that have no verdict yet. */
uint32_t redlock__engine_open_rounds(const struct redlock__engine *engine);
/* Return the number of connection slots in use, including auxiliary connections. */
uint32_t redlock__engine_links(const struct redlock__engine *engine);
/* Which primary's endpoint a link is to. */
uint32_t redlock__engine_primary(const struct redlock__engine *engine, uint32_t i);

/* Of a link; NULL where a side link isn't in use.
 * For tasks and output (node.h, "for the driver"); anything that brings news goes through
 * the four calls below instead of the node's own. */
struct redlock__conn *redlock__engine_node(const struct redlock__engine *engine, uint32_t i);

/* Replace the credentials of every connection to node `i`. The strings are borrowed. */
void redlock__engine_set_credentials(struct redlock__engine *engine, uint32_t i, const char *user,
                                     const char *password, int64_t now_ns);

void redlock__engine_connected(struct redlock__engine *engine, uint32_t i, int64_t now_ns);
void redlock__engine_node_failed(struct redlock__engine *engine, uint32_t i, const char *text,
                                 int64_t now_ns);
/* Buffer bytes received on connection i. After reading all connections, read the clock again and
 * call redlock__engine_handle_deadline(), which expires leases before it processes replies. */
void redlock__engine_receive(struct redlock__engine *engine, uint32_t i, const char *data,
                             size_t len, int64_t now_ns);
void redlock__engine_handle_deadline(struct redlock__engine *engine, int64_t now_ns);
/* No later than the next, but maybe earlier: that of a request that has been answered since. */
int64_t redlock__engine_next_deadline(const struct redlock__engine *engine);
/* What gives the driver something to do for nodes, since it was last asked: a mask of primaries for
 * which there are requests to send, and STIRRED if any node may have got other output, or a task.
 */
uint32_t redlock__engine_stirred(struct redlock__engine *engine);
/* Some answer is owed. */
bool redlock__engine_owed(const struct redlock__engine *engine);
/* Requests to READY nodes are on their way, or removals wait for a connection that is being made:
 * worth waiting for before the connections are closed. */
bool redlock__engine_flushing(const struct redlock__engine *engine);

/* ---- for the facade ---- */

/* Start an acquire. The caller has validated the key and the TTL (options.h). Returns 0,
 * REDLOCK_ERR_LIMIT or REDLOCK_ERR_MEMORY. The outcome appears in lease->result. */
int redlock__engine_acquire(struct redlock__engine *engine, const void *key, size_t key_len,
                            const struct redlock__lease_config *config, int64_t now_ns,
                            struct redlock__lease **lease);
int redlock__engine_adopt(struct redlock__engine *engine, const void *key, size_t key_len,
                          const struct redlock__token *token,
                          const struct redlock__lease_config *config, int64_t now_ns,
                          struct redlock__lease **lease);
/* ttl_ms 0: the last one. STATE if an operation runs. */
int redlock__engine_extend(struct redlock__engine *engine, struct redlock__lease *lease,
                           int64_t ttl_ms, int64_t now_ns);
int redlock__engine_release(struct redlock__engine *engine, struct redlock__lease *lease,
                            int64_t now_ns);
/* Ends the running operation with reason (CANCELLED); its keys are removed where it was
 * an acquire or a release. */
void redlock__engine_stop(struct redlock__engine *engine, struct redlock__lease *lease, int reason,
                          int64_t now_ns);
/* Stop renewal. Returns true if the lease can be exported without waiting for replies. */
bool redlock__engine_detach(struct redlock__engine *engine, struct redlock__lease *lease,
                            int64_t now_ns);
/* Return true while a detach must wait: for a renewal, for grants that would still count, or for
 * a native extend that the importer must not overtake. */
bool redlock__engine_handing_on(const struct redlock__lease *lease);
/* Describe the lease for another process, and record that the lock is now shared. */
void redlock__engine_export(const struct redlock__engine *engine,
                            const struct redlock__lease *lease, struct redlock__token *token);
/* The handle is going away. leave_keys: after detach, or at client_free; else
 * whatever is left is removed. */
void redlock__engine_forget(struct redlock__engine *engine, struct redlock__lease *lease,
                            bool leave_keys, int64_t now_ns);

/* Return lease i, in no particular order, or NULL after the last one. */
struct redlock__lease *redlock__engine_lease(const struct redlock__engine *engine, uint32_t i);

/* The next event of any lease; NONE when there are no more. */
redlock_event redlock__engine_pull_event(struct redlock__engine *engine,
                                         struct redlock__lease **lease);
/* The next log line; false: none. */
bool redlock__engine_pull_log(struct redlock__engine *engine, int *level,
                              char line[REDLOCK__LOG_LEN]);

/* Done when inspection->owed is 0 and it has started. */
int redlock__engine_inspect(struct redlock__engine *engine, const void *key, size_t key_len,
                            int64_t now_ns, struct redlock__inspection **inspection);
void redlock__engine_forget_inspection(struct redlock__engine *engine,
                                       struct redlock__inspection *inspection);
/* Judge a finished inspection of a held or imported lease's key. Marks the nodes that store the
 * lease's value in inspection->nodes. Returns REDLOCK_OK, REDLOCK_LOST or REDLOCK_NO_QUORUM. */
int redlock__engine_verify(const struct redlock__engine *engine, const struct redlock__lease *lease,
                           struct redlock__inspection *inspection);

/* Return REDLOCK_OK if a quorum can vote, REDLOCK_ERR_MISCONFIGURED if an acquire would, or
 * REDLOCK_TIMED_OUT from until_ns on. Otherwise return REDLOCK_PENDING and arm a timer for
 * until_ns. Other timers reset it, so call this again after each turn of the driver. */
int redlock__engine_poll_ready(struct redlock__engine *engine, int64_t until_ns, int64_t now_ns);
/* Return the reason why node i cannot vote, or REDLOCK_VOTE_NONE. The address is left empty. */
redlock_node_result redlock__engine_readiness(const struct redlock__engine *engine, uint32_t i);

/* Done when init->done. NULL: out of memory; one at a time, else STATE in *rc. */
struct redlock__admin_call *redlock__engine_init(struct redlock__engine *engine,
                                                 const struct redlock__admin_config *config,
                                                 int64_t now_ns, int *rc);
void redlock__engine_forget_init(struct redlock__engine *engine, struct redlock__admin_call *init);

void redlock__engine_fleet(const struct redlock__engine *engine, redlock_membership *fleet);

/* Overwrite *health with the state of node i, leaving the connection fields zero. The clock offset
 * is relative to the engine's clock, not to the time of day. */
void redlock__engine_health(const struct redlock__engine *engine, uint32_t i,
                            redlock_node_health *health, int64_t now_ns);
void redlock__engine_stats(const struct redlock__engine *engine, redlock_stats *stats);
uint32_t redlock__engine_quorum(const struct redlock__engine *engine);

#endif
