/* Reproducible random numbers. One seed yields an independent generator for each name. */
#ifndef COMMON_RNG_H
#define COMMON_RNG_H

#include <stdint.h>

struct rng {
    uint64_t state;
};

struct rng rng_from_name(uint64_t seed, const char *name);
uint64_t rng_next(struct rng *rng);
uint64_t rng_below(struct rng *rng, uint64_t limit);            /* 0 .. limit - 1 */
int64_t rng_between(struct rng *rng, int64_t min, int64_t max); /* inclusive */
double rng_unit(struct rng *rng);                               /* 0 <= x < 1 */

#endif
