/*
 * TLS streams that convert between plaintext and ciphertext in memory. They never use a socket or
 * block. The caller always polls for input, and polls for space only while ciphertext is unsent.
 *
 * The server is always verified, either by its certificate chain and name or by a pinned
 * certificate. Verification cannot be disabled.
 *
 * Only one thread at a time may use a client's streams. A build without TLS uses tls_none.c.
 */
#ifndef REDLOCK__TLS_H
#define REDLOCK__TLS_H

#include <stdbool.h>
#include <stddef.h>

#include "config/tls_options.h"
#include "redlock_monitor.h"

struct redlock__tls;        /* context shared by a client's connections */
struct redlock__tls_stream; /* one connection */

enum redlock__tls_state {
    REDLOCK__TLS_HANDSHAKE,
    REDLOCK__TLS_OPEN,
    REDLOCK__TLS_ENDED, /* close_notify was sent or received */
    REDLOCK__TLS_FAILED /* see redlock__tls_error(); the output may contain an alert */
};

/* Initialize OpenSSL without its exit handler, create a TLS client context for the caller to free,
 * and load its certificate files. `settings` must outlive it. Return 0 or an error. A bad file
 * gives ERR_ARGUMENT and a message in `error`, which may be NULL. */
int redlock__tls_new(const struct redlock__tls_settings *settings, struct redlock__tls **tls,
                     redlock_error *error);
/* Free a TLS client context, which may be NULL. */
void redlock__tls_free(struct redlock__tls *tls);

/* Create an in-memory TLS stream and queue its ClientHello. The certificate is checked against the
 * server_name option, or else `host`. The caller closes the stream. Return NULL if out of memory or
 * the name is unusable. */
struct redlock__tls_stream *redlock__tls_open(struct redlock__tls *tls, const char *host);
/* Free a TLS stream, which may be NULL, without sending anything. */
void redlock__tls_close(struct redlock__tls_stream *stream);

/* Return whether the TLS stream is in its handshake, open, ended or failed. */
enum redlock__tls_state redlock__tls_state(const struct redlock__tls_stream *stream);
/* Return the error message of a failed stream. The stream owns the string. */
const char *redlock__tls_error(const struct redlock__tls_stream *stream);
/* Return a static explanation for a disconnect without a TLS alert, or NULL if TLS is not the
 * likely cause. */
const char *redlock__tls_explain_disconnect(const struct redlock__tls_stream *stream);

/* Add received ciphertext to the stream, and advance an unfinished handshake. The stream fails if
 * the peer does not speak TLS, the handshake fails or memory runs out. A failed stream ignores
 * input. */
void redlock__tls_feed(struct redlock__tls_stream *stream, const char *data, size_t len);
/* Decrypt up to `size` bytes and return their number, or 0 if none are ready or the stream is not
 * open. A TLS error fails the stream, and close_notify ends it. After adding ciphertext, call this
 * until it returns 0, then check the state. */
size_t redlock__tls_read(struct redlock__tls_stream *stream, char *to, size_t size);
/* Encrypt at most one TLS record into the stream's output buffer. Return the number of bytes
 * consumed, or 0 if the stream fails or is not open. Send all earlier output first, so that the
 * buffer stays bounded. */
size_t redlock__tls_write(struct redlock__tls_stream *stream, const char *data, size_t len);

/* Return the unsent ciphertext and set *len. The pointer is valid until the stream changes. */
const char *redlock__tls_output(struct redlock__tls_stream *stream, size_t *len);
/* Remove the first `len` bytes from the unsent ciphertext. */
void redlock__tls_sent(struct redlock__tls_stream *stream, size_t len);

/* Queue close_notify and end the stream, if it is open. */
void redlock__tls_shutdown(struct redlock__tls_stream *stream);

#endif
