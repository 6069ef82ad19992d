/*
 * A ring buffer of log lines.
 */
#include "util/log.h"

#include <stdio.h>
#include <string.h>

void redlock__log_write(struct redlock__log *log, int level, const char *address,
                        const char *message)
{
    uint32_t slot = (log->first + log->count) % REDLOCK__LOG_LINES;

    if ((log->muted_levels >> level & 1) != 0)
        return;
    if (log->count == REDLOCK__LOG_LINES)
        log->first = (log->first + 1) % REDLOCK__LOG_LINES;
    else
        log->count++;
    log->lines[slot].level = level;
    (void)snprintf(log->lines[slot].text, sizeof log->lines[slot].text, "%s: %s", address, message);
}

bool redlock__log_pull(struct redlock__log *log, int *level, char line[REDLOCK__LOG_LEN])
{
    const struct redlock__log_line *first = &log->lines[log->first];

    if (log->count == 0)
        return false;
    *level = first->level;
    memcpy(line, first->text, sizeof first->text);
    log->first = (log->first + 1) % REDLOCK__LOG_LINES;
    log->count--;
    return true;
}
