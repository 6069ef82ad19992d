/*
 * Parses fencing state and chooses fencing tokens. See "Fencing" in docs/safety.md.
 *
 * A node stores two kinds of sorted set, each with one member:
 *
 *   libredlock:fence:{KEY}  The score is the counter of one lock key. It expires.
 *   libredlock:floor        The score is the high-water mark of all counters. The member is the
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

#define REDLOCK__FLOOR_KEY "libredlock:floor"
#define REDLOCK__COUNTER_MEMBER "n"

/* The remedy when an ACL rule denies TIME. Fencing tokens start from the server time. */
#define REDLOCK__FENCE_TIME_PERMISSION "+time for fencing, then run redlock init again"

/* The largest token. Lua numbers and scores represent it exactly. The Unix time in microseconds
 * reaches it in the year 2112. */
#define REDLOCK__FENCE_MAX (INT64_C(1) << 52)

enum {
    REDLOCK__EPOCH_LEN = 80 /* bytes of its text, final NUL included */
};

struct redlock__epoch {
    int64_t number;
    char run_id[REDLOCK_RUN_ID_LEN];
};

void redlock__epoch_format(const struct redlock__epoch *base, char text[REDLOCK__EPOCH_LEN]);
bool redlock__epoch_parse(const char *text, struct redlock__epoch *base);

/* A score as servers write it: digits or, some of them, "1.7e+12". False: it isn't a whole number
 * from 0 to REDLOCK__FENCE_MAX. */
bool redlock__fence_parse(const char *text, int64_t *number);

/*
 * The token a set of grants would have, and which of them are settled at it already. numbers has
 * an entry for each primary; of those in `granted` none is below 1.
 */
int64_t redlock__fence_choose(const int64_t *numbers, uint32_t granted, uint32_t *settled);

#endif
