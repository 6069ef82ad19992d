/* Output is read into fixed buffers, and an overflow fails the test. Exit is detected with
 * waitpid(), because a background process may keep the output open. */
#include "driver.h"

#include <check.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/proc.h"
#include "common/subprocess.h"
#include "servers.h"

const int driver_signals[] = {SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2};

static const char *cli_path;

void driver_use(const char *path)
{
    unsetenv("REDLOCK_MAX_TTL");
    cli_path = path;
}

void driver_set_nodes(const char *const *uris, size_t count)
{
    char list[4096] = "";
    size_t used = 0;

    unsetenv("REDLOCK_NODES");
    unsetenv("REDLOCK_PASSWORD");
    for (size_t i = 0; uris && i < count; i++) {
        used += (size_t)snprintf(list + used, sizeof list - used, "%s%s", used ? " " : "", uris[i]);
        ck_assert_uint_lt(used, sizeof list);
    }
    if (uris)
        setenv("REDLOCK_NODES", list, 1);
}

void driver_use_strict_mode(int count, const char *max_ttl)
{
    servers_skip_quarantine(count);
    setenv("REDLOCK_MAX_TTL", max_ttl, 1);
}

/* ---- processes ------------------------------------------------------------ */

int driver_is_alive(pid_t pid)
{
    struct proc_stat status;

    return proc_read_stat(pid, &status) == 0 && status.state != 'Z' && status.state != 'X';
}

void driver_stop_process(pid_t pid)
{
    ck_assert_int_eq(kill(pid, SIGSTOP), 0);
    WAIT_UNTIL(proc_is_stopped(pid));
}

pid_t driver_child_of(pid_t parent)
{
    DIR *proc = opendir("/proc");
    struct dirent *entry;
    pid_t child = 0;

    ck_assert_ptr_nonnull(proc);
    while (child == 0 && (entry = readdir(proc))) {
        pid_t pid = atoi(entry->d_name);
        struct proc_stat status;

        if (pid > 0 && proc_read_stat(pid, &status) == 0 && status.parent == parent)
            child = pid;
    }
    closedir(proc);
    return child;
}

pid_t driver_parent_of(pid_t pid)
{
    struct proc_stat status;

    ck_assert_int_eq(proc_read_stat(pid, &status), 0);
    return status.parent;
}

/* ---- start ---------------------------------------------------------------- */

/* Keep the terminal of the developer, if there is one, from changing how the CLI behaves. */
static void detach_terminal(void *unused)
{
    int fd = open("/dev/tty", O_RDWR | O_CLOEXEC);

    (void)unused;
    if (fd >= 0) {
        ioctl(fd, TIOCNOTTY);
        close(fd);
    }
}

static void start_on_pipes(struct driver *driver, const char *const *args)
{
    int out[2], err[2];

    if (pipe2(out, O_CLOEXEC) != 0 || pipe2(err, O_CLOEXEC) != 0)
        ck_abort_msg("pipe: %s", strerror(errno));
    driver->pid = subprocess_spawn(&(struct subprocess_options){.argv = args,
                                                                .stdout_fd = out[1],
                                                                .stderr_fd = err[1],
                                                                .keep_process_group = true,
                                                                .before_exec = detach_terminal});
    close(out[1]);
    close(err[1]);
    driver->out.fd = out[0];
    driver->err.fd = err[0];
}

/* Start a session with the terminal at `path` as its controlling terminal and standard streams. */
static void attach_terminal(void *path)
{
    int terminal;

    setsid();
    terminal = open(path, O_RDWR | O_CLOEXEC);
    ioctl(terminal, TIOCSCTTY, 0);
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        dup2(terminal, fd);
}

static void start_on_terminal(struct driver *driver, const char *const *args)
{
    int master = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
    char name[64];

    if (master < 0 || grantpt(master) != 0 || unlockpt(master) != 0 ||
        ptsname_r(master, name, sizeof name) != 0)
        ck_abort_msg("no terminal: %s", strerror(errno));
    driver->pid = subprocess_spawn(&(struct subprocess_options){
        .argv = args, .keep_process_group = true, .before_exec = attach_terminal, .context = name});
    driver->out.fd = master;
    driver->err.fd = -1;
}

void driver_start_program(struct driver *driver, const char *const *args, int terminal)
{
    memset(driver, 0, sizeof *driver);
    if (terminal)
        start_on_terminal(driver, args);
    else
        start_on_pipes(driver, args);
    ck_assert_int_gt(driver->pid, 0);
    if (driver->out.fd >= 0)
        fcntl(driver->out.fd, F_SETFL, O_NONBLOCK);
    if (driver->err.fd >= 0)
        fcntl(driver->err.fd, F_SETFL, O_NONBLOCK);
}

void driver_start(struct driver *driver, const char *const *args)
{
    const char *all[DRIVER_MAX_ARGS + 1] = {cli_path};
    size_t count = 1;

    for (; *args; args++) {
        ck_assert_uint_lt(count, DRIVER_MAX_ARGS);
        all[count++] = *args;
    }
    driver_start_program(driver, all, 0);
}

/* ---- output --------------------------------------------------------------- */

static void read_text(struct driver_text *text)
{
    ssize_t n;

    while (text->fd >= 0) {
        ck_assert_msg(text->length < DRIVER_TEXT_LEN - 1, "the output buffer is full");
        n = read(text->fd, text->bytes + text->length, DRIVER_TEXT_LEN - 1 - text->length);
        if (n < 0 && (errno == EAGAIN || errno == EINTR))
            return;
        if (n <= 0) { /* a closed terminal gives EIO */
            close(text->fd);
            text->fd = -1;
            return;
        }
        for (ssize_t i = 0; i < n; i++) /* keep the buffer a valid string */
            if (text->bytes[text->length + (size_t)i] == '\0')
                text->bytes[text->length + (size_t)i] = '?';
        text->length += (size_t)n;
    }
}

static void poll_process(struct driver *driver)
{
    if (!driver->ended)
        driver->ended = waitpid(driver->pid, &driver->status, WNOHANG) == driver->pid;
    read_text(&driver->out);
    read_text(&driver->err);
}

static void wait_for_output(struct driver *driver)
{
    struct pollfd fds[2] = {{.fd = driver->out.fd, .events = POLLIN},
                            {.fd = driver->err.fd, .events = POLLIN}};

    poll(fds, 2, 5);
    poll_process(driver);
}

static void fail_test(const struct driver *driver, const char *problem, const char *text)
{
    kill(driver->pid, SIGKILL);
    ck_abort_msg("%s%s\nstdout: %.1000s\nstderr: %.2500s", problem, text, driver->out.bytes,
                 driver->err.bytes);
}

int driver_count(const char *text, const char *part)
{
    int count = 0;

    for (; (text = strstr(text, part)); text += strlen(part))
        count++;
    return count;
}

void driver_expect_times(struct driver *driver, const char *text, int times)
{
    int64_t end_ns = clock_now_ns() + DRIVER_TIMEOUT_MS * INT64_C(1000000);

    for (;;) {
        int ended = driver->ended;

        poll_process(driver);
        if (driver_count(driver->out.bytes, text) + driver_count(driver->err.bytes, text) >= times)
            return;
        if (ended || clock_now_ns() > end_ns)
            fail_test(driver,
                      ended ? "exited without printing: " : "timed out waiting for: ", text);
        wait_for_output(driver);
    }
}

void driver_expect(struct driver *driver, const char *text)
{
    driver_expect_times(driver, text, 1);
}

void driver_assert_output(const struct driver *driver, const char *text)
{
    ck_assert_msg(strstr(driver->out.bytes, text) || strstr(driver->err.bytes, text),
                  "no \"%s\" in:\n%s%s", text, driver->out.bytes, driver->err.bytes);
}

int driver_wait(struct driver *driver)
{
    int64_t end_ns = clock_now_ns() + DRIVER_TIMEOUT_MS * INT64_C(1000000);

    while (!driver->ended) {
        if (clock_now_ns() > end_ns)
            fail_test(driver, "timed out waiting for the process to exit", "");
        wait_for_output(driver);
    }
    poll_process(driver);
    if (driver->out.fd >= 0)
        close(driver->out.fd);
    if (driver->err.fd >= 0)
        close(driver->err.fd);
    driver->out.fd = driver->err.fd = -1;
    return WIFEXITED(driver->status) ? WEXITSTATUS(driver->status) : -WTERMSIG(driver->status);
}

int driver_run(struct driver *driver, const char *const *args)
{
    driver_start(driver, args);
    return driver_wait(driver);
}

void driver_copy_ticket(const struct driver *driver, char ticket[REDLOCK_TICKET_LEN])
{
    ck_assert_int_eq(driver_count(driver->out.bytes, "\n"), 1);
    ck_assert_uint_lt(driver->out.length, REDLOCK_TICKET_LEN);
    memcpy(ticket, driver->out.bytes, driver->out.length);
    ticket[driver->out.length - 1] = '\0';
}

void driver_type(const struct driver *driver, const char *keys)
{
    ck_assert_int_eq(write(driver->out.fd, keys, strlen(keys)), (ssize_t)strlen(keys));
}

int64_t driver_last_number(struct driver *driver, const char *name)
{
    char field[64];
    const char *at = driver->err.bytes, *last = NULL;

    poll_process(driver);
    snprintf(field, sizeof field, "\"%s\":", name);
    for (; (at = strstr(at, field)); at++)
        last = at + strlen(field);
    return last ? strtoll(last, NULL, 10) : -1;
}

/* ---- JSON ------------------------------------------------------------------ */

static int count_matches(json_t *value, json_t *pattern)
{
    const char *name;
    json_t *member;
    size_t i;
    int count = 1;

    json_object_foreach(pattern, name, member) count &=
        json_equal(json_object_get(value, name), member);
    json_object_foreach(value, name, member) count += count_matches(member, pattern);
    json_array_foreach(value, i, member) count += count_matches(member, pattern);
    return count;
}

static int count_in_lines(const char *text, json_t *pattern)
{
    int count = 0;

    for (const char *end; (end = strchr(text, '\n')) != NULL; text = end + 1) {
        json_t *value = json_loadb(text, (size_t)(end - text), 0, NULL);

        count += count_matches(value, pattern);
        json_decref(value);
    }
    return count;
}

__attribute__((format(printf, 2, 0))) static int count_json(const struct driver *driver,
                                                            const char *format, va_list arguments)
{
    char text[512];
    json_t *pattern;
    int count;

    vsnprintf(text, sizeof text, format, arguments);
    for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;)
        *quote = '"';
    pattern = json_loads(text, 0, NULL);
    ck_assert_msg(json_object_size(pattern) > 0, "not a JSON object: %s", text);
    count = count_in_lines(driver->out.bytes, pattern) + count_in_lines(driver->err.bytes, pattern);
    json_decref(pattern);
    return count;
}

int driver_count_json(const struct driver *driver, const char *pattern, ...)
{
    va_list arguments;
    int count;

    va_start(arguments, pattern);
    count = count_json(driver, pattern, arguments);
    va_end(arguments);
    return count;
}

void driver_expect_json(struct driver *driver, const char *pattern, ...)
{
    int64_t end_ns = clock_now_ns() + DRIVER_TIMEOUT_MS * INT64_C(1000000);

    for (;; wait_for_output(driver)) {
        va_list arguments;
        int count;

        va_start(arguments, pattern);
        count = count_json(driver, pattern, arguments);
        va_end(arguments);
        if (count > 0)
            return;
        if (driver->ended || clock_now_ns() > end_ns)
            fail_test(driver, "no JSON object matches ", pattern);
    }
}

/* ---- secrets --------------------------------------------------------------- */

static void expect_secret_not_in(const char *text)
{
    static const char *const parts[] = {"Xyzzy", "plugh"};

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        const char *at = strstr(text, parts[i]);

        ck_assert_msg(at == NULL, "%.80s", at);
    }
}

void driver_expect_secret_kept(const struct driver *driver)
{
    expect_secret_not_in(driver->out.bytes);
    expect_secret_not_in(driver->err.bytes);
}

void driver_expect_secret_hidden(pid_t pid)
{
    char path[64], text[4096];
    FILE *file;
    size_t length;

    snprintf(path, sizeof path, "/proc/%ld/cmdline", (long)pid);
    file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    length = fread(text, 1, sizeof text - 1, file);
    fclose(file);
    for (size_t i = 0; i < length; i++)
        text[i] = text[i] == '\0' ? ' ' : text[i];
    text[length] = '\0';
    ck_assert_ptr_nonnull(strstr(text, "--node"));
    expect_secret_not_in(text);
    ck_assert_ptr_null(strstr(text, "default"));
}

/* ---- files ----------------------------------------------------------------- */

const char *driver_file(const char *text, char path[64])
{
    int fd;

    snprintf(path, 64, "/tmp/redlock-test-XXXXXX");
    fd = mkostemp(path, O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    close(fd);
    return path;
}
