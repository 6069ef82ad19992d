/*
 * Child processes for the harness, the benchmark and the tests.
 *
 * The kernel kills a child when the thread that started it exits. By default a child leads its own
 * process group, so Ctrl-C reaches only the parent. All functions are thread-safe.
 */
#ifndef COMMON_SUBPROCESS_H
#define COMMON_SUBPROCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* Build a NULL-terminated array of strings. */
#define SUBPROCESS_ARGS(...) ((const char *const[]){__VA_ARGS__, NULL})

enum {
    SUBPROCESS_MAX_EXTRA_FDS = 4,
    SUBPROCESS_OUTPUT_SIZE = 8192,
    SUBPROCESS_ERRORS_SIZE = 2048
};

struct subprocess_options {
    const char *const *argv; /* NULL-terminated; argv[0] is searched in PATH */
    /* Optional NULL-terminated changes to the environment: "NAME=value" sets and "NAME" unsets. */
    const char *const *env;
    int stdin_fd, stdout_fd, stderr_fd;      /* 0 or -1 selects /dev/null */
    int extra_fds[SUBPROCESS_MAX_EXTRA_FDS]; /* become descriptors 3 and up; 0 or -1 is skipped */
    bool keep_process_group;
    /* Optional last step in the child. It must be async-signal-safe. */
    void (*before_exec)(void *context);
    void *context;
};

/* Start a program with default signal handling. Return its PID, which the caller must reap, or -1
 * with errno set. If the file exists but exec fails, the child exits with status 127. */
pid_t subprocess_spawn(const struct subprocess_options *options);
/* Send SIGKILL to a child and to the process group that it leads, and reap the child. */
void subprocess_kill(pid_t pid);
/* Find an executable as a shell would. Return 0 and its path, or -1 with errno set. */
int subprocess_find(const char *name, char *path, size_t size);

/* A command whose output is captured. Output that does not fit is discarded. */
struct subprocess {
    const char *name;
    pid_t pid;  /* 0 if the command is not running */
    int status; /* the exit status after subprocess_finish(), or -1 if it did not exit */
    int output_fd, error_fd;
    bool show_errors;                    /* set after subprocess_start() to pass stderr through */
    char output[SUBPROCESS_OUTPUT_SIZE]; /* stdout */
    char errors[SUBPROCESS_ERRORS_SIZE]; /* stderr, or the reason for a failure */
};

/* Start a command without waiting. subprocess_finish() must follow, and reports any failure. */
void subprocess_start(struct subprocess *child, const char *const *argv);
/* Wait for a command. Kill it on timeout, and on an interrupt unless it is `uninterruptible`.
 * Return 0 if it exits with status 0, or -1 with a message in child->errors. */
int subprocess_finish(struct subprocess *child, int timeout_ms, bool uninterruptible);
/* Start an interruptible command and return the result of subprocess_finish(). */
int subprocess_run(struct subprocess *child, int timeout_ms, const char *const *argv);

/* Make all current and future interruptible waits in this process fail. Async-signal-safe. */
void subprocess_interrupt(void);
bool subprocess_interrupted(void);
/* Sleep between two checks of a condition. Return false after subprocess_interrupt(). */
bool subprocess_pause(int ms);

#endif
