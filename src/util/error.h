/*
 * Filling the caller's redlock_error. Every function accepts a NULL error. The struct may be
 * uninitialized, so redlock__fail() or redlock__result() must come before any other use.
 */
#ifndef REDLOCK__ERROR_H
#define REDLOCK__ERROR_H

#include "redlock_monitor.h"

/* Overwrite `error`, unless it is NULL, with `code` as both code and cause, and a formatted
 * message that is truncated to fit. Return `code`. */
__attribute__((format(printf, 3, 4))) int redlock__fail(redlock_error *error, int code,
                                                        const char *format, ...);

/* Overwrite `error`, unless it is NULL, with `code` and its generic text ("" for REDLOCK_OK).
 * Return `code`. */
int redlock__result(redlock_error *error, int code);

/* Append formatted text to the message of `error`, unless `error` is NULL. A message that does not
 * fit ends with "...". */
__attribute__((format(printf, 2, 3))) void redlock__error_append(redlock_error *error,
                                                                 const char *format, ...);

#endif
