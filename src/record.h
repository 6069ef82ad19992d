/*
 * Records each node's vote in the latest round of a lease, for diagnostics.
 */
#ifndef REDLOCK__RECORD_H
#define REDLOCK__RECORD_H

#include <stdint.h>

#include "redlock.h"

struct redlock__lease;

/* Clear the per-round state of every node. */
void redlock__lease_begin_record(struct redlock__lease *lease);

/* Record the vote of `nodes` with a copy of `text`. If out of memory, only the text is lost. */
void redlock__lease_record(struct redlock__lease *lease, uint32_t nodes, redlock_vote vote,
                           const char *text, int64_t now_ns);

/* Return the reason for a node's vote, or "". The string is valid until the lease changes. */
const char *redlock__lease_text(const struct redlock__lease *lease, uint32_t node);

#endif
