/* Sockets on 127.0.0.1. */
#ifndef TESTKIT_LOOPBACK_H
#define TESTKIT_LOOPBACK_H

#include <netinet/in.h>

struct sockaddr_in loopback_address(int port);

/* Bind a non-blocking TCP socket to `*port`, or to a free port if it is 0, and store the port.
 * Return the socket, or -1 with errno set. While the socket is open, the kernel does not assign the
 * port to other sockets, but a server with SO_REUSEADDR can still listen on it. */
int loopback_bind(int *port);
/* Do the same for a given port, but fail if another socket has reserved it. */
int loopback_bind_unused(int port);

#endif
