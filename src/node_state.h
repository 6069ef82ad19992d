/*
 * What node.c, node_output.c and greeting.c share of a connection. Nobody else includes this.
 */
#ifndef REDLOCK__NODE_STATE_H
#define REDLOCK__NODE_STATE_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "node.h"
#include "replies.h"
#include "ring.h"

struct redlock__node {
    enum redlock__node_phase phase;
    uint32_t changes;                /* number of phase changes */
    enum redlock__node_task closing; /* CLOSE or ABORT until the driver takes it, otherwise NONE */
    int64_t retry_ns;                /* time of the next connect, while DOWN */
    int64_t deadline_ns;             /* lower bound of the next deadline */
    struct redlock__node_config config;
    char text[REDLOCK_TEXT_LEN];

    struct redlock__ring ring; /* dropped ones included */
    uint32_t dropped;          /* at the head */
    uint32_t greeting;         /* greeting commands owed: behind the dropped */
    bool uneven;        /* requests may be dropped or overdue, which is told before answers */
    int64_t overdue_ns; /* deadlines up to here are missed: as last told */
    struct redlock__facts facts;
    char select_error[REDLOCK_TEXT_LEN];    /* reported at the end of the handshake, or "" */
    char handshake_error[REDLOCK_TEXT_LEN]; /* the latest handshake reply if it was an error, or ""
                                             */

    char *out; /* the bytes from out_head to out_tail are unsent */
    size_t out_size, out_head, out_tail;
    uint64_t end;  /* bytes of this connection's output so far */
    uint64_t sent; /* of those, taken by the driver */

    struct redlock__replies replies; /* of this connection */
    int64_t received_ns;             /* when the last byte came */

    int64_t connecting_since_ns; /* of the present or last connect */
    bool securing;               /* in it: only the handshake of TLS is missing */
    int64_t lookup_deadline_ns;  /* REDLOCK__NEVER unless the lookup timer is running */
    int64_t ready_since_ns;
    int64_t pause_ms; /* before the connect after the next failure; 0: at once */
    uint64_t random;
    uint64_t connects, disconnects;
};

/* ---- node_output.c ---- */

/* Copy a request to the output buffer and record it as pending. Returns false if out of memory. */
bool redlock__node_append(struct redlock__node *node, const struct redlock__tag *tag,
                          const struct redlock__bytes *bytes, int64_t deadline_ns, int64_t now_ns);

/* ---- greeting.c ---- */

/* False: out of memory. */
bool redlock__greeting_send(struct redlock__node *node, int64_t now_ns);
/* The next answer to it. False: what it says means that no other command will be served. */
bool redlock__greeting_answered(struct redlock__node *node, const struct redisReply *reply,
                                int64_t now_ns, struct redlock__answer *answer);

#endif
