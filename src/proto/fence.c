/*
 * The names and limits of fencing tokens.
 */
#include "proto/fence.h"

#include <stdio.h>

#include "proto/topology.h"
#include "util/arith.h"

/* A counter may be far ahead, because a past clock error must not stop fencing for good. The limit
 * only keeps one bad node from using up the tokens of the others. */
#define MAX_LEAD_US (INT64_C(20) * 365 * 24 * 3600 * 1000000)

void redlock__slot_counter_key(uint32_t slot, char name[REDLOCK__COUNTER_KEY_LEN])
{
    char tag[REDLOCK__SLOT_TAG_LEN];

    redlock__slot_tag(slot, tag);
    (void)snprintf(name, REDLOCK__COUNTER_KEY_LEN, "libredlock:token:{%s}", tag);
}

void redlock__counter_key(const void *key, size_t key_len, char name[REDLOCK__COUNTER_KEY_LEN])
{
    redlock__slot_counter_key(redlock__key_slot(key, key_len), name);
}

struct redlock__fence_limits redlock__fence_limits(int64_t wall_us, int64_t max_skew_ms)
{
    if (max_skew_ms < 0)
        return (struct redlock__fence_limits){REDLOCK__FENCE_MAX, -1, -1};
    wall_us = redlock__max(wall_us, 0);
    return (struct redlock__fence_limits){redlock__min(wall_us + MAX_LEAD_US, REDLOCK__FENCE_MAX),
                                          wall_us, max_skew_ms * 1000};
}
