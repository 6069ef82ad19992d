/* Redaction of URI credentials, shared by the command-line tools. */
#ifndef COMMON_REDACT_H
#define COMMON_REDACT_H

#include <stdbool.h>
#include <string.h>
#include <strings.h>

/* Return the length of the node URI scheme and separator at `text`, or 0 if there is none.
 * Mistyped separators such as ":/" and "//" count. A lone ':' or '/' is common in keys and does
 * not. */
static inline size_t redact_match_node_scheme(const char *text)
{
    static const char *const schemes[] = {"rediss", "redis", "valkeys", "valkey", "unix"};

    for (size_t i = 0; i < sizeof schemes / sizeof schemes[0]; i++) {
        size_t length = strlen(schemes[i]);

        if (strncasecmp(text, schemes[i], length) == 0) {
            size_t separator;

            if (strncasecmp(text + length, "+sentinel", strlen("+sentinel")) == 0)
                length += strlen("+sentinel");
            separator = strspn(text + length, ":;/");

            return separator >= 2 && memchr(text + length, '/', separator) ? length + separator : 0;
        }
    }
    return 0;
}

/* Return the position of the next node URI scheme or "://" in `text`, or the end of the text. */
static inline char *redact_find_uri(char *text)
{
    while (*text != '\0' && redact_match_node_scheme(text) == 0 && strncmp(text, "://", 3) != 0)
        text++;
    return text;
}

/* Return true if the URI authority at `text` is only a host and an optional port. */
static inline bool redact_is_plain_host(const char *text)
{
    if (*text == '[')
        text += strcspn(text, "]@");
    text += strcspn(text, ":@/?#");
    if (text[0] == ':' && text[1] >= '0' && text[1] <= '9')
        text += 1 + strspn(text + 1, "0123456789");
    return strcspn(text, "/?#") == 0;
}

/*
 * Overwrite the credentials of every URI in `text` with asterisks. Return true if there were any.
 *
 * A mistyped URI may contain unescaped characters. The user information therefore extends to the
 * last '@' before the next URI, and a password parameter extends to the next URI. Another URI can
 * begin only after a comma or white space. Other kinds of URI are common as keys, so an '@' in
 * their path or query is left alone.
 */
static inline bool redact_credentials(char *text)
{
    bool found = false;

    for (char *uri = redact_find_uri(text); *uri != '\0';) {
        size_t node_scheme = redact_match_node_scheme(uri);
        char *start = uri + (node_scheme > 0 ? node_scheme : strlen("://"));
        bool plain = node_scheme == 0 && redact_is_plain_host(start);
        char *end = redact_find_uri(plain ? start : start + strcspn(start, ", \t\n"));
        char *parameter = strstr(start, "password=");
        char *host = end;

        while (host > start && host[-1] != '@')
            host--;
        if (host > start && !plain) {
            memset(start, '*', (size_t)(host - 1 - start));
            found = true;
        }
        if (parameter != NULL && parameter < end) {
            parameter += strlen("password=");
            memset(parameter, '*', (size_t)(end - parameter));
            found = true;
        }
        uri = end;
    }
    return found;
}

#endif
