/* Redaction of URI credentials, shared by the command-line tools. */
#ifndef TOOLS_REDACT_H
#define TOOLS_REDACT_H

#include <stdbool.h>
#include <string.h>

/*
 * Overwrite the credentials of every URI in `text` with asterisks. Return true if there were any.
 *
 * A mistyped URI may contain unescaped characters. The user information therefore extends to the
 * last '@' before the next URI, and a password parameter extends to the next URI. Another URI can
 * begin only after a comma or white space.
 */
static inline bool redact_credentials(char *text)
{
    bool found = false;

    for (char *uri = strstr(text, "://"); uri != NULL;) {
        char *start = uri + strlen("://");
        char *next = strstr(start + strcspn(start, ", \t\n"), "://");
        char *end = next != NULL ? next : start + strlen(start);
        char *parameter = strstr(start, "password=");
        char *host = end;

        while (host > start && host[-1] != '@')
            host--;
        if (host > start) {
            memset(start, '*', (size_t)(host - 1 - start));
            found = true;
        }
        if (parameter != NULL && parameter < end) {
            parameter += strlen("password=");
            memset(parameter, '*', (size_t)(end - parameter));
            found = true;
        }
        uri = next;
    }
    return found;
}

#endif
