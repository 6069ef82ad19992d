/*
 * The least work that a Redlock client can do: send prepared commands over raw sockets, and return
 * when a majority has replied. It has no random values, node timeouts or cleanup, so it shows the
 * cost of the network and the servers. It is not a usable lock.
 */
#ifndef BENCH_BASELINE_H
#define BENCH_BASELINE_H

#include "bench/bench.h"

struct baseline;

/* Connect to the first `nodes` of `db`, and prepare the commands for `key_count` keys from number
 * `first_key` on. The caller frees the result. Return NULL after bench_fail(). */
struct baseline *baseline_new(struct bench *bench, const struct db *db, unsigned nodes,
                              unsigned first_key, unsigned key_count);

/* Wait for the outstanding replies and disconnect. Accepts NULL. */
void baseline_free(struct baseline *baseline);

/* Acquire or release all the keys in one round trip. Return false after bench_fail(). */
bool baseline_acquire(struct baseline *baseline);
bool baseline_release(struct baseline *baseline);

#endif
