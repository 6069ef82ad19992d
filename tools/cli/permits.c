#include "cli/permits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *permit_key(const struct cli_args *args, int number, char key[PERMIT_KEY_LEN])
{
    snprintf(key, PERMIT_KEY_LEN, "%s" REDLOCK_PERMIT_INFIX "%d", args->keys[0], number);
    return key;
}

int permit_number(const struct cli_args *args, const redlock_lock *lock)
{
    char key[PERMIT_KEY_LEN];

    if (args->limit == 0 || redlock_key(lock, key, sizeof key) < 0)
        return 0;
    return (int)strtol(strrchr(key, ':') + 1, NULL, 10);
}

int permit_inspect(const struct client *client, const char *key, redlock_inspection *found,
                   redlock_node_result *nodes)
{
    const struct cli_args *args = client->args;
    char permit[PERMIT_KEY_LEN];
    int number = 0, rc;

    do
        rc = redlock_inspect(client->handle, args->limit ? permit_key(args, ++number, permit) : key,
                             0, found, nodes, client->node_count, NULL);
    while (rc == REDLOCK_OK && found->state == REDLOCK_LOCK_HELD && number < args->limit &&
           !redlock__diagnostics_is_own_value(client->handle, found->owner));
    return rc;
}
