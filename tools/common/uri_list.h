/* The value of --node in the test tools, which is a list of URIs separated by commas or spaces. */
#ifndef COMMON_URI_LIST_H
#define COMMON_URI_LIST_H

#include <stdlib.h>
#include <string.h>

#include "redlock.h"

/*
 * Append copies of the URIs in `list` to `uris`, which has *count of REDLOCK_MAX_NODES entries. The
 * caller frees them. Return NULL, or a static message that does not quote the list.
 */
static inline const char *uri_list_append(const char *list, char **uris, unsigned *count)
{
    static const char separators[] = ", \t\r\n";
    unsigned first = *count;

    while (*(list += strspn(list, separators)) != '\0') {
        size_t length = strcspn(list, separators);
        char *uri;

        if (*count == REDLOCK_MAX_NODES)
            return "there are more than 31 nodes";
        uri = strndup(list, length);
        if (uri == NULL)
            return "out of memory";
        uris[(*count)++] = uri;
        /* A piece of a password must not become an address, which messages print. */
        if (*count > first + 1 && strstr(uri, "://") == NULL)
            return "each URI in a list needs its scheme; in a password, write a comma as %2C and a "
                   "space as %20";
        list += length;
    }
    return *count > first ? NULL : "the URI is empty";
}

#endif
