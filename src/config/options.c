/*
 * Defaults and validation for client options, lock options and keys. Each check returns 0, or an
 * error that it explains in `error`.
 */
#include "config/options.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lock/validity.h"
#include "proto/value.h"
#include "util/arith.h"
#include "util/error.h"
#include "util/wipe.h"

static const char reserved[] = REDLOCK_RESERVED_PREFIX;

/* ---- client options ----------------------------------------------------- */

/* Check that the `count` reserved words of an options struct are zero, so that an option of a later
 * version is never ignored. */
static int check_reserved(const uint64_t *words, size_t count, const char *type,
                          redlock_error *error)
{
    for (size_t i = 0; i < count; i++)
        if (words[i] != 0)
            return redlock__fail(
                error, REDLOCK_ERR_UNSUPPORTED,
                "%s has nonzero reserved bytes. Initialize the struct with {0}, and "
                "set only the options that libredlock %s knows.",
                type, redlock_version());
    return 0;
}

/* Return `value`, or `fallback` if it is zero. */
static int64_t or_default(int64_t value, int64_t fallback)
{
    return value != 0 ? value : fallback;
}

/* Replace each zero that does not stand for itself with its default. */
static void fill_defaults(redlock_options *options)
{
    options->drift_ppm = (int32_t)or_default(options->drift_ppm, REDLOCK__DEFAULT_DRIFT_PPM);
    options->log_level = (int)or_default(options->log_level, REDLOCK_LOG_INFO);
    options->connect_timeout_ms = or_default(options->connect_timeout_ms, 1000);
    options->response_timeout_ms = or_default(options->response_timeout_ms, 2000);
    options->replica_timeout_ms = or_default(options->replica_timeout_ms, 100);
    options->max_clock_skew_ms = or_default(options->max_clock_skew_ms, 300000);
}

/* Return true if min <= value <= max. Otherwise explain the problem in `error`. */
static bool check_range(const char *name, int64_t value, int64_t min, int64_t max,
                        redlock_error *error)
{
    if (value >= min && value <= max)
        return true;
    (void)redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                        "%s is %" PRId64 "; it must be from %" PRId64 " to %" PRId64, name, value,
                        min, max);
    return false;
}

/* Check the numeric options of a client with `n` nodes. */
static int check_numbers(const redlock_options *options, uint32_t n, redlock_error *error)
{
    if (!check_range("drift_ppm", options->drift_ppm, -1, REDLOCK_MAX_DRIFT_PPM, error) ||
        !check_range("max_ttl_ms", options->max_ttl_ms, 0, REDLOCK_MAX_TTL_MS, error) ||
        !check_range("node_timeout_ms", options->node_timeout_ms, 0, REDLOCK__MAX_TIMEOUT_MS,
                     error) ||
        !check_range("connect_timeout_ms", options->connect_timeout_ms, 1, REDLOCK__MAX_TIMEOUT_MS,
                     error) ||
        !check_range("log_level", options->log_level, REDLOCK_LOG_WARNING, REDLOCK_LOG_DEBUG,
                     error) ||
        !check_range("max_clock_skew_ms", options->max_clock_skew_ms, -1, REDLOCK_MAX_TTL_MS,
                     error) ||
        !check_range("replicas", options->replicas, 0, REDLOCK__MAX_REPLICAS, error) ||
        !check_range("replica_timeout_ms", options->replica_timeout_ms, 1, REDLOCK__MAX_TIMEOUT_MS,
                     error) ||
        !check_range("response_timeout_ms", options->response_timeout_ms, 1,
                     REDLOCK__MAX_TIMEOUT_MS, error))
        return REDLOCK_ERR_ARGUMENT;
    if (options->replicas != 0 && n != 1)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "replicas requires a single node, but %u are configured", (unsigned)n);
    if (options->quorum != 0 &&
        !check_range("quorum", options->quorum, redlock__majority(n), n, error))
        return REDLOCK_ERR_ARGUMENT;
    return 0;
}

/* Check the key prefix, password, label and client name. */
static int check_strings(const redlock_options *options, redlock_error *error)
{
    const char *name = options->client_name == NULL ? "" : options->client_name;

    if (options->prefix != NULL && strlen(options->prefix) > REDLOCK_MAX_PREFIX_LEN)
        return redlock__fail(error, REDLOCK_ERR_LIMIT,
                             "prefix has %zu bytes; it may have at most %d",
                             strlen(options->prefix), REDLOCK_MAX_PREFIX_LEN);
    if (options->prefix != NULL && strncmp(options->prefix, reserved, sizeof reserved - 1) == 0)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "prefix must not start with %s",
                             reserved);
    if (options->password != NULL && strlen(options->password) > REDLOCK_MAX_PASSWORD_LEN)
        return redlock__fail(error, REDLOCK_ERR_LIMIT, "password may have at most %d bytes",
                             REDLOCK_MAX_PASSWORD_LEN);
    if (options->sentinel_password != NULL &&
        strlen(options->sentinel_password) > REDLOCK_MAX_PASSWORD_LEN)
        return redlock__fail(error, REDLOCK_ERR_LIMIT,
                             "sentinel_password may have at most %d bytes",
                             REDLOCK_MAX_PASSWORD_LEN);
    if (strlen(name) > REDLOCK__MAX_CLIENT_NAME_LEN)
        return redlock__fail(error, REDLOCK_ERR_LIMIT, "client_name may have at most %d bytes",
                             REDLOCK__MAX_CLIENT_NAME_LEN);
    if (options->label != NULL && !redlock__is_printable(options->label, REDLOCK_MAX_LABEL_LEN))
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "label must consist of at most %d printable ASCII characters",
                             REDLOCK_MAX_LABEL_LEN);
    for (; *name != '\0'; name++)
        if (*name <= ' ' || *name > '~')
            return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                                 "client_name must be printable ASCII without spaces");
    return 0;
}

/* Give `password`, which may be NULL, to the Sentinels of node i, and check their credentials. */
static int add_sentinel_password(struct redlock__sentinels *sentinels, uint32_t i,
                                 const char *password, redlock_error *error)
{
    if (password != NULL && sentinels->password != NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "node %u: the Sentinels' password is given both in the URI and as an "
                             "option; remove one of them",
                             (unsigned)i + 1);
    if (password != NULL && (sentinels->password = strdup(password)) == NULL)
        return REDLOCK_ERR_MEMORY;
    if (sentinels->user != NULL && sentinels->password == NULL)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "node %u: sentinel_user needs sentinel_password", (unsigned)i + 1);
    return 0;
}

/* Parse and check node i's URI. The node is counted even after a failure, so that its credentials
 * are freed with `settings`. */
static int add_node(struct redlock__settings *settings, uint32_t i, const char *uri,
                    const redlock_options *options, redlock_error *error)
{
    struct redlock__endpoint *endpoint = &settings->endpoints[i];
    const char *reason;
    int rc = redlock__endpoint_parse(uri, endpoint, &reason);

    settings->node_count = i + 1;
    if (rc != 0) {
        const char *name;
        size_t len = redlock__find_unknown_parameter(uri, &name);

        (void)redlock__fail(error, rc, "node %u: %s", (unsigned)i + 1, reason);
        if (len > 0)
            redlock__error_append(error, ". The parameter \"%.*s\" is unknown", (int)len, name);
        return rc;
    }
    if (endpoint->password == NULL && options->password != NULL) {
        endpoint->password = strdup(options->password);
        if (endpoint->password == NULL)
            return REDLOCK_ERR_MEMORY;
    }
    if (endpoint->user != NULL && endpoint->password == NULL)
        return redlock__fail(
            error, REDLOCK_ERR_ARGUMENT,
            "node %u: a user needs a password; write user:password@host, or :password@host for "
            "the default user",
            (unsigned)i + 1);
    if (endpoint->proxy && (endpoint->database != 0 || options->replicas != 0))
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "node %u, %s: ?proxy=1 disables %s",
                             (unsigned)i + 1, endpoint->address,
                             endpoint->database != 0 ? "SELECT; remove the database from the URI"
                                                     : "WAIT; remove the replicas option");
    for (uint32_t j = 0; j < i; j++)
        if (redlock__endpoints_overlap(&settings->endpoints[j], endpoint))
            return redlock__fail(
                error, REDLOCK_ERR_MISCONFIGURED,
                "nodes %u (%s) and %u (%s) are one server. List each server only once.",
                (unsigned)j + 1, settings->endpoints[j].address, (unsigned)i + 1,
                endpoint->address);
    if (endpoint->sentinels != NULL)
        return add_sentinel_password(endpoint->sentinels, i, options->sentinel_password, error);
    return 0;
}

/* Return true if `uri` may be the rest of a password at which the list was split: it has no scheme,
 * and it has an "@" or follows a password parameter. */
static bool is_uri_tail(const char *previous, const char *uri)
{
    return strstr(uri, "://") == NULL &&
           (strchr(uri, '@') != NULL || redlock__has_password_parameter(previous));
}

/* Return true if `uri` may be a further Sentinel of `previous`, whose service is still to come. */
static bool is_further_sentinel(const char *previous, const char *uri)
{
    const char *rest = strstr(previous, "+sentinel://");

    return rest != NULL && strchr(rest + strlen("+sentinel://"), '/') == NULL &&
           strstr(uri, "://") == NULL;
}

/* Parse all node URIs into `settings`. */
static int add_nodes(struct redlock__settings *settings, const char *const *uris, uint32_t count,
                     const redlock_options *options, redlock_error *error)
{
    int rc = 0;

    /* Check this first, because the other part would be reported as a bad host or port. */
    for (uint32_t i = 1; i < count; i++)
        if (is_uri_tail(uris[i - 1], uris[i]))
            return redlock__fail(
                error, REDLOCK_ERR_ARGUMENT,
                "node %u: the URI has no scheme. If the list was split inside a password, write a "
                "comma as %%2C and a space as %%20",
                (unsigned)i + 1);
    for (uint32_t i = 1; i < count; i++)
        if (is_further_sentinel(uris[i - 1], uris[i]))
            return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                                 "node %u: commas and spaces separate nodes, not Sentinels; write "
                                 "redis+sentinel://host:port/SERVICE?addr=host:port&addr=host:port",
                                 (unsigned)i);

    for (uint32_t i = 0; rc == 0 && i < count; i++)
        rc = add_node(settings, i, uris[i], options, error);
    return rc;
}

/* Return true if any node uses TLS. */
static bool uses_tls(const struct redlock__settings *settings)
{
    for (uint32_t i = 0; i < settings->node_count; i++)
        if (settings->endpoints[i].tls)
            return true;
    return false;
}

/* Copy the validated options other than nodes and TLS. Return 0 or ERR_MEMORY. */
static int fill_settings(struct redlock__settings *settings, const redlock_options *options)
{
    const char *prefix = options->prefix == NULL ? "" : options->prefix;
    const char *name = options->client_name == NULL ? "libredlock" : options->client_name;
    char sorted[REDLOCK_MAX_NODES][REDLOCK_ADDRESS_LEN];
    const char *addresses[REDLOCK_MAX_NODES] = {0};

    settings->quorum = options->quorum;
    settings->allow_eviction = options->allow_eviction != 0;
    settings->read_only = options->read_only != 0;
    settings->drift_ppm = (uint32_t)redlock__max(options->drift_ppm, 0);
    settings->max_ttl_ms = options->max_ttl_ms;
    settings->node_timeout_ms = options->node_timeout_ms;
    settings->connect_timeout_ms = options->connect_timeout_ms;
    /* Closing an unresponsive connection sooner would cut the node timeout short. */
    settings->response_timeout_ms =
        redlock__max(options->response_timeout_ms, options->node_timeout_ms);
    settings->replicas = options->replicas;
    settings->replica_timeout_ms = options->replica_timeout_ms;
    settings->max_clock_skew_ms = options->max_clock_skew_ms;
    settings->log = options->log;
    settings->log_level = options->log_level;
    settings->log_context = options->log_context;
    settings->external_loop = options->external_loop != 0;
    settings->has_label = options->label != NULL;
    if (settings->has_label)
        (void)snprintf(settings->label, sizeof settings->label, "%s", options->label);
    for (uint32_t i = 0; i < settings->node_count; i++) {
        redlock__endpoint_sorted_address(&settings->endpoints[i], sorted[i]);
        addresses[i] = sorted[i];
    }
    redlock__ticket_list_init(&settings->ticket_list, addresses, settings->node_count);
    settings->prefix_len = strlen(prefix);
    settings->prefix = strdup(prefix);
    settings->client_name = strdup(name);
    return settings->prefix == NULL || settings->client_name == NULL ? REDLOCK_ERR_MEMORY : 0;
}

/* Validate the `count` URIs and the complete options `full`, and create the settings. */
static int create_settings(const char *const *uris, size_t count, const redlock_options *full,
                           struct redlock__settings **settings, redlock_error *error)
{
    struct redlock__settings *created;
    int rc;

    if (count == 0)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "no nodes were given; pass a list such as "
                             "\"redis://a:6379,redis://b:6379,redis://c:6379\"");
    if (count > REDLOCK_MAX_NODES)
        return redlock__fail(error, REDLOCK_ERR_LIMIT,
                             "the number of nodes is %zu; it must be from 1 to %d", count,
                             REDLOCK_MAX_NODES);
    created = calloc(1, sizeof *created);
    rc = created == NULL ? REDLOCK_ERR_MEMORY : check_numbers(full, (uint32_t)count, error);
    if (rc == 0)
        rc = check_strings(full, error);
    if (rc == 0)
        rc = add_nodes(created, uris, (uint32_t)count, full, error);
    if (rc == 0)
        rc = redlock__tls_settings_fill(full, uses_tls(created), &created->tls, error);
    if (rc == 0)
        rc = fill_settings(created, full);
    if (rc == REDLOCK_ERR_MEMORY)
        (void)redlock__result(error, rc);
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
                            struct redlock__settings **settings, redlock_error *error)
{
    const char *nodes[REDLOCK_MAX_NODES];
    redlock_options full = options != NULL ? *options : (redlock_options){0};
    char *list;
    int rc = check_reserved(full.reserved, sizeof full.reserved / sizeof full.reserved[0],
                            "redlock_options", error);

    if (rc != 0)
        return rc;
    fill_defaults(&full);
    if (uris == NULL)
        uris = "";
    list = strdup(uris);
    if (list == NULL)
        return redlock__result(error, REDLOCK_ERR_MEMORY);
    rc = create_settings(nodes, split_uris(list, nodes), &full, settings, error);
    redlock__wipe(list, strlen(uris)); /* The list may contain passwords. */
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
                                redlock_error *error)
{
    int rc;

    *checked = options != NULL ? *options : (redlock_lock_options){0};
    rc = check_reserved(checked->reserved, sizeof checked->reserved / sizeof checked->reserved[0],
                        "redlock_lock_options", error);
    if (rc != 0)
        return rc;
    checked->poll_ms = or_default(checked->poll_ms, 150);
    if (!check_range("wait_ms", checked->wait_ms, REDLOCK_WAIT_FOREVER, REDLOCK_MAX_WAIT_MS,
                     error) ||
        !check_range("poll_ms", checked->poll_ms, 1, REDLOCK_MAX_WAIT_MS, error) ||
        !check_range("permits", checked->permits, 0, REDLOCK_MAX_PERMITS, error) ||
        !check_range("min_validity_ms", checked->min_validity_ms, 0, REDLOCK_MAX_TTL_MS, error) ||
        !check_range("min_hold_ms", checked->min_hold_ms, 0, REDLOCK_MAX_TTL_MS, error) ||
        !check_range("max_hold_ms", checked->max_hold_ms, 0, REDLOCK_MAX_WAIT_MS, error))
        return REDLOCK_ERR_ARGUMENT;
    if (checked->max_hold_ms != 0 && checked->max_hold_ms <= checked->min_validity_ms)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "max_hold_ms is %" PRId64
                             "; it must be 0 or exceed min_validity_ms, which is %" PRId64,
                             checked->max_hold_ms, checked->min_validity_ms);
    if (settings->max_ttl_ms != 0 && checked->min_hold_ms > settings->max_ttl_ms)
        return redlock__fail(
            error, REDLOCK_ERR_ARGUMENT,
            "minimum hold %" PRId64 " ms exceeds the maximum TTL of %" PRId64
            " ms. Use a shorter minimum, or first raise the maximum on every client.",
            checked->min_hold_ms, settings->max_ttl_ms);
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
    full->len = prefix_len + key_len;
    if (prefix_len != 0)
        memcpy(full->text, settings->prefix, prefix_len);
    memcpy(full->text + prefix_len, key, key_len);
    if (is_reserved(key, key_len) || is_reserved(full->text, full->len))
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "the key must not start with \"%s\"",
                             reserved);
    return 0;
}
