/*
 * Manages a client's main and auxiliary connections. An auxiliary index is reused only after the
 * driver has closed its socket, so an index never refers to two connections at once.
 */
#include "conn/pool.h"

#include <assert.h>
#include <stdlib.h>

#include "util/arith.h"

bool redlock__pool_init(struct redlock__pool *pool, const struct redlock__conn_config *configs,
                        uint32_t count, int64_t node_timeout_ms, bool strict)
{
    assert(count <= REDLOCK_MAX_NODES);
    pool->node_count = pool->conn_count = count;
    pool->node_timeout_ms = node_timeout_ms;
    pool->dirty = REDLOCK__ALL_DIRTY;
    pool->configs = calloc(count, sizeof pool->configs[0]);
    if (pool->configs == NULL)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        struct redlock__conn_config *config = &pool->configs[i];

        *config = configs[i];
        config->strict = strict;
        config->summary = &pool->summary;
        config->node_bit = redlock__node_bit(i);
        pool->conns[i] = redlock__conn_new(config);
        if (pool->conns[i] == NULL)
            return false;
        pool->all_nodes |= config->node_bit;
        pool->connect_timeout_ns =
            redlock__max(pool->connect_timeout_ns, config->connect_timeout_ns);
    }
    return true;
}

void redlock__pool_destroy(struct redlock__pool *pool)
{
    for (uint32_t i = 0; i < pool->conn_count; i++)
        redlock__conn_free(pool->conns[i]);
    free(pool->configs);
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

uint32_t redlock__pool_ready(const struct redlock__pool *pool)
{
    return (pool->summary.ready & ~pool->clusters) | pool->connected_clusters;
}

uint32_t redlock__pool_wrong_uris(const struct redlock__pool *pool)
{
    uint32_t nodes = 0;

    for (uint32_t i = 0; i < pool->node_count; i++)
        if (redlock__conn_last_failure(pool->conns[i]) == REDLOCK__FAILURE_URI)
            nodes |= redlock__node_bit(i);
    return nodes & ~redlock__pool_ready(pool);
}

void redlock__pool_reconnect_now(struct redlock__pool *pool, int64_t now_ns)
{
    for (uint32_t i = 0; i < pool->node_count; i++)
        redlock__conn_reconnect_now(pool->conns[i], now_ns);
    pool->dirty |= REDLOCK__ALL_DIRTY;
}

void redlock__pool_start_afresh(struct redlock__pool *pool, int64_t now_ns)
{
    for (uint32_t i = 0; i < pool->conn_count; i++) {
        if (pool->conns[i] == NULL || !redlock__conn_start_afresh(pool->conns[i], now_ns))
            continue;
        redlock__pool_mark_readable(pool, i);
        pool->dirty |= REDLOCK__ALL_DIRTY;
    }
}

uint32_t redlock__pool_request(struct redlock__pool *pool, uint32_t nodes,
                               const struct redlock__tag *tag, const struct redlock__args *args,
                               int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__bytes bytes;
    uint32_t sent = 0;

    if (nodes == 0)
        return 0;
    redlock__encode(&bytes, tag->command, args);
    for (uint32_t i = 0; i < pool->node_count; i++)
        if (redlock__has_node(nodes, i) &&
            redlock__conn_request(pool->conns[i], tag, &bytes, deadline_ns, now_ns))
            sent |= redlock__node_bit(i);
    redlock__bytes_free(&bytes);
    pool->dirty |= sent;
    pool->pending += redlock__count_nodes(sent);
    pool->requests += redlock__count_nodes(sent);
    pool->readable |= nodes & ~sent; /* A full queue fails the connection. */
    return sent;
}

bool redlock__pool_send(struct redlock__pool *pool, uint32_t i, const struct redlock__tag *tag,
                        const struct redlock__bytes *bytes, int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__aux_conn *aux = i < pool->node_count ? NULL : &pool->aux[i - pool->node_count];

    if (!redlock__conn_request(pool->conns[i], tag, bytes, deadline_ns, now_ns)) {
        redlock__pool_mark_readable(pool, i); /* A full queue fails the connection. */
        pool->dirty |= REDLOCK__ALL_DIRTY;
        return false;
    }
    if (aux != NULL)
        redlock__list_append(&pool->unsent_aux, &aux->unsent_link);
    pool->dirty |= redlock__node_bit(aux != NULL ? aux->node : i);
    pool->pending += aux == NULL;
    pool->requests++;
    return true;
}

/* Encode a request, and queue it on connection `i`. */
static bool encode_and_send(struct redlock__pool *pool, uint32_t i, const struct redlock__tag *tag,
                            const struct redlock__args *args, int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__bytes bytes;
    bool queued = redlock__pool_send(pool, i, tag, redlock__encode(&bytes, tag->command, args),
                                     deadline_ns, now_ns);

    redlock__bytes_free(&bytes);
    return queued;
}

bool redlock__pool_send_asking(struct redlock__pool *pool, uint32_t i, int64_t now_ns)
{
    static const struct redlock__tag tag = {.command = REDLOCK__CMD_ASKING};

    return encode_and_send(pool, i, &tag, NULL, REDLOCK__NEVER, now_ns);
}

const char *redlock__pool_down_reason(const struct redlock__conn *conn)
{
    const char *text = redlock__conn_last_error(conn);

    if (redlock__conn_phase(conn) == REDLOCK__CONN_READY)
        return "out of memory"; /* Any other failure to queue a request closes the connection. */
    if (text[0] != '\0')
        return text;
    return redlock__conn_phase(conn) == REDLOCK__CONN_HANDSHAKE ? "connected, but no reply yet"
                                                                : "no connection yet";
}

const char *redlock__pool_node_reason(const struct redlock__pool *pool, uint32_t node)
{
    if (redlock__has_node(pool->summary.ready & ~redlock__pool_ready(pool), node))
        return "connected, but no reply to CLUSTER NODES yet";
    return redlock__pool_down_reason(pool->conns[node]);
}

int64_t redlock__node_timeout_ms(int64_t configured_ms, int64_t ttl_ms)
{
    return configured_ms > 0 ? configured_ms : redlock__min(redlock__max(ttl_ms / 20, 20), 500);
}

int64_t redlock__pool_node_deadline(const struct redlock__pool *pool, int64_t ttl_ms,
                                    int64_t now_ns)
{
    return redlock__after_ms(now_ns, redlock__node_timeout_ms(pool->node_timeout_ms, ttl_ms));
}

void redlock__pool_mark_readable(struct redlock__pool *pool, uint32_t i)
{
    if (i < pool->node_count)
        pool->readable |= redlock__node_bit(i);
    else if (pool->aux[i - pool->node_count].member != 0)
        redlock__list_append(&pool->readable_members,
                             &pool->aux[i - pool->node_count].readable_link);
}

struct redlock__aux_conn *redlock__pool_readable_member(const struct redlock__pool *pool)
{
    return REDLOCK__CONTAINER(pool->readable_members.first, struct redlock__aux_conn,
                              readable_link);
}

void redlock__pool_mark_drained(struct redlock__pool *pool, struct redlock__aux_conn *aux)
{
    redlock__list_remove(&pool->readable_members, &aux->readable_link);
}

void redlock__pool_mark_cluster(struct redlock__pool *pool, uint32_t node, bool connected)
{
    pool->clusters |= redlock__node_bit(node);
    pool->connected_clusters &= ~redlock__node_bit(node);
    pool->connected_clusters |= connected ? redlock__node_bit(node) : 0;
}

uint32_t redlock__pool_aux_index(const struct redlock__pool *pool,
                                 const struct redlock__aux_conn *aux)
{
    return pool->node_count + (uint32_t)(aux - pool->aux);
}

uint32_t redlock__pool_take_unsent(struct redlock__pool *pool)
{
    const struct redlock__aux_conn *aux = REDLOCK__CONTAINER(redlock__list_pop(&pool->unsent_aux),
                                                             struct redlock__aux_conn, unsent_link);

    return aux != NULL ? redlock__pool_aux_index(pool, aux) : REDLOCK__MAX_CONNS;
}

uint32_t redlock__pool_take_readable(struct redlock__pool *pool)
{
    uint32_t node = redlock__first_node(pool->readable);

    pool->readable &= ~redlock__node_bit(node);
    return node;
}

void redlock__pool_mark_dirty(struct redlock__pool *pool)
{
    pool->dirty |= REDLOCK__ALL_DIRTY;
}

uint32_t redlock__pool_take_dirty(struct redlock__pool *pool)
{
    uint32_t dirty = pool->dirty;

    pool->dirty = 0;
    return dirty;
}

void redlock__pool_mark_locating(struct redlock__pool *pool, uint32_t node, bool locating)
{
    pool->locating &= ~redlock__node_bit(node);
    pool->locating |= locating ? redlock__node_bit(node) : 0;
}

void redlock__pool_pause_replies(struct redlock__pool *pool, uint32_t node, bool paused)
{
    pool->paused &= ~redlock__node_bit(node);
    pool->paused |= paused ? redlock__node_bit(node) : 0;
    redlock__conn_pause_replies(pool->conns[node], paused);
    for (uint32_t i = 0; i < REDLOCK__MAX_AUX_CONNS; i++)
        if (pool->aux[i].conn != NULL && pool->aux[i].node == node && !pool->aux[i].to_sentinel)
            redlock__conn_pause_replies(pool->aux[i].conn, paused);
    redlock__pool_mark_readable(pool, node);
}

void redlock__pool_mark_used(struct redlock__pool *pool, int64_t now_ns)
{
    pool->used_ns = now_ns;
}

bool redlock__pool_is_idle(const struct redlock__pool *pool, int64_t now_ns)
{
    return now_ns >= redlock__after_ms(pool->used_ns, REDLOCK__IDLE_CLIENT_MS);
}

void redlock__pool_handle_phase_change(struct redlock__pool *pool, uint32_t node)
{
    pool->dirty |= REDLOCK__ALL_DIRTY;
    pool->slow_nodes &= ~(pool->summary.ready & redlock__node_bit(node));
}

bool redlock__pool_has_aux(const struct redlock__pool *pool)
{
    return pool->conn_count > pool->node_count;
}

bool redlock__pool_handle_deadline(struct redlock__pool *pool, int64_t now_ns)
{
    bool due = false;

    pool->summary.deadline_ns = REDLOCK__NEVER;
    for (uint32_t i = 0; i < pool->conn_count; i++) {
        struct redlock__conn *conn = pool->conns[i];

        if (conn == NULL)
            continue;
        if (now_ns >= redlock__conn_next_deadline(conn)) {
            redlock__conn_handle_deadline(conn, now_ns);
            redlock__pool_mark_readable(pool, i);
            pool->dirty |= REDLOCK__ALL_DIRTY;
            due = true;
        }
        pool->summary.deadline_ns =
            redlock__min(pool->summary.deadline_ns, redlock__conn_next_deadline(conn));
    }
    return due;
}

bool redlock__pool_pull(struct redlock__pool *pool, uint32_t i, int64_t now_ns,
                        struct redlock__conn_event *event)
{
    if (!redlock__conn_pull(pool->conns[i], now_ns, event))
        return false;
    assert(pool->pending > 0);
    pool->pending -= event->result != REDLOCK__RESULT_TIMEOUT;
    pool->late_replies += event->result == REDLOCK__RESULT_LATE;
    if (event->result == REDLOCK__RESULT_TIMEOUT) /* One member does not speak for a cluster. */
        pool->slow_nodes |= redlock__node_bit(i) & ~pool->clusters;
    else if (event->result == REDLOCK__RESULT_REPLY)
        pool->slow_nodes &= ~redlock__node_bit(i);
    return true;
}

void redlock__pool_set_credentials(struct redlock__pool *pool, uint32_t i, const char *user,
                                   const char *password, int64_t now_ns)
{
    const struct redlock__sentinels *sentinels = pool->configs[i].sentinels;

    pool->configs[i].user = user;
    pool->configs[i].password = password;
    redlock__conn_set_credentials(pool->conns[i], user, password, now_ns);
    for (uint32_t j = 0; j < REDLOCK__MAX_AUX_CONNS; j++) {
        const struct redlock__aux_conn *aux = &pool->aux[j];

        if (aux->conn == NULL || aux->node != i)
            continue;
        redlock__conn_set_credentials(aux->conn, aux->to_sentinel ? sentinels->user : user,
                                      aux->to_sentinel ? sentinels->password : password, now_ns);
        redlock__pool_mark_readable(pool, pool->node_count + j);
    }
    redlock__conn_reconnect_now(pool->conns[i], now_ns);
    redlock__pool_mark_readable(pool, i);
    pool->dirty |= REDLOCK__ALL_DIRTY;
}

void redlock__pool_reap_aux(struct redlock__pool *pool, int64_t now_ns)
{
    for (uint32_t i = pool->node_count; i < pool->conn_count && pool->closing > 0; i++) {
        pool->closing -= reap_if_closed(&pool->aux[i - pool->node_count], now_ns);
        pool->conns[i] = pool->aux[i - pool->node_count].conn;
    }
    while (pool->conn_count > pool->node_count && pool->conns[pool->conn_count - 1] == NULL)
        pool->conn_count--;
}

/* Start an auxiliary connection in a free index. Return NULL if there is none, or no memory. */
static struct redlock__aux_conn *open_aux(struct redlock__pool *pool, uint32_t node,
                                          struct redlock__conn_config config)
{
    config.strict = false;
    config.to_member = redlock__has_node(pool->clusters, node);
    config.node_bit = 0; /* the ready mask covers only main connections */
    config.jitter_seed += ++pool->aux_opened * UINT64_C(0xd1342543de82ef95);
    for (uint32_t i = 0; i < REDLOCK__MAX_AUX_CONNS; i++) {
        struct redlock__aux_conn *aux = &pool->aux[i];

        if (aux->conn != NULL)
            continue;
        *aux = (struct redlock__aux_conn){.conn = redlock__conn_new(&config), .node = node};
        if (aux->conn == NULL)
            return NULL;
        redlock__conn_pause_replies(aux->conn, redlock__has_node(pool->paused, node));
        pool->dirty |= REDLOCK__ALL_DIRTY;
        pool->conns[pool->node_count + i] = aux->conn;
        if (pool->conn_count <= pool->node_count + i)
            pool->conn_count = pool->node_count + i + 1;
        return aux;
    }
    return NULL;
}

struct redlock__aux_conn *redlock__pool_open_aux(struct redlock__pool *pool, uint32_t node,
                                                 bool votes, int64_t extra_timeout_ns)
{
    struct redlock__conn_config config = pool->configs[node];

    config.skip_server_info = !votes; /* a vote requires the server's identity */
    config.response_timeout_ns =
        redlock__add_saturating(config.response_timeout_ns, extra_timeout_ns);
    return open_aux(pool, node, config);
}

struct redlock__aux_conn *redlock__pool_open_sentinel(struct redlock__pool *pool, uint32_t node,
                                                      const struct redlock__host *host,
                                                      int64_t now_ns)
{
    struct redlock__conn_config config = pool->configs[node];
    struct redlock__aux_conn *aux;

    config.skip_server_info = config.to_sentinel = true;
    config.user = config.sentinels->user;
    config.password = config.sentinels->password;
    config.database = 0;
    aux = open_aux(pool, node, config);
    if (aux == NULL)
        return NULL;
    aux->to_sentinel = true;
    redlock__conn_redirect(aux->conn, host, now_ns);
    return aux;
}

struct redlock__aux_conn *redlock__pool_open_member(struct redlock__pool *pool, uint32_t node,
                                                    uint32_t member,
                                                    const struct redlock__host *host,
                                                    int64_t now_ns)
{
    struct redlock__conn_config config = pool->configs[node];
    struct redlock__aux_conn *aux;

    config.skip_server_info = true;
    aux = open_aux(pool, node, config);
    if (aux == NULL)
        return NULL;
    aux->member = member;
    redlock__conn_redirect(aux->conn, host, now_ns);
    return aux;
}

void redlock__pool_reconnect_aux(struct redlock__pool *pool, uint32_t node, int64_t now_ns)
{
    for (uint32_t i = 0; i < REDLOCK__MAX_AUX_CONNS; i++) {
        struct redlock__conn *conn = pool->aux[i].conn;

        if (conn != NULL && pool->aux[i].node == node && redlock__conn_host(conn) == NULL) {
            redlock__conn_fail(conn, "the primary may have moved to another server", now_ns);
            (void)redlock__conn_start_afresh(conn, now_ns); /* Its backoff was for the old one. */
        }
    }
    pool->dirty |= REDLOCK__ALL_DIRTY;
}

void redlock__pool_close_aux(struct redlock__pool *pool, struct redlock__aux_conn *aux,
                             int64_t now_ns)
{
    aux->closing = true;
    aux->member = 0;
    pool->closing++;
    redlock__list_remove(&pool->readable_members, &aux->readable_link);
    redlock__list_remove(&pool->unsent_aux, &aux->unsent_link);
    redlock__conn_suspend(aux->conn, REDLOCK__FAILURE_OTHER, REDLOCK_REFUSAL_NONE,
                          "closed by the client", now_ns);
    pool->dirty |= REDLOCK__ALL_DIRTY;
}

bool redlock__pool_request_aux(struct redlock__pool *pool, struct redlock__aux_conn *aux,
                               const struct redlock__tag *tag, const struct redlock__args *args,
                               int64_t deadline_ns, int64_t now_ns)
{
    return encode_and_send(pool, redlock__pool_aux_index(pool, aux), tag, args, deadline_ns,
                           now_ns);
}
