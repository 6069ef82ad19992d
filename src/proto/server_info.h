/*
 * What a primary says about itself: the newest of each kind, as read on one connection. Pure.
 *
 * Asked in the greeting, and in part again in samples. A primary may refuse any of it; the rest
 * still stands, and the refusal's text is kept.
 */
#ifndef REDLOCK__SERVER_INFO_H
#define REDLOCK__SERVER_INFO_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/command.h"
#include "proto/fence.h"
#include "proto/record.h"
#include "redlock.h"

enum redlock__info_kind {
    REDLOCK__FACT_SERVER,      /* INFO server: run_id, uptime */
    REDLOCK__FACT_REPLICATION, /* INFO replication */
    REDLOCK__FACT_MEMORY,      /* INFO memory: eviction policy */
    REDLOCK__FACT_SETTINGS,    /* CONFIG GET: persistence */
    REDLOCK__FACT_MARKER,      /* GET of the marker, or what is there after writing it */
    REDLOCK__FACT_SEEN,        /* since when this run is known to run: by the primary's own clock */
    REDLOCK__FACT_CLOCK,       /* TIME */
    REDLOCK__FACT_FLOOR,       /* base and floor of fencing numbers (fence.h) */
    REDLOCK__FACTS
};

/* What compares and acts without a script; and, to be refused like them, the scripts. */
enum {
    REDLOCK__CAN_SET_IFEQ = 1, /* SET with IFEQ and GET */
    REDLOCK__CAN_DELIFEQ = 2,
    REDLOCK__CAN_DELEX = 4,
    REDLOCK__CAN_EVAL = 8
};

enum {
    REDLOCK__SEEN_LEN = 40
};

enum redlock__server_mode {
    REDLOCK__SERVER_STANDALONE, /* or unknown */
    REDLOCK__SERVER_CLUSTER,
    REDLOCK__SERVER_SENTINEL
};

struct redlock__sample {
    int64_t server_us;         /* since 1970, rounded down */
    int64_t asked_ns, read_ns; /* on our clock */
};

struct redlock__server_info {
    bool given[REDLOCK__FACTS];
    char refusal[REDLOCK__FACTS][REDLOCK_TEXT_LEN]; /* "": given, or not asked yet */

    uint32_t native;                 /* REDLOCK__CAN_*: what a server of its version has */
    uint32_t refused;                /* of that, what it refused on this connection; EVAL as well */
    char server[REDLOCK_SERVER_LEN]; /* "redis 7.0.15"; "": it doesn't say */
    enum redlock__server_mode mode;
    char run_id[REDLOCK_RUN_ID_LEN]; /* "" if unknown */
    int64_t uptime_s;                /* -1 if INFO does not report it */
    int64_t uptime_read_ns;
    bool replica;
    char demotion[REDLOCK_TEXT_LEN]; /* latest sign of a replica: an error or its role; or "" */
    int64_t replicas;                /* connected_slaves, or -1 if unknown */
    int64_t second_offset;           /* second_repl_offset, or -1 if none or unknown */
    bool durable;                    /* on disk before it is acknowledged */
    bool unlogged;                   /* appendonly is off */
    char policy[REDLOCK_POLICY_LEN]; /* by which it may evict keys; "": it doesn't */
    bool marked;                     /* there is a marker: see marker_text */
    char marker_text[REDLOCK__RECORD_LEN];
    bool mark_refused;                 /* mark_error is permanent */
    char mark_error[REDLOCK_TEXT_LEN]; /* from the last write of the marker, or "" */
    char seen[REDLOCK__SEEN_LEN]; /* the key's value: the primary's time in microseconds, or two */
    int64_t seen_age_us, seen_asked_ns;
    struct redlock__sample sample;
    char base_text[REDLOCK__EPOCH_LEN];   /* "": there is none */
    int64_t floor, floor_asked_ns;        /* -1: there is none, nor a base */
    char recover_error[REDLOCK_TEXT_LEN]; /* from the last write of the base, or "" */
    bool recover_refused;                 /* on this connection */
};

/* The kind of fact a command asks for; REDLOCK__FACTS: none. */
enum redlock__info_kind redlock__info_kind_of(enum redlock__command command);

/* Takes in the reply to a command that asks for a fact, and what any reply shows about commands
 * this primary refuses. asked_ns: before it was queued. */
void redlock__server_info_update(struct redlock__server_info *facts, enum redlock__command command,
                                 const struct redisReply *reply, int64_t asked_ns, int64_t read_ns);

/* Record why `command` was not sent, if it is one that reads server info. */
void redlock__server_info_skip(struct redlock__server_info *facts, enum redlock__command command,
                               const char *reason);

/* Return the error that identifies a Redis Cluster node when INFO is unavailable, or NULL. */
const char *redlock__server_info_cluster_error(const struct redlock__server_info *facts);

#endif
