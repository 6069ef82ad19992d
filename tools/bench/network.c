#include "bench/network.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/subprocess.h"
#include "testkit/db/db.h"

enum {
    URI_SIZE = 4096
};

bool network_link(struct bench *bench, const struct db *servers, struct proxy *proxy,
                  struct link **links, int *ports)
{
    for (unsigned i = 0; i < bench->options.nodes; i++) {
        links[i] = proxy != NULL ? db_link(servers, i + 1, proxy, "bench") : NULL;
        if (links[i] == NULL) {
            (void)bench_fail(bench, "cannot start a proxy for %s", db_address(servers, i + 1));
            return false;
        }
        ports[i] = link_port(links[i]);
    }
    return true;
}

struct db *network_open(struct bench *bench, const struct db *servers, const int *ports)
{
    char texts[REDLOCK_MAX_NODES][URI_SIZE], message[REDLOCK_MESSAGE_LEN];
    const char *uris[REDLOCK_MAX_NODES];
    struct db_options options = {.kind = DB_EXTERNAL, .uris = uris, .nodes = bench->options.nodes};
    struct db *linked;

    for (unsigned i = 0; i < options.nodes; i++) {
        if (db_uri_via(servers, i + 1, ports[i], texts[i], URI_SIZE) != 0) {
            (void)bench_fail(bench, "the URI of %s is too long", db_address(servers, i + 1));
            return NULL;
        }
        uris[i] = texts[i];
    }
    linked = db_new(&options, message, sizeof message);
    if (linked == NULL)
        (void)bench_fail(bench, "%s", message);
    return linked;
}

/* Run the proxy in a child process, and write its ports to `fd`. It outlasts Ctrl-C, because the
 * clients then still release their locks. */
static _Noreturn void run_proxy(struct bench *bench, const struct db *servers, int64_t rtt_ms,
                                int fd)
{
    struct delay one_way = {.base_ns = clock_ms_to_ns(rtt_ms) / 2};
    struct link *links[REDLOCK_MAX_NODES];
    int ports[REDLOCK_MAX_NODES] = {0};

    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (!network_link(bench, servers, proxy_start(bench->id, NULL, NULL), links, ports))
        _exit(1);
    for (unsigned i = 0; i < bench->options.nodes; i++) {
        link_delay(links[i], REQUESTS, one_way);
        link_delay(links[i], REPLIES, one_way);
    }
    if (write(fd, ports, sizeof ports) != (ssize_t)sizeof ports)
        _exit(1);
    for (;;)
        (void)pause();
}

struct network network_start(struct bench *bench, const struct db *servers, int64_t rtt_ms)
{
    struct network network = {0};
    int ports[REDLOCK_MAX_NODES], fds[2];

    if (pipe2(fds, O_CLOEXEC) != 0) {
        (void)bench_fail(bench, "cannot create a pipe: %s", strerror(errno));
        return network;
    }
    network.pid = fork();
    if (network.pid < 0)
        (void)bench_fail(bench, "cannot start a process for the proxy: %s", strerror(errno));
    if (network.pid == 0) {
        (void)close(fds[0]);
        run_proxy(bench, servers, rtt_ms, fds[1]);
    }
    (void)close(fds[1]);
    if (read(fds[0], ports, sizeof ports) == (ssize_t)sizeof ports)
        network.db = network_open(bench, servers, ports);
    else
        (void)bench_fail(bench, "the proxy ended before it had started");
    (void)close(fds[0]);
    return network;
}

void network_stop(const struct network *network)
{
    db_free(network->db);
    if (network->pid > 0)
        subprocess_kill(network->pid);
}
