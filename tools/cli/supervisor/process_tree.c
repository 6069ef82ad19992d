/*
 * Signalling the command's process group is not enough, because timeout(1), interactive shells and
 * daemons create their own groups. On Linux this process becomes a subreaper, so all descendants
 * can be found through their parent IDs in /proc.
 *
 * Signals go to whole groups, because the kernel then includes the children that were forked during
 * the scan. A scan may still miss a new group, so callers repeat it, and the kernel decides whether
 * a process is left.
 *
 * On other systems, or without /proc, only the command's group is signalled.
 */
#include "cli/supervisor/process_tree.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/prctl.h>
#endif

#include "common/proc.h"

enum {
    MAX_SCANS = 5, /* attempts to get a consistent list from /proc */
    FIRST_CAPACITY = 256
};

struct process {
    pid_t pid;
    struct proc_stat stat;
    bool descendant;
    bool spared; /* it or one of its ancestors has had the signal */
    bool nested; /* it belongs to the job of a nested run */
};

struct processes {
    struct process *list; /* sorted by ID */
    size_t count, capacity;
};

static const struct kill_targets nobody;

/* ---- lists --------------------------------------------------------------- */

/* Return `list` with room for one more element, or NULL if there is no memory. */
static void *make_room(void *list, size_t count, size_t *capacity, size_t element_size)
{
    size_t larger = count > 0 ? count * 2 : FIRST_CAPACITY;

    if (count < *capacity)
        return list;
    list = realloc(list, larger * element_size);
    if (list != NULL)
        *capacity = larger;
    return list;
}

static bool has_target(const struct kill_targets *targets, pid_t target)
{
    for (size_t i = 0; i < targets->count; i++)
        if (targets->list[i] == target)
            return true;
    return false;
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

/* ---- scanning ------------------------------------------------------------ */

/* Add a process to the list, unless it is gone or hidden. Return false after an error. */
static bool read_process(struct processes *all, pid_t pid)
{
    struct process process = {.pid = pid}, *list;

    if (proc_read_stat(pid, &process.stat) != 0)
        return errno == ENOENT || errno == ESRCH || errno == EACCES || errno == EPERM;
    list = make_room(all->list, all->count, &all->capacity, sizeof *list);
    if (list == NULL)
        return false;
    all->list = list;
    all->list[all->count++] = process;
    return true;
}

static bool read_once(struct processes *all)
{
    DIR *proc = opendir("/proc");
    const struct dirent *entry;
    bool ok = true;

    all->count = 0;
    if (proc == NULL)
        return false;
    while (ok && (entry = readdir(proc)) != NULL)
        if (isdigit((unsigned char)entry->d_name[0]))
            ok = read_process(all, (pid_t)strtol(entry->d_name, NULL, 10));
    closedir(proc);
    if (all->count > 0)
        qsort(all->list, all->count, sizeof *all->list, compare_pids);
    return ok && all->count > 0;
}

/* Return true if a parent exited during the scan, which hides the ancestry of its children. */
static bool has_missing_parent(const struct processes *all)
{
    for (size_t i = 0; i < all->count; i++)
        if (all->list[i].stat.parent > 0 && find_process(all, all->list[i].stat.parent) == NULL)
            return true;
    return false;
}

/* List all processes. Return false if /proc is unreadable. The caller always frees the list. */
static bool read_all(struct processes *all)
{
    bool ok = read_once(all);

    for (int i = 1; i < MAX_SCANS && ok && has_missing_parent(all); i++)
        ok = read_once(all);
    return ok;
}

static bool is_unrelated(const struct process_tree *tree, const struct process *process)
{
    for (size_t i = 0; i < tree->unrelated_count; i++)
        if (tree->unrelated[i].pid == process->pid &&
            tree->unrelated[i].start_ticks == process->stat.start_ticks)
            return true;
    return false;
}

/* Mark the descendants of this process, and those that `signalled` spares. This takes several
 * passes if a child's ID is below its parent's. */
static void mark_descendants(const struct process_tree *tree, const struct processes *all,
                             const struct kill_targets *signalled)
{
    pid_t self = getpid();
    bool more = true;

    while (more) {
        more = false;
        for (size_t i = 0; i < all->count; i++) {
            struct process *process = &all->list[i];
            const struct process *parent = find_process(all, process->stat.parent);

            if (process->descendant || parent == NULL ||
                (parent->pid == self ? is_unrelated(tree, process) : !parent->descendant))
                continue;
            process->descendant = true;
            process->spared = parent->spared || has_target(signalled, -process->stat.group) ||
                              has_target(signalled, process->pid);
            process->nested =
                parent->nested ||
                (parent->descendant && strcmp(parent->stat.name, PROCESS_TREE_WATCHDOG_NAME) == 0);
            more = true;
        }
    }
}

/* The state describes the main thread only. Other threads may outlive it. */
static bool is_dead(const struct process *process)
{
    return (process->stat.state == 'Z' || process->stat.state == 'X') && process->stat.threads <= 1;
}

static bool is_daemon(const struct process *process)
{
    return process->stat.session != getsid(0);
}

/* Return true if this process has a live child, as a subreaper does while any descendant is alive.
 * The arguments select children as in waitid(). Without WEXITED, Linux does not count zombies. */
static bool has_live_child(idtype_t type, pid_t id)
{
    siginfo_t info;

    return waitid(type, (id_t)id, &info, WSTOPPED | WNOHANG | WNOWAIT) == 0;
}

/* Return true if /proc lists the processes under the IDs that kill() takes. It does not if it was
 * mounted in another PID namespace. */
static bool has_usable_proc(void)
{
#ifdef __linux__
    char pid[24] = "";

    return readlink("/proc/self", pid, sizeof pid - 1) > 0 && strtol(pid, NULL, 10) == getpid();
#else
    return false;
#endif
}

void process_tree_adopt(struct process_tree *tree)
{
    struct processes all = {0};

    *tree = (struct process_tree){.group_only = !has_usable_proc()};
    /* Scanning /proc takes milliseconds, and is unnecessary without children. */
    if (!tree->group_only && has_live_child(P_ALL, 0) && !read_all(&all))
        tree->group_only = true;
    for (size_t i = 0; i < all.count && !tree->group_only; i++) {
        if (all.list[i].stat.parent != getpid())
            continue;
        if (tree->unrelated_count == PROCESS_TREE_MAX_UNRELATED) {
            tree->group_only = true;
            break;
        }
        tree->unrelated[tree->unrelated_count].pid = all.list[i].pid;
        tree->unrelated[tree->unrelated_count++].start_ticks = all.list[i].stat.start_ticks;
    }
    free(all.list);
#ifdef __linux__
    /* A subreaper must reap orphans, and needs /proc to find them. */
    if (!tree->group_only)
        prctl(PR_SET_CHILD_SUBREAPER, 1UL, 0UL, 0UL, 0UL);
#endif
}

/* ---- signalling ---------------------------------------------------------- */

/* Return the group of a descendant as a target, or only the process if it has joined a group of
 * other processes. The group IDs 0 and 1 mean something else to kill(). */
static pid_t choose_target(const struct processes *all, const struct process *process)
{
    for (size_t i = 0; i < all->count; i++)
        if (all->list[i].stat.group == process->stat.group && !all->list[i].descendant)
            return process->pid;
    return process->stat.group > 1 ? -process->stat.group : process->pid;
}

static void signal_once(struct kill_targets *signalled, pid_t target, int number)
{
    pid_t *list;

    if (has_target(signalled, target))
        return;
    kill(target, number);
    if (number == SIGTERM) /* A stopped process cannot handle the signal. */
        kill(target, SIGCONT);
    list = make_room(signalled->list, signalled->count, &signalled->capacity, sizeof *list);
    if (list == NULL)
        return;
    signalled->list = list;
    signalled->list[signalled->count++] = target;
}

/* Signal the descendants that `signalled` does not spare, and add them to it. The scan precedes the
 * first signal, so it cannot find a process that was started in response. Return a descendant that
 * refuses signals, or 0. */
static pid_t signal_tree(const struct process_tree *tree, pid_t leader, int number,
                         enum process_tree_scope scope, struct kill_targets *signalled)
{
    struct processes all = {0};
    pid_t refused = 0;

    if (!tree->group_only && has_live_child(P_ALL, 0) && read_all(&all))
        mark_descendants(tree, &all, signalled);
    if (leader > 0)
        signal_once(signalled, -leader, number);
    for (size_t i = 0; i < all.count; i++) {
        const struct process *process = &all.list[i];

        if (!process->descendant || process->spared || is_dead(process) ||
            (process->nested && number == SIGTERM) ||
            (scope == PROCESS_TREE_EXCEPT_DAEMONS && is_daemon(process)))
            continue;
        if (process->stat.group != leader)
            signal_once(signalled, choose_target(&all, process), number);
        /* A signal to a group succeeds if it reaches any member. */
        if (refused == 0 && kill(process->pid, 0) != 0 && errno == EPERM)
            refused = process->pid;
    }
    free(all.list);
    return refused;
}

pid_t process_tree_terminate(struct process_tree *tree, pid_t leader, enum process_tree_scope scope)
{
    return signal_tree(tree, leader, SIGTERM, scope, &tree->terminated);
}

pid_t process_tree_kill(const struct process_tree *tree, pid_t leader,
                        enum process_tree_scope scope)
{
    struct kill_targets killed = {0};
    pid_t refused;

    if (leader > 0) /* The deadline is near, so do not wait for the scan. */
        kill(-leader, SIGKILL);
    refused = signal_tree(tree, leader, SIGKILL, scope, &killed);
    free(killed.list);
    return refused;
}

/* ---- waiting ------------------------------------------------------------- */

enum process_tree_state process_tree_reap(const struct process_tree *tree, pid_t leader)
{
    struct processes all = {0};
    size_t daemons = 0, others = 0;
    pid_t self = getpid();

    if (tree->group_only)
        return PROCESS_TREE_UNKNOWN;
    if (!has_live_child(P_ALL, 0)) /* saves the scan after an ordinary command */
        return PROCESS_TREE_EMPTY;
    if (!read_all(&all)) {
        free(all.list);
        return PROCESS_TREE_ALIVE;
    }
    mark_descendants(tree, &all, &nobody);
    for (size_t i = 0; i < all.count; i++) {
        const struct process *process = &all.list[i];

        if (!process->descendant)
            continue;
        /* A dead child counts once more, because the scan may have missed its last fork. */
        if (is_dead(process) && (process->stat.parent != self || process->pid == leader))
            continue;
        if (is_dead(process))
            waitpid(process->pid, NULL, WNOHANG);
        if (is_daemon(process))
            daemons++;
        else
            others++;
    }
    free(all.list);

    /* The kernel also knows the children that /proc hides from this user. */
    if (!has_live_child(P_ALL, 0) || (tree->unrelated_count > 0 && daemons + others == 0))
        return PROCESS_TREE_EMPTY;
    if (daemons > 0 && others == 0 && !has_live_child(P_PGID, leader))
        return PROCESS_TREE_DAEMONS;
    return PROCESS_TREE_ALIVE;
}

int process_tree_describe(const struct process_tree *tree, char *text, size_t size)
{
    struct processes all = {0};
    size_t used = 0;
    int count = 0;

    if (read_all(&all))
        mark_descendants(tree, &all, &nobody);
    for (size_t i = 0; i < all.count; i++) {
        const struct process *process = &all.list[i];

        if (!process->descendant || is_dead(process))
            continue;
        if (used < size)
            used += (size_t)snprintf(text + used, size - used, "%s%s (%ld)", count > 0 ? ", " : "",
                                     process->stat.name, (long)process->pid);
        count++;
    }
    free(all.list);
    if (used >= size)
        memcpy(text + size - sizeof "...", "...", sizeof "...");
    return count;
}
