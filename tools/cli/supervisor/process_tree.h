/* Signals for the command and all of its descendants. */
#ifndef CLI_SUPERVISOR_PROCESS_TREE_H
#define CLI_SUPERVISOR_PROCESS_TREE_H

#include <stddef.h>
#include <sys/types.h>

#define PROCESS_TREE_UNKNOWN (-1)
#define PROCESS_TREE_MAX_UNRELATED 64

/* Unrelated processes are children inherited through exec. They are never signalled. */
struct process_tree {
    int group_only; /* descendants outside the group cannot be found */
    pid_t unrelated[PROCESS_TREE_MAX_UNRELATED];
    size_t unrelated_count;
};

/* Record the existing children as unrelated, and become a subreaper where possible. */
void process_tree_adopt(struct process_tree *tree);

/* Send a signal (0 for none) to the process group of `leader` (0 for none) and to all other
 * descendants. Reap dead children except `leader`, whose zombie prevents reuse of the group ID.
 * Return a positive number if descendants are alive, 0 if none is, or PROCESS_TREE_UNKNOWN. */
int process_tree_signal(const struct process_tree *tree, pid_t leader, int number);

#endif
