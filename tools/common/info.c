#include "common/info.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool info_get_text(const char *info, const char *name, char *value, size_t size)
{
    size_t length = strlen(name);

    for (const char *line = info; line != NULL; line = strchr(line, '\n')) {
        line += strspn(line, "\n");
        if (strncmp(line, name, length) == 0 && line[length] == ':') {
            line += length + 1;
            (void)snprintf(value, size, "%.*s", (int)strcspn(line, "\r\n"), line);
            return true;
        }
    }
    value[0] = '\0';
    return false;
}

int64_t info_get_number(const char *info, const char *name)
{
    char value[32];

    return info_get_text(info, name, value, sizeof value) ? strtoll(value, NULL, 10) : -1;
}
