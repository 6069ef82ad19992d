/*
 * Permit keys and sets of permits.
 */
#include "proto/permits.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    INFIX_LEN = sizeof REDLOCK_PERMIT_INFIX - 1,
    MAX_DIGITS = 3
};

void redlock__permits_add_all(struct redlock__permits *permits,
                              const struct redlock__permits *other)
{
    for (size_t i = 0; i < sizeof permits->words / sizeof permits->words[0]; i++)
        permits->words[i] |= other->words[i];
}

uint32_t redlock__permits_take(struct redlock__permits *permits)
{
    uint32_t number = 1;

    if (redlock__permits_is_empty(permits))
        return 0;
    while (!redlock__permits_has(permits, number))
        number++;
    redlock__permits_remove(permits, number);
    return number;
}

bool redlock__permits_is_empty(const struct redlock__permits *permits)
{
    static const struct redlock__permits empty;

    return memcmp(permits, &empty, sizeof empty) == 0;
}

size_t redlock__permit_key(char key[REDLOCK__PERMIT_KEY_LEN], const char *name, size_t name_len,
                           uint32_t number)
{
    assert(name_len <= REDLOCK_MAX_KEY_LEN);
    memcpy(key, name, name_len);
    return name_len +
           (size_t)snprintf(key + name_len, REDLOCK__PERMIT_KEY_LEN - name_len, "%" PRIu32, number);
}

uint32_t redlock__permit_number(const char *key, size_t key_len, size_t *name_len)
{
    size_t len = key_len;
    uint32_t number = 0;

    while (len > 0 && key_len - len < MAX_DIGITS && key[len - 1] >= '0' && key[len - 1] <= '9')
        len--;
    if (len == key_len || len < INFIX_LEN || key[len] == '0' ||
        memcmp(key + len - INFIX_LEN, REDLOCK_PERMIT_INFIX, INFIX_LEN) != 0)
        return 0;
    for (size_t i = len; i < key_len; i++)
        number = 10 * number + (uint32_t)(key[i] - '0');
    if (number > REDLOCK_MAX_PERMITS)
        return 0;
    *name_len = len;
    return number;
}
