#ifndef REDLOCK__SENDER_H
#define REDLOCK__SENDER_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "membership/monitor.h"

struct redlock__sender {
    struct redlock__conn_set *conns;
    struct redlock__monitor *monitor;
};

/* Sends EXTEND or RELEASE to every node in `nodes`, to each as it suits that server; returns those
 * that took it. */
uint32_t redlock__sender_send(struct redlock__sender *sender, struct redlock__claim *grant,
                              enum redlock__command command, uint32_t round_no, uint32_t nodes,
                              int64_t ttl_ms, int64_t now_ns);

/* News of a grant's request, made into news of a plain EXTEND or RELEASE. True: it is none yet, the
 * node was asked once more. */
bool redlock__sender_translate_event(struct redlock__sender *sender, uint32_t node,
                                     struct redlock__conn_event *event, int64_t now_ns);

/* GRANT or SETTLE, to every node in `nodes`, each with what it is to remember; returns those that
 * took it. */
uint32_t redlock__sender_send_fenced(struct redlock__sender *sender, struct redlock__lease *lease,
                                     enum redlock__command command, uint32_t round_no,
                                     uint32_t nodes, int64_t now_ns);

/* An answer to GRANT. */
void redlock__sender_record_fence(const struct redlock__claim *grant,
                                  const struct redlock__reply *answer);

#endif
