/**
 * @file
 * Monitoring: per-node results, the inspection of a key, node health and statistics.
 *
 * The conventions of redlock.h apply. No function in this header changes a lock.
 */
#ifndef REDLOCK_MONITOR_H
#define REDLOCK_MONITOR_H

#include "redlock.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Buffer sizes in bytes, including the terminating NUL. */
#define REDLOCK_TEXT_LEN 256    /**< A reason given for one node. */
#define REDLOCK_ADDRESS_LEN 256 /**< A node's address. */
#define REDLOCK_RUN_ID_LEN 41   /**< A server's run ID. */
#define REDLOCK_SERVER_LEN 32   /**< A server's name and version. */
#define REDLOCK_POLICY_LEN 32   /**< The name of an eviction policy. */

/* ---- Per-node results ---------------------------------------------------- */

/** One node's response to a request. */
typedef enum redlock_vote {
    REDLOCK_VOTE_NONE = 0,        /**< The call ended before the node replied. */
    REDLOCK_VOTE_OURS = 1,        /**< The node granted, extended or released this lock. */
    REDLOCK_VOTE_FREE = 2,        /**< The key did not exist. */
    REDLOCK_VOTE_OTHER_OWNER = 3, /**< The key belongs to another owner. */
    REDLOCK_VOTE_ERROR = 4,       /**< The node replied with an error. */
    REDLOCK_VOTE_TIMEOUT = 5,     /**< No reply arrived within the node timeout. */
    REDLOCK_VOTE_DOWN = 6,        /**< The node is not connected. */
    REDLOCK_VOTE_INELIGIBLE = 7,  /**< The node cannot vote. See ::redlock_eligibility. */
    REDLOCK_VOTE_SKIPPED = 8      /**< No request was sent, although the node may be healthy. */
} redlock_vote;

/** The kind of error with which a server replied. Use it instead of searching the error's text. */
typedef enum redlock_refusal {
    REDLOCK_REFUSAL_NONE = 0,              /**< The server sent no error. */
    REDLOCK_REFUSAL_OTHER = 1,             /**< An error that has no value of its own. */
    REDLOCK_REFUSAL_NEEDS_PASSWORD = 2,    /**< The server requires a login (NOAUTH). */
    REDLOCK_REFUSAL_WRONG_PASSWORD = 3,    /**< It rejected the user or password (WRONGPASS). */
    REDLOCK_REFUSAL_UNWANTED_PASSWORD = 4, /**< It has no password, but one was sent. */
    REDLOCK_REFUSAL_DENIED_COMMAND = 5,    /**< An ACL rule denies the command (NOPERM). */
    REDLOCK_REFUSAL_DENIED_KEY = 6,        /**< An ACL rule denies the key (NOPERM). */
    REDLOCK_REFUSAL_UNKNOWN_COMMAND = 7,   /**< It lacks the command or one of its options. */
    REDLOCK_REFUSAL_NO_DATABASE = 8,       /**< It has no database with this number. */
    REDLOCK_REFUSAL_WRONG_TYPE = 9,        /**< The key holds another type (WRONGTYPE). */
    REDLOCK_REFUSAL_PROTECTED_MODE = 10,   /**< It accepts only local clients (DENIED). */
    REDLOCK_REFUSAL_MAX_CLIENTS = 11,      /**< It has reached `maxclients`. */
    REDLOCK_REFUSAL_BUSY = 12,             /**< A script is running (BUSY). */
    REDLOCK_REFUSAL_LOADING = 13,          /**< It is loading its data (LOADING). */
    REDLOCK_REFUSAL_CANNOT_PERSIST = 14,   /**< It cannot write to its disk (MISCONF). */
    REDLOCK_REFUSAL_OUT_OF_MEMORY = 15,    /**< It has reached `maxmemory` (OOM). */
    REDLOCK_REFUSAL_NO_REPLICAS = 16,      /**< `min-replicas-to-write` is not met (NOREPLICAS). */
    REDLOCK_REFUSAL_REPLICA = 17,          /**< It is a replica (READONLY or MASTERDOWN). */
    REDLOCK_REFUSAL_MOVED = 18,            /**< Another cluster member has the key (MOVED). */
    REDLOCK_REFUSAL_ASK = 19,              /**< The key's hash slot is migrating (ASK). */
    REDLOCK_REFUSAL_CLUSTER_DOWN = 20      /**< The cluster is down (CLUSTERDOWN). */
} redlock_refusal;

/** The result of an operation on one node. */
typedef struct redlock_node_result {
    char address[REDLOCK_ADDRESS_LEN]; /**< The configured address, without credentials. */
    redlock_vote vote;                 /**< The node's response. */
    int64_t elapsed_us;                /**< Time until the reply, or -1 if there was none. */
    char text[REDLOCK_TEXT_LEN];       /**< The server's error or another reason. May be empty. */
    int64_t remaining_ms;          /**< redlock_inspect() only: the key's TTL, or -1 for none. */
    char owner[REDLOCK_OWNER_LEN]; /**< redlock_inspect() only: as in ::redlock_inspection. */
    /** The server's error in reply to this request. For a node that is down, see redlock_health().
     */
    redlock_refusal refusal;
} redlock_node_result;

/**
 * Initializer for a ::redlock_error that also stores up to `capacity` results in `array`. After
 * REDLOCK_CANCELLED or REDLOCK_PENDING, every vote is REDLOCK_VOTE_NONE.
 */
#define REDLOCK_ERROR_WITH_NODES(array, capacity)                                                  \
    {                                                                                              \
        sizeof(redlock_error), 0, 0, "", (array), (capacity), sizeof(redlock_node_result), 0, 0    \
    }

/**
 * Get the name of a vote, such as "timeout".
 *
 * Thread-safe. Does not block.
 *
 * @param vote  A vote.
 * @return A static string, never NULL.
 */
REDLOCK_API const char *redlock_vote_name(redlock_vote vote);

/**
 * Copy up to `count` per-node results of a lock's latest request, each of `result_size` bytes.
 * Return the number of nodes, or 0 for a NULL lock or in a forked child. C programs call
 * redlock_node_results().
 */
REDLOCK_API size_t redlock_node_results_sized(const redlock_lock *lock,
                                              redlock_node_result *results, size_t count,
                                              size_t result_size);

/**
 * Get the per-node results of a lock's latest operation or renewal, including late replies.
 *
 * Thread-safe. Does not block.
 *
 * @param lock     A lock handle.
 * @param results  Receives one entry per node, in the order of the node list. May be NULL.
 * @param count    Capacity of `results`.
 * @return The number of nodes, which may exceed `count`.
 */
static inline size_t redlock_node_results(const redlock_lock *lock, redlock_node_result *results,
                                          size_t count)
{
    return redlock_node_results_sized(lock, results, count, sizeof *results);
}

/**
 * Count how many of the nodes that store a lock can lose the key before the quorum is lost.
 *
 * An unreachable node, and in strict mode one that restarted without the key, counts until its copy
 * would have expired. Check redlock_health() as well to learn whether a renewal can succeed.
 * Renewal raises the margin again when nodes come back.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The number of spare nodes, or -1 if the lock is not held.
 */
REDLOCK_API int redlock_margin(const redlock_lock *lock);

/* ---- Inspection ---------------------------------------------------------- */

/** Whether a lock is held. */
typedef enum redlock_lock_state {
    REDLOCK_LOCK_UNKNOWN = 0, /**< Nodes that failed or cannot vote may hide a quorum. */
    REDLOCK_LOCK_FREE = 1,    /**< No owner has a quorum. */
    REDLOCK_LOCK_HELD = 2     /**< One owner has the key on a quorum of the nodes. */
} redlock_lock_state;

/**
 * The state of a key, from redlock_inspect() or redlock_list(). If the most common value has no
 * quorum, `remaining_ms` is the time until its last copy expires.
 */
typedef struct redlock_inspection {
    redlock_lock_state state; /**< Whether the lock is held. */
    int64_t remaining_ms;     /**< Time until the quorum expires, or -1 for no TTL. */
    uint32_t votes;           /**< Number of nodes that store the most common value. */
    /** That value. One that is too long or not printable becomes `#`, a hash, and its start. */
    char owner[REDLOCK_OWNER_LEN];
} redlock_inspection;

/**
 * Read a key's owner and TTL from all nodes into structs of the given sizes. Blocks until every
 * node has replied or timed out, and succeeds even without a quorum. Not available with
 * `external_loop`. C programs call redlock_inspect().
 */
REDLOCK_API int redlock_inspect_sized(redlock_client *client, const void *key, size_t key_len,
                                      redlock_inspection *inspection, redlock_node_result *nodes,
                                      size_t node_count, redlock_error *error,
                                      size_t inspection_size, size_t node_size);

/**
 * Look up the owner of a key. The result may be out of date by the time the call returns.
 *
 * A node that cannot vote may have lost the key of an owner that is still running, so it never
 * counts towards REDLOCK_LOCK_FREE. Only strict mode knows which nodes have lost data. In standard
 * mode, a lock that a restart has erased is reported as free.
 *
 * Thread-safe. Blocks for at most the connect timeout plus one node timeout. Not available with
 * `external_loop`.
 *
 * @param client      A client.
 * @param key         The key, without the client's prefix.
 * @param key_len     Length of a binary key in bytes, or 0 for a C string.
 * @param inspection  Receives the summary.
 * @param nodes       Receives one entry per node. Any existing key is REDLOCK_VOTE_OTHER_OWNER. If
 *                    it is not a string, its owner is empty, and without a TTL it is
 *                    REDLOCK_VOTE_ERROR. A node that lacks the key and cannot vote is
 *                    REDLOCK_VOTE_INELIGIBLE. May be NULL.
 * @param node_count  Capacity of `nodes`.
 * @param error       Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK, even if no node replied; REDLOCK_ERR_ARGUMENT, REDLOCK_ERR_STATE or
 *         REDLOCK_ERR_MEMORY.
 */
static inline REDLOCK_MUST_USE int redlock_inspect(redlock_client *client, const void *key,
                                                   size_t key_len, redlock_inspection *inspection,
                                                   redlock_node_result *nodes, size_t node_count,
                                                   redlock_error *error)
{
    return redlock_inspect_sized(client, key, key_len, inspection, nodes, node_count, error,
                                 sizeof *inspection, sizeof *nodes);
}

/**
 * Find the owner's label in the value of a lock.
 *
 * Thread-safe. Does not block.
 *
 * @param owner  A value from redlock_owner(), redlock_inspect() or redlock_list(), or NULL.
 * @return A pointer into `owner`, which is an empty string if the `label` was empty. NULL if
 *         the value does not have this library's format.
 */
REDLOCK_API const char *redlock_owner_label(const char *owner);

/* ---- Health and statistics ----------------------------------------------- */

/** The state of the connection to a node. */
typedef enum redlock_node_state {
    REDLOCK_NODE_DOWN = 0,       /**< Waiting to reconnect. */
    REDLOCK_NODE_CONNECTING = 1, /**< Resolving the name, connecting or in the handshake. */
    REDLOCK_NODE_READY = 2       /**< Connected. */
} redlock_node_state;

/** Whether a node can vote, or why it cannot. */
typedef enum redlock_eligibility {
    REDLOCK_ELIGIBILITY_UNKNOWN = 0,     /**< It has not been connected yet. */
    REDLOCK_ELIGIBILITY_CAN_VOTE = 1,    /**< It can grant locks. */
    REDLOCK_ELIGIBILITY_QUARANTINED = 2, /**< It may have lost a lock that is still valid. */
    REDLOCK_ELIGIBILITY_CLOCK_JUMP = 3,  /**< Its clock jumped, so keys expired early. */
    REDLOCK_ELIGIBILITY_UNREADABLE = 4,  /**< It refuses a command that strict mode needs. */
    REDLOCK_ELIGIBILITY_REPLICA = 5,     /**< It is a replica. */
    REDLOCK_ELIGIBILITY_DUPLICATE = 6,   /**< It is the same server as an earlier node. */
    REDLOCK_ELIGIBILITY_EVICTING = 7,    /**< Its maxmemory-policy may evict locks. */
    REDLOCK_ELIGIBILITY_UNSUPPORTED = 8  /**< It is a Sentinel, or a cluster in strict mode. */
} redlock_eligibility;

/** Whether a node can issue fencing tokens to this client, once it can vote. */
typedef enum redlock_fencing_state {
    REDLOCK_FENCING_UNKNOWN = 0, /**< Not read, as in standard mode. */
    REDLOCK_FENCING_READY = 1,   /**< Its fencing state is intact. */
    REDLOCK_FENCING_MISSING = 2, /**< It was never initialized, or it has lost its state. */
    REDLOCK_FENCING_FOREIGN = 3  /**< It was initialized with other nodes or another quorum. */
} redlock_fencing_state;

/** How the client finds a node's primary. Every kind of node has one vote. */
typedef enum redlock_topology {
    REDLOCK_TOPOLOGY_STANDALONE, /**< The configured address, or not known yet. */
    REDLOCK_TOPOLOGY_SENTINEL,   /**< Sentinels name the primary. */
    REDLOCK_TOPOLOGY_CLUSTER,    /**< A cluster in which one primary has every hash slot. */
    REDLOCK_TOPOLOGY_SHARDED     /**< A cluster in which the client's keys must share a slot. */
} redlock_topology;

/** The client's view of one node. Clocks are sampled while locks are held or a quarantine runs. */
typedef struct redlock_node_health {
    /** The configured address, without credentials. */
    char address[REDLOCK_ADDRESS_LEN];
    /** The state of the connection. */
    redlock_node_state state;
    /** Number of requests without a reply. */
    uint32_t pending;
    /** Number of connections made. */
    uint64_t connects;
    /** The last connection error, or empty. */
    char text[REDLOCK_TEXT_LEN];
    /** Whether the node can vote, or why it cannot. */
    redlock_eligibility eligibility;
    /** 1 if the node can grant new locks while it is connected. */
    int can_vote;
    /** Time until it can vote, or -1 if waiting will not help. */
    int64_t can_vote_in_ms;
    /** An explanation of `eligibility`. */
    char eligibility_text[REDLOCK_TEXT_LEN];
    /** The run ID of the server process, or empty if unknown. */
    char run_id[REDLOCK_RUN_ID_LEN];
    /** Name and version, such as "redis 7.0.15", or empty if unknown. */
    char server[REDLOCK_SERVER_LEN];
    /** The `maxmemory-policy` if the node may evict keys, otherwise empty. */
    char eviction_policy[REDLOCK_POLICY_LEN];
    /** 1 if the node keeps every write across a restart, 0 if not, or -1 if unknown. */
    int durable;
    /** Number of replicas, or -1 if unknown. */
    int replicas;
    /** 0 if the node recently refused the wake-up commands, so that waiters poll. */
    int can_wake;
    /** The node's wall clock minus the local one. */
    int64_t offset_us;
    /** Uncertainty of `offset_us`, or -1 if it has not been measured. */
    int64_t offset_bound_us;
    /** Size of the last clock jump (positive is forward), or 0 for none. */
    int64_t clock_jump_us;
    /** Time since that jump was detected, or -1 for none. */
    int64_t clock_jump_age_ms;
    /** How much faster the node's clock runs than the local one. */
    int32_t rate_ppm;
    /** Uncertainty of `rate_ppm`, or -1 if it has not been measured. */
    int32_t rate_bound_ppm;
    /** Whether the node can issue fencing tokens. */
    redlock_fencing_state fencing;
    /** How the client finds the primary. */
    redlock_topology topology;
    /** The primary that Sentinels or the cluster named, or empty if it is the configured host. */
    char primary[REDLOCK_ADDRESS_LEN];
    /** Number of Sentinels in the URI. */
    uint32_t sentinels;
    /** Number of those that are connected and have named a primary. */
    uint32_t sentinels_answering;
    /** The server's error that caused the connection error in `text`, if there was one. */
    redlock_refusal refusal;
} redlock_node_health;

/**
 * Copy the known state of up to `count` nodes, each of `node_size` bytes, without contacting them.
 * Return the number of nodes, or 0 for a NULL client or in a forked child. C programs call
 * redlock_health().
 */
REDLOCK_API size_t redlock_health_sized(const redlock_client *client, redlock_node_health *nodes,
                                        size_t count, size_t node_size);

/**
 * Get the last known state of each node.
 *
 * Thread-safe. Does not block.
 *
 * @param client  A client.
 * @param nodes   Receives one entry per node, in the order of the node list. May be NULL.
 * @param count   Capacity of `nodes`.
 * @return The number of nodes, which may exceed `count`.
 */
static inline size_t redlock_health(const redlock_client *client, redlock_node_health *nodes,
                                    size_t count)
{
    return redlock_health_sized(client, nodes, count, sizeof *nodes);
}

/** Counters since the client was created. */
typedef struct redlock_stats {
    size_t size;            /**< Set this to `sizeof(redlock_stats)`. */
    uint64_t attempts;      /**< Acquire attempts, even if too few nodes could be asked. */
    uint64_t acquired;      /**< Attempts that succeeded. */
    uint64_t busy;          /**< Attempts that found another owner. */
    uint64_t no_quorum;     /**< Attempts without a quorum. */
    uint64_t extended;      /**< Successful extends and renewals. */
    uint64_t extend_failed; /**< Failed extends and renewals. */
    uint64_t lost;          /**< Locks lost. */
    uint64_t released;      /**< Locks released. */
    uint64_t requests;      /**< Commands sent to nodes. */
    uint64_t late_replies;  /**< Replies that arrived after the node timeout. */
    uint64_t connects;      /**< Connections made. */
    uint64_t disconnects;   /**< Connections closed by either side. */
    uint64_t locks;         /**< Current number of lock handles. */
    uint64_t cleanups;      /**< Current number of keys that await deletion. */
    uint64_t waits;         /**< Acquires that have ended, with or without the lock. */
    uint64_t wait_us;       /**< Total duration of those acquires. */
    uint64_t holds;         /**< Held locks that have been released, lost or detached. */
    uint64_t hold_us;       /**< Total time for which those locks were held. */
} redlock_stats;

/**
 * Get the client's counters.
 *
 * Thread-safe. Does not block.
 *
 * @param client  A client.
 * @param stats   Receives the counters. Set its `size` first.
 * @return REDLOCK_OK.
 */
REDLOCK_API int redlock_stats_get(const redlock_client *client, redlock_stats *stats);

#ifdef __cplusplus
}
#endif

#endif
