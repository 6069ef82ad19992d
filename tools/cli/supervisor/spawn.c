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
#include "cli/permits.h"
#include "cli/supervisor/self_pipe.h"

static void die_with_parent(pid_t watchdog)
{
#ifdef __linux__
    prctl(PR_SET_PDEATHSIG, SIGKILL);
#endif
    if (getppid() != watchdog) /* the watchdog died before prctl() */
        _exit(CLI_INTERNAL);
}

/* Append a lock's value to REDLOCK_OUTER, for deadlock detection. Values are printable, so a tab
 * can separate them. Return 0 or -1. */
static int append_outer(const char *owner)
{
    const char *outer = getenv("REDLOCK_OUTER");
    size_t size;
    char *text;
    int rc;

    size = strlen(owner) + (outer ? strlen(outer) : 0) + 2;
    text = malloc(size);
    if (!text)
        return -1;
    snprintf(text, size, "%s%s%s", outer ? outer : "", outer && outer[0] ? "\t" : "", owner);
    rc = setenv("REDLOCK_OUTER", text, 1);
    free(text);
    return rc;
}

/* Set the variable NAME for key 0, NAME_2 for key 1, and so on. NULL unsets it. Return 0 or -1. */
static int set_key_variable(const char *name, size_t index, const char *value)
{
    char numbered[48];

    if (index > 0) {
        snprintf(numbered, sizeof numbered, "%s_%zu", name, index + 1);
        name = numbered;
    }
    return value ? setenv(name, value, 1) : unsetenv(name);
}

/* Describe the locks to the command, and remove the variables of an enclosing run. Return 0 or -1.
 */
static int set_environment(const struct watchdog_config *config, const struct ipc_message *locks)
{
    for (size_t i = 0; i < MAX_KEYS; i++) {
        const char *key = config->args->keys[i];
        char fence[24], number[24], permit[PERMIT_KEY_LEN];

        if (locks[i].permit > 0)
            key = permit_key(config->args, (int)locks[i].permit, permit);
        snprintf(number, sizeof number, "%" PRId64, locks[i].permit);
        snprintf(fence, sizeof fence, "%" PRId64, locks[i].fence);
        if (set_key_variable("REDLOCK_KEY", i, key) != 0 ||
            set_key_variable("REDLOCK_OWNER", i, key ? locks[i].text : NULL) != 0 ||
            set_key_variable("REDLOCK_FENCE", i, locks[i].fence > 0 ? fence : NULL) != 0 ||
            set_key_variable("REDLOCK_PERMIT", i, locks[i].permit > 0 ? number : NULL) != 0 ||
            (key && append_outer(locks[i].text) != 0))
            return -1;
    }
    return 0;
}

/* Address the sockets that a service manager passed to the supervisor to the command instead.
 * Return 0 or -1. */
static int pass_on_sockets(pid_t supervisor)
{
    const char *addressee = getenv("LISTEN_PID");
    char pid[24];

    if (!addressee || strtol(addressee, NULL, 10) != supervisor)
        return 0;
    snprintf(pid, sizeof pid, "%ld", (long)getpid());
    return setenv("LISTEN_PID", pid, 1);
}

static void exec_command(const struct watchdog_config *config, const struct ipc_message *locks,
                         pid_t supervisor, int channel)
{
    int reason;
    char go;
    ssize_t n;

    do
        n = recv(channel, &go, 1, 0);
    while (n < 0 && errno == EINTR);
    if (n != 1)
        _exit(CLI_INTERNAL);
    if (set_environment(config, locks) == 0 && pass_on_sockets(supervisor) == 0) {
        signals_restore(config->signals);
        execvp(config->args->argv[0], config->args->argv);
    }
    reason = errno;
    n = send(channel, &reason, sizeof reason, 0);
    _exit(reason == ENOENT ? CLI_NOT_FOUND : CLI_NOT_EXECUTABLE);
}

pid_t spawn_command(const struct watchdog_config *config, const struct ipc_message *locks,
                    int *channel)
{
    pid_t supervisor = getppid(), watchdog = getpid();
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
        exec_command(config, locks, supervisor, ends[1]); /* signals stay blocked until exec */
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
