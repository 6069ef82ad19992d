/*
 * Collects the locks in the pages that scripts/scan.lua returns. Performs no I/O.
 */
#ifndef REDLOCK__SCAN_H
#define REDLOCK__SCAN_H

#include <stddef.h>
#include <stdint.h>

#include "redlock_monitor.h"

enum {
    REDLOCK__MAX_SCAN_BYTES = 256 * 1024 * 1024 /* memory for the entries of one node */
};

/* One node's copy of a lock. */
struct redlock__scan_entry {
    char *key; /* owned; binary, followed by a NUL */
    size_t key_len;
    uint32_t node;
    int64_t remaining_ms;          /* -1 without a TTL */
    char owner[REDLOCK_OWNER_LEN]; /* the value, made printable */
};

/* A zeroed struct is an empty scan. */
struct redlock__scan {
    struct redlock__scan_entry *entries; /* may contain duplicates, as SCAN allows */
    size_t count, capacity;
    struct {
        uint64_t cursor; /* for the next request; 0 at the start and at the end */
        uint32_t shard;  /* the member of a cluster that is being scanned */
        size_t bytes;
    } nodes[REDLOCK_MAX_NODES];
};

/* Add the locks in a page from `node`, and update its cursor. page[len] must be NUL. Return NULL,
 * or a static message if the page is malformed or a limit is reached. */
const char *redlock__scan_add_page(struct redlock__scan *scan, uint32_t node, const char *page,
                                   size_t len);

/* Order two entries by the bytes of their keys, for qsort(). */
int redlock__scan_compare_keys(const void *left, const void *right);

/* Free the entries, but not `scan` itself. */
void redlock__scan_destroy(struct redlock__scan *scan);

#endif
