/*
 * State shared by the files of this module.
 *
 * A backend starts and stops servers. The rest of the module manages their configuration and data.
 * Each node has a directory with redis.conf, log, data/, snapshot/, clock and preload.so.
 */
#ifndef TESTKIT_DB_INTERNAL_H
#define TESTKIT_DB_INTERNAL_H

#include "config/uri.h"
#include "testkit/db/db.h"

#include <limits.h>
#include <sys/socket.h>

enum {
    DB_BUS_OFFSET = 10000, /* from a server's port to the default port of its cluster bus */
    DB_ERROR_SIZE = 1024,
    DB_DIRECTORY_SIZE = 512,
    DB_PATH_SIZE = DB_DIRECTORY_SIZE + 64, /* any file in the directory */
    DB_COMMAND_TIMEOUT_MS = 10000,
    DB_TIMEOUT_MS = 120000 /* only detects hangs, so it must suffice on an overloaded machine */
};

struct db_node {
    char *uri;
    struct redlock__endpoint endpoint;
    struct sockaddr_storage address; /* resolved; only for external servers */
    socklen_t address_size;
    struct tunnel *tunnel; /* for an external TLS server; the endpoint then names its port */
    int tls_port;
    bool sentinel, cluster; /* the mode of the next start */
    char tls_uri[32];
    char data_directory[DB_PATH_SIZE];
    struct clock_plan *clock;
    redisContext *connection; /* for db_command(); opened on demand */
    bool started;             /* and not killed since; the server may have exited by itself */
    bool dropping;
    pid_t pid;
    pid_t shell_pid; /* the docker command that is attached to the container's shell, or 0 */
    int shell_fd;
};

/* The int results are 0 or db_fail(). */
struct db_backend {
    /* Check the prerequisites and determine the server version. */
    int (*prepare)(struct db *db, const struct db_options *options);
    /* Start configured nodes without waiting for them to reply. */
    int (*start)(struct db *db, uint32_t set);
    /* Signal all nodes at once, except those that are down. After SIGKILL, wait for their exit. */
    int (*signal)(struct db *db, uint32_t set, int number);
    enum node_state (*get_state)(struct db *db, unsigned node);
    /* Remove everything, even after an interrupt. Return the number of leftovers. */
    unsigned (*clean_up)(struct db *db);
};

extern const struct db_backend db_local_backend, db_docker_backend;

struct db {
    enum db_kind kind;
    const struct db_backend *backend; /* NULL for external servers */
    unsigned node_count;
    struct db_node nodes[DB_NODES_MAX + 1]; /* indexed by node number */
    int port_sockets[3 * DB_NODES_MAX + 1];
    unsigned port_count;
    int closed_port; /* refuses connections */
    enum persistence persistence;
    const char *const *arguments;
    bool owns_directory, clocks_verified, can_drop;
    char directory[DB_DIRECTORY_SIZE];
    char certificate[DB_PATH_SIZE], private_key[DB_PATH_SIZE];
    char server[PATH_MAX], preload[PATH_MAX];
    char image[256], project[64]; /* the project names and labels Docker resources */
    char version[64];
    char error[DB_ERROR_SIZE];
};

#define DB_FOR_EACH(db, node, set)                                                                 \
    for (unsigned node = 1; node <= (db)->node_count; node++)                                      \
        if (((set)&db_node_bit(node)) != 0)

/* state.c */

/* Set db_error(), which may itself be an argument. Return -1. */
__attribute__((format(printf, 2, 3))) int db_fail(struct db *db, const char *format, ...);
/* Fail with a message that names the node and the problem, and quotes the end of its log. */
int db_fail_with_log(struct db *db, unsigned node, const char *problem);
/* Return a descriptor that appends to the node's log, or db_fail(). */
int db_open_log(struct db *db, unsigned node);
/* Fail if the servers are external. */
int db_require_managed(struct db *db);
/* Store and return the path of a file in the node's directory. */
const char *db_node_path(const struct db *db, unsigned node, const char *name,
                         char path[DB_PATH_SIZE]);
/* Reserve a port until db_free(), so that it stays available while its server is down. */
int db_reserve_port(struct db *db, int *port);
/* Reserve a port and the one that is DB_BUS_OFFSET above it. */
int db_reserve_port_and_bus(struct db *db, int *port);
/* Record the version from the output of `redis-server --version`. */
int db_parse_version(struct db *db, const char *output);

/* config.c */

/* Create the node's directories and optionally its clock. */
int db_create_node_files(struct db *db, unsigned node, bool with_clock);
/* Create a self-signed certificate for localhost and 127.0.0.1. */
int db_create_certificate(struct db *db);
/* Write redis.conf for the next start, except for a Sentinel, which keeps its state there. */
int db_write_config(struct db *db, unsigned node);

/* connection.c */

enum ping_result {
    PING_NOT_READY, /* no reply, or still loading */
    PING_ERROR,
    PING_OK
};

enum ping_result db_ping(const struct db *db, unsigned node);
/* Wait until the node is ready, even if it replies with NOAUTH. Fail early if the server exits. */
int db_await_ping(struct db *db, unsigned node, int timeout_ms);
/* Connect as db_connect() does, and describe a failure in `error`. */
redisContext *db_open_connection(const struct db *db, unsigned node, int timeout_ms,
                                 char error[DB_ERROR_SIZE]);
void db_close_connection(struct db *db, unsigned node);
/* Parse and store the node's URI. */
int db_set_uri(struct db *db, unsigned node, const char *uri);

/* external.c */

/* Check the URIs, connect to each server and record its address. */
int db_prepare_external(struct db *db, const struct db_options *options);

/* rundir.c */

/* Call `visit` for each run directory of this user, while no new one can be created. Return the
 * sum of its results. */
unsigned db_visit_directories(unsigned (*visit)(const char *path, FILE *log), FILE *log);

/* docker.c */

/* Remove a project's containers and network, even after an interrupt. Add each removal to
 * `*removed` and to `log`, which may be NULL. Return the number of leftovers. */
unsigned docker_remove_project(const char *project, FILE *log, unsigned *removed);

#endif
