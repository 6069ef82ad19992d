/*
 * Manages a client's main and auxiliary connections. An auxiliary slot is reused only after the
 * driver has closed its socket, so a slot never refers to two connections at once.
 */
#include "conn/conn_set.h"

#include <assert.h>
#include <stdlib.h>

#include "util/arith.h"

bool redlock__conn_set_init(struct redlock__conn_set *conns,
                            const struct redlock__conn_config *configs, uint32_t count,
                            int64_t node_timeout_ms, bool strict)
{
    assert(count <= REDLOCK_MAX_NODES);
    conns->node_count = conns->slot_count = count;
    conns->node_timeout_ms = node_timeout_ms;
    conns->dirty = REDLOCK__ALL_DIRTY;
    conns->configs = calloc(count, sizeof conns->configs[0]);
    if (conns->configs == NULL)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        struct redlock__conn_config *config = &conns->configs[i];

        *config = configs[i];
        config->strict = strict;
        config->summary = &conns->summary;
        config->node_bit = redlock__node_bit(i);
        conns->slots[i] = redlock__conn_new(config);
        if (conns->slots[i] == NULL)
            return false;
        conns->all_nodes |= config->node_bit;
        conns->connect_timeout_ns =
            redlock__max(conns->connect_timeout_ns, config->connect_timeout_ns);
    }
    return true;
}

void redlock__conn_set_destroy(struct redlock__conn_set *conns)
{
    for (uint32_t i = 0; i < conns->slot_count; i++)
        redlock__conn_free(conns->slots[i]);
    free(conns->configs);
}

/* Discard the events of a closing connection. Once the driver has closed it, free it and return
 * true. */
static bool reap_if_closed(struct redlock__aux_conn *aux, int64_t now_ns)
{
    struct redlock__conn_event event;

    if (aux->conn == NULL || !aux->closing)
        return false;
    while (redlock__conn_pull(aux->conn, now_ns, &event))
        continue;
    if (redlock__conn_has_task(aux->conn, now_ns))
        return false;
    redlock__conn_free(aux->conn);
    aux->conn = NULL;
    return true;
}

uint32_t redlock__conn_set_ready(const struct redlock__conn_set *conns)
{
    return (conns->summary.ready & ~conns->clusters) | conns->connected_clusters;
}

uint32_t redlock__conn_set_wrong_uris(const struct redlock__conn_set *conns)
{
    uint32_t nodes = 0;

    for (uint32_t i = 0; i < conns->node_count; i++)
        if (redlock__conn_last_failure(conns->slots[i]) == REDLOCK__FAILURE_URI)
            nodes |= redlock__node_bit(i);
    return nodes & ~redlock__conn_set_ready(conns);
}

void redlock__conn_set_reconnect_now(struct redlock__conn_set *conns, int64_t now_ns)
{
    for (uint32_t i = 0; i < conns->node_count; i++)
        redlock__conn_reconnect_now(conns->slots[i], now_ns);
    conns->dirty |= REDLOCK__ALL_DIRTY;
}

uint32_t redlock__conn_set_request(struct redlock__conn_set *conns, uint32_t nodes,
                                   const struct redlock__tag *tag, const struct redlock__args *args,
                                   int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__bytes bytes;
    uint32_t sent = 0;

    if (nodes == 0)
        return 0;
    redlock__encode(&bytes, tag->command, args);
    for (uint32_t i = 0; i < conns->node_count; i++)
        if (redlock__has_node(nodes, i) &&
            redlock__conn_request(conns->slots[i], tag, &bytes, deadline_ns, now_ns))
            sent |= redlock__node_bit(i);
    redlock__bytes_free(&bytes);
    conns->dirty |= sent;
    conns->pending += redlock__count_nodes(sent);
    conns->requests += redlock__count_nodes(sent);
    conns->readable |= nodes & ~sent; /* A full queue fails the connection. */
    return sent;
}

bool redlock__conn_set_send(struct redlock__conn_set *conns, uint32_t i,
                            const struct redlock__tag *tag, const struct redlock__bytes *bytes,
                            int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__aux_conn *aux =
        i < conns->node_count ? NULL : &conns->aux[i - conns->node_count];

    if (!redlock__conn_request(conns->slots[i], tag, bytes, deadline_ns, now_ns)) {
        redlock__conn_set_mark_readable(conns, i); /* A full queue fails the connection. */
        conns->dirty |= REDLOCK__ALL_DIRTY;
        return false;
    }
    if (aux != NULL)
        redlock__list_append(&conns->unsent_aux, &aux->unsent_link);
    conns->dirty |= redlock__node_bit(aux != NULL ? aux->node : i);
    conns->pending += aux == NULL;
    conns->requests++;
    return true;
}

/* Encode a request, and queue it on connection `i`. */
static bool encode_and_send(struct redlock__conn_set *conns, uint32_t i,
                            const struct redlock__tag *tag, const struct redlock__args *args,
                            int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__bytes bytes;
    bool queued = redlock__conn_set_send(conns, i, tag, redlock__encode(&bytes, tag->command, args),
                                         deadline_ns, now_ns);

    redlock__bytes_free(&bytes);
    return queued;
}

bool redlock__conn_set_send_asking(struct redlock__conn_set *conns, uint32_t i, int64_t now_ns)
{
    static const struct redlock__tag tag = {.command = REDLOCK__CMD_ASKING};

    return encode_and_send(conns, i, &tag, NULL, REDLOCK__NEVER, now_ns);
}

const char *redlock__conn_set_down_reason(const struct redlock__conn *conn)
{
    const char *text = redlock__conn_last_error(conn);

    if (redlock__conn_phase(conn) == REDLOCK__CONN_READY)
        return "out of memory"; /* Any other failure to queue a request closes the connection. */
    if (text[0] != '\0')
        return text;
    return redlock__conn_phase(conn) == REDLOCK__CONN_HANDSHAKE ? "connected, but no reply yet"
                                                                : "no connection yet";
}

const char *redlock__conn_set_node_reason(const struct redlock__conn_set *conns, uint32_t node)
{
    if (redlock__has_node(conns->summary.ready & ~redlock__conn_set_ready(conns), node))
        return "connected, but no reply to CLUSTER NODES yet";
    return redlock__conn_set_down_reason(conns->slots[node]);
}

int64_t redlock__node_timeout_ms(int64_t configured_ms, int64_t ttl_ms)
{
    return configured_ms > 0 ? configured_ms : redlock__min(redlock__max(ttl_ms / 20, 20), 500);
}

int64_t redlock__conn_set_node_deadline(const struct redlock__conn_set *conns, int64_t ttl_ms,
                                        int64_t now_ns)
{
    return redlock__after_ms(now_ns, redlock__node_timeout_ms(conns->node_timeout_ms, ttl_ms));
}

void redlock__conn_set_mark_readable(struct redlock__conn_set *conns, uint32_t i)
{
    if (i < conns->node_count)
        conns->readable |= redlock__node_bit(i);
    else if (conns->aux[i - conns->node_count].member != 0)
        redlock__list_append(&conns->readable_members,
                             &conns->aux[i - conns->node_count].readable_link);
}

struct redlock__aux_conn *redlock__conn_set_readable_member(const struct redlock__conn_set *conns)
{
    return REDLOCK__CONTAINER(conns->readable_members.first, struct redlock__aux_conn,
                              readable_link);
}

void redlock__conn_set_mark_drained(struct redlock__conn_set *conns, struct redlock__aux_conn *aux)
{
    redlock__list_remove(&conns->readable_members, &aux->readable_link);
}

void redlock__conn_set_mark_cluster(struct redlock__conn_set *conns, uint32_t node, bool connected)
{
    conns->clusters |= redlock__node_bit(node);
    conns->connected_clusters &= ~redlock__node_bit(node);
    conns->connected_clusters |= connected ? redlock__node_bit(node) : 0;
}

uint32_t redlock__conn_set_aux_slot(const struct redlock__conn_set *conns,
                                    const struct redlock__aux_conn *aux)
{
    return conns->node_count + (uint32_t)(aux - conns->aux);
}

uint32_t redlock__conn_set_take_unsent(struct redlock__conn_set *conns)
{
    const struct redlock__aux_conn *aux = REDLOCK__CONTAINER(redlock__list_pop(&conns->unsent_aux),
                                                             struct redlock__aux_conn, unsent_link);

    return aux != NULL ? redlock__conn_set_aux_slot(conns, aux) : REDLOCK__MAX_CONNS;
}

uint32_t redlock__conn_set_take_readable(struct redlock__conn_set *conns)
{
    uint32_t node = redlock__first_node(conns->readable);

    conns->readable &= ~redlock__node_bit(node);
    return node;
}

void redlock__conn_set_mark_dirty(struct redlock__conn_set *conns)
{
    conns->dirty |= REDLOCK__ALL_DIRTY;
}

uint32_t redlock__conn_set_take_dirty(struct redlock__conn_set *conns)
{
    uint32_t dirty = conns->dirty;

    conns->dirty = 0;
    return dirty;
}

void redlock__conn_set_mark_locating(struct redlock__conn_set *conns, uint32_t node, bool locating)
{
    conns->locating &= ~redlock__node_bit(node);
    conns->locating |= locating ? redlock__node_bit(node) : 0;
}

void redlock__conn_set_handle_phase_change(struct redlock__conn_set *conns, uint32_t node)
{
    conns->dirty |= REDLOCK__ALL_DIRTY;
    conns->slow_nodes &= ~(conns->summary.ready & redlock__node_bit(node));
}

bool redlock__conn_set_has_aux(const struct redlock__conn_set *conns)
{
    return conns->slot_count > conns->node_count;
}

bool redlock__conn_set_handle_deadline(struct redlock__conn_set *conns, int64_t now_ns)
{
    bool due = false;

    conns->summary.deadline_ns = REDLOCK__NEVER;
    for (uint32_t i = 0; i < conns->slot_count; i++) {
        struct redlock__conn *conn = conns->slots[i];

        if (conn == NULL)
            continue;
        if (now_ns >= redlock__conn_next_deadline(conn)) {
            redlock__conn_handle_deadline(conn, now_ns);
            redlock__conn_set_mark_readable(conns, i);
            conns->dirty |= REDLOCK__ALL_DIRTY;
            due = true;
        }
        conns->summary.deadline_ns =
            redlock__min(conns->summary.deadline_ns, redlock__conn_next_deadline(conn));
    }
    return due;
}

bool redlock__conn_set_pull(struct redlock__conn_set *conns, uint32_t i, int64_t now_ns,
                            struct redlock__conn_event *event)
{
    if (!redlock__conn_pull(conns->slots[i], now_ns, event))
        return false;
    assert(conns->pending > 0);
    conns->pending -= event->result != REDLOCK__RESULT_TIMEOUT;
    conns->late_replies += event->result == REDLOCK__RESULT_LATE;
    if (event->result == REDLOCK__RESULT_TIMEOUT)
        conns->slow_nodes |= redlock__node_bit(i);
    else if (event->result == REDLOCK__RESULT_REPLY)
        conns->slow_nodes &= ~redlock__node_bit(i);
    return true;
}

void redlock__conn_set_set_credentials(struct redlock__conn_set *conns, uint32_t i,
                                       const char *user, const char *password, int64_t now_ns)
{
    const struct redlock__sentinels *sentinels = conns->configs[i].sentinels;

    conns->configs[i].user = user;
    conns->configs[i].password = password;
    redlock__conn_set_credentials(conns->slots[i], user, password, now_ns);
    for (uint32_t j = 0; j < REDLOCK__MAX_AUX_CONNS; j++) {
        const struct redlock__aux_conn *aux = &conns->aux[j];

        if (aux->conn == NULL || aux->node != i)
            continue;
        redlock__conn_set_credentials(aux->conn, aux->to_sentinel ? sentinels->user : user,
                                      aux->to_sentinel ? sentinels->password : password, now_ns);
        redlock__conn_set_mark_readable(conns, conns->node_count + j);
    }
    redlock__conn_reconnect_now(conns->slots[i], now_ns);
    redlock__conn_set_mark_readable(conns, i);
    conns->dirty |= REDLOCK__ALL_DIRTY;
}

void redlock__conn_set_reap_aux(struct redlock__conn_set *conns, int64_t now_ns)
{
    for (uint32_t i = conns->node_count; i < conns->slot_count && conns->closing > 0; i++) {
        conns->closing -= reap_if_closed(&conns->aux[i - conns->node_count], now_ns);
        conns->slots[i] = conns->aux[i - conns->node_count].conn;
    }
    while (conns->slot_count > conns->node_count && conns->slots[conns->slot_count - 1] == NULL)
        conns->slot_count--;
}

/* Start an auxiliary connection in a free slot. Return NULL if there is none, or no memory. */
static struct redlock__aux_conn *open_aux(struct redlock__conn_set *conns, uint32_t node,
                                          struct redlock__conn_config config)
{
    config.strict = false;
    config.node_bit = 0; /* the ready mask covers only main connections */
    config.seed += ++conns->aux_opened * UINT64_C(0xd1342543de82ef95);
    for (uint32_t i = 0; i < REDLOCK__MAX_AUX_CONNS; i++) {
        struct redlock__aux_conn *aux = &conns->aux[i];

        if (aux->conn != NULL)
            continue;
        *aux = (struct redlock__aux_conn){.conn = redlock__conn_new(&config), .node = node};
        if (aux->conn == NULL)
            return NULL;
        conns->dirty |= REDLOCK__ALL_DIRTY;
        conns->slots[conns->node_count + i] = aux->conn;
        if (conns->slot_count <= conns->node_count + i)
            conns->slot_count = conns->node_count + i + 1;
        return aux;
    }
    return NULL;
}

struct redlock__aux_conn *redlock__conn_set_open_aux(struct redlock__conn_set *conns, uint32_t node,
                                                     bool votes, int64_t extra_timeout_ns)
{
    struct redlock__conn_config config = conns->configs[node];

    config.skip_server_info = !votes; /* a vote requires the server's identity */
    config.read_timeout_ns = redlock__add_saturating(config.read_timeout_ns, extra_timeout_ns);
    return open_aux(conns, node, config);
}

struct redlock__aux_conn *redlock__conn_set_open_sentinel(struct redlock__conn_set *conns,
                                                          uint32_t node,
                                                          const struct redlock__host *host,
                                                          int64_t now_ns)
{
    struct redlock__conn_config config = conns->configs[node];
    struct redlock__aux_conn *aux;

    config.skip_server_info = config.to_sentinel = true;
    config.user = config.sentinels->user;
    config.password = config.sentinels->password;
    config.database = 0;
    aux = open_aux(conns, node, config);
    if (aux == NULL)
        return NULL;
    aux->to_sentinel = true;
    redlock__conn_redirect(aux->conn, host, now_ns);
    return aux;
}

struct redlock__aux_conn *redlock__conn_set_open_member(struct redlock__conn_set *conns,
                                                        uint32_t node, uint32_t member,
                                                        const struct redlock__host *host,
                                                        int64_t now_ns)
{
    struct redlock__conn_config config = conns->configs[node];
    struct redlock__aux_conn *aux;

    config.skip_server_info = config.to_member = true;
    aux = open_aux(conns, node, config);
    if (aux == NULL)
        return NULL;
    aux->member = member;
    redlock__conn_redirect(aux->conn, host, now_ns);
    return aux;
}

void redlock__conn_set_reconnect_aux(struct redlock__conn_set *conns, uint32_t node, int64_t now_ns)
{
    for (uint32_t i = 0; i < REDLOCK__MAX_AUX_CONNS; i++) {
        struct redlock__conn *conn = conns->aux[i].conn;

        if (conn != NULL && conns->aux[i].node == node && redlock__conn_host(conn) == NULL)
            redlock__conn_fail(conn, "the primary may have moved to another server", now_ns);
    }
    conns->dirty |= REDLOCK__ALL_DIRTY;
}

void redlock__conn_set_close_aux(struct redlock__conn_set *conns, struct redlock__aux_conn *aux,
                                 int64_t now_ns)
{
    aux->closing = true;
    aux->member = 0;
    conns->closing++;
    redlock__list_remove(&conns->readable_members, &aux->readable_link);
    redlock__list_remove(&conns->unsent_aux, &aux->unsent_link);
    redlock__conn_suspend(aux->conn, REDLOCK__FAILURE_OTHER, REDLOCK_REFUSAL_NONE,
                          "closed by the client", now_ns);
    conns->dirty |= REDLOCK__ALL_DIRTY;
}

bool redlock__conn_set_request_aux(struct redlock__conn_set *conns, struct redlock__aux_conn *aux,
                                   const struct redlock__tag *tag, const struct redlock__args *args,
                                   int64_t deadline_ns, int64_t now_ns)
{
    return encode_and_send(conns, redlock__conn_set_aux_slot(conns, aux), tag, args, deadline_ns,
                           now_ns);
}
