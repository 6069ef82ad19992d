/* How long a piece of a stream is delayed. */
#ifndef TESTKIT_PROXY_LATENCY_H
#define TESTKIT_PROXY_LATENCY_H

#include "testkit/proxy/proxy.h"
#include "common/rng.h"

/* 0 .. 60 s, and nothing else decides it. Without any delay nothing is drawn. */
int64_t delay_draw(struct stream *stream, struct delay delay);

#endif
