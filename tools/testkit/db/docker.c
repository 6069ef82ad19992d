/*
 * Servers in containers, made from the project's docker-compose.yml; see db_state.h. What a
 * run has of its own is in a second file for Compose, written here: names, labels, ports, the
 * node's own directories instead of volumes, and the library that bends the clock.
 *
 * Compose makes containers, which takes seconds. From then on they are killed, started and paused
 * through `docker`, several at a time. A container that is killed keeps its port and its name; what
 * its server is to be like at the next start is in the node's directory, outside.
 *
 * Of a user who is not root, the server runs under that user's id, so that the data can be removed
 * afterwards. Root can do so anyway, and leaves the server's user to the image.
 */
#include "common/fs.h"
#include "common/subprocess.h"
#include "testkit/db/docker_cli.h"
#include "testkit/db/internal.h"
#include "testkit/db/rundir.h"
#include "testkit/faketime/clock_plan.h"
#include "testkit/paths.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    COMPOSE_SERVICES = 5, /* n1 to n5 are in the file; more are added to it */
    COMPOSE_MS = 180000,
    COMMAND_MS = 30000,
    CLEAR_TRIES = 10, /* the engine may still be busy with what was interrupted */
    CLEAR_PAUSE_MS = 200,
    ARGUMENTS_MAX = 2 * DB_NODES_MAX + 32,
    SHORT = 48
};

static void container_name(const struct db *db, unsigned node, char *name, size_t size)
{
    (void)snprintf(name, size, "%s-n%u", db->project, node);
}

static int fail_with(struct db *db, const char *what, const struct subprocess *program)
{
    return db_fail(db, "%s: %.400s", what, program->errors);
}

/* ---- what is here ----------------------------------------------------------------------- */

/* Two runtimes of one process have projects of their own. */
static int name_project(struct db *db)
{
    static unsigned counter;
    uint64_t start = 0;
    char state;

    (void)subprocess_stat(getpid(), &start, &state);
    (void)snprintf(db->project, sizeof db->project, "redlock-chaos-%ld-%llu-%u", (long)getpid(),
                   (unsigned long long)start, counter++);
    if (rundir_note_project(db->directory, db->project) != 0)
        return db_fail(db, "%s: %s", db->directory, strerror(errno));
    return 0;
}

/* Of the program that `entry` is, with these arguments. */
static int run_once(struct db *db, struct subprocess *program, const char *entry, const char *first,
                    const char *second)
{
    char label[DB_NAME + SHORT];

    (void)snprintf(label, sizeof label, DOCKER_LABEL "=%s", db->project);
    return subprocess_run(program, COMMAND_MS,
                          (const char *const[]){"docker", "run", "--rm", "--label", label,
                                                "--network", "none", "--entrypoint", entry,
                                                db->image, first, second, NULL});
}

/* And where it is: only by its path can a server execute itself again. */
static int find_version(struct db *db)
{
    struct subprocess program;
    const char *said = program.output;

    (void)snprintf(db->server, sizeof db->server, "redis-server");
    if (run_once(db, &program, "sh", "-c", "command -v redis-server && redis-server --version") ==
            0 &&
        said[0] == '/' && strchr(said, '\n') != NULL) {
        (void)snprintf(db->server, sizeof db->server, "%.*s", (int)strcspn(said, "\n"), said);
        said = strchr(said, '\n') + 1;
    } else if (run_once(db, &program, "redis-server", "--version", NULL) != 0) {
        return db_fail(db, "the image %s does not run redis-server: %.300s", db->image,
                       program.errors);
    }
    if (db_take_version(db, said) != 0)
        return db_fail(db, "the redis-server in %s calls itself '%.60s'", db->image, said);
    return 0;
}

static int docker_prepare(struct db *db)
{
    if (!docker_answers())
        return db_fail(db, "no Docker engine answers; start it, or use --runtime process");
    if (docker_find_compose(db->compose) != 0)
        return db_fail(db, "there is neither docker compose nor docker-compose; install "
                           "one of them, or use --runtime process");
    if (!paths_compose(db->compose_file, sizeof db->compose_file))
        return db_fail(db,
                       "%s is not there, from which containers are made; install again, or "
                       "use --runtime process",
                       db->compose_file);
    if (docker_choose_image(db->wanted_image, db->image, sizeof db->image, db->text,
                            sizeof db->text) != 0 ||
        name_project(db) != 0 || find_version(db) != 0)
        return -1;
    return 0;
}

/* ---- a file for Compose -------------------------------------------------------------------- */

/* As a quoted string; Compose would put variables in for dollars. */
static void put_string(FILE *file, const char *string)
{
    (void)fputc('"', file);
    for (; *string != '\0'; string++) {
        if (*string == '"' || *string == '\\')
            (void)fputc('\\', file);
        if (*string == '$')
            (void)fputc('$', file);
        (void)fputc(*string, file);
    }
    (void)fputc('"', file);
}

static void put_bind(FILE *file, struct db *db, unsigned node, const char *name, const char *target,
                     bool read_only)
{
    char path[PATH_MAX] = "";

    (void)db_path(db, node, name, path, sizeof path);
    (void)fprintf(file, "      - {type: bind, target: %s, read_only: %s, source: ", target,
                  read_only ? "true" : "false");
    put_string(file, path);
    (void)fputs("}\n", file);
}

/* The check of the file would look at the clock of a server every two seconds, by way of a shell.
 * (Not all versions of Compose can switch one off in a second file.) */
static void put_service(FILE *file, struct db *db, unsigned node)
{
    (void)fprintf(file, "  n%u:\n    container_name: %s-n%u\n", node, db->project, node);
    if (node > COMPOSE_SERVICES)
        (void)fprintf(file,
                      "    image: ${REDLOCK_IMAGE}\n    restart: \"no\"\n"
                      "    ports: [\"127.0.0.1:%d:6379\"]\n",
                      db_port(db, node));
    if (geteuid() != 0)
        (void)fprintf(file, "    user: \"%ld:%ld\"\n", (long)geteuid(), (long)getegid());
    (void)fprintf(file,
                  "    command: [%s, /redlock/conf]\n"
                  "    healthcheck: {test: [CMD, \"true\"], interval: 24h}\n"
                  "    labels: {" DOCKER_LABEL ": %s}\n"
                  "    environment: {LD_PRELOAD: /redlock/preload.so, " CLOCK_PLAN_VARIABLE
                  ": /redlock/plan}\n"
                  "    volumes:\n",
                  db->server, db->project);
    put_bind(file, db, node, "etc", "/redlock", true);
    put_bind(file, db, node, "data", "/data", false);
}

static void put_all(FILE *file, struct db *db)
{
    (void)fputs("services:\n", file);
    for (unsigned i = 1; i <= db->nodes; i++)
        put_service(file, db, i);
    (void)fprintf(file, "networks:\n  default:\n    labels: {" DOCKER_LABEL ": %s}\n", db->project);
    (void)fputs("volumes:\n", file); /* unused, but some versions of Compose make them all */
    for (unsigned i = 1; i <= COMPOSE_SERVICES; i++)
        (void)fprintf(file, "  n%u: {labels: {" DOCKER_LABEL ": %s}}\n", i, db->project);
}

static void override_path(const struct db *db, char path[PATH_MAX + SHORT])
{
    (void)snprintf(path, PATH_MAX + SHORT, "%s/compose-%s.yml", db->directory,
                   db->project + strlen("redlock-chaos-"));
}

static int write_override(struct db *db, const char *path)
{
    FILE *file = fopen(path, "we");
    bool failed;

    if (file == NULL)
        return db_fail(db, "%s: %s", path, strerror(errno));
    put_all(file, db);
    failed = ferror(file) != 0;
    if (fclose(file) != 0 || failed)
        return db_fail(db, "%s cannot be written", path);
    return 0;
}

/* ---- making containers ------------------------------------------------------------------- */

static int compose_up(struct db *db, uint32_t set)
{
    char override[PATH_MAX + SHORT], variables[DB_NODES_MAX + 1][DB_NAME + SHORT];
    char services[DB_NODES_MAX][8];
    const char *arguments[ARGUMENTS_MAX] = {"env", variables[0]};
    struct subprocess program;
    int n = 2;

    override_path(db, override);
    if (write_override(db, override) != 0)
        return -1;
    (void)snprintf(variables[0], sizeof variables[0], "REDLOCK_IMAGE=%s", db->image);
    for (unsigned i = 1; i <= db->nodes && i <= COMPOSE_SERVICES; i++) {
        (void)snprintf(variables[i], sizeof variables[i], "REDLOCK_PORT_%u=%d", i, db_port(db, i));
        arguments[n++] = variables[i];
    }
    for (int i = 0; i < 2 && db->compose[i] != NULL; i++)
        arguments[n++] = db->compose[i];
    for (size_t i = 0; i < 8; i++)
        arguments[n++] = (const char *const[]){"-p", db->project, "-f", db->compose_file,
                                               "-f", override,    "up", "-d"}[i];
    for (unsigned i = 1; i <= db->nodes; i++)
        if ((set & db_set(i)) != 0) {
            (void)snprintf(services[i - 1], sizeof services[0], "n%u", i);
            arguments[n++] = services[i - 1];
            db_at(db, i)->made = true;
        }
    if (subprocess_run(&program, COMPOSE_MS, arguments) != 0)
        return fail_with(db, "the containers cannot be made", &program);
    return 0;
}

/* What Compose cannot do: a service of that file has a published port, and so a network of its
 * own. */
static int run_on_host(struct db *db, unsigned node)
{
    char name[DB_NAME + SHORT], label[DB_NAME + SHORT], user[SHORT] = "";
    char etc[PATH_MAX + SHORT] = "type=bind,readonly,target=/redlock,source=";
    char data[PATH_MAX + SHORT] = "type=bind,target=/data,source=";
    const char *arguments[ARGUMENTS_MAX] = {"docker",
                                            "run",
                                            "-d",
                                            "--name",
                                            name,
                                            "--label",
                                            label,
                                            "--network",
                                            "host",
                                            "--mount",
                                            etc,
                                            "--mount",
                                            data,
                                            "-e",
                                            "LD_PRELOAD=/redlock/preload.so",
                                            "-e",
                                            CLOCK_PLAN_VARIABLE "=/redlock/plan"};
    struct subprocess program;
    int n = 17;

    container_name(db, node, name, sizeof name);
    (void)snprintf(label, sizeof label, DOCKER_LABEL "=%s", db->project);
    if (db_path(db, node, "etc", etc + strlen(etc), PATH_MAX) != 0 ||
        db_path(db, node, "data", data + strlen(data), PATH_MAX) != 0)
        return -1;
    if (geteuid() != 0) {
        (void)snprintf(user, sizeof user, "--user=%ld:%ld", (long)geteuid(), (long)getegid());
        arguments[n++] = user;
    }
    arguments[n++] = db->image;
    arguments[n++] = db->server;
    arguments[n] = "/redlock/conf";
    db_at(db, node)->made = true;
    if (subprocess_run(&program, COMMAND_MS, arguments) != 0)
        return fail_with(db, "a container with the host's network cannot be made", &program);
    return 0;
}

static int docker_reach_host(struct db *db, unsigned node, bool on)
{
    char name[DB_NAME + SHORT];
    struct subprocess program;

    container_name(db, node, name, sizeof name);
    if (db_at(db, node)->made &&
        subprocess_run(&program, COMMAND_MS,
                       (const char *const[]){"docker", "rm", "-f", "-v", name, NULL}) != 0)
        return fail_with(db, "the container cannot be removed", &program);
    db_at(db, node)->made = false;
    db_at(db, node)->on_host = on;
    return 0;
}

/* ---- containers that are there ------------------------------------------------------------ */

/* `docker <verb> <container>` for each of the set, all at once. The first failure is told. */
static int for_each(struct db *db, uint32_t set, const char *verb)
{
    struct subprocess *programs = calloc(db->nodes, sizeof *programs);
    char name[DB_NAME + SHORT];
    int rc = 0;

    if (programs == NULL)
        return db_fail(db, "out of memory");
    for (unsigned i = 1; i <= db->nodes; i++)
        if ((set & db_set(i)) != 0) {
            container_name(db, i, name, sizeof name);
            subprocess_start(&programs[i - 1], (const char *const[]){"docker", verb, name, NULL});
        }
    for (unsigned i = 1; i <= db->nodes; i++)
        if ((set & db_set(i)) != 0 &&
            subprocess_finish(&programs[i - 1], COMMAND_MS, db->ending) != 0 && rc == 0)
            rc = db_fail(db, "docker %s of node %u: %.400s", verb, i, programs[i - 1].errors);
    free(programs);
    return rc;
}

static uint32_t made_ones(const struct db *db, uint32_t set, bool made)
{
    uint32_t found = 0;

    for (unsigned i = 1; i <= db->nodes; i++)
        if (db->node[i - 1].made == made)
            found |= db_set(i);
    return found & set;
}

static int docker_launch(struct db *db, uint32_t set)
{
    uint32_t made = made_ones(db, set, true), missing = made_ones(db, set, false);

    for (unsigned i = 1; i <= db->nodes; i++)
        if ((missing & db_set(i)) != 0 && db_at(db, i)->on_host) {
            missing &= ~db_set(i);
            if (run_on_host(db, i) != 0)
                return -1;
        }
    if (missing != 0 && compose_up(db, missing) != 0)
        return -1;
    return made == 0 ? 0 : for_each(db, made, "start");
}

/* -1: the engine doesn't tell. */
static int inspect(struct db *db, unsigned node, const char *format, struct subprocess *program)
{
    char name[DB_NAME + SHORT];

    container_name(db, node, name, sizeof name);
    subprocess_start(program, (const char *const[]){"docker", "inspect", "-f", format, name, NULL});
    return subprocess_finish(program, COMMAND_MS, db->ending);
}

static enum node_state docker_state(struct db *db, unsigned node)
{
    struct subprocess program;

    if (!db_at(db, node)->made || inspect(db, node, "{{.State.Status}}", &program) != 0)
        return NODE_DOWN;
    if (strncmp(program.output, "running", 7) == 0)
        return NODE_UP;
    return strncmp(program.output, "paused", 6) == 0 ? NODE_PAUSED : NODE_DOWN;
}

/* Killing what isn't running fails, and is fine: what counts is that they are down afterwards. A
 * paused one dies before it does anything else. */
static int docker_end(struct db *db, uint32_t set)
{
    uint32_t made = made_ones(db, set, true);

    if (made == 0 || for_each(db, made, "kill") == 0)
        return 0;
    if (subprocess_interrupted() && !db->ending)
        return -1;
    for (unsigned i = 1; i <= db->nodes; i++)
        if ((made & db_set(i)) != 0 && docker_state(db, i) != NODE_DOWN)
            return -1;
    return 0;
}

static int change(struct db *db, unsigned node, const char *verb, enum node_state wanted)
{
    if (for_each(db, db_set(node), verb) != 0)
        return -1;
    if (docker_state(db, node) != wanted)
        return db_fail(db, "docker %s had no effect on node %u", verb, node);
    return 0;
}

static int docker_freeze(struct db *db, unsigned node)
{
    return change(db, node, "pause", NODE_PAUSED);
}

static int docker_thaw(struct db *db, unsigned node)
{
    return change(db, node, "unpause", NODE_UP);
}

static void docker_words(struct db *db, unsigned node, char *text, size_t size)
{
    char name[DB_NAME + SHORT];
    struct subprocess program;

    container_name(db, node, name, sizeof name);
    (void)subprocess_run(&program, COMMAND_MS,
                         (const char *const[]){"docker", "logs", "--tail", "5", name, NULL});
    (void)snprintf(text, size, "%s%s", program.output, program.errors);
}

/* ---- the end --------------------------------------------------------------------------- */

static unsigned docker_clear(struct db *db)
{
    char override[PATH_MAX + SHORT];
    unsigned removed = 0, left;

    if (db->project[0] == '\0')
        return 0;
    (void)docker_remove(db->project, NULL, &removed);
    for (int i = 0; (left = docker_count(db->project)) != 0 && i < CLEAR_TRIES; i++) {
        (void)poll(NULL, 0, CLEAR_PAUSE_MS);
        (void)docker_remove(db->project, NULL, &removed);
    }
    for (unsigned i = 0; i < db->nodes; i++)
        db->node[i].made = db->node[i].on_host = false;
    override_path(db, override);
    (void)unlink(override);
    return left;
}

const struct db_ops docker_ops = {
    .slow = true,
    .prepare = docker_prepare,
    .launch = docker_launch,
    .end = docker_end,
    .freeze = docker_freeze,
    .thaw = docker_thaw,
    .state = docker_state,
    .words = docker_words,
    .reach_host = docker_reach_host,
    .clear = docker_clear,
};
