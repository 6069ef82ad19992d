/*
 * Servers in containers, controlled through the docker command.
 *
 * A docker command can take longer than a lock's TTL, so faults do not use one. Each container runs
 * a shell that reads commands from us, and starts and signals the server. The containers share the
 * network namespace of the first, which publishes their ports on 127.0.0.1. Every resource has a
 * label with the project name, by which a later run can find it.
 */
#include "testkit/db/internal.h"

#include "common/clock.h"
#include "common/proc.h"
#include "common/subprocess.h"
#include "testkit/db/owner.h"
#include "testkit/faketime/clock_plan.h"
#include "testkit/paths.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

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
    if (owner_record_project(db->directory, db->project) != 0)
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

/* Begin to create the node's container. Its errors and the server's output go to the node's log. */
static int spawn_container(struct db *db, unsigned node)
{
    struct db_node *server = &db->nodes[node];
    char name[NAME_SIZE], first[NAME_SIZE], label[NAME_SIZE], user[NAME_SIZE];
    char network[2 * NAME_SIZE], ports[DB_NODES_MAX + 1][NAME_SIZE];
    char path[DB_PATH_SIZE], files[DB_PATH_SIZE + 32], data[DB_PATH_SIZE + 32];
    const char *argv[DB_NODES_MAX + 16] = {
        "docker", "run", "--interactive", "--entrypoint=sh", "--name", name, label, user, network,
        files,    data};
    unsigned count = 0;
    int ends[2], log = db_open_log(db, node);

    if (log < 0)
        return -1;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        (void)close(log);
        return db_fail(db, "cannot start node %u: %s", node, strerror(errno));
    }
    format_container_name(db, node, name);
    format_label_option(db, label);
    /* The caller must be able to delete the data. Root always can, so it uses the user nobody. */
    if (geteuid() == 0)
        (void)snprintf(user, sizeof user, "--user=65534:65534");
    else
        (void)snprintf(user, sizeof user, "--user=%u:%u", geteuid(), getegid());
    (void)snprintf(network, sizeof network, "--network=%s%s", node == 1 ? "" : "container:",
                   node == 1 ? db->project : format_container_name(db, 1, first));
    (void)snprintf(files, sizeof files, "--volume=%s:/redlock:ro",
                   db_node_path(db, node, "", path));
    (void)snprintf(data, sizeof data, "--volume=%s:/data", server->data_directory);
    while (argv[count] != NULL)
        count++;
    for (unsigned other = 1; node == 1 && other <= db->node_count; other++) {
        (void)snprintf(ports[other], NAME_SIZE, "--publish=127.0.0.1:%d:%d", db_port(db, other),
                       db_port(db, other));
        argv[count++] = ports[other];
    }
    argv[count] = db->image;
    server->shell_pid = subprocess_spawn(&(struct subprocess_options){
        .argv = argv, .stdin_fd = ends[1], .stdout_fd = ends[1], .stderr_fd = log});
    server->shell_fd = ends[0];
    if (server->shell_pid < 0) {
        (void)db_fail(db, "cannot execute docker: %s", strerror(errno));
        (void)close(ends[0]);
        server->shell_pid = 0;
    }
    (void)close(ends[1]);
    (void)close(log);
    return server->shell_pid != 0 ? 0 : -1;
}

/* Run a command in the shells of a set of nodes at once. It must print exactly one byte. Return the
 * byte from the last node, or -1. An interrupt does not end the wait, because the daemon would
 * still complete the creation of a container, possibly after the cleanup. */
static int run_in_shells(struct db *db, uint32_t set, const char *command)
{
    unsigned char reply = 0;

    DB_FOR_EACH (db, node, set)
        (void)send(db->nodes[node].shell_fd, command, strlen(command), MSG_NOSIGNAL);
    DB_FOR_EACH (db, node, set) {
        struct pollfd shell = {.fd = db->nodes[node].shell_fd, .events = POLLIN};
        int ready;

        do
            ready = poll(&shell, 1, DB_TIMEOUT_MS);
        while (ready < 0 && errno == EINTR);
        if (ready <= 0 || read(shell.fd, &reply, 1) != 1)
            return db_fail_with_log(db, node, "has no running container");
    }
    return reply;
}

/* Create those containers of a set that do not exist yet, and wait until they run. */
static int create_containers(struct db *db, uint32_t set)
{
    DB_FOR_EACH (db, node, set) {
        if (db->nodes[node].shell_pid != 0)
            set &= ~db_node_bit(node);
        else if (spawn_container(db, node) != 0)
            return -1;
    }
    return run_in_shells(db, set, "echo\n") < 0 ? -1 : 0;
}

static int docker_start(struct db *db, uint32_t set)
{
    char label[NAME_SIZE], command[PATH_MAX + 2 * NAME_SIZE];
    struct subprocess docker;

    if (db->nodes[1].shell_pid == 0 &&
        run_docker(db, &docker,
                   DOCKER("network", "create", format_label_option(db, label), db->project)) != 0)
        return -1;
    if (create_containers(db, db_node_bit(1)) != 0 || create_containers(db, set) != 0)
        return -1;
    (void)snprintf(command, sizeof command,
                   "LD_PRELOAD=%s " CLOCK_PLAN_VARIABLE "=/redlock/clock "
                   "'%s' /redlock/redis.conf </dev/null >&2 & echo\n",
                   db_clock(db, 1) != NULL ? "/redlock/preload.so" : "", db->server);
    return run_in_shells(db, set, command) < 0 ? -1 : 0;
}

/* In a container's own PID namespace, -1 stands for the server and its forks. */
static int docker_signal(struct db *db, uint32_t set, int number)
{
    char command[NAME_SIZE];

    DB_FOR_EACH (db, node, set)
        if (db->nodes[node].shell_pid == 0)
            set &= ~db_node_bit(node);
    (void)snprintf(command, sizeof command, "{ kill -%d -1; %s } 2>/dev/null; echo\n", number,
                   number == SIGKILL ? "wait;" : "");
    return run_in_shells(db, set, command) < 0 ? -1 : 0;
}

static enum node_state docker_get_state(struct db *db, unsigned node)
{
    int state = run_in_shells(
        db, db_node_bit(node),
        "read -r _ _ state _ 2>/dev/null </proc/$!/stat || state=Z; printf \"$state\"\n");

    if (state < 0 || state == 'Z')
        return NODE_DOWN;
    return state == 'T' ? NODE_PAUSED : NODE_UP;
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

    for (unsigned node = 1; node <= db->node_count; node++) {
        struct db_node *server = &db->nodes[node];

        if (server->shell_pid == 0)
            continue;
        subprocess_kill(server->shell_pid);
        (void)close(server->shell_fd);
        server->shell_pid = 0;
    }
    return db->project[0] == '\0' ? 0 : docker_remove_project(db->project, NULL, &removed);
}

const struct db_backend db_docker_backend = {
    .prepare = docker_prepare,
    .start = docker_start,
    .signal = docker_signal,
    .get_state = docker_get_state,
    .clean_up = docker_clean_up,
};
