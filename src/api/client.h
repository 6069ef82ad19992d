/*
 * The client, which combines the settings, the driver and the dispatcher.
 */
#ifndef REDLOCK__CLIENT_H
#define REDLOCK__CLIENT_H

#include "api/dispatch.h"
#include "api/driver.h"
#include "config/options.h"

struct redlock_client {
    struct redlock__settings *settings; /* constant, except for the credentials */
    struct redlock__driver driver;
    struct redlock__dispatcher dispatcher;
};

/* Return 0 if this process can make blocking calls on `client`. Otherwise return ERR_ARGUMENT,
 * ERR_FORKED or ERR_STATE, which is explained in `error`. */
int redlock__client_check_blocking(const redlock_client *client, redlock_error *error);

/* Return 0, or ERR_STATE with an explanation in `error` if the client is read-only. */
int redlock__client_check_writable(const redlock_client *client, redlock_error *error);

/* Like redlock_health(), and also fill as many entries of `details`, unless that is NULL. */
size_t redlock__client_health(const redlock_client *client, redlock_node_health *nodes,
                              struct redlock__node_details *details, size_t count);

#endif
