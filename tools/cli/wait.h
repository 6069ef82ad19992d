/* An acquire that signals can interrupt and that reports its progress. */
#ifndef CLI_WAIT_H
#define CLI_WAIT_H

#include "cli/client.h"

/*
 * Acquire all keys of the command line into `locks`, and return the library's result.
 *
 * A terminating signal cancels the wait and is stored in *signal_number, which is otherwise 0. The
 * acquire may still have succeeded. An unlimited wait for the lock of an enclosing `redlock run`
 * returns REDLOCK_BUSY and sets client->nested.
 */
int wait_for_locks(struct client *client, const redlock_lock_options *options,
                   const struct self_pipe *events, redlock_lock **locks, int *signal_number);

#endif
