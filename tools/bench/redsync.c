#include "bench/redsync.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/subprocess.h"
#include "testkit/db/db.h"

struct redsync redsync_start(struct bench *bench)
{
    const struct options *options = &bench->options;
    struct redsync redsync = {.bench = bench, .fd = -1};
    int fds[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) != 0) {
        (void)bench_fail(bench, "cannot create a socket: %s", strerror(errno));
        return redsync;
    }
    redsync.fd = fds[0];
    redsync.replies = fdopen(fds[0], "r");
    redsync.pid =
        subprocess_spawn(&(struct subprocess_options){.argv = SUBPROCESS_ARGS(options->redsync),
                                                      .stdin_fd = fds[1],
                                                      .stdout_fd = fds[1],
                                                      .stderr_fd = STDERR_FILENO});
    if (redsync.pid < 0 || redsync.replies == NULL)
        (void)bench_fail(bench, "cannot start %s: %s; run 'go build' in tools/bench/redsync",
                         options->redsync, strerror(errno));
    (void)close(fds[1]);
    /* The URIs are not arguments, because ps would show their passwords. */
    redsync_send(&redsync, BENCH_KEY_PREFIX " %" PRId64 " %u\n", bench->id,
                 options->ttl_ms * 1000000, options->nodes);
    for (unsigned node = 1; node <= options->nodes; node++)
        redsync_send(&redsync, "%s\n", db_uri(bench->db, node));
    return redsync;
}

void redsync_stop(const struct redsync *redsync)
{
    if (redsync->pid > 0)
        subprocess_kill(redsync->pid);
    if (redsync->replies != NULL)
        (void)fclose(redsync->replies);
}

void redsync_send(const struct redsync *redsync, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vdprintf(redsync->fd, format, arguments);
    va_end(arguments);
}

int64_t redsync_read(const struct redsync *redsync)
{
    char word[24];

    if (!bench_is_stopping(redsync->bench) && fscanf(redsync->replies, "%23s", word) == 1)
        return strtoll(word, NULL, 10);
    (void)bench_fail(redsync->bench, "%s ended without a reply", redsync->bench->options.redsync);
    return 0;
}
