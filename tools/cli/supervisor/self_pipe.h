/* A pipe that carries events from signal handlers, threads and callbacks to the main loop. */
#ifndef CLI_SUPERVISOR_SELF_PIPE_H
#define CLI_SUPERVISOR_SELF_PIPE_H

#include <stdint.h>

/* The value of an event about a lock is the index of its key. */
enum event_kind {
    EVENT_SIGNAL = 1, /* value: its number */
    EVENT_ACQUIRED,   /* value: the result of redlock_acquire() */
    EVENT_OUTAGE,     /* an attempt of that call has met an outage */
    EVENT_RENEWED,    /* deadline_ns: the new one */
    EVENT_SHORTENED,  /* deadline_ns: the new one */
    EVENT_FAILING,
    EVENT_LOST
};

struct event {
    int32_t kind;
    int32_t value;
    int64_t deadline_ns;
};

struct self_pipe {
    int read_fd; /* to poll */
    int write_fd;
};

/* Open a non-blocking, close-on-exec pipe. Return 0, or -1 and set errno. */
int self_pipe_open(struct self_pipe *events);
void self_pipe_close(struct self_pipe *events);

/* Post an event, or drop it if the pipe is full. Async-signal-safe. */
void self_pipe_post(const struct self_pipe *events, enum event_kind kind, int value,
                    int64_t deadline_ns);

/* Post an event, waiting for space if necessary. */
void self_pipe_post_blocking(const struct self_pipe *events, enum event_kind kind, int value);

/* Take the oldest event. Return 1, or 0 if there is none. */
int self_pipe_next(const struct self_pipe *events, struct event *event);

/* Make `fd` close-on-exec and optionally non-blocking. Return 0, or -1 and set errno. */
int self_pipe_prepare_fd(int fd, int nonblocking);

#endif
