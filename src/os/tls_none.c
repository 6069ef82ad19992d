/*
 * Replaces tls.c in a build without TLS. Such a build rejects rediss:// URIs, so no stream is ever
 * created.
 */
#include <stdio.h>

#include "os/tls.h"

/* Return ERR_UNSUPPORTED, because this build has no TLS. Explain that in `text` unless it is
 * NULL. */
int redlock__tls_new(const struct redlock__tls_settings *settings, struct redlock__tls **tls,
                     char *text, size_t text_size)
{
    (void)settings;
    (void)tls;
    if (text != NULL)
        (void)snprintf(text, text_size, "libredlock was built without TLS support");
    return REDLOCK_ERR_UNSUPPORTED;
}

/* Do nothing: a build without TLS has no context to free. */
void redlock__tls_free(struct redlock__tls *tls)
{
    (void)tls;
}

/* Return NULL: a build without TLS cannot create a stream. */
struct redlock__tls_stream *redlock__tls_open(struct redlock__tls *tls, const char *host)
{
    (void)tls;
    (void)host;
    return NULL;
}

/* Do nothing: a build without TLS has no stream to free. */
void redlock__tls_close(struct redlock__tls_stream *stream)
{
    (void)stream;
}

/* Return REDLOCK__TLS_FAILED, because this build has no TLS. */
enum redlock__tls_state redlock__tls_state(const struct redlock__tls_stream *stream)
{
    (void)stream;
    return REDLOCK__TLS_FAILED;
}

/* Return a static message stating that this build has no TLS. */
const char *redlock__tls_error(const struct redlock__tls_stream *stream)
{
    (void)stream;
    return "not in this build";
}

/* Return NULL: TLS cannot cause a disconnect in a build without it. */
const char *redlock__tls_explain_disconnect(const struct redlock__tls_stream *stream)
{
    (void)stream;
    return NULL;
}

/* Ignore the data, because this build has no TLS. */
void redlock__tls_feed(struct redlock__tls_stream *stream, const char *data, size_t len)
{
    (void)stream;
    (void)data;
    (void)len;
}

/* Return 0: a build without TLS decrypts nothing. */
size_t redlock__tls_read(struct redlock__tls_stream *stream, char *to, size_t size)
{
    (void)stream;
    (void)to;
    (void)size;
    return 0;
}

/* Return 0: a build without TLS encrypts nothing. */
size_t redlock__tls_write(struct redlock__tls_stream *stream, const char *data, size_t len)
{
    (void)stream;
    (void)data;
    (void)len;
    return 0;
}

/* Return "" and set *len to 0: a build without TLS has no ciphertext. */
const char *redlock__tls_output(struct redlock__tls_stream *stream, size_t *len)
{
    (void)stream;
    *len = 0;
    return "";
}

/* Do nothing: a build without TLS has no ciphertext to remove. */
void redlock__tls_sent(struct redlock__tls_stream *stream, size_t len)
{
    (void)stream;
    (void)len;
}

/* Do nothing: a build without TLS has no stream to end. */
void redlock__tls_shutdown(struct redlock__tls_stream *stream)
{
    (void)stream;
}
