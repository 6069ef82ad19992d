/*
 * Key inspection. A node that stores any value votes REDLOCK_VOTE_OTHER_OWNER, and the summary
 * groups these nodes by value.
 *
 * A node that cannot vote may have lost a key whose owner is still running. Its reply shows what it
 * stores, but never that a lock does not exist.
 */
#include "engine/inspector.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lock/key_table.h"
#include "util/arith.h"

enum {
    MAX_SCAN_TIMEOUTS = 30 /* response timeouts after which a scan requests no further page */
};

/* Store a reply's vote, latency, and owner or error text as the node's result. */
static void set_node_result(struct redlock__inspection *inspection, uint32_t node,
                            const struct redlock__reply *reply, int64_t now_ns)
{
    redlock_node_result *result = &inspection->nodes[node];

    result->owner[0] = '\0'; /* The PTTL reply may overrule the GET reply. */
    memcpy(result->address, reply->peer, strlen(reply->peer) + 1);
    result->vote = reply->vote;
    result->refusal = reply->refusal;
    result->elapsed_us = -1;
    if (reply->vote != REDLOCK_VOTE_DOWN && reply->vote != REDLOCK_VOTE_TIMEOUT)
        result->elapsed_us = (now_ns - inspection->start_ns) / 1000;
    if (reply->vote == REDLOCK_VOTE_OTHER_OWNER)
        redlock__copy_printable(result->owner, sizeof result->owner, reply->text,
                                strlen(reply->text));
    else
        redlock__copy_printable(result->text, sizeof result->text, reply->text,
                                strlen(reply->text));
}

/* Attribute the result of `node` to the server of its main connection. */
static void name_main_peer(const struct redlock__inspector *inspector, uint32_t node,
                           redlock_node_result *result)
{
    (void)snprintf(result->address, sizeof result->address, "%s",
                   redlock__conn_peer(inspector->pool->conns[node]));
}

/* Merge a GET or PTTL outcome into the node's result. A PTTL that fails or finds no key overrides
 * the owner that GET found. The node is complete after PTTL, a timeout or a disconnect, and later
 * outcomes are ignored. */
static void record_reply(struct redlock__inspection *inspection, uint32_t node,
                         enum redlock__command command, const struct redlock__reply *reply,
                         int64_t now_ns)
{
    redlock_node_result *entry = &inspection->nodes[node];
    uint32_t bit = redlock__node_bit(node);

    if ((inspection->pending & bit) == 0)
        return;
    if (command == REDLOCK__CMD_GET) {
        set_node_result(inspection, node, reply, now_ns);
        if (reply->vote == REDLOCK_VOTE_DOWN || reply->vote == REDLOCK_VOTE_TIMEOUT)
            inspection->pending &= ~bit;
        return;
    }
    inspection->pending &= ~bit;
    /* An expiring key of another type is another program's lock, such as Redisson's hash. */
    if (entry->refusal == REDLOCK_REFUSAL_WRONG_TYPE && reply->vote == REDLOCK_VOTE_OTHER_OWNER &&
        reply->value >= 0)
        entry->vote = REDLOCK_VOTE_OTHER_OWNER;
    if (entry->vote != REDLOCK_VOTE_OTHER_OWNER)
        return;
    if (reply->vote == REDLOCK_VOTE_OTHER_OWNER)
        entry->remaining_ms = reply->value;
    else
        set_node_result(inspection, node, reply, now_ns);
}

/* Record that `node` has replied while it cannot vote. If its result says that it has no key, or no
 * further keys, replace that with the reason. */
static void discount_if_ineligible(const struct redlock__monitor *monitor,
                                   struct redlock__inspection *inspection, uint32_t node)
{
    redlock_node_result *result = &inspection->nodes[node];

    if (redlock__has_node(monitor->eligible, node))
        return;
    inspection->ineligible |= redlock__node_bit(node);
    if (result->vote == REDLOCK_VOTE_FREE || result->vote == REDLOCK_VOTE_OURS) {
        result->vote = REDLOCK_VOTE_INELIGIBLE;
        memcpy(result->text, monitor->eligibility[node].text, sizeof result->text);
    }
}

/* Return true if node result `b` has the key with the same value as `a`. */
static bool has_same_owner(const redlock_node_result *a, const redlock_node_result *b)
{
    return b->vote == REDLOCK_VOTE_OTHER_OWNER && strcmp(a->owner, b->owner) == 0;
}

/* Return how long a quorum of nodes keeps the value found on node `owner`, or -1 if it never
 * expires. */
static int64_t quorum_remaining_ms(const struct redlock__inspection *inspection, uint32_t owner,
                                   uint32_t quorum)
{
    const redlock_node_result *nodes = inspection->nodes;
    int64_t best = 0;

    for (uint32_t i = 0; i < inspection->node_count; i++) {
        int64_t ttl_ms = nodes[i].remaining_ms < 0 ? INT64_MAX : nodes[i].remaining_ms;
        uint32_t longer = 0;

        if (!has_same_owner(&nodes[owner], &nodes[i]))
            continue;
        for (uint32_t j = 0; j < inspection->node_count; j++)
            longer += has_same_owner(&nodes[owner], &nodes[j]) &&
                      (nodes[j].remaining_ms < 0 || nodes[j].remaining_ms >= ttl_ms);
        if (longer >= quorum)
            best = redlock__max(best, ttl_ms);
    }
    return best == INT64_MAX ? -1 : best;
}

/* Find the value that most of `nodes` store. Return their number, and set *owner to a node with
 * that value unless the number is 0. */
static uint32_t find_leading_owner(const struct redlock__inspection *inspection, uint32_t nodes,
                                   uint32_t *owner)
{
    uint32_t max_votes = 0;

    for (uint32_t i = 0; i < inspection->node_count; i++) {
        uint32_t votes = 0;

        for (uint32_t j = 0; j < inspection->node_count; j++)
            votes += inspection->nodes[i].vote == REDLOCK_VOTE_OTHER_OWNER &&
                     redlock__has_node(nodes, j) &&
                     has_same_owner(&inspection->nodes[i], &inspection->nodes[j]);
        if (votes > max_votes) {
            max_votes = votes;
            *owner = i;
        }
    }
    return max_votes;
}

void redlock__inspection_summarize(const struct redlock__inspection *inspection, uint32_t quorum,
                                   redlock_inspection *summary)
{
    uint32_t owner = 0, votes = find_leading_owner(inspection, UINT32_MAX, &owner);
    uint32_t known = 0, unknown;

    memset(summary, 0, sizeof *summary);
    for (uint32_t i = 0; i < inspection->node_count; i++)
        if (inspection->nodes[i].vote == REDLOCK_VOTE_FREE ||
            inspection->nodes[i].vote == REDLOCK_VOTE_OTHER_OWNER)
            known |= redlock__node_bit(i) & ~inspection->ineligible;
    unknown = inspection->node_count - redlock__count_nodes(known);
    if (votes > 0) {
        summary->votes = votes;
        memcpy(summary->owner, inspection->nodes[owner].owner, sizeof summary->owner);
        summary->remaining_ms =
            quorum_remaining_ms(inspection, owner, votes >= quorum ? quorum : 1);
    }
    if (votes >= quorum)
        summary->state = REDLOCK_LOCK_HELD;
    else if (find_leading_owner(inspection, known, &owner) + unknown < quorum)
        summary->state = REDLOCK_LOCK_FREE;
}

int redlock__inspection_verify(struct redlock__inspection *inspection, const char *owner,
                               uint32_t counted, uint32_t demoted, uint32_t quorum)
{
    uint32_t confirmed = 0, unknown = 0;

    for (uint32_t i = 0; i < inspection->node_count; i++) {
        redlock_node_result *node = &inspection->nodes[i];
        bool counts = redlock__has_node(counted, i);
        bool has_key = node->vote == REDLOCK_VOTE_OTHER_OWNER;
        bool lacks_key = node->vote == REDLOCK_VOTE_FREE || node->vote == REDLOCK_VOTE_INELIGIBLE;
        bool matches = has_key && strcmp(node->owner, owner) == 0;

        if (redlock__has_node(demoted, i)) {
            unknown++;
            if (has_key) {
                node->vote = REDLOCK_VOTE_INELIGIBLE;
                (void)snprintf(node->text, sizeof node->text, "the node has become a replica");
            }
        } else if (matches && counts) {
            node->vote = REDLOCK_VOTE_OURS;
            confirmed++;
        } else if (matches) {
            node->vote = REDLOCK_VOTE_INELIGIBLE;
            (void)snprintf(node->text, sizeof node->text,
                           "the node stored the key too late, or has restarted since");
        } else if (counts && !has_key && !lacks_key) {
            unknown++;
        }
    }
    if (confirmed >= quorum)
        return REDLOCK_OK;
    return confirmed + unknown >= quorum ? REDLOCK_NO_QUORUM : REDLOCK_LOST;
}

void redlock__inspector_destroy(struct redlock__inspector *inspector)
{
    while (!redlock__list_is_empty(&inspector->inspections))
        free(REDLOCK__CONTAINER(redlock__list_pop(&inspector->inspections),
                                struct redlock__inspection, link));
}

/* Queue `command` for the inspected key or pattern on `node`. The request keeps the inspection
 * alive. Return false if it could not be queued. */
static bool send_request(struct redlock__inspector *inspector,
                         struct redlock__inspection *inspection, uint32_t node,
                         enum redlock__command command, struct redlock__args args,
                         int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__tag tag = {.owner = inspection, .command = command};
    bool sent;

    args.key = inspection->key->bytes;
    args.key_len = inspection->key->len;
    if (command == REDLOCK__CMD_SCAN)
        sent = redlock__router_request_shard(
            inspector->router, node, inspection->scan->nodes[node].shard, &tag, &args, now_ns);
    else
        sent = redlock__router_request(inspector->router, redlock__node_bit(node), &tag, &args,
                                       deadline_ns, now_ns) != 0;
    inspection->requests += sent;
    return sent;
}

/* Queue GET and PTTL for the inspected key on `node`, and mark the node as pending if both were
 * queued. */
static void query_node(struct redlock__inspector *inspector, struct redlock__inspection *inspection,
                       uint32_t node, int64_t now_ns)
{
    struct redlock__args args = {0};
    int64_t deadline_ns =
        redlock__pool_node_deadline(inspector->pool, inspector->monitor->rules.max_ttl_ms, now_ns);

    if (send_request(inspector, inspection, node, REDLOCK__CMD_GET, args, deadline_ns, now_ns) &&
        send_request(inspector, inspection, node, REDLOCK__CMD_PTTL, args, deadline_ns, now_ns))
        inspection->pending |= redlock__node_bit(node);
}

/* Record that the scan of `node` failed, with what the scan needs. */
static void fail_scan(struct redlock__inspection *inspection, uint32_t node, const char *reason)
{
    redlock_node_result *result = &inspection->nodes[node];

    result->vote = REDLOCK_VOTE_ERROR;
    /* Some managed services refuse a script that declares no key. Declaring one would not help,
     * because they would then run the script on that key's shard and scan only that. */
    if (result->refusal == REDLOCK_REFUSAL_OTHER ||
        result->refusal == REDLOCK_REFUSAL_UNKNOWN_COMMAND)
        (void)snprintf(result->text, sizeof result->text,
                       "%.160s; listing needs EVAL without keys, which some services do not allow",
                       reason);
    else
        (void)redlock__explain_error(result->text, result->refusal, reason,
                                     "+eval +scan +getrange +pttl");
}

/* Request the next page of a scan and mark `node` as pending, or record why that failed. A page
 * may take longer than a node timeout, so only the connection's response timeout limits it. */
static void request_page(struct redlock__inspector *inspector,
                         struct redlock__inspection *inspection, uint32_t node, int64_t now_ns)
{
    char cursor[sizeof "18446744073709551615"]; /* It may not fit a signed number. */
    struct redlock__args args = {.texts = {cursor},
                                 .numbers = {REDLOCK_MAX_KEY_LEN, REDLOCK_OWNER_LEN - 1}};
    int64_t limit_ms =
        inspector->pool->configs[node].response_timeout_ns / REDLOCK__MS * MAX_SCAN_TIMEOUTS;
    char reason[REDLOCK_TEXT_LEN];

    (void)snprintf(cursor, sizeof cursor, "%" PRIu64, inspection->scan->nodes[node].cursor);
    if (now_ns >= redlock__after_ms(inspection->start_ns, limit_ms)) {
        (void)snprintf(reason, sizeof reason,
                       "the scan did not end within %" PRId64
                       " ms; to allow longer, raise the node "
                       "timeout above %" PRId64 " ms",
                       limit_ms, limit_ms / MAX_SCAN_TIMEOUTS);
        fail_scan(inspection, node, reason);
        return;
    }
    if (!redlock__conn_supports(inspector->pool->conns[node], REDLOCK__CMD_SCAN))
        fail_scan(inspection, node, "?proxy=1 disables SCAN; connect to the server directly");
    else if (send_request(inspector, inspection, node, REDLOCK__CMD_SCAN, args, REDLOCK__NEVER,
                          now_ns))
        inspection->pending |= redlock__node_bit(node);
    else
        fail_scan(inspection, node, "out of memory, or too many pending requests");
}

/* Start to scan the node's next shard. Return false if there is none. */
static bool scan_next_shard(struct redlock__inspector *inspector,
                            struct redlock__inspection *inspection, uint32_t node, int64_t now_ns)
{
    uint32_t shard =
        redlock__router_next_shard(inspector->router, node, inspection->scan->nodes[node].shard);

    if (shard == 0)
        return false;
    inspection->scan->nodes[node].shard = shard;
    request_page(inspector, inspection, node, now_ns);
    return true;
}

/* Start to scan `node` from its beginning. A cluster needs its slot map for that. */
static void start_scan(struct redlock__inspector *inspector, struct redlock__inspection *inspection,
                       uint32_t node, int64_t now_ns)
{
    const struct redlock__info_error *error = redlock__router_map_error(inspector->router, node);
    redlock_node_result *result = &inspection->nodes[node];

    inspection->scan->nodes[node].shard = 0;
    if (error != NULL) {
        *result = (redlock_node_result){
            .vote = REDLOCK_VOTE_ERROR, .refusal = error->refusal, .elapsed_us = -1};
        memcpy(result->text, error->text, sizeof result->text);
        name_main_peer(inspector, node, result);
    } else if (!scan_next_shard(inspector, inspection, node, now_ns)) {
        request_page(inspector, inspection, node, now_ns);
    }
}

/* Record the outcome of a scan request, and continue the scan of `node` unless it has ended. */
static void record_page(struct redlock__inspector *inspector,
                        struct redlock__inspection *inspection, uint32_t node,
                        const struct redlock__reply *reply, int64_t now_ns)
{
    const char *failure = reply->text;

    inspection->pending &= ~redlock__node_bit(node);
    set_node_result(inspection, node, reply, now_ns);
    if (reply->vote == REDLOCK_VOTE_DOWN)
        return;
    if (reply->vote == REDLOCK_VOTE_OURS)
        failure = redlock__scan_add_page(inspection->scan, node, reply->page, reply->page_len);
    if (failure != NULL)
        fail_scan(inspection, node, failure);
    else if (inspection->scan->nodes[node].cursor != 0)
        request_page(inspector, inspection, node, now_ns);
    else
        (void)scan_next_shard(inspector, inspection, node, now_ns);
}

/* Queue the first requests on the connected nodes, and report the others as down. While handshakes
 * are in progress, postpone this for a limited time. */
static void start_inspection(struct redlock__inspector *inspector,
                             struct redlock__inspection *inspection, int64_t now_ns)
{
    const struct redlock__key *key = inspection->key;
    uint32_t ready = redlock__pool_ready(inspector->pool);
    uint32_t unasked = inspection->unasked;
    int64_t deadline_ns = redlock__monitor_handshake_deadline(
        inspector->monitor, ready, inspector->pool->all_nodes, inspection->grace_ns,
        inspection->start_deadline_ns, now_ns);

    if (inspection->started || inspection->abandoned)
        return;
    if (inspection->scan == NULL &&
        !redlock__monitor_has_quorum(inspector->monitor,
                                     ready & ~redlock__router_connect(inspector->router, key->bytes,
                                                                      key->len, true, now_ns)) &&
        redlock__monitor_has_quorum(inspector->monitor, ready))
        deadline_ns = inspection->start_deadline_ns; /* A cluster's member is connecting. */
    if (redlock__router_has_old_map(inspector->router))
        deadline_ns = inspection->start_deadline_ns;
    if (now_ns < deadline_ns) {
        redlock__alarm_schedule(inspector->alarm, deadline_ns);
        return;
    }
    inspection->started = true;
    inspection->unasked = 0;
    inspection->start_ns = now_ns;
    /* redlock_verify() must not count a node that was demoted while this client was idle. */
    redlock__monitor_sample_if_overdue(inspector->monitor, now_ns);
    ready = redlock__pool_ready(inspector->pool);
    for (uint32_t i = 0; i < inspector->pool->node_count; i++) {
        redlock_node_result *result = &inspection->nodes[i];

        if (!redlock__has_node(unasked, i))
            continue;
        if (redlock__has_node(ready, i) && inspection->scan != NULL) {
            start_scan(inspector, inspection, i, now_ns);
            continue;
        }
        if (redlock__has_node(ready, i))
            query_node(inspector, inspection, i, now_ns);
        if (redlock__has_node(inspection->pending, i))
            continue;
        result->vote = REDLOCK_VOTE_DOWN;
        result->elapsed_us = -1;
        (void)snprintf(result->text, sizeof result->text, "%s",
                       redlock__pool_node_reason(inspector->pool, i));
        name_main_peer(inspector, i, result);
    }
}

void redlock__inspector_free_if_done(struct redlock__inspector *inspector,
                                     struct redlock__inspection *inspection)
{
    if (!inspection->abandoned || inspection->requests > 0)
        return;
    redlock__list_remove(&inspector->inspections, &inspection->link);
    redlock__key_unref(&inspector->leases->keys, inspection->key);
    free(inspection);
}

int redlock__inspector_add(struct redlock__inspector *inspector, const void *key, size_t key_len,
                           struct redlock__scan *scan, int64_t now_ns,
                           struct redlock__inspection **created)
{
    struct redlock__inspection *inspection;

    inspection =
        calloc(1, sizeof *inspection + inspector->pool->node_count * sizeof inspection->nodes[0]);
    if (inspection == NULL)
        return REDLOCK_ERR_MEMORY;
    inspection->key = redlock__key_ref(&inspector->leases->keys, REDLOCK__KEY_LOCK, key, key_len);
    if (inspection->key == NULL) {
        free(inspection);
        return REDLOCK_ERR_MEMORY;
    }
    redlock__monitor_reconnect_for_quorum(inspector->monitor, inspector->pool->all_nodes, now_ns);
    inspection->node_count = inspector->pool->node_count;
    inspection->unasked = inspector->pool->all_nodes;
    inspection->start_deadline_ns =
        redlock__add_saturating(now_ns, inspector->pool->connect_timeout_ns);
    inspection->grace_ns =
        redlock__pool_node_deadline(inspector->pool, inspector->monitor->rules.max_ttl_ms, now_ns);
    inspection->scan = scan;
    redlock__list_append(&inspector->inspections, &inspection->link);
    start_inspection(inspector, inspection, now_ns);
    *created = inspection;
    return REDLOCK_OK;
}

bool redlock__inspector_is_busy(const struct redlock__inspector *inspector)
{
    const struct redlock__list *list = &inspector->inspections;

    for (struct redlock__link *at = list->first; at != NULL; at = redlock__list_next(list, at))
        if (!REDLOCK__CONTAINER(at, struct redlock__inspection, link)->abandoned)
            return true;
    return false;
}

void redlock__inspector_start_waiting(struct redlock__inspector *inspector, int64_t now_ns)
{
    const struct redlock__list *list = &inspector->inspections;

    for (struct redlock__link *at = list->first; at != NULL; at = redlock__list_next(list, at))
        start_inspection(inspector, REDLOCK__CONTAINER(at, struct redlock__inspection, link),
                         now_ns);
}

/* Conclude the result of `node`. If its first request was lost with a stale connection, ask it
 * again once the other nodes have replied. */
static void finish_node(struct redlock__inspector *inspector,
                        struct redlock__inspection *inspection, uint32_t node, bool reconnecting,
                        int64_t now_ns)
{
    if (reconnecting && (inspection->scan == NULL || inspection->scan->nodes[node].cursor == 0))
        inspection->unasked |= redlock__node_bit(node);
    else
        discount_if_ineligible(inspector->monitor, inspection, node);
    if (inspection->pending != 0 || inspection->unasked == 0 ||
        now_ns >= inspection->start_deadline_ns)
        return;
    inspection->started = false;
    start_inspection(inspector, inspection, now_ns);
}

void redlock__inspector_handle_event(struct redlock__inspector *inspector, uint32_t node,
                                     const struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__inspection *inspection = event->tag.owner;
    uint32_t was_pending = inspection->pending;

    if (event->result != REDLOCK__RESULT_TIMEOUT)
        inspection->requests--;
    if (event->tag.command == REDLOCK__CMD_PTTL)
        redlock__monitor_check_other_owner_ttl(inspector->monitor, node, &event->reply);
    if (event->tag.command == REDLOCK__CMD_SCAN)
        record_page(inspector, inspection, node, &event->reply, now_ns);
    else
        record_reply(inspection, node, event->tag.command, &event->reply, now_ns);
    if (redlock__has_node(was_pending & ~inspection->pending, node))
        finish_node(inspector, inspection, node, event->reconnecting, now_ns);
    redlock__inspector_free_if_done(inspector, inspection);
}
