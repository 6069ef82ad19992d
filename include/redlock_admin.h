/**
 * @file
 * Administration: listing and clearing locks, and setting up nodes for strict mode and fencing. The
 * client option `max_ttl_ms` selects strict mode. Without it, the nodes need no setup.
 * docs/troubleshooting.md and docs/strict-mode.md describe the procedures.
 */
#ifndef REDLOCK_ADMIN_H
#define REDLOCK_ADMIN_H

#include "redlock_monitor.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * Receive one lock from redlock_list(), on the calling thread. The callback may use the client, but
 * must not free it.
 *
 * @param context The argument of redlock_list().
 * @param key The key without the client's prefix, followed by a NUL. It may contain any byte, so
 *            escape it before printing. Valid only during the call.
 * @param key_len Length of the key in bytes.
 * @param lock The lock's state, owner and remaining time. If the nodes store different values at
 *             the key, it describes the most common one. Valid only during the call.
 */
typedef void redlock_list_fn(void *context, const char *key, size_t key_len,
                             const redlock_inspection *lock);

/**
 * List the locks whose keys start with the client's prefix, in byte order.
 *
 * The call scans all nodes with SCAN, and recognizes this library's locks by their values. Locks of
 * other libraries are omitted. The result is not a snapshot, because locks come and go during the
 * scan. It includes keys that only a minority of the nodes stores, so treat a key as held only if
 * its `state` is REDLOCK_LOCK_HELD.
 *
 * The scan reads the start of each string that matches `pattern`, which makes that key look
 * recently used to LRU and LFU eviction. On a server that is also a cache, therefore pass a pattern
 * that matches only locks.
 *
 * Listing needs Redis 6.0 or later, and the ACL rules `+eval +scan +getrange +pttl`. Let the Redis
 * user read every lock key, because the scan skips keys that it may not read. Some serverless
 * services refuse the scan, because it runs in a script that declares no key. On such a service,
 * look up each key with redlock_inspect() instead.
 *
 * On a Redis Cluster, the call scans every shard, and the Redis user also needs the ACL rules
 * `+cluster|nodes +asking`. If one shard fails, the whole cluster counts as a failed node. A lock
 * whose hash slot migrates during the scan may be omitted, so use redlock_inspect() to check one
 * particular lock.
 *
 * A node counts as failed if its matching locks need more than 256 MiB (about a million locks). To
 * list more locks than that, make several calls with narrower patterns.
 *
 * Thread-safe. Blocks for a time proportional to the number of keys on the nodes. A node counts as
 * failed if it stops replying for `response_timeout_ms`, or if its scan takes 30 times as long (a
 * minute by default). Not available with `external_loop`.
 *
 * @param client A client.
 * @param pattern A Redis glob pattern for the key without the prefix, or NULL for all keys.
 * @param on_lock Called once per key after the scan, and only if it succeeded.
 * @param context Argument for `on_lock`.
 * @param[out] error The message and per-node results. May be NULL. If a node was scanned
 *                   completely, the `vote` field of its result is REDLOCK_VOTE_OURS. It is
 *                   REDLOCK_VOTE_INELIGIBLE instead if the node may have lost locks and does not
 *                   count towards the quorum.
 * @retval REDLOCK_OK            A quorum of the nodes was scanned. After any other result, no lock
 *                               is reported, although some may be held.
 * @retval REDLOCK_NO_QUORUM     Too few nodes that can grant locks completed the scan.
 * @retval REDLOCK_QUARANTINED   Too many nodes may have lost data recently. Try again later.
 * @retval REDLOCK_ERR_AUTH      Too many nodes rejected the credentials.
 * @retval REDLOCK_ERR_ARGUMENT  The pattern is too long, or `on_lock` is NULL.
 * @retval REDLOCK_ERR_STATE     The client has the `external_loop` option.
 * @retval REDLOCK_ERR_MEMORY    The request could not be allocated.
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
 * Use this to clear the lock of an owner that has crashed or hangs. The owner is not notified, so
 * if it is still running, it may work alongside the next owner until its deadline. Stop its process
 * first, or have the protected resource check fencing tokens, which keep increasing after a forced
 * release.
 *
 * The call reads the key, and then deletes it from every node that still has the same value, so a
 * lock that was acquired in between is not affected. It deletes the key even if the owner has set
 * `min_hold_ms`.
 *
 * After REDLOCK_NO_QUORUM, the lock may or may not be deleted:
 * - If too few nodes answered the initial read of the key, nothing was deleted.
 * - If the deletion had begun, the client retries it in the background on unreachable nodes.
 *
 * To finish a forced release that returned REDLOCK_NO_QUORUM, call redlock_inspect() once the nodes
 * are back. If the old owner still has the key, repeat the release with that `owner` as `value`. Do
 * not repeat it with NULL, which could delete the lock of a new owner.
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
 * @retval REDLOCK_OK            The value was deleted, and a quorum confirmed that it is gone.
 * @retval REDLOCK_EXPIRED       The key does not exist.
 * @retval REDLOCK_BUSY          The key does not have `value`, or got another owner during the
 *                               call. To see who has it now, call redlock_inspect().
 * @retval REDLOCK_ERR_ARGUMENT  `key` or `value` is invalid, the key is not a string, or `value` is
 *                               NULL and the key is not a lock of this library.
 * @retval REDLOCK_QUARANTINED   Too many nodes may have lost the key. Its owner may still be
 *                               running, so check the owner's process.
 * @retval REDLOCK_NO_QUORUM     Too few nodes answered the read or confirmed the deletion.
 * @retval REDLOCK_ERR_AUTH      Like REDLOCK_NO_QUORUM, but because nodes rejected the credentials.
 * @retval REDLOCK_ERR_STATE     The client has the `read_only` or `external_loop` option.
 * @retval REDLOCK_ERR_LIMIT     The client already has REDLOCK_MAX_LOCKS lock handles, and the
 *                               deletion needs one more.
 * @retval REDLOCK_ERR_MEMORY    The request could not be allocated.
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
