/*
 * Makes a chosen call of a library function fail, and counts live allocations. The linker redirects
 * the calls of libredlock and hiredis here.
 */
#ifndef TESTS_SWEEP_INJECT_H
#define TESTS_SWEEP_INJECT_H

#include <stdbool.h>
#include <stdint.h>

struct injection {
    /* "malloc" selects every allocating function, and "CRYPTO_malloc" those of OpenSSL. */
    const char *function;
    int errnum;
    bool persistent;     /* all later calls fail too */
    const char *mention; /* text that the resulting error message must contain */
};

/* Fail the function's call number `call`, counted from 1 across all threads. Also reset the
 * allocation count. */
void inject_start(const struct injection *injection, long call);

/* Stop injecting. Return true if the chosen call was reached. */
bool inject_stop(void);

/* Return true if a persistent failure has begun. */
bool inject_is_persisting(void);

/* Set whether the calls of all threads are exempt from failures. */
void inject_pause(bool pause);

/* Set whether this thread's calls are exempt from failures, so that it can use the fixtures. */
void inject_exempt_thread(bool exempt);

/* Redirect the allocations of OpenSSL. Return false if it has already allocated memory. */
bool inject_into_openssl(void);

/* Shut OpenSSL down, which frees its caches, and return the number of its blocks that remain. */
long inject_clean_up_openssl(void);

/* Advance the library's clock. */
void inject_skip_time(int64_t ms);

/* Return the number of allocations minus the number of frees since inject_start(). */
long inject_live_blocks(void);

#endif
