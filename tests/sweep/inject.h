/*
 * Makes a chosen call of a library function fail, and counts live allocations. The linker redirects
 * the calls of libredlock and hiredis here.
 */
#ifndef TESTS_SWEEP_INJECT_H
#define TESTS_SWEEP_INJECT_H

#include <stdbool.h>

struct injection {
    const char *function; /* "malloc" selects every allocating function */
    int errnum;
    bool persistent;     /* all later calls fail too */
    const char *mention; /* text that the resulting error message must contain */
};

/* Fail the function's call number `call`, counted from 1 across all threads. Also reset the
 * allocation count. */
void inject_start(const struct injection *injection, long call);

/* Stop injecting. Return true if the chosen call was reached. */
bool inject_stop(void);

/* Return the number of allocations minus the number of frees since inject_start(). */
long inject_live_blocks(void);

#endif
