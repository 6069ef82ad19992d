/* Reads and writes the owner file of a run directory. */
#include "testkit/db/owner.h"

#include "common/fs.h"
#include "common/proc.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char owner_name[] = "owner";

static void get_owner_path(char *path, const char *directory)
{
    (void)snprintf(path, PATH_MAX, "%s/%s", directory, owner_name);
}

/* Append a line to the owner file with a single write, so that readers see whole lines. */
__attribute__((format(printf, 2, 3))) static int append_record(const char *directory,
                                                               const char *format, ...)
{
    char path[PATH_MAX], line[OWNER_LINE_SIZE];
    va_list values;
    ssize_t n;
    int fd, len;

    va_start(values, format);
    len = vsnprintf(line, sizeof line, format, values);
    va_end(values);
    get_owner_path(path, directory);
    fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0)
        return -1;
    n = write(fd, line, (size_t)len);
    (void)close(fd);
    return n == len ? 0 : -1;
}

static int record_process(const char *directory, const char *role, pid_t pid)
{
    struct proc_stat status;

    if (proc_read_stat(pid, &status) != 0) {
        errno = ESRCH;
        return -1;
    }
    return append_record(directory, "%s %ld %llu\n", role, (long)pid,
                         (unsigned long long)status.start_ticks);
}

int owner_record_server(const char *directory, pid_t pid)
{
    return record_process(directory, "server", pid);
}

int owner_record_project(const char *directory, const char *project)
{
    return append_record(directory, "project %s\n", project);
}

void owner_read_pid_scope(char *text, size_t size)
{
    char boot[64] = "?", space[64] = "?";
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    ssize_t n = readlink("/proc/self/ns/pid", space, sizeof space - 1);

    if (file != NULL && fgets(boot, sizeof boot, file) != NULL)
        boot[strcspn(boot, "\n")] = '\0';
    if (file != NULL)
        (void)fclose(file);
    if (n > 0)
        space[n] = '\0';
    (void)snprintf(text, size, "%s %s", boot, space);
}

int owner_claim(const char *directory)
{
    char path[PATH_MAX], scope[OWNER_LINE_SIZE / 2];

    get_owner_path(path, directory);
    if (access(path, F_OK) == 0)
        return 0;
    owner_read_pid_scope(scope, sizeof scope);
    if (append_record(directory, "scope %s\n", scope) != 0)
        return -1;
    return record_process(directory, "harness", getpid());
}

int owner_read(const char *directory, owner_reader *reader, void *context)
{
    char path[PATH_MAX], line[OWNER_LINE_SIZE], *rest;
    FILE *file;

    get_owner_path(path, directory);
    file = fopen(path, "re");
    if (file == NULL)
        return -1;
    while (fgets(line, sizeof line, file) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        rest = strchr(line, ' ');
        if (rest == NULL)
            continue;
        *rest++ = '\0';
        reader(context, line, rest);
    }
    (void)fclose(file);
    return 0;
}

bool owner_parse_process(const char *rest, pid_t *pid, uint64_t *start)
{
    char *end = NULL;

    *pid = (pid_t)strtol(rest, &end, 10);
    *start = strtoull(end, NULL, 10);
    return *pid > 1;
}

static void count_alive(void *context, const char *word, const char *rest)
{
    unsigned *alive = context;
    uint64_t start;
    pid_t pid;

    if (strcmp(word, "server") == 0 && owner_parse_process(rest, &pid, &start))
        *alive += proc_is_alive(pid, start);
}

unsigned owner_count_servers(const char *directory)
{
    unsigned alive = 0;

    (void)owner_read(directory, count_alive, &alive);
    return alive;
}
