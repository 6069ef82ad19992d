/*
 * The names and limits of fencing tokens. See "Fencing" in docs/protocol.md.
 *
 * The locks of one hash slot share a counter on each node. It has no expiry, and a grant never
 * leaves it below the server's Unix time in microseconds.
 */
#ifndef REDLOCK__FENCE_H
#define REDLOCK__FENCE_H

#include <stddef.h>
#include <stdint.h>

/* The largest token. Lua numbers represent it exactly. The Unix time in microseconds reaches it in
 * the year 2112. */
#define REDLOCK__FENCE_MAX (INT64_C(1) << 52)

enum {
    REDLOCK__COUNTER_KEY_LEN = sizeof "libredlock:token:{000000}"
};

/* What a client accepts from the nodes in one attempt. */
struct redlock__fence_limits {
    int64_t max_token;
    int64_t wall_us;     /* the client's Unix time, or -1 if the clocks are not compared */
    int64_t max_skew_us; /* by how much a node's time may differ from it, or -1 */
};

/* Write the name of the counter of a hash slot. The name hashes to that slot. */
void redlock__slot_counter_key(uint32_t slot, char name[REDLOCK__COUNTER_KEY_LEN]);

/* Write the name of the counter for a lock's full key. */
void redlock__counter_key(const void *key, size_t key_len, char name[REDLOCK__COUNTER_KEY_LEN]);

/* Return the limits for an attempt that begins at the Unix time wall_us. A negative max_skew_ms
 * means that the client does not know the time. */
struct redlock__fence_limits redlock__fence_limits(int64_t wall_us, int64_t max_skew_ms);

#endif
