/**
 * @file
 * Administration: listing locks, and deleting those of other owners. These functions follow the
 * rules at the top of redlock.h. docs/troubleshooting.md describes the procedures.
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
 * @param context  The argument of redlock_list().
 * @param key      The key without the client's prefix, followed by a NUL. It may contain any byte.
 *                 Valid only during the call.
 * @param key_len  Length of the key in bytes.
 * @param lock     The lock's state, owner and remaining time. Valid only during the call.
 */
typedef void redlock_list_fn(void *context, const char *key, size_t key_len,
                             const redlock_inspection *lock);

/**
 * List the locks whose keys start with the client's prefix, in byte order.
 *
 * The call scans all nodes, and every shard of a cluster, and recognizes this library's locks by
 * their values. The result is not a snapshot. It includes keys that only a minority of the nodes
 * stores, and may omit a lock whose hash slot is migrating, or whose key the user may not read.
 *
 * The scan needs Redis 6.0 and scripts without keys, which some serverless services refuse. It
 * reads the start of each string that matches `pattern`, which makes that key look recently used to
 * LRU and LFU eviction.
 *
 * Thread-safe. Not available with `external_loop`. Blocks for a time proportional to the number of
 * keys on the nodes. A node counts as failed if it is silent for `response_timeout_ms`, if its scan
 * takes 30 times as long, or if its matching locks need more than 256 MiB (about a million locks).
 *
 * @param client      A client.
 * @param pattern     A Redis glob pattern for the key without the prefix, or NULL for all keys.
 * @param on_lock     Called once per key after the scan, and only if that succeeded.
 * @param context     Argument for `on_lock`.
 * @param nodes       Receives one entry per node. May be NULL. The `vote` of a node that was
 *                    scanned completely is REDLOCK_VOTE_OURS, or REDLOCK_VOTE_INELIGIBLE if the
 *                    node cannot vote.
 * @param node_count  Capacity of `nodes`.
 * @param error       Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK           A quorum of the nodes was scanned.
 * @retval REDLOCK_NO_QUORUM    Too few nodes that can vote completed the scan.
 * @retval REDLOCK_QUARANTINED  The same, because nodes may have lost data.
 * @retval REDLOCK_ERR_AUTH     The same, because credentials or ACL rules denied access.
 * @retval REDLOCK_ERR_STATE    The client has `external_loop`.
 * @retval REDLOCK_ERR_MEMORY   An allocation failed.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_list(redlock_client *client, const char *pattern,
                                              redlock_list_fn *on_lock, void *context,
                                              redlock_node_result *nodes, size_t node_count,
                                              redlock_error *error);

/**
 * Delete another owner's lock, even during its `min_hold_ms`, and wake a waiter.
 *
 * The owner is not notified. If it is still running, it works alongside the next owner until it
 * notices the loss, so stop its process first. Fencing tokens keep increasing.
 *
 * The call reads the key, and then deletes it from every node that still has the same value. After
 * REDLOCK_NO_QUORUM, a deletion that had begun is retried in the background.
 *
 * Thread-safe. Not available with `external_loop`. Blocks for at most two connect timeouts plus two
 * node timeouts.
 *
 * @param client      A client.
 * @param key         The key, without the client's prefix.
 * @param key_len     Length of a binary key in bytes, or 0 for a C string.
 * @param value       The value to delete, such as the `owner` from redlock_inspect(): printable
 *                    ASCII and shorter than REDLOCK_OWNER_LEN. NULL deletes whichever lock of this
 *                    library most nodes have at that moment, even one that a standby has just
 *                    acquired.
 * @param released    Receives the lock as it was before the deletion. May be NULL.
 * @param nodes       Receives one entry per node: the result of the deletion, or of the read if
 *                    nothing was deleted. May be NULL.
 * @param node_count  Capacity of `nodes`.
 * @param error       Receives the details of a failure. May be NULL.
 * @retval REDLOCK_OK            The value was deleted, and a quorum confirmed that it is gone.
 * @retval REDLOCK_EXPIRED       The key does not exist.
 * @retval REDLOCK_BUSY          The key does not have `value`, or got another owner meanwhile.
 * @retval REDLOCK_ERR_ARGUMENT  `key` or `value` is invalid, the key is not a string, or `value` is
 *                               NULL and the key is not a lock of this library.
 * @retval REDLOCK_NO_QUORUM     Too few nodes answered the read or confirmed the deletion.
 * @retval REDLOCK_QUARANTINED   The same, because nodes may have lost data.
 * @retval REDLOCK_ERR_AUTH      The same, because credentials or ACL rules denied access.
 * @retval REDLOCK_ERR_STATE     The client has `read_only` or `external_loop`.
 * @retval REDLOCK_ERR_LIMIT     The client has REDLOCK_MAX_LOCKS locks.
 * @retval REDLOCK_ERR_MEMORY    An allocation failed.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_force_release(redlock_client *client, const void *key,
                                                       size_t key_len, const char *value,
                                                       redlock_inspection *released,
                                                       redlock_node_result *nodes,
                                                       size_t node_count, redlock_error *error);

#ifdef __cplusplus
}
#endif

#endif
