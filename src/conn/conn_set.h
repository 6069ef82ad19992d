/*
 * Side links: further connections of a client to one of its primaries, for commands that block
 * their connection and would keep everybody behind them waiting.
 *
 * A side link is a node of its own, bound to a primary's endpoint: the same greeting, but for what
 * is asked about the primary where nothing it says is a vote, the same deadlines and pauses. Its
 * owner takes one, uses its node, and leaves it; a connection left is closed, and whatever was on
 * its way is nobody's any more. The driver treats it as any link: those of the primaries are
 * numbered 0 to n - 1, side links from n on.
 */
#ifndef REDLOCK__CONN_SET_H
#define REDLOCK__CONN_SET_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn.h"

enum {
    REDLOCK__MAX_AUX_CONNS = 24 /* of one client, those that are just being closed included */
};

struct redlock__aux_conn {
    struct redlock__conn *node; /* NULL: not in use */
    uint32_t primary;
    enum redlock__conn_phase phase; /* as last seen by the owner */
    bool left;                      /* nobody's; closed as soon as the driver comes to it */
};

/* Links: those of the primaries come first, then side links (side.h). How many there can be, and
 * are now. */
enum {
    REDLOCK__MAX_CONNS = REDLOCK_MAX_NODES + REDLOCK__MAX_AUX_CONNS
};

#define REDLOCK__ALL_DIRTY (UINT32_C(1) << REDLOCK_MAX_NODES)

struct redlock__conn_set {
    uint32_t n;
    uint32_t every; /* mask: all primaries */
    int64_t node_timeout_ms;
    int64_t connect_timeout_ns;
    uint32_t news;    /* primaries whose nodes may have something to tell */
    uint32_t owed;    /* requests to them whose last result wasn't pulled yet */
    uint32_t stirred; /* see redlock__engine_stirred() */
    uint32_t behind;  /* see redlock__engine_slow_nodes() */
    struct redlock__conn *nodes[REDLOCK__MAX_CONNS]; /* n main connections, then auxiliary ones */
    uint32_t links;                                  /* slots of `nodes` in use */
    struct redlock__conn_summary all;
    struct redlock__conn_config *configs; /* n: of the nodes, for side links */
    struct redlock__aux_conn sides[REDLOCK__MAX_AUX_CONNS];
    uint64_t sides_taken;
    uint64_t requests;
    uint64_t late_replies;
};

bool redlock__conn_set_init(struct redlock__conn_set *conns,
                            const struct redlock__conn_config *configs, uint32_t count,
                            int64_t node_timeout_ms);

void redlock__conn_set_destroy(struct redlock__conn_set *conns);

/* Primaries whose nodes are READY. */
uint32_t redlock__conn_set_ready(const struct redlock__conn_set *conns);

/* redlock__conn_hurry() for all. */
void redlock__conn_set_reconnect_now(struct redlock__conn_set *conns, int64_t now_ns);

/* redlock__conn_request() to a primary. */
bool redlock__conn_set_request(struct redlock__conn_set *conns, uint32_t i,
                               const struct redlock__tag *tag, const struct redlock__bytes *bytes,
                               int64_t deadline_ns, int64_t now_ns);

/* Why nothing can be sent to a node that is not ready. */
const char *redlock__conn_set_down_reason(const struct redlock__conn *node);

int64_t redlock__conn_set_node_deadline(const struct redlock__conn_set *conns, int64_t ttl_ms,
                                        int64_t now_ns);

void redlock__conn_set_mark_readable(struct redlock__conn_set *conns, uint32_t i);

bool redlock__conn_set_has_aux(const struct redlock__conn_set *conns);

bool redlock__conn_set_handle_deadline(struct redlock__conn_set *conns, int64_t now_ns);

bool redlock__conn_set_pull(struct redlock__conn_set *conns, uint32_t i, int64_t now_ns,
                            struct redlock__conn_event *event);

void redlock__conn_set_set_credentials(struct redlock__conn_set *conns, uint32_t i,
                                       const char *user, const char *password, int64_t now_ns);

/* Forgets what links that were left still had to tell. */
void redlock__conn_set_reap_aux(struct redlock__conn_set *conns, int64_t now_ns);

/* Begins to connect. more_silence_ns: how much longer than others it may be silent. NULL: all are
 * in use, or out of memory. */
struct redlock__aux_conn *redlock__conn_set_open_aux(struct redlock__conn_set *conns,
                                                     uint32_t primary, bool votes,
                                                     int64_t more_silence_ns);

void redlock__conn_set_close_aux(struct redlock__conn_set *conns, struct redlock__aux_conn *side,
                                 int64_t now_ns);

/* redlock__conn_request() to it. */
bool redlock__conn_set_request_aux(struct redlock__conn_set *conns, struct redlock__aux_conn *side,
                                   const struct redlock__tag *tag,
                                   const struct redlock__bytes *bytes, int64_t deadline_ns,
                                   int64_t now_ns);

#endif
