/*
 * A hiredis reader with limits against hostile servers. Performs no I/O.
 *
 * Only RESP2 replies are accepted. Arrays must be short and flat, because hiredis allocates as many
 * elements as the server announces. A very long string is truncated rather than rejected, because
 * another application may store any value under a lock's key.
 */
#ifndef REDLOCK__READER_H
#define REDLOCK__READER_H

#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stddef.h>

#include "redlock.h"

enum {
    REDLOCK__MAX_REPLY = 1024 * 1024 /* bytes of an incomplete reply, with all its elements */
};

/* The number of elements is an int up to hiredis 0.14. */
#if HIREDIS_MAJOR >= 1
typedef size_t redlock__array_size;
#else
typedef int redlock__array_size;
#endif

struct redlock__reader {
    redisReader *parser;                 /* NULL while closed */
    size_t received;                     /* bytes fed since the end of the last complete reply */
    size_t discard;                      /* bytes of a truncated string that have not arrived yet */
    redisReplyObjectFunctions functions; /* hiredis's constructors, with a limit on arrays */
    void *(*create_array)(const redisReadTask *task, redlock__array_size elements);
    bool array_refused; /* the parser failed on a long or nested array */
    char error[160];    /* text of the last protocol error */
};

/* Check that the hiredis in this process has the struct layouts of the headers that the library was
 * compiled with. A program that contains its own hiredis replaces the one that the library links
 * to. Return 0, ERR_UNSUPPORTED or ERR_MEMORY, with the explanation in `error`. */
int redlock__reader_check_hiredis(redlock_error *error);

/* Create the hiredis reply parser for a new connection, set to reject long or nested arrays. The
 * parser points into *reader, which must not move until it is closed. A zeroed reader counts as
 * closed. Return false if out of memory. */
bool redlock__reader_open(struct redlock__reader *reader);

/* Free the parser and discard buffered input. Do nothing if the reader is closed. */
void redlock__reader_close(struct redlock__reader *reader);

/* Copy received bytes into the reply parser, skipping the rest of an oversized string that was
 * returned truncated. A closed reader ignores them. Return false if out of memory. */
bool redlock__reader_feed(struct redlock__reader *reader, const char *data, size_t len);

/* Return true if the reader has bytes of a reply that it has not returned, or is still skipping
 * one. */
bool redlock__reader_is_in_reply(const struct redlock__reader *reader);

/* Return the next reply, which the caller frees with freeReplyObject(), or NULL if none is
 * complete. *error is NULL, or after a protocol or memory error a message that the reader owns; the
 * connection must then be closed. A string that overflows the REDLOCK__MAX_REPLY buffer limit is
 * returned truncated. */
redisReply *redlock__reader_next(struct redlock__reader *reader, const char **error);

#endif
