/*
 * TLS streams on OpenSSL memory BIOs. The input BIO never reports end of file and the output BIO
 * grows as needed, so OpenSSL only ever waits for more ciphertext.
 *
 * OpenSSL's error queue is per thread, and the application may use OpenSSL on the same thread.
 * The queue is therefore cleared before and after each call.
 *
 * In TLS 1.3 the client finishes its handshake before the server checks the client certificate.
 * The server's alert can then be lost to a TCP reset. The stream records the certificate request,
 * so that it can still explain the failure.
 *
 * Each new stream checks whether the certificate files have changed, and replaces the context if
 * they all load. Existing streams keep a reference to the previous one.
 *
 * Renegotiation, compression and session resumption are disabled. Connections are long-lived, and
 * a resumed session would skip certificate verification.
 */
#include "os/tls.h"

#include <errno.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "config/uri.h"
#include "util/error.h"
#include "util/hash.h"

#if defined(__APPLE__)
#define st_ctim st_ctimespec
#endif

enum {
    MAX_RECORD_SIZE = 16384, /* maximum plaintext bytes per record */
    RECORD_ALERT = 0x15,
    RECORD_HANDSHAKE = 0x16,
    REASON_LEN = 256
};

struct redlock__tls {
    SSL_CTX *context;
    const struct redlock__tls_settings *settings;
    uint64_t version; /* of the files in `context` */
};

struct redlock__tls_stream {
    SSL *ssl;
    BIO *in, *out; /* owned by ssl */
    size_t sent;   /* bytes of `out` already sent */
    enum redlock__tls_state state;
    bool received_ciphertext;
    bool received_plaintext;
    bool certificate_missing; /* the server requested one and the client had no suitable one */
    bool stale;               /* opened while the changed files did not load */
    bool has_certificate;     /* a client certificate is configured */
    char name[REDLOCK__MAX_HOST_LEN + 1]; /* expected in the server's certificate */
    char text[REDLOCK_TEXT_LEN];
};

/* ---- error messages ----------------------------------------------------- */

/* Clear OpenSSL's error queue and errno. */
static void clear_errors(void)
{
    ERR_clear_error();
    errno = 0;
}

/* Return true if an allocation has failed since clear_errors(). OpenSSL often queues only a
 * consequence, such as a decoding error. */
static bool ran_out_of_memory(void)
{
    return errno == ENOMEM ||
           ERR_GET_REASON(ERR_peek_error()) == ERR_GET_REASON(ERR_R_MALLOC_FAILURE);
}

/* Describe the oldest error in OpenSSL's queue. */
static void describe_openssl_error(char reason[REASON_LEN])
{
    unsigned long code = ERR_peek_error();
    const char *known = code == 0 ? "unknown" : ERR_reason_error_string(code);
    char whole[REASON_LEN];

    if (known == NULL) { /* A system error: its message is the last field. */
        ERR_error_string_n(code, whole, sizeof whole);
        known = strrchr(whole, ':') != NULL ? strrchr(whole, ':') + 1 : whole;
    }
    (void)snprintf(reason, REASON_LEN, "%s", known);
}

/* Set the stream's error text from an X509 verification code, with a remedy if one is known. */
static void describe_verify_error(struct redlock__tls_stream *stream, long result)
{
    const char *advice = "";

    switch (result) {
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        (void)snprintf(stream->text, sizeof stream->text,
                       "certificate verify failed: %s mismatch for %.100s; set server_name (--sni) "
                       "to the name in the certificate",
                       result == X509_V_ERR_HOSTNAME_MISMATCH ? "hostname" : "IP address",
                       stream->name);
        return;
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
        advice = "; put the server's certificate or its CA chain in ca_file (--cacert)";
        break;
    default:
        break;
    }
    (void)snprintf(stream->text, sizeof stream->text, "certificate verify failed: %s%s",
                   X509_verify_cert_error_string(result), advice);
}

/* Return true if a TLS alert means that the peer rejected a certificate. */
static bool is_certificate_alert(int alert)
{
    return (alert >= SSL_AD_BAD_CERTIFICATE && alert <= SSL_AD_CERTIFICATE_UNKNOWN) ||
           alert == SSL_AD_UNKNOWN_CA || alert == SSL_AD_ACCESS_DENIED;
}

/* Set the stream's error text from the server's fatal TLS alert. */
static void describe_alert(struct redlock__tls_stream *stream, int alert)
{
    const char *description = SSL_alert_desc_string_long(alert);

    if (alert == SSL_AD_CERTIFICATE_REQUIRED ||
        (stream->certificate_missing && !stream->received_plaintext))
        (void)snprintf(stream->text, sizeof stream->text,
                       "the server requires %s client certificate; set cert_file and key_file "
                       "(--cert, --key-file)",
                       stream->has_certificate ? "a different" : "a");
    else if (stream->has_certificate && is_certificate_alert(alert))
        (void)snprintf(stream->text, sizeof stream->text,
                       "the server rejected the client certificate: %s", description);
    else
        (void)snprintf(stream->text, sizeof stream->text, "the server sent an alert: %s",
                       description);
}

/* Mark the stream as failed, and set its error text from OpenSSL's error queue. */
static void fail_stream(struct redlock__tls_stream *stream)
{
    unsigned long code = ERR_peek_error();
    int reason = ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_GET_REASON(code) : 0;
    long result = SSL_get_verify_result(stream->ssl);
    char text[REASON_LEN];

    if (ran_out_of_memory()) {
        (void)snprintf(stream->text, sizeof stream->text, "out of memory");
    } else if (reason == SSL_R_CERTIFICATE_VERIFY_FAILED && result != X509_V_OK) {
        describe_verify_error(stream, result);
    } else if (reason > SSL_AD_REASON_OFFSET && reason <= SSL_AD_REASON_OFFSET + UCHAR_MAX) {
        describe_alert(stream, reason - SSL_AD_REASON_OFFSET);
    } else {
        describe_openssl_error(text);
        (void)snprintf(stream->text, sizeof stream->text, "%.*s", (int)sizeof stream->text - 1,
                       text);
    }
    if (stream->stale)
        (void)snprintf(stream->text + strlen(stream->text),
                       sizeof stream->text - strlen(stream->text),
                       "; the changed TLS files are unreadable, incomplete or mismatched");
    stream->state = REDLOCK__TLS_FAILED;
}

/* Handle the result `rc` of an OpenSSL call: end the stream after close_notify, or fail it with a
 * message after a fatal error. Clear OpenSSL's error queue. */
static void handle_result(struct redlock__tls_stream *stream, int rc)
{
    int error = SSL_get_error(stream->ssl, rc);

    if (error == SSL_ERROR_ZERO_RETURN)
        stream->state = REDLOCK__TLS_ENDED;
    else if (error != SSL_ERROR_NONE && error != SSL_ERROR_WANT_READ &&
             error != SSL_ERROR_WANT_WRITE)
        fail_stream(stream);
    clear_errors();
}

/* ---- client context ----------------------------------------------------- */

/* Explain why the file of `option` is unusable, and return ERR_ARGUMENT. The reason is OpenSSL's
 * queued error, preceded by `why` unless it is a system error. */
static int refuse_file(redlock_error *error, const char *option, const char *file, const char *why)
{
    char reason[REASON_LEN];

    describe_openssl_error(reason);
    if (ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_SYS)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "%s %s: %s", option, file, reason);
    return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "%s %s: %s (%s)", option, file, why, reason);
}

/* Load trusted certificates from `file`, or from the system store if it is NULL. */
static int load_ca_certificates(struct redlock__tls *tls, const char *file, redlock_error *error)
{
    if (file == NULL) {
        /* Load both the system's CA bundle file and its CA directory. The directory alone would be
         * faster, but the bundle can mark a CA as rejected that the directory would trust. */
        if (SSL_CTX_set_default_verify_paths(tls->context) == 1)
            return 0;
        return redlock__fail(error, REDLOCK_ERR_SYSTEM, "cannot load the system trust store");
    }
    if (SSL_CTX_load_verify_locations(tls->context, file, NULL) == 1)
        return 0;
    return refuse_file(error, "ca_file", file, "no PEM certificate found");
}

/* Record that a key needs a passphrase, and fail. OpenSSL's default callback would prompt on the
 * terminal. */
static int refuse_passphrase(char *buffer, int size, int writing, void *context)
{
    bool *wanted = context;

    (void)buffer;
    (void)size;
    (void)writing;
    *wanted = true;
    return -1;
}

/* Load the client's private key and check that it matches the certificate. */
static int load_key(SSL_CTX *context, const struct redlock__tls_settings *settings,
                    redlock_error *error)
{
    const char *file = settings->key_file, *why = "no PEM private key found";
    bool passphrase = false, loaded;

    SSL_CTX_set_default_passwd_cb(context, refuse_passphrase);
    SSL_CTX_set_default_passwd_cb_userdata(context, &passphrase);
    loaded = SSL_CTX_use_PrivateKey_file(context, file, SSL_FILETYPE_PEM) == 1;
    SSL_CTX_set_default_passwd_cb_userdata(context, NULL);
    if (loaded && SSL_CTX_check_private_key(context) == 1)
        return 0;
    if (passphrase)
        why = "encrypted private keys are not supported";
    else if (loaded || ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_X509)
        why = "the key does not match the client certificate";
    return refuse_file(error, "key_file", file, why);
}

/* Load the CA certificates and any client certificate and key. */
static int load_files(struct redlock__tls *tls, SSL_CTX *previous, redlock_error *error)
{
    const struct redlock__tls_settings *settings = tls->settings;
    int rc = 0;

    if (previous != NULL && settings->ca_file == NULL) /* The system store is slow to load. */
        SSL_CTX_set1_cert_store(tls->context, SSL_CTX_get_cert_store(previous));
    else
        rc = load_ca_certificates(tls, settings->ca_file, error);
    if (rc != 0 || settings->cert_file == NULL)
        return rc;
    clear_errors();
    if (SSL_CTX_use_certificate_chain_file(tls->context, settings->cert_file) != 1)
        return refuse_file(error, "cert_file", settings->cert_file, "no PEM certificate found");
    clear_errors();
    return load_key(tls->context, settings, error);
}

/* Record that the server requested a client certificate, and return 0 to continue without one.
 * OpenSSL calls this only if none is suitable. */
static int on_certificate_request(SSL *ssl, X509 **certificate, EVP_PKEY **key)
{
    struct redlock__tls_stream *stream = SSL_get_app_data(ssl);

    (void)certificate;
    (void)key;
    stream->certificate_missing = true;
    return 0;
}

/* Return true if this exact certificate is in the trust store. */
static bool store_contains(X509_STORE *store, const X509 *certificate)
{
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);

    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        const X509 *trusted = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

        if (trusted != NULL && X509_cmp(trusted, certificate) == 0)
            return true;
    }
    return false;
}

/* Verify the server's certificate and return 1 if it is acceptable. A certificate that is itself in
 * ca_file is pinned: it identifies the server without an issuer or a matching host. Its validity
 * period, its purpose and an explicit server_name are still checked. */
static int verify_certificate(X509_STORE_CTX *verification, void *argument)
{
    struct redlock__tls *tls = argument;
    X509_VERIFY_PARAM *parameters = X509_STORE_CTX_get0_param(verification);
    SSL *ssl = X509_STORE_CTX_get_ex_data(verification, SSL_get_ex_data_X509_STORE_CTX_idx());

    /* Copy the connection's verification parameters, which include the expected host name. OpenSSL
     * has already done so, but ignores a failed allocation there, and would then accept a
     * certificate for any name. */
    if (X509_VERIFY_PARAM_set1(parameters, SSL_get0_param(ssl)) != 1) {
        X509_STORE_CTX_set_error(verification, X509_V_ERR_OUT_OF_MEM);
        return 0;
    }
    if (tls->settings->ca_file != NULL && store_contains(X509_STORE_CTX_get0_store(verification),
                                                         X509_STORE_CTX_get0_cert(verification))) {
        X509_STORE_CTX_set0_untrusted(verification, NULL);
        X509_STORE_CTX_set_flags(verification, X509_V_FLAG_PARTIAL_CHAIN);
        if (tls->settings->server_name == NULL) {
            (void)X509_VERIFY_PARAM_set1_host(parameters, NULL, 0);
            (void)X509_VERIFY_PARAM_set1_ip(parameters, NULL, 0);
        }
    }
    return X509_verify_cert(verification) == 1;
}

/* Create an OpenSSL client context that verifies servers and enforces the minimum TLS version,
 * without renegotiation, compression or session caching. Return NULL on failure. */
static SSL_CTX *new_context(const struct redlock__tls_settings *settings)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    int min_version = settings->min_version == 13 ? TLS1_3_VERSION : TLS1_2_VERSION;

    if (context == NULL)
        return NULL;
    /* Keep a higher minimum from the system configuration. */
    if (SSL_CTX_get_min_proto_version(context) < min_version &&
        SSL_CTX_set_min_proto_version(context, min_version) != 1) {
        SSL_CTX_free(context);
        return NULL;
    }
    (void)SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    (void)SSL_CTX_set_mode(context,
                           SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    (void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_client_cert_cb(context, on_certificate_request);
    return context;
}

/* Return a number that changes with the certificate files, or 0 if they cannot be read again
 * because one is missing or is a pipe. */
static uint64_t read_version(const struct redlock__tls_settings *settings)
{
    const char *files[] = {settings->ca_file, settings->cert_file, settings->key_file};
    uint64_t version = REDLOCK__HASH_INIT;
    struct stat status;

    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (files[i] == NULL)
            continue;
        if (stat(files[i], &status) != 0 || !S_ISREG(status.st_mode))
            return 0;
        version = redlock__hash_add(version, &status.st_ino, sizeof status.st_ino);
        version = redlock__hash_add(version, &status.st_size, sizeof status.st_size);
        version = redlock__hash_add(version, &status.st_ctim.tv_sec, sizeof(time_t));
        version = redlock__hash_add(version, &status.st_ctim.tv_nsec, sizeof(long));
    }
    return version;
}

/* Replace the context with one for the current files. After an error, the previous one stays. */
static int load_context(struct redlock__tls *tls, redlock_error *error)
{
    struct redlock__tls next = {.settings = tls->settings, .version = read_version(tls->settings)};
    int rc = REDLOCK_ERR_MEMORY;

    clear_errors();
    next.context = new_context(tls->settings);
    if (next.context != NULL) {
        SSL_CTX_set_cert_verify_callback(next.context, verify_certificate, tls);
        rc = load_files(&next, tls->context, error);
    }
    if (rc != 0 && ran_out_of_memory())
        rc = REDLOCK_ERR_MEMORY;
    SSL_CTX_free(rc == 0 ? tls->context : next.context);
    if (rc == 0)
        *tls = next;
    return rc;
}

int redlock__tls_new(const struct redlock__tls_settings *settings, struct redlock__tls **tls,
                     redlock_error *error)
{
    struct redlock__tls *created = calloc(1, sizeof *created);
    uint64_t init_flags = 0;
    int rc = REDLOCK_ERR_MEMORY;

#if defined(OPENSSL_INIT_NO_ATEXIT)
    /* The I/O thread may still be using OpenSSL while exit handlers run. */
    init_flags = OPENSSL_INIT_NO_ATEXIT;
#endif
    /* Any earlier OpenSSL call, even ERR_clear_error(), would install the exit handler. */
    if (OPENSSL_init_ssl(init_flags, NULL) == 1 && created != NULL) {
        created->settings = settings;
        rc = load_context(created, error);
    }
    clear_errors();
    if (rc != 0)
        redlock__tls_free(created);
    else
        *tls = created;
    return rc;
}

void redlock__tls_free(struct redlock__tls *tls)
{
    if (tls == NULL)
        return;
    SSL_CTX_free(tls->context);
    free(tls);
}

/* ---- streams ------------------------------------------------------------ */

/* Set the host name or IP address that the server's certificate must match, without any trailing
 * dot. A host name is also sent as SNI. Return false on failure. */
static bool set_name(struct redlock__tls_stream *stream, const char *name)
{
    size_t len = strlen(name);

    if (len > 1 && name[len - 1] == '.') /* Certificates omit the trailing dot. */
        len--;
    if (len >= sizeof stream->name)
        return false;
    memcpy(stream->name, name, len);
    stream->name[len] = '\0';
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(stream->ssl), stream->name) == 1)
        return true;
    SSL_set_hostflags(stream->ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return SSL_set1_host(stream->ssl, stream->name) == 1 &&
           SSL_set_tlsext_host_name(stream->ssl, stream->name) == 1;
}

/* Create the stream's client SSL object and its memory BIOs. The SSL object keeps a pointer to
 * `stream`. Return false if out of memory; the caller must still close the stream. */
static bool create_ssl(struct redlock__tls_stream *stream, const struct redlock__tls *tls)
{
    stream->ssl = SSL_new(tls->context);
    stream->in = BIO_new(BIO_s_mem());
    stream->out = BIO_new(BIO_s_mem());
    if (stream->ssl == NULL || stream->in == NULL || stream->out == NULL) {
        (void)BIO_free(stream->in);
        (void)BIO_free(stream->out);
        return false;
    }
    SSL_set_bio(stream->ssl, stream->in, stream->out);
    (void)BIO_set_mem_eof_return(stream->in, -1);
    SSL_set_connect_state(stream->ssl);
    return SSL_set_app_data(stream->ssl, stream) == 1;
}

/* Advance the TLS handshake with the ciphertext received so far, and queue any response. The stream
 * opens on completion, or fails with a message after an error. */
static void continue_handshake(struct redlock__tls_stream *stream)
{
    int rc;

    clear_errors();
    rc = SSL_do_handshake(stream->ssl);
    if (rc == 1)
        stream->state = REDLOCK__TLS_OPEN;
    else
        handle_result(stream, rc);
}

struct redlock__tls_stream *redlock__tls_open(struct redlock__tls *tls, const char *host)
{
    struct redlock__tls_stream *stream = calloc(1, sizeof *stream);
    const char *name = tls->settings->server_name != NULL ? tls->settings->server_name : host;
    uint64_t version = read_version(tls->settings);

    if (stream == NULL)
        return NULL;
    stream->stale = version != tls->version && (version == 0 || load_context(tls, NULL) != 0);
    stream->has_certificate = tls->settings->cert_file != NULL;
    clear_errors();
    if (!create_ssl(stream, tls) || !set_name(stream, name)) {
        clear_errors();
        redlock__tls_close(stream);
        return NULL;
    }
    continue_handshake(stream);
    return stream;
}

void redlock__tls_close(struct redlock__tls_stream *stream)
{
    if (stream == NULL)
        return;
    SSL_free(stream->ssl); /* also frees the BIOs */
    free(stream);
}

enum redlock__tls_state redlock__tls_state(const struct redlock__tls_stream *stream)
{
    return stream->state;
}

const char *redlock__tls_error(const struct redlock__tls_stream *stream)
{
    return stream->text;
}

const char *redlock__tls_explain_disconnect(const struct redlock__tls_stream *stream)
{
    if (stream->certificate_missing && !stream->received_plaintext)
        return stream->has_certificate
                   ? "closed by the server, which requires a different client certificate"
                   : "closed by the server, which requires a client certificate";
    return stream->state == REDLOCK__TLS_HANDSHAKE ? "closed by the server during the handshake"
                                                   : NULL;
}

/* ---- bytes -------------------------------------------------------------- */

void redlock__tls_feed(struct redlock__tls_stream *stream, const char *data, size_t len)
{
    unsigned char first = len > 0 ? (unsigned char)data[0] : 0;

    if (len == 0 || len > INT_MAX || stream->state == REDLOCK__TLS_FAILED)
        return;
    if (!stream->received_ciphertext && first != RECORD_HANDSHAKE && first != RECORD_ALERT) {
        (void)snprintf(stream->text, sizeof stream->text,
                       "the peer does not speak TLS: its first byte is 0x%02x", (unsigned)first);
        stream->state = REDLOCK__TLS_FAILED;
        return;
    }
    stream->received_ciphertext = true;
    if (BIO_write(stream->in, data, (int)len) != (int)len) {
        clear_errors();
        (void)snprintf(stream->text, sizeof stream->text, "out of memory");
        stream->state = REDLOCK__TLS_FAILED;
    } else if (stream->state == REDLOCK__TLS_HANDSHAKE) {
        continue_handshake(stream);
    }
}

size_t redlock__tls_read(struct redlock__tls_stream *stream, char *to, size_t size)
{
    size_t n = 0;
    int rc;

    if (stream->state != REDLOCK__TLS_OPEN)
        return 0;
    clear_errors();
    rc = SSL_read_ex(stream->ssl, to, size, &n);
    if (rc == 1) {
        stream->received_plaintext = true;
        return n;
    }
    handle_result(stream, rc);
    return 0;
}

size_t redlock__tls_write(struct redlock__tls_stream *stream, const char *data, size_t len)
{
    size_t n = 0;
    int rc;

    if (stream->state != REDLOCK__TLS_OPEN || len == 0)
        return 0;
    clear_errors();
    rc = SSL_write_ex(stream->ssl, data, len < MAX_RECORD_SIZE ? len : MAX_RECORD_SIZE, &n);
    if (rc == 1)
        return n;
    handle_result(stream, rc);
    return 0;
}

const char *redlock__tls_output(struct redlock__tls_stream *stream, size_t *len)
{
    char *data = NULL;
    long all = BIO_get_mem_data(stream->out, &data);

    *len = all > 0 ? (size_t)all - stream->sent : 0;
    return *len > 0 ? data + stream->sent : "";
}

void redlock__tls_sent(struct redlock__tls_stream *stream, size_t len)
{
    size_t left;

    (void)redlock__tls_output(stream, &left);
    stream->sent += len;
    if (len < left)
        return;
    (void)BIO_reset(stream->out);
    stream->sent = 0;
}

void redlock__tls_shutdown(struct redlock__tls_stream *stream)
{
    if (stream->state != REDLOCK__TLS_OPEN)
        return;
    clear_errors();
    (void)SSL_shutdown(stream->ssl);
    clear_errors();
    stream->state = REDLOCK__TLS_ENDED;
}
