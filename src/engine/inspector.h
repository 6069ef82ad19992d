#ifndef REDLOCK__INSPECTOR_H
#define REDLOCK__INSPECTOR_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "lock/lease_table.h"
#include "membership/monitor.h"
#include "util/alarm.h"

struct redlock__inspection {
    struct redlock__inspection *next; /* in the engine's list */
    struct redlock__key *name;
    uint32_t n;
    uint32_t requests; /* on their way, carrying this */
    uint32_t owed;     /* primaries still to answer */
    bool started;
    bool forgotten;  /* nobody will look; freed with the last request */
    int64_t gate_ns; /* starts no later */
    int64_t start_ns;
    redlock_node_result nodes[]; /* n; addresses are the facade's to fill */
};

/* A primary's answer to GET or PTTL, or SILENT, or DOWN. PTTL goes out behind GET. */
void redlock__inspection_answer(struct redlock__inspection *inspection, uint32_t node,
                                enum redlock__command command, const struct redlock__reply *answer,
                                int64_t now_ns);

/* The majority's verdict. */
void redlock__inspection_sum_up(const struct redlock__inspection *inspection, uint32_t quorum,
                                redlock_inspection *sum);

/* Check that `quorum` of the `counted` nodes store `owner`, and mark those that do as OURS.
 * Returns REDLOCK_OK, REDLOCK_LOST, or REDLOCK_NO_QUORUM if too few replied to decide. */
int redlock__inspection_verify(struct redlock__inspection *inspection, const char *owner,
                               uint32_t counted, uint32_t quorum);

struct redlock__inspector {
    struct redlock__alarm *alarm;
    struct redlock__conn_set *conns;
    struct redlock__lease_table *leases;
    struct redlock__monitor *monitor;

    struct redlock__inspection *inspections;
};

void redlock__inspector_destroy(struct redlock__inspector *inspector);

void redlock__inspector_free_if_done(struct redlock__inspector *inspector,
                                     struct redlock__inspection *inspection);

int redlock__inspector_add(struct redlock__inspector *inspector, const void *key, size_t key_len,
                           int64_t now_ns, struct redlock__inspection **created);

void redlock__inspector_start_waiting(struct redlock__inspector *inspector, int64_t now_ns);

void redlock__inspector_handle_event(struct redlock__inspector *inspector, uint32_t node,
                                     const struct redlock__conn_event *event, int64_t now_ns);

#endif
