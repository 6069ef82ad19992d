/* Servers as child processes. Each leads a process group, so signals also reach its forks. */
#include "testkit/db/internal.h"

#include "common/proc.h"
#include "common/subprocess.h"
#include "testkit/db/owner.h"
#include "testkit/faketime/clock_plan.h"

#include <errno.h>
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

static int find_server(struct db *db, const char *requested)
{
    if (requested != NULL) {
        if (subprocess_find(requested, db->server, sizeof db->server) == 0)
            return 0;
        return db_fail(
            db, "cannot execute %s: %s; pass the path of redis-server or valkey-server to --server",
            requested, strerror(errno));
    }
    if (subprocess_find("redis-server", db->server, sizeof db->server) == 0 ||
        subprocess_find("valkey-server", db->server, sizeof db->server) == 0)
        return 0;
    return db_fail(db, "neither redis-server nor valkey-server is in PATH; install one with your "
                       "package manager or tools/scripts/install-deps.sh");
}

/* Move this thread and its future children to a new network namespace. Return true on success. */
static bool enter_network_namespace(void)
{
    struct ifreq request = {.ifr_name = "lo", .ifr_flags = IFF_UP | IFF_RUNNING};
    char path[PATH_MAX];
    bool up;
    int fd;

    if (geteuid() != 0 || subprocess_find("iptables", path, sizeof path) != 0 ||
        unshare(CLONE_NEWNET) != 0)
        return false;
    fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    up = ioctl(fd, SIOCSIFFLAGS, &request) == 0;
    (void)close(fd);
    return up;
}

int db_drop(struct db *db, unsigned node, bool on)
{
    struct subprocess iptables;
    char port[16];

    if (db_require_managed(db) != 0)
        return -1;
    if (!db->can_drop)
        return db_fail(db, "dropping packets needs a private network namespace; install iptables "
                           "and run as root with --runtime process");
    if (db->nodes[node].dropping == on)
        return 0;
    if (on && db_state(db, node) == NODE_DOWN)
        return db_fail(db, "cannot drop packets for node %u because it is down", node);
    /* Handshakes and acknowledgements lack the PSH flag, so connections stay open. */
    (void)snprintf(port, sizeof port, "%d", db_port(db, node));
    if (subprocess_run(&iptables, DB_TIMEOUT_MS,
                       SUBPROCESS_ARGS("iptables", "-w", on ? "-I" : "-D", "INPUT", "-p", "tcp",
                                       "--dport", port, "--tcp-flags", "PSH", "PSH", "-j",
                                       "DROP")) != 0)
        return db_fail(db, "iptables failed: %.200s", iptables.errors);
    db->nodes[node].dropping = on;
    return 0;
}

static int local_prepare(struct db *db, const struct db_options *options)
{
    struct subprocess server;

    if (find_server(db, options->server) != 0)
        return -1;
    db->can_drop = options->own_network && enter_network_namespace();
    if (options->no_version)
        return 0;
    if (subprocess_run(&server, DB_TIMEOUT_MS, SUBPROCESS_ARGS(db->server, "--version")) != 0)
        return db_fail(db, "%s --version failed: %.200s", db->server, server.errors);
    return db_parse_version(db, server.output);
}

static int start_server(struct db *db, unsigned node)
{
    /* The server must not inherit a preloaded library, such as a sanitizer's runtime. */
    char preload[PATH_MAX + 16] = "LD_PRELOAD", plan[DB_PATH_SIZE + 32] = CLOCK_PLAN_VARIABLE;
    char path[DB_PATH_SIZE];
    int log = db_open_log(db, node);
    pid_t pid;

    if (log < 0)
        return -1;
    if (db_clock(db, node) != NULL) {
        (void)snprintf(preload, sizeof preload, "LD_PRELOAD=%s", db->preload);
        (void)snprintf(plan, sizeof plan, CLOCK_PLAN_VARIABLE "=%s",
                       db_node_path(db, node, "clock", path));
    }
    pid = subprocess_spawn(&(struct subprocess_options){
        .argv = SUBPROCESS_ARGS(db->server, db_node_path(db, node, "redis.conf", path),
                                db->nodes[node].sentinel ? "--sentinel" : NULL),
        .env = SUBPROCESS_ARGS(preload, plan),
        .stdout_fd = log,
        .stderr_fd = log,
    });
    (void)close(log);
    if (pid < 0)
        return db_fail(db, "cannot start node %u: %s", node, strerror(errno));
    db->nodes[node].pid = pid;
    if (owner_record_server(db->directory, pid) != 0)
        return db_fail(db, "cannot write to %s: %s", db->directory, strerror(errno));
    return 0;
}

static int local_start(struct db *db, uint32_t set)
{
    DB_FOR_EACH (db, node, set)
        if (start_server(db, node) != 0)
            return -1;
    return 0;
}

static int local_signal(struct db *db, uint32_t set, int number)
{
    DB_FOR_EACH (db, node, set)
        if (db_pid(db, node) != 0)
            (void)kill(-db_pid(db, node), number);
    if (number != SIGKILL)
        return 0;
    DB_FOR_EACH (db, node, set) {
        subprocess_kill(db_pid(db, node));
        db->nodes[node].pid = 0;
    }
    return 0;
}

static enum node_state local_get_state(struct db *db, unsigned node)
{
    struct db_node *server = &db->nodes[node];

    if (server->pid != 0 && waitpid(server->pid, NULL, WNOHANG) == server->pid) {
        (void)kill(-server->pid, SIGKILL);
        server->pid = 0;
    }
    if (server->pid == 0)
        return NODE_DOWN;
    return proc_is_stopped(server->pid) ? NODE_PAUSED : NODE_UP;
}

static unsigned local_clean_up(struct db *db)
{
    (void)local_signal(db, UINT32_MAX, SIGKILL);
    return owner_count_servers(db->directory);
}

const struct db_backend db_local_backend = {
    .prepare = local_prepare,
    .start = local_start,
    .signal = local_signal,
    .get_state = local_get_state,
    .clean_up = local_clean_up,
};
