/* The user's own servers, which this module never starts, stops or writes to. */
#include "testkit/db/internal.h"

#include "common/info.h"

#include <errno.h>
#include <string.h>
#include <sys/un.h>

/* Record the server's version, unless its ACL denies INFO. Fail if it needs credentials. */
static int query_version(struct db *db, redisContext *connection)
{
    redisReply *reply = redisCommand(connection, "INFO server");
    char number[32];
    int rc = 0;

    if (reply == NULL)
        return db_fail(db, "%s", connection->errstr);
    if (reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, "NOAUTH", strlen("NOAUTH")) == 0)
        rc = db_fail(db, "the server requires a password");
    else if (info_get_text(reply->str, "valkey_version", number, sizeof number))
        (void)snprintf(db->version, sizeof db->version, "Valkey %s", number);
    else if (info_get_text(reply->str, "redis_version", number, sizeof number))
        (void)snprintf(db->version, sizeof db->version, "Redis %s", number);
    freeReplyObject(reply);
    return rc;
}

static int probe_server(struct db *db, unsigned node)
{
    struct db_node *server = &db->nodes[node];
    redisContext *connection = db_open_connection(db, node, DB_COMMAND_TIMEOUT_MS, db->error);
    int rc;

    if (connection == NULL)
        return -1;
    /* A host name may have several addresses. The proxy uses the one that worked. */
    server->address_size = sizeof server->address;
    if (getpeername(connection->fd, (struct sockaddr *)&server->address, &server->address_size) !=
        0)
        rc = db_fail(db, "%s", strerror(errno));
    else
        rc = query_version(db, connection);
    redisFree(connection);

    /* The peer's name for a Unix socket may be relative, or belong to another container. */
    if (server->endpoint.unix_socket) {
        struct sockaddr_un address = {.sun_family = AF_UNIX};

        memcpy(address.sun_path, server->endpoint.host, strlen(server->endpoint.host));
        memcpy(&server->address, &address, sizeof address);
        server->address_size = sizeof address;
    }
    return rc;
}

int db_prepare_external(struct db *db, const char *const *uris)
{
    (void)snprintf(db->version, sizeof db->version, "unknown version");
    for (unsigned node = 1; node <= db->node_count; node++) {
        if (db_set_uri(db, node, uris[node - 1]) != 0)
            return -1;
        if (db->nodes[node].endpoint.tls)
            return db_fail(db,
                           "node %u at %s uses TLS, but clients cannot verify its certificate "
                           "through the fault proxy; use a redis:// or unix:// URI",
                           node, db_address(db, node));
    }
    for (unsigned node = 1; node <= db->node_count; node++)
        if (probe_server(db, node) != 0)
            return db_fail(db,
                           "cannot connect to node %u at %s: %s; check the address, credentials "
                           "and database in its URI",
                           node, db_address(db, node), db->error);
    return 0;
}
