/*
 * Random numbers that come again: from one seed, streams by name, so that what one part draws
 * doesn't depend on how much another part drew.
 */
#ifndef COMMON_RNG_H
#define COMMON_RNG_H

#include <stdint.h>

struct rng {
    uint64_t state;
};

struct rng rng_from_name(uint64_t seed, const char *name);
uint64_t rng_next(struct rng *stream);
uint64_t rng_below(struct rng *stream, uint64_t limit);               /* 0 .. limit - 1 */
int64_t rng_between(struct rng *stream, int64_t least, int64_t most); /* both can come */
double rng_unit(struct rng *stream);                                  /* 0 <= x < 1 */

#endif
