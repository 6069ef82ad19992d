/* How long a piece of a stream is delayed. */
#ifndef TESTKIT_PROXY_LATENCY_H
#define TESTKIT_PROXY_LATENCY_H

#include "common/rng.h"
#include "testkit/proxy/proxy.h"

/* 0 .. 60 s, and nothing else decides it. Without any delay nothing is drawn. */
int64_t delay_draw(struct rng *stream, struct delay delay);

#endif
