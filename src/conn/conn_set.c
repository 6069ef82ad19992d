/*
 * See side.h. A node goes when its link was left, the driver has closed it, and all it had to tell
 * was pulled; so a number never means two connections at once.
 */
#include "conn/conn_set.h"

#include <stdlib.h>

#include "util/arith.h"

bool redlock__conn_set_init(struct redlock__conn_set *conns,
                            const struct redlock__conn_config *configs, uint32_t count,
                            int64_t node_timeout_ms)
{
    conns->n = conns->links = count;
    conns->node_timeout_ms = node_timeout_ms;
    conns->stirred = REDLOCK__ALL_DIRTY;
    conns->configs = calloc(count, sizeof conns->configs[0]);
    if (conns->configs == NULL)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        struct redlock__conn_config *config = &conns->configs[i];

        *config = configs[i];
        config->all = &conns->all;
        config->bit = UINT32_C(1) << i;
        conns->nodes[i] = redlock__conn_new(config);
        if (conns->nodes[i] == NULL)
            return false;
        conns->every |= config->bit;
        conns->connect_timeout_ns =
            redlock__max(conns->connect_timeout_ns, config->connect_timeout_ns);
    }
    return true;
}

void redlock__conn_set_destroy(struct redlock__conn_set *conns)
{
    for (uint32_t i = 0; i < conns->links; i++)
        redlock__conn_free(conns->nodes[i]);
    free(conns->configs);
}

/* Frees a node that was left and that nothing is to be done for. */
static void tidy(struct redlock__aux_conn *side, int64_t now_ns)
{
    struct redlock__conn_event event;

    if (side->node == NULL || !side->left)
        return;
    while (redlock__conn_pull(side->node, now_ns, &event))
        continue;
    if (redlock__conn_has_task(side->node, now_ns))
        return;
    redlock__conn_free(side->node);
    side->node = NULL;
}

/* Primaries whose nodes are READY. */
uint32_t redlock__conn_set_ready(const struct redlock__conn_set *conns)
{
    return conns->all.ready;
}

void redlock__conn_set_reconnect_now(struct redlock__conn_set *conns, int64_t now_ns)
{
    for (uint32_t i = 0; i < conns->n; i++)
        redlock__conn_hurry(conns->nodes[i], now_ns);
    conns->stirred |= REDLOCK__ALL_DIRTY;
}

/* Where it fails, the link may have, which is news. */
bool redlock__conn_set_request(struct redlock__conn_set *conns, uint32_t i,
                               const struct redlock__tag *tag, const struct redlock__bytes *bytes,
                               int64_t deadline_ns, int64_t now_ns)
{
    bool sent = redlock__conn_request(conns->nodes[i], tag, bytes, deadline_ns, now_ns);

    conns->stirred |= (uint32_t)sent << i;
    conns->owed += sent;
    conns->requests += sent;
    if (!sent)
        conns->news |= UINT32_C(1) << i;
    return sent;
}

const char *redlock__conn_set_down_reason(const struct redlock__conn *node)
{
    const char *text = redlock__conn_text(node);

    if (text[0] != '\0')
        return text;
    return redlock__conn_phase(node) == REDLOCK__CONN_HANDSHAKE ? "connected, but no answer yet"
                                                                : "no connection yet";
}

static int64_t node_timeout_ms(const struct redlock__conn_set *conns, int64_t ttl_ms)
{
    if (conns->node_timeout_ms > 0)
        return conns->node_timeout_ms;
    return redlock__min(redlock__max(ttl_ms / 20, 20), 500);
}

int64_t redlock__conn_set_node_deadline(const struct redlock__conn_set *conns, int64_t ttl_ms,
                                        int64_t now_ns)
{
    return redlock__add(now_ns, redlock__ms_to_ns(node_timeout_ms(conns, ttl_ms)));
}

/* The node of a link may have something to tell. */
void redlock__conn_set_mark_readable(struct redlock__conn_set *conns, uint32_t i)
{
    if (i < conns->n)
        conns->news |= UINT32_C(1) << i;
}

bool redlock__conn_set_has_aux(const struct redlock__conn_set *conns)
{
    return conns->links > conns->n;
}

/* True if any was due. */
bool redlock__conn_set_handle_deadline(struct redlock__conn_set *conns, int64_t now_ns)
{
    bool due = false;

    conns->all.deadline_ns = REDLOCK__NEVER;
    for (uint32_t i = 0; i < conns->links; i++) {
        struct redlock__conn *node = conns->nodes[i];

        if (node == NULL)
            continue;
        if (now_ns >= redlock__conn_next_deadline(node)) {
            redlock__conn_handle_deadline(node, now_ns);
            redlock__conn_set_mark_readable(conns, i);
            conns->stirred |= REDLOCK__ALL_DIRTY;
            due = true;
        }
        conns->all.deadline_ns =
            redlock__min(conns->all.deadline_ns, redlock__conn_next_deadline(node));
    }
    return due;
}

static void track_slow_node(struct redlock__conn_set *conns, uint32_t i,
                            enum redlock__conn_result result)
{
    uint32_t bit = UINT32_C(1) << i;

    if (result == REDLOCK__RESULT_TIMEOUT)
        conns->behind |= bit;
    else if (result == REDLOCK__RESULT_REPLY)
        conns->behind &= ~bit;
}

bool redlock__conn_set_pull(struct redlock__conn_set *conns, uint32_t i, int64_t now_ns,
                            struct redlock__conn_event *event)
{
    if (!redlock__conn_pull(conns->nodes[i], now_ns, event))
        return false;
    conns->owed -= event->result != REDLOCK__RESULT_TIMEOUT;
    conns->late_replies += event->result == REDLOCK__RESULT_LATE;
    track_slow_node(conns, i, event->result);
    return true;
}

void redlock__conn_set_set_credentials(struct redlock__conn_set *conns, uint32_t i,
                                       const char *user, const char *password, int64_t now_ns)
{
    conns->configs[i].user = user;
    conns->configs[i].password = password;
    redlock__conn_set_credentials(conns->nodes[i], user, password, now_ns);
    for (uint32_t j = 0; j < REDLOCK__MAX_AUX_CONNS; j++)
        if (conns->sides[j].node != NULL && conns->sides[j].primary == i)
            redlock__conn_set_credentials(conns->sides[j].node, user, password, now_ns);
    redlock__conn_hurry(conns->nodes[i], now_ns);
    redlock__conn_set_mark_readable(conns, i);
    conns->stirred |= REDLOCK__ALL_DIRTY;
}

void redlock__conn_set_reap_aux(struct redlock__conn_set *conns, int64_t now_ns)
{
    for (uint32_t i = conns->n; i < conns->links; i++) {
        tidy(&conns->sides[i - conns->n], now_ns);
        conns->nodes[i] = conns->sides[i - conns->n].node;
    }
    while (conns->links > conns->n && conns->nodes[conns->links - 1] == NULL)
        conns->links--;
}

struct redlock__aux_conn *redlock__conn_set_open_aux(struct redlock__conn_set *conns,
                                                     uint32_t primary, bool votes,
                                                     int64_t more_silence_ns)
{
    for (uint32_t i = 0; i < REDLOCK__MAX_AUX_CONNS; i++) {
        struct redlock__aux_conn *side = &conns->sides[i];
        struct redlock__conn_config config = conns->configs[primary];

        if (side->node != NULL)
            continue;
        config.plain = !votes; /* who votes says who it is */
        config.all = &conns->all;
        config.bit = 0; /* it is no primary's */
        config.silence_limit_ns = redlock__add(config.silence_limit_ns, more_silence_ns);
        config.seed += ++conns->sides_taken * UINT64_C(0xd1342543de82ef95);
        *side = (struct redlock__aux_conn){.node = redlock__conn_new(&config), .primary = primary};
        if (side->node == NULL)
            return NULL;
        conns->stirred |= REDLOCK__ALL_DIRTY;
        conns->nodes[conns->n + i] = side->node;
        if (conns->links <= conns->n + i)
            conns->links = conns->n + i + 1;
        return side;
    }
    return NULL;
}

void redlock__conn_set_close_aux(struct redlock__conn_set *conns, struct redlock__aux_conn *side,
                                 int64_t now_ns)
{
    side->left = true;
    redlock__conn_rest(side->node, now_ns);
    conns->stirred |= REDLOCK__ALL_DIRTY;
}

bool redlock__conn_set_request_aux(struct redlock__conn_set *conns, struct redlock__aux_conn *side,
                                   const struct redlock__tag *tag,
                                   const struct redlock__bytes *bytes, int64_t deadline_ns,
                                   int64_t now_ns)
{
    bool sent = redlock__conn_request(side->node, tag, bytes, deadline_ns, now_ns);

    conns->stirred |= REDLOCK__ALL_DIRTY;
    conns->requests += sent;
    return sent;
}
