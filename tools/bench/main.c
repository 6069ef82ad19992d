/*
 * redlock-bench: runs the selected workloads and prints their results. See docs/performance.md.
 */
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sysexits.h>
#include <unistd.h>

#include "bench/network.h"
#include "bench/results.h"
#include "bench/workloads.h"
#include "common/subprocess.h"
#include "testkit/db/db.h"

enum {
    EXIT_THRESHOLD_MISSED = 1,
    EXIT_INTERRUPTED = 130
};

static void on_signal(int number)
{
    (void)number;
    subprocess_interrupt();
}

/* The first signal stops the run in an orderly way, and a second one ends the process. */
static void catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};

    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGHUP, &action, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
}

/* A thousand clients need more descriptors than the usual soft limit allows. */
static void raise_descriptor_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

static void run_rounds(struct bench *bench, const struct workload *workload)
{
    unsigned rounds = workload->single_round ? 1 : bench->options.rounds;
    bool terminal = !bench->options.quiet && isatty(STDERR_FILENO);

    if (!bench->options.quiet && !terminal)
        (void)fprintf(stderr, "Measuring %s\n", workload->name);
    bench->workload = workload->name;
    for (bench->round = 0; bench->round < rounds && !bench_is_stopping(bench); bench->round++) {
        if (terminal)
            (void)fprintf(stderr, "%s: round %u of %u\r", workload->name, bench->round + 1, rounds);
        workload->run_round(bench);
    }
    if (terminal)
        (void)fputs("\r\033[K", stderr);
}

/* Run a workload on bench->db, or add it to `skipped`. */
static void run_workload(struct bench *bench, const struct workload *workload, json_t *skipped)
{
    const char *skip_reason = workload->prepare != NULL ? workload->prepare(bench) : NULL;

    if (bench_is_stopping(bench))
        return;
    if (skip_reason != NULL && bench->options.check) {
        (void)bench_fail(bench, "cannot check %s: %s", workload->name, skip_reason);
        return;
    }
    if (skip_reason != NULL) {
        (void)fprintf(stderr, "redlock-bench: skipped %s: %s\n", workload->name, skip_reason);
        (void)json_object_set_new(skipped, workload->name, json_string(skip_reason));
        return;
    }
    run_rounds(bench, workload);
    if (!bench->options.json)
        results_print(bench->results, workload->name, workload->description);
}

/* Run a workload on servers of its own. Without them, its preparation gives a reason to skip it. */
static void run_on_cluster(struct bench *bench, const struct workload *workload, json_t *skipped)
{
    bench->db = options_allow_cluster(&bench->options)
                    ? bench_start_cluster(bench, FIRST_SHARD_NODE)
                    : NULL;
    run_workload(bench, workload, skipped);
    db_free(bench->db);
}

/* Empty the servers if they are temporary, and run a workload on them with the delay of --rtt. */
static void run_on_servers(struct bench *bench, struct db *servers, const struct workload *workload,
                           json_t *skipped)
{
    int64_t rtt_ms = bench->options.rtt_ms != 0 ? bench->options.rtt_ms : workload->default_rtt_ms;

    if (workload->needs_cluster) {
        run_on_cluster(bench, workload, skipped);
    } else if (db_reset(servers, PERSIST_NONE) != 0) {
        (void)bench_fail(bench, "%s", db_error(servers));
    } else if (rtt_ms == 0) {
        bench->db = servers;
        run_workload(bench, workload, skipped);
    } else {
        struct network network = network_start(bench, servers, rtt_ms);

        bench->db = network.db;
        if (bench->db != NULL)
            run_workload(bench, workload, skipped);
        network_stop(&network);
    }
}

static void print_json(const struct bench *bench, json_t *skipped)
{
    const struct options *options = &bench->options;
    json_t *settings = json_pack(
        "{si si si si sI sI sI}", "nodes", options->nodes, "shards", options->shards, "workers",
        options->workers, "waiters", options->waiters, "ttl_ms", (json_int_t)options->ttl_ms,
        "duration_ms", (json_int_t)options->duration_ms, "rtt_ms", (json_int_t)options->rtt_ms);
    json_t *document = json_pack("{ss so sb sO sO}", "version", redlock_version(), "settings",
                                 settings, "complete", !bench_is_stopping(bench), "skipped",
                                 skipped, "metrics", bench->results);

    (void)json_dumpf(document, stdout, JSON_INDENT(2) | JSON_REAL_PRECISION(6));
    (void)putchar('\n');
    json_decref(document);
}

static void run_selected_workloads(struct bench *bench)
{
    const struct options *options = &bench->options;
    struct db_options server_options = {.kind = options->uri_count != 0 ? DB_EXTERNAL : DB_PROCESS,
                                        .uris = (const char *const *)options->uris,
                                        .nodes = options->nodes,
                                        .real_clocks = true};
    char message[REDLOCK_MESSAGE_LEN];
    json_t *skipped = json_object();
    struct db *servers;

    if (getentropy(&bench->id, sizeof bench->id) != 0)
        (void)bench_fail(bench, "cannot read random bytes from the operating system");
    servers = db_new(&server_options, message, sizeof message);
    if (servers == NULL)
        (void)bench_fail(bench, "%s", message);
    for (unsigned i = 0; workloads[i].name != NULL && !bench_is_stopping(bench) && !ferror(stdout);
         i++)
        if (options->selected & (1u << i))
            run_on_servers(bench, servers, &workloads[i], skipped);
    db_free(servers);
    if (options->json)
        print_json(bench, skipped);
    json_decref(skipped);
}

static int exit_status(const struct bench *bench)
{
    if (fflush(stdout) != 0 || ferror(stdout)) {
        (void)fputs("redlock-bench: cannot write to standard output\n", stderr);
        return EX_IOERR;
    }
    if (subprocess_interrupted())
        return EXIT_INTERRUPTED;
    if (bench->failed)
        return EX_UNAVAILABLE;
    if (bench->options.check && !results_have_threshold(bench->results)) {
        (void)fputs("redlock-bench: --check found no threshold in these workloads; add one that "
                    "has a threshold, such as cycle\n",
                    stderr);
        return EX_USAGE;
    }
    if (bench->options.check && results_miss_threshold(bench->results))
        return EXIT_THRESHOLD_MISSED;
    return EX_OK;
}

int main(int argc, char **argv)
{
    struct bench bench = {.results = json_array()};
    int status = options_parse(argc, argv, &bench.options);

    if (status == OPTIONS_CONTINUE) {
        catch_signals();
        raise_descriptor_limit();
        run_selected_workloads(&bench);
        status = exit_status(&bench);
    }
    json_decref(bench.results);
    options_clear(&bench.options);
    return status;
}
