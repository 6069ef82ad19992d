/*
 * Formatting and parsing of detached locks. ticket.h describes the format.
 */
#include "lock/ticket.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/fence.h"
#include "proto/marker.h"
#include "proto/value.h"
#include "util/arith.h"
#include "util/hash.h"

enum {
    FLAG_COUNTED = 1,
    FLAG_DISTRUSTED = 2,
    ALL_FLAGS = 3,

    LIST_DIGITS = 8,
    NUMBER_FIELDS = 6, /* from the fingerprint to the time of the detach */
    MAX_NUMBER_DIGITS = 14,
    NODE_DIGITS = 9,

    /* The low bits of a run's digest stand for the promotion, or are 0 for none. */
    PROMOTION_BITS = 12,
    PROMOTION_MASK = (1 << PROMOTION_BITS) - 1
};

_Static_assert(REDLOCK__VALUE_DIGITS + 2 * REDLOCK_MAX_LABEL_LEN + LIST_DIGITS +
                       5 * MAX_NUMBER_DIGITS + sizeof ":-------" +
                       REDLOCK_MAX_NODES * NODE_DIGITS <=
                   REDLOCK_TICKET_LEN,
               "the longest ticket must fit");

static const char hex_digits[] = "0123456789abcdef";

void redlock__ticket_list_init(struct redlock__ticket_list *list, const char *const *addresses,
                               uint32_t count)
{
    uint64_t hash = REDLOCK__HASH_INIT;

    *list = (struct redlock__ticket_list){.count = count};
    for (uint32_t i = 0; i < count; i++) { /* insertion sort */
        uint32_t rank = i;

        for (; rank > 0 && strcmp(addresses[list->order[rank - 1]], addresses[i]) > 0; rank--)
            list->order[rank] = list->order[rank - 1];
        list->order[rank] = (uint8_t)i;
    }
    for (uint32_t rank = 0; rank < count; rank++) {
        const char *address = addresses[list->order[rank]];

        hash = redlock__hash_add(hash, address, strlen(address) + 1);
    }
    list->fingerprint = redlock__hash_fold(hash);
}

/* Return a digest of `text` from 1 to `max`. */
static uint32_t digest_text(const char *text, uint32_t max)
{
    return 1 + redlock__hash_fold(redlock__hash_text(text)) % max;
}

uint32_t redlock__ticket_run(const char *run_id, const char *promotion)
{
    bool promoted = promotion[0] != '\0' && strcmp(promotion, REDLOCK__NO_PROMOTION) != 0;

    if (run_id[0] == '\0')
        return 0;
    return digest_text(run_id, UINT32_MAX >> PROMOTION_BITS) << PROMOTION_BITS |
           (promoted ? digest_text(promotion, PROMOTION_MASK) : 0);
}

bool redlock__ticket_run_changed(uint32_t before, uint32_t after)
{
    /* Redis forgets a promotion after repl-backlog-ttl, which changes no data. */
    if ((after & PROMOTION_MASK) == 0)
        before &= ~(uint32_t)PROMOTION_MASK;
    return before != 0 && after != 0 && before != after;
}

void redlock__ticket_format(const struct redlock__ticket *ticket,
                            const struct redlock__ticket_list *list, char text[REDLOCK_TICKET_LEN])
{
    int used =
        snprintf(text, REDLOCK_TICKET_LEN,
                 "%.*s:%08" PRIx32 "-%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-",
                 REDLOCK__VALUE_DIGITS, ticket->value, ticket->any_address ? 0 : list->fingerprint,
                 (uint64_t)ticket->ttl_ms, (uint64_t)ticket->fence, (uint64_t)ticket->pinned_ttl_ms,
                 (uint64_t)ticket->hold_ms, (uint64_t)ticket->detached_ms);

    for (const char *label = redlock_owner_label(ticket->value); *label != '\0'; label++)
        used += snprintf(text + used, REDLOCK_TICKET_LEN - (size_t)used, "%02x", (unsigned)*label);
    text[used++] = '-';
    for (uint32_t rank = 0; rank < list->count; rank++) {
        uint32_t i = list->order[rank];
        uint32_t flags = (redlock__has_node(ticket->counted, i) ? FLAG_COUNTED : 0U) |
                         (redlock__has_node(ticket->distrusted, i) ? FLAG_DISTRUSTED : 0U);

        used += snprintf(text + used, REDLOCK_TICKET_LEN - (size_t)used, "%" PRIx32 "%08" PRIx32,
                         flags, ticket->runs[i]);
    }
}

/* Parse `min` to `max` lower-case hexadecimal digits into *number and advance `*text`, leaving any
 * further digits unread. Returns false if there are too few. */
static bool read_hex(const char **text, size_t min, size_t max, uint64_t *number)
{
    char digits[MAX_NUMBER_DIGITS + 1] = "";
    size_t count = strspn(*text, hex_digits);

    if (count < min)
        return false;
    if (count > max)
        count = max;
    memcpy(digits, *text, count);
    *number = strtoull(digits, NULL, 16);
    *text += count;
    return true;
}

/* Read a hexadecimal number and its dash. Return false if it is malformed or above `max`. */
static bool read_field(const char **text, int64_t max, int64_t *field)
{
    uint64_t number;

    if (!read_hex(text, 1, MAX_NUMBER_DIGITS, &number) || number > (uint64_t)max || **text != '-')
        return false;
    *field = (int64_t)number;
    (*text)++;
    return true;
}

/* Read up to `max` bytes from pairs of hexadecimal digits, and return their number. */
static size_t read_bytes(const char **text, uint8_t *bytes, size_t max)
{
    size_t count = 0;
    uint64_t number;

    while (count < max && read_hex(text, 2, 2, &number))
        bytes[count++] = (uint8_t)number;
    return count;
}

/* Read a label and its dash. Return false if it is malformed. */
static bool read_label(const char **text, char label[REDLOCK_MAX_LABEL_LEN + 1])
{
    size_t len = read_bytes(text, (uint8_t *)label, REDLOCK_MAX_LABEL_LEN);

    label[len] = '\0';
    return strlen(label) == len && redlock__is_printable(label, len) && *(*text)++ == '-';
}

/* Parse the last field into `ticket`. Return false unless it has one valid entry for each node. */
static bool read_nodes(const char *text, const struct redlock__ticket_list *list,
                       struct redlock__ticket *ticket)
{
    for (uint32_t rank = 0; rank < list->count; rank++) {
        uint32_t i = list->order[rank];
        uint32_t bit = redlock__node_bit(i);
        uint64_t flags, run;

        if (!read_hex(&text, 1, 1, &flags) || flags > ALL_FLAGS || !read_hex(&text, 8, 8, &run))
            return false;
        ticket->counted |= (flags & FLAG_COUNTED) != 0 ? bit : 0;
        ticket->distrusted |= (flags & FLAG_DISTRUSTED) != 0 ? bit : 0;
        ticket->runs[i] = (uint32_t)run;
    }
    return *text == '\0';
}

bool redlock__is_ticket(const char *text)
{
    uint8_t random[REDLOCK__VALUE_BYTES];
    int64_t field;
    int fields = 0;

    if (text == NULL || read_bytes(&text, random, sizeof random) != sizeof random || *text++ != ':')
        return false;
    while (fields < NUMBER_FIELDS && read_field(&text, INT64_MAX, &field))
        fields++;
    return fields == NUMBER_FIELDS;
}

int redlock__ticket_parse(const char *text, const struct redlock__ticket_list *list,
                          struct redlock__ticket *ticket)
{
    struct redlock__ticket parsed = {0};
    int64_t fingerprint;
    uint8_t random[REDLOCK__VALUE_BYTES];
    char label[REDLOCK_MAX_LABEL_LEN + 1];

    if (read_bytes(&text, random, sizeof random) != sizeof random)
        return REDLOCK_ERR_ARGUMENT;
    if (*text++ != ':' || !read_field(&text, UINT32_MAX, &fingerprint) ||
        !read_field(&text, REDLOCK_MAX_TTL_MS, &parsed.ttl_ms) ||
        !read_field(&text, REDLOCK__FENCE_MAX, &parsed.fence) ||
        !read_field(&text, REDLOCK_MAX_TTL_MS, &parsed.pinned_ttl_ms) ||
        !read_field(&text, REDLOCK_MAX_TTL_MS, &parsed.hold_ms) ||
        !read_field(&text, INT64_MAX, &parsed.detached_ms) || !read_label(&text, label))
        return REDLOCK_ERR_ARGUMENT;
    parsed.any_address = fingerprint == 0 && list->count == 1;
    if (fingerprint != list->fingerprint && !parsed.any_address)
        return REDLOCK_ERR_MISCONFIGURED;
    if (!read_nodes(text, list, &parsed) || parsed.counted == 0 || parsed.ttl_ms == 0 ||
        (parsed.pinned_ttl_ms != 0 && parsed.pinned_ttl_ms < parsed.ttl_ms))
        return REDLOCK_ERR_ARGUMENT;
    (void)snprintf(parsed.value, sizeof parsed.value, "%s",
                   redlock__value_format(random, label).text);
    *ticket = parsed;
    return 0;
}
