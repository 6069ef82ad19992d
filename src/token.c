#include "token.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    FLAG_COUNTED = 1,
    FLAG_DISTRUSTED = 2,
    FLAG_CUT = 4,
    ALL_FLAGS = 7,

    LIST_DIGITS = 8,
    MAX_CUT_DIGITS = 10,
    NODE_DIGITS = 9
};

_Static_assert(REDLOCK__TOKEN_VALUE_LEN + LIST_DIGITS + MAX_CUT_DIGITS + sizeof ":--" +
                       REDLOCK_MAX_NODES * NODE_DIGITS <=
                   REDLOCK_TOKEN_LEN,
               "the longest token must fit");

static const char hex_digits[] = "0123456789abcdef";

uint32_t redlock__token_run(const char *run_id)
{
    uint32_t hash = UINT32_C(2166136261); /* FNV-1a */

    if (run_id[0] == '\0')
        return 0;
    for (; *run_id != '\0'; run_id++)
        hash = (hash ^ (uint8_t)*run_id) * UINT32_C(16777619);
    return hash != 0 ? hash : 1;
}

void redlock__token_format(const struct redlock__token *token, uint32_t node_count, uint32_t list,
                           char text[REDLOCK_TOKEN_LEN])
{
    int used = snprintf(text, REDLOCK_TOKEN_LEN, "%s:%08" PRIx32 "-%" PRIx64 "-", token->value,
                        list, (uint64_t)token->cut_ms);

    for (uint32_t i = 0; i < node_count; i++) {
        uint32_t flags = (token->counted >> i & 1) * FLAG_COUNTED |
                         (token->distrusted >> i & 1) * FLAG_DISTRUSTED |
                         (token->cut >> i & 1) * FLAG_CUT;

        used += snprintf(text + used, REDLOCK_TOKEN_LEN - (size_t)used, "%" PRIx32 "%08" PRIx32,
                         flags, token->runs[i]);
    }
}

/* Read `min` to `max` hexadecimal digits and advance `*text`. Returns false if there are too few.
 */
static bool read_hex(const char **text, size_t min, size_t max, uint64_t *number)
{
    char digits[MAX_CUT_DIGITS + 1] = "";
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

/* Read the NODES field. Returns false unless it has exactly `node_count` valid entries. */
static bool read_nodes(const char *text, uint32_t node_count, struct redlock__token *token)
{
    for (uint32_t i = 0; i < node_count; i++) {
        uint32_t bit = UINT32_C(1) << i;
        uint64_t flags, run;

        if (!read_hex(&text, 1, 1, &flags) || flags > ALL_FLAGS || !read_hex(&text, 8, 8, &run))
            return false;
        token->counted |= (flags & FLAG_COUNTED) != 0 ? bit : 0;
        token->distrusted |= (flags & FLAG_DISTRUSTED) != 0 ? bit : 0;
        token->cut |= (flags & FLAG_CUT) != 0 ? bit : 0;
        token->runs[i] = (uint32_t)run;
    }
    return *text == '\0';
}

int redlock__token_parse(const char *text, uint32_t node_count, uint32_t list,
                         struct redlock__token *token)
{
    struct redlock__token parsed = {0};
    uint64_t token_list, cut_ms;

    if (strspn(text, hex_digits) != REDLOCK__TOKEN_VALUE_LEN)
        return REDLOCK_ERR_TOKEN;
    memcpy(parsed.value, text, REDLOCK__TOKEN_VALUE_LEN);
    text += REDLOCK__TOKEN_VALUE_LEN;
    if (*text++ != ':' || !read_hex(&text, LIST_DIGITS, LIST_DIGITS, &token_list) ||
        *text++ != '-' || !read_hex(&text, 1, MAX_CUT_DIGITS, &cut_ms) || *text++ != '-')
        return REDLOCK_ERR_TOKEN;
    if (token_list != list)
        return REDLOCK_ERR_NODE_LIST;
    if (!read_nodes(text, node_count, &parsed) || parsed.counted == 0 ||
        cut_ms > REDLOCK_MAX_TTL_MS || (parsed.cut == 0) != (cut_ms == 0))
        return REDLOCK_ERR_TOKEN;
    parsed.cut_ms = (int64_t)cut_ms;
    *token = parsed;
    return 0;
}
