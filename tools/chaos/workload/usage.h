/* Measures a process and its descendants through /proc. */
#ifndef CHAOS_WORKLOAD_USAGE_H
#define CHAOS_WORKLOAD_USAGE_H

#include <stdint.h>
#include <sys/types.h>

struct process_usage {
    int64_t fds, threads, rss_kb;
    int64_t active_threads; /* neither stopped nor dead */
};

/* Return the totals of a process tree. They are zero if its root cannot be inspected. */
struct process_usage usage_measure(pid_t root);

#endif
