/*
 * The permits of a semaphore: their keys, and sets of their numbers.
 *
 * A semaphore's name ends with REDLOCK_PERMIT_INFIX, and the key of a permit appends its number to
 * that. Waiting treats an ordinary lock like a semaphore whose only permit has the number 1.
 */
#ifndef REDLOCK__PERMITS_H
#define REDLOCK__PERMITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "redlock.h"

enum {
    REDLOCK__PERMIT_KEY_LEN = REDLOCK_MAX_KEY_LEN + sizeof "4294967295"
};

/* A set of numbers from 1 to REDLOCK_MAX_PERMITS. A zeroed set is empty. */
struct redlock__permits {
    uint64_t words[REDLOCK_MAX_PERMITS / 64];
};

static inline bool redlock__permits_has(const struct redlock__permits *permits, uint32_t number)
{
    return (permits->words[(number - 1) / 64] >> (number - 1) % 64 & 1) != 0;
}

static inline void redlock__permits_add(struct redlock__permits *permits, uint32_t number)
{
    permits->words[(number - 1) / 64] |= UINT64_C(1) << (number - 1) % 64;
}

static inline void redlock__permits_remove(struct redlock__permits *permits, uint32_t number)
{
    permits->words[(number - 1) / 64] &= ~(UINT64_C(1) << (number - 1) % 64);
}

/* Add the members of `other` to the set. */
void redlock__permits_add_all(struct redlock__permits *permits,
                              const struct redlock__permits *other);

/* Remove and return the lowest member, or return 0 if the set is empty. */
uint32_t redlock__permits_take(struct redlock__permits *permits);

/* Return true if the set has no member. */
bool redlock__permits_is_empty(const struct redlock__permits *permits);

/* Write the key of a semaphore's permit to `key`, and return its length. */
size_t redlock__permit_key(char key[REDLOCK__PERMIT_KEY_LEN], const char *name, size_t name_len,
                           uint32_t number);

/* If `key` is that of a permit, return its number and store the length of the semaphore's name in
 * *name_len. Otherwise return 0. */
uint32_t redlock__permit_number(const char *key, size_t key_len, size_t *name_len);

#endif
