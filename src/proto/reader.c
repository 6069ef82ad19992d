/*
 * Wraps the hiredis reply parser and limits the memory that a server can make it allocate.
 */
#include "proto/reader.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "util/error.h"

enum {
    MAX_ELEMENTS = REDLOCK_MAX_PERMITS, /* MGET of a semaphore is the longest array */
    MAX_STRING = 512 * 1024 * 1024,     /* the default of proto-max-bulk-len */
    TRUNCATED_LEN = 1024
};

/* Create a hiredis array reply. If it is nested or exceeds MAX_ELEMENTS, flag the refusal and
 * return NULL, which fails the parser. */
static void *create_bounded_array(const redisReadTask *task, redlock__array_size elements)
{
    struct redlock__reader *reader = task->privdata;

    if (task->parent != NULL || elements > MAX_ELEMENTS) {
        reader->array_refused = true;
        return NULL;
    }
    return reader->create_array(task, elements);
}

int redlock__reader_check_hiredis(redlock_error *error)
{
    static const char sample[] = "+OK\r\n";
    redisReader *parser = redisReaderCreate();
    void *parsed = NULL;
    int rc = REDLOCK_ERR_MEMORY;

    if (parser != NULL && redisReaderFeed(parser, sample, strlen(sample)) == REDIS_OK &&
        redisReaderGetReply(parser, &parsed) == REDIS_OK && parsed != NULL) {
        const redisReply *reply = parsed;

        /* Test reply->len before the parser's fields. Its offset changed in hiredis 1.0, but lies
         * inside the reply in either layout, so it is always safe to read. If it is wrong, the
         * remaining tests are skipped. They could read beyond the end of another version's parser.
         */
        bool matches = reply->len == strlen("OK") && parser->ridx == -1 && parser->fn != NULL &&
                       parser->reply == NULL;

        rc = matches ? 0 : REDLOCK_ERR_UNSUPPORTED;
        freeReplyObject(parsed);
    }
    if (parser != NULL)
        redisReaderFree(parser);
    if (rc != REDLOCK_ERR_UNSUPPORTED)
        return redlock__result(error, rc);
    return redlock__fail(error, rc,
                         "libredlock was built with hiredis %d.%d, but this program contains an "
                         "incompatible version. Build both with the same hiredis, or compile the "
                         "program's copy with -fvisibility=hidden.",
                         HIREDIS_MAJOR, HIREDIS_MINOR);
}

bool redlock__reader_open(struct redlock__reader *reader)
{
    redisReader *parser = redisReaderCreate();

    if (parser == NULL)
        return false;
    reader->functions = *parser->fn;
    reader->functions.createArray = create_bounded_array;
    reader->create_array = parser->fn->createArray;
    reader->array_refused = false;
    reader->received = 0;
    parser->fn = &reader->functions;
    parser->privdata = reader;
    reader->parser = parser;
    return true;
}

void redlock__reader_close(struct redlock__reader *reader)
{
    if (reader->parser != NULL)
        redisReaderFree(reader->parser);
    reader->parser = NULL;
    reader->received = reader->discard = 0;
}

bool redlock__reader_feed(struct redlock__reader *reader, const char *data, size_t len)
{
    size_t skipped = len < reader->discard ? len : reader->discard;

    if (reader->parser == NULL)
        return true;
    reader->discard -= skipped;
    reader->received += len - skipped;
    return redisReaderFeed(reader->parser, data + skipped, len - skipped) == REDIS_OK;
}

bool redlock__reader_is_in_reply(const struct redlock__reader *reader)
{
    return reader->received > 0 || reader->discard > 0;
}

/* Point *error at "protocol error: `detail`", stored in the reader. Return NULL. */
static redisReply *report_protocol_error(struct redlock__reader *reader, const char **error,
                                         const char *detail)
{
    (void)snprintf(reader->error, sizeof reader->error, "protocol error: %s", detail);
    *error = reader->error;
    return NULL;
}

/* Report a protocol error for a reply whose first byte is not a RESP2 type. Return NULL. */
static redisReply *report_invalid_type(struct redlock__reader *reader, const char **error,
                                       char first)
{
    char text[128];

    (void)snprintf(text, sizeof text, "a reply starts with byte 0x%02x%s",
                   (unsigned)(unsigned char)first,
                   first == 0x15 ? "; this looks like a TLS port, so use rediss://HOST:PORT" : "");
    return report_protocol_error(reader, error, text);
}

/* Return the first TRUNCATED_LEN bytes of an oversized, incomplete bulk string as a reply that the
 * caller frees. Replace reader->parser with a new one, and skip the rest of the string as it
 * arrives. Return NULL for any other reply, a length above MAX_STRING, or if out of memory. */
static redisReply *truncate_string(struct redlock__reader *reader)
{
    redisReader *parser = reader->parser;
    redisReadTask task = {.type = REDIS_REPLY_STRING};
    redisReply *reply;
    char *body;
    /* hiredis has consumed the type byte, and its buffer ends with NUL. Any other top-level reply
     * would have been complete at the first CRLF. */
    long long len = strtoll(parser->buf + parser->pos, &body, 10);
    long long received;

    if (parser->ridx != 0 || strncmp(body, "\r\n", 2) != 0 || len > MAX_STRING)
        return NULL;
    body += 2;
    received = parser->buf + parser->len - body;
    if (received < TRUNCATED_LEN || received > len + 2 || !redlock__reader_open(reader))
        return NULL;
    reader->discard = (size_t)(len + 2 - received);
    reply = reader->functions.createString(&task, body, TRUNCATED_LEN);
    redisReaderFree(parser);
    return reply;
}

redisReply *redlock__reader_next(struct redlock__reader *reader, const char **error)
{
    redisReader *parser = reader->parser;
    void *reply = NULL;
    char text[64];

    *error = NULL;
    if (parser == NULL || parser->len == parser->pos)
        return NULL;
    char first = parser->buf[parser->pos]; /* the type byte, if no reply is in progress */
    if (parser->ridx < 0 && memchr("+-:$*", first, 5) == NULL)
        return report_invalid_type(reader, error, first);
    if (redisReaderGetReply(parser, &reply) != REDIS_OK) {
        if (reader->array_refused)
            return report_protocol_error(reader, error, "a long or nested array");
        if (parser->err != REDIS_ERR_OOM)
            return report_protocol_error(reader, error, parser->errstr);
        *error = parser->errstr;
        return NULL;
    }
    if (reply != NULL) {
        reader->received = parser->len - parser->pos;
    } else if (reader->received > REDLOCK__MAX_REPLY) {
        reply = truncate_string(reader);
        if (reply != NULL)
            return reply;
        (void)snprintf(text, sizeof text, "a reply of more than %d bytes", REDLOCK__MAX_REPLY);
        return report_protocol_error(reader, error, text);
    }
    return reply;
}
