#include "testkit/uris.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int uris_new_client(const char *const *uris, size_t count, const redlock_options *options,
                    redlock_client **client, redlock_error *error)
{
    size_t size = 1;
    char *list, *end;
    int rc;

    for (size_t i = 0; i < count; i++)
        size += strlen(uris[i]) + 1;
    list = end = calloc(size, 1);
    if (list == NULL) {
        (void)snprintf(error->message, sizeof error->message, "out of memory");
        return REDLOCK_ERR_MEMORY;
    }
    for (size_t i = 0; i < count; i++)
        end += sprintf(end, "%s%s", i > 0 ? "," : "", uris[i]);
    rc = redlock_client_new(list, options, client, error);
    free(list);
    return rc;
}
