/* The permits of the semaphore that --limit selects. They are numbered from 1. */
#ifndef CLI_PERMITS_H
#define CLI_PERMITS_H

#include "cli/client.h"

#define PERMIT_KEY_LEN (REDLOCK_MAX_KEY_LEN + sizeof REDLOCK_PERMIT_INFIX "-2147483648")

/* Write the key of a permit to `key`, and return `key`. */
const char *permit_key(const struct cli_args *args, int number, char key[PERMIT_KEY_LEN]);

/* Return the number of the permit that `lock` holds, or 0 without --limit. */
int permit_number(const struct cli_args *args, const redlock_lock *lock);

/* Call redlock_inspect() for `key`, or with --limit for the first permit that no other client
 * holds. If there is none, the result describes the last one. */
int permit_inspect(const struct client *client, const char *key, redlock_inspection *found,
                   redlock_node_result *nodes);

#endif
