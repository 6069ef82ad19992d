/*
 * A set of Redis servers: local processes, Docker containers or the user's own servers.
 *
 * Each server that this module starts has its own loopback port, data directory and wall clock.
 * External servers receive only AUTH, SELECT, PING and INFO from this module, and every attempt to
 * inject a fault into them fails.
 *
 * Nodes are numbered from 1. Functions that return a status return 0, or -1 with a message in
 * db_error(). Functions that take a const handle are thread-safe, except db_error() and db_pid().
 * The others must be called by one thread at a time. A local server is killed when the thread that
 * started it exits. After subprocess_interrupt(), all waits fail except those of cleanup.
 */
#ifndef TESTKIT_DB_DB_H
#define TESTKIT_DB_DB_H

#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

struct db;
struct clock_plan;
struct link;
struct proxy;

enum {
    DB_NODES_MAX = 31,
    DB_CLUSTER_TIMEOUT_MS = 2000, /* the cluster-node-timeout with which a server starts */
    DB_NO_FAILOVER_MS = 600000    /* a failure detector with this timeout outlasts any test */
};

#define DB_SERVICE "locks" /* the name under which Sentinels monitor the primary */

enum db_kind {
    DB_AUTO, /* Docker if it is available, otherwise local processes */
    DB_PROCESS,
    DB_DOCKER,
    DB_EXTERNAL
};

enum persistence {
    PERSIST_NONE,
    PERSIST_EVERYSEC, /* appendfsync everysec */
    PERSIST_ALWAYS    /* appendfsync always */
};

enum restart_data {
    RESTART_WITH_DATA,
    RESTART_EMPTY,
    RESTART_FROM_SNAPSHOT /* the files that db_snapshot() saved */
};

enum node_state {
    NODE_DOWN,
    NODE_UP,
    NODE_PAUSED
};

/* Only `nodes` is required. `arguments` must outlive the handle; other strings are copied. */
struct db_options {
    enum db_kind kind;
    unsigned nodes;
    const char *const *uris; /* DB_EXTERNAL: a URI for each node */
    const char *ca_file;     /* for allow_tunnels; default: the system trust store */
    const char *directory;   /* an existing directory for data and logs; default: a temporary one */
    const char *server;      /* default: redis-server or valkey-server in PATH */
    const char *image;       /* default: see tools/scripts/choose-image.sh */
    const char *const *arguments; /* additional NULL-terminated server arguments */
    bool tls;           /* add a TLS port; needs local processes and the openssl command */
    bool allow_tunnels; /* accept rediss:// URIs, and reach them through tunnel.h */
    bool real_clocks;   /* omit the clock library, which slows servers down */
    bool no_version;    /* save the time to query the version of a local server */
    bool own_network; /* if permitted, move this thread to a new network namespace for db_drop() */
};

/* Check the prerequisites and reserve ports, but start no servers. Fetching a Docker image may take
 * minutes. Return a handle for db_free(), or NULL with a message in `error`. */
struct db *db_new(const struct db_options *options, char *error, size_t error_size);
/* Stop the servers, delete their files and free the handle, which may be NULL. */
void db_free(struct db *db);
/* Stop the servers and return the number of processes, containers and networks that remain. */
unsigned db_count_leftovers(struct db *db);
/* Start or restart all nodes, empty and with correct clocks, and wait until they reply. Ports do
 * not change. External servers are only checked for a reply. */
int db_reset(struct db *db, enum persistence persistence);
/* Reset the first `count` nodes as db_reset() does, and stop the others. */
int db_reset_first(struct db *db, unsigned count, enum persistence persistence);

/* ---- properties; the handle owns the results ---- */

const char *db_error(const struct db *db);
enum db_kind db_kind(const struct db *db);
const char *db_version(const struct db *db);     /* such as "Redis 7.0.15" */
const char *db_tls_ca_file(const struct db *db); /* needs options.tls */

int db_port(const struct db *db, unsigned node);
const char *db_uri(const struct db *db, unsigned node);     /* may contain credentials */
const char *db_address(const struct db *db, unsigned node); /* safe to print */
const char *db_tls_uri(const struct db *db, unsigned node); /* needs options.tls */
const char *db_data_directory(const struct db *db, unsigned node);
pid_t db_pid(const struct db *db, unsigned node);                /* 0 without a local process */
struct clock_plan *db_clock(const struct db *db, unsigned node); /* NULL if the clock is real */
/* Step the node's clock, and return when the server's next command will see the new time. */
void db_step_clock(struct db *db, unsigned node, int64_t ns);
enum node_state db_state(struct db *db, unsigned node);

/* ---- connections ---- */

/* Add a link that forwards to the node. Return it, or NULL with errno set. The proxy owns it. */
struct link *db_link(const struct db *db, unsigned node, struct proxy *proxy, const char *name);
/* Store a URI for 127.0.0.1:`port` with the node's credentials and database. Return 0, or -1 if it
 * does not fit. Does not set db_error(). */
int db_uri_via(const struct db *db, unsigned node, int port, char *uri, size_t size);
/* Connect directly, authenticate and select the database. The timeout applies to each command.
 * Return a connection for redisFree(), or NULL without setting db_error(). */
redisContext *db_connect(const struct db *db, unsigned node, int timeout_ms);
/* Send a command once, formatted as by redisCommand(), and wait up to 10 s. Return a reply for
 * freeReplyObject(), or NULL with a message in db_error(). Fails for external servers. */
redisReply *db_command(struct db *db, unsigned node, const char *format, ...);
/* Send a command as db_command() does, and treat an error reply as a failure. */
int db_execute(struct db *db, unsigned node, const char *format, ...);

/* Let strict clients use the node at once, by backdating its marker. No lock may be held on it. */
int db_skip_quarantine(struct db *db, unsigned node);

/* ---- faults; each has taken effect when the function returns ---- */

/* A set of nodes is a mask of these bits. A fault reaches all of its nodes at once. */
static inline uint32_t db_node_bit(unsigned node)
{
    return UINT32_C(1) << (node - 1);
}

/* Send SIGKILL to the nodes that are not down yet. */
int db_kill_set(struct db *db, uint32_t set);
int db_kill(struct db *db, unsigned node);
/* Start nodes that are down and wait until they have loaded their data. */
int db_restart_set(struct db *db, uint32_t set, enum restart_data data);
int db_restart(struct db *db, unsigned node, enum restart_data data);
/* Stop running nodes, or continue stopped ones. */
int db_set_paused(struct db *db, uint32_t set, bool paused);
int db_pause(struct db *db, unsigned node);
int db_resume(struct db *db, unsigned node);
/* Save a copy of the node's files, to simulate a backup or the loss of later writes. */
int db_snapshot(struct db *db, unsigned node);
/* Make every attempt to save an RDB file fail, until the node restarts empty. */
int db_break_bgsave(struct db *db, unsigned node);

/* Make `node` a replica of `primary` and wait for the initial sync. */
int db_replicate(struct db *db, unsigned node, unsigned primary);
/* Disconnect a replica from its primary. It keeps its role and its data. */
int db_cut_replica(struct db *db, unsigned node);
int db_promote(struct db *db, unsigned node);

/* Return true if options.own_network took effect, which needs root and iptables. */
bool db_can_drop(const struct db *db);
/* Start or stop dropping the node's incoming data packets in the kernel. Connections stay open, and
 * TCP retransmits the data afterwards. Killing the node ends the fault. */
int db_drop(struct db *db, unsigned node, bool on);

/* ---- Sentinel and Cluster; both need local processes, and last until the next reset ---- */

struct db_sentinels {
    unsigned first, count; /* the nodes that become Sentinels; a majority is their quorum */
    unsigned primary;      /* the node that they monitor; with options.tls, on its TLS port */
    unsigned replicas;     /* the number of its replicas; must be 0 with options.tls */
    int down_after_ms;     /* the failover timeout is five times as long */
    unsigned epoch;        /* the number of earlier failovers */
};

struct db_cluster {
    unsigned first;    /* the first of its nodes, which are consecutive */
    unsigned shards;   /* the primaries, which come first and share the slots in order */
    unsigned replicas; /* for each shard; these nodes replicate the primaries in turn */
};

/* Restart nodes as Sentinels, and wait until each of them could promote any replica. */
int db_start_sentinels(struct db *db, const struct db_sentinels *group);
/* Return the node that a Sentinel names as the primary, or 0 if it does not reply. */
unsigned db_ask_sentinel(struct db *db, unsigned sentinel);
/* Restart nodes as one cluster and wait until it serves requests. It then has the node timeout
 * DB_NO_FAILOVER_MS, and with options.tls it announces its TLS ports. Needs Redis 7 or Valkey. */
int db_start_cluster(struct db *db, const struct db_cluster *cluster);
/* Give a member the hash slots from `first` up to, but not including, `end`. */
int db_add_slots(struct db *db, unsigned node, unsigned first, unsigned end);
/* Add `node` to the cluster as a primary without slots, and wait until it serves requests. Unless
 * it is in cluster mode already, it is restarted. */
int db_join_cluster(struct db *db, const struct db_cluster *cluster, unsigned node);

/* ---- run directories ---- */

/* Create a private directory below ${TMPDIR:-/tmp}/redlock-chaos-UID. Return 0 and its path, or -1
 * with a message in `error`. */
int db_create_directory(char *path, size_t size, char *error, size_t error_size);
/* Delete a run directory and its contents. Call db_free() first. */
void db_remove_directory(const char *path);
/* Remove the run directories, servers and containers of processes that no longer exist. Log each
 * removal to `log` and return their number. */
unsigned db_clean_up_dead_runs(FILE *log);

#endif
