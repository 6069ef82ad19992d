/*
 * Sends the GRANT and SETTLE requests of fenced locks. See "Fencing" in docs/safety.md.
 */
#include "engine_state.h"

/* Records the highest token seen for the key, so that the next GRANT brings lagging nodes up to
 * date. This only saves a round trip, so an allocation failure is ignored. */
void redlock__fenced_answer(const struct redlock__grant *grant,
                            const struct redlock__answer *answer)
{
    struct redlock__others *others;

    if (answer->vote != REDLOCK_VOTE_OURS ||
        answer->value <= redlock__name_known(grant->name)->heard)
        return;
    others = redlock__name_others(grant->name);
    if (others != NULL)
        others->heard = answer->value;
}

uint32_t redlock__fenced_send(struct redlock__engine *engine, struct redlock__lease *lease,
                              enum redlock__command command, uint32_t round_no, uint32_t nodes,
                              int64_t now_ns)
{
    struct redlock__grant *grant = lease->grant;
    const struct redlock__name *name = grant->name;
    struct redlock__token_text token = redlock__grant_token(grant);
    struct redlock__tag tag = {.owner = grant, .command = command, .round = round_no};
    int64_t deadline_ns = redlock__engine_node_deadline(engine, grant->ttl_ms, now_ns);
    uint32_t sent = 0;
    struct redlock__bytes bytes;

    for (uint32_t i = 0; i < engine->n; i++) {
        const char *base = engine->members[i].facts.base_text;

        if ((nodes >> i & 1) == 0)
            continue;
        if (command == REDLOCK__CMD_GRANT)
            redlock__encode_grant(&bytes, name->key, name->len, token.hex, grant->ttl_ms,
                                  redlock__name_known(name)->heard, base);
        else
            redlock__encode_settle(&bytes, name->key, name->len, token.hex, lease->fence, base);
        sent |= redlock__engine_send(engine, grant, &tag, &bytes, UINT32_C(1) << i, deadline_ns,
                                     now_ns);
    }
    return sent;
}
