/* Signals for the command and all of its descendants. `leader` is the command, which leads its own
 * process group, or 0 if it has not started. */
#ifndef CLI_SUPERVISOR_PROCESS_TREE_H
#define CLI_SUPERVISOR_PROCESS_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define PROCESS_TREE_WATCHDOG_NAME "rlk-watchdog"

enum {
    PROCESS_TREE_MAX_UNRELATED = 64
};

/* Distinct arguments of kill(2). A negative one is a process group. */
struct kill_targets {
    pid_t *list;
    size_t count, capacity;
};

struct process_tree {
    bool group_only; /* descendants outside the command's group cannot be found */
    struct {
        pid_t pid;
        uint64_t start_ticks;
    } unrelated[PROCESS_TREE_MAX_UNRELATED]; /* children inherited through exec; never signalled */
    size_t unrelated_count;
    struct kill_targets terminated; /* these have had SIGTERM; kept until this process exits */
};

/* A daemon is a descendant in another session. */
enum process_tree_scope {
    PROCESS_TREE_ALL,
    PROCESS_TREE_EXCEPT_DAEMONS
};

enum process_tree_state {
    PROCESS_TREE_EMPTY,
    PROCESS_TREE_DAEMONS, /* all remaining descendants are daemons */
    PROCESS_TREE_ALIVE,
    PROCESS_TREE_UNKNOWN /* this system cannot tell */
};

/* Record the existing children as unrelated, and become a subreaper where possible. */
void process_tree_adopt(struct process_tree *tree);

/* Send SIGTERM and SIGCONT to each process group that has not had them. Spare the descendants of a
 * process that has had them, because they may be doing its cleanup. Also spare the job of a nested
 * run, which passes the signal on. Return a process that this one may not signal, or 0. */
pid_t process_tree_terminate(struct process_tree *tree, pid_t leader,
                             enum process_tree_scope scope);

/* Send SIGKILL to each process group. Repeat the call until the tree is empty. Return a process
 * that this one may not signal, or 0. */
pid_t process_tree_kill(const struct process_tree *tree, pid_t leader,
                        enum process_tree_scope scope);

/* Reap dead children except `leader`, whose zombie prevents reuse of the group ID, and return what
 * is left. While processes are exiting, the result can be PROCESS_TREE_ALIVE once too often. */
enum process_tree_state process_tree_reap(const struct process_tree *tree, pid_t leader);

/* List the live descendants as "NAME (PID), ...", cutting the text to `size`. Return their number.
 */
int process_tree_describe(const struct process_tree *tree, char *text, size_t size);

#endif
