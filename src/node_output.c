/*
 * The output buffer of a connection.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "node_state.h"

#define FIRST_OUT ((size_t)4096)

/* Make room for `len` more bytes. Returns false if out of memory. */
static bool reserve_output(struct redlock__node *node, size_t len)
{
    size_t size = node->seen.out_size == 0 ? FIRST_OUT : node->seen.out_size;
    char *out;

    while (size - node->seen.out_tail < len)
        size *= 2;
    if (size == node->seen.out_size)
        return true;
    out = realloc(node->seen.out, size);
    if (out == NULL)
        return false;
    node->seen.out = out;
    node->seen.out_size = size;
    return true;
}

bool redlock__node_append(struct redlock__node *node, const struct redlock__tag *tag,
                          const struct redlock__bytes *bytes, int64_t deadline_ns, int64_t now_ns)
{
    struct redlock__pending *pending;

    if (bytes->len == 0 || !redlock__ring_reserve(&node->ring) || !reserve_output(node, bytes->len))
        return false;
    pending = redlock__ring_push(&node->ring, deadline_ns);
    pending->tag = *tag;
    pending->queued_ns = now_ns;
    pending->begin = node->end;
    memcpy(node->seen.out + node->seen.out_tail, bytes->data, bytes->len);
    node->seen.out_tail += bytes->len;
    node->end += bytes->len;
    return true;
}

void redlock__node_sent(struct redlock__node *node, size_t len)
{
    size_t rest = node->seen.out_tail - node->seen.out_head - len;

    assert(len <= node->seen.out_tail - node->seen.out_head);
    node->sent += len;
    node->seen.out_head += len;
    /* Compact only after more than half has been sent, so that copying takes linear time. */
    if (rest >= node->seen.out_head)
        return;
    memcpy(node->seen.out, node->seen.out + node->seen.out_head, rest);
    node->seen.out_head = 0;
    node->seen.out_tail = rest;
}
