/* Addresses of the nodes, and connections to them. */
#include "testkit/db/internal.h"

#include "common/clock.h"
#include "common/subprocess.h"
#include "testkit/proxy/proxy.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

enum {
    PING_TIMEOUT_MS = 2000,
    PING_INTERVAL_MS = 2
};

int db_set_uri(struct db *db, unsigned node, const char *uri)
{
    struct redlock__endpoint endpoint;
    const char *reason;

    if (redlock__endpoint_parse(uri, &endpoint, &reason) != 0)
        return db_fail(db, "invalid URI for node %u: %s", node, reason);
    db->nodes[node].endpoint = endpoint;
    db->nodes[node].uri = strdup(uri);
    return db->nodes[node].uri == NULL ? db_fail(db, "out of memory") : 0;
}

struct link *db_link(const struct db *db, unsigned node, struct proxy *proxy, const char *name)
{
    const struct db_node *server = &db->nodes[node];

    if (db->kind != DB_EXTERNAL)
        return proxy_link(proxy, name, db_port(db, node));
    return proxy_link_to(proxy, name, (const struct sockaddr *)&server->address,
                         server->address_size);
}

static void write_percent_encoded(FILE *file, const char *text)
{
    for (; text != NULL && *text != '\0'; text++) {
        if (isalnum((unsigned char)*text) || strchr("-._~", *text) != NULL)
            (void)fputc(*text, file);
        else
            (void)fprintf(file, "%%%02X", (unsigned char)*text);
    }
}

int db_uri_via(const struct db *db, unsigned node, int port, char *uri, size_t size)
{
    const struct redlock__endpoint *endpoint = &db->nodes[node].endpoint;
    FILE *file = fmemopen(uri, size, "w");
    bool fits;

    if (file == NULL)
        return -1;
    (void)fputs("redis://", file);
    if (endpoint->password != NULL) {
        write_percent_encoded(file, endpoint->user);
        (void)fputc(':', file);
        write_percent_encoded(file, endpoint->password);
        (void)fputc('@', file);
    }
    (void)fprintf(file, "127.0.0.1:%d", port);
    if (endpoint->database != 0)
        (void)fprintf(file, "/%u", endpoint->database);
    if (endpoint->proxy)
        (void)fputs("?proxy=1", file);
    fits = (size_t)ftell(file) < size;
    return fclose(file) == 0 && fits ? 0 : -1;
}

/* Send one handshake command. Report only the error code, since a server may echo a password. */
static bool send_handshake_command(redisContext *connection, char error[DB_ERROR_SIZE],
                                   const char *format, ...)
{
    redisReply *reply;
    va_list values;
    bool ok;

    va_start(values, format);
    reply = redisvCommand(connection, format, values);
    va_end(values);
    ok = reply != NULL && reply->type != REDIS_REPLY_ERROR;
    if (reply == NULL)
        (void)snprintf(error, DB_ERROR_SIZE, "%s", connection->errstr);
    else if (!ok)
        (void)snprintf(error, DB_ERROR_SIZE, "%.*s failed with %.*s", (int)strcspn(format, " "),
                       format, (int)strcspn(reply->str, " "), reply->str);
    freeReplyObject(reply);
    return ok;
}

static bool run_handshake(redisContext *connection, const struct redlock__endpoint *endpoint,
                          char error[DB_ERROR_SIZE])
{
    bool ok = true;

    if (endpoint->password != NULL && endpoint->user != NULL)
        ok = send_handshake_command(connection, error, "AUTH %s %s", endpoint->user,
                                    endpoint->password);
    else if (endpoint->password != NULL)
        ok = send_handshake_command(connection, error, "AUTH %s", endpoint->password);
    if (ok && endpoint->database != 0)
        ok = send_handshake_command(connection, error, "SELECT %u", endpoint->database);
    return ok;
}

redisContext *db_open_connection(const struct db *db, unsigned node, int timeout_ms,
                                 char error[DB_ERROR_SIZE])
{
    const struct redlock__endpoint *endpoint = &db->nodes[node].endpoint;
    struct timeval timeout = {.tv_sec = timeout_ms / 1000, .tv_usec = timeout_ms % 1000 * 1000};
    redisContext *connection;

    if (endpoint->unix_socket)
        connection = redisConnectUnixWithTimeout(endpoint->host, timeout);
    else
        connection = redisConnectWithTimeout(endpoint->host, endpoint->port, timeout);
    if (connection == NULL || connection->err != 0 ||
        redisSetTimeout(connection, timeout) != REDIS_OK) {
        (void)snprintf(error, DB_ERROR_SIZE, "%s",
                       connection == NULL ? "out of memory" : connection->errstr);
    } else {
        (void)fcntl(connection->fd, F_SETFD, FD_CLOEXEC);
        if (run_handshake(connection, endpoint, error))
            return connection;
    }
    redisFree(connection);
    return NULL;
}

redisContext *db_connect(const struct db *db, unsigned node, int timeout_ms)
{
    char error[DB_ERROR_SIZE];

    return db_open_connection(db, node, timeout_ms, error);
}

void db_close_connection(struct db *db, unsigned node)
{
    redisFree(db->nodes[node].connection);
    db->nodes[node].connection = NULL;
}

/* Return true if the server has closed an idle connection or sent unexpected data. */
static bool is_stale(const redisContext *connection)
{
    char byte;

    return recv(connection->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) >= 0 || errno != EAGAIN;
}

static redisReply *send_command(struct db *db, unsigned node, const char *format, va_list values)
{
    struct db_node *server = &db->nodes[node];
    redisReply *reply;

    if (db_require_managed(db) != 0)
        return NULL;
    /* Commands may not be idempotent, so check the connection instead of retrying. */
    if (server->connection != NULL && is_stale(server->connection))
        db_close_connection(db, node);
    if (server->connection == NULL)
        server->connection = db_open_connection(db, node, DB_COMMAND_TIMEOUT_MS, db->error);
    if (server->connection == NULL) {
        (void)db_fail(db, "cannot connect to node %u at %s: %s", node, db_address(db, node),
                      db->error);
        return NULL;
    }
    reply = redisvCommand(server->connection, format, values);
    if (reply == NULL) {
        (void)db_fail(db, "node %u at %s did not reply: %s", node, db_address(db, node),
                      server->connection->errstr);
        db_close_connection(db, node);
    }
    return reply;
}

redisReply *db_command(struct db *db, unsigned node, const char *format, ...)
{
    redisReply *reply;
    va_list values;

    va_start(values, format);
    reply = send_command(db, node, format, values);
    va_end(values);
    return reply;
}

int db_execute(struct db *db, unsigned node, const char *format, ...)
{
    redisReply *reply;
    va_list values;
    int rc = 0;

    va_start(values, format);
    reply = send_command(db, node, format, values);
    va_end(values);
    if (reply == NULL)
        return -1;
    if (reply->type == REDIS_REPLY_ERROR)
        rc = db_fail(db, "node %u: %.*s: %.300s", node, (int)strcspn(format, " "), format,
                     reply->str);
    freeReplyObject(reply);
    return rc;
}

/* Use a new connection each time, because Docker accepts connections before the server listens. */
enum ping_result db_ping(const struct db *db, unsigned node)
{
    redisContext *connection = db_connect(db, node, PING_TIMEOUT_MS);
    redisReply *reply = connection == NULL ? NULL : redisCommand(connection, "PING");
    enum ping_result result = PING_OK;

    if (reply == NULL)
        result = PING_NOT_READY;
    else if (reply->type == REDIS_REPLY_ERROR)
        result =
            strncmp(reply->str, "LOADING", strlen("LOADING")) == 0 ? PING_NOT_READY : PING_ERROR;
    freeReplyObject(reply);
    redisFree(connection);
    return result;
}

int db_await_ping(struct db *db, unsigned node, int timeout_ms)
{
    int64_t deadline_ms = clock_now_ms() + timeout_ms;

    while (db_ping(db, node) == PING_NOT_READY) {
        if (clock_now_ms() >= deadline_ms)
            return db_fail_with_log(db, node, "is not responding");
        if (db_state(db, node) == NODE_DOWN)
            return db_fail_with_log(db, node, "has exited");
        if (!subprocess_pause(PING_INTERVAL_MS))
            return db_fail(db, "interrupted");
    }
    return 0;
}
