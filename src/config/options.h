/*
 * What the application asked for, checked, completed and copied. Pure.
 *
 * Versions. A struct's `size` is that of the caller's version. What an older (smaller) one
 * doesn't have gets its default; a newer (larger) one is accepted as long as all that
 * this version doesn't know is zero, and refused as UNSUPPORTED otherwise: an option that
 * was asked for is never silently ignored.
 */
#ifndef REDLOCK__OPTIONS_H
#define REDLOCK__OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "config/tls_options.h"
#include "config/uri.h"
#include "lock/token.h"
#include "redlock.h"

enum {
    REDLOCK__MAX_NAME_LEN = 64,       /* of client_name */
    REDLOCK__MAX_TIMEOUT_MS = 600000, /* of node, connect and silence: ten minutes */
    REDLOCK__MAX_REPLICAS = 64,       /* that a lock can be made to wait for */
};

/* redlock_options, checked; owns all it points to but the log's context. */
struct redlock__settings {
    uint32_t n, quorum, drift_ppm; /* quorum 0: as marked, or a majority */
    int64_t max_ttl_ms;            /* nonzero turns strict mode on */
    bool allow_eviction;
    int64_t node_timeout_ms, connect_timeout_ms, response_timeout_ms;
    uint32_t replicas;
    int64_t replica_timeout_ms;
    char *prefix; /* may be "" */
    size_t prefix_len;
    char *client_name;
    redlock_log_fn *log;
    void *log_context;
    int log_level;
    bool external_loop;
    struct redlock__tls_settings tls;
    struct redlock__token_list token_list;
    struct redlock__endpoint endpoints[REDLOCK_MAX_NODES];
};

/* 0, or an error with text (if not NULL) saying which option or node, and what is allowed;
 * settings are then untouched. Quotes nothing from an endpoint that was not understood, since
 * that may be a password. */
int redlock__settings_new(const redlock_options *options, struct redlock__settings **settings,
                          char *text, size_t text_size);
/* Like redlock__settings_new(), but `options` may be NULL, and the nodes come from the list `uris`
 * unless that is NULL. */
int redlock__settings_parse(const char *uris, const redlock_options *options,
                            struct redlock__settings **settings, char *text, size_t text_size);
void redlock__settings_free(struct redlock__settings *settings); /* NULL accepted */

/* Copy the caller's lock options, which may be NULL, over the defaults and validate them. Return 0,
 * or ERR_ARGUMENT or ERR_UNSUPPORTED with an explanation in `text`. */
int redlock__lock_options_check(const struct redlock__settings *settings,
                                const redlock_lock_options *options, redlock_lock_options *checked,
                                char *text, size_t size);

/* ERR_TTL unless 1 <= ttl <= max_ttl (where that is not left to the primaries' markers) and more
 * than min_validity is left after drift. */
int redlock__ttl_check(const struct redlock__settings *settings, int64_t ttl_ms,
                       int64_t min_validity_ms);

/* A key as the primaries have it. */
struct redlock__full_key {
    const char *text; /* the caller's, or in `room` */
    size_t len;
    char room[REDLOCK_MAX_KEY_LEN];
};

/* prefix + key. ERR_KEY: empty, too long, or reserved. */
int redlock__full_key(const struct redlock__settings *settings, const void *key, size_t key_len,
                      struct redlock__full_key *full);

#endif
