/*
 * The interface between a fuzz target and its driver, which is libFuzzer or replay.c.
 */
#ifndef TESTS_FUZZ_H
#define TESTS_FUZZ_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

/* Abort unless `condition` holds. Unlike assert(), this is never compiled out. */
#define FUZZ_CHECK(condition)                                                                      \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            (void)fprintf(stderr, "%s:%d: check failed: %s\n", __FILE__, __LINE__, #condition);    \
            abort();                                                                               \
        }                                                                                          \
    } while (0)

/* Each target defines this flag, and sets it when an input is valid enough to reach its last check.
 * This exposes a corpus that a change of format has made useless. */
extern bool fuzz_reached_goal;

/* Test one input and return 0, or abort on a finding. Each target defines this function. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#endif
