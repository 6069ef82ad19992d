/*
 * The files that a server needs. A container may run as another user, so these files are
 * accessible to all users. The enclosing run directory is private.
 */
#include "testkit/db/internal.h"

#include "common/fs.h"
#include "common/subprocess.h"
#include "testkit/faketime/clock_plan.h"
#include "testkit/paths.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

int db_create_node_files(struct db *db, unsigned node, bool with_clock)
{
    static int preload_fd = -1;
    struct db_node *server = &db->nodes[node];
    char path[DB_PATH_SIZE];

    db_node_path(db, node, "data", server->data_directory);
    if (fs_make(db_node_path(db, node, "", path), 0755) != 0 ||
        fs_make(server->data_directory, 0777) != 0)
        return db_fail(db, "cannot create %s: %s", server->data_directory, strerror(errno));
    if (!with_clock)
        return 0;
    if (!paths_preload(db->preload, sizeof db->preload))
        return db_fail(db, "the clock library %s is missing; rebuild or reinstall libredlock",
                       db->preload);
    /* Containers see only the node's directory. */
    if (db->kind == DB_DOCKER) {
        if (fs_copy_file(db->preload, db_node_path(db, node, "preload.so", path), 0755) != 0)
            return db_fail(db, "cannot create %s: %s", path, strerror(errno));
        (void)snprintf(db->preload, sizeof db->preload, "%s", path);
    } else if (!paths_fit_for_preload(db->preload, sizeof db->preload, &preload_fd)) {
        return db_fail(db, "cannot open %s: %s", db->preload, strerror(errno));
    }
    server->clock = clock_plan_create(db_node_path(db, node, "clock", path));
    if (server->clock == NULL || chmod(path, 0644) != 0)
        return db_fail(db, "cannot create %s: %s", path, strerror(errno));
    return 0;
}

int db_create_certificate(struct db *db)
{
    struct subprocess openssl;

    db_node_path(db, 1, "tls.crt", db->certificate);
    db_node_path(db, 1, "tls.key", db->private_key);
    if (subprocess_run(&openssl, DB_TIMEOUT_MS,
                       SUBPROCESS_ARGS("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                                       "ec_paramgen_curve:P-256", "-nodes", "-days", "30", "-subj",
                                       "/CN=localhost", "-addext",
                                       "subjectAltName=DNS:localhost,IP:127.0.0.1", "-keyout",
                                       db->private_key, "-out", db->certificate)) != 0)
        return db_fail(db, "cannot create a TLS certificate: %.400s", openssl.errors);
    return 0;
}

/* Convert command-line arguments to directives. A later directive overrides an earlier one. */
static void write_arguments(FILE *file, const char *const *arguments)
{
    for (; arguments != NULL && *arguments != NULL; arguments++) {
        if (strncmp(*arguments, "--", 2) == 0) {
            (void)fprintf(file, "\n%s", *arguments + 2);
            continue;
        }
        (void)fputs(" \"", file);
        for (const char *c = *arguments; *c != '\0'; c++)
            (void)fprintf(file, *c == '"' || *c == '\\' ? "\\%c" : "%c", *c);
        (void)fputc('"', file);
    }
    (void)fputc('\n', file);
}

/* Any local user can connect, so DEBUG, MODULE and the protected settings must stay disabled. */
static void write_settings(FILE *file, const struct db *db, unsigned node)
{
    const struct db_node *server = &db->nodes[node];
    bool container = db->kind == DB_DOCKER;

    write_arguments(file, SUBPROCESS_ARGS("--dir", container ? "/data" : server->data_directory));
    (void)fprintf(file, "port %d\n", db_port(db, node));
    (void)fputs(container ? "protected-mode no\n" : "bind 127.0.0.1\n", file);
    (void)fprintf(file, "appendonly %s\n", db->persistence == PERSIST_NONE ? "no" : "yes");
    (void)fprintf(file, "appendfsync %s\n",
                  db->persistence == PERSIST_ALWAYS ? "always" : "everysec");
    /* Only the caller decides when the files on disk are rewritten. */
    (void)fputs("save \"\"\nauto-aof-rewrite-percentage 0\n", file);
    /* By default a primary waits several seconds for further replicas. */
    (void)fputs("repl-diskless-sync yes\nrepl-diskless-sync-delay 0\n", file);
    if (server->cluster)
        (void)fprintf(
            file, "cluster-enabled yes\ncluster-announce-ip 127.0.0.1\ncluster-node-timeout %d\n",
            DB_CLUSTER_TIMEOUT_MS);
    if (server->cluster && server->tls_port != 0)
        (void)fputs("tls-cluster yes\ntls-replication yes\n", file);
    if (server->tls_port != 0) {
        (void)fprintf(file, "tls-port %d\ntls-auth-clients no\n", server->tls_port);
        write_arguments(file,
                        SUBPROCESS_ARGS("--tls-cert-file", db->certificate, "--tls-key-file",
                                        db->private_key, "--tls-ca-cert-file", db->certificate));
    }
}

int db_write_config(struct db *db, unsigned node)
{
    char path[DB_PATH_SIZE];
    FILE *file;

    if (db->nodes[node].sentinel)
        return 0;
    file = fopen(db_node_path(db, node, "redis.conf", path), "we");
    if (file == NULL)
        return db_fail(db, "cannot create %s: %s", path, strerror(errno));
    write_settings(file, db, node);
    write_arguments(file, db->arguments);
    if (fclose(file) != 0 || chmod(path, 0644) != 0)
        return db_fail(db, "cannot write %s: %s", path, strerror(errno));
    return 0;
}
