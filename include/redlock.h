/**
 * @file
 * libredlock: distributed locks on one or more independent Redis or Valkey servers.
 *
 * The library implements the Redlock algorithm from "Distributed Locks with Redis",
 * https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/. Each server is called a
 * node. A lock is held while a quorum of the nodes, normally a majority, stores its key.
 *
 * Most programs need only redlock_client_new(), redlock_acquire(), redlock_release() and
 * redlock_client_free(). The functions that initialize and replace nodes are in redlock_admin.h.
 *
 * @par Guarantee
 * While redlock_is_held() returns 1, no other client can acquire the lock, provided that no node
 * loses the key early, no node's clock jumps, and clock rates stay within the drift allowance.
 * docs/safety.md has the full argument.
 *
 * @par Limits
 * - A lock expires even if its holder is paused, for example by SIGSTOP, swapping or a VM
 *   migration. The library cannot stop your code. Check redlock_is_held() before important steps,
 *   and set `min_validity_ms` to the time that your work needs to stop plus the longest stall.
 * - A write that is in flight when the lock expires still arrives. If two holders could corrupt
 *   data, have the resource check redlock_fencing_token().
 * - A node that restarts without its data can grant a lock twice. Standard mode, the default,
 *   prevents that only in common cases. Strict mode (see `max_ttl_ms`) quarantines the node.
 *   Neither mode can prevent the eviction or deletion of a key.
 * - Servers expire keys by their wall clock, so a forward jump ends a lock early. A client that
 *   holds locks samples the clocks once a second where permitted, and notices a jump only then.
 * - Locks are advisory and not reentrant. Waiters of one client are served in order. Between
 *   clients, the order is best effort.
 *
 * @par Results
 * Unless stated otherwise, a function that returns `int` returns REDLOCK_OK (0) or a negative
 * ::redlock_result. Any such function may return REDLOCK_ERR_ARGUMENT or REDLOCK_ERR_FORKED.
 * A ::redlock_error receives the details. Other outputs are unchanged after a failure.
 *
 * @par Threads
 * Any thread may use a client and its locks. Do not release or detach a lock while another thread
 * uses it, other than its own callback. No function is async-signal-safe. The library's threads
 * block all signals.
 *
 * @par Blocking
 * "Does not block" means that a function waits neither for the network nor for a callback. Stated
 * bounds exclude time during which the process is not scheduled. The node timeout is
 * `node_timeout_ms` if set, and otherwise the lock's TTL / 20, limited to 20..500 ms. Calls without
 * a lock use the maximum TTL, or 500 ms in standard mode. With `replicas`, an acquire without a
 * wait, an extend and a detach may take one more node timeout plus `replica_timeout_ms`.
 *
 * @par Units
 * Names end in their unit: `_ms`, `_us`, `_ns` or `_ppm` (parts per million). Absolute times use
 * CLOCK_BOOTTIME on Linux, which includes suspend, and CLOCK_MONOTONIC elsewhere.
 *
 * @par Fork
 * A client belongs to the process that created it. In a child, its locks read as not held and calls
 * return REDLOCK_ERR_FORKED. Freeing it there closes the descriptors and sends nothing.
 *
 * @par Compatibility
 * Later versions may append fields to any struct and add values to any enum. The library learns the
 * size of your structs from their `size` field, or from the inline functions in this header, which
 * call the exported `*_sized` functions. Only bindings for other languages call those directly.
 */
#ifndef REDLOCK_H
#define REDLOCK_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__) || defined(__clang__)
#define REDLOCK_API __attribute__((visibility("default")))
#define REDLOCK_MUST_USE __attribute__((warn_unused_result))
#else
#define REDLOCK_API
#define REDLOCK_MUST_USE
#endif

/* ---- Version ------------------------------------------------------------- */

#define REDLOCK_VERSION_MAJOR 0
#define REDLOCK_VERSION_MINOR 1
#define REDLOCK_VERSION_PATCH 0
#define REDLOCK_VERSION_STRING "0.1.0"

/** The version of this header for use in `#if`. Version 1.2.3 is 10203. */
#define REDLOCK_VERSION_NUMBER                                                                     \
    (REDLOCK_VERSION_MAJOR * 10000 + REDLOCK_VERSION_MINOR * 100 + REDLOCK_VERSION_PATCH)

/**
 * Get the version of the library that is loaded, which may differ from that of this header.
 *
 * Thread-safe. Does not block.
 *
 * @return A static string of the form "major.minor.patch".
 */
REDLOCK_API const char *redlock_version(void);

/**
 * Check whether this build supports `rediss://` URIs.
 *
 * Thread-safe. Does not block.
 *
 * @return 1 if it does, otherwise 0.
 */
REDLOCK_API int redlock_has_tls(void);

/* ---- Limits -------------------------------------------------------------- */

#define REDLOCK_MAX_NODES 31            /**< Nodes per client. */
#define REDLOCK_MAX_KEY_LEN 4096        /**< Bytes in a key, including the prefix. */
#define REDLOCK_MAX_PREFIX_LEN 256      /**< Bytes in the key prefix. */
#define REDLOCK_MAX_LABEL_LEN 80        /**< Bytes in a holder's label. */
#define REDLOCK_MAX_PASSWORD_LEN 16384  /**< Bytes in a password or user name. */
#define REDLOCK_MAX_TTL_MS 31536000000  /**< Longest TTL: 365 days. */
#define REDLOCK_MAX_WAIT_MS 31536000000 /**< Longest finite wait: 365 days. */
#define REDLOCK_MAX_DRIFT_PPM 500000    /**< Largest drift allowance: half the TTL. */
#define REDLOCK_MAX_LOCKS 1048576       /**< Locks per client, including pending deletions. */

/* Buffer sizes in bytes, including the terminating NUL. */
#define REDLOCK_MESSAGE_LEN 4096 /**< An error message. */
#define REDLOCK_TEXT_LEN 256     /**< A reason given for one node. */
#define REDLOCK_ADDRESS_LEN 256  /**< A node's address. */
#define REDLOCK_OWNER_LEN 128    /**< The value stored at a lock's key. */
#define REDLOCK_TOKEN_LEN 640    /**< An exported lock. */
#define REDLOCK_RUN_ID_LEN 41    /**< A server's run ID. */
#define REDLOCK_SERVER_LEN 32    /**< A server's name and version. */
#define REDLOCK_POLICY_LEN 32    /**< The name of an eviction policy. */

/** A wait without a timeout. */
#define REDLOCK_WAIT_FOREVER INT64_C(-1)

/* ---- Results and errors -------------------------------------------------- */

/** Result codes. Those without `ERR` are outcomes, which a correct program must expect. */
typedef enum redlock_result {
    REDLOCK_OK = 0,           /**< The call succeeded. */
    REDLOCK_PENDING = -1,     /**< The operation is still in progress. */
    REDLOCK_BUSY = -2,        /**< Another owner holds the lock, or the vote was split. */
    REDLOCK_NO_QUORUM = -3,   /**< Too few nodes gave a usable reply. */
    REDLOCK_TIMED_OUT = -4,   /**< The wait ended. redlock_error::cause gives the reason. */
    REDLOCK_EXPIRED = -5,     /**< The lock reached its deadline. */
    REDLOCK_LOST = -6,        /**< The nodes lost the key before the deadline. */
    REDLOCK_CANCELLED = -7,   /**< The operation was cancelled. */
    REDLOCK_QUARANTINED = -8, /**< A quorum needs nodes that are still in quarantine. */

    REDLOCK_ERR_ARGUMENT = -20,       /**< An argument or option is invalid. */
    REDLOCK_ERR_URI = -21,            /**< A node URI is malformed. */
    REDLOCK_ERR_DUPLICATE = -22,      /**< A node is listed twice. */
    REDLOCK_ERR_QUORUM = -23,         /**< The quorum option is out of range. */
    REDLOCK_ERR_TTL = -24,            /**< The TTL is too short to leave any validity. */
    REDLOCK_ERR_KEY = -25,            /**< The key is empty, too long or reserved. */
    REDLOCK_ERR_TOKEN = -26,          /**< The exported token is malformed. */
    REDLOCK_ERR_NODE_LIST = -27,      /**< The token was exported for different nodes. */
    REDLOCK_ERR_STATE = -28,          /**< The call is not allowed in the current state. */
    REDLOCK_ERR_LIMIT = -29,          /**< A limit such as REDLOCK_MAX_LOCKS was exceeded. */
    REDLOCK_ERR_MEMORY = -30,         /**< Memory allocation failed. */
    REDLOCK_ERR_SYSTEM = -31,         /**< A system call failed. */
    REDLOCK_ERR_FORKED = -32,         /**< The client belongs to the parent process. */
    REDLOCK_ERR_UNSUPPORTED = -33,    /**< The feature is not available. */
    REDLOCK_ERR_MISCONFIGURED = -34,  /**< The nodes cannot be used together. */
    REDLOCK_ERR_AUTH = -35,           /**< Rejected credentials prevent a quorum. */
    REDLOCK_ERR_TTL_TOO_LONG = -36,   /**< The TTL exceeds the maximum TTL. */
    REDLOCK_ERR_NOT_INITIALIZED = -37 /**< The operation requires initialized nodes. */
} redlock_result;

/** One node's response to a request. */
typedef enum redlock_vote {
    REDLOCK_VOTE_NONE = 0,        /**< No request was sent, or the call ended before the reply. */
    REDLOCK_VOTE_OURS = 1,        /**< The node granted, extended or released this lock. */
    REDLOCK_VOTE_FREE = 2,        /**< The key did not exist. */
    REDLOCK_VOTE_OTHER_OWNER = 3, /**< The key belongs to another owner. */
    REDLOCK_VOTE_ERROR = 4,       /**< The node replied with an error. */
    REDLOCK_VOTE_TIMEOUT = 5,     /**< No reply arrived within the node timeout. */
    REDLOCK_VOTE_DOWN = 6,        /**< The node is not connected. */
    REDLOCK_VOTE_INELIGIBLE = 7   /**< The node cannot vote. See ::redlock_eligibility. */
} redlock_vote;

/** The result of an operation on one node. */
typedef struct redlock_node_result {
    char address[REDLOCK_ADDRESS_LEN]; /**< The configured address, without credentials. */
    redlock_vote vote;                 /**< The node's response. */
    int64_t elapsed_us;                /**< Time until the reply, or -1 if there was none. */
    char text[REDLOCK_TEXT_LEN];       /**< The server's error or another reason. May be empty. */
    int64_t remaining_ms;          /**< redlock_inspect() only: the key's TTL, or -1 for none. */
    char owner[REDLOCK_OWNER_LEN]; /**< redlock_inspect() only: the start of the key's value. */
} redlock_node_result;

/**
 * The details of one call.
 *
 * Initialize it with REDLOCK_ERROR_INIT or REDLOCK_ERROR_WITH_NODES(). Every call that receives it
 * overwrites the results, also on success, and keeps no pointer to it. It needs no cleanup and can
 * be reused, but not by two threads at once.
 */
typedef struct redlock_error {
    /** Set by the initializer. */
    size_t size;
    /** The result of the call. */
    int code;
    /**
     * After REDLOCK_TIMED_OUT, the result of the last attempt, such as REDLOCK_BUSY or
     * REDLOCK_NO_QUORUM. Otherwise equal to `code`.
     */
    int cause;
    /**
     * One printable line with the cause and per-node reasons. It is empty on success and never
     * contains a password. The wording may change between versions.
     */
    char message[REDLOCK_MESSAGE_LEN];
    /**
     * Optional array, owned by the caller, that receives per-node results in the order of the node
     * list. After REDLOCK_CANCELLED or REDLOCK_PENDING, every vote is REDLOCK_VOTE_NONE.
     */
    redlock_node_result *nodes;
    /** Number of entries in `nodes`. */
    size_t node_capacity;
    /** Set by the initializer. */
    size_t node_size;
    /** Number of entries written. It may be 0 if the call involved no node. */
    size_t node_count;
    /** After redlock_acquire_all(), the index of the key that `message` names. Otherwise 0. */
    size_t key_index;
} redlock_error;

/** Initializer for a ::redlock_error that also stores up to `capacity` results in `array`. */
#define REDLOCK_ERROR_WITH_NODES(array, capacity)                                                  \
    {                                                                                              \
        sizeof(redlock_error), 0, 0, "", (array), (capacity), sizeof(redlock_node_result), 0, 0    \
    }

/** Initializer for a ::redlock_error. */
#define REDLOCK_ERROR_INIT REDLOCK_ERROR_WITH_NODES(NULL, 0)

/**
 * Describe a result code. redlock_error::message is more specific.
 *
 * Thread-safe. Does not block.
 *
 * @param rc  Any result code, including one that this version does not know.
 * @return A static English string, never NULL.
 */
REDLOCK_API const char *redlock_strerror(int rc);

/**
 * Distinguish the normal outcomes of locking from errors that need a fix.
 *
 * Thread-safe. Does not block.
 *
 * @param rc  A result code.
 * @return 0 for the `REDLOCK_ERR_*` codes, and 1 for the others.
 */
REDLOCK_API int redlock_is_outcome(int rc);

/**
 * Get the name of a vote, such as "timeout".
 *
 * Thread-safe. Does not block.
 *
 * @param vote  A vote.
 * @return A static string, never NULL.
 */
REDLOCK_API const char *redlock_vote_name(redlock_vote vote);

/* ---- Clients ------------------------------------------------------------- */

/** The connections to a set of nodes, with one thread for renewals and one for callbacks. */
typedef struct redlock_client redlock_client;

/** Log levels, from least to most detailed. */
enum {
    REDLOCK_LOG_ERROR = 0,
    REDLOCK_LOG_WARNING = 1,
    REDLOCK_LOG_INFO = 2,
    REDLOCK_LOG_DEBUG = 3
};

/**
 * Receive one log line.
 *
 * The threading rules of ::redlock_event_fn apply. The first call may come before
 * redlock_client_new() returns. If the callback falls more than 64 lines behind, the oldest lines
 * are dropped.
 *
 * @param context  The `log_context` option.
 * @param level    One of the `REDLOCK_LOG_*` levels.
 * @param line     Text without a newline, password or complete token. Valid only during the call.
 */
typedef void redlock_log_fn(void *context, int level, const char *line);

/** Client options. Call redlock_options_init() before setting any field. */
typedef struct redlock_options {
    /** Set by redlock_options_init(). */
    size_t size;

    /** The node URIs as an array, for use when the `uris` argument is NULL. Default: NULL. */
    const char *const *nodes;

    /** Number of entries in `nodes`. */
    size_t node_count;

    /** Password for the nodes whose URI has none. Default: NULL. */
    const char *password;

    /**
     * Number of nodes that must grant a lock, from a majority up to all. On initialized nodes it
     * must match the recorded quorum. The default, 0, selects the recorded quorum or else a
     * majority.
     */
    uint32_t quorum;

    /**
     * A nonzero value turns strict mode on: longer TTLs are refused, and a node that may have lost
     * its data cannot vote for `max_ttl_ms` + drift + 1 s. If the nodes were initialized with
     * another maximum, the smaller one limits TTLs and the larger one sets the quarantine. The
     * default, 0, selects standard mode, unless the client finds initialized nodes and follows
     * their maximum.
     */
    int64_t max_ttl_ms;

    /**
     * Allowance for the difference in clock rate between the client and a node. This share of the
     * TTL, plus 2 ms, is subtracted from a lock's validity. Default: 10000 (1%).
     */
    uint32_t drift_ppm;

    /**
     * Time to wait for one node's reply. The default, 0, selects TTL / 20, limited to 20..500 ms.
     */
    int64_t node_timeout_ms;

    /** Timeout for name resolution, connecting, TLS and the handshake together. Default: 1000. */
    int64_t connect_timeout_ms;

    /**
     * A connection is closed and reopened if it receives nothing for this long while a request is
     * pending. A value below node_timeout_ms is raised to match it. Default: 2000.
     */
    int64_t response_timeout_ms;

    /** Text to prepend to every lock key. Default: NULL. */
    const char *prefix;

    /** Name for CLIENT SETNAME. The default, NULL, selects "libredlock". */
    const char *client_name;

    /** Log callback. The default, NULL, disables logging. */
    redlock_log_fn *log;

    /** Argument for `log`. It must stay valid until redlock_client_free() returns. */
    void *log_context;

    /** The most detailed level that is passed to `log`. Default: REDLOCK_LOG_INFO. */
    int log_level;

    /**
     * Set to 1 to drive the client from your own event loop; see redlock_fd(). The client then
     * starts threads only to resolve host names. Default: 0.
     */
    int external_loop;

    /**
     * Set to 1 to let a node vote in strict mode although its `maxmemory-policy` may evict locks.
     * Default: 0.
     */
    int allow_eviction;

    /**
     * PEM file of trusted CAs. The default, NULL, selects the system trust store. Certificates are
     * always verified. A server certificate that is itself in this file is pinned: it needs neither
     * a trusted issuer nor a name that matches the URI. The TLS options require a `rediss://` node.
     */
    const char *ca_file;

    /** PEM file with a client certificate and its chain. Requires `key_file`. Default: NULL. */
    const char *cert_file;

    /** PEM file with the unencrypted private key for `cert_file`. Default: NULL. */
    const char *key_file;

    /**
     * Name to expect in every node's certificate. The default, NULL, selects the host in the URI.
     */
    const char *server_name;

    /**
     * Oldest TLS version to accept: 12 or 13. The default, 0, selects TLS 1.2 or the system's
     * minimum, whichever is newer.
     */
    uint32_t tls_min;

    /**
     * Number of replicas that must acknowledge an acquire or extend (WAIT). Otherwise the call
     * returns REDLOCK_NO_QUORUM. Requires a single node. A lock survives a failover only if one of
     * these replicas is promoted. At most 8 such operations run at once, each on its own
     * connection. Default: 0.
     */
    uint32_t replicas;

    /**
     * Time to wait for the replicas. WAIT is a second request, so with `replicas` an attempt or
     * extend can block for this time and one more node timeout. Default: 100.
     */
    int64_t replica_timeout_ms;

    /**
     * Set to 1 to speed up the start of a short-lived program that has no `ca_file`. Servers are
     * verified against the system's certificate directory first. Only if that fails is the system's
     * CA bundle parsed, which stalls the client for tens of milliseconds. Leave it unset if the
     * bundle rejects a certificate that the directory trusts. Default: 0.
     */
    int defer_ca_bundle;

    /**
     * Text that identifies this client as a holder, such as its host name and process ID. It is
     * stored in the value of every lock that the client acquires; see redlock_owner_label(). Use at
     * most REDLOCK_MAX_LABEL_LEN printable ASCII characters. Default: NULL.
     */
    const char *label;
} redlock_options;

/**
 * Set client options of `size` bytes to the defaults. C programs call redlock_options_init().
 */
REDLOCK_API void redlock_options_init_sized(redlock_options *options, size_t size);

/**
 * Set client options to their defaults.
 *
 * Thread-safe. Does not block.
 *
 * @param options  The struct to initialize. It needs no cleanup.
 */
static inline void redlock_options_init(redlock_options *options)
{
    redlock_options_init_sized(options, sizeof *options);
}

/**
 * Create a client and start connecting in the background.
 *
 * A URI has one of these forms:
 * - `redis://[[user][:password]@]host[:port][/database]`, with an IPv6 host in brackets
 * - `rediss://...`, the same with TLS
 * - `unix://[[user][:password]@]/path[?db=database]`
 *
 * Percent-encode special characters, including commas and spaces, in the user, password and path.
 * Append `?proxy=1` for a proxy such as twemproxy, which forwards only commands with a key.
 *
 * Thread-safe. Reads the TLS files, but does not wait for the network.
 *
 * @param uris     URIs of independent servers, separated by commas or whitespace. NULL selects the
 *                 `nodes` option.
 * @param options  Options, or NULL for the defaults. The struct and all strings are copied.
 * @param client   Receives the client, which the caller frees with redlock_client_free().
 * @param error    Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK, REDLOCK_ERR_URI, REDLOCK_ERR_DUPLICATE, REDLOCK_ERR_QUORUM,
 *         REDLOCK_ERR_UNSUPPORTED, REDLOCK_ERR_LIMIT, REDLOCK_ERR_MEMORY or REDLOCK_ERR_SYSTEM. An
 *         unreachable node is not an error here.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_client_new(const char *uris,
                                                    const redlock_options *options,
                                                    redlock_client **client, redlock_error *error);

/**
 * Finish pending releases, deliver the remaining callbacks and free the client.
 *
 * Release or detach every lock first: remaining handles are freed, but their keys stay until they
 * expire. No other thread may be using the client or cancelling those locks. Do not call this from
 * a callback, or while holding a mutex that a callback takes. No callback runs after it returns.
 *
 * Blocks for the callbacks and for releases begun by redlock_start_release(), plus at most one node
 * timeout (500 ms unless set) for slow nodes.
 *
 * @param client  A client, or NULL.
 */
REDLOCK_API void redlock_client_free(redlock_client *client);

/**
 * Wait until a quorum of nodes is connected and can vote.
 *
 * Use this at start-up or in a readiness check. It is optional, because redlock_acquire() waits for
 * connections too. In strict mode it also waits out the quarantine of restarted nodes. It takes no
 * lock, so it does not test write permissions or fencing.
 *
 * Thread-safe. Blocks for at most `timeout_ms`.
 *
 * @param client      A client.
 * @param timeout_ms  Milliseconds to wait, 0 to check once, or REDLOCK_WAIT_FOREVER. Must be 0 with
 *                    `external_loop`.
 * @param error       Receives the reason for each node that cannot vote. May be NULL.
 * @return REDLOCK_OK; REDLOCK_TIMED_OUT; REDLOCK_ERR_MISCONFIGURED if the nodes cannot be used
 *         together; REDLOCK_ERR_STATE, REDLOCK_ERR_ARGUMENT or REDLOCK_ERR_FORKED.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_wait_ready(redlock_client *client, int64_t timeout_ms,
                                                    redlock_error *error);

/** Selects every node in redlock_set_credentials(). */
#define REDLOCK_ALL_NODES SIZE_MAX

/**
 * Replace the credentials for future connections, for example when an access token is rotated.
 *
 * Established connections and held locks are not affected. The client reconnects with the new
 * credentials when a server closes the connection or replies NOAUTH. This call does not check them.
 * It is thread-safe and does not wait for the network.
 *
 * @param client   The client.
 * @param node     Index in the node list, starting at 0, or REDLOCK_ALL_NODES.
 * @param user     ACL user name, or NULL to keep the current one. It is copied.
 * @param password The new password, without percent-encoding. It is copied.
 * @param error    Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK, REDLOCK_ERR_ARGUMENT, REDLOCK_ERR_LIMIT, REDLOCK_ERR_FORKED, or
 *         REDLOCK_ERR_MEMORY, in which case only some of the nodes may have been updated.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_set_credentials(redlock_client *client, size_t node,
                                                         const char *user, const char *password,
                                                         redlock_error *error);

/* ---- Cancellation -------------------------------------------------------- */

/** Interrupts the operations of all locks that have it as their `cancel` option. */
typedef struct redlock_cancel_handle redlock_cancel_handle;

/**
 * Create a cancel handle. Locks of different clients may share it.
 *
 * Thread-safe. Does not block.
 *
 * @param cancel  Receives the handle, which the caller frees with redlock_cancel_free().
 * @return REDLOCK_OK or REDLOCK_ERR_MEMORY.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_cancel_new(redlock_cancel_handle **cancel);

/**
 * Make all current and future operations that use this handle return REDLOCK_CANCELLED.
 *
 * The keys of a cancelled acquire or release are still deleted in the background. The handle cannot
 * be reset. In a forked child, the call does nothing.
 *
 * Thread-safe, also with `external_loop`, but not usable in a signal handler. Does not block.
 *
 * @param cancel  A cancel handle.
 */
REDLOCK_API void redlock_cancel(redlock_cancel_handle *cancel);

/**
 * Free a cancel handle.
 *
 * No lock or other thread may still be using it. Does not block.
 *
 * @param cancel  A cancel handle, or NULL.
 */
REDLOCK_API void redlock_cancel_free(redlock_cancel_handle *cancel);

/* ---- Locks --------------------------------------------------------------- */

/** One acquisition of a lock. Releasing or detaching it frees the handle. */
typedef struct redlock_lock redlock_lock;

/** Events of a lock. See ::redlock_event_fn and redlock_event_fd(). */
typedef enum redlock_event {
    /** There is no unread event. */
    REDLOCK_EVENT_NONE = 0,
    /** An asynchronous acquire or extend has ended. Call redlock_poll_result(). */
    REDLOCK_EVENT_DONE = 1,
    /** Automatic renewal moved the deadline. */
    REDLOCK_EVENT_RENEWED = 2,
    /** A renewal failed. It is retried while the lock is valid. */
    REDLOCK_EVENT_RENEWAL_FAILING = 3,
    /**
     * The lock is no longer held. Raised once, and due `min_validity_ms` before the deadline at the
     * latest. An overloaded machine delivers it late.
     */
    REDLOCK_EVENT_LOST = 4,
    /**
     * The deadline moved earlier, for example after a clock jump, a node restart or an extend with
     * a shorter TTL. Read redlock_deadline_ns() again. Automatic renewal starts immediately.
     */
    REDLOCK_EVENT_SHORTENED = 5,
    /** The last callback of a handle. Its context may now be freed. */
    REDLOCK_EVENT_CLOSED = 6
} redlock_event;

/**
 * Receive the events of a lock, starting after the call that creates the handle has set `*lock`.
 *
 * A client's callbacks run one at a time on its callback thread. They may block, and may call any
 * function except redlock_client_free(). A slow callback delays the client's other callbacks, but
 * not renewals, other calls or redlock_event_fd(). If an event recurs before it is delivered, only
 * its latest occurrence is reported. With `external_loop`, callbacks run inside redlock_process()
 * and redlock_client_free(), and must not block.
 *
 * Releasing or detaching a lock discards its undelivered events and never waits for a callback, so
 * one callback may still be starting or running afterwards. REDLOCK_EVENT_CLOSED follows exactly
 * once, possibly before the release returns. A call that returns no handle causes no callback.
 *
 * If another thread releases the lock during the callback, a running redlock_extend() returns
 * REDLOCK_CANCELLED, the lock reads as not held, and further operations return REDLOCK_ERR_STATE. A
 * callback may release its own lock, provided that no other thread uses the handle afterwards.
 *
 * @param context  The `event_context` option.
 * @param lock     The lock. It stays valid until the callback returns.
 * @param event    The event.
 */
typedef void redlock_event_fn(void *context, redlock_lock *lock, redlock_event event);

/** Lock options. Call redlock_lock_options_init() before setting any field. */
typedef struct redlock_lock_options {
    /** Set by redlock_lock_options_init(). */
    size_t size;

    /** Time to keep trying, or REDLOCK_WAIT_FOREVER. The default, 0, makes one attempt. */
    int64_t wait_ms;

    /** Initial delay between attempts, at least 1. Default: 10. */
    int64_t retry_base_ms;

    /**
     * The delay grows up to this value, with jitter. Must be at least `retry_base_ms`. Default:
     * 150.
     */
    int64_t retry_cap_ms;

    /** The lock counts as held only while more than this time remains. Default: 0. */
    int64_t min_validity_ms;

    /**
     * Set to 1 to renew the lock in the background, after a third of (TTL - `min_validity_ms`).
     * Renewals due within min(10 ms, TTL / 64) of each other are batched. Default: 0.
     */
    int renew;

    /**
     * Renewal stops and the lock is lost after this total time, which must exceed
     * `min_validity_ms`. The default, 0, sets no limit.
     */
    int64_t max_hold_ms;

    /** Event callback. Default: NULL. */
    redlock_event_fn *on_event;

    /**
     * Argument for `on_event`. It must stay valid until REDLOCK_EVENT_CLOSED, or until
     * redlock_client_free() returns.
     */
    void *event_context;

    /**
     * Cancel handle, which must stay valid until the lock is released or detached, or its client is
     * freed. Default: NULL.
     */
    redlock_cancel_handle *cancel;

    /**
     * Set to 1 to obtain a fencing token; see redlock_fencing_token(). Requires initialized nodes
     * that allow scripts, and cannot be combined with `replicas`. Default: 0.
     */
    int fence;

    /** Length of a binary key in bytes. The default, 0, means that the key is a C string. */
    size_t key_len;

    /**
     * Keep the key for at least this long after the acquire, so that a short scheduled job runs on
     * only one host. An earlier release does not wait: it sets the key to expire after the
     * remainder, and until then no client can acquire the lock, including this one. The minimum may
     * exceed the lock's TTL, but not the maximum TTL of strict mode. It adds no validity, and the
     * key of a holder that crashes still expires with its TTL. Hosts that start together can split
     * the vote and all skip the job, so also set a short `wait_ms`, well below the minimum.
     * Default: 0.
     */
    int64_t min_hold_ms;
} redlock_lock_options;

/**
 * Set lock options of `size` bytes to the defaults. C programs call redlock_lock_options_init().
 */
REDLOCK_API void redlock_lock_options_init_sized(redlock_lock_options *options, size_t size);

/**
 * Set lock options to their defaults.
 *
 * Thread-safe. Does not block.
 *
 * @param options  The struct to initialize. It needs no cleanup.
 */
static inline void redlock_lock_options_init(redlock_lock_options *options)
{
    redlock_lock_options_init_sized(options, sizeof *options);
}

/**
 * Acquire a lock.
 *
 * Sends `SET key value NX PX ttl` with a random value to all nodes in parallel, and succeeds once a
 * quorum has granted it. The lock is valid for the TTL, minus the elapsed time and the drift
 * allowance. After a failure, any keys that were set are deleted in the background.
 *
 * Thread-safe. Blocks for at most `wait_ms`. Without a wait, blocks for at most the connect timeout
 * plus one node timeout. The `fence` option can add a second node timeout, because storing the
 * fencing token may take another round of requests. Not available with `external_loop`.
 *
 * @code
 * redlock_error error = REDLOCK_ERROR_INIT;
 * redlock_lock *lock;
 * int rc = redlock_acquire(client, "job", 30000, NULL, &lock, &error);
 *
 * if (rc == REDLOCK_OK) {
 *     run_job();
 *     rc = redlock_release(lock, &error);
 * }
 * if (rc != REDLOCK_OK)
 *     fprintf(stderr, "%s\n", error.message);
 * @endcode
 *
 * @param client   A client.
 * @param key      The key, which is copied. It must not start with "libredlock:". For a binary key,
 *                 set the `key_len` option.
 * @param ttl_ms   Milliseconds until the nodes delete the key, unless the lock is extended.
 * @param options  Options, or NULL for one attempt without renewal. They are copied.
 * @param lock     Receives the handle on success. The caller must pass it to redlock_release() or
 *                 redlock_detach().
 * @param error    Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK                   The lock is held.
 * @retval REDLOCK_BUSY                 Another owner holds the lock or is acquiring it.
 * @retval REDLOCK_NO_QUORUM            Too few nodes gave a usable reply.
 * @retval REDLOCK_QUARANTINED          A quorum is possible once a quarantine has ended.
 * @retval REDLOCK_EXPIRED              The quorum replied after the validity was used up.
 * @retval REDLOCK_ERR_AUTH             The nodes rejected the credentials.
 * @retval REDLOCK_TIMED_OUT            With a wait, the five failures above are retried, and this
 *                                      replaces them. redlock_error::cause has the last one.
 * @retval REDLOCK_CANCELLED            redlock_cancel() was called.
 * @retval REDLOCK_ERR_TTL_TOO_LONG     The TTL or `min_hold_ms` exceeds the maximum TTL.
 * @retval REDLOCK_ERR_NOT_INITIALIZED  `fence` is set, but the nodes are not initialized.
 * @retval REDLOCK_ERR_MISCONFIGURED    A node is unsuitable, such as a replica or a duplicate. Once
 *                                      the client has held a lock, such a node only loses its vote.
 * @return Otherwise REDLOCK_ERR_TTL, REDLOCK_ERR_KEY, REDLOCK_ERR_STATE, REDLOCK_ERR_UNSUPPORTED,
 *         REDLOCK_ERR_LIMIT, REDLOCK_ERR_MEMORY or REDLOCK_ERR_SYSTEM.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_acquire(redlock_client *client, const char *key,
                                                 int64_t ttl_ms,
                                                 const redlock_lock_options *options,
                                                 redlock_lock **lock, redlock_error *error);

/**
 * Make a held lock expire `ttl_ms` from now.
 *
 * Succeeds if the key is still on a quorum of the nodes that granted the lock in time or joined it
 * in a later extend. A failed extend never creates a key. A TTL below the remaining time lowers the
 * handle's deadline at once, even if the call fails, but does not make the keys expire earlier.
 *
 * Thread-safe, with one operation per lock at a time. Blocks for at most the connect timeout plus
 * one node timeout. Not available with `external_loop`.
 *
 * @param lock    A held or imported lock.
 * @param ttl_ms  The new TTL in milliseconds, or 0 to reuse the current one.
 * @param error   Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK; REDLOCK_EXPIRED or REDLOCK_LOST if the lock has ended; REDLOCK_NO_QUORUM or
 *         REDLOCK_ERR_AUTH, after which the lock stays valid until its deadline; REDLOCK_ERR_STATE
 *         if another operation is running; REDLOCK_CANCELLED, REDLOCK_ERR_TTL,
 *         REDLOCK_ERR_TTL_TOO_LONG, REDLOCK_ERR_MISCONFIGURED or REDLOCK_ERR_MEMORY.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_extend(redlock_lock *lock, int64_t ttl_ms,
                                                redlock_error *error);

/**
 * Release a lock and free its handle, whatever the result.
 *
 * Deletes the key wherever it still has this lock's value, unless `min_hold_ms` keeps it. Slow
 * nodes are handled in the background. A running asynchronous operation is cancelled. A lock that
 * has expired or been lost must also be released.
 *
 * Any thread may call this, as the last use of the handle. Blocks for at most one node timeout, or
 * two while connecting. For an imported lock, the bound is the connect timeout plus one node
 * timeout. With `external_loop` it does not block, and redlock_process() sends the requests.
 *
 * @param lock   A lock handle. NULL is harmless and returns REDLOCK_ERR_ARGUMENT.
 * @param error  Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK if a quorum still had the lock; REDLOCK_EXPIRED or REDLOCK_LOST if it had
 *         ended; REDLOCK_NO_QUORUM, REDLOCK_ERR_AUTH, REDLOCK_CANCELLED or (with `external_loop`)
 *         REDLOCK_PENDING if that is unknown; REDLOCK_ERR_STATE in the callback of a lock that is
 *         already being released. If an asynchronous acquire failed, its result is repeated.
 */
REDLOCK_API int redlock_release(redlock_lock *lock, redlock_error *error);

/* ---- Several keys at once ------------------------------------------------ */

/**
 * Acquire several keys, all or none.
 *
 * The keys are acquired one at a time in byte order, so calls with overlapping sets cannot
 * deadlock. Earlier keys stay held and are renewed while the call waits for a later one. If one of
 * them is lost, the call starts again while `wait_ms` allows. After a failure, all keys are deleted
 * in the background, regardless of `min_hold_ms`, and no callback runs.
 *
 * Each key has an ordinary handle with its own deadline, fencing token and events. The set is valid
 * only while all of them are held; see redlock_remaining_all_ms(). The validity of an earlier key
 * counts from its last renewal, so it can be well below `ttl_ms` when the call returns.
 *
 * Thread-safe. Blocks for at most `wait_ms`, plus one redlock_acquire() without a wait per key.
 * Not available with `external_loop`.
 *
 * @param client   A client.
 * @param keys     Distinct keys in any order. They are copied.
 * @param count    Number of keys, at least 1.
 * @param ttl_ms   The TTL of each key in milliseconds.
 * @param options  Options for every key, or NULL. `wait_ms` covers the whole call. `min_hold_ms`
 *                 and `max_hold_ms` count from its success. A nonzero `key_len` is the length of
 *                 every key.
 * @param locks    Receives `count` handles in the order of `keys`. The caller must release them.
 * @param error    Receives the details of a failure, and with several keys the one that could not
 *                 be acquired. May be NULL.
 * @return A result of redlock_acquire(). REDLOCK_ERR_KEY if a key is listed twice.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_acquire_all(redlock_client *client,
                                                     const char *const *keys, size_t count,
                                                     int64_t ttl_ms,
                                                     const redlock_lock_options *options,
                                                     redlock_lock **locks, redlock_error *error);

/**
 * Get the time until the earliest deadline of several locks.
 *
 * Thread-safe. Does not block.
 *
 * @param locks  Lock handles.
 * @param count  Number of handles.
 * @return Milliseconds, rounded down, or 0 if any lock is not held or `count` is 0.
 */
REDLOCK_API int64_t redlock_remaining_all_ms(redlock_lock *const *locks, size_t count);

/**
 * Release several locks and free all of their handles, whatever the result.
 *
 * Thread safety and blocking are as for one redlock_release() per lock.
 *
 * @param locks  Lock handles.
 * @param count  Number of handles.
 * @param error  Receives the details of the first failure. May be NULL.
 * @return REDLOCK_OK, or the first failure of redlock_release().
 */
REDLOCK_API int redlock_release_all(redlock_lock *const *locks, size_t count, redlock_error *error);

/* ---- State of a lock ----------------------------------------------------- */

/**
 * Check by the local clock whether a lock is valid. To ask the nodes, use redlock_verify().
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return 1 if the lock is held and more than `min_validity_ms` remains, otherwise 0.
 */
REDLOCK_API int redlock_is_held(const redlock_lock *lock);

/**
 * Get the time until a lock's deadline.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return Milliseconds, rounded down, or 0 if redlock_is_held() would return 0.
 */
REDLOCK_API int64_t redlock_remaining_ms(const redlock_lock *lock);

/**
 * Get the time at which a lock expires. It is meaningful only on this machine.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return Nanoseconds on CLOCK_BOOTTIME (Linux) or CLOCK_MONOTONIC, or 0 if the lock is not
 *         acquired, lost or being released.
 */
REDLOCK_API int64_t redlock_deadline_ns(const redlock_lock *lock);

/**
 * Get the TTL of the acquire, import or last successful extend. Renewals use this TTL.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The TTL in milliseconds, or 0 if `lock` is NULL or belongs to a parent process.
 */
REDLOCK_API int64_t redlock_ttl_ms(const redlock_lock *lock);

/**
 * Check that a quorum of the nodes that granted this lock still stores it.
 *
 * Unlike redlock_is_held(), this asks the nodes, so it notices a deleted or evicted key. It only
 * reads the key, and a missing key does not change the handle. The lock can end right after a
 * successful check, so this does not replace a fencing token.
 *
 * Thread-safe, but the handle must stay valid until the call returns. Blocks until every node has
 * replied or timed out, like redlock_inspect(). Not available with `external_loop`.
 *
 * @param lock   A held or imported lock.
 * @param error  Receives the details of a failure and each node's reply. May be NULL.
 * @return REDLOCK_OK; REDLOCK_LOST if too few nodes store the lock; REDLOCK_EXPIRED if its deadline
 *         has passed; REDLOCK_NO_QUORUM, REDLOCK_QUARANTINED or REDLOCK_ERR_AUTH if too few nodes
 *         replied to decide; REDLOCK_ERR_STATE, REDLOCK_ERR_ARGUMENT, REDLOCK_ERR_MEMORY or
 *         REDLOCK_ERR_FORKED.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_verify(const redlock_lock *lock, redlock_error *error);

/**
 * Get the fencing token of a lock that was acquired with the `fence` option.
 *
 * The token is larger than that of every earlier holder of the key, regardless of clocks, unless a
 * majority of the nodes loses its data. Send it with each write, and have the resource reject a
 * token below the largest that it has seen. See Martin Kleppmann, "How to do distributed locking"
 * (2016).
 *
 * Tokens start at the Unix time in microseconds, may have gaps, and never exceed 2^52. A lock keeps
 * its token when it is extended or lost.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The positive token, or REDLOCK_ERR_STATE if the lock is not fenced or was never held.
 */
REDLOCK_API int64_t redlock_fencing_token(const redlock_lock *lock);

/**
 * Copy the value that the nodes store at the lock's key, for example to log it.
 *
 * The value is 32 random hexadecimal digits, then `:redlock`, then `:` and the label if there is
 * one.
 *
 * Thread-safe. Does not block, and does not change the lock.
 *
 * @param lock        A held or imported lock.
 * @param owner       Receives a printable, NUL-terminated string.
 * @param owner_size  Size of `owner` in bytes, at least REDLOCK_OWNER_LEN.
 * @return REDLOCK_OK; REDLOCK_ERR_STATE if the lock is not acquired, lost or being released;
 *         REDLOCK_ERR_ARGUMENT or REDLOCK_ERR_FORKED.
 */
REDLOCK_API int redlock_owner(const redlock_lock *lock, char *owner, size_t owner_size);

/**
 * Find the holder's label in the value of a lock.
 *
 * Thread-safe. Does not block.
 *
 * @param owner  A value from redlock_owner(), redlock_inspect() or redlock_list(), or NULL.
 * @return A pointer into `owner`, which is an empty string if the holder set no `label`. NULL if
 *         the value does not have this library's format.
 */
REDLOCK_API const char *redlock_owner_label(const char *owner);

/**
 * Count how many of the nodes that store a lock can lose the key before the quorum is lost.
 *
 * An unreachable node counts until its copy expires, so check redlock_health() as well to learn
 * whether a renewal can succeed. Renewal raises the margin again when nodes come back.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The number of spare nodes, or -1 if the lock is not held.
 */
REDLOCK_API int redlock_margin(const redlock_lock *lock);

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
 * Get a descriptor that is readable while the lock has an unread event.
 *
 * The lock owns the descriptor and closes it on release or detach. Poll it and call
 * redlock_next_event(), but do not read or close it.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The descriptor, REDLOCK_ERR_STATE, REDLOCK_ERR_MEMORY or REDLOCK_ERR_SYSTEM.
 */
REDLOCK_API int redlock_event_fd(redlock_lock *lock);

/**
 * Take a lock's oldest unread event. Taking the last one makes redlock_event_fd() unreadable.
 * REDLOCK_EVENT_RENEWED and REDLOCK_EVENT_CLOSED go only to the callback.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The event, or REDLOCK_EVENT_NONE.
 */
REDLOCK_API redlock_event redlock_next_event(redlock_lock *lock);

/* ---- Passing a lock to another process ----------------------------------- */

/**
 * Share a lock with another process, which passes the token to redlock_import().
 *
 * The token carries the owner value, the TTL, the fencing token and the nodes that have granted the
 * lock so far. Any process with the token can extend and release the lock.
 *
 * Exporting changes the lock. If this handle loses it, the keys are left for the other holder, and
 * in standard mode an extend needs EVAL from now on. Use redlock_owner() to identify a lock, and
 * redlock_detach() to hand it over completely.
 *
 * Thread-safe. Does not block.
 *
 * @param lock        A held or imported lock. The caller must still pass it to redlock_release() or
 *                    redlock_detach().
 * @param token       Receives a printable, NUL-terminated string.
 * @param token_size  Size of `token` in bytes, at least REDLOCK_TOKEN_LEN.
 * @param error       Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK; REDLOCK_ERR_STATE if the lock is not acquired, lost or being released;
 *         REDLOCK_ERR_ARGUMENT or REDLOCK_ERR_FORKED.
 */
REDLOCK_API int redlock_export(redlock_lock *lock, char *token, size_t token_size,
                               redlock_error *error);

/**
 * Hand a lock over to another process: stop renewal, export the lock and free the handle.
 *
 * The keys stay on the nodes until their TTL ends. After a failure, renewal may remain stopped. The
 * call first waits for a running renewal and for outstanding replies to the acquire, so that the
 * token names every node that granted the lock in time. It waits for those grants only while half
 * of the TTL remains.
 *
 * Thread safety is as for redlock_release(). Blocks for at most one node timeout. With
 * `external_loop` it returns REDLOCK_PENDING instead: call it again after redlock_process().
 *
 * @param lock        A held or imported lock. It is freed only if the result is REDLOCK_OK.
 * @param token       Receives the token for redlock_import().
 * @param token_size  Size of `token` in bytes, at least REDLOCK_TOKEN_LEN.
 * @param error       Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK; REDLOCK_PENDING; REDLOCK_EXPIRED or REDLOCK_LOST if the lock has ended;
 *         REDLOCK_ERR_STATE, REDLOCK_ERR_ARGUMENT or REDLOCK_ERR_FORKED.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_detach(redlock_lock *lock, char *token, size_t token_size,
                                                redlock_error *error);

/**
 * Create a lock handle from a token written by redlock_export() or redlock_detach().
 *
 * The handle has the fencing token and the TTL of the exported lock, limited to the client's
 * maximum TTL. It is not held or renewed until redlock_extend() succeeds, because only the nodes
 * know the remaining time. A node that has restarted since the export counts only if it keeps every
 * write across a restart.
 *
 * The lock keeps its label and the rest of its minimum hold. The time since the export is deducted
 * from that minimum according to the wall clocks of the two hosts.
 *
 * Thread-safe. Does not block and sends nothing.
 *
 * @param client   A client with the same node addresses as the exporter, in any order.
 * @param key      The key of the exported lock.
 * @param token    The token. It is not retained.
 * @param options  Lock options, or NULL for the defaults. `wait_ms`, `fence` and `min_hold_ms`
 *                 must be valid, but have no effect.
 * @param lock     Receives the handle. The caller must pass it to redlock_release() or
 *                 redlock_detach().
 * @param error    Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK; REDLOCK_ERR_TOKEN if the token is malformed; REDLOCK_ERR_NODE_LIST if it
 *         belongs to other nodes; or an argument or resource error of redlock_acquire().
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_import(redlock_client *client, const char *key,
                                                const char *token,
                                                const redlock_lock_options *options,
                                                redlock_lock **lock, redlock_error *error);

/* ---- Asynchronous operations --------------------------------------------- */

/**
 * Start redlock_acquire() without waiting for its result.
 *
 * REDLOCK_EVENT_DONE follows, and redlock_poll_result() then has the result. Release the handle
 * even if the acquire fails. A connection is closed at 65536 unanswered requests, so start fewer
 * operations than that at once.
 *
 * Thread-safe. Does not block.
 *
 * @param client   A client.
 * @param key      The key, which is copied. It must not start with "libredlock:". For a binary key,
 *                 set the `key_len` option.
 * @param ttl_ms   Milliseconds until the nodes delete the key, unless the lock is extended.
 * @param options  Options, or NULL for one attempt without renewal. They are copied.
 * @param lock     Receives the handle on success. The caller must pass it to redlock_release() or
 *                 redlock_detach().
 * @param error    Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK if the operation has started, which does not mean that the lock is held.
 *         Otherwise REDLOCK_CANCELLED, or an argument or resource error of redlock_acquire().
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_start_acquire(redlock_client *client, const char *key,
                                                       int64_t ttl_ms,
                                                       const redlock_lock_options *options,
                                                       redlock_lock **lock, redlock_error *error);

/**
 * Start redlock_extend() without waiting for its result.
 *
 * REDLOCK_EVENT_DONE follows, and redlock_poll_result() then has the result.
 *
 * Thread-safe, with one operation per lock at a time. Does not block.
 *
 * @param lock    A held or imported lock.
 * @param ttl_ms  The new TTL in milliseconds, or 0 to reuse the current one.
 * @param error   Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK if the operation has started; REDLOCK_CANCELLED, REDLOCK_ERR_STATE,
 *         REDLOCK_ERR_TTL or REDLOCK_ERR_TTL_TOO_LONG.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_start_extend(redlock_lock *lock, int64_t ttl_ms,
                                                      redlock_error *error);

/**
 * Receive the result of redlock_start_release().
 *
 * Called exactly once, before REDLOCK_EVENT_CLOSED. The threading rules of ::redlock_event_fn
 * apply.
 *
 * @param context  The argument of redlock_start_release().
 * @param lock     Valid until the callback returns. redlock_poll_result() gives the details of a
 *                 failure.
 * @param result   A result of redlock_release().
 */
typedef void redlock_release_fn(void *context, const redlock_lock *lock, int result);

/**
 * Start redlock_release() without waiting for its result.
 *
 * The library takes over the handle and frees it when the release has ended. Do not release it
 * again. The lock's cancel handle no longer applies.
 *
 * Any thread may call this, as the last use of the handle. Does not block.
 *
 * @param lock         A lock handle.
 * @param on_released  Receives the result. May be NULL.
 * @param context      Argument for `on_released`. It must stay valid until that call.
 * @return REDLOCK_OK; REDLOCK_ERR_STATE in the callback of a lock that is already being released;
 *         or REDLOCK_ERR_MEMORY, after which the caller still owns the handle.
 */
REDLOCK_API int redlock_start_release(redlock_lock *lock, redlock_release_fn *on_released,
                                      void *context);

/**
 * Get the result of a lock's latest operation.
 *
 * Thread-safe. Does not block.
 *
 * @param lock   A lock handle.
 * @param error  Receives the details of a failure. May be NULL.
 * @return REDLOCK_PENDING while the operation runs, and then the result of the corresponding
 *         blocking function. REDLOCK_ERR_STATE if the handle is closed.
 */
REDLOCK_API int redlock_poll_result(const redlock_lock *lock, redlock_error *error);

/* ---- External event loops ------------------------------------------------ */

/**
 * Get the descriptor that an event loop polls for a client with `external_loop`.
 *
 * Wait until it is readable or redlock_next_timeout_ms() has passed, and then call
 * redlock_process(). Use the asynchronous operations with such a client. Only one thread at a time
 * may use the client and its locks, even with functions that are described as thread-safe.
 *
 * Does not block.
 *
 * @param client  A client.
 * @return A descriptor that the client owns; REDLOCK_ERR_STATE without `external_loop`; or
 *         REDLOCK_ERR_UNSUPPORTED if the system has no epoll.
 */
REDLOCK_API int redlock_fd(const redlock_client *client);

/**
 * Get the time until redlock_process() must be called.
 *
 * One thread at a time. Does not block.
 *
 * @param client  A client.
 * @return Milliseconds, rounded up, or -1 if no timer is set or the client has no `external_loop`.
 */
REDLOCK_API int64_t redlock_next_timeout_ms(const redlock_client *client);

/**
 * Send requests, read replies, and run timers and one batch of callbacks.
 *
 * Requests are sent only here, but a lock's validity counts from the call that started it. If more
 * callbacks are due, redlock_fd() stays readable and redlock_next_timeout_ms() returns 0.
 *
 * One thread at a time. Does not block.
 *
 * @param client  A client.
 * @return REDLOCK_OK, or REDLOCK_ERR_STATE in a callback or without `external_loop`.
 */
REDLOCK_API int redlock_process(redlock_client *client);

/* ---- Monitoring ---------------------------------------------------------- */

/** Whether a key has a holder. */
typedef enum redlock_holder {
    REDLOCK_HOLDER_UNKNOWN = 0, /**< The nodes that did not reply could complete a quorum. */
    REDLOCK_HOLDER_NONE = 1,    /**< No owner has a quorum. */
    REDLOCK_HOLDER_ONE = 2      /**< One owner has the key on a quorum of the nodes. */
} redlock_holder;

/**
 * The state of a key, from redlock_inspect() or redlock_list(). If the most common value has no
 * quorum, `remaining_ms` is the time until its last copy expires.
 */
typedef struct redlock_inspection {
    redlock_holder holder;         /**< Whether the key has a holder. */
    int64_t remaining_ms;          /**< Time until the quorum expires, or -1 for no TTL. */
    uint32_t votes;                /**< Number of nodes that store the most common value. */
    char owner[REDLOCK_OWNER_LEN]; /**< The start of that value, made printable. */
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
 * Look up the holder of a key. The result may be out of date by the time the call returns.
 *
 * Thread-safe. Blocks for at most the connect timeout plus one node timeout. Not available with
 * `external_loop`.
 *
 * @param client      A client.
 * @param key         The key, without the client's prefix.
 * @param key_len     Length of a binary key in bytes, or 0 for a C string.
 * @param inspection  Receives the summary.
 * @param nodes       Receives one entry per node. Any existing key is REDLOCK_VOTE_OTHER_OWNER. May
 *                    be NULL.
 * @param node_count  Capacity of `nodes`.
 * @param error       Receives the details of a failure. May be NULL.
 * @return REDLOCK_OK, even if no node replied; REDLOCK_ERR_KEY, REDLOCK_ERR_STATE or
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

/** The state of the connection to a node. */
typedef enum redlock_node_state {
    REDLOCK_NODE_DOWN = 0,       /**< Waiting to reconnect. */
    REDLOCK_NODE_CONNECTING = 1, /**< Resolving the name, connecting or in the handshake. */
    REDLOCK_NODE_READY = 2       /**< Connected. */
} redlock_node_state;

/** Whether a node can vote, or why it cannot. */
typedef enum redlock_eligibility {
    REDLOCK_ELIGIBILITY_UNKNOWN = 0,         /**< It has not been connected yet. */
    REDLOCK_ELIGIBILITY_CAN_VOTE = 1,        /**< It can grant locks. */
    REDLOCK_ELIGIBILITY_QUARANTINED = 2,     /**< It may have lost a lock that is still valid. */
    REDLOCK_ELIGIBILITY_CLOCK_JUMP = 3,      /**< Its clock jumped, so keys expired early. */
    REDLOCK_ELIGIBILITY_RETIRED = 4,         /**< An administrator retired it. */
    REDLOCK_ELIGIBILITY_UNREADABLE = 5,      /**< It refuses a command that strict mode needs. */
    REDLOCK_ELIGIBILITY_REPLICA = 6,         /**< It is a replica. */
    REDLOCK_ELIGIBILITY_DUPLICATE = 7,       /**< It is the same server as an earlier node. */
    REDLOCK_ELIGIBILITY_CONFIG_MISMATCH = 8, /**< Its membership record does not match. */
    REDLOCK_ELIGIBILITY_EVICTING = 9,        /**< Its maxmemory-policy may evict locks. */
    REDLOCK_ELIGIBILITY_UNSUPPORTED = 10     /**< It is a Redis Cluster node or a Sentinel. */
} redlock_eligibility;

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

/** The settings in effect, combined from the options and the nodes' membership records. */
typedef struct redlock_membership {
    /** Set this to `sizeof(redlock_membership)`. */
    size_t size;
    /** 1 if any node is known to be initialized. */
    int initialized;
    /** Number of nodes that must grant a lock. */
    uint32_t quorum;
    /** The TTL limit, or 0 in standard mode. */
    int64_t max_ttl_ms;
    /** Length of a quarantine, or 0 in standard mode. */
    int64_t quarantine_ms;
    /**
     * The longest TTL that the membership records allow for, or 0 if the nodes are not initialized.
     * The strict guarantee requires at least this `max_ttl_ms` on every client.
     */
    int64_t node_max_ttl_ms;
} redlock_membership;

/**
 * Get the quorum, maximum TTL and related settings in effect. Initialized nodes store these, so
 * they can change when a node connects.
 *
 * Thread-safe. Does not block.
 *
 * @param client      A client.
 * @param membership  Receives the settings. Set its `size` first.
 * @return REDLOCK_OK.
 */
REDLOCK_API int redlock_membership_get(const redlock_client *client,
                                       redlock_membership *membership);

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
    uint64_t leases;        /**< Current number of lock handles. */
    uint64_t cleanups;      /**< Current number of keys that await deletion. */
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
