/*
 * A ring buffer of log lines.
 */
#include "util/log.h"

#include <stdio.h>
#include <string.h>

void redlock__log_write(struct redlock__log *log, int level, const char *subject,
                        const char *message)
{
    uint32_t index = (log->first + log->count) % REDLOCK__LOG_LINES;

    if (!redlock__log_wants(log, level))
        return;
    if (log->count == REDLOCK__LOG_LINES)
        log->first = (log->first + 1) % REDLOCK__LOG_LINES;
    else
        log->count++;
    log->lines[index].level = level;
    (void)snprintf(log->lines[index].text, sizeof log->lines[index].text, "%s%s%s",
                   subject != NULL ? subject : "", subject != NULL ? ": " : "", message);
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
