#ifndef REDLOCK__LOG_H
#define REDLOCK__LOG_H

#include <stdbool.h>
#include <stdint.h>

enum {
    REDLOCK__LOG_LINES = 64, /* kept until pulled; the oldest are dropped */
    REDLOCK__LOG_LEN = 512
};

struct redlock__log_line {
    int level;
    char text[REDLOCK__LOG_LEN];
};

struct redlock__log {
    struct redlock__log_line lines[REDLOCK__LOG_LINES];
    uint32_t first;
    uint32_t count;
    uint32_t muted_levels;
};

/* Keeps a line for the application's log. */
void redlock__log_write(struct redlock__log *log, int level, const char *address, const char *what);

bool redlock__log_pull(struct redlock__log *log, int *level, char line[REDLOCK__LOG_LEN]);

#endif
