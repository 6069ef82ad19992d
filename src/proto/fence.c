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
    /* The tag is the smallest six-digit octal number that hashes to the slot. A CRC is linear
     * in the bits of such digits, so each bit of the slot flips fixed bits in the tag of slot 0. */
    static const unsigned flips[] = {0240607, 0061230, 0041324, 0042553, 0200233, 0201162, 0221743,
                                     0041320, 0001104, 0041657, 0240717, 0061010, 0041764, 0240571};
    unsigned tag = 0242353;

    for (size_t bit = 0; bit < sizeof flips / sizeof flips[0]; bit++)
        if ((slot >> bit & 1) != 0)
            tag ^= flips[bit];
    (void)snprintf(name, REDLOCK__COUNTER_KEY_LEN, "libredlock:token:{%06o}", tag & 0777777);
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
