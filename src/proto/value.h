/*
 * The value stored at a lock's key: "RANDOM:redlock", or "RANDOM:redlock:LABEL".
 *
 * RANDOM is 128 bits in lower-case hexadecimal. The tag distinguishes a lock from other data, such
 * as a cached MD5 digest. scripts/scan.lua matches the same format.
 *
 * The last 32 bits of RANDOM are drawn once for each client, so that it can recognize a key of its
 * own that a failover or a snapshot has brought back. They never decide who owns a lock.
 */
#ifndef REDLOCK__VALUE_H
#define REDLOCK__VALUE_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock_monitor.h"

enum {
    REDLOCK__VALUE_BYTES = 16, /* of randomness */
    REDLOCK__VALUE_DIGITS = 2 * REDLOCK__VALUE_BYTES
};

struct redlock__value {
    char text[REDLOCK_OWNER_LEN];
};

/* Build a value from random bytes and a valid label, which may be NULL or empty. */
struct redlock__value redlock__value_format(const uint8_t random[REDLOCK__VALUE_BYTES],
                                            const char *label);

/* Replace the last of the random bytes with a client's ID. */
void redlock__value_set_client(uint8_t random[REDLOCK__VALUE_BYTES], uint32_t client_id);

/* Return the client's ID in `value`, or 0 if that is released or is any other text. */
uint32_t redlock__value_client(const char *value);

/* Return the value that replaces `value` when a released lock stays for its minimum hold. The
 * second half of RANDOM is zero, and the label is kept. */
struct redlock__value redlock__value_released(const char *value);

/* Return true if `value`, which may be any text or NULL, is from redlock__value_released(). */
bool redlock__value_is_released(const char *value);

/* Return true if `text` has at most max_len characters, all printable ASCII. Values must be
 * printable, because replies are compared with them in printable form. */
bool redlock__is_printable(const char *text, size_t max_len);

#endif
