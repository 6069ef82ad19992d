/* redlock-chaos, the fault-injection harness. docs/harness.md is its guide. */
#include <err.h>
#include <errno.h>
#include <string.h>
#include <sysexits.h>

#include "chaos/args.h"
#include "chaos/compare/compare.h"
#include "chaos/grade/grade.h"
#include "chaos/scenario/catalog.h"
#include "chaos/suite.h"
#include "chaos/workload/worker.h"

/* Adapt the scenarios to the client that --client names. Returns false after printing an error. */
static bool apply_client_traits(struct args *args)
{
    struct scenario_overrides *overrides = &args->overrides;
    char error[CLIENT_ERROR_SIZE];

    if (!external_client_describe(args->client.we_wordv, &overrides->client, error)) {
        warnx("%s", error);
        return false;
    }
    if (overrides->client.one_node && overrides->nodes == 0)
        overrides->nodes = 1;
    return true;
}

static int run_command(struct args *args)
{
    if (args->overrides.external_client && !apply_client_traits(args))
        return EX_USAGE;
    switch (args->command) {
    case COMMAND_RUN:
        return suite_run(args);
    case COMMAND_COMPARE:
        return compare_run(args);
    case COMMAND_GRADE:
        return grade_run(args);
    case COMMAND_CHECK:
        return suite_check(args);
    case COMMAND_LIST:
        return catalog_list(args->json) ? 0 : EX_SOFTWARE;
    case COMMAND_SHOW:
        return catalog_show(args->operands[0]) ? 0 : EX_USAGE;
    case COMMAND_CLEAN:
        if (db_clean_up_dead_runs(stdout) == 0)
            (void)puts("nothing to clean up");
        break;
    case COMMAND_HELP:
        args_print_help(stdout);
        break;
    case COMMAND_VERSION:
        (void)puts("redlock-chaos " CHAOS_VERSION);
        break;
    }
    return 0;
}

/* Flush stdout and return the exit status. A write error does not replace a failed verdict. */
static int flush_output(int status)
{
    errno = 0;
    if (fflush(stdout) == 0 && ferror(stdout) == 0)
        return status;
    warnx("standard output: %s", errno != 0 ? strerror(errno) : "write error");
    return status == 0 ? EX_SOFTWARE : status;
}

int main(int argc, char **argv)
{
    struct args args;
    int status;

    if (argc == 3 && strcmp(argv[1], "worker") == 0)
        return worker_main(argv[2]);
    status = args_parse(&args, argc, argv) ? run_command(&args) : EX_USAGE;
    args_free(&args);
    return flush_output(status);
}
