/* Random network delays. */
#ifndef TESTKIT_PROXY_LATENCY_H
#define TESTKIT_PROXY_LATENCY_H

#include "common/rng.h"
#include "testkit/proxy/proxy.h"

/* Return a delay from 0 to 60 s, in nanoseconds. A zero delay does not advance the generator. */
int64_t delay_sample(struct rng *rng, struct delay delay);

#endif
