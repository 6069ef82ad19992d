/*
 * Validation of TLS options. The most general problem is reported first: a build without TLS, then
 * a node list without TLS, then an invalid value.
 */
#include "config/tls_options.h"

#include <stdlib.h>
#include <string.h>

#include "config/uri.h"
#include "util/error.h"

/* Return the name of the first TLS option that is set, or NULL. */
static const char *first_option_set(const redlock_options *options)
{
    if (options->ca_file != NULL)
        return "ca_file";
    if (options->cert_file != NULL)
        return "cert_file";
    if (options->key_file != NULL)
        return "key_file";
    if (options->server_name != NULL)
        return "server_name";
    return options->tls_min != 0 ? "tls_min" : NULL;
}

/* Return 0 if `name` can be a host name, or else an error that is explained in `error`. */
static int check_server_name(const char *name, redlock_error *error)
{
    if (name[0] == '\0')
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT, "server_name is empty");
    if (strlen(name) > REDLOCK__MAX_HOST_LEN)
        return redlock__fail(error, REDLOCK_ERR_LIMIT, "server_name is longer than 238 characters");
    for (; *name != '\0'; name++)
        if (*name <= ' ' || *name > '~' || *name == '/' || *name == '@')
            return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                                 "server_name contains an invalid character");
    return 0;
}

/* Return true if `value` is not NULL and contains "://". */
static bool is_uri(const char *value)
{
    return value != NULL && strstr(value, "://") != NULL;
}

/* Validate the TLS options without opening their files. */
static int check_options(const redlock_options *options, bool enabled, redlock_error *error)
{
    const char *given = first_option_set(options);

    if (given != NULL && !REDLOCK__HAS_TLS)
        return redlock__fail(error, REDLOCK_ERR_UNSUPPORTED,
                             "%s: libredlock was built without TLS support", given);
    if (given != NULL && !enabled)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "the TLS option %s requires at least one rediss:// node", given);
    if ((options->cert_file == NULL) != (options->key_file == NULL))
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "cert_file and key_file must be set together");
    /* Later errors quote these values, and a misplaced URI may contain a password. */
    if (is_uri(options->ca_file) || is_uri(options->cert_file) || is_uri(options->key_file))
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "ca_file, cert_file and key_file must be file paths, not URIs");
    if (options->tls_min != 0 && options->tls_min != 12 && options->tls_min != 13)
        return redlock__fail(error, REDLOCK_ERR_ARGUMENT,
                             "tls_min must be 12 (TLS 1.2), 13 (TLS 1.3) or 0");
    return options->server_name == NULL ? 0 : check_server_name(options->server_name, error);
}

/* Duplicate a string that may be NULL. Return false if out of memory. */
static bool copy_string(char **to, const char *from)
{
    *to = from == NULL ? NULL : strdup(from);
    return from == NULL || *to != NULL;
}

int redlock__tls_settings_fill(const redlock_options *options, bool enabled,
                               struct redlock__tls_settings *settings, redlock_error *error)
{
    int rc = check_options(options, enabled, error);

    if (rc != 0)
        return rc;
    *settings = (struct redlock__tls_settings){.enabled = enabled, .min_version = options->tls_min};
    if (copy_string(&settings->ca_file, options->ca_file) &&
        copy_string(&settings->cert_file, options->cert_file) &&
        copy_string(&settings->key_file, options->key_file) &&
        copy_string(&settings->server_name, options->server_name))
        return 0;
    redlock__tls_settings_clear(settings);
    return REDLOCK_ERR_MEMORY;
}

void redlock__tls_settings_clear(struct redlock__tls_settings *settings)
{
    free(settings->ca_file);
    free(settings->cert_file);
    free(settings->key_file);
    free(settings->server_name);
    *settings = (struct redlock__tls_settings){0};
}
