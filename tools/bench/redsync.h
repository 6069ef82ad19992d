/*
 * Drives the program that redsync/main.go builds. Requests and replies are words on its standard
 * input and output. Every reply is a number, and times are in nanoseconds.
 *
 *   measure KIND WORKERS DURATION  Run "free", "contended" or "eager" cycles. Reply with the CPU
 *                                  time, and for each worker with its number of cycles and the time
 *                                  from the start to the end of each.
 *   acquire COUNT                  Wait for the first COUNT keys in parallel. Reply with the
 *                                  CLOCK_REALTIME at which each was acquired.
 *   release KEY                    Release one of them. Reply with the CLOCK_REALTIME before that.
 */
#ifndef BENCH_REDSYNC_H
#define BENCH_REDSYNC_H

#include <stdio.h>
#include <sys/types.h>

#include "bench/bench.h"

struct redsync {
    struct bench *bench;
    pid_t pid;
    int fd;
    FILE *replies;
};

/* Start the program of --redsync on bench->db. redsync_stop() must follow, even after a failure. */
struct redsync redsync_start(struct bench *bench);

/* End the program. Accepts a zeroed struct. */
void redsync_stop(const struct redsync *redsync);

/* Send a request. redsync_read() reports any failure. */
__attribute__((format(printf, 2, 3))) void redsync_send(const struct redsync *redsync,
                                                        const char *format, ...);

/* Return the next number of a reply, or 0 if bench_is_stopping() afterwards. */
int64_t redsync_read(const struct redsync *redsync);

#endif
