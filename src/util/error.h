/*
 * Filling the caller's redlock_error. Every function accepts a NULL error. The struct may be
 * uninitialized, so redlock__fail() or redlock__result() must come before any other use.
 */
#ifndef REDLOCK__ERROR_H
#define REDLOCK__ERROR_H

#include "redlock_monitor.h"

/* Overwrite `error`, unless it is NULL, with `code` as both code and cause, a formatted message
 * (truncated to fit) and no node results. Return `code`. */
__attribute__((format(printf, 3, 4))) int redlock__fail(redlock_error *error, int code,
                                                        const char *format, ...);

/* Overwrite `error`, unless it is NULL, with `code`, its generic text ("" for REDLOCK_OK) and no
 * node results. Return `code`. */
int redlock__result(redlock_error *error, int code);

/* Append formatted text to the message of `error`, unless `error` is NULL. A message that does not
 * fit ends with "...". */
__attribute__((format(printf, 2, 3))) void redlock__error_append(redlock_error *error,
                                                                 const char *format, ...);

/* Append a copy of one node's result to `error`, unless it is NULL. */
void redlock__error_add_node(redlock_error *error, const redlock_node_result *node);

/* Copy a public struct to a caller that may have been compiled with another version of it. Fields
 * that this library does not know are set to zero, and fields beyond `to_size` are omitted. */
void redlock__copy_out(void *to, size_t to_size, const void *from, size_t from_size);

#endif
