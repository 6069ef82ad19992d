/* The parsed and validated command line. */
#ifndef CLI_ARGS_H
#define CLI_ARGS_H

#include <stdbool.h>
#include <stdint.h>

#include "cli/nodes.h"

#define MAX_KEYS 32

enum cli_command {
    COMMAND_NONE = 0, /* the others are bits, so that an option can list its commands */
    COMMAND_RUN = 1,
    COMMAND_ACQUIRE = 2,
    COMMAND_EXTEND = 4,
    COMMAND_RELEASE = 8,
    COMMAND_SHOW = 16,
    COMMAND_LIST = 32,
    COMMAND_DOCTOR = 64,
    COMMAND_WAIT_READY = 128,
    COMMAND_ALL = 255
};

/* Points into argv and the environment; owns only `nodes`. */
struct cli_args {
    enum cli_command command;
    const char *name; /* the command's name */
    const char *keys[MAX_KEYS];
    size_t key_count;
    const char *tickets[MAX_KEYS]; /* extend, release: one per key; release: also a value or NULL */
    const char *pattern;           /* list: a glob, or NULL */
    char **argv;                   /* run: the command and its arguments, NULL at the end */
    char *shell_argv[4];           /* run -c: the storage for argv */

    struct nodes nodes;
    const char *nodes_file, *password_file, *sentinel_password_file, *prefix, *label;
    const char *ca_file, *cert_file, *key_file, *server_name; /* TLS */

    int64_t ttl_ms, wait_ms, node_timeout_ms, connect_timeout_ms;
    int64_t max_ttl_ms, quorum; /* 0 if not given */
    int nonblock;               /* wait_ms comes from -n, not from --wait */
    int64_t allow_eviction;
    int64_t grace_ms, kill_after_ms, min_hold_ms, max_hold_ms;
    int64_t drift_ppm;
    int64_t max_clock_skew_ms; /* -1 for "off" */
    int64_t replicas, replica_timeout_ms;
    int64_t sample_ms;   /* doctor */
    int64_t fence;       /* run, acquire, doctor: with a fencing token */
    int64_t limit;       /* run, show: permits, or 0 for a lock */
    int64_t service;     /* run */
    int64_t force;       /* release */
    int64_t busy_status; /* -E */

    int64_t json, quiet, verbose, help, version;
};

/* Parse argv, the environment and the files that they name. Return CLI_CONTINUE, or print a message
 * and return an exit status. Call args_clear() in both cases. */
int args_parse(int argc, char **argv, struct cli_args *args);
void args_clear(struct cli_args *args);

/* Return the TTL or the maximum hold, whichever is less. */
int64_t args_first_deadline_ms(const struct cli_args *args);

#endif
