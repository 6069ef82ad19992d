/*
 * Sentinel and cluster discovery. locator.h describes the approach.
 */
#include "engine/locator.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "util/arith.h"
#include "util/list.h"

enum {
    CLUSTER_DIRECTORIES = 3, /* the configured server and two others */
    MOVES_PER_SECOND = 10,   /* further MOVED replies count as errors */
    ASK_AGAIN_MS = 1000,
    ASK_AGAIN_SOON_MS = 100 /* while the node has no usable primary */
};

_Static_assert((int)CLUSTER_DIRECTORIES <= (int)REDLOCK__MAX_SENTINELS, "they share an array");

const char redlock__misplaced_text[] =
    "in a cluster with several shards, the keys of a client must share a hash slot; add a hash "
    "tag to the prefix, as in \"app:{locks}:\"";

/* A server that knows the node's primary. */
struct directory {
    struct redlock__aux_conn *aux; /* NULL if unused */
    int64_t asked_ns;              /* time of the latest query */
    bool lacks_service;            /* a Sentinel that does not monitor the service */
    bool has_answer;               /* `primary` and `epoch` are from the current connection */
    struct redlock__host primary;
    int64_t epoch, next_epoch;    /* a Sentinel reports the epoch ahead of the address */
    char error[REDLOCK_TEXT_LEN]; /* why it gave no answer on this connection, or "" */
    redlock_refusal refusal;      /* of the latest reply */
};

/* A request that waits for the connection to the importing server. */
struct asked_request {
    struct redlock__link link;
    struct redlock__pending request; /* owns its copy */
};

struct redlock__location {
    uint32_t node;
    struct redlock__conn *conn;                 /* the node's main connection */
    const struct redlock__sentinels *sentinels; /* NULL for a cluster */
    int64_t epoch;                              /* of the answer that was last followed */
    uint32_t moves;                             /* MOVED replies in the current second */
    int64_t moves_end_ns;                       /* the end of that second */
    struct directory directories[REDLOCK__MAX_SENTINELS];
    uint32_t next_peer;                 /* rotates the replacements for failed directories */
    struct redlock__aux_conn *importer; /* to the server that the latest ASK named, or NULL */
    struct redlock__list asked;
};

/* ---- Main connections ---- */

/* Make the engine and the driver notice a change to the node's main connection. */
static void report_change(struct redlock__locator *locator, uint32_t node)
{
    redlock__conn_set_mark_readable(locator->conns, node);
    redlock__conn_set_mark_dirty(locator->conns);
}

/* Close the node's main connection, and let calls wait for fresh answers. */
static void start_locating(struct redlock__locator *locator, struct redlock__location *location,
                           int64_t now_ns)
{
    redlock__conn_suspend(location->conn, REDLOCK__FAILURE_NONE, REDLOCK_REFUSAL_NONE,
                          "the address of the primary is not known yet", now_ns);
    redlock__conn_set_mark_locating(locator->conns, location->node, true);
    for (uint32_t i = 0; i < REDLOCK__MAX_SENTINELS; i++) {
        location->directories[i].has_answer = false;
        location->directories[i].error[0] = '\0';
        location->directories[i].asked_ns = INT64_MIN;
    }
    report_change(locator, location->node);
}

/* Start locating `node` through the directories at `hosts`. Return false if that is impossible. */
static bool add_location(struct redlock__locator *locator, uint32_t node,
                         const struct redlock__host *hosts, uint32_t count, int64_t now_ns)
{
    struct redlock__location *location = calloc(1, sizeof *location);

    for (uint32_t i = 0; location != NULL && i < count; i++) {
        location->directories[i].aux =
            redlock__conn_set_open_host(locator->conns, node, &hosts[i], now_ns);
        if (location->directories[i].aux == NULL) {
            free(location);
            location = NULL;
        }
    }
    if (location == NULL)
        return false;
    location->node = node;
    location->conn = locator->conns->slots[node];
    location->sentinels = locator->conns->configs[node].sentinels;
    locator->locations[node] = location;
    locator->located |= redlock__node_bit(node);
    start_locating(locator, location, now_ns);
    return true;
}

/* Connect to the primary that `best` names, if it is news or the current one is unusable. A working
 * connection never returns to an older epoch, which a directory that lags behind may report. */
static void follow_answer(struct redlock__locator *locator, struct redlock__location *location,
                          const struct directory *best, int64_t now_ns)
{
    struct redlock__conn *conn = location->conn;
    bool has_failed = redlock__conn_phase(conn) == REDLOCK__CONN_DOWN &&
                      redlock__conn_last_failure(conn) != REDLOCK__FAILURE_MOVED;
    /* Sentinels may hide their epochs. In a cluster, an answer may predate a MOVED reply. */
    int64_t min_epoch = redlock__add_saturating(location->epoch, location->sentinels == NULL);

    if (!redlock__conn_is_suspended(conn) && !has_failed && best->epoch < min_epoch)
        return;
    location->epoch = best->epoch;
    if (!redlock__conn_is_suspended(conn) &&
        redlock__host_equals(redlock__conn_host(conn), &best->primary))
        return;
    redlock__conn_redirect(conn, &best->primary, now_ns);
    redlock__conn_set_mark_locating(locator->conns, location->node, false);
    report_change(locator, location->node);
}

/* Once every directory has failed to name a first primary, give calls the best explanation. */
static void report_failure(struct redlock__locator *locator, struct redlock__location *location,
                           int64_t now_ns)
{
    enum redlock__conn_failure failure = REDLOCK__FAILURE_OTHER;
    redlock_refusal refusal = REDLOCK_REFUSAL_NONE;
    bool all_lack_service = true;
    const char *reason = NULL;
    char text[REDLOCK_TEXT_LEN];

    for (uint32_t i = 0; i < REDLOCK__MAX_SENTINELS && location->directories[i].aux != NULL; i++) {
        const struct directory *directory = &location->directories[i];
        const struct redlock__conn *conn = directory->aux->conn;

        all_lack_service &= directory->lacks_service;
        if (directory->error[0] != '\0') {
            reason = directory->error;
            refusal = directory->refusal;
        } else if (redlock__conn_phase(conn) == REDLOCK__CONN_READY ||
                   redlock__conn_last_failure(conn) == REDLOCK__FAILURE_NONE) {
            return;
        } else if (reason == NULL || redlock__conn_last_failure(conn) == REDLOCK__FAILURE_AUTH) {
            reason = redlock__conn_last_error(conn);
            refusal = redlock__conn_last_refusal(conn);
            failure = redlock__conn_last_failure(conn);
        }
    }
    (void)snprintf(text, sizeof text, "%s: %.240s",
                   location->sentinels != NULL ? "Sentinel" : "cluster", reason);
    redlock__conn_suspend(location->conn, all_lack_service ? REDLOCK__FAILURE_URI : failure,
                          refusal, text, now_ns);
    redlock__conn_set_mark_locating(locator->conns, location->node, false);
}

/* ---- Directories ---- */

/* Queue a query, which only the connection's read timeout limits. */
static void send_query(struct redlock__locator *locator, const struct redlock__location *location,
                       struct directory *directory, enum redlock__command command, int64_t now_ns)
{
    struct redlock__tag tag = {.command = command};
    struct redlock__args args = {
        .texts = {location->sentinels != NULL ? location->sentinels->service : NULL}};

    (void)redlock__conn_set_request_aux(locator->conns, directory->aux, &tag, &args, REDLOCK__NEVER,
                                        now_ns);
}

/* Ask a directory for the primary, if it is connected and idle and its last answer is old. */
static void ask_if_due(struct redlock__locator *locator, const struct redlock__location *location,
                       struct directory *directory, int64_t now_ns)
{
    bool usable = redlock__conn_phase(location->conn) == REDLOCK__CONN_READY &&
                  !redlock__conn_server_info(location->conn)->replica;
    int64_t due_ns =
        redlock__after_ms(directory->asked_ns, usable ? ASK_AGAIN_MS : ASK_AGAIN_SOON_MS);

    if (redlock__conn_phase(directory->aux->conn) != REDLOCK__CONN_READY ||
        redlock__conn_awaits_reply(directory->aux->conn))
        return;
    if (now_ns < due_ns) {
        redlock__alarm_schedule(locator->alarm, due_ns);
        return;
    }
    directory->asked_ns = now_ns;
    if (location->sentinels == NULL) {
        send_query(locator, location, directory, REDLOCK__CMD_CLUSTER_NODES, now_ns);
        return;
    }
    /* In this order, a failover in between cannot give the old address the new epoch. */
    send_query(locator, location, directory, REDLOCK__CMD_SENTINEL_EPOCH, now_ns);
    send_query(locator, location, directory, REDLOCK__CMD_SENTINEL_ADDRESS, now_ns);
}

/* Use other members of the cluster as directories, in case the configured one fails. */
static void add_peers(struct redlock__locator *locator, struct redlock__location *location,
                      const struct redlock__cluster_view *view, int64_t now_ns)
{
    for (uint32_t i = 1; i < CLUSTER_DIRECTORIES && i <= view->peer_count; i++) {
        struct directory *directory = &location->directories[i];
        const struct redlock__host *peer = &view->peers[location->next_peer % view->peer_count];

        if (directory->aux == NULL)
            directory->aux =
                redlock__conn_set_open_host(locator->conns, location->node, peer, now_ns);
        else if (redlock__conn_phase(directory->aux->conn) == REDLOCK__CONN_DOWN)
            redlock__conn_redirect(directory->aux->conn, peer, now_ns);
        else
            continue;
        location->next_peer++;
    }
}

static void handle_cluster_nodes(struct redlock__locator *locator,
                                 struct redlock__location *location, struct directory *directory,
                                 const char *text, int64_t now_ns)
{
    struct redlock__cluster_view view;

    directory->has_answer = redlock__parse_cluster_nodes(
        text, redlock__conn_host(directory->aux->conn), locator->slot, &view);
    add_peers(locator, location, &view, now_ns);
    if (!directory->has_answer) {
        (void)snprintf(directory->error, sizeof directory->error,
                       "no server has hash slot %u; check redis-cli --cluster check",
                       (unsigned)locator->slot);
        return;
    }
    directory->primary = view.primary;
    directory->epoch = view.epoch;
    locator->sharded &= ~redlock__node_bit(location->node);
    locator->sharded |= view.serves_all ? 0 : redlock__node_bit(location->node);
}

/* Record a directory's reply to `command`. */
static void handle_reply(struct redlock__locator *locator, struct redlock__location *location,
                         struct directory *directory, enum redlock__command command,
                         const struct redlock__reply *reply, int64_t now_ns)
{
    char names[REDLOCK_TEXT_LEN / 2] = "unknown";

    directory->refusal = reply->refusal;
    if (command == REDLOCK__CMD_SENTINEL_EPOCH) {
        directory->next_epoch = reply->value; /* 0 if the command is denied */
    } else if (command == REDLOCK__CMD_SENTINEL_SERVICES) {
        if (reply->page != NULL)
            redlock__list_services(reply->page, names, sizeof names);
        redlock__copy_printable(names, sizeof names, names, strlen(names));
        (void)snprintf(directory->error, sizeof directory->error,
                       "no service is named \"%.64s\"; the known ones are: %s",
                       location->sentinels->service, names);
    } else if (reply->vote == REDLOCK_VOTE_ERROR) {
        directory->has_answer = false;
        (void)redlock__explain_error(directory->error, reply->refusal, reply->text,
                                     location->sentinels != NULL
                                         ? "+sentinel|get-master-addr-by-name +sentinel|master"
                                         : "+cluster|nodes +asking");
    } else if (command == REDLOCK__CMD_CLUSTER_NODES) {
        handle_cluster_nodes(locator, location, directory, reply->page, now_ns);
    } else {
        directory->epoch = directory->next_epoch;
        directory->has_answer =
            redlock__host_parse(reply->text, strlen(reply->text), &directory->primary);
        directory->lacks_service = !directory->has_answer;
        if (directory->lacks_service)
            send_query(locator, location, directory, REDLOCK__CMD_SENTINEL_SERVICES, now_ns);
    }
}

static void advance_location(struct redlock__locator *locator, struct redlock__location *location,
                             int64_t now_ns)
{
    const struct directory *best = NULL;

    for (uint32_t i = 0; i < REDLOCK__MAX_SENTINELS && location->directories[i].aux != NULL; i++) {
        struct directory *directory = &location->directories[i];
        struct redlock__conn_event event;

        while (redlock__conn_pull(directory->aux->conn, now_ns, &event))
            if (event.result == REDLOCK__RESULT_REPLY)
                handle_reply(locator, location, directory, event.tag.command, &event.reply, now_ns);
        if (redlock__conn_phase(directory->aux->conn) != REDLOCK__CONN_READY)
            *directory = (struct directory){.aux = directory->aux, .asked_ns = INT64_MIN};
        if (directory->has_answer && (best == NULL || directory->epoch > best->epoch))
            best = directory;
        ask_if_due(locator, location, directory, now_ns);
    }
    if (best != NULL)
        follow_answer(locator, location, best, now_ns);
    else if (redlock__conn_is_suspended(location->conn))
        report_failure(locator, location, now_ns);
}

void redlock__locator_advance(struct redlock__locator *locator, int64_t now_ns)
{
    for (uint32_t rest = locator->located; rest != 0; rest &= rest - 1)
        advance_location(locator, locator->locations[redlock__first_node(rest)], now_ns);
}

/* ---- Redirections ---- */

/* Queue a request for repetition on the server `host`. Return false if out of memory. */
static bool repeat_request(struct redlock__locator *locator, struct redlock__location *location,
                           const struct redlock__pending *request, const struct redlock__host *host,
                           int64_t now_ns)
{
    struct asked_request *asked;

    if (location->importer == NULL)
        location->importer =
            redlock__conn_set_open_host(locator->conns, location->node, host, now_ns);
    else if (redlock__conn_is_suspended(location->importer->conn) ||
             !redlock__host_equals(redlock__conn_host(location->importer->conn), host))
        redlock__conn_redirect(location->importer->conn, host, now_ns);
    if (location->importer == NULL || request->copy.len == 0 ||
        (asked = calloc(1, sizeof *asked)) == NULL)
        return false;
    asked->request = *request;
    asked->request.copy = redlock__bytes_copy(&request->copy);
    redlock__list_append(&location->asked, &asked->link);
    redlock__conn_set_mark_dirty(locator->conns);
    return true;
}

bool redlock__locator_intercept(struct redlock__locator *locator, uint32_t node,
                                struct redlock__conn_event *event, int64_t now_ns)
{
    struct redlock__location *location = locator->locations[node];
    enum redlock__handler handler = redlock__commands[event->tag.command].handler;
    redlock_refusal refusal = event->reply.refusal;
    struct redlock__host host;
    uint32_t slot;

    if (location == NULL || (refusal != REDLOCK_REFUSAL_MOVED && refusal != REDLOCK_REFUSAL_ASK) ||
        handler == REDLOCK__HANDLER_MONITOR)
        return false;
    host = *redlock__conn_host(location->conn);
    if (!redlock__parse_redirect(event->reply.text, &slot, &host))
        return false;
    if (refusal == REDLOCK_REFUSAL_ASK)
        return event->request != NULL &&
               repeat_request(locator, location, event->request, &host, now_ns);
    /* Following another slot would abandon the locks in this one. */
    if (slot != locator->slot && redlock__has_node(locator->sharded, node))
        return false;
    /* Two servers can name each other at the end of a migration. */
    if (now_ns >= location->moves_end_ns) {
        location->moves_end_ns = redlock__after_ms(now_ns, 1000);
        location->moves = 0;
    }
    if (++location->moves > MOVES_PER_SECOND)
        return false;
    redlock__conn_redirect(location->conn, &host, now_ns);
    report_change(locator, node);
    /* The server did not execute the request, which now shares the fate of those behind it. */
    event->timed_out = event->result == REDLOCK__RESULT_LATE;
    event->result = REDLOCK__RESULT_DROPPED;
    event->reply.vote = REDLOCK_VOTE_DOWN;
    return false;
}

/* Send `request` to the importing server, after the ASKING that admits it. Return false on failure.
 */
static bool send_asked(struct redlock__locator *locator, struct redlock__aux_conn *importer,
                       const struct redlock__pending *request, int64_t now_ns)
{
    struct redlock__tag asking = {.command = REDLOCK__CMD_ASKING};

    return now_ns < request->deadline_ns &&
           redlock__conn_set_request_aux(locator->conns, importer, &asking, NULL, REDLOCK__NEVER,
                                         now_ns) &&
           redlock__conn_request(importer->conn, &request->tag, &request->copy,
                                 request->deadline_ns, now_ns);
}

static void free_asked(struct redlock__location *location, struct asked_request *asked)
{
    redlock__list_remove(&location->asked, &asked->link);
    redlock__bytes_free(&asked->request.copy);
    free(asked);
}

bool redlock__locator_pull(struct redlock__locator *locator, uint32_t node, int64_t now_ns,
                           struct redlock__conn_event *event)
{
    struct redlock__location *location = locator->locations[node];
    struct redlock__conn *conn = location->importer != NULL ? location->importer->conn : NULL;
    struct asked_request *asked;

    if (conn == NULL)
        return false;
    while (redlock__conn_pull(conn, now_ns, event))
        if (event->tag.command != REDLOCK__CMD_ASKING)
            return true;
    /* Reconnect only for the next ASK, because the server may have left the cluster. */
    if (redlock__conn_phase(conn) == REDLOCK__CONN_DOWN && !redlock__conn_retry_due(conn, now_ns))
        redlock__conn_suspend(conn, REDLOCK__FAILURE_OTHER, REDLOCK_REFUSAL_NONE, "no connection",
                              now_ns);
    while ((asked = REDLOCK__CONTAINER(location->asked.first, struct asked_request, link)) !=
           NULL) {
        bool sent;

        if (redlock__conn_phase(conn) != REDLOCK__CONN_READY && !redlock__conn_is_suspended(conn) &&
            now_ns < asked->request.deadline_ns) {
            redlock__alarm_schedule(locator->alarm, asked->request.deadline_ns);
            return false;
        }
        sent = send_asked(locator, location->importer, &asked->request, now_ns);
        *event = (struct redlock__conn_event){
            .result = REDLOCK__RESULT_DROPPED,
            .tag = asked->request.tag,
            .reply = {.vote = REDLOCK_VOTE_DOWN,
                      .text = "the slot is migrating to a server that is unreachable"}};
        free_asked(location, asked);
        if (!sent)
            return true;
    }
    return false;
}

/* ---- Setup and queries ---- */

bool redlock__locator_init(struct redlock__locator *locator, int64_t now_ns)
{
    for (uint32_t i = 0; i < locator->conns->node_count; i++) {
        const struct redlock__sentinels *sentinels = locator->conns->configs[i].sentinels;

        if (sentinels != NULL &&
            !add_location(locator, i, sentinels->hosts, sentinels->count, now_ns))
            return false;
    }
    return true;
}

void redlock__locator_destroy(struct redlock__locator *locator)
{
    for (uint32_t rest = locator->located; rest != 0; rest &= rest - 1) {
        struct redlock__location *location = locator->locations[redlock__first_node(rest)];

        while (!redlock__list_is_empty(&location->asked))
            free_asked(location,
                       REDLOCK__CONTAINER(location->asked.first, struct asked_request, link));
        free(location);
    }
}

void redlock__locator_handle_handshake(struct redlock__locator *locator, uint32_t node,
                                       int64_t now_ns)
{
    struct redlock__conn *conn = locator->conns->slots[node];
    struct redlock__host configured = {0};

    if (redlock__conn_phase(conn) != REDLOCK__CONN_READY)
        return;
    if (locator->locations[node] != NULL) {
        redlock__conn_set_reconnect_aux(locator->conns, node, now_ns);
        return;
    }
    /* Strict mode refuses a cluster, which the monitor reports. */
    if (redlock__conn_server_info(conn)->mode == REDLOCK__SERVER_CLUSTER &&
        !locator->conns->configs[node].strict &&
        !add_location(locator, node, &configured, 1, now_ns))
        redlock__conn_fail(conn, "out of memory or connections", now_ns);
}

void redlock__locator_bind_slot(struct redlock__locator *locator, const char *key, size_t key_len,
                                int64_t now_ns)
{
    if (locator->has_slot)
        return;
    locator->has_slot = true;
    locator->slot = redlock__key_slot(key, key_len);
    for (uint32_t rest = locator->sharded; rest != 0; rest &= rest - 1)
        start_locating(locator, locator->locations[redlock__first_node(rest)], now_ns);
}

uint32_t redlock__locator_misplaced(const struct redlock__locator *locator, const char *key,
                                    size_t key_len)
{
    return locator->sharded != 0 && redlock__key_slot(key, key_len) != locator->slot
               ? locator->sharded
               : 0;
}

/* Return true if the pattern has a hash tag that all matching keys share. */
static bool has_literal_tag(const char *pattern, size_t len)
{
    const char *tag = redlock__hash_tag(pattern, len, &len);

    for (const char *at = pattern; tag != NULL && at < tag + len; at++)
        if (strchr("*?[\\", *at) != NULL)
            return false;
    return tag != NULL;
}

void redlock__locator_bind_pattern(struct redlock__locator *locator, const char *pattern,
                                   size_t len, int64_t now_ns)
{
    if (has_literal_tag(pattern, len))
        redlock__locator_bind_slot(locator, pattern, len, now_ns);
}

uint32_t redlock__locator_unscannable(const struct redlock__locator *locator, const char *pattern,
                                      size_t len)
{
    return has_literal_tag(pattern, len) ? redlock__locator_misplaced(locator, pattern, len)
                                         : locator->sharded;
}

void redlock__locator_describe_node(const struct redlock__locator *locator, uint32_t node,
                                    redlock_node_health *health)
{
    const struct redlock__location *location = locator->locations[node];
    const struct redlock__conn *conn = locator->conns->slots[node];
    const struct redlock__host *host = redlock__conn_host(conn);

    health->topology = REDLOCK_TOPOLOGY_STANDALONE;
    if (location != NULL && location->sentinels != NULL)
        health->topology = REDLOCK_TOPOLOGY_SENTINEL;
    else if (location != NULL || redlock__conn_server_info(conn)->mode == REDLOCK__SERVER_CLUSTER)
        health->topology = redlock__has_node(locator->sharded, node) ? REDLOCK_TOPOLOGY_SHARDED
                                                                     : REDLOCK_TOPOLOGY_CLUSTER;
    health->primary[0] = '\0';
    if (host != NULL && host->name[0] != '\0')
        (void)snprintf(health->primary, sizeof health->primary,
                       strchr(host->name, ':') != NULL ? "[%s]:%u" : "%s:%u", host->name,
                       (unsigned)host->port);
    health->sentinels = health->sentinels_answering = 0;
    if (location == NULL || location->sentinels == NULL)
        return;
    for (; health->sentinels < location->sentinels->count; health->sentinels++)
        health->sentinels_answering += location->directories[health->sentinels].has_answer;
}

bool redlock__locator_has_pending(const struct redlock__locator *locator, bool requests_only)
{
    for (uint32_t rest = locator->located; rest != 0; rest &= rest - 1) {
        const struct redlock__location *location = locator->locations[redlock__first_node(rest)];

        if (location->importer != NULL && (!redlock__list_is_empty(&location->asked) ||
                                           redlock__conn_awaits_reply(location->importer->conn)))
            return true;
        for (uint32_t i = 0;
             !requests_only && i < REDLOCK__MAX_SENTINELS && location->directories[i].aux != NULL;
             i++)
            if (redlock__conn_awaits_reply(location->directories[i].aux->conn))
                return true;
    }
    return false;
}
