/* Line-oriented I/O between the harness, its workers and external clients. */
#ifndef CHAOS_WORKLOAD_LINES_H
#define CHAOS_WORKLOAD_LINES_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    LINES_BUFFER_SIZE = 64 * 1024
};

/* Initialize a reader by setting `fd` and zeroing the rest. The caller closes the descriptor. */
struct line_reader {
    int fd;
    bool closed;       /* The input ended, failed or had a line that exceeds the buffer. */
    size_t start, end; /* the unread part of the buffer */
    char buffer[LINES_BUFFER_SIZE];
};

/* Return the next line without its newline. It is valid until the next call. Returns NULL if the
 * reader is closed or history_now() reaches the deadline, which may be CLOCK_NEVER. */
char *lines_read(struct line_reader *reader, int64_t deadline_ns);

/* Read a line like lines_read(), and parse it. The caller owns the result. */
json_t *lines_read_json(struct line_reader *reader, int64_t deadline_ns);

/* Send a value to a socket as one line, and take ownership of it. Returns false on failure. */
bool lines_send_json(int fd, json_t *value);

#endif
