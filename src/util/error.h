/*
 * Filling the caller's redlock_error. Every function accepts a NULL error.
 */
#ifndef REDLOCK__ERROR_H
#define REDLOCK__ERROR_H

#include "redlock.h"

/* Overwrite the error with `code`, a formatted message and no node results. Return `code`. */
__attribute__((format(printf, 3, 4))) int redlock__fail(redlock_error *error, int code,
                                                        const char *format, ...);

/* Overwrite the error with `code` and its generic text ("" for REDLOCK_OK). Return `code`. */
int redlock__result(redlock_error *error, int code);

/* Append to the message. A message that does not fit ends with "...". */
__attribute__((format(printf, 2, 3))) void redlock__error_append(redlock_error *error,
                                                                 const char *format, ...);

/* Add one node's result to the error's array, if it has room. */
void redlock__error_add_node(redlock_error *error, const redlock_node_result *node);

/* Copy a public struct to a caller that may have been compiled with another version of it. Fields
 * that this library does not know are set to zero, and fields beyond `to_size` are omitted. */
void redlock__copy_out(void *to, size_t to_size, const void *from, size_t from_size);

#endif
