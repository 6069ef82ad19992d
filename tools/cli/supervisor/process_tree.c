/*
 * Signalling the command's process group is not enough, because timeout(1), interactive shells and
 * daemons create their own groups. On Linux this process becomes a subreaper, so all descendants
 * can be found through their parent IDs in /proc. A scan may miss a concurrent fork, so callers
 * repeat SIGKILL, and the kernel decides whether a process is left.
 *
 * On other systems, or without /proc, only the process group is signalled.
 */
#include "cli/supervisor/process_tree.h"

#include <signal.h>

#ifdef __linux__

#include "common/proc.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

struct process {
    pid_t pid, parent, group;
    char dead;
    char descendant;
};

struct processes {
    struct process *list;
    size_t count, capacity;
};

/* The maximum number of attempts to get a consistent list from /proc. */
#define MAX_SCANS 5

/* Read a process's status. Return 1 on success, 0 if it is gone or hidden, or -1 on error. */
static int read_stat(const char *name, struct process *process)
{
    struct proc_stat status;

    process->pid = (pid_t)strtol(name, NULL, 10);
    if (proc_read_stat(process->pid, &status) != 0)
        return errno == ENOENT || errno == ESRCH || errno == EACCES || errno == EPERM ? 0 : -1;
    /* The state describes the main thread only. Other threads may outlive it. */
    process->dead = (status.state == 'Z' || status.state == 'X') && status.threads <= 1;
    process->parent = status.parent;
    process->group = status.group;
    process->descendant = 0;
    return 1;
}

static int append_process(struct processes *all, const struct process *process)
{
    if (all->count == all->capacity) {
        size_t capacity = all->capacity ? all->capacity * 2 : 256;
        struct process *list = realloc(all->list, capacity * sizeof *list);

        if (!list)
            return -1;
        all->list = list;
        all->capacity = capacity;
    }
    all->list[all->count++] = *process;
    return 0;
}

static int compare_pids(const void *a, const void *b)
{
    pid_t left = ((const struct process *)a)->pid, right = ((const struct process *)b)->pid;

    return (left > right) - (left < right);
}

static const struct process *find_process(const struct processes *all, pid_t pid)
{
    struct process key = {.pid = pid};

    return bsearch(&key, all->list, all->count, sizeof *all->list, compare_pids);
}

static int read_once(struct processes *all)
{
    DIR *proc = opendir("/proc");
    struct dirent *entry;
    struct process process;
    int rc = 0;

    all->count = 0;
    if (!proc)
        return -1;
    while (rc == 0 && (entry = readdir(proc))) {
        int found =
            isdigit((unsigned char)entry->d_name[0]) ? read_stat(entry->d_name, &process) : 0;

        rc = found > 0 ? append_process(all, &process) : found;
    }
    closedir(proc);
    if (all->count > 0)
        qsort(all->list, all->count, sizeof *all->list, compare_pids);
    return all->count > 0 ? rc : -1;
}

/* Return 1 if a parent exited during the scan, which hides the ancestry of its children. */
static int has_missing_parent(const struct processes *all)
{
    for (size_t i = 0; i < all->count; i++)
        if (all->list[i].parent > 0 && !find_process(all, all->list[i].parent))
            return 1;
    return 0;
}

/* List all processes. Return 0, or -1 if /proc is unreadable. The caller always frees the list. */
static int read_all(struct processes *all)
{
    int rc = read_once(all);

    for (int i = 1; i < MAX_SCANS && rc == 0 && has_missing_parent(all); i++)
        rc = read_once(all);
    return rc;
}

void process_tree_adopt(struct process_tree *tree)
{
    struct processes all = {NULL, 0, 0};
    siginfo_t child;

    *tree = (struct process_tree){.group_only = access("/proc/self/stat", R_OK) != 0};
    /* Scanning /proc takes milliseconds, and is unnecessary without children. */
    if (waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0 && read_all(&all) != 0)
        tree->group_only = 1;
    for (size_t i = 0; i < all.count; i++) {
        if (all.list[i].parent != getpid())
            continue;
        if (tree->unrelated_count == PROCESS_TREE_MAX_UNRELATED)
            tree->group_only = 1;
        else
            tree->unrelated[tree->unrelated_count++] = all.list[i].pid;
    }
    free(all.list);
    /* A subreaper must reap orphans, and needs /proc to find them. */
    if (!tree->group_only)
        prctl(PR_SET_CHILD_SUBREAPER, 1UL, 0UL, 0UL, 0UL);
}

static int is_unrelated(const struct process_tree *tree, pid_t pid)
{
    for (size_t i = 0; i < tree->unrelated_count; i++)
        if (tree->unrelated[i] == pid)
            return 1;
    return 0;
}

static int is_descendant(const struct processes *all, pid_t pid)
{
    const struct process *found = find_process(all, pid);

    return found && found->descendant;
}

/* Mark the descendants of `root`. This takes several passes if a child's ID is below its
 * parent's. */
static void mark_descendants(const struct process_tree *tree, const struct processes *all,
                             pid_t root)
{
    int more = 1;

    while (more) {
        more = 0;
        for (size_t i = 0; i < all->count; i++) {
            struct process *process = &all->list[i];

            if (process->descendant ||
                (process->parent == root ? is_unrelated(tree, process->pid)
                                         : !is_descendant(all, process->parent)))
                continue;
            process->descendant = 1;
            more = 1;
        }
    }
}

/* Return 1 if this process has a live child, as a subreaper does while any descendant is alive.
 * Without WEXITED, Linux does not count zombies. */
static int has_live_child(void)
{
    siginfo_t info;

    return waitid(P_ALL, 0, &info, WSTOPPED | WNOHANG | WNOWAIT) == 0;
}

int process_tree_signal(const struct process_tree *tree, pid_t leader, int number)
{
    struct processes all = {NULL, 0, 0};
    int living = tree->group_only ? PROCESS_TREE_UNKNOWN : 1; /* a failed scan is retried */

    if (number != 0 && leader > 0)
        kill(-leader, number);
    if (!tree->group_only && number == 0 && !has_live_child())
        return 0; /* saves the scan after an ordinary command */
    if (tree->group_only || read_all(&all) != 0)
        goto out;
    mark_descendants(tree, &all, getpid());
    living = 0;
    for (size_t i = 0; i < all.count; i++) {
        const struct process *process = &all.list[i];

        if (!process->descendant)
            continue;
        if (process->dead && process->parent == getpid() && process->pid != leader)
            waitpid(process->pid, NULL, WNOHANG);
        if (process->dead)
            continue;
        living++;
        if (number != 0 && process->group != leader)
            kill(process->pid, number);
    }
    if (tree->unrelated_count == 0)
        living = has_live_child();
out:
    free(all.list);
    return living;
}

#else

void process_tree_adopt(struct process_tree *tree)
{
    *tree = (struct process_tree){.group_only = 1};
}

int process_tree_signal(const struct process_tree *tree, pid_t leader, int number)
{
    (void)tree;
    if (number != 0 && leader > 0)
        kill(-leader, number);
    return PROCESS_TREE_UNKNOWN;
}

#endif
