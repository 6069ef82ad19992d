#include "inspector.h"

#include <stdio.h>
#include <stdlib.h>

#include "queue.h"
#include "validity.h"

void redlock__inspector_destroy(struct redlock__inspector *inspector)
{
    while (inspector->inspections != NULL) {
        struct redlock__inspection *inspection = inspector->inspections;

        inspector->inspections = inspection->next;
        free(inspection);
    }
}

static void ask(struct redlock__inspector *inspector, struct redlock__inspection *inspection,
                uint32_t node, int64_t now_ns)
{
    const struct redlock__name *name = inspection->name;
    struct redlock__tag tag = {.owner = inspection, .command = REDLOCK__CMD_GET};
    struct redlock__bytes get, pttl;
    int64_t deadline = redlock__conn_set_node_deadline(
        inspector->conns, inspector->monitor->fleet.max_ttl_ms, now_ns);

    redlock__encode_get(&get, name->key, name->len);
    redlock__encode_pttl(&pttl, name->key, name->len);
    if (get.len != 0 && pttl.len != 0 &&
        redlock__conn_set_request(inspector->conns, node, &tag, &get, deadline, now_ns)) {
        inspection->requests++;
        inspection->owed |= UINT32_C(1) << node;
        tag.command = REDLOCK__CMD_PTTL;
        if (redlock__conn_set_request(inspector->conns, node, &tag, &pttl, deadline, now_ns))
            inspection->requests++;
    }
    redlock__bytes_free(&get);
    redlock__bytes_free(&pttl);
}

static void start_inspection(struct redlock__inspector *inspector,
                             struct redlock__inspection *inspection, int64_t now_ns)
{
    uint32_t ready = redlock__conn_set_ready(inspector->conns);

    if (inspection->started || inspection->forgotten)
        return;
    if (now_ns < inspection->gate_ns &&
        !redlock__monitor_handshakes_done(inspector->monitor, now_ns)) {
        redlock__alarm_schedule(inspector->alarm, inspection->gate_ns); /* all are wanted */
        return;
    }
    inspection->started = true;
    inspection->start_ns = now_ns;
    for (uint32_t i = 0; i < inspector->conns->n; i++) {
        redlock_node_result *result = &inspection->nodes[i];

        if ((ready & (UINT32_C(1) << i)) != 0)
            ask(inspector, inspection, i, now_ns);
        if ((inspection->owed & (UINT32_C(1) << i)) != 0)
            continue;
        result->vote = REDLOCK_VOTE_DOWN;
        result->elapsed_us = -1;
        (void)snprintf(result->text, sizeof result->text, "%s",
                       redlock__conn_set_down_reason(inspector->conns->nodes[i]));
    }
}

void redlock__inspector_free_if_done(struct redlock__inspector *inspector,
                                     struct redlock__inspection *inspection)
{
    struct redlock__inspection **link = &inspector->inspections;

    if (!inspection->forgotten || inspection->requests > 0)
        return;
    while (*link != inspection)
        link = &(*link)->next;
    *link = inspection->next;
    redlock__name_unref(&inspector->leases->names, inspection->name);
    free(inspection);
}

int redlock__inspector_add(struct redlock__inspector *inspector, const void *key, size_t key_len,
                           int64_t now_ns, struct redlock__inspection **created)
{
    struct redlock__inspection *inspection;

    inspection = calloc(1, sizeof *inspection + inspector->conns->n * sizeof inspection->nodes[0]);
    if (inspection == NULL)
        return REDLOCK_ERR_MEMORY;
    inspection->name = redlock__name_ref(&inspector->leases->names, key, key_len);
    if (inspection->name == NULL) {
        free(inspection);
        return REDLOCK_ERR_MEMORY;
    }
    redlock__monitor_reconnect_for_quorum(inspector->monitor, inspector->conns->every, now_ns);
    inspection->n = inspector->conns->n;
    inspection->gate_ns =
        redlock__min(redlock__conn_set_node_deadline(inspector->conns,
                                                     inspector->monitor->fleet.max_ttl_ms, now_ns),
                     redlock__add(now_ns, inspector->conns->connect_timeout_ns));
    inspection->next = inspector->inspections;
    inspector->inspections = inspection;
    start_inspection(inspector, inspection, now_ns);
    *created = inspection;
    return REDLOCK_OK;
}

void redlock__inspector_start_waiting(struct redlock__inspector *inspector, int64_t now_ns)
{
    for (struct redlock__inspection *at = inspector->inspections; at != NULL; at = at->next)
        start_inspection(inspector, at, now_ns);
}

void redlock__inspector_handle_event(struct redlock__inspector *inspector, uint32_t node,
                                     const struct redlock__node_event *event, int64_t now_ns)
{
    struct redlock__inspection *inspection = event->tag.owner;

    if (event->result != REDLOCK__RESULT_TIMEOUT)
        inspection->requests--;
    if (event->tag.command == REDLOCK__CMD_PTTL)
        redlock__monitor_check_foreign_ttl(inspector->monitor, node, &event->answer);
    redlock__inspection_answer(inspection, node, event->tag.command, &event->answer, now_ns);
    redlock__inspector_free_if_done(inspector, inspection);
}
