/* The properties of a set of servers, and its latest error. */
#include "testkit/db/internal.h"

#include "testkit/loopback.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>

enum {
    MAX_PORT_ATTEMPTS = 100
};

int db_fail(struct db *db, const char *format, ...)
{
    char message[DB_ERROR_SIZE];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(message, sizeof message, format, values);
    va_end(values);
    memcpy(db->error, message, sizeof message);
    return -1;
}

int db_require_managed(struct db *db)
{
    if (db->kind != DB_EXTERNAL)
        return 0;
    return db_fail(db, "servers given with --node support only network and client faults; omit "
                       "--node to use temporary servers");
}

const char *db_node_path(const struct db *db, unsigned node, const char *name,
                         char path[DB_PATH_SIZE])
{
    (void)snprintf(path, DB_PATH_SIZE, "%s/n%u/%s", db->directory, node, name);
    return path;
}

int db_open_log(struct db *db, unsigned node)
{
    char path[DB_PATH_SIZE];
    int fd =
        open(db_node_path(db, node, "log", path), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);

    return fd >= 0 ? fd : db_fail(db, "cannot create %s: %s", path, strerror(errno));
}

int db_fail_with_log(struct db *db, unsigned node, const char *problem)
{
    char path[DB_PATH_SIZE], log[400] = "";
    FILE *file = db->kind == DB_EXTERNAL ? NULL : fopen(db_node_path(db, node, "log", path), "re");

    if (file != NULL) {
        if (fseek(file, -(long)(sizeof log - 1), SEEK_END) != 0)
            (void)fseek(file, 0, SEEK_SET);
        log[fread(log, 1, sizeof log - 1, file)] = '\0';
        (void)fclose(file);
    }
    return db_fail(db, "node %u at %s %s%s%s", node, db_address(db, node), problem,
                   log[0] == '\0' ? "" : "; its log ends with: ", log);
}

int db_parse_version(struct db *db, const char *output)
{
    char product[21], number[33];

    if (sscanf(output, "%20s server v=%32s", product, number) != 2 &&
        sscanf(output, "%20s v=%32s", product, number) != 2)
        return db_fail(db, "%s is not a Redis or Valkey server: --version printed '%.60s'",
                       db->server, output);
    (void)snprintf(db->version, sizeof db->version, "%s %s", product, number);
    return 0;
}

int db_reserve_port(struct db *db, int *port)
{
    int fd;

    *port = 0;
    fd = loopback_bind(port);
    if (fd < 0)
        return db_fail(db, "cannot reserve a port on 127.0.0.1: %s", strerror(errno));
    db->port_sockets[db->port_count++] = fd;
    return 0;
}

int db_reserve_port_and_bus(struct db *db, int *port)
{
    for (int attempt = 0; attempt < MAX_PORT_ATTEMPTS; attempt++) {
        int bus_port, fd;

        if (db_reserve_port(db, port) != 0)
            return -1;
        bus_port = *port + DB_BUS_OFFSET;
        fd = bus_port <= UINT16_MAX ? loopback_bind_unused(bus_port) : -1;
        if (fd >= 0) {
            db->port_sockets[db->port_count++] = fd;
            return 0;
        }
        (void)close(db->port_sockets[--db->port_count]);
    }
    return db_fail(db, "cannot reserve two ports on 127.0.0.1 that are %d apart", DB_BUS_OFFSET);
}

enum node_state db_state(struct db *db, unsigned node)
{
    if (db->kind == DB_EXTERNAL)
        return NODE_UP;
    return db->nodes[node].started ? db->backend->get_state(db, node) : NODE_DOWN;
}

const char *db_error(const struct db *db)
{
    return db->error;
}

enum db_kind db_kind(const struct db *db)
{
    return db->kind;
}

bool db_can_drop(const struct db *db)
{
    return db->can_drop;
}

const char *db_version(const struct db *db)
{
    return db->version;
}

const char *db_tls_ca_file(const struct db *db)
{
    return db->certificate;
}

int db_port(const struct db *db, unsigned node)
{
    return db->nodes[node].endpoint.port;
}

const char *db_uri(const struct db *db, unsigned node)
{
    return db->nodes[node].uri;
}

const char *db_address(const struct db *db, unsigned node)
{
    return db->nodes[node].endpoint.address;
}

const char *db_tls_uri(const struct db *db, unsigned node)
{
    return db->nodes[node].tls_uri;
}

const char *db_data_directory(const struct db *db, unsigned node)
{
    return db->nodes[node].data_directory;
}

pid_t db_pid(const struct db *db, unsigned node)
{
    return db->nodes[node].pid;
}

struct clock_plan *db_clock(const struct db *db, unsigned node)
{
    return db->nodes[node].clock;
}
