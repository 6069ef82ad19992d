/*
 * Formats and parses the membership record. It consists of name=value fields in a fixed order, so
 * that it is readable in redis-cli. The first field is the format version. A node whose record has
 * an unknown version cannot vote.
 */
#include "proto/record.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define PREVIOUS_FIELD " previous_max_ttl_ms=" /* omitted if the value is 0 */

void redlock__record_format(const struct redlock__record *record, char text[REDLOCK__RECORD_LEN])
{
    char previous[48] = "";

    if (record->previous_max_ttl_ms > 0)
        (void)snprintf(previous, sizeof previous, PREVIOUS_FIELD "%" PRId64,
                       record->previous_max_ttl_ms);
    (void)snprintf(text, REDLOCK__RECORD_LEN,
                   "redlock=1 group=%016" PRIx64 " member=%" PRIu32 " n=%" PRIu32 " quorum=%" PRIu32
                   " max_ttl_ms=%" PRId64 " durable=%d retired=%d run=%.40s offset=%" PRId64 "%s",
                   record->membership_id, record->member, record->node_count, record->quorum,
                   record->max_ttl_ms, record->durable, record->retired, record->run_id,
                   record->second_offset, previous);
}

bool redlock__record_parse(const char *text, struct redlock__record *record)
{
    struct redlock__record parsed = {0};
    char canonical[REDLOCK__RECORD_LEN];
    unsigned durable, retired;

    if (sscanf(text,
               "redlock=1 group=%16" SCNx64 " member=%5" SCNu32 " n=%5" SCNu32 " quorum=%5" SCNu32
               " max_ttl_ms=%15" SCNd64
               " durable=%1u retired=%1u run=%40[0-9a-zA-Z] offset=%19" SCNd64 PREVIOUS_FIELD
               "%15" SCNd64,
               &parsed.membership_id, &parsed.member, &parsed.node_count, &parsed.quorum,
               &parsed.max_ttl_ms, &durable, &retired, parsed.run_id, &parsed.second_offset,
               &parsed.previous_max_ttl_ms) < 9)
        return false;
    parsed.durable = durable == 1;
    parsed.retired = retired == 1;
    redlock__record_format(&parsed, canonical);
    if (strcmp(canonical, text) != 0 || parsed.max_ttl_ms < 1 ||
        parsed.max_ttl_ms > REDLOCK_MAX_TTL_MS || parsed.previous_max_ttl_ms > REDLOCK_MAX_TTL_MS)
        return false;
    *record = parsed;
    return true;
}
