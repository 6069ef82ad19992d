/*
 * The state of one node, and the rules that decide whether it can vote. This module does no I/O.
 * A run is the lifetime of one server process, identified by the run_id field of INFO.
 *
 * In standard mode, every node votes unless it is a replica, a duplicate or a Sentinel.
 * A maximum TTL selects strict mode, in which a node also needs a marker (proto/marker.h)
 * that is older than the quarantine. Any lock that the node has lost has then expired.
 *
 * Eligibility is computed from the evidence and the time. The monitor caches the result.
 */
#ifndef REDLOCK__NODE_RECORD_H
#define REDLOCK__NODE_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include "eligibility/drift.h"
#include "proto/marker.h"
#include "proto/server_info.h"
#include "redlock_monitor.h"

/* The options that apply to all nodes. */
struct redlock__voting_rules {
    uint32_t node_count, quorum;
    uint32_t drift_ppm;
    bool strict;
    int64_t max_ttl_ms; /* REDLOCK_MAX_TTL_MS in standard mode */
    bool allow_eviction;
    bool read_only;
};

/* Whether a node can vote at a given time, and why. */
struct redlock__eligibility {
    bool denied; /* it cannot vote because an ACL rule denies a command */
    redlock_eligibility kind;
    bool can_vote;
    int64_t can_vote_at_ns;      /* REDLOCK__NEVER if waiting will not help */
    char text[REDLOCK_TEXT_LEN]; /* the reason, for the user */
};

/* What a node's marker proves. */
enum redlock__marker_status {
    REDLOCK__MARKER_UNKNOWN, /* a read failed, or the client is in standard mode */
    REDLOCK__MARKER_LOST,    /* it is missing, or from another incarnation of the data */
    REDLOCK__MARKER_CURRENT
};

/* Everything that the client knows about one node. It outlives the node's connections. */
struct redlock__node_record {
    char address[REDLOCK_ADDRESS_LEN];
    struct redlock__server_info info; /* the latest server info */
    bool handshake_done;              /* at least one handshake has completed */

    /* Identity. */
    bool run_changed; /* the address has led to more than one run */
    const char
        *cluster_id; /* borrowed; NULL unless the node is a cluster, whose run IDs are ignored */
    const struct redlock__node_record *duplicate_of; /* an earlier node with the same ID, or NULL */

    /* Replication and durability. */
    char last_promotion[REDLOCK__PROMOTION_LEN]; /* from the last successful read, or "" */
    bool replicates; /* it has been seen to have replicas, or to be one */
    bool kept_data;  /* in standard mode: this run has every write of the previous one */

    /* The marker. */
    enum redlock__marker_status marker_status;
    bool has_marker; /* `marker` is what the node stores */
    struct redlock__marker marker;
    struct {
        uint64_t id;      /* of the last marker that was not LOST, or 0 after a loss */
        int64_t since_us; /* its time */
        int64_t since_ns; /* the same time on the local clock */
    } intact;

    /* Clock. */
    struct redlock__drift clock;
    int64_t clock_jump_ns; /* when a forward jump was detected, or NEVER */
};

/* Initialize a node that has not connected yet. The address is copied. */
void redlock__node_record_init(struct redlock__node_record *record, const char *address);

/* Store the server info from a completed handshake. Return true if the node may have lost locks
 * since the previous connection, through a restart, a flush or a period as a replica. */
bool redlock__node_record_handle_handshake(struct redlock__node_record *record,
                                           const struct redlock__voting_rules *rules,
                                           const struct redlock__server_info *info);

/* Record that the node is a cluster in standard mode. Of one member's `info`, keep only what is
 * likely to apply to the others. `cluster_id` is borrowed, and may change. */
void redlock__node_record_join_cluster(struct redlock__node_record *record,
                                       const struct redlock__server_info *info,
                                       const char *cluster_id);

/* Store the server info after a reply to the monitoring command `command`. Return true if the node
 * may have lost locks. */
bool redlock__node_record_handle_reply(struct redlock__node_record *record,
                                       const struct redlock__voting_rules *rules,
                                       enum redlock__command command,
                                       const struct redlock__server_info *info);

/* Record that the node's clock jumped forward, which starts a quarantine in strict mode. A stall of
 * the local clock looks like a jump of every node, and has the same effect. */
void redlock__node_record_handle_clock_jump(struct redlock__node_record *record, int64_t now_ns);

/* Return true if the node syncs every write to disk, and has never been seen to use replication. */
bool redlock__node_record_is_durable(const struct redlock__node_record *record);

/* Return true if the node's uptime is known and shorter than ttl_ms. */
bool redlock__node_record_is_young(const struct redlock__node_record *record, int64_t ttl_ms,
                                   int64_t now_ns);

/* Return whether the node can vote at now_ns while it is connected, with the reason. */
struct redlock__eligibility
redlock__node_record_eligibility(const struct redlock__node_record *record,
                                 const struct redlock__voting_rules *rules, int64_t now_ns);

/* Return true, and fill *marker except for its time, if the node's marker must be written. A new
 * marker gets `new_id`. Call this only after a complete sample. */
bool redlock__node_record_plan_marker(const struct redlock__node_record *record,
                                      const struct redlock__voting_rules *rules, uint64_t new_id,
                                      int64_t now_ns, struct redlock__marker *marker);

/* Flag each connected node that has the identity of an earlier connected node as its duplicate, so
 * that one server or cluster gets one vote. `ready` is the mask of connected nodes. */
void redlock__find_duplicate_nodes(const struct redlock__voting_rules *rules,
                                   struct redlock__node_record *records, uint32_t ready);

/* Return how long a node that may have lost locks must not vote in strict mode. */
int64_t redlock__quarantine_ms(const struct redlock__voting_rules *rules);

/* Return how long to keep trying to remove a key whose lifetime this client does not know: the
 * maximum TTL, or one minute in standard mode. */
int64_t redlock__cleanup_ms(const struct redlock__voting_rules *rules);

#endif
