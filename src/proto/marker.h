/*
 * The marker, a key that says "this node has lost no data since time T". Strict mode stores one on
 * every node. See "Quarantine" in docs/protocol.md.
 *
 * Snapshots and replication copy the marker, so it names the incarnation of the data for which it
 * holds: the server process, and that server's latest promotion from replica to primary.
 */
#ifndef REDLOCK__MARKER_H
#define REDLOCK__MARKER_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock_monitor.h"

#define REDLOCK__MARKER_KEY "libredlock:marker"
#define REDLOCK__NO_PROMOTION "none"

/* Buffer sizes, including the NUL. */
enum {
    REDLOCK__PROMOTION_LEN = 64,
    REDLOCK__MARKER_LEN = 192
};

struct redlock__marker {
    char run_id[REDLOCK_RUN_ID_LEN];
    char promotion[REDLOCK__PROMOTION_LEN]; /* as in struct redlock__server_info */
    uint64_t id;      /* random and nonzero; changes whenever data may have been lost */
    int64_t since_us; /* T, as Unix time on the server's clock */
};

/* Write the stored form of `marker` up to the time that ends it, which marker.lua appends. */
void redlock__marker_format_head(const struct redlock__marker *marker,
                                 char text[REDLOCK__MARKER_LEN]);

/* Parse a stored marker. Return false, leaving `marker` unchanged, unless the text is canonical. */
bool redlock__marker_parse(const char *text, struct redlock__marker *marker);

/* Return true if the server with this run ID and latest promotion has neither restarted nor been a
 * replica since `marker` was written. */
bool redlock__marker_is_current(const struct redlock__marker *marker, const char *run_id,
                                const char *promotion);

#endif
