/*
 * Parses fencing state and chooses fencing tokens.
 */
#include "proto/fence.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "util/arith.h"

void redlock__epoch_format(const struct redlock__epoch *epoch, char text[REDLOCK__EPOCH_LEN])
{
    (void)snprintf(text, REDLOCK__EPOCH_LEN,
                   "group=%016" PRIx64 " n=%" PRIu32 " quorum=%" PRIu32 " marker=%016" PRIx64
                   " base=%" PRId64,
                   epoch->group, epoch->node_count, epoch->quorum, epoch->marker_id, epoch->number);
}

bool redlock__epoch_parse(const char *text, struct redlock__epoch *epoch)
{
    struct redlock__epoch parsed = {0};
    char canonical[REDLOCK__EPOCH_LEN];

    if (sscanf(text,
               "group=%16" SCNx64 " n=%2" SCNu32 " quorum=%2" SCNu32 " marker=%16" SCNx64
               " base=%16" SCNd64,
               &parsed.group, &parsed.node_count, &parsed.quorum, &parsed.marker_id,
               &parsed.number) != 5)
        return false;
    redlock__epoch_format(&parsed, canonical);
    if (strcmp(canonical, text) != 0 || parsed.number < 0 || parsed.number > REDLOCK__FENCE_MAX)
        return false;
    *epoch = parsed;
    return true;
}

/* Parse a decimal number at *at and advance past it, so that "1.25" gives `value` 125 and
 * `decimals` 2. Return false if `value` exceeds REDLOCK__FENCE_MAX. Text without digits gives 0. */
static bool read_digits(const char **at, int64_t *value, int *decimals)
{
    bool point = false;

    *value = *decimals = 0;
    for (; (**at >= '0' && **at <= '9') || (**at == '.' && !point); (*at)++) {
        if (**at == '.') {
            point = true;
            continue;
        }
        *value = *value * 10 + (**at - '0');
        *decimals += point;
        if (*value > REDLOCK__FENCE_MAX)
            return false;
    }
    return true;
}

/* strtod() is unsuitable here because its decimal point depends on the locale. */
bool redlock__fence_parse(const char *text, int64_t *number)
{
    int decimals, exponent = 0;
    int64_t value;

    if (*text < '0' || *text > '9' || !read_digits(&text, &value, &decimals))
        return false;
    if (text[0] == 'e' && text[1] == '+' && text[2] != '\0')
        for (text += 2; *text >= '0' && *text <= '9' && exponent < 100; text++)
            exponent = exponent * 10 + (*text - '0');
    if (*text != '\0')
        return false;
    for (; decimals > exponent; decimals--, value /= 10)
        if (value % 10 != 0)
            return false;
    for (; decimals < exponent && value <= REDLOCK__FENCE_MAX; decimals++)
        value *= 10;
    if (value > REDLOCK__FENCE_MAX)
        return false;
    *number = value;
    return true;
}

int64_t redlock__fence_choose(const int64_t *proposals, uint32_t granted, uint32_t *committed)
{
    int64_t token = 0;

    for (uint32_t i = 0; granted >> i != 0; i++)
        if (redlock__has_node(granted, i))
            token = redlock__max(token, proposals[i]);
    *committed = 0;
    for (uint32_t i = 0; granted >> i != 0; i++)
        if (redlock__has_node(granted, i) && proposals[i] == token)
            *committed |= redlock__node_bit(i);
    return token;
}
