/*
 * Chooses the command for an extend or release on each node. The rest of the
 * engine does not see the difference between scripts and native commands.
 */
#ifndef REDLOCK__SENDER_H
#define REDLOCK__SENDER_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/pool.h"
#include "conn/router.h"
#include "lock/claim.h"

struct redlock__sender {
    struct redlock__pool *pool;
    struct redlock__router *router;
};

/* Queue an extend or release on `nodes`, and return those that took it. An extend by SET IFEQ pins
 * the lock's TTL. A release deletes the key if ttl_ms is 0, and otherwise leaves it to expire after
 * that time. Each request keeps `claim` alive. */
uint32_t redlock__sender_send(struct redlock__sender *sender, struct redlock__claim *claim,
                              enum redlock__command command, uint32_t round_no, uint32_t nodes,
                              int64_t ttl_ms, int64_t now_ns);

/* Queue an extend on `aux`, in a form that always writes, so that WAIT can follow. Return false if
 * that failed. The request keeps `claim` alive. */
bool redlock__sender_extend_on(struct redlock__sender *sender, struct redlock__aux_conn *aux,
                               struct redlock__claim *claim, uint32_t round_no, int64_t ttl_ms,
                               int64_t now_ns);

/* Rewrite the outcome of SET IFEQ, DELIFEQ or DELEX as a plain EXTEND or RELEASE event. If the
 * server refused an extend, release or fencing command, try an alternative or append a remedy to
 * the error. Return true if a fallback or follow-up request was queued, in which case the caller
 * must discard the event. `aux` is the connection given to redlock__sender_extend_on(), or NULL. */
bool redlock__sender_translate_event(struct redlock__sender *sender, uint32_t node,
                                     struct redlock__aux_conn *aux,
                                     struct redlock__conn_event *event, int64_t now_ns);

#endif
