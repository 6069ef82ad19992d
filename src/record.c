/*
 * See record.h.
 */
#include "record.h"

#include <stdlib.h>
#include <string.h>

#include "lease.h"
#include "validity.h"

void redlock__lease_begin_record(struct redlock__lease *lease)
{
    for (uint32_t i = 0; i < lease->n; i++) {
        struct redlock__lease_node *node = &lease->nodes[i];

        free(node->text);
        *node = (struct redlock__lease_node){
            .end_ns = node->end_ns, .elapsed_us = -1, .vote = REDLOCK_VOTE_NONE};
    }
}

void redlock__lease_record(struct redlock__lease *lease, uint32_t nodes, redlock_vote vote,
                           const char *text, int64_t now_ns)
{
    int64_t elapsed_us = redlock__min((now_ns - lease->round.start_ns) / 1000, INT32_MAX);
    bool replied = vote == REDLOCK_VOTE_OURS || vote == REDLOCK_VOTE_FREE ||
                   vote == REDLOCK_VOTE_OTHER_OWNER || vote == REDLOCK_VOTE_ERROR;

    for (; nodes != 0; nodes &= nodes - 1) {
        struct redlock__lease_node *node = &lease->nodes[redlock__first(nodes)];

        free(node->text);
        node->text = text[0] != '\0' ? strndup(text, REDLOCK_TEXT_LEN - 1) : NULL;
        node->vote = vote;
        node->elapsed_us = replied ? (int32_t)elapsed_us : -1;
    }
}

const char *redlock__lease_text(const struct redlock__lease *lease, uint32_t node)
{
    if (lease->nodes[node].text != NULL)
        return lease->nodes[node].text;
    if (lease->round_no != 0 && lease->nodes[node].vote == REDLOCK_VOTE_NONE)
        return "no answer before the verdict";
    return "";
}
