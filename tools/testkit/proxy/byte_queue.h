/* A FIFO of bytes, each with a time at which it is due. Positions are offsets in the stream. */
#ifndef TESTKIT_PROXY_BYTE_QUEUE_H
#define TESTKIT_PROXY_BYTE_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct byte_queue_chunk;

/* A zeroed queue is empty. */
struct byte_queue {
    struct byte_queue_chunk *first, *last;
    uint64_t in, out; /* positions of the tail and the head */
    int64_t latest;   /* due time of the last byte */
    size_t memory;    /* allocated bytes, including overhead */
};

/* Append a copy of the data, due no earlier than the preceding bytes. Return false if out of
 * memory. */
bool byte_queue_put(struct byte_queue *queue, const char *data, size_t n, int64_t due);
/* Return the number of contiguous bytes at `*data` that are due. More may follow. */
size_t byte_queue_due(const struct byte_queue *queue, int64_t now, const char **data);
/* Return the due time of the first byte, or INT64_MAX if the queue is empty. */
int64_t byte_queue_next(const struct byte_queue *queue);
void byte_queue_consume(struct byte_queue *queue, size_t n); /* n <= byte_queue_due() */
/* Discard the bytes from `position` onwards and return their number. */
uint64_t byte_queue_truncate(struct byte_queue *queue, uint64_t position);
void byte_queue_clear_delays(struct byte_queue *queue);

#endif
