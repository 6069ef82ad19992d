/*
 * Validates and copies the application's options. This module does no I/O.
 */
#ifndef REDLOCK__OPTIONS_H
#define REDLOCK__OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "config/tls_options.h"
#include "config/uri.h"
#include "lock/ticket.h"
#include "redlock_monitor.h"

enum {
    REDLOCK__DEFAULT_DRIFT_PPM = 10000,
    REDLOCK__MAX_CLIENT_NAME_LEN = 64, /* bytes in client_name */
    REDLOCK__MAX_TIMEOUT_MS = 600000,  /* limit for every timeout option: ten minutes */
    REDLOCK__MAX_REPLICAS = 64,        /* limit for the replicas option */
};

/* A validated copy of redlock_options. It owns its strings, but not log_context. */
struct redlock__settings {
    uint32_t node_count, drift_ppm;
    uint32_t quorum;    /* 0 selects a majority */
    int64_t max_ttl_ms; /* nonzero turns strict mode on */
    bool allow_eviction, read_only;
    int64_t node_timeout_ms, connect_timeout_ms, response_timeout_ms;
    uint32_t replicas;
    int64_t replica_timeout_ms;
    int64_t max_clock_skew_ms; /* -1 if the clocks are not compared */
    char *prefix;              /* may be "" */
    size_t prefix_len;
    char *client_name;
    char label[REDLOCK_MAX_LABEL_LEN + 1];
    bool has_label; /* otherwise the client fills in the default */
    redlock_log_fn *log;
    void *log_context;
    int log_level;
    bool external_loop;
    struct redlock__tls_settings tls;
    struct redlock__ticket_list ticket_list;
    struct redlock__endpoint endpoints[REDLOCK_MAX_NODES];
};

/* Validate the comma- or space-separated list `uris` and `options`, which may be NULL, and create
 * settings that the caller must free. Return 0, or an error that is explained in `error`. A
 * malformed URI is never quoted, because it may contain a password. */
int redlock__settings_parse(const char *uris, const redlock_options *options,
                            struct redlock__settings **settings, redlock_error *error);
/* Wipe the passwords and free the settings, which may be NULL. */
void redlock__settings_free(struct redlock__settings *settings);

/* Copy the caller's lock options, which may be NULL, fill in the defaults and validate them. Return
 * 0, or an error that is explained in `error`. */
int redlock__lock_options_check(const struct redlock__settings *settings,
                                const redlock_lock_options *options, redlock_lock_options *checked,
                                redlock_error *error);

/* Return 0 if the TTL is within the client's maximum and leaves more than `min_validity_ms` after
 * drift, or else ERR_ARGUMENT, which is explained in `error`. */
int redlock__ttl_check(const struct redlock__settings *settings, int64_t ttl_ms,
                       int64_t min_validity_ms, redlock_error *error);

/* A key as stored on the nodes, including the client's prefix. */
struct redlock__full_key {
    size_t len;
    char text[REDLOCK_MAX_KEY_LEN]; /* not NUL-terminated */
};

/* Set `full` to the client's prefix followed by a copy of `key`. Return 0,
 * or ERR_ARGUMENT, explained in `error`, if the key is empty, too long or reserved. */
int redlock__full_key(const struct redlock__settings *settings, const void *key, size_t key_len,
                      struct redlock__full_key *full, redlock_error *error);

#endif
