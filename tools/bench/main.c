/*
 * redlock-bench: runs the selected workloads and prints their results. See docs/performance.md.
 */
#include <signal.h>
#include <stdio.h>
#include <sysexits.h>
#include <unistd.h>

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

/* Run a workload on empty temporary servers or on the user's, or add it to `skipped`. */
static void run_workload(struct bench *bench, const struct workload *workload, json_t *skipped)
{
    const char *skip_reason = NULL;

    if (db_reset(bench->db, PERSIST_NONE) != 0) {
        (void)bench_fail(bench, "%s", db_error(bench->db));
        return;
    }
    for (unsigned i = 0; i < bench->options.nodes; i++)
        bench->uris[i] = db_uri(bench->db, i + 1);
    if (workload->prepare != NULL)
        skip_reason = workload->prepare(bench);
    if (bench_is_stopping(bench))
        return;
    if (skip_reason != NULL) {
        (void)fprintf(stderr, "redlock-bench: skipped %s: %s\n", workload->name, skip_reason);
        (void)json_object_set_new(skipped, workload->name, json_string(skip_reason));
        return;
    }
    run_rounds(bench, workload);
    if (!bench->options.json)
        results_print(bench->results, workload->name, workload->description);
}

static void print_json(const struct bench *bench, json_t *skipped)
{
    const struct options *options = &bench->options;
    json_t *settings =
        json_pack("{si si sI sI}", "nodes", options->nodes, "workers", options->workers, "ttl_ms",
                  (json_int_t)options->ttl_ms, "duration_ms", (json_int_t)options->duration_ms);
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
    struct db_options servers = {.kind = options->uri_count != 0 ? DB_EXTERNAL : DB_PROCESS,
                                 .uris = (const char *const *)options->uris,
                                 .nodes = options->nodes,
                                 .real_clocks = true};
    char message[REDLOCK_MESSAGE_LEN];
    json_t *skipped = json_object();

    if (getentropy(&bench->id, sizeof bench->id) != 0)
        (void)bench_fail(bench, "cannot read random bytes from the operating system");
    bench->db = db_new(&servers, message, sizeof message);
    if (bench->db == NULL)
        (void)bench_fail(bench, "%s", message);
    for (unsigned i = 0; workloads[i].name != NULL && !bench_is_stopping(bench) && !ferror(stdout);
         i++)
        if (options->selected & (1u << i))
            run_workload(bench, &workloads[i], skipped);
    db_free(bench->db);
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
        run_selected_workloads(&bench);
        status = exit_status(&bench);
    }
    json_decref(bench.results);
    options_clear(&bench.options);
    return status;
}
