/*
 * See replies.h.
 */
#include "proto/reader.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    MAX_ELEMENTS = 64,
    MAX_STRING = 512 * 1024 * 1024, /* the default of proto-max-bulk-len */
    TRUNCATED_LEN = 1024
};

/* Let hiredis create an array unless it is long or nested. */
static void *make_array(const redisReadTask *task, redlock__array_size elements)
{
    struct redlock__reader *replies = task->privdata;

    if (task->parent != NULL || elements > MAX_ELEMENTS) {
        replies->array_refused = true;
        return NULL;
    }
    return replies->make_array(task, elements);
}

bool redlock__reader_open(struct redlock__reader *replies)
{
    redisReader *reader = redisReaderCreate();

    if (reader == NULL)
        return false;
    replies->functions = *reader->fn;
    replies->functions.createArray = make_array;
    replies->make_array = reader->fn->createArray;
    replies->array_refused = false;
    reader->fn = &replies->functions;
    reader->privdata = replies;
    replies->reader = reader;
    return true;
}

void redlock__reader_close(struct redlock__reader *replies)
{
    if (replies->reader != NULL)
        redisReaderFree(replies->reader);
    replies->reader = NULL;
    replies->discard = 0;
}

bool redlock__reader_feed(struct redlock__reader *replies, const char *data, size_t len)
{
    size_t skipped = len < replies->discard ? len : replies->discard;

    if (replies->reader == NULL)
        return true;
    replies->discard -= skipped;
    return redisReaderFeed(replies->reader, data + skipped, len - skipped) == REDIS_OK;
}

static redisReply *fail(struct redlock__reader *replies, const char **problem, const char *what)
{
    (void)snprintf(replies->problem, sizeof replies->problem, "protocol error: %s", what);
    *problem = replies->problem;
    return NULL;
}

static redisReply *fail_first(struct redlock__reader *replies, const char **problem, char first)
{
    char text[64];

    (void)snprintf(text, sizeof text, "a reply starts with byte 0x%02x%s",
                   (unsigned)(unsigned char)first,
                   first == 0x15 ? ", as one of a TLS port does" : "");
    return fail(replies, problem, text);
}

/* Return the start of the oversized string that the reader is waiting for, and discard the rest.
 * Returns NULL if the incomplete reply is not such a string, or if out of memory. */
static redisReply *truncate_string(struct redlock__reader *replies)
{
    redisReader *reader = replies->reader;
    redisReadTask task = {.type = REDIS_REPLY_STRING};
    redisReply *reply;
    char *body;
    /* hiredis has consumed the type byte, and its buffer ends with NUL. Any other top-level reply
     * would have been complete at the first CRLF. */
    long long len = strtoll(reader->buf + reader->pos, &body, 10);
    long long received;

    if (reader->ridx != 0 || strncmp(body, "\r\n", 2) != 0 || len > MAX_STRING)
        return NULL;
    body += 2;
    received = reader->buf + reader->len - body;
    if (received < TRUNCATED_LEN || received > len + 2 || !redlock__reader_open(replies))
        return NULL;
    replies->discard = (size_t)(len + 2 - received);
    reply = replies->functions.createString(&task, body, TRUNCATED_LEN);
    redisReaderFree(reader);
    return reply;
}

redisReply *redlock__reader_next(struct redlock__reader *replies, const char **problem)
{
    redisReader *reader = replies->reader;
    void *reply = NULL;
    char text[64];

    *problem = NULL;
    if (reader == NULL || reader->len == reader->pos)
        return NULL;
    char first = reader->buf[reader->pos]; /* of a reply, if ridx is -1 */
    if (reader->ridx < 0 && memchr("+-:$*", first, 5) == NULL)
        return fail_first(replies, problem, first);
    if (redisReaderGetReply(reader, &reply) != REDIS_OK) {
        if (replies->array_refused)
            return fail(replies, problem, "a long or nested array");
        if (reader->err != REDIS_ERR_OOM)
            return fail(replies, problem, reader->errstr);
        *problem = reader->errstr;
        return NULL;
    }
    if (reply == NULL && reader->len - reader->pos > REDLOCK__MAX_REPLY) {
        reply = truncate_string(replies);
        if (reply != NULL)
            return reply;
        (void)snprintf(text, sizeof text, "a reply of more than %d bytes", REDLOCK__MAX_REPLY);
        return fail(replies, problem, text);
    }
    return reply;
}
