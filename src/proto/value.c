/*
 * Formatting and recognition of lock values. value.h describes the format.
 */
#include "proto/value.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char tag[] = ":redlock";
static const char hex_digits[] = "0123456789abcdef";

_Static_assert(REDLOCK__VALUE_DIGITS + sizeof tag + 1 + REDLOCK_MAX_LABEL_LEN <= REDLOCK_OWNER_LEN,
               "the longest value must fit");

struct redlock__value redlock__value_format(const uint8_t random[REDLOCK__VALUE_BYTES],
                                            const char *label)
{
    struct redlock__value value = {0};
    char *end = value.text;

    for (size_t i = 0; i < REDLOCK__VALUE_BYTES; i++) {
        *end++ = hex_digits[random[i] >> 4];
        *end++ = hex_digits[random[i] & 15];
    }
    memcpy(end, tag, sizeof tag);
    end += strlen(tag);
    if (label != NULL && label[0] != '\0') {
        assert(strlen(label) <= REDLOCK_MAX_LABEL_LEN);
        *end++ = ':';
        memcpy(end, label, strlen(label) + 1);
    }
    return value;
}

void redlock__value_set_client(uint8_t random[REDLOCK__VALUE_BYTES], uint32_t client_id)
{
    for (size_t i = 0; i < sizeof client_id; i++)
        random[REDLOCK__VALUE_BYTES - 1 - i] = (uint8_t)(client_id >> (8 * i));
}

uint32_t redlock__value_client(const char *value)
{
    if (redlock_owner_label(value) == NULL)
        return 0;
    return (uint32_t)strtoul(value + REDLOCK__VALUE_DIGITS - 2 * sizeof(uint32_t), NULL, 16);
}

struct redlock__value redlock__value_released(const char *value)
{
    struct redlock__value released;

    assert(redlock_owner_label(value) != NULL);
    (void)snprintf(released.text, sizeof released.text, "%s", value);
    memset(released.text + REDLOCK__VALUE_DIGITS / 2, '0', REDLOCK__VALUE_DIGITS / 2);
    return released;
}

bool redlock__is_printable(const char *text, size_t max_len)
{
    for (size_t i = 0; text[i] != '\0'; i++)
        if (i == max_len || text[i] < ' ' || text[i] > '~')
            return false;
    return true;
}

const char *redlock_owner_label(const char *owner)
{
    const char *rest;

    if (owner == NULL || strspn(owner, hex_digits) != REDLOCK__VALUE_DIGITS ||
        strncmp(owner + REDLOCK__VALUE_DIGITS, tag, strlen(tag)) != 0)
        return NULL;
    rest = owner + REDLOCK__VALUE_DIGITS + strlen(tag);
    if (rest[0] == '\0')
        return rest;
    return rest[0] == ':' && strlen(rest + 1) <= REDLOCK_MAX_LABEL_LEN ? rest + 1 : NULL;
}

bool redlock__value_is_released(const char *value)
{
    return redlock_owner_label(value) != NULL &&
           strspn(value + REDLOCK__VALUE_DIGITS / 2, "0") == REDLOCK__VALUE_DIGITS / 2;
}
