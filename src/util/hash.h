/*
 * The 64-bit FNV-1a hash (Fowler, Noll and Vo). It is not cryptographic.
 */
#ifndef REDLOCK__HASH_H
#define REDLOCK__HASH_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define REDLOCK__HASH_INIT UINT64_C(14695981039346656037)

/* Add `len` bytes to `hash`, which starts as REDLOCK__HASH_INIT, and return the result. */
static inline uint64_t redlock__hash_add(uint64_t hash, const void *data, size_t len)
{
    const unsigned char *bytes = data;

    for (size_t i = 0; i < len; i++)
        hash = (hash ^ bytes[i]) * UINT64_C(1099511628211);
    return hash;
}

/* Return the 64-bit FNV-1a hash of a NUL-terminated string. */
static inline uint64_t redlock__hash_text(const char *text)
{
    return redlock__hash_add(REDLOCK__HASH_INIT, text, strlen(text));
}

/* Reduce a hash to 32 bits. */
static inline uint32_t redlock__hash_fold(uint64_t hash)
{
    return (uint32_t)(hash ^ hash >> 32);
}

#endif
