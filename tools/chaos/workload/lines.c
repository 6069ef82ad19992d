#include "chaos/workload/lines.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "chaos/history/history.h"
#include "common/clock.h"

static bool wait_readable(int fd, int64_t deadline_ns)
{
    struct pollfd input = {.fd = fd, .events = POLLIN};
    int rc;

    do
        rc = poll(&input, 1, clock_poll_timeout(deadline_ns, history_now()));
    while (rc < 0 && errno == EINTR);
    return rc > 0;
}

static void fill_buffer(struct line_reader *reader)
{
    ssize_t count;

    reader->end -= reader->start;
    memmove(reader->buffer, reader->buffer + reader->start, reader->end);
    reader->start = 0;
    count = read(reader->fd, reader->buffer + reader->end, sizeof reader->buffer - reader->end);
    if (count > 0)
        reader->end += (size_t)count;
    else if (count == 0 || errno != EINTR)
        reader->closed = true;
}

char *lines_read(struct line_reader *reader, int64_t deadline_ns)
{
    for (;;) {
        char *line = reader->buffer + reader->start;
        char *newline = memchr(line, '\n', reader->end - reader->start);

        if (newline != NULL) {
            *newline = '\0';
            reader->start += (size_t)(newline - line) + 1;
            return line;
        }
        if (reader->closed || !wait_readable(reader->fd, deadline_ns))
            return NULL;
        fill_buffer(reader);
    }
}

json_t *lines_read_json(struct line_reader *reader, int64_t deadline_ns)
{
    const char *line = lines_read(reader, deadline_ns);

    return line != NULL ? json_loads(line, 0, NULL) : NULL;
}

bool lines_send_json(int fd, json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT);
    size_t length, sent = 0;

    json_decref(value);
    if (text == NULL)
        return false;
    length = strlen(text);
    text[length++] = '\n'; /* replaces the terminator */
    while (sent < length) {
        ssize_t count = send(fd, text + sent, length - sent, MSG_NOSIGNAL);

        if (count >= 0)
            sent += (size_t)count;
        else if (errno != EINTR)
            break;
    }
    free(text);
    return sent == length;
}
