/*
 * Validates and copies the TLS options. The files are opened later, by os/tls.c.
 */
#ifndef REDLOCK__TLS_OPTIONS_H
#define REDLOCK__TLS_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock_monitor.h"

/* Validated TLS options. The struct owns its strings, and is all zero if TLS is unused. */
struct redlock__tls_settings {
    bool enabled;         /* at least one node uses rediss:// */
    uint32_t min_version; /* 12 or 13; 0 means 12. A higher system minimum is kept. */
    char *ca_file;        /* NULL for the system trust store */
    char *cert_file;      /* client certificate, or NULL */
    char *key_file;       /* set if and only if cert_file is set */
    char *server_name;    /* NULL to verify each node's own host name */
};

/* Validate the TLS options and copy them to `settings`. `enabled` is true if any node uses TLS;
 * otherwise every TLS option is rejected, because it suggests encryption that would not happen.
 * Return 0, ERR_MEMORY, or an error that is explained in `error` and leaves nothing to clear. */
int redlock__tls_settings_fill(const redlock_options *options, bool enabled,
                               struct redlock__tls_settings *settings, redlock_error *error);
/* Free the TLS file paths and server name, and zero `settings`. */
void redlock__tls_settings_clear(struct redlock__tls_settings *settings);

#endif
