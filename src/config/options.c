/*
 * Defaults and validation for client options, lock options and keys.
 */
#include "config/options.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lock/validity.h"
#include "proto/value.h"
#include "util/arith.h"
#include "util/error.h"

static const char reserved[] = "libredlock:";

/* ---- helpers ------------------------------------------------------------ */

/* Format a message into the buffer `text`, which may be NULL. */
__attribute__((format(printf, 3, 4))) static void format_message(char *text, size_t text_size,
                                                                 const char *format, ...)
{
    va_list arguments;

    if (text == NULL || text_size == 0)
        return;
    va_start(arguments, format);
    (void)vsnprintf(text, text_size, format, arguments);
    va_end(arguments);
}

/* Return true if two endpoints have the same host and port. The database is ignored, because a
 * server has only one vote. */
static bool is_same_server(const struct redlock__endpoint *a, const struct redlock__endpoint *b)
{
    return a->unix_socket == b->unix_socket && a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* Compute the hash and sorted order of the node addresses, with which a ticket
 * identifies its nodes. */
static void init_ticket_list(struct redlock__settings *settings)
{
    const char *addresses[REDLOCK_MAX_NODES] = {0};

    for (uint32_t i = 0; i < settings->node_count; i++)
        addresses[i] = settings->endpoints[i].address;
    redlock__ticket_list_init(&settings->ticket_list, addresses, settings->node_count);
}

/* ---- client options ----------------------------------------------------- */

/* Copy a caller's struct of `size` bytes over the defaults in *full. Return 0, ERR_ARGUMENT for an
 * implausible size, or ERR_UNSUPPORTED if a byte beyond `full_size` is nonzero, which means an
 * option of a newer version. */
static int copy_versioned(void *full, size_t full_size, const void *from, size_t size, size_t min)
{
    const unsigned char *bytes = from;

    if (size < min || size > 65536)
        return REDLOCK_ERR_ARGUMENT;
    for (size_t i = full_size; i < size; i++)
        if (bytes[i] != 0)
            return REDLOCK_ERR_UNSUPPORTED;
    memcpy(full, from, size < full_size ? size : full_size);
    return 0;
}

/* Explain in `text` why an options struct was refused: it sets a field unknown to this version
 * (ERR_UNSUPPORTED), or else `initializer` was not called. Return `rc`. */
static int explain_version_error(int rc, const char *initializer, char *text, size_t size)
{
    if (rc == REDLOCK_ERR_UNSUPPORTED)
        format_message(text, size, "an option is set that libredlock %s does not know",
                       redlock_version());
    else
        format_message(text, size, "the options are not initialized. Call %s() first.",
                       initializer);
    return rc;
}

void redlock_options_init_sized(redlock_options *options, size_t size)
{
    redlock_options defaults;

    if (options == NULL)
        return;
    memset(&defaults, 0, sizeof defaults);
    defaults.size = size;
    defaults.drift_ppm = 10000;
    defaults.log_level = REDLOCK_LOG_INFO;
    defaults.connect_timeout_ms = 1000;
    defaults.response_timeout_ms = 2000;
    defaults.replica_timeout_ms = 100;
    redlock__copy_out(options, size, &defaults, sizeof defaults);
}

/* Return true if min <= value <= max. Otherwise describe the problem with option `name` in
 * `text`. */
static bool check_range(const char *name, int64_t value, int64_t min, int64_t max, char *text,
                        size_t text_size)
{
    if (value >= min && value <= max)
        return true;
    format_message(text, text_size, "%s is %lld; it must be from %lld to %lld", name,
                   (long long)value, (long long)min, (long long)max);
    return false;
}

/* Check that the numeric client options are in range, that an explicit quorum is at least a
 * majority, and that `replicas` is used only with one node. Return 0, or an error that is explained
 * in `text`. */
static int check_numbers(const redlock_options *options, uint32_t n, char *text, size_t size)
{
    if (!check_range("drift_ppm", options->drift_ppm, 0, REDLOCK_MAX_DRIFT_PPM, text, size) ||
        !check_range("max_ttl_ms", options->max_ttl_ms, 0, REDLOCK_MAX_TTL_MS, text, size) ||
        !check_range("node_timeout_ms", options->node_timeout_ms, 0, REDLOCK__MAX_TIMEOUT_MS, text,
                     size) ||
        !check_range("connect_timeout_ms", options->connect_timeout_ms, 1, REDLOCK__MAX_TIMEOUT_MS,
                     text, size) ||
        !check_range("log_level", options->log_level, REDLOCK_LOG_ERROR, REDLOCK_LOG_DEBUG, text,
                     size) ||
        !check_range("replicas", options->replicas, 0, REDLOCK__MAX_REPLICAS, text, size) ||
        !check_range("replica_timeout_ms", options->replica_timeout_ms, 1, REDLOCK__MAX_TIMEOUT_MS,
                     text, size) ||
        !check_range("response_timeout_ms", options->response_timeout_ms, 1,
                     REDLOCK__MAX_TIMEOUT_MS, text, size))
        return REDLOCK_ERR_ARGUMENT;
    if (options->replicas != 0 && n != 1) {
        format_message(text, size, "replicas requires a single node, but %u are configured",
                       (unsigned)n);
        return REDLOCK_ERR_ARGUMENT;
    }
    if (options->quorum != 0 &&
        !check_range("quorum", options->quorum, redlock__majority(n), n, text, size))
        return REDLOCK_ERR_ARGUMENT;
    return 0;
}

/* Check the lengths of the key prefix, password, label and client name. The prefix must not start
 * with "libredlock:", and the name must be printable ASCII without spaces. Return 0, or an error
 * that is explained in `text`. */
static int check_strings(const redlock_options *options, char *text, size_t size)
{
    const char *name = options->client_name == NULL ? "" : options->client_name;

    if (options->prefix != NULL && strlen(options->prefix) > REDLOCK_MAX_PREFIX_LEN) {
        format_message(text, size, "prefix has %zu bytes; it may have at most %d",
                       strlen(options->prefix), REDLOCK_MAX_PREFIX_LEN);
        return REDLOCK_ERR_LIMIT;
    }
    if (options->prefix != NULL && strncmp(options->prefix, reserved, sizeof reserved - 1) == 0) {
        format_message(text, size, "prefix must not start with %s", reserved);
        return REDLOCK_ERR_ARGUMENT;
    }
    if (options->password != NULL && strlen(options->password) > REDLOCK_MAX_PASSWORD_LEN) {
        format_message(text, size, "password may have at most %d bytes", REDLOCK_MAX_PASSWORD_LEN);
        return REDLOCK_ERR_LIMIT;
    }
    if (strlen(name) > REDLOCK__MAX_CLIENT_NAME_LEN) {
        format_message(text, size, "client_name may have at most %d bytes",
                       REDLOCK__MAX_CLIENT_NAME_LEN);
        return REDLOCK_ERR_LIMIT;
    }
    if (options->label != NULL && !redlock__is_printable(options->label, REDLOCK_MAX_LABEL_LEN)) {
        format_message(text, size, "label must consist of at most %d printable ASCII characters",
                       REDLOCK_MAX_LABEL_LEN);
        return REDLOCK_ERR_ARGUMENT;
    }
    for (; *name != '\0'; name++)
        if (*name <= ' ' || *name > '~') {
            format_message(text, size, "client_name must be printable ASCII without spaces");
            return REDLOCK_ERR_ARGUMENT;
        }
    return 0;
}

/* Parse node i's URI into `settings` and apply the default password. Reject a duplicate server, a
 * user without a password, and a proxy with a database or replicas. Return 0, ERR_MEMORY, or an
 * error that is explained in `text`. The node is counted even after a failure, so that its
 * credentials are freed with `settings`. */
static int add_node(struct redlock__settings *settings, uint32_t i, const char *uri,
                    const redlock_options *options, char *text, size_t size)
{
    struct redlock__endpoint *endpoint = &settings->endpoints[i];
    const char *reason;
    int rc = redlock__endpoint_parse(uri, endpoint, &reason);

    settings->node_count = i + 1;
    if (rc != 0) {
        format_message(text, size, "node %u: %s", (unsigned)i + 1, reason);
        return rc;
    }
    if (endpoint->password == NULL && options->password != NULL) {
        endpoint->password = strdup(options->password);
        if (endpoint->password == NULL)
            return REDLOCK_ERR_MEMORY;
    }
    if (endpoint->user != NULL && endpoint->password == NULL) {
        format_message(
            text, size,
            "node %u, %s: a user needs a password; write user:password@host, or :password@host for "
            "the default user",
            (unsigned)i + 1, endpoint->address);
        return REDLOCK_ERR_ARGUMENT;
    }
    if (endpoint->proxy && (endpoint->database != 0 || options->replicas != 0)) {
        format_message(text, size, "node %u, %s: ?proxy=1 disables %s", (unsigned)i + 1,
                       endpoint->address,
                       endpoint->database != 0 ? "SELECT; remove the database from the URI"
                                               : "WAIT; remove the replicas option");
        return REDLOCK_ERR_ARGUMENT;
    }
    for (uint32_t j = 0; j < i; j++)
        if (is_same_server(&settings->endpoints[j], endpoint)) {
            format_message(text, size,
                           "nodes %u (%s) and %u (%s) are one server. List each server only once.",
                           (unsigned)j + 1, settings->endpoints[j].address, (unsigned)i + 1,
                           endpoint->address);
            return REDLOCK_ERR_MISCONFIGURED;
        }
    return 0;
}

/* Return true if `uri` has an "@" but no "://", like the end of a URI that was split inside its
 * password. */
static bool is_uri_tail(const char *uri)
{
    return strchr(uri, '@') != NULL && strstr(uri, "://") == NULL;
}

/* Parse all node URIs into `settings`, rejecting duplicates and a list that was split inside a
 * password. Return 0, or an error that is explained in `text`. */
static int add_nodes(struct redlock__settings *settings, const char *const *uris, uint32_t count,
                     const redlock_options *options, char *text, size_t size)
{
    int rc = 0;

    /* Check this first, because the other part would be reported as a bad host or port. */
    for (uint32_t i = 1; i < count; i++)
        if (is_uri_tail(uris[i])) {
            format_message(
                text, size,
                "node %u: the URI has no scheme. If the list was split inside a password, write a "
                "comma as %%2C and a space as %%20",
                (unsigned)i + 1);
            return REDLOCK_ERR_ARGUMENT;
        }

    for (uint32_t i = 0; rc == 0 && i < count; i++)
        rc = add_node(settings, i, uris[i], options, text, size);
    return rc;
}

/* Validate and copy the TLS options. TLS is enabled if any node uses it. Return 0, or an error that
 * is explained in `text`. */
static int fill_tls_settings(struct redlock__settings *settings, const redlock_options *options,
                             char *text, size_t size)
{
    bool enabled = false;

    for (uint32_t i = 0; i < settings->node_count; i++)
        enabled = enabled || settings->endpoints[i].tls;
    return redlock__tls_settings_fill(options, enabled, &settings->tls, text, size);
}

/* Copy the validated options other than nodes and TLS, defaulting the prefix and client name and
 * raising the response timeout to at least the node timeout. Also hash the node list for
 * tickets. Return 0 or ERR_MEMORY. */
static int fill_settings(struct redlock__settings *settings, const redlock_options *options)
{
    const char *prefix = options->prefix == NULL ? "" : options->prefix;
    const char *name = options->client_name == NULL ? "libredlock" : options->client_name;

    settings->quorum = options->quorum;
    settings->allow_eviction = options->allow_eviction != 0;
    settings->read_only = options->read_only != 0;
    settings->drift_ppm = options->drift_ppm;
    settings->max_ttl_ms = options->max_ttl_ms;
    settings->node_timeout_ms = options->node_timeout_ms;
    settings->connect_timeout_ms = options->connect_timeout_ms;
    /* Closing an unresponsive connection sooner would cut the node timeout short. */
    settings->response_timeout_ms =
        redlock__max(options->response_timeout_ms, options->node_timeout_ms);
    settings->replicas = options->replicas;
    settings->replica_timeout_ms = options->replica_timeout_ms;
    settings->log = options->log;
    settings->log_level = options->log_level;
    settings->log_context = options->log_context;
    settings->external_loop = options->external_loop != 0;
    if (options->label != NULL)
        (void)snprintf(settings->label, sizeof settings->label, "%s", options->label);
    init_ticket_list(settings);
    settings->prefix_len = strlen(prefix);
    settings->prefix = strdup(prefix);
    settings->client_name = strdup(name);
    return settings->prefix == NULL || settings->client_name == NULL ? REDLOCK_ERR_MEMORY : 0;
}

/* Fill `full` with the defaults, overlaid with the caller's options unless NULL. Return 0, or an
 * error that is explained in `text` if they are uninitialized or set an unknown field. */
static int read_options(const redlock_options *options, redlock_options *full, char *text,
                        size_t text_size)
{
    int rc = 0;

    redlock_options_init(full);
    if (options != NULL)
        rc = copy_versioned(full, sizeof *full, options, options->size,
                            offsetof(redlock_options, quorum));
    full->size = sizeof *full;
    return rc == 0 ? 0 : explain_version_error(rc, "redlock_options_init", text, text_size);
}

/* Validate the `count` URIs and the complete options `full`, and create the settings. */
static int create_settings(const char *const *uris, size_t count, const redlock_options *full,
                           struct redlock__settings **settings, char *text, size_t text_size)
{
    struct redlock__settings *created;
    int rc;

    if (count == 0) {
        format_message(text, text_size,
                       "no nodes were given; pass a list such as "
                       "\"redis://a:6379,redis://b:6379,redis://c:6379\"");
        return REDLOCK_ERR_ARGUMENT;
    }
    if (count > REDLOCK_MAX_NODES) {
        format_message(text, text_size, "the number of nodes is %zu; it must be from 1 to %d",
                       count, REDLOCK_MAX_NODES);
        return REDLOCK_ERR_LIMIT;
    }
    created = calloc(1, sizeof *created);
    rc = created == NULL ? REDLOCK_ERR_MEMORY
                         : check_numbers(full, (uint32_t)count, text, text_size);
    if (rc == 0)
        rc = check_strings(full, text, text_size);
    if (rc == 0)
        rc = add_nodes(created, uris, (uint32_t)count, full, text, text_size);
    if (rc == 0)
        rc = fill_tls_settings(created, full, text, text_size);
    if (rc == 0)
        rc = fill_settings(created, full);
    if (rc == REDLOCK_ERR_MEMORY)
        format_message(text, text_size, "out of memory");
    if (rc != 0)
        redlock__settings_free(created);
    else
        *settings = created;
    return rc;
}

/* Split `list` in place at commas and whitespace, and store up to REDLOCK_MAX_NODES URIs. Return
 * the number found, which may be larger. */
static size_t split_uris(char *list, const char *uris[REDLOCK_MAX_NODES])
{
    static const char separators[] = ", \t\r\n";
    size_t count = 0;
    char *rest;

    for (char *uri = strtok_r(list, separators, &rest); uri != NULL;
         uri = strtok_r(NULL, separators, &rest)) {
        if (count < REDLOCK_MAX_NODES)
            uris[count] = uri;
        count++;
    }
    return count;
}

int redlock__settings_parse(const char *uris, const redlock_options *options,
                            struct redlock__settings **settings, char *text, size_t text_size)
{
    const char *nodes[REDLOCK_MAX_NODES];
    redlock_options full;
    char *list;
    int rc;

    if (uris == NULL)
        uris = "";
    rc = read_options(options, &full, text, text_size);
    if (rc != 0)
        return rc;
    list = strdup(uris);
    if (list == NULL) {
        format_message(text, text_size, "out of memory");
        return REDLOCK_ERR_MEMORY;
    }
    rc = create_settings(nodes, split_uris(list, nodes), &full, settings, text, text_size);
    explicit_bzero(list, strlen(uris)); /* The list may contain passwords. */
    free(list);
    return rc;
}

void redlock__settings_free(struct redlock__settings *settings)
{
    if (settings == NULL)
        return;
    for (uint32_t i = 0; i < settings->node_count; i++)
        redlock__endpoint_clear(&settings->endpoints[i]);
    free(settings->prefix);
    free(settings->client_name);
    redlock__tls_settings_clear(&settings->tls);
    free(settings);
}

/* ---- lock options ------------------------------------------------------- */

void redlock_lock_options_init_sized(redlock_lock_options *options, size_t size)
{
    redlock_lock_options defaults;

    if (options == NULL)
        return;
    memset(&defaults, 0, sizeof defaults);
    defaults.size = size;
    defaults.retry_base_ms = 10;
    defaults.retry_cap_ms = 150;
    redlock__copy_out(options, size, &defaults, sizeof defaults);
}

int redlock__ttl_check(const struct redlock__settings *settings, int64_t ttl_ms,
                       int64_t min_validity_ms, redlock_error *error)
{
    if (ttl_ms > REDLOCK_MAX_TTL_MS)
        return redlock__fail(
            error, REDLOCK_ERR_ARGUMENT,
            "TTL %" PRId64
            " ms exceeds the limit of 365 days. Use a shorter TTL with automatic renewal.",
            ttl_ms);
    if (settings->max_ttl_ms != 0 && ttl_ms > settings->max_ttl_ms)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "TTL %" PRId64 " ms exceeds the maximum TTL of %" PRId64
                             " ms. Use a shorter TTL with automatic renewal, or first raise the "
                             "maximum on every client.",
                             ttl_ms, settings->max_ttl_ms);
    if (ttl_ms < 1 || redlock__usable_ms(ttl_ms, settings->drift_ppm) <= min_validity_ms)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "TTL %" PRId64 " ms leaves no validity after the clock drift "
                                            "allowance and min_validity_ms. Use a longer TTL.",
                             ttl_ms);
    return 0;
}

int redlock__lock_options_check(const struct redlock__settings *settings,
                                const redlock_lock_options *options, redlock_lock_options *checked,
                                char *text, size_t size)
{
    int rc = 0;

    redlock_lock_options_init(checked);
    if (options != NULL)
        rc = copy_versioned(checked, sizeof *checked, options, options->size,
                            offsetof(redlock_lock_options, retry_base_ms));
    if (rc != 0)
        return explain_version_error(rc, "redlock_lock_options_init", text, size);
    checked->size = sizeof *checked;
    if (!check_range("wait_ms", checked->wait_ms, REDLOCK_WAIT_FOREVER, REDLOCK_MAX_WAIT_MS, text,
                     size) ||
        !check_range("retry_base_ms", checked->retry_base_ms, 1, REDLOCK_MAX_WAIT_MS, text, size) ||
        !check_range("retry_cap_ms", checked->retry_cap_ms, checked->retry_base_ms,
                     REDLOCK_MAX_WAIT_MS, text, size) ||
        !check_range("min_validity_ms", checked->min_validity_ms, 0, REDLOCK_MAX_TTL_MS, text,
                     size) ||
        !check_range("min_hold_ms", checked->min_hold_ms, 0, REDLOCK_MAX_TTL_MS, text, size) ||
        !check_range("max_hold_ms", checked->max_hold_ms, 0, REDLOCK_MAX_WAIT_MS, text, size))
        return REDLOCK_ERR_ARGUMENT;
    if (checked->max_hold_ms != 0 && checked->max_hold_ms <= checked->min_validity_ms) {
        format_message(text, size,
                       "max_hold_ms is %" PRId64
                       "; it must be 0 or exceed min_validity_ms, which is %" PRId64,
                       checked->max_hold_ms, checked->min_validity_ms);
        return REDLOCK_ERR_ARGUMENT;
    }
    if (checked->fence && settings->replicas != 0) {
        format_message(
            text, size,
            "fence cannot be combined with replicas, because a promoted replica may lack the "
            "latest fencing tokens");
        return REDLOCK_ERR_UNSUPPORTED;
    }
    if (checked->fence && settings->max_ttl_ms == 0) {
        format_message(text, size,
                       "fence requires strict mode. Set max_ttl_ms, and run `redlock init` once.");
        return REDLOCK_ERR_ARGUMENT;
    }
    if (settings->max_ttl_ms != 0 && checked->min_hold_ms > settings->max_ttl_ms) {
        format_message(text, size,
                       "minimum hold %" PRId64 " ms exceeds the maximum TTL of %" PRId64
                       " ms. Use a shorter minimum, or first raise the maximum on every client.",
                       checked->min_hold_ms, settings->max_ttl_ms);
        return REDLOCK_ERR_ARGUMENT;
    }
    return 0;
}

/* ---- keys --------------------------------------------------------------- */

/* Return true if `key` starts with the prefix of the library's internal keys. */
static bool is_reserved(const char *key, size_t len)
{
    return len >= sizeof reserved - 1 && memcmp(key, reserved, sizeof reserved - 1) == 0;
}

int redlock__full_key(const struct redlock__settings *settings, const void *key, size_t key_len,
                      struct redlock__full_key *full, redlock_error *error)
{
    size_t prefix_len = settings->prefix_len;

    if (key_len == 0 || key_len > REDLOCK_MAX_KEY_LEN - prefix_len)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the key has %zu bytes; it must have from 1 to %zu", key_len,
                             REDLOCK_MAX_KEY_LEN - prefix_len);
    full->text = key;
    full->len = prefix_len + key_len;
    if (prefix_len != 0) {
        memcpy(full->buffer, settings->prefix, prefix_len);
        memcpy(full->buffer + prefix_len, key, key_len);
        full->text = full->buffer;
    }
    if (is_reserved(key, key_len) || is_reserved(full->text, full->len))
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "the key must not start with \"%s\"",
                             reserved);
    return 0;
}
