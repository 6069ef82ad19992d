/*
 * Redaction of text that may be a misplaced URI, shared by the command-line tools.
 *
 * A mistyped URI has no reliable structure, so this does not look for the password. It hides
 * everything after the scheme, unless that is clearly only an address.
 */
#ifndef COMMON_REDACT_H
#define COMMON_REDACT_H

#include <ctype.h>
#include <stdbool.h>
#include <string.h>
#include <strings.h>

/* Return how much of an unknown option may be quoted: its name, without anything attached to it. */
static inline size_t redact_option_length(const char *word)
{
    size_t length = 2;

    if (strncmp(word, "--", 2) != 0)
        return strnlen(word, 2);
    while (isalpha((unsigned char)word[length]) || word[length] == '-')
        length++;
    return length;
}

/* Return the length of "://" at `text`, where one character may be wrong or missing, or else 0. */
static inline size_t redact_match_separator(const char *text)
{
    if (text[0] != '\0' && strncmp(text + 1, "//", 2) == 0)
        return 3;
    if (strncmp(text, ":/", 2) == 0 || strncmp(text, "//", 2) == 0)
        return 2;
    /* A key such as "redis:1/jobs" is not a typing error. */
    return text[0] == ':' && text[1] != '\0' && !isalnum((unsigned char)text[1]) && text[2] == '/'
               ? 3
               : 0;
}

/* Return the length of a node URI's scheme and separator at `text`, or 0 if there is none. */
static inline size_t redact_match_node_scheme(const char *text)
{
    static const char *const endings[] = {"rediss", "redis", "valkeys",
                                          "valkey", "unix",  "sentinel"};

    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++) {
        size_t length = strlen(endings[i]);

        if (strncasecmp(text, endings[i], length) == 0 && redact_match_separator(text + length) > 0)
            return length + redact_match_separator(text + length);
    }
    return 0;
}

/* Return the end of the host and optional port at `text`. */
static inline const char *redact_skip_address(const char *text)
{
    const char *end = text + (*text == '[' ? strcspn(text, "]@") : 0);

    end += strcspn(end, ":@/?#,' \t\n");
    if (end > text && end[0] == ':' && isdigit((unsigned char)end[1]))
        end += 1 + strspn(end + 1, "0123456789");
    return end;
}

/* Return true if `rest`, which follows the scheme of a node URI, may contain credentials. */
static inline bool redact_node_may_have_secret(const char *rest)
{
    const char *end = redact_skip_address(rest);

    if (*end == '/')
        end += 1 + strspn(end + 1, "0123456789");
    if (strpbrk(rest, "@=?") != NULL)
        return true;
    /* Otherwise a password needs a colon, and a mistyped "@" leaves text after a false port. */
    if (*end == '\0' || *end == '\'')
        return false;
    return !isspace((unsigned char)*rest) && strchr(rest, ':') != NULL;
}

/* Return true if `rest`, which follows a scheme, is the placeholder in one of our own hints. */
static inline bool redact_is_placeholder(const char *rest)
{
    return strncmp(rest, "HOST:PORT", strlen("HOST:PORT")) == 0 &&
           strcspn(rest, "@=?") >= strcspn(rest, " ");
}

/*
 * Overwrite `text` with asterisks from the first URI that may have credentials, leaving its scheme.
 * Return true if there was one. Other kinds of URI than those of nodes are common as keys, so an
 * '@' in their path or query is left alone.
 */
static inline bool redact_credentials(char *text)
{
    for (char *at = text; *at != '\0'; at++) {
        size_t scheme = redact_match_node_scheme(at);
        bool hide = scheme > 0 && redact_node_may_have_secret(at + scheme);

        if (scheme == 0 && strncmp(at, "://", 3) == 0) {
            const char *end = redact_skip_address(at + 3);

            scheme = 3;
            hide = *end == ':' || *end == '@' || strstr(at, "password=") != NULL;
        }
        if (hide && !redact_is_placeholder(at + scheme)) {
            memset(at + scheme, '*', strlen(at + scheme));
            return true;
        }
    }
    return false;
}

#endif
