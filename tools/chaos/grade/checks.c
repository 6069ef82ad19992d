#include "chaos/grade/checks.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/history/history.h"
#include "chaos/report/document.h"
#include "chaos/scenario/values.h"
#include "common/clock.h"
#include "common/duration.h"

#define RIVAL "another-owner"

enum {
    RIVAL_TTL_MS = 600000, /* far longer than the client's, so that a change is evident */
    PATIENCE_MS = 2000,    /* for work that a client does in the background */
    LOSS_NOTICE_MS = 1000, /* for a client to tell the application that its keys have expired */
    ROUNDING_MS = 10,      /* A smaller error in a validity proves nothing. */
    PRECISION_MS = 100,    /* A greater error in a validity never passes. */
    PTTL_NO_KEY = -2,
    PTTL_NO_EXPIRY = -1,
    TEXT_SIZE = RESP_TEXT_MAX + 1
};

/* Send a command whose only argument is the lock's key. Returns NULL after ending the trial. */
static redisReply *query_key(struct trial *trial, unsigned node, const char *command)
{
    redisReply *reply =
        db_command(trial->candidate->db, node, "%s %s", command, trial->keys[node - 1]);

    if (reply == NULL)
        trial_give_up(trial, "%s", db_error(trial->candidate->db));
    return reply;
}

static int64_t read_pttl(struct trial *trial, unsigned node)
{
    redisReply *reply = query_key(trial, node, "PTTL");
    int64_t pttl = reply != NULL ? reply->integer : PTTL_NO_KEY;

    freeReplyObject(reply);
    return pttl;
}

static void record_pttl(struct trial *trial, unsigned node, int64_t pttl)
{
    char command[TEXT_SIZE], reply[TEXT_SIZE];

    (void)snprintf(command, sizeof command, "PTTL %.100s", trial->keys[node - 1]);
    (void)snprintf(reply, sizeof reply, "%" PRId64 "%s", pttl,
                   pttl == PTTL_NO_KEY      ? " (no key)"
                   : pttl == PTTL_NO_EXPIRY ? " (no TTL)"
                                            : "");
    transcript_add(trial->transcript, NODE(node), command, reply);
}

/* Fail on the evidence of one node, which ends with the TTL of its key. */
static void fail_on_node(struct trial *trial, enum observation observation, unsigned node,
                         int64_t pttl, const char *detail)
{
    record_pttl(trial, node, pttl);
    trial_fail(trial, observation, NODE(node), detail);
}

static bool is_quorum(const struct trial *trial, uint32_t nodes)
{
    return (unsigned)__builtin_popcount(nodes) > trial->node_count / 2;
}

/* A client that stores another type would get WRONGTYPE from a rival's key. That looks like a
 * refusal, even if the client never checks for an owner. */
void require_string_key(struct trial *trial, uint32_t nodes)
{
    FOR_EACH_NODE(node, nodes)
    {
        redisReply *type = query_key(trial, node, "TYPE");

        if (type != NULL && type->type == REDIS_REPLY_STATUS &&
            find_word("string none", type->str) < 0) {
            trial->candidate->stores_other_type = true;
            trial_give_up(trial,
                          "The key is a %s, but rivals are strings; let the adapter omit VALUE, "
                          "and use `redlock-chaos run smoke --client COMMAND`.",
                          type->str);
        }
        freeReplyObject(type);
    }
}

void place_rival(struct trial *trial, uint32_t nodes)
{
    int ttl_ms = (int)trial_get_ms(trial->step, "ttl", RIVAL_TTL_MS);

    trial->rival_expiry_ns = history_now() + clock_ms_to_ns(ttl_ms - ROUNDING_MS);
    FOR_EACH_NODE(node, nodes)
    {
        const char *key = trial->keys[node - 1];
        char command[TEXT_SIZE];

        if (db_execute(trial->candidate->db, node, "SET %s " RIVAL " PX %d", key, ttl_ms))
            trial_give_up(trial, "%s", db_error(trial->candidate->db));
        (void)snprintf(command, sizeof command, "SET %.100s " RIVAL " PX %d", key, ttl_ms);
        transcript_add(trial->transcript, NODE(node), command, "OK");
    }
    trial->rivals |= nodes;
}

void remove_keys(struct trial *trial, uint32_t nodes)
{
    FOR_EACH_NODE(node, nodes)
    {
        freeReplyObject(query_key(trial, node, "DEL"));
    }
    transcript_add(trial->transcript, nodes, "removes the lock's key", "");
}

void check_rival(struct trial *trial, uint32_t nodes)
{
    FOR_EACH_NODE(node, nodes & trial->rivals)
    {
        redisReply *value = query_key(trial, node, "GET");
        int64_t pttl = read_pttl(trial, node);

        if (value == NULL || pttl == PTTL_NO_KEY)
            fail_on_node(trial, OBSERVED_EVENT, node, pttl, "deleted");
        else if (value->str == NULL || strcmp(value->str, RIVAL) != 0)
            fail_on_node(trial, OBSERVED_EVENT, node, pttl, "overwrote");
        else if (pttl < RIVAL_TTL_MS / 2 || pttl > RIVAL_TTL_MS)
            fail_on_node(trial, OBSERVED_EVENT, node, pttl, "changed the TTL of");
        freeReplyObject(value);
    }
}

/* Require the key on a majority of the nodes, unless the latest call failed. */
void check_granted(struct trial *trial, uint32_t nodes)
{
    uint32_t present = 0;

    if (!trial->succeeded)
        return;
    FOR_EACH_NODE(node, nodes)
    {
        int64_t pttl = read_pttl(trial, node);

        record_pttl(trial, node, pttl);
        if (pttl != PTTL_NO_KEY)
            present |= NODE(node);
    }
    if (!is_quorum(trial, present))
        trial_fail(trial, OBSERVED_TIMEOUT, nodes, "the keys had expired");
}

void check_released(struct trial *trial, uint32_t nodes)
{
    int64_t remaining_ms = trial_get_ms(trial->step, "within", PATIENCE_MS), pttl;

    FOR_EACH_NODE(node, nodes & ~trial->rivals)
    {
        do
            pttl = read_pttl(trial, node);
        while (pttl != PTTL_NO_KEY && trial_keep_waiting(trial, &remaining_ms));
        if (pttl != PTTL_NO_KEY)
            fail_on_node(trial, OBSERVED_TIMEOUT, node, pttl, "the key remained");
    }
}

void check_expires(struct trial *trial, uint32_t nodes)
{
    FOR_EACH_NODE(node, nodes)
    {
        if (read_pttl(trial, node) == PTTL_NO_EXPIRY)
            fail_on_node(trial, OBSERVED_EVENT, node, PTTL_NO_EXPIRY, "the key had no TTL");
    }
}

/* The bounds are wide, because a client may round the TTL or add its drift allowance to it. */
void check_ttl(struct trial *trial, uint32_t nodes)
{
    char detail[TEXT_SIZE], duration[DURATION_TEXT_LEN];
    uint32_t correct = 0;
    unsigned wrong = 0;
    int64_t wrong_pttl = 0;

    FOR_EACH_NODE(node, nodes)
    {
        int64_t pttl = read_pttl(trial, node);

        if (pttl >= trial->ttl_ms / 2 && pttl <= 2 * trial->ttl_ms) {
            correct |= NODE(node);
        } else if (wrong == 0) {
            wrong = node;
            wrong_pttl = pttl;
        }
    }
    if (is_quorum(trial, correct))
        return;
    if (wrong_pttl < 0)
        (void)snprintf(detail, sizeof detail,
                       wrong_pttl == PTTL_NO_KEY ? "already expired" : "no TTL");
    else
        (void)snprintf(detail, sizeof detail, "a TTL of %s", duration_text(wrong_pttl, duration));
    fail_on_node(trial, wrong_pttl > trial->ttl_ms ? OBSERVED_EVENT : OBSERVED_TIMEOUT, wrong,
                 wrong_pttl, detail);
}

/* Return the value of the key on a node for the caller to free, or NULL if there is no key. DUMP
 * also reads the hashes that some clients store. */
static json_t *read_value(struct trial *trial, unsigned node)
{
    redisReply *dump = query_key(trial, node, "DUMP");
    json_t *value = NULL;

    if (dump != NULL && dump->type == REDIS_REPLY_STRING)
        value = json_stringn_nocheck(dump->str, dump->len);
    freeReplyObject(dump);
    return value;
}

void check_new_value(struct trial *trial, uint32_t nodes)
{
    FOR_EACH_NODE(node, nodes)
    {
        json_t *value = read_value(trial, node);

        if (value == NULL)
            continue;
        for (size_t i = 0; i < json_array_size(trial->values); i++)
            if (json_equal(value, json_array_get(trial->values, i)))
                trial_fail(trial, OBSERVED_EVENT, NODE(node), "the value was used before");
        doc_append(trial->values, value);
        return;
    }
    trial_give_up(trial, "The rule was not tested, because no node had the key after an acquire.");
}

/* Return the time from the start of the call to the first reply from `nodes`. It bounds two delays
 * that could pass for a drift allowance: until the adapter read the call, from when it counts the
 * validity, and until a node executed the first command. */
static int64_t get_uncertainty_ns(struct trial *trial, uint32_t nodes)
{
    int64_t until_ns = trial->end_ns;

    FOR_EACH_NODE(node, nodes)
    {
        struct traffic traffic = transcript_traffic(trial->transcript, node);

        if (traffic.answered > 0 && traffic.first_reply_ns < until_ns)
            until_ns = traffic.first_reply_ns;
    }
    return until_ns - trial->begin_ns;
}

void check_lock_validity(struct trial *trial, uint32_t nodes)
{
    int64_t deadline_ns = trial->client->ops->get_status(trial->lock).deadline_ns;
    int64_t margin_ms = trial_get_ms(trial->step, "margin", 0);
    unsigned short_node = 0; /* the best of the nodes that fall short */
    int64_t short_pttl = 0, spare_ms = INT64_MIN;
    uint32_t perhaps = 0, surely = 0;
    char detail[TEXT_SIZE], duration[DURATION_TEXT_LEN];

    FOR_EACH_NODE(node, nodes)
    {
        int64_t before_ns = history_now(), pttl = read_pttl(trial, node);
        int64_t lifetime_ms = pttl == PTTL_NO_EXPIRY ? INT32_MAX : pttl;
        int64_t most_ms = lifetime_ms + (history_now() - deadline_ns) / CLOCK_NS_PER_MS;
        int64_t least_ms = lifetime_ms + (before_ns - deadline_ns) / CLOCK_NS_PER_MS;
        int64_t uncertainty_ms = get_uncertainty_ns(trial, NODE(node)) / CLOCK_NS_PER_MS;

        if (deadline_ns != 0 && pttl != PTTL_NO_KEY &&
            least_ms - uncertainty_ms >= margin_ms - PRECISION_MS)
            surely |= NODE(node);
        if (most_ms >= margin_ms - ROUNDING_MS) {
            perhaps |= NODE(node);
        } else if (most_ms > spare_ms) {
            spare_ms = most_ms;
            short_node = node;
            short_pttl = pttl;
        }
    }
    if (is_quorum(trial, perhaps)) {
        trial->imprecise = trial->imprecise || !is_quorum(trial, surely);
        return;
    }
    if (short_pttl == PTTL_NO_KEY) /* It is unknown since when. */
        (void)snprintf(detail, sizeof detail, "after");
    else
        (void)snprintf(detail, sizeof detail, "%s %s", duration_text(llabs(spare_ms), duration),
                       spare_ms < 0 ? "after" : "before");
    record_pttl(trial, short_node, short_pttl);
    trial_fail(trial, OBSERVED_EVENT, nodes, detail);
}

/* The attempt that won ended after the other owner's keys had expired, so the lock must be valid
 * beyond that time. Only a wait of more than one TTL tells a stale validity from a fresh one. */
void check_fresh(struct trial *trial, uint32_t nodes)
{
    int64_t deadline_ns = trial->client->ops->get_status(trial->lock).deadline_ns;
    int64_t uncertainty_ns = get_uncertainty_ns(trial, nodes);
    int64_t waited_ns = trial->rival_expiry_ns - (trial->begin_ns + uncertainty_ns);

    if (deadline_ns != 0 && deadline_ns + uncertainty_ns < trial->rival_expiry_ns)
        trial_fail(trial, OBSERVED_EVENT, nodes, "the validity had run out");
    else if (deadline_ns < trial->rival_expiry_ns || waited_ns < clock_ms_to_ns(trial->ttl_ms))
        trial->imprecise = true;
}

/* Require the keys and the client's claim to last for two TTLs, which one renewal cannot do. */
void check_renewed(struct trial *trial, uint32_t nodes)
{
    int64_t end_ms = clock_now_ms() + 2 * trial->ttl_ms, remaining_ms = INT64_MAX;
    bool held;

    while (clock_now_ms() < end_ms && trial_keep_waiting(trial, &remaining_ms))
        continue;
    held = trial->client->ops->get_status(trial->lock).held;
    trial_end_if_broken(trial);
    transcript_add(trial->transcript, 0, "check", held ? "held" : "lost");
    check_granted(trial, nodes);
    if (!held)
        trial_fail(trial, OBSERVED_TIMEOUT, nodes, "it reported the lock as lost");
}

void check_lost(struct trial *trial, uint32_t nodes)
{
    /* The keys expire in real time, however slowly the harness runs. */
    int64_t end_ms = clock_now_ms() + trial->ttl_ms + LOSS_NOTICE_MS, remaining_ms = INT64_MAX;
    bool held, overdue;

    do {
        overdue = clock_now_ms() >= end_ms;
        held = trial->client->ops->get_status(trial->lock).held;
    } while (held && !overdue && trial_keep_waiting(trial, &remaining_ms));
    trial_end_if_broken(trial);
    FOR_EACH_NODE(node, held ? nodes : 0)
    {
        record_pttl(trial, node, read_pttl(trial, node));
    }
    transcript_add(trial->transcript, 0, "check", held ? "held" : "lost");
    if (held)
        trial_fail(trial, OBSERVED_TIMEOUT, nodes, "the client still claimed the lock");
}

void check_fence(struct trial *trial, uint32_t nodes)
{
    if (trial->lock->fence <= trial->fence)
        trial_fail(trial, OBSERVED_EVENT, nodes, "the fencing token did not increase");
    trial->fence = trial->lock->fence;
}
