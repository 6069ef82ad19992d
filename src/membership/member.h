/*
 * The state of one node, and the rules that decide whether it can vote. This module does no I/O.
 * A run is the lifetime of one server process, identified by the run_id field of INFO.
 *
 * In standard mode, every node votes unless it is a replica, a duplicate, retired, a Sentinel or
 * in cluster mode, or has an incompatible membership record. A maximum TTL selects strict mode,
 * which also requires evidence that the node has not lost a lock that may still be held:
 *   record     the membership record names this run of the server, so it has not restarted
 *   durable    the record and the settings say that it kept its data, and no replica was seen
 *   observed   by this client, or according to a key on the node, for a whole quarantine
 * The quarantine starts again if the evidence disappears, for example after FLUSHALL.
 *
 * Eligibility is computed from the evidence and the time. The monitor caches the result.
 */
#ifndef REDLOCK__MEMBER_H
#define REDLOCK__MEMBER_H

#include <stdbool.h>
#include <stdint.h>

#include "membership/drift.h"
#include "proto/record.h"
#include "proto/server_info.h"
#include "redlock.h"

/* The settings that apply to all nodes. */
struct redlock__membership {
    /* The client's options. */
    uint32_t node_count;
    uint32_t drift_ppm;
    uint32_t configured_quorum;    /* 0 to use the recorded quorum, or else a majority */
    int64_t configured_max_ttl_ms; /* 0 if the client states no maximum TTL */
    bool allow_eviction;

    /* Derived from the nodes by redlock__membership_update(). */
    bool initialized;              /* some node has or had a membership record */
    struct redlock__record record; /* the record that most nodes agree with */
    bool fencing_initialized;      /* some node has or had a fencing epoch */
    uint32_t quorum;               /* the quorum in effect */

    bool strict;             /* the client or a membership record states a maximum TTL */
    int64_t max_ttl_ms;      /* the smallest stated maximum, or REDLOCK_MAX_TTL_MS; limits TTLs */
    int64_t longest_ttl_ms;  /* the largest stated maximum, or 0; bounds other clients' TTLs */
    int64_t recorded_ttl_ms; /* the largest maximum in a membership record, or 0 */
    int64_t quarantine_ns;   /* length of a quarantine; 0 in standard mode */
};

/* Whether a node can vote at a given time, and why. */
struct redlock__eligibility {
    redlock_eligibility kind;
    bool can_vote;
    int64_t can_vote_at_ns;      /* REDLOCK__NEVER if waiting will not help */
    char text[REDLOCK_TEXT_LEN]; /* the reason, for the user */
};

/* Everything that the client knows about one node. It outlives the node's connections. */
struct redlock__member {
    uint32_t number; /* position in the node list, from 1 */
    char address[REDLOCK_ADDRESS_LEN];
    struct redlock__server_info info; /* the latest server info */
    bool handshake_done;              /* at least one handshake has completed */
    bool was_primary;                 /* the node has been seen in the primary role */
    int64_t voter_since_ns;           /* when it last gained its vote, or NEVER if it has none */

    /* Membership. */
    bool has_record;                            /* the node has a valid membership record */
    struct redlock__record record;              /* valid if has_record is set */
    const struct redlock__member *duplicate_of; /* an earlier node with the same run ID, or NULL */
    char mismatch[REDLOCK_TEXT_LEN];            /* why the record is incompatible, or "" */

    /* The last successful reads, which reveal a change even if a failed read came in between. */
    char last_record[REDLOCK__RECORD_LEN]; /* text of the membership record, or "" */
    int64_t last_offset;                   /* second_repl_offset; valid if has_offset is set */
    bool has_offset;

    /* Quarantine. The first-seen key tells all clients when this run was first observed. */
    int64_t observed_since_ns;                /* start of the period without a restart or flush */
    int64_t confirmed_ns;                     /* when that period was last confirmed to continue */
    int64_t first_seen_ns;                    /* the first-seen key as a local time, or NEVER */
    char first_seen[REDLOCK__FIRST_SEEN_LEN]; /* the value of that key, or "" if unknown */
    bool first_seen_pending;                  /* the first read of that key is pending */

    /* Durability. */
    bool replicas_seen;     /* it had replicas or was one, in this run or an earlier one */
    bool started_durable;   /* the settings say that this run kept the previous run's data */
    bool quarantine_waived; /* the membership record confirms started_durable */
    bool waiver_pending;    /* failed reads kept the handshake from setting quarantine_waived */

    /* Fencing. */
    bool has_epoch;              /* the node has a valid epoch record */
    struct redlock__epoch epoch; /* valid if has_epoch is set */
    bool fencing_may_be_old;     /* it may have been retired when that state was read */
    int64_t fencing_lost_ns;     /* when its fencing state was found lost, or INT64_MIN */

    /* Clock. */
    struct redlock__drift clock;
    int64_t clock_jump_ns;        /* when a forward jump was detected, or NEVER */
    int64_t clock_jump_server_us; /* the node's own time after that jump, or 0 */
};

/* Initialize a node that has not connected yet. `number` starts at 1. The address is copied. */
void redlock__member_init(struct redlock__member *member, uint32_t number, const char *address);

/* Store the server info from a completed handshake, and record any loss of fencing state. Return
 * true if the node may have lost locks since the previous connection, through a restart, a flush or
 * a period as a replica. Any of these, or a first connection, restarts its quarantine timer. A
 * restarted node that syncs every write and kept its membership record is exempt from quarantine
 * and returns false. A restart of a non-durable node also discards its clock measurements. */
bool redlock__member_handle_handshake(struct redlock__member *member,
                                      const struct redlock__server_info *info, int64_t now_ns);

/* Return true if another handshake could waive the node's quarantine, because the reads that failed
 * in the previous one succeed now. */
bool redlock__member_needs_handshake(const struct redlock__member *member);

/* Store the server info after a reply to the monitoring command `command`, and record when fencing
 * state is lost. Return true if the node may have lost locks, which also restarts its quarantine
 * timer. Treat an INFO server reply as a new handshake. Ignore any other reply if its run ID
 * differs from the cached one. */
bool redlock__member_handle_reply(struct redlock__member *member, enum redlock__command command,
                                  const struct redlock__server_info *info, int64_t now_ns);

/* Record that the node's clock jumped forward. If a maximum TTL is set (strict mode), the node
 * cannot vote for one quarantine period from now_ns. */
void redlock__member_record_clock_jump(struct redlock__member *member, int64_t now_ns);

/* Forget the node's forward clock jump, so that it no longer prevents the node from voting. */
void redlock__member_clear_clock_jump(struct redlock__member *member);

/* Return true if a restart would lose no locks: the node syncs every write to disk, has never been
 * seen to use replication, and its membership record, if any, also says durable. */
bool redlock__member_is_durable(const struct redlock__member *member);

/* Return true if the node is trusted to have kept its locks across its last restart: it synced
 * every write to disk when this server process was first seen, and no later data loss was detected.
 * If a maximum TTL is set, it must also have kept its membership record. */
bool redlock__member_kept_data(const struct redlock__member *member,
                               const struct redlock__membership *membership);

/* Return true if the node's uptime is known and shorter than ttl_ms. */
bool redlock__member_is_young(const struct redlock__member *member, int64_t ttl_ms, int64_t now_ns);

/* Return true if the node votes on the basis of a membership record that says it syncs every write
 * to disk, but appendonly is now off. A restart could then restore old data together with a record
 * that vouches for it, so the node must stop voting. */
bool redlock__member_lost_durability(const struct redlock__member *member);

/* Return true if the node's membership record says that an administrator has retired it. */
bool redlock__member_is_retired(const struct redlock__member *member);

/* Return true if the node has a membership record, is not retired, and has neither restarted nor
 * been a replica since the record was written. Return false if its replication info is unknown. */
bool redlock__member_has_current_record(const struct redlock__member *member);

/* Return whether the node can vote at now_ns, with the reason and the end of any wait. Check its
 * cached role and configuration and, if a maximum TTL is set, clock jumps and possible data loss.
 * Whether it is still connected is not checked. */
struct redlock__eligibility
redlock__member_eligibility(const struct redlock__member *member,
                            const struct redlock__membership *membership, int64_t now_ns);

/* Return true if the node must be polled to time its quarantine, because it is otherwise usable but
 * nothing proves that it kept its locks. Always false if no maximum TTL is set (standard mode). On
 * initialized nodes, this stays true after the quarantine until the membership record has been
 * rewritten. */
bool redlock__member_needs_observation(const struct redlock__member *member,
                                       const struct redlock__membership *membership,
                                       int64_t now_ns);

/* Return true, and fill *record, if the membership record of a voting node should be rewritten
 * because it is missing, is out of date or wrongly says durable. Return false if the nodes were
 * never initialized or this node denies the write. */
bool redlock__member_needs_record(const struct redlock__member *member,
                                  const struct redlock__membership *membership, int64_t now_ns,
                                  struct redlock__record *record);

/* Return true if the node's fencing state was stored under its current run ID, so it is intact and
 * the node can issue fencing tokens. */
bool redlock__member_has_fencing_state(const struct redlock__member *member);

/* Return true if `source` has fencing state, but has answered no read of it that is recent enough
 * to restore the voter `recovering`. An error reply counts as an answer. */
bool redlock__member_is_unread_source(const struct redlock__member *source,
                                      const struct redlock__member *recovering);

/* Return true if the voter members[node] lacks fencing state that can be restored now, and fill
 * *epoch with the number above which it will issue tokens. A durable node keeps its number. Any
 * other node gets the highest token known to enough other nodes. `ready` is the mask of
 * connected nodes. Restoring requires a current membership record, write permission, and a stored
 * epoch that is absent or parsable. *epoch may change even if false is returned. */
bool redlock__member_needs_epoch(const struct redlock__member *members, uint32_t node,
                                 const struct redlock__membership *membership, uint32_t ready,
                                 struct redlock__epoch *epoch);

/* Derive the mode (strict if a maximum TTL is set, otherwise standard), quorum and TTL limits from
 * the options and the nodes' membership records, and flag duplicate and mismatched nodes in
 * `members`. `ready` is the mask of connected nodes. The cached record, `initialized` and
 * `fencing_initialized` persist even if every node later loses its data. */
void redlock__membership_update(struct redlock__membership *membership,
                                struct redlock__member *members, uint32_t ready);

/* Return how long to keep trying to remove a key whose lifetime this client does not know: the
 * largest maximum TTL, or one minute if none is set. */
int64_t redlock__membership_cleanup_ms(const struct redlock__membership *membership);

/* Return how many other nodes are needed to restore a node's fencing state. Every quorum includes
 * at least one of them. */
uint32_t redlock__membership_recovery_sources(const struct redlock__membership *membership);

/* Return true if the local clock must have stalled: every measured node in the mask `ready`, and at
 * least a quorum, appeared to jump forward by the same amount within the last `recent_ns`. */
bool redlock__membership_local_clock_stalled(const struct redlock__membership *membership,
                                             const struct redlock__member *members, uint32_t ready,
                                             int64_t recent_ns, int64_t now_ns);

#endif
