/*
 * Removal of the servers, containers and files that a killed process has left behind.
 *
 * A PID and a start time identify a process only within one boot and PID namespace. Cleanup
 * therefore skips the runs of other namespaces.
 */
#include "testkit/db/internal.h"

#include "common/clock.h"
#include "common/fs.h"
#include "common/proc.h"
#include "common/subprocess.h"
#include "testkit/db/owner.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

enum {
    EXIT_TIMEOUT_MS = 5000,
    EXIT_POLL_MS = 5
};

/* The state of the cleanup of one run. */
struct cleanup {
    const char *directory;
    FILE *log;
    bool other_namespace, alive;
    unsigned removed;
    bool failed;
};

static void check_owner(void *context, const char *word, const char *rest)
{
    struct cleanup *cleanup = context;
    char scope[OWNER_LINE_SIZE / 2];
    uint64_t start;
    pid_t pid;

    if (strcmp(word, "scope") == 0) {
        owner_read_pid_scope(scope, sizeof scope);
        /* Processes of an earlier boot are dead. Those of another namespace may be running. */
        if (strcmp(scope, rest) != 0)
            cleanup->other_namespace = strncmp(scope, rest, strcspn(rest, " ")) == 0;
    } else if (strcmp(word, "harness") == 0 && owner_parse_process(rest, &pid, &start)) {
        cleanup->alive = proc_is_alive(pid, start);
    }
}

static void kill_server(struct cleanup *cleanup, pid_t pid, uint64_t start)
{
    int64_t deadline_ms = clock_now_ms() + EXIT_TIMEOUT_MS;

    if (!proc_is_alive(pid, start))
        return;
    if (getpgid(pid) == pid)
        (void)kill(-pid, SIGKILL); /* includes a forked snapshot writer */
    (void)kill(pid, SIGKILL);
    while (proc_is_alive(pid, start) && clock_now_ms() < deadline_ms)
        (void)subprocess_pause(EXIT_POLL_MS);
    if (proc_is_alive(pid, start)) {
        (void)fprintf(cleanup->log, "cannot kill process %ld of %s\n", (long)pid,
                      cleanup->directory);
        cleanup->failed = true;
        return;
    }
    (void)fprintf(cleanup->log, "removed the server process %ld of %s\n", (long)pid,
                  cleanup->directory);
    cleanup->removed++;
}

static void remove_recorded(void *context, const char *word, const char *rest)
{
    struct cleanup *cleanup = context;
    uint64_t start;
    pid_t pid;

    if (strcmp(word, "server") == 0 && owner_parse_process(rest, &pid, &start))
        kill_server(cleanup, pid, start);
    else if (strcmp(word, "project") == 0 &&
             docker_remove_project(rest, cleanup->log, &cleanup->removed) != 0)
        cleanup->failed = true;
}

/* Clean up a run if its owner is dead. After a failure, keep the directory for the next attempt. */
static unsigned clean_up_run(const char *directory, FILE *log)
{
    struct cleanup cleanup = {.directory = directory, .log = log};

    (void)owner_read(directory, check_owner, &cleanup);
    if (cleanup.alive || cleanup.other_namespace)
        return 0;
    (void)owner_read(directory, remove_recorded, &cleanup);
    if (cleanup.failed)
        return cleanup.removed;
    if (fs_remove(directory) != 0) {
        (void)fprintf(log, "cannot remove %s: %s\n", directory, strerror(errno));
        return cleanup.removed;
    }
    (void)fprintf(log, "removed %s, left by a run that was killed\n", directory);
    return cleanup.removed + 1;
}

unsigned db_clean_up_dead_runs(FILE *log)
{
    return db_visit_directories(clean_up_run, log);
}
