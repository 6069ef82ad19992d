/*
 * Parallel requests to the nodes: step 2 of "Distributed Locks with Redis".
 */
#include "lock/fanout.h"

#include "lock/key_table.h"
#include "util/arith.h"

uint32_t redlock__fanout_send(struct redlock__router *router, struct redlock__claim *claim,
                              struct redlock__tag tag, struct redlock__args args, uint32_t nodes,
                              int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__value value = redlock__claim_value(claim);
    uint32_t sent;

    tag.owner = claim;
    args.key = claim->key->bytes;
    args.key_len = claim->key->len;
    args.value = value.text;
    sent = redlock__router_request(router, nodes, &tag, &args, deadline_ns, now_ns);
    redlock__claim_add_requests(claim, redlock__count_nodes(sent));
    return sent;
}

uint32_t redlock__fanout_send_aux(struct redlock__pool *pool, struct redlock__aux_conn *aux,
                                  struct redlock__claim *claim, struct redlock__tag tag,
                                  struct redlock__args args, int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__value value = redlock__claim_value(claim);

    tag.owner = claim;
    args.key = claim->key->bytes;
    args.key_len = claim->key->len;
    args.value = value.text;
    if (!redlock__pool_request_aux(pool, aux, &tag, &args, deadline_ns, now_ns))
        return 0;
    redlock__claim_add_requests(claim, 1);
    return redlock__node_bit(aux->node);
}

uint32_t redlock__fanout_set(struct redlock__router *router, struct redlock__claim *claim,
                             struct redlock__tag tag, struct redlock__args args, uint32_t nodes,
                             int64_t now_ns)
{
    int64_t deadline_ns = redlock__pool_node_deadline(router->pool, claim->ttl_ms, now_ns);

    redlock__claim_allow_reordering(claim, nodes & router->pool->clusters);
    return redlock__fanout_send(router, claim, tag, args, nodes, deadline_ns, now_ns);
}

int64_t redlock__fanout_deadline(const struct redlock__pool *pool,
                                 const struct redlock__claim *claim, int64_t start_ns)
{
    const struct redlock__lease *lease = claim->lease;

    if (lease == NULL)
        return redlock__pool_node_deadline(pool, claim->ttl_ms, start_ns);
    if (lease->op == REDLOCK__OP_EXTEND)
        start_ns = redlock__min(start_ns, lease->start_deadline_ns);
    return redlock__pool_node_deadline(pool, lease->ttl_ms, start_ns);
}
