#include "common/proc.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Field numbers of /proc/PID/stat, from proc(5). */
enum {
    FIELD_PARENT = 4,
    FIELD_GROUP = 5,
    FIELD_SESSION = 6,
    FIELD_THREADS = 20,
    FIELD_START_TIME = 22,
    FIELD_RSS = 24
};

int proc_read_stat(pid_t pid, struct proc_stat *status)
{
    char path[64], line[1024], *name, *cursor;
    long long fields[FIELD_RSS + 1];
    ssize_t length;
    int fd;

    (void)snprintf(path, sizeof path, "/proc/%ld/stat", (long)pid);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    length = read(fd, line, sizeof line - 1);
    (void)close(fd);
    if (length == 0)
        errno = ESRCH;
    if (length <= 0)
        return -1;
    line[length] = '\0';

    /* The command name may contain spaces, newlines and parentheses. */
    name = strchr(line, '(');
    cursor = name != NULL ? strrchr(name, ')') : NULL;
    if (cursor == NULL || strlen(cursor) < strlen(") S")) {
        errno = EINVAL;
        return -1;
    }
    (void)snprintf(status->name, sizeof status->name, "%.*s", (int)(cursor - name - 1), name + 1);
    status->state = cursor[2];
    cursor += strlen(") S");
    for (int i = FIELD_PARENT; i <= FIELD_RSS; i++)
        fields[i] = strtoll(cursor, &cursor, 10);
    status->parent = (pid_t)fields[FIELD_PARENT];
    status->group = (pid_t)fields[FIELD_GROUP];
    status->session = (pid_t)fields[FIELD_SESSION];
    status->threads = (long)fields[FIELD_THREADS];
    status->start_ticks = (uint64_t)fields[FIELD_START_TIME];
    status->rss_pages = (long)fields[FIELD_RSS];
    return 0;
}

bool proc_is_alive(pid_t pid, uint64_t start_ticks)
{
    struct proc_stat status;

    return proc_read_stat(pid, &status) == 0 && status.start_ticks == start_ticks &&
           status.state != 'Z' && status.state != 'X';
}

bool proc_is_stopped(pid_t pid)
{
    char path[64];
    struct dirent *entry;
    DIR *threads;
    bool stopped = true;

    (void)snprintf(path, sizeof path, "/proc/%ld/task", (long)pid);
    threads = opendir(path);
    if (threads == NULL)
        return false;
    while (stopped && (entry = readdir(threads)) != NULL) {
        pid_t thread = (pid_t)strtol(entry->d_name, NULL, 10);
        struct proc_stat status;

        if (thread > 0 && proc_read_stat(thread, &status) == 0)
            stopped = status.state == 'T';
    }
    (void)closedir(threads);
    return stopped;
}
