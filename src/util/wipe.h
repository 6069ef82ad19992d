/* Erasure of secrets. macOS has no explicit_bzero, and glibc has no memset_s. */
#ifndef REDLOCK__WIPE_H
#define REDLOCK__WIPE_H

#include <stddef.h>

/* Set `size` bytes to zero. Unlike memset(), this is not optimized away before free(). */
static inline void redlock__wipe(void *memory, size_t size)
{
    volatile unsigned char *bytes = memory;

    for (size_t i = 0; i < size; i++)
        bytes[i] = 0;
}

#endif
