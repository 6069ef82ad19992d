/*
 * The invariants of leases, claims and keys. They hold between the steps of the engine, which
 * checks them if REDLOCK__CHECK_INVARIANTS is defined. Otherwise these functions do not exist.
 */
#ifndef REDLOCK__INVARIANTS_H
#define REDLOCK__INVARIANTS_H

#include "lock/claim.h"
#include "lock/key_table.h"
#include "lock/lease.h"

/* Abort unless the lease is consistent with itself, its claim, its key and its timer in `timers`.
 */
void redlock__lease_check(const struct redlock__lease *lease, const struct redlock__timers *timers);

/* Abort unless the claim is consistent with itself, its lease and its timer in `timers`. */
void redlock__claim_check(const struct redlock__claim *claim, const struct redlock__timers *timers);

/* Abort unless the key is consistent with its owner and the head of its queue. */
void redlock__key_check(const struct redlock__key *key);

#endif
