/*
 * What a lease rests on: which primaries keep it, until when, and what takes them away. The
 * part of lease.c that every kind of news may touch; nobody else includes this.
 */
#ifndef REDLOCK__HOLD_H
#define REDLOCK__HOLD_H

#include "lease.h"

/* The running operation is over. */
void redlock__hold_finish(struct redlock__lease *lease, int result);
/* End the lease and post the LOST event. `reason` is REDLOCK_EXPIRED if the deadline has passed,
 * and REDLOCK_LOST if the nodes lost the key earlier. Every later call reports the same reason. */
void redlock__hold_lose(struct redlock__lease *lease, int reason);

/* Return the reason to report when too few nodes have the key. Before the deadline this is
 * REDLOCK_LOST. An adopted lock has no deadline yet, so it counts as expired unless a node reported
 * another owner. */
int redlock__hold_missing_reason(const struct redlock__lease *lease, bool other_owner);
/* Held, or adopted: there is a counted set. */
bool redlock__hold_exists(const struct redlock__lease *lease);

/* The primaries in `nodes` keep the key for ttl_ms from the start of the present round. */
void redlock__hold_keep(struct redlock__lease *lease, uint32_t nodes, int64_t ttl_ms);
/* The deadline that follows from the counted set, or the cap. */
void redlock__hold_set_deadline(struct redlock__lease *lease);
/* No primary is relied on for longer than that. */
void redlock__hold_lower(struct redlock__lease *lease, int64_t deadline_ns);
/* Primaries leave the counted set for good. */
void redlock__hold_uncount(struct redlock__lease *lease, uint32_t nodes, int64_t now_ns);

#endif
