/*
 * Parses the pages of a scan. scripts/scan.lua describes their format.
 */
#include "proto/scan.h"

#include <stdlib.h>
#include <string.h>

#include "proto/command.h"

enum {
    MIN_CAPACITY = 64
};

/* Read a decimal number and the space that ends it, and advance `*text`. Return false if it is
 * malformed or out of range. */
static bool read_number(const char **text, int64_t min, int64_t max, int64_t *number)
{
    char *end;

    *number = strtoll(*text, &end, 10);
    if (end == *text || *end != ' ' || *number < min || *number > max)
        return false;
    *text = end + 1;
    return true;
}

/* Read a SCAN cursor, which may use all 64 bits, and the space that ends it, and advance `*text`.
 * Return false if it is malformed. */
static bool read_cursor(const char **text, uint64_t *cursor)
{
    size_t digits = strspn(*text, "0123456789");

    if (digits == 0 || (*text)[digits] != ' ')
        return false;
    *cursor = 0;
    for (size_t i = 0; i < digits; i++) {
        uint64_t digit = (uint64_t)((*text)[i] - '0');

        if (*cursor > (UINT64_MAX - digit) / 10)
            return false;
        *cursor = *cursor * 10 + digit;
    }
    *text += digits + 1;
    return true;
}

/* Append `entry` with a copy of `key`. Return NULL, or the reason for a failure. */
static const char *add_entry(struct redlock__scan *scan, struct redlock__scan_entry entry,
                             const char *key)
{
    scan->nodes[entry.node].bytes += sizeof entry + entry.key_len;
    if (scan->nodes[entry.node].bytes > REDLOCK__MAX_SCAN_BYTES)
        return "too many locks to list; use a narrower pattern";
    if (scan->count == scan->capacity) {
        size_t capacity = 2 * scan->capacity + MIN_CAPACITY;
        struct redlock__scan_entry *entries = NULL;

        if (capacity <= SIZE_MAX / sizeof entry)
            entries = realloc(scan->entries, capacity * sizeof entry);
        if (entries == NULL)
            return "out of memory";
        scan->entries = entries;
        scan->capacity = capacity;
    }
    entry.key = calloc(1, entry.key_len + 1);
    if (entry.key == NULL)
        return "out of memory";
    memcpy(entry.key, key, entry.key_len);
    scan->entries[scan->count++] = entry;
    return NULL;
}

const char *redlock__scan_add_page(struct redlock__scan *scan, uint32_t node, const char *page,
                                   size_t len)
{
    static const char malformed[] = "malformed reply to the scan script";
    const char *end = page + len, *failure = NULL;

    if (!read_cursor(&page, &scan->nodes[node].cursor))
        return malformed;
    while (page < end && failure == NULL) {
        struct redlock__scan_entry entry = {.node = node};
        int64_t key_len, value_len;

        if (!read_number(&page, -1, INT64_MAX, &entry.remaining_ms) ||
            !read_number(&page, 0, REDLOCK_MAX_KEY_LEN, &key_len) ||
            !read_number(&page, 0, REDLOCK_OWNER_LEN, &value_len) ||
            key_len + value_len > end - page)
            return malformed;
        entry.key_len = (size_t)key_len;
        redlock__copy_value(entry.owner, page + key_len, (size_t)value_len);
        if (redlock_owner_label(entry.owner) != NULL) /* The script checks only the tag. */
            failure = add_entry(scan, entry, page);
        page += key_len + value_len;
    }
    return failure;
}

int redlock__scan_compare_keys(const void *left, const void *right)
{
    const struct redlock__scan_entry *a = left, *b = right;
    int order = memcmp(a->key, b->key, a->key_len < b->key_len ? a->key_len : b->key_len);

    return order != 0 ? order : (a->key_len > b->key_len) - (a->key_len < b->key_len);
}

void redlock__scan_destroy(struct redlock__scan *scan)
{
    for (size_t i = 0; i < scan->count; i++)
        free(scan->entries[i].key);
    free(scan->entries);
}
