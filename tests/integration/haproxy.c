/* Fixture for a real HAProxy. */
#include "haproxy.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/subprocess.h"
#include "servers.h"
#include "support.h"
#include "testkit/loopback.h"

/* The socket reserves the port on which HAProxy listens. */
struct listener {
    int fd, port;
};

static char program[4096] = "/usr/sbin/haproxy";
static struct listener clients, admin;
static pid_t pid;

bool haproxy_require(void)
{
    if (access(program, X_OK) == 0 || subprocess_find("haproxy", program, sizeof program) == 0)
        return true;
    test_report_skip("haproxy is not installed; run tools/scripts/install-deps.sh --for ci");
    return false;
}

static void reserve_port(struct listener *listener)
{
    listener->port = 0;
    listener->fd = loopback_bind(&listener->port);
    ck_assert_int_ge(listener->fd, 0);
}

/* Send a line to HAProxy's runtime API, and return true if the reply contains `expected`. */
static bool run_command(const char *line, const char *expected)
{
    struct sockaddr_in address = loopback_address(admin.port);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    char reply[512] = "";

    ck_assert_int_ge(fd, 0);
    if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
        send(fd, line, strlen(line), MSG_NOSIGNAL) > 0)
        (void)recv(fd, reply, sizeof reply - 1, MSG_WAITALL);
    (void)close(fd);
    return strstr(reply, expected) != NULL;
}

const char *haproxy_start(int n)
{
    static char uri[64];
    char path[256];
    FILE *config;

    reserve_port(&clients);
    reserve_port(&admin);
    (void)snprintf(path, sizeof path, "%s/haproxy.cfg", servers_directory(0));
    config = fopen(path, "we");
    ck_assert_ptr_nonnull(config);
    (void)fprintf(config,
                  "global\n"
                  "  maxconn 128\n"
                  "  nbthread 1\n"
                  "  stats socket 127.0.0.1:%d level admin\n"
                  "listen locks\n"
                  "  bind 127.0.0.1:%d\n"
                  "  mode tcp\n"
                  "  balance roundrobin\n",
                  admin.port, clients.port);
    for (int i = 0; i < n; i++)
        (void)fprintf(config, "  server s%d %s\n", i, servers_address(i));
    ck_assert_int_eq(fclose(config), 0);
    pid = subprocess_spawn(
        &(struct subprocess_options){.argv = SUBPROCESS_ARGS(program, "-db", "-f", path)});
    ck_assert_int_gt(pid, 0);
    AWAIT_WITHIN(60000, run_command("show info\n", "HAProxy"));
    (void)snprintf(uri, sizeof uri, "redis://127.0.0.1:%d", clients.port);
    return uri;
}

void haproxy_switch_to(int i)
{
    char line[64];

    (void)snprintf(line, sizeof line, "set server locks/s0 addr 127.0.0.1 port %d\n",
                   servers_port(i));
    ck_assert(run_command(line, "port changed"));
}

void haproxy_stop(void)
{
    if (pid == 0)
        return;
    subprocess_kill(pid);
    pid = 0;
    (void)close(clients.fd);
    (void)close(admin.fd);
}
