/* SplitMix64 (Steele, Lea and Flood, 2014), seeded with the FNV-1a hash of the name. */
#include "common/rng.h"

static uint64_t mix_bits(uint64_t z)
{
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
    return z ^ (z >> 31);
}

struct rng rng_from_name(uint64_t seed, const char *name)
{
    uint64_t hash = UINT64_C(14695981039346656037);

    for (; *name != '\0'; name++)
        hash = (hash ^ (unsigned char)*name) * UINT64_C(1099511628211);
    return (struct rng){.state = mix_bits(seed) ^ hash};
}

uint64_t rng_next(struct rng *rng)
{
    rng->state += UINT64_C(0x9e3779b97f4a7c15);
    return mix_bits(rng->state);
}

uint64_t rng_below(struct rng *rng, uint64_t limit)
{
    /* Lower values would cause modulo bias. */
    uint64_t threshold = (UINT64_MAX - limit + 1) % limit;
    uint64_t value;

    do
        value = rng_next(rng);
    while (value < threshold);
    return value % limit;
}

int64_t rng_between(struct rng *rng, int64_t min, int64_t max)
{
    return min + (int64_t)rng_below(rng, (uint64_t)(max - min) + 1);
}

double rng_unit(struct rng *rng)
{
    return (double)(rng_next(rng) >> 11) * 0x1p-53;
}
