/*
 * Encodes requests, and converts replies to votes. Performs no I/O.
 */
#ifndef REDLOCK__COMMAND_H
#define REDLOCK__COMMAND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "redlock_monitor.h"

struct redisReply;
struct redlock__marker;

/* Matches the AOF settings. CONFIG GET accepts only one pattern before Redis 7. */
#define REDLOCK__SETTINGS_PATTERN "*append*"

/* Prefix of the key that exists while a client waits for a lock. The lock key follows it. */
#define REDLOCK__WAITING_PREFIX "libredlock:waiting:"

/* The purpose of a request, which determines how its reply is decoded. */
enum redlock__command {
    REDLOCK__CMD_AUTH,           /* handshake */
    REDLOCK__CMD_SELECT,         /* handshake */
    REDLOCK__CMD_SETNAME,        /* handshake */
    REDLOCK__CMD_SET,            /* SET key value NX PX ttl */
    REDLOCK__CMD_EXTEND,         /* extend.lua */
    REDLOCK__CMD_RELEASE,        /* one of the release scripts */
    REDLOCK__CMD_PTTL,           /* PTTL, to inspect a lock */
    REDLOCK__CMD_EXPIRY_HINT,    /* PTTL, to time a waiter's next attempt */
    REDLOCK__CMD_GET,            /* GET, to inspect a lock */
    REDLOCK__CMD_SCAN,           /* scan.lua */
    REDLOCK__CMD_EXTEND_NATIVE,  /* SET key value IFEQ value GET PX ttl */
    REDLOCK__CMD_RELEASE_NATIVE, /* DELIFEQ key value, or DELEX key IFEQ value */
    REDLOCK__CMD_HOLD_NATIVE,    /* SET key released IFEQ value PX remainder */
    REDLOCK__CMD_CHECK_OWNER,    /* GET, after a native release that deleted nothing */
    REDLOCK__CMD_FENCE_ACQUIRE,  /* fence_acquire.lua */
    REDLOCK__CMD_FENCE_COMMIT,   /* fence_commit.lua */
    REDLOCK__CMD_SET_WAITING,    /* SET of the waiting key */
    REDLOCK__CMD_WAKE_POP,       /* BLPOP on the wake list */
    REDLOCK__CMD_WAKE_PUSH,      /* DEL or LPUSH on the wake list */
    REDLOCK__CMD_WAIT_REPLICAS,  /* WAIT */
    REDLOCK__CMD_WAKE_EXPIRE,    /* PEXPIRE on the wake list; 0 if a waiter was woken */
    REDLOCK__CMD_PROBE,          /* PTTL, to check whether a lock still exists */
    /* The remaining commands update the server info (server_info.h). They must stay last. */
    REDLOCK__CMD_INFO_SERVER,
    REDLOCK__CMD_INFO_REPLICATION,
    REDLOCK__CMD_INFO_MEMORY,
    REDLOCK__CMD_SETTINGS, /* CONFIG GET of the AOF settings */
    REDLOCK__CMD_TIME,
    REDLOCK__CMD_READ_MARKER,  /* marker.lua without arguments */
    REDLOCK__CMD_WRITE_MARKER, /* marker.lua */
    REDLOCK__CMD_FENCE_STATE,  /* ZRANGE of the epoch record and high-water mark */
    REDLOCK__CMD_FENCE_RECOVER /* fence_recover.lua */
};

/* An encoded request. Free it with redlock__bytes_free(). */
struct redlock__bytes {
    char *data;
    size_t len; /* 0 if encoding failed */
};

/* Each encoder overwrites `bytes` and returns it, and the caller frees it. The result is empty
 * on failure. Keys are binary; other strings end with NUL. `value` identifies the lock's owner. */

/* Encode AUTH. `user` is NULL for the default user.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_auth(struct redlock__bytes *bytes, const char *user,
                                            const char *password);

/* Encode SELECT, which chooses the connection's database.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_select(struct redlock__bytes *bytes, uint32_t database);

/* Encode CLIENT SETNAME, which labels the connection in CLIENT LIST.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_setname(struct redlock__bytes *bytes, const char *name);

/* Encode SET NX PX, which acquires the lock on one node if the key does not exist.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_set(struct redlock__bytes *bytes, const void *key,
                                           size_t key_len, const char *value, int64_t ttl_ms);

/* Encode extend.lua, which raises the key's TTL to at least `ttl_ms` if the key holds `value`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_extend(struct redlock__bytes *bytes, const void *key,
                                              size_t key_len, const char *value, int64_t ttl_ms);
/* Encode extend.lua, which raises the key's TTL to at least `ttl_ms` if the key holds `value`. This
 * form writes even if the TTL is long enough, so that a following WAIT has a write to wait for.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_extend_for_wait(struct redlock__bytes *bytes,
                                                       const void *key, size_t key_len,
                                                       const char *value, int64_t ttl_ms);

/* Encode WAIT, which blocks until `replicas` replicas have the connection's writes or it times
 * out.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_wait(struct redlock__bytes *bytes, uint32_t replicas,
                                            int64_t timeout_ms);

/* Encode release.lua, which deletes the key if it holds `value`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_release(struct redlock__bytes *bytes, const void *key,
                                               size_t key_len, const char *value);

/* Encode SET IFEQ GET PX, which sets the TTL if the key holds `value`, and replies with the key's
 * value. Unlike extend.lua, it can shorten the TTL.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_extend_native(struct redlock__bytes *bytes, const void *key,
                                                     size_t key_len, const char *value,
                                                     int64_t ttl_ms);

/* Encode release_hold.lua, which keeps the key for `hold_ms` without an owner if it holds `value`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_release_hold(struct redlock__bytes *bytes, const void *key,
                                                    size_t key_len, const char *value,
                                                    int64_t hold_ms);

/* Encode SET IFEQ PX, which sets the key to `new_value` if it holds `old_value`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_replace_native(struct redlock__bytes *bytes, const void *key,
                                                      size_t key_len, const char *old_value,
                                                      const char *new_value, int64_t ttl_ms);

/* Encode DELIFEQ (Valkey), which deletes the key if it holds `value`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_delifeq(struct redlock__bytes *bytes, const void *key,
                                               size_t key_len, const char *value);

/* Encode DELEX IFEQ, which deletes the key if it holds `value`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_delex(struct redlock__bytes *bytes, const void *key,
                                             size_t key_len, const char *value);
/* Encode release_check_waiters.lua, which deletes the key if it holds `value` and reports
 * whether a client is waiting.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_release_check_waiters(struct redlock__bytes *bytes,
                                                             const void *key, size_t key_len,
                                                             const char *value);
/* Encode the SET that announces, for `ttl_ms`, that a client is waiting for the lock `key`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_set_waiting(struct redlock__bytes *bytes, const void *key,
                                                   size_t key_len, int64_t ttl_ms);

/* Encode the BLPOP that waits up to `seconds` for a notification that `key` was released.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_wake_pop(struct redlock__bytes *bytes, const void *key,
                                                size_t key_len, int64_t seconds);
/* Encode one of the three commands that wake a single waiter for `key`. `part` selects DEL (0),
 * LPUSH (1) or PEXPIRE (2). Together they leave at most one element in the list on which waiters
 * call BLPOP. The list expires after `ttl_ms`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_wake_push(struct redlock__bytes *bytes, const void *key,
                                                 size_t key_len, uint32_t part, int64_t ttl_ms);

/* Encode PTTL, which reads the key's remaining TTL.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_pttl(struct redlock__bytes *bytes, const void *key,
                                            size_t key_len);

/* Encode scan.lua, which returns the next page of locks that match `pattern`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_scan(struct redlock__bytes *bytes, const void *pattern,
                                            size_t pattern_len, uint64_t cursor);

/* Encode GET, which reads the key's value.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_get(struct redlock__bytes *bytes, const void *key,
                                           size_t key_len);
/* Encode fence_acquire.lua, which acquires the lock and proposes a fencing token. The proposal
 * exceeds `highest_token`, the highest known for this key, so that lagging nodes catch up.
 * `epoch_text` is the fencing epoch record that the node must still have, as proof that it kept its
 * counters. Encoding fails if it is malformed.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_fence_acquire(struct redlock__bytes *bytes, const void *key,
                                                     size_t key_len, const char *value,
                                                     int64_t ttl_ms, int64_t highest_token,
                                                     const char *epoch_text);

/* Encode fence_commit.lua, which raises the key's fencing counter to `fence` if the key holds
 * `value` and the node still has `epoch_text`, the record that proves its fencing state intact. The
 * script refuses if the counter is already higher.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_fence_commit(struct redlock__bytes *bytes, const void *key,
                                                    size_t key_len, const char *value,
                                                    int64_t fence, const char *epoch_text);
/* Encode the read-only query that `command` selects: an INFO section, CONFIG GET of the AOF
 * settings, the marker, TIME, or ZRANGE of the fencing state. Any other command fails an
 * assertion.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_info_query(struct redlock__bytes *bytes,
                                                  enum redlock__command command);
/* Encode marker.lua, which replaces the marker if it is `expected` ("" for none). If
 * marker->since_us is negative, the script uses the server's time. */
struct redlock__bytes *redlock__encode_write_marker(struct redlock__bytes *bytes,
                                                    const char *expected,
                                                    const struct redlock__marker *marker);
/* Encode fence_recover.lua, which restores a node's fencing state: it stores `epoch_text`
 * ("run=ID base=N") and raises the node's highest token to at least `number`. It writes only if the
 * stored text is `expected` and the marker is `marker`.
 * Return `bytes`, which is empty on failure and which the caller frees. */
struct redlock__bytes *redlock__encode_fence_recover(struct redlock__bytes *bytes,
                                                     const char *expected, const char *epoch_text,
                                                     int64_t number, const char *marker);

/* Free an encoded request and leave `bytes` empty. */
void redlock__bytes_free(struct redlock__bytes *bytes);

enum {
    REDLOCK__FENCE_REPLY_NO_EPOCH = -2 /* fence_acquire.lua did not find the epoch record */
};

/* The scripts in src/proto/scripts/, without comments and indentation. */
extern const char redlock__extend_script[];
extern const char redlock__release_script[];
extern const char redlock__release_check_waiters_script[];
extern const char redlock__release_hold_script[];
extern const char redlock__scan_script[];
extern const char redlock__marker_script[];
extern const char redlock__fence_acquire_script[];
extern const char redlock__fence_commit_script[];
extern const char redlock__fence_recover_script[];

/* Whether a release found another client waiting for the lock. */
enum redlock__waiter_report {
    REDLOCK__WAITERS_UNKNOWN, /* the command does not report waiters */
    REDLOCK__WAITERS_NONE,
    REDLOCK__WAITERS_PRESENT
};

/* A decoded reply. */
struct redlock__reply {
    redlock_vote vote; /* OURS, FREE, OTHER_OWNER or ERROR */
    int64_t value;     /* integer result of PTTL, PEXPIRE, WAIT or fence_acquire.lua */
    enum redlock__waiter_report waiters; /* set by the release scripts */
    char text[REDLOCK_TEXT_LEN];         /* error or the key's value, printable and truncated */
    const char *page;                    /* result of scan.lua; points into the hiredis reply */
    size_t page_len;
};

/*
 * Convert the reply to `command` into a vote and its details. The caller still owns `reply`.
 *
 *   Request             OURS         FREE     OTHER_OWNER
 *   SET NX              +OK                   nil
 *   extend script       1            0        -1
 *   release scripts     1, 4         0, 3     -1, 2 (2 to 4: a client is waiting)
 *   fenced acquire      proposal              -1
 *   fencing commit      1            0, -1
 *   PTTL                             -2       any other integer
 *   GET, native extend               nil      any string (the caller compares it)
 *   native release      1            0 (the key may also have another owner)
 *   native hold         +OK          nil (likewise)
 *   scan script         any string
 *   BLPOP               array        nil
 *   wake push, WAIT     any integer
 *   AUTH, SELECT, SET   +OK
 *
 * CLIENT SETNAME and server info queries yield OURS unless the error is transient or the server
 * rejects the client. Any other reply, including NULL, yields ERROR and a description.
 */
void redlock__decode_reply(enum redlock__command command, const struct redisReply *reply,
                           struct redlock__reply *decoded);

/* Return true if the error means that the server lacks the command, rejects its syntax or denies it
 * to this user, also inside a script. A NOPERM error about a key does not count. */
bool redlock__error_rejects_command(const char *text);
/* Return true if the server denies access to the command or its key, or lacks the command.
 * Only such an error may disable a feature for the rest of a connection. */
bool redlock__error_is_permanent(const char *text);
/* Return true if a Redis error reports a temporary condition: BUSY, LOADING, MISCONF, MASTERDOWN,
 * NOREPLICAS, READONLY or OOM. An unrecognized error is neither permanent nor transient. */
bool redlock__error_is_transient(const char *text);

/* Return true if the server rejected the credentials, or requires some. */
bool redlock__error_is_auth(const char *text);
/* Return true if the key holds something other than a string. */
bool redlock__error_is_wrong_type(const char *text);

/* Return true if an ACL rule caused the error. */
bool redlock__error_is_acl(const char *text);
/* Write the server's `error` to `text`, followed by "; grant `permissions`" if an ACL rule caused
 * it. Return `text`. */
const char *redlock__explain_error(char text[REDLOCK_TEXT_LEN], const char *error,
                                   const char *permissions);
/* Return true for an error that only a Redis Cluster node sends. */
bool redlock__error_is_from_cluster(const char *text);
/* Return true for an error that only a replica sends. */
bool redlock__error_is_from_replica(const char *text);

/* Copy at most size - 1 bytes and a final NUL, replacing all but printable ASCII with '?'. */
void redlock__copy_printable(char *to, size_t size, const char *from, size_t len);

/* Replace `text` with "..." from the first occurrence of `secret` onward. If the text fills its
 * `size`-byte buffer, also redact a truncated secret at its end. `secret` may be NULL. */
void redlock__redact(char *text, size_t size, const char *secret);

#endif
