/* Fields of a reply to the Redis INFO command. `info` is the text of the reply, or NULL. */
#ifndef COMMON_INFO_H
#define COMMON_INFO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Copy a field's value, truncated to fit. Return false and store "" if the field is missing. */
bool info_get_text(const char *info, const char *name, char *value, size_t size);
/* Return a field's integer value, or -1 if the field is missing. */
int64_t info_get_number(const char *info, const char *name);

#endif
