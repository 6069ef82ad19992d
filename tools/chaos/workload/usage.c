#include "chaos/workload/usage.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/proc.h"

static void add_process(pid_t pid, struct process_usage *usage);

/* List a directory of /proc/PID. The caller passes the result to globfree(). */
static glob_t list_entries(pid_t pid, const char *directory)
{
    glob_t entries = {0};
    char pattern[64];

    (void)snprintf(pattern, sizeof pattern, "/proc/%d/%s/*", (int)pid, directory);
    (void)glob(pattern, GLOB_NOSORT, NULL, &entries);
    return entries;
}

/* Add the thread /proc/PID/task/TID and the processes that it started. */
static void add_thread(const char *directory, struct process_usage *usage)
{
    struct proc_stat stat;
    char path[64];
    FILE *children;
    int child;

    if (proc_read_stat(atoi(strrchr(directory, '/') + 1), &stat) != 0)
        return;
    usage->threads++;
    if (strchr("TtZX", stat.state) == NULL)
        usage->active_threads++;
    (void)snprintf(path, sizeof path, "%s/children", directory);
    children = fopen(path, "re");
    if (children == NULL)
        return;
    while (fscanf(children, "%d", &child) == 1)
        add_process(child, usage);
    (void)fclose(children);
}

static void add_process(pid_t pid, struct process_usage *usage)
{
    struct proc_stat stat;
    glob_t entries;

    if (proc_read_stat(pid, &stat) != 0)
        return;
    usage->rss_kb += (int64_t)stat.rss_pages * (sysconf(_SC_PAGESIZE) / 1024);

    entries = list_entries(pid, "fd");
    usage->fds += (int64_t)entries.gl_pathc;
    globfree(&entries);

    entries = list_entries(pid, "task");
    for (size_t i = 0; i < entries.gl_pathc; i++)
        add_thread(entries.gl_pathv[i], usage);
    globfree(&entries);
}

struct process_usage usage_measure(pid_t root)
{
    struct process_usage usage = {0};

    add_process(root, &usage);
    return usage;
}
