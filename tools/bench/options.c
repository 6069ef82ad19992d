#include "bench/options.h"

#include <getopt.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "bench/workloads.h"
#include "common/duration.h"
#include "common/redact.h"
#include "common/uri_list.h"

enum {
    MAX_DURATION_MINUTES = 10
};

static const struct option long_options[] = {
    {"node", required_argument, NULL, 'u'},
    {"nodes", required_argument, NULL, 'n'},
    {"workers", required_argument, NULL, 'w'},
    {"waiters", required_argument, NULL, 'W'},
    {"locks", required_argument, NULL, 'l'},
    {"rounds", required_argument, NULL, 'r'},
    {"duration", required_argument, NULL, 'd'},
    {"ttl", required_argument, NULL, 't'},
    {"json", no_argument, NULL, 'j'},
    {"check", no_argument, NULL, 'c'},
    {"quiet", no_argument, NULL, 'q'},
    {"version", no_argument, NULL, 'V'},
    {"help", no_argument, NULL, 'h'},
    {"rtt", required_argument, NULL, 'R'},
    {"redsync", required_argument, NULL, 'g'},
    {"shards", required_argument, NULL, 's'},
    {0},
};

static void print_help(void)
{
    (void)puts("Usage: redlock-bench [OPTION...] [WORKLOAD...]\n"
               "Measure libredlock against a baseline in alternating rounds.\n\n"
               "Workloads (default: all, which takes about four minutes):");
    for (const struct workload *workload = workloads; workload->name != NULL; workload++)
        (void)printf("  %-19s%s\n", workload->name, workload->description);
    (void)puts(
        "\nOptions:\n"
        "  --nodes N        number of temporary servers to start (default: 5)\n"
        "  --node URI       use your own server instead; repeat it for each node\n"
        "  --shards N       shards of the cluster workloads (default: 3)\n"
        "  --rtt TIME       add this much to each node's round trip, through a proxy\n"
        "  --redsync FILE   also compare with redsync, using this redsync-bench program\n"
        "  --workers N      threads, clients or operations in flight (default: 16)\n"
        "  --waiters N      clients in waiters, and keys in busy-keys (default: 1000)\n"
        "  --locks N        locks held by the renewal workload (default: 10000)\n"
        "  --ttl TIME       TTL of every lock (default: 10s)\n"
        "  --duration TIME  length of one measurement (default: 1s)\n"
        "  --rounds N       rounds per workload (default: 5)\n"
        "  --json           print the results and all samples as JSON\n"
        "  --check          exit with status 1 if a threshold is missed; needs the default\n"
        "                   numbers of nodes, workers and waiters, and no --rtt\n"
        "  -q, --quiet      do not print progress\n"
        "  -h, --help       print this help\n"
        "  --version        print the version\n\n"
        "Exit status: 0 success, 1 threshold missed, 64 usage error, 69 measurement failed,\n"
        "74 output error, 130 interrupted.");
}

__attribute__((format(printf, 1, 2))) static int usage_error(const char *format, ...)
{
    va_list arguments;
    char *message;

    va_start(arguments, format);
    if (vasprintf(&message, format, arguments) >= 0) {
        (void)redact_credentials(message);
        (void)fprintf(stderr, "redlock-bench: %s\nTry 'redlock-bench --help'.\n", message);
        free(message);
    }
    va_end(arguments);
    return EX_USAGE;
}

static int parse_count(const char *name, unsigned max, unsigned *count)
{
    int64_t value;

    if (number_parse(optarg, 1, max, &value) != 0)
        return usage_error("%s must be a number from 1 to %u, not '%s'", name, max, optarg);
    *count = (unsigned)value;
    return OPTIONS_CONTINUE;
}

static int parse_time(const char *name, int64_t max_minutes, int64_t *ms)
{
    char problem[DURATION_PROBLEM_LEN];

    if (duration_parse(optarg, ms, problem) != 0 || *ms < 1 || *ms > max_minutes * 60000)
        return usage_error("%s must be a time from 1ms to %dm, such as 5s, not '%s'", name,
                           (int)max_minutes, optarg);
    return OPTIONS_CONTINUE;
}

static int add_uri(struct options *options)
{
    const char *problem = uri_list_append(optarg, options->uris, &options->uri_count);

    memset(optarg, '*', strlen(optarg));
    return problem != NULL ? usage_error("--node: %s", problem) : OPTIONS_CONTINUE;
}

static int select_workload(struct options *options, const char *name)
{
    for (unsigned i = 0; workloads[i].name != NULL; i++) {
        if (strcmp(workloads[i].name, name) == 0) {
            options->selected |= 1u << i;
            return OPTIONS_CONTINUE;
        }
    }
    return usage_error("unknown workload '%s'", name);
}

static unsigned redsync_workloads(void)
{
    unsigned mask = 0;

    for (unsigned i = 0; workloads[i].name != NULL; i++)
        mask |= (unsigned)workloads[i].needs_redsync << i;
    return mask;
}

/* Apply a result of getopt_long() for the command-line word `word`. */
static int apply_option(struct options *options, int option, const char *word)
{
    switch (option) {
    case 1: /* not an option */
        return select_workload(options, optarg);
    case 'u':
        return add_uri(options);
    case 'n':
        return parse_count("--nodes", REDLOCK_MAX_NODES, &options->nodes);
    case 's':
        return parse_count("--shards", MAX_SHARDS, &options->shards);
    case 'w':
        return parse_count("--workers", MAX_WORKERS, &options->workers);
    case 'W':
        return parse_count("--waiters", MAX_WAITERS, &options->waiters);
    case 'l':
        return parse_count("--locks", 1000000, &options->locks);
    case 'r':
        return parse_count("--rounds", MAX_ROUNDS, &options->rounds);
    case 'd':
        return parse_time("--duration", MAX_DURATION_MINUTES, &options->duration_ms);
    case 't':
        return parse_time("--ttl", MAX_DURATION_MINUTES, &options->ttl_ms);
    case 'R':
        return parse_time("--rtt", 1, &options->rtt_ms);
    case 'g':
        options->redsync = optarg;
        return OPTIONS_CONTINUE;
    case 'j':
        options->json = true;
        return OPTIONS_CONTINUE;
    case 'c':
        options->check = true;
        return OPTIONS_CONTINUE;
    case 'q':
        options->quiet = true;
        return OPTIONS_CONTINUE;
    case 'V':
        (void)printf("redlock-bench %s\n", redlock_version());
        return EX_OK;
    case 'h':
        print_help();
        return EX_OK;
    case ':':
        return usage_error("%s needs a value", word);
    default: /* The value of an unknown option may be a password. */
        return usage_error("unknown option '%.*s'", (int)redact_option_length(word), word);
    }
}

int options_parse(int argc, char **argv, struct options *options)
{
    int status = OPTIONS_CONTINUE;

    *options = (struct options){.shards = DEFAULT_SHARDS,
                                .workers = DEFAULT_WORKERS,
                                .waiters = DEFAULT_WAITERS,
                                .locks = 10000,
                                .rounds = 5,
                                .duration_ms = 1000,
                                .ttl_ms = 10000};
    while (status == OPTIONS_CONTINUE) {
        const char *word = argv[optind];
        int option = getopt_long(argc, argv, "-:hq", long_options, NULL);

        if (option == -1)
            break;
        status = apply_option(options, option, word);
    }
    while (status == OPTIONS_CONTINUE && optind < argc) /* words after "--" */
        status = select_workload(options, argv[optind++]);
    if (status == OPTIONS_CONTINUE && options->nodes != 0 && options->uri_count != 0)
        return usage_error(
            "--nodes starts servers and --node uses yours, so give only one of them");
    if (options->nodes == 0)
        options->nodes = options->uri_count != 0 ? options->uri_count : DEFAULT_NODES;
    if (options->selected == 0)
        options->selected = options->redsync != NULL ? ~0u : ~redsync_workloads();
    if (status == OPTIONS_CONTINUE && options->redsync == NULL &&
        (options->selected & redsync_workloads()) != 0)
        return usage_error("the redsync workloads need --redsync; see redlock-bench(1)");
    if (status == OPTIONS_CONTINUE && options->check && !options_have_thresholds(options))
        return usage_error(
            "--check has thresholds only for %d nodes, %d workers, %d waiters and no "
            "--rtt, not for %u nodes, %u workers, %u waiters and an added round "
            "trip of %d ms",
            DEFAULT_NODES, DEFAULT_WORKERS, DEFAULT_WAITERS, options->nodes, options->workers,
            options->waiters, (int)options->rtt_ms);
    return status;
}

void options_clear(struct options *options)
{
    for (unsigned i = 0; i < options->uri_count; i++)
        free(options->uris[i]);
}
