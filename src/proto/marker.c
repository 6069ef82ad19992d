/*
 * The marker consists of name=value fields in a fixed order, so that it is readable in redis-cli.
 */
#include "proto/marker.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void redlock__marker_format_head(const struct redlock__marker *marker,
                                 char text[REDLOCK__MARKER_LEN])
{
    (void)snprintf(text, REDLOCK__MARKER_LEN,
                   "run=%s promotion=%s id=%016" PRIx64 " since=", marker->run_id,
                   marker->promotion, marker->id);
}

bool redlock__marker_parse(const char *text, struct redlock__marker *marker)
{
    struct redlock__marker parsed = {0};
    char canonical[REDLOCK__MARKER_LEN];
    size_t used;

    if (sscanf(text,
               "run=%40[0-9a-zA-Z] promotion=%63[0-9a-zA-Z+] id=%16" SCNx64 " since=%16" SCNd64,
               parsed.run_id, parsed.promotion, &parsed.id, &parsed.since_us) != 4)
        return false;
    redlock__marker_format_head(&parsed, canonical);
    used = strlen(canonical);
    (void)snprintf(canonical + used, sizeof canonical - used, "%" PRId64, parsed.since_us);
    if (strcmp(canonical, text) != 0 || parsed.id == 0 || parsed.since_us < 0)
        return false;
    *marker = parsed;
    return true;
}

bool redlock__marker_is_current(const struct redlock__marker *marker, const char *run_id,
                                const char *promotion)
{
    /* Redis forgets a promotion after repl-backlog-ttl, by which time any lost lock has expired. */
    return strcmp(marker->run_id, run_id) == 0 && (strcmp(promotion, REDLOCK__NO_PROMOTION) == 0 ||
                                                   strcmp(promotion, marker->promotion) == 0);
}
