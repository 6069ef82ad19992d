/*
 * Parses fencing state and chooses fencing tokens. See "Fencing" in docs/protocol.md.
 *
 * A node stores two kinds of sorted set, each with one member:
 *
 *   libredlock:fence:{KEY}  The score is the counter of one lock key. It expires.
 *   libredlock:epoch        The score is the high-water mark of all counters. The member is the
 *                           epoch record (struct redlock__epoch).
 *
 * A node whose epoch record does not name its marker may have lost its fencing state.
 */
#ifndef REDLOCK__FENCE_H
#define REDLOCK__FENCE_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock_monitor.h"

#define REDLOCK__HIGH_WATER_KEY "libredlock:epoch"

/* The largest token. Lua numbers and scores represent it exactly. The Unix time in microseconds
 * reaches it in the year 2112. */
#define REDLOCK__FENCE_MAX (INT64_C(1) << 52)

enum {
    REDLOCK__EPOCH_LEN = 96 /* size of a formatted epoch record, including the NUL */
};

/* The first three fields only keep clients with other nodes or another quorum away from the
 * state. */
struct redlock__epoch {
    uint64_t group; /* the same on all nodes that were initialized together */
    uint32_t node_count, quorum;
    uint64_t marker_id; /* the marker under which the state was stored */
    int64_t number;     /* the node issues only fencing tokens above this number */
};

/* Write the stored form of `epoch` to `text`. */
void redlock__epoch_format(const struct redlock__epoch *epoch, char text[REDLOCK__EPOCH_LEN]);

/* Parse an epoch record. Return false, leaving `epoch` unchanged, if the text is not canonical or
 * the number is out of range. */
bool redlock__epoch_parse(const char *text, struct redlock__epoch *epoch);

/* Parse a sorted-set score, which some servers write as "1.7e+12". Return false unless it is an
 * integer from 0 to REDLOCK__FENCE_MAX. */
bool redlock__fence_parse(const char *text, int64_t *number);

/* Return the fencing token: the highest proposal of the nodes in the mask `granted`, or 0 if the
 * mask is empty. Set `committed` to the nodes that proposed this token and so need no second
 * request to store it. `proposals` is indexed by node. */
int64_t redlock__fence_choose(const int64_t *proposals, uint32_t granted, uint32_t *committed);

#endif
