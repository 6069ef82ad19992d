/*
 * Servers as processes of this one; see db_state.h. Each begins only when it has been written
 * down in the run's directory, and dies with the thread that started it. It leads a process group,
 * so that the child that copies its data ends with it.
 */
#include "common/subprocess.h"
#include "testkit/db/internal.h"
#include "testkit/db/rundir.h"
#include "testkit/faketime/clock_plan.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    VERSION_MS = 10000,
    STOP_MS = 5000, /* a thread that waits for the disk stops when it has it */
    STOP_PAUSE_MS = 1,
    ENVIRONMENT_MAX = 4096
};

/* ---- what is here ---------------------------------------------------------------------- */

static int find_server(struct db *db)
{
    const char *wanted = db->wanted_server;

    if (wanted != NULL && subprocess_find(wanted, db->server, sizeof db->server) != 0)
        return db_fail(db,
                       "%s cannot be executed: %s; name a redis-server or "
                       "valkey-server with --server",
                       wanted, strerror(errno));
    if (wanted != NULL || subprocess_find("redis-server", db->server, sizeof db->server) == 0 ||
        subprocess_find("valkey-server", db->server, sizeof db->server) == 0)
        return 0;
    return db_fail(db, "there is no redis-server and no valkey-server on PATH; install "
                       "it with tools/scripts/install-deps.sh or use --runtime docker");
}

/* ---- a network of our own ----------------------------------------------------------------- */

static bool bring_up_loopback(void)
{
    struct ifreq request = {.ifr_flags = IFF_UP | IFF_RUNNING};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool up;

    (void)snprintf(request.ifr_name, sizeof request.ifr_name, "lo");
    up = fd >= 0 && ioctl(fd, SIOCSIFFLAGS, &request) == 0;
    if (fd >= 0)
        (void)close(fd);
    return up;
}

/* For this thread and what it starts from now on. False where the kernel or the user may not. */
static bool enter_own_network(void)
{
    char path[PATH_MAX];

    return geteuid() == 0 && subprocess_find("iptables", path, sizeof path) == 0 &&
           unshare(CLONE_NEWNET) == 0 && bring_up_loopback();
}

/* By PSH, which the last segment of whatever is sent at once has; handshakes and acknowledgements
 * don't, so connections stay. */
static int process_drop(struct db *db, unsigned node, bool on)
{
    struct subprocess program;
    char port[16];

    (void)snprintf(port, sizeof port, "%d", db_port(db, node));
    if (subprocess_run(&program, VERSION_MS,
                       (const char *const[]){"iptables", "-w", on ? "-I" : "-D", "INPUT", "-p",
                                             "tcp", "--dport", port, "--tcp-flags", "PSH", "PSH",
                                             "-j", "DROP", NULL}) != 0)
        return db_fail(db, "iptables: %.200s", program.errors);
    return 0;
}

static int process_prepare(struct db *db)
{
    struct subprocess program;

    if (find_server(db) != 0)
        return -1;
    if (subprocess_run(&program, VERSION_MS,
                       (const char *const[]){db->server, "--version", NULL}) != 0)
        return db_fail(db, "%s --version: %.200s", db->server, program.errors);
    if (db_take_version(db, program.output) != 0)
        return db_fail(db, "%s is no Redis or Valkey server: it calls itself '%.60s'", db->server,
                       program.output);
    db->can_drop = db->own_network && enter_own_network();
    return 0;
}

/* ---- starting ----------------------------------------------------------------------------- */

static bool is_variable(const char *entry, const char *name)
{
    size_t len = strlen(name);

    return strncmp(entry, name, len) == 0 && entry[len] == '=';
}

/* What this process has, with the clock's library; whatever else was preloaded here (a sanitizer's
 * runtime, say) is none of the server's. */
static void make_environment(char *environment[ENVIRONMENT_MAX], char *preload, char *plan)
{
    int n = 0;

    environment[n++] = preload;
    environment[n++] = plan;
    for (char **at = environ; at != NULL && *at != NULL && n < ENVIRONMENT_MAX - 1; at++)
        if (!is_variable(*at, "LD_PRELOAD") && !is_variable(*at, CLOCK_PLAN_VARIABLE))
            environment[n++] = *at;
    environment[n] = NULL;
}

static int open_log(struct db *db, unsigned node)
{
    char path[PATH_MAX];
    int fd;

    if (db_path(db, node, "log", path, sizeof path) != 0)
        return -1;
    fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0)
        (void)db_fail(db, "%s: %s", path, strerror(errno));
    return fd;
}

static pid_t fork_server(struct db *db, unsigned node, int log, int gate)
{
    char preload[PATH_MAX + 16] = "LD_PRELOAD=", plan[PATH_MAX + 32] = CLOCK_PLAN_VARIABLE "=";
    char conf[PATH_MAX], *environment[ENVIRONMENT_MAX];
    char *arguments[] = {db->server, conf, NULL};
    struct subprocess_setup setup = {.path = db->server,
                                     .arguments = arguments,
                                     .environment = environment,
                                     .output_fd = log,
                                     .error_fd = log,
                                     .gate = gate};

    if (db_path(db, node, "etc/conf", conf, sizeof conf) != 0 ||
        db_path(db, node, "etc/preload.so", preload + strlen(preload), PATH_MAX) != 0 ||
        db_path(db, node, "etc/plan", plan + strlen(plan), PATH_MAX) != 0)
        return -1;
    make_environment(environment, preload, plan);
    return subprocess_fork(&setup);
}

/* It waits at the gate until it is on record. */
static int start_on_record(struct db *db, unsigned node, int log, int gate[2])
{
    struct db_node *at = db_at(db, node);
    pid_t pid = fork_server(db, node, log, gate[0]);
    char state;

    if (pid < 0)
        return db_fail(db, "node %u cannot be started: %s", node, strerror(errno));
    at->pid = pid;
    if (subprocess_stat(pid, &at->start, &state) == 0 &&
        rundir_note_server(db->directory, pid) == 0 && write(gate[1], "", 1) == 1)
        return 0;
    return db_fail(db, "%s/owner: %s", db->directory, strerror(errno));
}

static int launch_one(struct db *db, unsigned node)
{
    int log = open_log(db, node), gate[2], rc;

    if (log < 0)
        return -1;
    if (pipe2(gate, O_CLOEXEC) != 0) {
        (void)close(log);
        return db_fail(db, "pipe: %s", strerror(errno));
    }
    rc = start_on_record(db, node, log, gate);
    (void)close(gate[0]);
    (void)close(gate[1]); /* without a byte the child ends here */
    (void)close(log);
    return rc;
}

static int process_launch(struct db *db, uint32_t set)
{
    for (unsigned i = 1; i <= db->nodes; i++)
        if ((set & db_set(i)) != 0 && launch_one(db, i) != 0)
            return -1;
    return 0;
}

/* ---- state -------------------------------------------------------------------------------- */

/* Every thread of it: one may still be waiting for the disk, and write when it gets it. */
static bool is_stopped(pid_t pid)
{
    char path[64], state = 'T';
    struct dirent *entry;
    DIR *tasks;
    bool stopped = true;

    (void)snprintf(path, sizeof path, "/proc/%ld/task", (long)pid);
    tasks = opendir(path);
    if (tasks == NULL)
        return false;
    while (stopped && (entry = readdir(tasks)) != NULL) {
        pid_t thread = (pid_t)strtol(entry->d_name, NULL, 10);
        uint64_t start;
        if (thread > 0)
            stopped = subprocess_stat(thread, &start, &state) != 0 || state == 'T';
    }
    (void)closedir(tasks);
    return stopped;
}

/* Reaps it if it ended on its own. */
static enum node_state process_state(struct db *db, unsigned node)
{
    struct db_node *at = db_at(db, node);

    if (at->pid != 0 && waitpid(at->pid, NULL, WNOHANG) == at->pid) {
        (void)kill(-at->pid, SIGKILL);
        at->pid = 0;
    }
    if (at->pid == 0)
        return NODE_DOWN;
    return is_stopped(at->pid) ? NODE_PAUSED : NODE_UP;
}

static int await_state(struct db *db, unsigned node, enum node_state wanted)
{
    int64_t until_ms = subprocess_now_ms() + STOP_MS;
    enum node_state state;

    while ((state = process_state(db, node)) != wanted) {
        if (state == NODE_DOWN)
            return db_fail(db, "node %u ended", node);
        if (subprocess_now_ms() >= until_ms)
            return db_fail(db, "node %u does not %s within %d s", node,
                           wanted == NODE_PAUSED ? "stop" : "go on", STOP_MS / 1000);
        if (!subprocess_pause(STOP_PAUSE_MS))
            return db_fail(db, "interrupted");
    }
    return 0;
}

static int process_freeze(struct db *db, unsigned node)
{
    (void)kill(-db_at(db, node)->pid, SIGSTOP);
    return await_state(db, node, NODE_PAUSED);
}

static int process_thaw(struct db *db, unsigned node)
{
    (void)kill(-db_at(db, node)->pid, SIGCONT);
    return await_state(db, node, NODE_UP);
}

/* SIGKILL to all before any is waited for: on a busy machine that makes a difference. */
static int process_end(struct db *db, uint32_t set)
{
    for (unsigned i = 0; i < db->nodes; i++)
        if ((set & db_set(i + 1)) != 0 && db->node[i].pid > 0)
            (void)kill(-db->node[i].pid, SIGKILL);
    for (unsigned i = 0; i < db->nodes; i++)
        if ((set & db_set(i + 1)) != 0 && db->node[i].pid > 0) {
            while (waitpid(db->node[i].pid, NULL, 0) < 0 && errno == EINTR)
                ;
            db->node[i].pid = 0;
        }
    return 0;
}

static unsigned process_clear(struct db *db)
{
    return process_end(db, db_all(db)) == 0 ? 0 : 1;
}

/* ---- what it said ---------------------------------------------------------------------------- */

static void process_words(struct db *db, unsigned node, char *text, size_t size)
{
    char path[PATH_MAX];
    size_t used = 0;
    FILE *from;

    text[0] = '\0';
    if (db_path(db, node, "log", path, sizeof path) != 0)
        return;
    from = fopen(path, "re");
    if (from == NULL)
        return;
    if (fseek(from, -(long)(size - 1), SEEK_END) != 0)
        (void)fseek(from, 0, SEEK_SET);
    used = fread(text, 1, size - 1, from);
    text[used] = '\0';
    (void)fclose(from);
}

const struct db_ops process_ops = {
    .drop = process_drop,
    .prepare = process_prepare,
    .launch = process_launch,
    .end = process_end,
    .freeze = process_freeze,
    .thaw = process_thaw,
    .state = process_state,
    .words = process_words,
    .clear = process_clear,
};
