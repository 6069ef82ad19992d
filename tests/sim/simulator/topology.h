/*
 * Node 0 as a Sentinel service or a Redis Cluster.
 *
 * Such a node consists of several *hosts*. A host is an ordinary server with ordinary links, so the
 * faults in sim.h take a host wherever they take a node. Host h has the address 10.0.0.h:(7000+h).
 *
 * A shard is a primary and a replica, and a Sentinel service is one shard. The hash slots move
 * between shards in ranges. There is no gossip and no election: the test changes the truth, and
 * each host has a view of it, which follows after a lag. The hosts share one wall clock.
 */
#ifndef SIM_TOPOLOGY_H
#define SIM_TOPOLOGY_H

#include "proto/topology.h"
#include "server.h"

struct sim;
struct sim_conn;

enum {
    SIM_MAX_NODES = 9,
    SIM_MAX_SHARDS = 4,
    SIM_MAX_SENTINELS = 5,
    SIM_RANGES = 8,

    /* Shard s consists of the hosts SIM_MEMBER + 2 s, its first primary, and the next one. */
    SIM_MEMBER = SIM_MAX_NODES,
    SIM_FOREIGN = SIM_MEMBER + 2 * SIM_MAX_SHARDS, /* the primary of another service or cluster */
    SIM_SENTINEL,                                  /* the first Sentinel */
    SIM_MAX_SERVERS = SIM_SENTINEL + SIM_MAX_SENTINELS,
    SIM_STRANGER = SIM_SENTINEL, /* an unrelated standalone server, if node 0 is a cluster */
    SIM_NO_HOST = 0
};

enum sim_names {
    SIM_NO_NAMES,
    SIM_NAMES,             /* members announce host names */
    SIM_UNRESOLVABLE_NAMES /* they do, but only their IP addresses work */
};

/* At most one of `sentinels` and `shards` is not 0. If both are, node 0 is a standalone server. */
struct sim_topology_config {
    uint32_t sentinels;
    uint32_t shards;       /* that have slots at first; the other shards are empty members */
    uint32_t seed;         /* the member in the URI, or SIM_NO_HOST for SIM_MEMBER */
    uint32_t further_seed; /* the member in addr=, or SIM_NO_HOST */
    enum sim_names names;
    bool denies_map; /* the user may not run CLUSTER NODES */
};

/* Where the keys are. */
struct sim_view {
    uint32_t primaries[SIM_MAX_SHARDS];
    uint32_t owners[SIM_RANGES];  /* the primary that has each range */
    uint32_t targets[SIM_RANGES]; /* the primary that imports it, or SIM_NO_HOST */
    uint32_t departed;            /* mask of the hosts that have left the cluster */
    int64_t epoch;
    int64_t shard_epochs[SIM_MAX_SHARDS];
};

struct sim_host {
    struct sim_view view; /* a Sentinel without the service has no primary */
    bool stuck;           /* the view does not follow the truth */
    bool failed;          /* CLUSTER NODES flags it */
    bool isolated;        /* its CLUSTER NODES flags every other member */
    const char *error;    /* refuses every command that has a key, unless NULL */
    bool reset;           /* it has departed, and knows no other member and no slot */
    uint32_t leads_to;    /* the host that its announced addresses reach instead, or SIM_NO_HOST */
};

struct sim_topology {
    struct sim_view truth;
    struct sim_host hosts[SIM_MAX_SERVERS];
    struct redlock__sentinels sentinels;
    struct redlock__host further_seed;
    uint64_t moved, asked; /* redirections so far */
};

enum {
    SIM_LOSSY = 1,       /* the replica has only the writes up to the last sim_replicate() */
    SIM_OLD_STAYS_UP = 2 /* the old primary keeps its role until sim_demote() */
};

/* Return the host that is the primary of a shard. */
uint32_t sim_primary(const struct sim *sim, uint32_t shard);

/* Return the other host of the same shard. */
uint32_t sim_partner(uint32_t host);

/* Return the shard of a member. */
uint32_t sim_shard_of(uint32_t host);

/* Return the range of slots that contains `key`. */
uint32_t sim_range_of(const char *key, size_t len);

/* Return the host that has `key`, or that would store it, at `at_ns`. */
uint32_t sim_home_of(struct sim *sim, const char *key, int64_t at_ns);

/* Return true if node 0 is a cluster, and the slot of `key` is migrating. */
bool sim_is_migrating(const struct sim *sim, const char *key);

/* Return true if a host accepts writes although it is no primary of node 0. */
bool sim_is_impostor(const struct sim *sim, uint32_t host);

/* Let a host's view catch up with the truth after `lag_ns`, unless it is stuck then. */
void sim_inform(struct sim *sim, uint32_t host, int64_t lag_ns);

/* Copy the keys of a shard's primary to its replica. WAIT does that too. */
void sim_replicate(struct sim *sim, uint32_t shard);

/* Promote a shard's replica. The hosts that take no part learn of it within `lag_ns`. */
void sim_fail_over(struct sim *sim, uint32_t shard, unsigned flags, int64_t lag_ns);

/* Turn a former primary into a replica. */
void sim_demote(struct sim *sim, uint32_t host);

/* Make a Sentinel name `primary`, which may be SIM_NO_HOST, and keep it stuck with that answer. */
void sim_mislead(struct sim *sim, uint32_t sentinel, uint32_t primary, int64_t epoch);

/* Run SENTINEL REMOVE on the Sentinels that are not stuck, and MONITOR within `lag_ns`. */
void sim_reset_epoch(struct sim *sim, int64_t lag_ns);

/* Start to migrate a range to another shard. Keys that its owner lacks now get an ASK. */
void sim_begin_migration(struct sim *sim, uint32_t range, uint32_t shard);

/* Move the keys of a migrating range. */
void sim_migrate_keys(struct sim *sim, uint32_t range);

/* Move the remaining keys and reassign the range. Its source and its target learn of that within
 * `handover_ns` and may name each other meanwhile. The others learn within `lag_ns`. */
void sim_finish_migration(struct sim *sim, uint32_t range, int64_t handover_ns, int64_t lag_ns);

/* Cancel a migration, as CLUSTER SETSLOT STABLE does. The keys on its target are lost. */
void sim_abort_migration(struct sim *sim, uint32_t range);

/* Let a replica join the cluster of SIM_FOREIGN, or come back. Its connections stay open. */
void sim_set_departed(struct sim *sim, uint32_t host, bool departed, int64_t lag_ns);

/* Remove a replica and leave it running, as `redis-cli --cluster del-node` does, or add it again.
 */
void sim_set_reset(struct sim *sim, uint32_t host, bool reset, int64_t lag_ns);

/* Make all members refuse commands that have a key with `error`, or stop that if it is NULL. */
void sim_set_cluster_error(struct sim *sim, const char *error);

/* ---- internal to the simulator ------------------------------------------ */

/* Set up the hosts. */
void sim_topology_init(struct sim *sim);

/* Return the host that a client's connection to node 0 reaches, or SIM_NO_HOST. */
uint32_t sim_topology_resolve(struct sim *sim, uint32_t client, uint32_t link);

/* Answer a command and return true, unless it is one for the server model. */
bool sim_topology_answer(struct sim *sim, struct sim_conn *conn, enum sim_command command,
                         const struct sim_args *args, struct sim_reply *reply);

#endif
