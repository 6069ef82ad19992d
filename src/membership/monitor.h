/*
 * Monitors the nodes and decides which of them can vote.
 *
 * The monitor sends the requests that read server info and applies the rules in member.h to the
 * replies. It updates the leases when a node loses data or its clock runs ahead, and it restores
 * lost membership records and fencing epochs. Sets of nodes are bit masks.
 */
#ifndef REDLOCK__MONITOR_H
#define REDLOCK__MONITOR_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "lock/lease_table.h"
#include "membership/member.h"
#include "util/alarm.h"
#include "util/log.h"

struct redlock__monitor {
    /* Owned by the engine. */
    struct redlock__log *log;
    struct redlock__alarm *alarm;
    struct redlock__conn_set *conns;
    struct redlock__lease_table *leases;

    struct redlock__membership membership;
    struct redlock__member *members;          /* one for each node */
    struct redlock__eligibility *eligibility; /* one for each node, as of the last update */
    uint32_t eligible;                        /* nodes that can vote when connected */
    uint32_t node_ppm[REDLOCK_MAX_NODES];     /* drift allowance of each node */
    uint32_t replacements;                    /* joining nodes, whose fencing state may be old */
    bool recovering_fencing;                  /* a voter is waiting for its fencing state */
    bool misconfigured;                       /* a connected node does not belong in the list */

    /* Pending requests. */
    uint32_t pending_requests[REDLOCK_MAX_NODES]; /* number of monitoring requests on each node */
    uint32_t times_pending;                       /* nodes with a pending TIME */
    uint32_t records_pending;                     /* nodes with a pending record write */
    uint32_t epochs_pending;                      /* nodes with a pending epoch write */
    uint32_t rechecks_pending;                    /* nodes whose stored state is being read again */

    /* Timing. */
    int64_t next_record_write_ns[REDLOCK_MAX_NODES]; /* earliest time to restore each record */
    int64_t next_epoch_write_ns[REDLOCK_MAX_NODES];  /* earliest time to restore each epoch */
    int64_t sampled_ns[REDLOCK_MAX_NODES];           /* time of each node's last sample */
    int64_t next_sample_ns; /* time of the next periodic sample, or NEVER */
    int64_t next_update_ns; /* when a quarantine may next end, or NEVER */

    /* Warnings that have been logged. */
    uint32_t eviction_warned; /* nodes that may evict locks */
    bool max_ttl_warned;      /* the max_ttl_ms option is missing */
    bool long_ttl_warned;     /* another client's lock exceeds the maximum TTL */
};

/* Allocate the per-node state, copy `settings` and derive the initial quorum and TTL limits. The
 * monitor must be zeroed except for its log, alarm, conns and leases. Return false if memory runs
 * out. Call redlock__monitor_destroy() in either case. */
bool redlock__monitor_init(struct redlock__monitor *monitor,
                           const struct redlock__membership *settings);

/* Free the memory that the monitor owns, but not the monitor itself. */
void redlock__monitor_destroy(struct redlock__monitor *monitor);

/* Queue a write of the node's membership record. It takes effect only if the stored record is
 * unchanged and the key that holds the node's quarantine start equals `first_seen` ("" skips that
 * check). With `reset_fencing`, it also deletes the node's fencing state. Return false if the
 * request was not queued. */
bool redlock__monitor_write_record(struct redlock__monitor *monitor, uint32_t node,
                                   const struct redlock__record *record, const char *first_seen,
                                   bool reset_fencing, int64_t now_ns);

/* Return true if the node's fencing state is intact, so it can grant fenced locks. */
bool redlock__monitor_has_fencing_state(const struct redlock__monitor *monitor, uint32_t node);

/* Return why the node cannot issue fencing tokens, as a static string or in `text`. */
const char *redlock__monitor_explain_fencing_error(const struct redlock__monitor *monitor,
                                                   uint32_t node, char text[REDLOCK_TEXT_LEN]);

/* Queue reads of the node's membership record, its first-seen key if it lacks a record, and then
 * its fencing state. Return false if neither the record nor the state will be read. */
bool redlock__monitor_read_state(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns);

/* Queue reads of the node's membership record and fencing state because they may have changed,
 * unless such a recheck is already pending. */
void redlock__monitor_recheck_state(struct redlock__monitor *monitor, uint32_t node,
                                    int64_t now_ns);

/* Queue a TIME request to the node and mark it as pending. Do nothing if it cannot be queued. */
void redlock__monitor_read_clock(struct redlock__monitor *monitor, uint32_t node, int64_t now_ns);

/* Queue a write of the node's fencing epoch, the number above which it issues tokens, and mark it
 * as pending. It takes effect only if the stored epoch and membership record still match the cached
 * ones. Return false if the request was not queued. */
bool redlock__monitor_write_epoch(struct redlock__monitor *monitor, uint32_t node,
                                  const struct redlock__epoch *epoch, int64_t now_ns);

/* Recompute the quorum, the TTL limits and which nodes can vote, and act on the result: log
 * changes, withdraw votes from leases, wake waiting acquires, restore membership records and
 * fencing state, and schedule polling. Call this after any change to a node. */
void redlock__monitor_update(struct redlock__monitor *monitor, int64_t now_ns);

/* Process the server info of a node that has just completed its handshake. If the node may have
 * lost data, withdraw its vote from every lease. Also reset its request tracking, check its clock,
 * recompute which nodes can vote and start timing any quarantine. */
void redlock__monitor_handle_handshake(struct redlock__monitor *monitor, uint32_t node,
                                       int64_t now_ns);

/* Process the outcome of a monitoring request. A reply updates which nodes can vote, and may queue
 * further reads or repairs and wake waiting acquires. It may shorten or end leases if it reveals
 * data loss, misconfiguration or a fast clock. A timeout or disconnect only updates the tracking of
 * pending requests. */
void redlock__monitor_handle_event(struct redlock__monitor *monitor, uint32_t node,
                                   const struct redlock__conn_event *event, int64_t now_ns);

/* If any connected node was last sampled at least a second ago, queue reads of the clock,
 * membership record and server info on each connected node that is overdue or has no query
 * pending. Call this before queuing a request that votes: replies arrive in order, so a node that
 * was flushed or retired loses its vote before its reply is read. */
void redlock__monitor_sample_if_overdue(struct redlock__monitor *monitor, int64_t now_ns);

/* Schedule a poll of the nodes' clocks and server info in one second, unless one is scheduled.
 * Polling continues once a second while a lease is held, a voter awaits its fencing state, or a
 * connected node is unreadable, misconfigured, no longer durable or being observed after a possible
 * data loss. */
void redlock__monitor_schedule_sample(struct redlock__monitor *monitor, int64_t now_ns);

/* Recompute which nodes can vote if a quarantine may have ended, and queue the periodic server info
 * queries if they are due and still needed. Schedule the next call. */
void redlock__monitor_handle_deadline(struct redlock__monitor *monitor, int64_t now_ns);

/* Fill the public *membership with the quorum, TTL limits and quarantine length in effect. */
void redlock__monitor_describe_membership(const struct redlock__monitor *monitor,
                                          redlock_membership *membership);

/* Overwrite *health with the node's eligibility, cached server info and clock measurements. The
 * other fields are zeroed. */
void redlock__monitor_describe_node(const struct redlock__monitor *monitor, uint32_t node,
                                    redlock_node_health *health, int64_t now_ns);

/* Return the mask of nodes that are connected and can vote for new locks. */
uint32_t redlock__monitor_voters(const struct redlock__monitor *monitor);

/* Return the mask of nodes whose membership record says that they are retired. */
uint32_t redlock__monitor_retired_nodes(const struct redlock__monitor *monitor);

/* Return true if the node is retired, or if strict mode cannot read its membership record. A
 * retired node keeps its keys, but they do not exclude clients that list its replacement. */
bool redlock__monitor_may_be_retired(const struct redlock__monitor *monitor, uint32_t node);

/* Skip the reconnect backoff of all nodes if fewer than a quorum of `nodes` are connected. */
void redlock__monitor_reconnect_for_quorum(struct redlock__monitor *monitor, uint32_t nodes,
                                           int64_t now_ns);

/* Return the mask of nodes that are connecting, due to reconnect, in their handshake, or waiting
 * for the first read of their stored quarantine start time. */
uint32_t redlock__monitor_pending_handshakes(const struct redlock__monitor *monitor,
                                             int64_t now_ns);

/* Log a warning once if a maximum TTL is set and the PTTL `reply` shows that another client's lock
 * exceeds it. That lock could outlast a restarted node's quarantine. */
void redlock__monitor_check_other_owner_ttl(struct redlock__monitor *monitor, uint32_t node,
                                            const struct redlock__reply *reply);

/* Return true if fenced locks may be possible: a connected node has been set up for fencing and a
 * maximum TTL is set, or none has but fewer than a quorum are connected. */
bool redlock__monitor_supports_fencing(const struct redlock__monitor *monitor);

/* Return the mask of connected nodes that can vote for a new lock. With `fence`, they must also be
 * able to issue fencing tokens. */
uint32_t redlock__monitor_acquire_voters(const struct redlock__monitor *monitor, bool fence);

/* Return the mask of nodes that started less than ttl_ms ago. Return 0 if a maximum TTL is set
 * (strict mode), because restarted nodes are then quarantined instead. */
uint32_t redlock__monitor_young_nodes(const struct redlock__monitor *monitor, int64_t ttl_ms,
                                      int64_t now_ns);

/* Return the connected nodes that have restarted since an imported lock was exported, except for
 * durable nodes. A snapshot may have restored the key there after the lock was released. */
uint32_t redlock__monitor_restarted_nodes(const struct redlock__monitor *monitor,
                                          const struct redlock__lease *lease);

/* Return true if reading the node's server version failed, but may succeed in a later sample. */
bool redlock__monitor_awaits_version(const struct redlock__monitor *monitor, uint32_t node);

#endif
