/**
 * @file
 * libredlock: distributed locks on one or more independent Redis or Valkey servers.
 *
 * The library implements the Redlock algorithm from "Distributed Locks with Redis",
 * https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/. Each server is called a
 * node. A lock is held while a quorum of the nodes, normally a majority, stores its key.
 *
 * Most programs need only redlock_client_new(), redlock_acquire(), redlock_release() and
 * redlock_client_free(), which come first in this header. Health, inspection and statistics
 * are in redlock_monitor.h, and administration is in redlock_admin.h.
 *
 * @par Guarantee
 * While redlock_is_held() returns 1, no other client can acquire the lock. Check your deployment
 * against the assumptions of this guarantee, which docs/safety.md explains in full. The main ones
 * are:
 * - No node loses the lock's key early.
 * - No node's clock jumps.
 * - The clocks of the client and the nodes run at nearly the same rate (within 1% by default; see
 *   `drift_ppm`).
 *
 * @par Deadline and validity
 * The nodes delete a lock's key when its time to live (TTL) ends. The client stops trusting the
 * lock slightly earlier, at its deadline, to allow for the duration of the request and for clock
 * drift. The time until the deadline is called the validity. To hold a lock for longer, extend it
 * with redlock_extend(), or set the `renew` option to have the library do that in the background.
 *
 * @par Standard and strict mode
 * Standard mode, the default, is the published algorithm and needs no setup. Its weakness is a node
 * that restarts without its data: that node has forgotten its locks, and can grant them to a second
 * owner. Strict mode keeps such a node from granting locks until the forgotten ones have expired.
 * That period is called a quarantine. To select strict mode, set the `max_ttl_ms` option.
 *
 * @par Limits
 * - A lock expires even if its owner is paused, for example by SIGSTOP, swapping or a VM migration,
 *   and the library cannot stop your code. Check redlock_is_held() before important steps. To learn
 *   of an expiry in advance, set the `min_validity_ms` option.
 * - A write that is in flight when the lock expires still arrives, possibly after the writes of the
 *   next owner. If that could corrupt data, send a fencing token with each write; see
 *   redlock_fencing_token().
 * - If a node evicts a lock's key, or another program deletes it, the lock can get a second owner
 *   in either mode. Use servers with `maxmemory-policy noeviction`.
 * - Servers expire keys by their wall clock, so a forward jump of that clock ends a lock early.
 *   Configure your time service to correct clocks gradually. If the server permits the TIME
 *   command, the owner notices a jump within about a second, but another client can acquire the
 *   lock in the meantime.
 * - Locks are advisory: they exclude only programs that take the same lock. Take it in every
 *   program that uses the protected resource.
 * - Locks are not reentrant: a thread that acquires a key that it already holds finds it busy. If a
 *   nested function needs the lock, pass it the handle.
 * - The order in which waiters get a lock is not guaranteed, so never rely on it for correctness.
 *   They are normally served in order of arrival, and all waiters of one client share one place in
 *   that order. An expiry, a reconnection or a release by another library can change the order.
 * - A client keeps its place among the waiters for at most 16 keys at a time. To wait in order for
 *   more keys, spread them over several clients.
 *
 * @par Results
 * Unless stated otherwise, a function that returns `int` returns REDLOCK_OK (0) or a negative
 * ::redlock_result. Any such function may return REDLOCK_ERR_ARGUMENT for an invalid argument, such
 * as a NULL handle, or REDLOCK_ERR_FORKED if a child process uses its parent's client. To get a
 * message that explains a failure, pass a ::redlock_error. Other outputs are unchanged after a
 * failure.
 *
 * @par Threads
 * Any thread may use a client and its locks, so one client is enough for a process. Releasing or
 * detaching a lock frees its handle, so do not do that while another thread uses the lock. The
 * lock's own callback is the exception: the handle stays valid until that callback returns.
 *
 * In a signal handler, call only redlock_cancel(), because no other function of the library is
 * async-signal-safe. The library's threads, named `redlock-io`, `redlock-events` and `redlock-dns`,
 * block all signals, so they never run your handlers.
 *
 * If you create threads with small stacks, avoid an overflow by leaving 64 KB for a call into the
 * library, and 32 KB more for a ::redlock_error that is a local variable.
 *
 * @par Blocking
 * To decide whether a call is safe on a thread that must stay responsive, read its description,
 * which states how long it can block. "Does not block" means that it waits neither for the network
 * nor for a callback. The bounds exclude time during which the process is not scheduled.
 *
 * To make calls fail sooner when nodes do not respond, lower the two timeouts that bound most
 * calls:
 * - The connect timeout is the `connect_timeout_ms` option, one second by default.
 * - The node timeout is the time allowed for one reply, which the `node_timeout_ms` option sets. By
 *   default it is a twentieth of the lock's TTL, but at least 20 ms and at most 500 ms. For calls
 *   that involve no lock, the default is computed from `max_ttl_ms` in strict mode, and is 500 ms
 *   in standard mode.
 *
 * If you set the `replicas` option, some calls block for longer, because they wait for the replicas
 * to acknowledge a write. Add one node timeout and `replica_timeout_ms` to the documented blocking
 * time of an extend, a detach, or an acquire whose `wait_ms` is 0.
 *
 * @par Units
 * The name of a time or a rate ends in its unit: `_ms`, `_us`, `_ns` or `_ppm` (parts per million).
 * Absolute times use CLOCK_BOOTTIME on Linux, which includes suspend, and CLOCK_MONOTONIC
 * elsewhere, so compare a deadline only with that clock and never with the time of day.
 *
 * @par Fork
 * A client belongs to the process that created it, so a child process must create its own after
 * fork(). In the child, inherited locks read as not held, and calls return REDLOCK_ERR_FORKED.
 * Freeing the inherited client there closes its descriptors and does not affect the parent's locks.
 *
 * @par Compatibility
 * Later versions may add values to any enum, so give your switch statements a default case.
 *
 * You need not recompile when a later version appends fields to a struct, because the inline
 * functions in the headers tell the library the size of your structs. For the same reason, a struct
 * that is only an output needs no initializer. Any struct may grow, except ::redlock_error and
 * ::redlock_node_result, which have reserved space instead.
 *
 * If you write a binding for another language, call the exported `*_sized` functions in place of
 * the inline ones, and pass the size of your struct. Other programs need not call them directly.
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

/* ---- Acquiring and releasing a lock -------------------------------------- */

/**
 * The connections to a set of nodes.
 *
 * A client has one background thread for renewals and one for callbacks. Create it once with
 * redlock_client_new(), and share it between threads and locks.
 */
typedef struct redlock_client redlock_client;

/** One acquisition of a lock. Releasing or detaching it frees the handle. */
typedef struct redlock_lock redlock_lock;

/* These structs are defined below. Every function accepts NULL in their place. */
typedef struct redlock_options redlock_options;
typedef struct redlock_lock_options redlock_lock_options;
typedef struct redlock_error redlock_error;

/**
 * Create a client and start connecting in the background.
 *
 * Each URI names one node, in one of these forms:
 * - `redis://[[user][:password]@]host[:port][/database]`, with an IPv6 host in brackets
 * - `rediss://...`, the same with TLS
 * - `valkey://...` and `valkeys://...`, other names for those two
 * - `host:port`, short for `redis://host:port`
 * - `redis[s]+sentinel://[[user][:password]@]host[:port]/service[/database][?parameters]`, for a
 *   primary that is found through Redis Sentinel
 * - `unix://[[user][:password]@]/path[?db=database]`
 *
 * Percent-encode special characters, including commas and spaces, in a URI's user, password and
 * path, so that they are not read as separators.
 *
 * If a URI names a proxy such as twemproxy, append `?proxy=1`. The client then sends only commands
 * that have a key, because such a proxy cannot forward others.
 *
 * To lock on a primary that Sentinel manages, use a `redis+sentinel://` URI. Its host is a
 * Sentinel, with 26379 as the default port, and the user and password are those of the primary. TLS
 * applies to the Sentinels and the primary alike. The URI takes the following parameters, joined
 * with `&`:
 * - `addr=host[:port]` adds another Sentinel, and may be given up to six times.
 * - `sentinel_user=` and `sentinel_password=` give the credentials of the Sentinels. If a URI has
 *   `sentinel_password`, write the next URI in the list with its scheme, such as `redis://`, so
 *   that it cannot be mistaken for a part of the password.
 *
 * List at least three Sentinels in a Sentinel URI, because one may name the old primary after a
 * failover. The client uses the primary that most of them name, so two up-to-date Sentinels
 * overrule an outdated one. To count, they must answer within half of `connect_timeout_ms`, so set
 * that option to more than twice the time that a Sentinel can take to answer.
 *
 * For a Redis Cluster, give one `redis://` URI with the address of any member. The client finds the
 * other members, and sends each key to its shard, so keys need no hash tags. To be able to start
 * while that member is down, add up to 15 more as `?addr=host[:port]&addr=...`.
 *
 * On a Redis Cluster, leave `max_ttl_ms` at 0, because strict mode is not supported there.
 *
 * The client does not monitor a cluster's members for restarts or clock jumps. To learn soon that a
 * shard has lost a lock's key, set the `renew` option, because each renewal checks the key. Without
 * that option, the loss shows only when the lock is extended, verified or released.
 *
 * A whole Sentinel service or cluster counts as one node. Its replication is asynchronous, so a
 * failover can lose a lock and admit a second owner. To guard against that, set the `replicas`
 * option, which makes each acquire and extend wait for the replicas.
 *
 * Behind Sentinel, set `renew` on locks that should survive a failover. The client looks for a
 * lock's key on the new primary only if the lock has that option. For any other lock, it assumes
 * that the node has lost the key.
 *
 * Thread-safe. Reads the TLS files, but does not wait for the network.
 *
 * @param uris     URIs of independent servers, separated by commas or whitespace.
 * @param options  Options, or NULL for the defaults. The struct and all strings are copied.
 * @param client   Receives the client, which the caller frees with redlock_client_free().
 * @param error    Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK                 The client was created, even if no node is reachable. Call
 *                                    redlock_wait_ready() to find out whether it can lock.
 * @retval REDLOCK_ERR_ARGUMENT       A URI or an option is invalid, or a TLS file is unusable.
 * @retval REDLOCK_ERR_MISCONFIGURED  A server is listed twice.
 * @retval REDLOCK_ERR_UNSUPPORTED    TLS was requested from a build without it, the program
 *                                    contains an incompatible hiredis, or an option of a newer
 *                                    library version is set.
 * @retval REDLOCK_ERR_LIMIT          There are more than REDLOCK_MAX_NODES nodes, or a text such as
 *                                    the prefix or the password is too long.
 * @retval REDLOCK_ERR_MEMORY         The client could not be allocated.
 * @retval REDLOCK_ERR_SYSTEM         The system refused a thread, a descriptor or random bytes, or
 *                                    its TLS trust store could not be loaded.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_client_new(const char *uris,
                                                    const redlock_options *options,
                                                    redlock_client **client, redlock_error *error);

/**
 * Acquire a lock.
 *
 * Sends `SET key value NX PX ttl` with a random value to all nodes in parallel, and succeeds once a
 * quorum has granted it. The lock is valid for the TTL, minus the elapsed time and an allowance for
 * clock drift. After a failure there is nothing to release: if some nodes did set the key, the
 * library deletes it there in the background.
 *
 * By default, the call makes one attempt and the lock is not renewed. Set the `wait_ms` option to
 * wait for a busy lock, and `renew` for work that may take longer than the TTL.
 *
 * Thread-safe. Not available with `external_loop`. The longest blocking time depends on `wait_ms`:
 * - With a wait, it is `wait_ms`.
 * - Without a wait, it is the connect timeout plus one node timeout. The `fence` option can add a
 *   second node timeout, because storing the fencing token may take another round of requests.
 *
 * @code
 * redlock_error error;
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
 * @retval REDLOCK_OK                 The lock is held.
 * @retval REDLOCK_BUSY               Another owner holds the lock or is acquiring it.
 * @retval REDLOCK_NO_QUORUM          Too few nodes gave a usable reply. The error message gives
 *                                    each node's reason.
 * @retval REDLOCK_QUARANTINED        Too many nodes may have lost data recently, and grant no locks
 *                                    for now. Try again after the time that the error message
 *                                    gives.
 * @retval REDLOCK_EXPIRED            The nodes replied so late that no validity was left. Try
 *                                    again, with a longer TTL if this recurs.
 * @retval REDLOCK_TIMED_OUT          `wait_ms` has passed. A waiting call retries after the four
 *                                    failures above instead of returning them, and
 *                                    redlock_error::cause has the last one.
 * @retval REDLOCK_ERR_AUTH           Rejected credentials prevent a quorum. A wait also ends with
 *                                    this result if ACL rules deny the commands that it needs.
 * @retval REDLOCK_CANCELLED          redlock_cancel() was called on the `cancel` option's handle.
 * @retval REDLOCK_ERR_ARGUMENT       The key or an option is invalid, the TTL is too short to leave
 *                                    any validity, or the TTL or `min_hold_ms` exceeds the maximum
 *                                    TTL.
 * @retval REDLOCK_ERR_MISCONFIGURED  The error message tells which of these to correct:
 *                                    - A server is listed twice.
 *                                    - Too many URIs name an unsuitable server, such as a replica,
 *                                      or a database or Sentinel service that does not exist.
 *                                    - `fence` is set, but redlock_initialize_nodes() has not been
 *                                      run for these nodes.
 * @retval REDLOCK_ERR_STATE          The client has the `read_only` or `external_loop` option.
 * @retval REDLOCK_ERR_UNSUPPORTED    `fence` is set on a client with `replicas`, or an option of a
 *                                    newer library version is set.
 * @retval REDLOCK_ERR_LIMIT          The client already has REDLOCK_MAX_LOCKS locks, including
 *                                    those whose keys are still being deleted.
 * @retval REDLOCK_ERR_MEMORY         The lock could not be allocated.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_acquire(redlock_client *client, const char *key,
                                                 int64_t ttl_ms,
                                                 const redlock_lock_options *options,
                                                 redlock_lock **lock, redlock_error *error);

/**
 * Release a lock and free its handle, whatever the result.
 *
 * Deletes the key from every node on which it still has this lock's value, so another owner's lock
 * is never affected. If `min_hold_ms` has not passed yet, the key stays until then. The call does
 * not wait for slow nodes, whose keys are deleted in the background. It cancels a running
 * asynchronous operation of the lock.
 *
 * Release a lock even if it has expired or been lost, because that frees the handle. Check the
 * result if you need to know whether the lock lasted until the end of your work.
 *
 * Any thread may call this, but no thread may use the handle afterwards, because it is freed. The
 * call blocks for at most one node timeout, except in these cases:
 * - While the client is connecting, it blocks for at most two node timeouts.
 * - For a lock from redlock_import(), it blocks for at most the connect timeout plus one node
 *   timeout.
 * - With `external_loop`, it does not block, and redlock_process() sends the requests.
 *
 * @param lock   A lock handle. NULL is harmless and returns REDLOCK_ERR_ARGUMENT.
 * @param error  Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK         A quorum of the nodes still had the lock.
 * @retval REDLOCK_EXPIRED    The lock had reached its deadline, so another owner may have run.
 * @retval REDLOCK_LOST       The nodes had lost the key, so another owner may have run.
 * @retval REDLOCK_NO_QUORUM  Too few nodes replied to confirm the release. Do not repeat the call:
 *                            the client retries by itself, and the keys expire with their TTL.
 * @retval REDLOCK_ERR_AUTH   Like REDLOCK_NO_QUORUM, but because nodes rejected the credentials.
 * @retval REDLOCK_PENDING    With `external_loop`, the release has been queued.
 * @retval REDLOCK_ERR_STATE  A callback tried to release a lock that is already being released.
 * @return If the handle is from a redlock_start_acquire() that failed, there is no lock to release,
 *         and the call returns the result of that acquire.
 */
REDLOCK_API int redlock_release(redlock_lock *lock, redlock_error *error);

/**
 * Finish pending releases, deliver the remaining callbacks and free the client.
 *
 * Release or detach every lock first. The call frees the handles of any remaining locks and stops
 * renewing them, but does not delete their keys, so other clients must wait until those expire.
 *
 * Free the client only when no other thread is using it. The call waits for the callbacks to
 * finish, so it would deadlock in a callback, or while you hold a mutex that a callback takes. No
 * callback runs after it returns.
 *
 * If you link the static library into a plugin that may be unloaded, link the plugin with
 * `-z nodelete`, which makes dlclose() keep its code. The library cannot interrupt its thread that
 * resolves a host name, so that thread may run the plugin's code after redlock_client_free() has
 * returned. CMake and `pkg-config --static` add the flag for you, and the shared library already
 * has it.
 *
 * Allow time for this call when your program shuts down. It blocks until the callbacks and the
 * releases begun by redlock_start_release() have finished, and then for at most `node_timeout_ms`
 * (500 ms unless set), so that slow nodes can delete the released keys.
 *
 * @param client  A client, or NULL.
 */
REDLOCK_API void redlock_client_free(redlock_client *client);

/* ---- Limits -------------------------------------------------------------- */

#define REDLOCK_MAX_NODES 31            /**< Nodes per client. */
#define REDLOCK_MAX_KEY_LEN 4096        /**< Bytes in a key, including the prefix. */
#define REDLOCK_MAX_PREFIX_LEN 256      /**< Bytes in the key prefix. */
#define REDLOCK_MAX_LABEL_LEN 80        /**< Bytes in an owner's label. */
#define REDLOCK_MAX_PASSWORD_LEN 16384  /**< Bytes in a password or user name. */
#define REDLOCK_MAX_TTL_MS 31536000000  /**< Longest TTL: 365 days. */
#define REDLOCK_MAX_WAIT_MS 31536000000 /**< Longest finite wait: 365 days. */
#define REDLOCK_MAX_DRIFT_PPM 500000    /**< Largest drift allowance: half the TTL. */
#define REDLOCK_MAX_PERMITS 256         /**< Permits of a semaphore. */
#define REDLOCK_MAX_LOCKS 1048576       /**< Locks per client, including pending deletions. */

/* Buffer sizes in bytes, including the terminating NUL. */
#define REDLOCK_MESSAGE_LEN 4096 /**< An error message. */
#define REDLOCK_TEXT_LEN 256     /**< A reason given for one node. */
#define REDLOCK_ADDRESS_LEN 256  /**< A node's address. */
#define REDLOCK_OWNER_LEN 128    /**< The value stored at a lock's key. */
#define REDLOCK_TICKET_LEN 640   /**< A detached lock. */

/** The library's own keys start with this text, so a lock's key and the `prefix` must not. */
#define REDLOCK_RESERVED_PREFIX "libredlock:"

/** A wait without a timeout. */
#define REDLOCK_WAIT_FOREVER INT64_C(-1)

/* ---- Results and errors -------------------------------------------------- */

/**
 * The result of a call.
 *
 * Codes without `ERR` in their name occur in normal operation, so every program must handle them.
 * Codes with `ERR` mean that the program, its configuration or the system has a problem. To tell
 * the two apart, test `rc > REDLOCK_ERR_ARGUMENT`, which is true only for the first kind.
 */
typedef enum redlock_result {
    REDLOCK_OK = 0,           /**< The call succeeded. */
    REDLOCK_PENDING = -1,     /**< The operation is still in progress. */
    REDLOCK_BUSY = -2,        /**< Another owner holds the lock or is acquiring it. */
    REDLOCK_NO_QUORUM = -3,   /**< Too few nodes gave a usable reply. */
    REDLOCK_TIMED_OUT = -4,   /**< The wait ended. redlock_error::cause gives the reason. */
    REDLOCK_EXPIRED = -5,     /**< The lock reached its deadline. */
    REDLOCK_LOST = -6,        /**< The nodes lost the key before the deadline. */
    REDLOCK_CANCELLED = -7,   /**< The operation was cancelled. */
    REDLOCK_QUARANTINED = -8, /**< Too many nodes may have lost data recently. Retry later. */

    REDLOCK_ERR_ARGUMENT = -20,      /**< An argument or option is invalid. */
    REDLOCK_ERR_STATE = -21,         /**< The call is not allowed in the current state. */
    REDLOCK_ERR_LIMIT = -22,         /**< A limit such as REDLOCK_MAX_LOCKS was exceeded. */
    REDLOCK_ERR_MEMORY = -23,        /**< Memory allocation failed. */
    REDLOCK_ERR_SYSTEM = -24,        /**< A system call failed. */
    REDLOCK_ERR_FORKED = -25,        /**< The client belongs to the parent process. */
    REDLOCK_ERR_UNSUPPORTED = -26,   /**< The feature is not available. */
    REDLOCK_ERR_MISCONFIGURED = -27, /**< The node list or the servers must be corrected. */
    REDLOCK_ERR_AUTH = -28           /**< Credentials or ACL rules prevent a quorum. */
} redlock_result;

/** One node's response to a request. A call succeeds if a quorum votes REDLOCK_VOTE_OURS. */
typedef enum redlock_vote {
    REDLOCK_VOTE_NONE = 0,        /**< The call ended before the node replied. */
    REDLOCK_VOTE_OURS = 1,        /**< The node granted, extended or released this lock. */
    REDLOCK_VOTE_FREE = 2,        /**< The key did not exist. */
    REDLOCK_VOTE_OTHER_OWNER = 3, /**< The key belongs to another owner. */
    REDLOCK_VOTE_ERROR = 4,       /**< The node replied with an error. */
    REDLOCK_VOTE_TIMEOUT = 5,     /**< No reply arrived within the node timeout. */
    REDLOCK_VOTE_DOWN = 6,        /**< The node is not connected. */
    REDLOCK_VOTE_INELIGIBLE = 7,  /**< The node does not count; see ::redlock_eligibility. */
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
    REDLOCK_REFUSAL_CLUSTER_DOWN = 20,     /**< The cluster is down (CLUSTERDOWN). */
    REDLOCK_REFUSAL_CLOCK_SKEW = 21,       /**< Fencing: see `max_clock_skew_ms` (CLOCKSKEW). */
    REDLOCK_REFUSAL_BAD_COUNTER = 22       /**< Fencing: its counter is corrupt (BADCOUNTER). */
} redlock_refusal;

/** The result of an operation on one node. */
typedef struct redlock_node_result {
    /** The server that was asked, such as a cluster's member. It contains no credentials. */
    char address[REDLOCK_ADDRESS_LEN];
    redlock_vote vote;             /**< The node's response. */
    int64_t elapsed_us;            /**< Time until the reply, or -1 if there was none. */
    char text[REDLOCK_TEXT_LEN];   /**< The server's error or another reason. May be empty. */
    int64_t remaining_ms;          /**< redlock_inspect() only: the key's TTL, or -1 for none. */
    char owner[REDLOCK_OWNER_LEN]; /**< redlock_inspect() only: as in ::redlock_inspection. */
    /**
     * The kind of error with which the server answered this request. If the node is down because it
     * refused the connection or the login, redlock_health() has that error instead.
     */
    redlock_refusal refusal;
    uint32_t reserved[9]; /**< Zero. Later versions may define these bytes. */
} redlock_node_result;

/**
 * The details of one call.
 *
 * Declare one and pass its address to a call, and print `message` if the call fails. It needs
 * neither an initializer nor cleanup. Every call overwrites it, also on success, and keeps no
 * pointer to it. It can be reused, but not by two threads at once. Its size is about 26 KB, and
 * never more than 32768 bytes.
 */
struct redlock_error {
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
    /** After redlock_acquire_all(), the index of the key that `message` names. Otherwise 0. */
    size_t key_index;
    /** Number of entries written to `nodes`. It may be 0 if the call involved no node. */
    size_t node_count;
    /**
     * Per-node results, in the order of the node list. After REDLOCK_CANCELLED or REDLOCK_PENDING,
     * every vote is REDLOCK_VOTE_NONE.
     */
    redlock_node_result nodes[REDLOCK_MAX_NODES];
    /** Unused. Later versions may define these bytes. */
    uint64_t reserved[8];
};

/* clang-format off */
#ifdef __cplusplus
#define REDLOCK_ERROR_INIT {}
#else
/** Optional initializer for a ::redlock_error that may be read before any call has filled it. */
#define REDLOCK_ERROR_INIT {0}
#endif
/* clang-format on */

/**
 * Describe a result code. redlock_error::message is more specific.
 *
 * Thread-safe. Does not block.
 *
 * @param rc  Any result code, including one that this version does not know.
 * @return A static English string, never NULL.
 */
REDLOCK_API const char *redlock_strerror(int rc);

/* ---- Clients ------------------------------------------------------------- */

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
 * Set `log_level` to REDLOCK_LOG_WARNING or a more detailed level in production, so that you see
 * failures:
 * - REDLOCK_LOG_WARNING reports lost locks and failed renewals, with the key and the cause, and
 *   problems of a node. An error that repeats is logged as a warning only the first time.
 * - REDLOCK_LOG_INFO adds connections and recoveries.
 * - REDLOCK_LOG_DEBUG adds the nodes' responses to every acquire, extend and release.
 *
 * The log function runs on the client's callback thread, under the rules of ::redlock_event_fn, so
 * protect any data that it shares with your threads. Set up `log_context` before you call
 * redlock_client_new(), because the first line may arrive before that returns. Keep the function
 * fast: a slow one does not delay locking, but if it falls far behind, the oldest lines are
 * dropped.
 *
 * @param context  The `log_context` option.
 * @param level    One of the `REDLOCK_LOG_*` levels.
 * @param line     Text without a newline, password or lock value. Valid only during the call.
 */
typedef void redlock_log_fn(void *context, int level, const char *line);

/** Client options. Call redlock_options_init() before setting any field. */
struct redlock_options {
    /** Set by redlock_options_init(). */
    size_t size;

    /**
     * Password for the nodes whose URI has none. To replace it later, call
     * redlock_set_credentials() with REDLOCK_DEFAULT_PASSWORD_NODES. Default: NULL.
     */
    const char *password;

    /**
     * Number of nodes that must grant a lock, from a majority up to all of them. The default, 0,
     * selects a majority. With a larger quorum, more nodes can lose a key before a second owner is
     * possible, but fewer may be down. In strict mode, give all clients of the same database the
     * same value, because they share the keys that record data losses and fencing tokens.
     */
    uint32_t quorum;

    /**
     * The longest TTL that a lock may have. Longer TTLs are refused. A nonzero value selects strict
     * mode, which keeps locks exclusive when nodes lose their data. The default, 0, selects
     * standard mode.
     *
     * In strict mode, a node that may have lost its data grants no locks until the locks that it
     * has forgotten have expired. This period, called the quarantine, lasts for `max_ttl_ms` plus
     * the drift allowance plus one second. Set `max_ttl_ms` to at least the longest TTL that any
     * strict client uses on these nodes. Otherwise the quarantine can end while a forgotten lock is
     * still held.
     *
     * In strict mode, expect a new node to grant no locks for a little longer than `max_ttl_ms`,
     * because it looks like one that has lost its data. To skip that wait on servers that were
     * never used for locks, see redlock_initialize_nodes().
     *
     * To detect a loss of data, strict mode runs INFO, TIME and scripts, and writes the key
     * `libredlock:marker`. Allow these in each server's ACL rules, because the client does not use
     * a node that denies them.
     */
    int64_t max_ttl_ms;

    /**
     * The drift allowance: how much faster a node's clock may run than the client's, in parts per
     * million. Raise it if your clocks can differ by more, because a fast clock expires keys early.
     * The client subtracts this share of the TTL, plus 2 ms, from a lock's validity. For example,
     * the default of 10000 (1%) takes 102 ms from a TTL of 10 s.
     */
    uint32_t drift_ppm;

    /**
     * Time to wait for one node's reply before the node counts as failed for that request. Raise it
     * if the nodes are far away or the machine is overloaded. The default, 0, selects a twentieth
     * of the lock's TTL, but at least 20 ms and at most 500 ms.
     */
    int64_t node_timeout_ms;

    /** Timeout for name resolution, connecting, TLS and the handshake together. Default: 1000. */
    int64_t connect_timeout_ms;

    /**
     * A connection is closed and reopened if it receives nothing for this long while a request is
     * pending, or if one reply takes this long to arrive in full. Lower this time to replace a dead
     * connection sooner. A value below `node_timeout_ms` is raised to match it. Default: 2000.
     */
    int64_t response_timeout_ms;

    /**
     * Text to prepend to every lock key, such as "myapp:". Clients exclude each other only if the
     * resulting keys are equal. Default: NULL.
     */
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
     * Set to 1 to let strict mode use nodes whose `maxmemory-policy` may evict keys. An evicted
     * lock can get a second owner, so prefer to set `maxmemory-policy noeviction` on the servers.
     * Standard mode uses such nodes regardless of this option, and logs a warning. Default: 0.
     */
    int allow_eviction;

    /**
     * Set to 1 for a client that only observes the nodes, such as a monitoring tool. It never
     * writes to them, not even the key with which strict mode marks a node that may have lost its
     * data. Calls that would write, such as redlock_acquire(), return REDLOCK_ERR_STATE.
     * Default: 0.
     */
    int read_only;

    /**
     * PEM file of trusted CAs. The default, NULL, selects the system trust store. This and the
     * other TLS options require at least one `rediss://` node.
     *
     * The verification of server certificates cannot be disabled. To use a self-signed certificate,
     * put the certificate itself in `ca_file`. It is then accepted without a trusted issuer, and
     * even if its name does not match the URI.
     *
     * To rotate certificates, replace `ca_file`, `cert_file` and `key_file` on disk, and new
     * connections will use them. Give absolute paths, because the files are read again later. While
     * the new files are incomplete or do not match each other, the previous ones stay in use. The
     * system trust store is loaded only once, so restart your program after a change there.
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
     * Number of replicas that must acknowledge each acquire and extend, which the client checks
     * with WAIT. If too few do, the call returns REDLOCK_NO_QUORUM. The client must have a single
     * node, which may be a Sentinel service or a cluster. The default, 0, does not wait for
     * replicas.
     *
     * Set `replicas` to keep locks through a failover. Require all of the primary's replicas,
     * because a lock survives only if the promoted replica has acknowledged it.
     *
     * On a Redis Cluster, `replicas` does not protect a lock whose hash slot migrates, because the
     * migration does not wait for replicas. A failover can lose that lock until its next extend
     * reaches the new shard's replicas. If you cannot accept that risk, reshard only while no locks
     * are held, or use independent servers.
     *
     * If you set `replicas`, allow for a few more connections from each client in the server's
     * `maxclients`. WAIT blocks its connection, so each acquire or extend in progress needs its
     * own. A client runs at most 8 of these per server, and further ones wait until a connection is
     * free.
     */
    uint32_t replicas;

    /**
     * How long an acquire or extend waits for the acknowledgements that the `replicas` option
     * requires. If too few replicas acknowledge by then, the call fails, so raise this time for
     * distant replicas. It adds to the call's blocking time, as does one more node timeout.
     * Default: 100.
     */
    int64_t replica_timeout_ms;

    /**
     * Text that tells an operator who holds a lock. It is stored in the value of every lock that
     * the client acquires, where redlock_owner_label() finds it. Use at most REDLOCK_MAX_LABEL_LEN
     * printable ASCII characters, or "" for no label. The default, NULL, selects "HOST:PID".
     */
    const char *label;

    /**
     * Password for logging in to the Sentinels, which is separate from that of the primary. Set it
     * here or as `sentinel_password=` in the URIs, but not in both. To replace it later, call
     * redlock_set_credentials() with REDLOCK_ALL_SENTINELS. Default: NULL.
     */
    const char *sentinel_password;

    /** How far a node's clock may be from the client's in a fenced acquire, or -1 for no limit. */
    int64_t max_clock_skew_ms;
};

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
 * Wait until enough nodes are connected and able to grant locks.
 *
 * Call this function at start-up or in a readiness check, to learn early whether the client can
 * reach enough nodes. The call is optional, because redlock_acquire() waits for connections too. In
 * strict mode, redlock_wait_ready() also waits while restarted nodes are not yet allowed to grant
 * locks. It takes no lock, so to test write permissions or fencing, acquire one.
 *
 * Do not use redlock_wait_ready() to pace a rolling restart. It succeeds as soon as a quorum is
 * ready, even if restarting one more node would break that quorum. Run the command
 * `redlock wait-ready` between restarts instead.
 *
 * Thread-safe. Blocks for at most `timeout_ms`.
 *
 * @param client      A client.
 * @param timeout_ms  Milliseconds to wait, 0 to check once, or REDLOCK_WAIT_FOREVER. Must be 0 with
 *                    `external_loop`.
 * @param error       Receives the reason for each node that cannot grant locks. May be NULL.
 * @retval REDLOCK_OK                 A quorum of the nodes is connected and can grant locks.
 * @retval REDLOCK_TIMED_OUT          Too few nodes were ready within `timeout_ms`.
 * @retval REDLOCK_ERR_MISCONFIGURED  A server is listed twice, or too many URIs name an unsuitable
 *                                    server, such as a replica, or a database or Sentinel service
 *                                    that does not exist.
 * @retval REDLOCK_ERR_AUTH           Too many nodes reject the credentials, or deny commands that
 *                                    strict mode needs, so the wait has ended early. Correct the
 *                                    credentials or the ACL rules. If `timeout_ms` is 0, the call
 *                                    reports this case as REDLOCK_TIMED_OUT instead.
 * @retval REDLOCK_ERR_STATE          The client has `external_loop`, and `timeout_ms` is not 0.
 * @retval REDLOCK_ERR_ARGUMENT       `timeout_ms` exceeds REDLOCK_MAX_WAIT_MS, or is negative and
 *                                    not REDLOCK_WAIT_FOREVER.
 * @retval REDLOCK_ERR_FORKED         The client belongs to the parent process.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_wait_ready(redlock_client *client, int64_t timeout_ms,
                                                    redlock_error *error);

/** Selects every node in redlock_set_credentials(). */
#define REDLOCK_ALL_NODES SIZE_MAX

/** Selects the nodes whose URI has no password, which are those that use the `password` option. */
#define REDLOCK_DEFAULT_PASSWORD_NODES (SIZE_MAX - 1)

/** Selects the Sentinels of all nodes, instead of the servers that store the locks. */
#define REDLOCK_ALL_SENTINELS (SIZE_MAX - 2)

/**
 * Replace the credentials for future connections, for example when an access token is rotated.
 *
 * New credentials do not affect established connections or held locks. The client reconnects with
 * them when a server closes the connection or replies NOAUTH, and only then finds out whether they
 * are valid. To test them sooner, create a second client with them and call redlock_wait_ready().
 *
 * Set the new credentials before the servers stop accepting the old ones. Otherwise a reconnection
 * is refused, and a waiting acquire can fail with REDLOCK_ERR_AUTH.
 *
 * Thread-safe. Does not block.
 *
 * @param client   The client.
 * @param node     Index in the node list, starting at 0, REDLOCK_ALL_NODES,
 *                 REDLOCK_DEFAULT_PASSWORD_NODES or REDLOCK_ALL_SENTINELS.
 * @param user     ACL user name, or NULL to keep the current one. It is copied.
 * @param password The new password, without percent-encoding. It is copied.
 * @param error    Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK            The credentials were stored.
 * @retval REDLOCK_ERR_ARGUMENT  `client` or `password` is NULL, or `node` is out of range.
 * @retval REDLOCK_ERR_LIMIT     `user` or `password` is longer than REDLOCK_MAX_PASSWORD_LEN.
 * @retval REDLOCK_ERR_FORKED    The client belongs to the parent process.
 * @retval REDLOCK_ERR_MEMORY    The credentials could not be copied. Repeat the call, because only
 *                               some of the nodes may have been updated.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_set_credentials(redlock_client *client, size_t node,
                                                         const char *user, const char *password,
                                                         redlock_error *error);

/* ---- Cancellation -------------------------------------------------------- */

/**
 * A way to interrupt waiting calls from another thread or a signal handler.
 *
 * Create a handle with redlock_cancel_new(), and set it as the `cancel` option of any number of
 * locks. redlock_cancel() then interrupts their acquires and extends.
 */
typedef struct redlock_cancel_handle redlock_cancel_handle;

/**
 * Create a cancel handle. Locks of different clients may share it.
 *
 * Thread-safe. Does not block.
 *
 * @param cancel  Receives the handle, which the caller frees with redlock_cancel_free().
 * @return REDLOCK_OK, or REDLOCK_ERR_MEMORY if the handle could not be allocated.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_cancel_new(redlock_cancel_handle **cancel);

/**
 * Make all current and future acquires and extends that use this handle return REDLOCK_CANCELLED.
 *
 * Use this to shut down a program whose threads may be waiting for locks. A running operation ends
 * shortly after this call, and may still succeed in the meantime, so check its result as usual. The
 * keys of a cancelled acquire are deleted in the background.
 *
 * Cancelling does not end a lock that is already held. Its automatic renewal continues, so release
 * the lock as usual.
 *
 * A cancel handle stays cancelled forever, so create a new one for later operations. In a forked
 * child, redlock_cancel() does nothing to a handle that the parent created.
 *
 * Thread-safe and async-signal-safe, also with `external_loop` or during redlock_client_free().
 * Does not block, and does not change `errno`.
 *
 * @param cancel  A cancel handle, or NULL.
 */
REDLOCK_API void redlock_cancel(redlock_cancel_handle *cancel);

/**
 * Free a cancel handle.
 *
 * Free the cancel handle only when nothing can use it any more: you have released every lock that
 * has it as its `cancel` option, and no other thread or signal handler can pass it to
 * redlock_cancel(). Does not block.
 *
 * @param cancel  A cancel handle, or NULL.
 */
REDLOCK_API void redlock_cancel_free(redlock_cancel_handle *cancel);

/* ---- Locks --------------------------------------------------------------- */

/** Events of a lock. See ::redlock_event_fn and redlock_event_fd(). */
typedef enum redlock_event {
    /** There is no unread event. */
    REDLOCK_EVENT_NONE = 0,
    /** An asynchronous acquire or extend has ended. Call redlock_poll_result(). */
    REDLOCK_EVENT_DONE = 1,
    /** Automatic renewal moved the deadline. Several renewals may be reported as one event. */
    REDLOCK_EVENT_RENEWED = 2,
    /** A renewal failed. It is retried while the lock is valid. */
    REDLOCK_EVENT_RENEWAL_FAILING = 3,
    /**
     * The lock is no longer held: stop the work that it protects, and release it. redlock_loss()
     * gives the cause. The event is raised once, at the latest `min_validity_ms` before the
     * deadline. An overloaded machine delivers it late, so also check redlock_is_held() before
     * important steps.
     */
    REDLOCK_EVENT_LOST = 4,
    /**
     * The deadline moved earlier, for example after a clock jump, a node restart or an extend with
     * a shorter TTL. If you have stored the deadline, read redlock_deadline_ns() again. With the
     * `renew` option, a renewal starts immediately.
     */
    REDLOCK_EVENT_SHORTENED = 5,
    /** The last callback of a handle. Its context may now be freed. */
    REDLOCK_EVENT_CLOSED = 6
} redlock_event;

/**
 * Receive the events of a lock, such as its loss.
 *
 * Set this function as the `on_event` option. The first event comes only after the call that
 * creates the handle has stored it in `*lock`. If that call fails, there are no events at all.
 *
 * A client's callbacks run one at a time on its callback thread, so protect any data that they
 * share with your threads. They may block, and may call any function except redlock_client_free().
 * A slow callback delays the client's other callbacks, but not renewals, other calls or
 * redlock_event_fd(). If an event recurs before it is delivered, it is reported only once.
 *
 * A client with `external_loop` has no callback thread. Its callbacks run inside redlock_process()
 * and redlock_client_free(), and must not block.
 *
 * Free `context` when you receive REDLOCK_EVENT_CLOSED. No event follows it, and it arrives exactly
 * once, possibly before the release returns. Freeing `context` as soon as redlock_release() or
 * redlock_detach() returns is not safe. Those calls discard the lock's undelivered events, but do
 * not wait for a callback that is starting or running.
 *
 * A callback needs no mutex to use its `lock` argument, even while another thread releases that
 * lock. After such a release, the callback sees the following:
 * - The lock reads as not held.
 * - A running redlock_extend() returns REDLOCK_CANCELLED.
 * - Further operations return REDLOCK_ERR_STATE.
 *
 * A callback may release its own lock, provided that no other thread uses the handle afterwards.
 *
 * @param context  The `event_context` option.
 * @param lock     The lock. It stays valid until the callback returns.
 * @param event    The event.
 */
typedef void redlock_event_fn(void *context, redlock_lock *lock, redlock_event event);

/**
 * Receive the reason why a blocking acquire is still waiting.
 *
 * Set this function as the `on_wait` option to log or display why a long wait has not ended, such
 * as a busy lock or an outage. It runs on the thread of the acquire, after the first failed attempt
 * and whenever a later attempt fails for another reason.
 *
 * The callback is called only after an attempt to take the lock, so an acquire can wait without
 * ever calling it. To detect every long wait, time the acquire yourself. The client makes no
 * attempt in these cases:
 * - Too few nodes are connected and able to grant locks. redlock_health() gives the reasons.
 * - The same client already holds the key, or has an earlier acquire that waits for it.
 * - The client has just released the lock, and is letting another waiter take it.
 *
 * Return from the callback promptly. The acquire keeps its place among the waiters and continues in
 * the background, so the lock may be granted, and start to expire, while the callback runs. The
 * callback may call any function except redlock_client_free(). To end the wait, call
 * redlock_cancel().
 *
 * @param context  The `wait_context` option.
 * @param reason   The result of the attempt, such as REDLOCK_BUSY or REDLOCK_NO_QUORUM, with each
 *                 node's response. It stays valid until the callback returns.
 */
typedef void redlock_wait_fn(void *context, const redlock_error *reason);

/** Lock options. Call redlock_lock_options_init() before setting any field. */
struct redlock_lock_options {
    /** Set by redlock_lock_options_init(). */
    size_t size;

    /** Time to keep trying, or REDLOCK_WAIT_FOREVER. The default, 0, makes one attempt. */
    int64_t wait_ms;

    /**
     * Shortest delay before a waiting acquire tries a busy lock again, at least 1. Raise it to send
     * fewer commands while waiting. The delay can be shorter just after a release has woken the
     * waiter. Default: 10.
     */
    int64_t retry_base_ms;

    /**
     * Longest delay between two tries of a waiting acquire, at least `retry_base_ms`. Raise it to
     * poll the nodes less often. A release by this library normally wakes the waiter at once, so
     * the delay matters mainly after an expiry or another library's release. Default: 150.
     *
     * Do not rely on `retry_cap_ms` as a strict limit. The delay can exceed it, up to one second,
     * in two cases:
     * - The client expects a release to wake it, so it has less need to poll.
     * - Competing clients keep getting a minority of the nodes each, so longer random delays help
     *   one of them to reach a quorum.
     */
    int64_t retry_cap_ms;

    /**
     * A safety margin before the deadline. Once no more than this time remains, redlock_is_held()
     * returns 0 and REDLOCK_EVENT_LOST is raised, although the nodes still have the key. Set it to
     * the time that your work needs to stop, plus the longest pause of the process that you expect.
     * The work then ends before another client can acquire the lock. Default: 0.
     */
    int64_t min_validity_ms;

    /**
     * Set to 1 to extend the lock in the background until it is released. The TTL then does not
     * limit your work. It only determines how long others must wait after this process crashes.
     * Default: 0.
     *
     * Renewal starts early enough to be retried, but it can fail, for example during an outage.
     * Check redlock_is_held() or handle REDLOCK_EVENT_LOST, and stop your work if the lock has
     * ended.
     *
     * While a quorum has the lock's key, renewal also restores the key on nodes that have lost it,
     * so the lock can survive a rolling restart. The key of a lock from redlock_import() is not
     * restored, so finish the work of such a lock before you restart nodes.
     */
    int renew;

    /**
     * The longest time for which the lock is held. Set it so that a job that hangs cannot keep the
     * lock forever: after this time, renewal stops and the lock counts as lost. The value must
     * exceed `min_validity_ms`, or the lock would never count as held. The default, 0, sets no
     * limit.
     */
    int64_t max_hold_ms;

    /** Function that receives the lock's events, such as REDLOCK_EVENT_LOST. Default: NULL. */
    redlock_event_fn *on_event;

    /**
     * Argument for `on_event`. It must stay valid until REDLOCK_EVENT_CLOSED, or until
     * redlock_client_free() returns.
     */
    void *event_context;

    /**
     * Handle with which redlock_cancel() can interrupt the acquire and later extends. It must stay
     * valid until the lock is released or detached, or its client is freed. Default: NULL.
     */
    redlock_cancel_handle *cancel;

    /**
     * Set to 1 to obtain a fencing token; see redlock_fencing_token(). Requires strict mode and
     * redlock_initialize_nodes(), and cannot be combined with `replicas`. Default: 0.
     */
    int fence;

    /** Length of a binary key in bytes. The default, 0, means that the key is a C string. */
    size_t key_len;

    /**
     * Keep the key for at least this long after the acquire, even if the lock is released earlier.
     * Use this for a short job that several hosts start on the same schedule. Without it, the first
     * host could finish before the second one starts, and both would run the job. Default: 0.
     *
     * With `min_hold_ms`, release the lock as usual when the job ends. The release returns at once,
     * and leaves the key to expire at the end of `min_hold_ms`. Until then no client can acquire
     * the lock, including this one. `min_hold_ms` may exceed the lock's TTL, but not `max_ttl_ms`.
     * It takes effect only through the release: if the owner crashes, the key expires with its TTL.
     *
     * If you set `min_hold_ms` for a scheduled job, also set `wait_ms`. Hosts that start at the
     * same moment can each get a minority of the nodes, and without a retry none of them would run
     * the job. Keep the wait well below `min_hold_ms`, or a waiting host could get the lock when
     * the key expires, and run the job again.
     */
    int64_t min_hold_ms;

    /**
     * Function that is told why a blocking acquire is still waiting, so that you can log it; see
     * ::redlock_wait_fn. redlock_start_acquire() ignores it. Default: NULL.
     */
    redlock_wait_fn *on_wait;

    /** Argument for `on_wait`. */
    void *wait_context;
};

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
 * Make a held lock expire `ttl_ms` from now.
 *
 * Call this before the deadline if your work needs more time, or set the `renew` option to have it
 * done for you. It succeeds only if a quorum of the nodes has kept the key without interruption. It
 * never revives a lock that has ended, because another owner may have held it in between. Acquire
 * the lock again in that case.
 *
 * To free a lock sooner, call redlock_release(). A `ttl_ms` below the remaining time does not help,
 * because the keys on the nodes keep their longer TTL and other clients still wait. It only moves
 * your own deadline earlier, at once and even if the call fails.
 *
 * If a server denies Lua scripts, acquire the lock with the longest TTL that you will need. On such
 * a server, the client extends with `SET IFEQ`, which needs Redis 8.4 or Valkey 8.1. That command
 * overwrites the TTL, so a delayed one could undo a longer extend. After its first `SET IFEQ`, the
 * client therefore refuses a TTL above the longest that the lock has had.
 *
 * Thread-safe, with one operation per lock at a time. Blocks for at most the connect timeout plus
 * one node timeout. Not available with `external_loop`.
 *
 * @param lock    A held or imported lock.
 * @param ttl_ms  The new TTL in milliseconds, or 0 to reuse the current one.
 * @param error   Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK            The lock has its new deadline.
 * @retval REDLOCK_EXPIRED       The lock had reached its deadline, or the keys of a newly imported
 *                               lock were gone. Stop the work and release the lock.
 * @retval REDLOCK_LOST          The nodes had lost the key. Stop the work and release the lock.
 * @retval REDLOCK_NO_QUORUM     Too few nodes confirmed the extend. The lock stays valid until its
 *                               deadline, so you can try again.
 * @retval REDLOCK_ERR_AUTH      Like REDLOCK_NO_QUORUM, but because nodes rejected the credentials.
 * @retval REDLOCK_CANCELLED     redlock_cancel() was called on the lock's `cancel` handle, or
 *                               another thread released the lock while its callback ran this call.
 * @retval REDLOCK_ERR_STATE     Another operation of the lock is running, its acquire failed, it is
 *                               being released, or the client has `external_loop`.
 * @retval REDLOCK_ERR_ARGUMENT  The TTL is too short to leave any validity, or exceeds the maximum
 *                               TTL or the limit for servers that deny scripts.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_extend(redlock_lock *lock, int64_t ttl_ms,
                                                redlock_error *error);

/* ---- Several keys at once ------------------------------------------------ */

/**
 * Acquire several keys, all or none.
 *
 * Use this instead of a loop over redlock_acquire(). It requests free keys in parallel, and calls
 * with overlapping sets of keys cannot deadlock, because all of them take the keys in byte order.
 * On a Redis Cluster, the keys may belong to different shards.
 *
 * Keep `wait_ms` short if other clients need some of the same keys. While the call waits for a busy
 * key, it holds and renews the keys that sort before that one. If it loses one of the held keys, it
 * starts again while `wait_ms` allows.
 *
 * If redlock_acquire_all() fails, there is nothing to release. The keys that it took are deleted in
 * the background, regardless of `min_hold_ms`, and no callback runs.
 *
 * Each key gets an ordinary handle with its own deadline, fencing token and events. Your work is
 * protected only while all of the keys are held, so check redlock_remaining_all_ms() before each
 * step. After a wait, a key that was acquired early may have much less than `ttl_ms` left, so check
 * as soon as the call returns, or set `renew`.
 *
 * Thread-safe. Blocks for at most `wait_ms`, plus, for each key, twice the bound of a
 * redlock_acquire() without a wait. Not available with `external_loop`.
 *
 * @param client   A client.
 * @param keys     Distinct keys in any order. They are copied.
 * @param count    Number of keys, at least 1.
 * @param ttl_ms   The TTL of each key in milliseconds.
 * @param options  Options for every key, or NULL. `wait_ms` covers the whole call. `min_hold_ms`
 *                 and `max_hold_ms` count from its success. A nonzero `key_len` is the length of
 *                 every key.
 * @param locks    Receives `count` handles in the order of `keys`. The caller must release them.
 * @param error    Receives the details of a failure. Its `key_index` identifies the key that could
 *                 not be acquired. May be NULL.
 * @return One of these results:
 *         - REDLOCK_OK if all keys are held.
 *         - REDLOCK_ERR_ARGUMENT if `count` is 0 or a key is listed twice.
 *         - REDLOCK_EXPIRED (REDLOCK_TIMED_OUT with `wait_ms`) if one key expired or was lost
 *           before the last was acquired.
 *         - Otherwise, the result of redlock_acquire() for the key that failed.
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
 * This is faster than a loop over redlock_release(), because the requests are sent in parallel.
 *
 * Any thread may call this, but no thread may use the handles afterwards, because they are freed.
 * For every 512 locks, the call blocks for at most as long as one redlock_release().
 *
 * @param locks  Lock handles.
 * @param count  Number of handles.
 * @param error  Receives the details of the first failure. May be NULL.
 * @return REDLOCK_OK, or the result of redlock_release() for the first lock that failed. The other
 *         locks are released even then.
 */
REDLOCK_API int redlock_release_all(redlock_lock *const *locks, size_t count, redlock_error *error);

/* ---- Semaphores ---------------------------------------------------------- */

/** The key of a permit is the semaphore's name, this text and a number from 1 to the limit. */
#define REDLOCK_PERMIT_INFIX ":{permit}:"

/**
 * Acquire one of the `limit` permits of a semaphore.
 *
 * Use a semaphore to let up to `limit` owners work at once. Each owner holds one permit, which is
 * an ordinary lock that you extend and release as usual.
 *
 * Each permit has its own key, such as `export:{permit}:2` for the name `export`. To learn which
 * permit you got, call redlock_key(). A lock whose key is `name` itself is unrelated, so holding it
 * does not keep anyone from getting a permit. On a Redis Cluster, all permits of a semaphore are in
 * one hash slot.
 *
 * The call takes any free permit. Set the `wait_ms` option to wait for one if all are in use.
 * Waiting clients get the permits in their order of arrival. A call without `wait_ms` does not join
 * that queue, so it can take a permit ahead of them.
 *
 * The nodes do not store the limit, so give every call the same one. If calls disagree, the number
 * of owners can reach the largest limit, and a waiter can be held up behind one with a smaller
 * limit.
 *
 * With the `fence` option, compare only the fencing tokens of the same permit. The tokens of
 * different permits do not show which owner came first.
 *
 * Thread-safe. With a wait, it blocks for at most `wait_ms`. Without one, it usually takes one to
 * three round trips, and at most as long as `limit` + 2 calls of redlock_acquire().
 * Not available with `external_loop`.
 *
 * @param client   A client.
 * @param name     The name of the semaphore, which follows the rules for a key. The first `{` of
 *                 the prefix and the name must not be followed by `}`, because an empty hash tag
 *                 would spread the permits over several hash slots.
 * @param limit    Number of permits, from 1 to REDLOCK_MAX_PERMITS.
 * @param ttl_ms   The TTL of the permit in milliseconds.
 * @param options  Options, or NULL for no wait and no renewal. They are copied.
 * @param lock     Receives the permit's handle on success. The caller must pass it to
 *                 redlock_release() or redlock_detach().
 * @param error    Receives the details of a failure. May be NULL.
 * @return A result of redlock_acquire(). REDLOCK_BUSY means that each permit was held or being
 *         acquired when the call looked at it, so try again or set `wait_ms`. REDLOCK_ERR_ARGUMENT
 *         can also mean that `name` or `limit` is invalid, as the error message explains.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_acquire_permit(redlock_client *client, const char *name,
                                                        uint32_t limit, int64_t ttl_ms,
                                                        const redlock_lock_options *options,
                                                        redlock_lock **lock, redlock_error *error);

/* ---- State of a lock ----------------------------------------------------- */

/**
 * Check whether a lock is still valid.
 *
 * Call this before each step that needs the lock, and stop if it returns 0. It compares the
 * deadline with the local clock and sends no request, so it is cheap. It does not see a deleted key
 * until an extend or renewal has noticed that. To ask the nodes, use redlock_verify().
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
 * Find out whether a lock has been lost, and why.
 *
 * Call this after REDLOCK_EVENT_LOST, or when redlock_is_held() returns 0, and log the message in
 * `error`. It names the key and the cause, such as a restart, a clock jump, another owner or
 * renewals without a quorum. A later extend or release reports the same cause.
 *
 * Thread-safe. Does not block.
 *
 * @param lock   A lock handle.
 * @param error  Receives the cause and each node's latest reply. May be NULL.
 * @retval REDLOCK_OK         The lock has not been lost, or has not been acquired yet. To tell
 *                            which, call redlock_is_held().
 * @retval REDLOCK_EXPIRED    The lock has reached its deadline, or its `min_validity_ms` margin.
 * @retval REDLOCK_LOST       The nodes lost the key before the deadline.
 * @retval REDLOCK_ERR_STATE  A callback asked about a lock that has been released or detached.
 */
REDLOCK_API int redlock_loss(const redlock_lock *lock, redlock_error *error);

/**
 * Copy a lock's key, without the client's prefix.
 *
 * Thread-safe. Does not block.
 *
 * @param lock      A lock handle.
 * @param key       Receives the key and a terminating NUL.
 * @param key_size  Size of `key` in bytes. REDLOCK_MAX_KEY_LEN + 1 is always enough.
 * @return The length of the key, or one of these errors:
 *         - REDLOCK_ERR_ARGUMENT if the key does not fit in `key_size` bytes.
 *         - REDLOCK_ERR_STATE if a callback asks about a lock that has been released or detached.
 */
REDLOCK_API int redlock_key(const redlock_lock *lock, char *key, size_t key_size);

/**
 * Check that a quorum of the nodes that granted this lock still stores it.
 *
 * Unlike redlock_is_held(), this asks the nodes, so it notices a deleted or evicted key. If it
 * returns REDLOCK_LOST, stop the work and release the lock. The call changes neither the keys nor
 * the handle, so redlock_is_held() may still return 1 afterwards.
 *
 * A lock can end right after a successful check. To protect a write against that, send a fencing
 * token with it; see redlock_fencing_token().
 *
 * Thread-safe, but the handle must stay valid until the call returns. Blocks until every node has
 * replied or timed out, like redlock_inspect(). Not available with `external_loop`.
 *
 * @param lock   A held or imported lock.
 * @param error  Receives the details of a failure and each node's reply. May be NULL.
 * @retval REDLOCK_OK            A quorum of the nodes still stores the lock.
 * @retval REDLOCK_LOST          Too few nodes store the lock, or it was lost earlier. Stop the work
 *                               and release the lock.
 * @retval REDLOCK_EXPIRED       The lock has reached its deadline. Stop the work and release the
 *                               lock.
 * @retval REDLOCK_NO_QUORUM     Too few nodes replied to decide, or a failover is in progress. It
 *                               is unknown whether the nodes store the lock, so try again.
 * @retval REDLOCK_QUARANTINED   Like REDLOCK_NO_QUORUM, but because some nodes may have lost data
 *                               recently, and their replies do not count.
 * @retval REDLOCK_ERR_AUTH      Like REDLOCK_NO_QUORUM, but because some nodes rejected the
 *                               credentials.
 * @retval REDLOCK_ERR_STATE     The lock has not been acquired or is being released, or the client
 *                               has `external_loop`.
 * @retval REDLOCK_ERR_ARGUMENT  `lock` is NULL.
 * @retval REDLOCK_ERR_MEMORY    The request could not be allocated.
 * @retval REDLOCK_ERR_FORKED    The lock belongs to the parent process.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_verify(const redlock_lock *lock, redlock_error *error);

/**
 * Get the fencing token of a lock that was acquired with the `fence` option.
 *
 * A fencing token is a number that is larger than that of every earlier owner of the key. Send it
 * with each write, and have the resource reject a token below the largest that it has seen. An
 * owner that was paused past its deadline then cannot overwrite the work of its successor. See
 * Martin Kleppmann, "How to do distributed locking" (2016).
 *
 * Tokens keep increasing even if clocks jump, but some failures can make a token repeat or go
 * backwards. Check your deployment against the full list, which is under "When tokens can repeat"
 * in docs/protocol.md. It includes these cases:
 * - A majority of the nodes loses its data.
 * - A node returns to older data.
 * - An old primary keeps serving clients after a failover.
 *
 * Store tokens as 64-bit integers: they start at the Unix time in microseconds, may have gaps, and
 * never exceed 2^52. A lock keeps its token when it is extended or lost.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The positive token, or REDLOCK_ERR_STATE if the lock was acquired without `fence`, was
 *         never held, or has been released or detached.
 */
REDLOCK_API int64_t redlock_fencing_token(const redlock_lock *lock);

/**
 * Copy the value that the nodes store at the lock's key, for example to log it.
 *
 * To see whether a node stores this lock, compare the copied value with the output of `GET key`.
 * The value is 32 random hexadecimal digits followed by `:redlock`. If the client's `label` option
 * is not empty, `:` and the label come after that.
 *
 * Thread-safe. Does not block, and does not change the lock.
 *
 * @param lock        A held or imported lock.
 * @param owner       Receives a printable, NUL-terminated string.
 * @param owner_size  Size of `owner` in bytes, at least REDLOCK_OWNER_LEN.
 * @retval REDLOCK_OK            The value was copied.
 * @retval REDLOCK_ERR_STATE     The lock has not been acquired, has been lost or is being released.
 * @retval REDLOCK_ERR_ARGUMENT  A pointer is NULL, or `owner_size` is below REDLOCK_OWNER_LEN.
 * @retval REDLOCK_ERR_FORKED    The lock belongs to the parent process.
 */
REDLOCK_API int redlock_owner(const redlock_lock *lock, char *owner, size_t owner_size);

/**
 * Get a descriptor that is readable while the lock has an unread event.
 *
 * Use this instead of a callback to learn of a lost lock in your own poll() loop. When the
 * descriptor is readable, call redlock_next_event(). Do not read or close the descriptor: the lock
 * owns it, and closes it on release or detach.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The descriptor, or one of these errors:
 *         - REDLOCK_ERR_STATE if a callback asks about a lock that is being released or detached.
 *         - REDLOCK_ERR_MEMORY if an allocation failed.
 *         - REDLOCK_ERR_SYSTEM if the system cannot open another descriptor.
 */
REDLOCK_API int redlock_event_fd(redlock_lock *lock);

/**
 * Remove and return a lock's oldest unread event.
 *
 * When redlock_event_fd() is readable, call this until it returns REDLOCK_EVENT_NONE. The
 * descriptor stays readable until the last event is removed. REDLOCK_EVENT_RENEWED and
 * REDLOCK_EVENT_CLOSED are never returned here; to receive them, set the `on_event` option.
 *
 * Thread-safe. Does not block.
 *
 * @param lock  A lock handle.
 * @return The event, or REDLOCK_EVENT_NONE if no event is unread.
 */
REDLOCK_API redlock_event redlock_next_event(redlock_lock *lock);

/* ---- Passing a lock to another process ----------------------------------- */

/**
 * Move a lock to another process: stop renewal, write a ticket and free the handle.
 *
 * A ticket is a string with which another process takes over the lock by calling redlock_import().
 * It carries the lock's value, its TTL, its fencing token and the nodes that granted it. Give it to
 * only one process, because each one that imports it can release the lock.
 *
 * A detached lock is not renewed, so the other process must import and extend it before its TTL
 * ends.
 *
 * If redlock_detach() fails, you still own the handle and must release it. The call may already
 * have stopped automatic renewal, so check redlock_is_held() if you continue the work.
 *
 * Expect redlock_detach() to wait briefly, because the next owner can rely only on the nodes that
 * have confirmed the lock. The call waits for a running renewal, and for nodes that have not
 * answered the acquire yet. A slow node does not make it fail. After one node timeout, or when half
 * of the TTL is used up, the call detaches the lock without that node.
 *
 * Thread safety is as for redlock_release(). Blocks for at most one node timeout. With
 * `external_loop` it returns REDLOCK_PENDING instead: call it again after redlock_process().
 *
 * @param lock         A held or imported lock. It is freed only if the result is REDLOCK_OK.
 * @param ticket       Receives a printable, NUL-terminated string for redlock_import().
 * @param ticket_size  Size of `ticket` in bytes, at least REDLOCK_TICKET_LEN.
 * @param error        Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK            The ticket was written, and the handle is freed.
 * @retval REDLOCK_PENDING       With `external_loop`, replies are still outstanding. Call again
 *                               after redlock_process().
 * @retval REDLOCK_EXPIRED       The lock has reached its deadline.
 * @retval REDLOCK_LOST          The nodes lost the key before the deadline.
 * @retval REDLOCK_ERR_STATE     An acquire or extend of the lock is running, its acquire failed, or
 *                               it is already being released or detached.
 * @retval REDLOCK_ERR_ARGUMENT  `lock` or `ticket` is NULL, or `ticket_size` is too small.
 * @retval REDLOCK_ERR_FORKED    The lock belongs to the parent process.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_detach(redlock_lock *lock, char *ticket,
                                                size_t ticket_size, redlock_error *error);

/**
 * Take over a lock from the ticket that redlock_detach() wrote.
 *
 * Call redlock_extend() next. The lock is neither held nor renewed until that succeeds, because
 * only the nodes know whether it still exists. If you only want to release the lock, you need not
 * extend it. The handle has the lock's fencing token, label and TTL. In strict mode, the TTL is
 * limited to this client's `max_ttl_ms`.
 *
 * After the import, this process is the lock's only owner. Do not import the same ticket anywhere
 * else, because any importer deletes the keys when it releases or loses the lock. To pass the lock
 * on, call redlock_detach() again and hand over the new ticket.
 *
 * An imported lock survives fewer node restarts than one that this client acquired, so finish its
 * work before you restart nodes. Renewal never restores its key on a node that has lost it. A node
 * that has restarted since the detach no longer counts towards its quorum, unless the node syncs
 * every write to disk.
 *
 * Allow Lua scripts on the servers, because an imported lock cannot be extended without them.
 *
 * If the lock was acquired with `min_hold_ms`, that option also applies after the import: a release
 * leaves the key until the time has passed. Keep the wall clocks of the detaching and the importing
 * host synchronized, because the remaining time is computed from both.
 *
 * Thread-safe. Does not block and sends nothing.
 *
 * @param client   A client with the same node addresses as the previous owner, in any order. If
 *                 the only node is a Sentinel service or a cluster, any of its addresses will do.
 * @param key      The key of the detached lock.
 * @param ticket   The ticket. It is not retained.
 * @param options  Lock options, or NULL for the defaults. `wait_ms`, `fence` and `min_hold_ms`
 *                 must be valid, but have no effect.
 * @param lock     Receives the handle. The caller must pass it to redlock_release() or
 *                 redlock_detach().
 * @param error    Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK                 The handle was created. The lock is not held yet.
 * @retval REDLOCK_ERR_ARGUMENT       The ticket is malformed, the key or an option is invalid, or
 *                                    the ticket's TTL is too short to leave any validity.
 * @retval REDLOCK_ERR_MISCONFIGURED  The ticket is from a client with other node addresses.
 * @retval REDLOCK_ERR_STATE          The client has the `read_only` option.
 * @retval REDLOCK_ERR_UNSUPPORTED    `fence` is set on a client with `replicas`, or an option of a
 *                                    newer library version is set.
 * @retval REDLOCK_ERR_LIMIT          The client already has REDLOCK_MAX_LOCKS lock handles.
 * @retval REDLOCK_ERR_MEMORY         The handle could not be allocated.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_import(redlock_client *client, const char *key,
                                                const char *ticket,
                                                const redlock_lock_options *options,
                                                redlock_lock **lock, redlock_error *error);

/* ---- Asynchronous operations --------------------------------------------- */

/**
 * Start redlock_acquire() without waiting for its result.
 *
 * Wait for REDLOCK_EVENT_DONE, through the `on_event` option or redlock_event_fd(), and then get
 * the result from redlock_poll_result(). Release the handle even if that result is a failure,
 * because releasing frees it. To cancel the acquire, release the handle before the event arrives.
 *
 * All requests of a client share one connection per node. Keep no more operations in progress than
 * the nodes can answer within a node timeout, which is a few thousand for 100 ms. A larger burst
 * times out, and can delay renewals until their locks expire. A connection with 65536 unanswered
 * requests is closed.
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
 * @retval REDLOCK_OK               The acquire has started, which does not mean that the lock is
 *                                  held. Any other result creates no handle.
 * @retval REDLOCK_CANCELLED        The `cancel` option's handle has already been cancelled.
 * @retval REDLOCK_ERR_ARGUMENT     The key or an option is invalid, the TTL is too short to leave
 *                                  any validity, or the TTL or `min_hold_ms` exceeds the maximum
 *                                  TTL.
 * @retval REDLOCK_ERR_STATE        The client has the `read_only` option.
 * @retval REDLOCK_ERR_UNSUPPORTED  `fence` is set on a client with `replicas`, or an option of a
 *                                  newer library version is set.
 * @retval REDLOCK_ERR_LIMIT        The client already has REDLOCK_MAX_LOCKS lock handles.
 * @retval REDLOCK_ERR_MEMORY       The handle could not be allocated.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_start_acquire(redlock_client *client, const char *key,
                                                       int64_t ttl_ms,
                                                       const redlock_lock_options *options,
                                                       redlock_lock **lock, redlock_error *error);

/**
 * Start redlock_extend() without waiting for its result.
 *
 * Wait for REDLOCK_EVENT_DONE, through the `on_event` option or redlock_event_fd(), and then get
 * the result from redlock_poll_result().
 *
 * Thread-safe, with one operation per lock at a time. Does not block.
 *
 * @param lock    A held or imported lock.
 * @param ttl_ms  The new TTL in milliseconds, or 0 to reuse the current one.
 * @param error   Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK            The extend has started. Its outcome, even for a lock that has
 *                               already expired or been lost, comes from redlock_poll_result().
 * @retval REDLOCK_CANCELLED     redlock_cancel() has been called on the lock's `cancel` handle.
 * @retval REDLOCK_ERR_STATE     An acquire or extend of the lock is still running, its acquire
 *                               failed, or it is being released.
 * @retval REDLOCK_ERR_ARGUMENT  The TTL is too short to leave any validity, or exceeds the maximum
 *                               TTL.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_start_extend(redlock_lock *lock, int64_t ttl_ms,
                                                      redlock_error *error);

/**
 * Receive the result of redlock_start_release().
 *
 * The function is called exactly once, on the same thread and under the same rules as a
 * ::redlock_event_fn, and may free `context`. If the lock's `on_event` callback shares that
 * context, free it on REDLOCK_EVENT_CLOSED instead, because that event comes after this call.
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
 * Use this where you must not block, as in an event loop. The library takes over the lock's handle
 * and frees it when the release has ended, so do not release it again. redlock_cancel() cannot
 * interrupt the release.
 *
 * Any thread may call this, but no thread may use the handle afterwards. Does not block.
 *
 * @param lock         A lock handle.
 * @param on_released  Receives the result. May be NULL.
 * @param context      Argument for `on_released`. It must stay valid until that call.
 * @retval REDLOCK_OK          The release has started, and `on_released` will receive its result.
 * @retval REDLOCK_ERR_STATE   A callback tried to release a lock that is already being released.
 * @retval REDLOCK_ERR_MEMORY  An allocation failed. You still own the handle, so call this again or
 *                             call redlock_release().
 */
REDLOCK_API int redlock_start_release(redlock_lock *lock, redlock_release_fn *on_released,
                                      void *context);

/**
 * Get the result of a lock's latest operation.
 *
 * Call this after REDLOCK_EVENT_DONE to learn whether redlock_start_acquire() or
 * redlock_start_extend() has succeeded.
 *
 * Thread-safe. Does not block.
 *
 * @param lock   A lock handle.
 * @param error  Receives the details of a failure. May be NULL.
 * @return One of these results:
 *         - REDLOCK_PENDING while the operation runs.
 *         - Afterwards, the result that redlock_acquire(), redlock_extend() or redlock_release()
 *           would have returned.
 *         - REDLOCK_ERR_STATE if a callback asks about a lock that has been released or detached.
 */
REDLOCK_API int redlock_poll_result(const redlock_lock *lock, redlock_error *error);

/* ---- External event loops ------------------------------------------------ */

/**
 * Get the descriptor that an event loop polls for a client with `external_loop`.
 *
 * Wait until the descriptor is readable or redlock_next_timeout_ms() has passed, and then call
 * redlock_process(). Use redlock_start_acquire() and redlock_start_extend(), because their blocking
 * forms are not available with `external_loop`. Only one thread at a time may use such a client and
 * its locks, even with functions that are described as thread-safe.
 *
 * Does not block.
 *
 * @param client  A client.
 * @return A descriptor that you must not close, because the client owns it, or one of these errors:
 *         - REDLOCK_ERR_STATE if the client was created without `external_loop`.
 *         - REDLOCK_ERR_UNSUPPORTED if the system has no epoll.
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
 * Call this whenever redlock_fd() is readable or redlock_next_timeout_ms() has passed. With
 * `external_loop`, no other function sends requests or renews locks. Call it soon after starting an
 * acquire or extend, because the lock's validity already counts from that start. The node timeout
 * counts only from when the request is sent. A new connection needs three calls within the connect
 * timeout.
 *
 * If many callbacks are due, redlock_process() may leave some of them for its next call. In that
 * case, redlock_fd() stays readable and redlock_next_timeout_ms() returns 0, so your loop needs no
 * special handling.
 *
 * One thread at a time. Does not block.
 *
 * @param client  A client.
 * @return REDLOCK_OK, or REDLOCK_ERR_STATE if it is called from one of the client's callbacks, or
 *         the client was created without `external_loop`.
 */
REDLOCK_API int redlock_process(redlock_client *client);

/* ---- Version ------------------------------------------------------------- */

#define REDLOCK_VERSION_MAJOR 0
#define REDLOCK_VERSION_MINOR 2
#define REDLOCK_VERSION_PATCH 0
#define REDLOCK_VERSION_STRING "0.2.0"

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

#ifdef __cplusplus
}
#endif

#endif
