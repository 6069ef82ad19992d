/*
 * Encodes requests, and converts replies to votes. Performs no I/O.
 */
#ifndef REDLOCK__COMMAND_H
#define REDLOCK__COMMAND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "redlock.h"

struct redisReply;

/* Matches the AOF settings. CONFIG GET accepts only one pattern before Redis 7. */
#define REDLOCK__SETTINGS_PATTERN "*append*"

/* Behind it the name, of a key that is there while somebody waits. */
#define REDLOCK__WAITING_PREFIX "libredlock:waiting:"

enum redlock__command {
    REDLOCK__CMD_AUTH,    /* greeting */
    REDLOCK__CMD_SELECT,  /* greeting */
    REDLOCK__CMD_SETNAME, /* greeting */
    REDLOCK__CMD_SET,     /* SET key token NX PX ttl */
    REDLOCK__CMD_EXTEND,  /* compare and PEXPIRE; never creates, never shortens */
    REDLOCK__CMD_RELEASE, /* compare and DEL */
    REDLOCK__CMD_PTTL,    /* how long a key still lives */
    REDLOCK__CMD_HINT,    /* the same PTTL, asked by a waiter (see lease.h) */
    REDLOCK__CMD_GET,     /* who owns it */
    /* the same without a script, where the server can (native.c) */
    REDLOCK__CMD_EXTEND_NATIVE,  /* SET key token IFEQ token GET PX ttl: the time as it is told */
    REDLOCK__CMD_RELEASE_NATIVE, /* DELIFEQ key token, or DELEX key IFEQ token */
    REDLOCK__CMD_OWNER,          /* GET, after one of those that removed nothing */
    REDLOCK__CMD_GRANT,          /* SET for a fenced lock: with a number (fence.h) */
    REDLOCK__CMD_SETTLE,         /* raises the counter to the token while the key is ours */
    REDLOCK__CMD_WAITING,        /* SET: somebody waits (wake.h) */
    REDLOCK__CMD_BLOCK,          /* BLPOP: until somebody is woken */
    REDLOCK__CMD_PUSH,           /* DEL, LPUSH: wakes one */
    REDLOCK__CMD_REPLICAS,       /* WAIT: how many have it (replicas.h) */
    REDLOCK__CMD_PUSHED,         /* PEXPIRE behind it: value 0 where one was woken */
    REDLOCK__CMD_PROBE,          /* PTTL: whether it is still there (probe.c) */
    /* from here on facts (facts.h), in the greeting and in samples */
    REDLOCK__CMD_INFO_SERVER,
    REDLOCK__CMD_INFO_REPLICATION,
    REDLOCK__CMD_INFO_MEMORY,
    REDLOCK__CMD_SETTINGS, /* CONFIG GET of what is below */
    REDLOCK__CMD_MARKER,   /* GET of the marker */
    REDLOCK__CMD_TIME,
    REDLOCK__CMD_SEEN,   /* since when this run is known; writes that down the first time */
    REDLOCK__CMD_MARK,   /* compare and set the marker; gives what is there then */
    REDLOCK__CMD_FLOOR,  /* ZRANGE of the base and its score */
    REDLOCK__CMD_RECOVER /* compare and set the base; gives what is there then */
};

enum {
    REDLOCK__TOKEN_HEX = 32 /* digits of a token as the primaries have it: 128 bits */
};

/* An encoded request. Free it with redlock__bytes_free(). */
struct redlock__bytes {
    char *data;
    size_t len; /* 0 if encoding failed */
};

/* Each encoder overwrites `bytes` and returns it. Keys are binary; other strings end with NUL. */
struct redlock__bytes *redlock__encode_auth(struct redlock__bytes *bytes, const char *user,
                                            const char *password);
struct redlock__bytes *redlock__encode_select(struct redlock__bytes *bytes, uint32_t database);
struct redlock__bytes *redlock__encode_setname(struct redlock__bytes *bytes, const char *name);
struct redlock__bytes *redlock__encode_set(struct redlock__bytes *bytes, const void *key,
                                           size_t key_len, const char *token, int64_t ttl_ms);
struct redlock__bytes *redlock__encode_extend(struct redlock__bytes *bytes, const void *key,
                                              size_t key_len, const char *token, int64_t ttl_ms);
/* The same, and a write also where the key already lives longer, for WAIT to wait for. */
struct redlock__bytes *redlock__encode_extend_writing(struct redlock__bytes *bytes, const void *key,
                                                      size_t key_len, const char *token,
                                                      int64_t ttl_ms);
struct redlock__bytes *redlock__encode_wait(struct redlock__bytes *bytes, uint32_t replicas,
                                            int64_t timeout_ms);
struct redlock__bytes *redlock__encode_release(struct redlock__bytes *bytes, const void *key,
                                               size_t key_len, const char *token);
struct redlock__bytes *redlock__encode_extend_native(struct redlock__bytes *bytes, const void *key,
                                                     size_t key_len, const char *token,
                                                     int64_t ttl_ms);
struct redlock__bytes *redlock__encode_delifeq(struct redlock__bytes *bytes, const void *key,
                                               size_t key_len, const char *token);
struct redlock__bytes *redlock__encode_delex(struct redlock__bytes *bytes, const void *key,
                                             size_t key_len, const char *token);
/* The same; where somebody waits, what it answers is 3 more. */
struct redlock__bytes *redlock__encode_release_asking(struct redlock__bytes *bytes, const void *key,
                                                      size_t key_len, const char *token);
/* SET of the key that says that somebody waits, then BLPOP; they count as two requests. */
struct redlock__bytes *redlock__encode_waiting(struct redlock__bytes *bytes, const void *key,
                                               size_t key_len, int64_t life_ms);
struct redlock__bytes *redlock__encode_block(struct redlock__bytes *bytes, const void *key,
                                             size_t key_len, int64_t seconds);
/* Pushes one element where there is none: DEL, LPUSH, PEXPIRE. */
struct redlock__bytes *redlock__encode_push(struct redlock__bytes *bytes, const void *key,
                                            size_t key_len, uint32_t part, int64_t life_ms);
struct redlock__bytes *redlock__encode_pttl(struct redlock__bytes *bytes, const void *key,
                                            size_t key_len);
struct redlock__bytes *redlock__encode_get(struct redlock__bytes *bytes, const void *key,
                                           size_t key_len);
/* A fenced lock. base: the text the primary's base must have, or it forgot; nothing is made of one
 * that ends with no number. heard: the largest number known of this name, so that those behind
 * catch up. */
struct redlock__bytes *redlock__encode_grant(struct redlock__bytes *bytes, const void *key,
                                             size_t key_len, const char *token, int64_t ttl_ms,
                                             int64_t heard, const char *base);
struct redlock__bytes *redlock__encode_settle(struct redlock__bytes *bytes, const void *key,
                                              size_t key_len, const char *token, int64_t fence,
                                              const char *base);
/* INFO_SERVER, INFO_REPLICATION, SETTINGS, MARKER, TIME, FLOOR. */
struct redlock__bytes *redlock__encode_fact(struct redlock__bytes *bytes,
                                            enum redlock__command command);
/* life_ms: how long the key outlives the question. stepped_us: when the primary's clock was seen to
 * have been set forward, by that clock; 0: it wasn't. */
struct redlock__bytes *redlock__encode_seen(struct redlock__bytes *bytes, const char *run_id,
                                            int64_t life_ms, int64_t stepped_us);
/* Writes `marker` if the marker is `old` ("": none) and, unless that is "", the key that says since
 * when the run is known has the value `seen`. */
struct redlock__bytes *redlock__encode_mark(struct redlock__bytes *bytes, const char *run_id,
                                            const char *old, const char *seen, const char *marker);
/* Writes the base `base`, with that number, if it is `old` and the marker is `marker` ("": none);
 * the floor is no less than that then. Where the marker is another one, says that there is no base.
 */
struct redlock__bytes *redlock__encode_recover(struct redlock__bytes *bytes, const char *old,
                                               const char *base, int64_t number,
                                               const char *marker);
void redlock__bytes_free(struct redlock__bytes *bytes);

enum {
    REDLOCK__GRANT_FORGOT = -2 /* GRANT's number where there is no such base */
};

/* The scripts in src/proto/scripts/, without comments and indentation. */
extern const char redlock__extend_script[];
extern const char redlock__release_script[];
extern const char redlock__release_asking_script[];
extern const char redlock__seen_script[];
extern const char redlock__mark_script[];
extern const char redlock__grant_script[];
extern const char redlock__settle_script[];
extern const char redlock__recover_script[];

enum redlock__waits {
    REDLOCK__WAITS_UNKNOWN, /* whoever was asked can't tell */
    REDLOCK__WAITS_NOBODY,
    REDLOCK__WAITS_SOMEBODY
};

/*
 * An answer as the core sees it. `value` is PTTL's number (-1 no ttl, -2 no
 * key), or that of GRANT, PUSHED and REPLICAS; `waits` is RELEASE's, if that was asked; `text` is
 * an error's text, or GET's value, made printable and cut.
 */
struct redlock__reply {
    redlock_vote vote; /* OURS, FREE, FOREIGN, ERROR */
    int64_t value;
    enum redlock__waits waits;
    char text[REDLOCK_TEXT_LEN];
};

/*
 * SET:     +OK ours; nil foreign.
 * EXTEND, RELEASE: 1 ours; 0 free; -1 foreign. RELEASE: 4, 3 and 2 are the same, and somebody
 *          waits.
 * GRANT:   n > 0 ours, value set; -1 foreign; -2 error, value set: it forgot its numbers.
 * SETTLE:  1 ours; 0 free: the key isn't ours; -1 free as well: its counter is above the token.
 * PTTL, HINT, PROBE: -2 free; else foreign, value set.
 * GET:     nil free; else foreign, text set.
 * EXTEND_NATIVE: nil free; a value foreign, text set: the key's owner before, which may be us.
 * RELEASE_NATIVE: 1 ours; 0 free, which may also be foreign.
 * OWNER:   as GET.
 * WAITING: +OK ours. BLOCK: an element ours; nil free. PUSH, PUSHED, REPLICAS: a
 *          number ours.
 * greeting: +OK ours (SETNAME and all that ask for facts: any reply is ours but an error that says
 *          no other command will be served: NOAUTH, LOADING, DENIED, max number of clients).
 * Everything else, every error reply and every reply of a wrong type: ERROR with
 * its text. Never asserts on what a peer sent.
 */
void redlock__decode(enum redlock__command command, const struct redisReply *reply,
                     struct redlock__reply *answer);

/* An error's text that says: this command is not for you, or not known here. Not one about the key
 * it was for. */
bool redlock__is_refusal(const char *text);
/* Return true if the server denies access to the command or its key, or lacks the command.
 * Only such an error may disable a feature for the rest of a connection. */
bool redlock__error_is_permanent(const char *text);
/* Return true for a known temporary condition, such as a running script or a full disk.
 * An unrecognized error is neither permanent nor transient. */
bool redlock__error_is_transient(const char *text);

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

/* Copies at most size - 1 bytes, replacing those that are not printable ASCII by
 * '?'. Always terminates. */
void redlock__printable(char *to, size_t size, const char *from, size_t len);

/* Cuts a printable text, in a buffer of size bytes, before the first occurrence of the
 * secret, or, if the text fills its buffer, before a beginning of the secret at its end. */
void redlock__redact(char *text, size_t size, const char *secret);

#endif
