/* The command is a child of the watchdog, so Linux kills it if the watchdog dies. Before exec it
 * waits on a socket until the supervisor has learned its process ID and handed over the
 * terminal. */
#include "cli/supervisor/spawn.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/prctl.h>
#endif

#include "cli/exit_codes.h"
#include "cli/supervisor/self_pipe.h"

static void die_with_parent(pid_t watchdog)
{
#ifdef __linux__
    prctl(PR_SET_PDEATHSIG, SIGKILL);
#endif
    if (getppid() != watchdog) /* the watchdog died before prctl() */
        _exit(CLI_INTERNAL);
}

/* Append the enclosing run's token to REDLOCK_OUTER, for deadlock detection. Return 0 or -1. */
static int set_outer_tokens(void)
{
    const char *token = getenv("REDLOCK_TOKEN"), *outer = getenv("REDLOCK_OUTER");
    size_t size;
    char *text;
    int rc;

    if (!token || !token[0])
        return 0;
    size = strlen(token) + (outer ? strlen(outer) : 0) + 2;
    text = malloc(size);
    if (!text)
        return -1;
    snprintf(text, size, "%s%s%s", outer ? outer : "", outer && outer[0] ? " " : "", token);
    rc = setenv("REDLOCK_OUTER", text, 1);
    free(text);
    return rc;
}

/* Export the lock to the command, and remove an enclosing run's fencing token. Return 0 or -1. */
static int set_environment(const struct watchdog_config *config, const struct ipc_message *start)
{
    char fence[24];

    snprintf(fence, sizeof fence, "%" PRId64, start->fence);
    if (set_outer_tokens() != 0 || setenv("REDLOCK_KEY", config->key, 1) != 0 ||
        setenv("REDLOCK_TOKEN", start->token, 1) != 0)
        return -1;
    return start->fence > 0 ? setenv("REDLOCK_FENCE", fence, 1) : unsetenv("REDLOCK_FENCE");
}

static void exec_command(const struct watchdog_config *config, const struct ipc_message *start,
                         int channel)
{
    int reason;
    char go;
    ssize_t n;

    do
        n = recv(channel, &go, 1, 0);
    while (n < 0 && errno == EINTR);
    if (n != 1)
        _exit(CLI_INTERNAL);
    if (set_environment(config, start) == 0) {
        signals_restore(config->signals);
        execvp(config->argv[0], config->argv);
    }
    reason = errno;
    n = send(channel, &reason, sizeof reason, 0);
    _exit(reason == ENOENT ? CLI_NOT_FOUND : CLI_NOT_EXECUTABLE);
}

pid_t spawn_command(const struct watchdog_config *config, const struct ipc_message *start,
                    int *channel)
{
    pid_t watchdog = getpid();
    pid_t pid;
    sigset_t old;
    int ends[2], saved;

    if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0)
        return -1;
    if (self_pipe_prepare_fd(ends[0], 1) < 0 || self_pipe_prepare_fd(ends[1], 0) < 0) {
        pid = -1;
        goto out;
    }
    signals_block(&old);
    pid = fork();
    if (pid == 0) {
        close(ends[0]);
        setpgid(0, 0);
        die_with_parent(watchdog);
        exec_command(config, start, ends[1]); /* signals stay blocked until exec */
    }
    saved = errno;
    if (pid > 0)
        setpgid(pid, pid); /* also in the parent, to avoid a race */
    signals_unblock(&old);
    errno = saved;
out:
    saved = errno;
    close(ends[1]);
    if (pid > 0)
        *channel = ends[0];
    else
        close(ends[0]);
    errno = saved;
    return pid;
}
