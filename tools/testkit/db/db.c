/* Creation and destruction of a set of servers. */
#include "testkit/db/internal.h"

#include "common/fs.h"
#include "common/subprocess.h"
#include "testkit/db/owner.h"
#include "testkit/db/tunnel.h"
#include "testkit/faketime/clock_plan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int prepare_node(struct db *db, unsigned node, const struct db_options *options)
{
    struct db_node *server = &db->nodes[node];
    char uri[32];
    int port;

    /* The members of a cluster address each other at the TLS port, if there is one. */
    if ((options->tls ? db_reserve_port(db, &port) : db_reserve_port_and_bus(db, &port)) != 0)
        return -1;
    (void)snprintf(uri, sizeof uri, "redis://127.0.0.1:%d", port);
    if (db_set_uri(db, node, uri) != 0)
        return -1;
    if (options->tls) {
        if (db_reserve_port_and_bus(db, &server->tls_port) != 0)
            return -1;
        (void)snprintf(server->tls_uri, sizeof server->tls_uri, "rediss://127.0.0.1:%d",
                       server->tls_port);
    }
    return db_create_node_files(db, node, !options->real_clocks);
}

static int prepare_directory(struct db *db, const char *directory)
{
    char path[PATH_MAX];

    if (directory == NULL) {
        if (db_create_directory(db->directory, sizeof db->directory, db->error, sizeof db->error) !=
            0)
            return -1;
        db->owns_directory = true;
        return 0;
    }
    if (realpath(directory, path) == NULL || owner_claim(path) != 0)
        return db_fail(db, "cannot use the directory %s: %s", directory, strerror(errno));
    if (snprintf(db->directory, sizeof db->directory, "%s", path) >= DB_DIRECTORY_SIZE)
        return db_fail(db, "the directory name is longer than %d bytes; set a shorter TMPDIR",
                       DB_DIRECTORY_SIZE - 1);
    return 0;
}

static int prepare_backend(struct db *db, enum db_kind kind, const struct db_options *options)
{
    db->kind = kind;
    db->backend = kind == DB_DOCKER ? &db_docker_backend : &db_local_backend;
    return db->backend->prepare(db, options);
}

static int choose_backend(struct db *db, const struct db_options *options)
{
    char docker_error[DB_ERROR_SIZE];

    if (options->kind != DB_AUTO)
        return prepare_backend(db, options->kind, options);
    if (prepare_backend(db, DB_DOCKER, options) == 0)
        return 0;
    if (subprocess_interrupted())
        return -1;
    memcpy(docker_error, db->error, sizeof docker_error);
    (void)db->backend->clean_up(db);
    if (db->project[0] != '\0') /* Docker is running, so the user expects containers */
        (void)fprintf(stderr, "using local processes instead of containers: %s\n", docker_error);
    if (prepare_backend(db, DB_PROCESS, options) == 0)
        return 0;
    return db_fail(db, "processes: %.450s; containers: %.450s", db->error, docker_error);
}

static int apply_options(struct db *db, const struct db_options *options)
{
    if (options->nodes < 1 || options->nodes > DB_NODES_MAX)
        return db_fail(db, "the number of nodes must be from 1 to %d, not %u", DB_NODES_MAX,
                       options->nodes);
    db->node_count = options->nodes;
    db->kind = options->kind;
    db->arguments = options->arguments;
    if (options->kind == DB_EXTERNAL)
        return db_prepare_external(db, options);

    /* The backend may enter a network namespace, so ports are reserved afterwards. */
    if (prepare_directory(db, options->directory) != 0 || choose_backend(db, options) != 0 ||
        db_reserve_port(db, &db->closed_port) != 0)
        return -1;
    for (unsigned node = 1; node <= db->node_count; node++)
        if (prepare_node(db, node, options) != 0)
            return -1;
    return options->tls ? db_create_certificate(db) : 0;
}

struct db *db_new(const struct db_options *options, char *error, size_t error_size)
{
    struct db *db = calloc(1, sizeof *db);

    if (db != NULL && apply_options(db, options) == 0)
        return db;
    (void)snprintf(error, error_size, "%s", db == NULL ? "out of memory" : db->error);
    db_free(db);
    return NULL;
}

unsigned db_count_leftovers(struct db *db)
{
    for (unsigned node = 1; node <= db->node_count; node++) {
        db_close_connection(db, node);
        db->nodes[node].started = false;
    }
    return db->backend == NULL ? 0 : db->backend->clean_up(db);
}

void db_free(struct db *db)
{
    char path[DB_PATH_SIZE];

    if (db == NULL)
        return;
    (void)db_count_leftovers(db);
    for (unsigned node = 1; node <= db->node_count; node++) {
        struct db_node *server = &db->nodes[node];

        if (server->data_directory[0] != '\0')
            (void)fs_remove(db_node_path(db, node, "", path));
        tunnel_stop(server->tunnel);
        clock_plan_close(server->clock);
        redlock__endpoint_clear(&server->endpoint);
        free(server->uri);
    }
    for (unsigned i = 0; i < db->port_count; i++)
        (void)close(db->port_sockets[i]);
    if (db->owns_directory)
        db_remove_directory(db->directory);
    free(db);
}
