/*
 * Parallel requests to the nodes: step 2 of "Distributed Locks with Redis".
 */
#include "lock/fanout.h"

#include "lock/key_table.h"
#include "util/arith.h"

uint32_t redlock__fanout_send(struct redlock__conn_set *conns, struct redlock__claim *claim,
                              const struct redlock__tag *tag, struct redlock__bytes *bytes,
                              uint32_t nodes, int64_t deadline_ns, int64_t now_ns)
{
    uint32_t sent = 0;

    for (uint32_t i = 0; i < conns->node_count; i++) {
        if ((nodes >> i & 1) != 0 &&
            redlock__conn_set_request(conns, i, tag, bytes, deadline_ns, now_ns)) {
            sent |= UINT32_C(1) << i;
            claim->requests++;
        }
    }
    redlock__bytes_free(bytes);
    return sent;
}

uint32_t redlock__fanout_set(struct redlock__conn_set *conns, struct redlock__claim *claim,
                             uint32_t round_no, uint32_t nodes, int64_t ttl_ms, int64_t now_ns)
{
    const struct redlock__key *key = claim->key;
    struct redlock__tag tag = {.owner = claim, .command = REDLOCK__CMD_SET, .round = round_no};
    int64_t deadline_ns = redlock__conn_set_node_deadline(conns, claim->ttl_ms, now_ns);
    struct redlock__bytes bytes;

    redlock__encode_set(&bytes, key->bytes, key->len, redlock__claim_value(claim).text, ttl_ms);
    return redlock__fanout_send(conns, claim, &tag, &bytes, nodes, deadline_ns, now_ns);
}

int64_t redlock__fanout_deadline(const struct redlock__conn_set *conns,
                                 const struct redlock__claim *claim, int64_t start_ns)
{
    const struct redlock__lease *lease = claim->lease;

    if (lease == NULL)
        return redlock__conn_set_node_deadline(conns, claim->ttl_ms, start_ns);
    if (lease->op == REDLOCK__OP_EXTEND)
        start_ns = redlock__min(start_ns, lease->start_deadline_ns);
    return redlock__conn_set_node_deadline(conns, lease->ttl_ms, start_ns);
}
