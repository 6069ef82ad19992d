/* Non-blocking output to standard error. */
#ifndef CLI_STDERR_H
#define CLI_STDERR_H

#include <stddef.h>
#include <stdint.h>

/* Write a line that ends in a newline. With `may_wait`, wait up to 100 ms for space. Return 0, or
 * -1 if any of it was dropped. Thread-safe. */
int stderr_write_line(const char *line, size_t length, int may_wait);

/* Return the number of lines dropped since the last successful write. */
int64_t stderr_dropped_lines(void);

#endif
