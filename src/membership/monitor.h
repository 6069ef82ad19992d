#ifndef REDLOCK__MONITOR_H
#define REDLOCK__MONITOR_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "lock/lease_table.h"
#include "membership/member.h"
#include "util/alarm.h"
#include "util/log.h"

struct redlock__monitor {
    struct redlock__log *log;
    struct redlock__alarm *alarm;
    struct redlock__conn_set *conns;
    struct redlock__lease_table *leases;

    struct redlock__membership fleet;       /* quorum and max_ttl_ms are here */
    struct redlock__member *members;        /* n */
    struct redlock__eligibility *standings; /* n: as last computed */
    uint32_t counting;                      /* whose votes count, if they are READY */
    uint32_t node_ppm[REDLOCK_MAX_NODES];
    int64_t mark_ns[REDLOCK_MAX_NODES];    /* not marked again before */
    int64_t base_ns[REDLOCK_MAX_NODES];    /* nor its base written */
    uint32_t probes[REDLOCK_MAX_NODES];    /* requests of ours on their way */
    uint32_t bases_owed;                   /* mask: writing the base */
    uint32_t times_owed;                   /* masks: TIME, and writing the marker */
    uint32_t marks_owed;                   /* masks: TIME, and writing the marker */
    uint32_t doubted;                      /* mask: asked anew what it remembers */
    bool oblivion;                         /* some member that counts forgot its fencing numbers */
    bool misfit;                           /* some primary doesn't belong in the list */
    uint32_t eviction_warned;              /* mask: the eviction policy has been logged */
    bool max_ttl_warned;                   /* the missing max_ttl_ms option has been logged */
    bool longer_told;                      /* somebody's lease outlives the guard: said once */
    int64_t sampled_ns[REDLOCK_MAX_NODES]; /* time of each node's last sample */
    int64_t sample_ns;                     /* time of the next periodic sample, or NEVER */
    int64_t standing_ns;                   /* some standing changes then by itself */
};

bool redlock__monitor_init(struct redlock__monitor *monitor,
                           const struct redlock__membership *settings);

void redlock__monitor_destroy(struct redlock__monitor *monitor);

/* Writes a marker. False: it could not be sent. */
bool redlock__monitor_mark(struct redlock__monitor *monitor, uint32_t i,
                           const struct redlock__record *marker, const char *seen, int64_t now_ns);

/* Whether it may grant fenced locks; if not, why. */
bool redlock__monitor_remembers(const struct redlock__monitor *monitor, uint32_t i);

/* Return why node i cannot issue fencing tokens, as a static string or in `text`. */
const char *redlock__monitor_oblivion(const struct redlock__monitor *monitor, uint32_t i,
                                      char text[REDLOCK_TEXT_LEN]);

/* Asks it for marker and floor, in this order. */
bool redlock__monitor_reread(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns);

/* It may have forgotten its numbers without a restart: the same, once until answered. */
void redlock__monitor_doubt(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns);

/* Sends TIME to node i. */
void redlock__monitor_read_clock(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns);

/* Writes a base. */
bool redlock__monitor_base(struct redlock__monitor *monitor, uint32_t i,
                           const struct redlock__epoch *base, int64_t now_ns);

/* Standings, and all that follows from them: after anything about a member has changed. */
void redlock__monitor_settle(struct redlock__monitor *monitor, int64_t now_ns);

/* A node became READY. */
void redlock__monitor_greeted(struct redlock__monitor *monitor, uint32_t i, int64_t now_ns);

/* News of a request that asks for a fact. */
void redlock__monitor_news(struct redlock__monitor *monitor, uint32_t i,
                           const struct redlock__conn_event *event, int64_t now_ns);

/* Queue a sample if one is overdue. Call this before queuing an acquire: replies arrive in order,
 * so a flushed node loses its vote before its grant is read. */
void redlock__monitor_round(struct redlock__monitor *monitor, int64_t now_ns);

/* A lease is held: samples are taken once a second. */
void redlock__monitor_hold(struct redlock__monitor *monitor, int64_t now_ns);

void redlock__monitor_handle_deadline(struct redlock__monitor *monitor, int64_t now_ns);

void redlock__monitor_describe_membership(const struct redlock__monitor *monitor,
                                          redlock_membership *fleet);

void redlock__monitor_describe_node(const struct redlock__monitor *monitor, uint32_t i,
                                    redlock_node_health *health, int64_t now_ns);

/* Of those, the ones whose votes count for new locks. */
uint32_t redlock__monitor_voters(const struct redlock__monitor *monitor);

/* Somebody wants a quorum of `nodes`: if too few are connected, the same. */
void redlock__monitor_reconnect_for_quorum(struct redlock__monitor *monitor, uint32_t nodes,
                                           int64_t now_ns);

/* Every node is ready and has told since when it runs, or is down and not about to connect. */
bool redlock__monitor_handshakes_done(const struct redlock__monitor *monitor, int64_t now_ns);

void redlock__monitor_check_foreign_ttl(struct redlock__monitor *monitor, uint32_t node,
                                        const struct redlock__reply *answer);

bool redlock__monitor_supports_fencing(const struct redlock__monitor *monitor);

uint32_t redlock__monitor_acquire_voters(const struct redlock__monitor *monitor, bool fence);

uint32_t redlock__monitor_young_nodes(const struct redlock__monitor *monitor, int64_t ttl_ms,
                                      int64_t now_ns);

/* Return the connected nodes that have restarted since an adopted lock was exported, except for
 * durable nodes. A snapshot may have restored the key there after the lock was released. */
uint32_t redlock__monitor_restarted_nodes(const struct redlock__monitor *monitor,
                                          const struct redlock__lease *lease);

#endif
