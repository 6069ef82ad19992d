#ifndef REDLOCK__FANOUT_H
#define REDLOCK__FANOUT_H

#include <stdbool.h>
#include <stdint.h>

#include "conn/conn_set.h"
#include "lock/claim.h"

/* Queue a request about `grant` on every node in `nodes`, then free `bytes`. Returns the nodes that
 * accepted the request. */
uint32_t redlock__fanout_send(struct redlock__conn_set *conns, struct redlock__claim *grant,
                              const struct redlock__tag *tag, struct redlock__bytes *bytes,
                              uint32_t nodes, int64_t deadline_ns, int64_t now_ns);

uint32_t redlock__fanout_set(struct redlock__conn_set *conns, struct redlock__claim *grant,
                             uint32_t round_no, uint32_t nodes, int64_t ttl_ms, int64_t now_ns);

/* Return the deadline for a request about `grant` whose round began at start_ns. The node timeout
 * follows the lock's current TTL. A manual extend that begins late, behind a renewal, gets only the
 * rest of its blocking bound. */
int64_t redlock__fanout_deadline(const struct redlock__conn_set *conns,
                                 const struct redlock__claim *grant, int64_t start_ns);

#endif
