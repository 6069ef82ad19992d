/**
 * @file
 * Administration: listing and clearing locks, and setting up nodes for strict mode and fencing.
 * Standard mode needs no setup. docs/troubleshooting.md and docs/strict-mode.md describe the
 * procedures.
 */
#ifndef REDLOCK_ADMIN_H
#define REDLOCK_ADMIN_H

#include "redlock_monitor.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * A flag for redlock_initialize_nodes() that makes new nodes usable at once.
 *
 * Strict mode cannot tell a new node from one that has lost its data, so it normally waits a little
 * longer than `max_ttl_ms` before it uses the node. With this flag, you guarantee that no client
 * holds or is acquiring a lock on these nodes, and the wait is skipped. The flag has no effect if
 * any node is already initialized.
 *
 * Use REDLOCK_ASSUME_NO_LOCKS only for servers that no client has used for locks, and never in
 * start-up code that also runs after a crash. If all nodes have lost their data, they look new, and
 * the flag then lets each held lock get a second owner.
 */
#define REDLOCK_ASSUME_NO_LOCKS 1u

/**
 * A flag for redlock_initialize_nodes() that restarts fencing after too many nodes have lost their
 * data.
 *
 * A node that loses its token counters normally recovers them from a majority of the nodes. If too
 * few still have theirs, acquires with `fence` fail until you use this flag. Tokens then continue
 * above the highest one on any node, and above the Unix time in microseconds. Check the servers'
 * clocks first: if one was set back, new tokens can be lower than earlier ones.
 */
#define REDLOCK_RECOVER_FENCING 2u

/**
 * Prepare the nodes for fencing tokens, and report whether all of them are ready.
 *
 * Call this once before the first acquire with the `fence` option. Strict mode without fencing does
 * not need it: new nodes become usable by themselves after a little more than `max_ttl_ms`.
 *
 * The call stores no settings on the nodes, so other applications are not affected. It can be
 * repeated at any time, for example to learn when a restarted or replaced node has recovered.
 *
 * Thread-safe, with one call per client at a time. Blocks for at most the connect timeout plus five
 * node timeouts. Not available with `external_loop`.
 *
 * @param client A client in strict mode. All of its nodes must be available.
 * @param flags 0, or a combination of REDLOCK_ASSUME_NO_LOCKS and REDLOCK_RECOVER_FENCING.
 * @param[out] wait_ms Milliseconds to wait after REDLOCK_PENDING, otherwise 0. May be NULL.
 * @param[out] error The message and per-node results. A node that is ready has the vote
 *                   REDLOCK_VOTE_OURS. May be NULL.
 * @retval REDLOCK_OK Every node can vote and issue fencing tokens.
 * @retval REDLOCK_PENDING A quarantine or recovery is running. Repeat the call after `*wait_ms`.
 * @retval REDLOCK_NO_QUORUM A node is unreachable or refused a command.
 * @retval REDLOCK_ERR_MISCONFIGURED A node is unsuitable, such as a replica, or was initialized
 *         with other nodes; or fencing needs REDLOCK_RECOVER_FENCING.
 * @retval REDLOCK_ERR_ARGUMENT The client has no `max_ttl_ms`.
 * @return Otherwise REDLOCK_ERR_AUTH, REDLOCK_ERR_STATE, REDLOCK_ERR_UNSUPPORTED for an unknown
 *         flag, or REDLOCK_ERR_MEMORY.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_initialize_nodes(redlock_client *client, unsigned flags,
                                                          int64_t *wait_ms, redlock_error *error);

/**
 * Receive one lock from redlock_list(), on the calling thread. The callback may use the client, but
 * must not free it.
 *
 * @param context The argument of redlock_list().
 * @param key The key without the client's prefix, followed by a NUL. It may contain any byte, so
 *            escape it before printing. Valid only during the call.
 * @param key_len Length of the key in bytes.
 * @param lock The most common value and its remaining time. Valid only during the call.
 */
typedef void redlock_list_fn(void *context, const char *key, size_t key_len,
                             const redlock_inspection *lock);

/**
 * List the locks whose keys start with the client's prefix, in byte order.
 *
 * The call scans all nodes with SCAN, and recognizes this library's locks by their values. Locks of
 * other libraries are omitted. The result is not a snapshot, because locks come and go during the
 * scan. It includes keys that only a minority of the nodes stores, so check the `state` of each.
 *
 * On a server that is also a cache, pass a pattern that matches only locks. The scan reads the
 * start of each matching string, which makes that key look recently used to LRU and LFU eviction.
 *
 * The servers need Redis 6.0 or later, and the user needs the ACL rules
 * `+eval +scan +getrange +pttl`. Keys that the user may not read are skipped. The scan runs in a
 * script that declares no key, which some serverless services refuse.
 *
 * On a Redis Cluster, the call scans every shard, and the whole cluster counts as failed if one
 * shard does. The user also needs `+cluster|nodes +asking` there. A lock whose hash slot migrates
 * during the scan may be omitted.
 *
 * Thread-safe. Blocks for a time proportional to the number of keys on the nodes. A node that stops
 * replying is given up after `response_timeout_ms`, and one whose locks need more than 256 MiB
 * (about a million locks) counts as failed. Not available with `external_loop`.
 *
 * @param client A client.
 * @param pattern A Redis glob pattern for the key without the prefix, or NULL for all keys.
 * @param on_lock Called once per key after the scan, and only if it succeeded.
 * @param context Argument for `on_lock`.
 * @param[out] error The message and per-node results. A node that was scanned completely has the
 *                   vote REDLOCK_VOTE_OURS, or REDLOCK_VOTE_INELIGIBLE if it cannot vote and so may
 *                   have lost locks. May be NULL.
 * @return REDLOCK_OK if a quorum of the nodes was scanned and can vote; REDLOCK_NO_QUORUM,
 *         REDLOCK_QUARANTINED or REDLOCK_ERR_AUTH if not, in which case any lock may be held;
 *         REDLOCK_ERR_ARGUMENT if the pattern is too long; REDLOCK_ERR_STATE or REDLOCK_ERR_MEMORY.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_list(redlock_client *client, const char *pattern,
                                              redlock_list_fn *on_lock, void *context,
                                              redlock_error *error);

/**
 * Delete another owner's lock, and describe it in a struct of `released_size` bytes. C programs
 * call redlock_force_release().
 */
REDLOCK_API int redlock_force_release_sized(redlock_client *client, const void *key, size_t key_len,
                                            const char *value, redlock_inspection *released,
                                            redlock_error *error, size_t released_size);

/**
 * Delete another owner's lock and wake a waiter.
 *
 * This breaks mutual exclusion: the owner is not notified and may run until its deadline. Stop it
 * first, or rely on fencing tokens, which keep increasing.
 *
 * The call reads the key, and then deletes it from every node that still has the same value, so a
 * lock that was acquired in between is not affected. It deletes the key even if the owner has set
 * `min_hold_ms`. If a node cannot be reached, the client retries the deletion in the background,
 * even after the call has returned REDLOCK_NO_QUORUM.
 *
 * Thread-safe. Blocks for at most two connect timeouts plus two node timeouts. Not available with
 * `external_loop`.
 *
 * @param client A client.
 * @param key The key, without the client's prefix.
 * @param key_len Length of a binary key in bytes, or 0 for a C string.
 * @param value NULL to delete this library's lock; if the nodes disagree, the most common value is
 *              chosen. To delete one particular owner's lock, or a lock of another library, pass
 *              its value, which must be printable ASCII and shorter than REDLOCK_OWNER_LEN.
 * @param[out] released The lock as it was before the deletion. May be NULL.
 * @param[out] error The message and per-node results. May be NULL.
 * @retval REDLOCK_OK The value was deleted, and a quorum confirmed that it is gone.
 * @retval REDLOCK_EXPIRED The key does not exist.
 * @retval REDLOCK_BUSY The key has a different value.
 * @retval REDLOCK_ERR_ARGUMENT The key is invalid, or its value is not a lock of this library.
 * @retval REDLOCK_QUARANTINED Too many nodes may have lost the key. Its owner may still be running.
 * @return Otherwise REDLOCK_NO_QUORUM, REDLOCK_ERR_AUTH, REDLOCK_ERR_STATE, REDLOCK_ERR_LIMIT or
 *         REDLOCK_ERR_MEMORY.
 */
static inline REDLOCK_MUST_USE int redlock_force_release(redlock_client *client, const void *key,
                                                         size_t key_len, const char *value,
                                                         redlock_inspection *released,
                                                         redlock_error *error)
{
    return redlock_force_release_sized(client, key, key_len, value, released, error,
                                       sizeof *released);
}

#ifdef __cplusplus
}
#endif

#endif
