/* Creates a libredlock client from an array of URIs. */
#ifndef TESTKIT_URIS_H
#define TESTKIT_URIS_H

#include "redlock.h"

/* Call redlock_client_new() with `count` URIs, and return its result. `error` must not be NULL. */
int uris_new_client(const char *const *uris, size_t count, const redlock_options *options,
                    redlock_client **client, redlock_error *error);

#endif
