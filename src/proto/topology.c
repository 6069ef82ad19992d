/*
 * Parsers for cluster and Sentinel replies, which are untrusted.
 */
#include "proto/topology.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The first fields of a line of CLUSTER NODES. The slot ranges follow them. */
enum {
    FIELD_ADDRESS = 1,
    FIELD_FLAGS = 2,
    FIELD_EPOCH = 6,
    FIELD_SLOTS = 8
};

/* Replace the host's name, unless `name` is empty or a placeholder. Return false if it is invalid.
 */
static bool set_name(struct redlock__host *host, const char *name, size_t len)
{
    if (len > REDLOCK__MAX_HOST_LEN)
        return false;
    for (size_t i = 0; i < len; i++)
        if (name[i] <= ' ' || name[i] > '~')
            return false;
    if (len > 0 && name[0] != '?')
        (void)snprintf(host->name, sizeof host->name, "%.*s", (int)len, name);
    return true;
}

bool redlock__host_parse(const char *text, size_t len, struct redlock__host *host)
{
    size_t digits = len;
    unsigned long port;
    char *end;

    while (digits > 0 && text[digits - 1] != ':')
        digits--;
    port = strtoul(text + digits, &end, 10);
    if (digits == 0 || end != text + len || port == 0 || port > UINT16_MAX ||
        !set_name(host, text, digits - 1))
        return false;
    host->port = (uint16_t)port;
    return true;
}

bool redlock__host_equals(const struct redlock__host *a, const struct redlock__host *b)
{
    return a->port == b->port && strcmp(a->name, b->name) == 0;
}

const char *redlock__hash_tag(const char *key, size_t len, size_t *tag_len)
{
    const char *open = memchr(key, '{', len);
    const char *close = open == NULL ? NULL : memchr(open, '}', len - (size_t)(open - key));

    if (close == NULL || close == open + 1)
        return NULL;
    *tag_len = (size_t)(close - open) - 1;
    return open + 1;
}

uint32_t redlock__key_slot(const char *key, size_t len)
{
    const char *tag = redlock__hash_tag(key, len, &len);
    uint32_t crc = 0; /* CRC-16/XMODEM */

    for (size_t i = 0; i < len; i++) {
        crc ^= (uint32_t)(unsigned char)(tag != NULL ? tag : key)[i] << 8;
        for (int bit = 0; bit < 8; bit++)
            crc = (crc & 0x8000) != 0 ? crc << 1 ^ 0x1021 : crc << 1;
    }
    return crc % REDLOCK__HASH_SLOTS;
}

void redlock__slot_tag(uint32_t slot, char tag[2])
{
    /* Four checksums give the slot. Run the CRC backwards until the result has no closing brace. */
    do {
        uint32_t bits = slot;

        for (int bit = 0; bit < 16; bit++)
            bits = (bits & 1) != 0 ? (bits ^ 0x11021) >> 1 : bits >> 1;
        tag[0] = (char)(bits >> 8);
        tag[1] = (char)bits;
        slot += REDLOCK__HASH_SLOTS;
    } while (tag[0] == '}' || tag[1] == '}');
}

bool redlock__parse_redirect(const char *error, uint32_t *slot, struct redlock__host *host)
{
    char *end;

    *slot = (uint32_t)strtoul(error + strcspn(error, " "), &end, 10);
    return *end == ' ' && redlock__host_parse(end + 1, strlen(end + 1), host);
}

/* Return the field `index` places after the one at `text`, or the end of the line. */
static const char *skip_fields(const char *text, int index)
{
    for (; index > 0; index--) {
        text += strcspn(text, " \n");
        text += *text == ' ';
    }
    return text;
}

/* Return true if the comma-separated field at `flags` contains `flag`. */
static bool has_flag(const char *flags, const char *flag)
{
    for (;; flags++) {
        size_t len = strcspn(flags, ", \n");

        if (len == strlen(flag) && memcmp(flags, flag, len) == 0)
            return true;
        flags += len;
        if (*flags != ',')
            return false;
    }
}

/* Parse "ip:port@bus[,hostname]" into *host. The host name is preferred, as certificates have it.
 */
static bool parse_node_address(const char *field, struct redlock__host *host)
{
    const char *name = field + strcspn(field, ", \n");

    return redlock__host_parse(field, strcspn(field, "@ \n"), host) &&
           (*name != ',' || set_name(host, name + 1, strcspn(name + 1, ", \n")));
}

/* Return the number of slots in the ranges at `field`, or 0 if `slot` is not among them. */
static unsigned long count_slots(const char *field, uint32_t slot)
{
    unsigned long count = 0;
    bool found = false;

    /* A slot in brackets is migrating, and is also listed in the ranges of its source. */
    for (; *field >= '0' && *field <= '9'; field = skip_fields(field, 1)) {
        char *end;
        unsigned long first = strtoul(field, &end, 10);
        unsigned long last = *end == '-' ? strtoul(end + 1, NULL, 10) : first;

        found |= first <= slot && slot <= last;
        count += last - first + 1;
    }
    return found ? count : 0;
}

bool redlock__parse_cluster_nodes(const char *text, const struct redlock__host *source,
                                  uint32_t slot, struct redlock__cluster_view *view)
{
    const char *own_address = NULL; /* set if `source` has the slot */
    bool found = false;

    view->peer_count = 0;
    for (const char *line = text; *line != '\0';
         line += strcspn(line, "\n"), line += *line == '\n') {
        const char *flags = skip_fields(line, FIELD_FLAGS);
        unsigned long slots = count_slots(skip_fields(line, FIELD_SLOTS), slot);
        /* The address that reached a server is better than the one that it announces. */
        struct redlock__host host = *source;

        if (!has_flag(flags, "myself")) {
            if (!parse_node_address(skip_fields(line, FIELD_ADDRESS), &host))
                continue;
            if (!has_flag(flags, "fail") && view->peer_count < REDLOCK__MAX_PEERS)
                view->peers[view->peer_count++] = host;
        }
        if (slots == 0)
            continue;
        found = true;
        own_address = has_flag(flags, "myself") ? skip_fields(line, FIELD_ADDRESS) : NULL;
        view->primary = host;
        view->epoch = strtoll(skip_fields(line, FIELD_EPOCH), NULL, 10);
        view->serves_all = slots == REDLOCK__HASH_SLOTS;
    }
    /* The configured name may cover several members, so a new connection could reach another. */
    if (own_address != NULL && source->name[0] == '\0' && view->peer_count > 0)
        (void)parse_node_address(own_address, &view->primary);
    return found;
}

void redlock__list_services(const char *info, char *names, size_t size)
{
    static const char label[] = ":name=";
    size_t used = 0;

    (void)snprintf(names, size, "none");
    while (used < size && (info = strstr(info, label)) != NULL) {
        info += strlen(label);
        used += (size_t)snprintf(names + used, size - used, "%s%.*s", used > 0 ? ", " : "",
                                 (int)strcspn(info, ",\r\n"), info);
    }
}
