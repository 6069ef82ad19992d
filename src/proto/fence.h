/*
 * Parses fencing state and chooses fencing tokens. See "Fencing" in docs/safety.md.
 *
 * A node stores two kinds of sorted set, each with one member:
 *
 *   libredlock:fence:{KEY}  The score is the counter of one lock key. It expires.
 *   libredlock:epoch        The score is the high-water mark of all counters. The member is the
 *                           epoch record (struct redlock__epoch): the number above which the node
 *                           issues tokens, and the run ID of the server process that stored it.
 *
 * A node without an epoch record for its current run ID may have lost its fencing state.
 */
#ifndef REDLOCK__FENCE_H
#define REDLOCK__FENCE_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock.h"

#define REDLOCK__HIGH_WATER_KEY "libredlock:epoch"
#define REDLOCK__COUNTER_MEMBER "n"

/* The remedy when an ACL rule denies TIME. Fencing tokens start from the server time. */
#define REDLOCK__FENCE_TIME_PERMISSION "+time for fencing, then run redlock init again"

/* The largest token. Lua numbers and scores represent it exactly. The Unix time in microseconds
 * reaches it in the year 2112. */
#define REDLOCK__FENCE_MAX (INT64_C(1) << 52)

enum {
    REDLOCK__EPOCH_LEN = 80 /* size of a formatted epoch record, including the NUL */
};

struct redlock__epoch {
    int64_t number;                  /* the node issues only fencing tokens above this number */
    char run_id[REDLOCK_RUN_ID_LEN]; /* the server process that stored the record */
};

/* Write a node's fencing epoch (the number above which it issues tokens) to `text` in its stored
 * form, "run=ID base=N". */
void redlock__epoch_format(const struct redlock__epoch *epoch, char text[REDLOCK__EPOCH_LEN]);

/* Parse "run=ID base=N", where N is the number above which a node issues fencing tokens. Return
 * false, leaving `epoch` unchanged, if the text is not in canonical form or the number is out of
 * range. */
bool redlock__epoch_parse(const char *text, struct redlock__epoch *epoch);

/* Parse a sorted-set score, which some servers write as "1.7e+12". Return false unless it is an
 * integer from 0 to REDLOCK__FENCE_MAX. */
bool redlock__fence_parse(const char *text, int64_t *number);

/* Return the fencing token: the highest proposal of the nodes in the mask `granted`, or 0 if the
 * mask is empty. Set `committed` to the nodes that proposed this token and so need no second
 * request to store it. `proposals` is indexed by node. */
int64_t redlock__fence_choose(const int64_t *proposals, uint32_t granted, uint32_t *committed);

#endif
