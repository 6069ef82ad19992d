/*
 * The membership record, which every initialized node stores. It holds the identity of the node
 * set, the settings that all clients must share, and the run ID of the server process.
 *
 * A record with the node's current run ID proves that the node has not restarted since the record
 * was written. Another run ID does not prove that the data is current, because a promoted replica
 * or a restored snapshot also carries the record.
 */
#ifndef REDLOCK__RECORD_H
#define REDLOCK__RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include "redlock.h"

#define REDLOCK__RECORD_KEY "libredlock:nodes"

enum {
    REDLOCK__RECORD_LEN = 256 /* size of a formatted record, including the NUL */
};

struct redlock__record {
    uint64_t membership_id; /* hash of the initial run IDs, the same on all members */
    uint32_t member;        /* position in the node list at initialization, from 1; for display */
    uint32_t node_count, quorum;
    int64_t max_ttl_ms;          /* longest TTL that a client may request */
    int64_t previous_max_ttl_ms; /* a larger maximum whose leases may still be running, or 0 */
    bool durable;                /* the node synced every write to disk and had no known replicas */
    bool retired;                /* the node no longer votes for any client */
    char run_id[REDLOCK_RUN_ID_LEN]; /* the server process that stored the record */
    int64_t second_offset; /* second_repl_offset; a new value other than -1 reveals a promotion */
};

/* Write a node's membership record (group ID, node count, quorum, maximum TTL, run ID and flags) to
 * `text` as the name=value fields that the node stores. */
void redlock__record_format(const struct redlock__record *record, char text[REDLOCK__RECORD_LEN]);

/* Parse a node's membership record, the name=value fields in its key libredlock:nodes. Return
 * false, leaving `record` unchanged, if the text is not in canonical form, or has an unknown
 * version or a maximum TTL out of range. */
bool redlock__record_parse(const char *text, struct redlock__record *record);

#endif
