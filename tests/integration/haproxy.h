/*
 * Fixture for a real HAProxy in front of the servers of servers.h. It runs no health checks, so
 * only the test decides where it leads. Functions fail the running test on errors.
 */
#ifndef HAPROXY_H
#define HAPROXY_H

#include <stdbool.h>

/* Return true if HAProxy is installed. Otherwise report the test as skipped and return false. */
bool haproxy_require(void);

/* Start HAProxy, which passes new connections to the first `n` servers in turn. Return its
 * redis:// URI, which is valid until haproxy_stop(). */
const char *haproxy_start(int n);
/* Replace the first server by server `i`. Established connections stay where they are. */
void haproxy_switch_to(int i);
/* Kill HAProxy if it is running. */
void haproxy_stop(void);

#endif
