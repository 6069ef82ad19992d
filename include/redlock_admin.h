/**
 * @file
 * Administration: listing and clearing locks, and setting up nodes for strict mode and fencing.
 * Standard mode needs no setup.
 *
 * An initialized node has a permanent membership record. The record stores the number of nodes, the
 * quorum, the maximum TTL and the server's run ID, which lets clients detect a restart.
 * docs/operations.md describes the procedures, and `redlock init` implements them.
 *
 * The following rules apply to every function except redlock_list() and redlock_force_release().
 *
 * @par Blocking
 * A call blocks for at most the connect timeout plus four node timeouts. If the operation has to
 * wait for leases to expire, the call returns REDLOCK_PENDING and sets `*wait_ms`. Repeat the call
 * with the same client after that time. A failed or interrupted operation can also be repeated.
 *
 * @par Thread safety
 * Any thread may call these functions, but a client runs only one of them at a time.
 *
 * @par Common errors
 * - REDLOCK_NO_QUORUM: a node is unreachable or refused a command. All nodes must be available.
 * - REDLOCK_ERR_AUTH: a node rejected the credentials.
 * - REDLOCK_ERR_MISCONFIGURED: a node is a replica, a duplicate or otherwise unusable.
 * - REDLOCK_ERR_STATE: the client uses an external loop, or is running another of these functions.
 * - REDLOCK_ERR_UNSUPPORTED: `flags` contains an unknown flag.
 * - REDLOCK_ERR_ARGUMENT, REDLOCK_ERR_MEMORY, REDLOCK_ERR_FORKED.
 */
#ifndef REDLOCK_ADMIN_H
#define REDLOCK_ADMIN_H

#include "redlock.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * Flag: skip the wait for earlier leases. The caller guarantees that no client holds or is
 * acquiring a lock on these nodes. Never use this flag in code that also runs after a crash.
 */
#define REDLOCK_NO_LEASES_OUT 1u

/**
 * Initialize the nodes with the client's `max_ttl_ms` and `quorum`, and set up fencing.
 *
 * New nodes are observed first for one quarantine (the maximum TTL plus drift and 1 s), so that
 * earlier locks expire. If some nodes are already initialized, their settings are kept, and the
 * other nodes serve a full quarantine regardless of `flags`.
 *
 * @param client A client for all nodes.
 * @param flags 0 or REDLOCK_NO_LEASES_OUT to skip the wait, which is safe only if no client
 *              holds or is acquiring a lock.
 * @param[out] wait_ms Milliseconds to wait after REDLOCK_PENDING, otherwise 0. May be NULL.
 * @param[out] error The message and per-node results. May be NULL.
 * @return REDLOCK_OK, REDLOCK_PENDING or a common error. REDLOCK_ERR_ARGUMENT if the nodes are new
 *         and the client has no `max_ttl_ms`.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_initialize_nodes(redlock_client *client, unsigned flags,
                                                          int64_t *wait_ms, redlock_error *error);

/**
 * Change the nodes' maximum TTL to the client's `max_ttl_ms`. Locks remain available.
 *
 * To raise the maximum, reconfigure every client first and then call this function. To lower it,
 * call this function until it returns REDLOCK_OK and then reconfigure the clients. A lower limit
 * applies at once, but the operation stays pending for two quarantines (each a little longer than
 * the old maximum), so that longer leases can expire. Do not run two different changes at the same
 * time.
 *
 * @param client A client for all nodes, created with the new `max_ttl_ms`.
 * @param flags 0 or REDLOCK_NO_LEASES_OUT to skip the wait, which is safe only if no client
 *              holds or is acquiring a lock.
 * @param[out] wait_ms Milliseconds to wait after REDLOCK_PENDING, otherwise 0. May be NULL.
 * @param[out] error The message and per-node results. May be NULL.
 * @return REDLOCK_OK, REDLOCK_PENDING, REDLOCK_ERR_NOT_INITIALIZED or a common error.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_change_max_ttl(redlock_client *client, unsigned flags,
                                                        int64_t *wait_ms, redlock_error *error);

/**
 * Stop a node from voting for any client, as the first step of replacing it.
 *
 * The server must then keep its data or stay off for as long as any client has the old node list.
 *
 * @param client A client with the old node list, which must have at least two nodes.
 * @param index The position of the old node in the list, starting at 0.
 * @param[out] error The message and per-node results. May be NULL.
 * @return REDLOCK_OK, REDLOCK_ERR_NOT_INITIALIZED or a common error.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_retire_node(redlock_client *client, size_t index,
                                                     redlock_error *error);

/**
 * Initialize a replacement node after one quarantine, or reinstate a retired node.
 *
 * The settings stored on that node (its membership record) are overwritten, and clients restore its
 * fencing state from the other nodes. The node is retired during the quarantine, even if it was
 * already initialized, so the operation must be repeated until it returns REDLOCK_OK. No other
 * client may use a list with a new address before then.
 *
 * The quarantine lasts a little longer than the maximum TTL. It can start as soon as the client
 * connects, so create the client only after the old node was retired or permanently stopped. To
 * reinstate a node that has a replacement, treat the replacement as the old node.
 *
 * @param client A client with the new node list, which must have at least two nodes.
 * @param index The position of the new node in the list, starting at 0.
 * @param flags 0 or REDLOCK_NO_LEASES_OUT to skip the wait, which is safe only if no client
 *              holds or is acquiring a lock.
 * @param[out] wait_ms Milliseconds to wait after REDLOCK_PENDING, otherwise 0. May be NULL.
 * @param[out] error The message and per-node results. May be NULL.
 * @return REDLOCK_OK, REDLOCK_PENDING, REDLOCK_ERR_NOT_INITIALIZED or a common error.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_replace_node(redlock_client *client, size_t index,
                                                      unsigned flags, int64_t *wait_ms,
                                                      redlock_error *error);

/**
 * Restart fencing when too few nodes have kept their fencing state for automatic recovery.
 *
 * The affected nodes continue above the Unix time in microseconds and above the highest token
 * recorded on any readable node. Tokens keep increasing only if no server clock was set back.
 *
 * @param client A client for all nodes.
 * @param[out] wait_ms Milliseconds to wait after REDLOCK_PENDING, otherwise 0. May be NULL.
 * @param[out] error The message and per-node results. May be NULL.
 * @return REDLOCK_OK, REDLOCK_PENDING, REDLOCK_ERR_NOT_INITIALIZED or a common error.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_recover_fencing(redlock_client *client, int64_t *wait_ms,
                                                         redlock_error *error);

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
 * List the keys under the client's prefix whose values have this library's format, in byte order.
 *
 * All nodes are scanned in parallel with SCAN, about 1000 keys per request. The result is not a
 * snapshot, and it includes keys that only a minority of the nodes stores. A script reads the start
 * of each matching string, which counts as an access for LRU and LFU eviction, so pass a pattern on
 * a server that is also a cache. Requires Redis 6.0 or later and the ACL rules
 * `+eval +scan +getrange +pttl`. Keys that the user may not read are skipped.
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
 *                   vote REDLOCK_VOTE_OURS. May be NULL.
 * @return REDLOCK_OK if a quorum of the nodes was scanned; REDLOCK_NO_QUORUM or REDLOCK_ERR_AUTH if
 *         not; REDLOCK_ERR_KEY if the pattern is too long; REDLOCK_ERR_STATE or REDLOCK_ERR_MEMORY.
 */
REDLOCK_API REDLOCK_MUST_USE int redlock_list(redlock_client *client, const char *pattern,
                                              redlock_list_fn *on_lock, void *context,
                                              redlock_error *error);

/**
 * Delete another holder's lock, and describe it in a struct of `released_size` bytes. C programs
 * call redlock_force_release().
 */
REDLOCK_API int redlock_force_release_sized(redlock_client *client, const void *key, size_t key_len,
                                            const char *value, redlock_inspection *released,
                                            redlock_error *error, size_t released_size);

/**
 * Delete another holder's lock and wake a waiter.
 *
 * This breaks mutual exclusion: the holder is not notified and may run until its deadline. Stop it
 * first, or rely on fencing tokens, which keep increasing.
 *
 * The call reads the key, and then deletes it from every node that still has the same value. A lock
 * that was acquired in between is not affected. A minimum hold does not apply. If the deletion
 * misses a node, the client retries it in the background, even after REDLOCK_NO_QUORUM.
 *
 * Thread-safe. Blocks for at most two connect timeouts plus two node timeouts. Not available with
 * `external_loop`.
 *
 * @param client A client.
 * @param key The key, without the client's prefix.
 * @param key_len Length of a binary key in bytes, or 0 for a C string.
 * @param value The value to delete, which another library's lock requires: printable ASCII, shorter
 *              than REDLOCK_OWNER_LEN. NULL selects the most common value in this library's format.
 * @param[out] released The lock as it was before the deletion. May be NULL.
 * @param[out] error The message and per-node results. May be NULL.
 * @retval REDLOCK_OK The value was deleted, and a quorum confirmed that it is gone.
 * @retval REDLOCK_EXPIRED The key does not exist.
 * @retval REDLOCK_BUSY The key has a different value.
 * @retval REDLOCK_ERR_KEY The key is invalid, or its value is not a lock of this library.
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
