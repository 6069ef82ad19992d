/*
 * The splitmix64 generator (Steele, Lea and Flood, "Fast splittable pseudorandom number
 * generators", 2014), for jitter and ordering. It is predictable, so never use it for lock values.
 */
#ifndef REDLOCK__RANDOM_H
#define REDLOCK__RANDOM_H

#include <stdint.h>

/* Return `z` with its bits scrambled, so that similar inputs give unrelated outputs. */
static inline uint64_t redlock__mix_bits(uint64_t z)
{
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
    return z ^ (z >> 31);
}

/* Advance `state` and return the next pseudorandom number, which is not cryptographically secure.
 * Any seed is valid. */
static inline uint64_t redlock__random(uint64_t *state)
{
    return redlock__mix_bits(*state += UINT64_C(0x9e3779b97f4a7c15));
}

#endif
