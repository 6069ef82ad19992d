/*
 * Adds TLS ports and certificates to the servers of servers.h. Tests still inspect the servers
 * through their plaintext ports. Functions fail the running test on errors.
 */
#ifndef TLS_SERVERS_H
#define TLS_SERVERS_H

/*
 * Create these certificates in a temporary directory that is removed at exit:
 *
 *   ca.crt        the trusted CA
 *   stranger.crt  an untrusted CA
 *   server        for localhost and 127.0.0.1
 *   untrusted     like server, but signed by the untrusted CA
 *   other         for other.example
 *   expired       like server, but expired
 *   own           like server, but self-signed
 *   client        a client certificate (intruder is one signed by the untrusted CA)
 *   locked        the client's key encrypted with a passphrase (no certificate)
 *
 * Each has NAME.crt and NAME.key.
 */
void tls_files_make(void);
/* Return the path of a generated file, such as "ca.crt". The string is valid until exit. */
const char *tls_file(const char *name);
/* Run shell commands in the directory of the generated files. */
void tls_files_run(const char *commands);

/* Start `n` servers, each with a TLS port and the certificate "server". */
void tls_servers_start(int n);
/* Start a primary (server 0) and a Sentinel that names its TLS port as the service "locks". */
void tls_servers_start_sentinel(void);
/* Set the certificate of server `i`, and its tls-auth-clients option: "no", "yes" or "optional". */
void tls_servers_use(int i, const char *certificate, const char *auth_clients);

const char *tls_uri(int i);         /* rediss://127.0.0.1:port */
const char *tls_uri_by_name(int i); /* valkeys://localhost:port */
const char *const *tls_uris(void);  /* tls_uri() of every server */

/* Convert a redis:// URI to rediss://. The result uses one of eight rotating static buffers. */
const char *tls_uri_of(const char *uri);

#endif
