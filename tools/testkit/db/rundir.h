/*
 * The file "owner" in a run directory lists the owning process, its servers and its Docker
 * projects. db_clean_up_dead_runs() uses it to clean up after an owner that was killed.
 * The int results are 0, or -1 with errno set.
 */
#ifndef TESTKIT_DB_RUNDIR_H
#define TESTKIT_DB_RUNDIR_H

#include <sys/types.h>

/* Record this process as the owner, unless the directory already has one. */
int rundir_claim(const char *directory);
int rundir_record_server(const char *directory, pid_t pid);
int rundir_record_project(const char *directory, const char *project);
/* Return the number of recorded servers that are still running. */
unsigned rundir_count_servers(const char *directory);

#endif
