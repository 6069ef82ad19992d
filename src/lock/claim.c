/*
 * Bookkeeping for step 5 of "Distributed Locks with Redis": release the key on every node that may
 * have received it. antirez/redlock-rb issue 3 discusses the case of lost replies.
 */
#include "lock/claim.h"

#include <assert.h>

#include "lock/validity.h"

enum {
    CLEANUP_DRIFT_PPM = 10000 /* allowance for a slow server clock, which delays expiry */
};

/* Return the mask that contains only `node`. */
static uint32_t node_bit(uint32_t node)
{
    return UINT32_C(1) << node;
}

/* ---- The value ---- */

/* Return the lower-case hexadecimal digit for a value from 0 to 15. */
static uint8_t encode_hex_digit(uint8_t value)
{
    return (uint8_t)(value + (value > 9 ? 'a' - 10 : '0'));
}

struct redlock__token_text redlock__claim_token(const struct redlock__claim *claim)
{
    struct redlock__token_text text;

    for (size_t i = 0; i < sizeof claim->token; i++) {
        text.hex[2 * i] = (char)encode_hex_digit(claim->token[i] >> 4);
        text.hex[2 * i + 1] = (char)encode_hex_digit(claim->token[i] & 15);
    }
    text.hex[REDLOCK__TOKEN_HEX] = '\0';
    return text;
}

/* Return the value of a lower-case hexadecimal digit. */
static uint8_t decode_hex_digit(char digit)
{
    return (uint8_t)(digit <= '9' ? digit - '0' : digit - 'a' + 10);
}

void redlock__claim_take_token(struct redlock__claim *claim, const char *hex)
{
    for (size_t i = 0; i < sizeof claim->token; i++)
        claim->token[i] =
            (uint8_t)(decode_hex_digit(hex[2 * i]) << 4 | decode_hex_digit(hex[2 * i + 1]));
}

/* ---- SET and extend ---- */

/* Raise the claim's longest TTL to ttl_ms. Nodes with an orphaned native extend become capped at
 * the previous TTL. */
static void raise_longest_ttl(struct redlock__claim *claim, int64_t ttl_ms)
{
    if (ttl_ms <= claim->ttl_ms)
        return;
    if (claim->late != 0 && (claim->cut == 0 || claim->ttl_ms < claim->cut_ms))
        claim->cut_ms = claim->ttl_ms;
    claim->cut |= claim->late;
    claim->late = 0;
    claim->ttl_ms = ttl_ms;
}

void redlock__claim_set(struct redlock__claim *claim, uint32_t nodes, int64_t ttl_ms,
                        int64_t now_ns)
{
    assert(!claim->abandoned);
    claim->written |= nodes;
    claim->unanswered |= nodes;
    raise_longest_ttl(claim, ttl_ms);
    claim->last_write_ns = now_ns;
}

void redlock__claim_extended(struct redlock__claim *claim, int64_t ttl_ms, int64_t now_ns)
{
    assert(!claim->abandoned);
    raise_longest_ttl(claim, ttl_ms);
    claim->last_write_ns = now_ns;
}

void redlock__claim_set_answer(struct redlock__claim *claim, uint32_t nodes, redlock_vote vote)
{
    claim->unanswered &= ~nodes;
    claim->distrusted &= ~nodes;
    if (vote == REDLOCK_VOTE_OURS)
        claim->known |= nodes;
}

void redlock__claim_extend_answer(struct redlock__claim *claim, uint32_t nodes, redlock_vote vote)
{
    switch (vote) {
    case REDLOCK_VOTE_OURS:
        claim->known |= nodes;
        claim->written |= nodes;
        claim->unanswered &= ~nodes;
        break;
    case REDLOCK_VOTE_FREE:
    case REDLOCK_VOTE_OTHER_OWNER:
        claim->known &= ~nodes;
        break;
    case REDLOCK_VOTE_NONE:
    case REDLOCK_VOTE_ERROR:
    case REDLOCK_VOTE_TIMEOUT:
    case REDLOCK_VOTE_DOWN:
    case REDLOCK_VOTE_INELIGIBLE:
        break;
    }
}

/* ---- Native extends ---- */

void redlock__claim_asked(struct redlock__claim *claim, uint32_t nodes, uint32_t round_no,
                          int64_t ttl_ms, int64_t now_ns)
{
    if (nodes == 0)
        return;
    redlock__claim_extended(claim, ttl_ms, now_ns);
    if (claim->asked == 0 || ttl_ms < claim->asked_ms)
        claim->asked_ms = ttl_ms;
    claim->asked |= nodes;
    claim->asked_round = round_no;
}

void redlock__claim_told(struct redlock__claim *claim, uint32_t node, uint32_t round_no)
{
    if (!claim->abandoned && round_no == claim->asked_round)
        claim->asked &= ~node_bit(node);
}

void redlock__claim_left(struct redlock__claim *claim, uint32_t node, int64_t ttl_ms)
{
    if (claim->abandoned) /* No further extends will be sent. */
        return;
    if (ttl_ms >= claim->ttl_ms) {
        claim->late |= node_bit(node);
        return;
    }
    if (claim->cut == 0 || ttl_ms < claim->cut_ms)
        claim->cut_ms = ttl_ms;
    claim->cut |= node_bit(node);
}

uint32_t redlock__claim_cut(const struct redlock__claim *claim, int64_t ttl_ms)
{
    uint32_t nodes = ttl_ms > claim->ttl_ms ? claim->late : 0;

    assert(!claim->abandoned);
    return nodes | (ttl_ms > claim->cut_ms ? claim->cut : 0);
}

uint32_t redlock__claim_share(struct redlock__claim *claim, int64_t *ttl_cap_ms)
{
    uint32_t nodes = claim->asked | claim->late | claim->cut;

    assert(!claim->abandoned);
    claim->shared = true;
    *ttl_cap_ms = claim->ttl_ms;
    if (claim->asked != 0)
        *ttl_cap_ms = redlock__min(*ttl_cap_ms, claim->asked_ms);
    if (claim->cut != 0)
        *ttl_cap_ms = redlock__min(*ttl_cap_ms, claim->cut_ms);
    return nodes;
}

void redlock__claim_warn(struct redlock__claim *claim, uint32_t nodes, int64_t ttl_cap_ms)
{
    claim->cut = nodes;
    claim->cut_ms = ttl_cap_ms;
}

/* ---- Other events ---- */

void redlock__claim_settle_answer(struct redlock__claim *claim, uint32_t nodes, redlock_vote vote)
{
    if (vote == REDLOCK_VOTE_OURS)
        claim->known |= nodes;
}

void redlock__claim_landed(struct redlock__claim *claim, uint32_t node)
{
    assert(claim->abandoned);
    claim->owed |= node_bit(node);
    claim->in_flight &= ~node_bit(node);
    claim->again &= ~node_bit(node);
}

void redlock__claim_forgotten(struct redlock__claim *claim, uint32_t node)
{
    claim->known &= ~node_bit(node);
    /* A restored key would look like the result of the abandoned SET, which may still arrive. */
    claim->distrusted |= claim->unanswered & claim->moved & node_bit(node);
}

void redlock__claim_dropped(struct redlock__claim *claim, uint32_t node, bool is_set, bool written)
{
    if (claim->abandoned)
        claim->in_flight &= ~node_bit(node);
    if (is_set && !written)
        claim->unanswered &= ~node_bit(node);
    else
        claim->moved |= node_bit(node);
}

/* ---- Release (Redlock step 5) ---- */

void redlock__claim_abandon(struct redlock__claim *claim, int64_t orphan_ms)
{
    int64_t lifetime_ms =
        redlock__add(claim->ttl_ms, redlock__drift_ms(claim->ttl_ms, CLEANUP_DRIFT_PPM));

    assert(!claim->abandoned);
    if (claim->unanswered != 0)
        lifetime_ms = redlock__add(lifetime_ms, orphan_ms);
    claim->abandoned = true;
    claim->owed = claim->written;
    claim->gone_ns = redlock__add(claim->last_write_ns, redlock__ms_to_ns(lifetime_ms));
}

uint32_t redlock__claim_to_remove(const struct redlock__claim *claim, int64_t now_ns)
{
    uint32_t waiting;

    if (!claim->abandoned)
        return 0;
    waiting = now_ns < claim->again_ns ? claim->again : 0;
    return claim->owed & ~claim->in_flight & ~waiting;
}

void redlock__claim_removing(struct redlock__claim *claim, uint32_t nodes)
{
    assert(claim->abandoned);
    claim->in_flight |= nodes;
    claim->again &= ~nodes;
}

uint32_t redlock__claim_removed(struct redlock__claim *claim, uint32_t nodes, redlock_vote vote,
                                bool transient)
{
    uint32_t overtaking = claim->moved & claim->unanswered;
    uint32_t retry = vote == REDLOCK_VOTE_ERROR ? nodes : nodes & overtaking;

    assert(claim->abandoned);
    if (!transient)
        retry &= ~claim->repeated;
    claim->in_flight &= ~nodes;
    claim->repeated |= retry;
    claim->again |= retry;
    claim->owed &= ~(nodes & ~retry);
    return retry;
}

int64_t redlock__claim_next_deadline(const struct redlock__claim *claim)
{
    if (!claim->abandoned || claim->owed == 0)
        return REDLOCK__NEVER;
    if ((claim->again & claim->owed & ~claim->in_flight) != 0)
        return redlock__min(claim->again_ns, claim->gone_ns);
    return claim->gone_ns;
}

void redlock__claim_handle_deadline(struct redlock__claim *claim, int64_t now_ns)
{
    if (!claim->abandoned)
        return;
    if (now_ns >= claim->gone_ns)
        claim->owed = 0;
    if (now_ns >= claim->again_ns)
        claim->again = 0;
}

bool redlock__claim_done(const struct redlock__claim *claim)
{
    return claim->lease == NULL && claim->requests == 0 && (!claim->abandoned || claim->owed == 0);
}
