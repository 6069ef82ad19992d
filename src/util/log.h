/*
 * A bounded queue of log lines. The core never calls the application, so it queues its messages
 * here and the client passes them to the log callback.
 */
#ifndef REDLOCK__LOG_H
#define REDLOCK__LOG_H

#include <stdbool.h>
#include <stdint.h>

enum {
    REDLOCK__LOG_LINES = 64, /* kept until pulled; the oldest are dropped */
    REDLOCK__LOG_LEN = 512
};

struct redlock__log_line {
    int level; /* REDLOCK_LOG_* */
    char text[REDLOCK__LOG_LEN];
};

struct redlock__log {
    struct redlock__log_line lines[REDLOCK__LOG_LINES];
    uint32_t first;        /* index of the oldest line */
    uint32_t count;        /* number of queued lines */
    uint32_t muted_levels; /* bit N is set if level N is discarded */
};

/* Return true unless `level` is muted. */
static inline bool redlock__log_wants(const struct redlock__log *log, int level)
{
    return (log->muted_levels >> level & 1) == 0;
}

/* Queue a copy of "subject: message", truncated to fit REDLOCK__LOG_LEN, for the log callback
 * unless `level` is muted. `subject` may be NULL. A full queue drops its oldest line. */
void redlock__log_write(struct redlock__log *log, int level, const char *subject,
                        const char *message);

/* Remove the oldest line and copy it to `level` and `line`. Return false if the queue is empty. */
bool redlock__log_pull(struct redlock__log *log, int *level, char line[REDLOCK__LOG_LEN]);

#endif
