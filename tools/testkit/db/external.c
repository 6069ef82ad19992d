/* The user's own servers, which this module never starts, stops or writes to. */
#include "testkit/db/internal.h"

#include "common/info.h"
#include "testkit/db/tunnel.h"

#include <errno.h>
#include <stdlib.h>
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

/* Route all connections to a rediss:// node through a tunnel. Its printed address stays the same.
 */
static int open_tunnel(struct db *db, unsigned node, const struct db_options *options)
{
    struct db_node *server = &db->nodes[node];
    struct redlock__endpoint *endpoint = &server->endpoint;
    size_t size = 3 * strlen(server->uri) + sizeof "127.0.0.1:65535"; /* allows for %XX escapes */

    if (!options->allow_tunnels)
        return db_fail(db,
                       "node %u at %s uses TLS, which this program does not support; use a "
                       "redis:// or unix:// URI",
                       node, db_address(db, node));
    server->tunnel = tunnel_start(endpoint->host, endpoint->port, options->ca_file);
    if (server->tunnel == NULL)
        return db_fail(db, "cannot start a TLS tunnel to node %u: %s", node, strerror(errno));
    (void)snprintf(endpoint->host, sizeof endpoint->host, "127.0.0.1");
    endpoint->port = (uint16_t)tunnel_port(server->tunnel);
    free(server->uri);
    server->uri = malloc(size);
    if (server->uri == NULL || db_uri_via(db, node, endpoint->port, server->uri, size) != 0)
        return db_fail(db, "out of memory");
    return 0;
}

/* Turn the error of probe_server() into a complete message. Return -1. */
static int explain_failure(struct db *db, unsigned node)
{
    const char *remedy = "check the scheme, address, credentials and database in its URI";
    char tls_error[DB_ERROR_SIZE] = "";

    if (db->nodes[node].tunnel != NULL)
        tunnel_get_error(db->nodes[node].tunnel, tls_error, sizeof tls_error);
    if (strstr(tls_error, "certificate") != NULL)
        remedy = "use the host name in its certificate, and --cacert for a private CA. Client "
                 "certificates are not supported";
    /* The library's own remedies name options that the tunnel does not have. */
    tls_error[strcspn(tls_error, ";")] = '\0';
    return db_fail(db, "cannot connect to node %u at %s: %s; %s", node, db_address(db, node),
                   tls_error[0] != '\0' ? tls_error : db->error, remedy);
}

int db_prepare_external(struct db *db, const struct db_options *options)
{
    (void)snprintf(db->version, sizeof db->version, "unknown version");
    for (unsigned node = 1; node <= db->node_count; node++) {
        if (db_set_uri(db, node, options->uris[node - 1]) != 0)
            return -1;
        if (db->nodes[node].endpoint.tls && open_tunnel(db, node, options) != 0)
            return -1;
    }
    for (unsigned node = 1; node <= db->node_count; node++)
        if (probe_server(db, node) != 0)
            return explain_failure(db, node);
    return 0;
}
