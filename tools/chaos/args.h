/* The command line of redlock-chaos. */
#ifndef CHAOS_ARGS_H
#define CHAOS_ARGS_H

#include <stdio.h>
#include <wordexp.h>

#include "chaos/scenario/scenario.h"

enum {
    MAX_JOBS = 16,
    COMPARE_JOBS_PER_CPU = 4, /* The cells of a comparison spend most of their time waiting. */
    COMPARE_NODES = 5,
    MAX_RTT_MS = 1000
};

enum command {
    COMMAND_RUN,
    COMMAND_CHECK,
    COMMAND_LIST,
    COMMAND_SHOW,
    COMMAND_CLEAN,
    COMMAND_COMPARE,
    COMMAND_GRADE,
    COMMAND_HELP,
    COMMAND_VERSION
};

struct args {
    int argc;
    char **argv; /* A copy in the original order, with credentials redacted. */
    enum command command;
    char **operands;
    int operand_count;

    struct scenario_overrides overrides;
    enum db_kind runtime;
    char *uris[SCENARIO_MAX_NODES];
    unsigned uri_count;
    const char *server, *image, *ca_file, *out;
    wordexp_t client; /* we_wordv is NULL without --client. */
    uint64_t seed;
    unsigned jobs;
    bool quiet, json, has_rtt;
    double rtt_ms[COMPARE_NODES]; /* In ascending order. */

    char *replay_options; /* The options that affect a run, except the seed and runtime. */
};

/* Parse the command line and redact the credentials in `argv`. Returns false after printing an
 * error. Call args_free() in either case. */
bool args_parse(struct args *args, int argc, char **argv);
void args_free(struct args *args);

void args_print_help(FILE *stream);

/* Return a command line that repeats one scenario. The caller frees it. */
char *args_replay_command(const struct args *args, const char *scenario, const char *runtime);

#endif
