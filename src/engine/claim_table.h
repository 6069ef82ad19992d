#ifndef REDLOCK__CLAIM_TABLE_H
#define REDLOCK__CLAIM_TABLE_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "engine/sender.h"
#include "engine/throttle.h"
#include "engine/waiter.h"
#include "lock/lease_table.h"
#include "membership/monitor.h"

struct redlock__claim_table {
    struct redlock__conn_set *conns;
    struct redlock__lease_table *leases;
    struct redlock__monitor *monitor;
    struct redlock__sender *sender;
    struct redlock__waiter *waiter;
    struct redlock__throttle *throttle;

    struct redlock__claim *list;   /* list of all grants */
    struct redlock__timers timers; /* of the grants of which something is left to remove */
    uint32_t count;
    void (*entropy)(void *context, void *buf, size_t len);
    void *entropy_context;
};

void redlock__claim_table_destroy(struct redlock__claim_table *claims);

/* A grant with a new token, or with `value` if that isn't NULL. */
struct redlock__claim *redlock__claim_table_add(struct redlock__claim_table *claims,
                                                struct redlock__lease *lease, const char *value,
                                                int64_t now_ns);

void redlock__claim_table_free_if_done(struct redlock__claim_table *claims,
                                       struct redlock__claim *grant);

/* Of the grants of which something is left to remove. */
struct redlock__claim *redlock__claim_table_releasing_at(const struct redlock__claim_table *claims,
                                                         uint32_t i);

/* After anything about a grant has changed: its timer. */
void redlock__claim_table_arm_timer(struct redlock__claim_table *claims,
                                    struct redlock__claim *grant, int64_t now_ns);

/* From here on all that is left of it is to remove. */
void redlock__claim_table_abandon(struct redlock__claim_table *claims,
                                  struct redlock__claim *grant);

uint32_t redlock__claim_table_send_release(struct redlock__claim_table *claims,
                                           struct redlock__claim *grant, uint32_t round_no,
                                           uint32_t nodes, int64_t now_ns);

/* Sends the removals that are due to every ready primary. */
void redlock__claim_table_send_due_releases(struct redlock__claim_table *claims,
                                            struct redlock__claim *grant, int64_t now_ns);

void redlock__claim_table_handle_deadline(struct redlock__claim_table *claims, int64_t now_ns);

void redlock__claim_table_retry_releases(struct redlock__claim_table *claims, int64_t now_ns);

uint32_t redlock__claim_table_unreleased_nodes(const struct redlock__claim_table *claims);

/* To the owner of a request of a grant: what node i said to it. */
void redlock__claim_table_handle_event(struct redlock__claim_table *claims, uint32_t node,
                                       const struct redlock__conn_event *event, int64_t now_ns);

#endif
