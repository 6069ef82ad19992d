/*
 * The file "owner" in a run directory lists the owning process, its servers and its Docker
 * projects. db_clean_up_dead_runs() uses it to clean up after an owner that was killed.
 * The int results are 0, or -1 with errno set.
 */
#ifndef TESTKIT_DB_OWNER_H
#define TESTKIT_DB_OWNER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum {
    OWNER_LINE_SIZE = 512
};

/* Record this process as the owner, unless the directory already has one. */
int owner_claim(const char *directory);
int owner_record_server(const char *directory, pid_t pid);
int owner_record_project(const char *directory, const char *project);
/* Return the number of recorded servers that are still running. */
unsigned owner_count_servers(const char *directory);

/* Receives the first word and the remainder of each line. */
typedef void owner_reader(void *context, const char *word, const char *rest);
int owner_read(const char *directory, owner_reader *reader, void *context);
/* Parse the remainder of a line that names a process. */
bool owner_parse_process(const char *rest, pid_t *pid, uint64_t *start);
/* Store "BOOT-ID PID-NAMESPACE", the scope in which process identities are valid. */
void owner_read_pid_scope(char *text, size_t size);

#endif
