/*
 * Forwards a plaintext loopback port to a server that requires TLS. The fault proxy needs plaintext
 * to recognize commands, and its clients could not match 127.0.0.1 to the server's certificate.
 *
 * Any local user can reach the port, so the tunnel never presents a client certificate.
 */
#ifndef TESTKIT_DB_TUNNEL_H
#define TESTKIT_DB_TUNNEL_H

#include <stddef.h>

struct tunnel;

/* Start a tunnel that verifies the server against `ca_file`, or the system trust store if that is
 * NULL. The strings are copied. Return it for tunnel_stop(), or NULL with errno set. */
struct tunnel *tunnel_start(const char *host, int port, const char *ca_file);
/* Close all connections and free the tunnel, which may be NULL. */
void tunnel_stop(struct tunnel *tunnel);

int tunnel_port(const struct tunnel *tunnel);
/* Copy the latest connection or TLS error to `text`. Leave it unchanged if there was none. */
void tunnel_get_error(struct tunnel *tunnel, char *text, size_t size);

#endif
