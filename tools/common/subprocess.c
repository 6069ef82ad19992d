/* The parent may have threads, so the child makes only async-signal-safe calls before exec. */
#include "common/subprocess.h"

#include "common/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    STANDARD_FDS = 3,
    CHILD_FDS = STANDARD_FDS + SUBPROCESS_MAX_EXTRA_FDS,
    INTERRUPT_POLL_MS = 50,
    EXIT_POLL_MS = 2,
    CLEANUP_TIMEOUT_MS = 10000,
    EXEC_FAILED = 127
};

static atomic_bool interrupted;

void subprocess_interrupt(void)
{
    interrupted = true;
}

bool subprocess_interrupted(void)
{
    return interrupted;
}

bool subprocess_pause(int ms)
{
    if (!interrupted)
        (void)poll(NULL, 0, ms);
    return !interrupted;
}

int subprocess_find(const char *name, char *path, size_t size)
{
    const char *entry = getenv("PATH");

    if (strchr(name, '/') != NULL) {
        (void)snprintf(path, size, "%s", name);
        return access(path, X_OK);
    }
    if (entry == NULL)
        entry = "/usr/bin:/bin";
    while (*entry != '\0') {
        size_t length = strcspn(entry, ":");

        if (length > 0 && snprintf(path, size, "%.*s/%s", (int)length, entry, name) < (int)size &&
            access(path, X_OK) == 0)
            return 0;
        entry += length + (entry[length] == ':');
    }
    errno = ENOENT;
    return -1;
}

static size_t count_strings(const char *const *strings)
{
    size_t count = 0;

    while (strings != NULL && strings[count] != NULL)
        count++;
    return count;
}

static bool is_overridden(const char *variable, const char *const *changes)
{
    for (; changes != NULL && *changes != NULL; changes++) {
        size_t length = strcspn(*changes, "=");

        if (strncmp(variable, *changes, length) == 0 && variable[length] == '=')
            return true;
    }
    return false;
}

/* Return the environment with `changes` applied, or NULL. The caller frees only the array. */
static const char **build_environment(const char *const *changes)
{
    size_t inherited = count_strings((const char *const *)environ);
    size_t changed = count_strings(changes), used = 0;
    const char **result = calloc(inherited + changed + 1, sizeof *result);

    if (result == NULL)
        return NULL;
    for (size_t i = 0; i < inherited; i++)
        if (!is_overridden(environ[i], changes))
            result[used++] = environ[i];
    for (size_t i = 0; i < changed; i++)
        if (strchr(changes[i], '=') != NULL)
            result[used++] = changes[i];
    return result;
}

static void reset_signals(void)
{
    struct sigaction action = {.sa_handler = SIG_DFL};
    sigset_t none;

    for (int number = 1; number < NSIG; number++)
        (void)sigaction(number, &action, NULL);
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
}

static bool redirect_descriptors(const struct subprocess_options *options)
{
    int fds[CHILD_FDS] = {options->stdin_fd, options->stdout_fd, options->stderr_fd};
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);

    memcpy(fds + STANDARD_FDS, options->extra_fds, sizeof options->extra_fds);
    /* Copy every source out of the target range first, so that dup2() cannot overwrite one. */
    for (int i = 0; i < CHILD_FDS; i++) {
        if (fds[i] <= 0 && i >= STANDARD_FDS)
            continue;
        fds[i] = fcntl(fds[i] > 0 ? fds[i] : null, F_DUPFD_CLOEXEC, CHILD_FDS);
        if (fds[i] < 0)
            return false;
    }
    for (int i = 0; i < CHILD_FDS; i++)
        if (fds[i] > 0 && dup2(fds[i], i) < 0)
            return false;
    return true;
}

static bool prepare_child(const struct subprocess_options *options, pid_t parent)
{
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
        return false;
    if (!options->keep_process_group)
        (void)setpgid(0, 0);
    reset_signals();
    if (!redirect_descriptors(options))
        return false;
    if (options->before_exec != NULL)
        options->before_exec(options->context);
    return true;
}

pid_t subprocess_spawn(const struct subprocess_options *options)
{
    char path[PATH_MAX];
    const char **environment;
    pid_t parent = getpid(), pid;

    if (subprocess_find(options->argv[0], path, sizeof path) != 0)
        return -1;
    environment = build_environment(options->env);
    if (environment == NULL)
        return -1;
    pid = fork();
    if (pid == 0) {
        if (prepare_child(options, parent))
            (void)execve(path, (char *const *)(uintptr_t)options->argv,
                         (char *const *)(uintptr_t)environment);
        _exit(EXEC_FAILED);
    }
    /* Both processes create the group, so that it exists regardless of which runs first. */
    if (pid > 0 && !options->keep_process_group)
        (void)setpgid(pid, pid);
    free(environment);
    return pid;
}

void subprocess_kill(pid_t pid)
{
    if (pid <= 0) /* kill() would signal unrelated processes */
        return;
    (void)kill(-pid, SIGKILL);
    (void)kill(pid, SIGKILL);
    while (waitpid(pid, NULL, 0) < 0 && errno == EINTR)
        continue;
}

static void close_descriptor(int *fd)
{
    if (*fd >= 0)
        (void)close(*fd);
    *fd = -1;
}

void subprocess_start(struct subprocess *child, const char *const *argv)
{
    int output[2] = {-1, -1}, errors[2] = {-1, -1};
    pid_t pid = -1;

    if (pipe2(output, O_CLOEXEC) == 0 && pipe2(errors, O_CLOEXEC) == 0)
        pid = subprocess_spawn(&(struct subprocess_options){
            .argv = argv, .stdout_fd = output[1], .stderr_fd = errors[1]});
    *child = (struct subprocess){.name = argv[0], .output_fd = output[0], .error_fd = errors[0]};
    if (pid > 0)
        child->pid = pid;
    else
        (void)snprintf(child->errors, sizeof child->errors, "cannot run %s: %s", argv[0],
                       strerror(errno));
    close_descriptor(&output[1]);
    close_descriptor(&errors[1]);
}

/* Append the available bytes to `text`. Close the descriptor at the end of the output. */
static void read_output(int *fd, char *text, size_t size)
{
    char chunk[4096];
    size_t used = strlen(text);
    ssize_t n = read(*fd, chunk, sizeof chunk);

    if (n > 0)
        (void)snprintf(text + used, size - used, "%.*s", (int)n, chunk);
    else if (n == 0 || errno != EINTR)
        close_descriptor(fd);
}

/* Collect the output and reap the child. Return false on timeout or interrupt. */
static bool await_exit(struct subprocess *child, int timeout_ms, bool uninterruptible, int *status)
{
    int64_t deadline_ms = clock_now_ms() + timeout_ms;

    while ((uninterruptible || !interrupted) && clock_now_ms() < deadline_ms) {
        struct pollfd fds[] = {{.fd = child->output_fd, .events = POLLIN},
                               {.fd = child->error_fd, .events = POLLIN}};
        bool reading = child->output_fd >= 0 || child->error_fd >= 0;

        if (!reading && waitpid(child->pid, status, WNOHANG) != 0)
            return true;
        if (poll(fds, 2, reading ? INTERRUPT_POLL_MS : EXIT_POLL_MS) <= 0)
            continue;
        if (fds[0].revents != 0)
            read_output(&child->output_fd, child->output, sizeof child->output);
        if (fds[1].revents != 0)
            read_output(&child->error_fd, child->errors, sizeof child->errors);
        if (child->show_errors) {
            (void)fputs(child->errors, stderr);
            child->errors[0] = '\0';
        }
    }
    return false;
}

/* End an interrupted child. SIGTERM comes first, so that a script can remove its files and mounts.
 */
static void terminate_child(struct subprocess *child)
{
    int status;

    (void)kill(-child->pid, SIGTERM);
    if (!await_exit(child, CLEANUP_TIMEOUT_MS, true, &status))
        subprocess_kill(child->pid);
}

int subprocess_finish(struct subprocess *child, int timeout_ms, bool uninterruptible)
{
    int status = 0;
    bool exited = child->pid != 0 && await_exit(child, timeout_ms, uninterruptible, &status);

    if (!exited && child->pid != 0 && interrupted && !uninterruptible) {
        terminate_child(child);
        (void)snprintf(child->errors, sizeof child->errors, "interrupted");
    } else if (!exited && child->pid != 0) {
        subprocess_kill(child->pid);
        (void)snprintf(child->errors, sizeof child->errors, "%s timed out after %d ms", child->name,
                       timeout_ms);
    } else if (WIFSIGNALED(status)) {
        (void)snprintf(child->errors, sizeof child->errors, "%s was killed by signal %d",
                       child->name, WTERMSIG(status));
    } else if (status != 0 && child->errors[0] == '\0') {
        (void)snprintf(child->errors, sizeof child->errors, "%s exited with status %d", child->name,
                       WEXITSTATUS(status));
    }
    child->pid = 0;
    child->status = exited && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
    close_descriptor(&child->output_fd);
    close_descriptor(&child->error_fd);
    return exited && status == 0 ? 0 : -1;
}

int subprocess_run(struct subprocess *child, int timeout_ms, const char *const *argv)
{
    subprocess_start(child, argv);
    return subprocess_finish(child, timeout_ms, false);
}
