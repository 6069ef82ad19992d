#ifndef REDLOCK__INSPECTOR_H
#define REDLOCK__INSPECTOR_H

#include <stdbool.h>
#include <stdint.h>

#include "alarm.h"
#include "conn_set.h"
#include "inspection.h"
#include "lease_table.h"
#include "monitor.h"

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
                                     const struct redlock__node_event *event, int64_t now_ns);

#endif
