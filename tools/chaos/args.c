#include "chaos/args.h"

#include <err.h>
#include <getopt.h>
#include <inttypes.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/duration.h"
#include "common/redact.h"
#include "common/uri_list.h"

static const char help[] =
    "usage: redlock-chaos run [OPTION...] SCENARIO...\n"
    "       redlock-chaos COMMAND [ARGUMENT...]\n"
    "\n"
    "Tests a Redis lock under injected faults and writes an HTML report.\n"
    "A SCENARIO is a JSON file, a name or category from `list`, \"smoke\" or \"all\".\n"
    "\n"
    "Commands:\n"
    "  run SCENARIO...   run scenarios, for example: redlock-chaos run smoke --quick\n"
    "  list              list the built-in scenarios\n"
    "  show NAME         print a built-in scenario as a starting point for your own\n"
    "  compare [NAME...] compare one node, replicas and Redlock under the same faults;\n"
    "                    names select faults and deployments: compare restart-1 1 5\n"
    "  grade [RULE...]   test the --client, or libredlock, against each rule of Redlock\n"
    "  check HISTORY...  analyze the .jsonl files of an earlier run\n"
    "  clean             remove the containers and files of runs that were killed\n"
    "\n"
    "Options that override a scenario (TIME is, for example, 500ms, 5s or 2m):\n"
    "  --nodes N            number of nodes\n"
    "  --mode MODE          standard, or strict with fencing\n"
    "  --ttl TIME           lock TTL\n"
    "  --max-ttl TIME       maximum TTL in strict mode\n"
    "  --node-timeout TIME  timeout for each node's reply\n"
    "  --workers N          number of contending processes\n"
    "  --duration TIME      length of each timed phase\n"
    "  --quick              shorten timed phases to 2s; compare only one node and five\n"
    "\n"
    "Servers and client:\n"
    "  --runtime NAME       docker, process or auto (default: docker if it is running)\n"
    "  --image IMAGE        Docker image of the server\n"
    "  --server PATH        redis-server or valkey-server for the process runtime\n"
    "  --node URI           use your own server, with network and client faults only;\n"
    "                       repeat the option for each node\n"
    "  --cacert FILE        CA bundle for rediss:// (default: system trust store)\n"
    "  --client COMMAND     test another Redlock client through an adapter\n"
    "\n"
    "Other options:\n"
    "  --seed N             seed for faults and workload (default: random)\n"
    "  --jobs N             run N scenarios at once (default: 1; compare: 4 per CPU)\n"
    "  --rtt MS,MS,...      for compare: your round-trip times to five nodes\n"
    "  --out DIR            new or empty directory (default: redlock-chaos-DATE-TIME)\n"
    "  --json               print JSON from run, compare, grade, check or list\n"
    "  --quiet              do not show progress\n"
    "  --help, --version\n"
    "\n"
    "Exit status: 0 pass, 1 unsafe, 2 inconclusive, 3 fail, 64 invalid usage or file,\n"
    "69 servers unavailable or all scenarios skipped, 70 I/O error, 130 interrupted.\n"
    "grade exits with 1 if a required rule fails, and with 2 if one is inconclusive or\n"
    "the adapter fails.\n";

enum option_id {
    /* The replay command repeats these options. */
    OPTION_NODES = 256,
    OPTION_MODE,
    OPTION_TTL,
    OPTION_MAX_TTL,
    OPTION_NODE_TIMEOUT,
    OPTION_WORKERS,
    OPTION_DURATION,
    OPTION_QUICK,
    OPTION_IMAGE,
    OPTION_SERVER,
    OPTION_NODE,
    OPTION_CACERT,
    OPTION_CLIENT,
    LAST_REPLAYED_OPTION = OPTION_CLIENT,

    OPTION_RUNTIME,
    OPTION_SEED,
    OPTION_JOBS,
    OPTION_RTT,
    OPTION_OUT,
    OPTION_QUIET,
    OPTION_JSON,
    OPTION_VERSION
};

static const struct option options[] = {
    {"nodes", required_argument, NULL, OPTION_NODES},
    {"mode", required_argument, NULL, OPTION_MODE},
    {"ttl", required_argument, NULL, OPTION_TTL},
    {"max-ttl", required_argument, NULL, OPTION_MAX_TTL},
    {"node-timeout", required_argument, NULL, OPTION_NODE_TIMEOUT},
    {"workers", required_argument, NULL, OPTION_WORKERS},
    {"duration", required_argument, NULL, OPTION_DURATION},
    {"quick", no_argument, NULL, OPTION_QUICK},
    {"image", required_argument, NULL, OPTION_IMAGE},
    {"server", required_argument, NULL, OPTION_SERVER},
    {"node", required_argument, NULL, OPTION_NODE},
    {"cacert", required_argument, NULL, OPTION_CACERT},
    {"client", required_argument, NULL, OPTION_CLIENT},
    {"runtime", required_argument, NULL, OPTION_RUNTIME},
    {"seed", required_argument, NULL, OPTION_SEED},
    {"jobs", required_argument, NULL, OPTION_JOBS},
    {"rtt", required_argument, NULL, OPTION_RTT},
    {"out", required_argument, NULL, OPTION_OUT},
    {"quiet", no_argument, NULL, OPTION_QUIET},
    {"json", no_argument, NULL, OPTION_JSON},
    {"version", no_argument, NULL, OPTION_VERSION},
    {"help", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0},
};

void args_print_help(FILE *stream)
{
    (void)fputs(help, stream);
}

static void *check_allocation(void *pointer)
{
    if (pointer == NULL)
        abort();
    return pointer;
}

static bool reject(const char *message)
{
    warnx("%s", message);
    return false;
}

static bool parse_count(const char *name, const char *text, unsigned max, unsigned *count)
{
    int64_t value;

    if (number_parse(text, 1, max, &value) != 0) {
        warnx("--%s '%s': expected a number from 1 to %u", name, text, max);
        return false;
    }
    *count = (unsigned)value;
    return true;
}

static bool parse_seed(const char *text, uint64_t *seed)
{
    int64_t value;

    if (number_parse(text, 0, INT64_MAX, &value) != 0) {
        warnx("--seed '%s': expected a number from 0 to %" PRId64, text, INT64_MAX);
        return false;
    }
    *seed = (uint64_t)value;
    return true;
}

static bool parse_time(const char *name, const char *text, int min_ms, int64_t *ms)
{
    char problem[DURATION_PROBLEM_LEN];

    if (duration_parse(text, ms, problem) != 0)
        warnx("--%s '%s': %s", name, text, problem);
    else if (*ms < min_ms || *ms > SCENARIO_MAX_DURATION_MS)
        warnx("--%s '%s': expected a duration from %dms to 24h", name, text, min_ms);
    else
        return true;
    return false;
}

static bool parse_rtt(struct args *args, const char *text)
{
    const char *next = text;

    for (size_t i = 0; i < COMPARE_NODES; i++) {
        char *end;
        double ms = strtod(next, &end);
        size_t k = i;

        if (end == next || !(ms >= 0 && ms <= MAX_RTT_MS) ||
            *end != (i + 1 < COMPARE_NODES ? ',' : '\0')) {
            warnx("--rtt '%s': expected five times in milliseconds from 0 to %d, such as "
                  "0.5,30,30,80,80",
                  text, MAX_RTT_MS);
            return false;
        }
        for (; k > 0 && args->rtt_ms[k - 1] > ms; k--)
            args->rtt_ms[k] = args->rtt_ms[k - 1];
        args->rtt_ms[k] = ms;
        next = end + 1;
    }
    args->has_rtt = true;
    return true;
}

static bool check_choice(const char *name, const char *text, const char *choices)
{
    if (find_word(choices, text) >= 0)
        return true;
    warnx("%s '%s': expected one of: %s", name, text, choices);
    return false;
}

static bool parse_client(struct args *args, const char *command)
{
    if (args->overrides.external_client)
        return reject("--client can be given only once");
    args->overrides.external_client = wordexp(command, &args->client, WRDE_NOCMD) == 0;
    if (args->overrides.external_client && args->client.we_wordc > 0)
        return true;
    warnx("--client '%s': expected a program and its arguments, without shell operators", command);
    return false;
}

static bool parse_option(struct args *args, const struct option *option, const char *value)
{
    static const enum db_kind runtimes[] = {DB_AUTO, DB_PROCESS, DB_DOCKER};
    struct scenario_overrides *overrides = &args->overrides;

    switch (option->val) {
    case OPTION_NODES:
        return parse_count(option->name, value, SCENARIO_MAX_NODES, &overrides->nodes);
    case OPTION_WORKERS:
        return parse_count(option->name, value, SCENARIO_MAX_WORKERS, &overrides->workers);
    case OPTION_JOBS:
        return parse_count(option->name, value, MAX_JOBS, &args->jobs);
    case OPTION_TTL:
        return parse_time(option->name, value, SCENARIO_MIN_TTL_MS, &overrides->ttl_ms);
    case OPTION_MAX_TTL:
        return parse_time(option->name, value, SCENARIO_MIN_TTL_MS, &overrides->max_ttl_ms);
    case OPTION_NODE_TIMEOUT:
        return parse_time(option->name, value, 1, &overrides->node_timeout_ms);
    case OPTION_DURATION:
        return parse_time(option->name, value, 1, &overrides->duration_ms);
    case OPTION_SEED:
        return parse_seed(value, &args->seed);
    case OPTION_RTT:
        return parse_rtt(args, value);
    case OPTION_CLIENT:
        return parse_client(args, value);
    case OPTION_MODE:
        overrides->mode = strcmp(value, "strict") == 0 ? MODE_STRICT : MODE_STANDARD;
        return check_choice("--mode", value, "standard strict");
    case OPTION_RUNTIME:
        if (!check_choice("--runtime", value, "auto process docker"))
            return false;
        args->runtime = runtimes[find_word("auto process docker", value)];
        break;
    case OPTION_IMAGE:
        args->image = value;
        break;
    case OPTION_SERVER:
        args->server = value;
        break;
    case OPTION_CACERT:
        args->ca_file = value;
        break;
    case OPTION_OUT:
        args->out = value;
        break;
    case OPTION_QUICK:
        overrides->quick = true;
        break;
    case OPTION_QUIET:
        args->quiet = true;
        break;
    case OPTION_JSON:
        args->json = true;
        break;
    default:
        break;
    }
    return true;
}

/* Copy the --node URIs, and redact every argument before a message or a report can repeat it. */
static bool extract_uris(struct args *args, int argc, char **argv)
{
    args->argv = check_allocation(calloc((size_t)argc + 1, sizeof *argv));
    args->argc = argc;
    args->argv[0] = argv[0];
    for (int i = 1; i < argc; i++) {
        const char *uri = strcmp(argv[i - 1], "--node") == 0 ? argv[i] : NULL;
        const char *problem;

        if (strncmp(argv[i], "--node=", strlen("--node=")) == 0)
            uri = argv[i] + strlen("--node=");
        if (uri != NULL && (problem = uri_list_append(uri, args->uris, &args->uri_count)) != NULL) {
            warnx("--node: %s", problem);
            return false;
        }
        if (redact_credentials(argv[i]) && uri == NULL) {
            warnx("'%s': credentials are accepted only in --node", argv[i]);
            return false;
        }
        args->argv[i] = argv[i];
    }
    return true;
}

/* Print a space and a word, quoted for the shell if necessary. */
static void print_word(FILE *stream, const char *word)
{
    const char *quote = strpbrk(word, " \t\n\"'\\$`*?[]{}()<>|&;#~!") != NULL ? "'" : "";

    (void)fprintf(stream, " %s", quote);
    for (; *word != '\0'; word++) {
        if (*word == '\'')
            (void)fputs("'\\'", stream);
        (void)fputc(*word, stream);
    }
    (void)fputs(quote, stream);
}

/* Select the runtime that --server or --image implies, so that neither option is ever ignored. */
static bool resolve_runtime(struct args *args)
{
    if (args->runtime == DB_AUTO && args->image != NULL)
        args->runtime = DB_DOCKER;
    if (args->runtime == DB_AUTO && args->server != NULL)
        args->runtime = DB_PROCESS;
    if (args->image != NULL && args->runtime != DB_DOCKER)
        return reject("--image applies to containers; remove it or --runtime process");
    /* A comparison measures the latency on local processes, whatever the runtime. */
    if (args->server != NULL && args->runtime != DB_PROCESS && args->command != COMMAND_COMPARE)
        return reject(
            "--server applies to local processes; remove it, or --image and --runtime docker");
    return true;
}

static bool has_tls_node(const struct args *args)
{
    for (unsigned i = 0; i < args->uri_count; i++)
        if (strncasecmp(args->uris[i], "rediss:", strlen("rediss:")) == 0)
            return true;
    return false;
}

static bool check_run_options(struct args *args)
{
    struct scenario_overrides *overrides = &args->overrides;

    if (overrides->external_client && overrides->mode == MODE_STRICT)
        return reject("strict mode is a libredlock feature; remove --mode or --client");
    if (args->uri_count == 0)
        return true;
    if (args->runtime != DB_AUTO || args->server != NULL || args->image != NULL ||
        overrides->nodes != 0)
        return reject(
            "--node uses existing servers; remove --nodes, --runtime, --server and --image");
    if (overrides->mode == MODE_STRICT && overrides->max_ttl_ms == 0)
        return reject("--node with --mode strict needs --max-ttl; use the value of your other "
                      "strict clients");
    args->runtime = DB_EXTERNAL;
    overrides->external_servers = true;
    overrides->nodes = args->uri_count;
    return true;
}

static unsigned count_usable_cpus(void)
{
    cpu_set_t cpus;

    return sched_getaffinity(0, sizeof cpus, &cpus) == 0 ? (unsigned)CPU_COUNT(&cpus) : 1;
}

static bool check_compare_options(struct args *args)
{
    const struct scenario_overrides *overrides = &args->overrides;

    if (overrides->nodes != 0 || overrides->mode != MODE_DEFAULT || overrides->workers != 0 ||
        overrides->duration_ms != 0 || overrides->external_client || args->uri_count > 0)
        return reject("compare sets its own deployments and workload; remove --nodes, --mode, "
                      "--workers, --duration, --node and --client");
    /* Containers restart slowly and need a much longer TTL, so Docker is not the default. */
    if (args->runtime == DB_AUTO)
        args->runtime = DB_PROCESS;
    if (args->jobs == 0 && args->runtime == DB_PROCESS)
        args->jobs = MIN(COMPARE_JOBS_PER_CPU * count_usable_cpus(), MAX_JOBS);
    return true;
}

static bool check_grade_options(struct args *args)
{
    const struct scenario_overrides *overrides = &args->overrides;

    if (overrides->nodes != 0 || overrides->workers != 0 || overrides->ttl_ms != 0 ||
        overrides->max_ttl_ms != 0 || overrides->node_timeout_ms != 0 ||
        overrides->duration_ms != 0 || overrides->quick || args->uri_count > 0 || args->jobs != 0)
        return reject("each rule of grade has its own settings; use only --client, --mode, "
                      "--runtime, --image, --server, --out, --json and --quiet");
    return check_run_options(args);
}

static bool parse_command(struct args *args, int count, char **words)
{
    static const char commands[] = "run check list show clean compare grade";

    if (count == 0) {
        args_print_help(stderr);
        return false;
    }
    if (!check_choice("command", words[0], commands))
        return false;
    args->command = (enum command)find_word(commands, words[0]);
    args->operands = words + 1;
    args->operand_count = count - 1;
    if (args->ca_file != NULL && !has_tls_node(args))
        return reject("--cacert needs a --node whose URI starts with rediss://");
    if (args->has_rtt && args->command != COMMAND_COMPARE)
        return reject("--rtt applies only to compare");
    if (!resolve_runtime(args))
        return false;
    switch (args->command) {
    case COMMAND_RUN:
        return count > 1
                   ? check_run_options(args)
                   : reject("run needs a scenario; try \"smoke\", or see `redlock-chaos list`");
    case COMMAND_CHECK:
        return count > 1 || reject("check needs the *.jsonl files from a report's directory");
    case COMMAND_SHOW:
        return count == 2 || reject("show needs one name from `redlock-chaos list`");
    case COMMAND_COMPARE:
        return check_compare_options(args);
    case COMMAND_GRADE:
        return check_grade_options(args);
    default:
        return count == 1 || reject("list and clean take no arguments");
    }
}

/* Report an option that getopt_long() refused. Its value may be a password, and is not printed. */
static bool reject_option(const char *word, bool lacks_value)
{
    if (optopt > 0 && optopt < OPTION_NODES)
        warnx("-%c is not a valid option; see `redlock-chaos --help`", optopt);
    else
        warnx("%.*s %s; see `redlock-chaos --help`", (int)redact_option_length(word), word,
              lacks_value ? "needs a value" : "is not a valid option");
    return false;
}

static bool parse_arguments(struct args *args, int argc, char **argv, FILE *replay)
{
    const char *run_option = NULL;
    int id, index;

    while ((id = getopt_long(argc, argv, ":h", options, &index)) != -1) {
        if (id == '?' || id == ':')
            return reject_option(argv[optind - 1], id == ':');
        if (id == 'h' || id == OPTION_VERSION) {
            args->command = id == 'h' ? COMMAND_HELP : COMMAND_VERSION;
            return true;
        }
        if (!parse_option(args, &options[index], optarg))
            return false;
        if (id != OPTION_JSON)
            run_option = options[index].name;
        if (id <= LAST_REPLAYED_OPTION) {
            (void)fprintf(replay, " --%s", options[index].name);
            if (options[index].has_arg)
                print_word(replay, optarg);
        }
    }
    if (!parse_command(args, argc - optind, argv + optind))
        return false;
    if (args->jobs == 0)
        args->jobs = 1;
    if (args->command == COMMAND_RUN || args->command == COMMAND_COMPARE ||
        args->command == COMMAND_GRADE || run_option == NULL)
        return true;
    warnx("--%s applies only to run, compare and grade", run_option);
    return false;
}

bool args_parse(struct args *args, int argc, char **argv)
{
    size_t size;
    FILE *replay;
    bool valid;

    *args = (struct args){.seed = (uint64_t)clock_read_ns(CLOCK_REALTIME) % 1000000007};
    replay = check_allocation(open_memstream(&args->replay_options, &size));
    valid = extract_uris(args, argc, argv) && parse_arguments(args, argc, argv, replay);
    (void)fclose(replay);
    return valid;
}

void args_free(struct args *args)
{
    for (unsigned i = 0; i < args->uri_count; i++)
        free(args->uris[i]);
    if (args->overrides.external_client)
        wordfree(&args->client);
    free(args->replay_options);
    free(args->argv);
}

char *args_replay_command(const struct args *args, const char *scenario, const char *runtime)
{
    char *command;
    size_t size;
    FILE *stream = check_allocation(open_memstream(&command, &size));

    (void)fputs("redlock-chaos run", stream);
    print_word(stream, scenario);
    (void)fprintf(stream, "%s --seed %" PRIu64, args->replay_options, args->seed);
    if (args->runtime != DB_EXTERNAL)
        (void)fprintf(stream, " --runtime %s", runtime);
    (void)fclose(stream);
    return command;
}
