/**
 * @file
 * Monitoring: per-node results, the inspection of a key, node health and statistics.
 *
 * Use these functions for health checks, metrics and diagnosis. None of them changes a lock. They
 * follow the rules for results, threads and blocking at the top of redlock.h.
 *
 * A node's reply to a lock request is called its vote. A node "cannot vote" while the client does
 * not count its replies towards a quorum. For example, the node may be a replica, or be in
 * quarantine: a wait after it may have lost data, which lets the forgotten locks expire.
 * ::redlock_eligibility lists the reasons.
 */
#ifndef REDLOCK_MONITOR_H
#define REDLOCK_MONITOR_H

#include "redlock.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Buffer sizes in bytes, including the terminating NUL. */
#define REDLOCK_RUN_ID_LEN 41    /**< A server's run ID. */
#define REDLOCK_SERVER_LEN 32    /**< A server's name and version. */
#define REDLOCK_POLICY_LEN 32    /**< The name of an eviction policy. */
#define REDLOCK_ANSWERS_LEN 1024 /**< The answers of a node's Sentinels. */

/* ---- Per-node results ---------------------------------------------------- */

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
 * Get the per-node results of a lock's latest operation or renewal, including late replies.
 *
 * Thread-safe. Does not block.
 *
 * @param lock     A lock handle.
 * @param results  Receives one entry per node, in the order of the node list. May be NULL.
 * @param count    Capacity of `results`.
 * @return The number of nodes, which may exceed `count`, or 0 for a NULL lock or in a forked child.
 */
REDLOCK_API size_t redlock_node_results(const redlock_lock *lock, redlock_node_result *results,
                                        size_t count);

/**
 * Count how many of the nodes that store a lock can lose the key before the quorum is lost.
 *
 * For example, a lock that is stored on four of five nodes has a margin of 1, because its quorum is
 * three. With a margin of 0, the lock is lost as soon as one more node loses the key. Automatic
 * renewal raises the margin again when nodes come back.
 *
 * The margin includes an unreachable node until its copy of the key would have expired, because
 * that node cannot grant the lock to anyone else before then. A positive margin therefore does not
 * show that the next renewal can succeed. To see which nodes are reachable, call redlock_health().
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
    REDLOCK_LOCK_UNKNOWN = 0, /**< Too many nodes failed, or cannot be trusted, to tell. */
    REDLOCK_LOCK_FREE = 1,    /**< No owner has a quorum. */
    REDLOCK_LOCK_HELD = 2     /**< One owner has the key on a quorum of the nodes. */
} redlock_lock_state;

/**
 * The state of a key, from redlock_inspect() or redlock_list().
 *
 * The nodes can store different values at the key, for example while clients compete for it. The
 * fields describe the most common value, so check `state` before you treat `owner` as the holder of
 * the lock. If that value is on fewer nodes than a quorum, `remaining_ms` is the time until its
 * last copy expires.
 */
typedef struct redlock_inspection {
    redlock_lock_state state; /**< Whether the lock is held. */
    int64_t remaining_ms;     /**< Time until less than a quorum has it, or -1 for no TTL. */
    uint32_t votes;           /**< Number of nodes that store the most common value. */
    /**
     * The value that the most nodes store at the key, which identifies the owner. Pass it to
     * redlock_owner_label() for a readable name. A value that is too long or not printable is
     * replaced with `#`, a hash of the value, and its first bytes.
     */
    char owner[REDLOCK_OWNER_LEN];
} redlock_inspection;

/**
 * Read a key's owner and TTL from all nodes into a struct of `inspection_size` bytes. Blocks until
 * every node has replied or timed out. It succeeds even without a quorum, so check the `state` in
 * `inspection`. Not available with `external_loop`. Bindings for other languages call this
 * function; C programs call its inline wrapper, redlock_inspect().
 */
REDLOCK_API int redlock_inspect_sized(redlock_client *client, const void *key, size_t key_len,
                                      redlock_inspection *inspection, redlock_node_result *nodes,
                                      size_t node_count, redlock_error *error,
                                      size_t inspection_size);

/**
 * Look up the owner of a key. The result may be out of date by the time the call returns.
 *
 * Use this function only for display and diagnosis. To get a lock, call redlock_acquire() without
 * looking first, because another client can take the key between the two calls.
 *
 * A node that has lost its data may have forgotten an owner that is still running, so
 * REDLOCK_LOCK_FREE does not prove that the last owner has stopped. If that matters, check the
 * owner's process itself. The state of a lock that a restart has erased depends on the mode:
 * - Standard mode reports REDLOCK_LOCK_FREE.
 * - Strict mode does not trust the restarted node. It reports REDLOCK_LOCK_UNKNOWN unless the other
 *   nodes show whether the lock is held.
 *
 * Thread-safe. Blocks for at most the connect timeout plus one node timeout. Not available with
 * `external_loop`.
 *
 * @param client      A client.
 * @param key         The key, without the client's prefix.
 * @param key_len     Length of a binary key in bytes, or 0 for a C string.
 * @param inspection  Receives the summary.
 * @param nodes       Receives one entry per node. May be NULL. If a node replied, the `vote` field
 *                    of its entry says what it stores:
 *                    - REDLOCK_VOTE_OTHER_OWNER: the key exists, even if this client holds the
 *                      lock. If the key is not a string, `owner` is empty.
 *                    - REDLOCK_VOTE_FREE: the key does not exist.
 *                    - REDLOCK_VOTE_INELIGIBLE: the key does not exist, but the node does not count
 *                      towards a quorum.
 *                    - REDLOCK_VOTE_ERROR: the read failed, and `text` says why. This includes a
 *                      key that is not a string and has no TTL, because it would block the lock
 *                      forever.
 * @param node_count  Capacity of `nodes`.
 * @param error       Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK            `inspection` was filled, even if no node replied. Check its
 *                               `state`.
 * @retval REDLOCK_ERR_ARGUMENT  The key is empty, too long or starts with "libredlock:", or a
 *                               required pointer is NULL.
 * @retval REDLOCK_ERR_STATE     The client has the `external_loop` option.
 * @retval REDLOCK_ERR_MEMORY    The request could not be allocated.
 */
static inline REDLOCK_MUST_USE int redlock_inspect(redlock_client *client, const void *key,
                                                   size_t key_len, redlock_inspection *inspection,
                                                   redlock_node_result *nodes, size_t node_count,
                                                   redlock_error *error)
{
    return redlock_inspect_sized(client, key, key_len, inspection, nodes, node_count, error,
                                 sizeof *inspection);
}

/**
 * Find the owner's label in the value of a lock.
 *
 * The label tells an operator who holds the lock. It is the `label` option of the client that
 * acquired it, "HOST:PID" by default.
 *
 * Thread-safe. Does not block.
 *
 * @param owner  A value from redlock_owner(), redlock_inspect() or redlock_list(), or NULL.
 * @return A pointer into `owner`, which is an empty string if the `label` was empty. NULL if
 *         the value does not have this library's format.
 */
REDLOCK_API const char *redlock_owner_label(const char *owner);

/**
 * Check whether the owner of a key has already released it.
 *
 * After an early release, the key of a lock with `min_hold_ms` stays on the nodes until that time
 * has passed. Use this function to tell such a key from a lock whose owner is still working.
 *
 * Thread-safe. Does not block.
 *
 * @param owner  A value from redlock_inspect() or redlock_list(), or NULL.
 * @return 1 if the owner has released the lock. 0 for any other text, including the value of a held
 *         lock.
 */
REDLOCK_API int redlock_owner_is_released(const char *owner);

/**
 * Check whether text starts like a ticket from redlock_detach(), for any list of nodes.
 *
 * A ticket lets any process release its lock, so use this function to keep tickets out of a log. It
 * looks only at the start of the text, so it also accepts a truncated ticket. redlock_import()
 * checks the whole ticket when it takes over the lock.
 *
 * Thread-safe. Does not block.
 *
 * @param text  A string, or NULL.
 * @return 1 if `text` starts like a ticket, otherwise 0.
 */
REDLOCK_API int redlock_is_ticket(const char *text);

/* ---- Effective settings -------------------------------------------------- */

/**
 * Get the number of nodes that must grant a lock: the `quorum` option, or else a majority.
 *
 * Thread-safe. Does not block.
 *
 * @param client  A client.
 * @return The quorum, or REDLOCK_ERR_ARGUMENT if `client` is NULL.
 */
REDLOCK_API int redlock_quorum(const redlock_client *client);

/**
 * Get the time for which a client waits for one node's reply about a lock with this TTL.
 *
 * Thread-safe. Does not block.
 *
 * @param client  A client.
 * @param ttl_ms  A TTL in milliseconds. REDLOCK_MAX_TTL_MS gives the longest timeout of any call.
 * @return Milliseconds: the `node_timeout_ms` option, or else its default for this TTL.
 *         REDLOCK_ERR_ARGUMENT if `client` is NULL.
 */
REDLOCK_API int64_t redlock_node_timeout_ms(const redlock_client *client, int64_t ttl_ms);

/**
 * Get the longest time for which a lock with this TTL can be valid: the TTL minus an allowance for
 * clock drift; see the `drift_ppm` option. An actual lock also loses the time that its acquire or
 * extend took, so call redlock_remaining_ms() for a lock that you hold.
 *
 * Thread-safe. Does not block.
 *
 * @param ttl_ms     A TTL in milliseconds.
 * @param drift_ppm  The `drift_ppm` option.
 * @return Milliseconds, or 0 if the TTL leaves no validity.
 */
REDLOCK_API int64_t redlock_max_validity_ms(int64_t ttl_ms, uint32_t drift_ppm);

/* ---- Health and statistics ----------------------------------------------- */

/** The state of the connection to a node. */
typedef enum redlock_node_state {
    REDLOCK_NODE_DOWN = 0,       /**< Waiting to reconnect. */
    REDLOCK_NODE_CONNECTING = 1, /**< Resolving the name, connecting or in the handshake. */
    REDLOCK_NODE_READY = 2       /**< Connected. */
} redlock_node_state;

/** Whether a node can vote, meaning that its replies count towards a quorum, or why it cannot. */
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

/**
 * Why a node is not durable.
 *
 * A durable node keeps every lock across a restart, so strict mode lets it grant locks again
 * without first waiting for earlier locks to expire (quarantine). To make a node durable, set
 * `appendonly yes`, `appendfsync always` and `no-appendfsync-on-rewrite no`. The node must also
 * never have used replication, because a promoted replica may lack locks.
 *
 * A node that is not durable for several reasons reports the first one in the list below.
 */
typedef enum redlock_volatility {
    REDLOCK_VOLATILITY_NONE = 0,        /**< The node is durable, or its settings are unknown. */
    REDLOCK_VOLATILITY_SETTINGS = 1,    /**< It does not sync every write to disk. */
    REDLOCK_VOLATILITY_REPLICATION = 2, /**< It was promoted, or this client saw it replicate. */
    /**
     * A client saw one of the reasons above earlier, and recorded that on the node, in the key
     * `libredlock:marker`.
     */
    REDLOCK_VOLATILITY_MARKER = 3
} redlock_volatility;

/** How the client finds a node's primary. Every kind of node has one vote. */
typedef enum redlock_topology {
    REDLOCK_TOPOLOGY_STANDALONE, /**< The configured address, or not known yet. */
    REDLOCK_TOPOLOGY_SENTINEL,   /**< Sentinels name the primary. */
    REDLOCK_TOPOLOGY_CLUSTER     /**< A Redis Cluster. Each key goes to the shard that has it. */
} redlock_topology;

/**
 * What the client last learned about one node, from redlock_health().
 *
 * For a health check, test that `state` is REDLOCK_NODE_READY and `can_vote` is 1. If not, `text`
 * or `eligibility_text` gives the reason.
 *
 * Rely on the clock fields, from `offset_us` to `rate_bound_ppm`, only on an active client, because
 * they may be out of date on an idle one. The client measures a node's clock only while it uses
 * locks, or waits for a node's quarantine (the pause after a possible data loss) to end.
 */
typedef struct redlock_node_health {
    /** The configured address, without credentials. */
    char address[REDLOCK_ADDRESS_LEN];
    /** The state of the connection. */
    redlock_node_state state;
    /** Number of requests without a reply. */
    uint32_t pending;
    /** Number of connections made. */
    uint64_t connects;
    /**
     * The last connection error, or empty. Check `state` to see whether the node is connected,
     * because an empty text does not prove it. For example, a new client reports an error for a
     * cluster only after it has tried every address in the URI.
     */
    char text[REDLOCK_TEXT_LEN];
    /** Whether the node can vote, or why it cannot. */
    redlock_eligibility eligibility;
    /** 1 if the node can grant new locks while it is connected. */
    int can_vote;
    /**
     * Time until the node can vote again, as after a quarantine, or -1 if waiting will not help.
     */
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
    /**
     * 1 if a release on this node can wake a waiting client at once. 0 if the node recently refused
     * the commands for that, such as BLPOP, so that waiters must poll for the lock. If an ACL
     * denies them, docs/access-control.md lists the commands to allow.
     */
    int can_wake;
    /** The node's wall clock minus the local one. */
    int64_t offset_us;
    /** The largest possible error of `offset_us`, or -1 if the offset has not been measured. */
    int64_t offset_bound_us;
    /** Size of the last clock jump (positive is forward), or 0 for none. */
    int64_t clock_jump_us;
    /** Time since that jump was detected, or -1 for none. */
    int64_t clock_jump_age_ms;
    /** How much faster the node's clock runs than the local one. Compare it with `drift_ppm`. */
    int32_t rate_ppm;
    /** The largest possible error of `rate_ppm`, or -1 if the rate has not been measured. */
    int32_t rate_bound_ppm;
    /** How the client finds the primary. */
    redlock_topology topology;
    /** The primary that the Sentinels have named, or empty for any other kind of node. */
    char primary[REDLOCK_ADDRESS_LEN];
    /** Number of Sentinels in the URI. */
    uint32_t sentinels;
    /** Number of Sentinels that are connected and have named a primary. */
    uint32_t sentinels_answering;
    /** The server's error that caused the connection error in `text`, if there was one. */
    redlock_refusal refusal;
    /** Why `durable` is 0. */
    redlock_volatility volatility;
    /** 1 if the node's URI has a password, so that the `password` option does not apply to it. */
    int uri_has_password;
    /**
     * Number of Sentinels that name `primary`. If it is below `sentinels_answering`, the Sentinels
     * disagree, and `sentinel_answers` shows how.
     */
    uint32_t sentinels_agreeing;
    /** The Sentinels' answers, as "HOST:PORT names HOST:PORT, ...", truncated to fit. */
    char sentinel_answers[REDLOCK_ANSWERS_LEN];
    /** Number of a cluster's primaries that are known to have hash slots. */
    uint32_t shards;
    /** Number of Sentinels that have neither answered nor failed yet. */
    uint32_t sentinels_pending;
    /**
     * The server that the node's connection leads to, or while it is down the one that `text` is
     * about. It differs from `address` only behind Sentinels and in a cluster.
     */
    char peer[REDLOCK_ADDRESS_LEN];
    /** Number of answering Sentinels that consider the primary down (`s_down`). */
    uint32_t sentinels_without_primary;
    /** Number of answering Sentinels that know too few Sentinels to reach their quorum. */
    uint32_t sentinels_without_quorum;
} redlock_node_health;

/**
 * Copy the known state of up to `count` nodes, without contacting them. `node_size` is the size of
 * ::redlock_node_health as the caller declares it. Return the client's total number of nodes, which
 * may exceed `count`, or 0 for a NULL client or in a forked child. Bindings for other languages
 * call this function; C programs call its inline wrapper, redlock_health().
 */
REDLOCK_API size_t redlock_health_sized(const redlock_client *client, redlock_node_health *nodes,
                                        size_t count, size_t node_size);

/**
 * Get the last known state of each node.
 *
 * An idle client does not follow Sentinels or a cluster. This call makes it ask them again, so a
 * later call has their answers.
 *
 * Thread-safe. Does not block.
 *
 * @param client  A client.
 * @param nodes   Receives one entry per node, in the order of the node list. May be NULL.
 * @param count   Capacity of `nodes`.
 * @return The number of nodes, which may exceed `count`, or 0 for a NULL client or in a forked
 *         child.
 */
static inline size_t redlock_health(const redlock_client *client, redlock_node_health *nodes,
                                    size_t count)
{
    return redlock_health_sized(client, nodes, count, sizeof *nodes);
}

/**
 * Get the address of the Redis Cluster member that stores a key.
 *
 * Use this to find the server that a slow or failing lock depends on. The answer comes from the
 * client's copy of the slot map, so it can be out of date if the client is idle, or just after a
 * failover or a migration. Then confirm it with the cluster's own CLUSTER NODES.
 *
 * Thread-safe. Does not block.
 *
 * @param client        A client.
 * @param node          Index in the node list, starting at 0.
 * @param key           The NUL-terminated key, without the client's prefix.
 * @param address       Receives the address that the member announces, or "" if the node is not a
 *                      cluster or the key's shard is not known.
 * @param address_size  Size of `address` in bytes, at least REDLOCK_ADDRESS_LEN.
 * @retval REDLOCK_OK            `address` was written, and may be empty.
 * @retval REDLOCK_ERR_ARGUMENT  A pointer is NULL, `node` is out of range, the key is invalid, or
 *                               `address_size` is too small.
 * @retval REDLOCK_ERR_FORKED    The client belongs to the parent process.
 */
REDLOCK_API int redlock_find_shard(const redlock_client *client, size_t node, const char *key,
                                   char *address, size_t address_size);

/** Counters since the client was created. */
typedef struct redlock_stats {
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
 * Copy the client's counters into a struct of `stats_size` bytes. C programs call
 * redlock_stats_get().
 */
REDLOCK_API int redlock_stats_get_sized(const redlock_client *client, redlock_stats *stats,
                                        size_t stats_size);

/**
 * Get the client's counters.
 *
 * Thread-safe. Does not block.
 *
 * @param client  A client.
 * @param stats   Receives the counters.
 * @return REDLOCK_OK; REDLOCK_ERR_ARGUMENT if a pointer is NULL; or REDLOCK_ERR_FORKED in a forked
 *         child.
 */
static inline int redlock_stats_get(const redlock_client *client, redlock_stats *stats)
{
    return redlock_stats_get_sized(client, stats, sizeof *stats);
}

#ifdef __cplusplus
}
#endif

#endif
