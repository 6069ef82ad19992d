/*
 * Run the CLI and inspect its output.
 *
 * Any error, or a wait longer than DRIVER_TIMEOUT_MS, fails the running test. Child processes die
 * with the test.
 */
#ifndef DRIVER_H
#define DRIVER_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/clock.h"
#include "redlock.h"
#include "support.h"

enum {
    DRIVER_TIMEOUT_MS = 40000,
    DRIVER_TEXT_LEN = 128 * 1024,
    DRIVER_MAX_ARGS = 32
};

/* Exit statuses of the CLI. */
enum {
    USAGE = 64,
    NO_QUORUM = 69,
    BUSY = 75,
    MISCONFIGURED = 78
};

enum {
    DRIVER_SHUTDOWN_SIGNALS = 4,
    DRIVER_TERMINATING_SIGNALS = 6
};

/* The signals that end a wait. The first DRIVER_SHUTDOWN_SIGNALS also ask a command to stop. */
extern const int driver_signals[DRIVER_TERMINATING_SIGNALS];

struct driver_text {
    int fd; /* -1 after end of file */
    size_t length;
    char bytes[DRIVER_TEXT_LEN];
};

/* On a terminal everything is in `out`. */
struct driver {
    pid_t pid;
    int status; /* of waitpid(), once it has ended */
    int ended;
    struct driver_text out, err;
};

/* Set the path of the CLI. */
void driver_use(const char *path);

/* Set REDLOCK_NODES, or unset it if `uris` is NULL. */
void driver_set_nodes(const char *const *uris, size_t count);

/* Skip the quarantine of the first `count` servers, and set REDLOCK_MAX_TTL for later commands. */
void driver_use_strict_mode(int count, const char *max_ttl);

/* Start the CLI with NULL-terminated arguments. */
void driver_start(struct driver *driver, const char *const *args);

/* Start any program. With `terminal`, it leads a new session on a pseudo-terminal. */
void driver_start_program(struct driver *driver, const char *const *args, int terminal);

/* Wait until `text` appears on either output stream. */
void driver_expect(struct driver *driver, const char *text);

/* Wait until `text` has appeared `times` times. */
void driver_expect_times(struct driver *driver, const char *text, int times);

/* Assert that the output read so far contains `text`. */
void driver_assert_output(const struct driver *driver, const char *text);

/*
 * Return the number of JSON objects in the output, at any depth, that have all the fields of a
 * pattern. The pattern is a printf format for a JSON object in which ' stands for ".
 */
__attribute__((format(printf, 2, 3))) int driver_count_json(const struct driver *driver,
                                                            const char *pattern, ...);

/* Wait until driver_count_json() finds an object. */
__attribute__((format(printf, 2, 3))) void driver_expect_json(struct driver *driver,
                                                              const char *pattern, ...);

/* Wait for the process to exit. Return its status, or the negated signal number. */
int driver_wait(struct driver *driver);

/* Start the CLI and return the result of driver_wait(). */
int driver_run(struct driver *driver, const char *const *args);

#define ARGS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define START(driver, ...) driver_start(driver, ARGS(__VA_ARGS__))
#define RUN(driver, ...) driver_run(driver, ARGS(__VA_ARGS__))

/* Copy the ticket from standard output, which must have exactly one line. */
void driver_copy_ticket(const struct driver *driver, char ticket[REDLOCK_TICKET_LEN]);

/* A password that must never be printed. */
#define DRIVER_PASSWORD "Xyzzy-plugh-42"

/* The JSON field that names the clock of a deadline. */
#define CLOCK_FIELD                                                                                \
    (TEST_ON_LINUX ? "\"clock\":\"CLOCK_BOOTTIME\"" : "\"clock\":\"CLOCK_MONOTONIC\"")

/* Assert that the output contains no part of DRIVER_PASSWORD. */
void driver_expect_secret_kept(const struct driver *driver);

/* Assert that ps(1) would show neither the password nor the user of a --node option. */
void driver_expect_secret_hidden(pid_t pid);

/* Send keystrokes to the process's terminal. */
void driver_type(const struct driver *driver, const char *keys);

/* Read any pending output. Return the number after the last `"name":` on standard error, or -1. */
int64_t driver_last_number(struct driver *driver, const char *name);

/* Return the number of times that `part` occurs in `text`. */
int driver_count(const char *text, const char *part);

/* Wait until the condition is true. */
#define WAIT_UNTIL(condition)                                                                      \
    do {                                                                                           \
        int64_t wait_end_ = clock_now_ns() + DRIVER_TIMEOUT_MS * INT64_C(1000000);                 \
        while (!(condition)) {                                                                     \
            ck_assert_msg(clock_now_ns() < wait_end_, "never true: %s", #condition);               \
            clock_sleep_ns(CLOCK_NS_PER_MS);                                                       \
        }                                                                                          \
    } while (0)

/* Return 1 if the process exists and is not a zombie. */
int driver_is_alive(pid_t pid);

/* Send SIGSTOP and wait until the process has stopped. */
void driver_stop_process(pid_t pid);

/* Return the first child of a process, or 0 if it has none. */
pid_t driver_child_of(pid_t parent);

pid_t driver_parent_of(pid_t pid);

/* Create a temporary file containing `text`, and return `path`. The caller removes it. */
const char *driver_file(const char *text, char path[64]);

#endif
