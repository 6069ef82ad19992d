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
    size_t size = node->out_size == 0 ? FIRST_OUT : node->out_size;
    char *out;

    while (size - node->out_tail < len)
        size *= 2;
    if (size == node->out_size)
        return true;
    out = realloc(node->out, size);
    if (out == NULL)
        return false;
    node->out = out;
    node->out_size = size;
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
    memcpy(node->out + node->out_tail, bytes->data, bytes->len);
    node->out_tail += bytes->len;
    node->end += bytes->len;
    return true;
}

const char *redlock__node_output(const struct redlock__node *node, size_t *len)
{
    *len = node->out_tail - node->out_head;
    return *len > 0 ? node->out + node->out_head : "";
}

void redlock__node_sent(struct redlock__node *node, size_t len)
{
    size_t rest = node->out_tail - node->out_head - len;

    assert(len <= node->out_tail - node->out_head);
    node->sent += len;
    node->out_head += len;
    /* Compact only after more than half has been sent, so that copying takes linear time. */
    if (rest >= node->out_head)
        return;
    memcpy(node->out, node->out + node->out_head, rest);
    node->out_head = 0;
    node->out_tail = rest;
}
