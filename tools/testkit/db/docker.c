/*
 * Servers in containers, controlled through the docker command.
 *
 * The containers share a private network and publish their ports on 127.0.0.1. Each mounts its
 * node's directory, so a stopped container can be restarted with other data or settings. Every
 * resource has a label with the project name, by which a later run can find it.
 */
#include "testkit/db/internal.h"

#include "common/clock.h"
#include "common/proc.h"
#include "common/subprocess.h"
#include "testkit/db/rundir.h"
#include "testkit/faketime/clock_plan.h"
#include "testkit/paths.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define LABEL "redlock.chaos"
#define DOCKER(...) SUBPROCESS_ARGS("docker", __VA_ARGS__)

enum {
    NAME_SIZE = 128,
    IMAGE_TIMEOUT_MS = 20 * 60 * 1000,
    REMOVE_ATTEMPTS = 10,
    REMOVE_INTERVAL_MS = 200
};

static const char *format_container_name(const struct db *db, unsigned node, char name[NAME_SIZE])
{
    (void)snprintf(name, NAME_SIZE, "%s-n%u", db->project, node);
    return name;
}

static const char *format_label_option(const struct db *db, char option[NAME_SIZE])
{
    (void)snprintf(option, NAME_SIZE, "--label=" LABEL "=%s", db->project);
    return option;
}

static int run_docker(struct db *db, struct subprocess *docker, const char *const *argv)
{
    if (subprocess_run(docker, DB_TIMEOUT_MS, argv) != 0)
        return db_fail(db, "docker %s failed: %.400s", argv[1], docker->errors);
    return 0;
}

static int name_project(struct db *db)
{
    static atomic_uint counter;
    struct proc_stat self = {0};

    (void)proc_read_stat(getpid(), &self);
    (void)snprintf(db->project, sizeof db->project, "redlock-chaos-%d-%llu-%u", (int)getpid(),
                   (unsigned long long)self.start_ticks, counter++);
    if (rundir_record_project(db->directory, db->project) != 0)
        return db_fail(db, "cannot write to %s: %s", db->directory, strerror(errno));
    return 0;
}

static int choose_image(struct db *db, const char *requested)
{
    char path[PATH_MAX];
    struct subprocess script;

    if (!paths_data("choose-image.sh", path, sizeof path))
        return db_fail(db, "%s is missing; reinstall libredlock, or use --runtime process", path);
    subprocess_start(&script, SUBPROCESS_ARGS(path, requested));
    script.show_errors = true; /* progress messages */
    if (subprocess_finish(&script, IMAGE_TIMEOUT_MS, false) != 0)
        return db_fail(db,
                       "%.100s is not available (%.300s); select another image with --image, or "
                       "use --runtime process",
                       requested != NULL ? requested : "the default Redis image", script.errors);
    (void)snprintf(db->image, sizeof db->image, "%.*s", (int)strcspn(script.output, "\n"),
                   script.output);
    return 0;
}

/* Find the server's version and its absolute path, which it needs to execute itself again. */
static int inspect_image(struct db *db)
{
    char label[NAME_SIZE];
    struct subprocess docker;
    size_t length;

    if (run_docker(db, &docker,
                   DOCKER("run", "--rm", format_label_option(db, label), "--network=none",
                          "--entrypoint=sh", db->image, "-c",
                          "command -v redis-server && redis-server --version")) != 0)
        return db_fail(db, "the image %s must contain sh and redis-server: %s", db->image,
                       db->error);
    length = strcspn(docker.output, "\n");
    (void)snprintf(db->server, sizeof db->server, "%.*s", (int)length, docker.output);
    return db_parse_version(db, docker.output + length);
}

static int docker_prepare(struct db *db, const struct db_options *options)
{
    struct subprocess docker;

    if (options->tls)
        return db_fail(db, "TLS servers need --runtime process");
    if (subprocess_run(&docker, DB_TIMEOUT_MS, DOCKER("version")) != 0)
        return db_fail(db, "Docker is not available (%.*s); start it, or use --runtime process",
                       (int)strcspn(docker.errors, "\n"), docker.errors);
    if (name_project(db) != 0 || choose_image(db, options->image) != 0)
        return -1;
    return inspect_image(db);
}

/* Begin to create and start the node's container. */
static void create_container(struct db *db, unsigned node, struct subprocess *docker)
{
    struct db_node *server = &db->nodes[node];
    char name[NAME_SIZE], label[NAME_SIZE], user[NAME_SIZE], port[NAME_SIZE];
    char path[DB_PATH_SIZE], files[DB_PATH_SIZE + 32], data[DB_PATH_SIZE + 32];
    const char *preload =
        server->clock == NULL ? "--env=LD_PRELOAD=" : "--env=LD_PRELOAD=/redlock/preload.so";
    const char *plan = "--env=" CLOCK_PLAN_VARIABLE "=/redlock/clock";

    /* The caller must be able to delete the data. Root always can, so its servers run unprivileged.
     */
    if (geteuid() == 0)
        (void)snprintf(user, sizeof user, "--user=65534:65534");
    else
        (void)snprintf(user, sizeof user, "--user=%u:%u", geteuid(), getegid());
    /* Docker ignores published ports on the host's network. */
    (void)snprintf(port, sizeof port, "--publish=127.0.0.1:%d:%d", db_port(db, node),
                   db_port(db, node));
    (void)snprintf(files, sizeof files, "--volume=%s:/redlock:ro",
                   db_node_path(db, node, "", path));
    (void)snprintf(data, sizeof data, "--volume=%s:/data", server->data_directory);
    subprocess_start(docker,
                     DOCKER("run", "--detach", "--name", format_container_name(db, node, name),
                            format_label_option(db, label), "--network",
                            server->host_network ? "host" : db->project, port, user, files, data,
                            preload, plan, "--entrypoint", db->server, db->image,
                            "/redlock/redis.conf"));
    server->has_container = true;
}

/* Run `docker VERB CONTAINER` for a set of nodes in parallel. "start" creates missing containers.
 */
static int run_for_nodes(struct db *db, uint32_t set, const char *verb)
{
    struct subprocess *commands = calloc(db->node_count + 1, sizeof *commands);
    char name[NAME_SIZE];
    int rc = 0;

    if (commands == NULL)
        return db_fail(db, "out of memory");
    for (unsigned node = 1; node <= db->node_count; node++) {
        if (!(set & db_node_bit(node)))
            continue;
        if (!db->nodes[node].has_container && strcmp(verb, "start") == 0)
            create_container(db, node, &commands[node]);
        else
            subprocess_start(&commands[node], DOCKER(verb, format_container_name(db, node, name)));
    }
    /* The daemon would complete an interrupted request, possibly after the cleanup. */
    for (unsigned node = 1; node <= db->node_count; node++)
        if ((set & db_node_bit(node)) &&
            subprocess_finish(&commands[node], DB_TIMEOUT_MS, true) != 0)
            rc = db_fail(db, "docker %s failed for node %u: %.400s", verb, node,
                         commands[node].errors);
    free(commands);
    return rc;
}

static int docker_start(struct db *db, uint32_t set)
{
    char label[NAME_SIZE];
    struct subprocess docker;

    if (!db->has_network &&
        run_docker(db, &docker,
                   DOCKER("network", "create", format_label_option(db, label), db->project)) != 0)
        return -1;
    db->has_network = true;
    return run_for_nodes(db, set, "start");
}

static enum node_state docker_get_state(struct db *db, unsigned node)
{
    char name[NAME_SIZE];
    struct subprocess docker;

    subprocess_start(&docker, DOCKER("inspect", "--format={{.State.Status}}",
                                     format_container_name(db, node, name)));
    if (subprocess_finish(&docker, DB_TIMEOUT_MS, true) != 0)
        return NODE_DOWN;
    if (strcmp(docker.output, "running\n") == 0)
        return NODE_UP;
    return strcmp(docker.output, "paused\n") == 0 ? NODE_PAUSED : NODE_DOWN;
}

static int docker_kill(struct db *db, uint32_t set)
{
    if (run_for_nodes(db, set, "kill") == 0)
        return 0;
    /* The command also fails for a container that has already exited. */
    for (unsigned node = 1; node <= db->node_count; node++)
        if ((set & db_node_bit(node)) && docker_get_state(db, node) != NODE_DOWN)
            return -1;
    return 0;
}

static int docker_set_paused(struct db *db, unsigned node, bool paused)
{
    const char *verb = paused ? "pause" : "unpause";

    if (run_for_nodes(db, db_node_bit(node), verb) != 0)
        return -1;
    if (docker_get_state(db, node) != (paused ? NODE_PAUSED : NODE_UP))
        return db_fail(db, "docker %s had no effect on node %u", verb, node);
    return 0;
}

static void docker_read_log_tail(struct db *db, unsigned node, char *text, size_t size)
{
    char name[NAME_SIZE];
    struct subprocess docker;

    (void)subprocess_run(&docker, DB_TIMEOUT_MS,
                         DOCKER("logs", "--tail=5", format_container_name(db, node, name)));
    (void)snprintf(text, size, "%s%s", docker.output, docker.errors);
}

int docker_remove_container(struct db *db, unsigned node)
{
    char name[NAME_SIZE];
    struct subprocess docker;

    if (db->nodes[node].has_container &&
        run_docker(db, &docker,
                   DOCKER("rm", "--force", "--volumes", format_container_name(db, node, name))) !=
            0)
        return -1;
    db->nodes[node].has_container = false;
    return 0;
}

/* Try to remove the project's resources of one `kind`, "container" or "network". Return how many
 * existed before the attempt, or 1 if they cannot be listed. */
static unsigned remove_resources(const char *kind, const char *project, FILE *log,
                                 unsigned *removed)
{
    bool containers = strcmp(kind, "container") == 0;
    const char *argv[DB_NODES_MAX + 6] = {"docker", kind, "rm", "--force", "--volumes"};
    const char **names = argv + (containers ? 5 : 3);
    char filter[NAME_SIZE], *rest;
    struct subprocess list, removal;
    unsigned count = 0;

    (void)snprintf(filter, sizeof filter, "--filter=label=" LABEL "=%.64s", project);
    if (containers)
        subprocess_start(&list, DOCKER(kind, "ls", filter, "--all", "--format={{.Names}}"));
    else
        subprocess_start(&list, DOCKER(kind, "ls", filter, "--format={{.Name}}"));
    if (subprocess_finish(&list, DB_TIMEOUT_MS, true) != 0)
        return 1;
    for (char *name = strtok_r(list.output, "\n", &rest); name != NULL && count < DB_NODES_MAX;
         name = strtok_r(NULL, "\n", &rest))
        names[count++] = name;
    names[count] = NULL;
    if (count == 0)
        return 0;
    subprocess_start(&removal, argv);
    if (subprocess_finish(&removal, DB_TIMEOUT_MS, true) == 0) {
        *removed += count;
        for (unsigned i = 0; log != NULL && i < count; i++)
            (void)fprintf(log, "removed the %s %s\n", kind, names[i]);
    }
    return count;
}

unsigned docker_remove_project(const char *project, FILE *log, unsigned *removed)
{
    int64_t deadline_ms = clock_now_ms() + 2 * DB_TIMEOUT_MS;
    unsigned found = 0;

    /* The daemon may still be executing requests of a process that was killed. */
    for (int attempt = 0; attempt < REMOVE_ATTEMPTS && clock_now_ms() < deadline_ms; attempt++) {
        found = remove_resources("container", project, log, removed);
        found += remove_resources("network", project, log, removed);
        if (found == 0)
            return 0;
        if (attempt > 0)
            clock_sleep_ns(REMOVE_INTERVAL_MS * CLOCK_NS_PER_MS);
    }
    if (log != NULL)
        (void)fprintf(log, "cannot remove the containers of %s; the next run tries again\n",
                      project);
    return found;
}

static unsigned docker_clean_up(struct db *db)
{
    unsigned removed = 0;

    db->has_network = false;
    for (unsigned node = 1; node <= db->node_count; node++)
        db->nodes[node].has_container = false;
    return db->project[0] == '\0' ? 0 : docker_remove_project(db->project, NULL, &removed);
}

const struct db_backend db_docker_backend = {
    .prepare = docker_prepare,
    .start = docker_start,
    .kill = docker_kill,
    .set_paused = docker_set_paused,
    .get_state = docker_get_state,
    .read_log_tail = docker_read_log_tail,
    .clean_up = docker_clean_up,
};
