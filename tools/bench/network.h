/*
 * Proxies between the workloads and the servers.
 */
#ifndef BENCH_NETWORK_H
#define BENCH_NETWORK_H

#include <sys/types.h>

#include "bench/bench.h"
#include "testkit/proxy/proxy.h"

/* A proxy that delays all traffic. It has a process of its own, so that its CPU time and its two
 * descriptors per connection are not charged to the clients. */
struct network {
    pid_t pid;
    struct db *db; /* the servers as they are reached through the proxy */
};

/* Put `proxy` in front of `servers`, and store one link and its port per node. `proxy` may be the
 * NULL of a failed proxy_start(). Return false after bench_fail(). */
bool network_link(struct bench *bench, const struct db *servers, struct proxy *proxy,
                  struct link **links, int *ports);

/* Return `servers` as they are reached through local `ports`, for db_free(), or NULL after
 * bench_fail(). */
struct db *network_open(struct bench *bench, const struct db *servers, const int *ports);

/* Add `rtt_ms` to each round trip to `servers`. No other thread may be running. The result has no
 * `db` after bench_fail(). network_stop() must follow in either case. */
struct network network_start(struct bench *bench, const struct db *servers, int64_t rtt_ms);

/* End the proxy and free `db`. */
void network_stop(const struct network *network);

#endif
