/*
 * The exported form of a lock, which lets another process extend or release it.
 *
 * The text is "VALUE:LIST-CUT-NODES" in lower-case hexadecimal. NODES has nine digits for each
 * node: one for the node's flags and eight for its run.
 */
#ifndef REDLOCK__TOKEN_H
#define REDLOCK__TOKEN_H

#include <stdint.h>

#include "redlock.h"

enum {
    REDLOCK__TOKEN_VALUE_LEN = 32 /* hexadecimal digits of the value stored at the key */
};

struct redlock__token {
    char value[REDLOCK__TOKEN_VALUE_LEN + 1];
    uint32_t counted;    /* the lease's counted set */
    uint32_t distrusted; /* nodes whose copy of the key may come from a snapshot */
    uint32_t cut;        /* nodes where a delayed extend may still lower the TTL to cut_ms */
    int64_t cut_ms;
    uint32_t runs[REDLOCK_MAX_NODES]; /* see redlock__token_run() */
};

/* Return the 32-bit digest that identifies a server's run in a token, or 0 if `run_id` is empty. */
uint32_t redlock__token_run(const char *run_id);

/* Write the text of a token for `node_count` nodes. `list` is the fingerprint of the node list. */
void redlock__token_format(const struct redlock__token *token, uint32_t node_count, uint32_t list,
                           char text[REDLOCK_TOKEN_LEN]);

/* Parse the text of a token. Returns 0, REDLOCK_ERR_TOKEN if the text is malformed, or
 * REDLOCK_ERR_NODE_LIST if it was made for another node list. `token` is written only on success.
 */
int redlock__token_parse(const char *text, uint32_t node_count, uint32_t list,
                         struct redlock__token *token);

#endif
