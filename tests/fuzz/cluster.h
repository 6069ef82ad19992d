/*
 * An engine connected directly to model servers, whose replies a fuzz target can corrupt.
 *
 * Node 0 can be a Sentinel service or a Redis Cluster. It then has several hosts, which differ in
 * their port. They share one model server, so a failover or a migration loses nothing.
 */
#ifndef TESTS_FUZZ_CLUSTER_H
#define TESTS_FUZZ_CLUSTER_H

#include "engine/engine.h"
#include "server.h"

enum {
    CLUSTER_NODES = 3,
    CLUSTER_HOSTS = 3 /* members, or data servers with a Sentinel each */
};

enum topology {
    TOPOLOGY_STANDALONE,
    TOPOLOGY_SENTINEL,
    TOPOLOGY_CLUSTER,
    TOPOLOGY_SEEDED_CLUSTER /* its URI lists a second member */
};

/* Replaces `removed` bytes at `offset` of a reply with `text`, which is borrowed. */
struct corruption {
    uint32_t nodes; /* mask of the nodes whose replies are changed */
    uint32_t hosts; /* the same for their hosts; a standalone server is host 0 */
    bool in_string; /* edit a bulk string, or the first of a pair, and correct its length */
    size_t offset, removed, text_len;
    const char *text;
};

struct cluster {
    struct redlock__engine *engine;
    uint32_t node_count;
    uint32_t faulty; /* mask of the nodes that have lost data or sent a corrupted reply */
    int64_t now_ns;
    int64_t clock_error_us; /* of the client's wall clock */
    uint64_t random_state;
    struct sim_server servers[CLUSTER_NODES];
    struct corruption corruptions[SIM_COMMANDS];

    /* Node 0 */
    enum topology topology;
    struct redlock__sentinels sentinels;
    uint32_t owner;       /* the host that is the primary, or has the last third of the slots */
    uint32_t importer;    /* the host to which those slots migrate, or `owner` */
    uint32_t unreachable; /* mask of the hosts that refuse connections */
};

/* Create an engine and its servers, which have the native commands of sim_server_kind(). The nodes,
 * the clock and the entropy source of `config` are filled in. */
struct cluster *cluster_new(struct redlock__engine_config config, uint32_t server_kind,
                            enum topology topology);

/* Free the cluster with the engine and its leases. */
void cluster_free(struct cluster *cluster);

/* Let the servers answer the queued commands, and advance the time by one millisecond. */
void cluster_round_trip(struct cluster *cluster);

/* Make enough round trips for a handshake and one operation. */
void cluster_settle(struct cluster *cluster);

/* Restart a server without its data. */
void cluster_restart(struct cluster *cluster, uint32_t node);

/* Abort unless a majority stores the value of a held lease until its deadline. Faulty nodes are
 * assumed to store it, because the engine cannot know better. */
void cluster_check_validity(struct cluster *cluster, const struct redlock__lease *lease);

#endif
