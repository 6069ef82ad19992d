/*
 * Encodes requests, and converts replies to votes. Performs no I/O.
 */
#ifndef REDLOCK__COMMAND_H
#define REDLOCK__COMMAND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/permits.h"
#include "proto/refusal.h"
#include "redlock_monitor.h"

struct redisReply;

/* Matches the AOF settings. CONFIG GET accepts only one pattern before Redis 7. */
#define REDLOCK__SETTINGS_PATTERN "*append*"

/* The requests that the library sends. command.c has the arguments of each. */
enum redlock__command {
    /* Handshake. */
    REDLOCK__CMD_AUTH,
    REDLOCK__CMD_SELECT,
    REDLOCK__CMD_SETNAME,

    /* The commands of a round. */
    REDLOCK__CMD_SET,
    REDLOCK__CMD_FENCE_ACQUIRE,
    REDLOCK__CMD_FENCE_COMMIT,
    REDLOCK__CMD_EXTEND,
    REDLOCK__CMD_RELEASE,

    /* Other ways to extend or release, which engine/sender.c reports as EXTEND and RELEASE. */
    REDLOCK__CMD_EXTEND_NATIVE,
    REDLOCK__CMD_RELEASE_WAKE,
    REDLOCK__CMD_DELIFEQ,
    REDLOCK__CMD_DELEX,
    REDLOCK__CMD_HOLD, /* release, but keep the key for the rest of the minimum hold */
    REDLOCK__CMD_HOLD_NATIVE,
    REDLOCK__CMD_CHECK_OWNER, /* may follow a release that changed nothing */

    REDLOCK__CMD_WAIT_REPLICAS,

    /* Inspection. */
    REDLOCK__CMD_GET,
    REDLOCK__CMD_PTTL,
    REDLOCK__CMD_SCAN,

    /* Waiting for a lock (engine/waiter.h). */
    REDLOCK__CMD_PROBE,
    REDLOCK__CMD_PROBE_TURN,
    REDLOCK__CMD_PROBE_PERMITS,
    REDLOCK__CMD_PROBE_PERMIT_TURNS,
    REDLOCK__CMD_PROBE_WAKEUP,
    REDLOCK__CMD_SET_WAITING,
    REDLOCK__CMD_WAKE_POP,
    REDLOCK__CMD_WAKE_PUSH,
    REDLOCK__CMD_WAKE_EXPIRE,

    /* Finding a primary (engine/locator.h and conn/router.h). */
    REDLOCK__CMD_SENTINEL_EPOCH,
    REDLOCK__CMD_SENTINEL_ADDRESS,
    REDLOCK__CMD_SENTINEL_SERVICES,
    REDLOCK__CMD_CLUSTER_NODES,
    REDLOCK__CMD_ASKING,

    /* Monitoring. */
    REDLOCK__CMD_INFO_SERVER,
    REDLOCK__CMD_INFO_REPLICATION,
    REDLOCK__CMD_INFO_MEMORY,
    REDLOCK__CMD_SETTINGS,
    REDLOCK__CMD_READ_KEY, /* its error identifies a cluster node that hides INFO */
    REDLOCK__CMD_TIME,
    REDLOCK__CMD_READ_MARKER,
    REDLOCK__CMD_WRITE_MARKER,

    REDLOCK__COMMANDS
};

/* The expected replies to a command, and their votes. Any other reply is an ERROR. */
enum redlock__decoder {
    REDLOCK__DECODE_OK,       /* +OK: OURS */
    REDLOCK__DECODE_SET_NX,   /* +OK: OURS; nil: OTHER_OWNER */
    REDLOCK__DECODE_SET_IFEQ, /* +OK: OURS; nil: FREE, or the key has another owner */
    REDLOCK__DECODE_DELETED,  /* 1: OURS; 0: FREE, or the key has another owner */
    REDLOCK__DECODE_EXTEND,   /* 1: OURS; 0: FREE; -1: OTHER_OWNER */
    REDLOCK__DECODE_RELEASE,  /* as EXTEND, but release_wake.lua adds 3 if it pushed a wake-up, or 6
                                 if the push failed */
    REDLOCK__DECODE_PROPOSAL, /* a fencing token and a lower number: OURS; nil: OTHER_OWNER */
    REDLOCK__DECODE_TTL,      /* -2: FREE; any other integer: OTHER_OWNER */
    REDLOCK__DECODE_VALUE,    /* nil: FREE; a string: OTHER_OWNER, until the caller compares it */
    REDLOCK__DECODE_PAGE,     /* a string: OURS */
    REDLOCK__DECODE_POPPED,   /* a wake-up: OURS, with its permit as the value; nil: FREE */
    REDLOCK__DECODE_PRESENT,  /* an array: OURS, with the positions of its strings in `present` */
    REDLOCK__DECODE_ADDRESS,  /* a host and a port: OURS, with "host:port" as the text; nil: FREE */
    REDLOCK__DECODE_EPOCH,    /* fields and their values: OURS, with config-epoch as the value */
    REDLOCK__DECODE_INTEGER,  /* an integer: OURS */
    REDLOCK__DECODE_OPTIONAL  /* anything but an error that must fail a handshake: OURS */
};

/* The module that handles the outcome of a command. */
enum redlock__handler {
    REDLOCK__HANDLER_CONN, /* the connection, or whoever opened an auxiliary one */
    REDLOCK__HANDLER_CLAIMS,
    REDLOCK__HANDLER_INSPECTOR,
    REDLOCK__HANDLER_PROBES,
    REDLOCK__HANDLER_WAKEUPS,
    REDLOCK__HANDLER_MONITOR
};

/* The parts of the server info (server_info.h). */
enum redlock__info_kind {
    REDLOCK__INFO_SERVER, /* run ID, uptime and version */
    REDLOCK__INFO_REPLICATION,
    REDLOCK__INFO_MEMORY,   /* eviction policy */
    REDLOCK__INFO_SETTINGS, /* persistence */
    REDLOCK__INFO_KEYSPACE, /* has no fields, only an error */
    REDLOCK__INFO_MARKER,   /* marker.h */
    REDLOCK__INFO_CLOCK,
    REDLOCK__INFO_KINDS
};

/* Flags for the commands that can extend or release a lock atomically. */
enum {
    REDLOCK__CAN_SET_IFEQ = 1, /* SET with IFEQ and GET */
    REDLOCK__CAN_DELIFEQ = 2,
    REDLOCK__CAN_DELEX = 4,
    REDLOCK__CAN_EVAL = 8
};

enum {
    REDLOCK__MAX_WORDS = 10,
    REDLOCK__MAX_TEXTS = 2,
    REDLOCK__MAX_NUMBERS = 4
};

struct redlock__command_spec {
    const char *words[REDLOCK__MAX_WORDS]; /* literal arguments and placeholders */
    enum redlock__decoder decoder;
    enum redlock__handler handler;
    enum redlock__info_kind info; /* what the reply updates, if the handler is the monitor */
    uint32_t needs;               /* REDLOCK__CAN_* flags to withdraw if the server rejects it */
    bool direct_only;             /* it blocks or has no key, so a proxy does not forward it */
};

extern const struct redlock__command_spec redlock__commands[REDLOCK__COMMANDS];

/* The values for a command's placeholders. Texts and numbers are used in order. A NULL text or a
 * negative number omits an optional argument. */
struct redlock__args {
    const void *key; /* binary */
    size_t key_len;
    size_t name_len;   /* if not 0, keys are derived from only this many bytes of `key` */
    uint32_t permits;  /* if not 0, `key` is a semaphore, and is repeated for each of its permits */
    const char *value; /* identifies the lock's owner */
    const char *texts[REDLOCK__MAX_TEXTS];
    int64_t numbers[REDLOCK__MAX_NUMBERS];
};

/* An encoded request. Free it with redlock__bytes_free(). */
struct redlock__bytes {
    char *data;
    size_t len;   /* 0 if encoding failed */
    bool is_copy; /* `data` is from malloc(), not from hiredis */
};

/* Encode `command` into `bytes` and return `bytes`, which the caller frees. It is empty if memory
 * runs out. `args` may be NULL if the command has no placeholders. */
struct redlock__bytes *redlock__encode(struct redlock__bytes *bytes, enum redlock__command command,
                                       const struct redlock__args *args);

/* Return a copy of an encoded request, which is empty if memory runs out. */
struct redlock__bytes redlock__bytes_copy(const struct redlock__bytes *bytes);

/* Free an encoded request and leave `bytes` empty. */
void redlock__bytes_free(struct redlock__bytes *bytes);

/* The scripts in src/proto/scripts/, without comments and indentation. */
extern const char redlock__extend_script[];
extern const char redlock__release_script[];
extern const char redlock__release_wake_script[];
extern const char redlock__release_hold_script[];
extern const char redlock__scan_script[];
extern const char redlock__marker_script[];
extern const char redlock__fence_acquire_script[];
extern const char redlock__fence_commit_script[];

/* What a release did for waiting clients. */
enum redlock__wakeup {
    REDLOCK__WAKEUP_NONE, /* no client waits, or the command cannot wake one */
    REDLOCK__WAKEUP_PUSHED,
    REDLOCK__WAKEUP_FAILED
};

/* What a node has returned with its grant of a fenced lock. */
struct redlock__proposal {
    int64_t token;    /* 0 if there is no proposal */
    int64_t previous; /* the node's counter before the grant */
};

/* A decoded reply. */
struct redlock__reply {
    redlock_vote vote;                 /* OURS, FREE, OTHER_OWNER or ERROR */
    redlock_refusal refusal;           /* NONE unless the server sent an error */
    int64_t value;                     /* the reply, if it is an expected integer */
    struct redlock__proposal proposal; /* set by fence_acquire.lua */
    enum redlock__wakeup wakeup;       /* set by release_wake.lua */
    bool primary_down;               /* SENTINEL MASTER: the Sentinel considers the primary down */
    bool lacks_quorum;               /* SENTINEL MASTER: it knows fewer Sentinels than its quorum */
    struct redlock__permits present; /* the keys that MGET has found, counting from 1 */
    char text[REDLOCK_TEXT_LEN];     /* error, or the value from redlock__copy_value() */
    char peer[REDLOCK_ADDRESS_LEN];  /* the server that was asked, or "" for the URI's own */
    const char *page;                /* a long string; points into the hiredis reply */
    size_t page_len;
};

/* Convert the reply to `command` into a vote and its details. The caller still owns `reply`. An
 * unexpected reply, including NULL, yields ERROR and a description. The description of a reply to
 * AUTH quotes only its error code. */
void redlock__decode_reply(enum redlock__command command, const struct redisReply *reply,
                           struct redlock__reply *decoded);

/* Copy at most size - 1 bytes and a final NUL, replacing all but printable ASCII with '?'. */
void redlock__copy_printable(char *to, size_t size, const char *from, size_t len);

/* Copy a key's value as printable text that identifies it. If the text is not the exact value, it
 * starts with a hash of all bytes. */
void redlock__copy_value(char to[REDLOCK_OWNER_LEN], const char *from, size_t len);

#endif
